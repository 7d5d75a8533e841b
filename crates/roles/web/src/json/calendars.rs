//! The calendar of a user, with how its reading went.

use calendar::{Guessed, LastRead, UserCalendar};
use presence::time::Timestamp;
use proto::v1;
use serde::Serialize;

use super::Health;

#[derive(Debug, Serialize)]
pub struct ShownCalendar {
    #[serde(flatten)]
    calendar: UserCalendar,
    health: Health,
    #[serde(skip_serializing_if = "Option::is_none")]
    guessed: Option<Guessed>,
    /// The time from which the calendar has more meetings than are kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    cut_at: Option<jiff::Timestamp>,
    /// In the answer to a PUT: what of the request was passed over, with the reasons.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub passed_over: Vec<String>,
    /// In the answer to a PUT: billing has no account with the address.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub warning: String,
}

impl ShownCalendar {
    /// The fields that only answers have. A client may send them back.
    pub const READ_ONLY: [&str; 6] = ["warning", "health", "guessed", "cut_at", "passed_over", "last_read"];

    pub fn new(mut calendar: UserCalendar, now: Timestamp) -> ShownCalendar {
        let LastRead { last_success, last_failure, last_error, mut passed_over, guessed, cut_at } =
            calendar.last_read.take().unwrap_or_default();
        if let Some(owner) = &guessed.owner {
            passed_over.push(format!("the owner is guessed to be {owner}; set `owner` if that is wrong"));
        }
        if let Some(zone) = &guessed.time_zone {
            passed_over
                .push(format!("the time zone is guessed to be {zone}; set `time_zone` if that is wrong"));
        }
        // The meetings of a URL are renewed.
        let end = cut_at.filter(|_| calendar.url.is_empty());
        let cut = end
            .map(|end| format!("the meetings from {end} on are not kept; send the file again, or set a URL"));
        passed_over.extend(cut.clone());
        let mut health = v1::Health { last_success, last_failure, last_error, passed_over };
        if let Some((end, reason)) = end.filter(|end| *end <= now.date()).zip(cut) {
            let end = u64::try_from(end.as_millisecond()).unwrap_or_default();
            (health.last_failure, health.last_error) = (end.max(last_success.saturating_add(1)), reason);
        }
        let guessed = Some(guessed).filter(|guessed| *guessed != Guessed::default());
        ShownCalendar {
            calendar,
            health: health.into(),
            guessed,
            cut_at,
            passed_over: Vec::new(),
            warning: String::new(),
        }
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

        assert_eq!((&*before.status, &*after.status), ("ok", "failing"));
        assert!(before.passed_over[0].contains("from 1970-01-01T00:00:05Z on"), "{before:?}");
    }
}
