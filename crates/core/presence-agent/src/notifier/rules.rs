//! Applies changed rules to the subscriptions that this node owns.

use std::ops::Bound;

use placement::PresentityKey;

use super::Notifier;
use crate::context::Context;
use crate::exchange::FeedUpdate;
use crate::shard::{SubscriptionId, WatcherStatus};

/// Subscriptions to which the changed rules of a domain are applied in one step; there are ten steps a second.
const WALK_PER_STEP: usize = 2_000;

impl Notifier {
    /// Applies the changed rules of a presentity or a domain to the watchers.
    pub fn handle_rules(&mut self, cx: &mut Context<'_>, key: &PresentityKey) {
        if key.is_domain() {
            return self.handle_domain_rules(cx);
        }
        for &id in cx.shard.presentity(key).into_iter().flat_map(|presentity| &presentity.watchers) {
            if self.deliveries.has(id) {
                self.apply_rules(cx, id, true);
            }
        }
        self.lists.handle_change(cx, key);
        self.request_rechecks();
    }

    /// Applies the changed rules of any domain to all watchers.
    pub fn handle_domain_rules(&mut self, cx: &mut Context<'_>) {
        self.rules_walk = Some(Bound::Unbounded);
        cx.outbox.publish(|| FeedUpdate::AllChanged);
        cx.outbox.tick_now();
    }

    /// Applies the rules again to the subscriptions of a user whose aliases have changed.
    pub fn handle_addresses(&mut self, cx: &mut Context<'_>, watcher: &PresentityKey) {
        cx.outbox.publish(|| FeedUpdate::AliasesChanged(watcher.clone()));
        cx.outbox.publish(|| FeedUpdate::HasAliases);
        for id in cx.shard.subscriptions_of(watcher.as_str()) {
            if self.deliveries.has(id) {
                self.apply_rules(cx, id, true);
                self.lists.mark_all(id);
            }
        }
    }

    /// Applies rules that began or ended, and those of a domain to some more subscriptions.
    pub(super) fn run_rules(&mut self, cx: &mut Context<'_>) {
        for key in cx.gate.take_due_rules() {
            self.handle_rules(cx, &key);
        }
        let Some(from) = self.rules_walk.take_if(|_| !lacks_rules(cx)) else { return };
        let next: Vec<_> = self.deliveries.ids_from(from).take(WALK_PER_STEP).collect();
        self.rules_walk = next.last().map(|last| Bound::Excluded(*last));
        for id in next {
            self.apply_rules(cx, id, true);
            self.lists.mark_all(id);
        }
    }

    /// Applies the rules to a subscription of this node. `have_changed`: the watcher may see more or less than before.
    pub(super) fn apply_rules(&mut self, cx: &mut Context<'_>, id: SubscriptionId, have_changed: bool) {
        if lacks_rules(cx) {
            return;
        }
        let subscription = cx.shard.live_subscription(id).filter(|stored| !stored.dialog.is_list());
        let Some(subscription) = subscription else { return };
        let dialog = &subscription.dialog;
        let is_pending = subscription.is_pending();
        let watcher = dialog.watcher();
        let presentity = dialog.presentity();
        match cx.gate.subscription_state(watcher, presentity, dialog.package(), subscription.state()) {
            // A walk for new rules would otherwise end thousands of them in one step.
            WatcherStatus::Rejected if self.ends_by_suspension(cx, id, dialog) => {
                self.rechecks.add(id, watcher)
            }
            WatcherStatus::Rejected => {
                self.propose_subscription_state(cx, id, WatcherStatus::Rejected, "the rules have changed")
            }
            WatcherStatus::Pending if !is_pending => {
                self.propose_subscription_state(cx, id, WatcherStatus::Pending, "the rules have changed")
            }
            _ if have_changed => {
                // Billing may have left the decision to the presentity, which then was made by a rule.
                if is_pending || !cx.gate.has_own_rule_for(watcher, presentity) {
                    self.rechecks.add(id, watcher);
                }
                if !is_pending {
                    self.deliveries.compare_again(id);
                }
            }
            _ => {}
        }
    }
}

/// Returns whether the group has recorded rules that this manager lacks. The old rules might reject a watcher whom the new rules allow.
/// All subscriptions are compared when the new rules arrive.
fn lacks_rules(cx: &Context<'_>) -> bool {
    cx.shard.recorded_rights().rules_version > cx.env.tenancy.catalogue.version()
}
