//! The commands of this node on their way into the log.
//!
//! `pending_proposals` keeps them until their outcome is known; `groups::forwarder` takes them from there.

pub mod pending_proposals;

use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use parking_lot::Mutex;
use placement::{GroupId, NodeId};
use proto::v1::LogItem;
use tokio::sync::{AcquireError, Notify, Semaphore, SemaphorePermit};
use tokio::time::Instant;

use crate::config::NodeLimits;
use crate::events::CommittedEntry;
use crate::metrics::GroupMetrics;
use crate::propose::pending_proposals::QueueFull;
use pending_proposals::{PendingProposals, ProposalTimeouts, SentCommand, Uncommitted};

/// A group's commands of this node, shared by the consumer, the forwarder and the applier.
pub struct Proposals {
    pub group: GroupId,
    pub node: NodeId,
    pub incarnation: u64,
    pub metrics: GroupMetrics,
    /// This leader has accepted commands that are not applied yet, so its log may still grow.
    pub is_writing: AtomicBool,
    entry_bytes: usize,
    pending: Mutex<PendingProposals>,
    /// Free bytes in the leader's queue.
    room: Semaphore,
    waiting: Notify,
}

impl Proposals {
    pub fn new(group: GroupId, node: NodeId, incarnation: u64, limits: &NodeLimits) -> Proposals {
        let timeouts = ProposalTimeouts {
            leaderless_wait: limits.leaderless_wait,
            repropose_after: limits.repropose_after,
            give_up: limits.give_up,
        };
        Proposals {
            group,
            node,
            incarnation,
            metrics: GroupMetrics::new(group),
            is_writing: AtomicBool::new(false),
            entry_bytes: limits.entry_bytes,
            pending: Mutex::new(PendingProposals::new(limits.proposals, limits.proposal_bytes, timeouts)),
            waiting: Notify::new(),
            room: Semaphore::new(limits.proposal_bytes),
        }
    }

    pub fn propose(&self, ticket: u64, command: Bytes) -> Result<(), QueueFull> {
        let proposed = match command.len() {
            len if len > self.entry_bytes => self.pending.lock().reject(ticket),
            _ => self.pending.lock().propose(ticket, command, Instant::now()),
        };
        match proposed {
            Ok(()) => self.waiting.notify_one(),
            Err(QueueFull) => self.metrics.proposals_refused.increment(1),
        }
        proposed
    }

    /// Ends the commands of this node that the committed entry contains.
    pub fn committed(&self, entry: &CommittedEntry) {
        let mut pending = self.pending.lock();
        for command in &entry.commands {
            if command.origin == self.node && command.incarnation == self.incarnation {
                pending.committed(command.ticket);
            }
        }
        self.metrics.proposals_open.set(pending.len() as f64);
    }

    /// Returns whether a command from this time or earlier has no outcome yet.
    pub fn has_pending_from(&self, time: Instant) -> bool {
        self.pending.lock().oldest().is_some_and(|since| since <= time)
    }

    /// Waits for this many free bytes in the leader's queue. The caller must `forget` the permit when it fills them.
    pub async fn reserve_room(&self, batch: &[LogItem]) -> Result<SemaphorePermit<'_>, AcquireError> {
        self.room.acquire_many(bytes(batch)).await
    }

    /// Frees the bytes of commands that have left the leader's queue.
    pub fn release_room<'a>(&self, items: impl IntoIterator<Item = &'a LogItem>) {
        self.room.add_permits(bytes(items) as usize);
    }

    /// Returns once a command may be waiting.
    pub async fn wait(&self) {
        self.waiting.notified().await;
    }

    pub fn has_waiting(&self) -> bool {
        self.pending.lock().has_waiting()
    }

    pub fn take(&self, max_commands: usize, max_bytes: usize) -> Vec<SentCommand> {
        self.pending.lock().take(max_commands, max_bytes, Instant::now())
    }

    pub fn refused(&self, batch: &[SentCommand]) {
        self.pending.lock().refused(batch);
    }

    pub fn unanswered(&self, batch: &[SentCommand]) {
        self.pending.lock().unanswered(batch);
    }

    pub fn leader_changed(&self) {
        self.pending.lock().leader_changed();
    }

    pub fn tick(&self) -> Vec<Uncommitted> {
        let mut pending = self.pending.lock();
        let ended = pending.tick(Instant::now());
        self.metrics.proposals_open.set(pending.len() as f64);
        ended
    }
}

fn bytes<'a>(items: impl IntoIterator<Item = &'a LogItem>) -> u32 {
    items.into_iter().map(|item| item.command.len() as u32).sum()
}
