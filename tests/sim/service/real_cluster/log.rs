//! A group of the real cluster: its replica at each manager, and the entries that any replica has received.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::simulation::Machine;
use cluster::{CommittedEntry, Group, GroupEvent, GroupEvents};
use placement::{Topology, Urgency};
use presence_agent::{Agent, LogEntry, Now, Ticket};
use tokio::sync::watch;
use tokio::time::Instant;

use super::FOUNDING;
use super::driver::{self, Clock};
use crate::coverage::{Coverage, Seen};
use crate::invariants::{Check, Rule};
use crate::names::node_number;
use crate::network::Network;
use crate::service::log::{Entry, Submitted};

#[derive(Default)]
pub struct RealLog {
    /// The leader, and since when it has had its lease.
    pub established: Option<(usize, u64)>,
    /// The newest entry on which a 2xx has relied.
    pub answered: u64,
    /// The entries after which the group was split.
    pub splits: BTreeSet<u64>,
    replicas: BTreeMap<usize, RealReplica>,
    /// By index, with the time at which the first replica received the entry.
    entries: BTreeMap<u64, (Rc<Entry>, u64)>,
}

/// A group at one node, as a manager's driver holds it.
pub struct RealReplica {
    /// The last entry that the agent has got.
    pub applied: u64,
    /// The events that the agent has not got yet.
    pub unread: VecDeque<GroupEvent>,
    pub events: GroupEvents,
    machine: Machine,
    group: Group,
    topology: watch::Receiver<Arc<Topology>>,
    clock: Clock,
}

impl RealLog {
    pub fn open(&mut self, node: usize, replica: RealReplica) {
        self.replicas.insert(node, replica);
    }

    pub fn stop(&mut self, node: usize) {
        self.replicas.remove(&node);
    }

    pub fn replica(&self, node: usize) -> Option<&RealReplica> {
        self.replicas.get(&node)
    }

    pub fn replica_mut(&mut self, node: usize) -> Option<&mut RealReplica> {
        self.replicas.get_mut(&node)
    }

    pub fn committed(&self) -> u64 {
        self.entries.last_key_value().map_or(0, |(index, _)| *index)
    }

    /// Returns the entries after `applied`, each with the time at which it was committed at the latest.
    pub fn entries_after(&self, applied: u64) -> impl Iterator<Item = &(Rc<Entry>, u64)> {
        self.entries.range(applied + 1..).map(|(_, entry)| entry)
    }

    /// Records an entry that a replica has received. Returns the entry unless another replica has received its index before.
    pub fn record(&mut self, received: &CommittedEntry, now: u64) -> Option<Rc<Entry>> {
        if self.entries.contains_key(&received.index) {
            return None;
        }
        let entry = Rc::new(convert(received));
        self.entries.insert(entry.index, (entry.clone(), now));
        Some(entry)
    }

    /// Checks that a replica has received the recorded entry of that index.
    pub fn check_same(&self, received: &CommittedEntry) -> Check {
        let (recorded, _) = &self.entries[&received.index];
        if **recorded == convert(received) {
            return Ok(());
        }
        let detail = format!(
            "entry {} of term {} has come again with term {}",
            recorded.index, recorded.term, received.term
        );
        if received.index <= self.answered {
            Rule::AcknowledgedIsStored.broken("the log has lost an entry after a 2xx", detail)
        } else {
            Rule::ReplicasAgree.broken("a committed entry was overwritten", detail)
        }
    }

    /// Notes which node leads with a lease.
    pub fn follow_leader(&mut self, network: &Network, now: u64, seen: &mut Coverage) {
        let mut replicas = self.replicas.iter();
        let leader = replicas.find(|(node, replica)| network.runs(**node) && replica.leads(now));
        let leader = leader.map(|(node, _)| *node);
        if leader != self.established.map(|(node, _)| node) {
            self.established = leader.map(|node| (node, now));
            if leader.is_some() {
                seen.count(Seen::Election);
            }
        }
    }
}

impl RealReplica {
    /// `uptime`: the time since the start of the manager, from which all its agents count.
    pub fn new(
        machine: Machine,
        group: Group,
        events: GroupEvents,
        topology: watch::Receiver<Arc<Topology>>,
        uptime: Duration,
    ) -> RealReplica {
        let clock = Clock::since(machine.enter(Instant::now).into_std() - uptime);
        RealReplica { applied: 0, unread: VecDeque::new(), events, machine, group, topology, clock }
    }

    pub fn incarnation(&self) -> u64 {
        self.group.incarnation()
    }

    pub fn lease_length(&self) -> Duration {
        self.group.lease_length()
    }

    /// Returns the clocks of an agent that has applied the entries up to `applied`.
    pub fn now(&self, applied: u64) -> Now {
        self.machine.enter(|| self.clock.now(&self.group, applied))
    }

    pub fn entry(&self, entry: CommittedEntry) -> LogEntry {
        driver::entry(&self.group, entry)
    }

    /// Returns the call that passes a time-out to the agent.
    pub fn timeout(&self) -> impl FnOnce(&mut Agent, Now) + use<> {
        let machine = self.machine.clone();
        let group = self.group.clone();
        let topology = self.topology.borrow().clone();
        move |agent, now| machine.enter(|| driver::handle_timeout(agent, &group, &topology, now))
    }

    /// Returns whether the log takes the command.
    pub fn propose(&self, ticket: Ticket, command: Bytes, urgency: Urgency) -> bool {
        self.machine.enter(|| self.group.propose_with(ticket.0, command, urgency)).is_ok()
    }

    /// Returns when the lease ends, in the time of the run; 0 without a lease. It asks the node and not [`Clock`], so that the invariants
    /// find a wrong conversion there.
    pub fn lease(&self, applied: u64) -> u64 {
        let until = self.machine.enter(|| self.group.lease_until(applied));
        until.map_or(0, |until| self.machine.time_of(until.into()).saturating_sub(FOUNDING))
    }

    pub fn is_leader(&self) -> bool {
        self.machine.enter(|| self.group.is_leader())
    }

    pub fn term(&self) -> u64 {
        self.machine.enter(|| self.group.status().term)
    }

    /// Returns when each member last had all committed entries; nothing unless this node leads.
    pub fn current_at(&self) -> Vec<(usize, u64)> {
        self.machine.enter(|| {
            let now = self.machine.now() - FOUNDING;
            let replicas = self.group.replication().replicas.into_iter();
            replicas
                .map(|replica| {
                    (node_number(replica.node), now.saturating_sub(replica.lag.as_millis() as u64))
                })
                .collect()
        })
    }

    fn leads(&self, now: u64) -> bool {
        self.is_leader() && self.lease(u64::MAX) > now
    }
}

fn convert(entry: &CommittedEntry) -> Entry {
    let mut commands = Vec::new();
    for cluster::Submitted { origin, incarnation, ticket, command } in entry.commands.iter().cloned() {
        commands.push(Submitted { origin, incarnation, ticket, command });
    }
    Entry {
        term: entry.term,
        index: entry.index,
        stamp: entry.stamp.log,
        calendar: entry.stamp.calendar,
        commands,
    }
}
