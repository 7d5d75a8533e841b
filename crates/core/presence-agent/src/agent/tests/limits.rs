use std::assert_matches;
use std::collections::BTreeSet;
use std::time::Duration;

use placement::Slot;
use presence::status::Status;
use sip::{Message, MessageLimits, ResponseWriter};

use crate::agent::testing::{Manager, config, now};
use crate::api::ApiReply;
use crate::config::AgentLimits;
use crate::shard::Bound;
use crate::subscriber::testing::{DISPATCHER, Office};
use crate::values::Now;

const BODY: &str = "<presence xmlns=\"urn:ietf:params:xml:ns:pidf\" entity=\"sip:bob@lab.test\">\
    <tuple id=\"a\"><status><basic>open</basic></status></tuple></presence>";

#[test]
fn a_reload_changes_quotas_but_not_the_sizes_of_tables() {
    let mut manager = Manager::start(config(true), None);

    manager.agent.set_limits(&AgentLimits { document: 10, pending: 0, ..AgentLimits::default() }, 1);

    assert_eq!(manager.request("PUBLISH sip:bob@lab.test", "", BODY), 413);
    assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", "", ""), 200);
}

#[test]
fn the_refusal_at_a_limit_names_the_setting() {
    let mut manager = Manager::start(config(true), None);
    manager.agent.env.config.limits.pending = 0;

    let status = manager.request("SUBSCRIBE sip:bob@lab.test", "", "");

    assert_eq!(
        (status, manager.header("Warning")),
        (503, "399 vedette \"a limit is reached: limits.pending\"")
    );
}

#[test]
fn the_refusal_at_a_full_log_names_the_setting() {
    let mut manager = Manager::start(config(true), None);
    manager.is_log_full = true;

    let status = manager.request("SUBSCRIBE sip:bob@lab.test", "", "");

    assert_eq!(
        (status, manager.header("Warning")),
        (503, "399 vedette \"a limit is reached: limits.proposals\"")
    );
}

#[test]
fn a_subscribe_whose_quota_was_counted_before_a_split_is_proposed_again_and_accepted() {
    let subscribe = |moving_slot| {
        let mut manager = Manager::start(config(false), None);
        manager.moving_slot = moving_slot;
        let identity = "P-Asserted-Identity: <sip:bob@lab.test>\r\n";
        let status = manager.request("SUBSCRIBE sip:bob@lab.test", identity, "");
        (status, manager.urgencies.len())
    };
    let (_, usual_proposals) = subscribe(None);

    let overtaken = subscribe(Some(Slot::of_text("somebody@else.test")));

    assert_eq!(overtaken, (200, usual_proposals + 1));
}

#[test]
fn a_key_at_the_quota_waits_for_the_check_of_an_owner_that_has_just_started() {
    for (is_leftover, expected) in [(true, 200), (false, 480)] {
        let mut config = config(false);
        config.limits.subscriptions_per_account = 1;
        let mut office = Office::start(config.clone());
        office.watch("ann@lab.test", "bob@lab.test", "dialog");
        office.restart(config);
        office.disconnect();
        office.are_phones_silent = is_leftover;
        office.status = 0;

        office.watch("ann@lab.test", "bob@lab.test", "dialog");
        office.connect(DISPATCHER, 2);
        office.wait(2_000);

        assert_eq!(office.status, expected);
    }
}

#[test]
fn a_notify_and_its_retransmission_wait_until_they_are_allowed() {
    let mut manager = Manager::start(config(true), None);
    let allow = |manager: &mut Manager, count, now| {
        manager.agent.handle_timeout(now, None);
        manager.agent.allow_notifies(count, BTreeSet::new(), now);
        manager.perform();
        std::mem::take(&mut manager.sent)
    };
    allow(&mut manager, 0, now());
    assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", "", ""), 200);
    assert_eq!(manager.request("PUBLISH sip:bob@lab.test", "", BODY), 200);
    let later = Now { monotonic: now().monotonic + Duration::from_millis(500), ..now() };

    let sent =
        [(0, now()), (1, now()), (0, later), (1, later)].map(|(count, now)| allow(&mut manager, count, now));

    assert!(sent[1].contains("<basic>open</basic>"), "{sent:?}");
    assert_eq!(sent, ["", &sent[1], "", &sent[1]]);
}

#[test]
fn a_notify_is_not_retransmitted_while_its_response_may_wait_among_the_inputs() {
    let mut manager = Manager::start(config(true), None);
    assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", "", ""), 200);
    let first = std::mem::take(&mut manager.sent);
    manager.agent.set_input_delay(Duration::from_secs(2));

    let sent = [2_499, 2_500].map(|millis| {
        let later = Now { monotonic: now().monotonic + Duration::from_millis(millis), ..now() };
        manager.agent.handle_timeout(later, None);
        manager.perform();
        assert!(manager.agent.poll_timeout() > later.monotonic, "the driver would never sleep");
        std::mem::take(&mut manager.sent)
    });

    assert_eq!(sent, ["", &first]);
}

#[test]
fn a_response_that_arrived_in_time_counts_although_it_is_handled_after_timer_f() {
    let mut manager = Manager::start(config(true), None);
    let parse = |bytes| Message::parse(bytes, &MessageLimits::default()).unwrap();
    manager.request("SUBSCRIBE sip:bob@lab.test", "", "");
    let notify = parse(std::mem::take(&mut manager.sent).into());
    manager.request("PUBLISH sip:bob@lab.test", "", BODY);
    manager.agent.set_input_delay(Duration::from_secs(2));
    let later = Now { monotonic: now().monotonic + Duration::from_secs(33), ..now() };

    manager.agent.handle_response(&parse(ResponseWriter::new(&notify, 200).finish()), later);
    manager.perform_at(later);

    assert!(manager.sent.contains("<basic>open</basic>"), "the next NOTIFY follows: {}", manager.sent);
}

#[test]
fn a_notify_waits_for_a_free_transaction_and_does_not_fail() {
    let mut config = config(true);
    config.limits.client_transactions = 1;
    let mut manager = Manager::start(config, None);
    let parse = |bytes| Message::parse(bytes, &MessageLimits::default()).unwrap();
    manager.request("SUBSCRIBE sip:bob@lab.test", "", "");
    let first = parse(std::mem::take(&mut manager.sent).into());
    manager.request("SUBSCRIBE sip:bob@lab.test", "Contact: <sip:bob@192.0.2.8>\r\n", "");
    assert_eq!(manager.sent, "");

    manager.agent.handle_response(&parse(ResponseWriter::new(&first, 200).finish()), now());
    manager.perform();

    assert!(manager.sent.starts_with("NOTIFY sip:bob@192.0.2.8 "), "no retry is awaited: {}", manager.sent);
}

#[test]
fn a_next_hop_that_lags_delays_only_its_own_watchers() {
    let mut manager = Manager::start(config(true), None);
    manager.agent.allow_notifies(9, ["192.0.2.7:5060".parse().unwrap()].into(), now());

    manager.request("SUBSCRIBE sip:bob@lab.test", "", "");
    assert_eq!(manager.sent, "");
    manager.request("SUBSCRIBE sip:bob@lab.test", "Contact: <sip:bob@192.0.2.8>\r\n", "");
    assert!(manager.sent.starts_with("NOTIFY sip:bob@192.0.2.8 "));
    manager.request("PUBLISH sip:bob@lab.test", "", BODY);
    manager.agent.allow_notifies(9, BTreeSet::new(), now());
    manager.perform();

    assert!(
        manager.sent.starts_with("NOTIFY sip:bob@192.0.2.7 ") && manager.sent.contains("<basic>open</basic>")
    );
}

#[test]
fn during_a_shortage_existing_state_can_be_refreshed_changed_and_removed_but_not_added() {
    let mut manager = Manager::start(config(true), None);
    let published = manager.request("PUBLISH sip:bob@lab.test", "", BODY);
    let tag = format!("SIP-If-Match: {}\r\n", manager.header("SIP-ETag"));
    let others =
        ["REGISTER sip:lab.test", "SUBSCRIBE sip:bob@lab.test"].map(|line| manager.request(line, "", ""));
    assert_eq!((published, others), (200, [200, 200]));

    for bound in [Bound::Memory, Bound::Disk] {
        manager.agent.set_shortage(Some(bound));
        for (line, headers, body) in [
            ("PUBLISH sip:carol@lab.test", "", BODY),
            ("SUBSCRIBE sip:bob@lab.test", "", ""),
            ("REGISTER sip:lab.test", "Contact: <sip:bob@192.0.2.8>\r\n", ""),
        ] {
            assert_eq!(manager.request(line, headers, body), 503, "{line}");
            assert_eq!(manager.header("Retry-After"), "30");
        }
    }

    assert_eq!(manager.request("REGISTER sip:lab.test", "", ""), 200);
    assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", "Expires: 0\r\n", ""), 200, "a fetch");
    assert_eq!(manager.request("PUBLISH sip:bob@lab.test", &tag, BODY), 200);
    assert_eq!(
        manager.request("PUBLISH sip:bob@lab.test", "", BODY),
        200,
        "a client that lost its entity-tag replaces its publication"
    );
    assert_eq!(manager.request("REGISTER sip:lab.test", "Expires: 0\r\n", ""), 200);

    manager.agent.set_shortage(None);
    assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", "", ""), 200);
}

#[test]
fn during_a_shortage_programs_can_change_and_remove_sources_but_not_add_them() {
    let mut manager = Manager::start(config(true), None);
    assert_matches!(manager.set_source("portal", Some(Status::Away)), ApiReply::Done(_));

    manager.agent.set_shortage(Some(Bound::Memory));

    assert_eq!(manager.set_source("calendar", Some(Status::Away)), ApiReply::Short(Bound::Memory));
    assert_matches!(manager.set_source("portal", Some(Status::Available)), ApiReply::Done(_));
    assert_matches!(manager.set_source("portal", None), ApiReply::Done(_));
}

#[test]
fn a_notify_that_cannot_be_sent_has_an_age_until_it_is_sent() {
    let mut manager = Manager::start(config(true), None);
    let wait = Duration::from_secs(7);
    let later = now().monotonic + wait;
    manager.agent.allow_notifies(0, BTreeSet::new(), now());
    assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", "", ""), 200);
    assert_eq!(manager.agent.due_notify(later), wait);

    manager.agent.allow_notifies(1, BTreeSet::new(), now());

    assert!(manager.agent.due_notify(later).is_zero());
}
