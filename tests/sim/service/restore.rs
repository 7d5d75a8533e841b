//! A backup of all groups, and a cluster that one manager founds from that backup. The product converts the state.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use presence_agent::shard::Founding;

use super::log::Chunks;
use super::topology::Change;
use crate::coverage::Seen;
use crate::invariants::GroupChecks;
use crate::names::{STARTED_AT, node_id};
use crate::rng::Rng;
use crate::world::World;

pub struct Backup {
    taken_at: u64,
    /// The committed state of each group, and what the invariants knew of that state.
    groups: Vec<(Vec<Bytes>, GroupChecks)>,
}

impl World {
    pub fn back_up(&mut self) -> Backup {
        let mut groups = Vec::new();
        for (number, group) in self.groups.iter().enumerate() {
            let chunks = group.committed.shard().snapshot().chunks().collect();
            groups.push((chunks, self.invariants.of_group(number).clone()));
        }
        Backup { taken_at: self.now, groups }
    }

    pub fn kill_all(&mut self) {
        for node in 0..self.managers.len() {
            self.kill(node);
        }
    }

    /// Replaces the cluster. The other managers join the founder with empty disks; the dispatchers and phones go on.
    pub fn restore_cluster(&mut self, founder: usize, backup: Backup) {
        self.trace(|| format!("node {founder} restores the backup of {}", backup.taken_at));
        self.seen.count(Seen::Restored);
        self.kill_all();
        for (number, (chunks, checks)) in backup.groups.into_iter().enumerate() {
            let group = &mut self.groups[number];
            let founding = Founding {
                founder: node_id(founder),
                index: group.log.committed() + 1,
                at: Duration::from_millis(STARTED_AT + self.now),
                since_backup: Duration::from_millis(self.now - backup.taken_at),
                restores: 0,
            };
            let carry_over = |chunk| founding.carry_over(chunk).expect("a shard has written the state");
            let chunks: Vec<_> = chunks.into_iter().map(carry_over).collect();
            group.committed.restore(chunks.clone(), founding.index, self.now);
            let chunks = Rc::new(Chunks::new(Box::new(move || chunks)));
            let log = group.log.model();
            *log = log.successor(founder, chunks, Rng::new(self.rng.next()));
            *self.invariants.of_group(number) = checks;
        }
        self.invariants.follow_restore(&self.groups);
        self.start(founder);
        self.join_founder(founder);
    }

    /// Starts the other managers when the founder is ready, as the manual says.
    fn join_founder(&mut self, founder: usize) {
        let is_ready = self.managers[founder].replicas.values().all(|replica| replica.agent.is_serving());
        if !is_ready || !self.network.runs(founder) {
            return self.after(100, move |world| world.join_founder(founder));
        }
        for node in (0..self.managers.len()).filter(|node| *node != founder) {
            self.topology.changes.push_back(Change::Join(node));
            self.start(node);
        }
    }
}
