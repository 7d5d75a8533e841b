//! The data folder of a node: its identity, and stores that were set aside.
//!
//! The identity is the node's id and name, its cluster, and its incarnation: the number of starts that joined the
//! cluster. The incarnation tells the commands and messages of this run from those of an earlier run or of an old
//! copy of the folder. A refused start does not raise it, otherwise enough restarts of an old copy would pass for the
//! node.
//!
//! An empty folder gets a random id. A folder with a log but without an identity is damaged: treated as empty, it
//! would make a voter that has forgotten its votes.
//!
//! A damaged store is moved to a `quarantine-N` folder and the node joins with a new id. The two latest of these
//! folders are kept. If all nodes had to do this, the folders hold all that is left of the cluster.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use placement::{ClusterId, NodeId, Topology};

use crate::atomic_file::{self, FileError};
use crate::disk_space;
use crate::topology::copy;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub id: NodeId,
    pub name: String,
    pub incarnation: u64,
    /// `None` until the node has founded or joined a cluster.
    pub cluster: Option<ClusterId>,
    /// Whether a quarantine folder may hold data of a cluster. Read from the folder at each start.
    pub set_aside: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    #[error("{folder} belongs to {found}, this is {configured}", folder = .folder.display())]
    AnotherName { folder: PathBuf, found: String, configured: String },
    #[error("a restore into {} was interrupted, so the folder is incomplete: run the same `vedette restore` again", .0.display())]
    InterruptedRestore(PathBuf),
    #[error(transparent)]
    File(#[from] FileError),
}

/// Reads the identity in the folder for a start of the node with this name. An empty folder gets the id `fresh`,
/// permanently. The caller saves the new incarnation before the node takes part in anything.
pub fn open(folder: &Path, name: &str, fresh: NodeId) -> Result<Identity, IdentityError> {
    let path = path(folder);
    fs::create_dir_all(folder).map_err(FileError::io(&path))?;
    let before = match identity(folder)? {
        Some(identity) => identity,
        None if has_interrupted_restore(folder) => {
            return Err(IdentityError::InterruptedRestore(folder.to_owned()));
        }
        None if folder.join("log").exists() => {
            return Err(FileError::damaged(&path, "it is missing beside a log").into());
        }
        None => {
            let minted = Identity {
                id: fresh,
                name: name.to_owned(),
                incarnation: 0,
                cluster: None,
                set_aside: false,
            };
            minted.save(folder)?;
            minted
        }
    };
    if before.name != name {
        let folder = folder.to_owned();
        let configured = name.to_owned();
        return Err(IdentityError::AnotherName { folder, found: before.name, configured });
    }
    let set_aside = holds_a_member(folder).map_err(FileError::io(folder))?;
    Ok(Identity { incarnation: before.incarnation + 1, set_aside, ..before })
}

/// Returns the identity as it was saved, if the folder has one.
pub fn identity(folder: &Path) -> Result<Option<Identity>, FileError> {
    let path = path(folder);
    let content = atomic_file::read(&path)?;
    content.map(|content| read(&content).map_err(|reason| FileError::damaged(&path, reason))).transpose()
}

/// Returns whether the folder belongs to a drill. The start of the node reports an identity that cannot be read.
pub fn holds_a_drill(folder: &Path) -> bool {
    identity(folder).ok().flatten().and_then(|identity| identity.cluster).is_some_and(ClusterId::is_drill)
}

impl Identity {
    /// Writes the identity to the disk.
    pub fn save(&self, folder: &Path) -> Result<(), FileError> {
        let cluster = self.cluster.map_or_else(|| "none".to_owned(), |cluster| cluster.to_string());
        let Identity { id, name, incarnation, .. } = self;
        let text = format!("node {id}\nname {name}\nincarnation {incarnation}\ncluster {cluster}\n");
        atomic_file::write(&path(folder), text.as_bytes())
    }
}

fn read(content: &[u8]) -> Result<Identity, &'static str> {
    let text = std::str::from_utf8(content).map_err(|_| "it is not text")?;
    let mut lines = text.lines();
    let mut line = |name| {
        let line: Option<&str> = lines.next().and_then(|line| line.strip_prefix(name));
        line.ok_or("a line is missing")
    };
    let number = |text: &str| text.parse::<u64>().map_err(|_| "a number is invalid");
    Ok(Identity {
        id: NodeId(number(line("node ")?)?),
        name: line("name ")?.to_owned(),
        incarnation: number(line("incarnation ")?)?,
        cluster: match line("cluster ")? {
            "none" => None,
            text => Some(ClusterId::parse(text).ok_or("the cluster id is invalid")?),
        },
        set_aside: false,
    })
}

fn path(folder: &Path) -> PathBuf {
    folder.join("node")
}

const KEPT: usize = 2;
const PREFIX: &str = "quarantine-";
/// What a node writes into its folder. The identity is moved first: a log without an identity counts as damaged, so
/// the next start completes an interrupted move.
const OURS: [&str; 5] = ["node", "directory", "watermark", "snapshots", "log"];

/// The history. It checks itself, so it stays when the log goes to quarantine.
pub const HISTORY_FOLDER: &str = "record";
/// The file in which the consumer keeps the outcome of the latest backups.
pub const BACKUP_HEALTH: &str = "backup-health";
/// The file by which the consumer marks a restored folder.
pub const RESTORE_MARK: &str = "restore.done";

/// The file with a standby's agreement to a promotion.
pub const AGREEMENT: &str = "promotion.agreed";

/// Where a restore writes the new files while the data folder still has the earlier ones.
pub const STAGING: &str = "restored.unfinished";

/// Has the id of a restored cluster that has met the running cluster of its backup.
const REFUSED_RESTORE: &str = "restore.refused";

/// Keeps a restored cluster from beginning. A service manager repeats the start, and would replace the running cluster at its next outage.
pub fn refuse_restore(data: &Path, restored: ClusterId) -> io::Result<()> {
    let mark = data.join(REFUSED_RESTORE);
    fs::write(&mark, restored.to_string())?;
    File::open(mark)?.sync_all()?;
    File::open(data)?.sync_all()
}

pub fn is_refused_restore(data: &Path, cluster: ClusterId) -> bool {
    fs::read_to_string(data.join(REFUSED_RESTORE)).is_ok_and(|mark| ClusterId::parse(&mark) == Some(cluster))
}

/// Returns whether a restore has moved the earlier identity away, and has not put the new one in its place.
pub fn has_interrupted_restore(data: &Path) -> bool {
    path(&data.join(STAGING)).exists() && !path(data).exists()
}

/// Moves everything that the node wrote to a new quarantine folder, and removes the oldest of these folders. Returns the new path.
pub fn set_aside(data: &Path) -> io::Result<PathBuf> {
    let folder = quarantine(data)?;
    for number in numbers(data)?.iter().rev().skip(KEPT) {
        fs::remove_dir_all(data.join(format!("{PREFIX}{number}")))?;
    }
    Ok(folder)
}

/// Moves the files as [`set_aside`] does, and removes no folder: after several attempts to restore, the oldest folder has the original data.
pub fn quarantine(data: &Path) -> io::Result<PathBuf> {
    let folder = data.join(format!("{PREFIX}{}", numbers(data)?.last().map_or(1, |last| last + 1)));
    fs::create_dir(&folder)?;
    for name in OURS {
        let from = data.join(name);
        if from.exists() {
            fs::rename(from, folder.join(name))?;
        }
    }
    File::open(data)?.sync_all()?;
    Ok(folder)
}

/// Returns the path of the newest quarantine folder.
pub fn last_quarantine(data: &Path) -> io::Result<Option<PathBuf>> {
    Ok(numbers(data)?.last().map(|number| data.join(format!("{PREFIX}{number}"))))
}

/// Returns the topology in the newest quarantine folder, if it can be read.
pub fn former_topology(data: &Path) -> Option<Topology> {
    copy::read(&last_quarantine(data).ok()??).ok()?
}

/// Moves the files of a quarantine folder back, the identity last, and removes the folder.
pub fn take_back(data: &Path, quarantine: &Path) -> io::Result<()> {
    for name in [HISTORY_FOLDER].into_iter().chain(OURS.into_iter().rev()) {
        atomic_file::existing(fs::rename(quarantine.join(name), data.join(name)))?;
        File::open(data)?.sync_all()?;
    }
    fs::remove_dir(quarantine)
}

/// Moves the history, if there is one, to a quarantine folder.
pub fn set_history_aside(data: &Path, quarantine: &Path) -> io::Result<()> {
    atomic_file::existing(fs::rename(data.join(HISTORY_FOLDER), quarantine.join(HISTORY_FOLDER)))?;
    File::open(quarantine)?.sync_all()
}

/// Removes everything that the node wrote, quarantine folders included. For a node that has left its cluster.
pub fn empty_folder(data: &Path) -> io::Result<()> {
    let aside = numbers(data)?.into_iter().map(|number| format!("{PREFIX}{number}"));
    for name in OURS
        .into_iter()
        .chain([disk_space::RESERVE, HISTORY_FOLDER, BACKUP_HEALTH, RESTORE_MARK, REFUSED_RESTORE, AGREEMENT])
        .map(str::to_owned)
        .chain(aside)
    {
        let path = data.join(name);
        if path.is_dir() {
            fs::remove_dir_all(path)?;
        } else if path.exists() {
            fs::remove_file(path)?;
        }
    }
    File::open(data)?.sync_all()
}

/// Returns whether a quarantine folder may hold data of a cluster. A cluster whose bootstrap was not completed has no
/// data; an unreadable folder counts as data.
pub fn holds_a_member(data: &Path) -> io::Result<bool> {
    let has_data = |folder: PathBuf| match copy::read(&folder) {
        Ok(Some(topology)) => topology.is_bootstrapped(),
        Ok(None) => folder.join("log").exists(),
        Err(_) => true,
    };
    Ok(numbers(data)?.into_iter().any(|number| has_data(data.join(format!("{PREFIX}{number}")))))
}

fn numbers(data: &Path) -> io::Result<Vec<u64>> {
    atomic_file::numbers(data, |name| name.strip_prefix(PREFIX)?.parse().ok())
}

/// Returns a random id: not 0, and below 2^48 so that a float holds it exactly.
pub fn fresh_id() -> NodeId {
    NodeId(rand::random_range(1..1 << 48))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use placement::{ClusterId, SlotTable, Topology};

    #[test]
    fn an_empty_folder_gets_an_id_and_each_saved_start_a_new_incarnation() {
        let folder = tempfile::tempdir().unwrap();

        let starts = [5, 6, 7].map(|fresh| {
            let start = open(folder.path(), "a", NodeId(fresh)).unwrap();
            start.save(folder.path()).unwrap();
            start
        });

        assert!(starts.iter().all(|start| start.id == NodeId(5) && start.name == "a"));
        assert_eq!(starts.map(|start| start.incarnation), [1, 2, 3]);
    }

    #[test]
    fn starts_that_are_not_saved_have_the_same_incarnation() {
        let folder = tempfile::tempdir().unwrap();

        let starts = [5, 6, 7].map(|fresh| open(folder.path(), "a", NodeId(fresh)).unwrap());

        assert!(starts.iter().all(|start| start.id == NodeId(5) && start.incarnation == 1), "{starts:?}");
    }

    #[test]
    fn the_cluster_id_is_kept() {
        let folder = tempfile::tempdir().unwrap();
        let mut identity = open(folder.path(), "a", NodeId(5)).unwrap();
        assert_eq!(identity.cluster, None);

        identity.cluster = Some(ClusterId(0xabc));
        identity.save(folder.path()).unwrap();

        assert_eq!(open(folder.path(), "a", NodeId(6)).unwrap().cluster, Some(ClusterId(0xabc)));
    }

    #[test]
    fn a_folder_of_another_name_is_refused_and_left_unchanged() {
        let folder = tempfile::tempdir().unwrap();
        let taken = open(folder.path(), "a", NodeId(5)).unwrap();

        let refused = open(folder.path(), "b", NodeId(6)).unwrap_err();

        assert!(refused.to_string().ends_with("belongs to a, this is b"), "{refused}");
        assert_eq!(open(folder.path(), "a", NodeId(7)).unwrap(), taken);
    }

    #[test]
    fn a_damaged_identity_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        for text in ["", "node 7\n", "node x\nname a\nincarnation 1\ncluster none\n", "node 7\nname a\n"] {
            atomic_file::write(&folder.path().join("node"), text.as_bytes()).unwrap();

            let seen = open(folder.path(), "a", NodeId(7));

            assert_matches!(seen, Err(IdentityError::File(FileError::Damaged { .. })), "{text:?}");
        }
    }

    #[test]
    fn a_log_without_an_identity_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("log")).unwrap();

        let seen = open(folder.path(), "a", NodeId(7));

        assert_matches!(seen, Err(IdentityError::File(FileError::Damaged { .. })));
    }

    #[test]
    fn only_files_of_the_node_are_set_aside() {
        let data = tempfile::tempdir().unwrap();
        fs::write(data.path().join("node"), "x").unwrap();
        fs::create_dir(data.path().join("log")).unwrap();
        fs::create_dir(data.path().join("lost+found")).unwrap();

        let folder = set_aside(data.path()).unwrap();

        assert_eq!(fs::read(folder.join("node")).unwrap(), b"x");
        assert!(folder.join("log").is_dir() && !data.path().join("log").exists());
        assert!(data.path().join("lost+found").is_dir());
    }

    #[test]
    fn only_files_of_the_node_are_removed() {
        let data = tempfile::tempdir().unwrap();
        for folder in ["log", "lost+found", "quarantine-1", "reserve"] {
            fs::create_dir(data.path().join(folder)).unwrap();
        }
        fs::write(data.path().join("node"), "x").unwrap();

        empty_folder(data.path()).unwrap();

        let left: Vec<_> =
            fs::read_dir(data.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(left, ["lost+found"]);
    }

    #[test]
    fn only_data_of_a_bootstrapped_cluster_counts() {
        let incomplete = Topology::initial(ClusterId(7), SlotTable::round_robin(1), [].into());
        let bootstrapped = Topology { version: 10, ..incomplete.clone() };
        let log = |data: &Path| fs::create_dir(data.join("log")).unwrap();
        let damaged = |data: &Path, name| fs::write(data.join(name), "damaged").unwrap();

        assert!(!counts(|_| {}));
        assert!(!counts(|data| damaged(data, "node")));
        assert!(!counts(|data| {
            log(data);
            copy::write(data, &incomplete).unwrap();
        }));
        assert!(counts(log));
        assert!(counts(|data| damaged(data, "directory")));
        assert!(counts(|data| copy::write(data, &bootstrapped).unwrap()));
    }

    #[test]
    fn the_two_latest_quarantine_folders_are_kept() {
        let data = tempfile::tempdir().unwrap();
        for content in ["one", "two", "three"] {
            fs::write(data.path().join("node"), content).unwrap();
            set_aside(data.path()).unwrap();
        }

        assert_eq!(numbers(data.path()).unwrap(), [2, 3]);
        assert_eq!(fs::read(data.path().join("quarantine-3/node")).unwrap(), b"three");
    }

    /// Returns whether the written files count as data of a cluster once they are set aside.
    fn counts(write: impl Fn(&Path)) -> bool {
        let data = tempfile::tempdir().unwrap();
        write(data.path());
        assert!(!holds_a_member(data.path()).unwrap());
        set_aside(data.path()).unwrap();
        holds_a_member(data.path()).unwrap()
    }
}
