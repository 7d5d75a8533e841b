//! Divides the indexes at a split.
//!
//! Watchers wait for this. So each large index is read once in its order and both parts are built whole, which is many times faster than
//! removing and inserting each record.

use std::collections::{BTreeMap, BTreeSet};

use placement::{PresentityKey, Slot};
use sip::SourceNetwork;

use super::{Indexes, Tally, first_route};
use crate::records::presentity::{IndexChange, RecordCounts};
use crate::routes::route_flow;
use crate::state::slots::Slots;

impl Indexes {
    /// Removes the entries of the records in `moved`, and returns them. The indexes of documents are left to the caller.
    pub fn split_off(&mut self, moved: &Slots) -> Indexes {
        let has_moved = |slot: Slot| moved.get(slot).is_some();
        let mut child = Indexes::default();
        let deadlines = &mut self.deadlines;
        child.deadlines.presentities.0 =
            extract(&mut deadlines.presentities.0, |(_, key)| has_moved(Slot::of(key)));
        child.deadlines.subscriptions.0 =
            extract(&mut deadlines.subscriptions.0, |(_, id)| has_moved(id.slot()));
        child.deadlines.tombstones.0 =
            extract(&mut deadlines.tombstones.0, |(_, (slot, _))| has_moved(*slot));
        child.watchers.0 = extract(&mut self.watchers.0, |(_, id)| has_moved(id.slot()));
        child.waiting.0 = extract(&mut self.waiting.0, |(_, id)| has_moved(id.slot()));
        child.lists = extract(&mut self.lists, |id| has_moved(id.slot()));
        let told = self.told_of_watchers.0.extract_if(.., |key, _| has_moved(Slot::of(key)));
        child.told_of_watchers.0 = told.collect();

        child.count_subscriptions(moved);
        self.ended -= child.ended;
        self.owners.subtract(&child.owners);
        self.vouched.subtract(&child.vouched);
        self.sources.subtract(&child.sources);

        let change = |counts| IndexChange { deadline: (None, None), counts, is_empty: false };
        for (key, presentity) in moved.values().flat_map(|slot| &slot.presentities) {
            let counts = presentity.record_counts();
            self.presentity_changed(key, &change((counts, RecordCounts::default())));
            child.presentity_changed(key, &change((RecordCounts::default(), counts)));
        }
        child
    }

    fn count_subscriptions(&mut self, slots: &Slots) {
        // The dialogs of a phone share one copy of their route, so each copy is parsed once. The addresses do not affect the sums.
        let mut routes = BTreeMap::new();
        for subscription in slots.values().flat_map(|slot| slot.subscriptions.values()) {
            self.owners.add(subscription.owner, 1);
            self.ended += usize::from(!subscription.is_live());
            if subscription.needs_vouch() {
                self.vouched.add(PresentityKey::restored(subscription.dialog.watcher()), 1);
            }
            if let Some(route) = first_route(subscription) {
                routes.entry(route.as_ptr()).or_insert((route, 0)).1 += 1;
            }
        }
        for (route, count) in routes.into_values() {
            if let Some(flow) = route_flow(route) {
                self.sources.add(SourceNetwork::of(flow.remote.ip()), count);
            }
        }
    }
}

impl<K: Ord> Tally<K> {
    fn add(&mut self, key: K, count: usize) {
        *self.0.entry(key).or_default() += count;
    }

    fn subtract(&mut self, part: &Tally<K>) {
        self.0.retain(|key, count| {
            *count = count.saturating_sub(part.0.get(key).copied().unwrap_or(0));
            *count > 0
        });
    }
}

fn extract<T: Ord>(set: &mut BTreeSet<T>, is_extracted: impl Fn(&T) -> bool) -> BTreeSet<T> {
    let (extracted, kept): (Vec<T>, Vec<T>) = std::mem::take(set).into_iter().partition(is_extracted);
    *set = BTreeSet::from_iter(kept);
    BTreeSet::from_iter(extracted)
}
