//! Compares the wall clocks of the managers with each other and with the logs, and takes an operator's confirmation of the time.

use std::sync::Arc;
use std::time::Duration;

use placement::{GroupId, timeouts};
use tokio::time::Instant;

use crate::clocks::{MINUTE, SharedClock, Stamp, TOLERANCE, TWO_CLOCKS_LEVEL};
use crate::groups::open_groups::OpenGroups;
use crate::membership::discovery_client::DiscoveryClient;
use crate::membership::local_node::LocalNode;
use crate::raft::group::RaftGroup;

/// Clones share their state.
#[derive(Clone)]
pub struct Clocks {
    pub(crate) local: LocalNode,
    pub(crate) groups: OpenGroups,
    pub(crate) system: SharedClock,
}

/// What is unusual about the time, as this node sees it. Differences are in milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClockReport {
    /// The names of the managers whose clocks differ from the majority, with how far each clock is ahead.
    pub wrong: Vec<(String, i64)>,
    /// No majority of the clocks agrees, so `wrong` may name a right clock.
    pub is_disputed: bool,
    /// How far calendar time is ahead of the wall clocks; 0 if it is not.
    pub calendar_ahead: u64,
    /// How far deletion by age is behind calendar time.
    pub backlog: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotConfirmed {
    #[error(
        "the cluster is at level {0}, whose time cannot be set: finish the upgrade (`vedette ctl upgrade finish`)"
    )]
    Level(u32),
    #[error("no majority of the managers has the same time: start the managers and set their clocks")]
    NoMajority,
    #[error(
        "the clocks of the managers differ from that time by more than 5 minutes: first set the clocks that are wrong"
    )]
    OtherTime,
}

const COMPARE_EVERY: Duration = Duration::from_secs(3);
/// An operator may read the time from a watch.
const OPERATOR_TOLERANCE: u64 = 5 * MINUTE;
/// For the entries with a confirmed time.
const COMMIT_WAIT: Duration = timeouts::below(Duration::from_secs(2), timeouts::CLUSTER_CALL);
const LOOK_EVERY: Duration = Duration::from_millis(20);

impl Clocks {
    /// Reads all clocks again and again. Never returns.
    pub(crate) async fn compare(self, discovery: Arc<DiscoveryClient>) {
        loop {
            self.local.read_own_clock();
            discovery.ask_members(&self.local).await;
            tokio::time::sleep(COMPARE_EVERY).await;
        }
    }

    /// Returns the time of a majority of the wall clocks, in milliseconds since the Unix epoch; `None` until they were read.
    pub fn majority_time(&self) -> Option<u64> {
        let is_known = self.local.wall_clocks().borrow().majority(Instant::now()).is_some();
        is_known.then(|| self.wall_time())
    }

    /// Returns [`Self::majority_time`], or else the time of this machine.
    pub fn wall_time(&self) -> u64 {
        self.system.wall_time()
    }

    pub fn report(&self) -> ClockReport {
        // The system group dates nothing, and a restore begins its log by the clock of one machine.
        let with_users = self.groups.all().into_iter().filter(|group| group.id() != GroupId::SYSTEM);
        let stamps: Vec<_> = with_users.filter_map(|group| group.clock().synced()).collect();
        let topology = self.local.topology();
        let time = self.wall_time();
        let walls = self.local.wall_clocks().borrow();
        let wrong = walls.differing_from(time, Instant::now());
        let wrong =
            wrong.filter_map(|(node, ahead)| Some((topology.members.get(&node)?.name.clone(), ahead)));
        let date =
            |stamp: &Stamp| if walls.level < TWO_CLOCKS_LEVEL { stamp.log } else { stamp.calendar_time() };
        let ahead = stamps.iter().map(|stamp| date(stamp).saturating_sub(time));
        ClockReport {
            wrong: wrong.collect(),
            is_disputed: walls.majority(Instant::now()).is_some_and(|majority| majority.is_disputed()),
            calendar_ahead: ahead.filter(|ahead| *ahead > TOLERANCE).max().unwrap_or(0),
            backlog: stamps.iter().map(|stamp| stamp.calendar.backlog(stamp.log)).max().unwrap_or(0),
        }
    }

    /// Sets the groups that this node leads to the time of the wall clocks, which must be about `time`. Waits for the leaders of its other
    /// groups to do the same, and returns the groups that have committed that time.
    pub async fn confirm(&self, time: u64) -> Result<Vec<GroupId>, NotConfirmed> {
        self.check(time)?;
        self.local.wall_clocks().send_modify(|walls| walls.confirm(Instant::now()));
        let deadline = Instant::now() + COMMIT_WAIT;
        loop {
            let groups = self.groups.all();
            let set: Vec<_> = groups.iter().filter(|group| self.is_set(group)).map(RaftGroup::id).collect();
            if set.len() == groups.len() || Instant::now() >= deadline {
                return Ok(set);
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    fn check(&self, time: u64) -> Result<(), NotConfirmed> {
        let walls = self.local.wall_clocks().borrow();
        if walls.level < TWO_CLOCKS_LEVEL {
            return Err(NotConfirmed::Level(walls.level));
        }
        let majority = walls.majority(Instant::now()).ok_or(NotConfirmed::NoMajority)?;
        if majority.is_disputed() {
            return Err(NotConfirmed::NoMajority);
        }
        if majority.earliest.abs_diff(time) > OPERATOR_TOLERANCE {
            return Err(NotConfirmed::OtherTime);
        }
        Ok(())
    }

    fn is_set(&self, group: &RaftGroup) -> bool {
        group.clock().committed().is_some_and(|stamp| {
            stamp.calendar.backlog(stamp.log) == 0
                && stamp.calendar_time().abs_diff(self.wall_time()) <= TOLERANCE
        })
    }
}
