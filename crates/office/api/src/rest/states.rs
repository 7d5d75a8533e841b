//! The statuses of many people, in one answer or as server-sent events.

use axum::Json;
use axum::response::Response;
use axum::response::sse::Event;
use futures_util::{StreamExt, stream};
use http_api::json;

use super::input::{JsonReply, Parameters, Sent, Shared, body, parameters};
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::follow::states;
use crate::gate::checks::with_plus;
use crate::rest::events;

type Pairs = Parameters<Vec<(String, String)>>;

pub async fn read(service: Shared, caller: Caller, query: Pairs) -> JsonReply<json::SeenStates> {
    Ok(Json(states::read(&service, &caller, &in_query(query)?).await?.into()))
}

pub async fn read_many(
    service: Shared,
    caller: Caller,
    sent: Sent<json::WantedPeople>,
) -> JsonReply<json::SeenStates> {
    Ok(Json(states::read(&service, &caller, &in_body(sent)?).await?.into()))
}

pub async fn follow(service: Shared, caller: Caller, query: Pairs) -> ApiResult<Response> {
    event_stream(service, caller, in_query(query)?).await
}

pub async fn follow_many(
    service: Shared,
    caller: Caller,
    sent: Sent<json::WantedPeople>,
) -> ApiResult<Response> {
    event_stream(service, caller, in_body(sent)?).await
}

async fn event_stream(service: Shared, caller: Caller, of: Vec<String>) -> ApiResult<Response> {
    let messages = states::follow(service.0, caller, &of).await?;
    let events = stream::unfold(Some(messages), async |messages| {
        let mut messages = messages?;
        let (event, rest) = match messages.next().await? {
            Ok(states) => (Event::default().json_data(json::SeenStates::from(states)), Some(messages)),
            Err(reason) => (Event::default().event("end").json_data(reason.refusal()), None),
        };
        // Serialisation of these types cannot fail.
        Some((event.ok()?, rest))
    });
    Ok(events::response(events))
}

fn in_query(query: Pairs) -> ApiResult<Vec<String>> {
    let hint = "there is `of`, as often as you like, and nothing else";
    let texts = parameters(query, hint)?.into_iter().map(|(name, text)| match &*name {
        "of" => Ok(with_plus(&text).into_owned()),
        _ => Err(ApiError::bad_request(format!("there is no parameter {name:?}"), hint)),
    });
    texts.collect()
}

fn in_body(sent: Sent<json::WantedPeople>) -> ApiResult<Vec<String>> {
    let wanted = body(sent, r#"send {"of": ["alice@example.com", "201..220", "Sales"]}"#)?;
    Ok(wanted.of)
}
