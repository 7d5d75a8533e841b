//! RFC 6665 and RFC 3856: the notifier.

use presence_agent::config::Expires;
use sip::Name;
use sip::digest::Algorithm;

use super::phone::{
    EVENTS, OPEN, PHONE, PRESENCE, authorization, body, cseq, header, nonce, notify, publish, statuses,
    subscribe, to_tag,
};
use super::server::{Server, config, udp};

#[test]
fn a_notify_follows_every_2xx_and_never_comes_before_it() {
    let mut server = Server::open();

    let (answer, first) = server.subscribed(&subscribe(1, "", PRESENCE));
    let tag = to_tag(&answer);
    let (_, refreshed) = server.subscribed(&subscribe(2, &tag, PRESENCE));
    let (_, last) = server.subscribed(&subscribe(3, &tag, "Event: presence\nExpires: 0\n"));

    for notify in [&first, &refreshed] {
        assert_eq!(header(notify, Name::SubscriptionState), "active;expires=600");
    }
    assert_eq!(header(&last, Name::SubscriptionState), "terminated;reason=timeout");
    assert_eq!([&first, &refreshed, &last].map(to_tag), ["b"; 3]);
}

#[test]
fn a_subscribe_is_answered_200_and_not_202_even_while_approval_is_pending() {
    let mut server = Server::with_digest();
    server.approval_pending = true;
    let challenge = server.answer_to(&udp(PHONE), &subscribe(1, "", PRESENCE));
    let nonce = nonce(&challenge, Algorithm::Md5);
    let credentials = authorization(&nonce, Algorithm::Md5, "bob", "SUBSCRIBE", "sip:alice@lab.test");
    let request = subscribe(2, "", &format!("{PRESENCE}{credentials}"));

    let sent = server.receive(&udp(PHONE), &request);

    assert_eq!(statuses(&sent), [200]);
    assert_eq!(header(&sent[1], Name::SubscriptionState), "pending;expires=600");
    assert_eq!(body(&sent[1]), "", "no document while pending");
}

#[test]
fn the_lifetime_in_a_2xx_is_never_longer_than_requested() {
    for (asked, granted) in
        [("Expires: 60\n", "60"), ("Expires: 4294967295\n", "86400"), ("", "3600"), ("Expires: 0\n", "0")]
    {
        let more = format!("Event: presence\n{asked}");

        let sent = Server::open().receive(&udp(PHONE), &subscribe(1, "", &more));

        assert_eq!(header(&sent[0], Name::Expires), granted, "{asked}");
    }
}

#[test]
fn the_lifetime_in_a_notify_is_never_longer_than_in_the_2xx() {
    let mut server = Server::open();
    server.subscribed(&subscribe(1, "", PRESENCE));
    server.advance(100_000);

    let sent = server.receive(&udp(PHONE), &publish(1, "Event: presence\n", OPEN));

    assert_eq!(header(notify(&sent), Name::SubscriptionState), "active;expires=500");
}

#[test]
fn a_423_has_min_expires_and_is_never_the_answer_to_expires_0() {
    let least = || {
        let mut config = config(true);
        config.settings.subscribe = Expires { min: 120, ..Expires::default() };
        Server::with(config)
    };

    let brief = least().answer_to(&udp(PHONE), &subscribe(1, "", "Event: presence\nExpires: 119\n"));
    let enough = least().receive(&udp(PHONE), &subscribe(1, "", "Event: presence\nExpires: 120\n"));
    let fetch = least().receive(&udp(PHONE), &subscribe(1, "", "Event: presence\nExpires: 0\n"));

    assert_eq!((brief.status(), header(&brief, Name::MinExpires)), (Some(423), "120"));
    assert_eq!([statuses(&enough), statuses(&fetch)], [[200], [200]]);
}

#[test]
fn a_fetch_gets_the_full_state_once_and_leaves_no_subscription() {
    let mut server = Server::open();
    server.receive(&udp(PHONE), &publish(1, "Event: presence\n", OPEN));

    let (answer, notify) = server.subscribed(&subscribe(1, "", "Event: presence\nExpires: 0\n"));

    assert_eq!(header(&answer, Name::Expires), "0");
    assert_eq!(header(&notify, Name::SubscriptionState), "terminated;reason=timeout");
    assert!(body(&notify).contains("<basic>open</basic>"), "{}", body(&notify));
    assert_eq!(server.subscriptions(), 0);
}

#[test]
fn an_unknown_or_missing_event_is_answered_489_with_allow_events() {
    for event in ["Event: conference\n", "Event: Presence\n", "Event: ua-profile\n", ""] {
        let answer = Server::open().answer_to(&udp(PHONE), &subscribe(1, "", event));

        assert_eq!((answer.status(), header(&answer, Name::AllowEvents)), (Some(489), EVENTS), "{event}");
    }
}

#[test]
fn two_events_in_one_request_are_answered_400() {
    let answer =
        Server::open().answer_to(&udp(PHONE), &subscribe(1, "", "Event: presence\nEvent: presence;id=2\n"));

    assert_eq!(answer.status(), Some(400));
}

#[test]
fn an_accept_without_a_supported_format_is_answered_406() {
    let more = format!("{PRESENCE}Accept: application/cpl+xml, text/plain\n");

    let answer = Server::open().answer_to(&udp(PHONE), &subscribe(1, "", &more));

    assert_eq!((answer.status(), header(&answer, Name::Accept)), (Some(406), "application/pidf+xml"));
}

#[test]
fn a_notify_has_an_accepted_type_or_the_default_of_the_package() {
    let old_name = format!("{PRESENCE}Accept: application/cpim-pidf+xml\n");
    let (_, notify) = Server::open().subscribed(&subscribe(1, "", &old_name));
    assert_eq!(header(&notify, Name::ContentType), "application/cpim-pidf+xml");

    for accept in ["", "Accept: application/pidf+xml, application/xpidf+xml\n", "Accept: */*\n", "Accept:\n"]
    {
        let more = format!("{PRESENCE}{accept}");

        let (_, notify) = Server::open().subscribed(&subscribe(1, "", &more));

        assert_eq!(header(&notify, Name::ContentType), "application/pidf+xml", "{accept}");
    }
}

#[test]
fn the_event_id_is_echoed_and_is_part_of_the_match() {
    let mut server = Server::open();
    let (answer, notify) = server.subscribed(&subscribe(1, "", "Event: presence;id=7\nExpires: 600\n"));
    let tag = to_tag(&answer);

    let other = server.answer_to(&udp(PHONE), &subscribe(2, &tag, "Event: presence;id=8\nExpires: 600\n"));
    let none = server.answer_to(&udp(PHONE), &subscribe(3, &tag, PRESENCE));
    let (_, same) = server.subscribed(&subscribe(4, &tag, "Event: presence;id=7\nExpires: 600\n"));

    assert_eq!([&notify, &same].map(|notify| header(notify, Name::Event)), ["presence;id=7"; 2]);
    assert_eq!([other, none].map(|answer| answer.status()), [Some(481); 2]);
}

#[test]
fn a_refresh_in_an_unknown_dialog_is_answered_481() {
    let mut server = Server::open();
    let (answer, _) = server.subscribed(&subscribe(1, "", PRESENCE));
    let tag = to_tag(&answer);

    let invented = server.answer_to(&udp(PHONE), &subscribe(2, "invented", PRESENCE));
    let stolen = subscribe(3, &tag, PRESENCE).replace("Call-ID: watch", "Call-ID: other");
    let stolen = server.answer_to(&udp(PHONE), &stolen);

    assert_eq!([invented, stolen].map(|answer| answer.status()), [Some(481); 2]);
    assert_eq!(server.subscriptions(), 1);
}

#[test]
fn a_481_to_a_notify_ends_the_subscription() {
    for status in [481, 489, 405, 501] {
        let mut server = Server::open();
        let (answer, _) = server.subscribed(&subscribe(1, "", PRESENCE));
        let notified = server.receive(&udp(PHONE), &publish(1, "Event: presence\n", OPEN));

        server.receive_response(&udp(PHONE), notified.last().unwrap(), status);

        let refresh = server.answer_to(&udp(PHONE), &subscribe(2, &to_tag(&answer), PRESENCE));
        assert_eq!(refresh.status(), Some(481), "{status}");
        assert!(server.advance(120_000).is_empty(), "{status}: no further NOTIFY");
    }
}

#[test]
fn a_notify_to_an_unreachable_target_ends_the_subscription_only_when_repeated() {
    for status in [404, 410, 416, 482, 484, 485, 502, 604] {
        let mut server = Server::open();
        let (answer, _) = server.subscribed(&subscribe(1, "", PRESENCE));
        let notified = server.receive(&udp(PHONE), &publish(1, "Event: presence\n", OPEN));

        assert!(server.receive_response(&udp(PHONE), notified.last().unwrap(), status).is_empty());
        let again = server.advance(33_000);
        assert_eq!(again.len(), 1, "{status}: one retry");
        server.receive_response(&udp(PHONE), &again[0], status);

        let refresh = server.answer_to(&udp(PHONE), &subscribe(2, &to_tag(&answer), PRESENCE));
        assert_eq!(refresh.status(), Some(481), "{status}");
        assert!(server.advance(120_000).is_empty(), "{status}: no further NOTIFY");
    }
}

#[test]
fn a_target_that_was_unreachable_for_a_while_keeps_its_subscription() {
    let mut server = Server::open();
    let sent = server.receive(&udp(PHONE), &subscribe(1, "", PRESENCE));
    server.receive_response(&udp(PHONE), &sent[1], 404);
    let sent = server.advance(33_000);
    server.receive_response(&udp(PHONE), &sent[0], 200);

    let sent = server.receive(&udp(PHONE), &publish(1, "Event: presence\n", OPEN));
    server.receive_response(&udp(PHONE), &sent[1], 404);

    assert_eq!(server.advance(33_000).len(), 1, "a success resets the count");
    assert_eq!(server.subscriptions(), 1);
}

#[test]
fn the_retry_after_of_a_refused_notify_delays_the_next_one() {
    for status in [404, 480, 500, 503] {
        let mut server = Server::open();
        let sent = server.receive(&udp(PHONE), &subscribe(1, "", PRESENCE));

        assert!(server.receive_refusal(&udp(PHONE), &sent[1], status, 5).is_empty());
        let published = server.receive(&udp(PHONE), &publish(1, "Event: presence\n", OPEN));
        assert_eq!(statuses(&published), [200]);
        assert_eq!(published.len(), 1, "{status}: a change does not shorten the pause");

        assert!(server.advance(4_000).is_empty(), "{status}");
        let again = server.advance(1_500);
        assert_eq!(again.len(), 1, "{status}");
        assert!(body(&again[0]).contains("open"), "{status}: the newest state");
    }
}

#[test]
fn any_other_refusal_of_a_notify_keeps_the_subscription_and_is_retried() {
    for status in [400, 401, 408, 430, 480, 503, 603] {
        let mut server = Server::open();
        let sent = server.receive(&udp(PHONE), &subscribe(1, "", PRESENCE));

        assert!(server.receive_response(&udp(PHONE), &sent[1], status).is_empty(), "{status}: not at once");

        let again = server.advance(33_000);
        assert_eq!(again.len(), 1, "{status}");
        assert!(cseq(&again[0]) > cseq(&sent[1]), "{status}: a new request, no retransmission");
    }
}

#[test]
fn a_refresh_may_be_up_to_half_a_second_late() {
    for (late, status) in [(200, 200), (499, 200), (500, 481)] {
        let mut server = Server::open();
        let (answer, _) = server.subscribed(&subscribe(1, "", PRESENCE));

        server.advance(600_000 + late);
        let sent = server.receive(&udp(PHONE), &subscribe(2, &to_tag(&answer), PRESENCE));

        assert_eq!(statuses(&sent), [status], "{late} ms late");
    }
}

#[test]
fn the_expiry_of_another_record_does_not_shorten_the_grace_of_a_subscription() {
    let mut server = Server::open();
    server.receive(&udp(PHONE), &publish(1, "Event: presence\nExpires: 600\n", OPEN));
    server.advance(400);
    let (answer, _) = server.subscribed(&subscribe(1, "", PRESENCE));

    let expired = server.advance(600_200);
    let sent = server.receive(&udp(PHONE), &subscribe(2, &to_tag(&answer), PRESENCE));

    assert!(expired.is_empty(), "a NOTIFY would have no lifetime left: {expired:?}");
    assert!(body(notify(&sent)).contains("<basic>closed</basic>"), "{sent:?}");
    assert_eq!(statuses(&sent), [200]);
}

#[test]
fn an_expired_subscription_gets_one_last_notify_and_its_refresh_is_answered_481() {
    let mut server = Server::open();
    let (answer, _) = server.subscribed(&subscribe(1, "", PRESENCE));

    let mut sent = server.advance(601_000);
    sent.extend(server.advance(1_000));

    assert_eq!(header(&sent[0], Name::SubscriptionState), "terminated;reason=timeout");
    server.receive_response(&udp(PHONE), &sent[0], 200);
    let late = server.answer_to(&udp(PHONE), &subscribe(2, &to_tag(&answer), PRESENCE));
    assert_eq!(late.status(), Some(481));
    assert!(
        server.receive(&udp(PHONE), &publish(1, "Event: presence\n", OPEN)).len() == 1,
        "the answer only"
    );
}

#[test]
fn a_subscribe_without_exactly_one_contact_is_answered_400() {
    let without = subscribe(1, "", PRESENCE).replace("Contact: <sip:bob@10.0.0.7:5062>\n", "");
    let two = subscribe(1, "", &format!("{PRESENCE}Contact: <sip:bob@10.0.0.9:5062>\n"));

    for request in [without, two] {
        assert_eq!(Server::open().answer_to(&udp(PHONE), &request).status(), Some(400));
    }
}

#[test]
fn a_2xx_to_subscribe_has_allow_events_and_the_proxy_never_adds_it() {
    let mut server = Server::open();

    let forwarded = server.forwarded(&udp(PHONE), &subscribe(1, "", PRESENCE));
    let (answer, notify) = server.subscribed(&subscribe(1, "", PRESENCE));

    assert_eq!(forwarded.header(Name::AllowEvents), None);
    assert_eq!(header(&answer, Name::AllowEvents), EVENTS);
    assert_eq!(notify.header(Name::AllowEvents), None);
}

#[test]
fn each_from_tag_and_call_id_is_a_subscription_of_its_own() {
    let mut server = Server::open();
    let other = subscribe(1, "", PRESENCE).replace("tag=b", "tag=c").replace("bKs1", "bKs1c");

    let (first, _) = server.subscribed(&subscribe(1, "", PRESENCE));
    let (second, _) = server.subscribed(&other);

    assert_ne!(to_tag(&first), to_tag(&second));
    assert_eq!(server.subscriptions(), 2);
}
