//! RFC 3261: rules of transactions, dialogs and capabilities that involve the proxy and the presence agent.

use sip::{Message, Method, Name};

use super::phone::{EVENTS, OPEN, PHONE, PRESENCE, cseq, header, publish, statuses, subscribe, text, to_tag};
use super::server::{Server, stream, tls, udp};

fn of_method(method: &str) -> String {
    subscribe(1, "", PRESENCE).replace("SUBSCRIBE", method)
}

#[test]
fn an_unknown_method_is_answered_405_with_allow() {
    for method in ["UPDATE", "NOTIFY", "subscribe", "DANCE"] {
        let answer = Server::open().answer_to(&udp(PHONE), &of_method(method));

        assert_eq!(answer.status(), Some(405), "{method}");
        assert!(header(&answer, Name::Allow).contains("SUBSCRIBE, PUBLISH"), "{method}");
    }
}

#[test]
fn an_unsupported_extension_is_answered_420_and_named() {
    let require = "Require: 100rel, gruu, x-unknown\n";
    for request in [
        subscribe(1, "", &format!("{PRESENCE}{require}")),
        publish(1, &format!("{PRESENCE}{require}").replace("gruu, ", ""), OPEN),
    ] {
        let answer = Server::open().answer_to(&udp(PHONE), &request);

        assert_eq!(answer.status(), Some(420));
        assert_eq!(answer.extension("Unsupported"), Some(&b"100rel, x-unknown"[..]), "{}", text(&answer));
    }
}

#[test]
fn options_lists_the_supported_methods_events_and_formats() {
    let mut server = Server::open();

    let answer = server.answer_to(&udp(PHONE), &of_method("OPTIONS"));

    assert_eq!(answer.status(), Some(200));
    assert_eq!(header(&answer, Name::AllowEvents), EVENTS);
    assert_eq!(header(&answer, Name::Accept).split(',').next(), Some("application/pidf+xml"));
    assert_eq!(header(&answer, Name::Supported), "gruu");
    let allowed: Vec<_> = answer.values(Name::Allow).map(String::from_utf8_lossy).collect();
    for method in allowed.iter().filter(|method| !["ACK", "CANCEL"].contains(&method.as_ref())) {
        let sent = server.receive(&udp(PHONE), &of_method(method).replace("bKs1", &format!("bK{method}")));
        assert!(!statuses(&sent).contains(&405), "{method} is allowed");
    }
}

#[test]
fn options_is_answered_as_an_invite_would_be() {
    for (whom, status) in [
        ("sip:alice@lab.test", 200),
        ("sip:alice@LAB.test", 200),
        ("sip:alice@lab.test.", 200),
        ("sip:192.0.2.1", 200),
        ("sip:ping@192.0.2.1:5060", 200),
        ("sip:proxy.test", 200),
        ("sip:alice@other.test", 404),
    ] {
        let request = of_method("OPTIONS").replacen("sip:alice@lab.test", whom, 1);
        assert!(request.starts_with(&format!("OPTIONS {whom} ")), "{request}");

        assert_eq!(Server::open().answer_to(&udp(PHONE), &request).status(), Some(status), "{whom}");
    }
}

#[test]
fn a_bye_does_not_end_a_subscription() {
    let mut server = Server::open();
    let (answer, _) = server.subscribed(&subscribe(1, "", PRESENCE));
    let tag = to_tag(&answer);
    let bye = subscribe(2, &tag, PRESENCE).replace("SUBSCRIBE", "BYE");

    assert_eq!(server.answer_to(&udp(PHONE), &bye).status(), Some(481));
    server.subscribed(&subscribe(3, &tag, PRESENCE));
}

#[test]
fn headers_and_method_of_a_contact_are_not_in_the_uri_of_a_notify() {
    let mut server = Server::open();
    let contact = "sip:bob@198.51.100.7;method=INVITE;x=1?Route=%3Csip:e%3E";
    let request = subscribe(1, "", PRESENCE);
    let from = request.find("Contact: <").expect("a SUBSCRIBE has a Contact") + "Contact: <".len();
    let to = from + request[from..].find('>').expect("the Contact ends with >");
    let request = format!("{}{contact}{}", &request[..from], &request[to..]);

    let (_, notify) = server.subscribed(&request);

    assert_eq!(notify.request_uri(), "sip:bob@198.51.100.7;x=1");
}

#[test]
fn a_non_invite_request_is_never_answered_100_nor_408() {
    let mut server = Server::open();
    server.log_paused = true;

    let mut sent = server.receive(&udp(PHONE), &publish(1, PRESENCE, OPEN));
    sent.extend(server.advance(10_000));
    sent.extend(server.receive(&udp(PHONE), &publish(1, PRESENCE, OPEN)));
    sent.extend(server.lose_commands());
    sent.extend(server.advance(40_000));

    assert!(sent.is_empty(), "{sent:?}");
}

#[test]
fn a_repeat_while_the_log_is_busy_is_absorbed_and_both_get_one_answer() {
    let mut server = Server::open();
    server.log_paused = true;
    server.receive(&udp(PHONE), &publish(1, PRESENCE, OPEN));
    server.receive(&udp(PHONE), &publish(1, PRESENCE, OPEN));

    let sent = server.commit_all();

    assert_eq!(statuses(&sent), [200]);
}

#[test]
fn a_repeat_over_another_path_gets_the_first_answer_and_not_482() {
    let mut server = Server::open();
    let (first, _) = server.subscribed(&subscribe(1, "", PRESENCE));

    let sent = server.receive(&udp("198.51.100.7:40001"), &subscribe(1, "", PRESENCE));

    assert_eq!(statuses(&sent), [200]);
    assert_eq!(to_tag(&sent[0]), to_tag(&first));
    assert_eq!(server.subscriptions(), 1);
}

#[test]
fn a_gap_in_cseq_is_accepted_and_a_lower_one_is_answered_500() {
    let mut server = Server::open();
    let (answer, _) = server.subscribed(&subscribe(10, "", PRESENCE));
    let tag = to_tag(&answer);

    server.subscribed(&subscribe(4_000, &tag, PRESENCE));
    let lower = server.answer_to(&udp(PHONE), &subscribe(3_999, &tag, PRESENCE));

    assert_eq!(lower.status(), Some(500));
    server.subscribed(&subscribe(4_001, &tag, PRESENCE));
}

#[test]
fn a_request_in_an_unknown_dialog_is_answered_481() {
    for method in ["SUBSCRIBE", "BYE", "MESSAGE", "INVITE"] {
        let request = subscribe(1, "unknown", PRESENCE).replace("SUBSCRIBE", method);

        assert_eq!(Server::open().answer_to(&udp(PHONE), &request).status(), Some(481), "{method}");
    }
}

#[test]
fn a_notify_has_the_next_cseq() {
    let mut server = Server::open();
    let (answer, first) = server.subscribed(&subscribe(1, "", PRESENCE));
    let tag = to_tag(&answer);

    let (_, second) = server.subscribed(&subscribe(2, &tag, PRESENCE));
    let (_, third) = server.subscribed(&subscribe(3, &tag, PRESENCE));

    assert_eq!([cseq(&second), cseq(&third)], [cseq(&first) + 1, cseq(&first) + 2]);
}

#[test]
fn record_routes_do_not_reveal_the_inner_address_and_a_refresh_along_them_is_served() {
    let mut server = Server::open();
    let (answer, notify) = server.subscribed(&subscribe(1, "", PRESENCE));
    assert!(!text(&answer).contains("127.0.0.1"), "{}", text(&answer));
    let mut routes: Vec<_> = answer.values(Name::RecordRoute).map(String::from_utf8_lossy).collect();
    assert_eq!(routes.len(), 2);
    assert!(notify.header(Name::Route).is_none(), "the phone is the last hop");
    routes.reverse();
    let contact = answer.contact().unwrap().unwrap().uri.to_owned();

    for (cseq, separator) in [(2, ", "), (3, "\nRoute: ")] {
        let along = format!("{PRESENCE}Route: {}\n", routes.join(separator));
        let refresh = subscribe(cseq, &to_tag(&answer), &along)
            .replace("SUBSCRIBE sip:alice@lab.test", &format!("SUBSCRIBE {contact}"));

        assert_eq!(server.forwarded(&udp(PHONE), &refresh).header(Name::Route), None, "both routes are ours");
        let (_, notify) = server.subscribed(&refresh);
        assert_eq!(notify.request_uri(), "sip:bob@10.0.0.7:5062");
    }
}

#[test]
fn a_new_contact_in_a_refresh_replaces_the_target() {
    let mut server = Server::open();
    let (answer, before) = server.subscribed(&subscribe(1, "", PRESENCE));
    let moved = subscribe(2, &to_tag(&answer), PRESENCE).replace("bob@10.0.0.7", "bob@10.0.0.70");

    let (_, after) = server.subscribed(&moved);

    assert_eq!(
        [before.request_uri(), after.request_uri()],
        ["sip:bob@10.0.0.7:5062", "sip:bob@10.0.0.70:5062"]
    );
}

#[test]
fn a_dialog_with_sips_over_tls_has_a_sips_contact_in_answers_and_notifies() {
    let sips = |cseq, tag: &str| {
        subscribe(cseq, tag, PRESENCE)
            .replace("SUBSCRIBE sip:", "SUBSCRIBE sips:")
            .replace("UDP 10", "TLS 10")
    };
    let contact = "Contact: <sip:bob";
    for (flow, expected) in [(tls(PHONE, 9), "<sips:192.0.2.1:5061>"), (udp(PHONE), "<sip:192.0.2.1:5060>")] {
        let mut server = Server::open();

        let sent = server.receive(&flow, &sips(1, "").replace(contact, "Contact: <sips:bob"));
        server.receive_response(&flow, &sent[1], 200);
        let again = server.receive(&flow, &sips(2, &to_tag(&sent[0])).replace(contact, "Contact: <sips:bob"));

        assert_eq!(statuses(&again), [200]);
        assert!(sent.iter().chain(&again).all(|each| header(each, Name::Contact) == expected), "{sent:?}");
    }
}

#[test]
fn a_notify_is_retransmitted_over_udp_and_not_over_a_stream() {
    for (flow, copies) in [(udp(PHONE), 3), (stream(PHONE, 7), 0)] {
        let mut server = Server::open();
        let sent = server.receive(&flow, &subscribe(1, "", PRESENCE));

        let again = [500, 1_000, 2_000].map(|pause| server.advance(pause)).concat();

        assert_eq!(again.len(), copies, "{flow:?}");
        assert!(again.iter().all(|copy| copy.bytes() == sent[1].bytes()), "retransmissions are identical");
    }
}

#[test]
fn a_repeated_answer_to_a_notify_changes_nothing() {
    let mut server = Server::open();
    let (_, notify) = server.subscribed(&subscribe(1, "", PRESENCE));

    let sent = server.receive_response(&udp(PHONE), &notify, 481);

    assert!(sent.is_empty());
    assert_eq!(server.subscriptions(), 1);
}

#[test]
fn a_request_in_compact_form_without_a_length_is_served() {
    let request = subscribe(1, "", "o: presence\n")
        .replace("Via:", "v:")
        .replace("From:", "f :")
        .replace("To:", "t:")
        .replace("Call-ID:", "i:")
        .replace("Contact:", "m:")
        .replace("Content-Length: 0\n", "");

    let sent = Server::open().receive(&udp(PHONE), &request);

    assert_eq!(statuses(&sent), [200]);
    assert_eq!(sent[1].method(), Method::Notify);
}

#[test]
fn a_datagram_shorter_than_its_length_is_answered_400_and_a_surplus_is_ignored() {
    let short = publish(1, PRESENCE, OPEN).replace("Length: ?", "Length: 9000");
    let long =
        publish(1, PRESENCE, &format!("{OPEN}rest")).replace("Length: ?", &format!("Length: {}", OPEN.len()));

    assert_eq!(Server::open().answer_to(&udp(PHONE), &short).status(), Some(400));
    assert_eq!(Server::open().answer_to(&udp(PHONE), &long).status(), Some(200));
}

#[test]
fn an_answer_repeats_from_call_id_cseq_and_via_and_adds_a_tag_to_to() {
    let answer = Server::open().answer_to(&udp(PHONE), &publish(7, PRESENCE, OPEN));

    assert_eq!(header(&answer, Name::From), "<sip:alice@lab.test>;tag=a");
    assert_eq!(header(&answer, Name::CallId), "publish");
    assert_eq!(header(&answer, Name::CSeq), "7 PUBLISH");
    assert_eq!(answer.vias().count(), 1);
    assert!(!to_tag(&answer).is_empty());
}

#[test]
fn an_answer_without_a_transaction_is_dropped() {
    let mut server = Server::open();
    let (_, notify) = server.subscribed(&subscribe(1, "", PRESENCE));
    let invented = text(&notify).replace("z9hG4bK", "z9hG4bKinvented");
    let invented = Message::parse(invented.into(), &sip::MessageLimits::default()).unwrap();

    assert!(server.receive_response(&udp(PHONE), &invented, 481).is_empty());
    assert_eq!(server.subscriptions(), 1);
}

#[test]
fn a_malformed_header_that_the_method_does_not_need_is_ignored() {
    for odd in [
        "Contact: Lastname, Firstname <sip:alice@192.0.2.7:5060>\n",
        "Contact: <sip:alice@[fe80::1%eth0]:5060>\n",
        "Record-Route: <sip:>\n",
        "Phone Id: 7\n",
    ] {
        let mut server = Server::open();
        let published = server.answer_to(&udp(PHONE), &publish(1, &format!("{PRESENCE}{odd}"), OPEN));
        let options = of_method("OPTIONS").replace("Contact: <sip:bob@10.0.0.7:5062>\n", odd);

        assert_eq!(published.status(), Some(200), "{odd}");
        assert_eq!(server.answer_to(&udp(PHONE), &options).status(), Some(200), "{odd}");
    }
}

#[test]
fn a_malformed_record_route_of_a_register_is_ignored_and_a_malformed_contact_of_a_subscribe_is_answered_400()
{
    let binding = "Expires: 60\nRecord-Route: <sip:>\n";
    let register = subscribe(1, "", binding)
        .replace("SUBSCRIBE sip:alice@", "REGISTER sip:")
        .replace("SUBSCRIBE", "REGISTER");
    let subscribe = subscribe(1, "", PRESENCE).replace("Contact: <", "Contact: Lastname, Firstname <");

    assert_eq!(Server::open().answer_to(&udp(PHONE), &register).status(), Some(200));
    assert_eq!(Server::open().answer_to(&udp(PHONE), &subscribe).status(), Some(400));
}

#[test]
fn record_routes_of_an_sbc_stay_below_ours_in_their_order() {
    let mut server = Server::open();
    let theirs = ["<sip:inside.sbc.test;lr>", "<sip:198.51.100.7:40000;lr>", "<sip:10.0.0.7;lr>"];
    let recorded = format!("Record-Route: {}, {}\nRecord-Route: {}\n", theirs[0], theirs[1], theirs[2]);

    let (answer, notify) = server.subscribed(&subscribe(1, "", &format!("{PRESENCE}{recorded}")));

    let routes: Vec<_> = answer.values(Name::RecordRoute).map(String::from_utf8_lossy).collect();
    assert!(routes[0].ends_with("@flow.invalid;lr>"), "{routes:?}");
    assert_eq!(routes[1], "<sip:192.0.2.1:5060;lr>");
    assert_eq!(routes[2..], theirs);
    let way_back: Vec<_> = notify.values(Name::Route).map(String::from_utf8_lossy).collect();
    assert_eq!(way_back, theirs, "the NOTIFY has the routes of the SBC");
}

#[test]
fn a_refresh_keeps_the_proxies_of_the_first_request() {
    let mut server = Server::open();
    let (answer, _) =
        server.subscribed(&subscribe(1, "", &format!("{PRESENCE}Record-Route: <sip:10.0.0.5;lr>\n")));

    // The proxy records itself only in the first request of a dialog.
    let (_, refreshed) = server.subscribed(&subscribe(2, &to_tag(&answer), PRESENCE));

    assert_eq!(header(&refreshed, Name::Route), "<sip:10.0.0.5;lr>");
}
