//! The order in which subscriptions get their NOTIFYs.
//!
//! Most subscriptions leave the queue at once. Those that stay wait by domain, and the domains take turns, so that the burst of one
//! customer delays only that customer. Those behind a dispatcher that lags have no turn until it has caught up.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::ops::Bound;

use sip::Instant;

use crate::shard::SubscriptionId;

#[derive(Debug, Default)]
pub(crate) struct SendQueue {
    /// Added since the last [`Self::begin_wait`].
    new: VecDeque<SubscriptionId>,
    /// Each subscription with the beginning of its wait. No lane is empty.
    waiting: BTreeMap<Lane, VecDeque<(SubscriptionId, Instant)>>,
    last_turn: Lane,
    pub lagging: BTreeSet<SocketAddr>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Lane {
    /// Known only if it has lagged at the turn of the subscription.
    next_hop: Option<SocketAddr>,
    /// A hash.
    domain: u64,
}

impl SendQueue {
    pub fn push(&mut self, id: SubscriptionId) {
        self.new.push_back(id);
    }

    /// Keeps a subscription until its next hop no longer lags.
    pub fn defer(&mut self, id: SubscriptionId, next_hop: SocketAddr, domain: u64, now: Instant) {
        self.waiting.entry(Lane { next_hop: Some(next_hop), domain }).or_default().push_back((id, now));
    }

    pub fn has_next(&self) -> bool {
        !self.new.is_empty() || self.first_open_lane(Bound::Unbounded).is_some()
    }

    /// Returns the waiting subscriptions first, because they are older.
    pub fn pop(&mut self) -> Option<SubscriptionId> {
        let next = self.first_open_lane(Bound::Excluded(self.last_turn));
        let Some(lane) = next.or_else(|| self.first_open_lane(Bound::Unbounded)) else {
            return self.new.pop_front();
        };
        self.last_turn = lane;
        let ids = self.waiting.get_mut(&lane)?;
        let (id, _) = ids.pop_front()?;
        if ids.is_empty() {
            self.waiting.remove(&lane);
        }
        Some(id)
    }

    /// Records that the subscriptions which were added since the last call wait from `now` on.
    #[inline]
    pub fn begin_wait(&mut self, now: Instant, domain_of: impl Fn(SubscriptionId) -> u64) {
        while let Some(id) = self.new.pop_front() {
            let lane = Lane { next_hop: None, domain: domain_of(id) };
            self.waiting.entry(lane).or_default().push_back((id, now));
        }
    }

    /// Returns since when the oldest subscription waits for which `is_due` is true.
    pub fn waits_since(&self, is_due: impl Fn(SubscriptionId) -> bool) -> Option<Instant> {
        let oldest = self.waiting.values().filter_map(|ids| ids.iter().find(|(id, _)| is_due(*id)));
        oldest.map(|(_, since)| *since).min()
    }

    fn first_open_lane(&self, mut from: Bound<Lane>) -> Option<Lane> {
        loop {
            let (&lane, _) = self.waiting.range((from, Bound::Unbounded)).next()?;
            if lane.next_hop.is_none_or(|hop| !self.lagging.contains(&hop)) {
                return Some(lane);
            }
            from = Bound::Excluded(Lane { domain: u64::MAX, ..lane });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hundreds of an id are its domain.
    fn waiting(ids: impl IntoIterator<Item = u64>) -> SendQueue {
        let mut queue = SendQueue::default();
        ids.into_iter().for_each(|id| queue.push(SubscriptionId(id)));
        queue.begin_wait(Instant(0), |id| id.0 / 100);
        queue
    }

    fn popped(queue: &mut SendQueue) -> Vec<u64> {
        std::iter::from_fn(|| queue.pop()).map(|id| id.0).collect()
    }

    #[test]
    fn a_domain_does_not_wait_for_the_end_of_another_domains_burst() {
        let mut queue = waiting([100, 101, 102, 103, 200, 201]);

        assert_eq!(popped(&mut queue), [100, 200, 101, 201, 102, 103]);
    }

    #[test]
    fn the_burst_behind_a_dispatcher_that_has_caught_up_takes_turns_too() {
        let hop = "192.0.2.1:5060".parse().unwrap();
        let mut queue = waiting([200]);
        queue.lagging.insert(hop);
        (100..103).for_each(|id| queue.defer(SubscriptionId(id), hop, 1, Instant(0)));
        queue.defer(SubscriptionId(300), hop, 3, Instant(0));
        assert_eq!(popped(&mut queue), [200]);
        assert!(!queue.has_next());

        queue.lagging.clear();

        assert_eq!(popped(&mut queue), [100, 300, 101, 102]);
    }
}
