//! Conditional requests (RFC 9110 section 13).

use hyper::header::{ETAG, HeaderMap, HeaderValue, IF_MODIFIED_SINCE, IF_NONE_MATCH, LAST_MODIFIED};

/// A longer validator is not kept, in bytes.
const MAX_LENGTH: usize = 512;

/// What a server said about the version of a document. The default asks for the document in any case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Validators {
    pub etag: Option<String>,
    pub last_modified: Option<String>,
}

impl Validators {
    /// Returns the validators of a response.
    pub fn of(headers: &HeaderMap) -> Validators {
        let text = |name| {
            let text = headers.get(name)?.to_str().ok()?;
            (1..=MAX_LENGTH).contains(&text.len()).then(|| text.to_owned())
        };
        Validators { etag: text(ETAG), last_modified: text(LAST_MODIFIED) }
    }

    /// Returns the headers with which a server may answer 304.
    pub fn conditions(&self) -> HeaderMap {
        [(IF_NONE_MATCH, &self.etag), (IF_MODIFIED_SINCE, &self.last_modified)]
            .into_iter()
            .filter_map(|(name, text)| Some((name, HeaderValue::from_str(text.as_ref()?).ok()?)))
            .collect()
    }
}
