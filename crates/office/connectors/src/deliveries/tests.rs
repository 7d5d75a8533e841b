use presence::status::Status;

use super::*;
use crate::state::tests::state;

const SECOND: Duration = Duration::from_secs(1);

fn rules() -> DeliveryRules {
    DeliveryRules {
        origin: "helpdesk".into(),
        own_states: OwnStates::Ignore,
        connections: 2,
        presentities: 3,
        pauses: GrowingPause::new(SECOND, 60 * SECOND),
        give_up: 3600 * SECOND,
    }
}

fn at(seconds: u64) -> Instant {
    Instant(seconds * 1000)
}

/// A state of `user`: the `offset` is its position.
fn away(user: &str, offset: u32) -> ReportedState {
    state(user, Status::Away, offset)
}

fn deliveries(rules: DeliveryRules, states: &[ReportedState]) -> Deliveries {
    let mut deliveries = Deliveries::new(rules);
    states.iter().for_each(|state| deliveries.handle_state(state.clone(), at(0)).unwrap());
    deliveries
}

/// Begins all deliveries that are due, and returns their users and positions.
fn due(deliveries: &mut Deliveries, now: Instant) -> Vec<String> {
    std::iter::from_fn(|| deliveries.poll_due(now)).map(|delivery| name(&delivery)).collect()
}

fn name(delivery: &Delivery) -> String {
    let state = delivery.state();
    let user = state.key().unwrap().user().into_owned();
    let prefix = if matches!(delivery, Delivery::Withdraw(_)) { "-" } else { "" };
    format!("{prefix}{user}{}", state.position.trim_start_matches("812."))
}

fn delivered() -> DeliveryResult {
    DeliveryResult::Delivered { renew: None }
}

fn refused(retry_after: Option<Duration>) -> DeliveryResult {
    DeliveryResult::Refused { reason: "HTTP 500".into(), retry_after }
}

fn unavailable(retry_after: Option<Duration>) -> DeliveryResult {
    DeliveryResult::Unavailable { reason: "HTTP 503".into(), retry_after }
}

fn finish(deliveries: &mut Deliveries, user: &str, result: DeliveryResult, now: Instant) {
    deliveries.handle_result(&Delivery::Send(away(user, 0)), result, now);
}

#[test]
fn a_presentity_has_one_delivery_in_progress_and_its_newest_state_follows() {
    let mut deliveries = deliveries(rules(), &[away("alice", 1)]);
    assert_eq!(due(&mut deliveries, at(0)), ["alice1"]);

    for offset in [2, 4, 3] {
        deliveries.handle_state(away("alice", offset), at(1)).unwrap();
    }
    assert_eq!(due(&mut deliveries, at(1)), [""; 0]);
    finish(&mut deliveries, "alice", delivered(), at(2));

    assert_eq!(due(&mut deliveries, at(2)), ["alice4"]);
    finish(&mut deliveries, "alice", delivered(), at(3));
    assert_eq!((due(&mut deliveries, at(3)).len(), deliveries.poll_timeout()), (0, None));
    let expected = DeliveryCounts { delivered: 2, replaced: 2, ..DeliveryCounts::default() };
    assert_eq!(deliveries.counts(), expected);
}

#[test]
fn a_state_that_is_passed_again_is_sent_once_unless_it_was_delivered() {
    let mut deliveries = deliveries(rules(), &[away("alice", 1), away("alice", 1)]);
    assert_eq!(due(&mut deliveries, at(0)), ["alice1"]);
    deliveries.handle_state(away("alice", 1), at(0)).unwrap();
    finish(&mut deliveries, "alice", delivered(), at(0));
    assert_eq!(due(&mut deliveries, at(0)), [""; 0]);

    deliveries.handle_state(away("alice", 1), at(0)).unwrap();

    assert_eq!(due(&mut deliveries, at(0)), ["alice1"]);
}

#[test]
fn a_waiting_state_is_replaced_by_a_newer_one_and_keeps_its_place() {
    let states = [away("alice", 1), away("bob", 2), away("carol", 3), away("alice", 4)];

    let mut deliveries = deliveries(DeliveryRules { connections: 1, ..rules() }, &states);

    for expected in ["alice4", "bob2", "carol3"] {
        assert_eq!(due(&mut deliveries, at(0)), [expected]);
        finish(&mut deliveries, &expected[..expected.len() - 1], delivered(), at(0));
    }
}

#[test]
fn at_the_limit_waiting_presentities_stay_and_new_ones_are_returned() {
    let states = [away("alice", 1), away("bob", 2), away("carol", 3)];
    let mut deliveries = deliveries(rules(), &states);

    let full = deliveries.handle_state(away("dave", 4), at(0));
    assert_eq!(full, Err(DeliveriesFull(Box::new(away("dave", 4)))));
    deliveries.handle_state(away("bob", 5), at(0)).unwrap();

    assert_eq!(due(&mut deliveries, at(0)), ["alice1", "bob5"]);
    assert!(deliveries.handle_state(away("dave", 4), at(0)).is_err());
    finish(&mut deliveries, "bob", delivered(), at(1));
    deliveries.handle_state(away("dave", 4), at(1)).unwrap();
    assert_eq!(due(&mut deliveries, at(1)), ["carol3"]);
}

#[test]
fn a_refused_state_is_repeated_with_growing_pauses_while_others_are_delivered() {
    let mut deliveries = deliveries(rules(), &[away("alice", 1)]);
    let mut now = at(0);
    let mut pauses = Vec::new();
    for _ in 0..8 {
        assert_eq!(due(&mut deliveries, now), ["alice1"]);
        finish(&mut deliveries, "alice", refused(None), now);
        let next = deliveries.poll_timeout().unwrap();
        pauses.push((next - now).as_secs());
        now = next;
    }
    assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60]);

    deliveries.handle_state(away("bob", 2), now).unwrap();
    assert_eq!(due(&mut deliveries, now), ["alice1", "bob2"]);
    finish(&mut deliveries, "alice", refused(Some(300 * SECOND)), now);
    assert_eq!(deliveries.poll_timeout(), Some(now + 300 * SECOND));
}

#[test]
fn a_newer_state_does_not_wait_for_the_pause_of_a_refused_one() {
    let mut deliveries = deliveries(rules(), &[away("alice", 1)]);
    due(&mut deliveries, at(0));
    finish(&mut deliveries, "alice", refused(Some(300 * SECOND)), at(0));

    deliveries.handle_state(away("alice", 2), at(1)).unwrap();

    assert_eq!(due(&mut deliveries, at(1)), ["alice2"]);
}

#[test]
fn a_state_is_dropped_when_it_is_rejected_or_refused_for_too_long() {
    let mut deliveries = deliveries(rules(), &[away("alice", 1), away("bob", 2)]);
    due(&mut deliveries, at(0));

    finish(&mut deliveries, "alice", DeliveryResult::Rejected { reason: "HTTP 400".into() }, at(0));
    finish(&mut deliveries, "bob", refused(None), at(0));
    assert_eq!(due(&mut deliveries, at(3600)), ["bob2"]);
    finish(&mut deliveries, "bob", refused(None), at(3600));

    assert_eq!(deliveries.poll_timeout(), None);
    assert_eq!(deliveries.counts(), DeliveryCounts { rejected: 2, failed: 1, ..DeliveryCounts::default() });
    assert_eq!(deliveries.describe(at(3600)).last_failure.as_deref(), Some("HTTP 500"));
}

#[test]
fn an_unavailable_server_pauses_all_and_is_tried_with_one_delivery() {
    let states = [away("alice", 1), away("bob", 2), away("carol", 3)];
    let mut deliveries = deliveries(rules(), &states);
    assert_eq!(due(&mut deliveries, at(0)), ["alice1", "bob2"]);

    finish(&mut deliveries, "alice", unavailable(Some(30 * SECOND)), at(1));
    finish(&mut deliveries, "bob", unavailable(None), at(2));
    assert_eq!((due(&mut deliveries, at(30)).len(), deliveries.poll_timeout()), (0, Some(at(31))));
    assert_eq!(due(&mut deliveries, at(31)), ["carol3"]);
    assert_eq!(deliveries.poll_timeout(), None);
    finish(&mut deliveries, "carol", unavailable(None), at(32));
    // The second failure in a row.
    assert_eq!(deliveries.poll_timeout(), Some(at(34)));
    assert_eq!(deliveries.describe(at(33)).paused, Some(SECOND));

    assert_eq!(due(&mut deliveries, at(34)), ["alice1"]);
    finish(&mut deliveries, "alice", delivered(), at(34));

    assert_eq!(due(&mut deliveries, at(34)), ["bob2", "carol3"]);
    assert_eq!(deliveries.describe(at(34)).paused, None);
}

/// Answers each delivery at once until `end`: those of `accepted` with a success, the others with a refusal. Returns their names.
fn refuse_until(deliveries: &mut Deliveries, mut now: Instant, end: Instant, accepted: &str) -> Vec<String> {
    let mut sent = Vec::new();
    while let Some(next) = deliveries.poll_timeout().filter(|next| *next <= end) {
        now = now.max(next);
        let delivery = deliveries.poll_due(now).expect("a delivery is due at the time-out");
        let is_accepted = name(&delivery).starts_with(accepted);
        deliveries.handle_result(&delivery, if is_accepted { delivered() } else { refused(None) }, now);
        sent.push(name(&delivery));
    }
    sent
}

fn with_users(count: u32) -> Deliveries {
    let states: Vec<_> = (0..count).map(|number| away(&format!("user{number}-"), 1)).collect();
    deliveries(DeliveryRules { presentities: 1000, ..rules() }, &states)
}

#[test]
fn a_server_that_refuses_everybody_gets_each_state_once_and_then_one_repeat_per_pause() {
    let mut deliveries = with_users(100);

    let at_first = refuse_until(&mut deliveries, at(0), at(10), "nobody");
    let once = refuse_until(&mut deliveries, at(10), at(95), "nobody");
    let repeats = refuse_until(&mut deliveries, at(95), at(700), "nobody");

    assert_eq!((at_first.len(), once.len(), repeats.len()), (15, 85, 15));
    let description = deliveries.describe(at(700));
    assert!(description.is_refused && description.outcomes.is_failing && description.waiting == 100);

    assert_eq!(refuse_until(&mut deliveries, at(700), at(760), "user").len(), 100);
    assert!(!deliveries.describe(at(760)).is_refused);
}

#[test]
fn a_change_of_an_accepted_user_ends_the_back_off_within_a_second() {
    let mut deliveries = with_users(100);
    refuse_until(&mut deliveries, at(0), at(10), "nobody");

    deliveries.handle_state(away("user20-", 2), at(10)).unwrap();

    assert_eq!(due(&mut deliveries, at(11)), ["user20-2"]);
    finish(&mut deliveries, "user20-", delivered(), at(11));
    assert_eq!(due(&mut deliveries, at(11)).len(), 2);
}

#[test]
fn a_renewal_does_not_wait_for_the_repeats_of_a_back_off() {
    let mut deliveries = with_users(0);
    deliveries.handle_state(away("alice", 1), at(0)).unwrap();
    due(&mut deliveries, at(0));
    finish(&mut deliveries, "alice", DeliveryResult::Delivered { renew: Some(240 * SECOND) }, at(0));
    for user in ["a", "b", "c", "d", "e"] {
        deliveries.handle_state(away(user, 2), at(0)).unwrap();
    }
    refuse_until(&mut deliveries, at(0), at(239), "nobody");

    assert_eq!(due(&mut deliveries, at(240)), ["alice1"]);
}

#[test]
fn users_that_the_server_does_not_know_are_passed_over_and_begin_no_back_off_at_night() {
    let mut deliveries = with_users(10);
    refuse_until(&mut deliveries, at(0), at(10), "nobody");
    deliveries.handle_state(away("alice", 2), at(10)).unwrap();

    refuse_until(&mut deliveries, at(10), at(3000), "alice");

    let Description { is_refused, outcomes, .. } = deliveries.describe(at(3000));
    assert!(!is_refused && !outcomes.is_failing);
    assert_eq!(outcomes.passed_over().collect::<Vec<_>>(), ["the states of some users: HTTP 500"]);
}

#[test]
fn a_dropped_state_is_a_failure_only_until_another_one_is_delivered() {
    let mut deliveries = with_users(0);
    let rejected = || DeliveryResult::Rejected { reason: "no such user".into() };

    let failing =
        [rejected(), delivered(), rejected(), refused(None), delivered(), unavailable(None)].map(|result| {
            let offset = deliveries.next_number as u32 + 1;
            deliveries.handle_state(away("alice", offset), at(0)).unwrap();
            due(&mut deliveries, at(0));
            finish(&mut deliveries, "alice", result, at(0));
            deliveries.describe(at(0)).outcomes.is_failing
        });

    assert_eq!(failing, [true, false, false, true, false, true]);
}

#[test]
fn a_result_from_before_an_outage_does_not_end_it() {
    let mut deliveries = deliveries(rules(), &[away("alice", 1), away("bob", 2), away("carol", 3)]);
    due(&mut deliveries, at(0));

    finish(&mut deliveries, "alice", unavailable(Some(30 * SECOND)), at(1));
    finish(&mut deliveries, "bob", delivered(), at(1));

    assert_eq!(due(&mut deliveries, at(2)), [""; 0]);
    assert_eq!(deliveries.poll_timeout(), Some(at(31)));
}

#[test]
fn a_postponed_state_is_due_again_and_ends_no_outage() {
    let mut deliveries = deliveries(rules(), &[away("a", 1)]);
    due(&mut deliveries, at(0));
    finish(&mut deliveries, "a", unavailable(None), at(0));
    assert_eq!(due(&mut deliveries, at(1)), ["a1"]);

    finish(&mut deliveries, "a", DeliveryResult::Postponed { wait: 4 * SECOND }, at(1));

    let description = deliveries.describe(at(1));
    assert!(description.paused.is_some() && description.outcomes.last_delivery.is_none());
    assert!(due(&mut deliveries, at(4)).is_empty());
    assert_eq!(due(&mut deliveries, at(5)), ["a1"]);
}

#[test]
fn no_state_is_given_up_during_an_outage() {
    let mut deliveries = deliveries(rules(), &[away("alice", 1)]);
    let mut now = at(0);
    while now < at(100_000) {
        assert_eq!(due(&mut deliveries, now), ["alice1"]);
        finish(&mut deliveries, "alice", unavailable(None), now);
        now = deliveries.poll_timeout().unwrap();
    }
    assert_eq!(deliveries.counts().rejected, 0);
}

#[test]
fn a_delivered_state_is_renewed_until_a_newer_one_replaces_it() {
    let mut deliveries = deliveries(rules(), &[away("alice", 1)]);
    let renew = || DeliveryResult::Delivered { renew: Some(240 * SECOND) };
    due(&mut deliveries, at(0));
    finish(&mut deliveries, "alice", renew(), at(1));
    assert_eq!(deliveries.poll_timeout(), Some(at(241)));

    assert_eq!(due(&mut deliveries, at(241)), ["alice1"]);
    finish(&mut deliveries, "alice", renew(), at(242));
    deliveries.handle_state(away("alice", 2), at(300)).unwrap();

    assert_eq!(due(&mut deliveries, at(300)), ["alice2"]);
    finish(&mut deliveries, "alice", delivered(), at(300));
    assert_eq!(deliveries.poll_timeout(), None);
    assert_eq!(deliveries.counts(), DeliveryCounts { delivered: 2, renewed: 1, ..DeliveryCounts::default() });
}

#[test]
fn changes_are_sent_before_renewals_and_renewals_have_a_limit() {
    let rules = DeliveryRules { connections: 1, presentities: 1, ..rules() };
    let mut deliveries = deliveries(rules, &[]);
    for (user, offset) in [("alice", 1), ("bob", 2)] {
        deliveries.handle_state(away(user, offset), at(0)).unwrap();
        due(&mut deliveries, at(0));
        finish(&mut deliveries, user, DeliveryResult::Delivered { renew: Some(SECOND) }, at(0));
    }
    assert_eq!((deliveries.counts().not_renewed, deliveries.describe(at(0)).renewed), (1, 1));

    deliveries.handle_state(away("carol", 3), at(5)).unwrap();

    assert_eq!(due(&mut deliveries, at(5)), ["carol3"]);
    finish(&mut deliveries, "carol", delivered(), at(5));
    assert_eq!(due(&mut deliveries, at(5)), ["alice1"]);
}

#[test]
fn a_state_that_the_other_system_has_reported_is_not_sent_back() {
    let own = |offset| ReportedState { origin: Some("helpdesk".into()), ..away("alice", offset) };
    let mut deliveries = deliveries(rules(), &[away("alice", 1), own(2)]);
    assert_eq!(due(&mut deliveries, at(0)), [""; 0]);

    // Nor is an older one repeated after it.
    deliveries.handle_state(away("alice", 3), at(0)).unwrap();
    assert_eq!(due(&mut deliveries, at(0)), ["alice3"]);
    deliveries.handle_state(own(4), at(0)).unwrap();
    finish(&mut deliveries, "alice", refused(None), at(0));
    assert_eq!(deliveries.poll_timeout(), None);

    let other = ReportedState { origin: Some("portal".into()), ..away("alice", 5) };
    deliveries.handle_state(other, at(1)).unwrap();
    assert_eq!(due(&mut deliveries, at(1)), ["alice5"]);
    assert_eq!(deliveries.counts().own, 2);
}

#[test]
fn an_older_state_is_withdrawn_from_a_system_that_combines_states() {
    let own = ReportedState { origin: Some("helpdesk".into()), ..away("alice", 2) };
    let rules = DeliveryRules { own_states: OwnStates::Withdraw, ..rules() };
    let mut deliveries = deliveries(rules, &[away("alice", 1)]);
    due(&mut deliveries, at(0));
    finish(&mut deliveries, "alice", DeliveryResult::Delivered { renew: Some(SECOND) }, at(0));

    deliveries.handle_state(own, at(0)).unwrap();

    assert_eq!(due(&mut deliveries, at(0)), ["-alice2"]);
    finish(&mut deliveries, "alice", delivered(), at(0));
    assert_eq!(deliveries.poll_timeout(), None);
}

#[test]
fn a_former_mail_address_outlasts_an_outage_and_newer_states_but_is_not_renewed() {
    let changed = ReportedState { former_emails: vec!["a@mail.test".into()], ..away("alice", 1) };
    let own = ReportedState { origin: Some("helpdesk".into()), ..away("alice", 2) };
    let mut deliveries = deliveries(rules(), &[away("alice", 1), changed, own]);
    assert_eq!(due(&mut deliveries, at(0)), ["-alice2"]);
    finish(&mut deliveries, "alice", unavailable(None), at(0));
    deliveries.handle_state(away("alice", 3), at(0)).unwrap();

    let repeat = deliveries.poll_due(at(5)).unwrap();
    finish(&mut deliveries, "alice", DeliveryResult::Delivered { renew: Some(SECOND) }, at(5));
    let renewal = deliveries.poll_due(at(6)).unwrap();

    assert_eq!(repeat.state().former_emails, ["a@mail.test"]);
    assert!(renewal.state().former_emails.is_empty());
}

#[test]
fn a_state_without_an_address_is_ignored() {
    let nobody = ReportedState { presentity: "sip:lab.test".into(), ..away("alice", 1) };

    assert_eq!(deliveries(rules(), &[nobody]).poll_timeout(), None);
}

#[test]
fn whatever_fails_each_presentity_gets_its_states_in_order_and_the_newest_at_last() {
    for seed in 0..300 {
        let mut random = seed;
        let mut below = |most: u64| {
            random = (random ^ 0x9e37_79b9_7f4a_7c15_u64).wrapping_mul(0xbf58_476d_1ce4_e5b9).rotate_left(23);
            random % most
        };
        let mut deliveries = Deliveries::new(rules());
        let mut in_progress: Vec<Delivery> = Vec::new();
        let mut refused: Option<ReportedState> = None;
        let mut newest = BTreeMap::new();
        let mut received = BTreeMap::new();
        let (mut now, mut offset) = (at(0), 0);

        while offset < 60 || deliveries.poll_timeout().is_some() || !in_progress.is_empty() {
            now = now + Duration::from_millis(below(3000));
            if let Some(state) = refused.take() {
                refused = deliveries.handle_state(state, now).err().map(|DeliveriesFull(state)| *state);
            } else if offset < 60 {
                offset += 1;
                let user = ["alice", "bob", "carol", "dave", "eve"][below(5) as usize];
                newest.insert(user.to_owned(), offset);
                refused = deliveries
                    .handle_state(away(user, offset), now)
                    .err()
                    .map(|DeliveriesFull(state)| *state);
            }
            in_progress.extend(std::iter::from_fn(|| deliveries.poll_due(now)));
            let keys: BTreeSet<_> = in_progress.iter().map(|delivery| delivery.state().key()).collect();
            assert!(keys.len() == in_progress.len() && keys.len() <= 2, "seed {seed}");
            if in_progress.is_empty() || below(2) == 0 {
                now = deliveries.poll_timeout().unwrap_or(now).max(now);
                continue;
            }
            let finished = in_progress.swap_remove(below(in_progress.len() as u64) as usize);
            let result = match below(4) {
                0 => refused_or_unavailable(below(2) == 0),
                _ => delivered(),
            };
            if result == delivered() {
                let state = finished.state();
                let user = state.key().unwrap().user().into_owned();
                let offset: u32 = state.position.trim_start_matches("812.").parse().unwrap();
                let before = received.insert(user, offset);
                assert!(before.is_none_or(|before| before < offset), "seed {seed}");
            }
            deliveries.handle_result(&finished, result, now);
        }

        assert_eq!((refused, received), (None, newest), "seed {seed}");
    }
}

fn refused_or_unavailable(is_refused: bool) -> DeliveryResult {
    if is_refused { refused(None) } else { unavailable(None) }
}
