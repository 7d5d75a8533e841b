//! The wall clock of this host.

use std::time::{SystemTime, UNIX_EPOCH};

/// Returns the milliseconds since 1970, or 0 for an earlier time.
pub fn unix_millis() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}
