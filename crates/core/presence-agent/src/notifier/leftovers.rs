//! Finds the subscriptions that a phone has left behind at a restart, when they use up the quota of its account.
//!
//! The phone subscribes to the same keys again, and the quota refuses a duplicate. The owner of the earlier subscription then sends it a
//! NOTIFY, and ends it unless that is accepted soon. Meanwhile the new SUBSCRIBE waits (`server::quota_wait`). A phone that was only slow
//! gets a last NOTIFY that asks it to subscribe again.

use std::collections::BTreeMap;
use std::time::Duration;

use sip::Instant;

use super::{Notifier, with_due_position};
use crate::context::Context;
use crate::shard::{SubscriptionId, WatcherStatus};

/// The subscriptions that are being checked, each with the end of its check.
#[derive(Debug, Default)]
pub(super) struct Leftovers(BTreeMap<SubscriptionId, Instant>);

/// Allows for one retransmission (Timer E), and ends before the new SUBSCRIBE has waited too long.
const CHECK: Duration = Duration::from_millis(600);

impl Leftovers {
    pub fn remove(&mut self, id: SubscriptionId) -> bool {
        self.0.remove(&id).is_some()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Notifier {
    pub(super) fn check_leftover(&mut self, cx: &Context<'_>, id: SubscriptionId) {
        let Some((_, due)) = with_due_position(cx.shard, id).filter(|_| self.deliveries.has(id)) else {
            return;
        };
        self.leftovers.0.entry(id).or_insert(cx.now.monotonic + CHECK);
        self.deliveries.repeat(id, due);
    }

    /// Ends the checks whose time is over.
    pub(super) fn end_checks(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.monotonic;
        let ended: Vec<_> = self.leftovers.0.extract_if(.., |_, until| *until <= now).collect();
        for (id, _) in ended {
            // If the NOTIFY has not even left this manager, nothing is known about the phone.
            if self.deliveries.is_unaccepted(id)
                && let Some(subscription) = cx.shard.subscription(id)
            {
                let cause = "the phone does not answer, and its account has no room for a new subscription";
                self.propose_subscription_state(
                    cx,
                    id,
                    subscription.epoch,
                    WatcherStatus::Deactivated,
                    cause,
                );
            }
        }
    }
}
