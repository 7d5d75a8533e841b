//! The events of a group for its consumer, in order: committed entries, outcomes of its own commands, snapshots,
//! leadership.

use std::any::Any;
use std::collections::VecDeque;
use std::fmt;

use bytes::Bytes;
use placement::{NodeId, Split};
use tokio::sync::{mpsc, oneshot};

use crate::clocks::Stamp;

/// The consumer's end of a group. The channel is bounded: if the consumer stops reading, the group stops applying
/// entries.
pub struct GroupEvents {
    /// The events from the start of the group, when it had no consumer. They are at most the log since the last snapshot.
    buffered: VecDeque<GroupEvent>,
    receiver: mpsc::Receiver<GroupEvent>,
}

#[derive(Debug)]
pub enum GroupEvent {
    /// The next entry of the log; it has no commands if it is Raft's own or only records the time. Every node receives every entry once, in
    /// order, from the position of its last `Restore` on. The same ticket may come again, in this entry or a later
    /// one, because a command is proposed again after a leader fails: execute the first and ignore the others.
    Committed(CommittedEntry),
    /// The command was not committed and never will be.
    Failed { ticket: u64 },
    /// The command's outcome is unknown; it may still be committed later.
    Lost { ticket: u64 },
    /// Replace the whole state by this snapshot, which was on the disk at the start or came from the leader.
    Restore { index: u64, chunks: Vec<Bytes> },
    /// The first event of a group that this node has just split off: take the state that the parent's consumer gave to its [`SplitReply`].
    Inherit { index: u64, state: InheritedState },
    /// Capture the state as of the last entry received, as a copy-on-write image, and reply at once.
    Capture(CaptureReply),
    /// The next entry, after which some slots belong to a new group. In one step, because the entry can renew the lease: apply it, remove the
    /// state of these slots, and reply with the first state of that group. Refuse later commands for them.
    /// [`Node::next_group`](crate::Node::next_group) then returns the group, unless it is open already.
    Split { entry: CommittedEntry, split: Split, reply: SplitReply },
    /// The leader changed. `mine`: this node leads.
    Leadership { leader: Option<NodeId>, mine: bool },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedEntry {
    pub index: u64,
    /// The Raft term of the leader that wrote the entry; never below that of an earlier entry.
    pub term: u64,
    pub stamp: Stamp,
    pub commands: Vec<Submitted>,
}

/// A command and its origin. `ticket` is unique within one incarnation of the origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Submitted {
    pub origin: NodeId,
    pub incarnation: u64,
    pub ticket: u64,
    pub command: Bytes,
}

/// Encodes the captured state as the chunks of a snapshot file. Each chunk is made when it is written, on a thread
/// that may block.
pub type SnapshotChunks = Box<dyn Iterator<Item = Bytes> + Send>;

/// Send the captured state with it. If it is dropped, no snapshot is written this time and the log is not shortened.
pub struct CaptureReply(oneshot::Sender<SnapshotChunks>);

/// The state of a new group, in a type that only the consumers know.
pub type InheritedState = Box<dyn Any + Send + Sync>;

/// Send the first state of the new group with it. If it is dropped, the node ends.
pub struct SplitReply(oneshot::Sender<FirstState>);

/// The first state of a new group, for its consumer and for the disk.
pub struct FirstState {
    pub state: InheritedState,
    pub chunks: SnapshotChunks,
}

impl GroupEvents {
    /// Returns the next event, or `None` once the group has stopped.
    pub async fn next(&mut self) -> Option<GroupEvent> {
        match self.buffered.pop_front() {
            None => self.receiver.recv().await,
            event => event,
        }
    }

    /// Returns an event that is already there.
    pub fn try_next(&mut self) -> Option<GroupEvent> {
        self.buffered.pop_front().or_else(|| self.receiver.try_recv().ok())
    }

    /// Runs work that may send more events than the channel holds, before the group has a consumer.
    pub(crate) async fn buffer_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                biased;
                result = &mut work => return result,
                Some(event) = self.receiver.recv() => self.buffered.push_back(event),
            }
        }
    }
}

impl SplitReply {
    /// `chunks` must encode `state` as it is at this moment.
    pub fn send(self, state: InheritedState, chunks: SnapshotChunks) {
        // If the node has stopped, the state is not needed.
        let _ = self.0.send(FirstState { state, chunks });
    }
}

impl fmt::Debug for SplitReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SplitReply")
    }
}

impl CaptureReply {
    pub fn send(self, encode: SnapshotChunks) {
        // If the group has stopped, the state is not needed.
        let _ = self.0.send(encode);
    }
}

impl fmt::Debug for CaptureReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CaptureReply")
    }
}

pub(crate) fn channel(capacity: usize) -> (mpsc::Sender<GroupEvent>, GroupEvents) {
    let (sender, receiver) = mpsc::channel(capacity.max(1));
    (sender, GroupEvents { buffered: VecDeque::new(), receiver })
}

pub(crate) fn capture() -> (CaptureReply, oneshot::Receiver<SnapshotChunks>) {
    let (sender, receiver) = oneshot::channel();
    (CaptureReply(sender), receiver)
}

pub(crate) fn first_state() -> (SplitReply, oneshot::Receiver<FirstState>) {
    let (sender, receiver) = oneshot::channel();
    (SplitReply(sender), receiver)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[tokio::test]
    async fn buffered_events_keep_their_order_and_may_exceed_the_channel() {
        let (sender, mut events) = channel(1);
        let send = async {
            for ticket in 0..3 {
                sender.send(GroupEvent::Lost { ticket }).await.unwrap();
            }
        };

        events.buffer_during(send).await;

        for sent in 0..3 {
            assert_matches!(events.next().await, Some(GroupEvent::Lost { ticket }) if ticket == sent);
        }
    }
}
