//! Reads and changes the voters and learners of a group.

use std::time::Duration;

use openraft::{ChangeMembers, EmptyNode};
use placement::NodeId;

use crate::leadership::transfer_order::preferred_leader;
use crate::membership::reconfiguration::{GroupMembers, MemberStep};
use crate::raft::group::RaftGroup;

/// A change that is not committed in this time is checked again.
const STEP_WAIT: Duration = Duration::from_secs(5);

impl RaftGroup {
    /// Returns members that are at most a lease old; `None` while this node cannot know them.
    pub fn certain_members(&self) -> Option<GroupMembers> {
        let applied = self.0.raft.metrics().borrow().last_applied.map_or(0, |id| id.index);
        let is_current =
            self.leader_state().lease_until(applied).is_some() && applied >= self.status().committed;
        is_current.then(|| self.members())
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
