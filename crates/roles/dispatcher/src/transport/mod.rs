//! Sockets. A transport reads and writes messages, and does not interpret them.

mod bind;
pub mod connections;
mod datagrams;
pub mod descriptors;
mod frames;
mod handshake;
pub mod origins;
pub mod outbound_connections;
mod pending_responses;
pub mod phone;
pub mod proxy_protocol;
pub mod read_timeouts;
pub mod stream;
pub mod stun;
pub mod tcp;
pub mod udp;
pub mod websocket;

pub use bind::{BindError, listener, pair};
