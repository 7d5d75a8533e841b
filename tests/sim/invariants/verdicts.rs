//! The verdict names each part that has been broken for 10 s. It is well 30 s after the faults, and throughout a run without faults.
//!
//! What is broken follows from the processes, links and clocks of the run, and not from the reports that the verdict gets.

use std::collections::BTreeMap;

use verdict::{ClusterVerdict, FindingKind, PhonesServed, ServicePart};

use super::Rule;
use crate::coverage::Seen;
use crate::half_alive::HalfAlive;
use crate::names::{self, DISPATCHERS, LISTENER, MANAGERS, group_id};
use crate::network::Host;
use crate::world::World;

#[derive(Default)]
pub struct Verdicts {
    /// Since when each failure has lasted.
    failures: BTreeMap<Failure, u64>,
    /// The faults have ended, and the last verdict was well. The run goes on until then.
    pub has_recovered: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Failure {
    /// The manager is killed or paused.
    Silent(usize),
    /// The manager runs and votes, and reaches no other member, while the other members have a majority.
    Isolated(usize),
    /// The manager is half alive, and has no lease of a group, while the other managers are healthy.
    WithoutLease(usize),
    /// The manager reaches a majority with right clocks. Without that majority no manager can tell which clock is wrong.
    WrongClock(usize),
    /// Half of the voters of this group, or more, are silent.
    NoMajority(usize),
    /// The dispatcher is killed, or is half alive and reaches no manager.
    DispatcherDown(usize),
    AddressUnassigned,
}

/// In ms.
const NAMED_WITHIN: u64 = 10_000;
const WELL_WITHIN: u64 = 30_000;
/// The time for the repair, and the time for which dispatchers report a failed request.
const SERVED_AGAIN_WITHIN: u64 = 15_000;
const JUDGED_EVERY: u64 = 500;

impl World {
    /// Checks the verdict, and plans the next check.
    pub fn check_verdict(&mut self) {
        self.after(JUDGED_EVERY, World::check_verdict);
        let overdue = self.overdue_failures();
        if self.is_faulty() && overdue.is_empty() && self.half_alive.is_none() {
            return;
        }
        let verdict = verdict::judge(&self.observe_status());
        self.trace(|| format!("the verdict has {:?}", Vec::from_iter(verdict.faults())));
        for failure in overdue {
            self.check_named(failure, &verdict);
        }
        if let Some(fault) = self.half_alive {
            self.check_follows_phones(fault, &verdict);
        }
        let must_be_well =
            !self.shape.has_faults || !(self.faults.start..self.faults.end + WELL_WITHIN).contains(&self.now);
        if must_be_well && !verdict.is_well() {
            self.violated(Rule::VerdictIsWell, format!("{:?}", Vec::from_iter(verdict.faults())));
        }
        // An overdue verdict ends the run also if the test ignores this rule.
        self.invariants.verdicts.has_recovered =
            self.now >= self.faults.end && (verdict.is_well() || must_be_well);
    }

    /// Records since when each part is broken. Runs at each heartbeat, because a shorter repair gives a part no time to recover.
    pub fn record_failures(&mut self) {
        let failures = if self.is_faulty() { self.failures() } else { Vec::new() };
        let known = &mut self.invariants.verdicts.failures;
        known.retain(|failure, _| failures.contains(failure));
        for failure in failures {
            known.entry(failure).or_insert(self.now);
        }
    }

    fn overdue_failures(&mut self) -> Vec<Failure> {
        self.record_failures();
        let failures = self.invariants.verdicts.failures.iter();
        failures
            .filter(|(_, since)| self.now >= **since + NAMED_WITHIN)
            .map(|(failure, _)| *failure)
            .collect()
    }

    fn check_follows_phones(&mut self, fault: HalfAlive, verdict: &ClusterVerdict) {
        let waits_since = self.presence.phones.iter().filter_map(|phone| phone.waits_since).min();
        if let Some(since) = waits_since.filter(|since| self.now >= since + NAMED_WITHIN)
            && verdict.is_well()
        {
            self.violated(
                Rule::VerdictFollowsPhones,
                format!("all is well, and a phone has waited since {since}"),
            );
        }
        let are_all_served = matches!(fault.part, Host::Manager(_))
            && fault.dead.is_none()
            && self.now >= fault.since + SERVED_AGAIN_WITHIN;
        if are_all_served && verdict.served != PhonesServed::Yes {
            self.violated(
                Rule::VerdictFollowsPhones,
                format!("all phones are served, despite {:?}", verdict.findings),
            );
        }
    }

    fn check_named(&mut self, failure: Failure, verdict: &ClusterVerdict) {
        let manager = |node: usize| ServicePart::Manager(MANAGERS[node].into());
        let (part, seen) = match failure {
            Failure::Silent(node) => (manager(node), Seen::SilentNamed),
            Failure::Isolated(node) | Failure::WithoutLease(node) => (manager(node), Seen::IsolatedNamed),
            Failure::WrongClock(node) => (manager(node), Seen::ClockNamed),
            Failure::NoMajority(group) => (ServicePart::Group(group_id(group).0), Seen::GroupNamed),
            Failure::DispatcherDown(number) => {
                (ServicePart::Dispatcher(names::inner(number).to_string()), Seen::DispatcherNamed)
            }
            Failure::AddressUnassigned => (ServicePart::Listener(LISTENER.to_string()), Seen::AddressNamed),
        };
        let larger_failure = match failure {
            // While a group has no leader, the reports cannot show which manager is on the wrong side of a cut.
            Failure::Isolated(_) => Some(FindingKind::GroupDown),
            Failure::NoMajority(_) => Some(FindingKind::NoManager),
            Failure::AddressUnassigned => Some(FindingKind::NoDispatcher),
            _ => None,
        };
        // The link between the last two managers looks the same from both ends, so one finding names both.
        let is_named_in_pair = matches!(failure, Failure::Isolated(node) if verdict.faults().any(|finding| {
            finding.kind == FindingKind::ManagersApart && finding.text.contains(MANAGERS[node])
        }));
        if verdict.names(&part) {
            self.seen.count(seen);
        } else if !is_named_in_pair && !verdict.faults().any(|finding| Some(finding.kind) == larger_failure) {
            self.violated(Rule::VerdictNamesFailure, format!("{failure:?} is not in {:?}", verdict.findings));
        }
    }

    fn failures(&self) -> Vec<Failure> {
        let members = &self.topology.members;
        let mut failures = Vec::new();
        for &node in members {
            let mut others = members.iter().copied().filter(|other| *other != node);
            let is_alone = others.clone().all(|other| !self.network.connects_managers(node, other));
            let votes = self.groups.iter().any(|group| group.log.votes(node));
            if !self.network.runs(node) {
                failures.push(Failure::Silent(node));
            } else if is_alone && votes && others.any(|other| self.reaches_majority(other)) {
                failures.push(Failure::Isolated(node));
            } else if self.is_half_alive_without_lease(node) {
                failures.push(Failure::WithoutLease(node));
            } else if self.managers[node].clock_error != 0 && self.knows_right_time(node) {
                failures.push(Failure::WrongClock(node));
            }
        }
        // The new group of a split exists for the verdict once the split has ended.
        let opening = self.topology.splitting.as_ref().map(|split| split.child);
        for (number, group) in self.groups.iter().enumerate() {
            let running = group.log.voters().filter(|node| self.network.runs(*node));
            if running.count() < group.log.majority() && opening != Some(group_id(number)) {
                failures.push(Failure::NoMajority(number));
            }
        }
        for number in 0..DISPATCHERS {
            let is_cut_off = self.half_alive.is_some()
                && members
                    .iter()
                    .all(|node| !self.network.connects(Host::Dispatcher(number), Host::Manager(*node)));
            if (!self.dispatchers[number].is_running || is_cut_off) && self.is_remembered(number) {
                failures.push(Failure::DispatcherDown(number));
            }
        }
        if self.address_holder(0).is_none() && (0..DISPATCHERS).all(|number| self.is_remembered(number)) {
            failures.push(Failure::AddressUnassigned);
        }
        failures
    }

    fn is_half_alive_without_lease(&self, node: usize) -> bool {
        let is_half_alive =
            |fault: HalfAlive| fault.part == Host::Manager(node) && fault.has_healthy_majority();
        self.half_alive.is_some_and(is_half_alive)
            && self.groups.iter().any(|group| group.log.lease(node) <= self.now)
    }

    /// Returns whether a running manager knows a dispatcher. Dispatchers are not in the topology, so a manager forgets them at its start.
    fn is_remembered(&self, dispatcher: usize) -> bool {
        let mut members = self.topology.members.iter();
        members.any(|&node| self.network.runs(node) && self.managers[node].pinged_by[dispatcher])
    }
}
