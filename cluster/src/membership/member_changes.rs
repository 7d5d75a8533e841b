//! Rules for adding, replacing, draining and removing members.
//!
//! `member_to_replace` decides whether a node may join. `decide` turns a `MemberAction` of an operator, or of a
//! leaving member itself, into a change of the topology that marks the member as withdrawn, unless too few of the
//! others are left. A withdrawn member leads no group and sends no NOTIFYs; if it leaves, the leaders remove it from
//! their groups (`reconfiguration`). It is removed from the topology last, when no group has counted its vote for a
//! while (`PendingRemovals`): messages of a voter that is not in the topology are rejected, and a group of two would
//! lose its majority for good.
//!
//! Values: reachable members, the groups' voters and the time are arguments.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use placement::topology::{MEMBER_CHANGE_LEVEL, MembersVersion, TopologyChange, Withdrawal};
use placement::{NodeId, Topology, timeouts};
use tokio::time::Instant;

use crate::leadership::timings::RaftTimings;
use crate::membership::reconfiguration::GroupMembers;

/// What an operator, or the member itself, asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberAction {
    /// Make it a normal member again: not drained, leaving or barred.
    Add,
    /// Let it lead and own nothing; it keeps its vote.
    Drain,
    /// Remove it; its name may not join again until `Add`.
    Remove,
    /// Remove it; its name may join again.
    Leave,
}

/// Why a `MemberAction` is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotChanged {
    #[error(
        "the cluster is at level {0}, at which members cannot be drained or removed: replace every manager by the newer \
         release, then finish the upgrade (`vedette ctl upgrade finish`)"
    )]
    Level(u32),
    #[error("no manager is called {name:?}; there are {there}")]
    Unknown { name: String, there: String },
    #[error("{0} is the last manager that serves; start another one first")]
    Last(String),
    #[error("{0} is being removed; `vedette ctl member add {0}` takes it back")]
    Leaving(String),
    #[error(
        "without {name} the managers that are left are no majority{}; start or repair another one first",
        if missing.is_empty() { String::new() } else { format!(" (down or behind: {})", missing.join(", ")) }
    )]
    NoMajority { name: String, missing: Vec<String> },
    #[error("the managers changed in the meantime; try again")]
    Overtaken,
    #[error("no majority of the managers committed the change in time; try again")]
    NotCommitted,
}

/// Why a node is not admitted now. The node asks again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotAdmitted {
    #[error("the cluster is not bootstrapped yet")]
    Unborn,
    #[error("node {0} was replaced or removed")]
    Gone(NodeId),
    #[error("another change of the members is in progress")]
    Busy,
    #[error(
        "the cluster is at level {0}, at which no new managers join: replace every manager by the newer release, then \
         finish the upgrade (`vedette ctl upgrade finish`)"
    )]
    Level(u32),
    #[error(
        "the cluster is at level {0}, which has no second site: finish the upgrade (`vedette ctl upgrade finish`)"
    )]
    Site(u32),
}

/// Returns the id that a joining node with this name replaces, or `None` if it is an additional member. `groups`: those
/// that every member holds, as this node knows them.
pub fn member_to_replace(
    topology: &Topology,
    groups: &[GroupMembers],
    node: NodeId,
    name: &str,
) -> Result<Option<NodeId>, NotAdmitted> {
    if !topology.is_bootstrapped() {
        return Err(NotAdmitted::Unborn);
    }
    if topology.gone.contains_key(&node) {
        return Err(NotAdmitted::Gone(node));
    }
    let old = topology.id_of(name);
    let staying = topology.staying();
    let is_free = match old {
        // It is removed first; its name is free or barred afterwards.
        Some(old) if topology.is_leaving(old) => false,
        // Other leaving members are no reason to wait: they may need this node's vote to leave.
        Some(old) => groups.iter().all(|group| group.may_replace(old, &staying)),
        None if topology.level < MEMBER_CHANGE_LEVEL => return Err(NotAdmitted::Level(topology.level)),
        None => {
            let is_steady = |group: &GroupMembers| group.is_steady(topology);
            !topology.members.keys().any(|node| topology.is_leaving(*node)) && groups.iter().all(is_steady)
        }
    };
    if is_free { Ok(old) } else { Err(NotAdmitted::Busy) }
}

/// Returns the change for the action, or `None` if there is nothing to change. `silent`: members that do not answer
/// now.
pub fn decide(
    topology: &Topology,
    name: &str,
    action: MemberAction,
    silent: &BTreeSet<NodeId>,
) -> Result<Option<TopologyChange>, NotChanged> {
    if topology.level < MEMBER_CHANGE_LEVEL {
        return Err(NotChanged::Level(topology.level));
    }
    let Some(node) = topology.id_of(name) else {
        return match (action, topology.barred.contains_key(name)) {
            (MemberAction::Add, true) => Ok(Some(TopologyChange::NameAllowed { name: name.to_owned() })),
            // A new name joins without permission, and a barred one is removed already.
            (MemberAction::Add, false) | (MemberAction::Remove, true) => Ok(None),
            _ => Err(unknown(topology, name)),
        };
    };
    let present = topology.withdrawn.get(&node).copied();
    let wanted = match (action, present) {
        (MemberAction::Add, _) => None,
        (MemberAction::Drain, Some(Withdrawal::Leaving | Withdrawal::Removed)) => {
            return Err(NotChanged::Leaving(name.to_owned()));
        }
        (MemberAction::Drain, _) => Some(Withdrawal::Drained),
        (MemberAction::Remove, _) | (MemberAction::Leave, Some(Withdrawal::Removed)) => {
            Some(Withdrawal::Removed)
        }
        (MemberAction::Leave, _) => Some(Withdrawal::Leaving),
    };
    if wanted == present {
        return Ok(None);
    }
    if let Some(wanted) = wanted {
        check_withdrawal(topology, node, wanted, silent)?;
    }
    let seen = MembersVersion(topology.members_version);
    Ok(Some(TopologyChange::MemberWithdrawn { seen, node, withdrawal: wanted }))
}

/// Checks that the others can do without the member: one of them serves, and a majority of the remaining voters
/// answers. A drained member keeps its vote but is about to be stopped.
fn check_withdrawal(
    topology: &Topology,
    node: NodeId,
    wanted: Withdrawal,
    silent: &BTreeSet<NodeId>,
) -> Result<(), NotChanged> {
    let name = topology.name_of(node);
    let mut rest = topology.staying();
    let voters = if wanted == Withdrawal::Drained {
        rest.len()
    } else {
        rest.len() - usize::from(rest.contains(&node))
    };
    rest.remove(&node);
    if rest.iter().all(|other| topology.withdrawn.contains_key(other)) {
        return Err(NotChanged::Last(name));
    }
    let is_missing = |other: &&NodeId| {
        silent.contains(other) || wanted == Withdrawal::Drained && topology.withdrawn.contains_key(other)
    };
    let missing: Vec<_> = rest.iter().filter(is_missing).map(|other| topology.name_of(*other)).collect();
    if (rest.len() - missing.len()) * 2 <= voters {
        return Err(NotChanged::NoMajority { name, missing });
    }
    // A member that leaves keeps its copies until they have moved.
    for replicas in topology
        .replicas
        .values()
        .filter(|replicas| wanted == Withdrawal::Drained && replicas.voters.contains(&node))
    {
        let others = replicas.voters.iter().filter(|other| **other != node);
        let missing: Vec<_> = others.filter(is_missing).map(|other| topology.name_of(*other)).collect();
        if (replicas.voters.len() - 1 - missing.len()) * 2 <= replicas.voters.len() {
            return Err(NotChanged::NoMajority { name, missing });
        }
    }
    Ok(())
}

fn unknown(topology: &Topology, name: &str) -> NotChanged {
    let mut there: Vec<_> = topology.members.values().map(|member| member.name.as_str()).collect();
    there.sort_unstable();
    NotChanged::Unknown { name: name.to_owned(), there: there.join(", ") }
}

/// How long no group may have counted a vote before its member is removed from the topology. A leader with an
/// outdated topology could add the vote again, but it changes members only while its topology is younger than a
/// lease.
const UNCOUNTED: Duration = timeouts::above(Duration::from_secs(1), RaftTimings::DEFAULT.lease());

/// Since when no group counts the votes of leaving members, as the leader of the system group sees it.
#[derive(Debug, Default)]
pub struct PendingRemovals(BTreeMap<NodeId, Instant>);

impl PendingRemovals {
    /// Returns the member to remove from the topology now. A group is `None` while this node does not know its
    /// voters for certain.
    pub fn removable(
        &mut self,
        topology: &Topology,
        groups: &[Option<GroupMembers>],
        now: Instant,
    ) -> Option<NodeId> {
        let is_out = |node: &NodeId| {
            let without =
                |group: &Option<GroupMembers>| group.as_ref().is_some_and(|group| group.excludes(*node));
            topology.is_leaving(*node) && groups.iter().all(without)
        };
        self.0.retain(|node, _| is_out(node));
        for node in topology.withdrawn.keys().filter(|node| is_out(node)) {
            self.0.entry(*node).or_insert(now);
        }
        self.0.iter().find(|(_, since)| now >= **since + UNCOUNTED).map(|(node, _)| *node)
    }

    /// Resets the times; called while this node does not lead the system group.
    pub fn forget(&mut self) {
        self.0.clear();
    }
}

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests {
    use placement::topology::Member;

    use super::*;

    #[test]
    fn a_member_is_withdrawn_while_a_majority_of_the_others_answers() {
        let topology = topology(&[]);
        let marks = |action, silent: &[u64]| decide(&topology, "m3", action, &ids(silent));
        let withdrawn = |withdrawal| {
            Ok(Some(TopologyChange::MemberWithdrawn {
                seen: MembersVersion(10),
                node: NodeId(3),
                withdrawal: Some(withdrawal),
            }))
        };

        assert_eq!(marks(MemberAction::Remove, &[]), withdrawn(Withdrawal::Removed));
        assert_eq!(marks(MemberAction::Leave, &[3]), withdrawn(Withdrawal::Leaving));
        assert_eq!(marks(MemberAction::Drain, &[3]), withdrawn(Withdrawal::Drained));
        let refused = marks(MemberAction::Remove, &[2]).unwrap_err();
        assert_eq!(refused, NotChanged::NoMajority { name: "m3".into(), missing: vec!["m2".into()] });
        assert!(
            refused
                .to_string()
                .contains("no majority (down or behind: m2); start or repair another one first"),
            "{refused}"
        );
    }

    #[test]
    fn members_are_drained_one_at_a_time_so_that_each_can_be_stopped() {
        let drained = topology(&[(2, Withdrawal::Drained)]);

        let refused = decide(&drained, "m3", MemberAction::Drain, &ids(&[])).unwrap_err();

        assert_eq!(refused, NotChanged::NoMajority { name: "m3".into(), missing: vec!["m2".into()] });
        assert!(decide(&drained, "m3", MemberAction::Remove, &ids(&[])).is_ok());
    }

    #[test]
    fn the_last_serving_member_stays() {
        let drained = topology(&[(1, Withdrawal::Drained), (2, Withdrawal::Removed)]);

        for action in [MemberAction::Drain, MemberAction::Leave, MemberAction::Remove] {
            assert_eq!(decide(&drained, "m3", action, &ids(&[])), Err(NotChanged::Last("m3".into())));
        }
    }

    #[test]
    fn an_action_without_effect_changes_nothing_and_an_unknown_name_is_refused() {
        let topology = Topology {
            barred: [("m4".into(), 5)].into(),
            ..topology(&[(2, Withdrawal::Drained), (3, Withdrawal::Removed)])
        };
        let action = |name, action| decide(&topology, name, action, &ids(&[]));

        for (name, kind) in [
            ("m2", MemberAction::Drain),
            ("m3", MemberAction::Remove),
            ("m3", MemberAction::Leave),
            ("m1", MemberAction::Add),
            ("m4", MemberAction::Remove),
            ("m9", MemberAction::Add),
        ] {
            assert_eq!(action(name, kind), Ok(None), "{name} {kind:?}");
        }
        assert_eq!(action("m3", MemberAction::Drain), Err(NotChanged::Leaving("m3".into())));
        let unknown = action("m9", MemberAction::Remove).unwrap_err().to_string();
        assert_eq!(unknown, "no manager is called \"m9\"; there are m1, m2, m3");
    }

    #[test]
    fn drained_leaving_and_removed_members_can_be_added_again() {
        let topology = Topology {
            barred: [("m4".into(), 5)].into(),
            ..topology(&[(2, Withdrawal::Drained), (3, Withdrawal::Removed)])
        };
        let add = |name: &str| decide(&topology, name, MemberAction::Add, &ids(&[1, 2, 3])).unwrap().unwrap();

        for node in [2, 3] {
            let taken_back = TopologyChange::MemberWithdrawn {
                seen: MembersVersion(10),
                node: NodeId(node),
                withdrawal: None,
            };
            assert_eq!(add(&format!("m{node}")), taken_back);
        }
        assert_eq!(add("m4"), TopologyChange::NameAllowed { name: "m4".into() });
    }

    #[test]
    fn nothing_is_withdrawn_at_level_1() {
        let topology = Topology { level: 1, ..topology(&[]) };

        let refused = decide(&topology, "m3", MemberAction::Remove, &ids(&[])).unwrap_err();

        assert_eq!(refused, NotChanged::Level(1));
    }

    #[test]
    fn a_member_is_removed_when_no_group_has_counted_its_vote_for_a_while() {
        let topology = topology(&[(3, Withdrawal::Leaving)]);
        let (with, without) = (Some(votes(&[1, 2, 3])), Some(votes(&[1, 2])));
        let (start, mut pending_removals) = (Instant::now(), PendingRemovals::default());
        let mut look = |groups: &[&Option<GroupMembers>], millis| {
            let groups: Vec<_> = groups.iter().map(|group| (*group).clone()).collect();
            pending_removals.removable(&topology, &groups, start + Duration::from_millis(millis))
        };

        assert_eq!(look(&[&without, &with], 0), None);
        assert_eq!(look(&[&without, &without], 100), None);
        assert_eq!(look(&[&without, &None], 600), None, "who votes there is not certain");
        assert_eq!(look(&[&without, &without], 700), None);
        assert_eq!(look(&[&without, &without], 1_699), None);
        assert_eq!(look(&[&without, &without], 1_700), Some(NodeId(3)));
    }

    fn topology(withdrawn: &[(u64, Withdrawal)]) -> Topology {
        let member = |node: u64| (NodeId(node), Member { name: format!("m{node}"), ..Member::default() });
        Topology {
            version: 10,
            members_version: 10,
            level: MEMBER_CHANGE_LEVEL,
            members: (1..=3).map(member).collect(),
            withdrawn: withdrawn.iter().map(|(node, withdrawal)| (NodeId(*node), *withdrawal)).collect(),
            ..Topology::default()
        }
    }

    fn votes(voters: &[u64]) -> GroupMembers {
        GroupMembers { voters: vec![ids(voters)], committed: true, ..GroupMembers::default() }
    }

    fn ids(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }
}
