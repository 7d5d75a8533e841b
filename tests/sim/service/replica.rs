//! The agent of one group at one manager, and the model of its driver: passes inputs, entries and time-outs to the agent, and
//! performs its outputs.

use std::time::Duration;

use bytes::Bytes;
use placement::{GroupId, Urgency};
use presence::time::Timestamp;
use presence_agent::auth::{Authorisation, AuthorisationPriority, AuthorisationRequest};
use presence_agent::config::{AgentLimits, AgentSettings, Expires};
use presence_agent::driver::{Input, Shell};
use presence_agent::exchange::{FromRouter, RoutedCall, ToRouter};
use presence_agent::shard::Bound;
use presence_agent::{
    Agent, AgentConfig, AgentOutput, LeaderView, LogEntry, MetricEvent, Now, Silence, Ticket,
};
use router::{AgentStatus, Router};
use sip::Instant;

use super::group_log::GroupLog;
use super::log::{Chunks, Entry, Snapshot, Step};
use super::real_cluster::RealReplica;
use crate::billing_faults::BillingSituation;
use crate::coverage::Seen;
use crate::flow_faults::FEW_TRANSACTIONS;
use crate::invariants::Rule;
use crate::names::{self, DISPATCHERS, group_id, node_id, parse};
use crate::shape::Workload;
use crate::world::World;

pub struct Replica {
    pub agent: Agent,
    /// Until then committed entries are applied slowly.
    pub lags_until: u64,
    /// When it last had a lease, or was opened.
    pub leased_at: u64,
    /// The agent has received an answer of billing with an alias.
    pub knows_aliases: bool,
    /// As the router knows it.
    status: Option<AgentStatus>,
    /// The number of groups in the slots that the agent was last given. Comparing the slots at each call would be slow.
    groups: usize,
    /// The earliest time-out among the events.
    timer_at: u64,
    /// An event will apply the next entry.
    is_applying: bool,
}

/// Names a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    pub node: usize,
    pub group: usize,
}

/// The shell of one call into an agent, which collects the outputs.
struct Outputs<'a> {
    outputs: Vec<AgentOutput>,
    routed: Vec<ToRouter>,
    now: Now,
    group: GroupId,
    router: &'a Router,
    real: Option<&'a RealReplica>,
}

impl World {
    /// Starts an agent with what the disk of its replica holds.
    pub fn open_replica(&mut self, place: Place) {
        self.trace(|| format!("{place:?} opens"));
        let is_added =
            self.with_router(place.node, |router, now| router.add_agent(group_id(place.group), now));
        assert!(is_added, "the routes have the group, and no agent of it");
        let snapshot = match &mut self.groups[place.group].log {
            GroupLog::Model(log) => log.start(place.node),
            // The snapshot is the first event of the group.
            GroupLog::Real(_) => None,
        };
        let agent = self.new_agent(place);
        let manager = &mut self.managers[place.node];
        let replica = Replica {
            agent,
            lags_until: 0,
            leased_at: self.now,
            knows_aliases: false,
            status: None,
            groups: manager.router.routes().locations.len(),
            timer_at: u64::MAX,
            is_applying: false,
        };
        manager.replicas.insert(place.group, replica);
        let waiting = manager.unopened.remove(&place.group).unwrap_or_default();
        if let Some(snapshot) = snapshot {
            self.seen.count(Seen::Replayed);
            match self.take_inheritance(place, &snapshot) {
                Some(inheritance) => self.call(place, |agent, now| agent.inherit(inheritance, now)),
                None => self.restore(place, &snapshot),
            }
        }
        self.handle_timeout(place);
        if self.shape.workload == Workload::Lamps {
            self.configure_pbx(place);
        }
        for input in waiting {
            self.handle_input(place, input);
        }
        self.apply_later(place);
    }

    /// Ends a replica that has moved to another manager.
    pub fn remove_replica(&mut self, place: Place) {
        self.trace(|| format!("{place:?} is removed"));
        self.managers[place.node].replicas.remove(&place.group);
        self.groups[place.group].log.stop(place.node);
        self.with_router(place.node, |router, now| router.remove_agent(group_id(place.group), now));
    }

    pub fn replica(&mut self, place: Place) -> Option<&mut Replica> {
        self.managers[place.node].replicas.get_mut(&place.group)
    }

    /// Passes an input to an agent after a delay in ms.
    pub fn send(&mut self, place: Place, delay: u64, input: Input) {
        self.at_manager(place.node, delay, move |world| world.handle_input(place, input));
    }

    pub fn handle_input(&mut self, place: Place, mut input: Input) {
        let manager = &mut self.managers[place.node];
        if manager.router.routes().agent(group_id(place.group)).is_some_and(|agent| !agent.has_started) {
            return manager.unopened.entry(place.group).or_default().push(input);
        }
        // A driver converts a deadline from the time of the system group, here that of the run, to the log time of its group.
        if let Some(deadline) = deadline_of(&mut input) {
            deadline.0 = deadline.0 + self.clocks(place).log.0 - self.now;
        }
        self.call(place, |agent, now| agent.handle(input, now));
    }

    /// Calls an agent, if the manager has that replica, and performs the outputs.
    pub fn call(&mut self, place: Place, call: impl FnOnce(&mut Agent, Now)) {
        let now = self.clocks(place);
        let manager = &mut self.managers[place.node];
        if let Some(replica) = manager.replicas.get_mut(&place.group) {
            let routes = manager.router.routes();
            if replica.groups != routes.locations.len() {
                replica.groups = routes.locations.len();
                replica.agent.set_slots(&routes.slots, now);
            }
            call(&mut replica.agent, now);
            self.drive(place, now);
        }
    }

    /// Lets the agent apply its next committed entry soon.
    pub fn apply_later(&mut self, place: Place) {
        let Some(replica) = self.replica(place).filter(|replica| !replica.is_applying) else { return };
        replica.is_applying = true;
        let lags = replica.lags_until > self.now;
        let delay = if lags { self.rng.between(100, 1_500) } else { self.rng.between(0, 3) };
        self.at_manager(place.node, delay, move |world| world.apply_next(place));
    }

    /// Returns the clocks of a replica. The monotonic clock starts with the process.
    pub fn clocks(&self, place: Place) -> Now {
        let manager = &self.managers[place.node];
        let log = match &self.groups[place.group].log {
            GroupLog::Model(log) => log,
            GroupLog::Real(log) => {
                let applied = manager.replicas.get(&place.group).map_or(0, |replica| replica.agent.applied());
                // A killed manager has no agent that would read the clocks.
                let stopped =
                    Now { monotonic: Instant(0), log: Timestamp(self.now), unix: 0, lease: Instant(0) };
                return log.replica(place.node).map_or(stopped, |replica| replica.now(applied));
            }
        };
        let wall = manager.wall_of_agents(self.now);
        let lease = log.lease(place.node).min(self.lease_cap(place));
        Now {
            monotonic: Instant(self.now - manager.started_at),
            log: Timestamp(log.log_time(place.node, self.now, wall)),
            unix: wall / 1_000,
            lease: Instant(lease.saturating_sub(manager.started_at)),
        }
    }

    /// Returns the incarnation with which a replica proposes. The real cluster does not count a start that was killed before it took part.
    pub fn incarnation(&self, place: Place) -> u64 {
        self.real_replica(place).map_or(self.managers[place.node].incarnation, RealReplica::incarnation)
    }

    fn new_agent(&self, place: Place) -> Agent {
        let manager = &self.managers[place.node];
        let mut config = AgentConfig {
            cluster: names::CLUSTER,
            level: manager.topology.level,
            node: node_id(place.node),
            rank: names::rank(place.node),
            group: group_id(place.group),
            incarnation: self.incarnation(place),
            former_lease: self
                .real_replica(place)
                .map_or(Duration::from_millis(super::log::LEASE), RealReplica::lease_length),
            open: false,
            has_accounts: self.shape.workload == Workload::Vouching,
            initial_slots: manager.router.routes().slots.clone(),
            sent_by: names::manager(place.node).to_string(),
            settings: AgentSettings {
                feature_code: names::FEATURE_CODE.into(),
                trust_asserted_identity: true,
                confirm_unlisted_watchers: Some(false),
                ..AgentSettings::for_tests()
            },
            ..AgentConfig::for_tests(names::SECRET)
        };
        if self.shape.workload == Workload::Presence {
            // Publications, subscriptions and the history expire within a run.
            let short = Expires { min: 1, default: 60, max: 600 };
            config.settings =
                AgentSettings { subscribe: short, publish: short, register: short, ..config.settings };
            config.limits = AgentLimits { history_seconds: 1, ..config.limits };
        }
        if self.has_dead_site() {
            config.limits.client_transactions = FEW_TRANSACTIONS;
        }
        let now = self.clocks(place);
        let mut agent = Agent::new(config, now);
        agent.handle_dispatchers(manager.dispatchers.clone(), now);
        if self.shape.workload == Workload::Site {
            agent.handle_ways(manager.ways.clone(), now);
        }
        agent.set_withdrawn(self.is_withdrawn(place));
        if manager.router.routes().agent(group_id(place.group)).is_some_and(|agent| agent.is_opening) {
            agent.await_opening(now);
        }
        agent
    }

    fn apply_next(&mut self, place: Place) {
        // New slots may cause NOTIFYs. The agent composes these before the entry, so they are checked before the applied index rises.
        let groups = self.managers[place.node].router.routes().locations.len();
        if self.replica(place).is_some_and(|replica| replica.groups != groups) {
            self.call(place, |_, _| {});
        }
        let Some(replica) = self.replica(place) else { return };
        replica.is_applying = false;
        match &mut self.groups[place.group].log {
            GroupLog::Real(_) => self.take_events(place),
            GroupLog::Model(log) => match log.step(place.node) {
                Some(Step::Restore(snapshot)) => {
                    self.seen.count(Seen::SnapshotJump);
                    self.restore(place, &snapshot);
                }
                Some(Step::Entry(entry)) => self.apply(place, &entry),
                None => {}
            },
        }
        if self.groups[place.group].log.has_more(place.node) {
            self.apply_later(place);
        }
    }

    fn restore(&mut self, place: Place, snapshot: &Snapshot) {
        self.trace(|| format!("{place:?} restores {}", snapshot.index));
        self.call(place, |agent, now| agent.restore(snapshot.chunks.to_vec(), snapshot.index, now));
    }

    fn apply(&mut self, place: Place, entry: &Entry) {
        let Place { node, group } = place;
        self.trace(|| format!("{place:?} applies {}", entry.index));
        let own = (node_id(node), self.managers[node].incarnation);
        let commands = entry.commands.iter().map(|submitted| {
            let is_own = (submitted.origin, submitted.incarnation) == own;
            (is_own.then_some(Ticket(submitted.ticket)), submitted.command.clone())
        });
        let for_agent = LogEntry {
            index: entry.index,
            term: entry.term,
            stamp: Timestamp(entry.stamp),
            calendar: entry.calendar,
            commands: commands.collect(),
        };
        self.call(place, |agent, now| agent.handle_entry(for_agent, now));
        self.check_applied(place, entry.index);
        self.apply_split(place, entry.index);
        if self.groups[group].log.model().wants_snapshot(node) {
            let state = self.managers[node].replicas[&group].agent.snapshot();
            let chunks = Chunks::new(Box::new(move || state.chunks().collect()));
            self.groups[group].log.model().keep_snapshot(node, entry.stamp, chunks);
        }
    }

    fn handle_timeout(&mut self, place: Place) {
        let log = match &self.groups[place.group].log {
            GroupLog::Model(log) => log,
            GroupLog::Real(log) => {
                let timeout = log.replica(place.node).expect("an agent has its group").timeout();
                return self.call(place, timeout);
            }
        };
        let Some(leases) = log.member_leases(place.node, self.now) else {
            return self.call(place, |agent, now| agent.handle_timeout(now, None));
        };
        let silence = |(node, lease)| Silence {
            node: node_id(node),
            incarnation: if self.topology.has_incarnations { self.managers[node].incarnation } else { 0 },
            lease,
            rank: names::rank(node),
        };
        let silences: Vec<_> = leases.into_iter().map(silence).collect();
        let withdrawn: Vec<_> =
            self.managers[place.node].topology.withdrawn_from(group_id(place.group)).collect();
        let leading = LeaderView { term: log.term(place.node), silences: &silences, withdrawn: &withdrawn };
        self.call(place, |agent, now| agent.handle_timeout(now, Some(leading)));
    }

    /// Performs the outputs of an agent.
    pub fn drive(&mut self, place: Place, now: Now) {
        let manager = &mut self.managers[place.node];

        let Some(replica) = manager.replicas.get_mut(&place.group) else { return };
        let group = group_id(place.group);
        let log = &self.groups[place.group].log;
        let real = if let GroupLog::Real(log) = log { log.replica(place.node) } else { None };
        let router = &manager.router;
        let mut shell = Outputs { outputs: Vec::new(), routed: Vec::new(), now, group, router, real };
        replica.agent.drive(&mut shell);
        let Outputs { outputs, routed, .. } = shell;
        let status = AgentStatus::of(&mut replica.agent, manager.router.routes());
        let has_new_status = replica.status.replace(status) != Some(status);
        // The real node is asked itself, because `now` has passed the code that is to be checked.
        let has_lease =
            if real.is_some() { self.now < log.lease(place.node) } else { now.monotonic < now.lease };
        if !has_lease && !self.seen.has(Seen::HeldBackByLease) && replica.agent.counts().dirty > 0 {
            self.seen.count(Seen::HeldBackByLease);
        }
        self.check_lease_is_current(place, now);
        for output in outputs {
            self.perform(place, output, has_lease);
        }
        for mut message in routed {
            self.stall_move(&mut message);
            if let ToRouter::Request(_, request) = &message {
                self.seen.count(if request.main.is_some() { Seen::Forwarded } else { Seen::PassedOn });
            }
            self.with_router(place.node, |router, now| router.handle_agent(group, message, now));
        }
        if has_new_status {
            self.trace(|| format!("{place:?} has {status:?}"));
            self.with_router(place.node, |router, now| router.set_status(group, status, now));
        }
        self.set_timer(place);
        self.perform_log(place.group);
    }

    fn perform(&mut self, place: Place, output: AgentOutput, has_lease: bool) {
        let Place { node, group } = place;
        match output {
            AgentOutput::Respond { link, bytes } => {
                let response = parse(bytes);
                self.check_sent(place, &response, has_lease);
                self.note_response(place, &response);
                if router::is_routed(link) {
                    self.with_router(node, |router, _| router.respond(link, response.bytes().clone()));
                } else {
                    self.send_to_dispatcher(node, link, response);
                }
            }
            AgentOutput::Send { next_hop, bytes } => {
                let request = parse(bytes);
                self.check_sent(place, &request, has_lease);
                let dispatcher = (0..DISPATCHERS).find(|number| names::inner(*number) == next_hop);
                let dispatcher = dispatcher.map(|own| self.sender_for(own, &request));
                if let Some(link) = dispatcher.and_then(|number| self.dispatchers[number].links[node]) {
                    self.send_to_dispatcher(node, link, request);
                }
            }
            AgentOutput::Authorise { ticket, question, priority, .. }
                if self.options.billing_fault.is_some() =>
            {
                self.ask_adapter(place, ticket, question, priority)
            }
            AgentOutput::Authorise { ticket, question, .. } => self.ask_billing(place, ticket, question),
            // The real log has got the command from the shell.
            AgentOutput::Propose { ticket, command } if self.cluster.is_some() => {
                self.note_proposal(place, ticket, &command)
            }
            AgentOutput::Propose { ticket, command } => {
                let origin = (node_id(node), self.managers[node].incarnation);
                self.groups[group].log.model().propose(node, ticket.0, command, origin, self.now);
            }
            AgentOutput::Reply { ticket, reply } => self.handle_reply(node, ticket, reply),
            AgentOutput::Job(output) if self.shape.workload == Workload::ControlLink => {
                self.perform_for_hub(place, output, has_lease)
            }
            AgentOutput::Job(output)
                if !matches!(
                    self.shape.workload,
                    Workload::Presence | Workload::Vouching | Workload::Site
                ) =>
            {
                self.perform_job(place, output, has_lease)
            }
            AgentOutput::Catalogue(state) => self.managers[node].catalogue = state.tenancy,
            AgentOutput::SlotsMoved(slots) => {
                self.with_router(node, |router, now| router.set_slots(&slots, now))
            }
            AgentOutput::Metric(MetricEvent::Pending) => self.seen.count(Seen::AwaitsApproval),
            AgentOutput::Metric(MetricEvent::QuotaUsedUp) => self.seen.count(Seen::OverQuota),
            AgentOutput::Metric(MetricEvent::Rejected) => self.seen.count(Seen::Rejected),
            AgentOutput::Metric(MetricEvent::RefreshedByGrant) => {
                self.billing_path.reached.insert(BillingSituation::RefreshedByGrant);
            }
            AgentOutput::Metric(MetricEvent::AskedAgain) => self.seen.count(Seen::AskedAgain),
            AgentOutput::Metric(MetricEvent::Full(Bound::Memory)) if self.options.is_overloaded => {}
            AgentOutput::Metric(MetricEvent::Full(Bound::ClientTransactions)) if self.has_dead_site() => {}
            AgentOutput::Metric(MetricEvent::Full(bound)) => {
                self.violated(Rule::BelowLimits, format!("{place:?} reaches {bound:?}"));
            }
            AgentOutput::Diverged { .. } | AgentOutput::Stop(_) | AgentOutput::Unreadable(..) => {
                self.violated(Rule::ReplicasAgree, format!("{place:?}: {output:?}"));
            }
            _ => {}
        }
    }

    fn set_timer(&mut self, place: Place) {
        let manager = &mut self.managers[place.node];
        let Some(replica) = manager.replicas.get_mut(&place.group) else { return };
        let due = replica.agent.poll_timeout().0.saturating_add(manager.started_at).max(self.now + 1);
        if due >= replica.timer_at {
            return;
        }
        replica.timer_at = due;
        self.at_manager(place.node, due - self.now, move |world| {
            if let Some(replica) = world.replica(place).filter(|replica| replica.timer_at == due) {
                replica.timer_at = u64::MAX;
                world.handle_timeout(place);
            }
        });
    }
}

impl Shell for Outputs<'_> {
    fn now(&self, applied: u64) -> Now {
        self.real.map_or(self.now, |replica| replica.now(applied))
    }

    fn propose(&mut self, ticket: Ticket, command: Bytes, urgency: Urgency) -> bool {
        if self.real.is_some_and(|replica| !replica.propose(ticket, command.clone(), urgency)) {
            return false;
        }
        self.outputs.push(AgentOutput::Propose { ticket, command });
        true
    }

    fn authorise(
        &mut self,
        ticket: Ticket,
        question: AuthorisationRequest,
        source: String,
        priority: AuthorisationPriority,
    ) -> Option<Authorisation> {
        self.outputs.push(AgentOutput::Authorise { ticket, question, source, priority });
        None
    }

    fn perform(&mut self, _: &mut Agent, output: AgentOutput) {
        self.outputs.push(output);
    }

    fn is_lost(&self, group: GroupId) -> bool {
        self.router.routes().is_lost(group)
    }

    fn route(&mut self, message: ToRouter) {
        self.routed.push(message);
    }

    fn subscriptions_elsewhere(&self, scope: GroupId, account: u64) -> u32 {
        self.router.subscriptions_elsewhere(self.group, scope, account)
    }
}

fn deadline_of(input: &mut Input) -> Option<&mut Timestamp> {
    match input {
        Input::Api(_, request) => request.deadline_mut(),
        Input::Router(FromRouter::Call(_, RoutedCall::Api(request))) => request.deadline_mut(),
        _ => None,
    }
}
