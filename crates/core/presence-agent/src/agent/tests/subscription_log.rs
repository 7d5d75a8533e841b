use std::cell::RefCell;
use std::io;
use std::sync::Once;

use presence::status::Status;
use sip::{Message, MessageLimits, ResponseWriter};

use crate::agent::testing::{Manager, config, now};

const SUBSCRIBE: &str = "SUBSCRIBE sip:alice@lab.test";
const DIALOG: &str = "Call-ID: lamp\r\nTo: <sip:alice@lab.test>\r\n";

#[test]
fn the_log_explains_a_subscription_from_its_challenge_to_its_end() {
    capture_log();
    let mut manager = Manager::start(config(false), None);

    manager.request(SUBSCRIBE, DIALOG, "");
    manager.request(SUBSCRIBE, &format!("{DIALOG}P-Asserted-Identity: <sip:bob@lab.test>\r\n"), "");
    manager.set_source("portal", Some(Status::Away));
    answer_notify(&mut manager, 200);
    answer_notify(&mut manager, 481);

    let expected = [
        ("Refused a SUBSCRIBE", "status=401"),
        ("Billing decided", "decision=Allow"),
        ("Accepted a SUBSCRIBE", "kind=Initial"),
        ("This manager notifies the watcher", "epoch=1 state=Active"),
        ("Sent a NOTIFY", "cseq=4097"),
        ("Withheld a NOTIFY", "the previous NOTIFY has no response yet"),
        ("A NOTIFY has ended", "status=200"),
        ("Sent a NOTIFY", "cseq=4098"),
        ("A NOTIFY has ended", "status=481"),
        ("Ending the subscription", "its NOTIFYs fail"),
    ];
    let log = String::from_utf8(LOG.take()).unwrap();
    let lines: Vec<_> = log.lines().filter(|line| line.contains("call_id=")).collect();
    assert_eq!(lines.len(), expected.len(), "{log}");
    for (line, (step, detail)) in lines.iter().zip(expected) {
        for part in [step, detail, r#"call_id="lamp""#, "bob@lab.test", "alice@lab.test"] {
            assert!(line.contains(part), "{part} is not in {line}");
        }
    }
    assert!(!log.contains("nonce"), "{log}");
}

#[test]
fn one_field_finds_the_publishes_of_a_presentity_and_no_line_has_their_document() {
    const PUBLISH: &str = "PUBLISH sip:bob@lab.test";
    let document = "<presence xmlns='urn:ietf:params:xml:ns:pidf' entity='sip:bob@lab.test'><note>dentist</note></presence>";
    let mut manager = Manager::start(config(true), None);
    capture_log();

    manager.request(PUBLISH, "SIP-If-Match: unknown\r\n", document);
    manager.request(PUBLISH, "", document);

    let log = String::from_utf8(LOG.take()).unwrap();
    let found: Vec<_> = log.lines().filter(|line| line.contains(r#"presentity="bob@lab.test""#)).collect();
    let steps = ["Refused a PUBLISH", "status=412", "Accepted a PUBLISH", "The state has changed"];
    let places = steps.map(|step| found.iter().position(|line| line.contains(step)));
    assert!(places.iter().all(Option::is_some) && places.is_sorted(), "{log}");
    assert!(!log.contains("dentist"), "{log}");
}

fn answer_notify(manager: &mut Manager, status: u16) {
    let notify = Message::parse(manager.sent.clone().into(), &MessageLimits::default()).unwrap();
    let response =
        Message::parse(ResponseWriter::new(&notify, status).finish(), &MessageLimits::default()).unwrap();
    manager.agent.handle_response(&response, now());
    manager.perform();
}

/// Sets the filter of the manual for all threads. With a subscriber for one thread, another test could disable a line by reaching it first.
fn capture_log() {
    static SUBSCRIBER: Once = Once::new();
    let subscriber = tracing_subscriber::fmt().with_env_filter("info,subscriptions=debug");
    SUBSCRIBER.call_once(|| subscriber.without_time().with_ansi(false).with_writer(|| ThreadLog).init());
    LOG.take();
}

thread_local! {
    static LOG: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

struct ThreadLog;

impl io::Write for ThreadLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        LOG.with_borrow_mut(|log| log.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
