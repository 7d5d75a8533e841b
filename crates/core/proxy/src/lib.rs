//! The SIP proxy between phones, managers and the upstream, without I/O: [`Proxy`] receives messages and the time, and sends
//! through a [`Network`].
//!
//! Begin with `proxy.rs`, which has the path of each message. It joins two halves:
//!
//! * `presence_side` carries requests between phones and managers. [`forward`] and [`deliver`] edit the messages, [`managers`] ranks the
//!   managers, [`pending_requests`] retries a request at the next one, and [`throttle`] limits the requests of each source.
//!   [`readiness`] says whether load balancers should use this dispatcher.
//! * `pbx_side` has all that concerns calls and PBXs. [`upstream`] edits the messages to and from a PBX, [`observer`] reports calls, and
//!   `incoming` applies the rules of called users. `registrations` and `locator` find the phone of a Contact, and [`hop`] reaches it at
//!   another dispatcher. `direct` has the routes of calls without an upstream.

pub mod branch;
pub mod contact;
pub mod deliver;
mod direct;
pub mod failures;
pub mod forward;
pub mod hop;
mod incoming;
pub mod keep_alive;
pub mod local_addresses;
mod locator;
pub mod managers;
pub mod network;
pub mod observer;
pub mod oversize;
mod pbx_side;
pub mod pending_requests;
mod presence_side;
mod proxy;
pub mod readiness;
pub mod refusal;
mod registrations;
mod settings;
mod shedding;
pub mod throttle;
pub mod upstream;
mod vouching;

pub use network::{DropReason, Network, ProxyEvent, Queue, ServerAddress, Unsent};
pub use proxy::Proxy;
pub use settings::{AddedUpstream, DomainUpstream, Path, ProxyLimits, ProxySettings, ProxyTimings};
