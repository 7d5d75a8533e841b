//! Which replicas of a group are current, and how long the group has had no leader.

use std::collections::BTreeSet;
use std::time::Duration;

use placement::{GroupId, NodeId};
use tokio::time::Instant;

use super::group::RaftGroup;
use crate::config::FAR_WAIT;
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

impl RaftGroup {
    pub fn replication(&self) -> GroupReplication {
        let members = self.members();
        let voters: BTreeSet<_> = members.voters.into_iter().flatten().collect();
        let is_led = self.is_led() || Planted::ReplicasNeverLag.is_on();
        let leaseless_for = (!is_led).then(|| self.0.led_at.lock().elapsed());
        // A node whose disk hangs keeps its lease if it is the only voter, or the group is idle. The status would then show no fault.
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
