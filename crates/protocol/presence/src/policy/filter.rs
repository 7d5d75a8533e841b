//! Removes from a composed document what a watcher may not see (RFC 5025 section 3.3).
//!
//! The permitted parts are written to a new document, so that nothing shows the others: no declaration of an unused namespace, no empty
//! `<person>`.
//!
//! The compositor writes a status in several places, because phones read different ones. A watcher without the permission for
//! activities sees it in none of them: not in `<rpid:activities>`, `<vedette:status>` and Digium's extension, nor in a note that is
//! the name of a status, nor in the services that exist only while the person chats or has a status.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::{AttributeList, Granted, Occurrence, Permissions, PresenceAttribute, UserInput};
use crate::format::markup::{Namespace, Node};
use crate::format::page::Page;
use crate::format::pidf::{Basic, Document, DocumentLimits, Note, Part, Tuple};
use crate::format::schema::write_extension;
use crate::format::service::Service;
use crate::format::simple::Simple;
use crate::format::trim;
use crate::status::Status;
use crate::time::Timestamp;

/// The id of the service that stands for hidden ones. The compositor gives it to a presentity without services, so that
/// hidden and offline look the same.
const NO_SERVICE: &str = "reachability";

impl Permissions {
    /// Removes from a composed PIDF document what is not permitted. If everything is permitted, the document is returned
    /// unchanged; then the compositor decides about the location.
    ///
    /// A watcher without permissions sees one closed service, and so does one of a document that is not PIDF.
    ///
    /// Filtering the result again changes nothing, except if an occurrence is selected by a class that is itself hidden.
    pub fn filter(&self, document: &[u8]) -> Vec<u8> {
        if self.is_everything() {
            return document.to_vec();
        }
        let mut filter = Filter { permissions: self, page: Page::default() };
        // The compositor has removed expired locations; at this time none is expired.
        filter.page.locations = self.location.then_some(Timestamp(0));
        match Document::parse(document, &DocumentLimits::COMPOSED) {
            Ok(document) => {
                filter.document(&document);
                filter.page.finish(&document.entity().unwrap_or_default()).to_vec()
            }
            Err(_) => {
                filter.no_service();
                filter.page.finish("").to_vec()
            }
        }
    }
}

struct Filter<'p> {
    permissions: &'p Permissions,
    page: Page,
}

impl Filter<'_> {
    /// Writes the permitted parts in the order of the compositor.
    fn document(&mut self, document: &Document) {
        let mut services: Vec<Tuple> = document.tuples().filter(|tuple| self.shows_service(*tuple)).collect();
        let is_open = |tuple: &Tuple| tuple.basic() == Some(Basic::Open);
        let is_available = services.iter().any(is_open);
        let entity = document.entity().unwrap_or_default();
        // Each call and each status adds a bare service, whose id and place would show when the hidden activity begins and ends.
        // One service stands for them, unless the rule selects by id or class, which would hide that service from a second filter.
        let stand_in = Traits { id: None, class: None, device_id: None, service_uri: Some(entity.clone()) };
        if !self.permissions.shows_activities() && self.selects(&self.permissions.services, stand_in) {
            services.retain(|tuple| !self.is_bare(*tuple, &entity));
        }
        // Lamps need a basic status.
        if is_available && !services.iter().any(is_open) {
            self.page.ids.claim(NO_SERVICE);
            Service::of(&entity, NO_SERVICE, Basic::Open).write(&mut self.page);
        } else if services.iter().all(|tuple| tuple.basic().is_none()) {
            self.no_service();
        }
        services.into_iter().for_each(|tuple| self.service(tuple));
        for note in self.notes(document.notes()) {
            note.write(&mut self.page, Namespace::Pidf);
            self.page.markup("\n");
        }
        let persons =
            document.persons().filter(|person| self.selects(&self.permissions.persons, Traits::of(*person)));
        persons.collect::<Vec<_>>().into_iter().for_each(|person| self.part(person, "person"));
        let devices =
            document.devices().filter(|device| self.selects(&self.permissions.devices, Traits::of(*device)));
        devices.collect::<Vec<_>>().into_iter().for_each(|device| self.part(device, "device"));
        for extension in document.extensions() {
            if self.element(extension, Namespace::Pidf) {
                self.page.markup("\n");
            }
        }
    }

    fn no_service(&mut self) {
        self.page.ids.claim(NO_SERVICE);
        Service { contact: None, ..Service::of("", NO_SERVICE, Basic::Closed) }.write(&mut self.page);
    }

    fn shows_service(&self, tuple: Tuple) -> bool {
        let is_permitted = self.selects(&self.permissions.services, Traits::of_service(tuple));
        is_permitted && (self.permissions.shows_activities() || !is_for_chat(tuple))
    }

    /// Returns whether the watcher would see no more of a service than that the presentity's own address is open or closed.
    fn is_bare(&self, tuple: Tuple, entity: &str) -> bool {
        let Some((id, basic)) = tuple.id().zip(tuple.basic()) else { return false };
        let mut seen = Filter { permissions: self.permissions, page: Page::default() };
        seen.page.locations = self.page.locations;
        seen.service(tuple);
        let mut bare = Page::default();
        Service::of(entity, &id, basic).write(&mut bare);
        seen.page.finish(entity) == bare.finish(entity)
    }

    fn selects(&self, granted: &Granted<BTreeSet<Occurrence>>, traits: Traits) -> bool {
        match granted {
            Granted::Only(listed) => listed.iter().any(|occurrence| traits.fit(occurrence)),
            Granted::All => true,
        }
    }

    fn service(&mut self, tuple: Tuple) {
        let start = self.page.mark();
        let id = self.page.ids.assign('t', "", &tuple.id().unwrap_or_default());
        self.page.open_with_id(Namespace::Pidf, "tuple", &id);
        let inside = self.page.mark();
        self.page.markup("<status>");
        if let Some(basic) = tuple.basic() {
            self.page.simple(Namespace::Pidf, "basic", basic.as_str());
        }
        let statuses = tuple.extensions().filter(|element| element.is(Namespace::Pidf, "status"));
        for element in statuses.flat_map(Node::children) {
            self.element(element, Namespace::Pidf);
        }
        self.page.markup("</status>");
        for element in tuple.extensions() {
            self.element(element, Namespace::Pidf);
        }
        if let Some(contact) = tuple.contact() {
            contact.write(&mut self.page);
        }
        for note in self.notes(tuple.notes()) {
            note.write(&mut self.page, Namespace::Pidf);
        }
        // Nothing is left of a service that consisted of Digium's extension.
        if self.page.since(inside) == "<status></status>" {
            return self.page.back_to(start);
        }
        if let Some(timestamp) = tuple.timestamp() {
            self.page.simple(Namespace::Pidf, "timestamp", &timestamp);
        }
        self.page.markup("</tuple>\n");
    }

    /// Writes a person or a device. `name`: that of the element.
    fn part(&mut self, part: Part, name: &str) {
        let start = self.page.mark();
        let letter = if name == "person" { 'p' } else { 'd' };
        let id = self.page.ids.assign(letter, "", &part.id().unwrap_or_default());
        self.page.open_with_id(Namespace::DataModel, name, &id);
        let inside = self.page.mark();
        for element in part.extensions() {
            self.element(element, Namespace::DataModel);
        }
        if let Some(device_id) = part.device_id().filter(|_| name == "device") {
            self.page.simple(Namespace::DataModel, "deviceID", &device_id);
        }
        for note in self.notes(part.notes()) {
            note.write(&mut self.page, Namespace::DataModel);
        }
        // The timestamp alone would tell when a hidden status changed.
        if self.page.since(inside).is_empty() {
            return self.page.back_to(start);
        }
        if let Some(timestamp) = part.timestamp() {
            self.page.simple(Namespace::DataModel, "timestamp", &timestamp);
        }
        self.page.close(Namespace::DataModel, name);
        self.page.markup("\n");
    }

    /// Returns the notes that are permitted.
    fn notes<'d>(&self, notes: impl Iterator<Item = Note<'d>>) -> Vec<Note<'d>> {
        let is_status_shown = self.permissions.shows_activities();
        let visible = |note: Note<'d>| match is_status_shown {
            true => Some(note),
            false => without_status(note),
        };
        match self.permissions.shows_attribute(PresenceAttribute::Note) {
            true => notes.filter_map(visible).collect(),
            false => Vec::new(),
        }
    }

    /// Writes an element of a service, person, device or of the presentity if it is permitted. Returns whether it was written.
    fn element(&mut self, element: Node, container: Namespace) -> bool {
        let Granted::Only(list) = &self.permissions.attributes else {
            return write_extension(&mut self.page, element, container);
        };
        let is_permitted = match Requirement::of(element) {
            Requirement::Nothing => true,
            Requirement::Unknown => {
                let (namespace, name) = element.expanded_name();
                list.unknown.iter().any(|known| (known.0.as_str(), known.1.as_str()) == (namespace, name))
            }
            Requirement::UserInput if list.user_input < UserInput::Full => {
                return self.user_input(element, list.user_input);
            }
            requirement => self.meets(requirement, list),
        };
        // An element is shown with its descendants or not at all.
        let mut descendants = element.subtree().skip(1);
        is_permitted
            && descendants.all(|inner| self.meets(Requirement::of(inner), list))
            && write_extension(&mut self.page, element, container)
    }

    /// Returns whether a descendant of a permitted element is permitted.
    fn meets(&self, requirement: Requirement, list: &AttributeList) -> bool {
        match requirement {
            Requirement::Nothing | Requirement::Unknown => true,
            Requirement::Attribute(attribute) => list.named.contains(&attribute),
            Requirement::UserInput => list.user_input == UserInput::Full,
            Requirement::Location => self.permissions.location,
        }
    }

    /// Writes `<rpid:user-input>` without the attributes that are not permitted.
    fn user_input(&mut self, element: Node, level: UserInput) -> bool {
        let text = element.text().unwrap_or_default();
        let Some(value) = Simple::ActiveIdle.read(trim(&text)).filter(|_| level > UserInput::Hidden) else {
            return false;
        };
        self.page.markup("<");
        self.page.name(Namespace::Rpid, "user-input");
        let threshold = element.attribute("idle-threshold").filter(|_| level == UserInput::Thresholds);
        let threshold = threshold.as_deref().and_then(|text| Simple::PositiveInteger.read(trim(text)));
        if let Some(threshold) = threshold {
            self.page.attribute("idle-threshold", &threshold);
        }
        self.page.markup(">");
        self.page.text(&value);
        self.page.close(Namespace::Rpid, "user-input");
        true
    }
}

/// The permission that an element needs.
enum Requirement {
    Nothing,
    Attribute(PresenceAttribute),
    UserInput,
    Location,
    /// One for its namespace and name.
    Unknown,
}

impl Requirement {
    fn of(element: Node) -> Requirement {
        match (element.namespace(), element.local()) {
            _ if element.is_location() => Requirement::Location,
            (Namespace::Vedette, _) | (_, "digium_presence") => {
                Requirement::Attribute(PresenceAttribute::Activities)
            }
            (Namespace::DataModel, "deviceID") => Requirement::Attribute(PresenceAttribute::DeviceId),
            (Namespace::Rpid, "service-class") => Requirement::Nothing,
            (Namespace::Rpid, "user-input") => Requirement::UserInput,
            // Part of the element around it (RFC 5025 section 3.3.2.13).
            (Namespace::Rpid, "note") => Requirement::Unknown,
            (Namespace::Rpid, name) => {
                PresenceAttribute::parse(name).map_or(Requirement::Unknown, Requirement::Attribute)
            }
            _ => Requirement::Unknown,
        }
    }
}

/// What identifies a service, person or device.
struct Traits<'d> {
    id: Option<Cow<'d, str>>,
    class: Option<Cow<'d, str>>,
    device_id: Option<Cow<'d, str>>,
    service_uri: Option<Cow<'d, str>>,
}

impl<'d> Traits<'d> {
    fn of(part: Part<'d>) -> Traits<'d> {
        Traits {
            id: part.id(),
            class: class(part.extensions()),
            device_id: part.device_id(),
            service_uri: None,
        }
    }

    fn of_service(tuple: Tuple<'d>) -> Traits<'d> {
        let service_uri = tuple.contact().map(|contact| contact.uri);
        Traits { id: tuple.id(), class: class(tuple.extensions()), device_id: None, service_uri }
    }

    fn fit(&self, occurrence: &Occurrence) -> bool {
        let is = |own: &Option<Cow<str>>, value: &str| own.as_deref().is_some_and(|own| trim(own) == value);
        match occurrence {
            Occurrence::Id(id) => is(&self.id, id),
            Occurrence::Class(class) => is(&self.class, class),
            // URNs are compared without case (RFC 8141 section 3), as UUIDs are.
            Occurrence::DeviceId(urn) => {
                self.device_id.as_ref().is_some_and(|own| own.eq_ignore_ascii_case(urn))
            }
            Occurrence::ServiceUri(uri) => {
                self.service_uri.as_ref().is_some_and(|own| sip::uri::are_equivalent(own, uri))
            }
            Occurrence::ServiceUriScheme(scheme) => {
                let own = self.service_uri.as_ref().and_then(|uri| uri.split_once(':'));
                own.is_some_and(|(own, _)| own.eq_ignore_ascii_case(scheme))
            }
        }
    }
}

fn class<'d>(mut elements: impl Iterator<Item = Node<'d>>) -> Option<Cow<'d, str>> {
    elements.find(|element| element.is(Namespace::Rpid, "class")).and_then(Node::text)
}

/// Returns whether the compositor made a service for the status `Chat`: closed for calls, or open for messages.
fn is_for_chat(tuple: Tuple) -> bool {
    matches!(tuple.id().as_deref(), Some("voice" | "text"))
        && tuple.extensions().any(|element| element.is(Namespace::Caps, "servcaps"))
}

/// Removes the name of a status from the start of a note: "Do not disturb: till 3" becomes "till 3". Returns `None` if nothing is
/// left.
fn without_status(note: Note<'_>) -> Option<Note<'_>> {
    let mut rest = &*note.text;
    loop {
        let (name, comment) = rest.split_once(": ").unwrap_or((rest, ""));
        if Status::parse(name).is_none() {
            break;
        }
        rest = comment;
    }
    match trim(rest) {
        "" => None,
        _ if rest.len() == note.text.len() => Some(note),
        rest => Some(Note { text: Cow::Owned(rest.to_owned()), language: note.language.clone() }),
    }
}

#[cfg(test)]
mod tests;
