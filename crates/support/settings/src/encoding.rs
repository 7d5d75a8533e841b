//! Detects the character encoding of a file.
//!
//! A byte-order mark decides. Without one the text is UTF-8; or UTF-16, if at least every fourth byte is zero; or
//! Windows-1252, which spreadsheets of Western Europe and America write. Nothing marks Windows-1252, and files of other
//! code pages contain the same bytes, so it is accepted only for letters and signs of its own languages, and
//! [`Decoded::assumed`] is set.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::problem::{Problem, ProblemKind};

/// The text of a file. Its lines end with a line feed, perhaps behind a carriage return.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded<'a> {
    pub text: Cow<'a, str>,
    /// Set if the text is correct only if the file was saved as Windows-1252. The caller reports that.
    pub assumed: bool,
}

/// The first bytes of workbooks: ZIP, and the older compound file.
const WORKBOOKS: [&[u8]; 2] = [b"PK\x03\x04", b"\xd0\xcf\x11\xe0"];

/// Returns the text of a file.
pub fn decode(bytes: &[u8]) -> Result<Decoded<'_>, Problem> {
    if WORKBOOKS.iter().any(|head| bytes.starts_with(head)) {
        return Err(Problem::with_remedy(
            "this is a workbook or an archive, and text is needed",
            "save it as CSV",
        ));
    }
    let marked =
        Encoding::for_bom(bytes).or_else(|| utf_16_without_mark(bytes).map(|encoding| (encoding, 0)));
    let (encoding, mark) = marked.unwrap_or((UTF_8, 0));
    let (text, assumed) = match whole(encoding, &bytes[mark..]) {
        Some(text) => (text, false),
        None => (windows_1252(bytes)?, true),
    };
    if let Some(at) = text.find('\0') {
        return Err(Problem::with_remedy("a NUL character is not allowed", "remove it")
            .on_line(line(text.as_bytes(), at)));
    }
    Ok(Decoded { text: with_line_feeds(text), assumed })
}

fn whole<'a>(encoding: &'static Encoding, bytes: &'a [u8]) -> Option<Cow<'a, str>> {
    encoding.decode_without_bom_handling_and_without_replacement(bytes)
}

/// Half of the bytes of an ASCII text in UTF-16 are zero, all on one side.
fn utf_16_without_mark(bytes: &[u8]) -> Option<&'static Encoding> {
    let zeros = |side: usize| bytes.iter().skip(side).step_by(2).filter(|byte| **byte == 0).count();
    let enough = bytes.len().div_ceil(4).max(1);
    match (zeros(0), zeros(1)) {
        (0, low) if low >= enough => Some(UTF_16LE),
        (high, 0) if high >= enough => Some(UTF_16BE),
        _ => None,
    }
}

fn windows_1252(bytes: &[u8]) -> Result<Cow<'_, str>, Problem> {
    let is_partly_utf_8 = bytes.utf8_chunks().any(|chunk| !chunk.valid().is_ascii());
    let text = whole(WINDOWS_1252, bytes).filter(|text| !is_partly_utf_8 && is_western(text));
    text.ok_or_else(|| {
        let valid = bytes.utf8_chunks().next().map_or(0, |chunk| chunk.valid().len());
        let reason = "a letter here is not in UTF-8 and can be read in several ways";
        Problem::of_kind(ProblemKind::Encoding, reason.to_owned(), "save the file as UTF-8".to_owned())
            .on_line(line(bytes, valid))
    })
}

/// Returns whether a text was probably written in Windows-1252. Letters of other code pages appear as signs within words,
/// as letters that only Icelandic has, or as three non-ASCII letters in a row.
fn is_western(text: &str) -> bool {
    let is_letter = |char: char| matches!(char, 'À'..='ÿ') && !"×÷ÐðÝýÞþ".contains(char);
    let stands_alone = |char: char| "–§£\u{a0}".contains(char);
    let (mut letters, mut before) = (0, ' ');
    text.chars().all(|char| {
        let torn = (stands_alone(before) || before == '€') && char.is_alphabetic()
            || stands_alone(char) && before.is_alphabetic();
        letters = if is_letter(char) { letters + 1 } else { 0 };
        before = char;
        let known = char.is_ascii() || stands_alone(char) || "€°«»’".contains(char);
        !torn && (known || matches!(letters, 1 | 2))
    })
}

/// Converts line ends that are a carriage return alone, as spreadsheets on a Mac write them.
fn with_line_feeds(text: Cow<'_, str>) -> Cow<'_, str> {
    match text.contains('\r') && !text.contains('\n') {
        true => Cow::Owned(text.replace('\r', "\n")),
        false => text,
    }
}

/// Returns the line of a byte, from 1.
fn line(bytes: &[u8], at: usize) -> usize {
    1 + bytes[..at].iter().filter(|byte| **byte == b'\n').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACCOUNT: &str = "user;password\r\njürgen;grün7\r\n";

    fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    fn refusal(bytes: &[u8]) -> String {
        decode(bytes).unwrap_err().in_file("accounts.csv")
    }

    #[test]
    fn one_text_is_read_from_all_encodings_in_which_windows_saves_it() {
        let marked = format!("\u{feff}{ACCOUNT}");
        for bytes in [
            ACCOUNT.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            utf_16(&marked, u16::to_le_bytes),
            utf_16(&marked, u16::to_be_bytes),
            utf_16(ACCOUNT, u16::to_le_bytes),
            utf_16(ACCOUNT, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes), Ok(Decoded { text: ACCOUNT.into(), assumed: false }), "{bytes:?}");
        }
        let windows = decode(b"user;password\r\nj\xfcrgen;gr\xfcn7\r\n");
        assert_eq!(windows, Ok(Decoded { text: ACCOUNT.into(), assumed: true }));
    }

    #[test]
    fn names_of_western_europe_are_taken_for_windows_1252() {
        for name in ["weißbäck", "créée", "muñoz", "joão", "søren", "åsa", "L’Hôtel", "pw10€", "10 € – «à»"]
        {
            let (bytes, _, _) = WINDOWS_1252.encode(name);
            assert_eq!(decode(&bytes).map(|decoded| decoded.text), Ok(name.into()));
        }
    }

    #[test]
    fn a_file_of_another_code_page_is_refused_with_its_line() {
        for (code_page, bytes) in [
            ("cp850", &b"a\nj\x81rgen"[..]),
            ("cp850", b"a\nj\x84ger"),
            ("macintosh", b"a\nj\x9frgen"),
            ("macintosh", b"a\nmu\x96oz"),
            ("windows-1250", b"a\n\xb3ukasz"),
            ("windows-1251", b"a\n\xe8\xe2\xe0\xed"),
            ("windows-1254", b"a\nI\xfe\xfdk"),
            ("gbk", b"a\n\xbe\xd9\xb6\xc1"),
        ] {
            let refusal = refusal(bytes);
            assert!(refusal.starts_with("accounts.csv:2: "), "{code_page}: {refusal}");
            assert!(refusal.ends_with("save the file as UTF-8"), "{code_page}: {refusal}");
        }
    }

    #[test]
    fn one_letter_of_another_encoding_is_refused_with_its_line() {
        let refusal = refusal(b"\xc3\xbc\nj\xfcrgen\n");

        assert!(refusal.starts_with("accounts.csv:2: a letter here is not in UTF-8"), "{refusal}");
    }

    #[test]
    fn files_that_are_not_text_are_refused_with_the_reason() {
        assert!(refusal(b"PK\x03\x04\x14\x00\x06\x00").contains("save it as CSV"));
        assert!(refusal(b"user,password\nalice\0,alicepw\n").starts_with("accounts.csv:2: a NUL character"));
    }

    #[test]
    fn lines_of_an_old_mac_end_like_all_others() {
        assert_eq!(decode(b"a\rb\r").unwrap().text, "a\nb\n");
        assert_eq!(decode(b"a\r\nb\r\n").unwrap().text, "a\r\nb\r\n");
    }
}
