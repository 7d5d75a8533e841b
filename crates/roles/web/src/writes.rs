//! The order of writes: a repeat key, a deadline and the actor in the metadata of every write to a manager.
//!
//! From level 3 `Shard::apply` recognises a copy of a command by its repeat key, and refuses a command whose entry is
//! stamped after its deadline. A write with an unknown result is answered only after its deadline, so it cannot
//! replace a later write of the same client.

use std::time::Duration;

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use proto::v1::{AuditEntry, NodeStatus};
use tokio::time::Instant;
use tonic::service::Interceptor;
use tonic::{GrpcMethod, Status};

use crate::api::REQUEST_TIME;
use crate::error::ApiError;

/// The time until the deadline. A manager without a leader keeps a write for up to 3 s.
const WRITE_TIME: Duration = Duration::from_millis(3500);
/// The wait after the deadline, for the differences between the clocks of the groups.
const MARGIN: Duration = Duration::from_millis(500);
/// The time for sending an answer before its request times out.
const ANSWER_TIME: Duration = Duration::from_millis(50);
/// The methods that store nothing. Any other method, except those of `Admin`, is sent only with a [`Stamp`].
const READS: &[&str] = &[
    "Audit",
    "BeginLogin",
    "CheckPassword",
    "CheckSession",
    "Decide",
    "Explain",
    "Export",
    "FindLists",
    "FindName",
    "FindPasses",
    "FindPeople",
    "FindTenants",
    "FollowBoard",
    "FollowDomains",
    "Get",
    "GetDocument",
    "GetPerson",
    "History",
    "Identify",
    "List",
    "LogIn",
    "Reach",
    "Resolve",
    "Sources",
    "View",
    "Watch",
    "Watchers",
];

tokio::task_local! {
    static REQUEST_BEGAN: Instant;
}

/// What all attempts of one write have in common.
#[derive(Clone)]
pub struct Stamp {
    repeat_key: u128,
    /// The deadline in log time, in milliseconds; `None` while the log time is unknown.
    log_deadline: Option<u64>,
    /// The deadline on the clock of this process.
    pub deadline: Instant,
    /// Who makes the change.
    actor: AuditEntry,
}

/// The log time of the system group, as a manager reported it. The time that the report travelled is missing, so
/// the log reaches a deadline before this clock does.
#[derive(Clone, Copy)]
pub struct LogClock {
    log_time: u64,
    received: Instant,
}

/// Adds the stamp to a call, and refuses a write that has no stamp.
#[derive(Clone)]
pub struct Stamping(pub Option<Stamp>);

/// Records when a request began, so that the deadlines of its writes pass before the request times out.
pub async fn record_begin(request: Request, next: Next) -> Response {
    REQUEST_BEGAN.scope(Instant::now(), next.run(request)).await
}

/// Gives a step the whole time of a request, in a request whose body may take longer than that.
pub async fn in_own_time<T>(step: impl Future<Output = Result<T, ApiError>>) -> Result<T, ApiError> {
    let answer = REQUEST_BEGAN.scope(Instant::now(), tokio::time::timeout(REQUEST_TIME, step)).await;
    answer.unwrap_or_else(|_| Err(ApiError::timed_out()))
}

/// Returns the last moment at which the present request can be answered before it times out.
pub fn answer_by() -> Instant {
    REQUEST_BEGAN.try_get().unwrap_or_else(|_| Instant::now()) + REQUEST_TIME - ANSWER_TIME
}

impl Stamp {
    pub fn new(clock: Option<LogClock>, actor: &AuditEntry) -> Stamp {
        let deadline = (Instant::now() + WRITE_TIME).min(answer_by() - ANSWER_TIME - MARGIN);
        Stamp {
            repeat_key: rand::random(),
            log_deadline: clock.map(|clock| clock.at(deadline)),
            deadline,
            actor: actor.clone(),
        }
    }

    /// Returns the moment from which the client may be told that the result is unknown.
    pub fn settled(&self) -> Instant {
        self.deadline + MARGIN
    }
}

impl LogClock {
    /// Reads the clock from a status that has just arrived.
    pub fn of(status: &NodeStatus) -> Option<LogClock> {
        let system = status.groups.iter().find(|group| group.group == 0 && group.log_time > 0)?;
        Some(LogClock { log_time: system.log_time, received: Instant::now() })
    }

    fn at(&self, moment: Instant) -> u64 {
        let since = moment.saturating_duration_since(self.received).as_millis();
        self.log_time.saturating_add(u64::try_from(since).unwrap_or(u64::MAX))
    }
}

impl Interceptor for Stamping {
    fn call(&mut self, mut request: tonic::Request<()>) -> Result<tonic::Request<()>, Status> {
        let Some(Stamp { repeat_key, log_deadline, actor, .. }) = self.0.clone() else {
            return match request.extensions().get::<GrpcMethod<'_>>() {
                Some(call) if call.service() != "vedette.v1.Admin" && !READS.contains(&call.method()) => {
                    Err(Status::internal(format!("{} is a write: call `Managers::write`", call.method())))
                }
                _ => Ok(request),
            };
        };
        let repeat_key = format!("{repeat_key:032x}").parse().expect("hexadecimal digits are valid metadata");
        request.metadata_mut().insert("vedette-repeat-key", repeat_key);
        proto::set_actor(request.metadata_mut(), &actor);
        if let Some(deadline) = log_deadline {
            request.metadata_mut().insert("vedette-deadline", deadline.into());
        }
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_write_late_in_its_request_is_settled_before_the_request_times_out() {
        let began = Instant::now();
        let clock = Some(LogClock { log_time: 1_000_000, received: began });
        let stamp_after = async |pause| {
            sleep(pause).await;
            Stamp::new(clock, &AuditEntry::default())
        };

        let early = REQUEST_BEGAN.scope(began, stamp_after(Duration::from_millis(200))).await;
        let late = REQUEST_BEGAN.scope(began, stamp_after(Duration::from_secs(2))).await;

        assert_eq!((early.log_deadline, late.log_deadline), (Some(1_003_700), Some(1_004_400)));
        assert!(late.settled() < began + REQUEST_TIME);
    }
}
