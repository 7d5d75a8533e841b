//! How a dispatcher reaches a trusted proxy whose connection has ended, or is one of another dispatcher.

use proxy::refusal::ProxyRefusal;
use sip::Name;

use super::*;

const EDGE: &str = "10.1.0.5";
const OWN: &str = "10.0.0.1:7060";
const OTHER: &str = "10.0.0.2:7060";
const SECURE: &str = "192.0.2.1:5061";
/// The number of the connection in the flow token.
const RECORDED: u64 = 7;
/// The lowest number of a connection of the dispatcher under test.
const FIRST: u64 = 1;

/// A manager's NOTIFY for a phone behind a proxy.
#[derive(Clone, Copy)]
struct Notify<'a> {
    dispatcher: &'a str,
    listener: &'a str,
    transport: Transport,
    source: &'a str,
    record_route: &'a str,
}

const OVER_TCP: Notify = Notify {
    dispatcher: OTHER,
    listener: PUBLIC,
    transport: Transport::Tcp,
    source: EDGE,
    record_route: "<sip:10.1.0.5:5070;transport=tcp;lr>",
};
const OVER_TLS: Notify = Notify { listener: SECURE, transport: Transport::Tls, ..OVER_TCP };

#[test]
fn a_trusted_proxy_gets_the_notifies_of_another_dispatcher_over_its_connection_here() {
    for listener in [PUBLIC, "192.0.2.2:5060"] {
        let mut proxy = trusting_proxy(true);
        connect(&mut proxy, EDGE, "10.1.0.5:5070", 8);
        let mut sent = Sent { only_open: Some(8), ..Sent::default() };

        Notify { listener, ..OVER_TCP }.send(&mut proxy, &mut sent).unwrap();

        let notify = parse(&sent.to_phones[0]);
        assert_eq!(Vec::from_iter(notify.values(Name::Route)), [OVER_TCP.record_route.as_bytes()]);
        assert_eq!(notify.via().unwrap().host, "192.0.2.1");
    }
}

#[test]
fn of_several_connections_the_one_with_the_name_in_the_record_route_is_chosen() {
    for dispatcher in [OWN, OTHER] {
        let mut proxy = trusting_proxy(true);
        connect(&mut proxy, EDGE, "10.1.0.5:5070", 8);
        connect(&mut proxy, EDGE, "10.1.0.5:5080", 9);
        let mut sent = Sent { closed: Some(RECORDED), ..Sent::default() };

        Notify { dispatcher, ..OVER_TCP }.send(&mut proxy, &mut sent).unwrap();

        assert_eq!(sent.connections, [8], "{dispatcher}");
    }
}

#[test]
fn another_proxy_with_the_same_address_or_the_same_name_gets_no_notify() {
    for (dispatcher, source, name) in [
        (OTHER, EDGE, "10.1.0.5:5080"),
        (OTHER, "10.1.0.6", "10.1.0.5:5070"),
        (OWN, "10.1.0.6", "10.1.0.5:5070"),
    ] {
        let mut proxy = trusting_proxy(true);
        connect(&mut proxy, source, name, 8);
        let mut sent = Sent { only_open: Some(8), ..Sent::default() };

        Notify { dispatcher, ..OVER_TCP }.send(&mut proxy, &mut sent).unwrap();

        assert_eq!((sent.connections, sent.opened), (vec![], vec![address("10.1.0.5:5070")]), "{source}");
    }
}

#[test]
fn the_number_of_another_dispatchers_connection_leads_to_no_phone_here() {
    let mut sent = Sent { only_open: Some(RECORDED), ..Sent::default() };

    for source in [EDGE, "198.51.100.7"] {
        let notify = Notify { source, record_route: "<sip:edge.test;lr>", ..OVER_TCP };

        assert_eq!(notify.send(&mut trusting_proxy(true), &mut sent), Err(ProxyRefusal::FlowFailed));
    }
    assert!(sent.to_phones.is_empty());
}

#[test]
fn without_a_connection_a_trusted_proxy_is_connected_to_at_its_source_address_by_the_same_transport() {
    let named = Notify { record_route: "<sip:edge.test;transport=tls;lr>", ..OVER_TLS };
    let from_listening_port = Notify { record_route: "<sip:10.1.0.5:40000;lr>", ..OVER_TCP };

    for (notify, expected) in [
        (OVER_TCP, "TCP 10.1.0.5:5070"),
        (from_listening_port, "TCP 10.1.0.5:40000"),
        (OVER_TLS, "TLS 10.1.0.5:5070 as 10.1.0.5"),
        (named, "TLS 10.1.0.5:5061 as edge.test"),
    ] {
        assert_eq!(opened(&mut trusting_proxy(true), notify), [expected]);
        assert_eq!(opened(&mut trusting_proxy(false), notify), [""; 0], "without `reconnects`");
    }
}

#[test]
fn a_proxy_is_reported_while_its_handshakes_keep_failing_and_it_has_no_connection() {
    let (edge, pbx) = (address("10.1.0.5:5070"), address("10.1.0.6:5061"));
    let after = |handshakes: &[(u64, bool)]| {
        let mut proxy = trusting_proxy(true);
        opened(&mut proxy, OVER_TLS);
        for (time, has_failed) in handshakes {
            proxy.record_handshake(edge, *has_failed, sip::Instant(*time));
            proxy.record_handshake(pbx, *has_failed, sip::Instant(*time));
        }
        proxy
    };
    let reported = |proxy: &Proxy, time| -> Vec<_> {
        proxy.failed_handshakes(sip::Instant(time)).into_iter().map(|(proxy, _)| proxy).collect()
    };

    let mut failing = after(&[(0, true), (7_000, true)]);

    assert_eq!(reported(&failing, 39_000), [edge], "until the next retry");
    assert_eq!(reported(&failing, 42_000), [], "no NOTIFY waits");
    assert_eq!(reported(&after(&[(0, true), (3_000, true)]), 10_000), [], "a short failure");
    assert_eq!(reported(&after(&[(0, true), (60_000, true)]), 60_000), [], "two short failures");
    assert_eq!(reported(&after(&[(0, true), (7_000, true), (15_000, false)]), 15_000), [], "mended");
    connect(&mut failing, EDGE, "10.1.0.5:5070", 8);
    assert_eq!(reported(&failing, 8_000), [], "the proxy has connected");
}

#[test]
fn a_request_that_names_an_untrusted_address_opens_no_connection() {
    let untrusted = "<sip:198.51.100.7:5070;lr>";

    for (case, notify) in [
        ("a trusted proxy passes on the route of a phone", Notify { record_route: untrusted, ..OVER_TCP }),
        ("the same over TLS", Notify { record_route: untrusted, ..OVER_TLS }),
        ("another trusted host", Notify { record_route: "<sip:10.1.0.6;lr>", ..OVER_TCP }),
        ("a name without a certificate", Notify { record_route: "<sip:edge.test;lr>", ..OVER_TCP }),
        ("an untrusted proxy", Notify { source: "198.51.100.7", record_route: untrusted, ..OVER_TCP }),
        ("an untrusted host names a trusted one", Notify { source: "198.51.100.7", ..OVER_TCP }),
        (
            "an untrusted proxy over TLS, at its own dispatcher",
            Notify { dispatcher: OWN, source: "198.51.100.7", record_route: untrusted, ..OVER_TLS },
        ),
    ] {
        assert_eq!(opened(&mut trusting_proxy(true), notify), [""; 0], "{case}");
    }
}

#[test]
fn a_proxy_that_has_lost_its_trust_is_neither_reported_nor_reached() {
    let mut proxy = trusting_proxy(true);
    connect(&mut proxy, EDGE, "10.1.0.5:5070", 8);
    assert!(proxy.ways(FIRST).connections.contains_key(&8));

    proxy.reload(&ProxySettings::default(), at(0));

    let mut sent = Sent::default();
    assert_eq!(OVER_TCP.send(&mut proxy, &mut sent), Err(ProxyRefusal::FlowFailed));
    assert!(
        sent.opened.is_empty()
            && proxy.ways(FIRST).connections.is_empty()
            && proxy.ways(FIRST).trusted.is_empty()
    );
}

#[test]
fn only_a_trusted_proxy_gets_datagrams_from_another_listener() {
    for (source, is_sent) in [(EDGE, true), ("198.51.100.7", false)] {
        let notify = Notify { listener: "192.0.2.2:5060", transport: Transport::Udp, source, ..OVER_TCP };

        assert_eq!(notify.send(&mut trusting_proxy(true), &mut Sent::default()).is_ok(), is_sent);
    }
}

#[test]
fn a_report_covers_the_connections_of_earlier_processes_and_no_future_one() {
    let mut proxy = trusting_proxy(true);
    assert_eq!(proxy.ways(100).unreported_from, 100);

    connect(&mut proxy, EDGE, "edge.test", 105);
    connect(&mut proxy, EDGE, "edge.test", 103);

    assert_eq!(proxy.ways(100).unreported_from, 106);
}

#[test]
fn a_report_with_too_many_connections_shows_the_end_of_none() {
    let mut proxy = trusting_proxy(true);

    for number in 1..=257 {
        assert_eq!(proxy.ways(FIRST).unreported_from, number);
        connect(&mut proxy, EDGE, "edge.test", number);
    }

    let ways = proxy.ways(FIRST);
    assert_eq!((ways.connections.len(), ways.unreported_from), (256, 0));
}

impl Notify<'_> {
    fn send(self, proxy: &mut Proxy, sent: &mut Sent) -> Result<(), ProxyRefusal> {
        let Notify { dispatcher, listener, transport, source, record_route } = self;
        let remote = address(&format!("{source}:40000"));
        let connection = if transport.reliable() { RECORDED } else { 0 };
        let flow = FlowToken { transport, listener: address(listener), remote, connection };
        let token = flow.seal(&secret().derive("flow"));
        let routes = format!(
            "Route: <sip:{token}@{dispatcher};transport=tcp;lr>, <sip:{listener};transport={transport};lr>, {record_route}"
        );
        let usual = notify();
        let lines =
            usual.split("\r\n").map(|line| if line.starts_with("Route") { routes.as_str() } else { line });
        let request = parse(Vec::from_iter(lines).join("\r\n"));
        proxy.handle_manager_request(&request, address(MANAGER).ip(), at(0), sent)
    }
}

/// Returns the connections that a NOTIFY opens while no connection is open.
fn opened(proxy: &mut Proxy, notify: Notify) -> Vec<String> {
    let mut sent = Sent { only_open: Some(99), ..Sent::default() };
    let result = notify.send(proxy, &mut sent);

    let over_tcp = sent.opened.iter().map(|address| format!("TCP {address}"));
    let others = sent.remotes.iter().map(|to| format!("{} {} as {}", to.transport, to.address, to.host));
    let opened = Vec::from_iter(over_tcp.chain(others));
    assert_eq!(result.is_ok(), !opened.is_empty());
    opened
}

/// Lets a proxy ping over a new connection, with `name` in its Via.
fn connect(proxy: &mut Proxy, source: &str, name: &str, connection: u64) {
    let ping =
        SUBSCRIBE.replace("SUBSCRIBE", "OPTIONS").replace("UDP 198.51.100.7:40000", &format!("TCP {name}"));
    let remote = address(&format!("{source}:41000"));
    let flow = Flow { transport: Transport::Tcp, listener: 0, remote, connection };
    proxy.handle_phone_message(&parse(ping), &flow, at(0), &mut Sent::default());
}

fn trusting_proxy(reconnects: bool) -> Proxy {
    let trusted_peers = vec!["10.1.0.0/16".parse().unwrap()];
    let settings = ProxySettings { trusted_peers, reconnects, ..ProxySettings::default() };
    let listeners =
        [(address(PUBLIC), ListenerProtocol::UdpAndTcp), (address(SECURE), ListenerProtocol::Tls)];
    let local = LocalAddresses::new(address(OWN), &listeners, &["lab.test".to_owned()]);
    Proxy::new(settings, Arc::new(local), &secret(), 0)
}
