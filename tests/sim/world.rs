//! One run: a virtual clock in milliseconds, all components, and their events in the order of time.
//!
//! A workload acts while faults begin and end. Then the run goes on until the final state is right, or is overdue. The first
//! violation of an invariant ends it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::billing_faults::{BillingFault, BillingPath, BillingSituation};
use crate::coverage::Coverage;
use crate::edge_faults::{EdgeCase, EdgeSituation};
use crate::flow_faults::FlowCase;
use crate::half_alive::{HalfAlive, HalfAliveCase};
use crate::invariants::{Invariants, Rule, Violation};
use crate::names::DISPATCHERS;
use crate::network::Network;
use crate::rng::Rng;
use crate::service::api::Api;
use crate::service::billing::Billing;
use crate::service::dispatcher::Dispatcher;
use crate::service::group::Group;
use crate::service::group_log::GroupLog;
use crate::service::manager::Manager;
use crate::service::real_cluster::{ClusterSituation, RealCluster};
use crate::service::splits::Splits;
use crate::service::status::StatusMutant;
use crate::service::topology::TopologyState;
use crate::shape::{Shape, Workload};
use crate::workloads::control_link::ControlLink;
use crate::workloads::customer::{Customer, CustomerSituation};
use crate::workloads::edge::Edge;
use crate::workloads::lamps::pbx::Pbx;
use crate::workloads::leavers::Leavers;
use crate::workloads::phones::Phones;
use crate::workloads::presence::Presence;
use crate::workloads::renumbering::{DeskCounts, Desks};
use crate::workloads::site::Site;
use crate::workloads::site::models::ModelCase;
use crate::workloads::vouching::Office;

/// When users act and when faults occur, in ms. The last actions meet a cluster that has recovered.
pub const ACTIONS: Range<u64> = 1_500..36_000;
pub const FAULTS: Range<u64> = 5_000..20_000;

pub struct World {
    /// In ms since the start.
    pub now: u64,
    pub rng: Rng,
    pub shape: Shape,
    pub options: Options,
    /// The time in which faults begin and end, if the shape has any.
    pub faults: Range<u64>,
    pub half_alive: Option<HalfAlive>,
    /// Until then the catalogue gets no documents from other groups.
    pub move_stalls_until: u64,
    pub network: Network,

    pub topology: TopologyState,
    pub splits: Splits,
    /// `None` if the logs are models.
    pub cluster: Option<RealCluster>,
    pub groups: Vec<Group>,
    pub managers: Vec<Manager>,
    pub dispatchers: Vec<Dispatcher>,
    pub api: Api,
    pub billing: Billing,
    pub billing_path: BillingPath,

    pub presence: Presence,
    pub phones: Phones,
    pub pbx: Pbx,
    pub control: ControlLink,
    pub leavers: Leavers,
    pub desks: Desks,
    pub customer: Customer,
    pub office: Office,
    pub site: Site,
    pub edge: Edge,

    pub invariants: Invariants,
    pub seen: Coverage,
    /// By time, and within a millisecond by insertion.
    events: BTreeMap<(u64, u64), Event>,
    inserted: u64,
    is_traced: bool,
}

/// Something that happens at a later time.
pub type Event = Box<dyn FnOnce(&mut World)>;

/// What a test changes about a run.
#[derive(Clone, Copy, Default)]
pub struct Options {
    /// Violations of the other rules are ignored.
    pub only: Option<Rule>,
    /// The agents run on the real `cluster`. Such a run needs a process of its own; see [`crate::whole_core`].
    pub has_real_cluster: bool,
    /// A leader reports an entry as committed before a majority has it.
    pub commits_early: bool,
    /// People change their extensions during [`Workload::Directory`].
    pub renumbers: bool,
    /// A tenant comes and goes during that workload.
    pub has_customer: bool,
    /// Replaces [`Workload::Lamps`] by [`Workload::ControlLink`].
    pub has_control_link: bool,
    /// A manager stays slow during the faults, and is held down.
    pub has_slow_owner: bool,
    /// Dispatchers and managers reach their limits during the faults.
    pub is_overloaded: bool,
    /// Replaces the drawn faults.
    pub half_alive: Option<HalfAliveCase>,
    /// Replaces the drawn faults and the workload.
    pub flow_case: Option<FlowCase>,
    /// Does the same with a trusted proxy in place of the site.
    pub edge_case: Option<EdgeCase>,
    /// The behaviour of the phones in that case.
    pub model_case: Option<ModelCase>,
    /// No part loses its duty for being half alive: a fault that the invariants must find.
    pub ignores_progress: bool,
    /// Replaces the drawn faults: a manager gets the new group of a split by a snapshot.
    pub misses_split: bool,
    /// The managers ask billing through the adapter. Except for [`BillingFault::Drawn`], it replaces the drawn faults.
    pub billing_fault: Option<BillingFault>,
    /// `auth.stale_seconds` is 0, so no grant outlasts its answer: a fault that the invariants must find.
    pub has_no_stale_time: bool,
    pub status_mutant: Option<StatusMutant>,
}

impl Options {
    /// Returns whether the test chooses the faults, and the seed only their details.
    pub fn chooses_faults(&self) -> bool {
        self.half_alive.is_some()
            || self.flow_case.is_some()
            || self.edge_case.is_some()
            || self.misses_split
            || self.fails_only_billing()
    }

    pub fn fails_only_billing(&self) -> bool {
        self.billing_fault.is_some_and(|fault| fault != BillingFault::Drawn)
    }
}

pub struct Run {
    pub billing: BTreeSet<BillingSituation>,
    pub cluster: BTreeSet<ClusterSituation>,
    pub customer: BTreeSet<CustomerSituation>,
    pub desks: DeskCounts,
    pub edge: BTreeSet<EdgeSituation>,
    pub seen: Coverage,
    pub violation: Option<Violation>,
}

pub fn run(seed: u64, options: Options) -> Run {
    let mut world = World::new(seed, options);
    if catch_unwind(AssertUnwindSafe(|| world.run())).is_err() {
        world.violated(Rule::AssertionsHold, "the run has panicked".into());
    }
    let mut seen = world.seen;
    seen.add(&world.network.seen);
    for group in &world.groups {
        if let GroupLog::Model(log) = &group.log {
            seen.add(&log.seen);
        }
    }
    world.presence.phones.iter().for_each(|phone| seen.add(&phone.seen));
    Run {
        billing: world.billing_path.reached,
        cluster: world.cluster.map(|cluster| cluster.reached).unwrap_or_default(),
        customer: world.customer.reached,
        desks: world.desks.counts,
        edge: world.edge.reached,
        seen,
        violation: world.invariants.violation,
    }
}

impl World {
    /// Schedules an event at a time in ms, or at once if that time has passed.
    pub fn at(&mut self, time: u64, event: impl FnOnce(&mut World) + 'static) {
        self.inserted += 1;
        self.events.insert((time.max(self.now), self.inserted), Box::new(event));
    }

    /// Schedules an event after a delay in ms.
    pub fn after(&mut self, delay: u64, event: impl FnOnce(&mut World) + 'static) {
        self.at(self.now + delay, event);
    }

    pub fn is_faulty(&self) -> bool {
        self.shape.has_faults && self.faults.contains(&self.now)
    }

    pub fn has_drawn_faults(&self) -> bool {
        self.is_faulty() && !self.options.chooses_faults()
    }

    pub fn any_time_of_faults(&mut self) -> u64 {
        self.rng.between(self.faults.start, self.faults.end - 1)
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.index(choices.len())]
    }

    pub fn trace(&self, line: impl FnOnce() -> String) {
        if self.is_traced {
            println!("{:>6} {}", self.now, line());
        }
    }

    fn new(seed: u64, options: Options) -> World {
        let mut shape = if options.chooses_faults() { Shape::of(seed).plain() } else { Shape::of(seed) };
        if let Some(case) = options.flow_case {
            shape = Shape { workload: Workload::Site, has_balancer: case.has_balancer(), ..shape };
        }
        if let Some(case) = options.edge_case {
            shape = Shape { workload: Workload::Site, has_balancer: case.has_balancer(), ..shape };
        }
        shape.has_phone_models = options.model_case.is_some();
        if options.has_control_link {
            shape.workload = Workload::ControlLink;
        }
        if options.has_real_cluster {
            shape = shape.for_real_cluster();
        }
        let mut rng = Rng::new(seed);
        let topology = TopologyState::new(shape, &mut rng);
        World {
            now: 0,
            shape,
            options,
            faults: match shape.workload {
                _ if let Some(case) = options.half_alive => case.draw_time(&mut rng),
                _ if let Some(case) = options.flow_case => case.draw_time(&mut rng),
                _ if let Some(case) = options.edge_case => case.draw_time(&mut rng),
                _ if options.misses_split || options.fails_only_billing() => FAULTS,
                Workload::Presence if shape.returns.is_some() => ACTIONS.start..FAULTS.end,
                Workload::Presence => ACTIONS.start..rng.between(FAULTS.start, FAULTS.end),
                _ => FAULTS,
            },
            half_alive: None,
            move_stalls_until: 0,
            network: Network::new(Rng::new(rng.next())),
            splits: Splits::default(),
            cluster: options.has_real_cluster.then(|| RealCluster::found(shape, Rng::new(rng.next()))),
            groups: (0..shape.groups)
                .map(|group| Group::new(shape, &topology.replicas_of(group), options, &mut rng))
                .collect(),
            managers: (0..shape.nodes()).map(|node| Manager::new(node, &topology)).collect(),
            dispatchers: (0..DISPATCHERS).map(|number| Dispatcher::new(number, shape, &topology)).collect(),
            topology,
            api: Api::default(),
            billing: Billing::new(shape, &mut rng),
            billing_path: BillingPath::new(seed, options),
            presence: Presence::default(),
            phones: Phones::default(),
            pbx: Pbx::default(),
            control: ControlLink::default(),
            leavers: Leavers::default(),
            desks: Desks::default(),
            customer: Customer::default(),
            office: Office::default(),
            site: Site::default(),
            edge: Edge::default(),
            invariants: Invariants::default(),
            seen: Coverage::default(),
            events: BTreeMap::new(),
            inserted: 0,
            is_traced: std::env::var_os("SIM_TRACE").is_some(),
            rng,
        }
    }

    fn run(&mut self) {
        self.trace(|| format!("{:?}, faults within {:?}", self.shape, self.faults));
        if self.shape.has_old_rules {
            self.store_old_rules();
        }
        for node in 0..self.shape.founders() {
            self.start(node);
        }
        self.after(1, World::heartbeat);
        self.after(2, World::ping);
        self.plan_topology();
        self.plan_faults();
        self.plan_workload();
        self.plan_billing_fault();
        self.plan_return();
        self.at(ACTIONS.start, World::check_verdict);
        while self.invariants.violation.is_none()
            && !self.invariants.is_over()
            && let Some(next) = self.events.first_entry()
        {
            let (time, _) = *next.key();
            if self.cluster.is_some() && self.now < time {
                self.step_cluster(time);
                continue;
            }
            let event = next.remove();
            self.now = time;
            event(self);
        }
    }
}
