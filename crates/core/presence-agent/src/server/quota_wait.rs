//! Lets a SUBSCRIBE wait that the quota of its account refuses, while the owners check whether a restart of the phone has left its earlier
//! subscription behind (`notifier::leftovers`). Phones try a refused key again only after minutes, or never.

use std::time::Duration;

use sip::Instant;

use super::Server;
use crate::context::Context;
use crate::requests::client_request::ClientRequest;
use crate::requests::intent::Intent;
use crate::requests::responses::Refusal;
use crate::requests::subscribe::SubscribeRequest;
use crate::shard::{CommandRefusal, SubscriptionId};

#[derive(Default)]
pub(crate) struct QuotaWait(Vec<WaitingSubscribe>);

struct WaitingSubscribe {
    client: ClientRequest,
    subscribe: Box<SubscribeRequest>,
    refusal: CommandRefusal,
    /// The subscriptions that are being checked.
    earlier: Vec<SubscriptionId>,
    until: Instant,
}

/// With the delay of a tick this is less than the time after which a dispatcher tries the next manager.
const MAX_WAIT: Duration = Duration::from_millis(850);

impl QuotaWait {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Server<'_> {
    /// Refuses a SUBSCRIBE at the quota; at once unless it is a duplicate.
    pub(super) fn refuse_at_quota(
        &mut self,
        cx: &mut Context<'_>,
        client: ClientRequest,
        subscribe: Box<SubscribeRequest>,
        refusal: CommandRefusal,
    ) {
        let earlier =
            cx.shard.subscriptions_like(&subscribe.watcher, &subscribe.presentity, subscribe.package.name);
        if earlier.is_empty() || self.quota_wait.0.len() >= cx.config.limits.pending {
            return self.responder.refuse(cx, client, &Refusal::Command(refusal));
        }
        let until = cx.now.monotonic + MAX_WAIT;
        self.quota_wait.0.push(WaitingSubscribe { client, subscribe, refusal, earlier, until });
    }

    /// Proposes the SUBSCRIBEs again for which a subscription has ended, and refuses those that have waited in vain.
    pub fn end_quota_waits(&mut self, cx: &mut Context<'_>) {
        for waiting in std::mem::take(&mut self.quota_wait.0) {
            let has_ended =
                |id: &SubscriptionId| cx.shard.subscription(*id).is_none_or(|earlier| !earlier.is_live());
            if waiting.earlier.iter().any(has_ended) {
                let account = waiting.subscribe.watcher.clone();
                self.propose_request(cx, waiting.client, Intent::Subscribe(waiting.subscribe), &account);
            } else if waiting.until <= cx.now.monotonic {
                self.responder.refuse(cx, waiting.client, &Refusal::Command(waiting.refusal));
            } else {
                self.quota_wait.0.push(waiting);
            }
        }
    }
}
