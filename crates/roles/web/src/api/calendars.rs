//! The calendar of a user, from which the status follows during meetings.

use std::time::{SystemTime, UNIX_EPOCH};

use axum::Json;
use axum::body::Bytes;
use axum::http::{StatusCode, Uri};
use calendar::UserCalendar;
use facts::Fact;
use presence::time::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

use super::input::{Parameters, Presentity, Reply, Sent, Shared, body, flag, parameters};
use crate::caller::Caller;
use crate::error::ApiError;

/// What a calendar file does not say.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub struct Options {
    /// For a file: the mail addresses of the owner, whose declined meetings do not count.
    #[serde(default)]
    owner: String,
    /// For a file: the zone of whole days and of times without one, such as `Europe/Berlin`, if the file names none.
    #[serde(default)]
    #[param(default = "UTC")]
    time_zone: String,
    /// For a file: meetings mean "do not disturb".
    #[serde(default, deserialize_with = "flag")]
    #[param(default = false)]
    do_not_disturb: bool,
    /// For a file: watchers see the titles of meetings that are not private.
    #[serde(default, deserialize_with = "flag")]
    #[param(default = false)]
    shows_titles: bool,
}

/// A calendar as it was stored, and what of the file was passed over, with the reasons.
#[derive(Serialize)]
pub struct Stored {
    #[serde(flatten)]
    calendar: UserCalendar,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    passed_over: Vec<String>,
}

pub async fn calendar(service: Shared, caller: Caller, Presentity(owner): Presentity) -> Reply<UserCalendar> {
    let stored = service.document(&caller, &owner, Fact::Calendar).await?;
    if stored.document.is_empty() {
        let error = format!("{} has no calendar", owner.uri());
        return Err(ApiError::new(StatusCode::NOT_FOUND, error, "`PUT /v1/calendars/{uri}` sets one"));
    }
    read(&stored.document).map(Json)
}

/// Takes an iCalendar file, or JSON with a URL.
pub async fn set_calendar(
    service: Shared,
    caller: Caller,
    Presentity(owner): Presentity,
    query: Parameters<Options>,
    sent: Sent,
) -> Reply<Stored> {
    let hint = r#"send an iCalendar file, or {"url": "https://example.com/alice.ics"}"#;
    let options = parameters(query, "the parameters are owner, time_zone, do_not_disturb and shows_titles")?;
    let is_json = sent.as_ref().is_ok_and(|sent| sent.trim_ascii_start().starts_with(b"{"));
    let (calendar, passed_over) = match is_json {
        true => (with_url(body(sent, hint)?, hint)?, Vec::new()),
        false => {
            let sent = sent.map_err(|error| {
                let hint = format!("a calendar has at most {} bytes", calendar::MAX_BYTES);
                ApiError::new(error.status(), error.body_text(), hint)
            })?;
            with_meetings(&options, &sent, hint)?
        }
    };
    let document = calendar.document();
    let stored = service.overwrite_document(&caller, &owner, Fact::Calendar, document.into()).await?;
    Ok(Json(Stored { calendar: read(&stored.document)?, passed_over }))
}

pub async fn remove_calendar(
    service: Shared,
    caller: Caller,
    Presentity(owner): Presentity,
) -> Result<StatusCode, ApiError> {
    service.overwrite_document(&caller, &owner, Fact::Calendar, Bytes::new()).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn with_url(mut calendar: UserCalendar, hint: &str) -> Result<UserCalendar, ApiError> {
    // As programs write links to calendars.
    if let Some(rest) = calendar.url.strip_prefix("webcal://") {
        calendar.url = format!("https://{rest}");
    }
    let is_http = calendar
        .url
        .parse::<Uri>()
        .is_ok_and(|uri| uri.host().is_some() && matches!(uri.scheme_str(), Some("http" | "https")));
    let has_password = calendar.url.split('/').nth(2).is_some_and(|authority| authority.contains('@'));
    match is_http && calendar.busy.is_empty() {
        true if has_password => {
            let hint = "use the secret address that calendar programs offer for this, or send the file";
            Err(ApiError::bad_request("a calendar with a user name and password cannot be read", hint))
        }
        true => Ok(calendar),
        false => Err(ApiError::bad_request("there is no URL like https://example.com/alice.ics", hint)),
    }
}

/// Also returns what was passed over.
fn with_meetings(
    options: &Options,
    file: &[u8],
    hint: &str,
) -> Result<(UserCalendar, Vec<String>), ApiError> {
    let owner = options.owner.split(',').map(str::trim).filter(|address| !address.is_empty());
    let mut calendar = UserCalendar {
        owner: owner.map(str::to_owned).collect(),
        time_zone: options.time_zone.clone(),
        do_not_disturb: options.do_not_disturb,
        shows_titles: options.shows_titles,
        ..UserCalendar::default()
    };
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
    let read = calendar.meetings(file, Timestamp(now));
    let (busy, passed_over) = read.map_err(|bad| ApiError::bad_request(bad.to_string(), hint))?;
    calendar.busy = busy;
    Ok((calendar, passed_over))
}

fn read(document: &[u8]) -> Result<UserCalendar, ApiError> {
    serde_json::from_slice(document).map_err(|error| {
        let error = format!("the stored calendar cannot be read: {error}");
        ApiError::new(StatusCode::BAD_GATEWAY, error, "send it again")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_one_of_a_web_server() {
        let url = |url: &str| with_url(UserCalendar { url: url.into(), ..UserCalendar::default() }, "");

        assert_eq!(url("webcal://a.test/b.ics").unwrap().url, "https://a.test/b.ics");
        for wrong in ["", "a.ics", "ftp://a.test/b.ics", "file:///etc/passwd", "https://me:pw@a.test/b.ics"] {
            assert!(url(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_file_without_a_calendar_is_refused() {
        let options = Options {
            owner: "a@b.test, c@b.test".into(),
            time_zone: String::new(),
            do_not_disturb: true,
            shows_titles: false,
        };
        let empty = b"BEGIN:VCALENDAR\r\nEND:VCALENDAR\r\n";

        assert!(with_meetings(&options, b"Subject,Start Date", "").is_err());
        let (read, _) = with_meetings(&options, empty, "").unwrap();
        assert_eq!((read.owner.len(), read.do_not_disturb, read.busy), (2, true, vec![]));
    }
}
