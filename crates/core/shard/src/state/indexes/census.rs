//! Indexes the subscriptions of whole slots at once: after a snapshot, and for the new group of a split.
//!
//! A large index does not fit into the CPU cache, so each single insertion costs several cache misses. Here the indexes of subscriptions are
//! built from their sorted keys, and the tallies from a count for each phone. [`Indexes::subscription_changed`] must give the same result.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::sync::Arc;

use placement::PresentityKey;

use super::{DomainKey, Indexes, Origin, Tally, account_hash, domain_keys, first_route};
use crate::state::slots::{SlotState, Slots};

/// Fills the tallies of indexes that have none yet. Call [`Self::count`] for each slot, and then [`Self::finish`].
pub(super) struct Census<'a> {
    indexes: &'a mut Indexes,
    /// The live subscriptions of each watcher with each route set, by its address in memory. The dialogs of a phone share one copy, so each
    /// copy is parsed once. The addresses do not affect the sums.
    phones: BTreeMap<(*const u8, u64), PhoneCount>,
}

struct PhoneCount {
    origin: Option<Origin>,
    /// The first of the [`domain_keys`], which depends only on the watcher.
    own_domain: Option<DomainKey>,
    count: usize,
}

impl Indexes {
    /// Adds the subscriptions of a snapshot to indexes that have none yet.
    pub fn add_subscriptions(&mut self, slots: &Slots) {
        let mut deadlines = Vec::new();
        let mut live = Vec::new();
        let mut waiting = Vec::new();
        let mut census = Census::of(self);
        for slot in slots.values() {
            census.count(slot);
            for (&id, subscription) in &slot.subscriptions {
                deadlines.push((subscription.expires_at, id));
                let of_account = (account_hash(subscription.dialog.watcher()), id);
                if subscription.is_live() {
                    live.push(of_account);
                } else if subscription.is_kept_waiting() {
                    waiting.push(of_account);
                }
                census.indexes.note_watcher(id, None, Some(subscription));
            }
            // A restore changes no subscription, so no watcher is notified.
            census.indexes.changed_watchers.clear();
        }
        census.finish();
        self.deadlines.subscriptions.0 = deadlines.into();
        self.watchers.0 = live.into();
        self.waiting.0 = waiting.into();
    }
}

impl Census<'_> {
    pub fn of(indexes: &mut Indexes) -> Census<'_> {
        Census { indexes, phones: BTreeMap::new() }
    }

    /// Counts the subscriptions of a slot, which are in the CPU cache afterwards.
    pub fn count(&mut self, slot: &SlotState) {
        prefetch_subscriptions(slot);
        for subscription in slot.subscriptions.values() {
            self.indexes.owners.add(subscription.owner, 1);
            if !subscription.is_live() {
                self.indexes.ended += 1;
                continue;
            }
            let dialog = &subscription.dialog;
            if subscription.needs_vouch() {
                self.indexes.vouched.add(PresentityKey::restored(dialog.watcher()), 1);
            }
            let account = account_hash(dialog.watcher());
            let [own_domain, other_domain] = domain_keys((dialog.watcher(), dialog.presentity()));
            if let Some(key) = other_domain {
                self.indexes.accounts_by_domain.add(key, 1);
            }
            let phone = self.phones.entry((dialog.route_lines().as_ptr(), account)).or_insert_with(|| {
                let origin = first_route(subscription).and_then(|route| Origin::of(route, account));
                PhoneCount { origin, own_domain, count: 0 }
            });
            phone.count += 1;
        }
    }

    pub fn finish(self) {
        for PhoneCount { origin, own_domain, count } in self.phones.into_values() {
            if let Some(key) = own_domain {
                self.indexes.accounts_by_domain.add(key, count);
            }
            let Some(Origin { network, listener, udp_flow }) = origin else { continue };
            self.indexes.sources.add(network, count);
            self.indexes.listeners.add(listener, count);
            if let Some(udp_flow) = udp_flow {
                self.indexes.udp_flows.add(udp_flow, count);
            }
        }
    }
}

impl<K: Ord> Tally<K> {
    fn add(&mut self, key: K, count: usize) {
        *self.0.entry(key).or_default() += count;
    }
}

/// Loads the fields that a census and a split use into the CPU cache. The CPU overlaps the cache misses of a loop this short, but not those
/// of a loop that searches a map or changes a reference count.
fn prefetch_subscriptions(slot: &SlotState) {
    let subscriptions = Vec::from_iter(slot.subscriptions.values());
    for subscription in subscriptions {
        let dialog = &subscription.dialog;
        black_box((Arc::strong_count(subscription), subscription.owner, subscription.epoch));
        black_box((subscription.ended, dialog.numbers.is_vouched));
        black_box(dialog.route_lines());
        black_box([dialog.watcher(), dialog.presentity()].map(|text| text.bytes().next()));
    }
}
