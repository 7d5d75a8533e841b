//! Lamps: the event package `dialog` (RFC 4235), and how it agrees with `presence`.

use sip::digest::Algorithm;
use sip::{Message, Name};

use super::phone::{
    OPEN, PHONE, PRESENCE, authorization, body, header, nonce, notify, publish, statuses, subscribe, text,
    to_tag,
};
use super::server::{SECRET, Server, udp};

const LAMP: &str = "Event: dialog\nAccept: application/dialog-info+xml\nExpires: 600\n";

/// A PUBLISH of a PBX for alice, with one dialog in this state.
fn call(cseq: u32, more: &str, state: &str) -> String {
    let document = format!(
        "<?xml version=\"1.0\"?><dialog-info xmlns=\"urn:ietf:params:xml:ns:dialog-info\" version=\"{cseq}\" \
         state=\"full\" entity=\"sip:alice@lab.test\"><dialog id=\"c1\" call-id=\"c1\" local-tag=\"ours\" \
         remote-tag=\"theirs\" direction=\"recipient\"><state>{state}</state></dialog></dialog-info>"
    );
    let request = publish(cseq, &format!("Event: dialog\nExpires: 600\n{more}"), &document);
    request
        .replace("application/pidf+xml", "application/dialog-info+xml")
        .replace("Call-ID: publish", "Call-ID: pbx")
}

/// Answers the NOTIFY to the lamp among these messages, and returns it.
fn lamp(server: &mut Server, sent: &[Message]) -> Message {
    let mut lamps =
        sent.iter().filter(|sent| sent.is_request() && header(sent, Name::Event).starts_with("dialog"));
    let notify = lamps.next().unwrap_or_else(|| panic!("no NOTIFY among {sent:?}")).clone();
    server.receive_response(&udp(PHONE), &notify, 200);
    notify
}

fn version(notify: &Message) -> u32 {
    let body = body(notify);
    let (_, version) = body.split_once("dialog-info\" version=\"").unwrap();
    version.split('"').next().unwrap().parse().unwrap()
}

#[test]
fn a_lamp_gets_full_state_with_rising_versions_and_a_call_that_can_be_picked_up() {
    let mut server = Server::open();
    let subscribed = server.receive(&udp(PHONE), &subscribe(1, "", LAMP));
    assert_eq!(statuses(&subscribed), [200]);
    let idle = lamp(&mut server, &subscribed);
    assert!(
        body(&idle).contains("<dialog id=\"call\"><state>terminated</state></dialog>"),
        "{}",
        text(&idle)
    );
    assert!(body(&idle).contains("state=\"full\" entity=\"sip:alice@lab.test\""));

    let published = server.receive(&udp(PHONE), &call(1, "", "early"));
    let etag = header(&published[0], Name::SipEtag).to_owned();
    let ringing = lamp(&mut server, &published);
    let expected = "<dialog id=\"call\" call-id=\"c1\" local-tag=\"ours\" remote-tag=\"theirs\" direction=\"recipient\">\
                    <state>early</state>";
    assert!(body(&ringing).contains(expected), "{}", text(&ringing));

    let answered = server.receive(&udp(PHONE), &call(2, &format!("SIP-If-Match: {etag}\n"), "confirmed"));
    let talking = lamp(&mut server, &answered);
    assert!(body(&talking).contains("<state>confirmed</state>") && !body(&talking).contains("call-id"));
    assert!(version(&idle) < version(&ringing) && version(&ringing) < version(&talking));
}

#[test]
fn a_pbx_publishes_the_calls_of_its_domain_and_no_other_account_does() {
    for (user, status) in [("pbx", 200), ("bob", 403)] {
        let (mut server, uri) = (Server::with_digest(), "sip:alice@lab.test");
        let challenged = server.answer_to(&udp(PHONE), &call(1, "", "early"));
        let nonce = nonce(&challenged, Algorithm::Sha256);
        let credentials = authorization(&nonce, Algorithm::Sha256, user, "PUBLISH", uri);
        let answer = server.answer_to(&udp(PHONE), &call(2, &credentials, "early"));
        assert_eq!(answer.status(), Some(status), "{user}");
    }
}

#[test]
fn only_a_dispatcher_of_the_cluster_reports_a_call() {
    let report = |cseq: u32, expires: u32, state: &str| {
        let call = call(cseq, "", state).replace("Expires: 600", &format!("Expires: {expires}"));
        let (head, body) = call.split_once("\n\n").unwrap();
        format!("{head}\n\n{}", if expires == 0 { "" } else { body })
    };
    let mut server = Server::with_digest();
    let forged = server.receive_report(&report(1, 60, "early"), "another secret of the lab");
    assert!(statuses(&forged)[0] >= 400, "{forged:?}");

    let mut server = Server::open();
    let subscribed = server.receive(&udp(PHONE), &subscribe(1, "", LAMP));
    lamp(&mut server, &subscribed);
    for (cseq, expires, state) in [(1, 60, "early"), (2, 60, "confirmed"), (3, 0, "terminated")] {
        let reported = server.receive_report(&report(cseq, expires, state), SECRET);
        assert_eq!(statuses(&reported), [200]);
        let shown = lamp(&mut server, &reported);
        assert!(body(&shown).contains(&format!("<state>{state}</state>")), "{}", text(&shown));
    }
}

#[test]
fn the_end_of_a_call_may_be_published_for_less_than_the_minimum() {
    let mut server = Server::open();

    let published =
        server.receive(&udp(PHONE), &call(1, "", "terminated").replace("Expires: 600", "Expires: 10"));

    assert_eq!(statuses(&published), [200]);
}

#[test]
fn a_call_ends_with_a_terminated_dialog_that_has_expires_0_and_no_entity_tag() {
    let mut server = Server::open();
    server.exchange(&subscribe(1, "", LAMP));
    server.exchange(&call(1, "", "early"));
    let end = call(2, "", "terminated").replace("Expires: 600", "Expires: 0");

    let ended = server.receive(&udp(PHONE), &end.replace("Call-ID: pbx", "Call-ID: end"));

    assert_eq!((ended[0].status(), header(&ended[0], Name::Expires)), (Some(200), "0"));
    assert!(body(&lamp(&mut server, &ended)).contains("<state>terminated</state>"));
    assert!(server.advance(60_000).is_empty(), "the call does not ring again");
}

#[test]
fn expires_0_without_an_entity_tag_neither_ends_another_call_nor_shows_a_live_one() {
    let mut server = Server::open();
    server.exchange(&subscribe(1, "", LAMP));
    server.exchange(&call(1, "", "early"));

    for request in [call(2, "", "terminated").replace("c1", "c2"), call(3, "", "confirmed")] {
        let (_, notifies) = server.exchange(&request.replace("Expires: 600", "Expires: 0"));

        assert!(notifies.is_empty(), "{notifies:?}");
    }
}

#[test]
fn a_call_that_is_published_twice_ends_with_the_second_publication() {
    let mut server = Server::open();
    let subscribed = server.receive(&udp(PHONE), &subscribe(1, "", LAMP));
    lamp(&mut server, &subscribed);
    let anew = |state| call(1, "", state).replace("Call-ID: pbx", &format!("Call-ID: {state}"));
    let first = server.receive(&udp(PHONE), &anew("trying"));
    lamp(&mut server, &first);

    let second = server.receive(&udp(PHONE), &anew("early"));
    let etag = header(&second[0], Name::SipEtag).to_owned();
    let ended =
        call(2, &format!("SIP-If-Match: {etag}\n"), "terminated").replace("Expires: 600", "Expires: 10");
    let ended = server.receive(&udp(PHONE), &ended);
    lamp(&mut server, &ended);
    let later = server.advance(11_000);

    let shows = later.iter().filter(|sent| sent.is_request()).map(body).collect::<String>();
    assert!(!shows.contains("early"), "{shows}");
}

#[test]
fn a_call_shows_in_presence_too() {
    let mut server = Server::open();
    let subscribed = server.receive(&udp(PHONE), &subscribe(1, "", PRESENCE));
    server.receive_response(&udp(PHONE), &subscribed[1], 200);

    let published = server.receive(&udp(PHONE), &call(1, "", "confirmed"));

    let notify = notify(&published);
    assert!(body(notify).contains("<rpid:on-the-phone/>"), "{}", text(notify));
}

#[test]
fn a_change_that_a_lamp_does_not_show_sends_no_notify() {
    let mut server = Server::open();
    let subscribed = server.receive(&udp(PHONE), &subscribe(1, "", LAMP));
    lamp(&mut server, &subscribed);

    let published = server.receive(&udp(PHONE), &publish(1, "Event: presence\nExpires: 60\n", OPEN));
    assert_eq!((statuses(&published), published.len()), (vec![200], 1));

    // A refresh is always answered by a NOTIFY (RFC 6665 section 4.2.1.2).
    let refreshed = server.receive(&udp(PHONE), &subscribe(2, &to_tag(&subscribed[0]), LAMP));
    lamp(&mut server, &refreshed);
}

#[test]
fn a_change_that_a_lamp_does_not_show_delays_no_call_at_a_limited_rate() {
    let mut server = Server::open();
    let limited = LAMP.replace("dialog\n", "dialog;max-rate=0.1\n");
    let subscribed = server.receive(&udp(PHONE), &subscribe(1, "", &limited));
    lamp(&mut server, &subscribed);
    server.advance(11_000);

    let hidden = server.receive(&udp(PHONE), &publish(1, "Event: presence\nExpires: 60\n", OPEN));
    assert_eq!(hidden.len(), 1);
    let ringing = server.receive(&udp(PHONE), &call(1, "", "early"));

    assert!(body(&lamp(&mut server, &ringing)).contains("<state>early</state>"));
}

#[test]
fn a_mailbox_is_watched_by_its_owner_only_and_its_notify_has_a_body() {
    let mailbox = "Event: message-summary\nExpires: 600\n";
    let (mut closed, uri) = (Server::with_digest(), "sip:alice@lab.test");
    let challenged = closed.answer_to(&udp(PHONE), &subscribe(1, "", mailbox));
    let nonce = nonce(&challenged, Algorithm::Sha256);
    let credentials = authorization(&nonce, Algorithm::Sha256, "bob", "SUBSCRIBE", uri);
    let of_bob = closed.answer_to(&udp(PHONE), &subscribe(2, "", &format!("{mailbox}{credentials}")));
    assert_eq!(of_bob.status(), Some(403));

    let mut server = Server::open();
    let own = subscribe(1, "", mailbox).replace("From: <sip:bob@", "From: <sip:alice@");

    let subscribed = server.receive(&udp(PHONE), &own);

    assert_eq!(statuses(&subscribed), [200]);
    assert_eq!(header(&subscribed[1], Name::ContentType), "application/simple-message-summary");
    assert_eq!(body(&subscribed[1]), "Messages-Waiting: no\r\n");
    server.receive_response(&udp(PHONE), &subscribed[1], 200);

    let waiting = publish(1, "Event: message-summary\nExpires: 600\n", "Messages-Waiting: yes\r\n");
    let waiting = waiting.replace("application/pidf+xml", "application/simple-message-summary");
    let published = server.receive(&udp(PHONE), &waiting);
    assert_eq!(body(&published[1]), "Messages-Waiting: yes\r\n");
}

#[test]
fn the_do_not_disturb_key_of_a_phone_sets_the_status_and_follows_it() {
    let mut server = Server::open();
    let watched = server.receive(&udp(PHONE), &subscribe(1, "", PRESENCE));
    server.receive_response(&udp(PHONE), &watched[1], 200);
    let pressed = |cseq: u32, to_tag: &str, on: bool| {
        let body = format!(
            "<SetDoNotDisturb xmlns=\"http://www.ecma-international.org/standards/ecma-323/csta/ed3\">\
             <device>alice</device><doNotDisturbOn>{on}</doNotDisturbOn></SetDoNotDisturb>"
        );
        let more =
            "Event: as-feature-event\nExpires: 600\nContent-Type: application/x-as-feature-event+xml\n";
        let request = subscribe(cseq, to_tag, more).replace("Call-ID: watch", "Call-ID: keys");
        let request = request
            .replace("From: <sip:bob@", "From: <sip:alice@")
            .replace("Content-Length: 0", "Content-Length: ?");
        format!("{request}{body}")
    };
    let notes = |sent: &[Message]| sent.iter().filter(|sent| sent.is_request()).map(body).collect::<String>();

    let text = pressed(1, "", true).replace("application/x-as-feature-event+xml", "text/plain");
    assert_eq!(statuses(&server.receive(&udp(PHONE), &text)), [415]);
    let on = server.receive(&udp(PHONE), &pressed(2, "", true));
    assert_eq!(statuses(&on), [200]);
    assert!(
        notes(&on).contains("Do not disturb") && notes(&on).contains("<doNotDisturbOn>true<"),
        "{}",
        notes(&on)
    );
    on.iter()
        .filter(|sent| sent.is_request())
        .for_each(|sent| drop(server.receive_response(&udp(PHONE), sent, 200)));

    let accepted = on.iter().find(|sent| !sent.is_request()).unwrap();
    let off = server.receive(&udp(PHONE), &pressed(3, &to_tag(accepted), false));
    assert!(
        !notes(&off).contains("Do not disturb") && notes(&off).contains("<doNotDisturbOn>false<"),
        "{}",
        notes(&off)
    );
}
