//! The cache of limited size that every role uses for what peers can make it remember, the growing pause between attempts, the division
//! of a limit among domains, and the release of memory after a burst.

use std::borrow::Borrow;
use std::collections::{BTreeMap, VecDeque};
use std::ops::{Bound, RangeBounds};
use std::time::Duration;

/// A map that keeps the entries that were written or used last.
///
/// It has two generations. Entries are written to the young generation; a full young generation replaces the old one, whose
/// entries are dropped. So each operation costs a lookup, and a flood of new keys evicts only entries that were not used
/// during the flood.
#[derive(Clone, Debug)]
pub struct Cache<K, V> {
    young: BTreeMap<K, V>,
    old: BTreeMap<K, V>,
    generation_size: usize,
    evictions: u64,
}

impl<K: Ord, V> Cache<K, V> {
    /// Creates a cache of at most `capacity` entries, and at least two.
    pub fn new(capacity: usize) -> Cache<K, V> {
        let generation_size = (capacity / 2).max(1);
        Cache { young: BTreeMap::new(), old: BTreeMap::new(), generation_size, evictions: 0 }
    }

    /// Returns an entry without counting that as a use.
    pub fn peek<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.young.get(key).or_else(|| self.old.get(key))
    }

    /// Returns an entry, and moves the entry to the young generation.
    pub fn get<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        if let Some((key, value)) = self.old.remove_entry(key) {
            self.insert(key, value);
        }
        self.young.get_mut(key)
    }

    /// Returns an entry as [`Cache::get`] does; a missing entry is inserted first.
    pub fn get_or_default(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        let old = self.old.remove(&key);
        self.make_room(&key);
        self.young.entry(key).or_insert_with(|| old.unwrap_or_default())
    }

    pub fn insert(&mut self, key: K, value: V) {
        self.old.remove(&key);
        self.make_room(&key);
        self.young.insert(key, value);
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.young.remove(key).or_else(|| self.old.remove(key))
    }

    /// Returns the entries with keys in a range, in no particular order.
    pub fn range(&self, keys: impl RangeBounds<K> + Clone) -> impl Iterator<Item = (&K, &V)> {
        self.young.range(keys.clone()).chain(self.old.range(keys))
    }

    pub fn remove_range(&mut self, keys: impl RangeBounds<K> + Clone) {
        for generation in [&mut self.young, &mut self.old] {
            generation.extract_if(keys.clone(), |_, _| true).for_each(drop);
        }
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&V) -> bool) {
        for generation in [&mut self.young, &mut self.old] {
            generation.retain(|_, value| keeps(value));
        }
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.young.values_mut().chain(self.old.values_mut())
    }

    /// Drops the entries that were not used since the last call.
    pub fn age(&mut self) {
        self.old = std::mem::take(&mut self.young);
    }

    pub fn clear(&mut self) {
        self.young.clear();
        self.old.clear();
    }

    pub fn len(&self) -> usize {
        self.young.len() + self.old.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns how often entries were dropped for lack of room since the last call.
    pub fn take_evictions(&mut self) -> u64 {
        std::mem::take(&mut self.evictions)
    }

    fn make_room(&mut self, key: &K) {
        if self.young.len() >= self.generation_size && !self.young.contains_key(key) {
            self.evictions += u64::from(!self.old.is_empty());
            self.age();
        }
    }
}

/// The pauses between attempts (exponential back-off): each is twice as long as the previous one, up to a limit.
///
/// The caller stores the number of its attempts or its last pause, because only the caller knows which event starts the series again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GrowingPause {
    pub first: Duration,
    pub longest: Duration,
}

impl GrowingPause {
    pub const fn new(first: Duration, longest: Duration) -> GrowingPause {
        GrowingPause { first, longest }
    }

    /// Returns the pause that has `earlier` pauses before it in the series.
    pub fn nth(self, earlier: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(earlier)).min(self.longest)
    }

    /// Returns the pause that follows `previous`.
    pub fn after(self, previous: Duration) -> Duration {
        previous.saturating_mul(2).min(self.longest)
    }
}

/// Counts the places that each domain has in a queue, so that no domain fills the queue for the others.
///
/// A domain may have three times as many places as are free. So a single domain gets three quarters of the limit, and a domain with few
/// places finds room until very many domains wait.
#[derive(Debug, Default)]
pub struct DomainShares {
    by_domain: BTreeMap<String, usize>,
    taken: usize,
}

impl DomainShares {
    /// Takes one of `limit` places. Returns false if the domain has its share.
    pub fn try_take(&mut self, domain: &str, limit: usize) -> bool {
        let free = limit.saturating_sub(self.taken);
        match self.by_domain.get_mut(domain) {
            Some(places) if is_below_share(*places, free) => *places += 1,
            None if free > 0 => {
                self.by_domain.insert(domain.to_owned(), 1);
            }
            _ => return false,
        }
        self.taken += 1;
        true
    }

    pub fn release(&mut self, domain: &str) {
        let Some(places) = self.by_domain.get_mut(domain) else { return };
        *places -= 1;
        self.taken -= 1;
        if *places == 0 {
            self.by_domain.remove(domain);
        }
    }

    /// Returns the places of all domains.
    pub fn taken(&self) -> usize {
        self.taken
    }
}

/// Chooses the domain whose work begins next, while only a limited amount of work may be open.
///
/// The domains take turns, and each has its share of the open turns as in [`DomainShares`]. The rotation alone is not enough: billing
/// makes the work of a burst wait for seconds, and that work would hold all turns meanwhile.
///
/// A domain is the hash of its name.
#[derive(Debug, Default)]
pub struct DomainTurns {
    open_by_domain: BTreeMap<u64, usize>,
    open: usize,
    last_domain: u64,
}

impl DomainTurns {
    /// Returns the next of the `waiting` domains that may begin a turn. Call [`Self::begin`] if its work stays open.
    ///
    /// A single domain gets `max_of_domain` turns, and all domains together a third more.
    pub fn next<Queue>(&mut self, waiting: &BTreeMap<u64, Queue>, max_of_domain: usize) -> Option<u64> {
        self.next_below(waiting, max_of_domain, usize::MAX)
    }

    /// As [`Self::next`], but passes over the domains that have `max_open` turns.
    pub fn next_below<Queue>(
        &mut self,
        waiting: &BTreeMap<u64, Queue>,
        max_of_domain: usize,
        max_open: usize,
    ) -> Option<u64> {
        let free = (max_of_domain * 4 / 3).saturating_sub(self.open);
        // Without this return, each call would read all waiting domains.
        if free == 0 {
            return None;
        }
        let later = waiting.range((Bound::Excluded(self.last_domain), Bound::Unbounded));
        let mut domains = later.chain(waiting.range(..=self.last_domain)).map(|(domain, _)| *domain);
        let may_begin = |open| open < max_open && is_below_share(open, free);
        self.last_domain = domains.find(|domain| may_begin(self.open_of(*domain)))?;
        Some(self.last_domain)
    }

    pub fn begin(&mut self, domain: u64) {
        *self.open_by_domain.entry(domain).or_default() += 1;
        self.open += 1;
    }

    pub fn end(&mut self, domain: u64) {
        let Some(open) = self.open_by_domain.get_mut(&domain) else { return };
        *open -= 1;
        self.open -= 1;
        if *open == 0 {
            self.open_by_domain.remove(&domain);
        }
    }

    fn open_of(&self, domain: u64) -> usize {
        self.open_by_domain.get(&domain).copied().unwrap_or_default()
    }
}

fn is_below_share(places: usize, free: usize) -> bool {
    places < free.saturating_mul(3)
}

/// Shrinks a large queue that is mostly empty. A ring buffer cycles through its whole capacity, so the memory of one burst would stay in
/// use for good.
pub fn release_unused<T>(queue: &mut VecDeque<T>) {
    const ALWAYS_KEPT: usize = 1_024;
    let wanted = ALWAYS_KEPT.max(2 * queue.len());
    if queue.capacity() > 2 * wanted {
        queue.shrink_to(wanted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_doubles_up_to_its_limit_and_stays_there() {
        let pauses = GrowingPause::new(Duration::from_secs(3), Duration::from_secs(20));

        let by_number = [0, 1, 2, 3, 32, u32::MAX].map(|earlier| pauses.nth(earlier));

        assert_eq!(by_number.map(|pause| pause.as_secs()), [3, 6, 12, 20, 20, 20]);
        assert!(by_number.is_sorted_by(|previous, next| pauses.after(*previous) == *next));
    }

    #[test]
    fn a_domain_with_its_share_leaves_room_for_others() {
        let mut shares = DomainShares::default();
        let mut fill = |domain| (0..200).filter(|_| shares.try_take(domain, 100)).count();

        assert_eq!(["a", "b", "c"].map(&mut fill), [75, 19, 5]);

        (0..75).for_each(|_| shares.release("a"));
        assert!(shares.try_take("b", 100));
        assert_eq!(shares.taken(), 25);
    }

    #[test]
    fn domains_take_turns_and_a_domain_whose_turns_never_end_stops_no_other() {
        let mut turns = DomainTurns::default();
        let mut begin_all = |waiting: &[u64]| {
            let waiting = BTreeMap::from_iter(waiting.iter().map(|domain| (*domain, ())));
            let mut begun = Vec::new();
            while let Some(domain) = turns.next(&waiting, 6) {
                turns.begin(domain);
                begun.push(domain);
            }
            begun
        };

        assert_eq!(begin_all(&[2]), [2; 6]);
        assert_eq!(begin_all(&[1, 2, 3]), [3, 1]);

        turns.end(3);
        assert_eq!(turns.next(&BTreeMap::from([(2, ()), (4, ())]), 6), Some(4));
    }

    #[test]
    fn a_queue_returns_its_memory_after_a_burst() {
        let mut queue = VecDeque::from_iter(0..100_000);
        queue.drain(..99_000);

        release_unused(&mut queue);

        assert!(queue.capacity() < 4_000);
        assert!(queue.into_iter().eq(99_000..100_000));
    }

    #[test]
    fn a_flood_of_keys_evicts_only_entries_that_are_not_used() {
        let mut cache = Cache::new(100);
        cache.insert(-1, "used");

        for key in 0..10_000 {
            cache.insert(key, "flood");
            assert!(cache.get(&-1).is_some() && cache.len() <= 100);
        }

        assert_eq!(cache.peek(&0), None);
        assert!(cache.take_evictions() > 0);
        assert_eq!(cache.take_evictions(), 0);
    }

    #[test]
    fn a_key_has_one_value_in_both_generations() {
        let mut cache = Cache::new(10);
        (1..=3).for_each(|key| cache.insert(key, "old"));
        cache.age();

        cache.insert(1, "new");
        cache.remove(&1);
        cache.remove_range(2..3);

        assert_eq!(cache.range(..).collect::<Vec<_>>(), [(&3, &"old")]);
    }

    #[test]
    fn an_entry_that_is_created_by_default_keeps_its_value_in_the_next_generation() {
        let mut cache = Cache::<_, u32>::new(10);
        *cache.get_or_default("key") += 1;
        cache.age();

        *cache.get_or_default("key") += 1;

        assert_eq!((cache.peek("key"), cache.len()), (Some(&2), 1));
    }

    #[test]
    fn ageing_twice_drops_an_unused_entry_and_is_no_eviction() {
        let mut cache = Cache::new(10);
        cache.insert(1, ());

        cache.age();
        cache.age();

        assert!(cache.is_empty());
        assert_eq!(cache.take_evictions(), 0);
    }
}
