//! How requests reach phones: from upstreams, from other phones, and through other dispatchers.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use proxy::local_addresses::{Flow, ListenerProtocol, LocalAddresses};
use proxy::managers::{ManagerId, Pong};

use proxy::upstream::servers::{Server, ServerList, Service};
use proxy::{DomainUpstream, Network, Proxy, ProxyEvent, ProxySettings, ServerAddress, Unsent};
use sip::control::{Location, Offer, Onward};
use sip::{Edit, Instant, Message, MessageLimits, Method, Name, ResponseWriter, Secret, Transport};

mod cut_off;
mod pbxs;

const PBX: &str = "203.0.113.1:5060";
const OTHER_PBX: &str = "203.0.113.2:5060";
/// The number of a connection that is not open.
const CLOSED: u64 = 13;
const CONTACT: &str = "sip:alice@192.168.1.7:5060";
const NOW: Instant = Instant(1_000);

#[test]
fn the_upstream_keeps_one_contact_of_a_phone_whatever_its_flow() {
    let mut lab = Lab::with_upstream(1);

    let (first, answer) = lab.register(udp("198.51.100.7:40000"));
    let (second, _) = lab.register(udp("198.51.100.7:40001"));

    assert!(contact(&first).contains(";vedette="), "{first:?}");
    assert_eq!(contact(&first), contact(&second));
    assert_eq!(contact(&answer), CONTACT);
    assert!(first.text(Name::Supported).is_some_and(|tags| tags.contains("path")));
}

#[test]
fn a_request_for_a_contact_reaches_the_last_flow_with_or_without_the_token() {
    let mut lab = Lab::with_upstream(1);
    lab.register(udp("198.51.100.7:40000"));
    let (register, _) = lab.register(udp("198.51.100.7:40001"));

    for target in [contact(&register), CONTACT] {
        lab.receive(&request("OPTIONS", target, "pbx@lab.test", ""), udp(PBX));

        let (flow, options) = lab.sent.to_phones.pop().expect(target);
        assert_eq!((flow.remote.port(), options.request_uri()), (40001, CONTACT));
    }
}

#[test]
fn an_emergency_call_to_a_service_urn_reaches_the_upstream() {
    let mut lab = Lab::with_upstream(1);

    lab.receive(&request("INVITE", "urn:service:sos", "alice@lab.test", ""), udp("198.51.100.7:40000"));

    assert_eq!(lab.sent.to_servers.pop().unwrap().1.request_uri(), "urn:service:sos");
}

#[test]
fn a_phone_cannot_use_the_contact_of_another_one() {
    let mut lab = Lab::with_upstream(1);
    let (register, _) = lab.register(udp("198.51.100.7:40000"));

    lab.receive(&request("OPTIONS", contact(&register), "bob@lab.test", ""), udp("198.51.100.8:5060"));

    assert!(lab.sent.to_phones.is_empty());
}

#[test]
fn a_connection_at_another_dispatcher_is_reached_in_one_hop() {
    let (mut own, mut other) = (Lab::with_upstream(1), Lab::with_upstream(2));
    let connection = Flow { transport: Transport::Tcp, connection: 7, ..udp("198.51.100.7:40000") };
    let (register, _) = own.register(connection);
    let route = format!("Route: {}\r\n", register.text(Name::Path).unwrap());

    other.receive(&request("OPTIONS", CONTACT, "pbx@lab.test", &route), udp(PBX));
    let (to, envelope) = other.sent.to_dispatchers.pop().unwrap();
    own.proxy.handle_manager_request(&envelope, inner(2).ip(), NOW, &mut own.sent).unwrap();
    let (flow, options) = own.sent.to_phones.pop().unwrap();
    own.receive(&parse(ResponseWriter::new(&options, 200).to_tag("b").finish()), connection);
    let (back, envelope) = own.sent.to_dispatchers.pop().unwrap();
    other.proxy.handle_manager_request(&envelope, inner(1).ip(), NOW, &mut other.sent).unwrap();

    assert_eq!((to, flow, back), (inner(1), connection, inner(2)));
    assert!(other.sent.to_phones.is_empty());
    assert_eq!(other.sent.responses.pop().map(|(flow, _)| flow), Some(udp(PBX)));
}

#[test]
fn a_call_takes_its_recorded_connection_then_a_lasting_one_of_the_same_trusted_proxy() {
    const NAME: &str = "192.168.1.7";
    let edge = |connection| Flow { transport: Transport::Tcp, connection, ..udp("198.51.100.7:40000") };

    // `own` is the dispatcher of the Path. Its state says whether the proxy has a further connection there, which has the number 9.
    for (case, recorded, state, name, hops, sent_over) in [
        ("the recorded connection is open", 7, "connected", NAME, 1, [Some(7), None]),
        ("it is open during a drain", 7, "draining", NAME, 1, [Some(7), None]),
        ("it has ended, and the proxy is back", CLOSED, "connected", NAME, 1, [Some(9), None]),
        ("it has ended, and the proxy is not back", CLOSED, "unconnected", NAME, 2, [None, Some(8)]),
        ("it has ended during a drain", CLOSED, "draining", NAME, 2, [None, Some(8)]),
        ("its dispatcher is gone", 7, "gone", NAME, 0, [None, Some(8)]),
        ("it has ended, and was that of another proxy", CLOSED, "connected", "192.168.1.8", 1, [None, None]),
        ("the dispatcher of another proxy is gone", 7, "gone", "192.168.1.8", 0, [None, None]),
    ] {
        let [mut own, mut other] = [1, 2].map(|number| {
            let trusted_peers = vec![edge(0).remote.ip().into()];
            let settings = ProxySettings { has_upstream: true, trusted_peers, ..ProxySettings::default() };
            let mut lab = Lab::new(number, settings);
            lab.proxy.set_servers_of(0, servers(PBX));
            lab
        });
        let (register, _) = own.register(edge(recorded));
        if state != "unconnected" {
            own.receive(&request("OPTIONS", "sip:lab.test", "edge@lab.test", ""), edge(9));
        }
        if state == "draining" {
            own.proxy.readiness().begin_drain();
        }
        other.register(edge(8));
        other.sent.are_dispatchers_gone = state == "gone";
        let route = format!("Route: {}, <sip:{name}:5060;lr>\r\n", register.text(Name::Path).unwrap());

        other.receive(&request("OPTIONS", CONTACT, "pbx@lab.test", &route), udp(PBX));
        if hops > 0 {
            other.pass_envelope(&mut own);
        }
        if hops > 1 {
            own.pass_envelope(&mut other);
        }

        assert!(own.sent.to_dispatchers.is_empty() && other.sent.to_dispatchers.is_empty(), "{case}");
        let connections = [own, other].map(|lab| lab.sent.to_phones.last().map(|(flow, _)| flow.connection));
        assert_eq!(connections, sent_over, "{case}");
    }
}

#[test]
fn an_upstream_gets_and_reaches_only_the_phones_of_its_domains() {
    let domain_upstreams =
        vec![DomainUpstream { server: OTHER_PBX.into(), domains: vec!["other.test".into()], has_tls: false }];
    let mut lab =
        Lab::new(1, ProxySettings { has_upstream: true, domain_upstreams, ..ProxySettings::default() });
    lab.proxy.set_servers_of(0, servers(PBX));
    lab.proxy.set_servers_of(1, servers(OTHER_PBX));
    let (register, _) = lab.register(udp("198.51.100.7:40000"));
    let route = format!("Route: {}\r\n", register.text(Name::Path).unwrap());

    lab.receive(&request("INVITE", "sip:100@other.test", "bob@other.test", ""), udp("198.51.100.8:5060"));
    lab.receive(&request("MESSAGE", CONTACT, "pbx@other.test", &route), udp(OTHER_PBX));
    lab.receive(&request("MESSAGE", contact(&register), "pbx@other.test", ""), udp(OTHER_PBX));

    assert_eq!(lab.sent.to_servers.pop().unwrap().0, udp(OTHER_PBX).remote);
    assert!(lab.sent.to_phones.is_empty());
    assert_eq!(lab.statuses().iter().filter(|status| **status == 403).count(), 2);
}

#[test]
fn a_subscription_that_the_managers_pass_on_meets_a_stale_challenge() {
    let mut lab = Lab::with_upstream(1);
    let headers = "Event: dialog\r\nAuthorization: Digest username=\"alice\", realm=\"lab.test\", nonce=\"n\", \
                   uri=\"sip:701@lab.test\", response=\"0\"\r\n";

    lab.receive(
        &request("SUBSCRIBE", "sip:701@lab.test", "alice@lab.test", headers),
        udp("198.51.100.7:40000"),
    );
    let asked = lab.sent.to_managers.pop().unwrap();
    assert!(lab.sent.to_servers.is_empty() && Offer::of(&asked) == Some(Offer::Upstream));
    lab.answer_as_manager(Onward { user: "701@lab.test".into(), phones: vec![] }.response(&asked, "m"));
    let (_, passed) = lab.sent.to_servers.pop().unwrap();
    let challenge = "Digest realm=\"lab.test\", nonce=\"pbx\"";
    let challenge = ResponseWriter::new(&passed, 401).to_tag("b").header("WWW-Authenticate", challenge);
    lab.receive(&parse(challenge.finish()), udp(PBX));

    assert_eq!(passed.header(Name::Authorization), None);
    let (_, response) = lab.sent.responses.pop().unwrap();
    assert!(response.text(Name::WwwAuthenticate).unwrap().ends_with("stale=true"), "{response:?}");
}

#[test]
fn a_call_without_an_upstream_goes_only_where_a_manager_sends_it() {
    let mut lab = Lab::new(1, ProxySettings { call_rules: false, ..ProxySettings::default() });
    let (callee, caller) = (udp("198.51.100.7:40000"), udp("198.51.100.8:5060"));
    lab.receive(&request("REGISTER", "sip:lab.test", "alice@lab.test", ""), callee);
    let register = lab.sent.to_managers.pop().unwrap();
    let route = register.text(Name::Path).or(register.text(Name::RecordRoute)).unwrap().to_owned();

    lab.receive(&request("INVITE", "sip:alice@lab.test", "bob@lab.test", ""), caller);
    let asked = lab.sent.to_managers.pop().unwrap();
    assert!(lab.sent.to_phones.is_empty());
    let phones = vec![Location { contact: CONTACT.into(), route }];
    lab.answer_as_manager(Onward { user: "alice@lab.test".into(), phones }.response(&asked, "m"));
    lab.receive(&request("CANCEL", "sip:alice@lab.test", "bob@lab.test", ""), caller);

    let received: Vec<_> = lab.sent.to_phones.iter().map(|(flow, it)| (*flow, it.method())).collect();
    assert_eq!(received, [(callee, Method::Invite), (callee, Method::Cancel)]);
    assert_eq!(lab.sent.to_phones[0].1.branch(), lab.sent.to_phones[1].1.branch());
}

#[test]
fn a_call_without_an_upstream_skips_a_phone_whose_connection_is_closed() {
    let mut lab = Lab::new(1, ProxySettings { call_rules: false, ..ProxySettings::default() });
    let desk = udp("198.51.100.7:40000");
    let softphone = Flow { transport: Transport::Tcp, connection: CLOSED, ..udp("198.51.100.9:40000") };
    let phones = [softphone, desk].map(|flow| {
        lab.receive(&request("REGISTER", "sip:lab.test", "alice@lab.test", ""), flow);
        let register = lab.sent.to_managers.pop().unwrap();
        let route = register.text(Name::Path).or(register.text(Name::RecordRoute)).unwrap().to_owned();
        Location { contact: CONTACT.into(), route }
    });

    lab.receive(&request("INVITE", "sip:alice@lab.test", "bob@lab.test", ""), udp("198.51.100.8:5060"));
    let asked = lab.sent.to_managers.pop().unwrap();
    lab.answer_as_manager(
        Onward { user: "alice@lab.test".into(), phones: phones.into() }.response(&asked, "m"),
    );

    assert_eq!(lab.sent.to_phones.pop().unwrap().0, desk);
}

#[test]
fn no_rules_are_asked_for_an_emergency_callback_or_a_call_that_the_user_has_started() {
    for (header, rings_at_once) in
        [("", false), ("Priority: psap-callback\r\n", true), ("Vedette-Own-Call: yes\r\n", true)]
    {
        let mut lab = Lab::with_upstream(1);
        let (register, _) = lab.register(udp("198.51.100.7:40000"));

        lab.receive(&request("INVITE", contact(&register), "100@lab.test", header), udp(PBX));

        assert_eq!(lab.sent.to_phones.len(), usize::from(rings_at_once), "{header}");
    }
}

#[test]
fn a_registration_without_a_way_for_calls_is_reported() {
    let mut lab = Lab::with_upstream(1);

    lab.register(udp("198.51.100.7:40000"));
    lab.proxy.handle_timeout(Instant(60_000), &mut lab.sent);
    assert_eq!(lab.sent.bypassing, 0, "the next OPTIONS of the upstream may still come");
    lab.proxy.handle_timeout(Instant(600_000), &mut lab.sent);

    assert_eq!(lab.sent.bypassing, 1);
}

#[test]
fn an_upstream_that_refuses_connections_is_silent() {
    let mut lab = Lab::with_upstream(1);
    let target = ServerAddress { transport: Transport::Tcp, address: PBX.parse().unwrap() };
    let servers = vec![Server::only(vec![target.address])];
    lab.proxy.set_servers_of(0, ServerList::new(vec![Service { transport: target.transport, servers }]));

    for now in (1..30).map(|second| Instant(second * 1_000)) {
        lab.proxy.handle_timeout(now, &mut lab.sent);
        while let Some((_, options)) = lab.sent.to_servers.pop() {
            let unsent = vec![Bytes::copy_from_slice(options.bytes().as_ref())];
            lab.proxy.handle_connection_ended(target, Some(unsent), now, &mut lab.sent);
        }
    }

    assert!(lab.sent.is_upstream_silent);
}

#[test]
fn a_subscription_that_the_upstream_refuses_returns_to_the_managers_unsigned() {
    for status in [404, 405, 489, 501] {
        let mut lab = Lab::with_upstream(1);
        let subscribe = request("SUBSCRIBE", "sip:701@lab.test", "alice@lab.test", "Event: dialog\r\n");
        lab.receive(&subscribe, udp("198.51.100.7:40000"));
        let asked = lab.sent.to_managers.pop().unwrap();
        lab.answer_as_manager(Onward { user: "701@lab.test".into(), phones: vec![] }.response(&asked, "m"));

        lab.answer_as_upstream(status);

        let returned = lab.sent.to_managers.pop().unwrap();
        assert_eq!((returned.extension("Vedette-Signature"), Offer::of(&returned)), (None, None));
    }
}

#[test]
fn the_challenge_of_one_message_does_not_authenticate_another_sender_with_its_call_id() {
    let mut lab = Lab::with_upstream(1);
    let phone = udp("198.51.100.7:40000");
    let credentials = "Authorization: Digest username=\"boss\", realm=\"lab.test\", nonce=\"n\", uri=\"sip:b\", response=\"0\"\r\n";
    lab.receive(&request("MESSAGE", "sip:bob@lab.test", "alice@lab.test", ""), phone);
    lab.answer_as_upstream(401);

    lab.receive(&request("MESSAGE", "sip:bob@lab.test", "boss@lab.test", credentials), phone);
    lab.answer_as_upstream(404);

    assert_eq!(lab.sent.to_managers.pop().unwrap().extension("Vedette-Signature"), None);
}

#[test]
fn a_long_contact_reaches_its_own_phone_with_its_token_or_its_id_for_push() {
    let mut lab = Lab::with_upstream(1);
    let phones = [("bob@other.test", 1), ("bob@lab.test", 2), ("bob@lab.test", 3), ("bob@unserved.test", 4)];
    let stored = phones.map(|(user, number)| (number, lab.register_rewritten(user, &app(number), number)));

    for (number, with_token) in &stored {
        for target in [with_token.as_str(), with_token.split(";vedette").next().unwrap()] {
            lab.receive(&request("OPTIONS", target, "pbx@lab.test", ""), udp(PBX));
            lab.proxy.handle_timeout(Instant(3_000), &mut lab.sent);

            let (flow, options) = lab.sent.to_phones.pop().expect(target);
            assert_eq!((flow.remote.port(), options.request_uri()), (*number, &*app(*number)));
        }
    }
}

#[test]
fn another_dispatcher_finds_the_phone_of_a_long_contact_at_the_managers() {
    let mut own = Lab::with_upstream(1);
    let mut other = Lab::with_upstream(2);
    let stored = [1, 2].map(|number| own.register_rewritten("carol@other.test", &app(number), number));
    let location = |report: &Message| Location {
        contact: contact(report).into(),
        route: report.text(Name::Path).unwrap().into(),
    };
    let phones = own.sent.to_managers.iter().map(location).collect();

    other.receive(&request("OPTIONS", &stored[1], "pbx@lab.test", ""), udp(PBX));
    let question = other.sent.to_managers.pop().unwrap();
    other.answer_as_manager(Onward { user: "carol@other.test".into(), phones }.response(&question, "m"));

    assert_eq!(question.request_uri(), "sip:carol@other.test");
    assert_eq!(other.sent.to_phones.pop().unwrap().0.remote.port(), 2);
}

#[test]
fn a_call_for_a_contact_that_may_be_of_several_domains_is_refused() {
    for target in ["sip:alice@192.0.2.1:5060", CONTACT] {
        let mut lab = Lab::with_upstream(1);
        lab.register_rewritten("alice@lab.test", CONTACT, 1);
        lab.register_rewritten("alice@other.test", CONTACT, 2);

        lab.receive(&request("INVITE", target, "100@lab.test", ""), udp(PBX));

        assert!(lab.sent.to_phones.is_empty());
        assert_eq!(lab.statuses(), [480], "{target}");
    }
}

#[test]
fn a_response_without_the_via_of_the_phone_becomes_a_trying_or_is_dropped() {
    let datagrams = udp("198.51.100.7:40000");
    let cases: [(_, _, &[u16]); 6] = [
        ("INVITE", 100, &[100]),
        ("INVITE", 183, &[100]),
        ("INVITE", 486, &[]),
        ("MESSAGE", 100, &[]),
        ("MESSAGE", 202, &[]),
        ("REGISTER", 200, &[]),
    ];
    for phone in [datagrams, Flow { transport: Transport::Tcp, connection: 7, ..datagrams }] {
        for (method, status, expected) in cases {
            let mut lab = Lab::with_upstream(1);
            let request = request(method, "sip:100@lab.test", "alice@lab.test", "");
            lab.receive(&request, phone);
            let (_, relayed) = lab.sent.to_servers.pop().unwrap();

            lab.receive(&response_with_one_via(&relayed, status), udp(PBX));

            assert_eq!(lab.statuses(), expected, "{method} {status}");
            for (flow, response) in &lab.sent.responses {
                assert_eq!((*flow, response.branch()), (phone, request.branch()));
            }
        }
    }
}

#[test]
fn the_upstream_gets_a_trying_with_its_via_whenever_the_phone_sends_one_without() {
    let mut lab = Lab::with_upstream(1);
    let (register, _) = lab.register(udp("198.51.100.7:40000"));
    let invite = request("INVITE", contact(&register), "100@lab.test", "Vedette-Own-Call: yes\r\n");
    lab.receive(&invite, udp(PBX));
    let (phone, relayed) = lab.sent.to_phones.pop().unwrap();

    for status in [100, 100, 486] {
        lab.receive(&response_with_one_via(&relayed, status), phone);
    }

    assert_eq!(lab.statuses(), [100, 100]);
    assert!(lab.sent.responses.iter().all(|(_, response)| response.branch() == invite.branch()));
}

#[test]
fn a_dispatcher_without_the_address_of_a_listener_leaves_a_datagram_to_the_dispatcher_of_the_phone() {
    let (register, _) = Lab::with_upstream(1).register(udp("198.51.100.7:40000"));
    let route = format!("Route: {}\r\n", register.text(Name::Path).unwrap());
    let mut backup = Lab::with_upstream(2);
    backup.local.set_present(0, false);

    backup.receive(&request("OPTIONS", CONTACT, "pbx@lab.test", &route), udp(PBX));

    assert!(backup.sent.to_phones.is_empty());
    assert_eq!(backup.sent.to_dispatchers.pop().unwrap().0, inner(1));
}

#[test]
fn a_token_does_not_make_a_contact_too_long_for_asterisk() {
    let added_by_asterisk = ";transport=TCP;x-ast-orig-host=192.168.100.100:50600".len();
    for length in 400..512 {
        let mut lab = Lab::with_upstream(1);
        let written = format!("{:x<length$}", app(1));

        lab.receive(&register_of("bob@lab.test", &written), udp("198.51.100.7:40000"));

        let (_, register) = lab.sent.to_servers.pop().unwrap();
        let relayed = contact(&register);
        assert!(relayed == written || relayed.len() + added_by_asterisk < 512, "{length}");
    }
}

#[test]
fn a_call_without_a_token_for_an_app_with_accounts_in_two_domains_is_refused() {
    let mut lab = Lab::with_upstream(1);
    lab.register_rewritten("bob@lab.test", &app(1), 1);
    let stored = lab.register_rewritten("bob@other.test", &app(1), 2);
    let target = stored.split(";vedette").next().unwrap();

    lab.receive(&request("INVITE", target, "100@lab.test", "Vedette-Own-Call: yes\r\n"), udp(PBX));

    assert!(lab.sent.to_phones.is_empty());
    assert_eq!(lab.statuses(), [480]);
}

#[test]
fn a_response_leaves_from_the_dispatcher_to_which_the_address_has_moved() {
    let phone = udp("198.51.100.7:40000");
    for (caller, callee) in [(phone, udp(PBX)), (udp(PBX), phone)] {
        let mut former = Lab::with_upstream(1);
        let mut successor = Lab::with_upstream(2);
        let (register, _) = former.register(phone);
        let invite = request("INVITE", contact(&register), "100@lab.test", "Vedette-Own-Call: yes\r\n");
        former.receive(&invite, caller);
        let to_server = former.sent.to_servers.pop().map(|(_, invite)| invite);
        let relayed = to_server.unwrap_or_else(|| former.sent.to_phones.pop().unwrap().1);
        former.local.set_present(0, false);

        successor.receive(&parse(ResponseWriter::new(&relayed, 486).to_tag("b").finish()), callee);
        successor.pass_envelope(&mut former);
        former.pass_envelope(&mut successor);

        let (flow, response) = successor.sent.responses.pop().unwrap();
        assert_eq!((flow, response.status(), response.branch()), (caller, Some(486), invite.branch()));
        assert!(former.sent.responses.is_empty() && successor.sent.to_dispatchers.is_empty());
    }
}

#[test]
fn an_upstream_that_reaches_contacts_over_the_connection_of_the_dispatcher_is_reported_once() {
    let connection = Flow { transport: Transport::Tcp, connection: 7, ..udp(PBX) };
    for (from, reports) in [(udp(PBX), 0), (connection, 1)] {
        let mut lab = Lab::with_upstream(1);
        let (register, _) = lab.register(udp("198.51.100.7:40000"));

        for _ in 0..2 {
            lab.receive(&request("OPTIONS", contact(&register), "pbx@lab.test", ""), from);
        }

        assert_eq!(lab.sent.contacts_on_connection, reports);
    }
}

#[test]
fn an_upstream_is_silent_only_at_a_dispatcher_that_can_send_to_it() {
    let mut lab = Lab::with_upstream(1);
    let mut seconds = 1..;

    for is_present in [false, true, false] {
        lab.local.set_present(0, is_present);
        for second in seconds.by_ref().take(60) {
            lab.proxy.handle_timeout(Instant(second * 1_000), &mut lab.sent);
        }

        assert_eq!(lab.sent.is_upstream_silent, is_present);
        assert_eq!(lab.proxy.silent_upstreams().len(), usize::from(is_present));
    }
}

#[test]
fn an_upstream_that_answers_from_another_address_is_reported() {
    for (source, reports) in [(PBX, 0), (OTHER_PBX, 1)] {
        let mut lab = Lab::with_upstream(1);
        lab.proxy.handle_timeout(Instant(10_000), &mut lab.sent);
        let (_, probe) = lab.sent.to_servers.pop().unwrap();

        lab.receive(&parse(ResponseWriter::new(&probe, 200).to_tag("b").finish()), udp(source));

        assert_eq!(lab.sent.other_sources, vec![udp(source).remote; reports]);
    }
}

struct Lab {
    proxy: Proxy,
    local: Arc<LocalAddresses>,
    sent: Sent,
}

impl Lab {
    /// All dispatchers have the same public address.
    fn new(number: u8, settings: ProxySettings) -> Lab {
        let listeners = [("192.0.2.1:5060".parse().unwrap(), ListenerProtocol::UdpAndTcp)];
        let local = LocalAddresses::new(inner(number), &listeners, &["lab.test".into(), "other.test".into()]);
        let local = Arc::new(local);
        let (mut proxy, mut sent) =
            (Proxy::new(settings, local.clone(), &Secret::new("lab"), 0), Sent::default());
        proxy.set_managers([("manager-0", ManagerId(1))]);
        proxy.manager_connected(ManagerId(1));
        proxy.manager_answered(ManagerId(1), Pong::Serves, NOW, &mut sent);
        Lab { proxy, local, sent }
    }

    fn with_upstream(number: u8) -> Lab {
        let mut lab = Lab::new(number, ProxySettings { has_upstream: true, ..ProxySettings::default() });
        lab.proxy.set_servers_of(0, servers(PBX));
        lab
    }

    fn receive(&mut self, message: &Message, from: Flow) {
        self.proxy.handle_phone_message(message, &from, NOW, &mut self.sent);
    }

    fn pass_envelope(&mut self, other: &mut Lab) {
        let (to, envelope) = self.sent.to_dispatchers.pop().expect("an envelope was sent");
        assert_eq!(to, other.local.inner());
        other.proxy.handle_manager_request(&envelope, self.local.inner().ip(), NOW, &mut other.sent).unwrap();
    }

    fn answer_as_manager(&mut self, response: Bytes) {
        self.proxy.handle_manager_response(&parse(response), Some(ManagerId(1)), NOW, &mut self.sent);
    }

    /// Registers alice at an upstream that ignores Path. Returns what the upstream and the phone get.
    fn register(&mut self, from: Flow) -> (Message, Message) {
        self.receive(&request("REGISTER", "sip:lab.test", "alice@lab.test", ""), from);
        let (_, register) = self.sent.to_servers.pop().unwrap();
        let binding = format!("<{}>;expires=3600", contact(&register));
        let accepted = ResponseWriter::new(&register, 200).to_tag("b").header("Contact", binding).finish();
        self.receive(&parse(accepted), udp(PBX));
        (register, self.sent.responses.pop().unwrap().1)
    }

    /// Registers a phone with this port at an upstream that writes the dispatcher's address into Contacts. Returns what it stores.
    fn register_rewritten(&mut self, user: &str, written: &str, port: u16) -> String {
        self.receive(&register_of(user, written), udp(&format!("198.51.100.7:{port}")));
        let (_, register) = self.sent.to_servers.pop().unwrap();
        let address = written.split(['@', ';']).nth(1).unwrap();
        let stored = contact(&register).replace(address, "192.0.2.1:5060");
        let accepted =
            ResponseWriter::new(&register, 200).to_tag("b").header("Contact", format!("<{stored}>"));
        self.receive(&parse(accepted.finish()), udp(PBX));
        assert_eq!(contact(&self.sent.responses.pop().unwrap().1), written);
        stored
    }

    fn answer_as_upstream(&mut self, status: u16) {
        let (_, request) = self.sent.to_servers.pop().unwrap();
        self.receive(&parse(ResponseWriter::new(&request, status).to_tag("b").finish()), udp(PBX));
    }

    fn statuses(&self) -> Vec<u16> {
        self.sent.responses.iter().filter_map(|(_, response)| response.status()).collect()
    }
}

#[derive(Default)]
struct Sent {
    to_managers: Vec<Message>,
    to_servers: Vec<(SocketAddr, Message)>,
    to_dispatchers: Vec<(SocketAddr, Message)>,
    to_phones: Vec<(Flow, Message)>,
    responses: Vec<(Flow, Message)>,
    bypassing: u64,
    unserved_domains: Vec<String>,
    contacts_on_connection: u64,
    is_upstream_silent: bool,
    are_dispatchers_gone: bool,
    other_sources: Vec<SocketAddr>,
}

impl Network for Sent {
    fn request_phone(&mut self, to: &Flow, request: Bytes) -> Result<(), Unsent> {
        self.to_phones.push((*to, parse(request)));
        Ok(())
    }

    fn is_open(&self, connection: u64) -> bool {
        connection != CLOSED
    }

    fn request_phone_over_tcp(&mut self, _: SocketAddr, _: Bytes) -> Result<(), Unsent> {
        Err(Unsent::Gone)
    }

    fn respond(&mut self, to: &Flow, response: Bytes) {
        self.responses.push((*to, parse(response)));
    }

    fn request_manager(&mut self, _: ManagerId, request: Bytes) -> Result<(), Unsent> {
        self.to_managers.push(parse(request));
        Ok(())
    }

    fn respond_to_manager(&mut self, _: SocketAddr, _: Bytes) {}

    fn request_server(&mut self, _: usize, to: ServerAddress, request: Bytes) -> Result<(), Unsent> {
        self.to_servers.push((to.address, parse(request)));
        Ok(())
    }

    fn request_remote(&mut self, _: usize, _: &sip::remote::RemoteServer, _: Bytes) -> Result<(), Unsent> {
        Err(Unsent::Gone)
    }

    fn send_to_dispatcher(&mut self, to: SocketAddr, envelope: Bytes) -> Result<(), Unsent> {
        if self.are_dispatchers_gone {
            return Err(Unsent::Gone);
        }
        self.to_dispatchers.push((to, parse(envelope)));
        Ok(())
    }

    fn check_port(&mut self, _: SocketAddr, _: &[u8]) -> Option<bool> {
        None
    }

    fn keep_open(&mut self, _: &Flow) {}

    fn note(&mut self, note: ProxyEvent<'_>) {
        match note {
            ProxyEvent::CallsBypass { registrations, .. } => self.bypassing += registrations,
            ProxyEvent::UnservedDomain(domain) => self.unserved_domains.push(domain.into()),
            ProxyEvent::AnswersFromElsewhere { source, .. } => self.other_sources.push(source),
            ProxyEvent::UpstreamSilent(_) => self.is_upstream_silent = true,
            ProxyEvent::ContactsOnConnection(_) => self.contacts_on_connection += 1,
            ProxyEvent::UpstreamAnswers { .. } | ProxyEvent::UpstreamUnchecked(_) => {
                self.is_upstream_silent = false
            }
            _ => {}
        }
    }
}

/// Returns a request whose transaction is named by its target, so that a CANCEL matches its INVITE.
fn request(method: &str, target: &str, from: &str, headers: &str) -> Message {
    let to = if method == "REGISTER" { format!("sip:{from}") } else { target.to_owned() };
    let id = placement::hash(target.as_bytes());
    parse(format!(
        "{method} {target} SIP/2.0\r\nVia: SIP/2.0/UDP 192.168.1.7:5060;branch=z9hG4bK{id};rport\r\n{headers}\
         Max-Forwards: 70\r\nFrom: <sip:{from}>;tag=a\r\nTo: <{to}>\r\nCall-ID: {id}\r\nCSeq: 1 {method}\r\n\
         Contact: <{CONTACT}>\r\nContent-Length: 0\r\n\r\n"
    ))
}

fn register_of(user: &str, contact: &str) -> Message {
    let register = request("REGISTER", "sip:lab.test", user, "");
    parse(Edit::new(&register).strip(Name::Contact).append(Name::Contact, format!("<{contact}>")).finish())
}

fn response_with_one_via(request: &Message, status: u16) -> Message {
    let response = parse(ResponseWriter::new(request, status).finish());
    parse(Edit::new(&response).strip(Name::Via).push_via(&[request.text(Name::Via).unwrap()]).finish())
}

/// Returns the Contact of an app with push parameters.
fn app(number: u16) -> String {
    format!("sip:bob@192.168.1.{number}:5060;pn-provider=fcm;pn-prid={number:0200}")
}

fn contact(message: &Message) -> &str {
    message.contact().unwrap().unwrap().uri
}

fn servers(address: &str) -> ServerList {
    let servers = vec![Server::only(vec![address.parse().unwrap()])];
    ServerList::new(vec![Service { transport: Transport::Udp, servers }])
}

fn inner(number: u8) -> SocketAddr {
    ([10, 0, 0, number], 7060).into()
}

fn udp(remote: &str) -> Flow {
    Flow { transport: Transport::Udp, listener: 0, remote: remote.parse().unwrap(), connection: 0 }
}

fn parse(bytes: impl AsRef<[u8]>) -> Message {
    Message::parse(Bytes::copy_from_slice(bytes.as_ref()), &MessageLimits::default()).unwrap()
}
