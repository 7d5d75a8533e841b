//! What this node knows about its group's leader and members, with the machine's clock.
//!
//! `raft/network` and `raft/incoming` report messages here; elections, leases and silences are read from it. The rules
//! are in the other files of this folder.

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::Mutex;
use placement::{GroupId, MemberLease, NodeId};
use tokio::time::Instant;

use crate::clocks::millis;
use crate::leadership::election_timer::{ElectionStep, ElectionTimer};
use crate::leadership::followers::{DueMessages, FollowerAnswer, Followers};
use crate::leadership::last_heard::LastHeard;
use crate::leadership::lease::Lease;
use crate::leadership::progress::{MemberProgress, ProgressSample};
use crate::leadership::raft_role::{LeaderId, RaftRole};
use crate::leadership::timings::RaftTimings;
use crate::leadership::vote_guard::VoteGuard;
use crate::machine;
use crate::planted::Planted;

pub struct LeaderState {
    me: NodeId,
    timings: RaftTimings,
    known: Mutex<Known>,
    started: Instant,
    /// The value of this node's own clock at its start. It comes from the wall clock, so that values of an earlier
    /// run lie in the past.
    set_to: u64,
}

struct Known {
    role: RaftRole,
    /// The newest leader whose append was accepted. openraft's metrics, and so the role, may be older.
    accepted: Option<LeaderId>,
    last_append: Option<Instant>,
    lease: Lease,
    followers: Followers,
    vote_guard: VoteGuard,
    last_heard: LastHeard,
    progress: MemberProgress,
    election_timer: ElectionTimer,
    /// The last split that this node has written as leader.
    split: Option<OwnSplit>,
    /// The newest group that the consumer has split off.
    last_child: GroupId,
    /// The consumer of the parent has split this group off.
    is_split_off: bool,
}

/// A leader's lease does not need the latest entries, but the child of a split may get another leader. So the lease ends unless the
/// consumer performs the split.
struct OwnSplit {
    child: GroupId,
    leader_id: Option<LeaderId>,
    lease_ends: Instant,
}

/// What a leader reports about itself in an append or a heartbeat.
#[derive(Clone, Copy, Debug)]
pub struct LeaderReport {
    pub leader_id: LeaderId,
    /// The time since a majority had acknowledged the leader.
    pub quorum_age: Option<Duration>,
    /// The least that this node's own clock showed then.
    pub our_clock: Option<u64>,
    /// The end of the leader's log, committed or not.
    pub log_end: u64,
}

impl Known {
    fn acknowledge(&mut self, leader_id: LeaderId, follower: NodeId, answer: FollowerAnswer) {
        self.last_heard.record(follower, &self.role, answer.received);
        self.lease.acknowledge(leader_id, follower, answer.sent);
    }

    fn lease_cap(&self) -> Option<Instant> {
        let split = self.split.as_ref().filter(|split| split.child > self.last_child)?;
        (split.leader_id == self.role.leader_id && !Planted::LeaseBeyondSplit.is_on())
            .then_some(split.lease_ends)
    }
}

impl LeaderState {
    pub fn new(me: NodeId, group: GroupId, timings: &RaftTimings) -> LeaderState {
        let started = Instant::now();
        let known = Known {
            role: RaftRole::default(),
            accepted: None,
            last_append: None,
            lease: Lease::new(me, timings.lease()),
            followers: Followers::new(timings),
            vote_guard: VoteGuard::default(),
            last_heard: LastHeard::new(timings.lease()),
            progress: MemberProgress::default(),
            election_timer: ElectionTimer::new(me, group, timings, started),
            split: None,
            last_child: GroupId::SYSTEM,
            is_split_off: false,
        };
        LeaderState {
            me,
            timings: timings.clone(),
            known: Mutex::new(known),
            started,
            set_to: machine::wall(),
        }
    }

    /// Updates the members and the leader.
    pub fn set_role(&self, mut role: RaftRole) {
        let now = Instant::now();
        let mut known = self.known.lock();
        let Known { role: before, accepted, last_heard, progress, election_timer, .. } = &mut *known;
        if role.leader_id < *accepted {
            role.leading_since = None;
        }
        if role.leader_id == before.leader_id && role.is_leading() == before.is_leading() {
            role.leading_since = before.leading_since;
            role.led_from = before.led_from;
        } else {
            last_heard.release_all();
        }
        let leader = role.leader_id.map(|leader_id| leader_id.leader).filter(|leader| *leader != self.me);
        role.followed = leader.or(before.followed);
        // The leader of before this node's stop may still run, so it gets as much time as a new one.
        let has_new_leader = role.leader_id.is_some() && role.leader_id != before.leader_id;
        if has_new_leader || before.is_leading() {
            election_timer.leader_seen(now);
        }
        last_heard.set_members(&role, now);
        progress.set_role(&role);
        *before = role;
    }

    /// Sets the members that get heartbeats while this node leads.
    pub fn set_followers(&self, mut members: BTreeSet<NodeId>) {
        members.remove(&self.me);
        self.known.lock().followers.set_members(members);
    }

    pub fn role(&self) -> RaftRole {
        self.known.lock().role.clone()
    }

    pub fn request_received(&self, node: NodeId) {
        let mut known = self.known.lock();
        let Known { role, last_heard, .. } = &mut *known;
        last_heard.record_request(node, role, Instant::now());
    }

    /// Records an answer from the member `node`.
    pub fn record_answer(&self, node: NodeId) {
        let mut known = self.known.lock();
        let Known { role, last_heard, .. } = &mut *known;
        last_heard.record(node, role, Instant::now());
    }

    pub fn last_heard(&self, node: NodeId) -> Option<Instant> {
        self.known.lock().last_heard.at(node)
    }

    /// Returns when a message of a member last ended a silence for which the consumer of this leader may have replaced that member.
    pub fn returned(&self, node: NodeId) -> Option<Instant> {
        self.known.lock().last_heard.returned(node)
    }

    /// Records an append or a snapshot before openraft handles it. One of an earlier leader is ignored.
    pub fn append_received(&self, leader_id: LeaderId) {
        let mut known = self.known.lock();
        known.vote_guard.raise(leader_id);
        if known.role.leader_id.is_none_or(|present| leader_id >= present) {
            known.election_timer.leader_seen(Instant::now());
        }
    }

    /// Records that openraft still handles an append: the leader is alive, however slow the disk is.
    pub fn append_in_progress(&self) {
        self.known.lock().election_timer.leader_seen(Instant::now());
    }

    /// Records an append that openraft accepted.
    pub fn append_accepted(&self, report: LeaderReport) {
        self.follow(&mut self.known.lock(), report, Instant::now());
    }

    /// Returns whether a heartbeat is accepted, and records it if so. Only an append can introduce a leader.
    pub fn admit_heartbeat(&self, report: LeaderReport) -> bool {
        let known = &mut *self.known.lock();
        let now = Instant::now();
        known.last_heard.record_request(report.leader_id.leader, &known.role, now);
        let is_accepted = known.accepted == Some(report.leader_id)
            && known.vote_guard.admit_heartbeat(report.leader_id, now + known.lease.length());
        if is_accepted {
            self.follow(known, report, now);
        }
        is_accepted
    }

    /// Returns whether openraft may get the vote request of this candidate.
    pub fn admit_candidate(&self, candidate: LeaderId) -> bool {
        self.known.lock().vote_guard.admit_candidate(candidate, Instant::now())
    }

    /// Refuses the heartbeats of this term and of earlier terms. Call it before this node votes for itself.
    pub fn leave_term(&self, term: u64) {
        // No node has this id, so it is below every leader of the next term.
        let vote = LeaderId { term: term.saturating_add(1), leader: NodeId(0) };
        self.known.lock().vote_guard.release(vote);
    }

    fn follow(&self, known: &mut Known, report: LeaderReport, now: Instant) {
        known.election_timer.leader_seen(now);
        known.last_append = Some(now);
        known.accepted = known.accepted.max(Some(report.leader_id));
        // The leader concludes from the answer that this node does not lead.
        if known.role.leader_id < known.accepted {
            known.role.leading_since = None;
        }
        if let (Some(age), Some(moment)) =
            (report.quorum_age, report.our_clock.and_then(|at| self.moment(at, now)))
        {
            known.lease.grant(report.leader_id, age, moment, report.log_end);
        }
    }

    /// Returns when this node last accepted an append or a heartbeat.
    pub fn last_append(&self) -> Option<Instant> {
        self.known.lock().last_append
    }

    /// Returns this node's own clock, for an answer to the leader.
    pub fn clock(&self) -> u64 {
        self.set_to.saturating_add(millis(self.started.elapsed()))
    }

    /// Returns when the clock had this value; `None` if that was in an earlier run.
    fn moment(&self, clock: u64, now: Instant) -> Option<Instant> {
        if Planted::LeaseFromArrival.is_on() {
            return Some(now);
        }
        let since_start = Duration::from_millis(clock.checked_sub(self.set_to)?);
        self.started.checked_add(since_start).filter(|moment| *moment <= now)
    }

    /// Returns how old the acknowledgement of a majority was at `sent`, if this node led.
    pub fn quorum_age(&self, leader_id: LeaderId, sent: Instant) -> Option<Duration> {
        let known = self.known.lock();
        let quorum_at = known.lease.quorum_at(leader_id, &known.role, sent)?;
        Some(sent.saturating_duration_since(quorum_at))
    }

    /// Returns what to send at this tick; `None` unless this node leads other members.
    pub fn due_messages(&self, now: Instant) -> Option<(LeaderId, DueMessages)> {
        let known = self.known.lock();
        let leader_id = known.role.leader_id.filter(|_| known.role.is_leading())?;
        Some((leader_id, known.followers.tick(leader_id, now)?))
    }

    /// Returns the answer on which the next lease of a follower rests; `None` if it must get no lease.
    pub fn last_answer(&self, leader_id: LeaderId, follower: NodeId) -> Option<FollowerAnswer> {
        let mut known = self.known.lock();
        if known.progress.is_held_down(follower) && !Planted::LeaseDuringHoldDown.is_on() {
            return None;
        }
        known.followers.last_answer(leader_id, follower)
    }

    /// Returns when the newest message was sent that a follower has answered in this leadership.
    pub fn acknowledged_by(&self, leader_id: LeaderId, follower: NodeId) -> Option<Instant> {
        self.known.lock().lease.acknowledged_by(leader_id, follower)
    }

    /// Applies the rule of progress at one tick. Returns the followers whose hold-down has begun or ended.
    pub fn record_progress(&self, leader_id: LeaderId, sample: &ProgressSample) -> Vec<NodeId> {
        let mut known = self.known.lock();
        let Known { role, progress, last_heard, .. } = &mut *known;
        if role.leader_id != Some(leader_id) || !role.is_leading() {
            return Vec::new();
        }
        // The grants end and the silence begins under one lock. A grant in between would outlast the silence.
        let changed = progress.tick(role, sample);
        for node in &changed {
            if progress.is_held_down(*node) {
                last_heard.hold_down(*node, Instant::now());
            } else {
                last_heard.release(*node, Instant::now());
            }
        }
        changed
    }

    pub fn is_held_down(&self, follower: NodeId) -> bool {
        self.known.lock().progress.is_held_down(follower)
    }

    /// See [`MemberProgress::is_trusted`].
    pub fn is_trusted(&self, follower: NodeId) -> bool {
        self.known.lock().progress.is_trusted(follower)
    }

    /// See [`MemberProgress::resigns`].
    pub fn resigns(&self) -> bool {
        self.known.lock().progress.resigns()
    }

    /// See [`MemberProgress::refuses_successor`].
    pub fn refuses_successor(&self) -> bool {
        self.known.lock().progress.refuses_successor()
    }

    pub fn lease_length(&self) -> Duration {
        self.timings.lease()
    }

    /// Records that a follower has accepted this node as its leader in an append.
    pub fn append_answered(
        &self,
        leader_id: LeaderId,
        follower: NodeId,
        answer: FollowerAnswer,
        takes_heartbeats: bool,
    ) {
        let mut known = self.known.lock();
        known.acknowledge(leader_id, follower, answer);
        known.followers.append_answered(leader_id, follower, answer, takes_heartbeats);
    }

    pub fn heartbeat_accepted(
        &self,
        leader_id: LeaderId,
        follower: NodeId,
        answer: FollowerAnswer,
        is_current: bool,
    ) {
        let mut known = self.known.lock();
        known.acknowledge(leader_id, follower, answer);
        known.followers.heartbeat_accepted(leader_id, follower, answer, is_current);
    }

    pub fn heartbeat_failed(&self, leader_id: LeaderId, follower: NodeId) {
        self.known.lock().followers.heartbeat_failed(leader_id, follower);
    }

    /// Returns the end of the lease for a consumer that has applied all entries up to `applied`.
    pub fn lease_until(&self, applied: u64) -> Option<Instant> {
        let known = self.known.lock();
        let until = known.lease.until(&known.role, applied, Instant::now())?;
        match known.lease_cap() {
            Some(cap) => Some(until.min(cap)).filter(|until| Instant::now() < *until),
            None => Some(until),
        }
    }

    /// A follower has a lease too, so role and lease are read together.
    pub fn leads_with_lease(&self, term: u64) -> bool {
        let known = self.known.lock();
        let Known { role, lease, .. } = &*known;
        role.leader_id.is_some_and(|leader_id| leader_id.term == term)
            && known.lease_cap().is_none_or(|cap| Instant::now() < cap)
            && lease.leads_alone(role, Instant::now())
    }

    /// Call it before this leader writes a split into the log.
    pub fn split_proposed(&self, child: GroupId) {
        let mut known = self.known.lock();
        // The consumer may still lag behind the split before this one.
        let lease_ends = known.lease_cap().unwrap_or(Instant::now() + known.lease.length());
        known.split = Some(OwnSplit { child, leader_id: known.role.leader_id, lease_ends });
    }

    /// Returns whether the consumer has removed the state of this new group.
    pub fn has_performed(&self, child: GroupId) -> bool {
        child <= self.known.lock().last_child || Planted::LeaseBeyondSplit.is_on()
    }

    /// Records that the consumer has removed the state of this new group.
    pub fn split_performed(&self, child: GroupId) {
        let mut known = self.known.lock();
        known.last_child = known.last_child.max(child);
    }

    /// Records that the consumer of the parent has removed the state of this group.
    pub fn split_off(&self) {
        self.known.lock().is_split_off = true;
    }

    pub fn is_split_off(&self) -> bool {
        self.known.lock().is_split_off
    }

    /// Lets the first election of a group that a split has made wait until the leases of its parent have ended.
    pub fn await_parent(&self) {
        let mut known = self.known.lock();
        let lease = known.lease.length();
        known.election_timer.postpone(lease);
    }

    /// Lets elections wait until the leases have ended that this node has granted before its stop.
    pub fn await_own_leases(&self) {
        self.known.lock().election_timer.leader_seen(Instant::now());
    }

    /// Returns until when this node, as leader, grants no vote because of its own election.
    pub fn no_vote_until(&self) -> Option<Instant> {
        let known = self.known.lock();
        Some(known.role.leading_since? + known.lease.length())
    }

    /// Returns `None` unless this node leads.
    pub fn leading(&self) -> Option<Leading> {
        let known = self.known.lock();
        let Known { role, last_heard, .. } = &*known;
        let now = Instant::now();
        let silences = last_heard.silences(self.me, role, now)?;
        let mut leases = Vec::new();
        for (node, silence) in &silences {
            let withheld_for = last_heard.withheld_for(*node, role, now);
            leases.push((*node, self.timings.member_lease(*silence, withheld_for)));
        }
        Some(Leading { term: role.leader_id?.term, silences, leases })
    }

    /// Returns whether this node receives messages of a leader, or of a candidate that may become one.
    pub fn has_leader(&self) -> bool {
        let known = self.known.lock();
        let now = Instant::now();
        let Known { role, lease, election_timer, .. } = &*known;
        let quorum_at = role.leader_id.and_then(|leader_id| lease.quorum_at(leader_id, role, now));
        election_timer.has_leader(role, quorum_at, now)
    }

    /// Returns what the election timer requires now.
    pub fn election_step(&self, sync: Duration) -> ElectionStep {
        let mut known = self.known.lock();
        let Known { role, election_timer, .. } = &mut *known;
        election_timer.set_sync_time(sync);
        election_timer.next_step(role, Instant::now())
    }

    pub fn set_group_count(&self, groups: usize) {
        self.known.lock().election_timer.set_group_count(groups);
    }

    pub fn set_voter_distance(&self, distance: Duration) {
        self.known.lock().election_timer.set_distance(distance);
    }

    /// Records how long a majority took to answer a round of pre-votes.
    pub fn majority_answered(&self, answer_time: Duration) {
        self.known.lock().election_timer.majority_answered(answer_time);
    }

    /// Records a granted pre-vote. Returns whether this node must start an election now.
    pub fn pre_vote_granted(&self, round: u64, voter: NodeId) -> bool {
        let mut known = self.known.lock();
        let Known { role, election_timer, .. } = &mut *known;
        election_timer.pre_vote_granted(round, voter, &role.voters, Instant::now())
    }

    pub fn candidate_seen(&self) {
        self.known.lock().election_timer.candidate_seen(Instant::now());
    }

    /// Records that this node starts an election without pre-votes.
    pub fn election_started(&self) {
        self.known.lock().election_timer.election_started(Instant::now());
    }
}

/// What a leader knows about the other members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leading {
    /// The term in which this node leads. Decisions based on `leases` are valid in this term only.
    pub term: u64,
    /// For every other member, the time since its last answer, or since its last answer before a hold-down (`progress`). It counts from
    /// the start of this leadership at the earliest, except for the previous leader.
    pub silences: Vec<(NodeId, Duration)>,
    /// For the same members, whether their leases have ended.
    pub leases: Vec<(NodeId, MemberLease)>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_metrics_do_not_make_a_leader_of_a_node_that_follows_a_newer_one() {
        let state = LeaderState::new(NodeId(1), GroupId(1), &RaftTimings::default());
        let [own, newer] = [1, 2].map(|number| LeaderId { term: number, leader: NodeId(number) });
        let leading =
            || RaftRole { leader_id: Some(own), leading_since: Some(Instant::now()), ..RaftRole::default() };
        state.set_role(leading());
        assert!(state.leading().is_some());

        state.append_accepted(LeaderReport {
            leader_id: newer,
            quorum_age: None,
            our_clock: None,
            log_end: 0,
        });
        state.set_role(leading());

        assert!(state.leading().is_none());
    }
}
