//! Known faults of other presence servers in transport, transactions, CSeq, retransmission, the order of NOTIFYs and lost
//! connections, with a test for each.

use sip::{Message, Method, Name};

use super::phone::{OPEN, PHONE, PRESENCE, body, cseq, header, notify, publish, statuses, subscribe, to_tag};
use super::server::{Server, stream, udp};

const PUBLISHER: &str = "198.51.100.8:40000";

fn notifies(sent: &[Message]) -> Vec<&Message> {
    sent.iter().filter(|message| message.is_request() && message.method() == Method::Notify).collect()
}

fn noted(note: u32) -> String {
    OPEN.replace("</tuple>", &format!("<note>n{note}</note></tuple>"))
}

/// Publishes. Returns the entity-tag and the messages to watchers.
fn published(server: &mut Server, cseq: u32, tag: &str, body: &str) -> (String, Vec<Message>) {
    let if_match = if tag.is_empty() { String::new() } else { format!("SIP-If-Match: {tag}\n") };
    let sent = server.receive(&udp(PUBLISHER), &publish(cseq, &format!("{PRESENCE}{if_match}"), body));
    assert_eq!(statuses(&sent), [200]);
    (header(&sent[0], Name::SipEtag).to_owned(), sent[1..].to_vec())
}

#[test]
fn while_a_notify_is_unanswered_changes_wait_and_only_the_newest_is_sent() {
    let mut server = Server::open();
    let first = server.receive(&udp(PHONE), &subscribe(1, "", PRESENCE));
    let mut tag = String::new();
    for cseq in 1..=50 {
        let (next, sent) = published(&mut server, cseq, &tag, &noted(cseq));
        assert!(sent.is_empty(), "no second NOTIFY while one is unanswered");
        tag = next;
    }

    let sent = server.receive_response(&udp(PHONE), &first[1], 200);

    assert_eq!(sent.len(), 1, "one NOTIFY for fifty changes");
    assert!(body(&sent[0]).contains("n50"), "{}", body(&sent[0]));
    assert!(server.receive_response(&udp(PHONE), &sent[0], 200).is_empty());
}

#[test]
fn no_two_notifies_of_a_dialog_have_one_cseq_and_each_is_higher_than_the_last() {
    let mut server = Server::open();
    let sent = server.receive(&udp(PHONE), &subscribe(1, "", PRESENCE));
    let dialog = to_tag(&sent[0]);
    let (mut last, mut tag) = (sent[1].clone(), String::new());
    for round in 1..=30 {
        let status = if round % 3 == 0 { 500 } else { 200 };
        server.receive_response(&udp(PHONE), &last, status);
        let mut sent = published(&mut server, round, &tag, &noted(round));
        if round % 7 == 0 {
            sent.1.extend(server.receive(&udp(PHONE), &subscribe(round + 1, &dialog, PRESENCE)));
        }
        tag = sent.0;
        for notify in notifies(&sent.1) {
            assert!(cseq(notify) > cseq(&last), "round {round}");
            last = notify.clone();
        }
    }
}

#[test]
fn a_notify_answered_500_is_followed_by_the_newest_state() {
    let mut server = Server::open();
    let sent = server.receive(&udp(PHONE), &subscribe(1, "", PRESENCE));
    published(&mut server, 1, "", &noted(1));

    let sent = server.receive_response(&udp(PHONE), &sent[1], 500);

    assert_eq!(sent.len(), 1, "the change since the refused NOTIFY is sent at once");
    assert!(body(&sent[0]).contains("n1"));
}

#[test]
fn a_repeated_publish_gets_the_same_entity_tag_and_later_ones_succeed() {
    let mut server = Server::open();
    let (tag, _) = published(&mut server, 1, "", &noted(1));
    let (second, _) = published(&mut server, 2, &tag, &noted(2));

    let (repeated, _) = published(&mut server, 2, &tag, &noted(2));
    published(&mut server, 3, &second, &noted(3));

    assert_eq!(repeated, second);
}

#[test]
fn of_two_publishes_with_one_entity_tag_the_second_is_answered_412() {
    let mut server = Server::open();
    let (tag, _) = published(&mut server, 1, "", &noted(1));
    server.log_paused = true;
    let more = format!("{PRESENCE}SIP-If-Match: {tag}\n");
    server.receive(&udp(PUBLISHER), &publish(2, &more, &noted(2)));
    server.receive(&udp(PUBLISHER), &publish(3, &more, &noted(3)));

    let sent = server.commit_all();

    assert_eq!(statuses(&sent), [200, 412], "in the order of arrival");
}

#[test]
fn a_change_after_a_lost_notify_is_notified() {
    let mut server = Server::open();
    server.receive(&udp(PHONE), &subscribe(1, "", PRESENCE));
    for _ in 0..33 {
        server.advance(1_000);
    }
    published(&mut server, 1, "", &noted(1));

    let retransmitted = server.advance(1_000);
    let sent = server.accept(retransmitted);

    assert_eq!(sent.len(), 2, "the retry, and then the change");
    assert!(body(&sent[1]).contains("n1"));
}

#[test]
fn end_on_timeout_ends_the_subscription_of_a_watcher_that_does_not_answer() {
    for away in [None, Some(408), Some(480)] {
        let mut server = Server::with_settings(true, |settings| settings.end_on_timeout = true);
        let sent = server.receive(&udp(PHONE), &subscribe(1, "", PRESENCE));

        match away {
            Some(status) => drop(server.receive_response(&udp(PHONE), &sent[1], status)),
            None => (0..33).for_each(|_| drop(server.advance(1_000))),
        }

        let refresh = server.answer_to(&udp(PHONE), &subscribe(2, &to_tag(&sent[0]), PRESENCE));
        assert_eq!(refresh.status(), Some(481), "{away:?}");
    }
}

#[test]
fn a_481_to_the_first_notify_ends_the_subscription_only_when_repeated() {
    let mut server = Server::open();
    let sent = server.receive(&udp(PHONE), &subscribe(1, "", PRESENCE));

    assert!(server.receive_response(&udp(PHONE), &sent[1], 481).is_empty());
    let again = server.advance(1_000);
    assert_eq!(notifies(&again).len(), 1, "the second NOTIFY, after the 200 has arrived");
    assert!(cseq(&again[0]) > cseq(&sent[1]));
    server.receive_response(&udp(PHONE), &again[0], 481);

    let refresh = server.answer_to(&udp(PHONE), &subscribe(2, &to_tag(&sent[0]), PRESENCE));
    assert_eq!(refresh.status(), Some(481));
    assert!(server.advance(120_000).is_empty(), "nothing more is sent");
}

#[test]
fn a_watcher_that_never_answers_is_retried_at_growing_intervals() {
    let mut server = Server::open();
    server.receive(&udp(PHONE), &subscribe(1, "", "Event: presence\nExpires: 86400\n"));
    let sent = |server: &mut Server| -> usize { (0..600).map(|_| server.advance(1_000).len()).sum() };

    let (first, later) = (sent(&mut server), (0..3).map(|_| sent(&mut server)).last().unwrap());

    assert!(later < first, "{later} in the last ten minutes, {first} in the first");
    assert_eq!(server.subscriptions(), 1);
}

#[test]
fn abandoned_subscriptions_of_restarted_phones_expire() {
    let mut server = Server::open();
    for call in 0..100 {
        let request = subscribe(1, "", "Event: presence\nExpires: 60\n")
            .replace("Call-ID: watch", &format!("Call-ID: watch-{call}"))
            .replace("bKs1", &format!("bKs{call}x"));
        let sent = server.receive(&udp(PHONE), &request);
        server.receive_response(&udp(PHONE), &sent[1], 200);
    }
    assert_eq!(server.subscriptions(), 100);

    for _ in 0..130 {
        for notify in server.advance(1_000) {
            server.receive_response(&udp(PHONE), &notify, 200);
        }
    }

    assert_eq!(server.subscriptions(), 0);
}

#[test]
fn a_notify_goes_over_the_connection_of_its_watcher_and_no_other() {
    let mut server = Server::open();
    let second = subscribe(1, "", PRESENCE).replace("Call-ID: watch", "Call-ID: other");
    for (flow, request) in [(stream(PHONE, 7), subscribe(1, "", PRESENCE)), (stream(PHONE, 8), second)] {
        let sent = server.receive(&flow, &request);
        server.receive_response(&flow, &sent[1], 200);
    }

    let mut flows = server.flows(&udp(PUBLISHER), &publish(1, PRESENCE, OPEN));

    flows.sort_by_key(|flow| flow.connection);
    assert_eq!(flows, [udp(PUBLISHER), stream(PHONE, 7), stream(PHONE, 8)]);
}

#[test]
fn many_subscribes_without_credentials_leave_no_state() {
    let mut server = Server::with_digest();
    for call in 0..2_000 {
        let request = subscribe(1, "", "Event: presence\n")
            .replace("Call-ID: watch", &format!("Call-ID: c{call}"))
            .replace("bKs1", &format!("bKf{call}"));
        assert_eq!(statuses(&server.receive(&udp(PHONE), &request)), [401]);
    }

    assert_eq!(server.subscriptions(), 0);
    assert!(server.advance(60_000).is_empty());
}

#[test]
fn a_watcher_that_has_seen_higher_cseqs_is_notified_after_few_attempts() {
    let mut server = Server::open();
    let mut sent = server.receive(&udp(PHONE), &subscribe(1, "", PRESENCE));
    let first = cseq(&sent[1]);
    // The managers began with older data again.
    let seen = first + 20_000;

    let mut attempts = 0;
    while cseq(sent.last().unwrap()) <= seen {
        attempts += 1;
        let refused = sent.last().unwrap().clone();
        sent = server.receive_response(&udp(PHONE), &refused, 500);
        assert_eq!(sent.len(), 1, "a NOTIFY at once");
    }

    assert!(attempts < 10, "{attempts}");
}

#[test]
fn a_subscription_that_expired_in_an_outage_can_be_refreshed() {
    let mut server = Server::open();
    let (answer, _) = server.subscribed(&subscribe(1, "", PRESENCE));
    server.lose_majority(610_000);
    assert!(server.advance(100).is_empty() && server.advance(30_000).is_empty());

    let (_, notify) = server.subscribed(&subscribe(2, &to_tag(&answer), PRESENCE));

    assert_eq!(header(&notify, Name::SubscriptionState), "active;expires=600");
    assert!(server.advance(60_000).is_empty());
}

#[test]
fn state_that_expired_in_an_outage_is_shown_until_phones_could_renew_it() {
    let mut server = Server::open();
    server.receive(&udp(PHONE), &publish(1, "Event: presence\nExpires: 60\n", OPEN));
    let (_, open) = server.subscribed(&subscribe(1, "", PRESENCE));
    assert!(body(&open).contains("<basic>open</basic>"));

    server.lose_majority(70_000);
    assert!(server.advance(100).is_empty() && server.advance(30_000).is_empty());

    let expired = server.advance(11_000);
    assert!(body(notify(&expired)).contains("<basic>closed</basic>"), "{expired:?}");
}
