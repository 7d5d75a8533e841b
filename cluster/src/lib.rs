//! A replicated log for each group, on several nodes, and the membership of these nodes.
//!
//! This crate knows nothing about presence: a command is bytes, a snapshot is chunks of bytes. openraft replicates
//! the log (folder `raft`); files hold its entries and the snapshots, sled the votes.
//!
//! `membership` has the rules for nodes that found, join and leave the cluster, `leadership` those for elections and
//! leases. The log of the system group holds the `directory` of members, which all other groups follow.
//!
//! The consumer is responsible for the meaning of commands, for duplicates, and for linearizable reads: it proposes a
//! command for each such read.

mod atomic_file;
mod backup;
mod calls;
mod clocks;
mod config;
mod directory;
mod disk_space;
mod entry;
mod events;
mod groups;
mod leadership;
mod machine;
mod membership;
pub mod metrics;
mod moves;
mod node;
mod open_groups;
mod opener;
mod peers;
mod planted;
mod propose;
mod raft;
mod random;
#[cfg(test)]
mod simulation;
mod snapshots;
mod splits;
mod store;
mod supervisor;

pub use backup::contents::RecordFile;
pub use backup::format::{BackupBegin, BackupDecoder, BackupPart, BadBackup};
pub use backup::restore::{Founded, Founder, GroupStart, LostGroup, NotRestored, restore, restore_folder};
pub use backup::take::{BackupInProgress, BackupOrder, Backups};
pub use clocks::Stamp;
pub use config::{
    BadConfig, BadTimings, Declared, DeclaredMember, LEVEL, Levels, Limits, NodeConfig, Spread, Timings,
};
pub use directory::wire::holders;
pub use disk_space::{DiskSpace, keep_reserve};
pub use events::{CaptureReply, Entry, Event, GroupEvents, SnapshotChunks, Submitted};
pub use groups::{Group, GroupStatus, Leading, QueueFull, Role};
pub use membership::bootstrap::StartRefusal;
pub use membership::clock_comparison::{ClockReport, Clocks, NotConfirmed};
pub use membership::data_folder::{BACKUP_HEALTH, RECORD, empty_folder, holds_a_member};
pub use membership::member_changes::{MemberAction, NotChanged};
pub use membership::members::{MemberState, MemberStatus, Members, MembersStatus};
pub use membership::promotion::NotPromoted;
pub use membership::releases::{ReleaseTooOld, check_releases};
pub use membership::secrets::Keys;
pub use membership::startup::Startup;
pub use membership::upgrade::{MemberSupport, NotRaised, Upgrade, UpgradeStatus};
pub use node::{Node, StartError, server};
pub use splits::{NotSplit, Splits};
