//! The part of a node's log that survives a kill.

use std::cell::LazyCell;
use std::rc::Rc;

use bytes::Bytes;
use placement::NodeId;
use proto::v1::CalendarClock;

/// A command as its origin submitted it.
#[derive(Clone, Debug, PartialEq)]
pub struct Submitted {
    pub origin: NodeId,
    pub incarnation: u64,
    pub ticket: u64,
    pub command: Bytes,
}

/// An entry of a leader's log, committed or not.
#[derive(Debug, PartialEq)]
pub struct Entry {
    pub term: u64,
    pub index: u64,
    pub stamp: u64,
    pub calendar: CalendarClock,
    pub commands: Vec<Submitted>,
}

#[derive(Clone, Debug)]
pub struct Snapshot {
    pub index: u64,
    pub term: u64,
    pub stamp: u64,
    pub chunks: Rc<Chunks>,
}

/// The state in a snapshot. It is encoded at its first use, because most snapshots are never read.
pub type Chunks = LazyCell<Vec<Bytes>, Box<dyn FnOnce() -> Vec<Bytes>>>;

#[derive(Clone, Debug, Default)]
pub struct Disk {
    /// The current term (Raft figure 2).
    pub term: u64,
    pub snapshot: Option<Snapshot>,
    /// Index and term of the entry before the first kept one; the snapshot covers it.
    base: (u64, u64),
    entries: Vec<Rc<Entry>>,
}

impl Disk {
    /// Returns the disk of a group whose log begins after a snapshot.
    pub fn after(snapshot: Snapshot) -> Disk {
        Disk { base: (snapshot.index, snapshot.term), snapshot: Some(snapshot), ..Disk::default() }
    }

    pub fn last(&self) -> u64 {
        self.base.0 + self.entries.len() as u64
    }

    /// The first criterion of an election (Raft section 5.4.1).
    pub fn last_term(&self) -> u64 {
        self.entries.last().map_or(self.base.1, |entry| entry.term)
    }

    /// Returns the latest time stamp in this log.
    pub fn last_stamp(&self) -> u64 {
        let snapshot = self.snapshot.as_ref().map_or(0, |snapshot| snapshot.stamp);
        self.entries.iter().map(|entry| entry.stamp).fold(snapshot, u64::max)
    }

    pub fn entry(&self, index: u64) -> Option<&Rc<Entry>> {
        let place = index.checked_sub(self.base.0 + 1)?;
        self.entries.get(place as usize)
    }

    pub fn entries_after(&self, index: u64) -> Vec<Rc<Entry>> {
        self.entries.iter().filter(|entry| entry.index > index).cloned().collect()
    }

    pub fn term_at(&self, index: u64) -> Option<u64> {
        if index == self.base.0 { Some(self.base.1) } else { self.entry(index).map(|entry| entry.term) }
    }

    /// Returns the last index up to which `other` has the same log (Raft's log matching property), or `None` if `self` has
    /// discarded the entry that `other` needs next.
    pub fn common_with(&self, other: &Disk) -> Option<u64> {
        let lowest = self.base.0.max(other.base.0);
        let same = |index: &u64| self.term_at(*index) == other.term_at(*index);
        (lowest..=self.last().min(other.last())).rev().find(same)
    }

    /// Writes `entries` and removes those that conflict with them. Returns the first removed entry.
    pub fn append(&mut self, entries: &[Rc<Entry>]) -> Option<Rc<Entry>> {
        let mut removed = None;
        for entry in entries {
            if entry.index <= self.base.0 || self.term_at(entry.index) == Some(entry.term) {
                continue;
            }
            if let Some(conflicting) = self.entry(entry.index).cloned() {
                removed = removed.or(Some(conflicting));
                self.entries.truncate((entry.index - self.base.0 - 1) as usize);
            }
            if entry.index == self.last() + 1 {
                self.entries.push(entry.clone());
            }
        }
        removed
    }

    /// Stores a snapshot and keeps `kept` entries before it for followers that lag a little.
    pub fn compact(&mut self, snapshot: Snapshot, kept: u64) {
        let base = snapshot.index.saturating_sub(kept).max(self.base.0);
        self.base = (base, self.term_at(base).unwrap_or(snapshot.term));
        self.entries.retain(|entry| entry.index > base);
        self.snapshot = Some(snapshot);
    }

    /// Stores a leader's snapshot. Entries after it are kept if the log agrees with it.
    pub fn install(&mut self, snapshot: Snapshot) {
        if self.term_at(snapshot.index) == Some(snapshot.term) {
            self.entries.retain(|entry| entry.index > snapshot.index);
        } else {
            self.entries.clear();
        }
        self.base = (snapshot.index, snapshot.term);
        self.snapshot = Some(snapshot);
    }
}
