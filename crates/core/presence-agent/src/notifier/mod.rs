//! Sends the NOTIFYs of the subscriptions that this node owns and handles their responses (RFC 6665 section 4.2.2).

pub(crate) mod deliveries;
mod entry_times;
mod feature_keys;
mod flow_signs;
mod flows;
mod leftovers;
pub(crate) mod lists;
pub(crate) mod notify;
mod old_flows;
pub(crate) mod pacing;
mod partial_documents;
mod peers;
mod reauthorisation;
mod recheck_queue;
mod rules;
mod send_queue;
mod sending;
mod size_signs;
mod takeover_queue;
#[cfg(test)]
mod takeover_tests;
mod watch;
mod watchers;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Bound as Bounds;
use std::sync::Arc;
use std::time::Duration;

use crate::mutants::{Mutant, broken};
use crate::requests::subscribe::Condition;
use crate::subscription_log::log_subscription;
use crate::values::disposition::Disposition;
use crate::values::next_hop::NextHop;
use crate::values::proxy_ways::proxy_route;
use deliveries::Deliveries;
use document_kinds::DocumentKind;
use entry_times::EntryTimes;
use feature_keys::FeatureKeys;
use flow_signs::WantedProbes;
use flows::SizeLimits;
use lists::{Lists, News};
use old_flows::OldFlows;
use pacing::Pacing;
use partial_documents::PartialDocuments;
use peers::PeerWatches;
use placement::{NodeId, PresentityKey};
use presence::format::partial;
use presence::position::Position;
use presence::time::Timestamp;
use proto::v1;
use proto::v1::command::Kind;
pub(crate) use recheck_queue::{OpenRechecks, RecheckQueue};
use rules::RulesWalk;
use sip::control::BUSY_CONNECTION;
use sip::transaction::{ClientOutput, ClientTransactions, Completed};
use sip::{Instant, Message};
use size_signs::SizeChecks;
use takeover_queue::Repeat;
pub(crate) use watchers::ListWatchers;

use crate::context::pending::Waiting;
use crate::context::{AgentOutput, Context, MetricEvent};
use crate::environment::Environment;
use crate::shard::{Dialog, Effect, NodeState, Shard, Subscription, SubscriptionId};

/// The subscriptions that this node owns, and their NOTIFYs.
pub(crate) struct Notifier {
    clients: ClientTransactions<NotifyTarget>,
    /// See [`crate::Agent::allow_notifies`].
    allowance: usize,
    deliveries: Deliveries,
    sizes: SizeLimits,
    size_checks: SizeChecks,
    probes: WantedProbes,
    /// The subscriptions that are being checked; see [`leftovers`].
    leftovers: BTreeSet<SubscriptionId>,
    old_flows: OldFlows,
    /// The last subscription that a scan has checked, while it runs; see [`Notifier::scan`].
    scan: Option<Option<SubscriptionId>>,
    /// The subscriptions that the scan takes out of turn, because their watchers may wait for a NOTIFY.
    scanned_first: BTreeSet<SubscriptionId>,
    rules_walk: RulesWalk,
    pub rechecks: RecheckQueue,
    /// The rechecks that may still begin during this input.
    recheck_steps: usize,
    /// The lists; public for the answers of billing and the messages of other groups.
    pub lists: Lists,
    /// The watches at other presence services; public for their NOTIFYs.
    pub peers: PeerWatches,
    /// The fetches of lists that wait for the state of their watches.
    fetches: BTreeMap<SubscriptionId, Arc<Subscription>>,
    /// The conditions of requests whose NOTIFYs are still to be sent.
    conditions: BTreeMap<SubscriptionId, Condition>,
    pacing: Pacing,
    partials: PartialDocuments,
    feature_keys: FeatureKeys,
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

/// Delay before a NOTIFY is repeated after a 481 that is in doubt. The NOTIFY may have overtaken the 200; if the
/// 200 was lost, the phone has repeated its SUBSCRIBE (Timer E) by then.
const RETRY_AFTER_FIRST_481: Duration = Duration::from_secs(1);
/// Subscriptions named in one Delivered command; the rest follows in the next.
const MAX_NAMED: usize = 512;
/// Subscriptions checked in one step of a scan, which takes about a millisecond. A step follows each batch of inputs, so a change waits for
/// many steps on its way to a watcher. Few in tests, so that a scan has several steps.
const SCANNED_PER_STEP: usize = if mutants::SIMULATED {
    3
} else if cfg!(test) {
    20
} else {
    500
};

impl Notifier {
    pub fn new(env: &Environment, now: Instant) -> Notifier {
        Notifier {
            clients: ClientTransactions::new(env.config.limits.client_transactions),
            allowance: usize::MAX,
            deliveries: Deliveries::default(),
            sizes: SizeLimits::default(),
            size_checks: SizeChecks::default(),
            probes: WantedProbes::default(),
            leftovers: BTreeSet::new(),
            old_flows: OldFlows::default(),
            scan: None,
            scanned_first: BTreeSet::new(),
            rules_walk: RulesWalk::default(),
            rechecks: RecheckQueue::new(now),
            recheck_steps: 0,
            lists: Lists::new(env),
            peers: PeerWatches::new(&env.config),
            fetches: BTreeMap::new(),
            conditions: BTreeMap::new(),
            pacing: Pacing::default(),
            partials: PartialDocuments::new(),
            feature_keys: FeatureKeys::default(),
            entry_times: EntryTimes::default(),
        }
    }

    /// For `input_delay` see [`Self::handle_timeout`].
    pub fn poll_timeout(&self, input_delay: Duration) -> Option<Instant> {
        let scan = self.scan.map(|_| Instant(0));
        let clients = self.clients.poll_timeout().map(|at| at + input_delay);
        let sizes = self.size_checks.poll_timeout();
        [scan, clients, self.deliveries.poll_timeout(), self.pacing.next(), sizes].into_iter().flatten().min()
    }

    pub fn allowance(&self) -> usize {
        self.allowance
    }

    pub fn set_allowance(&mut self, cx: &mut Context<'_>, notifies: usize, lagging: BTreeSet<SocketAddr>) {
        self.allowance = notifies;
        self.deliveries.set_lagging(lagging);
        self.handle_client_outputs(cx);
    }

    /// Returns the numbers of the owned subscriptions, and of those whose watchers lack the newest state.
    pub fn counts(&self) -> (usize, usize) {
        (self.deliveries.len(), self.deliveries.dirty().len().saturating_sub(self.deliveries.count_slow()))
    }

    /// Returns the age of the oldest NOTIFY that waits for the lease, a dispatcher or a free transaction.
    pub fn due_notify(&self, now: Instant) -> Duration {
        self.deliveries.waits_since().map_or(Duration::ZERO, |since| now - since)
    }

    pub fn closed_flows(&self) -> usize {
        self.deliveries.closed.len()
    }

    pub fn lost_phones(&self, now: Instant) -> BTreeMap<SocketAddr, BTreeSet<u32>> {
        self.deliveries.closed.lost_phones(now)
    }

    /// Records the time of an applied entry.
    pub fn note_entry(&mut self, index: u64, stamp: Timestamp) {
        self.entry_times.add(index, stamp);
    }

    /// Sends the NOTIFYs to a dispatcher with a new connection again: those on the old connection may be lost.
    pub fn handle_new_connection(&mut self, next_hop: SocketAddr, now: Instant) {
        for branch in self.deliveries.retry_all(next_hop, now) {
            self.clients.abandon(&branch);
        }
    }

    /// Handles a command of the notifier that was not committed, or possibly not. Each is safe to propose again.
    pub fn handle_failed(&mut self, cx: &mut Context<'_>, command: &Waiting) {
        match *command {
            Waiting::Delivered => self.deliveries.delivered_failed(),
            Waiting::EndSubscription(id) | Waiting::RaiseEpoch(id) => self.retry_later(cx, id, None),
            Waiting::SetSubscriptionState(id) => self.recheck_later(cx, id),
            _ => {}
        }
    }

    /// Returns the command that records what has been delivered, so that a new owner, or this node after a restart, finds which
    /// NOTIFYs are missing. If too many are pending to name them all, `upto` stays and only some are named, which is still correct.
    pub fn take_delivered(&mut self, cx: &Context<'_>) -> Option<v1::Delivered> {
        // Record nothing during a scan or a walk for new rules. Subscriptions that these have not reached are not marked as
        // dirty yet, so the command would claim their NOTIFYs as delivered, and a new owner would omit them.
        if self.scan.is_some() || self.rules_walk.is_running() || !self.deliveries.has_moved() {
            return None;
        }
        let dirty = self.deliveries.dirty();
        let unknown = NodeState::default();
        let known = cx.shard.node(cx.config.node).unwrap_or(&unknown);
        // Every new owner notifies a list, so a postponed list without news needs no record. Thousands of them would hold `upto` back,
        // and the next takeover would repeat all changes since.
        let needs_record = |id| !self.deliveries.is_postponed(id) || self.lists.news(id) != News::Nothing;
        let unrecorded = dirty.difference(&known.pending).filter(|id| needs_record(**id));
        let mut now_pending: Vec<_> = unrecorded.map(|id| id.0).take(MAX_NAMED + 1).collect();
        let is_complete = now_pending.len() <= MAX_NAMED;
        now_pending.truncate(MAX_NAMED);
        let upto = if is_complete { cx.shard.position() } else { known.delivered_upto };
        let no_longer_pending = known.pending.difference(dirty).map(|id| id.0).take(MAX_NAMED).collect();
        if is_complete {
            self.deliveries.delivered_proposed();
        }
        let rechecked = self.recheck_record(cx);
        Some(v1::Delivered {
            node: cx.config.node.0,
            upto: upto.0,
            now_pending,
            no_longer_pending,
            rechecked,
        })
    }

    /// Drops the subscriptions that a split has moved.
    pub fn disown_moved(&mut self, shard: &Shard) {
        let moved = self.deliveries.ids_from(Bounds::Unbounded).filter(|id| shard.has_moved(id.slot()));
        let moved: Vec<_> = moved.collect();
        for id in moved {
            self.disown(id);
        }
    }

    /// Drops a subscription that another manager owns.
    fn hand_over(&mut self, cx: &Context<'_>, id: SubscriptionId) {
        log_subscription!(
            cx.shard.subscription(id).filter(|_| self.deliveries.has(id)),
            "Another manager notifies the watcher"
        );
        self.disown(id);
    }

    /// Drops a subscription and its NOTIFY in flight, whose CSeq may now be used by another owner.
    fn disown(&mut self, id: SubscriptionId) {
        self.lists.disown(id);
        self.peers.retain(id, |_| false);
        self.conditions.remove(&id);
        self.pacing.disown(id);
        self.leftovers.remove(&id);
        self.old_flows.remove(id);
        self.size_checks.remove(id);
        self.partials.forget(id);
        self.feature_keys.forget(id);
        if let Some(branch) = self.deliveries.disown(id) {
            self.clients.abandon(&branch);
        }
    }

    /// Returns whether the response belongs to a NOTIFY, or to a request to a peer.
    pub fn handle_response(&mut self, cx: &mut Context<'_>, response: &Message) -> bool {
        let Some(Completed { tag, status, retry_after }) = self.clients.receive(response, cx.input_time())
        else {
            return self.peers.handle_response(cx, response);
        };
        let pause = retry_after.map(|seconds| Duration::from_secs(seconds.into()));
        match (&tag, status) {
            (NotifyTarget::Subscription { id, .. }, 200..300) => self.pacing.update(cx, *id, response),
            (NotifyTarget::Subscription { id, .. }, 503) if response.extension(BUSY_CONNECTION).is_some() => {
                log_subscription!(
                    cx.shard.subscription(*id),
                    cause = "the connection has a long queue",
                    "Withheld a NOTIFY"
                );
                self.take_back(*id);
                self.deliveries.slow_down(*id, cx.now.monotonic);
                return true;
            }
            _ => {}
        }
        self.handle_notify_result(cx, tag, status, pause);
        // The response may have opened a flow with slow NOTIFYs.
        self.handle_client_outputs(cx);
        true
    }

    pub fn handle_timeout(&mut self, cx: &mut Context<'_>) {
        self.continue_scan(cx);
        // By the real time, a queue longer than Timer E would cause a retransmission of every NOTIFY. These would use up the allowance, and
        // their responses would keep the queue full.
        self.clients.handle_timeout(cx.input_time());
        self.handle_client_outputs(cx);
        self.run_size_checks(cx);
        self.deliveries.handle_timeout(cx.now.monotonic);
        self.run_pacing(cx);
    }

    /// Returns whether [`Self::tick`] must be called ten times per second.
    pub fn needs_ticks(&self) -> bool {
        self.rules_walk.is_running()
            || self.lists.needs_ticks()
            || self.deliveries.count_slow() > 0
            || self.peers.has_watches()
            || !self.rechecks.is_empty()
            || !self.leftovers.is_empty()
            || self.old_flows.has_checks()
    }

    /// Does the periodic work, once this node has booted.
    pub fn tick(&mut self, cx: &mut Context<'_>) {
        self.run_rules(cx);
        self.lists.tick(cx);
        self.deliveries.tick();
        self.peers.tick(cx);
        self.rechecks.forget_old(cx.now.monotonic);
        self.rechecks.forget_removed(|id| cx.shard.subscription(id).is_some());
        self.request_rechecks();
        self.end_leftovers(cx);
        self.leave_old_flows(cx);
    }

    /// Handles an effect of a command, once this node has booted.
    pub fn handle_effect(&mut self, cx: &mut Context<'_>, effect: &Effect) {
        match *effect {
            Effect::PresentityChanged(ref key) => {
                self.wake_watchers(cx, key);

                self.lists.handle_change(cx, key);
                if cx.gate.has_new_sphere(key) {
                    self.handle_rules(cx, key);
                }
            }
            Effect::DocumentChanged(ref key, DocumentKind::Rules | DocumentKind::ResourceLists) => {
                self.handle_rules(cx, key)
            }
            Effect::DocumentChanged(
                ref key,
                DocumentKind::List | DocumentKind::OwnLists | DocumentKind::AddressOf,
            ) => self.lists.handle_stored(cx, key),
            Effect::CatalogueRecorded { has_new_rules: true } => self.handle_domain_rules(cx, None),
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
            Effect::MayBeLeftover(id) => self.check_leftover(cx, id),
            Effect::SubscriptionMoved { id, from, to, .. } if to == cx.config.node => {
                log_subscription!(cx.shard.subscription(id), %from, "Took over the subscription");
                // An older report would make the next owner repeat the NOTIFYs of the moved subscriptions.
                self.deliveries.request_report();
                self.handle_gained(cx, id, from)
            }
            Effect::SubscriptionMoved { id, from, .. } if from == cx.config.node => self.hand_over(cx, id),
            _ => {}
        }
        if let Effect::NotifyDue(id)
        | Effect::SubscriptionStateSet(id)
        | Effect::SubscriptionEnded(id)
        | Effect::WatchesSet(id)
        | Effect::SubscriptionMoved { id, .. } = *effect
            && cx.shard.is_list_subscription(id) | self.lists.watchers.has(id)
        {
            self.lists.share_subscription(cx, id);
        }
    }

    /// Sends the retransmissions of client transactions and the wanted probes, and handles time-outs.
    pub fn handle_client_outputs(&mut self, cx: &mut Context<'_>) {
        while self.allowance > 0
            && let Some(output) = self.clients.poll_output()
        {
            match output {
                ClientOutput::Retransmit(bytes, tag) => {
                    let tag = tag.clone();
                    // This copy could follow a newer NOTIFY of another owner. The lease alone does not exclude that: a snapshot may have
                    // moved the subscription, and `continue_scan` ends its transaction only later.
                    if let NotifyTarget::Subscription { id, .. } = tag
                        && let Some(subscription) = cx.shard.subscription(id)
                        && (subscription.owner != cx.config.node || !cx.now.has_lease())
                    {
                        log_subscription!(
                            Some(subscription),
                            "Withheld a retransmission: this manager has no lease, or is not the owner"
                        );
                        continue;
                    }
                    // Skip a dispatcher that lags: the first copy probably still waits in its queue, and another copy would
                    // lengthen that queue.
                    if let Some(next_hop) =
                        self.next_hop_of(cx, tag).filter(|hop| !self.deliveries.lagging().contains(hop))
                    {
                        self.allowance -= 1;
                        cx.outbox.push(AgentOutput::Send { next_hop, bytes });
                    }
                }
                ClientOutput::Slow(&NotifyTarget::Subscription { id, .. }) => self.handle_slow(cx, id),
                ClientOutput::Slow(NotifyTarget::Fetch { .. }) => {}
                ClientOutput::TimedOut(tag) => self.handle_notify_result(cx, tag, 408, None),
            }
        }
        self.request_probes(cx);
    }

    /// Takes over every subscription owned according to the shard: after a start or a snapshot.
    pub fn scan(&mut self, cx: &mut Context<'_>) {
        self.restart_scan();
        self.lists.scan(cx);
        self.continue_scan(cx);
    }

    /// Counts every subscription as not scanned yet.
    pub fn restart_scan(&mut self) {
        self.scan = Some(None);
    }

    /// Lets the scan take these subscriptions before all others. A whole scan of a large group takes seconds.
    pub fn scan_first(&mut self, ids: impl IntoIterator<Item = SubscriptionId>) {
        self.scanned_first.extend(ids);
    }

    /// Returns the subscriptions whose watchers lack the newest state.
    pub fn dirty(&self) -> impl Iterator<Item = SubscriptionId> {
        self.deliveries.dirty().iter().copied()
    }

    /// Takes over the next subscriptions, a limited number at a time.
    pub fn continue_scan(&mut self, cx: &mut Context<'_>) {
        let Some(after) = self.scan else { return };
        let me = cx.config.node;
        for _ in 0..SCANNED_PER_STEP {
            let Some(id) = self.scanned_first.pop_first() else { break };
            if !self.deliveries.has(id) {
                self.handle_gained(cx, id, me);
            }
        }
        let checked: Vec<_> = cx.shard.subscriptions_after(after).take(SCANNED_PER_STEP).collect();
        let last = checked.last().map(|(id, ..)| *id).filter(|_| checked.len() == SCANNED_PER_STEP);
        let owned: Vec<_> =
            checked.into_iter().filter(|(_, subscription)| subscription.owner == me).collect();
        let new = owned.iter().filter(|(id, ..)| !self.deliveries.has(*id));
        self.rechecks.schedule_all(
            new.map(|(id, subscription)| {
                (*id, subscription.dialog.watcher(), subscription.dialog.presentity())
            }),
            cx.now.monotonic,
        );
        let due = |(id, subscription): (_, &Subscription)| (id, cx.shard.due_position(subscription));
        let owned: BTreeMap<_, _> = owned.into_iter().map(due).collect();
        // A snapshot may have moved or removed subscriptions without an effect. Drop those in the checked range that this
        // node does not own.
        let begins = after.map_or(Bounds::Unbounded, Bounds::Excluded);
        let known = self.deliveries.ids_from(begins).take_while(|id| last.is_none_or(|last| *id <= last));
        for foreign in known.filter(|id| !owned.contains_key(id)).collect::<Vec<_>>() {
            self.disown(foreign);
        }
        for (id, due) in owned {
            self.adopt(cx, id, due, me);
        }
        self.scan = last.map(Some);
        if self.scan.is_none() {
            self.scanned_first.clear();
        }
    }

    /// Handles a subscription that was moved to this manager. `from` is this manager if the previous owner is unknown.
    pub fn handle_gained(&mut self, cx: &mut Context<'_>, id: SubscriptionId, from: NodeId) {
        let ours =
            with_due_position(cx.shard, id).filter(|(subscription, _)| subscription.owner == cx.config.node);
        let Some(due) = ours.map(|(_, due)| due) else { return self.disown(id) };
        let is_rechecked = self.take_over_recheck(cx, id, from);
        self.adopt(cx, id, due, from);
        if is_rechecked {
            self.lists.confirm_decisions(id);
        }
    }

    /// Owns a subscription, and notifies its watcher unless the previous owner has delivered the newest state.
    fn adopt(&mut self, cx: &mut Context<'_>, id: SubscriptionId, due: Position, from: NodeId) {
        // No position shows the changes of a list's entries, of the lists that watch a presentity, or of a peer's user. So
        // these subscriptions always count as due; otherwise a change during the takeover would be lost.
        let live = cx.shard.live_subscription(id);
        let has_no_position = live.is_some_and(|live| {
            live.dialog.is_list()
                || live.dialog.package().reports_on.is_some()
                || is_of_peer(cx, &live.dialog)
        });
        // A move has just made the subscription pending here, unless the previous owner has delivered its state. `delivered_upto` of this
        // node is not about that subscription, and a new manager has none: every watcher of its share would get a NOTIFY.
        let is_recorded_as_due = match cx.shard.node(cx.config.node) {
            Some(node) if from != cx.config.node => node.pending.contains(&id),
            Some(node) => node.may_be_due(id, due),
            None => true,
        };
        let may_be_due = has_no_position || is_recorded_as_due;
        // A scan after a snapshot also finds lists that this node has notified. They get only what has changed, and get it at once.
        let may_wait = !self.deliveries.has(id) && !is_recorded_as_due;
        let repeat = live.filter(|_| may_wait).and_then(|live| Repeat::of(cx, &live.dialog, from));
        self.own(cx, id, if may_be_due { Position::default() } else { due });
        if let Some(repeat) = repeat {
            self.deliveries.postpone(id, repeat);
        }
        // The former owner may not have asked about that report.
        if live.is_some_and(|live| self.has_reported_entry(&live.dialog, cx.now.monotonic)) {
            self.lists.authorise_all(cx, id);
        }
        log_subscription!(
            live.filter(|_| !may_be_due),
            "The watcher has the newest state from the previous owner"
        );
        self.wake(cx, id);
        // A postponed list is new here, so it reads all its entries anyway. Mark a list with news all the same, so that `take_delivered`
        // records it as pending. Otherwise the next owner would treat that list as unchanged.
        if has_no_position && repeat.is_none_or(|repeat| repeat == Repeat::WithNews) {
            self.lists.mark_all(id);
            self.deliveries.compare_again(id);
        }
        // The rules may have changed while the subscription had no working owner, and a blocked watcher would then keep
        // getting NOTIFYs.
        self.apply_rules(cx, id, may_be_due);
    }

    /// Returns whether billing has lately reported an entry of a list, or the domain of one.
    fn has_reported_entry(&self, dialog: &Dialog, now: Instant) -> bool {
        let mut addresses = dialog.watches().iter().flat_map(|watch| [&watch.entry, &watch.main]);
        addresses.any(|address| self.rechecks.is_named_lately(address, now))
    }

    pub fn wake_watchers(&mut self, cx: &mut Context<'_>, key: &PresentityKey) {
        let Some(presentity) = cx.shard.presentity(key) else { return };
        if self.scan.is_some() {
            self.scan_first(presentity.watchers.iter().copied());
            self.scan_first(self.lists.watchers.lists_of(key));
        }
        for &id in &presentity.watchers {
            let subscription = || cx.shard.subscription(id);
            self.deliveries
                .wake_if(id, || Some(cx.shard.due_position_with(subscription()?, Some(presentity))));
            log_subscription!(
                self.obstacle(cx, id).and_then(|_| subscription()),
                cause = self.obstacle(cx, id),
                "Withheld a NOTIFY"
            );
        }
    }

    /// Returns why a change cannot be sent to a watcher at once, for the log.
    fn obstacle(&self, cx: &Context<'_>, id: SubscriptionId) -> Option<&'static str> {
        if !self.deliveries.dirty().contains(&id) {
            None
        } else if self.deliveries.accepted(id).is_none() {
            Some("the previous NOTIFY has no response yet")
        } else if self.deliveries.awaits_retry(id) {
            Some("the watcher has asked for a pause")
        } else if !cx.now.has_lease() {
            Some("this manager has no lease: it lacks a majority, log entries or the newest catalogue")
        } else if !self.clients.has_room() {
            Some("too many NOTIFYs have no response yet")
        } else {
            None
        }
    }

    pub fn wake(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        if let Some((_, due)) = with_due_position(cx.shard, id) {
            self.deliveries.wake(id, due);
        }
    }

    /// Adds an owned subscription to the deliveries, or drops it if another node owns it.
    fn own(&mut self, cx: &mut Context<'_>, id: SubscriptionId, delivered: Position) {
        let owned = cx.shard.subscription(id).filter(|subscription| subscription.owner == cx.config.node);
        let Some(subscription) = owned else { return self.hand_over(cx, id) };
        // The shard removes such a record without an effect, so the notifier would keep its delivery for ever.
        if subscription.is_kept_waiting() {
            return self.disown(id);
        }
        let epoch = subscription.epoch;
        let is_list = subscription.dialog.is_list();
        if subscription.ended.is_some() {
            self.peers.end(id, cx.now.monotonic);
        } else if subscription.is_pending() {
            self.peers.retain(id, |_| false);
        }
        if let Some(ended) = subscription.ended {
            log_subscription!(owned, reason = ended.as_str(), "The subscription has ended");
        } else {
            log_subscription!(owned, state = ?subscription.state(), "This manager notifies the watcher");
        }
        self.old_flows.follow(id, &subscription.dialog);
        self.size_checks.restart(id);
        let continues = self.deliveries.continues_versions(id, epoch, self.scan.is_some());
        if let Some(branch) = self.deliveries.own(id, epoch, delivered) {
            self.clients.abandon(&branch);
        }
        let (of_document, of_list) = Deliveries::first_versions(epoch);
        if !continues {
            // Partial documents begin at 1 (RFC 5263 section 4.4).
            let lowest = u32::from(subscription.dialog.accept() == partial::CONTENT_TYPE);
            self.deliveries.set_version(id, if is_list { of_list } else { of_document.max(lowest) });
            // The first document after a jump is a full state.
            self.lists.disown(id);
        }
        if is_list {
            self.lists.own(cx, id, subscription, of_document);
        }
    }

    /// Handles the final response to a NOTIFY, or its time-out as 408: records the delivery, retries, or ends the
    /// subscription.
    fn handle_notify_result(
        &mut self,
        cx: &mut Context<'_>,
        tag: NotifyTarget,
        status: u16,
        pause: Option<Duration>,
    ) {
        let disposition = Disposition::of(status, pause.is_some());
        cx.outbox.push(AgentOutput::Metric(MetricEvent::NotifyDone(disposition)));
        let NotifyTarget::Subscription { id, epoch } = tag else { return };
        log_subscription!(
            cx.shard.subscription(id),
            sent_in_epoch = epoch,
            status,
            result = disposition.as_str(),
            "A NOTIFY has ended"
        );
        // Ignore the result of an earlier epoch. The owner or the watcher's address has changed since, so a failure must not
        // end the subscription.
        let Some((subscription, due)) =
            with_due_position(cx.shard, id).filter(|(subscription, _)| subscription.epoch == epoch)
        else {
            return;
        };
        let is_accepted = disposition == Disposition::Delivered;
        let may_be_of_proxy = !is_accepted && self.has_unproven_way(cx, id, &subscription.dialog);
        let disposition = if may_be_of_proxy { Disposition::Failed } else { disposition };
        let has_ended = subscription.ended.is_some();
        let now = cx.now.monotonic;
        // The phone is there, so the other NOTIFYs of its flow need not wait. A refusal opens no flow: two subscriptions that are
        // refused would wake each other without end.
        let flow = self.deliveries.in_flight(id).map(|sent| sent.flow);
        let opened = flow.filter(|_| matches!(disposition, Disposition::Delivered | Disposition::Unknown));
        self.note_size_result(cx, id, status);
        if let Some(flow) = opened {
            self.deliveries.closed.remove(flow, id);
            self.open_flow(flow, || dispatcher_of(cx, id, None).filter(|_| is_accepted));
        }
        let ends = match disposition {
            Disposition::Delivered => {
                self.leftovers.remove(&id);
                self.old_flows.note_accepted(id);
                self.deliveries.delivered(id, due, now);
                return self.lists.handle_delivered(id);
            }
            Disposition::Unknown if !has_ended && self.needs_second_481(id, &subscription.dialog) => {
                self.deliveries.failed(id, due, Some(RETRY_AFTER_FIRST_481), now);
                false
            }
            // The phone has registered over another flow. Even a 481 ends nothing, because another phone may have the old address now.
            _ if self.old_flows.has(id) => {
                self.old_flows.note_failed(id);
                self.retry_later(cx, id, None);
                cx.outbox.tick_now();
                false
            }
            Disposition::Unknown | Disposition::Unsupported => true,
            Disposition::Unreachable => self.deliveries.unreachable(id, due, now),
            Disposition::Offline if cx.config.settings.end_on_timeout => true,
            Disposition::Offline | Disposition::Failed => {
                if status == 500 && pause.is_none() && self.deliveries.skips_epoch(id) {
                    // The watcher may have seen a higher CSeq (RFC 3261 section 12.2.2), so a retry in this epoch would fail too. The new
                    // epoch has higher CSeqs, and causes a NOTIFY.
                    self.raise_epoch(cx, id, epoch);
                } else {
                    self.retry_later(cx, id, pause);
                }
                false
            }
        };
        self.deliveries.note_failure(id, status);
        if ends {
            self.propose_end(cx, id, epoch, "its NOTIFYs fail");
        }
    }

    /// Returns whether the NOTIFY in flight may have missed its phone: the proxy has not chosen its way, and the phone has not just accepted
    /// a NOTIFY through the same dispatcher. A refusal or a time-out may then be caused by a proxy which does not know the dispatcher, and
    /// ending the subscription would freeze a lamp.
    fn has_unproven_way(&self, cx: &Context<'_>, id: SubscriptionId, dialog: &Dialog) -> bool {
        let Some(((flow, route), hop)) = proxy_route(dialog).zip(NextHop::of(dialog)) else { return false };
        cx.env.ways.is_uninvited(hop.address, &flow, route)
            && self.deliveries.accepted_through(id) != Some(cx.env.ways.dispatcher_of(hop, dialog))
            && !broken(Mutant::RefusalOnAnyWay)
    }

    /// Returns whether a 481 must be repeated before it ends the subscription. The first NOTIFY may have overtaken the 200, so the phone does not know the
    /// dialog yet. And the connection of a proxy may have ended since the dispatcher's last ping, so the NOTIFY has taken another way.
    fn needs_second_481(&self, id: SubscriptionId, dialog: &Dialog) -> bool {
        let may_have_other_way = NextHop::of(dialog).is_some_and(|hop| hop.has_proxy && hop.reliable);
        let is_in_doubt = self.deliveries.is_first(id) || may_have_other_way && !self.deliveries.is_retry(id);
        is_in_doubt && !self.leftovers.contains(&id)
    }

    /// Handles a NOTIFY that has certainly not reached the watcher.
    fn take_back(&mut self, id: SubscriptionId) {
        if self.lists.take_back(id) {
            self.deliveries.reuse_version(id);
        }
    }

    fn raise_epoch(&mut self, cx: &mut Context<'_>, id: SubscriptionId, epoch: u32) {
        log_subscription!(
            cx.shard.subscription(id),
            "Raising the epoch, so that the next NOTIFY has a higher CSeq"
        );
        cx.outbox.propose(Waiting::RaiseEpoch(id), Kind::RaiseEpoch(v1::RaiseEpoch { id: id.0, epoch }));
    }

    fn propose_end(&mut self, cx: &mut Context<'_>, id: SubscriptionId, epoch: u32, cause: &str) {
        log_subscription!(cx.shard.subscription(id), cause, "Ending the subscription");
        let end = v1::EndSubscription { id: id.0, epoch };
        cx.outbox.propose(Waiting::EndSubscription(id), Kind::EndSubscription(end));
    }

    /// Schedules a retry. A failed send alone never ends a subscription.
    pub fn retry_later(&mut self, cx: &mut Context<'_>, id: SubscriptionId, pause: Option<Duration>) {
        let Some((_, due)) = with_due_position(cx.shard, id) else { return };
        self.deliveries.failed(id, due, pause, cx.now.monotonic);
    }

    /// Returns for how long the NOTIFY in flight has had no response.
    fn age_of_notify(&self, cx: &Context<'_>, id: SubscriptionId) -> Option<Duration> {
        self.clients.age(&self.deliveries.in_flight(id)?.branch, cx.input_time())
    }

    /// Returns whether the dispatcher of a subscription takes no NOTIFYs at present.
    fn has_lagging_hop(&self, cx: &Context<'_>, id: SubscriptionId) -> bool {
        dispatcher_of(cx, id, None).is_some_and(|dispatcher| self.deliveries.lagging().contains(&dispatcher))
    }

    fn next_hop_of(&self, cx: &Context<'_>, tag: NotifyTarget) -> Option<SocketAddr> {
        match tag {
            NotifyTarget::Subscription { id, .. } => dispatcher_of(cx, id, None),
            NotifyTarget::Fetch { next_hop } => Some(next_hop),
        }
    }
}

/// Returns the dispatcher that sends the NOTIFYs of a subscription. `stored` is its next hop, if that is known.
fn dispatcher_of(cx: &Context<'_>, id: SubscriptionId, stored: Option<NextHop>) -> Option<SocketAddr> {
    if let Some(hop) = stored.filter(|hop| !hop.has_proxy) {
        return Some(hop.address);
    }
    let dialog = &cx.shard.subscription(id)?.dialog;
    Some(cx.env.ways.dispatcher_of(stored.or_else(|| NextHop::of(dialog))?, dialog))
}

fn is_of_peer(cx: &Context<'_>, dialog: &Dialog) -> bool {
    !cx.config.peers.is_empty()
        && dialog.presentity().rsplit_once('@').is_some_and(|(_, domain)| cx.config.peer_of(domain).is_some())
}

/// Returns a subscription and the position that its next NOTIFY must cover.
fn with_due_position(shard: &Shard, id: SubscriptionId) -> Option<(&Subscription, Position)> {
    let (subscription, presentity) = shard.watch(id)?;
    Some((subscription, shard.due_position_with(subscription, presentity)))
}
