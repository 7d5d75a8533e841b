//! A node's logs between two starts: random operations, as openraft would request them, until one fails.
//!
//! The test runs the writer's rounds, so the seed decides which writes share a sync. A group waits for its vote,
//! truncation or purge before the next operation; records are appended without waiting.

use std::collections::VecDeque;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use futures_util::FutureExt;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
use openraft::{CommittedLeaderId, EntryPayload, RaftLogReader};
use placement::GroupId;

use super::super::disk::Disk;
use super::super::group_log::GroupLog;
use super::super::log_writer::{LogWriter, WriterLoop};
use super::super::next;
use super::super::recovery::BadLog;
use super::super::watermark::Watermark;
use super::super::{LogId, Payload, RaftEntry, StorageError, Vote};
use super::ledger::{Broken, Ledger, LogContent, Operation};
use crate::clocks::SharedClock;
use crate::entry;
use crate::random::SeededRandom;

pub const GROUPS: usize = 3;

pub struct NodeRun {
    rounds: WriterLoop,
    groups: Vec<GroupRun>,
}

struct GroupRun {
    log: GroupLog,
    ledger: Ledger,
    waiting: VecDeque<Waiting>,
}

/// A requested operation and its step in the ledger.
struct Waiting {
    step: u64,
    promise: bool,
    may_be_followed: bool,
    done: Pin<Box<dyn Future<Output = Result<(), StorageError>>>>,
}

/// Why a start does not have the expected content.
#[derive(Debug, thiserror::Error)]
pub enum StartFailure {
    #[error("refused: {0}")]
    Refused(#[from] BadLog),
    #[error("{0}")]
    Broken(#[from] Broken),
}

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// After the requested number of steps.
    Steps,
    /// With a failed write.
    StartRefusal,
}

/// Whether the watermark is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marks {
    Used,
    Ignored,
}

pub fn nothing_yet() -> Vec<Ledger> {
    (0..GROUPS).map(|_| Ledger::default()).collect()
}

impl NodeRun {
    /// Opens the logs and checks them against what earlier runs acknowledged.
    pub fn start(
        disk: Arc<dyn Disk>,
        folder: &Path,
        ledgers: Vec<Ledger>,
        marks: Marks,
    ) -> Result<NodeRun, StartFailure> {
        let watermark = Watermark::open(folder).expect("the marks are not damaged");
        let noted = watermark.marks().clone();
        let (writer, rounds) = LogWriter::without_thread(disk.clone(), watermark);
        let mut groups = Vec::new();
        for (number, mut ledger) in (0..).zip(ledgers) {
            let group = GroupId(number);
            let mark = match marks {
                Marks::Used => noted.get(&group).copied().unwrap_or_default(),
                Marks::Ignored => Default::default(),
            };
            let log = GroupLog::open(group, disk.clone(), writer.clone(), SharedClock::default(), mark)?;
            let found = read(&log);
            ledger.check(&found)?;
            ledger.settle(found);
            log.sweep().now_or_never().expect("the queue has room").expect("the disk can be read");
            groups.push(GroupRun { log, ledger, waiting: VecDeque::new() });
        }
        Ok(NodeRun { rounds, groups })
    }

    pub fn run_steps(&mut self, steps: u64, random: &mut SeededRandom) -> End {
        for _ in 0..steps {
            let at = random.position(self.groups.len());
            let group = &mut self.groups[at];
            if group.waiting.back().is_none_or(|last| last.may_be_followed) && !random.one_in(3) {
                group.ask(random);
            } else {
                _ = self.rounds.run_round(None);
            }
            if self.listen() == End::StartRefusal {
                return End::StartRefusal;
            }
        }
        End::Steps
    }

    /// Requests one more operation of each group. Returns how many succeeded.
    pub fn try_each(&mut self, random: &mut SeededRandom) -> usize {
        for group in &mut self.groups {
            group.waiting.clear();
            group.ask(random);
        }
        _ = self.rounds.run_round(None);
        let waiting = self.groups.iter_mut().flat_map(|group| group.waiting.iter_mut());
        waiting.map(Waiting::poll).filter(|granted| *granted == Some(true)).count()
    }

    /// Returns what the next run is checked against.
    pub fn end(self) -> Vec<Ledger> {
        self.groups.into_iter().map(|group| group.ledger).collect()
    }

    fn listen(&mut self) -> End {
        for group in &mut self.groups {
            while let Some(first) = group.waiting.front_mut() {
                match first.poll() {
                    None => break,
                    Some(false) => return End::StartRefusal,
                    Some(true) if first.promise => group.ledger.acknowledge(first.step),
                    Some(true) => {}
                }
                group.waiting.pop_front();
            }
        }
        End::Steps
    }
}

impl GroupRun {
    fn ask(&mut self, random: &mut SeededRandom) {
        let content = self.ledger.now();
        if random.one_in(4) {
            self.take_snapshot(&content, random);
        }
        let operation = choose(&content, self.ledger.snapshot, random);
        let step = self.ledger.issue(&operation);
        let mut log = self.log.clone();
        let may_be_followed = matches!(operation, Operation::Append(_));
        let promise = operation.is_promise();
        let done: Pin<Box<dyn Future<Output = _>>> = match operation {
            Operation::Vote(vote) => Box::pin(async move { log.save_vote(&vote).await }),
            Operation::Append(entries) => Box::pin(async move { log.blocking_append(entries).await }),
            Operation::Truncate(since) => Box::pin(async move { log.truncate(since).await }),
            Operation::Purge(upto) => Box::pin(async move {
                log.purge(upto).await?;
                // A later round performs it.
                _ = log.erase_step(upto.index).now_or_never();
                Ok(())
            }),
        };
        self.waiting.push_back(Waiting { step, promise, may_be_followed, done });
    }

    /// Takes a snapshot of the own state at an acknowledged record, or of a leader that is somewhat ahead.
    fn take_snapshot(&mut self, content: &LogContent, random: &mut SeededRandom) {
        let acknowledged = self.ledger.acknowledged_now();
        let taken = match (content.vote, acknowledged.entries.len()) {
            (Some(vote), _) if random.one_in(6) => Some(id(vote, next(content.last()) + random.below(5))),
            (_, 0) => None,
            (_, len) => Some(&acknowledged.entries[random.position(len)])
                .filter(|entry| content.entries.contains(entry))
                .map(|entry| entry.log_id),
        };
        self.ledger.snapshot = self.ledger.snapshot.max(taken);
    }
}

impl Waiting {
    /// Returns whether it succeeded, or `None` while it is in progress.
    fn poll(&mut self) -> Option<bool> {
        match self.done.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => Some(result.is_ok()),
            Poll::Pending => None,
        }
    }
}

fn choose(content: &LogContent, snapshot: Option<LogId>, random: &mut SeededRandom) -> Operation {
    let last = content.last();
    let Some(vote) = content.vote.filter(|_| !random.one_in(8)) else {
        return Operation::Vote(risen(content.vote, random));
    };
    let term = |id: LogId| id.leader_id.term;
    // A snapshot has committed records only, which are never truncated.
    let loose = content.entries.iter().position(|entry| Some(entry.log_id) > snapshot);
    let loose = loose.map_or(&[][..], |first| &content.entries[first..]);
    match random.below(6) {
        // A log that ends before its snapshot is purged first.
        _ if next(snapshot) > next(last) => Operation::Purge(snapshot.expect("it is beyond the last record")),
        0 if snapshot > content.purged => Operation::Purge(snapshot.expect("it is beyond the purged record")),
        1 if !loose.is_empty() && last.is_some_and(|last| term(last) < vote.leader_id.term) => {
            Operation::Truncate(loose[random.position(loose.len())].log_id)
        }
        _ => {
            let many = if random.one_in(10) { 16 } else { 4 };
            let indices = (next(last)..).take(1 + random.position(many));
            Operation::Append(indices.map(|index| record(vote, index, random)).collect())
        }
    }
}

fn risen(vote: Option<Vote>, random: &mut SeededRandom) -> Vote {
    match vote {
        Some(vote) if !vote.committed && random.one_in(2) => {
            Vote::new_committed(vote.leader_id.term, vote.leader_id.node_id)
        }
        vote => Vote::new(vote.map_or(1, |vote| vote.leader_id.term + 1), random.below(3)),
    }
}

fn record(vote: Vote, index: u64, random: &mut SeededRandom) -> RaftEntry {
    let filler = vec![random.below(256) as u8; random.position(100)];
    let bytes = entry::encode(crate::Stamp::new(index, None), Vec::new()).into_iter().chain(filler).collect();
    RaftEntry { log_id: id(vote, index), payload: EntryPayload::Normal(Payload(bytes)) }
}

fn id(vote: Vote, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(vote.leader_id.term, vote.leader_id.node_id), index)
}

fn read(log: &GroupLog) -> LogContent {
    const FROM_MEMORY: &str = "so short a log is in memory";
    let mut log = log.clone();
    let read = async {
        let vote = log.read_vote().await?;
        let purged = log.get_log_state().await?.last_purged_log_id;
        let entries = log.try_get_log_entries(..).await?;
        Ok::<LogContent, StorageError>(LogContent { vote, purged, entries })
    };
    read.now_or_never().expect(FROM_MEMORY).expect(FROM_MEMORY)
}
