//! Applies changed rules to the subscriptions that this node owns.

use std::collections::BTreeSet;
use std::ops::Bound;

use placement::PresentityKey;

use super::Notifier;
use crate::context::Context;
use crate::exchange::FeedUpdate;
use crate::shard::{SubscriptionId, WatcherStatus};

/// Subscriptions to which the changed rules of a domain are applied in one step; there are ten steps a second.
const WALK_PER_STEP: usize = 2_000;

/// The subscriptions to which changed rules of a domain are still to be applied.
#[derive(Debug, Default)]
pub(super) struct RulesWalk {
    /// Those of the changed domains.
    ids: BTreeSet<SubscriptionId>,
    /// Where the walk over all subscriptions continues, if the domain is not known.
    all_from: Option<Bound<SubscriptionId>>,
}

impl RulesWalk {
    pub fn is_running(&self) -> bool {
        self.all_from.is_some() || !self.ids.is_empty()
    }
}

impl Notifier {
    /// Applies the changed rules of a presentity or a domain to the watchers.
    pub fn handle_rules(&mut self, cx: &mut Context<'_>, key: &PresentityKey) {
        if key.is_domain() {
            return self.handle_domain_rules(cx, Some(key.domain()));
        }
        for &id in cx.shard.presentity(key).into_iter().flat_map(|presentity| &presentity.watchers) {
            if self.deliveries.has(id) {
                self.apply_rules(cx, id, true);
            }
        }
        self.lists.handle_change(cx, key);
        self.request_rechecks();
    }

    /// Applies the changed rules of a domain to its watchers; without `domain` to all watchers.
    pub fn handle_domain_rules(&mut self, cx: &mut Context<'_>, domain: Option<&str>) {
        if let Some(domain) = domain {
            let lists = self.lists.with_users_in(&BTreeSet::from([domain.to_owned()]));
            let ids = cx.shard.subscriptions_in_domain(domain).map(|(id, _)| id).chain(lists);
            self.rules_walk.ids.extend(ids.filter(|id| self.deliveries.has(*id)));
            // The rules have one position for all domains. Until a report has passed it, a new owner would notify every watcher.
            self.deliveries.request_report();
        } else {
            self.rules_walk.all_from = Some(Bound::Unbounded);
        }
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
        if lacks_rules(cx) {
            return;
        }
        let walk = &mut self.rules_walk;
        let next: Vec<_> = match walk.all_from {
            Some(from) => self.deliveries.ids_from(from).take(WALK_PER_STEP).collect(),
            None => std::iter::from_fn(|| walk.ids.pop_first()).take(WALK_PER_STEP).collect(),
        };
        walk.all_from = walk.all_from.and(next.last()).map(|last| Bound::Excluded(*last));
        for id in next {
            // The subscription may have moved since the change.
            if !self.deliveries.has(id) {
                continue;
            }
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
