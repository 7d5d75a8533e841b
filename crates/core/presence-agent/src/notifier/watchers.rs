//! The watchers of a presentity, for the API.

use placement::PresentityKey;
use presence::package::Package;

use super::Notifier;
use crate::api::{ExplainedSubscription, WatcherState};
use crate::context::Context;
use crate::shard::{Subscription, SubscriptionId};

impl Notifier {
    /// Returns the subscriptions of a watcher to a presentity, alone or in a list.
    pub fn explain(
        &self,
        cx: &Context<'_>,
        watcher: &PresentityKey,
        presentity: &PresentityKey,
        package: &Package,
    ) -> Vec<ExplainedSubscription> {
        let subscriptions = cx.shard.subscriptions_of(watcher.as_str());
        let subscriptions = subscriptions.filter_map(|id| Some((id, cx.shard.subscription(id)?)));
        let is_about = |held: &Subscription| {
            held.dialog.event() == package.name
                && (held.presentity() == *presentity
                    || cx.shard.entries_of(&held.dialog).contains(presentity))
        };
        let subscriptions = subscriptions.filter(|(_, held)| is_about(held));
        subscriptions.map(|(id, held)| self.explained(cx, id, held)).collect()
    }

    /// Returns the live subscriptions. Ended ones are stored for another 64 s and are left out.
    pub fn watchers(&self, cx: &Context<'_>, key: &PresentityKey) -> Vec<WatcherState> {
        let watchers = cx.shard.presentity(key).into_iter().flat_map(|presentity| &presentity.watchers);
        let subscriptions = watchers.filter_map(|id| cx.shard.subscription(*id));
        subscriptions
            .filter(|subscription| subscription.ended.is_none())
            .map(|subscription| WatcherState {
                watcher: subscription.dialog.watcher().to_owned(),
                event: subscription.dialog.event().to_owned(),
                pending: subscription.is_pending(),
                seconds_left: subscription.expires_at.seconds_after(cx.now.log),
                owner: subscription.owner,
                call_id: subscription.dialog.call_id().to_owned(),
                tenant: subscription.dialog.tenant().to_owned(),
            })
            .collect()
    }

    fn explained(&self, cx: &Context<'_>, id: SubscriptionId, held: &Subscription) -> ExplainedSubscription {
        ExplainedSubscription {
            state: if held.is_pending() { "pending" } else { "active" },
            owner: held.owner,
            seconds_left: held.expires_at.seconds_after(cx.now.log),
            call_id: held.dialog.call_id().to_owned(),
            last_notify: self.deliveries.last_notify(id).unwrap_or_default(),
            is_list: !held.dialog.entries().is_empty(),
        }
    }
}
