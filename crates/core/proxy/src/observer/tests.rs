use std::assert_matches;
use std::net::SocketAddr;

use sip::{MessageLimits, Transport};

use super::call::{ENDED, RINGING};
use super::*;

const ALICE: &str = "sip:alice@lab.test";
const MINUTE: Duration = Duration::from_secs(60);
/// The key of the INVITE and its responses.
const INVITE: Key = Key(1);
/// The key of any other request and its responses.
const OTHER: Key = Key(2);

/// A phone whose user is registered, and an observer.
struct Lab {
    observer: Observer,
    now: Instant,
}

fn phone() -> Flow {
    Flow { transport: Transport::Udp, listener: 0, remote: "192.0.2.7:5062".parse().unwrap(), connection: 0 }
}

fn parse(text: &str) -> Message {
    Message::parse(text.replace('\n', "\r\n").into_bytes().into(), &MessageLimits::default()).unwrap()
}

/// A message of a call. `from` and `to` are the tags of the parties.
fn message(start: &str, method: &str, from: &str, to: &str, more: &str) -> Message {
    let to = if to.is_empty() { String::new() } else { format!(";tag={to}") };
    parse(&format!(
        "{start}\nVia: SIP/2.0/UDP 192.0.2.7:5062;branch=z9hG4bK1\nFrom: <{ALICE}>;tag={from}\n\
         To: <sip:777@lab.test>{to}\nCall-ID: c\nCSeq: 2 {method}\n{more}Content-Length: 0\n\n"
    ))
}

fn response(status: u16, more: &str) -> Message {
    message(&format!("SIP/2.0 {status} x"), "INVITE", "ours", "theirs", more)
}

fn bye() -> Message {
    message("BYE sip:777@192.0.2.9 SIP/2.0", "BYE", "ours", "theirs", "")
}

impl Lab {
    fn new() -> Lab {
        let mut lab = Lab::restarted();
        lab.register(3_600);
        let invite = message("INVITE sip:777@lab.test SIP/2.0", "INVITE", "ours", "", "");
        lab.observer.request(INVITE, &invite, &phone(), true, lab.now);
        lab
    }

    /// Returns an observer that has seen no message.
    fn restarted() -> Lab {
        let limits =
            crate::ProxyLimits { observed_calls: 3, observed_phones: 3, ..crate::ProxyLimits::default() };
        let settings = ProxySettings { limits, max_call_duration: 120 * MINUTE, ..ProxySettings::default() };
        Lab { observer: Observer::new(&settings, 7), now: Instant(1_000) }
    }

    /// Registers alice's phone at the upstream, and returns the bindings that managers must learn.
    fn register(&mut self, expires: u32) -> Vec<Duration> {
        self.register_at(true, expires)
    }

    fn register_at(&mut self, upstream: bool, expires: u32) -> Vec<Duration> {
        self.ask_registrar(&phone(), 1, 200, upstream, expires);
        self.bindings()
    }

    fn ask_registrar(&mut self, flow: &Flow, cseq: u32, status: u16, upstream: bool, expires: u32) {
        let contact = "sip:a1@192.0.2.7:5062";
        let head = format!(
            "Via: SIP/2.0/UDP 192.0.2.7:5062\nFrom: <{ALICE}>;tag=r\nTo: <{ALICE}>;tag=s\nCall-ID: reg\nCSeq: {cseq} REGISTER\n"
        );
        let request = parse(&format!(
            "REGISTER sip:lab.test SIP/2.0\n{head}Contact: <{contact};ob>\nExpires: {expires}\nContent-Length: 0\n\n"
        ));
        let granted =
            if expires == 0 { String::new() } else { format!("Contact: <{contact}>;expires={expires}\n") };
        let answer = parse(&format!(
            "SIP/2.0 {status} x\n{head}Contact: <sip:other@192.0.2.8>;expires=60\n{granted}Content-Length: 0\n\n"
        ));
        self.observer.register(Key(7), &request, ([192, 0, 2, 7], 5060).into());
        self.observer.registered(Key(7), &answer, flow, upstream, self.now);
    }

    /// Returns the lifetimes in the reports about bindings. Confirms them.
    fn bindings(&mut self) -> Vec<Duration> {
        let reports: Vec<_> = std::iter::from_fn(|| self.observer.poll_report()).collect();
        reports
            .into_iter()
            .map(|ObserverReport { key, change, .. }| {
                self.observer.confirmed(key, self.now);
                let ObservedChange::Binding { expires, .. } = change else { panic!("{change:?}") };
                expires
            })
            .collect()
    }

    fn responds(&mut self, status: u16, by_phone: bool, more: &str) {
        self.observer.response(INVITE, &response(status, more), &phone(), by_phone, self.now);
    }

    /// Returns the next report about a call: its source and state. Confirms it.
    fn report(&mut self) -> Option<(String, String)> {
        let ObserverReport { key, user, change } = self.observer.poll_report()?;
        assert_eq!(user.uri(), ALICE);
        self.observer.confirmed(key, self.now);
        let ObservedChange::Call { source, document, .. } = change else { panic!("{change:?}") };
        let document = document.map(|document| String::from_utf8(document.to_vec()).unwrap());
        let state = document.as_deref().map_or("ended", |document| {
            let (_, state) = document.split_once("<state>").unwrap();
            state.split('<').next().unwrap()
        });
        let is_held = document.as_ref().is_some_and(|document| document.contains("pval=\"no\""));
        Some((source, if is_held { "held".to_owned() } else { state.to_owned() }))
    }

    /// The phone sends a request within the call, and the upstream answers it.
    fn within(&mut self, method: &str, status: u16, more: &str) {
        let request = message(&format!("{method} sip:777@192.0.2.9 SIP/2.0"), method, "ours", "theirs", "");
        let response = message(&format!("SIP/2.0 {status} x"), method, "ours", "theirs", more);
        self.observer.request(Key(3), &request, &phone(), true, self.now);
        if is_of_call(&response) {
            self.observer.response(Key(3), &response, &phone(), false, self.now);
        }
    }

    /// Returns the document and the lifetime in the next report about a call. Confirms it.
    fn document(&mut self) -> (String, Duration) {
        let ObserverReport { key, change, .. } = self.observer.poll_report().expect("a report");
        self.observer.confirmed(key, self.now);
        let ObservedChange::Call { document, expires, .. } = change else { panic!("{change:?}") };
        (String::from_utf8(document.unwrap_or_default().to_vec()).unwrap(), expires)
    }

    fn states(&mut self) -> Vec<String> {
        std::iter::from_fn(|| self.report()).map(|(_, state)| state).collect()
    }

    fn pass(&mut self, time: Duration) {
        self.now = self.now + time;
        self.observer.handle_timeout(self.now);
    }
}

#[test]
fn a_call_has_three_reports_and_retransmissions_none() {
    let mut lab = Lab::new();

    lab.responds(100, false, "");
    lab.responds(407, false, "");
    assert_eq!(lab.states(), [""; 0]);
    for _ in 0..3 {
        lab.responds(180, false, "");
    }
    assert_eq!(lab.states(), ["early"]);
    for _ in 0..3 {
        lab.responds(200, false, "");
    }
    assert_eq!(lab.states(), ["confirmed"]);
    for _ in 0..3 {
        lab.observer.request(OTHER, &bye(), &phone(), true, lab.now);
    }
    assert_eq!(lab.states(), ["ended"]);

    lab.pass(MINUTE);
    assert_eq!((lab.states(), lab.observer.calls()), (vec![], 0));
}

#[test]
fn a_refused_or_cancelled_call_ends() {
    let mut lab = Lab::new();

    lab.responds(180, true, "");
    lab.responds(487, true, "");

    // The first report was not confirmed when the call ended, so there is one more.
    assert_eq!(lab.states(), ["early", "ended"]);
}

#[test]
fn a_later_state_waits_for_the_confirmation_of_the_last_and_is_repeated_without_one() {
    let mut lab = Lab::new();
    lab.responds(180, false, "");
    let early = lab.observer.poll_report().unwrap();
    lab.responds(200, false, "");
    assert_eq!(lab.observer.poll_report(), None);

    lab.observer.failed(early.key, MINUTE, lab.now);
    assert_eq!(lab.observer.poll_report(), None);
    lab.pass(MINUTE);

    assert_eq!(lab.states(), ["confirmed"]);
}

#[test]
fn a_phone_that_holds_a_call_is_reported_when_the_other_party_has_accepted_it() {
    let mut lab = Lab::new();
    lab.responds(200, false, "");
    lab.states();
    let offer = |direction: &str| {
        let body = format!("v=0\r\nm=audio 4000 RTP/AVP 0\r\na={direction}\r\n");
        let text = format!(
            "INVITE sip:777@192.0.2.9 SIP/2.0\r\nVia: SIP/2.0/UDP 192.0.2.7:5062\r\nFrom: <{ALICE}>;tag=ours\r\n\
             To: <sip:777@lab.test>;tag=theirs\r\nCall-ID: c\r\nCSeq: 3 INVITE\r\nContent-Type: application/sdp\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        Message::parse(text.into_bytes().into(), &MessageLimits::default()).unwrap()
    };

    for (direction, status, states) in
        [("sendonly", 488, &[][..]), ("sendonly", 200, &["held"]), ("sendrecv", 200, &["confirmed"])]
    {
        lab.observer.request(OTHER, &offer(direction), &phone(), true, lab.now);
        lab.observer.response(OTHER, &response(status, ""), &phone(), false, lab.now);
        // A refresh without an offer changes nothing.
        lab.within("INVITE", 200, "");
        assert_eq!(lab.states(), states);
    }
}

#[test]
fn a_call_without_a_refresh_is_left_to_the_expiry_of_the_managers() {
    for (status, lasts) in [(200, 120 * MINUTE), (180, RINGING)] {
        let mut lab = Lab::new();
        lab.responds(status, false, "");
        lab.states();

        lab.pass(lasts - Duration::from_millis(1));
        assert_eq!(lab.observer.calls(), 1);
        lab.pass(Duration::from_millis(1));

        assert_eq!((lab.states(), lab.observer.calls()), (vec![], 0), "{status}");
    }
}

#[test]
fn a_call_with_a_session_timer_lasts_from_refresh_to_refresh() {
    // The largest number must not overflow.
    for (timer, lasts) in [("1800", 30 * MINUTE), ("4294967295", 120 * MINUTE)] {
        let (mut lab, header) = (Lab::new(), format!("Session-Expires: {timer};refresher=uac\n"));
        lab.register(7 * 86_400);
        lab.responds(200, false, &header);
        assert_eq!(lab.document().1, lasts + ENDED);

        for method in ["UPDATE", "INVITE"].repeat(6) {
            lab.pass(lasts / 2);
            lab.within(method, 200, &header);
            assert_eq!(lab.document().1, lasts + ENDED);
        }
        lab.pass(lasts + ENDED);

        // The refreshes may pass another dispatcher by now.
        assert_eq!((lab.states(), lab.observer.calls()), (vec![], 0), "{timer}");
    }
}

#[test]
fn a_refresh_of_an_unknown_phone_prolongs_a_call_and_begins_none() {
    for (mut lab, state) in [(Lab::new(), "state=\"full\""), (Lab::restarted(), "state=\"partial\"")] {
        lab.within("UPDATE", 200, "Session-Expires: 1800\n");

        let (document, expires) = lab.document();

        assert!(document.contains(state) && document.contains("confirmed"), "{document}");
        assert_eq!(expires, 30 * MINUTE + ENDED);
    }
}

#[test]
fn a_481_within_a_call_ends_it() {
    for (method, status, ends) in [
        ("INVITE", 481, true),
        ("UPDATE", 481, true),
        ("INFO", 481, true),
        ("OPTIONS", 481, true),
        ("NOTIFY", 481, false),
        ("INVITE", 491, false),
    ] {
        let mut lab = Lab::new();
        lab.responds(200, false, "");
        lab.states();

        lab.within(method, status, "");

        assert_eq!(lab.states() == ["ended"], ends, "{method} {status}");
    }
}

#[test]
fn a_481_to_the_request_of_another_phone_ends_no_call() {
    let mut lab = Lab::new();
    lab.responds(200, false, "");
    lab.states();
    let stranger = Flow { remote: "192.0.2.99:5060".parse().unwrap(), ..phone() };

    let refused = message("SIP/2.0 481 x", "INFO", "ours", "theirs", "");
    lab.observer.response(OTHER, &refused, &stranger, false, lab.now);

    assert_eq!(lab.states(), [""; 0]);
}

#[test]
fn a_bye_in_one_early_dialog_ends_a_call_only_with_the_last_one() {
    for (ended, states) in [(&["fork"][..], &[][..]), (&["fork", "theirs"], &["ended"])] {
        let mut lab = Lab::new();
        lab.responds(180, false, "");
        let other = message("SIP/2.0 180 x", "INVITE", "ours", "fork", "");
        lab.observer.response(INVITE, &other, &phone(), false, lab.now);
        lab.states();

        for tag in ended {
            let bye = message("BYE sip:777@192.0.2.9 SIP/2.0", "BYE", "ours", tag, "");
            lab.observer.request(OTHER, &bye, &phone(), true, lab.now);
            lab.observer.response(
                OTHER,
                &message("SIP/2.0 200 x", "BYE", "ours", tag, ""),
                &phone(),
                false,
                lab.now,
            );
        }
        lab.pass(MINUTE);

        assert_eq!(lab.states(), states);
    }
}

#[test]
fn the_name_of_the_other_party_is_reported() {
    for (name, identity) in [
        (r#""Front \"Door\" <1>" "#, "<identity display=\"Front &quot;Door&quot; &lt;1"),
        ("Front Door ", "<identity display=\"Front Door\">"),
        ("", "<identity>sip:777"),
    ] {
        let mut lab = Lab::new();
        let ringing =
            String::from_utf8_lossy(response(180, "").bytes()).replace("To: ", &format!("To: {name}"));

        lab.observer.response(INVITE, &parse(&ringing.replace('\r', "")), &phone(), false, lab.now);

        let (document, _) = lab.document();
        assert!(document.contains(identity), "{document}");
    }
}

#[test]
fn only_the_response_to_the_invite_answers_or_refuses_a_call() {
    let mut lab = Lab::new();
    lab.responds(180, false, "");
    lab.states();

    for status in ["200", "500"] {
        let update =
            message(&format!("SIP/2.0 {status} x"), "UPDATE", "ours", "theirs", "Session-Expires: 90\n");
        lab.observer.response(OTHER, &update, &phone(), false, lab.now);
    }
    assert_eq!(lab.states(), [""; 0]);
    lab.responds(200, false, "");
    assert_eq!(lab.states(), ["confirmed"]);
    lab.responds(180, false, "");
    lab.pass(RINGING);

    assert_eq!((lab.states(), lab.observer.calls()), (vec![], 1));
}

#[test]
fn a_phone_that_rings_for_long_is_reported_again() {
    let mut lab = Lab::new();
    let mut reported = Vec::new();

    for minute in 0..5 {
        lab.responds(182, false, "");
        reported.extend(lab.states().iter().map(|_| minute));
        lab.pass(MINUTE);
    }

    assert_eq!(reported, [0, 2, 4]);
}

#[test]
fn other_phones_and_surplus_forks_do_not_end_a_call() {
    let mut lab = Lab::new();
    lab.responds(200, false, "");
    lab.states();
    let stranger = Flow { remote: "192.0.2.99:5060".parse().unwrap(), ..phone() };
    let surplus = message("BYE sip:777@192.0.2.9 SIP/2.0", "BYE", "ours", "fork", "");

    lab.observer.request(OTHER, &bye(), &stranger, true, lab.now);
    lab.observer.request(OTHER, &surplus, &phone(), true, lab.now);
    assert_eq!(lab.states(), [""; 0]);
    lab.observer.request(OTHER, &bye(), &phone(), true, lab.now);

    assert_eq!(lab.states(), ["ended"]);
}

#[test]
fn the_end_of_a_call_is_reported_until_a_manager_has_recorded_it() {
    let mut lab = Lab::new();
    lab.responds(200, false, "");
    lab.states();
    lab.observer.request(OTHER, &bye(), &phone(), true, lab.now);

    for _ in 0..10 {
        let report = lab.observer.poll_report().expect("a report");
        lab.observer.failed(report.key, Duration::from_secs(2), lab.now);
        lab.pass(MINUTE);
    }

    assert_eq!(lab.states(), ["ended"]);
    lab.pass(MINUTE);
    assert_eq!((lab.observer.calls(), lab.observer.sent.len()), (0, 0));
}

#[test]
fn a_phone_that_is_sent_elsewhere_may_call_again_in_the_same_dialog() {
    for (again, states) in [(true, vec![]), (false, vec!["ended".to_owned()])] {
        let mut lab = Lab::new();
        lab.responds(180, false, "");
        lab.states();
        lab.responds(302, false, "");
        if again {
            lab.responds(180, false, "");
        }

        lab.pass(MINUTE);

        assert_eq!(lab.states(), states);
    }
}

#[test]
fn a_call_that_began_before_a_restart_ends_with_the_response_to_its_bye() {
    let mut lab = Lab::restarted();
    lab.observer.request(OTHER, &bye(), &phone(), true, lab.now);
    let answer = |status| message(&format!("SIP/2.0 {status} x"), "BYE", "ours", "theirs", "");
    lab.observer.response(OTHER, &answer(481), &phone(), false, lab.now);
    assert!(lab.states().is_empty(), "there is no such call");

    lab.observer.response(OTHER, &answer(200), &phone(), false, lab.now);

    assert_eq!(lab.states(), ["ended"]);
}

#[test]
fn a_call_that_rang_before_a_restart_follows_its_final_response() {
    for (status, minutes, expected) in
        [(200, 0, &["confirmed"][..]), (487, 0, &["ended"]), (401, 0, &[]), (487, 4, &[])]
    {
        let mut lab = Lab::restarted();
        lab.now = lab.now + minutes * MINUTE;

        lab.observer.response(INVITE, &response(status, ""), &phone(), false, lab.now);

        assert_eq!(lab.states(), expected, "{status}");
    }
}

#[test]
fn after_a_restart_the_token_in_to_says_whose_call_has_ended() {
    let mut lab = Lab::restarted();
    let bye = parse(
        "BYE sip:104@192.0.2.30 SIP/2.0\nVia: SIP/2.0/UDP 192.0.2.9;branch=z9hG4bK1\nFrom: <sip:777@lab.test>;tag=theirs\n\
         To: <sip:104@192.0.2.10;vedette=MTA0QGFjbWUuZXhhbXBsZSAxOTIuMC4yLjMwOjQzOTY5IHVkcA>;tag=ours\nCall-ID: c\nCSeq: 2 BYE\n\n",
    );

    lab.observer.request(OTHER, &bye, &phone(), false, lab.now);

    assert_eq!(lab.observer.poll_report().unwrap().user.as_str(), "104@acme.example");
}

#[test]
fn a_bye_for_a_phone_behind_a_proxy_does_not_count_for_the_only_user_who_has_registered_here() {
    let mut lab = Lab::restarted();
    let head = format!(
        "From: <{ALICE}>;tag=r\nTo: <{ALICE}>\nCall-ID: reg\nCSeq: 1 REGISTER\nContact: <sip:a@192.0.2.30>;expires=60\n"
    );
    let vias = "Via: SIP/2.0/UDP 192.0.2.7:5062\nVia: SIP/2.0/UDP 192.0.2.30\n";
    lab.observer.register(
        OTHER,
        &parse(&format!("REGISTER sip:lab.test SIP/2.0\n{vias}{head}\n")),
        phone().remote,
    );
    lab.observer.registered(
        OTHER,
        &parse(&format!("SIP/2.0 200 OK\n{vias}{head}\n")),
        &phone(),
        true,
        lab.now,
    );
    assert_eq!(lab.bindings().len(), 1);

    lab.observer.request(OTHER, &bye(), &phone(), false, lab.now);

    assert_eq!(lab.observer.poll_report().unwrap().user.as_str(), "777@lab.test");
}

#[test]
fn after_a_restart_the_token_in_from_says_whose_bye_was_confirmed() {
    let mut lab = Lab::restarted();
    let confirmation = parse(
        "SIP/2.0 200 OK\nVia: SIP/2.0/UDP 192.0.2.30;branch=z9hG4bK1\nTo: <sip:777@lab.test>;tag=theirs\n\
         From: <sip:104@192.0.2.10;vedette=MTA0QGFjbWUuZXhhbXBsZSAxOTIuMC4yLjMwOjQzOTY5IHVkcA>;tag=ours\nCall-ID: c\nCSeq: 2 BYE\n\n",
    );

    lab.observer.response(OTHER, &confirmation, &phone(), false, lab.now);

    assert_eq!(lab.observer.poll_report().unwrap().user.as_str(), "104@acme.example");
}

#[test]
fn after_a_restart_only_the_upstream_says_whose_call_has_ended() {
    let mut lab = Lab::restarted();
    let to_phone = |start: &str| {
        parse(&format!(
            "{start}\nVia: SIP/2.0/UDP 192.0.2.9;branch=z9hG4bK1\nFrom: <sip:777@lab.test>;tag=theirs\n\
             To: <{ALICE}>;tag=ours\nCall-ID: c\nCSeq: 2 BYE\nContent-Length: 0\n\n"
        ))
    };

    lab.observer.response(OTHER, &to_phone("SIP/2.0 200 OK"), &phone(), true, lab.now);
    assert!(lab.states().is_empty(), "any phone could have written this");
    lab.observer.request(OTHER, &to_phone("BYE sip:alice@192.0.2.7 SIP/2.0"), &phone(), false, lab.now);

    assert_eq!(lab.states(), ["ended"]);
}

#[test]
fn a_cancelled_call_ends_although_the_phone_is_gone() {
    let mut lab = Lab::new();
    lab.responds(180, false, "");
    assert_eq!(lab.states(), ["early"]);

    let cancel = message("CANCEL sip:777@lab.test SIP/2.0", "CANCEL", "theirs", "", "");
    lab.observer.request(OTHER, &cancel, &phone(), false, lab.now);
    lab.pass(Duration::from_secs(4));
    assert!(lab.states().is_empty(), "another phone of the group no longer rings");

    let ended_connection = Flow { connection: 7, ..phone() };
    lab.observer.request(INVITE, &cancel, &ended_connection, false, lab.now);
    lab.pass(Duration::from_secs(4));

    assert_eq!(lab.states(), ["ended"]);
}

#[test]
fn a_phone_may_send_each_message_from_another_port() {
    let mut lab = Lab::restarted();
    let from_port = |port| Flow { remote: SocketAddr::new(phone().remote.ip(), port), ..phone() };
    let route = "Route: <sip:token@192.0.2.1;lr;aor=YWxpY2VAbGFiLnRlc3Q>\n";
    let invite = message("INVITE sip:alice@192.0.2.7 SIP/2.0", "INVITE", "theirs", "", route);

    lab.observer.request(INVITE, &invite, &phone(), false, lab.now);
    for (port, status) in [(50_001, 180), (50_002, 200)] {
        let response = message(&format!("SIP/2.0 {status} x"), "INVITE", "theirs", "ours", "");
        lab.observer.response(INVITE, &response, &from_port(port), true, lab.now);
    }
    assert_eq!(lab.states(), ["early", "confirmed"]);

    lab.observer.request(OTHER, &bye(), &from_port(50_003), true, lab.now);
    let answer = message("SIP/2.0 200 x", "BYE", "ours", "theirs", "");
    lab.observer.response(OTHER, &answer, &from_port(50_003), false, lab.now);

    assert_eq!(lab.states(), ["ended"]);
}

#[test]
fn the_final_response_ends_all_that_rings_behind_a_proxy() {
    let route = "Route: <sip:token@192.0.2.1;lr;aor=YWxpY2VAbGFiLnRlc3Q>\n";
    let invite = message("INVITE sip:alice@192.0.2.7 SIP/2.0", "INVITE", "theirs", "", route);
    for (status, tag, states) in
        [(480, "", "ended"), (408, "proxy", "ended"), (200, "second", "ended confirmed")]
    {
        let mut lab = Lab::restarted();
        lab.observer.request(INVITE, &invite, &phone(), false, lab.now);
        let mut responds = |status, tag: &str| {
            let response = message(&format!("SIP/2.0 {status} x"), "INVITE", "theirs", tag, "");
            lab.observer.response(INVITE, &response, &phone(), true, lab.now);
            lab.states().join(" ")
        };
        assert_eq!(responds(180, "first"), "early");

        assert_eq!(responds(status, tag), states, "{status}");
    }
}

#[test]
fn two_users_of_one_phone_call_each_other_through_a_proxy() {
    let mut lab = Lab::new();
    let route = "Route: <sip:token@192.0.2.1;lr;aor=Ym9iQGxhYi50ZXN0>\n";
    let invite = message("INVITE sip:bob@192.0.2.7:5062 SIP/2.0", "INVITE", "ours", "", route);
    lab.observer.request(OTHER, &invite, &phone(), false, lab.now);

    lab.observer.response(OTHER, &response(180, ""), &phone(), true, lab.now);
    lab.observer.response(INVITE, &response(180, ""), &phone(), false, lab.now);

    let users = std::iter::from_fn(|| lab.observer.poll_report()).map(|report| report.user.uri());
    assert_eq!(users.collect::<Vec<_>>(), ["sip:bob@lab.test", ALICE]);
}

#[test]
fn a_flow_has_a_call_from_its_ringing_until_its_end() {
    let mut lab = Lab::new();

    lab.responds(180, false, "");
    assert!(lab.observer.has_call(&phone()));
    assert!(!lab.observer.has_call(&Flow { connection: 1, ..phone() }));

    lab.responds(486, false, "");
    assert!(!lab.observer.has_call(&phone()));
}

#[test]
fn a_call_has_the_connection_of_its_proxy_that_carries_it() {
    let replacement = Flow { connection: 8, ..phone() };
    let (mut older, mut newer) = (Lab::new(), Lab::new());
    let invite = message("INVITE sip:a1@192.0.2.7:5062 SIP/2.0", "INVITE", "theirs", "", "");
    let answer = message("SIP/2.0 200 x", "INVITE", "theirs", "ours", "");

    older.responds(200, false, "");
    older.observer.move_call(answer.call_id(), phone().remote, &replacement);
    newer.observer.request(OTHER, &invite, &phone(), false, newer.now);
    newer.observer.response(OTHER, &answer, &replacement, true, newer.now);

    assert_eq!(older.observer.connections_in_calls(), [8].into());
    assert_eq!(newer.observer.connections_in_calls(), [8].into());
}

#[test]
fn another_dispatcher_recognises_the_call() {
    let (mut first, mut second) = (Lab::new(), Lab::new());
    first.responds(200, false, "");
    let (source, _) = first.report().unwrap();

    second.observer.request(OTHER, &bye(), &phone(), true, second.now);

    assert_eq!(second.report(), Some((source, "ended".into())));
}

#[test]
fn after_a_restart_the_path_and_accepted_credentials_name_the_user() {
    let credentials = |name| {
        format!(
            "Authorization: Digest username=\"{name}\", realm=\"r\", nonce=\"n\", uri=\"u\", response=\"0\"\n"
        )
    };
    for (header, by_phone, is_named) in [
        (credentials("alice"), true, true),
        (credentials("eve"), true, false),
        (String::new(), true, false),
        ("Route: <sip:token@192.0.2.1;lr;aor=YWxpY2VAbGFiLnRlc3Q>\n".into(), false, true),
        ("Route: <sip:token@192.0.2.1;lr>\n".into(), false, false),
    ] {
        let mut lab = Lab::restarted();
        let invite = message("INVITE sip:777@lab.test SIP/2.0", "INVITE", "ours", "", &header);

        lab.observer.request(INVITE, &invite, &phone(), by_phone, lab.now);
        lab.responds(180, !by_phone, "");

        assert_eq!(!lab.states().is_empty(), is_named, "{header}");
    }
}

#[test]
fn a_call_that_has_ended_at_another_dispatcher_is_not_reported_again() {
    let mut lab = Lab::new();
    lab.responds(200, false, "");
    let report = lab.observer.poll_report().unwrap();

    lab.observer.refuted(report.key, lab.now);
    lab.pass(ENDED);

    assert_eq!((lab.states(), lab.observer.calls()), (vec![], 0));
}

#[test]
fn calls_of_unknown_phones_are_not_reported_and_their_number_is_limited() {
    let mut lab = Lab::new();
    let stranger = Flow { remote: "192.0.2.99:5060".parse().unwrap(), ..phone() };
    lab.observer.response(OTHER, &response(180, ""), &stranger, false, lab.now);
    assert_eq!(lab.observer.calls(), 0);

    for tag in ["a", "b", "c", "d", "e"] {
        let ringing = message("SIP/2.0 180 x", "INVITE", tag, "theirs", "");
        lab.observer.response(INVITE, &ringing, &phone(), false, lab.now);
    }

    assert_eq!((lab.observer.calls(), lab.observer.take_refused()), (3, 2));
}

#[test]
fn a_phone_that_removes_all_its_contacts_is_reported() {
    let mut lab = Lab::new();
    let head = format!("From: <{ALICE}>;tag=r\nTo: <{ALICE}>;tag=s\nCall-ID: reg\nCSeq: 2 REGISTER\n");
    let request =
        parse(&format!("REGISTER sip:lab.test SIP/2.0\n{head}Contact: *\nExpires: 0\nContent-Length: 0\n\n"));
    let answer = parse(&format!("SIP/2.0 200 OK\n{head}Content-Length: 0\n\n"));

    lab.observer.register(Key(8), &request, ([192, 0, 2, 7], 5060).into());
    lab.observer.registered(Key(8), &answer, &phone(), true, lab.now);

    let ObserverReport { key, change, .. } = lab.observer.poll_report().unwrap();
    lab.observer.confirmed(key, lab.now);
    assert_matches!(change, ObservedChange::Binding { contact, .. } if contact == "*");
    assert_eq!(lab.observer.poll_timeout(), None);
}

#[test]
fn bindings_that_managers_keep_are_not_reported_to_them() {
    let mut lab = Lab::restarted();

    assert_eq!(lab.register_at(false, 60), [Duration::ZERO; 0]);
    lab.pass(2 * MINUTE);

    assert_eq!(lab.observer.poll_report(), None);
}

#[test]
fn a_binding_of_the_upstream_is_reported_rarely_and_its_end_at_once() {
    let mut lab = Lab::new();
    assert_eq!(lab.register(0), [Duration::ZERO]);

    let mut reports = 0;
    for _ in 0..30 {
        lab.pass(MINUTE / 2);
        reports += lab.register(60).len();
    }
    assert_eq!(reports, 2);

    lab.pass(2 * MINUTE);
    let expired = lab.observer.poll_report().map(|report| report.change);
    assert_matches!(expired, Some(ObservedChange::Binding { expires: Duration::ZERO, .. }));
}

#[test]
fn a_log_out_is_reported_from_any_port_and_until_a_manager_has_recorded_it() {
    let moved = Flow { remote: "192.0.2.7:40000".parse().unwrap(), ..phone() };
    for mut lab in [Lab::new(), Lab::restarted()] {
        lab.ask_registrar(&moved, 2, 200, true, 0);
        let report = lab.observer.poll_report().expect("a report");
        lab.observer.failed(report.key, Duration::from_secs(2), lab.now);

        lab.pass(Duration::from_secs(2));

        assert_eq!(lab.bindings(), [Duration::ZERO]);
        lab.pass(MINUTE);
        assert_eq!(lab.bindings(), []);
    }
}

#[test]
fn a_removal_is_not_repeated_after_the_phone_has_registered_again() {
    let mut lab = Lab::new();
    lab.ask_registrar(&phone(), 2, 200, true, 0);
    lab.observer.poll_report().expect("a report");

    assert_eq!(lab.register(3_600).len(), 1);
    lab.pass(MINUTE);

    assert_eq!(lab.bindings(), []);
}

#[test]
fn a_binding_is_reported_again_if_the_phone_has_sent_a_request_elsewhere() {
    let mut lab = Lab::new();

    lab.ask_registrar(&phone(), 2, 401, true, 3_600);
    lab.ask_registrar(&phone(), 3, 200, true, 3_600);
    assert_eq!(lab.bindings(), []);
    lab.ask_registrar(&phone(), 5, 200, true, 3_600);

    assert_eq!(lab.bindings().len(), 1);
}
