//! The connections of a manager, with sockets in place of dispatchers.

use sip::Transport;
use sip::control::{RequestOrigin, UdpListeners};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use verdict::ProcessContact;

use super::*;
use crate::links::stand_in::tests::notify;
use crate::testing::Log;

/// Connects a dispatcher and reads the list of dispatchers, which answers its first ping.
async fn dispatcher(manager: SocketAddr, inner: &str, listener: &str) -> TcpStream {
    let mut stream = TcpStream::connect(manager).await.unwrap();
    let listeners = UdpListeners { present: vec![listener.parse().unwrap()], absent: vec![] };
    stream.write_all(&ping_of(inner, manager, &listeners)).await.unwrap();
    read_list(&mut stream).await;
    stream
}

async fn read_list(stream: &mut TcpStream) {
    let mut list = Vec::new();
    while !list.ends_with(b"\r\n\r\n") {
        list.push(stream.read_u8().await.unwrap());
    }
    assert!(list.starts_with(b"SIP/2.0 100 "));
}

/// Returns the ping of a dispatcher that receives nothing.
fn unanswered_ping(inner: &str, manager: SocketAddr) -> Bytes {
    let ping = sip::Message::parse(ping_of(inner, manager, &UdpListeners::default()), &LIMITS).unwrap();
    sip::Edit::new(&ping).append(ProcessContact::UNANSWERED_HEADER, 2.to_string()).finish()
}

fn ping_of(inner: &str, manager: SocketAddr, listeners: &UdpListeners) -> Bytes {
    let origin = RequestOrigin { via: format!("SIP/2.0/TCP {inner};branch=z9hG4bKp"), number: 1 };
    origin.ping(inner.parse().unwrap(), manager, listeners)
}

/// Waits until the ping was handled. Fails if the dispatcher has an unread request.
async fn ping(stream: &mut TcpStream, inner: &str, listeners: &UdpListeners) {
    let ping = ping_of(inner, stream.peer_addr().unwrap(), listeners);
    stream.write_all(&[&ping[..], b"\r\n\r\n"].concat()).await.unwrap();
    let mut pong = [0; 2];
    stream.read_exact(&mut pong).await.unwrap();
    assert_eq!(&pong, b"\r\n");
}

async fn first_line(stream: &mut TcpStream) -> String {
    let mut buffer = vec![0; 4096];
    let length = stream.read(&mut buffer).await.unwrap();
    let text = String::from_utf8_lossy(&buffer[..length]).into_owned();
    text.lines().next().unwrap_or_default().to_owned()
}

fn links(limits: LinkLimits, flow_key: &Secret) -> Links {
    // No driver reads the queue, so it must hold all pings of a test.
    let demux = Demux::with_one_group(64);
    Links::new(limits, InternalTls::plain(), flow_key.clone(), demux, Egress::open())
}

#[tokio::test]
async fn during_a_hold_no_connection_to_a_dispatcher_is_opened() {
    let (egress, release) = Egress::held();
    let key = Secret::new("lab");
    let links = Links::new(
        LinkLimits::default(),
        InternalTls::plain(),
        key.clone(),
        Demux::with_one_group(1),
        egress,
    );
    let production = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let connections_after_notify = || {
        links.send(production.local_addr().unwrap(), notify(Transport::Udp, 0, &key));
        links.0.table.lock().queues.len()
    };

    assert_eq!(connections_after_notify(), 0);
    release();
    assert_eq!(connections_after_notify(), 1);
}

#[tokio::test]
async fn a_silent_dispatcher_is_logged_with_its_addresses() {
    let log = Log::default();
    let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(log.clone()).finish();
    let _logged = tracing::subscriber::set_default(subscriber);
    let limits = LinkLimits { silence: Duration::from_millis(50), ..LinkLimits::default() };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let manager = listener.local_addr().unwrap();
    tokio::spawn(links(limits, &Secret::new("lab")).serve(listener, CancellationToken::new()));

    let mut silent = dispatcher(manager, "10.0.0.2:7000", "192.0.2.1:5060").await;
    assert_eq!(silent.read(&mut [0; 8]).await.unwrap(), 0, "its connection is closed");

    let log = log.text();
    let line = log.lines().find(|line| line.contains("silent dispatcher")).expect("it is logged");
    for name in [&silent.local_addr().unwrap().to_string(), "10.0.0.2:7000"] {
        assert!(line.contains(name), "{name} in {line}");
    }
}

#[tokio::test]
async fn a_dispatcher_that_pings_but_receives_nothing_loses_its_connection() {
    const INNER: &str = "10.0.0.2:7000";
    let log = Log::default();
    let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(log.clone()).finish();
    let _logged = tracing::subscriber::set_default(subscriber);
    let links =
        links(LinkLimits { silence: Duration::from_secs(4), ..LinkLimits::default() }, &Secret::new("lab"));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let manager = listener.local_addr().unwrap();
    tokio::spawn(links.clone().serve(listener, CancellationToken::new()));
    let mut stream = dispatcher(manager, INNER, "192.0.2.1:5060").await;
    let reached = links.reached();
    assert_eq!(reached.borrow().len(), 1);

    let mut pings = tokio::time::interval(placement::timeouts::PING);
    for _ in 0..40 {
        pings.tick().await;
        if reached.borrow().is_empty() || stream.write_all(&unanswered_ping(INNER, manager)).await.is_err() {
            break;
        }
    }

    assert!(reached.borrow().is_empty());
    assert!(log.text().contains("a dispatcher that receives nothing"));
}

#[tokio::test]
async fn a_new_connection_counts_only_when_its_dispatcher_receives_again() {
    const INNER: &str = "10.0.0.2:7000";
    let links = links(LinkLimits { silence: Duration::MAX, ..LinkLimits::default() }, &Secret::new("lab"));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let manager = listener.local_addr().unwrap();
    tokio::spawn(links.clone().serve(listener, CancellationToken::new()));
    let mut stream = TcpStream::connect(manager).await.unwrap();
    let reached_and_seen = || (links.reached().borrow().len(), links.processes().sightings().len());

    stream.write_all(&unanswered_ping(INNER, manager)).await.unwrap();
    read_list(&mut stream).await;
    assert_eq!(reached_and_seen(), (0, 0));

    stream.write_all(&ping_of(INNER, manager, &UdpListeners::default())).await.unwrap();
    read_list(&mut stream).await;
    assert_eq!(reached_and_seen(), (1, 1));
}

#[tokio::test]
async fn a_dispatcher_lags_with_those_that_it_replaces_until_it_reads_and_loses_nothing() {
    let links = links(LinkLimits { silence: Duration::MAX, ..LinkLimits::default() }, &Secret::new("lab"));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let manager = listener.local_addr().unwrap();
    tokio::spawn(links.clone().serve(listener, CancellationToken::new()));
    let mut lagging = dispatcher(manager, "10.0.0.2:7000", "192.0.2.1:5060").await;
    let _other = dispatcher(manager, "10.0.0.3:7000", "192.0.2.9:5060").await;
    let own = "10.0.0.2:7000".parse().unwrap();
    let lost = "127.0.0.1:1".parse().unwrap();
    let request = notify(Transport::Udp, 0, &Secret::new("lab"));

    let sent = (0..2 * LinkLimits::default().link_queue).take_while(|_| links.lagging().is_empty());
    let sent = sent.inspect(|_| links.send(lost, request.clone())).count();

    assert_eq!(links.lagging(), [own, lost].into());
    lagging.read_exact(&mut vec![0; sent * request.len()]).await.unwrap();
    assert!(links.lagging().is_empty());
}

#[tokio::test]
async fn a_line_that_a_dispatcher_has_made_longer_is_accepted() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let manager = listener.local_addr().unwrap();
    let links = links(LinkLimits::default(), &Secret::new("lab"));
    tokio::spawn(links.serve(listener, CancellationToken::new()));
    let mut dispatcher = dispatcher(manager, "10.0.0.2:7000", "192.0.2.1:5060").await;

    let line = "x".repeat(MessageLimits::default().header);
    let request = format!("OPTIONS sip:a@lab.test SIP/2.0\r\nVia: SIP/2.0/UDP h;x={line}\r\n\r\n\r\n\r\n");
    dispatcher.write_all(request.as_bytes()).await.unwrap();

    assert_eq!(dispatcher.read(&mut [0; 2]).await.unwrap(), 2, "the connection is open");
}

#[tokio::test]
async fn a_dispatcher_that_reconnects_before_its_old_connection_is_closed_is_reported_again() {
    let links = links(LinkLimits { silence: Duration::MAX, ..LinkLimits::default() }, &Secret::new("lab"));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let manager = listener.local_addr().unwrap();
    tokio::spawn(links.clone().serve(listener, CancellationToken::new()));
    let mut reached = links.reached();
    let _old = dispatcher(manager, "10.0.0.2:7000", "192.0.2.1:5060").await;
    let first = reached.borrow_and_update().clone();

    let _new = dispatcher(manager, "10.0.0.2:7000", "192.0.2.1:5060").await;

    let second = reached.borrow_and_update().clone();
    assert!(first.keys().eq(second.keys()) && first.len() == 1);
    assert_ne!(first, second);
}

#[tokio::test]
async fn datagrams_and_requests_for_servers_follow_the_address_of_a_listener() {
    const OWN: &str = "10.0.0.1:7000";
    const OTHER: &str = "10.0.0.2:7000";
    const SHARED: &str = "192.0.2.1:5060";
    let flow_key = Secret::new("lab");
    let links = links(LinkLimits { silence: Duration::MAX, ..LinkLimits::default() }, &flow_key);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let manager = listener.local_addr().unwrap();
    tokio::spawn(links.clone().serve(listener, CancellationToken::new()));
    let mut own = dispatcher(manager, OWN, SHARED).await;
    let mut other = dispatcher(manager, OTHER, SHARED).await;
    let active = UdpListeners { present: vec![SHARED.parse().unwrap()], absent: vec![] };
    let backup = UdpListeners { present: vec![], absent: active.present.clone() };

    for request in [notify(Transport::Udp, 0, &flow_key), "SUBSCRIBE sip:a@pbx.test SIP/2.0\r\n\r\n".into()] {
        ping(&mut own, OWN, &backup).await;
        ping(&mut other, OTHER, &active).await;
        links.send(OWN.parse().unwrap(), request.clone());
        ping(&mut own, OWN, &active).await;
        assert!(first_line(&mut other).await.ends_with(" SIP/2.0"));

        links.send(OWN.parse().unwrap(), request);
        ping(&mut other, OTHER, &backup).await;
        assert!(first_line(&mut own).await.ends_with(" SIP/2.0"));
    }
}

#[tokio::test]
async fn datagrams_that_no_dispatcher_could_send_are_due_once_when_the_address_returns() {
    const BACKUP: &str = "10.0.0.2:7000";
    const SHARED: &str = "192.0.2.1:5060";
    let flow_key = Secret::new("lab");
    let links = links(LinkLimits { silence: Duration::MAX, ..LinkLimits::default() }, &flow_key);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let manager = listener.local_addr().unwrap();
    tokio::spawn(links.clone().serve(listener, CancellationToken::new()));
    let mut backup = dispatcher(manager, BACKUP, SHARED).await;
    let with = UdpListeners { present: vec![SHARED.parse().unwrap()], absent: vec![] };
    let without = UdpListeners { present: vec![], absent: with.present.clone() };
    let mut regained = links.regained();
    let lost = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let next_hop = lost.local_addr().unwrap();
    ping(&mut backup, BACKUP, &without).await;
    links.send(next_hop, notify(Transport::Udp, 0, &flow_key));

    ping(&mut backup, BACKUP, &with).await;
    assert_eq!(*regained.borrow_and_update(), [next_hop].into());

    ping(&mut backup, BACKUP, &with).await;
    assert!(!regained.has_changed().unwrap());
}

#[tokio::test]
async fn another_dispatcher_with_the_same_listener_sends_the_datagrams_of_a_lost_one() {
    let flow_key = Secret::new("lab").derive("flow");
    let links = links(LinkLimits { silence: Duration::MAX, ..LinkLimits::default() }, &flow_key);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let manager = listener.local_addr().unwrap();
    tokio::spawn(links.clone().serve(listener, CancellationToken::new()));
    let mut stranger = dispatcher(manager, "10.0.0.3:7000", "192.0.2.9:5060").await;
    let mut substitute = dispatcher(manager, "10.0.0.2:7000", "192.0.2.1:5060").await;

    // No dispatcher can replace a TCP connection, so the manager connects, and messages to others do not wait
    // for that.
    let away = "127.0.0.1:1".parse().unwrap();
    links.send(away, notify(Transport::Tcp, 7, &flow_key));
    links.send(away, notify(Transport::Udp, 0, &flow_key));
    links.send("10.0.0.3:7000".parse().unwrap(), Bytes::from_static(b"its own\r\n"));

    assert!(first_line(&mut substitute).await.starts_with("NOTIFY "));
    assert_eq!(first_line(&mut stranger).await, "its own");
}

/// A full window stands in for a broken link: the kernel has the same time-out for both.
#[tokio::test]
#[cfg(target_os = "linux")]
async fn a_connection_of_the_manager_ends_when_its_data_is_not_acknowledged() {
    let links = links(LinkLimits::default(), &Secret::new("lab"));
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(1_024).unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let listener = socket.listen(1).unwrap();

    links.send(listener.local_addr().unwrap(), vec![b'x'; 60_000].into());

    let closed = links.0.table.lock().queues.values().next().unwrap().closed.clone();
    let _unread = listener.accept().await.unwrap();
    assert!(!closed.is_cancelled());
    timeout(10 * KEEP_ALIVE_TIMEOUT, closed.cancelled()).await.unwrap();
}
