//! Gives the statuses of tests the verdict that an API server sends with them.

use http_api::json::{ClusterStatus, GroupStatus, ManagerStatus, Member, NodeStatus};
use proto::v1;
use verdict::StatusAnswer;

pub fn judged(cluster: &ClusterStatus) -> ClusterStatus {
    let verdict = ClusterStatus::of(cluster.managers.iter().map(answer).collect()).verdict;
    ClusterStatus { verdict, ..cluster.clone() }
}

fn answer(manager: &ManagerStatus) -> StatusAnswer {
    let status = manager.status.as_ref().map(node);
    (manager.address.clone(), status.ok_or_else(|| manager.error.clone().unwrap_or_default()))
}

fn node(node: &NodeStatus) -> v1::NodeStatus {
    let member = |Member { node, name, grpc, sip, site, zone, is_standby }| v1::Member {
        node,
        name,
        grpc,
        sip,
        site,
        zone,
        is_standby,
        advertise: String::new(),
    };
    let holders = node.holders.iter().map(|holders| v1::GroupHolders {
        group: holders.group,
        voters: holders.voters.clone(),
        ..Default::default()
    });
    v1::NodeStatus {
        node: node.node,
        directory: node.directory,
        is_withdrawn: node.is_withdrawn,
        is_switching_sites: node.is_switching_sites,
        refuses_requests: node.refuses_requests,
        members: node.members.iter().cloned().map(member).collect(),
        groups: node.groups.iter().map(group).collect(),
        holders: holders.collect(),
        splitting: node.splitting.map(|split| v1::SplitInProgress { group: split.group, child: split.child }),
        diverged: node
            .diverged
            .iter()
            .map(|pair| v1::Diverged { one: pair.one, other: pair.other })
            .collect(),
        ..Default::default()
    }
}

fn group(status: &GroupStatus) -> v1::GroupStatus {
    // Only the difference of the two times counts.
    let (complete_until, log_time) =
        status.standby.as_ref().map_or((0, 0), |copy| (1, copy.lag_ms.saturating_add(1)));
    v1::GroupStatus {
        group: status.group,
        term: status.term,
        leader: status.leader,
        voters: status.voters.clone(),
        committed: status.committed,
        complete_until,
        log_time,
        ..Default::default()
    }
}
