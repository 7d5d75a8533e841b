//! The runs with so many swaps that a leader delays entries for a follower.

use std::time::Duration;

use placement::Urgency;

use super::World;

/// A step of the simulation makes each message slow, so the delay is longer than usual.
pub const FOLLOWER_DELAY: Duration = Duration::from_millis(60);
/// Long enough for the transfers to the preferred leaders, and for a group to become busy.
const SETTLE: u64 = 5_000;
/// The time from a swap until every host has applied it, in milliseconds.
const APPLIED_WITHIN: u64 = 200;

impl World {
    pub(super) fn is_busy(&self) -> bool {
        crate::simulation::BUSY.contains(&self.seed)
    }

    /// Swaps at any host with any urgency, because a wrong hint must break no promise.
    pub(super) fn swap_with_any_urgency(&mut self) {
        let host = self.random.position(self.hosts.len());
        let other = self.random.position(self.hosts.len());
        let urgency = match (self.random.below(4), self.first_group_at(other)) {
            (0, _) => Urgency::Deferred,
            (1, Some(group)) => Urgency::LocalAnd(group.node()),
            _ => Urgency::Local,
        };
        self.swap_with(host, urgency);
    }

    /// Checks that a follower gets several entries at a time, and the last entries without a further swap.
    pub(super) fn check_follower_delay(&mut self) -> Result<(), String> {
        let end = self.now + SETTLE;
        let mut largest_gap = 0;
        while self.now < end {
            let (leader, _) = self.newest_leader().unwrap_or_default();
            if self.random.one_in(2) {
                self.swap_with(leader, Urgency::Local);
            }
            self.step()?;
            if self.now + 1_000 > end {
                largest_gap = largest_gap.max(self.applied_gap());
            }
        }
        if largest_gap < 3 {
            return Err("a busy leader delays no entries".to_owned());
        }
        self.run_until(end + APPLIED_WITHIN, World::step)?;
        if self.applied_gap() > 0 {
            return Err("a follower lacks the delayed entries".to_owned());
        }
        Ok(())
    }

    /// Returns by how many entries of the first group the three founders differ.
    fn applied_gap(&self) -> u64 {
        let applied =
            || (0..3).filter_map(|host| Some(self.first_group_at(host)?.raft().progress().applied()));
        applied().max().unwrap_or(0) - applied().min().unwrap_or(0)
    }
}
