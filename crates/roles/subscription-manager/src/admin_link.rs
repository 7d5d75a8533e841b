//! The gRPC service for operators: status, members, upgrades and backups.

use std::collections::BTreeMap;

use cluster::{NotChanged, NotRaised};
use futures_util::StreamExt;
use futures_util::future::try_join_all;
use futures_util::stream::BoxStream;
use presence_agent::api::{ApiRequest, Counts};
use proto::v1::admin_server::Admin;
use proto::v1::{
    BackupPiece, BackupRequest, ChangeMemberRequest, Diverged, FinishUpgradeRequest, MembersRequest,
    MembersStatus, NodeStatus, StatusRequest, UpgradeRequest, UpgradeStatus,
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use crate::api_link::{ApiLink, call};
use crate::codec;

#[tonic::async_trait]
impl Admin for ApiLink {
    type BackupStream = BoxStream<'static, Result<BackupPiece, Status>>;

    /// A read in the log of each group first ensures that this manager has applied every acknowledged change.
    async fn backup(&self, _: Request<BackupRequest>) -> Result<Response<Self::BackupStream>, Status> {
        let api = self.api()?;
        let reached = try_join_all(
            api.groups
                .iter()
                .map(async |group| Ok::<_, Status>((group.id(), self.catch_up(group.id()).await?.entry()))),
        );
        let reached: BTreeMap<_, _> = reached.await?.into_iter().collect();
        let pieces = api.backups.begin(reached, env!("CARGO_PKG_VERSION").to_owned());
        let pieces = pieces.map_err(|busy| Status::resource_exhausted(busy.to_string()))?;
        let pieces = ReceiverStream::new(pieces).map(|data| Ok(BackupPiece { data }));
        Ok(Response::new(Box::pin(pieces)))
    }

    async fn status(&self, _: Request<StatusRequest>) -> Result<Response<NodeStatus>, Status> {
        let api = self.api()?;
        let mut groups = vec![codec::group(&api.system, Counts::default())];
        for group in &api.groups {
            let counts = call!(self, group.id(), ApiRequest::Counts, Counts(counts));
            groups.push(codec::group(group, counts));
        }
        let directory = api.directory.borrow().clone();
        let members = directory.members.iter().map(|(node, member)| codec::member(*node, member));
        let diverged = api.demux.diverged(&directory.members).into_iter();
        Ok(Response::new(NodeStatus {
            node: api.system.node().0,
            name: api.name.clone(),
            uptime: self.started.elapsed().as_secs(),
            groups,
            members: members.collect(),
            cluster: directory.cluster.0,
            level: directory.level,
            directory: directory.version,
            work: api.work.borrow().clone(),
            diverged: diverged.map(|[one, other]| Diverged { one: one.0, other: other.0 }).collect(),
        }))
    }

    async fn members(&self, _: Request<MembersRequest>) -> Result<Response<MembersStatus>, Status> {
        Ok(Response::new(codec::members(self.api()?.members.status().await)))
    }

    async fn change_member(
        &self,
        request: Request<ChangeMemberRequest>,
    ) -> Result<Response<MembersStatus>, Status> {
        let members = &self.api()?.members;
        let action = codec::member_action(request.get_ref().change())
            .ok_or_else(|| Status::invalid_argument("the action for the member is missing or unknown"))?;
        members.change(&request.get_ref().name, action).await.map_err(|reason| match reason {
            NotChanged::Unknown { .. } => Status::not_found(reason.to_string()),
            NotChanged::Overtaken | NotChanged::NotCommitted => Status::unavailable(reason.to_string()),
            _ => Status::failed_precondition(reason.to_string()),
        })?;
        Ok(Response::new(codec::members(members.status().await)))
    }

    async fn upgrade(&self, _: Request<UpgradeRequest>) -> Result<Response<UpgradeStatus>, Status> {
        Ok(Response::new(codec::upgrade(self.api()?.upgrade.status().await)))
    }

    async fn finish_upgrade(
        &self,
        _: Request<FinishUpgradeRequest>,
    ) -> Result<Response<UpgradeStatus>, Status> {
        let upgrade = &self.api()?.upgrade;
        upgrade.finish().await.map_err(|reason| match reason {
            NotRaised::Prevented { .. } => Status::failed_precondition(reason.to_string()),
            NotRaised::Overtaken | NotRaised::NotCommitted => Status::unavailable(reason.to_string()),
        })?;
        Ok(Response::new(codec::upgrade(upgrade.status().await)))
    }
}
