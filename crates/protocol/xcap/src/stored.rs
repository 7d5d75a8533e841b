//! The name of a user's document (RFC 4825 section 6.2).
//!
//! A user has one document of each usage. Clients name it `index`, or as they like, and a request for another name must not change
//! it. The name is stored as a processing instruction behind the root element: so both change together, and every reader of XML
//! passes over it.

use percent_encoding::{NON_ALPHANUMERIC, percent_decode, utf8_percent_encode};

use crate::refusal::{XcapRefusal, quotable};
use crate::target::XcapTarget;

const START: &str = "<?xcap-name ";
const END: &str = "?>";

/// A stored document, or none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored<'a> {
    /// As the client sent it; empty if there is none.
    pub document: &'a [u8],
    /// `None` if the document did not come by XCAP, or from a release without names. Then it has every name, until XCAP changes it.
    pub name: Option<String>,
}

impl<'a> Stored<'a> {
    pub fn parse(stored: &'a [u8]) -> Stored<'a> {
        let named = stored.iter().rposition(|byte| *byte == b'<').and_then(|start| {
            let (document, instruction) = stored.split_at(start);
            let name = instruction.strip_prefix(START.as_bytes())?.strip_suffix(END.as_bytes())?;
            Some(Stored { document, name: Some(percent_decode(name).decode_utf8_lossy().into_owned()) })
        });
        named.unwrap_or(Stored { document: stored, name: None })
    }

    /// Returns the bytes to store.
    pub fn to_bytes(&self) -> Vec<u8> {
        let name = self.name.as_ref().filter(|_| !self.document.is_empty());
        let name = name.map(|name| format!("{START}{}{END}", utf8_percent_encode(name, NON_ALPHANUMERIC)));
        [self.document, name.unwrap_or_default().as_bytes()].concat()
    }

    /// Returns the document for a GET or DELETE.
    pub fn existing(&self, target: &XcapTarget) -> Result<&'a [u8], XcapRefusal> {
        let document = self.replaced_by(target).ok().flatten();
        document.ok_or_else(|| XcapRefusal::NoDocument(quotable(&target.document)))
    }

    /// Returns the document that a PUT changes. Refuses a second document.
    pub fn replaced_by(&self, target: &XcapTarget) -> Result<Option<&'a [u8]>, XcapRefusal> {
        match &self.name {
            Some(name) if *name != target.document => Err(XcapRefusal::Constraint(format!(
                "{:?} would be a second document of this usage; use the name {:?}, or DELETE that document first",
                quotable(&target.document),
                quotable(name)
            ))),
            _ => Ok(Some(self.document).filter(|document| !document.is_empty())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_has_the_name_under_which_it_was_stored_and_no_other() {
        let bytes = Stored { document: b"<a/>\n", name: Some("my ?> list".into()) }.to_bytes();

        let stored = Stored::parse(&bytes);

        assert_eq!(stored.existing(&target("my%20%3F%3E%20list")), Ok(&b"<a/>\n"[..]));
        assert_eq!(stored.existing(&target("index")).unwrap_err().status(), 404);
        assert_eq!(stored.replaced_by(&target("index")).unwrap_err().status(), 409);
    }

    #[test]
    fn a_document_without_a_name_has_every_name_and_a_removed_one_has_none() {
        let removed = Stored { document: b"", name: Some("index".into()) }.to_bytes();

        assert_eq!(Stored::parse(b"<a/>").existing(&target("any")), Ok(&b"<a/>"[..]));
        assert_eq!(Stored::parse(&removed).replaced_by(&target("any")), Ok(None));
    }

    fn target(name: &str) -> XcapTarget {
        XcapTarget::parse(&format!("resource-lists/users/a/{name}"), None).unwrap()
    }
}
