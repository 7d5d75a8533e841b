//! Reads a form with a file, as browsers send it (`multipart/form-data`, RFC 7578).

use api::error::{ApiError, ApiResult};
use axum::body::{Body, Bytes};
use futures_util::FutureExt;
use multer::Multipart;

use crate::language::t;
use crate::session::escape;

/// A preview has one or two fields for each of its rows, columns and missing people.
const MAX_PARTS: usize = 6_300;
/// All fields that are no file, in bytes.
const MAX_FIELDS: usize = 512 << 10;
/// In bytes (RFC 2046 section 5.1.1).
const MAX_BOUNDARY: usize = 70;
/// The longest value of a field that is no file, and the longest headers of a part, in bytes.
const MAX_TEXT: usize = 4 * 1024;

#[derive(Debug, Default, PartialEq)]
pub struct Upload {
    /// The short fields, in the encoding of other forms.
    pub fields: String,
    /// The field `file`.
    pub file: Bytes,
    /// The field `kept`, in which a preview carries a file.
    pub kept: Bytes,
}

impl Upload {
    pub fn parse(content_type: &str, body: Bytes) -> ApiResult<Upload> {
        let unreadable = || ApiError::bad_request(t("admin-upload-incomplete"), t("admin-upload-again"));
        // The whole body is in memory, so the parser never waits.
        Upload::read(content_type, body).now_or_never().flatten().ok_or_else(unreadable)
    }

    async fn read(content_type: &str, body: Bytes) -> Option<Upload> {
        let boundary = multer::parse_boundary(content_type).ok()?;
        if !(1..=MAX_BOUNDARY).contains(&boundary.len()) {
            return None;
        }
        let mut form = Multipart::new(Body::from(body).into_data_stream(), boundary);
        let mut upload = Upload::default();
        while let Some(part) = form.next_field().await.ok()? {
            let header_sizes = part.headers().iter().map(|(name, value)| name.as_str().len() + value.len());
            if part.index() >= MAX_PARTS || header_sizes.sum::<usize>() > MAX_TEXT {
                return None;
            }
            let name = escape(part.name()?);
            let value = part.bytes().await.ok()?;
            match &*name {
                "file" => upload.file = value,
                "kept" => upload.kept = value,
                _ if value.len() > MAX_TEXT || upload.fields.len() > MAX_FIELDS => return None,
                _ => upload.fields += &format!("{name}={}&", escape(&String::from_utf8_lossy(&value))),
            }
        }
        Some(upload)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TYPE: &str = "multipart/form-data; boundary=b1";
    const FORM: &str = "--b1\r\nContent-Disposition: form-data; name=\"do\"\r\n\r\na&b\r\n\
        --b1\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a name=.csv\"\r\nContent-Type: text/csv\r\n\r\n\
        address\r\n\r\n--b2\r\n\r\n--b1--\r\n";

    #[test]
    fn a_file_keeps_every_byte() {
        let upload = Upload::parse(TYPE, FORM.into()).unwrap();

        assert_eq!((&*upload.fields, &*upload.file), ("do=a%26b&", &b"address\r\n\r\n--b2\r\n"[..]));
    }

    #[test]
    fn parts_headers_and_text_fields_are_limited() {
        let is_read = |parts: usize, name: &str, length: usize| {
            let value = "v".repeat(length);
            let part = format!("--b1\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n");
            Upload::parse(TYPE, (part.repeat(parts) + "--b1--").into()).is_ok()
        };

        assert!(is_read(MAX_PARTS, "do", 1));
        assert!(is_read(100, "do", MAX_TEXT));
        assert!(!is_read(200, "do", MAX_TEXT));
        assert!(is_read(1, "file", 0));
        assert!(is_read(1, "file", MAX_TEXT + 1));
        assert!(!is_read(MAX_PARTS + 1, "do", 1));
        assert!(!is_read(1, "do", MAX_TEXT + 1));
        assert!(!is_read(1, &"n".repeat(MAX_TEXT), 1));
    }

    #[test]
    fn a_form_that_is_cut_off_is_refused() {
        for end in 0..FORM.len() - 2 {
            assert!(Upload::parse(TYPE, FORM[..end].into()).is_err(), "{end}");
        }
    }
}
