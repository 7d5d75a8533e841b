//! Everything that is stored about one person, as one JSON document: for an administrator, and for that person.
//!
//! The document has no hash and no secret. The history has any length, so it is the last field and is streamed.

use std::sync::Arc;

use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use document_kinds::DocumentKind;
use futures_util::future::try_join_all;
use futures_util::{StreamExt, stream};
use http_api::json;
use http_api::names::JSON;
use placement::PresentityKey;
use prost::Message;
use proto::v1::{self, PassKind};
use serde_json::Value;

use super::WARNING;
use super::history::earlier_changes;
use super::input::{Segments, Shared};
use super::people::UNKNOWN_ADDRESS;
use crate::clients::caller::Caller;
use crate::clients::throttle::RequestKind;
use crate::error::{ApiError, ApiResult};
use crate::features::credentials::among;
use crate::features::people::record;
use crate::gate::of_domain;
use crate::managers::clock;
use crate::service::ApiService;

pub async fn export(service: Shared, caller: Caller, Segments(address): Segments) -> ApiResult<Response> {
    let address = service.addresses.person_address(&caller, &address)?;
    let export = export_person(&service, &caller, &address).await?;
    let warning =
        service.people.is_unknown_address(&caller, &address).await.then_some([(WARNING, UNKNOWN_ADDRESS)]);
    Ok((warning, export).into_response())
}

/// Returns the export of a person as a download, and records that in the audit log.
pub async fn export_person(
    service: &Arc<ApiService>,
    caller: &Caller,
    address: &PresentityKey,
) -> ApiResult<Response> {
    let details = service.people.get(caller, address).await?;
    let main =
        record(&details).map_or_else(|| address.clone(), |person| PresentityKey::restored(&person.address));
    if service.readers.resolve(RequestKind::Read, &main).await?.main != main {
        let error = reasons::other_account(&main.uri());
        return Err(ApiError::conflict(error, "the state at that address is no longer this person's"));
    }
    let credentials = |kind| {
        service.credentials.credentials(v1::FindPassesRequest {
            rights: Some(of_domain(main.domain())),
            ..among(kind, main.as_str())
        })
    };
    let documents = DocumentKind::all()
        .filter(|kind| kind.is_public())
        .map(|kind| exported_document(service, caller, &main, kind));
    let (state, sources, documents, sessions, tokens, (latest, next)) = tokio::try_join!(
        service.statuses.get(caller, &main, true),
        service.statuses.sources(caller, &main),
        try_join_all(documents.collect::<Vec<_>>()),
        credentials(PassKind::Session),
        credentials(PassKind::Token),
        earlier_changes(service, caller, &main, None),
    )?;
    let has_left = record(&details).is_some_and(|person| person.is_missing);
    if has_left && PresentityKey::of(&state.presentity).is_some_and(|owner| owner != main) {
        let error = format!("{main} is an alias of another account by now, whose data the export would have");
        return Err(ApiError::conflict(error, "take the address from that account until the export is made"));
    }
    service.audit.note(caller, "person exported", main.as_str(), main.domain()).await?;
    let export = json::PersonExport {
        address: main.to_string(),
        exported: format!("{:.3}", clock::now().date()),
        person: details.person.map(|person| json::Person { tenant: details.tenant, ..person.into() }),
        state: state.into(),
        sources: sources.sources.into_iter().map(Into::into).collect(),
        documents: documents.into_iter().flatten().collect(),
        messages: details
            .messages
            .into_iter()
            .filter_map(|kept| v1::KeptMessage::decode(kept).ok())
            .map(Into::into)
            .collect(),
        phones: details.phones.into_iter().map(Into::into).collect(),
        sessions: sessions.into_iter().map(Into::into).collect(),
        tokens: tokens.into_iter().map(Into::into).collect(),
        history: Vec::new(),
    };
    let head = serde_json::to_string(&export).expect("all keys are texts");
    let head = head.strip_suffix("]}").expect("the last field is a list").to_owned();
    let service = service.clone();
    let caller = caller.clone();
    let earlier = stream::try_unfold(next, move |before| {
        let service = service.clone();
        let caller = caller.clone();
        let main = main.clone();
        async move {
            match before {
                Some(before) => earlier_changes(&service, &caller, &main, Some(before)).await.map(Some),
                None => Ok(None),
            }
        }
    });
    let document = super::with_last_list(head, stream::iter([Ok(latest)]).chain(earlier));
    let headers =
        [(header::CONTENT_TYPE, JSON), (header::CONTENT_DISPOSITION, "attachment; filename=\"person.json\"")];
    Ok((headers, Body::from_stream(document)).into_response())
}

async fn exported_document(
    service: &ApiService,
    caller: &Caller,
    owner: &PresentityKey,
    kind: DocumentKind,
) -> ApiResult<Option<(&'static str, Value)>> {
    let stored = service.documents.get(caller, owner, kind).await?.document;
    let mut document =
        serde_json::from_slice(&stored).unwrap_or_else(|_| Value::from(String::from_utf8_lossy(&stored)));
    if let Some(url) = document.get_mut("url").filter(|_| kind == DocumentKind::Calendar) {
        *url = server_of(url.as_str().unwrap_or_default()).into();
    }
    Ok((!stored.is_empty()).then_some((kind.name(), document)))
}

/// Returns a URL without its user, path and query, each of which can be the key to a calendar.
fn server_of(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return String::new() };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    format!("{scheme}://{}/", authority.rsplit('@').next().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_server_of_a_calendar_is_exported() {
        assert_eq!(
            server_of("https://anna:s3cret@cal.example:8443/private-1/a@b.ics?key=2"),
            "https://cal.example:8443/"
        );
        assert_eq!(server_of("https://cal.example?key=2"), "https://cal.example/");
        assert_eq!(server_of("s3cret"), "");
    }
}
