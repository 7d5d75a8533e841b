//! The values of dates, times and durations (RFC 5545 section 3.3).

use jiff::Span;
use jiff::civil::{Date, DateTime, Time};

/// A DATE or DATE-TIME as it is written, before a time zone is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    Date(Date),
    Local(DateTime),
    Utc(DateTime),
}

/// The length of an event. Days are nominal: one with a change to or from summer time has 23 or 25 hours (section 3.3.6).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Length {
    pub days: i64,
    pub seconds: i64,
}

impl Moment {
    /// Reads `20260131`, `20260131T093000` and `20260131T093000Z`, also with the separators of ISO 8601.
    pub fn parse(text: &str) -> Option<Moment> {
        let text = text.trim().replace(['-', ':'], "");
        let Some((date, time)) = text.split_once(['T', 't']) else {
            return parse_date(&text).map(Moment::Date);
        };
        let (time, is_utc) = match time.strip_suffix(['Z', 'z']) {
            Some(time) => (time, true),
            None => (time, false),
        };
        let at = parse_date(date)?.to_datetime(parse_time(time)?);
        Some(if is_utc { Moment::Utc(at) } else { Moment::Local(at) })
    }

    /// Returns the date and time as they are written. A date begins at midnight.
    pub fn written(self) -> DateTime {
        match self {
            Moment::Date(date) => date.to_datetime(Time::midnight()),
            Moment::Local(at) | Moment::Utc(at) => at,
        }
    }
}

impl Length {
    /// More than any event, so that sums of a time and a length stay in the range of the calendar.
    const LONGEST: i64 = 100 * 366;

    pub fn days(days: i64) -> Length {
        Length { days: days.min(Length::LONGEST), seconds: 0 }
    }

    pub fn seconds(seconds: i64) -> Length {
        Length { days: 0, seconds: seconds.min(Length::LONGEST * 86_400) }
    }

    /// Reads a duration such as `PT1H30M`, `P2D` or `P1W`. A negative one is refused, because no event has it.
    pub fn parse(text: &str) -> Option<Length> {
        let span: Span = text.trim().parse().ok()?;
        let days = i64::from(span.get_weeks()) * 7 + i64::from(span.get_days());
        let minutes = i64::from(span.get_hours()) * 60 + span.get_minutes();
        let is_valid = span.get_years() == 0 && span.get_months() == 0 && !span.is_negative();
        is_valid.then(|| Length {
            days: Length::days(days).days,
            seconds: Length::seconds(minutes.saturating_mul(60).saturating_add(span.get_seconds())).seconds,
        })
    }

    /// Returns the days that an event touches at most.
    pub fn whole_days(self) -> i64 {
        self.days + self.seconds / 86_400 + 1
    }
}

/// Reads an offset from UTC such as `+0100` or `-033000`, in seconds.
pub fn parse_offset(text: &str) -> Option<i64> {
    let text = text.trim();
    let (sign, digits) = match text.strip_prefix('-') {
        Some(digits) => (-1, digits),
        None => (1, text.trim_prefix('+')),
    };
    let time = parse_time(digits)?;
    Some(sign * (i64::from(time.hour()) * 3600 + i64::from(time.minute()) * 60 + i64::from(time.second())))
}

/// Years from 1, which some programs write for the begin of a time zone, to 9900, so that sums stay in range.
fn parse_date(text: &str) -> Option<Date> {
    let [year, month, day] = [(0, 4), (4, 6), (6, 8)].map(|(from, to)| number(text, from, to));
    let year = year.filter(|year| (1..=9900).contains(year) && text.len() == 8)?;
    Date::new(year, month? as i8, day? as i8).ok()
}

/// Seconds may be absent. A leap second is the last second of its minute.
fn parse_time(text: &str) -> Option<Time> {
    let second = match text.len() {
        4 => 0,
        6 => number(text, 4, 6).map(|second| if second == 60 { 59 } else { second })?,
        _ => return None,
    };
    Time::new(number(text, 0, 2)? as i8, number(text, 2, 4)? as i8, second as i8, 0).ok()
}

/// Reads the digits at these places, at most four.
fn number(text: &str, from: usize, to: usize) -> Option<i16> {
    let digits = text.get(from..to)?;
    digits.bytes().all(|byte| byte.is_ascii_digit()).then(|| digits.parse().ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_and_times_are_read_in_all_their_forms() {
        for (text, expected) in [
            ("20260131", Some("2026-01-31")),
            ("20260131T093000", Some("2026-01-31T09:30:00")),
            (" 20260131T093000Z ", Some("2026-01-31T09:30:00Z")),
            ("2026-01-31T09:30:00Z", Some("2026-01-31T09:30:00Z")),
            ("20260131T0930", Some("2026-01-31T09:30:00")),
            ("20261231T235960Z", Some("2026-12-31T23:59:59Z")),
            ("00010101T000000", Some("0001-01-01T00:00:00")),
            ("20260230", None),
            ("20260131T250000", None),
            ("20260131T093061", None),
            ("2026013", None),
            ("99991231", None),
            ("+2260131", None),
            ("2026013é", None),
            ("", None),
            ("T", None),
            ("Z", None),
        ] {
            let read = Moment::parse(text).map(|moment| match moment {
                Moment::Date(date) => date.to_string(),
                Moment::Local(at) => at.to_string(),
                Moment::Utc(at) => format!("{at}Z"),
            });

            assert_eq!(read.as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn a_duration_has_nominal_days_and_exact_seconds() {
        for (text, expected) in [
            ("PT1H30M", Some((0, 5400))),
            ("P1DT12H", Some((1, 43_200))),
            ("P2W", Some((14, 0))),
            ("+PT15M", Some((0, 900))),
            ("PT0S", Some((0, 0))),
            ("P99999D", Some((36_600, 0))),
            ("-PT15M", None),
            ("P1M", None),
            ("P", None),
            ("1H", None),
            ("", None),
        ] {
            let expected = expected.map(|(days, seconds)| Length { days, seconds });

            assert_eq!(Length::parse(text), expected, "{text}");
        }
    }

    #[test]
    fn an_offset_has_a_sign_and_perhaps_seconds() {
        for (text, expected) in [
            ("+0100", Some(3600)),
            ("-0330", Some(-12_600)),
            ("+013015", Some(5415)),
            ("0000", Some(0)),
            ("+1", None),
            ("+01é", None),
            ("--100", None),
        ] {
            assert_eq!(parse_offset(text), expected, "{text}");
        }
    }
}
