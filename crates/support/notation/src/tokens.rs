//! Splits a text about time into tokens, and reads its dates, days of the week and times of day.

use jiff::civil::Date;
use reasons::{Predicate, Reason};

use self::Token::{Mark, Number, Word};
use crate::digits::{is_blank, is_dash};
use crate::{BadInput, quoted};

/// Minutes of a day.
pub const DAY: u16 = 24 * 60;
pub const DAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

#[derive(Debug)]
pub enum Token {
    /// Its value, and how many digits it has.
    Number(u32, usize),
    /// In lower case.
    Word(String),
    Mark(char),
}

/// The tokens that are not read yet. A copy looks ahead.
#[derive(Clone, Copy)]
pub struct Tokens<'t>(pub &'t [Token]);

/// A time of day.
#[derive(Clone, Copy)]
pub struct Clock {
    /// From midnight, 0 to [`DAY`].
    pub minute: u16,
    pub second: u8,
    /// It has am or pm.
    pub has_half: bool,
    /// It is written as on the clock of 12 hours, without am or pm: `5` or `5:30`, but not `05`, `17` or `10:30`.
    pub is_either_half: bool,
}

/// The reason of a refusal, and its remedy if an example is not enough.
pub struct Flaw {
    reason: Predicate,
    remedy: Option<Reason>,
}

impl Tokens<'_> {
    /// Reads `2026-12-24`, `20261224`, `24.12.2026`, `12/24/2026`, `24 Dec 2026` or `Dec 24, 2026`.
    pub fn date(&mut self) -> Result<Option<Date>, Flaw> {
        let ((year, month, day), rest) = match self.0 {
            [
                Number(year, 4),
                Mark(mark @ ('-' | '/' | '.')),
                Number(month, _),
                Mark(same),
                Number(day, _),
                rest @ ..,
            ] if mark == same => ((*year, *month, *day), rest),
            [Number(all, 8), rest @ ..] => ((all / 10_000, all / 100 % 100, all % 100), rest),
            [Number(day, _), Mark('.'), Number(month, _), Mark('.'), Number(year, 4), rest @ ..] => {
                ((*year, *month, *day), rest)
            }
            [
                Number(one, 1..=2),
                Mark(mark @ ('-' | '/')),
                Number(other, 1..=2),
                Mark(same),
                Number(year, 4),
                rest @ ..,
            ] if mark == same => {
                if one != other && *one.max(other) <= 12 {
                    let remedy = reasons::write_either(
                        &format_args!("{year:04}-{other:02}-{one:02}"),
                        &format_args!("{year:04}-{one:02}-{other:02}"),
                    );
                    return Err(Flaw::new(reasons::ambiguous().because(reasons::day_or_month()), remedy));
                }
                ((*year, *one.min(other), *one.max(other)), rest)
            }
            [Number(..), Mark('.'), Number(..), Mark('.'), ..] | [Number(..), Mark('/'), Number(..), ..] => {
                return Err(reasons::no_year().into());
            }
            _ => match self.date_with_name()? {
                Some(parts) => (parts, self.0),
                None => return Ok(None),
            },
        };
        self.0 = rest;
        let small = |number: u32| i8::try_from(number).unwrap_or_default();
        // Four digits fit.
        let date = Date::new(year as i16, small(month), small(day));
        date.map(Some).map_err(|_| reasons::no_date().into())
    }

    /// Reads a day of the week by its name or the first letters of it. Monday is 0.
    pub fn day(&mut self) -> Option<usize> {
        let [Word(word), rest @ ..] = self.0 else { return None };
        let is_short = |name: &str| word.len() >= 2 && name.starts_with(word.as_str());
        let is_plural = |name: &str| word.strip_suffix('s') == Some(name);
        let day = DAYS.iter().position(|name| is_short(name) || is_plural(name))?;
        self.0 = rest;
        self.take('.');
        Some(day)
    }

    /// Reads `8:00`, `08.00`, `8`, `8h30`, `08:00:30`, `8 a.m.`, `noon` or `24:00`.
    pub fn clock(&mut self) -> Result<Option<Clock>, Flaw> {
        for (word, minute) in [("noon", DAY / 2), ("midnight", 0)] {
            if self.take_word(&[word]) {
                return Ok(Some(Clock { minute, second: 0, has_half: false, is_either_half: false }));
            }
        }
        let [Number(hour, digits @ 1..=2), rest @ ..] = self.0 else { return Ok(None) };
        let is_h = |tokens: &[Token]| matches!(tokens, [Word(word), ..] if word == "h");
        let (minute, second, behind) = match rest {
            [Mark(':'), Number(minute, 2), Mark(':'), Number(second, 2), behind @ ..] => {
                (Some(*minute), *second, behind)
            }
            [Mark(':' | '.'), Number(minute, 2), behind @ ..] => (Some(*minute), 0, behind),
            // In "12h 14h" the second number is an hour.
            [_, Number(minute, 2), behind @ ..] if is_h(rest) && !is_h(behind) => (Some(*minute), 0, behind),
            behind => (None, 0, behind),
        };
        self.0 = behind;
        self.take_word(&["h"]);
        let (half, is_on_dial) = (self.half(), (1..=12).contains(hour));
        if half.is_some() && !is_on_dial {
            return Err(reasons::am_hour().into());
        }
        let time = half.map_or(*hour, |first_hour| hour % 12 + first_hour) * 60 + minute.unwrap_or(0);
        if minute >= Some(60) || second >= 60 || time * 60 + second > u32::from(DAY) * 60 {
            return Err(reasons::bad_time().into());
        }
        let is_padded = *digits == 2 && (*hour < 10 || minute.is_some());
        let is_either_half = is_on_dial && half.is_none() && !is_padded;
        Ok(Some(Clock {
            minute: time as u16,
            second: second as u8,
            has_half: half.is_some(),
            is_either_half,
        }))
    }

    pub fn take(&mut self, mark: char) -> bool {
        self.take_if(|next| matches!(next, Mark(next) if *next == mark))
    }

    pub fn take_word(&mut self, words: &[&str]) -> bool {
        self.take_if(|next| matches!(next, Word(next) if words.contains(&next.as_str())))
    }

    /// Returns the flaw of a text whose next token has no meaning at its place.
    pub fn unexpected(&self) -> Flaw {
        let reason = match self.0.first() {
            Some(Word(word)) => reasons::unknown_word(&quoted(word)),
            Some(Number(number, digits)) => reasons::stray_number(&format_args!("{number:0digits$}")),
            Some(Mark(mark)) => reasons::stray_sign(&format_args!("{:?}", mark.to_string())),
            None => "is empty".into(),
        };
        Flaw { reason, remedy: None }
    }

    /// Reads a date whose month is a word. Returns the year, the month and the day.
    fn date_with_name(&mut self) -> Result<Option<(u32, u32, u32)>, Flaw> {
        let mut rest = *self;
        let day = rest.day_of_month();
        let Some(month) = rest.month() else { return Ok(None) };
        let day = day.or_else(|| rest.day_of_month()).ok_or(reasons::only_month())?;
        rest.take(',');
        let [Number(year, 4), behind @ ..] = rest.0 else { return Err(reasons::no_year().into()) };
        self.0 = behind;
        Ok(Some((*year, month, day)))
    }

    fn day_of_month(&mut self) -> Option<u32> {
        let [Number(day, 1..=2), rest @ ..] = self.0 else { return None };
        self.0 = rest;
        let _ = self.take_word(&["st", "nd", "rd", "th"]) || self.take('.') || self.take('-');
        Some(*day)
    }

    fn month(&mut self) -> Option<u32> {
        let [Word(word), rest @ ..] = self.0 else { return None };
        let month = MONTHS.iter().position(|name| word.len() >= 3 && name.starts_with(word.as_str()))?;
        self.0 = rest;
        let _ = self.take('.') || self.take('-');
        Some(month as u32 + 1)
    }

    /// Reads `am` or `p.m.`, and returns the first hour of that half of the day.
    fn half(&mut self) -> Option<u32> {
        for (word, letter, first_hour) in [("am", "a", 0), ("pm", "p", 12)] {
            let mut rest = *self;
            if rest.take_word(&[word])
                || rest.take_word(&[letter]) && rest.take('.') && rest.take_word(&["m"])
            {
                rest.take('.');
                *self = rest;
                return Some(first_hour);
            }
        }
        None
    }

    fn take_if(&mut self, is_wanted: impl Fn(&Token) -> bool) -> bool {
        let is_next = self.0.first().is_some_and(is_wanted);
        self.0 = &self.0[usize::from(is_next)..];
        is_next
    }
}

impl Flaw {
    pub fn new(reason: Predicate, remedy: impl Into<Reason>) -> Flaw {
        Flaw { reason, remedy: Some(remedy.into()) }
    }

    pub fn of(self, text: &str, example: Reason) -> BadInput {
        BadInput::new(text, self.reason, self.remedy.unwrap_or(example))
    }
}

impl<P: Into<Predicate>> From<P> for Flaw {
    fn from(reason: P) -> Flaw {
        Flaw { reason: reason.into(), remedy: None }
    }
}

pub fn split(text: &str) -> Result<Vec<Token>, Flaw> {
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
        match token.to_lowercase().as_str() {
            _ if is_blank(first) => {}
            _ if is_dash(first) => tokens.push(Mark('-')),
            _ if first.is_ascii_digit() => {
                let number = token.parse().ok().filter(|_| token.len() <= 10);
                tokens.push(Number(number.ok_or(reasons::large_number())?, token.len()));
            }
            // The pages are also in German, whose users write "8 bis 17 Uhr".
            "from" | "on" | "at" | "every" | "uhr" => {}
            "to" | "until" | "till" | "through" | "thru" | "bis" => tokens.push(Mark('-')),
            "and" | "&" if matches!(tokens.last(), Some(Mark(','))) => {}
            "and" | "&" => tokens.push(Mark(',')),
            word if first.is_alphabetic() => tokens.push(Word(word.to_owned())),
            _ => tokens.push(Mark(first)),
        }
    }
    Ok(tokens)
}

/// Formats minutes from midnight as `08:00`.
pub fn clock_text(minute: u16) -> String {
    format!("{:02}:{:02}", minute / 60, minute % 60)
}
