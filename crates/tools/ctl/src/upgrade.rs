//! `vedette ctl upgrade`: shows, checks and finishes an upgrade to another release.

use std::io::Write;

use cluster::{LEVEL, ReleaseTooOld};
use http_api::json::{ClusterStatus, MemberRole, Members, UpgradeStatus};
use http_api::routes;
use verdict::FindingKind;

use super::client::Client;
use super::failure::Failure;
use super::view;

#[derive(Clone, Copy, Debug, clap::Subcommand)]
pub enum Step {
    /// Show the feature level that each manager supports; the default
    Status,
    /// Check whether an upgrade may begin; exits with 1 and the reasons if not
    Check,
    /// Use the features of the newer release
    Finish,
}

/// The answers of the API. Those that an older release does not have are `None`.
struct State {
    status: ClusterStatus,
    upgrade: Option<UpgradeStatus>,
    members: Option<Members>,
}

pub async fn run(
    client: &Client,
    step: Option<Step>,
    as_json: bool,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    match step.unwrap_or(Step::Status) {
        Step::Status => super::answer(out, as_json, &client.call(routes::UPGRADE).await?, view::upgrade),
        Step::Finish => {
            super::answer(out, as_json, &client.call(routes::FINISH_UPGRADE).await?, view::upgrade)
        }
        Step::Check => {
            let status = client.call(routes::STATUS).await?;
            let upgrade = if_known(client.call(routes::UPGRADE).await)?;
            let state = State { status, upgrade, members: if_known(client.call(routes::MEMBERS).await)? };
            let obstacles = state.obstacles();
            if !obstacles.is_empty() {
                let skip = "If the upgrade is the remedy, skip this check; in the chart that is `--set upgradeCheck=false`";
                let text = format!("an upgrade cannot begin now:\n  {}\n{skip}", obstacles.join("\n  "));
                return Err(Failure::NotDone(text));
            }
            let checked = serde_json::json!({ "managers": state.status.managers.len() });
            super::answer(out, as_json, &checked, |_| "an upgrade can begin".to_owned())
        }
    }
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
        let mut findings = self.status.verdict().findings;
        findings
            .retain(|finding| FindingKind::named(&finding.kind).is_some_and(FindingKind::prevents_upgrade));
        let mut found: Vec<_> =
            findings.iter().map(|finding| format!("{} {}", finding.text, finding.remedy)).collect();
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
    use crate::view::tests::{away, up};

    #[test]
    fn an_upgrade_can_begin_if_all_members_vote() {
        assert_eq!(healthy().obstacles(), [""; 0]);
    }

    #[test]
    fn no_upgrade_begins_below_the_level_of_the_previous_release() {
        let supporting = |supports, level| {
            let mut state = healthy();
            let member = MemberSupport { node: 2, name: "m2".into(), supports, error: String::new() };
            state.upgrade =
                Some(UpgradeStatus { level, next: 0, prevented: String::new(), members: vec![member] });
            state.obstacles()
        };
        let first_release = State { upgrade: None, members: None, ..healthy() };

        assert_eq!(supporting(LEVEL - 1, LEVEL - 1), [""; 0]);
        assert!(supporting(LEVEL - 1, LEVEL - 2).concat().starts_with("m2 runs a release"));
        assert!(supporting(LEVEL - 2, LEVEL - 2).concat().starts_with("m2 runs a release"));
        assert!(first_release.obstacles().concat().contains("one release at a time"));
    }

    #[test]
    fn every_obstacle_to_an_upgrade_is_reported() {
        let has = |state: State, text: &str| {
            let found = state.obstacles();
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
        assert!(state.obstacles()[0].contains("m1 and m3 have different states"));
        let mut state = healthy();
        state.status.managers[0].status.as_mut().unwrap().groups[1].leader = 0;
        has(state, "m1 has no current copy of group 1");
    }

    #[test]
    fn a_drained_member_is_no_obstacle() {
        let mut state = healthy();
        state.members.as_mut().unwrap().members[0].state = "drained".into();
        state.status.managers[0].status.as_mut().unwrap().is_withdrawn = true;

        assert_eq!(state.obstacles(), [""; 0]);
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
