//! The presence agent of one group without I/O: requests, answers of billing and committed log entries are inputs;
//! responses, requests, proposals and log messages are outputs (RFC 3856, RFC 3903, RFC 6665).
//!
//! [`Agent`] describes how to use it. The crate `subscription-manager` provides sockets, clocks and the log.
//!
//! | module | job |
//! |---|---|
//! | `agent` | the core: transactions, the path of a request to the log and back, periodic work |
//! | [`driver`] | the loop around the agent, for the manager and for tests |
//! | `requests`, [`auth`] | SIP requests and answers of billing as values |
//! | [`shard`] | the replicated state |
//! | `gate` | what a reader may see; the only way to a composed document |
//! | `context` | what a feature gets of the agent |
//! | `notifier` | the subscriptions that this node owns, and their NOTIFYs |
//! | `subscriber` | the subscriptions of this node at PBXs and peers |
//! | `features`, [`jobs`] | state machines beside the core, and the scheduler of those that run at the leader |

mod agent;
pub mod api;
pub mod auth;
mod bound;
pub mod config;
mod context;
pub mod driver;
mod features;
mod gate;
pub mod jobs;
pub mod mutants;
mod notifier;
mod requests;
mod settings;
pub mod shard;
mod subscriber;

pub use agent::{
    Agent, Leading, LinkId, LogEntry, MetricEvent, Now, Output, Silence, Ticket, TraceStep, Traced,
};
pub use bound::Bound;
pub use config::Config;
pub use features::accounts::{RemoteAccounts, SharedAccounts};
pub use features::calls::feature_code;
pub use features::roster_copies::RosterMessage;
pub use gate::{OwnStatus, Tenant, Tenants};
pub use notifier::disposition::Disposition;
pub use notifier::lists::GroupMessage;
pub use requests::common::{sender, slot_of_request};
pub use requests::dialog_tags::DialogTags;
pub use requests::responses::unavailable;
