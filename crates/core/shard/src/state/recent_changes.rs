//! The presentities that changed last, so that a takeover can begin with the watchers who wait for a NOTIFY.
//!
//! Every manager keeps them, because the lost one may be the leader. What is missed here is moved with its slot.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use placement::{NodeId, PresentityKey, rendezvous};

use crate::{Shard, SubscriptionId};

/// The changes of some seconds under a high load.
const KEPT: usize = 8_192;
/// The watchers that one search checks, and the subscriptions that it returns. Their ids must fit into one command.
const CHECKED: usize = 20_000;
const FOUND: usize = 3_000;

#[derive(Debug, Default)]
pub struct RecentChanges {
    keys: VecDeque<PresentityKey>,
    /// The number of changes before the first of `keys`.
    dropped: usize,
}

impl RecentChanges {
    pub fn add(&mut self, key: PresentityKey) {
        if self.keys.len() == KEPT {
            self.keys.pop_front();
            self.dropped += 1;
        }
        self.keys.push_back(key);
    }

    /// Returns the next subscriptions of `lost` whose NOTIFYs may be undelivered, by the owner that a takeover would give them. `survivors`
    /// are by rank. `seen` counts the changes that earlier calls have searched. `lists_of` returns the lists that watch a presentity.
    pub fn waiting(
        &self,
        shard: &Shard,
        lost: NodeId,
        survivors: &BTreeMap<NodeId, NodeId>,
        seen: &mut usize,
        lists_of: &dyn Fn(&PresentityKey) -> Vec<SubscriptionId>,
    ) -> BTreeMap<NodeId, BTreeSet<SubscriptionId>> {
        let mut moves = BTreeMap::<_, BTreeSet<_>>::new();
        let mut checked = 0;
        let mut found = 0;
        let Some(delivered) = shard.node(lost) else { return moves };
        *seen = self.dropped.max(*seen);
        for key in self.keys.iter().skip(*seen - self.dropped) {
            if checked >= CHECKED || found == FOUND {
                break;
            }
            *seen += 1;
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
                if found < FOUND && delivered.may_be_due(id, due) {
                    let call_id = subscription.dialog.call_id().as_bytes();
                    let is_new = rendezvous::first(call_id, survivors.keys().copied())
                        .is_some_and(|rank| moves.entry(survivors[&rank]).or_default().insert(id));
                    found += usize::from(is_new);
                }
            }
        }
        moves
    }
}
