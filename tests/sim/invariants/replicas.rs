//! Replicas that have applied the same log hold the same state, which is that of the committed history.

use std::collections::BTreeMap;

use bytes::Bytes;
use presence_agent::shard::{Shard, ShardSnapshot};

use super::{Check, Rule};

#[derive(Clone, Default)]
pub struct Replicas {
    /// The chunks of the committed state, by log index.
    snapshots: BTreeMap<u64, Vec<Bytes>>,
}

/// Entries between two comparisons.
const EVERY: u64 = 16;

impl Replicas {
    pub fn reference(&mut self, index: u64, shard: &Shard) {
        if index.is_multiple_of(EVERY) {
            self.snapshots.insert(index, shard.snapshot().chunks().collect());
        }
    }

    pub fn applied(&self, node: usize, index: u64, snapshot: impl FnOnce() -> ShardSnapshot) -> Check {
        match self.snapshots.get(&index) {
            Some(reference) if *reference != snapshot().chunks().collect::<Vec<_>>() => {
                Rule::ReplicasAgree.broken("replicas differ", format!("node {node} at {index}"))
            }
            _ => Ok(()),
        }
    }
}
