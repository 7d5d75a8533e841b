//! Leadership transfer (Raft thesis, section 3.10): before a planned stop, and to balance the leaders over the
//! members.
//!
//! The leader asks another voter to start an election at once, without pre-votes. Voters refuse every candidate for a
//! lease after the last append of their leader, but the leader itself is free to vote some time after its own
//! election. So of three voters, its vote and the candidate's are a majority at once. Among more voters, others are
//! asked to start an election first, which frees them to vote (see `leadership/transfer_order`).
//!
//! A candidate gets the time that an election takes with syncs as slow as the latest ones. Another voter is asked
//! only if the first refused or lost its term: asked earlier, it would depose the new leader.
//!
//! The transfer does not wait for leases to end. Members with a lease keep what they own until they have been silent
//! under the new leader for longer than a lease.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use placement::NodeId;
use tokio::time::Instant;
use tracing::info;

use super::group::RaftGroup;
use crate::leadership::election_timer::SYNCS;
use crate::leadership::leader_balancer::{GroupHealth, LeaderBalancer};
use crate::leadership::transfer_order::{TransferOrder, preferred_leader};
use crate::membership::local_node::LocalNode;

/// Time limit of a transfer, beyond two elections. Afterwards the others elect a leader as after a crash.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(750);
/// Maximum time of an election without its syncs, among managers that are close to each other.
const ELECTION_MESSAGES_TIME: Duration = Duration::from_millis(100);
/// How long the group accepts no proposals while it waits for a successor that lags.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(200);
/// Interval at which the other members' logs are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

impl RaftGroup {
    /// Stops accepting proposals and, if this node leads, transfers the leadership; gives up after a short time. A
    /// leader that was elected a moment ago waits until it is free to vote for another node.
    pub async fn transfer_leadership(&self) {
        if let Some(until) = self.leader_state().no_vote_until() {
            tokio::time::sleep_until(until).await;
        }
        self.0.stopping.store(true, Ordering::Relaxed);
        self.flush_deferred();
        let _one_at_a_time = self.0.transfer.lock().await;
        if !self.is_leader() {
            return;
        }
        let started = Instant::now();
        let handed_over = self.find_successor(None).await;
        info!(group = %self.0.network.group, handed_over, took = ?started.elapsed(), "Transferred the leadership before the stop");
    }

    /// Transfers the leadership to this voter; the node stays a member. Returns whether another node leads. Proposals
    /// are refused until then, and their senders repeat them.
    pub async fn transfer_leadership_to(&self, successor: NodeId) -> bool {
        let _one_at_a_time = self.0.transfer.lock().await;
        self.0.transferring.store(true, Ordering::Relaxed);
        self.flush_deferred();
        let caught_up = async {
            while !self.successors().contains(&successor) {
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        let is_ready =
            tokio::time::timeout(CATCH_UP_TIMEOUT + 2 * self.voter_distance(), caught_up).await.is_ok();
        let handed_over = is_ready && self.find_successor(Some(successor)).await;
        self.0.transferring.store(false, Ordering::Relaxed);
        handed_over
    }

    /// Starts an election at the request of the leader `from`. Returns whether it does.
    pub async fn start_requested_election(&self, from: NodeId) -> bool {
        let leader = self.server_metrics().borrow().current_leader.map(NodeId);
        let stands = !self.is_transferring() && leader.is_none_or(|leader| leader == from);
        if stands {
            self.leader_state().election_started();
            self.start_election().await;
        }
        stands
    }

    /// Returns the health of the group, if this node leads it, all reachable members have the whole log, and no
    /// change of members is in progress.
    pub fn health(&self) -> Option<GroupHealth> {
        let members = self.members();
        let topology = self.0.network.peers.local.topology();
        let is_steady = members.committed && members.learners.is_subset(&topology.standby);
        let ([voters], true) = (&members.voters[..], is_steady) else {
            return None;
        };
        let leads = self.is_leader()
            && !self.is_transferring()
            && self.leader_state().lease_until(u64::MAX).is_some();
        let mut live = self.live_voters();
        let speeds = self.speeds();
        live.retain(|voter| !speeds.has_backlog(*voter));
        // A leader that must go takes any successor that could commit.
        if self.may_lead(self.node()) {
            // The next leader does not know the hold-downs, and would give a half-alive member its subscriptions back.
            if !self.followers_without_progress().is_empty() {
                return None;
            }
            live.retain(|voter| self.is_fit_to_lead(*voter));
        }
        let is_well = leads && live.iter().all(|voter| members.has_caught_up(*voter));
        live.insert(self.node());
        live.retain(|node| self.may_lead(*node));
        if let Some(planned) = topology
            .replicas_of(self.id())
            .map(|replicas| replicas.voters[0])
            .filter(|node| live.contains(node))
        {
            live = BTreeSet::from([planned]);
        }
        is_well.then(|| GroupHealth { term: self.status().term, voters: voters.clone(), live })
    }

    /// Ends the wait of deferred commands. The transfer waits for their entry, because a successor needs the whole log.
    fn flush_deferred(&self) {
        self.0.network.proposals.wake_proposer();
    }

    async fn find_successor(&self, wanted: Option<NodeId>) -> bool {
        let time_limit = TRANSFER_TIMEOUT + 2 * self.election_time();
        tokio::time::timeout(time_limit, self.ask_successors(wanted)).await.unwrap_or(false)
    }

    /// Asks the successors to start an election until another node leads: first `wanted`, or the preferred leader.
    async fn ask_successors(&self, wanted: Option<NodeId>) -> bool {
        while self.successors().is_empty() && !self.live_voters().is_empty() {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        let network = &self.0.network;
        let successors = self.successors();
        let voters = self.leader_state().role().voters;
        let wanted = wanted.or_else(|| {
            preferred_leader(network.group, &voters.all(), |voter| {
                successors.contains(&voter) && self.may_lead(voter) && self.is_fit_to_lead(voter)
            })
        });
        // A slow leader is better than a withdrawn one.
        let wanted = wanted.or_else(|| successors.iter().copied().find(|voter| self.may_lead(*voter)));
        // A withdrawn leader is better than none.
        let wanted = wanted.or_else(|| successors.first().copied());
        let Some(wanted) = wanted else {
            return false;
        };
        let mut transfer_order = TransferOrder::new(network.header.node, voters);
        let mut stood = false;
        for successor in transfer_order.order(wanted, &successors) {
            if network.link(successor).request_election(self.election_time()).await {
                stood = true;
                if transfer_order.starts_election(successor) && self.wait_until_elected(successor).await {
                    return true;
                }
            }
        }
        // A candidate tries again by itself, as after a crash.
        if stood {
            self.wait_for_new_leader().await;
        }
        stood
    }

    /// Waits until another node leads. Returns false if the candidate has lost its term.
    async fn wait_until_elected(&self, successor: NodeId) -> bool {
        let link = self.0.network.link(successor);
        loop {
            if tokio::time::timeout(self.election_time(), self.wait_for_new_leader()).await.is_ok() {
                return true;
            }
            if !link.has_leader(ELECTION_MESSAGES_TIME + self.voter_distance()).await {
                return false;
            }
        }
    }

    /// Returns the time that an election takes with syncs as slow as the latest ones.
    fn election_time(&self) -> Duration {
        // Each sync may wait for an earlier one.
        ELECTION_MESSAGES_TIME + self.voter_distance() + 2 * SYNCS * self.0.log.sync_time()
    }

    /// The other voters that are reachable.
    fn live_voters(&self) -> BTreeSet<NodeId> {
        self.other_voters(true)
    }

    /// The other voters that are not reachable.
    pub fn silent_voters(&self) -> BTreeSet<NodeId> {
        self.other_voters(false)
    }

    fn other_voters(&self, reachable: bool) -> BTreeSet<NodeId> {
        let me = self.0.network.header.node;
        let voters = self.leader_state().role().voters.all().into_iter();
        voters.filter(|node| *node != me && self.is_live(*node) == reachable).collect()
    }

    /// Returns whether the member may lead; a drained or leaving one may not, nor a former replica or a standby.
    pub fn may_lead(&self, node: NodeId) -> bool {
        self.0.network.peers.local.topology().withdrawn_from(self.id()).all(|withdrawn| withdrawn != node)
    }

    /// The reachable voters with the whole log: a voter without it would not be elected, and its candidacy would depose this leader.
    fn successors(&self) -> BTreeSet<NodeId> {
        if self.0.network.proposals.is_writing.load(Ordering::Relaxed) {
            return BTreeSet::new();
        }
        let reverted = self.reverted_members();
        let metrics = self.0.raft.data_metrics();
        let metrics = metrics.borrow();
        let matching = |node: &NodeId| metrics.replication.as_ref().and_then(|all| *all.get(&node.0)?);
        self.live_voters()
            .difference(&reverted)
            .copied()
            .filter(|node| matching(node) == metrics.last_log)
            .collect()
    }

    async fn wait_for_new_leader(&self) {
        let mut watch = self.server_metrics();
        let me = self.0.network.header.node.0;
        // It fails only if openraft has ended; then there is nothing to wait for.
        let _ = watch.wait_for(|now| now.current_leader.is_some_and(|leader| leader != me)).await;
    }
}

/// Checks within the time for which a group must be healthy.
const LOOKS: u32 = 10;

/// Transfers each group to its preferred leader when `leadership/leader_balancer` allows it. A group must have been
/// healthy for `settle`. Ends with the node.
pub async fn balance_leaders(local: LocalNode, open_groups: impl Fn() -> Vec<RaftGroup>, settle: Duration) {
    let mut balancer = LeaderBalancer::new(local.identity().id, settle);
    let mut alarm = local.alarm(settle / LOOKS);
    loop {
        alarm.next().await;
        let mut groups = open_groups();
        groups.retain(RaftGroup::is_leader);
        if groups.is_empty() || local.topology().members.len() == 1 {
            alarm.rest();
        }
        for group in groups {
            let network = &group.0.network;
            let Some(successor) = balancer.next_transfer(network.group, group.health(), Instant::now())
            else {
                continue;
            };
            let started = Instant::now();
            let succeeded = group.transfer_leadership_to(successor).await;
            let to = network.peers.name_of(successor);
            let took = started.elapsed();
            info!(group = %network.group, to, succeeded, ?took, "Transferred a group to the manager that should lead it");
            group.0.elections.leads_spread.increment(1);
            balancer.transferred(succeeded, Instant::now());
        }
    }
}
