use super::burst_queue::{HOLD, MAX_WAIT, MIN_TURNS};
use super::*;
use crate::branch::{self, InnerBranch};
use crate::local_addresses::Flow;
use crate::managers::ManagerHealth::{self, Doubtful, Down, Live};
use crate::throttle::{HasCredentials, ThrottledSource};

const SECOND: Duration = Duration::from_secs(1);
const KEY: Key = Key(7);
const START: Instant = Instant(1_000);
const HALF: Duration = Duration::from_millis(500);

#[test]
fn a_request_goes_to_the_first_live_manager_in_order_or_else_to_one_with_an_overdue_answer() {
    for (healths, first) in
        [([Live, Live, Live], 3), ([Live, Live, Doubtful], 1), ([Doubtful, Down, Down], 1)]
    {
        assert_eq!(sent(&mut admitted(&seen(healths))), [ManagerId(first)]);
    }
}

#[test]
fn after_a_second_without_response_the_next_manager_gets_the_request() {
    let mut pending = admitted(&all(Live));
    sent(&mut pending);

    pending.handle_timeout(&all(Live), START + Duration::from_millis(999));
    let early = sent(&mut pending);
    pending.handle_timeout(&all(Live), START + SECOND);

    assert_eq!((early, sent(&mut pending)), (vec![], vec![ManagerId(1)]));
    assert_eq!(pending.poll_timeout(), Some(START + 2 * SECOND));
}

#[test]
fn a_request_stays_with_its_manager_while_other_requests_take_as_long() {
    assert_eq!(sent_beside_slow_responses(ManagerId(3), HALF, Live), []);
}

#[test]
fn slow_responses_keep_no_request_at_a_manager_that_hangs_or_declines() {
    for health in [Doubtful, Down] {
        assert_eq!(sent_beside_slow_responses(ManagerId(3), HALF, health), [ManagerId(1)]);
    }
}

#[test]
fn slow_responses_count_only_from_first_managers_and_only_for_a_second() {
    assert_eq!(sent_beside_slow_responses(ManagerId(1), HALF, Live), [ManagerId(1)]);
    assert_eq!(sent_beside_slow_responses(ManagerId(3), Duration::ZERO, Live), [ManagerId(1)]);
}

/// Returns the managers that get a copy after a request has waited a second at manager 3, which then has this health. `responder` has
/// answered older requests to manager 3 when the request was `age` old.
fn sent_beside_slow_responses(responder: ManagerId, age: Duration, health: ManagerHealth) -> Vec<ManagerId> {
    let mut pending = pending();
    (10..18).for_each(|number| admit(&mut pending, Key(number), &all(Live), START));
    let sent_at = START + 2 * SECOND;
    admit(&mut pending, KEY, &all(Live), sent_at);
    sent(&mut pending);

    for key in (10..18).map(Key) {
        pending.time_response(key, responder, sent_at + age);
        pending.answered(key, sent_at + age);
    }
    pending.handle_timeout(&seen([Live, Live, health]), sent_at + SECOND);

    assert_eq!(pending.poll_timeout(), Some(sent_at + 2 * SECOND));
    sent(&mut pending)
}

#[test]
fn a_request_in_a_local_dialog_stays_with_a_slow_or_drained_manager() {
    for health in [Live, Doubtful, Down] {
        let (mut pending, healths) = (pending(), seen([Live, Live, health]));
        pending.admit(KEY, request(), order(), RequestPriority::InLocalDialog, &healths, START).unwrap();

        pending.admit(KEY, request(), order(), RequestPriority::InLocalDialog, &healths, START).unwrap();
        pending.handle_timeout(&healths, START + SECOND);
        pending.handle_timeout(&healths, START + 2 * SECOND);

        assert_eq!(sent(&mut pending), [ManagerId(3); 3], "{health:?}");
    }
}

#[test]
fn a_request_in_a_local_dialog_leaves_a_manager_that_cannot_answer_it() {
    let failures: [fn(&mut PendingRequests, &ManagerHealths); 3] = [
        |pending, healths| pending.refused(KEY, ManagerId(3), healths, START),
        |pending, healths| pending.unsent(KEY, ManagerId(3), healths, START),
        |pending, healths| pending.lost(ManagerId(3), healths, START),
    ];
    for fail in failures {
        let (mut pending, healths) = (pending(), seen([Live, Live, Down]));
        pending.admit(KEY, request(), order(), RequestPriority::InLocalDialog, &healths, START).unwrap();

        fail(&mut pending, &healths);

        assert_eq!(sent(&mut pending), [ManagerId(3), ManagerId(1)]);
    }
}

#[test]
fn after_a_503_the_next_manager_gets_the_request_at_once() {
    let mut pending = admitted(&all(Live));
    sent(&mut pending);

    pending.refused(KEY, ManagerId(3), &all(Live), START);

    assert_eq!(sent(&mut pending), [ManagerId(1)]);
}

#[test]
fn the_sender_gets_503_only_when_all_managers_refused() {
    let mut pending = admitted(&all(Live));

    pending.refused(KEY, ManagerId(3), &all(Live), START);
    pending.unsent(KEY, ManagerId(1), &all(Live), START);
    assert_eq!(sent(&mut pending), [ManagerId(3), ManagerId(1), ManagerId(2)]);
    pending.refused(KEY, ManagerId(2), &all(Live), START);
    pending.handle_timeout(&all(Live), START + HALF);

    assert_eq!(pending.poll_output(), Some(RequestAction::Refuse { request: request(), warning: None }));
}

#[test]
fn the_503_for_the_sender_has_the_warning_of_a_manager() {
    let mut pending = admitted(&all(Live));
    pending.keep_warning(KEY, "limits.pending");

    order().into_iter().for_each(|manager| pending.refused(KEY, manager, &all(Live), START));
    sent(&mut pending);
    pending.handle_timeout(&all(Live), START + SECOND);

    let warning = Some("limits.pending".into());
    assert_eq!(pending.poll_output(), Some(RequestAction::Refuse { request: request(), warning }));
}

#[test]
fn while_one_manager_has_not_responded_the_sender_gets_no_503() {
    let mut pending = admitted(&all(Live));
    pending.handle_timeout(&all(Live), START + SECOND);
    pending.refused(KEY, ManagerId(1), &all(Live), START + SECOND);
    pending.refused(KEY, ManagerId(2), &all(Live), START + SECOND);
    assert_eq!(sent(&mut pending), [ManagerId(3), ManagerId(1), ManagerId(2)]);
    pending.handle_timeout(&all(Live), START + SECOND + HALF);
    assert_eq!(pending.poll_output(), None);

    pending.refused(KEY, ManagerId(3), &all(Live), START + SECOND + HALF);
    pending.handle_timeout(&all(Live), START + 2 * SECOND);

    assert_eq!(pending.poll_output(), Some(RequestAction::Refuse { request: request(), warning: None }));
}

#[test]
fn a_503_to_an_older_branch_counts_for_its_copy_but_does_not_move_the_request() {
    let mut pending = admitted(&all(Live));
    admit(&mut pending, KEY, &all(Live), START);
    sent(&mut pending);

    pending.refused_earlier(KEY, &all(Live), START);
    assert_eq!(pending.poll_output(), None);
    pending.refused(KEY, ManagerId(3), &all(Down), START + 3 * SECOND);

    assert_eq!(pending.poll_output(), Some(RequestAction::Refuse { request: request(), warning: None }));
}

#[test]
fn a_retransmission_that_crossed_its_response_never_gets_503() {
    let mut pending = admitted(&all(Live));
    pending.answered(KEY, START);
    sent(&mut pending);

    admit(&mut pending, KEY, &all(Down), START + HALF);
    while let Some(due) = pending.poll_timeout() {
        pending.handle_timeout(&all(Down), due);
    }

    assert_eq!(
        (pending.poll_output(), pending.poll_output()),
        (Some(RequestAction::GaveUp { request: request() }), None)
    );
}

#[test]
fn a_refusal_is_remembered_while_the_sender_may_retransmit() {
    let (mut pending, refused_at) = (admitted(&all(Down)), START + 3 * SECOND);
    assert!(!pending.was_refused(KEY, START));

    pending.handle_timeout(&all(Down), refused_at);

    assert_eq!(
        [31 * SECOND, 32 * SECOND].map(|later| pending.was_refused(KEY, refused_at + later)),
        [true, false]
    );
}

// No manager accepts

#[test]
fn while_no_manager_serves_a_request_waits_for_the_first_that_does() {
    let mut pending = admitted(&all(Down));
    pending.handle_timeout(&all(Down), START + 2 * SECOND);
    assert_eq!(pending.poll_output(), None);

    pending.serving(ManagerId(2), &seen([Down, Live, Down]), START + 2 * SECOND);

    assert_eq!(sent(&mut pending), [ManagerId(2)]);
}

#[test]
fn after_three_seconds_without_a_manager_the_sender_gets_503() {
    let mut pending = admitted(&all(Down));

    let refused = loop {
        let due = pending.poll_timeout().unwrap();
        pending.handle_timeout(&all(Down), due);
        if let Some(output) = pending.poll_output() {
            break (due - START, output);
        }
    };

    assert_eq!(refused, (3 * SECOND, RequestAction::Refuse { request: request(), warning: None }));
    assert!(pending.is_empty());
}

#[test]
fn the_503_of_a_serving_manager_is_passed_on_after_half_a_second() {
    let alone = seen([Down, Live, Down]);
    let mut pending = admitted(&alone);
    sent(&mut pending);
    pending.refused(KEY, ManagerId(2), &alone, START);

    pending.handle_timeout(&alone, START + Duration::from_millis(499));
    assert_eq!(pending.poll_output(), None);
    pending.handle_timeout(&alone, START + HALF);

    assert_eq!(pending.poll_output(), Some(RequestAction::Refuse { request: request(), warning: None }));
}

#[test]
fn the_503_of_a_manager_that_stops_is_not_passed_on_while_others_may_serve() {
    let mut pending = admitted(&seen([Down, Live, Down]));
    sent(&mut pending);
    pending.refused(KEY, ManagerId(2), &seen([Down, Live, Down]), START);

    pending.handle_timeout(&all(Down), START + HALF);
    assert_eq!(pending.poll_output(), None);
    pending.serving(ManagerId(3), &seen([Down, Down, Live]), START + 2 * SECOND);

    assert_eq!(sent(&mut pending), [ManagerId(3)]);
}

#[test]
fn a_manager_that_refused_gets_the_request_again_when_it_serves() {
    let alone = seen([Down, Live, Down]);
    let mut pending = admitted(&alone);
    pending.refused(KEY, ManagerId(2), &all(Down), START);
    sent(&mut pending);

    pending.serving(ManagerId(2), &alone, START + SECOND);

    assert_eq!(sent(&mut pending), [ManagerId(2)]);
}

#[test]
fn a_refusal_during_an_election_is_forgotten_while_a_slow_manager_has_the_request() {
    let healths = seen([Live, Down, Live]);
    let mut pending = admitted(&healths);
    pending.refused(KEY, ManagerId(3), &healths, START);
    assert_eq!(sent(&mut pending), [ManagerId(3), ManagerId(1)]);

    pending.serving(ManagerId(3), &healths, START);
    pending.refused(KEY, ManagerId(1), &healths, START + HALF);

    assert_eq!(sent(&mut pending), [ManagerId(3)]);
}

#[test]
fn after_a_503_the_request_is_sent_in_a_new_transaction() {
    let mut pending = pending();
    let alone = seen([Down, Live, Down]);
    let branch = InnerBranch { key: KEY, listener: 0, connection: 0 };
    let request = Bytes::from(branch.text());
    pending.admit(KEY, request.clone(), order(), RequestPriority::New, &alone, START).unwrap();
    pending.refused(KEY, ManagerId(2), &all(Down), START);
    pending.serving(ManagerId(2), &alone, START + SECOND);

    let copies = std::iter::from_fn(|| match pending.poll_output() {
        Some(RequestAction::Send { request, .. }) => Some(request),
        _ => None,
    });

    assert_eq!(copies.collect::<Vec<_>>(), [request.clone(), branch::attempted_again(&request, KEY)]);
    // A late 503 to the first copy does not count.
    let is_latest = |attempt| pending.is_latest(KEY, &branch.text().replace(".0.0.0", attempt));
    assert_eq!([".0.0.0", ".1.0.0"].map(is_latest), [false, true]);
}

#[test]
fn after_a_time_out_the_request_is_sent_in_the_same_transaction() {
    let mut pending = pending();
    let alone = seen([Down, Live, Down]);
    let request = Bytes::from(InnerBranch { key: KEY, listener: 0, connection: 0 }.text());
    pending.admit(KEY, request.clone(), order(), RequestPriority::New, &alone, START).unwrap();
    sent(&mut pending);
    pending.handle_timeout(&alone, START + SECOND);
    pending.handle_timeout(&alone, START + 2 * SECOND);

    let again = RequestAction::Send { key: KEY, manager: ManagerId(2), request, retry: true };
    assert_eq!(pending.poll_output(), Some(again));
}

#[test]
fn a_retransmission_does_not_go_to_managers_that_refused() {
    let alone = seen([Down, Live, Down]);
    let mut pending = admitted(&alone);
    pending.refused(KEY, ManagerId(2), &alone, START);
    sent(&mut pending);

    admit(&mut pending, KEY, &alone, START + Duration::from_millis(100));

    assert_eq!((pending.poll_output(), pending.len()), (None, 1));
}

#[test]
fn waiting_requests_are_sent_in_the_order_of_their_arrival() {
    let mut pending = pending();
    for key in [5, 1, 9, 3] {
        admit(&mut pending, Key(key), &all(Down), START);
    }

    pending.serving(ManagerId(1), &seen([Live, Down, Down]), START + SECOND);

    let keys = std::iter::from_fn(|| match pending.poll_output() {
        Some(RequestAction::Send { key, .. }) => Some(key.0),
        _ => None,
    });
    assert_eq!(keys.collect::<Vec<_>>(), [5, 1, 9, 3]);
}

// Managers that join and leave

#[test]
fn a_manager_that_joined_gets_the_waiting_requests() {
    let mut pending = pending();
    pending
        .admit(KEY, request(), Order::new(), RequestPriority::New, &ManagerHealths::default(), START)
        .unwrap();
    assert_eq!(pending.poll_output(), None);

    pending.serving(ManagerId(9), &[(ManagerId(9), Live)].into_iter().collect(), START + SECOND);

    assert_eq!(sent(&mut pending), [ManagerId(9)]);
}

#[test]
fn a_manager_that_joined_is_tried_before_the_sender_gets_503() {
    let with_newcomer: ManagerHealths = [(ManagerId(2), Live), (ManagerId(9), Live)].into_iter().collect();
    let mut pending = admitted(&seen([Down, Live, Down]));

    pending.refused(KEY, ManagerId(2), &with_newcomer, START);

    assert_eq!(sent(&mut pending), [ManagerId(2), ManagerId(9)]);
}

#[test]
fn the_requests_of_a_manager_that_left_go_to_another() {
    let without: ManagerHealths = [(ManagerId(1), Live), (ManagerId(2), Live)].into_iter().collect();
    let mut pending = admitted(&all(Live));

    pending.lost(ManagerId(3), &without, START);

    assert_eq!(sent(&mut pending), [ManagerId(3), ManagerId(1)]);
}

#[test]
fn a_request_goes_to_a_limited_number_of_managers() {
    let mut pending = pending();
    let crowd: ManagerHealths = (1..1_000).map(|n| (ManagerId(n), Live)).collect();
    pending.admit(KEY, request(), Order::new(), RequestPriority::New, &crowd, START).unwrap();

    let mut asked = 0;
    while let Some(RequestAction::Send { manager, .. }) = pending.poll_output() {
        asked += 1;
        pending.refused(KEY, manager, &crowd, START);
    }

    assert_eq!(asked, ManagerId::MAX);
}

// Lost connections and retries

#[test]
fn a_request_lost_with_its_connection_is_retried_and_never_answered_503() {
    let gone = seen([Live, Live, Down]);
    let mut pending = admitted(&all(Live));

    pending.lost(ManagerId(3), &gone, START);
    pending.refused(KEY, ManagerId(1), &gone, START);
    pending.refused(KEY, ManagerId(2), &gone, START);
    let first_round = sent(&mut pending);
    pending.handle_timeout(&gone, START + SECOND);

    assert_eq!(first_round, [ManagerId(3), ManagerId(1), ManagerId(2)]);
    assert_eq!(sent(&mut pending), [ManagerId(1)]);
}

#[test]
fn rounds_have_growing_pauses_and_end_when_the_sender_has_given_up() {
    let alone = seen([Down, Live, Down]);
    let mut pending = admitted(&alone);
    let mut sends = vec![];

    while let Some(due) = pending.poll_timeout() {
        if sent(&mut pending) == [ManagerId(2)] {
            sends.push((due - START).as_secs() - 1);
        }
        pending.handle_timeout(&alone, due);
    }

    assert_eq!(sends, [0, 2, 5, 10, 19]);
    assert_eq!(pending.poll_output(), Some(RequestAction::GaveUp { request: request() }));
    assert!(pending.is_empty());
}

#[test]
fn an_unsent_copy_does_not_change_what_is_known_of_an_earlier_one() {
    let alone = seen([Down, Live, Down]);
    let mut pending = admitted(&alone);
    pending.handle_timeout(&alone, START + SECOND);
    pending.handle_timeout(&alone, START + 2 * SECOND);
    assert_eq!(sent(&mut pending), [ManagerId(2), ManagerId(2)]);

    pending.unsent(KEY, ManagerId(2), &alone, START + 2 * SECOND);

    assert_eq!((pending.poll_output(), pending.len()), (None, 1));
}

#[test]
fn a_retransmission_goes_to_the_manager_that_has_the_request() {
    let mut pending = admitted(&all(Live));
    pending.refused(KEY, ManagerId(3), &all(Live), START);
    sent(&mut pending);

    admit(&mut pending, KEY, &all(Live), START + Duration::from_millis(500));

    assert_eq!(sent(&mut pending), [ManagerId(1)]);
    assert_eq!((pending.len(), pending.poll_timeout()), (1, Some(START + SECOND)));
}

#[test]
fn a_retransmission_ends_the_wait_between_rounds() {
    let alone = seen([Down, Live, Down]);
    let mut pending = admitted(&alone);
    pending.handle_timeout(&alone, START + SECOND);
    sent(&mut pending);

    admit(&mut pending, KEY, &all(Live), START + SECOND);

    assert_eq!(sent(&mut pending), [ManagerId(3)]);
}

#[test]
fn a_manager_that_returns_gets_the_waiting_requests_at_once() {
    let alone = seen([Down, Live, Down]);
    let mut pending = admitted(&alone);
    pending.handle_timeout(&alone, START + SECOND);
    sent(&mut pending);

    pending.serving(ManagerId(1), &seen([Live, Live, Down]), START + SECOND);

    assert_eq!(sent(&mut pending), [ManagerId(1)]);
}

#[test]
fn a_response_removes_the_request_and_its_timer() {
    let mut pending = admitted(&all(Live));

    assert!(pending.answered(KEY, START));

    assert!(!pending.answered(KEY, START) && pending.is_empty());
    assert_eq!((pending.poll_timeout(), pending.bytes), (None, 0));
}

#[test]
fn the_last_tenth_of_the_room_is_for_requests_within_dialogs() {
    let mut pending = pending();
    for n in 0..9 {
        admit(&mut pending, Key(n), &all(Live), START);
    }

    let mut attempt =
        |key, priority| pending.admit(Key(key), request(), order(), priority, &all(Live), START);

    assert_eq!(attempt(100, RequestPriority::New), Err(TooManyRequests));
    assert_eq!(attempt(101, RequestPriority::InDialog), Ok(()));
    assert_eq!(attempt(102, RequestPriority::InDialog), Err(TooManyRequests));
    assert_eq!(attempt(3, RequestPriority::New), Ok(()), "a repeat takes no room");
}

#[test]
fn the_bytes_of_the_requests_are_limited_too() {
    let mut pending =
        PendingRequests::new(&ProxyLimits { window_bytes: 10, ..limits() }, &ProxyTimings::default());
    admit(&mut pending, Key(1), &all(Live), START);

    let second = pending.admit(Key(2), request(), order(), RequestPriority::InDialog, &all(Live), START);

    assert_eq!(second, Err(TooManyRequests));
}

// A burst

#[test]
fn in_a_burst_each_response_lets_the_oldest_subscribe_follow() {
    let mut pending = with_queue(2);
    assert_eq!(sent(&mut pending).len(), MAX_TURNS);

    pending.answered(Key(0), START);
    pending.send_queued(&all(Live), START);

    assert_eq!(sent(&mut pending).len(), 1);
    assert_eq!([0, 1].map(|place| pending.is_queued(queued_key(place))), [false, true]);
}

#[test]
fn neither_a_retransmission_nor_a_returning_manager_ends_the_wait_for_a_turn() {
    let mut pending = with_queue(1);
    sent(&mut pending);

    subscribe(&mut pending, queued_key(0)).unwrap();
    pending.serving(ManagerId(1), &all(Live), START);

    assert_eq!(pending.poll_output(), None);
}

#[test]
fn the_answer_to_a_challenge_overtakes_only_requests_that_have_waited_less_than_half_their_time() {
    for (waited, overtakes) in [(13 * SECOND, true), (15 * SECOND, false)] {
        let mut pending = with_queue(1);
        let now = START + waited;
        let priority = new_key(1, 1, HasCredentials::Present);
        pending.admit(queued_key(1), request(), order(), priority, &all(Live), now).unwrap();

        pending.answered(Key(0), now);
        pending.send_queued(&all(Live), now);

        assert_eq!([0, 1].map(|place| pending.is_queued(queued_key(place))), [overtakes, !overtakes]);
    }
}

#[test]
fn other_requests_pass_a_full_queue() {
    let mut pending = with_queue(16_000 - MAX_TURNS);
    sent(&mut pending);
    assert_eq!(subscribe(&mut pending, Key(50_000)), Err(TooManyRequests));

    admit(&mut pending, Key(50_001), &all(Live), START);

    assert_eq!(sent(&mut pending), [ManagerId(3)]);
    assert!(pending.postpone(Key(50_001), SECOND, START));
}

#[test]
fn a_silent_manager_keeps_its_turns_for_one_second() {
    let mut pending = with_queue(1);

    pending.handle_timeout(&all(Live), START + SECOND);
    pending.send_queued(&all(Live), START + SECOND);

    assert_eq!(pending.queued(), 0);
}

#[test]
fn a_burst_begins_with_few_turns_and_each_response_adds_one() {
    let mut pending = PendingRequests::new(&ProxyLimits::default(), &ProxyTimings::default());
    for quiet in 1_000..1_100 {
        subscribe(&mut pending, Key(quiet)).unwrap();
        pending.answered(Key(quiet), START);
    }
    sent(&mut pending);

    (0..100).for_each(|number| subscribe(&mut pending, Key(number)).unwrap());
    let first = sent(&mut pending).len();
    pending.answered(Key(0), START);
    pending.send_queued(&all(Live), START);

    assert_eq!((first, sent(&mut pending).len()), (MIN_TURNS, 2));
}

#[test]
fn after_the_loss_of_a_manager_a_burst_has_its_first_turns_and_32_responses_add_one() {
    let mut pending = with_queue(1_000);

    pending.lost(order()[0], &all(Live), START);
    (0..MAX_TURNS).for_each(|number| _ = pending.answered(Key(number as u128), START));
    pending.send_queued(&all(Live), START);

    assert_eq!(pending.queued(), 1_000 - MIN_TURNS - MAX_TURNS / 32);
}

#[test]
fn a_manager_that_stays_unreachable_does_not_slow_a_burst_down() {
    let mut pending = with_queue(1_000);

    pending.lost(order()[1], &all(Live), START);
    pending.answered(Key(0), START);
    pending.send_queued(&all(Live), START);

    assert_eq!(pending.queued(), 999);
}

#[test]
fn a_refusal_by_all_managers_takes_only_one_turn_from_a_burst() {
    let mut pending = with_queue(1_000);
    let after_pause = START + ProxyTimings::default().pause;

    for manager in order() {
        pending.refused(Key(0), manager, &all(Live), START);
    }
    pending.handle_timeout(&all(Live), after_pause);
    pending.answered(Key(1), after_pause);
    pending.send_queued(&all(Live), after_pause);

    assert_eq!(pending.queued(), 998);
}

#[test]
fn managers_that_answer_nothing_in_time_get_few_further_requests() {
    let mut pending = with_queue(1_000);

    for seconds in 1..=3 {
        pending.handle_timeout(&all(Live), START + seconds * SECOND);
        pending.answered(Key(seconds.into()), START + seconds * SECOND);
        pending.send_queued(&all(Live), START + seconds * SECOND);
    }

    assert_eq!(pending.queued(), 1_000 - 3 * MIN_TURNS);
}

#[test]
fn an_election_refuses_no_subscribe_that_has_waited_long_for_its_turn() {
    let mut pending = with_queue(1);
    sent(&mut pending);
    pending.answered(Key(0), START);

    pending.send_queued(&all(Down), START + 10 * SECOND);
    pending.serving(ManagerId(3), &all(Live), START + 11 * SECOND);

    assert_eq!(sent(&mut pending), [ManagerId(3)]);
}

#[test]
fn a_subscribe_without_a_turn_gets_503_before_its_sender_gives_up() {
    let mut pending = with_queue(1);
    sent(&mut pending);

    pending.handle_timeout(&all(Live), START + MAX_WAIT);

    assert_eq!(pending.poll_output(), Some(RequestAction::Refuse { request: request(), warning: None }));
}

#[test]
fn a_subscribe_whose_response_was_lost_does_not_wait_again() {
    let mut pending = with_queue(1);
    sent(&mut pending);
    pending.answered(queued_key(1), START);

    subscribe(&mut pending, queued_key(1)).unwrap();

    assert_eq!(sent(&mut pending), [ManagerId(3)]);
}

#[test]
fn the_burst_of_one_site_does_not_delay_another_site() {
    let mut pending = with_queue(100);
    let priority = new_key(1, 2, HasCredentials::Absent);
    pending.admit(queued_key(100), request(), order(), priority, &all(Live), START).unwrap();

    pending.answered(Key(0), START);
    pending.send_queued(&all(Live), START);

    assert_eq!([0, 100].map(|place| pending.is_queued(queued_key(place))), [true, false]);
}

#[test]
fn managers_that_refuse_get_no_further_subscribe_for_that() {
    let mut pending = with_queue(1);

    for manager in order() {
        pending.refused(Key(0), manager, &all(Live), START);
        pending.send_queued(&all(Live), START);
    }

    assert_eq!(pending.queued(), 1);
}

#[test]
fn domains_take_turns_however_many_sites_each_has_and_also_behind_one_proxy() {
    let mut pending = with_queue(0);
    for (place, domain, site) in [(0, 2, 1), (1, 2, 2), (2, 2, 3), (3, 3, 1), (4, 3, 1)] {
        let priority = new_key(domain, site, HasCredentials::Absent);
        pending.admit(queued_key(place), request(), order(), priority, &all(Live), START).unwrap();
    }

    pending.send_queued(&all(Live), START);

    let keys = pending.outputs.iter().skip(MAX_TURNS).map(|output| match output {
        RequestAction::Send { key, .. } => *key,
        other => panic!("{other:?}"),
    });
    assert_eq!(Vec::from_iter(keys), [1, 3, 2, 4, 0].map(queued_key));
}

#[test]
fn a_domain_whose_turns_all_wait_for_billing_does_not_delay_another_domain() {
    let mut pending = with_queue(1);
    let priority = new_key(2, 1, HasCredentials::Absent);

    pending.admit(queued_key(1), request(), order(), priority, &all(Live), START).unwrap();
    pending.send_queued(&all(Live), START);

    assert_eq!([0, 1].map(|place| pending.is_queued(queued_key(place))), [true, false]);
}

#[test]
fn a_register_waits_for_its_turn_and_then_goes_before_the_keys_of_its_site() {
    let mut pending = with_queue(1);
    let now = START + 20 * SECOND;
    let priority = in_turn(BurstMethod::Register, 1, 1, HasCredentials::Absent);
    pending.admit(queued_key(1), request(), order(), priority, &all(Live), now).unwrap();
    pending.send_queued(&all(Live), now);
    assert_eq!((pending.queued(), pending.queued_subscribes()), (2, 1));

    pending.answered(Key(0), now);
    pending.send_queued(&all(Live), now);

    assert_eq!([0, 1].map(|place| pending.is_queued(queued_key(place))), [true, false]);
}

#[test]
fn the_full_queue_of_one_domain_leaves_room_for_another() {
    let mut pending = with_queue(16_000 - MAX_TURNS);

    let admitted = [1, 2].map(|domain| {
        let priority = new_key(domain, 1, HasCredentials::Absent);
        pending.admit(Key(50_000), request(), order(), priority, &all(Live), START)
    });

    assert_eq!(admitted, [Err(TooManyRequests), Ok(())]);
}

#[test]
fn the_answer_to_a_challenge_may_wait_as_long_as_any_subscribe() {
    let mut pending = with_queue(0);
    let priority = new_key(1, 1, HasCredentials::Present);
    pending.admit(queued_key(0), request(), order(), priority, &all(Live), START).unwrap();

    pending.handle_timeout(&all(Live), START + (MAX_WAIT - SECOND));

    assert!(pending.is_queued(queued_key(0)));
}

// A request that waits for billing

#[test]
fn a_request_keeps_its_manager_and_its_turn_for_a_second_after_each_100() {
    let mut pending = with_queue(1);
    sent(&mut pending);

    for key in 0..MAX_TURNS {
        pending.waits_for_billing(Key(key as u128), ManagerId(3), START + HALF);
        pending.waits_for_billing(Key(key as u128), ManagerId(1), START + SECOND);
    }
    pending.handle_timeout(&all(Live), START + SECOND);
    pending.send_queued(&all(Live), START + SECOND);
    assert_eq!((pending.poll_output(), pending.queued()), (None, 1));
    pending.handle_timeout(&all(Live), START + SECOND + HALF);

    assert_eq!(sent(&mut pending), [ManagerId(1); MAX_TURNS]);
}

#[test]
fn a_request_that_has_waited_long_for_billing_gets_its_503_before_its_sender_gives_up() {
    let mut pending = admitted(&all(Live));
    admit(&mut pending, KEY, &all(Live), START + HALF);
    sent(&mut pending);
    let now = START + 20 * SECOND;
    pending.waits_for_billing(KEY, ManagerId(3), now);

    pending.refused(KEY, ManagerId(3), &all(Live), now);
    assert_eq!(pending.poll_output(), None, "the retransmission has no response yet");
    pending.refused(KEY, ManagerId(3), &all(Live), now);

    assert_eq!(pending.poll_output(), Some(RequestAction::Refuse { request: request(), warning: None }));
}

fn new_key(domain: u64, site: u8, credentials: HasCredentials) -> RequestPriority {
    in_turn(BurstMethod::Subscribe, domain, site, credentials)
}

#[test]
fn a_held_burst_gets_only_its_first_turns_and_then_all_that_it_has_earned() {
    let mut pending = with_queue(2 * MAX_TURNS);
    pending.hold_bursts(START);

    for number in 0..MAX_TURNS {
        pending.answered(Key(number as u128), START);
        pending.send_queued(&all(Live), START);
    }
    assert_eq!(pending.len() - pending.queued(), MIN_TURNS);

    pending.send_queued(&all(Live), START + HOLD);
    assert_eq!(pending.len() - pending.queued(), MAX_TURNS);
}

#[test]
fn a_held_burst_with_a_long_queue_does_not_concern_another_domain() {
    let mut pending = with_queue(MAX_TURNS + 1);
    let key = Key(u128::MAX);
    pending.hold_bursts(START);

    pending.admit(key, request(), order(), new_key(2, 1, HasCredentials::Absent), &all(Live), START).unwrap();
    pending.send_queued(&all(Live), START);

    assert!(!pending.is_queued(key));
    assert_eq!([1, 2].map(|domain| pending.has_long_queue(domain)), [true, false]);
}

fn in_turn(method: BurstMethod, domain: u64, site: u8, credentials: HasCredentials) -> RequestPriority {
    let remote = ([192, 0, 2, site], 5060).into();
    let flow = Flow { transport: sip::Transport::Udp, listener: 0, remote, connection: 0 };
    RequestPriority::InTurn(BurstRequest { domain, source: ThrottledSource::of(&flow), method, credentials })
}

/// Returns a window of 20,000 in which domain 1 has all its turns, and `length` further SUBSCRIBEs wait.
fn with_queue(length: usize) -> PendingRequests {
    let limits = ProxyLimits { window: 20_000, ..ProxyLimits::default() };
    let mut pending = PendingRequests::new(&limits, &ProxyTimings::default());
    pending.queue.earn_all_turns();
    for number in 0..MAX_TURNS + length {
        subscribe(&mut pending, Key(number as u128)).unwrap();
    }
    pending
}

fn queued_key(place: usize) -> Key {
    Key((MAX_TURNS + place) as u128)
}

fn subscribe(pending: &mut PendingRequests, key: Key) -> Result<(), TooManyRequests> {
    let priority = new_key(1, 1, HasCredentials::Absent);
    pending.admit(key, request(), order(), priority, &all(Live), START)?;
    pending.send_queued(&all(Live), START);
    Ok(())
}

fn limits() -> ProxyLimits {
    ProxyLimits { window: 10, window_bytes: 1_000, answered: 8, ..ProxyLimits::default() }
}

fn pending() -> PendingRequests {
    PendingRequests::new(&limits(), &ProxyTimings::default())
}

/// Returns a pending request that arrived at `START`.
fn admitted(healths: &ManagerHealths) -> PendingRequests {
    let mut pending = pending();
    admit(&mut pending, KEY, healths, START);
    pending
}

fn request() -> Bytes {
    Bytes::from_static(b"request")
}

fn order() -> Order {
    Order::from([ManagerId(3), ManagerId(1), ManagerId(2)])
}

fn admit(pending: &mut PendingRequests, key: Key, healths: &ManagerHealths, now: Instant) {
    pending.admit(key, request(), order(), RequestPriority::New, healths, now).unwrap();
}

/// The health of the managers 1, 2 and 3.
fn seen(healths: [ManagerHealth; 3]) -> ManagerHealths {
    (1..).map(ManagerId).zip(healths).collect()
}

fn all(health: ManagerHealth) -> ManagerHealths {
    seen([health; 3])
}

/// Returns the managers of the next outputs, up to the first output of another kind.
fn sent(pending: &mut PendingRequests) -> Vec<ManagerId> {
    let mut managers = vec![];
    while let Some(RequestAction::Send { manager, .. }) = pending.outputs.front() {
        managers.push(*manager);
        pending.poll_output();
    }
    managers
}
