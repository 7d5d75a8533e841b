//! Decides when this node starts an election. It implements the pre-vote of the Raft thesis (section 9.6).
//!
//! A node without messages from a leader asks all voters whether they receive any, and starts an election only if a
//! majority, itself included, does not. So a node that was paused, is partly disconnected, or has a fast clock does
//! not depose a leader that the others follow. The answers are valid for a short time, and not after a message of a
//! leader or another candidate.
//!
//! After an attempt, of this node or another one, the next one follows sooner than the first, since there is no
//! leader to disturb. Both waits are random, so that two candidates do not keep splitting the votes.
//!
//! Late answers show that the managers are overloaded. The pre-votes of many groups can keep them overloaded, so that no answer is ever in
//! time. So each round that begins late or has late answers doubles a pause before the next round. A missing answer alone adds no pause,
//! because an election must follow the end of a partition at once.
//!
//! Raft decides who wins. The pre-vote also asks for the length of the log, because a node with a shorter log than a
//! majority cannot win.
//!
//! A value: time is an argument, and the random delays follow from the node's id.

use std::collections::BTreeSet;
use std::time::Duration;

use placement::{GroupId, NodeId};
use tokio::time::Instant;

use crate::leadership::raft_role::{RaftRole, Voters};
use crate::leadership::timings::RaftTimings;
use crate::random::SeededRandom;

#[cfg(test)]
mod tests;

/// Report messages with `leader_seen` and `candidate_seen`, and call `next_step` after each event and at the time
/// that it returned. After `ElectionStep::Ask`, pass the pre-votes to `pre_vote_granted`. Start an election on
/// `ElectionStep::Elect`, or when `pre_vote_granted` returns true.
#[derive(Debug)]
pub struct ElectionTimer {
    me: NodeId,
    timings: RaftTimings,
    /// Its seed is the node's id with the group, so the waits of two nodes differ.
    random: SeededRandom,
    /// The silence after which this node asks for pre-votes; at least `election_min`.
    timeout: Duration,
    /// The latest message of a leader.
    leader_seen_at: Option<Instant>,
    /// When this node last started an election, or was asked for its vote while it had no leader.
    candidate_seen_at: Option<Instant>,
    not_before: Instant,
    /// How long the disks take for an election at present.
    syncs: Duration,
    /// How much longer than usual the answer of a voter may take.
    distance: Duration,
    round: Option<PreVoteRound>,
    rounds: u64,
    backoff: OverloadBackoff,
    max_backoff: Duration,
}

/// The pause between the rounds at overloaded managers. A message of a leader resets it.
#[derive(Debug, Default)]
struct OverloadBackoff {
    /// How long a majority took to answer, if that was measured since the last round began.
    answer_time: Option<Duration>,
    /// The pause is random, between a half of this time and the whole.
    max_pause: Duration,
    until: Option<Instant>,
}

/// A round of pre-votes.
#[derive(Debug)]
struct PreVoteRound {
    number: u64,
    until: Instant,
    agreed: BTreeSet<NodeId>,
}

/// Consecutive syncs of an election: three of the new leader, two of the voter that follows it.
pub const SYNCS: u32 = 3 + 2;
const LONGEST_SYNCS: Duration = Duration::from_secs(3);
/// The pause also delays the election after an overload, so few groups get a short pause.
const BACKOFF_PER_GROUP: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionStep {
    Wait {
        until: Instant,
    },
    /// Ask the other voters for their pre-votes in this round.
    Ask {
        round: u64,
    },
    Elect,
}

impl ElectionTimer {
    pub fn new(me: NodeId, group: GroupId, timings: &RaftTimings, now: Instant) -> ElectionTimer {
        let mut election_timer = ElectionTimer {
            me,
            timings: timings.clone(),
            random: SeededRandom::new(me.0 ^ (u64::from(group.0) << 32)),
            timeout: Duration::ZERO,
            leader_seen_at: None,
            candidate_seen_at: None,
            not_before: now,
            syncs: Duration::ZERO,
            distance: Duration::ZERO,
            round: None,
            rounds: 0,
            max_backoff: BACKOFF_PER_GROUP,
            backoff: OverloadBackoff::default(),
        };
        election_timer.restart(now);
        election_timer
    }

    /// Lets the first round begin no earlier than this time after the start.
    pub fn postpone(&mut self, wait: Duration) {
        self.not_before += wait.saturating_sub(self.timings.answer_wait());
    }

    /// Records a message of a leader.
    pub fn leader_seen(&mut self, now: Instant) {
        self.leader_seen_at = Some(now);
        self.round = None;
        self.backoff = OverloadBackoff::default();
    }

    /// Records another candidate. This node waits for its election unless it still has a leader.
    pub fn candidate_seen(&mut self, now: Instant) {
        if !self.leader_is_alive(now) {
            self.election_started(now);
        }
    }

    /// Records that this node, or another one, starts an election.
    pub fn election_started(&mut self, now: Instant) {
        self.candidate_seen_at = Some(now);
        self.restart(now);
        // Give this election the time that its syncs take. On slow disks the next attempt would otherwise depose its winner.
        self.not_before += self.syncs;
    }

    /// `sync`: how long it takes at present until a record is on the disk.
    pub fn set_sync_time(&mut self, sync: Duration) {
        self.syncs = (SYNCS * sync).min(LONGEST_SYNCS);
    }

    pub fn set_group_count(&mut self, groups: usize) {
        self.max_backoff = (BACKOFF_PER_GROUP * groups as u32).min(MAX_BACKOFF);
    }

    pub fn set_distance(&mut self, distance: Duration) {
        self.distance = distance;
    }

    /// Answers a pre-vote request: returns whether this node receives messages of a leader, or of a candidate that
    /// may become one. `quorum_at`: when a majority had last acknowledged this node as leader.
    pub fn has_leader(&self, role: &RaftRole, quorum_at: Option<Instant>, now: Instant) -> bool {
        if role.is_leading() {
            // A new leader has no acknowledged append yet, but had a majority of votes. Without `leading_since` it would
            // grant a pre-vote against itself.
            quorum_at.max(role.leading_since).is_some_and(|at| within(at, self.timings.lease(), now))
        } else {
            self.leader_is_alive(now)
                || self.candidate_seen_at.is_some_and(|at| within(at, self.answer_wait() + self.syncs, now))
        }
    }

    pub fn next_step(&mut self, role: &RaftRole, now: Instant) -> ElectionStep {
        if role.is_leading() {
            self.leader_seen(now);
        }
        if role.is_leading() || !role.voters.contains(self.me) {
            return ElectionStep::Wait { until: now + self.timings.election_min() };
        }
        let due =
            self.leader_seen_at.map_or(self.not_before, |seen| self.not_before.max(seen + self.timeout));
        let due = self.backoff.until.map_or(due, |until| until.max(due));
        if now < due {
            return ElectionStep::Wait { until: due };
        }
        // Only the delay of a repeated round shows an overload. The first round is also late after a start or a pause of the
        // process.
        let delay = if self.round.is_some() { now - due } else { Duration::ZERO };
        self.ask(&role.voters, delay, now)
    }

    /// Records how long a majority took to answer a round, with pre-votes or refusals.
    pub fn majority_answered(&mut self, answer_time: Duration) {
        self.backoff.answer_time = Some(answer_time);
    }

    /// Records a pre-vote. Returns whether it completes the majority: then this node starts an election.
    pub fn pre_vote_granted(&mut self, number: u64, voter: NodeId, voters: &Voters, now: Instant) -> bool {
        let Some(round) = self.round.as_mut().filter(|round| round.number == number && now < round.until)
        else {
            return false;
        };
        round.agreed.insert(voter);
        let elect = voters.have_majority(|voter| round.agreed.contains(&voter));
        if elect {
            self.election_started(now);
        }
        elect
    }

    fn ask(&mut self, voters: &Voters, delay: Duration, now: Instant) -> ElectionStep {
        if voters.have_majority(|voter| voter == self.me) {
            self.election_started(now);
            return ElectionStep::Elect;
        }
        self.restart(now);
        self.back_off(delay);
        self.rounds += 1;
        let until = now + self.answer_wait();
        self.round = Some(PreVoteRound { number: self.rounds, until, agreed: BTreeSet::from([self.me]) });
        ElectionStep::Ask { round: self.rounds }
    }

    /// Chooses the pause after a round that begins `delay` later than it was due.
    fn back_off(&mut self, delay: Duration) {
        let before = self.backoff.max_pause;
        let longer = (2 * before + delay.max(self.answer_wait())).min(self.max_backoff);
        self.backoff.max_pause = match self.backoff.answer_time.take() {
            Some(time) if time >= self.answer_wait() => longer,
            Some(_) => before / 2,
            // No answer was measured, but the round began late: this node may be too busy to read any answer before its
            // request times out.
            None if delay >= self.timings.heartbeat => longer,
            None => before * 3 / 4,
        };
        let half = self.backoff.max_pause.as_millis() as u64 / 2;
        if half > 0 {
            self.backoff.until =
                Some(self.not_before + Duration::from_millis(half + self.random.below(half)));
        }
    }

    /// Chooses new random waits.
    fn restart(&mut self, now: Instant) {
        let election_min = self.timings.election_min();
        let spread = (self.timings.election_max() - election_min).as_micros() as u64;
        let drawn = Duration::from_micros(self.random.below(spread.max(1)));
        self.timeout = election_min + drawn;
        self.not_before = now + self.answer_wait() + drawn;
        self.round = None;
    }

    fn answer_wait(&self) -> Duration {
        self.timings.answer_wait() + self.distance
    }

    fn leader_is_alive(&self, now: Instant) -> bool {
        self.leader_seen_at.is_some_and(|at| within(at, self.timings.lease(), now))
    }
}

fn within(at: Instant, time: Duration, now: Instant) -> bool {
    now.saturating_duration_since(at) < time
}
