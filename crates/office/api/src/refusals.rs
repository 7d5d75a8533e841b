//! Gives every refused request a code and an id, and logs it, so that an operator sees why a client does not work.
//!
//! Paths contain names, and the parameters of `call_state` a password, so only the documented path template is
//! logged. At `info` the first refusal of each client, path and status in 30 s is logged; at `debug` every one, with
//! its reason.

use std::net::{IpAddr, SocketAddr};

use axum::extract::Request;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use http_api::names::{ERROR_CODE, REQUEST_ID};
use tls::LogLimit;
use tonic::{Code, Status};
use tracing::{Level, debug, enabled, info};

use crate::error::{ApiError, Why};
use crate::server::ClientAddress;

/// By client, path or gRPC method, and status.
static LOGGED: LogLimit<(Option<IpAddr>, &'static str, String)> = LogLimit::new();

/// The documented path of a response, as its extension.
#[derive(Clone, Copy)]
pub struct RouteLabel(pub &'static str);

impl RouteLabel {
    pub const UNKNOWN: RouteLabel = RouteLabel("unknown");
}

/// Logs the errors of HTTP. Labels the errors that are no [`ApiError`]: those of XCAP, of pages, and of the libraries.
pub async fn record(request: Request, next: Next) -> Response {
    let method = request.method().clone();
    let client = ClientAddress::of(request.extensions()).ok();
    let mut response = next.run(request).await;
    let status = response.status();
    let has_labels = response.headers().contains_key(REQUEST_ID);
    if status.is_client_error() || status.is_server_error() {
        if !has_labels {
            response.headers_mut().extend(ApiError::new(status, "", "").labels());
        }
        http(&method, client, &response);
    } else if !has_labels
        && let Some(mut refusal) = Status::from_header_map(response.headers())
        && refusal.code() != Code::Ok
    {
        // tonic refuses a message above the limit with this code.
        let error = match refusal.code() {
            Code::OutOfRange => ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, "", ""),
            _ => ApiError::from(refusal.clone()),
        };
        response.headers_mut().extend(error.labels());
        refusal.metadata_mut().as_mut().extend(error.labels());
        grpc(RouteLabel::UNKNOWN.0, client, &refusal);
    }
    response
}

pub fn grpc(method: &'static str, client: Option<SocketAddr>, refusal: &Status) {
    let code = refusal.code();
    let request_id = label(refusal.metadata().as_ref(), REQUEST_ID);
    let source = client.map(|client| client.ip());
    let client = client.map(tracing::field::display);
    if enabled!(Level::DEBUG) {
        debug!(method, ?code, why = refusal.message(), client, request_id, "Refused a gRPC call");
    } else if LOGGED.admits((source, method, format!("{code:?}"))) {
        info!(method, ?code, client, request_id, "Refused a gRPC call");
    }
}

fn http(method: &Method, client: Option<SocketAddr>, response: &Response) {
    let route = response.extensions().get::<RouteLabel>().copied();
    // Challenges and absent documents are part of the normal work of XCAP clients.
    let is_notable = route.is_some() || response.status().is_server_error();
    let RouteLabel(path) = route.unwrap_or(RouteLabel::UNKNOWN);
    let status = response.status().as_u16();
    let code = label(response.headers(), ERROR_CODE);
    let request_id = label(response.headers(), REQUEST_ID);
    let source = client.map(|client| client.ip());
    let client = client.map(tracing::field::display);
    if enabled!(Level::DEBUG) {
        let why = response.extensions().get::<Why>().map_or("", |Why(why)| why);
        debug!(%method, path, status, why, client, code, request_id, "Refused an HTTP request");
    } else if is_notable && LOGGED.admits((source, path, status.to_string())) {
        info!(%method, path, status, client, code, request_id, "Refused an HTTP request");
    }
}

fn label<'h>(headers: &'h HeaderMap, name: &str) -> &'h str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
