//! Judges what the managers have found out themselves: resources, differing states, clocks, versions, and work in the background.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use crate::findings::{ClusterVerdict, Finding, FindingKind, ServicePart};
use crate::observations::{
    ClusterRestriction, FailingWork, ManagerReport, Observations, ObservedMember, ScarceResource, WorkArea,
};
use crate::register::{ProcessRole, ProcessSighting};
use crate::words;

pub fn judge(observations: &Observations, verdict: &mut ClusterVerdict) {
    // After a failure the other managers may need new connections to each other.
    if observations.failing_work.iter().any(|work| work.area == WorkArea::Certificate) {
        verdict.tolerance.managers = 0;
        verdict.tolerance.zones = 0;
    }
    let findings = &mut verdict.findings;
    for (member, report) in observations.reports() {
        findings.extend(resources(member, report));
        findings.extend(report.restriction.map(restricted));
        findings.extend(report.wrong_clocks.iter().map(|(name, ahead)| wrong_clock(name, *ahead)));
        for [one, other] in &report.diverged {
            findings.extend(diverged(observations, *one, *other));
            findings.extend(diverged(observations, *other, *one));
        }
    }
    let names_clock = findings.iter().any(|finding| finding.kind == FindingKind::ClockWrong);
    let work = observations.failing_work.iter().filter(|work| work.area != WorkArea::Clock || !names_clock);
    // The other site is absent because it serves a second cluster, so "start its managers" would contradict that remedy.
    let has_rival = observations.failing_work.iter().any(|work| work.area == WorkArea::Rival);
    let work = work.filter(|work| work.area != WorkArea::AbsentSite || !has_rival);
    findings.extend(work.map(failing));
    if observations.has_time_jumped {
        let text =
            "The time has jumped forward, after a stop of all managers or because their clocks are wrong.";
        findings.push(FindingKind::TimeJumped.at(
            ServicePart::Cluster,
            text,
            "Check the time with `vedette ctl clock`.",
        ));
    }
    findings.extend(versions(observations, &verdict.processes));
    findings.extend(refused_settings(observations, &verdict.processes));
    if observations.has_demo_accounts {
        findings.extend(open_demo(&verdict.processes));
    }
}

/// Returns a finding if other machines can use the demo accounts. A reader who gets no addresses does not get this finding.
fn open_demo(processes: &[ProcessSighting]) -> Option<Finding> {
    let contacts = processes.iter().filter(|process| process.is_running()).map(|process| &process.contact);
    let addresses = contacts.flat_map(|contact| match contact.role {
        ProcessRole::Dispatcher => &contact.listeners[..],
        ProcessRole::ApiServer => std::slice::from_ref(&contact.name),
    });
    let address = addresses
        .filter_map(|address| address.parse::<SocketAddr>().ok())
        .find(|address| !address.ip().is_loopback())?;
    Some(FindingKind::DemoAccounts.at(
        ServicePart::Cluster,
        format!("The demo accounts, such as alice, have public passwords and work at {address}."),
        "Give the cluster your own accounts or a PBX; see \"The demo accounts\" in docs/installing.md.",
    ))
}

fn resources(member: &ObservedMember, report: &ManagerReport) -> Option<Finding> {
    const MORE_DISK: &str = "Free or enlarge its disk.";
    let (kind, state, remedy) = match report.shortage {
        Some(ScarceResource::Disk) => {
            (FindingKind::Shortage, "is short of disk space and refuses new state", MORE_DISK)
        }
        Some(ScarceResource::Memory) => (
            FindingKind::Shortage,
            "is short of memory and refuses new state",
            "Give it more memory, or add managers.",
        ),
        None if report.is_disk_low => {
            (FindingKind::DiskLow, "has less than 10 % of its disk available", MORE_DISK)
        }
        None => return None,
    };
    Some(kind.at(member.part(), format!("Manager {} {state}.", member.name), remedy))
}

fn refused_settings(observations: &Observations, processes: &[ProcessSighting]) -> Option<Finding> {
    let managers = observations.reports().filter(|(_, report)| report.has_refused_settings);
    let others =
        processes.iter().filter(|process| process.is_running() && process.contact.has_refused_settings);
    let names = managers.map(|(member, _)| &*member.name).chain(others.map(|process| &*process.contact.name));
    let names = words::list(names);
    if names.is_empty() {
        return None;
    }
    Some(FindingKind::SettingsRefused.at(
        ServicePart::Cluster,
        format!("The changed settings were refused by {names}. The former values apply, and the next start may fail."),
        "The log names the mistake. Correct the file, test it with `vedette check`, and reload.",
    ))
}

fn restricted(restriction: ClusterRestriction) -> Finding {
    match restriction {
        ClusterRestriction::Drill => FindingKind::Drill.at(
            ServicePart::Cluster,
            "This cluster is a drill: it contacts no connector, PBX or peer.",
            "For production, restore the backup without `--drill`.",
        ),
        ClusterRestriction::Held => FindingKind::Held.at(
            ServicePart::Cluster,
            "This cluster was restored under another secret and is held: it contacts no connector, PBX or peer.",
            "If it replaces production, run `vedette ctl hold release`.",
        ),
    }
}

fn wrong_clock(name: &str, ahead: i64) -> Finding {
    let difference = words::rounded_duration(Duration::from_millis(ahead.unsigned_abs()));
    let direction = if ahead > 0 { "ahead of" } else { "behind" };
    let text = format!("The clock of {name} is {difference} {direction} the other clocks.");
    FindingKind::ClockWrong.at(
        ServicePart::Manager(name.to_owned()),
        text,
        "Check the time service (NTP) there.",
    )
}

fn diverged(observations: &Observations, one: u64, other: u64) -> Option<Finding> {
    let one = observations.member(one)?;
    let text =
        format!("Managers {} and {} have different states.", one.name, observations.member(other)?.name);
    let remedy = "Take a backup, then follow \"VedetteReplicasDiverged\" in docs/monitoring.md.";
    Some(FindingKind::Diverged.at(one.part(), text, remedy))
}

fn failing(FailingWork { area, title, reason, observers }: &FailingWork) -> Finding {
    let in_background = format!("Work in the background is failing: {title}.");
    let (kind, mut text) = match area {
        WorkArea::Clock => {
            let reason = if reason.is_empty() { String::new() } else { format!(": {reason}") };
            return FindingKind::ClockWrong.at(
                ServicePart::Cluster,
                format!("The time is wrong{reason}."),
                "See `vedette ctl clock`.",
            );
        }
        WorkArea::AbsentSite => {
            let site = title.split_once(' ').map_or("", |(_, name)| name);
            let text = "No site can take over: no manager of the other site in `manager.members` has joined.";
            let remedy = "Start its managers, or read their logs; they lose the changes that this cluster lacks. If the site is given up, \
                delete it from that list.";
            return FindingKind::StandbySiteDown.at(ServicePart::Site(site.to_owned()), text, remedy);
        }
        WorkArea::Certificate => {
            let manager = title.split_once(' ').map_or("", |(_, name)| name);
            let text = format!(
                "The certificate of manager {manager} has expired or lacks its address, so its new connections fail."
            );
            let remedy = "Replace the files of [tls] at all processes before you restart any; they are read within 10 s.";
            return FindingKind::WorkFailing.at(ServicePart::Manager(manager.to_owned()), text, remedy);
        }
        WorkArea::Rival => return second_cluster(title.split_once(' ').map_or("", |(_, name)| name)),
        WorkArea::Billing => {
            billing_failing("The last call to billing has failed, or the accounts file cannot be used.")
        }
        WorkArea::Adapters => {
            billing_failing("No auth-adapter answers, so the state of billing itself is unknown.")
        }
        WorkArea::AdaptersOrBilling => {
            billing_failing("The auth-adapters do not answer, or cannot use billing or the accounts file.")
        }
        WorkArea::Operator => (FindingKind::WorkFailing, in_background),
        WorkArea::Tenant => (FindingKind::TenantWorkFailing, in_background),
    };
    if !observers.is_empty() {
        text += &format!(" {}", words::seen_by("manager", observers.iter().map(String::as_str)));
    }
    let remedy = match area {
        WorkArea::Adapters => {
            "Start the auth-adapters or read their logs, and check their addresses in `manager.auth`."
        }
        _ => "The reason is in the table WORK, which `vedette ctl status` prints with the operator's token.",
    };
    kind.at(ServicePart::Work(title.clone()), text, remedy)
}

fn billing_failing(cause: &str) -> (FindingKind, String) {
    let text = format!(
        "A part of the service is failing: billing. {cause} New phones, new keys and changed accounts may be refused."
    );
    (FindingKind::BillingFailing, text)
}

fn second_cluster(manager: &str) -> Finding {
    let text = format!(
        "Both sites were promoted: {manager} serves a second cluster, so phones can show wrong states."
    );
    let remedy = "Choose the site to keep; the changes that only the other site has acknowledged are lost. Stop all managers of that other \
        site, then follow \"Both sites were promoted\" in docs/sites.md.";
    FindingKind::SecondCluster.at(ServicePart::Manager(manager.to_owned()), text, remedy)
}

fn versions(observations: &Observations, processes: &[ProcessSighting]) -> Option<Finding> {
    let of_managers = observations.reports().map(|(_, report)| report.version.as_str());
    let running = processes.iter().filter(|process| process.is_running() && !process.contact.is_leaving);
    let versions: BTreeSet<_> =
        of_managers.chain(running.map(|process| process.contact.version.as_str())).collect();
    if versions.len() > 1 {
        let versions = words::list(versions.into_iter());
        let text = format!("The processes run different versions: {versions}.");
        return Some(FindingKind::MixedVersions.at(
            ServicePart::Cluster,
            text,
            "Complete the upgrade or the rollback.",
        ));
    }
    // A manager that does not answer may run the older version.
    let all_answer = observations.reports().count() == observations.members.len();
    if all_answer && observations.reports().any(|(_, report)| report.supports_higher_level) {
        let text = "The upgrade is not finished, so its new features are off and a rollback is possible.";
        return Some(FindingKind::UpgradeUnfinished.at(
            ServicePart::Cluster,
            text,
            "Run `vedette ctl upgrade finish`.",
        ));
    }
    None
}
