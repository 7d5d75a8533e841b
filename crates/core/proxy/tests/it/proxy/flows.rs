//! The signs of flows, probes, and which connection or dispatcher sends a NOTIFY.

use proxy::refusal::ProxyRefusal;

use super::*;

#[test]
fn a_request_is_reported_as_authenticated_only_with_its_2xx() {
    let user = FlowSign::Authenticated(FlowSign::user("sip:alice@lab.test"));
    for (status, sign) in [(200, user), (401, FlowSign::Heard)] {
        let (mut proxy, mut sent) = serving_proxy();

        proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), at(0), &mut sent);
        answer(&mut proxy, &mut sent, 0, status, at(0));

        assert_eq!(signs(&mut proxy, at(0)), [sign]);
        assert_eq!(signs(&mut proxy, at(1)), []);
    }
}

#[test]
fn the_retransmission_of_a_request_that_waits_for_its_turn_is_no_further_sign() {
    let mut proxy = connected_proxy(ProxySettings::default());
    let mut sent = Sent::default();
    let subscribe = |key: usize| parse(SUBSCRIBE.replace("bKphone", &format!("bKkey{key}")));
    for key in 0..100 {
        proxy.handle_phone_message(&subscribe(key), &phone(), at(0), &mut sent);
    }
    assert_eq!(signs(&mut proxy, at(0)), [FlowSign::Heard]);

    proxy.handle_phone_message(&subscribe(99), &phone(), at(0), &mut sent);

    assert_eq!(signs(&mut proxy, at(0)), []);
}

#[test]
fn a_flow_gets_one_small_probe_in_a_second_and_only_its_own_answer_counts_once() {
    let (mut proxy, mut sent) = serving_proxy();
    for _ in 0..3 {
        send(&mut proxy, &mut sent, probe_request(), at(0)).unwrap();
    }
    let [probe] = &sent.to_phones[..] else { panic!("{:?}", sent.to_phones) };
    assert!(probe.len() < 350, "{probe:?}");
    let answer = parse(ResponseWriter::new(&parse(probe), 404).finish());
    let guess = parse(String::from_utf8_lossy(answer.bytes()).replace("bKflow", "bKflow0"));
    let mut signs_after = |response: &Message, from: Flow| {
        proxy.handle_phone_message(response, &from, at(0), &mut Sent::default());
        signs(&mut proxy, at(0))
    };

    assert_eq!(signs_after(&guess, phone()), []);
    assert_eq!(signs_after(&answer, Flow { remote: address(SERVER), ..phone() }), []);
    assert_eq!(signs_after(&answer, phone()), [FlowSign::Answered]);
    assert_eq!(signs_after(&answer, phone()), []);
}

#[test]
fn behind_a_balancer_a_phone_gets_notifies_only_after_it_has_proved_its_address_here() {
    let mut proxy = connected_proxy(ProxySettings { behind_balancer: true, ..ProxySettings::default() });
    let mut sent = Sent::default();
    proxy.handle_sign_of_life(&phone(), at(0));
    assert_eq!(send(&mut proxy, &mut sent, notify(), at(0)), Err(ProxyRefusal::FlowFailed));
    assert_eq!(proxy.kept_flows(), 0);

    send(&mut proxy, &mut sent, probe_request(), at(0)).unwrap();
    let answer = ResponseWriter::new(&parse(&sent.to_phones[0]), 200).finish();
    proxy.handle_phone_message(&parse(answer), &phone(), at(0), &mut sent);

    assert_eq!(send(&mut proxy, &mut sent, notify(), at(0)), Ok(()));
}

#[test]
fn behind_a_balancer_a_refused_notify_causes_a_probe_only_for_a_keep_alive_that_has_had_none() {
    let mut proxy = connected_proxy(ProxySettings { behind_balancer: true, ..ProxySettings::default() });
    let mut sent = Sent::default();
    proxy.handle_sign_of_life(&phone(), at(0));
    send(&mut proxy, &mut sent, probe_request(), at(0)).unwrap();

    assert_eq!(send(&mut proxy, &mut sent, notify(), at(2)), Err(ProxyRefusal::FlowFailed));
    assert_eq!(sent.to_phones.len(), 1);

    proxy.handle_sign_of_life(&phone(), at(3));
    assert_eq!(send(&mut proxy, &mut sent, notify(), at(3)), Err(ProxyRefusal::FlowFailed));
    assert_eq!(sent.to_phones.len(), 2);
}

#[test]
fn the_end_of_a_connection_is_reported_when_its_notifies_are_slow() {
    let (mut proxy, _) = serving_proxy();

    proxy.handle_flow_closed(&connection(7), at(0));

    assert_eq!(signs(&mut proxy, at(1)), []);
    assert_eq!(signs(&mut proxy, at(2)), [FlowSign::Disconnected]);
}

#[test]
fn a_busy_connection_refuses_notifies_and_takes_other_requests() {
    let mut proxy = proxy();
    let mut sent = Sent { is_busy: true, ..Sent::default() };
    let notify = notify_over(Transport::Tcp, 7);

    assert_eq!(send(&mut proxy, &mut sent, &notify, at(0)), Err(ProxyRefusal::BusyConnection));
    assert_eq!(send(&mut proxy, &mut sent, notify.replace("NOTIFY", "MESSAGE"), at(0)), Ok(()));
}

#[test]
fn a_phone_cannot_say_that_its_connection_is_busy() {
    let (mut proxy, mut sent) = serving_proxy();
    send(&mut proxy, &mut sent, notify(), at(0)).unwrap();
    let notify = parse(&sent.to_phones[0]);

    for header in [sip::control::BUSY_CONNECTION, "Retry-After"] {
        let response = ResponseWriter::new(&notify, 503).header(header, 1).finish();
        proxy.handle_phone_message(&parse(response), &phone(), at(0), &mut sent);
    }

    assert_eq!(sent.responses_to_managers, 1);
}

#[test]
fn only_a_trusted_proxy_gets_its_notifies_over_its_new_connection() {
    const EDGE: &str = "Route: <sip:edge.test;transport=tcp;lr>\r\nFrom:";
    for (is_trusted, route, arrives) in [(true, EDGE, true), (false, EDGE, false), (true, "From:", false)] {
        let trusted_peers = Vec::from_iter(is_trusted.then(|| address(PHONE).ip().into()));
        let mut proxy = connected_proxy(ProxySettings { trusted_peers, ..ProxySettings::default() });
        let mut sent = Sent { only_open: Some(8), ..Sent::default() };
        proxy.handle_phone_message(&parse(SUBSCRIBE), &connection(8), at(0), &mut sent);

        let result =
            send(&mut proxy, &mut sent, notify_over(Transport::Tcp, 7).replace("From:", route), at(0));

        assert_eq!(result.is_ok(), arrives, "{is_trusted} {route}");
    }
}

#[test]
fn a_waiting_connection_is_reset_only_if_that_is_faster_and_can_cut_off_no_call() {
    let observing = || ProxySettings { observe_calls: true, ..ProxySettings::default() };
    let trusted_peers = vec![address(PHONE).ip().into()];
    for (case, settings, wait, is_reset) in [
        ("a long wait", observing(), 1_600, true),
        ("a short wait", observing(), 1_500, false),
        ("a trusted proxy", ProxySettings { trusted_peers, ..observing() }, 60_000, false),
        ("calls are unknown", ProxySettings { observe_calls: false, ..observing() }, 60_000, false),
    ] {
        let proxy = connected_proxy(settings);

        assert_eq!(proxy.should_reset(&connection(7), Duration::from_millis(wait)), is_reset, "{case}");
    }
}

/// Returns the signs of the next report.
fn signs(proxy: &mut Proxy, now: Instant) -> Vec<FlowSign> {
    let mut sent = Sent::default();
    proxy.manager_answered(ManagerId(1), Pong::Serves, now, &mut sent);
    sent.signs
}

fn send(
    proxy: &mut Proxy,
    sent: &mut Sent,
    request: impl AsRef<[u8]>,
    now: Instant,
) -> Result<(), ProxyRefusal> {
    proxy.handle_manager_request(&parse(request), address(MANAGER).ip(), now, sent)
}

fn probe_request() -> Bytes {
    let flow = FlowToken {
        transport: Transport::Udp,
        listener: address(PUBLIC),
        remote: address(PHONE),
        connection: 0,
    };
    let report =
        FlowReport { dispatcher: address("10.0.0.1:7060"), signs: vec![(flow, FlowSign::ProbeWanted)] };
    report.write(&format!("SIP/2.0/TCP {MANAGER};branch=z9hG4bK1"), &secret().derive("flow")).remove(0)
}

fn connection(number: u64) -> Flow {
    Flow { transport: Transport::Tcp, connection: number, ..phone() }
}
