//! Sends the commands of this node to the group's leader, one batch at a time, which keeps their order.
//!
//! It also reports to the consumer which node leads, and which commands ended without being committed.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, OptionFuture};
use placement::{GroupId, NodeId};
use proto::v1::{Proposal, ProposeOutcome, ProposeReply, ProposeRequest};
use tokio::sync::mpsc;
use tokio::time::{Instant, Interval, MissedTickBehavior};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status, Streaming};
use tracing::info;

use crate::calls::{ANSWER_WAIT, Call, Calls};
use crate::config::NodeLimits;
use crate::events::GroupEvent;
use crate::groups::leader_queue::LeaderQueue;
use crate::membership::local_node::EnvelopeHeader;
use crate::peers::{Peer, Peers};
use crate::propose::Proposals;
use crate::propose::pending_proposals::{SentCommand, Uncommitted};
use crate::raft::group::{Leadership, LeadershipWatch};

const TICK: Duration = Duration::from_millis(100);
/// Pause after the leader refused a batch or did not answer.
const PAUSE: Duration = Duration::from_millis(20);
/// Limit of a batch's commands, in bytes.
const BATCH_BYTES: usize = 256 * 1024;

pub struct Forwarder {
    proposals: Arc<Proposals>,
    queue: LeaderQueue,
    client: ProposalClient,
    events: mpsc::Sender<GroupEvent>,
    watch: LeadershipWatch,
    leadership: Leadership,
    batch_commands: usize,
    tick: Interval,
    not_before: Instant,
    sent: Option<SentBatch>,
}

/// A batch that waits for the leader's answer.
struct SentBatch {
    batch: Vec<SentCommand>,
    /// `None` if the leader did not answer.
    answer: BoxFuture<'static, Option<ProposeOutcome>>,
}

impl Forwarder {
    pub fn new(
        proposals: Arc<Proposals>,
        queue: LeaderQueue,
        client: ProposalClient,
        events: mpsc::Sender<GroupEvent>,
        watch: LeadershipWatch,
        limits: &NodeLimits,
    ) -> Forwarder {
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Forwarder {
            proposals,
            queue,
            client,
            events,
            watch,
            leadership: Leadership::default(),
            batch_commands: limits.entry_commands.max(1),
            tick,
            not_before: Instant::now(),
            sent: None,
        }
    }

    /// Ends when the group or its consumer does.
    pub async fn run(mut self) {
        loop {
            self.send_next();
            let sending = self.sent.is_some();
            let pause = !sending && self.leadership.leader.is_some() && self.proposals.has_waiting();
            let answer = OptionFuture::from(self.sent.as_mut().map(|sent| &mut sent.answer));
            tokio::select! {
                now = self.watch.changed() => match now {
                    Some(now) => if !self.leader_changed(now).await { return },
                    None => return,
                },
                Some(outcome) = answer => self.answered(outcome),
                _ = self.tick.tick() => if !self.report_uncommitted().await { return },
                _ = tokio::time::sleep_until(self.not_before), if pause => {}
                () = self.proposals.wait(), if !sending => {}
            }
        }
    }

    /// Sends the next batch to the leader, unless there is none or one waits for its answer.
    fn send_next(&mut self) {
        let Some(leader) = self.leadership.leader else {
            return;
        };
        if self.sent.is_some() || Instant::now() < self.not_before {
            return;
        }
        let batch = self.proposals.take(self.batch_commands, BATCH_BYTES);
        if batch.is_empty() {
            return;
        }
        let proposals = proposals(&batch);
        let incarnation = self.proposals.incarnation;
        let answer = if self.leadership.mine {
            let queue = self.queue.clone();
            let me = self.proposals.node;
            async move { Some(queue.accept(me, incarnation, proposals).await) }.boxed()
        } else {
            let client = self.client.clone();
            let group = self.proposals.group;
            async move { client.send(leader, group, incarnation, proposals).await }.boxed()
        };
        self.sent = Some(SentBatch { batch, answer });
    }

    fn answered(&mut self, outcome: Option<ProposeOutcome>) {
        let Some(SentBatch { batch, .. }) = self.sent.take() else {
            return;
        };
        match outcome {
            Some(ProposeOutcome::Accepted) => return,
            Some(ProposeOutcome::NotLeader | ProposeOutcome::Full) => self.proposals.refused(&batch),
            Some(ProposeOutcome::Unspecified) | None => self.proposals.unanswered(&batch),
        }
        self.not_before = Instant::now() + PAUSE;
    }

    async fn leader_changed(&mut self, now: Leadership) -> bool {
        let before = std::mem::replace(&mut self.leadership, now);
        if before == now {
            return true;
        }
        self.sent = None;
        self.not_before = Instant::now();
        self.proposals.leader_changed();
        if (before.leader, before.mine) == (now.leader, now.mine) {
            return true;
        }
        let leader = now.leader.map_or_else(|| "none".to_owned(), |leader| self.client.name_of(leader));
        info!(group = %self.proposals.group, leader, term = now.term, mine = now.mine, "Leadership changed");
        self.events.send(GroupEvent::Leadership { leader: now.leader, mine: now.mine }).await.is_ok()
    }

    async fn report_uncommitted(&mut self) -> bool {
        for fate in self.proposals.tick() {
            let event = match fate {
                Uncommitted::Failed { ticket } => {
                    self.proposals.metrics.proposals_failed.increment(1);
                    GroupEvent::Failed { ticket }
                }
                Uncommitted::Lost { ticket } => {
                    self.proposals.metrics.proposals_lost.increment(1);
                    GroupEvent::Lost { ticket }
                }
            };
            if self.events.send(event).await.is_err() {
                return false;
            }
        }
        true
    }
}

fn proposals(batch: &[SentCommand]) -> Vec<Proposal> {
    batch.iter().map(|taken| Proposal { ticket: taken.ticket, command: taken.command.clone() }).collect()
}

/// Sends batches to leaders on other nodes. Clones share the streams.
#[derive(Clone)]
pub struct ProposalClient {
    header: EnvelopeHeader,
    peers: Peers,
    calls: Calls<ProposeRequest>,
}

impl ProposalClient {
    pub fn new(header: EnvelopeHeader, peers: Peers) -> ProposalClient {
        ProposalClient { header, calls: Calls::new(peers.clone(), ANSWER_WAIT), peers }
    }

    /// Returns `None` without an answer: then it is unknown whether the leader accepted the batch.
    pub async fn send(
        &self,
        leader: NodeId,
        group: GroupId,
        incarnation: u64,
        proposals: Vec<Proposal>,
    ) -> Option<ProposeOutcome> {
        let to = Some(self.header.to(group, leader));
        let request = ProposeRequest { to, batch: 0, incarnation, proposals };
        Some(self.calls.call(leader, request).await.ok()?.outcome())
    }

    pub fn name_of(&self, node: NodeId) -> String {
        self.peers.name_of(node)
    }
}

impl Call for ProposeRequest {
    type Reply = ProposeReply;
    const NAME: &'static str = "proposals";

    fn numbered(self, batch: u64) -> ProposeRequest {
        ProposeRequest { batch, ..self }
    }

    fn number(reply: &ProposeReply) -> u64 {
        reply.batch
    }

    async fn open(
        peer: Peer,
        messages: ReceiverStream<ProposeRequest>,
    ) -> Result<Response<Streaming<ProposeReply>>, Status> {
        peer.proposals().propose(messages).await
    }
}
