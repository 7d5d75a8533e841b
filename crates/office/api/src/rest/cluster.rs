//! The operator's view of the cluster: its state, its members and groups, upgrades, backups and the promotion of a site.

use axum::Json;
use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use http_api::json;
use notation::DayEdge;
use placement::ClusterId;
use proto::op;
use proto::v1::MemberChange;

use super::input::{JsonReply, Segments, Sent, Shared, body, time};
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::service::ApiService;

/// The default name of a downloaded backup.
const BACKUP_FILE: &str = "attachment; filename=\"vedette.backup\"";

pub async fn status(service: Shared, caller: Caller) -> JsonReply<json::ClusterStatus> {
    let (verdict, managers) = service.cluster.judged_status(&caller).await?;
    Ok(Json(json::ClusterStatus::with_verdict(managers, verdict)))
}

pub async fn members(service: Shared, caller: Caller) -> JsonReply<json::Members> {
    Ok(Json(service.cluster.members(&caller).await?.into()))
}

pub async fn add_member(service: Shared, caller: Caller, name: Segments) -> JsonReply<json::Members> {
    change_member(&service, &caller, &name.0, MemberChange::Add).await
}

pub async fn drain_member(service: Shared, caller: Caller, name: Segments) -> JsonReply<json::Members> {
    change_member(&service, &caller, &name.0, MemberChange::Drain).await
}

pub async fn remove_member(service: Shared, caller: Caller, name: Segments) -> JsonReply<json::Members> {
    change_member(&service, &caller, &name.0, MemberChange::Remove).await
}

pub async fn split_group(
    service: Shared,
    caller: Caller,
    sent: Sent<json::NewGroup>,
) -> ApiResult<(StatusCode, Json<json::GroupSplit>)> {
    service.gate.access.check::<op::SplitGroup>(&caller)?;
    let new = body(sent, r#"send {} or {"split_from": 1}"#)?;
    let split = service.cluster.split_group(&caller, new.split_from).await?;
    service.audit.note_of_cluster(&caller, "group split", format!("group {}", split.group));
    Ok((StatusCode::ACCEPTED, Json(split.into())))
}

pub async fn upgrade(service: Shared, caller: Caller) -> JsonReply<json::UpgradeStatus> {
    Ok(Json(service.cluster.upgrade(&caller).await?.into()))
}

pub async fn finish_upgrade(service: Shared, caller: Caller) -> JsonReply<json::UpgradeStatus> {
    let upgrade = service.cluster.finish_upgrade(&caller).await?;
    service.audit.note_of_cluster(&caller, "upgrade finished", String::new());
    Ok(Json(upgrade.into()))
}

pub async fn release_hold(service: Shared, caller: Caller) -> ApiResult<StatusCode> {
    service.cluster.release_hold(&caller).await?;
    service.audit.note_later(&caller, "hold released", None);
    Ok(StatusCode::NO_CONTENT)
}

pub async fn confirm_time(
    service: Shared,
    caller: Caller,
    sent: Sent<json::ConfirmTime>,
) -> ApiResult<StatusCode> {
    service.gate.access.check::<op::ConfirmTime>(&caller)?;
    let confirmed = body(sent, r#"send the present time, as in {"time": "2027-01-15T09:30:00Z"}"#)?;
    service.cluster.confirm_time(&caller, time("time", &confirmed.time, DayEdge::Begin)?).await?;
    service.audit.note_later(&caller, "time confirmed", None);
    Ok(StatusCode::NO_CONTENT)
}

pub async fn switch_sites(
    service: Shared,
    caller: Caller,
    sent: Sent<json::Switchover>,
) -> ApiResult<StatusCode> {
    service.gate.access.check::<op::SwitchSites>(&caller)?;
    let switchover = body(sent, r#"send the site that is to serve, as in {"to": "berlin"}"#)?;
    service.cluster.switch_sites(&caller, switchover.to.clone()).await?;
    service.audit.note_of_cluster(&caller, "switchover begun", switchover.to);
    Ok(StatusCode::NO_CONTENT)
}

pub async fn withdraw_promotion(service: Shared, caller: Caller) -> ApiResult<StatusCode> {
    service.cluster.withdraw_promotion(&caller).await?;
    service.audit.note_of_cluster(&caller, "promotion withdrawn", String::new());
    Ok(StatusCode::NO_CONTENT)
}

pub async fn promote(
    service: Shared,
    caller: Caller,
    sent: Sent<json::Promote>,
) -> ApiResult<(StatusCode, Json<json::Promotion>)> {
    const HINT: &str = r#"stop the managers of the first site, and send {"first_site_is_stopped": true}"#;
    service.gate.access.check::<op::Promote>(&caller)?;
    if !body(sent, HINT)?.first_site_is_stopped {
        return Err(ApiError::bad_request("both sites would serve", HINT));
    }
    let founder = service.cluster.promote(&caller).await?;
    let groups =
        founder.groups.iter().filter(|group| group.group != 0).filter_map(json::StandbyCopy::of).collect();
    let managers = founder.members.iter().filter(|member| member.is_standby == founder.is_standby).count();
    let promotion = json::Promotion {
        founder: founder.name,
        founder_node: founder.node,
        managers,
        replaces: ClusterId(founder.cluster).to_string(),
        groups,
    };
    Ok((StatusCode::ACCEPTED, Json(promotion)))
}

pub async fn backup(service: Shared, caller: Caller) -> ApiResult<Response> {
    let pieces = service.cluster.backup(&caller).await?;
    service.audit.note_later(&caller, "backup taken", None);
    let pieces = pieces.map(|piece| piece.map(|piece| piece.data));
    let headers =
        [(header::CONTENT_TYPE, "application/octet-stream"), (header::CONTENT_DISPOSITION, BACKUP_FILE)];
    Ok((headers, Body::from_stream(pieces)).into_response())
}

async fn change_member(
    service: &ApiService,
    caller: &Caller,
    name: &str,
    change: MemberChange,
) -> JsonReply<json::Members> {
    let members = service.cluster.change_member(caller, name, change).await?;
    let what = match change {
        MemberChange::Drain => "member drained",
        MemberChange::Remove => "member removed",
        _ => "member added",
    };
    service.audit.note_of_cluster(caller, what, name.to_owned());
    Ok(Json(members.into()))
}
