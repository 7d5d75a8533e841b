//! A running Raft group: openraft with its log and state machine.
//!
//! The files above this one add methods to [`RaftGroup`], each file for one job; `start` makes a group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use openraft::error::{InitializeError, RaftError};
use openraft::metrics::RaftServerMetrics;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, ClientWriteResult, VoteRequest, VoteResponse,
};
use openraft::storage::Snapshot as RaftSnapshot;
use openraft::{EmptyNode, ServerState};
use parking_lot::Mutex;
use placement::{GroupId, NodeId, timeouts};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch};
use tokio::time::Instant;

use super::applier::Progress;
use super::detached::DetachedOnDrop;
use super::group_log::GroupLog;
use super::network::Network;
use super::watermark::Mark;
use super::{LogId, Payload, Raft, SnapshotMeta, TypeConfig, Vote, last_of};
use crate::clocks::{SharedClock, Stamp, millis};
use crate::leadership::leader_state::{LeaderReport, LeaderState};
use crate::leadership::timings::RaftTimings;
use crate::membership::reconfiguration::GroupMembers;
use crate::metrics::ElectionMetrics;
use crate::raft::tail::{self, LogTail};
use crate::snapshots::format::{Snapshot, SnapshotError};
use crate::snapshots::{SnapshotData, Snapshots};

/// Concurrent calls of each kind from other nodes; further ones wait before they reach openraft.
const CALLS_AT_ONCE: usize = 2;
/// Committed entries that may wait for a slow consumer. Beyond this number no more records are accepted from the
/// leader.
const MAX_UNAPPLIED: u64 = 1024;
/// The same at a standby. Its leader does not wait for it, and a promotion loses what it has turned away.
const MAX_UNAPPLIED_AT_STANDBY: u64 = 8 * MAX_UNAPPLIED;
/// How long an append with records waits for the consumer. The leader needs the answer well within its lease; leaders
/// of level 1 wait for 100 ms.
const ROOM_WAIT: Duration = timeouts::below(Duration::from_millis(50), RaftTimings::DEFAULT.heartbeat);
/// A member counts as live for this time after its last message.
const MAX_LIVE_SILENCE: Duration = RaftTimings::DEFAULT.takeover();
/// A round trip between the sites, of up to 300 ms, with a reserve.
const SITES_ROUND_TRIP: Duration = Duration::from_millis(500);

/// Clones are handles of the same group.
#[derive(Clone)]
pub struct RaftGroup(pub(super) Arc<Inner>);

pub(super) struct Inner {
    pub(super) raft: Raft,
    server: watch::Receiver<RaftServerMetrics<u64, EmptyNode>>,
    pub(super) log: GroupLog,
    snapshots: Arc<Snapshots>,
    /// A standby without any record lags since then.
    pub(super) started: Instant,
    /// When the group was last seen with a leader; at first the start.
    pub(super) led_at: Mutex<Instant>,
    /// This node has had the whole log of a leader since its start.
    pub(super) has_caught_up: AtomicBool,
    appends: Arc<Semaphore>,
    votes: Arc<Semaphore>,
    installs: Arc<Semaphore>,
    pub(super) elections: Arc<ElectionMetrics>,
    pub(super) network: Network,
    /// The node stops: as leader it accepts no proposals, and it starts no election.
    pub(super) stopping: AtomicBool,
    /// The same during a leadership transfer.
    pub(super) transferring: AtomicBool,
    /// Held during a leadership transfer.
    pub(super) transfer: tokio::sync::Mutex<()>,
    /// The group has moved away from this node.
    has_left: AtomicBool,
    pub(super) erasure: watch::Sender<Erasure>,
}

/// The erasures of a group, as log indices; see `erasure`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Erasure {
    pub(super) wanted: u64,
    pub(super) done: u64,
    /// The node stops, so nothing is gathered.
    pub(super) is_urgent: bool,
}

/// The leader and its term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    pub leader: Option<NodeId>,
    pub term: u64,
    pub mine: bool,
}

pub struct LeadershipWatch(watch::Receiver<RaftServerMetrics<u64, EmptyNode>>);

/// An entry that was given to openraft.
pub struct InFlight(oneshot::Receiver<ClientWriteResult<TypeConfig>>);

/// openraft has ended; the log has the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the group has stopped")]
pub struct Stopped;

impl RaftGroup {
    /// Wraps a running openraft. [`RaftGroup::start`] also starts the tasks of the group.
    pub(super) fn new(raft: Raft, network: Network, snapshots: Arc<Snapshots>) -> RaftGroup {
        let is_standby = network.peers.local.is_standby(network.header.node);
        RaftGroup(Arc::new(Inner {
            server: raft.server_metrics(),
            raft,
            log: network.log.clone(),
            snapshots,
            started: Instant::now(),
            led_at: Mutex::new(Instant::now()),
            has_caught_up: AtomicBool::new(false),
            appends: Arc::new(Semaphore::new(CALLS_AT_ONCE)),
            votes: Arc::new(Semaphore::new(CALLS_AT_ONCE)),
            installs: Arc::new(Semaphore::new(1)),
            elections: Arc::new(ElectionMetrics::new(network.group, is_standby)),
            network,
            stopping: AtomicBool::new(false),
            transferring: AtomicBool::new(false),
            transfer: Default::default(),
            has_left: AtomicBool::new(false),
            erasure: watch::Sender::default(),
        }))
    }

    /// Gives the group its first voters, unless it has had some.
    pub async fn initialise(&self, members: impl Iterator<Item = NodeId>) -> Result<(), String> {
        let members: BTreeMap<u64, EmptyNode> = members.map(|id| (id.0, EmptyNode {})).collect();
        match self.0.raft.initialize(members).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Gives openraft the next entry; entries keep the order of the calls. Returns `None` once the group has stopped.
    pub async fn submit(&self, entry: Bytes) -> Option<InFlight> {
        self.0.raft.client_write_ff(Payload(entry)).await.ok().map(InFlight)
    }

    pub fn id(&self) -> GroupId {
        self.0.network.group
    }

    pub fn node(&self) -> NodeId {
        self.0.network.header.node
    }

    pub fn mark(&self) -> Mark {
        self.0.log.mark()
    }

    /// Returns the entries on the disk that follow the snapshot. Blocks.
    pub fn read_tail(&self, snapshot: Option<&Snapshot>) -> std::io::Result<LogTail> {
        tail::read(self.0.log.disk(), self.id(), snapshot)
    }

    pub fn leadership(&self) -> LeadershipWatch {
        LeadershipWatch(self.server_metrics())
    }

    pub fn progress(&self) -> &Progress {
        &self.0.network.progress
    }

    pub fn clock(&self) -> &SharedClock {
        &self.0.network.clock
    }

    /// Returns whether an entry of an elected leader is committed, so that a majority has all earlier state.
    pub fn has_committed(&self) -> bool {
        self.0.raft.metrics().borrow().last_applied.is_some_and(|id| id.leader_id.term > 0)
    }

    pub fn is_standby(&self) -> bool {
        self.0.network.peers.local.is_standby(self.0.network.header.node)
    }

    pub fn is_leader(&self) -> bool {
        self.0.server.borrow().state == ServerState::Leader
    }

    pub fn members(&self) -> GroupMembers {
        let reverted = self.reverted_members();
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow();
        let stored = metrics.membership_config.log_id();
        let membership = metrics.membership_config.membership();
        let ids = |set: &BTreeSet<u64>| set.iter().copied().map(NodeId).collect();
        let matched =
            metrics.replication.iter().flatten().filter(|(id, _)| !reverted.contains(&NodeId(**id)));
        GroupMembers {
            voters: membership.get_joint_config().iter().map(ids).collect(),
            learners: membership.learner_ids().map(NodeId).collect(),
            committed: *stored <= metrics.last_applied,
            last: metrics.last_log_index.unwrap_or(0),
            matched: matched.filter_map(|(id, matched)| Some((NodeId(*id), (*matched)?.index))).collect(),
            live: membership.nodes().map(|(id, _)| NodeId(*id)).filter(|node| self.is_live(*node)).collect(),
        }
    }

    /// Returns the members that lack records that they have acknowledged to this leader.
    pub(super) fn reverted_members(&self) -> BTreeSet<NodeId> {
        self.0.network.acknowledgements.lock().reverted()
    }

    /// Returns whether the member sent something lately or is this node.
    pub fn is_live(&self, node: NodeId) -> bool {
        let last_heard = self.leader_state().last_heard(node);
        node == self.0.network.header.node || last_heard.is_some_and(|at| at.elapsed() < MAX_LIVE_SILENCE)
    }

    /// Returns how much longer than usual the answer of a voter may take: zero, unless both sites vote during a switchover.
    pub(super) fn voter_distance(&self) -> Duration {
        let standby = &self.0.network.peers.local.topology().standby;
        if standby.is_empty() {
            return Duration::ZERO;
        }
        let voters = self.leader_state().role().voters.all();
        if voters.is_subset(standby) || voters.is_disjoint(standby) {
            Duration::ZERO
        } else {
            SITES_ROUND_TRIP
        }
    }

    /// Returns whether this node transfers its leadership, resigns or stops.
    pub fn is_transferring(&self) -> bool {
        let Inner { stopping, transferring, network, .. } = &*self.0;
        [stopping, transferring, &network.resigning].iter().any(|flag| flag.load(Ordering::Relaxed))
    }

    pub fn server_metrics(&self) -> watch::Receiver<RaftServerMetrics<u64, EmptyNode>> {
        self.0.raft.server_metrics()
    }

    pub fn status(&self) -> GroupStatus {
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow();
        let applied = self.0.network.progress.applied();
        // Without a majority openraft's leader stays leader, and its followers still report it. So the lease decides whether
        // a leader is shown.
        let is_led = self.leader_state().lease_until(u64::MAX).is_some();
        GroupStatus {
            role: match role(metrics.state) {
                Role::Leader if !is_led => Role::Candidate,
                role => role,
            },
            leader: metrics.current_leader.map(NodeId).filter(|_| is_led),
            term: metrics.current_term,
            last_log: metrics.last_log_index.unwrap_or(0),
            committed: self.0.log.committed().max(applied),
            applied,
            snapshot: metrics.snapshot.map_or(0, |id| id.index),
        }
    }

    /// Updates the metrics of the group.
    pub fn show(&self) {
        let status = self.status();
        let members = self.members();
        let voters: BTreeSet<_> = members.voters.iter().flatten().collect();
        self.0.elections.show(status.role == Role::Leader, status.term, voters.len());
        self.0.elections.show_role(self.is_standby(), || {
            match self.clock().complete_until().calendar_time() {
                0 => millis(self.0.started.elapsed()),
                complete => self.clock().estimate().calendar_time().saturating_sub(complete),
            }
        });
    }

    /// Handles an append of a leader, which includes its report about itself. `now`: the leader's time, 0 if
    /// unknown.
    pub async fn append(
        &self,
        mut request: AppendEntriesRequest<TypeConfig>,
        report: LeaderReport,
        now: Stamp,
    ) -> Result<AppendEntriesResponse<u64>, Stopped> {
        self.leader_state().append_received(report.leader_id);
        let permit = self.0.appends.clone().acquire_owned().await.map_err(|_| Stopped)?;
        let group = self.clone();
        // The call runs to its end even if the leader gives up, so the permit limits what openraft really has in its queue.
        let call = DetachedOnDrop::new(async move {
            let _permit = permit;
            let previous = request.prev_log_id;
            // While the consumer lags, drop the records but still pass the append on. The leader keeps its lease and sends
            // the records again, and the unapplied entries here stay limited.
            let turned_away = !request.entries.is_empty() && !group.has_room().await;
            if turned_away {
                request.entries.clear();
            }
            let last = last_of(&request).map_or(0, |id| id.index);
            let response = group.0.raft.append_entries(request).await.map_err(|_| Stopped)?;
            if !matches!(response, AppendEntriesResponse::HigherVote(_)) {
                group.leader_state().append_accepted(report);
                if now.log > 0 {
                    group.clock().follow_leader(now);
                }
            }
            if matches!(response, AppendEntriesResponse::Success) && last >= report.log_end {
                group.0.has_caught_up.store(true, Ordering::Relaxed);
                if now.log > 0 {
                    group.clock().catch_up(now, report.leader_id.term);
                }
            }
            Ok(match response {
                // A plain success would acknowledge the dropped records too.
                AppendEntriesResponse::Success if turned_away => {
                    AppendEntriesResponse::PartialSuccess(previous)
                }
                response => response,
            })
        });
        call.await
    }

    /// Returns whether the consumer keeps up with the committed entries; waits up to `ROOM_WAIT` for that.
    async fn has_room(&self) -> bool {
        let Network { log, progress, .. } = &self.0.network;
        let max_unapplied = if self.is_standby() { MAX_UNAPPLIED_AT_STANDBY } else { MAX_UNAPPLIED };
        let keeps_up = |applied| log.committed().saturating_sub(applied) <= max_unapplied;
        keeps_up(progress.applied())
            || tokio::time::timeout(ROOM_WAIT, progress.reaches(keeps_up)).await.is_ok()
    }

    /// Handles the vote request of a candidate.
    pub async fn vote(&self, request: VoteRequest<u64>) -> Result<VoteResponse<u64>, Stopped> {
        // This node has lost or removed records that it once acknowledged. openraft compares only with the present log, and
        // would vote for a candidate that lacks these records.
        if !self.0.log.covers_forgotten(request.last_log_id) {
            let vote = self.0.log.vote().unwrap_or_default();
            let last_log_id = self.last_log();
            return Ok(VoteResponse { vote, vote_granted: false, last_log_id });
        }
        self.note_append_in_progress();
        self.leader_state().candidate_seen();
        let permit = self.0.votes.clone().acquire_owned().await.map_err(|_| Stopped)?;
        let raft = self.0.raft.clone();
        let call = DetachedOnDrop::new(async move {
            let _permit = permit;
            raft.vote(request).await.map_err(|_| Stopped)
        });
        call.await
    }

    /// Records that openraft still handles an append: the leader is alive, however slow the disk is.
    pub fn note_append_in_progress(&self) {
        if self.0.appends.available_permits() < CALLS_AT_ONCE {
            self.leader_state().append_in_progress();
        }
    }

    pub fn leader_state(&self) -> &LeaderState {
        &self.0.network.leader_state
    }

    pub fn last_log(&self) -> Option<LogId> {
        self.0.raft.data_metrics().borrow().last_log
    }

    pub fn snapshots(&self) -> &Snapshots {
        &self.0.snapshots
    }

    /// Starts a snapshot of the present state unless one is being written; it becomes the current one.
    pub async fn write_snapshot(&self) -> Result<(), Stopped> {
        self.0.network.progress.is_snapshot_awaited.store(true, Ordering::Relaxed);
        self.0.raft.trigger().snapshot().await.map_err(|_| Stopped)
    }

    /// Requests snapshots until the current one includes the entry `index`.
    pub async fn snapshot_upto(&self, index: u64) -> Result<(), Stopped> {
        /// A snapshot that fails changes no metric.
        const REPEAT_AFTER: Duration = Duration::from_secs(10);
        let includes = |snapshot: Option<LogId>| snapshot.is_some_and(|id| id.index >= index);
        loop {
            // openraft ignores the request while it writes an older snapshot, so the end of that one causes another request.
            let before = self.0.raft.metrics().borrow().snapshot;
            self.write_snapshot().await?;
            let wait = self.0.raft.wait(Some(REPEAT_AFTER));
            let written = wait.metrics(|now| now.snapshot != before || includes(now.snapshot), "snapshot");
            if written.await.is_ok_and(|now| includes(now.snapshot)) {
                return Ok(());
            }
        }
    }

    /// Creates an empty file for a snapshot. Keep the permit until the snapshot is installed. Returns `None` while another one
    /// is being received.
    pub fn receive(&self) -> Option<(OwnedSemaphorePermit, Result<SnapshotData, SnapshotError>)> {
        let permit = self.0.installs.clone().try_acquire_owned().ok()?;
        Some((permit, self.0.snapshots.receive()))
    }

    pub async fn install(&self, vote: Vote, meta: SnapshotMeta, data: SnapshotData) -> Result<Vote, Stopped> {
        let snapshot = RaftSnapshot { meta, snapshot: Box::new(data) };
        let installed = self.0.raft.install_full_snapshot(vote, snapshot).await;
        installed.map(|response| response.vote).map_err(|_| Stopped)
    }

    /// Stops a group that has moved away. It writes nothing afterwards.
    pub async fn leave(&self) {
        self.0.has_left.store(true, Ordering::Relaxed);
        self.shutdown().await;
        self.0.snapshots.close();
        self.0.elections.show(false, 0, 0);
    }

    pub fn has_left(&self) -> bool {
        self.0.has_left.load(Ordering::Relaxed)
    }

    pub async fn shutdown(&self) {
        // It fails only if openraft's task panicked, which is in the log.
        let _ = self.0.raft.shutdown().await;
    }
}

impl LeadershipWatch {
    /// Returns the next state, at first the present one. `None` once the group has stopped.
    pub async fn changed(&mut self) -> Option<Leadership> {
        self.0.changed().await.ok()?;
        Some(self.read())
    }

    /// Returns the next state without a wait, or `None` if there is no next state yet.
    pub fn try_changed(&mut self) -> Result<Option<Leadership>, Stopped> {
        let has_changed = self.0.has_changed().map_err(|_| Stopped)?;
        Ok(has_changed.then(|| self.read()))
    }

    fn read(&mut self) -> Leadership {
        let metrics = self.0.borrow_and_update();
        Leadership {
            leader: metrics.current_leader.map(NodeId),
            term: metrics.vote.leader_id.term,
            mine: metrics.state == ServerState::Leader,
        }
    }
}

impl InFlight {
    /// Returns true when the entry is applied here, false when it was refused or overwritten.
    pub async fn applied(&mut self) -> bool {
        matches!((&mut self.0).await, Ok(Ok(_)))
    }
}

fn role(state: ServerState) -> Role {
    match state {
        ServerState::Leader => Role::Leader,
        ServerState::Candidate => Role::Candidate,
        ServerState::Follower => Role::Follower,
        ServerState::Learner => Role::Learner,
        ServerState::Shutdown => Role::Stopped,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Leader,
    Candidate,
    Follower,
    Learner,
    Stopped,
}

/// The state of the group on this node. Positions are log indices; 0 also means "none yet".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupStatus {
    /// A leader without a lease is shown as a candidate: it leads again when a majority answers.
    pub role: Role,
    /// `None` without a lease.
    pub leader: Option<NodeId>,
    pub term: u64,
    pub last_log: u64,
    pub committed: u64,
    /// The last entry handed to the consumer, which may not have read it yet.
    pub applied: u64,
    pub snapshot: u64,
}
