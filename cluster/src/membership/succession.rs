//! Relates a restored cluster to the lost one, so that managers of the lost cluster that come back stop, and do not stop it.

use std::collections::BTreeSet;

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

/// Returns the managers outside `site` that serve another successor of the cluster which `own` has replaced: both sites were promoted.
/// Each cluster has acknowledged changes that the other lacks, so only an operator can choose.
pub fn rivals(own: ClusterId, site: &str, answers: &[Answer]) -> BTreeSet<String> {
    let is_sibling = |theirs: &Topology| {
        let is_of_generation = theirs.cluster.is_related_to(own) && theirs.cluster.restores_since(own) == 0;
        is_of_generation && theirs.cluster != own && theirs.is_bootstrapped()
    };
    let of_other_site = answers.iter().filter_map(Answer::expected).filter(|info| info.site != site);
    let rivals = of_other_site.filter(|info| info.topology.as_ref().is_some_and(is_sibling));
    rivals.map(|info| info.name.clone()).collect()
}

/// Returns whether most members of the site that serves are among the answers; during a switchover, most members of each site.
pub fn has_majority(topology: &Topology, answers: &[Answer]) -> bool {
    let runs = |node: &NodeId| answers.iter().filter_map(Answer::expected).any(|info| info.id == *node);
    let most_voters_run = topology.active().filter(runs).count() > topology.active().count() / 2;
    let most_standbys_run =
        topology.standby.iter().copied().filter(runs).count() > topology.standby.len() / 2;
    most_voters_run && (most_standbys_run || !topology.is_switching_sites)
}

/// Returns the answers as if the members of lost clusters were silent, and as if a drill and a real cluster did not reach each other. `own`: the
/// cluster of this node.
pub fn without_lost(answers: &[Answer], own: Option<ClusterId>) -> Vec<Answer> {
    let answers = &of_own_kind(answers, own);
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

/// A drill may have the names, addresses and secret of production in its settings. A node without a cluster joins a drill only if no real
/// cluster answers.
fn of_own_kind(answers: &[Answer], own: Option<ClusterId>) -> Vec<Answer> {
    let cluster_of = |answer: &Answer| answer.expected().and_then(NodeInfo::cluster);
    let is_drill = match own {
        Some(own) => own.is_drill(),
        None => answers.iter().filter_map(cluster_of).all(ClusterId::is_drill),
    };
    let reason = if is_drill { "it does not belong to this drill" } else { "it belongs to a drill" };
    let silenced = |answer: &Answer| match cluster_of(answer) {
        Some(theirs) if theirs.is_drill() != is_drill => {
            Answer { info: Err(reason.to_owned()), ..answer.clone() }
        }
        _ => answer.clone(),
    };
    answers.iter().map(silenced).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::bootstrap::tests::{answer_of, node};

    #[test]
    fn a_drill_and_production_ignore_each_other_and_a_new_node_prefers_production() {
        let drill = ClusterId::of_drill(7);
        let answers = [("drill", drill), ("production", ClusterId(7))].map(|(name, cluster)| {
            answer_of(&NodeInfo {
                topology: Some(Topology { cluster, ..Topology::default() }),
                ..node(name, 1)
            })
        });
        let counted = |answers: &[Answer], own| -> Vec<String> {
            without_lost(answers, own)
                .iter()
                .filter_map(Answer::expected)
                .map(|info| info.name.clone())
                .collect()
        };

        assert_eq!(counted(&answers, Some(drill)), ["drill"]);
        assert_eq!(counted(&answers, Some(ClusterId(7))), ["production"]);
        assert_eq!(counted(&answers, None), ["production"]);
        assert_eq!(counted(&answers[..1], None), ["drill"]);
    }

    #[test]
    fn only_another_successor_of_the_same_cluster_is_a_rival() {
        let lost = ClusterId(7);
        let own = lost.successor(1);
        let clusters =
            [("lost", lost), ("own", own), ("sibling", lost.successor(2)), ("newer", own.successor(3))];
        let answers = clusters.map(|(name, cluster)| {
            let topology = Some(Topology { cluster, version: 1, ..Topology::default() });
            answer_of(&NodeInfo { topology, site: "berlin".to_owned(), ..node(name, 1) })
        });

        assert_eq!(Vec::from_iter(rivals(own, "vienna", &answers)), ["sibling"]);
        assert!(rivals(own, "berlin", &answers).is_empty());
    }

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
