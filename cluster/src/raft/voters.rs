//! Reads and changes the voters and learners of a group.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::{ChangeMembers, EmptyNode};
use placement::NodeId;

use crate::leadership::transfer_order::preferred_leader;
use crate::membership::reconfiguration::{GroupMembers, MemberStep};
use crate::raft::group::RaftGroup;

/// A change that is not committed in this time is checked again.
const STEP_WAIT: Duration = Duration::from_secs(5);
/// A round trip between the sites, of up to 300 ms, with a reserve.
const SITES_ROUND_TRIP: Duration = Duration::from_millis(500);

impl RaftGroup {
    pub fn members(&self) -> GroupMembers {
        let reverted = self.reverted_members();
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow();
        let stored = metrics.membership_config.log_id();
        let membership = metrics.membership_config.membership();
        let ids = |set: &BTreeSet<u64>| set.iter().copied().map(NodeId).collect();
        let matched =
            metrics.replication.iter().flatten().filter(|(id, _)| !reverted.contains(&NodeId(**id)));
        GroupMembers {
            voters: membership.get_joint_config().iter().map(ids).collect(),
            learners: membership.learner_ids().map(NodeId).collect(),
            committed: *stored <= metrics.last_applied,
            last: metrics.last_log_index.unwrap_or(0),
            matched: matched.filter_map(|(id, matched)| Some((NodeId(*id), (*matched)?.index))).collect(),
            live: membership.nodes().map(|(id, _)| NodeId(*id)).filter(|node| self.is_live(*node)).collect(),
        }
    }

    /// Returns members that are at most a lease old; `None` while this node cannot know them.
    pub fn certain_members(&self) -> Option<GroupMembers> {
        let applied = self.0.raft.metrics().borrow().last_applied.map_or(0, |id| id.index);
        let is_current =
            self.leader_state().lease_until(applied).is_some() && applied >= self.status().committed;
        is_current.then(|| self.members())
    }

    /// Returns how much longer than usual the answer of a voter may take: zero, unless both sites vote during a switchover.
    pub(super) fn voter_distance(&self) -> Duration {
        let standby = &self.0.network.peers.local.topology().standby;
        if standby.is_empty() {
            return Duration::ZERO;
        }
        let voters = self.leader_state().role().voters.all();
        if voters.is_subset(standby) || voters.is_disjoint(standby) {
            Duration::ZERO
        } else {
            SITES_ROUND_TRIP
        }
    }

    /// Transfers the leadership to the preferred leader among the other members that are not withdrawn.
    pub async fn hand_over_leadership(&self) -> bool {
        let members = self.members();
        let can_lead = |node: NodeId| {
            node != self.node()
                && members.live.contains(&node)
                && members.has_caught_up(node)
                && self.may_lead(node)
        };
        match members.voters.last().and_then(|voters| preferred_leader(self.id(), voters, can_lead)) {
            Some(successor) => {
                if let Some(until) = self.leader_state().no_vote_until() {
                    tokio::time::sleep_until(until).await;
                }
                self.transfer_leadership_to(successor).await
            }
            None => false,
        }
    }

    /// Carries out the step. Fails with the reason why it was not committed in time.
    pub async fn apply_step(&self, step: MemberStep) -> Result<(), String> {
        let change = match step {
            MemberStep::AddLearner(node) => ChangeMembers::AddNodes([(node.0, EmptyNode {})].into()),
            MemberStep::RemoveLearner(node) => ChangeMembers::RemoveNodes([node.0].into()),
            MemberStep::SetVoters(voters) => {
                debug_assert!(voters.contains(&self.node()), "a leader never removes its own vote");
                ChangeMembers::ReplaceAllVoters(voters.into_iter().map(|node| node.0).collect())
            }
        };
        // A removed voter does not become a learner: it is gone, or is added again later.
        let changed = tokio::time::timeout(STEP_WAIT, self.0.raft.change_membership(change, false)).await;
        match changed {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err("it is not committed in time".to_owned()),
        }
    }
}
