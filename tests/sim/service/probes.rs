//! The probes between managers, from which the product's rule of progress takes the speeds of disks and links.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use progress::leadership::speeds::{self, SpeedTable};

use crate::names::{node_id, node_number};
use crate::network::{Host, Network};
use crate::world::World;

/// In ms.
const PROBE_EVERY: u64 = 100 * speeds::PROBE_EVERY as u64;
const PROBE_TIMEOUT: u64 = 1_000;
const USUAL_SYNC: u64 = 2;
const USUAL_ROUND_TRIP: u64 = 4;

/// Returns a time of the run in the type of `cluster`. Only differences of such times have an effect.
pub fn instant(time: u64) -> Instant {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    *START + Duration::from_millis(time)
}

impl World {
    /// Sends the probes that are due, and plans the next ones.
    pub fn probe(&mut self) {
        self.after(PROBE_EVERY, World::probe);
        for node in 0..self.managers.len() {
            if !self.network.runs(node) {
                continue;
            }
            let others = (0..self.managers.len()).filter(|other| *other != node).map(node_id).collect();
            for other in self.network.speeds[node].due_probes(&others, instant(self.now)) {
                self.send_probe(node, node_number(other));
            }
        }
    }

    fn send_probe(&mut self, node: usize, other: usize) {
        let network = &self.network;
        if !network.reaches(node, other)
            || network.max_size(Host::Manager(node), Host::Manager(other)).is_some()
        {
            return self.at_manager(node, PROBE_TIMEOUT, move |world| {
                world.network.speeds[node].probe_failed(node_id(other))
            });
        }
        let report = network.speeds[other].own(network.sync_time(other), instant(self.now));
        self.at_manager(node, USUAL_ROUND_TRIP + network.added_round_trip(node, other), move |world| {
            world.network.speeds[node].probe_answered(node_id(other), Some(report), instant(world.now))
        });
    }
}

impl Network {
    pub fn speed_table(&self, node: usize, now: u64) -> SpeedTable {
        self.speeds[node].table(node_id(node), self.sync_time(node), instant(now))
    }

    fn sync_time(&self, node: usize) -> Duration {
        Duration::from_millis(USUAL_SYNC + self.slow_syncs[node])
    }
}
