//! The users whom pages and programs follow. They count as watched, as if a phone had subscribed.
//!
//! A board reads at any replica, but only the leader subscribes at the PBX. So the replica names the users in the log, once a minute for
//! all boards of the cluster. Every replica keeps the names, so that a new leader has them. They are no part of the replicated state:
//! a board reads all its users every few seconds, which repairs any loss.

use std::collections::BTreeMap;
use std::time::Duration;

use placement::PresentityKey;
use proto::v1;
use proto::v1::command::Kind;
use sip::Instant;

use super::PbxSources;
use crate::context::Context;
use crate::context::pending::Waiting;
use crate::shard::Bound;

#[derive(Debug, Default)]
pub(super) struct BoardUsers {
    /// When the next read names each user in the log again. The user counts as watched for [`RENEW`] longer.
    renewals: BTreeMap<PresentityKey, Instant>,
    next_sweep: Instant,
}

const RENEW: Duration = Duration::from_secs(60);
/// When a command that was not applied is proposed again.
const RETRY: Duration = Duration::from_secs(5);
const MAX_USERS: usize = 100_000;
const MAX_USERS_PER_COMMAND: usize = 200;

impl PbxSources {
    /// Handles a read of a board at this replica.
    pub fn note_board<'a>(&mut self, cx: &mut Context<'_>, users: impl Iterator<Item = &'a PresentityKey>) {
        let now = cx.now.monotonic;
        let mut due = Vec::new();
        for user in users {
            let is_subscribed = self.pbxs.get(user.domain()).is_some_and(|pbx| pbx.remote.is_some());
            if is_subscribed
                && self.boards.renewals.get(user).is_none_or(|at| *at <= now)
                && self.set_on_board(cx, user, now + RETRY)
            {
                due.push(user.to_string());
            }
        }
        for users in due.chunks(MAX_USERS_PER_COMMAND) {
            cx.outbox.propose(Waiting::Nothing, Kind::NoteBoards(v1::NoteBoards { users: users.to_vec() }));
        }
    }

    /// Handles the users that any replica has named in the log.
    pub fn set_on_boards(&mut self, cx: &mut Context<'_>, users: &[PresentityKey]) {
        let renew_at = cx.now.monotonic + RENEW;
        for user in users {
            self.set_on_board(cx, user, renew_at);
        }
    }

    /// Returns whether there was room.
    fn set_on_board(&mut self, cx: &mut Context<'_>, user: &PresentityKey, renew_at: Instant) -> bool {
        if self.boards.renewals.len() >= MAX_USERS && !self.boards.has(user) {
            cx.outbox.note_full(Bound::PbxSubscriptions);
            return false;
        }
        let is_new = self.boards.renewals.insert(user.clone(), renew_at).is_none();
        if self.inherited.is_some() && (is_new || !self.names.contains_key(user)) {
            self.woken.push(user.clone());
        }
        true
    }
}

impl BoardUsers {
    pub fn has(&self, user: &PresentityKey) -> bool {
        self.renewals.contains_key(user)
    }

    pub fn users(&self) -> impl Iterator<Item = &PresentityKey> {
        self.renewals.keys()
    }

    pub fn forget_old(&mut self, now: Instant) {
        if self.next_sweep <= now {
            self.next_sweep = now + RETRY;
            self.renewals.retain(|_, renew_at| now < *renew_at + RENEW);
        }
    }
}
