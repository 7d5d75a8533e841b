//! The presentities that changed last, so that a takeover can begin with the watchers who wait for a NOTIFY.
//!
//! Every manager keeps them, because the lost one may be the leader. What is missed here is moved with its slot.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use placement::{NodeId, PresentityKey, rendezvous};
use presence::position::Position;

use crate::{Shard, SubscriptionId};

/// The changes of some seconds under a high load.
const KEPT: usize = 8_192;
/// The watchers that one search checks, and the subscriptions that it returns. Their ids must fit into one command.
const CHECKED: usize = 20_000;
const FOUND: usize = 3_000;
/// The pending subscriptions that a search returns. Phones that are switched off can make that record long.
const FOUND_PENDING: usize = FOUND / 3;

#[derive(Debug, Default)]
pub struct RecentChanges {
    /// In the order of the log.
    changes: VecDeque<(PresentityKey, Position)>,
    /// The number of changes before the first of `changes`.
    dropped: usize,
}

impl RecentChanges {
    pub fn add(&mut self, key: PresentityKey, at: Position) {
        if self.changes.len() == KEPT {
            self.changes.pop_front();
            self.dropped += 1;
        }
        self.changes.push_back((key, at));
    }

    /// Returns the next subscriptions of `lost` whose NOTIFYs may be undelivered, by the owner that a takeover would give them. `survivors`
    /// are by rank. `seen` counts the changes that earlier calls have passed. `lists_of` returns the lists that watch a presentity.
    pub fn waiting(
        &self,
        shard: &Shard,
        lost: NodeId,
        survivors: &BTreeMap<NodeId, NodeId>,
        seen: &mut Option<usize>,
        lists_of: &dyn Fn(&PresentityKey) -> Vec<SubscriptionId>,
    ) -> BTreeMap<NodeId, BTreeSet<SubscriptionId>> {
        let Some(delivered) = shard.node(lost) else { return BTreeMap::new() };
        let mut found = BTreeSet::new();
        if seen.is_none() {
            // From the end, because the takeover reaches the first slots first.
            found.extend(delivered.pending.iter().rev().take(FOUND_PENDING));
        }
        // Only pending subscriptions lack a change from before the last recorded delivery. A search of those changes would take several
        // calls, and the watchers of the newest changes would wait for all of them.
        let first_undelivered = self.changes.partition_point(|(_, at)| *at <= delivered.delivered_upto);
        let mut next = first_undelivered.max(seen.map_or(0, |seen| seen.saturating_sub(self.dropped)));
        let mut checked = 0;
        while checked < CHECKED
            && found.len() < FOUND
            && let Some((key, _)) = self.changes.get(next)
        {
            next += 1;
            let Some(presentity) = shard.presentity(key) else { continue };
            for id in presentity.watchers.iter().copied().chain(lists_of(key)).take(CHECKED) {
                checked += 1;
                let Some(subscription) =
                    shard.subscription(id).filter(|subscription| subscription.owner == lost)
                else {
                    continue;
                };
                // The due position of a list does not show the changes of its entries.
                let due = if subscription.dialog.is_list() {
                    presentity.position_of(subscription.dialog.event())
                } else {
                    shard.due_position_with(subscription, Some(presentity))
                };
                if found.len() < FOUND && delivered.may_be_due(id, due) {
                    found.insert(id);
                }
            }
        }
        *seen = Some(self.dropped + next);
        by_new_owner(shard, found, lost, survivors)
    }
}

fn by_new_owner(
    shard: &Shard,
    ids: BTreeSet<SubscriptionId>,
    lost: NodeId,
    survivors: &BTreeMap<NodeId, NodeId>,
) -> BTreeMap<NodeId, BTreeSet<SubscriptionId>> {
    let mut moves = BTreeMap::<_, BTreeSet<_>>::new();
    for id in ids {
        // A pending subscription may have ended, or have moved with its refresh.
        let Some(subscription) = shard.subscription(id).filter(|subscription| subscription.owner == lost)
        else {
            continue;
        };
        let call_id = subscription.dialog.call_id().as_bytes();
        if let Some(rank) = rendezvous::first(call_id, survivors.keys().copied()) {
            moves.entry(survivors[&rank]).or_default().insert(id);
        }
    }
    moves
}
