//! The lists that a new owner has still to notify, although their watchers probably have the newest state.
//!
//! A takeover brings thousands of lists, and each needs a full state. Sent at once, those NOTIFYs and their responses would fill the links
//! for longer than Timer E, and be retransmitted while the changes wait behind them. So only a few lists are *open* at a time, and the next
//! list follows when a phone has accepted its whole state. The rate is thus that of the slowest part, and needs no setting. If that part is the
//! manager itself, every change would wait behind the responses to all open lists. So a late manager opens fewer.
//!
//! A list whose entries are unchanged in the log is repeated only for what has no position, such as a new name of an entry. That is rare, so
//! these lists have a fixed, slow pace. Most get their full state earlier, with the next change of an entry.

use std::collections::BTreeSet;

use placement::NodeId;
use presence::position::Position;

use crate::context::Context;
use crate::shard::{Dialog, SubscriptionId};

#[derive(Debug, Default)]
pub(super) struct TakeoverQueue {
    slow: BTreeSet<SubscriptionId>,
    waiting: BTreeSet<SubscriptionId>,
    open: BTreeSet<SubscriptionId>,
    /// The open lists that may have sent their last NOTIFY.
    maybe_done: Vec<SubscriptionId>,
}

/// When a new owner repeats a list.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Repeat {
    /// The rules of an entry may have changed since the former owner's last report. The list has the pace of [`Repeat::Soon`].
    WithNews,
    /// The watcher may lack a change, such as one in another group or at a peer.
    Soon,
    /// Each entry has a position in this group, from before the former owner's last report, and no rule with a period.
    Slowly,
}

/// These are 20 lists a second, which take about 2 % of a core.
pub(crate) const SLOW_PER_TICK: usize = 2;
/// With a round trip of 50 ms these are 2,500 NOTIFYs per second. A busy manager handles their responses well within Timer E.
pub(crate) const MAX_OPEN: usize = 128;

impl Repeat {
    /// Returns `None` if this is no list, or if an entry has changed since the last recorded deliveries of `owner`.
    pub fn of(cx: &mut Context<'_>, dialog: &Dialog, owner: NodeId) -> Option<Repeat> {
        let delivered = cx.shard.node(owner).filter(|_| dialog.is_list())?.delivered_upto;
        let mut is_known = !dialog.watches().is_empty();
        let mut has_news = false;
        for watch in dialog.watches() {
            let main = if watch.main.is_empty() { &watch.entry } else { &watch.main };
            let presentity = cx.shard.presentity_of(main);
            let of_package = presentity.map(|state| state.position_of(dialog.event())).unwrap_or_default();
            if of_package > delivered {
                return None;
            }
            let changed_at = of_package.max(presentity.map(|state| state.position).unwrap_or_default());
            has_news |= changed_at.max(cx.shard.domain_changed_at(main)) > delivered;
            // Without a position nothing is known: the entry is in another group or at a peer, or was removed with its last state.
            is_known &= changed_at > Position::default() && !cx.gate.has_timed_rules(main, presentity);
        }
        Some(match (has_news, is_known) {
            (true, _) => Repeat::WithNews,
            (false, false) => Repeat::Soon,
            (false, true) => Repeat::Slowly,
        })
    }
}

impl TakeoverQueue {
    pub fn push(&mut self, id: SubscriptionId, repeat: Repeat) {
        match repeat {
            Repeat::Slowly => self.slow.insert(id),
            Repeat::Soon | Repeat::WithNews => self.waiting.insert(id),
        };
    }

    pub fn count_slow(&self) -> usize {
        self.slow.len()
    }

    pub fn first_slow(&self) -> Option<SubscriptionId> {
        self.slow.first().copied()
    }

    /// Changes a list from [`Repeat::Slowly`] to [`Repeat::Soon`].
    pub fn hurry(&mut self, id: SubscriptionId) {
        if self.slow.remove(&id) {
            self.waiting.insert(id);
        }
    }

    /// Removes a list, and returns whether it was waiting.
    pub fn remove(&mut self, id: SubscriptionId) -> bool {
        self.open.remove(&id);
        self.waiting.remove(&id) || self.slow.remove(&id)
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
