//! The thread that writes the logs of all groups: all waiting writes become one batch with one sync.
//!
//! Entries keep their order within a group and between groups, but the votes and purge marks of a batch reach the disk before its
//! entries. The watermark is updated before a write is acknowledged.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use placement::GroupId;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tracing::error;

use super::batch;
use super::disk::{Disk, Write};
use super::watermark::{Mark, Watermark};
use crate::metrics::{JOBS_PER_SYNC, ROUND_SECONDS};

/// Jobs that wait for the thread; each group has one or two at a time.
const QUEUE: usize = 1024;
/// A batch takes no more jobs once it has this many bytes.
const ROUND_BYTES: usize = 4 * 1024 * 1024;
/// A disk is slow, and has not just stalled, if this many syncs in a row are slow.
const RECENT_SYNCS: usize = 3;

/// Sends jobs to the writer thread.
#[derive(Clone)]
pub struct LogWriter {
    jobs: mpsc::Sender<Job>,
    /// The start of the round in progress.
    busy_since: Arc<Mutex<Option<Instant>>>,
    sync_time: Arc<SyncTime>,
}

/// How long a sync takes at present, in microseconds. Only the writer thread changes it.
#[derive(Debug, Default)]
struct SyncTime {
    /// The longest recent sync, decreasing with each shorter one.
    peak: AtomicU64,
    /// The last syncs, newest first.
    recent: [AtomicU64; RECENT_SYNCS],
}

pub enum Job {
    /// Changes the log of a group, which reaches to `mark` afterwards.
    Write {
        group: GroupId,
        writes: Vec<Write>,
        mark: Mark,
        done: Done,
    },
    /// Removes the entries up to this index at some later time.
    Purge {
        group: GroupId,
        upto: u64,
    },
    /// See [`Disk::erase_step`]. There is no reply after a failure.
    Erase {
        group: GroupId,
        upto: u64,
        reply: oneshot::Sender<bool>,
    },
    Stop,
}

/// Called when the writes are on the disk, or have failed.
pub type Done = Box<dyn FnOnce(io::Result<()>) + Send>;

impl LogWriter {
    /// Starts the thread; it ends after `Job::Stop`.
    pub fn start(
        disk: Arc<dyn Disk>,
        watermark: Watermark,
    ) -> io::Result<(LogWriter, std::thread::JoinHandle<()>)> {
        let (writer, rounds) = LogWriter::without_thread(disk, watermark);
        let thread = std::thread::Builder::new().name("log-writer".into()).spawn(move || rounds.run())?;
        Ok((writer, thread))
    }

    /// For tests that run the rounds themselves.
    pub fn without_thread(disk: Arc<dyn Disk>, watermark: Watermark) -> (LogWriter, WriterLoop) {
        let (sender, jobs) = mpsc::channel(QUEUE);
        let sync_time = Arc::<SyncTime>::default();
        let busy_since = Arc::new(Mutex::new(None));
        let rounds = WriterLoop {
            busy_since: busy_since.clone(),
            sync_time: sync_time.clone(),
            disk,
            watermark,
            jobs,
            broken: false,
            seconds: metrics::histogram!(ROUND_SECONDS),
            jobs_per_sync: metrics::histogram!(JOBS_PER_SYNC),
        };
        (LogWriter { jobs: sender, busy_since, sync_time }, rounds)
    }

    /// Returns when the writes are on the disk.
    pub async fn save(&self, group: GroupId, writes: Vec<Write>, mark: Mark) -> io::Result<()> {
        let (sender, saved) = oneshot::channel();
        // If the receiver is gone, its node is being stopped.
        let done = Box::new(|result| drop(sender.send(result)));
        self.send(Job::Write { group, writes, mark, done }).await?;
        saved.await.unwrap_or_else(|_| Err(stopped()))
    }

    pub async fn erase_step(&self, group: GroupId, upto: u64) -> io::Result<bool> {
        let (reply, is_erased) = oneshot::channel();
        self.send(Job::Erase { group, upto, reply }).await?;
        is_erased.await.map_err(|_| stopped())
    }

    /// Returns how long it takes at present until a write is on the disk, if none is in progress.
    pub fn sync_time(&self) -> Duration {
        self.sync_time.now()
    }

    /// Returns the shortest of the last syncs, which a single stall does not change.
    pub fn usual_sync_time(&self) -> Duration {
        self.sync_time.usual()
    }

    /// Returns how long the round in progress has taken; `None` while the thread waits for a job.
    pub fn busy_for(&self) -> Option<Duration> {
        self.busy_since.lock().map(|since| since.elapsed())
    }

    pub async fn send(&self, job: Job) -> io::Result<()> {
        self.jobs.send(job).await.map_err(|_| stopped())
    }
}

/// The loop of the thread, one batch per round.
pub struct WriterLoop {
    disk: Arc<dyn Disk>,
    watermark: Watermark,
    jobs: mpsc::Receiver<Job>,
    busy_since: Arc<Mutex<Option<Instant>>>,
    /// A write failed, so the content of the disk is unknown and every later write fails.
    broken: bool,
    sync_time: Arc<SyncTime>,
    seconds: metrics::Histogram,
    jobs_per_sync: metrics::Histogram,
}

/// The jobs of one sync.
#[derive(Default)]
struct Round {
    writes: Vec<Write>,
    marks: Vec<(GroupId, Mark)>,
    done: Vec<Done>,
    purges: Vec<(GroupId, u64)>,
    erasures: Vec<(GroupId, u64, oneshot::Sender<bool>)>,
    bytes: usize,
    stop: bool,
}

impl WriterLoop {
    fn run(mut self) {
        while let Some(first) = self.jobs.blocking_recv() {
            if self.run_round(Some(first)).is_break() {
                return;
            }
        }
    }

    /// Runs the rounds as a task, in which each sync takes the time that `sync` returns.
    #[cfg(any(test, feature = "mutants"))]
    pub async fn run_simulated(mut self, sync: impl Fn() -> Duration) {
        while let Some(first) = self.jobs.recv().await {
            let round = self.begin_round(Some(first));
            tokio::time::sleep(sync()).await;
            if self.finish_round(round).is_break() {
                return;
            }
        }
    }

    /// Writes `first` and all jobs that wait. Breaks after `Job::Stop`.
    pub fn run_round(&mut self, first: Option<Job>) -> ControlFlow<()> {
        let round = self.begin_round(first);
        self.finish_round(round)
    }

    fn begin_round(&mut self, first: Option<Job>) -> Round {
        let mut round = Round::default();
        let mut next = first.or_else(|| self.jobs.try_recv().ok());
        while let Some(job) = next {
            round.add(job);
            let has_room = round.bytes < ROUND_BYTES && !round.stop;
            next = if has_room { self.jobs.try_recv().ok() } else { None };
        }
        *self.busy_since.lock() = Some(Instant::now());
        round
    }

    fn finish_round(&mut self, round: Round) -> ControlFlow<()> {
        let stop = round.stop;
        self.perform(round);
        if !self.broken
            && let Err(error) = self.watermark.note(stop)
        {
            error!(%error, "The data folder was deleted; this node takes no further part");
            self.broken = true;
        }
        *self.busy_since.lock() = None;
        if stop { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn perform(&mut self, round: Round) {
        let has_sync = !round.writes.is_empty();
        let result = self.write(round.writes, &round.marks);
        if result.is_ok() {
            debug_assert!(!self.broken, "no write is acknowledged after a failed write");
            debug_assert!(self.watermark.has(&round.marks), "the watermark has each acknowledged write");
        }
        let took = self.busy_since.lock().map_or(Duration::ZERO, |since| since.elapsed());
        // A round that only purges would make a slow disk look fast.
        if has_sync {
            self.sync_time.note(took);
        }
        self.seconds.record(took);
        self.jobs_per_sync.record(round.done.len() as f64);
        for done in round.done {
            done(result.as_ref().copied().map_err(copy));
        }
        let purged = round.purges.into_iter().try_for_each(|(group, upto)| self.disk.purge(group, upto));
        let erase = |(group, upto, reply): (_, _, oneshot::Sender<bool>)| {
            self.disk.erase_step(group, upto).map(|is_erased| _ = reply.send(is_erased))
        };
        if let Err(error) = result.and(purged).and_then(|()| round.erasures.into_iter().try_for_each(erase))
            && !self.broken
        {
            error!(%error, "Cannot write or shorten the log; this node takes no further part");
            self.broken = true;
        }
    }

    fn write(&mut self, writes: Vec<Write>, marks: &[(GroupId, Mark)]) -> io::Result<()> {
        if self.broken {
            return Err(io::Error::other("an earlier write failed"));
        }
        self.watermark.lower(marks)?;
        if !writes.is_empty() {
            self.disk.write(writes)?;
        }
        self.watermark.raise(marks)
    }
}

impl Round {
    fn add(&mut self, job: Job) {
        match job {
            Job::Write { group, writes, mark, done } => {
                self.bytes += batch::encoded_size(&writes);
                self.writes.extend(writes);
                self.marks.push((group, mark));
                self.done.push(done);
            }
            Job::Purge { group, upto } => self.purges.push((group, upto)),
            Job::Erase { group, upto, reply } => self.erasures.push((group, upto, reply)),
            Job::Stop => self.stop = true,
        }
    }
}

impl SyncTime {
    fn note(&self, took: Duration) {
        let took = took.as_micros() as u64;
        let before = self.peak.load(Ordering::Relaxed);
        self.peak.store(took.max(before - before / 8), Ordering::Relaxed);
        let mut newer = took;
        for sync in &self.recent {
            newer = sync.swap(newer, Ordering::Relaxed);
        }
    }

    fn now(&self) -> Duration {
        Duration::from_micros(self.peak.load(Ordering::Relaxed))
    }

    fn usual(&self) -> Duration {
        let shortest = self.recent.iter().map(|sync| sync.load(Ordering::Relaxed)).min();
        Duration::from_micros(shortest.unwrap_or(0))
    }
}

fn copy(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}

fn stopped() -> io::Error {
    io::Error::other("the log's writer has stopped")
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::super::crash_test::crash_disk::{CrashDisk, Fault};
    use super::super::disk::Key;
    use super::*;

    #[test]
    fn one_round_serves_all_waiting_writes_and_none_after_the_stop() {
        let folder = tempfile::tempdir().unwrap();
        let (disk, watermark) = (CrashDisk::new(Fault::None), Watermark::open(folder.path()).unwrap());
        let (writer, mut rounds) = LogWriter::without_thread(disk, watermark);
        let save = |index| {
            let group = GroupId(1);
            let write = Write::Put(Key::entry(group, index), vec![1]);
            Box::pin(writer.save(group, vec![write], Mark::default()))
        };
        let mut waiting: Vec<_> = (0..100).map(save).collect();
        assert!(waiting.iter_mut().all(|write| write.now_or_never().is_none()));

        assert!(rounds.run_round(None).is_continue());
        assert!(waiting.into_iter().all(|write| matches!(write.now_or_never(), Some(Ok(())))));

        writer.send(Job::Stop).now_or_never().unwrap().unwrap();
        assert!(rounds.run_round(None).is_break());
        drop(rounds);
        assert!(save(100).now_or_never().unwrap().is_err());
    }

    #[test]
    fn the_usual_sync_time_is_long_only_after_three_slow_syncs() {
        let sync_time = SyncTime::default();

        let usual = [1, 1_000, 1, 600, 500, 700, 1].map(|took| {
            sync_time.note(Duration::from_millis(took));
            sync_time.usual().as_millis()
        });

        assert_eq!(usual, [0, 0, 1, 1, 1, 500, 1]);
    }

    #[test]
    fn the_writer_is_busy_only_during_a_round() {
        let folder = tempfile::tempdir().unwrap();
        let watermark = Watermark::open(folder.path()).unwrap();
        let (writer, mut rounds) = LogWriter::without_thread(CrashDisk::new(Fault::None), watermark);
        let (sender, mut during) = oneshot::channel();
        let observer = writer.clone();
        let done: Done = Box::new(move |_| sender.send(observer.busy_for()).unwrap());

        let job = Job::Write { group: GroupId(1), writes: Vec::new(), mark: Mark::default(), done };
        assert!(rounds.run_round(Some(job)).is_continue());

        assert!(during.try_recv().unwrap().is_some());
        assert_eq!(writer.busy_for(), None);
    }

    #[test]
    fn the_sync_time_follows_the_slowest_recent_sync() {
        let (sync_time, ms) = (SyncTime::default(), Duration::from_millis);
        assert_eq!(sync_time.now(), ms(0));

        [1, 20, 1].into_iter().for_each(|took| sync_time.note(ms(took)));
        assert_eq!(sync_time.now(), Duration::from_micros(17_500));

        (0..30).for_each(|_| sync_time.note(ms(1)));
        assert_eq!(sync_time.now(), ms(1));
    }
}
