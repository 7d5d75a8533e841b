//! Shows that the simulation finds faults: each test disables one rule of the product and expects a violation.
//!
//! The search begins at a seed that has shown the violation, which only saves time.

use presence_agent::mutants::{self, Mutant};

use crate::world;

/// The violation must appear within this number of seeds.
const WITHIN: u64 = 1_000;

#[test]
#[ignore = "long: .ci/full mutants"]
fn an_epoch_that_does_not_grow_with_a_new_owner_is_found() {
    is_found(Mutant::EpochStays, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn an_accepted_end_of_subscription_from_an_older_epoch_is_found() {
    is_found(Mutant::LateEndCounts, 56);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn subscriptions_that_are_not_scanned_after_a_snapshot_are_found() {
    is_found(Mutant::SnapshotUnscanned, 105);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_removal_without_a_tombstone_is_found() {
    is_found(Mutant::NoTombstones, 17);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_notify_without_a_lease_is_found() {
    is_found(Mutant::NoLease, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_pending_watcher_that_receives_the_state_is_found() {
    is_found(Mutant::PendingShown, 0);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_missed_change_of_a_billing_decision_is_found() {
    is_found(Mutant::ReportsIgnored, 65);
}

#[test]
#[ignore = "long: .ci/full mutants"]
fn a_log_that_does_not_wait_for_a_majority_is_found() {
    expect_violation("a log that commits without a majority", true, 0);
}

fn is_found(mutant: Mutant, first_seed: u64) {
    mutants::choose(Some(mutant));
    expect_violation(&format!("{mutant:?}"), false, first_seed);
    mutants::choose(None);
}

fn expect_violation(what: &str, commits_early: bool, first_seed: u64) {
    let found = (first_seed..first_seed + WITHIN)
        .find_map(|seed| Some((seed, world::run(seed, commits_early).broken?)));
    let Some((seed, (violation, _))) = found else { panic!("{what}: no violation within {WITHIN} seeds") };
    println!("{what}: seed {seed} violates {:?}", violation.rule);
}
