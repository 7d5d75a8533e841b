//! Converts documents in other encodings to UTF-8 (XML 1.0 section 4.3.3 and appendix F, RFC 7303 section 3).
//!
//! A byte-order mark decides, then the `charset` of the Content-Type, then the XML declaration; else it is UTF-8. By
//! XML a wrong declaration is an error, but some programs write UTF-8 with a fixed declaration of ISO-8859-1, or of
//! `utf-16` (.NET). Such a document is read as UTF-8. A document with bytes that are invalid in its declared encoding
//! is refused.

use std::borrow::Cow;
use std::ops::Range;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use super::{BadDocument, quotable};

/// Returns the document in UTF-8, with a matching declaration, because other releases may support no other encoding.
pub fn to_utf8<'b>(bytes: &'b [u8], charset: Option<&str>) -> Result<Cow<'b, [u8]>, BadDocument> {
    let declaration = declared(bytes);
    let label = declaration.clone().map(|label| String::from_utf8_lossy(&bytes[label]));
    let encoding = match (marked(bytes)?, charset.or(label.as_deref())) {
        (Some(encoding), _) => encoding,
        (None, Some(label)) => named(label, bytes)?,
        (None, None) => UTF_8,
    };
    let document = if encoding == UTF_8 {
        Cow::Borrowed(bytes)
    } else {
        let text = encoding.decode_without_bom_handling_and_without_replacement(bytes);
        Cow::Owned(text.ok_or(BadDocument::Misencoded(encoding.name()))?.into_owned().into_bytes())
    };
    match if encoding == UTF_8 { declaration } else { declared(&document) } {
        Some(label) if !document[label.clone()].eq_ignore_ascii_case(b"UTF-8") => {
            let mut document = document.into_owned();
            document.splice(label, *b"UTF-8");
            Ok(Cow::Owned(document))
        }
        _ => Ok(document),
    }
}

/// Detects the encoding by the first bytes: a mark, or the zero beside the first bracket.
fn marked(bytes: &[u8]) -> Result<Option<&'static Encoding>, BadDocument> {
    match bytes {
        [0xFF, 0xFE, 0, 0, ..] | [0, 0, 0xFE, 0xFF, ..] | [b'<', 0, 0, 0, ..] | [0, 0, 0, b'<', ..] => {
            Err(BadDocument::ForeignEncoding("UTF-32".to_owned()))
        }
        [0xFF, 0xFE, ..] | [b'<', 0, ..] => Ok(Some(UTF_16LE)),
        [0xFE, 0xFF, ..] | [0, b'<', ..] => Ok(Some(UTF_16BE)),
        [0xEF, 0xBB, 0xBF, ..] => Ok(Some(UTF_8)),
        _ => Ok(None),
    }
}

/// Returns the declared encoding, unless the bytes are valid UTF-8.
fn named(label: &str, bytes: &[u8]) -> Result<&'static Encoding, BadDocument> {
    if label.eq_ignore_ascii_case("UTF-8") {
        return Ok(UTF_8);
    }
    // Python and Java write `utf_8`, `latin-1` and `ISO8859_1`.
    let spellings = [label.to_owned(), label.replace('_', "-"), label.replace(['_', '-'], "")];
    let found = spellings.iter().find_map(|name| Encoding::for_label_no_replacement(name.as_bytes()));
    let encoding = found.ok_or_else(|| BadDocument::ForeignEncoding(quotable(label)))?;
    // UTF-16 was detected by its first bytes. ASCII and Latin-1 are labels of Windows-1252, and text in it is practically never
    // valid UTF-8 by chance.
    let is_wide = encoding == UTF_16LE || encoding == UTF_16BE;
    let is_utf8 = is_wide || (encoding == WINDOWS_1252 && std::str::from_utf8(bytes).is_ok());
    Ok(if is_utf8 { UTF_8 } else { encoding })
}

/// Returns the range of the encoding's name in the XML declaration.
fn declared(bytes: &[u8]) -> Option<Range<usize>> {
    const MARK: &[u8] = b"\xEF\xBB\xBF";
    bytes.trim_prefix(MARK).strip_prefix(b"<?xml")?;
    let end = bytes.windows(2).position(|pair| pair == b"?>")?;
    let declaration = &bytes[..end];
    let name = declaration.windows(8).position(|word| word == b"encoding")?;
    let start = name + declaration[name..].iter().position(|byte| matches!(byte, b'"' | b'\''))? + 1;
    let length = declaration[start..].iter().position(|byte| *byte == declaration[start - 1])?;
    Some(start..start + length)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn declaring(label: &str, note: &str) -> String {
        format!("<?xml version='1.0' encoding='{label}'?><a>{note}</a>")
    }

    #[track_caller]
    fn reads(bytes: &[u8], charset: Option<&str>, expected: &str) {
        let document = to_utf8(bytes, charset).unwrap();
        assert_eq!(std::str::from_utf8(&document).unwrap().trim_start_matches('\u{FEFF}'), expected);
    }

    fn in_utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn utf_8_is_left_as_it_is() {
        for document in [declaring("UTF-8", "ü"), declaring("utf-8", "ü"), "<a>ü</a>".into(), "a?>".into()]
        {
            assert_matches!(to_utf8(document.as_bytes(), None), Ok(Cow::Borrowed(_)), "{document}");
        }
    }

    #[test]
    fn other_names_of_utf_8_and_ascii_are_understood() {
        for label in ["utf8", "UTF_8", "us-ascii", "US_ASCII", "ascii"] {
            reads(declaring(label, "ü").as_bytes(), None, &declaring("UTF-8", "ü"));
        }
    }

    /// The document with an `ü` in a legacy encoding.
    fn legacy(label: &str) -> Vec<u8> {
        declaring(label, "@").bytes().map(|byte| if byte == b'@' { 0xFC } else { byte }).collect()
    }

    #[test]
    fn legacy_encodings_are_converted_and_declared_anew() {
        for label in ["ISO-8859-1", "latin-1", "ISO8859_1", "windows-1252", "Cp1252", "iso-8859-15"] {
            reads(&legacy(label), None, &declaring("UTF-8", "ü"));
        }
        let chinese = [declaring("GB2312", "@").replace("@</a>", "").as_bytes(), b"\xD2\xBB</a>"].concat();
        reads(&chinese, None, &declaring("UTF-8", "一"));
    }

    #[test]
    fn utf_16_is_detected_by_its_mark_or_first_bracket() {
        for document in [declaring("UTF-16", "ü"), declaring("utf-8", "ü")] {
            let marked = format!("\u{FEFF}{document}");
            let expected = declaring(if document.contains("16") { "UTF-8" } else { "utf-8" }, "ü");

            reads(&in_utf16(&marked, u16::to_le_bytes), None, &expected);
            reads(&in_utf16(&marked, u16::to_be_bytes), Some("ISO-8859-1"), &expected);
            reads(&in_utf16(&document, u16::to_le_bytes), None, &expected);
            reads(&in_utf16(&document, u16::to_be_bytes), None, &expected);
        }
    }

    #[test]
    fn utf_8_with_a_wrong_declaration_is_read_as_utf_8() {
        for label in ["ISO-8859-1", "windows-1252", "utf-16", "unicode"] {
            reads(declaring(label, "ü").as_bytes(), None, &declaring("UTF-8", "ü"));
        }
        let marked = format!("\u{FEFF}{}", declaring("ISO-8859-15", "ü"));
        reads(marked.as_bytes(), None, &declaring("UTF-8", "ü"));
        reads("<a>ü</a>".as_bytes(), Some("ISO-8859-1"), "<a>ü</a>");
    }

    #[test]
    fn the_content_type_names_the_encoding_before_the_declaration() {
        reads(b"<a>\xFC</a>", Some("ISO-8859-1"), "<a>ü</a>");
        reads(&legacy("UTF-8"), Some("ISO-8859-1"), &declaring("UTF-8", "ü"));
    }

    #[test]
    fn an_encoding_that_is_unknown_or_does_not_fit_is_refused_by_name() {
        let refused = |bytes: &[u8]| to_utf8(bytes, None).unwrap_err();

        assert_eq!(refused(&legacy("EBCDIC")), BadDocument::ForeignEncoding("EBCDIC".into()));
        assert_eq!(refused(b"<\0\0\0a\0\0\0"), BadDocument::ForeignEncoding("UTF-32".into()));
        assert_eq!(refused(&legacy("Shift_JIS")), BadDocument::Misencoded("Shift_JIS"));
        assert_eq!(refused(b"\xFF\xFE<\0a"), BadDocument::Misencoded("UTF-16LE"));
    }
}
