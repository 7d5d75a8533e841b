//! DNS queries over a real socket. `upstream::locate` tests the rules.

use std::path::Path;
use std::time::Duration;

use dispatcher::SocketLimits;
use dns::{Dns, DnsSettings, FoundServers, SystemDns};
use proxy::upstream::locate::Destination;
use sip::Transport;
use tokio::sync::mpsc;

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

#[tokio::test]
async fn a_missing_name_of_the_search_list_does_not_hide_a_failed_query() {
    for options in ["", "options ndots:5"] {
        let server = NameServer::start().await;
        let etc = tempfile::tempdir().unwrap();
        let text = format!("nameserver 127.0.0.1\nsearch office.test\n{options}");
        std::fs::write(etc.path().join("resolv.conf"), text).unwrap();
        let dns = of_system(etc.path(), &server);

        server.fail("pbx.test");

        for uri in ["sip:pbx.test", "sip:pbx.test:5070"] {
            let found = soon(dns.locate(&Destination::parse(uri).unwrap(), &SPEAKS)).await;
            assert!(!found.is_complete, "{uri} {options}");
        }
    }
}

#[tokio::test]
async fn a_later_name_of_the_search_list_does_not_replace_a_name_whose_query_fails() {
    let server = NameServer::start().await;
    let etc = tempfile::tempdir().unwrap();
    std::fs::write(etc.path().join("resolv.conf"), "nameserver 127.0.0.1\nsearch office.example\n").unwrap();
    server.fail("pbx.test");
    server.a("pbx.test.office.example", [127, 0, 0, 2]);
    let dns = of_system(etc.path(), &server);

    let found = soon(dns.locate(&Destination::parse("sip:pbx.test:5070").unwrap(), &SPEAKS)).await;

    assert!(!found.is_complete && found.servers.is_empty());
}

#[tokio::test]
async fn a_failing_domain_of_the_search_list_does_not_hide_a_later_name() {
    let server = NameServer::start().await;
    let etc = tempfile::tempdir().unwrap();
    std::fs::write(etc.path().join("resolv.conf"), "nameserver 127.0.0.1\nsearch old.test new.test\n")
        .unwrap();
    server.fail("old.test");
    server.a("pbx.new.test", [127, 0, 0, 2]);

    assert_eq!(addresses_of_pbx(&of_system(etc.path(), &server)).await, ["127.0.0.2:5070"]);
}

#[tokio::test]
async fn changes_of_the_hosts_file_and_of_resolv_conf_are_noticed() {
    let server = NameServer::start().await;
    let etc = tempfile::tempdir().unwrap();
    let write = |name, text| std::fs::write(etc.path().join(name), text).unwrap();
    server.a("pbx.office.test", [127, 0, 0, 2]);
    let dns = of_system(etc.path(), &server);
    assert_eq!(addresses_of_pbx(&dns).await, [""; 0]);

    write("resolv.conf", "nameserver 127.0.0.1\nsearch office.test\n");
    assert_eq!(addresses_of_pbx(&dns).await, ["127.0.0.2:5070"]);
    write("hosts", "127.0.0.3 pbx\n");
    assert_eq!(addresses_of_pbx(&dns).await, ["127.0.0.3:5070"]);
    write("hosts", "127.0.0.40 pbx\n");
    assert_eq!(addresses_of_pbx(&dns).await, ["127.0.0.40:5070"]);
}

#[tokio::test]
async fn a_failed_first_query_for_srv_records_does_not_lead_to_the_default_port() {
    let server = NameServer::start().await;
    server.srv("_sip._udp.pbx.test", 10, "pbx.test", 5070);
    server.a("pbx.test", [127, 0, 0, 1]);
    server.fail("_udp.pbx.test");
    let mut results = follow_pbx(limits().dns(&[server.address]));

    let while_failing = soon(results.recv()).await.unwrap();
    server.fail("other.test");
    let afterwards = soon(results.recv()).await.unwrap();

    assert_eq!(while_failing, [""; 0]);
    assert_eq!(afterwards, ["127.0.0.1:5070"]);
}

#[tokio::test]
async fn a_name_server_that_fails_every_query_for_srv_records_leads_to_the_default_port_in_the_end() {
    let server = NameServer::start().await;
    server.a("pbx.test", [127, 0, 0, 1]);
    server.fail("_udp.pbx.test");
    let quick = SocketLimits { lookup: Duration::from_millis(100), ..limits() };
    let mut results = follow_pbx(quick.dns(&[server.address]));

    let mut found = Vec::new();
    while found.is_empty() {
        found = soon(results.recv()).await.unwrap();
    }

    assert_eq!(found, ["127.0.0.1:5060"]);
}

#[tokio::test(start_paused = true)]
async fn a_name_of_the_hosts_file_is_found_after_four_time_outs_whatever_the_search_list() {
    let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let etc = tempfile::tempdir().unwrap();
    std::fs::write(etc.path().join("resolv.conf"), "nameserver 127.0.0.1\nsearch a.test b.test c.test\n")
        .unwrap();
    std::fs::write(etc.path().join("hosts"), "127.0.0.3 pbx.test\n").unwrap();
    let mut results = follow_pbx(at_port(etc.path(), silent.local_addr().unwrap().port()));

    let found = tokio::time::timeout(limits().lookup * 5, results.recv()).await;

    assert_eq!(found.unwrap().unwrap(), ["127.0.0.3:5060"]);
}

/// Returns the addresses of each different result for `pbx.test`.
fn follow_pbx(dns: Dns) -> mpsc::UnboundedReceiver<Vec<String>> {
    let (sender, results) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let send = |found: &FoundServers| {
            let _ = sender.send(found.servers.addresses().map(|address| address.to_string()).collect());
        };
        dns.follow(&Destination::parse("sip:pbx.test").unwrap(), &SPEAKS, send).await;
    });
    results
}

/// Returns a resolver with the files in `etc`, whose name server has the port of `server`.
fn of_system(etc: &Path, server: &NameServer) -> Dns {
    at_port(etc, server.address.port())
}

fn at_port(etc: &Path, port: u16) -> Dns {
    Dns::new(DnsSettings {
        name_servers: Vec::new(),
        system: SystemDns { folder: etc.to_owned(), port },
        timeout: limits().lookup,
        parallel: 4,
        cached: 16,
        metric: "lookups",
    })
}

async fn addresses_of_pbx(dns: &Dns) -> Vec<String> {
    let found = soon(dns.locate(&Destination::parse("sip:pbx:5070").unwrap(), &SPEAKS)).await;
    found.servers.addresses().map(|address| address.to_string()).collect()
}

fn limits() -> SocketLimits {
    SocketLimits { lookup: Duration::from_secs(5), ..SocketLimits::default() }
}
