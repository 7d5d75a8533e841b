//! Decides whether a subscription or a fetch needs a NOTIFY, composes it, and sends it.

use std::sync::Arc;
use std::time::Duration;

use presence::compositor::Composed;
use presence::format::partial;
use presence::package;
use presence::position::Position;
use proto::v1;
use proto::v1::command::Kind;

use super::deliveries::NextNotify;
use super::feature_keys::Occasion;
use super::flows::{FlowId, SMALL};
use super::lists::{News, Readiness};
use super::notify::{Body, Notify, renewed_flow};
use super::{Notifier, NotifyTarget, dispatcher_of, is_of_peer, takeover_queue, watch};
use crate::context::pending::Waiting;
use crate::context::{AgentOutput, Context, MetricEvent};
use crate::exchange::WatchState;
use crate::requests::subscribe::{Condition, SubscribeRequest};
use crate::shard::{Bound, Dialog, Ended, Subscription, SubscriptionId, WatcherStatus};
use crate::subscription_log::log_subscription;
use crate::values::next_hop::NextHop;

/// What the next NOTIFY says about the state.
enum Content {
    /// The watcher may not see the state.
    Hidden,
    /// The watcher has the state with this entity-tag, or wants no state (RFC 5839 section 6.2).
    Suppressed(u64),
    Document(Arc<Composed>),
    /// The watches of a prepared list.
    List,
    /// The state follows once this NOTIFY has shown that small messages pass (`size_signs`).
    Empty,
}

/// Fetches of lists that wait for billing or other groups. Above: a fetch gets the state that is known at once.
const MAX_FETCHES: usize = 256;

impl Notifier {
    /// Sends queued NOTIFYs while client transactions are free. Without the lease another node may own the subscriptions, so
    /// the queue waits. Returns early when a question to billing is open, so that the caller can apply a cached answer
    /// before the next NOTIFY.
    pub fn send_queued(&mut self, cx: &mut Context<'_>) {
        let shard = cx.shard;
        let now = cx.now.monotonic;
        let domain_of = |id| shard.subscription(id).map_or(0, |subscription| hash_of_domain(subscription));
        let max_lists = cx.background_limit(takeover_queue::MAX_OPEN);
        while !cx.outbox.has_questions() {
            if let Some((id, user)) = self.peers.next_changed() {
                self.lists.mark_entry(id, &user);
            } else if let Some(id) = self.lists.next_woken() {
                match self.deliveries.is_postponed(id).then(|| self.lists.news(id)) {
                    Some(News::Change) => self.deliveries.promote(id),
                    Some(News::Possible) => self.deliveries.hurry(id),
                    Some(News::Nothing) | None => {}
                }
                self.deliveries.compare_again(id);
                self.continue_fetch(cx, id);
            } else if !cx.now.has_lease() || !self.deliveries.has_next(max_lists) || self.allowance == 0 {
                return self.deliveries.begin_wait(now, domain_of);
            } else if !self.clients.has_room() {
                self.deliveries.begin_wait(now, domain_of);
                return cx.outbox.note_full(Bound::ClientTransactions);
            } else if let Some(id) = self.deliveries.next_in_queue(max_lists) {
                self.allowance -= 1;
                if self.deliveries.defers(id, now, |stored| dispatcher_of(cx, id, stored), domain_of) {
                    log_subscription!(
                        cx.shard.subscription(id),
                        cause = "the dispatcher lags",
                        "Withheld a NOTIFY"
                    );
                } else {
                    self.notify(cx, id);
                }
            }
        }
    }

    /// Returns the position of the present state if a refresh needs no NOTIFY, because its condition is true (RFC 5839
    /// section 6.3).
    pub fn known_state(&mut self, cx: &mut Context<'_>, subscribe: &SubscribeRequest) -> Option<Position> {
        let condition = subscribe.condition?;
        let id = SubscriptionId::of(&subscribe.local_tag)?;
        let subscription = cx.shard.subscription_of(&subscribe.local_tag)?;
        let is_unchanged = subscribe.expires > 0
            && !subscribe.has_list_body
            && subscribe.accept == subscription.dialog.accept();
        if subscription.ended.is_some()
            || subscription.is_pending()
            || subscribe.is_pending()
            || !is_unchanged
        {
            return None;
        }
        let is_true = match condition {
            Condition::Always => true,
            Condition::Tag(tag) if subscription.dialog.is_list() => self.lists.tag(id) == Some((tag, true)),
            Condition::Tag(tag) => {
                !is_of_peer(cx, &subscription.dialog) && self.document(cx, &subscription.dialog).hash == tag
            }
        };
        is_true.then(|| cx.shard.due_position(subscription))
    }

    /// Handles a committed SUBSCRIBE that this node has received, before its effects.
    pub fn handle_subscribed(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        subscribe: &SubscribeRequest,
    ) {
        self.feature_keys.note_request(id, subscribe.pressed_key);
        match (subscribe.known_state, subscribe.condition) {
            // The response says that the watcher has the state at `known`. Record only that position, so that a change since
            // then is still notified.
            (Some(known), condition) => {
                self.own(cx, id, known);
                if let Some(Condition::Tag(tag)) = condition {
                    self.deliveries.set_document(id, tag);
                    self.partials.forget(id);
                }
            }
            (None, Some(condition)) => drop(self.conditions.insert(id, condition)),
            (None, None) => drop(self.conditions.remove(&id)),
        }
    }

    /// Begins a fetch: a subscription that has ended at once, and that only this node knows (RFC 6665 section 4.4.3).
    pub fn fetch(&mut self, cx: &mut Context<'_>, command: v1::Subscribe, condition: Option<Condition>) {
        let Some(subscription) = Subscription::of_fetch(&command).map(Arc::new) else { return };
        let Some(id) = SubscriptionId::of(subscription.dialog.local_tag()) else { return };
        if subscription.dialog.is_list() {
            self.lists.own(cx, id, &subscription, 0);
        } else if subscription.is_pending() {
            // A fetch stores nothing, so the presentity would never learn that this watcher waits for approval (RFC 3857
            // section 4.7.1). The command records it.
            cx.outbox.propose(
                Waiting::SetWatches(id),
                Kind::Subscribe(v1::Subscribe { is_informed: true, ..command }),
            );
        }
        self.conditions.extend(condition.map(|condition| (id, condition)));
        self.fetches.insert(id, subscription);
        self.continue_fetch(cx, id);
    }

    /// Sends the NOTIFY of a fetch, unless its content still waits for billing or another group.
    fn continue_fetch(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        let Some(subscription) = self.fetches.get(&id).cloned() else { return };
        let content = match self.content(cx, id, &subscription, true) {
            Ok(content) => content,
            Err(_) if self.fetches.len() <= MAX_FETCHES => return,
            Err(_) => {
                cx.outbox.note_full(Bound::Pending);
                if subscription.dialog.is_list() { Content::List } else { Content::Hidden }
            }
        };
        if let Some(hop) = NextHop::of(&subscription.dialog) {
            let branch = cx.outbox.next_branch();
            // The versions of partial documents begin at 1 (RFC 5263 section 4.4), all others at 0.
            let version = u32::from(
                !subscription.dialog.is_list() && subscription.dialog.accept() == partial::CONTENT_TYPE,
            );
            let ended = Some(if subscription.is_pending() { "giveup" } else { "timeout" });
            let notify = Notify {
                subscription: &subscription,
                cseq: 1,
                version,
                ended,
                now: cx.now.log,
                branch: &branch,
            };
            self.send(cx, id, &notify, content, hop, NotifyTarget::Fetch { next_hop: hop.address });
        }
        self.fetches.remove(&id);
        self.disown(id);
    }

    /// Sends the next NOTIFY of a subscription, unless the watcher needs none or must wait.
    fn notify(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        let ours = cx.shard.watch(id).filter(|(subscription, _)| subscription.owner == cx.config.node);
        let Some((subscription, presentity)) = ours else { return self.disown(id) };
        // A snapshot has raised the epoch, and the scan has not come this far. A NOTIFY would have a CSeq of the old epoch,
        // below those that another owner may have sent. Take the subscription over first, which queues the NOTIFY again.
        if self.scan.is_some() && self.deliveries.has_older_epoch(id, subscription.epoch) {
            return self.handle_gained(cx, id, cx.config.node);
        }
        let Some(watcher) = self.deliveries.accepted(id) else { return };
        let dialog = &subscription.dialog;
        let epoch = subscription.epoch;
        let due = cx.shard.due_position_with(subscription, presentity);
        // The answer to a request of the watcher, and a change of the subscription's state, are sent in any case and at once.
        let is_forced = watcher.delivered < subscription.asked_at;
        let withheld = |cause: &str| log_subscription!(Some(subscription), cause, "Withheld a NOTIFY");
        // A NOTIFY states the remaining lifetime in whole seconds, so in the last second the phone would refresh too late. Wait: the
        // refresh, or else the last NOTIFY, brings the change.
        let ends_at = Duration::from_millis(subscription.expires_at.0) + Subscription::GRACE;
        let left = ends_at.saturating_sub(Duration::from_millis(cx.now.log.0));
        if !is_forced && !left.is_zero() && left < Subscription::GRACE + Duration::from_secs(1) {
            withheld("the subscription expires within a second");
            return self.retry_later(cx, id, Some(left));
        }
        let rates = self.pacing.rates(id, subscription);
        if !is_forced && rates.is_some_and(|rates| self.pacing.holds(id, rates, cx.now.monotonic)) {
            return withheld("the watcher has asked for a lower rate");
        }
        if !self.deliveries.admits(id, || FlowId::of(dialog), is_forced) {
            self.old_flows.note_notify(id, cx.now.monotonic);
            return withheld("the flow has too many NOTIFYs without a response");
        }
        let content = match self.content(cx, id, subscription, is_forced) {
            Ok(Content::Document(shown)) if !is_forced && shown.hash == watcher.document => {
                withheld("the watcher has this document");
                return self.deliveries.skip(id, due);
            }
            Ok(content) => content,
            Err(Readiness::Waiting) => return withheld("billing, a group or a peer has not answered yet"),
            Err(_) => {
                withheld("nothing that the watcher may see has changed");
                return self.deliveries.skip(id, due);
            }
        };
        let has_state = matches!(content, Content::Document(_) | Content::List);
        // No NOTIFY could follow the last one with the state.
        let is_empty = has_state && subscription.ended.is_none() && self.size_checks.takes_empty(id);
        let (mut content, position) =
            if is_empty { (Content::Empty, watcher.delivered) } else { (content, due) };
        let mut key_events = None;
        if dialog.event() == package::FEATURE_KEYS {
            if let Content::Document(shown) = &mut content {
                let is_small = self.sizes.is_small(FlowId::of(dialog), cx.now.monotonic);
                let occasion = Occasion { epoch, is_accepted: watcher.document != 0, is_forced, is_small };
                let Some(events) = self.feature_keys.next(id, shown, occasion) else {
                    withheld("the phone has the state of each key");
                    return self.deliveries.skip(id, due);
                };
                *shown = events.document.clone();
                key_events = Some(events);
            } else {
                // After a NOTIFY without a document, the result of the last event is no longer known.
                self.feature_keys.forget(id);
            }
        }
        if is_forced || watcher.document == 0 {
            // A difference needs a document that the watcher has accepted (RFC 5263 section 4.4).
            self.partials.forget(id);
        }
        let branch = cx.outbox.next_branch();
        let (document, has_body) = match &content {
            Content::Hidden | Content::Empty => (0, false),
            Content::Suppressed(_) if dialog.is_dormant() => (0, false),
            Content::Suppressed(tag) => (*tag, false),
            Content::Document(shown) => (shown.hash, true),
            Content::List => (0, true),
        };
        let (cseq, version, hop) = match self.deliveries.start(id, position, document, has_body, &branch) {
            Some(NextNotify::Send { cseq, version, hop }) => (cseq, version, hop),
            Some(NextNotify::EpochUsedUp) => return self.raise_epoch(cx, id, epoch),
            // No CSeq is left for a last NOTIFY. The watcher gets a 481 at its next refresh and subscribes again.
            Some(NextNotify::DialogUsedUp) => {
                return self.propose_end(cx, id, epoch, "its CSeqs are used up");
            }
            None => return,
        };
        if let Some(events) = key_events {
            self.feature_keys.note_sent(id, events.sent);
            if events.has_more {
                self.deliveries.compare_again(id);
            }
        }
        // A request of the watcher may have brought another flow token, so the stored next hop is checked again then.
        let hop = if is_forced || hop.is_none() { self.renew_next_hop(cx, id, dialog, hop) } else { hop };
        let ended = subscription.ended.map(Ended::as_str);
        let notify = Notify { subscription, cseq, version, ended, now: cx.now.log, branch: &branch };
        let target = NotifyTarget::Subscription { id, epoch };
        let is_sent = hop.is_some_and(|hop| self.send(cx, id, &notify, content, hop, target));
        if !is_sent {
            withheld("the dialog has no usable route");
            return self.retry_later(cx, id, None);
        }
        self.old_flows.note_notify(id, cx.now.monotonic);
        if let Some(rates) = rates {
            self.pacing.sent(id, rates, cx.now.monotonic);
        }
        let changed = presentity.filter(|presentity| presentity.position == due && watcher.is_current);
        if let Some(changed_at) = changed.and_then(|presentity| self.entry_times.of(presentity.position)) {
            let delay = cx.now.log.0.saturating_sub(changed_at.0);
            cx.outbox.count(MetricEvent::ChangeNotified(Duration::from_millis(delay)));
            cx.outbox.trace_notify(due, delay);
        }
    }

    /// Stores and returns the next hop of a dialog, with the present validity of its flow token.
    fn renew_next_hop(
        &mut self,
        cx: &Context<'_>,
        id: SubscriptionId,
        dialog: &Dialog,
        stored: Option<NextHop>,
    ) -> Option<NextHop> {
        let is_signed = renewed_flow(dialog, &cx.keys.flow).is_none();
        let hop = stored.or_else(|| NextHop::of(dialog))?;
        let hop = NextHop { is_signed, ..hop };
        self.deliveries.set_next_hop(id, hop);
        Some(hop)
    }

    /// Returns the content of the next NOTIFY, or why there is none yet. `is_forced`: a NOTIFY is sent even without a change.
    fn content(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        subscription: &Subscription,
        is_forced: bool,
    ) -> Result<Content, Readiness> {
        let dialog = &subscription.dialog;
        let may_see = subscription.may_see_state();
        if !is_forced && (!may_see || subscription.ended.is_some() || dialog.is_dormant()) {
            return Err(Readiness::Unchanged);
        }
        if !may_see {
            return Ok(Content::Hidden);
        }
        let condition =
            if dialog.is_dormant() { Some(Condition::Always) } else { self.conditions.get(&id).copied() };
        if !dialog.is_list() {
            let shown = if is_of_peer(cx, dialog) {
                self.document_of_peer(cx, id, subscription)?
            } else {
                self.document(cx, dialog)
            };
            let is_true = condition.is_some_and(|condition| {
                [Condition::Always, Condition::Tag(shown.hash)].contains(&condition)
            });
            return Ok(if is_true { Content::Suppressed(shown.hash) } else { Content::Document(shown) });
        }
        if condition == Some(Condition::Always) {
            return Ok(Content::Suppressed(self.lists.tag(id).map_or(0, |(tag, _)| tag)));
        }
        match (self.lists.prepare(cx, &mut self.peers, id, is_forced), condition) {
            (Readiness::Ready, Some(Condition::Tag(tag))) if self.lists.skip_known(id, tag) => {
                Ok(Content::Suppressed(tag))
            }
            (Readiness::Ready, _) => Ok(Content::List),
            (readiness, _) => Err(readiness),
        }
    }

    /// Returns the document of a subscription to one presentity.
    fn document(&self, cx: &mut Context<'_>, dialog: &Dialog) -> Arc<Composed> {
        match dialog.package().reports_on {
            Some(_) => watch::hashed(self.watcher_info(cx, dialog)),
            None => watch::document(cx, dialog, &[], dialog.presentity()),
        }
    }

    /// Returns the document of a subscription to a user of a peer. The user appears offline while the watcher waits for approval there, and
    /// the peer's refusal ends the subscription.
    fn document_of_peer(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        subscription: &Subscription,
    ) -> Result<Arc<Composed>, Readiness> {
        let dialog = &subscription.dialog;
        match self.peers.state(cx, id, dialog, &subscription.presentity()).ok_or(Readiness::Waiting)? {
            WatchState::Active(shown) => return Ok(shown),
            WatchState::Terminated(_) if subscription.ended.is_none() => self.propose_subscription_state(
                cx,
                id,
                WatcherStatus::Rejected,
                "the peer refuses the watcher",
            ),
            WatchState::Terminated(_) | WatchState::Pending => {}
        }
        Ok(watch::document_of_peer(cx, dialog, dialog.presentity(), &[]))
    }

    /// Returns whether the NOTIFY was sent.
    fn send(
        &mut self,
        cx: &mut Context<'_>,
        id: SubscriptionId,
        notify: &Notify<'_>,
        content: Content,
        hop: NextHop,
        target: NotifyTarget,
    ) -> bool {
        let dialog = &notify.subscription.dialog;
        debug_assert!(
            notify.subscription.may_see_state() || matches!(content, Content::Hidden),
            "a pending or rejected watcher gets no state"
        );
        if let NotifyTarget::Subscription { .. } = target {
            debug_assert_eq!(notify.subscription.owner, cx.config.node, "only the owner notifies");
            debug_assert!(cx.now.has_lease(), "the owner notifies only with a lease");
            debug_assert!(
                self.deliveries.is_in_flight(id, notify.branch),
                "a dialog has one NOTIFY in flight"
            );
            debug_assert_eq!(
                notify.cseq >> Subscription::CSEQ_BITS,
                notify.subscription.epoch,
                "a CSeq has the epoch of the log"
            );
            debug_assert!(notify.cseq < 1 << 31, "a dialog ends before its epochs are used up");
        }
        let whole = |document| Some(Body { document, is_deflated: false });
        let (tag, body) = match content {
            Content::Hidden | Content::Empty => (0, None),
            Content::Suppressed(tag) => (tag, None),
            Content::Document(shown) if dialog.accept() == partial::CONTENT_TYPE => {
                (shown.hash, whole(self.partials.compose(id, &shown)))
            }
            Content::Document(shown) => (shown.hash, whole(self.fit(cx, dialog, shown))),
            Content::List => {
                let is_direct = hop.reliable && !dialog.has_proxies();
                let mut sizes = self.sizes.of(FlowId::of(dialog), is_direct, cx.now.monotonic);
                // No other NOTIFY follows that of a fetch.
                if let NotifyTarget::Fetch { .. } = target {
                    sizes.usual = sizes.max;
                }
                let body = self.lists.compose(cx, id, notify.version, sizes);
                (body.as_ref().map_or(0, |body| body.document.hash), body)
            }
        };
        self.conditions.remove(&id);
        let rates = self.pacing.parameters(id, notify.subscription);
        let bytes = notify.write(
            &cx.config.sent_by,
            (!hop.is_signed).then_some(&cx.keys.flow),
            &rates,
            tag,
            body.as_ref(),
        );
        if body.is_some() && (dialog.is_list() || bytes.len() > SMALL) {
            let is_flow_small = self.sizes.is_small(FlowId::of(dialog), cx.now.monotonic);
            self.deliveries.set_size(id, bytes.len(), is_flow_small);
        }
        let dispatcher = match target {
            NotifyTarget::Subscription { .. } if self.has_recorded_way(cx, id, hop) => hop.address,
            NotifyTarget::Subscription { .. } => cx.env.ways.dispatcher_of(hop, dialog),
            // The SUBSCRIBE has just come over the recorded connection, and nothing would repeat this NOTIFY on another way.
            NotifyTarget::Fetch { next_hop } => next_hop,
        };
        let started = self
            .clients
            .start(notify.branch.clone(), bytes.clone(), hop.reliable, target, cx.now.monotonic)
            .is_ok();
        if started {
            log_subscription!(
                Some(notify.subscription),
                cseq = notify.cseq,
                has_state = body.is_some(),
                dispatcher = %dispatcher,
                "Sent a NOTIFY"
            );
            cx.outbox.push(AgentOutput::Send { next_hop: dispatcher, bytes });
        }
        started
    }

    /// Returns whether the NOTIFY in flight is known to take the flow in its route, without reading that route.
    fn has_recorded_way(&self, cx: &Context<'_>, id: SubscriptionId, hop: NextHop) -> bool {
        let is_open = |flow: FlowId| cx.env.ways.has_connection(hop.address, flow.connection());
        !hop.has_proxy || hop.reliable && self.deliveries.in_flight(id).is_some_and(|sent| is_open(sent.flow))
    }

    /// Returns a document as it is, but only what a key shows if its flow carries no more.
    fn fit(&self, cx: &Context<'_>, dialog: &Dialog, mut shown: Arc<Composed>) -> Arc<Composed> {
        if self.sizes.is_brief(|| FlowId::of(dialog), cx.now.monotonic)
            && let Some(document) = dialog.package().without_details(&shown.document)
        {
            Arc::make_mut(&mut shown).document = document;
        }
        shown
    }
}

fn hash_of_domain(subscription: &Subscription) -> u64 {
    let domain = subscription.dialog.presentity().rsplit('@').next().unwrap_or_default();
    placement::hash(domain.as_bytes())
}
