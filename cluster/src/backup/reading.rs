//! Reads the groups of a backup, one at a time, for a restore and for a check.

use std::fmt::Display;
use std::io::{self, Read};
use std::path::Path;

use bytes::Bytes;
use placement::{GroupId, Slot, Split, Topology};
use proto::v1::BackupGroup;

use super::format::{BackupBegin, BackupDecoder, BackupPart, BadBackup};
use super::not_restored::NotRestored;
use super::survivor::{self, Survivor};
use crate::clocks::Stamp;
use crate::config::LEVEL;
use crate::entry;
use crate::events::CommittedEntry;

/// Bytes that are read from the file at a time.
const PIECE: usize = 256 * 1024;

/// A group of the lost cluster.
pub struct LostGroup {
    pub id: GroupId,
    /// The last entry in the snapshot.
    pub index: u64,
    /// Of the snapshot; empty if the group had none.
    pub chunks: Vec<Bytes>,
    /// The log after the snapshot, with the splits whose groups are restored too.
    pub entries: Vec<(CommittedEntry, Option<Split>)>,
    /// The slots that splits have moved, with their groups. The snapshot may be from before a split, and then has their state.
    pub moved: Vec<(Slot, GroupId)>,
    /// This group and the groups from which it descends. The snapshot may be that of an ancestor: at a split that makes one of these
    /// groups, continue with the state of the child.
    pub lineage: Vec<GroupId>,
}

/// Reads a whole backup, and writes nothing. `visit` gets each group, and `watch` each part.
pub fn read_backup<E: Display>(
    backup: impl Read,
    visit: impl FnMut(LostGroup) -> Result<(), E>,
    watch: impl FnMut(&BackupPart),
) -> Result<BackupBegin, NotRestored> {
    let (begin, parts) = open(backup)?;
    visit_groups(begin, parts, visit, watch)
}

/// Does the same with the data folder of a stopped manager, without its history. Needs room in that folder for a copy of the log.
pub fn read_survivor<E: Display>(
    folder: &Path,
    visit: impl FnMut(LostGroup) -> Result<(), E>,
) -> Result<BackupBegin, NotRestored> {
    let scratch = tempfile::tempdir_in(folder).map_err(NotRestored::Unread)?;
    let Survivor { begin, mut contents, .. } = survivor::read(folder, scratch.path())?;
    contents.history.clear();
    visit_groups(begin, contents.parts().map(|part| part.map_err(NotRestored::Unread)), visit, |_| {})
}

fn visit_groups<E: Display>(
    begin: BackupBegin,
    parts: impl Iterator<Item = PartResult>,
    mut visit: impl FnMut(LostGroup) -> Result<(), E>,
    mut watch: impl FnMut(&BackupPart),
) -> Result<BackupBegin, NotRestored> {
    watch(&BackupPart::Begin(begin.clone()));
    check_level(&begin)?;
    let mut groups = GroupCollector::default();
    for part in parts {
        let part = part?;
        watch(&part);
        if let Some(ReadGroup { lost, .. }) = groups.add(part, &begin.topology)? {
            let group = lost.id;
            visit(lost).map_err(|reason| NotRestored::State { group, reason: format!("{reason:#}") })?;
        }
    }
    Ok(begin)
}

type PartResult = Result<BackupPart, NotRestored>;

/// Returns the first part of a backup file, and the other parts.
pub(super) fn open(file: impl Read) -> Result<(BackupBegin, impl Iterator<Item = PartResult>), NotRestored> {
    let mut parts = BackupReader { file, decoder: BackupDecoder::default(), piece: vec![0; PIECE] };
    let Some(BackupPart::Begin(begin)) = parts.next()? else { return Err(BadBackup::Short.into()) };
    Ok((begin, std::iter::from_fn(move || parts.next().transpose())))
}

pub(super) fn check_level(backup: &BackupBegin) -> Result<(), NotRestored> {
    if backup.topology.level > LEVEL {
        return Err(NotRestored::Newer { release: backup.release.clone(), level: backup.topology.level });
    }
    Ok(())
}

/// Reads the parts of a backup file.
struct BackupReader<R> {
    file: R,
    decoder: BackupDecoder,
    piece: Vec<u8>,
}

impl<R: Read> BackupReader<R> {
    /// Returns `None` at the end.
    fn next(&mut self) -> Result<Option<BackupPart>, NotRestored> {
        loop {
            if let Some(part) = self.decoder.next_part()? {
                return Ok(Some(part));
            }
            match self.file.read(&mut self.piece) {
                Ok(0) => return Ok(self.decoder.finish().map(|()| None)?),
                Ok(read) => self.decoder.push(&self.piece[..read]),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(NotRestored::Unread(error)),
            }
        }
    }
}

/// Has the group whose parts are being read.
#[derive(Default)]
pub(super) struct GroupCollector(Option<ReadGroup>);

pub(super) struct ReadGroup {
    pub lost: LostGroup,
    /// The stamp of its last entry.
    pub stamp: Stamp,
}

impl GroupCollector {
    /// Returns the group that has ended before this part, if any.
    pub fn add(&mut self, part: BackupPart, topology: &Topology) -> Result<Option<ReadGroup>, NotRestored> {
        match (part, &mut self.0) {
            (BackupPart::Group(next), group) => return Ok(group.replace(ReadGroup::begin(&next, topology))),
            (BackupPart::End, group) => return Ok(group.take()),
            (BackupPart::Chunk(chunk), Some(group)) => group.lost.chunks.push(chunk),
            (BackupPart::Entry(next), Some(ReadGroup { lost, stamp })) => {
                let entry = entry::decode(next.term, next.index, next.data);
                let (entry, split) = entry
                    .map_err(|error| NotRestored::State { group: lost.id, reason: error.to_string() })?;
                *stamp = entry.stamp;
                lost.entries.push((entry, split.filter(|split| topology.parents.contains_key(&split.child))));
            }
            _ => {}
        }
        Ok(None)
    }
}

impl ReadGroup {
    fn begin(group: &BackupGroup, topology: &Topology) -> ReadGroup {
        let parent_of =
            |child: &GroupId| topology.parents.get(child).copied().filter(|parent| parent < child);
        let lost = LostGroup {
            id: GroupId(group.group),
            index: group.index,
            chunks: Vec::new(),
            entries: Vec::new(),
            lineage: std::iter::successors(Some(GroupId(group.group)), parent_of).collect(),
            moved: topology.moved_from(GroupId(group.group)).collect(),
        };
        ReadGroup { lost, stamp: Stamp::new(group.stamp_ms, group.calendar) }
    }
}
