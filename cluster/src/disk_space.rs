//! The free space of the disk with the data folder, and a reserve file for a start on a full disk.
//!
//! A manager with a full disk cannot even remove state, because each removal is written to the log first. So the
//! manager allocates a reserve file while there is room and deletes it at a start on a full disk. Then it can take
//! part again, and the state that it removes frees space permanently.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use nix::fcntl::posix_fallocate;
use nix::sys::statvfs::statvfs;
use tracing::{info, warn};

/// In bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    pub size: u64,
    /// Available to processes without root privileges.
    pub free: u64,
    /// Free bytes that the node will need without any new state: for the next snapshot beside the last one, for the
    /// log until then, and for the reserve. They are counted from the start, so writing a snapshot or purging the log
    /// does not change the rest.
    pub promised: u64,
}

/// Name of the reserve file.
pub const RESERVE: &str = "reserve";
/// The reserve's part for the log; the rest is for another snapshot.
const FOR_THE_LOG: u64 = 16 * 1024 * 1024;
/// The reserve is at most size / PART.
const PART: u64 = 20;
/// Size of the log between two small snapshots, with the entries that are kept behind the last one. Between large ones it may have
/// half of their size more.
const LONGEST_LOG: u64 = 192 * 1024 * 1024;
/// The log counts with at most size / LOG_PART.
const LOG_PART: u64 = 4;

/// Bytes of the node's own files.
#[derive(Clone, Copy, Debug, Default)]
struct Files {
    snapshots: u64,
    /// Snapshots that are being written or received.
    unfinished: u64,
    log: u64,
    reserve: u64,
}

impl DiskSpace {
    pub fn of(data: &Path) -> io::Result<DiskSpace> {
        let disk = statvfs(data)?;
        let unit = disk.fragment_size() as u64;
        let size = disk.blocks() as u64 * unit;
        let free = disk.blocks_available() as u64 * unit;
        Ok(DiskSpace { size, free, promised: Files::of(data).missing(size) })
    }

    /// Returns the free bytes for new state.
    pub fn left(&self) -> u64 {
        self.free.saturating_sub(self.promised)
    }
}

impl Files {
    fn of(data: &Path) -> Files {
        let length = |path: PathBuf| fs::metadata(path).map_or(0, |file| file.len());
        let lengths = |folder: &str| {
            let files = fs::read_dir(data.join(folder)).into_iter().flatten().flatten();
            files.map(|file| file.metadata().map_or(0, |file| file.len())).sum::<u64>()
        };
        let log = length(data.join("log/db")) + lengths("log/entries");
        let mut files = Files { log, reserve: length(path(data)), ..Files::default() };
        for file in fs::read_dir(data.join("snapshots")).into_iter().flatten().flatten() {
            let bytes = file.metadata().map_or(0, |file| file.len());
            if file.path().extension().is_some_and(|extension| extension == "unfinished") {
                files.unfinished += bytes
            } else {
                files.snapshots += bytes
            }
        }
        files
    }

    /// Returns the bytes that these files will still need on a disk of this size.
    fn missing(&self, size: u64) -> u64 {
        let log = (LONGEST_LOG + self.snapshots / 2).min(size / LOG_PART);
        self.snapshots.saturating_sub(self.unfinished)
            + log.saturating_sub(self.log)
            + self.wanted_reserve(size).saturating_sub(self.reserve)
    }

    fn wanted_reserve(&self, size: u64) -> u64 {
        (FOR_THE_LOG + self.snapshots).min(size / PART)
    }
}

/// Creates the reserve file. Does nothing if there is one, or if too little would be left.
pub fn keep_reserve(data: &Path) -> io::Result<()> {
    let path = path(data);
    let space = DiskSpace::of(data)?;
    let files = Files::of(data);
    let size = files.wanted_reserve(space.size);
    // It need not grow with every snapshot.
    if files.reserve >= size / 2 || space.free < 4 * size {
        return Ok(());
    }
    let file = OpenOptions::new().create(true).write(true).truncate(false).open(&path)?;
    let taken = posix_fallocate(&file, 0, size as i64);
    if taken.is_err() {
        // A partial reserve is of no use.
        fs::remove_file(&path)?;
    }
    Ok(taken?)
}

/// Deletes the reserve file if there is too little room for a start. Call it before anything is written.
pub fn release_reserve(data: &Path) {
    let path = path(data);
    let Ok(space) = DiskSpace::of(data) else { return };
    if space.free >= Files::of(data).wanted_reserve(space.size) || !path.exists() {
        return;
    }
    match fs::remove_file(&path) {
        Ok(()) => warn!(
            free = space.free,
            size = space.size,
            folder = %data.display(),
            "The disk is full: deleted the reserve file for this start. Free some space, or no new state is accepted"
        ),
        Err(error) => info!(%error, path = %path.display(), "Cannot delete the reserve file"),
    }
}

fn path(data: &Path) -> PathBuf {
    data.join(RESERVE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_is_created_once_and_kept_while_there_is_room() {
        let data = tempfile::tempdir().unwrap();
        let space = DiskSpace::of(data.path()).unwrap();
        assert!(0 < space.free && space.free <= space.size);
        fs::create_dir(data.path().join("snapshots")).unwrap();
        fs::write(data.path().join("snapshots/1"), [0; 1000]).unwrap();

        keep_reserve(data.path()).unwrap();
        let kept = fs::metadata(path(data.path())).map(|file| file.len()).ok();
        release_reserve(data.path());

        let size = Files { snapshots: 1000, ..Files::default() }.wanted_reserve(space.size);
        let expected = (space.free >= 4 * size).then_some(size);
        assert_eq!(kept, expected);
        assert_eq!(path(data.path()).exists(), expected.is_some());
    }

    #[test]
    fn the_reserve_has_room_for_a_snapshot_and_is_a_small_part_of_a_small_disk() {
        let reserve = |size, snapshots| Files { snapshots, ..Files::default() }.wanted_reserve(size);

        assert_eq!(reserve(1 << 40, 100 << 20), 116 << 20);
        assert_eq!(reserve(32 << 20, 0), (32 << 20) / 20);
    }

    #[test]
    fn the_space_for_new_state_does_not_change_with_snapshots_and_purges() {
        const MIB: u64 = 1 << 20;
        let (size, all) = (2048 * MIB, 1500 * MIB);
        let left = |snapshots, unfinished, log, reserve| {
            let files = Files { snapshots, unfinished, log, reserve };
            let free = all - snapshots - unfinished - log - reserve;
            DiskSpace { size, free, promised: files.missing(size) }.left()
        };
        let begun = left(80 * MIB, 0, 150 * MIB, 96 * MIB);

        assert_eq!(begun, all - (2 * 80 + 192 + 40 + 96) * MIB);
        assert_eq!(left(80 * MIB, 50 * MIB, 170 * MIB, 96 * MIB), begun);
        assert_eq!(left(80 * MIB, 0, 20 * MIB, 0), begun);
    }

    #[test]
    fn the_files_of_a_data_folder_are_distinguished() {
        let data = tempfile::tempdir().unwrap();
        for (name, bytes) in [
            ("snapshots/group-1.snapshot", 70),
            ("snapshots/group-1.3.unfinished", 30),
            ("log/db", 5),
            ("log/entries/1", 6),
        ] {
            let path = data.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, vec![0; bytes]).unwrap();
        }

        let Files { snapshots, unfinished, log, reserve } = Files::of(data.path());

        assert_eq!((snapshots, unfinished, log, reserve), (70, 30, 11, 0));
    }
}
