//! Keeps the members of each Raft group in line with the topology. A withdrawn leader transfers its leadership first.

use std::time::Duration;

use placement::{GroupId, NodeId, Topology};
use tokio::time::Instant;
use tracing::{debug, info};

use crate::control::keeper::AppliedPosition;
use crate::control::switchover;
use crate::groups::open_groups::OpenGroups;
use crate::membership::local_node::LocalNode;
use crate::membership::reconfiguration::{LeaveDeadlines, MemberStep};
use crate::raft::group::RaftGroup;

/// Interval at which the members of a group are checked during a change.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// How long a withdrawn leader without a successor stays leader: the successor may have to become a voter first.
const AWAY_AGAIN: Duration = Duration::from_secs(1);

/// What `sync_members` needs to know which members should vote.
#[derive(Clone)]
pub struct MemberSync {
    pub local: LocalNode,
    pub system: RaftGroup,
    pub groups: OpenGroups,
    pub read: AppliedPosition,
    /// See `RaftTimings::leave_grace`.
    pub leave_grace: Duration,
    pub lease: Duration,
}

/// Changes the members of a group to match the topology while this node leads the group.
pub async fn sync_members(
    group: RaftGroup,
    MemberSync { local, system, groups, read, leave_grace, lease }: MemberSync,
) {
    let me = local.identity().id;
    let name = group.id().to_string();
    let mut leave_deadlines = LeaveDeadlines::default();
    let mut lead_until = Instant::now();
    let mut alarm = local.alarm(LOOK_EVERY);
    loop {
        alarm.next().await;
        let topology = local.topology();
        let members = group.members();
        let leads = group.is_leader();
        // This needs no current topology: the system group moves too, and the members do not change during a switchover.
        if leads && switchover::has_votes_to_move(&topology, &members) {
            switchover::move_votes(&group, &local, lease).await;
            continue;
        }
        // Only a leader knows which members are silent.
        let live = if leads { members.live.clone() } else { topology.members.keys().copied().collect() };
        let wanted = match topology.replicas_of(group.id()) {
            Some(replicas) => leave_deadlines.wanted_replicas(
                (&topology, replicas),
                &members,
                &live,
                leave_grace / 2,
                Instant::now(),
            ),
            None => leave_deadlines.wanted_voters(&topology, &live, leave_grace, Instant::now()),
        };
        let has_deadlines = !wanted.leaving.is_empty() || topology.is_moving(group.id());
        let has_wanted = members.has_only(&wanted.voters, &topology) && members.learners == wanted.standby;
        let is_settled = !leads || (has_wanted && group.may_lead(me));
        if is_settled && !has_deadlines && !topology.is_switching_sites {
            alarm.rest();
        }
        // An outdated topology could add a removed voter again.
        if !leads || !topology.is_bootstrapped() || !read.is_current(&system) {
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
                wanted.keep_until_left(&groups.certain_members(&topology))
            }
            _ => wanted,
        };
        let Some(mut step) = members.next_step(&wanted.with_leader(me)) else {
            continue;
        };
        // The unfinished change of an earlier leader may remove this leader. After a restart it could then have the longest log without
        // being a candidate, and would refuse the vote that the others still need.
        if let MemberStep::SetVoters(voters) = &mut step {
            voters.insert(me);
        }
        let text = describe(&step, &topology);
        match group.apply_step(step).await {
            Ok(()) => info!(group = name, step = text, "Changed the members of a group"),
            Err(reason) => {
                debug!(group = name, step = text, reason, "Did not change the members of a group")
            }
        }
    }
}

fn describe(step: &MemberStep, topology: &Topology) -> String {
    let name = |node: &NodeId| topology.name_of(*node);
    match step {
        MemberStep::AddLearner(node) => format!("{} becomes a learner", name(node)),
        MemberStep::RemoveLearner(node) => format!("{} is no longer a learner", name(node)),
        MemberStep::SetVoters(voters) => {
            format!("{} vote", voters.iter().map(name).collect::<Vec<_>>().join(", "))
        }
    }
}
