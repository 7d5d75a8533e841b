//! The presence agent of one group without I/O: requests, answers of billing and committed log entries are inputs;
//! responses, requests, proposals and log messages are outputs (RFC 3856, RFC 3903, RFC 6665).
//!
//! [`Agent`] describes how to use it. Its code is grouped by task: `requests` parses requests and writes responses,
//! `auth` decides who may do what, [`shard`] is the replicated state, and `notifier` sends the NOTIFYs. The crate
//! `subscription-manager` provides sockets, clocks and the log.

mod agent;
pub mod api;
pub mod auth;
mod bound;
pub mod config;
pub mod mutants;
mod notifier;
mod requests;
pub mod shard;

pub use agent::{
    Agent, Leading, LinkId, LogEntry, MetricEvent, Now, Output, Silence, Ticket, TraceStep, Traced,
};
pub use auth::{Tenant, Tenants};
pub use bound::Bound;
pub use config::Config;
pub use notifier::disposition::Disposition;
pub use notifier::lists::{Look, LookRequest};
pub use requests::common::sender;
pub use requests::dialog_tags::DialogTags;
pub use requests::feature_code;
