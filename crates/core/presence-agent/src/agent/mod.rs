//! The presence agent of one group (RFC 3856): a state machine without I/O.
//!
//! # Contract
//!
//! [`Agent::handle`] takes the messages of phones, billing, the API and other groups; [`Agent::handle_entry`] takes the log. Each
//! gets the present time as [`Now`]. After an input, or a batch of inputs, call [`Agent::drive`], which performs the outputs in their
//! order. Then call [`Agent::handle_timeout`] no later than [`Agent::poll_timeout`].
//!
//! A request passes through three inputs: the request, the answer to [`Output::Authorise`], and the log entry with the command of
//! [`Output::Propose`]. A command that does not reach the log is reported with [`Agent::handle_failed`] if it certainly was not
//! committed, else with [`Agent::handle_lost`]. Each ticket is answered once.
//!
//! Replicated state is in [`Shard`] and changes only by log entries. Everything else in the agent (transactions,
//! pending requests, deliveries) is local and is lost at a restart.

mod api;
mod authorisation;
mod boards;
mod catalogue;
mod commits;
pub mod driver;
mod limits;
mod log_in;
mod maintenance;
mod other_groups;
mod reports;
mod requests;
mod roster;
mod splits;
#[cfg(test)]
pub(crate) mod testing;
mod writes;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use authorisation::Authoriser;
use bytes::Bytes;
use maintenance::Maintenance;
use placement::SlotTable;
use sip::transaction::ServerTransactions;
use sip::{Instant, Message};

use crate::config::Config;
use crate::context::pending;
use crate::context::{Keys, MetricEvent, Outbox, Output, TraceStep};
use crate::features::addresses::Addresses;
use crate::features::calls::decision::Decisions;
use crate::features::calls::{Calls, dial};
use crate::features::catalogue::CatalogueDuties;
use crate::features::erasure::Erasure;
use crate::features::ownership::Ownership;
use crate::features::progress::GroupProgress;
use crate::features::quotas::AccountCounts;
use crate::gate;
use crate::jobs::{JobInput, Jobs};
use crate::mutants::{Mutant, broken};
use crate::notifier::Notifier;
use crate::shard::{BadSnapshot, Bound, Shard, ShardSnapshot};
use crate::values::{Leading, LinkId, LogEntry, Now, Ticket};

pub struct Agent {
    // What features get as their context.
    config: Config,
    keys: Keys,
    shard: Shard,
    gate: gate::Caches,
    outbox: Outbox,
    // The core.
    status: Status,
    servers: ServerTransactions,
    authoriser: Authoriser,
    notifier: Notifier,
    maintenance: Maintenance,
    /// The requests that wait while this group is new.
    opening: Option<splits::Opening>,
    delayed: catalogue::DelayedRequests,
    // The features.
    account_counts: AccountCounts,
    addresses: Addresses,
    calls: Calls,
    catalogue: CatalogueDuties,
    decisions: Decisions,
    ownership: Ownership,
    progress: GroupProgress,
    erasure: Erasure,
    jobs: Jobs,
}

/// Where this replica stands, and whether it serves.
#[derive(Debug, Default)]
struct Status {
    /// The index of the last log entry applied.
    applied: u64,
    /// When this agent saw the level of the group rise after managers had served at a lower one, or loaded a snapshot: the
    /// level may have risen just before, or a site may have been promoted.
    raised_at: Option<Instant>,
    /// When this agent last saw slots leave its group.
    split_at: Option<Instant>,
    /// The Boot command of this start is in the log, so the CSeqs of the next NOTIFYs are unused. The agent has the roster.
    booted: bool,
    has_roster: bool,
    /// The node is shutting down: new requests are refused.
    draining: bool,
    /// The manager is drained or leaves the cluster: dispatchers are to use other managers.
    withdrawn: bool,
    /// This manager leads all groups.
    leads: bool,
    /// Memory or disk is short: requests that add state are refused.
    shortage: Option<Bound>,
    /// The log contains a command unknown to this build. Nothing more is applied and no snapshot is taken.
    stopped: bool,
}

/// Makes the context of a feature. A method would borrow the whole agent, and so the feature too.
macro_rules! context {
    ($agent:ident, $now:expr) => {
        $crate::context::Context {
            now: $crate::agent::catalogue::leased(&$agent.shard, &$agent.config, $now),
            config: &$agent.config,
            shard: &$agent.shard,
            keys: &$agent.keys,
            gate: $agent.gate.gate(&$agent.shard, &$agent.config, $now.log),
            outbox: &mut $agent.outbox,
        }
    };
}
use context;

impl Agent {
    pub fn new(mut config: Config, now: Now) -> Agent {
        let peers = config.peers.iter().flat_map(|peer| peer.domains.iter().chain([&peer.name]).cloned());
        config.served =
            people::Served::new(config.tenants.configured(config.domains.clone(), peers.collect()));
        let mut agent = Agent {
            keys: Keys::new(&config),
            shard: Shard::default(),
            gate: gate::Caches::new(&config),
            outbox: Outbox::new(&config),
            status: Status::default(),
            servers: ServerTransactions::new(
                config.limits.server_transactions,
                config.secret.derive("transaction"),
            ),
            authoriser: Authoriser::new(&config),
            notifier: Notifier::new(&config),
            maintenance: Maintenance::new(now.monotonic),
            opening: None,
            delayed: Vec::new(),
            catalogue: CatalogueDuties::default(),
            account_counts: AccountCounts::default(),
            addresses: Addresses::default(),
            calls: Calls::new(config.limits.calls),
            decisions: Decisions::default(),
            ownership: Ownership::default(),
            progress: GroupProgress::default(),
            erasure: Erasure::default(),
            jobs: Jobs::new(&config),
            config,
        };
        agent.propose_boot(0);
        agent
    }

    pub fn poll_output(&mut self) -> Option<Output> {
        self.outbox.poll_output()
    }

    pub fn poll_timeout(&self) -> Instant {
        let timers = [
            self.outbox.is_tick_due().then_some(Instant(0)),
            self.servers.poll_timeout(),
            self.notifier.poll_timeout(),
            self.calls.poll_timeout(),
            self.decisions.poll_timeout(),
            self.jobs.poll_timeout(),
        ];
        timers.into_iter().flatten().fold(self.maintenance.next(), Instant::min)
    }

    /// Runs the timers that are due. `leading` is given if this node leads the group: it then expires records and
    /// reassigns the subscriptions of silent managers.
    pub fn handle_timeout(&mut self, now: Now, leading: Option<Leading<'_>>) {
        self.servers.handle_timeout(now.monotonic);
        let cx = &mut context!(self, now);
        self.notifier.handle_timeout(cx);
        dial::handle_timeout(cx, &mut self.calls);
        self.decisions.handle_timeout(cx);
        self.jobs.handle_timeout(cx);
        self.run_maintenance(now, leading);
        self.finish_input(now);
        self.end_opening(now);
        self.resume_delayed(now);
    }

    /// Handles the response of a phone to a request of this agent.
    pub fn handle_response(&mut self, response: &Message, now: Now) {
        let cx = &mut context!(self, now);
        if !self.notifier.handle_response(cx, response) && !self.jobs.handle_response(cx, response) {
            self.calls.receive(response, now.monotonic);
        }
        self.finish_input(now);
    }

    /// Takes the internal addresses of the connected dispatchers and their connections.
    pub fn handle_dispatchers(&mut self, reached: BTreeMap<SocketAddr, LinkId>, now: Now) {
        self.jobs.set_dispatchers(&reached, now.monotonic);
        self.notifier.peers_mut().set_dispatchers(&reached, now.monotonic);
        for next_hop in self.ownership.set_reached(reached, now.monotonic) {
            self.retry_notifies(next_hop, now);
        }
    }

    /// Sends the unanswered NOTIFYs for the phones of a dispatcher again, because these phones can be reached again.
    pub fn retry_notifies(&mut self, next_hop: SocketAddr, now: Now) {
        self.notifier.handle_new_connection(next_hop, now.monotonic);
    }

    /// Takes the addresses of a peer.
    pub(crate) fn handle_peer(&mut self, name: &str, remote: &crate::jobs::Remote, now: Now) {
        self.notifier.peers_mut().set_remote(name, remote, now.monotonic);
    }

    /// Returns how the calendars at URLs are doing. Only the leader has any.
    pub fn calendars_health(&self) -> crate::jobs::CalendarsHealth {
        self.jobs.calendars_health()
    }

    /// Handles the result of an [`Output::Job`].
    pub(crate) fn handle_job(&mut self, input: JobInput, now: Now) {
        self.jobs.handle_input(&mut context!(self, now), input);
        self.finish_input(now);
    }

    /// Returns whether the Boot of this start was applied, and so everything before it.
    pub fn has_booted(&self) -> bool {
        self.status.booted
    }

    /// Returns whether requests are accepted: the Boot of this start is in the log, and a majority was reachable
    /// within the last 2 s.
    pub fn is_serving(&self) -> bool {
        self.unavailable_reason().is_none()
    }

    /// Returns why requests are refused, as a reason phrase.
    fn unavailable_reason(&self) -> Option<&'static str> {
        match self.status {
            Status { stopped: true, .. } => Some("Manager Has Failed"),
            Status { draining: true, .. } => Some("Manager Shuts Down"),
            _ if self.maintenance.is_cut_off() => Some("No Majority Of Managers"),
            Status { booted: false, .. } => Some("Manager Starts"),
            _ if self.catalogue.version.lags() && self.lacks_catalogue() => Some("Catalogue Is Outdated"),
            _ => None,
        }
    }

    /// Proposes to raise the level of the group to that of the cluster.
    pub fn set_level(&mut self, level: u32) {
        if level > self.config.level {
            self.config.level = level;
            self.propose_boot(0);
        }
    }

    pub fn slots(&self) -> &SlotTable {
        &self.config.slots
    }

    /// See [`Shard::born_at`].
    pub fn born_at(&self) -> u64 {
        self.shard.born_at()
    }

    /// Returns the index of the last log entry applied or restored.
    pub fn applied(&self) -> u64 {
        self.status.applied
    }

    /// Sets whether dispatchers are asked to use other managers. Requests that arrive anyway are served.
    pub fn set_withdrawn(&mut self, withdrawn: bool) {
        self.status.withdrawn = withdrawn;
    }

    /// Sets whether this manager leads all groups. Dispatchers then send it all requests that change the state of a presentity.
    pub fn set_leads(&mut self, leads: bool) {
        self.status.leads = leads;
    }

    /// Sets which requests are traced.
    pub fn trace(&mut self, sampling: sip::Sampling) {
        self.outbox.tracing.sampling = sampling;
    }

    /// Returns why dispatchers should not use this manager, as the reason phrase of the response to their OPTIONS.
    fn declined_reason(&self) -> Option<&'static str> {
        self.unavailable_reason().or(self.status.withdrawn.then_some("Manager Is Drained"))
    }

    /// Refuses new requests from now on; pending ones are completed.
    pub fn drain(&mut self) {
        self.status.draining = true;
        self.jobs.mailboxes().drain();
    }

    /// Returns whether no request and no delivery of a kept message is pending.
    pub fn is_idle(&self) -> bool {
        self.outbox.pending.requests() == 0
            && self.jobs.is_idle()
            && !self.is_opening()
            && self.delayed.is_empty()
            && self.catalogue.replies.is_empty()
    }

    /// Returns whether this agent has stopped; see [`Output::Stop`].
    pub fn is_stopped(&self) -> bool {
        self.status.stopped
    }

    /// Replaces the state by a snapshot as of log entry `index`.
    pub fn restore(&mut self, chunks: Vec<Bytes>, index: u64, now: Now) {
        self.replace(Shard::restore(chunks, index), index, now);
    }

    /// Does the same with a snapshot that was decoded elsewhere, because that takes seconds if there are millions of records.
    /// Returns the previous state, whose memory is as slow to free.
    pub fn replace(&mut self, shard: Result<Shard, BadSnapshot>, index: u64, now: Now) -> Option<Shard> {
        let before = match shard {
            Ok(shard) => std::mem::replace(&mut self.shard, shard),
            // The checksums of the file are valid, so it was written by a newer build.
            Err(error) => {
                self.stop(format!("the snapshot at entry {index} cannot be read by this build: {error}"));
                return None;
            }
        };
        self.account_counts = AccountCounts::default();
        self.status.applied = index;
        self.status.raised_at = Some(now.monotonic);
        self.jobs.restart(&mut context!(self, now));
        self.follow_moved(now);
        if !(self.status.booted && broken(Mutant::SnapshotUnscanned)) {
            self.follow_boot(now);
            self.finish_input(now);
        }
        Some(before)
    }

    /// Handles a Boot of this node, or a snapshot that may have one.
    fn follow_boot(&mut self, now: Now) {
        if self.shard.has_booted(self.config.node, self.config.incarnation) {
            self.share_roster(None, now);
        }
        self.begin_to_notify(now);
    }

    fn stop(&mut self, why: String) {
        self.status.stopped = true;
        self.outbox.push(Output::Stop(why));
    }

    /// Returns a copy-on-write snapshot of the state as of the last entry applied.
    pub fn snapshot(&self) -> ShardSnapshot {
        self.shard.snapshot()
    }

    /// Answers the questions of features from the cache or passes them to billing, and sends the NOTIFYs that are due.
    fn finish_input(&mut self, now: Now) {
        loop {
            while let Some((purpose, question)) = self.outbox.poll_question() {
                self.request_authorisation(purpose, question, now);
            }
            self.notifier.send_queued(&mut context!(self, now));
            if !self.outbox.has_questions() {
                return;
            }
        }
    }
}
