//! Divides the indexes at a split.
//!
//! Watchers wait for this, and most of its time is spent on cache misses. So each index is read once in its order, and each moved
//! subscription is loaded once.

use std::sync::Arc;

use placement::Slot;

use super::census::Census;
use super::{Indexes, Tally};
use crate::records::presentity::{IndexChange, RecordCounts};
use crate::state::slots::{SlotState, Slots};

impl Indexes {
    /// Removes the entries of the records in `moved`, and returns them. The indexes of documents are left to the caller.
    ///
    /// Calls `update` for each slot while its subscriptions are in the CPU cache. It must change nothing that is indexed.
    pub fn split_off(&mut self, moved: &mut Slots, update: fn(&mut SlotState)) -> Indexes {
        let has_moved = |slot: Slot| moved.get(slot).is_some();
        let mut child = Indexes::default();
        let deadlines = &mut self.deadlines;
        child.deadlines.presentities.0 =
            deadlines.presentities.0.extract(|(_, key)| has_moved(Slot::of(key)));
        child.deadlines.subscriptions.0 = deadlines.subscriptions.0.extract(|(_, id)| has_moved(id.slot()));
        child.deadlines.tombstones.0 = deadlines.tombstones.0.extract(|(_, (slot, _))| has_moved(*slot));
        child.watchers.0 = self.watchers.0.extract(|(_, id)| has_moved(id.slot()));
        child.waiting.0 = self.waiting.0.extract(|(_, id)| has_moved(id.slot()));
        child.lists = self.lists.extract_if(.., |id| has_moved(id.slot())).collect();
        let told = self.told_of_watchers.0.extract_if(.., |key, _| has_moved(Slot::of(key)));
        child.told_of_watchers.0 = told.collect();

        let mut census = Census::of(&mut child);
        for slot in moved.range_mut(0..Slot::COUNT.into()) {
            census.count(slot);
            update(Arc::make_mut(slot));
        }
        census.finish();
        self.ended -= child.ended;
        self.owners.subtract(&child.owners);
        self.accounts_by_domain.subtract(&child.accounts_by_domain);
        self.vouched.subtract(&child.vouched);
        self.sources.subtract(&child.sources);
        self.listeners.subtract(&child.listeners);
        self.udp_flows.subtract(&child.udp_flows);

        let change = |counts| IndexChange { deadline: (None, None), counts, is_empty: false };
        for (key, presentity) in moved.values().flat_map(|slot| &slot.presentities) {
            let counts = presentity.record_counts();
            self.presentity_changed(key, &change((counts, RecordCounts::default())));
            child.presentity_changed(key, &change((RecordCounts::default(), counts)));
        }
        child
    }
}

impl<K: Ord> Tally<K> {
    fn subtract(&mut self, part: &Tally<K>) {
        self.0.retain(|key, count| {
            *count = count.saturating_sub(part.0.get(key).copied().unwrap_or(0));
            *count > 0
        });
    }
}
