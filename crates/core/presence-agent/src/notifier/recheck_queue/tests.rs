use RecheckLane::Named;
use RecheckStep::{First, IfCovered};

use super::*;

#[test]
fn each_sweep_checks_a_limited_number_of_marks_and_a_round_drops_all_of_removed_subscriptions() {
    let marks = 3 * RecheckQueue::MAX_SWEPT;
    let to_deactivate = (0..marks as u64).map(SubscriptionId).collect();
    let mut queue = RecheckQueue { to_deactivate, ..RecheckQueue::default() };
    let is_stored = |id: SubscriptionId| id.0.is_multiple_of(2);

    queue.forget_removed(is_stored);
    assert_eq!(queue.to_deactivate.len(), marks - RecheckQueue::MAX_SWEPT / 2);

    (0..2).for_each(|_| queue.forget_removed(is_stored));
    assert_eq!(queue.to_deactivate.len(), marks / 2);

    (0..3).for_each(|_| queue.forget_removed(|_| false));
    assert!(queue.to_deactivate.is_empty());
}

const BOB: &str = "bob@lab.test";

#[test]
fn a_deactivation_does_not_wait_behind_many_earlier_ones() {
    let to_deactivate = (0..1_000).map(SubscriptionId).collect();
    let mut queue = RecheckQueue { to_deactivate, ..RecheckQueue::default() };

    (0..1_000).filter(|id| *id != 500).for_each(|id| queue.add(SubscriptionId(id), "many@acme.test"));
    queue.add(SubscriptionId(500), BOB);

    assert_eq!(queue.take_deactivation(Instant(0)), Some(SubscriptionId(500)));
}

#[test]
fn a_walk_asks_once_for_each_account_and_then_for_the_other_keys() {
    let mut lab = Lab::after(Invalidated::All, 3, 2);

    assert_eq!(lab.ask(usize::MAX, 0), [0, 100, 200, 1, 101, 201]);
    assert!(lab.queue.is_empty());
}

#[test]
fn a_mark_or_a_denial_decides_the_keys_of_an_account_before_the_next_account() {
    let marked = Authorisation { covers_tenant: true, ..Authorisation::allowed() };
    let denied = Authorisation { decision: BillingDecision::Deny, ..Authorisation::allowed() };
    for answer in [marked, denied] {
        let mut lab = Lab { answer, ..Lab::after(Invalidated::All, 2, 3) };

        assert_eq!(lab.ask(usize::MAX, 0), [0, 1, 2, 100, 101, 102]);
    }
}

#[test]
fn a_key_that_the_mark_does_not_cover_waits_behind_the_accounts_without_a_pause() {
    let mut lab = Lab::after(Invalidated::All, 2, 2);
    let first = lab.take(0).unwrap();
    let marked = Authorisation { covers_tenant: true, ..Authorisation::allowed() };
    lab.queue.handle_answer(first, &marked, Instant(0));

    let uncovered = lab.take(0).unwrap();
    lab.queue.handle_answer(uncovered, &Authorisation::unavailable(), Instant(0));

    assert_eq!([first.step, uncovered.step], [First, IfCovered]);
    assert_eq!(lab.ask(usize::MAX, 0), [100, 1, 101]);
}

#[test]
fn a_second_report_about_all_accounts_lets_the_walk_go_on_until_it_has_come_round() {
    let mut lab = Lab::after(Invalidated::All, 4, 1);
    assert_eq!(lab.ask(2, 0), [0, 100]);

    lab.queue.report(&Invalidated::All, Instant(0));

    assert_eq!(lab.ask(usize::MAX, 0), [200, 300, 0, 100]);
}

#[test]
fn a_walk_that_never_ends_reaches_every_key() {
    let mut lab = Lab::after(Invalidated::All, 4, 3);
    let mut asked = BTreeSet::new();

    for _ in 0..40 {
        lab.queue.report(&Invalidated::All, Instant(0));
        asked.extend(lab.ask(1, 0));
    }

    assert_eq!(asked.len(), 12);
}

#[test]
fn a_walk_after_a_short_gap_takes_ten_minutes() {
    let mut lab = Lab::after(Invalidated::Gap, 200, 2);

    let minutes: Vec<_> = (1..=12).map(|minute| lab.ask(usize::MAX, minute * 60_000).len()).collect();

    assert_eq!(minutes, [40, 40, 40, 40, 40, 40, 40, 40, 40, 40, 0, 0]);
}

#[test]
fn another_gap_neither_restarts_nor_speeds_up_a_slow_walk() {
    let mut lab = Lab::after(Invalidated::Gap, 4, 1);
    assert_eq!(lab.ask(usize::MAX, 300_000), [0, 100]);

    lab.queue.report(&Invalidated::Gap, Instant(300_000));

    let later = [300_000, 600_000, 900_000, 2_000_000].map(|now| lab.ask(usize::MAX, now));
    assert_eq!(later, [vec![], vec![200, 300], vec![0, 100], vec![]]);
}

#[test]
fn each_named_account_is_asked_about_before_the_other_keys() {
    let mut queue = RecheckQueue::default();
    queue.add_account(Named, 1, [10, 11].map(SubscriptionId).into_iter());
    queue.add_account(Named, 2, [20, 21].map(SubscriptionId).into_iter());

    let ids: Vec<_> = std::iter::from_fn(|| take_named(&mut queue, 0)).map(|turn| turn.id.0).collect();

    assert_eq!(ids, [10, 20, 11, 21]);
}

#[test]
fn nothing_is_due_while_billing_does_not_answer_unless_it_reports_a_change() {
    let mut queue = RecheckQueue::default();
    queue.add(SubscriptionId(1), BOB);
    let fail = |queue: &mut RecheckQueue, now| {
        let turn = take_named(queue, now).expect("the key is due");
        queue.handle_answer(turn, &Authorisation::unavailable(), Instant(now));
    };

    fail(&mut queue, 0);
    assert_eq!(take_named(&mut queue, 1_999), None);
    fail(&mut queue, 2_000);
    queue.report(&reported("carol@lab.test"), Instant(2_001));
    fail(&mut queue, 2_001);
}

#[test]
fn a_key_that_always_fails_does_not_keep_the_others_waiting() {
    let mut queue = RecheckQueue::default();
    (1..=2).for_each(|n| queue.add(SubscriptionId(n), BOB));

    let failing = take_named(&mut queue, 0).unwrap();
    queue.handle_answer(failing, &Authorisation::unavailable(), Instant(0));

    assert_eq!([failing.id.0, take_named(&mut queue, 2_000).unwrap().id.0], [1, 2]);
}

#[test]
fn a_request_sent_before_its_account_was_reported_is_outdated() {
    let mut queue = RecheckQueue::default();
    let before = queue.count();
    queue.report(&reported(BOB), Instant(0));
    let after = queue.count();

    assert!(queue.was_reported_since(BOB, before));
    assert!(!queue.was_reported_since(BOB, after));
    assert!(!queue.was_reported_since("carol@lab.test", before));
}

#[test]
fn a_report_has_effect_for_a_minute_and_too_many_accounts_count_as_all() {
    let mut queue = RecheckQueue::default();
    queue.report(&reported(BOB), Instant(0));
    queue.schedule(SubscriptionId(1), BOB, "ann@lab.test", Instant(60_000));
    assert_eq!(queue.named.waiting().count(), 0);
    queue.schedule(SubscriptionId(1), BOB, "ann@lab.test", Instant(59_999));
    queue.schedule(SubscriptionId(2), "ann@lab.test", BOB, Instant(59_999));
    assert_eq!(queue.named.waiting().count(), 2);

    let many = (0..=RecheckQueue::ACCOUNTS).map(|n| PresentityKey::restored(&format!("u{n}@lab.test")));
    queue.report(&Invalidated::Accounts(many.collect()), Instant(60_000));

    queue.schedule(SubscriptionId(3), "carol@lab.test", "ann@lab.test", Instant(60_001));
    assert_eq!((queue.named.waiting().count(), queue.walked.waiting().count()), (2, 1));
    assert!(queue.reported.len() <= RecheckQueue::ACCOUNTS);
}

/// Accounts with evenly spread hashes. The keys of the account n have the ids from 100 n on.
struct Lab {
    queue: RecheckQueue,
    accounts: BTreeMap<u64, std::ops::Range<u64>>,
    answer: Authorisation,
}

impl Lab {
    fn after(report: Invalidated, accounts: u64, keys: u64) -> Lab {
        let distance = u64::MAX / accounts;
        let accounts = (0..accounts).map(|n| (n * distance + distance / 2, n * 100..n * 100 + keys));
        let mut queue = RecheckQueue::default();
        queue.report(&report, Instant(0));
        Lab { queue, accounts: accounts.collect(), answer: Authorisation::allowed() }
    }

    fn take(&mut self, now: u64) -> Option<RecheckTurn> {
        loop {
            let next_account = |from| self.accounts.range(from..).next().map(|(hash, _)| *hash);
            match self.queue.take_due(RecheckLane::Walk, next_account, Instant(now))? {
                DueRecheck::Subscription(turn) => return Some(turn),
                DueRecheck::Account(hash) => {
                    let ids = self.accounts[&hash].clone().map(SubscriptionId);
                    self.queue.add_account(RecheckLane::Walk, hash, ids);
                }
            }
        }
    }

    /// Answers at most `max` questions, and returns their subscriptions.
    fn ask(&mut self, max: usize, now: u64) -> Vec<u64> {
        let answer_next = || {
            let turn = self.take(now)?;
            self.queue.handle_answer(turn, &self.answer, Instant(now));
            Some(turn.id.0)
        };
        std::iter::from_fn(answer_next).take(max).collect()
    }
}

fn take_named(queue: &mut RecheckQueue, now: u64) -> Option<RecheckTurn> {
    match queue.take_due(Named, |_| None, Instant(now))? {
        DueRecheck::Subscription(turn) => Some(turn),
        DueRecheck::Account(_) => panic!("only the walk reaches accounts"),
    }
}

fn reported(account: &str) -> Invalidated {
    Invalidated::Accounts(vec![PresentityKey::restored(account)])
}
