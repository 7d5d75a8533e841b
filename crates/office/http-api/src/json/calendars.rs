//! The calendar of a user, with how its reading went.

use calendar::{Guessed, LastRead, Meeting, UserCalendar};
use presence::time::Timestamp;
use proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Health;

/// The calendar of a user. A request sets `url` and the four options after it; an answer with a URL can be changed and sent back.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = Calendar)]
pub struct ShownCalendar {
    /// Where the calendar is read every quarter of an hour. Absent for a file that was sent.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub url: String,
    /// The mail addresses of the owner, whose declined meetings do not count. Without them those of the account count.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub owner: Vec<String>,
    /// The zone of whole days and of times without one, such as `Europe/Berlin`, if the file declares none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub time_zone: String,
    /// Meetings mean "do not disturb".
    pub do_not_disturb: bool,
    /// Watchers see the titles of meetings that are not private.
    pub shows_titles: bool,
    /// The meetings of a file that was sent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub busy: Vec<CalendarMeeting>,
    #[serde(skip_serializing_if = "Health::is_absent")]
    pub health: Health,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guessed: Option<CalendarGuesses>,
    /// The time from which the calendar has more meetings than are kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub cut_at: Option<String>,
    /// In the answer to a PUT: what of the request was passed over, with the reasons.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub passed_over: Vec<String>,
    /// In the answer to a PUT: billing has no account with the address.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub warning: String,
}

#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct CalendarMeeting {
    #[schema(format = DateTime)]
    pub from: String,
    #[schema(format = DateTime)]
    pub until: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub title: String,
    /// The owner is out of office.
    #[serde(default)]
    pub away: bool,
}

/// What neither the file nor the user has stated.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct CalendarGuesses {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

impl ShownCalendar {
    /// The fields that only answers have. A client may send them back.
    pub const READ_ONLY: [&str; 6] = ["warning", "health", "guessed", "cut_at", "passed_over", "last_read"];

    pub fn new(calendar: UserCalendar, now: Timestamp) -> ShownCalendar {
        let UserCalendar { url, owner, time_zone, do_not_disturb, shows_titles, busy, last_read } = calendar;
        let LastRead { last_success, last_failure, last_error, mut passed_over, guessed, cut_at, .. } =
            last_read.unwrap_or_default();
        if let Some(owner) = &guessed.owner {
            passed_over.push(format!("the owner is guessed to be {owner}; set `owner` if that is wrong"));
        }
        if let Some(zone) = &guessed.time_zone {
            passed_over
                .push(format!("the time zone is guessed to be {zone}; set `time_zone` if that is wrong"));
        }
        // The meetings of a URL are renewed.
        let end = cut_at.filter(|_| url.is_empty());
        let cut = end
            .map(|end| format!("the meetings from {end} on are not kept; send the file again, or set a URL"));
        passed_over.extend(cut.clone());
        let mut health =
            v1::Health { last_success, last_failure, last_error, passed_over, ..v1::Health::default() };
        if let Some((end, reason)) = end.filter(|end| *end <= now.date()).zip(cut) {
            let end = u64::try_from(end.as_millisecond()).unwrap_or_default();
            (health.last_failure, health.last_error) = (end.max(last_success.saturating_add(1)), reason);
        }
        let guessed = Some(guessed).filter(|guessed| *guessed != Guessed::default());
        ShownCalendar {
            url,
            owner,
            time_zone,
            do_not_disturb,
            shows_titles,
            busy: busy.into_iter().map(Into::into).collect(),
            health: health.into(),
            guessed: guessed.map(|Guessed { owner, time_zone }| CalendarGuesses { owner, time_zone }),
            cut_at: cut_at.map(|at| at.to_string()),
            passed_over: Vec::new(),
            warning: String::new(),
        }
    }
}

impl From<Meeting> for CalendarMeeting {
    fn from(Meeting { from, until, title, away }: Meeting) -> CalendarMeeting {
        CalendarMeeting { from: from.to_string(), until: until.to_string(), title, away }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_was_cut_says_so_and_fails_when_its_meetings_are_used_up() {
        let read =
            LastRead { last_success: 1_000, cut_at: Some(Timestamp(5_000).date()), ..LastRead::default() };
        let calendar = UserCalendar { last_read: Some(read), ..UserCalendar::default() };

        let [before, after] =
            [4_999, 5_000].map(|now| ShownCalendar::new(calendar.clone(), Timestamp(now)).health);

        assert_eq!((before.status.as_str(), after.status.as_str()), ("ok", "failing"));
        assert!(before.passed_over[0].contains("from 1970-01-01T00:00:05Z on"), "{before:?}");
    }
}
