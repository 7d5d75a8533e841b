//! The replica's end of a stream: another manager uses a group whose agent is at this one.

use std::sync::Arc;
use std::time::Duration;

use placement::{GroupId, timeouts};
use presence_agent::LinkId;
use presence_agent::exchange::FeedUpdate;
use presence_agent::shard::Subscription;
use sip::Instant;

use crate::backlog::Backlog;
use crate::messages::{FromReplica, StreamId};
use crate::outputs::{Outputs, RouterWakeup, StreamEnd};

pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(200);
/// Longer than an election. Afterwards another replica may have a majority.
const LEASE_TIMEOUT: Duration = timeouts::above(Duration::from_millis(1_250), timeouts::ELECTION);
/// For the other manager to read anything.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// Marks the link of a request from a stream. The other bits are the stream, and the other manager's number for its dispatcher.
const ROUTED: u64 = 1 << 63;

#[derive(Debug, Default)]
pub(crate) struct ReplicaStream {
    pub group: GroupId,
    pub backlog: Backlog,
    id: StreamId,
    is_accepted: bool,
    unsent: Vec<FromReplica>,
    heartbeat_at: Instant,
    without_lease: Duration,
    unread_for: Duration,
}

impl ReplicaStream {
    pub fn new(id: StreamId, group: GroupId, now: Instant) -> ReplicaStream {
        ReplicaStream { group, id, heartbeat_at: now, ..ReplicaStream::default() }
    }

    pub fn is_accepted(&self) -> bool {
        self.is_accepted
    }

    pub fn accept(&mut self, outputs: &mut Outputs) {
        self.is_accepted = true;
        self.send(FromReplica::Accepted, outputs);
    }

    pub fn unsent(&self) -> usize {
        self.unsent.len()
    }

    pub fn send(&mut self, message: FromReplica, outputs: &mut Outputs) {
        self.unsent.push(message);
        self.wake(outputs);
    }

    /// All answers precede the feed, as for an agent.
    pub fn poll(&mut self, outputs: &mut Outputs) -> Vec<FromReplica> {
        self.unread_for = Duration::ZERO;
        let mut messages = std::mem::take(&mut self.unsent);
        if let Some(piece) = self.backlog.take_piece() {
            messages.push(FromReplica::Feed(piece.into_iter().map(for_other_manager).collect()));
        }
        if !self.backlog.is_empty() {
            self.wake(outputs);
        }
        messages
    }

    pub fn handle_tick(
        &mut self,
        has_lease: bool,
        elapsed: Duration,
        now: Instant,
        outputs: &mut Outputs,
    ) -> Result<(), StreamEnd> {
        self.without_lease = if has_lease { Duration::ZERO } else { self.without_lease + elapsed };
        self.unread_for += elapsed;
        if self.without_lease > LEASE_TIMEOUT {
            return Err(StreamEnd::NotServed);
        }
        if self.unread_for > READ_TIMEOUT {
            return Err(StreamEnd::NotRead);
        }
        if self.is_accepted && self.heartbeat_at <= now {
            self.heartbeat_at = now + HEARTBEAT_INTERVAL;
            self.send(FromReplica::Heartbeat, outputs);
        }
        Ok(())
    }

    pub fn wake(&self, outputs: &mut Outputs) {
        outputs.wake(RouterWakeup::Stream(self.id));
    }
}

/// Replaces a subscription to a list by its outline. Every manager gets the lists of the whole cluster, and the routes and the entries
/// would take most of their memory and traffic.
fn for_other_manager(update: FeedUpdate) -> FeedUpdate {
    let FeedUpdate::ListSubscription(id, Some(list)) = update else { return update };
    let outline = Subscription { dialog: list.dialog.outline_of_list(), ..*list };
    FeedUpdate::ListSubscription(id, Some(Arc::new(outline)))
}

/// Returns whether a request with this link came from another manager, so that its response goes to
/// [`Router::respond`](crate::Router::respond).
pub fn is_routed(link: LinkId) -> bool {
    link.0 & ROUTED != 0
}

pub(crate) fn routed_link(stream: StreamId, link: u32) -> LinkId {
    LinkId(ROUTED | u64::from(stream.0) << u32::BITS | u64::from(link))
}

/// Reverses [`routed_link`].
pub(crate) fn origin_of(link: LinkId) -> Option<(StreamId, u32)> {
    let stream = StreamId(((link.0 & !ROUTED) >> u32::BITS) as u32);
    is_routed(link).then_some((stream, link.0 as u32))
}
