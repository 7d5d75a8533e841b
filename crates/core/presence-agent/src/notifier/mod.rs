//! Sends the NOTIFYs of the subscriptions that this node owns and handles their responses (RFC 6665 section 4.2.2).

pub(crate) mod deliveries;
pub(crate) mod disposition;
pub(crate) mod documents;
pub(crate) mod entry_times;
pub(crate) mod lists;
pub(crate) mod messages;
pub(crate) mod next_hop;
mod notify;
pub(crate) mod ownership;
pub(crate) mod pacing;
pub(crate) mod partial_documents;
pub(crate) mod rules;
mod watcher_info;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Bound as Bounds;
use std::sync::Arc;
use std::time::Duration;

use placement::PresentityKey;
use presence::compositor::Composed;
use presence::format::partial;
use presence::package;
use presence::position::Position;
use presence::time::Timestamp;
use proto::v1;
use proto::v1::command::Kind;
use sip::Message;
use sip::transaction::{ClientOutput, Completed};

use crate::agent::pending::Waiting;
use crate::agent::{Agent, LinkId, MetricEvent, Now, Output};
use crate::bound::Bound;
use crate::notifier::deliveries::{Deliveries, NextNotify};
use crate::notifier::disposition::Disposition;
use crate::notifier::documents::Documents;
use crate::notifier::next_hop::NextHop;
use crate::notifier::notify::{Notify, entity_tag};
use crate::notifier::pacing::Rates;
use crate::notifier::rules::Rules;
use crate::requests::subscribe::SubscribeRequest;
use crate::shard::{Dialog, Ended, Presentity, Shard, Subscription, SubscriptionId, has_own_position};

/// The request that a client transaction carries.
#[derive(Clone, Debug)]
pub(crate) enum NotifyTarget {
    Subscription {
        id: SubscriptionId,
        epoch: u32,
    },
    /// The only NOTIFY of a fetch. Its response has no effect.
    Fetch {
        next_hop: SocketAddr,
    },
    /// A kept message; `name` is that of its document.
    Message {
        user: PresentityKey,
        name: String,
        next_hop: SocketAddr,
    },
}

/// Delay before the first NOTIFY of a dialog is repeated after a 481. The NOTIFY may have overtaken the 200; if the
/// 200 was lost, the phone has repeated its SUBSCRIBE (Timer E) by then.
const OVERTAKEN: Duration = Duration::from_secs(1);
/// Subscriptions checked in one step of a scan. Few in tests, so that a scan has several steps.
const SCANNED_PER_STEP: usize = if cfg!(feature = "mutants") { 3 } else { 5_000 };

impl Agent {
    pub fn handle_response(&mut self, response: &Message, now: Now) {
        if let Some(Completed { tag, status, retry_after }) = self.clients.receive(response, now.monotonic) {
            let pause = retry_after.map(|seconds| Duration::from_secs(seconds.into()));
            self.handle_notify_result(tag, status, pause, now);
            self.send_queued(now);
        } else {
            self.calls.receive(response, now.monotonic);
        }
    }

    /// Sends the retransmissions of client transactions and handles their time-outs.
    pub(crate) fn handle_client_outputs(&mut self, now: Now) {
        while let Some(output) = self.clients.poll_output() {
            match output {
                ClientOutput::Retransmit(bytes, tag) => {
                    let tag = tag.clone();
                    if !now.has_lease() && matches!(tag, NotifyTarget::Subscription { .. }) {
                        continue;
                    }
                    if let Some(next_hop) = self.next_hop_of(tag) {
                        self.outputs.push_back(Output::Send { next_hop, bytes });
                    }
                }
                ClientOutput::TimedOut(tag) => self.handle_notify_result(tag, 408, None, now),
            }
        }
    }

    /// Takes over every subscription owned according to the shard: after a start or a snapshot.
    pub(crate) fn scan(&mut self, now: Now) {
        self.scan = Some(None);
        self.continue_scan(now);
    }

    pub(crate) fn is_scanning(&self) -> bool {
        self.scan.is_some()
    }

    /// Takes over the next subscriptions, a limited number at a time.
    pub(crate) fn continue_scan(&mut self, now: Now) {
        let (Some(after), me) = (self.scan, self.config.node) else { return };
        let checked: Vec<_> = self.shard.subscriptions_after(after).take(SCANNED_PER_STEP).collect();
        let last = checked.last().map(|(id, ..)| *id).filter(|_| checked.len() == SCANNED_PER_STEP);
        let owned: Vec<_> = checked.into_iter().filter(|(_, held, _)| held.owner == me).collect();
        let new = owned.iter().filter(|(id, ..)| !self.deliveries.has(*id));
        self.rechecks.schedule_all(new.map(|(id, held, _)| (*id, held.dialog.watcher())), now.monotonic);
        let due = |(id, held, presentity): (_, &Subscription, _)| {
            (id, self.shard.due_position_with(held, presentity))
        };
        let owned: BTreeMap<_, _> = owned.into_iter().map(due).collect();
        let begins = after.map_or(Bounds::Unbounded, Bounds::Excluded);
        let held = self.deliveries.ids_from(begins).take_while(|id| last.is_none_or(|last| *id <= last));
        for foreign in held.filter(|id| !owned.contains_key(id)).collect::<Vec<_>>() {
            self.disown(foreign);
        }
        for (id, due) in owned {
            self.take_over(id, due, now);
        }
        self.scan = last.map(Some);
    }

    /// Handles a subscription that was moved to this manager.
    pub(crate) fn handle_gained(&mut self, id: SubscriptionId, now: Now) {
        let ours = self.held(id).filter(|(held, _)| held.owner == self.config.node);
        let Some(due) = ours.map(|(_, due)| due) else { return self.disown(id) };
        self.schedule_recheck(id, now);
        self.take_over(id, due, now);
    }

    /// Owns a subscription, and notifies its watcher unless the previous owner has delivered the newest state.
    fn take_over(&mut self, id: SubscriptionId, due: Position, now: Now) {
        let node = self.shard.node(self.config.node);
        // What the previous owner has sent of a list is unknown.
        let held = self.shard.subscription(id).filter(|held| held.ended.is_none());
        let is_list = held.is_some_and(|held| !held.dialog.entries().is_empty());
        let may_be_due = is_list || node.is_none_or(|node| node.may_be_due(id, due));
        self.own(id, if may_be_due { Position::default() } else { due });
        self.wake(id);
        // Rules may have changed while no manager applied them.
        self.apply_rules(id, false, now);
    }

    /// Takes the internal addresses of the connected dispatchers and their connections. NOTIFYs to a dispatcher
    /// with a new connection are sent again: those on the old connection may be lost.
    pub fn handle_dispatchers(&mut self, reached: BTreeMap<SocketAddr, LinkId>, now: Now) {
        for (next_hop, link) in &reached {
            if self.ownership.reached.get(next_hop) == Some(link) {
                continue;
            }
            self.lists.repeat_all();
            for branch in self.deliveries.retry_all(*next_hop, now.monotonic) {
                self.clients.abandon(&branch);
            }
        }
        self.ownership.set_reached(reached, now.monotonic);
    }

    pub(crate) fn wake_watchers(&mut self, key: &PresentityKey) {
        let Some(presentity) = self.shard.presentity(key) else { return };
        for &id in &presentity.watchers {
            let held = || self.shard.subscription(id);
            self.deliveries.wake_if(id, || Some(self.shard.due_position_with(held()?, Some(presentity))));
        }
    }

    /// Drops a subscription and its NOTIFY in flight, whose CSeq may now be used by another owner.
    pub(crate) fn disown(&mut self, id: SubscriptionId) {
        self.lists.disown(id);
        self.pacing.disown(id);
        self.partials.forget(id);
        if let Some(branch) = self.deliveries.disown(id) {
            self.clients.abandon(&branch);
        }
    }

    pub(crate) fn wake(&mut self, id: SubscriptionId) {
        if let Some((_, due)) = self.held(id) {
            self.deliveries.wake(id, due);
        }
    }

    /// Adds an owned subscription to the deliveries, or drops it if another node owns it.
    pub(crate) fn own(&mut self, id: SubscriptionId, delivered: Position) {
        match self.shard.subscription(id) {
            Some(held) if held.owner == self.config.node => {
                let epoch = held.epoch;
                self.lists.own(id, self.entries_of(id));
                if let Some(branch) = self.deliveries.own(id, epoch, delivered) {
                    self.clients.abandon(&branch);
                }
            }
            _ => self.disown(id),
        }
    }

    /// Sends queued NOTIFYs while client transactions are free. Without the lease another node may own the
    /// subscriptions, so the queue waits.
    pub(crate) fn send_queued(&mut self, now: Now) {
        while now.has_lease() && self.clients.has_room() {
            let Some(id) = self.deliveries.next_in_queue() else { return };
            self.notify(id, now);
        }
        if now.has_lease() && self.deliveries.is_queued() {
            self.note_full(Bound::ClientTransactions);
        }
    }

    fn notify(&mut self, id: SubscriptionId, now: Now) {
        let is_list = self.lists.has(id);
        if is_list {
            self.authorise_entries(id, now);
        }
        let ours = self.shard.watch(id).filter(|(held, _)| held.owner == self.config.node);
        let Some((held, presentity)) = ours else { return self.disown(id) };
        let held = held.clone();
        let rates = Some(held.dialog.rates()).filter(|rates| !rates.is_empty() && held.ended.is_none());
        let rates = rates.map(Rates::recorded);
        // The answer to a request of the watcher does not wait.
        let may_wait = rates.filter(|_| self.deliveries.has_since(id, held.asked_at));
        if may_wait.is_some_and(|rates| self.pacing.holds(id, rates, now.monotonic)) {
            return;
        }
        let due = self.due_position(id, &held, presentity);
        // A lamp shows little of the state that it shares with `presence`, and rules may hide a change.
        let event = held.dialog.event();
        let is_lamp = event != package::PRESENCE && !has_own_position(event);
        let is_compared = is_lamp || rules::has_rules(&self.shard, presentity);
        let shown = (held.may_see_state() && !is_list).then(|| {
            shown(&self.shard, &mut self.rules, &mut self.documents, &held.dialog, presentity, now.log)
        });
        let compared = shown.as_ref().filter(|_| is_compared && held.ended.is_none());
        let document = compared.map(|shown| match shown.hash {
            0 => placement::hash(&shown.document),
            hash => hash,
        });
        if document.is_some_and(|document| self.deliveries.skip_unchanged(id, due, held.asked_at, document)) {
            return;
        }
        let changed_at =
            presentity.filter(|presentity| presentity.position == due && self.deliveries.is_current(id));
        let changed_at = changed_at.and_then(|presentity| self.entry_times.of(presentity.position));
        let branch = self.branches.next();
        let Some(turn) = self.deliveries.start(id, due, document, &branch) else { return };
        let (cseq, hop) = match turn {
            NextNotify::Send { cseq, hop } => (cseq, hop),
            NextNotify::EpochUsedUp => {
                let epoch = held.epoch;
                return self.raise_epoch(id, epoch);
            }
            // The watcher gets a 481 at its next refresh and subscribes again.
            NextNotify::DialogUsedUp => return self.propose_end(id, held.epoch),
        };
        let Some(hop) = hop.or_else(|| self.learn_next_hop(id, &held.dialog)) else {
            return self.retry_later(id, None, now);
        };
        let shown = match is_list && held.may_see_state() {
            true => Some(Arc::new(self.compose_list(id, &held.dialog, cseq, now))),
            false => shown,
        };
        let shown = match held.dialog.accept() {
            partial::CONTENT_TYPE => shown.map(|shown| self.partials.compose(id, held.epoch, &shown)),
            _ => shown,
        };
        let tag = NotifyTarget::Subscription { id, epoch: held.epoch };
        let notify = Notify {
            cseq,
            ended: held.ended.map(Ended::as_str),
            pending: held.is_pending(),
            expires_at: held.expires_at,
            now: now.log,
            branch: &branch,
            dialog: &held.dialog,
            tag: shown.as_ref().map_or(0, |shown| shown.hash),
        };
        if !self.send_notify(&notify, shown, hop, tag, now) {
            return self.retry_later(id, None, now);
        }
        rates.into_iter().for_each(|rates| self.pacing.sent(id, rates, now.monotonic));
        if let Some(changed_at) = changed_at {
            let delay = now.log.0.saturating_sub(changed_at.0);
            self.outputs.push_back(Output::Metric(MetricEvent::ChangeNotified(Duration::from_millis(delay))));
            self.trace_notify(due, delay);
        }
    }

    fn learn_next_hop(&mut self, id: SubscriptionId, dialog: &Dialog) -> Option<NextHop> {
        let hop = NextHop::of(dialog)?;
        self.deliveries.set_next_hop(id, hop);
        Some(hop)
    }

    /// Sends the only NOTIFY of a fetch (RFC 6665 section 4.4.3). It has no state if the watcher needs approval.
    pub(crate) fn notify_once(&mut self, dialog: &Dialog, now: Now) {
        let Some(hop) = NextHop::of(dialog) else { return };
        let branch = self.branches.next();
        let pending = dialog.numbers.standing == v1::Standing::Pending;
        let ended = Some(if pending { "giveup" } else { "timeout" });
        let (expires_at, now_log) = (Timestamp::default(), now.log);
        let notify =
            Notify { cseq: 1, ended, pending, expires_at, now: now_log, branch: &branch, dialog, tag: 0 };
        let presentity = self.shard.presentity_of(dialog.presentity());
        let shown = (!pending && dialog.entries().is_empty())
            .then(|| shown(&self.shard, &mut self.rules, &mut self.documents, dialog, presentity, now.log));
        self.send_notify(&notify, shown, hop, NotifyTarget::Fetch { next_hop: hop.address }, now);
    }

    /// Returns whether the NOTIFY was sent. `shown` is the state, `None` if the watcher may not see it.
    fn send_notify(
        &mut self,
        notify: &Notify<'_>,
        shown: Option<Arc<Composed>>,
        hop: NextHop,
        tag: NotifyTarget,
        now: Now,
    ) -> bool {
        let bytes = notify.write(&self.config.sent_by, &self.flow_key, shown.as_deref());
        let branch = notify.branch.clone();
        let started = self.clients.start(branch, bytes.clone(), hop.reliable, tag, now.monotonic).is_ok();
        if started {
            self.outputs.push_back(Output::Send { next_hop: hop.address, bytes });
        }
        started
    }

    fn handle_notify_result(&mut self, tag: NotifyTarget, status: u16, pause: Option<Duration>, now: Now) {
        if let NotifyTarget::Message { user, name, .. } = tag {
            return self.handle_message_result(&user, name, status, now);
        }
        let disposition = Disposition::of(status, pause.is_some());
        self.outputs.push_back(Output::Metric(MetricEvent::NotifyDone(disposition)));
        let NotifyTarget::Subscription { id, epoch } = tag else { return };
        let Some((held, due)) = self.held(id).filter(|(held, _)| held.epoch == epoch) else { return };
        let has_ended = held.ended.is_some();
        if disposition != Disposition::Delivered {
            self.lists.repeat(id);
            self.partials.forget(id);
        }
        let unreachable =
            |deliveries: &mut Deliveries, pause| deliveries.unreachable(id, due, pause, now.monotonic);
        let ends = match disposition {
            Disposition::Delivered => {
                self.deliveries.delivered(id, due);
                if self.lists.has_more(id) {
                    self.deliveries.repeat(id, due);
                }
                return;
            }
            Disposition::Unknown if !has_ended && self.deliveries.is_first(id) => {
                unreachable(&mut self.deliveries, OVERTAKEN)
            }
            Disposition::Unknown | Disposition::Unsupported => true,
            Disposition::Unreachable => unreachable(&mut self.deliveries, Deliveries::FIRST_RETRY),
            Disposition::Offline if self.config.end_on_timeout => true,
            Disposition::Offline | Disposition::Failed => {
                match status == 500 && pause.is_none() && self.deliveries.skips_epoch(id) {
                    // The new epoch is followed by a NOTIFY.
                    true => self.raise_epoch(id, epoch),
                    false => self.retry_later(id, pause, now),
                }
                false
            }
        };
        self.deliveries.note_failure(id, status);
        if ends {
            self.propose_end(id, epoch);
        }
    }

    /// Returns the position of the present state if the watcher has it: its request quotes the entity-tag of the document
    /// (RFC 5839).
    pub(crate) fn known_state(&mut self, subscribe: &SubscribeRequest) -> Option<Position> {
        let quoted = subscribe.known_tag.as_deref()?;
        let held = self.shard.subscription_of(&subscribe.local_tag)?.clone();
        if held.ended.is_some() || held.is_pending() || subscribe.expires == 0 || subscribe.is_list() {
            return None;
        }
        let (dialog, now) = (&held.dialog, self.shard.stamp());
        let presentity = self.shard.presentity_of(dialog.presentity());
        let shown = shown(&self.shard, &mut self.rules, &mut self.documents, dialog, presentity, now);
        let is_known = quoted == "*" || shown.hash != 0 && quoted == entity_tag(shown.hash);
        is_known.then(|| self.shard.due_position_with(&held, presentity))
    }

    fn raise_epoch(&mut self, id: SubscriptionId, epoch: u32) {
        self.propose(Waiting::RaiseEpoch(id), Kind::RaiseEpoch(v1::RaiseEpoch { id: id.0, epoch }));
    }

    fn propose_end(&mut self, id: SubscriptionId, epoch: u32) {
        let end = v1::EndSubscription { id: id.0, epoch };
        self.propose(Waiting::EndSubscription(id), Kind::EndSubscription(end));
    }

    /// Schedules a retry. A failed send alone never ends a subscription.
    pub(crate) fn retry_later(&mut self, id: SubscriptionId, pause: Option<Duration>, now: Now) {
        let Some((_, due)) = self.held(id) else { return };
        self.deliveries.failed(id, due, pause, now.monotonic);
    }

    /// Returns a subscription and the position that its next NOTIFY must cover.
    fn held(&self, id: SubscriptionId) -> Option<(&Subscription, Position)> {
        let (held, presentity) = self.shard.watch(id)?;
        Some((held, self.due_position(id, held, presentity)))
    }

    fn due_position(
        &self,
        id: SubscriptionId,
        held: &Subscription,
        presentity: Option<&Presentity>,
    ) -> Position {
        let due = self.shard.due_position_with(held, presentity);
        // Nothing follows the end of a subscription.
        if held.ended.is_none() { due.max(self.lists.newest(id)) } else { due }
    }

    fn next_hop_of(&self, tag: NotifyTarget) -> Option<SocketAddr> {
        match tag {
            NotifyTarget::Subscription { id, .. } => {
                Some(NextHop::of(&self.shard.subscription(id)?.dialog)?.address)
            }
            NotifyTarget::Fetch { next_hop } | NotifyTarget::Message { next_hop, .. } => Some(next_hop),
        }
    }
}

/// Returns the document for the watcher of this dialog.
fn shown(
    shard: &Shard,
    rules: &mut Rules,
    documents: &mut Documents,
    dialog: &Dialog,
    presentity: Option<&Presentity>,
    now: Timestamp,
) -> Arc<Composed> {
    // Only a newer build has recorded a package that this one does not know, and then this one does not start.
    let package = package::find(dialog.event()).unwrap_or(package::presence());
    if package.reports_on.is_some() {
        return Arc::new(watcher_info::compose(shard, rules, dialog, package, now));
    }
    let (watcher, key) = (dialog.watcher(), dialog.presentity());
    let permit = rules.permit(shard, watcher, key, now);
    let sight = rules::sight(permit.as_ref());
    let shown = documents.shown_to(watcher, key, package, presentity, sight, now);
    let entity = || PresentityKey::restored(dialog.presentity()).uri();
    match package.render(dialog.accept(), entity, &shown) {
        Some(in_form) => Arc::new(in_form),
        None => shown,
    }
}
