//! Shows the members, and carries out an operator's or a leaving member's `MemberAction`. The rules are in
//! `member_changes`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use placement::topology::{ChangeRefused, MembersVersion, TopologyChange};
use placement::{GroupId, NodeId};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::transport::Channel;
use tracing::{debug, info};

use crate::control::keeper::{self, AppliedPosition, ChangeOutcome, ChangeRequest};
use crate::groups::open_groups::OpenGroups;
use crate::machine;
use crate::membership::discovery_client::DiscoveryClient;
use crate::membership::local_node::LocalNode;
use crate::membership::member_changes::{MemberAction, NotChanged, PendingRemovals, decide};
use crate::membership::node_info::answer_by;
use crate::planted::Planted;
use crate::raft::group::RaftGroup;
use crate::raft::replication::GroupReplication;

/// Shows and changes the topology: the members, their sites, the groups and the level. Clones share their state.
#[derive(Clone)]
pub struct Members {
    pub(crate) local: LocalNode,
    pub(crate) requests: mpsc::Sender<ChangeRequest>,
    pub(crate) groups: OpenGroups,
    pub(crate) discovery: Arc<DiscoveryClient>,
}

/// What one node has measured of its disk, its links and its followers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeProgress {
    /// The shortest of the last three syncs of the log, or the age of the sync in progress if that is longer.
    pub sync: Duration,
    /// The members of this site that have answered no probe for 2 s.
    pub cannot_reach: Vec<NodeId>,
    /// The members that answer, but get no lease in some group that this node leads.
    pub without_progress: BTreeSet<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembersStatus {
    pub members: Vec<MemberStatus>,
    /// Removed names that may not join again until an operator allows it.
    pub removed: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    pub node: NodeId,
    pub name: String,
    pub grpc: String,
    pub sip: String,
    pub state: MemberState,
    /// Why it does not answer; `None` if it does.
    pub error: Option<String>,
}

/// What a member does in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// Votes in every group.
    Voter,
    /// Has joined, and does not vote in every group yet.
    Learner,
    /// Votes, but leads and serves nothing.
    Drained,
    /// Follows the logs at the second site.
    Standby,
    Leaving,
}

/// Attempts when the members change in between. Of changes that are asked for together, one succeeds in each round.
const TRIES: u32 = 16;
/// Interval at which a leaving member asks whether it was removed.
const ASK_EVERY: Duration = Duration::from_millis(500);
/// Interval at which the leader of the system group looks for members to remove.
const LOOK_EVERY: Duration = Duration::from_millis(250);

impl Members {
    /// Returns why this node does not serve, if the level of the cluster is too low for that.
    pub fn check_level(&self) -> Result<(), String> {
        if self.local.is_level_too_low() {
            return Err(format!(
                "the cluster is at level {}, at which this release does not serve: start all managers, or run `vedette ctl upgrade finish`",
                self.local.topology().level
            ));
        }
        Ok(())
    }

    /// Proposes a change of the topology, and waits for its outcome for at most [`keeper::COMMIT_WAIT`].
    pub(super) async fn commit(&self, change: TopologyChange) -> ChangeOutcome {
        keeper::commit(&self.requests, change, keeper::COMMIT_WAIT).await
    }

    /// Asks every member; takes as long as the slowest answer, at most 0.5 s, or 1.5 s with a second site.
    pub async fn status(&self) -> MembersStatus {
        let me = self.local.identity().id;
        let topology = self.local.topology();
        let answers = self.discovery.ask_members(&self.local).await;
        let common = self.groups.all().into_iter().filter(|group| topology.replicas_of(group.id()).is_none());
        let voters: Vec<_> = common.map(|group| group.members().voters).collect();
        // During a change of voters, a member must be in both sets.
        let votes = |node: &NodeId| voters.iter().flatten().all(|set| set.contains(node));
        let members = topology.members.iter().map(|(node, member)| MemberStatus {
            node: *node,
            name: member.name.clone(),
            grpc: member.grpc.clone(),
            sip: member.sip.clone(),
            state: match topology.withdrawn.contains_key(node) {
                _ if topology.is_leaving(*node) => MemberState::Leaving,
                _ if topology.standby.contains(node) => MemberState::Standby,
                _ if !votes(node) => MemberState::Learner,
                true => MemberState::Drained,
                false => MemberState::Voter,
            },
            error: if *node == me { None } else { answer_by(&answers, *node, &member.name).err() },
        });
        MembersStatus { members: members.collect(), removed: topology.barred.keys().cloned().collect() }
    }

    /// Returns what this node knows about the replicas of its groups, the system group included. Sends no requests.
    pub fn replication(&self) -> Vec<GroupReplication> {
        self.groups.all().iter().map(RaftGroup::replication).collect()
    }

    /// Sends no requests.
    pub fn progress(&self) -> NodeProgress {
        let groups = self.groups.all();
        let Some(any) = groups.first().filter(|_| !Planted::ReplicasNeverLag.is_on()) else {
            return NodeProgress::default();
        };
        NodeProgress {
            sync: any.own_speed().sync,
            cannot_reach: any.speeds().unreached_by(any.node()),
            without_progress: groups.iter().flat_map(RaftGroup::followers_without_progress).collect(),
        }
    }

    /// Returns a connection to another member for services besides those of this crate. It opens when it is used. `None`
    /// for a node that is no member or has an invalid address.
    pub fn channel(&self, node: NodeId) -> Option<Channel> {
        let address = self.local.address_of(node)?;
        let endpoint = machine::endpoint(self.local.dial_address(&address)).ok()?;
        Some(machine::channel(&endpoint, self.local.connector()))
    }

    /// Returns whether this node leads the system group.
    pub fn is_led_here(&self) -> bool {
        self.groups.get(GroupId::SYSTEM).is_some_and(|system| system.is_leader())
    }

    /// Returns the groups of presentities that need the copy of this node.
    pub fn needed_groups(&self) -> Vec<GroupId> {
        let me = self.local.identity().id;
        let topology = self.local.topology();
        let groups = topology.slots.groups().into_iter();
        groups.filter(|group| topology.needs(me, *group)).collect()
    }

    pub fn is_standby(&self) -> bool {
        self.local.is_standby(self.local.identity().id)
    }

    /// Returns why this node does not vote in every group that needs it, or as a standby does not follow it, if so. Sends no requests.
    pub fn votes_here(&self) -> Result<(), String> {
        let me = self.local.identity().id;
        if self.local.topology().is_promotable(me) {
            let behind = self.groups.all().into_iter().find(|group| !group.members().contains(me));
            return behind.map_or(Ok(()), |group| {
                Err(format!("this standby has no copy of group {} yet", group.id()))
            });
        }
        let topology = self.local.topology();
        match self
            .groups
            .all()
            .into_iter()
            .find(|group| topology.needs(me, group.id()) && !group.members().votes(me))
        {
            None => Ok(()),
            Some(_) if self.local.is_leaving() => Err("this manager leaves the cluster".to_owned()),
            Some(group) => Err(format!("this manager does not vote in group {} yet", group.id())),
        }
    }

    /// Commits the action to the topology. A member to be removed leaves the topology some seconds later.
    pub async fn change(&self, name: &str, action: MemberAction) -> Result<(), NotChanged> {
        // Once for all attempts, because a silent member makes it slow.
        let status = self.status().await;
        let silent = status.members.iter().filter(|member| member.error.is_some());
        let silent: BTreeSet<_> = silent.map(|member| member.node).collect();
        self.change_without(name, action, &silent).await
    }

    /// Does the same, and does not count the `missing` members towards a majority.
    pub async fn change_without(
        &self,
        name: &str,
        action: MemberAction,
        missing: &BTreeSet<NodeId>,
    ) -> Result<(), NotChanged> {
        for _ in 0..TRIES {
            let topology = self.local.topology();
            let Some(change) = decide(&topology, name, action, missing)? else { return Ok(()) };
            let result = match self.commit(change).await {
                ChangeOutcome::Committed(Err(ChangeRefused::LastMember)) => {
                    return Err(NotChanged::Last(name.to_owned()));
                }
                ChangeOutcome::Committed(result) => result,
                ChangeOutcome::Unknown => return Err(NotChanged::NotCommitted),
            };
            // This change, or the one that came first, is published a moment after the commit. The next attempt or request must see it.
            let mut published = self.local.watch_topology();
            let changed = published.wait_for(|now| now.version > topology.version);
            let is_published = tokio::time::timeout(keeper::COMMIT_WAIT, changed).await.is_ok();
            if result.is_ok() {
                info!(name, ?action, "Changed a member");
                return Ok(());
            }
            if !is_published {
                break;
            }
        }
        Err(NotChanged::Overtaken)
    }

    /// Leaves the cluster. Returns once another member's topology shows the removal, or the reason why not: after `wait`,
    /// which begins again while this node has groups that must move first.
    pub async fn leave(&self, wait: Duration) -> Result<(), String> {
        self.local.start_leaving();
        let me = self.local.identity();
        let mut deadline = Instant::now() + wait;
        let mut reason = "the others do not answer".to_owned();
        while Instant::now() < deadline {
            // After losing its vote this node receives no more log entries, so it has to ask.
            let answers = self.discovery.ask_members(&self.local).await;
            let topologies = answers.iter().filter_map(|answer| answer.expected()?.topology.as_ref());
            if topologies.into_iter().any(|topology| topology.gone.contains_key(&me.id)) {
                return Ok(());
            }
            let topology = self.local.topology();
            if topology.is_leaving(me.id) && topology.holds_placed(me.id) {
                deadline = Instant::now() + wait;
            }
            reason = if topology.is_leaving(me.id) {
                "its groups still count its vote".to_owned()
            } else {
                match self.change(&me.name, MemberAction::Leave).await {
                    Ok(()) => continue,
                    Err(refused) => refused.to_string(),
                }
            };
            tokio::time::sleep(ASK_EVERY).await;
        }
        Err(reason)
    }

    /// Removes members from the topology that have left every group, while this node leads the system group. Never
    /// returns.
    pub(crate) async fn remove_departed(self, system: RaftGroup, read: AppliedPosition) {
        let mut pending_removals = PendingRemovals::default();
        let mut alarm = self.local.alarm(LOOK_EVERY);
        loop {
            alarm.next().await;
            let topology = self.local.topology();
            if topology.withdrawn.is_empty() {
                alarm.rest();
            }
            if topology.withdrawn.is_empty() || !system.is_leader() || !read.is_current(&system) {
                pending_removals.forget();
                continue;
            }
            let mut groups = self.groups.certain_members(&topology);
            groups.push(system.certain_members());
            let Some(node) = pending_removals.removable(&topology, &groups, Instant::now()) else {
                continue;
            };
            let seen = MembersVersion(topology.members_version);
            let name = topology.name_of(node);
            let change = TopologyChange::MemberRemoved { seen, node };
            match self.commit(change).await {
                ChangeOutcome::Committed(Ok(())) => info!(name, id = %node, "A member has left the cluster"),
                _ => debug!(name, "The removal of a member is not committed yet"),
            }
        }
    }
}
