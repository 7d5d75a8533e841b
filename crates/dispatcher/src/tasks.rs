//! A task for each connection. It passes what it reads to the `Receiver`, and writes what the queue of the connection holds.

pub mod hop_link;
pub mod listener;
pub mod manager_link;
pub mod other_dispatchers;
pub mod outbound;
pub mod phone;
pub mod servers;
pub mod tcp;
pub mod websocket;
