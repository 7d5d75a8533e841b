//! Who may see a note: billing first, then the rules of the user, then those of the domain.
//!
//! A manager may act on a decision that is [`DELAY`] old, and during faults on any decision since they began. But notes and rules
//! share a log, so rules that were replaced before a note was stored never permit it.

use presence_agent::auth::BillingDecision;

use super::{Register, Rule, Value};
use crate::coverage::Seen;
use crate::names::{Address, Marker, User};
use crate::workloads::features::rules::Handling;
use crate::world::World;

/// The time in ms within which a right ends, and the time that the cluster gets after the last fault.
const DELAY: u64 = 3_000;
const RECOVERY: u64 = 8_000;

impl World {
    /// Checks the notes in what a user receives. `door` is counted for each.
    pub fn check_read(&mut self, reader: User, text: &[u8], door: Seen) {
        let is_recovering =
            (self.faults.start..self.faults.end + RECOVERY).contains(&self.now) && self.shape.has_faults;
        let lately = if is_recovering { self.faults.start } else { self.now }.saturating_sub(DELAY);
        for marker in Marker::all_in(text) {
            let write = &self.invariants.writes.all[marker.0];
            let register = write.register;
            let stored_at = write.effects.first().copied().unwrap_or(0);
            let is_permitted = match register {
                Register::Status(user) | Register::Dialled(user) | Register::Calendar(user) => {
                    self.seen.count(if register == Register::Calendar(user) {
                        Seen::MeetingShown
                    } else {
                        door
                    });
                    self.may_see(reader, user, lately, lately.max(stored_at))
                }
                // A caller learns the target of a forward from the 302.
                Register::Forward(user) => user == reader || door == Seen::NoteInRefusal,
                Register::List(_) | Register::Person(_) => true,
                Register::Rules(_) | Register::DomainRules(_) | Register::Messages(_) => false,
            };
            if !is_permitted {
                let reader = Address::Main(reader);
                self.violated(
                    Rule::OnlyPermittedReaders,
                    format!("{reader} gets {marker} of {register:?} as {door:?}"),
                );
            }
        }
    }

    /// Returns whether any decision of billing since `since`, and any rules since `rules_since`, let a reader see a user's notes.
    pub(super) fn may_see(&self, reader: User, user: User, since: u64, rules_since: u64) -> bool {
        // Billing leaves a pending watcher to a rule of the user.
        let is_approved = || {
            self.handlings(reader, Register::Rules(user), since, since)
                .iter()
                .any(|own| *own >= Some(Handling::PoliteBlock))
        };
        let is_billed = self.billing.decisions_of(reader).since(since).any(|decision| match decision {
            BillingDecision::Pending => reader == user || is_approved(),
            decision => decision == BillingDecision::Allow,
        });
        is_billed && self.decisions(reader, user, since, rules_since).contains(&Handling::Allow)
    }

    /// Returns whether billing or the rules have refused a reader at any time, which ends a subscription.
    pub(super) fn was_refused(&self, reader: User, users: &[User]) -> bool {
        self.billing.decisions_of(reader).since(0).any(|decision| decision == BillingDecision::Deny)
            || users.iter().any(|user| self.decisions(reader, *user, 0, 0).contains(&Handling::Block))
    }

    fn decisions(&self, reader: User, user: User, since: u64, rules_since: u64) -> Vec<Handling> {
        if reader == user {
            return vec![Handling::Allow];
        }
        let group = self.topology.group_of(&Address::Main(user).key());
        let mut handlings = self.handlings(reader, Register::Rules(user), since, rules_since);
        if handlings.contains(&None) {
            let of_domain = self
                .domain_rules(group, since, rules_since)
                .into_iter()
                .flat_map(|(rules, rules_since)| self.handlings(reader, rules, since, rules_since));
            handlings.extend(of_domain.map(|handling| handling.or(Some(Handling::Allow))));
        }
        handlings.into_iter().flatten().collect()
    }

    /// Returns what each version of some rules decides for each set of addresses that the reader had.
    fn handlings(
        &self,
        reader: User,
        rules: Register,
        since: u64,
        rules_since: u64,
    ) -> Vec<Option<Handling>> {
        let versions = self.invariants.writes.values(rules, rules_since);
        let mut handlings = Vec::new();
        for user in self.billing.hotline.since(since) {
            let addresses = [Address::Main(reader), Address::Number(reader), Address::Hotline];
            let addresses = &addresses[..if user == reader { 3 } else { 2 }];
            handlings.extend(versions.iter().map(|version| match version {
                Some((_, Value::Rules(rules))) => rules.decide(addresses),
                _ => None,
            }));
        }
        handlings
    }
}
