//! RFC 3581: symmetric response routing for phones behind a NAT.

use super::phone::{OPEN, PHONE, header, publish, subscribe};
use super::server::{Server, udp};
use sip::Name;

#[test]
fn the_via_of_an_answer_has_the_source_address_and_port() {
    let answer = Server::open().answer_to(&udp(PHONE), &publish(1, "Event: presence\n", OPEN));

    let via = answer.via().unwrap();
    assert_eq!(via.rport, Some(Some(40_000)), "{}", header(&answer, Name::Via));
    assert_eq!(via.received, Some("198.51.100.7"));
}

#[test]
fn answers_and_notifies_go_to_the_source_address_of_the_request() {
    let mut server = Server::open();

    let flows = server.flows(&udp(PHONE), &subscribe(1, "", "Event: presence\n"));

    assert_eq!(flows, [udp(PHONE), udp(PHONE)]);
}
