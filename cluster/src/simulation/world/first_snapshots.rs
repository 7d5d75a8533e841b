//! The runs in which something happens after a new group has acknowledged swaps, and before its first snapshot is written.

use std::ops::Range;
use std::time::Duration;

use placement::topology::TopologyChange;
use placement::{GroupId, Slot, Urgency};

use super::returns::BackupKind;
use super::{RECOVERY, World};
use crate::control::keeper;
use crate::planted::Planted;
use crate::simulation::host::Serving;
use crate::simulation::{assert_found_among, play};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interruption {
    /// All hosts lose power.
    PowerLoss,
    /// One host is down while the others purge the parent's log. It returns, and loses power again.
    Absence,
    /// The parent moves away from a host, which then loses power.
    Move,
    /// A backup is taken, and restored.
    Backup,
    BackupWithoutMajority,
    /// The first site is lost.
    Promotion,
}

const SEEDS: Range<u64> = 6_000..6_300;
/// Long enough for a snapshot and a purge of the parent, in milliseconds.
const SWAPS: u64 = 4_000;
const SWAP_EVERY: u64 = 50;
/// The interval at which an operator repeats a request.
const REPEAT: u64 = 300;

impl Interruption {
    const ALL: [Interruption; 6] = [
        Interruption::PowerLoss,
        Interruption::Absence,
        Interruption::Move,
        Interruption::Backup,
        Interruption::BackupWithoutMajority,
        Interruption::Promotion,
    ];

    pub fn of(seed: u64) -> Option<Interruption> {
        SEEDS.contains(&seed).then(|| Self::ALL[(seed - SEEDS.start) as usize % Self::ALL.len()])
    }

    pub fn founders(self) -> usize {
        if self == Interruption::Move { 5 } else { 3 }
    }

    fn seeds(self) -> impl Iterator<Item = u64> {
        SEEDS.filter(move |seed| Interruption::of(*seed) == Some(self))
    }
}

impl World {
    pub(super) fn play_interruption(&mut self, kind: Interruption) -> Result<String, String> {
        self.hosts.iter().for_each(|host| host.set_wall_error(0));
        self.until_all_serve()?;
        self.swap_for(SWAPS / 2)?;
        self.begin_faults();
        let (host, parent) = self.choose_parent(kind)?;
        match kind {
            Interruption::Absence | Interruption::Move => self.hosts[host].stall_first_snapshots(u64::MAX),
            _ => self.stall_first_snapshots(u64::MAX),
        }
        let mut child = self.split_at(host, parent)?;
        if self.random.one_in(2) {
            child = self.split_at(host, child)?;
        }
        self.swap_for(SWAPS)?;
        let is_unwritten = self
            .node_at(host)?
            .members
            .groups
            .get(child)
            .is_some_and(|child| child.snapshots().lacks_first());
        println!("{:6} {kind:?} at host {host}; group {child} lacks its snapshot: {is_unwritten}", self.now);

        self.interrupt(kind, host, parent)?;

        self.stall_first_snapshots(0);
        self.end_faults();
        self.until_all_serve()?;
        let acknowledged = self.check_data()?;
        if !self.node_at(host)?.topology.borrow().slots.groups().contains(&child) {
            return Err(format!("all swaps of group {child} are lost"));
        }
        self.step_until("no parent is pinned", |world| {
            let nodes = world.hosts.iter().filter_map(|host| host.serving(world.now));
            nodes.flat_map(|node| node.members.groups.all()).all(|group| !group.snapshots().is_pinned())
        })?;
        Ok(format!("{kind:?}, {} splits, {acknowledged} swaps acknowledged", self.history.splits()))
    }

    fn interrupt(&mut self, kind: Interruption, host: usize, parent: GroupId) -> Result<(), String> {
        match kind {
            Interruption::PowerLoss => {
                self.kill_all(self.now);
                self.until_all_serve()
            }
            Interruption::Absence => {
                self.hosts[host].kill(self.now + 2 * SWAPS);
                // With more entries of the child, its leader would send the host a snapshot of that group too.
                self.swap_only_in(parent, (host + 1) % kind.founders(), 3 * SWAPS)?;
                self.hosts[host].kill(self.now);
                Ok(())
            }
            Interruption::Move => {
                self.move_away(parent, host)?;
                self.swap_for(2 * REPEAT)?;
                self.hosts[host].kill(self.now);
                Ok(())
            }
            Interruption::Backup => self.back_up_and_restore(host, BackupKind::WithMajority),
            Interruption::BackupWithoutMajority => {
                self.back_up_and_restore(host, BackupKind::WithoutMajority)
            }
            Interruption::Promotion => {
                self.voting_hosts().into_iter().for_each(|voter| self.hosts[voter].kill(u64::MAX));
                self.promote(host)
            }
        }
    }

    /// Returns the host that the interruption concerns, and one of its groups.
    fn choose_parent(&mut self, kind: Interruption) -> Result<(usize, GroupId), String> {
        match kind {
            Interruption::Move => {
                self.step_until("a group is placed", |world| world.placed_group().is_some())?;
                self.placed_group().ok_or_else(|| "no group is placed".to_owned())
            }
            Interruption::Promotion => Ok((kind.founders(), GroupId(1))),
            _ => Ok((self.random.position(kind.founders()), GroupId(1))),
        }
    }

    /// Returns a voter, and a group of that voter which other voters lack.
    fn placed_group(&self) -> Option<(usize, GroupId)> {
        let voters = self.voting_hosts();
        voters.iter().find_map(|host| {
            let node = self.hosts[*host].serving(self.now).filter(Serving::has_all_groups)?;
            let topology = node.members.local.topology();
            let is_placed = |id: &GroupId| {
                topology.replicas_of(*id).is_some_and(|replicas| replicas.voters.len() < voters.len())
            };
            let group = node.replicas.iter().map(|replica| replica.group.id()).find(is_placed)?;
            Some((*host, group))
        })
    }

    /// Returns the new group once the split has ended.
    fn split_at(&mut self, host: usize, parent: GroupId) -> Result<GroupId, String> {
        let members = self.node_at(host)?.members;
        let first_new = members.local.topology().slots.next_group();
        for _ in 0..RECOVERY / REPEAT {
            let topology = members.local.topology();
            if let Some((child, _)) = topology.parents.range(first_new..).find(|(_, of)| **of == parent) {
                return Ok(*child);
            }
            let split = topology
                .slots
                .halve(parent, Slot::new(0).expect("a slot"))
                .ok_or("the group has one slot")?;
            let members = members.clone();
            self.hosts[host].enter(|| tokio::spawn(async move { members.begin_split(split).await }));
            self.swap_for(REPEAT)?;
        }
        Err(format!("group {parent} is not split"))
    }

    /// Returns when the topology of the host has the group at other hosts.
    fn move_away(&mut self, group: GroupId, host: usize) -> Result<(), String> {
        let members = self.node_at(host)?.members;
        let me = members.local.identity().id;
        for _ in 0..RECOVERY / REPEAT {
            let topology = members.local.topology();
            if !topology.holds(me, group) {
                return Ok(());
            }
            if !topology.is_moving(group) {
                let voters = topology.active().filter(|node| *node != me).take(topology.copies).collect();
                let change = TopologyChange::GroupPlaced { version: topology.version, group, voters };
                let requests = members.requests.clone();
                let commit =
                    async move { keeper::commit(&requests, change, Duration::from_millis(REPEAT)).await };
                self.hosts[host].enter(|| tokio::spawn(commit));
            }
            self.swap_for(REPEAT)?;
        }
        Err(format!("group {group} does not leave host {host}"))
    }

    fn swap_only_in(&mut self, group: GroupId, host: usize, time: u64) -> Result<(), String> {
        let replicas = self.node_at(host)?.replicas;
        let replica =
            replicas.iter().find(|replica| replica.group.id() == group).ok_or("the host lacks the group")?;
        let until = self.now + time;
        while self.now < until {
            self.hosts[host].enter(|| replica.swap(Urgency::Immediate));
            self.run_until(self.now + SWAP_EVERY, World::step)?;
        }
        Ok(())
    }

    fn back_up_and_restore(&mut self, host: usize, kind: BackupKind) -> Result<(), String> {
        // A consumer may lag behind two splits, and a backup has only what its host has applied.
        self.until_serving(vec![host])?;
        let taken_at = self.now;
        self.stall_first_snapshots(taken_at + SWAPS / 2);
        let backup = self.take_backup(host, kind)?;
        self.restore_at(host, &backup, taken_at)
    }

    fn stall_first_snapshots(&self, until: u64) {
        self.hosts.iter().for_each(|host| host.stall_first_snapshots(until));
    }

    fn node_at(&self, host: usize) -> Result<Serving, String> {
        self.hosts[host].serving(self.now).ok_or_else(|| format!("host {host} does not serve"))
    }
}

#[test]
fn a_new_group_loses_nothing_before_its_first_snapshot() {
    // The runs with moves are long, so only `.ci/full` plays them.
    for kind in Interruption::ALL.into_iter().filter(|kind| *kind != Interruption::Move) {
        // A host that lags may get the new group from its leader.
        let has_met_the_case = kind.seeds().take(3).any(|seed| {
            let (result, report) = play(seed, None);
            assert!(result.starts_with("ok"), "seed {seed}:\n{report}");
            report.contains("lacks its snapshot: true")
        });

        assert!(has_met_the_case, "{kind:?}");
    }
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_parent_that_loses_its_pinned_files_is_found() {
    assert_found_among(Planted::PinnedParentSnapshots, Interruption::PowerLoss.seeds(), "begins after");
    assert_found_among(Planted::PinnedParentInstalls, Interruption::Absence.seeds(), "begins after");
    assert_found_among(Planted::PinnedParentLeaves, Interruption::Move.seeds(), "begins after");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_child_that_starts_without_its_state_is_found() {
    assert_found_among(Planted::SplitNotReplayed, Interruption::Absence.seeds(), "begins after");
    assert_found_among(Planted::ChildStartsEmpty, Interruption::PowerLoss.seeds(), "does not serve");
}

#[test]
#[ignore = "long: .ci/full planted"]
fn a_restore_without_the_child_is_found() {
    assert_found_among(Planted::BackupSkipsChild, Interruption::BackupWithoutMajority.seeds(), "are lost");
    assert_found_among(Planted::RestoreSkipsChild, Interruption::Promotion.seeds(), "are lost");
}
