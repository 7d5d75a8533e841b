//! Moves a subscription to the flow over which its phone has registered, as soon as the old flow leaves a NOTIFY unaccepted for a second.
//!
//! The REGISTER may be that of another app with the same instance: pjsip derives `+sip.instance` from the host name. That app would answer
//! the NOTIFYs with 481, and end the subscriptions of the first app. So the owner first sends a NOTIFY over the old flow.
//!
//! A phone that has really moved may accept that NOTIFY too, because its old connection or NAT mapping lasts a little longer. So a
//! subscription that stays keeps the new route, and each later NOTIFY is a check like the first.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use proto::v1;
use proto::v1::command::Kind;
use sip::{FlowToken, Instant};

use super::{Notifier, with_due_position};
use crate::context::Context;
use crate::features::moved_phones::OLD_FLOW_CHECK;
use crate::shard::{Dialog, SubscriptionId, route_flow};
use crate::subscription_log::log_subscription;

/// The owned subscriptions whose phones seem to have left their flows.
#[derive(Debug, Default)]
pub(super) struct OldFlows {
    moves: BTreeMap<SubscriptionId, PossibleMove>,
    /// The subscriptions of `moves` that have a NOTIFY which the old flow has not accepted.
    checks: BTreeMap<SubscriptionId, Check>,
}

#[derive(Debug)]
struct PossibleMove {
    from: FlowToken,
    route: Arc<str>,
}

#[derive(Clone, Copy, Debug)]
enum Check {
    Running { since: Instant },
    Failed { propose_at: Instant },
}

const PROPOSE_AGAIN: Duration = Duration::from_secs(1);

impl OldFlows {
    /// Returns whether the phone of a subscription has registered over another flow.
    pub fn has(&self, id: SubscriptionId) -> bool {
        self.moves.contains_key(&id)
    }

    /// Records that a NOTIFY is sent, or waits for room on its flow.
    pub fn note_notify(&mut self, id: SubscriptionId, now: Instant) {
        if self.has(id) {
            self.checks.entry(id).or_insert(Check::Running { since: now });
        }
    }

    pub fn note_failed(&mut self, id: SubscriptionId) {
        if !matches!(self.checks.get(&id), Some(Check::Failed { .. })) {
            self.checks.insert(id, Check::Failed { propose_at: Instant(0) });
        }
    }

    pub fn note_accepted(&mut self, id: SubscriptionId) {
        self.checks.remove(&id);
    }

    /// Forgets the move of a subscription that has left the old flow.
    pub fn follow(&mut self, id: SubscriptionId, dialog: &Dialog) {
        if self.moves.get(&id).is_some_and(|possible| dialog.flow() != Some(possible.from)) {
            self.remove(id);
        }
    }

    pub fn remove(&mut self, id: SubscriptionId) {
        self.moves.remove(&id);
        self.checks.remove(&id);
    }

    pub fn has_checks(&self) -> bool {
        !self.checks.is_empty()
    }
}

impl Notifier {
    /// Begins the checks of these subscriptions of a user, as far as this node owns them and the move concerns them.
    pub fn check_old_flows(
        &mut self,
        cx: &Context<'_>,
        moved: &v1::MovePhone,
        ids: impl IntoIterator<Item = SubscriptionId>,
    ) {
        let Some(present) = route_flow(&moved.route) else { return };
        let left: Vec<_> = moved.old_routes.iter().filter_map(|route| route_flow(route)).collect();
        let route: Arc<str> = moved.route.as_str().into();
        for id in ids {
            let owned = cx.shard.subscription(id).filter(|subscription| subscription.owner == cx.config.node);
            // The route behind a proxy would be unknown on the new flow.
            let direct = owned.filter(|subscription| !subscription.dialog.has_proxies());
            let Some(from) = direct.and_then(|subscription| subscription.dialog.flow()) else { continue };
            if from == present {
                self.old_flows.remove(id);
                continue;
            }
            // A subscription that has stayed behind follows the further moves of its phone too.
            let earlier = self.old_flows.moves.get(&id).and_then(|earlier| route_flow(&earlier.route));
            let is_left = left.contains(&from) || earlier.is_some_and(|earlier| left.contains(&earlier));
            if is_left && earlier != Some(present) {
                self.old_flows.moves.insert(id, PossibleMove { from, route: route.clone() });
                self.old_flows.checks.insert(id, Check::Running { since: cx.now.monotonic });
                self.notify_old_flow(cx, id);
            }
        }
    }

    /// Proposes the moves of the subscriptions whose checks have failed, with one command for each phone.
    pub(super) fn leave_old_flows(&mut self, cx: &mut Context<'_>) {
        // Without the lease no NOTIFY is sent, so silence shows nothing.
        if !cx.now.has_lease() {
            return;
        }
        let shard = cx.shard;
        let mut due = BTreeMap::<_, Vec<_>>::new();
        for (id, check) in self.old_flows.checks.clone() {
            let live = shard.live_subscription(id);
            let Some(dialog) = live.map(|subscription| &subscription.dialog) else {
                self.old_flows.remove(id);
                continue;
            };
            if self.is_move_due(cx, id, check)
                && let Some(possible) = self.old_flows.moves.get(&id)
                && let Some(old_route) = dialog.route_set().next()
            {
                log_subscription!(live, "The old flow does not accept the NOTIFY, so the subscription moves");
                due.entry((dialog.watcher(), old_route, possible.route.clone())).or_default().push(id);
                self.old_flows
                    .checks
                    .insert(id, Check::Failed { propose_at: cx.now.monotonic + PROPOSE_AGAIN });
            } else if !self.deliveries.dirty().contains(&id) || self.deliveries.is_postponed(id) {
                // The check has begun before a scan reached the subscription.
                self.notify_old_flow(cx, id);
            }
        }
        for ((user, old_route, route), ids) in due {
            let command = v1::MovePhone {
                user: user.to_owned(),
                old_routes: vec![old_route.to_owned()],
                route: route.to_string(),
                subscriptions: ids.iter().map(|id| id.0).collect(),
            };
            if shard.would_move(&command) {
                cx.outbox.propose_repair(Kind::MovePhone(command));
            } else {
                ids.into_iter().for_each(|id| self.old_flows.remove(id));
            }
        }
    }

    fn is_move_due(&self, cx: &Context<'_>, id: SubscriptionId, check: Check) -> bool {
        let now = cx.now.monotonic;
        match (check, self.age_of_notify(cx, id)) {
            (Check::Failed { propose_at }, _) => propose_at <= now,
            (Check::Running { .. }, Some(age)) => age >= OLD_FLOW_CHECK,
            // The time counts from the sending, so that a busy manager takes no subscription from a phone. But if the old flow itself has
            // no room, as behind a frozen dispatcher, the NOTIFY would never be sent.
            (Check::Running { since }, None) => {
                now - since >= OLD_FLOW_CHECK
                    && (self.deliveries.awaits_room(id) || self.has_lagging_hop(cx, id))
            }
        }
    }

    /// Sends the state again, unless a NOTIFY is in flight. The pause that the phone has asked for does not delay this NOTIFY.
    fn notify_old_flow(&mut self, cx: &Context<'_>, id: SubscriptionId) {
        if let Some((_, due)) = with_due_position(cx.shard, id) {
            self.deliveries.clear_failures(id);
            self.deliveries.repeat(id, due);
        }
    }
}
