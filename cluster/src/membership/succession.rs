//! Relates a restored cluster to the lost one, so that managers of the lost cluster that come back stop, and do not stop it.
//!
//! The id of a restored cluster has the first 28 bits of the lost cluster's id, then 8 bits that count the restores, then 28 random
//! bits. So every node recognises a successor by its id alone, also after several restores. Two clusters that were restored from
//! the same one do not succeed each other.

use placement::ClusterId;

use crate::membership::node_info::{Answer, NodeInfo};

const RANDOM_BITS: u32 = 28;
const FAMILY_SHIFT: u32 = RANDOM_BITS + u8::BITS;

/// Returns a new id for a cluster that is restored from `lost`.
pub fn successor_id(lost: ClusterId) -> ClusterId {
    let generation = u64::from(generation(lost).wrapping_add(1)) << RANDOM_BITS;
    ClusterId(lost.0 >> FAMILY_SHIFT << FAMILY_SHIFT | generation | rand::random_range(1..1 << RANDOM_BITS))
}

/// Returns whether `new` was restored from `lost`, in up to 127 steps.
pub fn succeeds(new: ClusterId, lost: ClusterId) -> bool {
    let steps = generation(new).wrapping_sub(generation(lost));
    new.0 >> FAMILY_SHIFT == lost.0 >> FAMILY_SHIFT && (1..128).contains(&steps)
}

/// Returns a successor of the cluster that has begun to serve.
pub fn successor(cluster: ClusterId, answers: &[Answer]) -> Option<ClusterId> {
    let directories = answers.iter().filter_map(|answer| answer.expected()?.directory.as_ref());
    let serving = directories.filter(|directory| directory.is_bootstrapped());
    serving.map(|directory| directory.cluster).find(|other| succeeds(*other, cluster))
}

/// Returns the answers as if the members of lost clusters were silent. `own`: the cluster of this node.
pub fn without_lost(answers: &[Answer], own: Option<ClusterId>) -> Vec<Answer> {
    let is_lost = |cluster: &ClusterId| {
        Some(*cluster) != own
            && (own.is_some_and(|own| succeeds(own, *cluster)) || successor(*cluster, answers).is_some())
    };
    let silenced = |answer: &Answer| match answer.expected().and_then(NodeInfo::cluster).filter(is_lost) {
        Some(lost) => {
            Answer { info: Err(format!("it belongs to the lost cluster {lost}")), ..answer.clone() }
        }
        None => answer.clone(),
    };
    answers.iter().map(silenced).collect()
}

fn generation(cluster: ClusterId) -> u8 {
    (cluster.0 >> RANDOM_BITS) as u8
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restored_cluster_succeeds_all_that_it_came_from_and_no_other() {
        for lost in [7, 0x0123_456f_f89a_bcde, u64::MAX].map(ClusterId) {
            let (new, sibling) = (successor_id(lost), successor_id(lost));
            let newer = successor_id(new);

            assert!(succeeds(new, lost) && succeeds(newer, new) && succeeds(newer, lost));
            assert!(!succeeds(lost, new) && !succeeds(lost, lost) && !succeeds(sibling, new));
            assert!(!succeeds(new, ClusterId(lost.0 ^ 1 << 60)));
        }
    }
}
