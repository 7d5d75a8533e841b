//! The gRPC service `Raft`: appends, heartbeats, votes, snapshots, and proposals for the groups that this node leads.
//!
//! Refuses messages that the `MessageFilter` rejects, and messages for unknown groups.
//! After a split the other members may have a group a moment earlier, so an unknown group does not end a stream.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use parking_lot::Mutex;
use placement::{GroupId, NodeId};
use proto::v1::{self, AppendOutcome, Envelope, HeartbeatOutcome, ProposeOutcome, snapshot_piece};
use rpc::v1::raft_server::{Raft as RaftService, RaftServer};
use tokio::time::Instant;
use tonic::{Code, Request, Response, Status, Streaming};
use tracing::{info, warn};

use crate::backup::copies;
use crate::calls::UNANSWERED;
use crate::groups::open_groups::OpenGroups;
use crate::groups::prober;
use crate::machine;
use crate::membership::local_node::LocalNode;
use crate::membership::message_filter::{MessageFilter, Rejection};
use crate::metrics::MESSAGES_REFUSED;
use crate::node::early_appends::EarlyAppends;
use crate::peers::{self, MESSAGE_LIMIT};
use crate::raft::group::RaftGroup;
use crate::raft::incoming::{append_to, malformed, read_offer, stopped, vote_in};
use crate::raft::wire::{self, Malformed};
use crate::snapshots::SnapshotData;

/// Concurrent appends of one stream; a regular peer has one or two per group.
const APPENDS_AT_ONCE: usize = 64;
/// Concurrent batches of proposals of one stream; a regular peer has one per group.
const BATCHES_AT_ONCE: usize = 64;
/// A snapshot without a new piece for this time is given up.
const PIECE_WAIT: Duration = Duration::from_secs(30);
/// How long a standby keeps the appends of a group that does not start, and how often it looks.
const START_WAIT: Duration = Duration::from_secs(60);
const START_LOOK: Duration = Duration::from_millis(20);

/// The replies of a stream. A refused message ends it.
type Answers<T> = BoxStream<'static, Result<T, Status>>;

/// Clones share their state.
#[derive(Clone)]
pub struct Service(Arc<Shared>);

struct Shared {
    local: LocalNode,
    serving: OnceLock<Serving>,
    early: Mutex<EarlyAppends>,
}

/// Set once the node takes part.
struct Serving {
    filter: Mutex<MessageFilter>,
    groups: OpenGroups,
}

impl Service {
    /// Answers UNAVAILABLE until `open` is called.
    pub fn new(local: LocalNode, standby_bytes: usize) -> Service {
        let early = Mutex::new(EarlyAppends::new(standby_bytes));
        Service(Arc::new(Shared { local, serving: OnceLock::new(), early }))
    }

    pub fn open(&self, groups: OpenGroups) {
        let header = self.0.local.header();
        let filter = Mutex::new(MessageFilter::new(header.cluster, header.node));
        // Called once, when the node's groups have started.
        let _ = self.0.serving.set(Serving { filter, groups });
    }

    pub fn into_server(self) -> RaftServer<Service> {
        RaftServer::new(self)
            .max_decoding_message_size(MESSAGE_LIMIT)
            .max_encoding_message_size(MESSAGE_LIMIT)
    }

    /// Returns the sender of a call according to its proof.
    fn proven<T>(&self, request: &Request<T>) -> Option<NodeId> {
        self.0.local.verify_proof(&peers::proof_in(request.metadata())?)
    }

    /// Checks the envelope of a message.
    fn groups_for(
        &self,
        to: Option<Envelope>,
        proven: Option<NodeId>,
    ) -> Result<(&OpenGroups, Envelope), Status> {
        let to = to.ok_or_else(|| malformed(Malformed("envelope")))?;
        let serving = self.0.serving.get();
        let serving = serving.ok_or_else(|| Status::unavailable("this node does not take part yet"))?;
        self.admit(serving, &to, proven)?;
        Ok((&serving.groups, to))
    }

    fn group(&self, to: Option<Envelope>, proven: Option<NodeId>) -> Result<(RaftGroup, Envelope), Status> {
        let (groups, to) = self.groups_for(to, proven)?;
        let group = groups.get(GroupId(to.group));
        let group = group.ok_or_else(|| Status::not_found(format!("this node has no group {}", to.group)))?;
        group.leader_state().request_received(NodeId(to.source));
        Ok((group, to))
    }

    /// Returns the group for a message of a leader or a candidate.
    fn group_for_voter(
        &self,
        to: Option<Envelope>,
        proven: Option<NodeId>,
    ) -> Result<(RaftGroup, Envelope), Status> {
        let (group, to) = self.group(to, proven)?;
        self.refuse_standby(&to)?;
        // With this code the sender repeats its message without counting an answer, and the stream of the other groups stays open.
        if group.leader_state().refuses_successor() {
            return Err(Status::not_found(format!("this node resigns in group {}", to.group)));
        }
        Ok((group, to))
    }

    /// A standby acts as a leader or a candidate if its site has started on disks from before a switchover, and would overwrite committed
    /// records.
    fn refuse_standby(&self, to: &Envelope) -> Result<(), Status> {
        let local = &self.0.local;
        if local.is_standby(NodeId(to.source)) && !local.topology().is_switching_sites {
            metrics::counter!(MESSAGES_REFUSED, "reason" => "standby").increment(1);
            // This node may be the outdated one.
            local.request_recheck();
            return Err(Status::failed_precondition("its sender is a standby, which leads no group"));
        }
        Ok(())
    }

    fn admit(&self, serving: &Serving, to: &Envelope, proven: Option<NodeId>) -> Result<(), Status> {
        let topology = self.0.local.topology();
        let Err(rejected) = serving.filter.lock().check(to, proven, &topology) else {
            return Ok(());
        };
        let why = rejected.reason;
        metrics::counter!(MESSAGES_REFUSED, "reason" => why.label()).increment(1);
        if rejected.is_first || rejected.is_lasting {
            let source = topology.name_of(NodeId(to.source));
            match why {
                // Usual at a removal: the sender learns of it after the others.
                Rejection::Gone => info!(source, %why, "Refused a message"),
                // Usual after a start: the sender learns the nonce for its proof from this refusal.
                Rejection::Unproven
                    if !rejected.is_lasting && topology.members.contains_key(&NodeId(to.source)) =>
                {
                    info!(source, "Asked a member to prove that it knows the secret")
                }
                _ => {
                    warn!(source, target = to.target, incarnation = to.incarnation, %why, "Refused a message")
                }
            }
        }
        if why == Rejection::Unproven {
            return Err(peers::unproven(why.to_string(), self.0.local.nonce()));
        }
        // The other node may know that this one was removed or replaced.
        self.0.local.request_recheck();
        Err(Status::failed_precondition(why.to_string()))
    }

    async fn append_one(
        self,
        message: v1::AppendRequest,
        proven: Option<NodeId>,
    ) -> Result<v1::AppendReply, Status> {
        let is_placed = message.placed_in == 0 || message.placed_in <= self.0.local.topology().version;
        match self.group_for_voter(message.to, proven) {
            Ok((group, ..)) if is_placed => append_to(&group, message).await,
            Err(status) if status.code() != Code::NotFound => Err(status),
            _ => Ok(v1::AppendReply {
                call: message.call,
                outcome: AppendOutcome::NoGroup.into(),
                resume_after: self.keep_early(message),
                ..v1::AppendReply::default()
            }),
        }
    }

    fn answer_heartbeats(
        &self,
        request: v1::HeartbeatRequest,
        proven: Option<NodeId>,
    ) -> Result<v1::HeartbeatReply, Status> {
        let (groups, to) = self.groups_for(request.to, proven)?;
        self.refuse_standby(&to)?;
        let refusal = v1::GroupHeartbeatReply { outcome: HeartbeatOutcome::Refused.into(), clock_ms: 0 };
        let answer = |heartbeat: &v1::GroupHeartbeat| {
            let group = groups.get(GroupId(heartbeat.group));
            group.and_then(|group| group.accept_heartbeat(NodeId(to.source), heartbeat)).unwrap_or(refusal)
        };
        Ok(v1::HeartbeatReply { call: request.call, groups: request.groups.iter().map(answer).collect() })
    }

    /// At a standby, keeps an append until its group has started. Returns the index of the last kept record.
    fn keep_early(&self, message: v1::AppendRequest) -> Option<u64> {
        let to = message.to.filter(|to| self.0.local.is_standby(NodeId(to.target)))?;
        let group = GroupId(to.group);
        let mut early = self.0.early.lock();
        if !early.contains(group) {
            runtime::spawn(self.clone().deliver_early(group));
        }
        early.push(group, message)
    }

    async fn deliver_early(self, id: GroupId) {
        let started = || self.0.serving.get()?.groups.get(id);
        let began = Instant::now();
        while started().is_none() && began.elapsed() < START_WAIT {
            tokio::time::sleep(START_LOOK).await;
        }
        for message in std::iter::from_fn(|| self.0.early.lock().pop(id)) {
            if let Some(group) = started() {
                // The leader repeats what is not acknowledged.
                let _ = append_to(&group, message).await;
            }
        }
    }

    async fn accept(
        self,
        request: v1::ProposeRequest,
        proven: Option<NodeId>,
    ) -> Result<v1::ProposeReply, Status> {
        // Members check this limit before sending; a larger value would be stored outside the synced file.
        let fits = |proposal: &v1::Proposal| proposal.command.len() <= crate::config::MAX_ENTRY_BYTES;
        let proposals = request.proposals.into_iter().filter(fits).collect();
        let (groups, to) = self.groups_for(request.to, proven)?;
        let outcome = match groups.with_queue(GroupId(to.group)) {
            Some((group, queue)) => {
                group.leader_state().request_received(NodeId(to.source));
                queue.accept(NodeId(to.source), request.incarnation, proposals).await
            }
            None => ProposeOutcome::NotLeader,
        };
        let back = self.0.local.header().to(GroupId(to.group), NodeId(to.source));
        let is_probe = !request.padding.is_empty();
        let system = if is_probe { groups.get(GroupId::SYSTEM) } else { None };
        let has_backlog = || groups.all().iter().any(|group| group.progress().has_backlog());
        let speed = system.map(|system| prober::speed_message(system.own_speed(), has_backlog()));
        Ok(v1::ProposeReply { to: Some(back), batch: request.batch, outcome: outcome.into(), speed })
    }
}

impl RaftService for Service {
    type AppendStream = Answers<v1::AppendReply>;
    type HeartbeatStream = Answers<v1::HeartbeatReply>;
    type ProposeStream = Answers<v1::ProposeReply>;
    type ReadCopyStream = Answers<v1::CopyPiece>;

    async fn append(
        &self,
        request: Request<Streaming<v1::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let service = self.clone();
        let proven = self.proven(&request);
        let answer = move |request| {
            let service = service.clone();
            async move { service.append_one(request?, proven).await }
        };
        let asked = |reply: &Result<v1::AppendReply, _>| {
            std::future::ready(!matches!(reply, Ok(reply) if reply.call == UNANSWERED))
        };
        let answers = request.into_inner().map(answer).buffer_unordered(APPENDS_AT_ONCE).filter(asked);
        Ok(Response::new(Box::pin(answers)))
    }

    async fn heartbeat(
        &self,
        request: Request<Streaming<v1::HeartbeatRequest>>,
    ) -> Result<Response<Self::HeartbeatStream>, Status> {
        let service = self.clone();
        let proven = self.proven(&request);
        let answers = request.into_inner().map(move |request| service.answer_heartbeats(request?, proven));
        Ok(Response::new(Box::pin(answers)))
    }

    async fn vote(&self, request: Request<v1::VoteRequest>) -> Result<Response<v1::VoteReply>, Status> {
        let proven = self.proven(&request);
        let message = request.into_inner();
        let (group, ..) = self.group_for_voter(message.to, proven)?;
        Ok(Response::new(vote_in(&group, message).await?))
    }

    async fn hears(&self, request: Request<v1::HearsRequest>) -> Result<Response<v1::HearsReply>, Status> {
        let proven = self.proven(&request);
        let message = request.into_inner();
        let (group, ..) = self.group(message.to, proven)?;
        Ok(Response::new(group.answer_pre_vote(message.last.map(wire::read_log_id))))
    }

    async fn hand_over(
        &self,
        request: Request<v1::HandOverRequest>,
    ) -> Result<Response<v1::HandOverReply>, Status> {
        let proven = self.proven(&request);
        let (group, to) = self.group(request.into_inner().to, proven)?;
        Ok(Response::new(v1::HandOverReply {
            stands: group.start_requested_election(NodeId(to.source)).await,
        }))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<v1::SnapshotPiece>>,
    ) -> Result<Response<v1::SnapshotReply>, Status> {
        let proven = self.proven(&request);
        let mut pieces = request.into_inner();
        let first = next_piece(&mut pieces).await?.ok_or_else(|| malformed(Malformed("offer")))?;
        let (group, to) = self.group_for_voter(first.to, proven)?;
        let Some(snapshot_piece::Part::Offer(offer)) = first.part else {
            return Err(malformed(Malformed("offer")));
        };
        let bytes = offer.bytes;
        let (vote, meta) = read_offer(offer).map_err(malformed)?;

        let receiver = group.clone();
        let created = machine::blocking(move || receiver.receive()).await.map_err(internal)?;
        let (_receiving, data) =
            created.ok_or_else(|| Status::resource_exhausted("a snapshot is being received"))?;
        let data = receive(&mut pieces, to, data.map_err(internal)?, bytes).await?;
        let checker = group.clone();
        let checked = machine::blocking(move || checker.snapshots().check(data)).await.map_err(internal)?;
        let checked = checked.map_err(|error| Status::data_loss(error.to_string()))?;
        if !checked.describes(&meta.last_log_id.as_ref().map(wire::log_id)) {
            return Err(Status::data_loss("the snapshot is not the one that was offered"));
        }
        group.leader_state().append_received(wire::leader_id(&vote));
        let vote = group.install(vote, meta, checked).await.map_err(stopped)?;
        Ok(Response::new(v1::SnapshotReply { vote: Some(wire::vote(&vote)) }))
    }

    async fn read_copy(
        &self,
        request: Request<v1::CopyRequest>,
    ) -> Result<Response<Self::ReadCopyStream>, Status> {
        let proven = self.proven(&request);
        let v1::CopyRequest { to, reached } = request.into_inner();
        let (group, ..) = self.group(to, proven)?;
        Ok(Response::new(copies::pieces(&group, reached).await.map_err(Status::unavailable)?))
    }

    async fn propose(
        &self,
        request: Request<Streaming<v1::ProposeRequest>>,
    ) -> Result<Response<Self::ProposeStream>, Status> {
        let service = self.clone();
        let proven = self.proven(&request);
        let answer = move |request| {
            let service = service.clone();
            async move { service.accept(request?, proven).await }
        };
        let answers = request.into_inner().map(answer).buffer_unordered(BATCHES_AT_ONCE);
        Ok(Response::new(Box::pin(answers)))
    }
}

async fn next_piece(pieces: &mut Streaming<v1::SnapshotPiece>) -> Result<Option<v1::SnapshotPiece>, Status> {
    let piece = tokio::time::timeout(PIECE_WAIT, pieces.message()).await;
    piece.map_err(|_| Status::deadline_exceeded("the next part of the snapshot did not arrive in time"))?
}

/// Writes the pieces to the file, at most as many bytes as announced.
async fn receive(
    pieces: &mut Streaming<v1::SnapshotPiece>,
    to: Envelope,
    mut data: SnapshotData,
    bytes: u64,
) -> Result<SnapshotData, Status> {
    while let Some(piece) = next_piece(pieces).await? {
        let Some(snapshot_piece::Part::Data(piece_bytes)) = piece.part.filter(|_| piece.to == Some(to))
        else {
            return Err(malformed(Malformed("piece")));
        };
        if data.bytes + piece_bytes.len() as u64 > bytes {
            return Err(malformed(Malformed("length")));
        }
        let write = move || data.append(&piece_bytes).map(|()| data);
        data = machine::blocking(write).await.map_err(internal)?.map_err(internal)?;
    }
    if data.bytes == bytes { Ok(data) } else { Err(malformed(Malformed("length"))) }
}

fn internal(error: impl std::error::Error) -> Status {
    Status::internal(error.to_string())
}
