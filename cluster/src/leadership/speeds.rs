//! How fast the disks and the links of the members are, according to probes.
//!
//! Each node sends a probe to each member of its site five times a second. A probe is larger than one packet, and takes the connection of the
//! proposals, so it fails where they would. The answer has the time of that member's syncs and the round trips of its own probes. So each
//! node knows every link from both ends.
//!
//! This type reads no clock; the caller passes the time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use placement::NodeId;
use tokio::time::Instant;

use crate::leadership::raft_role::Voters;

/// The heartbeat intervals from one probe to the next. A link that is broken in one direction shows after two probes: the other node's probe
/// fails, and the answer to this node's next probe reports that. With a longer interval the takeover would come after more than 2.5 s.
pub const PROBE_EVERY: u32 = 2;
/// An older answer does not count. A slow link brings an answer every 1.5 s.
const MAX_ANSWER_AGE: Duration = Duration::from_secs(3);
/// A link whose probes have no answer for this time is reported as broken.
pub const BROKEN_AFTER: Duration = Duration::from_secs(2);
/// For a manager that has not opened its system group yet, and so reports no speed. Beside it only a leader with syncs above 350 ms resigns.
const ASSUMED_SYNC: Duration = Duration::from_millis(50);

/// Call `due_probes` at regular intervals, and `probe_answered` or `probe_failed` for each of these probes.
#[derive(Debug, Default)]
pub struct Speeds {
    members: BTreeMap<NodeId, ProbedMember>,
}

/// What a node reports about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SpeedReport {
    pub sync: Duration,
    pub round_trips: BTreeMap<NodeId, Duration>,
    /// The consumer of some group is far behind its log.
    pub has_backlog: bool,
}

#[derive(Debug, Default)]
struct ProbedMember {
    /// When the probe in flight was sent.
    sent: Option<Instant>,
    /// When the first probe after the last answer was sent.
    unanswered_since: Option<Instant>,
    last_round_trip: Duration,
    last_answer: Option<(Instant, SpeedReport)>,
}

/// The speeds of this node and of the members that answer it, at one moment.
#[derive(Debug)]
pub struct SpeedTable(BTreeMap<NodeId, SpeedReport>);

impl Speeds {
    /// Returns those of `members` that get a probe now, and forgets all other nodes.
    pub fn due_probes(&mut self, members: &BTreeSet<NodeId>, now: Instant) -> Vec<NodeId> {
        self.members.retain(|node, _| members.contains(node));
        let mut due = Vec::new();
        for node in members {
            let member = self.members.entry(*node).or_default();
            if member.sent.is_none() {
                member.sent = Some(now);
                member.unanswered_since.get_or_insert(now);
                due.push(*node);
            }
        }
        due
    }

    pub fn probe_answered(&mut self, node: NodeId, speed: Option<SpeedReport>, now: Instant) {
        let Some(member) = self.members.get_mut(&node) else { return };
        let Some(sent) = member.sent.take() else { return };
        let speed = speed.unwrap_or(SpeedReport { sync: ASSUMED_SYNC, ..SpeedReport::default() });
        member.unanswered_since = None;
        member.last_round_trip = now.saturating_duration_since(sent);
        member.last_answer = Some((now, speed));
    }

    pub fn probe_failed(&mut self, node: NodeId) {
        if let Some(member) = self.members.get_mut(&node) {
            member.sent = None;
        }
    }

    /// Returns the report of this node. A probe without an answer counts with its age, so a broken link becomes slower and slower.
    pub fn own(&self, sync: Duration, now: Instant) -> SpeedReport {
        let mut round_trips = BTreeMap::new();
        for (node, member) in &self.members {
            let waited = now.saturating_duration_since(member.unanswered_since.unwrap_or(now));
            round_trips.insert(*node, waited.max(member.last_round_trip));
        }
        SpeedReport { sync, round_trips, ..SpeedReport::default() }
    }

    pub fn table(&self, me: NodeId, sync: Duration, now: Instant) -> SpeedTable {
        let mut table = BTreeMap::from([(me, self.own(sync, now))]);
        for (node, member) in &self.members {
            if let Some((at, speed)) = &member.last_answer
                && now < *at + MAX_ANSWER_AGE
            {
                table.insert(*node, speed.clone());
            }
        }
        SpeedTable(table)
    }
}

impl SpeedTable {
    /// Returns the time of a node's syncs; `None` if the node does not answer.
    pub fn sync(&self, node: NodeId) -> Option<Duration> {
        Some(self.0.get(&node)?.sync)
    }

    pub fn has_backlog(&self, node: NodeId) -> bool {
        self.0.get(&node).is_some_and(|speed| speed.has_backlog)
    }

    /// Returns how long a node would take as leader to commit an entry: its own sync, and the round trip to a majority. Returns `None` if
    /// the node does not answer.
    pub fn commit_time(&self, node: NodeId, voters: &Voters) -> Option<Duration> {
        Some(self.sync(node)?.saturating_add(self.majority_round_trip(node, voters)))
    }

    /// Returns the commit time that a majority of the voters reaches without `leader`; `None` if no such majority answers.
    ///
    /// The links to `leader` do not count. Otherwise a slow leader would resign again and again for followers that reach only that leader.
    pub fn commit_time_without(&self, leader: NodeId, voters: &Voters) -> Option<Duration> {
        majority_without(leader, voters, |node| {
            let round_trip = majority_without(leader, voters, |other| Some(self.link(node, other)))?;
            Some(self.sync(node)?.saturating_add(round_trip))
        })
    }

    /// Returns the round trip between a node and the nearest majority.
    pub fn majority_round_trip(&self, node: NodeId, voters: &Voters) -> Duration {
        let link = |voter| Some(Reverse(self.link(node, voter)));
        voters.majority_at(link).map_or(Duration::ZERO, |time| time.0)
    }

    /// Returns the round trip of the slower direction between two nodes.
    pub fn link(&self, one: NodeId, other: NodeId) -> Duration {
        self.round_trip(one, other).max(self.round_trip(other, one))
    }

    /// Returns the round trip of the probes of `from`; zero if it is unknown.
    pub fn round_trip(&self, from: NodeId, to: NodeId) -> Duration {
        self.0.get(&from).and_then(|speed| speed.round_trips.get(&to)).copied().unwrap_or_default()
    }

    /// Returns the members to which the probes of `from` do not pass.
    pub fn unreached_by(&self, from: NodeId) -> Vec<NodeId> {
        let round_trips = self.0.get(&from).into_iter().flat_map(|speed| &speed.round_trips);
        round_trips.filter(|(_, time)| **time >= BROKEN_AFTER).map(|(node, _)| *node).collect()
    }

    /// Returns the members that report that their probes do not pass to `to`.
    pub fn not_reaching(&self, to: NodeId) -> Vec<NodeId> {
        self.0.keys().copied().filter(|from| self.round_trip(*from, to) >= BROKEN_AFTER).collect()
    }
}

/// Returns the shortest time that a majority of the voters reaches without `excluded`.
fn majority_without(
    excluded: NodeId,
    voters: &Voters,
    time: impl Fn(NodeId) -> Option<Duration>,
) -> Option<Duration> {
    let reached = voters.majority_at(|voter| time(voter).filter(|_| voter != excluded).map(Reverse))?;
    Some(reached.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: NodeId = NodeId(1);
    const NEAR: NodeId = NodeId(2);
    const OTHER: NodeId = NodeId(3);

    #[test]
    fn a_link_is_broken_from_its_first_failed_probe_until_an_answer() {
        let mut speeds = Speeds::default();
        let start = Instant::now();
        let members = BTreeSet::from([NEAR]);
        for at in [0, 1_000] {
            assert_eq!(speeds.due_probes(&members, start + ms(at)), [NEAR]);
            speeds.probe_failed(NEAR);
        }
        let now = start + BROKEN_AFTER;
        speeds.due_probes(&members, now);
        assert_eq!(speeds.due_probes(&members, now), [], "one probe is in flight at a time");
        assert_eq!(speeds.table(ME, ms(1), now).unreached_by(ME), [NEAR]);

        speeds.probe_answered(NEAR, None, now + ms(7));

        assert_eq!(speeds.table(ME, ms(1), now + ms(7)).round_trip(ME, NEAR), ms(7));
    }

    #[test]
    fn a_node_that_the_others_do_not_reach_is_slow_although_its_own_probes_pass() {
        let (speeds, now) = answered(&[(NEAR, 5_000), (OTHER, 5_000)]);

        let table = speeds.table(ME, ms(1), now);

        assert_eq!(table.commit_time(ME, &voters()), Some(ms(5_001)));
        assert_eq!(table.commit_time_without(ME, &voters()), Some(ms(2)));
        assert_eq!(table.not_reaching(ME), [NEAR, OTHER]);
    }

    #[test]
    fn the_report_of_one_follower_does_not_make_a_node_slow() {
        let (speeds, now) = answered(&[(NEAR, 3), (OTHER, 5_000)]);

        assert_eq!(speeds.table(ME, ms(1), now).commit_time(ME, &voters()), Some(ms(4)));
    }

    #[test]
    fn followers_that_reach_only_the_leader_are_no_faster_majority() {
        let (mut speeds, now) = answered(&[(OTHER, 3)]);
        let round_trips = [(ME, ms(3)), (OTHER, ms(5_000))].into();
        speeds.probe_answered(NEAR, Some(SpeedReport { sync: ms(2), round_trips, has_backlog: false }), now);

        assert_eq!(speeds.table(ME, ms(900), now).commit_time_without(ME, &voters()), Some(ms(5_002)));
    }

    #[test]
    fn members_that_do_not_answer_are_no_faster_majority() {
        let (one, now) = answered(&[(NEAR, 3)]);
        let (both, _) = answered(&[(NEAR, 3), (OTHER, 3)]);

        assert_eq!(one.table(ME, ms(900), now).commit_time_without(ME, &voters()), None);
        assert_eq!(
            both.table(ME, ms(900), now + 2 * MAX_ANSWER_AGE).commit_time_without(ME, &voters()),
            None
        );
    }

    /// Each member answers at once, with syncs of 2 ms and this round trip to `ME`.
    fn answered(members: &[(NodeId, u64)]) -> (Speeds, Instant) {
        let mut speeds = Speeds::default();
        let now = Instant::now();
        speeds.due_probes(&[NEAR, OTHER].into(), now);
        for (node, round_trip) in members {
            let speed =
                SpeedReport { sync: ms(2), round_trips: [(ME, ms(*round_trip))].into(), has_backlog: false };
            speeds.probe_answered(*node, Some(speed), now);
        }
        (speeds, now)
    }

    fn voters() -> Voters {
        Voters::new(vec![[ME, NEAR, OTHER].into()])
    }

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }
}
