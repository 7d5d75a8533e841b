//! The managers: a log for each group, and at each node an agent for each group, whose outputs are performed as a driver does.

use std::collections::BTreeSet;

use calendar::Meeting;
use placement::SlotTable;
use presence::time::Timestamp;
use presence_agent::api::ApiRequest;
use presence_agent::driver::Input;
use presence_agent::jobs::{CalendarResult, JobInput, JobOutput, Room};
use presence_agent::{LogEntry, Now, Output, Ticket};
use sip::{Instant, Limits, Message};

use crate::agent::{Call, Committed, Outputs, Replica, group_id, node_id};
use crate::coverage::Seen;
use crate::invariants::Rule;
use crate::log::{self, Log, ProposalTimeouts, Step};
use crate::names::{Marker, NODES, STARTED_AT};
use crate::network::Running;
use crate::pbx::is_for_pbx;
use crate::rng::Rng;
use crate::users;
use crate::world::{Event, Options, World};

/// A replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    pub node: usize,
    pub group: usize,
}

pub struct Group {
    pub log: Log,
    pub committed: Committed,
    /// The index of the entry that raised the group to level 3.
    level_3_at: Option<u64>,
    /// Origin, incarnation and ticket of the commands that were reported as lost.
    lost: BTreeSet<(u64, u64, u64)>,
}

/// What is lost when a node is killed.
#[derive(Default)]
pub struct Node {
    pub incarnation: u64,
    started_at: u64,
    /// How far its wall clock is ahead, in ms.
    skew: u64,
    /// By group.
    pub drivers: Vec<Driver>,
    /// By which it routes; `None` before its first start.
    pub slots: Option<SlotTable>,
    /// What arrived while the node was paused.
    inbox: Vec<(Place, Work)>,
    /// Until then the commands that this node sends to a leader hang in their connections.
    pub stalled_until: u64,
}

pub struct Driver {
    pub replica: Replica,
    /// The earliest timer among the events.
    pub timer_at: u64,
    /// Until then committed entries are applied slowly.
    pub lags_until: u64,
    pub is_applying: bool,
    /// The work that waits until this node opens the new group of a split.
    pub unopened: Option<Vec<Work>>,
    /// The agent has received an answer of billing with a further address.
    pub knows_addresses: bool,
}

#[expect(clippy::large_enum_variant, reason = "most work is a call")]
pub enum Work {
    Agent(Call),
    Log(log::Message),
    /// The agent applies the next committed entry.
    Apply,
    Timer,
    /// The node has written the first state of a new group.
    Open,
}

const CONNECTOR: &str = "webhook";

impl Group {
    pub fn new(options: Options, rng: &mut Rng) -> Group {
        let timeouts = ProposalTimeouts {
            leaderless: rng.between(1_000, 3_000),
            propose_again: rng.between(300, 4_000),
            give_up: rng.between(1_500, 8_000),
        };
        let (snapshot_every, kept) = (rng.between(10, 60), rng.between(0, 10));
        let settings = log::Settings { timeouts, snapshot_every, kept, commits_early: options.commits_early };
        let log = Log::new(NODES, NODES, settings, Rng::new(rng.next()));
        Group { log, committed: Committed::default(), level_3_at: None, lost: BTreeSet::new() }
    }

    /// Returns a group that a split has made after entry `index`.
    pub fn born(log: Log, committed: Committed, index: u64) -> Group {
        Group { log, committed, level_3_at: Some(index), lost: BTreeSet::new() }
    }
}

impl Node {
    pub fn slots(&self) -> &SlotTable {
        self.slots.as_ref().expect("the node has started")
    }
}

impl Driver {
    pub fn new(replica: Replica) -> Driver {
        Driver {
            replica,
            timer_at: u64::MAX,
            lags_until: 0,
            is_applying: false,
            unopened: None,
            knows_addresses: false,
        }
    }
}

impl World {
    pub fn start(&mut self, node: usize) {
        if self.network.running[node] != Running::Dead {
            return;
        }
        let (incarnation, skew) = (self.nodes[node].incarnation + 1, self.rng.between(0, 300));
        self.nodes[node] = Node {
            incarnation,
            started_at: self.now,
            skew,
            slots: Some(self.slots.clone()),
            ..Node::default()
        };
        self.network.running[node] = Running::Yes;
        let snapshots: Vec<_> = self.groups.iter_mut().map(|group| group.log.start(node)).collect();
        for group in 0..self.groups.len() {
            let driver = Driver::new(self.new_replica(Place { node, group }));
            self.nodes[node].drivers.push(driver);
        }
        for (group, snapshot) in snapshots.into_iter().enumerate() {
            if self.options.has_relays {
                self.call(Place { node, group }, Call::Followers(Vec::new(), None));
            }
            self.call(Place { node, group }, snapshot.map_or(Call::Timeout(None), Call::Restore));
            if self.options.has_pbx {
                self.configure_pbx(Place { node, group });
            }
        }
        self.reconnect_billing(node);
    }

    pub fn resume(&mut self, node: usize) {
        if self.network.running[node] == Running::Paused {
            self.network.running[node] = Running::Yes;
            for (place, work) in std::mem::take(&mut self.nodes[node].inbox) {
                self.work(place, work);
            }
        }
    }

    /// Returns whether every replica has applied the rise to level 3.
    pub fn has_level_3(&self) -> bool {
        let is_applied = |group: &Group, node| {
            self.network.running[node] == Running::Dead
                || group.level_3_at.is_some_and(|at| at <= group.log.applied(node))
        };
        self.groups
            .iter()
            .all(|group| group.level_3_at.is_some() && (0..NODES).all(|node| is_applied(group, node)))
    }

    pub fn replica(&mut self, place: Place) -> &mut Replica {
        &mut self.driver(place).replica
    }

    /// Passes an input to an agent after a delay in ms.
    pub fn send(&mut self, place: Place, delay: u64, input: Input) {
        self.schedule(place, delay, Work::Agent(Call::Input(input)));
    }

    pub fn at_replica(&mut self, place: Place, incarnation: u64, work: Work) {
        match self.network.running[place.node] {
            _ if self.nodes[place.node].incarnation != incarnation => {}
            Running::Yes => self.work(place, work),
            Running::Paused => self.nodes[place.node].inbox.push((place, work)),
            Running::Dead => {}
        }
    }

    pub fn heartbeat(&mut self) {
        self.after(100, Event::Heartbeat);
        let walls: Vec<_> = (0..NODES).map(|node| self.wall(node)).collect();
        for group in 0..self.groups.len() {
            self.groups[group].log.heartbeat(&self.network, self.now, &walls);
            self.perform_log(group);
        }
        if self.options.has_relays {
            self.follow_groups();
        }
    }

    pub fn work(&mut self, place: Place, work: Work) {
        let Place { node, group } = place;
        let Some(work) = self.unless_unopened(place, work) else { return };
        match work {
            Work::Open => self.open_group(place),
            Work::Agent(call) => self.call(place, call),
            Work::Log(message) => {
                let wall = self.wall(node);
                self.groups[group].log.receive(node, message, self.now, wall);
                self.perform_log(group);
            }
            Work::Apply => self.apply(place),
            Work::Timer if self.driver(place).timer_at > self.now => {}
            Work::Timer => {
                self.driver(place).timer_at = u64::MAX;
                let log = &self.groups[group].log;
                let leading = log.silences(node, self.now).map(|silences| (log.term(node), silences));
                self.call(place, Call::Timeout(leading));
            }
        }
    }

    pub fn call(&mut self, place: Place, mut call: Call) {
        let now = self.clocks(place);
        // The manager converts a deadline from the time of the system group, here that of the run, to the log time of the group.
        let write = match &mut call {
            Call::Input(Input::Api(_, ApiRequest::SetSource(change))) => Some(&mut change.write),
            Call::Input(Input::Api(_, ApiRequest::SetDocument(change))) => Some(&mut change.write),
            _ => None,
        };
        if let Some(deadline) = write.and_then(|write| write.deadline.as_mut()) {
            deadline.0 = deadline.0 + now.log.0 - self.now;
        }
        if let Call::Input(Input::Authorisation(_, answer)) = &call {
            self.driver(place).knows_addresses |= !answer.addresses.is_empty();
        }
        let slots = self.nodes[place.node].slots().clone();
        self.replica(place).set_slots(&slots, now);
        let outputs = self.replica(place).call(call, now);
        self.perform(place, outputs, now.monotonic < now.lease);
    }

    fn apply(&mut self, place: Place) {
        let Place { node, group } = place;
        self.driver(place).is_applying = false;
        let step = self.groups[group].log.step(node);
        if self.groups[group].log.has_more(node) {
            self.apply_later(place);
        }
        match step {
            Some(Step::Restore(snapshot)) => {
                self.seen.count(Seen::SnapshotJump);
                self.trace(|| format!("{place:?} restores {}", snapshot.index));
                self.call(place, Call::Restore(snapshot));
            }
            Some(Step::Entry(entry)) => {
                let own = (node_id(node), self.nodes[node].incarnation);
                let commands = entry.commands.iter().map(|submitted| {
                    let is_own = (submitted.origin, submitted.incarnation) == own;
                    (is_own.then_some(Ticket(submitted.ticket)), submitted.command.clone())
                });
                let (index, term, stamp) = (entry.index, entry.term, Timestamp(entry.stamp));
                self.call(
                    place,
                    Call::Entry(LogEntry {
                        index,
                        term,
                        stamp,
                        calendar: Default::default(),
                        commands: commands.collect(),
                    }),
                );
                self.apply_split(place, index);
                if self.groups[group].log.wants_snapshot(node) {
                    let chunks = self.replica(place).snapshot();
                    self.groups[group].log.keep_snapshot(node, stamp.0, chunks);
                }
            }
            None => {}
        }
    }

    fn apply_later(&mut self, place: Place) {
        if !std::mem::replace(&mut self.driver(place).is_applying, true) {
            let lags = self.driver(place).lags_until > self.now;
            let delay = if lags { self.rng.between(100, 1_500) } else { self.rng.between(0, 2) };
            self.schedule(place, delay, Work::Apply);
        }
    }

    /// Performs the outputs of an agent.
    fn perform(&mut self, place: Place, outputs: Outputs, has_lease: bool) {
        let Place { node, group } = place;
        for output in outputs.outputs {
            match output {
                Output::Respond { bytes, .. } | Output::Send { bytes, .. } => {
                    let message = Message::parse(bytes, &Limits::default()).expect("agents write valid SIP");
                    if is_for_pbx(&message) {
                        self.send_to_pbx(place, message, has_lease);
                        continue;
                    }
                    self.check_sent(place, &message, has_lease);
                    // The connection keeps the order.
                    self.after(2, Event::FromManager(place, message));
                }
                Output::Authorise { ticket, question, .. } => self.ask_billing(place, ticket, &question),
                Output::Propose { ticket, command } => {
                    let origin = (node_id(node), self.nodes[node].incarnation);
                    self.groups[group].log.propose(node, ticket.0, command, origin, self.now);
                }
                Output::Reply { ticket, reply } => self.after(1, Event::ApiReply(ticket, reply)),
                Output::Job(output) => self.perform_job(place, output, has_lease),
                Output::SlotsMoved(slots) => self.slots_moved(node, &slots),
                Output::Diverged { .. } | Output::Stop(_) | Output::Unreadable(..) => {
                    self.violated(Rule::ReplicasAgree, format!("{place:?}: {output:?}"));
                }
                _ => {}
            }
        }
        for (group, input) in outputs.passed {
            self.seen.count(match input {
                Input::Request { main: None, .. } => Seen::PassedOn,
                Input::Request { .. } => Seen::Forwarded,
                _ => Seen::GroupMessage,
            });
            match input {
                Input::FromGroup(message) if self.options.has_relays => {
                    self.relay(place, group_id(group), message)
                }
                input => self.send(Place { node, group }, 1, input),
            }
        }
        let at =
            self.replica(place).poll_timeout().saturating_add(self.nodes[node].started_at).max(self.now + 1);
        if at < self.driver(place).timer_at {
            self.driver(place).timer_at = at;
            self.schedule(place, at - self.now, Work::Timer);
        }
        self.perform_log(group);
    }

    fn perform_job(&mut self, place: Place, output: JobOutput, has_lease: bool) {
        match output {
            JobOutput::Term(Some(_)) => {
                let room = Room { reports: usize::MAX, is_idle: true };
                self.send(
                    place,
                    1,
                    Input::Job(JobInput::SetConnector { name: CONNECTOR.into(), domains: Vec::new() }),
                );
                self.send(place, 1, Input::Job(JobInput::Room { connector: CONNECTOR.into(), room }));
            }
            JobOutput::ReadCalendar(order) => {
                self.seen.count(Seen::CalendarRead);
                let meeting = |marker| {
                    serde_json::from_str::<Meeting>(&users::meeting(marker)).expect("a valid meeting")
                };
                let meetings = Marker::all_in(order.calendar.url.as_bytes()).into_iter().map(meeting);
                let read = CalendarResult::Read(meetings.collect(), Box::default(), Default::default());
                let delay = self.rng.between(5, 800);
                self.send(place, delay, Input::Job(JobInput::CalendarRead(order, read)));
            }
            JobOutput::Report { report, .. } => self.check_report(place, report, has_lease),
            _ => {}
        }
    }

    /// Performs the outputs of a log.
    fn perform_log(&mut self, group: usize) {
        let at = |node| Place { node, group };
        for output in self.groups[group].log.take_outputs() {
            match output {
                log::Output::Send { from, to, message } => {
                    let Some(mut arrives) = self.network.log_message(from, to, self.now, &mut self.rng)
                    else {
                        continue;
                    };
                    if matches!(message, log::Message::Batch { .. }) && from != to {
                        arrives = arrives.max(self.nodes[from].stalled_until);
                    }
                    self.schedule(at(to), arrives - self.now, Work::Log(message));
                }
                log::Output::Apply { node } => self.apply_later(at(node)),
                log::Output::Failed { node, ticket } => {
                    self.seen.count(Seen::CommandFailed);
                    self.schedule(at(node), 0, Work::Agent(Call::Failed(Ticket(ticket))));
                }
                log::Output::Lost { node, ticket } => {
                    self.seen.count(Seen::CommandLost);
                    self.trace(|| format!("{:?} lost ticket {ticket}", at(node)));
                    self.groups[group].lost.insert((node_id(node).0, self.nodes[node].incarnation, ticket));
                    self.schedule(at(node), 0, Work::Agent(Call::Lost(Ticket(ticket))));
                }
                log::Output::Committed(entry) => self.commit(group, &entry),
                log::Output::Vanished(entry) => {
                    self.violated(Rule::ReplicasAgree, format!("{entry:?} was overwritten"))
                }
            }
        }
    }

    fn commit(&mut self, number: usize, entry: &log::Entry) {
        for (offset, submitted) in entry.commands.iter().enumerate() {
            let (group, name) =
                (&mut self.groups[number], (submitted.origin.0, submitted.incarnation, submitted.ticket));
            if group.lost.contains(&name) {
                self.seen.count(Seen::LostAndCommitted);
            }
            if group.committed.apply(entry, offset) {
                self.seen.count(Seen::CommandLate);
            }
            if group.committed.level() >= 3 {
                group.level_3_at.get_or_insert(entry.index);
            }
            self.trace(|| {
                let command = format!("{:?}", log::read(&submitted.command));
                let (node, markers) = (name.0 - 1, Marker::all_in(&submitted.command));
                format!(
                    "group {number} commits {} of node {node} ticket {} {markers:?} {command:.400}",
                    entry.index, name.2
                )
            });
            match self.options.has_pbx {
                true => self.observe_pbx_sources(number),
                false => self.observe_stored(number),
            }
            self.observe_leavers();
        }
        self.commit_split(number, entry);
    }

    pub fn schedule(&mut self, place: Place, delay: u64, work: Work) {
        self.after(delay, Event::AtReplica(place, self.nodes[place.node].incarnation, work));
    }

    fn driver(&mut self, place: Place) -> &mut Driver {
        &mut self.nodes[place.node].drivers[place.group]
    }

    fn wall(&self, node: usize) -> u64 {
        STARTED_AT + self.now + self.nodes[node].skew
    }

    pub fn clocks(&self, Place { node, group }: Place) -> Now {
        let (log, wall, started_at) = (&self.groups[group].log, self.wall(node), self.nodes[node].started_at);
        Now {
            monotonic: Instant(self.now - started_at),
            log: Timestamp(log.log_time(node, self.now, wall)),
            unix: wall / 1_000,
            lease: Instant(
                log.lease(node).min(self.lease_cap(Place { node, group })).saturating_sub(started_at),
            ),
        }
    }
}
