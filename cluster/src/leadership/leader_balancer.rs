//! Decides when a leader transfers a group to the voter that should lead it.
//!
//! After a start or a rolling restart, a single manager may lead every group. A leader transfers a group only when it
//! has been healthy for a while: its members do not change, and each reachable one has the whole log. A manager
//! transfers one group at a time, and waits twice as long after each failure.
//!
//! This type reads no clock; the caller passes the time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use limits::GrowingPause;
use placement::{GroupId, NodeId};
use tokio::time::Instant;

use crate::leadership::transfer_order::preferred_leader;

/// Call `next_transfer` for every group at regular intervals, and `transferred` after each transfer.
#[derive(Debug)]
pub struct LeaderBalancer {
    me: NodeId,
    settle: Duration,
    /// The groups that this node leads, with their health and since when it is unchanged.
    steady: BTreeMap<GroupId, (GroupHealth, Instant)>,
    not_before: Option<Instant>,
    failures: u32,
}

/// A group whose reachable members have the whole log, as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupHealth {
    pub term: u64,
    pub voters: BTreeSet<NodeId>,
    /// The reachable voters and this node, without those that are drained, leave or are too slow. Only the planned leader, if it is among them.
    pub live: BTreeSet<NodeId>,
}

impl LeaderBalancer {
    /// `settle`: how long a group must be healthy before it is transferred.
    pub fn new(me: NodeId, settle: Duration) -> LeaderBalancer {
        LeaderBalancer { me, settle, steady: BTreeMap::new(), not_before: None, failures: 0 }
    }

    /// Returns the voter to which the group must be transferred now. `health`: `None` while this node does not lead
    /// the group or the group is not healthy.
    pub fn next_transfer(
        &mut self,
        group: GroupId,
        health: Option<GroupHealth>,
        now: Instant,
    ) -> Option<NodeId> {
        let Some(health) = health else {
            self.steady.remove(&group);
            return None;
        };
        match self.steady.get(&group) {
            Some((before, since)) if *before == health => {
                let due = self.not_before.map_or(*since + self.settle, |at| at.max(*since + self.settle));
                let wanted = preferred_leader(group, &health.voters, |voter| health.live.contains(&voter));
                wanted.filter(|wanted| *wanted != self.me && now >= due)
            }
            _ => {
                self.steady.insert(group, (health, now));
                None
            }
        }
    }

    /// Records the result of a transfer.
    pub fn transferred(&mut self, succeeded: bool, now: Instant) {
        self.failures = if succeeded { 0 } else { self.failures.saturating_add(1) };
        let pauses = GrowingPause::new(self.settle / 2, 32 * self.settle);
        self.not_before = Some(now + pauses.nth(self.failures));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTLE: Duration = Duration::from_secs(10);

    #[test]
    fn a_group_is_transferred_after_it_was_healthy_for_a_while() {
        let (mut balancer, start) = steady();

        assert_eq!(balancer.next_transfer(GroupId(1), Some(healthy()), start + SETTLE - MOMENT), None);
        assert_eq!(balancer.next_transfer(GroupId(1), Some(healthy()), start + SETTLE), Some(NodeId(2)));
        assert_eq!(
            balancer.next_transfer(GroupId(3), Some(healthy()), start + SETTLE),
            None,
            "this node should lead it"
        );
    }

    #[test]
    fn any_change_of_the_group_restarts_the_time() {
        let lags = None;
        let has_another_term = Some(GroupHealth { term: 4, ..healthy() });
        let lacks_one = Some(GroupHealth { live: ids(&[1, 2]), ..healthy() });
        for change in [lags, has_another_term, lacks_one] {
            let (mut balancer, start) = steady();

            balancer.next_transfer(GroupId(1), change, start + SETTLE - MOMENT);

            assert_eq!(balancer.next_transfer(GroupId(1), Some(healthy()), start + SETTLE), None);
            assert_eq!(
                balancer.next_transfer(GroupId(1), Some(healthy()), start + 2 * SETTLE),
                Some(NodeId(2))
            );
        }
    }

    #[test]
    fn the_pause_doubles_after_each_failure() {
        let (mut balancer, start) = steady();
        let now = start + SETTLE;
        let mut next_after = |succeeded| {
            balancer.transferred(succeeded, now);
            let is_due = |seconds: &u64| {
                let at = now + Duration::from_secs(*seconds);
                balancer.next_transfer(GroupId(1), Some(healthy()), at).is_some()
            };
            (0..10_000).find(is_due).unwrap()
        };

        assert_eq!([true, false, false, false].map(&mut next_after), [5, 10, 20, 40]);
        assert_eq!([false; 9].map(&mut next_after)[8], 320);
        assert_eq!(next_after(true), 5);
    }

    const MOMENT: Duration = Duration::from_millis(1);

    /// Node 1 leads groups 1 and 3 since `start`.
    fn steady() -> (LeaderBalancer, Instant) {
        let (mut balancer, start) = (LeaderBalancer::new(NodeId(1), SETTLE), Instant::now());
        for group in [1, 3] {
            assert_eq!(balancer.next_transfer(GroupId(group), Some(healthy()), start), None);
        }
        (balancer, start)
    }

    fn healthy() -> GroupHealth {
        GroupHealth { term: 3, voters: ids(&[1, 2, 3]), live: ids(&[1, 2, 3]) }
    }

    fn ids(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }
}
