//! Subscriptions to a list of presentities (RFC 4662), at their owner. A list is a watch for each entry.
//!
//! A watch is *undecided* until billing has answered (`rights`). Then it is *stale* after each change of the presentity, its
//! rules or billing's answer. Before a NOTIFY the state of each stale watch is read, here or from the agent of another group
//! (`questions`). If the watcher lacks that state, the watch is *fresh* until a NOTIFY has room for it (`body`). So the work for a
//! change does not depend on the length of the list.

mod body;
mod groups;
mod index;
mod questions;
mod rights;
mod stored;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use body::Fresh;
use catalogue::{CatalogueNews, Tenancy, TenantChanges};
use groups::Groups;
use index::WatchIndex;
use placement::PresentityKey;
use presence::format::resource_lists::MAX_ENTRIES;
use presence::position::Position;
use questions::Questions;
use rights::{Decision, Turns};
use sip::Instant;
use stored::{Listed, StoredLists};

use super::peers::PeerWatches;
use super::watch;
use super::watchers::ListWatchers;
use crate::context::Context;
use crate::environment::Environment;
use crate::exchange::{FeedUpdate, WatchQuestion, WatchState};
use crate::mutants::{Mutant, broken};
use crate::requests::responses::Refusal;
use crate::shard::{Subscription, SubscriptionId};

/// The lists that this node notifies, and what it knows of all lists of all groups.
#[derive(Debug, Default)]
pub(crate) struct Lists {
    lists: BTreeMap<SubscriptionId, List>,
    index: WatchIndex,
    /// The lists that name the list of a tenant or a department, by the hash of its domain.
    of_catalogue: BTreeSet<(u64, SubscriptionId)>,
    stored: StoredLists,
    pub watchers: ListWatchers,
    groups: Groups,
    questions: Questions,
    turns: Turns,
    timers: BTreeSet<(Instant, SubscriptionId)>,
    /// The subscriptions whose watchers may lack something, until [`Self::next_woken`].
    woken: BTreeSet<SubscriptionId>,
    /// The lists that are made again from the catalogue, a few with each tick.
    outdated: BTreeSet<SubscriptionId>,
    generations: u64,
}

/// The number of a watch in its list.
type Place = u16;

const SOURCE: Place = Place::MAX;
/// The entries of outdated lists that one tick reads.
const EXPANDED_PER_TICK: usize = 4_000;
/// How long a full state waits for billing and the other groups. Watches that are still unknown follow later.
const MAX_WAIT: Duration = Duration::from_secs(2);
/// How long the first full state after a takeover waits for the other groups. A full state clears the lamps that it lacks.
const MAX_TAKEOVER_WAIT: Duration = Duration::from_secs(8);

#[derive(Debug)]
struct List {
    subscription: Arc<Subscription>,
    /// Changes with the places of the watches, so that late answers are recognised.
    generation: u64,
    watches: Vec<Watch>,
    sources: Vec<PresentityKey>,
    /// The aliases of the watcher, from billing's last answer.
    addresses: Vec<PresentityKey>,
    rights: rights::Progress,
    stale: BTreeSet<Place>,
    /// The watches for whose state another group was asked.
    awaited: BTreeSet<Place>,
    fresh: BTreeMap<Place, Fresh>,
    /// While the next NOTIFY is to have the full state: until when it waits for unknown watches.
    full_by: Option<Instant>,
    /// The end of [`MAX_TAKEOVER_WAIT`], until this owner's first NOTIFY.
    takeover_by: Option<Instant>,
    /// [`Lists::prepare`] has been called since `asks_from`.
    has_begun_to_ask: bool,
    news: News,
    /// A new owner asks other groups only when the lease of the former owner has ended. That owner may lag in this group and not in the
    /// other, and send a newer state than the answer has. The watcher would then go back in time.
    asks_from: Instant,
    /// Only a full state corrects what the watcher has: it has accepted none from this owner, or entries were removed.
    needs_full: bool,
    /// The last NOTIFY was not accepted, so a partial state may skip a version (RFC 4662 section 4.6).
    has_version_gap: bool,
    /// Entries were removed since the last [`Lists::prepare`], and may have subscriptions at peers.
    has_lost_entries: bool,
    /// The request of the watcher for which the last full state was prepared.
    asked_at: Position,
    in_flight: Option<body::InFlight>,
    /// The sum of [`Watch::sent`], which is the entity-tag (RFC 5839 section 6.5).
    tag: u64,
    /// The first version of the documents of a new watch. No watch has used it.
    next_version: u32,
}

#[derive(Debug)]
struct Watch {
    entry: Listed,
    decision: Option<Decision>,
    /// The hash of what the watcher was sent since the last full state began; 0: nothing.
    sent: u64,
    /// The version of the next document.
    version: u32,
}

/// What has happened since this node owns a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum News {
    Nothing,
    /// The watcher may now see something else, such as after new rules, or a new decision of billing.
    Possible,
    /// An entry has changed.
    Change,
}

/// Whether a list has a NOTIFY to send.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Readiness {
    Unchanged,
    /// The list is woken when the answers that it waits for have arrived, or the wait has ended.
    Waiting,
    Ready,
}

impl Lists {
    pub fn new(env: &Environment) -> Lists {
        Lists { groups: Groups::new(env), ..Lists::default() }
    }

    /// Returns whether this is the address of a list: a list for everybody, a list that the watcher made for itself, or that of a
    /// department or a tenant.
    pub fn is_list(&self, env: &Environment, address: &str, watcher: &str) -> bool {
        self.stored.has(address, watcher) || env.tenancy.list(address, watcher, 1).is_some()
    }

    /// Refuses the list of a department or a tenant with too many people.
    pub fn check_length(
        &self,
        env: &Environment,
        address: &PresentityKey,
        watcher: &str,
    ) -> Result<(), Refusal> {
        let people = env
            .tenancy
            .list(address.as_str(), watcher, usize::MAX)
            .filter(|_| !self.stored.has(address.as_str(), watcher));
        match (people.map_or(0, |people| people.len()), env.config.limits.list_entries.min(MAX_ENTRIES)) {
            (count, max) if count > max => Err(Refusal::ListTooLong { count, max }),
            _ => Ok(()),
        }
    }

    pub fn stored_addresses(&self) -> Vec<PresentityKey> {
        self.stored.addresses().cloned().collect()
    }

    /// Notes the lists whose entries or names may differ in a new catalogue.
    pub fn handle_catalogue(&mut self, tenancy: &Tenancy, news: &CatalogueNews, tenants: &TenantChanges) {
        if tenants.concerns_all || news.concerns_all && news.people.is_empty() {
            return self.outdated.extend(self.lists.keys());
        }
        if !tenants.concerned.is_empty() {
            self.outdated.extend(self.with_users_in(&tenants.concerned));
        }
        let of_people: BTreeSet<_> =
            news.people.iter().filter_map(|key| tenancy.tenant_of(key.domain())).collect();
        for domain in of_people.into_iter().flat_map(|tenant| tenancy.domains_of(tenant)) {
            let hash = placement::hash(domain.as_bytes());
            let lists = self.of_catalogue.range((hash, SubscriptionId(0))..=(hash, SubscriptionId(u64::MAX)));
            self.outdated.extend(lists.map(|(_, id)| *id));
        }
        for key in &news.people {
            self.outdated.extend(self.index.watches_of(key).into_iter().map(|(id, _)| id));
        }
    }

    /// Returns the lists whose sources or entries are in some domains.
    pub fn with_users_in(&self, domains: &BTreeSet<String>) -> BTreeSet<SubscriptionId> {
        domains.iter().flat_map(|domain| self.index.lists_in(domain)).collect()
    }

    /// Adds a list, or takes the record of a known list after a request or a new epoch. `first_version` is that of the
    /// documents in a new list.
    pub fn own(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        subscription: &Arc<Subscription>,
        first_version: u32,
    ) {
        let Some(list) = self.lists.get_mut(&id) else {
            let takeover_by = (subscription.epoch > 1).then(|| cx.now.monotonic + MAX_TAKEOVER_WAIT);
            let asks_from = takeover_by.map_or(Instant(0), |_| cx.now.monotonic + cx.config.former_lease);
            self.lists.insert(
                id,
                List { takeover_by, asks_from, ..List::new(subscription.clone(), first_version) },
            );
            return self.expand(cx, id);
        };
        let before = std::mem::replace(&mut list.subscription, subscription.clone());
        if !before.dialog.has_list_of(&subscription.dialog) {
            self.expand(cx, id);
        }
        if before.dialog.numbers.cseq != subscription.dialog.numbers.cseq {
            // A refresh authorises every watch again.
            self.authorise_all(cx, id);
        }
    }

    pub fn disown(&mut self, id: SubscriptionId) {
        if let Some(list) = self.lists.remove(&id) {
            list.keys(id).for_each(|key| self.index.remove(key));
            list.catalogue_keys(id).for_each(|key| _ = self.of_catalogue.remove(&key));
        }
    }

    /// Returns a subscription for which [`Self::prepare`] or the composing of its watchers may have a new result.
    pub fn next_woken(&mut self) -> Option<SubscriptionId> {
        self.woken.pop_first()
    }

    pub(super) fn news(&self, id: SubscriptionId) -> News {
        self.lists.get(&id).map_or(News::Nothing, |list| list.news)
    }

    /// Handles a change of a presentity of this group, or of its rules.
    pub fn handle_change(&mut self, cx: &mut Context<'_>, key: &PresentityKey) {
        if !broken(Mutant::GroupsSilent) {
            cx.outbox.publish(|| FeedUpdate::Changed(key.clone()));
        }
        self.mark_presentity(key);
    }

    /// Reads the state of one watch again, of a list or of a plain subscription.
    pub fn mark_entry(&mut self, id: SubscriptionId, key: &PresentityKey) {
        let places = self.index.places(key, id);
        if let Some(list) = self.lists.get_mut(&id) {
            list.news = News::Change;
            places.for_each(|place| list.mark(place));
        }
        self.woken.insert(id);
    }

    /// Reads the state of all watches of a list again.
    pub fn mark_all(&mut self, id: SubscriptionId) {
        if let Some(list) = self.lists.get_mut(&id) {
            list.places().for_each(|place| list.mark(place));
            self.woken.insert(id);
        }
    }

    pub fn needs_ticks(&self) -> bool {
        !self.outdated.is_empty() || !self.timers.is_empty()
    }

    /// Runs the timers of the lists.
    pub fn tick(&mut self, cx: &mut Context<'_>) {
        self.tick_questions(cx);
        let mut entries = 0;
        while let Some(id) = (entries < EXPANDED_PER_TICK).then(|| self.outdated.pop_first()).flatten() {
            self.expand(cx, id);
            entries += self.lists.get(&id).map_or(0, |list| list.watches.len());
        }
        let later = self.timers.split_off(&(Instant(cx.now.monotonic.0 + 1), SubscriptionId(0)));
        for (_, id) in std::mem::replace(&mut self.timers, later) {
            self.continue_rights(cx, id);
            if self.lists.get(&id).is_some_and(|list| list.full_by.is_some()) {
                self.woken.insert(id);
            }
        }
    }

    /// Reads the state of the stale watches. Call it while no NOTIFY of the list is in flight. `is_due`: a NOTIFY is to be sent
    /// even without a change.
    pub(in crate::notifier) fn prepare(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut PeerWatches,
        id: SubscriptionId,
        is_due: bool,
    ) -> Readiness {
        let Some(list) = self.lists.get_mut(&id) else { return Readiness::Unchanged };
        if std::mem::take(&mut list.rights.is_unconfirmed) {
            // Wake the list again, so that cached answers apply before its NOTIFY. The NOTIFY does not wait for billing.
            self.authorise_all(cx, id);
            self.woken.insert(id);
            return Readiness::Waiting;
        }
        // The waits count from the questions to other groups and peers, which are asked only below. A postponed list would otherwise
        // outlast its waits, and its full state would clear their lamps.
        if !list.has_begun_to_ask {
            list.has_begun_to_ask = cx.now.monotonic >= list.asks_from;
            list.full_by = list.full_by.map(|_| cx.now.monotonic + MAX_WAIT);
            list.takeover_by = list.takeover_by.map(|_| cx.now.monotonic + MAX_TAKEOVER_WAIT);
            self.timers.extend([list.full_by, list.takeover_by].into_iter().flatten().map(|by| (by, id)));
        }
        let lost = list.in_flight.take();
        if std::mem::take(&mut list.has_lost_entries) {
            peers.retain(id, |user| self.index.places(user, id).next().is_some());
        }

        list.needs_full |= lost.as_ref().is_some_and(|lost| lost.was_needed);
        list.has_version_gap |= lost.is_some();
        let is_asked = is_due && list.asked_at != list.subscription.asked_at;
        let is_first_change = list.needs_full && list.full_by.is_none() && !list.fresh.is_empty();
        if lost.is_some() || is_asked || is_first_change {
            list.asked_at = list.subscription.asked_at;
            self.timers.insert((list.begin_full(cx.now.monotonic), id));
        }
        let mut elsewhere = Vec::new();
        for place in std::mem::take(&mut list.stale) {
            let Some(Decision { main, billing, .. }) = list.watches[usize::from(place)].decision.clone()
            else {
                continue;
            };
            let is_awaited = list.awaited.contains(&place);
            if is_awaited {
                // The answer may be about a former owner of the address.
                list.stale.insert(place);
            } else if cx.config.peer_of(main.domain()).is_some() {
                let state = match watch::state(
                    cx,
                    &list.subscription.dialog,
                    &list.addresses,
                    main.as_str(),
                    billing,
                ) {
                    WatchState::Active(_) => peers.state(cx, id, &list.subscription.dialog, &main),
                    withheld => {
                        peers.remove(&(id, main));
                        Some(withheld)
                    }
                };
                state.into_iter().for_each(|state| list.set_state(place, state));
            } else if cx.env.holds(&main) {
                let state =
                    watch::state(cx, &list.subscription.dialog, &list.addresses, main.as_str(), billing);
                list.set_state(place, state);
            } else if cx.now.monotonic < list.asks_from {
                list.stale.insert(place);
                self.timers.insert((list.asks_from, id));
            } else {
                list.awaited.insert(place);
                elsewhere.push((place, main, billing));
            }
        }
        if !elsewhere.is_empty() {
            let subscription = list.subscription.clone();
            // Billing may not have answered this owner yet, and the other group may lack the copies.
            let copied = cx.shard.aliases(subscription.dialog.watcher());
            let addresses = list
                .addresses
                .iter()
                .chain(copied.filter(|copy| !list.addresses.contains(copy)))
                .cloned()
                .collect();
            let needs_read = elsewhere.iter().any(|(place, ..)| list.watches[usize::from(*place)].sent == 0);
            let question = WatchQuestion {
                id,
                generation: list.generation,
                subscription,
                addresses,
                needs_read,
                watches: Vec::new(),
            };
            self.questions.ask(cx, &question, elsewhere);
        }
        let for_groups = list.takeover_by.filter(|_| !list.awaited.is_empty() || !self.groups.have_started());
        match list.full_by.map(|by| for_groups.map_or(by, |later| later.max(by))) {
            Some(by) if cx.now.monotonic < by && !(list.is_known() && self.groups.have_started()) => {
                Readiness::Waiting
            }
            None if list.needs_full && !list.fresh.is_empty() => self.prepare(cx, peers, id, is_due),
            None if list.fresh.is_empty() && !is_due => Readiness::Unchanged,
            _ => Readiness::Ready,
        }
    }

    /// Makes the watches of a list from its entries. A watch that stays keeps its decision and its versions.
    fn expand(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        let Some(list) = self.lists.get_mut(&id) else { return };
        let (entries, sources) = self.stored.expand(cx, &list.subscription.dialog);
        let is_new = list.generation == 0;
        if !is_new && sources == list.sources && list.watches.iter().map(|watch| &watch.entry).eq(&entries) {
            return;
        }
        list.keys(id).for_each(|key| self.index.remove(key));
        list.catalogue_keys(id).for_each(|key| _ = self.of_catalogue.remove(&key));
        let by_uri = |watch: Watch| (watch.entry.uri(), watch);
        let mut before: BTreeMap<_, _> = std::mem::take(&mut list.watches).into_iter().map(by_uri).collect();
        list.watches.reserve_exact(entries.len());
        let recorded = list.subscription.dialog.watches().len();
        list.rights.is_unconfirmed |= is_new && recorded > 0;
        // The former owner may have missed the removal of an entry. An added entry brings news with its decision.
        if !is_new || recorded != entries.len() {
            list.news = list.news.max(News::Possible);
        }
        for entry in entries {
            let (decision, version) = match before.remove(&entry.uri()) {
                Some(watch) => (watch.decision, watch.version),
                None => (
                    list.subscription.dialog.watch(entry.key.as_str()).filter(|_| is_new).map(Decision::of),
                    list.next_version,
                ),
            };
            list.watches.push(Watch { entry, decision, sent: 0, version });
        }
        self.generations += 1;
        (list.generation, list.sources) = (self.generations, sources);
        list.needs_full |= !before.is_empty();
        list.has_lost_entries |= !before.is_empty();
        if let Some(sent) = &mut list.in_flight {
            sent.partial = None;
        }
        list.stale.clear();
        list.awaited.clear();
        list.fresh.clear();
        list.keys(id).for_each(|key| self.index.insert(key));
        self.of_catalogue.extend(list.catalogue_keys(id));
        self.timers.insert((list.begin_full(cx.now.monotonic), id));
        self.woken.insert(id);
        self.restart_rights(cx, id);
    }

    fn mark_presentity(&mut self, key: &PresentityKey) {
        for (id, place) in self.index.watches_of(key) {
            let Some(list) = self.lists.get_mut(&id).filter(|_| place != SOURCE) else { continue };
            list.news = News::Change;
            // An answer that arrives after the report of a change includes that change.
            if !list.awaited.contains(&place) {
                list.mark(place);
                self.woken.insert(id);
            }
        }
    }
}

impl List {
    fn new(subscription: Arc<Subscription>, next_version: u32) -> List {
        List {
            asked_at: subscription.asked_at,
            subscription,
            generation: 0,
            watches: Vec::new(),
            sources: Vec::new(),
            addresses: Vec::new(),
            rights: rights::Progress::default(),
            stale: BTreeSet::new(),
            awaited: BTreeSet::new(),
            fresh: BTreeMap::new(),
            full_by: None,
            takeover_by: None,
            has_begun_to_ask: false,
            news: News::Nothing,
            asks_from: Instant(0),
            needs_full: true,
            has_version_gap: false,
            has_lost_entries: false,
            in_flight: None,
            tag: 0,
            next_version,
        }
    }

    fn places(&self) -> std::ops::Range<Place> {
        0..self.watches.len() as Place
    }

    /// Returns the keys of this list in [`Lists::index`].
    fn keys(&self, id: SubscriptionId) -> impl Iterator<Item = (PresentityKey, SubscriptionId, Place)> {
        let of_watches = self.places().zip(&self.watches).flat_map(move |(place, watch)| {
            let main = watch
                .decision
                .as_ref()
                .map(|decision| &decision.main)
                .filter(|main| **main != watch.entry.key);
            std::iter::once(&watch.entry.key).chain(main).map(move |key| (key.clone(), id, place))
        });
        of_watches.chain(self.sources.iter().map(move |key| (key.clone(), id, SOURCE)))
    }

    /// Returns the keys in [`Lists::of_catalogue`]. An entry counts too, because a department becomes a list with its first person.
    fn catalogue_keys(&self, id: SubscriptionId) -> impl Iterator<Item = (u64, SubscriptionId)> {
        let is_list = |key: &&PresentityKey| {
            catalogue::LIST_PREFIXES.iter().any(|prefix| key.as_str().starts_with(prefix))
        };
        let keys = self.watches.iter().map(|watch| &watch.entry.key).chain(&self.sources);
        keys.filter(is_list).map(move |key| (placement::hash(key.domain().as_bytes()), id))
    }

    fn mark(&mut self, place: Place) {
        self.news = self.news.max(News::Possible);
        self.fresh.remove(&place);
        self.stale.insert(place);
    }

    /// Forgets what the watcher has. Returns until when the full state waits.
    fn begin_full(&mut self, now: Instant) -> Instant {
        self.watches.iter_mut().for_each(|watch| watch.sent = 0);
        self.tag = body::TAG_OF_NOTHING;
        let unread: Vec<_> = self
            .places()
            .filter(|place| !self.fresh.contains_key(place) && !self.awaited.contains(place))
            .collect();
        self.stale.extend(unread);
        *self.full_by.get_or_insert(now + MAX_WAIT)
    }

    /// Returns whether the state of every watch is ready for a full state.
    fn is_known(&self) -> bool {
        self.fresh.len() == self.watches.len()
    }
}

/// The places of the watches that wait for their question to billing.
type Queue = VecDeque<Place>;
