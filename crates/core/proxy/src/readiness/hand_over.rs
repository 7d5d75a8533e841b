//! When a dispatcher that is cut off closes which connection.
//!
//! A round closes the connections that are open at its start, at the pace of a drain. A phone may come back, because its load balancer is
//! slow or because it knows no other dispatcher. Its calls still work here, so the pause between two rounds doubles.

use std::net::IpAddr;
use std::time::Duration;

use limits::GrowingPause;
use sip::Instant;

/// The rounds of one loss of the managers.
#[derive(Debug)]
pub(crate) struct HandOver {
    /// The time over which a round is spread.
    round_time: Duration,
    next_round: Instant,
    /// The pause after the next round that ends.
    pause: Duration,
    round_end: Instant,
    last_step: Instant,
    /// The connections of this round whose turn has not come.
    waiting: Vec<AcceptedConnection>,
    /// The connections whose turn has come during a call.
    in_calls: Vec<AcceptedConnection>,
}

/// A connection that a phone, a proxy or a PBX has opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcceptedConnection {
    pub number: u64,
    pub source: IpAddr,
}

/// Each step reads all calls, so steps must not follow each timer of the proxy.
const MIN_STEP: Duration = Duration::from_millis(200);
const BETWEEN_ROUNDS: GrowingPause = GrowingPause::new(Duration::from_secs(10), Duration::from_secs(320));

/// Returns the first part of a drain, in which no connection is closed. Load balancers need that time to detect that the dispatcher is
/// not ready, or they would send the phones back.
pub fn balancer_notice(drain: Duration) -> Duration {
    drain * 3 / 10
}

impl HandOver {
    pub fn new(drain: Duration, now: Instant) -> HandOver {
        HandOver {
            round_time: drain - balancer_notice(drain),
            next_round: now + balancer_notice(drain),
            pause: BETWEEN_ROUNDS.first,
            round_end: now,
            last_step: now,
            waiting: Vec::new(),
            in_calls: Vec::new(),
        }
    }

    /// Returns the connections whose turn has come. The caller closes each connection, or passes it to [`Self::postpone`].
    pub fn take_due(
        &mut self,
        now: Instant,
        open: &dyn Fn() -> Vec<AcceptedConnection>,
    ) -> Vec<AcceptedConnection> {
        let elapsed = now - self.last_step;
        if elapsed < MIN_STEP {
            return Vec::new();
        }
        self.last_step = now;
        if self.waiting.is_empty() {
            if now < self.next_round {
                return std::mem::take(&mut self.in_calls);
            }
            self.waiting = open();
            self.in_calls.clear();
            self.round_end = now + self.round_time;
        }
        let time_left = elapsed + (self.round_end - now);
        let staying = self.waiting.len() as u128 * (time_left - elapsed).as_millis() / time_left.as_millis();
        let mut due = self.waiting.split_off(staying as usize);
        if self.waiting.is_empty() {
            self.next_round = now + self.pause;
            self.pause = BETWEEN_ROUNDS.after(self.pause);
        }
        due.append(&mut self.in_calls);
        due
    }

    /// Makes a connection due again at the next step.
    pub fn postpone(&mut self, connection: AcceptedConnection) {
        self.in_calls.push(connection);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_closed_evenly_after_the_notice_for_the_balancer() {
        let closed = closings(Duration::from_secs(10), 1_000, 15_000);

        let count_until = |time| closed.iter().filter(|at| **at <= time).count();
        assert_eq!([count_until(2_999), count_until(10_000), closed.len()], [0, 1_000, 1_000]);
        assert!((450..=550).contains(&count_until(6_500)), "{}", count_until(6_500));
    }

    #[test]
    fn a_phone_that_comes_back_is_sent_away_less_and_less_often() {
        let closed = closings(Duration::ZERO, 1, 1_000_000);

        let seconds = Vec::from_iter(closed.iter().map(|at| at / 1_000));
        assert_eq!(seconds, [0, 10, 30, 70, 150, 310, 630, 950]);
    }

    /// Returns the time of each closing, while each phone comes back at once.
    fn closings(drain: Duration, phones: u64, until: u64) -> Vec<u64> {
        let mut hand_over = HandOver::new(drain, Instant(0));
        let open = || {
            (0..phones).map(|number| AcceptedConnection { number, source: [192, 0, 2, 1].into() }).collect()
        };
        let mut closed = Vec::new();
        for now in (0..until).step_by(250) {
            closed.extend(hand_over.take_due(Instant(now), &open).iter().map(|_| now));
        }
        closed
    }
}
