//! Replicas that have applied the same log hold the same state, which is that of the committed history.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use presence_agent::shard::{Shard, ShardSnapshot};

use super::{Check, Rule};

#[derive(Clone, Default)]
pub struct Replicas {
    pictures: BTreeMap<u64, u64>,
}

/// Entries between two comparisons.
const EVERY: u64 = 16;

impl Replicas {
    pub fn reference(&mut self, index: u64, shard: &Shard) {
        if index.is_multiple_of(EVERY) {
            self.pictures.insert(index, hash(shard.snapshot()));
        }
    }

    pub fn applied(&self, node: usize, index: u64, snapshot: impl FnOnce() -> u64) -> Check {
        match self.pictures.get(&index) {
            Some(reference) if *reference != snapshot() => {
                Rule::ReplicasAgree.broken("replicas differ", format!("node {node} at {index}"))
            }
            _ => Ok(()),
        }
    }
}

pub fn hash(snapshot: ShardSnapshot) -> u64 {
    let mut hasher = DefaultHasher::new();
    snapshot.chunks().for_each(|chunk| chunk.hash(&mut hasher));
    hasher.finish()
}
