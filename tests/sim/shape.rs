//! What a seed chooses before its run begins: the workload and the cluster.

use presence_agent::shard::Level;

use crate::names::{COPIES, MAX_NODES};
use crate::rng::Rng;

#[derive(Clone, Copy, Debug)]
pub struct Shape {
    pub workload: Workload,
    /// The groups at the start.
    pub groups: usize,
    /// The level at the start, as the topology records it. A cluster below the highest level is upgraded during the run.
    pub level: u32,
    /// The logs begin with rules of the domain that a cluster at level 3 has stored, and that move to the catalogue during the run.
    pub has_old_rules: bool,
    /// The managers hold different groups, and replicas move between them.
    pub is_placed: bool,
    pub splits_groups: bool,
    /// Managers join, are drained and leave.
    pub changes_members: bool,
    pub has_faults: bool,
    pub stress: Option<Stress>,
    /// The workload may add a fault that outlasts a time-out, which the drawn faults rarely do.
    pub has_long_fault: bool,
    pub returns: Option<Return>,
    /// A balancer chooses the dispatcher of each phone on UDP.
    pub has_balancer: bool,
    /// The dispatchers observe the bindings of the site, and find those whose flows are dead.
    pub has_phone_models: bool,
    /// An account has several phones, and a quota of one subscription.
    pub exceeds_quota: bool,
}

/// How a part returns after its failure; see [`crate::returns`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Return {
    OnOlderDisk,
    WithWrongClock,
    /// The same, without a second failure. Among three managers that failure leaves no majority that can name the clock.
    OnlyWithWrongClock,
    /// A dispatcher.
    WithoutAddress,
    /// All managers.
    FromBackup,
}

/// What the users of [`Workload::Features`] do all the time, so that it meets faults which last only a moment.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Stress {
    /// The rules of the domain change, while a replica of the catalogue lags.
    Catalogue,
    /// Statuses change, while links from the API server are slow and the managers lose each other.
    Statuses,
    /// Messages go to phones that are absent now and then.
    Messages,
}

/// Each workload is a module of [`crate::workloads`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Workload {
    Presence,
    Features,
    Lamps,
    Directory,
    Vouching,
    /// No seed draws it; see [`crate::flow_faults`].
    Site,
    /// No seed draws it; see [`crate::world::Options::has_control_link`].
    ControlLink,
}

impl Workload {
    /// The workloads that seeds draw.
    pub const ALL: [Workload; 5] =
        [Workload::Presence, Workload::Features, Workload::Lamps, Workload::Directory, Workload::Vouching];
}

impl Shape {
    pub fn of(seed: u64) -> Shape {
        // Not the numbers that the run draws.
        let mut rng = Rng::new(!seed);
        // A workload with long runs gets fewer seeds.
        let workload = match rng.between(0, 99) {
            0..65 => Workload::Presence,
            65..70 => Workload::Vouching,
            70..80 => Workload::Directory,
            80..95 => Workload::Features,
            _ => Workload::Lamps,
        };
        let is_placed = rng.percent(20);
        let is_upgraded = rng.between(0, 9) < 5 && workload != Workload::Vouching;
        let shape = Shape {
            workload,
            groups: if is_placed || rng.percent(35) { 3 } else { 1 },
            level: if is_upgraded { Level::LOWEST } else { Level::HIGHEST }.recorded(),
            has_old_rules: is_upgraded && workload == Workload::Features,
            is_placed,
            splits_groups: rng.percent(25),
            changes_members: rng.percent(33),
            has_faults: workload == Workload::Presence || rng.percent(85),
            stress: match rng.between(0, 99) {
                _ if workload != Workload::Features => None,
                0..15 => Some(Stress::Catalogue),
                15..25 => Some(Stress::Statuses),
                25..35 => Some(Stress::Messages),
                _ => None,
            },
            has_long_fault: rng.percent(15),
            returns: None,
            has_balancer: false,
            has_phone_models: false,
            exceeds_quota: false,
        };
        let shape = if shape.has_faults { shape.with_return(&mut rng) } else { shape };
        Shape { exceeds_quota: workload == Workload::Presence && rng.percent(2), ..shape }
    }

    /// Returns the seeds that choose a wanted shape, in ascending order.
    pub fn seeds(is_wanted: impl Fn(Shape) -> bool) -> impl Iterator<Item = u64> {
        (0..).filter(move |seed| is_wanted(Shape::of(*seed)))
    }

    /// Returns the shape for a fault that a test chooses: three managers with scripted phones, and no change of the topology.
    pub fn plain(self) -> Shape {
        Shape {
            workload: Workload::Presence,
            groups: self.groups,
            level: Level::HIGHEST.recorded(),
            has_old_rules: false,
            is_placed: false,
            splits_groups: false,
            changes_members: false,
            has_faults: true,
            stress: None,
            has_long_fault: false,
            returns: None,
            has_balancer: false,
            has_phone_models: false,
            exceeds_quota: false,
        }
    }

    /// Returns the shape with the three founders throughout, and with the logs that they found. The simulation of `cluster` has the
    /// changes of members, moves of replicas, older disks and restores.
    pub fn for_real_cluster(self) -> Shape {
        Shape {
            level: if self.has_old_rules { Level::HIGHEST.recorded() } else { self.level },
            has_old_rules: false,
            is_placed: false,
            changes_members: false,
            returns: self.returns.filter(|kind| !matches!(kind, Return::OnOlderDisk | Return::FromBackup)),
            ..self
        }
    }

    /// Returns the number of managers at the start.
    pub fn founders(self) -> usize {
        match (self.is_placed, self.changes_members) {
            (false, _) => COPIES,
            (true, true) => COPIES + 1,
            (true, false) => MAX_NODES,
        }
    }

    /// Returns the number of founders and of managers that may join.
    pub fn nodes(self) -> usize {
        if self.changes_members { MAX_NODES } else { self.founders() }
    }

    fn with_return(self, rng: &mut Rng) -> Shape {
        // Only the scripted phones connect and subscribe again by themselves.
        let is_scripted = self.workload == Workload::Presence;
        match rng.between(0, 99) {
            // The members could shrink to two, of which the older disk is no minority.
            0..8 => Shape { returns: Some(Return::OnOlderDisk), changes_members: false, ..self },
            8..14 => Shape { returns: Some(Return::WithWrongClock), ..self },
            14..22 if is_scripted => Shape { returns: Some(Return::WithoutAddress), ..self },
            // The model of a backup has no topology.
            22..27 if is_scripted => Shape {
                returns: Some(Return::FromBackup),
                level: Level::HIGHEST.recorded(),
                is_placed: false,
                splits_groups: false,
                changes_members: false,
                ..self
            },
            27..31 if is_scripted => Shape { returns: Some(Return::OnlyWithWrongClock), ..self },
            _ => self,
        }
    }
}
