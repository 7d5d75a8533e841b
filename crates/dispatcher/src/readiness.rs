//! Decides whether load balancers should send phones to this dispatcher. Pure: time is an argument.
//!
//! A dispatcher that reaches no manager is not ready, so that its phones use the other dispatchers. But calls must not stop with the
//! managers, so it stays ready if no other dispatcher reaches a manager either. The managers list the other dispatchers, and `tasks::other_dispatchers` asks them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use sip::Instant;

/// The contact of this dispatcher with the managers, and the contact that the other dispatchers report.
#[derive(Debug, Default)]
pub struct Readiness {
    /// The last answer of any manager to a ping, with any status.
    last_pong: Instant,
    others: BTreeMap<SocketAddr, OtherDispatcher>,
}

/// Why a dispatcher should get no requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotReady {
    Draining,
    /// The dispatcher does not know the managers yet.
    Starting,
    CutOff,
}

/// The result of asking a dispatcher whether it reaches a manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ManagerContact {
    Reached,
    Lost,
    /// The dispatcher drains, or its port is closed.
    Stopped,
    /// The dispatcher did not answer.
    Unknown,
}

#[derive(Debug, Default)]
struct OtherDispatcher {
    listed_at: Instant,
    asked_at: Option<Instant>,
    /// `None` until the dispatcher has been reached once.
    contact: Option<ManagerContact>,
}

/// A single manager restarts within this time, so its restart takes no dispatcher out of service.
const MAX_WITHOUT_MANAGER: Duration = Duration::from_secs(10);
/// Eight pings in a row are unanswered. The other dispatchers are asked from then on, so that their answers are there in time.
const CONTACT_LOST: Duration = Duration::from_secs(2);
/// The managers list the dispatchers every 2 s, and a manager that has just started knows only some.
const FORGET_AFTER: Duration = Duration::from_secs(10);
/// The pause between two attempts at a dispatcher that has never been reached.
const FIRST_CONTACT_PAUSE: Duration = Duration::from_secs(10);
const MAX_OTHERS: usize = 64;

impl Readiness {
    pub fn record_pong(&mut self, now: Instant) {
        self.last_pong = now;
    }

    /// Takes a manager's list of the other dispatchers. Only a list removes dispatchers, so they stay known while no manager is reached.
    pub fn record_list(&mut self, listed: impl Iterator<Item = SocketAddr>, now: Instant) {
        for address in listed {
            if self.others.len() < MAX_OTHERS || self.others.contains_key(&address) {
                let other = self.others.entry(address).or_default();
                other.listed_at = now;
                // A listed dispatcher reaches a manager, so its answer during an earlier outage is outdated.
                other.contact = other.contact.and(Some(ManagerContact::Reached));
            }
        }
        self.others.retain(|_, other| now - other.listed_at < FORGET_AFTER);
    }

    /// Returns the dispatchers to ask now.
    pub fn take_due(&mut self, now: Instant) -> Vec<SocketAddr> {
        let is_lost = self.own_contact(now) == ManagerContact::Lost;
        let mut due = Vec::new();
        for (address, other) in &mut self.others {
            let has_paused = other.asked_at.is_none_or(|at| now - at >= FIRST_CONTACT_PAUSE);
            if is_lost || (other.contact.is_none() && has_paused) {
                other.asked_at = Some(now);
                due.push(*address);
            }
        }
        due
    }

    pub fn record_answer(&mut self, address: SocketAddr, contact: ManagerContact) {
        let Some(other) = self.others.get_mut(&address) else { return };
        // Silence counts only at a dispatcher that had the managers. A firewall may separate all dispatchers, and a dispatcher may end
        // during an outage of the managers; neither must stop the calls here.
        if contact != ManagerContact::Unknown || other.contact == Some(ManagerContact::Reached) {
            other.contact = Some(contact);
        }
    }

    pub fn own_contact(&self, now: Instant) -> ManagerContact {
        if now - self.last_pong < CONTACT_LOST { ManagerContact::Reached } else { ManagerContact::Lost }
    }

    /// Returns whether this dispatcher has lost the managers, and another dispatcher probably has not.
    pub fn is_cut_off(&self, now: Instant) -> bool {
        if now - self.last_pong < MAX_WITHOUT_MANAGER {
            return false;
        }
        let has = |contact| self.others.values().any(|other| other.contact == Some(contact));
        // A silent dispatcher suggests that the network of this host has failed, unless another dispatcher confirms the loss.
        has(ManagerContact::Reached) || (has(ManagerContact::Unknown) && !has(ManagerContact::Lost))
    }
}

impl ManagerContact {
    /// The header of the question between two dispatchers, and of its answer.
    pub const HEADER: &str = "vedette-managers";

    pub fn name(self) -> &'static str {
        match self {
            ManagerContact::Reached => "reached",
            ManagerContact::Lost => "lost",
            ManagerContact::Stopped => "stopped",
            ManagerContact::Unknown => "unknown",
        }
    }

    pub fn named(name: &[u8]) -> ManagerContact {
        let known = [ManagerContact::Reached, ManagerContact::Lost, ManagerContact::Stopped];
        known.into_iter().find(|contact| contact.name().as_bytes() == name).unwrap_or(ManagerContact::Unknown)
    }
}

#[cfg(test)]
mod tests {
    use super::ManagerContact::{Lost, Reached, Stopped, Unknown};
    use super::*;

    #[test]
    fn a_dispatcher_without_managers_is_cut_off_only_if_another_may_be_better_off() {
        for (answers, is_cut_off) in [
            (&[][..], false),
            (&[Reached], true),
            (&[Unknown], true),
            (&[Lost], false),
            (&[Stopped], false),
            (&[Lost, Unknown], false),
            (&[Lost, Reached], true),
        ] {
            let mut readiness = listing(answers.len());

            for (port, answer) in answers.iter().enumerate() {
                readiness.record_answer(address(port), Reached);
                readiness.record_answer(address(port), *answer);
            }

            assert!(!readiness.is_cut_off(Instant(9_999)));
            assert_eq!(readiness.is_cut_off(Instant(10_000)), is_cut_off, "{answers:?}");
        }
    }

    #[test]
    fn the_answer_of_any_manager_makes_it_ready_again() {
        let mut readiness = listing(1);
        readiness.record_answer(address(0), Reached);

        readiness.record_pong(Instant(60_000));

        assert!(!readiness.is_cut_off(Instant(60_000)));
    }

    #[test]
    fn the_end_of_another_dispatcher_during_an_outage_of_the_managers_stops_no_calls() {
        let mut readiness = listing(1);
        readiness.record_answer(address(0), Lost);

        readiness.record_answer(address(0), Unknown);

        assert!(!readiness.is_cut_off(Instant(60_000)));
    }

    #[test]
    fn a_dispatcher_that_has_never_answered_does_not_count() {
        let mut readiness = listing(1);

        readiness.record_answer(address(0), Unknown);

        assert!(!readiness.is_cut_off(Instant(60_000)));
    }

    #[test]
    fn a_dispatcher_that_the_managers_no_longer_list_does_not_count() {
        let mut readiness = listing(1);
        readiness.record_answer(address(0), Reached);

        readiness.record_list([].into_iter(), Instant(10_000));

        assert!(!readiness.is_cut_off(Instant(60_000)));
    }

    #[test]
    fn another_dispatcher_is_asked_once_and_again_after_the_loss_of_the_managers() {
        let mut readiness = listing(1);
        assert_eq!(readiness.take_due(Instant(0)), [address(0)]);
        readiness.record_answer(address(0), Reached);
        readiness.record_pong(Instant(60_000));

        let due = [61_000, 62_000].map(|now| readiness.take_due(Instant(now)).len());

        assert_eq!(due, [0, 1]);
    }

    fn listing(others: usize) -> Readiness {
        let mut readiness = Readiness::default();
        readiness.record_list((0..others).map(address), Instant(0));
        readiness
    }

    fn address(port: usize) -> SocketAddr {
        ([10, 0, 0, 1], port as u16).into()
    }
}
