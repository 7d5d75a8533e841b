//! The PBXs of domains, and the calls that users start there.

use axum::Json;
use axum::http::StatusCode;
use http_api::json;

use super::input::{Presentity, Reply, Segments, Sent, Shared, body, unchecked_body};
use crate::clients::caller::Caller;
use crate::error::ApiError;

pub async fn pbxs(service: Shared, caller: Caller) -> Reply<json::Pbxs> {
    Ok(Json(service.pbxs.list(&caller, "").await?.into()))
}

pub async fn pbx(service: Shared, caller: Caller, Segments(domain): Segments<String>) -> Reply<json::Pbx> {
    let json::Pbxs { mut pbxs } = service.pbxs.list(&caller, &domain).await?.into();
    let missing = || {
        ApiError::new(
            StatusCode::NOT_FOUND,
            format!("{domain:?} has no PBX that this token opens"),
            "`GET /v1/pbxs` lists them",
        )
    };
    pbxs.pop().map(Json).ok_or_else(missing)
}

pub async fn set_pbx(
    service: Shared,
    caller: Caller,
    Segments(domain): Segments<String>,
    sent: Sent<json::Pbx>,
) -> Reply<json::Pbx> {
    let settings =
        unchecked_body(sent, r#"send {"server": "pbx.example.com", "user": "199", "password": "..."}"#)?;
    Ok(Json(json::Pbx::new(service.pbxs.set(&caller, &domain, settings.to_string()).await?, 1)))
}

pub async fn remove_pbx(
    service: Shared,
    caller: Caller,
    Segments(domain): Segments<String>,
) -> Result<StatusCode, ApiError> {
    service.pbxs.remove(&caller, &domain).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub async fn call(
    service: Shared,
    caller: Caller,
    Presentity(user): Presentity,
    sent: Sent<json::StartCall>,
) -> Result<StatusCode, ApiError> {
    let json::StartCall { to } = body(sent, r#"send {"to": "102"}"#)?;
    service.pbxs.start_call(&caller, &user, to, false).await?;
    Ok(StatusCode::ACCEPTED)
}

pub async fn pick_up(
    service: Shared,
    caller: Caller,
    Presentity(user): Presentity,
    sent: Sent<json::PickUp>,
) -> Result<StatusCode, ApiError> {
    let json::PickUp { of } = body(sent, r#"send {"of": "102"}"#)?;
    service.pbxs.start_call(&caller, &user, of, true).await?;
    Ok(StatusCode::ACCEPTED)
}
