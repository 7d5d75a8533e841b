//! The order in which subscriptions get their NOTIFYs. Those behind a dispatcher that lags wait apart, so that they delay no others.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use sip::Instant;

use crate::shard::SubscriptionId;

#[derive(Debug, Default)]
pub(crate) struct SendQueue {
    new: TimedQueue,
    /// By the next hop, which lagged at their turn. No queue is empty.
    deferred: BTreeMap<SocketAddr, TimedQueue>,
    pub lagging: BTreeSet<SocketAddr>,
}

/// A queue that knows since when its entries wait. Most entries leave it at once, so only those that stay get a time.
#[derive(Debug, Default)]
struct TimedQueue {
    ids: VecDeque<SubscriptionId>,
    /// The first `timed` entries in batches, each with its number of entries and its time.
    batches: VecDeque<(usize, Instant)>,
    timed: usize,
}

impl SendQueue {
    pub fn push(&mut self, id: SubscriptionId) {
        self.new.ids.push_back(id);
    }

    /// Keeps a subscription until its next hop no longer lags.
    pub fn defer(&mut self, id: SubscriptionId, next_hop: SocketAddr) {
        self.deferred.entry(next_hop).or_default().ids.push_back(id);
    }

    pub fn has_next(&self) -> bool {
        !self.new.ids.is_empty() || self.deferred.keys().any(|hop| !self.lagging.contains(hop))
    }

    /// Returns the deferred subscriptions first, because they are older.
    pub fn pop(&mut self) -> Option<SubscriptionId> {
        let Some((&hop, queue)) = self.deferred.iter_mut().find(|(hop, _)| !self.lagging.contains(hop))
        else {
            return self.new.pop();
        };
        let id = queue.pop();
        if queue.ids.is_empty() {
            self.deferred.remove(&hop);
        }
        id
    }

    /// Records that the subscriptions which were added since the last call wait from `now` on.
    #[inline]
    pub fn begin_wait(&mut self, now: Instant) {
        self.new.begin_wait(now);
        if !self.deferred.is_empty() {
            self.deferred.values_mut().for_each(|queue| queue.begin_wait(now));
        }
    }

    /// Returns since when the oldest subscription waits for which `is_due` is true.
    pub fn waits_since(&self, is_due: impl Fn(SubscriptionId) -> bool) -> Option<Instant> {
        self.deferred.values().chain([&self.new]).filter_map(|queue| queue.waits_since(&is_due)).min()
    }
}

impl TimedQueue {
    fn pop(&mut self) -> Option<SubscriptionId> {
        if let Some((entries, _)) = self.batches.front_mut() {
            self.timed -= 1;
            *entries -= 1;
            if *entries == 0 {
                self.batches.pop_front();
            }
        }
        self.ids.pop_front()
    }

    #[inline]
    fn begin_wait(&mut self, now: Instant) {
        if self.ids.len() > self.timed {
            self.batches.push_back((self.ids.len() - self.timed, now));
            self.timed = self.ids.len();
        }
    }

    fn waits_since(&self, is_due: impl Fn(SubscriptionId) -> bool) -> Option<Instant> {
        let times = self.batches.iter().flat_map(|(entries, since)| std::iter::repeat_n(*since, *entries));
        self.ids.iter().zip(times).find(|(id, _)| is_due(**id)).map(|(_, since)| since)
    }
}
