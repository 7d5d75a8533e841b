//! The routes of the HTTP API.
//!
//! `gate` checks rights and limits; this module parses paths, parameters and bodies. Every request is answered
//! within [`REQUEST_TIME`], for an event stream its begin; no body is longer than [`MAX_BODY`]. No response may be
//! cached. URLs are not logged, because they contain names, and for `call_state` a password.

mod binding;
mod calendar_uploads;
pub mod calendars;
mod call_state;
pub mod calls;
mod cluster;
mod connectors;
pub mod credentials;
pub mod csv;
mod description;
pub mod events;
pub mod history;
mod imports;
pub mod input;
mod pbxs;
mod people;
pub mod person_export;
pub mod policy;
mod presence;
mod routes;
pub mod rules;
mod states;
mod support;
pub mod tenants;
mod uploads;

use std::sync::Arc;

use axum::extract::{DefaultBodyLimit, Request};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn, map_response};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use http_api::json::ErrorCode;
use http_api::{RoutePace, names};
use serde::Serialize;
use tonic::Status;

use self::binding::BoundRoute;
use crate::config::CallState;
use crate::error::ApiError;
use crate::refusals::RouteLabel;
use crate::server::{MAX_BODY, REQUEST_TIME};
use crate::service::ApiService;
use crate::{grpc, metrics};

/// Has the warning of an answer whose format has no place for it.
pub const WARNING: HeaderName = HeaderName::from_static(names::WARNING);

/// Returns the API with its limits.
pub fn router(service: Arc<ApiService>, call_state: CallState, calendar_bytes: usize) -> Router {
    let mut router = Router::new();
    for BoundRoute { route, mut handler } in routes::all() {
        if let Some(bytes) = route.max_body {
            handler = handler.layer(DefaultBodyLimit::max(bytes));
        }
        if route.is_write() && !route.has_query() {
            handler = handler.route_layer(from_fn(without_query));
        }
        if route.pace != RoutePace::Upload {
            handler = handler.layer(from_fn(in_time));
        }
        // For the log, which must not contain the requested path.
        let path = route.path;
        let named = map_response(async move |response: Response| (Extension(RouteLabel(path)), response));
        router = router.route(path, handler.layer(named));
    }
    router
        .layer(Extension(call_state))
        .layer(Extension(calendar_uploads::CalendarUploads::new(calendar_bytes)))
        .layer(Extension(uploads::Uploads::new(&imports::FILES, crate::features::imports::MAX_IMPORT_BYTES)))
        .fallback(no_such_path)
        .method_not_allowed_fallback(no_such_method)
        .layer(DefaultBodyLimit::max(MAX_BODY))
        .layer(from_fn(counted))
        .with_state(service)
}

/// Refuses parameters, because a write that ignored them would change more than the client meant.
async fn without_query(request: Request, next: Next) -> Response {
    let query = request.uri().query().unwrap_or_default();
    let Some(name) = form_urlencoded::parse(query.as_bytes()).next().map(|(name, _)| name.into_owned())
    else {
        return next.run(request).await;
    };
    let hint = "this route takes no parameters: leave it out, or write it in the body; nothing was changed";
    ApiError::bad_request(format!("there is no parameter {name:?}"), hint).into_response()
}

async fn no_such_path(headers: HeaderMap) -> Response {
    if grpc::is_call(&headers) {
        let known = grpc::SERVICES.join(" and ");
        return Status::unimplemented(format!("this port has no such service; it has {known}")).into_http();
    }
    ApiError::not_found("there is nothing at this path", "`GET /` lists the paths")
        .with_code(ErrorCode::UnknownRoute)
        .into_response()
}

async fn no_such_method(headers: HeaderMap) -> ApiError {
    let hint = if headers.contains_key(header::ACCESS_CONTROL_REQUEST_METHOD) {
        "scripts in a browser may call the API only from the sites in the setting `http.cors_origins`"
    } else {
        "`GET /` lists the paths with their methods"
    };
    ApiError::new(StatusCode::METHOD_NOT_ALLOWED, "this path has no such method", hint)
}

pub async fn in_time(request: Request, next: Next) -> Response {
    let is_grpc = grpc::is_call(request.headers());
    match tokio::time::timeout(REQUEST_TIME, next.run(request)).await {
        Ok(response) => response,
        Err(_) if is_grpc => Status::from(ApiError::timed_out()).into_http(),
        Err(_) => ApiError::timed_out().into_response(),
    }
}

pub async fn counted(request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    response.extensions_mut().get_or_insert(RouteLabel::UNKNOWN);
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    ::metrics::counter!(metrics::RESPONSES, "code" => response.status().as_str().to_owned()).increment(1);
    response
}

/// Returns the header of a warning; `None` for an empty text.
fn warning(text: &str) -> Option<[(HeaderName, HeaderValue); 1]> {
    HeaderValue::try_from(text).ok().filter(|text| !text.is_empty()).map(|text| [(WARNING, text)])
}

/// Streams an object whose last field is a list of any length. `head` is the text up to the `[` of that list.
fn with_last_list<T: Serialize, E>(
    head: String,
    pieces: impl Stream<Item = Result<impl IntoIterator<Item = T>, E>>,
) -> impl Stream<Item = Result<String, E>> {
    let mut separator = "\n";
    let items = pieces.map_ok(move |piece| {
        let items = piece.into_iter().filter_map(|item| serde_json::to_string(&item).ok());
        items.map(|item| std::mem::replace(&mut separator, ",\n").to_owned() + &item).collect()
    });
    stream::iter([Ok(head)]).chain(items).chain(stream::iter([Ok("]}\n".to_owned())]))
}
