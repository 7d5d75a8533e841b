//! The topology, and what an operator changes in it: the level, the groups, their replicas and the members, one at a time. The simulation of
//! `cluster` covers the majority during such changes; this one covers their effect on phones and programs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use placement::topology::{GroupReplicas, Member, Withdrawal};
use placement::{GroupId, PresentityKey, Slot, SlotTable, Split, Topology};
use presence_agent::shard::Level;

use super::replica::Place;
use crate::coverage::Seen;
use crate::names::{CLUSTER, COPIES, MANAGERS, group_id, group_number, node_id, node_number};
use crate::rng::Rng;
use crate::shape::Shape;
use crate::world::World;

/// The topology with the changes in progress, of which the nodes see only `published`.
pub struct TopologyState {
    pub level: u32,
    /// After the splits that the logs have committed.
    pub slots: SlotTable,
    pub splitting: Option<Split>,
    /// What managers and dispatchers read.
    pub published: Arc<Topology>,
    /// Every member holds the other groups.
    placed: BTreeMap<GroupId, GroupReplicas>,
    /// The replicas that have moved away. None returns, because the model of the log would repeat its tickets.
    removed: Vec<Place>,
    pub members: BTreeSet<usize>,
    /// The members that are drained or leave.
    pub withdrawn: BTreeSet<usize>,
    /// Whether leaders can read the incarnation of each member here.
    pub has_incarnations: bool,
    /// The changes that are not completed.
    pub changes: VecDeque<Change>,
    /// When the leaving member or replica loses its vote.
    leaves_at: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
pub enum Change {
    Join(usize),
    Leave(usize),
    Drain(usize),
    Split,
    /// This replica goes to another manager.
    Move(Place),
}

/// A leader changes no voter before it has led for this time, in ms.
const STEADY: u64 = 500;

impl TopologyState {
    pub fn new(shape: Shape, rng: &mut Rng) -> TopologyState {
        let mut topology = TopologyState {
            splitting: None,
            published: Arc::default(),
            placed: BTreeMap::new(),
            removed: Vec::new(),
            level: shape.level,
            slots: SlotTable::round_robin(shape.groups as u32),
            members: (0..shape.founders()).collect(),
            withdrawn: BTreeSet::new(),
            has_incarnations: rng.percent(75),
            changes: VecDeque::new(),
            leaves_at: None,
        };
        let of_catalogue = topology.group_of(&catalogue::catalogue_key());
        for group in (0..shape.groups).filter(|group| shape.is_placed && *group != of_catalogue) {
            let first = rng.index(shape.founders());
            let voters = (first..first + COPIES).map(|node| node_id(node % shape.founders())).collect();
            topology.placed.insert(group_id(group), GroupReplicas { voters, ..GroupReplicas::default() });
        }
        topology.publish();
        topology
    }

    pub fn replicas_of(&self, group: usize) -> BTreeSet<usize> {
        match self.placed.get(&group_id(group)) {
            Some(replicas) => replicas.voters.iter().copied().map(node_number).collect(),
            None => self.members.clone(),
        }
    }

    pub fn follow_split(&mut self, split: &Split) {
        self.slots = self.slots.with_moved(split.moves());
        if let Some(replicas) = self.placed.get(&split.parent).cloned() {
            self.placed.insert(split.child, replicas);
        }
    }

    pub fn group_of(&self, key: &PresentityKey) -> usize {
        group_number(self.slots.group_of(Slot::of(key)))
    }

    fn publish(&mut self) {
        let member =
            |node: &usize| (node_id(*node), Member { name: MANAGERS[*node].into(), ..Member::default() });
        let slots = if self.splitting.is_some() { &self.published.slots } else { &self.slots };
        let next = Topology {
            level: self.level,
            splitting: self.splitting.clone(),
            replicas: self.placed.clone(),
            withdrawn: self.withdrawn.iter().map(|node| (node_id(*node), Withdrawal::Drained)).collect(),
            ..Topology::initial(CLUSTER, slots.clone(), self.members.iter().map(member).collect())
        };
        if next != *self.published {
            self.published = Arc::new(next);
        }
    }
}

impl World {
    pub fn plan_topology(&mut self) {
        if self.shape.level < Level::HIGHEST.recorded() {
            let time = self.rng.between(self.faults.start, self.faults.end + 4_000);
            self.at(time, World::upgrade);
        }
        if self.shape.splits_groups {
            for _ in 0..self.rng.between(1, 3) {
                let time = self.rng.between(self.faults.start, self.faults.end + 4_000);
                self.at(time, |world| world.topology.changes.push_back(Change::Split));
            }
        }
        if self.shape.is_placed {
            for _ in 0..self.rng.between(0, 3) {
                let time = self.any_time_of_faults();
                self.at(time, World::request_move);
            }
        }
        if self.shape.changes_members {
            for _ in 0..self.rng.between(1, 6) {
                let time = self.any_time_of_faults();
                let change = self.draw_change();
                self.at(time, move |world| world.topology.changes.push_back(change));
            }
            self.at(self.faults.end, |world| {
                world.topology.withdrawn.clear();
                world.topology.publish();
            });
        }
    }

    pub fn any_member(&mut self) -> usize {
        self.pick(&Vec::from_iter(self.topology.members.iter().copied()))
    }

    /// Performs one step of the oldest change.
    pub fn change_topology(&mut self) {
        let Some(change) = self.topology.changes.front().copied() else { return };
        let is_completed = match change {
            Change::Join(node) => self.join(node),
            Change::Leave(node) => self.leave(node),
            Change::Drain(node) => self.drain(node),
            Change::Split => self.split(),
            Change::Move(place) => self.move_replica(place),
        };
        self.topology.publish();
        if is_completed {
            self.trace(|| format!("{change:?} is completed"));
            self.topology.changes.pop_front();
        }
    }

    fn upgrade(&mut self) {
        self.trace(|| "the upgrade is finished".into());
        self.seen.count(Seen::Upgraded);
        self.topology.level = Level::HIGHEST.recorded();
        self.topology.publish();
    }

    fn request_move(&mut self) {
        let group = group_number(self.pick(&Vec::from_iter(self.topology.placed.keys().copied())));
        let node = self.pick(&Vec::from_iter(self.topology.replicas_of(group)));
        self.topology.changes.push_back(Change::Move(Place { node, group }));
    }

    fn draw_change(&mut self) -> Change {
        let founders = self.shape.founders();
        let nodes = self.shape.nodes();
        match self.rng.between(0, 99) {
            0..45 => Change::Join(founders + self.rng.index(nodes - founders)),
            45..80 => Change::Leave(self.rng.index(nodes)),
            _ => Change::Drain(self.rng.index(nodes)),
        }
    }

    /// A node joins once, because a node that returns after its removal has a new id.
    fn join(&mut self, node: usize) -> bool {
        if self.managers[node].incarnation == 0 {
            self.seen.count(Seen::Joined);
            self.topology.members.insert(node);
            self.topology.publish();
            for (number, group) in self.groups.iter_mut().enumerate() {
                if self.topology.replicas_of(number).contains(&node) {
                    group.log.model().join(node, self.now);
                }
            }
            self.start(node);
        }
        (0..self.groups.len()).all(|group| self.promote(Place { node, group }))
    }

    fn drain(&mut self, node: usize) -> bool {
        if self.topology.members.contains(&node) && self.topology.members.len() > 1 {
            self.seen.count(Seen::Drained);
            self.topology.withdrawn = [node].into();
        }
        true
    }

    fn leave(&mut self, node: usize) -> bool {
        let TopologyState { members, withdrawn, placed, .. } = &mut self.topology;
        // As in the cluster, a member that is not drained must stay.
        let is_last = members.difference(withdrawn).all(|other| *other == node);
        if !members.contains(&node) || is_last {
            return true;
        }
        withdrawn.insert(node);
        if let Some((&group, _)) = placed.iter().find(|(_, replicas)| replicas.contains(node_id(node))) {
            let place = Place { node, group: group_number(group) };
            // A member whose replica can go nowhere stays, drained.
            return self.move_replica(place) && self.topology.placed[&group].contains(node_id(node));
        }
        if !self.has_handed_over()
            || !(0..self.groups.len()).all(|group| self.remove_voter(Place { node, group }))
        {
            return false;
        }
        self.seen.count(Seen::Left);
        self.topology.members.remove(&node);
        self.topology.withdrawn.remove(&node);
        self.topology.leaves_at = None;
        // The removed node learns of its removal after a while.
        let delay = self.rng.between(0, 3_000);
        self.after(delay, move |world| world.kill(node));
        true
    }

    /// Performs one step of a move. Returns whether the move has ended or is impossible.
    fn move_replica(&mut self, from: Place) -> bool {
        let id = group_id(from.group);
        if !self.topology.placed[&id].is_moving() {
            return !self.begin_move(from);
        }
        let has_voters = self
            .topology
            .replicas_of(from.group)
            .into_iter()
            .all(|node| self.promote(Place { node, ..from }));
        if !has_voters || !self.has_handed_over() || !self.remove_voter(from) {
            return false;
        }
        self.seen.count(Seen::ReplicaMoved);
        let voters = self.topology.placed[&id].voters.clone();
        self.topology.placed.insert(id, GroupReplicas { voters, ..GroupReplicas::default() });
        self.topology.removed.push(from);
        self.topology.leaves_at = None;
        true
    }

    /// Returns whether a manager can take the replica.
    fn begin_move(&mut self, from: Place) -> bool {
        let mut replicas = self.topology.replicas_of(from.group);
        let TopologyState { members, placed, removed, .. } = &mut self.topology;
        let free =
            members.difference(&replicas).copied().find(|&node| !removed.contains(&Place { node, ..from }));
        let Some(to) = free.filter(|_| replicas.contains(&from.node)) else { return false };
        replicas.remove(&from.node);
        replicas.insert(to);
        let voters = replicas.into_iter().map(node_id).collect();
        placed.insert(
            group_id(from.group),
            GroupReplicas { voters, former: [node_id(from.node)].into(), moving_since: self.now },
        );
        self.groups[from.group].log.model().join(to, self.now);
        self.trace(|| format!("{from:?} moves to node {to}"));
        true
    }

    /// Returns whether the time has passed in which a leaving member or replica gives away its subscriptions.
    fn has_handed_over(&mut self) -> bool {
        *self.topology.leaves_at.get_or_insert(self.now + self.rng.between(0, 2_000)) <= self.now
    }

    /// Tries to make a learner a voter. Returns whether the replica is no learner afterwards.
    fn promote(&mut self, Place { node, group }: Place) -> bool {
        let leader = self.steady_leader(group);
        let log = self.groups[group].log.model();
        !log.is_learner(node) || leader.is_some_and(|leader| log.promote(leader, node, self.now))
    }

    /// Tries to remove a voter. Returns whether the replica is outside its group afterwards.
    fn remove_voter(&mut self, Place { node, group }: Place) -> bool {
        let leader = self.steady_leader(group);
        let log = self.groups[group].log.model();
        if leader == Some(node) {
            log.transfer_leadership(node);
            return false;
        }
        !log.is_member(node) || leader.is_some_and(|leader| log.remove_voter(leader, node, self.now))
    }

    fn steady_leader(&self, group: usize) -> Option<usize> {
        let (leader, since) = self.groups[group].log.established(&self.network)?;
        (self.now >= since + STEADY).then_some(leader)
    }
}
