//! Requests that repeat an earlier one (RFC 3261 sections 17.2.3 and 8.2.2.2, RFC 3263 section 4.3), and new requests that
//! look the same: a restarted phone may use the same Call-ID, tag and CSeq again.

use sip::Name;

use super::phone::{OPEN, PHONE, PRESENCE, body, cseq, header, notify, publish, statuses, subscribe, to_tag};
use super::server::{Server, udp};

/// Returns the same request with another branch.
fn with_branch(request: &str, branch: &str) -> String {
    let (before, rest) = request.split_once(";branch=").expect("requests have a branch");
    let (_, after) = rest.split_once(';').expect("rport follows");
    format!("{before};branch=z9hG4bK{branch};{after}")
}

#[test]
fn a_restarted_phone_that_sends_an_identical_subscribe_is_notified() {
    let mut server = Server::open();
    let (_, first) = server.subscribed(&subscribe(1, "", PRESENCE));
    server.advance(40_000);

    let again = server.receive(&udp(PHONE), &with_branch(&subscribe(1, "", PRESENCE), "restarted"));

    assert_eq!(statuses(&again), [200]);
    assert!(
        cseq(notify(&again)) > cseq(&first),
        "the dialog identifiers are the same, so the CSeq must increase"
    );
    assert_eq!(server.subscriptions(), 1);
}

#[test]
fn a_restarted_phone_may_subscribe_right_after_a_refresh() {
    let mut server = Server::open();
    let (answer, _) = server.subscribed(&subscribe(1, "", PRESENCE));
    let (_, refreshed) = server.subscribed(&subscribe(2, &to_tag(&answer), PRESENCE));

    let again = server.receive(&udp(PHONE), &with_branch(&subscribe(1, "", PRESENCE), "restarted"));

    assert!(statuses(&again) == [200] && cseq(notify(&again)) > cseq(&refreshed));
}

#[test]
fn a_subscribe_repeated_through_another_dispatcher_is_a_repeat() {
    let mut server = Server::open();
    let (answer, _) = server.subscribed(&subscribe(1, "", PRESENCE));

    let again = server.receive(&udp(PHONE), &with_branch(&subscribe(1, "", PRESENCE), "elsewhere"));

    assert_eq!((statuses(&again), again.len()), (vec![200], 1));
    assert_eq!(to_tag(&again[0]), to_tag(&answer));
}

#[test]
fn a_publication_after_a_restart_replaces_the_one_before() {
    let mut server = Server::open();
    server.subscribed(&subscribe(1, "", PRESENCE));
    let open = server.receive(&udp(PHONE), &publish(1, PRESENCE, OPEN));
    server.receive_response(&udp(PHONE), notify(&open), 200);

    let closed = with_branch(&publish(1, PRESENCE, &OPEN.replace("open", "closed")), "restarted");
    let sent = server.receive(&udp(PHONE), &closed);

    assert_eq!(statuses(&sent), [200]);
    let shown = body(notify(&sent));
    assert!(shown.contains("closed") && !shown.contains("open"), "{shown}");
}

#[test]
fn a_publisher_that_missed_its_200_replaces_its_publication() {
    let mut server = Server::open();
    server.receive(&udp(PHONE), &publish(1, PRESENCE, OPEN));

    let refused = server.answer_to(&udp(PHONE), &publish(2, &format!("{PRESENCE}SIP-If-Match: old\n"), OPEN));
    let replaced = server.answer_to(&udp(PHONE), &publish(3, PRESENCE, &OPEN.replace("open", "closed")));
    let late = with_branch(&publish(2, PRESENCE, &OPEN.replace("t1", "t2")), "late");
    let late = server.answer_to(&udp(PHONE), &late);

    assert_eq!([refused, replaced, late].map(|answer| answer.status()), [Some(412), Some(200), Some(500)]);
    let fetched = server.receive(&udp(PHONE), &subscribe(9, "", "Event: presence\nExpires: 0\n"));
    let shown = body(notify(&fetched));
    assert!(shown.contains("closed") && !shown.contains("open"), "{shown}");
}

#[test]
fn a_subscribe_with_another_lifetime_is_no_repeat() {
    let mut server = Server::open();
    server.subscribed(&subscribe(1, "", PRESENCE));

    let longer = subscribe(1, "", &PRESENCE.replace("600", "700"));
    let sent = server.receive(&udp(PHONE), &with_branch(&longer, "longer"));

    assert_eq!(header(&sent[0], Name::Expires), "700");
}
