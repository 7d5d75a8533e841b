//! The real nodes of this crate, with openraft and gRPC, played from a seed: the clock is paused, and the network and the logs are in
//! memory.
//!
//! | file | job |
//! |---|---|
//! | `world` | one run: steps the hosts, makes the faults, heals them at the end, and checks the verdict throughout |
//! | `host` | a machine, and the process of a node on it; the first host has a wrong clock |
//! | `network` | connections with delays and partitions |
//! | `replica` | the consumer of a group: a register, and an owner that the leader replaces when it is silent |
//! | `history` | what clients and owners saw, and the checks |
//! | `process` | the process of one run, whose random numbers come from the seed |
//! | `exported` | the parts on which `tests/sim` runs the real agents |
//!
//! `SIM_FROM=0 SIM_SEEDS=1000 cargo test --release -p cluster --lib every_seed -- --nocapture` plays more seeds; those from 1000 on split groups,
//! those from 2000 on also move them between the hosts, those from 3000 on end with the promotion of a second site, and those from 4000
//! on play only that, from 4900 on with a founder that fails. In those from 5000 on a host returns in another state, and then a second host fails.
//! Those from 6000 on interrupt a split before the new group has a snapshot. In those from 7000 on a busy leader defers commands.
//! In those from 8500 on a host stays half alive.
//! `RUST_LOG=cluster=info` adds the log of the nodes to the report of a failure.

mod history;
mod host;
mod network;
pub mod process;
mod replica;
mod world;

use std::ops::Range;

use test_inputs::cases;

pub use self::host::Machine;
use self::world::{HalfAlive, Return, World};
use crate::planted::Planted;

const PLANTS: &[Planted] = &[
    Planted::CommitsWithoutMajority,
    Planted::SentBeforeSync,
    Planted::LeaseWithoutMajority,
    Planted::LeaseFromArrival,
    Planted::RefusedHeartbeatCounts,
    Planted::UnansweredFails,
    Planted::LeaseBeyondSplit,
    Planted::ElectionBeforeSplit,
    Planted::PinnedParentSnapshots,
    Planted::PinnedParentInstalls,
    Planted::PinnedParentLeaves,
    Planted::SplitNotReplayed,
    Planted::ChildStartsEmpty,
    Planted::BackupSkipsChild,
    Planted::RestoreSkipsChild,
    Planted::EarlyAppendsDropped,
    Planted::StandbyGetsOldRecords,
    Planted::AgreementForgotten,
    Planted::FounderNeverStops,
    Planted::OwnClockDecides,
    Planted::LeadershipResumed,
    Planted::OlderDiskVotes,
    Planted::LongerLogIgnored,
    Planted::OlderDiskStaysBehind,
    Planted::ReplicasNeverLag,
    Planted::LagNeverEnds,
    Planted::LateFollowerStays,
    Planted::SlowLeaderStays,
    Planted::LeaseDuringHoldDown,
];
/// A run of a debug build takes some seconds.
const USUAL_SEEDS: u64 = 5;
/// The runs of this seed and later ones also split groups.
const SPLITS_FROM: u64 = 1_000;
/// These also move groups.
const MOVES_FROM: u64 = 2_000;
/// These also lose their first site.
const PROMOTIONS_FROM: u64 = 3_000;
/// These have no faults and no moves, and lose the site while the standby is likely to lag: after a split, or with an odd seed after a new leader.
const LAGS_FROM: u64 = 4_000;
/// These lose the founder during a promotion, and have no other faults.
const LOST_FOUNDERS: Range<u64> = 4_900..5_000;
/// These play one [`Return`] each, and have no other faults.
const RETURNS: Range<u64> = 5_000..6_000;
/// These have three founders, all kinds of faults, and many swaps, of which some are deferred.
const BUSY: Range<u64> = 7_000..8_000;
/// These stall disks and depose a leader while heartbeats flow. In the odd seeds, disks are slow or hang for long.
const HEARTBEATS: Range<u64> = 8_000..9_000;
/// These, the second half of those, play one [`HalfAlive`] fault each, and then a second host fails.
const HALF_ALIVE: Range<u64> = 8_500..9_000;
/// These only switch to the second site and back.
const SWITCHOVERS_FROM: u64 = 9_000;

#[test]
fn every_seed_keeps_the_promises() {
    let mut failed = Vec::new();
    for seed in seeds() {
        let (result, report) = play(seed, None);
        println!("seed {seed}: {result}");
        failed.extend((!result.starts_with("ok")).then(|| format!("seed {seed}:\n{report}")));
    }

    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

#[test]
fn groups_that_are_split_during_the_faults_keep_the_promises() {
    let seeds = cases(vec![0], vec![0, 3]);
    let results: Vec<_> = seeds.iter().map(|seed| play(SPLITS_FROM + seed, None)).collect();

    for (result, report) in &results {
        assert!(result.starts_with("ok"), "{report}");
    }
    assert!(results.iter().any(|(result, _)| !result.contains(" 0 splits")), "no group was split");
}

#[test]
fn groups_that_move_during_the_faults_keep_the_promises() {
    // A run that removes too many hosts has no place for the copies of an absent host.
    let has_both_cases = (MOVES_FROM..MOVES_FROM + USUAL_SEEDS).any(|seed| {
        let (result, report) = play(seed, None);
        assert!(result.starts_with("ok"), "seed {seed}:\n{report}");
        !result.contains(" 0 copies removed") && report.contains("is away without copies")
    });

    assert!(has_both_cases, "no run has removed a copy and replaced an absent host");
}

#[test]
fn a_promoted_site_lacks_at_most_the_last_second_and_the_lost_site_returns_as_its_standby() {
    let (result, report) = play(PROMOTIONS_FROM, None);

    assert!(result.starts_with("ok") && report.contains("the first site returns"), "{report}");
}

#[test]
fn a_founder_that_fails_during_a_promotion_and_returns_discards_no_acknowledged_swap() {
    for seed in LOST_FOUNDERS.take(4) {
        let (result, report) = play(seed, None);

        assert!(result.starts_with("ok"), "seed {seed}:\n{report}");
    }
}

#[test]
fn a_switchover_and_back_loses_no_swap_unless_a_site_is_lost() {
    // The runs with moves are long, so only `.ci/full` plays them.
    for seed in [0, 1, 3].map(|seed| SWITCHOVERS_FROM + seed) {
        let (result, report) = play(seed, None);

        assert!(result.starts_with("ok"), "seed {seed}:\n{report}");
    }
}

#[test]
fn a_standby_keeps_up_after_a_split_and_after_a_new_leader() {
    for seed in LAGS_FROM..LAGS_FROM + cases(2, 4) {
        let (result, report) = play(seed, None);

        assert!(result.starts_with("ok"), "seed {seed}:\n{report}");
    }
}

#[test]
fn a_host_that_returns_in_another_state_does_no_harm_when_a_second_host_fails() {
    for seed in RETURNS.take(Return::ALL.len()) {
        let (result, report) = play(seed, None);

        assert!(result.starts_with("ok"), "seed {seed}:\n{report}");
    }
}

#[test]
fn heartbeats_keep_a_leader_through_a_stall_but_not_without_a_disk_or_after_its_term() {
    let (result, report) = play(HEARTBEATS.start, None);

    assert!(result.starts_with("ok"), "{report}");
}

#[test]
fn a_faulty_disk_gets_no_duty_back_and_keeps_none_after_the_next_change() {
    let (result, report) = play(HEARTBEATS.start + 1, None);

    assert!(result.starts_with("ok"), "{report}");
}

#[test]
fn a_half_alive_host_does_no_more_harm_than_a_dead_one() {
    let usual = [HalfAlive::SlowDisk, HalfAlive::ReceivesOnlySmall];
    for fault in cases(usual.to_vec(), HalfAlive::ALL.to_vec()) {
        let seed = fault.seeds().next().expect("each fault has seeds");
        let (result, report) = play(seed, None);

        assert!(result.starts_with("ok"), "seed {seed}:\n{report}");
    }
}

#[test]
fn a_busy_leader_that_defers_commands_keeps_the_promises() {
    let (result, report) = play(BUSY.start, None);

    assert!(result.starts_with("ok"), "{report}");
}

#[test]
fn seeds_that_found_overlapping_leases_keep_the_promises() {
    for seed in cases(vec![38], vec![38, 53, 3_003, 3_005]) {
        let (result, report) = play(seed, None);

        assert!(result.starts_with("ok"), "seed {seed}:\n{report}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_seed_plays_the_same_run_again() {
    assert_eq!(play(USUAL_SEEDS, None).1, play(USUAL_SEEDS, None).1);
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_commit_without_a_majority_is_found() {
    assert_found(Planted::CommitsWithoutMajority, 5, "differs");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_record_that_is_sent_before_the_leader_has_synced_it_is_found() {
    assert_found_among(Planted::SentBeforeSync, Return::LeaderWithoutUnsynced.seeds(), "differs");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_lease_without_a_majority_is_found() {
    assert_found(Planted::LeaseWithoutMajority, 5, "lease");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_lease_that_an_old_append_renews_is_found() {
    assert_found(Planted::LeaseFromArrival, 4, "lease");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_lease_from_a_refused_heartbeat_is_found() {
    assert_found(Planted::RefusedHeartbeatCounts, HEARTBEATS.start, "both have the lease");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_lease_that_outlasts_a_split_is_found() {
    assert_found(Planted::LeaseBeyondSplit, SPLITS_FROM + 1, "lease");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn an_election_before_every_member_has_split_is_found() {
    assert_found(Planted::ElectionBeforeSplit, SPLITS_FROM + 7, "outdated state");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_standby_that_lags_is_found() {
    assert_found(Planted::EarlyAppendsDropped, LAGS_FROM, "are lost");
    assert_found(Planted::StandbyGetsOldRecords, LAGS_FROM + 1, "are lost");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_promotion_that_is_not_durable_is_found() {
    assert_found_among(Planted::AgreementForgotten, LOST_FOUNDERS, "serves without the founder");
    assert_found_among(Planted::FounderNeverStops, LOST_FOUNDERS.skip(1), "has a vote or a lease");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_leader_that_follows_its_own_clock_is_found() {
    assert_found(Planted::OwnClockDecides, 0, "wrong date");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_failure_that_is_not_true_is_found() {
    assert_found(Planted::UnansweredFails, 5, "had failed");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_loss_by_an_older_disk_is_found() {
    assert_found_among(Planted::LeadershipResumed, Return::LeaderOnSnapshot.seeds(), "differs");
    assert_found_among(Planted::LongerLogIgnored, Return::NeededOnSnapshot.seeds(), "differs");
    assert_found_among(Planted::OlderDiskVotes, Return::NeededOnSnapshotAndLeftAlone.seeds(), "differs");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn the_verdict_names_a_host_that_stays_behind_on_an_older_disk() {
    assert_found_among(Planted::OlderDiskStaysBehind, Return::OnSnapshot.seeds(), "not well: ReplicaBehind");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_verdict_that_hides_a_fault_or_outlasts_it_is_found() {
    assert_found_among(Planted::ReplicasNeverLag, Return::WithoutAddress.seeds(), "does not name");
    assert_found_among(Planted::LagNeverEnds, Return::WithoutAddress.seeds(), "not well");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_half_alive_host_that_keeps_its_duty_is_found() {
    assert_found_among(Planted::LateFollowerStays, HalfAlive::SlowDisk.seeds(), "no owner has had a lease");
    assert_found_among(Planted::SlowLeaderStays, HalfAlive::SlowDisk.seeds(), "keeps leading");
    assert_found_among(Planted::SlowLeaderStays, HalfAlive::ReceivesOnlySmall.seeds(), "may take over");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_takeover_from_a_host_that_still_gets_leases_is_found() {
    assert_found_among(
        Planted::LeaseDuringHoldDown,
        HalfAlive::OpensNoConnections.seeds(),
        "silent has a lease",
    );
}

#[test]
#[ignore = "the other tests start it in a process of its own"]
fn one_run() {
    let Ok(seed) = std::env::var("SIM_RUN").map(|seed| seed.parse().expect("a seed")) else { return };
    let planted = std::env::var("SIM_PLANTED").unwrap_or_default();
    process::begin_run(seed, PLANTS.iter().copied().find(|known| format!("{known:?}") == planted));

    let result = if seed >= SWITCHOVERS_FROM {
        World::run_switchovers(seed)
    } else if LOST_FOUNDERS.contains(&seed) {
        World::run_lost_founder(seed)
    } else if HALF_ALIVE.contains(&seed) {
        World::run_half_alive(seed)
    } else if HEARTBEATS.contains(&seed) {
        World::run_heartbeats(seed)
    } else {
        World::new(seed).run()
    };
    process::report(result);
}

/// `first` is a seed that finds the fault. A change of the code changes the runs, so later seeds count too.
fn assert_found(planted: Planted, first: u64, violation: &str) {
    assert_found_among(planted, first..first + 200, violation);
}

fn assert_found_among(planted: Planted, mut seeds: impl Iterator<Item = u64>, violation: &str) {
    let seed = seeds.find(|seed| play(*seed, Some(planted)).0.contains(violation));

    println!("{planted:?} is found by seed {}", seed.expect("a seed finds it"));
}

/// Returns the result of a run, and its whole report.
fn play(seed: u64, planted: Option<Planted>) -> (String, String) {
    let planted = planted.map(|planted| format!("{planted:?}")).unwrap_or_default();
    process::play("simulation::one_run", &[("SIM_RUN", &seed.to_string()), ("SIM_PLANTED", &planted)])
}

fn seeds() -> Range<u64> {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    let from = number("SIM_FROM").unwrap_or(0);
    from..from + number("SIM_SEEDS").unwrap_or(cases(1, USUAL_SEEDS))
}
