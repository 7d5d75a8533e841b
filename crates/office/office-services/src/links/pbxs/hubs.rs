//! Where the hub runs: at the leader of the system group, which every manager knows, and whose lease excludes a second writer.

use std::sync::Arc;
use std::time::Duration;

use cluster::{Group, Members};
use futures_util::stream::BoxStream;
use parking_lot::Mutex;
use placement::{NodeId, Topology, timeouts};
use proto::v1;
use proto::v1::to_pbx_hub::Kind;
use rpc::RpcResult;
use rpc::v1::pbx_links_server::PbxLinks;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use tracing::info;

use super::hub::Hub;
use crate::links::integrations::Integrations;

#[derive(Clone)]
pub struct PbxHubs {
    pub system: Group,
    pub members: Members,
    pub topology: watch::Receiver<Arc<Topology>>,
    pub integrations: Integrations,
    pub service: PbxLinksService,
}

/// Has the id of the cluster and the hub, while this manager holds the hub.
#[derive(Clone, Default)]
pub struct PbxLinksService(Arc<Mutex<Option<(u64, Hub)>>>);

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum HubPlace {
    Leader {
        node: NodeId,
        term: u64,
    },
    /// The leader of each group runs its own hub while the system group has no majority.
    EachGroup,
}

/// Ends the hub of this manager when it is dropped.
struct Holding<'a>(&'a PbxLinksService);

pub(super) const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Longer than an election.
const LEADER_TIMEOUT: Duration = timeouts::above(Duration::from_secs(10), timeouts::ELECTION);
/// For the opening of a stream, and for each message to the hub.
pub(super) const STREAM_TIMEOUT: Duration = Duration::from_secs(5);

impl PbxHubs {
    /// Runs the hub whenever this manager is its place.
    pub async fn hold_while_leading(self) {
        let _ = self.integrations.changes().wait_for(|entries| entries.pbxs.iter().next().is_some()).await;
        let mut place = self.next_place(None).await;
        loop {
            let _holding = Holding(&self.service);
            if let HubPlace::Leader { node, term } = place
                && node == self.system.node()
            {
                info!(term, "This manager holds the links to PBXs");
                *self.service.0.lock() = Some((self.cluster(), self.start_hub(self.system.clone(), term)));
            }
            place = self.next_place(Some(place)).await;
        }
    }

    pub(super) fn start_hub(&self, group: Group, term: u64) -> Hub {
        Hub::start(self.integrations.clone(), self.system.clone(), (group, term))
    }

    pub(super) fn cluster(&self) -> u64 {
        self.topology.borrow().cluster.0
    }

    /// Waits until the place of the hub differs from `known`. A short lapse of the lease changes nothing.
    pub(super) async fn next_place(&self, known: Option<HubPlace>) -> HubPlace {
        let mut led_at = Instant::now();
        loop {
            let status = self.system.status();
            let place = match status.leader {
                Some(node) => {
                    led_at = Instant::now();
                    Some(HubPlace::Leader { node, term: status.term })
                }
                None if led_at.elapsed() < LEADER_TIMEOUT => known,
                _ => Some(HubPlace::EachGroup),
            };
            if let Some(place) = place.filter(|_| place != known) {
                return place;
            }
            runtime::tick(LOOK_EVERY).await;
        }
    }
}

impl PbxLinksService {
    /// Returns the hub if this manager holds it.
    pub fn held(&self) -> Option<Hub> {
        self.0.lock().as_ref().map(|(_, hub)| hub.clone())
    }

    pub(super) fn hub(&self, cluster: u64) -> Result<Hub, Status> {
        match &*self.0.lock() {
            Some((own, hub)) if *own == cluster => Ok(hub.clone()),
            _ => Err(Status::unavailable("this manager does not hold the links to PBXs")),
        }
    }
}

impl PbxLinks for PbxLinksService {
    type FollowStream = BoxStream<'static, Result<v1::FromPbxHub, Status>>;

    async fn follow(&self, request: Request<Streaming<v1::ToPbxHub>>) -> RpcResult<Self::FollowStream> {
        let mut incoming = request.into_inner();
        let first = timeout(STREAM_TIMEOUT, incoming.message()).await;
        let Ok(Ok(Some(v1::ToPbxHub { kind: Some(Kind::Begin(begin)) }))) = first else {
            return Err(Status::invalid_argument("the stream must name its group first"));
        };
        let messages = self.hub(begin.cluster)?.join(begin, Box::pin(incoming.map_while(Result::ok)));
        let messages: Self::FollowStream = Box::pin(ReceiverStream::new(messages).map(Ok));
        Ok(Response::new(messages))
    }
}

impl Drop for Holding<'_> {
    fn drop(&mut self) {
        *self.0.0.lock() = None;
    }
}
