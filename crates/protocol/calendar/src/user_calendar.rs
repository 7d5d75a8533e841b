//! The calendar of a user, as it is stored and as the API shows it.

use std::ops::Range;

use jiff::Timestamp as Date;
use presence::format::pidf::STORED_DOCUMENT_BYTES;
use presence::status::Status;
use presence::time::Timestamp;
use reasons::Reason;
use serde::{Deserialize, Serialize};

use crate::zone::{Definitions, Zones};
use crate::{BadCalendar, Busy, BusyQuery, EventKind, Guessed, unknown_zone};

/// The periods of a calendar that are kept, and of these the days.
const MAX_MEETINGS: usize = 250;
const DAYS: u64 = 366;
/// The length of a title in characters.
const TITLE: usize = 60;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct UserCalendar {
    /// Where the calendar is read every quarter of an hour. Without it `busy` counts.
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
    /// The meetings of a calendar that was sent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub busy: Vec<Meeting>,
    /// Stored from level 3: level 2 refuses a document with this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_read: Option<LastRead>,
}

/// How the reading of a calendar went. Times are milliseconds since 1970; 0 is never.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LastRead {
    pub last_success: u64,
    pub last_failure: u64,
    pub last_error: String,
    /// This field and the following ones are those of the last success.
    pub passed_over: Vec<String>,
    pub guessed: Guessed,
    /// The time from which the calendar has more meetings than are kept.
    pub cut_at: Option<Date>,
    /// Those of `last_error` and `passed_over` that have codes. A manager of 0.5.0 ignores this field, so it needs no level.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub clauses: Vec<Reason>,
}

impl LastRead {
    /// Returns `last_error` or an entry of `passed_over` with its codes, if those are stored.
    pub fn reason_of(&self, sentence: &str) -> Reason {
        let stored = self.clauses.iter().find(|reason| **reason == sentence);
        stored.cloned().unwrap_or_else(|| sentence.into())
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Meeting {
    pub from: Date,
    pub until: Date,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub title: String,
    /// The owner is out of office.
    #[serde(default)]
    pub away: bool,
}

impl UserCalendar {
    /// Returns the meetings of a calendar file from `now` on. `account` has the addresses of the user.
    pub fn meetings(
        &self,
        file: &[u8],
        account: &[String],
        now: Timestamp,
        max_bytes: usize,
    ) -> Result<(Vec<Meeting>, LastRead), BadCalendar> {
        let query = BusyQuery {
            from: now,
            until: Timestamp(now.0.saturating_add(DAYS * 86_400_000)),
            max_periods: MAX_MEETINGS,
            max_bytes,
            owner: &self.owner,
            account,
            time_zone: &self.time_zone,
        };
        let times = query.read(file)?;
        // The next reading of a URL may be whole. Until then the known meetings are better than a part of them.
        if times.is_cut_off && !self.url.is_empty() {
            return Err(BadCalendar::CutOff);
        }
        let last_read = LastRead {
            last_success: now.0,
            passed_over: times.passed_over,
            clauses: times.clauses,
            guessed: times.guessed,
            cut_at: times.cut_at.map(Timestamp::date),
            ..LastRead::default()
        };
        Ok((times.busy.into_iter().map(|busy| self.meeting(busy)).collect(), last_read))
    }

    /// Returns why `time_zone` has no effect, if no database has the zone.
    pub fn check_time_zone(&self) -> Result<(), String> {
        let name = self.time_zone.trim();
        let is_known = name.is_empty() || Zones::new(Definitions::default()).find(name).is_some();
        if is_known { Ok(()) } else { Err(unknown_zone(name)) }
    }

    /// Returns whether both calendars get the same meetings from the same URL.
    pub fn reads_like(&self, other: &UserCalendar) -> bool {
        (&self.url, &self.owner, &self.time_zone, self.shows_titles)
            == (&other.url, &other.owner, &other.time_zone, other.shows_titles)
    }

    /// Drops the latest meetings until the calendar is within the limit of stored documents.
    pub fn fit(&mut self) {
        while !self.busy.is_empty() && self.document().len() > STORED_DOCUMENT_BYTES {
            let kept = self.busy.len() * 9 / 10;
            if let Some(last_read) = &mut self.last_read {
                last_read.cut_at = Some(self.busy[kept].from);
            }
            self.busy.truncate(kept);
        }
    }

    /// Returns the document to store.
    pub fn document(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("texts and dates are valid JSON")
    }

    /// Returns the status during a meeting, and its note.
    pub fn status(&self, meeting: &Meeting) -> (Status, String) {
        let title = |otherwise: &str| match meeting.title.is_empty() {
            true => otherwise.to_owned(),
            false => meeting.title.clone(),
        };
        match meeting.away {
            true => (Status::Away, title("Out of office")),
            false if self.do_not_disturb => (Status::DoNotDisturb, title("In a meeting")),
            false => (Status::InConference, title("In a meeting")),
        }
    }

    fn meeting(&self, Busy { from, until, kind, summary }: Busy) -> Meeting {
        let title = summary.filter(|_| self.shows_titles).unwrap_or_default();
        let title = title.chars().take(TITLE).collect();
        Meeting { from: from.date(), until: until.date(), title, away: kind == EventKind::Away }
    }
}

impl Meeting {
    pub fn span(&self) -> Range<Timestamp> {
        let time = |date: Date| Timestamp(u64::try_from(date.as_millisecond()).unwrap_or(0));
        time(self.from)..time(self.until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_day_is_one_of_the_users_time_zone() {
        let file = b"BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART;VALUE=DATE:20260302\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";
        for (time_zone, from) in [("", "2026-03-02T00:00:00Z"), ("Europe/Berlin", "2026-03-01T23:00:00Z")] {
            let calendar = UserCalendar { time_zone: time_zone.into(), ..UserCalendar::default() };

            let (meetings, read) =
                calendar.meetings(file, &[], Timestamp(1_772_200_000_000), usize::MAX).unwrap();

            assert_eq!((meetings[0].from.to_string(), read.passed_over.len()), (from.to_owned(), 0));
        }
    }

    #[test]
    fn a_feed_that_ends_within_an_event_or_before_the_first_is_refused() {
        let feed = UserCalendar { url: "https://calendar.test/a.ics".into(), ..UserCalendar::default() };
        let file =
            "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nDTSTART:19700102T090000Z\r\nDURATION:PT1H\r\nEND:VEVENT\r\n";
        let read = |bytes| {
            feed.meetings(&file.as_bytes()[..bytes], &[], Timestamp(0), 1 << 20).map(|read| read.0.len())
        };

        assert_eq!(
            [20, 50, file.len()].map(read),
            [Err(BadCalendar::CutOff), Err(BadCalendar::CutOff), Ok(1)]
        );
    }

    #[test]
    fn a_calendar_with_titles_of_any_length_fits_into_a_stored_document() {
        for length in 1..=TITLE {
            let file = format!(
                "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART:20260302T090000Z\r\nDTEND:20260302T100000Z\r\n\
                 RRULE:FREQ=DAILY\r\nSUMMARY:{}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n",
                "会".repeat(length)
            );
            let calendar = UserCalendar { shows_titles: true, ..UserCalendar::default() };
            let (busy, read) =
                calendar.meetings(file.as_bytes(), &[], Timestamp(1_772_400_000_000), usize::MAX).unwrap();

            let mut calendar = UserCalendar { busy: busy.clone(), last_read: Some(read), ..calendar };
            calendar.fit();

            let (kept, cut_at) = (&calendar.busy, calendar.last_read.as_ref().unwrap().cut_at.unwrap());
            assert!(calendar.document().len() <= STORED_DOCUMENT_BYTES, "{length}");
            assert_eq!(cut_at.duration_since(kept[kept.len() - 1].from).as_hours(), 24, "{length}");
            assert!(kept.len() > 200 && busy.starts_with(kept), "{length}");
        }
    }

    const FILE: &[u8] =
        b"BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART:20260302T090000Z\r\nDTEND:20260302T100000Z\r\n\
        SUMMARY:Budget\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";

    #[test]
    fn titles_are_kept_only_for_those_who_show_them() {
        let now = Timestamp(1_772_400_000_000);
        for (shows_titles, note) in [(false, "In a meeting"), (true, "Budget")] {
            let calendar = UserCalendar { shows_titles, ..UserCalendar::default() };

            let (meetings, _) = calendar.meetings(FILE, &[], now, usize::MAX).unwrap();

            assert_eq!(meetings[0].from.to_string(), "2026-03-02T09:00:00Z");
            assert_eq!(calendar.status(&meetings[0]), (Status::InConference, note.to_owned()));
        }
    }
}
