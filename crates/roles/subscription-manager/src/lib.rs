//! A manager node: the I/O around the presence agents, one file per neighbour.
//!
//! This crate has no rules of presence. Each group has a driver, a task that owns the group's agent. All other
//! tasks send their inputs to the driver through one bounded queue. For a group at other managers a `relay` takes the place of the driver.

mod admin_link;
mod api_link;
mod auth_link;
mod backup_health;
mod billing_codec;
mod boards;
mod calendar_link;
mod clock_health;
mod codec;
pub mod config;
mod connector_api;
mod demux;
mod domain_copies;
mod driver;
mod followers;
mod job_link;
mod known_connectors;
mod known_pbxs;
mod login_api;
mod manager;
mod memory;
pub mod metrics;
mod pbx_api;
mod pbx_link;
mod peer_link;
mod people_api;
mod readers;
mod record_adoption;
mod record_gaps;
mod record_link;
mod record_reader;
mod record_writer;
mod refusals;
mod relay;
mod restore;
mod roster_link;
mod shortage;
mod sip_link;
mod spans;
mod splits;
mod stand_in;
mod supplier;
#[cfg(test)]
mod testing;
mod vitals;
mod work;

pub use config::{Auth, Config};
pub use manager::{BindError, Manager};
pub use peer_link::PeerServer;
pub use restore::GroupConverter;
pub use roster_link::roster_slot;
