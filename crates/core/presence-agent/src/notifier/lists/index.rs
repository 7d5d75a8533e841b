//! Finds the lists that concern an address or a domain.

use std::collections::BTreeSet;

use placement::PresentityKey;

use super::{Place, SOURCE};
use crate::shard::SubscriptionId;

/// The watches by their entries and main addresses, and with [`SOURCE`] the stored lists from which a list was made.
///
/// A hash of the address's domain comes first. So a change of one customer reads only that customer's watches.
#[derive(Debug, Default)]
pub(super) struct WatchIndex(BTreeSet<(u32, PresentityKey, SubscriptionId, Place)>);

impl WatchIndex {
    pub fn insert(&mut self, (key, id, place): (PresentityKey, SubscriptionId, Place)) {
        self.0.insert((domain_hash(key.domain()), key, id, place));
    }

    pub fn remove(&mut self, (key, id, place): (PresentityKey, SubscriptionId, Place)) {
        self.0.remove(&(domain_hash(key.domain()), key, id, place));
    }

    /// Returns the watches and sources with this address, in all lists.
    pub fn watches_of(&self, key: &PresentityKey) -> Vec<(SubscriptionId, Place)> {
        let from = self.0.range((domain_hash(key.domain()), key.clone(), SubscriptionId(0), 0)..);
        from.take_while(|(_, found, ..)| found == key).map(|(.., id, place)| (*id, *place)).collect()
    }

    /// Returns the watches with this address in one list.
    pub fn places(&self, key: &PresentityKey, id: SubscriptionId) -> impl Iterator<Item = Place> {
        let hash = domain_hash(key.domain());
        self.0.range((hash, key.clone(), id, 0)..(hash, key.clone(), id, SOURCE)).map(|(.., place)| *place)
    }

    /// Returns a list once for each of its watches and sources in this domain.
    pub fn lists_in(&self, domain: &str) -> impl Iterator<Item = SubscriptionId> {
        let hash = domain_hash(domain);
        let from = self.0.range((hash, PresentityKey::restored(""), SubscriptionId(0), 0)..);
        let with_hash = from.take_while(move |(found, ..)| *found == hash);
        with_hash.filter(move |(_, key, ..)| key.domain() == domain).map(|(_, _, id, _)| *id)
    }
}

/// 32 bits fit beside a [`Place`], so the hash costs no memory.
fn domain_hash(domain: &str) -> u32 {
    placement::hash(domain.as_bytes()) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lists_of_a_domain_are_those_with_a_watch_or_a_source_in_it() {
        let key = |address, id, place| (PresentityKey::restored(address), SubscriptionId(id), place);
        let mut index = WatchIndex::default();
        index.insert(key("zoe@a.test", 1, 0));
        index.insert(key("ann@b.test", 2, 0));
        index.insert(key("sales@a.test", 3, SOURCE));
        index.insert(key("ann@a.test", 4, 0));

        index.remove(key("ann@a.test", 4, 0));

        assert_eq!(Vec::from_iter(index.lists_in("a.test")), [3, 1].map(SubscriptionId));
        assert_eq!(Vec::from_iter(index.lists_in("b.test")), [SubscriptionId(2)]);
    }
}
