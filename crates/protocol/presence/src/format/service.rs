//! Generated tuples, for a status that was set by name and for bindings without a publication.

use std::borrow::Cow;

use super::markup::Namespace;
use super::page::Page;
use super::pidf::{Basic, Contact, Note};
use super::simple::Simple;

/// The content of a generated tuple.
pub struct Service<'a> {
    pub id: &'a str,
    pub basic: Basic,
    /// Names and values of RFC 5196.
    pub capabilities: &'a [(&'a str, &'a str)],
    pub contact: Option<Contact<'a>>,
    pub note: Option<Note<'a>>,
}

impl<'a> Service<'a> {
    /// A service reached at the presentity's own address.
    pub fn of(entity: &'a str, id: &'a str, basic: Basic) -> Service<'a> {
        let contact = Contact { uri: Cow::Borrowed(entity), priority: None };
        let contact = Some(contact).filter(|contact| Simple::AnyUri.admits(&contact.uri));
        Service { id, basic, capabilities: &[], contact, note: None }
    }

    /// A closed service for calls, of a person who accepts messages only.
    pub fn voice(entity: &'a str, id: &'a str) -> Service<'a> {
        let capabilities = &[("audio", "true"), ("message", "false")];
        Service { capabilities, ..Service::of(entity, id, Basic::Closed) }
    }

    /// An open service for messages.
    pub fn text(entity: &'a str, id: &'a str) -> Service<'a> {
        let capabilities = &[("audio", "false"), ("message", "true")];
        Service { capabilities, ..Service::of(entity, id, Basic::Open) }
    }

    pub fn write(&self, page: &mut Page) {
        page.open_with_id(Namespace::Pidf, "tuple", self.id);
        page.markup("<status>");
        page.simple(Namespace::Pidf, "basic", self.basic.as_str());
        page.markup("</status>");
        if !self.capabilities.is_empty() {
            page.open(Namespace::Caps, "servcaps");
            for (name, value) in self.capabilities {
                page.simple(Namespace::Caps, name, value);
            }
            page.close(Namespace::Caps, "servcaps");
        }
        if let Some(contact) = &self.contact {
            contact.write(page);
        }
        if let Some(note) = &self.note {
            note.write(page, Namespace::Pidf);
        }
        page.markup("</tuple>\n");
    }
}
