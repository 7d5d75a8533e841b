//! Accepts internal connections.
//!
//! Handshakes run concurrently, so that a silent peer delays no other. There are at most [`MAX_HANDSHAKES`], each takes at
//! most [`HANDSHAKE_TIMEOUT`], and a new one replaces the oldest: a regular handshake takes a few milliseconds.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::Stream as AsyncStream;
use metrics::counter;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Sleep, sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tracing::{debug, warn};

use crate::metrics::{HANDSHAKES, PLAIN, REFUSED};
use crate::reason::{Reason, report_failure};
use crate::stream::HANDSHAKE;
use crate::{InternalTls, Protocol, Stream};

pub const MAX_HANDSHAKES: usize = 256;
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause after an error of `accept`, usually "too many open files".
const PAUSE: Duration = Duration::from_millis(100);

/// Accepts connections and performs their handshakes. As a stream it never ends.
pub struct Incoming {
    listener: TcpListener,
    /// The connections from roles of this process.
    pipes: Option<mpsc::Receiver<(Stream, SocketAddr)>>,
    internal_tls: InternalTls,
    protocol: Protocol,
    handshakes: JoinSet<Option<(Stream, SocketAddr)>>,
    /// The handles of the handshakes, the oldest first. Some may have finished.
    started: VecDeque<AbortHandle>,
    pause: Option<Pin<Box<Sleep>>>,
}

impl InternalTls {
    /// Accepts connections and performs their handshakes.
    pub fn accept(&self, listener: TcpListener, protocol: Protocol) -> Incoming {
        Incoming::new(listener, self.clone(), protocol)
    }
}

impl Incoming {
    fn new(listener: TcpListener, internal_tls: InternalTls, protocol: Protocol) -> Incoming {
        let (handshakes, started) = (JoinSet::new(), VecDeque::new());
        let pipes = match (&internal_tls.pipes, protocol, listener.local_addr()) {
            (Some(pipes), Protocol::Sip, Ok(address)) => Some(pipes.listen(address)),
            _ => None,
        };
        Incoming { listener, pipes, internal_tls, protocol, handshakes, started, pause: None }
    }

    /// Returns the next connection. Cancel-safe.
    pub async fn accept(&mut self) -> (Stream, SocketAddr) {
        std::future::poll_fn(|cx| self.poll_accept(cx)).await
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<(Stream, SocketAddr)> {
        if let Some(pipes) = &mut self.pipes
            && let Poll::Ready(Some(accepted)) = pipes.poll_recv(cx)
        {
            return Poll::Ready(accepted);
        }
        loop {
            // Finished handshakes are returned before new connections are accepted.
            while let Poll::Ready(Some(done)) = self.handshakes.poll_join_next(cx) {
                match done {
                    Ok(Some(accepted)) => return Poll::Ready(accepted),
                    Ok(None) => {}
                    Err(_replaced) => counter!(REFUSED, "reason" => "crowded").increment(1),
                }
            }
            let (socket, peer) = ready!(self.poll_socket(cx));
            // Messages are written whole, so Nagle's algorithm would only delay them.
            let _ = socket.set_nodelay(true);
            match self.internal_tls.acceptor(self.protocol) {
                None => return Poll::Ready((Stream::plain(socket), peer)),
                Some(acceptor) if self.internal_tls.accepts_plain() => {
                    self.start(either(acceptor, socket, peer))
                }
                Some(acceptor) => self.start(handshake(acceptor, socket, peer)),
            }
        }
    }

    fn poll_socket(&mut self, cx: &mut Context<'_>) -> Poll<(TcpStream, SocketAddr)> {
        loop {
            if let Some(pause) = &mut self.pause {
                ready!(pause.as_mut().poll(cx));
                self.pause = None;
            }
            match ready!(self.listener.poll_accept(cx)) {
                Ok(accepted) => return Poll::Ready(accepted),
                Err(error) => {
                    warn!(%error, "Cannot accept a connection");
                    self.pause = Some(Box::pin(sleep(PAUSE)));
                }
            }
        }
    }

    fn start(&mut self, handshake: impl Future<Output = Option<(Stream, SocketAddr)>> + Send + 'static) {
        self.started.retain(|started| !started.is_finished());
        if self.started.len() >= MAX_HANDSHAKES
            && let Some(oldest) = self.started.pop_front()
        {
            oldest.abort();
        }
        self.started.push_back(self.handshakes.spawn(handshake));
    }
}

impl AsyncStream for Incoming {
    type Item = Result<Stream, !>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.get_mut().poll_accept(cx).map(|(stream, _)| Some(Ok(stream)))
    }
}

/// Detects TLS by the first byte, which TLS clients send at once.
async fn either(acceptor: TlsAcceptor, socket: TcpStream, peer: SocketAddr) -> Option<(Stream, SocketAddr)> {
    let mut first = [0];
    match timeout(HANDSHAKE_TIMEOUT, socket.peek(&mut first)).await {
        Ok(Ok(1)) if first[0] == HANDSHAKE => handshake(acceptor, socket, peer).await,
        Ok(Ok(0) | Err(_)) => None,
        _ => {
            counter!(PLAIN, "side" => "server").increment(1);
            Some((Stream::plain(socket), peer))
        }
    }
}

async fn handshake(
    acceptor: TlsAcceptor,
    socket: TcpStream,
    peer: SocketAddr,
) -> Option<(Stream, SocketAddr)> {
    let refused = match timeout(HANDSHAKE_TIMEOUT, acceptor.accept(socket)).await {
        Ok(Ok(stream)) => {
            counter!(HANDSHAKES, "side" => "server").increment(1);
            return Some((Stream::tls(stream.into()), peer));
        }
        Ok(Err(error)) => why(&error),
        Err(_) => Some(Reason::new("silent", "it did not finish the handshake in time")),
    };
    match refused {
        Some(reason) => report_failure(&peer.ip().to_string(), &reason),
        // Most likely a probe of an orchestrator.
        None => debug!(%peer, "A peer connected and closed the connection without a handshake"),
    }
    None
}

fn why(error: &io::Error) -> Option<Reason> {
    match error.kind() {
        io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => None,
        _ => Some(Reason::of(error).unwrap_or_else(|| Reason::new("network", error.to_string()))),
    }
}
