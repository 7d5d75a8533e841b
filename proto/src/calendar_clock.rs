//! Reads calendar time from log time. The crate `cluster` decides when a calendar clock jumps.

use crate::v1::CalendarClock;

impl CalendarClock {
    /// Returns the calendar time at a log time, in milliseconds since 1970.
    pub fn time(&self, log: u64) -> u64 {
        log.saturating_add_signed(self.offset)
    }

    /// Returns the calendar time that counts for deletion by age. It takes no part in a jump forward, and then runs at twice the speed.
    pub fn deletion_time(&self, log: u64) -> u64 {
        self.time(log).saturating_sub(self.backlog(log))
    }

    /// Returns how far deletion by age is behind calendar time, in milliseconds.
    pub fn backlog(&self, log: u64) -> u64 {
        self.caught_up_at.saturating_sub(log)
    }

    /// Returns the value for a message: `None` before the first jump, so that the bytes are those of level 3.
    pub fn recorded(self) -> Option<CalendarClock> {
        (self != CalendarClock::default()).then_some(self)
    }
}
