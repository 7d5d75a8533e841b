//! The times on which several roles rely. Dispatchers, managers and API servers of different releases run together, so none is a setting.
//!
//! A time-out that must fit one of them is derived from it, or wrapped in [`below`] or [`above`]. In a constant these functions stop the
//! build if the order is wrong. The times of leases are in the crate `cluster`, whose `DESIGN.md` has the table of all.

use std::time::Duration;

/// From the last message of a leader until healthy managers have the next leader.
pub const ELECTION: Duration = Duration::from_secs(1);
/// From the failure of one part until lamps are right again.
pub const FAILOVER: Duration = above(Duration::from_secs(2), ELECTION);
/// How long a request waits for a leader or a manager before it is refused. Phones notice no election that is shorter.
pub const LEADER_WAIT: Duration = above(Duration::from_secs(3), FAILOVER);
/// From the beginning of a write until the log refuses it. With a shorter time, a write that has waited for a leader would be void.
pub const WRITE_DEADLINE: Duration = above(Duration::from_millis(3_500), LEADER_WAIT);
/// How long an API server waits for a manager that changes the cluster.
pub const CLUSTER_CALL: Duration = below(Duration::from_millis(4_500), API_REQUEST);
/// The time in which an API server answers a request, or begins its stream.
pub const API_REQUEST: Duration = above(Duration::from_secs(5), WRITE_DEADLINE);
/// How long an API server waits for a read before it asks the next manager.
pub const API_READ: Duration = below(Duration::from_secs(2), API_REQUEST);
/// The interval at which a dispatcher pings each manager.
pub const PING: Duration = Duration::from_millis(250);
/// How long a dispatcher waits for a response before it tries the next manager.
pub const NEXT_MANAGER: Duration = below(Duration::from_secs(1), FAILOVER);

/// Returns `time`, which must be shorter than `limit`.
pub const fn below(time: Duration, limit: Duration) -> Duration {
    assert!(time.as_nanos() < limit.as_nanos(), "this time-out must be shorter than its limit");
    time
}

/// Returns `time`, which must be longer than `limit`.
pub const fn above(time: Duration, limit: Duration) -> Duration {
    assert!(time.as_nanos() > limit.as_nanos(), "this time-out must be longer than its limit");
    time
}
