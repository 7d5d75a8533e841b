//! Reads hours as people write them.
//!
//! A group has dates, days of the week and times, in this order or with the times first. Each part is optional, and may be a list with
//! or without commas. A span from one day to another becomes up to three hours, which every release can store.

use jiff::civil::Date;
use reasons::Reason;

use super::{ALL_DAYS, Hours, Times};
use crate::BadInput;
use crate::tokens::{self, Clock, DAY, DAYS, Flaw, Token, Tokens, clock_text};

const NOON: u16 = DAY / 2;
const WORKDAYS: u8 = 0x1F;

/// Where a text comes from.
#[derive(Clone, Copy, PartialEq)]
enum Origin {
    Typed,
    /// An earlier release may have stored what is ambiguous or never holds.
    Stored,
}

struct Reader<'t> {
    rest: Tokens<'t>,
    origin: Origin,
}

impl Hours {
    /// Reads what a person wrote. The text holds in any of the returned hours.
    pub fn read(text: &str) -> Result<Vec<Hours>, BadInput> {
        read(text, Origin::Typed).map_err(|flaw| flaw.of(text, examples()))
    }

    /// Reads one line of a stored document. All times without am or pm are on the clock of 24 hours.
    pub fn restored(text: &str) -> Result<Hours, BadInput> {
        let one = |hours| <[Hours; 1]>::try_from(hours).map_err(|_| Flaw::from(reasons::several_hours()));
        let [hours] = read(text, Origin::Stored).and_then(one).map_err(|flaw| flaw.of(text, examples()))?;
        Ok(hours)
    }

    fn never_holds(&self) -> bool {
        let week = |&(first, last): &(Date, Date)| {
            first.series(jiff::Span::new().days(1)).take(DAYS.len()).take_while(move |&day| day <= last)
        };
        !self.dates.is_empty() && !self.dates.iter().flat_map(week).any(|day| self.is_weekday(day))
    }
}

fn read(text: &str, origin: Origin) -> Result<Vec<Hours>, Flaw> {
    let mut all = Vec::new();
    for part in text.split([';', '\n']) {
        let part = if part.trim() == "24/7" { "daily" } else { part };
        let tokens = tokens::split(part)?;
        if origin == Origin::Typed && is_open_ended(part, &tokens) {
            return Err(Flaw::new(reasons::open_begin(), reasons::last_day()));
        }
        all.extend(Reader { rest: Tokens(&tokens), origin }.groups()?);
    }
    if all.is_empty() {
        return Err("is empty".into());
    }
    if origin == Origin::Typed && all.iter().any(Hours::never_holds) {
        let reason = reasons::never_holds();
        return Err(Flaw::new(reason, reasons::semicolon()));
    }
    Ok(all)
}

/// Recognises `from 2027-01-04` and `from Friday 8-17`, which would otherwise mean that one day.
fn is_open_ended(text: &str, tokens: &[Token]) -> bool {
    let mut rest = Tokens(tokens);
    let has_from = text.split_whitespace().next().is_some_and(|word| word.eq_ignore_ascii_case("from"));
    let has_day = matches!(rest.date(), Ok(Some(_))) || rest.day().is_some();
    if !has_from || !has_day || rest.take('-') {
        return false;
    }
    // A span: from Fri 18:00 to Mon 08:00.
    let has_time = matches!(rest.clock(), Ok(Some(_))) && rest.take('-');
    !(has_time && (matches!(rest.date(), Ok(Some(_))) || rest.day().is_some()))
}

impl Reader<'_> {
    /// Reads the groups between two semicolons.
    fn groups(&mut self) -> Result<Vec<Hours>, Flaw> {
        let mut groups = Vec::new();
        let mut has_times_first = None;
        while !self.rest.0.is_empty() {
            let before = self.rest.0;
            let (mut dates, mut days) = self.dates_and_days()?;
            // In "Sat-Sun, Mon-Fri 18-8" the times can hardly be meant for all days.
            let is_listed_week = days == ALL_DAYS
                && dates.is_empty()
                && before[..before.len() - self.rest.0.len()]
                    .iter()
                    .rev()
                    .skip(1)
                    .any(|token| matches!(token, Token::Mark(',')));
            self.rest.take(':');
            if let Some(span) = self.span(&dates, days)? {
                groups.extend(span);
                continue;
            }
            let (times, ends_with_comma) = self.times()?;
            if is_listed_week && !times.is_empty() && self.origin == Origin::Typed {
                return Err(unclear_group());
            }
            let is_times_first = dates.is_empty() && days == 0;
            if is_times_first {
                if times.is_empty() {
                    return Err(self.rest.unexpected());
                }
                (dates, days) = self.dates_and_days()?;
                // "22-6, Sat" may be each night and Saturday. "8-12 Mon 13-17" may be two times on Monday.
                let has_days = !dates.is_empty() || days != 0;
                if if has_days { ends_with_comma } else { !groups.is_empty() } {
                    return Err(unclear_group());
                }
            }
            if *has_times_first.get_or_insert(is_times_first) != is_times_first {
                return Err(unclear_group());
            }
            groups.push(Hours { dates, days: if days == 0 { ALL_DAYS } else { days }, times });
        }
        // The dates of one group may be meant for the other groups too.
        if groups.windows(2).any(|pair| pair[0].dates.is_empty() != pair[1].dates.is_empty()) {
            Err(unclear_group())
        } else {
            Ok(groups)
        }
    }

    fn dates_and_days(&mut self) -> Result<(Vec<(Date, Date)>, u8), Flaw> {
        let (dates, days) = (self.dates()?, self.days()?);
        if self.has_date()? { Err(unclear_group()) } else { Ok((dates, days)) }
    }

    fn dates(&mut self) -> Result<Vec<(Date, Date)>, Flaw> {
        let mut dates = Vec::new();
        while let Some(first) = self.rest.date()? {
            let last =
                if self.rest.take('-') { self.rest.date()?.ok_or(reasons::open_dates())? } else { first };
            if last < first {
                return Err(reasons::dates_reversed().into());
            }
            dates.push((first, last));
            self.rest.take(',');
        }
        Ok(dates)
    }

    fn days(&mut self) -> Result<u8, Flaw> {
        let mut days = 0;
        loop {
            days |= if self.rest.take_word(&["weekday", "weekdays", "workdays"]) {
                WORKDAYS
            } else if self.rest.take_word(&["weekend", "weekends"]) {
                ALL_DAYS & !WORKDAYS
            } else if self.rest.take_word(&["daily", "always"]) {
                ALL_DAYS
            } else if let Some(first) = self.rest.day() {
                let last =
                    if self.rest.take('-') { self.rest.day().ok_or(reasons::open_days())? } else { first };
                // From Saturday to Monday are three days.
                days_from(first, (last + DAYS.len() - first) % DAYS.len() + 1)
            } else {
                return Ok(days);
            };
            let _ = self.rest.take(',') || self.rest.take('/');
        }
    }

    /// Reads the rest of `Fri 18:00 - Mon 08:00` after its first day, or the same with dates.
    fn span(&mut self, dates: &[(Date, Date)], days: u8) -> Result<Option<Vec<Hours>>, Flaw> {
        let mut rest = self.rest;
        let Some(from) = rest.clock()?.filter(|_| rest.take('-')) else { return Ok(None) };
        let last_date = rest.date()?;
        let last_day = if last_date.is_none() { rest.day() } else { None };
        let hours = |dates, days| Hours { dates, days, times: Vec::new() };
        let (first, between, last) = match (dates, last_date, last_day) {
            (_, None, None) => return Ok(None),
            (&[(first, same)], Some(last), _) if first == same && days == 0 => {
                if last < first {
                    return Err(reasons::dates_reversed().into());
                }
                let between =
                    first.tomorrow().ok().zip(last.yesterday().ok()).filter(|(from, to)| from <= to);
                let on = |dates| hours(vec![dates], ALL_DAYS);
                (on((first, first)), between.map(on), on((last, last)))
            }
            ([], _, Some(last)) if days.count_ones() == 1 => {
                let first = days.trailing_zeros() as usize;
                let between = days_from(first + 1, (last + DAYS.len() - first - 1) % DAYS.len());
                let on = |days| hours(Vec::new(), days);
                (on(days), (between != 0).then(|| on(between)), on(1 << last))
            }
            _ => {
                return Err(reasons::mixed_span().into());
            }
        };
        let to = rest.clock()?.ok_or(reasons::span_time())?;
        rest.take(',');
        self.rest = rest;
        if from.is_either_half {
            let (early, late) = (clock_text(from.minute % NOON), clock_text(from.minute % NOON + NOON));
            let reason = reasons::ambiguous().because(reasons::begin_noon());
            return Err(Flaw::new(reason, reasons::write_either(&early, &late)));
        }
        let (from, to) = (from.minute, to.minute);
        let with = |hours, from, to| (from < to).then(|| Hours { times: vec![Times { from, to }], ..hours });
        let span: Vec<_> = if first == last && (from <= to || last_date.is_some()) {
            with(first, from, to).into_iter().collect()
        } else {
            [with(first, from, DAY), between, with(last, 0, to)].into_iter().flatten().collect()
        };
        if span.is_empty() { Err(reasons::span_reversed().into()) } else { Ok(Some(span)) }
    }

    /// Returns the ranges of times, and whether a comma follows the last one.
    fn times(&mut self) -> Result<(Vec<Times>, bool), Flaw> {
        let (mut times, mut has_comma) = (Vec::new(), false);
        while !self.has_date()?
            && let Some(from) = self.rest.clock()?
        {
            if !self.rest.take('-') {
                return Err(reasons::no_end().into());
            }
            let to = self.rest.clock()?.ok_or(reasons::no_end())?;
            // "1-5 pm" begins at 13:00, and "9-5 pm" at 9:00.
            if from.has_half && to.is_either_half || to.has_half && from.is_either_half {
                return Err(reasons::one_am().into());
            }
            if self.origin == Origin::Typed {
                check_halves(from, to, times.last())?;
            }
            let (from, to) = match to.minute {
                // People write the last minute for the end of the day.
                0 | 1439 => (from.minute, DAY),
                to => (from.minute, to),
            };
            if from == to || from == DAY {
                return Err(reasons::same_times().into());
            }
            times.push(Times { from, to });
            has_comma = self.rest.take(',');
        }
        match self.rest.0 {
            [Token::Mark(_), ..] => Err(self.rest.unexpected()),
            _ => Ok((times, has_comma)),
        }
    }

    fn has_date(&self) -> Result<bool, Flaw> {
        let mut rest = self.rest;
        Ok(rest.date()?.is_some())
    }
}

/// Refuses times that mean something else on the clock of 12 hours, and are usual there.
fn check_halves(from: Clock, to: Clock, previous: Option<&Times>) -> Result<(), Flaw> {
    let text = |from, to| format!("{}-{}", clock_text(from), clock_text(to));
    let (begin, end) = (from.minute, to.minute);
    // No night begins so early.
    let is_afternoon = begin < 15 * 60 && begin < end + NOON;
    if to.is_either_half && end <= begin && (begin < NOON + 60 || is_afternoon) && end < NOON {
        let long = if begin == end { text(0, DAY) } else { text(begin, end) };
        let reason = reasons::ambiguous().because(reasons::end_noon());
        return Err(Flaw::new(reason, reasons::write_either(&text(begin, end + NOON), &long)));
    }
    let is_after_break = previous.is_some_and(|previous| previous.from < NOON && begin < previous.to);
    if from.is_either_half
        && to.is_either_half
        && begin < end
        && end < NOON
        && (begin < 6 * 60 || is_after_break)
    {
        let reason = reasons::ambiguous().because(reasons::noon());
        return Err(Flaw::new(
            reason,
            reasons::write_either(&text(begin + NOON, end + NOON), &text(begin, end)),
        ));
    }
    Ok(())
}

fn examples() -> Reason {
    reasons::examples(&"Mon-Fri 08:00-18:00, 22:00-06:00", &"2026-12-24 - 2027-01-06")
}

fn unclear_group() -> Flaw {
    Flaw::new(reasons::ambiguous().because(reasons::together()), reasons::write_order())
}

/// Returns the bits of `count` days, from the day `first` on.
fn days_from(first: usize, count: usize) -> u8 {
    (first..first + count).fold(0, |days, day| days | 1 << (day % DAYS.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hours_are_understood_however_they_are_written() {
        for (written, hours) in [
            ("Mon-Fri 08:00-18:00", "Mon-Fri 08:00-18:00"),
            ("monday - FRIDAY, 8.00–18.00", "Mon-Fri 08:00-18:00"),
            ("Mo-Fr 8-18", "Mon-Fri 08:00-18:00"),
            ("Mon to Fri 8am to 6 PM", "Mon-Fri 08:00-18:00"),
            ("Tues, thurs Sundays 12 am - 12 pm", "Tue, Thu, Sun 00:00-12:00"),
            ("Sat-Mon", "Mon, Sat-Sun"),
            ("Mon-Sun", "Mon-Sun"),
            ("Mon-Sun 9-17", "09:00-17:00"),
            ("8:00-12:00 13:00-17:30", "08:00-12:00, 13:00-17:30"),
            ("22:00-00:00", "22:00-24:00"),
            ("00:00-23:59", "00:00-24:00"),
            ("weekdays: 9 a.m. to 5 p.m.", "Mon-Fri 09:00-17:00"),
            ("9am-17:30 Mon.-Fri.", "Mon-Fri 09:00-17:30"),
            ("noon - midnight", "12:00-24:00"),
            ("8h30-12h, 14h-18h", "08:30-12:00, 14:00-18:00"),
            ("08:00:00-23:59:59", "08:00-24:00"),
            ("22-6", "22:00-06:00"),
            ("from Mon to Fri from 8 to 17", "Mon-Fri 08:00-17:00"),
            ("09:00-05:00", "09:00-05:00"),
            (
                "12/24/2026, 25/12/2026, 2026/12/26, 20261227",
                "2026-12-24, 2026-12-25, 2026-12-26, 2026-12-27",
            ),
            ("Dec 24th, 2026 - 6 January 2027", "2026-12-24 - 2027-01-06"),
            ("24.12.2026", "2026-12-24"),
            ("2026-12-24-2026-12-24", "2026-12-24"),
            (
                "2026-1-6, 24.12.2026 to 26.12.2026 14:00-18:00",
                "2026-01-06, 2026-12-24 - 2026-12-26 14:00-18:00",
            ),
        ] {
            assert_eq!((shown(written), shown(hours)), (hours.to_owned(), hours.to_owned()), "{written}");
        }
    }

    #[test]
    fn one_text_may_have_several_hours_and_spans_of_days() {
        for (written, hours) in [
            ("Mon-Thu 8-17, Fri 8-12", "Mon-Thu 08:00-17:00; Fri 08:00-12:00"),
            ("8-17 Mon-Thu, 8-12 Fri", "Mon-Thu 08:00-17:00; Fri 08:00-12:00"),
            ("Mon-Fri 18-24 and Sat/Sun", "Mon-Fri 18:00-24:00; Sat-Sun"),
            ("Sat; 2026-12-24;\n22-6", "Sat; 2026-12-24; 22:00-06:00"),
            ("Fri 18:00 - Mon 08:00", "Fri 18:00-24:00; Sat-Sun; Mon 00:00-08:00"),
            ("from Fri 6 pm until Sat 8 am", "Fri 18:00-24:00; Sat 00:00-08:00"),
            ("Sat 00:00 - Mon 00:00", "Sat 00:00-24:00; Sun"),
            ("Fri 18:00 - Fri 20:00", "Fri 18:00-20:00"),
            ("Fri 18:00 - Fri 08:00", "Fri 18:00-24:00; Mon-Thu, Sat-Sun; Fri 00:00-08:00"),
            (
                "2026-12-24 12:00 - 2027-01-07 08:00",
                "2026-12-24 12:00-24:00; 2026-12-25 - 2027-01-06; 2027-01-07 00:00-08:00",
            ),
        ] {
            assert_eq!((shown(written), shown(hours)), (hours.to_owned(), hours.to_owned()), "{written}");
        }
    }

    #[test]
    fn hours_with_two_meanings_are_refused_with_a_spelling_for_each() {
        for (written, one, other) in [
            ("Mon-Fri 9-5", "09:00-17:00", "09:00-05:00"),
            ("8:30-5:30", "08:30-17:30", "08:30-05:30"),
            ("9-9", "09:00-21:00", "00:00-24:00"),
            ("9-12, 1-5", "13:00-17:00", "01:00-05:00"),
            ("9-12, 7-9", "19:00-21:00", "07:00-09:00"),
            ("Fri 5 - Mon 9", "17:00", "05:00"),
            ("01/02/2027", "2027-02-01", "2027-01-02"),
            ("22-6, Sat, Sun", ";", "before"),
            ("Sat-Sun, Mon-Fri 18:00-08:00", ";", "before"),
            ("Sat, 2026-12-24", ";", "before"),
            ("Mon-Fri 8-17, 2026-12-24", ";", "before"),
        ] {
            let bad = Hours::read(written).unwrap_err();

            let remedy = bad.remedy.to_string();
            assert!(bad.fault().has(reasons::ClauseCode::ambiguous), "{bad}");
            assert!(remedy.contains(one) && remedy.contains(other), "{written}: {remedy}");
        }
    }

    #[test]
    fn stored_hours_keep_their_meaning() {
        for (stored, hours) in
            [("9-5", "09:00-05:00"), ("1-5", "01:00-05:00"), ("2026-12-24 Mon", "2026-12-24 Mon")]
        {
            assert_eq!(Hours::restored(stored).unwrap().to_string(), hours);
        }
    }

    #[test]
    fn hours_that_mean_nothing_are_refused_with_the_reason() {
        for (written, reason) in [
            ("", "empty"),
            (",", "has \",\" where"),
            ("8:00", "without an end"),
            ("8:00-", "without an end"),
            ("25:00-26:00", "00:00 to 24:00"),
            ("8:60-9:00", "00:00 to 24:00"),
            ("24:01-6:00", "00:00 to 24:00"),
            ("24:00-6:00", "begin when they end"),
            ("08:00-08:00", "begin when they end"),
            ("13 pm - 14 pm", "1 to 12"),
            ("1-5 pm", "only one of two"),
            ("Mon-", "without an end"),
            ("from 2027-01-04", "without an end"),
            ("From 2027-01-04 Mon-Fri 8-17", "without an end"),
            ("from Friday 8-17", "without an end"),
            ("Lundi 8-18", "English day"),
            ("M-F 8-18", "English day"),
            ("2026-12-24 Mon", "never holds"),
            ("Fri 18:00 - Mon", "without a time"),
            ("8-18 Europe/Vienna", "English day"),
            ("2026-02-29", "no calendar"),
            ("2026-300-1", "no calendar"),
            ("2026-12-24 - 2026-12-23", "before they begin"),
            ("2026-12-24 - Mon", "without an end"),
            ("2026-12", "neither a date nor a time"),
            ("24.12.", "year of four digits"),
            ("24.12.26", "year of four digits"),
            ("Dec 24", "year of four digits"),
            ("99999999999-1", "too large"),
            ("8:00-18:00\u{0}", "where a date"),
        ] {
            let error = Hours::read(written).unwrap_err().to_string();

            assert!(error.contains(reason), "{error}");
            assert!(error.starts_with(&format!("{written:?}")) && error.contains("; write"), "{error}");
        }
    }

    fn shown(text: &str) -> String {
        Hours::read(text).unwrap().iter().map(Hours::to_string).collect::<Vec<_>>().join("; ")
    }
}
