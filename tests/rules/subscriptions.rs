//! What subscriptions and fetches negotiate: versions, conditions (RFC 5839), rates (RFC 6446), partial documents (RFC 5263),
//! single calls (RFC 4235), and watchers that wait (RFC 3857).

use presence_agent::AgentConfig;
use sip::{Name, ResponseWriter};

use super::phone::{PHONE, PRESENCE, body, call, header, note, statuses, version, watch};
use super::policy::rules;
use super::server::{Server, config, udp};

const LAMP: &str = "Event: dialog\nExpires: 600\n";
const FETCH: &str = "Event: presence\nExpires: 0\n";

#[test]
fn the_last_seconds_of_a_subscription_are_rounded_down() {
    let mut server = Server::open();
    server.exchange(&watch("bob", "alice", 1, "", "Event: presence\nExpires: 600\n"));
    server.advance(597_800);

    let (_, sent) = server.exchange(&note("alice", 1, "late"));

    assert_eq!(header(&sent[0], Name::SubscriptionState), "active;expires=2");
}

#[test]
fn a_change_in_the_last_second_waits_for_the_refresh() {
    let mut server = Server::open();
    let (tag, _) = server.exchange(&watch("bob", "alice", 1, "", PRESENCE));
    server.advance(599_400);

    let (_, early) = server.exchange(&note("alice", 1, "late"));
    let (_, sent) = server.exchange(&watch("bob", "alice", 2, &tag, PRESENCE));

    assert!(early.is_empty() && body(&sent[0]).contains("late"), "{early:?} {sent:?}");
}

#[test]
fn versions_begin_at_0_rise_by_one_and_jump_above_every_earlier_cseq_after_a_takeover() {
    let mut server = Server::open();
    server.store("alice@lab.test", "pres-rules", &rules(&[("", "confirm", "")]));
    server.exchange(&watch("bob", "alice", 1, "", LAMP));

    let approved = server.store("alice@lab.test", "pres-rules", "");
    let mut notifies = server.accept(approved);
    notifies.extend(server.exchange(&call("alice", 1, "c", "early")).1);
    let restarted = server.restart(AgentConfig { incarnation: 2, ..config(true) });
    server.accept(restarted);
    let last = server.exchange(&call("alice", 2, "c", "confirmed")).1.remove(0);

    assert_eq!(notifies.iter().map(|notify| version(notify, "dialog-info")).collect::<Vec<_>>(), [0, 1]);
    assert!(
        version(&last, "dialog-info") > notifies[1].cseq().unwrap().number,
        "level 2 took versions from CSeqs"
    );
    assert!(version(&last, "dialog-info") <= last.cseq().unwrap().number, "and may take over again");
}

#[test]
fn the_same_state_set_again_sends_no_notify() {
    let mut server = Server::open();
    server.exchange(&watch("bob", "alice", 1, "", PRESENCE));
    let sent = server.receive(&udp(PHONE), &note("alice", 1, "here"));
    let same = format!("SIP-If-Match: {}\nEvent:", header(&sent[0], Name::SipEtag));
    server.accept(sent);

    let (_, again) =
        server.exchange(&note("alice", 2, "here").replace("Event:", &same).replace("<tuple", " <tuple"));

    assert!(again.is_empty(), "{again:?}");
}

#[test]
fn a_new_subscription_or_a_fetch_that_quotes_the_present_state_gets_its_tag_and_no_body() {
    let mut server = Server::open();
    let (_, fetched) = server.exchange(&watch("bob", "alice", 1, "", FETCH));
    let tag = header(&fetched[0], Name::SipEtag);

    for (cseq, kind) in [(2, FETCH), (3, PRESENCE)] {
        let (_, sent) =
            server.exchange(&watch("bob", "alice", cseq, "", &format!("{kind}Suppress-If-Match: {tag}\n")));

        assert_eq!((header(&sent[0], Name::SipEtag), sent[0].header(Name::ContentType)), (tag, None));
        assert!(sent[0].body().is_empty());
    }
    assert!(body(&server.exchange(&note("alice", 1, "news")).1[0]).contains("news"));
}

#[test]
fn the_wildcard_silences_a_subscription_until_its_next_request_also_at_another_owner() {
    let mut server = Server::open();
    let (tag, _) = server.exchange(&watch("bob", "alice", 1, "", PRESENCE));

    let dormant = server
        .receive(&udp(PHONE), &watch("bob", "alice", 2, &tag, &format!("{PRESENCE}Suppress-If-Match: *\n")));
    let mut hidden = server.exchange(&note("alice", 1, "first")).1;
    let restarted = server.restart(AgentConfig { incarnation: 2, ..config(true) });
    assert!(server.accept(restarted).iter().all(|notify| notify.body().is_empty()));
    hidden.extend(server.exchange(&note("alice", 2, "second")).1);
    let (_, awake) = server.exchange(&watch("bob", "alice", 3, &tag, PRESENCE));

    assert_eq!((statuses(&dormant), dormant.len(), hidden.len()), (vec![204], 1, 0));
    assert!(body(&awake[0]).contains("second"));
}

#[test]
fn a_fetch_and_a_refresh_get_a_whole_partial_document() {
    let mut server = Server::open();
    let accepts = "Accept: application/pidf-diff+xml, application/pidf+xml;q=0.5\n";
    let (tag, _) =
        server.exchange(&watch("bob", "alice", 1, "", &format!("Event: presence;max-rate=0.01\n{accepts}")));
    server.exchange(&note("alice", 1, "unsent"));

    let (_, refreshed) = server.exchange(&watch("bob", "alice", 2, &tag, &format!("{PRESENCE}{accepts}")));
    let (_, fetched) = server.exchange(&watch("eve", "alice", 1, "", &format!("{FETCH}{accepts}")));

    assert!([refreshed, fetched].iter().all(|sent| body(&sent[0]).contains("pidf-full")));
}

#[test]
fn the_maximum_rate_allows_a_notify_before_the_expiry() {
    let mut server = Server::open();

    let (_, sent) =
        server.exchange(&watch("bob", "alice", 1, "", "Event: presence;max-rate=0.0001\nExpires: 700\n"));

    assert_eq!(header(&sent[0], Name::SubscriptionState), "active;expires=700;max-rate=0.0014285714");
}

#[test]
fn the_response_to_a_notify_changes_the_rate() {
    let mut server = Server::open();
    let sent = server
        .receive(&udp(PHONE), &watch("bob", "alice", 1, "", "Event: presence;max-rate=0.01\nExpires: 600\n"));

    server.receive_bytes(
        &udp(PHONE),
        ResponseWriter::new(&sent[1], 200).header("Event", "presence;max-rate=1").finish(),
    );
    let early = server.exchange(&note("alice", 1, "soon")).1;
    let sent = server.advance(1_000);

    assert!(early.is_empty());
    assert_eq!(header(&sent[0], Name::SubscriptionState), "active;expires=599;max-rate=1.0000");
}

#[test]
fn a_subscription_to_one_call_shows_that_call_alone() {
    let mut server = Server::open();
    server.exchange(&call("alice", 1, "one@x", "confirmed"));
    let selects = "Event: dialog;call-id=\"one@x\";to-tag=l;from-tag=r\nExpires: 600\n";
    let (_, first) = server.exchange(&watch("bob", "alice", 1, "", selects));

    let (_, other) = server.exchange(&call("alice", 2, "two@x", "early"));
    let (_, ended) = server.exchange(&call("alice", 3, "one@x", "terminated"));

    assert!(body(&first[0]).contains("<state>confirmed") && other.is_empty(), "{first:?} {other:?}");
    assert!(body(&ended[0]).contains("<state>terminated"));
}

#[test]
fn a_watcher_that_was_not_approved_in_time_waits_until_a_rule_decides() {
    let mut server = Server::open();
    server.store("alice@lab.test", "pres-rules", &rules(&[("", "confirm", "")]));
    server.exchange(&watch("bob", "alice", 1, "", PRESENCE));
    (1..4).for_each(|cseq| drop(server.exchange(&watch("eve", "alice", cseq, "", FETCH))));
    let waiting_after = |server: &mut Server, seconds: u32| {
        for millis in [100, u64::from(seconds) * 1_000, 100] {
            let sent = server.advance(millis);
            server.accept(sent);
        }
        let (_, told) =
            server.exchange(&watch("alice", "alice", seconds, "", "Event: presence.winfo\nExpires: 0\n"));
        body(&told[0]).matches("status=\"waiting\" event=\"timeout\"").count()
    };

    let waiting = [1, 600, 100, 86_400].map(|seconds| waiting_after(&mut server, seconds));
    server.store("alice@lab.test", "pres-rules", &rules(&[("", "allow", "")]));

    assert_eq!((waiting, waiting_after(&mut server, 2)), ([1, 2, 2, 2], 0));
    assert_eq!(server.subscriptions(), 0);
}
