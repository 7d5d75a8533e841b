//! Which nodes run, and the connections between them. All groups share them.

use crate::names::NODES;
use crate::rng::Rng;

#[derive(Debug, Default)]
pub struct Network {
    pub running: [Running; NODES],
    /// By sending and receiving node.
    pub is_cut: [[bool; NODES]; NODES],
    /// Lost heartbeats, in percent.
    pub heartbeat_loss: u64,
    /// When the last message arrives, by sending and receiving node.
    last: [[u64; NODES]; NODES],
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Running {
    Yes,
    Paused,
    #[default]
    Dead,
}

impl Network {
    pub fn runs(&self, node: usize) -> bool {
        self.running[node] == Running::Yes
    }

    pub fn log_is_open(&self, one: usize, other: usize) -> bool {
        !self.is_cut[one][other]
    }

    /// Returns when a message of a log arrives; `None` if the connection is cut.
    pub fn log_message(&mut self, from: usize, to: usize, now: u64, rng: &mut Rng) -> Option<u64> {
        let last = &mut self.last[from][to];
        *last = (*last).max(now + rng.between(0, 4));
        (!self.is_cut[from][to]).then_some(*last)
    }
}
