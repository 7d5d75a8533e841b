//! The contents of a support archive.

use std::collections::{BTreeMap, BTreeSet};

use proto::v1::{self, ReportedRoleKind};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use verdict::StatusAnswer;

use super::ClusterStatus;

/// `GET /v1/support`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SupportArchive {
    pub status: ClusterStatus,
    pub processes: Vec<SupportProcess>,
    /// The parts that have sent no report: they are down, too slow, or older than version 0.4.0.
    pub missing: Vec<SupportPart>,
}

/// The report of one process.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SupportProcess {
    /// The main role comes first.
    pub parts: Vec<SupportPart>,
    pub version: String,
    pub commit: String,
    /// The settings in force, as `vedette settings` prints them.
    pub settings: String,
    /// In the text format of Prometheus.
    pub metrics: String,
    /// The latest lines, oldest first. `…` stands for a value that is left out.
    pub log: String,
}

/// One role of a process.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SupportPart {
    pub role: SupportRole,
    /// The name of a manager, or an address.
    pub name: String,
}

text_enum! {
    /// The role of a process.
    SupportRole {
        Manager = "manager",
        Dispatcher = "dispatcher",
        AuthAdapter = "auth_adapter",
        ApiServer = "api_server",
    }
}

impl SupportArchive {
    /// Lists each process once, and names the parts of the cluster that have no report.
    pub fn of(mut managers: Vec<StatusAnswer>, collected: Vec<v1::CollectedReports>) -> SupportArchive {
        managers.iter_mut().filter_map(|(_, answer)| answer.as_mut().ok()).for_each(remove_reasons);
        let mut missing = manager_parts(&managers);
        let status = ClusterStatus::of(managers);
        for process in status.verdict.iter().flat_map(|verdict| &verdict.processes) {
            missing.push(SupportPart { role: process.role.as_str().into(), name: process.name.clone() });
        }
        missing.extend(silent_adapters(&collected));

        let reports = collected.into_iter().flat_map(|answer| answer.reports);
        let reports: BTreeMap<_, _> = reports.map(|report| (report.instance, report)).collect();
        let mut processes: Vec<_> = reports.into_values().map(SupportProcess::from).collect();
        processes.sort_by_cached_key(|process| process.parts.first().map(ToString::to_string));
        missing.retain(|part| !processes.iter().any(|process| process.parts.contains(part)));
        SupportArchive { status, processes, missing }
    }
}

impl std::fmt::Display for SupportPart {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{} {}", self.role, self.name)
    }
}

impl From<v1::SupportReport> for SupportProcess {
    fn from(report: v1::SupportReport) -> SupportProcess {
        let v1::SupportReport { roles, version, commit, settings, metrics, log, .. } = report;
        SupportProcess {
            parts: roles.into_iter().map(Into::into).collect(),
            version,
            commit,
            settings,
            metrics,
            log,
        }
    }
}

impl From<v1::ReportedRole> for SupportPart {
    fn from(reported: v1::ReportedRole) -> SupportPart {
        let role = match reported.kind() {
            ReportedRoleKind::Manager => SupportRole::Manager,
            ReportedRoleKind::Dispatcher => SupportRole::Dispatcher,
            ReportedRoleKind::AuthAdapter => SupportRole::AuthAdapter,
            ReportedRoleKind::ApiServer => SupportRole::ApiServer,
            ReportedRoleKind::Unspecified => SupportRole::default(),
        };
        SupportPart { role, name: reported.name }
    }
}

/// The reason for a failure of work in the background may quote a user, a URL or the answer of another server.
fn remove_reasons(status: &mut v1::NodeStatus) {
    for health in status.work.iter_mut().filter_map(|work| work.health.as_mut()) {
        health.last_error.clear();
        health.passed_over.clear();
    }
}

/// Names a silent manager by its address if no other manager lists it.
fn manager_parts(managers: &[StatusAnswer]) -> Vec<SupportPart> {
    let members =
        managers.iter().filter_map(|(_, answer)| answer.as_ref().ok()).flat_map(|status| &status.members);
    let names: BTreeMap<_, _> = members.map(|member| (&member.grpc, &member.name)).collect();
    let mut parts = Vec::new();
    for (address, answer) in managers {
        let name = match answer {
            Ok(status) => &status.name,
            Err(_) => names.get(address).copied().unwrap_or(address),
        };
        parts.push(SupportPart { role: SupportRole::Manager, name: name.clone() });
    }
    parts
}

/// Returns the auth-adapters that have answered no manager.
fn silent_adapters(collected: &[v1::CollectedReports]) -> Vec<SupportPart> {
    let answering: BTreeSet<_> = collected.iter().flat_map(|answer| &answer.answering_adapters).collect();
    let silent: BTreeSet<_> = collected.iter().flat_map(|answer| &answer.silent_adapters).collect();
    silent
        .difference(&answering)
        .map(|name| SupportPart { role: SupportRole::AuthAdapter, name: (*name).clone() })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_process_is_listed_once_and_the_silent_parts_are_named() {
        let members = vec![v1::Member { name: "m2".into(), grpc: "b:1".into(), ..Default::default() }];
        let status = v1::NodeStatus { name: "m1".into(), members, ..Default::default() };
        let managers = vec![("a:1".into(), Ok(status)), ("b:1".into(), Err("no answer".into()))];
        let roles = vec![v1::ReportedRole { kind: ReportedRoleKind::Manager.into(), name: "m1".into() }];
        let answer = |answering: &str, silent: &str| v1::CollectedReports {
            reports: vec![v1::SupportReport { instance: 7, roles: roles.clone(), ..Default::default() }],
            answering_adapters: vec![answering.into()],
            silent_adapters: vec![silent.into()],
        };

        let archive = SupportArchive::of(managers, vec![answer("x:1", "y:1"), answer("y:1", "z:1")]);

        let missing: Vec<_> = archive.missing.iter().map(ToString::to_string).collect();
        assert_eq!(archive.processes.len(), 1);
        assert_eq!(missing, ["manager m2", "auth_adapter z:1"]);
    }

    #[test]
    fn the_reasons_of_failed_work_are_left_out() {
        let reason = "alice@lab.test".to_owned();
        let health = v1::Health {
            last_failure: 1,
            last_error: reason.clone(),
            passed_over: vec![reason],
            ..Default::default()
        };
        let work = vec![v1::Work { kind: "billing".into(), health: Some(health), ..Default::default() }];
        let managers = vec![("a:1".into(), Ok(v1::NodeStatus { work, ..Default::default() }))];

        let text = serde_json::to_string(&SupportArchive::of(managers, Vec::new())).unwrap();

        assert!(text.contains("billing") && !text.contains("alice"), "{text}");
    }
}
