//! Groups that are split during a run. The parent's log decides the entry; each node opens the new group some time after its agent of the
//! parent has passed that entry, and routes by what its own agents have applied.

use std::rc::Rc;

use placement::{Slot, Split};
use presence_agent::driver::Input;

use crate::agent::{Call, Committed, Replica, group_id};
use crate::coverage::Seen;
use crate::invariants::Rule;
use crate::log::{Entry, LEASE, Snapshot};
use crate::managers::{Driver, Group, Place, Work};
use crate::names::NODES;
use crate::rng::Rng;
use crate::world::{Event, FAULTS, World};

#[derive(Default)]
pub struct Splits {
    /// The split that follows the next entry of its parent.
    wanted: Option<Split>,
    /// Each with the first state of its new group.
    done: Vec<(Split, Snapshot)>,
    /// The parent, the entry and the time of each.
    times: Vec<(usize, u64, u64)>,
}

impl World {
    pub fn plan_splits(&mut self) {
        for _ in 0..self.rng.between(1, 3) {
            let at = self.rng.between(FAULTS.start, FAULTS.end + 5_000);
            self.after(at, Event::Split);
        }
    }

    pub fn begin_split(&mut self) {
        if self.has_level_3() && self.splits.wanted.is_none() {
            let parent = group_id(self.rng.index(self.groups.len()));
            self.splits.wanted = self.slots.halve(parent, Slot::of(&people::roster_key()));
        }
    }

    /// Splits the committed state after an entry, if that is wanted.
    pub fn commit_split(&mut self, parent: usize, entry: &Entry) {
        let Some(split) = self.splits.wanted.take_if(|split| split.parent == group_id(parent)) else {
            return;
        };
        self.seen.count(Seen::Split);
        self.trace(|| format!("group {parent} is split after {}", entry.index));
        let chunks = self.groups[parent].committed.split(&split, entry.index);
        let committed = Committed::restored(chunks.clone(), entry.index);
        let snapshot = Snapshot { index: entry.index, term: 0, stamp: entry.stamp, chunks: Rc::new(chunks) };
        let log = self.groups[parent].log.child(&snapshot, self.now, Rng::new(self.rng.next()));
        self.groups.push(Group::born(log, committed, entry.index));
        self.slots = self.slots.with_moved(split.moves());
        self.invariants.writes.follow_split(&split);
        self.splits.times.push((parent, entry.index, self.now));
        self.splits.done.push((split, snapshot));
        for node in 0..NODES {
            let replica = self.new_replica(Place { node, group: self.groups.len() - 1 });
            self.nodes[node].drivers.push(Driver { unopened: Some(Vec::new()), ..Driver::new(replica) });
        }
    }

    /// Performs the split that follows an entry at one agent.
    pub fn apply_split(&mut self, place: Place, index: u64) {
        let is_due = |(split, first): &&(Split, Snapshot)| {
            (split.parent, first.index) == (group_id(place.group), index)
        };
        let Some((split, first)) = self.splits.done.iter().find(is_due).cloned() else { return };
        let now = self.clocks(place);
        if self.replica(place).split(&split, now) != *first.chunks {
            self.violated(
                Rule::ReplicasAgree,
                format!("{place:?} makes another state of group {}", split.child),
            );
        }
        self.call(place, Call::Nothing);
    }

    /// Returns when the lease of an agent ends at the latest, because the agent has not performed a split of its group.
    pub fn lease_cap(&self, Place { node, group }: Place) -> u64 {
        let applied = self.groups[group].log.applied(node);
        let ahead = self.splits.times.iter().find(|(parent, index, _)| *parent == group && applied < *index);
        ahead.map_or(u64::MAX, |(.., at)| at + LEASE)
    }

    /// Handles slots that have left a group at a node.
    pub fn slots_moved(&mut self, node: usize, moved: &placement::SlotTable) {
        let before = self.nodes[node].slots().groups();
        let slots = self.nodes[node].slots().with_moved(Slot::all().zip(moved.iter()));
        for group in slots.groups() {
            let place = Place { node, group: group.0 as usize - 1 };
            match before.contains(&group) {
                true => self.schedule(place, 1, Work::Agent(Call::Nothing)),
                false => {
                    let writing = self.rng.between(5, 600);
                    self.schedule(place, writing, Work::Open);
                }
            }
        }
        self.nodes[node].slots = Some(slots);
    }

    pub fn open_group(&mut self, place: Place) {
        let is_own = |(split, _): &&(Split, Snapshot)| split.child == group_id(place.group);
        let (_, first) = self.splits.done.iter().find(is_own).cloned().expect("a split has made the group");
        let (mut replica, now) = (self.new_replica(place), self.clocks(place));
        replica.await_opening(now);
        *self.replica(place) = replica;
        let waiting = self.nodes[place.node].drivers[place.group].unopened.take();
        self.call(place, Call::Restore(first));
        if self.options.has_pbx {
            self.configure_pbx(place);
        }
        waiting.into_iter().flatten().for_each(|work| self.work(place, work));
    }

    /// Keeps the work for a group that its node has not opened. A request goes to the parent while the node does not know of the split.
    pub fn unless_unopened(&mut self, place: Place, work: Work) -> Option<Work> {
        let Place { node, group } = place;
        if self.nodes[node].drivers[group].unopened.is_none() || matches!(work, Work::Log(_) | Work::Open) {
            return Some(work);
        }
        let is_routed = match &work {
            Work::Agent(Call::Input(Input::Request { .. })) => true,
            Work::Agent(Call::Input(Input::Api(_, request))) => request.presentity().is_some(),
            _ => false,
        };
        let split =
            self.splits.done.iter().map(|(split, _)| split).find(|split| split.child == group_id(group));
        match split.filter(|split| is_routed && !self.nodes[node].slots().groups().contains(&split.child)) {
            Some(split) => self.work(Place { node, group: split.parent.0 as usize - 1 }, work),
            None => self.nodes[node].drivers[group].unopened.get_or_insert_default().push(work),
        }
        None
    }

    pub fn new_replica(&self, place: Place) -> Replica {
        let (node, now) = (&self.nodes[place.node], self.clocks(place));
        Replica::start((place.node, place.group), node.slots().clone(), node.incarnation, self.level, now)
    }
}
