//! Turns the answers of the managers into the input of the verdict. Managers, API servers and `ctl` all use this conversion.

use std::time::Duration;

use proto::v1;
use verdict::{
    ClusterRestriction, ClusterVerdict, FailingWork, GroupReport, ManagerReport, Observations,
    ObservedMember, ProcessContact, ProcessRole, ProcessSighting, ScarceResource, WorkArea,
};

use super::{BackgroundWork, ClusterStatus, GroupStatus, ManagerStatus, Member, NodeStatus, Verdict, Work};

impl ClusterStatus {
    /// Returns the status with its verdict. Each answer comes with the address that was asked.
    pub fn of(answers: Vec<(String, Result<v1::NodeStatus, String>)>) -> ClusterStatus {
        let mut status = ClusterStatus::without_verdict(answers);
        status.verdict = Some(status.judge().into());
        status
    }

    pub fn without_verdict(answers: Vec<(String, Result<v1::NodeStatus, String>)>) -> ClusterStatus {
        let work = Work::of(answers.iter().filter_map(|(_, answer)| answer.as_ref().ok()));
        let managers = answers.into_iter().map(|(address, answer)| match answer {
            Ok(status) => {
                ManagerStatus { address, reachable: true, error: None, status: Some(status.into()) }
            }
            Err(reason) => ManagerStatus { address, reachable: false, error: Some(reason), status: None },
        });
        ClusterStatus { verdict: None, managers: managers.collect(), work }
    }

    /// Returns the verdict for a client. An API server before version 0.4.0 sends no verdict, so the rest of its answer is judged.
    pub fn verdict(&self) -> Verdict {
        self.verdict.clone().unwrap_or_else(|| self.judge().into())
    }

    /// A status that was read from JSON lacks some observations, so a client calls [`Self::verdict`].
    pub fn judge(&self) -> ClusterVerdict {
        verdict::judge(&self.observations())
    }

    pub fn observations(&self) -> Observations {
        let Some(newest) = self.nodes().max_by_key(|node| node.directory) else {
            return Observations::default();
        };
        let has_jumped =
            |work: &Work| work.kind == BackgroundWork::Clock && !work.health.passed_over.is_empty();
        Observations {
            members: newest.members.iter().map(|member| self.observed(member)).collect(),
            placed: newest.holders.iter().map(|holders| (holders.group, holders.voters.clone())).collect(),
            opening_group: newest.splitting.map(|split| split.child),
            failing_work: self.work.iter().filter(|work| work.is_failing()).map(failing).collect(),
            is_switching_sites: newest.is_switching_sites,
            agreed_founder: self.nodes().map(|node| node.agreed_founder).find(|founder| *founder != 0),
            has_time_jumped: self.work.iter().any(has_jumped),
            has_demo_accounts: self.work.iter().any(|work| work.kind == BackgroundWork::Demo),
        }
    }

    fn nodes(&self) -> impl Iterator<Item = &NodeStatus> {
        self.managers.iter().filter_map(|manager| manager.status.as_ref())
    }

    fn observed(&self, member: &Member) -> ObservedMember {
        let asked = self.managers.iter().find(|manager| manager.address == member.grpc);
        ObservedMember {
            node: member.node,
            name: member.name.clone(),
            site: member.site.clone(),
            zone: member.zone.clone(),
            is_standby: member.is_standby,
            report: self.nodes().find(|node| node.node == member.node).map(report),
            error: asked.and_then(|manager| manager.error.clone()).unwrap_or_default(),
        }
    }
}

fn report(node: &NodeStatus) -> ManagerReport {
    let common = ManagerReport {
        is_withdrawn: node.is_withdrawn,
        refuses_requests: node.refuses_requests,
        diverged: node.diverged.iter().map(|pair| [pair.one, pair.other]).collect(),
        ..ManagerReport::default()
    };
    let Some(observed) = &node.observed else {
        return ManagerReport { groups: node.groups.iter().map(group_at_level_3).collect(), ..common };
    };
    let dispatchers = observed.dispatchers.iter().map(|process| sighting(ProcessRole::Dispatcher, process));
    let api_servers = observed.api_servers.iter().map(|process| sighting(ProcessRole::ApiServer, process));
    ManagerReport {
        version: observed.version.clone(),
        supports_higher_level: observed.supports > node.level,
        groups: observed.groups.iter().map(|observed| group(node, observed)).collect(),
        processes: Some(dispatchers.chain(api_servers).collect()),
        is_new: observed.is_new,
        recent_refusals: observed.recent_refusals,
        is_disk_low: observed.is_disk_low,
        shortage: if observed.lacks_disk {
            Some(ScarceResource::Disk)
        } else {
            observed.lacks_memory.then_some(ScarceResource::Memory)
        },
        wrong_clocks: observed.wrong_clocks.clone().into_iter().collect(),
        restriction: if observed.is_drill {
            Some(ClusterRestriction::Drill)
        } else {
            observed.is_held.then_some(ClusterRestriction::Held)
        },
        ..common
    }
}

fn group(node: &NodeStatus, observed: &v1::ObservedGroup) -> GroupReport {
    GroupReport {
        group: observed.group,
        term: observed.term,
        leaderless_for: observed.leaderless_ms.map(Duration::from_millis),
        voters: observed.voters.clone(),
        lags: observed.lags_ms.iter().map(|(node, lag)| (*node, Duration::from_millis(*lag))).collect(),
        committed: node
            .groups
            .iter()
            .find(|status| status.group == observed.group)
            .map_or(0, |status| status.committed),
    }
}

fn group_at_level_3(status: &GroupStatus) -> GroupReport {
    let leaderless_for = match &status.standby {
        Some(copy) => Some(Duration::from_millis(copy.lag_ms)),
        None => (status.leader == 0).then_some(Duration::MAX),
    };
    GroupReport {
        group: status.group,
        term: status.term,
        leaderless_for,
        voters: status.voters.clone(),
        committed: status.committed,
        ..GroupReport::default()
    }
}

fn sighting(role: ProcessRole, process: &v1::ObservedProcess) -> ProcessSighting {
    let v1::ObservedProcess {
        name,
        version,
        is_leaving,
        silent_ms,
        connected_ms,
        listeners,
        absent_listeners,
    } = process.clone();
    ProcessSighting {
        contact: ProcessContact { role, name, version, is_leaving, listeners, absent_listeners },
        silent_for: Duration::from_millis(silent_ms),
        connected_for: Duration::from_millis(connected_ms),
    }
}

fn failing(work: &Work) -> FailingWork {
    let area = match work.kind {
        BackgroundWork::Billing => WorkArea::Billing,
        BackgroundWork::Certificate => WorkArea::Certificate,
        BackgroundWork::Clock => WorkArea::Clock,
        BackgroundWork::Rival => WorkArea::Rival,
        BackgroundWork::Site => WorkArea::AbsentSite,
        _ if work.is_of_tenant => WorkArea::Tenant,
        _ => WorkArea::Operator,
    };
    // One finding for each kind, however many tenants there are.
    let title = if area == WorkArea::Tenant { format!("{} (tenants)", work.kind) } else { work.title() };
    FailingWork { area, title, reason: work.remark() }
}
