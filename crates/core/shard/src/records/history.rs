//! The history of a presentity: its changes, with their source and time.
//!
//! It is limited by number and age. An entry is added when a source publishes a new state, removes it, or lets it
//! expire; repeating the last state adds none. How long an entry is kept is in the command that made it, because
//! replicas apply commands without configuration. Later commands do not change it.
//!
//! Entries that leave it stay in the record on the disks of the managers, which gets each new one.
//!
//! Bindings, refreshes, and the presentities of other accounts of the same user are not recorded.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use bytes::Bytes;
use presence::position::Position;
use presence::status::PHONE;
use presence::time::{Lifetime, Timestamp};
use proto::v1;

use super::{Moment, Presentity};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct History {
    /// From the last command. Expiry has no command that could set it.
    keep: Lifetime,
    /// Oldest first.
    changes: Vec<HistoryEntry>,
}

/// An entry of the history. Most entries share their `event` with an earlier one.
#[derive(Clone, Debug, PartialEq)]
pub struct HistoryEntry {
    pub position: Position,
    /// Calendar time.
    pub at: Timestamp,
    pub event: Arc<SourceEvent>,
    kept_until: Minute,
    /// The hash of `event`, to compare entries quickly.
    fingerprint: u32,
}

/// A whole minute of log time. Entries expire at these, so that one Expire removes many.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Minute(u32);

/// A source and what it did.
#[derive(Clone, Debug, PartialEq, Hash)]
pub struct SourceEvent {
    /// The name of an API source, or "phone" and the address of a publisher.
    pub source: Box<str>,
    pub kind: SourceEventKind,
}

#[derive(Clone, Debug, PartialEq, Hash)]
pub enum SourceEventKind {
    /// A [`v1::StatusSummary`] as encoded in the command: builds may decode it differently, but must store
    /// the same bytes.
    Published(Box<[u8]>),
    Removed,
    Expired,
}

impl History {
    /// Records what a command did, if anything, and how long later entries are kept. Returns the new entry.
    pub(crate) fn note(
        &mut self,
        keep: u32,
        event: Option<SourceEvent>,
        moment: Moment,
    ) -> Option<HistoryEntry> {
        self.keep = Lifetime(keep);
        self.record(event?, moment)
    }

    /// Adds an entry and returns it, unless it repeats the last one of its source. At the limit the oldest is removed.
    pub(crate) fn record(&mut self, event: SourceEvent, moment: Moment) -> Option<HistoryEntry> {
        if self.keep == Lifetime::ZERO {
            return None;
        }
        let fingerprint = event.fingerprint();
        // Sources repeat a few states, so equal values are shared.
        let event = match self.changes.iter().rposition(|change| change.is_of(&event, fingerprint)) {
            Some(known) if !self.has_later_entry(known) => return None,
            Some(known) => self.changes[known].event.clone(),
            None => Arc::new(event),
        };
        if self.changes.len() >= Presentity::MAX_CHANGES {
            self.changes.remove(0);
        }
        let kept_until = Minute::after(moment.now + self.keep);
        let entry = HistoryEntry { position: moment.at, at: moment.date, event, kept_until, fingerprint };
        self.changes.push(entry.clone());
        Some(entry)
    }

    /// Removes all entries.
    pub(crate) fn clear(&mut self) {
        self.changes.clear();
    }

    /// Returns whether the source of the entry at `at` has a later one.
    fn has_later_entry(&self, at: usize) -> bool {
        let source = &self.changes[at].event.source;
        self.changes[at + 1..].iter().any(|change| change.event.source == *source)
    }

    /// Merges the history of the same presentity under another name. At the limit the oldest entries are removed.
    pub(crate) fn merge(&mut self, other: History) {
        self.keep = self.keep.max(other.keep);
        let is_known = |change: &HistoryEntry| {
            self.changes.iter().any(|known| (known.at, &known.event) == (change.at, &change.event))
        };
        let new: Vec<_> = other.changes.into_iter().filter(|change| !is_known(change)).collect();
        self.changes.extend(new);
        self.changes.sort_by_key(|change| change.at);
        self.changes.drain(..self.changes.len().saturating_sub(Presentity::MAX_CHANGES));
    }

    pub(crate) fn renumber(&mut self, position: impl Fn(Position) -> Position) {
        self.changes.iter_mut().for_each(|change| change.position = position(change.position));
    }

    /// Removes expired entries.
    pub(crate) fn forget(&mut self, now: Timestamp) {
        self.changes.retain(|change| now < change.kept_until.begin());
    }

    pub(crate) fn next_deadline(&self) -> Option<Timestamp> {
        self.changes.iter().map(|change| change.kept_until.begin()).min()
    }

    pub fn changes(&self) -> &[HistoryEntry] {
        &self.changes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }
}

impl HistoryEntry {
    /// Returns an entry that is only read, and is part of no [`History`].
    pub fn detached(position: Position, at: Timestamp, event: SourceEvent) -> HistoryEntry {
        HistoryEntry { position, at, event: Arc::new(event), kept_until: Minute(0), fingerprint: 0 }
    }

    /// `audit` is an encoded [`v1::AuditEntries`].
    pub(crate) fn of_audit(audit: &[u8], moment: Moment) -> HistoryEntry {
        let event = SourceEvent { source: "".into(), kind: SourceEventKind::published(audit) };
        HistoryEntry::detached(moment.at, moment.date, event)
    }

    fn is_of(&self, event: &SourceEvent, fingerprint: u32) -> bool {
        self.fingerprint == fingerprint && *self.event == *event
    }
}

impl Minute {
    const MILLISECONDS: u64 = 60_000;

    /// Returns the first minute that is not earlier.
    fn after(time: Timestamp) -> Minute {
        Minute(u32::try_from(time.0.div_ceil(Minute::MILLISECONDS)).unwrap_or(u32::MAX))
    }

    fn begin(self) -> Timestamp {
        Timestamp(u64::from(self.0) * Minute::MILLISECONDS)
    }
}

impl SourceEvent {
    /// Valid within this process only.
    fn fingerprint(&self) -> u32 {
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        hasher.finish() as u32
    }

    pub(crate) fn of_source(source: &v1::SetSource) -> SourceEvent {
        let kind = if source.document.is_empty() {
            SourceEventKind::Removed
        } else {
            SourceEventKind::published(&source.summary)
        };
        SourceEvent { source: source.source.as_str().into(), kind }
    }

    /// Returns `None` for a refresh.
    pub(crate) fn of_publish(publish: &v1::Publish) -> Option<SourceEvent> {
        let kind = match (publish.expires, publish.document.is_empty()) {
            (0, _) => SourceEventKind::Removed,
            (_, true) => return None,
            (_, false) => SourceEventKind::published(&publish.summary),
        };
        Some(SourceEvent { source: phone(&publish.source), kind })
    }
}

impl SourceEventKind {
    /// Copies the bytes, which share the memory of the whole log entry.
    fn published(summary: &[u8]) -> SourceEventKind {
        SourceEventKind::Published(summary.into())
    }
}

/// Names a phone by the address that it published from.
pub(crate) fn phone(address: &str) -> Box<str> {
    [PHONE, address].concat().into()
}

/// Conversion for snapshots.
impl History {
    pub(crate) fn write(&self, record: &mut v1::PresentityRecord) {
        let mut events: Vec<&Arc<SourceEvent>> = Vec::new();
        for change in &self.changes {
            let known = events.iter().position(|event| Arc::ptr_eq(event, &change.event));
            let event = known.unwrap_or(events.len());
            if known.is_none() {
                events.push(&change.event);
            }
            record.history.push(v1::ChangeRecord {
                position: change.position.0,
                at: change.at.0,
                kept_until: change.kept_until.begin().0,
                action: event as u32,
            });
        }
        record.actions = events.into_iter().map(|event| event.record()).collect();
        record.keep = self.keep.0;
    }

    pub(crate) fn read(keep: u32, changes: Vec<v1::ChangeRecord>, events: Vec<v1::ActionRecord>) -> History {
        let events: Vec<_> = events.into_iter().map(SourceEvent::of_record).map(Arc::new).collect();
        let change = |change: v1::ChangeRecord| {
            let event = events.get(change.action as usize)?.clone();
            Some(HistoryEntry {
                position: Position(change.position),
                at: Timestamp(change.at),
                kept_until: Minute::after(Timestamp(change.kept_until)),
                fingerprint: event.fingerprint(),
                event,
            })
        };
        History { keep: Lifetime(keep), changes: changes.into_iter().filter_map(change).collect() }
    }
}

impl SourceEvent {
    pub fn record(&self) -> v1::ActionRecord {
        let (kind, summary) = match &self.kind {
            SourceEventKind::Published(summary) => (v1::ActionKind::Set, Bytes::copy_from_slice(summary)),
            SourceEventKind::Removed => (v1::ActionKind::Removed, Bytes::new()),
            SourceEventKind::Expired => (v1::ActionKind::Expired, Bytes::new()),
        };
        v1::ActionRecord { source: self.source.to_string(), kind: kind.into(), summary }
    }

    pub fn of_record(record: v1::ActionRecord) -> SourceEvent {
        let kind = match record.kind() {
            v1::ActionKind::Set => SourceEventKind::Published((&*record.summary).into()),
            v1::ActionKind::Removed => SourceEventKind::Removed,
            v1::ActionKind::Expired => SourceEventKind::Expired,
        };
        SourceEvent { source: record.source.into(), kind }
    }
}

#[cfg(test)]
mod tests;
