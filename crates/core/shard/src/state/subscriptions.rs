//! Commands that concern subscriptions.

use std::sync::Arc;

use mutants::{Mutant, broken};
use placement::{PresentityKey, Slot};
use presence::entity_tag::EntityTag;
use presence::position::Position;
use presence::registration::{Binding, Bindings};
use presence::repeat::RequestId;
use presence::time::Lifetime;
use proto::v1;

use super::{Applied, Effect, Shard};
use crate::level::Capability;
use crate::records::{
    CommandRefusal, Dialog, Ended, Moment, Outcome, Presentity, Subscription, SubscriptionId,
};
use crate::routes::route_flow;

/// How long the presentity can learn that a watcher waited for approval in vain.
const WAITING: Lifetime = Lifetime(3 * 24 * 3_600);
/// The presentities for which one account waits in that way, in a group. Above: no further record is kept.
const MAX_WAITING: usize = 100;

impl Shard {
    /// Creates, refreshes or ends a subscription (RFC 6665 section 4.2.1). A copy of an applied request gets the first
    /// outcome.
    pub(super) fn subscribe(&mut self, subscribe: v1::Subscribe, moment: Moment) -> Applied {
        let Some(dialog) = Dialog::of(&subscribe) else {
            return Applied::refused(Subscription::TOO_LONG);
        };
        let Some(id) = SubscriptionId::of(dialog.local_tag()) else {
            return Applied::refused(CommandRefusal::Malformed("local tag without a slot"));
        };
        if self.has_moved(id.slot()) {
            return Applied::refused(CommandRefusal::Moved);
        }
        let mut dialog = dialog.sharing(&mut self.shared_text);
        dialog.numbers.request = dialog.numbers.request.applied(moment.now);
        if !self.level.has(Capability::Grants) {
            dialog.numbers.granted_until = None;
        }
        let max = subscribe.max_subscriptions as usize;
        let room = max.saturating_sub(subscribe.counted_elsewhere as usize);
        let is_quota_used_up =
            !subscribe.in_dialog && max > 0 && self.indexes.has_subscriptions(dialog.watcher(), room);
        let asked = dialog.numbers.request;
        // The command is outdated if its id is of an earlier level, or if a split has changed the groups since its proposer
        // counted the account's subscriptions. A copy of the stored request is still answered: a refusal would say that it
        // was not stored.
        let is_outdated = self.has_outdated_id(&asked)
            || subscribe.moved_slots.is_some_and(|then| then < self.moved_count());
        let state = self.slots.get_mut(id.slot());
        let before = state.subscriptions.get(&id).cloned();
        if is_outdated && before.as_ref().is_none_or(|known| known.dialog.numbers.request.key != asked.key) {
            return Applied::refused(CommandRefusal::OutdatedId);
        }
        // A later request has replaced this one. Answer the late copy, but do not let it undo the later request.
        if let Some(known) = &before
            && state.find_tombstone(&asked).is_some()
        {
            let lifetime = known.dialog.numbers.lifetime;
            return Applied::outcome(Outcome::Subscribed { id, lifetime });
        }
        // A fetch stores nothing, unless its watcher waits for approval: then this command records the watcher for the
        // presentity. The NOTIFY of the fetch has been sent, so no effect may cause another.
        let is_fetch = subscribe.is_informed && !subscribe.in_dialog && self.level.has(Capability::Watches);
        if is_fetch && (before.is_some() || state.find_tombstone(&asked).is_some()) {
            return Applied::done();
        }
        let at_quota = is_quota_used_up.then(|| dialog.clone());
        let applied = state.subscribe(id, &subscribe, dialog, is_quota_used_up, self.level, moment);
        let after = state.subscriptions.get(&id).cloned();
        if let (Outcome::Refused(CommandRefusal::QuotaUsedUp(_)), Some(refused)) =
            (&applied.outcome, at_quota)
        {
            let earlier = self.subscriptions_like(
                refused.watcher(),
                &PresentityKey::restored(refused.presentity()),
                refused.event(),
            );
            return Applied { effects: earlier.into_iter().map(Effect::MayBeLeftover).collect(), ..applied };
        }
        self.indexes.subscription_changed(id, before.as_deref(), after.as_deref());
        if is_fetch {
            // A later fetch may replace this record while copies of this request still arrive. Without a tombstone they
            // would count as new.
            self.add_tombstone(id.slot(), asked, EntityTag::default(), moment);
            self.change_subscription(id, |fetch| fetch.end(Ended::Timeout, moment));
            if !self.keep_waiting(id, moment) {
                self.drop_subscription(id);
            }
            return Applied::outcome(applied.outcome);
        }
        // Leave a tombstone for the request that this one has replaced. Its late copies would otherwise count as new requests.
        if let Some(old) = before.map(|before| before.dialog.numbers.request)
            && old.has_branch()
            && after.is_some_and(|after| after.dialog.numbers.request != old)
        {
            self.add_tombstone(id.slot(), old.superseded(), EntityTag::default(), moment);
        }
        applied
    }

    /// Returns the live subscriptions of which a new one with these values is a duplicate. A phone that has restarted leaves such
    /// subscriptions behind, and another phone of the user may have them too.
    pub fn subscriptions_like(
        &self,
        watcher: &str,
        presentity: &PresentityKey,
        event: &str,
    ) -> Vec<SubscriptionId> {
        let is_like = |other: &SubscriptionId| {
            self.subscription(*other).map(|other| &other.dialog).is_some_and(|dialog| {
                (dialog.watcher(), dialog.presentity(), dialog.event())
                    == (watcher, presentity.as_str(), event)
            })
        };
        let in_slot = self.indexes.live_in_slot(watcher, Slot::of(presentity));
        in_slot.filter(is_like).take(Bindings::MAX).collect()
    }

    /// Ends a subscription without a last NOTIFY, because its owner cannot notify the watcher.
    pub(super) fn end_subscription(&mut self, id: SubscriptionId, epoch: u32, moment: Moment) -> Applied {
        let Some(subscription) = self.subscription(id) else { return Applied::done() };
        // In a later epoch the subscription has another owner or another route, whose NOTIFYs may succeed. So a late command must not end it.
        if subscription.epoch != epoch && !broken(Mutant::LateEndCounts) {
            return Applied::done();
        }
        self.change_subscription(id, |subscription| subscription.end_without_notify(moment));
        for node in self.nodes.values_mut() {
            node.pending.remove(&id);
        }
        Applied::done().with(Some(Effect::SubscriptionEnded(id)))
    }

    /// Applies billing's decision on a subscription. In a later epoch it is outdated: the watcher has refreshed or
    /// the owner has changed, and a new authorisation is requested.
    pub(super) fn set_subscription_state(
        &mut self,
        command: &v1::SetSubscriptionState,
        moment: Moment,
    ) -> Applied {
        let id = SubscriptionId(command.id);
        if self.subscription(id).is_none_or(|subscription| subscription.epoch != command.epoch) {
            return Applied::done();
        }
        let changed = self
            .change_subscription(id, |subscription| subscription.set_state(command.state().into(), moment));
        Applied::done().with((changed == Some(true)).then_some(Effect::SubscriptionStateSet(id)))
    }

    /// Begins the next epoch, unless the subscription has left `epoch` already. So a repeated command raises it only once.
    pub(super) fn raise_epoch(&mut self, id: SubscriptionId, epoch: u32) -> Applied {
        if let Some(subscription) = self.slots.get_mut(id.slot()).subscriptions.get_mut(&id)
            && subscription.epoch == epoch
        {
            Arc::make_mut(subscription).epoch += 1;
            return Applied::done().with(Some(Effect::NotifyDue(id)));
        }
        Applied::done()
    }

    /// An active subscription ends and stays as a tombstone until its final NOTIFY is delivered. One that ended
    /// before is removed, unless its watcher waits.
    pub(super) fn expire_subscription(&mut self, id: SubscriptionId, moment: Moment) -> Option<Effect> {
        debug_assert!(
            self.subscription(id).is_none_or(|subscription| subscription.expires_at <= moment.now),
            "only the recorded lifetime lets a subscription expire"
        );
        if self.subscription(id)?.ended.is_some() {
            if !self.keep_waiting(id, moment) {
                self.drop_subscription(id);
            }
            return Some(Effect::SubscriptionEnded(id));
        }
        self.change_subscription(id, |subscription| subscription.end(Ended::Timeout, moment));
        Some(Effect::NotifyDue(id))
    }

    /// Keeps an ended subscription whose watcher waits for approval, in place of an earlier record of that watcher. Returns whether
    /// it is kept.
    fn keep_waiting(&mut self, id: SubscriptionId, moment: Moment) -> bool {
        let is_new = |subscription: &&Arc<Subscription>| {
            subscription.is_waiting() && !subscription.is_kept_waiting() && !subscription.dialog.is_list()
        };
        let subscription =
            self.subscription(id).filter(is_new).filter(|_| self.level.has(Capability::Watches));
        let Some(Subscription { dialog, .. }) = subscription.map(Arc::as_ref) else { return false };
        let is_same = |other: &SubscriptionId| {
            self.subscription(*other).is_some_and(|other| {
                (other.dialog.watcher(), other.dialog.presentity(), other.dialog.event())
                    == (dialog.watcher(), dialog.presentity(), dialog.event())
            })
        };
        let earlier = self.indexes.waiting_of(dialog.watcher()).find(is_same);
        // These records may use only half of the presentity's watchers. Otherwise they could make it refuse live
        // subscriptions.
        let has_room = self.indexes.waiting_of(dialog.watcher()).count() < MAX_WAITING
            && self
                .presentity_of(dialog.presentity())
                .is_some_and(|state| state.watchers.len() < Presentity::MAX_WATCHERS / 2);
        if earlier.is_none() && !has_room {
            return false;
        }
        if let Some(earlier) = earlier {
            self.drop_subscription(earlier);
        }
        self.change_subscription(id, |kept| {
            kept.asked_at = Position::default();
            kept.expires_at = moment.now + WAITING;
        });
        true
    }

    /// Changes a subscription and updates the indexes. Returns `None` if there is no such subscription.
    pub(super) fn change_subscription<T>(
        &mut self,
        id: SubscriptionId,
        change: impl FnOnce(&mut Subscription) -> T,
    ) -> Option<T> {
        debug_assert!(
            !self.has_moved(id.slot()) || self.subscription(id).is_none(),
            "a slot belongs to one log"
        );
        let subscription = self.slots.get_mut(id.slot()).subscriptions.get_mut(&id)?;
        let before = subscription.clone();
        let result = change(Arc::make_mut(subscription));
        self.indexes.subscription_changed(id, Some(&before), Some(subscription));
        Some(result)
    }

    pub(super) fn drop_subscription(&mut self, id: SubscriptionId) {
        if let Some(subscription) = self.slots.get_mut(id.slot()).remove_subscription(id) {
            self.indexes.subscription_changed(id, Some(&subscription), None);
            self.update_indexes(&subscription.presentity());
        }
        for node in self.nodes.values_mut() {
            node.pending.remove(&id);
        }
    }

    /// Returns the flows that a phone uses no more, and the route of its present one, if this REGISTER changes its flow. Phones behind a
    /// proxy share a flow.
    pub(super) fn changed_flow(
        &self,
        user: &PresentityKey,
        register: &v1::Register,
        request: &RequestId,
    ) -> Option<v1::MovePhone> {
        let bindings = &self.presentity(user)?.bindings;
        let new =
            register.bindings.iter().find(|new| new.expires > 0).filter(|_| !bindings.knows(request))?;
        // Follow only a route with one hop. The proxies choose the order of further hops, so the dialog's new route would be unknown.
        let present = route_flow(&new.route).filter(|_| !new.route.contains(','))?;
        let is_of_phone = |binding: &&Binding| self.is_same_phone(binding, &register.call_id, new);
        let others = bindings.iter().filter(|binding| !is_of_phone(binding));
        let used: Vec<_> = others.filter_map(|binding| route_flow(&binding.route)).chain([present]).collect();
        let is_left =
            |binding: &&Binding| route_flow(&binding.route).is_some_and(|flow| !used.contains(&flow));
        let left = bindings.iter().filter(is_of_phone).filter(is_left);
        let old_routes: Vec<_> = left.map(|binding| binding.route.to_string()).collect();
        (!old_routes.is_empty()).then(|| v1::MovePhone {
            user: user.to_string(),
            old_routes,
            route: new.route.clone(),
            subscriptions: Vec::new(),
        })
    }

    fn is_same_phone(&self, known: &Binding, call_id: &str, new: &v1::Binding) -> bool {
        if self.level.has(Capability::Flows) {
            known.is_of_phone(call_id, &new.instance, new.reg_id)
        } else {
            known.call_id == call_id && known.reg_id == new.reg_id
        }
    }

    /// Returns whether [`v1::MovePhone`] would change the route of a subscription.
    pub fn would_move(&self, phone: &v1::MovePhone) -> bool {
        let first_route = |id| self.subscription(id)?.dialog.route_set().next();
        self.moved_dialogs(phone).iter().any(|(id, _)| first_route(*id) != Some(&phone.route))
    }

    /// Returns the subscriptions of a phone that are on an old flow, each with its dialog over the new one.
    fn moved_dialogs(&self, phone: &v1::MovePhone) -> Vec<(SubscriptionId, Dialog)> {
        let Some(present) = route_flow(&phone.route) else { return Vec::new() };
        let listener = format!("<sip:{};lr>", present.listener);
        let old: Vec<_> = phone.old_routes.iter().filter_map(|route| route_flow(route)).collect();
        let moved = |id| {
            let dialog = &self.subscription(id)?.dialog;
            let flow = dialog.flow().filter(|flow| old.contains(flow))?;
            // If only the dispatcher changes, the proxies behind it are known to stay.
            if dialog.has_proxies() && !(flow == present && self.level.has(Capability::Flows)) {
                return None;
            }
            Some((id, dialog.through([phone.route.as_str(), &listener])?))
        };
        let moves_all = phone.subscriptions.is_empty() || !self.level.has(Capability::CheckedMoves);
        let is_meant = |id: &SubscriptionId| moves_all || phone.subscriptions.contains(&id.0);
        self.subscriptions_of(&phone.user).filter(is_meant).filter_map(moved).collect()
    }

    /// Moves the subscriptions of a phone to its new flow, so that NOTIFYs do not wait for its refreshes.
    pub(super) fn follow_phone(&mut self, phone: &v1::MovePhone) -> Vec<Effect> {
        let mut moved = Vec::new();
        for (id, dialog) in self.moved_dialogs(phone) {
            let dialog = dialog.sharing(&mut self.shared_text);
            self.change_subscription(id, |subscription| subscription.move_to(dialog));
            moved.push(Effect::NotifyDue(id));
        }
        moved
    }
}
