//! Ranges of numbers: `101..110`, `101 to 110`, and `100-199` where the dash cannot be a separator within one number.

use std::fmt;

use crate::digits::{is_dash, is_digits, normalise_number};
use crate::{BadInput, Pattern};

/// The digits of a bound; more may not fit into 64 bits.
const MAX_DIGITS: usize = 18;

/// Both bounds are included, and have the same number of digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NumberRange {
    /// `+` or empty.
    sign: &'static str,
    first: u64,
    last: u64,
    digits: usize,
}

impl NumberRange {
    /// Returns `None` if the text is not a range.
    pub(crate) fn read(text: &str) -> Result<Option<NumberRange>, BadInput> {
        let spelled = ["...", "..", "…", " to "].iter().find_map(|link| text.split_once(link));
        let Some((first, last)) = spelled.or_else(|| text.split_once(is_dash)) else { return Ok(None) };
        let (first, last) = (first.trim(), last.trim());
        let numbers = spelled.and_then(|_| normalise_number(first).zip(normalise_number(last)));
        let (first, last) = numbers.as_ref().map_or((first, last), |(first, last)| (first, last));
        let bad = || {
            let reason = reasons::bad_range();
            BadInput::new(text, reason, reasons::full_range())
        };
        let (sign, first, last) = match (first.strip_prefix('+'), last.strip_prefix('+')) {
            (Some(first), Some(last)) => ("+", first, last),
            _ => ("", first, last),
        };
        let bound = |text: &str| text.parse().ok().filter(|_| is_digits(text) && text.len() <= MAX_DIGITS);
        let (Some(low), Some(high)) = (bound(first), bound(last)) else {
            return if numbers.is_some() { Err(bad()) } else { Ok(None) };
        };
        let range = NumberRange { sign, first: low, last: high, digits: first.len() };
        let is_ordered = first.len() == last.len() && low < high;
        if spelled.is_some() || !sign.is_empty() {
            return if is_ordered { Ok(Some(range)) } else { Err(bad()) };
        }
        // An area code begins with 0, and the halves of a long number have nothing in common.
        let is_related = first[..1] == last[..1];
        let is_block = range.digits > 1 && range.patterns().len() == 1;
        if !is_ordered || first.starts_with('0') || !is_block && !is_related && range.digits > 3 {
            return Ok(None);
        }
        if is_block {
            return Ok(Some(range));
        }
        let remedy = reasons::write_number_or_range(&format_args!("{first}{last}"), &range);
        Err(BadInput::new(text, reasons::ambiguous().because(reasons::number_or_range()), remedy))
    }

    pub fn count(&self) -> u64 {
        self.last - self.first + 1
    }

    pub fn numbers(self) -> impl Iterator<Item = String> {
        (self.first..=self.last).map(move |number| self.text(number))
    }

    /// Returns patterns that together match the numbers of the range and no others; at most two for each digit.
    pub fn patterns(&self) -> Vec<Pattern> {
        let (mut patterns, mut next) = (Vec::new(), self.first);
        while next <= self.last {
            // The largest block of 1, 10, 100, ... numbers that begins here and fits.
            let fits = |free: &u32| {
                next.is_multiple_of(10_u64.pow(*free)) && next + 10_u64.pow(*free) - 1 <= self.last
            };
            let free = (0..self.digits as u32).take_while(fits).last().unwrap_or(0);
            let size = 10_u64.pow(free);
            let low = next / size % 10;
            let blocks = ((self.last - next + 1) / size).min(10 - low);
            let place = match blocks {
                1 => low.to_string(),
                10 => "X".to_owned(),
                _ => format!("[{low}-{}]", low + blocks - 1),
            };
            let number = self.text(next);
            let prefix = &number[..number.len() - free as usize - 1];
            patterns.extend(Pattern::parse(&format!("_{prefix}{place}{}", "X".repeat(free as usize))));
            next += blocks * size;
        }
        patterns
    }

    fn text(&self, number: u64) -> String {
        format!("{}{number:0width$}", self.sign, width = self.digits)
    }
}

impl fmt::Display for NumberRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..{}", self.text(self.first), self.text(self.last))
    }
}
