//! The log of one group for openraft: appended through the writer thread, read from memory or the disk.
//!
//! The newest records stay in memory, where followers and the state machine need them. Older ones are read from the
//! disk on a thread that may block. Every record is checked at the start, so a damaged log is refused before the node
//! votes, and again at each read.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{EntryPayload, LogState, OptionalSend, RaftLogReader, StorageIOError};
use parking_lot::Mutex;
use placement::{GroupId, NodeId};

use super::disk::{Disk, Key, Write};
use super::log_view::LogView;
use super::log_writer::{Job, LogWriter};
use super::recovery::{self, BadLog};
use super::watermark::Mark;
use super::{LogId, Payload, RaftEntry, StorageError, TypeConfig, Vote, next, record, wire};
use crate::clocks::SharedClock;
use crate::entry;
use crate::machine;
use crate::planted::Planted;
use crate::snapshots::Snapshots;

/// Limit of one AppendEntries unless a single record is larger: it must arrive within a heartbeat interval.
const APPEND_BYTES: usize = 1024 * 1024;

/// Clones share the log.
#[derive(Clone)]
pub struct GroupLog(Arc<Shared>);

struct Shared {
    group: GroupId,
    disk: Arc<dyn Disk>,
    writer: LogWriter,
    clock: SharedClock,
    committed: AtomicU64,
    view: Mutex<LogView>,
    forgotten: Mutex<Option<LogId>>,
    /// The log is purged only up to the current snapshot.
    snapshots: OnceLock<Arc<Snapshots>>,
}

impl GroupLog {
    /// Reads and checks the whole log of this group; `mark` is what it must contain at least.
    pub fn open(
        group: GroupId,
        disk: Arc<dyn Disk>,
        writer: LogWriter,
        clock: SharedClock,
        mark: Mark,
    ) -> Result<GroupLog, BadLog> {
        let view = recovery::recover(&*disk, group, &clock, mark)?;
        let committed = AtomicU64::new(0);
        let view = Mutex::new(view);
        let snapshots = OnceLock::new();
        let forgotten = Mutex::new(recovery::forgotten(&*disk, group)?);
        Ok(GroupLog(Arc::new(Shared { group, disk, writer, clock, committed, view, forgotten, snapshots })))
    }

    /// Limits purges to the snapshot on the disk. Completes a purge that the last stop of the node interrupted, or
    /// that was due after a received snapshot.
    pub async fn attach(&self, snapshots: Arc<Snapshots>) -> io::Result<()> {
        let last = snapshots.header().and_then(|header| header.last).map(wire::read_log_id);
        // Set once, at the start of the group.
        let _ = self.0.snapshots.set(snapshots);
        match last.filter(|last| last.index >= next(self.last())) {
            Some(last) => self.purge_upto(last).await,
            None => self.sweep().await,
        }
    }

    pub fn disk(&self) -> &dyn Disk {
        &*self.0.disk
    }

    /// Returns the last purged record.
    pub fn purged(&self) -> Option<LogId> {
        self.0.view.lock().purged
    }

    /// Returns the last record, which may not be on the disk yet.
    pub fn last(&self) -> Option<LogId> {
        self.0.view.lock().last
    }

    /// Returns whether a log that ends with `last` has all that an earlier copy at this node had.
    pub fn covers_forgotten(&self, last: Option<LogId>) -> bool {
        last >= self.forgotten()
    }

    /// Returns the last record of an earlier copy at this node, which was removed or replaced by an older disk.
    pub fn forgotten(&self) -> Option<LogId> {
        *self.0.forgotten.lock()
    }

    pub async fn save_forgotten(&self, last: LogId) -> io::Result<()> {
        let last = {
            let mut forgotten = self.0.forgotten.lock();
            let highest = forgotten.map_or(last, |earlier| earlier.max(last));
            *forgotten = Some(highest);
            highest
        };
        let key = Key::forgotten(self.0.group);
        let write = Write::Put(key, record::encode(key, &wire::log_id(&last)));
        // openraft may be appending, so the end of the log may not be on the disk. Its next write raises the mark again.
        let mark = Mark { last: None, ..self.mark() };
        self.0.writer.save(self.0.group, vec![write], mark).await
    }

    /// Makes a leader's vote that of a candidate, before openraft reads it. Returns whether `me` was the leader.
    pub fn resign(&self, me: NodeId) -> bool {
        let mut view = self.0.view.lock();
        match &mut view.vote {
            Some(vote) if vote.leader_id.node_id == me.0 && !Planted::LeadershipResumed.is_on() => {
                std::mem::take(&mut vote.committed)
            }
            _ => false,
        }
    }

    pub fn mark(&self) -> Mark {
        self.0.view.lock().mark()
    }

    /// Returns the vote on the disk.
    pub fn vote(&self) -> Option<Vote> {
        self.0.view.lock().vote
    }

    /// Returns an index after which no record changes the members.
    pub fn last_members_index(&self) -> u64 {
        self.0.view.lock().last_members_index
    }

    /// Returns the last index that openraft committed since the start; 0 before.
    pub fn committed(&self) -> u64 {
        self.0.committed.load(Ordering::Relaxed)
    }

    /// Returns how long it takes at present until a record is on the disk.
    pub fn sync_time(&self) -> Duration {
        self.0.writer.sync_time()
    }

    /// See [`LogWriter::usual_sync_time`].
    pub fn usual_sync_time(&self) -> Duration {
        self.0.writer.usual_sync_time()
    }

    /// See [`LogWriter::busy_for`].
    pub fn disk_busy_for(&self) -> Option<Duration> {
        self.0.writer.busy_for()
    }

    /// Removes records that an interrupted purge has left.
    pub async fn sweep(&self) -> io::Result<()> {
        match self.purged() {
            Some(purged) => self.0.writer.send(Job::Purge { group: self.0.group, upto: purged.index }).await,
            None => Ok(()),
        }
    }

    /// See [`Disk::erase_step`].
    pub async fn erase_step(&self, upto: u64) -> io::Result<bool> {
        self.0.writer.erase_step(self.0.group, upto).await
    }

    /// See [`LogView::index_before`].
    pub fn index_before(&self, age_ms: u64) -> Option<u64> {
        self.0.view.lock().index_before(age_ms)
    }

    /// Returns the id of the record `index`, and the records after it that fit into an append, up to `last`. `None` if they are purged.
    pub async fn read_after(&self, index: u64, last: u64) -> Option<(LogId, Vec<RaftEntry>)> {
        let entries = self.read(index + 1, last + 1, APPEND_BYTES).await.ok()?;
        // Read second, so that a purge in between leaves no gap.
        Some((self.log_id(index).await.ok()??, entries))
    }

    async fn purge_upto(&self, upto: LogId) -> io::Result<()> {
        if let Some(snapshots) = self.0.snapshots.get().cloned() {
            machine::blocking(move || snapshots.cover(wire::log_id(&upto))).await??;
        }
        let mark = {
            let mut view = self.0.view.lock();
            view.purge(upto);
            view.mark()
        };
        let key = Key::purged(self.0.group);
        let purged = Write::Put(key, record::encode(key, &wire::log_id(&upto)));
        self.0.writer.save(self.0.group, vec![purged], mark).await?;
        self.0.writer.send(Job::Purge { group: self.0.group, upto: upto.index }).await
    }

    /// Returns the records of `start..end`, up to `max_bytes` but at least one.
    async fn read(&self, start: u64, end: u64, max_bytes: usize) -> Result<Vec<RaftEntry>, StorageError> {
        let (start, end) = {
            let view = self.0.view.lock();
            let start = start.max(next(view.purged));
            let end = end.min(next(view.last));
            if let Some(entries) = view.tail_since(start, end, max_bytes) {
                return Ok(entries);
            }
            (start, end)
        };
        let shared = self.0.clone();
        let read = move || recovery::read_entries(&*shared.disk, shared.group, start, end, max_bytes);
        let entries = machine::blocking(read).await.flatten();
        entries.map_err(|error| StorageIOError::read_log_at_index(start, &error).into())
    }

    async fn log_id(&self, index: u64) -> Result<Option<LogId>, StorageError> {
        match self.0.view.lock().purged {
            Some(purged) if purged.index == index => return Ok(Some(purged)),
            _ => {}
        }
        let entries = self.read(index, index.saturating_add(1), 0).await?;
        Ok(entries.first().map(|entry| entry.log_id))
    }
}

impl RaftLogReader<TypeConfig> for GroupLog {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<RaftEntry>, StorageError>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (start, end) = half_open(range);
        self.read(start, end, usize::MAX).await
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<RaftEntry>, StorageError> {
        self.read(start, end, APPEND_BYTES).await
    }
}

impl RaftLogStorage<TypeConfig> for GroupLog {
    type LogReader = GroupLog;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError> {
        let view = self.0.view.lock();
        Ok(LogState { last_purged_log_id: view.purged, last_log_id: view.last })
    }

    async fn get_log_reader(&mut self) -> GroupLog {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        let key = Key::vote(self.0.group);
        let write = Write::Put(key, record::encode(key, &wire::vote(vote)));
        let mark = Mark { vote: Some(*vote), ..self.0.view.lock().mark() };
        let saved = self.0.writer.save(self.0.group, vec![write], mark).await;
        saved.map_err(|error| StorageIOError::write_vote(&error))?;
        self.0.view.lock().vote = Some(*vote);
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        Ok(self.vote())
    }

    /// Kept in memory only: after a restart the leader sends the commit index again.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        self.0.committed.store(committed.map_or(0, |id| id.index), Ordering::Relaxed);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, flushed: LogFlushed<TypeConfig>) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let group = self.0.group;
        let mut writes = Vec::new();
        let mark = {
            let mut view = self.0.view.lock();
            view.trim();
            for entry in entries {
                let key = Key::entry(group, entry.log_id.index);
                writes.push(Write::Put(key, record::encode_entry(key, &entry, view.last)));
                if let EntryPayload::Normal(Payload(bytes)) = &entry.payload {
                    self.0.clock.note_entry(entry::stamp(bytes));
                }
                view.push(entry);
            }
            view.mark()
        };
        #[cfg(any(test, feature = "mutants"))]
        if mark.vote.is_some_and(|vote| Planted::skips_sync(NodeId(vote.leader_id.node_id))) {
            flushed.log_io_completed(Ok(()));
            let _ = self.0.writer.send(Job::Write { group, writes, mark, done: Box::new(drop) }).await;
            return Ok(());
        }
        let done = Box::new(|result| flushed.log_io_completed(result));
        let queued = self.0.writer.send(Job::Write { group, writes, mark, done }).await;
        queued.map_err(|error| StorageIOError::write_logs(&error).into())
    }

    async fn truncate(&mut self, since: LogId) -> Result<(), StorageError> {
        let before = match since.index.checked_sub(1) {
            Some(index) => self.log_id(index).await?,
            None => None,
        };
        let group = self.0.group;
        let (writes, mark) = {
            let mut view = self.0.view.lock();
            let end = next(view.last);
            view.truncate(since.index, before);
            // In descending order, so that an interruption leaves no gap.
            let removed = (since.index..end).rev().map(|index| Write::Remove(Key::entry(group, index)));
            (removed.collect(), view.mark())
        };
        let saved = self.0.writer.save(group, writes, mark).await;
        saved.map_err(|error| StorageIOError::write_logs(&error).into())
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), StorageError> {
        self.purge_upto(upto).await.map_err(|error| StorageIOError::write_logs(&error).into())
    }
}

fn half_open(range: impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}
