//! Calendars as programs write them, and the times in which their user is busy.

mod damage;
mod exceptions;
mod limits;
mod packed;
mod programs;
mod status;
mod system_zones;
mod zones;

use calendar::{Busy, BusyQuery, DEFAULT_MAX_BYTES, EventKind};
use jiff::tz::TimeZone;
use presence::time::Timestamp;

/// Returns the query for two days or more, from the begin of the first until the end of the last, both in UTC.
fn days(from: &str, until: &str) -> BusyQuery<'static> {
    BusyQuery {
        from: at(&format!("{from}T00:00")),
        until: Timestamp(at(&format!("{until}T00:00")).0 + 86_400_000),
        max_periods: 100,
        max_bytes: DEFAULT_MAX_BYTES,
        owner: &[],
        account: &[],
        time_zone: "",
    }
}

/// Returns the busy times, and what was passed over. Each busy time has the times in UTC, `away` if the user is, and the summary:
/// `2026-03-27T08:00/09:30 Review`.
#[track_caller]
fn answer(query: BusyQuery<'_>, file: impl AsRef<[u8]>) -> (Vec<String>, Vec<String>) {
    let times = query.read(file.as_ref()).unwrap();
    (times.busy.iter().map(written).collect(), times.passed_over)
}

/// Returns the busy times of a file in which nothing is passed over.
#[track_caller]
fn read(file: &(impl AsRef<[u8]> + ?Sized), from: &str, until: &str) -> Vec<String> {
    let (busy, passed_over) = answer(days(from, until), file);
    assert_eq!(passed_over, [""; 0]);
    busy
}

/// Returns a calendar with one event that has these lines, with spaces before them.
fn event(lines: &str) -> String {
    let lines: Vec<_> = lines.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    format!("BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\n{}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n", lines.join("\r\n"))
}

/// Reads a time in UTC.
fn at(text: &str) -> Timestamp {
    let time: jiff::civil::DateTime = text.parse().unwrap();
    Timestamp(TimeZone::UTC.to_timestamp(time).unwrap().as_millisecond() as u64)
}

fn written(busy: &Busy) -> String {
    let [from, until] = [busy.from, busy.until]
        .map(|time| TimeZone::UTC.to_datetime(jiff::Timestamp::from_millisecond(time.0 as i64).unwrap()));
    let end = if from.date() == until.date() { "%H:%M" } else { "%Y-%m-%dT%H:%M" };
    let kind = if busy.kind == EventKind::Away { " away" } else { "" };
    let summary = busy.summary.as_ref().map_or(String::new(), |summary| format!(" {summary}"));
    format!("{}/{}{kind}{summary}", from.strftime("%Y-%m-%dT%H:%M"), until.strftime(end))
}
