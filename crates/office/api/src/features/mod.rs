//! The operations that the doors offer, by feature. Each passes the gate, and then calls the managers.

pub mod audit;
mod blocks;
pub mod cluster;
pub mod conditions;
pub mod connectors;
pub mod credentials;
pub mod documents;
pub mod history;
pub mod imports;
pub mod invitations;
mod issuers;
pub mod pbxs;
pub mod people;
pub mod statuses;
pub mod streams;
pub mod support;
pub mod tenants;
