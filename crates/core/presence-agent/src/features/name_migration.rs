//! Migrates names that level 1 stored as typed (see `shard/name_migration`), once the level allows it. The
//! leader scans all slots, a few at a time, and moves one name after the other.

use placement::{PresentityKey, Slot};
use proto::v1;
use proto::v1::command::Kind;

use crate::context::pending::{JobCommand, Waiting};
use crate::context::{Context, Outbox, Output};
use crate::requests::publish::PublishRequest;
use crate::shard::{Capability, OldName, Shard};

#[derive(Debug, Default)]
pub(crate) struct NameMigration {
    /// The next slot to scan. The scan is complete when no slot has this number.
    next: u16,
    /// A move is pending.
    is_moving: bool,
}

/// A step ends after this many slots, or after the slot in which it has read this many records.
const SLOTS: usize = 16;
const RECORDS: usize = 3_000;

impl NameMigration {
    /// Restarts the scan, because another node has led or state was stored under an old name.
    pub fn restart(&mut self) {
        self.next = 0;
    }

    pub fn move_ended(&mut self) {
        self.is_moving = false;
    }

    /// Runs one step of the migration at the leader.
    pub fn step(&mut self, cx: &mut Context<'_>) {
        if self.is_moving || !cx.shard.level().has(Capability::NameMigration) {
            return;
        }
        let mut read = 0;
        for _ in 0..SLOTS {
            let Some(slot) = Slot::new(self.next).filter(|_| read < RECORDS) else { return };
            read += cx.shard.count_in(slot);
            let Some(old) = cx.shard.old_name_in(slot) else {
                self.next += 1;
                continue;
            };
            self.is_moving = true;
            return match old {
                OldName::Presentity { from, to } => cx.outbox.push(Output::Move { from, to }),
                OldName::Watcher(name) => retire(cx.outbox, name, None),
            };
        }
    }
}

/// Proposes to end all state under an old name; `fingerprint` is that of the copy in another group.
pub(crate) fn retire(outbox: &mut Outbox, name: String, fingerprint: Option<u64>) {
    outbox.propose(Waiting::Job(JobCommand::Rename), Kind::RetireName(v1::RetireName { name, fingerprint }));
}

/// Finds a publication under the name as level 1 stored it, so that its entity-tag stays valid before
/// and after the move.
pub(crate) fn find_publication(shard: &Shard, publish: &mut PublishRequest) {
    let tag = publish.if_match.as_str().into();
    let has_tag = |key: &PresentityKey| {
        shard.presentity(key).is_some_and(|state| state.publications.get(&tag).is_some())
    };
    if publish.if_match.is_empty() || has_tag(&publish.presentity) {
        return;
    }
    if let Some(typed) = publish.presentity.as_typed().into_iter().find(has_tag) {
        publish.presentity = typed;
    }
}
