//! The gRPC service for operators: status, vitals, members, splits, the time, upgrades, backups and promotion.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use cluster::{BackupOrder, BackupRepeats, Backups, MemberAction, NotChanged, NotRaised, NotSwitched};
use futures_util::future::{join_all, try_join_all};
use futures_util::stream;
use futures_util::{StreamExt, TryStreamExt};
use placement::{GroupId, NodeId, timeouts};
use presence_agent::api::AgentCounts;
use proto::v1::{
    BackupPiece, BackupRequest, ChangeMemberRequest, ConfirmTimeRequest, Diverged, FinishUpgradeRequest,
    GroupStatus, Health, MembersRequest, MembersStatus, NodeStatus, NodeVitals, PromoteRequest, Promoted,
    SplitGroupRequest, SplitInProgress, StatusRequest, SwitchSitesRequest, SwitchoverBegun, TimeConfirmed,
    UpgradeRequest, UpgradeStatus, VitalsRequest,
};
use rpc::v1::admin_server::Admin;
use rpc::{ReplyStream, RpcResult};
use tokio::sync::watch;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use tracing::info;

use crate::groups::api_link::{ApiLink, OnceJoined};
use crate::groups::restore::HISTORY_GAPS;
use crate::groups::splits;
use crate::health::backups::BackupHealth;
use crate::health::erasures::{MAX_STEP_TIME, backup_warning};
use crate::health::observer::Observer;
use crate::health::vitals::Vitals;
use crate::routing::input::DriverInput;
use crate::services::codec;
use crate::services::verdicts::MemberChannels;

/// How long a backup waits for leaders: longer than an election, and shorter than the HTTP role waits.
const LEADER_WAIT: Duration = timeouts::below(
    timeouts::above(Duration::from_millis(2_500), timeouts::ELECTION),
    timeouts::CLUSTER_CALL,
);
const READ_AGAIN_AFTER: Duration = Duration::from_millis(100);
/// How often a backup writes its snapshots again because of renumberings.
const MAX_BACKUP_REPEATS: usize = 5;

#[derive(Clone)]
pub struct AdminService {
    pub(super) link: ApiLink,
    pub(super) controls: OnceJoined<ClusterControls>,
    /// Why this manager does not take part yet.
    pub(super) waiting: watch::Receiver<String>,
    pub(super) started: Instant,
    pub vitals: Vitals,
    pub(super) channels: MemberChannels,
    /// Cancelled when this standby must found the next cluster.
    pub promoted: CancellationToken,
}

/// The parts of a member that only operators use.
pub(super) struct ClusterControls {
    pub observer: Observer,
    pub backups: Backups,
    pub backup_health: BackupHealth,
    pub steps_left: watch::Receiver<usize>,
}

impl AdminService {
    /// Reads in the log of each group, so that this manager has applied every acknowledged change. Returns the entries of the reads,
    /// or `None` if there is no majority.
    async fn reach_all(&self) -> Result<Option<BTreeMap<GroupId, u64>>, Status> {
        let demux = &self.link.api()?.demux;
        let reach = async |group| Ok::<_, Status>((group, self.link.catch_up(group).await?.entry()));
        let deadline = tokio::time::Instant::now() + LEADER_WAIT;
        let has_leaders =
            || demux.reaches_replicas() && demux.groups().iter().all(|group| group.status().leader.is_some());
        let until_reached = async {
            loop {
                match try_join_all(demux.ids().into_iter().map(reach)).await {
                    // A split has made another group meanwhile.
                    Ok(reached) if reached.len() < demux.ids().len() => {}
                    Err(_) if tokio::time::Instant::now() < deadline || !has_leaders() => {
                        tokio::time::sleep(READ_AGAIN_AFTER).await;
                    }
                    reached => return reached.map(|reached| Some(reached.into_iter().collect())),
                }
            }
        };
        let until_lost = async {
            tokio::time::sleep_until(deadline).await;
            while has_leaders() {
                tokio::time::sleep(READ_AGAIN_AFTER).await;
            }
        };
        tokio::select! {
            reached = until_reached => reached,
            () = until_lost => Ok(None),
        }
    }

    /// Repeats the snapshots of a backup until no renumbering has overlapped them. Groups from different stages would lose documents, or
    /// give them to the next user of an address. `version` is that of the catalogue before [`Self::reach_all`].
    fn backup_repeats(&self, version: u64) -> BackupRepeats {
        let repeats = stream::try_unfold(
            (self.clone(), version, 0),
            |(service, version, count)| async move {
                if !service.has_renumbered_since(version).await? {
                    return Ok(None);
                }
                if count == MAX_BACKUP_REPEATS {
                    return Err(Status::aborted(
                        "extensions were changed during each attempt; take the backup again after those changes",
                    ));
                }
                info!("A backup waits for the change of an extension, and then writes its snapshots again");
                let version = service.wait_for_renumberings().await?;
                let reached = service.reach_all_again().await?;
                Ok(Some((reached, (service, version, count + 1))))
            },
        );
        repeats.map_err(|status: Status| status.message().to_owned()).boxed()
    }

    async fn has_renumbered_since(&self, version: u64) -> Result<bool, Status> {
        // The snapshot of another group may be ahead of this manager's catalogue.
        self.reach_all_again().await?;
        Ok(self.link.api()?.known_catalogue().catalogue.may_have_renumbered_since(version))
    }

    /// Returns the next version of the catalogue that has no renumberings.
    async fn wait_for_renumberings(&self) -> Result<u64, Status> {
        let deadline = Instant::now() + MAX_STEP_TIME;
        while Instant::now() < deadline {
            let catalogue = self.link.api()?.known_catalogue().catalogue;
            if !catalogue.has_renumberings() {
                return Ok(catalogue.version());
            }
            tokio::time::sleep(READ_AGAIN_AFTER).await;
        }
        Err(Status::aborted(
            "the change of an extension has not ended in time; see `vedette ctl status`, and take the backup again",
        ))
    }

    async fn reach_all_again(&self) -> Result<BTreeMap<GroupId, u64>, Status> {
        let reached = self.reach_all().await?;
        reached.ok_or_else(|| {
            Status::unavailable("a group has lost its majority meanwhile; take the backup again")
        })
    }

    /// Brings the history up to date with the groups at other managers, as far as they answer.
    async fn flush_remote_histories(&self) {
        let remote = self.link.api().map(|api| api.demux.remote_groups());
        let report = async |group| {
            self.link.catch_up(group).await.and(self.link.ask(group, DriverInput::FlushHistory).await)
        };
        join_all(remote.unwrap_or_default().into_iter().map(report)).await;
    }
}

impl Admin for AdminService {
    async fn backup(&self, _: Request<BackupRequest>) -> RpcResult<ReplyStream<BackupPiece>> {
        let controls = self.controls.get()?;
        let health = controls.backup_health.clone();
        let reader = self.link.api()?.history.clone();
        let version = self.link.api()?.known_catalogue().catalogue.version();
        let reached =
            self.reach_all().await.inspect_err(|status| health.record(Err(status.message().to_owned())))?;
        let lack = match &reader {
            Some(reader) => reader.has_gaps().then_some(HISTORY_GAPS),
            None => self
                .link
                .api()?
                .keeps_history
                .then_some("it has no record of changes, because the manager cannot open its record"),
        };
        let service = self.clone();
        let runtime = tokio::runtime::Handle::current();
        let open_history = move || {
            runtime.block_on(service.flush_remote_histories());
            reader.map_or(Ok(Vec::new()), |reader| reader.open_files())
        };
        let (repeats, renumbering) = if reached.is_some() {
            (self.backup_repeats(version), None)
        } else {
            (stream::empty().boxed(), backup_warning(&self.link.api()?.known_catalogue().catalogue))
        };
        let order = BackupOrder {
            reached,
            repeats,
            release: env!("CARGO_PKG_VERSION").to_owned(),
            lacks: lack.into_iter().chain(renumbering).map(str::to_owned).collect(),
            open_history: Box::new(open_history),
        };
        let backups = controls.backups.clone();
        // The task that encodes the backup then runs in the pool.
        let begin = async move { backups.begin(order, move |outcome| health.record(outcome)) };
        let pieces = runtime::in_pool(begin).await;
        let pieces = pieces.map_err(|busy| Status::resource_exhausted(busy.to_string()))?;
        let pieces = ReceiverStream::new(pieces).map(|data| Ok(BackupPiece { data }));
        Ok(Response::new(Box::pin(pieces)))
    }

    async fn status(&self, request: Request<StatusRequest>) -> RpcResult<NodeStatus> {
        let waits = |_| {
            Status::unavailable(format!("it runs, but does not take part yet: {}", *self.waiting.borrow()))
        };
        let api = self.link.api().map_err(waits)?;
        let observer = &self.controls.get()?.observer;
        observer.processes.record_probe(request.metadata());
        let mut groups = vec![codec::group(&api.system, AgentCounts::default())];
        let slots = api.demux.slots();
        for (group, counts) in splits::counts(&self.link).await? {
            let slots = slots.slots_of(group.id()).count() as u32;
            groups.push(GroupStatus { slots, ..codec::group(&group, counts) });
        }
        let topology = api.topology.borrow().clone();
        let members = topology
            .members
            .iter()
            .map(|(node, member)| codec::member(*node, member, topology.standby.contains(node)));
        let diverged = api.demux.diverged(&topology.members).into_iter();
        let progress = api.members.progress();
        Ok(Response::new(NodeStatus {
            node: api.system.node().0,
            name: api.name.clone(),
            observed: Some(observer.observe(api, &self.vitals)),
            is_standby: api.members.is_standby(),
            is_switching_sites: topology.is_switching_sites,
            is_withdrawn: topology.withdrawn.contains_key(&api.system.node()),
            refuses_requests: !api.demux.serves_all() && !api.demux.serves_some(),
            splitting: topology
                .splitting
                .as_ref()
                .map(|split| SplitInProgress { group: split.parent.0, child: split.child.0 }),
            copies: topology.copies as u32,
            holders: cluster::replicas(&topology),
            steps_left: *self.controls.get()?.steps_left.borrow() as u32,
            uptime: self.started.elapsed().as_secs(),
            groups,
            members: members.collect(),
            cluster: topology.cluster.0,
            level: topology.level,
            directory: topology.version,
            work: crate::health::work::for_status(&api.work.borrow(), request.get_ref()),
            issuers: self.link.api()?.catalogue().map_or(0, |state| {
                state.tenancy.catalogue.tenants().values().filter(|tenant| tenant.issuer.is_some()).count()
                    as u32
            }),
            agreed_founder: api.members.agreed_founder().map_or(0, |founder| founder.0),
            backs_up_record: self.link.api()?.history.as_ref().is_some_and(|reader| !reader.has_gaps()),
            diverged: diverged.map(|[one, other]| Diverged { one: one.0, other: other.0 }).collect(),
            sync_micros: progress.sync.as_micros() as u64,
            cannot_reach: progress.cannot_reach.iter().map(|node| node.0).collect(),
            without_progress: progress.without_progress.iter().map(|node| node.0).collect(),
        }))
    }

    async fn vitals(&self, _: Request<VitalsRequest>) -> RpcResult<NodeVitals> {
        Ok(Response::new(self.vitals.report(&self.link.api()?.name)))
    }

    async fn members(&self, _: Request<MembersRequest>) -> RpcResult<MembersStatus> {
        Ok(Response::new(codec::members(self.link.api()?.members.status().await)))
    }

    async fn change_member(&self, request: Request<ChangeMemberRequest>) -> RpcResult<MembersStatus> {
        let api = self.link.api()?;
        let members = &api.members;
        let action = codec::member_action(request.get_ref().change())
            .ok_or_else(|| Status::invalid_argument("the action for the member is missing or unknown"))?;
        let verdict = self.verdict(api).await;
        let topology = api.topology.borrow().clone();
        let name = &request.get_ref().name;
        let process = verdict.processes.iter().find(|process| process.contact.name == *name);
        if let Some(process) =
            process.filter(|_| action == MemberAction::Remove && topology.id_of(name).is_none())
        {
            if process.is_running() {
                return Err(Status::failed_precondition(format!(
                    "{name} is running: stop it, and it leaves the list"
                )));
            }
            if members.is_standby() {
                return Err(Status::unavailable("a standby has no list of dispatchers and API servers"));
            }
            self.controls.get()?.observer.processes.record_removal(process.contact.clone());
            info!(process = %name, "An operator has removed a failed process");
            return Ok(Response::new(codec::members(members.status().await)));
        }
        if action == MemberAction::Remove && verdict.is_unserved(name) && !members.is_standby() {
            self.controls.get()?.observer.processes.record_removal(verdict::ProcessContact::of_address(name));
            info!(address = %name, "An operator has given up an address of the dispatchers");
            return Ok(Response::new(codec::members(members.status().await)));
        }
        let nodes = topology.members.keys().copied();
        let missing: BTreeSet<_> =
            nodes.filter(|node| verdict.is_missing(&topology.name_of(*node))).collect();
        members.change_without(name, action, &missing).await.map_err(|reason| match reason {
            NotChanged::Unknown { .. } => Status::not_found(reason.to_string()),
            NotChanged::Overtaken | NotChanged::NotCommitted => Status::unavailable(reason.to_string()),
            _ => Status::failed_precondition(reason.to_string()),
        })?;
        Ok(Response::new(codec::members(members.status().await)))
    }

    async fn promote(&self, request: Request<PromoteRequest>) -> RpcResult<Promoted> {
        let members = &self.link.api()?.members;
        let PromoteRequest { founder, begins } = request.into_inner();
        match begins {
            true if members.is_agreed_founder() => self.promoted.cancel(),
            true => {
                return Err(Status::failed_precondition("this manager has not agreed to found a cluster"));
            }
            false if founder == 0 => {
                let withdrawn = members.withdraw_agreement().await;
                withdrawn.map_err(|reason| Status::failed_precondition(reason.to_string()))?;
            }
            false => {
                let agreed = members.agree_to_promotion(NodeId(founder)).await;
                agreed.map_err(|reason| Status::failed_precondition(reason.to_string()))?;
            }
        }
        Ok(Response::new(Promoted {}))
    }

    async fn switch_sites(&self, request: Request<SwitchSitesRequest>) -> RpcResult<SwitchoverBegun> {
        let members = &self.link.api()?.members;
        members.switch_to_site(&request.get_ref().to).await.map_err(|reason| match reason {
            NotSwitched::Overtaken | NotSwitched::NotCommitted => Status::unavailable(reason.to_string()),
            _ => Status::failed_precondition(reason.to_string()),
        })?;
        Ok(Response::new(SwitchoverBegun {}))
    }

    async fn split_group(&self, request: Request<SplitGroupRequest>) -> RpcResult<SplitInProgress> {
        splits::split(&self.link, request.into_inner()).await.map(Response::new)
    }

    async fn confirm_time(&self, request: Request<ConfirmTimeRequest>) -> RpcResult<TimeConfirmed> {
        let api = self.link.api()?;
        let confirmed = api.clocks.confirm(request.get_ref().time).await;
        let groups = confirmed.map_err(|reason| Status::failed_precondition(reason.to_string()))?;
        info!("An operator has confirmed the time");
        // With the system group.
        let group_count = api.topology.borrow().slots.groups().len() as u32 + 1;
        Ok(Response::new(TimeConfirmed { groups: groups.iter().map(|group| group.0).collect(), group_count }))
    }

    async fn release_hold(
        &self,
        _: Request<proto::v1::ReleaseHoldRequest>,
    ) -> RpcResult<proto::v1::HoldReleased> {
        self.link.api()?.members.release_hold().await.map_err(|reason| match reason {
            cluster::NotReleased::Drill => Status::failed_precondition(reason.to_string()),
            cluster::NotReleased::NotCommitted => Status::unavailable(reason.to_string()),
        })?;
        Ok(Response::new(proto::v1::HoldReleased {}))
    }

    async fn upgrade(&self, _: Request<UpgradeRequest>) -> RpcResult<UpgradeStatus> {
        Ok(Response::new(codec::upgrade(self.link.api()?.members.upgrade_status().await)))
    }

    async fn finish_upgrade(&self, _: Request<FinishUpgradeRequest>) -> RpcResult<UpgradeStatus> {
        let members = &self.link.api()?.members;
        members.finish_upgrade().await.map_err(|reason| match reason {
            NotRaised::Prevented { .. } => Status::failed_precondition(reason.to_string()),
            NotRaised::Overtaken | NotRaised::NotCommitted => Status::unavailable(reason.to_string()),
        })?;
        Ok(Response::new(codec::upgrade(members.upgrade_status().await)))
    }
}

impl rpc::v1::backup_health_server::BackupHealth for AdminService {
    async fn exchange(&self, request: Request<Health>) -> RpcResult<Health> {
        let backups = &self.controls.get()?.backup_health;
        backups.merge(request.into_inner());
        Ok(Response::new(backups.known()))
    }
}
