//! Groups that are split during a run. The parent's log decides the entry. Each manager opens the new group some time after its agent
//! of the parent has passed that entry, and routes by what its own agents have applied.

use std::collections::BTreeMap;
use std::rc::Rc;

use placement::{Slot, Split};
use presence_agent::{Inheritance, Now};

use super::group::Group;
use super::group_log::GroupLog;
use super::log::{Chunks, Entry, LEASE, Snapshot};
use super::real_cluster::RealLog;
use super::replica::Place;
use crate::coverage::Seen;
use crate::invariants::Rule;
use crate::names::{group_id, group_number};
use crate::rng::Rng;
use crate::world::World;

#[derive(Default)]
pub struct Splits {
    done: Vec<Done>,
    /// By the manager, its incarnation and the new group.
    inheritances: BTreeMap<(usize, u64, usize), Inheritance>,
}

#[derive(Clone)]
struct Done {
    split: Split,
    first_state: Snapshot,
    time: u64,
}

impl World {
    /// Performs one step of a split, which the topology announces before and records afterwards. Returns whether the split has ended.
    pub fn split(&mut self) -> bool {
        let Some(split) = &self.topology.splitting else {
            let parent = group_id(self.rng.index(self.groups.len()));
            self.topology.splitting =
                self.topology.slots.halve(parent, Slot::of(&catalogue::catalogue_key()));
            return false;
        };
        let child = group_number(split.child);
        let Some(group) = self.groups.get(child) else {
            if self.cluster.is_some() {
                self.request_split(split.clone());
                return false;
            }
            // In the model the split follows the next entry of the parent.
            let parent = group_number(split.parent);
            self.groups[parent].log.model().write_empty_entry(&self.network, self.now);
            return false;
        };
        let opened = group.log.members().filter(|node| self.managers[*node].replicas.contains_key(&child));
        if opened.count() >= group.log.majority() {
            self.topology.splitting = None;
        }
        self.topology.splitting.is_none()
    }

    /// Splits the committed state after an entry, if that is wanted.
    pub fn commit_split(&mut self, parent: usize, entry: &Entry) {
        let is_due =
            |split: &Split| split.parent == group_id(parent) && split.child == group_id(self.groups.len());
        let Some(split) = self.topology.splitting.clone().filter(is_due) else {
            return;
        };
        self.seen.count(Seen::Split);
        self.trace(|| format!("group {parent} is split after {}", entry.index));
        let (committed, chunks) = self.groups[parent].committed.split(&split, entry.index);
        let chunks = Chunks::new(Box::new(move || chunks));
        let first_state =
            Snapshot { index: entry.index, term: 0, stamp: entry.stamp, chunks: Rc::new(chunks) };
        let log = match &self.groups[parent].log {
            GroupLog::Model(log) => {
                GroupLog::Model(log.child(&first_state, self.now, Rng::new(self.rng.next())))
            }
            GroupLog::Real(_) => GroupLog::Real(RealLog::default()),
        };
        self.groups.push(Group::with(log, committed));
        self.topology.follow_split(&split);
        self.invariants.follow_split(&split);
        self.splits.done.push(Done { split, first_state, time: self.now });
    }

    /// Performs the split that follows an entry of the model at one agent, and keeps the state for the new group.
    pub fn apply_split(&mut self, place: Place, index: u64) {
        let Some((child, inheritance)) = self.split_agent(place, index, self.clocks(place)) else { return };
        let key = (place.node, self.managers[place.node].incarnation, child);
        self.splits.inheritances.insert(key, inheritance);
    }

    /// Splits an agent if a split follows this entry. Returns the new group and its state.
    pub fn split_agent(&mut self, place: Place, index: u64, now: Now) -> Option<(usize, Inheritance)> {
        let due = self.splits_of(place.group).find(|done| done.first_state.index == index);
        let Done { split, first_state, .. } = due.cloned()?;
        self.with_router(place.node, |router, now| router.split(&split, now));
        let replica = self.replica(place).expect("the replica has just applied the entry");
        let inheritance = replica.agent.split(&split, now);
        let chunks: Vec<_> = inheritance.snapshot().chunks().collect();
        self.drive(place, now);
        if chunks != **first_state.chunks {
            self.violated(
                Rule::ReplicasAgree,
                format!("{place:?} makes another state of group {}", split.child),
            );
        }
        Some((group_number(split.child), inheritance))
    }

    /// Returns the state that this start of a manager has split off for a group, unless the replica has a later snapshot.
    pub fn take_inheritance(&mut self, place: Place, snapshot: &Snapshot) -> Option<Inheritance> {
        let key = (place.node, self.managers[place.node].incarnation, place.group);
        let is_first = |done: &Done| {
            done.split.child == group_id(place.group) && done.first_state.index == snapshot.index
        };
        self.splits.inheritances.remove(&key).filter(|_| self.splits.done.iter().any(is_first))
    }

    /// Returns when the lease of an agent ends at the latest, because the agent has not performed a split of its group.
    pub fn lease_cap(&self, place: Place) -> u64 {
        let applied = self.groups[place.group].log.applied(place.node);
        let ahead = self.splits_of(place.group).find(|done| applied < done.first_state.index);
        ahead.map_or(u64::MAX, |done| done.time + LEASE)
    }

    fn splits_of(&self, parent: usize) -> impl Iterator<Item = &Done> {
        self.splits.done.iter().filter(move |done| done.split.parent == group_id(parent))
    }
}
