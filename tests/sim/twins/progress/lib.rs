//! The pure modules of `cluster` that decide which member makes progress, and when its lease has ended.

// These modules need only the `Instant` of tokio, and never read its clock.
extern crate self as tokio;

pub mod time {
    pub use std::time::Instant;
}

#[path = "../../../../cluster/src/leadership"]
pub mod leadership {
    pub mod progress;
    pub mod raft_role;
    pub mod speeds;
    pub mod timings;
}

#[path = "../../../../cluster/src/planted.rs"]
pub mod planted;
