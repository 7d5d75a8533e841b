use super::*;
use crate::{ChangeKind, DAY, Who};

const ALICE: &str = "alice@lab.test";
const BOB: &str = "bob@lab.test";
const TODAY: u64 = 20_000;

impl Store {
    /// Performs the steps that the thread of the recorder performs.
    fn apply(&mut self, applied: AppliedRange) -> io::Result<()> {
        self.begin_removal(&applied)?;
        while self.remove_next()? {}
        self.write(applied)
    }
}

fn change(presentity: &str, day: u64, position: u64) -> SourceChange {
    let (presentity, source, kind) = (presentity.into(), "portal".into(), ChangeKind::Removed);
    SourceChange { presentity, at: day * DAY + position, group: 1, position, source, kind }
}

fn open(folder: &Path) -> Store {
    Store::open(folder, 7, HistoryLimits { keep_days: 365, bytes: u64::MAX }).unwrap()
}

/// Applies changes that follow what is complete.
fn apply(store: &mut Store, changes: &[SourceChange]) {
    let upto = changes.iter().map(|change| change.position).max().unwrap_or(0);
    let after = store.complete(1);
    store
        .apply(AppliedRange { group: 1, after, upto, changes: changes.to_vec(), deleted: Vec::new() })
        .unwrap();
}

fn read(store: &Store, who: Who) -> Vec<SourceChange> {
    let query = Query::new(who, TimeSpan::ALWAYS);
    store.days(TimeSpan::ALWAYS).into_iter().flat_map(|day| store.day(day, &query).unwrap()).collect()
}

fn positions(store: &Store, presentity: &str) -> Vec<u64> {
    read(store, Who::Presentity(presentity.into())).into_iter().map(|change| change.position).collect()
}

#[test]
fn entries_that_are_applied_again_after_a_start_are_skipped() {
    let folder = tempfile::tempdir().unwrap();
    let changes = [1, 2, 3].map(|position| change(ALICE, TODAY, position));
    apply(&mut open(folder.path()), &changes[..2]);

    let mut store = open(folder.path());
    let again = AppliedRange { group: 1, after: 0, upto: 3, changes: changes.to_vec(), deleted: Vec::new() };
    store.apply(again).unwrap();

    assert_eq!((positions(&store, ALICE), store.gaps()), (vec![1, 2, 3], &[][..]));
}

#[test]
fn a_day_is_sealed_and_merged_when_it_has_passed_and_deleted_when_it_is_old() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = open(folder.path());
    apply(&mut store, &[change(ALICE, TODAY, 1), change(BOB, TODAY, 2)]);
    store.fill(vec![change(ALICE, TODAY, 1), change(ALICE, TODAY, 3)]).unwrap();

    maintain(&mut store, TODAY + 1);

    let files = || {
        let names = fs::read_dir(folder.path()).unwrap().map(|file| file.unwrap().file_name());
        let mut names: Vec<_> = names.map(|name| name.into_string().unwrap()).collect();
        names.sort();
        names
    };
    assert_eq!(files(), ["2024-10-04-2", "journal-2"]);
    assert_eq!((positions(&store, ALICE), positions(&store, BOB)), (vec![1, 3], vec![2]));
    maintain(&mut store, TODAY + 365);
    assert_eq!(positions(&store, BOB), [2]);
    maintain(&mut store, TODAY + 366);
    assert_eq!(files(), ["journal-2"]);
}

#[test]
fn a_jump_of_the_calendar_deletes_no_day() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = open(folder.path());
    apply(&mut store, &[change(ALICE, TODAY, 1)]);

    store.maintain((TODAY + 730) * DAY, TODAY * DAY).unwrap();
    store.fill(vec![change(ALICE, TODAY, 2)]).unwrap();
    maintain(&mut store, TODAY);

    assert_eq!(positions(&store, ALICE), [1, 2]);
}

#[test]
fn small_files_of_the_present_day_are_merged_and_large_ones_stay() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = open(folder.path());
    maintain(&mut store, TODAY);
    let large: Vec<_> = (1..=500).map(|position| change(ALICE, TODAY, position)).collect();
    store.fill(large).unwrap();
    let large = store.files[&(TODAY as u32)][0].path.clone();

    for position in 501..=600 {
        store.fill(vec![change(BOB, TODAY, position)]).unwrap();
        maintain(&mut store, TODAY);
        assert!(store.files[&(TODAY as u32)].len() <= MAX_FILES);
    }

    assert!(large.exists());
    assert_eq!(positions(&store, ALICE).len(), 500);
    assert_eq!(positions(&store, BOB), (501..=600).collect::<Vec<_>>());
}

#[test]
fn the_oldest_days_are_deleted_at_the_size_limit() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = open(folder.path());
    for day in 0..4 {
        apply(&mut store, &[change(ALICE, TODAY + day, day + 1)]);
        maintain(&mut store, TODAY + day);
    }
    store.limits.bytes = store.bytes() - 1;

    maintain(&mut store, TODAY + 3);

    assert_eq!(positions(&store, ALICE), [2, 3, 4]);
}

#[test]
fn a_deleted_history_does_not_come_back_from_the_log_or_another_manager() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = open(folder.path());
    apply(&mut store, &[change(ALICE, TODAY - 1, 1), change(BOB, TODAY - 1, 2)]);
    maintain(&mut store, TODAY);
    apply(&mut store, &[change(ALICE, TODAY, 3)]);

    let changes = vec![change(ALICE, TODAY, 4), change(ALICE, TODAY, 6)];
    let deleted = vec![(ALICE.into(), 5)];
    let deletion = AppliedRange { group: 1, after: 3, upto: 6, changes, deleted };
    store.apply(deletion.clone()).unwrap();
    store.fill(vec![change(ALICE, TODAY, 3), change(BOB, TODAY, 2)]).unwrap();

    assert_eq!((positions(&store, ALICE), positions(&store, BOB)), (vec![6], vec![2, 2]));

    // A start reports the deletion again, from a snapshot or the log. It was performed.
    let mut store = open(folder.path());
    store.apply(AppliedRange { after: 0, ..deletion }).unwrap();
    store.fill(vec![change(ALICE, TODAY, 1)]).unwrap();
    assert_eq!(positions(&store, ALICE), [6]);
}

#[test]
fn a_part_of_the_log_that_was_not_applied_here_is_a_gap_until_it_is_filled() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = open(folder.path());
    apply(&mut store, &[change(ALICE, TODAY, 2)]);
    let jump = AppliedRange {
        group: 1,
        after: 10,
        upto: 11,
        changes: vec![change(ALICE, TODAY, 11)],
        deleted: vec![],
    };
    store.apply(jump).unwrap();

    let gap = Gap { group: 1, after: 2, upto: 10, day: 0 };
    let mut store = open(folder.path());
    assert_eq!(store.gaps(), [gap]);
    let missing = |store: &Store, after, upto| {
        let missing = store.missing(Gap { group: 1, after, upto, day: 0 });
        missing.into_iter().map(|gap| (gap.after, gap.upto)).collect::<Vec<_>>()
    };
    assert_eq!(missing(&store, 0, 5), [(2, 5)]);
    assert_eq!(missing(&store, 5, 20), [(5, 10)]);
    store.fill(vec![change(ALICE, TODAY, 5)]).unwrap();
    store.replace_gap(gap, &[]).unwrap();

    let store = open(folder.path());
    assert_eq!((positions(&store, ALICE), store.gaps()), (vec![2, 5, 11], &[][..]));
    assert_eq!(missing(&store, 0, 11), []);
}

#[test]
fn an_interrupted_sealing_is_done_again() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = open(folder.path());
    apply(&mut store, &[change(ALICE, TODAY, 1)]);
    // The crash came after the file of the day was written.
    store.write_file(TODAY as u32, "j1".into(), vec![change(ALICE, TODAY, 1)]).unwrap();
    fs::write(folder.path().join("2024-10-04-j1.unfinished"), "half").unwrap();
    fs::write(folder.path().join("journal-2"), "half").unwrap();
    drop(store);

    let mut store = open(folder.path());

    assert_eq!((positions(&store, ALICE), store.files.len()), (vec![1], 0));
    store.seal().unwrap();
    assert_eq!((positions(&open(folder.path()), ALICE), store.files.len()), (vec![1], 1));
}

#[test]
fn the_positions_of_another_cluster_do_not_count() {
    let folder = tempfile::tempdir().unwrap();
    apply(&mut open(folder.path()), &[change(ALICE, TODAY, 900)]);

    let mut store = Store::open(folder.path(), 8, HistoryLimits { keep_days: 365, bytes: u64::MAX }).unwrap();
    apply(&mut store, &[change(ALICE, TODAY + 1, 1)]);

    assert_eq!(positions(&store, ALICE), [900, 1]);
}

/// Prints the bytes of a change, and the time to read a presentity in a year:
/// `cargo test --release -p history bytes_of_a_change -- --nocapture`.
#[test]
fn bytes_of_a_change() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = open(folder.path());
    let mut random = 7_u64;
    let mut next = |below: u64| {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (random >> 33) % below
    };
    // 2,500 people with 20 changes in ten hours: phones, calls and some notes. Two other entries for each change.
    let (people, count) = (2_500, 50_000_u64);
    let mut changes = Vec::new();
    for number in 0..count {
        let person = next(people);
        let phone = format!("phone 10.1.{}.{}:5060", person / 250, person % 250);
        let (source, summary): (_, &[u8]) = match next(10) {
            0..=3 => ("call".to_owned(), b"\n\x0con-the-phone\x10\x01"),
            4..=6 => (phone, b"\n\x09available\x10\x01"),
            7 => ("portal".to_owned(), b"\n\x04away\x10\x01\x1a\x04away\"\x05Lunch"),
            8 => ("calendar".to_owned(), b"\n\rin-conference\x10\x01\x1a\x07meeting"),
            _ => (phone, b""),
        };
        let kind = match summary.is_empty() {
            true => ChangeKind::Expired,
            false => ChangeKind::Published(summary.into()),
        };
        let at = TODAY * DAY + number * 720 + next(720);
        let (presentity, position) = (format!("user{person:04}@example.com").into(), (number * 3 + 1) << 10);
        changes.push(SourceChange { presentity, at, group: 1, position, source: source.into(), kind });
    }
    for change in &changes {
        apply(&mut store, std::slice::from_ref(change));
    }
    let open = store.journal.bytes as f64 / count as f64;
    let started = std::time::Instant::now();
    maintain(&mut store, TODAY + 1);
    let sealing = started.elapsed();
    let sealed = store.files.values().flatten().map(|file| file.bytes).sum::<u64>() as f64 / count as f64;

    println!("{open:.1} bytes in the journal, {sealed:.1} bytes sealed; sealed {count} in {sealing:?}");
    let day = store.files[&(TODAY as u32)][0].path.clone();
    for earlier in 1..365 {
        let name = format!("{}-9", date::name(TODAY as u32 - earlier));
        fs::copy(&day, folder.path().join(name)).unwrap();
    }
    let (year, started) = (self::open(folder.path()), std::time::Instant::now());
    let found = positions(&year, "user1234@example.com").len();
    println!("read {found} changes of a presentity in {} days in {:?}", year.files.len(), started.elapsed());
    assert!(open < 90.0 && sealed < 12.0);
    assert_eq!(read(&store, Who::Everybody).len() as u64, count);
}

#[test]
fn the_files_of_a_backup_are_the_record_of_a_new_cluster_without_a_gap_or_a_deleted_history() {
    let (folder, restored) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut store = open(folder.path());
    apply(&mut store, &[change(ALICE, TODAY, 1), change(BOB, TODAY, 2)]);
    maintain(&mut store, TODAY + 1);
    apply(&mut store, &[change(ALICE, TODAY + 1, 3)]);
    let files = store.open_files().unwrap();
    apply(&mut store, &[change(ALICE, TODAY + 1, 9)]);
    maintain(&mut store, TODAY + 400);
    for (name, file, bytes) in files {
        io::copy(&mut io::Read::take(file, bytes), &mut File::create(restored.path().join(name)).unwrap())
            .unwrap();
    }

    let changes = vec![change(ALICE, TODAY + 1, 3), change(ALICE, TODAY + 1, 4), change(BOB, TODAY + 1, 5)];
    let applied = AppliedRange { group: 1, after: 0, upto: 1_000, changes, deleted: vec![(BOB.into(), 6)] };
    Store::open(restored.path(), 8, HistoryLimits::default()).unwrap().carry_over(applied).unwrap();

    let new = Store::open(restored.path(), 8, HistoryLimits::default()).unwrap();
    assert_eq!((positions(&new, ALICE), positions(&new, BOB)), (vec![1, 3, 4], vec![]));
    assert_eq!((new.complete(1), new.gaps()), (1_000, &[][..]));
}

#[test]
fn only_changes_that_the_record_lacks_are_adopted_and_another_cluster_adopts_again() {
    let folder = tempfile::tempdir().unwrap();
    let changes = [
        change(ALICE, TODAY, 1),
        change(ALICE, TODAY, 3),
        change(BOB, TODAY, 2),
        change(ALICE, TODAY + 1, 4),
    ];
    apply(&mut open(folder.path()), &changes[1..2]);
    let recorder = crate::Recorder::open(folder.path(), 7, HistoryLimits::default()).unwrap();

    for _ in 0..2 {
        recorder.add_missing(changes.iter().cloned()).unwrap();
    }
    recorder.store().set_adopted().unwrap();

    assert_eq!(read(&recorder.store(), Who::Everybody), changes);
    assert_eq!(recorder.store().files.values().flatten().count(), 2, "one for each day");
    assert!(open(folder.path()).has_adopted());
    assert!(!Store::open(folder.path(), 8, HistoryLimits::default()).unwrap().has_adopted());
}

fn maintain(store: &mut Store, day: u64) {
    store.maintain(day * DAY, day * DAY).unwrap();
}
