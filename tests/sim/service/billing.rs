//! Billing: the accounts, their addresses, and changes of both. A question that is in flight during a change gets the old answer.
//! The managers learn of a change after a delay, or when they have reconnected their stream.
//! [`crate::billing_faults`] puts the adapter between the managers and this billing system.

use std::collections::BTreeMap;
use std::time::Duration;

use placement::PresentityKey;
use presence_agent::Ticket;
use presence_agent::auth::{Authorisation, AuthorisationRequest, BillingDecision, Invalidated, Proof};
use presence_agent::driver::Input;
use proto::v1::{AuthoriseRequest, AuthoriseResponse, Decision};
use sip::digest::{Algorithm, ha1};

use super::replica::Place;
use crate::coverage::Seen;
use crate::invariants::Timeline;
use crate::names::{Address, PASSWORD, USERS, User};
use crate::network::Host;
use crate::rng::Rng;
use crate::shape::{Shape, Workload};
use crate::world::World;

pub struct Billing {
    /// By the main address of each account. Other accounts are denied.
    pub decisions: BTreeMap<String, Timeline<BillingDecision>>,
    /// The user of [`Address::Hotline`].
    pub hotline: Timeline<User>,
    /// The most subscriptions of an account; 0 sets no limit.
    pub quota: u32,
    pub down_until: u64,
    /// The answers name the addresses of accounts.
    has_aliases: bool,
    /// Billing verifies a digest itself instead of returning the HA1.
    keeps_secrets: bool,
    /// How long managers may cache an answer.
    cache: Duration,
}

impl Billing {
    pub fn new(shape: Shape, rng: &mut Rng) -> Billing {
        let allowed = |user| (Address::Main(user).key().to_string(), Timeline::new(BillingDecision::Allow));
        Billing {
            decisions: (0..USERS).map(allowed).collect(),
            hotline: Timeline::new(rng.index(USERS)),
            quota: 0,
            down_until: 0,
            has_aliases: matches!(shape.workload, Workload::Features | Workload::Lamps),
            keeps_secrets: rng.percent(30),
            cache: Duration::from_secs([0, 5, 20, 60][rng.index(4)]),
        }
    }

    pub fn decision(&self, account: &str) -> BillingDecision {
        self.decisions.get(account).map_or(BillingDecision::Deny, Timeline::last)
    }

    pub fn decisions_of(&self, user: User) -> &Timeline<BillingDecision> {
        &self.decisions[Address::Main(user).key().as_str()]
    }

    /// Returns whether a 403 to this account can be correct.
    pub fn may_refuse(&self, account: &str) -> bool {
        self.quota > 0 || self.decisions[account].since(0).any(|decision| decision != BillingDecision::Allow)
    }

    /// Returns the users who have had an address since a time.
    pub fn users_of(&self, address: Address, since: u64) -> Vec<User> {
        match address {
            Address::Main(user) | Address::Number(user) => vec![user],
            Address::Hotline => self.hotline.since(since).collect(),
            Address::Parking | Address::Team | Address::Inner => Vec::new(),
        }
    }

    /// Answers a call of the adapter, in a workload without aliases.
    pub fn respond(&self, request: &AuthoriseRequest, marks: bool) -> AuthoriseResponse {
        let account = PresentityKey::of(&request.account).expect("the adapter has checked the account");
        let decision = match self.decision(account.as_str()) {
            _ if request.method != "SUBSCRIBE" => Decision::Allow,
            BillingDecision::Deny => Decision::Deny,
            BillingDecision::Pending => Decision::Pending,
            _ => Decision::Allow,
        };
        let digest = request.digest.as_ref().filter(|_| !self.keeps_secrets);
        let secret = digest.map(|digest| ha1(Algorithm::Md5, &digest.username, &digest.realm, PASSWORD));
        AuthoriseResponse {
            decision: decision.into(),
            ha1_md5: secret.unwrap_or_default(),
            cache_seconds: self.cache.as_secs() as u32,
            max_subscriptions: self.quota,
            covers_tenant: marks,
            ..AuthoriseResponse::default()
        }
    }

    fn answer(&self, question: &AuthorisationRequest) -> Authorisation {
        let subject = &question.subject;
        let account = self.main_address(&subject.account);
        let presentity = self.main_address(&subject.presentity);
        let decision = match self.decision(account.as_ref().map_or(&subject.account, PresentityKey::as_str)) {
            // Without aliases, billing decides only about watchers.
            _ if !self.has_aliases && subject.method != "SUBSCRIBE" => BillingDecision::Allow,
            BillingDecision::Pending if subject.method != "SUBSCRIBE" => BillingDecision::Allow,
            BillingDecision::Pending if account.is_some() && account == presentity => BillingDecision::Allow,
            decision => decision,
        };
        let mut answer = Authorisation {
            decision,
            cache: self.cache,
            max_subscriptions: self.quota,
            ..Authorisation::allowed()
        };
        if self.has_aliases {
            answer.addresses = self.aliases(&subject.account);
            answer.owns_watcher = account.is_some() && self.main_address(&question.watcher) == account;
            answer.is_unknown = account.is_none();
            answer.identity = account;
            answer.unknown_presentity = presentity.is_none();
            answer.presentity = presentity;
        }
        if let Proof::Digest(digest) = &question.proof
            && !self.keeps_secrets
        {
            answer.ha1_md5 = ha1(Algorithm::Md5, digest.username(), digest.realm(), PASSWORD);
            if decision == BillingDecision::Allow {
                answer.decision = BillingDecision::Verify;
            }
        }
        answer
    }

    fn user_of(&self, address: &str) -> Option<User> {
        self.users_of(Address::parse(address)?, u64::MAX).pop()
    }

    fn main_address(&self, address: &str) -> Option<PresentityKey> {
        self.user_of(address).map(|user| Address::Main(user).key())
    }

    fn aliases(&self, address: &str) -> Vec<PresentityKey> {
        match self.user_of(address) {
            Some(user) if user == self.hotline.last() => {
                vec![Address::Number(user).key(), Address::Hotline.key()]
            }
            Some(user) => vec![Address::Number(user).key()],
            None => Vec::new(),
        }
    }
}

impl World {
    pub fn ask_billing(&mut self, place: Place, ticket: Ticket, question: AuthorisationRequest) {
        let fails = self.now < self.billing.down_until || self.has_drawn_faults() && self.rng.percent(3);
        let answer = if fails {
            self.seen.count(Seen::BillingUnavailable);
            Authorisation::unavailable()
        } else {
            self.billing.answer(&question)
        };
        self.trace(|| format!("{place:?} asks {:?}: {:?}", question.subject, answer.decision));
        let is_slow = self.has_drawn_faults() && self.rng.percent(5);
        let work = if is_slow { self.rng.between(100, 2_000) } else { self.rng.between(0, 15) };
        let answered_at = self.network.arrival(Host::Manager(place.node), Host::Billing, self.now) + work;
        let arrival = self.in_process(place.node, move |world| {
            let Some(replica) = world.replica(place) else { return };
            replica.knows_aliases |= !answer.addresses.is_empty();
            world.handle_input(place, Input::Authorisation(ticket, answer));
        });
        self.at(answered_at, move |world| world.transmit(Host::Billing, Host::Manager(place.node), arrival));
    }

    pub fn change_account(&mut self, account: PresentityKey, decision: BillingDecision) {
        self.seen.count(Seen::AccountChanged);
        self.trace(|| format!("billing decides {decision:?} for {account}"));
        let decisions =
            self.billing.decisions.get_mut(account.as_str()).expect("the workload has made the account");
        decisions.push(self.now, decision);
        self.invalidate(&[self.naming(&[account])]);
    }

    /// Blocks accounts, and reports only that any account may have changed.
    pub fn block_without_names(&mut self, accounts: Vec<String>) {
        self.seen.count(Seen::AccountChanged);
        self.trace(|| format!("billing blocks {accounts:?}"));
        for account in accounts {
            let decisions =
                self.billing.decisions.get_mut(&account).expect("the workload has made the account");
            decisions.push(self.now, BillingDecision::Deny);
        }
        self.invalidate(&[Invalidated::All]);
    }

    pub fn move_hotline(&mut self, user: User) {
        self.seen.count(Seen::NumberMoved);
        self.trace(|| format!("billing gives {} to {}", Address::Hotline, Address::Main(user)));
        let accounts = [self.billing.hotline.last(), user].map(|user| Address::Main(user).key());
        self.billing.hotline.push(self.now, user);
        // After an address has moved, `All` follows the names, as `docs/billing.md` asks.
        self.invalidate(&[self.naming(&accounts), Invalidated::All]);
    }

    /// Connects a manager's stream of invalidations, which begins with `All` because earlier invalidations may be lost.
    pub fn reconnect_billing(&mut self, node: usize) {
        let longest = if self.has_drawn_faults() { 3_000 } else { 1_000 };
        let delay = self.rng.between(1, longest);
        self.send_invalidated(node, delay, Invalidated::All);
    }

    /// Returns the invalidation of all addresses of some accounts.
    fn naming(&self, accounts: &[PresentityKey]) -> Invalidated {
        let aliases = accounts.iter().flat_map(|account| self.billing.aliases(account.as_str()));
        Invalidated::Accounts(aliases.chain(accounts.iter().cloned()).collect())
    }

    pub fn invalidate(&mut self, messages: &[Invalidated]) {
        if self.options.billing_fault.is_some()
            && !messages.iter().all(|report| self.report_to_adapter(report))
        {
            return;
        }
        for node in 0..self.managers.len() {
            if self.has_drawn_faults() && self.rng.percent(20) {
                self.seen.count(Seen::InvalidationLost);
                self.send_to_groups(node, 0, || Input::HasReports(false));
                self.reconnect_billing(node);
                continue;
            }
            let delay = self.rng.between(1, 100);
            for invalidated in messages {
                self.send_invalidated(node, delay, invalidated.clone());
            }
        }
    }

    fn send_invalidated(&mut self, node: usize, delay: u64, invalidated: Invalidated) {
        self.send_to_groups(node, delay, move || Input::Invalidated(invalidated.clone()));
    }

    fn send_to_groups(&mut self, node: usize, delay: u64, input: impl Fn() -> Input + 'static) {
        let arrival = self.in_process(node, move |world| {
            for group in 0..world.groups.len() {
                world.handle_input(Place { node, group }, input());
            }
        });
        self.after(delay, move |world| world.transmit(Host::Billing, Host::Manager(node), arrival));
    }
}
