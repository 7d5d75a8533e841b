//! Sends the NOTIFYs of the subscriptions that this node owns and handles their responses (RFC 6665 section 4.2.2).

pub(crate) mod deliveries;
pub(crate) mod disposition;
mod entry_times;
pub(crate) mod lists;
pub(crate) mod next_hop;
mod notify;
pub(crate) mod pacing;
mod partial_documents;
mod reauthorisation;
mod recheck_queue;
mod rules;
mod watcher_info;
mod watchers;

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
use sip::transaction::{ClientOutput, ClientTransactions, Completed};

use crate::agent::pending::Waiting;
use crate::agent::{MetricEvent, Output};
use crate::bound::Bound;
use crate::config::Config;
use crate::context::Context;
use crate::gate::Reader;
use crate::notifier::deliveries::{Deliveries, NextNotify};
use crate::notifier::disposition::Disposition;
use crate::notifier::entry_times::EntryTimes;
use crate::notifier::lists::Lists;
use crate::notifier::next_hop::NextHop;
use crate::notifier::notify::{Notify, entity_tag};
use crate::notifier::pacing::Pacing;
use crate::notifier::pacing::Rates;
use crate::notifier::partial_documents::PartialDocuments;
use crate::requests::subscribe::SubscribeRequest;
use crate::shard::{Dialog, Ended, Presentity, Shard, Subscription, SubscriptionId, has_own_position};
use crate::shard::{Effect, NodeState};
use facts::Fact;
use placement::NodeId;
pub(crate) use recheck_queue::RecheckQueue;
use sip::Instant;

/// The subscriptions that this node owns, and their NOTIFYs.
pub(crate) struct Notifier {
    clients: ClientTransactions<NotifyTarget>,
    deliveries: Deliveries,
    /// The last subscription that a scan has checked, while it runs; see [`Notifier::scan`].
    scan: Option<Option<SubscriptionId>>,
    /// How far the changed rules of a domain have been applied.
    rules_walk: Option<Bounds<SubscriptionId>>,
    rechecks: RecheckQueue,
    lists: Lists,
    pacing: Pacing,
    partials: PartialDocuments,
    entry_times: EntryTimes,
}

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
}

/// Delay before the first NOTIFY of a dialog is repeated after a 481. The NOTIFY may have overtaken the 200; if the
/// 200 was lost, the phone has repeated its SUBSCRIBE (Timer E) by then.
const OVERTAKEN: Duration = Duration::from_secs(1);
/// Subscriptions named in one Delivered command; the rest follows in the next.
const MAX_NAMED: usize = 512;
/// Subscriptions checked in one step of a scan. Few in tests, so that a scan has several steps.
const SCANNED_PER_STEP: usize = if cfg!(feature = "mutants") { 3 } else { 5_000 };

impl Notifier {
    pub fn new(config: &Config) -> Notifier {
        Notifier {
            clients: ClientTransactions::new(config.limits.client_transactions),
            deliveries: Deliveries::default(),
            scan: None,
            rules_walk: None,
            rechecks: RecheckQueue::default(),
            lists: Lists::new(config),
            pacing: Pacing::default(),
            partials: PartialDocuments::default(),
            entry_times: EntryTimes::default(),
        }
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        let scan = self.scan.map(|_| Instant(0));
        [scan, self.clients.poll_timeout(), self.deliveries.next_retry(), self.pacing.next()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Returns the numbers of the owned subscriptions, and of those whose watchers lack the newest state.
    pub fn counts(&self) -> (usize, usize) {
        (self.deliveries.len(), self.deliveries.dirty().len())
    }

    pub fn rechecks(&self) -> &RecheckQueue {
        &self.rechecks
    }

    /// Records the time of an applied entry.
    pub fn note_entry(&mut self, index: u64, stamp: Timestamp) {
        self.entry_times.add(index, stamp);
    }

    /// Sends the NOTIFYs to a dispatcher with a new connection again: those on the old connection may be lost.
    pub fn handle_new_connection(&mut self, next_hop: SocketAddr, now: Instant) {
        self.lists.repeat_all();
        for branch in self.deliveries.retry_all(next_hop, now) {
            self.clients.abandon(&branch);
        }
    }

    /// Handles a command of the notifier that was not committed, or possibly not. Each is safe to propose again.
    pub fn handle_failed(&mut self, cx: &mut Context<'_>, command: &Waiting) {
        match *command {
            Waiting::Delivered => self.deliveries.delivered_failed(),
            Waiting::EndSubscription(id) | Waiting::RaiseEpoch(id) => self.retry_later(cx, id, None),
            Waiting::SetSubscriptionState(id) => self.rechecks.add(id),
            _ => {}
        }
    }

    /// Returns the command that records what has been delivered, so that a new owner, or this node after a restart, finds which
    /// NOTIFYs are missing. If too many are pending to name them all, `upto` stays and only some are named, which is still correct.
    pub fn take_delivered(&mut self, shard: &Shard, node: NodeId) -> Option<v1::Delivered> {
        // What was not scanned yet, or not compared with new rules, may not be delivered.
        if self.scan.is_some() || self.rules_walk.is_some() || !self.deliveries.has_moved() {
            return None;
        }
        let (dirty, unknown) = (self.deliveries.dirty(), NodeState::default());
        let known = shard.node(node).unwrap_or(&unknown);
        let mut now_pending: Vec<_> =
            dirty.difference(&known.pending).map(|id| id.0).take(MAX_NAMED + 1).collect();
        let is_complete = now_pending.len() <= MAX_NAMED;
        now_pending.truncate(MAX_NAMED);
        let upto = if is_complete { shard.position() } else { known.delivered_upto };
        let no_longer_pending = known.pending.difference(dirty).map(|id| id.0).take(MAX_NAMED).collect();
        if is_complete {
            self.deliveries.delivered_proposed();
        }
        Some(v1::Delivered { node: node.0, upto: upto.0, now_pending, no_longer_pending })
    }

    /// Drops a subscription and its NOTIFY in flight, whose CSeq may now be used by another owner.
    fn disown(&mut self, id: SubscriptionId) {
        self.lists.disown(id);
        self.pacing.disown(id);
        self.partials.forget(id);
        if let Some(branch) = self.deliveries.disown(id) {
            self.clients.abandon(&branch);
        }
    }

    /// Returns whether the response belongs to a NOTIFY.
    pub fn handle_response(&mut self, cx: &mut Context<'_>, response: &Message) -> bool {
        let Some(Completed { tag, status, retry_after }) = self.clients.receive(response, cx.now.monotonic)
        else {
            return false;
        };
        let pause = retry_after.map(|seconds| Duration::from_secs(seconds.into()));
        self.handle_notify_result(cx, tag, status, pause);
        true
    }

    pub fn handle_timeout(&mut self, cx: &mut Context<'_>) {
        self.continue_scan(cx);
        self.clients.handle_timeout(cx.now.monotonic);
        self.handle_client_outputs(cx);
        for id in self.deliveries.take_retries(cx.now.monotonic) {
            self.wake(cx, id);
        }
        self.run_pacing(cx);
    }

    /// Does the periodic work; call it ten times per second once this node has booted.
    pub fn tick(&mut self, cx: &mut Context<'_>) {
        self.run_rules(cx);
        self.request_rechecks(cx);
    }

    /// Handles an effect of a command, once this node has booted.
    pub fn handle_effect(&mut self, cx: &mut Context<'_>, effect: &Effect) {
        match *effect {
            Effect::PresentityChanged(ref key) => {
                self.wake_watchers(cx, key);
                self.wake_lists(cx, key);
                self.lists.report_change(key);
                if cx.gate.has_new_sphere(key) {
                    self.handle_rules(cx, key);
                }
            }
            Effect::DocumentChanged(ref key, Fact::Rules | Fact::ResourceLists) => self.handle_rules(cx, key),
            Effect::DocumentChanged(_, Fact::List | Fact::OwnLists | Fact::AddressOf) => self.handle_list(cx),
            Effect::AddressesChanged(ref user) => self.handle_addresses(cx, user),
            Effect::NotifyDue(id) => {
                self.own(cx, id, Position::default());
                if self.deliveries.clear_failures(id) {
                    self.wake(cx, id);
                    self.schedule_recheck(cx, id);
                }
            }
            Effect::SubscriptionStateSet(id) => self.handle_state_set(cx, id),
            Effect::SubscriptionEnded(id) => self.disown(id),
            Effect::SubscriptionMoved { id, to, .. } if to == cx.config.node => self.handle_gained(cx, id),
            Effect::SubscriptionMoved { id, from, .. } if from == cx.config.node => self.disown(id),
            _ => {}
        }
    }

    /// Sends the retransmissions of client transactions and handles their time-outs.
    pub fn handle_client_outputs(&mut self, cx: &mut Context<'_>) {
        while let Some(output) = self.clients.poll_output() {
            match output {
                ClientOutput::Retransmit(bytes, tag) => {
                    let tag = tag.clone();
                    if !cx.now.has_lease() && matches!(tag, NotifyTarget::Subscription { .. }) {
                        continue;
                    }
                    if let Some(next_hop) = self.next_hop_of(cx, tag) {
                        cx.outbox.push(Output::Send { next_hop, bytes });
                    }
                }
                ClientOutput::TimedOut(tag) => self.handle_notify_result(cx, tag, 408, None),
            }
        }
    }

    /// Takes over every subscription owned according to the shard: after a start or a snapshot.
    pub fn scan(&mut self, cx: &mut Context<'_>) {
        self.scan = Some(None);
        self.continue_scan(cx);
    }

    /// Takes over the next subscriptions, a limited number at a time.
    pub fn continue_scan(&mut self, cx: &mut Context<'_>) {
        let (Some(after), me) = (self.scan, cx.config.node) else { return };
        let checked: Vec<_> = cx.shard.subscriptions_after(after).take(SCANNED_PER_STEP).collect();
        let last = checked.last().map(|(id, ..)| *id).filter(|_| checked.len() == SCANNED_PER_STEP);
        let owned: Vec<_> = checked.into_iter().filter(|(_, held, _)| held.owner == me).collect();
        let new = owned.iter().filter(|(id, ..)| !self.deliveries.has(*id));
        self.rechecks.schedule_all(new.map(|(id, held, _)| (*id, held.dialog.watcher())), cx.now.monotonic);
        let due = |(id, held, presentity): (_, &Subscription, _)| {
            (id, cx.shard.due_position_with(held, presentity))
        };
        let owned: BTreeMap<_, _> = owned.into_iter().map(due).collect();
        let begins = after.map_or(Bounds::Unbounded, Bounds::Excluded);
        let held = self.deliveries.ids_from(begins).take_while(|id| last.is_none_or(|last| *id <= last));
        for foreign in held.filter(|id| !owned.contains_key(id)).collect::<Vec<_>>() {
            self.disown(foreign);
        }
        for (id, due) in owned {
            self.take_over(cx, id, due);
        }
        self.scan = last.map(Some);
    }

    /// Handles a subscription that was moved to this manager.
    pub fn handle_gained(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        let ours = self.held(cx, id).filter(|(held, _)| held.owner == cx.config.node);
        let Some(due) = ours.map(|(_, due)| due) else { return self.disown(id) };
        self.schedule_recheck(cx, id);
        self.take_over(cx, id, due);
    }

    /// Owns a subscription, and notifies its watcher unless the previous owner has delivered the newest state.
    fn take_over(&mut self, cx: &mut Context<'_>, id: SubscriptionId, due: Position) {
        let node = cx.shard.node(cx.config.node);
        // What the previous owner has sent of a list is unknown.
        let held = cx.shard.subscription(id).filter(|held| held.ended.is_none());
        let is_list = held.is_some_and(|held| !held.dialog.entries().is_empty());
        let may_be_due = is_list || node.is_none_or(|node| node.may_be_due(id, due));
        self.own(cx, id, if may_be_due { Position::default() } else { due });
        self.wake(cx, id);
        // Rules may have changed while no manager applied them.
        self.apply_rules(cx, id, false);
    }

    pub fn wake_watchers(&mut self, cx: &mut Context<'_>, key: &PresentityKey) {
        let Some(presentity) = cx.shard.presentity(key) else { return };
        for &id in &presentity.watchers {
            let held = || cx.shard.subscription(id);
            self.deliveries.wake_if(id, || Some(cx.shard.due_position_with(held()?, Some(presentity))));
        }
    }

    pub fn wake(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        if let Some((_, due)) = self.held(cx, id) {
            self.deliveries.wake(id, due);
        }
    }

    /// Adds an owned subscription to the deliveries, or drops it if another node owns it.
    pub fn own(&mut self, cx: &mut Context<'_>, id: SubscriptionId, delivered: Position) {
        match cx.shard.subscription(id) {
            Some(held) if held.owner == cx.config.node => {
                let epoch = held.epoch;
                self.lists.own(id, self.entries_of(cx, id));
                if let Some(branch) = self.deliveries.own(id, epoch, delivered) {
                    self.clients.abandon(&branch);
                }
            }
            _ => self.disown(id),
        }
    }

    /// Sends queued NOTIFYs while client transactions are free. Without the lease another node may own the
    /// subscriptions, so the queue waits.
    pub fn send_queued(&mut self, cx: &mut Context<'_>) {
        while cx.now.has_lease() && self.clients.has_room() && !cx.outbox.has_questions() {
            let Some(id) = self.deliveries.next_in_queue() else { return };
            self.notify(cx, id);
        }
        if cx.now.has_lease() && !self.clients.has_room() && self.deliveries.is_queued() {
            cx.outbox.note_full(Bound::ClientTransactions);
        }
    }

    fn notify(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        let is_list = self.lists.has(id);
        if is_list {
            self.authorise_entries(cx, id);
            if cx.outbox.has_questions() {
                // Cached answers are in the first NOTIFY.
                return self.deliveries.compare_again(id);
            }
        }
        let ours = cx.shard.watch(id).filter(|(held, _)| held.owner == cx.config.node);
        let Some((held, presentity)) = ours else { return self.disown(id) };

        let rates = Some(held.dialog.rates()).filter(|rates| !rates.is_empty() && held.ended.is_none());
        let rates = rates.map(Rates::recorded);
        // The answer to a request of the watcher does not wait.
        let may_wait = rates.filter(|_| self.deliveries.has_since(id, held.asked_at));
        if may_wait.is_some_and(|rates| self.pacing.holds(id, rates, cx.now.monotonic)) {
            return;
        }
        let due = self.due_position(cx, id, &held, presentity);
        // A lamp shows little of the state that it shares with `presence`, and rules may hide a change.
        let event = held.dialog.event();
        let is_lamp = event != package::PRESENCE && !has_own_position(event);
        let is_compared = is_lamp || cx.shard.may_have_rules(presentity);
        let shown = (held.may_see_state() && !is_list).then(|| shown(cx, &held.dialog));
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
        let branch = cx.outbox.next_branch();
        let Some(turn) = self.deliveries.start(id, due, document, &branch) else { return };
        let (cseq, hop) = match turn {
            NextNotify::Send { cseq, hop } => (cseq, hop),
            NextNotify::EpochUsedUp => {
                let epoch = held.epoch;
                return self.raise_epoch(cx, id, epoch);
            }
            // The watcher gets a 481 at its next refresh and subscribes again.
            NextNotify::DialogUsedUp => return self.propose_end(cx, id, held.epoch),
        };
        let Some(hop) = hop.or_else(|| self.learn_next_hop(id, &held.dialog)) else {
            return self.retry_later(cx, id, None);
        };
        let shown = match is_list && held.may_see_state() {
            true => Some(Arc::new(self.compose_list(cx, id, &held.dialog, cseq))),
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
            now: cx.now.log,
            branch: &branch,
            dialog: &held.dialog,
            tag: shown.as_ref().map_or(0, |shown| shown.hash),
        };
        if !self.send_notify(cx, &notify, shown, hop, tag) {
            return self.retry_later(cx, id, None);
        }
        rates.into_iter().for_each(|rates| self.pacing.sent(id, rates, cx.now.monotonic));
        if let Some(changed_at) = changed_at {
            let delay = cx.now.log.0.saturating_sub(changed_at.0);
            cx.outbox.push(Output::Metric(MetricEvent::ChangeNotified(Duration::from_millis(delay))));
            cx.outbox.trace_notify(due, delay);
        }
    }

    fn learn_next_hop(&mut self, id: SubscriptionId, dialog: &Dialog) -> Option<NextHop> {
        let hop = NextHop::of(dialog)?;
        self.deliveries.set_next_hop(id, hop);
        Some(hop)
    }

    /// Sends the only NOTIFY of a fetch (RFC 6665 section 4.4.3). It has no state if the watcher needs approval.
    pub fn notify_once(&mut self, cx: &mut Context<'_>, dialog: &Dialog) {
        let Some(hop) = NextHop::of(dialog) else { return };
        let branch = cx.outbox.next_branch();
        let pending = dialog.numbers.standing == v1::Standing::Pending;
        let ended = Some(if pending { "giveup" } else { "timeout" });
        let (expires_at, now_log) = (Timestamp::default(), cx.now.log);
        let notify =
            Notify { cseq: 1, ended, pending, expires_at, now: now_log, branch: &branch, dialog, tag: 0 };
        let shown = (!pending && dialog.entries().is_empty()).then(|| shown(cx, dialog));
        self.send_notify(cx, &notify, shown, hop, NotifyTarget::Fetch { next_hop: hop.address });
    }

    /// Returns whether the NOTIFY was sent. `shown` is the state, `None` if the watcher may not see it.
    fn send_notify(
        &mut self,
        cx: &mut Context<'_>,
        notify: &Notify<'_>,
        shown: Option<Arc<Composed>>,
        hop: NextHop,
        tag: NotifyTarget,
    ) -> bool {
        let bytes = notify.write(&cx.config.sent_by, &cx.keys.flow, shown.as_deref());
        let branch = notify.branch.clone();
        let started = self.clients.start(branch, bytes.clone(), hop.reliable, tag, cx.now.monotonic).is_ok();
        if started {
            cx.outbox.push(Output::Send { next_hop: hop.address, bytes });
        }
        started
    }

    fn handle_notify_result(
        &mut self,
        cx: &mut Context<'_>,
        tag: NotifyTarget,
        status: u16,
        pause: Option<Duration>,
    ) {
        let disposition = Disposition::of(status, pause.is_some());
        cx.outbox.push(Output::Metric(MetricEvent::NotifyDone(disposition)));
        let NotifyTarget::Subscription { id, epoch } = tag else { return };
        let Some((held, due)) = self.held(cx, id).filter(|(held, _)| held.epoch == epoch) else { return };
        let has_ended = held.ended.is_some();
        if disposition != Disposition::Delivered {
            self.lists.repeat(id);
            self.partials.forget(id);
        }
        let unreachable =
            |deliveries: &mut Deliveries, pause| deliveries.unreachable(id, due, pause, cx.now.monotonic);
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
            Disposition::Offline if cx.config.settings.end_on_timeout => true,
            Disposition::Offline | Disposition::Failed => {
                match status == 500 && pause.is_none() && self.deliveries.skips_epoch(id) {
                    // The new epoch is followed by a NOTIFY.
                    true => self.raise_epoch(cx, id, epoch),
                    false => self.retry_later(cx, id, pause),
                }
                false
            }
        };
        self.deliveries.note_failure(id, status);
        if ends {
            self.propose_end(cx, id, epoch);
        }
    }

    /// Returns the position of the present state if the watcher has it: its request quotes the entity-tag of the document
    /// (RFC 5839).
    pub fn known_state(&mut self, cx: &mut Context<'_>, subscribe: &SubscribeRequest) -> Option<Position> {
        let quoted = subscribe.known_tag.as_deref()?;
        let held = cx.shard.subscription_of(&subscribe.local_tag)?.clone();
        if held.ended.is_some() || held.is_pending() || subscribe.expires == 0 || subscribe.is_list() {
            return None;
        }
        let dialog = &held.dialog;
        let presentity = cx.shard.presentity_of(dialog.presentity());
        let shown = shown(cx, dialog);
        let is_known = quoted == "*" || shown.hash != 0 && quoted == entity_tag(shown.hash);
        is_known.then(|| cx.shard.due_position_with(&held, presentity))
    }

    fn raise_epoch(&mut self, cx: &mut Context<'_>, id: SubscriptionId, epoch: u32) {
        cx.outbox.propose(Waiting::RaiseEpoch(id), Kind::RaiseEpoch(v1::RaiseEpoch { id: id.0, epoch }));
    }

    fn propose_end(&mut self, cx: &mut Context<'_>, id: SubscriptionId, epoch: u32) {
        let end = v1::EndSubscription { id: id.0, epoch };
        cx.outbox.propose(Waiting::EndSubscription(id), Kind::EndSubscription(end));
    }

    /// Schedules a retry. A failed send alone never ends a subscription.
    pub fn retry_later(&mut self, cx: &mut Context<'_>, id: SubscriptionId, pause: Option<Duration>) {
        let Some((_, due)) = self.held(cx, id) else { return };
        self.deliveries.failed(id, due, pause, cx.now.monotonic);
    }

    /// Returns a subscription and the position that its next NOTIFY must cover.
    fn held<'a>(&self, cx: &Context<'a>, id: SubscriptionId) -> Option<(&'a Subscription, Position)> {
        let (held, presentity) = cx.shard.watch(id)?;
        Some((held, self.due_position(cx, id, held, presentity)))
    }

    fn due_position(
        &self,
        cx: &Context<'_>,
        id: SubscriptionId,
        held: &Subscription,
        presentity: Option<&Presentity>,
    ) -> Position {
        let due = cx.shard.due_position_with(held, presentity);
        // Nothing follows the end of a subscription.
        if held.ended.is_none() { due.max(self.lists.newest(id)) } else { due }
    }

    fn next_hop_of(&self, cx: &Context<'_>, tag: NotifyTarget) -> Option<SocketAddr> {
        match tag {
            NotifyTarget::Subscription { id, .. } => {
                Some(NextHop::of(&cx.shard.subscription(id)?.dialog)?.address)
            }
            NotifyTarget::Fetch { next_hop } => Some(next_hop),
        }
    }
}

/// Returns the document for the watcher of this dialog.
fn shown(cx: &mut Context<'_>, dialog: &Dialog) -> Arc<Composed> {
    let package = dialog.package();
    if package.reports_on.is_some() {
        return Arc::new(watcher_info::compose(cx, dialog));
    }
    let shown = cx.gate.show(Reader::User(dialog.watcher()), dialog.presentity(), package);
    let entity = || PresentityKey::restored(dialog.presentity()).uri();
    package.render(dialog.accept(), entity, &shown).map_or(shown, Arc::new)
}
