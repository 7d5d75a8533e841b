//! Runs the elections of a group, and reports the changes of its role and its lease to the node.
//!
//! openraft's own elections are switched off, because openraft starts an election as soon as this node misses the leader, without asking
//! the other voters. Here `election_timer` decides when to
//! start one, after pre-votes of the other voters.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use openraft::metrics::RaftServerMetrics;
use openraft::{EmptyNode, ServerState};
use placement::{NodeId, timeouts};
use proto::v1::HearsReply;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tracing::{debug, info};

use super::group::RaftGroup;
use super::network::Network;
use super::{LogId, wire};
use crate::clocks::alarm::{next_tick, tick_before};
use crate::leadership::election_timer::ElectionStep;
use crate::leadership::leader_state::LeaderState;
use crate::leadership::raft_role::{RaftRole, Voters};
use crate::leadership::timings::RaftTimings;
use crate::metrics::ElectionMetrics;
use crate::planted::Planted;

/// Pre-votes that wait to be read. A round brings one per voter; one that finds no room counts as refused.
const MAX_QUEUED_PRE_VOTES: usize = 64;
/// How long an answer is awaited after its round has ended. It grants nothing then, but distinguishes an overload from a partition.
const LATE_ANSWER_WAIT: Duration = Duration::from_secs(3);
/// The interval at which members are asked whether they have performed a split.
const ASK_EVERY: Duration = Duration::from_millis(10);
/// The time after a start in which rule 2 of `older_disk` holds. Without a limit, a voter that has a longer log and cannot win
/// would prevent every election.
const UNCONFIRMED_LOG_TIME: Duration = Duration::from_secs(10);

/// The task that runs the election timer of one group.
pub struct Elections {
    group: RaftGroup,
    network: Network,
    leader_state: Arc<LeaderState>,
    metrics: Arc<ElectionMetrics>,
    heartbeat: Duration,
    answer_wait: Duration,
    watch: watch::Receiver<RaftServerMetrics<u64, EmptyNode>>,
    pre_votes: mpsc::Receiver<(u64, NodeId)>,
    pre_vote_sender: mpsc::Sender<(u64, NodeId)>,
    had_lease: bool,
    was_led: bool,
    /// The metrics show the present role and lease.
    is_shown: bool,
}

impl Elections {
    pub fn new(
        group: RaftGroup,
        network: Network,
        metrics: Arc<ElectionMetrics>,
        timings: &RaftTimings,
    ) -> Elections {
        let (pre_vote_sender, pre_votes) = mpsc::channel(MAX_QUEUED_PRE_VOTES);
        Elections {
            watch: group.server_metrics(),
            leader_state: network.leader_state.clone(),
            group,
            network,
            metrics,
            heartbeat: timings.heartbeat,
            answer_wait: timings.answer_wait(),
            pre_votes,
            pre_vote_sender,
            had_lease: false,
            was_led: false,
            is_shown: false,
        }
    }

    /// Ends when the group does.
    pub async fn run(mut self) {
        let mut topology = self.network.peers.local.watch_topology();
        let mut leads_as_only_voter = self.follow_role();
        loop {
            // The lease of the only voter never ends, so it needs no timer once its metrics are shown. That spares an idle
            // node the wake-ups.
            let needs_timer = !leads_as_only_voter || !self.is_shown;
            let wake = self.step().await.min(self.watch_lease());
            tokio::select! {
                changed = self.watch.changed() => match changed {
                    Ok(()) => leads_as_only_voter = self.follow_role(),
                    Err(_) => break,
                },
                // The topology says which members are standbys, so it can change the role without a change in openraft.
                Ok(()) = topology.changed() => leads_as_only_voter = self.follow_role(),
                Some((round, voter)) = self.pre_votes.recv() => if self.leader_state.pre_vote_granted(round, voter) {
                    self.elect().await;
                },
                () = tokio::time::sleep_until(wake), if needs_timer => self.show(),
            }
        }
        // Heartbeats bypass openraft. Without these calls a stopped group would go on sending and accepting them, and so
        // renew leases.
        self.leader_state.set_followers(BTreeSet::new());
        self.leader_state.leave_term(u64::MAX);
    }

    /// Takes over openraft's role and members. Returns whether this node leads as the only voter.
    fn follow_role(&mut self) -> bool {
        let local = &self.network.peers.local;
        let log_end = self.group.last_log().map_or(0, |id| id.index);
        let mut role = role(&self.watch.borrow_and_update(), log_end);
        if let Some(leader_id) = role.leader_id.filter(|_| role.is_leading()) {
            self.network.acknowledgements.lock().set_members(leader_id, &role.members, Instant::now());
        }
        self.leader_state.set_followers(role.members.clone());
        // A standby owns nothing and gets no lease, so it is left out of the members, once a switchover has taken its vote.
        role.members.retain(|node| role.voters.contains(*node) || !local.is_standby(*node));
        let leads_as_only_voter =
            role.is_leading() && role.voters.have_majority(|voter| voter == self.group.node());
        self.leader_state.set_group_count(local.topology().slots.groups().len());
        self.leader_state.set_role(role);
        local.note_change();
        self.is_shown = false;
        leads_as_only_voter
    }

    fn show(&mut self) {
        if !self.is_shown {
            self.group.show();
            // The lag of a standby changes all the time, so its metrics never count as up to date.
            self.is_shown = !self.group.is_standby();
        }
    }

    /// Does what the election timer requires now. Returns when to check again.
    async fn step(&mut self) -> Instant {
        self.group.note_append_in_progress();
        self.leader_state.set_voter_distance(self.voter_distance());
        let retry = Instant::now() + self.answer_wait;
        match self.leader_state.election_step(self.group.sync_time()) {
            _ if self.group.is_transferring() => retry,
            ElectionStep::Wait { until } => until,
            _ if self.yields_to_other_voters() => retry,
            ElectionStep::Ask { round } => {
                self.ask(round);
                retry
            }
            ElectionStep::Elect => {
                self.elect().await;
                retry
            }
        }
    }

    /// A node with a backlog would be a bad leader. It waits only for one failover, because no other voter may have the whole log.
    fn yields_to_other_voters(&self) -> bool {
        self.group.progress().has_backlog() && self.group.0.led_at.lock().elapsed() < timeouts::FAILOVER
    }

    /// Asks each other voter for its pre-vote, each in a task of its own, so that a silent voter delays no other.
    fn ask(&self, round: u64) {
        debug!(group = %self.network.group, "No leader: asking the other voters for pre-votes");
        let last = self.group.last_log();
        let may_lack_records = self.group.may_lack_records();
        let has_seen_longer_log = Arc::new(AtomicBool::new(false));
        let asked = Instant::now();
        let others_answer_until = asked + self.answer_wait / 2 + self.voter_distance();
        let voters = self.leader_state.role().voters.all();
        // With this node, half of the voters are a majority.
        let needed_answers = voters.len() / 2;
        let answers = Arc::new(AtomicUsize::new(0));
        for voter in voters {
            if voter == self.network.header.node {
                continue;
            }
            let link = self.network.link(voter);
            let wait = self.answer_wait + self.voter_distance() + LATE_ANSWER_WAIT;
            let answers = answers.clone();
            let leader_state = self.leader_state.clone();
            let pre_vote_sender = self.pre_vote_sender.clone();
            let has_seen_longer_log = has_seen_longer_log.clone();
            runtime::spawn(async move {
                let Some(reply) = link.request_pre_vote(last, wait).await else { return };
                if answers.fetch_add(1, Ordering::Relaxed) + 1 == needed_answers {
                    leader_state.majority_answered(asked.elapsed());
                }
                has_seen_longer_log.fetch_or(reply.longer_log, Ordering::Relaxed);
                if reply.leader || reply.longer_log {
                    return;
                }
                // A majority with a node on an older disk may lack committed records, and its leader would overwrite them.
                // So wait for the other answers, and drop this pre-vote if any voter has a longer log.
                if (may_lack_records || reply.may_lack_records) && !Planted::LongerLogIgnored.is_on() {
                    tokio::time::sleep_until(others_answer_until).await;
                    if has_seen_longer_log.load(Ordering::Relaxed) {
                        return;
                    }
                }
                let _ = pre_vote_sender.try_send((round, voter));
            });
        }
    }

    /// Returns how much longer than usual a pre-vote may take. A majority with a slow link could otherwise elect no leader.
    fn voter_distance(&self) -> Duration {
        let between_sites = self.group.voter_distance();
        if self.had_lease {
            return between_sites;
        }
        let voters = self.leader_state.role().voters;
        let round_trip = self.group.speeds().majority_round_trip(self.group.node(), &voters);
        // A longer time is that of a broken link, and an election must follow the end of a partition at once.
        if round_trip < self.leader_state.lease_length() {
            between_sites.max(round_trip)
        } else {
            between_sites
        }
    }

    async fn elect(&self) {
        info!(group = %self.network.group, "Starting an election");
        self.metrics.elections.increment(1);
        self.group.start_election().await;
    }

    /// Reports the beginning and the end of a lease. Returns when to check again.
    fn watch_lease(&mut self) -> Instant {
        let until = self.leader_state.lease_until(u64::MAX);
        if self.had_lease && until.is_none() {
            self.metrics.leases_lost.increment(1);
        }
        self.had_lease = until.is_some();
        let is_led = self.had_lease || self.group.is_led();
        if is_led || self.was_led {
            *self.group.0.led_at.lock() = Instant::now();
        }
        if is_led != self.was_led {
            self.was_led = is_led;
            self.is_shown = false;
            self.network.peers.local.note_change();
        }
        match until {
            Some(until) if self.is_shown => tick_before(until, self.heartbeat),
            Some(until) => until.min(next_tick(self.heartbeat)),
            None => next_tick(self.answer_wait),
        }
    }
}

impl RaftGroup {
    /// Answers a pre-vote request of a node whose log ends with `last`.
    pub fn answer_pre_vote(&self, last: Option<LogId>) -> HearsReply {
        self.note_append_in_progress();
        let longer_log = self.last_log() > last || !self.0.log.covers_forgotten(last);
        let state = self.leader_state();
        let reply = HearsReply {
            leader: state.has_leader(),
            longer_log,
            has_split: state.is_split_off(),
            may_lack_records: self.may_lack_records(),
        };
        if reply.leader || reply.longer_log {
            self.0.elections.prevotes_refused.increment(1);
        }
        reply
    }

    /// Starts the first election of a new group as soon as every member has performed the split: then no lease of the parent is left to
    /// wait for. After `lease` the election timers take over.
    pub async fn elect_after_split(self, lease: Duration) {
        let state = self.leader_state();
        let me = self.node();
        let all_have_split = async {
            // The role has no members until `Elections` has run once, and the loop below would then wait for no member.
            while !state.role().voters.contains(me) {
                tokio::time::sleep(ASK_EVERY).await;
            }
            for member in state.role().members.into_iter().filter(|member| *member != me) {
                let link = self.0.network.link(member);
                while !link.has_split(lease).await && !Planted::ElectionBeforeSplit.is_on() {
                    tokio::time::sleep(ASK_EVERY).await;
                }
            }
        };
        if tokio::time::timeout(lease, all_have_split).await.is_ok() && !state.has_leader() {
            state.election_started();
            self.start_election().await;
        }
    }

    /// Returns whether this node has just started, and no leader has confirmed its log.
    fn may_lack_records(&self) -> bool {
        !self.0.has_caught_up.load(Ordering::Relaxed) && self.0.started.elapsed() < UNCONFIRMED_LOG_TIME
    }

    /// Returns how long it takes at present until a record is on the disk.
    pub fn sync_time(&self) -> Duration {
        self.0.log.sync_time()
    }

    /// Starts an election. openraft ignores this if the node leads or does not vote.
    pub async fn start_election(&self) {
        // This node lacks records that it has once acknowledged. Its own vote could then elect a log without committed
        // records.
        if !self.0.log.covers_forgotten(self.last_log()) {
            return;
        }
        // Refuse the old leader's heartbeats first. Otherwise this node could renew that leader's lease after it has voted
        // for itself.
        let vote = self.0.log.vote().unwrap_or_default();
        self.leader_state().leave_term(wire::leader_id(&vote).term);
        // This fails only if openraft has ended, which is in the log.
        let _ = self.0.raft.trigger().elect().await;
    }
}

fn role(metrics: &RaftServerMetrics<u64, EmptyNode>, log_end: u64) -> RaftRole {
    let members = metrics.membership_config.membership();
    let voters = |set: &BTreeSet<u64>| set.iter().copied().map(NodeId).collect();
    RaftRole {
        voters: Voters::new(members.get_joint_config().iter().map(voters).collect()),
        members: members.nodes().map(|(id, _)| NodeId(*id)).collect(),
        leader_id: metrics.vote.is_committed().then(|| wire::leader_id(&metrics.vote)),
        leading_since: (metrics.state == ServerState::Leader).then(Instant::now),
        led_from: log_end,
        followed: None,
    }
}
