//! The operator's page of the cluster: the picture, the managers with their sites, and the groups with their replicas.

use std::collections::BTreeMap;
use std::time::Duration;

use api::error::ApiResult;
use askama::Template;
use axum::response::IntoResponse;
use http_api::json::{Verdict, Work};
use proto::v1;

use super::picture::{Picture, standby_lag};
use crate::Shared;
use crate::frame::Frame;
use crate::view::span;
use crate::visitor::{Answer, Fields, Visitor, rendered};

/// While a site is lost, a call about all members can take longer than a request may.
const OPTIONAL_WAIT: Duration = Duration::from_millis(2_500);

#[derive(Template)]
#[template(path = "cluster.html")]
struct ClusterPage {
    frame: Frame,
    picture: Picture,
    verdict: Verdict,
    managers: Vec<Manager>,
    groups: Vec<Group>,
    steps_left: u32,
    work: Vec<Work>,
    level: String,
}

#[derive(Default)]
pub(super) struct Manager {
    pub name: String,
    /// Empty in a cluster with one site, and at a first site without a name.
    pub site: String,
    zone: String,
    address: String,
    /// `voter`, `learner`, `drained`, `leaving`, `standby` with its lag, or `no answer`.
    pub state: String,
    /// Why it does not answer.
    pub error: Option<String>,
    pub uptime: String,
    presentities: u64,
    pub subscriptions: u64,
}

pub(super) struct Group {
    pub name: String,
    pub leader: String,
    term: u64,
    /// Its slots and subscriptions, and a split in progress; empty for the system group.
    size: String,
    replicas: Vec<Replica>,
}

struct Replica {
    manager: String,
    role: String,
    /// Committed entries that the manager has not applied yet; `None` if it does not serve the group.
    lag: Option<u64>,
}

pub async fn page(pages: Shared, visitor: Visitor, query: Fields) -> Answer {
    let caller = visitor.logged_in()?;
    let service = &pages.service;
    // The script loads the picture alone, because the calls for the tables take seconds while a manager is lost.
    if query.get("part") == "picture" {
        let (verdict, status) = service.cluster.prompt_status(caller).await?;
        return Ok(rendered(&Picture::of(&verdict, &status)).into_response());
    }
    let (status, members, upgrade) = tokio::join!(
        service.cluster.judged_status(caller),
        optional(service.cluster.members(caller)),
        optional(service.cluster.upgrade(caller))
    );
    let (verdict, status) = status?;
    let members = members.unwrap_or_default().members;
    let nodes: Vec<_> = status.iter().filter_map(|(_, answer)| answer.as_ref().ok()).collect();
    let managers = managers(&status, &members);
    let groups = replicas(&nodes);
    let work = Work::of(nodes.iter().copied());
    let level = upgrade.map_or(String::new(), |upgrade| match (upgrade.next, &*upgrade.prevented) {
        (0, "") => format!("Level {}, the highest that its managers support.", upgrade.level),
        (0, prevented) => format!("Level {}. An upgrade waits: {prevented}.", upgrade.level),
        (next, _) => {
            format!("Level {}. `vedette ctl upgrade finish` raises it to {next}; after that no older release can be started.", upgrade.level)
        }
    });
    let steps_left = nodes.iter().map(|node| node.steps_left).max().unwrap_or(0);
    let picture = Picture::of(&verdict, &status);
    let page =
        ClusterPage { frame: visitor.frame(), picture, verdict, managers, groups, steps_left, work, level };
    Ok(rendered(&page).into_response())
}

/// Returns a part without which a page is still of use.
pub(super) async fn optional<T>(part: impl Future<Output = ApiResult<T>>) -> Option<T> {
    tokio::time::timeout(OPTIONAL_WAIT, part).await.ok()?.ok()
}

/// Returns a row for each status. A manager that does not answer gets its name and site from the others.
pub(super) fn managers(
    status: &[(String, Result<v1::NodeStatus, String>)],
    states: &[v1::MemberStatus],
) -> Vec<Manager> {
    let nodes = status.iter().filter_map(|(_, answer)| answer.as_ref().ok());
    let members = nodes.max_by_key(|node| node.directory).map_or(&[][..], |node| &node.members);
    let row = |(address, answer): &(String, Result<v1::NodeStatus, String>)| {
        let member = members.iter().find(|member| match answer {
            Ok(node) => member.node == node.node,
            Err(_) => member.grpc == *address,
        });
        let silent = Manager {
            name: member.map_or(address, |member| &member.name).clone(),
            site: member.map(|member| member.site.clone()).unwrap_or_default(),
            zone: member.map(|member| member.zone.clone()).unwrap_or_default(),
            address: address.clone(),
            state: if member.is_some_and(|member| member.is_standby) {
                "standby, no answer"
            } else {
                "no answer"
            }
            .to_owned(),
            error: answer.as_ref().err().cloned(),
            ..Manager::default()
        };
        let Ok(node) = answer else { return silent };
        let known = states.iter().find(|member| member.node == node.node).map(|member| member.state.clone());
        Manager {
            name: node.name.clone(),
            state: match standby_lag(node) {
                Some(lag) if node.is_standby => format!("standby, {lag}"),
                _ => known.unwrap_or_else(|| "member".to_owned()),
            },
            uptime: span(node.uptime),
            presentities: sum(node, |counts| counts.presentities),
            subscriptions: sum(node, |counts| counts.owned),
            ..silent
        }
    };
    let mut rows: Vec<_> = status.iter().map(row).collect();
    rows.sort_by(|one, other| one.name.cmp(&other.name));
    rows
}

/// Returns each Raft group with its replicas.
pub(super) fn replicas(nodes: &[&v1::NodeStatus]) -> Vec<Group> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for node in nodes {
        node.groups.iter().for_each(|group| groups.entry(group.group).or_default().push((node, group)));
    }
    let newest = nodes.iter().max_by_key(|node| node.directory);
    let splitting = newest.and_then(|node| node.splitting);
    let topology = newest.map(|node| http_api::json::NodeStatus::from((*node).clone()));
    let moves: BTreeMap<_, _> = topology.iter().flat_map(|node| node.moves()).collect();
    // No replica of such a group may answer.
    newest
        .iter()
        .flat_map(|node| &node.holders)
        .for_each(|holders| _ = groups.entry(holders.group).or_default());
    let groups = groups.into_iter().map(|(number, copies)| {
        let committed = copies.iter().map(|(_, group)| group.committed).max().unwrap_or_default();
        let newest = copies.iter().max_by_key(|(_, group)| (group.term, group.leader != 0));
        let leader = newest.map_or(0, |(_, group)| group.leader);
        let name = nodes.iter().find(|node| node.node == leader).map(|node| node.name.clone());
        let furthest = copies.iter().map(|(_, group)| *group).max_by_key(|group| group.applied);
        let size = furthest.filter(|group| group.slots > 0).map_or_else(String::new, |group| {
            let subscriptions = group.counts.map_or(0, |counts| counts.subscriptions);
            let split = splitting.filter(|split| split.group == number);
            let split = split.map(|split| format!("; a part of it is moving to group {}", split.child));
            let change = split.or_else(|| moves.get(&number).map(|moving| format!("; {moving}")));
            let plural = |count: u64| if count == 1 { "" } else { "s" };
            let slots = format!("{} slot{}", group.slots, plural(group.slots.into()));
            format!(
                "{slots}, {subscriptions} subscription{}{}",
                plural(subscriptions),
                change.unwrap_or_default()
            )
        });
        let expected = topology.iter().flat_map(|node| {
            let leavers = node.leavers_of(number).map(|member| (member, "leaving"));
            node.replicas_of(number).map(|member| (member, "catching up")).chain(leavers)
        });
        let absent = expected
            .filter(|(member, _)| copies.iter().all(|(node, _)| node.node != member.node))
            .map(|(member, role)| {
                let role = if nodes.iter().any(|node| node.node == member.node) { role } else { "no answer" };
                Replica { manager: member.name.clone(), role: role.to_owned(), lag: None }
            });
        Group {
            size,
            name: if number == 0 { "System group".to_owned() } else { format!("Group {number}") },
            leader: if leader == 0 { String::new() } else { name.unwrap_or_else(|| leader.to_string()) },
            term: newest.map_or(0, |(_, group)| group.term),
            replicas: copies
                .iter()
                .map(|(node, group)| Replica {
                    manager: node.name.clone(),
                    role: if node.is_standby { "standby".to_owned() } else { group.role.clone() },
                    lag: Some(committed.saturating_sub(group.applied)),
                })
                .chain(absent)
                .collect(),
        }
    });
    groups.collect()
}

/// Returns the sum of a count over the groups of a manager.
pub(super) fn sum(node: &v1::NodeStatus, count: fn(&v1::Counts) -> u64) -> u64 {
    node.groups.iter().filter_map(|group| group.counts.as_ref()).map(count).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_standby_has_its_lag_and_a_lost_manager_its_name_and_site() {
        let member = |node, site: &str| v1::Member {
            node,
            name: format!("m{node}"),
            grpc: format!("m{node}:7201"),
            site: site.into(),
            ..v1::Member::default()
        };
        let standby = v1::NodeStatus {
            node: 2,
            name: "m2".into(),
            is_standby: true,
            members: vec![member(1, "vienna"), member(2, "berlin")],
            groups: vec![v1::GroupStatus { log_time: 9_000, complete_until: 1_500, ..Default::default() }],
            ..v1::NodeStatus::default()
        };

        let rows =
            managers(&[("m1:7201".into(), Err("timed out".into())), ("any:7201".into(), Ok(standby))], &[]);

        let rows: Vec<_> = rows.iter().map(|row| [&*row.name, &row.site, &row.state]).collect();
        assert_eq!(rows, [["m1", "vienna", "no answer"], ["m2", "berlin", "standby, 7.5 s behind"]]);
    }

    #[test]
    fn the_lag_of_a_replica_is_measured_from_the_newest_committed_entry() {
        let node = |node, role: &str, leader, committed, applied| v1::NodeStatus {
            node,
            name: format!("m{node}"),
            groups: vec![v1::GroupStatus {
                group: 1,
                role: role.into(),
                leader,
                term: 3,
                committed,
                applied,
                ..v1::GroupStatus::default()
            }],
            ..v1::NodeStatus::default()
        };
        let nodes = [node(1, "leader", 1, 90, 90), node(2, "follower", 1, 88, 85)];

        let groups = replicas(&nodes.iter().collect::<Vec<_>>());

        assert_eq!((groups.len(), &*groups[0].leader), (1, "m1"));
        assert_eq!(
            groups[0].replicas.iter().map(|replica| replica.lag).collect::<Vec<_>>(),
            [Some(0), Some(5)]
        );
    }
}
