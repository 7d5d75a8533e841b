//! Maps whose versions share their entries, so that a change of one customer costs the same among 20,000 customers as among 20.
//!
//! A change copies only the path to its entry. A reader that keeps the last version finds the changed keys without reading the others.

use std::cmp::Ordering;
use std::ops::Index;
use std::sync::Arc;

use immutable_chunkmap::map::{Map, NodeRef};

/// A change copies the chunks that it touches, with a cache miss for each record, so they are small.
const CHUNK: usize = 8;

pub(crate) type SharedMap<K, V> = Map<K, V, CHUNK>;

/// Values in the order of their names. A clone shares all of them.
#[derive(Debug)]
pub struct NameMap<V>(SharedMap<Arc<str>, Arc<(String, V)>>);

/// What a walk over a map has not read yet.
enum Unread<'a, K: Ord + Clone, V: Clone> {
    Tree(NodeRef<'a, K, V, CHUNK>),
    Entry(&'a K, &'a V),
}

impl<V> NameMap<V> {
    pub fn get(&self, name: &str) -> Option<&V> {
        self.0.get(name).map(|entry| &entry.1)
    }

    pub fn contains_key(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn iter(&self) -> impl Iterator<Item = (&String, &V)> {
        self.0.into_iter().map(|(_, entry)| (&entry.0, &entry.1))
    }

    pub fn keys(&self) -> impl Iterator<Item = &String> {
        self.iter().map(|(name, _)| name)
    }

    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    /// Returns the names that were inserted, removed or changed since `before`, in their order. A value that was replaced by an equal
    /// value counts as changed.
    pub fn changed_since<'a>(&'a self, before: &'a NameMap<V>) -> impl Iterator<Item = &'a str> {
        changed_keys(&self.0, &before.0, Arc::ptr_eq).into_iter().map(|name| &**name)
    }

    /// Returns whether one map is an unchanged clone of the other.
    pub fn is_same(&self, other: &NameMap<V>) -> bool {
        self.0.root().map(|root| root.identity()) == other.0.root().map(|root| root.identity())
    }

    pub fn insert(&mut self, name: String, value: V) {
        self.0.insert_cow(name.as_str().into(), Arc::new((name, value)));
    }

    pub fn remove(&mut self, name: &str) {
        // The removal of an absent name would copy its path too, and the map would not be the same any more.
        if self.contains_key(name) {
            self.0.remove_cow(name);
        }
    }
}

impl<V: Clone> NameMap<V> {
    /// The value counts as changed.
    pub fn get_mut(&mut self, name: &str) -> Option<&mut V> {
        self.get(name)?;
        self.0.get_mut_cow(name).map(|entry| &mut Arc::make_mut(entry).1)
    }
}

impl<V> Clone for NameMap<V> {
    fn clone(&self) -> NameMap<V> {
        NameMap(self.0.clone())
    }
}

impl<V> Default for NameMap<V> {
    fn default() -> NameMap<V> {
        NameMap(SharedMap::new())
    }
}

impl<V> Index<&str> for NameMap<V> {
    type Output = V;

    fn index(&self, name: &str) -> &V {
        self.get(name).expect("the caller knows that the map has the name")
    }
}

/// Returns the keys that only one of the maps has, or whose values differ, in their order. Skips the subtrees that the maps share.
pub(crate) fn changed_keys<'a, K: Ord + Clone, V: Clone>(
    one: &'a SharedMap<K, V>,
    other: &'a SharedMap<K, V>,
    is_same: fn(&V, &V) -> bool,
) -> Vec<&'a K> {
    let mut ones = Vec::from_iter(one.root().map(Unread::Tree));
    let mut others = Vec::from_iter(other.root().map(Unread::Tree));
    let mut changed = Vec::new();
    loop {
        match (ones.pop(), others.pop()) {
            (None, None) => return changed,
            (Some(Unread::Tree(one)), Some(Unread::Tree(other))) if one.identity() == other.identity() => {}
            (Some(Unread::Entry(key, _)), None) | (None, Some(Unread::Entry(key, _))) => changed.push(key),
            (Some(Unread::Entry(key, value)), Some(Unread::Entry(other_key, other_value))) => {
                match key.cmp(other_key) {
                    Ordering::Equal if is_same(value, other_value) => {}
                    Ordering::Equal => changed.push(key),
                    Ordering::Less => {
                        changed.push(key);
                        others.push(Unread::Entry(other_key, other_value));
                    }
                    Ordering::Greater => {
                        changed.push(other_key);
                        ones.push(Unread::Entry(key, value));
                    }
                }
            }
            (one, other) => {
                open(one, &mut ones);
                open(other, &mut others);
            }
        }
    }
}

/// Puts a part back, a tree as its subtrees and entries. The lowest key is on top of the stack.
fn open<'a, K: Ord + Clone, V: Clone>(part: Option<Unread<'a, K, V>>, stack: &mut Vec<Unread<'a, K, V>>) {
    let Some(Unread::Tree(tree)) = part else { return stack.extend(part) };
    stack.extend(tree.right().map(Unread::Tree));
    let first = stack.len();
    stack.extend(tree.pairs().map(|(key, value)| Unread::Entry(key, value)));
    stack[first..].reverse();
    stack.extend(tree.left().map(Unread::Tree));
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::BTreeSet;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_changed_keys_are_those_whose_values_differ(
            first in vec((0..300_u16, 0..3_u8), 0..300),
            changes in vec((0..300_u16, proptest::option::of(0..3_u8)), 0..20),
        ) {
            let mut before = SharedMap::new();
            first.into_iter().for_each(|(key, value)| _ = before.insert_cow(key, value));
            let mut after = before.clone();
            for (key, value) in changes {
                match value {
                    Some(value) => after.insert_cow(key, value),
                    None => after.remove_cow(&key),
                };
            }

            let changed: Vec<_> = changed_keys(&after, &before, u8::eq).into_iter().copied().collect();

            let differing: Vec<_> = (0..300_u16).filter(|key| before.get(key) != after.get(key)).collect();
            prop_assert_eq!(changed, differing);
        }
    }

    #[test]
    fn one_change_among_20_000_entries_is_found_by_a_few_comparisons() {
        thread_local!(static COMPARED: Cell<usize> = const { Cell::new(0) });
        let mut before = SharedMap::new();
        (0..20_000_u32).for_each(|key| _ = before.insert_cow(key * 2, ()));
        let count = |(): &(), (): &()| {
            COMPARED.set(COMPARED.get() + 1);
            true
        };

        for key in [1, 777, 20_001, 40_001] {
            let after = before.insert(key, ()).0;
            COMPARED.set(0);

            assert_eq!(BTreeSet::from_iter(changed_keys(&after, &before, count)), [&key].into());
            assert!(COMPARED.get() < 400, "{} comparisons", COMPARED.get());
        }
    }
}
