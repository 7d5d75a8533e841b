//! The owners of subscriptions: starts of managers, takeovers and moves.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Bound;
use std::sync::Arc;

use placement::{NodeId, Slot, rendezvous};
use presence::position::Position;
use presence::time::Lifetime;
use proto::v1;

use super::indexes::Domains;
use super::slots::SlotState;
use super::{Applied, Effect, Shard};
use crate::level::Capability;
use crate::records::{CommandRefusal, Presentity, Subscription, SubscriptionId};

/// Subscriptions that get a new epoch with one Boot, so that it takes some milliseconds. All replicas must use the same number. Few
/// in tests, so that they have several commands.
const EPOCHS_PER_BOOT: usize = if cfg!(test) || mutants::SIMULATED { 2 } else { 20_000 };
/// How long nothing expires in a new cluster. The operator has yet to lead the phones to it, and those on TCP connect only once a minute.
const AFTER_PROMOTION: Lifetime = Lifetime(120);
/// Subscriptions of other nodes that are checked for each one that is looked for.
const CHECKED_PER_OWNED: usize = 10;

/// What the group records of a manager.
///
/// Watchers of this node have every change up to `delivered_upto`, except those in `pending`. The record may lag
/// behind the truth but never precede it, so a new owner may repeat a NOTIFY but never omits one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeState {
    pub incarnation: u64,
    pub delivered_upto: Position,
    pub pending: BTreeSet<SubscriptionId>,
    /// The internal addresses of the dispatchers that this incarnation reaches.
    pub dispatchers: BTreeSet<SocketAddr>,
    /// How far the subscriptions of this node are rechecked. `None` if the node has never recorded that.
    pub rechecked: Option<v1::Rechecked>,
    /// The position at which this node last got subscriptions of another owner.
    pub(super) gained_at: Position,
}

impl NodeState {
    /// Returns whether a NOTIFY of the state at `due` may still be undelivered.
    pub fn may_be_due(&self, id: SubscriptionId, due: Position) -> bool {
        due > self.delivered_upto || self.pending.contains(&id)
    }

    pub(super) fn delivered(&mut self, delivered: v1::Delivered) {
        // Only a newer command may clear pending subscriptions. A late copy of an older command could clear one that has
        // become pending again, and its NOTIFY would be lost. Adding pending subscriptions again at most repeats a NOTIFY.
        if Position(delivered.upto) > self.delivered_upto {
            self.delivered_upto = Position(delivered.upto);
            for id in delivered.no_longer_pending {
                self.pending.remove(&SubscriptionId(id));
            }
        }
        self.pending.extend(delivered.now_pending.into_iter().map(SubscriptionId));
        // A command from before the last move would count the moved subscriptions as rechecked.
        if Position(delivered.upto) >= self.gained_at {
            self.rechecked = delivered.rechecked.or(self.rechecked);
        }
    }
}

impl Shard {
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, &NodeState)> {
        self.nodes.iter().map(|(node, state)| (*node, state))
    }

    /// Records the start of a manager. Its previous incarnation may have sent NOTIFYs that are not recorded, so first the epochs of
    /// its subscriptions rise, a limited number with each command.
    pub(super) fn boot(&mut self, boot: &v1::Boot) -> Applied {
        // After a restore or a promotion the phones have yet to find this cluster. Delay expiry, or their state would be
        // gone by then.
        let has_records_of_lost_cluster = self.is_new() && self.next_deadline().is_some();
        if has_records_of_lost_cluster && self.level.has(Capability::LateRefreshes) {
            self.expires_from = self.stamp + AFTER_PROMOTION;
        }
        let node = NodeId(boot.node);
        let known = self.nodes.entry(node).or_default();
        if boot.incarnation <= known.incarnation {
            return Applied::done();
        }
        let next_slot = if self.level.has(Capability::Rebalancing) {
            self.slots_of(node, boot.from_slot as u16, EPOCHS_PER_BOOT)
        } else {
            Slot::COUNT
        };
        let is_owner = self.owners().any(|owner| owner == node);
        for slot in self.slots.range_mut(boot.from_slot as usize..next_slot.into()) {
            // Check before `make_mut`, which copies a slot that a snapshot shares.
            if is_owner && slot.subscriptions.values().any(|subscription| subscription.owner == node) {
                Arc::make_mut(slot).raise_epochs_of(node);
            }
        }
        if next_slot < Slot::COUNT {
            let incarnation = boot.incarnation;
            return Applied::done().with(Some(Effect::EpochsRaised { node, incarnation, next_slot }));
        }
        let known = self.nodes.entry(node).or_default();
        known.incarnation = boot.incarnation;
        known.dispatchers.clear();
        Applied::done().with(Some(Effect::NodeBooted(node)))
    }

    /// Assigns the subscriptions of a silent node to the survivors. Undelivered NOTIFYs become pending at the new
    /// owner, so that they are not lost if it restarts.
    pub(super) fn take_over(&mut self, take: v1::TakeOver) -> Applied {
        let lost = NodeId(take.node);
        // Dispatchers choose a manager by its rank. The same choice here gives each subscription to the manager that gets
        // its refreshes.
        let ranks = if take.ranks.is_empty() { &take.survivors } else { &take.ranks };
        let survivors = ranks.iter().zip(&take.survivors).map(|(rank, node)| (NodeId(*rank), NodeId(*node)));
        let survivors: BTreeMap<_, _> = survivors.filter(|(_, node)| *node != lost).collect();
        if survivors.is_empty() {
            return Applied::refused(CommandRefusal::Malformed("a takeover without survivors"));
        }
        // Do nothing if the node has restarted since the leader decided: its new incarnation serves these subscriptions.
        let present = self.nodes.get_mut(&lost).filter(|state| state.incarnation == take.incarnation);
        let Some(state) = present else { return Applied::done() };
        let slots = match (take.from_slot as usize, take.to_slot as usize) {
            // A command without a range means all slots.
            (0, 0) => 0..usize::from(Slot::COUNT),
            (from, to) => from..to.min(Slot::COUNT.into()),
        };
        // The record of the lost node says which NOTIFYs may be undelivered. Take out only the part for these slots; later
        // commands need the rest.
        let is_moved = |id: &SubscriptionId| slots.contains(&id.slot().number().into());
        let (pending, stays) = std::mem::take(&mut state.pending).into_iter().partition(is_moved);
        state.pending = stays;
        let delivered = NodeState { pending, ..state.clone() };
        let mut applied = Applied::done();
        let mut new_owners = BTreeSet::new();
        for slot in self.slots.range_mut(slots) {
            if slot.subscriptions.values().all(|subscription| subscription.owner != lost) {
                continue;
            }
            let domains = &self.indexes.domains;
            for (id, new_owner, may_be_due) in
                Arc::make_mut(slot).reassign(lost, &survivors, &delivered, domains)
            {
                applied.effects.push(Effect::SubscriptionMoved { id, from: lost, to: new_owner });
                self.indexes.owners.replace(Some(lost), Some(new_owner));
                new_owners.insert(new_owner);
                if may_be_due {
                    self.nodes.entry(new_owner).or_default().pending.insert(id);
                }
            }
        }
        for new_owner in new_owners {
            self.pass_rechecks(lost, new_owner);
        }
        applied
    }

    /// Lowers the record of a new owner's rechecks to what also holds for the subscriptions that it gets. They may move on before that
    /// owner renews its record.
    fn pass_rechecks(&mut self, from: NodeId, to: NodeId) {
        if !self.level.has(Capability::RecheckRecords) {
            return;
        }
        let passed = self.node(from).and_then(|state| state.rechecked).unwrap_or_default();
        let state = self.nodes.entry(to).or_default();
        state.gained_at = self.position;
        if let Some(own) = &mut state.rechecked {
            own.at = own.at.min(passed.at);
            own.sectors &= passed.sectors;
        }
    }

    /// Returns the end of the next slots from `from` on that have about `count` subscriptions of this node, or many of others.
    pub fn slots_of(&self, node: NodeId, from: u16, count: usize) -> u16 {
        // A manager that starts has usually lost all its subscriptions. Loading those of the others would stop each replica for 0.1 s.
        let is_owner = self.owners().any(|owner| owner == node);
        let mut owned = 0;
        let mut checked = 0;
        let mut slots = (from..).map_while(Slot::new);
        let last = slots.find(|slot| {
            let Some(slot) = self.slots.get(*slot) else { return false };
            if is_owner {
                owned +=
                    slot.subscriptions.values().filter(|subscription| subscription.owner == node).count();
            }
            checked += slot.subscriptions.len();
            owned >= count || checked >= CHECKED_PER_OWNED * count
        });
        last.map_or(Slot::COUNT, |last| last.number() + 1)
    }

    pub(super) fn reach(&mut self, reach: v1::Reach) -> Applied {
        let known = self.nodes.entry(NodeId(reach.node)).or_default();
        if known.incarnation == reach.incarnation {
            known.dispatchers = reach.dispatchers.iter().filter_map(|address| address.parse().ok()).collect();
        }
        Applied::done()
    }

    /// Assigns subscriptions to another manager. Undelivered NOTIFYs become pending there.
    pub(super) fn move_subscriptions(&mut self, moves: v1::MoveSubscriptions) -> Applied {
        let new_owner = NodeId(moves.to);
        if !self.nodes.contains_key(&new_owner) {
            return Applied::refused(CommandRefusal::Malformed("a new owner that never started"));
        }
        let mut applied = Applied::done();
        for id in moves.ids.into_iter().map(SubscriptionId) {
            let Some((subscription, presentity)) =
                self.watch(id).filter(|(subscription, _)| subscription.owner != new_owner)
            else {
                continue;
            };
            let owner = subscription.owner;
            let due = self.due_position_with(subscription, presentity);
            // Without a record of the old owner nothing is known to be delivered, so the new owner must notify.
            let mut may_be_due = true;
            if let Some(old_owner) = self.nodes.get_mut(&owner) {
                may_be_due = old_owner.may_be_due(id, due);
                old_owner.pending.remove(&id);
            }
            if let Some(subscription) = self.slots.get_mut(id.slot()).subscriptions.get_mut(&id) {
                Arc::make_mut(subscription).set_owner(new_owner);
            }
            self.indexes.owners.replace(Some(owner), Some(new_owner));
            self.pass_rechecks(owner, new_owner);
            if may_be_due {
                self.nodes.entry(new_owner).or_default().pending.insert(id);
            }
            applied.effects.push(Effect::SubscriptionMoved { id, from: owner, to: new_owner });
        }
        applied
    }

    /// Returns the subscriptions above `after` in order.
    pub fn subscriptions_after(
        &self,
        after: Option<SubscriptionId>,
    ) -> impl Iterator<Item = (SubscriptionId, &Subscription)> {
        let first = after.map_or(0, |id| id.slot().number());
        let slots = (first..).map_while(Slot::new).filter_map(|slot| self.slots.get(slot));
        slots.flat_map(move |slot| {
            let behind = after.map_or(Bound::Unbounded, Bound::Excluded);
            slot.subscriptions
                .range((behind, Bound::Unbounded))
                .map(|(id, subscription)| (*id, subscription.as_ref()))
        })
    }
}

impl SlotState {
    /// Assigns the subscriptions of a lost node. Returns each with its new owner and whether a NOTIFY may be
    /// undelivered.
    fn reassign(
        &mut self,
        lost: NodeId,
        survivors: &BTreeMap<NodeId, NodeId>,
        delivered: &NodeState,
        domains: &Domains,
    ) -> Vec<(SubscriptionId, NodeId, bool)> {
        let mut moved = Vec::new();
        for (&id, subscription) in &mut self.subscriptions {
            if subscription.owner != lost {
                continue;
            }
            let call_id = subscription.dialog.call_id().as_bytes();
            let first = rendezvous::first(call_id, survivors.keys().copied());
            let Some(&new_owner) = first.and_then(|rank| survivors.get(&rank)) else { continue };
            let subscription = Arc::make_mut(subscription);
            subscription.set_owner(new_owner);
            let presentity = self.presentities.get(subscription.dialog.presentity());
            let due = due_position(subscription, presentity.map(Arc::as_ref), domains);
            moved.push((id, new_owner, delivered.may_be_due(id, due)));
        }
        moved
    }
}

/// Returns the position that the next NOTIFY must cover: that of the presentity's last change, the watcher's last
/// request, the end of the subscription, or the last change of the domain's rules, whichever is latest.
pub(super) fn due_position(
    subscription: &Subscription,
    presentity: Option<&Presentity>,
    domains: &Domains,
) -> Position {
    // For these subscriptions a change of the presentity makes no NOTIFY due. No NOTIFY follows the one that ends a
    // subscription (RFC 6665 section 4.4.1), and a watcher that waits for approval gets no changes. The entries of a list
    // have no common position, so its owner compares them.
    if subscription.dialog.is_list() || subscription.ended.is_some() || subscription.is_pending() {
        return subscription.asked_at;
    }
    let event = subscription.dialog.event();
    let changed_at = presentity.map_or(Position::default(), |presentity| presentity.position_of(event));
    changed_at.max(subscription.asked_at).max(domains.changed_at(subscription.dialog.presentity()))
}
