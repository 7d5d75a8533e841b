//! A planned change of the serving site.
//!
//! One entry exchanges the roles of the two sites, so exactly one site serves by every version of the topology. The leaders of the groups
//! then move the votes, and a second entry ends the switchover. Members and groups do not change in between.

use super::{ChangeRefused, GroupReplicas, Topology};
use crate::NodeId;

/// The level from which the sites can exchange their roles.
pub const SWITCHOVER_LEVEL: u32 = 4;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SwitchoverRefused {
    #[error(
        "the cluster is at level {0}, which has no switchover: finish the upgrade (`vedette ctl upgrade finish`)"
    )]
    Level(u32),
    #[error("the cluster has no standbys: add a second site first")]
    OneSite,
    #[error(
        "a switchover of the sites is in progress: wait until that has ended. If a site is lost, run `vedette ctl site promote`"
    )]
    InProgress,
    #[error(
        "{0} is drained or leaves the cluster: wait until it has left, or run `vedette ctl member add {0}`"
    )]
    Withdrawn(String),
}

impl Topology {
    /// Returns why a switchover cannot begin, if so.
    pub fn check_switchover(&self) -> Result<(), ChangeRefused> {
        if self.standby.is_empty() {
            return Err(SwitchoverRefused::OneSite.into());
        }
        if self.level < SWITCHOVER_LEVEL {
            return Err(SwitchoverRefused::Level(self.level).into());
        }
        if self.is_switching_sites {
            return Err(SwitchoverRefused::InProgress.into());
        }
        if let Some(node) = self.withdrawn.keys().next() {
            return Err(SwitchoverRefused::Withdrawn(self.name_of(*node)).into());
        }
        if let Some(split) = &self.splitting {
            return Err(ChangeRefused::Splitting(split.parent));
        }
        match self.replicas.iter().find(|(_, replicas)| replicas.is_moving()) {
            Some((group, _)) => Err(ChangeRefused::Moving(*group)),
            None => Ok(()),
        }
    }

    /// Returns whether a promotion may make this member the founder of the next cluster. During a switchover the loss of either site can
    /// leave a group without its majority.
    pub fn is_promotable(&self, node: NodeId) -> bool {
        self.standby.contains(&node) || self.is_switching_sites && self.members.contains_key(&node)
    }

    pub(super) fn begin_switchover(&mut self, position: u64) -> Result<(), ChangeRefused> {
        self.check_switchover()?;
        self.standby = self.active().collect();
        self.is_switching_sites = true;
        self.members_version = position;

        // Each former standby has every group. The planner removes the spare copies after the switchover.
        self.pin_groups(0);
        let voters = self.active().collect();
        let everywhere = GroupReplicas { voters, moving_since: position, ..GroupReplicas::default() };
        for replicas in self.replicas.values_mut() {
            replicas.clone_from(&everywhere);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::GroupId;
    use crate::topology::{Member, MembersVersion, TopologyChange, Withdrawal};

    #[test]
    fn a_switchover_exchanges_the_roles_once_however_often_its_entries_are_repeated() {
        let mut topology = two_sites();
        let begun = |version| TopologyChange::SwitchoverBegun { version };
        let ended = || TopologyChange::SwitchoverEnded { seen: MembersVersion(20) };

        topology.apply(20, begun(10)).unwrap();
        topology.apply(30, ended()).unwrap();

        assert_eq!(topology.apply(40, begun(10)), Err(ChangeRefused::Overtaken));
        assert_eq!(topology.standby, [NodeId(1)].into());
        topology.apply(50, begun(30)).unwrap();
        assert_eq!(topology.apply(60, ended()), Err(ChangeRefused::Overtaken));
        assert_eq!(topology.standby, two_sites().standby);
    }

    #[test]
    fn all_former_standbys_keep_every_group_until_the_switchover_has_ended() {
        let mut topology = Topology { copies: 1, ..two_sites() };

        topology.apply(20, TopologyChange::SwitchoverBegun { version: 10 }).unwrap();

        let placed = TopologyChange::GroupPlaced { version: 20, group: GroupId(1), voters: vec![NodeId(2)] };
        assert_eq!(topology.apply(30, placed), Err(SwitchoverRefused::InProgress.into()));
        assert_eq!(topology.replicas[&GroupId(1)].voters, [NodeId(2), NodeId(3)]);
    }

    #[test]
    fn a_switchover_needs_a_second_site_a_finished_upgrade_and_no_withdrawn_member() {
        let withdrawn = [(NodeId(2), Withdrawal::Drained)].into();
        for (topology, refusal) in [
            (Topology { standby: [].into(), ..two_sites() }, SwitchoverRefused::OneSite),
            (Topology { level: 3, ..two_sites() }, SwitchoverRefused::Level(3)),
            (Topology { withdrawn, ..two_sites() }, SwitchoverRefused::Withdrawn("m2".into())),
        ] {
            assert_eq!(topology.check_switchover(), Err(refusal.into()));
        }
    }

    fn two_sites() -> Topology {
        let member = |node| (NodeId(node), Member { name: format!("m{node}"), ..Member::default() });
        Topology {
            version: 10,
            level: SWITCHOVER_LEVEL,
            members: (1..=3).map(member).collect(),
            standby: [NodeId(2), NodeId(3)].into(),
            ..Topology::default()
        }
    }
}
