//! Everything that uses openraft; no other folder does. There is one openraft `Raft` per group.
//!
//! | file | job |
//! |---|---|
//! | `group` | a running group: openraft with its log and state machine |
//! | `group_log`, `log_view` | the log of one group for openraft, and its newest part in memory |
//! | `log_writer`, `batch` | the thread that writes the logs of all groups |
//! | `disk`, `log_files`, `segments`, `record` | what the logs require of their storage, and the storage on files |
//! | `recovery`, `watermark` | how a damaged log is found at the start |
//! | `tail` | the log after a snapshot, for a backup without a majority |
//! | `erasure` | how deleted data leaves the snapshot and the log |
//! | `applier` | the state machine: forwards committed entries to the group's consumer |
//! | `network`, `incoming`, `wire` | openraft's calls to other nodes, and their answers |
//! | `detached` | how a call of another node ends although that node gave up |
//! | `append_size`, `commit_notification` | what the next append to a follower carries, and how it learns of commits |
//! | `follower_delay` | which follower of a busy group gets an entry later |
//! | `heartbeats` | one message to each node for all groups |
//! | `standby_feed` | how a far standby keeps up after a change of the leader |
//! | `replication` | which replicas are current |
//! | `older_disk` | how a member catches up that has lost acknowledged records |
//! | `elections`, `leader_transfer`, `voters` | who votes and leads |

pub mod append_size;
pub mod applier;
mod batch;
pub mod commit_notification;
mod detached;
pub mod disk;
pub mod elections;
mod erasure;
pub mod follower_delay;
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
pub mod tail;
pub mod voters;
pub mod watermark;
pub mod wire;

#[cfg(test)]
pub mod crash_test;
#[cfg(test)]
mod group_log_test;
#[cfg(test)]
mod reliance_test;
#[cfg(test)]
mod suite_test;

use bytes::Bytes;
use openraft::EmptyNode;

use crate::snapshots::SnapshotData;

openraft::declare_raft_types!(
    pub TypeConfig:
        D = Payload,
        R = (),
        NodeId = u64,
        Node = EmptyNode,
        Entry = openraft::Entry<TypeConfig>,
        SnapshotData = SnapshotData,
        AsyncRuntime = openraft::TokioRuntime,
);

pub type Raft = openraft::Raft<TypeConfig>;
pub type RaftEntry = openraft::Entry<TypeConfig>;
pub type LogId = openraft::LogId<u64>;
pub type Vote = openraft::Vote<u64>;
pub type Membership = openraft::Membership<u64, EmptyNode>;
pub type StoredMembership = openraft::StoredMembership<u64, EmptyNode>;
pub type SnapshotMeta = openraft::SnapshotMeta<u64, EmptyNode>;
pub type StorageError = openraft::StorageError<u64>;

/// An encoded `LogEntry`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Payload(pub Bytes);
