//! Days since 1970 as dates in file names.

use jiff::civil::Date;
use jiff::{Span, Unit};

const FIRST: Date = Date::constant(1970, 1, 1);

/// Returns a date such as `2026-03-01`. Days beyond the calendar get its last date.
pub fn name(day: u32) -> String {
    let span = Span::new().try_days(i64::from(day));
    span.and_then(|span| FIRST.checked_add(span)).unwrap_or(Date::MAX).to_string()
}

pub fn parse(name: &str) -> Option<u32> {
    let days = FIRST.until((Unit::Day, name.parse::<Date>().ok()?)).ok()?.get_days();
    u32::try_from(days).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_is_named_by_its_date() {
        assert_eq!((name(0), name(20_513)), ("1970-01-01".to_owned(), "2026-03-01".to_owned()));
        assert_eq!((parse("2026-03-01"), parse("journal"), parse("1969-12-31")), (Some(20_513), None, None));
        assert_eq!(name(u32::MAX), "9999-12-31");
    }
}
