//! Converts the state of a lost cluster for a new cluster that is started from its backup.
//!
//! The lost cluster continued after the backup was taken, and its later changes are unknown.
//!
//! * Watchers may have newer states than the backup. So every presentity counts as changed and nothing as
//!   delivered: each watcher gets the state of the new cluster. The first node owns all subscriptions until others
//!   join.
//! * The CSeq of a NOTIFY must be higher than any that its watcher has seen. Its high bits are the subscription's
//!   epoch, of which there are 2^19 ([`Subscription::EPOCHS`]). An epoch ends after 4,095 NOTIFYs, when a manager starts, or
//!   when the subscription or its phone moves. That is rarely more than a few times a day; [`TICK`] allows for one
//!   every 4 s during the whole time since the backup, after [`AT_ONCE`] more. After 24 days no epoch is left: the
//!   dialog ends, and the phone subscribes again at its next refresh.
//! * An operator may restore one backup and then another. Both new clusters have the same dialogs and do not know
//!   of each other. So an epoch is at least a clock with a period of 12 days: the later cluster has the later
//!   epochs, whichever backups were used, unless the clock restarted between them.
//!
//! The calls that dispatchers observed are dropped: their ends were reported to the lost cluster.
//!
//! Lifetimes are kept: records that have expired by the log time of the new cluster are removed when the phones
//! have had time to refresh them.

use std::time::Duration;

use bytes::Bytes;
use catalogue::Tenancy;
use placement::NodeId;
use presence::position::Position;
use presence::time::Timestamp;
use prost::Message;
use proto::v1;
use proto::v1::snapshot_chunk::Kind;

use super::{BadSnapshot, Effect, Shard};
use crate::records::Subscription;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Founding {
    /// The first and only manager of the new cluster.
    pub founder: NodeId,
    /// The last log entry before those of the new cluster.
    pub index: u64,
    /// When the new cluster is created, since the Unix epoch. Later than all changes of the lost one.
    pub at: Duration,
    /// For how long the lost cluster may have continued.
    pub since_backup: Duration,
    /// The restores that have followed the backup. Each has raised the epochs by [`AT_ONCE`].
    pub restores: u8,
}

/// Begins the name of the source of a call.
const OBSERVED_CALL: &str = "call:";
/// The shortest duration of an epoch, except for [`AT_ONCE`].
const TICK: Duration = Duration::from_secs(4);
/// Epochs that may have been shorter, for example if a manager was killed every 4 s for an hour.
const AT_ONCE: u32 = 1_024;
/// The clock uses the lower half of the epochs; the other half is left to each dialog.
const CLOCK: u64 = Subscription::EPOCHS as u64 / 2;

impl Founding {
    /// Converts a chunk of a snapshot of the lost cluster.
    pub fn carry_over(&self, chunk: Bytes) -> Result<Bytes, BadSnapshot> {
        let mut chunk = v1::SnapshotChunk::decode(chunk)?;
        match chunk.kind.as_mut().ok_or(BadSnapshot::UnknownKind)? {
            Kind::Header(header) => {
                // These describe managers that no longer exist.
                header.nodes.clear();
                header.checksums.clear();
                header.uploads.clear();
                // The backup may have an older catalogue than this group has recorded, and no manager would ever serve the group.
                header.catalogue = None;
                // The erasures of that catalogue must not count as done.
                header.erased = 0;
            }
            Kind::Records(part) => {
                // The version at a person's last change is the ETag, and clients may have ETags of the lost changes.
                part.version = part.version.max(self.index);
                let taken_at = self.at.saturating_sub(self.since_backup);
                Tenancy::mark_incomplete_usage(
                    part,
                    taken_at.as_millis() as u64,
                    self.at.as_millis() as u64,
                )?;
            }
            Kind::Catalogue(_) => {}
            Kind::Slot(slot) => {
                for presentity in &mut slot.presentities {
                    presentity.sources.retain(|source| !source.name.starts_with(OBSERVED_CALL));
                    presentity.position = Position::last_of(self.index).0;
                    for package in &mut presentity.positions {
                        package.position = presentity.position;
                    }
                }
                for subscription in &mut slot.subscriptions {
                    subscription.owner = self.founder.0;
                    subscription.epoch = self.epoch(subscription.epoch);
                }
            }
        }
        Ok(chunk.encode_to_vec().into())
    }

    /// Returns an epoch above all that may have followed `backed_up`.
    fn epoch(&self, backed_up: u32) -> u32 {
        let ticks = |time: Duration| (time.as_millis() / TICK.as_millis()) as u64;
        let since = u32::try_from(ticks(self.since_backup)).unwrap_or(u32::MAX);
        let clock = ticks(self.at) % CLOCK;
        let first = backed_up.saturating_add(AT_ONCE).saturating_add(since).max(clock as u32);
        first.saturating_add(u32::from(self.restores) * AT_ONCE)
    }
}

impl Shard {
    /// Applies an entry of the lost cluster's log without an agent. Returns the effects of its commands.
    pub fn replay(
        &mut self,
        index: u64,
        term: u64,
        stamp: Timestamp,
        calendar: v1::CalendarClock,
        commands: impl Iterator<Item = Bytes>,
    ) -> Result<Vec<Effect>, BadSnapshot> {
        self.begin_entry(term, calendar);
        let mut effects = Vec::new();
        for (offset, command) in commands.enumerate() {
            let kind = v1::Command::decode(command)?.kind.ok_or(BadSnapshot::UnknownKind)?;
            effects.extend(self.apply(kind, Position::new(index, offset), stamp).effects);
        }
        Ok(effects)
    }
}

#[cfg(test)]
mod tests;
