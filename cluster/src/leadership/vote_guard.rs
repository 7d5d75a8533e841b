//! Decides between heartbeats and candidates at a follower.
//!
//! An accepted heartbeat extends the leader's lease, so the follower must grant no vote for the length of a lease. openraft does that after
//! an append, but does not see heartbeats. So heartbeats and vote requests pass this guard under one lock, and the first excludes the other.
//!
//! This type reads no clock; the caller passes the time.

use tokio::time::Instant;

use crate::leadership::raft_role::LeaderId;

#[derive(Debug, Default)]
pub struct VoteGuard {
    /// The highest vote that was passed to openraft, which may be writing it to the disk.
    highest: Option<LeaderId>,
    refuses_until: Option<Instant>,
}

impl VoteGuard {
    /// Returns whether a heartbeat of this leader is accepted. If so, candidates are refused until `lease_end`.
    pub fn admit_heartbeat(&mut self, leader_id: LeaderId, lease_end: Instant) -> bool {
        if self.highest != Some(leader_id) {
            return false;
        }
        self.refuses_until = Some(lease_end);
        true
    }

    /// Returns whether openraft may get the vote request of this candidate.
    pub fn admit_candidate(&mut self, candidate: LeaderId, now: Instant) -> bool {
        if self.refuses_until.is_some_and(|until| now <= until) {
            return false;
        }
        self.raise(candidate);
        true
    }

    /// Records a vote before openraft gets it.
    pub fn raise(&mut self, vote: LeaderId) {
        self.highest = self.highest.max(Some(vote));
    }

    /// Records an election of this node. That frees it to vote, which `transfer_order` relies on.
    pub fn release(&mut self, vote: LeaderId) {
        self.raise(vote);
        self.refuses_until = None;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use placement::NodeId;

    use super::*;

    const LEADER: LeaderId = LeaderId { term: 3, leader: NodeId(1) };
    const CANDIDATE: LeaderId = LeaderId { term: 4, leader: NodeId(2) };
    const LEASE: Duration = Duration::from_millis(450);

    #[test]
    fn a_heartbeat_excludes_candidates_for_a_lease() {
        let (mut guard, now) = following();

        assert!(guard.admit_heartbeat(LEADER, now + LEASE));

        assert!(!guard.admit_candidate(CANDIDATE, now + LEASE));
        assert!(guard.admit_heartbeat(LEADER, now + LEASE), "a refused candidate changes nothing");
        assert!(guard.admit_candidate(CANDIDATE, now + 2 * LEASE));
    }

    #[test]
    fn an_admitted_candidate_excludes_the_heartbeats_of_earlier_leaders() {
        let (mut guard, now) = following();

        assert!(guard.admit_candidate(CANDIDATE, now));
        guard.raise(LEADER);

        assert!(!guard.admit_heartbeat(LEADER, now + LEASE));
    }

    #[test]
    fn a_node_that_starts_an_election_accepts_no_heartbeat_and_is_free_to_vote() {
        let (mut guard, now) = following();
        guard.admit_heartbeat(LEADER, now + LEASE);

        guard.release(LeaderId { term: 4, leader: NodeId(0) });

        assert!(!guard.admit_heartbeat(LEADER, now + LEASE));
        assert!(guard.admit_candidate(CANDIDATE, now));
    }

    fn following() -> (VoteGuard, Instant) {
        let mut guard = VoteGuard::default();
        guard.raise(LEADER);
        (guard, Instant::now())
    }
}
