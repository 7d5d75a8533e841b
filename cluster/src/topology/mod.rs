//! The topology of the cluster's members as bytes: in messages, and in a file beside the log.

pub mod copy;
pub mod wire;
