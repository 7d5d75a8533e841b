//! The state of the cluster.

use std::collections::BTreeSet;

use placement::ClusterId;
use presence::time::Timestamp;
use proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use verdict::{Observations, StatusAnswer};

/// `GET /v1/status`: every member, whether it answers or not; every configured manager while the members are unknown.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ClusterStatus {
    /// Absent before version 0.4.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub verdict: Option<super::Verdict>,
    pub managers: Vec<ManagerStatus>,
    /// The work in the background. Without the operator's token only billing and backups, and no reasons.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub work: Vec<super::Work>,
    /// The settings whose default depends on the release that founded the cluster. Only with the operator's token; absent before version
    /// 0.6.0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<super::FoundingSetting>,
}

impl ClusterStatus {
    /// Returns the status with its verdict.
    pub fn of(answers: Vec<StatusAnswer>) -> ClusterStatus {
        let verdict = verdict::judge(&Observations::of(&answers));
        ClusterStatus::with_verdict(answers, verdict.into())
    }

    pub fn with_verdict(answers: Vec<StatusAnswer>, verdict: super::Verdict) -> ClusterStatus {
        let work = super::Work::of(answers.iter().filter_map(|(_, answer)| answer.as_ref().ok()));
        let settings = super::FoundingSetting::all(&answers, &verdict);
        let managers = answers.into_iter().map(|(address, answer)| match answer {
            Ok(status) => {
                ManagerStatus { address, reachable: true, error: None, status: Some(status.into()) }
            }
            Err(reason) => ManagerStatus { address, reachable: false, error: Some(reason), status: None },
        });
        ClusterStatus { verdict: Some(verdict), managers: managers.collect(), work, settings }
    }
}

/// Has exactly one of `status` and `error`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ManagerStatus {
    pub address: String,
    pub reachable: bool,
    /// Why the manager does not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub status: Option<NodeStatus>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct NodeStatus {
    pub node: u64,
    pub name: String,
    /// Empty before version 0.4.0.
    #[serde(default)]
    pub version: String,
    /// It is starting or stopping, or reaches no majority.
    #[serde(default)]
    pub refuses_requests: bool,
    /// Sixteen hexadecimal digits.
    #[serde(default)]
    #[schema(required)]
    pub cluster: String,
    /// The cluster's present level, which every member supports.
    #[serde(default)]
    #[schema(required)]
    pub level: u32,
    /// The version of the directory that names the members; 0 from a manager of level 1.
    #[serde(default)]
    pub directory: u64,
    /// Members whose state was found to differ since this manager started.
    #[serde(default)]
    pub diverged: Vec<Diverged>,
    /// Seconds since the process started.
    pub uptime: u64,
    /// It belongs to the second site, where it neither votes nor serves. So its groups name no leader.
    #[serde(default)]
    pub is_standby: bool,
    /// The sites have exchanged their roles, and standbys may still vote or lead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_switching_sites: bool,
    /// It is drained, or leaves the cluster; `GET /v1/members` says which.
    #[serde(default)]
    pub is_withdrawn: bool,
    pub members: Vec<Member>,
    pub groups: Vec<GroupStatus>,
    /// Absent unless a group is being split.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub splitting: Option<GroupSplit>,
    /// The number of managers that hold each group; 0: all.
    #[serde(default)]
    pub copies: u32,
    /// Every manager holds the groups that are not here. `groups` has only those that this manager serves itself or leads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holders: Vec<GroupHolders>,
    /// The splits and moves that are planned after those in progress. Only the leader of the system group counts them.
    #[serde(default)]
    pub steps_left: u32,
    /// The recent time of a sync of its log, in microseconds; 0 before version 0.5.0.
    #[serde(default)]
    pub sync_micros: u64,
}

/// The managers that hold a group, by their ids.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct GroupHolders {
    pub group: u32,
    /// Those that vote once the move has ended. The first one should lead.
    pub voters: Vec<u64>,
    /// Those that keep their copies until then.
    pub former: Vec<u64>,
    pub is_moving: bool,
}

impl NodeStatus {
    /// Returns whether this manager is a standby that has all these groups, and lags little enough for a switchover.
    pub fn follows_closely(&self, groups: &BTreeSet<u32>) -> bool {
        const MAX_LAG_MS: u64 = 3_000;
        let copies = || self.groups.iter().filter_map(|group| group.standby.as_ref());
        groups.iter().all(|group| copies().any(|copy| copy.group == *group && copy.lag_ms <= MAX_LAG_MS))
    }

    /// Returns the members that vote in a group, or will after its move.
    pub fn replicas_of(&self, group: u32) -> impl Iterator<Item = &Member> {
        let group = self.splitting.filter(|split| split.child == group).map_or(group, |split| split.group);
        let placed = self.holders.iter().find(|holders| holders.group == group);
        let votes = move |member: &&Member| {
            placed.map_or(!member.is_standby, |holders| holders.voters.contains(&member.node))
        };
        self.members.iter().filter(votes)
    }

    /// Returns the members that keep a copy and vote until the move of the group has ended. They report it only while they lead it.
    pub fn leavers_of(&self, group: u32) -> impl Iterator<Item = &Member> {
        let placed = self.holders.iter().find(|holders| holders.group == group);
        self.members
            .iter()
            .filter(move |member| placed.is_some_and(|holders| holders.former.contains(&member.node)))
    }

    /// Returns a sentence for each group that is moving.
    pub fn moves(&self) -> impl Iterator<Item = (u32, String)> {
        let names = |nodes: &[u64]| {
            let members = self.members.iter().filter(|member| nodes.contains(&member.node));
            let mut names: Vec<_> = members.map(|member| member.name.as_str()).collect();
            names.sort_unstable();
            names.join(", ")
        };
        self.holders.iter().filter(|holders| holders.is_moving).map(
            move |GroupHolders { group, voters, former, .. }| {
                let from =
                    if former.is_empty() { String::new() } else { format!(" leaves {}, and", names(former)) };
                (*group, format!("group {group}{from} will be at {}", names(voters)))
            },
        )
    }
}

/// `POST /v1/groups`
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewGroup {
    /// The group that gives half of its slots. Without it, the one with the most subscriptions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split_from: Option<u32>,
}

/// A split that has begun.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct GroupSplit {
    pub group: u32,
    /// The new group.
    pub child: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct Diverged {
    pub one: u64,
    pub other: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Member {
    pub node: u64,
    pub name: String,
    pub grpc: String,
    #[serde(default)]
    #[schema(required)]
    pub sip: String,
    /// Empty if its site has no name.
    #[serde(default)]
    pub site: String,
    /// Empty if it names none.
    #[serde(default)]
    pub zone: String,
    #[serde(default)]
    pub is_standby: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct GroupStatus {
    /// 0 is the system group.
    pub group: u32,
    #[schema(value_type = String)]
    pub role: RoleInGroup,
    /// 0 while there is none.
    pub leader: u64,
    pub term: u64,
    pub last_log: u64,
    pub committed: u64,
    pub applied: u64,
    pub snapshot: u64,
    /// Voters.
    #[serde(default)]
    #[schema(required)]
    pub voters: Vec<u64>,
    /// Its number of the 1,024 slots; 0 for the system group, and from a manager of an older release.
    #[serde(default)]
    pub slots: u32,
    pub counts: GroupCounts,
    /// Only at a standby that has a copy of the group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub standby: Option<StandbyCopy>,
}

/// How much of a group a standby has.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StandbyCopy {
    pub group: u32,
    /// It has every change from before this time, by the clock of the cluster.
    pub complete_until: String,
    /// The age of that time, without the delay of one message between the sites.
    pub lag_ms: u64,
}

/// The body of `POST /v1/site/promotion`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Promote {
    /// Must be true. A site that still runs serves its phones until it reaches the new cluster, and then loses those changes.
    pub first_site_is_stopped: bool,
}

/// The body of `POST /v1/site/switchover`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Switchover {
    /// The site that is to serve; empty if it has no name.
    pub to: String,
}

/// The body of `POST /v1/clock/confirmation`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfirmTime {
    /// The present time, in RFC 3339. The clocks of the managers must be within 5 minutes of it.
    pub time: String,
}

/// A promotion that has begun.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Promotion {
    /// The standby with the most, which founds the new cluster.
    pub founder: String,
    /// Its id as a standby. If it has another one in the cluster `replaces`, the promotion was given up.
    pub founder_node: u64,
    /// The cluster that is replaced; `GET /v1/status` shows another one when the promotion is done.
    pub replaces: String,
    /// The number of managers at the promoted site. Until most of them have joined, a failure of the founder hides the new cluster.
    #[serde(default)]
    pub managers: usize,
    /// What the new cluster gets of each group of presentities.
    pub groups: Vec<StandbyCopy>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct GroupCounts {
    pub presentities: u64,
    pub publications: u64,
    pub sources: u64,
    pub bindings: u64,
    pub subscriptions: u64,
    /// Subscriptions that this node notifies.
    pub owned: u64,
    pub dirty: u64,
    /// The age of the oldest NOTIFY that is due at this node and was not sent. A NOTIFY that waits for its phone does not count.
    #[serde(default)]
    pub due_notify_ms: u64,
    /// The flows whose last NOTIFY from this node has failed or is slow.
    #[serde(default)]
    pub closed_flows: u64,
}

/// `GET /v1/members`, and the response to a change of a member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Members {
    pub members: Vec<MemberState>,
    /// Removed names. They can join again after they are added.
    pub removed: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MemberState {
    pub node: u64,
    pub name: String,
    /// `host:port` of its gRPC server.
    pub grpc: String,
    /// `host:port` at which dispatchers reach it.
    pub sip: String,
    /// A learner has joined and does not vote in every group yet; a drained member votes, and leads and serves nothing; a standby
    /// follows the logs at the second site.
    pub state: MemberRole,
    /// Why it does not answer; empty otherwise.
    pub error: String,
}

/// How far an upgrade is: `GET /v1/upgrade`, and `POST /v1/upgrade/finish` when it is done.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct UpgradeStatus {
    /// The cluster's present level.
    pub level: u32,
    /// The level that it can be raised to now; 0 if there is none.
    pub next: u32,
    /// Why it cannot be raised though some members support more, with the names of the members; empty otherwise.
    pub prevented: String,
    pub members: Vec<MemberSupport>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MemberSupport {
    pub node: u64,
    pub name: String,
    /// The highest level that its build supports; 0 if it does not answer.
    pub supports: u32,
    /// Why it does not answer; empty otherwise.
    pub error: String,
}

text_enum! {
    /// The part that a manager takes in the cluster.
    MemberRole {
        Voter = "voter",
        Learner = "learner",
        Drained = "drained",
        Standby = "standby",
        Leaving = "leaving",
    }
}

text_enum! {
    /// The Raft role of a manager in one group.
    RoleInGroup {
        Leader = "leader",
        Candidate = "candidate",
        Follower = "follower",
        Learner = "learner",
        Stopped = "stopped",
    }
}

from_message!(MembersStatus => Members { removed } lists { members });
from_message!(MemberStatus => MemberState { node, name, grpc, sip, state, error });
from_message!(UpgradeStatus => UpgradeStatus { level, next, prevented } lists { members });
from_message!(MemberSupport => MemberSupport { node, name, supports, error });

impl From<v1::NodeStatus> for NodeStatus {
    fn from(status: v1::NodeStatus) -> Self {
        NodeStatus {
            node: status.node,
            name: status.name,
            version: status.observed.map(|observed| observed.version).unwrap_or_default(),
            refuses_requests: status.refuses_requests,
            cluster: ClusterId(status.cluster).to_string(),
            level: status.level,
            directory: status.directory,
            diverged: status.diverged.into_iter().map(Into::into).collect(),
            uptime: status.uptime,
            is_switching_sites: status.is_switching_sites,
            is_standby: status.is_standby,
            is_withdrawn: status.is_withdrawn,
            members: status.members.into_iter().map(Into::into).collect(),
            groups: status.groups.into_iter().map(Into::into).collect(),
            splitting: status.splitting.map(Into::into),
            copies: status.copies,
            steps_left: status.steps_left,
            sync_micros: status.sync_micros,
            holders: status.holders.into_iter().map(Into::into).collect(),
        }
    }
}

from_message!(SplitInProgress => GroupSplit { group, child });
from_message!(Diverged => Diverged { one, other });
from_message!(Member => Member { node, name, grpc, sip, site, zone, is_standby });

impl From<v1::GroupHolders> for GroupHolders {
    fn from(v1::GroupHolders { group, voters, former, moving_since }: v1::GroupHolders) -> Self {
        GroupHolders { group, voters, former, is_moving: moving_since > 0 }
    }
}

impl StandbyCopy {
    pub fn of(group: &v1::GroupStatus) -> Option<StandbyCopy> {
        let now = group.calendar_time.unwrap_or(group.log_time);
        let complete_until = group.calendar_complete_until.unwrap_or(group.complete_until);
        (complete_until > 0).then(|| StandbyCopy {
            group: group.group,
            complete_until: format!("{:.3}", Timestamp(complete_until).date()),
            lag_ms: now.saturating_sub(complete_until),
        })
    }
}

impl From<v1::GroupStatus> for GroupStatus {
    fn from(status: v1::GroupStatus) -> Self {
        GroupStatus {
            standby: StandbyCopy::of(&status),
            group: status.group,
            role: status.role.into(),
            leader: status.leader,
            term: status.term,
            last_log: status.last_log,
            committed: status.committed,
            applied: status.applied,
            snapshot: status.snapshot,
            voters: status.voters,
            slots: status.slots,
            counts: status.counts.unwrap_or_default().into(),
        }
    }
}

from_message!(Counts => GroupCounts {
    presentities, publications, sources, bindings, subscriptions, owned, dirty, due_notify_ms, closed_flows
});
