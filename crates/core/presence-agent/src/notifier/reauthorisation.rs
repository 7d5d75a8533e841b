//! Reauthorisation of existing subscriptions after billing reported changed accounts (RFC 3856 section 6.6.2, RFC
//! 6665 section 4.2.2). Each owner requests it for its own subscriptions; a changed decision goes into the log.
//!
//! Billing reports a change once, and an owner that is down at that moment misses the report. So every manager asks about a named account,
//! and ends its subscriptions at any owner if billing denies them.

use std::collections::BTreeSet;

use catalogue::{Catalogue, CatalogueNews};
use placement::{NodeId, PresentityKey};
use presence::position::Position;
use proto::v1;
use proto::v1::command::Kind;

use super::Notifier;
use super::recheck_queue::{DueRecheck, RecheckQueue};
use crate::auth::{Authorisation, AuthorisationRequest, Invalidated};
use crate::context::pending::{AuthorisationPurpose, RecheckLane, RecheckTurn, Waiting};
use crate::context::{AgentOutput, Context, MetricEvent};
use crate::features::addresses;
use crate::shard::{Capability, Dialog, Ended, SubscriptionId, WatcherStatus, account_hash};
use crate::subscription_log::log_subscription;

/// The accounts and subscriptions that one input rechecks. Without an open question nothing else would end the step, and requests would wait.
const STEPS_PER_INPUT: usize = 256;

impl Notifier {
    /// Handles a report of billing about changed accounts.
    pub fn handle_invalidated(&mut self, cx: &mut Context<'_>, invalidated: &Invalidated) {
        self.rechecks.report(invalidated, cx.now.monotonic);
        if let Invalidated::Accounts(accounts) = invalidated {
            for account in accounts {
                self.add_account(cx, RecheckLane::Named, account_hash(account.as_str()));
            }
        }
        self.request_rechecks();
    }

    /// Authorises the subscriptions by and to the users of some domains again, and the lists with such users.
    pub fn recheck_domains(&mut self, cx: &Context<'_>, domains: &BTreeSet<String>) {
        // The report covers the subscriptions that are on their way to the log, or that this node takes over soon.
        let keys = domains.iter().map(|domain| PresentityKey::of_domain(domain)).collect();
        self.rechecks.report(&Invalidated::Accounts(keys), cx.now.monotonic);
        for (id, _) in domains.iter().flat_map(|domain| cx.shard.subscriptions_in_domain(domain)) {
            self.recheck_later(cx, id);
        }
        for id in self.lists.with_users_in(domains) {
            self.recheck_later(cx, id);
        }
        self.request_rechecks();
    }

    /// Authorises the subscriptions to reported addresses again. An address may be new, or have another user or tenant.
    pub fn recheck_watchers_of(&mut self, cx: &mut Context<'_>, addresses: &[PresentityKey]) {
        for address in addresses {
            for &id in cx.shard.presentity(address).into_iter().flat_map(|state| &state.watchers) {
                self.recheck_later(cx, id);
            }
            self.lists.authorise_watches_of(cx, address);
        }
    }

    /// Marks the subscriptions of accounts whose password in the catalogue was replaced or removed. A refresh needs no digest, so a phone
    /// with the former password could otherwise watch without end.
    pub fn note_passwords(&mut self, cx: &Context<'_>, before: &Catalogue, news: &CatalogueNews) {
        let accounts = news.people.iter().map(PresentityKey::as_str);
        for account in accounts.filter(|account| cx.shard.subscriptions_of(account).next().is_some()) {
            let records = before.person(account).zip(cx.env.tenancy.catalogue.person(account));
            if records.is_some_and(|(old, new)| catalogue::has_lost_sip_password(&old, &new)) {
                self.rechecks.to_deactivate.extend(cx.shard.subscriptions_of(account));
            }
        }
    }

    /// Ends the subscriptions of accounts for which billing reports a new password, for the same reason. It also ends those of other owners,
    /// because billing reports a password once, and the owner may have missed the report.
    pub fn handle_new_passwords(&mut self, cx: &Context<'_>, accounts: &[PresentityKey]) {
        for account in accounts.iter().map(PresentityKey::as_str) {
            for id in cx.shard.subscriptions_of(account) {
                self.rechecks.to_deactivate.insert(id);
                self.recheck_later(cx, id);
            }
        }
        self.request_rechecks();
    }

    /// Marks the subscriptions by and to the users of suspended tenants. They end even if the tenant is resumed first, because their
    /// watchers may have missed a change.
    pub fn note_suspensions(&mut self, cx: &Context<'_>) {
        let domains = cx.env.tenancy.suspended_domains().iter();
        for (id, subscription) in domains.flat_map(|domain| cx.shard.subscriptions_in_domain(domain)) {
            if subscription.owner == cx.config.node {
                self.rechecks.to_deactivate.insert(id);
                self.rechecks.add(id, subscription.dialog.watcher());
            }
        }
    }

    /// Returns whether a subscription of a suspended tenant is marked, and so ends at the pace of the deactivations.
    pub(super) fn ends_by_suspension(&self, cx: &Context<'_>, id: SubscriptionId, dialog: &Dialog) -> bool {
        self.rechecks.to_deactivate.contains(&id) && is_suspended(cx, dialog)
    }

    /// Lets the rechecks go on at the end of this input.
    pub fn request_rechecks(&mut self) {
        self.recheck_steps = if self.rechecks.is_empty() { 0 } else { STEPS_PER_INPUT };
    }

    pub fn may_recheck(&self) -> bool {
        self.recheck_steps > 0
    }

    /// Takes the next subscription or account that is due. Returns false if the rechecks wait for an answer or for the time.
    pub fn recheck_next(&mut self, cx: &mut Context<'_>) -> bool {
        if cx.status.booted
            && let Some(id) = self.rechecks.take_deactivation(cx.now.monotonic)
        {
            self.recheck_steps -= 1;
            self.deactivate(cx, id);
            return true;
        }
        let next_account = |from| cx.shard.subscriptions_by_account(from).next().map(|(account, _)| account);
        // Before the Boot is in the log, this node does not know what it owns. Without the catalogue it would take each watcher for an
        // unknown account, and reject it.
        let has_room =
            |lane: &RecheckLane| cx.status.booted && cx.outbox.pending.rechecks(*lane) < max_open(cx, *lane);
        let lanes = [RecheckLane::Named, RecheckLane::Walk].map(|lane| Some(lane).filter(has_room));
        let mut lanes = lanes.into_iter().flatten();
        let Some(due) = lanes.find_map(|lane| self.rechecks.take_due(lane, next_account, cx.now.monotonic))
        else {
            self.recheck_steps = 0;
            return false;
        };
        self.recheck_steps -= 1;
        match due {
            DueRecheck::Account(account) => self.add_account(cx, RecheckLane::Walk, account),
            DueRecheck::Subscription(turn) => self.recheck(cx, turn),
        }
        true
    }

    /// Queues the recheck of one subscription, if this node owns it or has to deactivate it.
    pub fn recheck_later(&mut self, cx: &Context<'_>, id: SubscriptionId) {
        let is_due = is_owned(cx, id) || self.rechecks.to_deactivate.contains(&id);
        if let Some(subscription) = cx.shard.subscription(id).filter(|_| is_due) {
            self.rechecks.add(id, subscription.dialog.watcher());
        }
    }

    /// Repeats the end of a subscription whose command has failed or had no effect, because the subscription had begun another epoch.
    /// A manager proposes nothing but an end for the subscriptions of other owners.
    pub fn repeat_end(&mut self, cx: &Context<'_>, id: SubscriptionId) {
        let Some(subscription) = cx.shard.live_subscription(id) else { return };
        if subscription.owner != cx.config.node || self.rechecks.to_deactivate.contains(&id) {
            self.rechecks.add(id, subscription.dialog.watcher());
        }
    }

    /// Schedules a recheck of a subscription that is new to this node or was refreshed, if its account changed
    /// lately: the node that took the request may not have received that change.
    pub fn schedule_recheck(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        if let Some(subscription) = cx.shard.subscription(id) {
            self.rechecks.schedule(
                id,
                subscription.dialog.watcher(),
                subscription.dialog.presentity(),
                cx.now.monotonic,
            );
        }
    }

    /// Schedules the recheck that the former owner of a subscription has left. Returns true if the record of that owner shows none.
    /// Without a record, only recent reports count.
    pub(super) fn take_over_recheck(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        from: NodeId,
    ) -> bool {
        let former = cx.shard.node(from).filter(|_| from != cx.config.node);
        let Some(record) = former.and_then(|former| former.rechecked) else {
            self.schedule_recheck(cx, id);
            return false;
        };
        let Some(subscription) = cx.shard.subscription(id) else { return false };
        let dialog = &subscription.dialog;
        self.rechecks.schedule_moved(id, dialog.watcher(), dialog.presentity(), record, cx.now)
    }

    /// Returns how far this node has rechecked its subscriptions, if the group can record that.
    pub(super) fn recheck_record(&self, cx: &Context<'_>) -> Option<v1::Rechecked> {
        let asked = cx.outbox.pending.accounts_in_recheck().chain(self.lists.accounts_with_questions());
        let record = self.rechecks.record(asked, cx.now);
        record.filter(|_| cx.shard.level().has(Capability::RecheckRecords))
    }

    fn add_account(&mut self, cx: &Context<'_>, lane: RecheckLane, account: u64) {
        let of_account =
            cx.shard.subscriptions_by_account(account).take_while(|(found, _)| *found == account);
        let ids = of_account.map(|(_, id)| id).filter(|id| may_decide(cx, lane, *id));
        self.rechecks.add_account(lane, account, ids);
    }

    /// A phone subscribes again after "deactivated", and never after "rejected" (RFC 6665 section 4.1.3).
    fn deactivate(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        if cx.shard.live_subscription(id).is_some() {
            let cause = "the password has changed, or the tenant was suspended";
            self.rechecks.count_deactivation();
            self.propose_subscription_state(cx, id, WatcherStatus::Deactivated, cause);
        }
    }

    fn recheck(&mut self, cx: &mut Context<'_>, turn: RecheckTurn) {
        let id = turn.id;
        let Some(subscription) = cx.shard.live_subscription(id) else { return };
        let dialog = &subscription.dialog;
        let epoch = subscription.epoch;
        // The subscription may have been marked while it waited. Billing's denial could then overtake the deactivation.
        if !may_decide(cx, turn.lane, id) || self.rechecks.to_deactivate.contains(&id) {
            return;
        }
        if !cx.gate.may_reach(dialog.watcher(), subscription.presentity().domain()) {
            let cause = "the tenants have changed";
            return self.propose_subscription_state(cx, id, WatcherStatus::Rejected, cause);
        }
        let watcher = dialog.watcher();
        let realm = subscription.presentity();
        let address = dialog.address();
        let presentity = if dialog.is_list() { watcher } else { address.as_str() };
        let question =
            AuthorisationRequest::of_subscription(watcher, dialog.event(), presentity, realm.domain());
        let source = dialog.flow().map(|flow| flow.remote.to_string()).unwrap_or_default();
        cx.outbox.authorise(AuthorisationPurpose::Recheck { turn, epoch, source }, question);
    }

    /// Handles the answer to a reauthorisation.
    pub fn handle_recheck(
        &mut self,
        cx: &mut Context<'_>,
        turn: RecheckTurn,
        epoch: u32,
        authorisation: &Authorisation,
    ) {
        let id = turn.id;
        log_subscription!(cx.shard.subscription(id), decision = ?authorisation.decision, "Billing decided");
        self.rechecks.handle_answer(turn, authorisation, cx.now.monotonic);
        let Some(billing) = cx.gate.billing_state(authorisation) else { return };
        // The stored state may come from a later answer. A stale answer would then approve a pending watcher, or reject a phone, which never
        // subscribes again. The question is repeated.
        if authorisation.is_stale() {
            return;
        }
        let Some(subscription) = cx.shard.live_subscription(id) else { return };
        if subscription.owner != cx.config.node && billing != WatcherStatus::Rejected {
            return;
        }
        if subscription.epoch != epoch {
            // The subscription moved meanwhile; authorise it again in its new epoch.
            return self.rechecks.add(id, subscription.dialog.watcher());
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
            return self.propose_subscription_state(cx, id, state, "billing and the rules decided again");
        }
        self.lists.authorise_all(cx, id);
    }

    /// Ends a subscription if `main`, the present owner of its address, is not its presentity. The watcher then subscribes again
    /// (RFC 6665 section 4.1.3). Returns whether the owner differs.
    pub fn end_if_moved(&mut self, cx: &mut Context<'_>, id: SubscriptionId, main: &PresentityKey) -> bool {
        let has_moved =
            cx.shard.subscription(id).is_some_and(|stored| stored.dialog.presentity() != main.as_str());
        if has_moved {
            let cause = "the address belongs to another user";
            self.propose_subscription_state(cx, id, WatcherStatus::Deactivated, cause);
        }
        has_moved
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

    /// Proposes a state for the present epoch of a stored subscription.
    pub fn propose_subscription_state(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        state: WatcherStatus,
        cause: &str,
    ) {
        let Some(subscription) = cx.shard.subscription(id) else { return };
        // The gate rejects the watchers of a suspended tenant, who must return when the tenant is resumed.
        let returns = state == WatcherStatus::Rejected && is_suspended(cx, &subscription.dialog);
        let state = if returns { WatcherStatus::Deactivated } else { state };
        log_subscription!(Some(subscription), ?state, cause, "Changing the subscription");
        let command = v1::SetSubscriptionState { id: id.0, epoch: subscription.epoch, state: state.into() };
        cx.outbox.propose(Waiting::SetSubscriptionState(id), Kind::SetSubscriptionState(command));
    }
}

/// Returns how many questions of a lane may be open. Only the walk yields to the lamps, because a reported block must act at once.
fn max_open(cx: &Context<'_>, lane: RecheckLane) -> usize {
    match lane {
        RecheckLane::Named => RecheckQueue::MAX_OPEN,
        RecheckLane::Walk => cx.background_limit(RecheckQueue::MAX_OPEN),
    }
}

/// Returns whether this manager asks about a subscription. With an outdated catalogue it might deny a watcher of another owner by mistake.
fn may_decide(cx: &Context<'_>, lane: RecheckLane, id: SubscriptionId) -> bool {
    is_owned(cx, id) || lane == RecheckLane::Named && !cx.shard.is_ahead_of(&cx.env.tenancy.catalogue)
}

fn is_owned(cx: &Context<'_>, id: SubscriptionId) -> bool {
    cx.shard.subscription(id).is_some_and(|subscription| subscription.owner == cx.config.node)
}

fn is_suspended(cx: &Context<'_>, dialog: &Dialog) -> bool {
    cx.env.tenancy.is_user_suspended(dialog.watcher())
        || cx.env.tenancy.is_user_suspended(dialog.presentity())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::config;
    use crate::api::{ApiRequest, ApiTicket, ChangeCatalogue, Write};
    use crate::auth::BillingDecision;
    use crate::driver::Input;
    use crate::notifier::RecheckQueue;
    use crate::subscriber::testing::Office;

    #[test]
    fn the_suspension_of_a_tenant_ends_its_subscriptions_and_asks_billing_about_no_other_customer() {
        let domains = vec!["lab.test".to_owned(), "acme.test".to_owned()];
        let mut office = Office::start(crate::AgentConfig { domains, ..config(false) });
        let of_lab = office.watch("alice@lab.test", "bob@lab.test", "presence");
        let of_acme = office.watch("carol@acme.test", "dave@acme.test", "presence");
        let across = office.watch("carol@acme.test", "bob@lab.test", "presence");
        let standing = v1::TenantStanding::Suspended.into();
        let suspended = v1::Tenant { name: "acme.test".into(), standing, ..v1::Tenant::default() };
        let change =
            ChangeCatalogue::one(&Write::internal(), v1::catalogue_change::Kind::SetTenant(suspended), None);
        office.wait(2_000);
        // A question about a subscription would end it.
        office.billing = |_, answer| answer.decision = BillingDecision::Deny;

        office.input(Input::Api(ApiTicket(1), ApiRequest::ChangeCatalogue(change)));
        office.wait(2_000);

        assert!([of_acme, across].iter().all(|call| office.shown(call).contains("reason=deactivated")));
        assert!(office.shown(&of_lab).contains("Subscription-State: active"), "{}", office.shown(&of_lab));
    }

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
        assert_eq!(office.questions.len(), RecheckQueue::MAX_OPEN + addresses::MAX_OPEN);

        office.billing = |_, answer| answer.decision = BillingDecision::Deny;
        office.is_billing_slow = false;
        office.wait(2_000);
        assert!(calls.iter().all(|call| office.shown(call).contains("reason=rejected")));
    }
}
