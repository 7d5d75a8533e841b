//! Billing: the accounts, their addresses, and changes of both. A question that is in flight during a change gets the old answer.
//! The nodes learn of a change after a delay, or when they have reconnected their stream.

use std::time::Duration;

use presence_agent::Ticket;
use presence_agent::auth::{Authorisation, AuthorisationRequest, Decision, Invalidated};
use presence_agent::driver::Input;

use crate::coverage::Seen;
use crate::invariants::Timeline;
use crate::managers::Place;
use crate::names::{Address, NODES, USERS, User};
use crate::rng::Rng;
use crate::world::World;

pub struct Billing {
    /// By user.
    pub decisions: Vec<Timeline<Decision>>,
    /// The owner of [`Address::Hotline`].
    pub hotline: Timeline<User>,
    pub down_until: u64,
    /// How long managers may cache an answer.
    cache: Duration,
}

impl Billing {
    pub fn new(rng: &mut Rng) -> Billing {
        Billing {
            decisions: (0..USERS).map(|_| Timeline::new(Decision::Allow)).collect(),
            hotline: Timeline::new(rng.index(USERS)),
            down_until: 0,
            cache: Duration::from_secs([0, 5, 60][rng.index(3)]),
        }
    }

    /// Returns the users who have had an address since a time.
    pub fn owners(&self, address: Address, since: u64) -> Vec<User> {
        match address {
            Address::Main(user) | Address::Number(user) => vec![user],
            Address::Hotline => self.hotline.since(since).collect(),
            Address::Parking | Address::Team | Address::Inner => Vec::new(),
        }
    }

    fn further_addresses(&self, user: User) -> impl Iterator<Item = Address> + use<> {
        [Address::Number(user)].into_iter().chain((self.hotline.last() == user).then_some(Address::Hotline))
    }

    fn answer(&self, question: &AuthorisationRequest) -> Authorisation {
        let owner = |name| self.owners(Address::parse(name)?, u64::MAX).pop();
        let (account, presentity) = (owner(&question.subject.account), owner(&question.subject.presentity));
        let decision = match account.map_or(Decision::Deny, |user| self.decisions[user].last()) {
            Decision::Pending if question.subject.method != "SUBSCRIBE" || account == presentity => {
                Decision::Allow
            }
            decision => decision,
        };
        Authorisation {
            decision,
            cache: self.cache,
            identity: account.map(|user| Address::Main(user).key()),
            addresses: account
                .into_iter()
                .flat_map(|user| self.further_addresses(user))
                .map(Address::key)
                .collect(),
            owns_watcher: account.is_some() && owner(&question.watcher) == account,
            is_unknown: account.is_none(),
            presentity: presentity.map(|user| Address::Main(user).key()),
            unknown_presentity: presentity.is_none(),
            ..Authorisation::allowed()
        }
    }
}

impl World {
    pub fn ask_billing(&mut self, place: Place, ticket: Ticket, question: &AuthorisationRequest) {
        let has_faults = self.faults.contains(&self.now);
        let answer = if self.now < self.billing.down_until || has_faults && self.rng.percent(2) {
            self.seen.count(Seen::BillingUnavailable);
            Authorisation::unavailable()
        } else {
            self.billing.answer(question)
        };
        let delay = if has_faults && self.rng.percent(5) {
            self.rng.between(100, 1_500)
        } else {
            self.rng.between(1, 20)
        };
        self.trace(|| format!("{place:?} asks {:?}: {:?} in {delay} ms", question.subject, answer.decision));
        self.send(place, delay, Input::Authorisation(ticket, answer));
    }

    pub fn change_account(&mut self, user: User, decision: Decision) {
        self.seen.count(Seen::AccountChanged);
        self.trace(|| format!("billing decides {decision:?} for {}", Address::Main(user)));
        self.billing.decisions[user].push(self.now, decision);
        self.invalidate(&[user], false);
    }

    pub fn move_hotline(&mut self, user: User) {
        self.seen.count(Seen::NumberMoved);
        self.trace(|| format!("billing gives {} to {}", Address::Hotline, Address::Main(user)));
        let former = self.billing.hotline.last();
        self.billing.hotline.push(self.now, user);
        self.invalidate(&[former, user], true);
    }

    /// Connects a node's stream of invalidations, which begins with `All` because earlier ones may be lost.
    pub fn reconnect_billing(&mut self, node: usize) {
        let delay = self.rng.between(1, 1_000);
        self.send_invalidated(node, delay, &Invalidated::All);
    }

    /// After an address has moved, `All` follows the names, as `docs/billing.md` asks.
    fn invalidate(&mut self, users: &[User], has_moved: bool) {
        let addresses =
            users.iter().flat_map(|&user| self.billing.further_addresses(user).chain([Address::Main(user)]));
        let invalidated = Invalidated::Accounts(addresses.map(Address::key).collect());
        for node in 0..NODES {
            if self.faults.contains(&self.now) && self.rng.percent(20) {
                self.seen.count(Seen::InvalidationLost);
                self.reconnect_billing(node);
            } else {
                let delay = self.rng.between(1, 100);
                self.send_invalidated(node, delay, &invalidated);
                if has_moved {
                    self.send_invalidated(node, delay + 1, &Invalidated::All);
                }
            }
        }
    }

    fn send_invalidated(&mut self, node: usize, delay: u64, invalidated: &Invalidated) {
        for group in 0..self.groups.len() {
            self.send(Place { node, group }, delay, Input::Invalidated(invalidated.clone()));
        }
    }
}
