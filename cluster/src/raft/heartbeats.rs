//! The heartbeats of all groups: one timer for the node, and one message for each other node.
//!
//! A heartbeat renews the leases and the time of a group as an append does, but wakes no task of that group. Each group accepts or refuses
//! its own heartbeat (`leadership/vote_guard`). `leadership/followers` decides which members get one, and when an append is needed.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt;
use placement::NodeId;
use proto::v1::{GroupHeartbeat, GroupHeartbeatReply, HeartbeatOutcome, HeartbeatReply, HeartbeatRequest};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status, Streaming};
use tracing::debug;

use super::group::RaftGroup;
use super::network::LeaseOffer;
use super::{LogId, wire};
use crate::calls::{ANSWER_WAIT, Call, Calls};
use crate::clocks::Stamp;
use crate::leadership::followers::FollowerAnswer;
use crate::leadership::leader_state::LeaderReport;
use crate::leadership::raft_role::LeaderId;
use crate::peers::{Peer, Peers};
use crate::planted::Planted;

/// The heartbeats of one tick for one node.
#[derive(Default)]
struct HeartbeatBatch {
    request: HeartbeatRequest,
    /// In the order of the request.
    senders: Vec<SentHeartbeat>,
}

struct SentHeartbeat {
    group: RaftGroup,
    leader_id: LeaderId,
    acknowledged: Option<LogId>,
}

/// Sends the heartbeats of the groups that this node leads. Never returns.
pub async fn send_heartbeats(peers: Peers, open_groups: impl Fn() -> Vec<RaftGroup>, interval: Duration) {
    let mut alarm = peers.local.alarm(interval);
    let calls = Calls::new(peers, ANSWER_WAIT);
    // The set needs no limit of its own: each exchange ends with the time-out of its stream.
    let mut exchanges = JoinSet::new();
    loop {
        alarm.next().await;
        while exchanges.try_join_next().is_some() {}
        let sent = Instant::now();
        let mut batches = BTreeMap::<NodeId, HeartbeatBatch>::new();
        let mut has_followers = false;
        for group in open_groups() {
            let Some((leader_id, due)) = group.leader_state().due_messages(sent) else {
                group.end_resignation();
                continue;
            };
            has_followers = true;
            if !group.check_progress(leader_id, sent) {
                continue;
            }
            if due.needs_append {
                // A group with a full queue must not delay the others. The next tick asks again.
                let _ = group.0.raft.trigger().heartbeat().now_or_never();
            }
            // The role follows a new vote with a delay. Check the stored vote, or a node that has voted for another would
            // still grant leases.
            if group.has_stored_leader(leader_id) {
                for target in due.heartbeats {
                    batches.entry(target).or_default().add(&group, leader_id, target, sent);
                }
            }
        }
        for (target, batch) in batches {
            exchanges.spawn(batch.exchange(calls.clone(), target, sent));
        }
        if !has_followers {
            alarm.rest();
        }
    }
}

impl HeartbeatBatch {
    fn add(&mut self, group: &RaftGroup, leader_id: LeaderId, target: NodeId, sent: Instant) {
        let network = &group.0.network;
        let acknowledged = network.acknowledgements.lock().stored(leader_id, target);
        // Read the time and the lease before the end of the log. A follower uses both once it has the log up to that end, so
        // it would otherwise miss an entry that was written in between.
        let now = network.clock.synced().unwrap_or_default();
        let LeaseOffer { quorum_age_ms, your_clock_ms } = network.lease_offer(leader_id, target, sent);
        self.request.to = Some(network.header.to(network.group, target));
        self.request.groups.push(GroupHeartbeat {
            group: network.group.0,
            term: leader_id.term,
            committed: network.log.committed(),
            acknowledged: acknowledged.as_ref().map(wire::log_id),
            log_end: network.log.last().map_or(0, |id| id.index),
            log_now_ms: now.log,
            calendar: now.calendar.recorded(),
            quorum_age_ms,
            your_clock_ms,
        });
        self.senders.push(SentHeartbeat { group: group.clone(), leader_id, acknowledged });
    }

    async fn exchange(self, calls: Calls<HeartbeatRequest>, target: NodeId, sent: Instant) {
        // A missing reply counts as a refusal. The stream logs its failure.
        let mut replies = calls.call(target, self.request).await.unwrap_or_default().groups.into_iter();
        let received = Instant::now();
        for SentHeartbeat { group, leader_id, acknowledged } in self.senders {
            let reply = replies.next().unwrap_or_default();
            let is_current = match reply.outcome() {
                HeartbeatOutcome::Current => true,
                HeartbeatOutcome::Behind => false,
                HeartbeatOutcome::Refused if Planted::RefusedHeartbeatCounts.is_on() => true,
                outcome @ (HeartbeatOutcome::Refused | HeartbeatOutcome::Unspecified) => {
                    debug!(group = %group.id(), node = %target, ?outcome, "A heartbeat failed; appends follow");
                    group.leader_state().heartbeat_failed(leader_id, target);
                    continue;
                }
            };
            let answer = FollowerAnswer { sent, received, clock: reply.clock_ms };
            group.leader_state().heartbeat_accepted(leader_id, target, answer, is_current);
            let mut acknowledgements = group.0.network.acknowledgements.lock();
            // A member that was removed meanwhile must stay forgotten: it may return with an empty log.
            if is_current && acknowledgements.stored(leader_id, target) == acknowledged {
                acknowledgements.acknowledge(leader_id, target, acknowledged, acknowledged, sent);
            }
        }
    }
}

impl RaftGroup {
    /// Handles a heartbeat of the node `leader`. Returns `None` if this group does not follow that node in that term.
    pub fn accept_heartbeat(
        &self,
        leader: NodeId,
        heartbeat: &GroupHeartbeat,
    ) -> Option<GroupHeartbeatReply> {
        let report = LeaderReport {
            leader_id: LeaderId { term: heartbeat.term, leader },
            quorum_age: heartbeat.quorum_age_ms.map(Duration::from_millis),
            our_clock: heartbeat.your_clock_ms,
            log_end: heartbeat.log_end,
        };
        if !self.has_stored_leader(report.leader_id) || !self.leader_state().admit_heartbeat(report) {
            return None;
        }
        // Compare with the record that this node has acknowledged. The end of the log alone may not be on the disk yet.
        let acknowledged = heartbeat.acknowledged.map(wire::read_log_id);
        let has_whole_log =
            acknowledged.is_some_and(|id| id.index >= heartbeat.log_end) && self.0.log.last() == acknowledged;
        let now = Stamp::new(heartbeat.log_now_ms, heartbeat.calendar);
        if now.log > 0 {
            self.clock().follow_leader(now);
            if has_whole_log {
                self.clock().catch_up(now, heartbeat.term);
            }
        }
        let committed = self.0.log.committed().max(self.progress().applied());
        let is_current = has_whole_log && committed >= heartbeat.committed;
        let outcome = if is_current { HeartbeatOutcome::Current } else { HeartbeatOutcome::Behind };
        Some(GroupHeartbeatReply { outcome: outcome.into(), clock_ms: self.leader_state().clock() })
    }

    /// Returns whether the vote on the disk names this elected leader.
    fn has_stored_leader(&self, leader_id: LeaderId) -> bool {
        self.0.log.vote().is_some_and(|vote| vote.committed && wire::leader_id(&vote) == leader_id)
    }
}

impl Call for HeartbeatRequest {
    type Reply = HeartbeatReply;
    const NAME: &'static str = "heartbeats";

    fn numbered(self, call: u64) -> HeartbeatRequest {
        HeartbeatRequest { call, ..self }
    }

    fn number(reply: &HeartbeatReply) -> u64 {
        reply.call
    }

    async fn open(
        peer: Peer,
        messages: ReceiverStream<HeartbeatRequest>,
    ) -> Result<Response<Streaming<HeartbeatReply>>, Status> {
        peer.log().heartbeat(messages).await
    }
}
