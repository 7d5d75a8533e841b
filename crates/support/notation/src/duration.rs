//! Reads a length of time: a number in the unit of its place, numbers with units (`1h 30min`), `01:30:00` or ISO 8601 (`PT1H30M`).

use reasons::Predicate;

use crate::BadInput;
use crate::digits::{is_blank, is_digits};

const TOO_LONG: &str = "is too long";
/// Larger floats do not represent all integers.
const LARGEST: f64 = 9_007_199_254_740_991.0;

const SECOND: u64 = 1_000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// The unit of a number without one, and of the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeUnit {
    Milliseconds,
    Seconds,
    Days,
}

/// Reads a duration, and returns how many of `unit` it has. A part of the unit is refused, not rounded.
pub fn duration(text: &str, unit: TimeUnit) -> Result<u64, BadInput> {
    let text = text.trim_matches(is_blank);
    if let Some(number) = whole_number(text) {
        return Ok(number);
    }
    let (name, length) = match unit {
        TimeUnit::Milliseconds => ("milliseconds", 1),
        TimeUnit::Seconds => ("seconds", SECOND),
        TimeUnit::Days => ("days", DAY),
    };
    if text.strip_suffix('M').is_some_and(|number| is_digits(number.trim_end())) {
        return Err(BadInput::new(
            text,
            reasons::ambiguous().because("it may be minutes or months"),
            "write min or d as the unit",
        ));
    }
    let bad = |flaw| BadInput::new(text, flaw, reasons::examples(&"90s, 15min, 1h 30min", &"7d"));
    let milliseconds = milliseconds(&text.to_lowercase()).map_err(bad)?;
    match milliseconds.is_multiple_of(length) {
        true => Ok(milliseconds / length),
        // Rounding would give 0, which as a time to keep data deletes the data. The writer of `12m` meant months.
        false if unit == TimeUnit::Days && milliseconds < DAY => Err(BadInput::new(
            text,
            "is less than a day",
            "write days or weeks, such as 365d; m means minutes",
        )),
        false => Err(BadInput::new(text, format!("is not a whole number of {name}"), "round it")),
    }
}

/// Parses an integer from 0 as programs and spreadsheets write it: `3600`, `3600.0` or `3.6e3`.
pub fn whole_number(text: &str) -> Option<u64> {
    let text = text.trim();
    // The point of `1.000` may separate thousands.
    if text.strip_suffix(".000").is_some_and(|before| before.len() <= 3 && before != "0") {
        return None;
    }
    let is_whole = |number: &f64| (0.0..=LARGEST).contains(number) && number.fract() == 0.0;
    text.parse().ok().or_else(|| text.parse().ok().filter(is_whole).map(|number| number as u64))
}

fn milliseconds(text: &str) -> Result<u64, Predicate> {
    if text.starts_with('-') {
        return Err("is negative".into());
    }
    if let Some(iso) = text.strip_prefix('p') {
        let (days, time) = iso.split_once('t').unwrap_or((iso, ""));
        // Before the T an M means months.
        return with_units(&format!("{}{time}", days.replace('m', "months")));
    }
    match text.split(':').collect::<Vec<_>>()[..] {
        [_] => with_units(text),
        [first, second] if is_digits(first) && is_digits(second) => Err(reasons::ambiguous()
            .because("it may be hours and minutes, minutes and seconds, or a time of day")),
        [hours, minutes, seconds] if [hours, minutes, seconds].into_iter().all(is_digits) => {
            with_units(&format!("{hours}h{minutes}m{seconds}s"))
        }
        _ => Err(reasons::duration()),
    }
}

fn with_units(text: &str) -> Result<u64, Predicate> {
    let (mut rest, mut sum) = (text, 0_u64);
    loop {
        let (number, behind) = split_while(rest, |character| matches!(character, '0'..='9' | '.' | ','));
        let (unit, behind) = split_while(behind.trim_start_matches(is_blank), char::is_alphabetic);
        let (whole, fraction) = number.split_once(['.', ',']).unwrap_or((number, "0"));
        if !is_digits(whole) || !is_digits(fraction) || fraction.len() > 6 {
            return Err(reasons::duration());
        }
        if fraction.len() == 3 && whole != "0" {
            return Err(reasons::ambiguous().because("its point or comma may separate thousands or decimals"));
        }
        if unit.is_empty() && !behind.is_empty() {
            return Err(reasons::duration());
        }
        let scale = 10_u64.pow(fraction.len() as u32);
        let scaled: u64 = [whole, fraction].concat().parse().map_err(|_| TOO_LONG)?;
        let scaled = scaled.checked_mul(length_of(unit)?).ok_or(TOO_LONG)?;
        if !scaled.is_multiple_of(scale) {
            return Err("has a part of a millisecond".into());
        }
        sum = sum.checked_add(scaled / scale).ok_or(TOO_LONG)?;
        rest = behind.trim_start_matches(|character| is_blank(character) || matches!(character, ',' | '.'));
        rest = rest.trim_prefix("and ");
        if rest.is_empty() {
            return Ok(sum);
        }
    }
}

/// Returns the milliseconds of a unit.
fn length_of(unit: &str) -> Result<u64, Predicate> {
    Ok(match unit {
        "ms" | "msec" | "millisecond" | "milliseconds" => 1,
        "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
        "m" | "min" | "mins" | "minute" | "minutes" => MINUTE,
        "h" | "hr" | "hrs" | "hour" | "hours" => HOUR,
        "d" | "day" | "days" => DAY,
        "w" | "week" | "weeks" => 7 * DAY,
        "mo" | "month" | "months" | "y" | "year" | "years" => {
            return Err(reasons::ambiguous().because("months and years differ in length"));
        }
        "" => return Err("has a fraction or a last number without a unit".into()),
        _ => return Err("has a unit that is none of ms, s, min, h, d and w".into()),
    })
}

fn split_while(text: &str, holds: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|character| !holds(character)).unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_the_same_in_every_form() {
        for text in [
            "5400",
            " 5400.0",
            "5.4e3",
            "90m",
            "90 Min.",
            "1h30m",
            "1 hour and 30 minutes",
            "1,5 h",
            "1:30:00",
            "PT1H30M",
        ] {
            assert_eq!(duration(text, TimeUnit::Seconds), Ok(5_400), "{text}");
        }
        assert_eq!(duration("2w", TimeUnit::Days), Ok(14));
        assert_eq!(duration("0.25s", TimeUnit::Milliseconds), Ok(250));
    }

    #[test]
    fn another_text_is_refused_with_its_cause() {
        for (text, reason) in [
            ("", "not a duration"),
            ("soon", "not a duration"),
            ("2026-03-01", "not a duration"),
            ("-1", "negative"),
            ("0.5", "without a unit"),
            ("1h30", "without a unit"),
            ("1:30", "ambiguous"),
            ("3.600", "ambiguous"),
            ("1.000", "ambiguous"),
            ("1 month", "ambiguous"),
            ("6M", "ambiguous"),
            ("P1M", "ambiguous"),
            ("5 Tage", "unit that is none"),
            ("1500ms", "whole number of seconds"),
            ("99999999999999999w", "too long"),
        ] {
            let bad = duration(text, TimeUnit::Seconds).unwrap_err();

            assert!(bad.fault_of("").to_string().contains(reason), "{bad}");
        }
    }
}
