//! The requests of real clients, in their own notation.
//!
//! The messages follow captures of the client in the test's name, with other names and addresses. The order of headers,
//! unusual spaces and missing headers are those of the client.

use sip::digest::Algorithm;
use sip::{Message, Name};
use test_inputs::{Sample, client_messages};

use super::phone::{
    EVENTS, OPEN, PHONE, body, header, login, notify, publish, response, statuses, text, to_tag,
};
use super::server::{Server, stream, udp, websocket};

/// Returns the nonce of a challenge and the response to it.
fn md5(challenged: &Message, user: &str, method: &str, uri: &str) -> (String, String) {
    assert_eq!(challenged.status(), Some(401), "{}", text(challenged));
    let login = login(challenged, Algorithm::Md5, user, method, uri, "00000001");
    (login.nonce, login.response)
}

fn etag(answer: &Message) -> &str {
    assert_eq!(answer.status(), Some(200), "{}", text(answer));
    header(answer, Name::SipEtag)
}

/// Linphone sends Content-Length only with a body, and sometimes two spaces after a colon.
fn linphone(method: &str, target: &str, to: &str, cseq: u32, more: &str, body: &str) -> String {
    let length = if body.is_empty() { "" } else { "Content-Length: ?\n" };
    format!(
        "{method} {target} SIP/2.0\n\
         Via: SIP/2.0/UDP 10.1.0.5:5070;branch=z9hG4bK.{method}{cseq};rport\n\
         From: \"Ann\" <sip:ann@lab.test>;tag=f{method}\n\
         To: {to}\n\
         CSeq: {cseq} {method}\n\
         Call-ID: lin{method}\n\
         Max-Forwards: 70\n\
         Route: <sip:192.0.2.1:5060;transport=udp;lr>\n\
         Supported: replaces, outbound, gruu\n\
         {more}{length}User-Agent: Linphonec/5.1.65\n\n{body}"
    )
}

fn linphone_login(name: &str, nonce: &str, method: &str, uri: &str, nc: &str) -> String {
    let response = response(nonce, Algorithm::Md5, "ann", method, uri, nc);
    format!(
        "{name}:  Digest realm=\"lab.test\", nonce=\"{nonce}\", username=\"ann\",  uri=\"{uri}\", \
         response=\"{response}\", cnonce=\"c\", nc={nc}, qop=auth\n"
    )
}

const BEN: &str = "\"Ben\" <sip:ben@lab.test>";
const ANN: &str = "\"Ann\" <sip:ann@lab.test>";
const LINPHONE_CONTACT: &str =
    "Contact: <sip:ann@10.1.0.5:5070;transport=udp>;expires=300;+sip.instance=\"<urn:uuid:1f0c2a>\"\n";

#[test]
fn linphone_reuses_a_nonce_sends_credentials_unasked_and_omits_content_length() {
    let mut server = Server::with_digest();
    let flow = udp(PHONE);
    let registration = format!("{LINPHONE_CONTACT}Expires: 300\n");
    let challenge =
        server.answer_to(&flow, &linphone("REGISTER", "sip:lab.test", ANN, 20, &registration, ""));
    let (nonce, _) = md5(&challenge, "ann", "REGISTER", "sip:lab.test");
    let authorized = linphone_login("Authorization", &nonce, "REGISTER", "sip:lab.test", "00000001");
    let registered =
        linphone("REGISTER", "sip:lab.test", ANN, 21, &format!("{registration}{authorized}"), "");
    assert_eq!(server.answer_to(&flow, &registered).status(), Some(200));

    // In Proxy-Authorization, without a challenge, and with a repeated nc.
    let watched = linphone_login("Proxy-Authorization", &nonce, "SUBSCRIBE", "sip:ben@lab.test", "00000002");
    let subscribe = format!("Event: presence\nExpires: 120\n{LINPHONE_CONTACT}{watched}");
    let sent = server.receive(&flow, &linphone("SUBSCRIBE", "sip:ben@lab.test", BEN, 20, &subscribe, ""));
    assert_eq!(statuses(&sent), [200]);
    assert_eq!(header(&sent[1], Name::ContentType), "application/pidf+xml", "the default without Accept");
    assert_eq!(sent[1].request_uri(), "sip:ann@10.1.0.5:5070;transport=udp");
    server.receive_response(&flow, &sent[1], 200);

    let published = linphone_login("Proxy-Authorization", &nonce, "PUBLISH", "sip:ann@lab.test", "00000004");
    let document = OPEN.replace("sip:alice@", "sip:ann@");
    let more = format!("Event: presence\nContent-Type: application/pidf+xml\nExpires: 120\n{published}");
    let answer = server.answer_to(&flow, &linphone("PUBLISH", "sip:ann@lab.test", ANN, 20, &more, &document));
    let removal = format!("Event: presence\nExpires: 0\nSIP-If-Match: {}\n{published}", etag(&answer));
    let removed = server.answer_to(&flow, &linphone("PUBLISH", "sip:ann@lab.test", ANN, 22, &removal, ""));
    assert_eq!(removed.status(), Some(200), "a removal without Content-Length and body");
}

#[test]
fn linphone_answers_the_last_notify_481_and_nothing_is_sent_again() {
    let mut server = Server::open();
    let flow = udp(PHONE);
    let more = |expires| format!("Event: presence\nExpires: {expires}\n{LINPHONE_CONTACT}");
    let sent = server.receive(&flow, &linphone("SUBSCRIBE", "sip:ben@lab.test", BEN, 20, &more(120), ""));
    server.receive_response(&flow, &sent[1], 200);
    let ben = format!("{BEN};tag={}", to_tag(&sent[0]));

    let sent = server.receive(&flow, &linphone("SUBSCRIBE", "sip:192.0.2.1:5060", &ben, 22, &more(0), ""));

    assert_eq!(statuses(&sent), [200]);
    assert!(server.receive_response(&flow, &sent[1], 481).is_empty());
    assert!(server.advance(120_000).is_empty(), "no NOTIFY after the 481");
}

#[test]
fn linphone_with_a_gruu_as_contact_is_notified_over_its_flow() {
    let contact = "Contact: <sip:ann@lab.test;gr=urn:uuid:1f0c2a>\n";
    let more = format!("Event: presence\nExpires: 120\n{contact}");
    let mut server = Server::open();
    let request = linphone("SUBSCRIBE", "sip:ben@lab.test", BEN, 20, &more, "");

    let sent = server.receive(&udp(PHONE), &request);

    assert_eq!(sent[1].request_uri(), "sip:ann@lab.test;gr=urn:uuid:1f0c2a");
    let again = request.replace("Call-ID: lin", "Call-ID: another-").replace("z9hG4bK.", "z9hG4bK.again");
    assert_eq!(server.flows(&udp(PHONE), &again), [udp(PHONE); 2]);
}

/// A SUBSCRIBE of linphone for a list.
fn friends(cseq: u32, to: &str, users: &[&str]) -> String {
    let more = "Event: presence\nExpires: 3600\nContent-Type: application/resource-lists+xml\n\
        Supported: eventlist\nRequire: recipient-list-subscribe\nAccept: multipart/related\n\
        Accept: application/pidf+xml\nAccept: application/rlmi+xml\nContent-Disposition: recipient-list\n\
        Contact: <sip:ann@10.1.0.5:5070;transport=udp>\n";
    let entries: String = users.iter().map(|user| format!("<entry uri=\"sip:{user}@lab.test\"/>")).collect();
    let list = format!(
        "<resource-lists xmlns=\"urn:ietf:params:xml:ns:resource-lists\"><list>{entries}</list></resource-lists>"
    );
    linphone("SUBSCRIBE", "sip:rls@lab.test", to, cseq, more, if users.is_empty() { "" } else { &list })
}

#[test]
fn a_list_of_linphone_shows_all_friends_and_then_each_change() {
    let mut server = Server::open();

    let sent = server.receive(&udp(PHONE), &friends(20, "sip:rls@lab.test", &["alice", "ben", "ben"]));

    assert_eq!(statuses(&sent), [200]);
    assert_eq!(sent[0].extension("Require"), Some(&b"eventlist"[..]));
    let all = body(&sent[1]);
    assert!(
        header(&sent[1], Name::ContentType).starts_with("multipart/related;type=\"application/rlmi+xml\"")
    );
    // Linphone ignores the NOTIFYs of a list with another spelling, and parts with an id in angle brackets.
    assert_eq!(header(&sent[1], Name::Event), "Presence");
    assert!(all.contains("cid=\"0@list\"") && all.contains("Content-Id: 0@list\r\n"), "{all}");
    assert!(all.contains("version=\"0\" fullState=\"true\""), "{all}");
    assert_eq!((all.matches("<resource ").count(), all.matches("<presence ").count()), (2, 2), "{all}");
    server.receive_response(&udp(PHONE), &sent[1], 200);

    let published = server.receive(&udp(PHONE), &publish(1, "Event: presence\nExpires: 60\n", OPEN));
    let change = notify(&published);
    let one = body(change);
    assert!(one.contains("version=\"1\" fullState=\"false\""), "{one}");
    assert!(one.contains("<resource uri=\"sip:alice@lab.test\">") && !one.contains("sip:ben@"), "{one}");
    server.receive_response(&udp(PHONE), change, 200);

    let to = format!("<sip:rls@lab.test>;tag={}", to_tag(&sent[0]));
    let refreshed = server.receive(&udp(PHONE), &friends(21, &to, &[]));
    assert_eq!(statuses(&refreshed), [200], "{refreshed:?}");
    assert!(body(&refreshed[1]).contains("fullState=\"true\""), "a refresh keeps the list");
}

#[test]
fn a_refresh_without_the_list_keeps_its_entries_and_the_form_of_its_notifies() {
    let mut server = Server::open();
    let (answer, _) = server.subscribed(&friends(20, "sip:rls@lab.test", &["alice"]));
    let to = format!("<sip:rls@lab.test>;tag={}", to_tag(&answer));
    server.store("rls@lab.test", "list", "eve@lab.test");
    let without_agent = friends(22, &to, &[]).replace("User-Agent:", "Subject:");

    for refresh in [friends(21, &to, &[]), without_agent] {
        let (answer, notify) = server.subscribed(&refresh);

        assert_eq!(header(&answer, Name::Require), "eventlist");
        assert_eq!(header(&notify, Name::Event), "Presence");
        let all = body(&notify);
        assert!(
            all.contains("Content-Id: 0@list\r\n") && all.contains("sip:alice@") && !all.contains("sip:eve@"),
            "{all}"
        );
    }
}

#[test]
fn a_friend_is_named_as_linphone_has_written_the_number() {
    let mut server = Server::open();
    let number = "sip:+431234567@lab.test;user=phone";
    let list = friends(20, "sip:rls@lab.test", &["alice", "ben"]).replace("sip:ben@lab.test", number);

    let sent = server.receive(&udp(PHONE), &list);
    server.receive_response(&udp(PHONE), &sent[1], 200);
    let open = OPEN.replace("alice", "+431234567");
    let publish =
        publish(1, "Event: presence\nExpires: 60\n", &open).replace("sip:alice@", "sip:+431234567@");
    let changed = server.receive(&udp(PHONE), &publish);

    for notify in [&sent[1], notify(&changed)] {
        assert!(body(notify).contains(&format!("<resource uri=\"{number}\">")), "{}", body(notify));
    }
}

#[test]
fn a_friend_without_presence_does_not_hide_the_others() {
    let mut server = Server::open();
    let list =
        friends(20, "sip:rls@lab.test", &["alice", "ben"]).replace("sip:ben@lab.test", "mailto:ben@home");

    let sent = server.receive(&udp(PHONE), &list);

    assert_eq!(statuses(&sent), [200]);
    let shown = body(&sent[1]);
    assert!(shown.contains("sip:alice@lab.test") && !shown.contains("ben@"), "{shown}");
}

#[test]
fn a_list_of_another_content_type_is_answered_415_with_accept() {
    let mut server = Server::open();
    let list = friends(20, "sip:rls@lab.test", &["ben"]);

    for other in ["", "Content-Type: text/plain\n"] {
        let list = list.replace("Content-Type: application/resource-lists+xml\n", other);
        let sent = server.receive(&udp(PHONE), &list);
        assert_eq!(statuses(&sent), [415], "{other}");
        assert_eq!(header(&sent[0], Name::Accept), "application/resource-lists+xml");
    }
}

#[test]
fn a_list_shows_only_friends_that_billing_allows() {
    let mut server = Server::open();
    let others =
        friends(20, "sip:rls@lab.test", &["ben"]).replace("sip:ben@lab.test", "sip:ben@elsewhere.test");

    let sent = server.receive(&udp(PHONE), &others);

    let shown = body(&sent[1]);
    assert!(
        shown.contains("state=\"terminated\" reason=\"rejected\"") && !shown.contains("<presence"),
        "{shown}"
    );
}

#[test]
fn baresip_publishes_under_new_call_ids_and_only_the_entity_tag_links_them() {
    let request = |cseq: u32, more: &str, body: &str| {
        let content = if body.is_empty() { "" } else { "Content-Type: application/pidf+xml\n" };
        format!(
            "PUBLISH sip:cay@lab.test SIP/2.0\n\
             Via: SIP/2.0/UDP 10.1.0.6:5071;branch=z9hG4bK{cseq};rport\n\
             Max-Forwards: 70\n\
             {more}Route: <sip:192.0.2.1:5060;transport=udp;lr>\n\
             To: <sip:cay@lab.test>\n\
             From: <sip:cay@lab.test>;tag=t{cseq}\n\
             Call-ID: bare{cseq}\n\
             CSeq: {cseq} PUBLISH\n\
             User-Agent: baresip v1.0.0 (x86_64/linux)\n\
             {content}Event: presence\nContent-Length: ?\n\n{body}"
        )
    };
    let document = r#"<presence xmlns="urn:ietf:params:xml:ns:pidf" xmlns:dm="urn:ietf:params:xml:ns:pidf:data-model" xmlns:rpid="urn:ietf:params:xml:ns:pidf:rpid" entity="sip:cay@lab.test"><dm:person id="p1"><rpid:activities/></dm:person><tuple id="t1"><status><basic>open</basic></status></tuple></presence>"#;
    let mut server = Server::with_digest();
    let flow = udp(PHONE);
    let login = |server: &mut Server, cseq, more: &str, body: &str| {
        let challenge = server.answer_to(&flow, &request(cseq, more, body));
        let (nonce, response) = md5(&challenge, "cay", "PUBLISH", "sip:cay@lab.test");
        let credentials = format!(
            "Authorization: Digest username=\"cay\", realm=\"lab.test\", nonce=\"{nonce}\", \
             uri=\"sip:cay@lab.test\", response=\"{response}\", cnonce=\"c\", qop=auth, nc=00000001\n"
        );
        server.answer_to(&flow, &request(cseq + 1, &format!("{credentials}{more}"), body))
    };

    let first = login(&mut server, 11, "Expires: 60\n", document);
    let changed = format!("Expires: 60\nSIP-If-Match: {}\n", etag(&first));
    let second = login(&mut server, 501, &changed, &document.replace("open", "closed"));
    let removal = format!("Expires: 0\nSIP-If-Match: {}\n", etag(&second));
    let third = login(&mut server, 77, &removal, "");

    assert_eq!(
        [first, second, third].map(|answer| answer.status()),
        [Some(200); 3],
        "a person before its tuple"
    );
}

/// A SUBSCRIBE of baresip to presence or a mailbox.
fn baresip_subscribe(call: u32, event: &str) -> String {
    format!(
        "SUBSCRIBE sip:ben@lab.test SIP/2.0\n\
         Via: SIP/2.0/UDP 10.1.0.6:5071;branch=z9hG4bKs{call};rport\n\
         Contact: <sip:cay-0x55a4@10.1.0.6:5071>\n\
         Max-Forwards: 70\n\
         Route: <sip:192.0.2.1:5060;transport=udp;lr>\n\
         To: <sip:ben@lab.test>\n\
         From: <sip:cay@lab.test>;tag=s{call}\n\
         Call-ID: bare{call}\n\
         CSeq: 59936 SUBSCRIBE\n\
         User-Agent: baresip v1.0.0 (x86_64/linux)\n\
         Event: {event}\n\
         Expires: 600\n\
         Supported: \n\
         Content-Length: 0\n\n"
    )
}

#[test]
fn baresip_with_an_empty_supported_header_gets_pidf() {
    let sent = Server::open().receive(&udp(PHONE), &baresip_subscribe(1, "presence"));

    assert_eq!((statuses(&sent), header(&sent[0], Name::Expires)), (vec![200], "600"));
    assert_eq!(sent[1].request_uri(), "sip:cay-0x55a4@10.1.0.6:5071");
    assert_eq!(header(&sent[1], Name::ContentType), "application/pidf+xml");
}

#[test]
fn repeated_mailbox_subscribes_of_baresip_are_challenged_and_leave_no_state() {
    let mut server = Server::with_digest();

    for call in 0..500 {
        let answer = server.answer_to(&udp(PHONE), &baresip_subscribe(call, "message-summary"));
        assert_eq!(answer.status(), Some(401));
    }

    assert_eq!(server.subscriptions(), 0);
}

#[test]
fn pjsua_publishes_without_expires_and_gets_the_default_lifetime() {
    let request = |cseq: u32, more: &str, body: &str| {
        let content = if body.is_empty() { "" } else { "Content-Type: application/pidf+xml\n" };
        format!(
            "PUBLISH sip:eve@lab.test SIP/2.0\n\
             Via: SIP/2.0/UDP 10.1.0.7:5072;rport;branch=z9hG4bKPj{cseq}\n\
             Route: <sip:192.0.2.1:5060;transport=udp;lr>\n\
             Max-Forwards: 70\n\
             From: \"Eve\" <sip:eve@lab.test>;tag=p{cseq}\n\
             To: \"Eve\" <sip:eve@lab.test>\n\
             Call-ID: pj\n\
             CSeq: {cseq} PUBLISH\n\
             Event: presence\n\
             {more}{content}Content-Length:  {}\n\n{body}",
            body.len()
        )
    };
    let document = |id: u32| {
        format!(
            r#"<presence entity="sip:eve@lab.test" xmlns="urn:ietf:params:xml:ns:pidf" xmlns:dm="urn:ietf:params:xml:ns:pidf:data-model" xmlns:rpid="urn:ietf:params:xml:ns:pidf:rpid"><tuple id="pj{id}"><status><basic>open</basic></status><timestamp>2026-11-21T02:04:35.917Z</timestamp><note>in a meeting</note></tuple><dm:person id="pjp{id}"><rpid:activities><rpid:busy /></rpid:activities></dm:person></presence>"#
        )
    };
    let mut server = Server::open();
    let flow = udp(PHONE);
    let subscribe = "SUBSCRIBE sip:eve@lab.test SIP/2.0\n\
        Via: SIP/2.0/UDP 10.1.0.7:5072;rport;branch=z9hG4bKPjs\n\
        Max-Forwards: 70\n\
        From: \"Eve\" <sip:eve@lab.test>;tag=w\n\
        To: sip:eve@lab.test\n\
        Contact: \"Eve\" <sip:eve@10.1.0.7:5072;ob>\n\
        Call-ID: pjw\n\
        CSeq: 15696 SUBSCRIBE\n\
        Route: <sip:192.0.2.1:5060;transport=udp;lr>\n\
        Event: presence\n\
        Expires: 600\n\
        Supported: replaces, 100rel, timer, norefersub, trickle-ice\n\
        Accept: application/pidf+xml, application/xpidf+xml\n\
        Allow-Events: presence, dialog, message-summary, refer\n\
        Content-Length:  0\n\n";
    let sent = server.receive(&flow, subscribe);
    assert_eq!(sent[1].request_uri(), "sip:eve@10.1.0.7:5072;ob");
    server.receive_response(&flow, &sent[1], 200);

    let sent = server.receive(&flow, &request(1, "", &document(1)));
    assert_eq!(header(&sent[0], Name::Expires), "3600");
    server.receive_response(&flow, &sent[1], 200);
    let change = format!("SIP-If-Match: {}\n", etag(&sent[0]));
    let sent = server.receive(&flow, &request(2, &change, &document(2)));

    assert_eq!(statuses(&sent), [200]);
    let shown = body(&sent[1]);
    assert_eq!((shown.matches("<tuple ").count(), shown.contains("in a meeting")), (1, true), "{shown}");
    let removal = format!("SIP-If-Match: {}\nExpires: 0\n", etag(&sent[0]));
    assert_eq!(server.receive(&flow, &request(3, &removal, ""))[0].status(), Some(200));
}

/// A request of a browser, without an IP address, rport and Accept.
fn browser(method: &str, to: &str, cseq: u32, hops: u32, agent: &str, more: &str) -> String {
    format!(
        "{method} sip:ben@lab.test SIP/2.0\n\
         Via: SIP/2.0/WS e61n.invalid;branch=z9hG4bK{method}{cseq}\n\
         To: <sip:ben@lab.test>{to}\n\
         From: \"dee\" <sip:dee@lab.test>;tag=54d7\n\
         CSeq: {cseq} {method}\n\
         Call-ID: inbg7\n\
         Max-Forwards: {hops}\n\
         Allow: ACK,BYE,CANCEL,INFO,INVITE,MESSAGE,NOTIFY,OPTIONS,PRACK,REFER,REGISTER,SUBSCRIBE\n\
         Event: presence\n\
         Contact: <sip:qtgg@e61n.invalid;transport=ws>\n\
         {more}User-Agent: {agent}\n\
         Content-Length: 0\n\n"
    )
}

#[test]
fn browsers_subscribe_with_digest_over_a_websocket_and_unsubscribe_without() {
    for (agent, hops, supported) in [
        ("SIP.js/0.21.1", 70, "Supported: eventlist\nSupported: outbound\n"),
        ("JsSIP 3.13.8", 69, "Supported: outbound\n"),
    ] {
        let mut server = Server::with_digest();
        let socket = websocket(PHONE, 3);
        let more = |expires: u32| format!("Expires: {expires}\n{supported}");
        let challenge = server.answer_to(&socket, &browser("SUBSCRIBE", "", 1, hops, agent, &more(120)));
        let (nonce, response) = md5(&challenge, "dee", "SUBSCRIBE", "sip:ben@lab.test");
        let credentials = format!(
            "Authorization: Digest algorithm=MD5, username=\"dee\", realm=\"lab.test\", nonce=\"{nonce}\", \
             uri=\"sip:ben@lab.test\", response=\"{response}\", qop=auth, cnonce=\"c\", nc=00000001\n"
        );
        let request = browser("SUBSCRIBE", "", 2, hops, agent, &format!("{credentials}{}", more(120)));

        let sent = server.receive(&socket, &request);

        assert_eq!(statuses(&sent), [200], "{agent}");
        let notify = &sent[1];
        assert_eq!(notify.request_uri(), "sip:qtgg@e61n.invalid;transport=ws");
        assert_eq!(
            (notify.headers(Name::Contact).count(), notify.headers(Name::SubscriptionState).count()),
            (1, 1)
        );
        server.receive_response(&socket, notify, 200);
        let to = format!(";tag={}", to_tag(&sent[0]));
        let sent = server.receive(&socket, &browser("SUBSCRIBE", &to, 3, hops, agent, &more(0)));
        assert_eq!(
            statuses(&sent),
            [200],
            "{agent}: a refresh in the dialog over the same connection needs no credentials"
        );
        assert_eq!(header(&sent[1], Name::SubscriptionState), "terminated;reason=timeout");
    }
}

#[test]
fn a_digest_uri_of_sipp_that_is_not_the_request_uri_is_accepted() {
    let request = |cseq: u32, more: &str| {
        format!(
            "SUBSCRIBE sip:ben@lab.test SIP/2.0\n\
             Via: SIP/2.0/UDP 10.1.0.9:5073;branch=z9hG4bK-1-{cseq};rport\n\
             Max-Forwards: 70\n\
             From: <sip:ann@lab.test>;tag=1u1\n\
             To: <sip:ben@lab.test>\n\
             Call-ID: 1-1@10.1.0.9\n\
             CSeq: {cseq} SUBSCRIBE\n\
             Event: presence\n\
             Contact: <sip:ann@10.1.0.9:5073;transport=UDP>\n\
             Accept: application/pidf+xml\n\
             Expires: 120\n\
             {more}Content-Length: 0\n\n"
        )
    };
    let mut server = Server::with_digest();
    let challenge = server.answer_to(&udp(PHONE), &request(1, ""));
    let (nonce, response) = md5(&challenge, "ann", "SUBSCRIBE", "sip:192.0.2.1:5060");
    let credentials = format!(
        "Authorization: Digest username=\"ann\",realm=\"lab.test\",cnonce=\"c\",nc=00000001,qop=auth,\
         uri=\"sip:192.0.2.1:5060\",nonce=\"{nonce}\",response=\"{response}\",algorithm=MD5\n"
    );

    let sent = server.receive(&udp(PHONE), &request(2, &credentials));

    assert_eq!(statuses(&sent), [200]);
}

/// Requests with a dialog or an entity-tag of the server that they were captured with are refused with 481 or 412.
#[test]
fn every_captured_request_gets_its_expected_status() {
    for Sample { name, bytes } in client_messages() {
        let expected = match String::from_utf8_lossy(&bytes) {
            text if text.starts_with("SIP/2.0") || text.starts_with("NOTIFY") => continue,
            text if text.contains("recipient-list-subscribe") && !text.contains(";tag=") => 200,
            text if !text.starts_with("REGISTER")
                && !EVENTS.split(", ").any(|event| text.contains(&format!("Event: {event}\r\n"))) =>
            {
                489
            }
            text if text.contains("SIP-If-Match:") => 412,
            text if text.lines().any(|line| line.starts_with("To:") && line.contains(";tag=")) => 481,
            _ => 200,
        };

        let status = statuses(&Server::open().receive_bytes(&stream(PHONE, 1), bytes.into()))[0];

        assert_eq!(status, expected, "{name}");
    }
}
