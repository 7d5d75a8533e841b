//! Judges each manager, and the site of the standbys.

use crate::findings::{ClusterVerdict, FailureTolerance, Finding, FindingKind, PhonesServed, ServicePart};
use crate::groups::{self, GroupState, Leadership};
use crate::observations::{ManagerReport, Observations, ObservedMember};
use crate::{half_alive, processes, words};

pub fn judge(observations: &Observations, groups: &[GroupState<'_>], verdict: &mut ClusterVerdict) {
    let mut half_alive = half_alive::managers(observations);
    for member in &observations.members {
        verdict.findings.extend(match &member.report {
            None if member.is_standby && observations.agreed_founder == Some(member.node) => {
                Some(silent_founder(member))
            }
            None => Some(down(observations, member, groups)),
            Some(_) if member.is_standby => standby(member, groups),
            // A half-alive manager is often behind or refuses requests too, and its own finding has the cause.
            Some(report) => {
                half_alive.remove(&member.node).or_else(|| voter(observations, member, report, groups))
            }
        });
    }
    groups::set_tolerance(groups, verdict);
    all_refusing(observations, verdict);
    half_alive::name_slow_leaders(observations, verdict);
    half_alive::name_last_two(observations, groups, verdict);
    // During a switchover the standbys are the former voters, and either site can be promoted.
    if !(observations.is_switching_sites && groups.iter().any(GroupState::is_lost)) {
        standby_site(observations, groups, verdict);
    }
}

/// Managers that refuse requests are an outage if no other manager can get these requests, although every group has a leader.
fn all_refusing(observations: &Observations, verdict: &mut ClusterVerdict) {
    let is_refusal = |finding: &Finding| finding.kind == FindingKind::ManagerNotServing;
    let mut voters = observations.reports().filter(|(member, _)| !member.is_standby);
    // A manager that is missing for another reason, such as a broken link, has no finding about its refusals.
    let all_refuse =
        voters.all(|(member, report)| report.refuses_requests && verdict.is_missing(&member.name));
    if !all_refuse || !verdict.findings.iter().any(is_refusal) {
        return;
    }
    let remedy = if observations.reports().any(|(_, report)| report.supports_higher_level) {
        "Read their logs. After a skipped release, `vedette ctl upgrade` names the manager that the cluster waits for."
    } else {
        "Unless they are stopping, read their logs."
    };
    verdict.served = PhonesServed::No;
    verdict.tolerance = FailureTolerance::default();
    verdict.findings.retain(|finding| !is_refusal(finding));
    verdict.findings.push(FindingKind::NoManager.at(
        ServicePart::Cluster,
        "No manager accepts requests.",
        remedy,
    ));
}

fn silent_founder(member: &ObservedMember) -> Finding {
    let name = &member.name;
    let text =
        format!("Standby {name} does not answer. It was being promoted, and may have founded a new cluster.");
    let remedy = format!(
        "Start it to complete the promotion; the other site then loses its later changes. If it is lost, or to keep that site, run \
         `vedette ctl site withdraw`, which loses the changes that {name} has acknowledged."
    );
    FindingKind::StandbyDown.at(member.part(), text, remedy)
}

fn down(observations: &Observations, member: &ObservedMember, groups: &[GroupState<'_>]) -> Finding {
    let ObservedMember { name, error, .. } = member;
    let (kind, role) = if member.is_standby {
        (FindingKind::StandbyDown, if observations.is_switching_sites { "Manager" } else { "Standby" })
    } else {
        (FindingKind::ManagerDown, "Manager")
    };
    let reason = if error.is_empty() { String::new() } else { format!(": {error}") };
    let text = format!("{role} {name} does not answer{reason}.");
    let has_leaders = groups.iter().all(|state| matches!(state.leadership, Leadership::Led(_)));
    if has_leaders && !groups.is_empty() && !member.is_standby && !observations.most_voters_answer() {
        // Most managers work, although they do not answer here. The usual remedy would advise the removal of a healthy manager.
        let remedy = "The cluster still has a majority, so this process is probably cut off. Check its network, or ask another API server.";
        return kind.at(member.part(), text, remedy);
    }
    let mut remedy = "Start it, or check its network.".to_owned();
    if member.is_standby && may_be_promoted(observations) {
        remedy += " If its site was promoted, take a backup first: this site then loses its later changes.";
    }
    // A removal needs a majority.
    if !groups.iter().any(GroupState::is_lost) {
        remedy += &format!(" If it is gone for good: `vedette ctl member remove {name}`.");
    }
    kind.at(member.part(), text, remedy)
}

fn standby(member: &ObservedMember, groups: &[GroupState<'_>]) -> Option<Finding> {
    let behind: Vec<_> =
        groups.iter().filter(|state| state.is_behind_at(member)).map(|state| state.group).collect();
    if behind.is_empty() {
        return None;
    }
    let text = format!("Standby {} has no current copy of {}.", member.name, words::groups(&behind));
    Some(FindingKind::StandbyBehind.at(
        member.part(),
        text,
        "If this lasts, check its log, its disk and the network between the sites.",
    ))
}

/// Returns the most important finding about a manager of the serving site that answers.
fn voter(
    observations: &Observations,
    member: &ObservedMember,
    report: &ManagerReport,
    groups: &[GroupState<'_>],
) -> Option<Finding> {
    let name = &member.name;
    let votes = |state: &GroupState<'_>| state.voters.contains(&member.node);
    // A manager that replaces a lost disk is needed before it votes.
    let lacks = |state: &&GroupState<'_>| {
        if votes(state) {
            state.is_behind_at(member)
        } else {
            (state.has_replaced_voter() || state.is_stuck_at(member)) && state.is_assigned_to(member)
        }
    };
    let behind: Vec<_> = groups.iter().filter(lacks).map(|state| state.group).collect();
    if !behind.is_empty() {
        let text = format!("Manager {name} has no current copy of {}.", words::groups(&behind));
        let cause = half_alive::disk_remedy(report);
        let cause = cause.as_deref().unwrap_or("If this lasts, check its log, its disk and its network.");
        let remedy = format!("Stop no other manager until it has caught up. {cause}");
        return Some(FindingKind::ReplicaBehind.at(member.part(), text, remedy));
    }
    if report.is_withdrawn {
        let text = format!("Manager {name} is drained or leaving.");
        return Some(FindingKind::Withdrawn.at(
            member.part(),
            text,
            format!("Unless it is stopping, `vedette ctl member add {name}` takes it back."),
        ));
    }
    if groups
        .iter()
        .any(|state| !votes(state) && !state.is_lost() && !observations.placed.contains_key(&state.group))
    {
        return Some(FindingKind::Joining.at(
            member.part(),
            format!("Manager {name} is joining."),
            "Wait until it has copied the data.",
        ));
    }
    // A group without a leader explains the refusals, and has a finding of its own.
    let has_leaders = groups.iter().all(|state| matches!(state.leadership, Leadership::Led(_)));
    // A manager needs a moment after its start, an election or a split. If it finds no leader for longer, its replica is behind.
    let is_settled = !report.is_new
        && observations.opening_group.is_none()
        && report.groups.iter().all(|own| own.leaderless_for.is_none());
    if report.refuses_requests && has_leaders && is_settled {
        let text = format!("Manager {name} refuses requests, so the other managers get them.");
        return Some(FindingKind::ManagerNotServing.at(
            member.part(),
            text,
            "Unless it is starting or stopping, read its log.",
        ));
    }
    processes::unreached_manager(observations, member, report)
        .or_else(|| half_alive::slow_disk(member, report))
}

/// A promotion needs the consent of most standbys, and takes the data of one standby.
fn standby_site(observations: &Observations, groups: &[GroupState<'_>], verdict: &mut ClusterVerdict) {
    let standbys: Vec<_> = observations.members.iter().filter(|member| member.is_standby).collect();
    let Some(first) = standbys.first() else { return };
    let answering: Vec<_> = standbys.iter().filter(|member| member.report.is_some()).collect();
    let text = if 2 * answering.len() <= standbys.len() {
        format!(
            "The standby site cannot take over: {} of {} standbys answer.",
            answering.len(),
            standbys.len()
        )
    } else if answering.iter().all(|member| standby(member, groups).is_some()) {
        "The standby site would take over with old data: no standby is current.".to_owned()
    } else if answering.iter().any(|member| has_wrong_clock(observations, &member.name)) {
        "The standby site may refuse to take over, because a standby has a wrong clock.".to_owned()
    } else {
        let has_serving_site = observations.serving_site().any(|member| member.report.is_some());
        verdict.tolerance.sites = usize::from(has_serving_site && !groups.iter().any(GroupState::is_lost));
        return;
    };
    let remedy = "Check the standbys and the network between the sites.";
    verdict.findings.push(FindingKind::StandbySiteDown.at(
        ServicePart::Site(first.site.clone()),
        text,
        remedy,
    ));
}

/// Returns whether the silent standbys are enough for a promotion.
fn may_be_promoted(observations: &Observations) -> bool {
    let standbys = || observations.members.iter().filter(|member| member.is_standby);
    2 * standbys().filter(|member| member.report.is_none()).count() > standbys().count()
}

fn has_wrong_clock(observations: &Observations, manager: &str) -> bool {
    observations.reports().flat_map(|(_, report)| &report.wrong_clocks).any(|(name, _)| name == manager)
}
