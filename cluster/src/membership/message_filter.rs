//! Decides which messages of other nodes are accepted: from the same cluster, for this node, from a sender that is
//! neither removed nor an old copy.
//!
//! A cluster's id is no secret, so a sender must also prove that it knows the cluster's secret. An unknown sender
//! with a valid proof is accepted, since the topology may be behind.
//!
//! A value: the topology is an argument.

use std::collections::{BTreeMap, BTreeSet};

use placement::{ClusterId, NodeId, Topology};
use proto::v1::Envelope;

/// Limit of the remembered sources, and of the reported ones. Beyond it only members are remembered, and no rejection
/// is reported.
const REMEMBERED: usize = 256;
/// More messages than the groups of a member send before it has learnt the nonce for its proof.
const UNPROVEN_IN_A_ROW: u64 = 256;

/// Call `check` for every received message.
#[derive(Debug, Default)]
pub struct MessageFilter {
    cluster: ClusterId,
    me: NodeId,
    /// The latest incarnation seen of each source.
    starts: BTreeMap<NodeId, u64>,
    reported: BTreeSet<(NodeId, Rejection)>,
    /// The messages without a proof of each member since its last accepted one.
    unproven: BTreeMap<NodeId, u64>,
}

/// Why a message is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Rejection {
    #[error("it belongs to another cluster")]
    Cluster,
    #[error("it is for another node")]
    Target,
    #[error("its sender was replaced or removed")]
    Gone,
    #[error("its sender is an old copy: a later start of it was seen")]
    OldCopy,
    #[error("its sender has not proven that it knows the secret of the cluster")]
    Unproven,
}

/// A rejection, and whether it is the first of its kind for this source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rejected {
    pub reason: Rejection,
    pub is_first: bool,
    /// Set once when a member continues to send without a proof.
    pub is_lasting: bool,
}

impl Rejection {
    pub fn label(self) -> &'static str {
        match self {
            Rejection::Cluster => "cluster",
            Rejection::Target => "target",
            Rejection::Gone => "gone",
            Rejection::OldCopy => "old_copy",
            Rejection::Unproven => "unproven",
        }
    }
}

impl MessageFilter {
    pub fn new(cluster: ClusterId, me: NodeId) -> MessageFilter {
        MessageFilter { cluster, me, ..MessageFilter::default() }
    }

    /// `proven`: the sender according to its proof.
    pub fn check(
        &mut self,
        envelope: &Envelope,
        proven: Option<NodeId>,
        topology: &Topology,
    ) -> Result<(), Rejected> {
        let source = NodeId(envelope.source);
        self.check_sender(source, envelope, proven, topology).map_err(|reason| {
            let room = self.reported.len() < REMEMBERED;
            let is_lasting =
                reason == Rejection::Unproven && self.unproven.get(&source) == Some(&UNPROVEN_IN_A_ROW);
            Rejected { reason, is_first: room && self.reported.insert((source, reason)), is_lasting }
        })
    }

    fn check_sender(
        &mut self,
        source: NodeId,
        envelope: &Envelope,
        proven: Option<NodeId>,
        topology: &Topology,
    ) -> Result<(), Rejection> {
        if envelope.cluster != self.cluster.0 {
            return Err(Rejection::Cluster);
        }
        if envelope.target != self.me.0 {
            return Err(Rejection::Target);
        }
        if topology.gone.contains_key(&source) {
            return Err(Rejection::Gone);
        }
        let member = topology.members.get(&source);
        let seen = self.starts.get(&source).copied().unwrap_or(0);
        if envelope.incarnation < seen.max(member.map_or(0, |member| member.incarnation)) {
            return Err(Rejection::OldCopy);
        }
        if proven != Some(source) {
            if member.is_some() {
                *self.unproven.entry(source).or_default() += 1;
            }
            return Err(Rejection::Unproven);
        }
        self.unproven.remove(&source);
        if envelope.incarnation > seen && (self.starts.len() < REMEMBERED || member.is_some()) {
            self.starts.insert(source, envelope.incarnation);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use placement::topology::Member;

    use super::*;

    const OURS: Envelope = Envelope { group: 1, source: 2, target: 1, cluster: 7, incarnation: 3 };

    #[test]
    fn only_messages_of_this_cluster_for_this_node_are_accepted() {
        let mut filter = filter();

        assert_eq!(check_proven(&mut filter, OURS), Ok(()));
        assert_eq!(reason_for(&mut filter, Envelope { cluster: 8, ..OURS }), Rejection::Cluster);
        assert_eq!(reason_for(&mut filter, Envelope { cluster: 0, ..OURS }), Rejection::Cluster);
        assert_eq!(reason_for(&mut filter, Envelope { target: 5, ..OURS }), Rejection::Target);
        assert_eq!(check_proven(&mut filter, Envelope { group: 9, ..OURS }), Ok(()));
    }

    #[test]
    fn a_start_earlier_than_the_latest_seen_is_rejected() {
        let mut filter = filter();
        check_proven(&mut filter, Envelope { incarnation: 6, ..OURS }).unwrap();

        assert_eq!(reason_for(&mut filter, Envelope { incarnation: 5, ..OURS }), Rejection::OldCopy);
        assert_eq!(check_proven(&mut filter, Envelope { incarnation: 6, ..OURS }), Ok(()));
    }

    #[test]
    fn a_start_earlier_than_that_in_the_topology_is_rejected() {
        assert_eq!(reason_for(&mut filter(), Envelope { incarnation: 2, ..OURS }), Rejection::OldCopy);
    }

    #[test]
    fn a_removed_node_is_rejected_and_an_unknown_one_accepted() {
        let mut filter = filter();

        assert_eq!(reason_for(&mut filter, Envelope { source: 4, ..OURS }), Rejection::Gone);
        assert_eq!(check_proven(&mut filter, Envelope { source: 9, ..OURS }), Ok(()));
    }

    #[test]
    fn each_reason_is_reported_once_per_source() {
        let mut filter = filter();
        let mut first = |envelope| check_proven(&mut filter, envelope).unwrap_err().is_first;

        let stray = Envelope { cluster: 8, ..OURS };
        assert!(first(stray) && !first(stray));
        assert!(first(Envelope { target: 5, ..OURS }));
        assert!(first(Envelope { source: 3, ..stray }));
    }

    #[test]
    fn unknown_sources_cannot_exhaust_memory() {
        let mut filter = filter();
        for source in 10..2_000 {
            let _ = check_proven(&mut filter, Envelope { source, ..OURS });
            let _ = check_proven(&mut filter, Envelope { source, cluster: 8, ..OURS });
        }

        assert_eq!((filter.starts.len(), filter.reported.len()), (REMEMBERED, REMEMBERED));
        check_proven(&mut filter, Envelope { incarnation: 6, ..OURS }).unwrap();
        assert_eq!(reason_for(&mut filter, Envelope { incarnation: 5, ..OURS }), Rejection::OldCopy);
    }

    #[test]
    fn a_sender_has_proven_who_it_is() {
        let mut filter = filter();
        let mut check = |proven| filter.check(&OURS, proven, &topology()).map_err(|refused| refused.reason);

        assert_eq!(check(Some(NodeId(2))), Ok(()));
        assert_eq!([check(None), check(Some(NodeId(3)))], [Err(Rejection::Unproven); 2]);
    }

    #[test]
    fn a_member_that_continues_without_a_proof_is_reported_once() {
        let mut filter = filter();
        let mut reports = |messages| {
            filter.check(&OURS, Some(NodeId(2)), &topology()).unwrap();
            (0..messages).filter(|_| filter.check(&OURS, None, &topology()).unwrap_err().is_lasting).count()
        };

        assert_eq!([reports(UNPROVEN_IN_A_ROW - 1), reports(1), reports(3 * UNPROVEN_IN_A_ROW)], [0, 0, 1]);
    }

    fn reason_for(filter: &mut MessageFilter, envelope: Envelope) -> Rejection {
        check_proven(filter, envelope).unwrap_err().reason
    }

    fn check_proven(filter: &mut MessageFilter, envelope: Envelope) -> Result<(), Rejected> {
        filter.check(&envelope, Some(NodeId(envelope.source)), &topology())
    }

    fn filter() -> MessageFilter {
        MessageFilter::new(ClusterId(7), NodeId(1))
    }

    fn topology() -> Topology {
        let member = Member { name: "b".into(), incarnation: 3, ..Member::default() };
        Topology {
            cluster: ClusterId(7),
            version: 10,
            members: [(NodeId(2), member)].into(),
            gone: [(NodeId(4), 10)].into(),
            ..Topology::default()
        }
    }
}
