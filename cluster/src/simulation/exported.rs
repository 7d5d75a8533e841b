//! The simulation without its runs: the hosts, network and disks on which `tests/sim` runs the real agents.
//!
//! This file is the module `simulation` in the twin of this crate (`tests/sim/twins/cluster`), on which no server depends.

pub mod history;
pub mod host;
pub mod network;
pub mod process;
pub mod replica;

pub use self::host::Machine;
pub use crate::planted::Planted;
pub use crate::random::SeededRandom;
