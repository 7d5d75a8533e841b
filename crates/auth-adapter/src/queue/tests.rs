use std::assert_matches;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::CallPriority::{Background, NewKey, Registration, Reported};
use super::*;

const RULES: QueueRules =
    QueueRules { in_flight: 256, length: 100_000, deadline: Duration::from_millis(300) };
const START: Instant = Instant(0);

#[test]
fn domains_take_turns_and_within_a_domain_registrations_go_first() {
    let mut queue = CallQueue::new(RULES);
    for (call, domain, priority) in [
        ("a key 1", "a", NewKey),
        ("a key 2", "a", NewKey),
        ("a key 3", "a", NewKey),
        ("a register", "a", Registration),
        ("b key", "b", NewKey),
        ("c key", "c", NewKey),
    ] {
        queue.push(call, domain, priority, START).unwrap();
    }

    assert_eq!(order(&mut queue), ["a register", "b key", "c key", "a key 1", "a key 2", "a key 3"]);
}

#[test]
fn the_background_goes_behind_clients_but_gets_every_eighth_turn() {
    let mut queue = CallQueue::new(RULES);
    for (call, count, priority) in [('b', 4, Background), ('c', 15, NewKey)] {
        for _ in 0..count {
            queue.push(call, "a", priority, START).unwrap();
        }
    }

    assert_eq!(String::from_iter(order(&mut queue)), "cccccccbcccccccbcbb");
}

#[test]
fn a_call_of_the_background_can_move_up_to_the_clients() {
    let mut queue = CallQueue::new(RULES);
    let place = queue.push("recheck", "a", Background, START).unwrap();
    queue.push("key", "a", NewKey, START).unwrap();

    queue.requeue(place, Registration);

    assert_eq!((order(&mut queue), queue.queued()), (vec!["recheck", "key"], 0));
}

#[test]
fn neither_one_domain_nor_the_background_fills_the_queue() {
    let mut queue = CallQueue::new(QueueRules { length: 100, ..RULES });

    let background = (0..100).filter(|domain| queue.push((), &domain.to_string(), Background, START).is_ok());
    assert_eq!(background.count(), 50);
    while queue.push((), "a", NewKey, START).is_ok() {}

    assert!(queue.push((), "b", NewKey, START).is_ok());
}

#[test]
fn reported_accounts_get_places_beside_a_burst_but_never_more_than_half() {
    let places_beside = |keys| {
        let mut queue = CallQueue::new(QueueRules { length: 100, ..RULES });
        (0..keys).for_each(|_| _ = queue.push((), "a", NewKey, START).unwrap());
        (0..100).filter(|domain| queue.push((), &domain.to_string(), Reported, START).is_ok()).count()
    };

    assert_eq!([places_beside(0), places_beside(60)], [50, 40]);
}

#[test]
fn a_burst_is_answered_at_the_rate_of_billing_without_a_time_out() {
    // Workers, the time for an answer, the round trip, and the rate that the burst must reach.
    for (workers, work, distance, rate) in
        [(10, 20, 0, 490), (4, 30, 0, 130), (1, 30, 0, 33), (1_000, 1, 150, 900), (20, 10, 200, 450)]
    {
        let mut burst = Burst::new(RULES);

        let took = burst.run(10_000, workers, work, distance);

        assert_eq!(burst.time_outs, 0, "{workers} workers");
        assert!(10_000_000 / took >= rate, "{workers} workers: {took} ms");
    }
}

#[test]
fn the_limit_falls_while_billing_is_slow_and_rises_again_up_to_the_setting() {
    let mut burst = Burst::new(QueueRules { in_flight: 40, ..RULES });

    let limits = [100, 2, 100].map(|workers| {
        burst.run(2_000, workers, 20, 0);
        burst.queue.limit()
    });

    assert_matches!(limits, [40, 2..=20, 40]);
    // No limit can save the calls that began before the first time-out.
    assert!(burst.time_outs <= 2 * 40, "{}", burst.time_outs);
}

#[test]
fn the_limit_recovers_if_billing_becomes_slow_at_any_load() {
    let mut burst = Burst::new(RULES);
    burst.run(2_000, 1_000, 20, 0);

    let took = burst.run(10_000, 1_000, 20, 180);

    assert!(took < 15_000, "{took} ms");
    assert_eq!(burst.queue.limit(), 256);
}

#[test]
fn a_limit_that_is_not_reached_does_not_grow() {
    let mut burst = Burst::new(RULES);

    for _ in 0..1_000 {
        burst.run(1, 10, 20, 0);
    }

    assert_eq!(burst.queue.limit(), 8);
}

#[test]
fn time_outs_halve_the_limit_once_unless_a_later_call_was_answered() {
    for (answered, limit) in [(0, 4), (7, 8)] {
        let mut queue = CallQueue::new(RULES);
        for _ in 0..8 {
            queue.push((), "a", NewKey, START).unwrap();
        }
        let mut turns: Vec<_> = std::iter::from_fn(|| queue.pop(START)).map(|(_, turn)| turn).collect();

        queue.finish(turns.remove(answered), CallOutcome::Answered, Instant(20));
        for turn in turns {
            queue.finish(turn, CallOutcome::Unanswered, Instant(300));
        }

        assert_eq!(queue.limit(), limit, "call {answered} was answered");
    }
}

/// Empties the queue, and returns its calls.
fn order<T>(queue: &mut CallQueue<T>) -> Vec<T> {
    let mut calls = Vec::new();
    while let Some((call, turn)) = queue.pop(START) {
        queue.finish(turn, CallOutcome::Unmade, START);
        calls.push(call);
    }
    calls
}

/// A queue before a billing system whose workers take the calls in order, also those that have timed out.
struct Burst {
    queue: CallQueue<usize>,
    now: u64,
    time_outs: usize,
}

impl Burst {
    fn new(rules: QueueRules) -> Burst {
        Burst { queue: CallQueue::new(rules), now: 0, time_outs: 0 }
    }

    /// Returns the duration of the burst. Times are in milliseconds.
    fn run(&mut self, calls: usize, workers: usize, work: u64, distance: u64) -> u64 {
        let began = self.now;
        for call in 0..calls {
            self.queue.push(call, "a", NewKey, Instant(began)).unwrap();
        }
        let mut free_at: BinaryHeap<_> = (0..workers).map(|_| Reverse(began)).collect();
        let mut ends = BTreeMap::new();
        loop {
            while let Some((call, turn)) = self.queue.pop(Instant(self.now)) {
                let done = free_at.pop().unwrap().0.max(self.now) + work;
                free_at.push(Reverse(done));
                let (answer, time_out) = (done + distance, self.now + 300);
                let outcome = if answer < time_out { CallOutcome::Answered } else { CallOutcome::Unanswered };
                ends.insert((answer.min(time_out), call), (turn, outcome));
            }
            let Some(((end, _), (turn, outcome))) = ends.pop_first() else { return self.now - began };
            self.now = end;
            self.time_outs += usize::from(outcome == CallOutcome::Unanswered);
            self.queue.finish(turn, outcome, Instant(end));
        }
    }
}
