//! An HTTP server with limits, HTTP/1.1 and HTTP/2 on one port, for the API and for the health checks of every role.
//!
//! hyper is used directly (`connection`) instead of `axum::serve`, which has neither a limit on connections nor a
//! timeout for an incomplete head. TLS is deliberately absent.

mod connection;
mod write_timeout;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::FromRequestParts;
use axum::http::Extensions;
use axum::http::request::Parts;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::warn;

use crate::error::ApiError;
use crate::metrics;

/// Concurrent connections. Others wait in the kernel's backlog until one ends; idle connections then end early.
pub const MAX_CONNECTIONS: usize = 4096;
/// The time for requests in progress after a shutdown began.
const DRAIN_TIME: Duration = Duration::from_secs(6);
/// The pause after an error of `accept` (out of file descriptors), which would otherwise repeat at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A bound port.
pub struct Server {
    listener: TcpListener,
    address: SocketAddr,
}

/// The port cannot be opened.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen for HTTP on {address}: {reason}")]
pub struct BindError {
    pub address: SocketAddr,
    reason: String,
}

impl Server {
    pub async fn bind(address: SocketAddr) -> Result<Server, BindError> {
        let bound = async {
            let listener = TcpListener::bind(address).await?;
            let address = listener.local_addr()?;
            Ok(Server { listener, address })
        };
        bound.await.map_err(|error: io::Error| BindError { address, reason: plainly(&error) })
    }

    /// Returns the listening address, with the actual port if the configured one was 0.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves until `shutdown`, then closes idle connections and waits a limited time for the others.
    pub async fn serve(self, router: Router, shutdown: CancellationToken) {
        let free = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        let open = TaskTracker::new();
        while let Some((stream, peer, permit)) = self.accept(&free, &shutdown).await {
            let places = free.clone();
            let is_full = move || places.available_permits() == 0;
            let connection = connection::serve(stream, peer, router.clone(), is_full, shutdown.clone());
            open.spawn(async move {
                ::metrics::gauge!(metrics::CONNECTIONS).increment(1);
                connection.await;
                ::metrics::gauge!(metrics::CONNECTIONS).decrement(1);
                drop(permit);
            });
        }
        open.close();
        if tokio::time::timeout(DRAIN_TIME, open.wait()).await.is_err() {
            warn!(open = open.len(), "HTTP connections did not end in time and were closed");
        }
    }

    async fn accept(
        &self,
        free: &Arc<Semaphore>,
        shutdown: &CancellationToken,
    ) -> Option<(TcpStream, Peer, OwnedSemaphorePermit)> {
        shutdown
            .run_until_cancelled(async {
                let permit = free.clone().acquire_owned().await.ok()?;
                loop {
                    match self.listener.accept().await {
                        Ok((stream, peer)) => return Some((stream, Peer(peer), permit)),
                        Err(error) => {
                            warn!(%error, "Cannot accept an HTTP connection");
                            tokio::time::sleep(ACCEPT_PAUSE).await;
                        }
                    }
                }
            })
            .await?
    }
}

/// The client's address, an extension of every request.
#[derive(Clone, Copy, Debug)]
pub struct Peer(pub SocketAddr);

impl Peer {
    pub fn of(extensions: &Extensions) -> Result<SocketAddr, ApiError> {
        let unknown = || ApiError::busy("the address of the connection is unknown", "ask again");
        extensions.get::<Peer>().map(|Peer(peer)| *peer).ok_or_else(unknown)
    }
}

impl<S: Sync> FromRequestParts<S> for Peer {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Peer, ApiError> {
        Peer::of(&parts.extensions).map(Peer)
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
