//! The date and time of this role: the cluster's calendar time, as a manager last reported it.
//!
//! With the clock of the machine, one wrong API server would refuse the sessions of the others, and make tokens that end at once or
//! years later. Like that clock, the time belongs to the process.

use std::time::Instant;

use parking_lot::Mutex;
use presence::time::Timestamp;
use proto::v1::NodeStatus;
use tracing::{info, warn};

/// The reported time and its arrival; `None` while the machine's clock agrees with the cluster, because that clock is more exact.
static REPORTED: Mutex<Option<(Timestamp, Instant)>> = Mutex::new(None);

/// In milliseconds, and longer than a probe takes.
const TOLERANCE: u64 = 5_000;

pub fn now() -> Timestamp {
    match *REPORTED.lock() {
        Some((time, arrived)) => Timestamp(time.0.saturating_add(arrived.elapsed().as_millis() as u64)),
        None => of_machine(),
    }
}

/// Takes the time from the status of a manager whose groups have leaders.
pub fn follow(status: &NodeStatus) {
    let with_users = status.groups.iter().filter(|group| group.group != 0);
    let Some(time) = with_users.filter_map(|group| group.calendar_time).max() else { return };
    let difference = time.abs_diff(of_machine().0);
    let reported = (difference > TOLERANCE).then(|| (Timestamp(time), Instant::now()));
    let before = std::mem::replace(&mut *REPORTED.lock(), reported);
    match (before, reported) {
        (None, Some(_)) => {
            warn!(
                seconds = difference / 1_000,
                "The clock of this machine differs from the cluster's time, which the API uses"
            );
        }
        (Some(_), None) => info!("The clock of this machine agrees with the cluster's time again"),
        _ => {}
    }
}

fn of_machine() -> Timestamp {
    Timestamp(jiff::Timestamp::now().as_millisecond().unsigned_abs())
}
