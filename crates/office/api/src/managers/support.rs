//! Asks all managers for the reports of a support archive, also standbys and managers that do not serve.

use futures_util::future::join_all;
use proto::op;
use proto::v1::{CollectReportsRequest, CollectedReports};
use rpc::{EncodedRequest, OperationCodec};
use tokio::time::{Instant, timeout_at};

use super::{ManagerClient, OPERATE_TIMEOUT};

impl ManagerClient {
    /// Returns the answers that arrive in time.
    pub async fn collect_reports(&self, request: CollectReportsRequest) -> Vec<CollectedReports> {
        let deadline = Instant::now() + OPERATE_TIMEOUT;
        let request = EncodedRequest::new::<op::CollectReports>(request);
        self.find_members().await;
        let mut calls = Vec::new();
        for manager in self.in_turn() {
            calls.push(timeout_at(deadline, request.send(manager.channel.clone())));
        }
        join_all(calls).await.into_iter().flatten().flatten().flat_map(op::CollectReports::decode).collect()
    }

    /// Returns the addresses of the managers of this cluster.
    pub fn own_addresses(&self) -> Vec<String> {
        let used = self.used();
        used.iter().filter(|manager| !manager.is_foreign()).map(|manager| manager.address.clone()).collect()
    }
}
