//! Which replicas of a group wait for a command.

use crate::node_id::NodeId;

/// A hint of the node that proposes a command. The log uses it to save entries and syncs. A wrong hint delays a replica by some
/// tens of milliseconds, and changes no order and no outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// As `Local`, and the command may also wait for the entry of another command.
    Deferred,
    /// Only this node waits.
    Local,
    /// This node and one other node wait.
    LocalAnd(NodeId),
    /// Any node may wait.
    Everywhere,
}

impl Urgency {
    /// Returns the urgency, as the node `me` states it, of a command for which `waiter` waits.
    pub fn at(waiter: NodeId, me: NodeId) -> Urgency {
        if waiter == me { Urgency::Local } else { Urgency::LocalAnd(waiter) }
    }

    /// Returns the lowest urgency that covers both.
    pub fn join(self, other: Urgency) -> Urgency {
        match (self, other) {
            (Urgency::Deferred, higher) | (higher, Urgency::Deferred) => higher,
            (Urgency::Local, higher) | (higher, Urgency::Local) => higher,
            _ if self == other => self,
            _ => Urgency::Everywhere,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_for_two_other_nodes_is_urgent_everywhere() {
        let joined = |waiters: &[u64]| {
            let each = waiters.iter().map(|waiter| Urgency::at(NodeId(*waiter), NodeId(1)));
            each.fold(Urgency::Deferred, Urgency::join)
        };

        assert_eq!(joined(&[1, 1]), Urgency::Local);
        assert_eq!(joined(&[2, 1, 2]), Urgency::LocalAnd(NodeId(2)));
        assert_eq!(joined(&[2, 3, 1, 2]), Urgency::Everywhere);
    }
}
