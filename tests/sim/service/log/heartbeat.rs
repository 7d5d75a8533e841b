//! The heartbeat, every 100 ms: leases, elections and time-outs of proposals.

use super::pending_proposals::Outcome;
use super::{GRANTS, Log, NO_LEADER_BEFORE, Output};
use crate::coverage::Seen;
use crate::network::Network;

impl Log {
    /// `walls`: the wall clock of each node.
    pub fn heartbeat(&mut self, network: &Network, now: u64, walls: &[u64]) {
        let nodes = self.disks.len();
        for leader in (0..nodes).filter(|node| network.runs(*node)) {
            if !self.replicas[leader].leads {
                continue;
            }
            if self.settings.checks_progress {
                self.check_progress(leader, network, now);
            }
            if self.resigns(leader) {
                self.replicas[leader].steady_since = None;
            } else {
                self.send_heartbeats(leader, network, now, walls[leader]);
            }
        }
        self.elect(network, now, walls);
        for node in (0..nodes).filter(|node| network.runs(*node)) {
            for outcome in self.replicas[node].pending_proposals.tick(now) {
                self.outputs.push(match outcome {
                    Outcome::Failed(ticket) => Output::Failed { node, ticket },
                    Outcome::Lost(ticket) => Output::Lost { node, ticket },
                });
            }
            self.forward(node, now);
        }
    }

    /// Sends a leader's heartbeats. The answers of a majority renew the leases.
    fn send_heartbeats(&mut self, leader: usize, network: &Network, now: u64, wall: u64) {
        let term = self.disks[leader].term;
        let others = (0..self.disks.len()).filter(|other| *other != leader && self.is_member(*other));
        let mut reached = Vec::new();
        for other in others.filter(|other| self.is_answered(leader, *other, network)).collect::<Vec<_>>() {
            if self.rng.percent(network.noise.heartbeat_loss) {
                continue;
            }
            if self.disks[other].term > term {
                let later = self.disks[other].term;
                return self.step_down(leader, later);
            }
            self.follows(other, leader, term);
            let log_time = self.replicas[leader].clock.estimate(now, wall);
            self.replicas[other].clock.observe(log_time, now);
            reached.push(other);
        }
        let quorum = self.replicas[leader].quorum_at;
        for other in &reached {
            self.replicas[leader].heard_at[*other] = now;
            if !self.is_held_down(leader, *other) {
                self.replicas[leader].last_answer[*other] = now;
                // A follower gets the previous majority; the one that its answer counts for is not complete.
                let committed = self.replicas[leader].commit;
                let grants = &mut self.replicas[*other].grants;
                grants
                    .push_front((quorum.saturating_sub(network.added_round_trip(leader, *other)), committed));
                grants.truncate(GRANTS);
            }
            self.replicate(leader, *other);
        }
        let voters = reached.iter().chain([&leader]).filter(|node| self.votes(**node));
        let mut round_trips: Vec<_> = voters.map(|node| network.added_round_trip(leader, *node)).collect();
        round_trips.sort_unstable();
        let majority_round_trip = round_trips.get(self.majority() - 1);
        let replica = &mut self.replicas[leader];
        let Some(round_trip) = majority_round_trip else {
            replica.steady_since = None;
            return;
        };
        // A lease counts from the moment at which the heartbeat was sent.
        replica.quorum_at = replica.quorum_at.max(now.saturating_sub(*round_trip));
        replica.steady_since = replica.steady_since.or(Some(now));
        for node in reached.into_iter().chain([leader]) {
            if replica.matched[node] >= replica.commit {
                replica.current_at[node] = now;
            }
        }
        self.readmit(leader);
        self.quorum_at = now;
    }

    /// Elects a leader that has all committed entries when no leader has had a majority for long enough.
    fn elect(&mut self, network: &Network, now: u64, walls: &[u64]) {
        if now - self.quorum_at < NO_LEADER_BEFORE + self.election_delay && self.quorum_at > 0 {
            return;
        }
        let log_end = |node: usize| (self.disks[node].last_term(), self.disks[node].last());
        let voters: Vec<_> =
            self.voters().filter(|node| network.runs(*node) && self.reverted != Some(*node)).collect();
        let supporters = |candidate: usize| -> Vec<_> {
            let others = voters.iter().copied().filter(|voter| *voter != candidate);
            let reached = others.filter(|voter| self.is_answered(candidate, *voter, network));
            reached.filter(|voter| log_end(candidate) >= log_end(*voter)).collect()
        };
        let mut candidates: Vec<_> = voters.iter().map(|node| (*node, supporters(*node))).collect();
        candidates
            .retain(|(node, supporters)| supporters.len() + 1 >= self.majority() && !self.resigns(*node));
        if candidates.is_empty() {
            return;
        }
        // The product names a successor, so the former leader is elected only if no other node can be.
        if let Some(former) = self.handed_over.take()
            && candidates.len() > 1
        {
            candidates.retain(|(node, _)| *node != former);
        }
        let (leader, mut supporters) = candidates.swap_remove(self.rng.index(candidates.len()));
        while supporters.len() + 1 > self.majority() {
            supporters.swap_remove(self.rng.index(supporters.len()));
        }
        let former = self.replicas[leader].leader;
        let latest = supporters.iter().chain([&leader]).map(|voter| self.disks[*voter].term).max();
        let term = 1 + latest.unwrap_or_default();
        self.step_down(leader, term);
        for voter in supporters {
            self.follows(voter, leader, term);
            // Log time continues as long as one voter has it.
            if let Some(stamp) = self.replicas[voter].clock.running(now) {
                self.replicas[leader].clock.observe(stamp, now);
            }
        }
        let former_was_heard = self.quorum_at;
        self.lead(leader, now);
        // The product counts the silence of the former leader from its last message, so the election and the takeover overlap.
        if let Some(former) = former.filter(|former| self.settings.elects_promptly && *former != leader) {
            self.replicas[leader].last_answer[former] = former_was_heard;
            self.replicas[leader].heard_at[former] = former_was_heard;
        }
        // Most pauses without a leader take as long as an election, some up to four seconds.
        self.election_delay = if self.settings.elects_promptly {
            self.rng.between(0, 250)
        } else if self.rng.percent(70) {
            self.rng.between(0, 400)
        } else {
            self.rng.between(0, 3_500)
        };
        self.write(leader, Vec::new(), now, walls[leader]);
    }

    fn lead(&mut self, leader: usize, now: u64) {
        self.count(Seen::Election);
        self.quorum_at = now;
        let nodes = self.disks.len();
        let replica = &mut self.replicas[leader];
        replica.clock.raise_floor(self.disks[leader].last_stamp());
        replica.set_leader(leader);
        replica.leads = true;
        replica.first_led = self.disks[leader].last();
        replica.matched = vec![0; nodes];
        replica.last_answer = vec![now; nodes];
        replica.heard_at = vec![now; nodes];
        replica.current_at = vec![now; nodes];
        replica.quorum_at = now;
        replica.steady_since = Some(now);
    }
}
