//! The voicemail lamp as PBXs and phones use it beyond RFC 3842.

use presence_agent::auth::{BillingDecision, Invalidated};
use presence_agent::config::SharedMailbox;
use presence_agent::driver::Input;
use sip::{Message, Name};

use super::lamps::{rules, signed};
use super::phone::{PHONE, body, header, publish, statuses, to_tag, watch};
use super::rfc3680::register;
use super::server::{Server, config, udp};

const MAILBOX: &str = "Event: message-summary\nExpires: 600\n";
const SERVER: &str = "198.51.100.9:5060";

#[test]
fn the_notify_of_a_voicemail_server_needs_the_right_to_publish_and_does_not_expire() {
    for (account, status, shown) in [("pbx", 200, "3/0"), ("bob", 403, "Waiting: no")] {
        let mut server = Server::with_digest();
        server.billing = Box::new(|subject, _| assert_ne!(subject.method, "NOTIFY"));

        let answer = signed(&mut server, SERVER, account, &report("alice", 1, 3));
        server.advance(2 * 86_400_000);

        assert_eq!(statuses(&answer), [status]);
        let sent = signed(&mut server, PHONE, "alice", &watch("alice", "alice", 1, "", MAILBOX));
        assert!(body(&sent[1]).contains(shown), "{account}");
    }
    let invalid = report("alice", 1, 3).replace("Waiting: yes", "Waiting: maybe");
    assert_eq!(statuses(&Server::open().receive(&udp(SERVER), &invalid)), [400]);
}

#[test]
fn the_voicemail_code_means_the_own_mailbox() {
    let mut server = Server::with_digest();
    signed(&mut server, SERVER, "pbx", &report("alice", 1, 3));

    let sent = signed(&mut server, PHONE, "alice", &watch("alice", "*97", 1, "", MAILBOX));
    let tag = to_tag(&sent[0]);
    assert!(body(&server.accept(sent)[0]).contains("3/0"));
    let (_, refreshed) = server.exchange(&watch("alice", "*97", 2, &tag, MAILBOX));
    assert!(body(&refreshed[0]).contains("3/0"));

    let as_alice = watch("alice", "*97", 3, "", MAILBOX);
    assert_eq!(statuses(&signed(&mut server, PHONE, "bob", &as_alice)), [403]);
}

#[test]
fn a_shared_mailbox_is_for_its_listed_users_while_they_are_listed() {
    let mut server = Server::with_settings(false, |settings| {
        let users = vec!["bob@lab.test".to_owned(), "100@lab.test".to_owned()];
        settings.mailboxes = vec![SharedMailbox { address: "600@lab.test".into(), users }];
    });
    server.billing = Box::new(|subject, answer| {
        answer.unknown_presentity = subject.presentity == "600@lab.test";
        match (&*subject.account, subject.method) {
            ("alice@lab.test", _) => {
                answer.addresses = vec![placement::PresentityKey::restored("100@lab.test")]
            }
            ("bob@lab.test", "SUBSCRIBE") => answer.decision = BillingDecision::Pending,
            _ => {}
        }
    });
    server.store("@lab.test", "pres-rules", &rules("allow", ""));
    for (user, mailbox, event, status) in [
        ("bob", "600", MAILBOX, 200),
        ("alice", "600", MAILBOX, 200),
        ("carol", "600", MAILBOX, 403),
        ("bob", "alice", MAILBOX, 403),
        ("bob", "600", "Event: reg\n", 403),
    ] {
        let sent = signed(&mut server, PHONE, user, &watch(user, mailbox, event.len() as u32, "", event));
        assert_eq!(statuses(&sent), [status], "{user} {mailbox}");
        server.accept(sent);
    }

    let sent = signed(&mut server, SERVER, "pbx", &report("600", 1, 3));
    assert_eq!(counts(&server.accept(sent)), ["3/0", "3/0"]);

    let sent = server.restart(presence_agent::AgentConfig { incarnation: 2, ..config(false) });
    let ended = server.accept(sent);
    assert_eq!(
        ended.iter().filter(|one| header(one, Name::SubscriptionState).contains("rejected")).count(),
        2
    );
}

#[test]
fn a_registered_phone_gets_its_lamp_at_each_change_and_registration_if_that_is_turned_on() {
    for is_on in [false, true] {
        let mut server = Server::with_settings(true, |settings| settings.voicemail_without_subscribe = is_on);
        let expected = |counts: &[&'static str]| if is_on { counts.to_vec() } else { Vec::new() };

        assert_eq!(
            lamps_after(&mut server, &register(1, "sip:alice@10.0.0.8", 600)),
            [""; 0],
            "no state yet"
        );
        assert_eq!(lamps_after(&mut server, &report("alice", 1, 3)), expected(&["3/0"]));
        assert_eq!(lamps_after(&mut server, &report("alice", 2, 3)), [""; 0]);
        assert_eq!(lamps_after(&mut server, &register(2, "sip:alice@10.0.0.9", 600)), expected(&["3/0"]));
        assert_eq!(lamps_after(&mut server, &report("alice", 3, 4)), expected(&["4/0", "4/0"]));
        assert_eq!(lamps_after(&mut server, &register(3, "sip:alice@10.0.0.9", 600)), expected(&["4/0"]));

        assert_eq!(lamps_after(&mut server, &watch("alice", "alice", 1, "", MAILBOX)), ["4/0"]);
        assert_eq!(lamps_after(&mut server, &report("alice", 4, 5)), ["5/0"], "the phone has subscribed");
    }
}

#[test]
fn a_lamp_without_a_subscription_ends_with_the_last_state_after_a_failure_and_a_new_leader() {
    let mut server = Server::with_settings(true, |settings| settings.voicemail_without_subscribe = true);
    lamps_after(&mut server, &register(1, "sip:alice@10.0.0.8", 600));
    server.receive(&udp(SERVER), &report("alice", 1, 1));
    let first = server.advance(10).remove(0);
    assert_eq!(lamps_after(&mut server, &report("alice", 2, 2)), [""; 0], "one NOTIFY is in flight");

    server.receive_response(&udp(PHONE), &first, 200);
    let second = server.advance(10).remove(0);
    server.receive_response(&udp(PHONE), &second, 503);
    assert!(server.advance(10).is_empty());
    let repeated = server.advance(15_000);
    assert_eq!(counts(&server.accept(repeated)), ["2/0"]);

    server.term += 1;
    let sent = server.advance(200);
    assert_eq!(counts(&server.accept(sent)), ["2/0"]);
}

#[test]
fn the_phones_of_a_blocked_account_get_no_counts() {
    let mut server = Server::with_settings(false, |settings| settings.voicemail_without_subscribe = true);
    signed(&mut server, PHONE, "alice", &register(1, "sip:alice@10.0.0.8", 600));
    let counts_after = |server: &mut Server, new| {
        let mut sent = signed(server, SERVER, "pbx", &report("alice", new, new));
        sent.extend(server.advance(10));
        counts(&server.accept(sent)).len()
    };
    assert_eq!(counts_after(&mut server, 1), 1);

    server.billing = Box::new(|subject, answer| {
        if subject.account == "alice@lab.test" {
            answer.decision = BillingDecision::Deny
        }
    });
    server.handle(Input::Invalidated(Invalidated::Accounts(vec![placement::PresentityKey::restored(
        "alice@lab.test",
    )])));
    server.advance(500);

    assert_eq!(counts_after(&mut server, 2), 0);
}

/// The NOTIFY of a voicemail server about so many new messages.
fn report(user: &str, cseq: u32, new: u32) -> String {
    let summary = format!("Messages-Waiting: yes\r\nVoice-Message: {new}/0\r\n");
    let request = publish(cseq, "Event: message-summary\nSubscription-State: terminated\n", &summary);
    request.replace("PUBLISH", "NOTIFY").replace("pidf+xml", "simple-message-summary").replace("alice", user)
}

/// Returns the counts in the NOTIFYs that follow a request.
fn lamps_after(server: &mut Server, request: &str) -> Vec<String> {
    let (_, mut notifies) = server.exchange(request);
    let later = server.advance(10);
    notifies.extend(server.accept(later));
    counts(&notifies)
}

fn counts(notifies: &[Message]) -> Vec<String> {
    notifies.iter().map(|notify| body(notify).trim_end().rsplit(' ').next().unwrap().to_owned()).collect()
}
