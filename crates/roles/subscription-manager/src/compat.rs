//! What runs only while an upgrade from 0.3.0 is unfinished.
//!
//! These modules import nothing of the manager but `wire`. To end the support of level 3, delete this folder and the code that names it.
//! The move to the catalogue is in the agent and stays, because old backups need it.

pub(crate) mod domain_copies;
pub(crate) mod group_settings;
pub mod wire;
