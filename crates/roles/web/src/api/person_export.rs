//! Everything that is stored about one person, as one JSON document: for an administrator, and for that person.
//!
//! The document has no hash and no secret. The history has any length, so it is the last field and is streamed.

use std::sync::Arc;

use axum::body::Body;
use axum::http::StatusCode;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use facts::Fact;
use futures_util::future::try_join_all;
use futures_util::{StreamExt, stream};
use http_api::names::JSON;
use placement::PresentityKey;
use prost::Message;
use proto::v1::{self, PassKind};
use serde_json::Value;

use super::WARNING;
use super::history::earlier_changes;
use super::input::{Segments, Shared};
use super::people::UNKNOWN_ADDRESS;
use crate::caller::Caller;
use crate::clock;
use crate::error::ApiError;
use crate::json;
use crate::passes::among;
use crate::people::{of_domain, record};
use crate::service::Service;
use crate::throttle::RequestKind;

pub async fn export(
    service: Shared,
    caller: Caller,
    Segments(address): Segments<String>,
) -> Result<Response, ApiError> {
    let address = service.person_address(&caller, &address)?;
    let export = service.export_person(&caller, &address).await?;
    let warning = service.is_unknown_address(&caller, &address).await.then_some([(WARNING, UNKNOWN_ADDRESS)]);
    Ok((warning, export).into_response())
}

impl Service {
    /// Returns the export of a person as a download, and records that in the audit log.
    pub async fn export_person(
        self: &Arc<Self>,
        caller: &Caller,
        address: &PresentityKey,
    ) -> Result<Response, ApiError> {
        let details = self.person(caller, address).await?;
        let main = record(&details)
            .map_or_else(|| address.clone(), |person| PresentityKey::restored(&person.address));
        if self.readers.resolve(RequestKind::Read, &main).await?.main != main {
            let error = format!("{} is a further address of another account by now", main.uri());
            return Err(ApiError::new(
                StatusCode::CONFLICT,
                error,
                "the state at that address is no longer this person's",
            ));
        }
        let passes = |kind| {
            self.passes(v1::FindPassesRequest {
                rights: Some(of_domain(main.domain())),
                ..among(kind, main.as_str())
            })
        };
        let documents = Fact::all()
            .filter(|fact| fact.is_public())
            .map(|fact| self.exported_document(caller, &main, fact));
        let (state, sources, documents, sessions, tokens, (latest, next)) = tokio::try_join!(
            self.get(caller, &main, true),
            self.sources(caller, &main),
            try_join_all(documents.collect::<Vec<_>>()),
            passes(PassKind::Session),
            passes(PassKind::Token),
            earlier_changes(self, caller, &main, None),
        )?;
        let has_left = record(&details).is_some_and(|person| person.is_missing);
        if has_left && PresentityKey::of(&state.presentity).is_some_and(|owner| owner != main) {
            let error = format!(
                "{main} is a further address of another account by now, whose data the export would have"
            );
            return Err(ApiError::new(
                axum::http::StatusCode::CONFLICT,
                error,
                "take the address from that account until the export is made",
            ));
        }
        self.note(caller, "person exported", main.as_str(), main.domain()).await?;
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
        let (service, caller) = (self.clone(), caller.clone());
        let earlier = stream::try_unfold(next, move |before| {
            let (service, caller, main) = (service.clone(), caller.clone(), main.clone());
            async move {
                match before {
                    Some(before) => earlier_changes(&service, &caller, &main, Some(before)).await.map(Some),
                    None => Ok(None),
                }
            }
        });
        let document = super::with_last_list(head, stream::iter([Ok(latest)]).chain(earlier));
        let headers = [
            (header::CONTENT_TYPE, JSON),
            (header::CONTENT_DISPOSITION, "attachment; filename=\"person.json\""),
        ];
        Ok((headers, Body::from_stream(document)).into_response())
    }

    async fn exported_document(
        &self,
        caller: &Caller,
        owner: &PresentityKey,
        fact: Fact,
    ) -> Result<Option<(&'static str, Value)>, ApiError> {
        let stored = self.document(caller, owner, fact).await?.document;
        let mut document =
            serde_json::from_slice(&stored).unwrap_or_else(|_| Value::from(String::from_utf8_lossy(&stored)));
        if let Some(url) = document.get_mut("url").filter(|_| fact == Fact::Calendar) {
            *url = server_of(url.as_str().unwrap_or_default()).into();
        }
        Ok((!stored.is_empty()).then_some((fact.name(), document)))
    }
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
