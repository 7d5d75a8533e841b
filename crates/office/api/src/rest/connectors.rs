//! Connectors, which report presence to other systems.

use axum::Json;
use axum::http::StatusCode;
use http_api::json;

use super::input::{JsonReply, Segments, Sent, Shared, unchecked_body};
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::features::conditions::{Conditional, Tagged, TaggedReply};

pub async fn connectors(service: Shared, caller: Caller) -> JsonReply<json::Connectors> {
    let connectors = service.connectors.list(&caller).await?.into_iter().map(Into::into).collect();
    Ok(Json(json::Connectors { connectors }))
}

pub async fn connector(
    service: Shared,
    caller: Caller,
    Segments(name): Segments,
) -> TaggedReply<json::Connector> {
    let found = service.connectors.list(&caller).await?.into_iter().find(|connector| connector.name == name);
    found.map(|found| Tagged::at(found.revision.clone(), found.into())).ok_or_else(|| {
        let hint = reasons::list_connectors();
        ApiError::not_found(format!("there is no connector {name:?}"), hint)
    })
}

pub async fn set_connector(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    Segments(name): Segments,
    sent: Sent<json::Connector>,
) -> TaggedReply<json::Connector> {
    let hint = r#"send {"kind": "webhook", "url": "https://example.com/presence", "secret": "whsec_..."}"#;
    let settings = unchecked_body(sent, hint)?.to_string();
    let connector = service.connectors.set(&caller, &name, settings, &condition).await?;
    Ok(Tagged::at(connector.revision.clone(), connector.into()))
}

pub async fn remove_connector(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    Segments(name): Segments,
) -> ApiResult<StatusCode> {
    service.connectors.remove(&caller, &name, &condition).await?;
    Ok(StatusCode::NO_CONTENT)
}
