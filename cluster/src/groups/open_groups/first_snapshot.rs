//! The first snapshot of a group that a split has made.
//!
//! Writing it takes seconds, so the group votes and acknowledges before that. Its first state is on the disk all the same,
//! as the snapshot of the parent and the parent's log up to the split. Three rules keep that true:
//!
//! 1. The files of the parent are pinned until the child has a snapshot: the node writes and installs no later snapshot of the parent, and
//!    so purges none of these entries. It keeps the files even if the parent has moved away.
//! 2. A child with a log and without a snapshot never starts empty. The node applies the parent's log up to the split again, and the child
//!    continues with its log and its vote.
//! 3. A backup waits for the snapshot, and the restore of a data folder makes the child from the files of the parent.
//!
//! The entry of the split is synced before any record of the child, because openraft 0.9 applies only entries that this node has synced.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use placement::topology::MAX_GROUPS;
use placement::{GroupId, Topology};
use proto::v1::SnapshotHeader;
use tokio::sync::oneshot;
use tracing::{error, info};

use crate::events::{FirstState, SnapshotChunks};
use crate::machine;
use crate::raft::applier::Applier;
use crate::raft::disk::Disk;
use crate::raft::group::RaftGroup;
use crate::raft::tail;
use crate::snapshots::{Snapshots, path_of};
use crate::start_error::{StartError, blocking};

/// The name of the thread that writes.
pub const THREAD: &str = "first-snapshot";
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A group that the consumer of its parent has just split off.
pub struct ChildStart {
    pub parent: RaftGroup,
    /// The entry of the split.
    pub index: u64,
    pub is_parent_pinned: bool,
    pub header: SnapshotHeader,
    pub first_state: FirstState,
}

/// A first snapshot that is written while its group runs.
pub(super) struct FirstSnapshot {
    parent: RaftGroup,
    index: u64,
    snapshots: Arc<Snapshots>,
    header: SnapshotHeader,
    chunks: SnapshotChunks,
}

impl ChildStart {
    /// Drops the state of a group that this node has already, or does not hold.
    pub fn discard(self) {
        self.parent.snapshots().unpin(self.index);
        let first_state = self.first_state;
        // Without a thread the state is dropped here.
        let _ = machine::in_background("drop", move || drop(first_state));
    }

    /// Passes the state to the consumer. Writes the snapshot, or returns it if the group may start without it.
    pub(super) async fn begin(
        self,
        applier: &mut Applier,
        snapshots: Arc<Snapshots>,
    ) -> Result<Option<FirstSnapshot>, StartError> {
        // The start of the node has missed the snapshot, because its copy of the topology was older.
        if !snapshots.lacks_first() {
            self.discard();
            return Ok(None);
        }
        let ChildStart { parent, index, is_parent_pinned, header, first_state } = self;
        let FirstState { state, chunks } = first_state;
        let group = GroupId(header.group);
        let inherited = applier.inherit(&header, state).await;
        inherited.map_err(|error| StartError::Group { group, reason: error.to_string() })?;
        if is_parent_pinned {
            return Ok(Some(FirstSnapshot { parent, index, snapshots, header, chunks }));
        }
        blocking(move || Ok(snapshots.write(header, chunks)?)).await?;
        parent.snapshots().unpin(index);
        Ok(None)
    }
}

impl FirstSnapshot {
    /// Writes the snapshot, and then unpins the parent. Never returns, because the end of a task ends the node.
    pub async fn write(self, child: RaftGroup) {
        let FirstSnapshot { parent, index, snapshots, header, chunks } = self;
        let group = child.id();
        match write_in_background(snapshots, header, chunks).await {
            Ok(bytes) => info!(%group, index, bytes, "Wrote the first snapshot of a new group"),
            Err(failure) => {
                error!(%group, %failure, "Cannot write the first snapshot; the log of the parent is kept");
                child.snapshots().fail(failure.to_string());
            }
        }
        // After a failure the chunks are used up. Any later snapshot serves as well.
        while child.snapshots().lacks_first() {
            // It fails only if openraft has ended, which ends the node.
            let _ = child.write_snapshot().await;
            tokio::time::sleep(RETRY_AFTER).await;
        }
        parent.snapshots().unpin(index);
        drop(parent);
        std::future::pending().await
    }
}

/// Returns the children that have a log and no snapshot, each with the entry of its split. Blocks.
pub(super) fn find_unwritten(
    disk: &dyn Disk,
    snapshots: &Path,
    topology: &Topology,
) -> io::Result<BTreeMap<GroupId, u64>> {
    // The copy of the topology may be from before the splits.
    let highest = topology.slots.next_group().0 + MAX_GROUPS as u32;
    let mut children = BTreeMap::new();
    for group in (1..=highest).map(GroupId) {
        if let Some(birth) = tail::birth(disk, group)?
            && !path_of(snapshots, group).exists()
        {
            children.insert(group, birth.index);
        }
    }
    Ok(children)
}

/// Returns the size of the file.
async fn write_in_background(
    snapshots: Arc<Snapshots>,
    header: SnapshotHeader,
    chunks: SnapshotChunks,
) -> io::Result<u64> {
    let (done, written) = oneshot::channel();
    // If the receiver is gone, the node is being stopped.
    machine::in_background(THREAD, move || drop(done.send(snapshots.write(header, chunks))))?;
    let written = written.await.map_err(|_| io::Error::other("encoding the state failed"))?;
    written.map(|snapshot| snapshot.bytes).map_err(io::Error::other)
}
