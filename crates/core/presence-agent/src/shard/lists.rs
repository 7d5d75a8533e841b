//! Lists of presentities (RFC 4662): those that a watcher sent in its SUBSCRIBE, and those stored under an address.

use std::collections::BTreeSet;

use facts::Fact;
use placement::PresentityKey;
use presence::format::resource_lists::MOST_ENTRIES;

use super::{Dialog, Shard, SubscriptionId};

/// Returns the key of an entry of a watcher's own list: the key itself, or a URI.
fn entry_key(entry: &str) -> PresentityKey {
    let of_uri = entry.contains(':').then(|| PresentityKey::of(entry)).flatten();
    of_uri.unwrap_or_else(|| PresentityKey::restored(entry))
}

/// The entries of a subscription to a stored list. Such a list may change, so the subscription has no copy.
pub(crate) const STORED: &str = "*";

impl Shard {
    /// Returns the presentities of a list, each once.
    pub fn entries_of(&self, dialog: &Dialog) -> Vec<PresentityKey> {
        self.entries_within(dialog, |_| true)
    }

    /// As [`Self::entries_of`]; an inner list that `may_open` refuses is an entry like any other address.
    pub fn entries_within(
        &self,
        dialog: &Dialog,
        may_open: impl Fn(&PresentityKey) -> bool,
    ) -> Vec<PresentityKey> {
        match dialog.entries() {
            "" => Vec::new(),
            STORED => self.stored_entries(dialog.presentity(), dialog.watcher(), may_open),
            entries => entries.split(' ').map(entry_key).collect(),
        }
    }

    pub fn is_listed(&self, dialog: &Dialog, key: &PresentityKey) -> bool {
        match dialog.entries() {
            STORED => self.entries_of(dialog).contains(key),
            entries => entries
                .split(' ')
                .any(|entry| entry == key.as_str() || entry.contains(':') && entry_key(entry) == *key),
        }
    }

    /// Returns whether this is the address of a list: one for everybody, or one that the watcher made for itself.
    pub fn has_list(&self, address: &str, watcher: &str) -> bool {
        self.list(address).or_else(|| self.own_list(address, watcher)).is_some()
    }

    /// Returns the subscriptions to lists.
    pub fn list_subscriptions(&self) -> impl Iterator<Item = SubscriptionId> {
        self.indexes.lists.iter().copied()
    }

    fn list(&self, address: &str) -> Option<&str> {
        self.text(address, Fact::List)
    }

    fn own_list(&self, address: &str, watcher: &str) -> Option<&str> {
        let mut lists = self.text(watcher, Fact::OwnLists)?.lines();
        lists.find_map(|list| {
            // A new list is empty.
            let (own, entries) = list.split_once(' ').unwrap_or((list, ""));
            (own == address).then_some(entries)
        })
    }

    fn text(&self, presentity: &str, fact: Fact) -> Option<&str> {
        let held = self.presentity_of(presentity)?.documents.get(fact)?;
        std::str::from_utf8(&held.document).ok()
    }

    /// Follows lists within lists. An address that was met before is left out, so loops end.
    fn stored_entries(
        &self,
        address: &str,
        watcher: &str,
        may_open: impl Fn(&PresentityKey) -> bool,
    ) -> Vec<PresentityKey> {
        let (mut entries, mut met) = (Vec::new(), BTreeSet::from([address]));
        let list = self.list(address).or_else(|| self.own_list(address, watcher));
        let mut ahead: Vec<_> = list.into_iter().flat_map(|list| list.split_whitespace().rev()).collect();
        while let Some(next) = ahead.pop().filter(|_| entries.len() < MOST_ENTRIES) {
            if !met.insert(next) {
                continue;
            }
            let key = PresentityKey::restored(next);
            match self.list(next).filter(|_| may_open(&key)) {
                Some(inner) => ahead.extend(inner.split(' ').rev()),
                None => entries.push(key),
            }
        }
        entries
    }
}
