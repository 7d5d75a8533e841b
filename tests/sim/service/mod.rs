//! The service: the product's pure crates, each in a model of its shell, a model of billing, and `cluster` or its model.

pub mod adapter;
pub mod api;
pub mod billing;
pub mod dispatcher;
pub mod group;
pub mod group_log;
pub mod log;
pub mod manager;
pub mod operations;
pub mod probes;
pub mod readiness;
pub mod real_cluster;
pub mod replica;
mod restore;
pub mod router;
pub mod splits;
pub mod status;
pub mod topology;
mod virtual_address;
