//! Judges the dispatchers and API servers, by the registers of the managers of the serving site.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::findings::{ClusterVerdict, Finding, FindingKind, PhonesServed, ServicePart};
use crate::observations::{ManagerReport, Observations, ObservedMember};
use crate::register::{MAX_SILENCE, ProcessContact, ProcessRole, ProcessSighting};
use crate::words;

/// The reports of the managers may be this far apart. An announced stop counts unless another contact is clearly later.
const REPORT_SKEW: Duration = Duration::from_secs(2);

pub fn judge(observations: &Observations, verdict: &mut ClusterVerdict) {
    let processes = merged(observations);
    let running: Vec<_> = processes.iter().filter(|process| process.is_running_dispatcher()).collect();
    let is_held =
        |listener: &String| running.iter().any(|process| process.contact.listeners.contains(listener));

    for process in processes.iter().filter(|process| !process.is_running()) {
        let lost = words::list(
            process.contact.listeners.iter().filter(|listener| !is_held(listener)).map(String::as_str),
        );
        if !lost.is_empty() && !process.contact.all_listeners().any(is_held) {
            verdict.served = verdict.served.min(PhonesServed::Partly);
        }
        verdict.findings.push(down(process, &lost));
    }
    for listener in running
        .iter()
        .flat_map(|process| &process.contact.absent_listeners)
        .filter(|listener| !is_held(listener))
    {
        let has_other = running.iter().any(|process| !process.contact.listeners.is_empty());
        verdict.served = verdict.served.min(if has_other { PhonesServed::Partly } else { PhonesServed::No });
        let text = format!(
            "No running dispatcher has the address {listener}, so the phones that use it are not served."
        );
        let remedy = "Move the virtual address to the host of a running dispatcher; check keepalived.";
        verdict.findings.push(FindingKind::AddressUnassigned.at(
            ServicePart::Listener(listener.clone()),
            text,
            remedy,
        ));
    }
    if running.is_empty() && are_all_known(observations) {
        verdict.served = PhonesServed::No;
        let remedy = "Start a dispatcher, or read its log and check `dispatcher.directory`.";
        verdict.findings.push(FindingKind::NoDispatcher.at(
            ServicePart::Cluster,
            "No dispatcher is connected to a manager.",
            remedy,
        ));
    }
    let mut healthy = Vec::new();
    for process in running.iter().filter(|process| !process.contact.is_leaving) {
        match cut_off(observations, process, verdict) {
            Some(finding) => {
                limit_tolerance(observations, process, verdict);
                verdict.findings.push(finding);
            }
            None => healthy.push(&process.contact),
        }
    }
    verdict.tolerance.dispatchers = spare_dispatchers(&healthy);
    verdict.processes = processes;
}

/// Returns a finding about a manager that lacks all of several dispatchers, as after a pause or behind a firewall. That manager is what
/// the broken links have in common.
pub fn unreached_manager(
    observations: &Observations,
    member: &ObservedMember,
    report: &ManagerReport,
) -> Option<Finding> {
    if report.is_new || report.processes.as_ref()?.iter().any(ProcessSighting::is_running_dispatcher) {
        return None;
    }
    let all = observations.serving_site().filter_map(sightings).flatten();
    // A dispatcher that has just started or stopped is not at all managers.
    let steady = all.filter(|process| {
        process.is_running_dispatcher()
            && !process.contact.is_leaving
            && process.silent_for <= REPORT_SKEW
            && process.connected_for > MAX_SILENCE
    });
    let dispatchers: BTreeSet<_> = steady.map(|process| process.contact.name.as_str()).collect();
    if dispatchers.len() < 2 {
        return None;
    }
    Some(FindingKind::ManagerCutOff.at(
        member.part(),
        format!("No dispatcher is connected to manager {}, although they reach other managers.", member.name),
        "Unless it has just woken from a pause, check the firewall and the MTU on the way to its `manager.sip`.",
    ))
}

/// The phones of a dispatcher need one of the managers that it reaches, however many managers keep the majority.
fn limit_tolerance(observations: &Observations, dispatcher: &ProcessSighting, verdict: &mut ClusterVerdict) {
    let is_connected = |process: &ProcessSighting| is_same(process, dispatcher) && process.is_running();
    let reached = observations
        .serving_site()
        .filter(|member| sightings(member).is_none_or(|seen| seen.iter().any(is_connected)));
    let reached: Vec<_> = reached.filter(|member| member.report.is_some()).collect();
    let zones: BTreeSet<_> = reached.iter().map(|member| &member.zone).collect();
    let tolerance = &mut verdict.tolerance;
    tolerance.managers = tolerance.managers.min(reached.len().saturating_sub(1));
    tolerance.zones = tolerance.zones.min(zones.len().saturating_sub(1));
}

/// Only a dispatcher with the same listener can serve the phones of a failed dispatcher. Beside a shared address a dispatcher usually
/// listens on its host's own address, which phones do not use.
fn spare_dispatchers(healthy: &[&ProcessContact]) -> usize {
    let sharing = |listener: &String| {
        healthy.iter().filter(|other| other.all_listeners().any(|own| own == listener)).count()
    };
    let counts =
        healthy.iter().map(|contact| contact.all_listeners().map(sharing).max().unwrap_or(healthy.len()));
    counts.min().unwrap_or(0).saturating_sub(1)
}

/// Returns the latest sighting of each process that runs or has failed.
fn merged(observations: &Observations) -> Vec<ProcessSighting> {
    let mut all: Vec<_> = observations.serving_site().filter_map(sightings).flatten().cloned().collect();
    all.sort_by_cached_key(|process| {
        let skew = if process.contact.is_leaving { Duration::ZERO } else { REPORT_SKEW };
        (process.contact.role, process.contact.name.clone(), process.silent_for.saturating_add(skew))
    });
    all.dedup_by(|older, latest| is_same(older, latest));
    all.retain(|process| process.is_running() || !process.contact.is_leaving);
    all
}

fn down(process: &ProcessSighting, lost_listeners: &str) -> Finding {
    let name = &process.contact.name;
    let (kind, part, role) = match process.contact.role {
        ProcessRole::Dispatcher => {
            (FindingKind::DispatcherDown, ServicePart::Dispatcher(name.clone()), "Dispatcher")
        }
        ProcessRole::ApiServer => {
            (FindingKind::ApiServerDown, ServicePart::ApiServer(name.clone()), "API server")
        }
    };
    let time = words::lasting(process.silent_for);
    let verb = if time.is_empty() { "has lost" } else { "has had no" };
    let mut text = format!("{role} {name} {verb} contact with the managers{time}.");
    if !lost_listeners.is_empty() {
        text += &format!(
            " Phones that use {lost_listeners} are not served until they change to another address."
        );
    }
    kind.at(
        part,
        text,
        "Start it, or check its network. If it is gone for good: `vedette ctl member remove ADDRESS`.",
    )
}

/// A manager cannot send NOTIFYs through a dispatcher that is connected only to other managers.
fn cut_off(
    observations: &Observations,
    dispatcher: &ProcessSighting,
    verdict: &ClusterVerdict,
) -> Option<Finding> {
    let is_connected = |process: &ProcessSighting| is_same(process, dispatcher) && process.is_running();
    let mut all = observations.serving_site().filter_map(sightings).flatten();
    // A dispatcher that has just started or stopped is not at all managers.
    if dispatcher.silent_for > REPORT_SKEW
        || !all.any(|process| is_connected(process) && process.connected_for > MAX_SILENCE)
    {
        return None;
    }
    let serving = observations
        .reports()
        .filter(|(member, report)| !member.is_standby && !report.is_new && !report.is_withdrawn);
    // If the manager has a finding of its own, the dispatchers are not the cause.
    let serving = serving.filter(|(member, _)| !verdict.is_missing(&member.name));
    let unreached =
        serving.filter(|(member, _)| sightings(member).is_some_and(|seen| !seen.iter().any(is_connected)));
    let managers = words::list(unreached.map(|(member, _)| member.name.as_str()));
    if managers.is_empty() {
        return None;
    }
    let name = &dispatcher.contact.name;
    let text = format!(
        "Dispatcher {name} is not connected to {managers}, so some of its phones may get no updates."
    );
    let remedy = "Read its log, and check the network and the firewall on the way to `manager.sip`.";
    Some(FindingKind::DispatcherCutOff.at(ServicePart::Dispatcher(name.clone()), text, remedy))
}

/// Returns whether a manager of the serving site answers, and all that answer report their processes.
fn are_all_known(observations: &Observations) -> bool {
    let mut answering = observations.serving_site().filter(|member| member.report.is_some()).peekable();
    answering.peek().is_some() && answering.all(|member| sightings(member).is_some())
}

fn sightings(member: &ObservedMember) -> Option<&[ProcessSighting]> {
    member.report.as_ref()?.processes.as_deref()
}

fn is_same(one: &ProcessSighting, other: &ProcessSighting) -> bool {
    one.contact.role == other.contact.role && one.contact.name == other.contact.name
}
