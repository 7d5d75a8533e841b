//! What one listener lacks of the feed of one group.
//!
//! An update replaces an unsent update of the same key, so a backlog is never larger than twice the state of the group, however slow the
//! listener is.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use placement::PresentityKey;
use presence_agent::exchange::FeedUpdate;
use presence_agent::shard::{Subscription, SubscriptionId};

/// A piece ends with the update that reaches this estimated size.
const MAX_PIECE_BYTES: usize = 1 << 20;
/// The estimate for a key or a small value, and for each item of a large value.
const ITEM_BYTES: usize = 128;
/// The unsent moves of one user's phones. Above: the oldest are dropped, and the refreshes of these phones move their subscriptions.
const MAX_MOVES: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct Backlog {
    /// Until a `Begin` arrives, the listener needs no update that the whole feed will contain.
    has_begun: bool,
    /// Takes no new updates, so that keys which change all the time do not starve the keys behind them.
    sending: BTreeMap<Key, FeedUpdate>,
    next: BTreeMap<Key, FeedUpdate>,
}

/// Updates leave in the order of their keys, so `Begin` must be the first and `Complete` the last.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Begin,
    Catalogue,
    Frozen,
    Changed(PresentityKey),
    AllChanged,
    AliasesChanged(PresentityKey),
    HasAliases,
    Lists(PresentityKey),
    ListSubscription(SubscriptionId),
    MovedPhones(PresentityKey),
    VouchEnded(PresentityKey),
    QuotaScope,
    /// Before the single accounts, which are newer.
    QuotaPage(u16),
    Quota(u64),
    Erased,
    Complete,
}

impl Backlog {
    pub fn has_begun(&self) -> bool {
        self.has_begun
    }

    pub fn is_empty(&self) -> bool {
        self.sending.is_empty() && self.next.is_empty()
    }

    /// Waits for the next `Begin`.
    pub fn begin_again(&mut self) {
        self.has_begun = false;
    }

    pub fn push(&mut self, update: &FeedUpdate) {
        let key = Key::of(update);
        if key == Key::Begin {
            self.has_begun = true;
            // An older value would leave after this `Begin`, and so bring back what the source has removed since.
            self.next.retain(|key, _| key.outlives_begin());
        }
        if !self.has_begun && !key.outlives_begin() {
            return;
        }
        match self.next.entry(key) {
            Entry::Vacant(entry) => _ = entry.insert(update.clone()),
            Entry::Occupied(entry) => replace(entry.into_mut(), update.clone()),
        }
    }

    pub fn take_piece(&mut self) -> Option<Vec<FeedUpdate>> {
        if self.sending.is_empty() {
            std::mem::swap(&mut self.sending, &mut self.next);
        }
        let mut piece = Vec::new();
        let mut bytes = 0;
        while bytes < MAX_PIECE_BYTES
            && let Some((_, update)) = self.sending.pop_first()
        {
            bytes += ITEM_BYTES + value_bytes(&update);
            match update {
                FeedUpdate::QuotaPage(page) => {
                    let counts = page.counts().iter();
                    piece.extend(
                        counts.map(|&(account, subscriptions)| FeedUpdate::Quota { account, subscriptions }),
                    );
                }
                update => piece.push(update),
            }
        }
        (!piece.is_empty()).then_some(piece)
    }
}

impl Key {
    fn of(update: &FeedUpdate) -> Key {
        match update {
            FeedUpdate::Begin => Key::Begin,
            FeedUpdate::Catalogue(..) => Key::Catalogue,
            FeedUpdate::Frozen(_) => Key::Frozen,
            FeedUpdate::Changed(key) => Key::Changed(key.clone()),
            FeedUpdate::AllChanged => Key::AllChanged,
            FeedUpdate::AliasesChanged(key) => Key::AliasesChanged(key.clone()),
            FeedUpdate::HasAliases => Key::HasAliases,
            FeedUpdate::Lists(key, _) => Key::Lists(key.clone()),
            FeedUpdate::ListSubscription(id, _) => Key::ListSubscription(*id),
            FeedUpdate::MovedPhones(user, _) => Key::MovedPhones(user.clone()),
            FeedUpdate::VouchEnded(user) => Key::VouchEnded(user.clone()),
            FeedUpdate::QuotaScope(_) => Key::QuotaScope,
            FeedUpdate::QuotaPage(page) => Key::QuotaPage(page.number()),
            FeedUpdate::Quota { account, .. } => Key::Quota(*account),
            FeedUpdate::Erased(_) => Key::Erased,
            FeedUpdate::Complete { .. } => Key::Complete,
        }
    }

    /// Returns whether a feed that begins again lacks something of the value.
    fn outlives_begin(&self) -> bool {
        matches!(self, Key::Catalogue | Key::Frozen | Key::MovedPhones(_))
    }
}

fn replace(unsent: &mut FeedUpdate, newer: FeedUpdate) {
    match (unsent, newer) {
        (FeedUpdate::Catalogue(catalogue, news), FeedUpdate::Catalogue(newer, more_news)) => {
            *catalogue = newer;
            news.add(more_news);
        }
        (FeedUpdate::MovedPhones(_, moves), FeedUpdate::MovedPhones(_, more_moves)) => {
            moves.extend(more_moves);
            moves.drain(..moves.len().saturating_sub(MAX_MOVES));
        }
        (unsent, newer) => *unsent = newer,
    }
}

fn value_bytes(update: &FeedUpdate) -> usize {
    match update {
        FeedUpdate::Lists(_, Some(lists)) => {
            lists.own.len() + lists.list.as_ref().map_or(0, |list| list.len())
        }
        FeedUpdate::ListSubscription(_, Some(subscription)) => subscription_bytes(subscription),
        FeedUpdate::MovedPhones(_, moves) => moves
            .iter()
            .flat_map(|moved| moved.old_routes.iter().chain([&moved.route]))
            .map(String::len)
            .sum(),
        FeedUpdate::QuotaPage(page) => ITEM_BYTES * page.counts().len(),
        _ => 0,
    }
}

fn subscription_bytes(Subscription { dialog, .. }: &Subscription) -> usize {
    dialog.header_size() + dialog.entries().len() + dialog.watches().len() * ITEM_BYTES
}
