//! A copy of the latest topology beside the log. After a restart it has the other members' addresses and the groups,
//! before other nodes are asked and before the system group's log is read.
//!
//! A founder's first copy is the initial topology of its cluster. The copy may be behind the log, but never ahead of
//! what is committed.

use std::path::{Path, PathBuf};

use placement::Topology;
use prost::Message;
use proto::v1::DirectoryRecord;

use super::wire;
use crate::atomic_file::{self, FileError};

pub fn write(data: &Path, topology: &Topology) -> Result<(), FileError> {
    atomic_file::write(&path(data), &wire::record(topology).encode_to_vec())
}

/// Returns `None` if there is no copy.
pub fn read(data: &Path) -> Result<Option<Topology>, FileError> {
    let path = path(data);
    let Some(content) = atomic_file::read(&path)? else { return Ok(None) };
    let record = DirectoryRecord::decode(&content[..]).map_err(|error| FileError::damaged(&path, error))?;
    wire::read_record(record).map(Some).map_err(|error| FileError::damaged(&path, error))
}

fn path(data: &Path) -> PathBuf {
    data.join("directory")
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use placement::{ClusterId, SlotTable};

    use super::*;

    #[test]
    fn the_topology_is_read_back_and_damage_is_detected() {
        let data = tempfile::tempdir().unwrap();
        assert_eq!(read(data.path()).unwrap(), None);
        let topology = Topology::initial(ClusterId(7), SlotTable::round_robin(3), [].into());

        write(data.path(), &topology).unwrap();

        assert_eq!(read(data.path()).unwrap(), Some(topology));
        std::fs::write(data.path().join("directory"), "nonsense and more").unwrap();
        assert_matches!(read(data.path()), Err(FileError::Damaged { .. }));
    }
}
