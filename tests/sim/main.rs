//! A deterministic simulation of a cluster: dispatchers, managers, a replicated log and scripted phones in one thread.
//!
//! The proxy core and the presence agent are the product's; the log and the network are models with faults. The seed
//! determines the whole run: `SIM_SEED=7` runs seed 7, `SIM_TRACE=1` prints its events, `SIM_SEEDS=n` runs n seeds
//! starting at `SIM_FROM`. `scripts/sim.sh` runs large numbers of seeds.

mod billing;
mod calls;
mod coverage;
mod dispatcher;
mod event;
mod faults;
mod hops;
mod invariants;
mod log;
mod managers;
mod members;
mod mutants;
mod names;
mod network;
mod node;
mod phone;
mod regressions;
mod rng;
mod rules;
mod world;

use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use coverage::Coverage;

/// A run makes so many small allocations that the allocator determines its speed.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Enough seeds for every line of the coverage table to be counted at least once.
const SEEDS: u64 = 1_200;
/// Without `SIM_SEEDS`. `.ci/full seeds` runs more than [`SEEDS`].
const QUICK_SEEDS: u64 = 300;

#[test]
fn every_seed_keeps_the_invariants() {
    let seeds = seeds();
    let started = Instant::now();

    let (seen, mut broken) = run_all(seeds.clone());

    broken.sort_unstable();
    let count = seeds.end - seeds.start;
    println!("{count} seeds, {:.0} a second", count as f64 / started.elapsed().as_secs_f64());
    seen.print();
    assert!(
        broken.is_empty(),
        "seeds {broken:?} violate an invariant; trace the first with\nSIM_SEED={} SIM_TRACE=1 cargo test -p vedette-sim --test sim \
         every_seed -- --nocapture",
        broken[0]
    );
    assert!(count < SEEDS || seen.missing().is_empty(), "no seed covered: {:?}", seen.missing());
}

/// Runs the seeds on all cores. Returns the summed coverage and the seeds that violated an invariant.
fn run_all(seeds: Range<u64>) -> (Coverage, Vec<u64>) {
    let next = AtomicU64::new(seeds.start);
    let outcome = Mutex::new((Coverage::default(), Vec::new()));
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end {
                return;
            }
            let run = world::run(seed, false);
            let mut outcome = outcome.lock().expect("no thread panics while it holds the lock");
            outcome.0.add(&run.seen);
            if let Some((violation, at)) = run.broken {
                println!("seed {seed} after {at} ms: {}: {}", violation.rule, violation.detail);
                outcome.1.push(seed);
            }
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    outcome.into_inner().expect("no thread panics while it holds the lock")
}

#[test]
fn a_repeated_fetch_of_a_waiting_watcher_is_recorded_once() {
    for seed in [3_118, 5_133, 6_337] {
        assert!(world::run(seed, false).broken.is_none(), "seed {seed}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let [one, other] = [0, 1].map(|_| world::run(11, false));

    assert_eq!(one.seen, other.seen);
}

fn seeds() -> Range<u64> {
    let number = |name| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    if let Some(seed) = number("SIM_SEED") {
        return seed..seed + 1;
    }
    let from = number("SIM_FROM").unwrap_or(0);
    from..from + number("SIM_SEEDS").unwrap_or(QUICK_SEEDS)
}
