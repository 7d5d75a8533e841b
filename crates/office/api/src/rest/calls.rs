//! What happens to the calls of a user: their rules, and the decision about one call.

use axum::Json;
use axum::body::Bytes;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use call_rules::CallRules;
use document_kinds::DocumentKind;
use http_api::json;
use http_api::query::CallQuery;
use placement::PresentityKey;
use reasons::Reason;

use super::input::{JsonReply, Parameters, PresentityPath, Sent, Shared, accounts, parameters, utf_8};
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::features::conditions::{Conditional, Tagged, TaggedReply, etag, revision};
use crate::gate::checks::with_plus;
use crate::managers::clock;
use crate::service::ApiService;

pub async fn decide(
    service: Shared,
    client: Caller,
    query: Parameters<CallQuery>,
) -> JsonReply<json::CallDecision> {
    let hint = "ask for /v1/call-decision?called=alice@vedette.test&caller=100";
    let CallQuery { called, caller } = parameters(query, hint)?;
    let called = service.addresses.presentity(&with_plus(&called))?;
    Ok(Json(service.statuses.decide(&client, &called, with_plus(&caller).into_owned()).await?.into()))
}

/// The warning is a header, so that a client can send the rules back as they are.
pub async fn rules(
    service: Shared,
    caller: Caller,
    PresentityPath(user): PresentityPath,
) -> ApiResult<Response> {
    let stored = service.documents.get(&caller, &user, DocumentKind::CallRules).await?;
    let mut reasons = Vec::from_iter(ignored(&service, &user).await);
    if let Ok(rules) = CallRules::parse(&stored.document) {
        reasons.extend(rules.idle_redirection());
        reasons.extend(rules.forbidden_part(&service.people.target_limits(&user).await));
        reasons.extend(service.people.suspended_forwards(&user, &rules).await);
    }
    let warning = super::warning(&Reason::from_iter(reasons).to_string());
    Ok((warning, etag(revision(&stored)), written(&stored.document)?).into_response())
}

pub async fn set_rules(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    PresentityPath(user): PresentityPath,
    sent: Sent<json::CallRulesDocument>,
) -> TaggedReply<json::CallRulesDocument> {
    let rules = checked(&utf_8(sent)?, &user)?;
    let stored = service
        .documents
        .overwrite(&caller, &user, DocumentKind::CallRules, rules.to_json().into(), &condition)
        .await?;
    let Json(mut shown) = written(&stored.document)?;
    // The manager may have added a field.
    let rules = CallRules::parse(&stored.document).unwrap_or(rules);
    shown.warning = warning(&service, &user, &rules).await.to_string();
    Ok(Tagged(shown, revision(&stored)))
}

/// Returns why parts of the rules probably have no effect; empty if there is no such part.
pub async fn warning(service: &ApiService, user: &PresentityKey, rules: &CallRules) -> Reason {
    let now = clock::now();
    let limits = service.people.target_limits(user).await;
    // A forward to a forbidden target has no effect, so it hides no later one.
    let mut reasons = rules.clone().within(&limits).idle_parts(now);
    reasons.extend(rules.forbidden_part(&limits));
    reasons.extend(service.people.suspended_forwards(user, rules).await);
    reasons.extend(ignored(service, user).await);
    if let Some(late) = rules.late_forward()
        && service.pbxs.is_asterisk_upstream(user.domain()).await
    {
        reasons.push(late);
    }
    let named = rules.addresses();
    let unknown =
        accounts::warning(service, user.domain(), [user.clone()].into_iter().chain(named).collect());
    reasons.push(unknown.await);
    Reason::from_iter(reasons)
}

/// Returns a warning if neither the status nor the rules of a user act on calls.
pub async fn ignored(service: &ApiService, user: &PresentityKey) -> Option<Reason> {
    let details = service.people.details_or_default(user).await;
    service.people.ignored_rules(user, &details).await
}

pub async fn remove_rules(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    PresentityPath(user): PresentityPath,
) -> ApiResult<StatusCode> {
    service.documents.overwrite(&caller, &user, DocumentKind::CallRules, Bytes::new(), &condition).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub fn checked(rules: &[u8], user: &PresentityKey) -> ApiResult<CallRules> {
    CallRules::parse_for(rules, &[user.uri()])
        .map_err(|bad| ApiError::bad_request(bad.reason(), reasons::see_calls()))
}

/// Returns the stored rules; `{}` if there are none.
fn written(document: &[u8]) -> JsonReply<json::CallRulesDocument> {
    let document = if document.is_empty() { b"{}" } else { document };
    let damaged = |error| {
        let error = format!("the stored rules cannot be read: {error}");
        ApiError::bad_gateway(error, "replace them")
    };
    serde_json::from_slice(document).map(Json).map_err(damaged)
}
