//! Tests of the log after crashes at random times, on any implementation of `Disk`.
//!
//! Random histories (`node_run`) are stopped at random writes. After the next start, everything acknowledged must be
//! there unchanged, with a prefix of the rest (`ledger`). The log of a correct disk must be accepted; that of a
//! faulty one is refused with a specific error or still has all content. The same histories run on a disk in memory
//! with faults (`crash_disk`) and on real files (`on_files`). `installing` stops a follower at every write while it installs
//! a snapshot.
//!
//! `VEDETTE_CRASH_SEEDS` sets the number of histories.

pub mod crash_disk;
mod group;
mod installing;
mod ledger;
mod node_run;
mod on_files;

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use tempfile::TempDir;

use self::crash_disk::{AfterFailure, BatchFailure, CrashDisk, Fault, Remains};
use self::node_run::{End, Marks, NodeRun, StartFailure, nothing_yet};
use crate::random::{SeededRandom, seeds};

const LIVES: u64 = 6;
const STEPS: u64 = 150;
/// The failing batch is chosen among these; a run has some fifty.
const BATCHES: u64 = 60;

#[test]
fn acknowledged_writes_survive_a_kill_between_two_batches() {
    for seed in seeds(20) {
        let left =
            |random: &mut SeededRandom| if random.one_in(2) { Remains::Nothing } else { Remains::Everything };

        let kept = history(seed, Fault::None, Marks::Used, left, no_damage);

        assert!(kept.is_ok(), "seed {seed}: {kept:?}");
    }
}

#[test]
fn a_prefix_of_an_interrupted_batch_is_there() {
    for seed in seeds(20) {
        let left = |random: &mut SeededRandom| Remains::Before(random.position(12));

        let kept = history(seed, Fault::None, Marks::Used, left, no_damage);

        assert!(kept.is_ok(), "seed {seed}: {kept:?}");
    }
}

#[test]
fn a_torn_or_changed_value_is_refused_with_its_error() {
    let mut refused = 0;
    for seed in seeds(20) {
        let left = |random: &mut SeededRandom| {
            if random.one_in(2) {
                Remains::Torn(random.position(6))
            } else {
                Remains::Garbled(random.position(6))
            }
        };

        let kept = history(seed, Fault::None, Marks::Used, left, no_damage);

        refused += kept_or_refused(seed, kept);
    }
    assert!(refused > 0);
}

#[test]
fn lost_and_reverted_writes_are_refused_with_their_error() {
    let damages: [fn(&CrashDisk, &mut SeededRandom); 4] = [
        |disk, random| disk.forget(1 + random.position(8)),
        CrashDisk::damage_one,
        CrashDisk::lose_one,
        CrashDisk::revert_one,
    ];
    for damage in damages {
        let mut refused = 0;
        for seed in seeds(20) {
            let kept = history(seed, Fault::None, Marks::Used, |_| Remains::Nothing, damage);

            refused += kept_or_refused(seed, kept);
        }
        assert!(refused > 0);
    }
}

#[test]
fn a_disk_that_acknowledges_before_its_sync_or_loses_votes_is_detected() {
    for fault in [Fault::AcknowledgesBeforeSync, Fault::LosesVotes] {
        let refused = first_failure(fault, Marks::Used);
        assert!(matches!(refused, StartFailure::Refused(_)), "{refused}");

        let seen = first_failure(fault, Marks::Ignored);
        assert!(matches!(seen, StartFailure::Broken(_)), "{seen}");
    }
}

#[test]
fn records_removed_before_the_purge_mark_is_synced_are_detected() {
    for marks in [Marks::Used, Marks::Ignored] {
        let refused = first_failure(Fault::MarksAfterPurge, marks);

        assert!(matches!(refused, StartFailure::Refused(_)), "{refused}");
    }
}

#[test]
fn after_a_failed_write_no_write_is_acknowledged_though_the_disk_works_again() {
    for seed in seeds(20) {
        for error in [ErrorKind::StorageFull, ErrorKind::Other] {
            let (folder, mut random) = (folder_for_marks(), SeededRandom::new(seed));
            let disk = CrashDisk::new(Fault::None);
            let left = Remains::Before(random.position(6));
            disk.fail(BatchFailure { at: random.below(BATCHES), error, left, then: AfterFailure::Heals });
            let mut run = NodeRun::start(disk.clone(), folder.path(), nothing_yet(), Marks::Used).unwrap();

            assert_eq!(run.run_steps(10 * STEPS, &mut random), End::StartRefusal);
            let granted: usize = (0..5).map(|_| run.try_each(&mut random)).sum();

            assert_eq!(granted, 0, "seed {seed}");
            let kept = NodeRun::start(disk.kill(), folder.path(), run.end(), Marks::Used).err();
            assert!(kept.is_none(), "seed {seed}: {kept:?}");
        }
    }
}

/// Runs that end with a kill; each starts with what the one before left on the disk.
fn history(
    seed: u64,
    fault: Fault,
    marks: Marks,
    left: impl Fn(&mut SeededRandom) -> Remains,
    damage: impl Fn(&CrashDisk, &mut SeededRandom),
) -> Result<(), StartFailure> {
    let (folder, mut random) = (folder_for_marks(), SeededRandom::new(seed));
    let mut disk: Arc<CrashDisk> = CrashDisk::new(fault);
    let mut ledgers = nothing_yet();
    for _ in 0..LIVES {
        let mut run = NodeRun::start(disk.clone(), folder.path(), ledgers, marks)?;
        let (at, left) = (random.below(BATCHES), left(&mut random));
        disk.fail(BatchFailure { at, error: ErrorKind::Other, left, then: AfterFailure::Dead });
        run.run_steps(STEPS, &mut random);
        ledgers = run.end();
        disk = disk.kill();
        damage(&disk, &mut random);
    }
    NodeRun::start(disk, folder.path(), ledgers, marks).map(drop)
}

/// Returns a folder for the marks, in memory if possible.
fn folder_for_marks() -> TempDir {
    match Path::new("/dev/shm") {
        memory if memory.is_dir() => tempfile::tempdir_in(memory),
        _ => tempfile::tempdir(),
    }
    .unwrap()
}

fn no_damage(_: &CrashDisk, _: &mut SeededRandom) {}

/// Returns 1 if the log was refused.
fn kept_or_refused(seed: u64, kept: Result<(), StartFailure>) -> u32 {
    match kept {
        Ok(()) => 0,
        Err(StartFailure::Refused(_)) => 1,
        Err(StartFailure::Broken(broken)) => panic!("seed {seed}: {broken}"),
    }
}

fn first_failure(fault: Fault, marks: Marks) -> StartFailure {
    let failure = |seed| history(seed, fault, marks, |_| Remains::Nothing, no_damage).err();
    (0..200).find_map(failure).expect("a faulty disk is detected")
}
