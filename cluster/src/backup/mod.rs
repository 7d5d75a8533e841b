//! Backups of a whole cluster, and the restore of a backup as a new cluster.
//!
//! A backup is one file (`format`): the topology, the files of the history, and for each presence group a
//! snapshot at a position of its log.
//! Any manager writes it (`take`) from the same snapshots that it writes for itself, so a backup costs the service as
//! much as a snapshot. It contains every change that was acknowledged before it was requested. The groups are at
//! different positions; that is harmless, since no group depends on another, except while names move that level 1
//! stored as they were typed.
//!
//! It reads the groups that it does not hold from their replicas (`copies`).
//!
//! A manager without a majority cannot apply its log, so its backup has the entries after each snapshot too, and the restore
//! applies them. The data folder of a stopped manager is read as such a backup (`survivor`).
//!
//! `restore` writes the data folder of one manager, the only founder of a new cluster: an identity, an initial
//! topology with this member only, and the snapshots. At its start it completes the bootstrap like any founder; the
//! other managers join it. `reading` returns the groups of a backup without writing anything.
//!
//! # Why no identifier is used twice
//!
//! The lost cluster continued after the backup for an unknown time. Identifiers that phones and programs received in
//! that time are not in the backup, and must not come again with another meaning.
//!
//! **Positions**, and entity-tags, which contain them: a group's log continues at an index that is a clock: 8 times
//! the milliseconds since 2026 at the restore. Each entry waits until the one before is on the disks of a majority
//! and applied, so no log writes 8,000 entries a second for long. So no log is ever ahead of that clock, and of two
//! restores the later one begins above everything that the earlier one has written, whatever backups they used. In
//! 2100 the index takes 45 bits; a position has room for 54, and numbers in JSON are exact up to 53.
//!
//! **CSeqs of NOTIFYs** begin above those of the lost cluster because the epoch of every subscription rises with the
//! time since the backup: see `presence_agent::shard::Founding`, which converts the state chunk by chunk.
//!
//! **Ids** of the cluster and its founder are new. So returning members of the lost cluster are rejected
//! (`membership::succession`), event ids that programs have stored do not match, and dispatchers must be restarted. Idempotency keys
//! contain the cluster's id, so a copy of a request that the lost cluster answered counts as a new request.
//! Its answer was lost, so the phone accepts the new one.
//!
//! The clocks of the machines that take and restore a backup may differ by [`SKEW`].

pub mod contents;
pub mod copies;
pub mod format;
mod founding;
pub mod not_restored;
pub mod reading;
pub mod restore;
mod survivor;
pub mod take;

use std::time::Duration;

/// Maximum difference between the clocks of two machines. A backup whose date is further ahead has an unknown age.
const SKEW: Duration = Duration::from_secs(60);

/// Returns what the data of one manager may lack, for an operator.
fn lack_of_majority(manager: &str) -> String {
    format!(
        "it has what {manager} has stored, and lacks any later change that only the other managers stored"
    )
}
