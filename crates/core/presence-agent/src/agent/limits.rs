//! Limits of accounts and source addresses, and of this manager's memory and disk.
//!
//! They are checked before a command is proposed, so replicas need not agree on them.
//!
//! While memory or disk is short, new state is refused: 503 with Retry-After. Refreshes, changes and removals are
//! accepted, so the existing state stays correct and shrinks. Each manager checks its own resources: all replicas
//! fill up together, and a replica that the system kills for lack of memory would be killed again at each start.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use placement::PresentityKey;
use presence::repeat::RepeatKey;
use proto::v1;
use sip::{SourceNetwork, TooOften};

use crate::agent::{Agent, context};
use crate::api::SetSource;
use crate::auth::{AuthorisationRequest, Proof};
use crate::requests::feature_code::SOURCE;
use crate::requests::intent::{ClientRequest, Intent};
use crate::requests::publish::PublishRequest;
use crate::requests::register::RegisterAction;
use crate::requests::responses::Refusal;
use crate::requests::subscribe::SubscribeKind;
use crate::shard::{Bound, route_uri};
use crate::values::Now;
use crate::values::next_hop::recorded_flow;

/// Retry-After in seconds for an address with too many subscriptions, which end only when they expire.
const AFTER: u32 = 60;

impl Agent {
    /// Refuses a new subscription if its source address has reached its limit.
    pub(super) fn check_source_limit(
        &self,
        intent: &Intent,
        question: &AuthorisationRequest,
    ) -> Result<(), Refusal> {
        let max = if self.config.open { 0 } else { self.config.limits.subscriptions_per_source };
        let Intent::Subscribe(subscribe) = intent else { return Ok(()) };
        let begins = subscribe.kind == SubscribeKind::Initial;
        // A trusted peer forwards the subscriptions of many users.
        if max == 0 || !begins || matches!(question.proof, Proof::Asserted(_)) || self.is_recorded(intent) {
            return Ok(());
        }
        let source = subscribe.flow.map(|flow| SourceNetwork::of(flow.remote.ip()));
        let count = source.map_or(0, |source| self.shard.subscriptions_from(source));
        match count < max as usize {
            true => Ok(()),
            false => Err(Refusal::TooMuch { bound: Bound::SubscriptionsPerSource, after: AFTER }),
        }
    }

    /// Returns whether this is a repeat, through another dispatcher, of a request that created a dialog. It gets
    /// the same response.
    fn is_recorded(&self, intent: &Intent) -> bool {
        let Intent::Subscribe(subscribe) = intent else { return false };
        let begins = subscribe.kind == SubscribeKind::Initial;
        begins && self.shard.subscription_of(&subscribe.local_tag).is_some()
    }

    /// Counts a request against the rate of its account before it is proposed.
    pub(super) fn charge(
        &mut self,
        client: &ClientRequest,
        intent: &Intent,
        account: &str,
        now: Now,
    ) -> Result<(), Refusal> {
        // A copy is not charged again.
        let is_copy = self.outbox.pending.is_proposed(client.id.key) || self.is_recorded(intent);
        if self.config.open || is_copy {
            return Ok(());
        }
        let admitted = self.authoriser.rates.admit(placement::hash(account.as_bytes()), now.monotonic);
        admitted.map_err(|TooOften { retry_after }| {
            let after = u32::try_from(retry_after).unwrap_or(u32::MAX);
            Refusal::TooMuch { bound: Bound::RequestsPerAccount, after }
        })
    }

    /// Counts a checked password against the wrong ones that a source may try for an account. Beyond them even the right password
    /// is refused, except from a phone of the account that is registered: another phone behind its router may have an old password.
    pub(super) fn count_attempt(
        &mut self,
        account: &str,
        source: &str,
        checked: Result<(), Refusal>,
        now: Now,
    ) -> Result<(), Refusal> {
        let address = source.parse::<SocketAddr>().ok();
        let network = address.map(|address| SourceNetwork::of(address.ip()));
        let key = (placement::hash(account.as_bytes()), network);
        let attempts = &mut self.authoriser.wrong_passwords;
        let Err(TooOften { retry_after }) = attempts.admit(key, now.monotonic) else {
            if checked != Err(Refusal::WrongCredentials) {
                attempts.refund(key, now.monotonic);
            }
            return checked;
        };
        let mut bindings =
            self.shard.presentity_of(account).into_iter().flat_map(|state| state.bindings.iter());
        let flow = |route: &str| route_uri(route.as_bytes()).and_then(recorded_flow);
        match bindings.any(|binding| flow(&binding.route).is_some_and(|flow| Some(flow.remote) == address)) {
            true => checked,
            false => Err(Refusal::TooMuch {
                bound: Bound::WrongPasswords,
                after: u32::try_from(retry_after).unwrap_or(u32::MAX),
            }),
        }
    }

    /// Sets which resource of this manager is short, if any.
    pub fn set_shortage(&mut self, bound: Option<Bound>) {
        self.status.shortage = bound;
    }

    /// Lets the agent compose or retransmit this many NOTIFYs, to other next hops than those in `lagging`. Further NOTIFYs wait for a later
    /// call, and then have the newest state. There is no limit before the first call.
    pub fn allow_notifies(&mut self, count: usize, lagging: BTreeSet<SocketAddr>, now: Now) {
        self.notifier.set_allowance(&mut context!(self, now), count, lagging);
        self.finish_input(now);
    }

    /// Returns what is left of [`Self::allow_notifies`].
    pub fn allowed_notifies(&self) -> usize {
        self.notifier.allowance()
    }

    /// Refuses a request that adds state while a resource is short.
    pub(super) fn check_shortage(&self, client: &ClientRequest, intent: &Intent) -> Result<(), Refusal> {
        match self.status.shortage {
            Some(bound) if self.is_new(client, intent) => Err(Refusal::Short(bound)),
            _ => Ok(()),
        }
    }

    /// The same for a change by a program.
    pub(super) fn check_shortage_for_source(&self, change: &SetSource) -> Result<(), Bound> {
        let is_new = change.state.is_some() && !self.has_source(&change.presentity, &change.source);
        match self.status.shortage {
            Some(bound) if is_new => Err(bound),
            _ => Ok(()),
        }
    }

    /// Returns whether the request would add a record.
    fn is_new(&self, client: &ClientRequest, intent: &Intent) -> bool {
        // A repeat gets the response to the first copy.
        let is_copy = |presentity: &PresentityKey, key: RepeatKey| {
            self.outbox.pending.is_proposed(key) || self.shard.has_applied(presentity, key)
        };
        let is_new = match intent {
            Intent::Subscribe(subscribe) => {
                subscribe.kind == SubscribeKind::Initial && !self.is_recorded(intent)
            }
            Intent::Publish(publish) => self.is_new_publication(client, publish),
            Intent::Register(register) => match &register.action {
                RegisterAction::Query | RegisterAction::RemoveAll => false,
                RegisterAction::Bind(bindings) => {
                    bindings.iter().any(|binding| self.is_new_binding(&register.aor, binding))
                }
            },
            Intent::Dial(dial) => !self.has_source(&dial.presentity, SOURCE),
            Intent::Call(_) => false,
            Intent::Message(_) => true,
            Intent::Observe(call) => !self.has_source(&call.presentity, &call.source),
        };
        is_new && !is_copy(intent.presentity(), client.id.key)
    }

    /// A PUBLISH without an entity-tag is not new if it replaces a publication of the same client.
    fn is_new_publication(&self, client: &ClientRequest, publish: &PublishRequest) -> bool {
        if !publish.if_match.is_empty() || publish.expires == 0 {
            return false;
        }
        let (presentity, (call, _)) = (self.shard.presentity(&publish.presentity), client.call());
        !presentity.into_iter().flat_map(|presentity| presentity.publications.iter()).any(
            |(_, publication)| {
                let is_its = publication.source == client.source
                    || publication.client.is_some_and(|last| last.call == call);
                publication.event == publish.package.name && is_its
            },
        )
    }

    fn is_new_binding(&self, aor: &PresentityKey, asked: &v1::Binding) -> bool {
        let presentity = self.shard.presentity(aor);
        let is_its = |instance: &str, contact: &str| match asked.instance.as_str() {
            "" => contact == asked.contact,
            asked => instance == asked,
        };
        let mut bindings = presentity.into_iter().flat_map(|presentity| presentity.bindings.iter());
        asked.expires > 0 && !bindings.any(|binding| is_its(&binding.instance, &binding.contact))
    }

    fn has_source(&self, presentity: &PresentityKey, source: &str) -> bool {
        self.shard.presentity(presentity).is_some_and(|state| state.sources.contains_key(source))
    }
}

#[cfg(test)]
mod tests {
    use presence::status::Status;

    use super::*;
    use crate::agent::testing::{Manager, config, now};
    use crate::api::ApiReply;

    const BODY: &str = "<presence xmlns=\"urn:ietf:params:xml:ns:pidf\" entity=\"sip:bob@lab.test\">\
        <tuple id=\"a\"><status><basic>open</basic></status></tuple></presence>";

    #[test]
    fn a_notify_and_its_retransmission_wait_until_they_are_allowed() {
        let mut manager = Manager::start(config(true), None);
        let allow = |manager: &mut Manager, count, now| {
            manager.agent.handle_timeout(now, None);
            manager.agent.allow_notifies(count, BTreeSet::new(), now);
            manager.perform();
            std::mem::take(&mut manager.sent)
        };
        allow(&mut manager, 0, now());
        assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", "", ""), 200);
        assert_eq!(manager.request("PUBLISH sip:bob@lab.test", "", BODY), 200);
        let later = Now { monotonic: now().monotonic + std::time::Duration::from_millis(500), ..now() };

        let sent = [(0, now()), (1, now()), (0, later), (1, later)]
            .map(|(count, now)| allow(&mut manager, count, now));

        assert!(sent[1].contains("<basic>open</basic>"), "{sent:?}");
        assert_eq!(sent, ["", &sent[1], "", &sent[1]]);
    }

    #[test]
    fn a_next_hop_that_lags_delays_only_its_own_watchers() {
        let mut manager = Manager::start(config(true), None);
        manager.agent.allow_notifies(9, ["192.0.2.7:5060".parse().unwrap()].into(), now());

        manager.request("SUBSCRIBE sip:bob@lab.test", "", "");
        assert_eq!(manager.sent, "");
        manager.request("SUBSCRIBE sip:bob@lab.test", "Contact: <sip:bob@192.0.2.8>\r\n", "");
        assert!(manager.sent.starts_with("NOTIFY sip:bob@192.0.2.8 "));
        manager.request("PUBLISH sip:bob@lab.test", "", BODY);
        manager.agent.allow_notifies(9, BTreeSet::new(), now());
        manager.perform();

        assert!(
            manager.sent.starts_with("NOTIFY sip:bob@192.0.2.7 ")
                && manager.sent.contains("<basic>open</basic>")
        );
    }

    #[test]
    fn during_a_shortage_existing_state_can_be_refreshed_changed_and_removed_but_not_added() {
        let mut manager = Manager::start(config(true), None);
        let published = manager.request("PUBLISH sip:bob@lab.test", "", BODY);
        let tag = format!("SIP-If-Match: {}\r\n", manager.header("SIP-ETag"));
        let others =
            ["REGISTER sip:lab.test", "SUBSCRIBE sip:bob@lab.test"].map(|line| manager.request(line, "", ""));
        assert_eq!((published, others), (200, [200, 200]));

        for bound in [Bound::Memory, Bound::Disk] {
            manager.agent.set_shortage(Some(bound));
            for (line, headers, body) in [
                ("PUBLISH sip:carol@lab.test", "", BODY),
                ("SUBSCRIBE sip:bob@lab.test", "", ""),
                ("REGISTER sip:lab.test", "Contact: <sip:bob@192.0.2.8>\r\n", ""),
            ] {
                assert_eq!(manager.request(line, headers, body), 503, "{line}");
                assert_eq!(manager.header("Retry-After"), "30");
            }
        }

        assert_eq!(manager.request("REGISTER sip:lab.test", "", ""), 200);
        assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", "Expires: 0\r\n", ""), 200, "a fetch");
        assert_eq!(manager.request("PUBLISH sip:bob@lab.test", &tag, BODY), 200);
        assert_eq!(
            manager.request("PUBLISH sip:bob@lab.test", "", BODY),
            200,
            "a client that lost its entity-tag replaces its publication"
        );
        assert_eq!(manager.request("REGISTER sip:lab.test", "Expires: 0\r\n", ""), 200);

        manager.agent.set_shortage(None);
        assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", "", ""), 200);
    }

    #[test]
    fn during_a_shortage_programs_can_change_and_remove_sources_but_not_add_them() {
        let mut manager = Manager::start(config(true), None);
        assert!(matches!(manager.set_source("portal", Some(Status::Away)), ApiReply::Done(_)));

        manager.agent.set_shortage(Some(Bound::Memory));

        assert_eq!(manager.set_source("calendar", Some(Status::Away)), ApiReply::Short(Bound::Memory));
        assert!(matches!(manager.set_source("portal", Some(Status::Available)), ApiReply::Done(_)));
        assert!(matches!(manager.set_source("portal", None), ApiReply::Done(_)));
    }
}
