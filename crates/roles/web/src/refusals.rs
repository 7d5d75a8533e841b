//! Logs refused requests, so that an operator sees why a client does not work.
//!
//! Paths contain names, and the parameters of `call_state` a password, so only the documented path template is
//! logged. At `info` the first refusal of each client, path and status in 30 s is logged; at `debug` every one, with
//! its reason.

use std::net::{IpAddr, SocketAddr};

use axum::http::Method;
use axum::response::Response;
use tls::LogLimit;
use tonic::Status;
use tracing::{Level, debug, enabled, info};

/// By client, path or gRPC method, and status.
static LOGGED: LogLimit<(Option<IpAddr>, &'static str, String)> = LogLimit::new();

/// The documented path of a response, as its extension.
#[derive(Clone, Copy)]
pub struct Route(pub &'static str);

/// The reason of a refusal, as an extension of the response.
#[derive(Clone)]
pub struct Why(pub String);

pub fn http(method: &Method, client: Option<SocketAddr>, response: &Response) {
    let status = response.status();
    if !status.is_client_error() && !status.is_server_error() {
        return;
    }
    let path = response.extensions().get::<Route>().map_or("unknown", |Route(path)| path);
    let why = response.extensions().get::<Why>().map_or("", |Why(why)| why);
    let status = status.as_u16();
    if enabled!(Level::DEBUG) {
        debug!(%method, path, status, why, client = client.map(tracing::field::display), "Refused an HTTP request");
    } else if LOGGED.admits((client.map(|client| client.ip()), path, status.to_string())) {
        info!(%method, path, status, client = client.map(tracing::field::display), "Refused an HTTP request");
    }
}

pub fn grpc(method: &'static str, client: Option<SocketAddr>, refusal: &Status) {
    let (code, why) = (refusal.code(), refusal.message());
    if enabled!(Level::DEBUG) {
        debug!(method, ?code, why, client = client.map(tracing::field::display), "Refused a gRPC call");
    } else if LOGGED.admits((client.map(|client| client.ip()), method, format!("{code:?}"))) {
        info!(method, ?code, client = client.map(tracing::field::display), "Refused a gRPC call");
    }
}
