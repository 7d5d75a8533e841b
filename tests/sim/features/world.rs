//! One run: its events in the order of time, and its phases.
//!
//! Users act from [`ACTIONS`]`.start`. Faults begin and end within [`FAULTS`], so the last actions meet a cluster that has recovered.
//! After the last action the run goes on until the final state is right, or is overdue.

use std::collections::BTreeMap;
use std::ops::Range;

use placement::{GroupId, PresentityKey, Slot, SlotTable};
use presence_agent::api::{ApiReply, ApiTicket};
use presence_agent::shard::Level;
use sip::Message;

use crate::api::Api;
use crate::billing::Billing;
use crate::coverage::Coverage;
use crate::dispatcher::Dispatcher;
use crate::faults::Fault;
use crate::invariants::{Invariants, Rule, Violation};
use crate::leavers::{LeaverEvent, Leavers};
use crate::managers::{Group, Node, Place, Work};
use crate::names::NODES;
use crate::network::Network;
use crate::pbx::{Pbx, PbxEvent};
use crate::phones::Phones;
use crate::relays::Relays;
use crate::rng::Rng;
use crate::splits::Splits;

/// In ms since the start.
pub const ACTIONS: Range<u64> = 1_500..36_000;
pub const FAULTS: Range<u64> = 5_000..20_000;

pub struct World {
    /// In ms since the start.
    pub now: u64,
    pub rng: Rng,
    pub seen: Coverage,
    pub network: Network,
    pub nodes: Vec<Node>,
    pub groups: Vec<Group>,
    pub slots: SlotTable,
    /// The level of the cluster, which the groups follow.
    pub level: u32,
    /// From the first fault to the end of all faults; empty in a run without faults.
    pub faults: Range<u64>,
    pub billing: Billing,
    pub api: Api,
    pub dispatcher: Dispatcher,
    pub phones: Phones,
    pub pbx: Pbx,
    pub leavers: Leavers,
    pub splits: Splits,
    pub relays: Relays,
    pub invariants: Invariants,
    pub options: Options,
    /// By time, and within a millisecond by insertion.
    events: BTreeMap<(u64, u64), Event>,
    inserted: u64,
    is_traced: bool,
}

pub enum Event {
    /// Dropped if the node has restarted since, which the incarnation shows.
    AtReplica(Place, u64, Work),
    /// A request or response of a manager arrives at the dispatcher.
    FromManager(Place, Message),
    DispatcherTimer(usize),
    ApiReply(ApiTicket, ApiReply),
    ApiTimer(usize),
    Action,
    Heartbeat,
    Fault(Fault),
    Pbx(PbxEvent),
    Leaver(LeaverEvent),
    Split,
    /// A message arrives at an end of the stream with this number.
    Relayed(GroupId, Vec<u8>),
    Inspect,
}

/// What a test changes about a run.
#[derive(Clone, Copy, Default)]
pub struct Options {
    /// Violations of the other rules are ignored.
    pub only: Option<Rule>,
    /// A leader reports an entry as committed before a majority has it.
    pub commits_early: bool,
    /// The users only watch the lamps of a PBX; see `beside.rs`.
    pub has_pbx: bool,
    pub splits_groups: bool,
    /// Not together with splits.
    pub has_relays: bool,
}

pub struct Run {
    pub seen: Coverage,
    pub violation: Option<Violation>,
}

pub fn run(seed: u64, options: Options) -> Run {
    let mut world = World::new(seed, options);
    while world.invariants.violation.is_none()
        && !world.invariants.is_settled
        && let Some(((at, _), event)) = world.events.pop_first()
    {
        world.now = at;
        world.handle(event);
    }
    world.groups.iter().for_each(|group| world.seen.add(&group.log.seen));
    Run { seen: world.seen, violation: world.invariants.violation }
}

impl World {
    fn new(seed: u64, options: Options) -> World {
        let mut rng = Rng::new(seed);
        let groups = if seed.is_multiple_of(2) && !options.has_relays { 1 } else { 3 };
        let mut world = World {
            now: 0,
            seen: Coverage::default(),
            network: Network::default(),
            nodes: (0..NODES).map(|_| Node::default()).collect(),
            groups: (0..groups).map(|_| Group::new(options, &mut rng)).collect(),
            slots: SlotTable::round_robin(groups),
            level: if seed.is_multiple_of(3) && !options.has_relays { 2 } else { Level::HIGHEST.number() },
            faults: 0..0,
            billing: Billing::new(&mut rng),
            api: Api::default(),
            dispatcher: Dispatcher::default(),
            phones: Phones::default(),
            pbx: Pbx::default(),
            leavers: Leavers::default(),
            splits: Splits::default(),
            relays: Relays::default(),
            invariants: Invariants::default(),
            options,
            events: BTreeMap::new(),
            inserted: 0,
            is_traced: std::env::var_os("SIM_TRACE").is_some(),
            rng,
        };
        (0..NODES).for_each(|node| world.start(node));
        world.plan_faults();
        if options.has_pbx {
            world.plan_pbx();
        } else if options.only.is_none_or(|only| only == Rule::ErasedIsGone) {
            world.plan_leavers();
        }
        if options.splits_groups {
            world.plan_splits();
        }
        world.after(1, Event::Heartbeat);
        world.after(ACTIONS.start, Event::Action);
        world.after(ACTIONS.end, Event::Inspect);
        world
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::AtReplica(place, incarnation, work) => self.at_replica(place, incarnation, work),
            Event::FromManager(place, message) => self.at_dispatcher(place, &message),
            Event::DispatcherTimer(transaction) => self.dispatcher_timer(transaction),
            Event::ApiReply(ticket, reply) => self.api_reply(ticket, reply),
            Event::ApiTimer(request) => self.api_timer(request),
            Event::Action if self.options.has_pbx => self.act_beside_pbx(),
            Event::Action => self.act(),
            Event::Heartbeat => self.heartbeat(),
            Event::Fault(fault) => self.apply_fault(fault),
            Event::Leaver(event) => self.at_leaver(event),
            Event::Split => self.begin_split(),
            Event::Relayed(number, bytes) => self.at_stream_end(number, &bytes),
            Event::Pbx(event) => self.at_pbx(event),
            Event::Inspect if self.options.has_pbx => self.inspect_lamps(),
            Event::Inspect => self.inspect(),
        }
    }

    /// Schedules an event after a delay in ms.
    pub fn after(&mut self, delay: u64, event: Event) {
        self.inserted += 1;
        self.events.insert((self.now + delay, self.inserted), event);
    }

    pub fn group_of(&self, key: &PresentityKey) -> usize {
        self.group_of_slot(Slot::of(key))
    }

    pub fn group_of_slot(&self, slot: Slot) -> usize {
        self.slots.group_of(slot).0 as usize - 1
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.index(choices.len())]
    }

    pub fn trace(&self, line: impl FnOnce() -> String) {
        if self.is_traced {
            println!("{:>6} {}", self.now, line());
        }
    }
}
