use std::assert_matches;

use sip::Transport;

use super::*;

#[test]
fn a_request_goes_to_the_first_server_and_its_response_to_the_phone() {
    let mut failover = sent(1, &[A, B], 0);

    assert_eq!(sends(&mut failover), [(1, A, 0)]);
    assert_eq!(failover.handle_response(Key(1), final_(0, 200), at(100)), ResponseAction::Pass);
    assert_eq!(
        failover.handle_response(Key(1), final_(0, 200), at(110)),
        ResponseAction::Absorb,
        "only the first response is forwarded"
    );
    assert_eq!(failover.unanswered(), 0);
}

#[test]
fn after_a_503_the_next_server_is_tried_and_only_the_last_503_is_forwarded() {
    let mut failover = sent(1, &[A, B], 0);
    sends(&mut failover);

    assert_eq!(failover.handle_response(Key(1), final_(0, 503), at(100)), ResponseAction::Absorb);
    assert_eq!(sends(&mut failover), [(1, B, 1)]);
    assert_eq!(
        failover.handle_response(Key(1), final_(0, 503), at(110)),
        ResponseAction::Absorb,
        "a retransmission"
    );
    assert_eq!(failover.handle_response(Key(1), final_(1, 503), at(200)), ResponseAction::Pass);
}

#[test]
fn after_four_seconds_without_a_response_the_next_server_is_tried() {
    let mut failover = sent(1, &[A, B], 0);
    sends(&mut failover);

    failover.handle_timeout(at(3_999));
    assert!(sends(&mut failover).iter().all(|(_, target, _)| *target == A));
    failover.handle_timeout(at(4_000));

    assert_eq!(sends(&mut failover), [(1, B, 1)]);
}

#[test]
fn after_a_failed_connection_the_next_server_is_tried_and_after_the_last_the_phone_gets_503() {
    let mut failover = sent(1, &[A, B], 0);
    sends(&mut failover);

    failover.failed(A, at(100));
    assert_eq!(sends(&mut failover), [(1, B, 1)]);
    failover.failed(B, at(200));

    assert_eq!(failover.poll_output(), Some(FailoverOutput::Refuse { request: "1" }));
    assert_eq!(failover.unanswered(), 0);
}

#[test]
fn a_failed_server_is_tried_last_until_it_responds() {
    let mut failover = sent(1, &[A, B], 0);
    failover.failed(A, at(0));
    sends(&mut failover);
    failover.handle_response(Key(1), final_(1, 200), at(10));

    let ranked = failover.ranked(targets(&[A, B]), at(1_000));
    failover.admit(Key(2), "2", bytes(10), ranked, at(1_000)).unwrap();
    assert_eq!(sends(&mut failover), [(2, B, 0)]);
    assert_eq!(failover.ranked(targets(&[A, B]), at(30_000))[0], A);

    failover.failed(B, at(1_500));
    assert_eq!(sends(&mut failover), [(2, A, 1)]);
    failover.handle_response(Key(2), final_(1, 200), at(1_600));
    assert_eq!(failover.ranked(targets(&[B, A]), at(1_700))[0], A);
}

#[test]
fn over_udp_a_request_is_retransmitted_with_growing_pauses_and_over_tcp_not() {
    let copies = |target| {
        let mut failover = sent(1, &[target], 0);
        (0..10_000)
            .step_by(100)
            .filter(|now| {
                failover.handle_timeout(at(*now));
                !sends(&mut failover).is_empty()
            })
            .collect::<Vec<_>>()
    };

    assert_eq!(copies(A), [0, 500, 1_500, 3_500, 7_500]);
    assert_eq!(copies(OVER_TCP), [0]);
}

#[test]
fn a_ringing_call_is_not_retransmitted_and_its_cancel_has_the_same_next_hop() {
    let mut failover = sent(1, &[A, B], 0);
    failover.handle_response(Key(1), final_(0, 503), at(10));
    sends(&mut failover);

    assert_eq!(failover.handle_response(Key(1), call(1, 100), at(20)), ResponseAction::Pass);
    assert_eq!(failover.handle_response(Key(1), call(1, 180), at(30)), ResponseAction::Pass);
    failover.handle_timeout(at(100_000));

    assert_eq!(sends(&mut failover), []);
    assert_eq!(failover.next_hop(Key(1)), Some(NextHop { target: B, attempt: 1 }));
    assert_eq!(failover.handle_response(Key(1), call(1, 200), at(100_001)), ResponseAction::Pass);
    assert_eq!(
        failover.handle_response(Key(1), call(1, 200), at(100_002)),
        ResponseAction::Pass,
        "from another branch of a fork"
    );
}

#[test]
fn a_retransmission_goes_to_the_server_that_responded_and_otherwise_nowhere() {
    let mut failover = sent(1, &[A, B], 0);
    sends(&mut failover);
    failover.admit(Key(1), "1", bytes(10), targets(&[B, A]), at(100)).unwrap();
    assert_eq!(sends(&mut failover), []);
    failover.handle_response(Key(1), final_(0, 200), at(200));

    failover.admit(Key(1), "1", bytes(10), targets(&[B, A]), at(300)).unwrap();

    assert_eq!(sends(&mut failover), [(1, A, 0)]);
    assert_eq!(
        failover.handle_response(Key(1), final_(0, 200), at(310)),
        ResponseAction::Pass,
        "the first one was lost"
    );
    assert_eq!(failover.handle_response(Key(1), final_(0, 200), at(320)), ResponseAction::Absorb);
}

#[test]
fn the_servers_are_tried_in_the_given_order() {
    let mut failover = sent(1, &[A], 0);
    failover.failed(A, at(0));
    while failover.poll_output().is_some() {}

    failover.admit(Key(2), "2", bytes(10), targets(&[A, B]), at(10)).unwrap();

    assert_eq!(sends(&mut failover), [(2, A, 0)], "the server of a dialog, say");
}

#[test]
fn a_cancelled_request_goes_to_no_further_server() {
    let mut failover = sent(1, &[A, B], 0);
    sends(&mut failover);

    failover.cancelled(Key(1));
    let action = failover.handle_response(Key(1), call(0, 503), at(10));

    assert_eq!((action, sends(&mut failover)), (ResponseAction::Pass, vec![]));
}

#[test]
fn a_server_that_timed_out_cannot_refuse_what_another_accepted() {
    let mut failover = sent(1, &[A, B], 0);
    failover.handle_timeout(at(4_000));
    failover.handle_response(Key(1), call(1, 180), at(4_100));

    let refused = failover.handle_response(Key(1), call(0, 486), at(4_200));

    assert_matches!(refused, ResponseAction::Acknowledge { next_hop: NextHop { target: A, attempt: 0 }, .. });
    assert_eq!(failover.handle_response(Key(1), call(1, 200), at(4_300)), ResponseAction::Pass);
}

#[test]
fn a_request_without_a_response_is_removed_without_a_408() {
    let mut failover = sent(1, &[A], 0);
    failover.handle_timeout(at(31_999));
    sends(&mut failover);

    failover.handle_timeout(at(32_000));

    assert_eq!(failover.poll_output(), Some(FailoverOutput::GaveUp));
    assert_eq!(
        (failover.unanswered(), failover.shares.is_untaken(), failover.poll_timeout()),
        (0, true, None)
    );
}

#[test]
fn while_the_upstream_is_silent_waiting_requests_and_their_retransmissions_are_refused() {
    let max_wait = Duration::from_secs(3);
    let mut failover = sent(1, &[A], 0);
    failover.admit(Key(2), "2", bytes(10), targets(&[A]), at(9_000)).unwrap();
    sends(&mut failover);

    // Silent since 8 s: the first request is refused at 11 s, the later one at 12 s.
    failover.refuse_waiting(at(8_000), max_wait, at(10_999));
    assert_eq!(failover.poll_output(), None);
    failover.refuse_waiting(at(8_000), max_wait, at(11_000));
    assert_eq!(
        (failover.poll_output(), failover.poll_output()),
        (Some(FailoverOutput::Refuse { request: "1" }), None)
    );
    failover.refuse_waiting(at(8_000), max_wait, at(12_000));
    assert_eq!(failover.poll_output(), Some(FailoverOutput::Refuse { request: "2" }));
    assert_eq!((failover.unanswered(), failover.shares.is_untaken()), (0, true));

    failover.admit(Key(1), "1", bytes(10), targets(&[A]), at(12_500)).unwrap();
    assert_eq!(failover.poll_output(), Some(FailoverOutput::Refuse { request: "1" }), "the refusal was lost");
    assert_eq!(
        failover.handle_response(Key(1), final_(0, 200), at(13_000)),
        ResponseAction::Absorb,
        "it has its answer"
    );
    assert_eq!(
        failover.handle_response(Key(1), call(0, 200), at(13_000)),
        ResponseAction::Pass,
        "a call that is taken stands"
    );
    failover.handle_timeout(at(50_000));
    assert!(failover.entries.is_empty() && failover.endings.is_empty());
}

#[test]
fn the_requests_with_and_without_a_response_are_limited() {
    let mut failover = sent(1, &[A], 0);
    failover.admit(Key(2), "2", bytes(10), targets(&[A]), at(0)).unwrap();
    assert_eq!(failover.admit(Key(9), "9", bytes(1_000), targets(&[A]), at(0)), Err(NoRoom::Total));
    assert_eq!(failover.admit(Key(9), "9", bytes(10), targets(&[]), at(0)), Err(NoRoom::Total));
    failover.admit(Key(3), "3", bytes(10), targets(&[A]), at(0)).unwrap();
    assert_eq!(failover.admit(Key(4), "4", bytes(10), targets(&[A]), at(0)), Err(NoRoom::Total));

    for key in 1..=3 {
        failover.handle_response(Key(key), final_(0, 200), at(u64::try_from(key).unwrap()));
    }

    assert_eq!([1, 2, 3].map(|key| failover.next_hop(Key(key)).is_some()), [false, true, true]);
    assert_eq!(failover.entries.len(), failover.endings.len());
    failover.handle_timeout(at(100_000));
    assert!(failover.entries.is_empty() && failover.shares.is_untaken());
}

const A: ServerAddress = target(1, Transport::Udp);
const B: ServerAddress = target(2, Transport::Udp);
const OVER_TCP: ServerAddress = target(3, Transport::Tcp);

const fn target(number: u8, transport: Transport) -> ServerAddress {
    let ip = std::net::Ipv4Addr::new(192, 0, 2, number);
    ServerAddress { transport, address: std::net::SocketAddr::new(std::net::IpAddr::V4(ip), 5060) }
}

fn targets(each: &[ServerAddress]) -> Targets {
    each.iter().copied().collect()
}

fn sent(key: u128, each: &[ServerAddress], now: u64) -> Failover<&'static str> {
    let limits = ProxyLimits {
        relayed: 3,
        relayed_bytes: 1_000,
        relayed_per_source: 3,
        relayed_ways: 2,
        ..ProxyLimits::default()
    };
    let mut failover = Failover::new(&limits, ProxyTimings::default());
    failover.admit(Key(key), "1", bytes(10), targets(each), at(now)).unwrap();
    failover
}

fn sends(failover: &mut Failover<&'static str>) -> Vec<(u128, ServerAddress, u8)> {
    let mut sends = Vec::new();
    while let Some(output) = failover.poll_output() {
        match output {
            FailoverOutput::Send { key, target, attempt, .. } => sends.push((key.0, target, attempt)),
            other => panic!("{other:?}"),
        }
    }
    sends
}

fn final_(attempt: u8, status: u16) -> Response {
    Response { attempt, status, is_call: false }
}

fn call(attempt: u8, status: u16) -> Response {
    Response { is_call: true, ..final_(attempt, status) }
}

fn at(milliseconds: u64) -> Instant {
    Instant(milliseconds)
}

fn bytes(bytes: usize) -> Cost {
    Cost { bytes, source: None }
}

#[test]
fn a_server_that_refuses_a_call_while_another_is_tried_gets_an_ack_each_time() {
    let refused = |attempt, status| Response { attempt, status, is_call: true };
    let ack =
        |target, attempt| ResponseAction::Acknowledge { request: "1", next_hop: NextHop { target, attempt } };
    let mut failover = sent(1, &[A, B], 0);
    sends(&mut failover);

    assert_eq!(failover.handle_response(Key(1), refused(0, 503), at(100)), ack(A, 0));
    assert_eq!(
        failover.handle_response(Key(1), refused(0, 503), at(600)),
        ack(A, 0),
        "the first ACK was lost"
    );
    assert_eq!(failover.handle_response(Key(1), refused(1, 180), at(700)), ResponseAction::Pass);
    assert_eq!(failover.handle_response(Key(1), refused(0, 503), at(1_600)), ack(A, 0));
    assert_eq!(
        failover.handle_response(Key(1), refused(1, 486), at(1_700)),
        ResponseAction::Pass,
        "the phone sees to this one"
    );

    failover.handle_timeout(at(300_000));
    assert!(failover.shares.is_untaken(), "what was kept for it is let go");
}

#[test]
fn retransmissions_within_200_ms_are_not_forwarded() {
    let mut failover = sent(1, &[A], 0);
    sends(&mut failover);
    failover.handle_response(Key(1), final_(0, 200), at(10));

    let further = (0..1_000).filter(|n| {
        failover.admit(Key(1), "1", bytes(10), targets(&[A]), at(20 + n)).unwrap();
        !sends(&mut failover).is_empty()
    });

    assert_eq!(further.count(), 5);
}
