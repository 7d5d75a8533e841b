//! The routes of the HTTP API.
//!
//! `service` checks rights and limits; this module parses paths, parameters and bodies. Every request is answered
//! within [`REQUEST_TIME`], for an event stream its begin; no body is longer than [`MAX_BODY`]. No response may be
//! cached. URLs are not logged, because they contain names, and for `call_state` a password.

mod calendars;
mod call_state;
pub(crate) mod calls;
mod cluster;
mod connectors;
mod csv;
mod history;
mod input;
mod policy;
mod presence;
pub mod rules;

use std::sync::Arc;
use std::time::Duration;

use ::presence::format::pidf::DEFAULT_DOCUMENT_BYTES;
use axum::extract::{DefaultBodyLimit, Request};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn, map_response};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post, put};
use axum::{Extension, Router};

use crate::error::ApiError;
use crate::refusals::Route;
use crate::server::Peer;
use crate::service::Service;
use crate::{events, metrics, openapi, refusals};
pub use call_state::CallState;

pub const REQUEST_TIME: Duration = Duration::from_secs(5);
/// A list of 1,000 addresses fits; the limit of its stored document is lower.
pub const MAX_BODY: usize = 2 * DEFAULT_DOCUMENT_BYTES;

const INDEX: &str = "\
Vedette, a SIP presence server. This port answers programs:

  GET    /v1/presence/{uri}                  the present state (Accept: application/pidf+xml for the document);
                                             ?consistent=true: includes every earlier change
  GET    /v1/watchers/{uri}                  the watchers of a presentity
  GET    /v1/presence/{uri}/sources          its sources: programs and phones, with their status
  GET    /v1/history/{uri}                   its past changes with their sources; ?format=json|csv|ndjson &since= &to= &limit=
  DELETE /v1/history/{uri}                   delete them
  GET    /v1/history                         the past changes of everybody as a table; ?domain= &from= &to= &format=csv|ndjson
  GET    /v1/events?presentity={uri}         changes, live (server-sent events); several presentities, resumable
  PUT    /v1/presence/{uri}/sources/{id}     set one source: {\"status\": \"away\", \"note\": \"Lunch\", \"expires\": 3600}
  DELETE /v1/presence/{uri}/sources/{id}     remove it
  POST   /v1/feature-codes/{code}            a feature code: {\"account\": \"alice@vedette.test\", \"digit\": \"5\"}
  GET    /call_state.htm                     ?domain&user&password&number: in a call; without a number: the call has ended
  GET    /v1/explain?watcher=&presentity=    why a watcher sees what it sees
  GET    /xcap-root/...                      rules and lists for XCAP clients (RFC 4825), with the phone's password
  GET    /v1/rules/{uri}                     who may see what of a presentity, or of the users of a domain
  PUT    /v1/rules/{uri}/{id}                set a rule: {\"watchers\": [\"bob@vedette.test\"], \"handling\": \"allow\"}; DELETE removes it
  GET    /v1/lists/{uri}                     a list to which phones subscribe under its address; PUT {\"entries\": [...]}, DELETE
  GET    /v1/call-rules/{uri}                what happens to a user's calls; PUT {\"forward\": {\"default\": {\"busy\": \"201\"}}}, DELETE
  GET    /v1/call-decision?called=&caller=   what happens to a call now, for PBXs that ask
  PUT    /v1/calendars/{uri}                 meetings set a user's status: an iCalendar file, or {\"url\": \"https://...\"}; GET, DELETE
  GET    /v1/connectors                      connectors report states to other systems: webhooks, Microsoft Teams, others
  PUT    /v1/connectors/{name}               set one: {\"kind\": \"webhook\", \"url\": \"https://...\", \"secret\": \"whsec_...\"}; GET, DELETE
  GET    /v1/status                          members, groups, leaders, log positions
  GET    /v1/members                         the members and their roles
  PUT    /v1/members/{name}                  resume a member that is drained or leaving, or allow a removed one to join
  POST   /v1/members/{name}/drain            drain a member: it votes, but leads no group and serves no subscription
  DELETE /v1/members/{name}                  remove a member from the cluster
  GET    /v1/upgrade                         the progress of an upgrade of the managers
  POST   /v1/upgrade/finish                  finish it: after that no manager can return to the older release
  GET    /v1/backup                          a backup of the cluster, for `vedette restore`; needs the operator's token
  GET    /v1/openapi.json                    this API for programs (OpenAPI 3.1)
  GET    /healthz  /readyz  /metrics         for orchestrators and Prometheus

Pages for people: /me (own status), /wall (a wallboard), /operator.

The same over gRPC, on this port: vedette.v1.Presence and vedette.v1.CallPolicy (proto/vedette/v1).

A {uri} is an address such as sip:alice@vedette.test, or alice@vedette.test for short. Writing needs the header
`Authorization: Bearer TOKEN`; so does reading, unless the server is configured otherwise.
";

/// Every route of the API, by its path.
pub fn routes(call_state: CallState) -> Vec<(&'static str, MethodRouter<Arc<Service>>)> {
    vec![
        ("/", get(async || INDEX)),
        ("/v1/openapi.json", get(openapi::document)),
        ("/v1/status", get(cluster::status)),
        ("/v1/members", get(cluster::members)),
        ("/v1/members/{name}", put(cluster::add_member).delete(cluster::remove_member)),
        ("/v1/members/{name}/drain", post(cluster::drain_member)),
        ("/v1/upgrade", get(cluster::upgrade)),
        ("/v1/upgrade/finish", post(cluster::finish_upgrade)),
        ("/v1/backup", get(cluster::backup)),
        ("/v1/presence/{uri}", get(presence::presence)),
        ("/v1/watchers/{uri}", get(presence::watchers)),
        ("/v1/history", get(history::export)),
        ("/v1/history/{uri}", get(history::history).delete(history::delete)),
        ("/v1/presence/{uri}/sources", get(presence::sources)),
        ("/v1/presence/{uri}/sources/{id}", put(presence::set_source).delete(presence::remove_source)),
        ("/v1/feature-codes/{code}", post(presence::dial)),
        ("/v1/events", get(events::follow)),
        ("/v1/explain", get(policy::explain)),
        ("/v1/rules/{uri}", get(rules::rules)),
        ("/v1/rules/{uri}/{id}", put(rules::set_rule).delete(rules::remove_rule)),
        ("/v1/lists/{uri}", get(policy::list).put(policy::set_list).delete(policy::remove_list)),
        ("/v1/call-rules/{uri}", get(calls::rules).put(calls::set_rules).delete(calls::remove_rules)),
        ("/v1/call-decision", get(calls::decide)),
        ("/v1/calendars/{uri}", calendar_routes()),
        ("/v1/connectors", get(connectors::connectors)),
        ("/v1/connectors/{name}", connector_routes()),
        ("/call_state.htm", call_state.route()),
    ]
}

fn connector_routes() -> MethodRouter<Arc<Service>> {
    get(connectors::connector).put(connectors::set_connector).delete(connectors::remove_connector)
}

/// A calendar is larger than other bodies.
fn calendar_routes() -> MethodRouter<Arc<Service>> {
    get(calendars::calendar)
        .put(calendars::set_calendar)
        .delete(calendars::remove_calendar)
        .layer(DefaultBodyLimit::max(calendar::MAX_BYTES))
}

/// Returns the API with its limits.
pub fn router(service: Arc<Service>, call_state: CallState) -> Router {
    let all = routes(call_state).into_iter().fold(Router::new(), |router, (path, methods)| {
        // For the log, which must not contain the requested path.
        let named = map_response(async move |response: Response| (Extension(Route(path)), response));
        router.route(path, methods.layer(named))
    });
    all.layer(from_fn(in_time))
        .fallback(no_such_path)
        .method_not_allowed_fallback(no_such_method)
        .layer(DefaultBodyLimit::max(MAX_BODY))
        .layer(from_fn(counted))
        .with_state(service)
}

async fn no_such_path() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, "there is nothing at this path", "`GET /` lists the paths")
}

async fn no_such_method() -> ApiError {
    let hint = "`GET /` lists the paths with their methods";
    ApiError::new(StatusCode::METHOD_NOT_ALLOWED, "this path has no such method", hint)
}

pub async fn in_time(request: Request, next: Next) -> Response {
    match tokio::time::timeout(REQUEST_TIME, next.run(request)).await {
        Ok(response) => response,
        Err(_) => ApiError::timed_out().into_response(),
    }
}

pub async fn counted(request: Request, next: Next) -> Response {
    let (method, client) = (request.method().clone(), Peer::of(request.extensions()).ok());
    let mut response = next.run(request).await;
    refusals::http(&method, client, &response);
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    ::metrics::counter!(metrics::RESPONSES, "code" => response.status().as_str().to_owned()).increment(1);
    response
}
