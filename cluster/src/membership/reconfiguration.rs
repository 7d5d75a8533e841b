//! Changes the members of a Raft group, one step at a time, until they match the topology.
//!
//! The leader of each group derives the next step from the group's log, so a new leader continues where the last one
//! stopped. A new member is a learner first and becomes a voter when it has caught up, in place of the member that it
//! replaces. Only one voter changes at a time, and only if a majority of the new set is reachable.
//!
//! A leaving member keeps its vote for `leave_grace`, so that it serves until others have taken over. A former replica of the group does the
//! same from the moment at which its successors vote. A standby stays a learner.
//!
//! Values: the state of the group is an argument, the step is returned.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use placement::topology::GroupReplicas;
use placement::{NodeId, Topology};
use tokio::time::Instant;

/// A learner that lacks at most this many records becomes a voter.
const CAUGHT_UP: u64 = 64;

/// The members of a group according to its log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupMembers {
    /// Two sets during a change (joint consensus).
    pub voters: Vec<BTreeSet<NodeId>>,
    pub learners: BTreeSet<NodeId>,
    /// Whether these members are committed.
    pub committed: bool,
    /// Index of the last record in this node's log; `matched` has those of the others, at the leader only.
    pub last: u64,
    pub matched: BTreeMap<NodeId, u64>,
    /// The members from which the leader received something lately, and itself.
    pub live: BTreeSet<NodeId>,
}

/// The members that should vote in a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WantedVoters {
    pub voters: BTreeSet<NodeId>,
    /// Members that leave without a successor.
    pub leaving: BTreeSet<NodeId>,
    /// Members that follow the log without a vote.
    pub standby: BTreeSet<NodeId>,
}

/// Until when leaving members keep their votes. Every node records it, so a new leader does not start the time again.
#[derive(Debug, Default)]
pub struct LeaveDeadlines(BTreeMap<NodeId, Instant>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberStep {
    AddLearner(NodeId),
    RemoveLearner(NodeId),
    SetVoters(BTreeSet<NodeId>),
}

impl LeaveDeadlines {
    /// Returns the members that should vote now in a group that all hold. A leaving member does until its other groups have moved, and then
    /// until `leave_grace` is over or it becomes unreachable.
    pub fn wanted_voters(
        &mut self,
        topology: &Topology,
        live: &BTreeSet<NodeId>,
        leave_grace: Duration,
        now: Instant,
    ) -> WantedVoters {
        let leaving: BTreeSet<_> =
            topology.members.keys().copied().filter(|node| topology.is_leaving(*node)).collect();
        self.0.retain(|node, _| leaving.contains(node));
        let mut voters = topology.staying();
        voters.extend(
            leaving
                .iter()
                .filter(|node| topology.holds_placed(**node) || self.lingers(**node, live, leave_grace, now)),
        );
        WantedVoters { voters, leaving, standby: staying_standby(topology) }
    }

    /// Does the same for a group with these replicas and these present members.
    pub fn wanted_replicas(
        &mut self,
        (topology, replicas): (&Topology, &GroupReplicas),
        members: &GroupMembers,
        live: &BTreeSet<NodeId>,
        leave_grace: Duration,
        now: Instant,
    ) -> WantedVoters {
        let mut voters: BTreeSet<_> = replicas.voters.iter().copied().collect();
        let have_arrived = voters.iter().all(|node| members.votes(*node));
        self.0.retain(|node, _| have_arrived && replicas.former.contains(node));
        voters.extend(replicas.former.iter().filter(|node| {
            if !members.votes(**node) {
                return false;
            }
            if have_arrived { self.lingers(**node, live, leave_grace, now) } else { live.contains(node) }
        }));
        WantedVoters { voters, leaving: BTreeSet::new(), standby: staying_standby(topology) }
    }

    fn lingers(
        &mut self,
        node: NodeId,
        live: &BTreeSet<NodeId>,
        leave_grace: Duration,
        now: Instant,
    ) -> bool {
        let until = self.0.entry(node).or_insert(now + leave_grace);
        if !live.contains(&node) {
            *until = now.min(*until);
        }
        now < *until
    }
}

fn staying_standby(topology: &Topology) -> BTreeSet<NodeId> {
    topology.standby.iter().copied().filter(|node| !topology.is_leaving(*node)).collect()
}

impl WantedVoters {
    /// Keeps a leaving member in the system group until it has left all others: it may lead one of them, and learns
    /// from the topology that it leaves. An element of `others` is `None` while this node does not know that group's
    /// voters for certain.
    pub fn keep_until_left(mut self, others: &[Option<GroupMembers>]) -> WantedVoters {
        let without =
            |node| others.iter().all(|group| group.as_ref().is_some_and(|group| group.excludes(node)));
        self.voters.extend(self.leaving.iter().copied().filter(|node| !without(*node)));
        self
    }

    /// Keeps the leader as a voter until another node leads, even if it leaves.
    pub fn with_leader(mut self, leader: NodeId) -> WantedVoters {
        self.voters.insert(leader);
        self
    }
}

impl GroupMembers {
    /// Returns the leader's next step towards these voters; `None` if they are reached or the leader must wait.
    pub fn next_step(
        &self,
        WantedVoters { voters: wanted, leaving, standby }: &WantedVoters,
    ) -> Option<MemberStep> {
        if !self.committed {
            return None;
        }
        let [voters] = &self.voters[..] else {
            return self.voters.last().cloned().map(MemberStep::SetVoters);
        };
        if let Some(stale) = self.learners.difference(wanted).find(|node| !standby.contains(node)) {
            return Some(MemberStep::RemoveLearner(*stale));
        }
        // A leaving member does not become a voter again.
        let missing: BTreeSet<_> =
            wanted.difference(voters).copied().filter(|node| !leaving.contains(node)).collect();
        if let Some(unknown) = missing.iter().chain(standby).find(|node| !self.learners.contains(node)) {
            return Some(MemberStep::AddLearner(*unknown));
        }
        let ready = missing.iter().copied().find(|node| self.has_caught_up(*node));
        // An unreachable voter is removed first: its vote is missing already.
        let leaver = voters.difference(wanted).copied().min_by_key(|node| self.live.contains(node));
        // A replaced voter stays until its successor has caught up.
        let waits = |leaver: NodeId| !missing.is_empty() && !leaving.contains(&leaver);
        if ready.is_none() && leaver.is_none_or(waits) {
            return None;
        }
        let stay = voters.iter().copied().filter(|node| Some(*node) != leaver);
        let next: BTreeSet<_> = stay.chain(ready).collect();
        self.has_majority_of(&next).then_some(MemberStep::SetVoters(next))
    }

    /// Returns whether a majority of these voters is reachable.
    fn has_majority_of(&self, voters: &BTreeSet<NodeId>) -> bool {
        voters.intersection(&self.live).count() * 2 > voters.len()
    }

    /// Returns whether exactly the staying members vote and no change is in progress.
    pub fn is_steady(&self, topology: &Topology) -> bool {
        self.has_only(&topology.staying(), topology)
    }

    /// Returns whether exactly these members vote and no change is in progress.
    pub fn has_only(&self, wanted: &BTreeSet<NodeId>, topology: &Topology) -> bool {
        self.committed
            && self.learners.is_subset(&topology.standby)
            && matches!(&self.voters[..], [voters] if voters == wanted)
    }

    /// During a change of voters, a member must be in both sets.
    pub fn votes(&self, node: NodeId) -> bool {
        !self.voters.is_empty() && self.voters.iter().all(|set| set.contains(&node))
    }

    /// Returns whether the node is a learner, or a voter of any set.
    pub fn contains(&self, node: NodeId) -> bool {
        self.learners.contains(&node) || self.voters.iter().any(|set| set.contains(&node))
    }

    /// Returns whether the node is neither a voter nor a learner of the group.
    pub fn excludes(&self, node: NodeId) -> bool {
        self.committed
            && !self.learners.contains(&node)
            && matches!(&self.voters[..], [voters] if !voters.contains(&node))
    }

    /// Returns whether the member `old` may be replaced now: all other staying members vote in this group. `old`
    /// itself need not vote yet, so that a new member with a lost disk does not block its own successor.
    pub fn may_replace(&self, old: NodeId, staying: &BTreeSet<NodeId>) -> bool {
        let [voters] = &self.voters[..] else { return false };
        self.committed && staying.iter().all(|node| *node == old || voters.contains(node))
    }

    pub fn has_caught_up(&self, node: NodeId) -> bool {
        self.matched.get(&node).is_some_and(|matched| matched + CAUGHT_UP >= self.last)
    }
}

#[cfg(test)]
mod tests {
    use placement::topology::Withdrawal;

    use super::*;

    #[test]
    fn a_standby_becomes_a_learner_and_stays_one() {
        let wanted = WantedVoters { standby: ids(&[9]), ..vote(&[1, 2, 3]) };
        let following =
            GroupMembers { matched: [(NodeId(9), u64::MAX / 2)].into(), ..group(&[&[1, 2, 3]], &[9]) };

        assert_eq!(group(&[&[1, 2, 3]], &[]).next_step(&wanted), Some(MemberStep::AddLearner(NodeId(9))));
        assert_eq!(following.next_step(&wanted), None);
        assert_eq!(following.next_step(&vote(&[1, 2, 3])), Some(MemberStep::RemoveLearner(NodeId(9))));
    }

    #[test]
    fn a_group_with_the_wanted_voters_is_not_changed() {
        assert_eq!(group(&[&[1, 2, 3]], &[]).next_step(&vote(&[1, 2, 3])), None);
    }

    #[test]
    fn a_new_member_is_a_learner_first_and_then_replaces_the_old_voter() {
        let wanted = vote(&[1, 2, 9]);

        let first = group(&[&[1, 2, 3]], &[]).next_step(&wanted);
        let second =
            GroupMembers { matched: caught_up(9, 10), ..group(&[&[1, 2, 3]], &[9]) }.next_step(&wanted);
        let third =
            GroupMembers { matched: caught_up(9, 990), ..group(&[&[1, 2, 3]], &[9]) }.next_step(&wanted);

        assert_eq!(first, Some(MemberStep::AddLearner(NodeId(9))));
        assert_eq!(second, None);
        assert_eq!(third, Some(MemberStep::SetVoters(ids(&[1, 2, 9]))));
    }

    #[test]
    fn a_learner_without_an_answer_has_not_caught_up() {
        assert_eq!(group(&[&[1, 2, 3]], &[9]).next_step(&vote(&[1, 2, 9])), None);
    }

    #[test]
    fn no_change_starts_before_the_last_one_is_committed() {
        let uncommitted = GroupMembers { committed: false, ..group(&[&[1, 2, 3]], &[]) };

        assert_eq!(uncommitted.next_step(&vote(&[1, 2, 9])), None);
    }

    #[test]
    fn a_half_done_change_of_another_leader_is_completed() {
        let half_done = group(&[&[1, 2, 3], &[1, 2, 9]], &[]);

        assert_eq!(half_done.next_step(&vote(&[1, 2, 9])), Some(MemberStep::SetVoters(ids(&[1, 2, 9]))));
    }

    #[test]
    fn a_learner_with_a_lost_disk_is_removed_before_its_successor_is_added() {
        let wanted = vote(&[1, 2, 10]);

        assert_eq!(group(&[&[1, 2, 3]], &[9]).next_step(&wanted), Some(MemberStep::RemoveLearner(NodeId(9))));
        assert_eq!(group(&[&[1, 2, 3]], &[]).next_step(&wanted), Some(MemberStep::AddLearner(NodeId(10))));
    }

    #[test]
    fn voters_change_one_at_a_time() {
        let matched = [(NodeId(8), 1_000), (NodeId(9), 1_000)].into();
        let two = GroupMembers { matched, ..group(&[&[1, 2, 3]], &[8, 9]) };

        assert_eq!(two.next_step(&vote(&[1, 8, 9])), Some(MemberStep::SetVoters(ids(&[1, 3, 8]))));
        assert_eq!(two.next_step(&vote(&[1, 2, 3, 8, 9])), Some(MemberStep::SetVoters(ids(&[1, 2, 3, 8]))));
        let removed = group(&[&[1, 2, 3, 4, 5]], &[]).next_step(&vote(&[1, 2, 3]));
        assert_eq!(removed, Some(MemberStep::SetVoters(ids(&[1, 2, 3, 5]))));
    }

    #[test]
    fn a_member_is_replaced_only_while_no_other_change_is_in_progress() {
        let members = ids(&[1, 2, 9]);
        let may = |group: GroupMembers, old| group.may_replace(NodeId(old), &members);

        assert!(may(group(&[&[1, 2, 9]], &[]), 9) && may(group(&[&[1, 2, 9]], &[]), 1));
        // 9 has not replaced 3 yet.
        assert!(may(group(&[&[1, 2, 3]], &[9]), 9));
        assert!(!may(group(&[&[1, 2, 3]], &[9]), 1));
        assert!(!may(group(&[&[1, 2, 3], &[1, 2, 9]], &[]), 9));
        assert!(!may(GroupMembers { committed: false, ..group(&[&[1, 2, 9]], &[]) }, 9));
        // 9 was added and is lost before it voted.
        assert!(may(group(&[&[1, 2]], &[9]), 9) && !may(group(&[&[1, 2]], &[9]), 1));
    }

    #[test]
    fn a_leaving_member_needs_no_successor_and_an_unreachable_one_is_removed_first() {
        let wanted = WantedVoters { leaving: ids(&[3, 4]), ..vote(&[1, 2, 9]) };
        let lagging = group(&[&[1, 2, 3, 4]], &[9]);

        assert_eq!(lagging.next_step(&wanted), Some(MemberStep::SetVoters(ids(&[1, 2, 4]))));
        let away = GroupMembers { live: ids(&[1, 2, 3, 9]), ..lagging };
        assert_eq!(away.next_step(&wanted), Some(MemberStep::SetVoters(ids(&[1, 2, 3]))));
    }

    #[test]
    fn the_system_group_removes_a_leaving_member_last_and_never_adds_it_again() {
        let wanted = || WantedVoters { leaving: ids(&[3]), ..vote(&[1, 2]) };
        let (with, without) = (Some(group(&[&[1, 2, 3]], &[])), Some(group(&[&[1, 2]], &[])));
        let step = |voters: &[u64], others: &[Option<GroupMembers>]| {
            group(&[voters], &[]).next_step(&wanted().keep_until_left(others))
        };

        assert_eq!(step(&[1, 2, 3], &[without.clone(), with.clone()]), None);
        assert_eq!(step(&[1, 2, 3], &[without.clone(), None]), None);
        assert_eq!(
            step(&[1, 2, 3], std::slice::from_ref(&without)),
            Some(MemberStep::SetVoters(ids(&[1, 2])))
        );
        assert_eq!(step(&[1, 2], &[with]), None);
    }

    #[test]
    fn a_voter_whose_vote_is_needed_does_not_leave() {
        let wanted = WantedVoters { leaving: ids(&[3]), ..vote(&[1, 2]) };
        let lacks = |away: u64| GroupMembers {
            live: ids(&[1, 2, 3]).into_iter().filter(|node| node.0 != away).collect(),
            ..group(&[&[1, 2, 3]], &[])
        };

        assert_eq!(lacks(2).next_step(&wanted), None);
        assert_eq!(lacks(3).next_step(&wanted), Some(MemberStep::SetVoters(ids(&[1, 2]))));
    }

    #[test]
    fn a_leaving_member_keeps_its_vote_for_a_while_if_it_is_reachable() {
        let (start, leave_grace) = (Instant::now(), Duration::from_secs(5));
        let topology = Topology {
            members: ids(&[1, 2, 3]).into_iter().map(|node| (node, Default::default())).collect(),
            withdrawn: [(NodeId(2), Withdrawal::Drained), (NodeId(3), Withdrawal::Leaving)].into(),
            ..Topology::default()
        };
        let vote = |looks: &[(&[u64], u64)]| {
            let mut leave_deadlines = LeaveDeadlines::default();
            let mut look = |(live, seconds): &(&[u64], u64)| {
                let now = start + Duration::from_secs(*seconds);
                leave_deadlines.wanted_voters(&topology, &ids(live), leave_grace, now).voters.len()
            };
            looks.iter().map(&mut look).collect::<Vec<_>>()
        };

        assert_eq!(vote(&[(&[1, 2, 3], 0), (&[1, 2, 3], 4), (&[1, 2, 3], 5)]), [3, 3, 2]);
        assert_eq!(vote(&[(&[1, 2, 3], 0), (&[1, 2], 1), (&[1, 2, 3], 2)]), [3, 2, 2]);
    }

    fn vote(voters: &[u64]) -> WantedVoters {
        WantedVoters { voters: ids(voters), ..WantedVoters::default() }
    }

    fn group(voters: &[&[u64]], learners: &[u64]) -> GroupMembers {
        let voters: Vec<_> = voters.iter().map(|set| ids(set)).collect();
        let learners = ids(learners);
        let live = voters.iter().chain([&learners]).flatten().copied().collect();
        GroupMembers { voters, learners, committed: true, last: 1_000, matched: BTreeMap::new(), live }
    }

    fn caught_up(node: u64, matched: u64) -> BTreeMap<NodeId, u64> {
        [(NodeId(node), matched)].into()
    }

    fn ids(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }
}
