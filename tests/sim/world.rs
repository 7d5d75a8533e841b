//! One run: a virtual clock in milliseconds, the event queue and all components.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use presence_agent::auth::Decision;
use presence_agent::shard::Level;
use sip::{Limits, Message, Transport};

use crate::billing::Billing;
use crate::calls::Calls;
use crate::coverage::Coverage;
use crate::dispatcher::Dispatcher;
use crate::event::{Event, Queue};
use crate::faults::{self, Sizes};
use crate::invariants::{Check, Invariants, Violation, accounts, owners, violation};
use crate::log::{self, Log, ProposalTimeouts};
use crate::members::{self, Members, PLACES};
use crate::names::{self, DISPATCHERS, NODES};
use crate::network::{Network, Running};
use crate::node::Node;
use crate::phone::{Phone, Script};
use crate::rng::Rng;

pub struct World {
    pub(crate) now: u64,
    pub(crate) rng: Rng,
    pub(crate) queue: Queue,
    pub(crate) network: Network,
    pub(crate) dispatchers: Vec<Dispatcher>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) members: Members,
    pub(crate) log: Log,
    pub(crate) billing: Billing,
    pub(crate) phones: Vec<Phone>,
    pub(crate) calls: Calls,
    /// Former addresses of phones that other devices use now.
    pub(crate) reused_addresses: BTreeSet<SocketAddr>,
    pub(crate) invariants: Invariants,
    pub(crate) seen: Coverage,
    pub(crate) lost: BTreeSet<(u64, u64, u64)>,
    pub(crate) submitted: BTreeSet<(u64, u64, u64)>,
    pub(crate) faults_ended_at: Option<u64>,
    /// The last entry that was committed before the faults ended.
    pub(crate) index_at_fault_end: u64,
    pub(crate) ends_at: u64,
    /// Whether leaders know the incarnation of each node from the directory.
    pub(crate) has_directory: bool,
    /// When the cluster reaches the highest feature level.
    pub(crate) upgraded_at: u64,
    pub(crate) traced: bool,
}

/// The result of a run.
pub struct Run {
    pub seen: Coverage,
    pub broken: Option<(Violation, u64)>,
}

/// Within this time after the last fault the final state must be reached: a NOTIFY that was lost on a reliable hop
/// times out after 32 s and is sent again 64 s later.
pub(crate) const SETTLES_WITHIN: u64 = 110_000;

/// Within this time a change of a billing decision must be in the log: a node may have to reconnect its stream, the
/// answer may be slow, and the command may have to be proposed again.
const DECIDED_WITHIN: u64 = 20_000;

/// Within this time each subscription must be with its preferred manager: it moves when its phone refreshes it.
const SPREAD_WITHIN: u64 = 45_000;

/// Runs one seed. `commits_early`: the log reports entries as committed before a majority holds them.
pub fn run(seed: u64, commits_early: bool) -> Run {
    let mut world = World::new(seed, commits_early);
    let broken = world.run_events().err().map(|broken| (broken, world.now));
    Run { seen: world.all_seen(), broken }
}

impl World {
    fn new(seed: u64, commits_early: bool) -> World {
        let mut rng = Rng::new(seed);
        // A third of the runs add and remove managers.
        let changes_members = seed % 3 == 2;
        let places = if changes_members { PLACES } else { NODES };
        let mut network = Network::new(DISPATCHERS, places, &mut rng);
        let timeouts = ProposalTimeouts {
            leaderless: rng.between(1_000, 3_000),
            propose_again: rng.between(300, 4_000),
            give_up: rng.between(2_500, 12_000),
        };
        let (snapshot_every, kept) = (rng.between(4, 40), rng.between(0, 10));
        let settings = log::Settings { timeouts, snapshot_every, kept, commits_early };
        let log = Log::new(places, NODES, settings, Rng::new(rng.next()));
        let managers: Vec<_> = (0..places).map(names::manager).collect();
        let dispatcher = |number| {
            let (inner, listener) = (names::inner(number), names::listener());
            let mut dispatcher =
                Dispatcher::new(number, inner, listener, names::DOMAIN, &managers, &names::secret());
            dispatcher.follow(&Members::default().present, 0);
            dispatcher
        };
        let dispatchers = (0..DISPATCHERS).map(dispatcher).collect();
        // A fifth of the runs start at level 1 and upgrade while phones are active.
        let upgraded_at = if seed.is_multiple_of(5) { rng.between(1, 18_000) } else { 0 };
        let skews: Vec<_> = (0..places).map(|_| skew(&mut rng)).collect();
        let highest = Level::HIGHEST.recorded();
        let start = |(node, skew): (usize, &u64)| {
            let level = if upgraded_at == 0 { highest } else { Level::FIRST.recorded() };
            Node::start(node, (node < NODES).into(), 0, *skew, level)
        };
        let nodes = skews.iter().enumerate().map(start).collect();
        (0..NODES).for_each(|node| network.set_running(node, Running::Yes));
        // Managers of level 1 refuse lists.
        let phones = phones(&mut network, seed % 13 == 5 && upgraded_at == 0, &mut rng);
        let watchers = phones.iter().filter(|phone| matches!(phone.script, Script::Watcher(_)));
        let has_rules = seed % 11 == 4;
        let billing = Billing::new(seed, has_rules, watchers.map(Phone::account));
        let mut world = World {
            now: 0,
            queue: Queue::default(),
            network,
            dispatchers,
            nodes,
            members: Members::default(),
            log,
            billing,
            phones,
            calls: Calls::default(),
            reused_addresses: BTreeSet::new(),
            invariants: Invariants::default(),
            seen: Coverage::default(),
            lost: BTreeSet::new(),
            submitted: BTreeSet::new(),
            faults_ended_at: None,
            index_at_fault_end: 0,
            ends_at: 0,
            has_directory: !seed.is_multiple_of(4),
            upgraded_at,
            traced: std::env::var_os("SIM_TRACE").is_some(),
            rng,
        };
        world.invariants.answers.is_upgraded = upgraded_at > 0;
        // An upgraded cluster does not know the calls from before.
        world.plan(changes_members, seed % 7 == 3 && upgraded_at == 0);
        if has_rules {
            world.plan_rules(15_000);
        }
        world
    }

    fn plan(&mut self, changes_members: bool, has_calls: bool) {
        let calm_at = self.rng.between(5_000, 20_000);
        let sizes = Sizes { nodes: self.nodes.len(), dispatchers: DISPATCHERS, phones: self.phones.len() };
        for (at, fault) in faults::plan(sizes, 1_500, calm_at - 1, &mut self.rng) {
            self.queue.push(at, Event::Fault(fault));
        }
        if changes_members {
            for (at, change) in members::plan(1_500, calm_at - 1, &mut self.rng) {
                self.queue.push(at, Event::MemberChange(change));
            }
        }
        for (at, account, decision) in self.billing.plan(1_500, calm_at - 1) {
            self.queue.push(at, Event::Billing(account, decision));
        }
        if has_calls {
            self.plan_calls(calm_at);
        }
        self.queue.push(calm_at, Event::FaultsEnd);
        self.queue.push(1, Event::Heartbeat);
        self.queue.push(2, Event::Ping);
        for phone in 0..self.phones.len() {
            self.queue.push(self.phones[phone].next_timer(), Event::PhoneTimer(phone));
        }
    }

    fn run_events(&mut self) -> Check {
        for node in 0..NODES {
            self.reconnect_billing(node);
            self.handle_agent_outputs(node)?;
        }
        while let Some((at, event)) = self.queue.pop() {
            self.now = at;
            if matches!(event, Event::Inspect) {
                if self.faults_ended_at.is_some_and(|faults_ended| self.now > faults_ended + DECIDED_WITHIN) {
                    self.decisions_are_applied()?;
                }
                if self.faults_ended_at.is_some_and(|faults_ended| self.now > faults_ended + SPREAD_WITHIN) {
                    owners::are_spread(
                        self.invariants.history.shard(),
                        self.index_at_fault_end,
                        &self.members.eligible_owners(),
                    )?;
                }
                match self.inspect() {
                    Err(broken) if self.now >= self.ends_at => return Err(broken),
                    Err(_) => self.queue.push(self.now + 1_000, Event::Inspect),
                    Ok(()) => return Ok(()),
                }
                continue;
            }
            self.handle_event(event)?;
        }
        Ok(())
    }

    fn handle_event(&mut self, event: Event) -> Check {
        match event {
            Event::PhoneTimer(phone) => {
                let faults_ended = self.faults_ended_at.is_some();
                self.phones[phone].handle_timeout(self.now, faults_ended, &mut self.rng);
                self.after_phone(phone)
            }
            Event::AtDispatcher { dispatcher, flow, bytes } => {
                let message =
                    Message::parse(bytes, &Limits::default()).expect("the simulated phones write valid SIP");
                if message.is_request() {
                    self.invariants.answers.arrived(&message);
                }
                self.dispatchers[dispatcher].take_from_phone(&message, &flow, &self.network, self.now);
                self.after_dispatcher(dispatcher)
            }
            Event::AtPhone { flow, bytes } => self.at_phone(flow, bytes),
            Event::AtNode { node, incarnation, input } => self.at_node(node, incarnation, input),
            Event::FromNode { dispatcher, link, message } => {
                if self.network.dispatcher_of(link) != Some(dispatcher) {
                    return Ok(());
                }
                let node = Network::node_of(link);
                let taken_by = &mut self.dispatchers[dispatcher];
                if let Some(answer) = taken_by.take_from_node(node, &message, &self.network, self.now) {
                    self.send_to_node(link, answer);
                }
                self.after_dispatcher(dispatcher)
            }
            Event::DispatcherTimer(dispatcher) => {
                self.dispatchers[dispatcher].handle_timeout(&self.network, self.now);
                self.after_dispatcher(dispatcher)
            }
            Event::Call(step) => {
                self.send_call_step(step);
                Ok(())
            }
            Event::Heartbeat => self.heartbeat(),
            Event::Ping => self.ping(),
            Event::Fault(fault) => self.apply_fault(fault),
            Event::MemberChange(change) => {
                self.members.request_change(change);
                Ok(())
            }
            Event::Billing(account, decision) => {
                self.change_decision(account, decision);
                Ok(())
            }
            Event::Rules { user, rules } => self.change_rules(user, rules),
            Event::FaultsEnd => self.end_faults(),
            Event::Inspect => Ok(()),
        }
    }

    /// Checks the final state: all members serve, and each watcher has the newest document.
    fn inspect(&mut self) -> Check {
        for node in self.members.present.iter().copied() {
            if self.log.applied(node) < self.log.committed() || !self.nodes[node].agent.is_serving() {
                return violation("a node does not recover", format!("node {node}"));
            }
        }
        if !self.members.changes().is_empty() {
            return violation(
                "a change of members is not completed",
                format!("{:?}", self.members.changes()),
            );
        }
        self.decisions_are_applied()?;
        self.calls.are_shown(self.invariants.history.shard())?;
        owners::are_spread(
            self.invariants.history.shard(),
            self.index_at_fault_end,
            &self.members.eligible_owners(),
        )?;
        for phone in &self.phones {
            if let Script::Watcher(watcher) = &phone.script
                && let Some(dialog) = watcher.current().filter(|dialog| dialog.is_live(self.now))
            {
                let pending = self.billing.decision(&phone.account()) == Decision::Pending;
                accounts::state_is_notified(pending, dialog)?;
                let invariants = &self.invariants;
                let (presentity, now) = (&watcher.presentity, self.now);
                let (history, publications) = (&invariants.history, &invariants.publications);
                if pending {
                    continue;
                }
                invariants.watchers.is_served(presentity, dialog, history, publications, now)?;
            }
        }
        Ok(())
    }

    fn decisions_are_applied(&self) -> Check {
        accounts::decisions_are_applied(|account| self.billing.decision(account), &self.invariants.history)
    }

    /// The feature level of the cluster.
    pub(crate) fn level(&self) -> u32 {
        let level = if self.now < self.upgraded_at { Level::FIRST } else { Level::HIGHEST };
        level.recorded()
    }

    pub(crate) fn faults_have_ended(&self) -> bool {
        self.faults_ended_at.is_some()
    }

    fn all_seen(&mut self) -> Coverage {
        let mut seen = self.seen.clone();
        seen.add(&self.network.seen);
        seen.add(&self.log.seen);
        seen.add(&self.invariants.seen);
        self.dispatchers.iter().for_each(|dispatcher| seen.add(&dispatcher.seen));
        self.phones.iter().for_each(|phone| seen.add(&phone.seen));
        seen
    }

    pub(crate) fn trace(&self, what: impl FnOnce() -> String) {
        if self.traced {
            println!("{:>7} {}", self.now, what());
        }
    }
}

/// How far a wall clock is ahead, in ms; up to 20 s in a fifth of the cases.
pub(crate) fn skew(rng: &mut Rng) -> u64 {
    if rng.percent(80) { rng.between(0, 300) } else { rng.between(0, 20_000) }
}

/// `with_lists`: each watcher subscribes to all people at once.
fn phones(network: &mut Network, with_lists: bool, rng: &mut Rng) -> Vec<Phone> {
    let people = [format!("alice@{}", names::DOMAIN), format!("bob@{}", names::DOMAIN)];
    let mut scripts = Vec::new();
    for presentity in &people {
        let user = presentity.split('@').next().unwrap_or_default();
        scripts.push((user.to_owned(), Script::publisher(presentity)));
    }
    if rng.percent(50) {
        scripts.push(("alice".into(), Script::registrant(&people[0])));
    }
    for number in 0..rng.between(2, 5) as usize {
        let presentity = &people[rng.index(2)];
        scripts.push((format!("watcher{number}"), Script::watcher(presentity, number, with_lists)));
    }
    let make = |(id, (user, script)): (usize, (String, Script))| {
        let transport = if rng.percent(25) { Transport::Tcp } else { Transport::Udp };
        let mut phone = Phone::new(id, user, transport, script, rng.between(1_000, 3_000));
        phone.dispatcher = rng.index(DISPATCHERS);
        if transport.reliable() {
            phone.connection = network.phone_connects(phone.dispatcher);
        }
        phone
    };
    scripts.into_iter().enumerate().map(make).collect()
}
