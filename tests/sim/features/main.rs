//! A deterministic simulation of the features: rules, lists, statuses, forwards, calendars, messages and connectors, through the
//! API and through SIP, on three managers with one or three groups, which some runs split (`splits.rs`) or keep apart (`relays.rs`).
//! Other runs have lamps beside a PBX (`beside.rs`).
//!
//! The agents are the product's. The log is the model of the simulation in `..`, which also has the real dispatcher; here the
//! dispatcher, the HTTP role and billing are models. The seed determines the whole run: `SIM_SEED=7` runs seed 7, `SIM_TRACE=1`
//! prints its events, `SIM_SEEDS=n` runs n seeds starting at `SIM_FROM`. `scripts/sim.sh` runs large numbers of seeds.

mod agent;
mod api;
mod beside;
mod billing;
mod coverage;
mod dispatcher;
mod faults;
mod invariants;
mod leavers;
#[expect(dead_code, reason = "the members do not change here")]
#[path = "../log/mod.rs"]
mod log;
mod managers;
mod mutants;
mod names;
mod network;
mod pbx;
mod phones;
mod relays;
#[path = "../rng.rs"]
mod rng;
mod rules;
mod splits;
mod users;
mod world;

use std::ops::Range;
use std::sync::Mutex;
use std::time::Instant;

use coverage::Coverage;
use world::Options;

/// A run makes so many small allocations that the allocator determines its speed.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Enough seeds for every line of the coverage table to be counted at least once.
const SEEDS: u64 = 60;
const SEEDS_BESIDE_PBX: u64 = 12;
const SEEDS_WITH_SPLITS: u64 = 32;
const SEEDS_WITH_RELAYS: u64 = 6;

#[test]
fn every_seed_keeps_the_invariants() {
    check_seeds(SEEDS, Options::default(), "every_seed_keeps");
}

#[test]
fn every_seed_beside_a_pbx_keeps_the_invariants() {
    check_seeds(SEEDS_BESIDE_PBX, Options { has_pbx: true, ..Options::default() }, "every_seed_beside");
}

#[test]
fn every_seed_with_splits_keeps_the_invariants() {
    check_seeds(
        SEEDS_WITH_SPLITS,
        Options { splits_groups: true, ..Options::default() },
        "every_seed_with_splits",
    );
}

#[test]
fn every_seed_that_splits_beside_a_pbx_keeps_the_invariants() {
    let options = Options { has_pbx: true, splits_groups: true, ..Options::default() };

    check_seeds(SEEDS_WITH_SPLITS / 4, options, "every_seed_that_splits");
}

#[test]
fn every_seed_with_relays_keeps_the_invariants() {
    check_seeds(
        SEEDS_WITH_RELAYS,
        Options { has_relays: true, ..Options::default() },
        "every_seed_with_relays",
    );
}

#[test]
fn every_seed_that_relays_beside_a_pbx_keeps_the_invariants() {
    let options = Options { has_pbx: true, has_relays: true, ..Options::default() };

    check_seeds(SEEDS_WITH_RELAYS / 3, options, "every_seed_that_relays");
}

#[test]
fn a_leader_that_lags_behind_a_split_reports_no_older_state_than_the_new_group() {
    let options = Options { splits_groups: true, ..Options::default() };

    assert!(world::run(118, options).violation.is_none());
}

#[test]
fn a_late_answer_of_another_group_does_not_show_the_former_owner_of_an_address() {
    for seed in [487, 2_805] {
        assert!(world::run(seed, Options::default()).violation.is_none(), "seed {seed}");
    }
}

#[test]
fn a_rule_about_a_number_applies_in_another_group_while_billing_is_down() {
    assert!(world::run(5_395, Options::default()).violation.is_none());
}

#[test]
fn a_list_from_below_level_3_shows_the_lamp_of_a_number_whose_owner_is_in_another_group() {
    assert!(world::run(231, Options { has_pbx: true, ..Options::default() }).violation.is_none());
}

#[test]
fn a_list_asks_again_if_its_question_about_the_former_owner_of_an_address_is_lost() {
    assert!(world::run(22, Options { has_relays: true, ..Options::default() }).violation.is_none());
}

#[test]
fn a_group_learns_from_other_managers_that_a_number_may_be_a_further_address() {
    assert!(world::run(142, Options { has_relays: true, ..Options::default() }).violation.is_none());
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let [one, other] = [0, 1].map(|_| world::run(11, Options::default()));

    assert_eq!(one.seen, other.seen);
}

/// `usual`: the number of seeds unless the environment sets it. `test`: the filter that selects the calling test.
fn check_seeds(usual: u64, options: Options, test: &str) {
    let seeds = seeds(usual);
    let started = Instant::now();

    let (seen, mut broken) = run_all(seeds.clone(), options);

    broken.sort_unstable();
    let count = seeds.end - seeds.start;
    println!("{count} seeds, {:.0} a second", count as f64 / started.elapsed().as_secs_f64());
    seen.print();
    assert!(
        broken.is_empty(),
        "seeds {broken:?} violate an invariant; trace the first with\nSIM_SEED={} SIM_TRACE=1 cargo test -p vedette-sim --test \
         sim-features {test} -- --nocapture",
        broken[0]
    );
    let missing = seen.missing(options);
    assert!(count < usual || missing.is_empty(), "no seed covered: {missing:?}");
}

/// Runs the seeds on all cores. Returns the summed coverage and the seeds that violated an invariant.
fn run_all(seeds: Range<u64>, options: Options) -> (Coverage, Vec<u64>) {
    const UNPOISONED: &str = "no thread panics while it holds a lock";
    let (seeds, outcome) = (Mutex::new(seeds), Mutex::new((Coverage::default(), Vec::new())));
    let next = || seeds.lock().expect(UNPOISONED).next();
    let work = || {
        while let Some(seed) = next() {
            let run = world::run(seed, options);
            let mut outcome = outcome.lock().expect(UNPOISONED);
            outcome.0.add(&run.seen);
            if let Some(violation) = run.violation {
                println!("seed {seed} {violation}");
                outcome.1.push(seed);
            }
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    outcome.into_inner().expect(UNPOISONED)
}

fn seeds(usual: u64) -> Range<u64> {
    let number = |name| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    if let Some(seed) = number("SIM_SEED") {
        return seed..seed + 1;
    }
    let from = number("SIM_FROM").unwrap_or(0);
    from..from + number("SIM_SEEDS").unwrap_or(usual)
}
