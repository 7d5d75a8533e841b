//! The delivery state of the watchers that this node owns. Local, never replicated.
//!
//! A subscription is *dirty* while its watcher has not accepted the newest state. Each dialog has at most one
//! NOTIFY in flight, and the next one has the newest state. After a failure the subscription stays dirty, and the NOTIFY is sent again
//! at the next change, when the watcher refreshes, and when its flow retries or opens (`flows`).

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use presence::position::Position;
use proto::v1;
use sip::Instant;

use crate::notifier::flows::{ClosedFlows, FlowId, RETRIES, Repeats, Windows};
use crate::notifier::send_queue::SendQueue;
use crate::notifier::takeover_queue::{Repeat, SLOW_PER_TICK, TakeoverQueue};
use crate::shard::{Subscription, SubscriptionId};
use crate::values::next_hop::NextHop;

/// Call [`Self::own`] for each owned subscription, and [`Self::wake`] when its state changes, and [`Self::handle_timeout`] when it
/// is due. For each subscription from [`Self::next_in_queue`] that its flow [`Self::admits`], call
/// [`Self::start`], send the NOTIFY, and report its result with [`Self::delivered`], [`Self::failed`] or [`Self::slow_down`].
#[derive(Debug, Default)]
pub(crate) struct Deliveries {
    owned: BTreeMap<SubscriptionId, Delivery>,
    /// Subscriptions ready to send.
    queue: SendQueue,
    /// Subscriptions that send only while `queue` and `windows` have none.
    takeover: TakeoverQueue,
    windows: Windows,
    is_turn_of_windows: bool,
    pub(super) closed: ClosedFlows,
    /// The subscriptions that wait for a time of their own, and not for their flow.
    retries: BTreeSet<(Instant, SubscriptionId)>,
    dirty: BTreeSet<SubscriptionId>,

    /// Next hops shared by the deliveries: most watchers use a few dispatchers.
    next_hops: Vec<NextHop>,
    /// The epochs that were skipped since the last accepted NOTIFY, because the watcher answered 500.
    skipped: BTreeMap<SubscriptionId, u32>,
    /// Whether `dirty` or a delivered position changed since the last Delivered command.
    moved: bool,
}

/// Kept small: there is one for each owned subscription, and most are idle.
#[derive(Clone, Debug, Default)]
struct Delivery {
    delivered: Position,
    /// The hash of the document that the watcher accepted last in this epoch; 0: it is not known what the watcher has.
    document: u64,
    /// The version of the next document.
    version: u32,
    epoch: u32,
    /// NOTIFYs sent in this epoch.
    sent: u16,
    /// The place in [`Deliveries::next_hops`], derived from the route set of this epoch at the first NOTIFY.
    hop: Option<u8>,
    /// Derived like `hop`.
    flow: Option<FlowId>,
    /// When the first NOTIFY of this epoch after the last failure was accepted, in seconds of the monotonic clock; 0: none was.
    accepted_since: u32,
    in_flight: Option<Box<InFlight>>,
    failures: Option<Box<Failures>>,
    turn: Turn,
    /// The watcher may lack something that no position shows.
    is_stale: bool,
    /// Set while the first NOTIFY of this owner is still to be sent, and probably has no news; see [`Deliveries::postpone`].
    postponed: Option<Repeat>,
}

/// Where a subscription waits to send. Entries are not removed from the queues, so an entry is skipped if its subscription has `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Turn {
    #[default]
    None,
    InQueue,
    InWindow,
}

/// What a watcher has accepted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Accepted {
    pub delivered: Position,
    /// See [`Delivery::document`].
    pub document: u64,
    /// The last NOTIFY was accepted.
    pub is_current: bool,
}

/// A NOTIFY without a response yet.
#[derive(Clone, Debug)]
pub(super) struct InFlight {
    position: Position,
    /// The hash of its document, or 0.
    document: u64,
    /// The branch of its client transaction.
    pub branch: Arc<str>,
    pub flow: FlowId,
    /// The size in bytes if it has the state of a list, or may need fragments; else 0.
    pub size: usize,
    /// The flow was known to carry no fragments when that size was recorded.
    pub is_flow_small: bool,
    /// It has left the window of its flow.
    is_slow: bool,
}

/// Failures since the last accepted NOTIFY.
#[derive(Clone, Debug, Default)]
struct Failures {
    count: u32,
    /// That of the last response; 408 without one.
    status: u16,
    retry_at: Option<Instant>,
    /// The watcher asked for a delay: changes wait for the retry too.
    holds_changes: bool,
    /// The dispatcher through which the phone has accepted the NOTIFY of another subscription since the last failure.
    accepted_through: Option<SocketAddr>,
    /// When a proxy first reported the dialog as unreachable.
    unreachable_since: Option<Instant>,
}

/// How to continue with a subscription that is ready to send.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum NextNotify {
    Send {
        cseq: u32,
        /// For its document.
        version: u32,
        /// `None` until it is set with [`Deliveries::set_next_hop`].
        hop: Option<NextHop>,
    },
    /// The epoch has no CSeq left; a new epoch must be committed first.
    EpochUsedUp,
    /// The dialog has no CSeq left: they are below 2^31 (RFC 3261 section 8.1.1.5).
    DialogUsedUp,
}

impl Deliveries {
    /// The longest Retry-After that a watcher gets.
    const MAX_PAUSE: Duration = Duration::from_secs(600);
    /// A proxy that reports a dialog as unreachable may be restarting. The subscription ends if the reports last this long.
    const UNREACHABLE: Duration = Duration::from_secs(30);
    const SKIPPED_EPOCHS: u32 = 8;
    /// Above: the next hops are forgotten and derived again.
    const MAX_NEXT_HOPS: usize = 256;

    /// Adds an owned subscription whose watcher has everything up to `delivered`. Returns the branch of a NOTIFY in
    /// flight with a CSeq of an older epoch, whose response is meaningless now.
    pub fn own(&mut self, id: SubscriptionId, epoch: u32, delivered: Position) -> Option<Arc<str>> {
        self.promote(id);
        let fresh = Delivery { delivered, epoch, ..Delivery::default() };
        let delivery = self.owned.entry(id).or_insert(fresh);
        // Leave the window. The answer to a request needs no room there, and a new epoch may have another flow.
        if delivery.turn == Turn::InWindow {
            delivery.turn = Turn::InQueue;
            self.queue.push(id);
        }
        if delivery.epoch == epoch {
            return None;
        }
        delivery.document = 0;
        delivery.is_stale |= delivery.in_flight.is_some();
        delivery.epoch = epoch;
        delivery.sent = 0;
        delivery.hop = None;
        delivery.accepted_since = 0;
        if let Some(failures) = &mut delivery.failures {
            failures.unreachable_since = None;
        }
        if let Some(flow) = delivery.flow.take() {
            self.closed.remove(flow, id);
        }
        self.end_flight(id, false).map(|sent| sent.branch)
    }

    /// Lets the first NOTIFY of a list wait in the [`TakeoverQueue`]. Call it before the list is woken.
    pub fn postpone(&mut self, id: SubscriptionId, repeat: Repeat) {
        if let Some(delivery) = self.owned.get_mut(&id) {
            delivery.postponed = Some(repeat);
        }
    }

    /// Ends the slow pace of a postponed list.
    pub fn hurry(&mut self, id: SubscriptionId) {
        if let Some(repeat) = self.owned.get_mut(&id).and_then(|delivery| delivery.postponed.as_mut()) {
            *repeat = Repeat::Soon;
        }
        self.takeover.hurry(id);
    }

    /// Returns the number of lists that wait for [`Self::tick`]. They are dirty, although their watchers very probably have the newest state.
    pub fn count_slow(&self) -> usize {
        self.takeover.count_slow()
    }

    /// Gives the next lists with the slow pace their turn.
    pub fn tick(&mut self) {
        for _ in 0..SLOW_PER_TICK {
            let Some(id) = self.takeover.first_slow() else { return };
            self.hurry(id);
        }
    }

    /// Undoes [`Self::postpone`], because the watcher waits for the NOTIFY.
    pub fn promote(&mut self, id: SubscriptionId) {
        let Some(delivery) = self.owned.get_mut(&id).filter(|delivery| delivery.postponed.is_some()) else {
            return;
        };
        delivery.postponed = None;
        self.moved = true;
        if self.takeover.remove(id) {
            self.wake(id, Position::default());
        }
    }

    pub fn is_postponed(&self, id: SubscriptionId) -> bool {
        self.owned.get(&id).is_some_and(|delivery| delivery.postponed.is_some())
    }

    /// Returns whether the versions of the documents go on by one in this epoch, because this node has sent all earlier ones.
    /// `may_have_moved`: the subscription may have had another owner since the last epoch that this node knows.
    pub fn continues_versions(&self, id: SubscriptionId, epoch: u32, may_have_moved: bool) -> bool {
        let continues = |delivery: &Delivery| {
            delivery.epoch == epoch || !may_have_moved && !self.skipped.contains_key(&id)
        };
        self.owned.get(&id).is_some_and(continues)
    }

    pub fn set_version(&mut self, id: SubscriptionId, version: u32) {
        self.owned.get_mut(&id).into_iter().for_each(|delivery| delivery.version = version);
    }

    /// Gives the next document the version of the last one.
    pub fn reuse_version(&mut self, id: SubscriptionId) {
        if let Some(delivery) = self.owned.get_mut(&id) {
            delivery.version = delivery.version.saturating_sub(1);
        }
    }

    /// Records that the watcher has the document with this hash.
    pub fn set_document(&mut self, id: SubscriptionId, document: u64) {
        self.owned.get_mut(&id).into_iter().for_each(|delivery| delivery.document = document);
    }

    /// Returns versions above all that were used before this epoch, by any release: that of a document, which level 2 took from the
    /// CSeq, and that of a list, which level 2 counted from the first CSeq. Both are 0 in the first epoch.
    pub fn first_versions(epoch: u32) -> (u32, u32) {
        let of_document = if epoch <= 1 { 0 } else { epoch << Subscription::CSEQ_BITS | 1 };
        (of_document, epoch.saturating_sub(1) << Subscription::CSEQ_BITS)
    }

    /// Removes a subscription. Returns the branch of its NOTIFY in flight.
    pub fn disown(&mut self, id: SubscriptionId) -> Option<Arc<str>> {
        let sent = self.end_flight(id, false);
        let delivery = self.owned.remove(&id)?;
        if let Some(flow) = delivery.flow {
            self.closed.remove(flow, id);
        }
        if let Some(at) = delivery.failures.and_then(|failures| failures.retry_at) {
            self.retries.remove(&(at, id));
        }
        self.dirty.remove(&id);
        self.skipped.remove(&id);
        self.takeover.remove(id);
        sent.map(|sent| sent.branch)
    }

    /// Handles a 500, which also means that the watcher has seen a higher CSeq (RFC 3261 section 12.2.2): the data of the managers
    /// was replaced by an older copy. Returns whether the next epoch may be high enough.
    pub fn skips_epoch(&mut self, id: SubscriptionId) -> bool {
        let skipped = self.skipped.entry(id).or_default();
        *skipped += 1;
        *skipped <= Self::SKIPPED_EPOCHS
    }

    pub fn has(&self, id: SubscriptionId) -> bool {
        self.owned.contains_key(&id)
    }

    pub fn has_older_epoch(&self, id: SubscriptionId, epoch: u32) -> bool {
        self.owned.get(&id).is_some_and(|delivery| delivery.epoch < epoch)
    }

    /// Returns the subscriptions above a bound, in order.
    pub fn ids_from(&self, from: Bound<SubscriptionId>) -> impl Iterator<Item = SubscriptionId> {
        self.owned.range((from, Bound::Unbounded)).map(|(id, _)| *id)
    }

    /// Clears the failures, because the watcher sent a request. Returns whether this node owns the subscription.
    pub fn clear_failures(&mut self, id: SubscriptionId) -> bool {
        let Some(delivery) = self.owned.get_mut(&id) else { return false };
        delivery.clear_failures();
        true
    }

    /// Queues a subscription if its watcher lacks the state at `due`.
    pub fn wake(&mut self, id: SubscriptionId, due: Position) {
        self.wake_if(id, || Some(due));
    }

    /// Does the same, and computes `due` only if this node owns the subscription.
    pub fn wake_if(&mut self, id: SubscriptionId, due_position: impl FnOnce() -> Option<Position>) {
        let Some(delivery) = self.owned.get_mut(&id) else { return };
        let Some(due) = due_position() else { return };
        if due <= delivery.delivered && !delivery.is_stale {
            return;
        }
        self.moved = true;
        self.dirty.insert(id);
        if let Some(failures) = &mut delivery.failures
            && let Some(at) = failures.retry_at
        {
            if failures.holds_changes {
                return;
            }
            failures.retry_at = None;
            self.retries.remove(&(at, id));
        }
        if delivery.in_flight.is_some() || delivery.turn != Turn::None {
            return;
        }
        if let Some(repeat) = delivery.postponed {
            self.takeover.push(id, repeat);
        } else {
            delivery.turn = Turn::InQueue;
            self.queue.push(id);
        }
    }

    /// Sends the state again, although it has not changed since the last NOTIFY.
    pub fn repeat(&mut self, id: SubscriptionId, due: Position) {
        self.promote(id);
        if let Some(delivery) = self.owned.get_mut(&id) {
            delivery.delivered = Position::default();
        }
        self.wake(id, due);
    }

    /// Queues a subscription whose watcher may lack something, although no position has changed.
    pub fn compare_again(&mut self, id: SubscriptionId) {
        if let Some(delivery) = self.owned.get_mut(&id) {
            delivery.is_stale = true;
            self.wake(id, Position::default());
        }
    }

    /// Returns whether [`Self::next_in_queue`] may have a result. Wake the lists that have further NOTIFYs first, or they would leave
    /// the [`TakeoverQueue`] after their first NOTIFY. `max_lists` limits the open lists of that queue.
    pub fn has_next(&mut self, max_lists: usize) -> bool {
        self.takeover.close_done(|id| self.owned.get(&id).is_some_and(Delivery::is_sending));
        self.queue.has_next() || self.windows.has_ready() || self.takeover.has_next(max_lists)
    }

    /// Returns the next subscription. The queue and the windows take turns, so that neither waits for the end of the other's burst. A
    /// postponed list comes last.
    pub fn next_in_queue(&mut self, max_lists: usize) -> Option<SubscriptionId> {
        self.is_turn_of_windows = !self.is_turn_of_windows;
        while let Some(id) = self.pop() {
            if let Some(delivery) = self.owned.get_mut(&id).filter(|delivery| delivery.turn != Turn::None) {
                delivery.turn = Turn::None;
                self.takeover.note_step(id);
                return Some(id);
            }
        }
        self.takeover.pop(max_lists)
    }

    /// Records that the subscriptions which are still queued cannot be notified at once. `domain_of` returns a hash.
    #[inline]
    pub fn begin_wait(&mut self, now: Instant, domain_of: impl Fn(SubscriptionId) -> u64) {
        self.queue.begin_wait(now, domain_of);
    }

    /// Returns since when the oldest queued subscription waits. A watcher that does not answer has a NOTIFY in flight or a retry, and so
    /// is not queued.
    pub fn waits_since(&self) -> Option<Instant> {
        // The queue keeps the subscriptions that another manager has taken over. They may be many, so return early if none is left.
        self.dirty.first()?;
        self.queue
            .waits_since(|id| self.owned.get(&id).is_some_and(|delivery| delivery.turn == Turn::InQueue))
    }

    /// Returns the next hops that take no NOTIFYs at present.
    pub fn lagging(&self) -> &BTreeSet<SocketAddr> {
        &self.queue.lagging
    }

    pub fn set_lagging(&mut self, next_hops: BTreeSet<SocketAddr>) {
        self.queue.lagging = next_hops;
    }

    /// Takes back a subscription from [`Self::next_in_queue`] if its dispatcher lags, and returns whether it did. `dispatcher_of` gets
    /// the stored next hop, and is called only while any dispatcher lags.
    pub fn defers(
        &mut self,
        id: SubscriptionId,
        now: Instant,
        dispatcher_of: impl FnOnce(Option<NextHop>) -> Option<SocketAddr>,
        domain_of: impl Fn(SubscriptionId) -> u64,
    ) -> bool {
        if !self.queue.lagging.is_empty()
            && let Some(delivery) = self.owned.get_mut(&id)
            && let Some(dispatcher) =
                dispatcher_of(delivery.hop.map(|place| self.next_hops[usize::from(place)]))
            && self.queue.lagging.contains(&dispatcher)
        {
            delivery.turn = Turn::InQueue;
            self.queue.defer(id, dispatcher, domain_of(id), now);
            return true;
        }
        false
    }

    /// Returns whether the flow of a subscription from [`Self::next_in_queue`] has room; otherwise the subscription waits for that.
    /// `of_dialog` is called only if the flow is not stored. For `is_answer` see [`Windows::admits`].
    pub fn admits(
        &mut self,
        id: SubscriptionId,
        of_dialog: impl FnOnce() -> FlowId,
        is_answer: bool,
    ) -> bool {
        let Some(delivery) = self.owned.get_mut(&id) else { return false };
        let flow = *delivery.flow.get_or_insert_with(of_dialog);
        let has_room = self.windows.admits(flow, id, is_answer);
        if !has_room {
            delivery.turn = Turn::InWindow;
        }
        has_room
    }

    /// Returns what the watcher has accepted; `None` while a NOTIFY is in flight.
    pub fn accepted(&self, id: SubscriptionId) -> Option<Accepted> {
        let delivery = self.owned.get(&id).filter(|delivery| delivery.in_flight.is_none())?;
        let is_current = delivery.delivered > Position::default() && delivery.failures.is_none();
        Some(Accepted { delivered: delivery.delivered, document: delivery.document, is_current })
    }

    /// Marks the state at `due` as delivered, because the watcher needs no NOTIFY for it.
    pub fn skip(&mut self, id: SubscriptionId, due: Position) {
        let Some(delivery) = self.owned.get_mut(&id) else { return };
        (delivery.delivered, delivery.is_stale) = (delivery.delivered.max(due), false);
        delivery.postponed = None;
        delivery.clear_failures();
        self.dirty.remove(&id);
        self.moved = true;
    }

    /// Starts a NOTIFY with the state at `position` in the client transaction `branch`; see [`InFlight::document`].
    pub fn start(
        &mut self,
        id: SubscriptionId,
        position: Position,
        document: u64,
        has_body: bool,
        branch: &Arc<str>,
    ) -> Option<NextNotify> {
        let delivery = self.owned.get_mut(&id).filter(|delivery| delivery.in_flight.is_none())?;
        let flow = delivery.flow?;
        if delivery.epoch >= Subscription::EPOCHS {
            return Some(NextNotify::DialogUsedUp);
        }
        if delivery.sent + 1 >= 1 << Subscription::CSEQ_BITS {
            return Some(NextNotify::EpochUsedUp);
        }
        delivery.sent += 1;
        // A full state clears the lamps that it lacks, so its further NOTIFYs must not wait.
        delivery.postponed = None;
        let version = delivery.version;
        (delivery.version, delivery.is_stale) = (version + u32::from(has_body), false);
        // Until the response arrives, the watcher may have either document.
        delivery.document = 0;
        let branch = branch.clone();
        delivery.in_flight = Some(Box::new(InFlight {
            position,
            document,
            branch,
            flow,
            size: 0,
            is_flow_small: false,
            is_slow: false,
        }));
        self.windows.enter(flow);
        self.closed.remove(flow, id);
        let hop = delivery.hop.map(|place| self.next_hops[usize::from(place)]);
        Some(NextNotify::Send {
            cseq: delivery.epoch << Subscription::CSEQ_BITS | u32::from(delivery.sent),
            version,
            hop,
        })
    }

    /// Sets the next hop of the subscription for this epoch.
    pub fn set_next_hop(&mut self, id: SubscriptionId, hop: NextHop) {
        let place = self.next_hops.iter().position(|known| *known == hop).unwrap_or_else(|| {
            // Without a route of ours, watchers can name any address.
            if self.next_hops.len() >= Self::MAX_NEXT_HOPS {
                self.next_hops.clear();
                self.owned.values_mut().for_each(|delivery| delivery.hop = None);
            }
            self.next_hops.push(hop);
            self.next_hops.len() - 1
        });
        self.owned.get_mut(&id).into_iter().for_each(|delivery| delivery.hop = u8::try_from(place).ok());
    }

    /// Records the size of the NOTIFY in flight.
    pub fn set_size(&mut self, id: SubscriptionId, size: usize, is_flow_small: bool) {
        if let Some(sent) = self.owned.get_mut(&id).and_then(|delivery| delivery.in_flight.as_mut()) {
            sent.size = size;
            sent.is_flow_small = is_flow_small;
        }
    }

    pub(super) fn in_flight(&self, id: SubscriptionId) -> Option<&InFlight> {
        self.owned.get(&id)?.in_flight.as_deref()
    }

    /// Handles a NOTIFY that has had no response for longer than a phone needs.
    pub fn slow(&mut self, id: SubscriptionId, now: Instant) {
        let Some(delivery) = self.owned.get_mut(&id) else { return };
        if let Some(sent) = delivery.in_flight.as_mut().filter(|sent| !sent.is_slow) {
            sent.is_slow = true;
            delivery.accepted_since = 0;
            self.windows.leave(sent.flow, false);
            self.closed.add_slow(sent.flow, id, now);
            self.takeover.note_step(id);
        }
    }

    /// Handles an accepted NOTIFY.
    pub fn delivered(&mut self, id: SubscriptionId, due: Position, now: Instant) {
        let sent = self.end_flight(id, true);
        let Some(delivery) = self.owned.get_mut(&id) else { return };
        self.skipped.remove(&id);
        if delivery.accepted_since == 0 {
            delivery.accepted_since = (now.0 / 1_000).max(1) as u32;
        }
        if let Some(sent) = sent {
            delivery.delivered = delivery.delivered.max(sent.position);
            delivery.document = sent.document;
        }
        delivery.clear_failures();
        self.moved = true;
        if due <= delivery.delivered && !delivery.is_stale {
            self.dirty.remove(&id);
        } else {
            self.wake(id, due);
        }
    }

    /// Opens flows, and queues their failed subscriptions. Returns the subscriptions whose NOTIFYs are slow.
    pub fn open(&mut self, flows: RangeInclusive<FlowId>) -> Vec<SubscriptionId> {
        let Repeats { slow, failed } = self.closed.open(flows);
        failed.into_iter().for_each(|id| self.retry(id));
        slow
    }

    /// Does the same for the flow of an answered NOTIFY. `accepted_through` returns the dispatcher of that NOTIFY if the phone has accepted
    /// it, and is called only for a failed subscription.
    pub fn open_answered(
        &mut self,
        flow: FlowId,
        accepted_through: impl Fn() -> Option<SocketAddr>,
    ) -> Vec<SubscriptionId> {
        let Repeats { slow, failed } = self.closed.open_answered(flow);
        for id in failed {
            if let Some(failures) = self.owned.get_mut(&id).and_then(|delivery| delivery.failures.as_mut()) {
                failures.accepted_through = accepted_through();
            }
            self.retry(id);
        }
        slow
    }

    /// Does the same for one failed subscription of each flow, after a sign of life. The flows stay closed.
    pub fn try_early(&mut self, flows: RangeInclusive<FlowId>) -> Vec<SubscriptionId> {
        let Repeats { slow, failed } = self.closed.try_early(flows);
        failed.into_iter().for_each(|id| self.retry(id));
        slow
    }

    /// Describes a subscription and its flow for operators; `None` if this node does not own the subscription.
    pub fn describe(&self, id: SubscriptionId, now: Instant) -> Option<v1::SubscriptionDelivery> {
        let delivery = self.owned.get(&id)?;
        let closed_since = delivery.flow.and_then(|flow| self.closed.closed_since(flow));
        let accepted_since =
            Some(Instant(u64::from(delivery.accepted_since) * 1_000)).filter(|since| since.0 > 0);
        Some(v1::SubscriptionDelivery {
            closed_for: closed_since.map(|since| (now - since).as_secs()),
            accepted_for: accepted_since.map(|since| (now - since).as_secs()),
            is_due: self.dirty.contains(&id),
            last_notify: self.last_notify(id)?,
        })
    }

    /// Describes the last NOTIFY for operators; `None` if this node does not own the subscription.
    pub fn last_notify(&self, id: SubscriptionId) -> Option<String> {
        let delivery = self.owned.get(&id)?;
        let size = delivery.in_flight.as_ref().map_or(0, |sent| sent.size);
        Some(match delivery.failures.as_deref() {
            _ if size > 0 => format!("waits for an answer, {size} bytes"),
            _ if delivery.in_flight.is_some() => "waits for an answer".to_owned(),
            Some(Failures { count: 1, status, .. }) => format!("failed with {status}"),
            Some(Failures { count: count @ 2.., status, .. }) => {
                format!("failed with {status}, {count} times")
            }
            _ if delivery.sent > 0 => "accepted".to_owned(),
            _ => "none since this manager serves the subscription".to_owned(),
        })
    }

    /// Records the status with which the last NOTIFY failed.
    pub fn note_failure(&mut self, id: SubscriptionId, status: u16) {
        let Some(delivery) = self.owned.get_mut(&id) else { return };
        if let Some(failures) = &mut delivery.failures {
            failures.status = status;
        }
        if let Some(flow) = delivery.flow {
            let dispatcher = delivery.hop.map(|place| self.next_hops[usize::from(place)].address);
            self.closed.set_unreached(flow, dispatcher.filter(|_| matches!(status, 408 | 430)));
        }
    }

    /// Returns whether the NOTIFY in flight is the first of its epoch, which may have overtaken the 200 that
    /// creates the dialog.
    pub fn is_first(&self, id: SubscriptionId) -> bool {
        self.owned.get(&id).is_some_and(|delivery| delivery.sent == 1)
    }

    /// Returns whether the NOTIFY in flight follows a failed one.
    pub fn is_retry(&self, id: SubscriptionId) -> bool {
        self.owned.get(&id).is_some_and(|delivery| delivery.failures.is_some())
    }

    /// Returns the dispatcher of the accepted NOTIFY that has caused the retry in flight.
    pub fn accepted_through(&self, id: SubscriptionId) -> Option<SocketAddr> {
        self.owned.get(&id)?.failures.as_ref()?.accepted_through
    }

    /// Returns whether the NOTIFY in flight has this branch.
    pub fn is_in_flight(&self, id: SubscriptionId, branch: &str) -> bool {
        let in_flight = self.owned.get(&id).and_then(|delivery| delivery.in_flight.as_ref());
        in_flight.is_some_and(|sent| *sent.branch == *branch)
    }

    /// Handles a NOTIFY that was refused or timed out. If the state changed meanwhile, the new state is sent at once; otherwise the flow
    /// retries. `pause` is the Retry-After of the watcher, which neither changes nor the flow shorten.
    pub fn failed(&mut self, id: SubscriptionId, due: Position, pause: Option<Duration>, now: Instant) {
        let tried = self.end_flight(id, false).map(|sent| sent.position);
        let Some(delivery) = self.owned.get_mut(&id) else { return };
        let has_changed = std::mem::replace(&mut delivery.is_stale, true);
        delivery.accepted_since = 0;
        let failures = delivery.failures.get_or_insert_default();
        failures.count += 1;
        failures.accepted_through = None;
        failures.holds_changes = pause.is_some();
        if let (None, Some(flow)) = (pause, delivery.flow) {
            self.closed.add_failed(flow, id, now);
            if tried.is_some_and(|tried| due > tried || has_changed) {
                self.wake(id, due);
            }
            return;
        }
        // Back off from a watcher that asks for short pauses again and again.
        let shortest = if failures.count == 1 && pause.is_some() {
            Duration::ZERO
        } else {
            RETRIES.nth(failures.count - 1)
        };
        let at = now + pause.unwrap_or_default().clamp(shortest, Self::MAX_PAUSE);
        if let Some(earlier) = failures.retry_at.replace(at) {
            self.retries.remove(&(earlier, id));
        }
        self.retries.insert((at, id));
    }

    /// Handles a NOTIFY that the dispatcher has refused, because the connection has a long queue.
    pub fn slow_down(&mut self, id: SubscriptionId, now: Instant) {
        let Some(sent) = self.end_flight(id, false) else { return };
        self.windows.slow_down(sent.flow, id, now);
        if let Some(delivery) = self.owned.get_mut(&id) {
            delivery.is_stale = true;
            delivery.turn = Turn::InWindow;
        }
    }

    /// Retries all NOTIFYs to the dispatcher at `next_hop`, a thousand per second, because it is connected again.
    /// Returns the branches of those in flight.
    pub fn retry_all(&mut self, next_hop: SocketAddr, now: Instant) -> Vec<Arc<str>> {
        let is_concerned = |delivery: &Delivery| {
            let is_waiting = delivery.failures.is_some() || delivery.in_flight.is_some();
            // Without a stored next hop it may be this one.
            is_waiting
                && delivery.hop.is_none_or(|place| self.next_hops[usize::from(place)].address == next_hop)
        };
        let concerned = self.owned.iter().filter(|(_, delivery)| is_concerned(delivery));
        let concerned: Vec<_> = concerned.map(|(id, _)| *id).collect();
        let mut abandoned = Vec::new();
        for (waits, id) in (0..).zip(concerned) {
            abandoned.extend(self.end_flight(id, false).map(|sent| sent.branch));
            let Some(delivery) = self.owned.get_mut(&id) else { continue };
            delivery.is_stale = true;
            let at = now + Duration::from_millis(waits);
            let earlier =
                delivery.failures.replace(Box::new(Failures { retry_at: Some(at), ..Failures::default() }));
            if let Some(earlier) = earlier.and_then(|failures| failures.retry_at) {
                self.retries.remove(&(earlier, id));
            }
            self.retries.insert((at, id));
        }
        abandoned
    }

    /// Handles a report that the dialog is unreachable. Returns whether such reports have lasted too long; otherwise the flow retries.
    pub fn unreachable(&mut self, id: SubscriptionId, due: Position, now: Instant) -> bool {
        let Some(delivery) = self.owned.get_mut(&id) else { return false };
        let since = *delivery.failures.get_or_insert_default().unreachable_since.get_or_insert(now);
        if now - since >= Self::UNREACHABLE {
            return true;
        }
        self.failed(id, due, None, now);
        false
    }

    /// Queues the subscriptions whose retry or round is due.
    pub fn handle_timeout(&mut self, now: Instant) {
        while let Some(&(_, id)) = self.retries.first().filter(|(at, _)| *at <= now) {
            self.retries.pop_first();
            if let Some(failures) = self.owned.get_mut(&id).and_then(|delivery| delivery.failures.as_mut()) {
                failures.retry_at = None;
            }
            self.retry(id);
        }
        for id in self.closed.take_retries(now, |flow| self.windows.is_sending(flow)) {
            self.retry(id);
        }
        for id in self.windows.take_round(now) {
            self.queue.push(id);
        }
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        let own = self.retries.first().map(|(at, _)| *at);
        [own, self.closed.next_retry(), self.windows.next_round()].into_iter().flatten().min()
    }

    /// Returns whether the subscription waits for room in the window of its phone, or on its connection.
    pub fn awaits_room(&self, id: SubscriptionId) -> bool {
        self.owned.get(&id).is_some_and(|delivery| delivery.turn == Turn::InWindow)
    }

    pub fn awaits_retry(&self, id: SubscriptionId) -> bool {
        let failures = self.owned.get(&id).and_then(|delivery| delivery.failures.as_ref());
        failures.is_some_and(|failures| failures.retry_at.is_some())
    }

    /// Returns whether the last NOTIFY has failed, and no other is in flight.
    pub fn has_failed(&self, id: SubscriptionId) -> bool {
        self.owned
            .get(&id)
            .is_some_and(|delivery| delivery.in_flight.is_none() && delivery.failures.is_some())
    }

    /// Returns the subscriptions whose watchers lack the newest state.
    pub fn dirty(&self) -> &BTreeSet<SubscriptionId> {
        &self.dirty
    }

    /// Returns whether a new Delivered command would differ from the last one.
    pub fn has_moved(&self) -> bool {
        self.moved
    }

    /// Causes a Delivered command, although no NOTIFY was due.
    pub fn request_report(&mut self) {
        self.moved = true;
    }

    pub fn delivered_proposed(&mut self) {
        self.moved = false;
    }

    pub fn delivered_failed(&mut self) {
        self.moved = true;
    }

    pub fn len(&self) -> usize {
        self.owned.len()
    }

    fn pop(&mut self) -> Option<SubscriptionId> {
        if self.is_turn_of_windows {
            self.windows.next_waiting().or_else(|| self.queue.pop())
        } else {
            self.queue.pop().or_else(|| self.windows.next_waiting())
        }
    }

    /// Queues a subscription after a failure, unless a later NOTIFY has made up for it. Each failure leaves the subscription stale.
    fn retry(&mut self, id: SubscriptionId) {
        self.wake(id, Position::default());
    }

    /// Takes the NOTIFY in flight from its subscription and from its flow.
    fn end_flight(&mut self, id: SubscriptionId, is_accepted: bool) -> Option<Box<InFlight>> {
        let sent = self.owned.get_mut(&id)?.in_flight.take()?;
        self.takeover.note_step(id);
        if sent.is_slow {
            self.closed.remove(sent.flow, id);
        } else {
            self.windows.leave(sent.flow, is_accepted);
        }
        Some(sent)
    }
}

impl Delivery {
    /// Returns whether a NOTIFY is queued or in flight. A slow NOTIFY does not count, or phones that are gone would stop a takeover.
    fn is_sending(&self) -> bool {
        self.turn != Turn::None || self.in_flight.as_ref().is_some_and(|sent| !sent.is_slow)
    }

    /// Clears the failures but keeps the scheduled retry.
    fn clear_failures(&mut self) {
        let retry_at = self.failures.take().and_then(|failures| failures.retry_at);
        self.failures = retry_at.map(|at| Box::new(Failures { retry_at: Some(at), ..Failures::default() }));
    }
}

#[cfg(test)]
mod tests;
