//! Opens a connection to an upstream, a PBX or a peer, and serves it like that of a phone.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use proxy::ServerAddress;
use proxy::local_addresses::Flow;
use sip::Transport;
use socket2::SockRef;
use tls::LogLimit;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use crate::receiver::Receiver;
use crate::tasks::phone::Phone;
use crate::tasks::tcp::{self, OpenedBy};
use crate::transport::bind::keep_alive;
use crate::transport::outbound_connections::ConnectRequest;
use crate::transport::retransmission;
use crate::virtual_addresses::may_be_virtual;

/// The time to connect from the address of a listener. It allows for one lost SYN.
const FROM_LISTENER: Duration = Duration::from_secs(2);

/// Opens the connection and runs it until it ends.
pub async fn serve(request: ConnectRequest, receiver: Arc<Receiver>, closing: CancellationToken) {
    let ConnectRequest { target, host, connection } = request;
    let number = connection.number;
    let outbox = connection.outbox.clone();
    // Requests to this server are not counted here, so a drain must not close its connection.
    connection.pending_responses.prevent_dismissal();
    let mut reached = false;
    if let Some(listener) = receiver.local.listener_for(target.address, target.transport) {
        let transport = target.transport;
        let remote = target.address;
        let bound = receiver.config.listeners[listener].endpoint.bind;
        let flow = Flow { transport, listener, remote, connection: number };
        let phone = Phone::new(flow, connection, receiver.clone(), closing);
        reached = open_and_exchange(&phone, bound, host.as_deref()).await.is_some();
    }
    receiver.connections.close(number);
    receiver.connection_ended(target, number, (!reached).then(|| outbox.unsent()));
}

/// Returns when the connection has ended; `None` if it could not be opened.
async fn open_and_exchange(phone: &Phone, bound: SocketAddr, host: Option<&str>) -> Option<()> {
    let Phone { flow, receiver, .. } = phone;
    let target = ServerAddress { transport: flow.transport, address: flow.remote };
    if flow.transport == Transport::Tls {
        let stream = phone.handshake(logged(target, secure(bound, flow.remote, host, receiver))).await?;
        warn_of_plain_requests(flow, receiver);
        // A peer may send its own SUBSCRIBEs over this connection.
        let peer = receiver.config.peers.iter().position(|peer| Some(&*peer.host) == host);
        receiver.proxy.lock().set_peer(flow.connection, peer);
        let (reading, writing) = stream.into_split();
        tcp::exchange(reading, writing, phone, OpenedBy::Dispatcher).await;
    } else {
        let socket = phone.handshake(logged(target, connect(bound, flow.remote))).await?;
        let _ = socket.set_nodelay(true);
        let _ = keep_alive(&SockRef::from(&socket));
        retransmission::limit_pause(&socket, receiver.config.timings.retransmission);
        let (reading, writing) = socket.into_split();
        tcp::exchange(reading, writing, phone, OpenedBy::Dispatcher).await;
    }
    Some(())
}

/// Connects from the address to which the listener is `bound`, because Via and Contact name that address: OpenSIPS sends its requests
/// only over a connection from there. If the server cannot be reached from that address, the system chooses the source.
async fn connect(bound: SocketAddr, remote: SocketAddr) -> io::Result<TcpStream> {
    // A connection from a virtual address would hang after the address has moved.
    if !bound.ip().is_unspecified() && !may_be_virtual(&bound) {
        let from_listener = async {
            let socket = if bound.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
            socket.bind(SocketAddr::new(bound.ip(), 0))?;
            timeout(FROM_LISTENER, socket.connect(remote)).await?
        };
        match from_listener.await {
            Ok(stream) => return Ok(stream),
            Err(error) => debug!(%bound, %remote, %error, "Cannot connect from the address of the listener"),
        }
    }
    TcpStream::connect(remote).await
}

/// Logs why a connection cannot be opened.
async fn logged<T>(target: ServerAddress, opening: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    static LOGGED: LogLimit<SocketAddr> = LogLimit::new();
    opening.await.inspect_err(|error| {
        if LOGGED.admits(target.address) {
            warn!(to = %target.address, transport = %target.transport, %error, "A connection cannot be opened");
        }
    })
}

/// Warns if a server that is reached over TLS is given the address of a listener without TLS.
fn warn_of_plain_requests(flow: &Flow, receiver: &Receiver) {
    static LOGGED: LogLimit<SocketAddr> = LogLimit::new();
    if !receiver.local.speaks(flow.listener, Transport::Tls) && LOGGED.admits(flow.remote) {
        warn!(
            server = %flow.remote,
            "A server is reached over TLS, but may send its NOTIFYs and calls, which name callers, over plain TCP: add a listener with \
             transport = \"tls\" to `dispatcher.listeners`"
        );
    }
}

/// `host` is the name of a PBX or a peer; `None` for an upstream.
async fn secure(
    bound: SocketAddr,
    remote: SocketAddr,
    host: Option<&str>,
    receiver: &Receiver,
) -> io::Result<tls::Stream> {
    let socket = connect(bound, remote).await?;
    let _ = keep_alive(&SockRef::from(&socket));
    retransmission::limit_pause(&socket, receiver.config.timings.retransmission);
    if let Some(peer) = receiver.config.peers.iter().find(|peer| Some(&*peer.host) == host) {
        return peer.client.open(socket, &peer.host, tls::Protocol::Sip).await;
    }
    // A PBX that is also an upstream has one CA and gets one client certificate, for calls and for subscriptions.
    let positions = receiver.proxy.lock().upstreams_with(remote);
    let upstream = positions
        .into_iter()
        .filter_map(|position| receiver.upstreams.get(position))
        .find(|upstream| upstream.config.tls.is_some() && host.is_none_or(|host| host == upstream.name()));
    // A handshake that stalls is dropped without a result, so each counts as failed until it succeeds.
    receiver.proxy.lock().record_handshake(remote, true, receiver.now());
    let stream = match (upstream, host.zip(receiver.config.pbx_tls.as_ref())) {
        (Some(upstream), _) => upstream.secure(socket).await?,
        (None, Some((host, tls))) => tls.open(socket, host, tls::Protocol::Sip).await?,
        (None, None) => return Err(io::Error::other("no CA is trusted; set `dispatcher.upstream_ca`")),
    };
    receiver.proxy.lock().record_handshake(remote, false, receiver.now());
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_connection_comes_from_the_address_of_the_listener_if_that_reaches_the_server() {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();

        for (bound, source) in [("127.0.0.2:5060", "127.0.0.2"), ("[::1]:5060", "127.0.0.1")] {
            let stream = connect(bound.parse().unwrap(), server.local_addr().unwrap()).await.unwrap();

            assert_eq!(stream.local_addr().unwrap().ip().to_string(), source);
        }
    }
}
