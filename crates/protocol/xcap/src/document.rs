//! Parses XML and keeps the place of each node in the text, so that an edit changes no other byte.
//!
//! roxmltree parses, and refuses document types. This file adds the limits, and refuses names that roxmltree accepts and the
//! parsers of phones do not (Namespaces in XML 1.0). The only file that uses roxmltree.

use std::collections::BTreeSet;
use std::ops::Range;

use roxmltree::{Error, Node};

use crate::name::Name;
use crate::refusal::{DOCUMENT_BYTES, XcapRefusal, quotable};
use crate::text::escape;

/// Nested elements, the root included.
const DEPTH: usize = 32;
/// Attributes of an element with its namespace declarations. roxmltree compares each with each.
const ATTRIBUTES: usize = 64;
/// Different prefixes in a document. roxmltree searches those in scope for each name and for each declaration.
const PREFIXES: usize = 32;

/// A parsed document.
pub struct Document<'a>(roxmltree::Document<'a>);

/// An element, or the parent of the root element.
#[derive(Clone, Copy)]
pub struct Element<'t>(Node<'t, 't>);

/// An attribute with its place in the document, name and quotes included.
pub struct Attribute<'t> {
    pub value: &'t str,
    pub range: Range<usize>,
    /// The value as written, with its quotes.
    pub quoted: &'t str,
}

/// Checks the size and the encoding of a document or a part of one.
pub fn to_text(bytes: &[u8]) -> Result<&str, XcapRefusal> {
    if bytes.len() > DOCUMENT_BYTES {
        return Err(XcapRefusal::TooLarge);
    }
    utf8(bytes)
}

fn utf8(bytes: &[u8]) -> Result<&str, XcapRefusal> {
    // With a zero it is UTF-16.
    std::str::from_utf8(bytes).ok().filter(|text| !text.contains('\0')).ok_or(XcapRefusal::NotUtf8)
}

impl<'a> Document<'a> {
    pub fn parse(text: &'a str) -> Result<Document<'a>, XcapRefusal> {
        if text.len() > DOCUMENT_BYTES {
            return Err(XcapRefusal::TooLarge);
        }
        Self::parse_any_size(text)
    }

    /// Returns a stored document with its text. It may exceed the limit of a write, because a renumbering may write longer addresses.
    pub fn parse_stored(stored: &'a [u8]) -> Result<(&'a str, Document<'a>), XcapRefusal> {
        let text = utf8(stored)?;
        Ok((text, Self::parse_any_size(text)?))
    }

    fn parse_any_size(text: &'a str) -> Result<Document<'a>, XcapRefusal> {
        let is_utf8 =
            |label: &str| ["UTF-8", "UTF8", "US-ASCII"].iter().any(|one| one.eq_ignore_ascii_case(label));
        if !declared_encoding(text).is_none_or(is_utf8) {
            return Err(XcapRefusal::NotUtf8);
        }
        Self::parse_within(text, DEPTH)
    }

    fn parse_within(text: &'a str, depth: usize) -> Result<Document<'a>, XcapRefusal> {
        // A value has no <, so a part has one tag at most.
        let tags = || text.split('<').map(attributes);
        let is_crowded = tags().any(|mut tag| tag.nth(ATTRIBUTES).is_some());
        let prefixes: BTreeSet<_> =
            tags().flatten().filter_map(|(name, _)| name.strip_prefix("xmlns:")).collect();
        if is_crowded || prefixes.len() > PREFIXES {
            let limits = format!("{ATTRIBUTES} attributes, and a document {PREFIXES} namespace prefixes");
            return Err(XcapRefusal::Constraint(format!("an element may have {limits}; remove some")));
        }
        let document = roxmltree::Document::parse(text).map_err(|error| match error {
            Error::DtdDetected => {
                XcapRefusal::Constraint("a document type declaration is not allowed; remove it".to_owned())
            }
            error => XcapRefusal::NotWellFormed(quotable(&error.to_string())),
        })?;
        check(document.root_element(), depth)?;
        Ok(Document(document))
    }

    /// The parent of the root element.
    pub fn root(&self) -> Element<'_> {
        Element(self.0.root())
    }

    /// Parses a text that must be one element and nothing else. Its names can have the prefixes declared around the children of
    /// `parent`. Returns its namespace and local name.
    pub fn parse_fragment(text: &str, parent: Element) -> Result<(String, String), XcapRefusal> {
        let start = format!("<x{}>", parent.declarations());
        let place = start.len()..start.len() + text.len();
        let text = format!("{start}{text}</x>");
        let document = Document::parse_within(&text, DEPTH + 1).map_err(|refusal| match refusal {
            XcapRefusal::NotWellFormed(reason) => XcapRefusal::NotFragment(reason),
            refusal => refusal,
        })?;
        let mut elements = document.root().children().flat_map(Element::children);
        // An element in exactly this place closes all that it opens.
        let element = elements.find(|element| element.range() == place);
        let element =
            element.ok_or_else(|| XcapRefusal::NotFragment("there is text around it".to_owned()))?;
        Ok((element.namespace().to_owned(), element.local_name().to_owned()))
    }
}

impl<'t> Element<'t> {
    /// The namespace, empty without one.
    pub fn namespace(self) -> &'t str {
        self.0.tag_name().namespace().unwrap_or_default()
    }

    pub fn local_name(self) -> &'t str {
        self.0.tag_name().name()
    }

    pub fn parent(self) -> Option<Element<'t>> {
        self.0.parent().map(Element)
    }

    pub fn is_root(self) -> bool {
        self.0.parent().is_some_and(|parent| parent.is_root())
    }

    pub fn children(self) -> impl DoubleEndedIterator<Item = Element<'t>> {
        self.0.children().filter(Node::is_element).map(Element)
    }

    pub fn range(self) -> Range<usize> {
        self.0.range()
    }

    /// The element as written.
    pub fn source(self) -> &'t str {
        &self.0.document().input_text()[self.range()]
    }

    /// The name as written, with its prefix.
    pub fn name(self) -> &'t str {
        let tag = self.source().strip_prefix('<').unwrap_or_default();
        tag.split([' ', '\t', '\r', '\n', '/', '>']).next().unwrap_or_default()
    }

    /// The text between the tags, without white space around it.
    pub fn text(self) -> String {
        let text: String = self.0.children().filter(Node::is_text).filter_map(|text| text.text()).collect();
        text.trim().to_owned()
    }

    pub fn attribute(self, name: &Name) -> Option<Attribute<'t>> {
        let found =
            self.0.attributes().find(|one| name.is(one.namespace().unwrap_or_default(), one.name()))?;
        let Range { start, end } = found.range_value();
        let quoted = &self.0.document().input_text()[start - 1..end + 1];
        Some(Attribute { value: found.value(), range: found.range(), quoted })
    }

    /// The value of an attribute without a namespace.
    pub fn value(self, name: &str) -> Option<&'t str> {
        let found = self.0.attributes().find(|one| one.namespace().is_none() && one.name() == name)?;
        Some(found.value())
    }

    /// The place of that value in the document.
    pub fn value_range(self, name: &str) -> Option<Range<usize>> {
        Some(self.0.attributes().find(|one| one.namespace().is_none() && one.name() == name)?.range_value())
    }

    /// The prefix of a namespace; the default namespace does not count.
    pub fn prefix_of(self, namespace: &str) -> Option<&'t str> {
        match namespace {
            "http://www.w3.org/XML/1998/namespace" => Some("xml"),
            _ => self.0.namespaces().find(|one| one.uri() == namespace && one.name().is_some())?.name(),
        }
    }

    /// The namespaces in scope as attributes of a tag, the default namespace first.
    pub fn declarations(self) -> String {
        let mut bindings: Vec<_> = self
            .0
            .namespaces()
            .filter(|one| !one.uri().is_empty())
            .map(|one| (one.name(), one.uri()))
            .collect();
        bindings.sort_unstable();
        let declaration = |(prefix, uri): (Option<&str>, &str)| match prefix {
            None => format!(" xmlns=\"{}\"", escape(uri)),
            Some(prefix) => format!(" xmlns:{prefix}=\"{}\"", escape(uri)),
        };
        bindings.into_iter().map(declaration).collect()
    }
}

/// Checks the depth and the names of an element and its descendants.
fn check(element: Node, depth: usize) -> Result<(), XcapRefusal> {
    if depth == 0 {
        let reason = format!("elements may be nested {DEPTH} deep; move the inner ones up");
        return Err(XcapRefusal::Constraint(reason));
    }
    let tag = &element.document().input_text()[element.range().start + 1..];
    let is_bad = |(name, value): (&str, &str)| {
        name.starts_with(':') || name == "xmlns:xmlns" || (name.starts_with("xmlns:") && value.is_empty())
    };
    if tag.starts_with(':') || attributes(tag).any(is_bad) {
        let name = quotable(element.tag_name().name());
        return Err(XcapRefusal::NotWellFormed(format!("a bad name or declaration in the tag {name}")));
    }
    element.children().filter(Node::is_element).try_for_each(|child| check(child, depth - 1))
}

/// Iterates over the attributes and declarations of a start tag, with their values as written.
fn attributes(tag: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut rest = tag;
    std::iter::from_fn(move || {
        let equals = rest.find(['=', '>']).filter(|&at| rest[at..].starts_with('='))?;
        let name = rest[..equals].trim_end().rsplit([' ', '\t', '\r', '\n']).next()?;
        let value = rest[equals + 1..].trim_start();
        let quote = ['"', '\''].into_iter().find(|&quote| value.starts_with(quote))?;
        let (value, after) = value[1..].split_once(quote)?;
        rest = after;
        Some((name, value))
    })
}

/// Returns the encoding in the XML declaration.
fn declared_encoding(text: &str) -> Option<&str> {
    let text = text.trim_prefix('\u{FEFF}');
    let (declaration, _) = text.strip_prefix("<?xml ")?.split_once("?>")?;
    let (_, encoding) = declaration.split_once("encoding")?;
    encoding.split(['"', '\'']).nth(1)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn refusal(document: &str) -> XcapRefusal {
        Document::parse(document).err().unwrap_or_else(|| panic!("{document} is accepted"))
    }

    #[test]
    fn documents_that_a_strict_parser_refuses_are_refused() {
        for document in [
            "",
            "a",
            "<a>",
            "<a></b>",
            "<a/><b/>",
            "<a b='1' b='2'/>",
            "<a b=\"<\"/>",
            "<a>&nbsp;</a>",
            "<a>\u{1}</a>",
            "<x:a/>",
            "<:a/>",
            "<a :b=''/>",
            "<a xmlns:b=''/>",
            "<a xmlns:xmlns='urn:a'/>",
            "<a><b c='>' xmlns:b = \"\"/></a>",
        ] {
            assert_matches!(refusal(document), XcapRefusal::NotWellFormed(_), "{document}");
        }
        assert_matches!(refusal("<!DOCTYPE a><a/>"), XcapRefusal::Constraint(_));
        assert_eq!(refusal("<?xml version='1.0' encoding='ISO-8859-1'?><a/>"), XcapRefusal::NotUtf8);
    }

    #[test]
    fn unusual_documents_are_accepted() {
        for document in [
            "\u{FEFF}<?xml version='1.0' encoding='utf-8'?>\r\n<a></a >\n<!-- <:a xmlns:b=''> -->",
            "<a b = '1'\n\tc=\">\"/>",
            "<a><![CDATA[<:-) \"]]></a>",
            "<a xmlns='urn:a' xmlns:b='urn:b' b:c='' c=''><b:d xmlns=''/></a>",
            "<a xml:lang=\"en\"/>",
        ] {
            assert!(Document::parse(document).is_ok(), "{document}");
        }
    }

    #[test]
    fn every_limit_is_kept_exactly() {
        let nested = |depth: usize| format!("{}{}", "<a>".repeat(depth), "</a>".repeat(depth));
        let attributes = |count: usize| {
            format!("<a{}/>", (0..count).map(|index| format!(" a{index}=''")).collect::<String>())
        };
        let prefixes = |count: usize| {
            let children = (0..count).map(|index| format!("<b xmlns='urn:b' xmlns:p{index}='urn:p'/>"));
            format!("<a>{}</a>", children.collect::<String>().repeat(100))
        };
        let long = |bytes: usize| format!("<a>{}</a>", " ".repeat(bytes - 7));
        for (document, limit) in [
            (&nested as &dyn Fn(usize) -> String, DEPTH),
            (&attributes, ATTRIBUTES),
            (&prefixes, PREFIXES),
            (&long, DOCUMENT_BYTES),
        ] {
            assert!(Document::parse(&document(limit)).is_ok(), "{limit}");
            assert_matches!(
                refusal(&document(limit + 1)),
                XcapRefusal::Constraint(_) | XcapRefusal::TooLarge
            );
        }
    }

    #[test]
    fn a_fragment_is_one_element_with_the_prefixes_of_its_parent() {
        let document = Document::parse("<a xmlns='urn:a' xmlns:b='urn:&quot;b&quot;'/>").unwrap();
        let parent = document.root().children().next().unwrap();
        let parse = |text: &str| Document::parse_fragment(text, parent);

        assert_eq!(parse("<c/>").unwrap(), ("urn:a".to_owned(), "c".to_owned()));
        assert_eq!(parse("<b:c>&lt;</b:c>").unwrap(), ("urn:\"b\"".to_owned(), "c".to_owned()));
        for text in
            ["", "c", "<c/><c/>", "<c/> ", "<!-- --><c/>", "<d:c/>", "</x><x>", "<c/></x><x><c/>", "<c>"]
        {
            assert_matches!(parse(text), Err(XcapRefusal::NotFragment(_)), "{text}");
        }
    }
}
