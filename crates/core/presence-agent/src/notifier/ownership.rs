//! Assigns subscriptions to managers, so that the manager that gets a watcher's refreshes also notifies it.
//!
//! Dispatchers send the requests of a dialog to the manager that rendezvous hashing of the Call-ID ranks first
//! among the live managers that are not drained. A manager that cannot reach the watcher's dispatcher is skipped if
//! another one can. The leader checks all subscriptions after a manager or dispatcher was added or lost, and
//! periodically, and moves those that belong to another manager. Watchers only see a gap in the CSeqs.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use placement::{NodeId, rendezvous};
use proto::v1;
use proto::v1::command::Kind;
use sip::Instant;

use crate::agent::pending::Waiting;
use crate::agent::{Agent, Leading, LinkId, Now, Silence};
use crate::notifier::next_hop::NextHop;
use crate::shard::{Level, Subscription, SubscriptionId};

#[derive(Debug, Default)]
pub(crate) struct Ownership {
    /// The dispatchers that this node reaches and their connections.
    pub reached: BTreeMap<SocketAddr, LinkId>,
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
/// Subscriptions moved in one step.
const MOVED_PER_STEP: usize = 1_000;
/// Passes that skip subscriptions with a pending NOTIFY. After them such subscriptions are moved too.
const PASSES: u32 = 3;
/// Pause before skipped subscriptions are checked again.
const NEXT_PASS: Duration = Duration::from_secs(5);
/// Pause between passes without a change of managers: a dispatcher that lost its connection to a manager for a
/// moment has sent requests to another one.
const IDLE: Duration = Duration::from_secs(30);

impl Ownership {
    pub fn set_reached(&mut self, reached: BTreeMap<SocketAddr, LinkId>, now: Instant) {
        if !self.reached.keys().eq(reached.keys()) {
            self.reached_since = now;
        }
        self.reached = reached;
    }

    pub fn reported(&mut self) {
        self.is_proposed = false;
    }

    pub fn moved(&mut self) {
        self.moving = self.moving.saturating_sub(1);
    }

    /// Resets the state of the leader at a node that does not lead.
    pub fn forget(&mut self) {
        (self.next, self.after, self.moving) = (None, None, 0);
        self.present.clear();
    }

    /// Returns the manager to which a subscription belongs; `None` if no manager is live.
    fn assigned_manager(&self, held: &Subscription) -> Option<NodeId> {
        let best = |ranks: &mut dyn Iterator<Item = NodeId>| {
            let ranked = rendezvous::order(held.dialog.call_id().as_bytes(), ranks);
            ranked.first().map(|rank| self.present[rank].node)
        };
        let mut managers = self.present.values();
        let first = managers.next()?;
        // Usually all managers reach all dispatchers.
        if managers.all(|other| other.reached == first.reached) {
            return best(&mut self.present.keys().copied());
        }
        let next_hop = NextHop::of(&held.dialog)?.address;
        let reaching = self.present.iter().filter(|(_, manager)| manager.reached.contains(&next_hop));
        best(&mut reaching.map(|(rank, _)| *rank)).or_else(|| best(&mut self.present.keys().copied()))
    }
}

impl Agent {
    /// Commits the dispatchers that this node reaches, if they changed.
    pub(crate) fn propose_reached(&mut self, now: Now) {
        let ownership = &self.ownership;
        let is_settled = now.monotonic - ownership.reached_since >= DISPATCHERS_SETTLE;
        if !self.booted || ownership.is_proposed || !is_settled || self.shard.level() < Level::SECOND {
            return;
        }
        let known = self.shard.node(self.config.node);
        if known.is_some_and(|known| !known.dispatchers.iter().eq(ownership.reached.keys())) {
            let dispatchers = ownership.reached.keys().map(SocketAddr::to_string).collect();
            let (node, incarnation) = (self.config.node.0, self.config.incarnation);
            self.ownership.is_proposed = true;
            self.propose(Waiting::Reach, Kind::Reach(v1::Reach { node, incarnation, dispatchers }));
        }
    }

    /// Returns the id by which dispatchers rank a manager; `None` if the manager is unknown.
    pub(crate) fn rank_of(&self, node: NodeId, silences: &[Silence]) -> Option<NodeId> {
        match silences.iter().find(|of| of.node == node) {
            Some(of) => Some(of.rank),
            None => (node == self.config.node).then_some(self.config.rank),
        }
    }

    /// Runs one step at the leader. `present` are the live managers that may own subscriptions.
    pub(crate) fn rebalance(
        &mut self,
        present: &[NodeId],
        Leading { term, silences, .. }: Leading<'_>,
        now: Now,
    ) {
        if self.shard.level() < Level::SECOND {
            return;
        }
        let manager = |node: &NodeId| {
            let reached = self.shard.node(*node)?.dispatchers.clone();
            Some((self.rank_of(*node, silences)?, Manager { node: *node, reached }))
        };
        let present: BTreeMap<_, _> = present.iter().filter_map(manager).collect();
        if self.ownership.present != present {
            self.ownership.present = present;
            self.ownership.next = Some(now.monotonic + MANAGERS_SETTLE);
            (self.ownership.after, self.ownership.passes) = (None, 0);
        }
        if self.ownership.moving > 0 || self.ownership.next.is_none_or(|at| now.monotonic < at) {
            return;
        }
        for (to, ids) in self.misplaced() {
            self.ownership.moving += 1;
            let ids = ids.into_iter().map(|id| id.0).collect();
            let moves = v1::MoveSubscriptions { term, to: to.0, ids };
            self.propose(Waiting::MoveSubscriptions, Kind::MoveSubscriptions(moves));
        }
        if self.ownership.after.is_none() {
            let again = std::mem::take(&mut self.ownership.skipped) && self.ownership.passes < PASSES;
            self.ownership.passes = if again { self.ownership.passes + 1 } else { 0 };
            self.ownership.next = Some(now.monotonic + if again { NEXT_PASS } else { IDLE });
        }
    }

    /// Returns the next subscriptions to move, by their new manager. `after` is `None` at the end of a pass.
    fn misplaced(&mut self) -> BTreeMap<NodeId, Vec<SubscriptionId>> {
        let ownership = &self.ownership;
        let (mut moves, mut found, mut after, mut skipped) = (BTreeMap::new(), 0, None, ownership.skipped);
        for (checked, (id, held, presentity)) in self.shard.subscriptions_after(ownership.after).enumerate() {
            if checked == CHECKED_PER_STEP || found == MOVED_PER_STEP {
                (self.ownership.after, self.ownership.skipped) = (after, skipped);
                return moves;
            }
            after = Some(id);
            let home =
                ownership.assigned_manager(held).filter(|home| *home != held.owner && held.ended.is_none());
            let Some(home) = home else { continue };
            // The new owner would not know whether the watcher has the newest state, and would notify it again.
            let due = self.shard.due_position_with(held, presentity);
            let owner = self.shard.node(held.owner);
            let is_reached = owner.is_some_and(|owner| {
                NextHop::of(&held.dialog).is_none_or(|hop| owner.dispatchers.contains(&hop.address))
            });
            if is_reached && ownership.passes < PASSES && owner.is_some_and(|owner| owner.may_be_due(id, due))
            {
                skipped = true;
                continue;
            }
            moves.entry(home).or_insert_with(Vec::new).push(id);
            found += 1;
        }
        (self.ownership.after, self.ownership.skipped) = (None, skipped);
        moves
    }
}
