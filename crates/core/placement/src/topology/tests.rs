use super::*;

#[test]
fn a_cluster_is_bootstrapped_once() {
    let mut topology = bootstrapped(&[(1, "a"), (2, "b")]);
    let before = topology.clone();

    let again = TopologyChange::Bootstrapped {
        is_held: false,
        cluster: ClusterId(8),
        slots: SlotTable::round_robin(4),
        members: BTreeMap::from([(NodeId(9), member("z"))]),
    };

    assert_eq!(topology.apply(11, again), Err(ChangeRefused::AlreadyBootstrapped));
    assert_eq!(topology, before);
    assert_eq!((topology.cluster, topology.version, topology.level), (ClusterId(7), 10, 1));
}

#[test]
fn a_bootstrap_without_members_or_with_a_duplicate_name_is_refused() {
    for members in [vec![], vec![(1, "a"), (2, "a")]] {
        let mut topology = Topology::default();

        assert_eq!(topology.apply(10, bootstrap(&members)), Err(ChangeRefused::InvalidBootstrap));
        assert_eq!(topology, Topology::default());
    }
}

#[test]
fn changes_before_the_bootstrap_are_refused() {
    let mut topology = Topology::default();

    let up = TopologyChange::NodeUp { node: NodeId(1), member: member("a") };

    assert_eq!(topology.apply(3, up), Err(ChangeRefused::NotBootstrapped));
}

#[test]
fn a_restarted_node_updates_its_addresses() {
    let mut topology = bootstrapped(&[(1, "a"), (2, "b")]);
    let moved = Member { grpc: "elsewhere:1".into(), incarnation: 2, ..member("b") };

    topology.apply(12, TopologyChange::NodeUp { node: NodeId(2), member: moved.clone() }).unwrap();

    assert_eq!((topology.version, topology.members_version), (12, 10));
    assert_eq!(topology.members[&NodeId(2)], moved);
}

#[test]
fn a_repeated_start_changes_nothing() {
    let mut topology = bootstrapped(&[(1, "a")]);
    let up = TopologyChange::NodeUp { node: NodeId(1), member: Member { incarnation: 2, ..member("a") } };
    topology.apply(12, up.clone()).unwrap();

    topology.apply(13, up).unwrap();

    assert_eq!(topology.version, 12);
}

#[test]
fn an_older_start_is_refused() {
    let mut topology = bootstrapped(&[(1, "a")]);
    let up = |incarnation| TopologyChange::NodeUp {
        node: NodeId(1),
        member: Member { incarnation, ..member("a") },
    };
    topology.apply(12, up(5)).unwrap();

    assert_eq!(
        topology.apply(13, up(4)),
        Err(ChangeRefused::OldStart { node: NodeId(1), known: 5, reported: 4 })
    );
    assert_eq!(topology.version, 12);
}

#[test]
fn a_replaced_id_is_never_used_again() {
    let mut topology = bootstrapped(&[(1, "a"), (2, "b")]);

    topology.apply(12, replace(10, 2, 5, "b")).unwrap();

    assert_eq!(topology.members.keys().copied().collect::<Vec<_>>(), [NodeId(1), NodeId(5)]);
    assert_eq!(topology.gone, BTreeMap::from([(NodeId(2), 12)]));
    assert_eq!(topology.apply(13, replace(12, 5, 2, "b")), Err(ChangeRefused::UsedId(NodeId(2))));
    let up = TopologyChange::NodeUp { node: NodeId(2), member: member("b") };
    assert_eq!(topology.apply(14, up), Err(ChangeRefused::NoMember(NodeId(2))));
}

#[test]
fn of_two_changes_based_on_the_same_members_the_second_is_refused() {
    let mut topology = bootstrapped(&[(1, "a"), (2, "b"), (3, "c")]);

    topology.apply(12, replace(10, 2, 5, "b")).unwrap();

    assert_eq!(topology.apply(13, replace(10, 3, 6, "c")), Err(ChangeRefused::Overtaken));
    assert_eq!(topology.apply(14, replace(12, 3, 6, "c")), Ok(()));
}

#[test]
fn a_name_stays_with_one_member() {
    let mut topology = bootstrapped(&[(1, "a"), (2, "b")]);

    assert_eq!(topology.apply(12, replace(10, 2, 5, "a")), Err(ChangeRefused::UsedName("a".into())));
    assert_eq!(topology.apply(13, replace(10, 9, 5, "c")), Err(ChangeRefused::NoMember(NodeId(9))));
    let added =
        TopologyChange::MemberAdded { seen: MembersVersion(10), node: NodeId(5), member: member("b") };
    assert_eq!(topology.apply(14, added), Err(ChangeRefused::UsedName("b".into())));
    assert!(topology.gone.is_empty() && topology.version == 10);
}

#[test]
fn the_last_member_cannot_be_removed() {
    let mut topology = bootstrapped(&[(1, "a")]);
    let added =
        TopologyChange::MemberAdded { seen: MembersVersion(10), node: NodeId(2), member: member("b") };
    let removed =
        |seen, node| TopologyChange::MemberRemoved { seen: MembersVersion(seen), node: NodeId(node) };

    topology.apply(11, added).unwrap();
    topology.apply(12, removed(11, 1)).unwrap();

    assert_eq!(topology.apply(13, removed(12, 2)), Err(ChangeRefused::LastMember));
    assert_eq!(topology.id_of("b"), Some(NodeId(2)));
    assert_eq!(topology.id_of("a"), None);
}

#[test]
fn a_member_is_withdrawn_before_its_removal_and_a_removed_name_needs_permission_to_join() {
    for (withdrawal, is_barred) in [(Withdrawal::Leaving, false), (Withdrawal::Removed, true)] {
        let mut topology = raised(&[(1, "a"), (2, "b")]);
        let removed = |seen| TopologyChange::MemberRemoved { seen: MembersVersion(seen), node: NodeId(2) };
        let added = |seen, node| TopologyChange::MemberAdded {
            seen: MembersVersion(seen),
            node: NodeId(node),
            member: member("b"),
        };

        assert_eq!(topology.apply(12, removed(10)), Err(ChangeRefused::NotLeaving(NodeId(2))));
        topology.apply(13, withdrawn(10, 2, Some(withdrawal))).unwrap();
        assert_eq!((topology.version, topology.staying()), (13, [NodeId(1)].into()));
        assert_eq!(topology.apply(14, replace(13, 2, 5, "b")), Err(ChangeRefused::Leaving(NodeId(2))));
        topology.apply(15, removed(13)).unwrap();

        assert!(topology.withdrawn.is_empty() && topology.gone.contains_key(&NodeId(2)));
        let refused = Err(ChangeRefused::Barred("b".into()));
        assert_eq!(topology.apply(16, added(15, 6)), if is_barred { refused } else { Ok(()) });
        if is_barred {
            topology.apply(17, TopologyChange::NameAllowed { name: "b".into() }).unwrap();
            assert_eq!(topology.apply(18, added(15, 6)), Ok(()));
        }
    }
}

#[test]
fn the_last_serving_member_cannot_be_withdrawn() {
    let mut topology = raised(&[(1, "a"), (2, "b")]);

    topology.apply(12, withdrawn(10, 1, Some(Withdrawal::Drained))).unwrap();

    for withdrawal in [Withdrawal::Drained, Withdrawal::Leaving, Withdrawal::Removed] {
        assert_eq!(topology.apply(13, withdrawn(12, 2, Some(withdrawal))), Err(ChangeRefused::LastMember));
    }
    assert_eq!(topology.apply(14, withdrawn(10, 1, None)), Err(ChangeRefused::Overtaken));
    assert_eq!(topology.apply(15, withdrawn(12, 9, None)), Err(ChangeRefused::NoMember(NodeId(9))));
}

#[test]
fn a_restart_ends_draining_but_not_leaving() {
    let mut topology = raised(&[(1, "a"), (2, "b"), (3, "c")]);
    topology.apply(12, withdrawn(10, 1, Some(Withdrawal::Drained))).unwrap();
    topology.apply(13, withdrawn(12, 2, Some(Withdrawal::Removed))).unwrap();
    let up = |node, name, incarnation, grpc: &str| {
        let member = Member { incarnation, grpc: grpc.into(), ..member(name) };
        TopologyChange::NodeUp { node: NodeId(node), member }
    };

    topology.apply(14, up(1, "a", 1, "moved:1")).unwrap();
    assert!(topology.withdrawn.contains_key(&NodeId(1)), "it has not started again");
    topology.apply(15, up(1, "a", 2, "a:1")).unwrap();
    topology.apply(16, up(2, "b", 2, "b:1")).unwrap();

    assert_eq!(topology.withdrawn, [(NodeId(2), Withdrawal::Removed)].into());
}

#[test]
fn a_raised_level_is_refused_if_the_topology_changed_since() {
    let mut topology = bootstrapped(&[(1, "a"), (2, "b")]);
    let raised = |version, level| TopologyChange::LevelRaised { version, level };
    let restarted =
        TopologyChange::NodeUp { node: NodeId(2), member: Member { incarnation: 2, ..member("b") } };

    topology.apply(11, restarted).unwrap();
    assert_eq!(topology.apply(12, raised(10, 2)), Err(ChangeRefused::Overtaken));
    assert_eq!((topology.version, topology.level), (11, 1));
    topology.apply(13, raised(11, 2)).unwrap();
    assert_eq!((topology.version, topology.members_version, topology.level), (13, 10, 2));
    topology.apply(14, raised(11, 2)).unwrap();
    topology.apply(15, raised(13, 1)).unwrap();

    assert_eq!((topology.version, topology.level), (13, 2));
}

/// An upgrade from level 1 with a downgrade in between.
#[test]
fn restarts_of_both_releases_do_not_change_the_level() {
    let mut topology = bootstrapped(&[(1, "a"), (2, "b"), (3, "c")]);
    let mut position = 10;
    let mut start = |topology: &mut Topology, node, name, incarnation| {
        position += 1;
        // A build of level 1 writes its own level, later builds that of the cluster.
        let member = Member { incarnation, level: topology.level, ..member(name) };
        topology.apply(position, TopologyChange::NodeUp { node: NodeId(node), member }).unwrap();
    };

    for (node, name, incarnation) in
        [(1, "a", 2), (2, "b", 2), (2, "b", 3), (3, "c", 2), (2, "b", 4), (1, "a", 3)]
    {
        start(&mut topology, node, name, incarnation);
        assert_eq!(topology.level, 1);
    }
    topology.apply(20, TopologyChange::LevelRaised { version: 16, level: 2 }).unwrap();

    assert_eq!(topology.level, 2);
}

#[test]
fn the_level_rises_to_the_lowest_of_all_records_and_never_decreases() {
    let mut topology = bootstrapped(&[(1, "a"), (2, "b")]);
    let up = |node, name, incarnation, level| TopologyChange::NodeUp {
        node: NodeId(node),
        member: Member { incarnation, level, ..member(name) },
    };

    topology.apply(11, up(1, "a", 2, 3)).unwrap();
    assert_eq!(topology.level, 1);
    topology.apply(12, up(2, "b", 2, 2)).unwrap();
    assert_eq!(topology.level, 2);
    topology.apply(13, up(2, "b", 3, 1)).unwrap();
    assert_eq!(topology.level, 2);
}

#[test]
fn the_number_of_former_ids_is_limited() {
    let mut topology = bootstrapped(&[(1, "a")]);
    for n in 0..MAX_GONE as u64 + 10 {
        topology.apply(11 + n, replace(10 + n, 1 + n, 2 + n, "a")).unwrap();
    }

    assert_eq!(topology.gone.len(), MAX_GONE);
    assert_eq!(topology.gone.first_key_value(), Some((&NodeId(11), &21)));
}

#[test]
fn members_of_a_second_site_are_standbys_and_a_third_site_is_refused() {
    let mut topology = raised(&[(1, "a")]);
    let mut join = |node: u64, site: &str| {
        let (seen, member) = (
            MembersVersion(topology.members_version),
            Member { site: site.into(), ..member(&node.to_string()) },
        );
        topology.apply(20 + node, TopologyChange::MemberAdded { seen, node: NodeId(node), member })
    };

    let joined = [join(2, "far"), join(3, ""), join(4, "far"), join(5, "fra")];
    topology.apply(30, replace(24, 4, 6, "4")).unwrap();

    assert_eq!(joined, [Ok(()), Ok(()), Ok(()), Err(ChangeRefused::ThirdSite("fra".into()))]);
    assert_eq!(
        [topology.staying(), topology.standby],
        [[1, 3], [2, 6]].map(|nodes| nodes.map(NodeId).into())
    );
}

#[test]
fn slots_move_when_a_split_ends_and_no_member_joins_before() {
    let mut topology = splittable();
    let split = halve(&topology, 1);
    let seen = MembersVersion(topology.members_version);
    let joins = TopologyChange::MemberAdded { seen, node: NodeId(4), member: member("d") };

    topology.apply(20, TopologyChange::SplitBegun(split.clone())).unwrap();

    assert_eq!((topology.version, topology.slots.groups().len()), (20, 1));
    for refused in [joins.clone(), TopologyChange::SplitBegun(split.clone())] {
        assert_eq!(topology.apply(21, refused), Err(ChangeRefused::Splitting(GroupId(1))));
    }
    topology.apply(22, TopologyChange::SplitEnded(split.child)).unwrap();
    assert_eq!(topology.slots.slots_of(split.child).collect::<Vec<_>>(), split.slots);
    for repeated in [TopologyChange::SplitBegun(split.clone()), TopologyChange::SplitEnded(split.child)] {
        assert_eq!(topology.apply(23, repeated), Err(ChangeRefused::OutdatedSplit));
    }
    assert_eq!(topology.apply(24, joins), Ok(()));
}

#[test]
fn a_split_needs_its_level_and_room_for_a_group() {
    let (older, mut full) = (raised(&[(1, "a")]), splittable());
    full.slots = SlotTable::round_robin(MAX_GROUPS as u32);

    assert_eq!(older.check_split(&halve(&older, 1)), Err(ChangeRefused::SplitLevel(2)));
    assert_eq!(full.check_split(&halve(&full, 1)), Err(ChangeRefused::TooManyGroups));
}

#[test]
fn the_slots_of_a_group_that_a_member_lacks_are_with_its_parent_there() {
    let mut topology = splittable();
    topology.apply(20, TopologyChange::SplitBegun(halve(&topology, 1))).unwrap();
    topology.apply(21, TopologyChange::SplitEnded(GroupId(2))).unwrap();
    topology.apply(22, TopologyChange::SplitBegun(halve(&topology, 2))).unwrap();
    let sizes = |has: &[u32]| {
        let known = topology.clone().with_states(|group| has.contains(&group.0));
        (
            [1, 2, 3].map(|group| known.slots.slots_of(GroupId(group)).count()),
            known.moved_from(GroupId(1)).count(),
        )
    };

    assert_eq!(sizes(&[]), ([1_024, 0, 0], 0));
    assert_eq!(sizes(&[2]), ([512, 512, 0], 512));
    assert_eq!(sizes(&[2, 3]), ([512, 256, 256], 512));
}

fn splittable() -> Topology {
    Topology { level: SPLIT_LEVEL, ..bootstrapped(&[(1, "a"), (2, "b"), (3, "c")]) }
}

fn halve(topology: &Topology, group: u32) -> Split {
    topology.slots.halve(GroupId(group), Slot::new(0).unwrap()).unwrap()
}

fn bootstrapped(members: &[(u64, &str)]) -> Topology {
    let mut topology = Topology::default();
    topology.apply(10, bootstrap(members)).unwrap();
    topology
}

/// At the level at which members can be withdrawn.
fn raised(members: &[(u64, &str)]) -> Topology {
    let mut topology = bootstrapped(members);
    topology.apply(11, TopologyChange::LevelRaised { version: 10, level: MEMBER_CHANGE_LEVEL }).unwrap();
    topology
}

fn withdrawn(seen: u64, node: u64, withdrawal: Option<Withdrawal>) -> TopologyChange {
    TopologyChange::MemberWithdrawn { seen: MembersVersion(seen), node: NodeId(node), withdrawal }
}

fn bootstrap(members: &[(u64, &str)]) -> TopologyChange {
    let members = members.iter().map(|(id, name)| (NodeId(*id), member(name))).collect();
    TopologyChange::Bootstrapped {
        cluster: ClusterId(7),
        slots: SlotTable::round_robin(1),
        members,
        is_held: false,
    }
}

fn replace(seen: u64, old: u64, new: u64, name: &str) -> TopologyChange {
    let (old, new) = (NodeId(old), NodeId(new));
    TopologyChange::MemberReplaced { seen: MembersVersion(seen), old, new, member: member(name) }
}

fn member(name: &str) -> Member {
    Member {
        zone: String::new(),
        name: name.into(),
        grpc: format!("{name}:1"),
        sip: format!("{name}:2"),
        advertise: String::new(),
        incarnation: 1,
        level: 1,
        secrets: Vec::new(),
        site: String::new(),
    }
}
