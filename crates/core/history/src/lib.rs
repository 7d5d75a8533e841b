//! The permanent history: who said what, when and through which source, in files of a manager's
//! data folder.
//!
//! New changes are appended to a [journal]. When their day has passed, or the journal is full, they are sorted by
//! presentity and written to [sealed] files, one or more for each day (UTC). So the changes of one presentity in a
//! year take a few reads for each day, and old days are deleted as files. Only tables of days and of deleted
//! histories are in memory.
//!
//! # Nothing is lost without a trace
//!
//! The changes come from logs that every manager applies in the same order. The journal has, for each log, the position
//! up to which the history is complete, in the same frame as the changes. After a crash, entries of the log are applied
//! again, and those up to that position are skipped. Every message names the position at which it begins; if the history
//! ends before, the part between is a [`Gap`]: this manager got a snapshot instead of entries, its disk failed, or its
//! queue was full. Gaps are kept in the journal until another manager has filled them.
//!
//! A change may be in several files after a crash or a repeated transfer. Readers return it once.

mod date;
mod encoding;
mod journal;
pub mod metrics;
mod query;
mod recorder;
mod sealed;
mod store;

pub use query::{Query, TimeSpan, Who};
pub use recorder::Recorder;
pub use store::AppliedRange;
pub use store::{HistoryLimits, Merge, Store};

/// The time of a day, in milliseconds.
pub const DAY: u64 = 86_400_000;

/// What a source did. The order is that of the sealed files.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourceChange {
    /// The key of the presentity, such as `alice@vedette.test`.
    pub presentity: Box<str>,
    /// Milliseconds since 1970, in calendar time.
    pub at: u64,
    pub group: u32,
    /// The position in the log of the group. The lowest ten bits count the commands of an entry.
    pub position: u64,
    pub source: Box<str>,
    pub kind: ChangeKind,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ChangeKind {
    /// A summary of the published state. This crate does not read it.
    Published(Box<[u8]>),
    Removed,
    Expired,
}

/// A part of a log whose changes are missing here: the positions above `after`, up to `upto`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    pub group: u32,
    pub after: u64,
    pub upto: u64,
    /// The changes of earlier days were filled already. Days since 1970.
    pub day: u32,
}

/// Returns the day of a time, in days since 1970.
pub fn day_of(at: u64) -> u32 {
    u32::try_from(at / DAY).unwrap_or(u32::MAX)
}

impl SourceChange {
    /// Returns the size of its texts.
    fn text(&self) -> usize {
        let summary = match &self.kind {
            ChangeKind::Published(summary) => summary.len(),
            ChangeKind::Removed | ChangeKind::Expired => 0,
        };
        self.presentity.len() + self.source.len() + summary
    }
}
