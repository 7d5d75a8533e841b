//! Finds the managers that answer the observer, but lack a working link to other managers or do not keep up with them.
//!
//! Such a manager may be current through the present leader. A majority that needs it serves slowly or not at all, so it is no spare.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::findings::{ClusterVerdict, Finding, FindingKind, ServicePart};
use crate::groups::{GroupState, MAX_LAG};
use crate::observations::{GroupReport, ManagerReport, Observations, ObservedMember};
use crate::{processes, words};

/// From this time of a sync on, the remedy names the disk as the cause.
const SLOW_SYNC: Duration = Duration::from_millis(100);
/// A busy disk may take [`SLOW_SYNC`] now and then, so a warning of its own needs a longer time.
const VERY_SLOW_SYNC: Duration = Duration::from_millis(400);

/// The probes of `from` get no answer from `to`.
#[derive(Clone, Copy)]
struct BrokenLink<'a> {
    from: &'a ObservedMember,
    to: &'a ObservedMember,
}

/// Returns the half-alive managers of the serving site, by their node ids, each with one finding.
pub fn managers(observations: &Observations) -> BTreeMap<u64, Finding> {
    let mut found = BTreeMap::new();
    let mut broken = broken_links(observations);
    while let Some(member) = most_broken(&broken) {
        let links: Vec<_> = broken.extract_if(.., |link| link.touches(member)).collect();
        found.insert(member.node, cut_off(member, &links));
    }
    for member in observations.serving_site() {
        // A broken link also stops a manager's progress, and names the cause.
        if let Some(finding) = without_progress(observations, member) {
            found.entry(member.node).or_insert(finding);
        }
    }
    found
}

/// Returns a warning about a slow disk. Its manager keeps up while the majority needs it or is as slow, and then delays every change.
pub fn slow_disk(member: &ObservedMember, report: &ManagerReport) -> Option<Finding> {
    if report.sync < VERY_SLOW_SYNC || report.is_new {
        return None;
    }
    let text = format!(
        "A sync of the disk of manager {} takes {} ms, which delays changes.",
        member.name,
        report.sync.as_millis()
    );
    Some(FindingKind::DiskSlow.at(member.part(), text, "If this lasts, repair or replace the disk."))
}

/// Names a leader in place of its followers if all of them are behind for no cause of their own. A follower's lease passes the leader's
/// links and CPU, and a leader measures its followers by its own clock, so a slow leader makes healthy followers look slow.
///
/// Call this after the tolerance is set: these followers are no spares while that leader stays.
pub fn name_slow_leaders(observations: &Observations, verdict: &mut ClusterVerdict) {
    for (leader, report) in observations.reports() {
        for group in report.groups.iter().filter(|group| !group.lags.is_empty()) {
            let voters = observations.reports().filter(|(member, _)| group.voters.contains(&member.node));
            let followers: Vec<_> =
                voters.map(|(member, _)| member).filter(|member| member.node != leader.node).collect();
            let is_about_followers = |finding: &Finding| {
                finding.kind == FindingKind::ReplicaBehind
                    && followers.iter().any(|follower| follower.part() == finding.part)
            };
            let are_all_named = verdict.findings.iter().filter(|finding| is_about_followers(finding)).count()
                == followers.len();
            // One follower is no evidence, because the fault may be at either end of its link.
            if followers.len() < 2
                || !are_all_named
                || !followers.iter().all(|follower| lacks_only_lease(follower, report, group))
            {
                continue;
            }
            verdict.findings.retain(|finding| !is_about_followers(finding));
            if !verdict.is_missing(&leader.name) {
                verdict
                    .findings
                    .retain(|finding| finding.kind != FindingKind::DiskSlow || finding.part != leader.part());
                verdict.findings.push(slow_leader(leader, report, &followers));
            }
        }
    }
}

/// Names one of the last two managers only for a cause of its own. A lag, a missing lease or a failed probe can come from either end
/// of a link, and no third manager shows which end works. The operator would otherwise restart the only healthy manager.
pub fn name_last_two(observations: &Observations, groups: &[GroupState<'_>], verdict: &mut ClusterVerdict) {
    let answering: Vec<_> = observations.reports().filter(|(member, _)| !member.is_standby).collect();
    let [(one, _), (other, _)] = answering[..] else { return };
    let findings_before = verdict.findings.len();
    for (member, report) in &answering {
        if !has_own_cause(observations, groups, member, report) {
            verdict.findings.retain(|finding| {
                finding.part != member.part()
                    || !matches!(finding.kind, FindingKind::ReplicaBehind | FindingKind::ManagerCutOff)
            });
        }
    }
    let is_explained = verdict.is_missing(&one.name) || verdict.is_missing(&other.name);
    if verdict.findings.len() == findings_before || is_explained {
        return;
    }
    let slow_disk = answering
        .iter()
        .find_map(|(member, report)| Some(format!("Manager {}: {}", member.name, disk_remedy(report)?)));
    let cause = slow_disk
        .as_deref()
        .unwrap_or("Check the CPU of both, and the delay, the firewall and the MTU between them. A third manager would show which is the cause.");
    verdict.findings.push(FindingKind::ManagersApart.at(
        ServicePart::Cluster,
        format!(
            "Managers {} and {} do not work together: their link fails, or one is too slow.",
            one.name, other.name
        ),
        format!("Stop neither. {cause}"),
    ));
}

/// Returns the remedy that names a manager's disk, if that disk is slow.
pub fn disk_remedy(report: &ManagerReport) -> Option<String> {
    let sync = report.sync.as_millis();
    (report.sync >= SLOW_SYNC)
        .then(|| format!("A sync of its disk takes {sync} ms: repair or replace the disk."))
}

/// Returns whether a manager has just started, has a slow disk, has no vote yet, or lacks the dispatchers.
fn has_own_cause(
    observations: &Observations,
    groups: &[GroupState<'_>],
    member: &ObservedMember,
    report: &ManagerReport,
) -> bool {
    let lacks_vote =
        |state: &GroupState<'_>| state.is_assigned_to(member) && !state.voters.contains(&member.node);
    report.is_new
        || report.sync >= SLOW_SYNC
        || groups.iter().any(lacks_vote)
        || processes::unreached_manager(observations, member, report).is_some()
}

/// Returns whether a follower has a working disk and the entries of a group, and yet no lease from its leader.
fn lacks_only_lease(follower: &ObservedMember, leader: &ManagerReport, led: &GroupReport) -> bool {
    let is_healthy = follower.report.as_ref().is_some_and(|own| own.sync < SLOW_SYNC && !own.is_new);
    let has_entries = led.lags.get(&follower.node).is_some_and(|lag| *lag <= MAX_LAG);
    let has_no_lease = leader.without_progress.contains(&follower.node)
        || follower.group(led.group).is_some_and(|own| own.leaderless_for.is_some());
    is_healthy && has_entries && has_no_lease
}

fn slow_leader(leader: &ObservedMember, report: &ManagerReport, followers: &[&ObservedMember]) -> Finding {
    let name = &leader.name;
    let followers = words::list(followers.iter().map(|follower| &*follower.name));
    let remedy =
        disk_remedy(report).unwrap_or_else(|| "If this lasts, check its CPU and its links.".to_owned());
    FindingKind::ReplicaBehind.at(
        leader.part(),
        format!("Manager {name} leads, and none of its followers gets a lease: {followers}. Their disks work, so the leader is the likely cause."),
        format!("Stop no other manager. {remedy}"),
    )
}

fn broken_links(observations: &Observations) -> Vec<BrokenLink<'_>> {
    // A manager that is down has a finding of its own. The links of a manager that starts or leaves may be closed on purpose.
    let settled = observations
        .reports()
        .filter(|(member, report)| !member.is_standby && !report.is_new && !report.is_withdrawn);
    let settled: Vec<_> = settled.collect();
    let mut broken = Vec::new();
    for (from, report) in &settled {
        let unreached = settled.iter().filter(|(to, _)| report.cannot_reach.contains(&to.node));
        broken.extend(unreached.map(|(to, _)| BrokenLink { from, to }));
    }
    broken
}

/// A link has two ends. Returns the manager with the most broken links, and of two such managers the sender.
fn most_broken<'a>(broken: &[BrokenLink<'a>]) -> Option<&'a ObservedMember> {
    broken.iter().flat_map(|link| [link.from, link.to]).max_by_key(|member| {
        let touching = broken.iter().filter(|link| link.touches(member)).count();
        let outgoing = broken.iter().filter(|link| link.from.node == member.node).count();
        (touching, outgoing)
    })
}

fn cut_off(member: &ObservedMember, links: &[BrokenLink<'_>]) -> Finding {
    let name = &member.name;
    let ends = links.iter().flat_map(|link| [link.from, link.to]);
    let others = words::list(ends.filter(|end| end.node != member.node).map(|end| &*end.name));
    let seen_by = words::seen_by("manager", links.iter().map(|link| &*link.from.name));
    FindingKind::ManagerCutOff.at(
        member.part(),
        format!("Manager {name} has no link that works in both directions to {others}. {seen_by}"),
        "Stop no other manager. Check the firewall and the MTU on the way to `manager.grpc`, in both directions.",
    )
}

fn without_progress(observations: &Observations, member: &ObservedMember) -> Option<Finding> {
    // A manager that has just started catches up, which is no fault.
    let own = member.report.as_ref().filter(|own| !own.is_new)?;
    let leaders = observations.reports().filter(|(_, report)| report.without_progress.contains(&member.node));
    let leaders: Vec<_> = leaders.map(|(leader, _)| &*leader.name).collect();
    if leaders.is_empty() {
        return None;
    }
    let observers = words::list(leaders.iter().copied());
    let seen_by = words::seen_by("manager", leaders.into_iter());
    let remedy = disk_remedy(own)
        .unwrap_or_else(|| format!("If this lasts, check its CPU, its disk, and its link to {observers}."));
    Some(FindingKind::ReplicaBehind.at(
        member.part(),
        format!(
            "Manager {} does not keep up with the others, so they serve its phones. {seen_by}",
            member.name
        ),
        format!("Stop no other manager. {remedy}"),
    ))
}

impl BrokenLink<'_> {
    fn touches(&self, member: &ObservedMember) -> bool {
        self.from.node == member.node || self.to.node == member.node
    }
}
