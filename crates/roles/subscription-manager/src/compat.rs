//! What runs only while an upgrade from 0.3.0 is unfinished.

pub(crate) mod domain_copies;
pub(crate) mod known_connectors;
pub(crate) mod known_pbxs;
pub mod wire;
