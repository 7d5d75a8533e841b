//! Converts a group of a lost cluster for the new one: applies the log after its snapshot, and brings the history to the same position.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context;
use bytes::Bytes;
use cluster::{GroupStart, LostGroup, SnapshotChunks};
use history::{AppliedRange, ChangeKind, HistoryLimits, SourceChange, Store};
use presence::position::Position;
use presence::time::Timestamp;
use presence_agent::shard::{Capability, Effect, Founding, Shard};
use prost::Message;
use proto::v1::snapshot_chunk::Kind;
use proto::v1::{AuditEntries, AuditEntry, SnapshotChunk};

use crate::groups::inventory::BackupInventory;
use crate::history::writer::change;

/// What a backup lacks if the history has gaps.
pub const HISTORY_GAPS: &str =
    "its record of changes has gaps: the manager had not read some parts from the other managers";

const DAMAGED: &str = "the journal of its record of changes is damaged, so recent changes are missing from histories; a backup may have them";

/// Converts the groups of one restore.
#[derive(Default)]
pub struct GroupConverter {
    /// Of the groups so far.
    pub inventory: BackupInventory,
    /// Opened with the first group, if the backup has a history.
    store: Option<Store>,
    is_promotion: bool,
    has_gaps: bool,
    /// If the journal has lost its end: for each group the position up to which the history is complete.
    cut_at: Option<BTreeMap<u32, u64>>,
    /// The log does not reach back to that position.
    is_damaged: bool,
}

impl GroupConverter {
    /// Returns the converter for a standby that founds the next cluster.
    pub fn for_promotion() -> GroupConverter {
        GroupConverter { is_promotion: true, ..GroupConverter::default() }
    }

    /// Returns the state of the group in the new cluster. Blocks.
    pub fn convert(&mut self, lost: LostGroup, start: &GroupStart<'_>) -> anyhow::Result<SnapshotChunks> {
        let LostGroup { id, index, .. } = lost;
        let (shard, mut changes) = replay(lost)?;
        self.inventory.add(&shard);
        if let Some(folder) = start.record {
            let deleted = shard.deleted_histories().into_iter().map(|(key, at)| (key.as_str().into(), at.0));
            let upto = Position::last_of(start.index).0;
            if self.store.is_none() && shard.level().has(Capability::People) {
                changes.push(self.audited(start, id.0, upto));
            }
            let applied = AppliedRange { group: id.0, after: 0, upto, changes, deleted: deleted.collect() };
            let written = self.open_history(folder, start).and_then(|store| store.carry_over(applied));
            written.context("cannot write the record of changes")?;
            let complete = self.cut_at.as_ref().map(|all| all.get(&id.0).copied().unwrap_or(0));
            self.is_damaged |= complete.is_some_and(|complete| Position(complete).entry() < index);
        }
        let GroupStart { founder, index, founded_at, since_backup, restores, .. } = *start;
        let founding = Founding { founder, index, at: founded_at, since_backup, restores };
        let carry_over = move |chunk| founding.carry_over(chunk).expect("the shard has encoded this chunk");
        let chunks = shard.snapshot().chunks().map(carry_over);
        if start.cluster.is_drill() && !start.lost.is_drill() {
            return Ok(Box::new(chunks.map(without_phones)));
        }
        Ok(Box::new(chunks))
    }

    /// Returns what the history lacks, for an operator.
    pub fn lack(&self) -> Option<&'static str> {
        self.is_damaged.then_some(DAMAGED).or(self.has_gaps.then_some(HISTORY_GAPS))
    }

    /// Returns the entry of the audit log about this founding. No cluster runs that could take a command.
    fn audited(&self, start: &GroupStart<'_>, group: u32, position: u64) -> SourceChange {
        let entry = AuditEntry {
            who: "operator".to_owned(),
            door: "manager".to_owned(),
            what: if self.is_promotion { "site promoted" } else { "cluster restored" }.to_owned(),
            whom: format!("cluster {}", start.cluster),
            detail: format!("from the data of cluster {}", start.lost),
            ..AuditEntry::default()
        };
        SourceChange {
            presentity: catalogue::audit_key().as_str().into(),
            at: runtime::unix_millis(),
            group,
            position,
            source: "".into(),
            kind: ChangeKind::Published(AuditEntries { entries: vec![entry] }.encode_to_vec().into()),
        }
    }

    fn open_history(&mut self, folder: &Path, start: &GroupStart<'_>) -> std::io::Result<&mut Store> {
        let store = match self.store.take() {
            Some(store) => store,
            None => {
                // The manager applies its own limits when it starts.
                let lost = Store::open(folder, start.lost.0, HistoryLimits::default())?;
                (self.has_gaps, self.cut_at) = (!lost.gaps().is_empty(), lost.cut_at());
                Store::open(folder, start.cluster.0, HistoryLimits::default())?
            }
        };
        Ok(self.store.insert(store))
    }
}

/// Returns the state of a group at the end of its log, and the changes that the log adds to the history.
pub(super) fn replay(lost: LostGroup) -> anyhow::Result<(Shard, Vec<SourceChange>)> {
    let LostGroup { id, index, chunks, entries, moved, lineage } = lost;
    let mut shard = if chunks.is_empty() { Shard::default() } else { Shard::restore(chunks, index)? };
    let mut changes = Vec::new();
    for (entry, split) in entries {
        let commands = entry.commands.into_iter().map(|submitted| submitted.command);
        for effect in shard.replay(
            entry.index,
            entry.term,
            Timestamp(entry.stamp.log),
            entry.stamp.calendar,
            commands,
        )? {
            if let Effect::Recorded(key, entry) = effect {
                changes.push(change(&key, &entry, id.0));
            }
        }
        match split {
            Some(split) if lineage.contains(&split.child) => {
                shard = shard.split(&split, entry.index);
                // The history has the changes so far under the number of the parent.
                changes.clear();
            }
            Some(split) => shard.forget_slots(split.moves()),
            None => {}
        }
    }
    shard.forget_slots(moved);
    Ok((shard, changes))
}

/// Removes the subscriptions and bindings from a chunk. They are the only routes to production's phones, and the dispatcher of a drill
/// could use those routes if it has production's secret.
fn without_phones(chunk: Bytes) -> Bytes {
    let mut chunk = SnapshotChunk::decode(chunk).expect("the shard has encoded this chunk");
    if let Some(Kind::Slot(slot)) = &mut chunk.kind {
        slot.subscriptions.clear();
        for presentity in &mut slot.presentities {
            presentity.bindings.clear();
        }
    }
    chunk.encode_to_vec().into()
}

#[cfg(test)]
mod tests {
    use cluster::{CommittedEntry, Stamp, Submitted};
    use placement::{GroupId, NodeId, Slot, Split};
    use proto::v1;

    use super::*;

    #[test]
    fn a_child_without_a_snapshot_is_made_from_the_log_of_its_parent() {
        let [stays, early, late] = ["alice@lab.test", "bob@lab.test", "carol@lab.test"];
        let slots = [early, late].map(Slot::of_text).into();
        let split = Split { parent: GroupId(1), child: GroupId(2), slots };
        let lost = LostGroup {
            id: split.child,
            index: 0,
            chunks: Vec::new(),
            moved: Vec::new(),
            lineage: vec![split.child, split.parent],
            entries: vec![
                (set_rules(1, stays), None),
                (set_rules(2, early), Some(split)),
                (set_rules(3, late), None),
            ],
        };

        let (shard, _) = replay(lost).unwrap();

        assert_eq!([stays, early, late].map(|user| shard.presentity_of(user).is_some()), [false, true, true]);
        assert_eq!(shard.born_at(), 2);
    }

    fn set_rules(index: u64, user: &str) -> CommittedEntry {
        let set = v1::SetDocument {
            presentity: user.to_owned(),
            name: document_kinds::DocumentKind::Rules.name().to_owned(),
            document: "<ruleset/>".into(),
            ..Default::default()
        };
        let command = v1::Command { kind: Some(v1::command::Kind::SetDocument(set)) }.encode_to_vec().into();
        let commands = vec![Submitted { origin: NodeId(1), incarnation: 1, ticket: index, command }];
        CommittedEntry { index, term: 1, stamp: Stamp::default(), commands }
    }
}
