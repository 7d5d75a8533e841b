//! Lets a SUBSCRIBE wait that the quota of its account refuses, while the owners check whether a restart of the phone has left its earlier
//! subscription behind (`notifier::leftovers`). Phones try a refused key again only after minutes, or never.
//!
//! A phone that repeats its own subscription skips the check only while the quota has room for all keys of a phone. Otherwise the key
//! would take the room that the leftover of another key has freed. That other key would then be refused, and would have no leftover to
//! check.

use std::time::Duration;

use placement::timeouts;
use sip::Instant;

use super::Server;
use crate::context::Context;
use crate::mutants::{Mutant, broken};
use crate::requests::client_request::ClientRequest;
use crate::requests::intent::Intent;
use crate::requests::responses::Refusal;
use crate::requests::subscribe::SubscribeRequest;
use crate::shard::{CommandRefusal, Shard, SubscriptionId};
use crate::values::TICK;

#[derive(Default)]
pub(crate) struct QuotaWait(Vec<WaitingSubscribe>);

struct WaitingSubscribe {
    client: ClientRequest,
    subscribe: Box<SubscribeRequest>,
    /// The subscriptions that are being checked, each with its epoch at the beginning of the check.
    earlier: Vec<(SubscriptionId, u32)>,
    /// At that time the log named no dispatcher for one of their owners, as directly after the owner's start.
    had_unready_owner: bool,
    until: Instant,
}

/// With the delay of a tick this is less than the time after which a dispatcher tries the next manager.
const MAX_WAIT: Duration =
    timeouts::below(Duration::from_millis(850), timeouts::NEXT_MANAGER.saturating_sub(TICK));
/// For a move by the phone's REGISTER, a takeover or restart, and the start of the owner. Without a limit a phone that keeps moving would
/// keep its SUBSCRIBE waiting.
const MAX_REPEATED_CHECKS: u8 = 3;
/// More keys than a phone with all its expansion modules has.
const MAX_KEYS: u32 = 500;

impl QuotaWait {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl WaitingSubscribe {
    fn has_ended_subscription(&self, shard: &Shard) -> bool {
        self.earlier.iter().any(|(id, _)| shard.live_subscription(*id).is_none())
    }

    /// A check is not in the log, so a new owner knows nothing of it. An owner that has just started ignores the check, or sends its
    /// NOTIFY too late. In both cases the key would be refused for a subscription that no phone has.
    fn has_lost_check(&self, shard: &Shard, now: Instant) -> bool {
        let has_new_epoch = |&(id, epoch): &(SubscriptionId, u32)| {
            shard.subscription(id).is_some_and(|earlier| earlier.epoch != epoch)
        };
        let is_lost = self.earlier.iter().any(has_new_epoch) || self.had_unready_owner && self.until <= now;
        is_lost && self.subscribe.repeated_checks < MAX_REPEATED_CHECKS && !broken(Mutant::LostCheckCounts)
    }
}

/// Returns the quota for the command of a new subscription.
pub(super) fn quota_for(shard: &Shard, subscribe: &SubscribeRequest) -> u32 {
    let quota = subscribe.grant.max_subscriptions;
    // Many subscriptions to one key are no leftovers, but those of a server or a load test, which must not wait.
    let is_of_same_phone = match earlier_of(shard, subscribe)[..] {
        [only] => shard.subscription(only).is_some_and(|earlier| subscribe.has_host_of(&earlier.dialog)),
        _ => false,
    };
    // The least quota is 1, because 0 means "no limit".
    if is_of_same_phone && !subscribe.was_over_quota { quota.saturating_sub(MAX_KEYS).max(1) } else { quota }
}

fn earlier_of(shard: &Shard, subscribe: &SubscribeRequest) -> Vec<SubscriptionId> {
    shard.subscriptions_like(&subscribe.watcher, &subscribe.presentity, subscribe.package.name)
}

fn has_unready_owner(shard: &Shard, id: SubscriptionId) -> bool {
    let owner = shard.subscription(id).and_then(|earlier| shard.node(earlier.owner));
    owner.is_some_and(|owner| owner.dispatchers.is_empty())
}

impl Server<'_> {
    /// Refuses a SUBSCRIBE at the quota. A duplicate gets a second try.
    pub(super) fn refuse_at_quota(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        mut subscribe: Box<SubscribeRequest>,
        refusal: CommandRefusal,
    ) {
        let earlier = earlier_of(cx.shard, &subscribe);
        let had_whole_quota = refusal == CommandRefusal::QuotaUsedUp(subscribe.grant.max_subscriptions);
        if subscribe.was_over_quota || had_whole_quota && earlier.is_empty() {
            return self.responder.refuse(cx, client, &Refusal::Command(refusal));
        }
        subscribe.was_over_quota = true;
        if earlier.is_empty() || self.quota_wait.0.len() >= cx.config.limits.pending {
            return self.propose_again(cx, client, subscribe);
        }
        let until = cx.now.monotonic + MAX_WAIT;
        let had_unready_owner = earlier.iter().any(|id| has_unready_owner(cx.shard, *id));
        let with_epoch = |id| Some((id, cx.shard.subscription(id)?.epoch));
        let earlier = earlier.into_iter().filter_map(with_epoch).collect();
        self.quota_wait.0.push(WaitingSubscribe { client, subscribe, earlier, had_unready_owner, until });
    }

    /// Proposes the SUBSCRIBEs again for which a subscription has ended or has a new epoch, or whose wait is over.
    pub fn end_quota_waits(&mut self, cx: &mut Context<'_>) {
        for mut waiting in std::mem::take(&mut self.quota_wait.0) {
            let has_ended = waiting.has_ended_subscription(cx.shard);
            let checks_again = !has_ended && waiting.has_lost_check(cx.shard, cx.now.monotonic);
            if checks_again {
                // The request counts as new, so its next refusal begins the check and the wait again.
                waiting.subscribe.was_over_quota = false;
                waiting.subscribe.repeated_checks += 1;
            }
            if has_ended || checks_again || waiting.until <= cx.now.monotonic {
                self.propose_again(cx, waiting.client, waiting.subscribe);
            } else {
                self.quota_wait.0.push(waiting);
            }
        }
    }

    fn propose_again(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        subscribe: Box<SubscribeRequest>,
    ) {
        let account = subscribe.watcher.clone();
        self.propose_request(cx, client, Intent::Subscribe(subscribe), &account);
    }
}
