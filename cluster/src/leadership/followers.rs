//! What a leader sends to each follower at a tick: nothing, a heartbeat, or also an append.
//!
//! A heartbeat is cheap and waits for no disk, because it passes openraft at neither end. For the same reason it does not show that the
//! group works. So an append is due every few seconds, and at each tick while the follower is not current. `progress` judges a follower
//! that accepts heartbeats and stores no records.
//!
//! This type reads no clock; the caller passes the time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use placement::{NodeId, timeouts};
use tokio::time::Instant;

use crate::leadership::raft_role::LeaderId;
use crate::leadership::timings::{APPEND_WAIT, RaftTimings};

/// The longest time between two appends to a current follower.
const APPEND_EVERY: Duration = Duration::from_secs(2);
/// Heartbeats end when no append has been answered for this long. Heartbeats and probes pass openraft at neither end, so a leader whose
/// openraft has stopped would otherwise lead for ever without a commit.
const MAX_APPEND_AGE: Duration =
    timeouts::above(Duration::from_secs(7), APPEND_EVERY.saturating_add(APPEND_WAIT));

/// Report the answers, and call `tick` once in each heartbeat interval.
#[derive(Debug)]
pub struct Followers {
    /// An answered append that is younger than this replaces the heartbeat.
    recent: Duration,
    /// The other members, learners and standbys included.
    members: BTreeSet<NodeId>,
    answered: BTreeMap<NodeId, Follower>,
}

#[derive(Debug)]
struct Follower {
    leader_id: LeaderId,
    last_answer: FollowerAnswer,
    /// When the last answered append was sent.
    append_sent: Instant,
    takes_heartbeats: bool,
    /// According to the answer to the last heartbeat.
    is_current: bool,
}

/// An answer in which a follower has accepted the leader.
#[derive(Clone, Copy, Debug)]
pub struct FollowerAnswer {
    /// When the leader sent its message.
    pub sent: Instant,
    pub received: Instant,
    /// The follower's own clock, in milliseconds.
    pub clock: u64,
}

/// What a group sends at one tick.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DueMessages {
    pub heartbeats: Vec<NodeId>,
    /// openraft sends it to all members.
    pub needs_append: bool,
}

impl Followers {
    pub fn new(timings: &RaftTimings) -> Followers {
        // A skipped heartbeat makes an interval longer. With more than half an interval, a follower's lease could end in between.
        Followers { recent: timings.heartbeat / 2, members: BTreeSet::new(), answered: BTreeMap::new() }
    }

    pub fn set_members(&mut self, members: BTreeSet<NodeId>) {
        self.answered.retain(|node, _| members.contains(node));
        self.members = members;
    }

    /// Returns `None` without other members.
    pub fn tick(&self, leader_id: LeaderId, now: Instant) -> Option<DueMessages> {
        let mut due = DueMessages::default();
        for node in &self.members {
            let follower = self.answered.get(node).filter(|follower| follower.leader_id == leader_id);
            let Some(follower) = follower else {
                due.needs_append = true;
                continue;
            };
            if now < follower.append_sent + self.recent {
                continue;
            }
            due.needs_append |= !follower.is_current || now >= follower.append_sent + APPEND_EVERY;
            if follower.takes_heartbeats && now < follower.append_sent + MAX_APPEND_AGE {
                due.heartbeats.push(*node);
            }
        }
        (!self.members.is_empty()).then_some(due)
    }

    pub fn last_answer(&mut self, leader_id: LeaderId, node: NodeId) -> Option<FollowerAnswer> {
        Some(self.follower(leader_id, node)?.last_answer)
    }

    pub fn append_answered(
        &mut self,
        leader_id: LeaderId,
        node: NodeId,
        answer: FollowerAnswer,
        takes_heartbeats: bool,
    ) {
        let before = self.answered.get(&node);
        // A link may outlive its leadership.
        if before.is_some_and(|before| before.leader_id > leader_id) {
            return;
        }
        let was_current = before.is_some_and(|before| before.leader_id == leader_id && before.is_current);
        let follower = Follower {
            leader_id,
            last_answer: answer,
            append_sent: answer.sent,
            takes_heartbeats,
            is_current: was_current && takes_heartbeats,
        };
        self.answered.insert(node, follower);
    }

    pub fn heartbeat_accepted(
        &mut self,
        leader_id: LeaderId,
        node: NodeId,
        answer: FollowerAnswer,
        is_current: bool,
    ) {
        if let Some(follower) = self.follower(leader_id, node) {
            follower.last_answer = answer;
            follower.is_current = is_current;
        }
    }

    /// Ends the heartbeats until an append is answered: the node may have a newer leader, or have returned with an older release.
    pub fn heartbeat_failed(&mut self, leader_id: LeaderId, node: NodeId) {
        if let Some(follower) = self.follower(leader_id, node) {
            follower.takes_heartbeats = false;
            follower.is_current = false;
        }
    }

    fn follower(&mut self, leader_id: LeaderId, node: NodeId) -> Option<&mut Follower> {
        self.answered.get_mut(&node).filter(|follower| follower.leader_id == leader_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: LeaderId = LeaderId { term: 3, leader: NodeId(1) };
    const NODE: NodeId = NodeId(2);
    const TICK: Duration = Duration::from_millis(100);

    #[test]
    fn a_current_follower_gets_only_heartbeats_and_none_while_appends_flow() {
        let (followers, answer) = current();

        assert_eq!(followers.tick(LEADER, answer.sent + TICK / 4), due(&[], false));
        assert_eq!(followers.tick(LEADER, answer.sent + TICK), due(&[NODE], false));
    }

    #[test]
    fn a_follower_that_is_behind_also_gets_appends() {
        let (mut followers, answer) = current();

        followers.heartbeat_accepted(LEADER, NODE, answer, false);

        assert_eq!(followers.tick(LEADER, answer.sent + TICK), due(&[NODE], true));
    }

    #[test]
    fn heartbeats_outlast_a_slow_append_and_end_if_no_append_is_answered() {
        let (followers, answer) = current();

        assert_eq!(followers.tick(LEADER, answer.sent + APPEND_EVERY), due(&[NODE], true));
        assert_eq!(followers.tick(LEADER, answer.sent + 2 * APPEND_EVERY), due(&[NODE], true));
        assert_eq!(followers.tick(LEADER, answer.sent + MAX_APPEND_AGE), due(&[], true));
    }

    #[test]
    fn a_manager_of_level_3_gets_an_append_at_each_tick() {
        let (mut followers, answer) = current();

        followers.append_answered(LEADER, NODE, answer, false);

        assert_eq!(followers.tick(LEADER, answer.sent + TICK), due(&[], true));
    }

    #[test]
    fn appends_replace_heartbeats_in_a_new_term_and_after_a_failure() {
        let (mut followers, answer) = current();
        assert_eq!(followers.tick(LeaderId { term: 4, ..LEADER }, answer.sent + TICK), due(&[], true));

        followers.heartbeat_failed(LEADER, NODE);

        assert_eq!(followers.tick(LEADER, answer.sent + TICK), due(&[], true));
    }

    fn current() -> (Followers, FollowerAnswer) {
        let now = Instant::now();
        let answer = FollowerAnswer { sent: now, received: now, clock: 0 };
        let mut followers = Followers::new(&RaftTimings::default());
        followers.set_members([NODE].into());
        followers.append_answered(LEADER, NODE, answer, true);
        followers.heartbeat_accepted(LEADER, NODE, answer, true);
        (followers, answer)
    }

    fn due(heartbeats: &[NodeId], needs_append: bool) -> Option<DueMessages> {
        Some(DueMessages { heartbeats: heartbeats.to_vec(), needs_append })
    }
}
