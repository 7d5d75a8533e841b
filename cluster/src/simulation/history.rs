//! What the clients and the owners of a run saw, and the promises that it must keep.
//!
//! * All nodes apply the same entry at an index, in all their runs.
//! * No acknowledged command is lost, and no command that was reported as failed takes effect.
//! * The swaps are linearizable: the final order gives each swap its answer, and has no swap before one that was answered earlier.
//! * All nodes split a group at the same entry. The new group keeps the swaps from before, and its positions are higher.
//! * Once the new group has an entry, no node has a lease of the parent without having performed the split.
//! * No two nodes have the lease of the owner at the same time, and no two get true from `leads_with_lease`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use placement::{GroupId, Split};

use crate::{CommittedEntry, Submitted};

/// Clones share the history. Times are milliseconds of the world.
#[derive(Clone, Default)]
pub struct History(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// By their numbers.
    swaps: Vec<Swap>,
    /// The term and the commands of each applied entry, and the first host that has applied it.
    entries: BTreeMap<(GroupId, u64), (u64, Vec<Submitted>, usize)>,
    /// Until when each host would act.
    leases: BTreeMap<(GroupId, LeaseKind), BTreeMap<usize, u64>>,
    /// For each group that a split has made: its parent, the entry of the split, and the swaps until then.
    births: BTreeMap<GroupId, (GroupId, u64, Vec<u64>)>,
    removed_copies: usize,
    violation: Option<String>,
}

struct Swap {
    group: GroupId,
    invoked: u64,
    outcome: Outcome,
}

#[derive(Clone, Copy, PartialEq)]
enum Outcome {
    Unknown,
    Failed,
    Acknowledged { previous: Option<u64>, at: u64 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LeaseKind {
    Leader,
    Owner,
}

impl History {
    /// Returns the number of the new swap.
    pub fn invoke(&self, group: GroupId, now: u64) -> u64 {
        let swaps = &mut self.0.lock().swaps;
        swaps.push(Swap { group, invoked: now, outcome: Outcome::Unknown });
        swaps.len() as u64 - 1
    }

    pub fn fail(&self, number: u64) {
        self.0.lock().swaps[number as usize].outcome = Outcome::Failed;
    }

    pub fn acknowledge(&self, number: u64, previous: Option<u64>, at: u64) {
        let outcome = &mut self.0.lock().swaps[number as usize].outcome;
        if *outcome == Outcome::Unknown {
            *outcome = Outcome::Acknowledged { previous, at };
        }
    }

    pub fn is_acknowledged(&self, number: u64) -> bool {
        matches!(self.0.lock().swaps[number as usize].outcome, Outcome::Acknowledged { .. })
    }

    /// Returns whether clients invoked swaps of a group in the first and in the last second of this time.
    pub fn has_waited(&self, group: GroupId, time: Range<u64>) -> bool {
        let swaps = &self.0.lock().swaps;
        let is_invoked = |second: Range<u64>| {
            swaps.iter().any(|swap| swap.group == group && second.contains(&swap.invoked))
        };
        is_invoked(time.start..time.start + 1_000) && is_invoked(time.end - 1_000..time.end)
    }

    /// Allows the loss of the swaps that were acknowledged since this time.
    pub fn allow_loss_since(&self, since: u64) {
        for swap in &mut self.0.lock().swaps {
            if matches!(swap.outcome, Outcome::Acknowledged { at, .. } if at >= since) {
                swap.outcome = Outcome::Unknown;
            }
        }
    }

    /// Checks that no group has applied an entry above this index.
    pub fn check_unused(&self, index: u64) -> Result<(), String> {
        let used = self.0.lock().entries.keys().copied().find(|(_, used)| *used > index);
        used.map_or(Ok(()), |(group, used)| Err(format!("group {group} has used position {used}")))
    }

    pub fn apply(&self, group: GroupId, entry: &CommittedEntry, host: usize) {
        let State { entries, births, violation, .. } = &mut *self.0.lock();
        if births.get(&group).is_some_and(|(_, born_at, _)| entry.index <= *born_at) {
            violation
                .get_or_insert(format!("group {group} uses position {} of its parent again", entry.index));
        }
        let (term, commands, first) =
            entries.entry((group, entry.index)).or_insert_with(|| (entry.term, entry.commands.clone(), host));
        if (*term, &*commands) != (entry.term, &entry.commands) {
            violation.get_or_insert(format!(
                "entry {} of group {group} differs between the hosts {first} and {host}",
                entry.index
            ));
        }
    }

    pub fn split(&self, split: &Split, index: u64, swapped: &[u64], host: usize) {
        let State { births, leases, violation, .. } = &mut *self.0.lock();
        let birth = (split.parent, index, swapped.to_vec());
        if *births.entry(split.child).or_insert_with(|| birth.clone()) != birth {
            violation
                .get_or_insert(format!("the first state of group {} differs at host {host}", split.child));
        }
        for kind in [LeaseKind::Leader, LeaseKind::Owner] {
            leases.entry((split.child, kind)).or_default().remove(&host);
        }
    }

    pub fn children(&self, group: GroupId) -> Vec<GroupId> {
        self.0
            .lock()
            .births
            .iter()
            .filter(|(_, (parent, ..))| *parent == group)
            .map(|(child, _)| *child)
            .collect()
    }

    /// Records that a host has a lease of the parent, with the state from before this split.
    pub fn hold_lease_before(&self, child: GroupId, host: usize) {
        let State { entries, violation, .. } = &mut *self.0.lock();
        if entries.range((child, 0)..=(child, u64::MAX)).next().is_some() {
            violation
                .get_or_insert(format!("host {host} has a lease for an outdated state of group {child}"));
        }
    }

    pub fn splits(&self) -> usize {
        self.0.lock().births.len()
    }

    pub fn hold_lease(&self, group: GroupId, kind: LeaseKind, host: usize, until: u64) {
        self.0.lock().leases.entry((group, kind)).or_default().insert(host, until);
    }

    pub fn remove_copy(&self, group: GroupId, host: usize) {
        self.0.lock().removed_copies += 1;
        [LeaseKind::Leader, LeaseKind::Owner]
            .into_iter()
            .for_each(|kind| self.hold_lease(group, kind, host, 0));
    }

    pub fn removed_copies(&self) -> usize {
        self.0.lock().removed_copies
    }

    pub fn end_leases(&self, host: usize) {
        self.0.lock().leases.values_mut().for_each(|replicas| _ = replicas.remove(&host));
    }

    /// Checks what must hold at any time. All hosts must have run until `now`.
    pub fn check(&self, now: u64) -> Result<(), String> {
        let state = self.0.lock();
        for ((group, kind), replicas) in &state.leases {
            let mut hosts = replicas.iter().filter(|(_, until)| now < **until);
            if let (Some((one, _)), Some((other, _))) = (hosts.next(), hosts.next()) {
                return Err(format!(
                    "the hosts {one} and {other} both have the lease of the {kind:?} of group {group}"
                ));
            }
        }
        state.violation.clone().map_or(Ok(()), Err)
    }

    /// Checks the answers against the final order of a group's swaps. Returns the number of acknowledged swaps.
    pub fn check_order(&self, group: GroupId, order: &[u64]) -> Result<usize, String> {
        let (State { swaps, births, .. }, mut latest, mut acknowledged) = (&*self.0.lock(), 0, 0);
        if births.get(&group).is_some_and(|(.., inherited)| !order.starts_with(inherited)) {
            return Err(format!("swaps from before the split are lost in group {group}"));
        }
        for (place, number) in order.iter().enumerate() {
            let swap = &swaps[*number as usize];
            match swap.outcome {
                Outcome::Failed => return Err(format!("swap {number} took effect, although it had failed")),
                Outcome::Acknowledged { previous, .. } if previous != order[..place].last().copied() => {
                    return Err(format!(
                        "swap {number} returned {previous:?}, which the final order does not have before it"
                    ));
                }
                Outcome::Acknowledged { at, .. } if at < latest => {
                    return Err(format!(
                        "swap {number} was answered before an earlier swap of the final order was invoked"
                    ));
                }
                outcome => acknowledged += usize::from(outcome != Outcome::Unknown && swap.group == group),
            }
            latest = latest.max(swap.invoked);
        }
        let is_due =
            |swap: &&Swap| swap.group == group && matches!(swap.outcome, Outcome::Acknowledged { .. });
        match swaps.iter().filter(is_due).count() - acknowledged {
            0 => Ok(acknowledged),
            lost => Err(format!("{lost} acknowledged swaps of group {group} are lost")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(1);

    #[test]
    fn an_order_that_contradicts_an_answer_is_refused() {
        let history = History::default();
        let [first, second, unknown] = [0, 20, 40].map(|now| history.invoke(GROUP, now));
        history.acknowledge(first, None, 10);
        history.acknowledge(second, Some(first), 30);
        let late = History::default();
        let [early, later] = [0, 20].map(|now| late.invoke(GROUP, now));
        late.acknowledge(early, Some(later), 10);

        assert_eq!(history.check_order(GROUP, &[first, second, unknown]), Ok(2));
        assert!(history.check_order(GROUP, &[first]).unwrap_err().contains("lost"));
        assert!(history.check_order(GROUP, &[first, unknown, second]).unwrap_err().contains("returned"));
        assert!(late.check_order(GROUP, &[later, early]).unwrap_err().contains("was answered before"));
    }
}
