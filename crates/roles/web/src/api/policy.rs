//! Lists, and why a watcher sees what it sees.

use std::collections::BTreeMap;

use axum::Json;
use axum::body::Bytes;
use axum::http::StatusCode;
use facts::Fact;
use placement::PresentityKey;
use presence::format::resource_lists::{self, Entry};
use serde::Deserialize;
use utoipa::IntoParams;

use super::input::{Parameters, Presentity, Reply, Sent, Shared, body, flag, parameters};
use crate::caller::Caller;
use crate::error::ApiError;
use crate::json;

/// Other parameters are ignored, as in every release.
#[derive(Deserialize, IntoParams)]
pub struct ListQuery {
    /// Also return the display names.
    #[serde(default, deserialize_with = "flag")]
    names: bool,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct Watching {
    watcher: String,
    presentity: String,
    /// `presence` or `dialog`.
    #[serde(default)]
    #[param(default = "presence")]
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

pub async fn list(
    service: Shared,
    caller: Caller,
    Presentity(address): Presentity,
    query: Parameters<ListQuery>,
) -> Reply<json::List> {
    let ListQuery { names } = parameters(query, "there is `names=true`")?;
    let found = service.document(&caller, &address, Fact::List).await?;
    if found.document.is_empty() {
        let hint = "`PUT /v1/lists/{uri}` makes one";
        return Err(ApiError::new(StatusCode::NOT_FOUND, format!("{} is no list", address.uri()), hint));
    }
    let list = written(&address, &found.document)?;
    // Older clients refuse a field that they do not know.
    Ok(Json(if names { list } else { json::List { names: BTreeMap::new(), ..list } }))
}

pub async fn set_list(
    service: Shared,
    caller: Caller,
    Presentity(address): Presentity,
    sent: Sent,
) -> Reply<json::List> {
    let hint = r#"send {"entries": ["alice@vedette.test", "bob@vedette.test"], "names": {"bob@vedette.test": "Bob"}}"#;
    let json::List { entries, names, .. } = body(sent, hint)?;
    if entries.is_empty() {
        return Err(ApiError::bad_request(
            "the list has no entries",
            "`DELETE /v1/lists/{uri}` removes a list",
        ));
    }
    let uri = |address: &str| service.presentity(address).map(|key| key.uri());
    let uris = entries.iter().map(|entry| uri(entry)).collect::<Result<Vec<_>, _>>()?;
    let names = names.into_iter().map(|(entry, name)| Ok((uri(&entry)?, name)));
    let mut names = names.collect::<Result<BTreeMap<_, _>, ApiError>>()?;
    let entries: Vec<_> =
        uris.into_iter().map(|uri| Entry { name: names.remove(&uri).unwrap_or_default(), uri }).collect();
    if let Some(uri) = names.keys().next() {
        return Err(ApiError::bad_request(format!("{uri} has a name and is not in `entries`"), hint));
    }
    let document = facts::lists::list(&entries, address.domain());
    let is_early = document.starts_with('<') && !service.managers.has_level_3();
    let stored = match service.overwrite_document(&caller, &address, Fact::List, document.into()).await {
        // A manager of level 2 takes the XML for a wrong address.
        Err(error) if is_early && error.reason().contains("<?xml") => {
            let error = "names, and more than 1,000 entries, need level 3, and the upgrade of the cluster is not finished";
            return Err(ApiError::new(
                StatusCode::CONFLICT,
                error,
                "finish the upgrade with `vedette ctl upgrade finish`",
            ));
        }
        stored => stored?,
    };
    written(&address, &stored.document).map(Json)
}

pub async fn remove_list(
    service: Shared,
    caller: Caller,
    Presentity(address): Presentity,
) -> Result<StatusCode, ApiError> {
    service.overwrite_document(&caller, &address, Fact::List, Bytes::new()).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn written(address: &PresentityKey, document: &[u8]) -> Result<json::List, ApiError> {
    let entries = resource_lists::parse_stored(document).map_err(|bad| {
        ApiError::new(StatusCode::BAD_GATEWAY, format!("the stored list cannot be read: {bad}"), "replace it")
    })?;
    let mut list = json::List { list: address.uri(), ..json::List::default() };
    for Entry { uri, name } in entries {
        let uri = facts::lists::key(&uri, address.domain()).map_or(uri, |key| key.uri());
        list.names.extend((!name.is_empty()).then(|| (uri.clone(), name)));
        list.entries.push(uri);
    }
    Ok(list)
}
