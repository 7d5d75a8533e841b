//! The slots of a shard and their records.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use mutants::{Mutant, broken};
use placement::{NodeId, PresentityKey, Slot};
use presence::entity_tag::EntityTag;
use presence::repeat::{IdempotencyKey, RequestId};
use presence::time::Timestamp;
use proto::v1;

use super::{Applied, Effect};
use crate::bound::Bound;
use crate::level::{Capability, Level};
use crate::records::{CommandRefusal, Dialog, Moment, Outcome, Presentity, Subscription, SubscriptionId};

/// The records of one slot. Snapshots share them, so a write copies only the record that it changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct SlotState {
    pub presentities: BTreeMap<PresentityKey, Arc<Presentity>>,
    pub subscriptions: BTreeMap<SubscriptionId, Arc<Subscription>>,
    pub tombstones: BTreeMap<IdempotencyKey, Tombstone>,
}

/// A request without a record, kept to recognise late copies. For a PUBLISH `tag` is the entity-tag of the
/// response, or empty if the request was refused as out of order.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Tombstone {
    pub request: RequestId,
    pub tag: EntityTag,
    pub expires_at: Timestamp,
}

impl SlotState {
    pub fn presentity_mut(&mut self, key: &PresentityKey) -> &mut Presentity {
        Arc::make_mut(self.presentities.entry(key.clone()).or_default())
    }

    /// Returns the tombstone's entity-tag if a copy of this request was applied before and its record was removed.
    pub fn find_tombstone(&self, request: &RequestId) -> Option<&EntityTag> {
        let tombstone = self.tombstones.get(&request.key);
        tombstone
            .filter(|tombstone| tombstone.request.is_repeated_by(request))
            .map(|tombstone| &tombstone.tag)
    }

    /// Adds a tombstone. Returns its previous and its new expiry for the deadline index.
    pub fn add_tombstone(
        &mut self,
        request: RequestId,
        tag: EntityTag,
        now: Timestamp,
    ) -> (Option<Timestamp>, Option<Timestamp>) {
        let previous = self.tombstones.get(&request.key).map(|tombstone| tombstone.expires_at);
        let expires_at = request.repeats_until(now);
        // No copies can arrive any more, or there is a tombstone of a newer request with this key.
        let is_needless = expires_at <= now || previous.is_some_and(|previous| previous > expires_at);
        if is_needless || broken(Mutant::NoTombstones) {
            return (previous, previous);
        }
        self.tombstones.insert(request.key, Tombstone { request, tag, expires_at });
        (previous, Some(expires_at))
    }

    /// Creates or changes the record of a subscription. `is_quota_used_up`: the watcher has reached its number of
    /// subscriptions.
    pub fn subscribe(
        &mut self,
        id: SubscriptionId,
        request: &v1::Subscribe,
        dialog: Dialog,
        is_quota_used_up: bool,
        level: Level,
        moment: Moment,
    ) -> Applied {
        let subscribed = |lifetime| Outcome::Subscribed { id, lifetime };
        let asked = dialog.numbers.request;
        let lifetime = dialog.numbers.lifetime;
        let owner = NodeId(request.owner);
        // A copy that comes over another flow is not treated as a mere repeat. The phone has changed its dispatcher, and the
        // NOTIFYs would go on through the old one.
        let keeps_flow = |known: &Subscription| {
            !asked.has_branch() || known.ended.is_some() || known.dialog.has_flow_of(&dialog)
        };
        match self.subscriptions.get_mut(&id) {
            Some(known) if known.dialog.numbers.request.is_repeated_by(&asked) && keeps_flow(known) => {
                return Applied::outcome(subscribed(known.dialog.numbers.lifetime));
            }
            // From level 2 on: the phone has restarted and repeats its earlier request.
            Some(known) if !request.in_dialog && asked.has_branch() => {
                let is_counted = known.is_live() && known.dialog.watcher() == dialog.watcher();
                if is_quota_used_up && !is_counted {
                    return Applied::refused(CommandRefusal::QuotaUsedUp(request.max_subscriptions));
                }
                *known = Arc::new(known.restarted(dialog, owner, moment));
            }
            Some(known) if known.expires_at <= moment.now && !level.has(Capability::LateRefreshes) => {
                return Applied::refused(CommandRefusal::UnknownSubscription);
            }
            Some(known) => match known.refreshed(dialog, owner, request.is_informed, moment) {
                Ok(refreshed) => *known = Arc::new(refreshed),
                Err(refusal) => return Applied::refused(refusal),
            },
            None if request.in_dialog => return Applied::refused(CommandRefusal::UnknownSubscription),
            None if is_quota_used_up => {
                return Applied::refused(CommandRefusal::QuotaUsedUp(request.max_subscriptions));
            }
            None => {
                let key = PresentityKey::restored(dialog.presentity());
                let watchers = &mut self.presentity_mut(&key).watchers;
                if watchers.len() >= Presentity::MAX_WATCHERS {
                    return Applied::refused(CommandRefusal::TooMany(
                        Presentity::MAX_WATCHERS,
                        Bound::Watchers,
                    ));
                }
                watchers.insert(id);
                self.subscriptions.insert(id, Arc::new(Subscription::new(dialog, owner, moment)));
            }
        }
        Applied::outcome(subscribed(lifetime)).with(Some(Effect::NotifyDue(id)))
    }

    pub fn remove_subscription(&mut self, id: SubscriptionId) -> Option<Arc<Subscription>> {
        let subscription = self.subscriptions.remove(&id)?;
        if let Some(presentity) = self.presentities.get_mut(subscription.dialog.presentity()) {
            Arc::make_mut(presentity).watchers.remove(&id);
        }
        Some(subscription)
    }

    pub fn raise_epochs_of(&mut self, node: NodeId) {
        for subscription in self.subscriptions.values_mut().filter(|subscription| subscription.owner == node)
        {
            Arc::make_mut(subscription).epoch += 1;
        }
    }
}

/// The slots by their number; `None` until a command uses the slot.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Slots(Vec<Option<Arc<SlotState>>>);

impl Slots {
    pub fn get(&self, slot: Slot) -> Option<&SlotState> {
        self.0[usize::from(slot.number())].as_deref()
    }

    /// Copies the slot's maps if a snapshot shares them.
    pub fn get_mut(&mut self, slot: Slot) -> &mut SlotState {
        Arc::make_mut(self.0[usize::from(slot.number())].get_or_insert_default())
    }

    /// Exchanges the state of a slot with that in other slots.
    pub fn swap(&mut self, other: &mut Slots, slot: Slot) {
        let at = usize::from(slot.number());
        std::mem::swap(&mut self.0[at], &mut other.0[at]);
    }

    /// Returns the slots with a state in order, releasing each after use.
    pub fn into_states(self) -> impl Iterator<Item = (Slot, Arc<SlotState>)> {
        let numbered = (0..).map_while(Slot::new).zip(self.0);
        numbered.filter_map(|(slot, state)| Some((slot, state?)))
    }

    pub fn values(&self) -> impl Iterator<Item = &SlotState> {
        self.0.iter().flatten().map(Arc::as_ref)
    }

    pub fn range_mut(&mut self, slots: Range<usize>) -> impl Iterator<Item = &mut Arc<SlotState>> {
        self.0.get_mut(slots).into_iter().flatten().flatten()
    }
}

impl Default for Slots {
    fn default() -> Slots {
        Slots(vec![None; usize::from(Slot::COUNT)])
    }
}
