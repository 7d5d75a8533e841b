//! After SIGTERM a role is not ready, and continues to serve.

use std::io::Write;
use std::net::TcpStream;

use test_kit::{Phone, until};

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
