//! Holds back the reply to a write that narrows rights until every reachable group has recorded the write. A group without a majority
//! sends nothing, and records the version when it returns.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use placement::GroupId;
use proto::v1::ErasureProgress;
use sip::Instant;

use crate::api::{ApiReply, ApiTicket};
use crate::config::Config;
use crate::context::{Context, Outbox, Output};
use crate::mutants::{Mutant, broken};
use crate::shard::Bound;

#[derive(Debug, Default)]
pub(crate) struct HeldReplies {
    /// The version that each other group has recorded.
    recorded: BTreeMap<GroupId, u64>,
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
const RECORD_TIMEOUT: Duration = Duration::from_secs(4);

impl HeldReplies {
    /// Takes the reply to a write that was just applied.
    pub fn hold(&mut self, cx: &mut Context<'_>, ticket: ApiTicket, reply: ApiReply) {
        if self.replies.len() >= cx.config.limits.pending {
            cx.outbox.note_full(Bound::Pending);
            return cx.outbox.push(Output::Reply { ticket, reply: ApiReply::Unknown });
        }
        let version = cx.shard.roster().rights().version;
        self.replies.push_back(HeldReply {
            ticket,
            reply,
            version,
            until: cx.now.monotonic + RECORD_TIMEOUT,
        });
    }

    /// Ignores the report of a group that has split without the knowledge of this manager: the new group may lack the version.
    pub fn handle_progress(&mut self, config: &Config, group: GroupId, progress: ErasureProgress) {
        if config.slots.slots_of(group).count() <= progress.slots as usize {
            let recorded = self.recorded.entry(group).or_default();
            *recorded = progress.catalogue.max(*recorded);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.replies.is_empty()
    }

    /// Sends the replies that wait for no reachable group.
    pub fn release(&mut self, config: &Config, outbox: &mut Outbox, is_lost: impl Fn(GroupId) -> bool) {
        if self.replies.is_empty() {
            return;
        }
        let others = config.slots.groups().into_iter().filter(|group| *group != config.group);
        let reachable = others.filter(|group| !is_lost(*group) && !broken(Mutant::AnsweredBeforeRecorded));
        let oldest = reachable.map(|group| self.recorded.get(&group).copied().unwrap_or(0)).min();
        let due = self.replies.partition_point(|reply| oldest.is_none_or(|oldest| reply.version <= oldest));
        for HeldReply { ticket, reply, .. } in self.replies.drain(..due) {
            outbox.push(Output::Reply { ticket, reply });
        }
    }

    /// Answers the writes that have waited too long. They are stored but may not apply everywhere, so neither a success nor a refusal is true.
    pub fn tick(&mut self, cx: &mut Context<'_>) {
        let late = self.replies.partition_point(|reply| reply.until <= cx.now.monotonic);
        for HeldReply { ticket, .. } in self.replies.drain(..late) {
            cx.outbox.push(Output::Reply { ticket, reply: ApiReply::Unknown });
        }
    }
}
