//! Indexes the subscriptions of whole slots at once: after a snapshot, and for the new group of a split.
//!
//! A large index does not fit into the CPU cache, so each single insertion costs several cache misses. Here the keys are collected, and each
//! index is built from its sorted keys. [`Indexes::subscription_changed`] must give the same result.

use std::hint::black_box;
use std::sync::Arc;

use placement::PresentityKey;

use super::{DomainKey, Indexes, Origin, Tally, account_hash, domain_keys, first_route};
use crate::state::slots::{SlotState, Slots};

/// Fills the tallies of indexes that have none yet. Call [`Self::count`] for each slot, and then [`Self::finish`].
pub(super) struct Census<'a> {
    indexes: &'a mut Indexes,
    /// The keys of the tallies that have an entry for each phone.
    accounts_by_domain: Vec<DomainKey>,
    udp_flows: Vec<(u64, u64)>,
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
            // These are the state, and no changes of it that watchers must be notified of.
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
        Census { indexes, accounts_by_domain: Vec::new(), udp_flows: Vec::new() }
    }

    /// Counts the subscriptions of a slot, which are in the CPU cache afterwards.
    pub fn count(&mut self, slot: &SlotState) {
        prefetch_subscriptions(slot);
        for subscription in slot.subscriptions.values() {
            self.indexes.owners.replace(None, Some(subscription.owner));
            if !subscription.is_live() {
                self.indexes.ended += 1;
                continue;
            }
            let watcher = subscription.dialog.watcher();
            if subscription.needs_vouch() {
                self.indexes.vouched.replace(None, Some(PresentityKey::restored(watcher)));
            }
            let domains = domain_keys((watcher, subscription.dialog.presentity()));
            self.accounts_by_domain.extend(domains.into_iter().flatten());
            let route = first_route(subscription);
            if let Some(origin) = route.and_then(|route| Origin::of(route, account_hash(watcher))) {
                self.indexes.sources.replace(None, Some(origin.network));
                self.indexes.listeners.replace(None, Some(origin.listener));
                self.udp_flows.extend(origin.udp_flow);
            }
        }
    }

    pub fn finish(self) {
        self.indexes.accounts_by_domain = tally(self.accounts_by_domain);
        self.indexes.udp_flows = tally(self.udp_flows);
    }
}

fn tally<K: Ord + Copy>(mut keys: Vec<K>) -> Tally<K> {
    keys.sort_unstable();
    Tally(keys.chunk_by(K::eq).map(|equal| (equal[0], equal.len())).collect())
}

/// Loads the fields that a census and a split use into the CPU cache. The CPU overlaps the cache misses of a loop this short, but not those
/// of a loop that searches a map or changes a reference count.
fn prefetch_subscriptions(slot: &SlotState) {
    let subscriptions = Vec::from_iter(slot.subscriptions.values());
    for subscription in subscriptions {
        let dialog = &subscription.dialog;
        black_box((Arc::strong_count(subscription), subscription.owner, subscription.epoch));
        black_box((subscription.ended, dialog.numbers.is_vouched));
        black_box(
            [dialog.watcher(), dialog.presentity(), dialog.route_lines()].map(|text| text.bytes().next()),
        );
    }
}
