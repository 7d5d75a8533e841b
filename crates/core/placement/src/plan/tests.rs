use std::assert_matches;

use super::*;
use crate::topology::{MAX_GROUPS, Member, MembersVersion, TopologyChange, Withdrawal};
use crate::{ClusterId, SlotTable};

/// A cluster that performs each step at once.
struct Cluster {
    topology: Topology,
    silent: BTreeSet<NodeId>,
    away: BTreeSet<NodeId>,
    zones: u64,
}

impl Cluster {
    /// With 0 zones the members name none.
    fn found(members: u64, groups: u32, zones: u64) -> Cluster {
        let mut cluster =
            Cluster { topology: Topology::default(), silent: [].into(), away: [].into(), zones };
        let members = (1..=members).map(|node| (NodeId(node), cluster.member(node))).collect();
        let slots = SlotTable::round_robin(groups);
        cluster.apply(TopologyChange::Bootstrapped { cluster: ClusterId(1), slots, members, is_held: false });
        cluster.apply(TopologyChange::CopiesSet(3));
        cluster
    }

    fn member(&self, node: u64) -> Member {
        let zone = node.checked_rem(self.zones).map(|zone| format!("zone-{zone}")).unwrap_or_default();
        Member { name: format!("m{node}"), level: 3, zone, ..Member::default() }
    }

    fn apply(&mut self, change: TopologyChange) {
        self.topology.apply(self.topology.version + 1, change).unwrap();
    }

    fn seen(&self) -> MembersVersion {
        MembersVersion(self.topology.members_version)
    }

    fn grow_to(&mut self, members: u64) -> usize {
        self.admit(members);
        self.run()
    }

    fn admit(&mut self, members: u64) {
        for node in self.topology.members.len() as u64 + 1..=members {
            self.apply(TopologyChange::MemberAdded {
                seen: self.seen(),
                node: NodeId(node),
                member: self.member(node),
            });
        }
    }

    fn next_step(&self) -> Option<Step> {
        self.planner().next_step()
    }

    fn planner(&self) -> Planner<'_> {
        let common = Slot::new(7).unwrap();
        Planner { topology: &self.topology, common, piece: PIECE, silent: &self.silent, away: &self.away }
    }

    /// Returns the number of moves.
    fn run(&mut self) -> usize {
        let mut moves = 0;
        for _ in 0..500 {
            match self.next_step() {
                None => return moves,
                Some(Step::Split(split)) => {
                    self.apply(TopologyChange::SplitBegun(split.clone()));
                    self.apply(TopologyChange::SplitEnded(split.child));
                }
                Some(Step::Place(group, voters)) => {
                    self.apply(TopologyChange::GroupPlaced { version: self.topology.version, group, voters });
                    if self.topology.is_moving(group) {
                        moves += 1;
                        self.apply(TopologyChange::MoveSettled {
                            group,
                            moving_since: self.topology.version,
                        });
                    }
                }
            }
        }
        panic!("the steps do not end: {:?}", self.topology.replicas)
    }

    fn slots_at(&self, node: u64) -> usize {
        self.topology.slots.iter().filter(|group| self.topology.holds(NodeId(node), *group)).count()
    }

    fn busiest(&self) -> usize {
        self.topology.members.keys().map(|node| self.slots_at(node.0)).max().unwrap()
    }

    fn has_copies(&self, copies: usize) -> bool {
        self.topology.replicas.values().all(|replicas| replicas.voters.len() == copies)
    }
}

#[test]
fn a_cluster_of_three_keeps_its_one_group() {
    let cluster = Cluster::found(3, 1, 0);

    assert_eq!((cluster.next_step(), cluster.topology.is_placed()), (None, false));
}

#[test]
fn six_members_carry_a_half_and_nine_a_third_with_the_fewest_moves() {
    let mut cluster = Cluster::found(3, 1, 0);

    assert_eq!((cluster.grow_to(6), cluster.busiest()), (9, 514));
    assert_eq!((cluster.grow_to(9), cluster.busiest()), (6, 343));
    let leaders: BTreeSet<_> =
        cluster.topology.replicas.values().map(|replicas| replicas.voters[0]).collect();
    assert!(leaders.len() >= 5 && cluster.has_copies(3), "{:?}", cluster.topology.replicas);
}

#[test]
fn the_steps_that_are_left_are_those_that_follow() {
    let mut cluster = Cluster::found(3, 1, 0);
    cluster.admit(9);

    let (left, moves) = (cluster.planner().steps_left(), cluster.run());

    // Each group is split off, or given to every member.
    assert_eq!(left, moves + cluster.topology.slots.groups().len());
    assert_eq!(cluster.planner().steps_left(), 0);
}

#[test]
fn any_number_of_members_ends_near_the_average() {
    for (members, groups) in (4..=20).flat_map(|members| [(members, 1), (members, 3)]) {
        let mut grown = Cluster::found(3, groups, 0);
        let mut founded = Cluster::found(members, groups, 0);
        grown.grow_to(members);
        founded.run();

        for cluster in [grown, founded] {
            let (average, groups) = (3 * 1024 / members as usize, cluster.topology.slots.groups().len());
            assert!(cluster.has_copies(3) && groups <= MAX_GROUPS);
            assert!(
                100 * cluster.busiest() <= 126 * average,
                "{members}: {} in {groups} groups",
                cluster.busiest()
            );
        }
    }
}

#[test]
fn each_group_has_a_copy_in_each_of_three_zones() {
    for members in [4, 6, 7, 9] {
        let mut cluster = Cluster::found(3, 1, 3);

        cluster.grow_to(members);

        let zones = |replicas: &GroupReplicas| {
            BTreeSet::from_iter(replicas.voters.iter().map(|node| node.0 % 3)).len()
        };
        assert!(cluster.topology.replicas.values().all(|replicas| zones(replicas) == 3), "{members}");
        assert_eq!(cluster.topology.slots.groups().len(), 7);
    }
}

#[test]
fn members_that_leave_give_their_groups_away() {
    let mut cluster = Cluster::found(3, 1, 0);
    cluster.grow_to(9);

    for node in (4..=9).map(NodeId) {
        let withdrawal = Some(Withdrawal::Leaving);
        cluster.apply(TopologyChange::MemberWithdrawn { seen: cluster.seen(), node, withdrawal });
    }

    assert!(cluster.run() <= 6, "each group moves once");
    assert!((4..=9).all(|node| !cluster.topology.holds_placed(NodeId(node))) && cluster.has_copies(3));
}

#[test]
fn a_growth_that_is_taken_back_splits_nothing_until_the_next_one() {
    let mut cluster = Cluster::found(3, 1, 0);
    cluster.admit(4);
    let (node, withdrawal) = (NodeId(4), Some(Withdrawal::Leaving));
    cluster.apply(TopologyChange::MemberWithdrawn { seen: cluster.seen(), node, withdrawal });
    cluster.apply(TopologyChange::MemberRemoved { seen: cluster.seen(), node });

    assert_eq!(cluster.next_step(), None);

    let member = cluster.member(5);
    cluster.apply(TopologyChange::MemberAdded { seen: cluster.seen(), node: NodeId(5), member });
    cluster.run();
    assert!(cluster.slots_at(5) > 500);
}

#[test]
fn the_copies_of_a_silent_member_are_rebuilt_only_when_it_stays_away() {
    let mut cluster = Cluster::found(3, 1, 0);
    cluster.grow_to(6);

    cluster.silent.insert(NodeId(2));
    assert_eq!(cluster.run(), 0);

    cluster.away.insert(NodeId(2));
    cluster.run();
    assert!(cluster.slots_at(2) == 1 && cluster.has_copies(3));

    (cluster.silent, cluster.away) = Default::default();
    cluster.run();
    assert!(cluster.slots_at(2) > 500);
}

#[test]
fn a_group_without_a_majority_keeps_its_replicas() {
    let mut cluster = Cluster::found(3, 1, 0);
    cluster.grow_to(9);
    let (group, before) = cluster.topology.replicas.clone().pop_first().unwrap();

    cluster.silent.extend(&before.voters[..2]);
    cluster.away.clone_from(&cluster.silent);
    cluster.run();

    assert_eq!(cluster.topology.replicas[&group], before);
}

#[test]
fn a_move_delays_the_next_one_unless_it_waits_for_a_silent_member() {
    let mut cluster = Cluster::found(3, 1, 0);
    cluster.grow_to(4);
    cluster.admit(6);
    let Some(Step::Place(group, voters)) = cluster.next_step() else { panic!("no move") };
    let taker = *voters.iter().find(|node| node.0 > 4).unwrap();

    cluster.apply(TopologyChange::GroupPlaced { version: cluster.topology.version, group, voters });
    assert_eq!(cluster.next_step(), None);

    cluster.silent.insert(taker);
    assert_matches!(cluster.next_step(), Some(Step::Place(other, _)) if other != group);
}

#[test]
fn more_copies_are_added_to_every_group() {
    let mut cluster = Cluster::found(3, 1, 0);
    cluster.grow_to(7);

    cluster.apply(TopologyChange::CopiesSet(5));
    cluster.run();

    assert!(cluster.has_copies(5));
}
