//! How long the managers take for a request at present, smoothed like the round trip of TCP (RFC 6298).
//!
//! A request goes to the next manager after a second, because its manager may have failed. But if the log is slow, all managers are slow.
//! Each copy then becomes a further command, and the copies keep the log slow after the overload has ended.

use std::time::Duration;

use placement::timeouts;
use sip::Instant;

/// Pass to [`Self::record`] only responses of the first manager of a request. The response of a later manager includes the time-out, so
/// one silent manager would make the others seem slow.
#[derive(Debug, Default)]
pub(super) struct ResponseTime {
    smoothed: Duration,
    recorded_at: Instant,
}

/// The smoothed time moves by this fraction of its difference to each response.
const GAIN_DIVISOR: u32 = 8;
/// Managers that have sent no response for this time count as silent, and no longer as slow.
const VALID_FOR: Duration = timeouts::NEXT_MANAGER;

impl ResponseTime {
    pub fn record(&mut self, took: Duration, now: Instant) {
        self.smoothed = (self.at(now) * (GAIN_DIVISOR - 1) + took) / GAIN_DIVISOR;
        self.recorded_at = now;
    }

    /// Returns whether a request of this age probably still waits in a queue.
    pub fn is_usual(&self, age: Duration, now: Instant) -> bool {
        age < 2 * self.at(now)
    }

    fn at(&self, now: Instant) -> Duration {
        if now - self.recorded_at < VALID_FOR { self.smoothed } else { Duration::ZERO }
    }
}
