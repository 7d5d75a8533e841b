//! A subscription has one owner per epoch. Another node takes it over within two seconds after its owner became unreachable,
//! once there is a leader with a majority. Slow links of the leader add their delay.

use std::collections::{BTreeMap, BTreeSet};

use placement::{NodeId, rendezvous};
use presence_agent::shard::{Shard, Subscription};

use super::{Check, History, Rule};
use crate::names;
use crate::names::MAX_NODES;
use crate::network::Slowness;

#[derive(Clone, Default)]
pub struct Owners {
    by_epoch: BTreeMap<(String, u32), NodeId>,
    /// Since when the leader cannot reach each node.
    silent_since: BTreeMap<usize, u64>,
    /// Since when each of these nodes has owned subscriptions. A request that it received earlier may be committed late.
    owning_since: BTreeMap<usize, u64>,
}

/// The leader of a group.
pub struct Leader {
    pub node: usize,
    /// Since when the node has had a majority.
    pub since: u64,
    pub slowness: Slowness,
}

const TAKEN_OVER_WITHIN: u64 = 2_000;
/// The round trips that a takeover may wait for, one after another: the first entry of the term, the Boot of the leader, its
/// catalogue, an earlier takeover, and the takeover itself.
const MAX_ROUND_TRIPS: u64 = 5;

impl Owners {
    pub fn committed(&mut self, index: u64, history: &History) -> Check {
        if let Some(end) = history.ends.iter().find(|end| end.stale && end.ended) {
            return Rule::OneOwner
                .broken("a former owner ended a subscription", format!("{end:?} at {index}"));
        }
        for (id, ownership) in history.new_ownerships(index) {
            let owner = *self.by_epoch.entry((id.clone(), ownership.epoch)).or_insert(ownership.owner);
            if owner != ownership.owner {
                let detail =
                    format!("{id} in epoch {} at {index}: {owner} and {}", ownership.epoch, ownership.owner);
                return Rule::OneOwner.broken("two owners in one epoch", detail);
            }
        }
        Ok(())
    }

    /// Checks the owners against the nodes that the leader reaches.
    pub fn watched(
        &mut self,
        leader: Option<Leader>,
        is_reachable: impl Fn(usize, usize) -> bool,
        history: &History,
        now: u64,
    ) -> Check {
        let Some(Leader { node: leader, since, slowness }) = leader else {
            self.silent_since.clear();
            self.owning_since.clear();
            return Ok(());
        };
        for node in 0..MAX_NODES {
            if node == leader || is_reachable(leader, node) {
                self.silent_since.remove(&node);
                self.owning_since.remove(&node);
                continue;
            }
            let silent = *self.silent_since.entry(node).or_insert(now);
            let owner = names::node_id(node);
            let owned = history.shard().subscriptions().find(|(_, subscription)| subscription.owner == owner);
            let Some((id, _)) = owned else {
                self.owning_since.remove(&node);
                continue;
            };
            let owning = *self.owning_since.entry(node).or_insert(now);
            let start = silent.max(since).max(owning);
            let delay = (MAX_ROUND_TRIPS * slowness.round_trip).min(slowness.until.saturating_sub(start));
            if now - start > TAKEN_OVER_WITHIN + delay {
                let detail =
                    format!("{id} is still owned by {owner}, silent since {silent}, leader since {since}");
                return Rule::Recovery.broken("a subscription was not taken over", detail);
            }
        }
        Ok(())
    }
}

/// Checks that each subscription whose watcher last sent a SUBSCRIBE at or before log index `upto` is with the manager to
/// which dispatchers send its refreshes. A later SUBSCRIBE may have come through a dispatcher with an outdated list.
pub fn are_spread(shard: &Shard, upto: u64, eligible_owners: &BTreeSet<usize>) -> Check {
    let is_meant =
        |subscription: &Subscription| subscription.ended.is_none() && subscription.asked_at.entry() <= upto;
    let ranks: BTreeMap<_, _> =
        eligible_owners.iter().map(|node| (names::rank(*node), names::node_id(*node))).collect();
    for (id, subscription) in shard.subscriptions().filter(|(_, subscription)| is_meant(subscription)) {
        let ranked = rendezvous::order(subscription.dialog.call_id().as_bytes(), ranks.keys().copied());
        if subscription.owner != ranks[&ranked[0]] {
            let detail = format!("{id} is owned by {}, not by {}", subscription.owner, ranks[&ranked[0]]);
            return Rule::Recovery.broken("a subscription is not with its preferred manager", detail);
        }
    }
    Ok(())
}
