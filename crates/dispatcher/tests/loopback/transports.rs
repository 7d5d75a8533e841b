//! TLS, WebSocket and secure WebSocket (RFC 7118), over IPv4 and IPv6.

use std::assert_matches;
use std::net::SocketAddr;
use std::time::Duration;

use dispatcher::config::Endpoint;
use dispatcher::origins::WebOrigin;
use dispatcher::{Dispatcher, DispatcherStartError, Listener, ListenerProtocol};
use futures_util::{SinkExt, StreamExt};
use sip::{Method, Name};
use tempfile::TempDir;
use test_authority::Authority;
use tls::{InternalTls, PhoneTls};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::http::{HeaderValue, header};
use tokio_tungstenite::tungstenite::{self, Message};
use tokio_tungstenite::{WebSocketStream, client_async};

use crate::support::{self, FakeManager, Running, config, ok, parse, request, soon};

mod closing;
mod failed_handshakes;
mod outages;

const V4: &str = "127.0.0.1:0";
const V6: &str = "[::1]:0";
const NAMES: &[&str] = &["127.0.0.1", "::1"];
/// A listener for each transport with connections.
const CONNECTED: [(ListenerProtocol, &str); 4] = [
    (ListenerProtocol::UdpAndTcp, V4),
    (ListenerProtocol::Tls, V4),
    (ListenerProtocol::Ws, V4),
    (ListenerProtocol::Wss, V4),
];

// Flows

#[tokio::test]
async fn a_subscription_over_each_transport_is_answered_and_notified_on_its_connection() {
    let mut manager = FakeManager::start().await;
    let mut listeners = CONNECTED.to_vec();
    if test_inputs::has_ipv6() {
        listeners.extend(CONNECTED.map(|(protocol, _)| (protocol, V6)));
    }
    let lab = Lab::with(&manager, &listeners).await;

    for (n, (protocol, _)) in listeners.into_iter().enumerate() {
        let address = lab.server.listeners[n];
        let (via, parameter) = match protocol {
            ListenerProtocol::UdpAndTcp => ("TCP", "tcp"),
            ListenerProtocol::Tls => ("TLS", "tls"),
            ListenerProtocol::Ws => ("WS", "ws"),
            ListenerProtocol::Wss => ("WSS", "ws"),
        };
        let mut phone = lab.phone(n, protocol).await;

        phone.send(subscribe(via, &n.to_string())).await;
        let subscribe = manager.receive().await;
        assert_eq!(subscribe.vias().nth(1).unwrap().unwrap().transport, via);
        let public = subscribe.values(Name::RecordRoute).nth(1).unwrap();
        assert_eq!(public, format!("<sip:{address};transport={parameter};lr>").as_bytes());
        manager.answer(&subscribe, 200);
        assert_eq!(phone.receive().await.status(), Some(200));

        manager.send(manager.notify(&subscribe, "n1"));
        let notify = phone.receive().await;
        let ours = notify.via().unwrap();
        assert_eq!((ours.transport, ours.port), (via, Some(address.port())));
        assert_eq!(notify.values(Name::RecordRoute).next(), Some(public));
        phone.send(ok(&notify)).await;
        assert_eq!(manager.receive().await.via().unwrap().branch, Some("z9hG4bKn1"));
    }
}

#[tokio::test]
async fn a_sips_request_over_tls_is_recorded_with_sips() {
    let mut manager = FakeManager::start().await;
    let lab = Lab::with(&manager, &[(ListenerProtocol::Tls, V4)]).await;
    let mut phone = lab.phone(0, ListenerProtocol::Tls).await;

    phone.send(subscribe("TLS", "1").replace("SUBSCRIBE sip:", "SUBSCRIBE sips:")).await;

    let subscribe = manager.receive().await;
    let public = subscribe.values(Name::RecordRoute).nth(1).unwrap();
    assert_eq!(public, format!("<sips:{};lr>", lab.server.public).as_bytes());
}

#[tokio::test]
async fn waiting_messages_are_sent_as_separate_websocket_messages() {
    let mut manager = FakeManager::start().await;
    let lab = Lab::with(&manager, &[(ListenerProtocol::Ws, V4)]).await;
    let mut phone = lab.phone(0, ListenerProtocol::Ws).await;
    phone.send(subscribe("WS", "1")).await;
    let subscribe = manager.receive().await;

    let branches: Vec<_> = (0..20).map(|n| format!("n{n}")).collect();
    manager.send(branches.iter().flat_map(|branch| manager.notify(&subscribe, branch)).collect());

    for _ in branches {
        assert_eq!(phone.receive().await.method(), Method::Notify);
    }
}

#[tokio::test]
async fn a_notify_for_a_closed_websocket_is_answered_430() {
    let mut manager = FakeManager::start().await;
    let lab = Lab::with(&manager, &[(ListenerProtocol::Wss, V4)]).await;
    let mut phone = lab.phone(0, ListenerProtocol::Wss).await;
    phone.send(subscribe("WSS", "1")).await;
    let subscribe = manager.receive().await;
    phone.send("not SIP at all").await;
    phone.closed().await;

    manager.send(manager.notify(&subscribe, "n1"));

    assert_eq!(manager.receive().await.status(), Some(430));
}

#[tokio::test]
async fn a_stun_request_is_answered_with_the_phones_address() {
    let manager = FakeManager::start().await;
    let server = Running::in_front_of(&[&manager]).await;
    let phone = support::Phone::new().await;
    let request = [&[0, 1, 0, 0, 0x21, 0x12, 0xa4, 0x42][..], b"transaction1"].concat();

    phone.send(&request, server.public).await;

    let mut answer = [0; 64];
    let (length, from) = soon(phone.socket.recv_from(&mut answer)).await.unwrap();
    assert_eq!((length, from, &answer[..2]), (32, server.public, &[1, 1][..]));
    let port = u16::from_be_bytes([answer[26] ^ 0x21, answer[27] ^ 0x12]);
    assert_eq!((port, &answer[8..20]), (phone.address().port(), &b"transaction1"[..]));
}

#[tokio::test]
async fn a_websocket_message_may_be_binary() {
    let mut manager = FakeManager::start().await;
    let lab = Lab::with(&manager, &[(ListenerProtocol::Ws, V4)]).await;
    let mut websocket = lab.websocket(0).await;

    websocket.send(Message::Binary(subscribe("WS", "1").into())).await.unwrap();

    assert_eq!(manager.receive().await.method(), Method::Subscribe);
}

// Keep-alives

#[tokio::test]
async fn pings_and_line_ends_are_answered_in_a_websocket() {
    let manager = FakeManager::start().await;
    let lab = Lab::with(&manager, &[(ListenerProtocol::Ws, V4)]).await;
    let mut websocket = lab.websocket(0).await;

    websocket.send(Message::Ping("are you there".into())).await.unwrap();
    assert_eq!(next(&mut websocket).await.unwrap(), Message::Pong("are you there".into()));

    // A single line end is not a keep-alive, and must not end the connection.
    websocket.send(Message::text("\r\n")).await.unwrap();
    websocket.send(Message::text("\r\n\r\n")).await.unwrap();
    assert_eq!(next(&mut websocket).await.unwrap(), Message::text("\r\n"));
}

#[tokio::test]
async fn a_silent_phone_on_tcp_or_tls_gets_pings_and_then_its_notify() {
    let mut manager = FakeManager::start().await;
    let listeners = &CONNECTED[..2];
    let lab =
        Lab::of(&manager, listeners, |config| config.proxy.keep_alive = Duration::from_millis(25)).await;

    for (n, via) in ["TCP", "TLS"].into_iter().enumerate() {
        let Phone::Stream(mut phone) = lab.phone(n, listeners[n].0).await else {
            panic!("{via} is a stream")
        };
        phone.write(subscribe(via, via)).await;
        let subscribe = manager.receive().await;

        for _ in 0..2 {
            assert_eq!(phone.read_exactly(4).await, b"\r\n\r\n", "{via}");
        }
        manager.answer(&subscribe, 200);
        manager.send(manager.notify(&subscribe, "n1"));

        assert_eq!(phone.receive().await.status(), Some(200));
        assert_eq!(phone.receive().await.method(), Method::Notify);
    }
}

// Load balancers

/// The PROXY header of a phone at 192.0.2.7:40000.
const HEADER: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x07\x0a\0\0\x01\x9c\x40\x13\xc4";

#[tokio::test]
async fn behind_a_load_balancer_a_phone_has_its_own_address_over_each_transport() {
    let mut manager = FakeManager::start().await;
    let mut lab =
        Lab::of(&manager, &CONNECTED, |config| config.proxies = vec!["127.0.0.0/8".parse().unwrap()]).await;
    lab.header = HEADER.to_vec();

    for (n, ((protocol, _), via)) in CONNECTED.into_iter().zip(["TCP", "TLS", "WS", "WSS"]).enumerate() {
        let mut phone = lab.phone(n, protocol).await;
        phone.send(subscribe(via, &n.to_string())).await;

        let subscribe = manager.receive().await;
        let noted = subscribe.vias().nth(1).unwrap().unwrap();
        assert_eq!((noted.received, noted.rport), (Some("192.0.2.7"), Some(Some(40_000))), "{via}");
        manager.answer(&subscribe, 200);
        assert_eq!(phone.receive().await.status(), Some(200));
    }
}

#[tokio::test]
async fn a_health_check_of_a_load_balancer_is_served_and_a_connection_without_a_header_is_not() {
    let manager = FakeManager::start().await;
    let listeners = [(ListenerProtocol::UdpAndTcp, V4)];
    let lab =
        Lab::of(&manager, &listeners, |config| config.proxies = vec!["127.0.0.0/8".parse().unwrap()]).await;
    let address = lab.server.public;

    let mut check = support::Stream::connect(address).await;
    check.write(b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0\r\n\r\n").await;
    assert_eq!(check.read_exactly(2).await, b"\r\n");

    let mut direct = support::Stream::connect(address).await;
    direct.write(subscribe("TCP", "1")).await;
    direct.closed().await;
}

#[tokio::test]
async fn a_proxy_header_from_a_phone_is_not_sip() {
    let mut manager = FakeManager::start().await;
    let lab = Lab::with(&manager, &[(ListenerProtocol::UdpAndTcp, V4)]).await;
    let mut phone = support::Stream::connect(lab.server.public).await;

    phone.write([HEADER, subscribe("TCP", "1").as_bytes()].concat()).await;

    phone.closed().await;
    assert!(manager.received_nothing());
}

// Handshakes

#[tokio::test]
async fn a_websocket_without_the_subprotocol_is_refused_with_400() {
    let manager = FakeManager::start().await;
    let lab = Lab::with(&manager, &[(ListenerProtocol::Ws, V4)]).await;

    for offered in [None, Some("xmpp"), Some("sipx, msrp")] {
        let socket = TcpStream::connect(lab.server.public).await.unwrap();
        let refused = soon(client_async(upgrade(offered), socket)).await.err().unwrap();

        let tungstenite::Error::Http(answer) = refused else { panic!("{refused}") };
        assert_eq!(answer.status(), 400);
    }
    let socket = TcpStream::connect(lab.server.public).await.unwrap();
    let (_, answer) = soon(client_async(upgrade(Some("msrp, sip")), socket)).await.unwrap();
    assert_eq!(answer.headers()[header::SEC_WEBSOCKET_PROTOCOL], "sip");
}

#[tokio::test]
async fn an_idle_websocket_gets_pings() {
    let manager = FakeManager::start().await;
    let lab = Lab::of(&manager, &[(ListenerProtocol::Ws, V4)], |config| {
        config.proxy.keep_alive = Duration::from_millis(200)
    })
    .await;

    let mut websocket = lab.websocket(0).await;

    assert!(next(&mut websocket).await.unwrap().is_ping());
    assert!(next(&mut websocket).await.unwrap().is_ping());
}

#[tokio::test]
async fn only_a_trusted_reverse_proxy_names_the_phone_of_a_websocket() {
    for (proxies, expected) in [("127.0.0.0/8", Some("198.51.100.7")), ("192.0.2.0/24", None)] {
        let mut manager = FakeManager::start().await;
        let lab = Lab::of(&manager, &[(ListenerProtocol::Ws, V4)], |config| {
            config.proxy.reverse_proxies = vec![proxies.parse().unwrap()];
        })
        .await;
        let mut request = upgrade(Some("sip"));
        request
            .headers_mut()
            .insert("x-forwarded-for", HeaderValue::from_static("203.0.113.9, 198.51.100.7"));
        let (mut websocket, _) = client_async(request, lab.socket(0).await).await.unwrap();

        websocket.send(Message::text(subscribe("WS", "1"))).await.unwrap();

        let source = sip::control::ReportedSource::of(&manager.receive().await);
        assert_eq!(source.map(|source| source.0.ip().to_string()).as_deref(), expected);
    }
}

#[tokio::test]
async fn a_page_that_is_not_listed_is_refused_with_403() {
    let manager = FakeManager::start().await;
    let lab = Lab::of(&manager, &[(ListenerProtocol::Ws, V4)], |config| {
        config.origins = vec![WebOrigin::parse("https://phone.lab.test").unwrap()];
    })
    .await;
    let with = |origin| {
        let mut request = upgrade(Some("sip"));
        request.headers_mut().insert(header::ORIGIN, HeaderValue::from_static(origin));
        request
    };

    let refused = client_async(with("https://evil.test"), lab.socket(0).await).await.err().unwrap();
    let tungstenite::Error::Http(answer) = refused else { panic!("{refused}") };
    assert_eq!(answer.status(), 403);

    assert!(client_async(with("https://phone.lab.test"), lab.socket(0).await).await.is_ok());
    assert!(client_async(upgrade(Some("sip")), lab.socket(0).await).await.is_ok(), "no page at all");
}

#[tokio::test]
async fn a_connection_counts_before_its_handshake() {
    let manager = FakeManager::start().await;
    let lab = Lab::of(&manager, &[(ListenerProtocol::Tls, V4), (ListenerProtocol::Ws, V4)], |config| {
        config.limits.connections_per_source = 1;
    })
    .await;

    let _silent = TcpStream::connect(lab.server.listeners[0]).await.unwrap();
    // The limit applies to all listeners together.
    let refused = async {
        while client_async(upgrade(Some("sip")), TcpStream::connect(lab.server.listeners[1]).await.unwrap())
            .await
            .is_ok()
        {}
    };

    soon(refused).await;
}

#[tokio::test]
async fn a_stalled_handshake_is_closed_and_makes_room() {
    let manager = FakeManager::start().await;
    let listeners = [(ListenerProtocol::Tls, V4), (ListenerProtocol::Ws, V4), (ListenerProtocol::Wss, V4)];
    let lab = Lab::of(&manager, &listeners, |config| {
        config.limits.connections_per_source = 1;
        config.timings.handshake = Duration::from_millis(500);
    })
    .await;

    for (n, (protocol, _)) in listeners.into_iter().enumerate() {
        let mut stalled = lab.socket(n).await;
        let first_byte = if matches!(protocol, ListenerProtocol::Ws) { b"G" } else { b"\x16" };
        stalled.write_all(first_byte).await.unwrap();
        assert_eq!(soon(stalled.read(&mut [0; 1])).await.unwrap_or(0), 0);

        let mut phone = lab.phone(n, protocol).await;
        phone.send(subscribe("WS", "1").replace("Forwards: 70", "Forwards: 0")).await;
        assert_eq!(phone.receive().await.status(), Some(483));
    }
}

#[tokio::test]
async fn a_renewed_certificate_is_used_for_new_connections() {
    let manager = FakeManager::start().await;
    let lab = Lab::with(&manager, &[(ListenerProtocol::Tls, V4)]).await;
    let first = lab.ca.dial(lab.server.public).await.unwrap();
    let shown = first.peer_certificate().unwrap().to_vec();
    let mut standing = support::Stream::new(first);

    let renewed = lab.ca.issue(NAMES);
    renewed.write(lab.files.path(), &lab.ca.pem);
    lab.front.check_files();
    lab.front.check_files();

    let second = lab.ca.dial(lab.server.public).await.unwrap();
    assert_eq!(second.peer_certificate().unwrap(), renewed.der);
    assert_ne!(shown, renewed.der);
    standing.write("\r\n\r\n").await;
    assert_eq!(standing.read_exactly(2).await, b"\r\n");
}

#[tokio::test]
async fn a_tls_listener_without_a_certificate_is_refused() {
    let manager = FakeManager::start().await;
    for protocol in [ListenerProtocol::Tls, ListenerProtocol::Wss] {
        let mut config = config(&[&manager]);
        config.listeners = vec![listener(protocol, V4)];

        let error = Dispatcher::bind(config).await.err().unwrap();

        assert_matches!(error, DispatcherStartError::NoCertificate(_), "{error}");
    }
}

// Invalid data

#[tokio::test]
async fn a_large_websocket_message_is_answered_413_and_a_very_large_one_ends_the_connection() {
    let mut manager = FakeManager::start().await;
    let lab = Lab::with(&manager, &[(ListenerProtocol::Ws, V4)]).await;
    let mut phone = lab.phone(0, ListenerProtocol::Ws).await;
    // Without Content-Length, which a WebSocket does not need.
    let sized = |length: usize| {
        let publish = request(Method::Publish, "WS", "192.0.2.9:1".parse().unwrap(), "1");
        publish.replace("Content-Length: 0\r\n\r\n", &format!("\r\n{}", "x".repeat(length)))
    };

    phone.send(sized(60_000)).await;
    assert_eq!(manager.receive().await.body().len(), 60_000);
    phone.send(sized(65_000)).await;
    assert_eq!(phone.receive().await.status(), Some(413));
    phone.send(request(Method::Publish, "WS", "192.0.2.9:1".parse().unwrap(), "2")).await;
    assert_eq!(manager.receive().await.call_id(), "2", "its connection is as good as before");
    phone.send(sized(200_000)).await;

    phone.closed().await;
    assert!(manager.received_nothing());
}

/// A dispatcher with these listeners, and the CA of its certificate.
struct Lab {
    server: Running,
    ca: Authority,
    front: PhoneTls,
    files: TempDir,
    /// Sent first on each connection, as by a load balancer.
    header: Vec<u8>,
}

impl Lab {
    async fn with(manager: &FakeManager, listeners: &[(ListenerProtocol, &str)]) -> Lab {
        Lab::of(manager, listeners, |_| {}).await
    }

    async fn of(
        manager: &FakeManager,
        listeners: &[(ListenerProtocol, &str)],
        change: impl FnOnce(&mut dispatcher::DispatcherConfig),
    ) -> Lab {
        let ca = Authority::new();
        let (files, front) = ca.phone_tls(NAMES);
        let mut config = config(&[manager]);
        config.listeners = listeners.iter().map(|(protocol, address)| listener(*protocol, address)).collect();
        config.phone_tls = Some(front.clone());
        change(&mut config);
        let server = Running::serving(config).await;
        Lab { server, ca, front, files, header: Vec::new() }
    }

    async fn socket(&self, listener: usize) -> TcpStream {
        TcpStream::connect(self.server.listeners[listener]).await.unwrap()
    }

    /// Retries while an earlier connection still counts.
    async fn phone(&self, listener: usize, protocol: ListenerProtocol) -> Phone {
        soon(async {
            loop {
                if let Some(phone) = self.try_phone(listener, protocol).await {
                    return phone;
                }
            }
        })
        .await
    }

    async fn try_phone(&self, listener: usize, protocol: ListenerProtocol) -> Option<Phone> {
        let address = self.server.listeners[listener];
        let stream = match protocol {
            ListenerProtocol::Tls | ListenerProtocol::Wss => {
                self.ca.dial_behind(&self.header, address).await.ok()?
            }
            _ => {
                let mut stream = InternalTls::plain().connect(address).await.ok()?;
                stream.write_all(&self.header).await.ok()?;
                stream
            }
        };
        match protocol {
            ListenerProtocol::Tls | ListenerProtocol::UdpAndTcp => {
                Some(Phone::Stream(Box::new(support::Stream::new(stream))))
            }
            _ => {
                let (websocket, _) = client_async(upgrade(Some("sip")), stream).await.ok()?;
                Some(Phone::Web(Box::new(websocket)))
            }
        }
    }

    async fn websocket(&self, listener: usize) -> WebSocketStream<TcpStream> {
        client_async(upgrade(Some("sip")), self.socket(listener).await).await.unwrap().0
    }
}

enum Phone {
    Stream(Box<support::Stream<tls::Stream>>),
    Web(Box<WebSocketStream<tls::Stream>>),
}

impl Phone {
    async fn send(&mut self, message: impl AsRef<[u8]>) {
        match self {
            Phone::Stream(stream) => stream.write(message).await,
            Phone::Web(websocket) => {
                let text = std::str::from_utf8(message.as_ref()).unwrap();
                // The dispatcher may close before it has read everything.
                let _ = websocket.send(Message::text(text)).await;
            }
        }
    }

    async fn receive(&mut self) -> sip::Message {
        match self {
            Phone::Stream(stream) => stream.receive().await,
            Phone::Web(websocket) => parse(next(websocket).await.unwrap().into_data()),
        }
    }

    async fn closed(&mut self) {
        match self {
            Phone::Stream(stream) => stream.closed().await,
            Phone::Web(websocket) => {
                let end = soon(websocket.next()).await;
                assert_matches!(end, None | Some(Err(_) | Ok(Message::Close(_))));
            }
        }
    }
}

async fn next<S>(websocket: &mut WebSocketStream<S>) -> Result<Message, tungstenite::Error>
where
    WebSocketStream<S>: futures_util::Stream<Item = Result<Message, tungstenite::Error>> + Unpin,
{
    soon(websocket.next()).await.unwrap()
}

fn upgrade(offered: Option<&'static str>) -> tungstenite::handshake::client::Request {
    let mut request = "ws://lab.test/".into_client_request().unwrap();
    if let Some(offered) = offered {
        let offered = HeaderValue::from_static(offered);
        request.headers_mut().insert(header::SEC_WEBSOCKET_PROTOCOL, offered);
    }
    request
}

/// A phone with an unreachable Contact, like a browser.
fn subscribe(transport: &str, call_id: &str) -> String {
    let nowhere: SocketAddr = "192.0.2.9:1".parse().unwrap();
    request(Method::Subscribe, transport, nowhere, call_id)
        .replace("192.0.2.9:1", "df7jal23ls0d.invalid;transport=ws")
}

fn listener(protocol: ListenerProtocol, address: &str) -> Listener {
    let bind: SocketAddr = address.parse().unwrap();
    Listener { endpoint: Endpoint::from(bind), protocol }
}
