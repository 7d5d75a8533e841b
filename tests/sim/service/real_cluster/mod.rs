//! The real `cluster` below the managers, in place of the model of the log: openraft and gRPC on the hosts of `cluster/src/simulation`.
//!
//! The hosts run between the events of the world, so an agent reads the clocks of its node at the exact time of its event. The links and
//! wall clocks of the hosts follow those of the world, so the same faults apply.
//!
//! | between agent and cluster | code |
//! |---|---|
//! | the clocks with the lease, the tickets of entries, and the leader's view of the members | the manager's `groups/driver/log.rs` |
//! | the outputs of an agent, and its refused proposals | the agent's own `Agent::drive` |
//! | which event calls which method of the agent | [`events`], a model of the manager's `Driver::take_event` |
//! | timers, dispatchers, billing, the router's streams, and the topology that the router reads | the models of [`crate::service`] |

#[path = "../../../../crates/subscription-manager/src/groups/driver/log.rs"]
#[expect(dead_code, reason = "the timers of the simulation need no `Clock::at`")]
mod driver;
mod events;
mod faults;
mod log;

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::simulation::host::{self, Host};
use cluster::simulation::network::Network;
use cluster::{Declared, DeclaredMember};
use placement::Split;

pub use self::log::{RealLog, RealReplica};
use super::replica::Place;
use crate::invariants::Rule;
use crate::names::{COPIES, MANAGERS, STARTED_AT, group_number, node_id};
use crate::network::{self, Running};
use crate::rng::Rng;
use crate::shape::Shape;
use crate::world::World;

pub struct RealCluster {
    hosts: Vec<Host>,
    network: Network,
    rng: Rng,
    /// The power fails soon after the next 2xx of a manager, until this time at the latest.
    power_failure: Option<u64>,
    /// Until then a disk is slow.
    pub slow_disk_until: u64,
    pub reached: BTreeSet<ClusterSituation>,
}

/// What only the runs on the real cluster reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClusterSituation {
    /// The power of all managers failed directly after a 2xx.
    PowerFailedAfterAnswer,
    /// A manager was killed during a sync of its log.
    UnsyncedWriteLost,
    /// A leader took over from a manager that ran.
    RunningOwnerReplaced,
}

/// The hosts begin this long before the run, in ms, so that the cluster is founded when the phones begin.
const FOUNDING: u64 = 3_000;
/// The longest time for which a host runs without the others, in ms.
const STEP: u64 = 5;

impl ClusterSituation {
    pub const ALL: [ClusterSituation; 3] = [
        ClusterSituation::PowerFailedAfterAnswer,
        ClusterSituation::UnsyncedWriteLost,
        ClusterSituation::RunningOwnerReplaced,
    ];
}

impl RealCluster {
    /// Founds a cluster. Its process must have called `cluster::simulation::process::begin_run`.
    pub fn found(shape: Shape, mut rng: Rng) -> RealCluster {
        let member = |node: usize| DeclaredMember {
            name: MANAGERS[node].into(),
            grpc: Network::address(node),
            site: String::new(),
        };
        let declared = Declared { members: (0..COPIES).map(member).collect(), groups: shape.groups as u32 };
        let network = Network::new(rng.next());
        let mut hosts = Vec::new();
        let give_up = Duration::from_millis(rng.between(1_500, 12_000));
        for (node, name) in MANAGERS.into_iter().enumerate().take(COPIES) {
            let mut config = host::config(node, name.into(), declared.clone());
            // With the defaults a run would have no transfer of a leader, no snapshot and no lost command.
            config.timings.settle = Duration::from_millis(rng.between(1_000, 10_000));
            config.limits.snapshot_every = rng.between(10, 50);
            config.limits.log_kept = rng.between(2, 20);
            config.limits.give_up = give_up;
            let host = Host::without_consumer(node, node_id(node), config, &network, rng.next());
            host.set_wall(FOUNDING, STARTED_AT);
            hosts.push(host);
        }
        let mut cluster = RealCluster {
            hosts,
            network,
            rng,
            power_failure: None,
            slow_disk_until: 0,
            reached: BTreeSet::new(),
        };
        for now in (0..FOUNDING).step_by(STEP as usize) {
            cluster.step(now, STEP).expect("no node ends during the founding");
        }
        cluster
    }

    /// Lets a host start its node, or go on after a pause.
    pub fn wake(&mut self, node: usize) {
        self.hosts[node].wakes_at = 0;
    }

    pub fn pause(&mut self, node: usize) {
        self.hosts[node].wakes_at = u64::MAX;
    }

    /// Ends a pause, and brings the clock of the node up to date. Otherwise its agents would find the lease from before the pause.
    pub fn resume(&mut self, node: usize, now: u64) {
        self.wake(node);
        let ended = self.hosts[node].step(FOUNDING + now, 0);
        assert_eq!(ended, None, "node {node} has ended");
    }

    /// Ends the process of a node, with the writes that it has not synced.
    pub fn kill(&mut self, node: usize, now: u64) {
        if self.hosts[node].is_syncing(FOUNDING + now) {
            self.reached.insert(ClusterSituation::UnsyncedWriteLost);
        }
        self.hosts[node].kill(u64::MAX);
    }

    /// Runs all hosts for `length` ms from their time `from`. Fails if a node ends by itself.
    fn step(&mut self, from: u64, length: u64) -> Result<(), String> {
        self.network.advance(from);
        for (node, host) in self.hosts.iter_mut().enumerate() {
            if let Some(reason) = host.step(from, length) {
                return Err(format!("node {node} has ended: {reason}"));
            }
        }
        Ok(())
    }
}

impl World {
    /// Runs the real cluster towards the time of the next event. The events that its outputs cause may come before that event.
    pub fn step_cluster(&mut self, next_event: u64) {
        self.copy_links_and_clocks();
        let from = self.now;
        self.now = next_event.min(from + STEP);
        let length = self.now - from;
        if let Err(detail) = self.real_cluster().step(FOUNDING + from, length) {
            return self.violated(Rule::Recovery, detail);
        }
        for node in 0..COPIES {
            if self.network.running[node] == Running::Paused {
                continue;
            }
            self.take_opened_groups(node);
            for group in 0..self.groups.len() {
                self.receive_events(Place { node, group });
            }
        }
    }

    /// Asks any running node for a split, now and then. The node refuses a split that has begun already.
    pub fn request_split(&mut self, split: Split) {
        let node = self.any_member();
        if !self.network.runs(node) || !self.rng.percent(20) {
            return;
        }
        let now = self.now;
        let host = &mut self.real_cluster().hosts[node];
        let members = host.serving(FOUNDING + now).expect("the node of a running manager takes part").members;
        host.enter(|| tokio::spawn(async move { members.begin_split(split).await }));
    }

    fn real_cluster(&mut self) -> &mut RealCluster {
        self.cluster.as_mut().expect("the run has the real cluster")
    }

    /// Starts a manager when its node has opened its groups, as the product does. A later group comes from a split.
    fn take_opened_groups(&mut self, node: usize) {
        let now = self.now;
        let host = &self.real_cluster().hosts[node];
        let opened = host.take_groups();
        if opened.is_empty() {
            return;
        }
        let machine = host.machine().clone();
        let topology = host.serving(FOUNDING + now).expect("a node with groups takes part").topology;
        let is_start = self.network.running[node] == Running::Dead;
        let uptime = Duration::from_millis(if is_start { 0 } else { now - self.managers[node].started_at });
        for (group, events) in opened {
            let place = Place { node, group: group_number(group.id()) };
            self.trace(|| format!("{place:?} has its log"));
            let replica = RealReplica::new(machine.clone(), group, events, topology.clone(), uptime);
            self.groups[place.group].log.real().open(node, replica);
        }
        if is_start { self.start_manager(node) } else { self.follow_routes(node) }
    }

    fn copy_links_and_clocks(&mut self) {
        let Some(cluster) = &mut self.cluster else { return };
        for from in 0..COPIES {
            let manager = &self.managers[from];
            let wall = manager.wall(self.now).saturating_add_signed(manager.clock_error);
            cluster.hosts[from].set_wall(FOUNDING + self.now, wall);
            for to in (0..COPIES).filter(|to| *to != from) {
                let sender = network::Host::Manager(from);
                let receiver = network::Host::Manager(to);
                let cut_until = if self.network.is_cut(sender, receiver) { u64::MAX } else { 0 };
                cluster.network.cut((from, to), cut_until);
                let mut delay = self.network.delay(sender, receiver, self.now);
                if cluster.rng.percent(self.network.noise.late_messages) {
                    delay += cluster.rng.between(20, 300);
                }
                cluster.network.slow((from, to), delay, u64::MAX);
            }
        }
    }
}
