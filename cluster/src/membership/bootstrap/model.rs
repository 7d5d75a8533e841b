//! Tries every interleaving of three nodes that start with empty disks: any order of their steps, any missing
//! answers, decisions that are carried out late, and up to two lost disks.

use std::collections::BTreeSet;

use placement::topology::{MembersVersion, TopologyChange};

use super::tests::{answer_of, declared, no_answer};
use super::*;
use crate::membership::rejoin_check::{self, Phase, RejoinAction};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    nodes: [Node; 3],
    wipes: usize,
    clusters: u64,
    /// The first cluster whose bootstrap was committed, and its topology.
    bootstrapped: Option<Record>,
}

/// A topology that can be ordered.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Record {
    cluster: u64,
    version: u64,
    members: Vec<(u64, String)>,
    gone: Vec<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Node {
    name: &'static str,
    id: u64,
    /// On its disk.
    record: Option<Record>,
    /// The lost disk held data of a cluster; it counts as quarantined.
    set_aside: bool,
    /// Decided and not yet written.
    decided: Option<Record>,
}

#[test]
fn there_is_at_most_one_cluster_and_restarts_complete_its_bootstrap() {
    let node = |name, id| Node { name, id, record: None, set_aside: false, decided: None };
    let nodes = [node("a", 20), node("b", 30), node("c", 10)];
    let mut known = BTreeSet::new();
    let mut open = vec![World { nodes, wipes: 0, clusters: 0, bootstrapped: None }];
    while let Some(world) = open.pop() {
        // A cluster that lost most of its disks after the bootstrap is out of scope.
        if !world.is_healthy() || !known.insert(world.clone()) {
            continue;
        }
        world.clone().everything_is_up();
        open.extend(world.next());
    }
    println!("{} states", known.len());
    assert!(known.iter().any(|world| world.bootstrapped.is_some() && world.wipes == max_wipes()));
}

fn max_wipes() -> usize {
    test_inputs::cases(1, 2)
}

impl World {
    fn next(&self) -> Vec<World> {
        let mut worlds = Vec::new();
        for at in 0..3 {
            for unheard in 0..4 {
                let mut world = self.clone();
                world.step(at, unheard);
                worlds.push(world);
            }
            let mut world = self.clone();
            world.write(at);
            worlds.push(world);
            for new in [9 - self.wipes as u64, 40 + self.wipes as u64] {
                if self.wipes < max_wipes() {
                    let mut world = self.clone();
                    world.wipes += 1;
                    let Node { name, record, set_aside, .. } = &self.nodes[at];
                    let set_aside =
                        *set_aside || record.as_ref().is_some_and(|it| it.topology().is_bootstrapped());
                    world.nodes[at] = Node { name, id: new, record: None, set_aside, decided: None };
                    worlds.push(world);
                }
            }
        }
        worlds
    }

    /// One round of questions by one node and its reaction; `unheard` is a bit mask of the nodes that do not answer.
    fn step(&mut self, at: usize, unheard: usize) {
        if self.nodes[at].decided.is_some() {
            return;
        }
        let (me, answers) = self.ask(at, unheard);
        match &me.topology {
            None => match decide(&me, &declared(), &answers) {
                BootstrapAction::Found(members) => {
                    self.clusters += 1;
                    let members = members.iter().map(|(id, member)| (id.0, member.name.clone())).collect();
                    let cluster = self.clusters;
                    let gone = Vec::new();
                    self.nodes[at].decided = Some(Record { cluster, version: 0, members, gone });
                }
                BootstrapAction::Adopt(topology) => self.nodes[at].record = Some(Record::of(&topology)),
                BootstrapAction::Join { .. } => self.join(at),
                BootstrapAction::Wait(_) => {}
                BootstrapAction::UseNewId(refusal) | BootstrapAction::Refuse(refusal) => {
                    self.refused(at, &refusal)
                }
            },
            Some(own) => match rejoin_check::decide(&me, own, &declared(), &answers, Phase::Start) {
                RejoinAction::StartOver(_) => {
                    assert!(!own.is_bootstrapped());
                    // A new id, as after a lost disk.
                    self.nodes[at].id += 100;
                    self.nodes[at].record = None;
                }
                RejoinAction::Continue => self.commit(at),
                RejoinAction::Wait(_) => {}
                RejoinAction::UseNewId(refusal) | RejoinAction::Refuse(refusal) => self.refused(at, &refusal),
            },
        }
    }

    fn write(&mut self, at: usize) {
        if let Some(decided) = self.nodes[at].decided.take() {
            self.nodes[at].record = Some(decided);
        }
    }

    /// A running node sees the bootstrap in the log if a majority of the founders run.
    fn commit(&mut self, at: usize) {
        let Some(record) = self.nodes[at].record.clone() else { return };
        let alive = |record: &Record| {
            let holds = |node: &&Node| {
                record.has(node.id) && node.record.as_ref().is_some_and(|it| it.cluster == record.cluster)
            };
            self.nodes.iter().filter(holds).count() > record.members.len() / 2
        };
        match &self.bootstrapped {
            None if alive(&record) => {
                let record = Record { version: 10, ..record };
                self.bootstrapped = Some(record.clone());
                self.nodes[at].record = Some(record);
            }
            Some(bootstrapped) if bootstrapped.has(self.nodes[at].id) => {
                self.nodes[at].record = Some(bootstrapped.clone())
            }
            Some(bootstrapped) if bootstrapped.cluster == record.cluster => {}
            Some(_) => assert!(!alive(&record), "two clusters could be bootstrapped: {self:?}"),
            None => {}
        }
    }

    /// The asked member commits the change if a majority of the present members run.
    fn join(&mut self, at: usize) {
        let Some(bootstrapped) = self.bootstrapped.clone() else { return };
        if !self.is_healthy() {
            return;
        }
        let name = self.nodes[at].name;
        let id = self.nodes[at].id;
        let mut topology = bootstrapped.topology();
        let old = topology.id_of(name).expect("every name is a member's");
        let member = super::tests::node(name, id).member("x:1");
        let new = NodeId(id);
        let seen = MembersVersion(topology.members_version);
        let position = topology.version + 1;
        topology.apply(position, TopologyChange::MemberReplaced { seen, old, new, member }).unwrap();
        self.bootstrapped = Some(Record::of(&topology));
        self.nodes[at].record = self.bootstrapped.clone();
    }

    fn is_healthy(&self) -> bool {
        let Some(bootstrapped) = &self.bootstrapped else { return true };
        let holds = |node: &&Node| {
            bootstrapped.has(node.id)
                && node.record.as_ref().is_some_and(|it| it.cluster == bootstrapped.cluster)
        };
        self.nodes.iter().filter(holds).count() > bootstrapped.members.len() / 2
    }

    fn refused(&self, at: usize, refusal: &StartRefusal) {
        panic!("{} is refused ({refusal}): {self:?}", self.nodes[at].name);
    }

    /// From here on all nodes answer and no disk is lost.
    fn everything_is_up(mut self) {
        let mut before = None;
        while before.as_ref() != Some(&self) {
            before = Some(self.clone());
            for at in 0..3 {
                self.write(at);
                self.step(at, 0);
            }
        }
        let clusters: BTreeSet<_> =
            self.nodes.iter().map(|node| node.record.as_ref().map(|it| it.cluster)).collect();
        assert!(clusters.len() == 1 && self.bootstrapped.is_some(), "not one cluster: {self:?}");
    }

    fn ask(&self, at: usize, unheard: usize) -> (NodeInfo, Vec<Answer>) {
        let others = (0..3).filter(|other| *other != at).enumerate();
        let answers = others.map(|(bit, other)| match unheard >> bit & 1 {
            0 => answer_of(&self.nodes[other].info()),
            _ => no_answer(self.nodes[other].name),
        });
        // Each step of a member counts as a start.
        let me = NodeInfo { incarnation: 100, ..self.nodes[at].info() };
        (me, answers.collect())
    }
}

impl Node {
    fn info(&self) -> NodeInfo {
        let topology = self.record.as_ref().map(Record::topology);
        NodeInfo { topology, set_aside: self.set_aside, ..super::tests::node(self.name, self.id) }
    }
}

impl Record {
    fn of(topology: &Topology) -> Record {
        Record {
            cluster: topology.cluster.0,
            version: topology.version,
            members: topology.members.iter().map(|(id, member)| (id.0, member.name.clone())).collect(),
            gone: topology.gone.keys().map(|id| id.0).collect(),
        }
    }

    fn topology(&self) -> Topology {
        let nodes: Vec<_> = self.members.iter().map(|(id, name)| super::tests::node(name, *id)).collect();
        let mut topology = super::tests::initial(self.cluster, &nodes.iter().collect::<Vec<_>>());
        (topology.version, topology.members_version) = (self.version, self.version);
        topology.gone = self.gone.iter().map(|id| (NodeId(*id), 1)).collect();
        topology
    }

    fn has(&self, id: u64) -> bool {
        self.members.iter().any(|(member, _)| *member == id)
    }
}
