//! Random histories of members that join, leave, fail and are drained or removed, to check the rules of joining,
//! `reconfiguration` and `PendingRemovals` together. Topologies are read late, answers are lost, leaders fail in the
//! middle of a change, and two operators act at once.
//!
//! Raft is modelled by its contract: a group has a leader among its voters while a majority of them runs, and an
//! entry with new members is committed by a majority of each set in it.

use std::rc::Rc;
use std::time::Duration;

use placement::GroupId;
use placement::topology::Member;
use tokio::time::Instant;

use super::*;
use crate::leadership::transfer_order::preferred_leader;
use crate::membership::reconfiguration::{LeaveDeadlines, MemberStep};
use crate::random::SeededRandom;

const SEEDS: u64 = 250;
/// Steps with failures, then rounds without; after those all changes must be complete.
const TROUBLED: usize = 500;
const CALM: usize = 300;
const SYSTEM: usize = 0;
/// See `AppliedPosition::is_current`.
const LEASE: Duration = Duration::from_millis(450);
const LEAVE_GRACE: Duration = Duration::from_secs(2);

struct World {
    random: SeededRandom,
    start: Instant,
    now: Duration,
    /// Each committed state of the topology with its time.
    topologies: Vec<(Duration, Rc<Topology>)>,
    /// Proposed and not yet committed; some are lost.
    proposals: Vec<TopologyChange>,
    groups: [Group; 2],
    processes: Vec<Process>,
    /// Maximum number of processes.
    max_processes: usize,
    trace: Vec<String>,
}

struct Process {
    id: NodeId,
    name: String,
    runs: bool,
    /// How many topologies it has read.
    read: usize,
    leave_deadlines: [LeaveDeadlines; 2],
    pending_removals: PendingRemovals,
}

#[derive(Clone, Default)]
struct Group {
    leader: Option<NodeId>,
    voters: Vec<BTreeSet<NodeId>>,
    learners: BTreeSet<NodeId>,
    caught_up: BTreeSet<NodeId>,
    /// The committed members while newer ones are not committed.
    before: Option<(Vec<BTreeSet<NodeId>>, BTreeSet<NodeId>)>,
}

#[test]
fn no_change_loses_a_majority_no_removed_member_votes_and_all_changes_complete() {
    let mut seen = BTreeSet::new();
    for seed in 0..SEEDS {
        let mut world = World::new(seed);
        (0..TROUBLED).for_each(|_| world.step());
        for _ in 0..CALM {
            world.round();
            if world.unfinished().is_none() {
                break;
            }
        }
        assert_eq!(world.unfinished(), None, "seed {seed}: {:#?}", world.trace);
        seen.insert((world.topology().members.len(), !world.topology().barred.is_empty()));
    }
    println!("members that are left, and whether a name is barred: {seen:?}");
    assert!(seen.contains(&(1, true)) && seen.iter().any(|(members, _)| *members > 4), "{seen:?}");
}

impl World {
    fn new(seed: u64) -> World {
        let count = 1 + seed % 3;
        let founders: BTreeSet<_> = (1..=count).map(NodeId).collect();
        let member = |node: &NodeId| (*node, Member { name: format!("m{node}"), ..Member::default() });
        let topology = Topology {
            version: 1,
            members_version: 1,
            level: MEMBER_CHANGE_LEVEL,
            members: founders.iter().map(member).collect(),
            ..Topology::default()
        };
        let group = Group { voters: vec![founders.clone()], caught_up: founders.clone(), ..Group::default() };
        let mut world = World {
            random: SeededRandom::new(seed),
            start: Instant::now(),
            now: Duration::ZERO,
            topologies: vec![(Duration::ZERO, topology.into())],
            proposals: Vec::new(),
            groups: [group.clone(), group],
            processes: Vec::new(),
            max_processes: 2 + seed as usize % 6,
            trace: Vec::new(),
        };
        founders.iter().for_each(|node| world.begin(*node, format!("m{node}")));
        world
    }

    fn begin(&mut self, id: NodeId, name: String) {
        let (leave_deadlines, pending_removals) = Default::default();
        self.processes.push(Process { id, name, runs: true, read: 1, leave_deadlines, pending_removals });
    }

    fn step(&mut self) {
        let passed = self.draw(200);
        self.now += Duration::from_millis(passed);
        let at = self.draw(self.processes.len() as u64) as usize;
        match self.draw(100) {
            0..4 => self.stop(at),
            4..12 => self.processes[at].runs = true,
            12..14 => self.lose_disk(at),
            14..18 if self.processes.len() < self.max_processes => {
                let id = self.fresh_id();
                self.begin(id, format!("m{id}"));
            }
            18..22 => self.act(at),
            22..30 => self.join(at),
            30..34 => self.elect(),
            34..46 => self.commit(),
            46..56 => self.settle(),
            _ => (0..self.processes.len()).for_each(|at| self.run_tasks(at)),
        }
        self.read_on();
    }

    /// All processes run and do their work; nothing fails.
    fn round(&mut self) {
        self.now += Duration::from_millis(200);
        for at in 0..self.processes.len() {
            self.processes[at].runs = true;
            self.join(at);
            self.run_tasks(at);
        }
        while !self.proposals.is_empty() && self.groups[SYSTEM].leader.is_some() {
            self.commit();
        }
        if self.groups.iter().any(|group| group.leader.is_none()) {
            self.elect();
        }
        self.groups.iter_mut().for_each(|group| group.before = None);
        self.read_on();
    }

    fn read_on(&mut self) {
        // Running processes read on and learners catch up, after a random time.
        for process in &mut self.processes {
            let known = self.groups[SYSTEM].voters.iter().flatten().chain(&self.groups[SYSTEM].learners);
            if process.runs && known.into_iter().any(|node| *node == process.id) && self.random.one_in(4) {
                process.read = self.topologies.len();
            }
        }
        for group in &mut self.groups {
            let learners = group.learners.clone();
            let runs =
                |node: &NodeId| self.processes.iter().any(|process| process.id == *node && process.runs);
            if self.random.one_in(6) {
                group.caught_up.extend(learners.into_iter().filter(runs));
            }
        }
    }

    /// Stops a process unless a group loses its majority: the rules do not cover what follows from that.
    fn stop(&mut self, at: usize) {
        let id = self.processes[at].id;
        let rest = |node: &NodeId| *node != id && self.runs(*node);
        let is_spared = self.groups.iter().all(|group| {
            let sets = group.voters.iter().chain(group.before.iter().flat_map(|(voters, _)| voters));
            sets.into_iter().all(|set| set.iter().filter(|node| rest(node)).count() * 2 > set.len())
        });
        if is_spared {
            self.processes[at].runs = false;
            self.groups
                .iter_mut()
                .filter(|group| group.leader == Some(id))
                .for_each(|group| group.leader = None);
        }
    }

    /// Replaces a process by one with a new id, if all others run.
    fn lose_disk(&mut self, at: usize) {
        let all_run = self.topology().members.keys().all(|node| self.runs(*node));
        self.stop(at);
        if all_run && !self.processes[at].runs {
            let id = self.fresh_id();
            let name = self.processes[at].name.clone();
            self.processes.remove(at);
            self.begin(id, name);
        }
    }

    /// An operator sends an action to some process, which may miss the answer of a running member.
    fn act(&mut self, at: usize) {
        let actions = [
            MemberAction::Remove,
            MemberAction::Remove,
            MemberAction::Leave,
            MemberAction::Drain,
            MemberAction::Add,
        ];
        let action = actions[self.draw(5) as usize];
        let whom = self.draw(self.processes.len() as u64) as usize;
        let name = self.processes[whom].name.clone();
        let missed = NodeId(self.draw(30));
        let known = self.known_by(at);
        let silent =
            known.members.keys().copied().filter(|node| *node == missed || !self.runs(*node)).collect();
        if let Ok(Some(change)) = decide(known, &name, action, &silent) {
            self.trace.push(format!("{:?} {action:?} {name}", self.now));
            self.proposals.push(change);
        }
    }

    /// A process that is no member asks some member for admission; a removed one uses a new id.
    fn join(&mut self, at: usize) {
        let id = self.processes[at].id;
        let name = self.processes[at].name.clone();
        let runs = self.processes[at].runs;
        let (is_member, is_gone) = {
            let topology = self.topology();
            (topology.members.contains_key(&id), topology.gone.contains_key(&id))
        };
        if !runs || is_member || self.topology().barred.contains_key(&name) {
            return;
        }
        if is_gone {
            self.processes[at].id = self.fresh_id();
            return;
        }
        let asked = self.draw(self.processes.len() as u64) as usize;
        let known = self.known_by(asked);
        let groups: Vec<_> = self.groups.iter().map(|group| self.members(group)).collect();
        if !known.members.contains_key(&self.processes[asked].id) || !self.processes[asked].runs {
            return;
        }
        let seen = MembersVersion(known.members_version);
        let member = Member { name: name.clone(), ..Member::default() };
        let change = match member_to_replace(known, &groups, id, &name) {
            Ok(Some(old)) if self.runs(old) => return,
            Ok(Some(old)) => TopologyChange::MemberReplaced { seen, old, new: id, member },
            Ok(None) => TopologyChange::MemberAdded { seen, node: id, member },
            Err(_) => return,
        };
        self.proposals.push(change);
    }

    /// Elects a voter, which may lack what the last leader had not committed.
    fn elect(&mut self) {
        let group = self.draw(2) as usize;
        let current = self.groups[group].clone();
        let overruled = current.before.clone().filter(|_| self.random.one_in(2));
        let (voters, learners) = overruled.clone().unwrap_or((current.voters, current.learners));
        if !voters.iter().all(|set| self.is_majority(set)) {
            return;
        }
        let electable: Vec<_> =
            voters.last().into_iter().flatten().copied().filter(|node| self.runs(*node)).collect();
        let leader = electable[self.draw(electable.len() as u64) as usize];
        let group = &mut self.groups[group];
        if overruled.is_some() {
            group.before = None;
        }
        (group.voters, group.learners, group.leader) = (voters, learners, Some(leader));
    }

    /// Commits or loses a random proposal in the log of the system group.
    fn commit(&mut self) {
        let has_leader = self.groups[SYSTEM].leader.is_some() && self.has_quorum(&self.groups[SYSTEM]);
        if self.proposals.is_empty() || !has_leader {
            return;
        }
        let at = self.draw(self.proposals.len() as u64) as usize;
        let change = self.proposals.swap_remove(at);
        if self.draw(8) == 0 {
            return;
        }
        let position = self.topologies.len() as u64 + 1;
        let mut topology = Topology::clone(self.topology());
        if let Ok(()) = topology.apply(position, change.clone()) {
            self.trace.push(format!("{:?} {change:?}", self.now));
            if let TopologyChange::MemberRemoved { node, .. } = change {
                let counts = |group: &Group| group.voters.iter().flatten().any(|voter| *voter == node);
                assert!(!self.groups.iter().any(counts), "{node} votes and is removed: {:#?}", self.trace);
            }
            self.topologies.push((self.now, topology.into()));
        }
    }

    /// Commits the members of a group.
    fn settle(&mut self) {
        let at = self.draw(2) as usize;
        if self.groups[at].leader.is_some() && self.has_quorum(&self.groups[at]) {
            self.groups[at].before = None;
        }
    }

    /// Runs the tasks of a process once.
    fn run_tasks(&mut self, at: usize) {
        if !self.processes[at].runs {
            return;
        }
        let me = self.processes[at].id;
        let now = self.start + self.now;
        let topology = self.known_by(at).clone();
        // It has read all that was committed longer than a lease ago.
        let is_current =
            self.topologies.get(self.processes[at].read).is_none_or(|(since, _)| self.now < *since + LEASE);
        for number in 0..2 {
            let leads = self.groups[number].leader == Some(me);
            let members = leads.then(|| self.members(&self.groups[number]));
            let all = || topology.members.keys().copied().collect();
            let live = members.as_ref().map_or_else(all, |members| members.live.clone());
            let wanted =
                self.processes[at].leave_deadlines[number].wanted_voters(&topology, &live, LEAVE_GRACE, now);
            let Some(members) = members.filter(|_| is_current && self.has_quorum(&self.groups[number]))
            else {
                continue;
            };
            let wanted = match number {
                SYSTEM => wanted.keep_until_left(&[Some(self.members(&self.groups[1]))]),
                _ => wanted,
            };
            let can_lead =
                |node: NodeId| members.live.contains(&node) && !topology.withdrawn.contains_key(&node);
            let successor =
                members.voters.last().and_then(|voters| preferred_leader(GroupId(1), voters, can_lead));
            match successor {
                Some(successor) if topology.withdrawn.contains_key(&me) => {
                    self.groups[number].leader = Some(successor)
                }
                _ => {
                    if let Some(step) = members.next_step(&wanted.with_leader(me)) {
                        self.take(number, step);
                    }
                }
            }
        }
        if self.groups[SYSTEM].leader != Some(me) || !is_current {
            return self.processes[at].pending_removals.forget();
        }
        let groups: Vec<_> = self.groups.iter().map(|group| Some(self.members(group))).collect();
        if let Some(node) = self.processes[at].pending_removals.removable(&topology, &groups, now) {
            self.proposals
                .push(TopologyChange::MemberRemoved { seen: MembersVersion(topology.members_version), node });
        }
    }

    fn take(&mut self, number: usize, step: MemberStep) {
        self.trace.push(format!("{:?} group {number}: {step:?}", self.now));
        let topology = self.topology().clone();
        if let MemberStep::SetVoters(next) = &step {
            assert!(self.is_majority(next), "a majority of {next:?} is away: {:#?}", self.trace);
            let votes = |node| self.groups[number].voters.iter().any(|set| set.contains(node));
            let returns = next.iter().find(|node| !votes(node) && topology.gone.contains_key(node));
            assert_eq!(returns, None, "votes again: {:#?}", self.trace);
        }
        let group = &mut self.groups[number];
        group.before = Some((group.voters.clone(), group.learners.clone()));
        match step {
            MemberStep::AddLearner(node) => {
                group.learners.insert(node);
                group.caught_up.remove(&node);
            }
            MemberStep::RemoveLearner(node) => drop(group.learners.remove(&node)),
            MemberStep::SetVoters(next) => {
                group.learners.retain(|node| !next.contains(node));
                match group.voters.last().cloned() {
                    Some(last) if group.voters.len() == 1 && last != next => group.voters = vec![last, next],
                    _ => group.voters = vec![next],
                }
            }
        }
    }

    /// Returns what is not complete although all processes run and no operator acts.
    fn unfinished(&self) -> Option<String> {
        let topology = self.topology();
        let members = self.topology().staying();
        let joins =
            |process: &Process| members.contains(&process.id) || topology.barred.contains_key(&process.name);
        let is_done = topology.members.len() == members.len()
            && self.groups.iter().all(|group| self.members(group).is_steady(topology))
            && self.processes.iter().all(joins);
        let groups: Vec<_> = self.groups.iter().map(|group| (group.leader, &group.voters)).collect();
        let Topology { members, withdrawn, barred, .. } = &**topology;
        (!is_done).then(|| format!("{:?} {withdrawn:?} {barred:?} {groups:?}", members.keys()))
    }

    fn members(&self, group: &Group) -> GroupMembers {
        let members = group.voters.iter().flatten().chain(&group.learners).copied();
        GroupMembers {
            voters: group.voters.clone(),
            learners: group.learners.clone(),
            committed: group.before.is_none(),
            last: 1_000,
            matched: group.caught_up.iter().map(|node| (*node, 1_000)).collect(),
            live: members.filter(|node| self.runs(*node)).collect(),
        }
    }

    fn topology(&self) -> &Rc<Topology> {
        &self.topologies.last().expect("there is a first one").1
    }

    fn known_by(&self, at: usize) -> &Rc<Topology> {
        &self.topologies[self.processes[at].read - 1].1
    }

    fn runs(&self, node: NodeId) -> bool {
        self.processes.iter().any(|process| process.id == node && process.runs)
    }

    fn has_quorum(&self, group: &Group) -> bool {
        group.voters.iter().all(|set| self.is_majority(set))
    }

    fn is_majority(&self, set: &BTreeSet<NodeId>) -> bool {
        set.iter().filter(|node| self.runs(**node)).count() * 2 > set.len()
    }

    fn fresh_id(&mut self) -> NodeId {
        NodeId(100 + self.draw(1 << 40))
    }

    fn draw(&mut self, below: u64) -> u64 {
        self.random.below(below.max(1))
    }
}
