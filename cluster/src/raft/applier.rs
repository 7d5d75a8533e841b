//! The state machine of openraft: forwards committed entries to the group's consumer, and reads and writes snapshot
//! files.
//!
//! The consumer holds the state. Here are only the position up to which it was informed, and the members at that
//! position. If a snapshot cannot be written, the group continues with a longer log and tries again.
//!
//! After a split no snapshot is written until the split has ended, and until this node has a snapshot of the new group. So the log keeps
//! the entry from which each member makes that group.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use openraft::storage::{RaftStateMachine, Snapshot as RaftSnapshot};
use openraft::{EntryPayload, OptionalSend, RaftLogReader, RaftSnapshotBuilder, StorageIOError};
use parking_lot::Mutex;
use placement::{GroupId, NodeId, Split, Topology};
use proto::v1::SnapshotHeader;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::Instant;
use tracing::{error, info};

use super::group_log::GroupLog;
use super::wire::{self, Malformed};
use super::{
    LogId, Membership, Payload, RaftEntry, SnapshotMeta, StorageError, StoredMembership, TypeConfig, next,
};
use crate::clocks::{SharedClock, Stamp};
use crate::config::NodeLimits;
use crate::entry;
use crate::events::{self, CommittedEntry, FirstState, GroupEvent, InheritedState, SnapshotChunks};
use crate::machine;
use crate::planted::Planted;
use crate::propose::Proposals;
use crate::random::SeededRandom;
use crate::snapshots::format::{Snapshot, SnapshotError};
use crate::snapshots::{SnapshotData, Snapshots, pace};

/// Pause after a snapshot could not be written.
const RETRY_AFTER: Duration = Duration::from_secs(5);
/// Applying an entry takes about as long as applying this many bytes of commands, besides its own commands.
const ENTRY_COST: u64 = 1024;
/// Applying a byte of commands takes about as long as reading this many bytes of a snapshot.
const COMMAND_COST: u64 = 4;
/// A snapshot is delayed by up to a second for this many bytes, which is eight times as long as writing them takes.
const STAGGERED_PER_SECOND: u64 = 4 << 20;
const MAX_STAGGER: Duration = Duration::from_secs(120);
/// A consumer has a backlog if its queue has not been empty for this time.
const BACKLOG_AFTER: Duration = Duration::from_secs(1);

pub struct Applier {
    proposals: Arc<Proposals>,
    snapshots: Arc<Snapshots>,
    clock: SharedClock,
    events: mpsc::Sender<GroupEvent>,
    progress: Arc<Progress>,
    snapshot_every: u64,
    snapshot_bytes: u64,
    position: Position,
    since_snapshot: Tail,
    splits: SplitLink,
}

/// Connects the splits in a log with the node.
#[derive(Clone)]
pub struct SplitLink {
    /// Has at most one element for each group.
    pub children: mpsc::UnboundedSender<NewChild>,
    pub topology: watch::Receiver<Arc<Topology>>,
}

/// A group that a split has made.
pub struct NewChild {
    pub id: GroupId,
    pub parent: GroupId,
    /// The entry of the split.
    pub index: u64,
    /// The result of [`Snapshots::pin`] at the parent.
    pub is_parent_pinned: bool,
    /// Of the first snapshot.
    pub header: SnapshotHeader,
    pub first_state: oneshot::Receiver<FirstState>,
}

/// The log since the last snapshot, which a start applies again.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Tail {
    entries: u64,
    /// Uncompressed bytes of commands.
    bytes: u64,
    /// The log time of the next snapshot, once this part of the log is long enough for one.
    snapshot_at: Option<u64>,
}

/// The position up to which entries were handed to the consumer.
#[derive(Default)]
pub struct Progress {
    applied: AtomicU64,
    advanced: Notify,
    /// See [`Position::last_child`]. It advances after the [`NewChild`] was sent.
    last_child: AtomicU32,
    split_index: AtomicU64,
    /// The child of the last [`GroupEvent::Split`] since the start.
    announced_child: AtomicU32,
    /// The members as of `applied`. Set before that advances.
    members: Mutex<Arc<Membership>>,
    /// Notified when the log since the last snapshot is long enough for another one.
    pub snapshot_due: Notify,
    /// A backup, an erasure or a split waits for a snapshot, so it is written at full speed.
    pub is_snapshot_awaited: AtomicBool,
    /// The last entry of the newest snapshot that this node has begun to write.
    pub snapshot_begun: watch::Sender<Option<LogId>>,
    /// The consumer's queue, and when the applier last found it empty.
    queue: Mutex<Option<(mpsc::WeakSender<GroupEvent>, Instant)>>,
}

#[derive(Clone, Default)]
struct Position {
    last: Option<LogId>,
    members: StoredMembership,
    stamp: Stamp,
    /// The newest group that was split from this one, and the entry of that split; 0 before the first.
    last_child: u32,
    split_index: u64,
}

/// Writes the state at a position to a snapshot file.
pub struct SnapshotBuilder {
    proposals: Arc<Proposals>,
    snapshots: Arc<Snapshots>,
    progress: Arc<Progress>,
    position: Position,
    capture: oneshot::Receiver<SnapshotChunks>,
    topology: watch::Receiver<Arc<Topology>>,
}

#[derive(Debug, thiserror::Error)]
enum NotBuilt {
    #[error("the consumer did not capture its state")]
    NoSnapshot,
    #[error("encoding the state failed")]
    Encoding,
    #[error("no thread for it: {0}")]
    NoThread(#[from] io::Error),
    #[error(transparent)]
    File(#[from] SnapshotError),
}

impl Tail {
    /// Returns whether applying this part of the log again takes at least as long as reading a snapshot of this size. A snapshot
    /// after a fixed part of the log would cost more the larger the state is.
    fn is_worth(self, snapshot_bytes: u64) -> bool {
        COMMAND_COST * (self.bytes + ENTRY_COST * self.entries) >= snapshot_bytes
    }
}

/// Returns for how many milliseconds a node delays the snapshot that follows `last_bytes` at `last_index`. Writing a large snapshot takes
/// seconds of CPU time and slows the disk. All replicas have the same log, so they would write at once, and no fast majority would be left.
fn stagger(node: NodeId, last_index: u64, last_bytes: u64) -> u64 {
    let max_seconds = (last_bytes / STAGGERED_PER_SECOND).min(MAX_STAGGER.as_secs());
    1_000 * SeededRandom::new(node.0.wrapping_add(last_index)).below(max_seconds + 1)
}

fn is_empty(events: &mpsc::Sender<GroupEvent>) -> bool {
    events.capacity() == events.max_capacity()
}

impl Progress {
    /// Returns the index of the last entry handed over; 0 before the first.
    pub fn applied(&self) -> u64 {
        self.applied.load(Ordering::Acquire)
    }

    /// Returns the last applied members; `None` until the entry at `index` is applied.
    pub fn members_if_applied(&self, index: u64) -> Option<Arc<Membership>> {
        (index <= self.applied()).then(|| self.members.lock().clone())
    }

    /// Returns whether the state is from after the split that made this group.
    pub fn has_split_off(&self, child: GroupId) -> bool {
        self.last_child.load(Ordering::Acquire) >= child.0
    }

    pub fn announced_child(&self) -> GroupId {
        GroupId(self.announced_child.load(Ordering::Relaxed))
    }

    /// Returns the entry of the last split; 0 before the first.
    pub fn split_index(&self) -> u64 {
        self.split_index.load(Ordering::Relaxed)
    }

    /// Returns whether the consumer is far behind, as while it reads a large snapshot. Such a node has the whole log, but as the leader it
    /// would commit nothing once the consumer's queue is full.
    pub fn has_backlog(&self) -> bool {
        let queue = self.queue.lock();
        let Some((events, empty_at)) = &*queue else { return false };
        empty_at.elapsed() >= BACKLOG_AFTER && events.upgrade().is_some_and(|events| !is_empty(&events))
    }

    fn set_last_split(&self, position: &Position) {
        self.split_index.store(position.split_index, Ordering::Relaxed);
        self.last_child.store(position.last_child, Ordering::Release);
    }

    fn set_members(&self, members: &StoredMembership) {
        *self.members.lock() = Arc::new(members.membership().clone());
    }

    fn advance(&self, applied: u64) {
        self.applied.store(applied, Ordering::Release);
        self.advanced.notify_waiters();
    }

    /// Waits until `enough` accepts the position.
    pub async fn reaches(&self, enough: impl Fn(u64) -> bool) {
        loop {
            let advanced = self.advanced.notified();
            if enough(self.applied()) {
                return;
            }
            advanced.await;
        }
    }
}

impl Applier {
    /// `chunks` are those of the current snapshot; the consumer receives them first.
    pub async fn new(
        proposals: Arc<Proposals>,
        snapshots: Arc<Snapshots>,
        chunks: Vec<Bytes>,
        clock: SharedClock,
        events: mpsc::Sender<GroupEvent>,
        splits: SplitLink,
        limits: &NodeLimits,
    ) -> Result<Applier, Malformed> {
        let mut applier = Applier {
            proposals,
            snapshots,
            clock,
            events,
            progress: Arc::default(),
            snapshot_every: limits.snapshot_every,
            snapshot_bytes: limits.snapshot_bytes,
            position: Position::default(),
            since_snapshot: Tail::default(),
            splits,
        };
        if let Some(snapshot) = applier.snapshots.current() {
            let position = Position::of(&snapshot.header)?;
            // If the consumer has ended already, the first entry fails.
            let _ = applier.restore(position, chunks).await;
        }
        Ok(applier)
    }

    pub fn progress(&self) -> Arc<Progress> {
        self.progress.clone()
    }

    /// Begins with the state that the parent has split off. Call it before openraft starts.
    pub async fn inherit(&mut self, header: &SnapshotHeader, state: InheritedState) -> Result<(), Malformed> {
        let index = self.jump_to(Position::of(header)?);
        // If the consumer has ended already, the first entry fails.
        let _ = self.send(GroupEvent::Inherit { index, state }).await;
        Ok(())
    }

    /// Applies the log up to the last of its splits that has made one of these groups, which are given with their entries. Call it before
    /// openraft starts.
    ///
    /// These entries are committed, because this node has applied them before. A leader might never report that: it may have purged them,
    /// or the group may have moved away.
    pub async fn replay_splits(
        &mut self,
        mut log: GroupLog,
        children: &BTreeMap<GroupId, u64>,
    ) -> Result<(), StorageError> {
        for (&child, &index) in children {
            let entry = log.limited_get_log_entries(index, index + 1).await?.pop();
            if entry.and_then(child_of) != Some(child) || Planted::SplitNotReplayed.is_on() {
                continue;
            }
            info!(group = %self.proposals.group, %child, "Repeating a split whose snapshot was not written");
            while next(self.position.last) <= index {
                let entries = log.limited_get_log_entries(next(self.position.last), index + 1).await?;
                self.apply(entries).await?;
            }
        }
        Ok(())
    }

    async fn restore(&mut self, position: Position, chunks: Vec<Bytes>) -> Result<(), StorageError> {
        let index = self.jump_to(position);
        self.send(GroupEvent::Restore { index, chunks }).await
    }

    /// Returns the index of the position.
    fn jump_to(&mut self, position: Position) -> u64 {
        let index = position.last.map_or(0, |id| id.index);
        self.clock.note_applied(position.stamp);
        self.progress.set_members(&position.members);
        self.progress.set_last_split(&position);
        self.progress.advance(index);
        self.since_snapshot = Tail::default();
        self.position = position;
        index
    }

    async fn forward_entry(&mut self, log_id: LogId, bytes: Bytes) -> Result<(), StorageError> {
        let entry = entry::decode(log_id.leader_id.term, log_id.index, bytes);
        let (entry, split) = entry.map_err(|error| StorageIOError::apply(log_id, &error))?;
        let bytes = entry.commands.iter().map(|submitted| submitted.command.len() as u64);
        self.since_snapshot.bytes += bytes.sum::<u64>();
        self.position.stamp = entry.stamp;
        self.clock.note_applied(entry.stamp);
        self.proposals.committed(&entry);
        self.proposals.metrics.entries_applied.increment(1);
        // A leader repeats a split until it has applied it.
        match split.filter(|split| split.child.0 > self.position.last_child) {
            Some(split) => self.split(entry, split).await,
            None => self.send(GroupEvent::Committed(entry)).await,
        }
    }

    /// The new group has the members and the time of this one, and its log continues above the entry.
    async fn split(&mut self, entry: CommittedEntry, split: Split) -> Result<(), StorageError> {
        let id = split.child;
        let index = entry.index;
        // Term 0 is before the first election, so every leader's entries come after it.
        let last = Some(LogId { index, ..LogId::default() });
        let members = StoredMembership::new(last, self.position.members.membership().clone());
        let header =
            Position { last, members, stamp: self.position.stamp, ..Position::default() }.header(id.0);
        let (reply, first_state) = events::first_state();
        let is_parent_pinned = self.snapshots.pin(index);
        (self.position.last_child, self.position.split_index) = (id.0, index);
        self.progress.announced_child.store(id.0, Ordering::Relaxed);
        self.send(GroupEvent::Split { entry, split, reply }).await?;
        let parent = self.proposals.group;
        // Without a receiver the node is stopping.
        let _ =
            self.splits.children.send(NewChild { id, parent, index, is_parent_pinned, header, first_state });
        self.progress.set_last_split(&self.position);
        Ok(())
    }

    /// Forwards an entry without commands, so that the consumer knows its position.
    async fn forward_blank(&self, log_id: LogId) -> Result<(), StorageError> {
        let index = log_id.index;
        let term = log_id.leader_id.term;
        let entry = CommittedEntry { index, term, stamp: self.position.stamp, commands: Vec::new() };
        self.send(GroupEvent::Committed(entry)).await
    }

    fn is_snapshot_due(&mut self) -> bool {
        // A failed snapshot is repeated.
        if self.snapshots.failure().is_some() {
            return true;
        }
        let tail = &mut self.since_snapshot;
        let is_long = tail.entries >= self.snapshot_every || tail.bytes > self.snapshot_bytes;
        // The size of the state is unknown while the first snapshot is being written.
        if !is_long || self.snapshots.lacks_first() {
            return false;
        }
        let (index, bytes) = self.snapshots.current().map_or((0, 0), |last| (last.index(), last.bytes));
        if !tail.is_worth(bytes) {
            return false;
        }
        let now = self.position.stamp.log;
        now >= *tail.snapshot_at.get_or_insert_with(|| now + stagger(self.proposals.node, index, bytes))
    }

    async fn send(&self, event: GroupEvent) -> Result<(), StorageError> {
        if is_empty(&self.events) {
            *self.progress.queue.lock() = Some((self.events.downgrade(), Instant::now()));
        }
        let sent = match self.events.try_send(event) {
            Err(TrySendError::Full(event)) => {
                self.proposals.metrics.events_full.increment(1);
                self.events.send(event).await.map_err(drop)
            }
            sent => sent.map_err(drop),
        };
        sent.map_err(|_| StorageIOError::write_state_machine(&Gone).into())
    }
}

impl RaftStateMachine<TypeConfig> for Applier {
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        Ok((self.position.last, self.position.members.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<()>, StorageError>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut results = Vec::new();
        for entry in entries {
            match entry.payload {
                EntryPayload::Blank => self.forward_blank(entry.log_id).await?,
                EntryPayload::Normal(Payload(bytes)) => self.forward_entry(entry.log_id, bytes).await?,
                EntryPayload::Membership(members) => {
                    self.position.members = StoredMembership::new(Some(entry.log_id), members);
                    self.progress.set_members(&self.position.members);
                    self.forward_blank(entry.log_id).await?;
                }
            }
            self.position.last = Some(entry.log_id);
            self.progress.advance(entry.log_id.index);
            self.since_snapshot.entries += 1;
            results.push(());
        }
        if self.is_snapshot_due() {
            self.since_snapshot = Tail::default();
            self.progress.snapshot_due.notify_one();
        }
        Ok(results)
    }

    /// Requests the capture here, between two entries; the builder waits for it in parallel.
    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let (reply, capture) = events::capture();
        self.since_snapshot = Tail::default();
        self.progress.snapshot_begun.send_replace(self.position.last);
        // If the consumer has ended, the reply is dropped with the event, and the builder fails.
        let _ = self.events.send(GroupEvent::Capture(reply)).await;
        SnapshotBuilder {
            proposals: self.proposals.clone(),
            snapshots: self.snapshots.clone(),
            progress: self.progress.clone(),
            position: self.position.clone(),
            capture,
            topology: self.splits.topology.clone(),
        }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<SnapshotData>, StorageError> {
        let data = self.snapshots.receive();
        Ok(Box::new(data.map_err(|error| StorageIOError::write_snapshot(None, &error))?))
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: Box<SnapshotData>,
    ) -> Result<(), StorageError> {
        let failed = |error: &(dyn std::error::Error + 'static)| -> StorageError {
            StorageIOError::write_snapshot(Some(meta.signature()), openraft::AnyError::from_dyn(error, None))
                .into()
        };
        let snapshots = self.snapshots.clone();
        let adopted = machine::blocking(move || snapshots.adopt(*data)).await;
        let adopted = adopted.map_err(|error| failed(&error))?;
        let (snapshot, chunks) = adopted.map_err(|error| failed(&error))?;
        let position = Position::of(&snapshot.header).map_err(|error| failed(&error))?;
        info!(group = %self.proposals.group, index = snapshot.index(), bytes = snapshot.bytes, "Installed a snapshot");
        self.proposals.metrics.snapshots_installed.increment(1);
        self.restore(position, chunks).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<RaftSnapshot<TypeConfig>>, StorageError> {
        let snapshot = match (self.snapshots.header(), self.snapshots.current()) {
            (_, Some(snapshot)) => as_raft(&snapshot),
            // openraft requires a snapshot for a purged log. A leader that sends this one tries again after the refusal.
            (Some(first), None) => with_data(&first, SnapshotData::empty()),
            (None, None) => return Ok(None),
        };
        Ok(Some(snapshot.map_err(|error| StorageIOError::read_snapshot(None, &error))?))
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    async fn build_snapshot(&mut self) -> Result<RaftSnapshot<TypeConfig>, StorageError> {
        let proposals = self.proposals.clone();
        let group = proposals.group;
        let metrics = &proposals.metrics;
        let started = Instant::now();
        let built = self.build().await;
        self.progress.is_snapshot_awaited.store(false, Ordering::Relaxed);
        let failure = match built {
            Ok(snapshot) => {
                self.snapshots.forget_failure();
                metrics.snapshots_written.increment(1);
                metrics.snapshot_seconds.record(started.elapsed());
                metrics.snapshot_bytes.set(snapshot.bytes as f64);
                info!(%group, index = snapshot.index(), bytes = snapshot.bytes, "Wrote a snapshot");
                return as_raft(&snapshot)
                    .map_err(|error| StorageIOError::write_snapshot(None, &error).into());
            }
            Err(failure) => failure,
        };
        metrics.snapshots_failed.increment(1);
        error!(%group, %failure, "Cannot write a snapshot; the log is kept");
        self.snapshots.fail(failure.to_string());
        // The next entry requests another one.
        tokio::time::sleep(RETRY_AFTER).await;
        match self.snapshots.current().as_ref().map(as_raft) {
            Some(Ok(snapshot)) => Ok(snapshot),
            // openraft ignores a snapshot that is not newer than the known one.
            _ => {
                Ok(RaftSnapshot { meta: SnapshotMeta::default(), snapshot: Box::new(SnapshotData::empty()) })
            }
        }
    }
}

impl SnapshotBuilder {
    async fn build(&mut self) -> Result<Snapshot, NotBuilt> {
        let chunks = (&mut self.capture).await.map_err(|_| NotBuilt::NoSnapshot)?;
        let child = GroupId(self.position.last_child);
        let has_ended = |topology: &Arc<Topology>| topology.parents.contains_key(&child);
        if child.0 > 0 {
            self.topology.wait_for(has_ended).await.map_err(|_| NotBuilt::NoSnapshot)?;
        }
        if !Planted::PinnedParentSnapshots.is_on() {
            self.snapshots.unpinned_upto(self.position.split_index).await;
        }
        let snapshots = self.snapshots.clone();
        let header = self.position.header(self.proposals.group.0);
        let progress = self.progress.clone();
        let chunks = pace::slowly(chunks, move || progress.is_snapshot_awaited.load(Ordering::Relaxed));
        let (done, written) = oneshot::channel();
        // If the receiver is gone, the node is being stopped.
        machine::in_background("snapshot", move || drop(done.send(snapshots.write(header, chunks))))?;
        Ok(written.await.map_err(|_| NotBuilt::Encoding)??)
    }
}

impl Position {
    fn of(header: &SnapshotHeader) -> Result<Position, Malformed> {
        Ok(Position {
            last: header.last.map(wire::read_log_id),
            members: wire::read_stored_members(header.members.clone())?,
            stamp: Stamp::new(header.stamp_ms, header.calendar),
            last_child: header.last_child,
            split_index: header.split_index,
        })
    }

    fn header(&self, group: u32) -> SnapshotHeader {
        SnapshotHeader {
            group,
            last: self.last.as_ref().map(wire::log_id),
            members: Some(wire::stored_members(&self.members)),
            stamp_ms: self.stamp.log,
            calendar: self.stamp.calendar.recorded(),
            chunks: 0,
            snapshot_id: self.last.map_or_else(String::new, |id| id.to_string()),
            last_child: self.last_child,
            split_index: self.split_index,
        }
    }
}

#[cfg(test)]
impl SplitLink {
    /// For a log without a node.
    pub fn unused() -> SplitLink {
        SplitLink { children: mpsc::unbounded_channel().0, topology: watch::channel(Arc::default()).1 }
    }
}

/// Returns a snapshot file as openraft's type.
pub fn as_raft(snapshot: &Snapshot) -> Result<RaftSnapshot<TypeConfig>, Malformed> {
    with_data(&snapshot.header, SnapshotData::of(snapshot))
}

fn with_data(header: &SnapshotHeader, data: SnapshotData) -> Result<RaftSnapshot<TypeConfig>, Malformed> {
    let position = Position::of(header)?;
    let meta = SnapshotMeta {
        last_log_id: position.last,
        last_membership: position.members,
        snapshot_id: header.snapshot_id.clone(),
    };
    Ok(RaftSnapshot { meta, snapshot: Box::new(data) })
}

/// Returns the group that an entry splits off.
fn child_of(entry: RaftEntry) -> Option<GroupId> {
    let EntryPayload::Normal(Payload(bytes)) = entry.payload else { return None };
    let (_, split) = entry::decode(entry.log_id.leader_id.term, entry.log_id.index, bytes).ok()?;
    Some(split?.child)
}

#[derive(Debug, thiserror::Error)]
#[error("the consumer of the group has ended")]
struct Gone;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_waits_until_the_log_since_the_last_one_has_its_cost() {
        let tail = Tail { entries: 10_000, bytes: 3 << 20, snapshot_at: None };

        assert!(tail.is_worth(0) && tail.is_worth(20 << 20));
        assert!(!tail.is_worth(400 << 20));
        assert!(Tail { bytes: 100 << 20, ..tail }.is_worth(400 << 20));
    }

    #[test]
    fn the_replicas_of_a_large_state_rarely_write_their_snapshots_together() {
        let apart =
            |index| stagger(NodeId(1), index, 400 << 20).abs_diff(stagger(NodeId(2), index, 400 << 20));

        let together = (0..1_000).filter(|index| apart(*index) < 5_000).count();

        assert!(together < 150, "{together}");
    }

    #[test]
    fn a_small_snapshot_is_not_delayed_and_a_huge_one_for_a_limited_time() {
        let longest = |bytes| (0..1_000).map(|index| stagger(NodeId(1), index, bytes)).max();

        assert_eq!([1 << 20, u64::MAX].map(longest), [Some(0), Some(120_000)]);
    }
}
