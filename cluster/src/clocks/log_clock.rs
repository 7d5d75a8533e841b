//! The time of one group at this node. The leader writes it into every entry and every append.
//!
//! It advances by monotonic clocks: a follower records the leader's stamp and when it arrived, and continues from there when it leads.
//! A leader that has received no stamp since its start concludes that all nodes were stopped, and asks the wall clocks for how long.
//!
//! `LogClock` takes the clocks as arguments; `SharedClock` reads those of the machine for it.

use std::sync::Arc;

use parking_lot::Mutex;
use proto::v1::CalendarClock;
use tokio::sync::watch;
use tokio::time::Instant;

use super::stamp::{MAX_STOP, Stamp};
use super::wall_clocks::{Reading, SharedWallClocks, WallClocks};
use super::{MINUTE, TOLERANCE, TWO_CLOCKS_LEVEL};
use crate::machine::wall;

/// A group's clock with the clocks of this machine. Clones share it.
#[derive(Clone, Default)]
pub struct SharedClock {
    clock: Arc<Mutex<LogClock>>,
    walls: SharedWallClocks,
}

/// Call `note_entry` for each entry in the log, `follow_leader` for each message of a leader, and `stamp` for each entry that this node
/// writes as leader.
#[derive(Debug, Default)]
struct LogClock {
    /// The latest stamp in the log.
    last: Stamp,
    /// The stamp of the last entry that was handed to the consumer.
    applied: Stamp,
    /// The log time of a leader, with its calendar clock.
    running: Option<(Reading, CalendarClock)>,
    /// The leader's log time in its last message after which this node had the whole log, and its term.
    caught_up_at: u64,
    caught_up_in: u64,
    /// The latest clock in the answers of followers before the first stamp.
    followers_time: Option<u64>,
}

/// The longest time between two entries. A start takes the time since the last entry for a stop.
const MAX_IDLE: u64 = 10 * MINUTE;

impl SharedClock {
    pub fn new(walls: SharedWallClocks) -> SharedClock {
        SharedClock { clock: Arc::default(), walls }
    }

    /// Records a stamp in the log, which may be old.
    pub fn note_entry(&self, stamp: Stamp) {
        self.clock.lock().note_entry(stamp);
    }

    /// Records the stamp of a committed entry or of a snapshot.
    pub fn note_applied(&self, stamp: Stamp) {
        let mut clock = self.clock.lock();
        clock.applied = stamp;
        if clock.last.log < stamp.log {
            clock.last = stamp;
        }
    }

    /// Records the leader's present time.
    pub fn follow_leader(&self, stamp: Stamp) {
        self.clock.lock().follow_leader(stamp, Instant::now());
    }

    /// Records the clock in a follower's answer, which was set by its wall clock at its start. Managers of level 3 report no other clock.
    pub fn note_follower(&self, time: u64) {
        let mut clock = self.clock.lock();
        clock.followers_time = clock.followers_time.max(Some(time));
    }

    /// Records that this node has exactly the log of the leader of `term`, whose time is `stamp`.
    pub fn catch_up(&self, stamp: Stamp, term: u64) {
        self.clock.lock().catch_up(stamp, term, Instant::now());
    }

    /// Returns the time up to which this node has all entries.
    pub fn complete_until(&self) -> Stamp {
        let clock = self.clock.lock();
        Stamp { log: clock.last.log.max(clock.caught_up_at), ..clock.last }
    }

    /// Returns the stamp for the next entry that this node writes as leader.
    pub fn stamp(&self) -> Stamp {
        self.clock.lock().stamp(&self.walls.borrow(), Instant::now())
    }

    /// Returns whether this node has the time of a leader, or of a majority of the wall clocks.
    pub fn has_shared_time(&self) -> bool {
        let is_synced = self.clock.lock().running.is_some();
        is_synced || self.walls.borrow().majority(Instant::now()).is_some()
    }

    /// Returns whether a leader must write an entry although it has no command, to record the time.
    pub fn needs_entry(&self) -> bool {
        self.clock.lock().needs_entry(&self.walls.borrow(), Instant::now())
    }

    /// Returns a receiver that is notified at least every few seconds, and whenever [`Self::needs_entry`] may have changed otherwise.
    pub fn readings(&self) -> watch::Receiver<WallClocks> {
        self.walls.subscribe()
    }

    /// Returns the leader's present time, or `None` before the first stamp of a leader since the start.
    pub fn synced(&self) -> Option<Stamp> {
        self.clock.lock().synced(Instant::now())
    }

    /// Returns [`Self::synced`] without the jumps that are not committed yet.
    pub fn committed(&self) -> Option<Stamp> {
        let clock = self.clock.lock();
        clock.synced(Instant::now()).map(|stamp| Stamp { log: stamp.log, ..clock.applied })
    }

    /// Returns [`Self::synced`], or else the time that a leader will probably write.
    pub fn estimate(&self) -> Stamp {
        self.synced().unwrap_or_else(|| {
            let clock = self.clock.lock();
            let walls = self.walls.borrow();
            let until =
                walls.majority(Instant::now()).map_or_else(wall, |majority| clock.last.reached(majority));
            clock.after_stop(until, walls.level)
        })
    }

    /// Returns the time of the managers' wall clocks. Calendar time decides between clocks that disagree.
    pub fn wall_time(&self) -> u64 {
        let majority = self.walls.borrow().majority(Instant::now());
        majority.map_or_else(wall, |majority| majority.nearest(self.estimate().calendar_time()))
    }
}

impl LogClock {
    fn note_entry(&mut self, stamp: Stamp) {
        if self.last.log <= stamp.log {
            self.last = stamp;
        }
    }

    fn follow_leader(&mut self, stamp: Stamp, now: Instant) {
        // A delayed message does not set log time back. Keeping a valid reading also avoids losing a fraction of a millisecond each time.
        let reading = match self.running {
            Some((own, _)) if own.at(now) >= stamp.log => own,
            _ => Reading { time: stamp.log, taken: now },
        };
        self.running = Some((reading, stamp.calendar));
    }

    fn catch_up(&mut self, stamp: Stamp, term: u64, now: Instant) {
        // A former leader starts as leader, and may add a stop to log time that its successor has added only to calendar time. The
        // successor's log has replaced those entries. If their time stayed, this node would count the stop twice.
        let is_ahead = self.synced(now).is_some_and(|own| own.log > stamp.log.saturating_add(TOLERANCE));
        if self.caught_up_in < term && is_ahead {
            *self = LogClock { last: stamp, applied: self.applied, ..LogClock::default() };
            self.follow_leader(stamp, now);
        }
        self.caught_up_in = self.caught_up_in.max(term);
        self.caught_up_at = self.caught_up_at.max(stamp.log);
    }

    fn stamp(&mut self, walls: &WallClocks, now: Instant) -> Stamp {
        let stamp = self.next(walls, now);
        debug_assert!(stamp.log >= self.last.log, "log time never goes back");
        self.follow_leader(stamp, now);
        self.last = stamp;
        stamp
    }

    fn needs_entry(&self, walls: &WallClocks, now: Instant) -> bool {
        let next = self.next(walls, now);
        self.last.log > 0 && (next.calendar != self.last.calendar || next.log - self.last.log >= MAX_IDLE)
    }

    fn next(&self, walls: &WallClocks, now: Instant) -> Stamp {
        let majority = walls.majority(now);
        let stamp = self.synced(now).unwrap_or_else(|| match majority {
            Some(majority) => self.after_stop(self.last.reached(majority), walls.level),
            // A new log has no other time, and managers of level 3 take no part in the comparison.
            None if self.last.log == 0 || walls.level < TWO_CLOCKS_LEVEL => {
                let credible =
                    self.followers_time.filter(|time| time.saturating_add(TOLERANCE) >= self.last.log);
                self.after_stop(wall().min(credible.unwrap_or(u64::MAX)), walls.level)
            }
            None => self.last,
        });
        majority.map_or(stamp, |majority| stamp.following(majority))
    }

    fn after_stop(&self, until: u64, level: u32) -> Stamp {
        if self.last.log == 0 {
            return Stamp::new(until, None);
        }
        let max_stop = if level < TWO_CLOCKS_LEVEL { u64::MAX } else { MAX_STOP };
        self.last.after_stop(until, max_stop)
    }

    fn synced(&self, now: Instant) -> Option<Stamp> {
        let (reading, calendar) = self.running?;
        Some(Stamp { log: reading.at(now).max(self.last.log), calendar })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::clocks::DAY;
    use crate::clocks::wall_clocks::tests::clocks;

    #[test]
    fn log_time_moves_forward_to_the_wall_clocks_only_at_a_cold_start() {
        let (mut clock, start) = stopped_at(1_000);

        let first = clock.stamp(&clocks(1, &[9_000], start), start);
        let second = clock.stamp(&clocks(1, &[50_000], start), start + ms(10));

        assert_eq!([first.log, second.log, second.calendar_time()], [9_000, 9_010, 50_010]);
    }

    #[test]
    fn the_first_leader_does_not_decide_with_its_own_clock() {
        let wrong = 900 * DAY;
        for (times, expected) in
            [(&[wrong, 9_000, 9_000][..], 9_000), (&[wrong, 9_000], 9_000), (&[wrong], 1_000)]
        {
            let (mut clock, start) = stopped_at(1_000);

            let stamp = clock.stamp(&clocks(3, times, start), start);

            assert_eq!([stamp.log, stamp.calendar_time()], [expected; 2]);
        }
    }

    #[test]
    fn below_level_4_log_time_takes_the_whole_stop_and_deletion_still_waits() {
        let (mut clock, start) = stopped_at(DAY);
        let mut walls = clocks(1, &[900 * DAY], start);
        walls.level = 3;

        let stamp = clock.stamp(&walls, start);

        assert_eq!([stamp.log, stamp.calendar_time(), stamp.deletion_time()], [900 * DAY, 900 * DAY, DAY]);
    }

    #[test]
    fn beside_managers_of_level_3_a_stop_lasts_no_longer_than_the_followers_show() {
        let clock = SharedClock::default();
        clock.note_entry(at(DAY));

        clock.note_follower(2 * DAY);

        assert_eq!(clock.stamp().log, 2 * DAY);
    }

    #[test]
    fn a_cold_start_with_a_wall_clock_in_the_past_continues_from_the_last_stamp() {
        let (mut clock, start) = stopped_at(9_000);
        let walls = clocks(1, &[1_000], start);

        assert_eq!(clock.stamp(&walls, start + ms(5)), at(9_000));
        assert_eq!(clock.stamp(&walls, start + ms(7)), at(9_002));
    }

    #[test]
    fn a_follower_continues_from_the_leaders_time_whatever_its_wall_clock_shows() {
        let (mut clock, start) = stopped_at(0);
        clock.follow_leader(at(5_000), start);

        assert_eq!(clock.stamp(&clocks(3, &[900_000, 5_000], start), start + ms(250)), at(5_250));
    }

    #[test]
    fn no_stamp_is_below_one_in_the_log() {
        let (mut clock, start) = stopped_at(7_000);
        clock.follow_leader(at(5_000), start);

        assert_eq!(clock.stamp(&WallClocks::default(), start + ms(1)), at(7_000));
        assert_eq!(clock.stamp(&WallClocks::default(), start + ms(4)), at(7_003));
    }

    #[test]
    fn a_delayed_message_does_not_set_the_clock_back() {
        let (mut clock, start) = stopped_at(0);
        clock.follow_leader(at(5_000), start + ms(100));
        clock.follow_leader(at(5_010), start + ms(300));

        assert_eq!(clock.synced(start + ms(300)), Some(at(5_200)));
    }

    #[test]
    fn a_former_leader_drops_the_time_of_its_overruled_entries() {
        let (mut clock, start) = stopped_at(1_000);
        clock.stamp(&clocks(1, &[DAY], start), start);

        clock.catch_up(at(90_000), 2, start);
        assert_eq!(clock.synced(start), Some(at(90_000)));

        // A delayed message of the same leader.
        clock.catch_up(at(2_000), 2, start);
        assert_eq!(clock.synced(start), Some(at(90_000)));
    }

    #[test]
    fn neither_an_old_entry_nor_an_estimate_sets_the_present_time() {
        let clock = SharedClock::default();
        clock.note_entry(at(1_000));

        assert!(clock.estimate().calendar_time() > DAY);
        assert_eq!(clock.synced(), None);
    }

    #[test]
    fn an_idle_leader_records_a_jump_and_the_time_that_has_passed() {
        let (mut clock, start) = stopped_at(0);
        let walls = clocks(1, &[DAY], start);
        clock.stamp(&walls, start);

        assert!(!clock.needs_entry(&walls, start + ms(MAX_IDLE - 1)));
        assert!(clock.needs_entry(&walls, start + ms(MAX_IDLE)));
        assert!(clock.needs_entry(&clocks(1, &[2 * DAY], start), start));
    }

    fn stopped_at(log: u64) -> (LogClock, Instant) {
        let mut clock = LogClock::default();
        clock.note_entry(at(log));
        (clock, Instant::now())
    }

    fn at(log: u64) -> Stamp {
        Stamp::new(log, None)
    }

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }
}
