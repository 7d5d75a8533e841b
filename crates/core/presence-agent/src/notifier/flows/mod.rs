//! What the owner knows about the way to each phone. Local, never replicated.
//!
//! A flow is *open* while its NOTIFYs are accepted. It is *closed* from a NOTIFY that fails or is slow until the next one is accepted, or
//! until its user is authenticated over it. A closed flow keeps the subscriptions whose NOTIFYs have failed, and retries one of them at a
//! time. When it opens, all follow at once.
//!
//! An open flow without NOTIFYs in flight has no entry, so idle phones cost no memory.

mod sizes;
mod windows;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::ops::{Bound, RangeInclusive};
use std::time::Duration;

use limits::GrowingPause;
use sip::control::FlowSign;
use sip::{FlowToken, Instant, Transport};

pub(super) use self::sizes::{Floor, MessageSizes, SMALL, SizeLimits};
pub(super) use self::windows::Windows;
use crate::shard::{Dialog, SubscriptionId};

/// Identifies the flow of one phone by hashes. Phones behind a proxy share `way` and `connection`. A collision only makes two phones
/// share a window and their retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FlowId {
    /// See [`FlowToken::way`].
    way: u32,
    /// See [`FlowSign::user`].
    user: u32,
    connection: u32,
    contact: u32,
}

/// The closed flows.
#[derive(Debug, Default)]
pub(super) struct ClosedFlows {
    flows: BTreeMap<FlowId, Closed>,
    /// One entry for each flow.
    retries: BTreeSet<(Instant, FlowId)>,
}

#[derive(Debug)]
struct Closed {
    since: Instant,
    /// The dispatcher, if the last NOTIFY that has ended did not reach the phone.
    unreached_at: Option<SocketAddr>,
    /// The subscriptions whose NOTIFYs are in flight for longer than a phone needs.
    slow: BTreeSet<SubscriptionId>,
    failed: BTreeSet<SubscriptionId>,
    /// The failed subscriptions take turns, so that one which the phone ignores blocks no other.
    last_retried: SubscriptionId,
    retries: u32,
    retry_at: Instant,
    /// A sign of life causes one try between two retries. A proxy sends such signs all the time, also while one of its phones is gone.
    was_tried_early: bool,
}

/// The NOTIFYs to send again.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Repeats {
    pub slow: Vec<SubscriptionId>,
    pub failed: Vec<SubscriptionId>,
}

/// A phone counts as lost for this time after its flow has closed. Otherwise a phone that has left for good would count until its
/// subscriptions expire.
const LOST_FOR: Duration = Duration::from_secs(300);
/// The most lost phones of one dispatcher in the status. The verdict needs no more.
const MAX_LOST: usize = 1_000;
/// The pauses before a failed NOTIFY is repeated.
pub(super) const RETRIES: GrowingPause = GrowingPause::new(Duration::from_secs(1), Duration::from_secs(32));

impl FlowId {
    pub const ALL: RangeInclusive<FlowId> = FlowId::FIRST..=FlowId::LAST;
    const FIRST: FlowId = FlowId { way: 0, user: 0, connection: 0, contact: 0 };
    const LAST: FlowId = FlowId { way: u32::MAX, user: u32::MAX, connection: u32::MAX, contact: u32::MAX };

    pub fn of(dialog: &Dialog) -> FlowId {
        let token = dialog.flow();
        let contact = placement::hash(dialog.remote_target().as_bytes()) as u32;
        FlowId {
            way: token.map_or(contact, |token| token.way() as u32),
            user: FlowSign::user(dialog.remote_party()),
            connection: token.map_or(0, |token| token.connection as u32),
            contact,
        }
    }

    pub fn connection(self) -> u32 {
        self.connection
    }

    pub fn of_way(token: &FlowToken) -> RangeInclusive<FlowId> {
        let way = token.way() as u32;
        FlowId { way, ..FlowId::FIRST }..=FlowId { way, ..FlowId::LAST }
    }

    /// Returns the flows over connections from a host.
    pub fn of_host(host: IpAddr) -> RangeInclusive<FlowId> {
        let remote = SocketAddr::new(host, 0);
        FlowId::of_way(&FlowToken { transport: Transport::Tcp, listener: remote, remote, connection: 0 })
    }

    pub fn of_user(token: &FlowToken, user: u32) -> RangeInclusive<FlowId> {
        let way = token.way() as u32;
        FlowId { way, user, ..FlowId::FIRST }..=FlowId { way, user, ..FlowId::LAST }
    }
}

impl ClosedFlows {
    pub fn add_slow(&mut self, flow: FlowId, id: SubscriptionId, now: Instant) {
        self.close(flow, now).slow.insert(id);
    }

    pub fn add_failed(&mut self, flow: FlowId, id: SubscriptionId, now: Instant) {
        self.close(flow, now).failed.insert(id);
    }

    /// Records at which dispatcher a NOTIFY has not reached the phone; `None` if the phone itself has refused it.
    pub fn set_unreached(&mut self, flow: FlowId, dispatcher: Option<SocketAddr>) {
        if let Some(closed) = self.flows.get_mut(&flow) {
            closed.unreached_at = dispatcher;
        }
    }

    /// Removes a subscription. The flow keeps its back-off.
    pub fn remove(&mut self, flow: FlowId, id: SubscriptionId) {
        if let Some(closed) = self.flows.get_mut(&flow) {
            closed.slow.remove(&id);
            closed.failed.remove(&id);
        }
    }

    pub fn open(&mut self, flows: RangeInclusive<FlowId>) -> Repeats {
        let mut repeats = Repeats::default();
        for (flow, closed) in self.flows.extract_if(flows, |_, _| true) {
            self.retries.remove(&(closed.retry_at, flow));
            repeats.slow.extend(closed.slow);
            repeats.failed.extend(closed.failed);
        }
        repeats
    }

    /// Opens the flow of an answered NOTIFY. Slow NOTIFYs over a connection keep it closed: they have no retransmission, and the next sign
    /// of the phone, or the end of their connection, must still find them.
    pub fn open_answered(&mut self, flow: FlowId) -> Repeats {
        match self.flows.get_mut(&flow) {
            Some(closed) if flow.connection != 0 && !closed.slow.is_empty() => {
                closed.unreached_at = None;
                Repeats { slow: Vec::new(), failed: Vec::from_iter(std::mem::take(&mut closed.failed)) }
            }
            _ => self.open(flow..=flow),
        }
    }

    pub fn allow_early_try(&mut self, flow: FlowId) {
        if let Some(closed) = self.flows.get_mut(&flow) {
            closed.was_tried_early = false;
        }
    }

    pub fn may_try_early(&self, flows: RangeInclusive<FlowId>) -> bool {
        self.flows.range(flows).any(|(_, closed)| !closed.was_tried_early)
    }

    /// Returns what to send after a sign of life. The flows stay closed until a NOTIFY is accepted.
    pub fn try_early(&mut self, flows: RangeInclusive<FlowId>) -> Repeats {
        let mut repeats = Repeats::default();
        for (_, closed) in self.flows.range_mut(flows) {
            if !std::mem::replace(&mut closed.was_tried_early, true) {
                repeats.slow.extend(&closed.slow);
                repeats.failed.extend(closed.take_next());
            }
        }
        repeats
    }

    /// Returns the subscriptions with a slow NOTIFY on the connections for which `is_meant` is true.
    pub fn slow(&self, flows: RangeInclusive<FlowId>, is_meant: impl Fn(u32) -> bool) -> Vec<SubscriptionId> {
        let meant = self.flows.range(flows).filter(|(flow, _)| is_meant(flow.connection));
        meant.flat_map(|(_, closed)| closed.slow.iter().copied()).collect()
    }

    /// Returns the subscriptions whose last NOTIFY has failed.
    pub fn failed(&self, flows: RangeInclusive<FlowId>) -> impl Iterator<Item = SubscriptionId> {
        self.flows.range(flows).flat_map(|(_, closed)| closed.failed.iter().copied())
    }

    /// Returns the subscriptions to retry. `is_sending` says whether a flow has a NOTIFY in its window.
    pub fn take_retries(&mut self, now: Instant, is_sending: impl Fn(FlowId) -> bool) -> Vec<SubscriptionId> {
        let mut due = Vec::new();
        while let Some(&(_, flow)) = self.retries.first().filter(|(at, _)| *at <= now) {
            self.retries.pop_first();
            let Some(closed) = self.flows.get_mut(&flow) else { continue };
            if let Some(id) = closed.take_next() {
                due.push(id);
                closed.retries += 1;
                closed.was_tried_early = false;
            } else if closed.slow.is_empty() && !is_sending(flow) {
                self.flows.remove(&flow);
                continue;
            }
            closed.retry_at = now + RETRIES.nth(closed.retries);
            self.retries.insert((closed.retry_at, flow));
        }
        due
    }

    pub fn next_retry(&self) -> Option<Instant> {
        self.retries.first().map(|(at, _)| *at)
    }

    pub fn closed_since(&self, flow: FlowId) -> Option<Instant> {
        self.flows.get(&flow).map(|closed| closed.since)
    }

    pub fn len(&self) -> usize {
        self.flows.len()
    }

    /// Returns the phones that are not reached and whose flows have closed lately, by their dispatchers. A phone has the same hash at
    /// every manager.
    pub fn lost_phones(&self, now: Instant) -> BTreeMap<SocketAddr, BTreeSet<u32>> {
        let mut lost = BTreeMap::<_, BTreeSet<_>>::new();
        for (flow, closed) in self.flows.iter().filter(|(_, closed)| now - closed.since < LOST_FOR) {
            let Some(dispatcher) = closed.unreached_at else { continue };
            let phones = lost.entry(dispatcher).or_default();
            if phones.len() < MAX_LOST {
                phones.insert(flow.user.wrapping_add(flow.contact));
            }
        }
        lost
    }

    fn close(&mut self, flow: FlowId, now: Instant) -> &mut Closed {
        self.flows.entry(flow).or_insert_with(|| {
            let retry_at = now + RETRIES.first;
            self.retries.insert((retry_at, flow));
            Closed {
                since: now,
                unreached_at: None,
                slow: BTreeSet::new(),
                failed: BTreeSet::new(),
                last_retried: SubscriptionId(0),
                retries: 0,
                retry_at,
                was_tried_early: false,
            }
        })
    }
}

impl Closed {
    fn take_next(&mut self) -> Option<SubscriptionId> {
        let mut later = self.failed.range((Bound::Excluded(self.last_retried), Bound::Unbounded));
        self.last_retried = *later.next().or(self.failed.first())?;
        self.failed.take(&self.last_retried)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    const ONE: SubscriptionId = SubscriptionId(1);
    const TWO: SubscriptionId = SubscriptionId(2);
    pub const DESK: FlowId = phone(1, 1);

    #[test]
    fn a_closed_flow_retries_its_subscriptions_in_turns_with_growing_pauses() {
        let mut flows = failed();

        let mut retried = Vec::new();
        while let Some(now) = flows.next_retry().filter(|now| now.0 < 100_000) {
            for id in flows.take_retries(now, |_| false) {
                retried.push((now.0 / 1_000, id));
                flows.add_failed(DESK, id, now);
            }
        }

        assert_eq!(retried, [(1, ONE), (3, TWO), (7, ONE), (15, TWO), (31, ONE), (63, TWO), (95, ONE)]);
    }

    #[test]
    fn a_flow_that_opens_sends_all_and_leaves_other_phones_of_its_proxy_alone() {
        let mut flows = failed();
        flows.add_slow(DESK, SubscriptionId(3), Instant(0));
        flows.add_failed(phone(1, 2), SubscriptionId(4), Instant(5_000));

        let repeats = flows.open(DESK..=DESK);

        assert_eq!(repeats, Repeats { slow: vec![SubscriptionId(3)], failed: vec![ONE, TWO] });
        assert_eq!((flows.closed_since(DESK), flows.next_retry()), (None, Some(Instant(6_000))));
    }

    #[test]
    fn signs_of_life_cause_one_try_between_two_retries() {
        let mut flows = failed();

        assert_eq!(flows.try_early(DESK..=DESK).failed, [ONE]);
        assert!(!flows.may_try_early(DESK..=DESK));
        assert_eq!(flows.try_early(DESK..=DESK), Repeats::default());

        flows.take_retries(Instant(1_000), |_| false);
        assert!(flows.may_try_early(DESK..=DESK));
    }

    #[test]
    fn a_flow_without_subscriptions_is_forgotten() {
        let mut flows = failed();
        flows.remove(DESK, ONE);
        flows.remove(DESK, TWO);

        flows.take_retries(Instant(1_000), |_| false);

        assert_eq!((flows.closed_since(DESK), flows.next_retry()), (None, None));
    }

    #[test]
    fn a_phone_that_refuses_is_not_lost_and_a_dispatcher_has_a_limited_number_of_lost_phones() {
        let [one, other] = ["10.0.0.1:7000", "10.0.0.2:7000"].map(|address| address.parse().unwrap());
        let mut flows = ClosedFlows::default();
        let unreached = [Some(one); 2 * MAX_LOST].into_iter().chain([Some(other), None]);
        for (number, dispatcher) in (0..).zip(unreached) {
            flows.add_failed(phone(number, number), ONE, Instant(0));
            flows.set_unreached(phone(number, number), dispatcher);
        }

        let lost = flows.lost_phones(Instant(1_000));

        assert_eq!((lost.len(), lost[&one].len(), lost[&other].len()), (2, MAX_LOST, 1));
    }

    pub const fn phone(way: u32, user: u32) -> FlowId {
        FlowId { way, user, connection: way, contact: user }
    }

    fn failed() -> ClosedFlows {
        let mut flows = ClosedFlows::default();
        flows.add_failed(DESK, ONE, Instant(0));
        flows.add_failed(DESK, TWO, Instant(0));
        flows
    }
}
