//! The handle of a replicated group, for its consumer.
//!
//! `open_groups` starts and removes the groups of this node on its `store`. `forwarder` sends commands to the leader: over gRPC, or
//! directly into the `leader_queue` if this node leads. There the `proposer` makes log entries of the queue. The `forwarder` runs in the
//! task of the `proposer`. `reporter` reports new leaders, and commands that failed or timed out. `prober` measures the links
//! on which commands travel.

mod deferred_commands;
pub mod forwarder;
pub mod leader_queue;
pub mod open_groups;
pub mod prober;
mod proposer;
mod reporter;
pub mod store;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use placement::{GroupId, NodeId, Urgency};

use crate::clocks::Stamp;
use crate::leadership::leader_state::Leading;
use crate::propose::Proposals;
use crate::propose::pending_proposals::QueueFull;
use crate::raft::group::{GroupStatus, RaftGroup};
use crate::raft::replication::GroupReplication;

/// A group on this node. Clones are handles of the same group.
///
/// Read its [`GroupEvents`](crate::GroupEvents) continuously: they carry every committed entry. Commands go the other
/// way, through [`propose`](Group::propose).
#[derive(Clone)]
pub struct Group {
    proposals: Arc<Proposals>,
    raft: RaftGroup,
}

impl Group {
    pub(crate) fn new(proposals: Arc<Proposals>, raft: RaftGroup) -> Group {
        Group { proposals, raft }
    }

    pub(crate) fn raft(&self) -> &RaftGroup {
        &self.raft
    }

    pub fn id(&self) -> GroupId {
        self.proposals.group
    }

    /// This node's id, the `origin` of the commands proposed here.
    pub fn node(&self) -> NodeId {
        self.proposals.node
    }

    /// Rises at every start of this node, and when the group returns to it.
    pub fn incarnation(&self) -> u64 {
        self.proposals.incarnation
    }

    /// Proposes a command to the current leader; never blocks. One event tells the outcome: `Committed` with this
    /// node's id, incarnation and `ticket` in it, `Failed`, or `Lost`. A ticket names one command of this incarnation
    /// and must not be used again. A command above `NodeLimits::entry_bytes` is `Failed`.
    pub fn propose(&self, ticket: u64, command: Bytes) -> Result<(), QueueFull> {
        self.propose_with(ticket, command, Urgency::Immediate)
    }

    /// As [`Self::propose`], with a hint whether the command may wait for the entry of another command.
    pub fn propose_with(&self, ticket: u64, command: Bytes, urgency: Urgency) -> Result<(), QueueFull> {
        self.proposals.propose(ticket, command, urgency)
    }

    /// Removes the entries up to `upto`, which the consumer has received, and all older snapshots from the files of this node: within
    /// seconds, or some minutes after the last erasure. Call it again after each start and each `Restore`.
    pub fn erase(&self, upto: u64) {
        self.raft.erase(upto);
    }

    /// Begins erasures without a pause from now on, because the node stops. They need the consumer's `Capture`.
    pub fn hurry_erasure(&self) {
        self.raft.hurry_erasure();
    }

    /// Returns whether all erasures are complete.
    pub fn is_erased(&self) -> bool {
        self.raft.is_erased()
    }

    /// Writes a snapshot with all entries that are applied now. The call never returns unless the consumer answers its `Capture`.
    pub async fn write_snapshot(&self) {
        // A group that has stopped writes none.
        let _ = self.raft.snapshot_upto(self.raft.status().applied).await;
    }

    /// Returns whether the group has moved away from this node. Its events end then, and [`Node::next_group`](crate::Node::next_group)
    /// returns it anew if it comes back.
    pub fn has_left(&self) -> bool {
        self.raft.has_left()
    }

    pub fn status(&self) -> GroupStatus {
        self.raft.status()
    }

    pub fn replication(&self) -> GroupReplication {
        self.raft.replication()
    }

    /// Returns the present voters according to this node's log; during a change of voters, those of both sets.
    pub fn voters(&self) -> Vec<NodeId> {
        self.raft.members().voters.into_iter().flatten().collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Estimates the group's time: the leader's last stamp plus the monotonic time since. Before the first message of a leader it comes
    /// from the wall clocks.
    pub fn now(&self) -> Stamp {
        self.raft.clock().estimate()
    }

    /// Returns the group's time if it comes from a leader.
    pub fn leaders_time(&self) -> Option<Stamp> {
        self.raft.clock().synced()
    }

    /// Returns the time of a majority of the managers' wall clocks, in milliseconds since the Unix epoch.
    pub fn wall_time(&self) -> u64 {
        self.raft.clock().wall_time()
    }

    /// Returns the time up to which this node has every entry, if it is a standby.
    pub fn complete_until(&self) -> Option<Stamp> {
        self.raft.is_standby().then(|| self.raft.clock().complete_until())
    }

    pub fn is_leader(&self) -> bool {
        self.raft.is_leader()
    }

    /// Returns until when a consumer that has handled all entries up to `applied` may act on what this node owns:
    /// before that, no other leader can have given it away. On this machine's monotonic clock; `None` without a
    /// lease.
    pub fn lease_until(&self, applied: u64) -> Option<Instant> {
        self.raft.leader_state().lease_until(applied).map(Into::into)
    }

    /// Returns whether this node leads in `term` and has the lease, so that no other node leads the slots that the consumer has.
    pub fn leads_with_lease(&self, term: u64) -> bool {
        let state = self.raft.leader_state();
        let progress = self.raft.progress();
        // An earlier leader may have written a split.
        state.lease_until(progress.applied()).is_some()
            && state.has_performed(progress.announced_child())
            && state.leads_with_lease(term)
    }

    /// Returns for how long after this node has applied an entry another node may still have a lease without that entry.
    pub fn lease_length(&self) -> Duration {
        self.raft.leader_state().lease_length()
    }

    /// Returns `None` unless this node leads. Take from a member what it owns only when its lease has `Ended`.
    pub fn leading(&self) -> Option<Leading> {
        self.raft.leader_state().leading()
    }
}
