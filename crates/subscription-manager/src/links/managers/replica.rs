//! The gRPC service `Routing`, and the task of a stream that another manager has opened to a group at this one.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use placement::GroupId;
use proto::v1::{FollowGroup, WireFromReplica, WireToReplica};
use router::{FromReplica, StreamEnd};
use rpc::RpcResult;
use rpc::v1::routing_server::{Routing, RoutingServer};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};
use tracing::debug;

use super::{ManagerLinks, QUEUE, fail_call, note_refused};
use crate::links::dispatchers::LIMITS;
use crate::routing::demux::StreamHandle;
use crate::routing::input::DriverInput;
use crate::wire::{self, MAX_MESSAGE_BYTES};

/// For the first message of a stream, which names the group.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Answers UNAVAILABLE until the manager is a member of a cluster.
#[derive(Clone, Default)]
pub struct GroupsService(Arc<OnceLock<Arc<ManagerLinks>>>);

type Responses = ReceiverStream<Result<WireFromReplica, Status>>;

struct Replica {
    links: Arc<ManagerLinks>,
    unsent: VecDeque<WireFromReplica>,
}

impl Routing for GroupsService {
    type OpenStream = Responses;

    async fn open(&self, request: Request<Streaming<WireToReplica>>) -> RpcResult<Self::OpenStream> {
        self.serve(request.into_inner()).await.map(Response::new)
    }
}

impl GroupsService {
    pub fn add_to(&self, routes: Routes) -> Routes {
        routes.add_service(RoutingServer::new(self.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES))
    }

    pub fn set_links(&self, links: Arc<ManagerLinks>) {
        self.0.get_or_init(|| links);
    }

    fn links(&self) -> Result<&Arc<ManagerLinks>, Status> {
        self.0.get().ok_or_else(|| refusal(StreamEnd::NotServed))
    }

    async fn serve(&self, mut incoming: Streaming<WireToReplica>) -> Result<Responses, Status> {
        let links = self.links()?.clone();
        let Ok(Ok(Some(first))) = timeout(BEGIN_TIMEOUT, incoming.message()).await else {
            return Err(Status::invalid_argument("the stream must name its group first"));
        };
        let begin = wire::accept(first).map_err(|error| note_refused(&error))?;
        let (stream, first_messages) = accept(&links, &begin).await?;

        // The driver must send its history to the stream before a call of the stream can flush that history.
        let (done, is_done) = oneshot::channel();
        let input = DriverInput::ShareHistory { stream: stream.id, recorded: begin.recorded, done };
        links.demux.send(GroupId(begin.group), input).await;
        is_done.await.map_err(|_| refusal(StreamEnd::NotServed))?;

        let (outgoing, responses) = mpsc::channel(QUEUE);
        let mut replica = Replica { links: links.clone(), unsent: VecDeque::new() };
        first_messages.into_iter().try_for_each(|message| replica.encode(message))?;
        runtime::spawn(runtime::movable(async move {
            if let Err(status) =
                links.while_open(&stream, replica.exchange(&stream, &outgoing, incoming)).await
            {
                debug!(
                    stream = stream.id.0,
                    reason = rpc::reason(&status),
                    "The stream of a manager has ended"
                );
                // Without room the other manager sees only the end.
                let _ = outgoing.try_send(Err(status));
            }
        }));
        Ok(ReceiverStream::new(responses))
    }
}

impl Replica {
    async fn exchange(
        mut self,
        stream: &StreamHandle,
        outgoing: &mpsc::Sender<Result<WireFromReplica, Status>>,
        mut incoming: Streaming<WireToReplica>,
    ) -> Result<(), Status> {
        loop {
            tokio::select! {
                message = incoming.message() => {
                    let Some(message) = message? else { return Ok(()) };
                    self.receive(stream, message)?;
                }
                () = stream.woken(), if self.unsent.is_empty() => {
                    let messages = self.links.demux.with_router(|router, _| router.poll_from_replica(stream.id));
                    messages.into_iter().try_for_each(|message| self.encode(message))?;
                }
                room = outgoing.reserve_many(self.unsent.len().min(QUEUE)), if !self.unsent.is_empty() => {
                    let Ok(room) = room else { return Ok(()) };
                    for (permit, message) in room.zip(std::iter::from_fn(|| self.unsent.pop_front())) {
                        permit.send(Ok(message));
                    }
                }
            }
        }
    }

    fn receive(&mut self, stream: &StreamHandle, message: WireToReplica) -> Result<(), Status> {
        let message = match wire::decode_to_replica(message, &LIMITS) {
            Ok(message) => message,
            Err(error) => return self.encode(fail_call(error)?),
        };
        self.links.demux.with_router(|router, now| router.handle_to_replica(stream.id, message, now));
        Ok(())
    }

    fn encode(&mut self, message: FromReplica) -> Result<(), Status> {
        let encoded = match wire::encode_from_replica(message) {
            Ok(encoded) => encoded,
            Err(error) => {
                wire::encode_from_replica(fail_call(error)?).map_err(|error| note_refused(&error))?
            }
        };
        self.unsent.extend(encoded);
        Ok(())
    }
}

/// Waits until the router has accepted a stream. Returns the stream and its first messages.
async fn accept(
    links: &ManagerLinks,
    begin: &FollowGroup,
) -> Result<(StreamHandle, Vec<FromReplica>), Status> {
    if begin.cluster != links.topology.borrow().cluster.0 {
        return Err(refusal(StreamEnd::NotServed));
    }
    let stream = links.demux.accept_stream(GroupId(begin.group)).map_err(refusal)?;
    let first_poll = async {
        stream.woken().await;
        Ok(links.demux.with_router(|router, _| router.poll_from_replica(stream.id)))
    };
    let messages = links.while_open(&stream, first_poll).await?;
    match messages.first() {
        Some(FromReplica::Accepted) => Ok((stream, messages)),
        _ => Err(refusal(StreamEnd::NotServed)),
    }
}

fn refusal(reason: StreamEnd) -> Status {
    match reason {
        StreamEnd::TooMany => Status::resource_exhausted(reason.to_string()),
        _ => Status::unavailable(reason.to_string()),
    }
}
