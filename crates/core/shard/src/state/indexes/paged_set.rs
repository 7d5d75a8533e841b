//! An ordered set for the indexes that have an entry for each record.
//!
//! A split reads these indexes whole while watchers wait. The nodes of a `BTreeSet` are small and scattered, so that would cost a cache miss
//! for every few entries, and both parts would have to be built again. Pages are divided in place.

use std::collections::BTreeMap;

/// Each page is sorted. An entry is in the first page whose bound is not below the entry.
#[derive(Clone, Debug)]
pub(super) struct PagedSet<T> {
    /// By their upper bounds. No page is empty.
    pages: BTreeMap<T, Vec<T>>,
    /// The entries above all bounds.
    last_page: Vec<T>,
}

/// A page with this many entries is halved. Few in tests, so that a set has several pages.
const MAX_PAGE: usize = if cfg!(test) || mutants::SIMULATED { 4 } else { 64 };

impl<T: Ord + Clone> PagedSet<T> {
    pub fn insert(&mut self, entry: T) {
        let page = self.pages.range_mut(&entry..).next().map_or(&mut self.last_page, |(_, page)| page);
        let Err(place) = page.binary_search(&entry) else { return };
        // Doubling would leave a third of the memory unused.
        if page.len() == page.capacity() {
            page.reserve_exact(page.len() / 4 + 1);
        }
        page.insert(place, entry);
        if page.len() == MAX_PAGE {
            let lower: Vec<T> = page.drain(..MAX_PAGE / 2).collect();
            release_unused(page);
            self.pages.insert(lower[MAX_PAGE / 2 - 1].clone(), lower);
        }
    }

    pub fn remove(&mut self, entry: &T) {
        let (bound, page) = self.pages.range_mut(entry..).next().unzip();
        let page = page.unwrap_or(&mut self.last_page);
        let Ok(place) = page.binary_search(entry) else { return };
        page.remove(place);
        release_unused(page);
        if page.is_empty()
            && let Some(bound) = bound.cloned()
        {
            self.pages.remove(&bound);
        }
    }

    pub fn first(&self) -> Option<&T> {
        self.pages.first_key_value().map_or(&self.last_page, |(_, page)| page).first()
    }

    pub fn pop_first(&mut self) -> Option<T> {
        let first = self.first()?.clone();
        self.remove(&first);
        Some(first)
    }

    /// Returns the entries that are not below `start`, in order.
    pub fn iter_from(&self, start: T) -> impl Iterator<Item = &T> {
        let pages = self.pages.range(start.clone()..).map(|(_, page)| page).chain([&self.last_page]);
        pages.flat_map(move |page| &page[page.partition_point(|entry| *entry < start)..])
    }

    /// Removes some entries, and returns them as a set.
    pub fn extract(&mut self, is_extracted: impl Fn(&T) -> bool) -> PagedSet<T> {
        let mut buffer = Vec::new();
        let mut extract_from = |page: &mut Vec<T>| {
            buffer.extend(page.extract_if(.., |entry| is_extracted(entry)));
            let mut extracted = Vec::with_capacity(buffer.len());
            extracted.append(&mut buffer);
            extracted
        };
        let last_page = extract_from(&mut self.last_page);
        let pages = self.pages.iter_mut().map(|(bound, page)| (bound.clone(), extract_from(page)));
        let pages = pages.filter(|(_, page)| !page.is_empty()).collect();
        self.pages.retain(|_, page| !page.is_empty());
        PagedSet { pages, last_page }
    }
}

impl<T> PagedSet<T> {
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.pages.values().chain([&self.last_page]).flatten()
    }
}

/// The bounds depend on the order of the changes, so only the entries are compared.
impl<T: PartialEq> PartialEq for PagedSet<T> {
    fn eq(&self, other: &PagedSet<T>) -> bool {
        self.iter().eq(other.iter())
    }
}

/// Takes distinct entries in any order.
impl<T: Ord + Clone> From<Vec<T>> for PagedSet<T> {
    fn from(mut entries: Vec<T>) -> PagedSet<T> {
        entries.sort_unstable();
        // Nearly full pages would all be halved by the next few insertions.
        let pages = entries.chunks(MAX_PAGE * 3 / 4);
        let pages = pages.map(|page| (page[page.len() - 1].clone(), page.to_vec()));
        PagedSet { pages: pages.collect(), last_page: Vec::new() }
    }
}

impl<T> Default for PagedSet<T> {
    fn default() -> PagedSet<T> {
        PagedSet { pages: BTreeMap::new(), last_page: Vec::new() }
    }
}

fn release_unused<T>(page: &mut Vec<T>) {
    if page.len() < page.capacity() / 2 {
        page.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_set_equals_a_btree_set_after_every_change() {
        let mut set = PagedSet::<u64>::default();
        let mut model = BTreeSet::<u64>::new();

        for step in 0..5_000_u32 {
            let random = placement::hash(&step.to_le_bytes());
            let entry = random % 101;
            match random / 101 % 50 {
                0..30 => {
                    set.insert(entry);
                    model.insert(entry);
                }
                30..44 => {
                    set.remove(&entry);
                    model.remove(&entry);
                }
                44..47 => assert_eq!(set.pop_first(), model.pop_first()),
                47 => set = Vec::from_iter(model.iter().rev().copied()).into(),
                48 => {
                    set.extract(|entry| entry % 3 == 1);
                    model.retain(|entry| entry % 3 != 1);
                }
                _ => {
                    set = set.extract(|entry| entry % 2 == 1);
                    model.retain(|entry| entry % 2 == 1);
                }
            }

            assert!(set.iter().eq(&model), "step {step}");
            assert!(set.iter_from(entry).eq(model.range(entry..)), "step {step}");
            assert_eq!(set.first(), model.first());
        }
    }
}
