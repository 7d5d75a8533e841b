//! The lists that a new owner has still to notify, although their watchers probably have the newest state.
//!
//! A takeover brings thousands of lists, and each needs a full state. Sent at once, those NOTIFYs and their responses would fill the links
//! for longer than Timer E, and be retransmitted while the changes wait behind them. So only a few lists are *open* at a time, and the next
//! list follows when a phone has accepted its whole state. The rate is thus that of the slowest part, and needs no setting. If that part is the
//! manager itself, every change would wait behind the responses to all open lists. So a late manager opens fewer.

use std::collections::BTreeSet;

use crate::shard::SubscriptionId;

#[derive(Debug, Default)]
pub(super) struct TakeoverQueue {
    waiting: BTreeSet<SubscriptionId>,
    open: BTreeSet<SubscriptionId>,
    /// The open lists that may have sent their last NOTIFY.
    maybe_done: Vec<SubscriptionId>,
}

/// With a round trip of 50 ms these are 2,500 NOTIFYs per second. A busy manager handles their responses well within Timer E.
pub(crate) const MAX_OPEN: usize = 128;

impl TakeoverQueue {
    pub fn push(&mut self, id: SubscriptionId) {
        self.waiting.insert(id);
    }

    /// Removes a list, and returns whether it was waiting.
    pub fn remove(&mut self, id: SubscriptionId) -> bool {
        self.open.remove(&id);
        self.waiting.remove(&id)
    }

    /// Notes that a subscription has left a queue, or that its NOTIFY has ended or is slow.
    pub fn note_step(&mut self, id: SubscriptionId) {
        if self.open.contains(&id) {
            self.maybe_done.push(id);
        }
    }

    /// Closes the lists that have made a step, and are no longer queued or in flight.
    pub fn close_done(&mut self, is_sending: impl Fn(SubscriptionId) -> bool) {
        while let Some(id) = self.maybe_done.pop() {
            if !is_sending(id) {
                self.open.remove(&id);
            }
        }
    }

    pub fn has_next(&self, max_open: usize) -> bool {
        !self.waiting.is_empty() && self.open.len() < max_open
    }

    /// Opens the next list, if there is room.
    pub fn pop(&mut self, max_open: usize) -> Option<SubscriptionId> {
        if !self.has_next(max_open) {
            return None;
        }
        let id = self.waiting.pop_first()?;
        self.open.insert(id);
        self.maybe_done.push(id);
        Some(id)
    }
}
