//! The delivery state of the watchers that this node owns. Local, never replicated.
//!
//! A subscription is *dirty* while its watcher has not accepted the newest state. Each dialog has at most one
//! NOTIFY in flight, and the next one has the newest state. After a failure the subscription stays dirty; the
//! NOTIFY is retried after a delay, at the next change, and when the watcher refreshes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use presence::position::Position;
use sip::Instant;

use crate::notifier::send_queue::SendQueue;
use crate::shard::{Subscription, SubscriptionId};
use crate::values::next_hop::NextHop;

/// Call [`Self::own`] for each owned subscription, and [`Self::wake`] when its state changes or its retry is due
/// ([`Self::take_retries`]). For each subscription from [`Self::next_in_queue`] call [`Self::start`], send the NOTIFY,
/// and report its result with [`Self::delivered`], [`Self::failed`] or [`Self::unreachable`].
#[derive(Debug, Default)]
pub(crate) struct Deliveries {
    owned: BTreeMap<SubscriptionId, Delivery>,
    /// Subscriptions ready to send.
    queue: SendQueue,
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
#[derive(Clone, Debug)]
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
    in_flight: Option<Box<InFlight>>,
    failures: Option<Box<Failures>>,
    queued: bool,
    /// The watcher may lack something that no position shows.
    is_stale: bool,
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
struct InFlight {
    position: Position,
    /// The hash of its document, or 0.
    document: u64,
    /// The branch of its client transaction.
    branch: Arc<str>,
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
    /// The dialog was reported unreachable once. The second report ends the subscription.
    was_unreachable: bool,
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
    pub const FIRST_RETRY: Duration = Duration::from_secs(32);
    const LAST_RETRY: Duration = Duration::from_secs(600);
    const SKIPPED_EPOCHS: u32 = 8;
    /// Above: the next hops are forgotten and derived again.
    const MAX_NEXT_HOPS: usize = 256;

    /// Adds an owned subscription whose watcher has everything up to `delivered`. Returns the branch of a NOTIFY in
    /// flight with a CSeq of an older epoch, whose response is meaningless now.
    pub fn own(&mut self, id: SubscriptionId, epoch: u32, delivered: Position) -> Option<Arc<str>> {
        let fresh = Delivery {
            delivered,
            epoch,
            document: 0,
            version: 0,
            sent: 0,
            hop: None,
            in_flight: None,
            failures: None,
            queued: false,
            is_stale: false,
        };
        let delivery = self.owned.entry(id).or_insert(fresh);
        if delivery.epoch == epoch {
            return None;
        }
        delivery.document = 0;
        delivery.is_stale |= delivery.in_flight.is_some();
        delivery.epoch = epoch;
        delivery.sent = 0;
        delivery.hop = None;
        if let Some(failures) = &mut delivery.failures {
            failures.was_unreachable = false;
        }
        delivery.in_flight.take().map(|sent| sent.branch)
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
        let delivery = self.owned.remove(&id)?;
        if let Some(at) = delivery.failures.and_then(|failures| failures.retry_at) {
            self.retries.remove(&(at, id));
        }
        self.dirty.remove(&id);
        self.skipped.remove(&id);
        delivery.in_flight.map(|sent| sent.branch)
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
        // After one failure a change is sent at once, because the datagram may just have been lost. After more it
        // waits for the retry, so that unreachable watchers do not use up the client transactions.
        if let Some(failures) = &mut delivery.failures
            && let Some(at) = failures.retry_at
        {
            if failures.count > 1 || failures.holds_changes {
                return;
            }
            failures.retry_at = None;
            self.retries.remove(&(at, id));
        }
        if delivery.in_flight.is_none() && !delivery.queued {
            delivery.queued = true;
            self.queue.push(id);
        }
    }

    /// Sends the state again, although it has not changed since the last NOTIFY.
    pub fn repeat(&mut self, id: SubscriptionId, due: Position) {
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

    /// Returns whether subscriptions wait in the queue.
    pub fn is_queued(&self) -> bool {
        self.queue.has_next()
    }

    pub fn next_in_queue(&mut self) -> Option<SubscriptionId> {
        while let Some(id) = self.queue.pop() {
            if let Some(delivery) = self.owned.get_mut(&id).filter(|delivery| delivery.queued) {
                delivery.queued = false;
                return Some(id);
            }
        }
        None
    }

    /// Records that the subscriptions which are still queued cannot be notified at once.
    #[inline]
    pub fn begin_wait(&mut self, now: Instant) {
        self.queue.begin_wait(now);
    }

    /// Returns since when the oldest queued subscription waits. A watcher that does not answer has a NOTIFY in flight or a retry, and so
    /// is not queued.
    pub fn waits_since(&self) -> Option<Instant> {
        // The queue keeps the subscriptions that another manager has taken over. They may be many, so return early if none is left.
        self.dirty.first()?;
        self.queue.waits_since(|id| self.owned.get(&id).is_some_and(|delivery| delivery.queued))
    }

    /// Returns the next hops that take no NOTIFYs at present.
    pub fn lagging(&self) -> &BTreeSet<SocketAddr> {
        &self.queue.lagging
    }

    pub fn set_lagging(&mut self, next_hops: BTreeSet<SocketAddr>) {
        self.queue.lagging = next_hops;
    }

    /// Takes back a subscription from [`Self::next_in_queue`] if its next hop lags, and returns whether it did. `of_dialog` is called
    /// only if the next hop is not stored.
    pub fn defers(&mut self, id: SubscriptionId, of_dialog: impl FnOnce() -> Option<NextHop>) -> bool {
        if !self.queue.lagging.is_empty()
            && let Some(delivery) = self.owned.get_mut(&id)
            && let Some(hop) = delivery.hop.map(|place| self.next_hops[usize::from(place)]).or_else(of_dialog)
            && self.queue.lagging.contains(&hop.address)
        {
            delivery.queued = true;
            self.queue.defer(id, hop.address);
            return true;
        }
        false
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
        if delivery.epoch >= Subscription::EPOCHS {
            return Some(NextNotify::DialogUsedUp);
        }
        if delivery.sent + 1 >= 1 << Subscription::CSEQ_BITS {
            return Some(NextNotify::EpochUsedUp);
        }
        delivery.sent += 1;
        let version = delivery.version;
        (delivery.version, delivery.is_stale) = (version + u32::from(has_body), false);
        // Until the response arrives, the watcher may have either document.
        delivery.document = 0;
        delivery.in_flight = Some(Box::new(InFlight { position, document, branch: branch.clone() }));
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

    /// Handles an accepted NOTIFY, or one that need not be repeated.
    pub fn delivered(&mut self, id: SubscriptionId, due: Position) {
        let Some(delivery) = self.owned.get_mut(&id) else { return };
        self.skipped.remove(&id);
        if let Some(sent) = delivery.in_flight.take() {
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

    /// Describes the last NOTIFY for operators; `None` if this node does not own the subscription.
    pub fn last_notify(&self, id: SubscriptionId) -> Option<String> {
        let delivery = self.owned.get(&id)?;
        Some(match delivery.failures.as_deref() {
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
        if let Some(failures) = self.owned.get_mut(&id).and_then(|delivery| delivery.failures.as_mut()) {
            failures.status = status;
        }
    }

    /// Returns whether the NOTIFY in flight is the first of its epoch, which may have overtaken the 200 that
    /// creates the dialog.
    pub fn is_first(&self, id: SubscriptionId) -> bool {
        self.owned.get(&id).is_some_and(|delivery| delivery.sent == 1)
    }

    /// Returns whether the NOTIFY in flight has this branch.
    pub fn is_in_flight(&self, id: SubscriptionId, branch: &str) -> bool {
        let in_flight = self.owned.get(&id).and_then(|delivery| delivery.in_flight.as_ref());
        in_flight.is_some_and(|sent| *sent.branch == *branch)
    }

    /// Handles a NOTIFY that was refused or timed out. If the state changed meanwhile, the new state is sent at
    /// once, else the NOTIFY is retried after a delay that doubles. `pause` is the Retry-After of the watcher,
    /// which changes do not shorten.
    pub fn failed(&mut self, id: SubscriptionId, due: Position, pause: Option<Duration>, now: Instant) {
        let Some(delivery) = self.owned.get_mut(&id) else { return };
        let tried = delivery.in_flight.take().map(|sent| sent.position);
        let has_changed = std::mem::replace(&mut delivery.is_stale, true);
        let failures = delivery.failures.get_or_insert_default();
        failures.count += 1;
        failures.holds_changes = pause.is_some();
        if failures.count == 1 && pause.is_none() && tried.is_some_and(|tried| due > tried || has_changed) {
            self.wake(id, due);
            return;
        }
        let doubled = Self::FIRST_RETRY * (1 << (failures.count - 1).min(8));
        let wait = match pause {
            Some(pause) if failures.count == 1 => pause,
            pause => doubled.max(pause.unwrap_or_default()),
        };
        let at = now + wait.min(Self::LAST_RETRY);
        failures.retry_at = Some(at);
        self.retries.insert((at, id));
    }

    /// Retries all NOTIFYs to the dispatcher at `next_hop`, a thousand per second, because it is connected again.
    /// Returns the branches of those in flight.
    pub fn retry_all(&mut self, next_hop: SocketAddr, now: Instant) -> Vec<Arc<str>> {
        let mut abandoned = Vec::new();
        let mut waits = 0;
        for (id, delivery) in &mut self.owned {
            let retry_at = delivery.failures.as_ref().and_then(|failures| failures.retry_at);
            let is_waiting = retry_at.is_some() || delivery.in_flight.is_some();
            // Without a stored next hop it may be this one.
            if !is_waiting
                || delivery.hop.is_some_and(|place| self.next_hops[usize::from(place)].address != next_hop)
            {
                continue;
            }
            abandoned.extend(delivery.in_flight.take().map(|sent| sent.branch));
            delivery.is_stale = true;
            retry_at.map(|at| self.retries.remove(&(at, *id)));
            let at = now + Duration::from_millis(waits);
            waits += 1;
            delivery.failures = Some(Box::new(Failures { retry_at: Some(at), ..Failures::default() }));
            self.retries.insert((at, *id));
        }
        abandoned
    }

    /// Handles a report that the dialog is unreachable. Returns whether this is the second one in a row; otherwise
    /// the NOTIFY is retried after `pause`.
    pub fn unreachable(&mut self, id: SubscriptionId, due: Position, pause: Duration, now: Instant) -> bool {
        let Some(delivery) = self.owned.get_mut(&id) else { return false };
        if std::mem::replace(&mut delivery.failures.get_or_insert_default().was_unreachable, true) {
            return true;
        }
        self.failed(id, due, Some(pause), now);
        false
    }

    /// Returns the subscriptions whose retry is due.
    pub fn take_retries(&mut self, now: Instant) -> Vec<SubscriptionId> {
        let later = self.retries.split_off(&(Instant(now.0 + 1), SubscriptionId(0)));
        let due = std::mem::replace(&mut self.retries, later);
        let due: Vec<_> = due.into_iter().map(|(_, id)| id).collect();
        for id in &due {
            if let Some(delivery) = self.owned.get_mut(id)
                && let Some(failures) = &mut delivery.failures
            {
                failures.retry_at = None;
            }
        }
        due
    }

    pub fn next_retry(&self) -> Option<Instant> {
        self.retries.first().map(|(at, _)| *at)
    }

    pub fn awaits_retry(&self, id: SubscriptionId) -> bool {
        let failures = self.owned.get(&id).and_then(|delivery| delivery.failures.as_ref());
        failures.is_some_and(|failures| failures.retry_at.is_some())
    }

    /// Returns the subscriptions whose watchers lack the newest state.
    pub fn dirty(&self) -> &BTreeSet<SubscriptionId> {
        &self.dirty
    }

    /// Returns whether a new Delivered command would differ from the last one.
    pub fn has_moved(&self) -> bool {
        self.moved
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
}

impl Delivery {
    /// Clears the failures but keeps the scheduled retry.
    fn clear_failures(&mut self) {
        let retry_at = self.failures.take().and_then(|failures| failures.retry_at);
        self.failures = retry_at.map(|at| Box::new(Failures { retry_at: Some(at), ..Failures::default() }));
    }
}

#[cfg(test)]
mod tests;
