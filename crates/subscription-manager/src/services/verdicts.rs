//! The verdict at a manager, for its metrics and events, and before a change of the members.
//!
//! Like an API server, the manager asks every member for its status. That needs no majority.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use metrics::gauge;
use parking_lot::Mutex;
use placement::NodeId;
use proto::v1::{NodeStatus, StatusRequest};
use rpc::v1::admin_client::AdminClient;
use rpc::v1::admin_server::Admin;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Request, Status};
use verdict::{ClusterVerdict, FailureTolerance, FindingKind, Observations, PhonesServed};

use crate::groups::api_link::MemberApi;
use crate::metrics::{VERDICT_FINDINGS, VERDICT_SERVING, VERDICT_TOLERATED, VERDICT_WELL};
use crate::services::admin::AdminService;

/// A fault becomes a finding after at most 5 s, and should be in the metrics after 10 s.
const INTERVAL: Duration = Duration::from_secs(4);
/// Long enough for the managers of the other site.
const ANSWER_WAIT: Duration = cluster::FAR_WAIT;

/// The connections to the members that gave the last answers. A member that did not answer may have another address.
pub(super) type MemberChannels = Arc<Mutex<BTreeMap<NodeId, Channel>>>;

impl AdminService {
    /// Never returns while the manager is a member.
    pub async fn publish_verdicts(self) {
        let Ok(api) = self.link.api() else { return };
        let mut next = sleep(INTERVAL);
        loop {
            next.await;
            next = runtime::tick(INTERVAL);
            let verdict = self.verdict(api).await;
            show(&verdict);
            self.vitals.record_findings(&verdict.findings);
        }
    }

    pub(super) async fn verdict(&self, api: &MemberApi) -> ClusterVerdict {
        let topology = api.topology.borrow().clone();
        self.channels.lock().retain(|node, _| topology.members.contains_key(node));
        let mut calls = Vec::new();
        for (node, member) in &topology.members {
            let address = member.grpc.clone();
            let call = timeout(ANSWER_WAIT, self.status_of(api, *node));
            calls.push(async move {
                let answer = call.await.unwrap_or_else(|_| Err(Status::deadline_exceeded("timed out")));
                (address, answer.map_err(|status| rpc::reason(&status)))
            });
        }
        verdict::judge(&Observations::of(&join_all(calls).await))
    }

    async fn status_of(&self, api: &MemberApi, node: NodeId) -> Result<NodeStatus, Status> {
        let request = StatusRequest { is_brief: true };
        if node == api.system.node() {
            return Ok(self.status(Request::new(request)).await?.into_inner());
        }
        let known = self.channels.lock().remove(&node);
        let channel = known
            .or_else(|| api.members.channel(node))
            .ok_or_else(|| Status::unavailable("its address is not known"))?;
        let status = AdminClient::new(channel.clone()).status(request).await?.into_inner();
        if status.node != node.0 || status.cluster != api.topology.borrow().cluster.0 {
            return Err(Status::unavailable("another manager has its address"));
        }
        self.channels.lock().insert(node, channel);
        Ok(status)
    }
}

fn show(verdict: &ClusterVerdict) {
    gauge!(VERDICT_WELL).set(f64::from(verdict.is_well()));
    gauge!(VERDICT_SERVING).set(match verdict.served {
        PhonesServed::No => 0.0,
        PhonesServed::Partly => 0.5,
        PhonesServed::Yes => 1.0,
    });
    for kind in FindingKind::ALL {
        let count = verdict.findings.iter().filter(|finding| finding.kind == *kind).count();
        gauge!(VERDICT_FINDINGS, "kind" => kind.name(), "severity" => kind.severity().name())
            .set(count as f64);
    }
    let FailureTolerance { managers, zones, sites, dispatchers } = verdict.tolerance;
    for (part, count) in
        [("manager", managers), ("zone", zones), ("site", sites), ("dispatcher", dispatchers)]
    {
        gauge!(VERDICT_TOLERATED, "of" => part).set(count as f64);
    }
}
