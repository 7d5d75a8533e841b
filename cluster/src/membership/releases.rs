//! Refuses to run beside a manager of an older release, unless the cluster is at the level of the previous release.
//!
//! A build serves at two levels: its own, and that of the previous release. Below them the previous release uses rules and messages that
//! this build lacks, and a still older release always does. The newer process refuses, because the older build does not know this rule.
//! A manager that starts does so before it opens its log, so the older release can still open its folder.

use futures_util::future::join_all;
use placement::Topology;

use crate::config::{LEVEL, lowest_level};
use crate::membership::discovery_client::ask_anonymously;
use crate::membership::node_info::NodeInfo;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{name} runs a release that supports level {supports} at most, the cluster is at level {level}, and this release runs beside an \
     older one only from level {needed} on: upgrade one release at a time, with `vedette ctl upgrade finish` after each; or stop all \
     processes, and start all with this release"
)]
pub struct ReleaseTooOld {
    name: String,
    supports: u32,
    level: u32,
    needed: u32,
}

impl ReleaseTooOld {
    /// Returns the refusal of a build that supports the level `ours`, if the manager `name` supports only the level `supports`, and
    /// its cluster is at `level`.
    pub fn of(name: &str, supports: u32, level: u32, ours: u32) -> Option<ReleaseTooOld> {
        let needed = lowest_level(ours);
        (supports < ours && level < needed).then(|| ReleaseTooOld {
            name: name.to_owned(),
            supports,
            level,
            needed,
        })
    }
}

/// Checks the managers that answer at these addresses, for a role that is no manager.
pub async fn check_releases(
    addresses: &[String],
    internal_tls: &tls::InternalTls,
) -> Result<(), ReleaseTooOld> {
    let answers = join_all(addresses.iter().map(|address| ask_anonymously(address, internal_tls))).await;
    let nodes = answers.iter().flatten();
    let topologies = nodes.clone().filter_map(|node| node.topology.as_ref());
    let newest = topologies.max_by_key(|topology| (topology.level, topology.version));
    check(LEVEL, newest, nodes)
}

/// Checks the nodes that can take part in the cluster of `topology`; without a topology, all nodes.
///
/// A removed node, and a build below the cluster's level, answer until they refuse their own start. They must not stop the cluster.
pub fn check<'a>(
    ours: u32,
    topology: Option<&Topology>,
    nodes: impl Iterator<Item = &'a NodeInfo>,
) -> Result<(), ReleaseTooOld> {
    let takes_part = |node: &&NodeInfo| {
        topology
            .is_none_or(|topology| topology.members.contains_key(&node.id) && node.supports >= topology.level)
    };
    let refusal = nodes.filter(takes_part).find_map(|node| {
        // A new cluster begins at the level of its oldest founder.
        let level = topology.map_or(node.supports, |topology| topology.level);
        ReleaseTooOld::of(&node.name, node.supports, level, ours)
    });
    refusal.map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::membership::bootstrap::tests::{answer_of, declared, initial, node, with};
    use crate::membership::bootstrap::{self, BootstrapAction, StartRefusal};

    #[test]
    fn the_previous_release_is_accepted_only_at_its_own_level() {
        let accepted = |level| [2, 3, 4, 5].map(|supports| is_accepted(&member(supports), level));

        assert_eq!(accepted(2), [false, false, true, true]);
        assert_eq!(accepted(3)[1..], [true, true, true]);
    }

    #[test]
    fn an_old_build_that_cannot_take_part_stops_no_other_process() {
        let removed = NodeInfo { supports: 2, ..node("c", 9) };

        assert!(is_accepted(&removed, 2));
        assert!(is_accepted(&member(2), 3));
    }

    #[test]
    fn an_empty_node_neither_founds_nor_joins_a_cluster_with_an_old_build() {
        let me = NodeInfo { level: 4, supports: 4, ..node("a", 7) };

        for other in [member(2), with(&member(2), &cluster_at(2))] {
            let action = bootstrap::decide(&me, &declared(), &[answer_of(&other)]);

            assert_matches!(action, BootstrapAction::Refuse(StartRefusal::OldMember(_)));
        }
    }

    fn is_accepted(node: &NodeInfo, cluster_level: u32) -> bool {
        check(4, Some(&cluster_at(cluster_level)), [node].into_iter()).is_ok()
    }

    fn member(supports: u32) -> NodeInfo {
        NodeInfo { supports, ..node("b", 3) }
    }

    fn cluster_at(level: u32) -> Topology {
        Topology { level, ..initial(1, &[&member(level)]) }
    }
}
