//! The topology: the members of the cluster, their addresses, and the group of each slot.
//!
//! It is the state machine of the system group: every member applies the same changes at the same positions of its log.
//! Only [`Topology::apply`] changes it. A change that the state does not allow is refused on every node.
//!
//! The level is the newest format that the logs of the cluster may contain. Members of two releases run at the level of
//! the older one, so that a downgrade is possible until `LevelRaised`. Level 1 has another rule, which is applied
//! here as well: the level is at least the lowest one in the records of the members. So a member's record contains the
//! cluster's present level and not the level that its build supports.
//!
//! An id that was replaced or removed is never used again. The last [`MAX_GONE`] of them are kept, so that a node that
//! returns learns that it was removed.
//!
//! A member is withdrawn before it is removed: the leaders of all groups take it out of their Raft configuration, and it is
//! removed here once no group counts its vote. The withdrawal is stored outside the member's record, which each start of
//! the member overwrites.
//!
//! A member that joins from another site than that of the voters is a standby: it follows every log, never votes and serves nothing. Only a
//! switchover changes its role, so that renaming a site changes no majority.
//!
//! One group is split at a time. The topology announces the split, an entry in the log of the parent performs it, and the table of slots
//! follows when a majority has the new group. No member is admitted or removed in between, because the new group has the voters of that entry.

mod replicas;
mod switchover;

use std::collections::{BTreeMap, BTreeSet};

pub use self::replicas::GroupReplicas;
pub use self::switchover::{SWITCHOVER_LEVEL, SwitchoverRefused};
use crate::{ClusterId, GroupId, NodeId, Slot, SlotTable, Split};

/// The replicated state. It begins as [`Topology::default`], and every member calls [`Topology::apply`] for each log entry,
/// in the order of the log. The fields are read-only for all other code.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    pub cluster: ClusterId,
    /// The cluster was restored under another secret, and is not released yet; see [`Topology::hold`]. Always false below level 4.
    pub is_held: bool,
    /// The log position of the last change; 0 before the bootstrap.
    pub version: u64,
    /// The log position of the last change of the set of members.
    pub members_version: u64,
    /// The newest format that the logs may contain; every member supports it. It never decreases.
    pub level: u32,
    pub slots: SlotTable,
    pub members: BTreeMap<NodeId, Member>,
    /// Ids of former members, with the log position of their removal.
    pub gone: BTreeMap<NodeId, u64>,
    /// Members that lead no group and notify no watcher. Always empty below level 2.
    pub withdrawn: BTreeMap<NodeId, Withdrawal>,
    /// Names that an operator removed, with the log position. They can join again only after `NameAllowed`.
    pub barred: BTreeMap<String, u64>,
    /// The members of the second site. Always empty below [`SITE_LEVEL`].
    pub standby: BTreeSet<NodeId>,
    /// The sites have exchanged their roles, and standbys may still vote or lead.
    pub is_switching_sites: bool,
    /// The split that has begun and not ended.
    pub splitting: Option<Split>,
    /// For each group that a split has made, the group that had its slots before.
    pub parents: BTreeMap<GroupId, GroupId>,
    /// The number of members that hold each group; 0: all.
    pub copies: usize,
    /// Every member holds the groups that are not here.
    pub replicas: BTreeMap<GroupId, GroupReplicas>,
}

/// Why a member leads no group and notifies no watcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Withdrawal {
    /// For maintenance. The member still votes. Ends with its next start, or when an operator resumes it.
    Drained,
    /// The member leaves by itself and may join again.
    Leaving,
    /// An operator removes the member.
    Removed,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    pub name: String,
    /// `host:port` of the gRPC server, and of the SIP link.
    pub grpc: String,
    pub sip: String,
    /// Address at which its gRPC server is tried before `grpc`; empty if not configured, and below [`MEMBER_DETAILS_LEVEL`].
    pub advertise: String,
    /// The number of its last start.
    pub incarnation: u64,
    /// The cluster's level at the last start. At the bootstrap: the level that the build supports.
    pub level: u32,
    /// Ids of its secrets: it signs with the first and accepts all. Empty if it does not report them, and below
    /// [`MEMBER_DETAILS_LEVEL`].
    pub secrets: Vec<u64>,
    /// Empty if its site has no name, and below [`SITE_LEVEL`].
    pub site: String,
    /// Members of one zone may fail together. Empty if it names none, and below [`SITE_LEVEL`].
    pub zone: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopologyChange {
    Bootstrapped {
        cluster: ClusterId,
        slots: SlotTable,
        members: BTreeMap<NodeId, Member>,
        is_held: bool,
    },
    /// Proposed only in a held cluster.
    HoldReleased,
    NodeUp {
        node: NodeId,
        member: Member,
    },
    MemberReplaced {
        seen: MembersVersion,
        old: NodeId,
        new: NodeId,
        member: Member,
    },
    MemberAdded {
        seen: MembersVersion,
        node: NodeId,
        member: Member,
    },
    /// From level 2 on only a member that is leaving is removed, when no group counts its vote any more.
    MemberRemoved {
        seen: MembersVersion,
        node: NodeId,
    },
    /// A member is drained or will leave; `None` cancels that. From level 2 on.
    MemberWithdrawn {
        seen: MembersVersion,
        node: NodeId,
        withdrawal: Option<Withdrawal>,
    },
    /// Allows a removed name to join again. From level 2 on.
    NameAllowed {
        name: String,
    },
    /// Refused unless `version` is the present one: a member that started since may run an older build.
    LevelRaised {
        version: u64,
        level: u32,
    },
    /// From [`SPLIT_LEVEL`] on.
    SplitBegun(Split),
    /// A majority has the state of this new group.
    SplitEnded(GroupId),
    /// From [`SPLIT_LEVEL`] on.
    CopiesSet(usize),
    /// Refused unless `version` is the present one. Without voters every member holds the group.
    GroupPlaced {
        version: u64,
        group: GroupId,
        voters: Vec<NodeId>,
    },
    /// The log of the group has exactly the voters of this move.
    MoveSettled {
        group: GroupId,
        moving_since: u64,
    },
    /// Exchanges the roles of the sites. Refused unless `version` is the present one. From [`SWITCHOVER_LEVEL`] on.
    SwitchoverBegun {
        version: u64,
    },
    /// No standby votes in any group.
    SwitchoverEnded {
        seen: MembersVersion,
    },
}

/// The [`Topology::members_version`] on which a change of the members is based. Of two changes with the same one, the
/// second is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MembersVersion(pub u64);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeRefused {
    #[error("the cluster is bootstrapped already")]
    AlreadyBootstrapped,
    #[error("the cluster is not bootstrapped yet")]
    NotBootstrapped,
    #[error("a bootstrap needs 1 to {MAX_MEMBERS} members with different names")]
    InvalidBootstrap,
    #[error("the members changed meanwhile")]
    Overtaken,
    #[error("node {0} is not a member")]
    NoMember(NodeId),
    #[error("node {0} is a member already, or was one")]
    UsedId(NodeId),
    #[error("the name {0:?} belongs to another member")]
    UsedName(String),
    #[error("node {node} has started {known} times before, not {reported}")]
    OldStart { node: NodeId, known: u64, reported: u64 },
    #[error("there are {MAX_MEMBERS} members already")]
    Full,
    #[error("the last member cannot be removed")]
    LastMember,
    #[error("node {0} is not leaving, so groups may still count its vote")]
    NotLeaving(NodeId),
    #[error("node {0} is leaving")]
    Leaving(NodeId),
    #[error("{0:?} was removed by an operator, who has not allowed it to join again")]
    Barred(String),
    #[error("the cluster has two sites, and {0:?} is neither of them: correct `manager.site`")]
    ThirdSite(String),
    #[error("group {0} is being split; wait until that has ended")]
    Splitting(GroupId),
    #[error("group {0} is moving to other managers; wait until that has ended")]
    Moving(GroupId),
    #[error("the groups changed meanwhile; try again")]
    OutdatedSplit,
    #[error("there are {MAX_GROUPS} groups already, and groups are never merged")]
    TooManyGroups,
    #[error(
        "the cluster is at level {0}, at which groups are not split: finish the upgrade (`vedette ctl upgrade finish`)"
    )]
    SplitLevel(u32),
    #[error(transparent)]
    Switchover(#[from] SwitchoverRefused),
}

pub const MAX_MEMBERS: usize = 64;
/// The level from which every member supports [`Member::advertise`] and [`Member::secrets`].
const MEMBER_DETAILS_LEVEL: u32 = 2;
/// Maximum number of ids in `gone` and of names in `barred`. The oldest is dropped first.
pub const MAX_GONE: usize = 256;
/// The level from which members can be withdrawn, new names can join, and members prove to each other that they know the
/// secret.
pub const MEMBER_CHANGE_LEVEL: u32 = 2;
/// The level from which members have sites.
pub const SITE_LEVEL: u32 = 3;
/// The level from which groups are split.
pub const SPLIT_LEVEL: u32 = 3;
/// No split makes more groups. Each has its own heartbeats, caches and connections to PBXs.
pub const MAX_GROUPS: usize = 32;

impl Member {
    /// Removes the fields that the log of a cluster at this level may not contain.
    pub fn at_level(self, level: u32) -> Member {
        let (site, zone) = if level < SITE_LEVEL { Default::default() } else { (self.site, self.zone) };
        if level < MEMBER_DETAILS_LEVEL {
            Member { level, site, zone, advertise: String::new(), secrets: Vec::new(), ..self }
        } else {
            Member { level, site, zone, ..self }
        }
    }
}

impl Topology {
    /// Returns the topology that the first members agree on before the bootstrap is in the log.
    pub fn initial(cluster: ClusterId, slots: SlotTable, members: BTreeMap<NodeId, Member>) -> Topology {
        let level = lowest_level(&members);
        Topology { cluster, level, slots, members, ..Topology::default() }
    }

    /// Returns whether the bootstrap is in the log.
    pub fn is_bootstrapped(&self) -> bool {
        self.version > 0
    }

    pub fn id_of(&self, name: &str) -> Option<NodeId> {
        self.members.iter().find(|(_, member)| member.name == name).map(|(id, _)| *id)
    }

    /// Returns the name of a member, or the id of another node. For messages.
    pub fn name_of(&self, node: NodeId) -> String {
        self.members.get(&node).map_or_else(|| node.to_string(), |member| member.name.clone())
    }

    /// Returns whether the member will be removed.
    pub fn is_leaving(&self, node: NodeId) -> bool {
        matches!(self.withdrawn.get(&node), Some(Withdrawal::Leaving | Withdrawal::Removed))
    }

    /// Returns the members that vote in the groups that every member holds.
    pub fn staying(&self) -> BTreeSet<NodeId> {
        self.active().filter(|node| !self.is_leaving(*node)).collect()
    }

    /// Returns the members of the site that serves.
    pub fn active(&self) -> impl Iterator<Item = NodeId> {
        self.members.keys().copied().filter(|node| !self.standby.contains(node))
    }

    /// Returns each group that a split has made or is making, with its parent, oldest first.
    pub fn children(&self) -> impl Iterator<Item = (GroupId, GroupId)> {
        let ended = self.parents.iter().map(|(child, parent)| (*child, *parent));
        ended.chain(self.splitting.iter().map(|split| (split.child, split.parent)))
    }

    /// Returns the slots that splits have moved from a group, each with the group that has it now.
    pub fn moved_from(&self, group: GroupId) -> impl Iterator<Item = (Slot, GroupId)> {
        let ancestors =
            |replica| std::iter::successors(self.parents.get(&replica), |of| self.parents.get(of));
        let replicas = Slot::all().zip(self.slots.iter());
        replicas.filter(move |(_, replica)| ancestors(*replica).any(|ancestor| *ancestor == group))
    }

    /// Returns the topology of a member whose logs are before or after the splits that the topology knows. `has_state`: whether the member
    /// has the state of a group that a split has made. Otherwise the parent still has these slots there.
    pub fn with_states(mut self, has_state: impl Fn(GroupId) -> bool) -> Topology {
        self.end_split();
        for (child, parent) in self.parents.clone().into_iter().rev().filter(|(child, _)| !has_state(*child))
        {
            self.slots = self.slots.without(child, parent);
            self.parents.remove(&child);
            self.replicas.remove(&child);
            self.parents.values_mut().filter(|of| **of == child).for_each(|of| *of = parent);
        }
        self
    }

    /// Returns why this split cannot begin, if so.
    pub fn check_split(&self, split: &Split) -> Result<(), ChangeRefused> {
        let has_own_slots = split.slots.iter().all(|slot| self.slots.group_of(*slot) == split.parent);
        let leaves_some = (1..self.slots.slots_of(split.parent).count()).contains(&split.slots.len());
        let leaving = self.members.keys().find(|node| self.is_leaving(**node));
        match (&self.splitting, leaving) {
            _ if self.level < SPLIT_LEVEL => Err(ChangeRefused::SplitLevel(self.level)),
            _ if self.is_switching_sites => Err(SwitchoverRefused::InProgress.into()),
            (Some(other), _) => Err(ChangeRefused::Splitting(other.parent)),
            (_, Some(node)) => Err(ChangeRefused::Leaving(*node)),
            _ if self.is_moving(split.parent) => Err(ChangeRefused::Moving(split.parent)),
            _ if self.slots.groups().len() >= MAX_GROUPS => Err(ChangeRefused::TooManyGroups),
            _ if split.child == self.slots.next_group() && has_own_slots && leaves_some => Ok(()),
            _ => Err(ChangeRefused::OutdatedSplit),
        }
    }

    /// Applies the change at log position `position`. On error nothing is changed.
    pub fn apply(&mut self, position: u64, change: TopologyChange) -> Result<(), ChangeRefused> {
        let before = self.clone();
        match change {
            TopologyChange::Bootstrapped { cluster, slots, members, is_held } => {
                self.bootstrap(position, cluster, slots, members)?;
                self.is_held = is_held;
                return Ok(());
            }
            _ if !self.is_bootstrapped() => return Err(ChangeRefused::NotBootstrapped),
            TopologyChange::MemberReplaced { .. }
            | TopologyChange::MemberAdded { .. }
            | TopologyChange::MemberRemoved { .. }
                if let Some(split) = &self.splitting =>
            {
                return Err(ChangeRefused::Splitting(split.parent));
            }
            TopologyChange::MemberReplaced { .. }
            | TopologyChange::MemberAdded { .. }
            | TopologyChange::MemberWithdrawn { .. }
            | TopologyChange::CopiesSet(_)
            | TopologyChange::GroupPlaced { .. }
                if self.is_switching_sites =>
            {
                return Err(SwitchoverRefused::InProgress.into());
            }
            TopologyChange::SwitchoverBegun { version } if version != self.version => {
                return Err(ChangeRefused::Overtaken);
            }
            TopologyChange::SwitchoverBegun { .. } => self.begin_switchover(position)?,
            TopologyChange::SwitchoverEnded { seen } => {
                self.check_version(seen)?;
                self.is_switching_sites = false;
            }
            TopologyChange::SplitBegun(split) => {
                self.check_split(&split)?;
                self.splitting = Some(split);
            }
            TopologyChange::SplitEnded(child) => match &self.splitting {
                Some(split) if split.child == child => self.end_split(),
                _ => return Err(ChangeRefused::OutdatedSplit),
            },
            TopologyChange::HoldReleased => {
                self.is_held = false;
                self.version = position;
            }
            TopologyChange::CopiesSet(copies) => self.set_copies(copies)?,
            TopologyChange::GroupPlaced { version, .. } if version != self.version => {
                return Err(ChangeRefused::Overtaken);
            }
            TopologyChange::GroupPlaced { group, voters, .. } => self.place(position, group, voters)?,
            TopologyChange::MoveSettled { group, moving_since } => self.settle(group, moving_since)?,
            TopologyChange::NodeUp { node, member } => self.record_start(node, member)?,
            TopologyChange::MemberReplaced { seen, old, new, member } => {
                self.check_version(seen)?;
                self.check_new(new, &member, Some(old))?;
                if self.is_leaving(old) {
                    return Err(ChangeRefused::Leaving(old));
                }
                let is_standby = self.standby.contains(&old);
                self.remove(position, old)?;
                self.add(position, new, member, is_standby);
                self.replace_replica(position, old, new);
            }
            TopologyChange::MemberAdded { seen, node, member } => {
                self.check_version(seen)?;
                self.check_new(node, &member, None)?;
                if self.members.len() >= MAX_MEMBERS {
                    return Err(ChangeRefused::Full);
                }
                if self.barred.contains_key(&member.name) {
                    return Err(ChangeRefused::Barred(member.name));
                }
                let is_standby = self.joins_as_standby(&member)?;
                self.pin_groups(usize::from(!is_standby));
                self.add(position, node, member, is_standby);
            }
            TopologyChange::MemberRemoved { seen, node } => {
                self.check_version(seen)?;
                if self.members.len() == 1 {
                    return Err(ChangeRefused::LastMember);
                }
                if self.level >= MEMBER_CHANGE_LEVEL
                    && self.members.contains_key(&node)
                    && (!self.is_leaving(node) || self.holds_placed(node))
                {
                    return Err(ChangeRefused::NotLeaving(node));
                }
                self.remove(position, node)?;
            }
            TopologyChange::MemberWithdrawn { seen, node, withdrawal } => {
                self.check_version(seen)?;
                self.withdraw(position, node, withdrawal)?;
            }
            TopologyChange::NameAllowed { name } => drop(self.barred.remove(&name)),
            TopologyChange::LevelRaised { version, level } => {
                return self.raise_level(position, version, level);
            }
        }
        if (&before.members, &before.withdrawn, &before.barred, &before.splitting)
            != (&self.members, &self.withdrawn, &self.barred, &self.splitting)
            || (before.copies, &before.replicas) != (self.copies, &self.replicas)
            || before.is_switching_sites != self.is_switching_sites
        {
            self.version = position;
            self.level = self.level.max(lowest_level(&self.members));
        }
        Ok(())
    }

    fn bootstrap(
        &mut self,
        position: u64,
        cluster: ClusterId,
        slots: SlotTable,
        members: BTreeMap<NodeId, Member>,
    ) -> Result<(), ChangeRefused> {
        if self.is_bootstrapped() {
            return Err(ChangeRefused::AlreadyBootstrapped);
        }
        let mut names: Vec<_> = members.values().map(|member| &member.name).collect();
        names.sort_unstable();
        names.dedup();
        if names.len() != members.len() || members.is_empty() || members.len() > MAX_MEMBERS {
            return Err(ChangeRefused::InvalidBootstrap);
        }
        *self = Topology::initial(cluster, slots, members);
        (self.version, self.members_version) = (position, position);
        Ok(())
    }

    fn record_start(&mut self, node: NodeId, started: Member) -> Result<(), ChangeRefused> {
        let known = self.members.get_mut(&node).ok_or(ChangeRefused::NoMember(node))?;
        if known.name != started.name {
            return Err(ChangeRefused::UsedName(known.name.clone()));
        }
        if started.incarnation < known.incarnation {
            return Err(ChangeRefused::OldStart {
                node,
                known: known.incarnation,
                reported: started.incarnation,
            });
        }
        if started.incarnation > known.incarnation && self.withdrawn.get(&node) == Some(&Withdrawal::Drained)
        {
            self.withdrawn.remove(&node);
        }
        *known = started;
        Ok(())
    }

    fn withdraw(
        &mut self,
        position: u64,
        node: NodeId,
        withdrawal: Option<Withdrawal>,
    ) -> Result<(), ChangeRefused> {
        if !self.members.contains_key(&node) {
            return Err(ChangeRefused::NoMember(node));
        }
        if withdrawal.is_some()
            && self.active().all(|other| other == node || self.withdrawn.contains_key(&other))
        {
            return Err(ChangeRefused::LastMember);
        }
        match withdrawal {
            Some(withdrawal) => self.withdrawn.insert(node, withdrawal),
            None => self.withdrawn.remove(&node),
        };
        self.members_version = position;
        Ok(())
    }

    fn raise_level(&mut self, position: u64, version: u64, level: u32) -> Result<(), ChangeRefused> {
        if level <= self.level {
            return Ok(());
        }
        if version != self.version {
            return Err(ChangeRefused::Overtaken);
        }
        (self.version, self.level) = (position, level);
        Ok(())
    }

    fn end_split(&mut self) {
        if let Some(split) = self.splitting.take() {
            self.slots = self.slots.with_moved(split.moves());
            self.parents.insert(split.child, split.parent);
            let inherited = self.replicas.get(&split.parent).cloned();
            self.replicas.extend(inherited.map(|replicas| (split.child, replicas)));
        }
    }

    fn check_version(&self, seen: MembersVersion) -> Result<(), ChangeRefused> {
        if seen.0 == self.members_version { Ok(()) } else { Err(ChangeRefused::Overtaken) }
    }

    fn check_new(
        &self,
        node: NodeId,
        member: &Member,
        instead_of: Option<NodeId>,
    ) -> Result<(), ChangeRefused> {
        if self.members.contains_key(&node) || self.gone.contains_key(&node) {
            return Err(ChangeRefused::UsedId(node));
        }
        match self.id_of(&member.name) {
            Some(replica) if Some(replica) != instead_of => Err(ChangeRefused::UsedName(member.name.clone())),
            _ => Ok(()),
        }
    }

    fn joins_as_standby(&self, member: &Member) -> Result<bool, ChangeRefused> {
        let is_near = |node: NodeId| self.members.get(&node).is_some_and(|other| other.site == member.site);
        if self.active().any(is_near) {
            Ok(false)
        } else if self.standby.is_empty() || self.standby.iter().copied().any(is_near) {
            Ok(true)
        } else {
            Err(ChangeRefused::ThirdSite(member.site.clone()))
        }
    }

    fn add(&mut self, position: u64, node: NodeId, member: Member, is_standby: bool) {
        self.standby.extend(is_standby.then_some(node));
        self.members.insert(node, member);
        self.members_version = position;
    }

    fn remove(&mut self, position: u64, node: NodeId) -> Result<(), ChangeRefused> {
        let member = self.members.remove(&node).ok_or(ChangeRefused::NoMember(node))?;
        self.standby.remove(&node);
        self.gone.insert(node, position);
        forget_oldest(&mut self.gone);
        if self.withdrawn.remove(&node) == Some(Withdrawal::Removed) {
            self.barred.insert(member.name, position);
            forget_oldest(&mut self.barred);
        }
        self.members_version = position;
        Ok(())
    }
}

/// Removes the entry with the lowest log position if there are more than [`MAX_GONE`].
fn forget_oldest<K: Ord + Clone>(gone: &mut BTreeMap<K, u64>) {
    if gone.len() > MAX_GONE
        && let Some(oldest) = gone.iter().min_by_key(|(_, at)| **at).map(|(it, _)| it.clone())
    {
        gone.remove(&oldest);
    }
}

fn lowest_level(members: &BTreeMap<NodeId, Member>) -> u32 {
    members.values().map(|member| member.level).min().unwrap_or(0)
}

#[cfg(test)]
mod tests;
