//! A node on an older copy of its disk, a log that is restored from a backup, and a log that an older release has written.
//!
//! The model keeps the id of such a node. It has only the contract: the node neither votes nor leads until it has the leader's log again.
//! The simulation of `cluster` covers how the cluster finds that node, and lets it join again.

use std::rc::Rc;

use super::{Chunks, Disk, Entry, Log, Role, Snapshot};
use crate::rng::Rng;

impl Log {
    pub fn copy_disk(&self, node: usize) -> Disk {
        self.disks[node].clone()
    }

    /// Replaces the disk of a stopped node.
    pub fn revert_disk(&mut self, node: usize, mut older: Disk) {
        older.term = self.disks[node].term;
        self.disks[node] = older;
        self.reverted = Some(node);
        self.replicas.iter_mut().for_each(|replica| replica.matched[node] = 0);
    }

    /// Returns the log of a restored cluster, whose only voter is the founder. Its state is at the index after the last committed entry.
    pub fn successor(&self, founder: usize, chunks: Rc<Chunks>, rng: Rng) -> Log {
        let index = self.committed() + 1;
        let stamp = self.committed.last().map_or(0, |entry| entry.stamp);
        let mut log = Log::new(self.disks.len(), &[founder].into(), self.settings, rng);
        for node in self.members().filter(|node| *node != founder) {
            log.roles[node] = Role::Learner;
        }
        log.seen.add(&self.seen);
        log.committed.clone_from(&self.committed);
        log.committed.push(Rc::new(Entry {
            term: 0,
            index,
            stamp,
            calendar: Default::default(),
            commands: Vec::new(),
        }));
        log.disks[founder] = Disk::after(Snapshot { index, term: 0, stamp, chunks });
        log
    }

    /// Gives all members of an empty log its first entry, as a snapshot with the state after that entry.
    pub fn begin_with(&mut self, entry: Entry, chunks: Chunks) {
        let snapshot =
            Snapshot { index: entry.index, term: entry.term, stamp: entry.stamp, chunks: Rc::new(chunks) };
        self.committed.push(Rc::new(entry));
        for node in Vec::from_iter(self.members()) {
            self.disks[node] = Disk::after(snapshot.clone());
        }
    }

    /// Lets the node on an older disk vote again if it has the whole log of a leader with a majority.
    pub(super) fn readmit(&mut self, leader: usize) {
        let log_end = |node: usize| (self.disks[node].last_term(), self.disks[node].last());
        if self.reverted.is_some_and(|node| log_end(node) == log_end(leader)) {
            self.reverted = None;
        }
    }
}
