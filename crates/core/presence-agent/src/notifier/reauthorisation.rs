//! Reauthorisation of existing subscriptions after billing reported changed accounts (RFC 3856 section 6.6.2, RFC
//! 6665 section 4.2.2). Each owner requests it for its own subscriptions; a changed decision goes into the log.

use catalogue::{Catalogue, CatalogueNews};
use placement::PresentityKey;
use presence::position::Position;
use proto::v1;
use proto::v1::command::Kind;

use super::Notifier;
use crate::auth::{Authorisation, AuthorisationRequest, Invalidated};
use crate::context::pending::{AuthorisationPurpose, Waiting};
use crate::context::{AgentOutput, Context, MetricEvent};
use crate::features::addresses;
use crate::shard::{Dialog, Ended, SubscriptionId, WatcherStatus, route_flow};
use crate::subscription_log::log_subscription;

/// No step begins while so many questions are open, so that billing keeps room for the requests of phones.
const BUSY: usize = 32;

impl Notifier {
    /// Handles a report of billing about changed accounts.
    pub fn handle_invalidated(&mut self, cx: &mut Context<'_>, invalidated: &Invalidated) {
        self.rechecks.report(invalidated, cx.now.monotonic);
        if let Invalidated::Accounts(accounts) = invalidated {
            let of_accounts = accounts.iter().flat_map(|account| cx.shard.subscriptions_of(account.as_str()));
            of_accounts.for_each(|id| self.rechecks.add(id));
        }
        self.request_rechecks(cx);
    }

    /// Marks the subscriptions of accounts whose password in the catalogue was replaced or removed. A refresh needs no digest, so a phone
    /// with the former password could otherwise watch without end.
    pub fn note_passwords(&mut self, cx: &Context<'_>, before: &Catalogue, news: &CatalogueNews) {
        let marked = &mut self.rechecks.to_deactivate;
        marked.retain(|id| cx.shard.subscription(*id).is_some());
        let accounts = news.people.iter().map(PresentityKey::as_str);
        for account in accounts.filter(|account| cx.shard.subscriptions_of(account).next().is_some()) {
            let records = before.person(account).zip(cx.env.tenancy.catalogue.person(account));
            if records.is_some_and(|(old, new)| catalogue::has_lost_sip_password(&old, &new)) {
                marked.extend(cx.shard.subscriptions_of(account));
            }
        }
    }

    /// Marks the subscriptions by and to the users of suspended tenants. They end even if the tenant is resumed first, because their
    /// watchers may have missed a change.
    pub fn note_suspensions(&mut self, cx: &Context<'_>) {
        self.rechecks.to_deactivate.retain(|id| cx.shard.subscription(*id).is_some());
        for (id, subscription) in cx.shard.subscriptions() {
            if subscription.owner == cx.config.node && is_suspended(cx, &subscription.dialog) {
                self.rechecks.to_deactivate.insert(id);
                self.rechecks.add(id);
            }
        }
    }

    /// Requests authorisations for the subscriptions that are due.
    pub fn request_rechecks(&mut self, cx: &mut Context<'_>) {
        let deliveries = &self.deliveries;
        // Before the Boot is in the log, this node does not know what it owns. Without the catalogue it would take each watcher for an
        // unknown account, and reject it.
        if !cx.status.booted || cx.outbox.pending.rechecks() >= BUSY {
            return;
        }
        for id in self.rechecks.take_due(deliveries.len(), |from| deliveries.ids_from(from), cx.now.monotonic)
        {
            self.recheck(cx, id);
        }
    }

    /// Schedules a recheck of a subscription that is new to this node or was refreshed, if its account changed
    /// lately: the node that took the request may not have received that change.
    pub fn schedule_recheck(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        if let Some(subscription) = cx.shard.subscription(id) {
            self.rechecks.schedule(id, subscription.dialog.watcher(), cx.now.monotonic);
        }
    }

    fn recheck(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        let subscription = cx.shard.subscription(id);
        let Some(subscription) = subscription
            .filter(|subscription| subscription.owner == cx.config.node && subscription.ended.is_none())
        else {
            return;
        };
        let dialog = &subscription.dialog;
        let epoch = subscription.epoch;
        // A phone subscribes again after "deactivated", and never after "rejected" (RFC 6665 section 4.1.3).
        if self.rechecks.to_deactivate.contains(&id) {
            let cause = "the password has changed, or the tenant was suspended";
            return self.propose_subscription_state(cx, id, epoch, WatcherStatus::Deactivated, cause);
        }
        if !cx.gate.may_reach(dialog.watcher(), subscription.presentity().domain()) {
            return self.propose_subscription_state(
                cx,
                id,
                epoch,
                WatcherStatus::Rejected,
                "the tenants have changed",
            );
        }
        let watcher = dialog.watcher();
        let realm = subscription.presentity();
        let address = dialog.address();
        let presentity = if dialog.is_list() { watcher } else { address.as_str() };
        let question =
            AuthorisationRequest::of_subscription(watcher, dialog.event(), presentity, realm.domain());
        let flow = dialog.route_set().next().and_then(route_flow);
        let source = flow.map(|flow| flow.remote.to_string()).unwrap_or_default();
        cx.outbox.authorise(AuthorisationPurpose::Recheck { id, epoch, source }, question);
    }

    /// Handles the answer to a reauthorisation.
    pub fn handle_recheck(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        epoch: u32,
        authorisation: &Authorisation,
    ) {
        log_subscription!(cx.shard.subscription(id), decision = ?authorisation.decision, "Billing decided");
        let Some(billing) = cx.gate.billing_state(authorisation) else {
            self.rechecks.pause(cx.now.monotonic);
            return self.rechecks.add(id);
        };
        let subscription = cx.shard.subscription(id).filter(|subscription| subscription.ended.is_none());
        let Some(subscription) = subscription else { return };
        if subscription.epoch != epoch {
            // The subscription moved meanwhile; authorise it again in its new epoch.
            return self.rechecks.add(id);
        }
        if billing != WatcherStatus::Rejected && !subscription.dialog.is_list() {
            let main = addresses::resolve(cx, &subscription.dialog.address(), authorisation);
            if self.end_if_moved(cx, id, &main) {
                return;
            }
        }
        let watcher = subscription.dialog.watcher();
        let presentity = subscription.dialog.presentity();
        let state = match billing {
            _ if subscription.dialog.is_list() => billing,
            _ => cx.gate.subscription_state(watcher, presentity, subscription.dialog.package(), billing),
        };
        if subscription.state() != state {
            return self.propose_subscription_state(
                cx,
                id,
                epoch,
                state,
                "billing and the rules decided again",
            );
        }
        self.lists.authorise_all(cx, id);
    }

    /// Ends a subscription if `main`, the present owner of its address, is not its presentity. The watcher then subscribes again
    /// (RFC 6665 section 4.1.3). Returns whether the owner differs.
    pub fn end_if_moved(&mut self, cx: &mut Context<'_>, id: SubscriptionId, main: &PresentityKey) -> bool {
        let moved = cx
            .shard
            .subscription(id)
            .filter(|subscription| subscription.dialog.presentity() != main.as_str());
        let Some(subscription) = moved else {
            return false;
        };
        self.propose_subscription_state(
            cx,
            id,
            subscription.epoch,
            WatcherStatus::Deactivated,
            "the address belongs to another user",
        );
        true
    }

    /// Handles a committed change of the subscription's state. Billing may have reported another change since, so a
    /// recheck is scheduled.
    pub fn handle_state_set(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        self.own(cx, id, Position::default());
        self.lists.authorise_all(cx, id);
        let subscription = cx.shard.subscription(id);
        if subscription
            .is_some_and(|subscription| subscription.owner == cx.config.node && subscription.ended.is_some())
        {
            if subscription.is_some_and(|subscription| subscription.ended == Some(Ended::Rejected)) {
                cx.outbox.push(AgentOutput::Metric(MetricEvent::Rejected));
            }
            // The final NOTIFY ignores a Retry-After of the watcher, because the record expires in 64 s.
            self.deliveries.clear_failures(id);
        }
        self.wake(cx, id);
        self.schedule_recheck(cx, id);
    }

    pub fn propose_subscription_state(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        epoch: u32,
        state: WatcherStatus,
        cause: &str,
    ) {
        // The gate rejects the watchers of a suspended tenant, who must return when the tenant is resumed.
        let returns = state == WatcherStatus::Rejected
            && cx.shard.subscription(id).is_some_and(|subscription| is_suspended(cx, &subscription.dialog));
        let state = if returns { WatcherStatus::Deactivated } else { state };
        log_subscription!(cx.shard.subscription(id), ?state, cause, "Changing the subscription");
        let command = v1::SetSubscriptionState { id: id.0, epoch, state: state.into() };
        cx.outbox.propose(Waiting::SetSubscriptionState(id), Kind::SetSubscriptionState(command));
    }
}

fn is_suspended(cx: &Context<'_>, dialog: &Dialog) -> bool {
    cx.env.tenancy.is_user_suspended(dialog.watcher())
        || cx.env.tenancy.is_user_suspended(dialog.presentity())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::config;
    use crate::auth::BillingDecision;
    use crate::driver::Input;
    use crate::subscriber::testing::Office;

    #[test]
    fn a_report_about_all_accounts_leaves_few_questions_open_at_slow_billing_and_reaches_every_subscription()
    {
        let mut office = Office::start(config(false));
        office.billing = |subject, answer| {
            answer.addresses = vec![PresentityKey::restored(&format!("desk-{}", subject.account))];
        };
        let calls: Vec<_> =
            (0..100).map(|n| office.watch(&format!("u{n}@lab.test"), "bob@lab.test", "presence")).collect();
        office.is_billing_slow = true;

        office.input(Input::Invalidated(Invalidated::All));
        office.wait(2_000);
        assert_eq!(office.questions.len(), BUSY + addresses::MAX_OPEN);

        office.billing = |_, answer| answer.decision = BillingDecision::Deny;
        office.is_billing_slow = false;
        office.wait(2_000);
        assert!(calls.iter().all(|call| office.shown(call).contains("reason=rejected")));
    }
}
