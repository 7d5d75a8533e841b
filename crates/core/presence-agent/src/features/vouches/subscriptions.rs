//! Ends the subscriptions whose flow has lost its vouch. A refresh needs no credentials, so the phone could otherwise watch without end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use placement::PresentityKey;
use proto::v1;
use proto::v1::command::Kind;
use sip::Instant;

use super::lookups::VouchLookups;
use crate::api::UserVouches;
use crate::context::Context;
use crate::exchange::{CallNumber, CallResult};
use crate::features::moved_phones::OLD_FLOW_CHECK;
use crate::shard::{Shard, SubscriptionId, WatcherStatus};
use crate::subscription_log::log_subscription;

/// Has at most one entry for each watcher and subscription of the group.
#[derive(Default)]
pub(super) struct VouchedSubscriptions {
    /// The watchers to check at once, and in the next round.
    due: BTreeSet<PresentityKey>,
    later: BTreeSet<PresentityKey>,
    next_round: Instant,
    lookups: VouchLookups<PresentityKey>,
    /// When each subscription was first found without a vouch.
    unvouched_since: BTreeMap<SubscriptionId, Instant>,
}

/// The replica of the watcher's group may lag by a lease, and a subscription follows its phone to a new flow only after the check of
/// the old flow.
const GRACE: Duration = Duration::from_millis(1_500).saturating_add(OLD_FLOW_CHECK);
const ROUND: Duration = Duration::from_millis(500);
const MAX_LOOKUPS: usize = 128;

impl VouchedSubscriptions {
    pub fn check(&mut self, shard: &Shard, watcher: &PresentityKey) {
        if shard.subscriptions_of(watcher.as_str()).next().is_some() {
            self.due.insert(watcher.clone());
        }
    }

    pub fn check_all(&mut self, shard: &Shard) {
        self.due.extend(shard.vouched_watchers().cloned());
    }

    /// Checks a new or refreshed subscription, whose vouch may have ended while its command was on the way.
    pub fn check_later(&mut self, shard: &Shard, id: SubscriptionId) {
        if shard.vouched_watchers().next().is_some()
            && let Some(subscription) =
                shard.subscription(id).filter(|subscription| subscription.needs_vouch())
        {
            self.later.insert(PresentityKey::restored(subscription.dialog.watcher()));
        }
    }

    pub fn handle_answer(&mut self, cx: &mut Context<'_>, number: CallNumber, result: &CallResult) -> bool {
        let is_own = self.lookups.handle_answer(cx, number, result);
        self.use_results(cx);
        is_own
    }

    pub fn tick(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.monotonic;
        if self.next_round <= now {
            self.next_round = now + ROUND;
            self.due.append(&mut self.later);
            self.unvouched_since.retain(|id, _| {
                cx.shard.subscription(*id).is_some_and(|subscription| subscription.needs_vouch())
            });
        }
        self.lookups.handle_timeout(now);
        for _ in self.lookups.open_count()..MAX_LOOKUPS {
            let Some(watcher) = self.due.pop_first() else { break };
            self.lookups.start(cx, watcher.clone(), watcher);
        }
        self.use_results(cx);
    }

    fn use_results(&mut self, cx: &mut Context<'_>) {
        while let Some((watcher, vouches)) = self.lookups.poll() {
            match vouches.filter(|vouches| vouches.is_current && cx.now.has_lease()) {
                Some(vouches) => self.compare(cx, &watcher, &vouches),
                // The lamps stay while the watcher's group has no majority. No vouch can end there meanwhile.
                None => _ = self.later.insert(watcher),
            }
        }
    }

    fn compare(&mut self, cx: &mut Context<'_>, watcher: &PresentityKey, vouches: &UserVouches) {
        let shard = cx.shard;
        for id in shard.subscriptions_of(watcher.as_str()) {
            let Some(subscription) = shard.subscription(id).filter(|subscription| subscription.needs_vouch())
            else {
                continue;
            };
            if subscription.dialog.flow().is_some_and(|flow| vouches.covers(&flow)) {
                self.unvouched_since.remove(&id);
                continue;
            }
            // Also after the proposal, which may be lost.
            self.later.insert(watcher.clone());
            let since = *self.unvouched_since.entry(id).or_insert(cx.now.monotonic);
            if cx.now.monotonic - since >= GRACE {
                log_subscription!(
                    shard.subscription(id),
                    cause = "its vouch has ended",
                    "Ending the subscription"
                );
                // After "rejected" a desk phone would not subscribe again (RFC 6665 section 4.1.3).
                let state = WatcherStatus::Deactivated.into();
                let end = v1::SetSubscriptionState { id: id.0, epoch: subscription.epoch, state };
                cx.outbox.propose_repair(Kind::SetSubscriptionState(end));
            }
        }
    }
}
