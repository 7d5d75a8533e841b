//! The rule of progress: a member that is lastingly behind a majority of the others loses its duty as a dead member does. It gets the duty
//! back when it has kept up for a hold-down, which doubles each time.
//!
//! | member | is behind when | then |
//! |---|---|---|
//! | a follower | it lacks records or answers that a majority had two ticks ago, or its proposals do not reach the leader | the leader grants it no lease, and reports it as silent |
//! | a follower | it lastingly lacks the end of the leader's log, without which it has no lease | the same |
//! | the leader | a majority without it would commit much faster (`speeds`) | it resigns: it sends nothing, so the followers elect another leader |
//! | the leader | its links are the cause | it also answers nothing for a moment, so the next leader takes over as from a dead leader |
//!
//! A duty moves only to members that can do it better, so no leader changes when all are slow. All consequences are silences, which the rules of
//! `lease` make safe.
//!
//! Times are counted in ticks of the heartbeat. A leader that is short of CPU time has fewer ticks, and so is more patient. This type reads
//! no clock; the caller passes the time.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use placement::{NodeId, timeouts};
use tokio::time::Instant;

use crate::leadership::raft_role::{LeaderId, RaftRole, Voters};
use crate::leadership::speeds::{BROKEN_AFTER, SpeedTable};
use crate::leadership::timings::RaftTimings;
use crate::planted::Planted;

/// A follower that is further behind has hardly any lease, because a grant may be two ticks old when it arrives.
const MAX_TICKS_BEHIND: usize =
    (RaftTimings::DEFAULT.lease().as_millis() / RaftTimings::DEFAULT.heartbeat.as_millis()) as usize - 2;
/// At this lateness a member loses its duty: after 12 late ticks in a row, so that a stall of 1 s moves nothing, or after 60 slow ticks.
const MAX_LATENESS: u32 = 60;
const LATE_TICK: u32 = 5;
/// Two late ticks are made up by one timely tick. An owner that has a lease for a third of the time still serves.
const TIMELY_TICK: u32 = 2 * LATE_TICK;
/// The hold-down runs while the lateness is below this.
const CALM_LATENESS: u32 = 3 * LATE_TICK;
/// A new leader does not know the hold-downs of the former leader, and would give subscriptions back before it has found a member late. So
/// a follower whose probes show it as much slower begins with this lateness.
const SUSPECTED_LATENESS: u32 = 10 * LATE_TICK;
/// In ticks. The verdict must have no finding 30 s after a fault, so the longest hold-down is much shorter.
const MIN_HOLD_DOWN: u32 = 20;
const MAX_HOLD_DOWN: u32 = 160;
/// After this many calm ticks the next hold-down is the shortest again.
const FORGOTTEN_AFTER: u32 = 6_000;
/// A change of the leader interrupts the whole group, so a member leads again only after this many of its hold-downs.
const HOLD_DOWNS_TO_LEAD: u32 = 4;
/// A leader resigns for this many ticks. If no other leader is elected, it serves again, and repeats the attempt at the longer interval.
const RESIGNATION: u32 = 30;
const RESIGNATION_EVERY: u32 = 300;
/// The first ticks of a resignation. They outlast an election, and the silence before a takeover.
const SUCCESSOR_REFUSED: u32 = {
    let time = timeouts::above(timeouts::ELECTION, RaftTimings::DEFAULT.takeover());
    (time.as_millis() / RaftTimings::DEFAULT.heartbeat.as_millis()) as u32
};
/// A commit time is much slower than another if it exceeds that multiple by this margin.
const SLOWER_FACTOR: u32 = 4;
const SLOWER_MARGIN: Duration = Duration::from_millis(150);

/// The progress of the members of one group, at its leader. Call `tick` once in each heartbeat interval.
#[derive(Debug, Default)]
pub struct MemberProgress {
    leader_id: Option<LeaderId>,
    /// The log at the last ticks, oldest first.
    samples: VecDeque<LogSample>,
    leader: MemberHistory,
    /// At the last tick the leader's own links were much slower than those of the others.
    has_slow_links: bool,
    followers: BTreeMap<NodeId, MemberHistory>,
}

/// What a leader knows at one tick.
#[derive(Debug)]
pub struct ProgressSample {
    pub log: LogSample,
    pub leader: MemberPace,
    pub followers: BTreeMap<NodeId, FollowerSample>,
}

#[derive(Clone, Copy, Debug)]
pub struct LogSample {
    pub at: Instant,
    pub committed: u64,
    pub end: u64,
}

#[derive(Clone, Copy, Debug)]
pub struct FollowerSample {
    /// The number of the follower's start.
    pub incarnation: u64,
    /// The index of the last record that the follower has acknowledged.
    pub stored: u64,
    /// When the newest message was sent that the follower has answered.
    pub answered: Option<Instant>,
    /// The follower has not answered for a lease, and no slow disk explains that.
    pub is_silent: bool,
    /// Probes pass between the follower and the leader within a lease.
    pub can_propose: bool,
    /// The follower's commit time is much longer than that of this leader.
    pub is_much_slower: bool,
    /// The follower's consumer is far behind the log, as after a start.
    pub has_backlog: bool,
}

/// How a member does at one tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberPace {
    Timely,
    /// The member's answers are late, but so are those of the majority.
    Waiting,
    /// The member is down or cut off, and so loses its duty without this rule. A restart must not earn it a hold-down.
    Silent,
    /// The member delays the service.
    Slow,
    /// The member stops a part of the service.
    Late,
}

/// How late a member has been, and whether it has its duty.
#[derive(Debug, Default)]
struct MemberHistory {
    incarnation: u64,
    lateness: u32,
    calm_ticks: u32,
    /// The last hold-down, in ticks; 0 if there was none lately.
    hold_down: u32,
    /// The ticks since the member has lost its duty; `None` while it has the duty.
    lost_for: Option<u32>,
    has_backlog: bool,
}

impl MemberProgress {
    /// Returns the followers whose result of [`Self::is_held_down`] has changed.
    pub fn tick(&mut self, role: &RaftRole, sample: &ProgressSample) -> Vec<NodeId> {
        self.followers.retain(|node, _| sample.followers.contains_key(node));
        self.leader.record(sample.leader);
        self.has_slow_links = sample.leader == MemberPace::Late;
        if self.samples.is_empty() {
            for (node, follower) in &sample.followers {
                let history = self.followers.entry(*node).or_default();
                history.follow_restart(follower.incarnation);
                history.lateness = if follower.is_much_slower { SUSPECTED_LATENESS } else { 0 };
                // The former leader has resigned. Without a hold-down it would get the group back as soon as its fault pauses.
                if follower.is_much_slower && role.followed == Some(*node) {
                    history.lengthen_hold_down();
                }
            }
        }
        self.samples.push_back(sample.log);
        if self.samples.len() <= MAX_TICKS_BEHIND {
            return Vec::new();
        }
        let Some(earlier) = self.samples.pop_front() else { return Vec::new() };
        let mut changed = Vec::new();
        for (node, follower) in &sample.followers {
            let history = self.followers.entry(*node).or_default();
            history.follow_restart(follower.incarnation);
            history.has_backlog = follower.has_backlog;
            let was_held_down = history.lost_for.is_some();
            history.record(follower_pace(follower, earlier, sample, &role.voters));
            if history.lost_for.is_some() != was_held_down {
                changed.push(*node);
            }
        }
        changed
    }

    /// Call it at each change of the role. A new leadership judges every member from the start, and keeps only the lengths of the hold-downs.
    pub fn set_role(&mut self, role: &RaftRole) {
        let leader_id = role.leader_id.filter(|_| role.is_leading());
        if std::mem::replace(&mut self.leader_id, leader_id) == leader_id {
            return;
        }
        self.samples.clear();
        self.leader = MemberHistory::default();
        for history in self.followers.values_mut() {
            history.lost_for = None;
        }
    }

    /// Returns whether a follower must get no lease.
    pub fn is_held_down(&self, node: NodeId) -> bool {
        self.followers.get(&node).is_some_and(|history| history.lost_for.is_some())
    }

    /// Returns whether a follower has kept up for long enough to get the leadership.
    pub fn is_trusted(&self, node: NodeId) -> bool {
        let history = self.followers.get(&node);
        history.is_none_or(|history| history.calm_ticks >= HOLD_DOWNS_TO_LEAD * history.hold_down)
    }

    /// Returns whether this leader must send nothing and accept no proposals.
    pub fn resigns(&self) -> bool {
        self.has_resigned_within(RESIGNATION)
    }

    /// Returns whether this leader must also refuse the messages of candidates and of the next leader.
    ///
    /// One answer would end its silence and earn it a lease. The next leader would then have to find the fault again, hold this member down,
    /// and wait for the end of that lease.
    pub fn refuses_successor(&self) -> bool {
        self.has_slow_links && self.has_resigned_within(SUCCESSOR_REFUSED)
    }

    fn has_resigned_within(&self, ticks: u32) -> bool {
        let is_due = self.leader.lost_for.is_some_and(|lost_for| lost_for % RESIGNATION_EVERY < ticks);
        is_due && self.leader.lateness > 0 && !Planted::SlowLeaderStays.is_on()
    }
}

impl MemberHistory {
    fn record(&mut self, pace: MemberPace) {
        self.lateness = match pace {
            MemberPace::Timely => self.lateness.saturating_sub(TIMELY_TICK),
            // Where all links are slow no tick is timely. Without this decay, single late ticks would add up to a hold-down without an end.
            MemberPace::Silent | MemberPace::Waiting => self.lateness.saturating_sub(1),
            MemberPace::Slow => MAX_LATENESS.min(self.lateness + 1),
            MemberPace::Late => MAX_LATENESS.min(self.lateness + LATE_TICK),
        };
        self.calm_ticks = if self.lateness < CALM_LATENESS { self.calm_ticks.saturating_add(1) } else { 0 };
        if self.calm_ticks >= FORGOTTEN_AFTER {
            self.hold_down = 0;
        }
        // The takeover ends with the hold-down, so the lamps that the member still owns would wait for its backlog.
        let hold_down = if self.has_backlog { MAX_HOLD_DOWN } else { self.hold_down };
        match self.lost_for {
            Some(_) if self.calm_ticks >= hold_down => self.lost_for = None,
            Some(ticks) => self.lost_for = Some(ticks.wrapping_add(1)),
            None if self.lateness == MAX_LATENESS => {
                self.lost_for = Some(0);
                self.lengthen_hold_down();
            }
            None => {}
        }
    }

    /// Begins again with the shortest hold-down after a restart. A manager with a large state is behind at each start, so a few restarts
    /// would otherwise keep it out of service for the longest hold-down.
    fn follow_restart(&mut self, incarnation: u64) {
        if std::mem::replace(&mut self.incarnation, incarnation) != incarnation {
            self.hold_down = if self.lost_for.is_some() { MIN_HOLD_DOWN } else { 0 };
        }
    }

    fn lengthen_hold_down(&mut self) {
        self.hold_down = (2 * self.hold_down).clamp(MIN_HOLD_DOWN, MAX_HOLD_DOWN);
        self.calm_ticks = 0;
    }
}

/// Compares a leader with the fastest majority without it. If there is no such majority, the leader stays however slow it is.
///
/// `others_answer`: a majority without the leader answers its heartbeats.
pub fn leader_pace(speeds: &SpeedTable, leader: NodeId, voters: &Voters, others_answer: bool) -> MemberPace {
    let own = speeds.commit_time(leader, voters);
    let round_trip = speeds.majority_round_trip(leader, voters);
    let Some((own, others)) = own.zip(speeds.commit_time_without(leader, voters)) else {
        // If only small messages pass in both directions, the others are alive and no probe brings their times.
        let is_cut_off = others_answer && round_trip >= BROKEN_AFTER;
        return if is_cut_off { MemberPace::Late } else { MemberPace::Timely };
    };
    // Each lease passes the leader's links twice, so slow links stop the NOTIFYs. A slow disk only delays changes, and often recovers.
    if is_much_slower(round_trip, others) {
        MemberPace::Late
    } else if is_much_slower(own, others) {
        MemberPace::Slow
    } else {
        MemberPace::Timely
    }
}

pub fn is_much_slower(time: Duration, other: Duration) -> bool {
    time > other.saturating_mul(SLOWER_FACTOR).saturating_add(SLOWER_MARGIN)
}

fn follower_pace(
    follower: &FollowerSample,
    earlier: LogSample,
    sample: &ProgressSample,
    voters: &Voters,
) -> MemberPace {
    if follower.is_silent || Planted::LateFollowerStays.is_on() {
        return MemberPace::Silent;
    }
    let has_answered = follower.answered >= Some(earlier.at);
    // A silent voter must not excuse the slow link of the other follower: then only the leader has a lease, and must serve alone.
    let majority_has_answered = voters.have_majority(|voter| {
        sample.followers.get(&voter).is_none_or(|other| other.is_silent || other.answered >= Some(earlier.at))
    });
    let lacks_answers = !has_answered && majority_has_answered;
    // Slow probes count against the follower only if its other direction is fast, and the leader is not the cause.
    let lacks_proposals = !follower.can_propose && has_answered && sample.leader != MemberPace::Late;
    if follower.stored < earlier.committed || lacks_answers || lacks_proposals {
        MemberPace::Late
    } else if !has_answered {
        MemberPace::Waiting
    } else if follower.stored < earlier.end {
        // A lease needs the whole log. Where all disks are slow, a follower can lack the newest record at every tick, and yet hardly be
        // behind the majority. Its lamps would stay frozen for as long as changes come in.
        MemberPace::Slow
    } else {
        MemberPace::Timely
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::leadership::speeds::{SpeedReport, Speeds};

    const LEADER: NodeId = NodeId(1);
    const HEALTHY: NodeId = NodeId(2);
    const TESTED: NodeId = NodeId(3);
    const TICK: Duration = Duration::from_millis(100);

    #[test]
    fn a_stall_of_one_second_moves_nothing_and_a_lasting_lag_does() {
        let mut group = TestedGroup::new();
        group.run(10, lacks_records);
        group.run(10, keeps_up);
        group.run(11, lacks_records);
        assert!(!group.progress.is_held_down(TESTED));

        group.run(1, lacks_records);

        assert!(group.progress.is_held_down(TESTED));
        assert!(!group.progress.is_held_down(HEALTHY));
    }

    #[test]
    fn a_backlog_of_the_consumer_prolongs_a_hold_down_and_begins_none() {
        let has_backlog = |sample: &mut ProgressSample| tested(sample).has_backlog = true;
        let mut group = TestedGroup::new();
        group.run(1_000, has_backlog);
        assert!(!group.progress.is_held_down(TESTED));

        group.run(20, lacks_records);
        group.run(MAX_HOLD_DOWN / 2, has_backlog);
        assert!(group.progress.is_held_down(TESTED));

        group.run(1, keeps_up);
        assert!(!group.progress.is_held_down(TESTED));
    }

    #[test]
    fn a_lasting_backlog_ends_the_hold_down_at_its_limit() {
        let mut group = TestedGroup::new();
        group.run(20, lacks_records);

        group.run(2 * MAX_HOLD_DOWN, |sample| tested(sample).has_backlog = true);

        assert!(!group.progress.is_held_down(TESTED));
    }

    #[test]
    fn the_hold_down_begins_after_the_fault_and_doubles_up_to_its_limit() {
        let mut group = TestedGroup::new();

        let hold_downs = [(); 5].map(|()| {
            group.run(1_000, lacks_records);
            let mut ticks = 0;
            while group.progress.is_held_down(TESTED) {
                group.run(1, keeps_up);
                ticks += 1;
            }
            ticks
        });

        assert_eq!(hold_downs, [24, 44, 84, 164, 164]);
        assert!(!group.progress.is_trusted(TESTED));
        group.run(HOLD_DOWNS_TO_LEAD * MAX_HOLD_DOWN, keeps_up);
        assert!(group.progress.is_trusted(TESTED));
    }

    #[test]
    fn a_follower_with_slow_answers_is_held_down_unless_the_other_is_as_slow() {
        let held_down = |slow: &[NodeId]| {
            let mut group = TestedGroup::new();
            group.run(100, |sample| {
                for (_, follower) in sample.followers.iter_mut().filter(|(node, _)| slow.contains(node)) {
                    follower.answered = Some(sample.log.at - 3 * TICK);
                }
            });
            group.progress.is_held_down(TESTED)
        };

        assert!(held_down(&[TESTED]));
        assert!(!held_down(&[TESTED, HEALTHY]));
    }

    #[test]
    fn a_follower_whose_proposals_fail_is_held_down_unless_the_leader_is_the_cause() {
        let held_down = |leader| {
            let mut group = TestedGroup::new();
            group.run(20, |sample| {
                sample.leader = leader;
                tested(sample).can_propose = false;
            });
            group.progress.is_held_down(TESTED)
        };

        assert_eq!([MemberPace::Timely, MemberPace::Late].map(held_down), [true, false]);
    }

    #[test]
    fn beside_slow_disks_a_follower_is_held_down_only_if_it_never_has_the_whole_log() {
        let held_down = |timely_ticks| {
            let mut group = TestedGroup::new();
            for _ in 0..20 {
                group.run(timely_ticks, keeps_up);
                group.run(10 - timely_ticks, |sample| {
                    sample.log.committed -= 4;
                    tested(sample).stored -= 2;
                });
            }
            group.progress.is_held_down(TESTED)
        };

        assert_eq!([0, 4].map(held_down), [true, false]);
    }

    #[test]
    fn a_follower_that_is_behind_at_each_start_has_the_shortest_hold_down_each_time() {
        let mut group = TestedGroup::new();

        let hold_downs = [1, 2, 3].map(|incarnation| {
            group.run(100, |sample| {
                lacks_records(sample);
                tested(sample).incarnation = incarnation;
            });
            let mut ticks = 0;
            while group.progress.is_held_down(TESTED) {
                group.run(1, |sample| tested(sample).incarnation = incarnation);
                ticks += 1;
            }
            ticks
        });

        assert_eq!(hold_downs, [24; 3]);
    }

    #[test]
    fn a_follower_that_was_down_has_no_hold_down() {
        let mut group = TestedGroup::new();

        group.run(100, |sample| {
            lacks_records(sample);
            tested(sample).is_silent = true;
        });
        group.run(10, lacks_records);

        assert!(!group.progress.is_held_down(TESTED));
    }

    #[test]
    fn a_new_leader_soon_holds_down_a_follower_that_was_slow_before() {
        let mut group = TestedGroup::new();
        group.role.leader_id = Some(LeaderId { term: 2, leader: LEADER });
        group.role.leading_since = Some(group.log.at);
        group.progress.set_role(&group.role);

        group.run(4, |sample| {
            lacks_records(sample);
            tested(sample).is_much_slower = true;
        });

        assert!(group.progress.is_held_down(TESTED));
    }

    #[test]
    fn a_slow_leader_resigns_after_six_seconds_and_serves_again_if_no_other_is_elected() {
        let mut group = TestedGroup::new();
        let mut resigns_after = |ticks| {
            group.run(ticks, |sample| sample.leader = MemberPace::Slow);
            group.progress.resigns()
        };

        let resigns = [59, 1, RESIGNATION, RESIGNATION_EVERY - RESIGNATION].map(&mut resigns_after);

        assert_eq!(resigns, [false, true, false, true]);
    }

    #[test]
    fn a_resigning_leader_refuses_its_successor_for_a_moment_and_only_while_its_links_are_slow() {
        let refuses_after = |paces: &[(u32, MemberPace)]| {
            let mut group = TestedGroup::new();
            for (ticks, pace) in paces {
                group.run(*ticks, |sample| sample.leader = *pace);
            }
            group.progress.refuses_successor()
        };

        let with_slow_links = [11, 12, 21, 22].map(|ticks| refuses_after(&[(ticks, MemberPace::Late)]));

        assert_eq!(with_slow_links, [false, true, true, false]);
        assert!(!refuses_after(&[(12, MemberPace::Late), (1, MemberPace::Timely)]));
        assert!(!refuses_after(&[(60, MemberPace::Slow)]));
    }

    #[test]
    fn a_leader_is_slow_only_beside_a_much_faster_majority() {
        let pace = |syncs: [u64; 3]| {
            let mut speeds = Speeds::default();
            let now = Instant::now();
            let [own, healthy, tested] = syncs.map(Duration::from_millis);
            speeds.due_probes(&[HEALTHY, TESTED].into(), now);
            for (node, sync) in [(HEALTHY, healthy), (TESTED, tested)] {
                speeds.probe_answered(node, Some(SpeedReport { sync, ..SpeedReport::default() }), now);
            }
            leader_pace(&speeds.table(LEADER, own, now), LEADER, &voters(), true)
        };

        assert_eq!(pace([300, 2, 2]), MemberPace::Slow);
        assert_eq!([[100, 2, 2], [500, 500, 500], [300, 2, 300]].map(pace), [MemberPace::Timely; 3]);
    }

    #[test]
    fn a_leader_whose_probes_fail_is_late_only_while_the_others_answer_its_heartbeats() {
        let mut speeds = Speeds::default();
        let start = Instant::now();
        speeds.due_probes(&[HEALTHY, TESTED].into(), start);
        let table = speeds.table(LEADER, Duration::ZERO, start + BROKEN_AFTER);

        let paces = [true, false].map(|others_answer| leader_pace(&table, LEADER, &voters(), others_answer));

        assert_eq!(paces, [MemberPace::Late, MemberPace::Timely]);
    }

    #[test]
    fn single_late_ticks_do_not_add_up_while_the_majority_is_behind_too() {
        let mut group = TestedGroup::new();

        for _ in 0..100 {
            group.run(1, lacks_records);
            group
                .run(9, |sample| sample.followers.values_mut().for_each(|follower| follower.answered = None));
        }

        assert!(!group.progress.is_held_down(TESTED));
    }

    #[test]
    fn a_leader_that_has_resigned_is_not_trusted_at_once() {
        let mut group = TestedGroup::new();
        group.role.leader_id = Some(LeaderId { term: 2, leader: LEADER });
        group.role.leading_since = Some(group.log.at);
        group.role.followed = Some(TESTED);
        group.progress.set_role(&group.role);

        group.run(1, |sample| tested(sample).is_much_slower = true);
        group.run(MIN_HOLD_DOWN, keeps_up);

        assert!(!group.progress.is_trusted(TESTED));
        assert!(group.progress.is_trusted(HEALTHY));
    }

    /// A group that commits a record at each tick.
    struct TestedGroup {
        progress: MemberProgress,
        role: RaftRole,
        log: LogSample,
    }

    impl TestedGroup {
        fn new() -> TestedGroup {
            let role = RaftRole { voters: voters(), ..RaftRole::default() };
            let log = LogSample { at: Instant::now() + 10 * TICK, committed: 10, end: 10 };
            let mut group = TestedGroup { progress: MemberProgress::default(), role, log };
            group.run(10, keeps_up);
            group
        }

        fn run(&mut self, ticks: u32, fault: impl Fn(&mut ProgressSample)) {
            for _ in 0..ticks {
                let LogSample { at, end, .. } = self.log;
                self.log = LogSample { at: at + TICK, committed: end + 1, end: end + 1 };
                let follower = FollowerSample {
                    incarnation: 0,
                    stored: end,
                    answered: Some(at),
                    is_silent: false,
                    can_propose: true,
                    is_much_slower: false,
                    has_backlog: false,
                };
                let followers = [(HEALTHY, follower), (TESTED, follower)].into();
                let mut sample = ProgressSample { log: self.log, leader: MemberPace::Timely, followers };
                fault(&mut sample);
                self.progress.tick(&self.role, &sample);
            }
        }
    }

    fn keeps_up(_: &mut ProgressSample) {}

    fn lacks_records(sample: &mut ProgressSample) {
        tested(sample).stored -= 2;
    }

    fn tested(sample: &mut ProgressSample) -> &mut FollowerSample {
        sample.followers.get_mut(&TESTED).unwrap()
    }

    fn voters() -> Voters {
        Voters::new(vec![[LEADER, HEALTHY, TESTED].into()])
    }
}
