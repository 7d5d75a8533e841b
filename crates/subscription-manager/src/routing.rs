//! The way to a group, and back: the shell of the router, the inputs of drivers, and the marks of changed presentities.

pub(crate) mod boards;
pub(crate) mod demux;
pub(crate) mod input;
