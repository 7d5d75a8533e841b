//! The presence agent of one group (RFC 3856): a state machine without I/O.
//!
//! # Contract
//!
//! [`Agent::handle`] takes the messages of phones, billing, the API and other groups; [`Agent::handle_entry`] takes the log. Each
//! gets the present time as [`Now`]. After an input, or a batch of inputs, call [`Agent::drive`], which performs the outputs in their
//! order. Then call [`Agent::handle_timeout`] no later than [`Agent::poll_timeout`].
//!
//! A request passes through three inputs: the request, the answer to [`AgentOutput::Authorise`], and the log entry with the command of
//! [`AgentOutput::Propose`]. A command that does not reach the log is reported with [`Agent::handle_failed`] if it certainly was not
//! committed, else with [`Agent::handle_lost`]. Each ticket is answered once.
//!
//! Replicated state is in [`Shard`] and changes only by log entries. Everything else in the agent (transactions,
//! pending requests, deliveries) is local and is lost at a restart.

mod api;
mod authorisation;
mod catalogue;
mod commits;
pub mod driver;
mod moves;
mod other_groups;
mod reload;
mod splits;
#[cfg(test)]
pub(crate) mod testing;
mod timers;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use placement::{PresentityKey, SlotTable};
use sip::Message;
use sip::control::{FlowReport, FlowSign};

pub use self::splits::Inheritance;
use crate::billing::Billing;
use crate::config::AgentConfig;
use crate::context::{AgentOutput, Keys, Outbox, ReplicaStatus};
use crate::environment::Environment;
use crate::features::addresses::Addresses;
use crate::features::calls::Calls;
use crate::features::calls::decision::Decisions;
use crate::features::catalogue::CatalogueDuties;
use crate::features::erasure::Erasure;
use crate::features::grants::Grants;
use crate::features::moved_phones::MovedPhones;
use crate::features::ownership::Ownership;
use crate::features::progress::GroupProgress;
use crate::features::quotas::AccountCounts;
use crate::features::vouches::VouchDuties;
use crate::gate;
use crate::jobs::{JobInput, Jobs};
use crate::maintenance::{self, Maintenance};
use crate::mutants::{Mutant, broken};
use crate::notifier::Notifier;
use crate::server::quota_wait::QuotaWait;
use crate::server::responder::Responder;
use crate::server::senders::Senders;
use crate::shard::{BadSnapshot, Bound, Shard, ShardSnapshot};
use crate::values::proxy_ways::ProxyWays;
use crate::values::{LinkId, Now};

pub struct Agent {
    // What features get as their context.
    env: Environment,
    keys: Keys,
    shard: Shard,
    gate: gate::Caches,
    outbox: Outbox,
    status: ReplicaStatus,
    // The core.
    responder: Responder,
    senders: Senders,
    quota_wait: QuotaWait,
    billing: Billing,
    notifier: Notifier,
    maintenance: Maintenance,
    ticks: timers::Ticks,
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
    grants: Grants,
    moved_phones: MovedPhones,
    vouches: VouchDuties,
    jobs: Jobs,
}

/// Makes the context of a feature. A method would borrow the whole agent, and so the feature too.
macro_rules! context {
    ($agent:ident, $now:expr) => {
        $crate::context::Context {
            now: $crate::agent::catalogue::leased(&$agent.shard, &$agent.env, $now),
            config: &$agent.env.config,
            env: &$agent.env,
            shard: &$agent.shard,
            status: &$agent.status,
            has_given_up_catalogue: $agent.catalogue.version.lags(),
            keys: &$agent.keys,
            gate: $agent.gate.gate(&$agent.shard, &$agent.env, $now.log),
            outbox: &mut $agent.outbox,
        }
    };
}
use context;

/// Lends the SIP server its parts, which leaves the fields of the context free.
macro_rules! server {
    ($agent:ident) => {
        $crate::server::Server {
            responder: &mut $agent.responder,
            senders: &mut $agent.senders,
            quota_wait: &mut $agent.quota_wait,
            notifier: &mut $agent.notifier,
            addresses: &mut $agent.addresses,
            grants: &$agent.grants,
            coverage: &$agent.billing.coverage,
            calls: &mut $agent.calls,
            decisions: &mut $agent.decisions,
            jobs: &mut $agent.jobs,
        }
    };
}
use server;

impl Agent {
    pub fn new(config: AgentConfig, now: Now) -> Agent {
        let env = Environment::new(config);
        let config = &env.config;
        let mut agent = Agent {
            keys: Keys::new(config),
            shard: Shard::default(),
            gate: gate::Caches::new(config),
            outbox: Outbox::new(&env),
            status: ReplicaStatus::default(),
            responder: Responder::new(config),
            senders: Senders::new(config),
            quota_wait: QuotaWait::default(),
            billing: Billing::new(config, now.monotonic),
            notifier: Notifier::new(&env, now.monotonic),
            maintenance: Maintenance::new(now.monotonic),
            ticks: timers::Ticks::new(now.monotonic),
            opening: None,
            delayed: Vec::new(),
            catalogue: CatalogueDuties::default(),
            account_counts: AccountCounts::default(),
            addresses: Addresses::default(),
            calls: Calls::new(config.limits.calls),
            decisions: Decisions::new(config.limits.verdicts),
            ownership: Ownership::default(),
            progress: GroupProgress::default(),
            erasure: Erasure::default(),
            grants: Grants::new(),
            moved_phones: MovedPhones::default(),
            vouches: VouchDuties::default(),
            jobs: Jobs::new(config),
            env,
        };
        maintenance::propose_boot(&mut agent.outbox, &agent.env, 0);
        agent
    }

    pub fn poll_output(&mut self) -> Option<AgentOutput> {
        self.outbox.poll_output()
    }

    pub fn handle_request(&mut self, link: LinkId, request: Message, now: Now) {
        self.handle_request_for(link, request, None, now);
    }

    /// Handles a request that the agent of another group has passed on, because the main address of the presentity belongs to
    /// this group. That agent has checked the identity of the sender.
    pub(crate) fn handle_request_for(
        &mut self,
        link: LinkId,
        request: Message,
        main_address: Option<PresentityKey>,
        now: Now,
    ) {
        server!(self).receive(&mut context!(self, now), link, request, main_address);
        self.finish_input(now);
    }

    /// Handles the response of a phone to a request of this agent.
    pub fn handle_response(&mut self, response: &Message, now: Now) {
        let cx = &mut context!(self, now);
        if !self.notifier.handle_response(cx, response) && !self.jobs.handle_response(cx, response) {
            self.calls.receive(response, now.monotonic);
        }
        self.finish_input(now);
    }

    /// Handles the signs of flows at a dispatcher.
    pub(crate) fn handle_flows(&mut self, report: &FlowReport, now: Now) {
        let cx = &mut context!(self, now);
        for signs in report.by_way() {
            self.notifier.handle_signs(cx, report.dispatcher, signs);
            let Some((flow, _)) = signs.first() else { continue };
            // A balancer may have chosen another dispatcher for the phone. Only the answer to a probe proves that.
            if signs.iter().any(|(_, sign)| *sign == FlowSign::Answered) || broken(Mutant::KeepAliveMovesFlow)
            {
                self.moved_phones.follow_flow(cx, flow, report.dispatcher);
            } else if cx.shard.watchers_elsewhere(flow, report.dispatcher).next().is_some() {
                self.notifier.want_probe(report.dispatcher, *flow);
            }
        }
        self.notifier.handle_client_outputs(cx);
        self.finish_input(now);
    }

    /// Takes the internal addresses of the connected dispatchers and their connections.
    pub fn handle_dispatchers(&mut self, reached: BTreeMap<SocketAddr, LinkId>, now: Now) {
        self.ticks.end_rest();
        self.jobs.set_dispatchers(&reached, now.monotonic);
        self.notifier.peers.set_dispatchers(&reached, now.monotonic);
        for next_hop in self.ownership.set_reached(reached, now.monotonic) {
            self.retry_notifies(next_hop, now);
        }
    }

    /// Takes the ways to trusted proxies, and sends the NOTIFYs again that have waited for a way or were lost with one.
    pub fn handle_ways(&mut self, ways: ProxyWays, now: Now) {
        let former = std::mem::replace(&mut self.env.ways, ways);
        self.notifier.follow_ways(&mut context!(self, now), &former);
        self.finish_input(now);
    }

    /// Sends the unanswered NOTIFYs for the phones of a dispatcher again, because these phones can be reached again.
    pub fn retry_notifies(&mut self, next_hop: SocketAddr, now: Now) {
        self.notifier.handle_new_connection(next_hop, now.monotonic);
    }

    /// Takes the addresses of a peer.
    pub(crate) fn handle_peer(&mut self, name: &str, remote: &crate::jobs::RemoteService, now: Now) {
        self.notifier.peers.set_remote(name, remote, now.monotonic);
    }

    /// Returns how the calendars at URLs are doing. Only the leader has any.
    pub fn calendars_health(&self) -> crate::jobs::CalendarsHealth {
        self.jobs.calendars_health()
    }

    /// Handles the result of an [`AgentOutput::Job`].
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
        self.status.unavailable_reason(self.catalogue.version.lags() && self.lacks_catalogue()).is_none()
    }

    /// Proposes to raise the level of the group to that of the cluster. While that is below `Level::LOWEST`, the agent applies its log,
    /// and neither proposes nor serves.
    pub fn set_level(&mut self, level: u32) {
        if level > self.env.level {
            self.env.level = level;
            maintenance::propose_boot(&mut self.outbox, &self.env, 0);
        }
    }

    pub fn slots(&self) -> &SlotTable {
        &self.env.slots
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
        self.ticks.end_rest();
        self.status.leads = leads;
    }

    /// Sets which resource of this manager is short, if any.
    pub fn set_shortage(&mut self, bound: Option<Bound>) {
        self.status.shortage = bound;
    }

    /// Lets the agent compose or retransmit this many NOTIFYs, to other next hops than those in `lagging`. Further NOTIFYs wait for a later
    /// call, and then have the newest state. There is no limit before the first call.
    pub fn allow_notifies(&mut self, count: usize, lagging: BTreeSet<SocketAddr>, now: Now) {
        self.notifier.set_allowance(&mut context!(self, now), count, lagging);
        self.finish_input(now);
    }

    /// Sets how long the inputs of this agent wait at present before they are handled.
    pub fn set_input_delay(&mut self, delay: Duration) {
        self.status.lateness.input_delay = delay;
    }

    /// Returns what is left of [`Self::allow_notifies`].
    pub fn allowed_notifies(&self) -> usize {
        self.notifier.allowance()
    }

    /// Sets which requests are traced.
    pub fn trace(&mut self, sampling: sip::Sampling) {
        self.outbox.tracing.sampling = sampling;
    }

    /// Refuses new requests from now on; pending ones are completed.
    pub fn begin_stop(&mut self) {
        self.status.draining = true;
        self.jobs.mailboxes.begin_stop();
    }

    /// Returns whether no request and no delivery of a kept message is pending.
    pub fn is_idle(&self) -> bool {
        self.outbox.pending.requests() == 0
            && self.jobs.is_idle()
            && !self.is_opening()
            && self.delayed.is_empty()
            && self.quota_wait.is_empty()
            && self.catalogue.replies.is_empty()
    }

    /// Returns whether this agent has stopped; see [`AgentOutput::Stop`].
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
            // The checksums of the file are valid, so a newer build wrote it. Stop: the following entries cannot be applied
            // without this state.
            Err(error) => {
                self.stop(format!("the snapshot at entry {index} cannot be read by this build: {error}"));
                return None;
            }
        };
        self.account_counts = AccountCounts::default();
        self.ticks.end_rest();
        self.status.applied = index;
        self.outbox.pending.note_snapshot();
        self.status.restored_at = Some(now.monotonic);
        let is_scanned = !(self.status.booted && broken(Mutant::SnapshotUnscanned));
        // The next steps may send NOTIFYs, and the snapshot may have raised their epochs.
        if self.status.booted && is_scanned {
            self.notifier.restart_scan();
        }
        self.jobs.restart(&mut context!(self, now));
        self.follow_moved(now);
        if is_scanned {
            // A snapshot has no effects, so only a scan finds the NOTIFYs that the skipped entries have made due.
            self.follow_boot(now);
            self.finish_input(now);
        }
        Some(before)
    }

    /// Handles a Boot of this node, or a snapshot that may have one.
    fn follow_boot(&mut self, now: Now) {
        if self.shard.has_booted(self.env.config.node, self.env.config.incarnation) {
            self.share_catalogue(None, now);
        }
        self.begin_to_notify(now);
    }

    fn stop(&mut self, why: String) {
        self.status.stopped = true;
        self.outbox.push(AgentOutput::Stop(why));
    }

    /// Returns a copy-on-write snapshot of the state as of the last entry applied.
    pub fn snapshot(&self) -> ShardSnapshot {
        self.shard.snapshot()
    }

    /// Answers the questions of features from the cache or passes them to billing, and sends the NOTIFYs that are due.
    fn finish_input(&mut self, now: Now) {
        loop {
            while let Some((purpose, question)) = self.outbox.poll_question() {
                let changes = &self.notifier.rechecks;
                if let Some(answered) = self.billing.ask(&mut context!(self, now), changes, purpose, question)
                {
                    self.use_authorisation(answered, now);
                }
            }
            // One recheck at a time, because only `ask` shows whether its question stays open.
            if self.notifier.may_recheck() && self.notifier.recheck_next(&mut context!(self, now)) {
                continue;
            }
            self.notifier.send_queued(&mut context!(self, now));
            if !self.outbox.has_questions() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests;
