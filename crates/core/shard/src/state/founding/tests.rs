use std::assert_matches;

use super::*;

const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;
/// 1 March 2026, in the middle of a period of the clock.
const NOW: u64 = 1_772_323_200;

#[test]
fn the_epoch_of_the_first_backup_is_above_a_chain_of_recoveries_after_it() {
    let next = founding(0, 1_800_000_000);
    let third = next.epoch(next.epoch(next.epoch(1)));

    assert!(Founding { restores: 3, ..next }.epoch(1) > third);
}

#[test]
fn epochs_start_above_all_that_the_lost_cluster_can_have_used() {
    for lived_on in [0, 60, HOUR, DAY, 14 * DAY] {
        for moment in (0..12 * DAY).step_by(10_000) {
            let founding = founding(lived_on, NOW + moment);

            // A manager that is killed every 4 s, and more often in the first hour.
            let used = 40 + 900 + lived_on / 4;
            assert!(u64::from(founding.epoch(40)) > used, "{lived_on} {moment}");
        }
    }
}

#[test]
fn the_later_of_two_restores_has_the_later_epochs_whichever_backups_they_used() {
    let (old, new) = (50 * 60, 60);
    for (first, second) in [(old, new), (new, old), (new, new)] {
        let earlier = founding(first, NOW).epoch(12);

        let later = founding(second, NOW + 120).epoch(11);

        assert!(later >= earlier + 30, "{earlier} {later}");
    }
}

#[test]
fn a_dialog_keeps_most_of_its_epochs_and_an_exhausted_one_does_not_restart() {
    let weeks = founding(30 * DAY, NOW).epoch(5);

    assert!(weeks >= Subscription::EPOCHS);
    assert!((0..24).all(|days| founding(HOUR, NOW + days * DAY).epoch(5) <= Subscription::EPOCHS / 2));
    assert_eq!(founding(u64::from(u32::MAX) * 8, NOW).epoch(u32::MAX - 1), u32::MAX);
}

#[test]
fn a_call_that_ran_during_the_backup_is_not_restored() {
    let chunk = |names: &[&str]| {
        let sources =
            names.iter().map(|name| v1::SourceRecord { name: name.to_string(), ..Default::default() });
        let presentities = vec![v1::PresentityRecord { sources: sources.collect(), ..Default::default() }];
        let slot = v1::SlotState { presentities, ..Default::default() };
        let chunk = v1::SnapshotChunk { kind: Some(Kind::Slot(slot)) };
        founding(0, NOW).carry_over(chunk.encode_to_vec().into()).unwrap()
    };

    assert_eq!(chunk(&["call:0123456789abcdef", "portal"]), chunk(&["portal"]));
    assert_ne!(chunk(&["portal"]), chunk(&[]));
}

#[test]
fn an_invalid_chunk_is_refused() {
    assert_matches!(founding(0, NOW).carry_over(Bytes::from_static(&[0xff])), Err(BadSnapshot::Chunk(_)));
    assert_matches!(founding(0, NOW).carry_over(Bytes::new()), Err(BadSnapshot::UnknownKind));
}

/// A cluster created `since_backup` seconds after the backup, at the Unix time `at`.
fn founding(since_backup: u64, at: u64) -> Founding {
    let [since_backup, at] = [since_backup, at].map(Duration::from_secs);
    Founding { founder: NodeId(9), index: 1 << 47, at, since_backup, restores: 0 }
}
