//! A node's own commands without an outcome, in the order of their tickets: the contract of `cluster::propose`.
//!
//! A command that no leader received fails after a time-out. One that a leader may have received is proposed again to
//! each new leader under the same ticket, and after a longer time-out it is lost: its outcome is unknown.

use std::collections::BTreeMap;

use bytes::Bytes;

#[derive(Clone, Copy, Debug)]
pub struct ProposalTimeouts {
    pub leaderless: u64,
    pub propose_again: u64,
    pub give_up: u64,
}

#[derive(Debug)]
pub struct PendingProposals {
    timeouts: ProposalTimeouts,
    /// By ticket; tickets increase.
    open: BTreeMap<u64, Open>,
    pub under_way: Option<Batch>,
    pub not_before: u64,
    batches: u64,
}

#[derive(Debug)]
struct Open {
    command: Bytes,
    since: u64,
    taken_at: u64,
    maybe_received: bool,
    queued: bool,
}

/// Commands on their way to a leader.
#[derive(Debug)]
pub struct Batch {
    pub id: u64,
    pub sent_at: u64,
    /// With whether a leader may have received the command before this batch.
    tickets: Vec<(u64, bool)>,
}

pub enum Outcome {
    Failed(u64),
    Lost(u64),
}

impl PendingProposals {
    pub fn new(timeouts: ProposalTimeouts) -> PendingProposals {
        PendingProposals { timeouts, open: BTreeMap::new(), under_way: None, not_before: 0, batches: 0 }
    }

    pub fn add(&mut self, ticket: u64, command: Bytes, now: u64) {
        let open = Open { command, since: now, taken_at: now, maybe_received: false, queued: true };
        self.open.insert(ticket, open);
    }

    /// Returns the next batch of at most `limit` queued commands, and its number.
    pub fn take(&mut self, limit: usize, now: u64) -> Option<(u64, Vec<(u64, Bytes)>)> {
        if self.under_way.is_some() || now < self.not_before {
            return None;
        }
        let mut tickets = Vec::new();
        let mut commands = Vec::new();
        for (&ticket, open) in self.open.iter_mut().filter(|(_, open)| open.queued).take(limit) {
            tickets.push((ticket, open.maybe_received));
            commands.push((ticket, open.command.clone()));
            open.queued = false;
            open.maybe_received = true;
            open.taken_at = now;
        }
        if commands.is_empty() {
            return None;
        }
        self.batches += 1;
        self.under_way = Some(Batch { id: self.batches, sent_at: now, tickets });
        Some((self.batches, commands))
    }

    /// Handles the leader's answer, which accepts or refuses the whole batch.
    pub fn answered(&mut self, id: u64, taken: bool, now: u64) {
        let Some(batch) = self.under_way.take_if(|batch| batch.id == id) else { return };
        if taken {
            return;
        }
        for (ticket, was_maybe_received) in batch.tickets {
            if let Some(open) = self.open.get_mut(&ticket) {
                open.queued = true;
                open.maybe_received = was_maybe_received;
            }
        }
        self.not_before = now + 50;
    }

    /// Handles a missing answer: the leader may have received the batch.
    pub fn unanswered(&mut self) {
        for (ticket, _) in self.under_way.take().into_iter().flat_map(|batch| batch.tickets) {
            if let Some(open) = self.open.get_mut(&ticket) {
                open.queued = true;
            }
        }
    }

    pub fn leader_changed(&mut self) {
        self.under_way = None;
        self.open.values_mut().for_each(|open| open.queued = true);
    }

    /// Handles a command that the node applied.
    pub fn committed(&mut self, ticket: u64) {
        self.open.remove(&ticket);
    }

    pub fn tick(&mut self, now: u64) -> Vec<Outcome> {
        if self.under_way.as_ref().is_some_and(|batch| now - batch.sent_at >= 1_000) {
            self.unanswered();
        }
        let mut ended = Vec::new();
        for (&ticket, open) in &mut self.open {
            let age = now - open.since;
            if open.maybe_received && age >= self.timeouts.give_up {
                ended.push(Outcome::Lost(ticket));
            } else if !open.maybe_received && age >= self.timeouts.leaderless {
                ended.push(Outcome::Failed(ticket));
            } else if now - open.taken_at >= self.timeouts.propose_again {
                open.queued = true;
            }
        }
        for Outcome::Failed(ticket) | Outcome::Lost(ticket) in &ended {
            self.open.remove(ticket);
        }
        ended
    }
}
