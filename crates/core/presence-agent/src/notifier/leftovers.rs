//! Finds the subscriptions that a phone has left behind at a restart, when they use up the quota of its account.
//!
//! The phone subscribes to the same keys again, and the quota refuses a duplicate. The owner of the earlier subscription then sends it a
//! NOTIFY, and ends it unless that is accepted soon. Meanwhile the new SUBSCRIBE waits (`server::quota_wait`). A phone that was only slow
//! gets a last NOTIFY that asks it to subscribe again.

use std::time::Duration;

use proto::v1;
use proto::v1::command::Kind;

use super::{Notifier, with_due_position};
use crate::context::Context;
use crate::shard::{SubscriptionId, WatcherStatus};
use crate::subscription_log::log_subscription;

/// The time for the answer, from the sending of the NOTIFY. It allows for one retransmission (Timer E), and ends before the new SUBSCRIBE has waited too long.
const CHECK: Duration = Duration::from_millis(600);

impl Notifier {
    pub(super) fn check_leftover(&mut self, cx: &Context<'_>, id: SubscriptionId) {
        let Some((_, due)) = with_due_position(cx.shard, id).filter(|_| self.deliveries.has(id)) else {
            return;
        };
        self.leftovers.insert(id);
        self.deliveries.repeat(id, due);
    }

    /// Ends the subscriptions whose check has failed. A check lasts until that is in the log, because the command is void if the phone's
    /// REGISTER has moved the subscription meanwhile.
    pub(super) fn end_leftovers(&mut self, cx: &mut Context<'_>) {
        self.leftovers.retain(|id| cx.shard.live_subscription(*id).is_some());
        let is_leftover = |id: &SubscriptionId| {
            self.age_of_notify(cx, *id).is_some_and(|waited| waited >= CHECK)
                || self.deliveries.has_failed(*id)
        };
        let ended: Vec<_> = self.leftovers.iter().copied().filter(is_leftover).collect();
        for id in ended {
            let Some(subscription) = cx.shard.subscription(id) else { continue };
            let cause = "the phone does not answer, and has subscribed to the same key again";
            log_subscription!(Some(subscription), cause, "Ending the subscription");
            let state = WatcherStatus::Deactivated.into();
            let end = v1::SetSubscriptionState { id: id.0, epoch: subscription.epoch, state };
            cx.outbox.propose_repair(Kind::SetSubscriptionState(end));
        }
    }
}
