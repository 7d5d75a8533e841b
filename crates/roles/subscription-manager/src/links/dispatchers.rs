//! The link to the dispatchers: SIP over TCP connections that the dispatchers open.
//!
//! Requests use a connection in both directions. The Via of a request has the internal address of its dispatcher;
//! requests for that address then use the same connection (RFC 5923). Without a connection, another dispatcher may
//! send the request (see [`stand_in`]); otherwise the manager connects to the dispatcher.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use metrics::counter;
use parking_lot::Mutex;
use presence_agent::exchange::RoutedRequest;
use presence_agent::{LinkId, driver};
use router::UnexpectedInput;
use sip::control::UdpListeners;
use sip::{Frame, Framed, Message, MessageLimits, Secret, StreamFramer, Uri, Via};
use tls::{Incoming, InternalTls, Protocol, ReadHalf, Stream, WriteHalf};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, info, warn};

use crate::config::LinkLimits;
use crate::links::egress::Egress;
use crate::links::managers::note_dropped;
use crate::links::pbx_client::AwaitedResponses;
use crate::links::processes::SeenProcesses;
use crate::links::stand_in::{self, Needed};
use crate::metrics::{FULL, LINK_DROPPED, NOT_SIP, Requests, STOOD_IN};
use crate::routing::demux::{Demux, SipReceiver};
use crate::routing::input::Input;

/// The connections of this manager. Clones share them.
#[derive(Clone)]
pub struct Links(Arc<Shared>);

struct Shared {
    table: Mutex<Table>,
    /// The internal addresses of the connected dispatchers and their connections.
    reached: watch::Sender<BTreeMap<SocketAddr, LinkId>>,
    /// The next hops that were stranded when a dispatcher last got the address of a listener.
    regained: watch::Sender<BTreeSet<SocketAddr>>,
    next: AtomicU64,
    limits: LinkLimits,
    internal_tls: InternalTls,
    flow_key: Secret,
    egress: Egress,
    demux: Demux,
    requests: Requests,
    awaited: AwaitedResponses,
    processes: SeenProcesses,
}

#[derive(Default)]
struct Table {
    queues: HashMap<LinkId, Open>,
    /// The connection for each internal address of a dispatcher.
    by_dispatcher: HashMap<SocketAddr, LinkId>,
    /// The connection that last sent a request in place of each dispatcher that is lost or lacks an address.
    stand_ins: HashMap<SocketAddr, LinkId>,
    /// The listeners and next hops of datagrams that were lost, because no dispatcher had the address of the listener.
    stranded: BTreeSet<(SocketAddr, SocketAddr)>,
    /// When the dispatchers were last asked for their responses.
    asked_at: Option<Instant>,
}

/// The writing side of an open connection.
struct Open {
    /// The address at the other end.
    peer: SocketAddr,
    queue: mpsc::Sender<Bytes>,
    /// The number of bytes in the queue.
    waiting: Arc<AtomicUsize>,
    /// Closes the reading side too.
    closed: CancellationToken,
    /// The dispatcher's public listeners for UDP; `None` until it pings.
    listeners: Option<UdpListeners>,
    /// Opened by this manager, and possibly not established yet.
    outbound: bool,
}

impl Table {
    fn connection_to(&self, next_hop: SocketAddr) -> Option<LinkId> {
        self.by_dispatcher.get(&next_hop).copied().filter(|link| self.queues.contains_key(link))
    }

    fn is_outbound(&self, link: LinkId) -> bool {
        self.queues.get(&link).is_some_and(|open| open.outbound)
    }

    /// Returns the internal address of the dispatcher at a connection, for logs; empty before its first request.
    fn dispatcher_at(&self, link: LinkId) -> String {
        let found = self.by_dispatcher.iter().find(|(_, known)| **known == link);
        found.map(|(address, _)| address.to_string()).unwrap_or_default()
    }

    /// Returns a dispatcher with this listener, always the same one, so that messages stay in order.
    fn link_with(&self, listener: SocketAddr) -> Option<LinkId> {
        let holds = |open: &Open| {
            open.listeners.as_ref().is_some_and(|listeners| listeners.present.contains(&listener))
        };
        let candidates = self.queues.iter().filter(|(_, open)| holds(open));
        candidates.map(|(link, _)| *link).min()
    }

    /// Returns whether dispatchers have this listener, and all of them lack its address.
    fn is_unassigned(&self, listener: SocketAddr) -> bool {
        self.link_with(listener).is_none()
            && self.queues.keys().any(|link| self.absent_at(*link).contains(&listener))
    }

    /// Returns the connection that a dispatcher has opened.
    fn connection_from(&self, dispatcher: SocketAddr) -> Option<LinkId> {
        self.connection_to(dispatcher).filter(|link| !self.is_outbound(*link))
    }

    /// Returns the listeners whose address the dispatcher at a connection lacks.
    fn absent_at(&self, link: LinkId) -> &[SocketAddr] {
        let listeners = self.queues.get(&link).and_then(|open| open.listeners.as_ref());
        listeners.map_or(&[], |listeners| &listeners.absent)
    }

    /// Returns the dispatcher that sends a request in place of `next_hop`, if `next_hop` cannot send it.
    fn stand_in(&self, next_hop: SocketAddr, needed: Needed) -> Option<LinkId> {
        let absent = self.connection_from(next_hop).map(|link| self.absent_at(link));
        match needed {
            Needed::Listener(listener) if absent.is_some_and(|absent| !absent.contains(&listener)) => None,
            Needed::Listener(listener) => self.link_with(listener),
            // The subscriber itself replaces a dispatcher that is not connected.
            Needed::AnyListener => absent?.iter().find_map(|listener| self.link_with(*listener)),
        }
    }

    fn close(&mut self, link: LinkId) {
        if let Some(open) = self.queues.remove(&link) {
            open.closed.cancel();
        }
        self.by_dispatcher.retain(|_, known| *known != link);
        self.stand_ins.retain(|_, known| *known != link);
    }
}

/// The sender in the Via of the last request on a connection. It rarely changes.
#[derive(Default)]
struct LastSender {
    host: String,
    port: Option<u16>,
}

impl LastSender {
    fn of(via: &Via<'_>) -> LastSender {
        LastSender { host: via.host.to_owned(), port: via.port }
    }

    fn is(&self, via: &Via<'_>) -> bool {
        self.host == via.host && self.port == via.port
    }
}

/// The reading side of a connection's queue.
struct Outgoing {
    queue: mpsc::Receiver<Bytes>,
    waiting: Arc<AtomicUsize>,
}

/// The time to connect, and to write the last bytes to a closed connection.
const LINK_TIMEOUT: Duration = Duration::from_secs(2);
/// NOTIFYs wait while the queue of a dispatcher has more than this part of its limit. The rest is for responses.
const NOTIFY_PART: usize = 16;
/// The least time between two keep-alives. A dispatcher delays responses only briefly for twice as long after each.
const ASK_PAUSE: Duration = Duration::from_millis(100);

impl Links {
    pub fn new(
        limits: LinkLimits,
        internal_tls: InternalTls,
        flow_key: Secret,
        demux: Demux,
        egress: Egress,
    ) -> Links {
        let table = Mutex::default();
        let next = AtomicU64::new(1);
        let requests = Requests::registered();
        let reached = watch::Sender::default();
        Links(Arc::new(Shared {
            table,
            reached,
            regained: watch::Sender::default(),
            next,
            limits,
            internal_tls,
            flow_key,
            egress,
            demux,
            requests,
            awaited: AwaitedResponses::default(),
            processes: SeenProcesses::default(),
        }))
    }

    pub fn processes(&self) -> SeenProcesses {
        self.0.processes.clone()
    }

    /// Returns the requests whose responses are for no agent.
    pub fn awaited(&self) -> &AwaitedResponses {
        &self.0.awaited
    }

    /// Returns the dispatchers that are connected and send pings: their internal addresses and connections.
    pub fn reached(&self) -> watch::Receiver<BTreeMap<SocketAddr, LinkId>> {
        self.0.reached.subscribe()
    }

    /// Returns the next hops whose datagrams can be sent again, because a dispatcher has got the address of their listener.
    pub fn regained(&self) -> watch::Receiver<BTreeSet<SocketAddr>> {
        self.0.regained.subscribe()
    }

    /// Publishes the next hops that were stranded at these listeners.
    fn publish_regained(&self, table: &mut Table, listeners: &[SocketAddr]) {
        let regained = table.stranded.iter().filter(|(listener, _)| listeners.contains(listener));
        let next_hops: BTreeSet<_> = regained.map(|(_, next_hop)| *next_hop).collect();
        if !next_hops.is_empty() {
            table.stranded.retain(|(listener, _)| !listeners.contains(listener));
            self.0.regained.send_replace(next_hops);
        }
    }

    /// Publishes the connected dispatchers if they or their connections changed.
    fn publish_reached(&self, table: &Table) {
        let pings = |link: &LinkId| table.queues.get(link).is_some_and(|open| open.listeners.is_some());
        let reached = table.by_dispatcher.iter().filter(|(_, link)| pings(link));
        let reached: BTreeMap<_, _> = reached.map(|(address, link)| (*address, *link)).collect();
        self.0.reached.send_if_modified(|known| {
            let is_new = *known != reached;
            *known = reached;
            is_new
        });
    }

    /// Accepts connections until `shutdown`. Pipes of this process can be opened from this call on.
    pub fn serve(self, listener: TcpListener, shutdown: CancellationToken) -> impl Future<Output = ()> {
        let incoming = self.0.internal_tls.accept(listener, Protocol::Sip);
        self.accept(incoming, shutdown)
    }

    async fn accept(self, mut incoming: Incoming, shutdown: CancellationToken) {
        loop {
            let (stream, peer) = tokio::select! {
                () = shutdown.cancelled() => return,
                accepted = incoming.accept() => accepted,
            };
            let links = self.0.limits.links;
            if self.0.table.lock().queues.len() >= links {
                counter!(FULL, "bound" => "links").increment(1);
                warn!(%peer, links, "Refused the connection of a dispatcher: the limit `limits.links` is reached");
                continue;
            }
            info!(%peer, "A dispatcher connected");
            let (link, outgoing, closed) = self.open(peer, shutdown.child_token(), false);
            tokio::spawn(self.clone().run_connection(link, stream, outgoing, closed));
        }
    }

    /// Sends a response on the connection of its request. If that is closed, the phone repeats the request.
    pub fn respond(&self, link: LinkId, bytes: Bytes) {
        self.enqueue(&mut self.0.table.lock(), link, bytes);
    }

    /// Sends a request to the dispatcher with the internal address `next_hop`, or through another one with the same
    /// listener.
    pub fn send(&self, next_hop: SocketAddr, bytes: Bytes) {
        let mut table = self.0.table.lock();
        if let Some(link) = table.connection_from(next_hop).filter(|link| table.absent_at(*link).is_empty()) {
            return self.enqueue(&mut table, link, bytes);
        }
        // Parsing the request does not need the lock.
        drop(table);
        let needed = stand_in::needed(bytes.clone(), &self.0.flow_key);
        let mut table = self.0.table.lock();
        if let Some(substitute) = needed.and_then(|needed| table.stand_in(next_hop, needed)) {
            counter!(STOOD_IN).increment(1);
            if table.stand_ins.len() >= self.0.limits.links {
                table.stand_ins.clear();
            }
            table.stand_ins.insert(next_hop, substitute);
            return self.enqueue(&mut table, substitute, bytes);
        }
        if let Some(Needed::Listener(listener)) = needed
            && table.is_unassigned(listener)
        {
            if table.stranded.len() >= self.0.limits.links {
                table.stranded.clear();
            }
            table.stranded.insert((listener, next_hop));
        }
        match table.connection_to(next_hop) {
            Some(link) => self.enqueue(&mut table, link, bytes),
            None => {
                drop(table);
                self.connect(next_hop, bytes);
            }
        }
    }

    /// Sends a keep-alive to the dispatchers. They collect the 200s to NOTIFYs, and send them before their answer to it.
    pub fn ask_for_responses(&self) {
        let mut table = self.0.table.lock();
        if table.asked_at.is_some_and(|at| at.elapsed() < ASK_PAUSE) {
            return;
        }
        table.asked_at = Some(Instant::now());
        let dispatchers = table.queues.iter().filter(|(_, open)| open.listeners.is_some());
        let links: Vec<_> = dispatchers.map(|(link, _)| *link).collect();
        for link in links {
            self.enqueue(&mut table, link, Bytes::from_static(b"\r\n\r\n"));
        }
    }

    /// Returns the next hops whose NOTIFYs have to wait. A queue that overflows is sent again whole, so a burst of NOTIFYs would never end.
    pub fn lagging(&self) -> BTreeSet<SocketAddr> {
        let table = self.0.table.lock();
        let limits = &self.0.limits;
        let lags = |open: &Open| {
            open.queue.max_capacity() - open.queue.capacity() > limits.link_queue / NOTIFY_PART
                || open.waiting.load(Ordering::Relaxed) > limits.link_bytes / NOTIFY_PART
        };
        let routes = table.by_dispatcher.iter().chain(&table.stand_ins);
        routes.filter(|(_, link)| table.queues.get(link).is_some_and(lags)).map(|(hop, _)| *hop).collect()
    }

    fn enqueue(&self, table: &mut Table, link: LinkId, bytes: Bytes) {
        let Some(open) = table.queues.get(&link) else { return counter!(LINK_DROPPED).increment(1) };
        let length = bytes.len();
        let waiting = open.waiting.fetch_add(length, Ordering::Relaxed);
        if waiting + length > self.0.limits.link_bytes || open.queue.try_send(bytes).is_err() {
            // The dispatcher does not read. Its messages are sent again by the timers of their transactions and the
            // retries of the subscriptions.
            counter!(LINK_DROPPED).increment(1);
            let peer = open.peer;
            let dispatcher = table.dispatcher_at(link);
            warn!(%peer, dispatcher, waiting, "Closed the connection of a dispatcher that does not read. Its messages are sent again");
            table.close(link);
            self.publish_reached(table);
        }
    }

    fn open(
        &self,
        peer: SocketAddr,
        closed: CancellationToken,
        outbound: bool,
    ) -> (LinkId, Outgoing, CancellationToken) {
        let link = LinkId(self.0.next.fetch_add(1, Ordering::Relaxed));
        let (queue, receiver) = mpsc::channel(self.0.limits.link_queue);
        let waiting = Arc::new(AtomicUsize::new(0));
        let outgoing = Outgoing { queue: receiver, waiting: waiting.clone() };
        let open = Open { peer, queue, waiting, closed: closed.clone(), listeners: None, outbound };
        self.0.table.lock().queues.insert(link, open);
        (link, outgoing, closed)
    }

    fn close(&self, link: LinkId) {
        let mut table = self.0.table.lock();
        table.close(link);
        self.publish_reached(&table);
    }

    fn connect(&self, next_hop: SocketAddr, bytes: Bytes) {
        if self.0.egress.hold().is_some() {
            debug!(%next_hop, "A request is held back: its dispatcher may belong to production");
            return;
        }
        if self.0.table.lock().queues.len() >= self.0.limits.links {
            // The transaction repeats the request, and the dispatcher may have connected by then.
            counter!(FULL, "bound" => "links").increment(1);
            return counter!(LINK_DROPPED).increment(1);
        }
        let (link, outgoing, closed) = self.open(next_hop, CancellationToken::new(), true);
        self.0.table.lock().by_dispatcher.insert(next_hop, link);
        self.respond(link, bytes);
        let links = self.clone();
        tokio::spawn(async move {
            match timeout(LINK_TIMEOUT, links.0.internal_tls.connect(next_hop)).await {
                Ok(Ok(stream)) => links.run_connection(link, stream, outgoing, closed).await,
                failed => {
                    debug!(%next_hop, ?failed, "Cannot connect to a dispatcher. The NOTIFYs for its phones are sent again later");
                    links.close(link);
                }
            }
        });
    }

    async fn run_connection(
        self,
        link: LinkId,
        stream: Stream,
        outgoing: Outgoing,
        closed: CancellationToken,
    ) {
        let (reader, writer) = stream.into_split();
        let mut writing = tokio::spawn(threads::movable(write(writer, outgoing)));
        let reading = tokio::spawn(threads::movable(self.clone().read(link, reader)));
        closed.run_until_cancelled(AbortOnDropHandle::new(reading)).await;
        self.close(link);
        // The queue has no sender any more, so the writer ends after the last message, unless the dispatcher does
        // not read.
        if timeout(LINK_TIMEOUT, &mut writing).await.is_err() {
            writing.abort();
        }
    }

    async fn read(self, link: LinkId, mut reader: ReadHalf) {
        let mut framer = StreamFramer::new(LIMITS);
        let mut buffer = vec![0; 64 * 1024];
        let mut last = LastSender::default();
        loop {
            match timeout(self.0.limits.silence, reader.read(&mut buffer)).await {
                Ok(Ok(0) | Err(_)) => return,
                Ok(Ok(length)) => framer.push(&buffer[..length]),
                Err(_) if self.pings(link) => return self.log_silence(link),
                Err(_) => {}
            }
            while let Some(frame) = framer.next() {
                match frame {
                    Ok(Frame::Message(framed)) => self.handle_frame(link, framed, &mut last).await,
                    Ok(Frame::KeepAlive) => self.respond(link, Bytes::from_static(b"\r\n")),
                    Err(error) => {
                        counter!(NOT_SIP).increment(1);
                        let (peer, dispatcher) = self.names(link);
                        warn!(peer, dispatcher, %error, "Closed the connection of a dispatcher that sent an invalid SIP message");
                        return;
                    }
                }
            }
        }
    }

    async fn handle_frame(&self, link: LinkId, framed: Framed, last: &mut LastSender) {
        let Ok(message) = framed.parse(&LIMITS) else {
            return counter!(NOT_SIP).increment(1);
        };
        if self.0.awaited.deliver(&message) {
            return;
        }
        let Some(receiver) = self.0.demux.route(&message) else {
            return note_dropped(UnexpectedInput::UnknownGroup);
        };
        if message.is_request() {
            self.0.requests.count(message.method());
            self.note_dispatcher(link, &message, last);
        }
        let driver = match receiver {
            SipReceiver::Driver(driver) => driver,
            SipReceiver::Router(group) => {
                let request = RoutedRequest { link, message, main: None };
                return self.0.demux.with_router(|router, now| router.request(group, request, now));
            }
        };
        let input = if message.is_request() {
            Input::Agent(driver::Input::Request { link, message, main: None })
        } else {
            Input::Agent(driver::Input::Response(message))
        };
        // While the queue is full nothing is read, so the dispatcher uses the next manager.
        if let Err(TrySendError::Full(input)) = driver.inputs.try_send(input) {
            counter!(FULL, "bound" => "inputs").increment(1);
            let _ = driver.inputs.send(input).await;
        }
    }

    fn note_dispatcher(&self, link: LinkId, request: &Message, last: &mut LastSender) {
        let Ok(via) = request.via() else { return };
        let listeners = UdpListeners::of(request);
        if listeners.is_none() && last.is(&via) {
            return;
        }
        let host = format!("sip:{}", via.host);
        let Some(mut address) = Uri::parse(&host).ok().and_then(|uri| uri.socket_addr()) else { return };
        address.set_port(via.port.unwrap_or(5060));
        *last = LastSender::of(&via);
        if let Some(listeners) = &listeners {
            self.0.processes.record_ping(address, request, listeners);
        }
        let mut table = self.0.table.lock();
        // The reader of a closed connection must not replace the dispatcher's new connection.
        if !table.queues.contains_key(&link) {
            return;
        }
        let is_moved = table.by_dispatcher.get(&address) != Some(&link);
        if is_moved {
            table.by_dispatcher.insert(address, link);
            table.stand_ins.remove(&address);
        }
        if let Some(listeners) = &listeners {
            self.publish_regained(&mut table, &listeners.present);
        }
        if let (Some(listeners), Some(open)) = (listeners, table.queues.get_mut(&link)) {
            let has_all = listeners.absent.is_empty();
            let is_first = open.listeners.replace(listeners).is_none();
            if has_all {
                table.stand_ins.remove(&address);
            }
            if is_first || is_moved {
                self.publish_reached(&table);
            }
        }
    }

    fn log_silence(&self, link: LinkId) {
        let (peer, dispatcher) = self.names(link);
        let silence = self.0.limits.silence;
        info!(
            peer,
            dispatcher,
            ?silence,
            "Closed the connection of a silent dispatcher. Its phones on UDP are notified through another dispatcher \
             with their listener, if there is one"
        );
    }

    /// Returns the remote address of a connection and the internal address of its dispatcher, for logs.
    fn names(&self, link: LinkId) -> (String, String) {
        let table = self.0.table.lock();
        let peer = table.queues.get(&link).map(|open| open.peer.to_string());
        (peer.unwrap_or_default(), table.dispatcher_at(link))
    }

    /// Returns whether the peer is a dispatcher that sends pings. A proxy in its place may be silent for long.
    fn pings(&self, link: LinkId) -> bool {
        self.0.table.lock().queues.get(&link).is_some_and(|open| open.listeners.is_some())
    }
}

/// Dispatchers have checked the lines, and added to some.
pub const LIMITS: MessageLimits =
    MessageLimits { message: 65_535, start_line: 65_535, headers: 128, header: 65_535 };

/// Writes all waiting messages at once, to save system calls.
async fn write(mut writer: WriteHalf, mut outgoing: Outgoing) {
    let mut batch = Vec::with_capacity(64);
    let mut buffer = Vec::with_capacity(64 * 1024);
    while outgoing.queue.recv_many(&mut batch, 64).await > 0 {
        buffer.clear();
        batch.drain(..).for_each(|bytes| buffer.extend_from_slice(&bytes));
        if writer.write_all(&buffer).await.is_err() || writer.flush().await.is_err() {
            return;
        }
        outgoing.waiting.fetch_sub(buffer.len(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use sip::Transport;
    use sip::control::RequestOrigin;
    use tokio::net::TcpStream;

    use super::*;
    use crate::links::stand_in::tests::notify;
    use crate::testing::Log;

    /// Connects a dispatcher and waits until its ping was handled.
    async fn dispatcher(manager: SocketAddr, inner: &str, listener: &str) -> TcpStream {
        let mut stream = TcpStream::connect(manager).await.unwrap();
        let listeners = UdpListeners { present: vec![listener.parse().unwrap()], absent: vec![] };
        ping(&mut stream, inner, &listeners).await;
        stream
    }

    /// Waits until the ping was handled. Fails if the dispatcher has an unread request.
    async fn ping(stream: &mut TcpStream, inner: &str, listeners: &UdpListeners) {
        let origin = RequestOrigin { via: format!("SIP/2.0/TCP {inner};branch=z9hG4bKp"), number: 1 };
        let ping = origin.ping(inner.parse().unwrap(), stream.peer_addr().unwrap(), listeners);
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
    async fn a_dispatcher_lags_with_those_that_it_replaces_until_it_reads_and_loses_nothing() {
        let links =
            links(LinkLimits { silence: Duration::MAX, ..LinkLimits::default() }, &Secret::new("lab"));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let manager = listener.local_addr().unwrap();
        tokio::spawn(links.clone().serve(listener, CancellationToken::new()));
        let mut lagging = dispatcher(manager, "10.0.0.2:7000", "192.0.2.1:5060").await;
        let _other = dispatcher(manager, "10.0.0.3:7000", "192.0.2.9:5060").await;
        let (own, lost) = ("10.0.0.2:7000".parse().unwrap(), "127.0.0.1:1".parse().unwrap());
        let request = notify(Transport::Udp, 0, &Secret::new("lab"));

        let sent = (0..2 * LinkLimits::default().link_queue).take_while(|_| links.lagging().is_empty());
        let sent = sent.inspect(|_| links.send(lost, request.clone())).count();

        assert_eq!(links.lagging(), [own, lost].into());
        lagging.read_exact(&mut vec![0; sent * request.len()]).await.unwrap();
        assert!(links.lagging().is_empty());
    }

    #[tokio::test]
    async fn a_dispatcher_is_asked_for_its_responses_by_a_keep_alive() {
        let links =
            links(LinkLimits { silence: Duration::MAX, ..LinkLimits::default() }, &Secret::new("lab"));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let manager = listener.local_addr().unwrap();
        tokio::spawn(links.clone().serve(listener, CancellationToken::new()));
        let mut dispatcher = dispatcher(manager, "10.0.0.2:7000", "192.0.2.1:5060").await;

        links.ask_for_responses();

        assert_eq!(&dispatcher.read_u32().await.unwrap().to_be_bytes(), b"\r\n\r\n");
    }

    #[tokio::test]
    async fn a_line_that_a_dispatcher_has_made_longer_is_accepted() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let manager = listener.local_addr().unwrap();
        let links = links(LinkLimits::default(), &Secret::new("lab"));
        tokio::spawn(links.serve(listener, CancellationToken::new()));
        let mut dispatcher = dispatcher(manager, "10.0.0.2:7000", "192.0.2.1:5060").await;

        let line = "x".repeat(MessageLimits::default().header);
        let request =
            format!("OPTIONS sip:a@lab.test SIP/2.0\r\nVia: SIP/2.0/UDP h;x={line}\r\n\r\n\r\n\r\n");
        dispatcher.write_all(request.as_bytes()).await.unwrap();

        assert_eq!(dispatcher.read(&mut [0; 2]).await.unwrap(), 2, "the connection is open");
    }

    #[tokio::test]
    async fn a_dispatcher_that_reconnects_before_its_old_connection_is_closed_is_reported_again() {
        let links =
            links(LinkLimits { silence: Duration::MAX, ..LinkLimits::default() }, &Secret::new("lab"));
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

        for request in
            [notify(Transport::Udp, 0, &flow_key), "SUBSCRIBE sip:a@pbx.test SIP/2.0\r\n\r\n".into()]
        {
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
}
