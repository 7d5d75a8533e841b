//! Indexes and counts of a shard, derived from its records. They are updated with each change and rebuilt from a
//! snapshot.

mod census;
mod division;
mod paged_set;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::SocketAddr;
use std::ops::Bound::{Excluded, Included};

use catalogue::domain_of;
use placement::{NodeId, PresentityKey, Slot};
use presence::position::Position;
use presence::repeat::IdempotencyKey;
use presence::time::Timestamp;
use sip::{FlowToken, SourceNetwork, Transport};

use self::paged_set::PagedSet;
use super::Shard;
use crate::records::presentity::{IndexChange, RecordCounts};
use crate::records::{Subscription, SubscriptionId};
use crate::routes::{route_dispatcher, route_flow};

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Indexes {
    pub deadlines: Deadlines,
    /// The number of subscriptions that each node owns.
    pub owners: Tally<NodeId>,
    /// The live subscriptions.
    watchers: Watchers,
    /// The number of live subscriptions by each of their [`domain_keys`]. A phone has many keys, so this is much smaller than `watchers`.
    accounts_by_domain: Tally<DomainKey>,
    /// The ended subscriptions that are kept because their watchers wait for approval.
    waiting: Watchers,
    /// The number of live subscriptions of each watcher that depend on a vouch.
    vouched: Tally<PresentityKey>,
    /// The number of live subscriptions per source address, according to the flow in their first route.
    sources: Tally<SourceNetwork>,
    /// The same per public listener and transport.
    listeners: Tally<(SocketAddr, Transport)>,
    /// The number of live subscriptions over UDP, by the [`udp_key`] of their first route and the hash of their watcher.
    udp_flows: Tally<(u64, u64)>,
    records: RecordCounts,
    /// Subscriptions that have ended but are still stored.
    ended: usize,
    /// Live subscriptions to lists.
    pub lists: BTreeSet<SubscriptionId>,
    /// The number of subscriptions with which presentities learn of their watchers.
    told_of_watchers: Tally<PresentityKey>,
    /// Subscriptions that began, ended, or wait no longer, until the command has been applied.
    changed_watchers: Vec<Subscription>,
    /// The accounts that have gained or lost a live subscription, until the command has been applied.
    counted: Vec<(u64, i64)>,
    pub domains: Domains,
    /// The keys with documents that belong in the catalogue.
    pub catalogued: BTreeSet<PresentityKey>,
    pub addresses: super::documents::Addresses,
    /// The users with messages.
    mailboxes: BTreeSet<PresentityKey>,
}

impl Indexes {
    pub fn subscription_changed(
        &mut self,
        id: SubscriptionId,
        before: Option<&Subscription>,
        after: Option<&Subscription>,
    ) {
        debug_assert!(
            before.zip(after).is_none_or(|(before, after)| after.may_follow(before)),
            "the epoch never falls, and rises with a new owner"
        );
        let deadline = |subscription: &Subscription| subscription.expires_at;
        let ended = |subscription: Option<&Subscription>| {
            usize::from(subscription.is_some_and(|subscription| subscription.ended.is_some()))
        };
        self.deadlines.subscriptions.replace(id, before.map(deadline), after.map(deadline));
        self.owners.replace(
            before.map(|subscription| subscription.owner),
            after.map(|subscription| subscription.owner),
        );
        let [lost, gained] = self.watchers.replace(id, [before, after], Subscription::is_live);
        self.counted
            .extend(lost.map(|account| (account, -1)).into_iter().chain(gained.map(|account| (account, 1))));
        self.waiting.replace(id, [before, after], Subscription::is_kept_waiting);
        self.note_domains(before, after);
        let vouched_watcher = |subscription: &Subscription| {
            subscription.needs_vouch().then(|| PresentityKey::restored(subscription.dialog.watcher()))
        };
        self.vouched.replace(before.and_then(vouched_watcher), after.and_then(vouched_watcher));
        self.ended = self.ended + ended(after) - ended(before);
        self.note_watcher(id, before, after);
        // Most refreshes use the same route.
        let [before, after] = [before, after]
            .map(|subscription| Some((first_route(subscription?)?, subscription?.dialog.watcher())));
        if before != after {
            let [before, after] = [before, after]
                .map(|origin| origin.and_then(|(route, watcher)| Origin::of(route, account_hash(watcher))));
            self.sources.replace(before.map(|origin| origin.network), after.map(|origin| origin.network));
            self.listeners.replace(before.map(|origin| origin.listener), after.map(|origin| origin.listener));
            self.udp_flows
                .replace(before.and_then(|origin| origin.udp_flow), after.and_then(|origin| origin.udp_flow));
        }
    }

    fn note_domains(&mut self, before: Option<&Subscription>, after: Option<&Subscription>) {
        let [before, after] = [before, after].map(|subscription| {
            let dialog = &subscription.filter(|subscription| subscription.is_live())?.dialog;
            Some((dialog.watcher(), dialog.presentity()))
        });
        if before == after {
            return;
        }
        let [lost, gained] = [before, after].map(|parties| parties.map(domain_keys).unwrap_or_default());
        for (lost, gained) in lost.into_iter().zip(gained) {
            self.accounts_by_domain.replace(lost, gained);
        }
    }

    fn note_watcher(
        &mut self,
        id: SubscriptionId,
        before: Option<&Subscription>,
        after: Option<&Subscription>,
    ) {
        let is_live = |subscription: &&Subscription| subscription.is_live();
        let was = before.filter(is_live);
        let is = after.filter(is_live);
        if was.map(Subscription::is_pending) == is.map(Subscription::is_pending) {
            return;
        }
        let Some(subscription) = is.or(was) else { return };
        if subscription.dialog.is_list() {
            match is {
                Some(_) => self.lists.insert(id),
                None => self.lists.remove(&id),
            };
        }
        if subscription.dialog.package().reports_on.is_some() {
            self.told_of_watchers
                .replace(was.map(Subscription::presentity), is.map(Subscription::presentity));
        } else if !self.told_of_watchers.0.is_empty() {
            self.changed_watchers.push(subscription.clone());
        }
    }

    pub fn vouched_watchers(&self) -> impl Iterator<Item = &PresentityKey> {
        self.vouched.0.keys()
    }

    pub fn live_in_slot(&self, watcher: &str, slot: Slot) -> impl Iterator<Item = SubscriptionId> {
        let account = account_hash(watcher);
        let entries = self.watchers.0.iter_from((account, SubscriptionId::first_in(slot)));
        entries.take_while(move |(hash, id)| (*hash, id.slot()) == (account, slot)).map(|(_, id)| *id)
    }

    pub fn waiting_of(&self, watcher: &str) -> impl Iterator<Item = SubscriptionId> {
        self.waiting.of(watcher)
    }

    /// Replaces `counted` by the changes since the last call.
    pub fn take_counted(&mut self, counted: &mut Vec<(u64, i64)>) {
        counted.clear();
        counted.append(&mut self.counted);
    }

    pub fn take_changed_watchers(&mut self) -> Vec<Subscription> {
        std::mem::take(&mut self.changed_watchers)
    }

    /// Returns whether the presentity subscribes to its watchers.
    pub fn is_told_of_watchers(&self, key: &PresentityKey) -> bool {
        self.told_of_watchers.0.contains_key(key)
    }

    pub fn presentity_changed(&mut self, key: &PresentityKey, change: &IndexChange) {
        let (before, after) = change.counts;
        if (before.message_bytes > 0) != (after.message_bytes > 0) {
            match after.message_bytes {
                0 => self.mailboxes.remove(key),
                _ => self.mailboxes.insert(key.clone()),
            };
        }
        let replace = |total: u32, before: u32, after: u32| total + after - before;
        self.records = RecordCounts {
            publications: replace(self.records.publications, before.publications, after.publications),
            sources: replace(self.records.sources, before.sources, after.sources),
            bindings: replace(self.records.bindings, before.bindings, after.bindings),
            message_bytes: replace(self.records.message_bytes, before.message_bytes, after.message_bytes),
        };
        let (before, after) = change.deadline;
        if before != after {
            self.deadlines.presentities.replace(key.clone(), before, after);
        }
    }

    pub fn has_messages(&self, key: &PresentityKey) -> bool {
        self.mailboxes.contains(key)
    }

    /// Returns the size of all messages.
    pub fn message_bytes(&self) -> usize {
        self.records.message_bytes as usize
    }

    /// Returns whether the watcher has at least `count` live subscriptions.
    pub fn has_subscriptions(&self, watcher: &str, count: usize) -> bool {
        self.watchers.of(watcher).take(count).count() == count
    }
}

/// The domains with documents, each with the position of their last change.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Domains {
    in_group: BTreeMap<String, Position>,
    /// Where the group last recorded changed rules of the catalogue, of any domain.
    pub in_catalogue: Position,
}

impl Domains {
    pub fn set(&mut self, domain: &str, changed_at: Option<Position>) {
        match changed_at {
            Some(at) => drop(self.in_group.insert(domain.to_owned(), at)),
            None => drop(self.in_group.remove(domain)),
        }
    }

    /// Returns when the documents of a presentity's domain changed last.
    pub fn changed_at(&self, presentity: &str) -> Position {
        if self.in_group.is_empty() {
            return self.in_catalogue;
        }
        let domain = presentity.rsplit_once('@').map_or("", |(_, domain)| domain);
        self.in_group.get(domain).copied().unwrap_or_default().max(self.in_catalogue)
    }

    pub fn is_empty(&self) -> bool {
        self.in_group.is_empty()
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.in_group.keys().map(String::as_str)
    }
}

/// Returns the first route of a live subscription.
fn first_route(subscription: &Subscription) -> Option<&str> {
    subscription.dialog.route_set().next().filter(|_| subscription.is_live())
}

/// The high halves of the hashes of a domain and of a watcher. Halves save memory, and a reader compares the domain anyway.
type DomainKey = (u32, u32);

/// Returns the keys of a subscription for the domain of its watcher, and for that of its presentity if that is another domain.
fn domain_keys((watcher, presentity): (&str, &str)) -> [Option<DomainKey>; 2] {
    let account = high_half(account_hash(watcher));
    let own = domain_of(watcher);
    let other = Some(domain_of(presentity)).filter(|domain| *domain != own);
    [Some(own), other].map(|domain| Some((high_half(placement::hash(domain?.as_bytes())), account)))
}

fn high_half(hash: u64) -> u32 {
    (hash >> u32::BITS) as u32
}

/// The keys under which the first route of a subscription counts.
#[derive(Clone, Copy)]
struct Origin {
    network: SourceNetwork,
    listener: (SocketAddr, Transport),
    udp_flow: Option<(u64, u64)>,
}

impl Origin {
    fn of(route: &str, account: u64) -> Option<Origin> {
        let flow = route_flow(route)?;
        let key = route_dispatcher(route).and_then(|dispatcher| udp_key(&flow, dispatcher));
        Some(Origin {
            network: SourceNetwork::of(flow.remote.ip()),
            listener: (flow.listener, flow.transport),
            udp_flow: key.map(|key| (key, account)),
        })
    }
}

/// The bits of a [`udp_key`] that stand for the dispatcher.
const DISPATCHER_BITS: u64 = (1 << 24) - 1;

/// Returns a hash of a flow over UDP in the high bits, and one of its dispatcher in the low bits. So the watchers of a flow
/// are neighbours in the index, and those at one dispatcher can be skipped at once, although a proxy may bring 100,000.
fn udp_key(flow: &FlowToken, dispatcher: SocketAddr) -> Option<u64> {
    if flow.transport.reliable() {
        return None;
    }
    let of_dispatcher = BuildHasherDefault::<DefaultHasher>::default().hash_one(dispatcher);
    Some(flow.way() & !DISPATCHER_BITS | of_dispatcher & DISPATCHER_BITS)
}

/// Counts by key; a key with count 0 is removed.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Tally<K>(BTreeMap<K, usize>);

impl<K: Ord> Tally<K> {
    /// Counts one item under `after` instead of `before`.
    pub fn replace(&mut self, before: Option<K>, after: Option<K>) {
        if before == after {
            return;
        }
        if let Some(after) = after {
            *self.0.entry(after).or_default() += 1;
        }
        if let Some(before) = before
            && let Some(count) = self.0.get_mut(&before)
        {
            *count -= 1;
            if *count == 0 {
                self.0.remove(&before);
            }
        }
    }
}

impl<K> Default for Tally<K> {
    fn default() -> Tally<K> {
        Tally(BTreeMap::new())
    }
}

/// Subscriptions by their watchers, for the limits of an account and for reauthorisation.
///
/// By the hash of the account, which is much smaller than its name. Accounts with the same hash share their limit;
/// the account itself is in the record.
#[derive(Clone, Debug, Default, PartialEq)]
struct Watchers(PagedSet<(u64, SubscriptionId)>);

impl Watchers {
    /// `records`: the subscription before and after a change. Returns the accounts that have lost and gained it.
    fn replace(
        &mut self,
        id: SubscriptionId,
        records: [Option<&Subscription>; 2],
        counts: fn(&Subscription) -> bool,
    ) -> [Option<u64>; 2] {
        let [before, after] = records.map(|record| {
            record.filter(|record| counts(record)).map(|record| (account_hash(record.dialog.watcher()), id))
        });
        if before == after {
            return [None; 2];
        }
        if let Some(before) = before {
            self.0.remove(&before);
        }
        if let Some(after) = after {
            self.0.insert(after);
        }
        [before, after].map(|entry| entry.map(|(account, _)| account))
    }

    fn of(&self, watcher: &str) -> impl Iterator<Item = SubscriptionId> {
        self.of_hash(account_hash(watcher))
    }

    fn of_hash(&self, account: u64) -> impl Iterator<Item = SubscriptionId> {
        let entries = self.0.iter_from((account, SubscriptionId(0)));
        entries.take_while(move |(hash, _)| *hash == account).map(|(_, id)| *id)
    }

    fn of_high_half(&self, half: u32) -> impl Iterator<Item = SubscriptionId> {
        let entries = self.0.iter_from((u64::from(half) << u32::BITS, SubscriptionId(0)));
        entries.take_while(move |(hash, _)| high_half(*hash) == half).map(|(_, id)| *id)
    }
}

pub fn account_hash(watcher: &str) -> u64 {
    placement::hash(watcher.as_bytes())
}

/// When records expire.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Deadlines {
    /// For each presentity, the deadline of its first record.
    pub presentities: Due<PresentityKey>,
    pub subscriptions: Due<SubscriptionId>,
    pub tombstones: Due<(Slot, IdempotencyKey)>,
}

/// Deadlines in order.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Due<T>(PagedSet<(Timestamp, T)>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Deadline {
    Presentity(PresentityKey),
    Subscription(SubscriptionId),
    Tombstone(Slot, IdempotencyKey),
}

impl Deadlines {
    pub fn next(&self) -> Option<Timestamp> {
        let next = [self.presentities.next(), self.subscriptions.next(), self.tombstones.next()];
        next.into_iter().flatten().min()
    }

    /// Removes and returns up to `limit` deadlines that have passed, earliest first.
    pub fn take_due(&mut self, now: Timestamp, limit: usize) -> Vec<Deadline> {
        let mut taken = Vec::new();
        while taken.len() < limit
            && let Some(at) = self.next().filter(|at| *at <= now)
        {
            taken.extend(self.take(at));
        }
        taken
    }

    fn take(&mut self, at: Timestamp) -> Option<Deadline> {
        let presentity = self.presentities.take(at).map(Deadline::Presentity);
        let subscription = || self.subscriptions.take(at).map(Deadline::Subscription);
        let tombstone = || self.tombstones.take(at).map(|(slot, repeat)| Deadline::Tombstone(slot, repeat));
        presentity.or_else(subscription).or_else(tombstone)
    }
}

impl<T: Ord + Clone> Due<T> {
    pub fn replace(&mut self, record: T, before: Option<Timestamp>, after: Option<Timestamp>) {
        if before == after {
            return;
        }
        if let Some(before) = before {
            self.0.remove(&(before, record.clone()));
        }
        if let Some(after) = after {
            self.0.insert((after, record));
        }
    }

    fn next(&self) -> Option<Timestamp> {
        self.0.first().map(|(at, _)| *at)
    }

    /// Removes and returns the first deadline if it is at `at`.
    fn take(&mut self, at: Timestamp) -> Option<T> {
        self.next().filter(|next| *next == at)?;
        self.0.pop_first().map(|(_, record)| record)
    }
}

impl<T> Default for Due<T> {
    fn default() -> Due<T> {
        Due(PagedSet::default())
    }
}

impl Shard {
    /// Returns the hash of the watcher of each live subscription.
    pub fn accounts(&self) -> impl Iterator<Item = u64> {
        self.indexes.watchers.0.iter().map(|(account, _)| *account)
    }

    /// Returns how the last command has changed the numbers of live subscriptions, by the hashes of their watchers.
    pub fn counted(&self) -> &[(u64, i64)] {
        &self.counted
    }

    pub fn presentity_count(&self) -> usize {
        self.slots.values().map(|slot| slot.presentities.len()).sum()
    }

    /// Returns the number of subscriptions that have not ended.
    pub fn subscription_count(&self) -> usize {
        self.slots.values().map(|slot| slot.subscriptions.len()).sum::<usize>() - self.indexes.ended
    }

    /// Returns the number of presentities and subscriptions in a slot.
    pub fn count_in(&self, slot: Slot) -> usize {
        self.slots.get(slot).map_or(0, |slot| slot.presentities.len() + slot.subscriptions.len())
    }

    pub fn publication_count(&self) -> usize {
        self.indexes.records.publications as usize
    }

    pub fn source_count(&self) -> usize {
        self.indexes.records.sources as usize
    }

    pub fn binding_count(&self) -> usize {
        self.indexes.records.bindings as usize
    }

    pub fn users_with_messages(&self) -> impl Iterator<Item = &PresentityKey> {
        self.indexes.mailboxes.iter()
    }

    /// Returns the nodes that own subscriptions.
    pub fn owners(&self) -> impl Iterator<Item = NodeId> {
        self.indexes.owners.0.keys().copied()
    }

    /// Returns the number of live subscriptions over flows from a source address.
    pub fn subscriptions_from(&self, network: SourceNetwork) -> usize {
        self.indexes.sources.0.get(&network).copied().unwrap_or(0)
    }

    /// Returns the public listeners through which live subscriptions were made, each with a transport.
    pub fn subscribed_listeners(&self) -> impl Iterator<Item = (SocketAddr, Transport)> {
        self.indexes.listeners.0.keys().copied()
    }

    /// Returns the watchers with a subscription over a UDP flow whose route names another dispatcher. Rarely the result has a watcher of
    /// another flow with the same hash.
    pub fn watchers_elsewhere(&self, flow: &FlowToken, dispatcher: SocketAddr) -> impl Iterator<Item = &str> {
        let entries = udp_key(flow, dispatcher).into_iter().flat_map(|here| {
            let below = self.indexes.udp_flows.0.range((here & !DISPATCHER_BITS, 0)..(here, 0));
            let above = (Excluded((here, u64::MAX)), Included((here | DISPATCHER_BITS, u64::MAX)));
            below.chain(self.indexes.udp_flows.0.range(above))
        });
        entries.filter_map(|((_, account), _)| {
            let id = self.indexes.watchers.of_hash(*account).next()?;
            Some(self.subscription(id)?.dialog.watcher())
        })
    }

    /// Returns the live subscriptions at all owners, each behind the [`account_hash`] of its watcher, in that order and from this hash on.
    pub fn subscriptions_by_account(&self, from: u64) -> impl Iterator<Item = (u64, SubscriptionId)> {
        self.indexes.watchers.0.iter_from((from, SubscriptionId(0))).copied()
    }

    /// Returns the live subscriptions by and to the users of a domain, at all owners. It reads only the subscriptions of their watchers.
    pub fn subscriptions_in_domain(
        &self,
        domain: &str,
    ) -> impl Iterator<Item = (SubscriptionId, &Subscription)> {
        let hash = high_half(placement::hash(domain.as_bytes()));
        let accounts = self.indexes.accounts_by_domain.0.range((hash, 0)..=(hash, u32::MAX));
        let ids = accounts.flat_map(|((_, account), _)| self.indexes.watchers.of_high_half(*account));
        let of_accounts = ids.filter_map(|id| Some((id, self.subscription(id)?.as_ref())));
        of_accounts.filter(move |(_, Subscription { dialog, .. })| {
            domain_of(dialog.watcher()) == domain || domain_of(dialog.presentity()) == domain
        })
    }

    /// Returns the live subscriptions of a watcher at all owners.
    pub fn subscriptions_of(&self, watcher: &str) -> impl Iterator<Item = SubscriptionId> {
        let ids = self.indexes.watchers.of(watcher);
        ids.filter(move |id| {
            self.subscription(*id).is_some_and(|subscription| subscription.dialog.watcher() == watcher)
        })
    }
}
