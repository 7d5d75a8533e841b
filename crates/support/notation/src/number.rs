//! Telephone numbers as people write them: `+43 (1) 234-56` is `+43123456`.

/// Digits of the longest number. E.164 has 15; prefixes and feature codes may precede them.
const DIGITS: usize = 32;

/// Returns the number without separators; `None` if the text is not a number.
pub fn normalise(text: &str) -> Option<String> {
    let text = text.trim_matches(is_separator);
    // "+43 (0)1 234": the zero is dialled only within the country.
    let text = match text.split_once("(0)") {
        Some((country, rest)) if country.starts_with('+') => &[country, rest].concat(),
        _ => text,
    };
    let number: String = text.chars().filter(|&character| !is_separator(character)).collect();
    let digits = number.strip_prefix('+').unwrap_or(&number);
    let is_digit = |byte: u8| byte.is_ascii_digit() || matches!(byte, b'*' | b'#');
    let is_number = (1..=DIGITS).contains(&digits.len()) && digits.bytes().all(is_digit);
    is_number.then_some(number)
}

/// Returns whether the character only separates groups of digits. Numbers copied from an address book may have invisible ones.
pub fn is_separator(character: char) -> bool {
    match character {
        '(' | ')' | '.' | '/' => true,
        '\u{200B}'..='\u{200F}' | '\u{202A}'..='\u{202E}' | '\u{2060}'..='\u{2069}' | '\u{FEFF}' => true,
        _ => character.is_whitespace() || is_dash(character),
    }
}

pub fn is_dash(character: char) -> bool {
    matches!(character, '-' | '\u{2010}'..='\u{2015}' | '\u{2212}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separators_of_people_are_removed() {
        for (written, number) in [
            ("100", "100"),
            (" 1 234-56 ", "123456"),
            ("+43 (1) 234/56", "+43123456"),
            ("+43 (0)1 23456", "+43123456"),
            ("(0)1 23456", "0123456"),
            ("01.234.56", "0123456"),
            ("555\u{2011}1212", "5551212"),
            ("\u{202A}+43 1 23456\u{202C}", "+43123456"),
            ("*97#", "*97#"),
        ] {
            assert_eq!(normalise(written).as_deref(), Some(number), "{written}");
        }
    }

    #[test]
    fn other_text_is_not_a_number() {
        for text in ["", "+", "-", "alice", "1XXX", "12+3", "++43", "１２", "1a", &"1".repeat(DIGITS + 1)] {
            assert_eq!(normalise(text), None, "{text}");
        }
    }
}
