//! Sends the commands of this node to the group's leader, one batch at a time, which keeps their order.
//!
//! It runs within the task of the `Proposer`, so a command of the leader itself passes no other task.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use placement::{GroupId, NodeId, Urgency};
use proto::v1::{Proposal, ProposalUrgency, ProposeOutcome, ProposeReply, ProposeRequest};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status, Streaming};
use tracing::debug;

use crate::calls::{ANSWER_WAIT, Call, Calls};
use crate::config::NodeLimits;
use crate::groups::leader_queue::LeaderQueue;
use crate::membership::local_node::EnvelopeHeader;
use crate::peers::{Peer, Peers};
use crate::propose::Proposals;
use crate::propose::pending_proposals::SentCommand;
use crate::raft::group::Leadership;

/// Pause after the leader refused a batch or did not answer.
const PAUSE: Duration = Duration::from_millis(20);
/// Limit of a batch's commands, in bytes.
const BATCH_BYTES: usize = 256 * 1024;
/// Fills more than one packet of 1,500 bytes, so a probe fails on a path with a wrong MTU.
static PROBE_PADDING: [u8; 1_600] = [0; 1_600];
/// No node has this group, so a probe has no effect on any group.
const PROBE_GROUP: GroupId = GroupId(u32::MAX);

/// Call `send_waiting` when a command may be waiting, and after `ready` has returned.
pub struct Forwarder {
    proposals: Arc<Proposals>,
    queue: LeaderQueue,
    client: ProposalClient,
    batch_commands: usize,
    /// Ends when the leader has accepted the last batch, or else after a pause.
    sending: Option<BoxFuture<'static, ()>>,
}

impl Forwarder {
    pub fn new(
        proposals: Arc<Proposals>,
        queue: LeaderQueue,
        client: ProposalClient,
        limits: &NodeLimits,
    ) -> Forwarder {
        Forwarder { proposals, queue, client, batch_commands: limits.entry_commands.max(1), sending: None }
    }

    /// Sends batches to the leader until no command is left, or a batch must wait for its answer.
    pub fn send_waiting(&mut self, leadership: Leadership) {
        let Some(leader) = leadership.leader else {
            return;
        };
        while self.sending.is_none() && self.proposals.has_waiting() {
            let batch = self.proposals.take(self.batch_commands, BATCH_BYTES);
            let is_accepted = leadership.mine && self.queue.try_accept_own(&batch);
            if !is_accepted {
                self.sending = Some(self.send(leader, batch));
            }
        }
    }

    /// Waits until the next batch may follow the batch that is being sent; for ever without such a batch. Cancel safe.
    pub async fn ready(&mut self) {
        match &mut self.sending {
            Some(sending) => sending.await,
            None => std::future::pending().await,
        }
        self.sending = None;
    }

    /// Gives up the batch that is being sent, so that the commands go to the new leader without waiting for the old one.
    pub fn leader_changed(&mut self) {
        self.sending = None;
        self.proposals.leader_changed();
    }

    fn send(&self, leader: NodeId, batch: Vec<SentCommand>) -> BoxFuture<'static, ()> {
        let own = self.proposals.clone();
        let queue = self.queue.clone();
        let client = self.client.clone();
        Box::pin(async move {
            let outcome = if leader == own.node {
                Some(queue.accept(own.node, own.incarnation, proposals(&batch)).await)
            } else {
                client.send(leader, own.group, own.incarnation, proposals(&batch)).await
            };
            match outcome {
                Some(ProposeOutcome::Accepted) => return,
                Some(ProposeOutcome::NotLeader | ProposeOutcome::Full) => own.refused(&batch),
                // The leader may have accepted the batch, so its commands must not be reported as failed.
                Some(ProposeOutcome::Unspecified) | None => own.unanswered(&batch),
            }
            debug!(group = %own.group, %leader, commands = batch.len(), ?outcome, "The leader has not accepted commands; they are sent again");
            tokio::time::sleep(PAUSE).await;
        })
    }
}

fn proposals(batch: &[SentCommand]) -> Vec<Proposal> {
    let proposal = |sent: &SentCommand| {
        let urgency = match sent.urgency {
            Urgency::Deferred => ProposalUrgency::Deferred,
            Urgency::Immediate => ProposalUrgency::Unspecified,
        };
        Proposal { ticket: sent.ticket, command: sent.command.clone(), urgency: urgency.into() }
    };
    batch.iter().map(proposal).collect()
}

/// Sends batches to leaders on other nodes. Clones share the streams.
#[derive(Clone)]
pub struct ProposalClient {
    header: EnvelopeHeader,
    calls: Calls<ProposeRequest>,
}

impl ProposalClient {
    pub fn new(header: EnvelopeHeader, peers: Peers) -> ProposalClient {
        ProposalClient { header, calls: Calls::new(peers, ANSWER_WAIT) }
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
        let request = ProposeRequest { to, batch: 0, incarnation, proposals, ..ProposeRequest::default() };
        Some(self.calls.call(leader, request).await.ok()?.outcome())
    }

    /// Sends a message without commands on the stream of the proposals. Returns `None` without an answer.
    pub async fn probe(&self, node: NodeId) -> Option<ProposeReply> {
        let to = Some(self.header.to(PROBE_GROUP, node));
        let request =
            ProposeRequest { to, padding: Bytes::from_static(&PROBE_PADDING), ..ProposeRequest::default() };
        self.calls.call(node, request).await.ok()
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
