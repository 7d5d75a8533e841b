//! The I/O of the job of calendars: fetches a calendar and reads its meetings.
//!
//! All groups of a process share the limits here, so calendars take a bounded memory and at most one core.

use std::time::Duration;

use bytes::Bytes;
use calendar::BadCalendar;
use connectors::guard::{Fetched, GuardedClient, RequestFailure, RequestLimits, Validators};
use metrics::counter;
use presence::time::Timestamp;
use presence_agent::jobs::{CalendarOrder, CalendarResult, CalendarVersion, JobInput};
use reasons::Reason;
use subscription_manager::metrics::FULL;
use subscription_manager::office::{DriverInput, now};
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use tracing::warn;

use crate::metrics::CALENDARS_FAILED;

/// A file up to this size needs no permit, so slow servers with large files delay no small calendar.
const SMALL: RequestLimits = RequestLimits { timeout: Duration::from_secs(30), body: 4 << 20 };
const LARGE_TIMEOUT: Duration = Duration::from_secs(120);
static LARGE_FILES: Semaphore = Semaphore::const_new(4);
static PARSER: Semaphore = Semaphore::const_new(1);

/// Reports the error of `client` as the result.
pub async fn read_calendar(
    client: Result<GuardedClient, &'static str>,
    order: Box<CalendarOrder>,
    driver: mpsc::Sender<DriverInput>,
) {
    let result = read(client, &order).await.unwrap_or_else(|reason| {
        counter!(CALENDARS_FAILED).increment(1);
        warn!(user = %order.user, %reason, "The calendar of a user cannot be read; its known meetings count");
        CalendarResult::Failed(reason)
    });
    let input = presence_agent::driver::Input::Job(JobInput::CalendarRead(order, result));
    let _ = driver.send(DriverInput::Agent(input)).await;
}

async fn read(
    client: Result<GuardedClient, &'static str>,
    order: &CalendarOrder,
) -> Result<CalendarResult, Reason> {
    let client = client?;
    let (fetched, _permit) = fetch(&client, order).await.map_err(reason_of)?;
    let Fetched::Changed { body, validators: Validators { etag, last_modified } } = fetched else {
        return Ok(CalendarResult::Unchanged);
    };
    parse(order.clone(), CalendarVersion { etag, last_modified, bytes: body.len() }, body).await
}

/// Also returns the permit of a large file.
async fn fetch(
    client: &GuardedClient,
    order: &CalendarOrder,
) -> Result<(Fetched, Option<SemaphorePermit<'static>>), RequestFailure> {
    let CalendarVersion { etag, last_modified, bytes } = order.known.clone();
    let url = &order.calendar.url;
    let known = Validators { etag, last_modified };
    if bytes <= SMALL.body {
        let limits = RequestLimits { body: SMALL.body.min(order.max_bytes), ..SMALL };
        match client.get_changed(url, limits, &known).await {
            Err(RequestFailure::TooLong(max)) if max < order.max_bytes => {}
            fetched => return Ok((fetched?, None)),
        }
    }
    let permit = LARGE_FILES.acquire().await.ok();
    let limits = RequestLimits { timeout: LARGE_TIMEOUT, body: order.max_bytes };
    Ok((client.get_changed(url, limits, &known).await?, permit))
}

async fn parse(
    order: CalendarOrder,
    version: CalendarVersion,
    file: Bytes,
) -> Result<CalendarResult, Reason> {
    let _permit = PARSER.acquire().await;
    let parse = move || order.calendar.meetings(&file, &order.account, Timestamp(now()), order.max_bytes);
    let parsed = runtime::spawn_blocking(parse).await.map_err(|panic| panic.to_string())?;
    let (meetings, last_read) = parsed.map_err(refusal)?;
    Ok(CalendarResult::Read(meetings, Box::new(last_read), version))
}

fn reason_of(failure: RequestFailure) -> Reason {
    match failure {
        RequestFailure::TooLong(max) => refusal(BadCalendar::TooLarge(max)),
        _ if failure.may_be_private() => failure.reason().and(reasons::calendar_networks()),
        _ => failure.reason(),
    }
}

/// Returns the reason, and counts a file above the limit.
fn refusal(bad: BadCalendar) -> Reason {
    if matches!(bad, BadCalendar::TooLarge(_)) {
        counter!(FULL, "bound" => "calendar").increment(1);
    }
    bad.reason()
}

#[cfg(test)]
mod tests {
    use connectors::guard::Forbidden;

    use super::*;

    #[test]
    fn the_refusal_of_a_private_server_names_the_setting() {
        let names_setting = |failure| reason_of(failure).has(reasons::ClauseCode::calendar_networks);

        assert!(names_setting(Forbidden::Address([10, 0, 0, 1].into()).into()));
        assert!(names_setting(RequestFailure::NoPublicAddress));
        assert!(!names_setting(RequestFailure::Unanswered("connection refused".into())));
        assert!(!names_setting(RequestFailure::Status(404)));
    }
}
