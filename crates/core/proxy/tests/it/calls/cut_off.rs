//! What must not stop calls: the loss of the managers, the refusal of one phone, and keep-alives.

use std::time::Duration;

use proxy::readiness::{AcceptedConnection, ManagerContact};

use super::*;

const IN_CALL: u64 = 7;
const IDLE: u64 = 8;
const OF_PBX: u64 = 9;

#[test]
fn a_dispatcher_that_is_cut_off_keeps_the_connections_of_a_call_until_its_end() {
    let mut lab = Lab::with_upstream(1);
    let phone = Flow { transport: Transport::Tcp, connection: IN_CALL, ..udp("198.51.100.7:40000") };
    let invite = request_to_phone(&mut lab, "INVITE", phone);
    lab.receive(&parse(ResponseWriter::new(&invite, 180).to_tag("b").finish()), phone);
    lose_managers(&mut lab, ManagerContact::Reached);

    let during_call = closed_at(&mut lab, [12_000, 13_000]);
    let busy = parse(ResponseWriter::new(&invite, 486).to_tag("b").finish());
    lab.proxy.handle_phone_message(&busy, &phone, Instant(13_000), &mut lab.sent);

    assert_eq!(during_call, [IDLE]);
    assert_eq!(closed_at(&mut lab, [14_000, 15_000]), [IN_CALL, OF_PBX]);
}

#[test]
fn a_dispatcher_that_does_not_observe_its_calls_closes_no_connection() {
    for (has_upstream, closed) in [(true, 0), (false, 3)] {
        let settings = ProxySettings { has_upstream, observe_calls: false, ..ProxySettings::default() };
        let mut lab = Lab::new(1, settings);

        lose_managers(&mut lab, ManagerContact::Reached);

        assert_eq!(closed_at(&mut lab, [12_000, 13_000]).len(), closed, "{has_upstream}");
    }
}

#[test]
fn silence_of_the_other_dispatchers_ends_the_readiness_and_closes_no_connection() {
    let mut lab = Lab::with_upstream(1);

    lose_managers(&mut lab, ManagerContact::Unknown);

    assert!(lab.proxy.readiness().check(Instant(12_000)).is_err());
    assert!(closed_at(&mut lab, [12_000, 60_000]).is_empty());
}

#[test]
fn the_answer_of_a_manager_ends_the_closing() {
    let mut lab = Lab::with_upstream(1);
    lose_managers(&mut lab, ManagerContact::Reached);
    assert_eq!(closed_at(&mut lab, [12_000, 13_000]).len(), 3);

    lab.proxy.manager_answered(ManagerId(1), Pong::Declines, Instant(22_000), &mut lab.sent);

    assert!(closed_at(&mut lab, [23_000, 60_000]).is_empty());
}

#[test]
fn the_retry_after_of_one_phone_does_not_reach_a_trusted_proxy() {
    let trusted_peers = vec![udp(PBX).remote.ip().into()];
    let mut lab =
        Lab::new(1, ProxySettings { has_upstream: true, trusted_peers, ..ProxySettings::default() });
    lab.proxy.set_servers_of(0, servers(PBX));
    let phone = udp("198.51.100.7:40000");
    let invite = request_to_phone(&mut lab, "INVITE", phone);

    let refusal = ResponseWriter::new(&invite, 503).to_tag("b").header("Retry-After", 60);
    lab.receive(&parse(refusal.finish()), phone);

    let (_, response) = lab.sent.responses.pop().unwrap();
    assert_eq!((response.status(), response.retry_after()), (Some(503), None));
}

#[test]
fn a_keep_alive_of_the_upstream_reaches_its_phone() {
    let mut lab = Lab::with_upstream(1);
    let (register, _) = lab.register(udp("198.51.100.7:40000"));

    lab.receive(&request("NOTIFY", contact(&register), "pbx@lab.test", "Event: keep-alive\r\n"), udp(PBX));

    assert_eq!(lab.sent.to_phones.len(), 1);
}

/// Registers a phone, and returns a request of the upstream as the phone gets it.
fn request_to_phone(lab: &mut Lab, method: &str, phone: Flow) -> Message {
    let (register, _) = lab.register(phone);
    let route = format!("Route: {}\r\n", register.text(Name::Path).unwrap());
    lab.receive(&request(method, CONTACT, "pbx@lab.test", &route), udp(PBX));
    // Without a decision of a manager, a call goes on to the phone after a time-out.
    lab.proxy.handle_timeout(Instant(NOW.0 + 1_900), &mut lab.sent);
    lab.sent.to_phones.pop().expect("the phone gets the request").1
}

/// Lets the other dispatcher give this answer after the last pong.
fn lose_managers(lab: &mut Lab, answer: ManagerContact) {
    let readiness = lab.proxy.readiness();
    readiness.record_list([inner(2)].into_iter(), NOW);
    readiness.record_answer(inner(2), ManagerContact::Reached, NOW);
    for now in [4_000, 11_000] {
        readiness.record_answer(inner(2), answer, Instant(now));
    }
}

fn closed_at(lab: &mut Lab, times: [u64; 2]) -> Vec<u64> {
    let open = [(IN_CALL, "198.51.100.7:1"), (IDLE, "198.51.100.7:2"), (OF_PBX, PBX)]
        .map(|(number, source)| AcceptedConnection { number, source: udp(source).remote.ip() });
    times.map(|now| lab.proxy.connections_to_close(Duration::ZERO, Instant(now), &|| open.to_vec())).concat()
}
