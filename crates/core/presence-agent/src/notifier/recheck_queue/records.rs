//! Which rechecks a subscription's next owner can leave out.
//!
//! Each owner records in the log which sectors of the accounts it has finished. A new owner rechecks only the others, so the start of one
//! manager costs billing no walk.

use std::ops::BitOr;
use std::time::Duration;

use proto::v1;

use super::{Lane, RecheckQueue, Walk};
use crate::mutants::{Mutant, broken};
use crate::shard::{SubscriptionId, account_hash};
use crate::values::Now;

/// Leaves six bits of a hash, because a record has 64 sectors.
const SECTOR_SHIFT: u32 = u64::BITS - u64::BITS.ilog2();

impl RecheckQueue {
    /// Returns the record for the next owners. `asked` has the hashes of the accounts with questions that have left this queue.
    pub fn record(&self, asked: impl Iterator<Item = u64>, now: Now) -> Option<v1::Rechecked> {
        if !self.has_reports {
            return None;
        }
        let walks = [self.fast_walk, self.slow_walk].into_iter().flatten().flat_map(Walk::samples);
        let waiting = [&self.named, &self.walked].into_iter().flat_map(Lane::samples);
        let left = walks.chain(waiting).chain(asked).map(sector_of).fold(0, BitOr::bitor);
        Some(v1::Rechecked { at: now.log.0, sectors: !left })
    }

    /// Schedules a subscription of another owner, unless that owner's record shows that no question is left. Returns whether it shows that.
    pub fn schedule_moved(
        &mut self,
        id: SubscriptionId,
        watcher: &str,
        presentity: &str,
        record: v1::Rechecked,
        now: Now,
    ) -> bool {
        let age = Duration::from_millis(now.log.0.saturating_sub(record.at));
        let counts = self.records_count_from + age <= now.monotonic;
        let account = account_hash(watcher);
        let is_done = record.sectors & sector_of(account) != 0;
        let is_rechecked = counts && is_done || broken(Mutant::EarlierReportsIgnored);
        if is_rechecked && self.will_walk_reach(account) {
            self.skipped.insert(id);
        }
        self.schedule_if_due(id, watcher, presentity, !is_rechecked, now.monotonic);
        is_rechecked
    }
}

impl Lane {
    /// Returns hashes of accounts that wait, at least one in each sector that has any.
    fn samples(&self) -> impl Iterator<Item = u64> {
        let in_sectors = [&self.firsts, &self.keys].into_iter().flat_map(|rotation| {
            sector_starts().filter_map(|start| rotation.keys.range((start, SubscriptionId(0))..).next())
        });
        in_sectors.chain(self.decided.iter().map(|(key, _)| key)).map(|(account, _)| *account)
    }
}

impl Walk {
    /// Returns hashes that the walk will reach, at least one in each sector that has any.
    fn samples(self) -> impl Iterator<Item = u64> {
        sector_starts().filter(move |start| self.will_reach(*start)).chain([self.position()])
    }
}

/// Returns the bit of an account in a record. With a single position in place of sectors, one key that waits would hold the record back.
fn sector_of(account: u64) -> u64 {
    1 << (account >> SECTOR_SHIFT)
}

fn sector_starts() -> impl Iterator<Item = u64> {
    (0..u64::BITS).map(|sector| u64::from(sector) << SECTOR_SHIFT)
}

#[cfg(test)]
mod tests {
    use sip::Instant;

    use super::*;

    #[test]
    fn a_walk_has_the_sectors_left_that_it_has_not_passed_since_the_last_report() {
        let left = |walk: Walk| walk.samples().map(sector_of).fold(0, BitOr::bitor);
        let mut walk = Walk::new(None);
        walk.extend();
        walk.advance(&|_| Some(3 << SECTOR_SHIFT), Instant(0));
        assert_eq!(left(walk), !0b111);

        walk.extend();
        assert_eq!(left(walk), u64::MAX);

        walk.advance(&|from| (from == 0).then_some(1 << SECTOR_SHIFT), Instant(0));
        assert_eq!(left(walk), 0b1110);
    }
}
