//! Converts the topology and its changes to the messages of `directory.proto` and `membership.proto`, and back.

use std::collections::BTreeMap;

use bytes::Bytes;
use placement::topology::{GroupReplicas, Member, MembersVersion, TopologyChange, Withdrawal};
use placement::{ClusterId, GroupId, NodeId, Slot, SlotTable, Split, Topology};
use prost::Message;
use proto::v1::{self, directory_change::Kind};

/// The bytes are not a valid record for this build. Only `UnknownKind` may be valid for newer builds.
#[derive(Debug, thiserror::Error)]
pub enum BadRecord {
    #[error("a change of the topology cannot be read: {0}")]
    Bytes(#[from] prost::DecodeError),
    #[error("a change of the topology is of a kind that this build does not know")]
    UnknownKind,
    #[error("{0} of the topology is missing or invalid")]
    Part(&'static str),
}

pub fn state(topology: &Topology) -> v1::DirectoryState {
    let is_standby = |member: &v1::DirectoryMember| topology.standby.contains(&NodeId(member.node));
    let (standby, members) = members(&topology.members).into_iter().partition(is_standby);
    v1::DirectoryState {
        cluster: topology.cluster.0,
        version: topology.version,
        level: topology.level,
        slots: slots(&topology.slots),
        members,
        standby,
        copies: topology.copies as u32,
        holders: replicas(topology),
    }
}

pub fn replicas(topology: &Topology) -> Vec<v1::GroupHolders> {
    let of_group = |(group, replicas): (&GroupId, &GroupReplicas)| v1::GroupHolders {
        group: group.0,
        voters: replicas.voters.iter().map(|node| node.0).collect(),
        former: replicas.former.iter().map(|node| node.0).collect(),
        moving_since: replicas.moving_since,
    };
    topology.replicas.iter().map(of_group).collect()
}

fn read_replicas(replicas: v1::GroupHolders) -> Result<(GroupId, GroupReplicas), BadRecord> {
    let v1::GroupHolders { group, voters, former, moving_since } = replicas;
    let (voters, former): (Vec<_>, _) =
        (voters.into_iter().map(NodeId).collect(), former.into_iter().map(NodeId).collect());
    if voters.is_empty() {
        Err(BadRecord::Part("a replica"))
    } else {
        Ok((GroupId(group), GroupReplicas { voters, former, moving_since }))
    }
}

pub fn record(topology: &Topology) -> v1::DirectoryRecord {
    let gone = topology.gone.iter().map(|(node, at)| v1::GoneNode { node: node.0, at: *at });
    let withdrawn = topology.withdrawn.iter().map(|(node, withdrawal)| v1::WithdrawnMember {
        node: node.0,
        withdrawal: write_withdrawal(Some(*withdrawal)).into(),
    });
    let barred = topology.barred.iter().map(|(name, at)| v1::BarredName { name: name.clone(), at: *at });
    let parents =
        topology.parents.iter().map(|(group, parent)| v1::GroupParent { group: group.0, parent: parent.0 });
    v1::DirectoryRecord {
        splitting: topology.splitting.as_ref().map(split),
        parents: parents.collect(),
        is_switching_sites: topology.is_switching_sites,
        state: Some(state(topology)),
        members_version: topology.members_version,
        gone: gone.collect(),
        withdrawn: withdrawn.collect(),
        barred: barred.collect(),
        is_held: topology.is_held,
    }
}

pub fn read_record(record: v1::DirectoryRecord) -> Result<Topology, BadRecord> {
    let state = record.state.ok_or(BadRecord::Part("the state"))?;
    let withdrawn = record.withdrawn.into_iter().map(|member| {
        let withdrawal = read_withdrawal(member.withdrawal)?.ok_or(BadRecord::Part("a withdrawal"))?;
        Ok((NodeId(member.node), withdrawal))
    });
    Ok(Topology {
        cluster: ClusterId(state.cluster),
        is_held: record.is_held,
        version: state.version,
        members_version: record.members_version,
        is_switching_sites: record.is_switching_sites,
        level: state.level,
        copies: state.copies as usize,
        replicas: state.holders.into_iter().map(read_replicas).collect::<Result<_, _>>()?,
        slots: read_slots(state.slots)?,
        standby: state.standby.iter().map(|member| NodeId(member.node)).collect(),
        members: read_members([state.members, state.standby].concat()),
        gone: record.gone.into_iter().map(|gone| (NodeId(gone.node), gone.at)).collect(),
        withdrawn: withdrawn.collect::<Result<_, BadRecord>>()?,
        barred: record.barred.into_iter().map(|barred| (barred.name, barred.at)).collect(),
        splitting: record.splitting.map(read_split).transpose()?,
        parents: record.parents.into_iter().map(read_parent).collect::<Result<_, _>>()?,
    })
}

pub fn member(node: NodeId, member: &Member) -> v1::DirectoryMember {
    let Member { name, grpc, sip, advertise, incarnation, level, secrets, site, zone } = member.clone();
    v1::DirectoryMember { node: node.0, name, grpc, sip, incarnation, level, advertise, secrets, site, zone }
}

pub fn read_member(member: v1::DirectoryMember) -> (NodeId, Member) {
    let v1::DirectoryMember { node, name, grpc, sip, incarnation, level, advertise, secrets, site, zone } =
        member;
    (NodeId(node), Member { name, grpc, sip, advertise, incarnation, level, secrets, site, zone })
}

pub fn split(split: &Split) -> v1::GroupSplit {
    let slots = split.slots.iter().map(|slot| slot.number().into()).collect();
    v1::GroupSplit { parent: split.parent.0, child: split.child.0, slots }
}

pub fn read_split(split: v1::GroupSplit) -> Result<Split, BadRecord> {
    let slots: Option<_> = split.slots.into_iter().map(|slot| Slot::new(slot.try_into().ok()?)).collect();
    let slots = slots.ok_or(BadRecord::Part("a slot of a split"))?;
    Ok(Split { parent: GroupId(split.parent), child: GroupId(split.child), slots })
}

/// A parent has the lower number, so the ancestors of a group form no loop.
fn read_parent(v1::GroupParent { group, parent }: v1::GroupParent) -> Result<(GroupId, GroupId), BadRecord> {
    (parent < group).then_some((GroupId(group), GroupId(parent))).ok_or(BadRecord::Part("a parent"))
}

pub fn change(change: &TopologyChange) -> Bytes {
    let kind = match change {
        TopologyChange::Bootstrapped { cluster, slots: table, members: founders, is_held } => {
            Kind::Born(v1::Born {
                cluster: cluster.0,
                slots: slots(table),
                members: members(founders),
                is_held: *is_held,
            })
        }
        TopologyChange::HoldReleased => Kind::HoldReleased(true),
        TopologyChange::NodeUp { node, member: details } => Kind::NodeUp(member(*node, details)),
        TopologyChange::MemberReplaced { seen, old, new, member: details } => {
            let member = Some(member(*new, details));
            Kind::Replaced(v1::MemberReplaced { seen: seen.0, old: old.0, member })
        }
        TopologyChange::MemberAdded { seen, node, member: details } => {
            Kind::Added(v1::MemberAdded { seen: seen.0, member: Some(member(*node, details)) })
        }
        TopologyChange::MemberRemoved { seen, node } => {
            Kind::Removed(v1::MemberRemoved { seen: seen.0, node: node.0 })
        }
        TopologyChange::LevelRaised { version, level } => {
            Kind::LevelRaised(v1::LevelRaised { version: *version, level: *level })
        }
        TopologyChange::MemberWithdrawn { seen, node, withdrawal } => Kind::Withdrawn(v1::MemberWithdrawn {
            seen: seen.0,
            node: node.0,
            withdrawal: write_withdrawal(*withdrawal).into(),
        }),
        TopologyChange::NameAllowed { name } => Kind::NameAllowed(name.clone()),
        TopologyChange::SplitBegun(begun) => Kind::SplitBegun(split(begun)),
        TopologyChange::SplitEnded(child) => Kind::SplitEnded(child.0),
        TopologyChange::SwitchoverBegun { version } => Kind::SwitchoverBegun(*version),
        TopologyChange::SwitchoverEnded { seen } => Kind::SwitchoverEnded(seen.0),
        TopologyChange::CopiesSet(copies) => Kind::CopiesSet(*copies as u32),
        TopologyChange::GroupPlaced { version, group, voters } => Kind::Placed(v1::GroupPlaced {
            version: *version,
            group: group.0,
            voters: voters.iter().map(|node| node.0).collect(),
        }),
        TopologyChange::MoveSettled { group, moving_since } => {
            Kind::Settled(v1::MoveSettled { group: group.0, moving_since: *moving_since })
        }
    };
    v1::DirectoryChange { kind: Some(kind) }.encode_to_vec().into()
}

pub fn read_change(bytes: Bytes) -> Result<TopologyChange, BadRecord> {
    let named =
        |member: Option<v1::DirectoryMember>| member.map(read_member).ok_or(BadRecord::Part("a member"));
    // A change of an unknown kind still has bytes.
    if bytes.is_empty() {
        return Err(BadRecord::Part("a change"));
    }
    Ok(match v1::DirectoryChange::decode(bytes)?.kind.ok_or(BadRecord::UnknownKind)? {
        Kind::Born(born) => TopologyChange::Bootstrapped {
            cluster: ClusterId(born.cluster),
            slots: read_slots(born.slots)?,
            members: read_members(born.members),
            is_held: born.is_held,
        },
        Kind::HoldReleased(_) => TopologyChange::HoldReleased,
        Kind::NodeUp(details) => {
            let (node, member) = read_member(details);
            TopologyChange::NodeUp { node, member }
        }
        Kind::Replaced(replaced) => {
            let (new, member) = named(replaced.member)?;
            TopologyChange::MemberReplaced {
                seen: MembersVersion(replaced.seen),
                old: NodeId(replaced.old),
                new,
                member,
            }
        }
        Kind::Added(added) => {
            let (node, member) = named(added.member)?;
            TopologyChange::MemberAdded { seen: MembersVersion(added.seen), node, member }
        }
        Kind::Removed(removed) => {
            TopologyChange::MemberRemoved { seen: MembersVersion(removed.seen), node: NodeId(removed.node) }
        }
        Kind::LevelRaised(v1::LevelRaised { version, level }) => {
            TopologyChange::LevelRaised { version, level }
        }
        Kind::Withdrawn(withdrawn) => TopologyChange::MemberWithdrawn {
            seen: MembersVersion(withdrawn.seen),
            node: NodeId(withdrawn.node),
            withdrawal: read_withdrawal(withdrawn.withdrawal)?,
        },
        Kind::NameAllowed(name) => TopologyChange::NameAllowed { name },
        Kind::SplitBegun(begun) => TopologyChange::SplitBegun(read_split(begun)?),
        Kind::SplitEnded(child) => TopologyChange::SplitEnded(GroupId(child)),
        Kind::SwitchoverBegun(version) => TopologyChange::SwitchoverBegun { version },
        Kind::SwitchoverEnded(seen) => TopologyChange::SwitchoverEnded { seen: MembersVersion(seen) },
        Kind::CopiesSet(copies) => TopologyChange::CopiesSet(copies as usize),
        Kind::Placed(v1::GroupPlaced { version, group, voters }) => TopologyChange::GroupPlaced {
            version,
            group: GroupId(group),
            voters: voters.into_iter().map(NodeId).collect(),
        },
        Kind::Settled(v1::MoveSettled { group, moving_since }) => {
            TopologyChange::MoveSettled { group: GroupId(group), moving_since }
        }
    })
}

fn write_withdrawal(withdrawal: Option<Withdrawal>) -> v1::Withdrawal {
    match withdrawal {
        None => v1::Withdrawal::Unspecified,
        Some(Withdrawal::Drained) => v1::Withdrawal::Drained,
        Some(Withdrawal::Leaving) => v1::Withdrawal::Leaving,
        Some(Withdrawal::Removed) => v1::Withdrawal::Removed,
    }
}

fn read_withdrawal(withdrawal: i32) -> Result<Option<Withdrawal>, BadRecord> {
    match v1::Withdrawal::try_from(withdrawal) {
        Ok(v1::Withdrawal::Unspecified) => Ok(None),
        Ok(v1::Withdrawal::Drained) => Ok(Some(Withdrawal::Drained)),
        Ok(v1::Withdrawal::Leaving) => Ok(Some(Withdrawal::Leaving)),
        Ok(v1::Withdrawal::Removed) => Ok(Some(Withdrawal::Removed)),
        // A newer build may know it.
        Err(_) => Err(BadRecord::UnknownKind),
    }
}

fn slots(table: &SlotTable) -> Vec<u32> {
    table.iter().map(|group| group.0).collect()
}

fn read_slots(slots: Vec<u32>) -> Result<SlotTable, BadRecord> {
    SlotTable::of(slots.into_iter().map(GroupId)).ok_or(BadRecord::Part("the slot table"))
}

fn members(members: &BTreeMap<NodeId, Member>) -> Vec<v1::DirectoryMember> {
    members.iter().map(|(node, details)| member(*node, details)).collect()
}

fn read_members(members: Vec<v1::DirectoryMember>) -> BTreeMap<NodeId, Member> {
    members.into_iter().map(read_member).collect()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_topology_is_decoded_as_it_was_encoded() {
        let topology = Topology {
            is_held: true,
            version: 40,
            members_version: 30,
            is_switching_sites: true,
            level: 2,
            gone: [(NodeId(4), 30)].into(),
            withdrawn: [(NodeId(1), Withdrawal::Drained), (NodeId(2), Withdrawal::Leaving)].into(),
            barred: [("d".into(), 20)].into(),
            ..Topology::initial(ClusterId(7), SlotTable::round_robin(3), founders())
        };

        assert_eq!(read_record(record(&topology)).unwrap(), topology);
    }

    #[test]
    fn every_change_is_decoded_as_it_was_encoded() {
        let (seen, node, details) = (MembersVersion(9), NodeId(1 << 47), founders()[&NodeId(1)].clone());
        let changes = [
            TopologyChange::Bootstrapped {
                cluster: ClusterId(7),
                slots: SlotTable::round_robin(2),
                members: founders(),
                is_held: true,
            },
            TopologyChange::HoldReleased,
            TopologyChange::NodeUp { node, member: details.clone() },
            TopologyChange::MemberReplaced { seen, old: NodeId(1), new: node, member: details.clone() },
            TopologyChange::MemberAdded { seen, node, member: details },
            TopologyChange::MemberRemoved { seen, node },
            TopologyChange::LevelRaised { version: 9, level: 2 },
            TopologyChange::MemberWithdrawn { seen, node, withdrawal: Some(Withdrawal::Removed) },
            TopologyChange::MemberWithdrawn { seen, node, withdrawal: None },
            TopologyChange::NameAllowed { name: "d".into() },
        ];
        for it in changes {
            assert_eq!(read_change(change(&it)).unwrap(), it);
        }
    }

    #[test]
    fn unknown_and_invalid_changes_have_different_errors() {
        // Field 99 of a later build.
        let unknown = Bytes::from_static(&[0x9a, 0x06, 0x00]);

        assert_matches!(read_change(unknown), Err(BadRecord::UnknownKind));
        assert_matches!(read_change(Bytes::from_static(&[0xff])), Err(BadRecord::Bytes(_)));
        let short = v1::Born { cluster: 7, slots: vec![1; 1023], members: vec![], is_held: false };
        let short = v1::DirectoryChange { kind: Some(Kind::Born(short)) }.encode_to_vec();
        assert_matches!(read_change(short.into()), Err(BadRecord::Part("the slot table")));
    }

    fn founders() -> BTreeMap<NodeId, Member> {
        let member = |name: &str| Member {
            zone: "a".into(),
            name: name.into(),
            grpc: format!("{name}:1"),
            sip: format!("{name}:2"),
            advertise: format!("10.0.0.1:{}", name.len()),
            incarnation: 3,
            level: 1,
            secrets: vec![7, 8],
            site: String::new(),
        };
        [(NodeId(1), member("a")), (NodeId(2), member("b"))].into()
    }
}
