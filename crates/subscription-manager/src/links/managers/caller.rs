//! The task of a stream that this manager opens to a replica of a group.

use std::collections::VecDeque;
use std::sync::Arc;

use placement::{GroupId, NodeId};
use proto::v1::{FollowGroup, WireFromReplica, WireToReplica};
use router::FromReplica;
use rpc::v1::routing_client::RoutingClient;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use tracing::debug;

use super::{ManagerLinks, QUEUE, fail_call};
use crate::routing::demux::StreamHandle;
use crate::wire::{self, MAX_MESSAGE_BYTES};

struct Caller {
    links: Arc<ManagerLinks>,
    stream: StreamHandle,
    group: GroupId,
}

pub async fn run(links: Arc<ManagerLinks>, stream: StreamHandle, node: NodeId, group: GroupId) {
    let caller = Caller { links, stream, group };
    if let Err(status) = caller.links.while_open(&caller.stream, caller.connect(node)).await {
        let reason = rpc::reason(&status);
        debug!(stream = caller.stream.id.0, %group, %node, reason, "The stream to a replica has ended");
    }
}

impl Caller {
    async fn connect(&self, node: NodeId) -> Result<(), Status> {
        let channel = self
            .links
            .members
            .channel(node)
            .ok_or_else(|| Status::unavailable("the manager has no address"))?;
        let (outgoing, requests) = mpsc::channel(QUEUE);
        // A new queue has room.
        let _ = outgoing.try_send(wire::begin(self.first_message().await?));
        let mut client = RoutingClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
        let incoming = client.open(ReceiverStream::new(requests)).await?.into_inner();
        self.exchange(outgoing, incoming).await
    }

    async fn first_message(&self) -> Result<FollowGroup, Status> {
        let GroupId(group) = self.group;
        let recorder = self.links.recorder.clone();
        let recorded = move || recorder.map_or(u64::MAX, |recorder| recorder.store().complete(group));
        let recorded =
            runtime::spawn_blocking(recorded).await.map_err(|error| Status::internal(error.to_string()))?;
        Ok(FollowGroup { cluster: self.links.topology.borrow().cluster.0, group, recorded })
    }

    async fn exchange(
        &self,
        outgoing: mpsc::Sender<WireToReplica>,
        mut incoming: Streaming<WireFromReplica>,
    ) -> Result<(), Status> {
        let ended = || Status::unavailable("the replica has ended the stream");
        let mut unsent = VecDeque::new();
        // The replica sends the header of its response when it has accepted the stream.
        self.pass([FromReplica::Accepted]);
        loop {
            tokio::select! {
                message = incoming.message() => self.receive(message?.ok_or_else(ended)?)?,
                () = self.stream.woken(), if unsent.is_empty() => unsent = self.poll()?,
                room = outgoing.reserve_many(unsent.len().min(QUEUE)), if !unsent.is_empty() => {
                    for (permit, message) in room.map_err(|_| ended())?.zip(std::iter::from_fn(|| unsent.pop_front())) {
                        permit.send(message);
                    }
                }
            }
        }
    }

    fn poll(&self) -> Result<VecDeque<WireToReplica>, Status> {
        let mut encoded = VecDeque::new();
        for message in self.links.demux.with_router(|router, now| router.poll_to_replica(self.stream.id, now))
        {
            match wire::encode_to_replica(message) {
                Ok(message) => encoded.push_back(message),
                Err(error) => self.pass([fail_call(error)?]),
            }
        }
        Ok(encoded)
    }

    fn receive(&self, message: WireFromReplica) -> Result<(), Status> {
        match wire::decode_from_replica(message) {
            Ok(message) => self.pass([message]),
            Err(error) => self.pass([fail_call(error)?]),
        }
        Ok(())
    }

    fn pass(&self, messages: impl IntoIterator<Item = FromReplica>) {
        self.links.perform(|router, now| {
            for message in messages {
                router.handle_from_replica(self.stream.id, message, now);
            }
        });
    }
}
