//! DNS queries over a real socket. `upstream::locate` tests the rules.

use std::time::Duration;

use dispatcher::SocketLimits;
use proxy::upstream::locate::Destination;
use sip::Transport;

use crate::nameserver::NameServer;
use crate::support::soon;

const SPEAKS: [Transport; 2] = [Transport::Udp, Transport::Tcp];

#[tokio::test]
async fn a_server_is_found_by_naptr_srv_and_a_in_their_order() {
    let server = NameServer::start().await;
    server.naptr("pbx.test", 20, "SIP+D2U", "_sip._udp.pbx.test");
    server.naptr("pbx.test", 10, "SIP+D2T", "_sip._tcp.pbx.test");
    server.srv("_sip._tcp.pbx.test", 20, "two.pbx.test", 5062);
    server.srv("_sip._tcp.pbx.test", 10, "one.pbx.test", 5061);
    server.srv("_sip._udp.pbx.test", 10, "one.pbx.test", 5060);
    server.a("one.pbx.test", [127, 0, 0, 1]);
    server.a("two.pbx.test", [127, 0, 0, 2]);
    let dns = limits().dns(&[server.address]);

    let located = soon(dns.locate(&Destination::parse("sip:pbx.test").unwrap(), &SPEAKS)).await;

    let targets = located.servers.targets(0);
    let targets: Vec<_> =
        targets.iter().map(|target| (target.transport, target.address.to_string())).collect();
    assert_eq!(
        targets,
        [
            (Transport::Tcp, "127.0.0.1:5061".into()),
            (Transport::Tcp, "127.0.0.2:5062".into()),
            (Transport::Udp, "127.0.0.1:5060".into()),
        ]
    );
    assert!(located.is_complete);
    assert_eq!(server.asked()[0], "NAPTR pbx.test.");
}

#[tokio::test]
async fn a_failed_query_differs_from_an_answer_without_records() {
    let server = NameServer::start().await;
    server.a("pbx.test", [127, 0, 0, 1]);
    let quick = SocketLimits { lookup: Duration::from_millis(100), ..limits() };
    let dns = limits().dns(&[server.address]);
    let destination = Destination::parse("sip:pbx.test:5070").unwrap();
    let unknown = Destination::parse("sip:unknown.test:5070").unwrap();

    let known = soon(dns.locate(&destination, &SPEAKS)).await;
    let missing = soon(dns.locate(&unknown, &SPEAKS)).await;
    let address = server.address;
    server.stop().await;
    let gone = soon(quick.dns(&[address]).locate(&destination, &SPEAKS)).await;

    assert_eq!(known.servers.addresses().collect::<Vec<_>>(), ["127.0.0.1:5070".parse().unwrap()]);
    assert!(known.is_complete && missing.is_complete && missing.servers.is_empty());
    assert!(!gone.is_complete && gone.servers.is_empty());
}

fn limits() -> SocketLimits {
    SocketLimits { lookup: Duration::from_secs(5), ..SocketLimits::default() }
}
