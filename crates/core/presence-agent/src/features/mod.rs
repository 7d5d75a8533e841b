//! Features beside the core. Each is a state machine with private state, and gets a [`Context`] instead of
//! the agent.

pub(crate) mod addresses;
pub(crate) mod calls;
pub(crate) mod messages;
pub(crate) mod name_migration;
pub(crate) mod ownership;

use bytes::Bytes;
use presence::time::Timestamp;

use crate::context::Context;

/// Returns the time of the host's clock, which hours and meetings follow.
pub(crate) fn host_time(cx: &Context<'_>) -> Timestamp {
    Timestamp(cx.now.unix.saturating_mul(1_000))
}

/// Returns the repeat key of a change that no client requested.
pub(crate) fn new_repeat_key(cx: &mut Context<'_>) -> Bytes {
    Bytes::copy_from_slice(&cx.keys.tags.own_key(&cx.outbox.next_branch()).0)
}
