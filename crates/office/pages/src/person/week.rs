//! Hours as a grid with a row for each day of the week.
//!
//! The rows of the field `NAME` are sent as `NAME.Mon` to `NAME.Sun`. `NAME` itself has the hours that fit no row, such as dates. So a
//! form without a grid, which sends all hours as `NAME`, means the same.

use notation::Hours;

use crate::language::{Phrase, t};
use crate::visitor::Fields;

/// As the notation of hours writes them.
pub const DAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
const WHOLE_DAY: &str = "00:00-24:00";

#[derive(Debug, Default, PartialEq)]
pub struct WeekHours {
    /// The times of each day, such as `08:00-12:00, 13:00-17:00`.
    pub days: [String; 7],
    pub rest: String,
}

/// A row that is not understood.
#[derive(Debug)]
pub struct BadDay {
    pub day: &'static str,
    pub reason: String,
}

impl WeekHours {
    /// Distributes stored hours, which have `; ` between them, over the days.
    pub fn of_stored(text: &str) -> WeekHours {
        let mut week = WeekHours::default();
        for line in text.split("; ").filter(|line| !line.is_empty()) {
            let Some((days, times)) = weekly(line) else {
                append(&mut week.rest, "; ", line);
                continue;
            };
            // The year 2024 began on a Monday.
            for (day, row) in (1..).zip(&mut week.days) {
                if days.hold(jiff::civil::date(2024, 1, day).at(12, 0, 0, 0)) {
                    append(row, ", ", times);
                }
            }
        }
        week
    }

    pub fn of_form(typed: &Fields, name: &str) -> WeekHours {
        let days = DAYS.map(|day| typed.get(&row_name(name, day)).to_owned());
        WeekHours { days, rest: typed.get(name).to_owned() }
    }

    /// Returns the hours in their notation, with one entry for all days that have the same times.
    pub fn to_notation(&self) -> Result<String, BadDay> {
        let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
        for (day, row) in DAYS.into_iter().zip(&self.days).filter(|(_, row)| !row.is_empty()) {
            let times = read_times(row).map_err(|reason| BadDay { day, reason })?;
            match groups.iter_mut().find(|(known, _)| *known == times) {
                Some((_, days)) => days.push(day),
                None => groups.push((times, vec![day])),
            }
        }
        let mut text = String::new();
        for (times, days) in groups {
            append(&mut text, "; ", &format!("{} {times}", days.join(" ")));
        }
        append(&mut text, "; ", &self.rest);
        Ok(text)
    }
}

pub fn row_name(name: &str, day: &str) -> String {
    format!("{name}.{day}")
}

pub fn day_labels() -> [Phrase; 7] {
    [t("time-mon"), t("time-tue"), t("time-wed"), t("time-thu"), t("time-fri"), t("time-sat"), t("time-sun")]
}

/// Returns the whole days and the times of a stored line; `None` if the line has dates.
fn weekly(line: &str) -> Option<(Hours, &str)> {
    let (days, times) =
        line.split_at(line.find(|letter: char| letter.is_ascii_digit()).unwrap_or(line.len()));
    let times = if times.is_empty() { WHOLE_DAY } else { times };
    let days = Hours::restored(if days.is_empty() { "daily" } else { days }).ok()?;
    begins_with_time(times).then_some((days, times))
}

/// Returns the times of a row in their stored form.
fn read_times(row: &str) -> Result<String, String> {
    let refusal = || t("me-bad-times").with("value", notation::quoted(row)).to_string();
    let mut times = String::new();
    for hours in Hours::read(row).map_err(|_| refusal())? {
        let stored = hours.to_string();
        if !begins_with_time(&stored) {
            return Err(refusal());
        }
        append(&mut times, ", ", &stored);
    }
    Ok(times)
}

/// Stored hours have their dates and days before their times.
fn begins_with_time(stored: &str) -> bool {
    stored.find(':') == Some("08".len())
}

fn append(text: &mut String, separator: &str, part: &str) {
    if !text.is_empty() && !part.is_empty() {
        text.push_str(separator);
    }
    text.push_str(part);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_hours_are_distributed_over_the_days() {
        let week =
            WeekHours::of_stored("Mon-Tue, Thu 08:00-12:00; Tue 22:00-06:00; Sun; 2090-12-24 08:00-12:00");

        assert_eq!(
            week.days,
            ["08:00-12:00", "08:00-12:00, 22:00-06:00", "", "08:00-12:00", "", "", WHOLE_DAY]
        );
        assert_eq!(week.rest, "2090-12-24 08:00-12:00");
    }

    #[test]
    fn the_grid_returns_the_hours_that_it_shows() {
        for stored in ["22:00-06:00", "Mon-Thu 08:00-12:00, 13:00-17:15; Fri 00:00-24:00; 2090-12-24"] {
            let text = WeekHours::of_stored(stored).to_notation().unwrap();

            assert_eq!(Hours::read(&text).unwrap(), Hours::read(stored).unwrap(), "{text}");
        }
    }

    #[test]
    fn a_row_takes_german_times() {
        assert_eq!(read_times("8 bis 17 Uhr").unwrap(), "08:00-17:00");
        assert_eq!(
            Hours::read("24.12.2090 8-17 Uhr").unwrap(),
            Hours::read("2090-12-24 08:00-17:00").unwrap()
        );
    }

    #[test]
    fn a_row_takes_only_times() {
        for row in ["9-5", "8", "Fri 8-12", "8-12; Sun", "2090-12-24", "geöffnet"] {
            let typed = Fields::parse(format!("h.Mon=8-17&h.Tue={row}").as_bytes());

            assert_eq!(WeekHours::of_form(&typed, "h").to_notation().unwrap_err().day, "Tue", "{row}");
        }
    }
}
