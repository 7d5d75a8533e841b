//! The presence agent of one group (RFC 3856): a state machine without I/O.
//!
//! # Contract
//!
//! Inputs are the `handle_*` methods and `set_source`, `read` and `restore`. Each takes the present time as [`Now`]
//! where it needs it. After each input, call [`Agent::poll_output`] until it returns `None` and perform the outputs
//! in their order; then call [`Agent::handle_timeout`] no later than [`Agent::poll_timeout`].
//!
//! A request passes through three inputs: [`Agent::handle_request`], [`Agent::handle_authorisation`] (the answer to
//! [`Output::Authorise`]), and [`Agent::handle_entry`] (the log entry with the command of [`Output::Propose`]). A
//! command that does not reach the log is reported with [`Agent::handle_failed`] if it certainly was not committed,
//! else with [`Agent::handle_lost`]. Each ticket is answered once.
//!
//! Replicated state is in [`Shard`] and changes only by log entries. Everything else in the agent (transactions,
//! pending requests, deliveries) is local and is lost at a restart.

mod branches;
mod commits;
mod maintenance;
mod name_migration;
pub(crate) mod pending;
#[cfg(test)]
pub(crate) mod testing;
mod tracing;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use placement::{NodeId, PresentityKey};
use presence::position::Position;
use presence::time::Timestamp;
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;
use sip::transaction::{ClientTransactions, ServerTransactions};
use sip::{Instant, Message, RateLimiter, Secret};

use crate::agent::pending::{Pending, Waiting};
use crate::api::{ApiReply, ApiTicket};
use crate::auth::AuthorisationCache;
use crate::auth::RecheckQueue;
use crate::auth::identity::Authenticator;
use crate::auth::{AuthorisationRequest, LoginRefused};
use crate::bound::Bound;
use crate::config::Config;
use crate::mutants::{Mutant, broken};
use crate::notifier::NotifyTarget;
use crate::notifier::deliveries::Deliveries;
use crate::notifier::disposition::Disposition;
use crate::notifier::documents::Documents;
use crate::notifier::entry_times::EntryTimes;
use crate::notifier::lists::{Lists, LookRequest};
use crate::notifier::messages::Mailboxes;
use crate::notifier::ownership::Ownership;
use crate::notifier::pacing::Pacing;
use crate::notifier::partial_documents::PartialDocuments;
use crate::notifier::rules::Rules;
use crate::requests::calls::Calls;
use crate::requests::dialog_tags::DialogTags;
use crate::requests::summary::with_history;
use crate::shard::{BadSnapshot, HistoryEntry, Shard, ShardSnapshot, SubscriptionId};

use branches::Branches;
use maintenance::Maintenance;
use name_migration::NameMigration;
use tracing::Tracing;
pub use tracing::{TraceStep, Traced};

pub struct Agent {
    pub(crate) config: Config,
    pub(crate) tags: DialogTags,
    pub(crate) flow_key: Secret,
    pub(crate) authenticator: Authenticator,
    pub(crate) shard: Shard,
    /// The index of the last log entry applied.
    pub(crate) applied: u64,
    /// When this agent saw the level of the group rise after managers had served at a lower one, or loaded a snapshot: the
    /// level may have risen just before.
    pub(crate) raised_at: Option<Instant>,
    pub(crate) entry_times: EntryTimes,
    pub(crate) tracing: Tracing,
    /// The Boot command of this start is in the log, so the CSeqs of the next NOTIFYs are unused.
    pub(crate) booted: bool,
    /// The node is shutting down: new requests are refused.
    pub(crate) draining: bool,
    /// The manager is drained or leaves the cluster: dispatchers are to use other managers.
    pub(crate) withdrawn: bool,
    /// This manager leads all groups.
    pub(crate) leads: bool,
    /// Memory or disk is short: requests that add state are refused.
    pub(crate) shortage: Option<Bound>,
    /// The log contains a command unknown to this build. Nothing more is applied and no snapshot is taken.
    pub(crate) stopped: bool,
    pub(crate) servers: ServerTransactions,
    pub(crate) clients: ClientTransactions<NotifyTarget>,
    pub(crate) branches: Branches,
    pub(crate) pending: Pending,
    pub(crate) authorisations: AuthorisationCache,
    pub(crate) rechecks: RecheckQueue,
    /// The requests of each account, by the hash of its name. Only authenticated requests count, so a client cannot use
    /// up another account's rate.
    pub(crate) rates: RateLimiter<u64>,
    pub(crate) documents: Documents,
    pub(crate) deliveries: Deliveries,
    /// The last subscription that a scan has checked, while it runs; see [`Agent::scan`].
    pub(crate) scan: Option<Option<SubscriptionId>>,
    /// The lists among the subscriptions that this node owns.
    pub(crate) lists: Lists,
    pub(crate) rules: Rules,
    pub(crate) pacing: Pacing,
    pub(crate) partials: PartialDocuments,
    pub(crate) calls: Calls,
    pub(crate) mailboxes: Mailboxes,
    pub(crate) ownership: Ownership,
    pub(crate) maintenance: Maintenance,
    pub(crate) name_migration: NameMigration,
    pub(crate) outputs: VecDeque<Output>,
}

/// A connection of the SIP link. The response to a request uses the connection of the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u64);

/// Identifies a pending authorisation request or proposal. Valid until the agent restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(pub u64);

/// The clocks at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    /// For the timers of this node.
    pub monotonic: Instant,
    /// This node's estimate of log time, from which the remaining lifetimes in NOTIFYs are computed.
    pub log: Timestamp,
    /// Seconds since the Unix epoch, for nonces.
    pub unix: u64,
    /// Until when this node may send NOTIFYs; set by the leader's last contact with a majority.
    pub lease: Instant,
}

impl Now {
    pub(crate) fn has_lease(&self) -> bool {
        self.monotonic < self.lease || broken(Mutant::NoLease)
    }
}

/// A manager, and the time since the leader last received a message from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Silence {
    pub node: NodeId,
    pub lasted: Duration,
    /// The incarnation of its present start according to the directory; 0 if unknown.
    pub incarnation: u64,
    /// See [`placement::rendezvous::rank_of`].
    pub rank: NodeId,
}

/// Available only at the leader of the group.
#[derive(Clone, Copy, Debug)]
pub struct Leading<'a> {
    /// The term in which this node leads.
    pub term: u64,
    /// One entry for each other manager.
    pub silences: &'a [Silence],
    /// Managers that are drained or leave. They may own no subscription.
    pub withdrawn: &'a [NodeId],
}

#[derive(Debug)]
pub enum Output {
    /// Sends the response to a request.
    Respond {
        link: LinkId,
        bytes: Bytes,
    },
    /// Sends a request to the dispatcher at `next_hop`.
    Send {
        next_hop: SocketAddr,
        bytes: Bytes,
    },
    /// Passes a request to the agent of the group with this presentity, which the request names by another address; see
    /// [`Agent::handle_request_for`].
    Forward {
        link: LinkId,
        request: Message,
        main: PresentityKey,
    },
    /// Asks the agent of another group what a watcher sees of a presentity there ([`Agent::look`]). The answer goes to
    /// [`Agent::handle_look`].
    Look(LookRequest),
    Authorise {
        ticket: Ticket,
        question: AuthorisationRequest,
        source: String,
    },
    Propose {
        ticket: Ticket,
        command: Bytes,
    },
    Reply {
        ticket: ApiTicket,
        reply: ApiReply,
    },
    /// Moves the state of a presentity to the key of its current name. Within a group use [`Agent::move_within`],
    /// otherwise copy it ([`Agent::export_presentity`], [`Agent::import_presentity`], [`Agent::handle_export_result`]).
    Move {
        from: PresentityKey,
        to: PresentityKey,
    },
    /// The state of a presentity changed: send it to API followers.
    Changed(PresentityKey),
    /// The stored calendar of a user changed.
    CalendarChanged(PresentityKey),
    /// The history of a presentity has a new entry, for the permanent record. After a start it is output again for the
    /// entries that are applied again.
    Recorded(PresentityKey, HistoryEntry),
    /// The history of a presentity before this position was deleted.
    HistoryDeleted(PresentityKey, Position),
    /// A stored connector changed; see [`StoredDocuments::of_connector`](crate::shard::StoredDocuments::of_connector).
    ConnectorChanged(PresentityKey),
    /// A step of a traced request.
    Traced(Traced),
    /// An event for the metrics.
    Metric(MetricEvent),
    /// A rejected login, to be counted and logged, because the SIP response does not contain the reason.
    LoginRefused(LoginRefused),
    /// Two replicas differ in a slot after entry `index`. To be logged; the agent takes no action.
    Diverged {
        index: u64,
        slot: u32,
        nodes: [NodeId; 2],
    },
    /// The log contains a command unknown to this build: stop this replica. The text is the reason.
    Stop(String),
}

/// Events that the metrics count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricEvent {
    /// A SUBSCRIBE was accepted and waits for approval.
    Pending,
    /// A SUBSCRIBE was refused because the account has reached its number of subscriptions.
    QuotaUsedUp,
    /// Billing withdrew the authorisation of a subscription owned by this node.
    Rejected,
    /// An existing subscription is authorised again.
    AskedAgain,
    /// A limit was reached; [`AgentLimits`](crate::config::AgentLimits) states the consequence.
    Full(Bound),
    /// A NOTIFY was answered or timed out.
    NotifyDone(Disposition),
    /// Time from the log entry of a change to the first NOTIFY with it.
    ChangeNotified(Duration),
}

/// One log entry. A command proposed by this start of this node has its ticket.
#[derive(Debug)]
pub struct LogEntry {
    pub index: u64,
    /// The term of the leader that wrote the entry.
    pub term: u64,
    pub stamp: Timestamp,
    pub commands: Vec<(Option<Ticket>, Bytes)>,
}

impl LogEntry {
    pub fn new(index: u64, stamp: u64) -> LogEntry {
        LogEntry { index, term: 1, stamp: Timestamp(stamp), commands: Vec::new() }
    }
}

impl Agent {
    pub fn new(config: Config, now: Now) -> Agent {
        let mut agent = Agent {
            tags: DialogTags::new(&config.secret, config.cluster),
            flow_key: config.secret.derive("flow"),
            authenticator: Authenticator::new(&config),
            shard: Shard::default(),
            applied: 0,
            raised_at: None,
            entry_times: EntryTimes::default(),
            tracing: Tracing::default(),
            booted: false,
            draining: false,
            withdrawn: false,
            leads: false,
            shortage: None,
            stopped: false,
            servers: ServerTransactions::new(
                config.limits.server_transactions,
                config.secret.derive("transaction"),
            ),
            clients: ClientTransactions::new(config.limits.client_transactions),
            branches: Branches::new(&config),
            pending: Pending::new(config.limits.pending),
            authorisations: AuthorisationCache::new(config.limits.verdicts),
            rechecks: RecheckQueue::default(),
            rates: RateLimiter::new(config.limits.requests_per_account, config.limits.requesting_accounts),
            documents: Documents::new(config.limits.documents, config.expose_remote),
            deliveries: Deliveries::default(),
            scan: None,
            lists: Lists::default(),
            rules: Rules::default(),
            pacing: Pacing::default(),
            partials: PartialDocuments::default(),
            calls: Calls::new(config.limits.calls),
            mailboxes: Mailboxes::default(),
            ownership: Ownership::default(),
            maintenance: Maintenance::new(now.monotonic),
            name_migration: NameMigration::default(),
            outputs: VecDeque::new(),
            config,
        };
        agent.propose_boot(0);
        agent
    }

    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    pub fn poll_timeout(&self) -> Instant {
        if self.is_scanning() {
            return Instant(0);
        }
        let timers = [
            self.servers.poll_timeout(),
            self.clients.poll_timeout(),
            self.deliveries.next_retry(),
            self.calls.poll_timeout(),
            self.pacing.next(),
        ];
        timers.into_iter().flatten().fold(self.maintenance.next(), Instant::min)
    }

    /// Runs the timers that are due. `leading` is given if this node leads the group: it then expires records and
    /// reassigns the subscriptions of silent managers.
    pub fn handle_timeout(&mut self, now: Now, leading: Option<Leading<'_>>) {
        self.continue_scan(now);
        self.servers.handle_timeout(now.monotonic);
        self.clients.handle_timeout(now.monotonic);
        self.handle_client_outputs(now);
        self.run_calls(now);
        for id in self.deliveries.take_retries(now.monotonic) {
            self.wake(id);
        }
        self.run_pacing(now);
        self.run_maintenance(now, leading);
        self.send_queued(now);
    }

    /// Returns whether the Boot of this start was applied, and so everything before it.
    pub fn has_booted(&self) -> bool {
        self.booted
    }

    /// Returns whether requests are accepted: the Boot of this start is in the log, and a majority was reachable
    /// within the last 2 s.
    pub fn is_serving(&self) -> bool {
        self.unavailable_reason().is_none()
    }

    /// Returns why requests are refused, as a reason phrase.
    fn unavailable_reason(&self) -> Option<&'static str> {
        match self {
            Agent { stopped: true, .. } => Some("Manager Has Failed"),
            Agent { draining: true, .. } => Some("Manager Shuts Down"),
            _ if self.maintenance.is_cut_off() => Some("No Majority Of Managers"),
            Agent { booted: false, .. } => Some("Manager Starts"),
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

    /// Returns the index of the last log entry applied or restored.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// Sets whether dispatchers are asked to use other managers. Requests that arrive anyway are served.
    pub fn set_withdrawn(&mut self, withdrawn: bool) {
        self.withdrawn = withdrawn;
    }

    /// Sets whether this manager leads all groups. Dispatchers then send it all requests that change the state of a presentity.
    pub fn set_leads(&mut self, leads: bool) {
        self.leads = leads;
    }

    /// Returns why dispatchers should not use this manager, as the reason phrase of the response to their OPTIONS.
    pub(crate) fn declined_reason(&self) -> Option<&'static str> {
        self.unavailable_reason().or(self.withdrawn.then_some("Manager Is Drained"))
    }

    /// Refuses new requests from now on; pending ones are completed.
    pub fn drain(&mut self) {
        self.draining = true;
    }

    /// Returns whether no request is pending.
    pub fn is_idle(&self) -> bool {
        self.pending.requests() == 0
    }

    /// Returns whether this agent has stopped; see [`Output::Stop`].
    pub fn is_stopped(&self) -> bool {
        self.stopped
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
        self.applied = index;
        self.raised_at = Some(now.monotonic);
        self.booted =
            self.shard.node(self.config.node).is_some_and(|node| node.incarnation == self.config.incarnation);
        if self.booted && !broken(Mutant::SnapshotUnscanned) {
            self.scan(now);
            self.send_queued(now);
        }
        Some(before)
    }

    fn stop(&mut self, why: String) {
        self.stopped = true;
        self.outputs.push_back(Output::Stop(why));
    }

    /// Returns a copy-on-write snapshot of the state as of the last entry applied.
    pub fn snapshot(&self) -> ShardSnapshot {
        self.shard.snapshot()
    }

    pub(crate) fn note_full(&mut self, bound: Bound) {
        self.outputs.push_back(Output::Metric(MetricEvent::Full(bound)));
    }

    pub(crate) fn propose(&mut self, waiting: Waiting, command: Kind) {
        let ticket = self.pending.add(waiting);
        let command = with_history(command, self.config.limits.history_seconds);
        let command = v1::Command { kind: Some(command) }.encode_to_vec().into();
        self.outputs.push_back(Output::Propose { ticket, command });
    }
}
