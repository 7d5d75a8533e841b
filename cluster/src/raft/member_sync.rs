//! Keeps the members of each Raft group in line with the directory. A withdrawn leader transfers its leadership
//! first.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::{ChangeMembers, EmptyNode};
use placement::{Directory, GroupId, NodeId};
use tokio::time::Instant;
use tracing::{debug, info};

use super::group::RaftGroup;
use crate::directory::AppliedPosition;
use crate::leadership::transfer_order::preferred_leader;
use crate::membership::local_node::LocalNode;
use crate::membership::reconfiguration::{GroupMembers, LeaveDeadlines, MemberStep};
use crate::open_groups::OpenGroups;

/// Interval at which the members of a group are checked.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// A change that is not committed in this time is checked again.
const STEP_WAIT: Duration = Duration::from_secs(5);
/// How long a withdrawn leader without a successor stays leader: the successor may have to become a voter first.
const AWAY_AGAIN: Duration = Duration::from_secs(1);

impl RaftGroup {
    pub fn members(&self) -> GroupMembers {
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow();
        let (stored, membership) =
            (metrics.membership_config.log_id(), metrics.membership_config.membership());
        let ids = |set: &BTreeSet<u64>| set.iter().copied().map(NodeId).collect();
        let matched = metrics.replication.iter().flatten();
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

    /// Transfers the leadership to the preferred leader among the members that are not withdrawn.
    async fn hand_over_leadership(&self) -> bool {
        let members = self.members();
        let can_lead =
            |node: NodeId| members.live.contains(&node) && members.has_caught_up(node) && self.may_lead(node);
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

/// What `sync_members` needs to know which members should vote.
#[derive(Clone)]
pub struct MemberSync {
    pub local: LocalNode,
    pub system: RaftGroup,
    pub groups: OpenGroups,
    pub read: AppliedPosition,
    /// See `Timings::leave_grace`.
    pub leave_grace: Duration,
}

/// Changes the members of a group to match the directory while this node leads the group.
pub async fn sync_members(
    group: RaftGroup,
    MemberSync { local, system, groups, read, leave_grace }: MemberSync,
) {
    let (me, name) = (local.identity().id, group.id().to_string());
    let (mut leave_deadlines, mut lead_until) = (LeaveDeadlines::default(), Instant::now());
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let (directory, members, leads) = (local.directory(), group.members(), group.is_leader());
        // Only a leader knows which members are silent.
        let live = if leads { members.live.clone() } else { directory.members.keys().copied().collect() };
        let wanted = match directory.holders_of(group.id()) {
            Some(holders) => leave_deadlines.wanted_holders(
                (&directory, holders),
                &members,
                &live,
                leave_grace / 2,
                Instant::now(),
            ),
            None => leave_deadlines.wanted_voters(&directory, &live, leave_grace, Instant::now()),
        };
        // An outdated directory could add a removed voter again.
        if !leads || !directory.is_bootstrapped() || !read.is_current(&system) {
            continue;
        }
        if !group.may_lead(me) && Instant::now() >= lead_until {
            if group.hand_over_leadership().await {
                info!(
                    group = name,
                    "Transferred the leadership, since this manager is drained or gives the group away"
                );
                continue;
            }
            lead_until = Instant::now() + AWAY_AGAIN;
        }
        let wanted = match group.id() {
            GroupId::SYSTEM if !wanted.leaving.is_empty() => {
                wanted.keep_until_left(&groups.certain_members(&directory))
            }
            _ => wanted,
        };
        let Some(step) = members.next_step(&wanted.with_leader(me)) else {
            continue;
        };
        let text = describe(&step, &directory);
        match group.apply_step(step).await {
            Ok(()) => info!(group = name, step = text, "Changed the members of a group"),
            Err(reason) => {
                debug!(group = name, step = text, reason, "Did not change the members of a group")
            }
        }
    }
}

fn describe(step: &MemberStep, directory: &Directory) -> String {
    let name = |node: &NodeId| directory.name_of(*node);
    match step {
        MemberStep::AddLearner(node) => format!("{} becomes a learner", name(node)),
        MemberStep::RemoveLearner(node) => format!("{} is no longer a learner", name(node)),
        MemberStep::SetVoters(voters) => {
            format!("{} vote", voters.iter().map(name).collect::<Vec<_>>().join(", "))
        }
    }
}
