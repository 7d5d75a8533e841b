//! The values that all parts of the agent share: time, tickets, the log's entries, and what the leader knows about other managers.

pub(crate) mod choices;
pub(crate) mod disposition;
pub(crate) mod jobs;
pub(crate) mod next_hop;
pub(crate) mod proxy_ways;
pub(crate) mod stored_call_rules;
pub(crate) mod tenants;
pub(crate) mod texts;

use std::time::Duration;

use bytes::Bytes;
use placement::{MemberLease, NodeId, timeouts};
use presence::time::Timestamp;
use sip::Instant;

use crate::mutants::{Mutant, broken};

/// The interval of the periodic work.
pub(crate) const TICK: Duration = Duration::from_millis(100);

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
    /// Seconds since the Unix epoch by the managers' wall clocks, for nonces, hours and meetings.
    pub unix: u64,
    /// Until when this node may send NOTIFYs. It follows the leader's last contact with a majority, and is `Instant(0)` while this
    /// replica or its catalogue is behind.
    pub lease: Instant,
}

impl Now {
    /// Returns the deadline of a write that arrives without a deadline.
    pub(crate) fn write_deadline(&self) -> Timestamp {
        Timestamp(self.log.0 + timeouts::WRITE_DEADLINE.as_millis() as u64)
    }

    pub(crate) fn has_lease(&self) -> bool {
        self.monotonic < self.lease || broken(Mutant::NoLease)
    }
}

/// A manager, and what the cluster concludes from the time since its last answer to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Silence {
    pub node: NodeId,
    pub lease: MemberLease,
    /// The incarnation of its present start according to the topology; 0 if unknown.
    pub incarnation: u64,
    /// See [`placement::rendezvous::rank_of`].
    pub rank: NodeId,
}

/// Available only at the leader of the group.
#[derive(Clone, Copy, Debug)]
pub struct LeaderView<'a> {
    /// The term in which this node leads.
    pub term: u64,
    /// One entry for each other manager.
    pub silences: &'a [Silence],
    /// Managers that are drained or leave. They may own no subscription.
    pub withdrawn: &'a [NodeId],
}

/// One log entry. A command proposed by this start of this node has its ticket.
#[derive(Debug)]
pub struct LogEntry {
    pub index: u64,
    /// The term of the leader that wrote the entry.
    pub term: u64,
    /// Log time.
    pub stamp: Timestamp,
    pub calendar: proto::v1::CalendarClock,
    pub commands: Vec<(Option<Ticket>, Bytes)>,
}

impl LogEntry {
    pub fn new(index: u64, stamp: u64) -> LogEntry {
        LogEntry {
            index,
            term: 1,
            stamp: Timestamp(stamp),
            calendar: Default::default(),
            commands: Vec::new(),
        }
    }
}
