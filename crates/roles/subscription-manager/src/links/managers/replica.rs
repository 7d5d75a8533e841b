//! The gRPC services `Routing` and `Groups`, and the task of a stream that another manager has opened to a group at this one.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use placement::GroupId;
use proto::v1::{
    FollowGroup, FromHolder, GroupServed, StoredSettings, ToHolder, WireFromReplica, WireToReplica,
};
use router::{FromReplica, StreamEnd};
use rpc::v1::groups_server::{Groups, GroupsServer};
use rpc::v1::routing_server::{Routing, RoutingServer};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::server::NamedService;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};
use tracing::debug;

use super::{ManagerLinks, QUEUE, ROUTING_LEVEL, fail_call, note_refused};
use crate::compat::wire::{Level3Replica, MAX_LEVEL_3_BYTES};
use crate::links::dispatchers::LIMITS;
use crate::routing::demux::StreamHandle;
use crate::routing::input::Input;
use crate::wire::{MAX_MESSAGE_BYTES, ProtobufCodec, ReplicaCodec};

/// For the first message of a stream, which names the group.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Answers UNAVAILABLE until the manager is a member of a cluster.
#[derive(Clone, Default)]
pub struct GroupsService(Arc<OnceLock<Arc<ManagerLinks>>>);

/// The server of `Groups`, which chooses the limit of messages for each call.
#[derive(Clone)]
struct LimitedGroups(GroupsService);

type Responses<T> = ReceiverStream<Result<T, Status>>;

struct Replica<C: ReplicaCodec> {
    links: Arc<ManagerLinks>,
    codec: C,
    begin: FollowGroup,
    unsent: VecDeque<C::Sent>,
    /// As last sent.
    settings: Option<StoredSettings>,
}

#[tonic::async_trait]
impl Routing for GroupsService {
    type OpenStream = Responses<WireFromReplica>;

    async fn open(
        &self,
        request: Request<Streaming<WireToReplica>>,
    ) -> Result<Response<Self::OpenStream>, Status> {
        self.serve::<ProtobufCodec>(request.into_inner()).await.map(Response::new)
    }
}

#[tonic::async_trait]
impl Groups for GroupsService {
    type FollowStream = Responses<FromHolder>;

    async fn follow(
        &self,
        request: Request<Streaming<ToHolder>>,
    ) -> Result<Response<Self::FollowStream>, Status> {
        self.serve::<Level3Replica>(request.into_inner()).await.map(Response::new)
    }

    async fn probe(&self, request: Request<FollowGroup>) -> Result<Response<GroupServed>, Status> {
        accept(self.links()?, request.get_ref()).await?;
        Ok(Response::new(GroupServed {}))
    }
}

impl GroupsService {
    pub fn add_to(&self, routes: Routes) -> Routes {
        routes
            .add_service(RoutingServer::new(self.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES))
            .add_service(LimitedGroups(self.clone()))
    }

    pub fn set_links(&self, links: Arc<ManagerLinks>) {
        self.0.get_or_init(|| links);
    }

    fn links(&self) -> Result<&Arc<ManagerLinks>, Status> {
        self.0.get().ok_or_else(|| refusal(StreamEnd::NotServed))
    }

    async fn serve<C: ReplicaCodec>(
        &self,
        mut incoming: Streaming<C::Received>,
    ) -> Result<Responses<C::Sent>, Status> {
        let links = self.links()?.clone();
        let Ok(Ok(Some(first))) = timeout(BEGIN_TIMEOUT, incoming.message()).await else {
            return Err(Status::invalid_argument("the stream must name its group first"));
        };
        let (codec, begin) = C::accept(first).map_err(|error| note_refused(&error))?;
        let (stream, first_messages) = accept(&links, &begin).await?;

        // The driver must send its history to the stream before a call of the stream can flush that history.
        let (done, is_done) = oneshot::channel();
        let input = Input::ShareHistory { stream: stream.id, recorded: begin.recorded, done };
        links.demux.send(GroupId(begin.group), input).await;
        is_done.await.map_err(|_| refusal(StreamEnd::NotServed))?;

        let (outgoing, responses) = mpsc::channel(QUEUE);
        let mut replica =
            Replica { links: links.clone(), codec, begin, unsent: VecDeque::new(), settings: None };
        first_messages.into_iter().try_for_each(|message| replica.encode(message))?;
        threads::spawn(threads::movable(async move {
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

impl LimitedGroups {
    /// Only release 0.3.0 needs the higher limit. Calls are not refused after the upgrade, because the caller may learn the level later.
    fn server_at(&self, level: u32) -> GroupsServer<GroupsService> {
        let limit = if level < ROUTING_LEVEL { MAX_LEVEL_3_BYTES } else { MAX_MESSAGE_BYTES };
        GroupsServer::new(self.0.clone()).max_decoding_message_size(limit)
    }
}

impl NamedService for LimitedGroups {
    const NAME: &'static str = GroupsServer::<GroupsService>::NAME;
}

impl Service<http::Request<Body>> for LimitedGroups {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let level = self.0.links().map_or(ROUTING_LEVEL, |links| links.topology.borrow().level);
        self.server_at(level).call(request)
    }
}

impl<C: ReplicaCodec> Replica<C> {
    async fn exchange(
        mut self,
        stream: &StreamHandle,
        outgoing: &mpsc::Sender<Result<C::Sent, Status>>,
        mut incoming: Streaming<C::Received>,
    ) -> Result<(), Status> {
        let mut settings = self.links.integrations.changes();
        self.encode_settings();
        loop {
            tokio::select! {
                message = incoming.message() => {
                    let Some(message) = message? else { return Ok(()) };
                    self.receive(stream, message)?;
                }
                () = stream.woken(), if self.unsent.is_empty() => {
                    let messages = self.links.demux.with_router(|router, _| router.poll_from_replica(stream.id));
                    // A change of the settings precedes the answer to its write. Other managers get it with a heartbeat.
                    if settings.borrow_and_update().has_changed() {
                        self.encode_settings();
                    }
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

    fn receive(&mut self, stream: &StreamHandle, message: C::Received) -> Result<(), Status> {
        let messages = match self.codec.decode(message, &LIMITS) {
            Ok(messages) => messages,
            Err(error) => return self.encode(fail_call(error)?),
        };
        self.links.demux.with_router(|router, now| {
            for message in messages {
                router.handle_to_replica(stream.id, message, now);
            }
        });
        Ok(())
    }

    fn encode(&mut self, message: FromReplica) -> Result<(), Status> {
        let encoded = match self.codec.encode(message) {
            Ok(encoded) => encoded,
            Err(error) => self.codec.encode(fail_call(error)?).map_err(|error| note_refused(&error))?,
        };
        self.unsent.extend(encoded);
        Ok(())
    }

    /// Sends the connectors and PBXs that the group stores until they move to the catalogue. Goes by the slots that the other manager
    /// knows, so that nothing vanishes there during a split.
    fn encode_settings(&mut self) {
        let settings = self.links.integrations.stored_settings(&self.begin.slots);
        if self.settings.as_ref() != Some(&settings) {
            self.unsent.push_back(C::settings(settings.clone()));
            self.settings = Some(settings);
        }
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

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;

    #[tokio::test]
    async fn the_old_service_takes_large_messages_only_until_the_upgrade_is_finished() {
        for (level, is_refused) in [(3, false), (4, true)] {
            // The prefix of a gRPC message of 80 MiB.
            let body = Body::new("\x00\x05\x00\x00\x00".to_owned());
            let request = http::Request::post(format!("/{}/Probe", LimitedGroups::NAME)).body(body).unwrap();

            let response =
                LimitedGroups(GroupsService::default()).server_at(level).call(request).await.unwrap();

            let status = Status::from_header_map(response.headers()).unwrap();
            assert_eq!(status.code() == Code::OutOfRange, is_refused, "{status:?}");
        }
    }
}
