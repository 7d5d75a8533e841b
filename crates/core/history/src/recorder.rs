//! The thread that writes the history, and its queue.
//!
//! Callers never wait for it. A message that finds the queue full is dropped; the next one then begins after the end of
//! the history, which makes the part between a gap.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};

use metrics::counter;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{oneshot, watch};
use tracing::warn;

use crate::metrics::{QUEUE_FULL, failed};
use crate::store::{AppliedRange, HistoryLimits, Store};
use crate::{Gap, Query, SourceChange, day_of};

/// Messages and changes that wait to be written.
const QUEUE: usize = 8_192;
const QUEUED_CHANGES: usize = 65_536;
/// Missing changes in memory before they are written.
const BATCH: usize = 50_000;

/// Clones write to the same record.
#[derive(Clone)]
pub struct Recorder {
    messages: SyncSender<Message>,
    queued: Arc<AtomicUsize>,
    store: Arc<Mutex<Store>>,
    gaps: Arc<watch::Sender<Vec<Gap>>>,
    /// The last reported time in seconds, and the day of its deletion time.
    reported: Arc<Mutex<Option<(u64, u32)>>>,
}

enum Message {
    Applied(AppliedRange),
    Sync(oneshot::Sender<()>),
    Time { now: u64, deletion_time: u64 },
}

impl Recorder {
    /// Opens the history and starts its thread, which ends with the last clone.
    pub fn open(folder: &Path, cluster: u64, limits: HistoryLimits) -> io::Result<Recorder> {
        let store = Store::open(folder, cluster, limits)?;
        let gaps = Arc::new(watch::Sender::new(store.gaps().to_vec()));
        let store = Arc::new(Mutex::new(store));
        let (messages, receiver) = sync_channel(QUEUE);
        let queued = Arc::new(AtomicUsize::new(0));
        let writer = Writer { store: store.clone(), queued: queued.clone(), gaps: gaps.clone() };
        std::thread::Builder::new().name("record".to_owned()).spawn(move || writer.run(&receiver))?;
        Ok(Recorder { messages, queued, store, gaps, reported: Arc::default() })
    }

    /// Hands over a part of a log. Returns its deletions if there was no room, to be sent with the next part.
    pub fn apply(&self, applied: AppliedRange) -> Vec<(Box<str>, u64)> {
        let count = applied.changes.len();
        let refused = match self.queued.fetch_add(count, Ordering::Relaxed) {
            0..QUEUED_CHANGES => self.messages.try_send(Message::Applied(applied)),
            _ => Err(TrySendError::Full(Message::Applied(applied))),
        };
        match refused {
            Err(TrySendError::Full(Message::Applied(applied))) => {
                self.queued.fetch_sub(count, Ordering::Relaxed);
                counter!(QUEUE_FULL).increment(1);
                applied.deleted
            }
            _ => Vec::new(),
        }
    }

    /// Reports the time of the logs, by which days end and are deleted; see [`Store::maintain`].
    pub fn set_time(&self, now: u64, deletion_time: u64) {
        // Each group reports each second, and each message wakes the thread.
        let time = (now / 1_000, day_of(deletion_time));
        if self.reported.lock().replace(time) == Some(time) {
            return;
        }
        // It is reported again soon.
        let _ = self.messages.try_send(Message::Time { now, deletion_time });
    }

    /// Returns once everything handed over before is on the disk, or could not be written, which was logged. Blocks.
    pub fn sync(&self) {
        let (done, synced) = oneshot::channel();
        if self.messages.send(Message::Sync(done)).is_ok() {
            let _ = synced.blocking_recv();
        }
    }

    /// Gives access to the files. Blocks while the thread writes.
    pub fn store(&self) -> MutexGuard<'_, Store> {
        self.store.lock()
    }

    /// Adds those of the changes that the history lacks. They must come in the order of an export. Blocks.
    pub fn add_missing(&self, changes: impl Iterator<Item = SourceChange>) -> io::Result<()> {
        let mut changes = changes.peekable();
        while let Some(day) = changes.peek().map(|change| day_of(change.at)) {
            let mut known = self.store().day(day, &Query::of_everything())?.peekable();
            let mut missing = Vec::new();
            while let Some(change) = changes.next_if(|change| day_of(change.at) == day) {
                while known.next_if(|known| *known < change).is_some() {}
                if known.peek() != Some(&change) {
                    missing.push(change);
                }
                if missing.len() >= BATCH {
                    self.store().fill(std::mem::take(&mut missing))?;
                }
            }
            self.store().fill(missing)?;
        }
        Ok(())
    }

    /// Returns the gaps as they change.
    pub fn gaps(&self) -> watch::Receiver<Vec<Gap>> {
        self.gaps.subscribe()
    }

    /// Replaces a gap by what remains of it. Blocks.
    pub fn replace_gap(&self, gap: Gap, rest: &[Gap]) -> io::Result<()> {
        let mut store = self.store();
        store.replace_gap(gap, rest)?;
        show_gaps(&self.gaps, &store);
        Ok(())
    }
}

struct Writer {
    store: Arc<Mutex<Store>>,
    queued: Arc<AtomicUsize>,
    gaps: Arc<watch::Sender<Vec<Gap>>>,
}

impl Writer {
    fn run(self, messages: &Receiver<Message>) {
        let mut failure = Failure::default();
        while let Ok(message) = messages.recv() {
            // Other work may succeed on a full disk.
            let has_changes = matches!(&message, Message::Applied(applied) if !applied.changes.is_empty());
            let result = match message {
                Message::Applied(applied) => {
                    self.queued.fetch_sub(applied.changes.len(), Ordering::Relaxed);
                    apply(&self.store, applied)
                }
                Message::Time { now, deletion_time } => self.store.lock().maintain(now, deletion_time),
                Message::Sync(done) => {
                    let synced = self.store.lock().sync();
                    let _ = done.send(());
                    synced
                }
            };
            failure.note(result, has_changes);
            show_gaps(&self.gaps, &self.store.lock());
        }
    }
}

fn show_gaps(gaps: &watch::Sender<Vec<Gap>>, store: &Store) {
    gaps.send_if_modified(|shown| {
        let is_new = *shown != store.gaps();
        if is_new {
            *shown = store.gaps().to_vec();
        }
        is_new
    });
}

/// Releases the files between the days of a deletion, which may take seconds.
fn apply(store: &Mutex<Store>, applied: AppliedRange) -> io::Result<()> {
    store.lock().begin_removal(&applied)?;
    while store.lock().remove_next()? {}
    store.lock().write(applied)
}

/// Logs the begin and the end of failures, which may last for many messages.
#[derive(Default)]
struct Failure(bool);

impl Failure {
    /// `ends`: a success means that the failures have ended.
    fn note(&mut self, result: io::Result<()>, ends: bool) {
        match result {
            Err(error) => {
                failed();
                if !self.0 {
                    warn!(%error, "Cannot write the record of presence changes; other managers fill the gap later");
                }
                self.0 = true;
            }
            Ok(()) => self.0 &= !ends,
        }
    }
}

#[cfg(test)]
mod tests;
