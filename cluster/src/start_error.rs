//! Why a node or one of its groups does not start.

use std::io;
use std::path::PathBuf;

use placement::GroupId;

use crate::atomic_file::FileError;
use crate::config::BadNodeConfig;
use crate::machine;
use crate::membership::bootstrap::StartRefusal;
use crate::membership::data_folder::IdentityError;
use crate::raft::recovery::BadLog;
use crate::snapshots::format::SnapshotError;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Config(#[from] BadNodeConfig),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Refused(#[from] StartRefusal),
    #[error("cannot open {path}: {error}", path = .path.display())]
    Storage { path: PathBuf, error: io::Error },
    #[error("{path}: {error}", path = .path.display())]
    Log { path: PathBuf, error: BadLog },
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error("the log of group {group} begins after {purged}, its snapshot ends at {snapshot}: {path}", path = .path.display())]
    Apart { group: GroupId, purged: u64, snapshot: u64, path: PathBuf },
    #[error("group {group} does not start: {reason}")]
    Group { group: GroupId, reason: String },
}

impl StartError {
    /// Returns whether the content on the disk is damaged. An I/O error is not damage: the disk may be readable
    /// later.
    pub fn is_damage(&self) -> bool {
        match self {
            StartError::Identity(IdentityError::File(FileError::Damaged { .. }))
            | StartError::File(FileError::Damaged { .. })
            | StartError::Snapshot(SnapshotError::Damaged { .. })
            | StartError::Apart { .. } => true,
            StartError::Storage { error, .. }
            | StartError::Log { error: BadLog::Io { error, .. }, .. }
            | StartError::Snapshot(SnapshotError::Io { error, .. }) => is_damage(error),
            StartError::Log { .. } => true,
            StartError::Config(_)
            | StartError::Refused(_)
            | StartError::Snapshot(SnapshotError::AnotherVersion { .. })
            | StartError::Identity(_)
            | StartError::File(_)
            | StartError::Group { .. } => false,
        }
    }
}

fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
}

pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StartError> + Send + 'static,
) -> Result<T, StartError> {
    let done = machine::blocking(work).await;
    done.unwrap_or_else(|error| Err(StartError::Storage { path: PathBuf::new(), error }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_disk_is_not_damaged() {
        let storage = |kind| StartError::Storage { path: PathBuf::new(), error: io::Error::from(kind) };

        for kind in [io::ErrorKind::PermissionDenied, io::ErrorKind::StorageFull, io::ErrorKind::Other] {
            assert!(!storage(kind).is_damage(), "{kind}");
        }
        assert!(storage(io::ErrorKind::InvalidData).is_damage());
        assert!(storage(io::ErrorKind::UnexpectedEof).is_damage());
    }

    #[test]
    fn a_snapshot_in_another_builds_format_is_not_damaged() {
        let path = PathBuf::new;

        assert!(StartError::Snapshot(SnapshotError::Damaged { path: path(), reason: "torn" }).is_damage());
        assert!(!StartError::Snapshot(SnapshotError::AnotherVersion { path: path() }).is_damage());
    }
}
