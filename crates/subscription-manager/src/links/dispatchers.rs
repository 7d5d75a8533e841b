//! The link to the dispatchers: SIP over TCP connections that the dispatchers open.
//!
//! Requests use a connection in both directions. The Via of a request has the internal address of its dispatcher;
//! requests for that address then use the same connection (RFC 5923). Without a connection, another dispatcher may
//! send the request (see [`stand_in`]); otherwise the manager connects to the dispatcher.

mod awaited;
mod reader;
mod table;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use metrics::counter;
use parking_lot::Mutex;
use presence_agent::{LinkId, ProxyWays};
use sip::{MessageLimits, Secret};
use tls::{Incoming, InternalTls, Protocol, Stream, WriteHalf};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, info, warn};

use self::awaited::AwaitedResponses;
use self::table::{Open, Table};
use crate::config::LinkLimits;
use crate::links::egress::Egress;
use crate::links::processes::SeenProcesses;
use crate::links::stand_in::{self, Needed};
use crate::metrics::{FULL, LINK_DROPPED, Requests, STOOD_IN};
use crate::routing::demux::Demux;

/// The connections of this manager. Clones share them.
#[derive(Clone)]
pub struct Links(Arc<Shared>);

struct Shared {
    table: Mutex<Table>,
    /// The internal addresses of the connected dispatchers and their connections.
    reached: watch::Sender<BTreeMap<SocketAddr, LinkId>>,
    /// The next hops that were stranded when a dispatcher last got the address of a listener.
    regained: watch::Sender<BTreeSet<SocketAddr>>,
    ways: watch::Sender<ProxyWays>,
    /// The origin of the times in `ways`.
    started: Instant,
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

/// The reading side of a connection's queue.
struct Outgoing {
    queue: mpsc::Receiver<Bytes>,
    waiting: Arc<AtomicUsize>,
}

/// Dispatchers have checked the lines, and added to some.
pub const LIMITS: MessageLimits =
    MessageLimits { message: 65_535, start_line: 65_535, headers: 128, header: 65_535 };
/// The time to connect, and to write the last bytes to a closed connection.
const LINK_TIMEOUT: Duration = Duration::from_secs(2);
/// A connection that this manager has opened ends if the dispatcher's machine acknowledges nothing for this time. It has no pings, so TCP
/// would otherwise repeat a NOTIFY for minutes, and deliver it after the newer states of the next owner.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(3);
/// NOTIFYs wait while the queue of a dispatcher has more than this part of its limit. The rest is for responses.
const NOTIFY_PART: usize = 16;

impl Links {
    pub fn new(
        limits: LinkLimits,
        internal_tls: InternalTls,
        flow_key: Secret,
        demux: Demux,
        egress: Egress,
    ) -> Links {
        let table = Mutex::new(Table::new(limits.links));
        let next = AtomicU64::new(1);
        let requests = Requests::registered();
        let reached = watch::Sender::default();
        Links(Arc::new(Shared {
            table,
            reached,
            regained: watch::Sender::default(),
            ways: watch::Sender::default(),
            started: Instant::now(),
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

    /// Returns which dispatchers reach which trusted proxies.
    pub fn ways(&self) -> watch::Receiver<ProxyWays> {
        self.0.ways.subscribe()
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
            runtime::spawn(self.clone().run_connection(link, stream, outgoing, closed));
        }
    }

    /// Sends a response on the connection of its request. If that connection is closed, the response is dropped, and the dispatcher sends
    /// the request to the next manager.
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

    /// Returns the next hops whose NOTIFYs have to wait. A queue that overflows is sent again whole, so a burst of NOTIFYs would never end.
    pub fn lagging(&self) -> BTreeSet<SocketAddr> {
        let table = self.0.table.lock();
        let limits = &self.0.limits;
        let lags = |open: &Open| {
            open.queue.max_capacity() - open.queue.capacity() > limits.link_queue / NOTIFY_PART
                || open.waiting.load(Ordering::Relaxed) > limits.link_bytes / NOTIFY_PART
        };
        let routes = table.by_dispatcher.iter().chain(table.stand_ins.range(..));
        routes.filter(|(_, link)| table.queues.get(link).is_some_and(lags)).map(|(hop, _)| *hop).collect()
    }

    fn enqueue(&self, table: &mut Table, link: LinkId, bytes: Bytes) {
        let Some(open) = table.queues.get(&link) else { return counter!(LINK_DROPPED).increment(1) };
        // The connection has broken, and its reader still waits for room in the queue of a group.
        if open.queue.is_closed() {
            counter!(LINK_DROPPED).increment(1);
            return self.remove(table, link);
        }
        let length = bytes.len();
        let waiting = open.waiting.fetch_add(length, Ordering::Relaxed);
        if waiting + length > self.0.limits.link_bytes || open.queue.try_send(bytes).is_err() {
            // The dispatcher does not read. Its messages are sent again by the timers of their transactions and the
            // retries of the subscriptions.
            counter!(LINK_DROPPED).increment(1);
            let peer = open.peer;
            let dispatcher = table.dispatcher_at(link);
            warn!(%peer, dispatcher, waiting, "Closed the connection of a dispatcher that does not read. Its messages are sent again");
            self.remove(table, link);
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
        self.remove(&mut self.0.table.lock(), link);
    }

    fn remove(&self, table: &mut Table, link: LinkId) {
        table.close(link);
        self.publish_reached(table);
        self.0.ways.send_if_modified(|ways| ways.record_closed(link));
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
        runtime::spawn(async move {
            let connecting = links.0.internal_tls.connect_watched(next_hop, KEEP_ALIVE_TIMEOUT);
            match timeout(LINK_TIMEOUT, connecting).await {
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
        let mut writing = runtime::spawn(runtime::movable(write(writer, outgoing)));
        let reading = runtime::spawn(runtime::movable(self.clone().read(link, reader)));
        closed.run_until_cancelled(AbortOnDropHandle::new(reading)).await;
        self.close(link);
        // The queue has no sender any more, so the writer ends after the last message, unless the dispatcher does
        // not read.
        if timeout(LINK_TIMEOUT, &mut writing).await.is_err() {
            writing.abort();
        }
    }
}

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
