//! The digits of a number, and the characters that people put between them.

/// Digits of the longest number. E.164 has 15; prefixes and feature codes may precede them.
pub const DIGITS: usize = 32;
/// A longer number in an address book is a public or a mobile number, which colleagues may share.
pub const MAX_EXTENSION_DIGITS: usize = 6;
/// What precedes a country code.
const INTERNATIONAL: [&str; 3] = ["+", "00", "011"];

/// Returns a number of a SIP message or a stored document without separators; `None` if the text is not a number.
pub fn normalise_number(text: &str) -> Option<String> {
    let text = text.trim_matches(is_separator);
    // "+43 (0)1 234": the zero is dialled only within the country.
    let text = match text.split_once("(0)") {
        Some((country, rest)) if is_country(country) => &[country, rest].concat(),
        _ => text,
    };
    let number: String = text.chars().filter(|&character| !is_separator(character)).collect();
    let digits = number.trim_prefix('+');
    let is_digit = |byte: u8| byte.is_ascii_digit() || matches!(byte, b'*' | b'#');
    let is_number = (1..=DIGITS).contains(&digits.len()) && digits.bytes().all(is_digit);
    is_number.then_some(number)
}

pub fn is_country(text: &str) -> bool {
    INTERNATIONAL.iter().any(|prefix| text.starts_with(prefix))
}

/// Returns whether the character only separates groups of digits.
pub fn is_separator(character: char) -> bool {
    matches!(character, '(' | ')' | '.' | '/') || is_blank(character) || is_dash(character)
}

/// Returns whether the character is white space or invisible. Text that is copied from an address book may have invisible ones.
pub(crate) fn is_blank(character: char) -> bool {
    match character {
        '\u{200B}'..='\u{200F}' | '\u{202A}'..='\u{202E}' | '\u{2060}'..='\u{2069}' | '\u{FEFF}' => true,
        _ => character.is_whitespace(),
    }
}

pub fn is_dash(character: char) -> bool {
    matches!(character, '-' | '\u{2010}'..='\u{2015}' | '\u{2212}')
}

pub(crate) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
