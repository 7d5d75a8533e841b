//! Saves an append and a sync for each entry that only one follower waits for (cluster/DESIGN.md).
//!
//! Of three voters, the leader and one follower are a majority. So a busy leader sends such an entry at once only to that follower. The
//! other follower gets it with the next entry that is not delayed for it, or after [`NodeLimits::follower_delay`].
//!
//! For Raft that is a slow link, so no promise depends on this file. [`Schedule`] is a value: time is an argument.
//!
//! [`NodeLimits::follower_delay`]: crate::NodeLimits::follower_delay

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use placement::NodeId;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::LogId;

/// Limits what a follower must apply before an entry that it waits for.
const MAX_RECORDS: u64 = 16;
/// A group is busy when it has had this many plans more than one for each delay. At a lower rate a delayed entry would be sent alone too.
const BUSY_PLANS: u32 = 32;

/// Shared by the proposer and the links of a group. The proposer calls `plan` before it submits an entry. A link calls `wait` before
/// each append with records, and reports how long the answers take.
pub struct FollowerDelay {
    schedule: Mutex<Schedule>,
    ended: Notify,
}

/// An entry for which at most one follower waits.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub index: u64,
    pub followers: [NodeId; 2],
    pub waiter: Option<NodeId>,
}

#[derive(Debug, Default)]
struct Schedule {
    max_delay: Duration,
    /// Each plan moves this time ahead by `max_delay` (a leaky bucket).
    drained_at: Option<Instant>,
    plan: Option<Plan>,
    /// The newest record that openraft has passed to a link. It is on the leader's disk, which the end of the log may not be.
    offered: Option<LogId>,
    delayed: Option<Delayed>,
    /// How long the last append with records took. A follower is absent during an append, and after a failed append.
    answer_times: BTreeMap<NodeId, Duration>,
}

/// The records from `first` on wait at the link to `follower`.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Delayed {
    follower: NodeId,
    first: LogId,
    until: Instant,
}

impl FollowerDelay {
    pub fn new(max_delay: Duration) -> FollowerDelay {
        let schedule = Schedule { max_delay, ..Schedule::default() };
        FollowerDelay { schedule: Mutex::new(schedule), ended: Notify::new() }
    }

    pub fn plan(&self, plan: Plan, now: Instant) {
        self.schedule.lock().plan(plan, now);
    }

    /// Waits until the records from `first` to `last` are due at `follower`. After a wait, returns the newest record that may be
    /// sent with them.
    pub async fn wait(&self, follower: NodeId, first: LogId, last: LogId) -> Option<LogId> {
        let (until, ended) = {
            let now = Instant::now();
            let mut schedule = self.schedule.lock();
            if schedule.offer(last, now) {
                self.ended.notify_waiters();
            }
            // Created within the lock, so that the end of this delay cannot be missed.
            (schedule.delayed_until(follower, first, now)?, self.ended.notified())
        };
        // The records are due in both cases.
        let _ = tokio::time::timeout_at(until, ended).await;
        self.schedule.lock().offered
    }

    /// Sends the delayed records at once.
    pub fn end(&self) {
        let mut schedule = self.schedule.lock();
        schedule.plan = None;
        schedule.delayed = None;
        self.ended.notify_waiters();
    }

    /// Call it before an append. No further record is delayed until [`Self::set_answer_time`].
    pub fn take_answer_time(&self, follower: NodeId) -> Option<Duration> {
        self.schedule.lock().answer_times.remove(&follower)
    }

    pub fn set_answer_time(&self, follower: NodeId, took: Duration) {
        self.schedule.lock().answer_times.insert(follower, took);
    }
}

impl Schedule {
    fn plan(&mut self, plan: Plan, now: Instant) {
        let busy = self.max_delay * BUSY_PLANS;
        let left = self.drained_at.map_or(Duration::ZERO, |at| at.saturating_duration_since(now));
        self.drained_at = Some(now + (left + self.max_delay).min(2 * busy));
        self.plan = (left >= busy).then_some(plan);
    }

    /// Records that openraft has passed the records up to `last` to a link. Returns whether that ends a delay.
    fn offer(&mut self, last: LogId, now: Instant) -> bool {
        if Some(last) <= self.offered {
            return false;
        }
        // A record in between has no plan, and a plan of an earlier leadership is for another record.
        let previous = self.offered.replace(last);
        let is_next = previous.is_some_and(|id| id.leader_id == last.leader_id && id.index + 1 == last.index);
        let plan = self.plan.filter(|plan| is_next && plan.index == last.index);
        let spare = plan.and_then(|plan| self.spare_follower(plan));
        if let Some(Delayed { follower, first, until }) = self.delayed
            && spare == Some(follower)
            && now < until
            && last.index < first.index + MAX_RECORDS
        {
            return false;
        }
        let next = spare.map(|follower| Delayed { follower, first: last, until: now + self.max_delay });
        std::mem::replace(&mut self.delayed, next).is_some()
    }

    /// Returns the follower without which the entry is committed about as soon.
    fn spare_follower(&self, plan: Plan) -> Option<NodeId> {
        let [one, other] = plan.followers;
        let time = |follower: NodeId| self.answer_times.get(&follower).copied();
        let quicker = if time(one)? <= time(other)? { one } else { other };
        let needed = plan.waiter.unwrap_or(quicker);
        // A waiter that does not vote may read from any replica.
        if !plan.followers.contains(&needed) {
            return None;
        }
        let spare = if needed == one { other } else { one };
        let max_time = (time(spare)? + self.max_delay / 10).min(self.max_delay / 2);
        (time(needed)? <= max_time).then_some(spare)
    }

    fn delayed_until(&self, follower: NodeId, first: LogId, now: Instant) -> Option<Instant> {
        let delayed = self.delayed?;
        (delayed.follower == follower && first >= delayed.first && now < delayed.until)
            .then_some(delayed.until)
    }
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;

    const DELAY: Duration = Duration::from_millis(30);
    const QUICKER: NodeId = NodeId(2);
    const SLOWER: NodeId = NodeId(3);

    #[test]
    fn an_entry_is_delayed_for_the_follower_that_does_not_wait() {
        let now = Instant::now();
        let delayed_for = |waiter| write(&mut busy(now), waiter, now).map(|delayed| delayed.follower);

        assert_eq!(delayed_for(Some(QUICKER)), Some(SLOWER));
        assert_eq!(delayed_for(Some(SLOWER)), Some(QUICKER));
        assert_eq!(delayed_for(None), Some(SLOWER));
        assert_eq!(delayed_for(Some(NodeId(9))), None, "the waiter does not vote");
    }

    #[test]
    fn a_delay_counts_from_its_first_record_and_covers_no_earlier_record() {
        let now = Instant::now();
        let mut schedule = busy(now);

        let first = write(&mut schedule, None, now).unwrap().first;
        write(&mut schedule, None, now + DELAY / 2);

        assert_eq!(schedule.delayed_until(SLOWER, first, now + DELAY / 2), Some(now + DELAY));
        assert_eq!(schedule.delayed_until(SLOWER, first, now + DELAY), None);
        assert_eq!(schedule.delayed_until(SLOWER, record(first.index - 1), now), None);
        assert_eq!(schedule.delayed_until(QUICKER, first, now), None);
    }

    #[test]
    fn an_entry_without_a_plan_ends_the_delay() {
        let now = Instant::now();
        let mut schedule = busy(now);
        let first = write(&mut schedule, None, now).unwrap().first;

        assert!(!schedule.offer(first, now), "the second link offers the same record");
        assert!(schedule.offer(record(first.index + 1), now));
        assert_eq!(schedule.delayed, None);
    }

    #[test]
    fn the_number_of_delayed_records_has_a_limit() {
        let now = Instant::now();
        let mut schedule = busy(now);
        let first = write(&mut schedule, None, now).unwrap().first;

        for _ in 0..MAX_RECORDS {
            assert!(schedule.delayed_until(SLOWER, first, now).is_some());
            write(&mut schedule, None, now);
        }

        assert_eq!(schedule.delayed_until(SLOWER, first, now), None);
    }

    #[test]
    fn a_commit_does_not_depend_on_a_slow_or_silent_follower() {
        let now = Instant::now();
        let mut schedule = busy(now);

        schedule.answer_times.insert(SLOWER, DELAY / 3);
        assert_eq!(write(&mut schedule, Some(SLOWER), now), None);

        schedule.answer_times.remove(&QUICKER);
        assert_eq!(write(&mut schedule, None, now), None);
    }

    #[test]
    fn a_quiet_group_delays_nothing() {
        let now = Instant::now();
        let mut schedule = busy(now);

        for step in 1..100 {
            assert_eq!(write(&mut schedule, None, now + DELAY * step), None);
        }
    }

    /// Returns the schedule of a group that has just become busy.
    fn busy(now: Instant) -> Schedule {
        let answer_times = [(QUICKER, Duration::from_millis(1)), (SLOWER, Duration::from_millis(2))].into();
        let mut schedule = Schedule { max_delay: DELAY, answer_times, ..Schedule::default() };
        for _ in 0..BUSY_PLANS {
            assert_eq!(write(&mut schedule, None, now), None);
        }
        schedule
    }

    fn write(schedule: &mut Schedule, waiter: Option<NodeId>, now: Instant) -> Option<Delayed> {
        let index = schedule.offered.map_or(1, |id| id.index + 1);
        schedule.plan(Plan { index, followers: [QUICKER, SLOWER], waiter }, now);
        schedule.offer(record(index), now);
        schedule.delayed
    }

    fn record(index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(2, 1), index)
    }
}
