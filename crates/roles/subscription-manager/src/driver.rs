//! The driver of a group: owns its agent, passes inputs to it, and performs its outputs.

mod input;
mod other_groups;

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::bail;
use bytes::Bytes;
use cluster::{CaptureReply, Event, Group, GroupEvents};
use facts::Fact;
use history::Recorder;
use metrics::counter;
use placement::{Directory, GroupId, NodeId, PresentityKey, rendezvous};
use presence::time::Timestamp;
use presence_agent::api::{ApiReply, ApiTicket, PresentityState};
use presence_agent::auth::Authorisation;
use presence_agent::shard::Shard;
use presence_agent::{Agent, Bound, Leading, LinkId, LogEntry, MetricEvent, Now, Output, Silence, Ticket};
use sip::Instant;
use tls::LogLimit;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;
use tracing::error;

pub use self::input::Input;
use crate::auth_link::{self, AuthLink};
use crate::config::Config;
use crate::demux::Demux;
use crate::followers::{Followers, TooMany};
use crate::job_link::JobLink;
use crate::known_connectors::KnownConnectors;
use crate::metrics::{
    ASKED_AGAIN, DIVERGED, FULL, Gauges, Meters, PENDING, PROPOSALS_FULL, QUOTA_USED_UP, REJECTED, UNREADABLE,
};
use crate::record_writer::RecordWriter;
use crate::refusals;
use crate::sip_link::Links;
use crate::spans::Tracer;

pub struct Driver {
    pub agent: Agent,
    tracer: Tracer,
    group: Group,
    events: GroupEvents,
    directory: watch::Receiver<Arc<Directory>>,
    inputs: mpsc::Receiver<Input>,
    /// For answers of billing, which arrive as inputs.
    own_inputs: mpsc::Sender<Input>,
    /// The drivers of all groups.
    drivers: HashMap<GroupId, mpsc::Sender<Input>>,
    links: Links,
    /// The connected dispatchers.
    reached: watch::Receiver<BTreeMap<SocketAddr, LinkId>>,
    /// The resource that is short, if any.
    shortage: watch::Receiver<Option<Bound>>,
    /// `None` if authorisation is disabled.
    auth: Option<AuthLink>,
    demux: Demux,
    pub followers: Followers,
    pub jobs: JobLink,
    record: RecordWriter,
    clock: Clock,
    replies: Replies,
    meters: Meters,
    gauges: Gauges,
}

/// What all drivers of a manager share.
#[derive(Clone)]
pub struct Neighbours {
    pub directory: watch::Receiver<Arc<Directory>>,
    pub drivers: HashMap<GroupId, mpsc::Sender<Input>>,
    pub links: Links,
    pub shortage: watch::Receiver<Option<Bound>>,
    pub auth: Option<AuthLink>,
    pub demux: Demux,
    pub connectors: KnownConnectors,
    pub recorder: Option<Recorder>,
}

/// Owns the values of a [`Leading`].
struct Leadership {
    term: u64,
    silences: Vec<Silence>,
    withdrawn: Vec<NodeId>,
}

/// Provides the time for an agent.
#[derive(Clone, Copy)]
pub struct Clock {
    started: std::time::Instant,
}

/// API requests that wait for the log.
#[derive(Default)]
pub struct Replies {
    waiting: BTreeMap<ApiTicket, oneshot::Sender<ApiReply>>,
    next: u64,
}

/// The longest time that a snapshot waits for the record.
const RECORD_SYNC: Duration = Duration::from_secs(60);
/// How long a shutdown waits for pending requests, and for deleted histories to leave the files.
const DRAIN: Duration = Duration::from_secs(3);
/// The number of inputs that are handled before the outputs are performed, so that log events are not delayed.
const BATCH: usize = 64;

impl Driver {
    pub fn new(
        config: &Config,
        agent: presence_agent::Config,
        (group, events): (Group, GroupEvents),
        inputs: mpsc::Receiver<Input>,
        neighbours: Neighbours,
    ) -> Driver {
        let Neighbours { directory, drivers, links, shortage, auth, demux, connectors, recorder } =
            neighbours;
        let (clock, id) = (Clock::start(), group.id());
        let mut agent = Agent::new(agent, clock.now(&group, 0));
        agent.trace(config.traces.sampling());
        let mut reached = links.reached();
        reached.mark_changed();
        Driver {
            agent,
            tracer: Tracer::new(config.traces.clone(), id),
            jobs: JobLink::new(group.clone(), connectors),
            group,
            events,
            directory,
            inputs,
            own_inputs: drivers[&id].clone(),
            drivers,
            links,
            reached,
            shortage,
            auth,
            demux,
            followers: Followers::new(config.limits.followers),
            record: RecordWriter::new(recorder, id),
            clock,
            replies: Replies::default(),
            meters: Meters::registered(),
            gauges: Gauges::registered(id),
        }
    }

    /// Serves until `shutdown`, then until no request is pending. Ending earlier is a failure. Returns the events,
    /// which must be read for as long as the group runs.
    pub async fn run(mut self, shutdown: CancellationToken) -> anyhow::Result<GroupEvents> {
        let group = self.group.id();
        let mut stop_at = None;
        let mut shows = tokio::time::interval(Gauges::EVERY);
        shows.set_missed_tick_behavior(MissedTickBehavior::Delay);
        self.follow_directory();
        loop {
            self.perform();
            for input in self.jobs.inputs(&self.agent) {
                self.agent.handle_job(input, self.now());
            }
            if self.agent.is_stopped() {
                self.demux.set_serving(group, false);
                bail!("group {group} stopped at this manager; the log has the reason");
            }
            let is_done = || self.agent.is_idle() && self.group.is_erased();
            if stop_at.is_some_and(|at| is_done() || tokio::time::Instant::now() >= at) {
                return Ok(self.events);
            }
            let deadline = self.clock.until(self.agent.poll_timeout());
            tokio::select! {
                () = shutdown.cancelled(), if stop_at.is_none() => {
                    self.agent.drain();
                    self.group.hurry_erasure();
                    stop_at = Some(tokio::time::Instant::now() + DRAIN);
                }
                event = self.events.next() => match event {
                    Some(event) => self.take_events(event).await,
                    None => bail!("the log of group {group} failed; the messages before this one have the reason"),
                },
                input = self.inputs.recv() => match input {
                    Some(input) => self.take_inputs(input),
                    None => return Ok(self.events),
                },
                // The directory exists for as long as the node.
                Ok(()) = self.directory.changed() => self.follow_directory(),
                Ok(()) = self.reached.changed() => {
                    let reached = self.reached.borrow_and_update().clone();
                    self.agent.handle_dispatchers(reached, self.now());
                }
                Ok(()) = self.shortage.changed() => {
                    let bound = *self.shortage.borrow_and_update();
                    self.agent.set_shortage(bound);
                }
                _ = shows.tick() => self.show_counts(),
                () = tokio::time::sleep(deadline) => {}
            }
            let now = self.now();
            if now.monotonic >= self.agent.poll_timeout() {
                let leadership = self.leadership();
                let leading = leadership.as_ref().map(|Leadership { term, silences, withdrawn }| Leading {
                    term: *term,
                    silences,
                    withdrawn,
                });
                self.agent.handle_timeout(now, leading);
            }
        }
    }

    fn now(&self) -> Now {
        self.clock.now(&self.group, self.agent.applied())
    }

    /// Passes the level of the cluster and the drained state of this manager to the agent.
    fn follow_directory(&mut self) {
        let directory = self.directory.borrow_and_update();
        self.agent.set_withdrawn(directory.withdrawn.contains_key(&self.group.node()));
        self.agent.set_level(directory.level);
    }

    /// Returns `None` unless this node leads the group.
    fn leadership(&self) -> Option<Leadership> {
        let (leading, directory) = (self.group.leading()?, self.directory.borrow());
        let silence = |(node, lasted)| {
            let member = directory.members.get(&node);
            let incarnation = member.map_or(0, |member| member.incarnation);
            let rank = member.map_or(node, |member| rendezvous::rank_of(&member.name));
            Silence { node, lasted, incarnation, rank }
        };
        Some(Leadership {
            term: leading.term,
            silences: leading.silences.into_iter().map(silence).collect(),
            withdrawn: directory.withdrawn.keys().copied().collect(),
        })
    }

    async fn take_events(&mut self, first: Event) {
        let mut next = Some(first);
        for _ in 0..BATCH {
            // A stopped agent must not be asked for a snapshot: it would lack the commands that the agent could not
            // apply.
            let Some(event) = next.filter(|_| !self.agent.is_stopped()) else { return };
            self.take_event(event).await;
            next = self.events.try_next();
        }
        if let Some(event) = next.filter(|_| !self.agent.is_stopped()) {
            self.take_event(event).await;
        }
    }

    async fn take_event(&mut self, event: Event) {
        let now = self.now();
        match event {
            Event::Committed(entry) => {
                let entry = self.entry(entry);
                let agent = &mut self.agent;
                self.tracer.timed(entry.index, || agent.handle_entry(entry, now));
            }
            Event::Failed { ticket } => self.agent.handle_failed(Ticket(ticket), now),
            Event::Lost { ticket } => self.agent.handle_lost(Ticket(ticket), now),
            Event::Restore { index, chunks, .. } => {
                self.perform();
                self.restore(chunks, index).await;
            }
            Event::Capture(reply) => self.capture(reply),
            // The leaders of several groups are different managers.
            Event::Leadership { mine, .. } => self.agent.set_leads(mine && self.drivers.len() == 1),
        }
    }

    /// Replaces the state by a snapshot. It is decoded and searched on another thread, so that the other groups of this manager go on.
    async fn restore(&mut self, chunks: Vec<Bytes>, index: u64) {
        let decode = move || {
            let shard = Shard::restore(chunks, index);
            let deleted = shard.as_ref().map(Shard::deleted_histories).unwrap_or_default();
            (shard, deleted)
        };
        let decoded = tokio::task::spawn_blocking(decode).await;
        let (shard, deleted) = decoded.unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic()));
        let before = self.agent.replace(shard, index, self.now());
        tokio::task::spawn_blocking(move || drop(before));
        if !self.agent.is_stopped() {
            // A presentity that came from another group has a position of that group's log.
            self.group.erase(deleted.iter().map(|(_, at)| at.entry().min(index)).max().unwrap_or(0));
            self.record.restore(index, deleted);
        }
        self.jobs.forget_stored();
        self.update_all_followers();
    }

    /// Converts a log entry. Commands proposed by this start of this node get their tickets.
    fn entry(&self, entry: cluster::Entry) -> LogEntry {
        let (me, start) = (self.group.node(), self.group.incarnation());
        let commands = entry.commands.into_iter().map(|submitted| {
            let mine = submitted.origin == me && submitted.incarnation == start;
            (mine.then_some(Ticket(submitted.ticket)), submitted.command)
        });
        LogEntry {
            index: entry.index,
            term: entry.term,
            stamp: Timestamp(entry.stamp),
            commands: commands.collect(),
        }
    }

    /// The entries up to a snapshot leave the log, so their changes must be on the disk before it is written. If the
    /// record fails, the next start finds the gap.
    fn capture(&mut self, reply: CaptureReply) {
        self.perform();
        let snapshot = self.agent.snapshot();
        self.record.report(self.agent.applied());
        let Some(recorder) = self.record.recorder().cloned() else {
            return reply.send(Box::new(snapshot.chunks()));
        };
        tokio::spawn(async move {
            let synced = tokio::task::spawn_blocking(move || recorder.sync());
            let _ = tokio::time::timeout(RECORD_SYNC, synced).await;
            reply.send(Box::new(snapshot.chunks()));
        });
    }

    /// Handles a batch of inputs with one reading of the clocks, because no entry is applied between them.
    fn take_inputs(&mut self, first: Input) {
        let now = self.now();
        let mut next = Some(first);
        for _ in 0..BATCH {
            let Some(input) = next else { return };
            self.take_input(input, now);
            next = self.inputs.try_recv().ok();
        }
        if let Some(input) = next {
            self.take_input(input, now);
        }
    }

    fn take_input(&mut self, input: Input, now: Now) {
        match input {
            Input::Request { link, message } => self.agent.handle_request(link, message, now),
            Input::RequestFor { link, message, main } => {
                self.agent.handle_request_for(link, message, Some(main), now);
            }
            Input::Response(message) => self.agent.handle_response(&message, now),
            Input::FromGroup(message) => self.agent.handle_group_message(message, now),
            Input::Job(input) => self.agent.handle_job(input, now),
            Input::Authorisation { ticket, authorisation } => {
                self.agent.handle_authorisation(ticket, authorisation, now)
            }
            Input::Invalidated(invalidated) => self.agent.handle_invalidated(&invalidated, now),
            Input::ExportResult { from, copied } => self.agent.handle_export_result(&from, copied),
            Input::Question(question) => question(self, now),
        }
    }

    /// Adds a program that follows a presentity.
    pub fn follow(
        &mut self,
        key: &PresentityKey,
        program: String,
    ) -> Result<watch::Receiver<PresentityState>, TooMany> {
        let followed = self.followers.add(self.agent.presentity(key), program);
        if followed.is_err() {
            counter!(FULL, "bound" => "followers").increment(1);
        }
        followed
    }

    fn update_all_followers(&mut self) {
        for key in self.followers.keys() {
            let state = self.agent.presentity(&key);
            self.followers.update(state);
        }
    }

    /// Hands everything applied to the record.
    pub fn report_record(&mut self) {
        self.record.report(self.agent.applied());
    }

    fn show_counts(&mut self) {
        self.report_record();
        self.record.set_time(self.now().log.0);
        self.followers.drop_disconnected();
        self.gauges.show(&self.agent.counts(), self.followers.len());
    }

    /// Performs the outputs of the agent.
    fn perform(&mut self) {
        while let Some(output) = self.agent.poll_output() {
            match output {
                Output::Respond { link, bytes } => {
                    self.meters.responded(&bytes);
                    refusals::log(&bytes);
                    self.links.respond(link, bytes);
                }
                Output::Send { next_hop, bytes } => {
                    self.meters.notifies.increment(1);
                    self.links.send(next_hop, bytes);
                }
                Output::Authorise { ticket, question, source } => self.authorise(ticket, question, source),
                Output::Propose { ticket, command } => self.propose(ticket, command),
                Output::Reply { ticket, reply } => self.replies.send(ticket, reply),
                Output::Move { from, to } => self.move_presentity(from, &to),
                // The presentity has another key now. The client gets it when it repeats the request.
                Output::Changed(key) if key.renamed().is_some() && !self.agent.holds(&key) => {
                    self.followers.end(&key);
                }
                Output::Changed(key) => {
                    if self.followers.is_followed(&key) {
                        let state = self.agent.presentity(&key);
                        self.followers.update(state);
                    }
                }
                Output::Forward { link, request, main } => self.forward(link, request, main),
                Output::Unreadable(key, fact) => unreadable(&key, fact),
                Output::Job(output) => self.jobs.perform(output, &self.agent, &self.own_inputs),
                Output::Recorded(key, entry) => self.record.add(&key, &entry),
                Output::HistoryDeleted(key, position) => {
                    self.record.delete(&key, position);
                    self.group.erase(position.entry());
                }
                Output::Traced(step) => self.tracer.note(step),
                Output::Imported { .. } => {}
                Output::Metric(MetricEvent::NotifyDone(disposition)) => self.meters.notified(disposition),
                Output::Metric(MetricEvent::ChangeNotified(delay)) => {
                    self.meters.publish_to_notify.record(delay)
                }
                Output::Metric(note) => count(note),
                Output::LoginRefused(refused) => auth_link::login_refused(&refused),
                Output::Diverged { index, slot, nodes: [one, other] } => {
                    counter!(DIVERGED).increment(1);
                    self.demux.note_diverged([one, other]);
                    error!(group = %self.group.id(), index, slot, %one, %other, "Two replicas have different states. Report this as a bug");
                }
                Output::Stop(why) => error!(group = %self.group.id(), why, "Stopped serving a group"),
            }
        }
        self.send_to_groups();
        self.record.flush(self.agent.applied());
        self.demux.set_serving(self.group.id(), self.agent.is_serving());
    }

    fn authorise(
        &mut self,
        ticket: Ticket,
        question: presence_agent::auth::AuthorisationRequest,
        source: String,
    ) {
        match &self.auth {
            Some(auth) => auth.ask(ticket, question, source, self.own_inputs.clone()),
            None => self.agent.handle_authorisation(ticket, Authorisation::allowed(), self.now()),
        }
    }

    fn propose(&mut self, ticket: Ticket, command: Bytes) {
        self.meters.proposals.increment(1);
        if self.group.propose(ticket.0, command).is_err() {
            counter!(PROPOSALS_FULL).increment(1);
            self.agent.handle_failed(ticket, self.now());
        }
    }
}

/// Counts and logs a stored document that cannot be parsed.
fn unreadable(owner: &PresentityKey, fact: Fact) {
    static LOGGED: LogLimit<(PresentityKey, &str)> = LogLimit::new();
    counter!(UNREADABLE, "document" => fact.name()).increment(1);
    if LOGGED.admits((owner.clone(), fact.name())) {
        error!(%owner, document = fact.name(), "A stored document cannot be parsed; store it again");
    }
}

/// Increments the counter of an event. Those of NOTIFYs are in [`Meters`].
fn count(note: MetricEvent) {
    match note {
        MetricEvent::NotifyDone(_) | MetricEvent::ChangeNotified(_) => return,
        MetricEvent::Pending => counter!(PENDING),
        MetricEvent::QuotaUsedUp => counter!(QUOTA_USED_UP),
        MetricEvent::Rejected => counter!(REJECTED),
        MetricEvent::AskedAgain => counter!(ASKED_AGAIN),
        MetricEvent::Full(bound) => counter!(FULL, "bound" => bound.as_str()),
    }
    .increment(1);
}

impl Replies {
    pub fn wait(&mut self, reply: oneshot::Sender<ApiReply>) -> ApiTicket {
        self.next += 1;
        let ticket = ApiTicket(self.next);
        self.waiting.insert(ticket, reply);
        ticket
    }

    fn send(&mut self, ticket: ApiTicket, reply: ApiReply) {
        if let Some(waiting) = self.waiting.remove(&ticket) {
            drop(waiting.send(reply));
        }
    }
}

impl Clock {
    pub fn start() -> Clock {
        Clock { started: std::time::Instant::now() }
    }

    /// Returns the time for an agent that has applied the entries of `group` up to `applied`.
    pub fn now(&self, group: &Group, applied: u64) -> Now {
        let since_start =
            |at: std::time::Instant| at.saturating_duration_since(self.started).as_millis() as u64;
        let unix = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        Now {
            monotonic: Instant(since_start(std::time::Instant::now())),
            log: Timestamp(group.log_now()),
            unix,
            lease: Instant(group.lease_until(applied).map_or(0, since_start)),
        }
    }

    fn until(&self, instant: Instant) -> Duration {
        // One millisecond more, because `now` rounds down.
        Duration::from_millis(instant.0 + 1).saturating_sub(self.started.elapsed())
    }
}
