//! What every shell needs from its process: threads, supervised tasks, memory, the time, and the list of its metrics.

pub mod allocator;
mod metric_list;
mod supervisor;
mod threads;
mod wall_clock;

#[doc(hidden)]
pub use metrics;

pub use self::supervisor::{Phase, Supervisor};
pub use self::threads::{
    end_turn, in_pool, is_in_pool, long_step, lower_priority, movable, run, spawn, spawn_blocking,
    spawn_in_pool, started, tick,
};
pub use self::wall_clock::unix_millis;
