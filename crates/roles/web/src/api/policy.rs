//! Rules, lists, and why a watcher sees what it sees.

use axum::Json;
use axum::body::Bytes;
use axum::http::StatusCode;
use placement::PresentityKey;
use serde::Deserialize;

use super::input::{Parameters, Presentity, Reply, Sent, Shared, body, parameters};
use crate::caller::Caller;
use crate::error::ApiError;
use crate::json;

/// The name of the document; see `Presence.GetDocument`.
const LIST: &str = "list";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Watching {
    watcher: String,
    presentity: String,
    #[serde(default)]
    event: String,
}

pub async fn explain(
    service: Shared,
    caller: Caller,
    query: Parameters<Watching>,
) -> Reply<json::Explanation> {
    let hint = "ask for /v1/explain?watcher=bob@vedette.test&presentity=alice@vedette.test";
    let Watching { watcher, presentity, event } = parameters(query, hint)?;
    let (watcher, presentity) = (service.presentity(&watcher)?, service.presentity(&presentity)?);
    let found = service.explain(&caller, &watcher, &presentity, &event).await?;
    let sources = service.sources(&caller, &presentity).await?.sources;
    Ok(Json(json::Explanation {
        watcher: watcher.uri(),
        presentity: presentity.uri(),
        decided_by: found.decided_by,
        rules: found.rules,
        handling: found.handling,
        status: found.status,
        position: found.position,
        subscriptions: found.subscriptions.into_iter().map(Into::into).collect(),
        sources: sources.into_iter().map(Into::into).collect(),
        document: String::from_utf8_lossy(&found.document).into_owned(),
    }))
}

pub async fn list(service: Shared, caller: Caller, Presentity(address): Presentity) -> Reply<json::List> {
    let found = service.document(&caller, &address, LIST).await?;
    if found.document.is_empty() {
        let hint = "`PUT /v1/lists/{uri}` makes one";
        return Err(ApiError::new(StatusCode::NOT_FOUND, format!("{} is no list", address.uri()), hint));
    }
    Ok(Json(written(&address, &found.document)))
}

pub async fn set_list(
    service: Shared,
    caller: Caller,
    Presentity(address): Presentity,
    sent: Sent,
) -> Reply<json::List> {
    let hint = r#"send {"entries": ["alice@vedette.test", "bob@vedette.test"]}"#;
    let json::List { entries, .. } = body(sent, hint)?;
    let keys = entries.iter().map(|entry| service.presentity(entry));
    let keys = keys.collect::<Result<Vec<_>, _>>()?;
    if keys.is_empty() {
        return Err(ApiError::bad_request(
            "the list has no entries",
            "`DELETE /v1/lists/{uri}` removes a list",
        ));
    }
    let entries = keys.iter().map(PresentityKey::as_str).collect::<Vec<_>>().join(" ");
    let stored = service.overwrite_document(&caller, &address, LIST, entries.into()).await?;
    Ok(Json(written(&address, &stored.document)))
}

pub async fn remove_list(
    service: Shared,
    caller: Caller,
    Presentity(address): Presentity,
) -> Result<StatusCode, ApiError> {
    service.overwrite_document(&caller, &address, LIST, Bytes::new()).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn written(address: &PresentityKey, document: &[u8]) -> json::List {
    let entries = String::from_utf8_lossy(document);
    let entries = entries.split_whitespace().map(|entry| PresentityKey::restored(entry).uri()).collect();
    json::List { list: address.uri(), entries }
}
