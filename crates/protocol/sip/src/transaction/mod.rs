//! Non-INVITE transactions as values (RFC 3261 §17.1.2, §17.2.2).
//!
//! A presence server sends no INVITE and refuses received ones, so these two state machines are enough. Both are
//! tables of limited size; time is an argument, and the bytes to send are returned.

mod client;
mod key;
mod server;
mod stored_responses;

use std::time::Duration;

use limits::GrowingPause;

pub use client::{ClientOutput, ClientTransactions, Completed, SLOW};
pub use key::TransactionKey;
pub use server::{Received, ServerTransactions};

/// The table is full, or the branch is in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no room for another transaction")]
pub struct NotStarted;

/// The estimated round-trip time, the unit of the timers.
pub const T1: Duration = Duration::from_millis(500);
/// The maximum interval between retransmissions.
pub const T2: Duration = Duration::from_secs(4);
/// The intervals of Timers E and G (RFC 3261 sections 17.1.2.2 and 17.2.1).
pub const RETRANSMISSIONS: GrowingPause = GrowingPause::new(T1, T2);
/// 64 * T1: the timeout of a client transaction (Timer F), and the time for which a server retransmits the response
/// (Timer J).
pub const TRANSACTION_LIFETIME: Duration = Duration::from_secs(32);
