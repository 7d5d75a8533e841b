//! Assigns subscriptions to managers, so that the manager that gets a watcher's refreshes also notifies it.
//!
//! Dispatchers send the requests of a dialog to the manager that rendezvous hashing of the Call-ID ranks first
//! among the live managers that are not drained. A manager that cannot reach the watcher's dispatcher is skipped if
//! another one can. The leader checks all subscriptions after a manager or dispatcher was added or lost, and
//! periodically, and moves those that belong to another manager. Watchers only see a gap in the CSeqs.
//!
//! A manager that gets subscriptions faster than it can take them falls behind the log and loses its lease, and all its lamps wait. So
//! the receiver sets the pace: its next `Delivered` command confirms the moves before it, and only a few moves may be unconfirmed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use placement::{NodeId, rendezvous};
use presence::position::Position;
use proto::v1;
use proto::v1::command::Kind;
use sip::Instant;

use crate::config::AgentConfig;
use crate::context::Context;
use crate::context::pending::Waiting;
use crate::shard::{Subscription, SubscriptionId};
use crate::values::next_hop::NextHop;
use crate::values::{LeaderView, LinkId, Silence};

#[derive(Debug, Default)]
pub(crate) struct Ownership {
    /// The dispatchers that this node reaches and their connections.
    reached: BTreeMap<SocketAddr, LinkId>,
    reached_since: Instant,
    is_proposed: bool,
    /// The live managers by rank, as the leader last determined them.
    present: BTreeMap<NodeId, Manager>,
    /// When the next pass over the subscriptions starts or continues; `None` if this node does not lead.
    next: Option<Instant>,
    /// The last subscription checked in this pass.
    after: Option<SubscriptionId>,
    /// Whether this pass skipped subscriptions because a NOTIFY may be pending, and how many passes in a row did.
    skipped: bool,
    passes: u32,
    /// MoveSubscriptions commands that are pending.
    moving: usize,
    unconfirmed: Vec<SentMove>,
}

/// A MoveSubscriptions command.
#[derive(Debug)]
struct SentMove {
    to: NodeId,
    /// The end of the applied log when it was proposed.
    after: Position,
    at: Instant,
}

/// A manager and the dispatchers that it reaches.
#[derive(Clone, Debug, PartialEq)]
struct Manager {
    node: NodeId,
    reached: BTreeSet<SocketAddr>,
}

/// Delay after a change of the managers, so that all of them have reported the dispatchers that they reach.
const MANAGERS_SETTLE: Duration = Duration::from_millis(700);
/// How long a change of the dispatchers must last before it is committed.
const DISPATCHERS_SETTLE: Duration = Duration::from_millis(300);
/// Subscriptions checked in one step (every 100 ms): a million take 20 s.
const CHECKED_PER_STEP: usize = 5_000;
/// The watches that move to one manager in one step, which takes a quarter of its core. A list counts with its entries, because the new owner
/// authorises and sends each of them, and all lists with one address are neighbours in a pass. Few in unit tests, so that they have several steps.
const MOVED_PER_STEP: usize = if cfg!(test) { 2 } else { 500 };
/// The moves to one manager that may be unconfirmed. These are the steps between two `Delivered` commands of a manager that keeps up.
const MAX_UNCONFIRMED: usize = 10;
/// A move counts as confirmed after this time. A manager of 0.5.0 confirms only when it has sent a NOTIFY, and a drain must still end.
const CONFIRMED_AFTER: Duration = Duration::from_secs(10);
/// Passes that skip subscriptions with a pending NOTIFY. After them such subscriptions are moved too.
const MAX_SKIPPING_PASSES: u32 = 3;
/// Pause before skipped subscriptions are checked again.
const NEXT_PASS: Duration = Duration::from_secs(5);
/// Pause between passes without a change of managers: a dispatcher that lost its connection to a manager for a
/// moment has sent requests to another one.
const IDLE_PAUSE: Duration = Duration::from_secs(30);

impl Ownership {
    /// Sets the connected dispatchers. Returns those with a new connection.
    pub fn set_reached(&mut self, reached: BTreeMap<SocketAddr, LinkId>, now: Instant) -> Vec<SocketAddr> {
        if !self.reached.keys().eq(reached.keys()) {
            self.reached_since = now;
        }
        let before = std::mem::replace(&mut self.reached, reached);
        let new = self.reached.iter().filter(|(address, link)| before.get(address) != Some(link));
        new.map(|(address, _)| *address).collect()
    }

    /// Returns whether a pass over the subscriptions has further steps.
    pub fn is_in_pass(&self) -> bool {
        self.after.is_some()
    }

    pub fn reported(&mut self) {
        self.is_proposed = false;
    }

    pub fn moved(&mut self) {
        self.moving = self.moving.saturating_sub(1);
    }

    /// Resets the state of the leader at a node that does not lead.
    pub fn forget(&mut self) {
        self.next = None;
        self.after = None;
        self.moving = 0;
        self.unconfirmed.clear();
        self.present.clear();
    }

    /// Returns the manager to which a subscription belongs; `None` if no manager is live.
    fn assigned_manager(&self, subscription: &Subscription) -> Option<NodeId> {
        let mut managers = self.present.values();
        let first = managers.next()?;
        // Usually all managers reach the same dispatchers. Then the route of the dialog makes no difference, and is not parsed.
        if managers.all(|other| other.reached == first.reached) {
            return self.first_ranked(subscription, self.present.keys().copied());
        }
        let next_hop = NextHop::of(&subscription.dialog)?.address;
        let reaching = self.present.iter().filter(|(_, manager)| manager.reached.contains(&next_hop));
        self.first_ranked(subscription, reaching.map(|(rank, _)| *rank))
            .or_else(|| self.first_ranked(subscription, self.present.keys().copied()))
    }

    /// Returns the manager that a dispatcher would choose for the dialog among those with these ranks.
    fn first_ranked(
        &self,
        subscription: &Subscription,
        ranks: impl Iterator<Item = NodeId>,
    ) -> Option<NodeId> {
        let rank = rendezvous::first(subscription.dialog.call_id().as_bytes(), ranks)?;
        Some(self.present[&rank].node)
    }

    /// Commits the dispatchers that this node reaches, if they changed.
    pub fn propose_reached(&mut self, cx: &mut Context<'_>) {
        let is_settled = cx.now.monotonic - self.reached_since >= DISPATCHERS_SETTLE;
        if self.is_proposed || !is_settled {
            return;
        }
        let known = cx.shard.node(cx.config.node);
        if known.is_some_and(|known| !known.dispatchers.iter().eq(self.reached.keys())) {
            let dispatchers = self.reached.keys().map(SocketAddr::to_string).collect();
            let node = cx.config.node.0;
            let incarnation = cx.config.incarnation;
            self.is_proposed = true;
            cx.outbox.propose(Waiting::Reach, Kind::Reach(v1::Reach { node, incarnation, dispatchers }));
        }
    }

    /// Runs one step at the leader. `present` are the live managers that may own subscriptions.
    pub fn rebalance(
        &mut self,
        cx: &mut Context<'_>,
        present: &[NodeId],
        LeaderView { term, silences, .. }: LeaderView<'_>,
    ) {
        let manager = |node: &NodeId| {
            let reached = cx.shard.node(*node)?.dispatchers.clone();
            Some((rank_of(cx.config, *node, silences)?, Manager { node: *node, reached }))
        };
        let present: BTreeMap<_, _> = present.iter().filter_map(manager).collect();
        if self.present != present {
            self.present = present;
            self.next = Some(cx.now.monotonic + MANAGERS_SETTLE);
            self.after = None;
            self.passes = 0;
        }
        if self.moving > 0 || self.next.is_none_or(|at| cx.now.monotonic < at) || self.awaits_receiver(cx) {
            return;
        }
        for (to, ids) in self.misplaced(cx) {
            self.moving += 1;
            self.unconfirmed.push(SentMove { to, after: cx.shard.position(), at: cx.now.monotonic });
            let ids = ids.into_iter().map(|id| id.0).collect();
            let moves = v1::MoveSubscriptions { term, to: to.0, ids };
            cx.outbox.propose(Waiting::MoveSubscriptions, Kind::MoveSubscriptions(moves));
        }
        if self.after.is_none() {
            let again = std::mem::take(&mut self.skipped) && self.passes < MAX_SKIPPING_PASSES;
            self.passes = if again { self.passes + 1 } else { 0 };
            self.next = Some(cx.now.monotonic + if again { NEXT_PASS } else { IDLE_PAUSE });
        }
    }

    /// Drops the moves that are confirmed. Returns whether a manager has too many others.
    fn awaits_receiver(&mut self, cx: &Context<'_>) -> bool {
        self.unconfirmed.retain(|sent| {
            let is_behind = cx.shard.node(sent.to).is_some_and(|node| node.delivered_upto <= sent.after);
            is_behind && cx.now.monotonic - sent.at < CONFIRMED_AFTER
        });
        let unconfirmed_by = |node| self.unconfirmed.iter().filter(|sent| sent.to == node).count();
        self.present.values().any(|manager| unconfirmed_by(manager.node) >= MAX_UNCONFIRMED)
    }

    /// Returns the next subscriptions to move, by their new manager. `after` is `None` at the end of a pass.
    fn misplaced(&mut self, cx: &mut Context<'_>) -> BTreeMap<NodeId, Vec<SubscriptionId>> {
        let mut moves = BTreeMap::<_, Vec<_>>::new();
        let mut watches_by_manager = BTreeMap::<_, usize>::new();
        let mut is_full = false;
        let mut after = None;
        let mut skipped = self.skipped;
        for (checked, (id, subscription)) in cx.shard.subscriptions_after(self.after).enumerate() {
            if checked == CHECKED_PER_STEP || is_full {
                self.after = after;
                self.skipped = skipped;
                return moves;
            }
            after = Some(id);
            // An ended subscription stays with a live owner, which sends its last NOTIFY. It does leave a drained owner:
            // otherwise the drain would wait for the last NOTIFY to a phone that is gone.
            let may_move = subscription.is_live()
                || self.present.values().all(|manager| manager.node != subscription.owner);
            let assigned = self
                .assigned_manager(subscription)
                .filter(|assigned| *assigned != subscription.owner && may_move);
            let Some(assigned) = assigned else { continue };
            // Skip a subscription whose NOTIFY may be under way: the new owner would not know whether the watcher has the
            // newest state, and would notify it again. Do not wait for an owner that cannot reach the watcher's dispatcher.
            let due = cx.shard.due_position(subscription);
            let owner = cx.shard.node(subscription.owner);
            let is_reached = owner.is_some_and(|owner| {
                NextHop::of(&subscription.dialog).is_none_or(|hop| owner.dispatchers.contains(&hop.address))
            });
            if is_reached
                && self.passes < MAX_SKIPPING_PASSES
                && owner.is_some_and(|owner| owner.may_be_due(id, due))
            {
                skipped = true;
                continue;
            }
            moves.entry(assigned).or_default().push(id);
            let watches = watches_by_manager.entry(assigned).or_default();
            *watches += subscription.dialog.watches().len().max(1);
            is_full = *watches >= MOVED_PER_STEP;
        }
        self.after = None;
        self.skipped = skipped;
        moves
    }
}

/// Returns the id by which dispatchers rank a manager; `None` if the manager is unknown.
pub(crate) fn rank_of(config: &AgentConfig, node: NodeId, silences: &[Silence]) -> Option<NodeId> {
    match silences.iter().find(|of| of.node == node) {
        Some(of) => Some(of.rank),
        None => (node == config.node).then_some(config.rank),
    }
}

#[cfg(test)]
mod tests {
    use presence::time::Timestamp;

    use super::*;
    use crate::agent::testing::{self, config, now};
    use crate::values::Now;

    const OTHER: NodeId = NodeId(77);

    #[test]
    fn a_drained_manager_hands_over_a_subscription_whose_last_notify_is_unanswered() {
        let mut manager = leader_of_two();
        assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", "Call-ID: c\r\nExpires: 60\r\n", ""), 200);
        let end = format!("Call-ID: c\r\nTo: {}\r\nExpires: 0\r\n", manager.header("To"));
        assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", &end, ""), 200);

        drain(&mut manager, 0..20_000);

        assert_eq!(manager.with_context(|cx| cx.shard.owners().collect::<Vec<_>>()), [OTHER]);
    }

    #[test]
    fn further_subscriptions_move_when_their_receiver_has_confirmed_the_last_ones_or_after_a_wait() {
        let mut manager = leader_of_two();
        let window = MAX_UNCONFIRMED * MOVED_PER_STEP;
        for _ in 0..4 * window {
            assert_eq!(manager.request("SUBSCRIBE sip:bob@lab.test", "Expires: 600\r\n", ""), 200);
        }
        confirm(&mut manager, config(true).node);

        assert_eq!(drain(&mut manager, 0..5_000), window);
        confirm(&mut manager, OTHER);
        assert_eq!(drain(&mut manager, 5_000..14_000), 2 * window);
        assert_eq!(drain(&mut manager, 14_000..17_000), 3 * window);
    }

    #[test]
    fn a_list_counts_with_its_entries_when_subscriptions_move() {
        let mut manager = leader_of_two();
        let headers = "Expires: 600\r\nRequire: recipient-list-subscribe\r\nSupported: eventlist\r\n\
            Content-Type: application/resource-lists+xml\r\nContent-Disposition: recipient-list\r\n";
        let entries: String =
            (0..MOVED_PER_STEP).map(|key| format!("<entry uri='sip:k{key}@lab.test'/>")).collect();
        let list = format!(
            "<resource-lists xmlns='urn:ietf:params:xml:ns:resource-lists'><list>{entries}</list></resource-lists>"
        );
        for _ in 0..MAX_UNCONFIRMED * MOVED_PER_STEP {
            assert_eq!(manager.request("SUBSCRIBE sip:rls@lab.test", headers, &list), 200);
        }
        confirm(&mut manager, config(true).node);

        assert_eq!(drain(&mut manager, 0..5_000), MAX_UNCONFIRMED);
    }

    fn leader_of_two() -> testing::Manager {
        let mut manager = testing::Manager::start(config(true), None);
        manager.apply(Kind::Boot(v1::Boot { node: OTHER.0, incarnation: 1, ..v1::Boot::default() }));
        manager
    }

    fn confirm(manager: &mut testing::Manager, node: NodeId) {
        let upto = manager.with_context(|cx| cx.shard.position().0);
        manager.apply(Kind::Delivered(v1::Delivered { node: node.0, upto, ..v1::Delivered::default() }));
    }

    /// Lets some milliseconds pass while the leader is drained. Returns how many subscriptions the other manager then owns.
    fn drain(manager: &mut testing::Manager, times: std::ops::Range<u64>) -> usize {
        let drained = config(true).node;
        let silences =
            [Silence { node: OTHER, lease: placement::MemberLease::Renewed, incarnation: 1, rank: OTHER }];
        for millis in times.step_by(100) {
            let now =
                Now { monotonic: Instant(millis), log: Timestamp(millis), lease: Instant(u64::MAX), ..now() };
            manager.agent.handle_timeout(
                now,
                Some(LeaderView { term: 1, silences: &silences, withdrawn: &[drained] }),
            );
            manager.perform();
        }
        manager.with_context(|cx| {
            cx.shard.subscriptions_after(None).filter(|(_, stored)| stored.owner == OTHER).count()
        })
    }
}
