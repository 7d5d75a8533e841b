//! A replicated log for each group, on several nodes, and the membership of these nodes.
//!
//! This crate knows nothing about presence: a command is bytes, a snapshot is chunks of bytes. openraft replicates
//! the log (folder `raft`); files hold its entries and the snapshots, sled the votes.
//!
//! Each module imports only those below it:
//!
//! | module | job |
//! |---|---|
//! | `node` | starts a node, and answers other nodes |
//! | `control`, `backup` | change members, groups and the level; backups and restores |
//! | `groups` | the groups of this node, as their consumer sees them |
//! | `raft` | openraft and its storage |
//! | `propose`, `peers`, `calls` | pending commands; connections to other nodes |
//! | `membership`, `leadership`, `clocks` | the rules for founding, joining and leaving; for elections and leases; for the time |
//! | the others | values, files and metrics |
//!
//! The consumer is responsible for the meaning of commands, for duplicates, and for linearizable reads: it proposes a
//! command for each such read.

mod atomic_file;
mod backup;
mod calls;
mod clocks;
mod config;
mod control;
mod disk_space;
mod entry;
mod events;
mod groups;
mod leadership;
mod machine;
mod membership;
pub mod metrics;
mod node;
mod peers;
mod planted;
mod propose;
mod raft;
mod random;
mod secrets;
#[cfg(test)]
mod simulation;
// Only the twin of this crate in `tests/sim` has the feature.
#[cfg(feature = "mutants")]
#[path = "simulation/exported.rs"]
pub mod simulation;
mod snapshots;
mod start_error;
mod topology;

pub use backup::contents::HistoryFile;
pub use backup::format::{BackupBegin, BackupDecoder, BackupPart, BadBackup};
pub use backup::not_restored::NotRestored;
pub use backup::reading::{LostGroup, read_backup, read_survivor};
pub use backup::restore::{Founded, Founder, GroupStart, RestorePurpose, restore, restore_folder};
pub use backup::take::{BackupInProgress, BackupOrder, BackupRepeats, Backups};
pub use clocks::Stamp;
pub use config::{
    BadNodeConfig, Declared, DeclaredMember, FAR_WAIT, LEVEL, Levels, NodeConfig, NodeLimits, Spread,
};
pub use control::clock_comparison::{ClockReport, Clocks, NotConfirmed};
pub use control::hold::NotReleased;
pub use control::members::{MemberState, MemberStatus, Members, MembersStatus, NodeProgress};
pub use control::promotion::NotPromoted;
pub use control::splits::NotSplit;
pub use control::switchover::NotSwitched;
pub use control::upgrade::{MemberSupport, NotRaised, UpgradeStatus};
pub use disk_space::{DiskSpace, keep_reserve};
pub use events::{
    CaptureReply, CommittedEntry, GroupEvent, GroupEvents, InheritedState, SnapshotChunks, SplitReply,
    Submitted,
};
pub use groups::Group;
pub use leadership::leader_state::Leading;
pub use leadership::timings::RaftTimings;
pub use membership::bootstrap::StartRefusal;
pub use membership::data_folder::{
    BACKUP_HEALTH, HISTORY_FOLDER, RESTORE_MARK, empty_folder, has_interrupted_restore, holds_a_drill,
    holds_a_member,
};
pub use membership::member_changes::{MemberAction, NotChanged};
pub use membership::releases::{ReleaseTooOld, check_releases};
pub use node::startup::Startup;
pub use node::{Node, server};
pub use propose::pending_proposals::QueueFull;
pub use raft::group::GroupStatus;
pub use raft::group::Role;
pub use raft::replication::{GroupReplication, ReplicaLag};
pub use secrets::Keys;
pub use start_error::StartError;
pub use topology::wire::replicas;
