//! Proposes the commands that no client asks for: `Boot`, `Expire`, `TakeOver` and `Delivered`.

use std::collections::BTreeMap;
use std::time::Duration;

use placement::{MemberLease, NodeId, PresentityKey, Slot, timeouts};
use presence::time::Timestamp;
use proto::v1;
use proto::v1::command::Kind;
use sip::Instant;
use sip::transaction::TRANSACTION_LIFETIME;
use tracing::debug;

use crate::context::pending::Waiting;
use crate::context::{Context, Outbox};
use crate::environment::Environment;
use crate::features::ownership::{Ownership, rank_of};
use crate::notifier::Notifier;
use crate::shard::{Level, RecentChanges, Shard, Subscription};
use crate::subscription_log::TARGET;
use crate::values::{LeaderView, Now};

/// When each task is due next. A command is proposed again only after the previous one ended.
#[derive(Debug, Default)]
pub(crate) struct Maintenance {
    next_delivered: Instant,
    boot_failed: bool,
    expiring: bool,
    /// From when on this node lets records expire, if it leads.
    expire_from: Instant,
    delivering: bool,
    /// Silent nodes, each with the slot where its takeover continues.
    taking_over: BTreeMap<NodeId, Takeover>,
    pub recent: RecentChanges,
    /// Since when this node has had no lease.
    leaseless_since: Option<Instant>,
}

/// The takeover of a node, in several commands.
#[derive(Clone, Copy, Debug, Default)]
struct Takeover {
    next_slot: u16,
    /// Commands that are pending.
    proposed: usize,
    /// How far the recent changes were searched for watchers that wait; `None` before the first search.
    seen: Option<usize>,
}

/// Time without a majority, or before a start, after which phones probably could not refresh their state.
const OUTAGE: Duration = Duration::from_secs(5);
/// How long nothing expires after an outage, so that phones can refresh: the Retry-After of a 503, and a transaction.
pub(crate) const AFTER_OUTAGE: Duration = timeouts::above(Duration::from_secs(40), TRANSACTION_LIFETIME);
/// Interval at which an owner commits what it delivered.
const DELIVERED_EVERY: Duration = Duration::from_secs(1);
/// Subscriptions moved by one TakeOver command, which takes about 20 ms. A change waits for several commands on its way to a watcher. Few in
/// tests, so that they have several.
const SUBSCRIPTIONS_PER_TAKEOVER: usize = if mutants::SIMULATED { 2 } else { 1_000 };
/// TakeOver commands at a time, so that one is replicated while the managers apply the other.
const MAX_PENDING_TAKEOVERS: usize = 2;
/// A node without a lease for this time refuses requests. That is longer than an election, so the node has lost the
/// majority.
const CUT_OFF: Duration = timeouts::FAILOVER;

impl Maintenance {
    pub fn new(now: Instant) -> Maintenance {
        Maintenance { next_delivered: now + DELIVERED_EVERY, expire_from: now, ..Maintenance::default() }
    }

    /// Delays expiry after a long gap between two log entries during the start: all managers may have been down, so phones
    /// could not refresh. If the managers only had nothing to do, records expire a little later.
    pub fn note_gap(&mut self, shard: &Shard, stamp: Timestamp, now: Instant) {
        let lasted = Duration::from_millis(stamp.0.saturating_sub(shard.stamp().0));
        if shard.stamp() != Timestamp::default() && lasted >= OUTAGE {
            self.expire_from = now + AFTER_OUTAGE;
        }
    }

    /// Notes whether this node has the lease. Returns whether the node has lost the majority.
    pub fn note_lease(&mut self, now: Now) -> bool {
        if !now.has_lease() {
            let since = *self.leaseless_since.get_or_insert(now.monotonic);
            return now.monotonic - since >= CUT_OFF;
        }
        if self.leaseless_since.take().is_some_and(|since| now.monotonic - since >= OUTAGE) {
            self.expire_from = now.monotonic + AFTER_OUTAGE;
        }
        false
    }

    /// Repeats a Boot that has failed.
    pub fn tick(&mut self, cx: &mut Context<'_>) {
        if std::mem::take(&mut self.boot_failed) {
            propose_boot(cx.outbox, cx.env, 0);
        }
    }

    /// Does the work of the leader: takeovers, and between takeovers the balance of the owners.
    pub fn assign_owners(
        &mut self,
        cx: &mut Context<'_>,
        leading: Option<LeaderView<'_>>,
        ownership: &mut Ownership,
        notifier: &Notifier,
    ) {
        let Some(leading) = leading else { return ownership.forget() };
        let present = self.take_over_silent(cx, leading, notifier);
        if !self.is_taking_over() {
            ownership.rebalance(cx, &present, leading);
        }
    }

    pub fn is_taking_over(&self) -> bool {
        !self.taking_over.is_empty()
    }

    #[cfg(test)]
    pub fn expire_from(&self) -> Instant {
        self.expire_from
    }

    /// Proposes to record which NOTIFYs this node has delivered, if that is due. Only a node with a lease does so, because the record also
    /// tells the leader that this node is ready for more subscriptions.
    pub fn propose_delivered(&mut self, cx: &mut Context<'_>, notifier: &mut Notifier) {
        if cx.now.monotonic < self.next_delivered || self.delivering || !cx.now.has_lease() {
            return;
        }
        self.next_delivered = cx.now.monotonic + DELIVERED_EVERY;
        if let Some(delivered) = notifier.take_delivered(cx) {
            self.delivering = true;
            cx.outbox.propose(Waiting::Delivered, Kind::Delivered(delivered));
        }
    }

    /// Handles the end of a command. One command changes a limited number of records, so the next may be due at once.
    pub fn handle_result(&mut self, cx: &mut Context<'_>, command: &Waiting, is_committed: bool) {
        match command {
            Waiting::Boot => self.boot_failed |= !is_committed,
            Waiting::Delivered => self.delivering = false,
            Waiting::Expire => {
                self.expiring = false;
                if is_committed && is_expiry_due(cx.shard, cx.shard.stamp()) {
                    cx.outbox.tick_now();
                }
            }
            Waiting::TakeOver(node) => {
                if let Some(takeover) = self.taking_over.get_mut(node) {
                    takeover.proposed = takeover.proposed.saturating_sub(1);
                }
                if is_committed {
                    cx.outbox.tick_now();
                } else {
                    debug!(target: TARGET, group = %cx.config.group, from = %node, "A takeover is not committed");
                }
            }
            _ => {}
        }
    }

    /// Proposes to remove the records that are due. Call it at the leader, while it has the lease. The command has the `term`, so that it
    /// is void in the log of a later leader, which may have decided otherwise.
    pub fn propose_expiry(&mut self, cx: &mut Context<'_>, term: u64) {
        let due = is_expiry_due(cx.shard, cx.now.log);
        let may_propose = cx.status.booted && !self.expiring;
        let expires = due && cx.now.monotonic >= self.expire_from;
        if may_propose && (expires || cx.shard.is_behind_calendar(cx.now.log)) {
            // An Expire up to time 0 removes nothing, and only brings the calendar time of the shard up to date.
            let upto = if expires { expired_upto(cx.now.log).0 } else { 0 };
            self.expiring = true;
            cx.outbox.propose(Waiting::Expire, Kind::Expire(v1::Expire { upto, term }));
        }
    }

    /// Proposes new owners for the subscriptions of silent managers. Removed members count as silent, and so do
    /// previous incarnations: a restarted manager serves only after its Boot is in the log. Returns the managers
    /// that are alive and may own subscriptions.
    fn take_over_silent(
        &mut self,
        cx: &mut Context<'_>,
        leading: LeaderView<'_>,
        notifier: &Notifier,
    ) -> Vec<NodeId> {
        let survivors = survivors(cx, leading);
        if survivors.is_empty() {
            debug!(target: TARGET, group = %cx.config.group, "No manager can take over subscriptions");
            return survivors;
        }
        let owners = cx.shard.owners();
        let silent: Vec<_> =
            owners.filter(|node| lease_of(cx, *node, leading) == MemberLease::Ended).collect();
        // A takeover ends when its manager answers again, or owns nothing any more.
        self.taking_over.retain(|node, _| silent.contains(node));
        for node in silent {
            self.propose_takeover(cx, node, &survivors, leading, notifier);
        }
        survivors
    }

    /// Proposes the TakeOver of the next slots of the manager `lost`, unless it must wait for earlier commands.
    fn propose_takeover(
        &mut self,
        cx: &mut Context<'_>,
        lost: NodeId,
        survivors: &[NodeId],
        LeaderView { term, silences, .. }: LeaderView<'_>,
        notifier: &Notifier,
    ) {
        let takeover = self.taking_over.entry(lost).or_default();
        let from_slot = takeover.next_slot;
        // Each call proposes one command, so that two commands do not share an entry and take twice as long to apply. A new round from
        // slot 0 waits for all commands of the last round, which probably leave nothing to move.
        if takeover.proposed > 0 && (from_slot == 0 || takeover.proposed == MAX_PENDING_TAKEOVERS) {
            return;
        }
        debug_assert!(
            !survivors.contains(&lost),
            "a takeover gives nothing to a manager whose lease has ended"
        );
        takeover.proposed += 1;
        let to_slot = cx.shard.slots_of(lost, from_slot, SUBSCRIPTIONS_PER_TAKEOVER);
        // After the last slot begin again: the manager may have got subscriptions in earlier slots meanwhile.
        takeover.next_slot = if to_slot < Slot::COUNT { to_slot } else { 0 };
        let ranks = survivors.iter().filter_map(|node| rank_of(cx.config, *node, silences));
        let ranks: Vec<_> = ranks.map(|rank| rank.0).collect();

        // While slots remain, move the watchers that wait for a NOTIFY out of turn. Otherwise a change would reach them only when the
        // takeover has come to their slot.
        if takeover.next_slot > 0 {
            let by_rank = ranks.iter().copied().map(NodeId).zip(survivors.iter().copied()).collect();
            let lists_of = |key: &PresentityKey| notifier.lists.watchers.lists_of(key);
            for (to, ids) in self.recent.waiting(cx.shard, lost, &by_rank, &mut takeover.seen, &lists_of) {
                let ids = ids.into_iter().map(|id| id.0).collect();
                let moves = v1::MoveSubscriptions { term, to: to.0, ids };
                cx.outbox.propose(Waiting::Nothing, Kind::MoveSubscriptions(moves));
            }
        }
        debug!(
            target: TARGET,
            group = %cx.config.group,
            from = %lost,
            ?survivors,
            lacks_catalogue = cx.shard.is_lagging(lost),
            from_slot,
            to_slot,
            "Proposing a takeover"
        );
        let take = v1::TakeOver {
            node: lost.0,
            incarnation: recorded_incarnation(cx.shard, lost),
            survivors: survivors.iter().map(|node| node.0).collect(),
            ranks,
            term,
            from_slot: from_slot.into(),
            to_slot: to_slot.into(),
        };
        cx.outbox.propose(Waiting::TakeOver(lost), Kind::TakeOver(take));
    }
}

/// Returns whether the grace of a record is over.
fn is_expiry_due(shard: &Shard, now: Timestamp) -> bool {
    shard.next_deadline().is_some_and(|at| !shard.is_live(at, expired_upto(now)))
}

/// Returns the latest deadline whose grace is over.
fn expired_upto(now: Timestamp) -> Timestamp {
    Timestamp(now.0.saturating_sub(Subscription::GRACE.as_millis() as u64))
}

/// Returns the managers that may get subscriptions.
fn survivors(cx: &Context<'_>, leading: LeaderView<'_>) -> Vec<NodeId> {
    let nodes = cx.shard.nodes().map(|(node, _)| node);
    // A manager whose lease is expiring may be the next to be taken over.
    let alive = nodes.filter(|node| lease_of(cx, *node, leading) == MemberLease::Renewed);
    let (serving, drained): (Vec<_>, Vec<_>) = alive.partition(|node| !leading.withdrawn.contains(node));
    // If all live managers are drained, use them anyway. Otherwise the watchers would get no NOTIFY at all.
    if serving.is_empty() { drained } else { serving }
}

/// Returns what the cluster reports about the lease of a manager. A manager that cannot notify although it may answer counts as one
/// whose lease has ended. If it still has a lease and sends again, watchers reject its NOTIFYs for the CSeq of their older epoch.
fn lease_of(cx: &Context<'_>, node: NodeId, leading: LeaderView<'_>) -> MemberLease {
    // A manager with an old catalogue sends no NOTIFY. That may be the leader itself.
    if cx.shard.is_lagging(node) {
        return MemberLease::Ended;
    }
    if node == cx.config.node {
        return MemberLease::Renewed;
    }
    match leading.silences.iter().find(|silence| silence.node == node) {
        Some(silence) if silence.incarnation <= recorded_incarnation(cx.shard, node) => silence.lease,
        // The manager was removed, or has restarted and its Boot is not in the log yet.
        _ => MemberLease::Ended,
    }
}

/// Returns the incarnation of the last Boot of a manager; 0 without a Boot.
fn recorded_incarnation(shard: &Shard, node: NodeId) -> u64 {
    shard.node(node).map_or(0, |state| state.incarnation)
}

/// Returns whether the leader may have to expire a record within `time`, or to begin a takeover soon.
pub(crate) fn may_be_due_within(time: Duration, shard: &Shard, now: Now, leading: LeaderView<'_>) -> bool {
    let then = Timestamp(now.log.0.saturating_add(time.as_millis() as u64));
    let expires = is_expiry_due(shard, then);
    expires || leading.silences.iter().any(|silence| silence.lease != MemberLease::Renewed)
}

/// Proposes the Boot of this start, which raises the epochs of this node's subscriptions from `from_slot` on.
pub(crate) fn propose_boot(outbox: &mut Outbox, env: &Environment, from_slot: u16) {
    let boot = v1::Boot {
        node: env.config.node.0,
        incarnation: env.config.incarnation,
        // No command reaches the log before the cluster has the lowest level. But this one may wait in the outbox until then, and with
        // the former level it would let the agent serve below the lowest one.
        level: Level::new(env.level).max(Level::LOWEST).recorded(),
        from_slot: from_slot.into(),
        is_only_group: env.slots.groups().len() == 1,
    };
    outbox.propose(Waiting::Boot, Kind::Boot(boot));
}
