//! Presentities with their watchers and sources, and feature codes.

use axum::Json;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use http_api::json;
use http_api::query::{PresenceQuery, SourcesQuery};
use presence::compositor::SourceOrigin;
use presence::status::Status;
use proto::v1;

use super::input::{
    JsonReply, Parameters, PresentityPath, Segments, Sent, Shared, accounts, body, parameters,
};
use crate::clients::caller::{Caller, Door};
use crate::error::{ApiError, ApiResult};
use crate::gate::checks::lifetime;

const PIDF: &str = "application/pidf+xml";

pub async fn presence(
    service: Shared,
    caller: Caller,
    PresentityPath(presentity): PresentityPath,
    query: Parameters<PresenceQuery>,
    headers: HeaderMap,
) -> ApiResult<Response> {
    let PresenceQuery { consistent } = parameters(query, "there is `consistent=true` and nothing else")?;
    let found = service.statuses.get(&caller, &presentity, consistent).await?;
    if wants_document(&headers) {
        return Ok(([(header::CONTENT_TYPE, PIDF)], found.document).into_response());
    }
    Ok(Json(json::PresentityState::from(found)).into_response())
}

pub async fn watchers(
    service: Shared,
    caller: Caller,
    PresentityPath(presentity): PresentityPath,
) -> JsonReply<json::Watchers> {
    let v1::WatchersResponse { watchers, followers } =
        service.statuses.watchers(&caller, &presentity).await?;
    Ok(Json(json::Watchers {
        presentity: presentity.uri(),
        watchers: watchers.into_iter().map(Into::into).collect(),
        followers: followers.into_iter().map(Into::into).collect(),
    }))
}

pub async fn phones(
    service: Shared,
    caller: Caller,
    PresentityPath(user): PresentityPath,
) -> JsonReply<json::UserPhones> {
    let found = service.statuses.subscriptions(&caller, &user).await?;
    Ok(Json(json::UserPhones::new(user.uri(), found)))
}

pub async fn sources(
    service: Shared,
    caller: Caller,
    PresentityPath(presentity): PresentityPath,
    query: Parameters<SourcesQuery>,
) -> JsonReply<json::Sources> {
    let SourcesQuery { consistent } = parameters(query, "there is `consistent=true`")?;
    let sources = service.statuses.read_sources(&caller, &presentity, consistent).await?.sources;
    let sources = sources.into_iter().map(Into::into).collect();
    Ok(Json(json::Sources { presentity: presentity.uri(), sources }))
}

pub async fn set_source(
    service: Shared,
    caller: Caller,
    Segments((uri, source)): Segments<(String, String)>,
    sent: Sent<json::SetSource>,
) -> JsonReply<json::SourceChanged> {
    let presentity = service.addresses.presentity(&uri)?;
    let hint = r#"send {"status": "away", "note": "Lunch", "expires": 3600, "contacts": [{"uri": "tel:+4930123456", "priority": 0.8}]}; a status, contacts or a note are needed"#;
    let set = body(sent, hint)?;
    let expires = lifetime(set.expires)?;
    let request = v1::PublishRequest {
        source: source.clone(),
        status: set.status,
        note: set.note,
        expires,
        contacts: set.contacts.into_iter().map(contact).collect::<Result<_, _>>()?,
        mailbox: set.mailbox.map(|json::Mailbox { new, old }| v1::Mailbox { new, old }),
        ..v1::PublishRequest::default()
    };
    // A shared mailbox needs no account.
    let is_of_user = request.mailbox.is_none();
    let choice =
        Status::parse(&request.status).filter(|_| SourceOrigin::of_source(&source) == SourceOrigin::Person);
    let done = service.statuses.publish(&caller, &presentity, request).await?;
    let users = Vec::from_iter(is_of_user.then(|| presentity.clone()));
    let mut warning = accounts::warning(&service, presentity.domain(), users).await;
    // Programs set statuses too often for a question to all managers.
    if warning.is_empty() && choice == Some(Status::DoNotDisturb) && caller.door == Door::Ctl {
        warning = super::calls::ignored(&service, &presentity).await.unwrap_or_default();
    }
    let mut status = String::new();
    if choice == Some(Status::Available) {
        // The change is stored, also if this read fails.
        status = service.statuses.get(&caller, &presentity, true).await.unwrap_or_default().status;
    }
    Ok(Json(json::SourceChanged {
        presentity: presentity.uri(),
        source,
        position: done.position,
        expires: Some(expires).filter(|expires| *expires > 0),
        status,
        warning: warning.to_string(),
    }))
}

pub async fn remove_source(
    service: Shared,
    caller: Caller,
    Segments((uri, source)): Segments<(String, String)>,
) -> JsonReply<json::SourceChanged> {
    let presentity = service.addresses.presentity(&uri)?;
    let done = service.statuses.remove(&caller, &presentity, &source).await?;
    Ok(Json(json::SourceChanged {
        presentity: presentity.uri(),
        source,
        position: done.position,
        ..Default::default()
    }))
}

pub async fn dial(
    service: Shared,
    caller: Caller,
    Segments(code): Segments,
    sent: Sent<json::FeatureCode>,
) -> JsonReply<json::Dialled> {
    let hint = r#"send {"account": "alice@vedette.test", "digit": "5"} to /v1/feature-codes/%2A48, with a "note" for a custom status"#;
    let json::FeatureCode { account, digit, note } = body(sent, hint)?;
    let account = service.addresses.presentity(&account)?;
    let request = v1::DialRequest { account: account.uri(), code, digit, note };
    let done = service.statuses.dial(&caller, &account, request).await?;
    Ok(Json(json::Dialled { account: account.uri(), status: done.status, position: done.position }))
}

fn contact(contact: json::Contact) -> ApiResult<v1::Contact> {
    let hint = "0 is the lowest and 1 the highest";
    let priority = contact
        .thousandths()
        .ok_or_else(|| ApiError::bad_request(format!("{} is not a priority", contact.priority), hint))?;
    Ok(v1::Contact { uri: contact.uri, priority })
}

fn wants_document(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    accepted.flat_map(|value| value.split(',')).any(|range| {
        let media_type = range.split(';').next().unwrap_or_default();
        media_type.trim().eq_ignore_ascii_case(PIDF)
    })
}
