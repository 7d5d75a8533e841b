//! Compares the verdict, made of the reports of the nodes, with what the world knows.
//!
//! * A host that is down, lacks an entry or has a wrong clock for 10 s is named in that time. So is a group that commits nothing.
//! * The verdict is "well" at most 30 s after the faults, and stays so until the next fault.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use placement::{GroupId, NodeId, Topology};
use verdict::{
    ClusterVerdict, FindingKind, GroupReport, ManagerReport, Observations, ObservedMember, ServicePart,
};

use super::World;
use crate::simulation::host::{Host, Serving};

pub const NAMED_WITHIN: u64 = 10_000;
const WELL_WITHIN: u64 = 30_000;
const JUDGE_EVERY: u64 = 500;

#[derive(Default)]
pub struct Verdicts {
    /// Those of the last `NAMED_WITHIN`, oldest first.
    samples: VecDeque<Sample>,
    /// From this time on the verdict must be "well".
    well_from: Option<u64>,
}

struct Sample {
    verdict: ClusterVerdict,
    /// The names of the members.
    members: BTreeSet<String>,
    /// The hosts that are down or have a wrong clock.
    faulty: BTreeSet<usize>,
    /// The last applied entry of each group at each running host that must have it.
    applied: BTreeMap<GroupId, BTreeMap<usize, u64>>,
}

impl World {
    pub(super) fn begin_faults(&mut self) {
        self.verdicts.well_from = None;
    }

    pub(super) fn end_faults(&mut self) {
        self.verdicts.well_from = Some(self.now + WELL_WITHIN);
    }

    /// Waits until the verdict is "well", which it must stay until `begin_faults`. Call `end_faults` first.
    pub(super) fn until_well(&mut self) -> Result<(), String> {
        loop {
            self.run_until((self.now + 1).next_multiple_of(JUDGE_EVERY), World::step)?;
            if self.complaint().is_none() {
                self.verdicts.well_from = Some(self.now);
                return Ok(());
            }
        }
    }

    /// Call it after each step.
    pub(super) fn check_verdict(&mut self) -> Result<(), String> {
        if !self.now.is_multiple_of(JUDGE_EVERY) {
            return Ok(());
        }
        let sample = self.sample();
        self.verdicts.samples.push_back(sample);
        if self.verdicts.well_from.is_some_and(|from| self.now >= from)
            && let Some(complaint) = self.complaint()
        {
            return Err(format!("the verdict is not well: {complaint}"));
        }
        if self.verdicts.samples.len() as u64 <= NAMED_WITHIN / JUDGE_EVERY {
            return Ok(());
        }
        for part in self.broken_parts() {
            if !self.verdicts.samples.iter().any(|sample| sample.verdict.names(&part)) {
                return Err(format!("the verdict does not name {part:?}"));
            }
        }
        self.verdicts.samples.pop_front();
        Ok(())
    }

    /// Checks that the latest verdict names a half-alive host, and counts on it for no further failure.
    pub(super) fn check_is_named(&self, host: usize) -> Result<(), String> {
        let verdict = &self.verdicts.samples.back().ok_or("there is no verdict")?.verdict;
        if !verdict.names(&ServicePart::Manager(self.hosts[host].name().to_owned())) {
            return Err(format!("the verdict does not name the half-alive host: {:?}", verdict.findings));
        }
        let healthy = self.voting_hosts().len() - 1;
        if 2 * healthy.saturating_sub(verdict.tolerance.managers) <= healthy + 1 {
            return Err("the verdict counts a half-alive host as a spare".to_owned());
        }
        Ok(())
    }

    /// Returns the first fault of the latest verdict. In most runs the clock of the first host stays wrong, and that does not count.
    fn complaint(&self) -> Option<String> {
        let has_wrong_clock = self.hosts.iter().any(Host::has_wrong_clock);
        let mut faults = self.verdicts.samples.back()?.verdict.faults();
        let fault = faults.find(|fault| match fault.kind {
            FindingKind::ClockWrong => !has_wrong_clock,
            // A promotion makes that host a standby.
            FindingKind::StandbySiteDown if fault.text.contains("wrong clock") => !has_wrong_clock,
            _ => true,
        })?;
        Some(format!("{:?}: {}", fault.kind, fault.text))
    }

    /// Returns the parts that were broken in all samples.
    fn broken_parts(&self) -> Vec<ServicePart> {
        let samples = &self.verdicts.samples;
        let mut hosts = samples[0].faulty.clone();
        hosts.retain(|host| samples.iter().all(|sample| sample.faulty.contains(host)));
        let mut parts = Vec::new();
        for (group, applied) in &samples[0].applied {
            let newest = applied.values().copied().max().unwrap_or(0);
            let mut positions = samples.iter().filter_map(|sample| sample.applied.get(group)).flatten();
            if positions.all(|(_, index)| *index <= newest) {
                // Without a leader no host can catch up, so the group is the broken part.
                if self.history.has_waited(*group, self.now - NAMED_WITHIN..self.now) {
                    parts.push(ServicePart::Group(group.0));
                }
                continue;
            }
            // The group was out of service for a part of the time, so a host that was behind before could not catch up.
            if samples.iter().any(|sample| sample.verdict.names(&ServicePart::Group(group.0))) {
                continue;
            }
            let lacks_entry = |sample: &Sample, host: usize| {
                sample
                    .applied
                    .get(group)
                    .and_then(|applied| applied.get(&host))
                    .is_some_and(|index| *index < newest)
            };
            hosts.extend(
                self.staying().filter(|host| samples.iter().all(|sample| lacks_entry(sample, *host))),
            );
        }
        for host in self.staying().filter(|host| hosts.contains(host)) {
            let name = self.hosts[host].name();
            if samples.iter().all(|sample| sample.members.contains(name)) {
                parts.push(ServicePart::Manager(name.to_owned()));
            }
        }
        parts
    }

    /// Asks every running host, as an observer does that no partition affects.
    fn sample(&mut self) -> Sample {
        let mut faulty = BTreeSet::new();
        let mut applied = BTreeMap::<GroupId, BTreeMap<usize, u64>>::new();
        let mut reports = BTreeMap::new();
        let mut newest = Arc::new(Topology::default());
        for (number, host) in self.hosts.iter_mut().enumerate() {
            let node = host.serving(self.now);
            if node.is_none() || host.has_wrong_clock() {
                faulty.insert(number);
            }
            let Some(node) = node else { continue };
            let topology = node.topology.borrow().clone();
            for group in &node.groups {
                if group.id() == GroupId::SYSTEM || topology.needs(group.node(), group.id()) {
                    applied.entry(group.id()).or_default().insert(number, group.raft().progress().applied());
                }
            }
            reports.extend(host.enter(|| (node.groups[0].node(), report(&node))));
            if topology.version >= newest.version {
                newest = topology;
            }
        }
        let members = newest.members.values().map(|member| member.name.clone()).collect();
        Sample { verdict: verdict::judge(&observations(&newest, reports)), members, faulty, applied }
    }
}

fn observations(topology: &Topology, mut reports: BTreeMap<NodeId, ManagerReport>) -> Observations {
    let members = topology.members.iter().map(|(node, member)| ObservedMember {
        node: node.0,
        name: member.name.clone(),
        site: member.site.clone(),
        is_standby: topology.standby.contains(node),
        report: reports.remove(node),
        ..ObservedMember::default()
    });
    let placed = topology
        .replicas
        .keys()
        .filter_map(|group| Some((group.0, ids(&topology.replicas_of(*group)?.voters))));
    Observations {
        members: members.collect(),
        placed: placed.collect(),
        opening_group: topology.splitting.as_ref().map(|split| split.child.0),
        ..Observations::default()
    }
}

fn report(node: &Serving) -> ManagerReport {
    let groups = node.members.replication().into_iter().map(|group| GroupReport {
        group: group.group.0,
        term: group.term,
        leaderless_for: group.leaderless_for,
        voters: ids(&group.voters),
        lags: group.replicas.iter().map(|replica| (replica.node.0, replica.lag)).collect(),
        ..GroupReport::default()
    });
    let is_withdrawn = node.topology.borrow().withdrawn.contains_key(&node.groups[0].node());
    let progress = node.members.progress();
    ManagerReport {
        cannot_reach: ids(&progress.cannot_reach),
        without_progress: progress.without_progress.iter().map(|node| node.0).collect(),
        sync: progress.sync,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        is_withdrawn,
        groups: groups.collect(),
        wrong_clocks: node.clocks.report().wrong,
        ..ManagerReport::default()
    }
}

fn ids(nodes: &[NodeId]) -> Vec<u64> {
    nodes.iter().map(|node| node.0).collect()
}
