//! Selects one address of each manager, if several lead to it: for example the name of a Service and the manager's
//! own address.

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
