//! Asks every manager for its status, and so finds the members, the serving managers, and the cluster's log time.
//!
//! Managers return the addresses of all members with their status, so one configured address of any manager is enough, and members may
//! change.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use placement::{ClusterId, timeouts};
use proto::op;
use proto::v1::{Member, NodeStatus, StatusRequest};
use rpc::{EncodedRequest, OperationCodec};
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::metadata::MetadataMap;
use tracing::{info, warn};

use super::{Manager, ManagerClient, PROBE_TIMEOUT, READ_TIMEOUT, timed_out};
use crate::managers::address_selection::{ObservedAddress, select, select_cluster};
use crate::managers::announcement;
use crate::managers::outages::{HealthChange, ProbeResult};
use crate::managers::writes::LogClock;

/// The interval of status requests to every manager.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a write waits for the first log time. A manager keeps a write for the same time during an election.
const LOG_TIME_TIMEOUT: Duration = timeouts::LEADER_WAIT;
/// The interval of status requests during that wait.
const LOG_TIME_INTERVAL: Duration = Duration::from_millis(200);
/// The status with a row for each PBX.
pub(crate) const WHOLE_STATUS: StatusRequest = StatusRequest { is_brief: false };
/// The status that is enough for a probe and for the verdict.
pub(crate) const BRIEF_STATUS: StatusRequest = StatusRequest { is_brief: true };

impl ManagerClient {
    /// Returns the status of every member, the configured managers first, in their order. While the members are
    /// unknown: the result of each address.
    pub async fn status(&self) -> Vec<(String, Result<NodeStatus, String>)> {
        self.status_within(WHOLE_STATUS, READ_TIMEOUT).await
    }

    /// The same with another request, and another timeout for each manager.
    pub(crate) async fn status_within(
        &self,
        request: StatusRequest,
        limit: Duration,
    ) -> Vec<(String, Result<NodeStatus, String>)> {
        self.find_members().await;
        let used = self.used();
        let mut answers = join_all(used.iter().map(async |manager| {
            let answer = manager.status(request, limit).await.and_then(|status| self.own(manager, status));
            (manager.address.clone(), answer.map_err(|status| rpc::reason(&status)))
        }))
        .await;
        let knowing = latest(answers.iter().filter_map(|(_, answer)| answer.as_ref().ok()));
        let members = knowing.map(|status| status.members.clone());
        if let Some(members) = members.filter(|members| !members.is_empty()) {
            answers.retain(|(address, answer)| match answer {
                Ok(status) => members.iter().any(|member| member.node == status.node),
                Err(_) => {
                    members.iter().any(|member| member.grpc == *address)
                        || used.iter().any(|manager| manager.address == *address && manager.is_foreign())
                }
            });
            // Members that have become known since the last probe would be shown as away.
            let was_asked = |member: &Member| {
                answers.iter().any(|(address, answer)| {
                    *address == member.grpc || answer.as_ref().is_ok_and(|status| status.node == member.node)
                })
            };
            let others = members.into_iter().filter(|member| !was_asked(member));
            let others = join_all(others.map(|member| self.ask_unprobed(member, request))).await;
            answers.extend(others.into_iter().flatten().map(|(address, status)| (address, Ok(status))));
        }
        answers
    }

    /// Makes the first probes, if they have not ended yet: `ctl --config` asks right after its start. The first probe learns of the members
    /// that are not configured, and the second one reaches them.
    pub(super) async fn find_members(&self) {
        for _ in self.probes.load(Ordering::Relaxed)..2 {
            self.probe_all().await;
            if self.known.lock().len() == self.configured.len() {
                break;
            }
        }
    }

    /// Returns the clock for the deadline of a write. Refuses the write if no manager reports the log time, because a write without a
    /// deadline could be stored after its 504, over a later write.
    pub(super) async fn log_clock(&self) -> Result<LogClock, Status> {
        if self.probed_clock().is_none() {
            self.find_members().await;
        }
        timeout(LOG_TIME_TIMEOUT, self.wait_for_log_clock()).await.unwrap_or_else(|_| {
            Err(Status::unavailable(
                "there is no leader: an election is in progress, or no majority answers; nothing was changed",
            ))
        })
    }

    /// Probes take the clock only from a manager whose common groups all have leaders. A write needs only the leader of its own group.
    async fn wait_for_log_clock(&self) -> Result<LogClock, Status> {
        loop {
            if let Some(clock) = self.probed_clock() {
                return Ok(clock);
            }
            let status = self.read::<op::Status>(BRIEF_STATUS).await?;
            if let Some(clock) = LogClock::of(&status) {
                return Ok(clock);
            }
            sleep(LOG_TIME_INTERVAL).await;
        }
    }

    fn probed_clock(&self) -> Option<LogClock> {
        *self.clock.lock()
    }

    async fn ask_unprobed(&self, member: Member, request: StatusRequest) -> Option<(String, NodeStatus)> {
        let manager = Manager::new(&member.grpc, &self.internal_tls).ok()?;
        let status =
            manager.status(request, PROBE_TIMEOUT).await.ok().filter(|status| status.node == member.node)?;
        Some((member.grpc, self.own(&manager, status).ok()?))
    }

    /// Probes all managers periodically. Never returns. `name`: that of this API server.
    pub async fn probe(&self, name: Option<&str>) {
        loop {
            let is_refused = self.has_refused_settings.load(Ordering::Relaxed);
            let metadata =
                name.map(|name| announcement::metadata(name, false, is_refused)).unwrap_or_default();
            // A slow probe does not delay the next one.
            let next = runtime::tick(PROBE_INTERVAL);
            self.probe_all_with(&metadata).await;
            next.await;
        }
    }

    /// Records whether the process has refused its changed settings. The probes announce that.
    pub fn set_refused_settings(&self, is_refused: bool) {
        self.has_refused_settings.store(is_refused, Ordering::Relaxed);
    }

    /// Sends a last probe, so that the verdict does not take the stop for a failure.
    pub async fn announce_stop(&self, name: &str) {
        let metadata = announcement::metadata(name, true, false);
        let used = self.used();
        let probes: Vec<_> = used.iter().map(|manager| self.announce_to(manager, &metadata)).collect();
        join_all(probes).await;
    }

    /// Probes a manager. The topology of a drill may have production's addresses, and production's verdict would miss this server after
    /// the drill. So the API server of a drill names itself only at its configured addresses.
    async fn announce_to(&self, manager: &Manager, metadata: &MetadataMap) -> Result<NodeStatus, Status> {
        let is_drill = ClusterId(self.cluster.load(Ordering::Relaxed)).is_drill();
        if is_drill && !self.configured.iter().any(|configured| configured.address == manager.address) {
            return manager.status(BRIEF_STATUS, PROBE_TIMEOUT).await;
        }
        manager.status_with(BRIEF_STATUS, metadata, PROBE_TIMEOUT).await
    }

    /// Returns the id of the cluster, 0 if no manager answers. Positions are valid within one cluster only.
    pub async fn cluster(&self) -> u64 {
        if self.cluster.load(Ordering::Relaxed) == 0 {
            self.probe_all().await;
        }
        self.cluster.load(Ordering::Relaxed)
    }

    async fn probe_all(&self) {
        self.probe_all_with(&MetadataMap::new()).await;
    }

    async fn probe_all_with(&self, metadata: &MetadataMap) {
        let number = self.probes.load(Ordering::Relaxed) + 1;
        let known = self.known.lock().clone();
        let probes = known.iter().map(async |manager| {
            let status = self.announce_to(manager, metadata).await;
            let clock = status.as_ref().ok().and_then(LogClock::of);
            (status, clock)
        });
        let probes = join_all(probes).await;
        let answers: Vec<_> = probes.iter().filter_map(|(status, _)| status.as_ref().ok()).collect();
        self.follow_cluster(&answers);
        let probes = known.iter().zip(probes).map(|(manager, (status, clock))| {
            let (answer, result) = manager.record(status.and_then(|status| self.own(manager, status)));
            if let Some(status) = answer.as_ref().filter(|status| has_leaders(status)) {
                *self.clock.lock() = clock;
                crate::managers::clock::follow(status);
            }
            (answer, result)
        });
        let (answers, results): (Vec<_>, Vec<_>) = probes.unzip();
        let used = self.update_members(&known, &answers);
        let results: Vec<_> =
            results.into_iter().zip(&used).filter(|(_, used)| **used).map(|(result, _)| result).collect();
        self.probes.fetch_max(number, Ordering::Relaxed);
        let changes = self.outages.lock().record(&results);
        changes.iter().for_each(|changes| log(changes, &results));
    }

    /// Chooses the cluster to use. A provisional cluster counts only while it answers. Otherwise a withdrawn founder that returns for a moment
    /// would keep this server from the cluster that the operator has chosen.
    fn follow_cluster(&self, answers: &[&NodeStatus]) {
        let answering: Vec<_> = answers.iter().filter_map(|status| cluster_of(status.cluster)).collect();
        let is_provisional = self.is_provisional.load(Ordering::Relaxed);
        let present = cluster_of(self.cluster.load(Ordering::Relaxed));
        let binding = present.filter(|present| !is_provisional || answering.contains(present));
        let cluster = select_cluster(binding, &answering).or(present).unwrap_or_default();
        self.cluster.store(cluster.0, Ordering::Relaxed);
        let mut own = answers.iter().filter(|status| status.cluster == cluster.0).peekable();
        if own.peek().is_some() {
            let is_provisional = own.all(|status| status.agreed_founder != 0 && !status.is_standby);
            self.is_provisional.store(is_provisional, Ordering::Relaxed);
        }
    }

    /// Refuses the status of a manager of another cluster, and notes whether the manager is one.
    pub(super) fn own(&self, manager: &Manager, status: NodeStatus) -> Result<NodeStatus, Status> {
        let both = cluster_of(status.cluster).zip(cluster_of(self.cluster.load(Ordering::Relaxed)));
        let differing = both.filter(|(theirs, ours)| theirs != ours);
        let was_foreign = manager.is_foreign.swap(differing.is_some(), Ordering::Relaxed);
        let Some((theirs, ours)) = differing else { return Ok(status) };
        if theirs.succeeds(ours) {
            return Err(Status::failed_precondition(format!(
                "it belongs to the new cluster {theirs}, which this API uses from its next probe on"
            )));
        }
        let remedy = if ours.is_drill() != theirs.is_drill() {
            "one of them is a drill; give the managers of the drill addresses of their own in `manager.members`"
        } else if ours.succeeds(theirs) {
            "restart it unless it does that itself, so that it joins; the changes that only its cluster has are lost. If the newer \
             cluster was given up, restart this API server instead"
        } else {
            "choose the cluster to keep; the changes that only the other cluster has acknowledged are lost. Stop all managers of that \
             other cluster, move their data folders aside, and start them with a `manager.members` that lists the chosen cluster"
        };
        let reason = format!("it belongs to the cluster {theirs} and not to {ours}: {remedy}");
        if !was_foreign {
            warn!(manager = manager.address, reason, "A manager gets no requests");
        }
        Err(Status::failed_precondition(reason))
    }

    /// Updates the managers from the answer with the newest list of members. Returns which of the `known` addresses
    /// are used.
    pub(super) fn update_members(&self, known: &[Arc<Manager>], answers: &[Option<NodeStatus>]) -> Vec<bool> {
        let members = latest(answers.iter().flatten()).map(|status| &*status.members);
        let seen = known.iter().zip(answers).map(|(manager, answer)| ObservedAddress {
            address: &manager.address,
            node: answer.as_ref().map(|status| status.node),
        });
        let used = select(&seen.collect::<Vec<_>>(), members.unwrap_or_default());
        let mut next = self.configured.clone();
        match members {
            None => next.extend(known[self.configured.len()..].iter().cloned()),
            Some(members) => {
                let advertising = members.iter().filter(|member| !member.advertise.is_empty());
                let addresses = advertising.map(|member| (member.grpc.clone(), member.advertise.clone()));
                self.internal_tls.advertised().replace(addresses.collect());
                for address in members.iter().map(|member| &member.grpc) {
                    let before = known.iter().find(|manager| manager.address == *address).cloned();
                    let is_there = next.iter().any(|manager| manager.address == *address);
                    // Members that have not started yet have no valid address.
                    let new = || Manager::new(address, &self.internal_tls).ok().map(Arc::new);
                    next.extend(before.or_else(new).filter(|_| !is_there));
                }
            }
        }
        let asked = known.iter().zip(&used).filter(|(_, used)| **used).map(|(manager, _)| manager.clone());
        *self.used.write() = asked.collect();
        *self.known.lock() = next;
        used
    }
}

impl Manager {
    async fn status(&self, request: StatusRequest, limit: Duration) -> Result<NodeStatus, Status> {
        self.status_with(request, &MetadataMap::new(), limit).await
    }

    async fn status_with(
        &self,
        request: StatusRequest,
        metadata: &MetadataMap,
        limit: Duration,
    ) -> Result<NodeStatus, Status> {
        let mut request = EncodedRequest::new::<op::Status>(request);
        request.metadata.clone_from(metadata);
        let answer = timeout(limit, request.send(self.channel.clone())).await;
        op::Status::decode(answer.map_err(|_| timed_out())??)
    }

    /// Returns the answer to a probe with its result. A manager that reports that it serves, but failed a call, counts as
    /// not serving in this result, and gets calls again from now on.
    pub(super) fn record(&self, status: Result<NodeStatus, Status>) -> (Option<NodeStatus>, ProbeResult) {
        let serves = status.as_ref().is_ok_and(|status| has_leaders(status) && !status.refuses_requests);
        self.is_placed
            .store(status.as_ref().is_ok_and(|status| !status.holders.is_empty()), Ordering::Relaxed);
        self.is_withdrawn.store(status.as_ref().is_ok_and(|status| status.is_withdrawn), Ordering::Relaxed);
        self.set_serving(serves);
        let failed = self.has_failed.swap(false, Ordering::Relaxed);
        let problem = match &status {
            Err(status) => Some(rpc::reason(status)),
            Ok(status) if status.is_standby => Some("it is a standby".to_owned()),
            Ok(status) if !has_leaders(status) => {
                Some("it knows no leader of a group: it is behind, or the group has none".to_owned())
            }
            Ok(_) if !serves => Some("it is starting or stopping".to_owned()),
            Ok(_) if failed => Some("it answers no calls".to_owned()),
            Ok(_) => None,
        };
        (status.ok(), ProbeResult { manager: self.address.clone(), problem })
    }
}

fn log(changes: &HealthChange, results: &[ProbeResult]) {
    match changes {
        HealthChange::NoneServes => {
            let each = results.iter().map(|ProbeResult { manager, problem }| {
                format!("{manager}: {}", problem.as_deref().unwrap_or_default())
            });
            let managers = each.collect::<Vec<_>>().join("; ");
            warn!(managers, "No manager serves: the API answers 503 until one does");
        }
        HealthChange::ServeAgain => info!("Managers serve again"),
        HealthChange::Serves(manager) => info!(manager, "A manager serves"),
        HealthChange::Fails { manager, problem } => {
            info!(manager, problem, "A manager does not serve: requests go to the others");
        }
    }
}

/// 0 stands for no cluster.
fn cluster_of(id: u64) -> Option<ClusterId> {
    (id != 0).then_some(ClusterId(id))
}

/// Only the groups that every manager holds count.
fn has_leaders(status: &NodeStatus) -> bool {
    let is_placed = |group| status.holders.iter().any(|holders| holders.group == group);
    !status.groups.is_empty() && status.groups.iter().all(|group| group.leader != 0 || is_placed(group.group))
}

/// Returns the status with the newest topology, of standbys and of those whose groups have leaders.
fn latest<'a>(answers: impl Iterator<Item = &'a NodeStatus>) -> Option<&'a NodeStatus> {
    answers.filter(|status| has_leaders(status) || status.is_standby).max_by_key(|status| status.directory)
}
