//! Two owners of a subscription never send at once, within the limits of invariant 11 of ARCHITECTURE.md.
//!
//! A lease is the permission to send, so these checks judge the leases that the agents get, whether or not a NOTIFY is due. They run only
//! on the real cluster: the model of the log keeps both rules by construction.

use std::collections::BTreeMap;

use bytes::Bytes;
use placement::NodeId;
use presence_agent::{Now, Ticket};
use proto::v1::command::Kind;

use super::Rule;
use crate::names::{COPIES, node_id, node_number};
use crate::service::group_log::GroupLog;
use crate::service::log::{self, Entry};
use crate::service::real_cluster::ClusterSituation;
use crate::service::replica::Place;
use crate::world::World;

#[derive(Clone, Default)]
pub struct Takeovers {
    /// By the origin, incarnation and ticket of the command.
    proposed: BTreeMap<(NodeId, u64, u64), Takeover>,
    /// For each manager, the last entry after which it had an old catalogue.
    lagged_until: [u64; COPIES],
}

/// A takeover from a manager that ran, at the time of its proposal.
#[derive(Clone, Debug)]
struct Takeover {
    owner: usize,
    term: u64,
    proposed_at: u64,
    owners_lease: u64,
}

impl World {
    /// Notes the lease of the owner if a command takes its subscriptions. A lease that the owner gets later does not count, because
    /// invariant 11 allows that to an owner that returns during its takeover.
    pub fn note_proposal(&mut self, leader: Place, ticket: Ticket, command: &Bytes) {
        let Kind::TakeOver(take) = log::read(command) else { return };
        let owner = Place { node: node_number(NodeId(take.node)), ..leader };
        let is_same_start =
            self.real_replica(owner).is_some_and(|replica| replica.incarnation() == take.incarnation);
        // An owner with an old catalogue does not use its lease.
        let applied = self.groups[leader.group].log.applied(leader.node);
        let is_lagging = self.invariants.of_group(leader.group).takeovers.lagged_until[owner.node] >= applied;
        if !is_same_start || is_lagging {
            return;
        }
        let owners_lease = self.managers[owner.node].started_at + self.clocks(owner).lease.0;
        let takeover = Takeover { owner: owner.node, term: take.term, proposed_at: self.now, owners_lease };
        let name = (node_id(leader.node), self.incarnation(leader), ticket.0);
        self.invariants.of_group(leader.group).takeovers.proposed.insert(name, takeover);
    }

    /// Checks that each takeover in a committed entry was proposed after the end of the owner's lease. A leader that is cut off takes
    /// the others for dead while they have leases of its successor, but its commands are void in a later term.
    pub fn check_effective_takeovers(&mut self, group: usize, entry: &Entry) {
        for node in 0..COPIES {
            if self.groups[group].committed.shard().is_lagging(node_id(node)) {
                self.invariants.of_group(group).takeovers.lagged_until[node] = entry.index;
            }
        }
        for submitted in &entry.commands {
            let name = (submitted.origin, submitted.incarnation, submitted.ticket);
            let takeover = self.invariants.of_group(group).takeovers.proposed.remove(&name);
            let Some(takeover) = takeover.filter(|takeover| takeover.term == entry.term) else { continue };
            if takeover.proposed_at < takeover.owners_lease {
                self.violated(
                    Rule::OneSender,
                    format!("group {group} takes over during a lease: {takeover:?}"),
                );
            }
            if self.network.runs(takeover.owner)
                && let Some(cluster) = &mut self.cluster
            {
                cluster.reached.insert(ClusterSituation::RunningOwnerReplaced);
            }
        }
    }

    /// Checks that an agent with a lease lacks no entry that was committed a lease ago. So a former owner goes on for at most a lease after
    /// a change that waits for no lease, such as a refresh at another manager.
    pub fn check_lease_is_current(&mut self, place: Place, now: Now) {
        let GroupLog::Real(log) = &self.groups[place.group].log else { return };
        let Some(replica) = log.replica(place.node).filter(|_| now.monotonic < now.lease) else { return };
        let length = replica.lease_length().as_millis() as u64;
        let overdue = log.entries_after(replica.applied).take_while(|(_, time)| self.now >= time + length);
        // A leader keeps its lease while its agent lags behind its own entries, because only that agent decides a takeover.
        let missing = overdue.filter(|(entry, _)| {
            let is_own = replica.is_leader() && entry.term == replica.term();
            !is_own || log.splits.contains(&entry.index)
        });
        let first = missing.map(|(entry, time)| (entry.index, *time)).min();
        if let Some((index, time)) = first {
            let detail = format!("{place:?} has a lease without entry {index}, committed at {time}");
            self.violated(Rule::OneSender, detail);
        }
    }
}
