//! The guarded client behind a forward proxy. 127.0.0.1 is permitted; 127.0.0.2 is the inner address that must not be reached.

use std::assert_matches;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use connectors::guard::{Guard, GuardedClient, ProxyRules, RequestFailure, RequestLimits};
use test_authority::Authority;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use super::server::Server;
use super::{Hosts, PERMITTED, tls};

const LIMITS: RequestLimits = RequestLimits { timeout: Duration::from_secs(10), body: 1000 };

/// Starts a proxy for which each name has the address 127.0.0.2. Returns a client behind it, and the hosts of its tunnels.
async fn behind_proxy(hosts: Hosts, direct: &str, trusted: &str) -> (GuardedClient, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let rules =
        ProxyRules::new(&listener.local_addr().unwrap().to_string(), &[direct.into()], &[trusted.into()]);
    let tunnels = Arc::new(Mutex::new(Vec::new()));
    let recorded = tunnels.clone();
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                head.push(socket.read_u8().await.unwrap().into());
            }
            let (host, port) = head.split(' ').nth(1).unwrap().split_once(':').unwrap();
            recorded.lock().unwrap().push(host.to_owned());
            let address = if host == "127.0.0.1" { host } else { "127.0.0.2" };
            let mut server = TcpStream::connect(format!("{address}:{port}")).await.unwrap();
            socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut socket, &mut server).await });
        }
    });
    let guard = Guard::new(vec![PERMITTED.parse().unwrap()]);
    (GuardedClient::new(tls(&Authority::new()), guard, hosts, Some(rules.unwrap())), tunnels)
}

/// Reads a document of calendar.test from `server`.
async fn read(client: &GuardedClient, server: &mut Server) {
    let host = format!("calendar.test:{}", server.address.port());
    let url = format!("http://{host}/alice.ics");
    let (document, ()) = tokio::join!(client.get(&url, LIMITS), async {
        let request = server.next().await;
        assert_eq!((&*request.line, request.header("host")), ("GET /alice.ics", &*host));
        request.answer_with(200, &[], "BEGIN:VCALENDAR");
    });
    assert_eq!(document.unwrap(), "BEGIN:VCALENDAR");
}

#[tokio::test]
async fn the_proxy_gets_the_checked_address_and_the_server_its_name() {
    let (client, tunnels) = behind_proxy(Hosts::of("calendar.test", &["127.0.0.1"]), "", "").await;

    read(&client, &mut Server::start().await).await;

    assert_eq!(*tunnels.lock().unwrap(), ["127.0.0.1"]);
}

#[tokio::test]
async fn neither_a_name_nor_a_redirect_leads_through_the_proxy_to_an_inner_server() {
    let (mut server, mut inner) = (Server::start().await, Server::at("127.0.0.2:0").await);
    let (client, tunnels) = behind_proxy(Hosts::of("inner.test", &["127.0.0.2"]), "", "").await;
    let outer = format!("http://{}/", server.address);

    for host in ["inner.test", "127.0.0.2"] {
        let url = format!("http://{host}:{}/", inner.address.port());
        let asked = client.get(&url, LIMITS).await;
        let (redirected, ()) = tokio::join!(client.get(&outer, LIMITS), async {
            server.next().await.answer_with(302, &[("location", &url)], "");
        });

        assert_matches!(
            (asked, redirected),
            (Err(RequestFailure::Forbidden(_)), Err(RequestFailure::Forbidden(_))),
            "{host}"
        );
    }
    assert!(inner.is_quiet() && tunnels.lock().unwrap().iter().all(|host| host == "127.0.0.1"));
}

#[tokio::test]
async fn a_name_that_the_operator_lists_is_looked_up_by_the_proxy_alone() {
    let (client, tunnels) = behind_proxy(Hosts::default(), "", "calendar.test").await;

    read(&client, &mut Server::at("127.0.0.2:0").await).await;

    assert_eq!(*tunnels.lock().unwrap(), ["calendar.test"]);
}

#[tokio::test]
async fn listed_domains_and_networks_are_reached_without_the_proxy() {
    for direct in ["calendar.test", "127.0.0.0/8"] {
        let (client, tunnels) = behind_proxy(Hosts::of("calendar.test", &["127.0.0.1"]), direct, "").await;

        read(&client, &mut Server::start().await).await;

        assert!(tunnels.lock().unwrap().is_empty(), "{direct}");
    }
}
