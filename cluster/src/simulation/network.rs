//! Connections between hosts, in memory. As with TCP, a connection keeps its order and loses nothing: while its link is cut, it tries
//! again after longer and longer pauses. So the bytes of an old connection may arrive long after those of a new one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;
use tonic::transport::Uri;
use tonic::transport::server::Connected;

use crate::random::SeededRandom;

/// The first and the longest pause before bytes are sent again, in milliseconds.
const RETRANSMISSION: (u64, u64) = (200, 3_200);
/// The delay from one site to the other.
const DISTANCE: u64 = 150;
/// The largest write that passes a link with a wrong MTU. `h2` writes the first 1,024 bytes of a larger frame separately.
const SMALL: usize = 1_000;
/// The port of the first host.
const PORTS: usize = 7_000;

/// Clones share the network. Hosts are numbered from 0, and times are milliseconds of the world.
#[derive(Clone)]
pub struct Network(Arc<Mutex<State>>);

struct State {
    now: u64,
    random: SeededRandom,
    links: BTreeMap<Direction, Link>,
    listeners: BTreeMap<usize, mpsc::UnboundedSender<Socket>>,
    /// The directions of connections that have bytes on their way, by number.
    pipes: BTreeMap<u64, Pipe>,
    opened: u64,
    /// The hosts of the second site.
    far: BTreeSet<usize>,
    /// The hosts to which no connection can be opened.
    unaddressed: BTreeSet<usize>,
}

/// From one host to another.
pub type Direction = (usize, usize);

#[derive(Clone, Copy, Default)]
struct Link {
    cut_until: u64,
    slow_until: u64,
    /// The delay while it is slow.
    delay: u64,
    /// A firewall drops the connections that are opened in this direction, also the existing ones.
    drops_connections: bool,
    /// A write above `SMALL` does not pass, and blocks the later ones of its connection.
    drops_large: bool,
}

struct Pipe {
    direction: Direction,
    /// The direction in which the connection was opened.
    opened: Direction,
    reader: mpsc::UnboundedSender<Bytes>,
    /// With their times of arrival. No bytes mean the end of the connection.
    packets: VecDeque<(u64, Bytes)>,
    pause: u64,
}

/// One end of a connection.
pub struct Socket {
    network: Network,
    pipe: u64,
    direction: Direction,
    opened: Direction,
    other: mpsc::UnboundedSender<Bytes>,
    arrived: mpsc::UnboundedReceiver<Bytes>,
    unread: Bytes,
}

/// Opens the connections of one host.
#[derive(Clone)]
pub struct Dialer(pub Network, pub usize);

impl Network {
    pub fn new(seed: u64) -> Network {
        let (links, listeners, pipes, far, unaddressed) = Default::default();
        let random = SeededRandom::new(seed);
        Network(Arc::new(Mutex::new(State {
            now: 0,
            random,
            links,
            listeners,
            pipes,
            opened: 0,
            far,
            unaddressed,
        })))
    }

    pub fn address(host: usize) -> String {
        format!("host.test:{}", PORTS + host)
    }

    pub fn listen(&self, host: usize) -> mpsc::UnboundedReceiver<Socket> {
        let (listener, accepted) = mpsc::unbounded_channel();
        self.0.lock().listeners.insert(host, listener);
        accepted
    }

    pub fn cut(&self, direction: Direction, until: u64) {
        self.0.lock().links.entry(direction).or_default().cut_until = until;
    }

    pub fn slow(&self, direction: Direction, delay: u64, until: u64) {
        let mut state = self.0.lock();
        let link = state.links.entry(direction).or_default();
        (link.delay, link.slow_until) = (delay, until);
    }

    pub fn drop_connections(&self, direction: Direction) {
        self.0.lock().links.entry(direction).or_default().drops_connections = true;
    }

    pub fn drop_large_messages(&self, direction: Direction) {
        self.0.lock().links.entry(direction).or_default().drops_large = true;
    }

    pub fn move_to_second_site(&self, host: usize) {
        self.0.lock().far.insert(host);
    }

    pub fn remove_address(&self, host: usize) {
        self.0.lock().unaddressed.insert(host);
    }

    pub fn heal(&self) {
        let mut state = self.0.lock();
        state.links.clear();
        state.unaddressed.clear();
    }

    /// Delivers what is due.
    pub fn advance(&self, to: u64) {
        let State { now, links, pipes, .. } = &mut *self.0.lock();
        *now = to;
        pipes.retain(|_, pipe| {
            let link = links.get(&pipe.direction).copied().unwrap_or_default();
            let is_dropped = links.get(&pipe.opened).is_some_and(|link| link.drops_connections);
            let is_cut = to < link.cut_until || is_dropped;
            while let Some((due, bytes)) = pipe.packets.front_mut().filter(|(due, _)| *due <= to) {
                if is_cut || (link.drops_large && bytes.len() > SMALL) {
                    *due = to + pipe.pause;
                    pipe.pause = (2 * pipe.pause).min(RETRANSMISSION.1);
                } else {
                    // The other end may be closed.
                    let _ = pipe.reader.send(std::mem::take(bytes));
                    pipe.packets.pop_front();
                }
            }
            !pipe.packets.is_empty()
        });
    }

    async fn connect(self, (from, to): Direction) -> io::Result<Socket> {
        let is_cut = || {
            let State { now, links, .. } = &*self.0.lock();
            let is_dropped = links.get(&(from, to)).is_some_and(|link| link.drops_connections);
            is_dropped
                || [(from, to), (to, from)]
                    .iter()
                    .filter_map(|direction| links.get(direction))
                    .any(|link| *now < link.cut_until)
        };
        while is_cut() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let round_trip =
            [(from, to), (to, from)].map(|direction| self.0.lock().delay(direction)).iter().sum();
        tokio::time::sleep(Duration::from_millis(round_trip)).await;

        let (listener, first) = {
            let mut state = self.0.lock();
            state.opened += 2;
            (state.listeners.get(&to).filter(|_| !state.unaddressed.contains(&to)).cloned(), state.opened)
        };
        let [(to_client, at_client), (to_server, at_server)] = [(); 2].map(|()| mpsc::unbounded_channel());
        let socket = |pipe, direction, other, arrived| Socket {
            network: self.clone(),
            pipe,
            direction,
            opened: (from, to),
            other,
            arrived,
            unread: Bytes::new(),
        };
        match listener.map(|listener| listener.send(socket(first, (to, from), to_client, at_server))) {
            Some(Ok(())) => Ok(socket(first + 1, (from, to), to_server, at_client)),
            _ => Err(io::ErrorKind::ConnectionRefused.into()),
        }
    }
}

impl State {
    fn delay(&mut self, direction: Direction) -> u64 {
        let slow = self.links.get(&direction).filter(|link| self.now < link.slow_until);
        let distance =
            if self.far.contains(&direction.0) == self.far.contains(&direction.1) { 0 } else { DISTANCE };
        slow.map_or(0, |link| link.delay) + distance + self.random.below(6)
    }
}

impl Socket {
    fn send(&self, bytes: Bytes) {
        let mut state = self.network.0.lock();
        let due = state.now + state.delay(self.direction);
        let new = || Pipe {
            direction: self.direction,
            opened: self.opened,
            reader: self.other.clone(),
            packets: VecDeque::new(),
            pause: RETRANSMISSION.0,
        };
        state.pipes.entry(self.pipe).or_insert_with(new).packets.push_back((due, bytes));
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.unread.is_empty() {
            self.unread = ready!(self.arrived.poll_recv(context)).unwrap_or_default();
        }
        let length = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if !bytes.is_empty() {
            self.send(Bytes::copy_from_slice(bytes));
        }
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.send(Bytes::new());
    }
}

impl Connected for Socket {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

impl tower_service::Service<Uri> for Dialer {
    type Response = TokioIo<Socket>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<TokioIo<Socket>>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let to = usize::from(uri.port_u16().expect("an address of `Network::address`")) - PORTS;
        let connecting = self.0.clone().connect((self.1, to));
        Box::pin(async move { connecting.await.map(TokioIo::new) })
    }
}
