//! What each member has acknowledged to this leader, and when.
//!
//! openraft's own progress has no times, and never falls: it shows a dead replica of an idle group as complete, and also a replica that has
//! returned on an older disk. So the links record each acknowledgement here.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use placement::NodeId;
use tokio::time::Instant;

use super::LogId;
use crate::config::FAR_WAIT;
use crate::leadership::raft_role::LeaderId;
use crate::planted::Planted;

/// What the members have acknowledged in the latest leadership of this node. This type reads no clock; the caller passes the time.
#[derive(Debug, Default)]
pub struct Acknowledgements {
    leader_id: Option<LeaderId>,
    members: BTreeMap<NodeId, Acknowledged>,
}

#[derive(Debug)]
struct Acknowledged {
    stored: Option<LogId>,
    /// The member has all that was committed at this time.
    current_at: Instant,
    /// A commit index that the member has not reached, with its time. A busy member may never have the very latest record.
    goal: Option<(Option<LogId>, Instant)>,
    /// The member lacks records up to `stored`; see `older_disk`.
    is_reverted: bool,
}

impl Acknowledgements {
    /// Forgets former members, whose copies are removed. The lag of a new member counts from `now`.
    pub fn set_members(&mut self, leader_id: LeaderId, members: &BTreeSet<NodeId>, now: Instant) {
        self.members.retain(|node, _| members.contains(node));
        for node in members {
            self.member(leader_id, *node, now);
        }
    }

    /// Records that a member has all records up to `stored`, by its answer to a message that was sent with the commit index `committed`.
    pub fn acknowledge(
        &mut self,
        leader_id: LeaderId,
        node: NodeId,
        stored: Option<LogId>,
        committed: Option<LogId>,
        sent: Instant,
    ) {
        let Some(member) = self.member(leader_id, node, sent) else { return };
        if stored < member.stored {
            return;
        }
        member.stored = stored;
        member.is_reverted = false;
        if Planted::LagNeverEnds.is_on() && sent > member.current_at + 2 * FAR_WAIT {
            return;
        }
        if let Some((_, at)) = member.goal.take_if(|(goal, _)| stored >= *goal) {
            member.current_at = member.current_at.max(at);
        }
        if stored >= committed {
            member.current_at = member.current_at.max(sent);
        } else if member.goal.is_none() {
            member.goal = Some((committed, sent));
        }
    }

    /// Returns the last record that a member has acknowledged in this leadership.
    pub fn stored(&self, leader_id: LeaderId, node: NodeId) -> Option<LogId> {
        self.members.get(&node).filter(|_| self.leader_id == Some(leader_id))?.stored
    }

    /// Records that a member lacks records that it has acknowledged. Returns whether that is new.
    pub fn revert(&mut self, leader_id: LeaderId, node: NodeId, now: Instant) -> bool {
        self.member(leader_id, node, now)
            .is_some_and(|member| !std::mem::replace(&mut member.is_reverted, true))
    }

    /// Returns the members that lack records that they have acknowledged.
    pub fn reverted(&self) -> BTreeSet<NodeId> {
        self.members.iter().filter(|(_, member)| member.is_reverted).map(|(node, _)| *node).collect()
    }

    /// Returns how long ago the member had all that was committed.
    pub fn lag(&self, node: NodeId, now: Instant) -> Duration {
        self.members
            .get(&node)
            .map_or(Duration::ZERO, |member| now.saturating_duration_since(member.current_at))
    }

    /// Returns `None` for an earlier leadership, which a link may outlive.
    fn member(&mut self, leader_id: LeaderId, node: NodeId, now: Instant) -> Option<&mut Acknowledged> {
        if Some(leader_id) < self.leader_id {
            return None;
        }
        if self.leader_id.replace(leader_id) != Some(leader_id) {
            self.members.clear();
        }
        let unknown = Acknowledged { stored: None, current_at: now, goal: None, is_reverted: false };
        Some(self.members.entry(node).or_insert(unknown))
    }
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;

    const LEADER: LeaderId = LeaderId { term: 2, leader: NodeId(1) };
    const FOLLOWER: NodeId = NodeId(2);
    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_member_that_answers_and_stores_nothing_lags() {
        assert_eq!(lag_after(&[(5, 5), (5, 6), (5, 7), (5, 8)]), 3 * SECOND);
    }

    #[test]
    fn the_lag_of_a_member_that_is_always_one_append_behind_does_not_grow() {
        assert_eq!(lag_after(&[(4, 5), (5, 6), (6, 7), (7, 8)]), SECOND);
    }

    #[test]
    fn a_member_that_has_caught_up_has_no_lag() {
        assert_eq!(lag_after(&[(1, 5), (1, 6), (7, 7)]), Duration::ZERO);
    }

    #[test]
    fn a_new_leadership_forgets_the_earlier_acknowledgements() {
        let now = Instant::now();
        let next = LeaderId { term: 3, ..LEADER };
        let mut acknowledgements = Acknowledgements::default();
        acknowledgements.acknowledge(LEADER, FOLLOWER, Some(record(5)), None, now);
        assert!(acknowledgements.revert(LEADER, FOLLOWER, now));

        acknowledgements.set_members(next, &[FOLLOWER].into(), now);
        acknowledgements.acknowledge(LEADER, FOLLOWER, Some(record(6)), None, now);

        assert_eq!(acknowledgements.stored(next, FOLLOWER), None);
        assert!(acknowledgements.reverted().is_empty());
    }

    /// `answers`: the stored and the committed index, one pair each second.
    fn lag_after(answers: &[(u64, u64)]) -> Duration {
        let mut now = Instant::now();
        let mut acknowledgements = Acknowledgements::default();
        for (stored, committed) in answers {
            now += SECOND;
            acknowledgements.acknowledge(
                LEADER,
                FOLLOWER,
                Some(record(*stored)),
                Some(record(*committed)),
                now,
            );
        }
        acknowledgements.lag(FOLLOWER, now)
    }

    fn record(index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(LEADER.term, LEADER.leader.0), index)
    }
}
