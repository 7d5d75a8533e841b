//! What a group's log may contain after a crash: everything acknowledged, and a prefix of the rest.

use std::collections::VecDeque;
use std::fmt;

use super::super::next;
use super::super::{LogId, RaftEntry, Vote};

/// The content of a log.
#[derive(Clone, Default, PartialEq)]
pub struct LogContent {
    pub vote: Option<Vote>,
    pub purged: Option<LogId>,
    pub entries: Vec<RaftEntry>,
}

#[derive(Clone, Debug)]
pub enum Operation {
    Vote(Vote),
    Append(Vec<RaftEntry>),
    Truncate(LogId),
    Purge(LogId),
}

/// All contents that the log may have by now, step by step. Each added or removed record is a step.
#[derive(Clone, Default)]
pub struct Ledger {
    /// The first one is acknowledged completely.
    steps: VecDeque<LogContent>,
    /// Number of the first one.
    first: u64,
    /// The last record of the newest snapshot.
    pub snapshot: Option<LogId>,
}

#[derive(Debug, thiserror::Error)]
pub enum Broken {
    #[error("found {found:?}\nwhere {acknowledged:?}\nis acknowledged, and {asked:?}\nwas asked for")]
    NotWhatWasWritten { found: Box<LogContent>, acknowledged: Box<LogContent>, asked: Box<LogContent> },
    #[error("the records do not follow each other: {0:?}")]
    Gap(Vec<LogId>),
    #[error("the log begins after {purged:?}, the snapshot ends at {snapshot:?}")]
    Apart { purged: Option<LogId>, snapshot: Option<LogId> },
}

impl Operation {
    /// Returns whether the operation must survive a crash. A lost truncation or purge is only repeated.
    pub fn is_promise(&self) -> bool {
        matches!(self, Operation::Vote(_) | Operation::Append(_))
    }
}

impl Ledger {
    /// Returns the content after all operations.
    pub fn now(&self) -> LogContent {
        self.steps.back().cloned().unwrap_or_default()
    }

    /// Returns the acknowledged content.
    pub fn acknowledged_now(&self) -> LogContent {
        self.steps.front().cloned().unwrap_or_default()
    }

    /// Adds an operation. Returns the number of its last step.
    pub fn issue(&mut self, operation: &Operation) -> u64 {
        let mut content = self.now();
        if self.steps.is_empty() {
            self.steps.push_back(content.clone());
        }
        match operation {
            Operation::Vote(vote) => {
                content.vote = Some(*vote);
                self.steps.push_back(content);
            }
            Operation::Append(entries) => {
                for entry in entries {
                    content.entries.push(entry.clone());
                    self.steps.push_back(content.clone());
                }
            }
            Operation::Truncate(since) => {
                while content.entries.pop_if(|entry| entry.log_id.index >= since.index).is_some() {
                    self.steps.push_back(content.clone());
                }
            }
            Operation::Purge(upto) => {
                content.purged = Some(*upto);
                content.entries.retain(|entry| entry.log_id.index > upto.index);
                self.steps.push_back(content);
            }
        }
        self.first + self.steps.len() as u64 - 1
    }

    /// Marks this step and all before it as acknowledged.
    pub fn acknowledge(&mut self, step: u64) {
        while self.first < step {
            self.steps.pop_front();
            self.first += 1;
        }
    }

    /// Checks what a start has found. Purged records may be there again: they are still correct.
    pub fn check(&self, found: &LogContent) -> Result<(), Broken> {
        let ids: Vec<LogId> = found.entries.iter().map(|entry| entry.log_id).collect();
        if !ids.iter().map(|id| id.index).eq((next(found.purged)..).take(ids.len())) {
            return Err(Broken::Gap(ids));
        }
        if found.purged > self.snapshot {
            return Err(Broken::Apart { purged: found.purged, snapshot: self.snapshot });
        }
        let default = VecDeque::from([LogContent::default()]);
        let steps = if self.steps.is_empty() { &default } else { &self.steps };
        if steps.iter().any(|step| step.is_in(found)) {
            return Ok(());
        }
        let [found, acknowledged, asked] = [found.clone(), self.acknowledged_now(), self.now()].map(Box::new);
        Err(Broken::NotWhatWasWritten { found, acknowledged, asked })
    }

    /// Continues with the content that a start has found.
    pub fn settle(&mut self, found: LogContent) {
        self.first += self.steps.len() as u64;
        self.steps = VecDeque::from([found]);
    }
}

impl LogContent {
    pub fn last(&self) -> Option<LogId> {
        self.entries.last().map_or(self.purged, |entry| Some(entry.log_id))
    }

    fn is_in(&self, found: &LogContent) -> bool {
        let beyond = |entry: &&RaftEntry| Some(entry.log_id.index) > self.purged.map(|id| id.index);
        found.vote == self.vote
            && found.purged <= self.purged
            && found.entries.iter().filter(beyond).eq(&self.entries)
    }
}

impl fmt::Debug for LogContent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "vote {:?}, purged {:?}, entries", self.vote, self.purged.map(|id| id.to_string()))?;
        self.entries.iter().try_for_each(|entry| write!(f, " {}", entry.log_id))
    }
}
