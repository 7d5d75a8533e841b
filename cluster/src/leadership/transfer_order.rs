//! Which voter should lead a group, and in which order voters are asked to start an election so that it wins.
//!
//! After the last message of a leader, voters grant no vote for the length of a lease. The leader itself is free to
//! vote, and so is a voter that starts an election. So among three voters the first one that is asked wins; among
//! five the first is only freed to vote for the next.
//!
//! Values.

use std::collections::{BTreeMap, BTreeSet};

use placement::{GroupId, NodeId};

use crate::leadership::raft_role::Voters;

/// Returns the voter that should lead the group among those that can. First choices are spread evenly over the
/// voters, and so are the second choices for the groups of a voter that cannot lead.
pub fn preferred_leader(
    group: GroupId,
    voters: &BTreeSet<NodeId>,
    can_lead: impl Fn(NodeId) -> bool,
) -> Option<NodeId> {
    let mut left: Vec<_> = voters.iter().copied().collect();
    let mut number = group.0 as usize;
    while !left.is_empty() {
        let choice = left.remove(number % left.len());
        if can_lead(choice) {
            return Some(choice);
        }
        number /= left.len() + 1;
    }
    None
}

/// The votes of the voters that are free to vote, according to openraft's rules.
#[derive(Debug)]
pub struct TransferOrder {
    voters: Voters,
    votes: BTreeMap<NodeId, FreeVote>,
}

/// The term counts from the leader's. Of two candidates in one term, the one with the higher id wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FreeVote {
    term: u64,
    candidate: NodeId,
}

impl TransferOrder {
    /// `leader`: the node that transfers its leadership.
    pub fn new(leader: NodeId, voters: Voters) -> TransferOrder {
        TransferOrder { voters, votes: BTreeMap::from([(leader, FreeVote { term: 0, candidate: leader })]) }
    }

    /// Returns the order in which the voters are asked so that `wanted` wins, and no other voter can, however late
    /// the vote requests arrive. The rest follows in case `wanted` does not win.
    pub fn order(&self, wanted: NodeId, successors: &BTreeSet<NodeId>) -> Vec<NodeId> {
        let others: Vec<_> = successors.iter().copied().filter(|successor| *successor != wanted).collect();
        let is_enough = |free: &usize| {
            let votes = |voter| {
                self.votes.contains_key(&voter) || voter == wanted || others[..*free].contains(&voter)
            };
            self.voters.have_majority(votes)
        };
        let free = (0..=others.len()).find(is_enough).unwrap_or(others.len());
        let (free, rest) = others.split_at(free);
        // In its own term, a candidate with a higher id would win the votes meant for `wanted`, so `wanted` is put a
        // term ahead before that candidate starts.
        let ahead = if free.iter().any(|voter| *voter > wanted) { 2 } else { 0 };
        [&vec![wanted; ahead], free, &[wanted], rest, free, &[wanted]].concat()
    }

    /// Records that a voter starts an election. Returns whether it wins; then ask another voter only if it fails.
    pub fn starts_election(&mut self, successor: NodeId) -> bool {
        let term = self.votes.get(&successor).map_or(0, |vote| vote.term) + 1;
        let vote = FreeVote { term, candidate: successor };
        self.votes.insert(successor, vote);
        for known in self.votes.values_mut() {
            *known = vote.max(*known);
        }
        self.voters.have_majority(|voter| self.votes.get(&voter) == Some(&vote))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_choices_are_spread_evenly() {
        let voters = ids(&[4, 7, 9]);

        let counts = counts(&voters, |_| true);

        assert_eq!(counts, [(NodeId(4), 4), (NodeId(7), 4), (NodeId(9), 4)].into());
    }

    #[test]
    fn the_groups_of_an_unreachable_voter_are_spread_and_no_other_group_moves() {
        let voters = ids(&[4, 7, 9]);
        let is_there = |voter: NodeId| voter != NodeId(7);

        assert_eq!(counts(&voters, is_there), [(NodeId(4), 6), (NodeId(9), 6)].into());
        for group in (0..12).map(GroupId) {
            let before = preferred_leader(group, &voters, |_| true).unwrap();
            assert!(before == NodeId(7) || preferred_leader(group, &voters, is_there) == Some(before));
        }
        assert_eq!(preferred_leader(GroupId(1), &voters, |_| false), None);
    }

    #[test]
    fn among_three_voters_the_first_one_asked_wins() {
        let transfer_order = transfer_order(1, &[1, 2, 3]);

        for wanted in [2, 3] {
            let order = transfer_order.order(NodeId(wanted), &ids(&[2, 3]));

            assert_eq!(order[0], NodeId(wanted));
            assert!(succession_after(1, &[1, 2, 3], &order[..1]));
        }
    }

    #[test]
    fn among_five_voters_another_one_is_freed_to_vote_first() {
        let voters = [1, 2, 3, 4, 5];

        for leader in voters {
            let successors: Vec<u64> = voters.into_iter().filter(|voter| *voter != leader).collect();
            for wanted in &successors {
                let order = transfer_order(leader, &voters).order(NodeId(*wanted), &ids(&successors));

                let wins =
                    (1..=order.len()).find(|asked| succession_after(leader, &voters, &order[..*asked]));
                let wins = wins.expect("one of the voters wins");
                assert!([2, 4].contains(&wins), "{order:?}");
                assert_eq!(order[wins - 1], NodeId(*wanted), "{order:?}");
            }
        }
    }

    /// A vote request may arrive late, after its receiver has started an election itself.
    #[test]
    fn the_wanted_voter_never_votes_for_one_that_is_asked_before_it() {
        let successors = ids(&[2, 3, 4, 5, 6, 7]);
        for wanted in successors.iter().copied() {
            let mut transfer_order = transfer_order(1, &[1, 2, 3, 4, 5, 6, 7]);
            let order = transfer_order.order(wanted, &successors);

            let wins = order
                .iter()
                .position(|successor| transfer_order.starts_election(*successor) && *successor == wanted)
                .unwrap();

            let first = order.iter().position(|successor| *successor == wanted).unwrap();
            assert!(order[..first].iter().all(|successor| *successor < wanted), "{order:?}");
            let terms = |asked: &[NodeId]| asked.iter().filter(|successor| **successor == wanted).count();
            assert!(first == wins || terms(&order[..wins]) > 1, "{order:?}");
        }
    }

    #[test]
    fn all_are_asked_where_too_few_can_be_freed() {
        let order = transfer_order(1, &[1, 2, 3, 4, 5]).order(NodeId(3), &ids(&[3]));

        assert!(order.iter().all(|successor| *successor == NodeId(3)), "{order:?}");
    }

    fn counts(voters: &BTreeSet<NodeId>, can_lead: impl Fn(NodeId) -> bool) -> BTreeMap<NodeId, u32> {
        let mut counts = BTreeMap::new();
        for group in (0..12).map(GroupId) {
            *counts.entry(preferred_leader(group, voters, &can_lead).unwrap()).or_default() += 1;
        }
        counts
    }

    fn transfer_order(leader: u64, voters: &[u64]) -> TransferOrder {
        TransferOrder::new(NodeId(leader), Voters::new(vec![ids(voters)]))
    }

    /// Returns whether the last voter that was asked wins.
    fn succession_after(leader: u64, voters: &[u64], asked: &[NodeId]) -> bool {
        let mut transfer_order = transfer_order(leader, voters);
        asked.iter().fold(false, |_, successor| transfer_order.starts_election(*successor))
    }

    fn ids(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }
}
