//! Selects the managers that get requests: those of one cluster, and one address of each, if several lead to it: for example the name
//! of a Service and the manager's own address.

use placement::ClusterId;
use proto::v1::Member;

/// The result of probing an address.
pub struct ObservedAddress<'a> {
    pub address: &'a str,
    /// The manager that answered.
    pub node: Option<u64>,
}

/// Returns for each address whether it is used. Of the addresses of one manager, one that answers is preferred, then
/// the manager's own, then the first. `members`: all managers with their own addresses.
pub fn select(seen: &[ObservedAddress<'_>], members: &[Member]) -> Vec<bool> {
    let own = |address: &str| members.iter().find(|member| member.grpc == address).map(|member| member.node);
    let rank = |at: usize| {
        let ObservedAddress { address, node } = &seen[at];
        (node.is_none(), own(address).is_none(), at)
    };
    let leads_to = |at: usize| seen[at].node.or_else(|| own(seen[at].address));
    let is_used = |at: usize| {
        let Some(node) = leads_to(at) else { return true };
        (0..seen.len()).filter(|other| leads_to(*other) == Some(node)).all(|other| rank(at) <= rank(other))
    };
    (0..seen.len()).map(is_used).collect()
}

/// Returns the cluster to use, of those whose managers answer. The `present` one stays while it answers, until it is restored. A cluster
/// that was replaced by a restored one is never used again, because its writes would be lost. An API server never changes between a
/// drill and a real cluster, and begins with the real cluster if both answer.
pub fn select_cluster(present: Option<ClusterId>, answering: &[ClusterId]) -> Option<ClusterId> {
    let is_replaced =
        |cluster: ClusterId| answering.iter().chain(&present).any(|other| other.succeeds(cluster));
    let usable = answering.iter().copied().filter(|cluster| !is_replaced(*cluster));
    let usable =
        usable.filter(|cluster| present.is_none_or(|present| present.is_drill() == cluster.is_drill()));
    usable.min_by_key(|cluster| (Some(*cluster) != present, cluster.is_drill())).or(present)
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_cluster_is_used_and_never_one_that_was_replaced() {
        let (lost, other) = (ClusterId(7 << 40), ClusterId(9 << 40));
        let (new, sibling) = (lost.successor(1), lost.successor(2));
        let drill = ClusterId::of_drill(7);

        for (present, answering, used) in [
            (None, &[lost, new][..], new),
            (Some(lost), &[lost, new], new),
            (Some(new), &[lost, lost], new),
            (Some(new), &[sibling, new], new),
            (Some(new), &[], new),
            (Some(new), &[other], other),
            (None, &[drill, new], new),
            (None, &[drill], drill),
            (Some(new), &[drill], new),
            (Some(drill), &[new], drill),
        ] {
            assert_eq!(select_cluster(present, answering), Some(used), "{present:?} {answering:?}");
        }
    }
}
