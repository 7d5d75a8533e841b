//! Whether this manager lacks the CPU time for its work, judged by the wait of its inputs and the age of the log entries that it applies.
//!
//! An entry is also old behind a slow disk or a long link, and less work would not change that. So only the age above the usual age counts,
//! like the queueing delay of LEDBAT (RFC 6817).

use std::time::Duration;

use sip::Instant;

/// Pass each applied entry to [`Self::note_entry`].
#[derive(Debug, Default)]
pub(crate) struct Lateness {
    /// See [`crate::Agent::set_input_delay`].
    pub input_delay: Duration,
    /// The lowest age of an entry. It rises slowly, because a disk or a link may become slower for good.
    usual_age: Duration,
    last_entry_at: Instant,
    late_until: Instant,
}

/// A manager is late if its inputs wait this long, or an entry is this much older than usual.
const MAX_DELAY: Duration = Duration::from_millis(100);
/// How long a manager then counts as late.
const LATE_FOR: Duration = Duration::from_secs(1);
/// The usual age rises by at most the time that passes, divided by this number. So a delay of a second counts as late for 90 s.
const RISE_DIVISOR: u32 = 100;
/// A late manager divides its background work by this number. The work never stops, because the cause may last.
const BACKGROUND_DIVISOR: usize = 32;

impl Lateness {
    /// Takes the age of a log entry when it is applied.
    pub fn note_entry(&mut self, age: Duration, now: Instant) {
        let rise = (now - self.last_entry_at) / RISE_DIVISOR;
        self.last_entry_at = now;
        self.usual_age = age.min(self.usual_age + rise);
        if self.input_delay.max(age - self.usual_age) >= MAX_DELAY {
            self.late_until = now + LATE_FOR;
        }
    }

    /// Returns how many pieces of background work may be open. `usual` is the number while the manager keeps up.
    pub fn background_limit(&self, usual: usize, now: Instant) -> usize {
        let is_late = now < self.late_until || self.input_delay >= MAX_DELAY;
        if is_late { usual.div_ceil(BACKGROUND_DIVISOR) } else { usual }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_entry_slows_the_background_down_for_a_second() {
        let mut lateness = Lateness::default();
        assert_eq!(limit_after(&mut lateness, 0..10_000, 5), 32);

        assert_eq!(limit_after(&mut lateness, 10_000..10_100, 200), 1);

        assert_eq!(limit_after(&mut lateness, 10_100..11_000, 5), 1);
        assert_eq!(limit_after(&mut lateness, 11_000..11_100, 5), 32);
    }

    #[test]
    fn inputs_that_wait_slow_the_background_down_although_the_log_is_quiet_or_in_time() {
        let mut lateness = Lateness { input_delay: MAX_DELAY, ..Lateness::default() };

        assert_eq!(lateness.background_limit(32, Instant(0)), 1);
        assert_eq!(limit_after(&mut lateness, 0..1_000, 5), 1);
    }

    #[test]
    fn the_age_that_a_long_link_gives_every_entry_slows_nothing_down() {
        let mut lateness = Lateness::default();

        assert_eq!(limit_after(&mut lateness, 0..20_000, 180), 32);

        assert_eq!(limit_after(&mut lateness, 20_000..20_100, 300), 1);
    }

    #[test]
    fn a_manager_that_stays_a_second_behind_is_still_late_after_a_minute() {
        let mut lateness = Lateness::default();
        limit_after(&mut lateness, 0..600_000, 5);

        assert_eq!(limit_after(&mut lateness, 600_000..660_000, 1_000), 1);
    }

    /// Applies an entry of this age every 100 ms. All times are in milliseconds.
    fn limit_after(lateness: &mut Lateness, times: std::ops::Range<u64>, age: u64) -> usize {
        for time in times.step_by(100) {
            lateness.note_entry(Duration::from_millis(age), Instant(time));
        }
        lateness.background_limit(32, lateness.last_entry_at)
    }
}
