//! An HTTP server with limits, HTTP/1.1 and HTTP/2 on one port, for the API and for the health checks of every role.
//!
//! hyper is used directly (`connection`) instead of `axum::serve`, which has neither a limit on connections nor a
//! timeout for an incomplete head. TLS is deliberately absent.

pub mod base_path;
mod connection;
pub mod cors;
pub mod health;
pub mod proxies;
pub mod routing;
mod write_timeout;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{FromRequestParts, Request, State as Shared};
use axum::http::request::Parts;
use axum::http::{Extensions, HeaderValue, Version, header};
use axum::middleware::Next;
use axum::response::Response;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use placement::timeouts;
use presence::format::pidf::DEFAULT_DOCUMENT_BYTES;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::warn;

use crate::error::{ApiError, ApiResult};
use crate::metrics;

/// The time in which every request is answered, or its stream begins.
pub const REQUEST_TIME: Duration = timeouts::API_REQUEST;
/// Lists, rules, calendars and imports have a higher limit.
pub const MAX_BODY: usize = 2 * DEFAULT_DOCUMENT_BYTES;

/// Concurrent connections. Others wait in the kernel's backlog until one ends; idle connections then end early.
pub const MAX_CONNECTIONS: usize = 4096;
/// The time for requests in progress after the port was closed. Only a download, such as a backup, takes more than a few seconds.
const FINISH_TIME: Duration = Duration::from_secs(60);
/// The pause after an error of `accept` (out of file descriptors), which would otherwise repeat at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A bound port.
pub struct HttpServer {
    listener: TcpListener,
    address: SocketAddr,
}

/// The port cannot be opened.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot listen for HTTP on {address}: {reason}; set `http.listen` to a free port at an address of this machine"
)]
pub struct BindError {
    pub address: SocketAddr,
    pub kind: io::ErrorKind,
    reason: String,
}

impl HttpServer {
    pub async fn bind(address: SocketAddr) -> Result<HttpServer, BindError> {
        let bound = async {
            let listener = TcpListener::bind(address).await?;
            let address = listener.local_addr()?;
            Ok(HttpServer { listener, address })
        };
        bound.await.map_err(|error: io::Error| BindError {
            address,
            kind: error.kind(),
            reason: plainly(&error),
        })
    }

    /// Returns the listening address, with the actual port if the configured one was 0.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves until `shutdown`, then closes the port and idle connections, and waits a limited time for the others.
    pub fn serve(self, router: Router, shutdown: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(self.run(router, shutdown))
    }

    async fn run(self, router: Router, shutdown: CancellationToken) {
        let free = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        let open = TaskTracker::new();
        let start = |(stream, peer, permit): (TcpStream, ClientAddress, OwnedSemaphorePermit)| {
            let places = free.clone();
            let is_full = move || places.available_permits() == 0;
            let connection = connection::serve(stream, peer, router.clone(), is_full, shutdown.clone());
            open.spawn(async move {
                ::metrics::gauge!(metrics::CONNECTIONS).increment(1);
                connection.await;
                ::metrics::gauge!(metrics::CONNECTIONS).decrement(1);
                drop(permit);
            });
        };
        while let Some(accepted) = shutdown.run_until_cancelled(self.accept(&free)).await.flatten() {
            start(accepted);
        }
        // The kernel resets the connections that are in the backlog when the port closes.
        while let Some(accepted) = self.accept(&free).now_or_never().flatten() {
            start(accepted);
        }
        drop(self);
        open.close();
        if tokio::time::timeout(FINISH_TIME, open.wait()).await.is_err() {
            warn!(open = open.len(), "HTTP connections did not end in time and were closed");
        }
    }

    async fn accept(
        &self,
        free: &Arc<Semaphore>,
    ) -> Option<(TcpStream, ClientAddress, OwnedSemaphorePermit)> {
        let permit = free.clone().acquire_owned().await.ok()?;
        loop {
            match self.listener.accept().await {
                Ok((stream, peer)) => return Some((stream, ClientAddress(peer), permit)),
                Err(error) => {
                    warn!(%error, "Cannot accept an HTTP connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
}

/// Ends each HTTP/1.1 connection with its next response once `draining` is cancelled (RFC 9112 section 9.6). Its client then connects
/// to another process, and sends no request at the moment when this one closes idle connections.
pub async fn close_while_draining(
    Shared(draining): Shared<CancellationToken>,
    request: Request,
    next: Next,
) -> Response {
    let is_http1 = request.version() < Version::HTTP_2;
    let mut response = next.run(request).await;
    if is_http1 && draining.is_cancelled() {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

/// The client's address, an extension of every request.
#[derive(Clone, Copy, Debug)]
pub struct ClientAddress(pub SocketAddr);

impl ClientAddress {
    pub fn of(extensions: &Extensions) -> ApiResult<SocketAddr> {
        let unknown = || ApiError::busy("the address of the connection is unknown", "ask again");
        extensions.get::<ClientAddress>().map(|ClientAddress(peer)| *peer).ok_or_else(unknown)
    }
}

impl<S: Sync> FromRequestParts<S> for ClientAddress {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> ApiResult<ClientAddress> {
        ClientAddress::of(&parts.extensions).map(ClientAddress)
    }
}

fn plainly(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::AddrInUse => "the port is in use by another process".to_owned(),
        io::ErrorKind::AddrNotAvailable => "this machine has no such address".to_owned(),
        io::ErrorKind::PermissionDenied => "not permitted (ports below 1024 need a privilege)".to_owned(),
        _ => error.to_string(),
    }
}
