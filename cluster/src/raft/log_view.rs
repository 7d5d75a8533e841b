//! The part of a group's log that is kept in memory: its ends, the vote, and the newest records.

use std::collections::VecDeque;

use openraft::EntryPayload;

use super::watermark::Mark;
use super::{LogId, Payload, RaftEntry, Vote, next};

/// Size of the newest records kept in memory, per group: one AppendEntries. For followers that lag more, records are
/// read from the disk.
const TAIL_BYTES: usize = 1024 * 1024;

/// The content of the log, including what is not on the disk yet.
#[derive(Default)]
pub struct LogView {
    pub vote: Option<Vote>,
    pub purged: Option<LogId>,
    pub last: Option<LogId>,
    /// No record after this index changes the members.
    pub last_members_index: u64,
    /// The newest records, without a gap, up to `last`.
    tail: VecDeque<RaftEntry>,
    tail_bytes: usize,
}

impl LogView {
    /// Creates a view without records.
    pub fn new(vote: Option<Vote>, purged: Option<LogId>) -> LogView {
        LogView { vote, purged, last: purged, ..LogView::default() }
    }

    /// Returns how far the log reaches.
    pub fn mark(&self) -> Mark {
        Mark { last: self.last, vote: self.vote }
    }

    pub fn push(&mut self, entry: RaftEntry) {
        if let EntryPayload::Membership(_) = entry.payload {
            self.last_members_index = entry.log_id.index;
        }
        self.last = Some(entry.log_id);
        self.tail_bytes += weight(&entry);
        self.tail.push_back(entry);
    }

    /// Drops older records from memory. Called before records are added: the present ones are on the disk by then.
    pub fn trim(&mut self) {
        while self.tail_bytes > TAIL_BYTES
            && let Some(entry) = self.tail.pop_front()
        {
            self.tail_bytes -= weight(&entry);
        }
    }

    pub fn truncate(&mut self, since: u64, before: Option<LogId>) {
        while let Some(entry) = self.tail.pop_back_if(|entry| entry.log_id.index >= since) {
            self.tail_bytes -= weight(&entry);
        }
        self.last = before;
    }

    pub fn purge(&mut self, upto: LogId) {
        while let Some(entry) = self.tail.pop_front_if(|entry| entry.log_id.index <= upto.index) {
            self.tail_bytes -= weight(&entry);
        }
        self.purged = self.purged.max(Some(upto));
        // A received snapshot may have other members.
        self.last_members_index = self.last_members_index.max(upto.index);
        // Compares indices: uncommitted records may have a higher term than the snapshot that replaces them.
        if next(self.last) <= next(self.purged) {
            self.last = self.purged;
        }
    }

    /// Returns the last record in memory that is more than `age_ms` older than the newest one.
    pub fn index_before(&self, age_ms: u64) -> Option<u64> {
        let mut stamped = self.tail.iter().rev().filter_map(|entry| match &entry.payload {
            EntryPayload::Normal(Payload(bytes)) => Some((crate::entry::log_time(bytes), entry.log_id.index)),
            _ => None,
        });
        let limit = stamped.next()?.0.saturating_sub(age_ms);
        stamped.find(|(stamp, _)| *stamp < limit).map(|(_, index)| index)
    }

    /// Returns records from memory; `None` if the first one is not there.
    pub fn tail_since(&self, start: u64, end: u64, max_bytes: usize) -> Option<Vec<RaftEntry>> {
        if start >= end {
            return Some(Vec::new());
        }
        let skip = start.checked_sub(self.tail.front()?.log_id.index)?;
        let mut bytes = 0;
        let within = |entry: &&RaftEntry| {
            let first = bytes == 0;
            bytes += weight(entry);
            first || bytes <= max_bytes
        };
        let wanted = self.tail.iter().skip(skip as usize).take((end - start) as usize);
        Some(wanted.take_while(within).cloned().collect())
    }
}

/// Returns the approximate size of a record in memory and in a message.
fn weight(entry: &RaftEntry) -> usize {
    const OVERHEAD: usize = 64;
    match &entry.payload {
        EntryPayload::Normal(Payload(bytes)) => bytes.len() + OVERHEAD,
        _ => OVERHEAD,
    }
}
