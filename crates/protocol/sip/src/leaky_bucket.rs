//! A leaky bucket: limits a rate with a burst.

use crate::time::Instant;

/// Rises by one with each event and falls by `per_second`. The caller passes the same rate and burst each time: first
/// [`Self::has_room`], then [`Self::raise`] if the event is admitted.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct LeakyBucket {
    height: f64,
    at: Instant,
}

/// Above any rounding error, and far below one event.
const ROUNDING: f64 = 1e-6;

impl LeakyBucket {
    /// Returns whether one more event stays within `burst`.
    pub fn has_room(self, burst: f64, per_second: f64, now: Instant) -> bool {
        self.now(per_second, now) + 1.0 <= burst + ROUNDING
    }

    /// Counts an event. The level does not rise above `max`.
    pub fn raise(&mut self, max: f64, per_second: f64, now: Instant) {
        let height = (self.now(per_second, now) + 1.0).min(max);
        *self = LeakyBucket { height, at: now };
    }

    /// Takes back an event.
    pub fn lower(&mut self, per_second: f64, now: Instant) {
        *self = LeakyBucket { height: (self.now(per_second, now) - 1.0).max(0.0), at: now };
    }

    /// Returns the seconds until there is room for one more event, at least 1.
    pub fn seconds_until_room(self, burst: f64, per_second: f64, now: Instant) -> u64 {
        let over = self.now(per_second, now) + 1.0 - burst - ROUNDING;
        (over / per_second).ceil().max(1.0) as u64
    }

    /// Returns whether all events have run out.
    pub fn is_empty(self, per_second: f64, now: Instant) -> bool {
        self.now(per_second, now) <= ROUNDING
    }

    fn now(self, per_second: f64, now: Instant) -> f64 {
        (self.height - (now - self.at).as_secs_f64() * per_second).max(0.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_taken_at_once_and_then_the_rate() {
        let mut level = LeakyBucket::default();
        let mut taken = |times: usize, now| {
            let took = (0..times).filter(|_| {
                let has_room = level.has_room(100.0, 10.0, Instant(now));
                if has_room {
                    level.raise(100.0, 10.0, Instant(now));
                }
                has_room
            });
            took.count()
        };

        assert_eq!([taken(1_000, 0), taken(1_000, 500), taken(1_000, 1_500)], [100, 5, 10]);
        assert_eq!(taken(1_000, 3_600_000), 100, "nothing more is saved up");
    }

    #[test]
    fn the_time_until_there_is_room_is_in_whole_seconds() {
        let mut level = LeakyBucket::default();
        for _ in 0..120 {
            level.raise(f64::INFINITY, 10.0, Instant(0));
        }

        assert_eq!(level.seconds_until_room(100.0, 10.0, Instant(0)), 3);
        assert!(!level.has_room(100.0, 10.0, Instant(2_000)) && level.has_room(100.0, 10.0, Instant(3_000)));
    }

    #[test]
    fn there_is_room_after_the_returned_time_at_any_rate() {
        for per_second in [0.1, 0.3, 1.0 / 3.0, 7.0, 1_000.0] {
            let (mut level, mut now) = (LeakyBucket::default(), Instant(77));
            for _ in 0..1_000 {
                assert!(level.has_room(1.0, per_second, now), "{per_second}");
                level.raise(1.0, per_second, now);
                now = Instant(now.0 + level.seconds_until_room(1.0, per_second, now) * 1_000);
            }
        }
    }

    #[test]
    fn no_rate_and_no_time_overflows() {
        let mut level = LeakyBucket::default();
        level.raise(f64::MAX, f64::from(u32::MAX), Instant(0));
        level.raise(f64::MAX, f64::from(u32::MAX), Instant(u64::MAX));

        assert!(level.has_room(f64::MAX, f64::from(u32::MAX), Instant(u64::MAX)));
        assert_eq!(level.seconds_until_room(0.0, 0.0, Instant(0)), u64::MAX);
    }
}
