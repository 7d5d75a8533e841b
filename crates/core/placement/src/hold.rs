//! Whether a restored cluster may have effects outside. A copy that runs beside production must have none: its positions are higher, so
//! the receivers of its webhooks would ignore production from then on.

use std::fmt;

use crate::topology::Topology;

/// Why a cluster has no effect outside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterHold {
    /// Never ends.
    Drill,
    /// Ends when an operator releases the cluster.
    OtherSecret,
}

impl Topology {
    pub fn hold(&self) -> Option<ClusterHold> {
        if self.cluster.is_drill() {
            return Some(ClusterHold::Drill);
        }
        self.is_held.then_some(ClusterHold::OtherSecret)
    }

    /// Returns the topology with which a manager with these secrets starts. A restore does not know the secret, so it holds the new cluster,
    /// and writes the mark of the backup as the secrets of the founder. One common secret ends that hold before the bootstrap.
    pub fn started_with(mut self, secrets: &[u64]) -> Topology {
        let has_mark =
            self.members.values().flat_map(|founder| &founder.secrets).any(|id| secrets.contains(id));
        if has_mark && !self.is_bootstrapped() {
            self.is_held = false;
        }
        self
    }
}

impl ClusterHold {
    pub fn reason(self) -> &'static str {
        match self {
            ClusterHold::Drill => {
                "this cluster is a drill, so it contacts no connector, PBX, peer or calendar"
            }
            ClusterHold::OtherSecret => {
                "this cluster was restored under another secret, so it contacts no connector, PBX, peer or calendar"
            }
        }
    }

    pub fn remedy(self) -> &'static str {
        match self {
            ClusterHold::Drill => "to replace production, restore its backup without --drill",
            ClusterHold::OtherSecret => "if it replaces production, run `vedette ctl hold release`",
        }
    }
}

impl fmt::Display for ClusterHold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.reason(), self.remedy())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::{Member, TopologyChange};
    use crate::{ClusterId, NodeId, SlotTable};

    #[test]
    fn a_restored_cluster_is_held_unless_it_starts_with_one_of_the_marked_secrets() {
        let hold = |secrets: &[u64]| restored(ClusterId(7)).started_with(secrets).hold();

        assert_eq!([hold(&[1]), hold(&[3, 2])], [None, None]);
        assert_eq!(hold(&[3]), Some(ClusterHold::OtherSecret));
    }

    #[test]
    fn a_hold_outlasts_restarts_until_its_release_and_a_drill_outlasts_that_too() {
        for (cluster, after_release) in
            [(ClusterId(7), None), (ClusterId::of_drill(7), Some(ClusterHold::Drill))]
        {
            let Topology { slots, members, is_held, .. } = restored(cluster);
            let mut topology = Topology::default();
            topology.apply(1, TopologyChange::Bootstrapped { cluster, slots, members, is_held }).unwrap();
            assert!(topology.clone().started_with(&[1]).hold().is_some());

            topology.apply(2, TopologyChange::HoldReleased).unwrap();

            assert_eq!((topology.hold(), topology.version), (after_release, 2));
        }
    }

    #[test]
    fn only_a_drill_succeeds_a_drill_and_no_drill_succeeds_a_real_cluster() {
        for random in [0, 0x0123_456f_f89a_bcde, u64::MAX] {
            let drill = ClusterId::of_drill(random);
            let real = ClusterId(drill.0 ^ 1);

            assert!(drill.successor(9).is_drill() && drill.successor(9).succeeds(drill));
            assert!(!drill.successor(9).succeeds(real) && !real.successor(9).succeeds(drill));
        }
    }

    fn restored(cluster: ClusterId) -> Topology {
        let founder = Member { secrets: vec![1, 2], ..Member::default() };
        Topology {
            is_held: true,
            ..Topology::initial(cluster, SlotTable::round_robin(1), [(NodeId(1), founder)].into())
        }
    }
}
