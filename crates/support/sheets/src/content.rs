//! Tells the formats of a file apart, and reads it as a table.

use icu_normalizer::ComposingNormalizerBorrowed;
use settings::Problem;

use crate::table::{Header, Row, Table};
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
        match self {
            Content::Workbook(bytes) => workbook::read(bytes, header),
            Content::Text { text, .. } => csv_file::read(text, header),
        }
    }
}
