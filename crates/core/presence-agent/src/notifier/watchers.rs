//! The watchers of a presentity, for the API and for watcherinfo (RFC 3857). An entry of a list is a watcher with a state of its
//! own, whichever group and manager have the list. The API also asks the reverse: what a user watches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use placement::PresentityKey;
use presence::compositor::{Composed, View};
use presence::package::{EventState, ListedWatcher, Package};
use proto::v1;

use super::Notifier;
use crate::api::{ExplainedSubscription, WatcherState};
use crate::context::Context;
use crate::environment::Environment;
use crate::shard::{Dialog, Ended, Subscription, SubscriptionId, WatcherStatus};
use crate::values::next_hop::NextHop;

/// The watches of all lists whose presentities belong to this group.
#[derive(Debug, Default)]
pub(crate) struct ListWatchers {
    /// The live subscriptions to lists of this group, and those of other groups that have a watch here. Each with the main addresses of
    /// these watches.
    lists: BTreeMap<SubscriptionId, (Arc<Subscription>, Box<[PresentityKey]>)>,
    /// Billing's decision about each watch.
    index: BTreeMap<(HashedKey, SubscriptionId), WatcherStatus>,
    /// The presentities whose lists have changed since [`Self::take_changed`].
    changed: BTreeSet<HashedKey>,
}

/// Ordered by its hash. A search among many keys would otherwise load the text of each key that it passes from memory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct HashedKey {
    hash: u64,
    key: PresentityKey,
}

/// A watch of a presentity.
struct Found<'a> {
    id: SubscriptionId,
    subscription: &'a Subscription,
    is_pending: bool,
}

impl HashedKey {
    fn of(key: &PresentityKey) -> HashedKey {
        HashedKey { hash: placement::hash(key.as_str().as_bytes()), key: key.clone() }
    }
}

impl ListWatchers {
    pub fn has(&self, id: SubscriptionId) -> bool {
        self.lists.contains_key(&id)
    }

    pub fn subscriptions(&self) -> impl Iterator<Item = (SubscriptionId, &Arc<Subscription>)> {
        self.lists.iter().map(|(id, (subscription, _))| (*id, subscription))
    }

    pub fn lists(&self) -> impl Iterator<Item = SubscriptionId> {
        self.lists.keys().copied()
    }

    pub fn lists_of(&self, key: &PresentityKey) -> Vec<SubscriptionId> {
        self.of(key).map(|(id, ..)| id).collect()
    }

    /// Returns the presentities whose lists have changed, or with `wants_all` all in lists, each with whether it is in a list.
    pub fn take_changed(&mut self, wants_all: bool) -> Vec<(PresentityKey, bool)> {
        let mut keys = std::mem::take(&mut self.changed);
        if wants_all {
            keys.extend(self.index.keys().map(|(key, _)| key.clone()));
        }
        keys.into_iter().map(|HashedKey { key, .. }| (key.clone(), self.of(&key).next().is_some())).collect()
    }

    /// Takes the record of a subscription, `None` if it has ended. Returns the presentities whose watchers have changed.
    pub fn set(
        &mut self,
        env: &Environment,
        id: SubscriptionId,
        subscription: Option<Arc<Subscription>>,
    ) -> Vec<PresentityKey> {
        let (known, before) = self.lists.remove(&id).unzip();
        let before = before.unwrap_or_default();
        let mut watches = BTreeMap::new();
        if let Some(subscription) = &subscription {
            let is_same = |known: Arc<Subscription>| {
                known.is_pending() == subscription.is_pending()
                    && known.dialog.has_watches_of(&subscription.dialog)
            };
            if known.is_some_and(is_same) {
                self.lists.insert(id, (subscription.clone(), before));
                return Vec::new();
            }
            let recorded = subscription.dialog.watches().iter().map(|watch| {
                (
                    PresentityKey::restored(if watch.main.is_empty() { &watch.entry } else { &watch.main }),
                    watch.billing().into(),
                )
            });
            let here =
                recorded.filter(|(key, billing)| *billing != WatcherStatus::Rejected && env.holds(key));
            watches.extend(here.map(|(key, billing)| {
                (key, if subscription.is_pending() { WatcherStatus::Pending } else { billing })
            }));
        }
        let mut changed: Vec<_> = before.into_iter().filter(|key| !watches.contains_key(key)).collect();
        changed.iter().for_each(|key| _ = self.index.remove(&(HashedKey::of(key), id)));
        for (key, billing) in &watches {
            if self.index.insert((HashedKey::of(key), id), *billing) != Some(*billing) {
                changed.push(key.clone());
            }
        }
        self.changed.extend(changed.iter().map(HashedKey::of));
        // Without this condition each agent would hold the lists of the whole cluster. Its own lists are needed for its feed.
        let is_needed = !watches.is_empty() || env.slots.group_of(id.slot()) == env.config.group;
        if let Some(subscription) = subscription.filter(|_| is_needed) {
            self.lists.insert(id, (subscription, watches.into_keys().collect()));
        }
        changed
    }

    /// Returns the lists with this presentity, and billing's decision about it in each.
    fn of(
        &self,
        key: &PresentityKey,
    ) -> impl Iterator<Item = (SubscriptionId, &Subscription, WatcherStatus)> {
        let key = HashedKey::of(key);
        let found = self.index.range((key.clone(), SubscriptionId(0))..=(key, SubscriptionId(u64::MAX)));
        found.filter_map(|((_, id), billing)| Some((*id, &*self.lists.get(id)?.0, *billing)))
    }
}

impl Notifier {
    /// Returns the live watches of a presentity.
    pub fn watchers(&self, cx: &mut Context<'_>, key: &PresentityKey) -> Vec<WatcherState> {
        let live = self.watches(cx, key).into_iter().filter(|found| found.subscription.ended.is_none());
        let state = |Found { subscription, is_pending, .. }| WatcherState {
            watcher: subscription.dialog.watcher().to_owned(),
            event: subscription.dialog.event().to_owned(),
            pending: is_pending,
            seconds_left: subscription.expires_at.seconds_after(cx.now.log),
            owner: subscription.owner,
            call_id: subscription.dialog.call_id().to_owned(),
            tenant: subscription.dialog.tenant().to_owned(),
        };
        live.map(state).collect()
    }

    /// Returns the live subscriptions with which a watcher watches a package of a presentity.
    pub fn explain(
        &self,
        cx: &mut Context<'_>,
        watcher: &PresentityKey,
        presentity: &PresentityKey,
        package: &Package,
    ) -> Vec<ExplainedSubscription> {
        let is_meant = |Found { subscription: Subscription { dialog, ended, .. }, .. }: &Found<'_>| {
            ended.is_none() && (dialog.watcher(), dialog.event()) == (watcher.as_str(), package.name)
        };
        let meant = self.watches(cx, presentity).into_iter().filter(is_meant);
        let explained = |Found { id, subscription, is_pending }| ExplainedSubscription {
            id,
            state: if is_pending { "pending" } else { "active" }.into(),
            owner: subscription.owner,
            seconds_left: subscription.expires_at.seconds_after(cx.now.log),
            call_id: subscription.dialog.call_id().to_owned(),
            last_notify: self.last_notify(id),
            is_list: subscription.dialog.is_list(),
        };
        meant.map(explained).collect()
    }

    pub fn last_notify(&self, id: SubscriptionId) -> String {
        self.deliveries.last_notify(id).unwrap_or_default()
    }

    /// Returns the live subscriptions of a user in this group, at all owners, without the names of the owners.
    pub fn subscriptions_of(&self, cx: &Context<'_>, user: &PresentityKey) -> Vec<v1::UserSubscription> {
        let ids = cx.shard.subscriptions_of(user.as_str());
        ids.filter_map(|id| self.user_subscription(cx, id)).collect()
    }

    fn user_subscription(&self, cx: &Context<'_>, id: SubscriptionId) -> Option<v1::UserSubscription> {
        let subscription = cx.shard.subscription(id)?;
        let dialog = &subscription.dialog;
        let flow = dialog.flow();
        Some(v1::UserSubscription {
            id: id.0,
            presentity: dialog.address().uri(),
            event: dialog.event().to_owned(),
            is_list: dialog.is_list(),
            state: if subscription.is_pending() { "pending" } else { "active" }.to_owned(),
            expires: subscription.expires_at.seconds_after(cx.now.log),
            call_id: dialog.call_id().to_owned(),
            owner: subscription.owner.0,
            owner_name: String::new(),
            contact: dialog.remote_target().to_owned(),
            address: flow.map(|flow| flow.remote.to_string()).unwrap_or_default(),
            transport: flow.map(|flow| flow.transport.to_string()).unwrap_or_default(),
            dispatcher: NextHop::of(dialog).map(|hop| hop.address.to_string()).unwrap_or_default(),
            delivery: self.deliveries.describe(id, cx.now.monotonic),
        })
    }

    /// Composes the watcherinfo document for a subscription to it.
    pub(super) fn watcher_info(&self, cx: &mut Context<'_>, dialog: &Dialog) -> Composed {
        let key = PresentityKey::restored(dialog.presentity());
        let package = dialog.package();
        let mut found = self.watches(cx, &key);
        found.retain(|found| package.reports_on == Some(found.subscription.dialog.event()));
        let live = found.iter().filter(|found| found.subscription.ended.is_none());
        let mut named: BTreeSet<_> = live.map(|found| found.subscription.dialog.watcher()).collect();
        // A watcher stops waiting when it subscribes again, or a rule decides (RFC 3857 section 4.7.1).
        found.retain(|Found { subscription, .. }| {
            let watcher = subscription.dialog.watcher();
            let package = subscription.dialog.package();
            !subscription.is_waiting()
                || named.insert(watcher)
                    && cx.gate.subscription_state(watcher, key.as_str(), package, WatcherStatus::Pending)
                        == WatcherStatus::Pending
        });
        let watchers = found.into_iter().map(|Found { id, subscription, is_pending }| ListedWatcher {
            id: id.to_string(),
            uri: PresentityKey::restored(subscription.dialog.watcher()).uri(),
            is_pending,
            ended: subscription.ended.map(Ended::as_str),
        });
        package.compose(
            View::Watcher,
            &EventState { entity: &key.uri(), watchers: watchers.collect(), ..EventState::default() },
        )
    }

    /// Returns the watches of a presentity, including the plain subscriptions that have ended lately.
    fn watches<'a, 'c: 'a>(&'a self, cx: &mut Context<'c>, key: &PresentityKey) -> Vec<Found<'a>> {
        let shard = cx.shard;
        let ids = shard.presentity(key).into_iter().flat_map(|presentity| &presentity.watchers);
        let plain = ids.filter_map(|id| {
            Some((*id, shard.subscription(*id).filter(|subscription| !subscription.dialog.is_list())?))
        });
        let plain =
            plain.map(|(id, subscription)| Found { id, subscription, is_pending: subscription.is_pending() });
        let listed = self.lists.watchers.of(key).filter_map(|(id, subscription, billing)| {
            let dialog = &subscription.dialog;
            let state = cx.gate.subscription_state(dialog.watcher(), key.as_str(), dialog.package(), billing);
            let is_pending = state == WatcherStatus::Pending || subscription.is_pending();
            (state != WatcherStatus::Rejected).then_some(Found { id, subscription, is_pending })
        });
        plain.chain(listed).collect()
    }
}
