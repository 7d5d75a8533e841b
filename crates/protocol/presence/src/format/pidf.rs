//! PIDF documents (RFC 3863) with the data model (RFC 4479): parses them, and writes their parts.
//!
//! Invalid documents are refused if they are dangerous or ambiguous. Other errors are tolerated: phones write the
//! person before the tuple, the note after the timestamp, and no id where one is required. The views return the valid
//! parts of their element and write them as the schema requires. The compositor merges documents.

use std::borrow::Cow;

use super::markup::{Markup, Namespace, Node};
use super::page::Page;
use super::schema::write_extension;
use super::simple::{Simple, priority};
pub use super::{BadDocument, DEFAULT_DOCUMENT_BYTES, DocumentLimits, STORED_DOCUMENT_BYTES};
use super::{lexis, quotable, xml};

/// Whether a service, or any service of a presentity, accepts communication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Basic {
    Open,
    Closed,
}

/// A parsed PIDF document.
#[derive(Debug)]
pub struct Document<'a> {
    markup: Markup<'a>,
}

/// A tuple: one service of the presentity.
#[derive(Clone, Copy)]
pub struct Tuple<'d>(Node<'d>);

/// A person or a device of the data model.
#[derive(Clone, Copy)]
pub struct Part<'d>(Node<'d>);

/// A note, with its language.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Note<'d> {
    pub text: Cow<'d, str>,
    pub language: Option<Cow<'d, str>>,
}

/// The address of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contact<'d> {
    pub uri: Cow<'d, str>,
    pub priority: Option<Cow<'d, str>>,
}

impl Basic {
    pub fn as_str(self) -> &'static str {
        match self {
            Basic::Open => "open",
            Basic::Closed => "closed",
        }
    }

    /// Parses the value in any case: phones write `Open` too.
    fn parse(text: &str) -> Option<Basic> {
        [Basic::Open, Basic::Closed]
            .into_iter()
            .find(|basic| basic.as_str().eq_ignore_ascii_case(text.trim()))
    }

    /// Combines two services: open if one is.
    pub fn or(self, other: Basic) -> Basic {
        if self == Basic::Open { self } else { other }
    }
}

impl<'a> Document<'a> {
    pub fn parse(bytes: &'a [u8], limits: &DocumentLimits) -> Result<Document<'a>, BadDocument> {
        let markup = xml::read(bytes, limits)?;
        let root = markup.root();
        if !root.is(Namespace::Pidf, "presence") {
            return Err(BadDocument::NotPresence(quotable(root.name())));
        }
        if let Some(extension) = root.subtree().find(|node| must_be_understood(*node)) {
            return Err(BadDocument::NotUnderstood(quotable(extension.name())));
        }
        Ok(Document { markup })
    }

    /// Returns the presentity of the document, if it has one.
    pub fn entity(&self) -> Option<Cow<'_, str>> {
        self.markup.root().attribute("entity")
    }

    pub fn tuples(&self) -> impl Iterator<Item = Tuple<'_>> {
        self.children(Namespace::Pidf, "tuple").map(Tuple)
    }

    pub fn persons(&self) -> impl Iterator<Item = Part<'_>> {
        self.children(Namespace::DataModel, "person").map(Part)
    }

    pub fn devices(&self) -> impl Iterator<Item = Part<'_>> {
        self.children(Namespace::DataModel, "device").map(Part)
    }

    /// Returns the sphere in which the person is (RFC 4480 section 3.11): the name of an element, or a text.
    pub fn sphere(&self) -> Option<String> {
        let spheres = self.persons().flat_map(|person| person.0.children());
        let sphere = spheres.into_iter().find(|child| child.local() == "sphere")?;
        let named = sphere.children().next().map(|value| value.local().to_owned());
        named.or_else(|| Some(sphere.text()?.trim().to_owned())).filter(|sphere| !sphere.is_empty())
    }

    /// Iterates over the notes of the presentity.
    pub fn notes(&self) -> impl Iterator<Item = Note<'_>> {
        notes(self.markup.root())
    }

    /// Iterates over the elements beside the tuples.
    pub(crate) fn extensions(&self) -> impl Iterator<Item = Node<'_>> {
        let of_the_data_model = |node: &Node| matches!(node.local(), "person" | "device");
        let named = move |node: &Node| node.namespace() == Namespace::DataModel && of_the_data_model(node);
        extensions(self.markup.root()).filter(move |node| !named(node))
    }

    fn children(&self, namespace: Namespace, local: &'static str) -> impl Iterator<Item = Node<'_>> {
        self.markup.root().children().filter(move |child| child.is(namespace, local))
    }
}

impl<'d> Tuple<'d> {
    pub fn id(self) -> Option<Cow<'d, str>> {
        self.0.attribute("id")
    }

    /// Returns the basic status; `None` if it is neither `open` nor `closed`.
    pub fn basic(self) -> Option<Basic> {
        self.basics().find_map(|text| Basic::parse(&text))
    }

    /// Returns the value of `basic` if it is neither `open` nor `closed`.
    pub(crate) fn unknown_basic(self) -> Option<Cow<'d, str>> {
        self.basics().find(|text| !text.trim().is_empty() && Basic::parse(text).is_none())
    }

    fn basics(self) -> impl Iterator<Item = Cow<'d, str>> {
        let inside = self.statuses().flat_map(Node::children);
        inside.filter(|child| child.is(Namespace::Pidf, "basic")).filter_map(Node::text)
    }

    pub fn contact(self) -> Option<Contact<'d>> {
        let contacts = self.0.children().filter(|child| child.is(Namespace::Pidf, "contact"));
        contacts.into_iter().find_map(|contact| {
            let uri = trimmed(contact.text()?);
            let priority = contact.attribute("priority").and_then(|text| value(text, priority));
            Simple::AnyUri.admits(&uri).then_some(Contact { uri, priority })
        })
    }

    /// Returns the priority of the contact, in thousandths. A contact without one has the lowest (RFC 3863 section
    /// 4.1.5).
    pub(crate) fn priority(self) -> u16 {
        let mut contacts = self.0.children().filter(|child| child.is(Namespace::Pidf, "contact"));
        let text = contacts.find_map(|contact| contact.attribute("priority"));
        let number = text.and_then(|text| priority(lexis::trim(&text))?.parse::<f32>().ok());
        number.map_or(0, |number| (number * 1000.0).round() as u16)
    }

    pub fn notes(self) -> impl Iterator<Item = Note<'d>> {
        notes(self.0)
    }

    pub fn timestamp(self) -> Option<Cow<'d, str>> {
        timestamp(self.0)
    }

    /// Returns Asterisk's extension for Digium's phones, which has no namespace of its own.
    pub(crate) fn digium(self) -> Option<Node<'d>> {
        self.statuses().flat_map(Node::children).find(|child| child.local() == "digium_presence")
    }

    /// Returns whether the service accepts messages but no calls, by its capabilities (RFC 5196) or its address.
    pub(crate) fn is_for_text(self) -> bool {
        let says = |name: &str| self.capability(name) == Some(true);
        match self.capability("audio") {
            Some(true) => false,
            _ if says("message") || says("text") => true,
            _ => self.contact().is_some_and(|contact| contact.is_for_text()),
        }
    }

    fn capability(self, name: &str) -> Option<bool> {
        let sets = self.extensions().filter(|extension| extension.is(Namespace::Caps, "servcaps"));
        let named = sets.flat_map(Node::children).filter(|child| child.is(Namespace::Caps, name));
        named.filter_map(Node::text).find_map(|text| is_true(&text))
    }

    pub(crate) fn extensions(self) -> impl Iterator<Item = Node<'d>> {
        extensions(self.0)
    }

    /// Writes the tuple in the order of the schema, open or closed as given.
    pub(crate) fn write(self, page: &mut Page, id: &str, basic: Option<Basic>) {
        page.open_with_id(Namespace::Pidf, "tuple", id);
        page.markup("<status>");
        if let Some(basic) = basic {
            page.simple(Namespace::Pidf, "basic", basic.as_str());
        }
        for extension in
            self.statuses().flat_map(Node::children).filter(|child| !is_online_of_linphone(*child))
        {
            write_extension(page, extension, Namespace::Pidf);
        }
        page.markup("</status>");
        for extension in self.extensions() {
            write_extension(page, extension, Namespace::Pidf);
        }
        if let Some(contact) = self.contact() {
            contact.write(page);
        }
        for note in self.notes() {
            note.write(page, Namespace::Pidf);
        }
        if let Some(timestamp) = self.timestamp() {
            page.simple(Namespace::Pidf, "timestamp", &timestamp);
        }
        page.markup("</tuple>\n");
    }

    fn statuses(self) -> impl Iterator<Item = Node<'d>> {
        self.0.children().filter(|child| child.is(Namespace::Pidf, "status"))
    }
}

/// At the watchers of linphone it outweighs every activity, also those of other sources.
fn is_online_of_linphone(node: Node) -> bool {
    node.expanded_name() == ("http://www.linphone.org/xsds/pidfonline.xsd", "online")
}

impl<'d> Part<'d> {
    /// Only linphone writes a time of PIDF there.
    pub(crate) fn is_of_linphone(self) -> bool {
        self.0.children().any(|child| child.is(Namespace::Pidf, "timestamp"))
    }

    pub fn id(self) -> Option<Cow<'d, str>> {
        self.0.attribute("id")
    }

    pub fn notes(self) -> impl Iterator<Item = Note<'d>> {
        notes(self.0)
    }

    pub fn timestamp(self) -> Option<Cow<'d, str>> {
        timestamp(self.0)
    }

    /// Returns the URN of a device, which a device needs in a document.
    pub fn device_id(self) -> Option<Cow<'d, str>> {
        let ids = self.0.children().filter(|child| child.is(Namespace::DataModel, "deviceID"));
        ids.into_iter().filter_map(|id| id.text().map(trimmed)).find(|urn| Simple::AnyUri.admits(urn))
    }

    pub(crate) fn extensions(self) -> impl Iterator<Item = Node<'d>> {
        extensions(self.0)
    }

    /// Writes a device in the order of the schema.
    pub(crate) fn write_device(self, page: &mut Page, id: &str, device_id: &str) {
        page.open_with_id(Namespace::DataModel, "device", id);
        for extension in self.extensions() {
            write_extension(page, extension, Namespace::DataModel);
        }
        page.simple(Namespace::DataModel, "deviceID", device_id);
        for note in self.notes() {
            note.write(page, Namespace::DataModel);
        }
        if let Some(timestamp) = self.timestamp() {
            page.simple(Namespace::DataModel, "timestamp", &timestamp);
        }
        page.close(Namespace::DataModel, "device");
        page.markup("\n");
    }
}

/// The schemes for messages.
const TEXT_SCHEMES: [&str; 4] = ["im", "mailto", "sms", "xmpp"];

impl Contact<'_> {
    /// Returns whether the address accepts messages but no calls.
    pub(crate) fn is_for_text(&self) -> bool {
        let scheme = self.uri.split_once(':').map_or("", |(scheme, _)| scheme);
        TEXT_SCHEMES.iter().any(|known| known.eq_ignore_ascii_case(scheme))
    }

    pub(crate) fn write(&self, page: &mut Page) {
        page.markup("<contact");
        if let Some(priority) = &self.priority {
            page.attribute("priority", priority);
        }
        page.markup(">");
        page.text(&self.uri);
        page.markup("</contact>");
    }
}

impl Note<'_> {
    /// Writes the note as an element of PIDF or of the data model.
    pub(crate) fn write(&self, page: &mut Page, namespace: Namespace) {
        page.markup("<");
        page.name(namespace, "note");
        if let Some(language) = &self.language {
            page.attribute("xml:lang", language);
        }
        page.markup(">");
        page.text(&self.text);
        page.close(namespace, "note");
    }
}

// Clients confuse the notes and timestamps of PIDF and of the data model, which have the same meaning.
fn is_plain(node: Node, local: &str) -> bool {
    matches!(node.namespace(), Namespace::Pidf | Namespace::DataModel) && node.local() == local
}

fn notes<'d>(node: Node<'d>) -> impl Iterator<Item = Note<'d>> {
    node.children().filter(|child| is_plain(*child, "note")).filter_map(|note| {
        let language = note.attribute_in(Namespace::Xml, "lang");
        let language = language.and_then(|tag| value(tag, |tag| Simple::Language.read(tag)));
        note.text().map(|text| Note { text, language }).filter(|note| !lexis::trim(&note.text).is_empty())
    })
}

pub(super) fn timestamp(node: Node<'_>) -> Option<Cow<'_, str>> {
    let stamps = node.children().filter(|child| is_plain(*child, "timestamp"));
    stamps.filter_map(Node::text).find_map(|text| value(text, |text| Simple::DateTime.read(text)))
}

fn extensions<'d>(node: Node<'d>) -> impl Iterator<Item = Node<'d>> {
    node.children().filter(|child| !is_plain(*child, "note") && !is_plain(*child, "timestamp"))
}

/// Parses the trimmed text of an element.
fn value<'d>(
    text: Cow<'d, str>,
    read: impl for<'t> Fn(&'t str) -> Option<Cow<'t, str>>,
) -> Option<Cow<'d, str>> {
    match text {
        Cow::Borrowed(text) => read(lexis::trim(text)),
        Cow::Owned(text) => read(lexis::trim(&text)).map(|value| Cow::Owned(value.into_owned())),
    }
}

fn is_true(text: &str) -> Option<bool> {
    Simple::Boolean.read(lexis::trim(text)).map(|value| matches!(&*value, "true" | "1"))
}

fn trimmed(text: Cow<'_, str>) -> Cow<'_, str> {
    match text {
        Cow::Borrowed(text) => Cow::Borrowed(lexis::trim(text)),
        Cow::Owned(text) => Cow::Owned(lexis::trim(&text).to_owned()),
    }
}

/// Returns whether an unknown element has `mustUnderstand` (RFC 3863 §4.2.3), with a namespace as in the examples of
/// the RFC, or without one as in clients.
fn must_be_understood(node: Node) -> bool {
    let unknown = matches!(node.namespace(), Namespace::Foreign | Namespace::Unbound);
    unknown
        && node.attributes().iter().any(|attribute| {
            attribute.local == "mustUnderstand"
                && matches!(attribute.namespace, Namespace::Unbound | Namespace::Pidf)
                && is_true(&attribute.value()) == Some(true)
        })
}
