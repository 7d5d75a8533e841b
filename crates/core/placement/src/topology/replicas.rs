//! Which members hold each group.
//!
//! Every member holds every group until the cluster has more members than [`Topology::copies`]. From then on each group has [`GroupReplicas`]. A
//! change of them is a move: the leader of the group changes its Raft members, and then settles the move, after which the former replicas
//! remove their copies. Standbys hold every group.

use std::collections::BTreeSet;

use super::{ChangeRefused, SPLIT_LEVEL, Topology};
use crate::{GroupId, NodeId};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupReplicas {
    /// The members that vote once the move has settled. The first one should lead.
    pub voters: Vec<NodeId>,
    /// The members that keep their copies until then.
    pub former: BTreeSet<NodeId>,
    /// The log position at which the voters changed; 0 once that move has settled.
    pub moving_since: u64,
}

impl GroupReplicas {
    pub fn is_moving(&self) -> bool {
        self.moving_since > 0
    }

    pub fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.former.contains(&node)
    }
}

impl Topology {
    /// Returns whether some group is not held by every member.
    pub fn is_placed(&self) -> bool {
        !self.replicas.is_empty()
    }

    /// Returns `None` if every member holds the group. The new group of a split has the replicas of its parent.
    pub fn replicas_of(&self, group: GroupId) -> Option<&GroupReplicas> {
        let split = self.splitting.as_ref().filter(|split| split.child == group);
        self.replicas.get(&split.map_or(group, |split| split.parent))
    }

    /// Returns whether a member has a copy of the group, or is to get one.
    pub fn holds(&self, node: NodeId, group: GroupId) -> bool {
        self.standby.contains(&node) || self.replicas_of(group).is_none_or(|replicas| replicas.contains(node))
    }

    /// Returns whether a member holds a group that others lack.
    pub fn holds_placed(&self, node: NodeId) -> bool {
        self.replicas.values().any(|replicas| replicas.contains(node))
    }

    pub fn is_moving(&self, group: GroupId) -> bool {
        self.replicas_of(group).is_some_and(GroupReplicas::is_moving)
    }

    /// Returns whether the group has too few copies without that of this member: the member holds it, and no former replica stands in.
    pub fn needs(&self, node: NodeId, group: GroupId) -> bool {
        self.holds(node, group) && self.replicas_of(group).is_none_or(|replicas| replicas.former.is_empty())
    }

    /// Returns the members that should neither lead this group nor notify its watchers.
    pub fn withdrawn_from(&self, group: GroupId) -> impl Iterator<Item = NodeId> {
        let former = self.replicas_of(group).into_iter().flat_map(|replicas| &replicas.former);
        self.withdrawn.keys().chain(former).chain(&self.standby).copied()
    }

    pub(super) fn set_copies(&mut self, copies: usize) -> Result<(), ChangeRefused> {
        match &self.splitting {
            _ if self.level < SPLIT_LEVEL => return Err(ChangeRefused::SplitLevel(self.level)),
            Some(split) => return Err(ChangeRefused::Splitting(split.parent)),
            None => self.copies = copies,
        }
        self.pin_groups(0);
        Ok(())
    }

    /// Gives each group the present members as its replicas, if these and `joining` more exceed the copies.
    pub(super) fn pin_groups(&mut self, joining: usize) {
        if self.copies > 0 && !self.is_placed() && self.staying().len() + joining > self.copies {
            let replicas = GroupReplicas { voters: self.active().collect(), ..GroupReplicas::default() };
            self.replicas = self.slots.groups().into_iter().map(|group| (group, replicas.clone())).collect();
        }
    }

    /// Without voters, every member holds the group from now on.
    pub(super) fn place(
        &mut self,
        position: u64,
        group: GroupId,
        voters: Vec<NodeId>,
    ) -> Result<(), ChangeRefused> {
        if self.splitting.as_ref().is_some_and(|split| split.parent == group) {
            return Err(ChangeRefused::Splitting(group));
        }
        let new = BTreeSet::from_iter(voters.iter().copied());
        let are_members = new.len() == voters.len() && new.is_subset(&self.active().collect());
        let replicas =
            self.replicas.get_mut(&group).filter(|_| are_members).ok_or(ChangeRefused::Overtaken)?;
        if voters.is_empty() {
            self.replicas.remove(&group);
            return Ok(());
        }
        let old = BTreeSet::from_iter(std::mem::replace(&mut replicas.voters, voters));
        if old != new {
            replicas.former =
                replicas.former.union(&old).copied().filter(|node| !new.contains(node)).collect();
            replicas.moving_since = position;
        }
        Ok(())
    }

    pub(super) fn settle(&mut self, group: GroupId, moving_since: u64) -> Result<(), ChangeRefused> {
        let replicas = self.replicas.get_mut(&group).filter(|replicas| replicas.moving_since == moving_since);
        let replicas = replicas.ok_or(ChangeRefused::Overtaken)?;
        (replicas.former, replicas.moving_since) = (BTreeSet::new(), 0);
        Ok(())
    }

    /// The successor of a member with a lost disk gets its groups.
    pub(super) fn replace_replica(&mut self, position: u64, old: NodeId, new: NodeId) {
        for replicas in self.replicas.values_mut() {
            replicas.former.remove(&old);
            if let Some(voter) = replicas.voters.iter_mut().find(|voter| **voter == old) {
                (*voter, replicas.moving_since) = (new, position);
            }
        }
    }
}
