//! How a status, a time and a duration are shown.

use askama::filters::{Html, escape};
use http_api::long_lists::{ListExcerpt, ListRow, RowChoice};
use presence::compositor::SourceOrigin;
use presence::status::Status;
use presence::time::Timestamp;
use proto::v1;

use super::language::{t, without_error_number};

/// The source of a note without a status. It is a source of its own, so that the note replaces no choice.
pub const NOTE_SOURCE: &str = "portal:note";
pub const DAY: u64 = 86_400;
/// The statuses that a person can choose, with the digits of the voice menu in this order.
pub const CHOICES: [Status; 6] = [
    Status::Available,
    Status::Away,
    Status::Chat,
    Status::DoNotDisturb,
    Status::Custom,
    Status::Unreachable,
];

pub fn is_number(text: &str) -> bool {
    notation::normalise_number(text).is_some()
}

pub fn label(status: Status) -> String {
    String::from(match status {
        Status::DoNotDisturb => t("status-do-not-disturb"),
        Status::Ringing => t("status-ringing"),
        Status::OnThePhone => t("status-on-the-phone"),
        Status::InConference => t("status-in-conference"),
        Status::Occupied => t("status-occupied"),
        Status::Custom => t("status-custom"),
        Status::Chat => t("status-chat"),
        Status::Away => t("status-away"),
        Status::Available => t("status-available"),
        Status::Unreachable => t("status-unreachable"),
    })
}

/// Returns the name of a status in a manager's answer for people; `basic` counts if there is none.
pub fn status_label(status: &str, basic: &str) -> String {
    stated(status, basic).map(label).unwrap_or_default()
}

/// Returns the name of a person's role for people. An empty name and the role of another release stay as they are.
pub fn role_label(role: impl AsRef<str>) -> String {
    String::from(match role.as_ref() {
        "user" => t("account-role-user"),
        "reception" => t("account-role-reception"),
        "administrator" => t("account-role-administrator"),
        other => return other.to_owned(),
    })
}

/// Returns the status that a source states by its name, or else by `basic`.
pub fn stated(status: &str, basic: &str) -> Option<Status> {
    Status::parse(status).or(match basic {
        "open" => Some(Status::Available),
        "closed" => Some(Status::Unreachable),
        _ => None,
    })
}

/// Returns subscriptions in the order of their watchers.
pub fn subscriptions(watchers: &[v1::Watcher]) -> Vec<v1::Watcher> {
    let mut rows = watchers.to_vec();
    rows.sort_by(|one, other| (short(&one.watcher), &one.event).cmp(&(short(&other.watcher), &other.event)));
    rows
}

/// A point in time, for `<time>`.
pub struct Moment {
    pub iso: String,
    /// In UTC. A script replaces it by the time of the reader.
    pub text: String,
}

impl Moment {
    /// Formats milliseconds since 1970.
    pub fn of(milliseconds: u64) -> Moment {
        let at = Timestamp(milliseconds).date();
        let text = t("time-moment")
            .with("day", at.strftime("%-d"))
            .with("month", at.strftime("%b"))
            .with("year", at.strftime("%Y"))
            .with("time", at.strftime("%H:%M"));
        Moment { iso: format!("{at:.0}"), text: text.into() }
    }

    pub fn in_seconds(seconds: u64) -> Moment {
        Moment::of((super::session::unix_now() + seconds) * 1000)
    }
}

/// Writes a duration with its two largest units.
pub fn span(seconds: u64) -> String {
    let (days, hours, minutes) = (seconds / 86_400, seconds / 3600 % 24, seconds / 60 % 60);
    String::from(match (days, hours, minutes) {
        (0, 0, 0) => t("time-seconds").count(seconds),
        (0, 0, minutes) => t("time-minutes").count(minutes),
        (0, hours, 0) => t("time-hours").count(hours),
        (0, hours, minutes) => t("time-hours-minutes").count(hours).with("minutes", minutes),
        (days, 0, _) => t("time-days").count(days),
        (days, hours, _) => t("time-days-hours").count(days).with("hours", hours),
    })
}

/// Returns the name of a source for people.
pub fn source_label(source: &str) -> String {
    String::from(match source.split_once(' ') {
        Some(("phone", address)) => t("source-phone").with("address", address),
        _ if source == "portal" || source == NOTE_SOURCE => t("source-page"),
        _ if source == "feature-code" => t("source-code"),
        _ if source == "ctl" => t("source-ctl"),
        _ if source == "icalendar" => t("source-calendar"),
        _ if source.starts_with("vedette-teams:") => return "Microsoft Teams".to_owned(),
        _ if is_observed_call(source) => t("source-call"),
        _ if SourceOrigin::of_source(source) == SourceOrigin::Pbx => t("source-pbx"),
        _ => return source.to_owned(),
    })
}

/// Returns whether a source is a call that a dispatcher relays.
pub fn is_observed_call(source: &str) -> bool {
    source.starts_with("call:")
}

/// Returns an address without `sip:`.
pub fn short(uri: &str) -> &str {
    uri.trim_prefix("sip:")
}

/// Returns a sentence of a finding as HTML, with the commands and settings between backticks as code. A sentence may quote a name that a
/// user has chosen, so all of it is escaped.
pub fn with_code(sentence: &str) -> String {
    let Ok(escaped) = escape(without_error_number(sentence), Html);
    let escaped = escaped.to_string();
    let mut html = String::new();
    let mut rest = escaped.as_str();
    while let Some((before, after)) = rest.split_once('`')
        && let Some((code, after)) = after.split_once('`')
    {
        html += &format!("{before}<code>{code}</code>");
        rest = after;
    }
    html + rest
}

/// Returns the rows that a page of the status has of lists that may be long.
pub fn excerpt<T: ListRow>(all: &[T]) -> ListExcerpt<'_, T> {
    ListExcerpt::of(all, RowChoice::FirstProblems)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backticks_mark_code_and_all_text_stays_text() {
        let html = with_code("Run `ctl <b>` at <i>`m1.");

        assert_eq!(html, "Run <code>ctl &#60;b&#62;</code> at &#60;i&#62;`m1.");
    }

    #[test]
    fn an_error_loses_only_the_number_of_the_operating_system() {
        let error = "pbx (5038): Connection refused (os error 111); check the address (os error";

        assert_eq!(
            without_error_number(error),
            "pbx (5038): Connection refused; check the address (os error"
        );
    }

    #[test]
    fn a_duration_has_at_most_two_units() {
        let spans = [59, 60, 3_600, 5_400, 86_400, 90_000, 200_000].map(span);

        assert_eq!(spans, ["59 s", "1 min", "1 h", "1 h 30 min", "1 day", "1 d 1 h", "2 d 7 h"]);
    }
}
