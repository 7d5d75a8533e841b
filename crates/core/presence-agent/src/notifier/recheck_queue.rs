//! Which subscriptions are due for reauthorisation because billing reported changed accounts, or reports were missed.
//!
//! Billing is asked once for each account, and then for each key that no marked answer covers. So a block shows after one question for
//! each account. The named accounts and the walk over all accounts each keep a limited number of questions open, so billing sets the
//! pace; only the walk after a short gap is spread over ten minutes. The walk yields to the lamps while the log is late. A report stays in
//! effect for a minute, so that subscriptions that begin meanwhile and answers requested before it are checked again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::time::Duration;

use placement::{PresentityKey, timeouts};
use sip::Instant;

use crate::auth::{Authorisation, BillingDecision, Invalidated};
use crate::context::pending::{RecheckLane, RecheckStep, RecheckTurn};
use crate::mutants::{Mutant, broken};
use crate::shard::{SubscriptionId, account_hash};
use crate::values::TICK;

mod records;

/// Pass each report of billing to [`Self::report`]. Take the work from [`Self::take_due`], and pass each answer to [`Self::handle_answer`].
#[derive(Debug, Default)]
pub(crate) struct RecheckQueue {
    /// The number of reports so far. It dates requests to billing.
    count: u64,
    /// The accounts reported lately, each with its last report. `@example.com` stands for all accounts of that domain.
    reported: BTreeMap<String, Report>,
    /// When the old reports are dropped next.
    next_sweep: Instant,
    all: Option<Report>,
    /// Older records of other owners do not count, because those owners may have missed a report.
    records_count_from: Instant,
    /// Whether billing's reports arrive. Without them this node cannot tell what is left to recheck.
    pub has_reports: bool,
    /// The subscriptions that began with a former password, or whose tenant was suspended. They end in place of their next recheck.
    pub to_deactivate: BTreeSet<SubscriptionId>,
    /// Those whose end is to be proposed. They are in no lane: while billing fails a lane hardly moves, and a stolen phone would watch on.
    due_deactivations: NewestFirst,
    /// The last subscription of `to_deactivate` that [`Self::forget_removed`] has checked in its present round.
    last_swept: Option<SubscriptionId>,
    /// The deactivations that were proposed in the present interval, and the end of that interval.
    deactivated: usize,
    interval_end: Instant,
    named: Lane,
    walked: Lane,
    fast_walk: Option<Walk>,
    slow_walk: Option<Walk>,
    /// The subscriptions that the fast walk leaves out, because their former owners have rechecked them. After a start these are nearly all.
    skipped: BTreeSet<SubscriptionId>,
    /// Whether [`Self::doubt_answer`] may start a slow walk. Each report about all accounts allows one.
    may_repeat_walk: bool,
    /// After the first round of the fast walk, accounts and keys take turns.
    is_turn_of_keys: bool,
}

/// The next piece of work.
#[derive(Debug, PartialEq)]
pub(crate) enum DueRecheck {
    Subscription(RecheckTurn),
    /// The walk has reached the account with this hash. Pass its subscriptions to [`RecheckQueue::add_account`].
    Account(u64),
}

/// What is left to check at a split, for the new group. It has no times, because each agent has a clock of its own.
#[derive(Debug)]
pub(crate) struct OpenRechecks {
    reports: Vec<Invalidated>,
    due: Vec<Key>,
    to_deactivate: BTreeSet<SubscriptionId>,
}

/// The hash of an account and one of its subscriptions. The keys of an account are neighbours, so one marked answer serves them all.
type Key = (u64, SubscriptionId);

/// The subscriptions that wait, in the order of their urgency.
#[derive(Debug, Default)]
struct Lane {
    /// The keys of accounts whose first answer was marked or a denial.
    decided: VecDeque<(Key, RecheckStep)>,
    /// One key of each account.
    firsts: Rotation,
    keys: Rotation,
    /// The pause after billing did not answer.
    not_before: Instant,
}

/// A set that is taken in circles, so a key that fails again and again does not keep the others waiting.
#[derive(Debug, Default)]
struct Rotation {
    keys: BTreeSet<Key>,
    last: Option<Key>,
}

/// A set that returns its newest entry first. So the new password of a stolen phone does not wait behind the suspension of a large customer.
#[derive(Debug, Default)]
struct NewestFirst {
    stack: Vec<SubscriptionId>,
    members: BTreeSet<SubscriptionId>,
}

/// A walk in circles over the hashes of the accounts. All managers walk in this order, so the adapter's cache serves the later ones.
#[derive(Clone, Copy, Debug)]
struct Walk {
    /// The distance so far, and the distance at which the walk ends. A round has the length [`Walk::ROUND`].
    walked: u128,
    end: u128,
    /// When a slow walk began.
    paced_from: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct Report {
    count: u64,
    at: Instant,
}

impl RecheckQueue {
    /// The open questions of each lane, so that billing keeps room for the requests of phones.
    pub const MAX_OPEN: usize = 32;
    /// The duration of a walk after a short gap.
    pub const SLOW_WALK: Duration = Duration::from_secs(600);
    /// The deactivations in each [`TICK`]. Each causes a NOTIFY and a new SUBSCRIBE, so the phones of a large customer would otherwise
    /// fill the queues of the dispatchers and delay the lamps of all customers. Few in unit tests, so that a test has several intervals.
    pub const MAX_DEACTIVATIONS: usize = if cfg!(test) { 16 } else { 128 };
    /// The marks that one call of [`Self::forget_removed`] checks.
    const MAX_SWEPT: usize = 256;
    /// Reported accounts stored. Above: every account counts as reported for a minute.
    const ACCOUNTS: usize = 10_000;
    /// How long a report has effect: longer than a takeover, a commit or a request to billing takes.
    const LATELY: Duration = timeouts::above(Duration::from_secs(60), timeouts::WRITE_DEADLINE);
    const PAUSE: Duration = Duration::from_secs(2);
    /// How much later another manager may receive the same report. It also covers the difference of their clocks.
    const REPORT_SKEW: Duration = Duration::from_secs(1);

    pub fn new(now: Instant) -> RecheckQueue {
        RecheckQueue { records_count_from: now + Self::REPORT_SKEW, ..RecheckQueue::default() }
    }

    /// Records a report of billing. The caller passes the subscriptions of named accounts to [`Self::add_account`].
    pub fn report(&mut self, invalidated: &Invalidated, now: Instant) {
        self.count += 1;
        let reported = Report { count: self.count, at: now };
        // Billing is there, so an earlier failure must not delay a block.
        self.named.not_before = now;
        match invalidated {
            Invalidated::Accounts(accounts) if self.reported.len() + accounts.len() <= Self::ACCOUNTS => {
                self.reported.extend(accounts.iter().map(|account| (account.to_string(), reported)));
            }
            Invalidated::Accounts(_) => self.doubt_all(reported),
            Invalidated::All if self.fast_walk.is_some() && broken(Mutant::SecondAllIgnored) => {}
            Invalidated::All => {
                self.doubt_all(reported);
                self.walk_once_more();
            }
            Invalidated::Gap => self.walk_slowly(now),
        }
    }

    /// Rechecks the subscriptions that are older than this agent, unless they come from an owner that has received the reports meanwhile.
    pub fn report_boot(&mut self, now: Instant) {
        // That report has only opened the stream, so the other owners need no time to receive it.
        if let Some(opening) = self.all {
            self.records_count_from = opening.at + Self::REPORT_SKEW;
        }
        self.count += 1;
        self.all = Some(Report { count: self.count, at: now });
        self.walk_once_more();
    }

    /// Adds the subscriptions of one account.
    pub fn add_account(
        &mut self,
        lane: RecheckLane,
        account: u64,
        ids: impl Iterator<Item = SubscriptionId>,
    ) {
        let (ending, mut asked): (Vec<_>, Vec<_>) = ids.partition(|id| self.to_deactivate.contains(id));
        self.due_deactivations.extend(ending);
        if lane == RecheckLane::Walk {
            asked.retain(|id| !self.skipped.remove(id));
        }
        let lane = self.lane(lane);
        let mut keys = asked.into_iter().map(|id| (account, id));
        let Some(first) = keys.next() else { return };
        lane.keys.keys.remove(&first);
        lane.firsts.keys.insert(first);
        if !broken(Mutant::RecheckSkipsKeys) {
            lane.keys.keys.extend(keys);
        }
    }

    /// Adds one subscription, ahead of the walk.
    pub fn add(&mut self, id: SubscriptionId, watcher: &str) {
        let key = (account_hash(watcher), id);
        if self.to_deactivate.contains(&id) {
            self.due_deactivations.extend([id]);
        } else if !self.named.firsts.keys.contains(&key) {
            self.named.keys.keys.insert(key);
        }
    }

    /// Schedules a subscription that is new to this node or was refreshed, if its watcher or its presentity was reported lately.
    pub fn schedule(&mut self, id: SubscriptionId, watcher: &str, presentity: &str, now: Instant) {
        let is_in_doubt = self.all.is_some_and(|report| report.has_effect(now));
        self.schedule_if_due(id, watcher, presentity, is_in_doubt, now);
    }

    /// Calls [`Self::schedule`] for many subscriptions, each with its watcher and presentity. If all accounts were reported lately, the walk goes on
    /// for another round.
    pub fn schedule_all<'a>(
        &mut self,
        mut subscriptions: impl Iterator<Item = (SubscriptionId, &'a str, &'a str)>,
        now: Instant,
    ) {
        if self.all.is_some_and(|report| report.has_effect(now)) {
            if subscriptions.next().is_some() {
                self.walk_once_more();
            }
        } else if !self.reported.is_empty() {
            subscriptions.for_each(|(id, watcher, presentity)| self.schedule(id, watcher, presentity, now));
        }
    }

    /// Returns the next subscription to deactivate, unless this interval has had its deactivations. The limit is one of time, because
    /// reports of billing and changes of the catalogue add any number of inputs and ticks.
    pub fn take_deactivation(&mut self, now: Instant) -> Option<SubscriptionId> {
        if self.due_deactivations.is_empty() {
            return None;
        }
        if self.interval_end <= now {
            self.interval_end = (now + Duration::from_millis(1)).rounded_up(TICK);
            self.deactivated = 0;
        }
        if self.deactivated < Self::MAX_DEACTIVATIONS { self.due_deactivations.pop() } else { None }
    }

    /// Counts a proposed deactivation. A subscription that had ended already does not count.
    pub fn count_deactivation(&mut self) {
        self.deactivated += 1;
    }

    pub fn has_due_deactivations(&self) -> bool {
        !self.due_deactivations.is_empty()
    }

    /// Returns the next piece of work of a lane. `next_account` returns the first hash of an account with subscriptions from a hash on.
    pub fn take_due(
        &mut self,
        lane: RecheckLane,
        next_account: impl Fn(u64) -> Option<u64>,
        now: Instant,
    ) -> Option<DueRecheck> {
        if now < self.lane(lane).not_before {
            return None;
        }
        let turn = |((account, id), step)| DueRecheck::Subscription(RecheckTurn { account, id, lane, step });
        if let Some(urgent) = self.lane(lane).take_urgent() {
            return Some(turn(urgent));
        }
        if lane == RecheckLane::Walk
            && !self.yields_to_keys()
            && let Some(account) = self.walk_on(&next_account, now)
        {
            return Some(DueRecheck::Account(account));
        }
        self.lane(lane).keys.take().map(|key| turn((key, RecheckStep::Key)))
    }

    /// Orders the other keys of an account by its first answer, and repeats a question that has no answer.
    pub fn handle_answer(&mut self, turn: RecheckTurn, answer: &Authorisation, now: Instant) {
        let RecheckTurn { account, id, step, .. } = turn;
        let lane = self.lane(turn.lane);
        // A stale answer is from before the report. If it counted, a walk during an outage would end without finding a block.
        if answer.decision == BillingDecision::Unavailable || answer.is_stale() {
            lane.keys.keys.insert((account, id));
            // Billing was not asked about a key that the mark was to cover.
            if step != RecheckStep::IfCovered {
                lane.not_before = now + Self::PAUSE;
            }
            return;
        }
        // One account with broken data must not slow the others down.
        lane.not_before = now;
        let next_step = match step {
            RecheckStep::First if answer.decision == BillingDecision::Deny => RecheckStep::Key,
            RecheckStep::First if answer.covers_tenant => RecheckStep::IfCovered,
            _ => return,
        };
        let of_account = (account, SubscriptionId(0))..=(account, SubscriptionId(u64::MAX));
        lane.decided.extend(lane.keys.keys.extract_if(of_account, |_| true).map(|key| (key, next_step)));
    }

    /// Repeats the walk slowly if a grant may be stale, because a block would otherwise act only at the next refresh. An adapter of level 5
    /// gives a stale answer no lifetime and no further sign. Billing's own answers may look the same, so the walk is repeated only once.
    pub fn doubt_answer(&mut self, turn: RecheckTurn, answer: &Authorisation, now: Instant) {
        let is_grant = !matches!(answer.decision, BillingDecision::Deny | BillingDecision::Unavailable);
        let may_be_stale = answer.cache.is_zero() && answer.expired_for.is_none();
        if self.may_repeat_walk && turn.lane == RecheckLane::Walk && is_grant && may_be_stale {
            self.may_repeat_walk = false;
            self.walk_slowly(now);
        }
    }

    /// Drops the reports that have no effect any more, and what a finished walk was to skip.
    pub fn forget_old(&mut self, now: Instant) {
        if self.fast_walk.is_none() {
            self.skipped.clear();
        }
        if self.next_sweep <= now {
            self.next_sweep = now + Duration::from_secs(1);
            self.reported.retain(|_, reported| now - reported.at < Self::LATELY);
        }
    }

    /// Drops the marks of some subscriptions that are no longer stored; the next call continues behind them. The effects of commands
    /// would not suffice, because a snapshot and a split remove subscriptions without an effect.
    pub fn forget_removed(&mut self, is_stored: impl Fn(SubscriptionId) -> bool) {
        let from = self.last_swept.map_or(Bound::Unbounded, Bound::Excluded);
        let marked = self.to_deactivate.range((from, Bound::Unbounded));
        let checked: Vec<_> = marked.take(Self::MAX_SWEPT).copied().collect();
        self.last_swept = checked.get(Self::MAX_SWEPT - 1).copied();
        for id in checked.into_iter().filter(|id| !is_stored(*id)) {
            self.to_deactivate.remove(&id);
        }
    }

    /// Returns the reports that still have effect, and the subscriptions that wait.
    pub fn open(&self, now: Instant) -> OpenRechecks {
        let is_recent = |report: &Report| now - report.at < Self::LATELY;
        let recent = self.reported.iter().filter(|(_, report)| is_recent(report));
        let accounts = recent.map(|(account, _)| PresentityKey::restored(account));
        let mut reports = vec![Invalidated::Accounts(accounts.collect())];
        if self.all.as_ref().is_some_and(is_recent) || self.fast_walk.is_some() || !self.walked.is_empty() {
            reports.push(Invalidated::All);
        } else if self.slow_walk.is_some() {
            reports.push(Invalidated::Gap);
        }
        OpenRechecks {
            reports,
            due: self.named.waiting().collect(),
            to_deactivate: self.to_deactivate.clone(),
        }
    }

    /// Continues the work of the parent of a split. Billing reports a change once, so a blocked watcher would otherwise stay subscribed.
    pub fn inherit(&mut self, open: OpenRechecks, now: Instant) {
        for invalidated in &open.reports {
            self.report(invalidated, now);
        }
        self.named.keys.keys.extend(open.due);
        self.due_deactivations.extend(open.to_deactivate.iter().copied());
        self.to_deactivate.extend(open.to_deactivate);
    }

    pub fn is_empty(&self) -> bool {
        self.due_deactivations.is_empty()
            && self.named.is_empty()
            && self.walked.is_empty()
            && self.fast_walk.is_none()
            && self.slow_walk.is_none()
    }

    /// Returns the number of reports so far, to be compared by [`Self::was_reported_since`].
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns whether `address` was reported after the report with number `count`.
    pub fn was_reported_since(&self, address: &str, count: u64) -> bool {
        self.last_report(address).is_some_and(|reported| reported.count > count)
    }

    /// Returns whether a report that still has effect names an address or its domain.
    pub fn is_named_lately(&self, address: &str, now: Instant) -> bool {
        self.last_named(address).is_some_and(|report| report.has_effect(now))
    }

    /// Another owner's stream may be dead without notice, so its records count only when the report has no effect any more.
    fn doubt_all(&mut self, report: Report) {
        self.all = Some(report);
        self.records_count_from = report.at + Self::LATELY;
    }

    /// `is_in_doubt`: a report about all accounts concerns the subscription.
    fn schedule_if_due(
        &mut self,
        id: SubscriptionId,
        watcher: &str,
        presentity: &str,
        is_in_doubt: bool,
        now: Instant,
    ) {
        let is_named = self.is_named_lately(watcher, now) || self.is_named_lately(presentity, now);
        if is_named || is_in_doubt && self.to_deactivate.contains(&id) {
            self.add(id, watcher);
        } else if is_in_doubt {
            // These can be all subscriptions that the manager gets. A reported block must not wait behind them.
            self.add_to_walk((account_hash(watcher), id));
        }
    }

    /// Adds a key, unless the walk will reach it. The lowest key goes first, so this manager follows the walks of the others closely, and
    /// finds their answers in the adapter's cache.
    fn add_to_walk(&mut self, key: Key) {
        self.skipped.remove(&key.1);
        if !self.will_walk_reach(key.0) {
            self.walked.firsts.keys.insert(key);
            self.walked.firsts.last = None;
        }
    }

    fn will_walk_reach(&self, account: u64) -> bool {
        self.fast_walk.is_some_and(|walk| walk.will_reach(account))
    }

    /// A walk that began again would never reach the last accounts while reports are frequent.
    fn walk_once_more(&mut self) {
        self.fast_walk.get_or_insert(Walk::new(None)).extend();
        self.slow_walk = None;
        self.skipped.clear();
        self.may_repeat_walk = true;
    }

    fn walk_slowly(&mut self, now: Instant) {
        self.slow_walk.get_or_insert(Walk::new(Some(now))).extend();
        self.skipped.clear();
    }

    /// Returns whether a key comes before the next account. Frequent reports keep the walk going, and the keys would otherwise wait for ever.
    fn yields_to_keys(&mut self) -> bool {
        let has_come_round = self.fast_walk.is_some_and(|walk| walk.walked >= Walk::ROUND);
        self.is_turn_of_keys = has_come_round && !self.is_turn_of_keys && !self.walked.keys.keys.is_empty();
        self.is_turn_of_keys
    }

    fn walk_on(&mut self, next_account: &impl Fn(u64) -> Option<u64>, now: Instant) -> Option<u64> {
        [&mut self.fast_walk, &mut self.slow_walk].into_iter().find_map(|walk| {
            let account = walk.as_mut()?.advance(next_account, now);
            walk.take_if(|walk| walk.walked >= walk.end);
            account
        })
    }

    fn lane(&mut self, lane: RecheckLane) -> &mut Lane {
        match lane {
            RecheckLane::Named => &mut self.named,
            RecheckLane::Walk => &mut self.walked,
        }
    }

    fn last_report(&self, account: &str) -> Option<Report> {
        if broken(Mutant::ReportsIgnored) {
            return None;
        }
        self.last_named(account).into_iter().chain(self.all).max_by_key(|reported| reported.count)
    }

    /// Returns the last report that names an account or its domain.
    fn last_named(&self, account: &str) -> Option<Report> {
        let reported = self.reported.get(account).copied();
        let of_domain = account.rfind('@').and_then(|at| self.reported.get(&account[at..])).copied();
        reported.into_iter().chain(of_domain).max_by_key(|reported| reported.count)
    }
}

impl Report {
    fn has_effect(self, now: Instant) -> bool {
        now - self.at < RecheckQueue::LATELY && !broken(Mutant::ReportsIgnored)
    }
}

impl Lane {
    fn take_urgent(&mut self) -> Option<(Key, RecheckStep)> {
        self.decided.pop_front().or_else(|| Some((self.firsts.take()?, RecheckStep::First)))
    }

    fn waiting(&self) -> impl Iterator<Item = Key> {
        self.decided.iter().map(|(key, _)| key).chain(&self.firsts.keys).chain(&self.keys.keys).copied()
    }

    fn is_empty(&self) -> bool {
        self.waiting().next().is_none()
    }
}

impl Rotation {
    fn take(&mut self) -> Option<Key> {
        let after_last = self.last.and_then(|last| self.keys.range(last..).find(|key| **key != last));
        self.last = after_last.or(self.keys.first()).copied();
        self.keys.take(&self.last?)
    }
}

impl NewestFirst {
    fn extend(&mut self, ids: impl IntoIterator<Item = SubscriptionId>) {
        self.stack.extend(ids.into_iter().filter(|id| self.members.insert(*id)));
    }

    fn pop(&mut self) -> Option<SubscriptionId> {
        let id = self.stack.pop()?;
        self.members.remove(&id);
        Some(id)
    }

    fn is_empty(&self) -> bool {
        self.stack.is_empty()
    }
}

impl Walk {
    const ROUND: u128 = 1 << u64::BITS;

    fn new(paced_from: Option<Instant>) -> Walk {
        Walk { walked: 0, end: 0, paced_from }
    }

    /// Lets the walk end when it has come round to its present position.
    fn extend(&mut self) {
        self.end = self.walked + Walk::ROUND;
    }

    fn position(self) -> u64 {
        (self.walked % Walk::ROUND) as u64
    }

    fn will_reach(self, account: u64) -> bool {
        self.walked + u128::from(account.wrapping_sub(self.position())) < self.end
    }

    /// Moves behind the next account and returns its hash, or moves as far as the time allows.
    fn advance(&mut self, next_account: &impl Fn(u64) -> Option<u64>, now: Instant) -> Option<u64> {
        let paced = |began| (now - began).as_millis() * Walk::ROUND / RecheckQueue::SLOW_WALK.as_millis();
        let limit = self.paced_from.map_or(self.end, paced).min(self.end);
        while self.walked < limit {
            let position = self.walked % Walk::ROUND;
            let account = next_account(position as u64);
            let reached = self.walked - position + account.map_or(Walk::ROUND, u128::from);
            if account.is_some() && reached < limit {
                self.walked = reached + 1;
                return account;
            }
            self.walked = reached.min(limit);
        }
        None
    }
}

#[cfg(test)]
mod tests;
