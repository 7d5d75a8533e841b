//! The form that sets a status, on "My status" and among the colleagues: its choices, and the change that it sends.

use api::clients::caller::Caller;
use api::error::{ApiError, ApiResult};
use notation::TimeUnit;
use placement::PresentityKey;
use presence::compositor::SourceOrigin;
use presence::status::{MAX_EXPIRES, Status};
use proto::v1;

use super::sources::{chosen, own_note};
use crate::language::{Phrase, t};
use crate::view::{CHOICES, DAY, NOTE_SOURCE, label, span};
use crate::visitor::Fields;
use crate::{Pages, session};

/// The source that holds what was chosen here.
const SOURCE: &str = "portal";
/// The source in which `available` needs no status of its own.
const FEATURE_CODE: &str = "feature-code";
/// Begins a value of the field `for` that is an end in seconds since 1970, and no duration.
pub const ENDS: &str = "ends-";
/// The durations of a status, in seconds.
const DURATIONS: [u64; 7] = [900, 1_800, 3_600, 7_200, 14_400, DAY, 7 * DAY];

/// A status as a form sets it.
pub struct StatusChange {
    pub status: Status,
    note: String,
    /// Seconds; 0 for a status that stays.
    expires: u64,
}

/// One of the six statuses.
pub struct Choice {
    pub name: &'static str,
    pub label: String,
    pub hint: Phrase,
    pub is_chosen: bool,
}

/// How long a status stays.
pub struct Duration {
    pub seconds: u64,
    pub text: String,
    pub is_chosen: bool,
}

impl StatusChange {
    /// `status` is the status of the form, and `click` the button of another one. The note and the end of the former status do not
    /// pass to another status, except that a custom status takes the note as its text.
    pub fn parse(fields: &Fields) -> ApiResult<StatusChange> {
        let clicked =
            Some(fields.get("click")).filter(|name| !name.is_empty() && *name != fields.get("status"));
        let status =
            Status::parse(clicked.unwrap_or(fields.get("status"))).filter(|status| CHOICES.contains(status));
        let status =
            status.ok_or_else(|| ApiError::bad_request(reasons::no_status(), reasons::choose_status()))?;
        let is_former =
            clicked.is_some() && status != Status::Custom && fields.get("note") == fields.get("was-note");
        let note = if is_former { String::new() } else { fields.get("note").to_owned() };
        if status == Status::Custom && note.is_empty() {
            return Err(ApiError::bad_request(reasons::custom(), reasons::write_note()));
        }
        let expires = lifetime(fields, clicked.is_none())?;
        Ok(StatusChange { status, note, expires })
    }

    /// Publishes the status, and removes what the person chose with `vedette ctl` or a feature code, which would count again later.
    /// Available without a note is no status of its own: it removes all choices, and ends the present meeting.
    pub async fn apply(&self, pages: &Pages, caller: &Caller, who: &PresentityKey) -> ApiResult<()> {
        let is_plain = self.status == Status::Available && self.note.is_empty();
        let sources = pages.service.statuses.sources_for_choice(caller, who).await?;
        let sources: Vec<String> = sources.into_iter().map(|source| source.source).collect();
        let of = |origin| {
            sources.iter().map(String::as_str).filter(move |name| SourceOrigin::of_source(name) == origin)
        };
        // The sources of a calendar and of a PBX cannot be removed here, so only a stored choice ends their meeting or do not disturb.
        let mut reported = of(SourceOrigin::Calendar).chain(of(SourceOrigin::Pbx));
        let written = if is_plain { reported.next().map(|_| FEATURE_CODE) } else { Some(SOURCE) };
        if let Some(source) = written {
            let request = v1::PublishRequest {
                source: source.to_owned(),
                status: self.status.name().to_owned(),
                note: self.note.clone(),
                expires: if is_plain { 0 } else { api::gate::checks::lifetime(self.expires)? },
                ..v1::PublishRequest::default()
            };
            pages.service.statuses.publish(caller, who, request).await?;
        }
        for earlier in of(SourceOrigin::Person).filter(|name| Some(*name) != written) {
            pages.service.statuses.remove(caller, who, earlier).await?;
        }
        Ok(())
    }
}

/// Saves the note of a form, and leaves the status as it is. An empty note removes the note. `shown` is the name of the present status.
/// Returns the name of the notice.
pub async fn save_note(
    pages: &Pages,
    caller: &Caller,
    who: &PresentityKey,
    shown: &str,
    fields: &Fields,
) -> ApiResult<&'static str> {
    let statuses = &pages.service.statuses;
    let note = fields.get("note").to_owned();
    let expires = api::gate::checks::lifetime(lifetime(fields, false)?)?;
    let sources = statuses.sources_for_choice(caller, who).await?;
    let mut request =
        v1::PublishRequest { source: NOTE_SOURCE.to_owned(), note, expires, ..Default::default() };
    // The note of the shown status would hide the new note, so the new note replaces it. A choice that is not shown is not written
    // again, because it would become the last choice and end a later do not disturb.
    if let Some(choice) = chosen(&sources).filter(|choice| choice.source == SOURCE && choice.status == shown)
        && let Some(status) = Status::parse(shown)
        && !own_note(status, &choice.note).is_empty()
    {
        if status == Status::Custom && request.note.is_empty() {
            return Err(ApiError::bad_request(reasons::custom(), reasons::write_note()));
        }
        request.source = SOURCE.to_owned();
        request.status = shown.to_owned();
        request.expires = choice.expires;
    }
    let is_alone = request.source == NOTE_SOURCE && !request.note.is_empty();
    if is_alone || request.source == SOURCE {
        statuses.publish(caller, who, request).await?;
    }
    if !is_alone && sources.iter().any(|source| source.source == NOTE_SOURCE) {
        statuses.remove(caller, who, NOTE_SOURCE).await?;
    }
    // The status of a phone or a program cannot be written here.
    let has_note = |status| {
        sources.iter().any(|source| source.status == shown && !own_note(status, &source.note).is_empty())
    };
    Ok(if is_alone && Status::parse(shown).is_some_and(has_note) { "note-hidden" } else { "note" })
}

/// Returns the seconds until the end that a form has; 0 without an end. The end of the present status counts only with `keeps_end`.
fn lifetime(fields: &Fields, keeps_end: bool) -> ApiResult<u64> {
    let seconds = match fields.get("for") {
        "time" => {
            let time = fields.get("time");
            if !time.is_empty() {
                notation::minute_of_day(time)?;
            }
            seconds_to_end(fields, session::unix_now()).ok_or_else(|| {
                let error = match fields.get("day") {
                    "" => reasons::no_time(),
                    _ => reasons::far_day(),
                };
                ApiError::bad_request(error, reasons::choose_time())
            })?
        }
        "" => 0,
        end if end.starts_with(ENDS) && !keeps_end => 0,
        end if end.starts_with(ENDS) => {
            let left = end[ENDS.len()..].parse().unwrap_or(0_u64).saturating_sub(session::unix_now());
            let ended = || ApiError::bad_request(reasons::status_ended(), reasons::choose_again());
            Some(left).filter(|left| *left > 0).ok_or_else(ended)?
        }
        duration => notation::duration(duration, TimeUnit::Seconds)?,
    };
    Ok(seconds)
}

/// Returns the six statuses for a form.
pub fn choices(chosen: Option<Status>) -> Vec<Choice> {
    let choice = |status: Status| Choice {
        name: status.name(),
        label: label(status),
        hint: match status {
            Status::Available => t("status-available-hint"),
            Status::Away => t("status-away-hint"),
            Status::Chat => t("status-chat-hint"),
            Status::DoNotDisturb => t("status-do-not-disturb-hint"),
            Status::Custom => t("status-custom-hint"),
            _ => t("status-unreachable-hint"),
        },
        is_chosen: chosen == Some(status),
    };
    CHOICES.map(choice).into()
}

/// Returns the durations for a form.
pub fn durations(chosen: &str) -> Vec<Duration> {
    let duration =
        |seconds| Duration { seconds, text: span(seconds), is_chosen: chosen.parse() == Ok(seconds) };
    DURATIONS.map(duration).into()
}

/// Returns the seconds until the day and the time of a form. A day without a time is included.
pub fn seconds_to_end(fields: &Fields, now: u64) -> Option<u64> {
    let [day, time, zone] = ["day", "time", "zone"].map(|name| fields.get(name));
    if day.is_empty() {
        return until(time, zone, now);
    }
    let midnight: jiff::Timestamp = format!("{day}T00:00:00Z").parse().ok()?;
    let minute = notation::minute_of_day(if time.is_empty() { "23:59" } else { time }).ok()?;
    let zone: i16 = zone.parse().ok()?;
    let end = midnight.as_second() + (i64::from(minute) + i64::from(zone)) * 60;
    let left = u64::try_from(end).ok()?.checked_sub(now)?;
    (1..=u64::from(MAX_EXPIRES)).contains(&left).then_some(left)
}

/// Returns the seconds until a time of day such as `17:30`. `zone` is the browser's offset: minutes from its time to
/// UTC.
fn until(time: &str, zone: &str, now: u64) -> Option<u64> {
    let minute = i64::from(notation::minute_of_day(time).ok()?);
    let zone = zone.parse().ok().filter(|zone: &i64| (-24 * 60..=24 * 60).contains(zone))?;
    let today = i64::try_from(now % DAY).ok()?;
    let left = ((minute + zone) * 60 - today).rem_euclid(DAY as i64);
    // The present minute means tomorrow.
    Some(if left == 0 { DAY } else { left.unsigned_abs() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_of_day_is_the_next_one_in_the_zone_of_the_browser() {
        // 10:00 UTC.
        let now = 20_000 * DAY + 36_000;

        assert_eq!(until("10:30", "0", now), Some(1_800));
        assert_eq!(until("12:30", "-120", now), Some(1_800), "Berlin in summer");
        assert_eq!(until("06:30", "240", now), Some(1_800), "New York in summer");
        assert_eq!(until("09:59", "0", now), Some(DAY - 60));
        assert_eq!(until("10:00", "0", now), Some(DAY));
        for (time, zone) in [("", "0"), ("25:00", "0"), ("10:3", "0"), ("10:30", ""), ("10:30", "9999")] {
            assert_eq!(until(time, zone, now), None, "{time} {zone}");
        }
        assert_eq!(until(&format!("{}:00", i64::MAX), "0", now), None);
        assert_eq!(until("10:30", &i64::MIN.to_string(), now), None);
    }

    #[test]
    fn a_status_can_end_on_a_day_of_the_next_twelve_months() {
        // The present is the beginning of 1970-01-02.
        let left = |form: &str| seconds_to_end(&Fields::parse(form.as_bytes()), DAY);

        assert_eq!(left("day=1970-01-22&time=08:00&zone=-60"), Some(20 * DAY + 7 * 3_600));
        assert_eq!(left("day=1970-01-22&zone=0"), Some(21 * DAY - 60));
        for day in ["1970-01-01", "1972-01-01", "soon"] {
            assert_eq!(left(&format!("day={day}&zone=0")), None, "{day}");
        }
    }

    #[test]
    fn a_status_needs_a_choice_and_a_custom_one_a_text() {
        let parse = |form: &str| StatusChange::parse(&Fields::parse(form.as_bytes())).is_ok();

        assert!(parse("status=away") && parse("status=custom&note=In+the+lab&for=3600"));
        assert!(!parse("") && !parse("status=custom&note=+") && !parse("status=ringing"));
        assert!(!parse("status=away&for=time") && !parse("status=away&for=soon"));
    }

    #[test]
    fn an_edited_note_keeps_the_end_and_another_status_takes_neither_note_nor_end() {
        let shown = format!("status=away&was-note=Lunch&for=ends-{}", session::unix_now() + 600);
        let parse = |form: &str| {
            let change = StatusChange::parse(&Fields::parse(format!("{form}&{shown}").as_bytes())).ok()?;
            Some((change.status, change.note, change.expires.div_ceil(60)))
        };

        assert_eq!(parse("note=Dinner"), Some((Status::Away, "Dinner".into(), 10)));
        assert_eq!(parse("note=Lunch&click=away"), Some((Status::Away, "Lunch".into(), 10)));
        assert_eq!(parse("note=Lunch&click=chat"), Some((Status::Chat, "".into(), 0)));
        assert_eq!(parse("note=Train&click=chat&for=900"), Some((Status::Chat, "Train".into(), 15)));
        assert_eq!(parse("note=Lunch&click=custom"), Some((Status::Custom, "Lunch".into(), 0)));
        assert_eq!(parse("note=Dinner&for=ends-1"), None, "the status has ended while the page was open");
    }
}
