//! Opens connections, for gRPC and for other clients that take a connector.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hyper_util::rt::TokioIo;
use metrics::counter;
use rustls::pki_types::ServerName;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpStream, ToSocketAddrs};
use tokio_rustls::TlsConnector;
use tonic::codegen::http::Uri;
use tonic::transport::Endpoint;
use tower_service::Service;

use crate::advertised::first_of;
use crate::metrics::HANDSHAKES;
use crate::reason::{Reason, report_failure};
use crate::{ExternalTls, InternalTls, Protocol, Stream};

/// Opens connections to the host and port of a URI.
#[derive(Clone)]
pub struct Connector {
    to: To,
    /// See [`Connector::with_keep_alive`].
    silence: Option<Duration>,
    /// See [`Connector::at`].
    address: Option<SocketAddr>,
}

#[derive(Clone)]
enum To {
    /// The configuration decides on TLS, not the scheme.
    Roles(InternalTls),
    /// `https` is TLS, `http` is not.
    Others(Arc<ExternalTls>, Protocol),
}

impl Connector {
    pub(crate) fn to_roles(internal_tls: InternalTls) -> Connector {
        Connector { to: To::Roles(internal_tls), silence: None, address: None }
    }

    pub(crate) fn to_others(outside: Arc<ExternalTls>, protocol: Protocol) -> Connector {
        Connector { to: To::Others(outside, protocol), silence: None, address: None }
    }

    /// Closes connections, idle ones too, whose peer has not answered TCP for `silence` (at least 3 s). HTTP/2 pings cannot
    /// do that: gRPC servers close connections with more than one ping in five minutes.
    pub fn with_keep_alive(self, silence: Duration) -> Connector {
        Connector { silence: Some(silence), ..self }
    }

    /// Connects to `address` instead of the URI's host. The certificate must still be valid for the host.
    pub fn at(self, address: SocketAddr) -> Connector {
        Connector { address: Some(address), ..self }
    }

    /// Opens a connection and closes it, to check that the server is reachable and trusted.
    pub async fn reach(self, uri: Uri) -> io::Result<()> {
        self.connect(uri).await.map(drop)
    }

    pub async fn connect(self, uri: Uri) -> io::Result<Stream> {
        let (host, secure) = server_of(&uri);
        let port = uri.port_u16().unwrap_or(if secure { 443 } else { 80 });
        if let Some(address) = self.address {
            return self.open(address, host, secure).await;
        }
        let by_name = self.open((host, port), host, secure);
        match self.advertised(&uri) {
            Some(address) => first_of(self.open(address, host, secure), by_name).await,
            None => by_name.await,
        }
    }

    /// As [`Self::connect`], over a connection that leads to the server already, such as a tunnel through a proxy.
    pub async fn connect_over(&self, socket: TcpStream, uri: &Uri) -> io::Result<Stream> {
        let (host, secure) = server_of(uri);
        self.open_over(socket, host, secure).await
    }

    fn advertised(&self, uri: &Uri) -> Option<String> {
        match &self.to {
            To::Roles(internal_tls) => internal_tls.advertised().of(uri.authority()?.as_str()),
            To::Others(..) => None,
        }
    }

    /// Connects to `address`; with TLS the certificate must be valid for `host`.
    async fn open(&self, address: impl ToSocketAddrs, host: &str, secure: bool) -> io::Result<Stream> {
        self.open_over(dial(address, self.silence).await?, host, secure).await
    }

    async fn open_over(&self, socket: TcpStream, host: &str, secure: bool) -> io::Result<Stream> {
        match &self.to {
            To::Roles(internal_tls) => internal_tls.open(socket, host, Protocol::Grpc, self.silence).await,
            To::Others(outside, protocol) if secure => outside.open(socket, host, *protocol).await,
            To::Others(..) => {
                let _ = socket.set_nodelay(true);
                Ok(Stream::plain(socket))
            }
        }
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Stream>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<TokioIo<Stream>>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move { connector.connect(uri).await.map(TokioIo::new) })
    }
}

/// Returns the host without brackets, and whether the scheme is `https`.
fn server_of(uri: &Uri) -> (&str, bool) {
    let host = uri.host().unwrap_or_default();
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    (host, uri.scheme_str() == Some("https"))
}

/// Parses the URL of a gRPC server. Returns `None` unless it has the scheme http or https, in lower case, and a host.
pub fn grpc_endpoint(url: &str) -> Option<Endpoint> {
    let is_http = url.starts_with("http://") || url.starts_with("https://");
    let endpoint = Endpoint::from_shared(url.to_owned()).ok()?;
    (is_http && endpoint.uri().host().is_some()).then_some(endpoint)
}

/// Opens a TCP connection. `silence`: see [`Connector::with_keep_alive`].
pub async fn dial(address: impl ToSocketAddrs, silence: Option<Duration>) -> io::Result<TcpStream> {
    let socket = TcpStream::connect(address).await?;
    if let Some(silence) = silence {
        keep_alive(&socket, silence)?;
    }
    Ok(socket)
}

/// Sends probes after a third of `silence` without traffic, and again after each further third.
fn keep_alive(socket: &TcpStream, silence: Duration) -> io::Result<()> {
    let socket = SockRef::from(socket);
    let probes = TcpKeepalive::new().with_time(silence / 3).with_interval(silence / 3).with_retries(2);
    socket.set_tcp_keepalive(&probes)?;
    // Without this, unacknowledged data is retransmitted for a quarter of an hour, and no probes are sent.
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(silence))?;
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
