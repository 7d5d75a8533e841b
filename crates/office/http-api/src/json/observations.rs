//! The verdict of a status that has none.

use proto::v1;
use verdict::{Observations, StatusAnswer};

use super::{ClusterStatus, GroupStatus, ManagerStatus, Member, NodeStatus, Verdict, Work};

impl ClusterStatus {
    /// Returns the verdict for a client. An API server before version 0.4.0 sends no verdict, so the rest of its answer is judged.
    pub fn verdict(&self) -> Verdict {
        if let Some(verdict) = &self.verdict {
            return verdict.clone();
        }
        let mut answers: Vec<_> = self.managers.iter().map(answer).collect();
        // The work is that of the whole cluster, so it counts once.
        if let Some(first) = answers.iter_mut().find_map(|(_, answer)| answer.as_mut().ok()) {
            first.work = self.work.iter().filter(|work| work.is_failing()).map(failing).collect();
        }
        verdict::judge(&Observations::of(&answers)).into()
    }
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

fn failing(work: &Work) -> v1::Work {
    v1::Work {
        kind: work.kind.to_string(),
        name: work.name.clone(),
        is_of_tenant: work.is_of_tenant,
        failing: 1,
        health: Some(v1::Health { last_error: work.remark(), ..Default::default() }),
        ..Default::default()
    }
}
