//! The event package `reg` (RFC 3680), and registrations with push parameters (RFC 8599).

use sip::Name;

use super::lamps::signed;
use super::phone::{PHONE, PRESENCE, body, header, publish, statuses, version, watch};
use super::server::{SECRET, Server, stream, udp};

const REG: &str = "Event: reg\nExpires: 3600\n";
const APP: &str = "sip:alice@10.0.0.9;pn-provider=apns;pn-prid=secret-token;transport=tcp";

#[test]
fn a_user_sees_contacts_come_and_go_without_their_push_parameters() {
    let mut server = Server::open();
    let (_, first) = server.exchange(&watch("alice", "alice", 1, "", REG));
    assert_eq!(header(&first[0], Name::ContentType), "application/reginfo+xml");
    assert!(body(&first[0]).contains("aor=\"sip:alice@lab.test\" id=\"registration\" state=\"init\""));

    let (_, one) = server.exchange(&register(1, APP, 600));
    assert!(body(&one[0]).contains("<uri>sip:alice@10.0.0.9;transport=tcp</uri>"), "{}", body(&one[0]));
    let (_, two) = server.exchange(&register(2, "sip:alice@10.0.0.8", 60));
    assert_eq!((body(&two[0]).matches("<contact ").count(), version(&two[0], "reginfo")), (2, 2));
    assert!(server.exchange(&register(3, APP, 600)).1.is_empty(), "a refresh changes nothing");

    let expired = server.advance(61_000);
    assert_eq!(body(&server.accept(expired)[0]).matches("<contact ").count(), 1);
    let (_, none) = server.exchange(&register(4, APP, 0));
    assert!(body(&none[0]).contains("state=\"terminated\">\n</registration>"));
}

#[test]
fn only_the_user_fetches_the_contacts_and_gets_the_present_ones() {
    let mut server = Server::with_digest();
    let fetch = |user, cseq| watch(user, "alice", cseq, "", "Event: reg\nExpires: 0\n");
    for cseq in [1, 2] {
        signed(&mut server, PHONE, "alice", &register(cseq, &format!("sip:alice@10.0.0.{cseq}"), 600));

        let fetched = signed(&mut server, PHONE, "alice", &fetch("alice", cseq));

        assert_eq!(body(&fetched[1]).matches("<contact ").count(), cseq as usize);
    }
    assert_eq!(statuses(&signed(&mut server, PHONE, "bob", &fetch("bob", 3))), [403]);
}

#[test]
fn contacts_are_not_published() {
    assert_eq!(statuses(&Server::open().receive(&udp(PHONE), &publish(1, REG, "<x/>"))), [489]);
}

#[test]
fn an_app_with_push_parameters_is_reachable_without_its_connection() {
    const WEEK: u32 = 7 * 86_400;
    // The built-in registrar grants a day at most, the upstream what it likes.
    for (is_reported, lasts) in [(false, 86_400), (true, WEEK)] {
        let mut server = Server::open();
        let request = register(1, APP, WEEK).replace("/UDP", "/TCP");
        let sent = match is_reported {
            true => server.receive_report(&request, SECRET),
            false => server.receive(&stream("198.51.100.8:50000", 7), &request),
        };
        assert_eq!(statuses(&sent), [200]);

        for (cseq, seconds, basic) in [(1, lasts - 1, "open"), (2, 2, "closed")] {
            server.advance(u64::from(seconds) * 1_000);
            let (_, shown) = server.exchange(&watch("bob", "alice", cseq, "", &PRESENCE.replace("600", "0")));
            assert!(body(&shown[0]).contains(basic) && !body(&shown[0]).contains("pn-"), "{is_reported}");
        }
    }
}

/// A REGISTER of alice.
pub fn register(cseq: u32, contact: &str, expires: u32) -> String {
    format!(
        "REGISTER sip:lab.test SIP/2.0\nVia: SIP/2.0/UDP 10.0.0.8:5062;branch=z9hG4bKr{cseq};rport\nMax-Forwards: 70\n\
         From: <sip:alice@lab.test>;tag=a\nTo: <sip:alice@lab.test>\nCall-ID: register\nCSeq: {cseq} REGISTER\n\
         Contact: <{contact}>\nExpires: {expires}\nContent-Length: 0\n\n"
    )
}
