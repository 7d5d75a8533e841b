//! The time of the cluster, which no single wall clock decides.
//!
//! | file | job |
//! |---|---|
//! | `wall_clocks` | what the wall clocks of a majority of the managers show |
//! | `stamp` | log time and calendar time, and the rules by which they follow that majority |
//! | `alarm` | when the loops of a node wake |
//! | `log_clock` | the stamp of one group at this node, between the messages of its leaders |
//!
//! `membership::clock_comparison` asks the other managers for their clocks.

pub mod alarm;
mod log_clock;
mod stamp;
mod wall_clocks;

use std::time::Duration;

pub use log_clock::SharedClock;
pub use stamp::Stamp;
pub use wall_clocks::SharedWallClocks;

/// The level from which the consumers of the logs read calendar time. Below it they read dates from log time.
pub const TWO_CLOCKS_LEVEL: u32 = 4;
/// Clocks that differ by no more milliseconds count as equal, because a reading takes time to arrive.
const PRECISION: u64 = 1_000;
/// A clock that differs from the majority by more milliseconds is wrong.
pub const TOLERANCE: u64 = 5_000;
pub const MINUTE: u64 = 60_000;
const DAY: u64 = 24 * 60 * MINUTE;

pub fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
