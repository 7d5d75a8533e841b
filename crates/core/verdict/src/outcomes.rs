//! Judges what has happened to phones: the requests that dispatchers could not serve, the NOTIFYs that managers have not sent, and the
//! NOTIFYs that have not arrived.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::failed_requests::{FailedRequests, RequestServer};
use crate::findings::{ClusterVerdict, Finding, FindingKind, PhonesServed, ServicePart};
use crate::groups::GroupState;
use crate::observations::{Observations, ObservedMember};
use crate::register::ProcessSighting;
use crate::words;

/// A takeover with an election delays a NOTIFY by less than this time, and so is no finding.
const MAX_NOTIFY_DELAY: Duration = Duration::from_secs(5);
/// Some phones are always being switched off, and more of them in a large cluster. So a finding needs one lost phone for so many
/// subscriptions, which is 1 % of phones with ten keys each.
const SUBSCRIPTIONS_PER_LOST_PHONE: u64 = 1_000;
const MIN_LOST_PHONES: u64 = 20;
/// A group reports no more phones of a dispatcher, so a finding must not need more.
const MAX_LOST_PHONES: u64 = 1_000;

/// Adds the findings about requests and NOTIFYs. Reads `verdict.processes`, so the processes must be judged first.
pub(crate) fn judge(observations: &Observations, groups: &[GroupState<'_>], verdict: &mut ClusterVerdict) {
    let mut by_server = BTreeMap::<_, Vec<_>>::new();
    for (dispatcher, failed) in failures(&verdict.processes) {
        // A PBX has no sum, because its domains may belong to several tenants.
        if failed.domain.is_none() || failed.server == RequestServer::Pbx {
            by_server.entry(&failed.server).or_default().push((dispatcher, failed));
        }
    }
    let mut findings: Vec<_> = by_server.into_iter().map(|(server, all)| of_server(server, &all)).collect();
    if are_cut_short(&verdict.processes) {
        for finding in findings.iter_mut().filter(|finding| finding.kind == FindingKind::TenantPbxDown) {
            finding.text +=
                " Further PBXs may fail too, because a dispatcher has not reported all failing domains.";
        }
    }
    findings.extend(observations.serving_site().filter_map(|member| overdue_notify(member, groups)));
    findings.extend(closed_flows(observations));
    if findings.iter().any(|finding| finding.kind.is_outage() || finding.kind == FindingKind::ProxyTlsFailing)
    {
        verdict.served = verdict.served.min(PhonesServed::Partly);
    }
    verdict.findings.extend(findings);
}

/// Returns the lasting failures and the silent servers, each with the name of the running dispatcher that reports it.
pub(crate) fn failures(processes: &[ProcessSighting]) -> impl Iterator<Item = (&str, &FailedRequests)> {
    let contacts = processes.iter().filter(|process| process.is_running()).map(|process| &process.contact);
    contacts.flat_map(|contact| {
        let all = contact.outcomes.iter().flat_map(|outcomes| &outcomes.failures);
        all.filter(|failed| failed.is_silent || failed.is_lasting()).map(|failed| (&*contact.name, failed))
    })
}

/// Returns whether a running dispatcher has left failing domains out.
fn are_cut_short(processes: &[ProcessSighting]) -> bool {
    let running = processes.iter().filter(|process| process.is_running());
    running.flat_map(|process| &process.contact.outcomes).any(|outcomes| outcomes.is_incomplete)
}

fn of_server(server: &RequestServer, reports: &[(&str, &FailedRequests)]) -> Finding {
    let seen_by = words::seen_by("dispatcher", reports.iter().map(|(dispatcher, _)| *dispatcher));
    let requests: u64 = reports.iter().map(|(_, failed)| u64::from(failed.requests)).sum();
    match server {
        RequestServer::Managers => FindingKind::RequestsFailing.at(
            ServicePart::Cluster,
            format!(
                "The managers gave 503, or no answer within 5 s, to {requests} requests of phones in the last 10 s. {seen_by}"
            ),
            "If no other finding has the cause, look for a limit or for overload in the logs of the managers.",
        ),
        RequestServer::Upstream(name) => {
            let is_silent = reports.iter().all(|(_, failed)| failed.is_silent);
            let state = if is_silent { "does not answer" } else { "accepts no requests" };
            let (kind, effect) = if reports.iter().any(|(_, failed)| failed.is_lasting()) {
                (FindingKind::UpstreamDown, "so phones cannot register or call there")
            } else {
                (FindingKind::UpstreamSilent, "but no phone has sent it a request yet")
            };
            let subject = match name.as_str() {
                "default" => "The upstream in `dispatcher.upstream`".to_owned(),
                number => format!("The upstream {number} of `dispatcher.upstreams`"),
            };
            kind.at(
                ServicePart::Upstream(name.clone()),
                format!("{subject} {state}, {effect}. {seen_by}"),
                "Check that it runs, its name, its certificate, and that its firewall admits the dispatchers.",
            )
        }
        RequestServer::Pbx => {
            let domains: BTreeSet<_> = reports.iter().filter_map(|(_, failed)| failed.domain.as_deref()).collect();
            let names = words::some(domains.iter().copied());
            let state = match domains.len() {
                1 => format!("The PBX of {names} does not serve its phones"),
                _ => format!("The PBXs of {names} do not serve their phones"),
            };
            FindingKind::TenantPbxDown.at(
                ServicePart::Cluster,
                format!("{state}. {seen_by}"),
                "`vedette ctl pbx check DOMAIN` tries each part of a PBX.",
            )
        }
        RequestServer::Proxy(address) => FindingKind::ProxyTlsFailing.at(
            ServicePart::Cluster,
            format!(
                "TLS to the trusted proxy {address} fails, so lamps behind it show old states. {seen_by}"
            ),
            "It must answer TLS at its Record-Route, with a certificate that names that host and is signed by `dispatcher.upstream_ca`. The dispatcher's log has the error.",
        ),
    }
}

fn overdue_notify(member: &ObservedMember, groups: &[GroupState<'_>]) -> Option<Finding> {
    // A replica that is behind does not know that other managers have taken its subscriptions over. It has a finding of its own, and
    // so has a group without a leader.
    let current = groups.iter().filter(|state| !state.is_lost() && !state.is_behind_at(member));
    let oldest = current.filter_map(|state| member.group(state.group)).map(|own| own.due_notify).max()?;
    if oldest <= MAX_NOTIFY_DELAY {
        return None;
    }
    let age = words::rounded_duration(oldest);
    Some(FindingKind::NotifiesOverdue.at(
        member.part(),
        format!(
            "Manager {} has not sent NOTIFYs that are due for {age}, so lamps show old states.",
            member.name
        ),
        format!(
            "Check its disk, its network and its CPU. `vedette ctl member drain {}` moves its work.",
            member.name
        ),
    ))
}

/// Returns a finding for each dispatcher at which many phones were lost together. It is only a warning, because the dead line of one large
/// customer looks the same as a fault of the dispatcher's network.
fn closed_flows(observations: &Observations) -> Vec<Finding> {
    let mut by_dispatcher = BTreeMap::<&str, BTreeSet<u32>>::new();
    let mut subscriptions = 0;
    for report in observations.serving_site().filter_map(|member| member.report.as_ref()) {
        subscriptions += report.owned;
        for (dispatcher, phones) in &report.lost_phones {
            by_dispatcher.entry(dispatcher).or_default().extend(phones);
        }
    }
    let many = (subscriptions / SUBSCRIPTIONS_PER_LOST_PHONE).clamp(MIN_LOST_PHONES, MAX_LOST_PHONES);
    by_dispatcher.retain(|_, phones| phones.len() as u64 >= many);
    let mut findings = Vec::new();
    for (dispatcher, phones) in by_dispatcher {
        findings.push(FindingKind::FlowsClosed.at(
            ServicePart::Dispatcher(dispatcher.to_owned()),
            format!(
                "At least {} phones at dispatcher {dispatcher} have stopped answering NOTIFYs in the last 5 minutes, so their lamps show old states.",
                phones.len()
            ),
            "Unless a customer's line is down, check the load balancer, the firewall and the NAT in front of that dispatcher.",
        ));
    }
    findings
}
