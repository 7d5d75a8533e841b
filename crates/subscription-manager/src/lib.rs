//! A manager node: the I/O around the presence agents, one file per neighbour.
//!
//! This crate has no rules of presence. Each group has a driver, a task that owns the group's agent. All other
//! tasks send their inputs to the driver through one bounded queue. The crate `router` connects the groups, here and at other managers.
//!
//! A module imports only those before it: `wire`, `routing`, `history`, `links`, `groups`, `health`, `services`, `member`, `manager`.
//! Start with `manager`. Pages, imports, log-ins, PBXs and connectors are not here: the binary adds them through [`office::Office`].

pub mod config;
mod groups;
mod health;
mod history;
mod links;
mod manager;
mod member;
pub mod metrics;
pub mod office;
mod refusals;
mod reload;
mod routing;
mod services;
#[cfg(test)]
mod testing;
mod wire;

pub use config::{Auth, ManagerConfig, PeerServer};
pub use groups::catalogue_link::catalogue_slot;
pub use groups::inventory::BackupInventory;
pub use groups::restore::GroupConverter;
pub use manager::{Manager, ManagerStartError};
pub use reload::{ManagerCustomers, ManagerLimits, ManagerReloader};

/// Passes a request to the agent of a group. Evaluates to the content of the expected reply; any other reply is returned as an error.
#[macro_export]
macro_rules! call {
    ($link:expr, $group:expr, $request:expr, $reply:ident($($field:ident),+)) => {
        match $link.call($group, $request).await? {
            presence_agent::api::ApiReply::$reply($($field),+) => ($($field),+),
            other => return Err($crate::office::failure(other)),
        }
    };
}
