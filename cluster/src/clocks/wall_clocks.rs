//! The wall clocks of the managers, as this node has read them, and the time that a majority of them shows.
//!
//! A reading continues by this node's monotonic clock until the next one replaces it. So a manager that stops does not leave the time to
//! a minority.

use std::collections::{BTreeMap, BTreeSet};

use placement::topology::MAX_MEMBERS;
use placement::{NodeId, Topology};
use tokio::sync::watch;
use tokio::time::Instant;

use super::{MINUTE, PRECISION, TOLERANCE, millis};
use crate::planted::Planted;

/// Changed when the topology changes and after each reading.
pub type SharedWallClocks = watch::Sender<WallClocks>;

#[derive(Debug, Default)]
pub struct WallClocks {
    me: Option<NodeId>,
    /// The cluster's level.
    pub level: u32,
    /// The members of the serving site.
    voters: BTreeSet<NodeId>,
    readings: BTreeMap<NodeId, Reading>,
    /// The readings that give `earliest` and `latest`.
    majority: Option<[Reading; 2]>,
    /// The majority's time when an operator confirmed it.
    confirmed: Option<Reading>,
}

/// Bounds of the right time if only a minority of the clocks is wrong. With three readings of three clocks, both are the middle one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MajorityTime {
    /// The latest time that a majority of the clocks has reached.
    pub earliest: u64,
    /// The earliest time that a majority of the clocks has not passed.
    pub latest: u64,
    /// The cluster has a single manager.
    pub is_one_clock: bool,
    pub is_confirmed: bool,
}

/// A time in milliseconds, and when it was valid.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub time: u64,
    pub taken: Instant,
}

/// For how long a confirmation counts: long enough for a group that is electing its leader.
const CONFIRMED_FOR: u64 = 10_000;
/// An older reading is not reported, because its manager does not answer.
const REPORTED_FOR: u64 = MINUTE / 2;

impl WallClocks {
    pub fn set_members(&mut self, me: NodeId, topology: &Topology, now: Instant) {
        self.me = Some(me);
        self.level = topology.level;
        self.voters = topology.active().collect();
        self.find_majority(now);
    }

    /// Stores the clock of a node, which may be this node, or one that is about to become a member.
    pub fn record(&mut self, node: NodeId, time: u64, now: Instant) {
        if self.readings.len() >= 2 * MAX_MEMBERS {
            self.readings.retain(|known, _| self.voters.contains(known));
        }
        self.readings.insert(node, Reading { time, taken: now });
        self.find_majority(now);
    }

    pub fn has_read(&self, node: NodeId) -> bool {
        self.readings.contains_key(&node)
    }

    pub fn confirm(&mut self, now: Instant) {
        self.confirmed = self.majority(now).map(|majority| Reading { time: majority.earliest, taken: now });
    }

    /// Returns `None` until the clocks of a majority were read.
    pub fn majority(&self, now: Instant) -> Option<MajorityTime> {
        let [earliest, latest] = self.majority?.map(|reading| reading.at(now));
        let is_confirmed = self.confirmed.is_some_and(|confirmed| {
            confirmed.age(now) < CONFIRMED_FOR && confirmed.at(now).abs_diff(earliest) <= TOLERANCE
        });
        Some(MajorityTime { earliest, latest, is_one_clock: self.voters.len() == 1, is_confirmed })
    }

    /// Returns the nodes whose clocks differ from `time`, each with the milliseconds by which its clock is ahead.
    pub fn differing_from(&self, time: u64, now: Instant) -> impl Iterator<Item = (NodeId, i64)> {
        let recent = self.readings.iter().filter(move |(_, reading)| reading.age(now) < REPORTED_FOR);
        recent
            .map(move |(node, reading)| (*node, reading.at(now).wrapping_sub(time).cast_signed()))
            .filter(|(_, ahead)| ahead.unsigned_abs() > TOLERANCE)
    }

    fn find_majority(&mut self, now: Instant) {
        let own = self.me.and_then(|me| self.readings.get(&me));
        // The reading of this node's clock has not travelled, so it is the most exact one.
        let exact = |reading: &Reading| match own {
            Some(own) if own.at(now).abs_diff(reading.at(now)) <= PRECISION => *own,
            Some(own) if Planted::OwnClockDecides.is_on() => *own,
            _ => *reading,
        };
        let mut sorted: Vec<_> =
            self.voters.iter().filter_map(|node| self.readings.get(node)).map(exact).collect();
        sorted.sort_by_key(|reading| reading.at(now));
        let majority = self.voters.len() / 2 + 1;
        self.majority = sorted.len().checked_sub(majority).map(|spare| [sorted[spare], sorted[majority - 1]]);
    }
}

impl MajorityTime {
    pub fn is_disputed(self) -> bool {
        self.latest.abs_diff(self.earliest) > TOLERANCE
    }

    /// Returns the time within the bounds that is nearest to `time`.
    pub fn nearest(self, time: u64) -> u64 {
        time.max(self.earliest).min(self.latest)
    }
}

impl Reading {
    pub fn at(self, now: Instant) -> u64 {
        self.time.saturating_add(self.age(now))
    }

    fn age(self, now: Instant) -> u64 {
        millis(now.saturating_duration_since(self.taken))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::time::Duration;

    use super::*;
    use crate::clocks::{DAY, TWO_CLOCKS_LEVEL};

    #[test]
    fn the_bounds_contain_the_right_time_while_a_minority_is_wrong() {
        let now = Instant::now();
        let bounds = |voters, days: &[u64]| {
            let times: Vec<_> = days.iter().map(|days| days * DAY).collect();
            clocks(voters, &times, now).majority(now).map(|time| [time.earliest / DAY, time.latest / DAY])
        };

        assert_eq!(bounds(1, &[9]), Some([9, 9]));
        assert_eq!(bounds(3, &[9, 5, 5]), Some([5, 5]));
        assert_eq!(bounds(3, &[1, 5, 5]), Some([5, 5]));
        assert_eq!(bounds(3, &[9, 5]), Some([5, 9]));
        assert_eq!(bounds(3, &[9]), None);
        assert_eq!(bounds(4, &[9, 9, 5, 5]), Some([5, 9]));
        assert_eq!(bounds(5, &[9, 9, 5, 5, 5]), Some([5, 5]));
    }

    #[test]
    fn the_clock_of_a_standby_is_reported_and_does_not_count() {
        let now = Instant::now();
        let clocks = clocks(1, &[DAY, DAY - 9_000], now);

        assert_eq!(clocks.majority(now).unwrap().earliest, DAY);
        assert_eq!(Vec::from_iter(clocks.differing_from(DAY, now)), [(NodeId(2), -9_000)]);
    }

    #[test]
    fn a_confirmation_counts_neither_later_nor_for_another_time() {
        let now = Instant::now();
        let mut clocks = clocks(1, &[DAY], now);
        clocks.confirm(now);
        assert!(clocks.majority(now).unwrap().is_confirmed);
        assert!(!clocks.majority(now + Duration::from_millis(CONFIRMED_FOR)).unwrap().is_confirmed);

        clocks.record(NodeId(1), 2 * DAY, now);

        assert!(!clocks.majority(now).unwrap().is_confirmed);
    }

    /// Returns the view of node 1, which has read `times` from the nodes 1, 2 and so on.
    pub fn clocks(voters: u64, times: &[u64], now: Instant) -> WallClocks {
        let voters = (1..=voters).map(NodeId).collect();
        let mut clocks =
            WallClocks { me: Some(NodeId(1)), level: TWO_CLOCKS_LEVEL, voters, ..WallClocks::default() };
        for (node, time) in (1..).zip(times) {
            clocks.record(NodeId(node), *time, now);
        }
        clocks
    }
}
