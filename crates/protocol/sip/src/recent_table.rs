//! A map of limited size that keeps the most recently written entries.
//!
//! It has two halves. Entries are written to the young one; when that is full it replaces the old one, whose entries are
//! dropped unless they were written again. A flood of forged keys evicts the others, and then has the effect that it would
//! have without the table.

use std::collections::BTreeMap;

#[derive(Debug)]
pub struct RecentTable<K, V> {
    most: usize,
    young: BTreeMap<K, V>,
    old: BTreeMap<K, V>,
    evictions: u64,
}

impl<K: Ord, V: Clone> RecentTable<K, V> {
    pub fn new(most: usize) -> RecentTable<K, V> {
        RecentTable { most, young: BTreeMap::new(), old: BTreeMap::new(), evictions: 0 }
    }

    pub fn get(&self, key: &K) -> Option<V> {
        self.young.get(key).or_else(|| self.old.get(key)).cloned()
    }

    pub fn put(&mut self, key: K, value: V) {
        if self.young.len() >= (self.most / 2).max(1) && !self.young.contains_key(&key) {
            let evicted = std::mem::replace(&mut self.old, std::mem::take(&mut self.young));
            self.evictions += u64::from(!evicted.is_empty());
        }
        self.young.insert(key, value);
    }

    pub fn remove(&mut self, key: &K) {
        self.young.remove(key);
        self.old.remove(key);
    }

    /// Returns how often entries were dropped for lack of room since the last call.
    pub fn take_evictions(&mut self) -> u64 {
        std::mem::take(&mut self.evictions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_is_limited_and_entries_that_are_not_written_again_are_dropped() {
        let mut recent = RecentTable::new(100);
        for stranger in 0..10_000 {
            recent.put(stranger, stranger);
            recent.put(-1, 0);
            assert!(recent.young.len() + recent.old.len() <= 100);
        }

        assert_eq!((recent.get(&-1), recent.get(&0)), (Some(0), None));
        assert!(recent.take_evictions() > 0);
        assert_eq!(recent.take_evictions(), 0);
    }
}
