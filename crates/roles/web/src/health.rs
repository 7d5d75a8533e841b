//! Health checks and metrics, which every process offers to orchestrators and monitoring systems.
//!
//! `/healthz` succeeds as long as the process runs its tasks: a process that waits for others must not be restarted.
//! `/readyz` tells whether requests should be sent here, and if not, the reason.

use std::sync::Arc;

use axum::Router;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;

/// Returns the reason why the process should get no requests now. Called by every probe, so it must not block.
/// `Ok` may have a warning about a problem that does not affect readiness.
pub type Ready = Arc<dyn Fn() -> Result<Option<String>, String> + Send + Sync>;

/// Renders all metrics in the Prometheus text format.
pub type Metrics = Arc<dyn Fn() -> String + Send + Sync>;

/// The paths of [`router`].
pub const PATHS: [&str; 3] = ["/healthz", "/readyz", "/metrics"];

pub fn router(ready: Ready, metrics: Metrics) -> Router {
    let [health, readiness_of, metrics_of] = PATHS;
    Router::new()
        .route(health, get(async || "alive\n"))
        .route(readiness_of, get(async move || readiness(&ready)))
        .route(
            metrics_of,
            get(async move || ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], metrics())),
        )
}

fn readiness(ready: &Ready) -> Response {
    match ready() {
        Ok(None) => "ready\n".into_response(),
        Ok(Some(warning)) => format!("ready\n{warning}\n").into_response(),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {reason}\n")).into_response(),
    }
}
