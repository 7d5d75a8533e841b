//! A stored subscription is the proof of its grant: while billing fails, its refreshes are accepted without a cache.
//!
//! The log has, for each subscription, the time at which billing's last answer expires, and for the group `auth.stale_seconds`. So both
//! outlast a restart of adapters and managers. A SUBSCRIBE records its own grant. This file records the rest, in one command per tick: a
//! changed stale time, the accounts that billing has named, and the grants that rechecks have renewed.
//!
//! Every manager records the reports that it receives, because another manager may stop before it has recorded them.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::time::Duration;

use limits::Cache;
use placement::{PresentityKey, timeouts};
use presence::time::Timestamp;
use proto::v1;
use proto::v1::command::Kind;
use sip::Instant;

use crate::auth::{Authorisation, BillingDecision};
use crate::context::Context;
use crate::context::pending::Waiting;
use crate::mutants::{Mutant, broken};
use crate::shard::{Capability, Subscription, SubscriptionId, WatcherStatus, account_hash};

/// What this agent has learnt from billing, until the log has it.
#[derive(Debug)]
pub(crate) struct Grants {
    /// The `auth.stale_seconds` of the last answer that had one.
    reported_stale_seconds: Option<u32>,
    unrecorded: Changes,
    /// The content of the command that waits for the log.
    proposed: Option<Changes>,
    /// When billing last named an account, by its hash.
    named_at: Cache<u64, Instant>,
}

#[derive(Debug, Default)]
struct Changes {
    stale_seconds: Option<u32>,
    named: BTreeSet<PresentityKey>,
    /// All these answers are later than the last report of their accounts.
    renewed: BTreeMap<SubscriptionId, NonZeroU32>,
}

/// Longer than a commit or a takeover takes.
const LATELY: Duration = timeouts::above(Duration::from_secs(60), timeouts::WRITE_DEADLINE);
/// The accounts in [`Grants::named_at`].
const MAX_NAMED_LATELY: usize = 20_000;
/// The limits of one command. A command stays near 32 KiB, and applying it delays no NOTIFY noticeably.
const MAX_NAME_BYTES: usize = 16 * 1024;
const MAX_REVOKED: usize = 4_000;
const MAX_RENEWED: usize = 1_000;

impl Grants {
    pub fn new() -> Grants {
        Grants {
            reported_stale_seconds: None,
            unrecorded: Changes::default(),
            proposed: None,
            named_at: Cache::new(MAX_NAMED_LATELY),
        }
    }

    /// Returns whether a subscription may be refreshed although billing does not answer.
    pub fn is_granted(&self, cx: &Context<'_>, subscription: &Subscription) -> bool {
        let Some(end) = self.end_of_grant(cx, subscription) else { return false };
        let is_in_time = cx.now.log < end || broken(Mutant::GrantNeverEnds);
        is_in_time && !self.awaits_revocation(subscription.dialog.watcher())
    }

    /// Takes the `auth.stale_seconds` of an adapter. Only a change is recorded: managers whose adapters differ would otherwise overwrite
    /// each other's value without end.
    pub fn note_stale_seconds(&mut self, seconds: Option<u32>) {
        if seconds.is_some() && seconds != self.reported_stale_seconds {
            self.reported_stale_seconds = seconds;
            self.unrecorded.stale_seconds = seconds;
        }
    }

    /// Revokes the grants of an account that billing has named.
    pub fn note_named(&mut self, cx: &Context<'_>, account: &PresentityKey) {
        self.named_at.insert(account_hash(account.as_str()), cx.now.monotonic);
        self.revoke(cx, account);
    }

    /// Returns whether this manager has lately received a report about an account.
    pub fn was_named_lately(&self, account: &str, now: Instant) -> bool {
        self.named_at.peek(&account_hash(account)).is_some_and(|at| now - *at < LATELY)
    }

    /// Withdraws the answers about an account that are not in the log yet, and revokes those that are.
    pub fn revoke(&mut self, cx: &Context<'_>, account: &PresentityKey) {
        self.forget_renewals(cx, account);
        let has_subscriptions = cx.shard.subscriptions_of(account.as_str()).next().is_some();
        // A replica that still replays its log may lack the subscriptions.
        let may_lack_them = !cx.status.booted && self.unrecorded.named.len() < cx.config.limits.verdicts;
        if (has_subscriptions || may_lack_them) && !broken(Mutant::GrantOutlastsReport) {
            self.unrecorded.named.insert(account.clone());
        }
    }

    pub fn forget_renewals(&mut self, cx: &Context<'_>, account: &PresentityKey) {
        for id in cx.shard.subscriptions_of(account.as_str()) {
            self.unrecorded.renewed.remove(&id);
            if let Some(proposed) = &mut self.proposed {
                proposed.renewed.remove(&id);
            }
        }
    }

    /// Handles billing's answer to the recheck of a subscription.
    pub fn handle_recheck(&mut self, cx: &Context<'_>, id: SubscriptionId, answer: &Authorisation) {
        let Some(subscription) = cx.shard.live_subscription(id) else { return };
        let watcher = subscription.dialog.watcher();
        if answer.decision == BillingDecision::Unavailable {
            // A SUBSCRIBE with an answer from before the report may have been committed after the revocation.
            if self.was_named_lately(watcher, cx.now.monotonic) {
                self.revoke(cx, &PresentityKey::restored(watcher));
            }
            return;
        }
        let Some(until) = granted_until(cx, answer) else { return };
        if self.awaits_revocation(watcher) {
            self.unrecorded.renewed.insert(id, until);
            return;
        }
        // A walk asks about millions of subscriptions. Nearly all have a grant that lasts until their next refresh, which records its own.
        let lasts = self.end_of_grant(cx, subscription).is_some_and(|end| subscription.expires_at <= end);
        if !lasts && subscription.dialog.numbers.granted_until < Some(until) {
            self.unrecorded.renewed.insert(id, until);
        }
    }

    /// Returns whether a grant of this subscription is on its way into the log.
    pub fn is_renewing(&self, id: SubscriptionId) -> bool {
        self.changes().any(|changes| changes.renewed.contains_key(&id))
    }

    /// Returns the accounts whose revocation the new group of a split has to record too.
    pub fn unrevoked_accounts(&self) -> BTreeSet<PresentityKey> {
        self.changes().flat_map(|changes| &changes.named).cloned().collect()
    }

    pub fn inherit(&mut self, named: BTreeSet<PresentityKey>) {
        self.unrecorded.named.extend(named);
    }

    /// Proposes the next command, unless one waits for the log.
    pub fn tick(&mut self, cx: &mut Context<'_>) {
        if !cx.shard.level().has(Capability::Grants) {
            return self.unrecorded.named.clear();
        }
        if self.proposed.is_some() {
            return;
        }
        let changes = self.unrecorded.take_command(cx);
        let command = v1::RecordGrants {
            stale_seconds: changes.stale_seconds,
            named_accounts: changes.named.iter().map(PresentityKey::to_string).collect(),
            renewed: changes.renewed.iter().map(renewed_grant).collect(),
        };
        if command != v1::RecordGrants::default() {
            self.proposed = Some(changes);
            cx.outbox.propose(Waiting::Grants, Kind::RecordGrants(command));
        }
    }

    /// Handles the end of the command of [`Self::tick`].
    pub fn handle_result(&mut self, is_committed: bool) {
        let Some(proposed) = self.proposed.take().filter(|_| !is_committed) else { return };
        self.unrecorded.stale_seconds = self.unrecorded.stale_seconds.or(proposed.stale_seconds);
        self.unrecorded.named.extend(proposed.named);
        for (id, until) in proposed.renewed {
            self.unrecorded.renewed.entry(id).or_insert(until);
        }
    }

    /// Returns `None` if no adapter has reported its stale time. An adapter of level 5 reports none, and may be set to 0.
    fn end_of_grant(&self, cx: &Context<'_>, subscription: &Subscription) -> Option<Timestamp> {
        let unrecorded = self.changes().find_map(|changes| changes.stale_seconds);
        let stale_seconds = unrecorded.or(cx.shard.stale_seconds())?;
        let until = subscription.dialog.numbers.granted_until?.get();
        Some(Timestamp((u64::from(until) + u64::from(stale_seconds)) * 1_000))
    }

    fn awaits_revocation(&self, account: &str) -> bool {
        self.changes().any(|changes| changes.named.contains(account))
    }

    /// Returns what the log lacks, the newest first.
    fn changes(&self) -> impl Iterator<Item = &Changes> {
        [&self.unrecorded].into_iter().chain(&self.proposed)
    }
}

impl Changes {
    /// Removes the content of one command, and the changes that the log already has.
    fn take_command(&mut self, cx: &Context<'_>) -> Changes {
        let stale_seconds = self.stale_seconds.take().filter(|new| cx.shard.stale_seconds() != Some(*new));
        let mut command = Changes { stale_seconds, ..Changes::default() };
        let mut bytes = 0;
        let mut revoked = 0;
        while bytes < MAX_NAME_BYTES
            && revoked < MAX_REVOKED
            && let Some(account) = self.named.pop_first()
        {
            let granted = cx.shard.granted_subscriptions_of(account.as_str()).count();
            if granted > 0 {
                bytes += account.as_str().len();
                revoked += granted;
                command.named.insert(account);
            }
        }
        // Renewals wait for the revocations, because a later command would otherwise revoke them again.
        if self.named.is_empty() {
            command.renewed = std::iter::from_fn(|| self.renewed.pop_first()).take(MAX_RENEWED).collect();
        }
        command
    }
}

/// Returns the log time, in seconds, at which an answer of billing expires. `None` if the answer grants nothing, or is not billing's own.
pub(crate) fn granted_until(cx: &Context<'_>, answer: &Authorisation) -> Option<NonZeroU32> {
    let is_grant =
        matches!(cx.gate.billing_state(answer), Some(WatcherStatus::Active | WatcherStatus::Pending));
    if !is_grant || !cx.shard.level().has(Capability::Grants) {
        return None;
    }
    let now = Duration::from_millis(cx.now.log.0);
    let until = if answer.cache.is_zero() {
        // A stale answer must not count as a new answer. Otherwise each refresh would extend the grant, for as long as billing fails.
        now.saturating_sub(answer.expired_for?)
    } else {
        now.saturating_add(answer.cache)
    };
    NonZeroU32::new(u32::try_from(until.as_secs()).unwrap_or(u32::MAX))
}

fn renewed_grant((id, until): (&SubscriptionId, &NonZeroU32)) -> v1::RenewedGrant {
    v1::RenewedGrant { id: id.0, granted_until: until.get() }
}
