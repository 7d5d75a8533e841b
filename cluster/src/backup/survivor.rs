//! Reads the data folder of a stopped manager as a backup. The folder is not changed, so it may be read-only.
//!
//! The log is read to its end, because a node does not store which entries are committed. The manager may have been the one
//! member of a majority whose disk is left, so any entry may have been acknowledged.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::Path;
use std::sync::Arc;

use placement::{GroupId, Topology};
use proto::v1::LogId;

use super::contents::{Contents, GroupContents, HistoryFile};
use super::format::{BackupBegin, is_file_name};
use super::not_restored::NotRestored;
use crate::atomic_file::existing;
use crate::membership::data_folder::{self, HISTORY_FOLDER, Identity};
use crate::planted::Planted;
use crate::raft::disk::Disk;
use crate::raft::log_files::LogFiles;
use crate::raft::tail;
use crate::raft::watermark::Watermark;
use crate::snapshots::format::{Snapshot, SnapshotError, SnapshotReader, io_error};
use crate::snapshots::path_of;
use crate::topology::copy;

pub struct Survivor {
    /// The manager that wrote the folder.
    pub name: String,
    pub begin: BackupBegin,
    pub contents: Contents,
}

/// Keeps a manager from opening the log while the returned file is open.
pub fn lock(folder: &Path) -> Result<Option<File>, NotRestored> {
    let Some(file) = existing(File::open(folder.join("log/db"))).map_err(NotRestored::Unread)? else {
        return Ok(None);
    };
    match file.try_lock_shared() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Err(NotRestored::Running(folder.to_owned())),
        Err(TryLockError::Error(error)) => Err(NotRestored::Unread(error)),
    }
}

/// Opening a log writes to it, so a copy is opened in `scratch`, which must be an empty folder.
pub fn read(folder: &Path, scratch: &Path) -> Result<Survivor, NotRestored> {
    let known = copy::read(folder)?.ok_or(NotRestored::NoCluster)?;
    let Identity { id, name, .. } = data_folder::identity(folder)?.ok_or(NotRestored::NoCluster)?;
    let log = open_log(folder, scratch).map_err(NotRestored::Unread)?;
    let births = unwritten_children(&known, folder, &*log).map_err(NotRestored::Unread)?;
    let has_state = |group: GroupId| has_snapshot(folder, group) || births.contains_key(&group);
    let topology = known.clone().with_states(has_state);
    if let Some(group) = known
        .replicas
        .keys()
        .copied()
        .find(|group| !known.holds(id, *group) || known.is_moving(*group) && !has_state(*group))
    {
        return Err(NotRestored::NotHeld { group, name });
    }

    let mut lacks = Vec::from_iter((topology.members.len() > 1).then(|| super::lack_of_majority(&name)));
    let marks = Watermark::read_marks(folder).unwrap_or_else(|error| {
        lacks.push(format!("its watermark cannot be read ({error}), so a log that was cut is not noticed"));
        BTreeMap::new()
    });
    let mut groups = Vec::new();
    for id in topology.slots.groups() {
        let birth = births.get(&id).copied();
        let mut group = match birth {
            Some(birth) => from_parent(id, birth.index, &topology, &groups)?,
            None => GroupContents { id, snapshot: open_snapshot(folder, id)?, entries: Vec::new() },
        };
        let after = birth.or_else(|| group.snapshot.as_ref()?.header.last);
        let tail = tail::read_after(&*log, id, after).map_err(NotRestored::Unread)?;
        let written = marks.get(&id).and_then(|mark| mark.last).map_or(0, |last| last.index);
        if written > tail.last {
            if group.snapshot.is_none() && tail.last == 0 {
                let reason = "it has neither a snapshot nor the beginning of its log".to_owned();
                return Err(NotRestored::State { group: id, reason });
            }
            let first = tail.last + 1;
            lacks.push(format!(
                "the log of group {id} is damaged: its entries {first} to {written} are missing"
            ));
        }
        group.entries.extend(tail.entries);
        groups.push(group);
    }
    for (id, mark) in &marks {
        let has_entries = mark.last.is_some_and(|last| last.leader_id.term > 0);
        if has_entries && *id != GroupId::SYSTEM && groups.iter().all(|group| group.id != *id) {
            lacks.push(format!("group {id} cannot be restored, so its changes since its split are missing"));
        }
    }
    let history = open_history(&folder.join(HISTORY_FOLDER)).map_err(NotRestored::Unread)?;
    let taken_at = groups.iter().map(GroupContents::last_time).max().filter(|stamp| *stamp > 0);
    let taken_at = taken_at.ok_or(NotRestored::NoCluster)?;
    let begin = BackupBegin {
        topology,
        taken_at,
        release: String::new(),
        without_majority: true,
        lacks,
        secrets: Vec::new(),
    };
    let contents = Contents { history, groups };
    match contents.missing_child(&known) {
        Some(group) => Err(NotRestored::State {
            group,
            reason:
                "a split has made it, and this manager had not received it; use another manager or a backup"
                    .to_owned(),
        }),
        None => Ok(Survivor { name, begin, contents }),
    }
}

fn open_log(folder: &Path, scratch: &Path) -> io::Result<Arc<dyn Disk>> {
    #[cfg(test)]
    if let Some(machine) = crate::simulation::Machine::current() {
        return Ok(machine.disk());
    }
    Ok(Arc::new(LogFiles::open_copy(&folder.join("log"), &scratch.join("log"))?))
}

/// Returns the children of splits that have a log and no snapshot, each with the record after which its log begins.
fn unwritten_children(
    topology: &Topology,
    folder: &Path,
    log: &dyn Disk,
) -> io::Result<BTreeMap<GroupId, LogId>> {
    let mut births = BTreeMap::new();
    for (child, _) in topology.children() {
        if !has_snapshot(folder, child)
            && !Planted::RestoreSkipsChild.is_on()
            && let Some(birth) = tail::birth(log, child)?
        {
            births.insert(child, birth);
        }
    }
    Ok(births)
}

/// Returns the first state of a child as the snapshot of its parent, and the parent's log up to the split at entry `index`.
fn from_parent(
    id: GroupId,
    index: u64,
    topology: &Topology,
    earlier: &[GroupContents],
) -> Result<GroupContents, NotRestored> {
    let parent = earlier.iter().find(|group| topology.parents.get(&id) == Some(&group.id));
    let contents = parent.and_then(|parent| {
        let split = parent.entries.iter().position(|entry| entry.index == index)?;
        Some(GroupContents {
            id,
            snapshot: parent.snapshot.clone(),
            entries: parent.entries[..=split].to_vec(),
        })
    });
    let reason =
        "it has no snapshot, and the log of its parent lacks the split; use another manager or a backup";
    contents.ok_or_else(|| NotRestored::State { group: id, reason: reason.to_owned() })
}

fn has_snapshot(folder: &Path, group: GroupId) -> bool {
    path_of(&folder.join("snapshots"), group).exists()
}

fn open_snapshot(folder: &Path, group: GroupId) -> Result<Option<Snapshot>, SnapshotError> {
    let path = path_of(&folder.join("snapshots"), group);
    let Some(file) = existing(File::open(&path)).map_err(io_error(&path))? else { return Ok(None) };
    let bytes = file.metadata().map_err(io_error(&path))?.len();
    let file = Arc::new(file);
    let header = SnapshotReader::open(file.clone(), &path, group)?.into_header();
    Ok(Some(Snapshot { header, file, bytes }))
}

fn open_history(folder: &Path) -> io::Result<Vec<HistoryFile>> {
    let mut files = Vec::new();
    for entry in existing(fs::read_dir(folder))?.into_iter().flatten() {
        let entry = entry?;
        if let Some(name) = entry.file_name().into_string().ok().filter(|name| is_file_name(name)) {
            let file = File::open(entry.path())?;
            files.push(HistoryFile { name, bytes: file.metadata()?.len(), file });
        }
    }
    files.sort_unstable_by(|one, other| one.name.cmp(&other.name));
    Ok(files)
}
