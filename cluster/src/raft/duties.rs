//! Measures the members of a group for the rule of progress (`leadership/progress`), and decides whether this node keeps its own duties.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use placement::{NodeId, timeouts};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::group::RaftGroup;
use crate::leadership::progress::{FollowerSample, LogSample, ProgressSample, is_much_slower, leader_pace};
use crate::leadership::raft_role::{LeaderId, Voters};
use crate::leadership::speeds::{SpeedReport, SpeedTable};
use crate::leadership::timings::RaftTimings;

/// A leader sends heartbeats for this time during one write. With the last lease this bridges a stall of 1 s.
const MAX_BRIDGED_WRITE: Duration = timeouts::below(
    Duration::from_secs(1),
    timeouts::FAILOVER.saturating_sub(RaftTimings::DEFAULT.takeover()),
);

impl RaftGroup {
    /// Judges the members at one tick of this leader. Returns whether the leader sends its heartbeats and appends.
    pub(super) fn check_progress(&self, leader_id: LeaderId, now: Instant) -> bool {
        let state = self.leader_state();
        let role = state.role();
        let speeds = self.speeds();
        let log = &self.0.log;
        let mut followers = BTreeMap::new();
        for node in role.members.iter().copied().filter(|node| *node != self.node()) {
            followers.insert(node, self.follower_sample(leader_id, node, &speeds, &role.voters));
        }
        let is_answered = |voter| followers.get(&voter).is_some_and(|follower| !follower.is_silent);
        let others_answer = role.voters.have_majority(is_answered);
        let sample = ProgressSample {
            log: LogSample { at: now, committed: log.committed(), end: log.last().map_or(0, |id| id.index) },
            leader: leader_pace(&speeds, self.node(), &role.voters, others_answer),
            followers,
        };
        for node in state.record_progress(leader_id, &sample) {
            let name = self.0.network.peers.name_of(node);
            if state.is_held_down(node) {
                warn!(
                    group = %self.id(), name,
                    "A manager is behind the others, so they take over its subscriptions; unless it has just started, look at its disk, its load and its links"
                );
            } else {
                info!(group = %self.id(), name, "A manager may serve again");
            }
        }

        let resigns = state.resigns();
        let has_resigned = self.0.network.resigning.swap(resigns, Ordering::Relaxed);
        if resigns && !has_resigned {
            let sync = log.usual_sync_time();
            let round_trip = speeds.majority_round_trip(self.node(), &role.voters);
            warn!(
                group = %self.id(), ?sync, ?round_trip,
                "This manager is much slower than the others, and gives up the leadership: look at its disk, its load and its links"
            );
        }
        !resigns && !self.is_blocked_by_disk(&speeds, &role.voters)
    }

    /// Lets this node stand in elections again. Call this method at each tick at which the node does not lead.
    pub(super) fn end_resignation(&self) {
        self.0.network.resigning.store(false, Ordering::Relaxed);
    }

    /// Returns whether a follower would be a good leader. A follower must be twice as fast as a leader that resigns. With one limit
    /// for both, a group would move back and forth at that limit.
    pub(super) fn is_fit_to_lead(&self, node: NodeId) -> bool {
        let voters = self.leader_state().role().voters;
        let speeds = self.speeds();
        let times = speeds.commit_time(node, &voters).zip(speeds.commit_time(self.node(), &voters));
        let is_slow = times.is_some_and(|(follower, own)| is_much_slower(follower.saturating_mul(2), own));
        // A follower that answers no probe has no commit time, and would otherwise count as fast.
        let is_unreached = speeds.unreached_by(self.node()).contains(&node);
        !is_slow && !is_unreached && !speeds.has_backlog(node) && self.leader_state().is_trusted(node)
    }

    /// Returns the voters that answer this leader, and get no lease. Standbys and replicas that still copy are behind without harm.
    pub fn followers_without_progress(&self) -> Vec<NodeId> {
        let voters = self.leader_state().role().voters.all().into_iter();
        voters.filter(|node| self.leader_state().is_held_down(*node) && self.is_live(*node)).collect()
    }

    /// Returns what this node reports in its answer to a probe. A write in progress counts, so that a stall of all disks deposes no leader.
    pub fn own_speed(&self) -> SpeedReport {
        let sync = self.0.log.usual_sync_time().max(self.0.log.disk_busy_for().unwrap_or_default());
        self.0.network.peers.speeds.lock().own(sync, Instant::now())
    }

    pub fn speeds(&self) -> SpeedTable {
        self.0.network.peers.speeds.lock().table(self.node(), self.0.log.usual_sync_time(), Instant::now())
    }

    fn follower_sample(
        &self,
        leader_id: LeaderId,
        node: NodeId,
        speeds: &SpeedTable,
        voters: &Voters,
    ) -> FollowerSample {
        let state = self.leader_state();
        let lease = state.lease_length();
        let stored = self.0.network.acknowledgements.lock().stored(leader_id, node);
        let own_time = speeds.commit_time(self.node(), voters).unwrap_or_default();
        let is_slow = |time: Option<Duration>| time.is_some_and(|time| is_much_slower(time, own_time));
        let lacks_answers = state.last_heard(node).is_none_or(|at| at.elapsed() >= lease);
        let topology = self.0.network.peers.local.topology();
        FollowerSample {
            incarnation: topology.members.get(&node).map_or(0, |member| member.incarnation),
            stored: stored.map_or(0, |id| id.index),
            answered: state.acknowledged_by(leader_id, node),
            // On a slow disk the first append of a term takes seconds, and heartbeats begin only after it. That member is not down.
            is_silent: lacks_answers && !is_slow(speeds.sync(node)),
            can_propose: speeds.link(node, self.node()) <= lease,
            is_much_slower: is_slow(speeds.commit_time(node, voters)),
            has_backlog: speeds.has_backlog(node),
        }
    }

    /// Returns whether the write in progress alone makes this leader much slower than the others. Heartbeats pass no disk, so they would
    /// keep such a leader for seconds, until its appends are overdue (`leadership/followers`).
    fn is_blocked_by_disk(&self, speeds: &SpeedTable, voters: &Voters) -> bool {
        let Some(busy_for) = self.0.log.disk_busy_for().filter(|time| *time > MAX_BRIDGED_WRITE) else {
            return false;
        };
        let others = speeds.commit_time_without(self.node(), voters);
        let is_blocked = others.is_some_and(|others| is_much_slower(busy_for, others));
        if is_blocked {
            debug!(group = %self.id(), ?busy_for, "No heartbeat: a write blocks the disk");
        }
        is_blocked
    }
}
