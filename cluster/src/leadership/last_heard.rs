//! When each member last sent a message or an answer.
//!
//! A leader uses it to find silent members. A silence counts from the start of the leadership at the earliest, and
//! from the time when the node became a member, because before that it had no reason to send anything. The previous
//! leader is an exception: it had to send heartbeats, and its silence caused the election.
//!
//! A member that is held down (`progress`) counts as silent since its last answer before that.
//!
//! This type reads no clock; the caller passes the time.

use std::collections::BTreeMap;
use std::time::Duration;

use placement::NodeId;
use tokio::time::Instant;

use crate::leadership::raft_role::RaftRole;

#[derive(Debug, Default)]
pub struct LastHeard {
    at: BTreeMap<NodeId, Instant>,
    /// For each member that is held down in this leadership: its time in `at` when the hold-down began.
    held_down: BTreeMap<NodeId, Instant>,
    /// When each member last ended a silence of at least `min_silence` under this node's leadership.
    returned: BTreeMap<NodeId, Instant>,
    min_silence: Duration,
}

impl LastHeard {
    pub fn new(min_silence: Duration) -> LastHeard {
        LastHeard { min_silence, ..LastHeard::default() }
    }

    /// A leader counts only answers. A member that it cannot reach has no lease, but keeps asking for pre-votes. If those requests counted,
    /// the member would keep its subscriptions without serving them.
    pub fn record_request(&mut self, node: NodeId, role: &RaftRole, now: Instant) {
        if !role.is_leading() {
            self.record(node, role, now);
        }
    }

    /// Records a message of a member. Others are ignored, so that unknown nodes cannot use memory.
    pub fn record(&mut self, node: NodeId, role: &RaftRole, now: Instant) {
        if role.members.contains(&node) {
            if self.silence(node, role, now).is_some_and(|silence| silence >= self.min_silence) {
                self.returned.insert(node, now);
            }
            let at = self.at.entry(node).or_insert(now);
            *at = now.max(*at);
        }
    }

    /// Lets the silence of a member grow although it answers. The caller must grant it no lease until [`Self::release`]: no earlier grant is
    /// newer than its last answer, so the silence then proves the end of its lease, as that of a dead member does.
    pub fn hold_down(&mut self, node: NodeId, now: Instant) {
        self.held_down.insert(node, self.at(node).unwrap_or(now));
    }

    /// Ends a hold-down. The member counts as returned, because its takeover may still be pending.
    pub fn release(&mut self, node: NodeId, now: Instant) {
        self.held_down.remove(&node);
        self.returned.insert(node, now);
    }

    /// Call it when a leadership ends. The members may get leases from the next leader.
    pub fn release_all(&mut self) {
        self.held_down.clear();
    }

    /// Removes former members. The silence of a new member counts from now on.
    pub fn set_members(&mut self, role: &RaftRole, now: Instant) {
        self.at.retain(|node, _| role.members.contains(node));
        self.held_down.retain(|node, _| role.members.contains(node));
        self.returned.retain(|node, _| role.members.contains(node));
        for node in &role.members {
            self.at.entry(*node).or_insert(now);
        }
    }

    pub fn at(&self, node: NodeId) -> Option<Instant> {
        self.at.get(&node).copied()
    }

    /// Returns for every member but `me` how long it has been silent. `None` unless this node leads.
    pub fn silences(&self, me: NodeId, role: &RaftRole, now: Instant) -> Option<Vec<(NodeId, Duration)>> {
        role.leading_since?;
        let others = role.members.iter().filter(|node| **node != me);
        others.map(|node| Some((*node, self.silence(*node, role, now)?))).collect()
    }

    /// Returns for how long this leader has granted a member no lease; `None` unless the member is held down.
    pub fn withheld_for(&self, node: NodeId, role: &RaftRole, now: Instant) -> Option<Duration> {
        // A former leader may have renewed its own lease until the election, whatever this node has last received from it.
        let since = role.leading_since?.max(*self.held_down.get(&node)?);
        Some(now.saturating_duration_since(since))
    }

    pub fn returned(&self, node: NodeId) -> Option<Instant> {
        self.returned.get(&node).copied()
    }

    fn silence(&self, node: NodeId, role: &RaftRole, now: Instant) -> Option<Duration> {
        let since = role.leading_since?;
        let counted_since = if role.followed == Some(node) { None } else { Some(since) };
        let last_answer = self.held_down.get(&node).copied().or(self.at(node));
        Some(now.saturating_duration_since(last_answer.max(counted_since).unwrap_or(since)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silence_counts_from_the_last_message_or_the_start_of_the_leadership() {
        let start = Instant::now();
        let role = members(&[1, 2, 3, 4], Some(start + ms(100)));
        let mut last_heard = LastHeard::default();
        last_heard.record(NodeId(2), &role, start + ms(400));
        last_heard.record(NodeId(3), &role, start + ms(50));

        let silences = last_heard.silences(NodeId(1), &role, start + ms(500)).unwrap();

        assert_eq!(silences, [(NodeId(2), ms(100)), (NodeId(3), ms(400)), (NodeId(4), ms(400))]);
    }

    #[test]
    fn the_silence_of_the_previous_leader_counts_from_its_last_message() {
        let start = Instant::now();
        let role = RaftRole { followed: Some(NodeId(2)), ..members(&[1, 2, 3], Some(start + ms(600))) };
        let mut last_heard = LastHeard::default();
        last_heard.record(NodeId(2), &role, start);
        last_heard.record(NodeId(3), &role, start);

        let silences = last_heard.silences(NodeId(1), &role, start + ms(700)).unwrap();

        assert_eq!(silences, [(NodeId(2), ms(700)), (NodeId(3), ms(100))]);
    }

    #[test]
    fn a_member_has_returned_when_a_message_ends_a_long_silence() {
        let (start, mut last_heard) = (Instant::now(), LastHeard::new(ms(450)));
        let role = members(&[1, 2], Some(start));

        for at in [400, 900, 1_000] {
            last_heard.record(NodeId(2), &role, start + ms(at));
        }

        assert_eq!(last_heard.returned(NodeId(2)), Some(start + ms(900)));
    }

    #[test]
    fn a_member_that_sends_requests_but_no_answers_becomes_silent() {
        let start = Instant::now();
        let role = members(&[1, 2], Some(start));
        let mut last_heard = LastHeard::default();
        last_heard.record(NodeId(2), &role, start + ms(1_000));

        for at in [1_200, 1_600, 2_000] {
            last_heard.record_request(NodeId(2), &role, start + ms(at));
        }

        assert_eq!(
            last_heard.silences(NodeId(1), &role, start + ms(2_000)),
            Some(vec![(NodeId(2), ms(1_000))])
        );
    }

    #[test]
    fn a_member_that_is_held_down_is_silent_since_its_last_answer_before_that() {
        let start = Instant::now();
        let role = members(&[1, 2], Some(start));
        let mut last_heard = LastHeard::new(ms(450));
        let silence = |last_heard: &LastHeard| last_heard.silence(NodeId(2), &role, start + ms(1_000));
        last_heard.record(NodeId(2), &role, start + ms(100));

        last_heard.hold_down(NodeId(2), start + ms(150));
        last_heard.record(NodeId(2), &role, start + ms(990));
        assert_eq!(silence(&last_heard), Some(ms(900)));
        last_heard.release(NodeId(2), start + ms(1_000));

        assert_eq!(silence(&last_heard), Some(ms(10)));
        assert_eq!(last_heard.returned(NodeId(2)), Some(start + ms(1_000)));
    }

    #[test]
    fn the_lease_of_a_former_leader_is_withheld_since_the_election_at_the_earliest() {
        let start = Instant::now();
        let role = RaftRole { followed: Some(NodeId(2)), ..members(&[1, 2, 3], Some(start + ms(600))) };
        let mut last_heard = LastHeard::default();
        last_heard.record(NodeId(2), &role, start);

        last_heard.hold_down(NodeId(2), start + ms(650));

        let withheld_for = |node| last_heard.withheld_for(NodeId(node), &role, start + ms(700));
        assert_eq!([2, 3].map(withheld_for), [Some(ms(100)), None]);
    }

    #[test]
    fn a_follower_returns_no_silences() {
        let last_heard = LastHeard::default();

        assert_eq!(last_heard.silences(NodeId(1), &members(&[1, 2], None), Instant::now()), None);
    }

    #[test]
    fn unknown_nodes_and_former_members_are_not_kept() {
        let start = Instant::now();
        let mut last_heard = LastHeard::default();
        last_heard.record(NodeId(2), &members(&[1, 2], None), start);
        last_heard.record(NodeId(77), &members(&[1, 2], None), start);
        assert_eq!(last_heard.at(NodeId(77)), None);

        last_heard.set_members(&members(&[1], None), start);

        assert_eq!(last_heard.at(NodeId(2)), None);
    }

    #[test]
    fn the_silence_of_a_new_member_counts_from_its_joining() {
        let start = Instant::now();
        let mut last_heard = LastHeard::default();
        let role = members(&[1, 2], Some(start));

        last_heard.set_members(&role, start + ms(9_000));

        let silences = last_heard.silences(NodeId(1), &role, start + ms(9_050));
        assert_eq!(silences, Some(vec![(NodeId(2), ms(50))]));
    }

    fn members(ids: &[u64], leading_since: Option<Instant>) -> RaftRole {
        RaftRole { members: ids.iter().copied().map(NodeId).collect(), leading_since, ..RaftRole::default() }
    }

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }
}
