//! The log of a group: the fast model, or the real `cluster`. Workloads and invariants read both through the same methods.

use std::collections::BTreeSet;

use super::log::Log;
use super::real_cluster::RealLog;
use crate::names::COPIES;
use crate::network::Network;

#[expect(clippy::large_enum_variant, reason = "a run has only a few groups")]
pub enum GroupLog {
    Model(Log),
    /// Its members are the founders, which all vote.
    Real(RealLog),
}

impl GroupLog {
    /// Returns the model, for the faults and changes that [`crate::shape::Shape::for_real_cluster`] leaves out.
    pub fn model(&mut self) -> &mut Log {
        match self {
            GroupLog::Model(log) => log,
            GroupLog::Real(_) => panic!("this part of a run needs the model of the log"),
        }
    }

    pub fn real(&mut self) -> &mut RealLog {
        match self {
            GroupLog::Model(_) => panic!("this part of a run needs the real cluster"),
            GroupLog::Real(log) => log,
        }
    }

    /// A node is killed, or loses its replica.
    pub fn stop(&mut self, node: usize) {
        match self {
            GroupLog::Model(log) => log.stop(node),
            GroupLog::Real(log) => log.stop(node),
        }
    }

    /// Returns the voters and the learners.
    pub fn members(&self) -> impl Iterator<Item = usize> + use<> {
        let members: BTreeSet<_> = match self {
            GroupLog::Model(log) => log.members().collect(),
            GroupLog::Real(_) => (0..COPIES).collect(),
        };
        members.into_iter()
    }

    pub fn is_member(&self, node: usize) -> bool {
        match self {
            GroupLog::Model(log) => log.is_member(node),
            GroupLog::Real(_) => node < COPIES,
        }
    }

    pub fn voters(&self) -> impl Iterator<Item = usize> {
        self.members().filter(|node| self.votes(*node))
    }

    pub fn has_real_replica(&self, node: usize) -> bool {
        matches!(self, GroupLog::Real(log) if log.replica(node).is_some())
    }

    pub fn votes(&self, node: usize) -> bool {
        match self {
            GroupLog::Model(log) => log.votes(node),
            GroupLog::Real(_) => self.is_member(node),
        }
    }

    pub fn majority(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    pub fn committed(&self) -> u64 {
        match self {
            GroupLog::Model(log) => log.committed(),
            GroupLog::Real(log) => log.committed(),
        }
    }

    /// Returns the last entry that the agent of a node has got.
    pub fn applied(&self, node: usize) -> u64 {
        match self {
            GroupLog::Model(log) => log.applied(node),
            GroupLog::Real(log) => log.replica(node).map_or(0, |replica| replica.applied),
        }
    }

    /// Returns whether the log has more for the agent of a node.
    pub fn has_more(&self, node: usize) -> bool {
        match self {
            GroupLog::Model(log) => log.has_more(node),
            GroupLog::Real(log) => log.replica(node).is_some_and(|replica| !replica.unread.is_empty()),
        }
    }

    /// Returns when the lease of a node ends; 0 without a lease.
    pub fn lease(&self, node: usize) -> u64 {
        match self {
            GroupLog::Model(log) => log.lease(node),
            GroupLog::Real(log) => log.replica(node).map_or(0, |replica| replica.lease(replica.applied)),
        }
    }

    pub fn term(&self, node: usize) -> u64 {
        match self {
            GroupLog::Model(log) => log.term(node),
            GroupLog::Real(log) => log.replica(node).map_or(0, |replica| replica.term()),
        }
    }

    /// Returns the leader, and since when it has had a majority without interruption.
    pub fn established(&self, network: &Network) -> Option<(usize, u64)> {
        match self {
            GroupLog::Model(log) => log.established(network),
            GroupLog::Real(log) => log.established.filter(|(leader, _)| network.runs(*leader)),
        }
    }

    /// Returns whether a leader is known to grant a follower no lease. The real cluster decides that alone.
    pub fn is_held_down(&self, leader: usize, follower: usize) -> bool {
        matches!(self, GroupLog::Model(log) if log.is_held_down(leader, follower))
    }

    /// Returns when each member last had all committed entries; nothing if `node` does not lead.
    pub fn current_at(&self, node: usize) -> impl Iterator<Item = (usize, u64)> + use<> {
        let times: Vec<_> = match self {
            GroupLog::Model(log) => log.current_at(node).collect(),
            GroupLog::Real(log) => log.replica(node).map(|replica| replica.current_at()).unwrap_or_default(),
        };
        times.into_iter()
    }
}
