//! The commands of this node on their way into the log.
//!
//! `pending_proposals` keeps them until their outcome is known; `groups::forwarder` takes them from there.

pub mod pending_proposals;

use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use placement::{GroupId, NodeId, Urgency};
use tokio::sync::{Notify, Semaphore};
use tokio::time::Instant;

use crate::config::NodeLimits;
use crate::events::{CommittedEntry, Submitted};
use crate::metrics::GroupMetrics;
use crate::propose::pending_proposals::QueueFull;
use pending_proposals::{PendingProposals, ProposalTimeouts, SentCommand, Uncommitted};

/// A group's commands of this node, shared by the consumer, the proposer, the reporter and the applier.
pub struct Proposals {
    pub group: GroupId,
    pub node: NodeId,
    pub incarnation: u64,
    pub metrics: GroupMetrics,
    /// This leader has accepted commands that are not applied yet, so its log may still grow.
    pub is_writing: AtomicBool,
    /// The leader must write an entry even without a command, to record the time.
    pub records_time: AtomicBool,
    /// Free bytes in the leader's queue.
    pub queue_bytes: Semaphore,
    entry_bytes: usize,
    pending: Mutex<PendingProposals>,
    work: Notify,
    /// The last result of [`Self::next_tick`] was a time.
    has_timer: AtomicBool,
    earlier_tick: Notify,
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
            records_time: AtomicBool::new(false),
            queue_bytes: Semaphore::new(limits.proposal_bytes),
            entry_bytes: limits.entry_bytes,
            pending: Mutex::new(PendingProposals::new(limits.proposals, limits.proposal_bytes, timeouts)),
            work: Notify::new(),
            has_timer: AtomicBool::new(false),
            earlier_tick: Notify::new(),
        }
    }

    pub fn propose(&self, ticket: u64, command: Bytes, urgency: Urgency) -> Result<(), QueueFull> {
        let is_too_large = command.len() > self.entry_bytes;
        let mut pending = self.pending.lock();
        let proposed = if is_too_large {
            pending.reject(ticket)
        } else {
            pending.propose(ticket, command, urgency, Instant::now())
        };
        self.metrics.proposals_open.set(pending.len() as f64);
        drop(pending);
        proposed.inspect_err(|_| self.metrics.proposals_refused.increment(1))?;
        // The timer of an earlier command also serves this command, so a busy group sets a timer only every few seconds.
        if is_too_large || !self.has_timer.load(Ordering::Relaxed) {
            self.earlier_tick.notify_one();
        }
        self.wake_proposer();
        Ok(())
    }

    /// Ends the commands of this node that the committed entry contains.
    pub fn committed(&self, entry: &CommittedEntry) {
        let is_own =
            |command: &&Submitted| command.origin == self.node && command.incarnation == self.incarnation;
        let mut own = entry.commands.iter().filter(is_own).peekable();
        if own.peek().is_none() {
            return;
        }
        let now = Instant::now();
        let mut pending = self.pending.lock();
        for command in own {
            pending.committed(command.ticket, now);
        }
        self.metrics.proposals_open.set(pending.len() as f64);
    }

    /// Returns whether a command from this time or earlier has no outcome yet.
    pub fn has_pending_from(&self, time: Instant) -> bool {
        self.pending.lock().oldest().is_some_and(|since| since <= time)
    }

    pub fn wake_proposer(&self) {
        self.work.notify_one();
    }

    /// Returns after [`Self::wake_proposer`].
    pub async fn wait_for_work(&self) {
        self.work.notified().await;
    }

    /// Returns when [`Self::tick`] is due; `None` while no command is pending.
    pub fn next_tick(&self) -> Option<Instant> {
        let pending = self.pending.lock();
        let next = pending.next_tick(Instant::now());
        // Stored within the lock, so that `propose` sees `false` if this result lacks its command.
        self.has_timer.store(next.is_some(), Ordering::Relaxed);
        next
    }

    /// Returns when the last result of [`Self::next_tick`] is too late.
    pub async fn wait_for_earlier_tick(&self) {
        self.earlier_tick.notified().await;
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
        if pending.has_waiting() {
            self.wake_proposer();
        }
        ended
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn only_the_first_command_and_a_rejected_command_need_an_earlier_tick() {
        let limits = NodeLimits::default();
        let proposals = Proposals::new(GroupId(1), NodeId(1), 1, &limits);
        let needs_earlier_tick = |ticket, length| {
            proposals.next_tick();
            proposals.propose(ticket, vec![0; length].into(), Urgency::Immediate).unwrap();
            proposals.wait_for_earlier_tick().now_or_never().is_some()
        };

        assert!(needs_earlier_tick(1, 1));
        assert!(!needs_earlier_tick(2, 1));
        assert!(needs_earlier_tick(3, limits.entry_bytes + 1));
    }
}
