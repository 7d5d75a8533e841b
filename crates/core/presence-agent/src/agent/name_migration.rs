//! Migrates names that the first release stored as typed (see `shard/name_migration`), once the level allows it. The
//! leader scans all slots, a few at a time, and moves one name after the other.

use placement::{PresentityKey, Slot};
use proto::v1;
use proto::v1::command::Kind;

use super::{Agent, Output};
use crate::agent::pending::Waiting;
use crate::api::ApiTicket;
use crate::requests::publish::PublishRequest;
use crate::shard::{Level, OldName};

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

    pub fn failed(&mut self) {
        self.is_moving = false;
    }
}

impl Agent {
    /// Runs one step of the migration at the leader.
    pub(crate) fn move_old_names(&mut self) {
        if self.name_migration.is_moving || self.shard.level() < Level::SECOND {
            return;
        }
        let mut read = 0;
        for _ in 0..SLOTS {
            let Some(slot) = Slot::new(self.name_migration.next).filter(|_| read < RECORDS) else { return };
            read += self.shard.count_in(slot);
            let Some(old) = self.shard.old_name_in(slot) else {
                self.name_migration.next += 1;
                continue;
            };
            self.name_migration.is_moving = true;
            return match old {
                OldName::Presentity { from, to } => self.outputs.push_back(Output::Move { from, to }),
                OldName::Watcher(name) => self.retire(name, None),
            };
        }
    }

    /// Moves a presentity to a name in the same group.
    pub fn move_within(&mut self, from: &PresentityKey, to: &PresentityKey) {
        let moves = v1::MovePresentity { from: from.to_string(), to: to.to_string(), record: None };
        self.propose(Waiting::Rename, Kind::MovePresentity(moves));
    }

    /// Returns the command for the other group, and the fingerprint to pass to [`Self::handle_export_result`].
    pub fn export_presentity(&self, from: &PresentityKey, to: &PresentityKey) -> (v1::MovePresentity, u64) {
        self.shard.copied(from, to)
    }

    /// Takes over a presentity that another group stored under an old name.
    pub fn import_presentity(&mut self, ticket: ApiTicket, moves: v1::MovePresentity) {
        self.propose(Waiting::Api(ticket), Kind::MovePresentity(moves));
    }

    /// Handles the reply of the other group: the fingerprint of the copy it committed, or `None`.
    pub fn handle_export_result(&mut self, from: &PresentityKey, copied: Option<u64>) {
        match copied {
            Some(_) => self.retire(from.to_string(), copied),
            None => self.name_migration.failed(),
        }
    }

    fn retire(&mut self, name: String, fingerprint: Option<u64>) {
        self.propose(Waiting::Rename, Kind::RetireName(v1::RetireName { name, fingerprint }));
    }

    pub(crate) fn renamed(&mut self) {
        self.name_migration.is_moving = false;
        // The next name can be moved at once.
        self.maintenance.run_now();
    }

    /// Finds a publication under the name as the first release stored it, so that its entity-tag stays valid before
    /// and after the move.
    pub(crate) fn find_publication(&self, publish: &mut PublishRequest) {
        let tag = publish.if_match.as_str().into();
        let has_tag = |key: &PresentityKey| {
            self.shard.presentity(key).is_some_and(|held| held.publications.get(&tag).is_some())
        };
        if publish.if_match.is_empty() || has_tag(&publish.presentity) {
            return;
        }
        if let Some(typed) = publish.presentity.as_typed().into_iter().find(has_tag) {
            publish.presentity = typed;
        }
    }
}
