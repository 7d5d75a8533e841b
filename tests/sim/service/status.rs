//! The model of the status: what each manager reports to an observer that reaches all running managers. The product judges the reports.

use std::collections::BTreeMap;
use std::time::Duration;

use presence_agent::shard::Level;
use verdict::{GroupReport, ManagerReport, Observations, ObservedMember};

use super::replica::Place;
use crate::names::{MANAGERS, VERSION, group_id, node_id};
use crate::world::World;

/// A fault of the reports, which the invariants of the verdict must find.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum StatusMutant {
    /// A manager that answers counts as a current replica.
    AnswerIsEnough,
    /// A manager reports only the dispatchers that are connected.
    LostDispatcherForgotten,
    /// A dispatcher that has returned is reported with the time since its first contact.
    ReturnUnnoticed,
    /// A replica lags since the start of the run, whatever it has acknowledged.
    LagNeverEnds,
    /// No group reports the addresses of its subscriptions.
    SubscribedAddressesUnreported,
}

/// The time in ms in which every dispatcher finds a new manager.
const CONNECT_TIME: u64 = 10_000;

impl World {
    pub fn observe_status(&mut self) -> Observations {
        let topology = self.topology.published.clone();
        let mut observations = Observations {
            opening_group: topology.splitting.as_ref().map(|split| split.child.0),
            ..Observations::default()
        };
        for (group, replicas) in &topology.replicas {
            observations.placed.insert(group.0, replicas.voters.iter().map(|node| node.0).collect());
        }
        for node in self.topology.members.clone() {
            observations.members.push(ObservedMember {
                node: node_id(node).0,
                name: MANAGERS[node].into(),
                report: self.network.runs(node).then(|| self.manager_report(node)),
                ..ObservedMember::default()
            });
        }
        observations
    }

    /// Returns whether a manager runs, and reaches enough running members to form a majority with them.
    pub fn reaches_majority(&self, node: usize) -> bool {
        let members = &self.topology.members;
        let reached = members.iter().filter(|other| self.network.reaches(node, **other));
        2 * reached.count() > members.len()
    }

    /// Returns whether a manager reaches a majority of members with right clocks.
    pub fn knows_right_time(&self, node: usize) -> bool {
        let members = &self.topology.members;
        let reached = members.iter().filter(|other| self.network.reaches(node, **other));
        2 * reached.filter(|other| self.managers[**other].clock_error == 0).count() > members.len()
    }

    fn manager_report(&mut self, node: usize) -> ManagerReport {
        let mut groups: Vec<_> =
            self.places_at(node).into_iter().map(|place| self.group_report(place)).collect();
        // A replica that has moved or is split off votes, and may lead, before its agent is opened. A manager reports every log that it has.
        for (number, group) in self.groups.iter().enumerate() {
            let placed = self.topology.published.replicas.get(&group_id(number));
            let is_placed = placed.is_some_and(|replicas| replicas.voters.contains(&node_id(node)));
            if group.log.votes(node)
                && (is_placed || group.log.has_real_replica(node))
                && !self.managers[node].replicas.contains_key(&number)
            {
                groups.push(GroupReport {
                    group: group_id(number).0,
                    leaderless_for: Some(Duration::ZERO),
                    ..GroupReport::default()
                });
            }
        }
        // The simulation has no system group. The group of the catalogue has the same members.
        let of_catalogue = group_id(self.topology.group_of(&catalogue::catalogue_key())).0;
        if let Some(report) = groups.iter().find(|report| report.group == of_catalogue).cloned() {
            groups.insert(0, GroupReport { group: 0, ..report });
        }
        let uptime = Duration::from_millis(self.now - self.managers[node].started_at);
        let processes = self.managers[node].processes.sightings(uptime);
        let manager = &self.managers[node];
        let routes = manager.router.routes();
        let mut report = ManagerReport {
            version: VERSION.into(),
            supports_higher_level: manager.topology.level < Level::HIGHEST.recorded(),
            is_withdrawn: manager.topology.withdrawn.contains_key(&node_id(node)),
            refuses_requests: !routes.serves_all() && !routes.serves_some(),
            groups,
            processes: Some(processes),
            is_new: self.now < manager.started_at + CONNECT_TIME,
            ..ManagerReport::default()
        };
        for &other in &self.topology.members {
            let error = self.managers[other].clock_error;
            if error != 0 && self.network.reaches(node, other) && self.knows_right_time(node) {
                report.wrong_clocks.push((MANAGERS[other].into(), error));
            }
        }
        if self.options.half_alive.is_some() {
            let unreached = self.network.speed_table(node, self.now).unreached_by(node_id(node));
            report.cannot_reach = unreached.into_iter().map(|other| other.0).collect();
            let led = self.groups.iter().filter(|group| {
                group.log.established(&self.network).is_some_and(|(leader, _)| leader == node)
            });
            for group in led {
                let held_down = (0..self.managers.len()).filter(|other| group.log.is_held_down(node, *other));
                report.without_progress.extend(held_down.map(|other| node_id(other).0));
            }
        }
        if let Some(mutant) = self.options.status_mutant {
            self.distort(&mut report, mutant);
        }
        report
    }

    fn group_report(&self, Place { node, group }: Place) -> GroupReport {
        let log = &self.groups[group].log;
        let since = |time: u64| Duration::from_millis(self.now - time);
        let has_lease = log.lease(node) > self.now;
        let mut lags = BTreeMap::new();
        if has_lease {
            lags.extend(log.current_at(node).map(|(other, time)| (node_id(other).0, since(time))));
        }
        let listeners = self.managers[node].replicas[&group].agent.subscribed_listeners().into_iter();
        GroupReport {
            group: group_id(group).0,
            subscribed_listeners: listeners.map(|listener| (listener.address, listener.has_udp)).collect(),
            term: log.term(node),
            leaderless_for: (!has_lease).then(|| since(self.managers[node].replicas[&group].leased_at)),
            voters: log.voters().map(|voter| node_id(voter).0).collect(),
            lags,
            committed: log.applied(node),
            due_notify: self.managers[node].replicas[&group]
                .agent
                .due_notify(self.clocks(Place { node, group }).monotonic),
        }
    }

    fn distort(&self, report: &mut ManagerReport, mutant: StatusMutant) {
        let whole_run = Duration::from_millis(self.now);
        match mutant {
            StatusMutant::AnswerIsEnough => {
                report.refuses_requests = false;
                report.without_progress.clear();
                report.cannot_reach.clear();
                for group in &mut report.groups {
                    group.leaderless_for = None;
                    group.lags.values_mut().for_each(|lag| *lag = Duration::ZERO);
                }
            }
            StatusMutant::LostDispatcherForgotten => {
                if let Some(processes) = &mut report.processes {
                    processes.retain(|process| process.is_running());
                }
            }
            StatusMutant::ReturnUnnoticed => {
                for process in report.processes.iter_mut().flatten() {
                    if !process.contact.absent_listeners.is_empty() {
                        process.silent_for = whole_run;
                    }
                }
            }
            StatusMutant::SubscribedAddressesUnreported => {
                report.groups.iter_mut().for_each(|group| group.subscribed_listeners.clear());
            }
            StatusMutant::LagNeverEnds => {
                for group in &mut report.groups {
                    group.lags.values_mut().for_each(|lag| *lag = whole_run);
                }
            }
        }
    }
}
