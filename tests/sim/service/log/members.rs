//! The members of the log. One voter is added or removed at a time, so any two majorities overlap.

use super::{Disk, Log};

/// A voter that has not answered the leader for this time, in ms, is not counted.
const LATELY: u64 = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Outside,
    Learner,
    Voter,
}

impl Log {
    /// Returns the voters and the learners.
    pub fn members(&self) -> impl Iterator<Item = usize> {
        (0..self.roles.len()).filter(|node| self.is_member(*node))
    }

    pub fn voters(&self) -> impl Iterator<Item = usize> {
        (0..self.roles.len()).filter(|node| self.votes(*node))
    }

    pub fn is_member(&self, node: usize) -> bool {
        self.roles[node] != Role::Outside
    }

    pub fn is_learner(&self, node: usize) -> bool {
        self.roles[node] == Role::Learner
    }

    pub fn votes(&self, node: usize) -> bool {
        self.roles[node] == Role::Voter
    }

    pub fn majority(&self) -> usize {
        self.roles.iter().filter(|role| **role == Role::Voter).count() / 2 + 1
    }

    /// Adds a learner with an empty disk.
    pub fn join(&mut self, node: usize, now: u64) {
        self.roles[node] = Role::Learner;
        self.disks[node] = Disk::default();
        for replica in &mut self.replicas {
            replica.last_answer[node] = now;
            replica.current_at[node] = now;
        }
    }

    /// Makes a learner a voter if it has all committed entries. Returns whether it did.
    pub fn promote(&mut self, leader: usize, node: usize, now: u64) -> bool {
        let holds_all = self.replicas[leader].matched[node] >= self.committed();
        holds_all && self.set_role(leader, node, Role::Voter, now)
    }

    /// Removes a voter if the others still form a majority. Returns whether it did.
    pub fn remove_voter(&mut self, leader: usize, node: usize, now: u64) -> bool {
        self.set_role(leader, node, Role::Outside, now)
    }

    /// Makes the leader step down, so that another node is elected at once.
    pub fn transfer_leadership(&mut self, leader: usize) {
        self.step_down(leader, self.disks[leader].term + 1);
        self.election_delay = 0;
        self.handed_over = Some(leader);
    }

    /// Changes a node's role if a reachable majority of the new voters has all committed entries.
    fn set_role(&mut self, leader: usize, node: usize, role: Role, now: u64) -> bool {
        let disk = &self.disks[leader];
        let replica = &self.replicas[leader];
        if disk.term_at(replica.commit) != Some(disk.term) || replica.commit < self.committed() {
            return false;
        }
        let before = std::mem::replace(&mut self.roles[node], role);
        let replica = &self.replicas[leader];
        let committed = self.committed();
        let counts = |voter: &usize| {
            let is_there =
                now - replica.last_answer[*voter] <= LATELY && replica.matched[*voter] >= committed;
            self.votes(*voter) && (*voter == leader || is_there)
        };
        let is_safe = (0..self.roles.len()).filter(counts).count() >= self.majority();
        if !is_safe {
            self.roles[node] = before;
        }
        is_safe
    }
}
