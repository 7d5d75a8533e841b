//! A deterministic simulation of the service, in one thread and without sockets.
//!
//! The seed determines the whole run. It chooses a [`shape`]: a cluster, and one of the [`workloads`]. The [`service`] runs the
//! product's pure crates in models of their shells, over one [`network`]. [`faults`], [`returns`], [`half_alive`], [`flow_faults`],
//! [`edge_faults`] and [`billing_faults`] disturb both, and [`invariants`] judge what is stored and sent. [`coverage`] and [`mutants`] show that the runs
//! reach the faults, and that the invariants can fail. [`per_key`] and [`listed_customers`] compare single parts with models.
//!
//! The log is a fast model. [`whole_core`] plays the same seeds on the real `cluster`, with openraft.
//!
//! | variable | effect |
//! |---|---|
//! | `SIM_SEED=7` | runs only seed 7 |
//! | `SIM_TRACE=1` | prints the events |
//! | `SIM_SEEDS=n`, `SIM_FROM=m` | runs n seeds from seed m; `scripts/sim.sh` runs large numbers |
//! | `SIM_SHAPE='Lamps,is_placed: true'` | skips a seed unless its printed shape contains each of these texts |
//! | `SIM_CASE=Reboot` | runs only the cases of [`flow_faults`], [`edge_faults`] and the phone models with this text |

mod billing_faults;
mod coverage;
mod edge_faults;
mod faults;
mod flow_faults;
mod half_alive;
mod invariants;
mod listed_customers;
mod mutants;
mod names;
mod network;
mod per_key;
mod regressions;
mod returns;
mod rng;
mod service;
mod shape;
mod whole_core;
mod workloads;
mod world;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Instant;

use billing_faults::{BillingFault, BillingSituation};
use coverage::Coverage;
use edge_faults::{EdgeCase, EdgeSituation};
use flow_faults::{FlowCase, FlowFault};
use half_alive::HalfAliveCase;
use shape::{Shape, Workload};
use workloads::customer::CustomerSituation;
use workloads::renumbering::DeskSituation;
use workloads::site::models::{ModelCase, PhoneModel};
use workloads::site::phone::Access;
use world::{Options, Run};

/// A run makes so many small allocations that the allocator determines its speed.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// From this number on the runs must reach every situation of the coverage table. `.ci/full seeds` runs more.
const SEEDS: u64 = 2_000;
/// The first so many runs must reach the frequent situations.
const QUICK_SEEDS: u64 = 150;
/// For each workload, without `SIM_SEEDS`. An unoptimised run takes seconds.
const USUAL_SEEDS: usize = 2;
/// A test with few kinds of runs takes one of so many seeds.
const SAMPLED: usize = 10;

#[test]
fn every_seed_keeps_the_invariants() {
    let shape = std::env::var("SIM_SHAPE").unwrap_or_default();
    let seeds = seeds(&shape);
    let started = Instant::now();

    let runs = run_on_all_cores(&seeds, Options::default());

    println!("{} seeds, {:.0} a second", runs.len(), runs.len() as f64 / started.elapsed().as_secs_f64());
    let mut seen: BTreeMap<Workload, Coverage> = BTreeMap::new();
    for (seed, run) in &runs {
        seen.entry(Shape::of(*seed).workload).or_default().add(&run.seen);
    }
    coverage::print(&seen);
    let broken: Vec<_> = runs.keys().filter(|seed| runs[seed].violation.is_some()).collect();
    assert!(
        broken.is_empty(),
        "seeds {broken:?} violate an invariant; trace the first with\n\
         SIM_SEED={} SIM_TRACE=1 cargo test -p vedette-sim every_seed -- --nocapture",
        broken[0]
    );
    if (0..QUICK_SEEDS).all(|seed| runs.contains_key(&seed)) {
        let missing = coverage::missing_frequent(&seen);
        assert!(missing.is_empty(), "no seed covered: {missing:?}");
    }
    let missing = [coverage::missing(&seen), regressions::missing(&runs)].concat();
    if shape.is_empty() && runs.len() as u64 >= SEEDS {
        assert!(missing.is_empty(), "no seed covered: {missing:?}");
    } else if runs.len() > 1 {
        println!("not reached by these seeds: {missing:?}");
    }
}

#[test]
fn every_seed_of_the_directory_keeps_the_invariants_while_people_change_desks() {
    let seeds = seeds(&std::env::var("SIM_SHAPE").unwrap_or_default());
    let is_complete = seeds.len() as u64 >= QUICK_SEEDS && std::env::var_os("SIM_SHAPE").is_none();
    let seeds: Vec<_> =
        seeds.into_iter().filter(|seed| Shape::of(*seed).workload == Workload::Directory).collect();

    let runs = run_on_all_cores(&seeds, Options { renumbers: true, ..Options::default() });

    let broken: Vec<_> = runs.keys().filter(|seed| runs[seed].violation.is_some()).collect();
    assert!(broken.is_empty(), "seeds {broken:?} violate an invariant");
    for situation in DeskSituation::ALL {
        let count: usize = runs.values().filter_map(|run| run.desks.get(&situation)).sum();
        println!("{situation:?}: {count}");
        assert!(count > 0 || !is_complete, "no seed covered {situation:?}");
    }
}

#[test]
fn every_seed_of_the_directory_keeps_the_invariants_while_a_customer_comes_and_goes() {
    let mut seeds = seeds(&std::env::var("SIM_SHAPE").unwrap_or_default());
    let is_complete = seeds.len() as u64 >= QUICK_SEEDS && std::env::var_os("SIM_SHAPE").is_none();
    seeds.retain(|seed| Shape::of(*seed).workload == Workload::Directory);

    let runs = run_on_all_cores(&seeds, Options { has_customer: true, ..Options::default() });

    let broken: Vec<_> = runs.keys().filter(|seed| runs[seed].violation.is_some()).collect();
    assert!(broken.is_empty(), "seeds {broken:?} violate an invariant");
    for situation in CustomerSituation::ALL {
        let is_reached = runs.values().any(|run| run.customer.contains(&situation));
        assert!(is_reached || !is_complete, "no seed covered {situation:?}");
    }
}

#[test]
fn every_seed_keeps_one_status_with_a_control_link() {
    let mut seeds = seeds(&std::env::var("SIM_SHAPE").unwrap_or_default());
    seeds.retain(|seed| Shape::of(*seed).workload == Workload::Lamps);

    let runs = run_on_all_cores(&seeds, Options { has_control_link: true, ..Options::default() });

    let broken: Vec<_> = runs.keys().filter(|seed| runs[seed].violation.is_some()).collect();
    assert!(broken.is_empty(), "seeds {broken:?} violate an invariant");
}

#[test]
fn every_seed_keeps_the_invariants_beside_an_owner_that_stays_slow() {
    let mut seeds = seeds(&std::env::var("SIM_SHAPE").unwrap_or_default());
    seeds.retain(|seed| Shape::of(*seed).workload == Workload::Presence && Shape::of(*seed).has_faults);

    let runs = run_on_all_cores(&seeds, Options { has_slow_owner: true, ..Options::default() });

    let broken: Vec<_> = runs.keys().filter(|seed| runs[seed].violation.is_some()).collect();
    assert!(broken.is_empty(), "seeds {broken:?} violate an invariant");
}

#[test]
fn every_seed_keeps_the_deadlines_beside_a_part_that_is_half_alive() {
    let cases = HalfAliveCase::all();
    let seeds: Vec<_> = seeds("").into_iter().step_by(SAMPLED).collect();
    let case = |seed: u64| cases[seed as usize / SAMPLED % cases.len()];

    let runs = run_each(&seeds, |seed| Options { half_alive: Some(case(seed)), ..Options::default() });

    let broken: Vec<_> = runs.keys().filter(|seed| runs[seed].violation.is_some()).collect();
    assert!(broken.is_empty(), "seeds {broken:?} violate an invariant");
}

#[test]
fn a_list_is_served_in_time_behind_a_leader_that_passes_only_small_messages() {
    let fault = half_alive::HalfAliveFault::OnlySmallMessages;
    let [leader, follower] = [half_alive::Role::Leader, half_alive::Role::Follower];
    // The follower of the first group leads another group.
    for (seed, role, second) in [(1170, leader, Some(leader)), (13350, follower, None)] {
        let case = HalfAliveCase { fault, role, second };

        let run = world::run(seed, Options { half_alive: Some(case), ..Options::default() });

        assert_eq!(run.violation.map(|violation| violation.to_string()), None, "seed {seed}");
    }
}

#[test]
fn every_seed_has_right_lamps_as_soon_as_the_way_to_a_site_is_open() {
    let cases = FlowCase::all();
    let is_chosen = variable("SIM_SEED").or(variable("SIM_SEEDS")).is_some();
    let mut seeds: Vec<_> = if is_chosen {
        seeds("").into_iter().step_by(SAMPLED).collect()
    } else {
        (0..).step_by(SAMPLED).take(cases.len()).collect()
    };
    let case = |seed: u64| cases[seed as usize / SAMPLED % cases.len()];
    let wanted = std::env::var("SIM_CASE").unwrap_or_default();
    seeds.retain(|seed| format!("{:?}", case(*seed)).contains(&wanted));

    let runs = run_each(&seeds, |seed| Options { flow_case: Some(case(seed)), ..Options::default() });

    let broken: Vec<_> = runs.keys().filter(|seed| runs[seed].violation.is_some()).collect();
    assert!(broken.is_empty(), "seeds {broken:?} violate an invariant");
    let mut seen = Coverage::default();
    runs.values().for_each(|run| seen.add(&run.seen));
    let missing = coverage::missing_of_site(&seen, false);
    assert!(
        missing.is_empty() || runs.len() < cases.len() || !wanted.is_empty(),
        "no seed covered: {missing:?}"
    );
}

#[test]
fn every_seed_serves_each_model_of_phone_through_a_reboot_a_cut_line_and_a_failover() {
    let cases = ModelCase::all();
    let is_chosen = variable("SIM_SEED").or(variable("SIM_SEEDS")).is_some();
    let mut seeds: Vec<_> = if is_chosen {
        seeds("").into_iter().step_by(SAMPLED).collect()
    } else {
        // The usual step meets each row and each fault.
        (0..).step_by(SAMPLED).take(cases.len()).step_by(test_inputs::cases(7, 1)).collect()
    };
    let case = |seed: u64| cases[seed as usize / SAMPLED % cases.len()];
    let wanted = std::env::var("SIM_CASE").unwrap_or_default();
    seeds.retain(|seed| format!("{:?}", case(*seed).0).contains(&wanted));

    let runs = run_each(&seeds, |seed| case(seed).0.options());

    let broken: Vec<_> = runs.keys().filter(|seed| runs[seed].violation.is_some()).collect();
    assert!(broken.is_empty(), "seeds {broken:?} violate an invariant");
    let mut seen = Coverage::default();
    for (seed, run) in &runs {
        let (case, behaviour) = case(*seed);
        assert!(run.seen.has(behaviour), "seed {seed} lacks {behaviour:?} in {case:?}");
        seen.add(&run.seen);
    }
    let missing = coverage::missing_of_site(&seen, true);
    assert!(
        missing.is_empty() || runs.len() < cases.len() || !wanted.is_empty(),
        "no seed covered: {missing:?}"
    );
}

#[test]
fn every_seed_has_right_lamps_behind_an_edge_whose_dispatchers_go() {
    let cases = EdgeCase::all();
    let is_chosen = variable("SIM_SEED").or(variable("SIM_SEEDS")).is_some();
    let mut seeds: Vec<_> = if is_chosen {
        seeds("").into_iter().step_by(SAMPLED).collect()
    } else {
        // The usual runs have one case of each transport.
        let numbers = (0..cases.len()).step_by(test_inputs::cases(7, 1));
        numbers.map(|number| (number * SAMPLED) as u64).collect()
    };
    let case = |seed: u64| cases[seed as usize / SAMPLED % cases.len()];
    let wanted = std::env::var("SIM_CASE").unwrap_or_default();
    seeds.retain(|seed| format!("{:?}", case(*seed)).contains(&wanted));

    let runs = run_each(&seeds, |seed| Options { edge_case: Some(case(seed)), ..Options::default() });

    let broken: Vec<_> = runs.keys().filter(|seed| runs[seed].violation.is_some()).collect();
    assert!(broken.is_empty(), "seeds {broken:?} violate an invariant");
    let is_missing = |situation: &EdgeSituation| runs.values().all(|run| !run.edge.contains(situation));
    let missing = Vec::from_iter(EdgeSituation::ALL.into_iter().filter(is_missing));
    assert!(
        missing.is_empty() || runs.len() < cases.len() || !wanted.is_empty(),
        "no seed covered: {missing:?}"
    );
}

#[test]
fn every_seed_keeps_the_invariants_while_limits_are_reached() {
    let mut seeds = seeds(&std::env::var("SIM_SHAPE").unwrap_or_default());
    seeds.retain(|seed| Shape::of(*seed).workload == Workload::Presence);
    let seeds: Vec<_> = seeds.into_iter().step_by(SAMPLED).collect();

    let runs = run_on_all_cores(&seeds, Options { is_overloaded: true, ..Options::default() });

    let broken: Vec<_> = runs.keys().filter(|seed| runs[seed].violation.is_some()).collect();
    assert!(broken.is_empty(), "seeds {broken:?} violate an invariant");
}

#[test]
fn every_seed_keeps_the_subscriptions_while_billing_is_busy_or_down() {
    let is_chosen = variable("SIM_SEED").or(variable("SIM_SEEDS")).is_some();
    let faults = BillingFault::ALL;
    let mut seeds: Vec<_> = if is_chosen {
        seeds("").into_iter().step_by(SAMPLED).collect()
    } else {
        (0..).step_by(SAMPLED).take(faults.len()).collect()
    };
    let fault = |seed: u64| faults[seed as usize / SAMPLED % faults.len()];
    seeds.retain(|seed| {
        fault(*seed) != BillingFault::Drawn || Shape::of(*seed).workload == Workload::Presence
    });

    let runs = run_each(&seeds, |seed| Options { billing_fault: Some(fault(seed)), ..Options::default() });

    let broken: Vec<_> = runs.keys().filter(|seed| runs[seed].violation.is_some()).collect();
    assert!(broken.is_empty(), "seeds {broken:?} violate an invariant");
    for situation in BillingSituation::ALL {
        let is_reached = runs.values().any(|run| run.billing.contains(&situation));
        assert!(is_reached || runs.len() < 10 * faults.len(), "no seed covered {situation:?}");
    }
}

/// In this seed a burst begins when the adapter has nearly completed a measurement of billing's latency.
#[test]
fn the_quick_answers_before_a_burst_do_not_raise_the_calls_in_flight() {
    let run = world::run(70, Options { billing_fault: Some(BillingFault::Burst), ..Options::default() });

    assert_eq!(run.violation.map(|violation| violation.to_string()), None);
}

/// In this seed a proxy delivers some of a phone's slow NOTIFYs just before the phone registers, and the others only after 2 s.
#[test]
fn a_register_brings_the_notifies_that_wait_behind_a_proxy() {
    assert_right_lamps(2120, FlowFault::LineDown, Access::Proxy);
}

/// In these seeds a key could take the room that the leftover of another key has freed.
#[test]
fn a_phone_that_subscribes_key_by_key_after_a_reboot_gets_all_keys_at_its_quota() {
    for seed in [200, 2450] {
        assert_right_lamps(seed, FlowFault::Reboot, Access::Udp);
    }
}

/// In these seeds the owner of a key's earlier subscription has just died.
#[test]
fn a_phone_that_restarts_during_a_takeover_gets_all_keys_at_its_quota() {
    let model = PhoneModel { gives_up: true, ..PhoneModel::PLAIN };
    for (seed, access) in [(530, Access::Udp), (580, Access::Tcp)] {
        let run = world::run(seed, ModelCase::new(model, FlowFault::Takeover, access).options());

        assert_eq!(run.violation.map(|violation| violation.to_string()), None, "seed {seed}");
    }
}

/// In these seeds a manager starts while one dispatcher is away, and meets that dispatcher after the death of the other.
#[test]
fn a_dispatcher_that_a_new_manager_meets_late_replaces_no_dead_dispatcher() {
    for seed in [1166, 12191] {
        let run = world::run(seed, Options::default());

        assert_eq!(run.violation.map(|violation| violation.to_string()), None, "seed {seed}");
    }
}

/// In this seed the first change after the restart follows the phone's keep-alive.
#[test]
fn a_dispatcher_that_has_restarted_behind_a_balancer_notifies_a_phone_that_has_sent_to_it() {
    assert_right_lamps(580, FlowFault::DispatcherRestart, Access::Udp);
}

/// In this seed a blocked watcher returns to the manager that has missed the split.
#[test]
fn a_block_by_billing_reaches_a_manager_that_gets_the_new_group_by_a_snapshot() {
    let run = world::run(170, Options { misses_split: true, ..Options::default() });

    assert_eq!(run.violation.map(|violation| violation.to_string()), None);
}

/// In this seed billing blocks a watcher and fails, and a split moves the subscription before billing answers again.
#[test]
fn a_block_by_billing_reaches_a_subscription_that_a_split_moves() {
    let run = world::run(2692, Options { has_slow_owner: true, ..Options::default() });

    assert_eq!(run.violation.map(|violation| violation.to_string()), None);
}

/// In this seed a report about an account reaches the new group of a split before the catalogue does.
#[test]
fn an_agent_without_the_catalogue_rejects_no_watcher() {
    let run = world::run(13385, Options::default());

    assert_eq!(run.violation.map(|violation| violation.to_string()), None);
}

/// In this seed the PBX restarts, the first check after that gets no answer, and only dialogs from after the restart have versions.
#[test]
fn a_restart_of_the_pbx_is_found_by_a_dialog_from_before_it() {
    let run = world::run(3611, Options::default());

    assert_eq!(run.violation.map(|violation| violation.to_string()), None);
}

/// In these seeds an owner restores a snapshot with a new epoch, and a NOTIFY is due before the scan has ended, or before it has begun.
#[test]
fn a_notify_directly_after_a_snapshot_has_a_cseq_of_the_new_epoch() {
    for seed in [558, 3494] {
        let run = world::run(seed, Options::default());

        assert_eq!(run.violation.map(|violation| violation.to_string()), None, "seed {seed}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for &workload in test_inputs::cases(&[Workload::Presence][..], &Workload::ALL) {
        for seed in Shape::seeds(|shape| shape.workload == workload && shape.is_placed).take(1) {
            let [one, other] = [seed, seed].map(|seed| world::run(seed, Options::default()));

            assert_eq!(one.seen, other.seen, "seed {seed}");
        }
    }
}

fn assert_right_lamps(seed: u64, fault: FlowFault, access: Access) {
    let run = world::run(seed, Options { flow_case: Some(FlowCase { fault, access }), ..Options::default() });

    assert_eq!(run.violation.map(|violation| violation.to_string()), None);
}

fn run_on_all_cores(seeds: &[u64], options: Options) -> BTreeMap<u64, Run> {
    run_each(seeds, |_| options)
}

/// Returns the runs by their seeds, and prints each violation at once.
fn run_each(seeds: &[u64], options_of: impl Fn(u64) -> Options + Sync) -> BTreeMap<u64, Run> {
    on_all_cores(seeds, |seed| {
        let options = options_of(seed);
        let run = world::run(seed, options);
        if let Some(violation) = &run.violation {
            let setting = match (options.half_alive, options.flow_case) {
                (Some(case), _) => format!("{case:?}"),
                _ if let Some(case) = options.model_case => format!("{case:?}"),
                (_, Some(case)) => format!("{case:?}"),
                _ if let Some(case) = options.edge_case => format!("{case:?}"),
                _ if let Some(fault) = options.billing_fault => {
                    format!("{:?}, {fault:?}", Shape::of(seed))
                }
                _ => format!("{:?}", Shape::of(seed)),
            };
            println!("seed {seed} {violation}\n  {setting}");
        }
        run
    })
}

/// Returns the result of `play` for each seed.
fn on_all_cores<T: Send>(seeds: &[u64], play: impl Fn(u64) -> T + Sync) -> BTreeMap<u64, T> {
    const UNPOISONED: &str = "no thread panics while it holds a lock";
    let seeds = Mutex::new(seeds.iter().copied());
    let runs = Mutex::new(BTreeMap::new());
    let next = || seeds.lock().expect(UNPOISONED).next();
    let work = || {
        while let Some(seed) = next() {
            let run = play(seed);
            runs.lock().expect(UNPOISONED).insert(seed, run);
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    runs.into_inner().expect(UNPOISONED)
}

/// Returns the seeds that the environment selects.
fn seeds(shape: &str) -> Vec<u64> {
    if let Some(seed) = variable("SIM_SEED") {
        return vec![seed];
    }
    let from = variable("SIM_FROM").unwrap_or(0);
    let has_shape =
        |seed: &u64| shape.split(',').all(|part| format!("{:?}", Shape::of(*seed)).contains(part));
    if let Some(count) = variable("SIM_SEEDS") {
        return (from..from + count).filter(has_shape).collect();
    }
    let first_of = |workload| {
        let seeds = (from..from + SEEDS).filter(move |seed| Shape::of(*seed).workload == workload);
        seeds.filter(has_shape).take(USUAL_SEEDS)
    };
    Workload::ALL.into_iter().flat_map(first_of).collect()
}

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}
