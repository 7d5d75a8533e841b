use super::*;
use crate::{ChangeKind, Query};

fn change(position: u64) -> SourceChange {
    let (presentity, source, kind) = ("alice@lab.test".into(), "portal".into(), ChangeKind::Removed);
    SourceChange { presentity, at: position, group: 1, position, source, kind }
}

#[test]
fn what_was_handed_over_is_read_after_a_sync() {
    let folder = tempfile::tempdir().unwrap();
    let recorder = Recorder::open(folder.path(), 7, HistoryLimits { keep_days: 1, bytes: u64::MAX }).unwrap();

    let changes = vec![change(1), change(2)];
    assert!(
        recorder.apply(AppliedRange { group: 1, upto: 2, changes, ..AppliedRange::default() }).is_empty()
    );
    recorder.sync();

    let found: Vec<_> = recorder.store().day(0, &Query::of_everything()).unwrap().collect();
    assert_eq!(found, [change(1), change(2)]);
}

#[test]
fn what_finds_the_queue_full_becomes_a_gap() {
    let folder = tempfile::tempdir().unwrap();
    let recorder = Recorder::open(folder.path(), 7, HistoryLimits { keep_days: 1, bytes: u64::MAX }).unwrap();
    let part =
        |upto, changes| AppliedRange { group: 1, after: upto - 1, upto, changes, ..AppliedRange::default() };
    let held = recorder.store();
    recorder.apply(part(1, vec![change(1); QUEUED_CHANGES]));
    let mut sent = 1;
    let deleted = vec![("bob@lab.test".into(), 2)];
    loop {
        sent += 1;
        let refused =
            recorder.apply(AppliedRange { deleted: deleted.clone(), ..part(sent, vec![change(sent)]) });
        if !refused.is_empty() {
            assert_eq!(refused, deleted);
            break;
        }
    }
    drop(held);

    recorder.sync();
    recorder.apply(part(sent + 1, vec![change(sent + 1)]));
    recorder.sync();

    let gap = Gap { group: 1, after: sent - 1, upto: sent, day: 0 };
    assert_eq!((recorder.store().gaps(), &**recorder.gaps().borrow()), (&[gap][..], &[gap][..]));
}
