//! Finds the managers that answer the observer, but lack a working link to other managers.
//!
//! Such a manager may be current through the present leader. It cannot form a majority with the managers that it does not reach, so it
//! is no spare.

use crate::findings::{Finding, FindingKind};
use crate::observations::{Observations, ObservedMember};
use crate::words;

/// A manager with its broken links.
pub struct CutOffManager<'a> {
    pub member: &'a ObservedMember,
    links: Vec<BrokenLink<'a>>,
}

/// The probes of `from` get no answer from `to`.
#[derive(Clone, Copy)]
struct BrokenLink<'a> {
    from: &'a ObservedMember,
    to: &'a ObservedMember,
}

/// Returns managers without which all links work in both directions.
pub fn cut_off_managers(observations: &Observations) -> Vec<CutOffManager<'_>> {
    let mut broken = broken_links(observations);
    let mut cut_off = Vec::new();
    loop {
        // A link has two ends. Blame the manager with the most broken links, and of two such managers the sender.
        let blame = |member: &&ObservedMember| {
            let touching = broken.iter().filter(|link| link.touches(member)).count();
            (touching, broken.iter().filter(|link| link.from.node == member.node).count())
        };
        let Some(member) = broken.iter().flat_map(|link| [link.from, link.to]).max_by_key(blame) else {
            return cut_off;
        };
        let links = broken.extract_if(.., |link| link.touches(member)).collect();
        cut_off.push(CutOffManager { member, links });
    }
}

fn broken_links(observations: &Observations) -> Vec<BrokenLink<'_>> {
    // A manager that is down has a finding of its own. The links of a manager that starts or leaves may be closed on purpose.
    let settled = observations
        .reports()
        .filter(|(member, report)| !member.is_standby && !report.is_new && !report.is_withdrawn);
    let settled: Vec<_> = settled.collect();
    let mut broken = Vec::new();
    for (from, report) in &settled {
        let unreached = settled.iter().filter(|(to, _)| report.cannot_reach.contains(&to.node));
        broken.extend(unreached.map(|(to, _)| BrokenLink { from, to }));
    }
    broken
}

impl CutOffManager<'_> {
    pub fn finding(&self) -> Finding {
        let name = &self.member.name;
        let ends = self.links.iter().flat_map(|link| [link.from, link.to]);
        let others = words::list(ends.filter(|end| end.node != self.member.node).map(|end| &*end.name));
        let observers = words::list(self.links.iter().map(|link| &*link.from.name));
        FindingKind::ManagerCutOff.at(
            self.member.part(),
            format!("Manager {name} has no link that works in both directions to {others}. Seen by manager {observers}."),
            "Stop no other manager. Check the firewall and the MTU on the way to `manager.grpc`, in both directions.",
        )
    }
}

impl BrokenLink<'_> {
    fn touches(&self, member: &ObservedMember) -> bool {
        self.from.node == member.node || self.to.node == member.node
    }
}
