//! The two steps of a client: the TCP connection, and the TLS handshake.

use std::io;
use std::time::Duration;

use metrics::counter;
use rustls::pki_types::ServerName;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpStream, ToSocketAddrs};
use tokio_rustls::TlsConnector;

use crate::Stream;
use crate::metrics::HANDSHAKES;
use crate::reason::{Reason, report_failure};

/// Opens a TCP connection. `keep_alive_timeout`: see [`crate::StreamConnector::with_keep_alive`].
pub async fn dial(
    address: impl ToSocketAddrs,
    keep_alive_timeout: Option<Duration>,
) -> io::Result<TcpStream> {
    let socket = TcpStream::connect(address).await?;
    if let Some(keep_alive_timeout) = keep_alive_timeout {
        keep_alive(&socket, keep_alive_timeout)?;
    }
    Ok(socket)
}

/// Sends probes after a third of `keep_alive_timeout` without traffic, and again after each further third.
fn keep_alive(socket: &TcpStream, keep_alive_timeout: Duration) -> io::Result<()> {
    let socket = SockRef::from(socket);
    let probes = TcpKeepalive::new()
        .with_time(keep_alive_timeout / 3)
        .with_interval(keep_alive_timeout / 3)
        .with_retries(2);
    socket.set_tcp_keepalive(&probes)?;
    // Without this, unacknowledged data is retransmitted for a quarter of an hour, and no probes are sent.
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(keep_alive_timeout))?;
    Ok(())
}

pub fn name_of(host: &str) -> io::Result<ServerName<'static>> {
    ServerName::try_from(host.to_owned()).map_err(|_| {
        io::Error::new(io::ErrorKind::InvalidInput, format!("{host:?} is not the name of a host"))
    })
}

/// Why a handshake failed.
pub enum Failed {
    Network(io::Error),
    /// The peer does not support TLS, or refuses it.
    Tls(Reason),
}

/// Performs the handshake and logs a failure. The caller limits the duration.
pub async fn handshake(
    connector: &TlsConnector,
    socket: TcpStream,
    name: ServerName<'static>,
) -> io::Result<Stream> {
    let dialled = socket.peer_addr().map_or_else(|_| "unknown".to_owned(), |address| address.to_string());
    try_handshake(connector, socket, name).await.map_err(|failed| match failed {
        Failed::Network(error) => error,
        Failed::Tls(reason) => {
            report_failure(&dialled, &reason);
            reason.into()
        }
    })
}

/// As [`handshake`], without a log line.
pub async fn try_handshake(
    connector: &TlsConnector,
    socket: TcpStream,
    name: ServerName<'static>,
) -> Result<Stream, Failed> {
    match connector.connect(name, socket).await {
        Ok(stream) => {
            counter!(HANDSHAKES, "side" => "client").increment(1);
            Ok(Stream::tls(stream.into()))
        }
        Err(error) => {
            let left =
                || Reason::new("left", "it closed the connection in the handshake: does it support TLS?");
            let closed = matches!(
                error.kind(),
                io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe
            );
            let reason = Reason::of(&error).or_else(|| closed.then(left));
            Err(reason.map_or(Failed::Network(error), Failed::Tls))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_peer_that_leaves_tcp_unanswered_is_noticed_by_the_kernel() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();

        keep_alive(&socket, Duration::from_secs(9)).unwrap();

        let socket = SockRef::from(&socket);
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), Duration::from_secs(3));
        #[cfg(target_os = "linux")]
        assert_eq!(socket.tcp_user_timeout().unwrap(), Some(Duration::from_secs(9)));
    }
}
