//! Keeps the writes of one group within its share of Graph's limit.
//!
//! A new leader repeats the state of every user. Without a pace these writes would use up the limit, and Graph would refuse the polls too.

use std::time::Duration;

use parking_lot::Mutex;
use placement::Slot;
use tokio::time::Instant;

/// Graph allows an application 1,500 requests in 30 s for each tenant. With [`BURST`], all groups together write about 1,200 times in any
/// 30 s, which leaves the rest to the polls.
const TIME_PER_WRITE: Duration = Duration::from_millis(34);
/// The writes of this time may be sent at once.
const BURST: Duration = Duration::from_secs(10);

pub struct WritePace {
    /// Returns the number of the group's slots, by which the groups share the limit.
    slots: Box<dyn Fn() -> u32 + Send + Sync>,
    times: Mutex<Times>,
}

#[derive(Default)]
struct Times {
    /// The writes so far have used the group's share up to this time.
    used_until: Option<Instant>,
    /// When the last postponed write is due.
    last_postponed: Option<Instant>,
}

impl WritePace {
    pub fn new(slots: Box<dyn Fn() -> u32 + Send + Sync>) -> WritePace {
        WritePace { slots, times: Mutex::default() }
    }

    /// Returns the time for which a write must be postponed; `None` if it may be sent now.
    pub fn postponement(&self, now: Instant) -> Option<Duration> {
        let mut times = self.times.lock();
        times.used_until.filter(|until| *until > now + BURST)?;
        // Postponed writes return at three quarters of the pace. Otherwise a call that begins meanwhile would wait behind all of them.
        let due = times.last_postponed.unwrap_or(now).max(now) + self.time_per_write() * 4 / 3;
        times.last_postponed = Some(due);
        Some(due - now)
    }

    pub fn count_write(&self, now: Instant) {
        let mut times = self.times.lock();
        times.used_until = Some(times.used_until.unwrap_or(now).max(now) + self.time_per_write());
    }

    fn time_per_write(&self) -> Duration {
        TIME_PER_WRITE * u32::from(Slot::COUNT) / (self.slots)().max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_repeats_of_a_new_leader_keep_to_the_limit_and_leave_room_for_a_new_call() {
        for groups in [1_u32, 4] {
            let pace = WritePace::new(Box::new(move || 1024 / groups));
            let start = Instant::now();
            let end = start + Duration::from_secs(30);
            let mut writes = 0;
            let mut postponed = Vec::new();

            for _ in 0..3_000 {
                if let Some(wait) = pace.postponement(start) {
                    postponed.push(start + wait);
                } else {
                    pace.count_write(start);
                    writes += 1;
                }
            }
            for due in postponed.into_iter().filter(|due| *due < end) {
                assert_eq!(pace.postponement(due), None);
                pace.count_write(due);
                writes += 1;
            }

            assert!((900..=1_200).contains(&(writes * groups)), "{writes} in each of {groups}");
            assert_eq!(pace.postponement(end), None);
        }
    }
}
