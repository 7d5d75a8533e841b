//! Moves presentities from names stored as typed by level 1 to the keys used today.
//!
//! Within a group one command moves a presentity. Between groups the other group first commits a copy; then the old
//! name is retired, unless it has changed meanwhile. Each command may be applied more than once. Watchers cannot be
//! moved, because the To-tag of a dialog contains the slot: their subscriptions end with the reason "deactivated",
//! which asks them to subscribe again.

use std::sync::Arc;

use placement::{PresentityKey, Slot};
use presence::entity_tag::EntityTag;
use prost::Message as _;
use proto::v1;

use super::snapshot::{presentity_record, restore_presentity};
use super::{Applied, Effect, Shard};
use crate::records::{CommandRefusal, Ended, Moment, Outcome, Presentity, SubscriptionId};

/// State under an old name.
#[derive(Clone, Debug, PartialEq)]
pub enum OldName {
    /// A presentity that has state or watchers.
    Presentity { from: PresentityKey, to: PresentityKey },
    /// The account of a watcher.
    Watcher(String),
}

impl Shard {
    /// Returns the first old name in a slot.
    pub fn old_name_in(&self, slot: Slot) -> Option<OldName> {
        let state = self.slots.get(slot)?;
        let is_watched = |id: &SubscriptionId| {
            state.subscriptions.get(id).is_some_and(|subscription| subscription.is_live())
        };
        let presentity = state.presentities.iter().find_map(|(from, presentity)| {
            let to = from.renamed()?;
            let is_used = presentity.has_state() || presentity.watchers.iter().any(is_watched);
            is_used.then(|| OldName::Presentity { from: from.clone(), to })
        });
        let watchers = || {
            state
                .subscriptions
                .values()
                .filter(|subscription| subscription.is_live())
                .map(|subscription| subscription.dialog.watcher())
        };
        presentity.or_else(|| {
            let old = watchers().find(|watcher| PresentityKey::renamed_text(watcher).is_some())?;
            Some(OldName::Watcher(old.to_owned()))
        })
    }

    /// Returns the state of `from` for another group, and the fingerprint with which to retire it here.
    pub fn copied(&self, from: &PresentityKey, to: &PresentityKey) -> (v1::MovePresentity, u64) {
        let record =
            self.presentity(from).map(|presentity| presentity_record(from, presentity)).unwrap_or_default();
        let fingerprint = fingerprint(&record);
        (v1::MovePresentity { from: from.to_string(), to: to.to_string(), record: Some(record) }, fingerprint)
    }

    pub(super) fn move_presentity(&mut self, moves: v1::MovePresentity, moment: Moment) -> Applied {
        let from = PresentityKey::restored(&moves.from);
        let to = PresentityKey::restored(&moves.to);
        if from == to {
            return Applied::refused(CommandRefusal::Malformed(
                "a presentity cannot be moved to its own name",
            ));
        }
        let is_here = moves.record.is_none();
        let mut moved = match moves.record {
            Some(record) => restored(record),
            None => self.presentity(&from).cloned().unwrap_or_default(),
        };
        let slot = Slot::of(&to);
        moved.retain(|request| self.find_tombstone(slot, request).is_none());
        let mut applied = if moved.has_state() {
            self.change(to, slot, EntityTag::default(), moment, |presentity| {
                Ok((Outcome::Done, presentity.merge(moved, moment)))
            })
        } else {
            Applied::done()
        };
        if is_here {
            applied.effects.extend(self.retire(&from, moment));
        }
        applied
    }

    pub(super) fn retire_name(&mut self, retired: &v1::RetireName, moment: Moment) -> Applied {
        let name = PresentityKey::restored(&retired.name);
        let effects = match retired.fingerprint {
            None => {
                let ids: Vec<_> = self.subscriptions_of(&retired.name).collect();
                self.deactivate(ids, moment)
            }
            Some(copied) => match self.presentity(&name) {
                Some(presentity) if fingerprint(&presentity_record(&name, presentity)) == copied => {
                    self.retire(&name, moment)
                }
                _ => Vec::new(),
            },
        };
        Applied { outcome: Outcome::Done, effects }
    }

    /// Removes the state of a presentity and ends the subscriptions to it.
    fn retire(&mut self, name: &PresentityKey, moment: Moment) -> Vec<Effect> {
        let state = self.slots.get_mut(Slot::of(name));
        let Some(presentity) = state.presentities.get_mut(name).map(Arc::make_mut) else { return Vec::new() };
        let had_state = presentity.has_state();
        if had_state {
            presentity.clear(moment);
        }
        let ids = presentity.watchers.iter().copied().collect();
        self.update_indexes(name);
        let mut effects = self.deactivate(ids, moment);
        effects.extend(had_state.then(|| Effect::PresentityChanged(name.clone())));
        effects
    }

    pub(super) fn deactivate(&mut self, ids: Vec<SubscriptionId>, moment: Moment) -> Vec<Effect> {
        let mut effects = Vec::new();
        for id in ids {
            if self.live_subscription(id).is_some() {
                self.change_subscription(id, |subscription| subscription.end(Ended::Deactivated, moment));
                effects.push(Effect::NotifyDue(id));
            }
        }
        effects
    }
}

fn restored(record: v1::PresentityRecord) -> Presentity {
    let mut presentity = Presentity::default();
    restore_presentity(&mut presentity, record);
    presentity.renumber();
    presentity
}

fn fingerprint(record: &v1::PresentityRecord) -> u64 {
    placement::hash(&record.encode_to_vec())
}
