use super::*;
use crate::ChangeKind;

fn changes(position: u64) -> Vec<SourceChange> {
    let kind = ChangeKind::Published(b"away"[..].into());
    let (presentity, source) = ("alice@lab.test".into(), "portal".into());
    vec![SourceChange { presentity, at: position, group: 1, position, source, kind }]
}

fn frame(position: u64) -> Frame {
    Frame::Changes { group: 1, upto: position, changes: changes(position) }
}

#[test]
fn a_journal_cut_at_any_byte_opens_with_all_frames_before() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("journal-1");
    let gaps = vec![Gap { group: 2, after: 3, upto: 9, day: 4 }];
    let state = State { cluster: 7, complete: BTreeMap::from([(1, 0), (2, 9)]), gaps };
    let mut journal = Journal::create(path.clone(), 1, &state).unwrap();
    let mut ends = vec![journal.bytes];
    for position in 1..=3 {
        journal.append(&frame(position)).unwrap();
        ends.push(journal.bytes);
    }
    let whole = std::fs::read(&path).unwrap();

    for cut in 0..=whole.len() {
        std::fs::write(&path, &whole[..cut]).unwrap();
        let frames = ends.iter().filter(|end| **end <= cut as u64).count() as u64;

        let opened = Journal::open(path.clone(), 1).unwrap();

        let Some((mut journal, found)) = opened else {
            assert_eq!(frames, 0, "cut at {cut}");
            continue;
        };
        assert_eq!((found.complete[&1], &found.gaps), (frames - 1, &state.gaps), "cut at {cut}");
        assert_eq!(journal.changes(|_| true).unwrap(), (1..frames).flat_map(changes).collect::<Vec<_>>());
        journal.append(&frame(9)).unwrap();
        let (journal, found) = Journal::open(path.clone(), 1).unwrap().unwrap();
        assert_eq!((found.complete[&1], journal.changes(|_| true).unwrap().len() as u64), (9, frames));
    }
}

#[test]
fn zeros_after_a_power_failure_end_the_journal() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("journal-1");
    Journal::create(path.clone(), 1, &State::default()).unwrap().append(&frame(1)).unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    let size = bytes.len() as u64;
    bytes.extend([0; 4096]);
    std::fs::write(&path, bytes).unwrap();

    let (journal, state) = Journal::open(path, 1).unwrap().unwrap();

    assert_eq!((journal.bytes, state.complete[&1]), (size, 1));
}
