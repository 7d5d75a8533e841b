//! GET, PUT and DELETE of a document, an element, an attribute, and the namespaces around an element (RFC 4825 section 8).
//!
//! A change replaces a range of the text, parses the result, and applies the selector again: it must select what was sent, or
//! nothing after a DELETE. So a repeated request changes nothing, and the rules of placement need no proof of their own.

use std::ops::Range;

use crate::document::{Document, Element, to_text};
use crate::name::Name;
use crate::refusal::{XcapRefusal, quotable};
use crate::schema;
use crate::selector::{NodeSelector, Selection, Step, Terminal, unquote};
use crate::target::XcapTarget;
use crate::usage::Usage;

const ELEMENT: &str = "application/xcap-el+xml";
const ATTRIBUTE: &str = "application/xcap-att+xml";
const NAMESPACES: &str = "application/xcap-ns+xml";

/// The answer to a GET.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    pub content_type: &'static str,
    pub body: Vec<u8>,
}

/// The document after a PUT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    pub document: Vec<u8>,
    /// Whether the target did not exist before: 201 instead of 200.
    pub is_new: bool,
}

/// Where the body of a PUT goes, with the text that it needs around it.
struct Place {
    range: Range<usize>,
    before: String,
    after: String,
}

/// Returns the node that `target` selects in the stored document.
pub fn read(document: &[u8], target: &XcapTarget) -> Result<Found, XcapRefusal> {
    let Some(selector) = &target.node else {
        return Ok(Found { content_type: target.usage.content_type(), body: document.to_owned() });
    };
    let (_, document) = parse_stored(document)?;
    let not_selected = || XcapRefusal::NotSelected(quotable(&selector.to_string()));
    let element = selector.element(&document).ok_or_else(not_selected)?;
    let (content_type, body) = match &selector.terminal {
        Terminal::Element => (ELEMENT, element.source().to_owned()),
        Terminal::Attribute(name) => {
            (ATTRIBUTE, element.attribute(name).ok_or_else(not_selected)?.quoted.to_owned())
        }
        Terminal::Namespaces => (NAMESPACES, format!("<{}{}/>", element.name(), element.declarations())),
    };
    Ok(Found { content_type, body: body.into_bytes() })
}

/// Puts `body` where `target` says. `document` is the stored one, if there is one.
pub fn write(
    document: Option<&[u8]>,
    target: &XcapTarget,
    content_type: &str,
    body: &[u8],
) -> Result<Written, XcapRefusal> {
    check_writable(target)?;
    let expected = match target.node.as_ref().map(|selector| &selector.terminal) {
        None => target.usage.content_type(),
        Some(Terminal::Attribute(_)) => ATTRIBUTE,
        Some(_) => ELEMENT,
    };
    let media_type = content_type.split(';').next().unwrap_or_default().trim();
    if !media_type.eq_ignore_ascii_case(expected) {
        return Err(XcapRefusal::ContentType { given: quotable(content_type), expected });
    }
    let body = to_text(body)?;
    let Some(selector) = &target.node else {
        schema::check_target(&Document::parse(body)?, target)?;
        return Ok(Written { document: body.as_bytes().to_owned(), is_new: document.is_none() });
    };
    let (text, document) = parse_stored(document.ok_or(XcapRefusal::NoParent { ancestor: None })?)?;
    let (text, is_new) = match &selector.terminal {
        Terminal::Attribute(name) => put_attribute(text, &document, selector, name, body)?,
        _ => put_element(text, &document, selector, body)?,
    };
    schema::check_target(&Document::parse(&text)?, target)?;
    Ok(Written { document: text.into_bytes(), is_new })
}

/// Removes the node that `target` selects, and nothing around it. Returns `None` if the whole document is removed.
pub fn remove(document: &[u8], target: &XcapTarget) -> Result<Option<Vec<u8>>, XcapRefusal> {
    check_writable(target)?;
    let Some(selector) = &target.node else { return Ok(None) };
    let (text, document) = parse_stored(document)?;
    let path = || quotable(&selector.to_string());
    let element = selector.element(&document).ok_or_else(|| XcapRefusal::NotSelected(path()))?;
    let range = match &selector.terminal {
        Terminal::Attribute(name) => {
            let attribute = element.attribute(name).ok_or_else(|| XcapRefusal::NotSelected(path()))?;
            // The white space before it belongs to it.
            text[..attribute.range.start].trim_end().len()..attribute.range.end
        }
        _ if element.is_root() => {
            let fault = "a document has a root element; DELETE the document".to_owned();
            return Err(XcapRefusal::NotValid { path: path(), fault });
        }
        _ => element.range(),
    };
    let text = [&text[..range.start], &text[range.end..]].concat();
    let document = Document::parse(&text)?;
    if selector.terminal == Terminal::Element && selector.element(&document).is_some() {
        return Err(XcapRefusal::CannotDelete(path()));
    }
    schema::check_target(&document, target)?;
    Ok(Some(text.into_bytes()))
}

fn parse_stored(document: &[u8]) -> Result<(&str, Document<'_>), XcapRefusal> {
    Document::parse_stored(document).map_err(|refusal| XcapRefusal::Damaged(refusal.to_string()))
}

fn check_writable(target: &XcapTarget) -> Result<(), XcapRefusal> {
    let is_namespaces = target.node.as_ref().is_some_and(|node| node.terminal == Terminal::Namespaces);
    match target.usage {
        Usage::Capabilities => Err(XcapRefusal::ReadOnly("the document of xcap-caps")),
        _ if is_namespaces => Err(XcapRefusal::ReadOnly("a set of namespaces")),
        _ => Ok(()),
    }
}

/// Returns the changed text, and whether the element is new.
fn put_element(
    text: &str,
    document: &Document,
    selector: &NodeSelector,
    body: &str,
) -> Result<(String, bool), XcapRefusal> {
    // Some clients end the body with a line feed.
    let body = body.trim();
    let (parent, step) = selector.parent(document)?;
    let name = Document::parse_fragment(body, parent)?;
    let (place, is_new) = match step.select(parent) {
        Selection::One(element) => (Place::at(element.range()), false),
        Selection::Nothing => (place_new(parent, step, &name)?, true),
        Selection::Several => {
            return Err(XcapRefusal::CannotInsert(
                "several elements match it; add a position or the value of an attribute",
            ));
        }
    };
    let (text, place) = place.fill(text, body);
    let changed = Document::parse(&text)?;
    match selector.element(&changed) {
        Some(element) if element.range() == place => Ok((text, is_new)),
        _ => {
            Err(XcapRefusal::CannotInsert("its last step does not describe the element; make both the same"))
        }
    }
}

/// Returns the place of a new element among the children of its parent (section 8.2.3).
fn place_new(
    parent: Element,
    step: &Step,
    (namespace, local_name): &(String, String),
) -> Result<Place, XcapRefusal> {
    if parent.parent().is_none() {
        return Err(XcapRefusal::CannotInsert("a document has one root element; begin with its name"));
    }
    let same_name = |child: &Element| {
        child.namespace() == namespace.as_str() && child.local_name() == local_name.as_str()
    };
    let neighbour = match step.position {
        // Behind the last one of its name, so that those of a name stay together.
        None => parent.children().rev().find(same_name).map(|last| last.range().end),
        Some(1) => step.named(parent).next().map(|first| first.range().start),
        Some(position) => {
            let previous = position.checked_sub(2).and_then(|index| step.named(parent).nth(index));
            let missing = "there are fewer elements before this position; choose a lower one";
            Some(previous.ok_or(XcapRefusal::CannotInsert(missing))?.range().end)
        }
    };
    match neighbour {
        Some(at) => Ok(Place::at(at..at)),
        None => Ok(Place::last_in(parent)),
    }
}

impl Place {
    fn at(range: Range<usize>) -> Place {
        Place { range, before: String::new(), after: String::new() }
    }

    /// Behind all children, comments and white space.
    fn last_in(parent: Element) -> Place {
        let Range { start, end } = parent.range();
        if parent.source().ends_with("/>") {
            let after = format!("</{}>", parent.name());
            return Place { range: end - 2..end, before: ">".to_owned(), after };
        }
        let at = start + parent.source().rfind("</").unwrap_or_default();
        Place::at(at..at)
    }

    /// Returns the changed text, and the range of the body in it.
    fn fill(self, text: &str, body: &str) -> (String, Range<usize>) {
        let Place { range, before, after } = self;
        let start = range.start + before.len();
        let text = [&text[..range.start], &before, body, &after, &text[range.end..]].concat();
        (text, start..start + body.len())
    }
}

/// Returns the changed text, and whether the attribute is new.
fn put_attribute(
    text: &str,
    document: &Document,
    selector: &NodeSelector,
    name: &Name,
    body: &str,
) -> Result<(String, bool), XcapRefusal> {
    let value = quote(body.trim())?;
    let element = selector.enclosing_element(document)?;
    let (place, body) = match element.attribute(name) {
        Some(attribute) => {
            let end = attribute.range.end;
            (end - attribute.quoted.len()..end, value.clone())
        }
        None => {
            let prefix = match name.namespaces.iter().find(|namespace| !namespace.is_empty()) {
                None => String::new(),
                Some(namespace) => {
                    let prefix = element.prefix_of(namespace).ok_or(XcapRefusal::CannotInsert(
                        "the element has no prefix for the namespace of the attribute; declare one",
                    ))?;
                    format!("{prefix}:")
                }
            };
            let at = element.range().start + 1 + element.name().len();
            (at..at, format!(" {prefix}{}={value}", name.local))
        }
    };
    let is_new = place.is_empty();
    let (text, _) = Place::at(place).fill(text, &body);
    let changed = Document::parse(&text).map_err(|refusal| match refusal {
        XcapRefusal::NotWellFormed(_) => XcapRefusal::NotAttributeValue,
        refusal => refusal,
    })?;
    let selected = selector.element(&changed).and_then(|element| element.attribute(name));
    match selected {
        Some(attribute) if attribute.quoted == value => Ok((text, is_new)),
        _ => Err(XcapRefusal::CannotInsert(
            "it selects the element by the old value; select it by its position, or replace the element",
        )),
    }
}

/// Returns the value of an attribute in quotes. The standard demands them in the body, and some clients omit them.
fn quote(body: &str) -> Result<String, XcapRefusal> {
    match unquote(body) {
        Some(_) => Ok(body.to_owned()),
        None if body.contains('"') || body.starts_with('\'') => Err(XcapRefusal::NotAttributeValue),
        None => Ok(format!("\"{body}\"")),
    }
}
