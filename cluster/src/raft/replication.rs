//! Which replicas of a group are current, and how long the group has had no leader.
//!
//! openraft's own progress has no times, and never falls: it shows a dead replica of an idle group as complete, and also a replica that has
//! returned on an older disk. So the links record each acknowledgement here.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use placement::{GroupId, NodeId};
use tokio::time::Instant;

use super::LogId;
use super::group::RaftGroup;
use crate::config::FAR_WAIT;
use crate::leadership::raft_role::LeaderId;
use crate::planted::Planted;

/// A disk hangs if one write takes longer.
const MAX_WRITE_TIME: Duration = Duration::from_secs(5);

/// What one node knows about the replicas of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupReplication {
    pub group: GroupId,
    pub term: u64,
    /// `None` while this node has a lease, or as a standby receives appends. It counts from the start of this node at the earliest.
    /// A node whose disk hangs counts as leaderless.
    pub leaderless_for: Option<Duration>,
    /// According to the log of this node; during a change of voters, those of both sets.
    pub voters: Vec<NodeId>,
    /// All members, learners and standbys included. Empty unless this node leads with a lease.
    pub replicas: Vec<ReplicaLag>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaLag {
    pub node: NodeId,
    /// The replica has acknowledged all that was committed this time ago. It counts from the election at the earliest.
    pub lag: Duration,
}

/// What the members have acknowledged in the latest leadership of this node. A value: time is an argument.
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

impl RaftGroup {
    pub fn replication(&self) -> GroupReplication {
        let members = self.members();
        let voters: BTreeSet<_> = members.voters.into_iter().flatten().collect();
        let is_led = self.is_led() || Planted::ReplicasNeverLag.is_on();
        let leaseless_for = (!is_led).then(|| self.0.led_at.lock().elapsed());
        // The only voter keeps its lease while its disk hangs, but commits nothing.
        let hangs_for = self.0.log.disk_busy_for().filter(|time| *time > MAX_WRITE_TIME);
        let leaderless_for = leaseless_for.max(hangs_for);
        let mut replicas = Vec::new();
        if self.leader_state().role().is_leading() && leaderless_for.is_none() {
            let acknowledgements = self.0.network.acknowledgements.lock();
            for &node in voters.union(&members.learners) {
                let is_complete = node == self.node() || Planted::ReplicasNeverLag.is_on();
                let lag =
                    if is_complete { Duration::ZERO } else { acknowledgements.lag(node, Instant::now()) };
                replicas.push(ReplicaLag { node, lag });
            }
        }
        let voters = voters.into_iter().collect();
        GroupReplication { group: self.id(), term: self.status().term, leaderless_for, voters, replicas }
    }

    /// Returns whether this node has a lease, or as a standby receives appends.
    pub fn is_led(&self) -> bool {
        let state = self.leader_state();
        let follows = self.is_standby() && state.last_append().is_some_and(|at| at.elapsed() < FAR_WAIT);
        follows || state.lease_until(u64::MAX).is_some()
    }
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

    fn lag(&self, node: NodeId, now: Instant) -> Duration {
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
