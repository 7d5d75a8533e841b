//! Moves the cluster to its second site by changes of the Raft members, so that no committed entry is lost.
//!
//! 1. An operator's request exchanges the roles of the sites in the topology. The former site gets no more leases.
//! 2. The leader of each group replaces the voters by the managers of the new site and itself, and transfers its leadership.
//! 3. The new leader removes that last vote, and adds the managers of the former site as learners (`member_sync`).
//! 4. The leader of the system group ends the switchover in the topology.
//!
//! Each step follows from the topology and the group's log, so any leader continues after a failure. The voters change all at once, by
//! joint consensus: a majority across far sites keeps no lease, so that state must be short.

use std::collections::BTreeSet;
use std::time::Duration;

use placement::topology::{ChangeRefused, MembersVersion, TopologyChange};
use placement::{GroupId, NodeId, Topology};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info};

use crate::control::keeper::{self, ChangeOutcome};
use crate::control::members::Members;
use crate::control::promotion::MAX_CLOCK_ERROR;
use crate::membership::local_node::LocalNode;
use crate::membership::node_info::answer_by;
use crate::membership::reconfiguration::{GroupMembers, MemberStep};
use crate::raft::group::RaftGroup;

const LOOK_EVERY: Duration = Duration::from_millis(250);
const STEP_PAUSE: Duration = Duration::from_millis(50);
/// The records that a manager of the new site may lack when it gets its vote: about one append.
const MAX_MISSING_RECORDS: u64 = 2_048;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotSwitched {
    #[error(transparent)]
    Refused(#[from] ChangeRefused),
    #[error("no manager has the site {0:?}")]
    UnknownSite(String),
    #[error("{name} {reason}: start it, or run `vedette ctl member remove {name}`")]
    Silent { name: String, reason: String },
    #[error("a manager is joining the cluster; wait until it votes")]
    Joining,
    #[error("the clocks of {0} differ from the serving site by over 5 minutes: set them first")]
    WrongClocks(String),
    #[error("not every manager has the latest change of the cluster yet; try again")]
    Overtaken,
    #[error(
        "no majority of the managers committed the switchover in time, and it may still begin; try again"
    )]
    NotCommitted,
}

#[derive(Debug, PartialEq, Eq)]
enum VoteStep {
    Change(MemberStep),
    TransferLeadership,
    Wait,
}

impl Members {
    /// Begins the switchover to this site, unless the site serves already or is about to.
    pub async fn switch_to_site(&self, site: &str) -> Result<(), NotSwitched> {
        let topology = self.local.topology();
        let Some((node, _)) = topology.members.iter().find(|(_, member)| member.site == site) else {
            return Err(NotSwitched::UnknownSite(site.to_owned()));
        };
        if !topology.standby.contains(node) {
            return Ok(());
        }
        topology.check_switchover()?;
        self.check_members(&topology).await?;
        self.check_standby_clocks(&topology)?;

        let change = TopologyChange::SwitchoverBegun { version: topology.version };
        match self.commit(change).await {
            ChangeOutcome::Committed(Err(ChangeRefused::Overtaken)) => return Err(NotSwitched::Overtaken),
            ChangeOutcome::Committed(result) => result?,
            ChangeOutcome::Unknown => return Err(NotSwitched::NotCommitted),
        }
        info!(site, "A switchover of the sites has begun");
        // The caller's next request should see the change. The switchover goes on in any case.
        let mut published = self.local.watch_topology();
        let _ = timeout(keeper::COMMIT_WAIT, published.wait_for(|now| now.version > topology.version)).await;
        Ok(())
    }

    /// Ends each switchover when all groups have moved, while this node leads the system group. Never returns.
    pub(crate) async fn end_switchovers(self) {
        let mut published = self.local.watch_topology();
        // The members of all groups are rarely certain at the same moment.
        let mut moved = BTreeSet::new();
        while published.wait_for(|topology| topology.is_switching_sites).await.is_ok() {
            sleep(LOOK_EVERY).await;
            let topology = self.local.topology();
            if !topology.is_switching_sites || !self.is_led_here() {
                continue;
            }
            let version = topology.members_version;
            moved.retain(|(moved_in, _)| *moved_in == version);
            let has_moved =
                |members: GroupMembers| members.is_steady(&topology) && members.learners == topology.standby;
            for group in self.groups.all() {
                if group.certain_members().is_some_and(has_moved) {
                    moved.insert((version, group.id()));
                }
            }
            let mut groups = topology.slots.groups().into_iter().chain([GroupId::SYSTEM]);
            if !groups.all(|group| moved.contains(&(version, group))) {
                continue;
            }
            let change = TopologyChange::SwitchoverEnded { seen: MembersVersion(version) };
            match self.commit(change).await {
                ChangeOutcome::Committed(Ok(())) => info!("The switchover has ended: this site serves"),
                _ => debug!("The end of the switchover is not committed yet"),
            }
        }
    }

    async fn check_members(&self, topology: &Topology) -> Result<(), NotSwitched> {
        let me = self.local.identity().id;
        let answers = self.discovery.ask_members(&self.local).await;
        for (node, member) in topology.members.iter().filter(|(node, _)| **node != me) {
            let answer = answer_by(&answers, *node, &member.name);
            let info = answer.map_err(|reason| NotSwitched::Silent { name: member.name.clone(), reason })?;
            // A leader whose topology is from the previous switchover would move the votes back.
            if info.topology.as_ref().is_none_or(|theirs| theirs.version != topology.version) {
                return Err(NotSwitched::Overtaken);
            }
        }
        if !self.groups.members(topology).iter().all(|group| group.is_steady(topology)) {
            return Err(NotSwitched::Joining);
        }
        Ok(())
    }

    /// A majority of the standbys' clocks will decide the time of the cluster.
    fn check_standby_clocks(&self, topology: &Topology) -> Result<(), NotSwitched> {
        let now = Instant::now();
        let clocks = self.local.wall_clocks().borrow();
        let majority = clocks.majority(now).ok_or(NotSwitched::Overtaken)?;
        let wrong: Vec<_> = clocks
            .differing_from(majority.earliest, now)
            .filter(|(node, ahead)| topology.standby.contains(node) && ahead.unsigned_abs() > MAX_CLOCK_ERROR)
            .map(|(node, _)| topology.name_of(node))
            .collect();
        if 2 * wrong.len() >= topology.standby.len() {
            return Err(NotSwitched::WrongClocks(wrong.join(", ")));
        }
        Ok(())
    }
}

/// Returns whether a switchover has yet to move votes of this group.
pub fn has_votes_to_move(topology: &Topology, members: &GroupMembers) -> bool {
    topology.is_switching_sites && members.voters.iter().any(|voters| !voters.is_disjoint(&topology.standby))
}

/// Moves the votes of a group to the new site. Returns when that is done, or this node does not lead the group.
pub async fn move_votes(group: &RaftGroup, local: &LocalNode, lease: Duration) {
    // The consumer takes at once what a former member owns, so the last leases of the former site must have ended.
    sleep(lease).await;
    loop {
        let topology = local.topology();
        let members = group.members();
        if !group.is_leader() || !has_votes_to_move(&topology, &members) {
            return;
        }
        match next_step(&members, &topology.staying(), group.node()) {
            VoteStep::Change(step) => match group.apply_step(step).await {
                Ok(()) => info!(group = %group.id(), "Changed the members of a group for the switchover"),
                Err(reason) => debug!(group = %group.id(), reason, "Did not change the members of a group"),
            },
            VoteStep::TransferLeadership => {
                let succeeded = group.hand_over_leadership().await;
                debug!(group = %group.id(), succeeded, "Asked the new site to lead a group");
            }
            VoteStep::Wait => {}
        }
        sleep(STEP_PAUSE).await;
    }
}

/// Returns the leader's next step towards the voters of the new `site`.
///
/// The leader never removes its own vote. If it did and failed, it could have the longest log without being a candidate, and would refuse
/// its vote to the managers that still need that vote.
fn next_step(members: &GroupMembers, site: &BTreeSet<NodeId>, leader: NodeId) -> VoteStep {
    let with_leader = |voters: &BTreeSet<NodeId>| voters | &BTreeSet::from([leader]);
    let Some(voters) = members.voters.last().filter(|_| members.committed) else {
        return VoteStep::Wait;
    };
    if members.voters.len() > 1 {
        return VoteStep::Change(MemberStep::SetVoters(with_leader(voters)));
    }
    if let Some(unknown) = site.difference(voters).find(|node| !members.learners.contains(node)) {
        return VoteStep::Change(MemberStep::AddLearner(*unknown));
    }
    let wanted = with_leader(site);
    if *voters == wanted {
        return VoteStep::TransferLeadership;
    }
    let has_log = |node: &&NodeId| {
        let matched = members.matched.get(*node);
        **node == leader || matched.is_some_and(|matched| matched + MAX_MISSING_RECORDS >= members.last)
    };
    if 2 * site.intersection(&members.live).filter(has_log).count() <= site.len() {
        return VoteStep::Wait;
    }
    VoteStep::Change(MemberStep::SetVoters(wanted))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_votes_cross_at_once_and_the_former_leader_loses_its_vote_last() {
        assert_eq!(step(&group(&[&[1, 2, 3]]), 1), set_voters(&[1, 4, 5, 6]));
        assert_eq!(step(&group(&[&[1, 4, 5, 6]]), 1), VoteStep::TransferLeadership);
        assert_eq!(step(&group(&[&[1, 4, 5, 6]]), 5), set_voters(&[4, 5, 6]));
    }

    #[test]
    fn a_leader_that_completes_the_change_of_another_leader_keeps_its_own_vote() {
        let joint = group(&[&[1, 2, 3], &[1, 4, 5, 6]]);

        assert_eq!(step(&joint, 2), set_voters(&[1, 2, 4, 5, 6]));
        assert_eq!(step(&joint, 4), set_voters(&[1, 4, 5, 6]));
    }

    #[test]
    fn the_votes_stay_until_a_majority_of_the_new_site_answers_and_has_the_log() {
        let mut members = group(&[&[1, 2, 3]]);

        members.live.remove(&NodeId(4));
        assert_eq!(step(&members, 1), set_voters(&[1, 4, 5, 6]));
        members.matched.insert(NodeId(5), 10);
        assert_eq!(step(&members, 1), VoteStep::Wait);
    }

    fn step(members: &GroupMembers, leader: u64) -> VoteStep {
        next_step(members, &ids(&[4, 5, 6]), NodeId(leader))
    }

    fn set_voters(voters: &[u64]) -> VoteStep {
        VoteStep::Change(MemberStep::SetVoters(ids(voters)))
    }

    fn group(voters: &[&[u64]]) -> GroupMembers {
        GroupMembers {
            voters: voters.iter().map(|set| ids(set)).collect(),
            learners: &ids(&[4, 5, 6]) - &ids(&voters.concat()),
            committed: true,
            last: 9_000,
            matched: (1..=6).map(|node| (NodeId(node), 9_000)).collect(),
            live: (1..=6).map(NodeId).collect(),
        }
    }

    fn ids(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }
}
