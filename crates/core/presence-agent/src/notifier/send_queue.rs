//! The order in which subscriptions get their NOTIFYs. Those behind a dispatcher that lags wait apart, so that they delay no others.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use crate::shard::SubscriptionId;

#[derive(Debug, Default)]
pub(crate) struct SendQueue {
    new: VecDeque<SubscriptionId>,
    /// By the next hop, which lagged at their turn. No queue is empty.
    deferred: BTreeMap<SocketAddr, VecDeque<SubscriptionId>>,
    pub lagging: BTreeSet<SocketAddr>,
}

impl SendQueue {
    pub fn push(&mut self, id: SubscriptionId) {
        self.new.push_back(id);
    }

    /// Keeps a subscription until its next hop no longer lags.
    pub fn defer(&mut self, id: SubscriptionId, next_hop: SocketAddr) {
        self.deferred.entry(next_hop).or_default().push_back(id);
    }

    pub fn has_next(&self) -> bool {
        !self.new.is_empty() || self.deferred.keys().any(|hop| !self.lagging.contains(hop))
    }

    /// Returns the deferred subscriptions first, because they are older.
    pub fn pop(&mut self) -> Option<SubscriptionId> {
        let Some((&hop, ids)) = self.deferred.iter_mut().find(|(hop, _)| !self.lagging.contains(hop)) else {
            return self.new.pop_front();
        };
        let id = ids.pop_front();
        if ids.is_empty() {
            self.deferred.remove(&hop);
        }
        id
    }
}
