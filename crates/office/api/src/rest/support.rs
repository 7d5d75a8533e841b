//! `GET /v1/support`.

use axum::Json;
use http_api::json;

use super::input::{JsonReply, Shared};
use crate::clients::caller::Caller;

pub async fn support(service: Shared, caller: Caller) -> JsonReply<json::SupportArchive> {
    let archive = service.support.collect(&caller).await?;
    service.audit.note_later(&caller, "support archive taken", None);
    Ok(Json(archive))
}
