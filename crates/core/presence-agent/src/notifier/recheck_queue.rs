//! Which subscriptions are due for reauthorisation because billing reported changed accounts, or reports were
//! missed.
//!
//! The rate is limited to protect billing and this node. Subscriptions of reported accounts come first. A walk over
//! all owned subscriptions follows after a report about all accounts; after a short gap in the reports the walk
//! takes ten minutes, however many there are. A report stays in effect for a minute, so that subscriptions taken
//! over meanwhile and answers requested before it are checked again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use placement::PresentityKey;
use sip::Instant;

use crate::auth::Invalidated;
use crate::mutants::{Mutant, broken};
use crate::shard::SubscriptionId;

/// Pass each report of billing to [`Self::report`], and call [`Self::take_due`] ten times per second.
#[derive(Debug, Default)]
pub(crate) struct RecheckQueue {
    /// The number of reports so far. It dates requests to billing.
    count: u64,
    /// The accounts reported lately, each with its last report.
    reported: BTreeMap<String, Report>,
    /// When the old reports are dropped next.
    next_sweep: Instant,
    all: Option<Report>,
    due: BTreeSet<SubscriptionId>,
    /// The subscriptions that began with a former password, or whose tenant was suspended. Their next recheck ends them.
    pub to_deactivate: BTreeSet<SubscriptionId>,
    walk: Option<Walk>,
    /// Another gap occurred during the walk: a slow walk follows.
    walk_again: bool,
    /// The pause after billing did not answer.
    not_before: Instant,
}

/// What is left to check at a split, for the new group. It has no times, because each agent has a clock of its own.
#[derive(Debug)]
pub(crate) struct OpenRechecks {
    reports: Vec<Invalidated>,
    due: BTreeSet<SubscriptionId>,
    to_deactivate: BTreeSet<SubscriptionId>,
}

/// A walk over all subscriptions that this node owns.
#[derive(Clone, Copy, Debug)]
struct Walk {
    /// Where it continues.
    from: Bound<SubscriptionId>,
    pace: Pace,
}

#[derive(Clone, Copy, Debug)]
enum Pace {
    Fast,
    /// All subscriptions within [`RecheckQueue::SLOW_WALK`]. `carried` is the remainder of a subscription carried
    /// to the next step, in parts of [`RecheckQueue::SLOW_STEPS`].
    Slow {
        carried: usize,
    },
}

#[derive(Clone, Copy, Debug)]
struct Report {
    count: u64,
    at: Instant,
}

impl RecheckQueue {
    /// The most subscriptions of one step (ten per second): of reported accounts, and of a walk.
    const DUE_PER_STEP: usize = 64;
    const WALK_PER_STEP: usize = 16;
    /// The duration of a walk after a short gap.
    pub const SLOW_WALK: Duration = Duration::from_secs(600);
    const SLOW_STEPS: usize = 6_000;
    /// Reported accounts stored. Above: every account counts as reported for a minute.
    const ACCOUNTS: usize = 10_000;
    /// How long a report has effect: longer than a takeover, a commit or a request to billing takes.
    const LATELY: Duration = Duration::from_secs(60);
    const PAUSE: Duration = Duration::from_secs(2);

    /// Records a report of billing. The caller passes the subscriptions of the accounts to `add`.
    pub fn report(&mut self, invalidated: &Invalidated, now: Instant) {
        self.count += 1;
        let reported = Report { count: self.count, at: now };
        match invalidated {
            Invalidated::Accounts(accounts) if self.reported.len() + accounts.len() <= Self::ACCOUNTS => {
                self.reported.extend(accounts.iter().map(|account| (account.to_string(), reported)));
            }
            Invalidated::Accounts(_) => self.all = Some(reported),
            Invalidated::All => {
                self.all = Some(reported);
                self.walk = Some(Walk::FAST);
            }
            Invalidated::Gap if self.walk.is_some() => self.walk_again = true,
            Invalidated::Gap => self.walk = Some(Walk::SLOW),
        }
    }

    /// Schedules a subscription that is new to this node or was refreshed, if its account was reported lately.
    pub fn schedule(&mut self, id: SubscriptionId, watcher: &str, now: Instant) {
        if self.last_report(watcher).is_some_and(|reported| now - reported.at < Self::LATELY) {
            self.due.insert(id);
        }
    }

    /// Does the same for many subscriptions. If all accounts were reported lately, the walk starts again.
    pub fn schedule_all<'a>(
        &mut self,
        subscriptions: impl Iterator<Item = (SubscriptionId, &'a str)>,
        now: Instant,
    ) {
        if self.all.is_some_and(|all| now - all.at < Self::LATELY) && !broken(Mutant::ReportsIgnored) {
            self.walk = Some(Walk::FAST);
        } else if !self.reported.is_empty() {
            subscriptions.for_each(|(id, watcher)| self.schedule(id, watcher, now));
        }
    }

    /// Returns the reports that still have effect, and the subscriptions that wait.
    pub fn open(&self, now: Instant) -> OpenRechecks {
        let is_recent = |report: &Report| now - report.at < Self::LATELY;
        let recent = self.reported.iter().filter(|(_, report)| is_recent(report));
        let accounts = recent.map(|(account, _)| PresentityKey::restored(account));
        let mut reports = vec![Invalidated::Accounts(accounts.collect())];
        let pace = self.walk.map(|walk| walk.pace);
        if self.all.as_ref().is_some_and(is_recent) || matches!(pace, Some(Pace::Fast)) {
            reports.push(Invalidated::All);
        } else if pace.is_some() {
            reports.push(Invalidated::Gap);
        }
        OpenRechecks { reports, due: self.due.clone(), to_deactivate: self.to_deactivate.clone() }
    }

    /// Continues the work of the parent of a split. Billing reports a change once, so a blocked watcher would otherwise stay subscribed.
    pub fn inherit(&mut self, open: OpenRechecks, now: Instant) {
        for invalidated in &open.reports {
            self.report(invalidated, now);
        }
        self.due.extend(open.due);
        self.to_deactivate.extend(open.to_deactivate);
    }

    pub fn is_empty(&self) -> bool {
        self.due.is_empty() && self.walk.is_none()
    }

    pub fn add(&mut self, id: SubscriptionId) {
        self.due.insert(id);
    }

    /// Returns the number of reports so far, to be compared by [`Self::was_reported_since`].
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns whether `account` was reported after the report with number `count`.
    pub fn was_reported_since(&self, account: &str, count: u64) -> bool {
        self.last_report(account).is_some_and(|reported| reported.count > count)
    }

    /// Pauses because billing did not answer.
    pub fn pause(&mut self, now: Instant) {
        self.not_before = now + Self::PAUSE;
    }

    /// Returns the subscriptions that are due. `owned` iterates over the owned subscriptions above a bound; `count`
    /// is their total number.
    pub fn take_due<I>(
        &mut self,
        count: usize,
        owned: impl FnOnce(Bound<SubscriptionId>) -> I,
        now: Instant,
    ) -> Vec<SubscriptionId>
    where
        I: Iterator<Item = SubscriptionId>,
    {
        // An import reports hundreds of times a second.
        if self.next_sweep <= now {
            self.next_sweep = now + Duration::from_secs(1);
            self.reported.retain(|_, reported| now - reported.at < Self::LATELY);
        }
        if now < self.not_before {
            return Vec::new();
        }
        let mut turn = Vec::new();
        while turn.len() < Self::DUE_PER_STEP
            && let Some(id) = self.due.pop_first()
        {
            turn.push(id);
        }
        if let Some(mut walk) = self.walk.take() {
            let most = walk.pace.most(count);
            let next: Vec<_> = owned(walk.from).take(most).collect();
            if let Some(last) = next.last() {
                walk.from = Bound::Excluded(*last);
            }
            self.walk = if next.is_empty() && most > 0 {
                std::mem::take(&mut self.walk_again).then_some(Walk::SLOW)
            } else {
                Some(walk)
            };
            turn.extend(next);
        }
        turn
    }

    fn last_report(&self, account: &str) -> Option<Report> {
        if broken(Mutant::ReportsIgnored) {
            return None;
        }
        let reported = self.reported.get(account).copied();
        [reported, self.all].into_iter().flatten().max_by_key(|reported| reported.count)
    }
}

impl Walk {
    const FAST: Walk = Walk { from: Bound::Unbounded, pace: Pace::Fast };
    const SLOW: Walk = Walk { from: Bound::Unbounded, pace: Pace::Slow { carried: 0 } };
}

impl Pace {
    /// Returns how many of `count` subscriptions this step takes.
    fn most(&mut self, count: usize) -> usize {
        match self {
            Pace::Fast => RecheckQueue::WALK_PER_STEP,
            Pace::Slow { .. } if count == 0 => 1,
            Pace::Slow { carried } => {
                *carried += count;
                let most = (*carried / RecheckQueue::SLOW_STEPS).min(RecheckQueue::WALK_PER_STEP);
                *carried %= RecheckQueue::SLOW_STEPS;
                most
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use placement::PresentityKey;

    use super::*;

    fn id(n: usize) -> SubscriptionId {
        SubscriptionId(n as u64)
    }

    fn reported(account: &str) -> Invalidated {
        Invalidated::Accounts(vec![PresentityKey::restored(account)])
    }

    fn step(queue: &mut RecheckQueue, owned: &BTreeSet<SubscriptionId>, now: u64) -> usize {
        queue.take_due(owned.len(), |from| owned.range((from, Bound::Unbounded)).copied(), Instant(now)).len()
    }

    #[test]
    fn a_walk_takes_each_subscription_once_in_limited_steps() {
        let owned: BTreeSet<_> = (0..40).map(id).collect();
        let mut queue = RecheckQueue::default();
        queue.report(&Invalidated::All, Instant(0));

        let steps: Vec<_> = (0..5).map(|at| step(&mut queue, &owned, at)).collect();

        assert_eq!(steps, [16, 16, 8, 0, 0]);
    }

    #[test]
    fn a_walk_after_a_short_gap_takes_ten_minutes() {
        let owned: BTreeSet<_> = (0..400).map(id).collect();
        let mut queue = RecheckQueue::default();
        queue.report(&Invalidated::Gap, Instant(0));

        let minutes: Vec<usize> =
            (0..12).map(|_| (0..600).map(|at| step(&mut queue, &owned, at)).sum()).collect();

        assert_eq!(minutes, [40, 40, 40, 40, 40, 40, 40, 40, 40, 40, 0, 0]);
    }

    #[test]
    fn another_gap_neither_restarts_nor_speeds_up_a_slow_walk() {
        let owned: BTreeSet<_> = (0..600).map(id).collect();
        let mut queue = RecheckQueue::default();
        let asked = |queue: &mut RecheckQueue| (0..6_000).map(|at| step(queue, &owned, at)).sum::<usize>();
        queue.report(&Invalidated::Gap, Instant(0));
        (0..10).for_each(|_| _ = step(&mut queue, &owned, 0));

        queue.report(&Invalidated::Gap, Instant(0));

        assert_eq!([asked(&mut queue), asked(&mut queue), asked(&mut queue)], [599, 600, 0]);
    }

    #[test]
    fn subscriptions_of_reported_accounts_come_before_the_walk() {
        let mut queue = RecheckQueue::default();
        (0..100).for_each(|n| queue.add(id(n)));

        let steps: Vec<_> = (0..3).map(|at| step(&mut queue, &BTreeSet::new(), at)).collect();

        assert_eq!(steps, [64, 36, 0]);
    }

    #[test]
    fn nothing_is_due_while_billing_does_not_answer() {
        let mut queue = RecheckQueue::default();
        queue.add(id(1));
        queue.pause(Instant(0));

        assert_eq!([1_999, 2_000].map(|now| step(&mut queue, &BTreeSet::new(), now)), [0, 1]);
    }

    #[test]
    fn a_request_sent_before_its_account_was_reported_is_outdated() {
        let mut queue = RecheckQueue::default();
        let before = queue.count();
        queue.report(&reported("bob@lab.test"), Instant(0));
        let after = queue.count();

        assert!(queue.was_reported_since("bob@lab.test", before));
        assert!(!queue.was_reported_since("bob@lab.test", after));
        assert!(!queue.was_reported_since("carol@lab.test", before));
    }

    #[test]
    fn a_report_has_effect_for_a_minute_and_too_many_accounts_count_as_all() {
        let mut queue = RecheckQueue::default();
        queue.report(&reported("bob@lab.test"), Instant(0));
        queue.schedule(id(1), "bob@lab.test", Instant(60_000));
        assert_eq!(queue.due.len(), 0);
        queue.schedule(id(1), "bob@lab.test", Instant(59_999));
        assert_eq!(queue.due.len(), 1);

        let many = (0..=RecheckQueue::ACCOUNTS).map(|n| PresentityKey::restored(&format!("u{n}@lab.test")));
        queue.report(&Invalidated::Accounts(many.collect()), Instant(60_000));

        queue.schedule(id(2), "carol@lab.test", Instant(60_001));
        assert_eq!(queue.due.len(), 2);
        assert!(queue.reported.len() <= RecheckQueue::ACCOUNTS);
    }
}
