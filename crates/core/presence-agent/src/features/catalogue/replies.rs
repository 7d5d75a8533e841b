//! Holds back the reply to a write that narrows rights until every reachable group has recorded the write. A group without a majority
//! sends nothing, and records the version when it returns.

use std::collections::VecDeque;
use std::time::Duration;

use placement::{GroupId, timeouts};
use sip::Instant;
use tracing::debug;

use crate::api::{ApiReply, ApiTicket};
use crate::context::{AgentOutput, Context, Outbox};
use crate::environment::Environment;
use crate::features::progress::GroupProgress;
use crate::mutants::{Mutant, broken};
use crate::shard::Bound;

#[derive(Debug, Default)]
pub(crate) struct HeldReplies {
    /// In the order of the catalogue's log.
    replies: VecDeque<HeldReply>,
}

#[derive(Debug)]
struct HeldReply {
    ticket: ApiTicket,
    reply: ApiReply,
    version: u64,
    until: Instant,
}

/// Longer than a manager takes to find that a group has no majority.
const RECORD_TIMEOUT: Duration = timeouts::above(Duration::from_secs(4), timeouts::FAILOVER);

impl HeldReplies {
    /// Takes the reply to a write that this replica has applied.
    pub fn hold(&mut self, cx: &mut Context<'_>, ticket: ApiTicket, reply: ApiReply) {
        if self.replies.len() >= cx.config.limits.pending {
            cx.outbox.note_full(Bound::Pending);
            return cx.outbox.push(AgentOutput::Reply { ticket, reply: ApiReply::Unknown });
        }
        let version = cx.shard.catalogue().rights().version;
        self.replies.push_back(HeldReply {
            ticket,
            reply,
            version,
            until: cx.now.monotonic + RECORD_TIMEOUT,
        });
    }

    pub fn is_empty(&self) -> bool {
        self.replies.is_empty()
    }

    /// Sends the replies that wait for no reachable group.
    pub fn release(
        &mut self,
        env: &Environment,
        progress: &GroupProgress,
        outbox: &mut Outbox,
        is_lost: impl Fn(GroupId) -> bool,
    ) {
        if self.replies.is_empty() {
            return;
        }
        let reachable = progress
            .others(env)
            .filter(|(group, _)| !is_lost(*group) && !broken(Mutant::AnsweredBeforeRecorded));
        let oldest = reachable.map(|(_, progress)| progress.catalogue).min();
        let due = self.replies.partition_point(|reply| oldest.is_none_or(|oldest| reply.version <= oldest));
        for HeldReply { ticket, reply, .. } in self.replies.drain(..due) {
            outbox.push(AgentOutput::Reply { ticket, reply });
        }
    }

    /// Answers the writes that have waited too long. They are stored but may not apply everywhere, so neither a success nor a refusal is true.
    pub fn tick(&mut self, cx: &mut Context<'_>) {
        let late = self.replies.partition_point(|reply| reply.until <= cx.now.monotonic);
        for HeldReply { ticket, version, .. } in self.replies.drain(..late) {
            debug!(version, "A reachable group has not recorded a version of the catalogue in time");
            cx.outbox.push(AgentOutput::Reply { ticket, reply: ApiReply::Unknown });
        }
    }
}
