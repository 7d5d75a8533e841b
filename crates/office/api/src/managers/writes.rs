//! The order of writes: an idempotency key, a deadline and the actor in the metadata of every write to a manager.
//!
//! `Shard::apply` recognises a copy of a command by its idempotency key, and refuses a command whose entry is
//! stamped after its deadline. A write with an unknown result is answered only after its deadline, so it cannot
//! replace a later write of the same client.

use std::time::Duration;

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use placement::timeouts;
use proto::v1::NodeStatus;
use rpc::WriteMetadata;
use tokio::time::Instant;

use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::server::REQUEST_TIME;

/// The time until the deadline.
const WRITE_TIME: Duration = timeouts::WRITE_DEADLINE;
/// The wait after the deadline, for the differences between the clocks of the groups.
const MARGIN: Duration = timeouts::below(Duration::from_millis(500), REQUEST_TIME.saturating_sub(WRITE_TIME));
/// The time for sending an answer before its request times out.
const ANSWER_TIME: Duration = Duration::from_millis(50);
/// The time until the deadline of a series grows by a millisecond for so many bytes, which must reach the manager first.
const BYTES_PER_MILLISECOND: usize = 1_000;

tokio::task_local! {
    static REQUEST_BEGAN: Instant;
}

/// What all attempts of one write have in common.
pub struct WriteStamp {
    pub metadata: WriteMetadata,
    /// The deadline on the clock of this process.
    pub deadline: Instant,
    /// Selects the manager for a series. The imports of a tenant go to one manager, which plans them one at a time.
    pub affinity: Option<u64>,
}

/// The log time of the system group, as a manager reported it. The time that the report travelled is missing, so
/// the log reaches a deadline before this clock does.
#[derive(Clone, Copy)]
pub struct LogClock {
    log_time: u64,
    received: Instant,
}

/// Records when a request began, so that the deadlines of its writes pass before the request times out.
pub async fn record_begin(request: Request, next: Next) -> Response {
    REQUEST_BEGAN.scope(Instant::now(), next.run(request)).await
}

/// Gives a step the whole time of a request, in a request whose body may take longer than that.
pub async fn in_own_time<T>(step: impl Future<Output = ApiResult<T>>) -> ApiResult<T> {
    let answer = REQUEST_BEGAN.scope(Instant::now(), tokio::time::timeout(REQUEST_TIME, step)).await;
    answer.unwrap_or_else(|_| Err(ApiError::timed_out()))
}

/// Returns the last moment at which the present request can be answered before it times out.
pub fn answer_by() -> Instant {
    REQUEST_BEGAN.try_get().unwrap_or_else(|_| Instant::now()) + REQUEST_TIME - ANSWER_TIME
}

impl WriteStamp {
    /// Returns the stamp of a write that is settled before the present request times out.
    pub fn new(clock: LogClock, caller: &Caller) -> WriteStamp {
        let latest = answer_by() - ANSWER_TIME - MARGIN;
        WriteStamp::until(latest.min(Instant::now() + WRITE_TIME), clock, caller)
    }

    /// Returns the stamp of a series of writes, whose request has so many bytes.
    pub fn of_series(bytes: usize, clock: LogClock, caller: &Caller) -> WriteStamp {
        let transfer = Duration::from_millis((bytes / BYTES_PER_MILLISECOND) as u64);
        let domain = caller.rights.as_ref().and_then(|rights| rights.domains().first().cloned());
        let affinity = Some(placement::hash(domain.unwrap_or_default().as_bytes()));
        WriteStamp { affinity, ..WriteStamp::until(Instant::now() + WRITE_TIME + transfer, clock, caller) }
    }

    fn until(deadline: Instant, clock: LogClock, caller: &Caller) -> WriteStamp {
        let metadata = WriteMetadata {
            idempotency_key: Some(rand::random()),
            deadline: Some(clock.at(deadline)),
            actor: Some(caller.actor()),
            admitted_at: caller.admitted_at,
            ..WriteMetadata::default()
        };
        WriteStamp { metadata, deadline, affinity: None }
    }

    /// Returns the moment from which the client may be told that the result is unknown.
    pub fn settled(&self) -> Instant {
        self.deadline + MARGIN
    }
}

impl LogClock {
    /// Reads the clock from a status that has just arrived. Returns `None` while no group has a leader, because the first leader after a
    /// start moves the log time forward.
    pub fn of(status: &NodeStatus) -> Option<LogClock> {
        if status.groups.iter().all(|group| group.leader == 0) {
            return None;
        }
        let system = status.groups.iter().find(|group| group.group == 0 && group.log_time > 0)?;
        Some(LogClock { log_time: system.log_time, received: Instant::now() })
    }

    fn at(&self, moment: Instant) -> u64 {
        let since = moment.saturating_duration_since(self.received).as_millis();
        self.log_time.saturating_add(u64::try_from(since).unwrap_or(u64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[test]
    fn the_log_time_is_that_of_the_system_group_once_any_group_has_a_leader() {
        let log_time = |leaders: [u64; 2]| {
            let group = |group, leader, log_time| proto::v1::GroupStatus {
                group,
                leader,
                log_time,
                ..Default::default()
            };
            let groups = vec![group(0, leaders[0], 100), group(1, leaders[1], 200)];
            LogClock::of(&NodeStatus { groups, ..Default::default() }).map(|clock| clock.log_time)
        };

        assert_eq!([[1, 1], [0, 1], [0, 0]].map(log_time), [Some(100), Some(100), None]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_late_in_its_request_is_settled_before_the_request_times_out() {
        let began = Instant::now();
        let clock = LogClock { log_time: 1_000_000, received: began };
        let stamp_after = async |pause| {
            sleep(pause).await;
            WriteStamp::new(clock, &Caller::at(([127, 0, 0, 1], 1).into()))
        };

        let early = REQUEST_BEGAN.scope(began, stamp_after(Duration::from_millis(200))).await;
        let late = REQUEST_BEGAN.scope(began, stamp_after(Duration::from_secs(2))).await;

        assert_eq!((early.metadata.deadline, late.metadata.deadline), (Some(1_003_700), Some(1_004_400)));
        assert!(late.settled() < began + REQUEST_TIME);
    }
}
