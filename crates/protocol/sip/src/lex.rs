//! The lexical rules that all headers share: white space, quoted strings, lists, tokens.
//!
//! The input may be any bytes. A separator within quotes does not count, nor, in lists, within `<>`; an unclosed
//! quote or bracket extends to the end of the text.

use std::borrow::Cow;

/// Removes white space at both ends.
pub(crate) fn trim(text: &[u8]) -> &[u8] {
    trim_end(trim_start(text))
}

pub(crate) fn trim_end(text: &[u8]) -> &[u8] {
    let end = text.iter().rposition(|byte| !is_space(byte)).map_or(0, |last| last + 1);
    &text[..end]
}

pub(crate) fn trim_start(text: &[u8]) -> &[u8] {
    let start = text.iter().position(|byte| !is_space(byte)).unwrap_or(text.len());
    &text[start..]
}

fn is_space(byte: &u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\r' | b'\n')
}

/// Returns the position of the first of the `wanted` bytes. Eight bytes at a time: for such short text that is faster
/// than a search that is optimised for long ones.
#[inline]
pub(crate) fn find_any<const N: usize>(text: &[u8], wanted: [u8; N]) -> Option<usize> {
    let Some(last) = text.last_chunk::<8>() else {
        return text.iter().position(|byte| wanted.contains(byte));
    };
    let (words, _) = text.as_chunks::<8>();
    for (number, word) in words.iter().enumerate() {
        if let Some(at) = find_in_word(*word, wanted) {
            return Some(8 * number + at);
        }
    }
    // The last eight bytes overlap a word without a wanted byte, so a match in them is the first match.
    find_in_word(*last, wanted).map(|at| text.len() - 8 + at)
}

#[inline(always)]
fn find_in_word<const N: usize>(word: [u8; 8], wanted: [u8; N]) -> Option<usize> {
    // Of the eight bytes of a word the lowest zero byte gets its high bit set, and none below it.
    let zeros = |word: u64| word.wrapping_sub(EACH) & !word & (EACH << 7);
    let word = u64::from_le_bytes(word);
    let found = wanted.iter().fold(0, |found, byte| found | zeros(word ^ (EACH * u64::from(*byte))));
    (found != 0).then_some(found.trailing_zeros() as usize / 8)
}

/// A one in each byte.
const EACH: u64 = 0x0101_0101_0101_0101;

/// Returns the position of the first `wanted` outside of quotes.
#[inline]
pub(crate) fn find_unquoted(text: &[u8], wanted: u8) -> Option<usize> {
    let mut from = 0;
    loop {
        let at = from + find_any(&text[from..], [wanted, b'"'])?;
        if text[at] == wanted {
            return Some(at);
        }
        from = at + quoted_string(&text[at..])?;
    }
}

/// Returns the position of the first `wanted` outside of quotes and `<>`.
pub(crate) fn find_outside(text: &[u8], wanted: u8) -> Option<usize> {
    let mut from = 0;
    loop {
        let at = from + find_any(&text[from..], [wanted, b'"', b'<'])?;
        from = at
            + match text[at] {
                found if found == wanted => return Some(at),
                b'"' => quoted_string(&text[at..])?,
                _ => find_any(&text[at..], *b">")?,
            };
    }
}

/// Returns the position of the first comma that ends an element of a list.
pub(crate) fn comma(list: &[u8]) -> Option<usize> {
    // Nearly all lists have one element.
    memchr::memchr(b',', list)?;
    find_outside(list, b',')
}

/// Returns the end of the quoted string at the start of `text`, after its closing quote.
pub(crate) fn quoted_string(text: &[u8]) -> Option<usize> {
    let mut at = 1;
    while at < text.len() {
        match text[at] {
            b'\\' => at += 1,
            b'"' => return Some(at + 1),
            _ => {}
        }
        at += 1;
    }
    None
}

/// Returns whether every quoted string in `text` is closed.
pub(crate) fn quotes_are_closed(text: &[u8]) -> bool {
    let mut rest = text;
    while let Some(open) = find_any(rest, *b"\"") {
        let Some(end) = quoted_string(&rest[open..]) else { return false };
        rest = &rest[open + end..];
    }
    true
}

/// Iterates over the elements of a comma list, trimmed, without empty ones.
pub(crate) fn list(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = Some(text);
    std::iter::from_fn(move || {
        let text = rest.take()?;
        let Some(at) = comma(text) else { return Some(text) };
        rest = Some(&text[at + 1..]);
        Some(&text[..at])
    })
    .map(trim)
    .filter(|element| !element.is_empty())
}

/// Iterates over the parts of `text` between `separator`s outside of quotes, untrimmed.
pub(crate) fn split_text(text: &str, separator: u8) -> impl Iterator<Item = &str> {
    let mut rest = Some(text);
    std::iter::from_fn(move || {
        let text = rest.take()?;
        // The separator is ASCII, so both parts are valid UTF-8.
        let Some(at) = find_unquoted(text.as_bytes(), separator) else { return Some(text) };
        rest = Some(&text[at + 1..]);
        Some(&text[..at])
    })
}

/// Removes quotes and escapes of a quoted string; returns other text unchanged.
pub(crate) fn unquote(text: &str) -> Cow<'_, str> {
    let Some(inner) = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) else {
        return Cow::Borrowed(text);
    };
    if !inner.contains('\\') {
        return Cow::Borrowed(inner);
    }
    let mut plain = String::with_capacity(inner.len());
    let mut characters = inner.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => plain.extend(characters.next()),
            other => plain.push(other),
        }
    }
    Cow::Owned(plain)
}

/// Returns the text before and after the first `separator`, which must be ASCII. `split_once` costs three times as much for short text.
#[inline]
pub(crate) fn cut(text: &str, separator: u8) -> Option<(&str, &str)> {
    let at = find_any(text.as_bytes(), [separator])?;
    Some((&text[..at], &text[at + 1..]))
}

/// Returns the text with its ASCII letters in lower case. Copies only a text that has capitals.
pub fn lower_case(text: &str) -> Cow<'_, str> {
    if text.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return Cow::Owned(text.to_ascii_lowercase());
    }
    Cow::Borrowed(text)
}

/// Returns whether the text is a token (RFC 3261 §25.1).
pub(crate) fn is_token(text: &[u8]) -> bool {
    !text.is_empty() && TOKEN.holds_all(text)
}

const TOKEN: Bytes = Bytes::alphanumeric_and(b"-.!%*_+`'~");

/// A set of bytes as a table, because the names and hosts of every message are checked with it.
pub(crate) struct Bytes([bool; 256]);

impl Bytes {
    pub const fn alphanumeric_and(others: &[u8]) -> Bytes {
        let mut set = [false; 256];
        let mut byte = 0;
        while byte < 256 {
            set[byte] = (byte as u8).is_ascii_alphanumeric();
            byte += 1;
        }
        let mut at = 0;
        while at < others.len() {
            set[others[at] as usize] = true;
            at += 1;
        }
        Bytes(set)
    }

    /// Returns the number of bytes at the start of `text` that are in the set.
    pub fn leading(&self, text: &[u8]) -> usize {
        text.iter().take_while(|byte| self.0[usize::from(**byte)]).count()
    }

    pub fn holds_all(&self, text: &[u8]) -> bool {
        text.iter().all(|byte| self.0[usize::from(*byte)])
    }
}

/// Parses digits; a number beyond `u32` becomes its maximum (RFC 3261 §20.19: 2^32-1).
pub(crate) fn clamped_number(text: &[u8]) -> Option<u32> {
    if text.is_empty() {
        return None;
    }
    let mut number: u32 = 0;
    for digit in text {
        if !digit.is_ascii_digit() {
            return None;
        }
        number = number.saturating_mul(10).saturating_add(u32::from(digit - b'0'));
    }
    Some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_cut_at_commas_outside_of_quotes_and_brackets() {
        let text = br#" "Bell, A." <sip:a,b@x>;q=0.1 , , <sip:c@d> "#;

        let elements: Vec<_> = list(text).collect();

        assert_eq!(elements, [&br#""Bell, A." <sip:a,b@x>;q=0.1"#[..], b"<sip:c@d>"]);
        assert_eq!(list(b"").count(), 0);
    }

    #[test]
    fn an_escaped_quote_does_not_end_a_quoted_string() {
        assert_eq!(quoted_string(br#""a\"b" <x>"#), Some(6));
        assert_eq!(quoted_string(br#""a\""#), None);
        assert_eq!(unquote(r#""J Rosenberg \\\"""#), r#"J Rosenberg \""#);
    }

    #[test]
    fn a_bracket_inside_quotes_and_a_quote_inside_brackets_are_plain_text() {
        assert_eq!(find_outside(br#""a < b" , x"#, b','), Some(8));
        assert_eq!(find_outside(br#"<sip:a"b@c> , x"#, b','), Some(12));
    }

    #[test]
    fn a_byte_is_found_wherever_it_stands_and_whatever_is_around_it() {
        for length in 0..40 {
            let text = vec![0x8a; length];
            assert_eq!(find_any(&text, *b"\r\n"), None);
            for at in 0..length {
                for end in *b"\r\n" {
                    let mut text = text.clone();
                    text[at] = end;
                    text[at + 1..].fill(b'\x0b');
                    assert_eq!(find_any(&text, *b"\r\n"), Some(at));
                    text[at + 1..].fill(b'\n');
                    assert_eq!(find_any(&text, *b"\r\n"), Some(at));
                }
            }
        }
    }

    #[test]
    fn a_number_too_large_for_its_type_is_the_largest_one() {
        assert_eq!(clamped_number(b"4294967296"), Some(u32::MAX));
        assert_eq!(clamped_number(b"0068"), Some(68));
        assert_eq!(clamped_number(b"-1"), None);
        assert_eq!(clamped_number(b""), None);
    }
}
