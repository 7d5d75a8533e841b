use bytes::Bytes;
use sip::{FlowToken, MessageLimits, Transport};

use super::*;

const KEY: Key = Key(7);
const START: Instant = Instant(1_000);

fn parse(bytes: impl Into<Bytes>) -> Message {
    Message::parse(bytes.into(), &MessageLimits::default()).unwrap()
}

fn request(method: &str) -> Request {
    request_with(method, "")
}

fn request_with(method: &str, headers: &str) -> Request {
    let text = format!(
        "{method} sip:alice@198.51.100.7 SIP/2.0\r\nVia: SIP/2.0/UDP 203.0.113.1;branch=z9hG4bK1\r\n\
         Route: <sip:token@192.0.2.1;lr>\r\nFrom: <sip:100@pbx.test>;tag=a\r\nTo: <sip:alice@pbx.test>\r\n\
         P-Asserted-Identity: <sip:boss@lab.test>\r\nCall-ID: c\r\nCSeq: 5 {method}\r\n{headers}\r\n"
    );
    let listener = "192.0.2.1:5060".parse().unwrap();
    let remote = "203.0.113.1:5060".parse().unwrap();
    let token = FlowToken { transport: Transport::Udp, listener, remote, connection: 0 };
    let from = Flow { transport: Transport::Udp, listener: 0, remote, connection: 0 };
    let (phone, history) = (Some(PhoneFlow { token, dispatcher: None }), CallHistory::default());
    Request { key: KEY, message: parse(text), from, caller: Caller::Upstream(0), user: None, phone, history }
}

fn response(method: &str, line: &str, headers: &str) -> Message {
    let text =
        format!("SIP/2.0 {line}\r\nVia: SIP/2.0/UDP h;branch=z9hG4bK1\r\nCSeq: 5 {method}\r\n{headers}\r\n");
    parse(text)
}

/// Returns the names of the steps, with the target or reason of an answer.
fn named(steps: impl IntoIterator<Item = Step>) -> Vec<String> {
    let name = |step: Step| match step {
        Step::Ask(_) => "ask".to_owned(),
        Step::Deliver(request) => format!("deliver {}", request.message.method_text()),
        Step::Cancel(_) => "cancel".to_owned(),
        Step::Answer(_, Answer::Elsewhere { target, .. }) => target,
        Step::Answer(_, Answer::Refused { reason }) => reason,
        Step::Answer(_, Answer::Forbidden) => "forbidden".to_owned(),
        Step::Wait => "wait".to_owned(),
    };
    steps.into_iter().map(name).collect()
}

/// A call about which a manager was asked, and its decision.
fn decided(method: &str, line: &str, headers: &str) -> (Incoming, Vec<String>) {
    let mut incoming = Incoming::new(10);
    assert_eq!(named(incoming.receive(request(method), START)), ["ask"]);
    assert_eq!(named(incoming.receive(request(method), START)), ["wait"], "a retransmission");
    let decision = response("OPTIONS", line, headers);
    let step = incoming.decided(KEY, CallDecision::of(&decision), START);
    (incoming, named([step]))
}

#[test]
fn the_message_of_a_blocked_sender_is_not_delivered() {
    assert_eq!(decided("MESSAGE", "403 Forbidden", "").1, ["forbidden"]);
}

#[test]
fn the_decision_of_the_manager_is_the_answer_also_to_retransmissions() {
    for (line, headers, answer) in [
        ("302 Moved Temporarily", "Contact: <sip:200@lab.test>\r\n", "sip:200@lab.test"),
        ("480 Do not disturb: till 3", "", "Do not disturb: till 3"),
        ("200 OK", "", "deliver INVITE"),
        ("404 Not Found", "", "deliver INVITE"),
    ] {
        let (mut incoming, first) = decided("INVITE", line, headers);

        assert_eq!(first, [answer]);
        assert_eq!(named(incoming.receive(request("INVITE"), START)), [answer]);
        let ack = if answer.starts_with("deliver") { "deliver ACK" } else { "wait" };
        assert_eq!(named(incoming.receive(request("ACK"), START)), [ack]);
    }
}

#[test]
fn a_message_is_refused_or_delivered_but_not_forwarded() {
    let forward = decided("MESSAGE", "302 Moved Temporarily", "Contact: <sip:200@lab.test>\r\n").1;
    let refuse = decided("MESSAGE", "480 Do not disturb", "").1;

    assert_eq!((forward, refuse), (vec!["deliver MESSAGE".into()], vec!["Do not disturb".into()]));
}

#[test]
fn a_call_rings_without_a_decision_and_without_room() {
    let mut incoming = Incoming::new(1);
    incoming.receive(request("INVITE"), START);

    assert_eq!(
        named(incoming.receive(Request { key: Key(8), ..request("INVITE") }, START)),
        ["deliver INVITE"]
    );
    assert_eq!(incoming.take_refused(), 1);
    assert_eq!(incoming.poll_timeout(), Some(START + DECISION_TIMEOUT));
    assert_eq!(named(incoming.handle_timeout(START + DECISION_TIMEOUT)), ["deliver INVITE"]);
    let late = response("OPTIONS", "480 Do not disturb", "");
    assert_eq!(named([incoming.decided(KEY, CallDecision::of(&late), START + DECISION_TIMEOUT)]), ["wait"]);
}

#[test]
fn a_busy_phone_leads_elsewhere_unless_the_caller_has_hung_up() {
    let busy = response("INVITE", "486 Busy Here", "");
    for (hangs_up, expected) in [(false, vec!["sip:201@lab.test".to_owned()]), (true, vec![])] {
        let contact = "Contact: <sip:201@lab.test>;reason=user-busy\r\n";
        let (mut incoming, _) = decided("INVITE", "200 OK", contact);
        assert!(incoming.respond(KEY, &response("INVITE", "180 Ringing", ""), START).is_none());
        if hangs_up {
            assert_eq!(named(incoming.receive(request("CANCEL"), START)), ["deliver CANCEL"]);
        }

        for _ in 0..2 {
            assert_eq!(named(incoming.respond(KEY, &busy, START)), expected);
        }
    }
}

#[test]
fn an_unanswered_phone_stops_ringing_and_the_call_goes_elsewhere() {
    let contact = "Contact: <sip:202@lab.test>;reason=no-answer;after=20\r\n";
    let (mut incoming, first) = decided("INVITE", "200 OK", contact);
    let mut due = START + Duration::from_secs(20);

    assert_eq!((first, incoming.poll_timeout()), (vec!["deliver INVITE".into()], Some(due)));
    // The first CANCEL is lost.
    for _ in 0..2 {
        assert_eq!(named(incoming.handle_timeout(due)), ["cancel"]);
        due = incoming.poll_timeout().unwrap();
    }
    assert_eq!(named(incoming.respond(KEY, &response("CANCEL", "200 OK", ""), due)), ["wait"]);
    let stopped = response("INVITE", "487 Request Terminated", "");
    assert_eq!(named(incoming.respond(KEY, &stopped, due)), ["sip:202@lab.test"]);

    // So is the answer, until the upstream acknowledges it.
    assert_eq!(named(incoming.handle_timeout(incoming.poll_timeout().unwrap())), ["sip:202@lab.test"]);
    assert_eq!(named(incoming.respond(KEY, &stopped, due)), ["sip:202@lab.test"]);
    assert_eq!(named(incoming.receive(request("ACK"), due)), ["deliver ACK"]);
    assert!(incoming.handle_timeout(due + REPEATS).is_empty() && incoming.entries.is_empty());
}

#[test]
fn a_phone_that_is_gone_does_not_hold_a_call() {
    let contact = "Contact: <sip:202@lab.test>;reason=no-answer;after=20\r\n";
    let (mut incoming, _) = decided("INVITE", "200 OK", contact);
    let mut steps = Vec::new();
    while let Some(due) = incoming.poll_timeout() {
        steps.extend(named(incoming.handle_timeout(due)));
    }
    assert_eq!(steps[..5], ["cancel", "cancel", "cancel", "cancel", "sip:202@lab.test"]);

    let (mut closed, _) = decided("INVITE", "200 OK", contact);
    assert_eq!(named(closed.undeliverable(KEY, START)), ["sip:202@lab.test"]);
    let (mut other, _) = decided("INVITE", "200 OK", "");
    assert!(other.undeliverable(KEY, START).is_none());
    assert!(other.handle_timeout(START + REPEATS).is_empty() && other.entries.is_empty());
}

#[test]
fn a_caller_who_hangs_up_while_the_phone_is_stopped_is_not_sent_elsewhere() {
    let contact = "Contact: <sip:202@lab.test>;reason=no-answer;after=20\r\n";
    let (mut incoming, _) = decided("INVITE", "200 OK", contact);
    let due = incoming.poll_timeout().unwrap();
    incoming.handle_timeout(due);

    assert_eq!(named(incoming.receive(request("CANCEL"), due)), ["deliver CANCEL"]);

    assert!(incoming.respond(KEY, &response("CANCEL", "200 OK", ""), due).is_none());
    assert!(incoming.respond(KEY, &response("INVITE", "487 Request Terminated", ""), due).is_none());
}

#[test]
fn an_answered_call_stays() {
    let contact = "Contact: <sip:202@lab.test>;reason=no-answer;after=20\r\n";
    let (mut incoming, _) = decided("INVITE", "200 OK", contact);

    assert!(incoming.respond(KEY, &response("INVITE", "200 OK", ""), START).is_none());

    assert!(incoming.handle_timeout(START + LONGEST).is_empty() && incoming.entries.is_empty());
}

#[test]
fn a_call_cancelled_before_the_decision_reaches_the_phone_first() {
    let mut incoming = Incoming::new(1);
    incoming.receive(request("INVITE"), START);

    let steps = incoming.receive(request("CANCEL"), START);

    assert_eq!(named(steps), ["deliver INVITE", "deliver CANCEL"]);
}

#[test]
fn the_caller_is_the_one_whom_the_upstream_asserts() {
    assert_eq!(request("INVITE").caller_uri(), "sip:boss@lab.test");
    assert_eq!(Request { caller: Caller::Phone, ..request("INVITE") }.caller_uri(), "sip:100@pbx.test");
}

#[test]
fn no_rule_applies_to_a_call_that_replaces_another_or_to_the_callback_of_an_emergency_service() {
    let (replaces, callback) = ("Replaces: c0;to-tag=a;from-tag=b\r\n", "Priority: PSAP-callback\r\n");
    let first = |caller, headers| {
        named(Incoming::new(1).receive(Request { caller, ..request_with("INVITE", headers) }, START))
    };

    assert_eq!(first(Caller::Upstream(0), replaces), ["deliver INVITE"]);
    assert_eq!(first(Caller::Upstream(0), callback), ["deliver INVITE"]);
    assert_eq!(first(Caller::Upstream(0), "Priority: urgent\r\n"), ["ask"]);
    assert_eq!(first(Caller::Phone, callback), ["ask"], "any phone could claim it");
}

#[test]
fn a_call_that_was_forwarded_too_often_rings_or_is_refused() {
    for (line, expected) in [("302 Moved", "deliver INVITE"), ("480 Do not disturb", "Do not disturb")] {
        let (mut incoming, history) =
            (Incoming::new(1), CallHistory { visited: Vec::new(), is_exhausted: true });
        incoming.receive(Request { history, ..request("INVITE") }, START);

        let decision = CallDecision::of(&response("OPTIONS", line, "Contact: <sip:200@lab.test>\r\n"));

        assert_eq!(named([incoming.decided(KEY, decision, START)]), [expected]);
    }
}
