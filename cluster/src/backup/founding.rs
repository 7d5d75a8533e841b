//! The first log positions of a cluster that is founded from a backup: above all positions of the lost cluster.

use std::time::Duration;

use super::SKEW;

/// More entries than a group writes in a millisecond on average: each waits until the one before is on the disks of a
/// majority and applied. Kept small, since operators read these numbers.
const ENTRIES_PER_MS: u64 = 8;
/// 1 January 2026; no backup is older.
const CLOCK_BEGAN: u64 = 1_767_225_600_000;

/// The times of a backup and of its restore, in milliseconds since the Unix epoch, by the clocks of two machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moments {
    taken_at: u64,
    /// Not before the end of the lost cluster.
    founded_at: u64,
}

impl Moments {
    /// Returns `None` if the backup's time is in the future: then its age is unknown.
    pub fn new(taken_at: u64, now: u64) -> Option<Moments> {
        let skew = SKEW.as_millis() as u64;
        let founded_at = now.checked_add(skew)?;
        (founded_at >= taken_at).then_some(Moments { taken_at, founded_at: founded_at.max(taken_at + skew) })
    }

    /// Returns the times for a backup whose own time is wrong. Positions follow from `now` alone, and the epochs of a day are more than a
    /// dialog uses in months.
    pub fn of_unknown_age(now: u64) -> Moments {
        const DAY: u64 = 86_400_000;
        Moments { taken_at: now.saturating_sub(DAY), founded_at: now.saturating_add(SKEW.as_millis() as u64) }
    }

    /// Returns the times for a group that the others may have continued since the time `stamp`, which is 0 without an entry.
    pub fn since(self, stamp: u64) -> Moments {
        if stamp < CLOCK_BEGAN { self } else { Moments { taken_at: self.taken_at.min(stamp), ..self } }
    }

    /// Each restore begins [`SKEW`] ahead of the cluster that it follows, so the new cluster must be ahead of all of them.
    pub fn after_restores(self, restores: u8) -> Moments {
        Moments {
            founded_at: self.founded_at.saturating_add(u64::from(restores) * SKEW.as_millis() as u64),
            ..self
        }
    }

    pub fn since_backup(&self) -> Duration {
        Duration::from_millis(self.founded_at - self.taken_at)
    }

    pub fn founded_at(&self) -> Duration {
        Duration::from_millis(self.founded_at)
    }

    /// Returns the last index before the new cluster's own entries, for a group whose log had reached `index`. It
    /// follows from the clock, or from `index` if an earlier restore was made with a fast clock.
    pub fn first_index(&self, index: u64) -> u64 {
        let clock = self.founded_at.saturating_sub(CLOCK_BEGAN).saturating_mul(ENTRIES_PER_MS);
        let since = (self.founded_at - self.taken_at).saturating_mul(ENTRIES_PER_MS);
        clock.max(index.saturating_add(since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 3_600_000;
    /// 1 March 2026.
    const NOW: u64 = 1_772_323_200_000;
    /// A busy log: an entry every 200 us, without a pause.
    const BUSY: u64 = 5;

    #[test]
    fn the_first_backup_begins_above_a_chain_of_recoveries_after_it() {
        let recover = |index| Moments::new(NOW, NOW).unwrap().first_index(index);
        let third = recover(recover(recover(5)));

        assert!(Moments::new(NOW, NOW).unwrap().after_restores(3).first_index(5) > third);
    }

    #[test]
    fn a_log_begins_above_everything_that_the_lost_cluster_can_have_written() {
        for lived_on in [0, 1, 3_600_000, DAY, 50 * DAY] {
            let index = 400_000_000;

            let founded = Moments::new(NOW - lived_on, NOW).unwrap().first_index(index);

            assert!(founded > index + lived_on * BUSY, "{lived_on}");
        }
    }

    #[test]
    fn a_later_restore_begins_above_an_earlier_one_whatever_backups_they_used() {
        let (old, new) = (NOW - 9 * DAY, NOW - 3_600_000);
        for (first, second) in [(old, new), (new, old), (new, new)] {
            for apart in [1, 1_000, DAY] {
                let earlier = Moments::new(first, NOW).unwrap().first_index(1_000_000);

                let later = Moments::new(second, NOW + apart).unwrap().first_index(900_000);

                assert!(later > earlier + apart * BUSY, "{apart}");
            }
        }
    }

    #[test]
    fn a_restore_after_one_with_a_fast_clock_begins_above_it() {
        let ahead = Moments::new(NOW, NOW + 900 * DAY).unwrap().first_index(5);
        let index = ahead + DAY * BUSY;

        let founded = Moments::new(NOW + DAY, NOW + 2 * DAY).unwrap().first_index(index);

        assert!(founded > index + DAY * BUSY);
    }

    #[test]
    fn positions_are_large_enough_for_the_clock_in_the_year_2100() {
        let index = Moments::new(NOW, 4_102_444_800_000).unwrap().first_index(0);

        assert!(index < 1 << 45);
    }

    #[test]
    fn without_a_majority_the_age_of_a_backup_is_that_of_its_last_entry() {
        let taken = Moments::new(NOW, NOW).unwrap();

        assert_eq!(taken.since(NOW - DAY).since_backup(), taken.since_backup() + Duration::from_millis(DAY));
        assert_eq!([taken.since(0), taken.since(NOW + DAY)], [taken, taken]);
    }

    #[test]
    fn clocks_may_differ_by_a_minute() {
        let behind = Moments::new(NOW, NOW - 59_000).unwrap();

        assert!(behind.since_backup() >= Duration::from_secs(60));
        assert_eq!(Moments::new(NOW, NOW - 61_000), None);
        assert_eq!(Moments::new(0, u64::MAX), None);
    }
}
