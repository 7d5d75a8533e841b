//! Everything that uses openraft; no other folder does. There is one openraft `Raft` per group.
//!
//! Read the files in the order of this table: a file imports only files that stand before it. To follow an election, begin at `group`.
//!
//! | file | job |
//! |---|---|
//! | **What openraft is given** | |
//! | `executor` | the runtime of openraft |
//! | `wire` | openraft's values as messages |
//! | **The stored log** | |
//! | `disk`, `record`, `batch` | what the logs require of their storage, and the stored forms of a record and of a write |
//! | `segments`, `log_files` | the storage on files |
//! | `watermark` | where each log ended, so that a start notices lost records |
//! | `log_writer` | the thread that writes the logs of all groups |
//! | `log_view`, `recovery` | the newest part of a log in memory, and how a start reads and checks the log |
//! | `tail`, `removal` | the log after a snapshot, for a backup without a majority; how the copy of a group is removed |
//! | `group_log` | the log of one group for openraft |
//! | `applier` | the state machine: forwards committed entries to the group's consumer |
//! | **The link to another node** | |
//! | `append_size`, `commit_notification` | what the next append to a follower carries, and how the follower learns of commits |
//! | `standby_feed` | how a far standby keeps up after a change of the leader |
//! | `acknowledgements` | what each member has stored, and since when |
//! | `network` | openraft's calls to other nodes, with the leases that they grant |
//! | **A running group** | |
//! | `detached` | how a call of another node ends although that node gave up |
//! | `group` | `RaftGroup`: openraft with its log, its state machine and its links |
//! | **The jobs of a group** | |
//! | `duties` | which members make progress |
//! | `replication` | which replicas are current |
//! | `heartbeats` | one message to each node for all groups |
//! | `elections`, `leader_transfer`, `voters` | who leads and who votes |
//! | `older_disk` | how a member catches up that has lost acknowledged records |
//! | `erasure` | how deleted data leaves the snapshot and the log |
//! | `incoming` | the calls of other nodes |
//! | `start` | configures openraft, and spawns the tasks of a group |

#![expect(clippy::result_large_err, reason = "the traits of openraft dictate its errors")]

mod acknowledgements;
pub mod append_size;
pub mod applier;
mod batch;
pub mod commit_notification;
mod detached;
pub mod disk;
mod duties;
pub mod elections;
mod erasure;
mod executor;
pub mod group;
pub mod group_log;
pub mod heartbeats;
pub mod incoming;
pub mod leader_transfer;
pub mod log_files;
pub mod log_view;
pub mod log_writer;
pub mod network;
mod older_disk;
pub mod record;
pub mod recovery;
pub mod removal;
pub mod replication;
mod segments;
mod standby_feed;
mod start;
pub mod tail;
pub mod voters;
pub mod watermark;
pub mod wire;

#[cfg(test)]
pub mod crash_test;
#[cfg(feature = "mutants")]
#[expect(dead_code, reason = "only the crash tests damage a disk")]
pub mod crash_test {
    pub mod crash_disk;
}
#[cfg(test)]
mod group_log_test;
#[cfg(test)]
mod reliance_test;
#[cfg(test)]
mod suite_test;

use bytes::Bytes;
use openraft::EmptyNode;
use openraft::raft::AppendEntriesRequest;

use crate::snapshots::SnapshotData;

openraft::declare_raft_types!(
    pub TypeConfig:
        D = Payload,
        R = (),
        NodeId = u64,
        Node = EmptyNode,
        Entry = openraft::Entry<TypeConfig>,
        SnapshotData = SnapshotData,
        AsyncRuntime = executor::Executor,
);

pub type Raft = openraft::Raft<TypeConfig>;
pub type RaftEntry = openraft::Entry<TypeConfig>;
pub type LogId = openraft::LogId<u64>;
pub type Vote = openraft::Vote<u64>;
pub type Membership = openraft::Membership<u64, EmptyNode>;
pub type StoredMembership = openraft::StoredMembership<u64, EmptyNode>;
pub type SnapshotMeta = openraft::SnapshotMeta<u64, EmptyNode>;
pub type StorageError = openraft::StorageError<u64>;

/// The candidate of a vote that no node may win. No node has this id.
const NO_CANDIDATE: u64 = 0;

/// An encoded `LogEntry`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Payload(pub Bytes);

/// Returns the index after this record.
fn next(id: Option<LogId>) -> u64 {
    id.map_or(0, |id| id.index + 1)
}

/// Returns the last record that a node has after accepting this append.
fn last_of(rpc: &AppendEntriesRequest<TypeConfig>) -> Option<LogId> {
    rpc.entries.last().map(|entry| entry.log_id).or(rpc.prev_log_id)
}
