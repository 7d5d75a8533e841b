//! Why this node has no lease, as far as probes show it.
//!
//! A missing heartbeat names no cause: followers send each other none, and a leader's hanging disk ends them as a lost host does.
//! Probes need no disk, and their answers have the time of each member's syncs.

use std::collections::BTreeSet;
use std::time::Duration;

use placement::NodeId;

use crate::leadership::raft_role::Voters;
use crate::leadership::timings::RaftTimings;

#[derive(Debug, PartialEq, Eq)]
pub enum LeaseLoss {
    /// These voters answer nothing, and the others are no majority.
    NoMajority(Vec<NodeId>),
    OwnDisk,
    /// The voters with working disks are no majority without these voters.
    OtherDisks(Vec<NodeId>),
    /// A majority answers with working disks, and a leader sends appends.
    NotGranted,
    /// A majority answers with working disks.
    NoLeader,
}

/// What this node knows about one group in which it has no lease.
pub struct LeaseEvidence<'a> {
    pub me: NodeId,
    pub voters: &'a Voters,
    /// The voters without recent heartbeats or answers to them.
    pub unheard: &'a BTreeSet<NodeId>,
    /// Returns the time of a node's syncs; `None` if the node answers no probe.
    pub sync: &'a dyn Fn(NodeId) -> Option<Duration>,
    pub gets_appends: bool,
}

/// A follower whose syncs take longer is too far behind for a lease; see `leadership/progress`.
const SLOW_SYNC: Duration = RaftTimings::DEFAULT.heartbeats(2);

impl LeaseEvidence<'_> {
    pub fn cause(&self) -> LeaseLoss {
        let is_silent = |node| self.unheard.contains(&node) && (self.sync)(node).is_none();
        let is_slow = |node| (self.sync)(node).is_some_and(|sync| sync >= SLOW_SYNC);
        let voters = self.voters.all().into_iter();
        if !self.voters.have_majority(|node| !is_silent(node)) {
            LeaseLoss::NoMajority(voters.filter(|node| is_silent(*node)).collect())
        } else if is_slow(self.me) {
            LeaseLoss::OwnDisk
        } else if !self.voters.have_majority(|node| !is_silent(node) && !is_slow(node)) {
            LeaseLoss::OtherDisks(voters.filter(|node| is_slow(*node)).collect())
        } else if self.gets_appends {
            LeaseLoss::NotGranted
        } else {
            LeaseLoss::NoLeader
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAST: Option<u64> = Some(1);
    const HUNG: Option<u64> = Some(6_000);

    #[test]
    fn managers_that_answer_probes_are_not_called_unreachable() {
        assert_eq!(cause([HUNG, HUNG, HUNG], false), LeaseLoss::OwnDisk);
        assert_eq!(cause([Some(600), FAST, FAST], false), LeaseLoss::OwnDisk);
        assert_eq!(cause([FAST, HUNG, None], false), LeaseLoss::OtherDisks(vec![NodeId(1)]));
        assert_eq!(cause([FAST, FAST, None], false), LeaseLoss::NoLeader);
    }

    #[test]
    fn a_slow_disk_that_the_majority_does_not_need_is_no_cause() {
        assert_eq!(cause([FAST, FAST, HUNG], true), LeaseLoss::NotGranted);
    }

    #[test]
    fn the_majority_is_lost_if_most_managers_answer_nothing() {
        assert_eq!(cause([HUNG, None, None], false), LeaseLoss::NoMajority(vec![NodeId(1), NodeId(2)]));
    }

    /// Returns the cause at node 0, which gets no heartbeats. `syncs` are in ms.
    fn cause(syncs: [Option<u64>; 3], gets_appends: bool) -> LeaseLoss {
        let evidence = LeaseEvidence {
            me: NodeId(0),
            voters: &Voters::new(vec![(0..3).map(NodeId).collect()]),
            unheard: &[NodeId(1), NodeId(2)].into(),
            sync: &|node| syncs[node.0 as usize].map(Duration::from_millis),
            gets_appends,
        };
        evidence.cause()
    }
}
