//! Turns the answers of the managers into the input of the verdict. Managers and API servers both use this conversion.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use proto::v1::{self, Health, NodeStatus, Work};

use crate::observations::{
    ClusterRestriction, FailingWork, GroupReport, ManagerReport, Observations, ObservedMember,
    ScarceResource, WorkArea,
};
use crate::register::{ProcessContact, ProcessRole, ProcessSighting};

const CATALOGUE: &str = "catalogue";

/// The address at which a manager was asked, and its status or why it gave none.
pub type StatusAnswer = (String, Result<NodeStatus, String>);

/// The managers that report a failure, each with its report, by the kind and the name of the work.
type FailureReports<'a> = BTreeMap<(&'a str, &'a str), Vec<(&'a str, &'a Work)>>;

impl Observations {
    pub fn of(answers: &[StatusAnswer]) -> Observations {
        let Some(newest) = nodes(answers).max_by_key(|node| node.directory) else {
            return Observations::default();
        };
        let work = Work::merged(nodes(answers).flat_map(|node| node.work.clone()));
        // The entry of the catalogue is the view of one manager. Whether a group has a majority follows from the reports of all.
        let failing_work = work.iter().filter(|work| work.is_failing() && work.kind != CATALOGUE);
        let reports = failure_reports(answers);
        Observations {
            members: newest.members.iter().map(|member| observed(member, answers)).collect(),
            is_one_machine: newest.members.iter().all(is_on_loopback),
            placed: newest.holders.iter().map(|holders| (holders.group, holders.voters.clone())).collect(),
            opening_group: newest.splitting.map(|split| split.child),
            failing_work: failing_work.map(|work| failing(work, &reports)).collect(),
            billing: work.iter().find_map(|work| work.health.as_ref()?.billing),
            is_switching_sites: newest.is_switching_sites,
            agreed_founder: nodes(answers).map(|node| node.agreed_founder).find(|founder| *founder != 0),
            has_time_jumped: work.iter().any(has_time_jumped),
            has_demo_accounts: work.iter().any(|work| work.kind == "demo"),
        }
    }
}

fn nodes(answers: &[StatusAnswer]) -> impl Iterator<Item = &NodeStatus> {
    answers.iter().filter_map(|(_, answer)| answer.as_ref().ok())
}

fn is_on_loopback(member: &v1::Member) -> bool {
    member.grpc.parse().is_ok_and(|address: SocketAddr| address.ip().is_loopback())
}

fn observed(member: &v1::Member, answers: &[StatusAnswer]) -> ObservedMember {
    let asked = answers.iter().find(|(address, _)| *address == member.grpc);
    ObservedMember {
        node: member.node,
        name: member.name.clone(),
        site: member.site.clone(),
        zone: member.zone.clone(),
        is_standby: member.is_standby,
        report: nodes(answers).find(|node| node.node == member.node).map(report),
        error: asked.and_then(|(_, answer)| answer.as_ref().err()).cloned().unwrap_or_default(),
    }
}

fn report(node: &NodeStatus) -> ManagerReport {
    let common = ManagerReport {
        is_withdrawn: node.is_withdrawn,
        refuses_requests: node.refuses_requests,
        cannot_reach: node.cannot_reach.clone(),
        without_progress: node.without_progress.clone(),
        sync: Duration::from_micros(node.sync_micros),
        owned: node.groups.iter().filter_map(|group| group.counts).map(|counts| counts.owned).sum(),
        lost_phones: lost_phones(node),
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
        has_refused_settings: observed.has_refused_settings,
        settings: observed.settings.clone(),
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

fn lost_phones(node: &NodeStatus) -> BTreeMap<String, BTreeSet<u32>> {
    let mut by_dispatcher = BTreeMap::<_, BTreeSet<_>>::new();
    for lost in node.groups.iter().flat_map(|group| &group.lost_phones) {
        by_dispatcher.entry(lost.dispatcher.clone()).or_default().extend(lost.phones.iter().copied());
    }
    by_dispatcher
}

fn group(node: &NodeStatus, observed: &v1::ObservedGroup) -> GroupReport {
    let status = node.groups.iter().find(|status| status.group == observed.group);
    let counts = status.and_then(|status| status.counts);
    let listeners = status.into_iter().flat_map(|status| &status.subscribed_listeners);
    GroupReport {
        group: observed.group,
        term: observed.term,
        leaderless_for: observed.leaderless_ms.map(Duration::from_millis),
        voters: observed.voters.clone(),
        lags: observed.lags_ms.iter().map(|(node, lag)| (*node, Duration::from_millis(*lag))).collect(),
        committed: status.map_or(0, |status| status.committed),
        due_notify: Duration::from_millis(counts.map_or(0, |counts| counts.due_notify_ms)),
        subscribed_listeners: listeners
            .map(|listener| (listener.address.clone(), listener.has_udp))
            .collect(),
    }
}

fn group_at_level_3(status: &v1::GroupStatus) -> GroupReport {
    let is_standby = status.complete_until > 0;
    let leaderless_for = if is_standby {
        Some(Duration::from_millis(status.log_time.saturating_sub(status.complete_until)))
    } else {
        (status.leader == 0).then_some(Duration::MAX)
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
        configured_listeners,
        is_removed,
        outcomes,
        has_refused_settings,
        settings,
    } = process.clone();
    ProcessSighting {
        contact: ProcessContact {
            role,
            name,
            version,
            is_leaving,
            listeners,
            absent_listeners,
            configured_listeners,
            is_removed,
            outcomes: outcomes.map(Into::into),
            has_refused_settings,
            settings,
            uptime: Duration::ZERO,
        },
        silent_for: Duration::from_millis(silent_ms),
        connected_for: Duration::from_millis(connected_ms),
    }
}

fn has_time_jumped(work: &Work) -> bool {
    work.kind == "clock" && work.health.as_ref().is_some_and(|health| !health.passed_over.is_empty())
}

/// Indexes the reports, because a search for each failing PBX would cost the square of their number.
fn failure_reports(answers: &[StatusAnswer]) -> FailureReports<'_> {
    let mut reports = FailureReports::new();
    for node in nodes(answers) {
        for work in node.work.iter().filter(|work| work.is_failing()) {
            reports.entry((&work.kind, &work.name)).or_default().push((&node.name, work));
        }
    }
    reports
}

fn failing<'a>(work: &'a Work, all: &FailureReports<'a>) -> FailingWork {
    let Work { kind, name, .. } = work;
    let reports = all.get(&(kind.as_str(), name.as_str())).map(Vec::as_slice).unwrap_or_default();
    let area = match kind.as_str() {
        // The least certain report decides, so that no finding clears the adapters without evidence.
        "billing" => {
            match reports.iter().map(|(_, own)| own.health.as_ref()?.reaches_adapter).min().flatten() {
                Some(true) => WorkArea::Billing,
                Some(false) => WorkArea::Adapters,
                None => WorkArea::AdaptersOrBilling,
            }
        }
        "certificate" => WorkArea::Certificate,
        "clock" => WorkArea::Clock,
        "rival" => WorkArea::Rival,
        "site" => WorkArea::AbsentSite,
        _ if work.is_of_tenant => WorkArea::Tenant,
        _ => WorkArea::Operator,
    };
    // One finding for each kind, however many tenants there are.
    let title = if area == WorkArea::Tenant { format!("{kind} (tenants)") } else { format!("{kind} {name}") };
    let reason = work.health.as_ref().map(|health: &Health| health.last_error.clone());
    // The work of tenants has one finding for many entries, so the observers of one entry would mislead.
    let observing = reports.iter().filter(|_| area != WorkArea::Tenant);
    let observers = observing.map(|(manager, _)| (*manager).to_owned()).collect();
    FailingWork { area, title: title.trim_end().to_owned(), reason: reason.unwrap_or_default(), observers }
}
