//! The PBXs of domains, and the calls that users start there.

use axum::Json;
use axum::http::StatusCode;
use http_api::json;

use super::input::{JsonReply, PresentityPath, Segments, Sent, Shared, body, unchecked_body};
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::features::conditions::{Conditional, Tagged, TaggedReply};
use crate::tenant_health;

pub async fn pbxs(service: Shared, caller: Caller) -> JsonReply<json::Pbxs> {
    let mut all = json::Pbxs::from(service.pbxs.list(&caller, "").await?);
    tenant_health::add_relay_errors(&service, &mut all.pbxs).await;
    Ok(Json(all))
}

pub async fn pbx(service: Shared, caller: Caller, Segments(domain): Segments) -> TaggedReply<json::Pbx> {
    let mut found = service.pbxs.list(&caller, &domain).await?;
    let missing =
        || ApiError::not_found(format!("{domain:?} has no PBX that this token opens"), reasons::list_pbxs());
    let pbx = found.pbxs.pop().ok_or_else(missing)?;
    let revision = pbx.revision.clone();
    let mut shown = json::Pbx::new(pbx, found.groups);
    tenant_health::add_relay_errors(&service, std::slice::from_mut(&mut shown)).await;
    Ok(Tagged::at(revision, shown))
}

pub async fn set_pbx(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    Segments(domain): Segments,
    sent: Sent<json::Pbx>,
) -> TaggedReply<json::Pbx> {
    let settings =
        unchecked_body(sent, r#"send {"server": "pbx.example.com", "user": "199", "password": "..."}"#)?;
    let pbx = service.pbxs.set(&caller, &domain, settings.to_string(), &condition).await?;
    Ok(Tagged::at(pbx.revision.clone(), json::Pbx::new(pbx, 1)))
}

pub async fn remove_pbx(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    Segments(domain): Segments,
) -> ApiResult<StatusCode> {
    service.pbxs.remove(&caller, &domain, &condition).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub async fn check_pbx(
    service: Shared,
    caller: Caller,
    Segments(domain): Segments,
    sent: Sent<json::Pbx>,
) -> JsonReply<json::PbxCheck> {
    let settings = unchecked_body(
        sent,
        r#"send {} for the present entry, or settings such as {"server": "pbx.example.com"}"#,
    )?;
    let is_empty = settings.as_object().is_some_and(|fields| fields.is_empty());
    let settings = (!is_empty).then(|| settings.to_string());
    Ok(Json(service.pbxs.check(&caller, &domain, settings).await?.into()))
}

pub async fn call(
    service: Shared,
    caller: Caller,
    PresentityPath(user): PresentityPath,
    sent: Sent<json::StartCall>,
) -> ApiResult<StatusCode> {
    let json::StartCall { to } = body(sent, r#"send {"to": "102"}"#)?;
    service.pbxs.start_call(&caller, &user, to, false).await?;
    Ok(StatusCode::ACCEPTED)
}

pub async fn pick_up(
    service: Shared,
    caller: Caller,
    PresentityPath(user): PresentityPath,
    sent: Sent<json::PickUp>,
) -> ApiResult<StatusCode> {
    let json::PickUp { of } = body(sent, r#"send {"of": "102"}"#)?;
    service.pbxs.start_call(&caller, &user, of, true).await?;
    Ok(StatusCode::ACCEPTED)
}
