//! The log's storage: entries in segments, votes and purge marks in sled. The only file that uses sled.
//!
//! A build of level 1 had entries in sled too, behind a journal. They are moved at the first start.
//!
//! On Linux sled's `flush` ends with `sync_file_range`, which neither reaches the disk's own cache nor writes the file's length; so
//! each flush ends with fdatasync on sled's file. sled opens most damaged files without an error, as if the unreadable part had never
//! been written; `recovery` detects that. It refuses some, and panics on others: panics are caught in this file.

use std::fs::{self, File, TryLockError};
use std::ops::RangeInclusive;
use std::panic::{self, AssertUnwindSafe};
use std::path::Path;
use std::time::{Duration, Instant};
use std::{io, thread};

use metrics::Histogram;
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use parking_lot::RwLock;
use placement::GroupId;

use super::batch;
use super::disk::{Disk, Key, Write};
use super::segments::Segments;
use crate::atomic_file::existing;
use crate::metrics::SYNC_SECONDS;

/// The value of all releases: sled refuses to open a file with another one.
const SLED_SEGMENT: usize = 4 * 1024 * 1024;
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);
const LOCK_POLL: Duration = Duration::from_millis(20);
/// Bytes of entries that are moved at a time.
const MOVED: usize = 1024 * 1024;

pub struct LogFiles {
    open: RwLock<Option<Files>>,
    sync_seconds: Histogram,
}

struct Files {
    marks: Marks,
    entries: Segments,
}

/// Votes and purge marks, in sled.
struct Marks {
    db: sled::Db,
    tree: sled::Tree,
    /// sled's own file, to sync it.
    file: File,
}

impl LogFiles {
    pub fn open(folder: &Path) -> io::Result<LogFiles> {
        let files = catch_panics(|| {
            fs::create_dir_all(folder)?;
            let is_new = !folder.join("db").exists();
            drop_cached_pages(&folder.join("db"))?;
            let mut marks = Marks::open(folder)?;
            marks.apply_journal(&folder.join("journal"))?;
            let entries = folder.join(ENTRIES);
            if !entries.exists() {
                marks.move_entries(folder)?;
            }
            // An earlier start or stop may have ended before it removed them.
            marks.remove_entries()?;
            if !entries.join(MARKS_ONLY).exists() {
                if !is_new {
                    marks = marks.rewrite(folder)?;
                }
                File::create(entries.join(MARKS_ONLY))?;
            }
            Ok(Files { marks, entries: Segments::open(&entries)? })
        })?;
        // The entries of the folder must survive a power cut as well.
        File::open(folder)?.sync_all()?;
        let open = RwLock::new(Some(files));
        let sync_seconds = metrics::histogram!(SYNC_SECONDS);
        Ok(LogFiles { open, sync_seconds })
    }

    /// Copies the entries of a log to the new folder `copy`, and opens that. The votes may be missing there.
    pub fn open_copy(folder: &Path, copy: &Path) -> io::Result<LogFiles> {
        // Only level 1 has entries in sled.
        if folder.join(ENTRIES).exists() {
            copy_folder(&folder.join(ENTRIES), &copy.join(ENTRIES))?
        } else {
            copy_folder(folder, copy)?
        }
        LogFiles::open(copy)
    }

    /// Closes the files. Later calls fail.
    pub fn close(&self) {
        let files = self.open.write().take();
        // All acknowledged writes are on the disk by now.
        let _ = catch_panics(|| {
            drop(files);
            Ok(())
        });
    }
}

const ENTRIES: &str = "entries";
const UNFINISHED: &str = "entries.unfinished";
/// An empty file that says that sled's files have no bytes of entries. It is in the folder of the entries, which releases up to
/// 0.3.0 remove when they move the entries back to sled.
const MARKS_ONLY: &str = "marks-only";

impl Disk for LogFiles {
    fn write(&self, batch: Vec<Write>) -> io::Result<()> {
        let open = self.open.read();
        let files = open.as_ref().ok_or_else(closed)?;
        let (entries, marks): (Vec<_>, Vec<_>) = batch.into_iter().partition(|write| write.key().is_entry());
        if !marks.is_empty() {
            catch_panics(|| files.marks.write(marks))?;
        }
        if !entries.is_empty() {
            let started = Instant::now();
            files.entries.append(&entries)?;
            self.sync_seconds.record(started.elapsed());
        }
        Ok(())
    }

    fn purge(&self, group: GroupId, upto: u64) -> io::Result<()> {
        let open = self.open.read();
        open.as_ref().ok_or_else(closed)?.entries.purge(group, upto)
    }

    fn erase_step(&self, group: GroupId, upto: u64) -> io::Result<bool> {
        let open = self.open.read();
        open.as_ref().ok_or_else(closed)?.entries.erase_step(group, upto)
    }

    fn first(&self, keys: RangeInclusive<Key>) -> io::Result<Option<(Key, Vec<u8>)>> {
        let open = self.open.read();
        let files = open.as_ref().ok_or_else(closed)?;
        if keys.start().is_entry() {
            files.entries.first(keys)
        } else {
            catch_panics(|| files.marks.first(keys))
        }
    }
}

impl Marks {
    fn open(folder: &Path) -> io::Result<Marks> {
        let db = open_db(folder)?;
        let tree = db.open_tree("log").map_err(failed)?;
        Ok(Marks { db, tree, file: File::open(folder.join("db"))? })
    }

    /// Returns when the marks are on the disk.
    fn write(&self, batch: Vec<Write>) -> io::Result<()> {
        self.apply(batch)?;
        self.flush()
    }

    fn first(&self, keys: RangeInclusive<Key>) -> io::Result<Option<(Key, Vec<u8>)>> {
        let pair = self.tree.range(keys.start().0..=keys.end().0).next().transpose().map_err(failed)?;
        Ok(pair.and_then(decoded))
    }

    /// Applies the journal of level 1. It has every change since sled was flushed last.
    fn apply_journal(&self, path: &Path) -> io::Result<()> {
        let Some(journal) = existing(fs::read(path))? else { return Ok(()) };
        batch::decode_all(&journal, None).into_iter().try_for_each(|batch| self.apply(batch))?;
        self.flush()?;
        fs::remove_file(path)
    }

    /// Copies the entries of level 1 into segments.
    fn move_entries(&self, folder: &Path) -> io::Result<()> {
        let unfinished = folder.join(UNFINISHED);
        if unfinished.exists() {
            fs::remove_dir_all(&unfinished)?;
        }
        fs::create_dir(&unfinished)?;
        let entries = Segments::open(&unfinished)?;
        let mut batch = Vec::new();
        let mut size = 0;
        for pair in self.tree.scan_prefix(Key::ENTRY) {
            let Some((key, value)) = decoded(pair.map_err(failed)?) else { continue };
            size += value.len();
            batch.push(Write::Put(key, value));
            if size >= MOVED {
                entries.append(&std::mem::take(&mut batch))?;
                size = 0;
            }
        }
        entries.append(&batch)?;
        drop(entries);
        fs::rename(&unfinished, folder.join(ENTRIES))?;
        File::open(folder)?.sync_all()
    }

    fn remove_entries(&self) -> io::Result<()> {
        let mut removed = false;
        for key in self.tree.scan_prefix(Key::ENTRY).keys() {
            self.tree.remove(key.map_err(failed)?).map_err(failed)?;
            removed = true;
        }
        if removed { self.flush() } else { Ok(()) }
    }

    /// Replaces sled's file by a new one with the same marks, because removed entries stay in its bytes. After a crash at any step
    /// one of the two files opens: sled builds its index (`snap.*`) again.
    fn rewrite(self, folder: &Path) -> io::Result<Marks> {
        let unfinished = folder.join("marks.unfinished");
        existing(fs::remove_dir_all(&unfinished))?;
        let new = Marks::open(&unfinished)?;
        for pair in &self.tree {
            let (key, value) = pair.map_err(failed)?;
            new.tree.insert(key, value).map_err(failed)?;
        }
        new.flush()?;
        drop((new, self));
        for file in fs::read_dir(folder)? {
            let file = file?;
            if file.file_name().to_string_lossy().starts_with("snap.") {
                fs::remove_file(file.path())?;
            }
        }
        File::open(folder)?.sync_all()?;
        fs::rename(unfinished.join("db"), folder.join("db"))?;
        File::open(folder)?.sync_all()?;
        fs::remove_dir_all(folder.join("blobs"))?;
        fs::remove_dir_all(unfinished)?;
        Marks::open(folder)
    }

    fn apply(&self, batch: Vec<Write>) -> io::Result<()> {
        for write in batch {
            match write {
                Write::Put(key, value) => self.tree.insert(key.0, value),
                Write::Remove(key) => self.tree.remove(key.0),
            }
            .map_err(failed)?;
        }
        Ok(())
    }

    /// Returns when sled's file contains everything.
    fn flush(&self) -> io::Result<()> {
        self.db.flush().map_err(failed)?;
        self.file.sync_data()
    }
}

/// Makes the next reads of a file come from the disk. After a failed sync Linux keeps the pages in its cache as clean, so a vote
/// would be read that is not stored.
fn drop_cached_pages(path: &Path) -> io::Result<()> {
    let Some(file) = existing(File::open(path))? else { return Ok(()) };
    file.sync_data()?;
    // A file system that refuses this advice is read as it is.
    let _ = posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED);
    Ok(())
}

/// The copies can be written, whatever permissions the files have.
fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in existing(fs::read_dir(from))?.into_iter().flatten() {
        let entry = entry?;
        let from = entry.path();
        let to = to.join(entry.file_name());
        if from.is_dir() {
            copy_folder(&from, &to)?;
        } else {
            io::copy(&mut File::open(from)?, &mut File::create(to)?)?;
        }
    }
    Ok(())
}

/// Returns `None` for a key of another length, which was never written.
fn decoded((key, value): (sled::IVec, sled::IVec)) -> Option<(Key, Vec<u8>)> {
    Some((Key((*key).try_into().ok()?), value.to_vec()))
}

/// sled's threads release its lock shortly after the last handle is dropped, so a node that is closed and opened
/// again in one process finds it locked for a while. A lock that is held for longer belongs to another process.
fn open_db(folder: &Path) -> io::Result<sled::Db> {
    let config = sled::Config::new().path(folder).segment_size(SLED_SEGMENT).flush_every_ms(None);
    let give_up = Instant::now() + LOCK_TIMEOUT;
    loop {
        remove_unfinished_files(folder)?;
        match config.open() {
            Err(error) if is_locked(&error) && Instant::now() < give_up => thread::sleep(LOCK_POLL),
            opened => return opened.map_err(failed),
        }
    }
}

/// Removes the files that sled was writing when an earlier start ended. sled would read them as complete, and report damage.
/// They have no data of their own: sled writes them again.
fn remove_unfinished_files(folder: &Path) -> io::Result<()> {
    let Some(db) = existing(File::open(folder.join("db")))? else {
        // sled writes its settings in two parts, before it creates `db`.
        return existing(fs::remove_file(folder.join("conf"))).map(drop);
    };
    // Another process that has sled's lock may be writing its index right now.
    if matches!(db.try_lock(), Err(TryLockError::WouldBlock)) {
        return Ok(());
    }
    for file in fs::read_dir(folder)? {
        let path = file?.path();
        if path.extension().is_some_and(|extension| extension == "generating") {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// Distinguishes damage from a failure to read or write.
fn failed(error: sled::Error) -> io::Error {
    let kind = match &error {
        sled::Error::Io(error) => error.kind(),
        // sled reports a damaged header as an unsupported version.
        sled::Error::Corruption { .. } | sled::Error::ReportableBug(_) | sled::Error::Unsupported(_) => {
            io::ErrorKind::InvalidData
        }
        _ => io::ErrorKind::Other,
    };
    io::Error::new(kind, error)
}

fn is_locked(error: &sled::Error) -> bool {
    matches!(error, sled::Error::Io(error) if error.to_string().contains("could not acquire lock"))
}

/// Turns a panic of sled into an error: sled found content that it did not write. Our own data stays consistent.
fn catch_panics<T>(work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    panic::catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        let message = panic.downcast_ref::<String>().map(String::as_str);
        let message = message.or(panic.downcast_ref::<&str>().copied()).unwrap_or("it gave no reason");
        Err(io::Error::new(io::ErrorKind::InvalidData, format!("sled panicked: {message}")))
    })
}

fn closed() -> io::Error {
    io::Error::other("the log is closed")
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(1);

    fn put(index: u64, value: &[u8]) -> Write {
        Write::Put(Key::entry(GROUP, index), value.to_vec())
    }

    fn indices(log: &LogFiles) -> Vec<(u64, Vec<u8>)> {
        let entry = |index| log.first(Key::entry(GROUP, index)..=Key::entry(GROUP, index)).unwrap();
        (0..10).filter_map(entry).map(|(key, value)| (key.index(), value)).collect()
    }

    /// Writes a log as a build of level 1 does, which ended without a flush of sled.
    fn write_level_1(folder: &Path) {
        let marks = Marks::open(folder).unwrap();
        let vote = Write::Put(Key::vote(GROUP), b"vote".to_vec());
        marks.write(vec![vote, put(1, b"one"), put(2, b"old"), put(3, b"three")]).unwrap();
        let mut record = Vec::new();
        batch::encode(&[put(2, b"two"), Write::Remove(Key::entry(GROUP, 3)), put(4, b"4")], 7, &mut record);
        fs::write(folder.join("journal"), record).unwrap();
    }

    #[test]
    fn a_log_of_level_1_is_taken_over_with_its_journal() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        write_level_1(folder);
        let expected = [(1, b"one".to_vec()), (2, b"two".to_vec()), (4, b"4".to_vec())];

        let log = LogFiles::open(folder).unwrap();
        assert_eq!(indices(&log), expected);
        log.write(vec![put(5, b"five")]).unwrap();
        log.close();
        assert!(folder.join(ENTRIES).exists());
        assert_eq!(indices(&LogFiles::open(folder).unwrap()).len(), 4);
    }

    #[test]
    fn entries_that_were_moved_out_of_sled_are_not_in_its_file_also_if_its_index_is_missing() {
        for has_index in [true, false] {
            let folder = tempfile::tempdir().unwrap();
            let folder = folder.path();
            let has_secret =
                || String::from_utf8_lossy(&fs::read(folder.join("db")).unwrap()).contains("clinic");
            let marks = Marks::open(folder).unwrap();
            // So much that sled uses parts of its file again.
            for round in 0..300_u32 {
                let vote = Write::Put(Key::vote(GROUP), round.to_be_bytes().into());
                marks.write(vec![put(1, &b"clinic".repeat(10_000)), vote]).unwrap();
            }
            drop(marks);
            if has_index {
                drop(Marks::open(folder).unwrap());
            }
            assert!(has_secret());

            LogFiles::open(folder).unwrap().close();

            assert!(!has_secret());
            let log = LogFiles::open(folder).unwrap();
            let (_, vote) = log.first(Key::vote(GROUP)..=Key::vote(GROUP)).unwrap().unwrap();
            assert_eq!((vote, indices(&log).len()), (299_u32.to_be_bytes().into(), 1));
        }
    }

    /// sled panics in most cases; sometimes it detects the damage first.
    #[test]
    fn a_file_on_which_sled_panics_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let marks = Marks::open(folder.path()).unwrap();
        for round in 0..20 {
            let put = |index| put(index, &vec![round as u8; 60_000]);
            marks.write((16 * round..16 * round + 16).map(put).collect()).unwrap();
        }
        drop(marks);
        // At its second start sled writes an index of its file, which it trusts at the third.
        drop(Marks::open(folder.path()).unwrap());
        let file = fs::OpenOptions::new().write(true).open(folder.path().join("db")).unwrap();
        file.set_len(file.metadata().unwrap().len() / 2).unwrap();

        let refused = LogFiles::open(folder.path()).err().unwrap();

        assert_eq!(refused.kind(), io::ErrorKind::InvalidData, "{refused}");
    }
}
