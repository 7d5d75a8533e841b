//! The whole core in one run: the workloads, faults and invariants of this simulation on the real `cluster`
//! ([`crate::service::real_cluster`]).
//!
//! `SIM_SEED`, `SIM_SEEDS`, `SIM_FROM` and `SIM_TRACE` apply. `RUST_LOG=cluster=info` adds the log of the nodes to the trace.

use std::collections::BTreeMap;
use std::time::Instant;

use cluster::simulation::{Planted, process};
use presence_agent::mutants::{self, Mutant};

use crate::coverage::Seen;
use crate::invariants::Rule;
use crate::service::real_cluster::ClusterSituation;
use crate::shape::{Shape, Workload};
use crate::world::{self, Options};
use crate::{on_all_cores, variable};

/// A fault between agent and cluster, which the invariants must find.
#[derive(Clone, Copy, Debug)]
enum SeamFault {
    LeaseOutlastsTakeover,
    AnswerBeforeSync,
    NotifyWithoutLease,
}

/// Each slice of so many seeds must reach [`REQUIRED`] and every [`ClusterSituation`].
const SLICE: usize = 500;
/// The situations in which agent and cluster meet.
const REQUIRED: &[Seen] = &[
    Seen::Killed,
    Seen::Paused,
    Seen::LogCut,
    Seen::LinkSlow,
    Seen::Lagging,
    Seen::Split,
    Seen::Election,
    Seen::Replayed,
    Seen::SnapshotJump,
    Seen::CommandFailed,
    Seen::CommandLost,
    Seen::CommittedTwice,
    Seen::RepeatInLog,
    Seen::TakenOver,
    Seen::Moved,
    Seen::Expired,
    Seen::HeldBackByLease,
    Seen::GroupMessage,
    Seen::RequestTriedElsewhere,
    Seen::ReturnedWithWrongClock,
];
/// A planted fault must be found within this number of runs.
const MAX_RUNS: usize = 200;

#[test]
fn the_agents_keep_the_invariants_on_the_real_cluster() {
    let from = variable("SIM_FROM").unwrap_or(0);
    let seeds = match (variable("SIM_SEED"), variable("SIM_SEEDS")) {
        (Some(seed), _) => vec![seed],
        (None, Some(count)) => (from..from + count).collect(),
        (None, None) => presence_seeds().skip(1).take(test_inputs::cases(2, 10)).collect(),
    };
    let started = Instant::now();

    let results: BTreeMap<u64, String> = on_all_cores(&seeds, |seed| {
        let (result, report) = play(seed, None, &[]);
        if std::env::var_os("SIM_TRACE").is_some() {
            println!("{report}");
        } else if !result.starts_with("ok") {
            println!("seed {seed} {result}\n  {:?}", Shape::of(seed).for_real_cluster());
        }
        result
    });

    println!("{} seeds, {:.1} a second", seeds.len(), seeds.len() as f64 / started.elapsed().as_secs_f64());
    let broken: Vec<_> = seeds.iter().filter(|seed| !results[seed].starts_with("ok")).collect();
    let mut missing = Vec::new();
    for name in required_names() {
        let reaches = |seed: &&u64| results[seed].split(' ').any(|word| word == name);
        println!("{:>6}  {name}", seeds.iter().filter(reaches).count());
        for slice in
            seeds.as_chunks::<SLICE>().0.iter().filter(|slice| !slice.iter().any(|seed| reaches(&seed)))
        {
            missing.push(format!("{name} from seed {}", slice[0]));
        }
    }
    assert!(
        broken.is_empty(),
        "seeds {broken:?} violate an invariant; trace the first with\n\
         SIM_SEED={} SIM_TRACE=1 cargo test --workspace --test sim whole_core::the_agents -- --nocapture",
        broken[0]
    );
    assert!(missing.is_empty(), "no seed covered: {missing:?}");
}

#[test]
#[cfg(target_os = "linux")]
fn the_same_seed_gives_the_same_run_on_the_real_cluster() {
    for seed in presence_seeds().take(test_inputs::cases(1, 3)) {
        let [(result, one), (_, other)] = [seed, seed].map(|seed| play(seed, None, &[("SIM_TRACE", "1")]));

        assert!(result.starts_with("ok") && one.contains(" commits "), "seed {seed} {result}");
        let difference = one.lines().zip(other.lines()).find(|(one, other)| one != other);
        assert_eq!(difference, None, "seed {seed}");
    }
}

#[test]
#[ignore = "long: .ci/full core"]
fn a_lease_that_is_longer_than_the_takeover_is_found() {
    assert_found(SeamFault::LeaseOutlastsTakeover, Rule::OneSender, "takes over");
}

#[test]
#[ignore = "long: .ci/full core"]
fn a_200_before_the_sync_is_found() {
    assert_found(SeamFault::AnswerBeforeSync, Rule::AcknowledgedIsStored, "after a 2xx");
}

#[test]
#[ignore = "long: .ci/full core"]
fn a_notify_from_an_owner_without_a_lease_is_found() {
    assert_found(SeamFault::NotifyWithoutLease, Rule::OnlyWithLease, "a NOTIFY");
}

#[test]
#[ignore = "the other tests start it in a process of its own"]
fn one_run() {
    let Some(seed) = variable("SIM_RUN") else { return };
    let name = std::env::var("SIM_PLANTED").unwrap_or_default();
    let is_planted = |fault: SeamFault| format!("{fault:?}") == name;
    let planted = if is_planted(SeamFault::LeaseOutlastsTakeover) {
        Some(Planted::LongLease)
    } else {
        is_planted(SeamFault::AnswerBeforeSync).then_some(Planted::AcknowledgedBeforeSync)
    };
    process::begin_run(seed, planted);
    mutants::choose(is_planted(SeamFault::NotifyWithoutLease).then_some(Mutant::NoLease));

    let run = world::run(seed, Options { has_real_cluster: true, ..Options::default() });

    let seen = REQUIRED.iter().filter(|seen| run.seen.has(**seen)).map(|seen| format!("{seen:?}"));
    let reached: Vec<_> = seen.chain(run.cluster.iter().map(|situation| format!("{situation:?}"))).collect();
    process::report(run.violation.map_or(Ok(reached.join(" ")), |violation| Err(violation.to_string())));
}

fn assert_found(fault: SeamFault, rule: Rule, text: &str) {
    let mut runs = presence_seeds().take(MAX_RUNS).map(|seed| (seed, play(seed, Some(fault), &[]).0));

    let found = runs.find(|(_, result)| result.contains(&format!("{rule:?}")) && result.contains(text));

    let (seed, violation) = found.unwrap_or_else(|| panic!("no violation within {MAX_RUNS} runs"));
    println!("seed {seed} {violation}");
    let (result, _) = play(seed, None, &[]);
    assert!(result.starts_with("ok"), "seed {seed} fails without the planted fault too: {result}");
}

/// Returns the result of a run, and all that it has printed.
fn play(seed: u64, fault: Option<SeamFault>, variables: &[(&str, &str)]) -> (String, String) {
    let seed = seed.to_string();
    let fault = fault.map(|fault| format!("{fault:?}")).unwrap_or_default();
    process::play(
        "whole_core::one_run",
        &[&[("SIM_RUN", &*seed), ("SIM_PLANTED", &*fault)], variables].concat(),
    )
}

/// Returns seeds whose runs are short, and have faults.
fn presence_seeds() -> impl Iterator<Item = u64> {
    Shape::seeds(|shape| shape.workload == Workload::Presence && shape.groups == 1 && !shape.splits_groups)
}

fn required_names() -> impl Iterator<Item = String> {
    let seen = REQUIRED.iter().map(|seen| format!("{seen:?}"));
    seen.chain(ClusterSituation::ALL.map(|situation| format!("{situation:?}")))
}
