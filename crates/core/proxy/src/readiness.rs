//! Decides whether load balancers should send phones to this dispatcher, and when it sends its phones away.
//!
//! A dispatcher that reaches no manager is not ready, so that new phones use the other dispatchers. But calls must not stop with the
//! managers, so it stays ready if no other dispatcher reaches a manager either. The managers list the other dispatchers, and the caller
//! asks them.
//!
//! A load balancer moves no open connection, so the lamps behind it would stay frozen. The dispatcher therefore closes its connections
//! (`hand_over`), but only while another dispatcher reports a manager. After silence the phones might find no better dispatcher.

mod hand_over;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

pub(crate) use hand_over::HandOver;
pub use hand_over::{AcceptedConnection, balancer_notice};
use mutants::{Mutant, broken};
use placement::timeouts;
use sip::Instant;

/// The state of this dispatcher, its contact with the managers, and the contact that the other dispatchers report.
///
/// The caller passes in each list of a manager ([`Self::record_list`]), asks the dispatchers of [`Self::take_due`] about once a second,
/// and passes in each result ([`Self::record_answer`]).
#[derive(Debug, Default)]
pub struct Readiness {
    is_starting: bool,
    is_draining: bool,
    /// The last answer of any manager to a ping, with any status.
    last_pong: Instant,
    others: BTreeMap<SocketAddr, OtherDispatcher>,
}

/// Why a dispatcher should get no requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotReady {
    Draining,
    /// The dispatcher does not know the managers yet, or waits for the other roles of its process.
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
    /// The times of the first and the last answer of an unbroken series of [`ManagerContact::Reached`].
    reached: Option<(Instant, Instant)>,
}

/// A single manager restarts within this time, so its restart takes no dispatcher out of service.
const MAX_WITHOUT_MANAGER: Duration = Duration::from_secs(10);
/// Eight pings in a row are unanswered. The other dispatchers are asked from then on, so that their answers are there in time.
const CONTACT_LOST: Duration = timeouts::PING.saturating_mul(8);
/// The managers list the dispatchers every 2 s, and a manager that has just started knows only some.
const FORGET_AFTER: Duration = Duration::from_secs(10);
/// The pause between two attempts at a dispatcher that has never been reached.
const FIRST_CONTACT_PAUSE: Duration = Duration::from_secs(10);
/// Managers that return reach one dispatcher before the next, which pauses for up to 2 s between two attempts to connect. A shorter report
/// would close all connections of that next dispatcher, and those of a dispatcher that wakes from a pause.
const MIN_REPORT: Duration = Duration::from_secs(5);
const MAX_OTHERS: usize = 64;

impl Readiness {
    /// Returns why load balancers should send no requests here, if so. `/readyz` and the answer to OPTIONS both show this value.
    pub fn check(&self, now: Instant) -> Result<(), NotReady> {
        if self.is_draining {
            Err(NotReady::Draining)
        } else if self.is_starting {
            Err(NotReady::Starting)
        } else if self.is_cut_off(now) {
            Err(NotReady::CutOff)
        } else {
            Ok(())
        }
    }

    pub fn set_starting(&mut self, is_starting: bool) {
        self.is_starting = is_starting;
    }

    /// Makes the dispatcher not ready for good. It still serves.
    pub fn begin_drain(&mut self) {
        self.is_draining = true;
    }

    pub fn is_draining(&self) -> bool {
        self.is_draining
    }

    pub(crate) fn record_pong(&mut self, now: Instant) {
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

    pub fn record_answer(&mut self, address: SocketAddr, contact: ManagerContact, now: Instant) {
        let Some(other) = self.others.get_mut(&address) else { return };
        // An answer from before the last pong says nothing about the present loss of the managers.
        let first = other.reached.map(|(first, _)| first).filter(|first| *first > self.last_pong);
        other.reached = (contact == ManagerContact::Reached).then_some((first.unwrap_or(now), now));
        // Silence counts only at a dispatcher that had the managers. A firewall may separate all dispatchers, and a dispatcher may end
        // during an outage of the managers; neither must stop the calls here.
        if contact != ManagerContact::Unknown || other.contact == Some(ManagerContact::Reached) {
            other.contact = Some(contact);
        }
    }

    /// Returns the answer to the question of another dispatcher.
    pub fn answer(&self, now: Instant) -> ManagerContact {
        if self.is_draining { ManagerContact::Stopped } else { self.own_contact(now) }
    }

    /// Returns whether this dispatcher is cut off, and another dispatcher has lastingly reported that it reaches a manager.
    pub(crate) fn has_successor(&self, now: Instant) -> bool {
        let is_lasting =
            |(first, last): (Instant, Instant)| first > self.last_pong && last - first >= MIN_REPORT;
        let is_reported = || self.others.values().any(|other| other.reached.is_some_and(is_lasting));
        self.is_cut_off(now)
            && (is_reported() || broken(Mutant::SilenceClosesConnections))
            && !broken(Mutant::CutOffKeepsConnections)
    }

    fn own_contact(&self, now: Instant) -> ManagerContact {
        if now - self.last_pong < CONTACT_LOST { ManagerContact::Reached } else { ManagerContact::Lost }
    }

    /// Returns whether this dispatcher has lost the managers, and another dispatcher probably has not.
    fn is_cut_off(&self, now: Instant) -> bool {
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
                readiness.record_answer(address(port), Reached, Instant(0));
                readiness.record_answer(address(port), *answer, Instant(0));
            }

            assert!(!readiness.is_cut_off(Instant(9_999)));
            assert_eq!(readiness.is_cut_off(Instant(10_000)), is_cut_off, "{answers:?}");
        }
    }

    #[test]
    fn the_answer_of_any_manager_makes_it_ready_again() {
        let mut readiness = listing(1);
        readiness.record_answer(address(0), Reached, Instant(0));

        readiness.record_pong(Instant(60_000));

        assert!(!readiness.is_cut_off(Instant(60_000)));
    }

    #[test]
    fn the_end_of_another_dispatcher_during_an_outage_of_the_managers_stops_no_calls() {
        let mut readiness = listing(1);
        readiness.record_answer(address(0), Lost, Instant(0));

        readiness.record_answer(address(0), Unknown, Instant(0));

        assert!(!readiness.is_cut_off(Instant(60_000)));
    }

    #[test]
    fn a_dispatcher_that_has_never_answered_does_not_count() {
        let mut readiness = listing(1);

        readiness.record_answer(address(0), Unknown, Instant(0));

        assert!(!readiness.is_cut_off(Instant(60_000)));
    }

    #[test]
    fn a_dispatcher_that_the_managers_no_longer_list_does_not_count() {
        let mut readiness = listing(1);
        readiness.record_answer(address(0), Reached, Instant(0));

        readiness.record_list([].into_iter(), Instant(10_000));

        assert!(!readiness.is_cut_off(Instant(60_000)));
    }

    #[test]
    fn another_dispatcher_is_asked_once_and_again_after_the_loss_of_the_managers() {
        let mut readiness = listing(1);
        assert_eq!(readiness.take_due(Instant(0)), [address(0)]);
        readiness.record_answer(address(0), Reached, Instant(0));
        readiness.record_pong(Instant(60_000));

        let due = [61_000, 62_000].map(|now| readiness.take_due(Instant(now)).len());

        assert_eq!(due, [0, 1]);
    }

    #[test]
    fn only_a_lasting_report_of_a_manager_names_a_successor() {
        for (answers, has_successor) in [
            (&[(3, Reached), (8, Reached)][..], true),
            (&[(3, Reached), (7, Reached)], false),
            (&[(3, Reached), (9, Unknown)], false),
            (&[(3, Reached), (8, Reached), (9, Unknown)], false),
            (&[(3, Reached), (8, Reached), (9, Stopped)], false),
            // The managers return, and the other dispatcher connects first.
            (&[(3, Reached), (4, Lost), (58, Reached), (60, Reached)], false),
            // This dispatcher wakes from a pause, with an answer from before its last pong.
            (&[(0, Reached), (60, Reached)], false),
        ] {
            let mut readiness = listing(1);
            readiness.record_pong(Instant(500));

            for (second, answer) in answers {
                readiness.record_answer(address(0), *answer, Instant(second * 1_000));
            }

            assert!(!readiness.has_successor(Instant(10_499)));
            assert_eq!(readiness.has_successor(Instant(60_000)), has_successor, "{answers:?}");
        }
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
