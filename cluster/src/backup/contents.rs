//! What a backup contains, as open files, and its parts in their order. A running node and a data folder both give this.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use placement::{GroupId, Topology};
use proto::v1::{BackupEntry, BackupFilePiece, BackupGroup};

use super::format::BackupPart;
use crate::clocks::Stamp;
use crate::snapshots::format::{Snapshot, SnapshotReader};

/// Bytes of a file in one part.
const PIECE: u64 = 256 * 1024;

pub struct Contents {
    pub history: Vec<HistoryFile>,
    pub groups: Vec<GroupContents>,
}

/// A file of the history. Its first `bytes` do not change while it is open.
pub struct HistoryFile {
    pub name: String,
    pub file: File,
    pub bytes: u64,
}

pub struct GroupContents {
    pub id: GroupId,
    /// `None` before the group's first snapshot. In a data folder, a child without a snapshot begins with the snapshot and the
    /// entries of its parent.
    pub snapshot: Option<Snapshot>,
    /// The log after the snapshot.
    pub entries: Vec<BackupEntry>,
}

type Parts = Box<dyn Iterator<Item = io::Result<BackupPart>> + Send>;

impl Contents {
    /// Returns a group whose slots are missing: the snapshot of its parent is from after the split, and the group itself is not there.
    pub fn missing_child(&self, topology: &Topology) -> Option<GroupId> {
        let split_off = self.groups.iter().flat_map(|group| {
            let last = group.snapshot.as_ref().map_or(0, |snapshot| snapshot.header.last_child);
            let earlier =
                topology.children().filter(move |(child, parent)| *parent == group.id && child.0 < last);
            earlier.map(|(child, _)| child).chain((last > 0).then_some(GroupId(last)))
        });
        split_off.into_iter().find(|child| self.groups.iter().all(|group| group.id != *child))
    }

    /// Returns the parts after `Begin`. Each is read when the iterator advances, which blocks. An error ends the backup.
    pub fn parts(self) -> impl Iterator<Item = io::Result<BackupPart>> + Send {
        let mut history = self.history;
        let groups = self.groups.into_iter().flat_map(move |group| group.parts(std::mem::take(&mut history)));
        groups.chain([Ok(BackupPart::End)])
    }
}

impl GroupContents {
    /// Returns the calendar time of the last entry; 0 if there is none.
    pub fn last_time(&self) -> u64 {
        let header = self.snapshot.as_ref().map(|snapshot| &snapshot.header);
        let of_snapshot =
            header.map_or(Stamp::default(), |header| Stamp::new(header.stamp_ms, header.calendar));
        self.entries.last().map_or(of_snapshot, |entry| crate::entry::stamp(&entry.data)).calendar_time()
    }

    fn parts(self, history: Vec<HistoryFile>) -> impl Iterator<Item = io::Result<BackupPart>> + Send {
        let header = self.snapshot.as_ref().map(|snapshot| snapshot.header.clone()).unwrap_or_default();
        let group = BackupGroup {
            group: self.id.0,
            index: header.last.map_or(0, |last| last.index),
            stamp_ms: header.stamp_ms,
            calendar: header.calendar,
            chunks: header.chunks,
            file_pieces: history.iter().map(|file| file.bytes.div_ceil(PIECE)).sum(),
        };
        std::iter::once(Ok(BackupPart::Group(group)))
            .chain(history.into_iter().flat_map(HistoryFile::parts))
            .chain(self.snapshot.into_iter().flat_map(chunks))
            .chain(self.entries.into_iter().map(|entry| Ok(BackupPart::Entry(entry))))
    }
}

impl HistoryFile {
    fn parts(self) -> impl Iterator<Item = io::Result<BackupPart>> {
        (0..self.bytes).step_by(PIECE as usize).map(move |at| {
            let mut data = vec![0; PIECE.min(self.bytes - at) as usize];
            let named = |error| io::Error::other(format!("file {} of the record: {error}", self.name));
            self.file.read_exact_at(&mut data, at).map_err(named)?;
            Ok(BackupPart::File(BackupFilePiece { name: self.name.clone(), data: data.into() }))
        })
    }
}

fn chunks(snapshot: Snapshot) -> Parts {
    let group = GroupId(snapshot.header.group);
    match SnapshotReader::open(snapshot.file, &PathBuf::from(format!("of group {group}")), group) {
        Ok(mut reader) => {
            let chunks = std::iter::from_fn(move || reader.next_chunk().transpose());
            Box::new(chunks.map(|chunk| chunk.map(BackupPart::Chunk).map_err(io::Error::other)))
        }
        Err(error) => Box::new(std::iter::once(Err(io::Error::other(error)))),
    }
}
