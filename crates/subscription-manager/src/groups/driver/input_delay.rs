//! Measures how long the inputs of a driver wait in their queue.
//!
//! A timestamp in each input would cost a reading of the clock for each message. So one input at a time is timed: the last one in the queue.

use std::time::Duration;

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

impl InputDelay {
    pub fn count_handled(&mut self) {
        self.unhandled = self.unhandled.saturating_sub(1);
    }

    /// Takes the length of the queue, and returns the present delay.
    pub fn update(&mut self, waiting: usize, now: Instant) -> Duration {
        if waiting == 0 {
            *self = InputDelay::default();
            return Duration::ZERO;
        }
        let waited = self.timed_since.map_or(Duration::ZERO, |since| now - since);
        if self.unhandled == 0 {
            *self = InputDelay { timed_since: Some(now), unhandled: waiting, last_wait: waited };
        }
        waited.max(self.last_wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_is_the_time_that_the_driver_needs_for_the_queue() {
        let start = Instant::now();
        let mut delay = InputDelay::default();
        // The driver handles an input each millisecond, and new inputs keep the queue at its length.
        let mut after_a_queue_of = |waiting, times: std::ops::Range<u64>| {
            let delays = times.map(|millis| {
                delay.count_handled();
                delay.update(waiting, start + Duration::from_millis(millis))
            });
            delays.fold(0, |_, delay| delay.as_millis())
        };

        assert_eq!(after_a_queue_of(2_000, 0..701), 700);
        assert_eq!(after_a_queue_of(2_000, 701..9_000), 2_000);
        assert_eq!(after_a_queue_of(10, 9_000..12_000), 10);
        assert_eq!(after_a_queue_of(0, 12_000..12_001), 0);
    }
}
