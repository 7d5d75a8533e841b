//! The upstream over TLS, and its certificates.

use dispatcher::{DispatcherConfig, Listener, ListenerProtocol, UpstreamConfig};
use proxy::upstream::locate::Destination;
use sip::{Method, Name, ResponseWriter};
use tempfile::TempDir;
use test_authority::Authority;
use tls::{ExternalTls, ExternalTlsFiles, PhoneTls};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;

use crate::nameserver::NameServer;
use crate::support::{FakeManager, Phone, Running, Stream, config, loopback, ok, request, soon};

#[tokio::test]
async fn a_call_over_tls_returns_its_response() {
    let lab = Lab::new().await;
    let server = lab.server("sips:127.0.0.1", &["127.0.0.1"]).await;
    let phone = Phone::new().await;

    phone.send(request(Method::Invite, "UDP", phone.address(), "1"), server.running.public).await;
    let mut upstream = server.accept().await;
    let call = upstream.receive().await;
    let via = call.via().unwrap();
    assert_eq!((call.method(), via.transport), (Method::Invite, "TLS"));
    let tls = server.running.listeners[1];
    assert_eq!(via.port, Some(tls.port()), "the listener has TLS");
    let route = String::from_utf8(call.values(Name::RecordRoute).next().unwrap().to_vec()).unwrap();
    assert!(route.contains(&format!("@{tls};transport=tls;lr")), "{route}");
    upstream.write(ResponseWriter::new(&call, 180).to_tag("u").finish()).await;
    assert_eq!(phone.receive().await.0.status(), Some(180));

    // The upstream sends requests within the dialog over the same connection, or a new one to the listener.
    let listener = String::from_utf8(call.values(Name::RecordRoute).nth(1).unwrap().to_vec()).unwrap();
    let bye = request(Method::Bye, "TLS", phone.address(), "1")
        .replace("Event: presence", &format!("Route: {route}, {listener}"));
    upstream.write(bye).await;
    let (bye, _) = phone.receive().await;
    assert_eq!((bye.method(), bye.header(Name::Route)), (Method::Bye, None));
    phone.send(ok(&bye), server.running.public).await;
    assert_eq!(upstream.receive().await.status(), Some(200));
}

#[tokio::test]
async fn a_sips_request_is_recorded_with_sips() {
    let lab = Lab::new().await;
    let server = lab.server("sips:127.0.0.1", &["127.0.0.1"]).await;
    let phone = Phone::new().await;
    let call = request(Method::Invite, "UDP", phone.address(), "1").replace("INVITE sip:", "INVITE sips:");

    phone.send(call, server.running.public).await;

    let call = server.accept().await.receive().await;
    let route = call.values(Name::RecordRoute).next().unwrap();
    assert!(route.starts_with(b"<sips:"), "{}", String::from_utf8_lossy(route));
}

#[tokio::test]
async fn a_server_with_a_certificate_for_another_name_gets_no_request() {
    let lab = Lab::new().await;
    let server = lab.server("sip:127.0.0.1;transport=tls", &["pbx.elsewhere.test"]).await;
    let phone = Phone::new().await;

    phone.send(request(Method::Invite, "UDP", phone.address(), "1"), server.running.public).await;

    assert_eq!(phone.receive().await.0.status(), Some(503));
    assert!(soon(server.try_accept()).await.is_none());
}

#[tokio::test]
async fn the_certificate_must_name_the_configured_domain_and_not_the_name_from_the_dns() {
    let lab = Lab::new().await;
    let impostor = lab.listener(&["host.pbx.test"]).await;
    let server = lab.server("sip:pbx.test", &["pbx.test"]).await;
    lab.dns.naptr("pbx.test", 1, "SIPS+D2T", "_sips._tcp.pbx.test");
    lab.dns.srv("_sips._tcp.pbx.test", 1, "host.pbx.test", impostor.port());
    lab.dns.srv("_sips._tcp.pbx.test", 2, "host.pbx.test", server.secured.port());
    lab.dns.a("host.pbx.test", [127, 0, 0, 1]);
    let (phone, public) = (Phone::new().await, server.running.public);

    let mut received = tokio::spawn(async move { server.accept().await.receive().await });
    let believed = tokio::spawn(async move { while impostor.try_accept().await.is_none() {} });
    let received = loop {
        let text = request(Method::Message, "UDP", phone.address(), "m");
        phone.send(text, public).await;
        // Before the DNS has answered, requests are refused with 503.
        tokio::select! {
            received = &mut received => break received.unwrap(),
            _ = phone.receive() => {}
        }
    };

    assert_eq!(received.method(), Method::Message);
    assert!(!believed.is_finished());
}

#[tokio::test]
async fn with_a_maddr_the_certificate_must_still_name_the_domain() {
    let lab = Lab::new().await;
    let (domain, elsewhere) = (lab.listener(&["pbx.test"]).await, lab.listener(&["127.0.0.1"]).await);

    for (server, expected) in [(domain, Some(Method::Invite)), (elsewhere, None)] {
        let uri = format!("sips:pbx.test:{};maddr=127.0.0.1", server.port());
        let running = Running::start(lab.before(&uri)).await;
        let phone = Phone::new().await;

        phone.send(request(Method::Invite, "UDP", phone.address(), "1"), running.public).await;

        let received = match soon(server.try_accept()).await {
            Some(mut stream) => Some(stream.receive().await.method()),
            None => None,
        };
        assert_eq!(received, expected);
    }
}

struct Lab {
    manager: FakeManager,
    authority: Authority,
    dns: NameServer,
    folder: TempDir,
}

/// Accepts connections with a certificate.
struct Secured {
    listener: TcpListener,
    front: PhoneTls,
    _folder: TempDir,
}

struct Server {
    running: Running,
    secured: Secured,
}

impl Lab {
    async fn new() -> Lab {
        Lab {
            manager: FakeManager::start().await,
            authority: Authority::new(),
            dns: NameServer::start().await,
            folder: tempfile::tempdir().unwrap(),
        }
    }

    async fn listener(&self, names: &[&str]) -> Secured {
        let (folder, front) = self.authority.phone_tls(names);
        Secured { listener: TcpListener::bind(loopback()).await.unwrap(), front, _folder: folder }
    }

    /// Starts a dispatcher with the upstream at this URI, whose certificate has these names.
    async fn server(&self, uri: &str, names: &[&str]) -> Server {
        let secured = self.listener(names).await;
        let uri = uri.replace("127.0.0.1", &format!("127.0.0.1:{}", secured.port()));
        let running = Running::start(self.before(&uri)).await;
        Server { running, secured }
    }

    fn before(&self, uri: &str) -> DispatcherConfig {
        let ca = self.folder.path().join("upstream-ca.crt");
        std::fs::write(&ca, &self.authority.pem).unwrap();
        let outside = ExternalTls::for_pbx("upstream", ExternalTlsFiles { ca: Some(ca), own: None }).unwrap();
        let mut config = config(&[&self.manager]);
        let (folder, front) = self.authority.phone_tls(&["127.0.0.1"]);
        config.phone_tls = Some(front);
        drop(folder);
        config.listeners.push(Listener { endpoint: loopback().into(), protocol: ListenerProtocol::Tls });
        config.domains = vec!["lab.test".to_owned()];
        let destination = Destination::parse(uri).unwrap();
        config.upstream = Some(UpstreamConfig { tls: Some(outside), destination });
        config.name_servers = vec![self.dns.address];
        config
    }
}

impl Secured {
    fn port(&self) -> u16 {
        self.listener.local_addr().unwrap().port()
    }

    /// Returns the next connection; `None` if its handshake failed.
    async fn try_accept(&self) -> Option<Stream<impl AsyncRead + AsyncWrite + Unpin + use<>>> {
        let (socket, _) = self.listener.accept().await.unwrap();
        self.front.accept(socket).await.ok().map(Stream::new)
    }
}

impl Server {
    async fn try_accept(&self) -> Option<Stream<impl AsyncRead + AsyncWrite + Unpin + use<>>> {
        self.secured.try_accept().await
    }

    async fn accept(&self) -> Stream<impl AsyncRead + AsyncWrite + Unpin + use<>> {
        soon(self.try_accept()).await.expect("the dispatcher trusts it")
    }
}
