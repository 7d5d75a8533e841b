//! Parses, checks and writes the document formats of the event packages.
//!
//! Documents are not converted to a tree. `xml` parses them once into a flat table of spans (`markup`), which the
//! formats read; they copy unknown elements byte for byte (`page`). Invalid elements of the known vocabularies are
//! repaired when they are written (`schema`), because phones publish documents that they would not accept.

pub mod dialog_info;
pub(crate) mod encoding;
pub mod feature_event;
pub(crate) mod ids;
pub(crate) mod lexis;
mod location;
pub(crate) mod markup;
pub mod message_summary;
pub(crate) mod multipart;
pub(crate) mod page;
pub mod partial;
pub mod pidf;
pub mod resource_lists;
pub(crate) mod schema;
pub(crate) mod service;
pub(crate) mod simple;
pub(crate) mod vocabulary;
pub(crate) mod xml;

/// The limits of a document. They are not configurable, because all managers must accept the same documents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DocumentLimits {
    /// Size of the document in bytes.
    pub bytes: usize,
    /// Levels of nested elements, the root included.
    pub depth: usize,
    /// Attributes of one element, namespace declarations included.
    pub attributes: usize,
    /// Namespace declarations in scope at one element.
    pub namespaces: usize,
}

impl DocumentLimits {
    /// For composed documents, which may have more declarations than their parts. So the limits are higher than those
    /// of publications.
    pub const COMPOSED: DocumentLimits =
        DocumentLimits { bytes: 4 * page::FULL, depth: 64, attributes: 256, namespaces: 256 };
}

/// The default limit for the size of a document.
pub const DEFAULT_DOCUMENT_BYTES: usize = 64 * 1024;
/// The limit for the rules and lists of a user. With the address and name they must fit into an entry of the log.
pub const STORED_DOCUMENT_BYTES: usize = 60_000;

impl Default for DocumentLimits {
    fn default() -> Self {
        DocumentLimits { bytes: DEFAULT_DOCUMENT_BYTES, depth: 32, attributes: 64, namespaces: 64 }
    }
}

/// Why a published document is refused. Each message is one line, for a Warning header or an API response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadDocument {
    #[error("the document is larger than {0} bytes")]
    TooLarge(usize),
    #[error("elements are nested more than {0} deep")]
    TooDeep(usize),
    #[error("an element has more than {0} attributes")]
    TooManyAttributes(usize),
    #[error("more than {0} namespaces are declared around an element")]
    TooManyNamespaces(usize),
    #[error("the document is not UTF-8; send it in UTF-8, or name its encoding in the XML declaration")]
    NotUtf8,
    #[error("the document is named {0} and has bytes that are not; name the encoding in which it is written")]
    Misencoded(&'static str),
    #[error("the encoding {0} is not supported; send the document in UTF-8")]
    ForeignEncoding(String),
    #[error("a document type declaration is not allowed")]
    Doctype,
    #[error("the entity {0} is not allowed")]
    Entity(String),
    #[error("not well-formed at byte {at}: {what}")]
    NotWellFormed { at: usize, what: &'static str },
    #[error("the attribute {0} is given twice")]
    DuplicateAttribute(String),
    #[error("the prefix {0} is not declared")]
    UndeclaredPrefix(String),
    #[error("the root element is {0}, not a PIDF presence")]
    NotPresence(String),
    #[error("the line Messages-Waiting is missing; write yes or no behind it")]
    NoMessagesWaiting,
    #[error(
        "{0:?} is no change of a key; write SetDoNotDisturb, or SetForwarding with a known forwardingType"
    )]
    NotFeatureChange(String),
    #[error("this event package has no publications")]
    NotPublished,
    #[error("the body is not deflated in the zlib format, as Content-Encoding says")]
    NotDeflated,
    #[error("the root element is {0}, not a resource-lists")]
    NotResourceLists(String),
    #[error("the root element is {0}, not a dialog-info")]
    NotDialogInfo(String),
    #[error(
        "the dialog state {0:?} is not defined; write trying, proceeding, early, confirmed or terminated"
    )]
    UnknownDialogState(String),
    #[error("the extension {0} must be understood and is not")]
    NotUnderstood(String),
    #[error("the basic status {0:?} is not defined; write open or closed")]
    UnknownBasic(String),
    #[error("the root element is {0}, not a ruleset")]
    NotRuleset(String),
    #[error("the document has more than {0} rules")]
    TooManyRules(usize),
    #[error("the rules name more than {0} addresses and domains")]
    TooManyIdentities(usize),
    #[error("{0:?} is no id of a rule; write a letter, then letters, digits, hyphens or dots")]
    BadRuleId(String),
    #[error("two rules have the id {0}; give each its own")]
    DuplicateRule(String),
    #[error("{value:?} is no value of {element}; write {expected}")]
    BadRuleValue { element: String, value: String, expected: &'static str },
    #[error("a validity has a from or an until alone; write them in pairs, the from first")]
    UnpairedValidity,
}

impl BadDocument {
    /// Returns whether a limit other than the size was exceeded.
    pub fn is_too_intricate(&self) -> bool {
        matches!(
            self,
            BadDocument::TooDeep(_) | BadDocument::TooManyAttributes(_) | BadDocument::TooManyNamespaces(_)
        )
    }
}

pub use lexis::escape_attribute;
pub(crate) use lexis::{escape_text, is_nc_name, trim};
pub(crate) use xml::read;

/// Shortens a name for a one-line message.
pub(crate) fn quotable(name: &str) -> String {
    name.chars().filter(|character| !character.is_control()).take(64).collect()
}
