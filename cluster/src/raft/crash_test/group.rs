//! A whole group whose disk fails: it takes no further part and fails every call.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;

use openraft::error::{Fatal, RPCError, RaftError, ReplicationClosed, StreamingError};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::storage::Snapshot;
use openraft::testing::StoreBuilder;
use openraft::{EmptyNode, OptionalSend, RaftNetwork, RaftNetworkFactory};

use super::super::suite_test::LogBuilder;
use super::super::{Payload, Raft, TypeConfig, Vote};
use super::crash_disk::{AfterFailure, BatchFailure, CrashDisk, Fault, Remains};
use crate::entry;

#[tokio::test(flavor = "multi_thread")]
async fn a_group_with_a_failed_disk_fails_every_call_though_the_disk_works_again() {
    for error in [ErrorKind::StorageFull, ErrorKind::Other] {
        let disk = CrashDisk::new(Fault::None);
        let (_guard, log, applier) = LogBuilder::over(disk.clone()).build().await.unwrap();
        let config = Arc::new(openraft::Config::default().validate().unwrap());
        let raft = Raft::new(0, config, SingleNode, log, applier).await.unwrap();
        raft.initialize(BTreeMap::from([(0, EmptyNode {})])).await.unwrap();
        raft.wait(None).current_leader(0, "it elects itself").await.unwrap();
        raft.client_write(command()).await.unwrap();

        disk.fail(BatchFailure { at: 0, error, left: Remains::Nothing, then: AfterFailure::Heals });

        for _ in 0..3 {
            let refused = raft.client_write(command()).await.unwrap_err();
            assert!(matches!(refused, RaftError::Fatal(_)), "{refused}");
        }
        let refused = raft.vote(VoteRequest::new(Vote::new(9, 1), None)).await.unwrap_err();
        assert!(matches!(refused, RaftError::Fatal(_)), "{refused}");
        assert!(raft.metrics().borrow().running_state.is_err());
    }
}

fn command() -> Payload {
    Payload(entry::encode(crate::Stamp::new(7, None), Vec::new()))
}

/// The network of a group with a single node.
pub struct SingleNode;

pub enum NoNetwork {}

impl RaftNetworkFactory<TypeConfig> for SingleNode {
    type Network = NoNetwork;

    async fn new_client(&mut self, target: u64, _node: &EmptyNode) -> NoNetwork {
        unreachable!("node {target} is no member")
    }
}

impl RaftNetwork<TypeConfig> for NoNetwork {
    async fn append_entries(
        &mut self,
        _request: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, RPCError<u64, EmptyNode, RaftError<u64>>> {
        match *self {}
    }

    async fn vote(
        &mut self,
        _request: VoteRequest<u64>,
        _option: RPCOption,
    ) -> Result<VoteResponse<u64>, RPCError<u64, EmptyNode, RaftError<u64>>> {
        match *self {}
    }

    async fn full_snapshot(
        &mut self,
        _vote: Vote,
        _snapshot: Snapshot<TypeConfig>,
        _cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamingError<TypeConfig, Fatal<u64>>> {
        match *self {}
    }
}
