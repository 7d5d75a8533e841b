//! What this crate needs of openraft beyond its documentation (cluster/DESIGN.md). Another version of openraft must pass these tests.
//!
//! One node runs with the configuration and the log of a server. The test plays the other nodes, and the clock is paused.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{Fatal, NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::storage::Snapshot;
use openraft::testing::StoreBuilder;
use openraft::{
    CommittedLeaderId, EmptyNode, EntryPayload, OptionalSend, RaftNetwork, RaftNetworkFactory, ServerState,
};
use placement::GroupId;
use tempfile::TempDir;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::applier::Progress;
use super::crash_test::crash_disk::{CrashDisk, Fault};
use super::group_log::GroupLog;
use super::log_writer::LogWriter;
use super::start::config;
use super::suite_test::{Guard, LogBuilder};
use super::watermark::{Mark, Watermark};
use super::{LogId, Payload, Raft, RaftEntry, TypeConfig, Vote};
use crate::clocks::{SharedClock, Stamp};
use crate::config::FAR_WAIT;
use crate::entry;
use crate::leadership::timings::RaftTimings;

const GROUP: GroupId = GroupId(1);
const ME: u64 = 1;
const VOTER: u64 = 2;
const LEARNER: u64 = 3;
const SYNC: Duration = Duration::from_millis(10);
/// Longer than the syncs of any step.
const QUIET: Duration = Duration::from_millis(100);

type RpcError = RPCError<u64, EmptyNode, RaftError<u64>>;

/// For the early commit in `commit_notification`.
#[tokio::test(start_paused = true)]
async fn a_leader_sends_a_record_only_after_its_own_sync() {
    let mut node = TestedNode::leader().await;
    let submitted = Instant::now();

    node.submit().await;
    let append = node.next_append().await.unwrap();

    assert_eq!(append.request.entries.len(), 1);
    assert!(submitted.elapsed() >= SYNC);
}

/// For the same early commit.
#[tokio::test(start_paused = true)]
async fn a_follower_applies_a_record_only_after_its_own_sync() {
    let node = TestedNode::leader().await;
    node.receive_committed_record().await;
    let index = node.log.last().unwrap().index + 1;
    let received = Instant::now();

    let applied_after = async {
        node.progress.reaches(|applied| applied >= index).await;
        received.elapsed()
    };
    let (applied_after, ()) = tokio::join!(applied_after, node.receive_committed_record());

    assert!(applied_after >= SYNC);
}

/// For `leadership/lease`. A longer time would delay every election.
#[tokio::test(start_paused = true)]
async fn a_follower_refuses_candidates_for_exactly_a_lease_after_each_append() {
    let node = TestedNode::leader().await;
    node.receive_committed_record().await;
    sleep(QUIET).await;
    let lease_end = Instant::now() + RaftTimings::default().lease();
    node.receive_committed_record().await;

    tokio::time::sleep_until(lease_end - Duration::from_millis(1)).await;
    assert!(!node.grants_vote().await);
    sleep(Duration::from_millis(2)).await;
    assert!(node.grants_vote().await);
}

/// For `leader_transfer` and `older_disk`.
#[tokio::test(start_paused = true)]
async fn a_leader_grants_a_vote_a_lease_after_its_election_although_its_followers_answer() {
    let mut node = TestedNode::leader().await;
    sleep(RaftTimings::default().lease()).await;
    node.submit().await;
    node.answer_voter().await;

    assert!(node.grants_vote().await);
    sleep(QUIET).await;
    assert_eq!(node.raft.server_metrics().borrow().state, ServerState::Follower);
}

/// For `executor`.
#[tokio::test(start_paused = true)]
async fn a_vote_that_takes_longer_than_a_lease_elects_the_candidate() {
    let node = TestedNode::elected_after(4 * RaftTimings::default().lease()).await;

    assert_eq!(node.raft.server_metrics().borrow().state, ServerState::Leader);
}

/// For the appends to a standby.
#[tokio::test(start_paused = true)]
async fn a_configuration_that_validate_refuses_lets_an_append_take_longer_than_a_lease() {
    assert!(config(GROUP, &RaftTimings::default()).unwrap().validate().is_err());
    let mut node = TestedNode::leader().await;
    let index = node.submit().await;
    let append = node.next_append().await.unwrap();

    sleep(FAR_WAIT).await;
    append.succeed();
    sleep(QUIET).await;

    assert_eq!(node.progress.applied(), index);
}

/// For the appends that `commit_notification` skips, or sends without waiting for an answer.
#[tokio::test(start_paused = true)]
async fn the_success_of_an_append_without_records_acknowledges_no_later_record() {
    let mut node = TestedNode::leader().await;
    let first = node.submit().await;
    node.next_append().await.unwrap().succeed();
    let notification = node.next_append().await.unwrap();
    assert!(notification.request.entries.is_empty());
    let second = node.submit().await;
    sleep(QUIET).await;

    notification.succeed();
    sleep(QUIET).await;

    assert_eq!(node.log.committed(), first);
    assert_eq!(node.next_append().await.unwrap().request.entries[0].log_id.index, second);
}

/// For `Network::placed_in`, which a link reads once.
#[tokio::test(start_paused = true)]
async fn a_change_of_members_replaces_the_link_to_a_member_that_stays() {
    let mut node = TestedNode::leader().await;
    let changed_at = Instant::now();

    let _unanswered = node.add_learner().await;
    node.submit().await;
    let append = node.next_append().await.unwrap();

    assert_eq!(append.target, VOTER);
    assert!(append.linked_at >= changed_at);
}

/// For `purge_after_snapshots` and `erasure`, which request each purge once.
#[tokio::test(start_paused = true)]
async fn a_purge_of_records_on_their_way_to_a_new_member_follows_its_answer() {
    let mut node = TestedNode::leader().await;
    let (upto, unanswered) = node.postpone_purge().await;

    unanswered.succeed();
    sleep(QUIET).await;

    assert_eq!(node.log.purged(), Some(upto));
}

/// For `erasure`.
#[tokio::test(start_paused = true)]
async fn a_purge_that_a_former_leader_has_postponed_follows_its_next_snapshot() {
    let mut node = TestedNode::leader().await;
    let (upto, _unanswered) = node.postpone_purge().await;
    node.receive_committed_record().await;

    node.write_snapshot().await;
    sleep(QUIET).await;

    assert_eq!(node.log.purged(), Some(upto));
}

struct TestedNode {
    raft: Raft,
    log: GroupLog,
    progress: Arc<Progress>,
    appends: mpsc::UnboundedReceiver<SentAppend>,
    _folders: (TempDir, Guard),
}

struct SentAppend {
    target: u64,
    linked_at: Instant,
    request: AppendEntriesRequest<TypeConfig>,
    reply: oneshot::Sender<AppendEntriesResponse<u64>>,
}

struct PlayedNetwork {
    appends: mpsc::UnboundedSender<SentAppend>,
    vote_time: Duration,
}

/// Grants every vote, and passes the appends to the test.
struct PlayedLink {
    target: u64,
    linked_at: Instant,
    vote_time: Duration,
    appends: mpsc::UnboundedSender<SentAppend>,
}

impl TestedNode {
    /// Returns the idle leader of two voters.
    async fn leader() -> TestedNode {
        TestedNode::elected_after(Duration::ZERO).await
    }

    async fn elected_after(vote_time: Duration) -> TestedNode {
        let (guard, _, applier) = LogBuilder::over(CrashDisk::new(Fault::None)).build().await.unwrap();
        let folder = tempfile::tempdir().unwrap();
        let disk = CrashDisk::new(Fault::None);
        let (writer, rounds) =
            LogWriter::without_thread(disk.clone(), Watermark::open(folder.path()).unwrap());
        tokio::spawn(rounds.run_simulated(|| SYNC));
        let log = GroupLog::open(GROUP, disk, writer, SharedClock::default(), Mark::default()).unwrap();
        let progress = applier.progress();
        let (sender, appends) = mpsc::unbounded_channel();
        let config = Arc::new(config(GROUP, &RaftTimings::default()).unwrap());
        let raft = Raft::new(ME, config, PlayedNetwork { appends: sender, vote_time }, log.clone(), applier)
            .await
            .unwrap();
        raft.initialize(BTreeSet::from([ME, VOTER])).await.unwrap();
        let mut node = TestedNode { raft, log, progress, appends, _folders: (folder, guard) };
        sleep(vote_time).await;
        node.answer_voter().await;
        assert_eq!(node.progress.applied(), 1);
        node
    }

    /// Returns the index of the new record.
    async fn submit(&self) -> u64 {
        let index = self.log.last().unwrap().index + 1;
        let entry = entry::encode(Stamp::new(7, None), Vec::new());
        drop(self.raft.client_write_ff(Payload(entry)).await.unwrap());
        index
    }

    async fn next_append(&mut self) -> Option<SentAppend> {
        timeout(QUIET, self.appends.recv()).await.ok()?
    }

    /// Acknowledges the appends to the voter until the leader is idle. Returns the append to the learner.
    async fn answer_voter(&mut self) -> Option<SentAppend> {
        let mut to_learner = None;
        while let Some(append) = self.next_append().await {
            if append.target == VOTER {
                append.succeed();
            } else {
                to_learner = Some(append);
            }
        }
        to_learner
    }

    /// Returns the first append to the learner.
    async fn add_learner(&mut self) -> SentAppend {
        let raft = self.raft.clone();
        let (added, append) =
            tokio::join!(raft.add_learner(LEARNER, EmptyNode {}, false), self.answer_voter());
        added.unwrap();
        append.unwrap()
    }

    /// Returns the last record of the purge, and the append for which the purge waits.
    async fn postpone_purge(&mut self) -> (LogId, SentAppend) {
        let upto = self.write_snapshot().await;
        let unanswered = self.add_learner().await;
        self.raft.trigger().purge_log(upto.index).await.unwrap();
        sleep(QUIET).await;
        assert_eq!(self.log.purged(), None);
        (upto, unanswered)
    }

    /// Returns the last record of the snapshot, which is that of the log.
    async fn write_snapshot(&self) -> LogId {
        let last = self.log.last();
        let mut metrics = self.raft.data_metrics();
        metrics.wait_for(|now| now.last_applied == last).await.unwrap();
        self.raft.trigger().snapshot().await.unwrap();
        metrics.wait_for(|now| now.snapshot == last).await.unwrap();
        last.unwrap()
    }

    /// The other voter leads in term 2, and commits a record with the append that carries it.
    async fn receive_committed_record(&self) {
        let prev_log_id = self.log.last();
        let log_id = LogId::new(CommittedLeaderId::new(2, VOTER), prev_log_id.unwrap().index + 1);
        let entries = vec![RaftEntry { log_id, payload: EntryPayload::Blank }];
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(2, VOTER),
            prev_log_id,
            entries,
            leader_commit: Some(log_id),
        };
        assert!(self.raft.append_entries(request).await.unwrap().is_success());
    }

    async fn grants_vote(&self) -> bool {
        let request = VoteRequest::new(Vote::new(3, VOTER), self.log.last());
        self.raft.vote(request).await.unwrap().vote_granted
    }
}

impl SentAppend {
    fn succeed(self) {
        assert!(self.reply.send(AppendEntriesResponse::Success).is_ok(), "openraft has given up the append");
    }
}

impl RaftNetworkFactory<TypeConfig> for PlayedNetwork {
    type Network = PlayedLink;

    async fn new_client(&mut self, target: u64, _node: &EmptyNode) -> PlayedLink {
        PlayedLink {
            target,
            linked_at: Instant::now(),
            vote_time: self.vote_time,
            appends: self.appends.clone(),
        }
    }
}

impl RaftNetwork<TypeConfig> for PlayedLink {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, RpcError> {
        let (reply, replied) = oneshot::channel();
        let _ =
            self.appends.send(SentAppend { target: self.target, linked_at: self.linked_at, request, reply });
        replied.await.map_err(|ended| RPCError::Network(NetworkError::new(&ended)))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        _option: RPCOption,
    ) -> Result<VoteResponse<u64>, RpcError> {
        sleep(self.vote_time).await;
        Ok(VoteResponse { vote: request.vote, vote_granted: true, last_log_id: None })
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        _snapshot: Snapshot<TypeConfig>,
        _cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamingError<TypeConfig, Fatal<u64>>> {
        Ok(SnapshotResponse::new(vote))
    }
}
