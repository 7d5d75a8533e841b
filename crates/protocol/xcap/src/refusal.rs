//! Why a request is refused, its HTTP status, and the conflict report of a 409 (RFC 4825 section 11).

use crate::text::escape;

/// The size of a document in bytes. The store has a lower limit for some usages.
pub const DOCUMENT_BYTES: usize = 2 << 20;

/// A refused request. Its text names the value, the reason and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum XcapRefusal {
    #[error("{0:?} is not the path of a document; write USAGE/users/USER/index or USAGE/global/index")]
    UnknownPath(String),
    #[error("the application usage {0:?} is not supported; GET xcap-caps/global/index for those that are")]
    UnknownUsage(String),
    #[error(
        "{0:?} is not a step of a node selector; write a name or *, then [2] or [@name=\"value\"] if needed"
    )]
    UnknownStep(String),
    #[error("the prefix {0:?} is not declared; add xmlns({0}=NAMESPACE) to the query of the URI")]
    UndeclaredPrefix(String),
    #[error("{0} is too long; select the parent element and replace it as a whole")]
    UriTooLong(&'static str),
    #[error("{0:?} does not select one node of the document; GET the document to see its elements")]
    NotSelected(String),
    #[error("there is no document {0:?} yet; PUT it as a whole first")]
    NoDocument(String),
    #[error("{0} cannot be changed; send a GET")]
    ReadOnly(&'static str),
    #[error("the document has another entity-tag; GET it, and repeat the change with the new one")]
    EntityTagMismatch,
    #[error("the document would have more than {DOCUMENT_BYTES} bytes; remove some of its elements")]
    TooLarge,
    #[error("the content type {given:?} does not fit the URI; send {expected}")]
    ContentType { given: String, expected: &'static str },
    #[error("the stored document cannot be read: {0}; replace or delete it as a whole")]
    Damaged(String),

    #[error("the body is not a well-formed document: {0}; correct it and send it again")]
    NotWellFormed(String),
    #[error("the body is not one well-formed element: {0}; correct it and send it again")]
    NotFragment(String),
    #[error("the body is not the value of an attribute; send it in quotes, with < and & as references")]
    NotAttributeValue,
    #[error("the document is not in UTF-8; convert it, and its XML declaration")]
    NotUtf8,
    /// `ancestor`: the URI of the deepest element that exists, relative to the document.
    #[error("the parent of the new node does not exist; PUT it first")]
    NoParent { ancestor: Option<String> },
    #[error("after this PUT the URI would not select what was sent: {0}")]
    CannotInsert(&'static str),
    #[error("{0:?} would select another element after this DELETE; select by the value of an attribute")]
    CannotDelete(String),
    #[error("{path} is not valid: {fault}")]
    NotValid { path: String, fault: String },
    #[error("{path} has the value {value:?} of another one; choose a unique value")]
    NotUnique { path: String, value: String },
    #[error("{0}")]
    Constraint(String),
}

impl XcapRefusal {
    /// The HTTP status.
    pub fn status(&self) -> u16 {
        match self {
            XcapRefusal::UndeclaredPrefix(_) => 400,
            XcapRefusal::UnknownPath(_)
            | XcapRefusal::UnknownUsage(_)
            | XcapRefusal::UnknownStep(_)
            | XcapRefusal::NotSelected(_)
            | XcapRefusal::NoDocument(_) => 404,
            XcapRefusal::ReadOnly(_) => 405,
            XcapRefusal::EntityTagMismatch => 412,
            XcapRefusal::TooLarge => 413,
            XcapRefusal::UriTooLong(_) => 414,
            XcapRefusal::ContentType { .. } => 415,
            XcapRefusal::Damaged(_) => 500,
            _ => 409,
        }
    }

    /// The header Allow of a 405.
    pub fn allow(&self) -> Option<&'static str> {
        matches!(self, XcapRefusal::ReadOnly(_)).then_some("GET")
    }

    /// The conflict report of a 409, in the type application/xcap-error+xml.
    pub fn body(&self) -> Option<String> {
        let mut content = String::new();
        let condition = match self {
            XcapRefusal::NotWellFormed(_) => "not-well-formed",
            XcapRefusal::NotFragment(_) => "not-xml-frag",
            XcapRefusal::NotAttributeValue => "not-xml-att-value",
            XcapRefusal::NotUtf8 => "not-utf-8",
            XcapRefusal::NoParent { ancestor } => {
                let ancestor = ancestor.as_deref().map(escape);
                content.extend(ancestor.map(|uri| format!("<ancestor>{uri}</ancestor>")));
                "no-parent"
            }
            XcapRefusal::CannotInsert(_) => "cannot-insert",
            XcapRefusal::CannotDelete(_) => "cannot-delete",
            XcapRefusal::NotValid { .. } => "schema-validation-error",
            XcapRefusal::NotUnique { path, .. } => {
                content = format!("<exists field=\"{}\"/>", escape(&crate::text::encode(path)));
                "uniqueness-failure"
            }
            XcapRefusal::Constraint(_) => "constraint-failure",
            _ => return None,
        };
        let phrase = escape(&self.to_string());
        Some(format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<xcap-error xmlns=\"urn:ietf:params:xml:ns:xcap-error\">\
             <{condition} phrase=\"{phrase}\">{content}</{condition}></xcap-error>\n"
        ))
    }
}

/// Shortens a value for a one-line message, without the characters that XML does not allow.
pub fn quotable(value: &str) -> String {
    let is_legal =
        |character: &char| !character.is_control() && !matches!(character, '\u{FFFE}' | '\u{FFFF}');
    value.chars().filter(is_legal).take(100).collect()
}
