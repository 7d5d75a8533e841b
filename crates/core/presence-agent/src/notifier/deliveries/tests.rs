use super::*;
use crate::notifier::flows::tests::DESK;
use crate::notifier::takeover_queue::MAX_OPEN;

const ID: SubscriptionId = SubscriptionId(7);
const OTHER_KEY: SubscriptionId = SubscriptionId(8);

fn start(deliveries: &mut Deliveries, position: u64) -> Option<NextNotify> {
    assert!(deliveries.admits(ID, || DESK, true));
    deliveries.start(ID, Position(position), 0, false, &"z9hG4bK1".into())
}

/// Sends the state at position 5.
fn notified() -> Deliveries {
    let mut deliveries = owned();
    deliveries.wake(ID, Position(5));
    assert_eq!(deliveries.next_in_queue(MAX_OPEN), Some(ID));
    assert_eq!(start(&mut deliveries, 5), send(4097));
    deliveries
}

fn send(cseq: u32) -> Option<NextNotify> {
    Some(NextNotify::Send { cseq, version: 0, hop: None })
}

/// Returns the subscription that is queued at this time.
fn retried(deliveries: &mut Deliveries, now: u64) -> Option<SubscriptionId> {
    deliveries.handle_timeout(Instant(now));
    deliveries.next_in_queue(MAX_OPEN)
}

fn owned() -> Deliveries {
    let mut deliveries = Deliveries::default();
    deliveries.own(ID, 1, Position(0));
    deliveries
}

#[test]
fn one_notify_is_in_flight_and_the_next_one_has_the_newest_state() {
    let mut deliveries = notified();

    deliveries.wake(ID, Position(6));
    deliveries.wake(ID, Position(7));
    assert_eq!(deliveries.next_in_queue(MAX_OPEN), None);
    deliveries.delivered(ID, Position(7), Instant(0));

    assert_eq!(deliveries.next_in_queue(MAX_OPEN), Some(ID));
    assert_eq!(deliveries.next_in_queue(MAX_OPEN), None);
}

#[test]
fn a_delivered_state_is_not_sent_again() {
    let mut deliveries = notified();
    deliveries.delivered(ID, Position(5), Instant(0));

    deliveries.wake(ID, Position(5));

    assert!(deliveries.next_in_queue(MAX_OPEN).is_none() && deliveries.dirty().is_empty());
}

#[test]
fn after_a_failure_the_subscription_is_dirty_until_its_retry() {
    let mut deliveries = notified();

    deliveries.failed(ID, Position(5), None, Instant(0));

    assert!(deliveries.dirty().contains(&ID));
    assert_eq!(retried(&mut deliveries, 999), None);
    assert_eq!(retried(&mut deliveries, 1_000), Some(ID));
}

#[test]
fn a_phone_that_is_off_gets_one_retry_for_all_its_keys() {
    let mut deliveries = notified();
    deliveries.own(OTHER_KEY, 1, Position(0));
    deliveries.admits(OTHER_KEY, || DESK, true);
    deliveries.start(OTHER_KEY, Position(5), 0, false, &"z9hG4bK2".into());

    deliveries.failed(ID, Position(5), None, Instant(0));
    deliveries.failed(OTHER_KEY, Position(5), None, Instant(0));

    assert_eq!(retried(&mut deliveries, 1_000), Some(ID));
    assert_eq!(deliveries.next_in_queue(MAX_OPEN), None);
}

#[test]
fn after_a_refusal_for_a_busy_connection_its_notifies_wait_for_their_round() {
    let mut deliveries = notified();
    deliveries.own(OTHER_KEY, 1, Position(0));

    deliveries.slow_down(ID, Instant(0));

    assert!(!deliveries.admits(OTHER_KEY, || DESK, true));
    assert_eq!(retried(&mut deliveries, 49), None);
    assert_eq!(retried(&mut deliveries, 50), Some(ID));
    assert_eq!(deliveries.next_in_queue(MAX_OPEN), None);
}

#[test]
fn after_a_failure_a_change_and_an_open_flow_do_not_wait_for_the_retry() {
    for opens in [false, true] {
        let mut deliveries = notified();
        deliveries.failed(ID, Position(5), None, Instant(0));

        if opens {
            deliveries.open(DESK..=DESK);
        } else {
            deliveries.wake(ID, Position(6));
        }

        assert_eq!(deliveries.next_in_queue(MAX_OPEN), Some(ID));
    }
}

#[test]
fn a_slow_notify_makes_room_in_the_window_and_closes_the_flow() {
    let mut deliveries = Deliveries::default();
    for id in (1..=5).map(SubscriptionId) {
        deliveries.own(id, 1, Position(0));
        deliveries.wake(id, Position(5));
        deliveries.next_in_queue(MAX_OPEN);
        if deliveries.admits(id, || DESK, false) {
            deliveries.start(id, Position(5), 0, false, &format!("branch {id}").into());
        }
    }
    assert_eq!(deliveries.next_in_queue(MAX_OPEN), None);

    deliveries.slow(SubscriptionId(1), Instant(1_500));

    assert_eq!(deliveries.next_in_queue(MAX_OPEN), Some(SubscriptionId(5)));
    let waiting = deliveries.describe(SubscriptionId(5), Instant(3_500)).unwrap();
    assert_eq!((waiting.closed_for, waiting.is_due), (Some(2), true));
}

#[test]
fn the_time_of_accepted_notifies_begins_again_after_a_slow_notify_and_in_a_new_epoch() {
    let accepted_for =
        |deliveries: &Deliveries| deliveries.describe(ID, Instant(60_000)).unwrap().accepted_for;
    let mut deliveries = notified();
    deliveries.delivered(ID, Position(5), Instant(10_000));
    assert_eq!(accepted_for(&deliveries), Some(50));

    start(&mut deliveries, 6);
    deliveries.slow(ID, Instant(20_000));
    deliveries.delivered(ID, Position(6), Instant(40_000));
    assert_eq!(accepted_for(&deliveries), Some(20));

    deliveries.own(ID, 2, Position(6));
    assert_eq!(accepted_for(&deliveries), None);
}

#[test]
fn changes_do_not_shorten_a_retry_after_but_a_request_of_the_watcher_does() {
    let pause = Some(Duration::from_secs(5));
    let mut deliveries = owned();
    start(&mut deliveries, 5);
    deliveries.failed(ID, Position(6), pause, Instant(0));
    deliveries.wake(ID, Position(7));
    assert_eq!(deliveries.next_in_queue(MAX_OPEN), None);
    assert_eq!(deliveries.poll_timeout(), Some(Instant(5_000)));

    deliveries.clear_failures(ID);
    deliveries.wake(ID, Position(8));

    assert_eq!((deliveries.next_in_queue(MAX_OPEN), deliveries.poll_timeout()), (Some(ID), None));
}

#[test]
fn a_retry_after_is_limited_and_does_not_shorten_the_doubling_delay() {
    let mut deliveries = owned();
    for (asked, waits) in [(86_400, 600), (1, 2), (0, 4)] {
        start(&mut deliveries, 5);
        deliveries.failed(ID, Position(5), Some(Duration::from_secs(asked)), Instant(0));
        assert_eq!(deliveries.poll_timeout(), Some(Instant(waits * 1_000)), "{asked}");
        retried(&mut deliveries, waits * 1_000);
    }
}

#[test]
fn unreachable_reports_for_30_s_without_a_delivery_between_them_end_a_dialog() {
    let mut deliveries = owned();
    let refused = |deliveries: &mut Deliveries, now| {
        start(deliveries, 5);
        deliveries.unreachable(ID, Position(5), Instant(now))
    };

    assert!(!refused(&mut deliveries, 0));
    start(&mut deliveries, 5);
    deliveries.delivered(ID, Position(5), Instant(0));
    assert!(!refused(&mut deliveries, 30_000));
    assert!(!refused(&mut deliveries, 59_999));
    assert!(refused(&mut deliveries, 60_000));
}

#[test]
fn a_new_epoch_drops_the_notify_in_flight_of_the_old_one() {
    let mut deliveries = notified();

    let same = deliveries.own(ID, 1, Position(0));
    let next = deliveries.own(ID, 2, Position(0));
    deliveries.wake(ID, Position(6));

    assert_eq!((same, next.as_deref()), (None, Some("z9hG4bK1")));
    assert_eq!(deliveries.next_in_queue(MAX_OPEN), Some(ID));
}

#[test]
fn the_cseq_rises_over_epochs_and_an_epoch_ends_before_it_overflows() {
    let mut deliveries = owned();
    for n in 1..4096 {
        assert_eq!(start(&mut deliveries, n), send(4096 + n as u32));
        deliveries.delivered(ID, Position(n), Instant(0));
    }

    assert_eq!(start(&mut deliveries, 5000), Some(NextNotify::EpochUsedUp));
    deliveries.own(ID, 2, Position(0));
    assert_eq!(start(&mut deliveries, 5000), send(8193));
}

#[test]
fn no_cseq_reaches_two_to_the_31() {
    let mut deliveries = owned();
    deliveries.own(ID, Subscription::EPOCHS - 1, Position(0));
    let last = start(&mut deliveries, 1);
    deliveries.own(ID, Subscription::EPOCHS, Position(0));

    assert_eq!(last, send((1 << 31) - 4095));
    assert_eq!(start(&mut deliveries, 2), Some(NextNotify::DialogUsedUp));
}

#[test]
fn a_reconnected_dispatcher_gets_the_pending_notifies_of_its_watchers() {
    let [here, there] = ["10.0.0.1:7060", "10.0.0.2:7060"].map(|hop| hop.parse().unwrap());
    let mut deliveries = Deliveries::default();
    for (id, next_hop) in [(1, here), (2, here), (3, there)] {
        let id = SubscriptionId(id);
        deliveries.own(id, 1, Position(0));
        deliveries.set_next_hop(
            id,
            NextHop { address: next_hop, reliable: true, has_proxy: false, is_signed: false },
        );
        deliveries.wake(id, Position(5));
        deliveries.next_in_queue(MAX_OPEN);
        deliveries.admits(id, || DESK, false);
        deliveries.start(id, Position(5), 0, false, &format!("branch {id}").into());
    }
    deliveries.failed(SubscriptionId(1), Position(5), None, Instant(900));

    let abandoned = deliveries.retry_all(here, Instant(1_000));

    assert_eq!(abandoned, [format!("branch {}", SubscriptionId(2)).into()]);
    assert_eq!(retried(&mut deliveries, 1_000), Some(SubscriptionId(1)));
    assert_eq!(retried(&mut deliveries, 1_001), Some(SubscriptionId(2)));
}

#[test]
fn the_wait_is_that_of_the_oldest_subscription_that_is_still_queued() {
    let mut deliveries = Deliveries::default();
    for id in 1..=3 {
        deliveries.own(SubscriptionId(id), 1, Position(0));
        deliveries.wake(SubscriptionId(id), Position(5));
        deliveries.begin_wait(Instant(id * 1_000), |_| 0);
    }
    assert_eq!(deliveries.waits_since(), Some(Instant(1_000)));

    deliveries.next_in_queue(MAX_OPEN);
    deliveries.disown(SubscriptionId(2));

    assert_eq!(deliveries.waits_since(), Some(Instant(3_000)));
}

#[test]
fn a_watcher_that_does_not_answer_causes_no_wait() {
    let mut deliveries = notified();

    deliveries.wake(ID, Position(6));
    deliveries.begin_wait(Instant(1_000), |_| 0);

    assert_eq!(deliveries.waits_since(), None);
}
