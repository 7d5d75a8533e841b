//! The keys of answered requests, for as long as their senders may retransmit them.
//!
//! Over UDP a response can be lost, or cross a retransmission. A manager repeats its first response; without these keys a
//! retransmission would be answered 503 while no manager serves.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use sip::Instant;

use crate::branch::Key;

pub(super) struct Answered {
    keys: BTreeSet<ShortKey>,
    oldest_first: VecDeque<(Instant, ShortKey)>,
    capacity: usize,
    lifetime: Duration,
    /// Keys removed early for lack of room.
    evictions: u64,
}

/// Half of a key, which is a hash. After a burst these keys are most of a dispatcher's memory.
type ShortKey = u64;

impl Answered {
    pub fn new(capacity: usize, lifetime: Duration) -> Answered {
        Answered { keys: BTreeSet::new(), oldest_first: VecDeque::new(), capacity, lifetime, evictions: 0 }
    }

    pub fn add(&mut self, key: Key, now: Instant) {
        self.forget(now);
        let key = key.0 as ShortKey;
        if self.keys.insert(key) {
            self.oldest_first.push_back((now + self.lifetime, key));
        }
        if self.oldest_first.len() > self.capacity {
            self.forget_oldest();
            self.evictions += 1;
        }
    }

    /// Returns how many keys were removed early since the last call.
    pub fn take_evictions(&mut self) -> u64 {
        std::mem::take(&mut self.evictions)
    }

    pub fn holds(&mut self, key: Key, now: Instant) -> bool {
        self.forget(now);
        self.keys.contains(&(key.0 as ShortKey))
    }

    fn forget(&mut self, now: Instant) {
        while self.oldest_first.front().is_some_and(|(until, _)| *until <= now) {
            self.forget_oldest();
        }
        limits::release_unused(&mut self.oldest_first);
    }

    fn forget_oldest(&mut self) {
        if let Some((_, key)) = self.oldest_first.pop_front() {
            self.keys.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_kept_while_its_sender_may_retransmit() {
        let mut answered = Answered::new(8, Duration::from_secs(32));
        answered.add(Key(1), Instant(0));

        assert!(answered.holds(Key(1), Instant(31_999)));
        assert!(!answered.holds(Key(1), Instant(32_000)));
    }

    #[test]
    fn beyond_the_limit_the_oldest_key_is_removed() {
        let mut answered = Answered::new(2, Duration::from_secs(32));
        for key in 1..=3 {
            answered.add(Key(key), Instant(0));
        }

        assert_eq!([1, 2, 3].map(|key| answered.holds(Key(key), Instant(0))), [false, true, true]);
        assert_eq!([answered.take_evictions(), answered.take_evictions()], [1, 0]);
    }
}
