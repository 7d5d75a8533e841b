//! Opens connections, for gRPC and for other clients that take a connector.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpStream, ToSocketAddrs};
use tonic::codegen::http::Uri;
use tonic::transport::Endpoint;
use tower_service::Service;

use crate::advertised::first_of;
use crate::dial::dial;
use crate::{ExternalTls, InternalTls, Protocol, Stream};

/// Opens connections to the host and port of a URI.
#[derive(Clone)]
pub struct StreamConnector {
    to: To,
    /// See [`StreamConnector::with_keep_alive`].
    keep_alive_timeout: Option<Duration>,
    /// See [`StreamConnector::at`].
    address: Option<SocketAddr>,
}

#[derive(Clone)]
enum To {
    /// The configuration decides on TLS, not the scheme.
    Roles(InternalTls),
    /// `https` is TLS, `http` is not.
    Others(Arc<ExternalTls>, Protocol),
}

impl InternalTls {
    /// Returns a connector for gRPC. The `Endpoint` has the scheme http, with TLS too.
    pub fn connector(&self) -> StreamConnector {
        StreamConnector { to: To::Roles(self.clone()), keep_alive_timeout: None, address: None }
    }
}

impl ExternalTls {
    /// Returns a connector for an `Endpoint` of tonic or an HTTP client. The scheme of the URI decides between TLS
    /// (https) and plain TCP (http).
    pub fn connector(self: &Arc<Self>, protocol: Protocol) -> StreamConnector {
        StreamConnector { to: To::Others(self.clone(), protocol), keep_alive_timeout: None, address: None }
    }
}

impl StreamConnector {
    /// Closes connections, idle ones too, whose peer has not answered TCP for `keep_alive_timeout` (at least 3 s). HTTP/2 pings cannot
    /// do that: gRPC servers close connections with more than one ping in five minutes.
    pub fn with_keep_alive(self, keep_alive_timeout: Duration) -> StreamConnector {
        StreamConnector { keep_alive_timeout: Some(keep_alive_timeout), ..self }
    }

    /// Connects to `address` instead of the URI's host. The certificate must still be valid for the host.
    pub fn at(self, address: SocketAddr) -> StreamConnector {
        StreamConnector { address: Some(address), ..self }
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
        self.open_over(dial(address, self.keep_alive_timeout).await?, host, secure).await
    }

    async fn open_over(&self, socket: TcpStream, host: &str, secure: bool) -> io::Result<Stream> {
        match &self.to {
            To::Roles(internal_tls) => {
                internal_tls.open(socket, host, Protocol::Grpc, self.keep_alive_timeout).await
            }
            To::Others(outside, protocol) if secure => outside.open(socket, host, *protocol).await,
            To::Others(..) => {
                let _ = socket.set_nodelay(true);
                Ok(Stream::plain(socket))
            }
        }
    }
}

impl Service<Uri> for StreamConnector {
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
