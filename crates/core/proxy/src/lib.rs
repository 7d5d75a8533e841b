//! The SIP proxy between phones, managers and the upstream, without I/O: [`Proxy`] receives messages and the time, and sends
//! through a [`Network`].
//!
//! [`forward`] and [`deliver`] edit messages to and from managers, [`upstream`] those to and from the upstream;
//! [`observer`] reports calls; [`incoming`] applies the rules of called users; [`pending_requests`] retries requests, [`managers`]
//! ranks managers, [`throttle`] limits the requests of each source. `registrations` and `locator` find the phone of a Contact, and
//! [`hop`] reaches it at another dispatcher. `direct` has the routes of calls without an upstream.

pub mod branch;
pub mod contact;
pub mod deliver;
mod direct;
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
pub mod pending_requests;
mod proxy;
pub mod refusal;
mod registrations;
mod settings;
pub mod throttle;
pub mod upstream;
mod vouching;

pub use network::{DropReason, Network, ProxyEvent, Queue, ServerAddress, Unsent};
pub use proxy::Proxy;
pub use settings::{AddedUpstream, DomainUpstream, Path, ProxyLimits, ProxySettings, ProxyTimings};
