//! Why a backup, or the data folder of a survivor, cannot be read or restored.

use std::io;
use std::path::PathBuf;

use placement::{ClusterId, GroupId};

use super::format::BadBackup;
use crate::atomic_file::FileError;
use crate::config::LEVEL;
use crate::snapshots::format::SnapshotError;

/// The error of a restore, as the operator reads it.
#[derive(Debug, thiserror::Error)]
pub enum NotRestored {
    #[error(transparent)]
    Backup(#[from] BadBackup),
    #[error("it cannot be read: {0}")]
    Unread(io::Error),
    #[error(
        "{} wrote it, of a cluster at level {level}, and this build supports level {LEVEL} at most: \
         restore it with that release or a newer one",
        if .release.is_empty() { "a later release".to_owned() } else { format!("release {}", .release) }
    )]
    Newer { release: String, level: u32 },
    #[error("{folder} is not empty, it holds {found}: name another folder, or add --replace to set its files aside", folder = .folder.display())]
    NotEmpty { folder: PathBuf, found: String },
    #[error(
        "the data folder belongs to the real cluster {0}, which a drill must not change: name an empty folder in --data"
    )]
    DrillOverProduction(ClusterId),
    #[error("a manager runs on {}: stop that manager first", .0.display())]
    Running(PathBuf),
    #[error(
        "it has no data of a cluster: name one backup file, or the data folder of a manager, which has the files `node` and `directory`, \
         such as the subfolder `manager-1` of `vedette up`"
    )]
    NoCluster,
    #[error(
        "{name} does not hold group {group} (`manager.copies`): start the managers that are left, take a backup with `vedette ctl backup`, \
         which needs no majority, and restore that"
    )]
    NotHeld { group: GroupId, name: String },
    #[error("invalid manager name {0:?}: use 1 to 255 bytes without spaces")]
    BadName(String),
    #[error("cannot write {path}: {error}", path = .path.display())]
    Unwritten { path: PathBuf, error: io::Error },
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error("the state of group {group} cannot be read: {reason}")]
    State { group: GroupId, reason: String },
}
