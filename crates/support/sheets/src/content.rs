//! Tells the formats of a file apart, and reads it as a table.

use encoding_rs::{Encoding, WINDOWS_1252};
use icu_normalizer::ComposingNormalizerBorrowed;
use settings::Problem;

use crate::table::{Header, MAX_COLUMNS, Row, Table};
use crate::{csv_file, workbook};

/// The content of a file.
pub enum Content<'a> {
    Workbook(&'a [u8]),
    /// `is_assumed`: the file is not in Unicode, and was read as Windows-1252.
    Text {
        text: String,
        is_assumed: bool,
    },
}

impl<'a> Content<'a> {
    /// Detects the format and the encoding.
    pub fn of(bytes: &'a [u8]) -> Result<Content<'a>, Problem> {
        if workbook::is_workbook(bytes) {
            return Ok(Content::Workbook(bytes));
        }
        Content::text(bytes)
    }

    /// Reads a text in the encoding with this label of the WHATWG Encoding Standard. A workbook and a byte-order mark name their own encoding.
    pub(crate) fn in_encoding(bytes: &'a [u8], label: &str) -> Result<Content<'a>, Problem> {
        // The names of Python.
        let standard_label = match &*label.to_lowercase() {
            "latin-1" => "latin1",
            "utf-8-sig" => "utf-8",
            "macroman" => "macintosh",
            _ => label,
        };
        let encoding = Encoding::for_label_no_replacement(standard_label.as_bytes()).ok_or_else(|| {
            Problem::with_remedy(
                format!("{label:?} is no known encoding"),
                "name one such as utf-8, windows-1250 or macintosh",
            )
        })?;
        if workbook::is_workbook(bytes) {
            return Ok(Content::Workbook(bytes));
        }
        let (text, used, has_errors) = encoding.decode(bytes);
        if has_errors {
            return Err(Problem::with_remedy(
                format!("the file is not in {}", used.name()),
                "choose another encoding",
            ));
        }
        Content::text(text.as_bytes())
    }

    fn text(bytes: &[u8]) -> Result<Content<'a>, Problem> {
        let decoded = settings::decode(bytes)?;
        // Phones send a letter with its accent as one character (RFC 7616 section 4); macOS stores it as two.
        let text = ComposingNormalizerBorrowed::new_nfc().normalize(&decoded.text).into_owned();
        Ok(Content::Text { text, is_assumed: decoded.assumed })
    }

    /// Returns the warning about an encoding that was assumed.
    pub fn warning(&self) -> Option<String> {
        matches!(self, Content::Text { is_assumed: true, .. })
            .then(|| "it is not in UTF-8 and is read as Windows-1252: save it as UTF-8".to_owned())
    }

    /// Returns the rows below the first row that `header` accepts; `None` if there is no such row.
    pub(crate) fn table<C: Header>(
        &self,
        header: impl Fn(&Row) -> Result<Option<C>, Problem>,
    ) -> Result<Option<Table<'_, C>>, Problem> {
        let header = |row: &Row| if row.cells.len() > MAX_COLUMNS { Ok(None) } else { header(row) };
        match self {
            Content::Workbook(bytes) => workbook::read(bytes, header),
            Content::Text { text, .. } => csv_file::read(text, header),
        }
    }
}

/// Repairs UTF-8 that a spreadsheet has read as Windows-1252 and saved again: `MÃ¼ller` is `Müller`. No real name is such a byte sequence.
pub fn as_typed(text: String) -> String {
    if text.is_ascii() {
        return text;
    }
    let (bytes, _, has_other_letters) = WINDOWS_1252.encode(&text);
    match std::str::from_utf8(&bytes) {
        Ok(typed) if !has_other_letters => typed.to_owned(),
        _ => text,
    }
}
