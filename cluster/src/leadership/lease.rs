//! The lease: until when a node may act on what it owns, because no other leader can have given it away yet.
//!
//! The leader records for each voter when it *sent* the append that this voter acknowledged last. From the oldest of
//! these times on, a majority grants no vote to another candidate for `RaftTimings::lease` (see `config` in
//! `raft/start.rs`), and every lease ends with that. It is measured from the sending, so it does not depend on the
//! delay of an answer.
//!
//! An accepted heartbeat counts like an append throughout; `vote_guard` refuses the candidates after it.
//!
//! A follower receives the age of the majority's acknowledgement with each append. It cannot know the delay of that
//! message: a call's time-out ends the leader's waiting, but the bytes stay in the socket, and a node that was paused
//! for a minute finds a minute-old append with a recent age in it. So each answer of a follower carries its clock.
//! The leader returns the latest one, plus the time since, and the follower counts the age from *that* moment, which
//! lies before the sending. A follower's lease ends early by the delay of one answer, never late.
//!
//! A lease is valid for a consumer that has applied what was in the leader's log when the lease was given: a paused
//! node may have lost what it owned, and has to read that first. Uncommitted entries count too, since they may be
//! committed while the lease lasts. Each append reports the end of the leader's log, so the latest few grants are
//! kept, and the newest one counts whose entries are applied. A leader must have applied what was in its log before
//! it led.
//!
//! The leader's consumer takes over what a silent member owns, so a grant is no newer than that member's last answer. A member that returns
//! gets no
//! grant until the commands that the leader has proposed meanwhile are committed (`Network::lease_offer`). That does not cover a
//! member that returns between the decision of the consumer and its proposal. That member can hold a lease until the proposal is in the
//! log, so the consumer must tolerate a short overlap; the presence agent does so by its epochs.
//!
//! A member without progress answers, so its silence proves nothing. The leader first stops its grants, and counts its silence from the
//! last answer before that (`LastHeard::hold_down`).
//!
//! During a transfer of the leadership, voters may vote before the lease ends. So the former leader's lease is certainly over only
//! when every member has answered the new leader, or a lease after the election.
//!
//! openraft counts the start of a voter as a message of its last leader, so a restarted voter grants no vote for a lease.
//!
//! This type reads no clock; the caller passes the time.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use placement::NodeId;
use tokio::time::Instant;

use crate::leadership::raft_role::{LeaderId, RaftRole};
use crate::planted::Planted;

/// A leader calls `acknowledge` for each answered append, a follower `grant` for each accepted one. `until` returns
/// the end of the lease.
#[derive(Debug)]
pub struct Lease {
    me: NodeId,
    length: Duration,
    /// For this node as leader: when the appends were sent that each follower acknowledged last.
    acknowledged: Option<(LeaderId, BTreeMap<NodeId, Instant>)>,
    /// For this node as follower: the leader's grants, oldest first.
    granted: Option<(LeaderId, VecDeque<Grant>)>,
}

/// A majority had acknowledged the leader at `quorum_at`. At that time or later its log ended at `log_end`.
#[derive(Clone, Copy, Debug)]
struct Grant {
    quorum_at: Instant,
    log_end: u64,
}

/// Minimum interval between two kept grants, so that some twenty cover the length of a lease.
const MIN_INTERVAL: Duration = Duration::from_millis(25);

impl Lease {
    pub fn new(me: NodeId, length: Duration) -> Lease {
        Lease { me, length, acknowledged: None, granted: None }
    }

    pub fn length(&self) -> Duration {
        self.length
    }

    /// Records that a follower acknowledged the append sent at `sent`. Those of an earlier leadership are ignored.
    pub fn acknowledge(&mut self, leader_id: LeaderId, follower: NodeId, sent: Instant) {
        match &mut self.acknowledged {
            Some((present, _)) if leader_id < *present => {}
            Some((present, followers)) if leader_id == *present => {
                let last = followers.entry(follower).or_insert(sent);
                *last = sent.max(*last);
            }
            acknowledged => *acknowledged = Some((leader_id, BTreeMap::from([(follower, sent)]))),
        }
    }

    /// Returns when a majority of the voters had last acknowledged this node in this leadership.
    pub fn quorum_at(&self, leader_id: LeaderId, role: &RaftRole, now: Instant) -> Option<Instant> {
        role.voters.majority_at(|voter| {
            if voter == self.me || Planted::LeaseWithoutMajority.is_on() {
                Some(now)
            } else {
                self.acknowledged_by(leader_id, voter)
            }
        })
    }

    /// Records the leader's report: at this node's `moment` or later, a majority had acknowledged the leader `age`
    /// ago, and its log ended at `log_end`.
    pub fn grant(&mut self, leader_id: LeaderId, age: Duration, moment: Instant, log_end: u64) {
        let Some(quorum_at) = moment.checked_sub(age) else {
            return;
        };
        let grant = Grant { quorum_at, log_end };
        match &mut self.granted {
            Some((present, _)) if leader_id < *present => {}
            Some((present, grants)) if leader_id == *present => {
                grants.retain(|grant| quorum_at < grant.quorum_at + self.length);
                if grants.back().is_none_or(|last| quorum_at >= last.quorum_at + MIN_INTERVAL) {
                    grants.push_back(grant);
                }
            }
            granted => *granted = Some((leader_id, VecDeque::from([grant]))),
        }
    }

    /// Returns the end of the lease for a consumer that has applied all entries up to `applied`; `None` without a
    /// lease.
    pub fn until(&self, role: &RaftRole, applied: u64, now: Instant) -> Option<Instant> {
        let leader_id = role.leader_id?;
        let quorum_at = if role.is_leading() {
            // The entries of earlier leaders may have given away what this node owned, so the consumer must apply them first.
            if applied < role.led_from {
                return None;
            }
            self.quorum_at(leader_id, role, now)?
        } else {
            self.newest_grant(leader_id, applied)?.quorum_at
        };
        let excess = Duration::from_secs(Planted::LongLease.is_on().into());
        let until = quorum_at + self.length + excess;
        (now < until).then_some(until)
    }

    /// Returns whether this node leads with a lease, and the lease of every earlier leader has ended.
    pub fn leads_alone(&self, role: &RaftRole, now: Instant) -> bool {
        let (Some(since), Some(leader_id)) = (role.leading_since, role.leader_id) else { return false };
        if self.until(role, u64::MAX, now).is_none() {
            return false;
        }
        // After a transfer the former leader may still have a lease. That is over a lease after the election, or when every member has
        // answered this leader.
        if now >= since + self.length {
            return true;
        }
        let mut others = role.members.iter().filter(|member| **member != self.me);
        others.all(|member| self.acknowledged_by(leader_id, *member).is_some())
    }

    /// Returns when the append was sent that a follower acknowledged last in this leadership.
    pub fn acknowledged_by(&self, leader_id: LeaderId, follower: NodeId) -> Option<Instant> {
        self.acknowledged.as_ref().filter(|(of, _)| *of == leader_id)?.1.get(&follower).copied()
    }

    /// Returns the newest grant of this leadership whose entries are all applied.
    fn newest_grant(&self, leader_id: LeaderId, applied: u64) -> Option<&Grant> {
        let (_, grants) = self.granted.as_ref().filter(|(of, _)| *of == leader_id)?;
        grants.iter().rev().find(|grant| grant.log_end <= applied)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::leadership::raft_role::Voters;

    /// All entries are applied.
    const ALL: u64 = u64::MAX;
    const REIGN: LeaderId = LeaderId { term: 3, leader: NodeId(1) };

    #[test]
    fn the_leaders_lease_ends_450_ms_after_it_sent_what_a_majority_acknowledged() {
        let (mut lease, start) = lease(1);
        lease.acknowledge(REIGN, NodeId(2), start + ms(100));
        lease.acknowledge(REIGN, NodeId(3), start + ms(20));

        let role = leading(&[&[1, 2, 3]], start);

        assert_eq!(lease.until(&role, ALL, start + ms(549)), Some(start + ms(550)));
        assert_eq!(lease.until(&role, ALL, start + ms(550)), None);
    }

    #[test]
    fn a_new_leader_is_alone_once_all_members_follow_or_a_lease_has_passed() {
        let (mut lease, start) = lease(1);
        let role = RaftRole { members: [1, 2, 3].map(NodeId).into(), ..leading(&[&[1, 2, 3]], start) };
        lease.acknowledge(REIGN, NodeId(2), start + ms(100));
        assert_eq!([449, 450, 550].map(|at| lease.leads_alone(&role, start + ms(at))), [false, true, false]);

        lease.acknowledge(REIGN, NodeId(3), start + ms(100));

        assert!(lease.leads_alone(&role, start + ms(110)));
    }

    #[test]
    fn acknowledgements_of_a_minority_give_no_lease() {
        let (mut lease, start) = lease(1);
        lease.acknowledge(REIGN, NodeId(2), start);

        assert_eq!(lease.until(&leading(&[&[1, 2, 3, 4, 5]], start), ALL, start), None);
    }

    #[test]
    fn the_acknowledgement_of_a_learner_does_not_count() {
        let (mut lease, start) = lease(1);
        lease.acknowledge(REIGN, NodeId(9), start);

        assert_eq!(lease.until(&leading(&[&[1, 2, 3]], start), ALL, start), None);
    }

    #[test]
    fn a_leader_that_does_not_vote_needs_a_majority_of_the_others() {
        let (mut lease, start) = lease(1);
        lease.acknowledge(REIGN, NodeId(2), start);
        assert_eq!(lease.until(&leading(&[&[2, 3, 4]], start), ALL, start), None);

        lease.acknowledge(REIGN, NodeId(3), start + ms(5));

        assert_eq!(lease.until(&leading(&[&[2, 3, 4]], start), ALL, start + ms(9)), Some(start + ms(450)));
    }

    #[test]
    fn during_a_change_of_members_both_majorities_must_have_acknowledged() {
        let (mut lease, start) = lease(1);
        let joint = leading(&[&[1, 2, 3], &[1, 4, 5]], start);
        lease.acknowledge(REIGN, NodeId(2), start + ms(50));
        lease.acknowledge(REIGN, NodeId(3), start + ms(50));
        assert_eq!(lease.until(&joint, ALL, start + ms(60)), None);

        lease.acknowledge(REIGN, NodeId(4), start + ms(10));

        assert_eq!(lease.until(&joint, ALL, start + ms(60)), Some(start + ms(460)));
    }

    #[test]
    fn a_single_voter_always_has_a_lease() {
        let (lease, start) = lease(1);

        assert_eq!(lease.until(&leading(&[&[1]], start), ALL, start + ms(7)), Some(start + ms(457)));
    }

    #[test]
    fn a_change_of_term_clears_the_acknowledgements() {
        let (mut lease, start) = lease(1);
        lease.acknowledge(REIGN, NodeId(2), start);
        let mut role = leading(&[&[1, 2, 3]], start);
        role.leader_id = Some(LeaderId { term: 4, ..REIGN });
        assert_eq!(lease.until(&role, ALL, start), None);

        lease.acknowledge(LeaderId { term: 4, ..REIGN }, NodeId(3), start + ms(1));
        lease.acknowledge(REIGN, NodeId(2), start + ms(30));

        assert_eq!(lease.until(&role, ALL, start + ms(2)), Some(start + ms(451)));
    }

    #[test]
    fn a_delayed_answer_does_not_shorten_the_lease() {
        let (mut lease, start) = lease(1);
        lease.acknowledge(REIGN, NodeId(2), start + ms(100));
        lease.acknowledge(REIGN, NodeId(2), start + ms(10));

        assert_eq!(lease.until(&leading(&[&[1, 2, 3]], start), ALL, start + ms(101)), Some(start + ms(550)));
    }

    #[test]
    fn a_followers_lease_counts_from_a_moment_before_the_sending() {
        let (mut lease, start) = lease(2);
        lease.grant(REIGN, ms(30), start + ms(100), 0);

        assert_eq!(lease.until(&following(REIGN), ALL, start + ms(519)), Some(start + ms(520)));
        assert_eq!(lease.until(&following(REIGN), ALL, start + ms(520)), None);
    }

    #[test]
    fn a_message_read_after_a_pause_gives_a_follower_no_lease() {
        let (mut lease, start) = lease(2);

        lease.grant(REIGN, ms(5), start + ms(100), 0);

        assert_eq!(lease.until(&following(REIGN), ALL, start + ms(60_000)), None);
    }

    #[test]
    fn the_report_of_another_leader_gives_no_lease() {
        let (mut lease, start) = lease(2);
        lease.grant(REIGN, ms(0), start, 0);
        let next = LeaderId { term: 3, leader: NodeId(3) };

        assert_eq!(lease.until(&following(next), ALL, start + ms(1)), None);
        assert_eq!(lease.until(&RaftRole { leader_id: None, ..following(REIGN) }, ALL, start + ms(1)), None);
        lease.grant(next, ms(0), start + ms(9), 0);
        lease.grant(REIGN, ms(0), start + ms(20), 0);
        assert_eq!(lease.until(&following(next), ALL, start + ms(21)), Some(start + ms(459)));
    }

    #[test]
    fn an_age_before_the_clocks_beginning_gives_no_lease() {
        let (mut lease, start) = lease(2);

        lease.grant(REIGN, Duration::MAX, start, 0);

        assert_eq!(lease.until(&following(REIGN), ALL, start), None);
    }

    #[test]
    fn a_lease_requires_that_the_entries_before_it_are_applied() {
        let (mut lease, start) = lease(2);
        lease.grant(REIGN, ms(0), start, 10);
        lease.grant(REIGN, ms(0), start + ms(100), 20);

        let until = |applied| lease.until(&following(REIGN), applied, start + ms(101));

        assert_eq!((until(9), until(10), until(19)), (None, Some(start + ms(450)), Some(start + ms(450))));
        assert_eq!(until(20), Some(start + ms(550)));
    }

    #[test]
    fn a_slightly_lagging_follower_always_has_a_lease_under_load() {
        let (mut lease, start) = lease(2);
        let (every, lag) = (5, 100);
        for n in 0..2_000 {
            let now = start + ms(n * every);
            lease.grant(REIGN, ms(10), now, n);
            let Some(applied) = n.checked_sub(lag / every) else { continue };

            let until = lease.until(&following(REIGN), applied, now);

            assert!(until >= Some(now + ms(450 - 10 - lag) - MIN_INTERVAL), "{n}");
        }
    }

    #[test]
    fn a_leader_must_have_applied_what_was_in_its_log_before_it_led() {
        let (lease, start) = lease(1);
        let role = RaftRole { led_from: 7, ..leading(&[&[1]], start) };

        assert_eq!(lease.until(&role, 6, start), None);
        assert_eq!(lease.until(&role, 7, start), Some(start + ms(450)));
    }

    #[test]
    fn grants_in_quick_succession_are_not_all_kept() {
        let (mut lease, start) = lease(2);
        for n in 0..10_000 {
            lease.grant(REIGN, ms(0), start + ms(n), n);
        }

        let (_, grants) = lease.granted.unwrap();
        assert!(grants.len() <= 18, "{}", grants.len());
    }

    fn lease(me: u64) -> (Lease, Instant) {
        (Lease::new(NodeId(me), ms(450)), Instant::now())
    }

    fn leading(sets: &[&[u64]], since: Instant) -> RaftRole {
        let set = |set: &&[u64]| set.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        let voters = Voters::new(sets.iter().map(set).collect());
        RaftRole { voters, leader_id: Some(REIGN), leading_since: Some(since), ..RaftRole::default() }
    }

    fn following(leader_id: LeaderId) -> RaftRole {
        RaftRole { leader_id: Some(leader_id), ..RaftRole::default() }
    }

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }
}
