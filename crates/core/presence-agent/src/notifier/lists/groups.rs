//! The topic of lists, by which lists work with any number of groups.
//!
//! Each group publishes its stored lists, its subscriptions to lists, and the names of its changed presentities. So every agent knows
//! every stored list, and the watchers of its own presentities.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use catalogue::domain_of;
use placement::{GroupId, PresentityKey, Slot};

use super::rights::Decision;
use super::stored::documents_of;
use super::{Lists, SOURCE};
use crate::context::Context;
use crate::environment::Environment;
use crate::exchange::{FeedUpdate, ListDocuments};
use crate::shard::{Subscription, SubscriptionId};

/// The feeds of the other groups.
#[derive(Debug, Default)]
pub(super) struct Groups {
    /// The groups whose feed was never complete.
    starting: BTreeSet<GroupId>,
    /// The groups between `Begin` and `Complete`.
    arriving: BTreeMap<GroupId, Arrived>,
}

/// What a feed has had since it began again.
#[derive(Debug, Default)]
struct Arrived {
    lists: BTreeSet<PresentityKey>,
    subscriptions: BTreeSet<SubscriptionId>,
}

/// `None` removes the lists of an address.
type ListChanges = BTreeMap<PresentityKey, Option<Arc<ListDocuments>>>;

impl Groups {
    pub fn new(env: &Environment) -> Groups {
        let mut starting = env.slots.groups();
        starting.remove(&env.config.group);
        Groups { starting, arriving: BTreeMap::new() }
    }

    pub fn have_started(&self) -> bool {
        self.starting.is_empty()
    }
}

impl Lists {
    /// Returns the groups that have not reported their lists.
    pub fn unknown_groups(&self) -> impl Iterator<Item = GroupId> {
        self.groups.starting.iter().copied()
    }

    /// Reads the state of the watches in these groups again.
    pub fn mark_groups(&mut self, env: &Environment, groups: &[GroupId]) {
        let is_meant = |decision: &Decision| groups.contains(&env.slots.group_of(Slot::of(&decision.main)));
        for (id, list) in &mut self.lists {
            for place in list.places() {
                if list.watches[usize::from(place)].decision.as_ref().is_some_and(is_meant) {
                    list.mark(place);
                }
            }
            self.woken.insert(*id);
        }
    }

    /// Reads all lists of this group, after a start or a snapshot. Reads all presentities.
    pub fn scan(&mut self, cx: &mut Context<'_>) {
        let known = self.stored.keys().filter(|key| cx.env.holds(key)).map(|key| (key.clone(), None));
        let stored = cx
            .shard
            .presentities()
            .filter_map(|(key, state)| Some((key.clone(), Some(documents_of(state)?))));
        self.set_stored(cx, known.chain(stored).collect());
        let known = self.watchers.lists().filter(|id| cx.env.slots.group_of(id.slot()) == cx.config.group);
        let ids: BTreeSet<_> = known.chain(cx.shard.list_subscriptions()).collect();
        let mut lists: Vec<_> = ids.into_iter().map(|id| (id, live_list(cx, id))).collect();
        // The lists of one customer have the same entries, whose part of the index then stays in the CPU cache.
        lists.sort_by_cached_key(|(_, list)| {
            list.as_ref().map(|list| placement::hash(domain_of(list.dialog.watcher()).as_bytes()))
        });
        for (id, list) in lists {
            self.set_subscription(cx, id, list);
        }
    }

    /// Returns the whole topic. Call it after the scan.
    pub fn begin_feed(&mut self, env: &Environment) -> impl Iterator<Item = FeedUpdate> {
        self.questions.read_first();
        let stored = self.stored.iter().filter(|(key, _)| env.holds(key));
        let subscriptions =
            self.watchers.subscriptions().filter(|(id, _)| env.slots.group_of(id.slot()) == env.config.group);
        stored
            .map(|(key, lists)| FeedUpdate::Lists(key.clone(), Some(lists.clone())))
            .chain(subscriptions.map(|(id, record)| FeedUpdate::ListSubscription(id, Some(record.clone()))))
    }

    /// Handles a change of the lists that this group stores under an address, or of the user who has the address.
    pub fn handle_stored(&mut self, cx: &mut Context<'_>, key: &PresentityKey) {
        let lists = cx.shard.presentity(key).and_then(documents_of);
        cx.outbox.publish(|| FeedUpdate::Lists(key.clone(), lists.clone()));
        self.set_stored(cx, ListChanges::from([(key.clone(), lists)]));
    }

    /// Handles a changed or removed record of a subscription to a list in this group, whichever manager owns it.
    pub fn share_subscription(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        let live = live_list(cx, id);
        cx.outbox.publish(|| FeedUpdate::ListSubscription(id, live.clone()));
        self.set_subscription(cx, id, live);
    }

    /// Takes the updates about lists from a piece of another group's feed.
    pub fn handle_feed(&mut self, cx: &mut Context<'_>, source: GroupId, piece: &[FeedUpdate]) {
        // After a split, a late update of the parent would replace a newer update of the child.
        let slots = &cx.env.slots;
        let is_of_source = |slot| slots.group_of(slot) == source;
        // Collected, so that a list with many inner lists is expanded once.
        let mut lists = ListChanges::new();
        let mut subscriptions = BTreeMap::new();
        for update in piece {
            match update {
                FeedUpdate::Begin => _ = self.groups.arriving.insert(source, Arrived::default()),
                FeedUpdate::Lists(key, documents) if is_of_source(Slot::of(key)) => {
                    let is_repeated = self
                        .groups
                        .arriving
                        .get_mut(&source)
                        .is_some_and(|arrived| arrived.lists.insert(key.clone()));
                    // Any other update without a difference means that the address has another user.
                    if !(is_repeated && documents.is_some() && self.stored.get(key) == documents.as_ref()) {
                        lists.insert(key.clone(), documents.clone());
                    }
                }
                FeedUpdate::ListSubscription(id, subscription) if is_of_source(id.slot()) => {
                    if let Some(arrived) = self.groups.arriving.get_mut(&source) {
                        arrived.subscriptions.insert(*id);
                    }
                    subscriptions.insert(*id, subscription.clone());
                }
                FeedUpdate::Changed(key) => self.mark_presentity(key),
                FeedUpdate::AllChanged => self.mark_groups(cx.env, &[source]),
                FeedUpdate::AliasesChanged(watcher) => {
                    cx.shard.subscriptions_of(watcher.as_str()).for_each(|id| self.mark_all(id));
                }
                FeedUpdate::Complete { slots, .. } => {
                    let Some(arrived) = self.groups.arriving.remove(&source) else { continue };
                    let is_covered = |slot| is_of_source(slot) && slots.contains(&slot);
                    let gone = self
                        .stored
                        .keys()
                        .filter(|key| is_covered(Slot::of(key)) && !arrived.lists.contains(*key));
                    lists.extend(gone.map(|key| (key.clone(), None)));
                    let ended = self
                        .watchers
                        .lists()
                        .filter(|id| is_covered(id.slot()) && !arrived.subscriptions.contains(id));
                    subscriptions.extend(ended.map(|id| (id, None)));
                    self.handle_complete(cx, source);
                }
                _ => {}
            }
        }
        self.set_stored(cx, lists);
        for (id, subscription) in subscriptions {
            self.set_subscription(cx, id, subscription);
        }
    }

    fn handle_complete(&mut self, cx: &Context<'_>, source: GroupId) {
        if self.groups.starting.remove(&source) && self.groups.have_started() {
            self.timers.extend(self.lists.keys().map(|id| (cx.now.monotonic, *id)));
        }
        self.ask_group_again(source);
        self.mark_groups(cx.env, &[source]);
    }

    fn set_stored(&mut self, cx: &mut Context<'_>, stored: ListChanges) {
        let mut changed = BTreeSet::new();
        for (key, stored) in stored {
            for (id, place) in self.index.watches_of(&key) {
                changed.insert(id);
                if place != SOURCE {
                    self.authorise(cx, id, place);
                }
            }
            self.stored.set(key, stored);
        }
        changed.into_iter().for_each(|id| self.expand(cx, id));
    }

    fn set_subscription(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        subscription: Option<Arc<Subscription>>,
    ) {
        for key in self.watchers.set(cx.env, id, subscription) {
            self.woken.extend(cx.shard.watcher_info_subscriptions(&key));
        }
    }
}

fn live_list(cx: &Context<'_>, id: SubscriptionId) -> Option<Arc<Subscription>> {
    cx.shard.live_subscription(id).filter(|subscription| subscription.dialog.is_list()).cloned()
}

#[cfg(test)]
mod tests {
    use proto::v1;

    use super::*;
    use crate::agent::testing::{Manager, config};
    use crate::config::AgentConfig;
    use crate::exchange::FeedUpdate::{Begin, Complete};
    use crate::shard::WatcherStatus;

    #[test]
    fn a_feed_that_begins_again_removes_what_it_lacks_when_it_is_complete_and_only_in_its_own_slots() {
        let moved = [("a", 2), ("b", 2), ("c", 3)].map(|(name, group)| (Slot::of_text(name), GroupId(group)));
        let config =
            AgentConfig { initial_slots: config(true).initial_slots.with_moved(moved), ..config(true) };
        let mut lists = Lists::new(&Environment::new(config.clone()));
        let mut manager = Manager::start(config, None);
        let mut known_after = |group, piece: &[FeedUpdate]| {
            manager.with_context(|cx| lists.handle_feed(cx, GroupId(group), piece));
            lists.stored.keys().map(PresentityKey::as_str).collect::<String>()
        };
        let list = |name| FeedUpdate::Lists(PresentityKey::restored(name), Some(Arc::default()));

        assert_eq!(known_after(2, &[list("a"), list("b"), list("c")]), "ab");
        assert_eq!(known_after(3, &[list("c")]), "abc");
        assert_eq!(known_after(2, &[Begin, list("b")]), "abc");
        assert_eq!(known_after(2, &[Complete { slots: Arc::new(Slot::all().collect()), child: None }]), "bc");
    }

    #[test]
    fn an_agent_keeps_the_subscription_of_another_group_only_while_it_has_a_watch_here() {
        let id = SubscriptionId(0);
        let moved = [id.slot(), Slot::of_text("far@lab.test")].map(|slot| (slot, GroupId(2)));
        let config =
            AgentConfig { initial_slots: config(true).initial_slots.with_moved(moved), ..config(true) };
        let mut lists = Lists::new(&Environment::new(config.clone()));
        let mut manager = Manager::start(config, None);

        let kept = ["far@lab.test", "near@lab.test", "far@lab.test"].map(|entry| {
            let update = FeedUpdate::ListSubscription(id, Some(list_of(entry)));
            manager.with_context(|cx| lists.handle_feed(cx, GroupId(2), &[update]));
            lists.watchers.has(id)
        });

        assert_eq!(kept, [false, true, false]);
    }

    fn list_of(entry: &str) -> Arc<Subscription> {
        let billing = WatcherStatus::Active.into();
        let watches = vec![v1::Watch { entry: entry.into(), billing, ..Default::default() }];
        let request = v1::Subscribe {
            values: Some(v1::DialogValues { entries: entry.into(), ..Default::default() }),
            extensions: Some(v1::DialogExtensions { watches, ..Default::default() }),
            ..Default::default()
        };
        let record = v1::SubscriptionRecord { request: Some(request), ..Default::default() };
        Arc::new(Subscription::of_record(record).unwrap())
    }
}
