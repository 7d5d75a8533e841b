//! The neighbours of the office: PBXs, connectors and calendars.

mod calendars;
mod connectors;
pub mod integrations;
pub mod jobs;
pub mod pbx_client;
pub mod pbxs;
pub mod requests;
mod teams;
