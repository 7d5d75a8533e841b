//! `GET /v1/events`: presentities as server-sent events, resumable.
//!
//! Each event is the present state of one presentity. Intermediate states may be skipped, the last one never, and
//! missed ones are not stored. A client that reconnects with the id of the last event (`Last-Event-ID`, as browsers
//! do) receives only newer states. A slow client costs one unsent event for each followed presentity, because its
//! feed keeps only the newest state. The server disconnects a client that reads nothing. The stream ends
//! when its rights end, or when an address gets another user.

mod event_id;

use std::time::Duration;

use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use event_id::{EventId, InvalidEventId};
use futures_util::{Stream, StreamExt, stream};
use http_api::json::PresentityState;
use placement::PresentityKey;
use presence::position::Position;
use proto::v1;

use super::input::{Parameters, Shared, parameters};
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::follow::{IfUnavailable, documents};
use crate::gate::checks::{check_followed, with_plus};
use crate::service::ApiService;

/// The interval of comments, which show the client and every proxy that the stream works.
const KEEP_ALIVE: Duration = Duration::from_secs(10);
/// The range of the random reconnection time, in milliseconds, so that not all clients reconnect at once.
const RETRY_RANGE: std::ops::Range<u64> = 1_000..4_000;
/// Disables buffering in nginx and products that are built on it.
pub const UNBUFFERED: (&str, &str) = ("x-accel-buffering", "no");

/// The query of a request.
struct Wanted {
    /// Each presentity once, in order.
    presentities: Vec<PresentityKey>,
    /// The id of the last event.
    after: Option<String>,
    if_unavailable: IfUnavailable,
}

/// `GET /v1/events?presentity={uri}[&presentity={uri}...][&after={id}][&unavailable=true]`.
pub async fn follow(
    service: Shared,
    caller: Caller,
    query: Parameters<Vec<(String, String)>>,
    headers: HeaderMap,
) -> ApiResult<Response> {
    let Wanted { presentities, after, if_unavailable } = parse(query, &service)?;
    let grant = service.gate.grant(caller, presentities).await?;
    let mut seen = EventId::start(service.managers.cluster().await, &grant.users);
    match headers.get("last-event-id") {
        // Newer than `after` in the URL, which a browser repeats. An invalid id is ignored and all states are sent,
        // because a browser does not reconnect after an error.
        Some(id) => seen.resume(id.to_str().unwrap_or_default()).unwrap_or_default(),
        None => after.map_or(Ok(()), |id| seen.resume(&id))?,
    }
    let users = grant.users.clone();
    let states = documents::follow(&service, grant, seen.positions().collect(), if_unavailable).await?;
    let events = states.scan(seen, move |seen, next| {
        std::future::ready(next.ok().map(|(place, state)| match state {
            Some(state) => event(seen, place, state),
            None => unavailable_event(seen, place, &users[place]),
        }))
    });
    Ok(response(events))
}

/// Answers a program with server-sent events.
pub fn response(events: impl Stream<Item = Event> + Send + 'static) -> Response {
    let events = stream::iter([retry_event()]).chain(events).map(Ok::<_, !>);
    let keep_alive = KeepAlive::new().interval(KEEP_ALIVE).text("alive");
    ([UNBUFFERED], Sse::new(events).keep_alive(keep_alive)).into_response()
}

fn parse(query: Parameters<Vec<(String, String)>>, service: &ApiService) -> ApiResult<Wanted> {
    let pairs = parameters(query, "percent-encode the parameters as UTF-8")?;
    let mut presentities = Vec::new();
    let mut after = None;
    let mut if_unavailable = IfUnavailable::Refuse;
    for (name, value) in pairs {
        match &*name {
            "presentity" => presentities.push(service.addresses.presentity(&with_plus(&value))?),
            "after" => after = Some(value),
            "unavailable" => if_unavailable = parse_unavailable(&value)?,
            _ => {
                let hint = "there are `presentity`, as often as you like, `after` and `unavailable`";
                return Err(ApiError::bad_request(format!("there is no parameter {name:?}"), hint));
            }
        }
    }
    presentities.sort();
    presentities.dedup();
    check_followed(presentities.len())?;
    Ok(Wanted { presentities, after, if_unavailable })
}

fn parse_unavailable(value: &str) -> ApiResult<IfUnavailable> {
    match &*value.to_ascii_lowercase() {
        "true" => Ok(IfUnavailable::Report),
        "false" => Ok(IfUnavailable::Refuse),
        _ => Err(ApiError::bad_request(
            format!("{value:?} is no value of `unavailable`"),
            "write `true` or `false`",
        )),
    }
}

impl From<InvalidEventId> for ApiError {
    fn from(InvalidEventId: InvalidEventId) -> ApiError {
        let hint = "send back the id of an event of this stream, or leave it out";
        ApiError::bad_request("`after` is not the id of an event", hint)
    }
}

fn event(seen: &mut EventId, place: usize, state: v1::PresentityState) -> Event {
    seen.record(place, Position::parse(&state.position).filter(|position| *position != Position::default()));
    let event = Event::default().id(seen.to_string());
    // Serialisation of this type cannot fail.
    event.clone().json_data(PresentityState::from(state)).unwrap_or(event)
}

/// The id has no position for the user, so a client that reconnects gets the state also if the state has not changed.
fn unavailable_event(seen: &mut EventId, place: usize, user: &PresentityKey) -> Event {
    seen.forget(place);
    let data = serde_json::json!({ "presentity": user.uri() });
    Event::default().event("unavailable").id(seen.to_string()).data(data.to_string())
}

/// Sends the reconnection time at once, so that the stream begins before the first event.
fn retry_event() -> Event {
    Event::default().retry(Duration::from_millis(rand::random_range(RETRY_RANGE)))
}
