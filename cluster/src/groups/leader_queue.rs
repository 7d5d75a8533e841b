//! At the leader: the queue of commands of all nodes. The `proposer` makes log entries of them.
//!
//! `LeaderQueue` accepts a whole batch or nothing. If there is no room, a batch waits for a short time, so that a
//! busy leader serves all nodes in turn, and is refused then.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use placement::{NodeId, Split, Urgency};
use prost::Message as _;
use proto::v1::{LogItem, Proposal, ProposalUrgency, ProposeOutcome};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::entry;
use crate::propose::Proposals;
use crate::propose::pending_proposals::SentCommand;
use crate::raft::group::RaftGroup;
use crate::topology::wire;

/// How long a batch waits for room in the queue before it is refused.
const ROOM_WAIT: Duration = Duration::from_millis(300);

/// Clones share the queue.
#[derive(Clone)]
pub struct LeaderQueue(Arc<Shared>);

struct Shared {
    raft: RaftGroup,
    proposals: Arc<Proposals>,
    queue: mpsc::Sender<(LogItem, Urgency)>,
}

impl LeaderQueue {
    /// `capacity` must not be below the commands of the largest batch.
    pub fn new(
        raft: RaftGroup,
        proposals: Arc<Proposals>,
        capacity: usize,
    ) -> (LeaderQueue, mpsc::Receiver<(LogItem, Urgency)>) {
        let (queue, items) = mpsc::channel(capacity.max(1));
        (LeaderQueue(Arc::new(Shared { raft, proposals, queue })), items)
    }

    /// Adds a split of the group to the log, if this node leads. Nothing reports the outcome.
    pub async fn split(&self, split: &Split) {
        let leader_state = self.0.raft.leader_state();
        if leader_state.leading().is_none() {
            return;
        }
        leader_state.split_proposed(split.child);
        let command = wire::split(split).encode_to_vec().into();
        self.accept(entry::SPLIT_ORIGIN, 0, vec![Proposal { command, ..Proposal::default() }]).await;
    }

    /// Accepts the whole batch or nothing of it.
    pub async fn accept(&self, origin: NodeId, incarnation: u64, batch: Vec<Proposal>) -> ProposeOutcome {
        if !self.is_open() {
            return ProposeOutcome::NotLeader;
        }
        let Shared { proposals, queue, .. } = &*self.0;
        let length = length_of(batch.iter().map(|proposal| &proposal.command));
        let room = async {
            let bytes = proposals.queue_bytes.acquire_many(length).await.ok()?;
            Some((bytes, queue.reserve_many(batch.len()).await.ok()?))
        };
        let Ok(Some((bytes, places))) = timeout(ROOM_WAIT, room).await else {
            return ProposeOutcome::Full;
        };
        // The proposer returns these permits when it makes an entry of the commands.
        bytes.forget();
        proposals.is_writing.store(true, Ordering::Relaxed);
        for (place, proposal) in places.zip(batch) {
            let urgency = urgency_of(&proposal);
            let Proposal { ticket, command, .. } = proposal;
            place.send((LogItem { origin: origin.0, incarnation, ticket, command }, urgency));
        }
        proposals.wake_proposer();
        ProposeOutcome::Accepted
    }

    /// Accepts a batch of this node if that needs no wait. Does not wake the proposer, which is the caller.
    pub(super) fn try_accept_own(&self, batch: &[SentCommand]) -> bool {
        if !self.is_open() {
            return false;
        }
        let Shared { proposals, queue, .. } = &*self.0;
        let length = length_of(batch.iter().map(|sent| &sent.command));
        let Ok(bytes) = proposals.queue_bytes.try_acquire_many(length) else { return false };
        let Ok(places) = queue.try_reserve_many(batch.len()) else { return false };
        // The proposer returns these permits when it makes an entry of the commands.
        bytes.forget();
        proposals.is_writing.store(true, Ordering::Relaxed);
        for (place, sent) in places.zip(batch) {
            let item = LogItem {
                origin: proposals.node.0,
                incarnation: proposals.incarnation,
                ticket: sent.ticket,
                command: sent.command.clone(),
            };
            place.send((item, sent.urgency));
        }
        true
    }

    /// Returns whether the queue accepts commands. During a leadership transfer the log must not grow, or no other node
    /// would ever have all of it.
    fn is_open(&self) -> bool {
        self.0.raft.is_leader() && !self.0.raft.is_transferring()
    }
}

fn urgency_of(proposal: &Proposal) -> Urgency {
    match proposal.urgency() {
        ProposalUrgency::Deferred => Urgency::Deferred,
        ProposalUrgency::Unspecified => Urgency::Immediate,
    }
}

fn length_of<'a>(commands: impl Iterator<Item = &'a Bytes>) -> u32 {
    commands.map(|command| command.len() as u32).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_the_three_hints_of_version_0_5_only_the_last_lets_a_command_wait() {
        let on_wire = [0, 1, 2].map(|urgency| Proposal::decode(&[3 << 3, urgency][..]).unwrap());

        let read = on_wire.each_ref().map(urgency_of);

        assert_eq!(read, [Urgency::Immediate, Urgency::Immediate, Urgency::Deferred]);
    }
}
