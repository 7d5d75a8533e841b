//! Writes XML documents, and copies parts of other documents into a PIDF document.
//!
//! There the default namespace is PIDF; the other vocabularies have the prefixes that phones expect, declared on the root
//! if they are used. A foreign element is copied byte for byte. The namespace declarations that it uses from its
//! ancestors are added to its own tag (as in Exclusive XML Canonicalization).

use bytes::Bytes;

use super::ids::Ids;
use super::markup::{Attribute, Binding, Namespace, Node};
use super::{lexis, location};
use crate::time::Timestamp;

/// At this size no further elements are written. Declarations are repeated on each copied element, so a document
/// could otherwise become many times as large as its publications. With one more element of a whole publication and a
/// NOTIFY around it, the document still fits into a datagram.
pub const FULL: usize = 24 * 1024;

pub const PIDF: &str = "urn:ietf:params:xml:ns:pidf";

/// The vocabularies with their prefixes, in the order of their declaration.
pub const PREFIXES: [(Namespace, &str, &str); 5] = [
    (Namespace::DataModel, "dm", "urn:ietf:params:xml:ns:pidf:data-model"),
    (Namespace::Rpid, "rpid", "urn:ietf:params:xml:ns:pidf:rpid"),
    (Namespace::Cipid, "c", "urn:ietf:params:xml:ns:pidf:cipid"),
    (Namespace::Caps, "caps", "urn:ietf:params:xml:ns:pidf:caps"),
    (Namespace::Vedette, "vedette", "urn:vedette:presence"),
];

#[derive(Debug, Default)]
pub struct Page {
    body: String,
    used: [bool; PREFIXES.len()],
    pub ids: Ids,
    /// The time at which locations must not have expired to be written; `None`: none is written.
    pub locations: Option<Timestamp>,
    /// Whether a location was left out.
    pub hides_location: bool,
}

/// A position in the page, to remove what was written after it.
#[derive(Clone, Copy)]
pub struct Mark {
    length: usize,
    used: [bool; PREFIXES.len()],
}

impl Page {
    /// Returns an empty page with room for the document of a phone.
    pub fn with_room() -> Page {
        Page { body: String::with_capacity(512), ..Page::default() }
    }

    /// Begins a document other than PIDF. The tag of its root is left open for attributes.
    pub fn root(name: &str, namespace: &str) -> Page {
        let mut page = Page::with_room();
        page.markup("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<");
        page.markup(name);
        page.declare("", namespace);
        page
    }

    /// Returns what was written.
    pub fn into_text(self) -> String {
        self.body
    }

    /// Returns the number of bytes written.
    pub fn size(&self) -> usize {
        self.body.len()
    }

    /// Writes `<name>text</name>` in the default namespace, unless the text is empty.
    pub fn unless_empty(&mut self, name: &str, text: &str) {
        if !text.is_empty() {
            self.simple(Namespace::Unbound, name, text);
        }
    }

    pub fn mark(&self) -> Mark {
        Mark { length: self.body.len(), used: self.used }
    }

    pub fn back_to(&mut self, mark: Mark) {
        self.body.truncate(mark.length);
        self.used = mark.used;
    }

    pub fn since(&self, mark: Mark) -> &str {
        &self.body[mark.length..]
    }

    pub fn is_full(&self) -> bool {
        self.body.len() >= FULL
    }

    /// Writes markup unchanged.
    pub fn markup(&mut self, markup: &str) {
        self.body.push_str(markup);
    }

    /// Writes the name of an element of a known vocabulary.
    pub fn name(&mut self, namespace: Namespace, local: &str) {
        let known = PREFIXES.iter().position(|&(known, ..)| known == namespace);
        if let Some(known) = known {
            self.used[known] = true;
            self.body.push_str(PREFIXES[known].1);
            self.body.push(':');
        }
        self.body.push_str(local);
    }

    pub fn text(&mut self, text: &str) {
        lexis::escape_text(text, &mut self.body);
    }

    /// Writes ` name="value"`.
    pub fn attribute(&mut self, name: &str, value: &str) {
        self.body.push(' ');
        self.body.push_str(name);
        self.value(value);
    }

    /// Writes `="value"`.
    fn value(&mut self, value: &str) {
        self.body.push_str("=\"");
        lexis::escape_attribute(value, &mut self.body);
        self.body.push('"');
    }

    /// Writes `<name>text</name>`.
    pub fn simple(&mut self, namespace: Namespace, local: &str, text: &str) {
        self.open(namespace, local);
        self.text(text);
        self.close(namespace, local);
    }

    /// Writes `<name>`.
    pub fn open(&mut self, namespace: Namespace, local: &str) {
        self.markup("<");
        self.name(namespace, local);
        self.markup(">");
    }

    /// Writes `<name id="id">`.
    pub fn open_with_id(&mut self, namespace: Namespace, local: &str, id: &str) {
        self.markup("<");
        self.name(namespace, local);
        self.attribute("id", id);
        self.markup(">");
    }

    /// Writes `<name/>`.
    pub fn empty(&mut self, namespace: Namespace, local: &str) {
        self.markup("<");
        self.name(namespace, local);
        self.markup("/>");
    }

    pub fn close(&mut self, namespace: Namespace, local: &str) {
        self.markup("</");
        self.name(namespace, local);
        self.markup(">");
    }

    /// Writes an attribute of a foreign namespace with its declaration. Returns false if its prefix has another
    /// meaning here.
    pub fn foreign_attribute(&mut self, node: Node, attribute: &Attribute) -> bool {
        let Some(binding) = node.binding_of(attribute) else { return false };
        if PREFIXES.iter().any(|&(_, prefix, _)| prefix == binding.prefix) {
            return false;
        }
        let before = node.attributes().iter().take_while(|one| one.name != attribute.name);
        if !before.into_iter().any(|one| one.prefix == attribute.prefix) {
            self.declare(binding.prefix, &binding.uri);
        }
        self.attribute(attribute.name, &attribute.value());
        true
    }

    /// Returns whether the receiver may see an element with the locations in it.
    pub fn may_show(&mut self, node: Node) -> bool {
        let is_shown = !node.subtree().any(Node::is_location)
            || self.locations.is_some_and(|now| location::may_be_kept(node, now));
        self.hides_location |= !is_shown;
        is_shown
    }

    /// Copies an element unchanged, with its tags and comments.
    pub fn copy(&mut self, node: Node) {
        let raw = node.raw();
        let own = |prefix: &str| node.bindings().iter().any(|binding| binding.prefix == prefix);
        // An element begins with "<" and its name.
        let (start, rest) = raw.split_at(1 + node.name().len());
        self.markup(start);

        let default = node.surrounding_bindings().find(|binding| binding.prefix.is_empty());
        let default = default.map_or("", |binding| &binding.uri);
        if default != PIDF && !own("") && node.subtree().any(|inner| inner.prefix().is_empty()) {
            self.declare("", default);
        }
        for (position, binding) in node.surrounding_bindings().enumerate() {
            if binding.prefix.is_empty() || !mentions(raw, binding.prefix) {
                continue;
            }
            let same = |other: &Binding| other.prefix == binding.prefix;
            if own(binding.prefix) || node.surrounding_bindings().take(position).any(same) {
                continue;
            }
            let ours =
                PREFIXES.iter().position(|&(_, prefix, uri)| prefix == binding.prefix && uri == binding.uri);
            match ours {
                Some(ours) => self.used[ours] = true,
                None => self.declare(binding.prefix, &binding.uri),
            }
        }
        self.markup(rest);
    }

    fn declare(&mut self, prefix: &str, uri: &str) {
        self.markup(if prefix.is_empty() { " xmlns" } else { " xmlns:" });
        self.markup(prefix);
        self.value(uri);
    }

    /// Returns the document.
    pub fn finish(self, entity: &str) -> Bytes {
        let mut head = Page { body: String::with_capacity(self.body.len() + 320), ..Page::default() };
        head.markup("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<presence");
        head.declare("", PIDF);
        for ((_, prefix, uri), _) in PREFIXES.iter().zip(self.used).filter(|(_, used)| *used) {
            head.declare(prefix, uri);
        }
        head.attribute("entity", entity);
        head.markup(">\n");
        head.markup(&self.body);
        head.markup("</presence>\n");
        Bytes::from(head.body)
    }
}

/// Returns whether `prefix:` occurs. A value may contain a qualified name too, so the whole text is searched.
fn mentions(raw: &str, prefix: &str) -> bool {
    raw.match_indices(prefix).any(|(at, _)| raw[at + prefix.len()..].starts_with(':'))
}
