//! The faults that need real disks: slow syncs, and a power failure at all managers.

use sip::Message;

use super::{ClusterSituation, FOUNDING};
use crate::names::COPIES;
use crate::service::replica::Place;
use crate::world::World;

/// How long a planned power failure waits for a 2xx, in ms.
const ANSWER_WAIT: u64 = 2_000;

impl World {
    /// Lets each sync of a manager take up to half a second.
    pub fn slow_disk(&mut self, node: usize, until: u64) {
        let sync = self.rng.between(20, 500);
        self.trace(|| format!("node {node} syncs in up to {sync} ms"));
        let cluster = self.real_cluster();
        cluster.hosts[node].slow_disk(sync, FOUNDING + until);
        cluster.slow_disk_until = cluster.slow_disk_until.max(until);
    }

    /// Makes all disks slow, and lets the power fail directly after the next 2xx. An answer that has not waited for the sync loses its
    /// entry then.
    pub fn plan_power_failure(&mut self) {
        let from = self.any_time_of_faults();
        let until = self.faults.end.min(from + ANSWER_WAIT);
        self.at(from, move |world| {
            (0..COPIES).for_each(|node| world.slow_disk(node, until));
            world.real_cluster().power_failure = Some(until);
        });
        self.at(until, |world| {
            if world.real_cluster().power_failure.take().is_some() {
                world.fail_power();
            }
        });
    }

    /// Notes a response that an agent on the real cluster sends.
    pub fn note_response(&mut self, place: Place, response: &Message) {
        if self.cluster.is_none() || !matches!(response.status(), Some(200..300)) {
            return;
        }
        let applied = self.groups[place.group].log.applied(place.node);
        let log = self.groups[place.group].log.real();
        log.answered = log.answered.max(applied);
        let cluster = self.real_cluster();
        let Some(until) = cluster.power_failure.take() else { return };
        cluster.reached.insert(ClusterSituation::PowerFailedAfterAnswer);
        // In this time the response may reach its dispatcher.
        let time = self.now + self.rng.between(0, 10);
        self.at(time.min(until), World::fail_power);
    }

    fn fail_power(&mut self) {
        self.trace(|| "the power fails".into());
        self.kill_all();
        for node in 0..COPIES {
            let time = self.now + self.rng.between(100, 3_000);
            self.at(time.min(self.faults.end), move |world| world.start(node));
        }
    }
}
