//! Reads a group's log from the disk and refuses a damaged one.

use std::{fmt, io};

use openraft::EntryPayload;
use placement::GroupId;
use prost::Message;

use super::disk::{Disk, Key};
use super::log_view::LogView;
use super::record::{self, Damaged};
use super::watermark::Mark;
use super::{LogId, Payload, RaftEntry, Vote, next, wire};
use crate::clocks::SharedClock;
use crate::entry;

/// The log on the disk is not the one that was written.
#[derive(Debug, thiserror::Error)]
pub enum BadLog {
    #[error("cannot read the log of group {group}: {error}")]
    Io { group: GroupId, error: io::Error },
    #[error("{what} of group {group} is damaged: {damage}")]
    Damaged { group: GroupId, what: String, damage: Damaged },
    #[error("the log of group {group} ends at {}, but {wanted} was on the disk", Shown(.found))]
    Short { group: GroupId, wanted: LogId, found: Option<LogId> },
    #[error("the log of group {group} has {found} where {wanted} was on the disk")]
    Stale { group: GroupId, wanted: LogId, found: LogId },
    #[error("the log of group {group} has record {index} where {wanted} belongs")]
    Gap { group: GroupId, wanted: u64, index: u64 },
    #[error("record {index} of group {group} follows {}, but behind it lies {}", Shown(.wanted), Shown(.found))]
    Unlinked { group: GroupId, index: u64, wanted: Option<LogId>, found: Option<LogId> },
    #[error("a vote of group {group} is missing: {wanted} was on the disk")]
    StaleVote { group: GroupId, wanted: Vote },
}

struct Shown<'a>(&'a Option<LogId>);

impl fmt::Display for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(id) => id.fmt(f),
            None => f.write_str("nothing"),
        }
    }
}

/// Reads and checks the whole log of a group and gives its last stamp to the clock. `mark` is what the log must
/// contain at least.
pub fn recover(disk: &dyn Disk, group: GroupId, clock: &SharedClock, mark: Mark) -> Result<LogView, BadLog> {
    let purged = read_value(disk, group, Key::purged(group), "the purge mark")?;
    let vote = read_value(disk, group, Key::vote(group), "the vote")?;
    let mut view = LogView::new(vote.map(wire::read_vote), purged.map(wire::read_log_id));
    let unread = |error| BadLog::Io { group, error };
    let rest = |view: &LogView| Key::entry(group, next(view.last))..=Key::entry(group, u64::MAX);
    while let Some((key, value)) = disk.first(rest(&view)).map_err(unread)? {
        let entry = check(group, key, value, view.last, mark)?;
        if let EntryPayload::Normal(Payload(bytes)) = &entry.payload {
            clock.note_entry(entry::stamp(bytes));
        }
        view.trim();
        view.push(entry);
    }
    match (mark.last, mark.vote) {
        (Some(wanted), _) if next(view.last) <= wanted.index => {
            Err(BadLog::Short { group, wanted, found: view.last })
        }
        (_, Some(wanted)) if view.vote < mark.vote => Err(BadLog::StaleVote { group, wanted }),
        _ => Ok(view),
    }
}

/// Checks a record that follows `previous`. Term and index identify a record with its content, so the links between
/// records and the mark at the end distinguish one log from another.
fn check(
    group: GroupId,
    key: Key,
    value: Vec<u8>,
    previous: Option<LogId>,
    mark: Mark,
) -> Result<RaftEntry, BadLog> {
    let index = key.index();
    let wanted = next(previous);
    if index != wanted {
        return Err(BadLog::Gap { group, wanted, index });
    }
    let opened = record::decode_entry(key, value);
    let opened =
        opened.map_err(|damage| BadLog::Damaged { group, what: format!("record {index}"), damage })?;
    if opened.previous != previous {
        return Err(BadLog::Unlinked { group, index, wanted: opened.previous, found: previous });
    }
    let found = opened.entry.log_id;
    match mark.last {
        Some(wanted) if wanted.index == index && wanted != found => {
            Err(BadLog::Stale { group, wanted, found })
        }
        _ => Ok(opened.entry),
    }
}

/// Returns the last record of an earlier copy of the group; see `removal`.
pub fn forgotten(disk: &dyn Disk, group: GroupId) -> Result<Option<LogId>, BadLog> {
    Ok(read_value(disk, group, Key::forgotten(group), "the end of an earlier copy")?.map(wire::read_log_id))
}

fn read_value<M: Message + Default>(
    disk: &dyn Disk,
    group: GroupId,
    key: Key,
    what: &str,
) -> Result<Option<M>, BadLog> {
    let found = disk.first(key..=key).map_err(|error| BadLog::Io { group, error })?;
    let value = found.map(|(key, value)| record::decode(key, value)).transpose();
    value.map_err(|damage| BadLog::Damaged { group, what: what.to_owned(), damage })
}

/// Returns the records of `start..end`, up to `max_bytes` but at least one.
pub fn read_entries(
    disk: &dyn Disk,
    group: GroupId,
    mut start: u64,
    end: u64,
    max_bytes: usize,
) -> io::Result<Vec<RaftEntry>> {
    let mut entries = Vec::new();
    let mut bytes = 0;
    while start < end
        && let Some((key, value)) = disk.first(Key::entry(group, start)..=Key::entry(group, end - 1))?
    {
        bytes += value.len();
        if !entries.is_empty() && bytes > max_bytes {
            break;
        }
        let damaged = |damage| io::Error::other(format!("record {}: {damage}", key.index()));
        entries.push(record::decode_entry(key, value).map_err(damaged)?.entry);
        start = key.index() + 1;
    }
    Ok(entries)
}
