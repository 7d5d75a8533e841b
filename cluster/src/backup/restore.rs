//! Writes the data folder of the manager that founds a new cluster from a backup, or from the data folder of a survivor.
//!
//! The identity is written last: a manager sets a folder with a log but without an identity aside, so it never starts
//! from an incomplete restore.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use placement::topology::Member;
use placement::{ClusterId, NodeId, Topology};
use proto::v1::{BackupFilePiece, LogId, Members, SnapshotHeader, StoredMembers, VoterSet};

use super::format::{BackupBegin, BackupPart};
use super::founding::Moments;
use super::not_restored::NotRestored;
use super::reading::{self, GroupCollector, LostGroup, ReadGroup};
use super::survivor::{self, Survivor};
use crate::atomic_file::existing;
use crate::config::{LEVEL, is_name};
use crate::disk_space::release_reserve;
use crate::events::SnapshotChunks;
use crate::membership::data_folder::{self, HISTORY_FOLDER, Identity, STAGING};
use crate::membership::succession;
use crate::snapshots::format;
use crate::snapshots::path_of;
use crate::topology::copy;

/// Created by the file system; does not count as data.
const NO_DATA: &str = "lost+found";

/// The founder of the new cluster and its data folder.
#[derive(Clone, Copy, Debug)]
pub struct Founder<'a> {
    /// The data folder; it must be empty or not exist, unless it is the survivor's or `replace` is set.
    pub data: &'a Path,
    /// Files in the data folder are moved to a quarantine folder once the new ones are complete.
    pub replace: bool,
    /// `None`: the survivor's name, or the first name among the members of the lost cluster.
    pub name: Option<&'a str>,
    /// By the clock of this machine, in milliseconds since the Unix epoch.
    pub now: u64,
    pub purpose: RestorePurpose,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestorePurpose {
    /// The new cluster succeeds the cluster of the backup, whose managers step down.
    Recovery,
    /// The new cluster is unrelated, and never has an effect outside.
    Drill,
}

/// What the conversion of a group's state needs to know about the new cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupStart<'a> {
    pub lost: ClusterId,
    pub cluster: ClusterId,
    /// The folder with the files of the history, if the backup has any.
    pub record: Option<&'a Path>,
    pub founder: NodeId,
    /// The last index before the new cluster's own entries.
    pub index: u64,
    /// In milliseconds since the Unix epoch; later than everything the lost cluster did.
    pub founded_at: Duration,
    /// The maximum time for which the lost cluster continued after the backup.
    pub since_backup: Duration,
    /// The restores between the cluster of the backup and the cluster that is replaced.
    pub restores: u8,
}

/// A new cluster that is ready for the start of its founder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Founded {
    pub cluster: ClusterId,
    /// The name of the founder.
    pub name: String,
    pub backup: BackupBegin,
    pub has_history: bool,
    /// Where the earlier files of the data folder are, if it had any.
    pub set_aside: Option<PathBuf>,
}

/// Founds a new cluster from `backup`. `convert` returns the state of each group in the new cluster, and `watch` is called with
/// each part that was read. After an error the folder is as it was.
pub fn restore<E: Display>(
    backup: impl Read,
    founder: Founder<'_>,
    convert: impl FnMut(LostGroup, &GroupStart<'_>) -> Result<SnapshotChunks, E>,
    watch: impl FnMut(&BackupPart),
) -> Result<Founded, NotRestored> {
    in_empty_folder(founder, |founder, replaced| {
        let (begin, parts) = reading::open(backup)?;
        write_folder(begin, parts, founder, LEVEL, replaced, convert, watch)
    })
}

/// Does the same with the data folder of a stopped manager. That is only read, unless it is also the founder's folder.
pub fn restore_folder<E: Display>(
    folder: &Path,
    founder: Founder<'_>,
    convert: impl FnMut(LostGroup, &GroupStart<'_>) -> Result<SnapshotChunks, E>,
    watch: impl FnMut(&BackupPart),
) -> Result<Founded, NotRestored> {
    let _lock = survivor::lock(folder)?;
    let is_same =
        founder.data.canonicalize().ok() == Some(folder.canonicalize().map_err(NotRestored::Unread)?);
    in_empty_folder(Founder { replace: founder.replace || is_same, ..founder }, |founder, replaced| {
        let scratch = fs::create_dir_all(founder.data).and_then(|()| tempfile::tempdir_in(founder.data));
        let scratch = scratch.map_err(unwritten(founder.data))?;
        let Survivor { name, begin, contents } = survivor::read(folder, scratch.path())?;
        drop(scratch);
        let level = first_level(&begin.topology, &name);
        let parts = contents.parts().map(|part| part.map_err(NotRestored::Unread));
        write_folder(
            begin,
            parts,
            Founder { name: founder.name.or(Some(&name)), ..founder },
            level,
            replaced,
            convert,
            watch,
        )
    })
}

/// Returns the level of the cluster that is founded from the data folder of `survivor`. A promotion keeps the level, because the other
/// standbys may run the older release. A restore begins at the highest level: below level 2 no member could join.
fn first_level(lost: &Topology, survivor: &str) -> u32 {
    let is_standby =
        lost.members.iter().any(|(id, member)| member.name == survivor && lost.standby.contains(id));
    if is_standby { lost.level } else { LEVEL }
}

/// Calls `write` with an empty folder: the data folder, or one whose files then replace those of the data folder. `write` also gets
/// the cluster of the replaced files.
fn in_empty_folder(
    founder: Founder<'_>,
    write: impl FnOnce(Founder<'_>, Option<ClusterId>) -> Result<Founded, NotRestored>,
) -> Result<Founded, NotRestored> {
    let data = founder.data;
    match refuse_data(data) {
        Err(NotRestored::NotEmpty { .. }) if founder.replace => {}
        empty => return empty.and_then(|()| write(founder, None)),
    }
    let _lock = survivor::lock(data)?;
    release_reserve(data);
    undo_replacement(data).map_err(unwritten(data))?;
    let staging = data.join(STAGING);
    existing(fs::remove_dir_all(&staging)).map_err(unwritten(&staging))?;
    // A damaged folder must be replaceable.
    let replaced = data_folder::identity(data).ok().flatten().and_then(|identity| identity.cluster);
    let founded = write(Founder { data: &staging, ..founder }, replaced)
        .inspect_err(|_| drop(fs::remove_dir_all(&staging)))?;
    let set_aside = replace_files(data, &staging).map_err(unwritten(data))?;
    Ok(Founded { set_aside: Some(set_aside), has_history: data.join(HISTORY_FOLDER).exists(), ..founded })
}

/// Returns the quarantine folder. The earlier identity leaves first and the new one arrives last.
fn replace_files(data: &Path, staging: &Path) -> io::Result<PathBuf> {
    let quarantine = data_folder::quarantine(data)?;
    // The earlier history stays if the backup has none.
    if staging.join(HISTORY_FOLDER).exists() {
        data_folder::set_history_aside(data, &quarantine)?;
    }
    for name in OURS {
        existing(fs::rename(staging.join(name), data.join(name)))?;
        File::open(data)?.sync_all()?;
    }
    fs::remove_dir_all(staging)?;
    Ok(quarantine)
}

/// Puts the earlier files back if [`replace_files`] was interrupted, so that the restore can be repeated.
fn undo_replacement(data: &Path) -> io::Result<()> {
    let staging = data.join(STAGING);
    let is_interrupted = data_folder::has_interrupted_restore(data);
    let Some(quarantine) = data_folder::last_quarantine(data)?.filter(|_| is_interrupted) else {
        return Ok(());
    };
    if !staging.join("log").exists() {
        let is_new = |name: &&str| *name != HISTORY_FOLDER || quarantine.join(HISTORY_FOLDER).exists();
        for name in OURS.into_iter().rev().filter(is_new) {
            existing(fs::rename(data.join(name), staging.join(name)))?;
            File::open(data)?.sync_all()?;
        }
    }
    data_folder::take_back(data, &quarantine)
}

const DATED_AHEAD: &str = "its date is in the future, so either the clocks of its cluster were ahead, or the clock of this machine is \
    behind. If this clock is wrong, set it and restore again: positions begin at the time of the restore";

/// `parts` are those after `backup`, in a valid order. The new cluster begins at `level`.
fn write_folder<E: Display>(
    mut backup: BackupBegin,
    parts: impl Iterator<Item = Result<BackupPart, NotRestored>>,
    founder: Founder<'_>,
    level: u32,
    replaced: Option<ClusterId>,
    mut convert: impl FnMut(LostGroup, &GroupStart<'_>) -> Result<SnapshotChunks, E>,
    mut watch: impl FnMut(&BackupPart),
) -> Result<Founded, NotRestored> {
    let Founder { data, name, now, purpose, .. } = founder;
    watch(&BackupPart::Begin(backup.clone()));
    reading::check_level(&backup)?;
    let topology = &backup.topology;
    let moments = Moments::new(backup.taken_at, now).unwrap_or_else(|| {
        backup.lacks.push(DATED_AHEAD.to_owned());
        Moments::of_unknown_age(now)
    });
    let first = || topology.members.values().map(|member| member.name.as_str()).min();
    let name = name.or_else(first).unwrap_or_default().to_owned();
    if !is_name(&name) {
        return Err(NotRestored::BadName(name));
    }

    // The backup may be from before an earlier restore, whose managers must join this cluster too.
    let latest = replaced.filter(|replaced| replaced.succeeds(topology.cluster)).unwrap_or(topology.cluster);
    let restores = latest.restores_since(topology.cluster);
    let moments = moments.after_restores(restores);
    let id = data_folder::fresh_id();
    let production =
        replaced.filter(|replaced| replaced.is_related_to(topology.cluster) && !replaced.is_drill());
    let cluster = match (purpose, production) {
        (RestorePurpose::Recovery, _) => succession::successor_id(latest),
        (RestorePurpose::Drill, Some(production)) => {
            return Err(NotRestored::DrillOverProduction(production));
        }
        // The other managers of an earlier drill then join this drill.
        (RestorePurpose::Drill, None) => match replaced.filter(|replaced| replaced.is_drill()) {
            Some(earlier) => succession::successor_id(earlier),
            None => ClusterId::of_drill(rand::random()),
        },
    };
    let unfinished = Unfinished::begin(data)?;
    let mut history = HistoryFolder { path: data.join(HISTORY_FOLDER), last: None };
    let mut groups = GroupCollector::default();
    for part in parts {
        let part = part?;
        watch(&part);
        if let BackupPart::File(piece) = &part {
            history.append(piece).map_err(unwritten(&history.path))?;
        }
        if let Some(read) = groups.add(part, topology)? {
            let moments =
                if backup.without_majority { moments.since(read.stamp.calendar_time()) } else { moments };
            let last = read.lost.entries.last().map_or(read.lost.index, |(entry, _)| entry.index);
            let start = GroupStart {
                lost: topology.cluster,
                cluster,
                record: history.sync()?,
                founder: id,
                index: moments.first_index(last),
                founded_at: moments.founded_at(),
                since_backup: moments.since_backup(),
                restores,
            };
            read.write(data, &start, &mut convert)?;
        }
    }
    let snapshots = data.join("snapshots");
    File::open(&snapshots).and_then(|folder| folder.sync_all()).map_err(unwritten(&snapshots))?;

    copy::write(data, &initial(cluster, id, &name, level, &backup))?;
    Identity { id, name: name.clone(), incarnation: 0, cluster: Some(cluster), set_aside: false }
        .save(data)?;
    unfinished.keep();
    Ok(Founded { cluster, name, backup, has_history: history.last.is_some(), set_aside: None })
}

/// Returns the topology with the founder only, which adds its address when it starts. [`Topology::started_with`] then compares the mark.
fn initial(cluster: ClusterId, id: NodeId, name: &str, level: u32, backup: &BackupBegin) -> Topology {
    let founder =
        Member { name: name.to_owned(), level, secrets: backup.secrets.clone(), ..Member::default() };
    let is_held = backup.topology.is_held || !backup.secrets.is_empty();
    Topology { is_held, ..Topology::initial(cluster, backup.topology.slots.clone(), [(id, founder)].into()) }
}

impl ReadGroup {
    fn write<E: Display>(
        self,
        data: &Path,
        start: &GroupStart<'_>,
        convert: impl FnOnce(LostGroup, &GroupStart<'_>) -> Result<SnapshotChunks, E>,
    ) -> Result<(), NotRestored> {
        let group = self.lost.id;
        let unread = |reason: E| NotRestored::State { group, reason: format!("{reason:#}") };
        let chunks = convert(self.lost, start).map_err(unread)?;
        // Term 0 is before the first election, so every leader's entries come after it.
        let last = Some(LogId { term: 0, node: 0, index: start.index });
        let nodes = vec![start.founder.0];
        let members = Members { voters: vec![VoterSet { nodes: nodes.clone() }], nodes };
        let header = SnapshotHeader {
            group: group.0,
            last,
            members: Some(StoredMembers { id: last, members: Some(members) }),
            stamp_ms: self.stamp.log,
            calendar: self.stamp.calendar.recorded(),
            snapshot_id: "restored".to_owned(),
            ..SnapshotHeader::default()
        };
        format::write(&path_of(&data.join("snapshots"), group), header, chunks)?;
        Ok(())
    }
}

/// The files of the history. The folder is created with the first piece.
struct HistoryFolder {
    path: PathBuf,
    /// The file of the last piece, and its name.
    last: Option<(File, String)>,
}

impl HistoryFolder {
    fn append(&mut self, piece: &BackupFilePiece) -> io::Result<()> {
        let mut file = match self.last.take() {
            Some((file, name)) if name == piece.name => file,
            earlier => {
                earlier.map_or_else(|| fs::create_dir(&self.path), |(file, _)| file.sync_all())?;
                File::create_new(self.path.join(&piece.name))?
            }
        };
        file.write_all(&piece.data)?;
        self.last = Some((file, piece.name.clone()));
        Ok(())
    }

    /// Returns the folder once its files are on the disk; `None` if there are none.
    fn sync(&self) -> Result<Option<&Path>, NotRestored> {
        let Some((file, _)) = &self.last else { return Ok(None) };
        file.sync_all().and_then(|()| File::open(&self.path)?.sync_all()).map_err(unwritten(&self.path))?;
        Ok(Some(&self.path))
    }
}

/// Removes the written files when it is dropped, unless `keep` was called.
struct Unfinished<'a>(Option<&'a Path>);

/// In the order in which they are created: with the folder `log` alone, a manager does not use the others.
const OURS: [&str; 5] = ["log", "snapshots", HISTORY_FOLDER, "directory", "node"];

impl<'a> Unfinished<'a> {
    fn begin(data: &'a Path) -> Result<Unfinished<'a>, NotRestored> {
        let unfinished = Unfinished(Some(data));
        for folder in [data.join("log"), data.join("snapshots")] {
            fs::create_dir_all(&folder).map_err(unwritten(&folder))?;
            File::open(data).and_then(|data| data.sync_all()).map_err(unwritten(data))?;
        }
        Ok(unfinished)
    }

    fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        for name in self.0.iter().flat_map(|data| OURS.iter().rev().map(|name| data.join(name))) {
            // The next restore reports a file that cannot be removed.
            let _ = if name.is_dir() { fs::remove_dir_all(name) } else { fs::remove_file(name) };
        }
    }
}

fn refuse_data(folder: &Path) -> Result<(), NotRestored> {
    let Some(entries) = existing(fs::read_dir(folder)).map_err(unwritten(folder))? else { return Ok(()) };
    let names: Result<Vec<_>, _> = entries.map(|entry| entry.map(|entry| entry.file_name())).collect();
    let names = names.map_err(unwritten(folder))?;
    match names.iter().filter(|name| *name != NO_DATA).min() {
        None => Ok(()),
        Some(found) => {
            let found = found.to_string_lossy().into_owned();
            Err(NotRestored::NotEmpty { folder: folder.to_owned(), found })
        }
    }
}

fn unwritten(path: &Path) -> impl FnOnce(io::Error) -> NotRestored {
    let path = path.to_owned();
    |error| NotRestored::Unwritten { path, error }
}

#[cfg(test)]
mod tests;
