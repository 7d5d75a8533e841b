//! Divides the indexes at a split.
//!
//! Watchers wait for this, and most of its time is spent on cache misses. So each index is read once in its order, and each moved
//! subscription is loaded once.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::sync::Arc;

use placement::{PresentityKey, Slot};

use super::{DomainKey, Indexes, Origin, Tally, account_hash, domain_keys, first_route};
use crate::records::presentity::{IndexChange, RecordCounts};
use crate::state::slots::{SlotState, Slots};

/// The live subscriptions of each watcher with each route set, by its address in memory. The dialogs of a phone share one copy, so each copy
/// is parsed once. The addresses do not affect the sums.
type RouteCounts = BTreeMap<(*const u8, u64), PhoneCount>;

struct PhoneCount {
    origin: Option<Origin>,
    /// The first of the [`domain_keys`], which depends only on the watcher.
    own_domain: Option<DomainKey>,
    count: usize,
}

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

        let mut routes = RouteCounts::new();
        for slot in moved.range_mut(0..Slot::COUNT.into()) {
            prefetch_subscriptions(slot);
            child.count_subscriptions(slot, &mut routes);
            update(Arc::make_mut(slot));
        }
        for PhoneCount { origin, own_domain, count } in routes.into_values() {
            if let Some(key) = own_domain {
                child.accounts_by_domain.add(key, count);
            }
            let Some(Origin { network, listener, udp_flow }) = origin else { continue };
            child.sources.add(network, count);
            child.listeners.add(listener, count);
            if let Some(udp_flow) = udp_flow {
                child.udp_flows.add(udp_flow, count);
            }
        }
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

    fn count_subscriptions(&mut self, slot: &SlotState, routes: &mut RouteCounts) {
        for subscription in slot.subscriptions.values() {
            self.owners.add(subscription.owner, 1);
            self.ended += usize::from(!subscription.is_live());
            if subscription.needs_vouch() {
                self.vouched.add(PresentityKey::restored(subscription.dialog.watcher()), 1);
            }
            if subscription.is_live() {
                let dialog = &subscription.dialog;
                let account = account_hash(dialog.watcher());
                let [own_domain, other_domain] = domain_keys((dialog.watcher(), dialog.presentity()));
                if let Some(key) = other_domain {
                    self.accounts_by_domain.add(key, 1);
                }
                let phone = routes.entry((dialog.route_lines().as_ptr(), account)).or_insert_with(|| {
                    let origin = first_route(subscription).and_then(|route| Origin::of(route, account));
                    PhoneCount { origin, own_domain, count: 0 }
                });
                phone.count += 1;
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

/// Loads the fields that a split uses into the CPU cache. The CPU overlaps the cache misses of a loop this short, but not those of a loop that
/// searches a map or changes a reference count.
fn prefetch_subscriptions(slot: &SlotState) {
    let subscriptions = Vec::from_iter(slot.subscriptions.values());
    for subscription in subscriptions {
        black_box((
            Arc::strong_count(subscription),
            subscription.owner,
            subscription.epoch,
            subscription.ended,
        ));
        black_box((subscription.dialog.numbers.is_vouched, subscription.dialog.route_lines()));
        black_box((
            subscription.dialog.watcher().bytes().next(),
            subscription.dialog.presentity().bytes().next(),
        ));
    }
}
