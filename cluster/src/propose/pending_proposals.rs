//! The commands of this node without an outcome, in the order in which they were proposed.
//!
//! A command waits until it is sent to a leader. From then on it may be in a leader's log, so it is sent to each next
//! leader again, with the same ticket, until it appears in this node's log. A command that no leader accepted fails
//! after `leaderless_wait`. One that a leader may have accepted is given up after `give_up`, with an unknown outcome.
//! At `capacity` commands, or at the limit of bytes, the next one is refused.
//!
//! A leader keeps the order of the commands. So while the oldest ones are being committed, the others only wait in its queue, and are not
//! sent again. Their copies would lengthen that queue, and so cause further copies, also after the overload has ended.
//!
//! A value: time is an argument, and `forwarder` sends the commands.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use bytes::Bytes;
use placement::Urgency;
use tokio::time::Instant;

use crate::planted::Planted;

/// The interval at which overdue commands are checked.
const TICK: Duration = Duration::from_millis(100);

/// `propose` adds a command, `take` returns the next batch for the leader. Unless the leader accepted it, pass the
/// batch to `refused` or `unanswered`. Call `committed` for each own command in the log and `leader_changed` after
/// an election. Call `tick` at `next_tick`: it returns the commands that ended without being committed.
#[derive(Debug)]
pub struct PendingProposals {
    timeouts: ProposalTimeouts,
    capacity: usize,
    max_bytes: usize,
    /// Bytes of all these commands.
    bytes: usize,
    /// By place; places rise, so the oldest command comes first.
    open: BTreeMap<Place, PendingCommand>,
    places: HashMap<u64, Place>,
    waiting: BTreeSet<Place>,
    next: Place,
    /// When the oldest command, or the copy of an ended command, was last committed. Both show that the leader's queue advances.
    advanced_at: Option<Instant>,
    /// Commands that are too large for an entry; they fail at the next tick.
    rejected: Vec<u64>,
}

#[derive(Clone, Copy, Debug)]
pub struct ProposalTimeouts {
    pub leaderless_wait: Duration,
    pub repropose_after: Duration,
    pub give_up: Duration,
}

impl ProposalTimeouts {
    fn soonest(self) -> Duration {
        self.leaderless_wait.min(self.repropose_after).min(self.give_up)
    }
}

type Place = u64;

#[derive(Debug)]
struct PendingCommand {
    ticket: u64,
    command: Bytes,
    urgency: Urgency,
    since: Instant,
    /// When it was last sent to a leader; not used while it waits.
    taken_at: Instant,
    /// A leader may have accepted it.
    exposed: bool,
}

/// A command that is sent to a leader.
#[derive(Clone, Debug, PartialEq)]
pub struct SentCommand {
    place: Place,
    was_exposed: bool,
    pub ticket: u64,
    pub command: Bytes,
    pub urgency: Urgency,
}

/// How a command ended that was not committed, as far as this node knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Uncommitted {
    Failed { ticket: u64 },
    Lost { ticket: u64 },
}

impl PendingProposals {
    pub fn new(capacity: usize, max_bytes: usize, timeouts: ProposalTimeouts) -> PendingProposals {
        let (bytes, open, places, waiting, next, advanced_at, rejected) = Default::default();
        PendingProposals {
            timeouts,
            capacity,
            max_bytes,
            bytes,
            open,
            places,
            waiting,
            next,
            advanced_at,
            rejected,
        }
    }

    pub fn propose(
        &mut self,
        ticket: u64,
        command: Bytes,
        urgency: Urgency,
        now: Instant,
    ) -> Result<(), QueueFull> {
        let bytes = self.bytes + command.len();
        if self.len() >= self.capacity || (self.bytes > 0 && bytes > self.max_bytes) {
            return Err(QueueFull);
        }
        self.bytes = bytes;
        let place = self.next;
        self.next += 1;
        self.open.insert(
            place,
            PendingCommand { ticket, command, urgency, since: now, taken_at: now, exposed: false },
        );
        self.places.insert(ticket, place);
        self.waiting.insert(place);
        Ok(())
    }

    /// Adds a command that is too large for an entry: it fails.
    pub fn reject(&mut self, ticket: u64) -> Result<(), QueueFull> {
        if self.len() >= self.capacity {
            return Err(QueueFull);
        }
        self.rejected.push(ticket);
        Ok(())
    }

    /// Returns the oldest waiting commands: at least one if there is any, and no more than both limits allow.
    pub fn take(&mut self, max_commands: usize, max_bytes: usize, now: Instant) -> Vec<SentCommand> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while let Some(&place) = self.waiting.first() {
            let Some(open) = self.open.get_mut(&place) else {
                self.waiting.remove(&place);
                continue;
            };
            bytes += open.command.len();
            if !batch.is_empty() && (batch.len() >= max_commands || bytes > max_bytes) {
                break;
            }
            self.waiting.remove(&place);
            let was_exposed = std::mem::replace(&mut open.exposed, true);
            open.taken_at = now;
            batch.push(SentCommand {
                place,
                was_exposed,
                ticket: open.ticket,
                command: open.command.clone(),
                urgency: open.urgency,
            });
        }
        batch
    }

    /// Records that the leader accepted nothing of the batch.
    pub fn refused(&mut self, batch: &[SentCommand]) {
        for taken in batch {
            if let Some(open) = self.open.get_mut(&taken.place) {
                open.exposed = taken.was_exposed;
                self.waiting.insert(taken.place);
            }
        }
    }

    /// Records that the leader did not answer, so it may have accepted the batch.
    pub fn unanswered(&mut self, batch: &[SentCommand]) {
        if Planted::UnansweredFails.is_on() {
            return self.refused(batch);
        }
        self.waiting
            .extend(batch.iter().map(|taken| taken.place).filter(|place| self.open.contains_key(place)));
    }

    /// Sends everything again: the entries of the former leader may be lost.
    pub fn leader_changed(&mut self) {
        self.waiting.extend(self.open.keys().copied());
    }

    /// Ends a committed command. Returns false if it had already ended.
    pub fn committed(&mut self, ticket: u64, now: Instant) -> bool {
        let place = self.places.get(&ticket);
        let has_overtaken = place.is_some_and(|place| self.open.range(..place).next().is_some());
        if !has_overtaken {
            self.advanced_at = Some(now);
        }
        self.remove(ticket)
    }

    fn remove(&mut self, ticket: u64) -> bool {
        match self.places.remove(&ticket) {
            Some(place) => {
                self.waiting.remove(&place);
                self.bytes -= self.open.remove(&place).map_or(0, |open| open.command.len());
                true
            }
            None => false,
        }
    }

    /// Ends commands that have waited too long, and lets those be sent again that should have been committed.
    pub fn tick(&mut self, now: Instant) -> Vec<Uncommitted> {
        let timeouts = self.timeouts;
        let soonest = timeouts.soonest();
        let is_overdue = |since| now.saturating_duration_since(since) >= timeouts.repropose_after;
        let is_stalled = self.advanced_at.is_none_or(is_overdue);
        let mut ended: Vec<Uncommitted> =
            self.rejected.drain(..).map(|ticket| Uncommitted::Failed { ticket }).collect();
        for (&place, open) in &self.open {
            let age = now.saturating_duration_since(open.since);
            if age < soonest {
                break;
            }
            let ticket = open.ticket;
            if open.exposed && age >= timeouts.give_up {
                ended.push(Uncommitted::Lost { ticket });
            } else if !open.exposed && age >= timeouts.leaderless_wait {
                ended.push(Uncommitted::Failed { ticket });
            } else if is_stalled && is_overdue(open.taken_at) {
                self.waiting.insert(place);
            }
        }
        for fate in &ended {
            let (Uncommitted::Failed { ticket } | Uncommitted::Lost { ticket }) = *fate;
            self.remove(ticket);
        }
        ended
    }

    /// Returns when `tick` may have work; `None` without a command.
    pub fn next_tick(&self, now: Instant) -> Option<Instant> {
        if !self.rejected.is_empty() {
            return Some(now);
        }
        let overdue_at = self.oldest()? + self.timeouts.soonest();
        Some(overdue_at.max(now + TICK))
    }

    /// Returns when the oldest command was proposed.
    pub fn oldest(&self) -> Option<Instant> {
        self.open.first_key_value().map(|(_, open)| open.since)
    }

    pub fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn len(&self) -> usize {
        self.open.len() + self.rejected.len()
    }
}

/// Too many commands of this group have no outcome yet; this one was not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the group's queue of proposals is full")]
pub struct QueueFull;

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUTS: ProposalTimeouts = ProposalTimeouts {
        leaderless_wait: Duration::from_secs(3),
        repropose_after: Duration::from_secs(2),
        give_up: Duration::from_secs(10),
    };

    /// A limit that no test reaches.
    const MANY: usize = 1 << 20;

    #[test]
    fn commands_are_sent_in_the_order_in_which_they_were_proposed() {
        let (mut pending, now) = pending(&[1, 2, 3]);

        assert_eq!(tickets(&pending.take(2, 1_000, now)), [1, 2]);
        assert_eq!(tickets(&pending.take(2, 1_000, now)), [3]);
        assert!(!pending.has_waiting());
    }

    #[test]
    fn a_batch_keeps_its_limit_of_bytes_but_a_large_command_is_sent_alone() {
        let now = Instant::now();
        let mut pending = PendingProposals::new(10, MANY, TIMEOUTS);
        for (ticket, len) in [(1, 900), (2, 10), (3, 10)] {
            pending.propose(ticket, Bytes::from(vec![0; len]), Urgency::Immediate, now).unwrap();
        }

        assert_eq!(tickets(&pending.take(10, 100, now)), [1]);
        assert_eq!(tickets(&pending.take(10, 100, now)), [2, 3]);
    }

    #[test]
    fn a_full_queue_refuses_until_a_command_ends() {
        let now = Instant::now();
        let mut pending = PendingProposals::new(1, MANY, TIMEOUTS);
        pending.propose(1, Bytes::new(), Urgency::Immediate, now).unwrap();

        assert_eq!(pending.propose(2, Bytes::new(), Urgency::Immediate, now), Err(QueueFull));
        pending.committed(1, now);
        assert_eq!(pending.propose(2, Bytes::new(), Urgency::Immediate, now), Ok(()));
    }

    #[test]
    fn the_limit_of_bytes_applies_but_one_command_always_fits() {
        let now = Instant::now();
        let mut pending = PendingProposals::new(10, 1_000, TIMEOUTS);
        let propose = |pending: &mut PendingProposals, ticket, len| {
            pending.propose(ticket, vec![0; len].into(), Urgency::Immediate, now)
        };

        assert_eq!(propose(&mut pending, 1, 1_001), Ok(()));
        assert_eq!(propose(&mut pending, 2, 1), Err(QueueFull));
        pending.committed(1, now);
        assert_eq!(
            [700, 300, 1].map(|len| propose(&mut pending, len as u64, len)),
            [Ok(()), Ok(()), Err(QueueFull)]
        );
    }

    #[test]
    fn a_command_that_no_leader_accepted_fails() {
        let (mut pending, now) = pending(&[1]);
        let batch = pending.take(10, 1_000, now);
        pending.refused(&batch);

        assert_eq!(pending.tick(now + Duration::from_millis(2_999)), []);
        assert_eq!(pending.tick(now + Duration::from_secs(3)), [Uncommitted::Failed { ticket: 1 }]);
        assert_eq!(pending.len(), 0);
    }

    #[test]
    fn a_command_that_a_leader_may_have_accepted_is_lost_and_never_failed() {
        let (mut pending, now) = pending(&[1]);
        let batch = pending.take(10, 1_000, now);
        pending.unanswered(&batch);
        let again = pending.take(10, 1_000, now);
        pending.refused(&again);

        assert_eq!(pending.tick(now + Duration::from_millis(9_999)), []);
        assert_eq!(pending.tick(now + Duration::from_secs(10)), [Uncommitted::Lost { ticket: 1 }]);
    }

    #[test]
    fn the_next_leader_gets_all_open_commands_in_the_same_order() {
        let (mut pending, now) = pending(&[1, 2, 3]);
        pending.take(2, 1_000, now);
        pending.committed(1, now);
        pending.leader_changed();

        assert_eq!(tickets(&pending.take(10, 1_000, now)), [2, 3]);
    }

    #[test]
    fn a_command_that_is_not_committed_in_time_is_proposed_again() {
        let (mut pending, now) = pending(&[1]);
        pending.take(10, 1_000, now);

        pending.tick(now + Duration::from_secs(1));
        assert!(!pending.has_waiting());
        pending.tick(now + Duration::from_secs(2));
        assert!(pending.has_waiting());
    }

    #[test]
    fn a_command_behind_older_ones_is_proposed_again_only_when_these_no_longer_advance() {
        let (mut pending, now) = pending(&[1, 2, 3]);
        let after = |seconds| now + Duration::from_secs(seconds);
        pending.take(10, 1_000, now);

        pending.committed(1, after(1));
        pending.tick(after(2));
        assert!(!pending.has_waiting());
        // The later command shows nothing about the one that it has overtaken.
        pending.committed(3, after(2));
        pending.tick(after(3));

        assert_eq!(tickets(&pending.take(10, 1_000, after(3))), [2]);
    }

    #[test]
    fn a_command_too_large_for_an_entry_fails_and_is_never_sent() {
        let (mut pending, now) = pending(&[]);
        pending.reject(1).unwrap();

        assert_eq!(pending.take(10, 1_000, now), []);
        assert_eq!(pending.tick(now), [Uncommitted::Failed { ticket: 1 }]);
        assert_eq!(pending.tick(now), []);
    }

    #[test]
    fn ticks_are_needed_only_while_a_command_is_overdue() {
        let (mut pending, now) = pending(&[1]);
        let overdue_at = now + TIMEOUTS.repropose_after;

        assert_eq!(pending.next_tick(now), Some(overdue_at));
        assert_eq!(pending.next_tick(overdue_at), Some(overdue_at + TICK));
        pending.committed(1, now);
        assert_eq!(pending.next_tick(overdue_at), None);
    }

    #[test]
    fn a_command_ends_once() {
        let (mut pending, now) = pending(&[1]);
        let batch = pending.take(10, 1_000, now);

        assert!(pending.committed(1, now));
        assert!(!pending.committed(1, now));
        pending.refused(&batch);
        pending.unanswered(&batch);
        assert!(!pending.has_waiting());
        assert_eq!(pending.tick(now + Duration::from_secs(20)), []);
    }

    fn pending(tickets: &[u64]) -> (PendingProposals, Instant) {
        let now = Instant::now();
        let mut pending = PendingProposals::new(10, MANY, TIMEOUTS);
        for &ticket in tickets {
            pending.propose(ticket, Bytes::from_static(b"x"), Urgency::Immediate, now).unwrap();
        }
        (pending, now)
    }

    fn tickets(batch: &[SentCommand]) -> Vec<u64> {
        batch.iter().map(|taken| taken.ticket).collect()
    }
}
