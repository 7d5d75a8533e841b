//! The live subscriptions of each account in one group.
//!
//! A group can have a million accounts, and its feed begins again several times during a split. So the counts are in copy-on-write pages,
//! which an agent passes to its router without reading them.

use std::collections::BTreeMap;
use std::sync::Arc;

/// The highest bits of an account's hash are the number of its page.
const PAGE_BITS: u32 = 12;

/// By the hash of the account. Clones share the pages.
#[derive(Clone, Debug, Default)]
pub struct QuotaCounts(BTreeMap<u16, QuotaPage>);

#[derive(Clone, Debug)]
pub struct QuotaPage {
    number: u16,
    /// Sorted by the account; without zeros.
    counts: Arc<Vec<(u64, u32)>>,
}

impl QuotaCounts {
    /// Counts how often each account occurs. The accounts must be in ascending order.
    pub fn of_sorted(accounts: impl Iterator<Item = u64>) -> QuotaCounts {
        let mut all = QuotaCounts::default();
        let mut accounts = accounts.peekable();
        let mut counts: Vec<(u64, u32)> = Vec::new();
        while let Some(number) = accounts.peek().copied().map(page_of) {
            while let Some(account) = accounts.next_if(|account| page_of(*account) == number) {
                match counts.last_mut() {
                    Some((last, count)) if *last == account => *count += 1,
                    _ => counts.push((account, 1)),
                }
            }
            all.set_page(QuotaPage { number, counts: Arc::new(counts.clone()) });
            counts.clear();
        }
        all
    }

    pub fn get(&self, account: u64) -> u32 {
        let Some(page) = self.0.get(&page_of(account)) else { return 0 };
        page.find(account).map_or(0, |place| page.counts[place].1)
    }

    pub fn set(&mut self, account: u64, subscriptions: u32) {
        let number = page_of(account);
        let page = self.0.entry(number).or_insert_with(|| QuotaPage { number, counts: Arc::default() });
        let found = page.find(account);
        let counts = Arc::make_mut(&mut page.counts);
        match (found, subscriptions) {
            (Ok(place), 0) => _ = counts.remove(place),
            (Ok(place), _) => counts[place].1 = subscriptions,
            (Err(_), 0) => {}
            (Err(place), _) => counts.insert(place, (account, subscriptions)),
        }
    }

    pub fn pages(&self) -> impl Iterator<Item = QuotaPage> {
        self.0.values().cloned()
    }

    pub fn set_page(&mut self, page: QuotaPage) {
        self.0.insert(page.number, page);
    }
}

impl QuotaPage {
    pub fn number(&self) -> u16 {
        self.number
    }

    /// Returns each account with its subscriptions.
    pub fn counts(&self) -> &[(u64, u32)] {
        &self.counts
    }

    fn find(&self, account: u64) -> Result<usize, usize> {
        self.counts.binary_search_by_key(&account, |(account, _)| *account)
    }
}

fn page_of(account: u64) -> u16 {
    (account >> (u64::BITS - PAGE_BITS)) as u16
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_does_not_reach_the_pages_that_were_passed_on() {
        let mut own = QuotaCounts::of_sorted([1, 3, 3, u64::MAX].into_iter());
        let mut passed = QuotaCounts::default();
        own.pages().for_each(|page| passed.set_page(page));

        own.set(1, 0);
        own.set(2, 5);
        own.set(3, 1);

        assert_eq!([1, 2, 3, u64::MAX].map(|account| own.get(account)), [0, 5, 1, 1]);
        assert_eq!([1, 2, 3, u64::MAX].map(|account| passed.get(account)), [1, 0, 2, 1]);
    }
}
