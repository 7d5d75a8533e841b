//! openraft's calls to other nodes over gRPC. The appends of all groups share a stream (see `calls`).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::error::{
    Fatal, NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable,
};
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::storage::Snapshot as RaftSnapshot;
use openraft::{EmptyNode, OptionalSend, RaftNetwork, RaftNetworkFactory};
use parking_lot::Mutex;
use placement::{GroupId, NodeId};
use proto::v1::{self, AppendOutcome, Envelope, SnapshotPiece, snapshot_piece};
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status, Streaming};
use tracing::warn;

use super::acknowledgements::Acknowledgements;
use super::append_size::AppendSize;
use super::applier::Progress;
use super::commit_notification::{CommitNotifications, Sending, committed_when_stored};
use super::group_log::GroupLog;
use super::standby_feed::StandbyFeed;
use super::wire::{self, Malformed};
use super::{LogId, NO_CANDIDATE, TypeConfig, Vote, executor, last_of};
use crate::calls::{Call, Calls};
use crate::clocks::SharedClock;
use crate::leadership::followers::FollowerAnswer;
use crate::leadership::leader_state::LeaderState;
use crate::leadership::raft_role::LeaderId;
use crate::leadership::timings::APPEND_WAIT;
use crate::machine;
use crate::membership::local_node::EnvelopeHeader;
use crate::peers::{Peer, Peers};
use crate::propose::Proposals;
use crate::snapshots::SnapshotData;

/// Pause after a node could not be reached.
const UNREACHABLE_PAUSE: Duration = Duration::from_millis(100);
const PIECE: usize = 512 * 1024;
const PIECES_AHEAD: usize = 4;

type RpcError<E = RaftError<u64>> = RPCError<u64, EmptyNode, E>;
type StreamError = StreamingError<TypeConfig, Fatal<u64>>;

/// Creates the links of one group.
#[derive(Clone)]
pub struct Network {
    pub group: GroupId,
    pub header: EnvelopeHeader,
    pub peers: Peers,
    pub appends: Calls<v1::AppendRequest>,
    pub clock: SharedClock,
    pub leader_state: Arc<LeaderState>,
    pub log: GroupLog,
    pub progress: Arc<Progress>,
    pub proposals: Arc<Proposals>,
    pub acknowledgements: Arc<Mutex<Acknowledgements>>,
    /// Notified when a member lacks records that it has acknowledged; see `older_disk`.
    pub reversion: Arc<Notify>,
    /// This leader resigns: it accepts no proposals and sends no appends. See `duties`.
    pub resigning: Arc<AtomicBool>,
}

/// The connection of one group to one other node.
pub struct GroupLink {
    to: Envelope,
    network: Network,
    notifications: CommitNotifications,
    size: AppendSize,
    feed: StandbyFeed,
    /// See [`Network::placed_in`].
    placed_in: u64,
}

/// The lease that an append or a heartbeat grants, in the fields of these messages. See `leadership/lease`.
#[derive(Default)]
pub(super) struct LeaseOffer {
    pub quorum_age_ms: Option<u64>,
    pub your_clock_ms: Option<u64>,
}

impl Network {
    pub fn link(&self, target: NodeId) -> GroupLink {
        GroupLink {
            to: self.header.to(self.group, target),
            network: self.clone(),
            notifications: CommitNotifications::default(),
            size: if self.peers.local.is_standby(target) { AppendSize::FULL } else { AppendSize::default() },
            feed: StandbyFeed::default(),
            placed_in: self.placed_in(target).unwrap_or(0),
        }
    }

    /// Returns the lease for a message that is sent to `target` now.
    pub(super) fn lease_offer(&self, leader_id: LeaderId, target: NodeId, sent: Instant) -> LeaseOffer {
        let Some(answer) = self.leader_state.last_answer(leader_id, target) else {
            return LeaseOffer::default();
        };
        let returned = self.leader_state.returned(target);
        // The member has returned from a silence, and a command from that time is still pending. That may be its takeover,
        // so a lease could let two owners notify. A standby owns nothing, and needs no lease.
        let may_be_replaced = returned.is_some_and(|returned| self.proposals.has_pending_from(returned));
        if may_be_replaced || self.peers.local.is_standby(target) {
            return LeaseOffer::default();
        }
        // Another thread may have recorded the answer after `sent`. Both fields must refer to the same moment.
        let moment = sent.max(answer.received);
        let age = self.leader_state.quorum_age(leader_id, moment);
        LeaseOffer {
            quorum_age_ms: age.map(|age| wire::millis_up(age.max(moment - answer.received))),
            your_clock_ms: Some(wire::clock_at(answer.clock, answer.received, moment)),
        }
    }

    /// Returns the version of the topology that moves the group to this node, unless the node votes already. openraft makes new links at
    /// each change of the members.
    fn placed_in(&self, target: NodeId) -> Option<u64> {
        let topology = self.peers.local.topology();
        let replicas =
            topology.replicas_of(self.group).filter(|replicas| replicas.voters.contains(&target))?;
        let votes = self.progress.members_if_applied(0)?.voter_ids().any(|voter| voter == target.0);
        (!votes).then_some(replicas.moving_since)
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = GroupLink;

    async fn new_client(&mut self, target: u64, _node: &EmptyNode) -> GroupLink {
        self.link(NodeId(target))
    }
}

impl RaftNetwork<TypeConfig> for GroupLink {
    async fn append_entries(
        &mut self,
        mut rpc: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, RpcError> {
        // Each append would postpone the election, and a slow leader needs seconds for the entries in its queue.
        if self.network.resigning.load(Ordering::Relaxed) {
            return Err(RPCError::Unreachable(Unreachable::new(&NotTaken::Resigned)));
        }
        if !self.is_to_standby() {
            return self.send_append(rpc).await;
        }
        if self.feed.has_stored(&rpc) {
            return Ok(AppendEntriesResponse::Success);
        }
        let previous = rpc.prev_log_id;
        let asked = last_of(&rpc);
        self.feed.advance(&mut rpc, &self.network.log).await;
        let has_skipped = rpc.prev_log_id != previous;
        let last = last_of(&rpc);
        match self.send_append(rpc).await? {
            AppendEntriesResponse::Success => Ok(self.feed.acknowledge(last, asked)),
            AppendEntriesResponse::PartialSuccess(stored) => Ok(self.feed.acknowledge(stored, asked)),
            // The conflict is about a later record than the one that openraft has named. Passed on, it would make openraft
            // go back in the log for nothing.
            AppendEntriesResponse::Conflict if has_skipped => {
                Err(RPCError::Network(NetworkError::new(&NotTaken::Gap)))
            }
            refusal => Ok(refusal),
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        _option: RPCOption,
    ) -> Result<VoteResponse<u64>, RpcError> {
        let message = v1::VoteRequest {
            to: Some(self.to),
            vote: Some(wire::vote(&rpc.vote)),
            last: rpc.last_log_id.as_ref().map(wire::log_id),
        };
        let mut client = self.peer()?.log();
        let reply = client.vote(within(message, executor::MIN_TIMEOUT)).await;
        let reply = reply.map_err(|status| self.failed(status))?;
        let reply = reply.into_inner();
        self.answer_received();
        let vote = wire::required_vote(reply.vote).map_err(invalid_reply)?;
        let vote = without_forgotten_candidacy(rpc.vote, vote);
        Ok(VoteResponse { vote, vote_granted: reply.granted, last_log_id: reply.last.map(wire::read_log_id) })
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: RaftSnapshot<TypeConfig>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamError> {
        let sent = Instant::now();
        let last = snapshot.meta.last_log_id;
        let offer = v1::SnapshotOffer {
            vote: Some(wire::vote(&vote)),
            last: snapshot.meta.last_log_id.as_ref().map(wire::log_id),
            members: Some(wire::stored_members(&snapshot.meta.last_membership)),
            snapshot_id: snapshot.meta.snapshot_id,
            bytes: snapshot.snapshot.bytes,
        };
        let mut client = self.peer().map_err(unreachable)?.snapshots();
        let (pieces, outgoing) = mpsc::channel(PIECES_AHEAD);
        let to = self.to;
        // It ends by itself when the receiver is dropped.
        runtime::spawn(feed(to, offer, snapshot.snapshot.into(), pieces));
        let call = client.install_snapshot(within(ReceiverStream::new(outgoing), option.hard_ttl()));
        let reply = tokio::select! {
            reply = call => reply,
            closed = cancel => return Err(StreamingError::Closed(closed)),
        };
        let reply = reply.map_err(|status| {
            self.network.peers.ended(NodeId(to.target), &status);
            unreachable(Unreachable::new(&status))
        })?;
        let reply = reply.into_inner();
        self.answer_received();
        let their_vote = wire::required_vote(reply.vote);
        let their_vote = their_vote.map_err(|error| StreamError::Network(NetworkError::new(&error)))?;
        if their_vote == vote {
            self.acknowledge(wire::leader_id(&vote), last, self.network.log.last(), sent);
        }
        Ok(SnapshotResponse::new(their_vote))
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(UNREACHABLE_PAUSE))
    }
}

impl GroupLink {
    /// Returns whether the other node leads, has a leader, or started an election a moment ago.
    pub async fn has_leader(&self, wait: Duration) -> bool {
        self.request_pre_vote(None, wait).await.is_some_and(|reply| reply.leader)
    }

    /// Returns whether the other node has performed the split that made this group.
    pub async fn has_split(&self, wait: Duration) -> bool {
        self.request_pre_vote(None, wait).await.is_some_and(|reply| reply.has_split)
    }

    /// Requests a pre-vote for this node, whose log ends with `last`. Returns `None` without an answer.
    pub async fn request_pre_vote(&self, last: Option<LogId>, wait: Duration) -> Option<v1::HearsReply> {
        let message = v1::HearsRequest { to: Some(self.to), last: last.as_ref().map(wire::log_id) };
        let mut client = self.peer().ok()?.log();
        match tokio::time::timeout(wait, client.hears(within(message, wait))).await.ok()? {
            Ok(reply) => {
                // A leader whose disk hangs still answers. If that ended its silence, the takeover would wait again after the election.
                if self.network.leader_state.role().followed != Some(NodeId(self.to.target)) {
                    self.answer_received();
                }
                Some(reply.into_inner())
            }
            Err(status) => {
                self.network.peers.ended(NodeId(self.to.target), &status);
                None
            }
        }
    }

    /// Asks the other node to start an election at once. Returns whether it does.
    pub async fn request_election(&self, wait: Duration) -> bool {
        let message = v1::HandOverRequest { to: Some(self.to) };
        let Ok(peer) = self.peer() else {
            return false;
        };
        let mut client = peer.log();
        let reply = tokio::time::timeout(wait, client.hand_over(within(message, wait))).await;
        matches!(reply, Ok(Ok(reply)) if reply.get_ref().stands)
    }

    /// Sends one append with the leader's time and a lease, and records what the reply shows about the follower.
    async fn send_append(
        &mut self,
        mut rpc: AppendEntriesRequest<TypeConfig>,
    ) -> Result<AppendEntriesResponse<u64>, RpcError> {
        let leader_id = wire::leader_id(&rpc.vote);
        let sent = Instant::now();
        let wanted = rpc.entries.len();
        rpc.entries.truncate(self.size.send(wanted));
        let is_part = rpc.entries.len() < wanted;
        let sending = self.notifications.sending(&rpc, sent);
        if sending == Sending::Skipped {
            return Ok(AppendEntriesResponse::Success);
        }
        let target = NodeId(self.to.target);
        let committed = self.commit_index(&rpc);
        let now = self.network.clock.synced().unwrap_or_default();
        let acknowledged = self.network.acknowledgements.lock().stored(leader_id, target);
        let LeaseOffer { quorum_age_ms, your_clock_ms } = self.network.lease_offer(leader_id, target, sent);
        let message = v1::AppendRequest {
            to: Some(self.to),
            vote: Some(wire::vote(&rpc.vote)),
            previous: rpc.prev_log_id.as_ref().map(wire::log_id),
            records: rpc.entries.iter().map(wire::record).collect(),
            committed: committed.as_ref().map(wire::log_id),
            log_now_ms: now.log,
            calendar: now.calendar.recorded(),
            quorum_age_ms,
            your_clock_ms,
            log_end: self.network.log.last().map_or(0, |id| id.index),
            call: 0,
            placed_in: self.placed_in,
            acknowledged: acknowledged.as_ref().map(wire::log_id),
        };
        if sending == Sending::Unanswered {
            self.network.appends.send_unanswered(target, message).map_err(|status| self.failed(status))?;
            return Ok(AppendEntriesResponse::Success);
        }
        let reply = self.network.appends.call(target, message).await;
        let reply = reply.map_err(|status| self.failed(status))?;
        self.feed.resume_after(reply.resume_after);
        if reply.outcome() == AppendOutcome::NoGroup {
            self.size.answered(reply.resume_after >= last_of(&rpc).map(|id| id.index));
            return Err(RPCError::Unreachable(Unreachable::new(&NotTaken::NoGroup)));
        }
        if now.log == 0 {
            self.network.clock.note_follower(reply.clock_ms);
        }
        let response = read_append_reply(&rpc, reply).map_err(invalid_reply)?;
        let last = last_of(&rpc);
        if !rpc.entries.is_empty() {
            self.size.answered(match &response {
                AppendEntriesResponse::Success => true,
                AppendEntriesResponse::PartialSuccess(matching) => *matching > rpc.prev_log_id,
                AppendEntriesResponse::Conflict => reply.resume_after.is_some(),
                AppendEntriesResponse::HigherVote(_) => false,
            });
        }
        if matches!(response, AppendEntriesResponse::Success) {
            self.notifications.confirm(last, committed, sent);
        }
        if matches!(response, AppendEntriesResponse::HigherVote(_)) {
            self.answer_received();
        } else {
            let answer = FollowerAnswer { sent, received: Instant::now(), clock: reply.clock_ms };
            self.network.leader_state.append_answered(leader_id, target, answer, reply.takes_heartbeats);
        }
        let stored = match response {
            AppendEntriesResponse::Success => last,
            AppendEntriesResponse::PartialSuccess(stored) => stored,
            AppendEntriesResponse::Conflict if rpc.prev_log_id <= acknowledged => {
                return Err(self.reverted(leader_id));
            }
            refusal => return Ok(refusal),
        };
        self.acknowledge(leader_id, stored, rpc.leader_commit, sent);
        Ok(if is_part { AppendEntriesResponse::PartialSuccess(stored) } else { response })
    }

    fn acknowledge(
        &self,
        leader_id: LeaderId,
        stored: Option<LogId>,
        committed: Option<LogId>,
        sent: Instant,
    ) {
        let target = NodeId(self.to.target);
        self.network.acknowledgements.lock().acknowledge(leader_id, target, stored, committed, sent);
    }

    /// Records that the other node has lost acknowledged records. Returns an error, because such a conflict breaks an invariant of openraft.
    fn reverted(&self, leader_id: LeaderId) -> RpcError {
        let Network { group, peers, acknowledgements, reversion, .. } = &self.network;
        let target = NodeId(self.to.target);
        if acknowledgements.lock().revert(leader_id, target, Instant::now()) {
            let name = peers.name_of(target);
            warn!(%group, name, "A manager runs on an older copy of its disk; it catches up after an election");
        }
        reversion.notify_one();
        RPCError::Unreachable(Unreachable::new(&NotTaken::Reverted))
    }

    fn is_to_standby(&self) -> bool {
        self.network.peers.local.is_standby(NodeId(self.to.target))
    }

    /// Returns up to which record the other node may apply the log when it has stored this append.
    fn commit_index(&self, rpc: &AppendEntriesRequest<TypeConfig>) -> Option<LogId> {
        let Network { log, progress, .. } = &self.network;
        let members = progress.members_if_applied(log.last_members_index());
        // A link may outlive its leadership, and the members of a later one do not count. So the vote is read last.
        let members = members.filter(|_| log.vote().is_some_and(|vote| vote.leader_id == rpc.vote.leader_id));
        let stored = members.and_then(|members| committed_when_stored(rpc, &members, self.to.target));
        rpc.leader_commit.max(stored)
    }

    fn answer_received(&self) {
        self.network.leader_state.record_answer(NodeId(self.to.target));
    }

    fn peer(&self) -> Result<Peer, Unreachable> {
        let target = NodeId(self.to.target);
        self.network.peers.get(target).ok_or_else(|| Unreachable::new(&UnknownNode(target)))
    }

    fn failed(&self, status: Status) -> RpcError {
        self.network.peers.ended(NodeId(self.to.target), &status);
        match status.code() {
            // The node is only slow. `Unreachable` would make openraft pause before its next call.
            Code::DeadlineExceeded => RPCError::Network(NetworkError::new(&status)),
            _ => RPCError::Unreachable(Unreachable::new(&status)),
        }
    }
}

impl Call for v1::AppendRequest {
    type Reply = v1::AppendReply;
    const NAME: &'static str = "appends";
    const MAX_WAIT: Duration = APPEND_WAIT;

    fn numbered(self, call: u64) -> v1::AppendRequest {
        v1::AppendRequest { call, ..self }
    }

    fn number(reply: &v1::AppendReply) -> u64 {
        reply.call
    }

    async fn open(
        peer: Peer,
        messages: ReceiverStream<v1::AppendRequest>,
    ) -> Result<Response<Streaming<v1::AppendReply>>, Status> {
        peer.log().append(messages).await
    }
}

#[derive(Debug, thiserror::Error)]
#[error("node {0} has no address")]
struct UnknownNode(NodeId);

#[derive(Debug, thiserror::Error)]
enum NotTaken {
    #[error("the node has not started the group")]
    NoGroup,
    #[error("the standby lacks earlier records")]
    Gap,
    #[error("the node lacks records that it has acknowledged")]
    Reverted,
    #[error("this leader resigns")]
    Resigned,
}

/// Sends the snapshot file piece by piece, as fast as the peer reads.
async fn feed(
    to: Envelope,
    offer: v1::SnapshotOffer,
    data: Arc<SnapshotData>,
    pieces: mpsc::Sender<SnapshotPiece>,
) {
    let piece = |part| SnapshotPiece { to: Some(to), part: Some(part) };
    let mut sent = pieces.send(piece(snapshot_piece::Part::Offer(offer))).await.is_ok();
    let mut at = 0;
    while sent && at < data.bytes {
        let data = data.clone();
        // After a failed read the stream ends too early, and the peer refuses the snapshot.
        let Ok(Ok(bytes)) = machine::blocking(move || data.read_at(at, PIECE)).await else {
            return;
        };
        at += bytes.len() as u64;
        sent = pieces.send(piece(snapshot_piece::Part::Data(bytes))).await.is_ok();
    }
}

fn within<T>(message: T, time: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(time);
    request
}

/// Checks the reply: openraft panics on one that does not fit its request.
fn read_append_reply(
    rpc: &AppendEntriesRequest<TypeConfig>,
    reply: v1::AppendReply,
) -> Result<AppendEntriesResponse<u64>, Malformed> {
    let last = last_of(rpc);
    match reply.outcome() {
        AppendOutcome::Success => Ok(AppendEntriesResponse::Success),
        AppendOutcome::Partial => match reply.matching.map(wire::read_log_id) {
            matching if rpc.prev_log_id <= matching && matching <= last => {
                Ok(AppendEntriesResponse::PartialSuccess(matching))
            }
            _ => Err(Malformed("matching record")),
        },
        AppendOutcome::Conflict if rpc.prev_log_id.is_some() => Ok(AppendEntriesResponse::Conflict),
        AppendOutcome::HigherVote => match wire::required_vote(reply.vote)? {
            vote if vote > rpc.vote => Ok(AppendEntriesResponse::HigherVote(vote)),
            _ => Err(Malformed("higher vote")),
        },
        AppendOutcome::Conflict | AppendOutcome::NoGroup | AppendOutcome::Unspecified => {
            Err(Malformed("outcome"))
        }
    }
}

/// An invalid reply counts as an unreachable node, so that the next call waits.
fn invalid_reply(error: Malformed) -> RpcError {
    RPCError::Unreachable(Unreachable::new(&error))
}

fn unreachable(error: Unreachable) -> StreamError {
    StreamingError::Unreachable(error)
}

/// Returns the vote of a reply as openraft may see it. A voter can know a later term of the candidate than the candidate's disk has. openraft
/// would adopt that vote, remain the candidate of the earlier term, and panic if it wins there.
fn without_forgotten_candidacy(requested: Vote, replied: Vote) -> Vote {
    let is_own = replied.leader_id.node_id == requested.leader_id.node_id;
    if is_own && replied.leader_id.term > requested.leader_id.term {
        return Vote::new(replied.leader_id.term, NO_CANDIDATE);
    }
    replied
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_vote_for_the_candidate_itself_loses_its_candidate() {
        let seen = |replied| without_forgotten_candidacy(Vote::new(5, 1), replied);

        assert_eq!(seen(Vote::new_committed(6, 1)), Vote::new(6, NO_CANDIDATE));
        assert_eq!(seen(Vote::new(5, 1)), Vote::new(5, 1));
        assert_eq!(seen(Vote::new(6, 2)), Vote::new(6, 2));
    }
}
