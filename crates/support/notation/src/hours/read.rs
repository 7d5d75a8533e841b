//! Reads time conditions as people write them.
//!
//! The order is dates, days of the week, times. Each part is optional, and may be a list with or without commas.

use std::str::FromStr;

use jiff::civil::Date;

use super::{ALL_DAYS, DAY, DAYS, Hours, Times};
use crate::json::quoted;
use crate::number::is_dash;

#[derive(Debug)]
enum Token {
    /// Its value, and how many digits it has.
    Number(u16, usize),
    /// In lower case.
    Word(String),
    Mark(char),
}

/// The tokens that are not read yet.
struct Tokens<'t>(&'t [Token]);

impl FromStr for Hours {
    type Err = String;

    fn from_str(text: &str) -> Result<Hours, String> {
        let example = "write for example Mon-Fri 08:00-18:00, 22:00-06:00 or 2026-12-24 - 2027-01-06";
        read(text).map_err(|reason| format!("{} {reason}; {example}", quoted(text.trim())))
    }
}

fn read(text: &str) -> Result<Hours, &'static str> {
    let tokens = tokens(text)?;
    let mut rest = Tokens(&tokens);
    let (dates, days, times) = (rest.dates()?, rest.days()?, rest.times()?);
    if !rest.0.is_empty() {
        return Err("has parts that are not dates, days and times in this order");
    }
    if dates.is_empty() && days == 0 && times.is_empty() {
        return Err("is empty");
    }
    Ok(Hours { dates, days: if days == 0 { ALL_DAYS } else { days }, times })
}

impl Tokens<'_> {
    fn dates(&mut self) -> Result<Vec<(Date, Date)>, &'static str> {
        let mut dates = Vec::new();
        while let Some(first) = self.date()? {
            let last = match self.take('-') {
                true => self.date()?.ok_or("has a range of dates without an end")?,
                false => first,
            };
            if last < first {
                return Err("has dates that end before they begin");
            }
            dates.push((first, last));
            self.take(',');
        }
        Ok(dates)
    }

    /// Reads `2026-12-24` or `24.12.2026`.
    fn date(&mut self) -> Result<Option<Date>, &'static str> {
        use Token::{Mark, Number};
        let (year, month, day) = match self.0 {
            [Number(year, 4), Mark('-'), Number(month, _), Mark('-'), Number(day, _), ..] => {
                (year, month, day)
            }
            [Number(day, _), Mark('.'), Number(month, _), Mark('.'), Number(year, 4), ..] => {
                (year, month, day)
            }
            _ => return Ok(None),
        };
        self.0 = &self.0[5..];
        let small = |number: &u16| i8::try_from(*number).unwrap_or_default();
        // Four digits fit.
        let date = Date::new(*year as i16, small(month), small(day));
        date.map(Some).map_err(|_| "has a date that is in no calendar")
    }

    fn days(&mut self) -> Result<u8, &'static str> {
        let mut days = 0;
        while let Some(first) = self.day()? {
            let last = match self.take('-') {
                true => self.day()?.ok_or("has a range of days without an end")?,
                false => first,
            };
            // From Saturday to Monday are three days.
            let length = (last + DAYS.len() - first) % DAYS.len();
            days |= (first..=first + length).fold(0, |days, day| days | 1 << (day % DAYS.len()));
            self.take(',');
        }
        Ok(days)
    }

    /// Reads a day by its name or the first letters of it.
    fn day(&mut self) -> Result<Option<usize>, &'static str> {
        let [Token::Word(word), rest @ ..] = self.0 else { return Ok(None) };
        self.0 = rest;
        let is_short = |name: &str| word.len() >= 2 && name.starts_with(word.as_str());
        let is_plural = |name: &str| word.strip_suffix('s') == Some(name);
        let day = DAYS.iter().position(|name| is_short(name) || is_plural(name));
        day.map(Some).ok_or("has a word that is not an English day of the week")
    }

    fn times(&mut self) -> Result<Vec<Times>, &'static str> {
        let mut times = Vec::new();
        while let Some((from, half)) = self.time()? {
            if !self.take('-') {
                return Err("has a time without an end");
            }
            let (to, half_of_end) = self.time()?.ok_or("has a time without an end")?;
            // "1-5 pm" begins at 13:00, and "9-5 pm" at 9:00.
            if half != half_of_end {
                return Err("has am or pm at only one of two times");
            }
            let to = match to {
                // People write the last minute for the end of the day.
                0 | 1439 => DAY,
                to => to,
            };
            if from == to || from == DAY {
                return Err("has times that begin when they end");
            }
            times.push(Times { from, to });
            self.take(',');
        }
        Ok(times)
    }

    /// Reads `8:00`, `08.00`, `8`, `8 am` or `24:00`. Returns the minutes, and whether it has am or pm.
    fn time(&mut self) -> Result<Option<(u16, bool)>, &'static str> {
        use Token::{Mark, Number, Word};
        let (hour, minute) = match self.0 {
            [Number(hour, 1..=2), Mark(':' | '.'), Number(minute, 2), rest @ ..] => {
                self.0 = rest;
                (*hour, *minute)
            }
            [Number(hour, 1..=2), rest @ ..] => {
                self.0 = rest;
                (*hour, 0)
            }
            _ => return Ok(None),
        };
        let (hour, has_half) = match self.0 {
            [Word(half), rest @ ..] if half == "am" || half == "pm" => {
                self.0 = rest;
                if !(1..=12).contains(&hour) {
                    return Err("has an hour that is not from 1 to 12 before am or pm");
                }
                (hour % 12 + if half == "pm" { 12 } else { 0 }, true)
            }
            _ => (hour, false),
        };
        match hour * 60 + minute {
            time if minute < 60 && time <= DAY => Ok(Some((time, has_half))),
            _ => Err("has a time that is not from 00:00 to 24:00"),
        }
    }

    fn take(&mut self, mark: char) -> bool {
        match self.0 {
            [Token::Mark(next), rest @ ..] if *next == mark => {
                self.0 = rest;
                true
            }
            _ => false,
        }
    }
}

fn tokens(text: &str) -> Result<Vec<Token>, &'static str> {
    let mut tokens = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let is_same = |character: char| match first {
            first if first.is_ascii_digit() => character.is_ascii_digit(),
            first if first.is_alphabetic() => character.is_alphabetic(),
            _ => false,
        };
        let length = rest.find(|character| !is_same(character)).unwrap_or(rest.len());
        let (token, behind) = rest.split_at(length.max(first.len_utf8()));
        rest = behind;
        match first {
            _ if first.is_whitespace() => {}
            _ if is_dash(first) => tokens.push(Token::Mark('-')),
            _ if first.is_ascii_digit() => {
                let number = token.parse().map_err(|_| "has a number that is too large")?;
                tokens.push(Token::Number(number, token.len()));
            }
            _ if first.is_alphabetic() => match token.to_lowercase() {
                word if word == "to" || word == "until" => tokens.push(Token::Mark('-')),
                word => tokens.push(Token::Word(word)),
            },
            _ => tokens.push(Token::Mark(first)),
        }
    }
    Ok(tokens)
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
            ("24.12.2026", "2026-12-24"),
            ("2026-12-24-2026-12-24", "2026-12-24"),
            (
                "2026-1-6, 24.12.2026 to 26.12.2026 14:00-18:00",
                "2026-01-06, 2026-12-24 - 2026-12-26 14:00-18:00",
            ),
        ] {
            let parsed: Hours = written.parse().unwrap();

            assert_eq!(parsed.to_string(), hours, "{written}");
            assert_eq!(hours.parse(), Ok(parsed), "{written}");
        }
    }

    #[test]
    fn hours_that_mean_nothing_are_refused_with_the_reason() {
        for (written, reason) in [
            ("", "empty"),
            (",", "parts that are not"),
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
            ("Lundi 8-18", "English day"),
            ("M-F 8-18", "English day"),
            ("8-18 Mon-Fri", "in this order"),
            ("2026-02-29", "no calendar"),
            ("2026-300-1", "no calendar"),
            ("2026-12-24 - 2026-12-23", "before they begin"),
            ("2026-12-24 - Mon", "without an end"),
            ("2026-12", "in this order"),
            ("12/24/2026", "without an end"),
            ("99999999-1", "too large"),
            ("8:00-18:00\u{0}", "in this order"),
        ] {
            let error = written.parse::<Hours>().unwrap_err();

            assert!(error.contains(reason), "{error}");
            assert!(error.starts_with(&format!("{written:?}")) && error.contains("; write"), "{error}");
        }
    }
}
