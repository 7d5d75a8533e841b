//! Messages for users who are offline (RFC 3428 section 7).

use std::collections::BTreeSet;

use sip::{Message, Method, Name};

use super::phone::{PHONE, body, cseq, header, statuses, text};
use super::policy::{logged_in, one, rules};
use super::server::{SECRET, Server, udp};

const DESK: &str = "198.51.100.8:40000";
const DAY: u64 = 86_400_000;

fn request(method: &str, user: &str, uri: &str, call: &str, more: &str, text: &str) -> String {
    format!(
        "{method} {uri} SIP/2.0\n\
         Via: SIP/2.0/UDP 10.0.0.7:5062;branch=z9hG4bK{call};rport\n\
         Max-Forwards: 70\n\
         From: \"B\" <sip:{user}@lab.test>;tag=b\n\
         To: <sip:alice@lab.test>\n\
         Call-ID: {call}\n\
         CSeq: 1 {method}\n\
         {more}Content-Length: ?\n\n{text}",
    )
}

fn leave(server: &mut Server, call: &str, text: &str) -> Vec<u16> {
    let message = request("MESSAGE", "bob", "sip:alice@lab.test", call, "Content-Type: text/plain\n", text);
    statuses(&logged_in(server, PHONE, "bob", &message))
}

/// Registers a phone of alice. Returns the messages that it gets.
fn register(server: &mut Server, call: &str) -> Vec<Message> {
    let contact = "Contact: <sip:alice@10.0.0.8:5062>\nExpires: 3600\n";
    let mut sent =
        logged_in(server, DESK, "alice", &request("REGISTER", "alice", "sip:lab.test", call, contact, ""));
    assert_eq!(statuses(&sent), [200]);
    sent.extend(server.advance(100));
    messages(sent)
}

fn messages(sent: Vec<Message>) -> Vec<Message> {
    sent.into_iter().filter(|sent| sent.method() == Method::Message && sent.is_request()).collect()
}

#[test]
fn a_message_is_kept_until_a_phone_has_accepted_it() {
    let mut server = Server::with_digest();
    assert_eq!(
        (leave(&mut server, "m1", "lunch?"), leave(&mut server, "m2", "or tea?")),
        (vec![202], vec![202])
    );

    let first = register(&mut server, "r1");
    let lost = messages(server.advance(500));
    let repeated = messages(server.advance(41_000));
    let second = server.receive_response(&udp(DESK), &repeated[0], 200);
    let second = messages(second.into_iter().chain(server.advance(100)).collect());
    server.receive_response(&udp(DESK), &second[0], 200);

    assert_eq!(first.len(), 1, "one at a time");
    assert_eq!(header(&first[0], Name::CallId), "m1");
    assert_eq!((first[0].request_uri(), &*body(&first[0])), ("sip:alice@10.0.0.8:5062", "lunch?"));
    assert!(text(&first[0]).contains("From: \"B\" <sip:bob@lab.test>;tag="), "{}", text(&first[0]));
    assert!(text(&first[0]).contains("Date: Thu, 01 Jan 1970 00:16:40 GMT"), "{}", text(&first[0]));
    assert_eq!(text(&lost[0]), text(&first[0]), "a retransmission");
    assert_eq!(header(&repeated[0], Name::CallId), "m1");
    assert_eq!(cseq(&repeated[0]), cseq(&first[0]), "the phone recognises a repeat");
    assert_eq!((header(&second[0], Name::CallId), &*body(&second[0])), ("m2", "or tea?"));
    assert!(register(&mut server, "r2").is_empty(), "both were accepted");
}

#[test]
fn a_new_leader_gives_the_previous_one_a_second_to_remove_accepted_messages() {
    let mut server = Server::with_digest();
    leave(&mut server, "m1", "lunch?");
    server.term = 2;

    assert!(register(&mut server, "r1").is_empty());
    assert_eq!(messages(server.advance(1_000)).len(), 1);
}

#[test]
fn a_new_message_does_not_repeat_the_message_in_flight() {
    let mut server = Server::with_digest();
    leave(&mut server, "m1", "lunch?");
    let first = register(&mut server, "r1");

    let (_, mut sent) = send(&mut server, "m2", "Content-Type: text/plain\n", "or tea?");
    sent.extend(messages(server.advance(100)));
    sent.extend(messages(server.receive_response(&udp(DESK), &first[0], 200)));
    sent.extend(messages(server.advance(100)));

    assert_eq!(sent.iter().map(body).collect::<Vec<_>>(), ["or tea?"]);
}

#[test]
fn a_leader_that_shuts_down_waits_for_the_message_in_flight_and_sends_no_other() {
    let mut server = Server::with_digest();
    leave(&mut server, "m1", "lunch?");
    leave(&mut server, "m2", "or tea?");
    let first = register(&mut server, "r1");

    assert!(!server.begin_stop());
    let mut sent = server.receive_response(&udp(DESK), &first[0], 200);
    sent.extend(server.advance(100));

    assert!(messages(sent).is_empty() && server.begin_stop());
}

#[test]
fn a_message_that_a_phone_refuses_delays_no_other_one_and_waits_for_another_phone() {
    let mut server = Server::with_digest();
    leave(&mut server, "encrypted", "...");
    leave(&mut server, "plain", "lunch?");
    let answer = |server: &mut Server, sent: Vec<Message>, status| {
        assert_eq!(sent.len(), 1, "{sent:?}");
        let next = server.receive_response(&udp(DESK), &sent[0], status);
        (
            header(&sent[0], Name::CallId).to_owned(),
            messages(next.into_iter().chain(server.advance(100)).collect()),
        )
    };

    let sent = register(&mut server, "r1");
    let (first, next) = answer(&mut server, sent, 415);
    let (second, next) = answer(&mut server, next, 200);
    assert_eq!([&*first, &second], ["encrypted", "plain"]);
    assert!(next.is_empty(), "{next:?}");

    assert!(messages(server.advance(30_000)).is_empty());
    let again = register(&mut server, "r2");
    assert_eq!(answer(&mut server, again, 200).0, "encrypted");
    assert!(register(&mut server, "r3").is_empty());
}

#[test]
fn each_phone_gets_each_message_once_in_an_attempt_whatever_the_phones_answer() {
    for accepted in ["5060", "nothing"] {
        let mut server = Server::with_digest();
        for message in 0..5 {
            leave(&mut server, &format!("m{message}"), "hi");
        }
        let mut waiting = register(&mut server, "r1");
        let contact = "Contact: <sip:alice@10.0.0.9:5062>\nExpires: 3600\n";
        let hall = request("REGISTER", "alice", "sip:lab.test", "r2", contact, "");
        waiting.extend(messages(logged_in(&mut server, DESK, "alice", &hall)));
        waiting.extend(messages(server.advance(100)));

        let mut sent = BTreeSet::new();
        while let Some(message) = waiting.pop() {
            // Retransmissions have the same branch.
            sent.insert(message.branch().unwrap_or_default().to_owned());
            let status = if message.request_uri().ends_with(accepted) { 200 } else { 415 };
            waiting.extend(messages(server.receive_response(&udp(DESK), &message, status)));
            waiting.extend(messages(server.advance(10)));
        }

        assert!((10..=11).contains(&sent.len()), "{sent:?}");
        assert!(messages(server.advance(30_000)).is_empty());
    }
}

#[test]
fn a_message_that_no_phone_accepts_ends_after_a_week() {
    let mut server = Server::with_digest();
    leave(&mut server, "m1", "lunch?");
    for _ in 0..7 {
        assert!(messages(server.advance(DAY)).is_empty(), "alice is offline");
    }
    server.advance(3_601_000);

    assert!(register(&mut server, "r1").is_empty());
}

#[test]
fn only_authenticated_senders_leave_messages_and_not_for_those_who_do_not_want_to_be_disturbed() {
    let mut open = Server::open();
    let message = request("MESSAGE", "bob", "sip:alice@lab.test", "m", "Content-Type: text/plain\n", "hi");
    assert_eq!(statuses(&open.receive(&udp(PHONE), &message)), [480], "an open service has no accounts");

    let mut server = Server::with_digest();
    assert_eq!(statuses(&server.receive(&udp(PHONE), &message)), [401]);
    let of_eve = message.replace("<sip:bob@", "<sip:eve@");
    assert_eq!(statuses(&logged_in(&mut server, PHONE, "bob", &of_eve)), [403], "From is another user");

    let calls = r#"{"time_zone": "UTC", "do_not_disturb": {"in_every_status": true, "hours": "0:00-24:00"}}"#;
    server.store("alice@lab.test", "call-rules", calls);
    assert_eq!(leave(&mut server, "m2", "hi"), [480]);
    server.store("alice@lab.test", "call-rules", "");
    assert_eq!(leave(&mut server, "m3", "hi"), [202]);
    server.store("alice@lab.test", "pres-rules", &rules(&[(&one("bob"), "block", "")]));
    assert_eq!(leave(&mut server, "m4", "hi"), [403], "alice has blocked bob");
}

#[test]
fn a_sender_that_the_upstream_has_authenticated_is_not_asked_again() {
    let mut server = Server::with_digest();
    let message = request("MESSAGE", "bob", "sip:alice@lab.test", "m", "Content-Type: text/plain\n", "hi");

    assert_eq!(statuses(&server.receive_report(&message, SECRET)), [202]);
    assert_eq!(statuses(&server.receive_report(&message.replace("z9hG4bKm", "z9hG4bKn"), "another")), [503]);
    assert_eq!(register(&mut server, "r1").len(), 1);
}

#[test]
fn messages_for_a_user_are_limited() {
    let mut server = Server::with_digest();
    for number in 0..64 {
        assert_eq!(leave(&mut server, &format!("m{number}"), "hi"), [202]);
    }

    assert_eq!(leave(&mut server, "one-more", "hi"), [480]);
    let long = request("MESSAGE", "bob", "sip:alice@lab.test", "long", "", &"x".repeat(10_000));
    assert_eq!(statuses(&server.receive(&udp(PHONE), &long)), [413]);
}

/// Sends a MESSAGE of bob with these headers. Returns the status and the messages to alice's phones.
fn send(server: &mut Server, call: &str, headers: &str, text: &str) -> (Vec<u16>, Vec<Message>) {
    let sent = logged_in(
        server,
        PHONE,
        "bob",
        &request("MESSAGE", "bob", "sip:alice@lab.test", call, headers, text),
    );
    (statuses(&sent), messages(sent))
}

#[test]
fn a_kept_message_has_the_headers_of_its_body() {
    let mut server = Server::with_digest();
    send(
        &mut server,
        "m1",
        "c: text/plain\ne: deflate\nContent-Language: de\nSubject: Lunch\nExpires: 600\n",
        "xyz",
    );

    let delivered = text(&register(&mut server, "r1")[0]);

    for line in ["Content-Encoding: deflate", "Content-Language: de", "Subject: Lunch", "Expires: 600"] {
        assert!(delivered.contains(&format!("\r\n{line}\r\n")), "{line}: {delivered}");
    }
}

#[test]
fn a_message_is_not_delivered_after_its_expires() {
    let mut server = Server::with_digest();
    send(&mut server, "m1", "Content-Type: text/plain\nExpires: 60\n", "the taxi is here");
    leave(&mut server, "m2", "call me");

    server.advance(61_000);
    let mut sent = register(&mut server, "r1");
    sent.extend(messages(server.advance(100)));

    assert_eq!(sent.iter().map(body).collect::<Vec<_>>(), ["call me"]);
}

#[test]
fn a_message_that_a_phone_fails_on_delays_no_other_one() {
    let mut server = Server::with_digest();
    leave(&mut server, "m1", "indigestible");
    leave(&mut server, "m2", "lunch?");
    let first = register(&mut server, "r1");

    server.receive_response(&udp(DESK), &first[0], 500);

    assert_eq!(body(&messages(server.advance(100))[0]), "lunch?");
}

#[test]
fn typing_notices_and_receipts_reach_online_phones_and_are_never_kept() {
    let cpim = "From: <sip:bob@lab.test>\r\n\r\nContent-type: message/imdn+xml\r\n\r\n<imdn/>";
    let transient = [
        ("application/im-iscomposing+xml", "<isComposing/>"),
        ("message/imdn+xml", "<imdn/>"),
        ("Message/CPIM", cpim),
    ];
    for (content_type, content) in transient {
        let (mut server, headers) = (Server::with_digest(), format!("Content-Type: {content_type}\n"));

        assert_eq!(send(&mut server, "m1", &headers, content).0, [480], "{content_type}");
        assert!(register(&mut server, "r1").is_empty());
        let (status, relayed) = send(&mut server, "m2", &headers, content);

        assert_eq!((status, body(&relayed[0])), (vec![202], content.to_owned()));
        server.receive_response(&udp(DESK), &relayed[0], 415);
        assert!(register(&mut server, "r2").is_empty());
    }
}

#[test]
fn a_repeat_of_a_message_that_was_delivered_is_not_kept_again() {
    let mut server = Server::with_digest();
    let message =
        request("MESSAGE", "bob", "sip:alice@lab.test", "m", "Content-Type: text/plain\n", "transfer 100");
    server.receive_report(&message, SECRET);
    let delivered = register(&mut server, "r1");
    server.receive_response(&udp(DESK), &delivered[0], 200);

    // The transaction has ended, as at another manager.
    server.advance(33_000);
    let repeated = server.receive_report(&message, SECRET);

    assert_eq!(statuses(&repeated), [202]);
    assert!(messages(server.advance(100)).is_empty());
}

#[test]
fn an_accepted_message_is_not_sent_again_while_its_removal_fails() {
    let mut server = Server::with_digest();
    leave(&mut server, "m1", "lunch?");
    let delivered = register(&mut server, "r1");

    server.log_paused = true;
    server.receive_response(&udp(DESK), &delivered[0], 200);
    server.fail_commands();
    let again: Vec<_> = (0..3).flat_map(|_| messages(server.advance(41_000))).collect();
    server.log_paused = false;
    server.commit_all();

    assert!(again.is_empty() && register(&mut server, "r2").is_empty(), "{again:?}");
}
