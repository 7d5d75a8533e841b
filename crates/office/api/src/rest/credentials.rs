//! Stored tokens, invitations, sessions, and the audit log.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, TryStreamExt, stream};
use http_api::json::{self, AuditedChange};
use http_api::names::JSON;
use http_api::query::AuditQuery;
use notation::DayEdge;
use proto::{op, v1};

use super::history::range;
use super::input::{
    JsonReply, Parameters, Segments, Sent, Shared, body, parameters, time, wants_table, whole,
};
use super::{csv, warning};
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::features::credentials::NewCredential;
use crate::managers::clock;
use crate::server::base_path::BaseUrl;
use crate::service::ApiService;

const DEFAULT_ENTRIES: u32 = 100;
const AUDIT_COLUMNS: [&str; 10] =
    ["at", "who", "door", "client", "what", "whom", "detail", "domain", "who_name", "whom_name"];
const INVITATION_COLUMNS: [&str; 7] = ["name", "email", "extension", "department", "address", "link", "ends"];
/// The last millisecond of the year 9998, up to which an end can be written as a date.
const LATEST_END: u64 = 253_370_764_799_999;

pub async fn tokens(service: Shared, caller: Caller) -> JsonReply<json::StoredTokens> {
    Ok(Json(json::StoredTokens {
        tokens: service.credentials.tokens(&caller).await?.into_iter().map(Into::into).collect(),
    }))
}

pub async fn add_token(
    service: Shared,
    caller: Caller,
    sent: Sent<json::NewToken>,
) -> JsonReply<json::StoredToken> {
    service.gate.access.check::<op::AddPass>(&caller)?;
    let new = body(sent, r#"send {"name": "lobby", "role": "screen", "scope": "acme", "expires": "90d"}"#)?;
    let role = catalogue::role_of(new.role.as_str()).ok_or_else(|| {
        ApiError::bad_request(
            format!("{:?} is not a role", new.role.as_str()),
            "write user, reception, screen, pbx, scim, usage, administrator or operator",
        )
    })?;
    let credential = v1::Pass {
        ends: end_of(&new, clock::now().0)?,
        name: new.name,
        role: role.into(),
        scope: new.scope,
        sees_colleagues: new.colleagues,
        sees_notes: new.notes,
        ..Default::default()
    };
    let (NewCredential { credential, secret }, warning) =
        service.credentials.add_token(&caller, credential).await?;
    Ok(Json(json::StoredToken { token: secret, warning, ..credential.into() }))
}

pub async fn revoke_token(
    service: Shared,
    caller: Caller,
    Segments(id): Segments,
) -> JsonReply<json::StoredToken> {
    let revoked = service.credentials.revoke_token(&caller, &id).await?;
    let warning = service.credentials.tokens_left_by(&caller, catalogue::Maker::Token(&revoked.key)).await;
    Ok(Json(json::StoredToken { warning, ..revoked.into() }))
}

pub async fn invite(
    service: Shared,
    caller: Caller,
    BaseUrl(base): BaseUrl,
    Segments(address): Segments,
) -> ApiResult<Response> {
    let NewCredential { credential, secret } =
        service.credentials.invite(&caller, &service.addresses.person_address(&caller, &address)?).await?;
    let link = format!("{base}/invitation?code={secret}");
    let without_account = service.credentials.account_warning_for(&credential.address).await;
    let invited = json::PersonInvited {
        address: credential.address,
        link,
        code: secret,
        ends: json::date(credential.ends),
    };
    Ok((warning(&without_account), Json(invited)).into_response())
}

pub async fn invite_all(
    service: Shared,
    caller: Caller,
    BaseUrl(base): BaseUrl,
    headers: HeaderMap,
    sent: Sent<json::NewInvitations>,
) -> ApiResult<Response> {
    service.gate.access.check::<op::AddInvitations>(&caller)?;
    let mut wanted = body(sent, r#"send {} or {"department": "Sales"}"#)?;
    if wanted.base_url.is_empty() {
        wanted.base_url = base;
    }
    let made = service.credentials.invite_all(&caller, &wanted).await?;
    Ok(if wants_table(None, &headers) { invitations_table(made) } else { Json(made).into_response() })
}

/// Returns invitations as a file for a mail merge.
pub fn invitations_table(made: json::MadeInvitations) -> Response {
    let rows = made.invitations.into_iter().map(|invitation| {
        let json::MadeInvitation { name, email, extension, department, address, link, ends } = invitation;
        // A letter needs only the day.
        let day = ends.split('T').next().unwrap_or_default().to_owned();
        vec![name, email, extension, department, address, link, day]
    });
    let table = csv::head(&INVITATION_COLUMNS) + &csv::written(rows);
    (warning(&made.warning), csv::download("invitations.csv", Body::from(table))).into_response()
}

pub async fn sessions(
    service: Shared,
    caller: Caller,
    Segments(address): Segments,
) -> JsonReply<json::PersonSessions> {
    let address = service.addresses.person_address(&caller, &address)?;
    Ok(listed(service.credentials.sessions(&caller, &address).await?))
}

pub async fn end_sessions(
    service: Shared,
    caller: Caller,
    Segments(address): Segments,
) -> JsonReply<json::PersonSessions> {
    let address = service.addresses.person_address(&caller, &address)?;
    Ok(listed(service.credentials.end_sessions(&caller, &address, None).await?))
}

pub async fn end_session(
    service: Shared,
    caller: Caller,
    Segments((address, id)): Segments<(String, String)>,
) -> JsonReply<json::PersonSessions> {
    let address = service.addresses.person_address(&caller, &address)?;
    Ok(listed(service.credentials.end_sessions(&caller, &address, Some(&id)).await?))
}

/// Streams the entries, because the log has any length.
pub async fn audit(
    service: Shared,
    caller: Caller,
    query: Parameters<AuditQuery>,
    headers: HeaderMap,
) -> ApiResult<Response> {
    let query = parameters(
        query,
        "there are `from` and `to` with times, `search`, `limit` and `format=json` or `csv`",
    )?;
    let is_table = wants_table(query.format, &headers);
    let (from, to) = range(query.from.as_deref(), query.to.as_deref())?;
    let limit = whole("limit", query.limit.as_deref(), 0..=u32::MAX)?.unwrap_or(if is_table {
        0
    } else {
        DEFAULT_ENTRIES
    });
    let request =
        v1::AuditRequest { rights: None, from, to, search: query.search.unwrap_or_default(), limit };
    if is_table {
        return audit_table(&service, &caller, request).await;
    }
    let mut pieces = service.audit.entries(&caller, request).await?;
    let first = pieces.message().await?.unwrap_or_default();
    let head = format!(r#"{{"partial":{},"entries":["#, first.is_partial);
    let warning = warning(&first.warning);
    let document = super::with_last_list(head, stream::iter([Ok(first)]).chain(pieces).map_ok(entries));
    Ok((warning, [(header::CONTENT_TYPE, JSON)], Body::from_stream(document)).into_response())
}

/// Returns entries of the audit log as a download, and records that in the log.
pub async fn audit_table(
    service: &Arc<ApiService>,
    caller: &Caller,
    request: v1::AuditRequest,
) -> ApiResult<Response> {
    let mut pieces = service.audit.entries(caller, request).await?;
    let first = pieces.message().await?.unwrap_or_default();
    let warning = warning(&first.warning);
    let rows =
        stream::iter([Ok(first)]).chain(pieces).map_ok(|piece| csv::written(entries(piece).map(cells)));
    service.audit.note_later(caller, "audit log exported", None);
    let table = stream::iter([Ok(csv::head(&AUDIT_COLUMNS))]).chain(rows);
    Ok((warning, csv::download("audit.csv", Body::from_stream(table))).into_response())
}

fn entries(piece: v1::AuditPiece) -> impl Iterator<Item = AuditedChange> {
    piece.lines.into_iter().map(AuditedChange::from)
}

/// Returns the end of a token in milliseconds since 1970; 0 without an end.
fn end_of(new: &json::NewToken, now: u64) -> ApiResult<u64> {
    let ends = match (&new.ends, new.expires) {
        (None, 0) => 0,
        (None, seconds) => now.saturating_add(seconds.saturating_mul(1_000)),
        // A time before 1970 is read as 0, which would mean no end.
        (Some(text), 0) => time("ends", text, DayEdge::End)?.max(1),
        (Some(_), _) => {
            return Err(ApiError::bad_request("the token has `ends` and `expires`", "keep one of the two"));
        }
    };
    match ends {
        0..=LATEST_END => Ok(ends),
        _ => Err(ApiError::bad_request(
            "the end is after the year 9998",
            "leave it out for a token without an end",
        )),
    }
}

fn listed(sessions: Vec<v1::Pass>) -> Json<json::PersonSessions> {
    Json(json::PersonSessions { sessions: sessions.into_iter().map(Into::into).collect() })
}

fn cells(
    AuditedChange { at, who, door, client, what, whom, detail, domain, who_name, whom_name }: AuditedChange,
) -> Vec<String> {
    vec![at, who, door.into(), client, what, whom, detail, domain, who_name, whom_name]
}
