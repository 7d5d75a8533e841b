//! Measures how long the inputs of a driver wait in their queue.
//!
//! A timestamp in each input would cost a reading of the clock for each message. So one input at a time is timed: the last one in the queue.
//!
//! Behind a full queue, inputs also wait in the sockets and at the dispatchers, which hold several times as many. That wait cannot be seen
//! here, so the timing goes on for as long as the queue is crowded. With the shorter time, answered NOTIFYs would be retransmitted, and the
//! responses to these copies would keep the queue full.

use std::time::Duration;

use placement::timeouts;
use sip::transaction::TRANSACTION_LIFETIME;
use tokio::time::Instant;

/// Call [`Self::count_handled`] for each input, and [`Self::update`] in each turn of the driver.
#[derive(Debug, Default)]
pub struct InputDelay {
    /// Since when the timed input waits; `None` while the queue is empty.
    timed_since: Option<Instant>,
    /// The inputs up to the timed one that are still in the queue.
    unhandled: usize,
    /// The wait of the input that was timed before.
    last_wait: Duration,
}

/// Without a limit, the NOTIFYs to phones that are gone would never end, and would take all transactions. It leaves each NOTIFY time for
/// retransmissions after the delay has ended.
const MAX_DELAY: Duration = timeouts::below(Duration::from_secs(16), TRANSACTION_LIFETIME);

impl InputDelay {
    pub fn count_handled(&mut self) {
        self.unhandled = self.unhandled.saturating_sub(1);
    }

    /// Takes the length and the limit of the queue, and returns the present delay.
    pub fn update(&mut self, waiting: usize, limit: usize, now: Instant) -> Duration {
        if waiting == 0 {
            *self = InputDelay::default();
            return Duration::ZERO;
        }
        let waited = self.timed_since.map_or(Duration::ZERO, |since| now - since);
        // The readers refill the queue only between the turns of the driver, so it is seldom seen full.
        let is_crowded = self.timed_since.is_some() && waiting > limit / 2;
        if self.unhandled == 0 && !is_crowded {
            *self = InputDelay { timed_since: Some(now), unhandled: waiting, last_wait: waited };
        }
        waited.max(self.last_wait).min(MAX_DELAY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_is_the_time_that_the_driver_needs_for_the_queue() {
        let mut after_a_queue_of = driver();

        assert_eq!(after_a_queue_of(2_000, 0..701), 700);
        assert_eq!(after_a_queue_of(2_000, 701..9_000), 2_000);
        assert_eq!(after_a_queue_of(10, 9_000..12_000), 10);
        assert_eq!(after_a_queue_of(0, 12_000..12_001), 0);
    }

    #[test]
    fn the_delay_grows_to_its_limit_while_inputs_may_wait_behind_the_queue() {
        let mut after_a_queue_of = driver();

        assert_eq!(after_a_queue_of(4_000, 0..10_001), 10_000);
        assert_eq!(after_a_queue_of(4_000, 10_001..60_000), MAX_DELAY.as_millis());
        assert_eq!(after_a_queue_of(10, 60_000..60_100), 10);
    }

    /// Returns a driver that handles an input in each of the given milliseconds, while new inputs keep the queue at the given length. It
    /// returns its last delay.
    fn driver() -> impl FnMut(usize, std::ops::Range<u64>) -> u128 {
        let start = Instant::now();
        let mut delay = InputDelay::default();
        move |waiting, times| {
            let delays = times.map(|millis| {
                delay.count_handled();
                delay.update(waiting, 4_096, start + Duration::from_millis(millis))
            });
            delays.fold(0, |_, delay| delay.as_millis())
        }
    }
}
