//! Reads a point in time: a date, optionally a time, and optionally a time zone. Without a zone it is in UTC.

use std::ops::RangeInclusive;

use jiff::civil::{DateTime, Time};
use jiff::fmt::temporal::Pieces;
use jiff::tz::{Offset, TimeZone, TimeZoneDatabase};
use jiff::{SignedDuration, Timestamp};

use crate::BadInput;
use crate::digits::{is_blank, is_digits};
use crate::tokens::{self, DAY, Flaw, Token, Tokens};

const EXAMPLES: [&str; 2] = ["2026-03-01, 2026-03-01T08:00:00Z", "2026-03-01 08:00 Europe/Vienna"];
/// The offsets that zones have, in seconds. Another one is usually the end of a span, as in `08:00-17:00`.
const OFFSETS: RangeInclusive<i32> = -12 * 3600..=14 * 3600;
const NO_OFFSET: &str = "ends with a second time, or with an offset that no zone has";

/// Which moment a date without a time means.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum DayEdge {
    Begin,
    /// The midnight after the day, so that a range includes the day.
    End,
}

/// Reads a moment. One after the end of the calendar is [`Timestamp::MAX`].
pub fn moment(text: &str, edge: DayEdge) -> Result<Timestamp, BadInput> {
    read(text.trim_matches(is_blank), edge)
        .map_err(|flaw| flaw.of(text, reasons::examples(&EXAMPLES[0], &EXAMPLES[1])))
}

/// Reads a time of day such as `17:30`, and returns the minutes from midnight.
pub fn minute_of_day(text: &str) -> Result<u16, BadInput> {
    let read = || -> Result<u16, Flaw> {
        let tokens = tokens::split(text)?;
        let mut rest = Tokens(&tokens);
        let clock = rest.clock()?.filter(|_| rest.0.is_empty());
        Ok(clock.ok_or("is not a time of day")?.minute % DAY)
    };
    read().map_err(|flaw| flaw.of(text, reasons::example(&"17:30")))
}

fn read(text: &str, edge: DayEdge) -> Result<Timestamp, Flaw> {
    // A query decodes the `+` of an offset to a space.
    let with_plus = || text.rsplit_once(' ').map(|(time, offset)| format!("{time}+{offset}"));
    let exact = |text: &str| Some((text.parse().ok()?, Pieces::parse(text).ok()?.to_numeric_offset()?));
    match exact(text).or_else(|| exact(&with_plus()?)) {
        Some((at, offset)) if OFFSETS.contains(&offset.seconds()) => return Ok(at),
        Some(_) => return Err(NO_OFFSET.into()),
        None => {}
    }
    if is_digits(text) && matches!(text.len(), 10 | 13) {
        return Err("is a Unix time, not a date".into());
    }
    let (text, zone) = without_zone(text)?;
    let local = local(text, edge).or_else(|flaw| {
        // The other forms of ISO 8601, such as 20260301T0800 and fractions of a second.
        let is_iso = text.contains(['T', 't', ':']) && text.ends_with(|last: char| last.is_ascii_digit());
        text.parse().ok().filter(|_| is_iso).ok_or(flaw)
    })?;
    let at = zone.to_ambiguous_timestamp(local);
    // In some zones the clocks change at midnight, and the day has a begin nevertheless.
    if at.is_ambiguous() && local.time() != Time::MIN {
        let reason = reasons::ambiguous().because("the clocks of that zone skip or repeat this time");
        return Err(Flaw::new(reason, "write an offset such as +01:00 instead of the zone"));
    }
    Ok(at.compatible().unwrap_or(if local.year() < 0 { Timestamp::MIN } else { Timestamp::MAX }))
}

/// Splits off `UTC`, `Europe/Vienna`, `[Europe/Vienna]` or `+01:00` at the end.
fn without_zone(text: &str) -> Result<(&str, TimeZone), Flaw> {
    let Some((before, last)) = text.trim_end_matches(']').rsplit_once([' ', '[']) else {
        return Ok((text, TimeZone::UTC));
    };
    let zone = if ["UTC", "GMT", "Z"].iter().any(|name| last.eq_ignore_ascii_case(name)) {
        TimeZone::UTC
    } else if last.starts_with(['+', '-']) {
        let at = format!("1970-01-01T00:00{last}").parse::<Timestamp>().ok();
        let offset = at.and_then(|at| Offset::from_seconds(i32::try_from(-at.as_second()).ok()?).ok());
        let offset = offset.ok_or("has an offset that is not written as +01:00")?;
        TimeZone::fixed(Some(offset).filter(|offset| OFFSETS.contains(&offset.seconds())).ok_or(NO_OFFSET)?)
    } else if last.starts_with(char::is_alphabetic) && last.contains('/') {
        jiff::tz::db()
            .get(last)
            .or_else(|_| TimeZoneDatabase::bundled().get(last))
            .map_err(|_| "has a time zone that is not in the IANA database")?
    } else {
        return Ok((text, TimeZone::UTC));
    };
    Ok((before.trim_end(), zone))
}

fn local(text: &str, edge: DayEdge) -> Result<DateTime, Flaw> {
    let tokens = tokens::split(text)?;
    let mut rest = Tokens(&tokens);
    let date = rest.date()?.ok_or("does not begin with a date")?;
    let _ = rest.take_word(&["t"]) || rest.take(',');
    let seconds = match (rest.clock()?, edge) {
        (Some(clock), _) => i64::from(clock.minute) * 60 + i64::from(clock.second),
        (None, DayEdge::Begin) => 0,
        (None, DayEdge::End) => i64::from(DAY) * 60,
    };
    match rest.0 {
        [] => Ok(date.at(0, 0, 0, 0).saturating_add(SignedDuration::from_secs(seconds))),
        [Token::Word(_)] => {
            Err("ends with a word that is no offset and no time zone of the IANA database".into())
        }
        _ => Err("has more than a date, a time and a time zone".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_date_includes_its_day_in_every_form() {
        for text in [
            "2026-12-26",
            "20261226",
            "26.12.2026",
            "12/26/2026",
            "2026/12/26",
            "26-Dec-2026",
            " Dec 26, 2026",
        ] {
            let edges = [DayEdge::Begin, DayEdge::End].map(|edge| moment(text, edge).unwrap().to_string());

            assert_eq!(edges, ["2026-12-26T00:00:00Z", "2026-12-27T00:00:00Z"], "{text}");
        }
        assert_eq!(moment("9999-12-31", DayEdge::End), Ok(Timestamp::MAX));
    }

    #[test]
    fn a_time_is_in_its_zone_or_else_in_utc() {
        for text in [
            "2026-03-01T14:00:00Z",
            "2026-03-01T15:00:00+01:00",
            "2026-03-01T15:00:00 01:00",
            "2026-03-01 09:00:00 -0500",
            "2026-03-01T14:00",
            "2026-03-01 14:00:00.000",
            "20260301T1400",
            "1.3.2026, 2 p.m. UTC",
            "2026-03-01 15:00 Europe/Vienna",
            "2026-03-01T15:00[Europe/Vienna]",
        ] {
            assert_eq!(moment(text, DayEdge::End).unwrap().to_string(), "2026-03-01T14:00:00Z", "{text}");
        }
    }

    #[test]
    fn another_text_is_refused_with_its_cause() {
        for (text, reason) in [
            ("", "does not begin with a date"),
            ("yesterday", "does not begin with a date"),
            ("12:00", "does not begin with a date"),
            ("1970-13-01", "no calendar"),
            ("03/01/2026", "ambiguous"),
            ("1.3.26", "year of four digits"),
            ("1772373600", "Unix time"),
            ("2026-03-01 25:00", "00:00 to 24:00"),
            ("2026-03-01 08:00-17:00", "second time"),
            ("2026-03-01 08:00 17:00", "second time"),
            ("1.3.2026 08:00 -17:00", "second time"),
            ("2026-03-01 08:00 CST", "no time zone"),
            ("2026-03-01 08:00 Europe/Wien", "IANA"),
            ("2026-10-25 02:30 Europe/Vienna", "ambiguous"),
        ] {
            let bad = moment(text, DayEdge::Begin).unwrap_err();

            assert!(bad.fault_of("").to_string().contains(reason), "{bad}");
        }
    }
}
