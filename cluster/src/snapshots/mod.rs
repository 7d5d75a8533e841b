//! Snapshot files: one per group, written to another name and renamed, so that there is a complete file or none.
//!
//! A file is sent to a follower unchanged, and checked completely before it replaces another one.
//!
//! A log is purged only up to the current snapshot (`cover`). openraft purges a follower's log while the state
//! machine may still handle earlier entries; so the purge installs the received snapshot first if that has not
//! happened yet.
//!
//! The child of a split may run before its first snapshot is written. Until then the files of the parent stand in for that snapshot, and
//! are *pinned*: no snapshot from after the split replaces them (`pin`).
//!
//! The functions that read or write a file block; call them from a thread that may.

pub mod format;
pub mod pace;

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use placement::GroupId;
use proto::v1::{LogId, SnapshotHeader};
use tempfile::TempPath;
use tokio::sync::watch;

use crate::atomic_file::existing;
use crate::planted::Planted;
use format::{Snapshot, SnapshotError, create, io_error};

/// The snapshots of one group.
pub struct Snapshots {
    group: GroupId,
    folder: PathBuf,
    current: Mutex<Option<Snapshot>>,
    temporaries: AtomicU64,
    /// Received snapshots that are about to be installed.
    received: Mutex<Vec<Weak<Received>>>,
    /// Why the latest attempt to write one failed.
    failure: Mutex<Option<String>>,
    /// No further snapshot replaces the file. Locked while the file is replaced, so that readers of `current` wait for no disk.
    is_closed: Mutex<bool>,
    /// The header of the first snapshot, if the group has started without that file.
    first: Option<SnapshotHeader>,
    /// The entries of the splits whose children have no snapshot at this node yet.
    pins: watch::Sender<BTreeSet<u64>>,
}

/// A checked and synced snapshot of another node.
struct Received {
    snapshot: Snapshot,
    /// Its temporary file; `None` once it is installed.
    unplaced: Mutex<Option<TempPath>>,
}

/// A snapshot in transfer: an own one that is sent, or one that is being received.
pub struct SnapshotData {
    file: Option<Arc<File>>,
    pub bytes: u64,
    temporary: Option<TempPath>,
    checked: Option<(Arc<Received>, Vec<Bytes>)>,
}

impl Snapshots {
    /// Checks the present file and removes temporary ones. Returns the chunks of the file.
    pub fn open(folder: &Path, group: GroupId) -> Result<(Snapshots, Vec<Bytes>), SnapshotError> {
        let snapshots = Snapshots {
            group,
            folder: folder.to_owned(),
            current: Mutex::new(None),
            temporaries: AtomicU64::new(0),
            received: Mutex::default(),
            failure: Mutex::default(),
            is_closed: Mutex::new(false),
            first: None,
            pins: watch::Sender::default(),
        };
        snapshots.remove_unfinished().map_err(io_error(folder))?;
        let path = snapshots.path();
        let Some(file) = existing(File::open(&path)).map_err(io_error(&path))? else {
            return Ok((snapshots, Vec::new()));
        };
        let (snapshot, chunks) = format::check(file, &path, group)?;
        *snapshots.current.lock() = Some(snapshot);
        Ok((snapshots, chunks))
    }

    pub fn current(&self) -> Option<Snapshot> {
        self.current.lock().clone()
    }

    /// Lets the log begin after a first snapshot that is still to be written.
    pub fn expect_first(&mut self, header: SnapshotHeader) {
        self.first = Some(header);
    }

    /// Returns the header of the current snapshot, or else of the expected first snapshot.
    pub fn header(&self) -> Option<SnapshotHeader> {
        self.current().map(|snapshot| snapshot.header).or_else(|| self.first.clone())
    }

    /// Returns whether the group depends on the files of its parent.
    pub fn lacks_first(&self) -> bool {
        self.first.is_some() && self.current.lock().is_none()
    }

    /// Keeps the files from which the split at entry `index` can be applied again. Returns false if it is too late for that, because a
    /// snapshot of the leader has arrived.
    pub fn pin(&self, index: u64) -> bool {
        // `check` takes the same lock. A received snapshot is dropped only after it has become current, so `current` is read second.
        let received = self.received.lock();
        let is_replaced = received.iter().any(|received| received.strong_count() > 0)
            || self.current().is_some_and(|current| current.index() >= index);
        if !is_replaced {
            self.pins.send_if_modified(|pins| pins.insert(index));
        }
        !is_replaced
    }

    pub fn unpin(&self, index: u64) {
        self.pins.send_if_modified(|pins| pins.remove(&index));
    }

    pub fn is_pinned(&self) -> bool {
        !self.pins.borrow().is_empty()
    }

    /// Waits until a snapshot may include the entry `index`.
    pub async fn unpinned_upto(&self, index: u64) {
        // The sender exists, so there is no error.
        let _ = self.pins.subscribe().wait_for(|pins| pins.first().is_none_or(|pin| *pin > index)).await;
    }

    /// Discards the snapshots that are still being written or received.
    pub fn close(&self) {
        *self.is_closed.lock() = true;
    }

    /// Returns why the latest attempt to write a snapshot failed, if it did since `forget_failure`.
    pub fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    pub fn fail(&self, reason: String) {
        *self.failure.lock() = Some(reason);
    }

    pub fn forget_failure(&self) {
        *self.failure.lock() = None;
    }

    /// Writes a snapshot of the own state; it becomes the current one unless there is a newer one by then.
    pub fn write(
        &self,
        header: SnapshotHeader,
        chunks: impl IntoIterator<Item = Bytes>,
    ) -> Result<Snapshot, SnapshotError> {
        let temporary = self.temporary()?;
        let snapshot = format::write(&temporary, header, chunks)?;
        self.publish(temporary, snapshot)
    }

    /// Creates an empty file for a snapshot of another node.
    pub fn receive(&self) -> Result<SnapshotData, SnapshotError> {
        self.refuse_if_pinned()?;
        let temporary = self.temporary()?;
        let file = create(&temporary).map_err(io_error(&temporary))?;
        Ok(SnapshotData { file: Some(Arc::new(file)), bytes: 0, temporary: Some(temporary), checked: None })
    }

    /// Checks and syncs a received snapshot.
    pub fn check(&self, data: SnapshotData) -> Result<SnapshotData, SnapshotError> {
        let temporary = match data.temporary {
            Some(temporary) => temporary,
            None => self.copy(&data)?,
        };
        let path = &temporary;
        let file = OpenOptions::new().read(true).write(true).open(path).map_err(io_error(path))?;
        let (snapshot, chunks) = format::check(file, path, self.group)?;
        snapshot.file.sync_all().map_err(io_error(path))?;
        let file = Some(snapshot.file.clone());
        let bytes = snapshot.bytes;
        let received = Arc::new(Received { snapshot, unplaced: Mutex::new(Some(temporary)) });
        let mut known = self.received.lock();
        self.refuse_if_pinned()?;
        known.retain(|received| received.strong_count() > 0);
        known.push(Arc::downgrade(&received));
        Ok(SnapshotData { file, bytes, temporary: None, checked: Some((received, chunks)) })
    }

    /// Makes a received snapshot the current one unless there is a newer one by then; checks it first if needed.
    /// Returns the current one with its chunks.
    pub fn adopt(&self, data: SnapshotData) -> Result<(Snapshot, Vec<Bytes>), SnapshotError> {
        let Some((received, chunks)) = data.checked else {
            return self.adopt(self.check(data)?);
        };
        let current = self.make_current(&received)?;
        if current.index() == received.snapshot.index() { Ok((current, chunks)) } else { self.read_current() }
    }

    /// Returns once the current snapshot contains everything up to `last`; installs a received one if needed. If it
    /// fails, the log must not be purged up to `last`.
    pub fn cover(&self, last: LogId) -> io::Result<()> {
        let ends_there = |received: &Arc<Received>| received.snapshot.header.last == Some(last);
        let received = self.received.lock().iter().filter_map(Weak::upgrade).find(ends_there);
        if let Some(received) = received {
            self.make_current(&received).map_err(io::Error::other)?;
        }
        match self.header().and_then(|header| header.last).map_or(0, |last| last.index) {
            index if index >= last.index => Ok(()),
            index => {
                Err(io::Error::other(format!("the snapshot ends at {index}, before record {}", last.index)))
            }
        }
    }

    /// The leader offers its snapshot again after a refusal.
    fn refuse_if_pinned(&self) -> Result<(), SnapshotError> {
        if self.is_pinned() && !Planted::PinnedParentInstalls.is_on() {
            let reason = "it is kept until the new group of a split has a snapshot";
            return Err(io_error(&self.path())(io::Error::new(io::ErrorKind::ResourceBusy, reason)));
        }
        Ok(())
    }

    /// Returns the current snapshot: this one or a newer one.
    fn make_current(&self, received: &Received) -> Result<Snapshot, SnapshotError> {
        let mut unplaced = received.unplaced.lock();
        match (unplaced.take(), self.current()) {
            (Some(temporary), _) => self.publish(temporary, received.snapshot.clone()),
            (None, Some(current)) if current.index() >= received.snapshot.index() => Ok(current),
            (None, _) => {
                Err(io_error(&self.path())(io::Error::other("an earlier attempt to write it failed")))
            }
        }
    }

    fn read_current(&self) -> Result<(Snapshot, Vec<Bytes>), SnapshotError> {
        let path = self.path();
        let file = File::open(&path).map_err(io_error(&path))?;
        format::check(file, &path, self.group)
    }

    fn publish(&self, temporary: TempPath, snapshot: Snapshot) -> Result<Snapshot, SnapshotError> {
        let is_closed = self.is_closed.lock();
        // Closing the replaced file takes long, so this clone outlives the lock of `current`.
        let previous = self.current();
        if let Some(newer) = &previous
            && newer.index() > snapshot.index()
        {
            return Ok(newer.clone());
        }
        if *is_closed {
            return Ok(snapshot);
        }
        let path = self.path();
        temporary.persist(&path).map_err(|failed| io_error(&path)(failed.error))?;
        // The new name must survive a power cut before it is relied on.
        File::open(&self.folder).and_then(|folder| folder.sync_all()).map_err(io_error(&self.folder))?;
        *self.current.lock() = Some(snapshot.clone());
        Ok(snapshot)
    }

    /// Copies a snapshot that was not received: openraft's storage suite installs one of another store directly.
    fn copy(&self, from: &SnapshotData) -> Result<TempPath, SnapshotError> {
        let temporary = self.temporary()?;
        let copied = from.read_at(0, from.bytes as usize).and_then(|bytes| fs::write(&temporary, bytes));
        copied.map_err(io_error(&temporary))?;
        Ok(temporary)
    }

    fn path(&self) -> PathBuf {
        path_of(&self.folder, self.group)
    }

    /// Returns the name of a new file, which is removed when this is dropped.
    fn temporary(&self) -> Result<TempPath, SnapshotError> {
        let number = self.temporaries.fetch_add(1, Ordering::Relaxed);
        let path = self.folder.join(format!("group-{}.{number}.unfinished", self.group));
        TempPath::try_from_path(&path).map_err(io_error(&path))
    }

    fn remove_unfinished(&self) -> io::Result<()> {
        let ours = format!("group-{}.", self.group);
        for file in fs::read_dir(&self.folder)? {
            let file = file?;
            let name = file.file_name();
            let name = name.to_string_lossy();
            if name.starts_with(&ours) && name.ends_with(".unfinished") {
                fs::remove_file(file.path())?;
            }
        }
        Ok(())
    }
}

/// Returns the path of a group's snapshot.
pub fn path_of(folder: &Path, group: GroupId) -> PathBuf {
    folder.join(format!("group-{group}.snapshot"))
}

impl SnapshotData {
    /// Returns an own snapshot for reading.
    pub fn of(snapshot: &Snapshot) -> SnapshotData {
        SnapshotData {
            file: Some(snapshot.file.clone()),
            bytes: snapshot.bytes,
            temporary: None,
            checked: None,
        }
    }

    /// Stands for a snapshot that is not written. A receiver refuses it.
    pub fn empty() -> SnapshotData {
        SnapshotData { file: None, bytes: 0, temporary: None, checked: None }
    }

    /// Returns whether the snapshot is checked and ends at this record.
    pub fn describes(&self, last: &Option<LogId>) -> bool {
        self.checked.as_ref().is_some_and(|(received, _)| received.snapshot.header.last == *last)
    }

    /// Adds bytes to a snapshot that is being received.
    pub fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        if let Some(mut file) = self.file.as_deref() {
            file.write_all(bytes)?;
            format::count_and_sync(file, &mut self.bytes, bytes)?;
        }
        Ok(())
    }

    /// Returns up to `len` bytes from offset `at`; empty at the end.
    pub fn read_at(&self, at: u64, len: usize) -> io::Result<Bytes> {
        let len = self.bytes.saturating_sub(at).min(len as u64) as usize;
        let mut bytes = vec![0; len];
        if let Some(file) = &self.file {
            std::os::unix::fs::FileExt::read_exact_at(&**file, &mut bytes, at)?;
        }
        Ok(bytes.into())
    }
}

#[cfg(test)]
mod tests;
