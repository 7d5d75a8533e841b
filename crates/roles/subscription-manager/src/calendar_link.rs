//! The I/O of the job of calendars: fetches a calendar and reads its meetings.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use calendar::{Meeting, UserCalendar};
use connectors::guard::{Client, RequestLimits};
use metrics::counter;
use placement::PresentityKey;
use presence::time::Timestamp;
use presence_agent::jobs::JobInput;
use tokio::sync::mpsc;
use tracing::warn;

use crate::driver::Input;
use crate::metrics::CALENDARS_FAILED;

const CALENDAR_LIMITS: RequestLimits =
    RequestLimits { timeout: Duration::from_secs(30), body: calendar::MAX_BYTES };

pub async fn read_calendar(
    client: Option<Client>,
    user: PresentityKey,
    calendar: Box<UserCalendar>,
    driver: mpsc::Sender<Input>,
) {
    let url = calendar.url.clone();
    let meetings = fetch(client, calendar).await.inspect_err(|reason| {
        counter!(CALENDARS_FAILED).increment(1);
        warn!(%user, reason, "The calendar of a user cannot be read; its known meetings count");
    });
    let read = JobInput::CalendarRead { user, url, meetings: meetings.ok() };
    let _ = driver.send(Input::Agent(presence_agent::driver::Input::Job(read))).await;
}

async fn fetch(client: Option<Client>, calendar: Box<UserCalendar>) -> Result<Vec<Meeting>, String> {
    let client = client.ok_or("this system trusts no CA")?;
    let file = client.get(&calendar.url, CALENDAR_LIMITS).await.map_err(|failure| failure.to_string())?;
    let now = Timestamp(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64);
    let parsed = tokio::task::spawn_blocking(move || calendar.meetings(&file, now)).await;
    let (meetings, _) = parsed.map_err(|panic| panic.to_string())?.map_err(|bad| bad.to_string())?;
    Ok(meetings)
}
