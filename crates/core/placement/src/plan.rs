//! Plans the next split or move, so that each group has its copies and all members carry about the same.
//!
//! The load of a group is its number of slots, because the hash spreads users evenly. Unlike a measured load it does not change with the hour,
//! and each move lowers the differences between the members, so no group swings back and forth.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::topology::{GroupReplicas, TopologyChange};
use crate::{GroupId, NodeId, Slot, Split, Topology};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Split(Split),
    /// The first voter should lead. Without voters every member holds the group.
    Place(GroupId, Vec<NodeId>),
}

pub struct Planner<'a> {
    pub topology: &'a Topology,
    /// The slot that every member needs. It gets a group of its own.
    pub common: Slot,
    /// The slots that leave its group at a time.
    pub piece: usize,
    /// The members that do not answer.
    pub silent: &'a BTreeSet<NodeId>,
    /// Those of them whose copies are to be rebuilt elsewhere.
    pub away: &'a BTreeSet<NodeId>,
}

/// Three copies of six groups spread evenly over six and over nine members, the usual numbers for three zones.
pub const PIECE: usize = Slot::COUNT.div_ceil(6) as usize;
/// [`Planner::steps_left`] counts no further.
const MAX_COUNTED: usize = 200;
/// The busiest member may carry this much of the average, in percent, before a group is halved.
const TOLERATED: usize = 120;

type Loads = BTreeMap<NodeId, usize>;

impl Planner<'_> {
    /// Returns `None` if all is in place, or while a step is in progress. A move that waits for a silent member delays no other.
    pub fn next_step(&self) -> Option<Step> {
        let progresses = |replicas: &GroupReplicas| replicas.is_moving() && self.all_answer(replicas);
        if self.topology.replicas.values().any(progresses) {
            return None;
        }
        let repair = self.groups().find_map(|(group, replicas)| self.repair(group, replicas));
        if repair.is_some() || self.topology.splitting.is_some() {
            return repair;
        }
        // Groups are never merged, so a cluster that has shrunk to its copies again splits no further.
        let exceeds_copies = self.topology.staying().len() > self.topology.copies;
        match self.topology.replicas.get(&self.common_group()).filter(|_| exceeds_copies) {
            Some(replicas) => self.isolate_common().filter(|_| !replicas.is_moving()),
            None => self.best_move().or_else(|| self.halve()).or_else(|| self.better_leader()),
        }
    }

    /// Returns the number of splits and moves that will follow those in progress, if the members stay as they are.
    pub fn steps_left(&self) -> usize {
        let mut topology = self.topology.clone();
        let mut count = 0;
        while count < MAX_COUNTED {
            let moving = topology.replicas.iter().find(|(_, replicas)| replicas.is_moving());
            let change = match (&topology.splitting, moving) {
                (Some(split), _) => TopologyChange::SplitEnded(split.child),
                (_, Some((&group, replicas))) => {
                    TopologyChange::MoveSettled { group, moving_since: replicas.moving_since }
                }
                _ => match (Planner { topology: &topology, ..*self }).next_step() {
                    Some(Step::Split(split)) => {
                        count += 1;
                        TopologyChange::SplitBegun(split)
                    }
                    Some(Step::Place(group, voters)) => {
                        // Another leader is no move.
                        let before = BTreeSet::from_iter(&topology.replicas[&group].voters);
                        count += usize::from(before != BTreeSet::from_iter(&voters));
                        TopologyChange::GroupPlaced { version: topology.version, group, voters }
                    }
                    None => break,
                },
            };
            if topology.apply(topology.version + 1, change).is_err() {
                break;
            }
        }
        count
    }

    /// Replaces voters that leave or are away, and corrects the number of copies.
    fn repair(&self, group: GroupId, replicas: &GroupReplicas) -> Option<Step> {
        let answering =
            replicas.voters.iter().chain(&replicas.former).filter(|node| !self.silent.contains(node));
        let is_splitting = self.topology.splitting.as_ref().is_some_and(|split| split.parent == group);
        // Without a majority nothing can move, and the silent members have the data.
        if is_splitting || 2 * answering.count() <= replicas.voters.len() {
            return None;
        }
        let loads = self.loads();
        let copies = self.topology.copies;
        let stays = |node: &NodeId| !self.topology.is_leaving(*node) && !self.away.contains(node);
        let (mut voters, gone): (Vec<_>, Vec<_>) = replicas.voters.iter().copied().partition(stays);
        let crowding = |node: NodeId, voters: &[NodeId]| (self.neighbours(node, voters), loads[&node]);
        // Every member is about to hold the common group.
        while voters.len() > copies && group != self.common_group() {
            let worst = voters
                .iter()
                .copied()
                .max_by_key(|node| (self.silent.contains(node), crowding(*node, &voters)))?;
            voters.retain(|node| *node != worst);
        }
        while voters.len() < copies
            && let Some(best) = self.takers(&voters).min_by_key(|node| crowding(*node, &voters))
        {
            voters.push(best);
        }
        // A voter without a successor stays, unless the cluster becomes smaller than the copies.
        let missing = copies.min(self.topology.staying().len()).saturating_sub(voters.len());
        voters.extend(gone.into_iter().take(missing));
        let is_new = voters.len() != replicas.voters.len()
            || voters.iter().any(|node| !replicas.voters.contains(node));
        is_new.then_some(Step::Place(group, voters))
    }

    /// Moves all other slots out of the common group, in pieces, and then gives it to every member.
    fn isolate_common(&self) -> Option<Step> {
        let parent = self.common_group();
        let table = &self.topology.slots;
        if self.topology.members.keys().any(|node| self.topology.is_leaving(*node)) {
            return None;
        }
        let slots = table.slots_of(parent).filter(|slot| *slot != self.common).take(self.piece).collect();
        let split = Split { parent, child: table.next_group(), slots };
        Some(match self.topology.check_split(&split) {
            Ok(()) => Step::Split(split),
            Err(_) => Step::Place(parent, Vec::new()),
        })
    }

    /// Returns the move that brings a group into more zones, or else lowers a difference of load the most.
    fn best_move(&self) -> Option<Step> {
        let (loads, mut best) = (self.loads(), None);
        for (group, replicas) in self.movable() {
            let size = self.size(group);
            for (place, from) in replicas.voters.iter().enumerate() {
                let rest: Vec<_> = replicas.voters.iter().copied().filter(|node| node != from).collect();
                for to in self.takers(&replicas.voters) {
                    let zones = self.neighbours(*from, &rest).cmp(&self.neighbours(to, &rest));
                    let is_better = zones.is_gt() || zones.is_eq() && is_worth(size, loads[from], loads[&to]);
                    let gain = (zones, Reverse(loads[&to]), loads[from]);
                    if is_better && best.as_ref().is_none_or(|(known, _)| gain > *known) {
                        let mut voters = replicas.voters.clone();
                        voters[place] = to;
                        best = Some((gain, Step::Place(group, voters)));
                    }
                }
            }
        }
        best.map(|(_, step)| step)
    }

    /// Halves the largest group of the busiest member if the groups are too coarse. No split helps against uneven zones.
    fn halve(&self) -> Option<Step> {
        if !self.silent.is_empty() || !self.topology.withdrawn.is_empty() {
            return None;
        }
        let loads = self.loads();
        let (busiest, load) = loads.iter().max_by_key(|(_, load)| **load)?;
        let average = loads.values().sum::<usize>() / loads.len();
        let of_busiest = self.movable().filter(|(_, replicas)| replicas.voters.contains(busiest));
        let (group, _) = of_busiest.max_by_key(|(group, _)| self.size(*group))?;
        let is_coarse = 100 * load > TOLERATED * average && load - average <= self.size(group);
        let split = self.topology.slots.halve(group, self.common).filter(|_| is_coarse)?;
        self.topology.check_split(&split).is_ok().then_some(Step::Split(split))
    }

    fn better_leader(&self) -> Option<Step> {
        let led = self.loads_by(|replicas| &replicas.voters[..1]);
        self.movable().find_map(|(group, replicas)| {
            let mut voters = replicas.voters.clone();
            let least = (0..voters.len()).min_by_key(|place| led[&voters[*place]])?;
            let is_better = is_worth(self.size(group), led[&voters[0]], led[&voters[least]]);
            voters.swap(0, least);
            is_better.then_some(Step::Place(group, voters))
        })
    }

    fn groups(&self) -> impl Iterator<Item = (GroupId, &GroupReplicas)> {
        self.topology.replicas.iter().map(|(group, replicas)| (*group, replicas))
    }

    fn movable(&self) -> impl Iterator<Item = (GroupId, &GroupReplicas)> {
        self.groups().filter(|(_, replicas)| !replicas.is_moving() && self.all_answer(replicas))
    }

    fn all_answer(&self, replicas: &GroupReplicas) -> bool {
        replicas.voters.iter().all(|node| !self.silent.contains(node))
    }

    /// Returns the members that can take a copy of a group with these voters.
    fn takers(&self, voters: &[NodeId]) -> impl Iterator<Item = NodeId> {
        let is_free =
            |node: &NodeId| !self.silent.contains(node) && !self.topology.withdrawn.contains_key(node);
        self.topology.active().filter(is_free).filter(move |node| !voters.contains(node))
    }

    /// Returns how many other voters are in the zone of this member.
    fn neighbours(&self, node: NodeId, voters: &[NodeId]) -> usize {
        let zone = |node: &NodeId| {
            self.topology.members.get(node).map(|member| &member.zone).filter(|zone| !zone.is_empty())
        };
        voters
            .iter()
            .filter(|other| **other != node && zone(&node).is_some() && zone(other) == zone(&node))
            .count()
    }

    fn common_group(&self) -> GroupId {
        self.topology.slots.group_of(self.common)
    }

    fn size(&self, group: GroupId) -> usize {
        self.topology.slots.slots_of(group).count()
    }

    fn loads(&self) -> Loads {
        self.loads_by(|replicas| &replicas.voters)
    }

    fn loads_by(&self, carriers: impl Fn(&GroupReplicas) -> &[NodeId]) -> Loads {
        let mut loads: Loads = self.topology.active().map(|node| (node, 0)).collect();
        for (group, replicas) in self.groups() {
            let size = self.size(group);
            carriers(replicas).iter().for_each(|node| *loads.entry(*node).or_default() += size);
        }
        loads
    }
}

/// Returns whether moving this many slots leaves the taker clearly below what the giver has now.
fn is_worth(size: usize, giver: usize, taker: usize) -> bool {
    taker + size + size / 4 < giver
}

#[cfg(test)]
mod tests;
