//! Work in the background that calls the groups as a service does.

pub mod barred_watchers;
pub mod demo;
pub mod list_check;
mod list_cost;
pub mod logins;
pub mod pbx_kinds;
pub mod pbx_people;
mod recent_reports;
pub mod supplier;
pub mod tenants;
