//! Subscriptions to lists (RFC 4662) in the log.

use std::collections::BTreeSet;

use document_kinds::DocumentKind;
use placement::PresentityKey;
use proto::v1;

use super::{Applied, Effect, Shard};
use crate::records::{CommandRefusal, Dialog, STORED, SubscriptionId};

/// The entries of a list at level 2.
const MAX_ENTRIES_AS_TEXT: usize = 1_000;

/// Returns the key of an entry in a text of level 2: the key itself, or a URI.
pub fn entry_key(entry: &str) -> PresentityKey {
    let of_uri = entry.contains(':').then(|| PresentityKey::of(entry)).flatten();
    of_uri.unwrap_or_else(|| PresentityKey::restored(entry))
}

impl Shard {
    /// Returns the live subscriptions to lists.
    pub fn list_subscriptions(&self) -> impl Iterator<Item = SubscriptionId> {
        self.indexes.lists.iter().copied()
    }

    /// Returns whether this is a live subscription to a list.
    pub fn is_list_subscription(&self, id: SubscriptionId) -> bool {
        self.indexes.lists.contains(&id)
    }

    /// Returns the subscriptions with which a presentity learns of its watchers.
    pub fn watcher_info_subscriptions(&self, key: &PresentityKey) -> impl Iterator<Item = SubscriptionId> {
        let presentity = self.indexes.is_told_of_watchers(key).then(|| self.presentity(key)).flatten();
        let ids = presentity.into_iter().flat_map(|presentity| presentity.watchers.iter().copied());
        ids.filter(|id| {
            self.subscription(*id)
                .is_some_and(|subscription| subscription.dialog.package().reports_on.is_some())
        })
    }

    pub(super) fn set_watches(&mut self, set: v1::SetWatches) -> Applied {
        let id = SubscriptionId(set.id);
        if self.subscription(id).is_none_or(|subscription| subscription.epoch != set.epoch) {
            return Applied::done();
        }
        match self.change_subscription(id, |subscription| subscription.dialog.set_watches(set.watches)) {
            Some(true) => Applied::done().with(Some(Effect::WatchesSet(id))),
            _ => Applied::refused(CommandRefusal::Malformed("more watches than a list has entries")),
        }
    }

    /// Returns the presentities whose watchers change with a list at level 2. It knows the stored lists of this group only.
    pub(super) fn entries_at_level_2(&self, dialog: &Dialog) -> Vec<PresentityKey> {
        if dialog.entries() != STORED {
            return dialog.entries().split(' ').map(entry_key).collect();
        }
        let text = |address, kind| {
            std::str::from_utf8(&self.presentity_of(address)?.documents.get(kind)?.document).ok()
        };
        let own = || {
            let mut lines = text(dialog.watcher(), DocumentKind::OwnLists)?
                .lines()
                .map(|line| line.split_once(' ').unwrap_or((line, "")));
            lines.find_map(|(address, entries)| (address == dialog.presentity()).then_some(entries))
        };
        let mut entries = Vec::new();
        let mut met = BTreeSet::from([dialog.presentity()]);
        let list = text(dialog.presentity(), DocumentKind::List).or_else(own);
        let mut ahead: Vec<_> = list.into_iter().flat_map(|list| list.split_whitespace().rev()).collect();
        while let Some(next) = ahead.pop().filter(|_| entries.len() < MAX_ENTRIES_AS_TEXT) {
            if met.insert(next) {
                match text(next, DocumentKind::List) {
                    Some(inner) => ahead.extend(inner.split(' ').rev()),
                    None => entries.push(PresentityKey::restored(next)),
                }
            }
        }
        entries
    }
}
