//! How many NOTIFYs may be on their way to one phone, and over one connection.
//!
//! A phone's window begins small, and grows with each answer. So a site that has lost its line takes few of the manager's transactions,
//! and other phones do not wait for its time-outs. A slow NOTIFY leaves the window, or a dialog that the phone ignores would block the others.
//!
//! Many phones, and all managers, may share the connection of a proxy, and only the dispatcher knows its queue. When the dispatcher
//! refuses a NOTIFY, the NOTIFYs of that connection leave in rounds. Each refusal makes the next round smaller, and a round without any
//! doubles it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use sip::Instant;

use super::FlowId;
use crate::mutants::{Mutant, broken};
use crate::shard::SubscriptionId;

#[derive(Debug, Default)]
pub(crate) struct Windows {
    phones: BTreeMap<FlowId, Window>,
    /// The flows that may have both room and waiting subscriptions.
    ready: VecDeque<FlowId>,
    /// By way and connection.
    busy: BTreeMap<(u32, u32), BusyConnection>,
    next_round: Instant,
}

#[derive(Debug, Default)]
struct Window {
    in_flight: u32,
    /// Since the flow was last idle.
    answered: u32,
    waiting: VecDeque<SubscriptionId>,
    is_ready: bool,
}

#[derive(Debug, Default)]
struct BusyConnection {
    waiting: VecDeque<SubscriptionId>,
    per_round: usize,
    sent: usize,
    was_refused: bool,
}

const FIRST_WINDOW: u32 = 4;
const ROUND: Duration = Duration::from_millis(50);

impl Windows {
    /// Returns whether a NOTIFY may start; if not, the subscription waits here. `is_answer`: the NOTIFY answers a request, which shows that
    /// the phone is there.
    pub fn admits(&mut self, flow: FlowId, id: SubscriptionId, is_answer: bool) -> bool {
        if let Some(busy) = self.busy.get_mut(&(flow.way, flow.connection))
            && busy.sent >= busy.per_round
        {
            busy.waiting.push_back(id);
            return false;
        }
        if let Some(window) = self.phones.get_mut(&flow)
            && !is_answer
            && !window.has_room()
        {
            window.waiting.push_back(id);
            return false;
        }
        true
    }

    pub fn enter(&mut self, flow: FlowId) {
        self.phones.entry(flow).or_default().in_flight += 1;
        if let Some(busy) = self.busy.get_mut(&(flow.way, flow.connection)) {
            busy.sent += 1;
        }
    }

    pub fn leave(&mut self, flow: FlowId, is_answered: bool) {
        let Some(window) = self.phones.get_mut(&flow) else { return };
        window.in_flight -= 1;
        window.answered = window.answered.saturating_add(is_answered.into());
        if window.is_ready {
            return;
        }
        if !window.waiting.is_empty() {
            window.is_ready = true;
            self.ready.push_back(flow);
        } else if window.in_flight == 0 {
            self.phones.remove(&flow);
        }
    }

    pub fn is_sending(&self, flow: FlowId) -> bool {
        self.phones.contains_key(&flow)
    }

    /// Returns whether [`Self::next_waiting`] may have a result.
    pub fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Returns a subscription whose phone has room again. The phones take turns.
    pub fn next_waiting(&mut self) -> Option<SubscriptionId> {
        while let Some(flow) = self.ready.pop_front() {
            let Some(window) = self.phones.get_mut(&flow) else { continue };
            if window.has_room()
                && let Some(id) = window.waiting.pop_front()
            {
                // The flow stays ready: the subscription may turn out to need no NOTIFY, and then no answer would wake the others.
                self.ready.push_back(flow);
                return Some(id);
            }
            window.is_ready = false;
            if window.in_flight == 0 {
                self.phones.remove(&flow);
            }
        }
        None
    }

    /// Keeps a subscription whose NOTIFY the dispatcher has refused for the queue of its connection.
    pub fn slow_down(&mut self, flow: FlowId, id: SubscriptionId, now: Instant) {
        if self.busy.is_empty() {
            self.next_round = now + ROUND;
        }
        let busy = self.busy.entry((flow.way, flow.connection)).or_default();
        busy.per_round = busy.per_round.saturating_sub(1);
        busy.was_refused = true;
        busy.waiting.push_back(id);
    }

    pub fn next_round(&self) -> Option<Instant> {
        (!self.busy.is_empty()).then_some(self.next_round)
    }

    /// Returns the subscriptions of the next round, if that is due.
    pub fn take_round(&mut self, now: Instant) -> Vec<SubscriptionId> {
        let mut round = Vec::new();
        if self.next_round().is_none_or(|at| now < at) {
            return round;
        }
        self.next_round = now + ROUND;
        self.busy.retain(|_, busy| {
            if busy.waiting.is_empty() {
                return false;
            }
            if !std::mem::take(&mut busy.was_refused) {
                busy.per_round = (2 * busy.per_round).min(busy.waiting.len());
            }
            busy.per_round = busy.per_round.max(1);
            busy.sent = 0;
            round.extend(busy.waiting.drain(..busy.per_round.min(busy.waiting.len())));
            true
        });
        round
    }
}

impl Window {
    fn has_room(&self) -> bool {
        self.in_flight < FIRST_WINDOW.saturating_add(self.answered) || broken(Mutant::NoFlowWindow)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{DESK, phone};
    use super::*;

    #[test]
    fn the_window_of_a_phone_doubles_with_each_round_trip_and_is_forgotten_at_the_end() {
        let mut windows = Windows::default();
        let mut sent = send(&mut windows, DESK, 0..30);

        let mut round_trips = Vec::new();
        while sent > 0 {
            round_trips.push(sent);
            (0..sent).for_each(|_| windows.leave(DESK, true));
            sent = 0;
            while windows.next_waiting().is_some() {
                windows.enter(DESK);
                sent += 1;
            }
        }

        assert_eq!(round_trips, [4, 8, 16, 2]);
        assert!(!windows.is_sending(DESK));
    }

    #[test]
    fn a_full_window_delays_neither_another_phone_nor_the_answer_to_a_request() {
        let mut windows = Windows::default();
        send(&mut windows, DESK, 0..30);

        assert!(windows.admits(phone(1, 2), SubscriptionId(30), false));
        assert!(windows.admits(DESK, SubscriptionId(31), true));
    }

    #[test]
    fn the_rounds_of_a_busy_connection_follow_its_rate_with_few_refusals() {
        const RATE: usize = 60;
        let mut windows = Windows::default();
        (0..6_000).for_each(|id| windows.slow_down(DESK, SubscriptionId(id), Instant(0)));
        assert!(windows.admits(phone(2, 1), SubscriptionId(0), false), "another connection");

        let mut refused = 0;
        let mut rounds = 0;
        while let Some(now) = windows.next_round() {
            rounds += 1;
            for id in windows.take_round(now).into_iter().skip(RATE) {
                refused += 1;
                windows.slow_down(DESK, id, now);
            }
        }

        assert!(rounds < 6_000 / RATE + 10, "{rounds} rounds");
        assert!(refused < 6_000 / 2 + RATE, "{refused} refusals");
    }

    fn send(windows: &mut Windows, flow: FlowId, ids: std::ops::Range<u64>) -> usize {
        let mut sent = 0;
        for id in ids {
            if windows.admits(flow, SubscriptionId(id), false) {
                windows.enter(flow);
                sent += 1;
            }
        }
        sent
    }
}
