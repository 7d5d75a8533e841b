//! Reads the log of a group after its snapshot, committed or not, for a backup without a majority.

use std::io;

use openraft::EntryPayload;
use placement::GroupId;
use proto::v1::{BackupEntry, LogId};

use super::disk::{Disk, Key};
use super::{Payload, next, record, wire};
use crate::snapshots::format::Snapshot;

pub struct LogTail {
    /// Without Raft's own entries.
    pub entries: Vec<BackupEntry>,
    /// The index up to which the snapshot and the entries reach.
    pub last: u64,
}

/// Reads until an entry is missing or damaged, or does not follow the one before it. Blocks.
pub fn read(disk: &dyn Disk, group: GroupId, snapshot: Option<&Snapshot>) -> io::Result<LogTail> {
    read_after(disk, group, snapshot.and_then(|snapshot| snapshot.header.last))
}

/// Returns the record after which the log of a group begins, unless a leader wrote that record. For the child of a split it has the index
/// of the split. Blocks.
pub fn birth(disk: &dyn Disk, group: GroupId) -> io::Result<Option<LogId>> {
    let key = Key::purged(group);
    // The start of the group reports a damaged record.
    let before = match disk.first(key..=key)? {
        Some((key, value)) => record::decode::<LogId>(key, value).ok(),
        // The copy that a restore reads has no marks.
        None => {
            let first = disk.first(Key::entry(group, 0)..=Key::entry(group, u64::MAX))?;
            let previous = first.and_then(|(key, value)| record::decode_entry(key, value).ok()?.previous);
            previous.as_ref().map(wire::log_id)
        }
    };
    Ok(before.filter(|before| before.term == 0 && before.index > 0))
}

/// Does the same as [`read`] for the entries after a record.
pub fn read_after(disk: &dyn Disk, group: GroupId, after: Option<LogId>) -> io::Result<LogTail> {
    let mut last = after.map(wire::read_log_id);
    let mut entries = Vec::new();
    loop {
        let key = Key::entry(group, next(last));
        let stored = disk.first(key..=key)?.and_then(|(key, value)| record::decode_entry(key, value).ok());
        let Some(stored) = stored.filter(|stored| stored.previous == last) else {
            return Ok(LogTail { entries, last: last.map_or(0, |id| id.index) });
        };
        let id = stored.entry.log_id;
        if let EntryPayload::Normal(Payload(data)) = stored.entry.payload {
            entries.push(BackupEntry { index: id.index, term: id.leader_id.term, data });
        }
        last = Some(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::RaftEntry;
    use crate::raft::disk::Write;
    use crate::raft::log_files::LogFiles;

    #[test]
    fn the_copy_of_a_log_shows_where_a_child_begins() {
        let child = GroupId(2);
        let split = LogId { term: 0, node: 0, index: 7 };
        let log_id = wire::read_log_id(LogId { term: 1, node: 1, index: 8 });
        let entry = RaftEntry { log_id, payload: EntryPayload::Blank };
        let key = Key::entry(child, 8);
        let mark = Write::Put(Key::purged(child), record::encode(Key::purged(child), &split));
        let first = Write::Put(key, record::encode_entry(key, &entry, Some(wire::read_log_id(split))));
        let folder = tempfile::tempdir().unwrap();
        let log = LogFiles::open(&folder.path().join("log")).unwrap();
        log.write(vec![mark, first]).unwrap();

        let copy = LogFiles::open_copy(&folder.path().join("log"), &folder.path().join("copy")).unwrap();

        assert_eq!(birth(&log, child).unwrap(), Some(split));
        assert_eq!(birth(&copy, child).unwrap(), Some(split));
        assert_eq!(read_after(&copy, child, Some(split)).unwrap().last, 8);
    }
}
