//! Lists, and why a watcher sees what it sees.

use std::collections::BTreeMap;

use axum::Json;
use axum::body::Bytes;
use axum::http::StatusCode;
use document_kinds::DocumentKind;
use http_api::json;
use http_api::query::{ExplainQuery, ListQuery, SetListQuery};
use notation::{BadInput, Doubt, Party, quoted};
use placement::PresentityKey;
use presence::format::resource_lists::{self, MAX_ENTRIES, ResourceEntry};
use reasons::Reason;

use super::input::{JsonReply, Parameters, PresentityPath, Sent, Shared, accounts, body, parameters};
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::features::conditions::{Conditional, Tagged, TaggedReply, revision};
use crate::gate::checks::with_plus;
use crate::service::ApiService;
use crate::tenant_health;

/// The stored list that has the parking slots of a domain.
pub const PARKING: &str = "parking";

pub async fn explain(
    service: Shared,
    caller: Caller,
    query: Parameters<ExplainQuery>,
) -> JsonReply<json::Explanation> {
    let hint = "ask for /v1/explain?watcher=bob@vedette.test&presentity=alice@vedette.test";
    let ExplainQuery { watcher, presentity, event } = parameters(query, hint)?;
    let watcher = service.addresses.presentity(&with_plus(&watcher))?;
    let presentity = service.addresses.presentity(&with_plus(&presentity))?;
    let found = service.statuses.explain(&caller, &watcher, &presentity, &event).await?;
    let sources = service.statuses.sources(&caller, &presentity).await?.sources;
    let tenant_findings = tenant_health::of_users(&service, &caller, [&watcher, &presentity]).await;
    Ok(Json(json::Explanation {
        tenant_findings,
        watcher: watcher.uri(),
        presentity: presentity.uri(),
        decided_by: found.decided_by.into(),
        rules: found.rules,
        handling: found.handling.into(),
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
    PresentityPath(address): PresentityPath,
    query: Parameters<ListQuery>,
) -> TaggedReply<json::List> {
    let ListQuery { names } = parameters(query, "there is `names=true`")?;
    let found = service.documents.get(&caller, &address, DocumentKind::List).await?;
    if found.document.is_empty() {
        let hint = "`PUT /v1/lists/{uri}` makes one";
        return Err(ApiError::not_found(format!("{} is no list", address.uri()), hint));
    }
    let list = written(&address, &found.document)?;
    // Older clients refuse a field that they do not know.
    let list = if names { list } else { json::List { names: BTreeMap::new(), ..list } };
    Ok(Tagged(list, revision(&found)))
}

pub async fn set_list(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    PresentityPath(address): PresentityPath,
    query: Parameters<SetListQuery>,
    sent: Sent<json::List>,
) -> TaggedReply<json::List> {
    let SetListQuery { warning } = parameters(query, "there is `warning=true`")?;
    let hint = r#"send {"entries": ["alice@vedette.test", "bob@vedette.test"], "names": {"bob@vedette.test": "Bob"}}"#;
    let json::List { entries, names, .. } = body(sent, hint)?;
    let (mut entries, doubts) = read_entries(&entries, address.domain())?;
    if entries.is_empty() {
        return Err(ApiError::bad_request(
            "the list has no entries",
            "`DELETE /v1/lists/{uri}` removes a list",
        ));
    }
    let mut named = BTreeMap::new();
    for (text, name) in names {
        let [entry] = &read_entries(std::slice::from_ref(&text), address.domain())?.0[..] else {
            return Err(ApiError::bad_request(
                format!("{} in `names` is not one address", quoted(&text)),
                hint,
            ));
        };
        named.insert(entry.uri.clone(), name);
    }
    for entry in &mut entries {
        entry.name = named.remove(&entry.uri).unwrap_or_else(|| std::mem::take(&mut entry.name));
    }
    if let Some(uri) = named.keys().next() {
        return Err(ApiError::bad_request(format!("{uri} has a name and is not in `entries`"), hint));
    }
    // Parking slots have no accounts.
    let has_accounts = address.user() != PARKING;
    if has_accounts && !doubts.is_empty() {
        service.documents.check_writer(&caller, &address).await?;
        accounts::settle_entries(&service, address.domain(), doubts).await?;
    }
    let document = document_kinds::lists::list(&entries, address.domain());
    let stored = service
        .documents
        .overwrite(&caller, &address, DocumentKind::List, document.into(), &condition)
        .await?;
    let list = written(&address, &stored.document)?;
    // Older clients refuse a field that they do not know.
    let warning = if warning { list_warning(&service, &address, &list).await } else { Reason::default() };
    Ok(Tagged(json::List { warning: warning.to_string(), ..list }, revision(&stored)))
}

/// Returns the warning about the entries of a stored list that are no accounts; empty if there is none.
pub async fn list_warning(service: &ApiService, address: &PresentityKey, list: &json::List) -> Reason {
    if address.user() == PARKING {
        return Reason::default();
    }
    let entries: Vec<_> = list.entries.iter().filter_map(|uri| PresentityKey::read(uri).ok()).collect();
    accounts::entries_warning(service, address.domain(), entries).await
}

pub async fn remove_list(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    PresentityPath(address): PresentityPath,
) -> ApiResult<StatusCode> {
    service.documents.overwrite(&caller, &address, DocumentKind::List, Bytes::new(), &condition).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the entries, and those of them that may be no users.
pub fn read_entries(texts: &[String], domain: &str) -> ApiResult<(Vec<ResourceEntry>, Vec<Doubt>)> {
    let (mut entries, mut doubts) = (Vec::new(), Vec::new());
    for text in texts {
        for listed in notation::parties(text)? {
            let users = listed.users(domain)?;
            // The head of a column, or the name of a person, would be an entry that never has a state.
            let unknown_name = || {
                let remedy = reasons::write_future_account(&users[0].uri());
                let refusal = BadInput::new(listed.text, reasons::no_account_name(), remedy);
                Doubt { user: users[0].clone(), refusal, is_likely: false }
            };
            doubts.extend(
                listed.doubt(domain).or_else(|| matches!(listed.party, Party::Name(_)).then(unknown_name)),
            );
            entries.extend(
                users.iter().map(|user| ResourceEntry { uri: user.uri(), name: listed.name.to_owned() }),
            );
            // Ranges make many entries of a short text. The managers name the exact count of a list that is less long.
            if entries.len() > 2 * MAX_ENTRIES {
                let error = reasons::list_too_long(&MAX_ENTRIES);
                return Err(ApiError::bad_request(error, reasons::several_lists()));
            }
        }
    }
    Ok((entries, doubts))
}

fn written(address: &PresentityKey, document: &[u8]) -> ApiResult<json::List> {
    let entries = resource_lists::parse_stored(document)
        .map_err(|bad| ApiError::bad_gateway(reasons::stored_list_unread(&bad), "replace it"))?;
    let mut list = json::List { list: address.uri(), ..json::List::default() };
    for ResourceEntry { uri, name } in entries {
        let uri = document_kinds::lists::key(&uri, address.domain()).map_or(uri, |key| key.uri());
        list.names.extend((!name.is_empty()).then(|| (uri.clone(), name)));
        list.entries.push(uri);
    }
    Ok(list)
}
