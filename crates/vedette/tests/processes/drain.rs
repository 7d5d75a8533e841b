//! After SIGTERM a role is not ready, and continues to serve.

use std::io::Write;
use std::net::{SocketAddr, TcpStream};

use placement::rendezvous;
use test_kit::{DOMAIN, Dialog, Phone, pidf, tag, until};

use crate::cluster::{Cluster, is_ready};

#[test]
fn the_api_answers_while_it_drains_and_closes_each_connection_after_a_response() {
    let mut cluster = Cluster::start();
    let api = cluster.start_api_with("drain_seconds = 10\n");

    cluster.terminate("http");
    until("the API to drain", || !is_ready(api));

    let mut connection = TcpStream::connect(api).unwrap();
    connection.write_all(b"GET /v1/presence/alice@vedette.test HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    let response = std::io::read_to_string(connection).unwrap();
    assert!(response.starts_with("HTTP/1.1 200") && response.contains("connection: close"), "{response}");
    assert!(cluster.ends_well("http"));
}

#[test]
fn a_dispatcher_serves_phones_while_its_api_drains() {
    let mut cluster = Cluster::start();
    let api = cluster.restart_dispatcher_with("drain_seconds = 3600\n");

    cluster.terminate("dispatcher");
    until("the dispatcher to drain", || !is_ready(api));

    for watcher in ["bob", "carol", "dave", "erin", "frank"] {
        assert_eq!(Phone::new(watcher, cluster.sip()).subscribe("alice").0.status(), Some(200));
    }
}

#[test]
fn an_auth_adapter_authorises_while_it_drains() {
    let mut cluster = Cluster::start_over_tls();
    let probes = cluster.restart_auth_with("drain_seconds = 3600\n");
    cluster.kill_role("auth-2");

    cluster.terminate("auth-1");
    until("the auth-adapter to drain", || !is_ready(probes));

    // The drain outlasts the repeats of the phone, and no other auth-adapter runs.
    assert_eq!(Phone::new("bob", cluster.sip()).subscribe("alice").0.status(), Some(200));
}

#[test]
fn a_manager_moves_many_subscriptions_before_it_stops_and_is_no_longer_drained_after_its_start() {
    let mut cluster = Cluster::start();
    let watchers = subscribe_at_second_manager(cluster.sip(), 44, 50);

    cluster.terminate("manager-2");
    let log = cluster.end_of(2);

    let (_, after_moves) = log.split_once("Writing a snapshot for the next start").expect(&log);
    let left = after_moves.split_once("left=").and_then(|(_, rest)| rest.lines().next()?.parse::<u32>().ok());
    assert!(left.is_some_and(|left| left <= 2_000) && after_moves.contains("Wrote a snapshot"), "{log}");
    assert_eq!(cluster.ctl(&["member", "list"])["members"].to_string().matches("drained").count(), 1);

    cluster.restart(2);
    until("the drain to end", || !cluster.ctl(&["member", "list"]).to_string().contains("drained"));
    tag(&Phone::new("user0", cluster.sip()).publish("", 600, &pidf("user0", "open", "after the restart")));
    for watcher in watchers {
        watcher.notified_of("after the restart");
    }
}

/// Returns phones that each watch `user0` and the following users, with Call-IDs that lead to `manager-2`.
fn subscribe_at_second_manager(server: SocketAddr, phones: usize, keys: usize) -> Vec<Phone> {
    let ranks = ["manager-1", "manager-2", "manager-3"].map(rendezvous::rank_of);
    let subscribe = move |number| {
        let mut phone = Phone::new(format!("watcher{number}").leak(), server);
        let call_ids = (0..).map(|count| format!("{number}-{count}"));
        let call_ids = call_ids.filter(|id| rendezvous::first(id.as_bytes(), ranks) == Some(ranks[1]));
        for (key, call_id) in (0..keys).zip(call_ids) {
            let target = format!("sip:user{key}@{DOMAIN}");
            let dialog = Dialog { call_id, to: format!("<{target}>"), routes: Vec::new(), target };
            let response = phone.subscribe_with(&dialog, "Event: presence\r\nExpires: 600\r\n", "");
            assert_eq!(response.status(), Some(200));
        }
        phone
    };
    let threads: Vec<_> = (0..phones).map(|number| std::thread::spawn(move || subscribe(number))).collect();
    threads.into_iter().map(|thread| thread.join().unwrap()).collect()
}
