//! Health checks and metrics, which every process offers to orchestrators and monitoring systems.
//!
//! `/healthz` succeeds as long as the process runs its tasks: a process that waits for others must not be restarted.
//! `/readyz` tells whether requests should be sent here, and if not, the reason. `grpc.health.v1.Health` gives the same
//! result to gRPC probes and load balancers.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use crate::server::routing::get;
use crate::server::{MAX_BODY, MAX_CONNECTIONS};

/// Returns the reason why the process should get no requests now. Called by every probe, so it must not block.
/// `Ok` may have a warning about a problem that does not affect readiness.
pub type Ready = Arc<dyn Fn() -> Result<Option<String>, String> + Send + Sync>;

/// Renders all metrics in the Prometheus text format.
pub type RenderMetrics = Arc<dyn Fn() -> String + Send + Sync>;

/// The paths of [`router`].
pub const PATHS: [&str; 3] = ["/healthz", "/readyz", "/metrics"];

const GRPC_PATH: &str = "/grpc.health.v1.Health/{*method}";
/// The interval at which a `Watch` checks the readiness.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);
/// Concurrent calls of `Watch`. A client needs one for each connection.
const MAX_WATCHES: usize = MAX_CONNECTIONS;

/// `services`: the names of the other gRPC services on this port. Streams end at `closing`.
pub fn router(
    ready: Ready,
    metrics: RenderMetrics,
    services: &'static [&'static str],
    closing: CancellationToken,
) -> Router {
    let watches = Arc::new(Semaphore::new(MAX_WATCHES));
    let grpc = GrpcHealth { ready: ready.clone(), services, watches, closing };
    let [health, readiness_of, metrics_of] = PATHS;
    Router::new()
        .route_service(GRPC_PATH, HealthServer::new(grpc).max_decoding_message_size(MAX_BODY))
        .route(health, get(async || "alive\n"))
        .route(readiness_of, get(async move || readiness(&ready)))
        .route(
            metrics_of,
            get(async move || {
                // The page has series for each PBX, and phones would wait while the main thread writes them.
                let page = runtime::in_pool(async move { metrics() }).await;
                ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], page)
            }),
        )
}

fn readiness(ready: &Ready) -> Response {
    match ready() {
        Ok(None) => "ready\n".into_response(),
        Ok(Some(warning)) => format!("ready\n{warning}\n").into_response(),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {reason}\n")).into_response(),
    }
}

#[derive(Clone)]
struct GrpcHealth {
    ready: Ready,
    services: &'static [&'static str],
    watches: Arc<Semaphore>,
    closing: CancellationToken,
}

impl GrpcHealth {
    /// The empty name stands for the whole process.
    fn status(&self, service: &str) -> ServingStatus {
        if !service.is_empty() && !self.services.contains(&service) {
            ServingStatus::ServiceUnknown
        } else if (self.ready)().is_ok() {
            ServingStatus::Serving
        } else {
            ServingStatus::NotServing
        }
    }
}

#[tonic::async_trait]
impl Health for GrpcHealth {
    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<tonic::Response<HealthCheckResponse>, Status> {
        match self.status(&request.get_ref().service) {
            ServingStatus::ServiceUnknown => {
                Err(Status::not_found("this port has no such service; leave `service` empty"))
            }
            status => Ok(tonic::Response::new(HealthCheckResponse { status: status.into() })),
        }
    }

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<tonic::Response<Self::WatchStream>, Status> {
        let permit = self.watches.clone().try_acquire_owned().map_err(|_| {
            crate::metrics::refused("health_watches");
            Status::resource_exhausted(format!("{MAX_WATCHES} clients watch the health; use `Check`"))
        })?;
        let watch = (self.clone(), request.into_inner().service, permit);
        let changes = stream::unfold((watch, None), async |(watch, sent)| {
            let (health, service, _) = &watch;
            loop {
                let status = health.status(service);
                if sent != Some(status) {
                    return Some((Ok(HealthCheckResponse { status: status.into() }), (watch, Some(status))));
                }
                tokio::time::sleep(WATCH_INTERVAL).await;
            }
        });
        let stops = stream::iter([Err(Status::unavailable("this process stops"))]);
        Ok(tonic::Response::new(
            changes.take_until(self.closing.clone().cancelled_owned()).chain(stops).boxed(),
        ))
    }
}
