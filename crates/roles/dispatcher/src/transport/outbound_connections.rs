//! Connections that this dispatcher opens to servers of the upstream, to PBXs and peers, and to phones.
//!
//! They are opened when there is a message to send, and stay open. They are read, written and closed like connections of phones,
//! and count among them.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use proxy::Unsent;
use proxy::local_addresses::Flow;
use proxy::upstream::servers::Target;
use sip::Transport;
use socket2::SockRef;
use tls::LogLimit;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::bind::keep_alive;
use super::connections::{Connection, Connections};
use super::phone::Phone;
use super::tcp;
use crate::receiver::Receiver;

pub struct OutboundConnections {
    /// The number of each connection, by its target and the host that its certificate must name.
    open: Mutex<BTreeMap<(Target, Option<String>), u64>>,
    connect_request: mpsc::Sender<ConnectRequest>,
}

/// A connection to open.
pub struct ConnectRequest {
    target: Target,
    host: Option<String>,
    connection: Connection,
}

/// Connections that wait to be opened; beyond that a destination counts as unreachable.
const MAX_REQUESTS: usize = 64;

impl OutboundConnections {
    /// The caller must run each [`ConnectRequest`] from the receiver.
    pub fn new() -> (OutboundConnections, mpsc::Receiver<ConnectRequest>) {
        let (connect_request, connect_requests) = mpsc::channel(MAX_REQUESTS);
        (OutboundConnections { open: Mutex::default(), connect_request }, connect_requests)
    }

    /// Sends over the open connection, or opens one first. `host`: the name in the certificate of a server that is not the upstream.
    pub fn send(
        &self,
        target: Target,
        host: Option<&str>,
        bytes: Bytes,
        connections: &Connections,
    ) -> Result<(), Unsent> {
        let (mut open, key) = (self.open.lock(), (target, host.map(str::to_owned)));
        if let Some(number) = open.get(&key) {
            match connections.send_request(*number, bytes.clone()) {
                Err(Unsent::Gone) => {}
                sent => return sent,
            }
        }
        let connection = connections.open_outbound(target.address.ip()).ok_or(Unsent::Full)?;
        let number = connection.number;
        connections.send_request(number, bytes)?;
        match self.connect_request.try_send(ConnectRequest { target, host: key.1.clone(), connection }) {
            Ok(()) => drop(open.insert(key, number)),
            Err(_) => {
                connections.close(number);
                return Err(Unsent::Full);
            }
        }
        Ok(())
    }

    /// Returns whether this was a present connection to the target.
    pub fn ended(&self, target: Target, number: u64) -> bool {
        let mut open = self.open.lock();
        let mut to_target = open.range((target, None)..).take_while(|(key, _)| key.0 == target);
        let key = to_target.find(|(_, known)| **known == number).map(|(key, _)| key.clone());
        key.is_some_and(|key| open.remove(&key).is_some())
    }
}

impl ConnectRequest {
    /// Opens the connection and runs it until it ends.
    pub async fn serve(self, receiver: Arc<Receiver>, closing: CancellationToken) {
        let ConnectRequest { target, host, connection } = self;
        let (number, outbox) = (connection.number, connection.outbox.clone());
        // Requests to this server are not counted here, so a drain must not close its connection.
        connection.pending_responses.prevent_dismissal();
        let mut reached = false;
        if let Some(listener) = receiver.local.listener_for(target.address, target.transport) {
            let (transport, remote) = (target.transport, target.address);
            let flow = Flow { transport, listener, remote, connection: number };
            let phone = Phone::new(flow, connection, receiver.clone(), closing);
            reached = match transport {
                Transport::Tls => match phone
                    .handshake(logged(target, secure(remote, host.as_deref(), &receiver)))
                    .await
                {
                    Some(stream) => {
                        // A peer may send its own SUBSCRIBEs over this connection.
                        let peer =
                            receiver.config.peers.iter().position(|peer| Some(&peer.host) == host.as_ref());
                        receiver.proxy.lock().set_peer(number, peer);
                        let (reading, writing) = stream.into_split();
                        tcp::exchange(reading, writing, &phone).await;
                        true
                    }
                    None => false,
                },
                _ => match phone.handshake(logged(target, TcpStream::connect(remote))).await {
                    Some(socket) => {
                        let _ = socket.set_nodelay(true);
                        let _ = keep_alive(&SockRef::from(&socket));
                        tcp::serve(socket, phone).await;
                        true
                    }
                    None => false,
                },
            };
        }
        receiver.connections.close(number);
        receiver.connection_ended(target, number, (!reached).then(|| outbox.unsent()));
    }
}

/// Logs why a connection cannot be opened.
async fn logged<T>(target: Target, opening: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    static LOGGED: LogLimit<SocketAddr> = LogLimit::new();
    opening.await.inspect_err(|error| {
if LOGGED.admits(target.address) {
warn!(to = %target.address, transport = %target.transport, %error, "A connection cannot be opened");
}
})
}

async fn secure(remote: SocketAddr, host: Option<&str>, receiver: &Receiver) -> io::Result<tls::Stream> {
    let socket = TcpStream::connect(remote).await?;
    let _ = keep_alive(&SockRef::from(&socket));
    let upstream = receiver.proxy.lock().upstream_at(remote);
    let peer = receiver.config.peers.iter().find(|peer| Some(&*peer.host) == host);
    match (
        host,
        upstream.map(|position| &receiver.upstreams[position]),
        peer.map(|peer| &peer.client).or(receiver.config.pbx_tls.as_ref()),
    ) {
        (Some(host), _, Some(tls)) => tls.open(socket, host, tls::Protocol::Sip).await,
        (None, Some(upstream), _) => upstream.secure(socket).await,
        _ => Err(io::Error::other("no CA is trusted; set `dispatcher.upstream_ca`")),
    }
}
