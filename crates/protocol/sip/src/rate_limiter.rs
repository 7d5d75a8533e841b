//! Limits a rate for each key, for a limited number of keys.

use limits::Cache;

use crate::leaky_bucket::LeakyBucket;
use crate::time::Instant;

/// A rate and the burst allowed above it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rate {
    /// 0 is unlimited.
    pub per_second: f64,
    pub burst: u32,
}

/// Counts events by key. Beyond the maximum number of keys, those without events for the longest time are dropped and
/// have their whole burst again.
pub struct RateLimiter<K> {
    rate: Rate,
    levels: Cache<K, LeakyBucket>,
}

/// The key has reached its rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooOften {
    /// Seconds until the next event is admitted, at least 1.
    pub retry_after: u64,
}

impl<K: Ord> RateLimiter<K> {
    pub fn new(rate: Rate, keys: usize) -> RateLimiter<K> {
        RateLimiter { rate, levels: Cache::new(keys) }
    }

    /// Counts an event if the rate allows it.
    pub fn admit(&mut self, key: K, now: Instant) -> Result<(), TooOften> {
        let (per_second, burst) = (self.rate.per_second, f64::from(self.rate.burst));
        if per_second == 0.0 {
            return Ok(());
        }
        let mut level = self.levels.peek(&key).copied().unwrap_or_default();
        if !level.has_room(burst, per_second, now) {
            return Err(TooOften { retry_after: level.seconds_until_room(burst, per_second, now) });
        }
        level.raise(burst, per_second, now);
        self.levels.insert(key, level);
        Ok(())
    }

    /// Takes back the last event of the key.
    pub fn refund(&mut self, key: K, now: Instant) {
        let Some(level) = self.levels.get(&key) else { return };
        level.lower(self.rate.per_second, now);
        if level.is_empty(self.rate.per_second, now) {
            // Otherwise invented keys would evict those that have events.
            self.levels.remove(&key);
        }
    }

    /// Returns how often keys were dropped for lack of room since the last call.
    pub fn take_evictions(&mut self) -> u64 {
        self.levels.take_evictions()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: Rate = Rate { per_second: 2.0, burst: 3 };

    fn admitted(limiter: &mut RateLimiter<u32>, key: u32, now: Instant) -> usize {
        (0..1_000).take_while(|_| limiter.admit(key, now).is_ok()).count()
    }

    #[test]
    fn each_key_has_its_burst_and_then_its_rate() {
        let mut limiter = RateLimiter::new(RATE, 8);

        assert_eq!([1, 2].map(|key| admitted(&mut limiter, key, Instant(0))), [3, 3]);
        assert_eq!(limiter.admit(1, Instant(0)), Err(TooOften { retry_after: 1 }));
        assert_eq!(admitted(&mut limiter, 1, Instant(1_000)), 2);
    }

    #[test]
    fn a_refunded_event_can_be_repeated() {
        let mut limiter = RateLimiter::new(RATE, 8);
        limiter.refund(1, Instant(0));
        assert_eq!(admitted(&mut limiter, 1, Instant(0)), 3);

        limiter.refund(1, Instant(0));

        assert_eq!(admitted(&mut limiter, 1, Instant(0)), 1);
    }

    #[test]
    fn refunded_events_of_other_keys_evict_nothing() {
        let mut limiter = RateLimiter::new(RATE, 8);
        admitted(&mut limiter, 1, Instant(0));
        for other in 2..1_000 {
            limiter.admit(other, Instant(0)).unwrap();
            limiter.refund(other, Instant(0));
        }

        assert_eq!((limiter.take_evictions(), admitted(&mut limiter, 1, Instant(0))), (0, 0));
    }

    #[test]
    fn keys_dropped_for_lack_of_room_are_reported_once() {
        let mut limiter = RateLimiter::new(RATE, 8);
        let mut admit = |from, to| {
            (from..to).for_each(|key| limiter.admit(key, Instant(0)).unwrap());
            limiter.take_evictions() > 0
        };

        assert_eq!([admit(0, 8), admit(8, 100), admit(99, 100)], [false, true, false]);
    }

    #[test]
    fn a_rate_of_zero_is_unlimited() {
        let mut limiter = RateLimiter::new(Rate { per_second: 0.0, burst: 0 }, 8);

        assert_eq!(admitted(&mut limiter, 1, Instant(0)), 1_000);
    }
}
