//! Relates a restored cluster to the lost one, so that managers of the lost cluster that come back stop, and do not stop it.

use placement::{ClusterId, NodeId, Topology};

use crate::membership::node_info::{Answer, NodeInfo};

/// Returns a new id for a cluster that is restored from `lost`.
pub fn successor_id(lost: ClusterId) -> ClusterId {
    lost.successor(rand::random())
}

/// Returns a successor of the cluster that has begun to serve.
pub fn successor(cluster: ClusterId, answers: &[Answer]) -> Option<ClusterId> {
    let topologies = answers.iter().filter_map(|answer| answer.expected()?.topology.as_ref());
    let serving = topologies.filter(|topology| topology.is_bootstrapped());
    serving.map(|topology| topology.cluster).find(|other| other.succeeds(cluster))
}

/// Returns whether most members of the site that serves are among the answers; during a switchover, most members of each site.
pub fn has_majority(topology: &Topology, answers: &[Answer]) -> bool {
    let runs = |node: &NodeId| answers.iter().filter_map(Answer::expected).any(|info| info.id == *node);
    let most_voters_run = topology.active().filter(runs).count() > topology.active().count() / 2;
    let most_standbys_run =
        topology.standby.iter().copied().filter(runs).count() > topology.standby.len() / 2;
    most_voters_run && (most_standbys_run || !topology.is_switching_sites)
}

/// Returns the answers as if the members of lost clusters were silent. `own`: the cluster of this node.
pub fn without_lost(answers: &[Answer], own: Option<ClusterId>) -> Vec<Answer> {
    let is_lost = |cluster: &ClusterId| {
        Some(*cluster) != own
            && (own.is_some_and(|own| own.succeeds(*cluster)) || successor(*cluster, answers).is_some())
    };
    let silenced = |answer: &Answer| match answer.expected().and_then(NodeInfo::cluster).filter(is_lost) {
        Some(lost) => {
            Answer { info: Err(format!("it belongs to the lost cluster {lost}")), ..answer.clone() }
        }
        None => answer.clone(),
    };
    answers.iter().map(silenced).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restored_cluster_succeeds_all_that_it_came_from_and_no_other() {
        for lost in [7, 0x0123_456f_f89a_bcde, u64::MAX].map(ClusterId) {
            let (new, sibling) = (successor_id(lost), successor_id(lost));
            let newer = successor_id(new);

            assert!(new.succeeds(lost) && newer.succeeds(new) && newer.succeeds(lost));
            assert!(!lost.succeeds(new) && !lost.succeeds(lost) && !sibling.succeeds(new));
            assert!(!new.succeeds(ClusterId(lost.0 ^ 1 << 60)));
        }
    }
}
