//! Time conditions: `Mon-Fri 08:00-18:00`, `22:00-06:00`, `2026-12-24 - 2027-01-06`, or all parts together.
//!
//! They refer to the clock on the user's wall. If that is set back from 3:00 to 2:00, `02:15-02:45` holds twice on that day; if
//! it is set forward, not at all. Hours over midnight belong to the day on which they begin.

mod read;

use std::fmt;

use jiff::civil::{Date, DateTime};

use crate::tokens::{DAY, DAYS, clock_text};

const ALL_DAYS: u8 = 0x7F;

/// Holds in the times of the days that are in the dates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hours {
    /// The first and the last day of each range. All dates if empty.
    dates: Vec<(Date, Date)>,
    /// A bit for each day of the week, Monday first.
    days: u8,
    /// The whole day if empty.
    times: Vec<Times>,
}

/// In minutes from midnight. `to` is excluded; if it is less than `from`, it is on the next day.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Times {
    from: u16,
    to: u16,
}

const WHOLE_DAY: &[Times] = &[Times { from: 0, to: DAY }];

impl Hours {
    pub fn hold(&self, at: DateTime) -> bool {
        let minute = at.hour() as u16 * 60 + at.minute() as u16;
        let begins_on = |day: Date| {
            let is_in_dates = self.dates.iter().any(|&(first, last)| (first..=last).contains(&day));
            (self.dates.is_empty() || is_in_dates) && self.is_weekday(day)
        };
        let (today, yesterday) = (begins_on(at.date()), at.date().yesterday().is_ok_and(begins_on));
        self.times().iter().any(|times| match times.is_over_midnight() {
            false => today && (times.from..times.to).contains(&minute),
            true => today && minute >= times.from || yesterday && minute < times.to,
        })
    }

    /// Returns when the hours begin or end next.
    pub fn next_boundary(&self, after: DateTime) -> Option<DateTime> {
        let yesterday = after.date().yesterday().unwrap_or(after.date());
        let always = [(Date::MIN, Date::MAX)];
        let dates = if self.dates.is_empty() { &always } else { &self.dates[..] };
        let days = dates.iter().flat_map(|&(first, last)| {
            // Hours of yesterday may end today, and each day of the week comes within the seven days after it.
            first.max(yesterday).series(jiff::Span::new().days(1)).take(9).take_while(move |&day| day <= last)
        });
        let boundaries = days.filter(|&day| self.is_weekday(day)).flat_map(|day| {
            self.times().iter().flat_map(move |times| {
                let last = if times.is_over_midnight() { day.tomorrow().ok() } else { Some(day) };
                [minute_of(day, times.from), last.and_then(|day| minute_of(day, times.to))]
            })
        });
        boundaries.flatten().filter(|&boundary| boundary > after).min()
    }

    /// Returns how many ranges of times on ranges of dates these are.
    pub fn count(&self) -> usize {
        self.dates.len().max(1) * self.times.len().max(1)
    }

    fn times(&self) -> &[Times] {
        if self.times.is_empty() { WHOLE_DAY } else { &self.times }
    }

    fn is_weekday(&self, day: Date) -> bool {
        self.days >> day.weekday().to_monday_zero_offset() & 1 == 1
    }
}

impl Times {
    fn is_over_midnight(&self) -> bool {
        self.to < self.from
    }
}

fn minute_of(day: Date, minute: u16) -> Option<DateTime> {
    match minute {
        DAY.. => day.tomorrow().ok().map(|next| next.at(0, 0, 0, 0)),
        minute => Some(day.at((minute / 60) as i8, (minute % 60) as i8, 0, 0)),
    }
}

impl fmt::Display for Hours {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dates = self.dates.iter().map(|(first, last)| match first == last {
            true => first.to_string(),
            false => format!("{first} - {last}"),
        });
        let times =
            self.times.iter().map(|times| format!("{}-{}", clock_text(times.from), clock_text(times.to)));
        let (dates, times) = (dates.collect::<Vec<_>>().join(", "), times.collect::<Vec<_>>().join(", "));
        let days = match self.days {
            ALL_DAYS if !dates.is_empty() || !times.is_empty() => String::new(),
            days => days_text(days),
        };
        let parts = [dates, days, times];
        f.write_str(&parts.iter().filter(|part| !part.is_empty()).cloned().collect::<Vec<_>>().join(" "))
    }
}

/// Formats days as `Mon-Wed, Sat`.
fn days_text(days: u8) -> String {
    let is_set = |day: usize| day < DAYS.len() && days >> day & 1 == 1;
    let name = |day: usize| format!("{}{}", DAYS[day][..1].to_uppercase(), &DAYS[day][1..3]);
    let begins = (0..DAYS.len()).filter(|&day| is_set(day) && (day == 0 || !is_set(day - 1)));
    let ranges = begins.map(|first| {
        let last = (first..DAYS.len()).take_while(|&day| is_set(day)).last().unwrap_or(first);
        if first == last { name(first) } else { format!("{}-{}", name(first), name(last)) }
    });
    ranges.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-07-27 is a Monday.
    #[test]
    fn hours_hold_from_their_first_minute_until_before_their_last() {
        for (hours, inside, outside) in [
            (
                "Mon-Fri 08:00-18:00",
                &["2026-07-27T08:00", "2026-07-31T17:59:59.999"][..],
                &["2026-07-27T07:59:59.999", "2026-07-31T18:00", "2026-08-01T12:00"][..],
            ),
            (
                "22:00-06:00",
                &["2026-07-27T22:00", "2026-07-27T00:00", "2026-07-27T05:59"],
                &["2026-07-27T06:00"],
            ),
            (
                "Fri 22:00-06:00",
                &["2026-07-31T22:00", "2026-08-01T05:59"],
                &["2026-07-31T05:59", "2026-08-01T22:00", "2026-08-01T06:00"],
            ),
            ("Sun 20:00-24:00", &["2026-08-02T23:59:59"], &["2026-08-03T00:00", "2026-08-02T00:00"]),
            (
                "Sat, Sun",
                &["2026-08-01T00:00", "2026-08-02T23:59"],
                &["2026-07-31T23:59", "2026-08-03T00:00"],
            ),
            ("Sat-Mon", &["2026-08-01T00:00", "2026-08-03T12:00"], &["2026-08-04T00:00"]),
            (
                "2026-12-24",
                &["2026-12-24T00:00", "2026-12-24T23:59"],
                &["2026-12-25T00:00", "2027-12-24T12:00"],
            ),
            (
                "2026-12-24 - 2027-01-06",
                &["2026-12-24T00:00", "2026-12-31T12:00", "2027-01-06T23:59"],
                &["2026-12-23T23:59", "2027-01-07T00:00"],
            ),
            (
                "2026-12-24 - 2027-01-06 Mon-Fri 22:00-02:00",
                &["2026-12-25T23:00", "2026-12-26T01:00", "2027-01-07T01:00"],
                &["2026-12-24T01:00", "2026-12-26T23:00", "2027-01-07T23:00"],
            ),
            ("08:00-12:00, 13:00-17:00", &["2026-08-01T08:00", "2026-08-01T13:00"], &["2026-08-01T12:30"]),
            ("00:00-24:00", &["2026-08-01T00:00", "2026-08-01T23:59:59"], &[]),
        ] {
            let parsed = Hours::restored(hours).unwrap();

            for at in inside {
                assert!(parsed.hold(at.parse().unwrap()), "{hours} does not hold at {at}");
            }
            for at in outside {
                assert!(!parsed.hold(at.parse().unwrap()), "{hours} holds at {at}");
            }
        }
    }

    #[test]
    fn boundaries_follow_each_other() {
        for (hours, boundaries) in [
            ("Mon-Fri 08:00-18:00", &["2026-07-31T08:00", "2026-07-31T18:00", "2026-08-03T08:00"][..]),
            ("Fri 22:00-06:00", &["2026-07-31T06:00", "2026-07-31T22:00", "2026-08-01T06:00"][1..]),
            ("Thu", &["2026-07-31T00:00", "2026-08-06T00:00", "2026-08-07T00:00"]),
            ("2026-12-24", &["2026-12-24T00:00", "2026-12-25T00:00"]),
            ("2020-12-24", &[]),
        ] {
            let parsed = Hours::restored(hours).unwrap();
            let mut at: DateTime = "2026-07-30T20:00".parse().unwrap();

            for expected in boundaries {
                at = parsed.next_boundary(at).unwrap();
                assert_eq!(at, expected.parse().unwrap(), "{hours}");
            }
        }
        assert_eq!(Hours::restored("9999-12-31").unwrap().next_boundary(DateTime::MAX), None);
        assert!(!Hours::restored("2026-12-24").unwrap().hold(DateTime::MIN));
    }
}
