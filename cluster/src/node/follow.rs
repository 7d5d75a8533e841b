//! The gRPC service `Directory`: streams the topology to dispatchers and other clients.

use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use proto::v1::{DirectoryState, FollowRequest};
use rpc::v1::directory_server::{Directory as TopologyService, DirectoryServer};
use tokio::sync::Semaphore;
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status};

use crate::membership::local_node::LocalNode;
use crate::topology::wire;

/// Concurrent streams. Further ones are refused with RESOURCE_EXHAUSTED.
const MAX_STREAMS: usize = 1_024;

#[derive(Clone)]
pub struct Follow {
    local: LocalNode,
    places: Arc<Semaphore>,
}

impl Follow {
    pub fn server(local: LocalNode) -> DirectoryServer<Follow> {
        DirectoryServer::new(Follow { local, places: Arc::new(Semaphore::new(MAX_STREAMS)) })
    }
}

impl TopologyService for Follow {
    type FollowStream = BoxStream<'static, Result<DirectoryState, Status>>;

    /// A slow client receives the newest topology and not each one in between. Nothing is sent before the bootstrap.
    async fn follow(&self, _: Request<FollowRequest>) -> Result<Response<Self::FollowStream>, Status> {
        let place = self.places.clone().try_acquire_owned();
        let place = place.map_err(|_| {
            Status::resource_exhausted("too many clients follow the directory at this manager")
        })?;
        let topologies = WatchStream::new(self.local.watch_topology());
        let states = topologies.filter_map(move |topology| {
            let _kept_while_streaming = &place;
            std::future::ready(topology.is_bootstrapped().then(|| Ok(wire::state(&topology))))
        });
        Ok(Response::new(Box::pin(states)))
    }
}
