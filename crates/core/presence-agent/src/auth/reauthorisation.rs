//! Reauthorisation of existing subscriptions after billing reported changed accounts (RFC 3856 section 6.6.2, RFC
//! 6665 section 4.2.2). Each owner requests it for its own subscriptions; a changed decision goes into the log.

use placement::PresentityKey;
use presence::position::Position;
use proto::v1::command::Kind;
use proto::v1::{self, Standing};

use crate::agent::pending::{AuthorisationPurpose, Intent, Waiting};
use crate::agent::{Agent, MetricEvent, Now, Output};
use crate::auth::{Authorisation, AuthorisationRequest, Decision, Invalidated, RecheckQueue};
use crate::notifier::next_hop::recorded_flow;
use crate::requests::common::route_uri;
use crate::requests::responses::Refusal;
use crate::shard::SubscriptionId;

impl Agent {
    pub fn handle_invalidated(&mut self, invalidated: &Invalidated, now: Now) {
        self.rechecks.report(invalidated, now.monotonic);
        match invalidated {
            Invalidated::All => self.authorisations.forget_all(),
            Invalidated::Gap => self.authorisations.shorten(RecheckQueue::SLOW_WALK, now.monotonic),
            Invalidated::Accounts(accounts) => {
                for account in accounts {
                    self.authorisations.forget(account.as_str());
                    let of_account = self.shard.subscriptions_of(account.as_str());
                    of_account.for_each(|id| self.rechecks.add(id));
                }
            }
        }
        self.request_rechecks(now);
    }

    /// Requests authorisations for the subscriptions that are due.
    pub(crate) fn request_rechecks(&mut self, now: Now) {
        let deliveries = &self.deliveries;
        // Before the Boot is in the log, this node does not know what it owns.
        if !self.booted {
            return;
        }
        for id in self.rechecks.take_due(deliveries.len(), |from| deliveries.ids_from(from), now.monotonic) {
            self.recheck(id, now);
        }
    }

    /// Schedules a recheck of a subscription that is new to this node or was refreshed, if its account changed
    /// lately: the node that took the request may not have received that change.
    pub(crate) fn schedule_recheck(&mut self, id: SubscriptionId, now: Now) {
        if let Some(held) = self.shard.subscription(id) {
            self.rechecks.schedule(id, held.dialog.watcher(), now.monotonic);
        }
    }

    /// Refuses a SUBSCRIBE for a presentity of another tenant, whether it exists or not. A dialog created before
    /// the tenants were configured ends.
    pub(crate) fn check_tenant(&mut self, intent: &Intent, account: &str) -> Result<(), Refusal> {
        let is_watched = matches!(intent, Intent::Subscribe(_) | Intent::Message(_));
        if !is_watched || self.may_watch(account, intent.presentity().domain()) {
            return Ok(());
        }
        self.reject_dialog(intent, account);
        Err(Refusal::Forbidden("Presentity Of Another Tenant"))
    }

    pub(crate) fn may_watch(&self, watcher: &str, domain: &str) -> bool {
        self.config.tenants.may_watch(PresentityKey::restored(watcher).domain(), domain)
    }

    fn recheck(&mut self, id: SubscriptionId, now: Now) {
        let held = self.shard.subscription(id);
        let Some(held) = held.filter(|held| held.owner == self.config.node && held.ended.is_none()) else {
            return;
        };
        let (dialog, epoch) = (&held.dialog, held.epoch);
        if !self.may_watch(dialog.watcher(), held.presentity().domain()) {
            return self.propose_subscription_state(id, epoch, Standing::Rejected);
        }
        let (watcher, realm) = (dialog.watcher(), held.presentity());
        let presentity = if dialog.entries().is_empty() { dialog.presentity() } else { watcher };
        let question =
            AuthorisationRequest::of_subscription(watcher, dialog.event(), presentity, realm.domain());
        let flow = dialog.route_set().next().and_then(|route| route_uri(route.as_bytes()));
        let flow = flow.and_then(recorded_flow);
        let source = flow.map(|flow| flow.remote.to_string()).unwrap_or_default();
        self.request_authorisation(AuthorisationPurpose::Recheck { id, epoch, source }, question, now);
    }

    /// Handles the answer to a reauthorisation.
    pub(crate) fn handle_recheck(
        &mut self,
        id: SubscriptionId,
        epoch: u32,
        authorisation: &Authorisation,
        now: Now,
    ) {
        let billing = match authorisation.decision {
            Decision::Allow | Decision::Verify => Standing::Active,
            Decision::Pending => Standing::Pending,
            Decision::Deny => Standing::Rejected,
            Decision::Unavailable => {
                self.rechecks.pause(now.monotonic);
                return self.rechecks.add(id);
            }
        };
        let held = self.shard.subscription(id).filter(|held| held.ended.is_none()).cloned();
        let Some(held) = held else { return };
        if held.epoch != epoch {
            // The subscription moved meanwhile; authorise it again in its new epoch.
            return self.rechecks.add(id);
        }
        let (watcher, presentity) = (held.dialog.watcher(), held.dialog.presentity());
        let standing = match billing {
            Standing::Rejected => billing,
            _ if self.lists.has(id) => billing,
            _ => self.standing_by_rules(watcher, presentity, billing, now),
        };
        if held.standing() != standing {
            return self.propose_subscription_state(id, epoch, standing);
        }
        self.recheck_list(id);
    }

    /// Handles a committed change of the subscription's state. Billing may have reported another change since, so a
    /// recheck is scheduled.
    pub(crate) fn handle_state_set(&mut self, id: SubscriptionId, now: Now) {
        self.own(id, Position::default());
        let held = self.shard.subscription(id);
        if held.is_some_and(|held| held.owner == self.config.node && held.ended.is_some()) {
            self.outputs.push_back(Output::Metric(MetricEvent::Rejected));
            // The final NOTIFY ignores a Retry-After of the watcher, because the record expires in 64 s.
            self.deliveries.clear_failures(id);
        }
        self.wake(id);
        self.schedule_recheck(id, now);
    }

    /// Ends the dialog of a request that was denied (RFC 6665 section 4.2.2).
    pub(crate) fn reject_dialog(&mut self, intent: &Intent, account: &str) {
        let Intent::Subscribe(subscribe) = intent else { return };
        let Some(id) = SubscriptionId::of(&subscribe.local_tag) else { return };
        let held = self.shard.subscription_of(&subscribe.local_tag);
        if let Some(held) = held.filter(|held| held.ended.is_none() && held.dialog.watcher() == account) {
            self.propose_subscription_state(id, held.epoch, Standing::Rejected);
        }
    }

    pub(crate) fn propose_subscription_state(&mut self, id: SubscriptionId, epoch: u32, standing: Standing) {
        let judge = v1::Judge { id: id.0, epoch, standing: standing.into() };
        self.propose(Waiting::SetSubscriptionState(id), Kind::Judge(judge));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{Manager, config, now};
    use crate::auth::{Tenant, Tenants};

    const BOB_OF_GLOBEX: &str = "Call-ID: watch\r\nP-Asserted-Identity: <sip:bob@globex.test>\r\n";

    fn tenants() -> Tenants {
        let acme = Tenant { name: "acme".into(), domains: vec!["lab.test".into()], ..Tenant::default() };
        Tenants::new(vec![acme])
    }

    #[test]
    fn a_watcher_of_another_tenant_is_refused_without_asking_billing() {
        let mut manager = Manager::start(config(false), None);
        manager.agent.config.tenants = tenants();

        for presentity in ["alice", "nobody"] {
            manager.request(&format!("SUBSCRIBE sip:{presentity}@lab.test"), BOB_OF_GLOBEX, "");

            let refused = manager.response.starts_with("SIP/2.0 403 Presentity Of Another Tenant\r\n");
            assert!(refused && manager.questions.is_empty(), "{}", manager.response);
        }
        let colleague = BOB_OF_GLOBEX.replace("globex", "lab");
        assert_eq!(manager.request("SUBSCRIBE sip:alice@lab.test", &colleague, ""), 200);
        assert_eq!(manager.questions.len(), 1);
    }

    #[test]
    fn an_older_subscription_across_tenants_ends_at_its_next_refresh() {
        let mut manager = Manager::start(config(false), None);
        assert_eq!(manager.request("SUBSCRIBE sip:alice@lab.test", BOB_OF_GLOBEX, ""), 200);
        let refresh = format!("To: {}\r\n{BOB_OF_GLOBEX}", manager.header("To"));

        manager.agent.config.tenants = tenants();
        assert_eq!(manager.request("SUBSCRIBE sip:alice@lab.test", &refresh, ""), 403);

        assert!(manager.sent.contains("Subscription-State: terminated;reason=rejected"), "{}", manager.sent);
        assert!(manager.agent.watchers(&PresentityKey::restored("alice@lab.test"), now()).is_empty());
    }
}
