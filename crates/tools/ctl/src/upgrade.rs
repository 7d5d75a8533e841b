//! `vedette ctl upgrade`: shows, checks and finishes an upgrade to another release.

use cluster::{LEVEL, ReleaseTooOld};
use http_api::json::{ClusterStatus, MemberRole, Members, UpgradeStatus, VerdictFinding};
use http_api::routes;
use verdict::FindingKind;

use super::client::Client;
use super::failure::Failure;
use super::output::Output;
use super::view;

#[derive(Clone, Copy, Debug, clap::Subcommand)]
pub enum Step {
    /// Show the feature level that each manager supports; the default
    Status,
    /// Check whether an upgrade may begin; exits with 1 and the reasons if not
    Check,
    /// Use the features of the newer release, with no way back to the older one; exits with 1 if the upgrade stays unfinished
    Finish,
}

/// The answers of the API. Those that an older release does not have are `None`.
struct State {
    status: ClusterStatus,
    upgrade: Option<UpgradeStatus>,
    members: Option<Members>,
}

pub async fn run(client: &Client, step: Option<Step>, out: &mut Output<'_>) -> Result<(), Failure> {
    match step.unwrap_or(Step::Status) {
        Step::Status => out.answer(&client.call(routes::UPGRADE).await?, view::upgrade),
        Step::Finish => finish(client, out).await,
        Step::Check => {
            let status = client.call(routes::STATUS).await?;
            warn_of_billing(&status);
            let upgrade = if_known(client.call(routes::UPGRADE).await)?;
            let state = State { status, upgrade, members: if_known(client.call(routes::MEMBERS).await)? };
            let obstacles = state.obstacles();
            if !obstacles.is_empty() {
                let skip = "If the upgrade is the remedy, skip this check; in the chart that is `--set upgradeCheck=false`";
                let text = format!("an upgrade cannot begin now:\n  {}\n{skip}", obstacles.join("\n  "));
                return Err(Failure::NotDone(text));
            }
            let checked = serde_json::json!({ "managers": state.status.managers.len() });
            out.answer(&checked, |_| "an upgrade can begin".to_owned())
        }
    }
}

async fn finish(client: &Client, out: &mut Output<'_>) -> Result<(), Failure> {
    client.require_token().await?;
    let before = client.call(routes::UPGRADE).await?;
    // This is no question, because scripts run the command, also on a terminal.
    super::warn(&no_way_back(&before).unwrap_or_default());
    if let Ok(status) = client.call(routes::STATUS).await {
        warn_of_billing(&status);
    }
    let after = client.call(routes::FINISH_UPGRADE).await?;
    let outcome = outcome(before.level, &after).map_err(Failure::NotDone)?;
    out.answer(&after, |after| format!("{outcome}: {}", view::upgrade(after)))
}

/// Failing billing is no obstacle, because all other roles can be upgraded meanwhile.
fn warn_of_billing(status: &ClusterStatus) {
    let kind = |finding: &VerdictFinding| FindingKind::named(&finding.kind);
    let is_failing = view::findings(status)
        .filter_map(kind)
        .any(|kind| matches!(kind, FindingKind::BillingFailing | FindingKind::BillingDown));
    if is_failing {
        super::warn(
            "billing is failing. A replaced auth-adapter has no cached answers, so registrations and the subscriptions of 0.5.0 would \
             get 503, also after the upgrade is finished: replace the auth-adapters only when billing answers again",
        );
    }
}

/// Returns the warning before the level is raised, if the level can be raised.
fn no_way_back(UpgradeStatus { level, next, .. }: &UpgradeStatus) -> Option<String> {
    (*next != 0).then(|| {
        format!(
            "raising the cluster to level {next}. There is no way back: managers of level {level} will refuse to start, also after \
             `helm rollback`"
        )
    })
}

/// Returns what `finish` has done, or why the upgrade is not finished.
fn outcome(level_before: u32, after: &UpgradeStatus) -> Result<&'static str, String> {
    let level = after.level;
    let is_raised = level > level_before;
    let silent = view::silent_members(after);
    // A silent manager may run a newer release than the others, unless the cluster has the level of this build.
    if !silent.is_empty() && (level < LEVEL || !after.prevented.is_empty()) {
        let change = if is_raised { "was raised to" } else { "stays at" };
        return Err(format!(
            "the upgrade is not finished: the cluster {change} level {level}, and there is no answer from {silent}; start each, or \
             remove a lost manager with `vedette ctl member remove`, then finish again"
        ));
    }
    if after.next != 0 || !after.prevented.is_empty() {
        return Err(format!(
            "the upgrade is not finished: the cluster is at level {level}; `vedette ctl upgrade` shows the next step"
        ));
    }
    Ok(if is_raised { "the upgrade is finished" } else { "nothing to finish" })
}

fn if_known<T>(answer: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match answer {
        Ok(answer) => Ok(Some(answer)),
        Err(Failure::Refused { status: 404 | 501, .. }) => Ok(None),
        Err(failure) => Err(failure),
    }
}

impl State {
    /// Returns the reasons why an upgrade, which restarts one manager after the other, would interrupt the service or could not be
    /// finished.
    fn obstacles(&self) -> Vec<String> {
        let findings = view::findings(&self.status)
            .filter(|finding| FindingKind::named(&finding.kind).is_some_and(FindingKind::prevents_upgrade));
        let mut found: Vec<_> =
            findings.map(|finding| format!("{} {}", finding.text, finding.remedy)).collect();
        found.extend(self.too_old().map(|refusal| refusal.to_string()));
        let members = self.members.iter().flat_map(|members| &members.members);
        for member in members.filter(|member| member.state == MemberRole::Leaving) {
            found.push(format!("{} is leaving: wait until it is removed", member.name));
        }
        match &self.upgrade {
            Some(upgrade) if upgrade.next != 0 => found.push(format!(
                "the last upgrade is not finished: `vedette ctl upgrade finish` raises the cluster to level {}",
                upgrade.next
            )),
            Some(upgrade) if !upgrade.prevented.is_empty() => {
                found.push(format!("the last upgrade is not finished: {}", upgrade.prevented));
            }
            _ => {}
        }
        found
    }

    /// Returns why this build would refuse to run beside a manager.
    fn too_old(&self) -> Option<ReleaseTooOld> {
        // Only a build of level 1 cannot report what it supports.
        let Some(upgrade) = &self.upgrade else { return ReleaseTooOld::of("the cluster", 1, 1, LEVEL) };
        let mut answering = upgrade.members.iter().filter(|member| member.error.is_empty());
        answering.find_map(|member| ReleaseTooOld::of(&member.name, member.supports, upgrade.level, LEVEL))
    }
}

#[cfg(test)]
mod tests {
    use http_api::json::{Diverged, MemberState, MemberSupport};

    use super::*;
    use crate::view::tests::{away, judged, up};

    #[test]
    fn an_upgrade_can_begin_if_all_members_vote() {
        assert_eq!(obstacles(healthy()), [""; 0]);
    }

    #[test]
    fn no_upgrade_begins_below_the_level_of_the_previous_release() {
        let supporting = |supports, level| {
            let mut state = healthy();
            let member = MemberSupport { node: 2, name: "m2".into(), supports, error: String::new() };
            state.upgrade =
                Some(UpgradeStatus { level, next: 0, prevented: String::new(), members: vec![member] });
            obstacles(state)
        };
        let first_release = State { upgrade: None, members: None, ..healthy() };

        assert_eq!(supporting(LEVEL - 1, LEVEL - 1), [""; 0]);
        assert!(supporting(LEVEL - 1, LEVEL - 2).concat().starts_with("m2 runs a release"));
        assert!(supporting(LEVEL - 2, LEVEL - 2).concat().starts_with("m2 runs a release"));
        assert!(obstacles(first_release).concat().contains("one release at a time"));
    }

    #[test]
    fn every_obstacle_to_an_upgrade_is_reported() {
        let has = |state: State, text: &str| {
            let found = obstacles(state);
            assert!(found.len() == 1 && found[0].contains(text), "{found:?}");
        };
        let member = |change: fn(&mut MemberState)| {
            let mut state = healthy();
            change(&mut state.members.as_mut().unwrap().members[2]);
            state
        };
        let mut state = healthy();
        state.status.managers[2] = away(3);
        has(state, "m3 does not answer: Connection refused");
        let mut state = healthy();
        for manager in &mut state.status.managers {
            manager.status.as_mut().unwrap().groups[1].voters = vec![1, 2];
        }
        has(state, "m3 is joining");
        has(member(|member| member.state = "leaving".into()), "m3 is leaving");

        let mut state = healthy();
        state.upgrade.as_mut().unwrap().next = 2;
        has(state, "`vedette ctl upgrade finish`");
        let mut state = healthy();
        state.upgrade.as_mut().unwrap().prevented =
            "the cluster stays at level 1: m2 runs an older release".into();
        has(state, "m2 runs an older release");

        let mut state = healthy();
        for manager in &mut state.status.managers {
            manager.status.as_mut().unwrap().diverged = vec![Diverged { one: 1, other: 3 }];
        }
        assert!(obstacles(state)[0].contains("m1 and m3 have different states"));
        let mut state = healthy();
        state.status.managers[0].status.as_mut().unwrap().groups[1].leader = 0;
        has(state, "m1 has no current copy of group 1");
    }

    #[test]
    fn a_drained_member_is_no_obstacle() {
        let mut state = healthy();
        state.members.as_mut().unwrap().members[0].state = "drained".into();
        state.status.managers[0].status.as_mut().unwrap().is_withdrawn = true;

        assert_eq!(obstacles(state), [""; 0]);
    }

    #[test]
    fn finish_fails_while_a_silent_manager_leaves_the_upgrade_open() {
        let raised_to_serve =
            UpgradeStatus { prevented: "m2 does not answer".into(), ..at(LEVEL - 1, [LEVEL, 0]) };

        let unknown = outcome(LEVEL - 1, &at(LEVEL - 1, [LEVEL - 1, 0])).unwrap_err();
        let partial = outcome(LEVEL - 2, &raised_to_serve).unwrap_err();

        assert!(unknown.contains("stays at level") && unknown.contains("no answer from m2"), "{unknown}");
        assert!(
            partial.contains("was raised to level") && partial.contains("no answer from m2"),
            "{partial}"
        );
    }

    #[test]
    fn finish_says_whether_it_has_raised_the_level() {
        assert_eq!(outcome(LEVEL - 1, &at(LEVEL, [LEVEL, LEVEL])), Ok("the upgrade is finished"));
        assert_eq!(outcome(LEVEL, &at(LEVEL, [LEVEL, 0])), Ok("nothing to finish"));
        assert_eq!(outcome(LEVEL - 1, &at(LEVEL - 1, [LEVEL - 1, LEVEL - 1])), Ok("nothing to finish"));
    }

    #[test]
    fn finish_warns_only_if_it_can_raise_the_level() {
        let open = UpgradeStatus { next: LEVEL, ..at(LEVEL - 1, [LEVEL, LEVEL]) };

        assert!(no_way_back(&open).unwrap().contains("no way back"));
        assert_eq!(no_way_back(&at(LEVEL, [LEVEL, LEVEL])), None);
    }

    /// A manager that supports 0 is silent.
    fn at(level: u32, supports: [u32; 2]) -> UpgradeStatus {
        let member = |(node, supports)| MemberSupport {
            node,
            name: format!("m{node}"),
            supports,
            error: String::new(),
        };
        UpgradeStatus {
            level,
            next: 0,
            prevented: String::new(),
            members: (1..).zip(supports).map(member).collect(),
        }
    }

    fn obstacles(state: State) -> Vec<String> {
        State { status: judged(&state.status), ..state }.obstacles()
    }

    fn healthy() -> State {
        let member = |node: u64| MemberState {
            node,
            name: format!("m{node}"),
            grpc: format!("m{node}:7201"),
            sip: format!("m{node}:7101"),
            state: "voter".into(),
            error: String::new(),
        };
        State {
            status: ClusterStatus {
                managers: vec![up(1, "leader"), up(2, "follower"), up(3, "follower")],
                ..Default::default()
            },
            upgrade: Some(UpgradeStatus { level: 2, next: 0, prevented: String::new(), members: vec![] }),
            members: Some(Members { members: (1..=3).map(member).collect(), removed: vec![] }),
        }
    }
}
