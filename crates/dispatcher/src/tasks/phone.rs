//! The connection of a phone: its handshake, its reading and writing, and its end, for all transports.
//!
//! Each connection is a flow, and the only path for the phone's NOTIFYs. It counts from accept on, so the limits include
//! handshakes.

use std::fmt::Display;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use http_client::{HeaderMap, forwarded};
use placement::timeouts;
use proxy::local_addresses::Flow;
use sip::{Frame, Transport};
use tls::{LogLimit, PhoneTls};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use crate::config::DispatcherConfig;
use crate::metrics::CloseReason;
use crate::receiver::Receiver;
use crate::transport::connections::Connection;
use crate::transport::proxy_protocol::{self, ConnectionSource, HeaderError};
use crate::transport::read_timeouts::ReadTimeouts;
use crate::transport::retransmission::WatchedSocket;
use crate::transport::stream::{PONG, ReadEnd};

/// Time for which a half-closed connection waits for pending responses: longer than a request waits while no manager serves.
const RESPONSE_TIMEOUT: Duration = timeouts::above(Duration::from_secs(4), timeouts::LEADER_WAIT);
/// Time to write waiting messages before a connection is closed, and again for its closing handshake.
pub const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A phone's connection, which counts until this is dropped.
pub struct Phone {
    pub flow: Flow,
    pub connection: Connection,
    pub receiver: Arc<Receiver>,
    closing: CancellationToken,
}

impl Phone {
    pub(crate) fn new(
        flow: Flow,
        connection: Connection,
        receiver: Arc<Receiver>,
        closing: CancellationToken,
    ) -> Phone {
        receiver.metrics.connections(flow.transport).increment(1);
        Phone { flow, connection, receiver, closing }
    }

    /// Runs a handshake with a time-out. The handshake is boxed, because its large state would otherwise stay in the task of each phone.
    pub async fn handshake<T, E: Display>(&self, shake: impl Future<Output = Result<T, E>>) -> Option<T> {
        let shake = Box::pin(shake);
        let reason = tokio::select! {
            done = timeout(self.receiver.config.timings.handshake, shake) => match done {
                Ok(Ok(made)) => return Some(made),
                Ok(Err(error)) => {
                    debug!(remote = %self.flow.remote, %error, "A phone's handshake failed");
                    CloseReason::Handshake
                }
                Err(_) => CloseReason::Stalled,
            },
            () = self.closing.cancelled() => return None,
        };
        self.closed(reason);
        None
    }

    /// Logs why the TLS handshake of this phone has failed.
    pub fn log_tls_failure(&self, error: &io::Error) {
        PhoneTls::log_failure(self.flow.remote.ip(), error);
    }

    /// Reads the PROXY protocol header and uses the phone's address in it.
    pub async fn behind_proxy(mut self, mut socket: TcpStream) -> Option<(TcpStream, Phone)> {
        let proxy = self.flow.remote;
        let read =
            async { proxy_protocol::read(&mut socket).await.inspect_err(|error| complain(proxy, error)) };
        if let ConnectionSource::Phone(source) = self.handshake(read).await? {
            if !self.receiver.connections.attribute(self.connection.number, source.ip()) {
                self.closed(CloseReason::TooMany);
                return None;
            }
            self.flow.remote = source;
        }
        Some((socket, self))
    }

    /// Records the phone that a trusted reverse proxy names in the handshake of a WebSocket, to count its wrong passwords.
    pub fn note_client(&self, headers: &HeaderMap) {
        let config = self.receiver.reloaded.borrow().clone();
        let settings = &config.proxy;
        let is_proxy = |address: IpAddr| {
            let mut networks = settings.reverse_proxies.iter().chain(&settings.trusted_peers);
            networks.any(|network| network.contains(&address.to_canonical()))
        };
        let peer = self.flow.remote;
        let client = forwarded::client_address(peer, headers, &is_proxy);
        if client != peer {
            // The header seldom has a port. The port of the connection distinguishes the phones at one address.
            let client = SocketAddr::new(client.ip(), peer.port());
            self.receiver.proxy.lock().set_client(self.connection.number, Some(client));
        }
    }

    /// Returns the socket of this phone in a form that resets the connection if an outage has left it waiting.
    pub(crate) fn watch<S: AsRef<TcpStream>>(&self, socket: S) -> WatchedSocket<S> {
        let receiver = self.receiver.clone();
        let flow = self.flow;
        let should_reset = move |wait| {
            let should_reset = receiver.proxy.lock().should_reset(&flow, wait);
            debug!(remote = %flow.remote, ?wait, should_reset, "A phone is back, and TCP waits with its retransmission");
            if should_reset {
                receiver.metrics.closed(flow.transport, CloseReason::Retransmitting);
            }
            should_reset
        };
        WatchedSocket::new(socket, Box::new(should_reset))
    }

    pub fn read_timeouts(&self) -> ReadTimeouts {
        let DispatcherConfig { limits, timings, .. } = &self.receiver.config;
        ReadTimeouts::new(timings.idle, limits.message_wait, self.receiver.connections.partial_messages())
    }

    /// Handles a frame. Returns whether it was SIP.
    pub fn handle_frame(&self, frame: Frame) -> bool {
        match frame {
            Frame::Message(framed) => self.receiver.receive_from_phone(framed, &self.flow),
            Frame::KeepAlive => {
                self.receiver.receive_keep_alive(&self.flow);
                // If the queue is full there is no answer; the next message to the phone closes its connection.
                let _ = self.connection.outbox.push(PONG);
                true
            }
        }
    }

    /// Reads and writes until the connection ends. Returns the reason if this dispatcher closed it.
    pub async fn exchange(
        &self,
        reading: impl Future<Output = ReadEnd>,
        writing: impl Future,
    ) -> Option<CloseReason> {
        let listen = async {
            let reason = tokio::select! {
                end = reading => match end {
                    ReadEnd::Closed => None,
                    ReadEnd::Finished => {
                        self.settle().await;
                        None
                    }
                    ReadEnd::Refused(reason) => Some(reason),
                },
                () = self.connection.pending_responses.dismissed() => Some(CloseReason::Draining),
                () = self.closing.cancelled() => None,
            };
            // Close before the last write, so that a NOTIFY to this phone fails instead of being lost in the queue. Waiting messages are
            // still written, such as the response that explains the end.
            self.receiver.connections.close(self.connection.number);
            let _ = timeout(CLOSE_TIMEOUT, self.connection.outbox.drained()).await;
            reason
        };
        let reason = tokio::select! {
            reason = listen => reason,
            _ = writing => None,
            () = self.connection.stuck.cancelled() => Some(CloseReason::SlowReader),
        };
        self.receiver.connections.close(self.connection.number);
        if let Some(reason) = reason {
            self.closed(reason);
        }
        reason
    }

    /// Waits for pending responses after the phone has closed its side.
    async fn settle(&self) {
        self.connection.pending_responses.end();
        tokio::select! {
            _ = timeout(RESPONSE_TIMEOUT, self.connection.pending_responses.settled()) => {}
            () = self.closing.cancelled() => {}
        }
    }

    fn closed(&self, reason: CloseReason) {
        debug!(remote = %self.flow.remote, ?reason, "Closed a phone's connection");
        self.receiver.metrics.closed(self.flow.transport, reason);
    }
}

/// Logs a refused header. Connections that were closed without data, as by health checks, are not logged.
fn complain(proxy: SocketAddr, error: &HeaderError) {
    static LOGGED: LogLimit<IpAddr> = LogLimit::new();
    if let HeaderError::Refused(refusal) = error
        && LOGGED.admits(proxy.ip())
    {
        warn!(
            from = %proxy.ip(), %refusal,
            "A connection is refused: its address is in `dispatcher.proxy_protocol`, so a PROXY header (version 2) must come first. \
             Name there only load balancers that send it"
        );
    }
}

impl Drop for Phone {
    fn drop(&mut self) {
        self.receiver.connections.close(self.connection.number);
        if !self.receiver.config.peers.is_empty() {
            self.receiver.proxy.lock().set_peer(self.connection.number, None);
        }
        self.receiver.proxy.lock().handle_flow_closed(&self.flow, self.receiver.now());
        if matches!(self.flow.transport, Transport::Ws | Transport::Wss) {
            self.receiver.proxy.lock().set_client(self.connection.number, None);
        }
        self.receiver.metrics.connections(self.flow.transport).decrement(1);
    }
}
