//! The checks of every workload, and the points at which the service calls the checks of single workloads.

use sip::control::FlowReport;
use sip::{Message, Method};

use super::notifies::Sender;
use super::owners::Leader;
use super::{Check, Rule, accounts};
use crate::names::{self, node_id};
use crate::service::log::Entry;
use crate::service::replica::Place;
use crate::shape::Workload;
use crate::world::World;

impl World {
    /// Adds an entry to the history of its group, and checks what each command has changed.
    pub fn check_committed(&mut self, group: usize, entry: &Entry) {
        self.groups[group].committed.begin_entry(entry, self.now, &mut self.seen);
        if entry.commands.is_empty() {
            return;
        }
        for offset in 0..entry.commands.len() {
            self.groups[group].committed.apply(entry, offset, self.now, &mut self.seen);
            match self.shape.workload {
                Workload::Presence | Workload::Vouching | Workload::Site | Workload::ControlLink => {}
                Workload::Directory => {
                    self.observe_people();
                    if self.options.has_customer {
                        self.observe_customer();
                    }
                    self.observe_desks(group, entry.term);
                }
                Workload::Features => {
                    self.observe_catalogue();
                    self.observe_stored(group);
                    self.observe_leavers();
                }
                Workload::Lamps => self.observe_pbx_sources(group),
            }
        }
        let history = &mut self.groups[group].committed;
        history.record_ownerships(entry.index);
        let checks = self.invariants.of_group(group);
        checks.replicas.reference(entry.index, history.shard());
        let result = checks.owners.committed(entry.index, history);
        let result = result.and(accounts::within_quota(self.billing.quota, history.shard()));
        self.report_check(result);
        if self.shape.workload == Workload::Presence {
            let result = self.check_presence_entry(group, entry);
            self.report_check(result);
        }
        let result = self.check_site_entry(entry);
        self.report_check(result);
    }

    /// Compares a replica that has just applied an entry with the committed state.
    pub fn check_applied(&mut self, Place { node, group }: Place, index: u64) {
        let agent = &self.managers[node].replicas[&group].agent;
        let result = self.invariants.of_group(group).replicas.applied(node, index, || agent.snapshot());
        self.report_check(result);
    }

    /// Checks a request or response at the moment at which an agent sends it.
    pub fn check_sent(&mut self, place: Place, message: &Message, has_lease: bool) {
        self.trace(|| format!("{place:?} sends {}", names::summary(message)));
        // A request for probes shows no state, and needs no lease.
        if FlowReport::is(message) {
            return;
        }
        let group = &self.groups[place.group];
        let applied = group.log.applied(place.node);
        if message.is_request() && message.method() == Method::Notify {
            let incarnation = self.incarnation(place);
            let sender = Sender { node: node_id(place.node), incarnation, applied, has_lease };
            let result = self.invariants.notifies.check_sent(&sender, message, &group.committed);
            self.report_check(result);
        }
        if self.shape.workload == Workload::Presence {
            let result = self.check_presence_message(place, message, applied);
            self.report_check(result);
        } else if self.shape.workload == Workload::Vouching {
            let result = self.check_sent_to_desk(message);
            self.report_check(result);
        } else if is_for_pbx(message) {
            self.check_sent_to_pbx(place, message, has_lease);
        } else if self.shape.workload != Workload::Site {
            self.check_sent_to_user(place, message, has_lease);
        }
    }

    /// Checks that a leader which applies its entries promptly takes over the subscriptions of the managers that it does not reach.
    pub fn check_takeovers(&mut self, number: usize) {
        let group = &self.groups[number];
        let is_prompt = |leader: usize| {
            let replica = self.managers[leader].replicas.get(&number);
            replica.is_some_and(|replica| replica.lags_until <= self.now)
        };
        let leader = group.log.established(&self.network).filter(|(leader, _)| is_prompt(*leader));
        // A majority that needs a half-alive manager may pass heartbeats, and yet commit no takeover.
        let leader = leader.filter(|_| self.half_alive.is_none_or(|fault| fault.has_healthy_majority()));
        // A slow disk delays each entry of a takeover, and its leader may be replaced first.
        let leader = leader
            .filter(|_| self.cluster.as_ref().is_none_or(|cluster| cluster.slow_disk_until <= self.now));
        let leader =
            leader.map(|(node, since)| Leader { node, since, slowness: self.network.slowness_at(node) });
        let is_reachable = |one: usize, other: usize| {
            self.network.runs(other)
                && group.log.is_member(other)
                && !group.log.is_held_down(one, other)
                && self.network.connects_managers(one, other)
        };
        // A manager that lacks the recorded catalogue may own nothing, and gets the catalogue only when its group has a leader.
        let home = &self.groups[self.topology.group_of(&catalogue::catalogue_key())];
        let has_catalogue_leader = home.log.established(&self.network).is_some();
        let may_own = |leader: usize, node: usize| {
            (node == leader || is_reachable(leader, node))
                && !group.committed.shard().is_lagging(node_id(node))
        };
        let leader = leader.filter(|leader| {
            has_catalogue_leader || group.log.members().any(|node| may_own(leader.node, node))
        });
        let result =
            self.invariants.of_group(number).owners.watched(leader, is_reachable, &group.committed, self.now);
        self.report_check(result);
    }

    /// Checks that no agent keeps a subscription that the log has ended or given to another manager.
    pub fn check_released(&self) -> Check {
        for (number, group) in self.groups.iter().enumerate() {
            for node in group.log.members() {
                let Some(replica) = self.managers[node].replicas.get(&number) else { continue };
                let kept = replica.agent.counts().owned;
                let subscriptions = group.committed.shard().subscriptions();
                let owned = subscriptions.filter(|(_, stored)| stored.owner == node_id(node)).count();
                if kept > owned {
                    let detail = format!("node {node} has {kept} in group {number}, and owns {owned}");
                    return Rule::OneOwner.broken("a former owner keeps a subscription", detail);
                }
            }
        }
        Ok(())
    }

    /// Checks that every replica serves and has caught up, and that the changes of the topology are completed.
    pub fn check_recovered(&self) -> Check {
        for (number, group) in self.groups.iter().enumerate() {
            for node in group.log.members() {
                let replica = self.managers[node].replicas.get(&number);
                let is_serving = replica.is_some_and(|replica| replica.agent.is_serving());
                if !is_serving || group.log.applied(node) < group.log.committed() {
                    return Rule::Recovery
                        .broken("a replica does not recover", format!("group {number} at node {node}"));
                }
            }
        }
        let unmoved = self.catalogue().documents().unmoved_slots();
        if unmoved > 0 {
            return Rule::Recovery
                .broken("the move to the catalogue has not ended", format!("{unmoved} slots"));
        }
        match self.topology.changes.front() {
            Some(change) => {
                Rule::Recovery.broken("a change of the topology is not completed", format!("{change:?}"))
            }
            None => Ok(()),
        }
    }
}

fn is_for_pbx(message: &Message) -> bool {
    if message.is_request() {
        matches!(message.method(), Method::Subscribe | Method::Options)
    } else {
        message.method() == Method::Notify
    }
}
