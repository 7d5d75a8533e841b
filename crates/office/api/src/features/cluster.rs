//! The operations about the cluster: its status, members, upgrades, backups and the promotion of a site.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use http_api::json::Verdict;
use proto::{op, v1};
use reasons::Reason;
use rpc::ReceivedStream;
use tonic::{Code, Status};
use verdict::StatusAnswer;

use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::gate::ApiGate;
use crate::managers::{BRIEF_STATUS, ManagerClient, PROBE_TIMEOUT, READ_TIMEOUT, WHOLE_STATUS};

/// More than a leader needs to hand a group over.
const HANDOVER: Duration = Duration::from_millis(600);
const SEE_SITES: &str = "`vedette ctl site` shows both sites";

pub struct ClusterApi {
    pub managers: Arc<ManagerClient>,
    pub gate: Arc<ApiGate>,
}

impl ClusterApi {
    /// Returns the brief status of every manager, without a check of rights. Asks twice if all answer and a group has no leader, because a
    /// planned handover is no fault.
    pub(crate) async fn settled_status(&self) -> Vec<StatusAnswer> {
        self.settled_within(BRIEF_STATUS, READ_TIMEOUT).await
    }

    /// Returns the brief status of the managers that answer as fast as to a probe, without a check of rights.
    pub async fn quick_status(&self) -> Vec<StatusAnswer> {
        self.managers.status_within(BRIEF_STATUS, PROBE_TIMEOUT).await
    }

    async fn settled_within(&self, request: v1::StatusRequest, limit: Duration) -> Vec<StatusAnswer> {
        let managers = self.managers.status_within(request, limit).await;
        let nodes: Vec<_> = managers.iter().filter_map(|(_, answer)| answer.as_ref().ok()).collect();
        let lacks_leader =
            |node: &&v1::NodeStatus| !node.is_standby && node.groups.iter().any(|group| group.leader == 0);
        if nodes.len() < managers.len() || !nodes.iter().any(lacks_leader) {
            return managers;
        }
        tokio::time::sleep(HANDOVER).await;
        self.managers.status_within(request, limit).await
    }

    /// Returns the verdict and the status of every manager.
    pub async fn judged_status(&self, caller: &Caller) -> ApiResult<(Verdict, Vec<StatusAnswer>)> {
        self.judged_within(caller, WHOLE_STATUS, READ_TIMEOUT).await
    }

    /// The same for a live view, with the brief status. It waits for a manager only as long as a probe does; otherwise a lost machine would delay the news of the
    /// next leader.
    pub async fn prompt_status(&self, caller: &Caller) -> ApiResult<(Verdict, Vec<StatusAnswer>)> {
        self.judged_within(caller, BRIEF_STATUS, PROBE_TIMEOUT).await
    }

    async fn judged_within(
        &self,
        caller: &Caller,
        request: v1::StatusRequest,
        limit: Duration,
    ) -> ApiResult<(Verdict, Vec<StatusAnswer>)> {
        self.gate.admit::<op::Status>(caller, request).await?;
        let mut managers = self.settled_within(request, limit).await;
        let mut observations = verdict::Observations::of(&managers);
        let is_operator = self.gate.access.check::<op::Vitals>(caller).is_ok();
        if !is_operator {
            // Every reader learns whether the cluster is well, but only the operator sees the processes, the settings, and names and reasons of work.
            observations.hide_addresses();
            observations.hide_tenants();
            for work in &mut observations.failing_work {
                work.title = work.title.split(' ').next().unwrap_or_default().to_owned();
                work.reason.clear();
            }
            for node in managers.iter_mut().filter_map(|(_, answer)| answer.as_mut().ok()) {
                if let Some(observed) = &mut node.observed {
                    observed.settings.clear();
                }
                node.work.retain(|work| work.name.is_empty() && !work.is_of_tenant);
                let reasons = node.work.iter_mut().filter_map(|work| work.health.as_mut());
                reasons.for_each(|health| (health.last_error, health.passed_over) = Default::default());
            }
        }
        let mut verdict = verdict::judge(&observations);
        if !is_operator {
            verdict.processes.clear();
        }
        Ok((verdict.into(), managers))
    }

    /// Returns the cluster's present level and the level that the build of each member supports.
    pub async fn upgrade(&self, caller: &Caller) -> ApiResult<v1::UpgradeStatus> {
        self.gate.call::<op::Upgrade>(caller, v1::UpgradeRequest {}).await
    }

    /// Returns the members with their roles.
    pub async fn members(&self, caller: &Caller) -> ApiResult<v1::MembersStatus> {
        self.gate.call::<op::Members>(caller, v1::MembersRequest {}).await
    }

    /// Drains, removes or resumes a member.
    pub async fn change_member(
        &self,
        caller: &Caller,
        name: &str,
        change: v1::MemberChange,
    ) -> ApiResult<v1::MembersStatus> {
        let request = v1::ChangeMemberRequest { name: name.to_owned(), change: change.into() };
        let request = self.gate.admit::<op::ChangeMember>(caller, request).await?;

        self.managers.perform::<op::ChangeMember>(caller, request).await.map_err(|status| {
            let hint = "`vedette ctl member` and `GET /v1/members` show who is there";
            match status.code() {
                Code::FailedPrecondition => ApiError::conflict(status.message(), hint),
                Code::NotFound => ApiError::not_found(status.message(), hint),
                _ => status.into(),
            }
        })
    }

    /// Begins to split a group; without one, the largest.
    pub async fn split_group(&self, caller: &Caller, group: Option<u32>) -> ApiResult<v1::SplitInProgress> {
        self.gate.admit::<op::SplitGroup>(caller, Default::default()).await?;
        const HINT: &str = "`vedette ctl group` shows the groups";
        if group == Some(0) {
            return Err(ApiError::bad_request("group 0 is the system group, which has no slots", HINT));
        }
        // With the number of the new group, a repeat at another manager is no second split.
        let nodes = self.managers.status().await.into_iter().filter_map(|(_, status)| status.ok());
        let highest_at = |node: v1::NodeStatus| {
            node.groups
                .iter()
                .map(|own| own.group)
                .chain(node.holders.iter().map(|placed| placed.group))
                .max()
        };
        let highest = nodes.filter_map(highest_at).max().unwrap_or(0);
        let request = v1::SplitGroupRequest { group: group.unwrap_or(0), child: highest + 1 };
        self.managers.perform::<op::SplitGroup>(caller, request).await.map_err(|status| match status.code() {
            Code::FailedPrecondition => ApiError::conflict(status.message(), HINT),
            Code::NotFound => ApiError::not_found(status.message(), HINT),
            Code::DeadlineExceeded => {
                let error = "the split is not committed yet, and may still happen when a majority of the managers answers";
                ApiError::outcome_unknown(error, HINT)
            }
            _ => status.into(),
        })
    }

    /// Raises the cluster's level to the highest one that every member supports.
    pub async fn finish_upgrade(&self, caller: &Caller) -> ApiResult<v1::UpgradeStatus> {
        let request = self.gate.admit::<op::FinishUpgrade>(caller, v1::FinishUpgradeRequest {}).await?;
        let finished = self.managers.perform::<op::FinishUpgrade>(caller, request).await;
        finished.map_err(|status| with_remedy(status, reasons::start_newer_release()))
    }

    pub async fn release_hold(&self, caller: &Caller) -> ApiResult<()> {
        let request = self.gate.admit::<op::ReleaseHold>(caller, v1::ReleaseHoldRequest {}).await?;
        let released = self.managers.perform::<op::ReleaseHold>(caller, request).await;
        released.map(drop).map_err(|status| with_remedy(status, placement::ClusterHold::Drill.remedy()))
    }

    /// Sets all groups to the time of the managers' clocks, which must be about `time`.
    pub async fn confirm_time(&self, caller: &Caller, time: u64) -> ApiResult<()> {
        let request = self.gate.admit::<op::ConfirmTime>(caller, v1::ConfirmTimeRequest { time }).await?;
        const HINT: &str = "`vedette ctl status` shows the clocks and the groups";
        let managers = self.managers.status().await;
        let answering = managers.iter().filter(|(_, status)| status.is_ok());
        let calls: Vec<_> =
            answering.map(|(address, _)| self.managers.at::<op::ConfirmTime>(address, request)).collect();
        let answers = join_all(calls).await;

        let groups: BTreeSet<_> = answers.iter().flatten().flat_map(|answer| &answer.groups).collect();
        let all = answers.iter().flatten().map(|answer| answer.group_count as usize).max();
        if all.is_some_and(|all| groups.len() >= all) {
            return Ok(());
        }
        let refusal = answers
            .into_iter()
            .filter_map(Result::err)
            .find(|status| status.code() == Code::FailedPrecondition);
        Err(match refusal {
            Some(refusal) => ApiError::conflict(refusal.message(), HINT),
            None => {
                let error =
                    "not all groups have taken the time: confirm it again when every group has a leader";
                ApiError::outcome_unknown(error, HINT)
            }
        })
    }

    /// Begins the switchover to the site `to`, unless that site serves already.
    pub async fn switch_sites(&self, caller: &Caller, to: String) -> ApiResult<()> {
        let request = self.gate.admit::<op::SwitchSites>(caller, v1::SwitchSitesRequest { to }).await?;
        let answers = self.managers.status().await.into_iter().filter_map(|(_, status)| status.ok());
        let nodes: Vec<_> = answers.map(http_api::json::NodeStatus::from).collect();
        if let Some(name) = lagging_standby(&nodes, &request.to) {
            let error = format!(
                "the standby {name} lags behind the serving site: wait until it has caught up. If that site is lost, run \
                 `vedette ctl site promote`"
            );
            return Err(ApiError::conflict(error, SEE_SITES));
        }
        let begun = self.managers.perform::<op::SwitchSites>(caller, request).await;
        begun.map(drop).map_err(|status| with_remedy(status, SEE_SITES))
    }

    /// Begins to make the standbys the cluster. Returns the status of the founder.
    pub async fn promote(&self, caller: &Caller) -> ApiResult<v1::NodeStatus> {
        self.gate.admit::<op::Promote>(caller, Default::default()).await?;
        let managers = self.managers.status().await.into_iter();
        let standbys =
            promotable(managers.filter_map(|(address, status)| Some((address, status.ok()?))).collect());
        let (chosen, founder) = best_founder(&standbys).ok_or_else(|| {
            let error = "no standby answers: the cluster has none, they are not reachable, or they have been promoted already";
            ApiError::conflict(error, SEE_SITES)
        })?;
        let all = founder.members.iter().filter(|member| member.is_standby == founder.is_standby).count();
        if 2 * standbys.len() <= all {
            let error = format!(
                "only {} of {all} standbys answer, so another one may have been promoted",
                standbys.len()
            );
            let hint = "start more of them; if they are lost, stop the rest and run `vedette restore` on one data folder";
            return Err(ApiError::conflict(error, hint));
        }
        let ask = async |address: &str, begins| {
            self.ask_standby(address, v1::PromoteRequest { founder: founder.node, begins }).await
        };
        // A refused attempt must bind no further standby. So ask those first that have reasons of their own to refuse: the standbys with
        // an earlier agreement, and then the founder.
        let agreed = standbys.iter().filter(|(_, status)| status.agreed_founder != 0);
        try_join_all(agreed.map(|(address, _)| ask(address, false))).await?;
        ask(chosen, false).await?;
        try_join_all(standbys.iter().map(|(address, _)| ask(address, false))).await?;
        ask(chosen, true).await?;
        Ok(founder.clone())
    }

    /// Withdraws the agreement to an unfinished promotion at every standby that answers.
    pub async fn withdraw_promotion(&self, caller: &Caller) -> ApiResult<()> {
        let request = v1::PromoteRequest { founder: 0, begins: false };
        let request = self.gate.admit::<op::Promote>(caller, request).await?;
        let mut agreed = self.managers.status().await;
        agreed.retain(|(_, status)| status.as_ref().is_ok_and(|status| status.agreed_founder != 0));
        if agreed.is_empty() {
            let error = "no standby that answers has agreed to a promotion";
            let hint = "start the standbys, and use an API server of their site; see \"An unfinished promotion\" in docs/sites.md";
            return Err(ApiError::conflict(error, hint));
        }
        try_join_all(agreed.iter().map(|(address, _)| self.ask_standby(address, request))).await?;
        Ok(())
    }

    async fn ask_standby(&self, address: &str, request: v1::PromoteRequest) -> ApiResult<()> {
        let answer = self.managers.at::<op::Promote>(address, request).await;
        answer.map(drop).map_err(|status| with_remedy(status, SEE_SITES))
    }

    /// Returns a backup of the cluster, in pieces, from a manager that has the most.
    pub async fn backup(&self, caller: &Caller) -> ApiResult<ReceivedStream<v1::BackupPiece>> {
        let request = self.gate.admit::<op::Backup>(caller, v1::BackupRequest {}).await?;
        let managers = self.managers.status().await;
        let ranked = managers
            .iter()
            .filter_map(|(address, status)| Some((address, backup_rank(status.as_ref().ok()?))));
        let ranked: Vec<_> = ranked.collect();
        let best = ranked.iter().map(|(_, rank)| rank).max();
        let is_best =
            |address: &str| ranked.iter().any(|(known, rank)| *known == address && Some(rank) == best);
        self.managers.read_preferring::<op::Backup>(is_best, request).await.map_err(|status| {
            match status.code() {
                Code::ResourceExhausted => ApiError::busy(status.message(), "then ask again"),
                _ => status.into(),
            }
        })
    }
}

/// Gives a failed precondition the remedy of this operation, because the general remedy is about stored entries.
fn with_remedy(status: Status, remedy: impl Into<Reason>) -> ApiError {
    match status.code() {
        Code::FailedPrecondition => ApiError::conflict(status.message(), remedy),
        _ => status.into(),
    }
}

/// Returns the name of a standby of this site for which a switchover would have to wait while no site serves.
fn lagging_standby<'a>(nodes: &'a [http_api::json::NodeStatus], site: &str) -> Option<&'a str> {
    let newest = nodes.iter().max_by_key(|node| node.directory).filter(|node| !node.is_switching_sites)?;
    let groups = nodes.iter().flat_map(|node| &node.groups).map(|group| group.group).collect();
    let mut standbys = newest.members.iter().filter(|member| member.is_standby && member.site == site);
    let lags = |id| nodes.iter().any(|node| node.node == id && !node.follows_closely(&groups));
    standbys.find(|member| lags(member.node)).map(|member| member.name.as_str())
}

/// Returns the standbys. During a switchover either site may be lost, so it returns the new site if most of its managers answer.
fn promotable(answers: Vec<(String, v1::NodeStatus)>) -> Vec<(String, v1::NodeStatus)> {
    let (standbys, mut new_site): (Vec<_>, Vec<_>) =
        answers.into_iter().partition(|(_, status)| status.is_standby);
    new_site.retain(|(_, status)| status.is_switching_sites);
    let members = new_site.iter().take(1).flat_map(|(_, status)| &status.members);
    let size = members.filter(|member| !member.is_standby).count();
    if 2 * new_site.len() > size { new_site } else { standbys }
}

/// Returns a higher value for a manager whose backup has more: it has a majority, or else the longest logs; then it has the record.
/// A standby lags, so it comes last while the first site serves.
fn backup_rank(status: &v1::NodeStatus) -> (bool, bool, u64, bool) {
    let site_serves =
        !status.is_standby && status.groups.iter().any(|group| group.group == 0 && group.leader != 0);
    let has_majority = status.groups.iter().all(|group| group.leader != 0);
    (site_serves, has_majority, if has_majority { 0 } else { entries(status) }, status.backs_up_record)
}

/// Of the standbys that are at most a second behind the best one, returns one with the whole record, and of those the one with the most entries.
/// The founder of an unfinished promotion comes first, because the standbys refuse any other.
fn best_founder(standbys: &[(String, v1::NodeStatus)]) -> Option<&(String, v1::NodeStatus)> {
    let is_agreed = |node| standbys.iter().any(|(_, status)| status.agreed_founder == node);
    if let Some(agreed) = standbys.iter().find(|(_, status)| is_agreed(status.node)) {
        return Some(agreed);
    }
    let complete_until = |status: &v1::NodeStatus| {
        status
            .groups
            .iter()
            .filter(|group| group.group != 0)
            .map(|group| group.complete_until)
            .min()
            .unwrap_or(0)
    };
    let best = standbys.iter().map(|(_, status)| complete_until(status)).max()?;
    let near = standbys.iter().filter(|(_, status)| best - complete_until(status) <= 1_000);
    near.max_by_key(|(_, status)| (status.backs_up_record, entries(status), status.node))
}

fn entries(status: &v1::NodeStatus) -> u64 {
    status.groups.iter().fold(0, |sum, group| sum.saturating_add(group.last_log))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_promotion_keeps_a_founder_that_has_restarted() {
        let standby = |node, complete_until, agreed_founder| {
            let groups = vec![v1::GroupStatus { group: 1, complete_until, ..Default::default() }];
            (String::new(), v1::NodeStatus { node, groups, agreed_founder, ..Default::default() })
        };
        let founder =
            |agreed| best_founder(&[standby(1, 9_000, agreed), standby(2, 1_000, 0)]).unwrap().1.node;

        assert_eq!([founder(0), founder(2)], [1, 2]);
    }

    #[test]
    fn a_standby_takes_the_backup_only_while_the_first_site_has_no_majority() {
        let rank = |is_standby, leaders: [u64; 2], last_log| {
            let group = |(group, leader)| v1::GroupStatus { group, leader, last_log, ..Default::default() };
            let groups = (0..).zip(leaders).map(group).collect();
            backup_rank(&v1::NodeStatus { is_standby, groups, ..Default::default() })
        };

        assert!(rank(false, [1, 1], 5) > rank(true, [1, 1], 5));
        assert!(rank(false, [1, 0], 5) > rank(true, [1, 1], 5), "during an election");
        assert!(rank(false, [0, 0], 5) < rank(true, [0, 0], 6));
    }

    #[test]
    fn the_founder_has_the_whole_record_unless_that_standby_is_behind() {
        let standby = |node, complete_until, backs_up_record| {
            let groups = vec![v1::GroupStatus {
                group: 1,
                complete_until,
                last_log: complete_until,
                ..Default::default()
            }];
            (String::new(), v1::NodeStatus { node, groups, backs_up_record, ..Default::default() })
        };
        let founder =
            |until| best_founder(&[standby(1, 9_000, false), standby(2, until, true)]).unwrap().1.node;

        assert_eq!([8_500, 7_000].map(founder), [2, 1]);
    }
}
