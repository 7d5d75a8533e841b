//! The two times in a log entry, and how a leader moves them towards the wall clocks.
//!
//! Even a majority of the clocks can be wrong, as in one process or with one bad time server, and a wrong clock looks like a long stop.
//! So calendar time follows at once, because ended credentials must be refused, but what destroys data does not: log time skips at most
//! a day of a stop, and deletion by age skips nothing. The jump is recorded, so that the right time can undo it.

use proto::v1::CalendarClock;

use super::wall_clocks::MajorityTime;
use super::{DAY, MINUTE, PRECISION, TOLERANCE};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stamp {
    /// Log time in milliseconds, for lifetimes and deadlines. It never goes back, and only its differences count.
    pub log: u64,
    pub calendar: CalendarClock,
}

/// The most log time that passes during a stop of all managers.
pub const MAX_STOP: u64 = DAY;
/// For how long a jump can be undone. Every stop is a jump, so without an end their sum would let clocks in the past revive credentials.
const UNDOABLE_FOR: u64 = 7 * DAY;
/// The time from the last entry of an idle log to the end of a restart.
const RESTART: u64 = 15 * MINUTE;

impl Stamp {
    pub(crate) fn new(log: u64, calendar: Option<CalendarClock>) -> Stamp {
        Stamp { log, calendar: calendar.unwrap_or_default() }
    }

    /// Returns milliseconds since the Unix epoch.
    pub fn calendar_time(&self) -> u64 {
        self.calendar.time(self.log)
    }

    /// See [`CalendarClock::deletion_time`].
    pub fn deletion_time(&self) -> u64 {
        self.calendar.deletion_time(self.log)
    }

    /// Returns the stamp after a stop of all managers that has lasted until `wall`. Log time advances by at most `max_stop`.
    pub(super) fn after_stop(self, wall: u64, max_stop: u64) -> Stamp {
        let stop = wall.saturating_sub(self.calendar_time());
        if stop == 0 {
            return self;
        }
        self.forward(stop, stop.min(max_stop))
    }

    /// Returns the stamp with the calendar time that the wall clocks call for.
    pub(super) fn following(self, majority: MajorityTime) -> Stamp {
        let behind = self.reached(majority).saturating_sub(self.calendar_time());
        let ahead = self.calendar_time().saturating_sub(majority.latest);
        // One clock that lands within a real stop has more probably started in the past, so it has to return to where the jump began.
        let is_credible = !majority.is_one_clock || self.calendar.last_jump <= ahead.saturating_add(RESTART);
        let is_undoable = is_credible && !self.excludes(majority.latest);
        let mut stamp = if behind > PRECISION {
            self.forward(behind, 0)
        } else if ahead > TOLERANCE && (is_undoable || majority.is_confirmed) {
            self.back(ahead)
        } else {
            self
        };
        if majority.is_confirmed {
            stamp.calendar = CalendarClock { offset: stamp.calendar.offset, ..CalendarClock::default() };
        }
        stamp
    }

    /// Returns the time that has certainly come. Of two clocks that disagree, the earlier one counts unless the log shows that it is wrong.
    pub(super) fn reached(&self, majority: MajorityTime) -> u64 {
        if self.excludes(majority.earliest) { majority.latest } else { majority.earliest }
    }

    /// Returns whether `wall` is in the past even if all recorded jumps were wrong.
    fn excludes(&self, wall: u64) -> bool {
        wall.saturating_add(TOLERANCE) < self.calendar_time().saturating_sub(self.undoable())
    }

    /// Advances calendar time by `jump`, and log time by the part `of_log` of it.
    fn forward(self, jump: u64, of_log: u64) -> Stamp {
        let log = self.log.saturating_add(of_log);
        let backlog = self.calendar.backlog(self.log).saturating_add(jump);
        let calendar = CalendarClock {
            offset: self.calendar.offset.saturating_add_unsigned(jump - of_log),
            caught_up_at: log.saturating_add(backlog),
            jumped: self.undoable().saturating_add(jump),
            undoable_until: log.saturating_add(UNDOABLE_FOR),
            last_jump: if jump > RESTART { jump } else { self.calendar.last_jump.min(self.undoable()) },
        };
        Stamp { log, calendar }
    }

    fn back(self, jump: u64) -> Stamp {
        let calendar = CalendarClock {
            offset: self.calendar.offset.saturating_sub_unsigned(jump),
            caught_up_at: self.calendar.caught_up_at.saturating_sub(jump),
            jumped: self.undoable().saturating_sub(jump),
            ..self.calendar
        };
        Stamp { calendar, ..self }
    }

    fn undoable(&self) -> u64 {
        if self.log < self.calendar.undoable_until { self.calendar.jumped } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const NOW: u64 = 20_000 * DAY;
    const YEARS: u64 = 730 * DAY;

    #[test]
    fn a_stop_of_years_takes_a_day_of_log_time_and_ages_nothing() {
        let stamp = start().after_stop(NOW + YEARS, MAX_STOP);

        assert_eq!(times(stamp), [NOW + DAY, NOW + YEARS, NOW]);
    }

    #[test]
    fn deletion_by_age_catches_up_at_two_days_a_day() {
        let stamp = start().after_stop(NOW + 10 * DAY, MAX_STOP);

        let aged = [1, 10, 11].map(|days| (run(stamp, days * DAY).deletion_time() - NOW) / DAY);

        assert_eq!(aged, [2, 20, 21]);
    }

    #[test]
    fn the_right_time_undoes_the_jumps_of_several_starts() {
        let wrong = start().after_stop(NOW + YEARS, MAX_STOP).after_stop(NOW + YEARS + 9_000, MAX_STOP);

        let healed = run(wrong, 1_000).following(clocks(NOW + 10_000));

        assert_eq!(times(healed), [NOW + DAY + 10_000, NOW + 10_000, NOW + 2_000]);
    }

    #[test]
    fn clocks_before_the_jump_do_not_set_calendar_time_back() {
        let stamp = start().after_stop(NOW + DAY, MAX_STOP);

        assert_eq!(stamp.after_stop(NOW - DAY, MAX_STOP).following(clocks(NOW - DAY)), stamp);
    }

    #[test]
    fn one_clock_undoes_a_jump_only_as_a_whole() {
        let stamp = start().after_stop(NOW + DAY, MAX_STOP).after_stop(NOW + DAY + MINUTE, MAX_STOP);
        let time =
            |wall| stamp.following(MajorityTime { is_one_clock: true, ..clocks(wall) }).calendar_time();

        assert_eq!([NOW + 2 * MINUTE, NOW + DAY / 2].map(time), [NOW + 2 * MINUTE, NOW + DAY + MINUTE]);
    }

    #[test]
    fn a_clock_before_the_last_entry_does_not_hold_back_the_other_clock() {
        let stamp = start().following(MajorityTime { earliest: NOW - YEARS, ..clocks(NOW + DAY) });

        assert_eq!(stamp.calendar_time(), NOW + DAY);
    }

    #[test]
    fn an_old_jump_is_not_undone() {
        let stamp = run(start().after_stop(NOW + DAY, MAX_STOP), UNDOABLE_FOR);

        assert_eq!(stamp.following(clocks(stamp.calendar_time() - DAY / 2)), stamp);
    }

    #[test]
    fn clocks_that_disagree_move_nothing() {
        let stamp = start().after_stop(NOW + DAY, MAX_STOP);

        assert_eq!(stamp.following(MajorityTime { latest: NOW + YEARS, ..clocks(NOW) }), stamp);
    }

    #[test]
    fn a_confirmed_time_counts_at_once_in_both_directions() {
        for wall in [NOW - YEARS, NOW + YEARS] {
            let stamp = start().following(MajorityTime { is_confirmed: true, ..clocks(wall) });

            assert_eq!(times(stamp), [NOW, wall, wall]);
            assert_eq!(stamp.following(clocks(wall - DAY)), stamp);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn no_clock_ages_data_faster_than_twice_the_running_time(
            steps in prop::collection::vec((any::<bool>(), NOW - YEARS..NOW + YEARS, 0..3 * DAY), 1..30),
        ) {
            let mut stamp = start();
            let mut running = 0;
            for (is_start, wall, lasts) in steps {
                let before = stamp.log;
                if is_start {
                    stamp = stamp.after_stop(wall, MAX_STOP);
                }
                stamp = run(stamp.following(clocks(wall)), lasts);
                running += lasts;

                prop_assert!((before + lasts..=before + lasts + MAX_STOP).contains(&stamp.log));
                prop_assert!(stamp.deletion_time() <= NOW + 2 * running);
                prop_assert!(stamp.calendar_time() + TOLERANCE >= wall.max(NOW + running));
            }
        }
    }

    fn start() -> Stamp {
        Stamp::new(NOW, None)
    }

    fn run(stamp: Stamp, time: u64) -> Stamp {
        Stamp { log: stamp.log + time, ..stamp }
    }

    fn clocks(wall: u64) -> MajorityTime {
        MajorityTime { earliest: wall, latest: wall, is_one_clock: false, is_confirmed: false }
    }

    fn times(stamp: Stamp) -> [u64; 3] {
        [stamp.log, stamp.calendar_time(), stamp.deletion_time()]
    }
}
