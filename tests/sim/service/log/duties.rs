//! Passes the state of a leader to the product's rule of progress, as `cluster/src/raft/duties.rs` does.

use std::collections::BTreeMap;
use std::time::Duration;

use progress::leadership::progress::{
    FollowerSample, LogSample, ProgressSample, is_much_slower, leader_pace,
};
use progress::leadership::raft_role::{LeaderId, RaftRole, Voters};

use super::{LEASE, Log};
use crate::names::node_id;
use crate::network::Network;
use crate::service::probes::instant;

impl Log {
    /// Returns whether a leader grants a follower no lease, and reports it as silent.
    pub fn is_held_down(&self, leader: usize, follower: usize) -> bool {
        self.held_down == Some(follower) || self.replicas[leader].progress.is_held_down(node_id(follower))
    }

    pub(super) fn resigns(&self, node: usize) -> bool {
        self.replicas[node].leads && self.replicas[node].progress.resigns()
    }

    pub(super) fn refuses_successor(&self, node: usize) -> bool {
        self.replicas[node].leads && self.replicas[node].progress.refuses_successor()
    }

    /// Returns whether `other` answers the messages of a leader or a candidate.
    pub(super) fn is_answered(&self, sender: usize, other: usize, network: &Network) -> bool {
        network.reaches(sender, other) && !self.refuses_successor(other)
    }

    /// Judges the members at one tick of a leader.
    pub(super) fn check_progress(&mut self, leader: usize, network: &Network, now: u64) {
        let voters = Voters::new(vec![self.voters().map(node_id).collect()]);
        let speeds = network.speed_table(leader, now);
        let own_time = speeds.commit_time(node_id(leader), &voters).unwrap_or_default();
        let is_slow = |time: Option<Duration>| time.is_some_and(|time| is_much_slower(time, own_time));
        let replica = &self.replicas[leader];
        let mut followers = BTreeMap::new();
        for node in self.members().filter(|node| *node != leader) {
            // The model answers a heartbeat at once, so the newest answer is that to the heartbeat of one round trip ago.
            let heard_at = if self.is_answered(leader, node, network) { now } else { replica.heard_at[node] };
            let sample = FollowerSample {
                incarnation: self.replicas[node].origin.1,
                stored: replica.matched[node],
                answered: Some(instant(heard_at.saturating_sub(network.added_round_trip(leader, node)))),
                is_silent: now - heard_at >= LEASE && !is_slow(speeds.sync(node_id(node))),
                can_propose: speeds.link(node_id(node), node_id(leader)) <= Duration::from_millis(LEASE),
                is_much_slower: is_slow(speeds.commit_time(node_id(node), &voters)),
                has_backlog: false,
            };
            followers.insert(node_id(node), sample);
        }
        let others_answer =
            voters.have_majority(|voter| followers.get(&voter).is_some_and(|other| !other.is_silent));
        let sample = ProgressSample {
            log: LogSample { at: instant(now), committed: replica.commit, end: self.disks[leader].last() },
            leader: leader_pace(&speeds, node_id(leader), &voters, others_answer),
            followers,
        };
        let role = RaftRole {
            voters,
            leader_id: Some(LeaderId { term: self.disks[leader].term, leader: node_id(leader) }),
            leading_since: Some(instant(now)),
            ..RaftRole::default()
        };
        let progress = &mut self.replicas[leader].progress;
        progress.set_role(&role);
        progress.tick(&role, &sample);
    }
}
