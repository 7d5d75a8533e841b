//! Patterns of numbers, as in the dialplan of Asterisk and in the lists of PBXs that are built on it.
//!
//! | in a pattern | matches |
//! |---|---|
//! | `_` at the start | nothing; without it the text is one exact number |
//! | `X`, `Z`, `N`, in any case | a digit: 0 to 9, 1 to 9, 2 to 9 |
//! | `[15-7]` | one of these characters; `X`, `Z` and `N` are letters here, `[7-5]` is `[5-7]`, and `\` escapes `-`, `]` and `\` |
//! | `.` at the end | one or more characters of any kind |
//! | `!` at the end | any characters, or none |
//! | `-` outside brackets | nothing; callers are compared without `-` too |
//! | any other character | itself, with its case |
//!
//! The other separators that people write in numbers are ignored like `-`. Asterisk ignores what follows `.` or `!`; here it is
//! refused. A list has no best match, so Asterisk's order of patterns does not matter.

use std::iter::Peekable;
use std::str::Chars;

use reasons::Predicate;

use crate::BadInput;
use crate::digits::is_separator;
use crate::tokens::Flaw;

/// The maximum number of characters that a pattern describes, without the rest that `.` and `!` match.
const PLACES: usize = 64;

const DIGITS: Set = Set(0x3FF << b'0');

/// Matches in one pass, because only the end of a pattern has a variable length.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pattern {
    /// Without separators.
    text: String,
    places: Vec<Set>,
    rest: Rest,
}

/// A set of ASCII characters, with one bit for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Set(u128);

/// What may follow the places.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rest {
    Nothing,
    OneOrMore,
    Any,
}

impl Pattern {
    /// Parses a pattern with its underscore.
    pub fn parse(text: &str) -> Result<Pattern, BadInput> {
        Pattern::read(text).map_err(|flaw| flaw.of(text, reasons::example(&"_2XX")))
    }

    pub(crate) fn read(text: &str) -> Result<Pattern, Flaw> {
        let body = text
            .strip_prefix('_')
            .ok_or_else(|| Flaw::new("does not begin with _".into(), "write _ before a pattern"))?;
        let mut pattern = Pattern { text: "_".to_owned(), places: Vec::new(), rest: Rest::Nothing };
        let mut characters = body.chars().peekable();
        while let Some(character) = characters.next() {
            if character != '.' && is_separator(character) {
                continue;
            }
            if pattern.rest != Rest::Nothing {
                return Err(flaw(reasons::pattern_end(), "remove them, or write [.] or [!]"));
            }
            pattern.text.push(character);
            match character {
                '.' => pattern.rest = Rest::OneOrMore,
                '!' => pattern.rest = Rest::Any,
                'X' | 'x' => pattern.places.push(DIGITS),
                'Z' | 'z' => pattern.places.push(DIGITS.without(b'0')),
                'N' | 'n' => pattern.places.push(DIGITS.without(b'0').without(b'1')),
                '[' => pattern.places.push(Set::parse(&mut characters, &mut pattern.text)?),
                character => pattern.places.push(Set::range(character, character)?),
            }
        }
        match pattern.places.len() {
            0 if pattern.rest == Rest::Nothing => {
                Err(flaw(reasons::pattern_empty(), "write for example _2XX"))
            }
            0..=PLACES => Ok(pattern),
            _ => Err(flaw(reasons::pattern_long(), "end it earlier with . or !")),
        }
    }

    /// `number`: without `-`.
    pub fn matches(&self, number: &str) -> bool {
        let Some((places, rest)) = number.as_bytes().split_at_checked(self.places.len()) else {
            return false;
        };
        let is_rest = match self.rest {
            Rest::Nothing => rest.is_empty(),
            Rest::OneOrMore => !rest.is_empty(),
            Rest::Any => true,
        };
        is_rest && places.iter().zip(&self.places).all(|(&byte, set)| set.contains(byte))
    }

    /// Returns whether the pattern describes only what a phone dials. Otherwise its text may be the name of a user.
    pub(crate) fn is_of_digits(&self) -> bool {
        !self.text.contains(|character: char| character.is_alphabetic() && !"XZNxzn".contains(character))
    }

    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl Set {
    /// Parses the characters after `[`, and appends them to `text` with the `]`.
    fn parse(characters: &mut Peekable<Chars<'_>>, text: &mut String) -> Result<Set, Flaw> {
        let mut set = Set(0);
        while let Some(first) = next_of_set(characters, text)? {
            let mut ahead = characters.clone();
            let is_range = ahead.next() == Some('-') && ahead.next().is_some_and(|end| end != ']');
            let last = match is_range {
                true => {
                    text.extend(characters.next());
                    next_of_set(characters, text)?.unwrap_or(first)
                }
                false => first,
            };
            set.0 |= Set::range(first.min(last), first.max(last))?.0;
        }
        if set.0 == 0 {
            Err(flaw(reasons::empty_brackets(), "write the digits in them, as [1-5]"))
        } else {
            Ok(set)
        }
    }

    fn range(first: char, last: char) -> Result<Set, Flaw> {
        let is_legal = |character: char| character.is_ascii_graphic() || character == ' ';
        if !is_legal(first) || !is_legal(last) {
            return Err(flaw(reasons::pattern_characters(), "write digits, X, Z, N, [1-5], . and !"));
        }
        Ok(Set((u32::from(first)..=u32::from(last)).fold(0, |set, character| set | 1 << character)))
    }

    #[cfg(test)]
    fn lowest(self) -> char {
        char::from(self.0.trailing_zeros() as u8)
    }

    fn without(self, byte: u8) -> Set {
        Set(self.0 & !(1 << byte))
    }

    fn contains(self, byte: u8) -> bool {
        byte.is_ascii() && self.0 >> byte & 1 == 1
    }
}

/// The API has the remedy apart from the fault, but the language files have both in the text of the fault.
fn flaw(fault: Predicate, remedy: &str) -> Flaw {
    Flaw::new(fault, reasons::pattern_remedy(&remedy))
}

/// Returns the next character of a set without its `\`; `None` at the `]`.
fn next_of_set(characters: &mut Peekable<Chars<'_>>, text: &mut String) -> Result<Option<char>, Flaw> {
    let open = || Flaw::new(reasons::open_bracket(), reasons::example(&"[1-5]"));
    let first = characters.next().ok_or_else(open)?;
    text.push(first);
    match first {
        ']' => Ok(None),
        '\\' => {
            let escaped = characters.next().ok_or_else(open)?;
            text.push(escaped);
            Ok(Some(escaped))
        }
        first => Ok(Some(first)),
    }
}

#[cfg(test)]
impl Pattern {
    /// Returns a text that should match.
    pub(crate) fn example(&self) -> String {
        self.places
            .iter()
            .map(|set| set.lowest())
            .chain((self.rest != Rest::Nothing).then_some('1'))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_examples_of_asterisk_and_grandstream_match_as_documented() {
        for (pattern, matching, others) in [
            ("_64XX", &["6400", "6401", "6450", "6499"][..], &["640", "64000", "6300", "64a0", ""][..]),
            ("_64X[4-9]", &["6404", "6499"], &["6403", "640"]),
            ("_[6-4]4[4-9]", &["444", "549", "646"], &["344", "744", "643"]),
            ("_64.", &["640", "64a", "64123456", "64é"], &["64", "6"]),
            ("_6[34]XX", &["6300", "6499"], &["6200", "6500"]),
            ("_[1-468]", &["1", "2", "3", "4", "6", "8"], &["0", "5", "7", "9", "468", "1-468"]),
            ("_[1237-9]", &["1", "2", "3", "7", "8", "9"], &["0", "4", "5", "6"]),
            ("_9876.", &["98761", "9876abc"], &["9876", "987"]),
            ("_9876!", &["98761", "9876"], &["987"]),
            ("_64NX", &["6421", "6490"], &["6411", "6401"]),
            ("_[a-j]", &["a", "j"], &["k", "A", "0"]),
            ("_X.", &["10", "1anna"], &["1", "anna", ""]),
            ("_NNXXNXXXXX", &["2201234567", "9995555555"], &["1201234567", "2201134567", "220123456"]),
            ("_818X.", &["81800", "8185551212"], &["8180", "81700"]),
            ("_1XXX", &["1000", "1999"], &["2000"]),
            ("_2xxx", &["2000"], &["20000"]),
            ("_ZXX", &["100", "999"], &["000", "099"]),
            ("_+43[13-5]XZN!", &["+434022", "+431136282882"], &["+430136282882", "+431106282882"]),
        ] {
            let parsed = Pattern::parse(pattern).unwrap();

            for number in matching {
                assert!(parsed.matches(number), "{pattern} does not match {number}");
            }
            for number in others {
                assert!(!parsed.matches(number), "{pattern} matches {number}");
            }
        }
    }

    #[test]
    fn separators_are_ignored_and_escapes_are_not() {
        for (pattern, written, number) in [
            ("_NXX-XXXX", "_NXXXXXX", "5551212"),
            ("_+43 (1) X.", "_+431X.", "+43123"),
            ("_1[X]", "_1[X]", "1X"),
            ("_1[\\-\\]]", "_1[\\-\\]]", "1]"),
            ("_1[.]", "_1[.]", "1."),
            ("_1[!]2", "_1[!]2", "1!2"),
            ("_*[2-]", "_*[2-]", "*2"),
        ] {
            let parsed = Pattern::parse(pattern).unwrap();

            assert!(parsed.matches(number), "{pattern}");
            assert_eq!(parsed.as_str(), written);
            assert_eq!(Pattern::parse(written), Ok(parsed));
        }
    }

    #[test]
    fn a_pattern_that_means_nothing_is_refused() {
        for (pattern, reason) in [
            ("1XXX", "does not begin with _"),
            ("_", "empty"),
            ("_-", "empty"),
            ("_1.2", "after . or !"),
            ("_1..", "after . or !"),
            ("_1[23", "[ without ]"),
            ("_1[2\\", "[ without ]"),
            ("_1[2-", "[ without ]"),
            ("_1[]", "empty brackets"),
            ("_é", "no number has"),
            ("_1\u{7}", "no number has"),
            (&format!("_{}", "X".repeat(65)), "more than 64"),
        ] {
            let error = Pattern::parse(pattern).unwrap_err().to_string();

            assert!(error.contains(reason), "{pattern}: {error}");
            assert!(error.contains(';'), "{pattern}: without a remedy");
        }
    }

    #[test]
    fn a_long_caller_costs_no_more_than_the_pattern() {
        let caller = "1".repeat(10_000_000);
        let patterns =
            ["_X.", "_[1-5]!", "_XXXXXXXXXXXXXXXX", "_1111111N."].map(|text| Pattern::parse(text).unwrap());

        // A pass over the caller would take an hour for all of them.
        let matching = (0..100_000).map(|_| patterns.iter().filter(|one| one.matches(&caller)).count());

        assert_eq!(matching.sum::<usize>(), 200_000);
    }
}
