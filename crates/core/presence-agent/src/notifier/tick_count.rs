//! Counts work in each [`TICK`] of time. A count for each call of `tick` would limit nothing, because reports of billing, takeovers and
//! changes of the catalogue cause any number of such calls.

use std::time::Duration;

use sip::Instant;

use crate::values::TICK;

#[derive(Debug, Default)]
pub(super) struct TickCount {
    count: usize,
    interval_end: Instant,
}

impl TickCount {
    /// Returns the count of the present interval.
    pub fn get(&self, now: Instant) -> usize {
        if now < self.interval_end { self.count } else { 0 }
    }

    pub fn increment(&mut self, now: Instant) {
        self.count = self.get(now) + 1;
        self.interval_end = (now + Duration::from_millis(1)).rounded_up(TICK);
    }
}
