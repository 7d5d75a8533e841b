//! A table replaces the DNS.

use super::*;
use crate::network::ServerAddress;

const ALL: [Transport; 3] = [Transport::Udp, Transport::Tcp, Transport::Tls];

#[test]
fn a_repeated_search_follows_changes_but_neither_rotations_nor_failed_queries() {
    let destination = Destination::parse("pbx.test").unwrap();
    let mut search = Search::new(&destination, &[Transport::Udp]);
    // Takes the priority and port of each SRV record; `None` fails that query. Every NAPTR query fails.
    let mut ports = |listed: Option<[(u16, u16); 2]>| {
        search.restart();
        while let Some(question) = search.wanted().pop_first() {
            let srv = |(priority, port)| Srv { priority, weight: 1, port, target: "one.test".into() };
            match (&question, listed) {
                (DnsQuestion::Srv(_), Some(listed)) => {
                    search.answer(question, DnsRecords::Srv(listed.map(srv).into()))
                }
                (DnsQuestion::Addresses(_), _) => {
                    search.answer(question, DnsRecords::Addresses(vec![[192, 0, 2, 1].into()]))
                }
                _ => search.fail(question),
            }
        }
        search.found().targets(0).iter().map(|target| target.address.port()).collect::<Vec<_>>()
    };

    let first = ports(Some([(10, 1), (10, 2)]));

    assert_eq!(ports(Some([(10, 2), (10, 1)])), first);
    assert_eq!(ports(Some([(10, 3), (20, 1)])), [3, 1]);
    assert_eq!(ports(Some([(20, 3), (10, 1)])), [1, 3]);
    assert_eq!([ports(None), ports(None)], [[1, 3], [1, 3]]);
}

#[test]
fn an_address_needs_no_dns_and_has_default_port_and_transport() {
    assert_eq!(led("sip:192.0.2.1", &[]), ["UDP 192.0.2.1:5060"]);
    assert_eq!(led("sip:192.0.2.1:5070;transport=tcp", &[]), ["TCP 192.0.2.1:5070"]);
    assert_eq!(led("sips:192.0.2.1", &[]), ["TLS 192.0.2.1:5061"]);
    assert_eq!(led("sip:[2001:db8::1];transport=tls", &[]), ["TLS [2001:db8::1]:5061"]);
    assert_eq!(led("192.0.2.1", &[]), ["UDP 192.0.2.1:5060"]);
    assert_eq!(led("sip:x@example.com;maddr=192.0.2.9", &[]), ["UDP 192.0.2.9:5060"]);
}

#[test]
fn a_name_with_a_port_is_looked_up_without_srv() {
    let zone = [("A pbx.test", "192.0.2.1 192.0.2.2"), ("SRV _sip._udp.pbx.test", "0 0 9 elsewhere.test")];

    assert_eq!(asked("sip:pbx.test:5070", &zone), ["A pbx.test"]);
    assert_eq!(led("sip:pbx.test:5070", &zone), ["UDP 192.0.2.1:5070", "UDP 192.0.2.2:5070"]);
    assert_eq!(led("pbx.test:5070", &zone), led("sip:pbx.test:5070", &zone));
    assert_eq!(led("sips:pbx.test:5071", &zone)[0], "TLS 192.0.2.1:5071");
}

#[test]
fn naptr_orders_the_transports_and_srv_their_servers() {
    let zone = [
        (
            "NAPTR pbx.test",
            "50 1 s SIP+D2T _sip._tcp.pbx.test,40 9 s SIPS+D2T _sips._tcp.pbx.test,40 8 s SIP+D2U _sip._udp.pbx.test,1 1 u E2U+sip x.test",
        ),
        ("SRV _sip._tcp.pbx.test", "0 1 5060 one.pbx.test"),
        ("SRV _sips._tcp.pbx.test", "0 1 5061 one.pbx.test"),
        ("SRV _sip._udp.pbx.test", "1 1 5062 two.pbx.test,0 1 5061 One.PBX.test."),
        ("A one.pbx.test", "192.0.2.1"),
        ("A two.pbx.test", "192.0.2.2"),
    ];

    let expected = ["UDP 192.0.2.1:5061", "UDP 192.0.2.2:5062", "TLS 192.0.2.1:5061", "TCP 192.0.2.1:5060"];
    assert_eq!(led("sip:pbx.test", &zone), expected);
}

#[test]
fn the_search_list_applies_only_to_configured_names() {
    let zone = [
        ("NAPTR pbx.test", "10 1 s SIP+D2U _sip._udp.Pbx.test."),
        ("SRV _sip._udp.pbx.test", "0 1 5061 one.pbx.test"),
        ("A one.pbx.test", "192.0.2.1"),
    ];

    let questions = ["NAPTR pbx.test", "SRV _sip._udp.pbx.test.", "A one.pbx.test."];
    assert_eq!(asked("sip:pbx.test", &zone), questions);
    assert_eq!(asked("sip:pbx.test.", &zone)[0], "NAPTR pbx.test.");
    assert_eq!(Destination::parse("sip:PBX.test.").unwrap().domain(), "pbx.test", "as certificates name it");
    let elsewhere = Destination::parse("sips:pbx.test;maddr=192.0.2.9").unwrap();
    assert_eq!(elsewhere.domain(), "pbx.test", "wherever it is to be found");
}

#[test]
fn sips_follows_naptr_over_tls_only() {
    let zone = [
        ("NAPTR pbx.test", "10 1 s SIP+D2U _sip._udp.pbx.test,20 1 S sips+d2t _sips._tcp.pbx.test"),
        ("SRV _sips._tcp.pbx.test", "0 1 5061 one.pbx.test"),
        ("A one.pbx.test", "192.0.2.1"),
    ];

    assert_eq!(led("sips:pbx.test", &zone), ["TLS 192.0.2.1:5061"]);
    assert!(!asked("sips:pbx.test", &zone).iter().any(|asked| asked.starts_with("SRV _sip._udp")));
}

#[test]
fn a_transport_in_the_uri_replaces_naptr() {
    let zone = [
        ("NAPTR pbx.test", "10 1 s SIP+D2U _sip._udp.pbx.test"),
        ("SRV _sip._tcp.pbx.test", "0 1 5060 one.pbx.test"),
        ("A one.pbx.test", "192.0.2.1"),
        ("A pbx.test", "192.0.2.7"),
    ];

    let uri = "sip:pbx.test;transport=TCP";
    assert_eq!(asked(uri, &zone), ["SRV _sip._tcp.pbx.test", "A one.pbx.test."]);
    assert_eq!(led(uri, &zone), ["TCP 192.0.2.1:5060"]);
    assert_eq!(led("sip:pbx.test;transport=tls", &zone), ["TLS 192.0.2.7:5061"], "nothing is listed");
}

#[test]
fn without_naptr_all_transports_are_tried() {
    let zone = [("SRV _sip._tcp.pbx.test", "0 1 5080 one.pbx.test"), ("A one.pbx.test", "192.0.2.1")];

    let asked = asked("sip:pbx.test", &zone);
    for list in ["SRV _sip._udp.pbx.test", "SRV _sip._tcp.pbx.test", "SRV _sips._tcp.pbx.test"] {
        assert!(asked.contains(&list.to_owned()), "{asked:?}");
    }
    assert_eq!(led("sip:pbx.test", &zone), ["TCP 192.0.2.1:5080"]);
    assert_eq!(led_over(&[Transport::Udp], "sip:pbx.test", &zone), [""; 0], "TCP is not supported here");
}

#[test]
fn without_naptr_and_srv_the_name_is_a_host_at_the_default_port() {
    let zone = [("A pbx.test", "192.0.2.1 2001:db8::1")];

    assert_eq!(led("sip:pbx.test", &zone), ["UDP 192.0.2.1:5060", "UDP [2001:db8::1]:5060"]);
    assert_eq!(led("sips:pbx.test", &zone), ["TLS 192.0.2.1:5061", "TLS [2001:db8::1]:5061"]);
    assert_eq!(led("sip:pbx.test;transport=tcp", &zone)[0], "TCP 192.0.2.1:5060");
}

#[test]
fn a_service_that_does_not_exist_is_not_replaced_by_a_host() {
    let zone = [("SRV _sip._udp.pbx.test", "0 0 0 ."), ("A pbx.test", "192.0.2.1")];

    assert_eq!(led("sip:pbx.test;transport=udp", &zone), [""; 0]);
}

#[test]
fn an_unknown_name_has_no_servers() {
    assert_eq!(led("sip:unknown.test", &[]), [""; 0]);
}

#[test]
fn a_zone_with_many_records_causes_few_queries() {
    let servers: Vec<_> = (0..500).map(|n| format!("0 1 5060 s{n}.test")).collect();
    let many = servers.join(",");

    let asked = asked("sip:pbx.test;transport=udp", &[("SRV _sip._udp.pbx.test", &many)]);

    assert_eq!(asked.len(), 1 + MAX_RECORDS);
}

#[test]
fn a_transport_without_servers_is_refused() {
    for text in ["sips:pbx.test;transport=udp", "sip:pbx.test;transport=ws", "sip:pbx.test;transport=sctp"] {
        assert_eq!(Destination::parse(text), Err(BadDestination::Transport), "{text}");
    }
    for text in ["", "nonsense here", "tel:+1555", "http:x@y", "sip:"] {
        assert_eq!(Destination::parse(text), Err(BadDestination::NotSip), "{text}");
    }
}

type Zone<'a> = [(&'a str, &'a str)];

fn led(uri: &str, zone: &Zone) -> Vec<String> {
    led_over(&ALL, uri, zone)
}

fn led_over(speaks: &[Transport], uri: &str, zone: &Zone) -> Vec<String> {
    let found = searched(speaks, uri, zone).0;
    let text = |target: &ServerAddress| format!("{} {}", target.transport, target.address);
    found.targets(0).iter().map(text).collect()
}

fn asked(uri: &str, zone: &Zone) -> Vec<String> {
    searched(&ALL, uri, zone).1
}

fn searched(speaks: &[Transport], uri: &str, zone: &Zone) -> (ServerList, Vec<String>) {
    let destination = Destination::parse(uri).unwrap();
    let mut search = Search::new(&destination, speaks);
    let mut asked = Vec::new();
    loop {
        let wanted = search.wanted();
        if wanted.is_empty() {
            return (search.found(), asked);
        }
        for question in wanted {
            let (text, records) = answer(&question, zone);
            assert!(!asked.contains(&text), "{text} is asked twice");
            asked.push(text);
            search.answer(question, records);
        }
    }
}

fn answer(question: &DnsQuestion, zone: &Zone) -> (String, DnsRecords) {
    // The table has no final dots.
    let entry = |text: &str| {
        let named = zone.iter().find(|(name, _)| *name == text.trim_end_matches('.'));
        named.map_or("", |(_, records)| *records)
    };
    let each = |text: &str| -> Vec<Vec<String>> {
        let records = entry(text).split(',').filter(|record| !record.is_empty());
        records.map(|record| record.split(' ').map(str::to_owned).collect()).collect()
    };
    let number = |text: &String| text.parse().unwrap();
    match question {
        DnsQuestion::Naptr(name) => {
            let text = format!("NAPTR {name}");
            let naptr = |fields: Vec<String>| Naptr {
                order: number(&fields[0]),
                preference: number(&fields[1]),
                flags: fields[2].clone(),
                services: fields[3].clone(),
                replacement: fields[4].clone(),
            };
            let records = each(&text).into_iter().map(naptr).collect();
            (text, DnsRecords::Naptr(records))
        }
        DnsQuestion::Srv(name) => {
            let text = format!("SRV {name}");
            let srv = |fields: Vec<String>| Srv {
                priority: number(&fields[0]),
                weight: number(&fields[1]),
                port: number(&fields[2]),
                target: fields[3].clone(),
            };
            let records = each(&text).into_iter().map(srv).collect();
            (text, DnsRecords::Srv(records))
        }
        DnsQuestion::Addresses(name) => {
            let text = format!("A {name}");
            let records = entry(&text).split_whitespace().map(|address| address.parse().unwrap()).collect();
            (text, DnsRecords::Addresses(records))
        }
    }
}
