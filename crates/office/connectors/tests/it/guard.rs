//! The guarded client. 127.0.0.1 is permitted; 127.0.0.2 is the inner address that must not be reached.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use connectors::guard::{
    Fetched, Forbidden, Guard, GuardedClient, RequestFailure, RequestLimits, Validators,
};
use http_client::Bytes;
use http_client::http::{Request, StatusCode};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use test_authority::Authority;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::server::{Server, serve};
use super::{Hosts, client, tls};

const LIMITS: RequestLimits = RequestLimits { timeout: Duration::from_secs(10), body: 1000 };

fn get(url: &str) -> Request<Bytes> {
    Request::get(url).body(Bytes::new()).unwrap()
}

/// Sends a request that the server answers with this status, and returns the status.
async fn exchange(client: &GuardedClient, url: &str, server: &mut Server) -> StatusCode {
    let (reply, ()) = tokio::join!(client.send(get(url), LIMITS), async {
        server.next().await.answer_with(200, &[("connection", "close")], "");
    });
    reply.unwrap().status
}

#[tokio::test]
async fn a_name_does_not_lead_to_an_inner_address() {
    let mut inner = Server::at("127.0.0.2:0").await;
    let port = inner.address.port();
    let client = client(&Authority::new(), Hosts::of("calendar.test", &["127.0.0.2"]));

    let by_name = client.send(get(&format!("http://calendar.test:{port}/")), LIMITS).await;
    let by_address = client.send(get(&format!("http://127.0.0.2:{port}/")), LIMITS).await;

    for refused in [by_name, by_address] {
        let forbidden = Forbidden::Address("127.0.0.2".parse().unwrap());
        assert_eq!(refused.err(), Some(RequestFailure::Forbidden(forbidden)));
    }
    assert!(inner.is_quiet());
}

#[tokio::test]
async fn the_connection_is_opened_to_the_address_that_was_checked() {
    let mut server = Server::start().await;
    let port = server.address.port();
    let mut inner = Server::at(&format!("127.0.0.2:{port}")).await;
    let client = client(&Authority::new(), Hosts::of("calendar.test", &["127.0.0.1", "127.0.0.2"]));
    let url = format!("http://calendar.test:{port}/");

    assert_eq!(exchange(&client, &url, &mut server).await, 200);
    // The name has another address when it is looked up for the next connection.
    let second = client.send(get(&url), LIMITS).await;

    assert_matches!(second, Err(RequestFailure::Forbidden(_)));
    assert!(inner.is_quiet());
}

#[tokio::test]
async fn a_certificate_must_be_valid_for_the_name_and_not_the_address() {
    let authority = Authority::new();
    let issued = authority.issue(&["calendar.test"]);
    let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).unwrap();
    let mut config = ServerConfig::builder_with_provider(tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![CertificateDer::from(issued.der)], key)
        .unwrap();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut server = Server::detached(listener.local_addr().unwrap());
    let handler = server.handler();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            if let Ok(socket) = acceptor.accept(socket).await {
                tokio::spawn(serve(socket, handler.clone()));
            }
        }
    });
    let port = server.address.port();
    let client = client(&authority, Hosts::of("calendar.test", &["127.0.0.1"]));

    assert_eq!(exchange(&client, &format!("https://calendar.test:{port}/"), &mut server).await, 200);
    let by_address = client.send(get(&format!("https://127.0.0.1:{port}/")), LIMITS).await;

    assert_matches!(by_address, Err(RequestFailure::Unanswered(why)) if why.contains("another name"));
}

#[tokio::test]
async fn a_long_or_late_answer_is_cut_off() {
    let mut server = Server::start().await;
    let url = format!("http://{}/", server.address);
    let client = client(&Authority::new(), Hosts::default());

    for (length, expected) in [(1000, None), (1001, Some(RequestFailure::TooLong(1000)))] {
        let (reply, ()) = tokio::join!(client.send(get(&url), LIMITS), async {
            server.next().await.answer_with(200, &[], "x".repeat(length));
        });
        let reply = reply.unwrap();
        assert_eq!((reply.status, reply.body.err()), (StatusCode::OK, expected));
    }
    let limits = RequestLimits { timeout: Duration::from_millis(100), ..LIMITS };
    let silent = client.send(get(&url), limits).await;
    assert_eq!(silent.err(), Some(RequestFailure::TimedOut(limits.timeout)));
}

#[tokio::test]
async fn a_document_is_read_through_redirects_but_not_from_inner_servers() {
    let mut server = Server::start().await;
    let mut inner = Server::at("127.0.0.2:0").await;
    let url = format!("http://{}/calendar", server.address);
    let client = client(&Authority::new(), Hosts::default());
    let (host, to_inner) = (format!("//{}/moved", server.address), format!("//{}/", inner.address));

    for (location, read) in [("/moved", true), ("moved", true), (&host, true), (&to_inner, false)] {
        let (document, ()) = tokio::join!(client.get(&url, LIMITS), async {
            server.next().await.answer_with(302, &[("location", location)], "");
            if read {
                let request = server.next().await;
                assert!(request.line.contains("/moved"), "{}", request.line);
                request.answer_with(200, &[], "BEGIN:VCALENDAR");
            }
        });
        assert_eq!(document.is_ok(), read, "{document:?}");
    }
    assert!(inner.is_quiet());
}

#[tokio::test]
async fn a_document_is_read_again_only_if_it_has_changed() {
    const DATE: &str = "Thu, 01 Jan 2026 00:00:00 GMT";
    let mut server = Server::start().await;
    let url = format!("http://{}/calendar", server.address);
    let (client, none) = (client(&Authority::new(), Hosts::default()), Validators::default());

    let (first, ()) = tokio::join!(client.get_changed(&url, LIMITS, &none), async {
        let request = server.next().await;
        assert!(request.header("user-agent").starts_with("Vedette/"));
        assert_eq!(request.header("accept-encoding"), "gzip");
        request.answer_with(200, &[("etag", "W/\"1\""), ("last-modified", DATE)], "BEGIN:VCALENDAR");
    });
    let Ok(Fetched::Changed { validators, .. }) = first else { panic!("{first:?}") };
    let (second, ()) = tokio::join!(client.get_changed(&url, LIMITS, &validators), async {
        server.next().await.answer_with(302, &[("location", "/moved")], "");
        let request = server.next().await;
        assert_eq!((request.header("if-none-match"), request.header("if-modified-since")), ("W/\"1\"", DATE));
        request.answer(304);
    });
    let (unasked, ()) =
        tokio::join!(client.get_changed(&url, LIMITS, &none), async { server.next().await.answer(304) });

    assert_eq!((second, unasked), (Ok(Fetched::Unchanged), Err(RequestFailure::Status(304))));
}

#[tokio::test]
async fn a_redirect_is_returned_and_its_target_is_checked_like_any_url() {
    let mut server = Server::start().await;
    let mut inner = Server::at("127.0.0.2:0").await;
    let url = format!("http://{}/", server.address);
    let client = client(&Authority::new(), Hosts::default());

    let location = format!("http://{}/", inner.address);
    let (reply, ()) = tokio::join!(client.send(get(&url), LIMITS), async {
        server.next().await.answer_with(302, &[("location", &location)], "");
    });
    let reply = reply.unwrap();
    assert_eq!(reply.status, StatusCode::FOUND);
    let followed = client.send(get(reply.headers["location"].to_str().unwrap()), LIMITS).await;

    assert_matches!(followed, Err(RequestFailure::Forbidden(_)));
    assert!(inner.is_quiet());
}

#[tokio::test]
async fn a_tenant_does_not_learn_which_inner_hosts_exist() {
    let mut inner = Server::start().await;
    let authority = Authority::new();
    let hosts = Hosts::of("db.inner.test", &["127.0.0.1"]);
    hosts.0.lock().unwrap().insert("unknown.inner.test", Vec::new());
    let client = GuardedClient::new(tls(&authority), Guard::for_tenants(), hosts, None);

    let mut failures = Vec::new();
    for host in ["db.inner.test", "unknown.inner.test"] {
        let url = format!("http://{host}:{}/", inner.address.port());
        failures.push(client.send(get(&url), LIMITS).await.unwrap_err());
    }

    assert_eq!(failures[0], failures[1]);
    assert!(failures[0].to_string().ends_with("the host has no public address"), "{}", failures[0]);
    assert!(inner.is_quiet());
}
