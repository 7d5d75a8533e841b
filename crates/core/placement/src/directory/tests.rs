use super::*;

#[test]
fn a_cluster_is_bootstrapped_once() {
    let mut directory = bootstrapped(&[(1, "a"), (2, "b")]);
    let before = directory.clone();

    let again = TopologyChange::Bootstrapped {
        cluster: ClusterId(8),
        slots: SlotTable::round_robin(4),
        members: BTreeMap::from([(NodeId(9), member("z"))]),
    };

    assert_eq!(directory.apply(11, again), Err(ChangeRefused::AlreadyBootstrapped));
    assert_eq!(directory, before);
    assert_eq!((directory.cluster, directory.version, directory.level), (ClusterId(7), 10, 1));
}

#[test]
fn a_bootstrap_without_members_or_with_a_duplicate_name_is_refused() {
    for members in [vec![], vec![(1, "a"), (2, "a")]] {
        let mut directory = Topology::default();

        assert_eq!(directory.apply(10, bootstrap(&members)), Err(ChangeRefused::InvalidBootstrap));
        assert_eq!(directory, Topology::default());
    }
}

#[test]
fn changes_before_the_bootstrap_are_refused() {
    let mut directory = Topology::default();

    let up = TopologyChange::NodeUp { node: NodeId(1), member: member("a") };

    assert_eq!(directory.apply(3, up), Err(ChangeRefused::NotBootstrapped));
}

#[test]
fn a_restarted_node_updates_its_addresses() {
    let mut directory = bootstrapped(&[(1, "a"), (2, "b")]);
    let moved = Member { grpc: "elsewhere:1".into(), incarnation: 2, ..member("b") };

    directory.apply(12, TopologyChange::NodeUp { node: NodeId(2), member: moved.clone() }).unwrap();

    assert_eq!((directory.version, directory.members_version), (12, 10));
    assert_eq!(directory.members[&NodeId(2)], moved);
}

#[test]
fn a_repeated_start_changes_nothing() {
    let mut directory = bootstrapped(&[(1, "a")]);
    let up = TopologyChange::NodeUp { node: NodeId(1), member: Member { incarnation: 2, ..member("a") } };
    directory.apply(12, up.clone()).unwrap();

    directory.apply(13, up).unwrap();

    assert_eq!(directory.version, 12);
}

#[test]
fn an_older_start_is_refused() {
    let mut directory = bootstrapped(&[(1, "a")]);
    let up = |incarnation| TopologyChange::NodeUp {
        node: NodeId(1),
        member: Member { incarnation, ..member("a") },
    };
    directory.apply(12, up(5)).unwrap();

    assert_eq!(
        directory.apply(13, up(4)),
        Err(ChangeRefused::OldStart { node: NodeId(1), known: 5, reported: 4 })
    );
    assert_eq!(directory.version, 12);
}

#[test]
fn a_replaced_id_is_never_used_again() {
    let mut directory = bootstrapped(&[(1, "a"), (2, "b")]);

    directory.apply(12, replace(10, 2, 5, "b")).unwrap();

    assert_eq!(directory.members.keys().copied().collect::<Vec<_>>(), [NodeId(1), NodeId(5)]);
    assert_eq!(directory.gone, BTreeMap::from([(NodeId(2), 12)]));
    assert_eq!(directory.apply(13, replace(12, 5, 2, "b")), Err(ChangeRefused::UsedId(NodeId(2))));
    let up = TopologyChange::NodeUp { node: NodeId(2), member: member("b") };
    assert_eq!(directory.apply(14, up), Err(ChangeRefused::NoMember(NodeId(2))));
}

#[test]
fn of_two_changes_based_on_the_same_members_the_second_is_refused() {
    let mut directory = bootstrapped(&[(1, "a"), (2, "b"), (3, "c")]);

    directory.apply(12, replace(10, 2, 5, "b")).unwrap();

    assert_eq!(directory.apply(13, replace(10, 3, 6, "c")), Err(ChangeRefused::Overtaken));
    assert_eq!(directory.apply(14, replace(12, 3, 6, "c")), Ok(()));
}

#[test]
fn a_name_stays_with_one_member() {
    let mut directory = bootstrapped(&[(1, "a"), (2, "b")]);

    assert_eq!(directory.apply(12, replace(10, 2, 5, "a")), Err(ChangeRefused::UsedName("a".into())));
    assert_eq!(directory.apply(13, replace(10, 9, 5, "c")), Err(ChangeRefused::NoMember(NodeId(9))));
    let added =
        TopologyChange::MemberAdded { seen: MembersVersion(10), node: NodeId(5), member: member("b") };
    assert_eq!(directory.apply(14, added), Err(ChangeRefused::UsedName("b".into())));
    assert!(directory.gone.is_empty() && directory.version == 10);
}

#[test]
fn the_last_member_cannot_be_removed() {
    let mut directory = bootstrapped(&[(1, "a")]);
    let added =
        TopologyChange::MemberAdded { seen: MembersVersion(10), node: NodeId(2), member: member("b") };
    let removed =
        |seen, node| TopologyChange::MemberRemoved { seen: MembersVersion(seen), node: NodeId(node) };

    directory.apply(11, added).unwrap();
    directory.apply(12, removed(11, 1)).unwrap();

    assert_eq!(directory.apply(13, removed(12, 2)), Err(ChangeRefused::LastMember));
    assert_eq!(directory.id_of("b"), Some(NodeId(2)));
    assert_eq!(directory.id_of("a"), None);
}

#[test]
fn a_member_is_withdrawn_before_its_removal_and_a_removed_name_needs_permission_to_join() {
    for (withdrawal, is_barred) in [(Withdrawal::Leaving, false), (Withdrawal::Removed, true)] {
        let mut directory = raised(&[(1, "a"), (2, "b")]);
        let removed = |seen| TopologyChange::MemberRemoved { seen: MembersVersion(seen), node: NodeId(2) };
        let added = |seen, node| TopologyChange::MemberAdded {
            seen: MembersVersion(seen),
            node: NodeId(node),
            member: member("b"),
        };

        assert_eq!(directory.apply(12, removed(10)), Err(ChangeRefused::NotLeaving(NodeId(2))));
        directory.apply(13, withdrawn(10, 2, Some(withdrawal))).unwrap();
        assert_eq!((directory.version, directory.staying()), (13, [NodeId(1)].into()));
        assert_eq!(directory.apply(14, replace(13, 2, 5, "b")), Err(ChangeRefused::Leaving(NodeId(2))));
        directory.apply(15, removed(13)).unwrap();

        assert!(directory.withdrawn.is_empty() && directory.gone.contains_key(&NodeId(2)));
        let refused = Err(ChangeRefused::Barred("b".into()));
        assert_eq!(directory.apply(16, added(15, 6)), if is_barred { refused } else { Ok(()) });
        if is_barred {
            directory.apply(17, TopologyChange::NameAllowed { name: "b".into() }).unwrap();
            assert_eq!(directory.apply(18, added(15, 6)), Ok(()));
        }
    }
}

#[test]
fn the_last_serving_member_cannot_be_withdrawn() {
    let mut directory = raised(&[(1, "a"), (2, "b")]);

    directory.apply(12, withdrawn(10, 1, Some(Withdrawal::Drained))).unwrap();

    for withdrawal in [Withdrawal::Drained, Withdrawal::Leaving, Withdrawal::Removed] {
        assert_eq!(directory.apply(13, withdrawn(12, 2, Some(withdrawal))), Err(ChangeRefused::LastMember));
    }
    assert_eq!(directory.apply(14, withdrawn(10, 1, None)), Err(ChangeRefused::Overtaken));
    assert_eq!(directory.apply(15, withdrawn(12, 9, None)), Err(ChangeRefused::NoMember(NodeId(9))));
}

#[test]
fn a_restart_ends_draining_but_not_leaving() {
    let mut directory = raised(&[(1, "a"), (2, "b"), (3, "c")]);
    directory.apply(12, withdrawn(10, 1, Some(Withdrawal::Drained))).unwrap();
    directory.apply(13, withdrawn(12, 2, Some(Withdrawal::Removed))).unwrap();
    let up = |node, name, incarnation, grpc: &str| {
        let member = Member { incarnation, grpc: grpc.into(), ..member(name) };
        TopologyChange::NodeUp { node: NodeId(node), member }
    };

    directory.apply(14, up(1, "a", 1, "moved:1")).unwrap();
    assert!(directory.withdrawn.contains_key(&NodeId(1)), "it has not started again");
    directory.apply(15, up(1, "a", 2, "a:1")).unwrap();
    directory.apply(16, up(2, "b", 2, "b:1")).unwrap();

    assert_eq!(directory.withdrawn, [(NodeId(2), Withdrawal::Removed)].into());
}

#[test]
fn a_raised_level_is_refused_if_the_directory_changed_since() {
    let mut directory = bootstrapped(&[(1, "a"), (2, "b")]);
    let raised = |version, level| TopologyChange::LevelRaised { version, level };
    let restarted =
        TopologyChange::NodeUp { node: NodeId(2), member: Member { incarnation: 2, ..member("b") } };

    directory.apply(11, restarted).unwrap();
    assert_eq!(directory.apply(12, raised(10, 2)), Err(ChangeRefused::Overtaken));
    assert_eq!((directory.version, directory.level), (11, 1));
    directory.apply(13, raised(11, 2)).unwrap();
    assert_eq!((directory.version, directory.members_version, directory.level), (13, 10, 2));
    directory.apply(14, raised(11, 2)).unwrap();
    directory.apply(15, raised(13, 1)).unwrap();

    assert_eq!((directory.version, directory.level), (13, 2));
}

/// An upgrade from level 1 with a downgrade in between.
#[test]
fn restarts_of_both_releases_do_not_change_the_level() {
    let mut directory = bootstrapped(&[(1, "a"), (2, "b"), (3, "c")]);
    let mut position = 10;
    let mut start = |directory: &mut Topology, node, name, incarnation| {
        position += 1;
        // A build of level 1 writes its own level, later builds that of the cluster.
        let member = Member { incarnation, level: directory.level, ..member(name) };
        directory.apply(position, TopologyChange::NodeUp { node: NodeId(node), member }).unwrap();
    };

    for (node, name, incarnation) in
        [(1, "a", 2), (2, "b", 2), (2, "b", 3), (3, "c", 2), (2, "b", 4), (1, "a", 3)]
    {
        start(&mut directory, node, name, incarnation);
        assert_eq!(directory.level, 1);
    }
    directory.apply(20, TopologyChange::LevelRaised { version: 16, level: 2 }).unwrap();

    assert_eq!(directory.level, 2);
}

#[test]
fn the_level_rises_to_the_lowest_of_all_records_and_never_decreases() {
    let mut directory = bootstrapped(&[(1, "a"), (2, "b")]);
    let up = |node, name, incarnation, level| TopologyChange::NodeUp {
        node: NodeId(node),
        member: Member { incarnation, level, ..member(name) },
    };

    directory.apply(11, up(1, "a", 2, 3)).unwrap();
    assert_eq!(directory.level, 1);
    directory.apply(12, up(2, "b", 2, 2)).unwrap();
    assert_eq!(directory.level, 2);
    directory.apply(13, up(2, "b", 3, 1)).unwrap();
    assert_eq!(directory.level, 2);
}

#[test]
fn the_number_of_former_ids_is_limited() {
    let mut directory = bootstrapped(&[(1, "a")]);
    for n in 0..MAX_GONE as u64 + 10 {
        directory.apply(11 + n, replace(10 + n, 1 + n, 2 + n, "a")).unwrap();
    }

    assert_eq!(directory.gone.len(), MAX_GONE);
    assert_eq!(directory.gone.first_key_value(), Some((&NodeId(11), &21)));
}

#[test]
fn members_of_a_second_site_are_standbys_and_a_third_site_is_refused() {
    let mut directory = raised(&[(1, "a")]);
    let mut join = |node: u64, site: &str| {
        let (seen, member) = (
            MembersVersion(directory.members_version),
            Member { site: site.into(), ..member(&node.to_string()) },
        );
        directory.apply(20 + node, TopologyChange::MemberAdded { seen, node: NodeId(node), member })
    };

    let joined = [join(2, "far"), join(3, ""), join(4, "far"), join(5, "fra")];
    directory.apply(30, replace(24, 4, 6, "4")).unwrap();

    assert_eq!(joined, [Ok(()), Ok(()), Ok(()), Err(ChangeRefused::ThirdSite("fra".into()))]);
    assert_eq!(
        [directory.staying(), directory.standby],
        [[1, 3], [2, 6]].map(|nodes| nodes.map(NodeId).into())
    );
}

#[test]
fn slots_move_when_a_split_ends_and_no_member_joins_before() {
    let mut directory = splittable();
    let split = halve(&directory, 1);
    let seen = MembersVersion(directory.members_version);
    let joins = TopologyChange::MemberAdded { seen, node: NodeId(4), member: member("d") };

    directory.apply(20, TopologyChange::SplitBegun(split.clone())).unwrap();

    assert_eq!((directory.version, directory.slots.groups().len()), (20, 1));
    for refused in [joins.clone(), TopologyChange::SplitBegun(split.clone())] {
        assert_eq!(directory.apply(21, refused), Err(ChangeRefused::Splitting(GroupId(1))));
    }
    directory.apply(22, TopologyChange::SplitEnded(split.child)).unwrap();
    assert_eq!(directory.slots.slots_of(split.child).collect::<Vec<_>>(), split.slots);
    for repeated in [TopologyChange::SplitBegun(split.clone()), TopologyChange::SplitEnded(split.child)] {
        assert_eq!(directory.apply(23, repeated), Err(ChangeRefused::OutdatedSplit));
    }
    assert_eq!(directory.apply(24, joins), Ok(()));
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
    let mut directory = splittable();
    directory.apply(20, TopologyChange::SplitBegun(halve(&directory, 1))).unwrap();
    directory.apply(21, TopologyChange::SplitEnded(GroupId(2))).unwrap();
    directory.apply(22, TopologyChange::SplitBegun(halve(&directory, 2))).unwrap();
    let sizes = |has: &[u32]| {
        let known = directory.clone().with_states(|group| has.contains(&group.0));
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

fn halve(directory: &Topology, group: u32) -> Split {
    directory.slots.halve(GroupId(group), Slot::new(0).unwrap()).unwrap()
}

fn bootstrapped(members: &[(u64, &str)]) -> Topology {
    let mut directory = Topology::default();
    directory.apply(10, bootstrap(members)).unwrap();
    directory
}

/// At the level at which members can be withdrawn.
fn raised(members: &[(u64, &str)]) -> Topology {
    let mut directory = bootstrapped(members);
    directory.apply(11, TopologyChange::LevelRaised { version: 10, level: MEMBER_CHANGE_LEVEL }).unwrap();
    directory
}

fn withdrawn(seen: u64, node: u64, withdrawal: Option<Withdrawal>) -> TopologyChange {
    TopologyChange::MemberWithdrawn { seen: MembersVersion(seen), node: NodeId(node), withdrawal }
}

fn bootstrap(members: &[(u64, &str)]) -> TopologyChange {
    let members = members.iter().map(|(id, name)| (NodeId(*id), member(name))).collect();
    TopologyChange::Bootstrapped { cluster: ClusterId(7), slots: SlotTable::round_robin(1), members }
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
