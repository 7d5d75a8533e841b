//! What runs only while an upgrade from 0.3.0 is unfinished.

pub(crate) mod domain_copies;
pub(crate) mod group_settings;
pub mod wire;
