use super::*;
use crate::ChangeKind;

fn change(presentity: &str, at: u64, source: &str) -> SourceChange {
    let kind = ChangeKind::Published(format!("away since {}", at % 7).into_bytes().into());
    let (presentity, source) = (presentity.into(), source.into());
    SourceChange { presentity, at: 5 * DAY + at, group: 1, position: at << 3, source, kind }
}

fn write(path: &Path, changes: &[SourceChange]) -> u64 {
    let mut writer = Writer::create(path.to_owned(), Effort::Small).unwrap();
    changes.iter().for_each(|change| writer.push(change.clone()).unwrap());
    writer.finish().unwrap()
}

fn read(file: &Sealed, presentity: Option<&str>) -> Vec<SourceChange> {
    file.blocks_of(presentity).flat_map(|block| file.read(block, presentity).unwrap()).collect()
}

/// More changes than one block has.
fn many() -> Vec<SourceChange> {
    let people = (0..200).map(|number| format!("user{number:03}@lab.test"));
    let all = people.flat_map(|name| (0..100).map(move |at| change(&name, at * 1_000, "portal")));
    all.collect()
}

#[test]
fn a_file_is_read_back_whole_and_by_presentity() {
    let (folder, changes) = (tempfile::tempdir().unwrap(), many());
    let path = folder.path().join("day");

    let size = write(&path, &changes);

    let file = Sealed::open(&path).unwrap();
    assert_eq!((read(&file, None), fs::metadata(&path).unwrap().len()), (changes.clone(), size));
    assert_eq!(file.blocks_of(None).len(), 5);
    for (name, blocks) in [("user000@lab.test", 1), ("user199@lab.test", 1), ("user", 0), ("zoe", 0)] {
        assert_eq!(file.blocks_of(Some(name)).len(), blocks, "{name}");
        let found = read(&file, Some(name));
        assert!(
            found.len() == blocks * 100 && found.iter().all(|found| &*found.presentity == name),
            "{name}"
        );
    }
}

#[test]
fn any_changed_or_missing_byte_is_detected() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("day");
    write(&path, &[change("alice@lab.test", 1, "portal"), change("bob@lab.test", 2, "phone 192.0.2.7:5060")]);
    let whole = fs::read(&path).unwrap();

    let is_damaged = |bytes: &[u8]| {
        fs::write(&path, bytes).unwrap();
        let read = Sealed::open(&path).and_then(|file| file.read(0, None));
        read.is_err_and(|error| error.kind() == io::ErrorKind::InvalidData)
    };
    for at in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[at] ^= 0x10;
        assert!(is_damaged(&flipped), "changed at {at}");
        assert!(is_damaged(&whole[..at]), "cut at {at}");
    }
}

#[test]
fn removed_presentities_leave_no_trace_and_the_others_stay() {
    let (folder, changes) = (tempfile::tempdir().unwrap(), many());
    let path = folder.path().join("day");
    write(&path, &changes);
    let people = BTreeSet::from(["user150@lab.test".into(), "nobody@lab.test".into()]);

    let size = remove(&path, &people, |change| people.contains(&change.presentity)).unwrap().unwrap();

    let left = read(&Sealed::open(&path).unwrap(), None);
    let others = changes.iter().filter(|change| &*change.presentity != "user150@lab.test");
    assert_eq!(left, others.cloned().collect::<Vec<_>>());
    assert_eq!(size, fs::metadata(&path).unwrap().len());
    assert_eq!(remove(&path, &people, |change| people.contains(&change.presentity)).unwrap(), None);
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1, "no unfinished file is left");
}

#[test]
fn a_file_without_changes_is_removed() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("day");
    write(&path, &[change("alice@lab.test", 1, "portal")]);

    assert_eq!(remove(&path, &BTreeSet::from(["alice@lab.test".into()]), |_| true).unwrap(), Some(0));

    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
}
