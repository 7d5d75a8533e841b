//! Decides which group is split: the one that an operator names, or one that has outgrown `limits.group_subscriptions`.

use std::time::Duration;

use cluster::{Group, NotSplit};
use futures_util::future::join_all;
use metrics::counter;
use placement::topology::ChangeRefused;
use placement::{GroupId, Topology, timeouts};
use presence_agent::api::{AgentCounts, ApiReply, ApiRequest};
use proto::v1::{SplitGroupRequest, SplitInProgress};
use tonic::Status;
use tracing::{debug, info};

use crate::groups::api_link::ApiLink;
use crate::metrics::FULL;

/// Also the least time between two splits that no operator has asked for.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// For the read that shows a majority of a group. It is longer than an election.
const MAJORITY_WAIT: Duration = timeouts::above(Duration::from_millis(1500), timeouts::ELECTION);

/// Returns the groups that this manager serves itself or leads, with their counts.
pub(crate) async fn counts(link: &ApiLink) -> Result<Vec<(Group, AgentCounts)>, Status> {
    let demux = &link.api()?.demux;
    let mut all = Vec::new();
    for group in demux.served_or_led() {
        // A group may leave meanwhile.
        if let Some(ApiReply::Counts(counts)) = link.call_own(group.id(), ApiRequest::Counts).await {
            all.push((group, counts));
        }
    }
    Ok(all)
}

/// Begins a split, unless the one with this new group has begun already.
pub(crate) async fn split(link: &ApiLink, request: SplitGroupRequest) -> Result<SplitInProgress, Status> {
    let api = link.api()?;
    let topology = api.topology.borrow().clone();
    let begun = topology.children().find(|(child, _)| child.0 == request.child);
    if let Some((child, parent)) = begun.filter(|(_, parent)| [0, parent.0].contains(&request.group)) {
        return Ok(SplitInProgress { group: parent.0, child: child.0 });
    }
    let group = match request.group {
        0 => largest_group(link).await?.0,
        named => GroupId(named),
    };
    let groups = topology.slots.groups();
    if !groups.contains(&group) {
        let groups: Vec<_> = groups.iter().map(GroupId::to_string).collect();
        return Err(Status::not_found(format!("there is no group {group}; there are {}", groups.join(", "))));
    }
    // The agents expect the catalogue to stay in its group.
    let split = topology.slots.halve(group, crate::catalogue_slot());
    let split =
        split.ok_or_else(|| Status::failed_precondition(format!("group {group} has only one slot")))?;
    // The topology has other voters than the group, and a split that cannot end delays all others.
    if topology.splitting.is_none()
        && topology.replicas_of(group).is_some()
        && !has_majority(link, group).await
    {
        return Err(Status::failed_precondition(format!(
            "no majority of the managers of group {group} answers"
        )));
    }
    let child = split.child.0;
    let begun = if [0, child].contains(&request.child) {
        api.members.begin_split(split).await
    } else {
        Err(ChangeRefused::OutdatedSplit.into())
    };
    match begun {
        Ok(()) => Ok(SplitInProgress { group: group.0, child }),
        Err(unknown @ NotSplit::NotCommitted) => Err(Status::deadline_exceeded(unknown.to_string())),
        Err(refusal) => Err(Status::failed_precondition(refusal.to_string())),
    }
}

async fn has_majority(link: &ApiLink, group: GroupId) -> bool {
    let read = async {
        while link.catch_up(group).await.is_err() {
            tokio::time::sleep(MAJORITY_WAIT / 10).await;
        }
    };
    tokio::time::timeout(MAJORITY_WAIT, read).await.is_ok()
}

/// Returns the group with the most subscriptions of those with several slots, and their number. Among equal groups it is the one with the most slots.
async fn largest_group(link: &ApiLink) -> Result<(GroupId, usize), Status> {
    let slots = link.api()?.demux.slots();
    let count = async |group| match link.call(group, ApiRequest::Counts).await {
        // No split divides the watchers of one user.
        Ok(ApiReply::Counts(counts)) => {
            Some((group, if counts.presentities > 1 { counts.subscriptions } else { 0 }))
        }
        _ => None,
    };
    let groups = join_all(slots.groups().into_iter().rev().map(count)).await.into_iter().flatten();
    let groups = groups.filter(|(group, _)| slots.slots_of(*group).nth(1).is_some());
    let largest =
        groups.max_by_key(|(group, subscriptions)| (*subscriptions, slots.slots_of(*group).count()));
    largest.ok_or_else(|| rpc::retry_soon("this manager is starting"))
}

/// Splits the groups with more than `limit` subscriptions while this manager leads the system group. Never returns.
pub async fn split_outgrown(link: ApiLink, limit: usize) {
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let Some(api) = link.api().ok().filter(|api| api.members.is_led_here()) else { continue };
        // The counts must be from after the last split.
        let Topology { slots, splitting, .. } = Topology::clone(&api.topology.borrow());
        let is_current = splitting.is_none() && api.demux.slots() == slots && api.demux.serves_all();
        let largest = largest_group(&link).await.ok().filter(|(_, count)| is_current && *count > limit);
        let Some((group, subscriptions)) = largest else { continue };
        match split(&link, SplitGroupRequest { group: group.0, child: slots.next_group().0 }).await {
            Ok(_) => {
                info!(%group, subscriptions, "A group has outgrown `limits.group_subscriptions`, and is split");
                if super::audit::is_on(&link) {
                    let entry = proto::v1::AuditEntry {
                        who: "limits.group_subscriptions".to_owned(),
                        door: "manager".to_owned(),
                        what: "group split".to_owned(),
                        whom: format!("group {group}"),
                        ..Default::default()
                    };
                    super::audit::note(link.clone(), entry).await;
                }
            }
            Err(status) => {
                counter!(FULL, "bound" => "group_subscriptions").increment(1);
                debug!(%group, reason = status.message(), "Cannot split a group yet");
            }
        }
    }
}
