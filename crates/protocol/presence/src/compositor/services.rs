//! Composes the services: the tuples of all sources, and generated ones that the status requires.

use std::cmp::Reverse;

use super::SourceOrigin;
use super::sources::{Placed, Sources};
use super::summary::Summary;
use crate::document_summary;
use crate::format::page::Page;
use crate::format::pidf::{Basic, Note, Tuple};
use crate::format::service::Service;
use crate::status::Status;

pub struct Services<'s> {
    entity: &'s str,
    in_order: Vec<Shown<'s>>,
}

/// A tuple of the composed document.
struct Shown<'s> {
    id: String,
    basic: Option<Basic>,
    /// Orders tuples with an equal basic status, the highest first.
    precedence: u16,
    what: What<'s>,
}

enum What<'s> {
    Published(Tuple<'s>),
    /// A tuple of a PBX with another contact: Asterisk writes the address of the subscriber there.
    OfPbx(Tuple<'s>),
    /// Represents the bindings if no source reports the basic status of the presentity's own phones.
    Reachability {
        lives: bool,
    },
    /// The two tuples of the status `Chat`: closed for calls, open for messages.
    Voice,
    Text,
}

impl<'s> Services<'s> {
    pub fn of(sources: &Sources<'s>, entity: &'s str, reachable: bool, page: &mut Page) -> Services<'s> {
        let (status, decisive) = sources.decisive().unzip();
        let tuples = sources.each(|document| document.tuples());
        let mut placed = sources.place(tuples, page, 't', |tuple| tuple.id());
        placed.sort_by_key(|tuple| (Some(tuple.source) != decisive, tuple.source));

        // Another number that a program set does not report the state of the phones.
        let origin = |source| sources.get(source).contribution.origin;
        let has_other_contact = |tuple: Tuple| tuple.contact().is_some_and(|contact| contact.uri != entity);
        let is_elsewhere = |tuple: &Placed<Tuple>| {
            !matches!(origin(tuple.source), SourceOrigin::Device | SourceOrigin::Pbx | SourceOrigin::Composed)
                && has_other_contact(tuple.part)
        };
        let of_phones =
            |tuple: &Placed<Tuple>| document_summary::basic(tuple.part).filter(|_| !is_elsewhere(tuple));
        // The choice `Available` shows its note while a phone is open, and does not stand in for a phone.
        let is_lifted =
            |tuple: &Placed<Tuple>| sources.get(tuple.source).lifts_choice && !is_elsewhere(tuple);
        let phones = placed.iter().filter(|tuple| !is_lifted(tuple)).filter_map(of_phones).reduce(Basic::or);
        if !phones.map_or(reachable, |basic| basic == Basic::Open) {
            placed.retain(|tuple| !is_lifted(tuple));
        }

        let stated = placed.iter().filter_map(|tuple| document_summary::basic(tuple.part)).reduce(Basic::or);
        let bindings_count = stated.is_none() || (reachable && placed.iter().find_map(of_phones).is_none());
        let published = placed.into_iter().map(|Placed { part, id, source }| Shown {
            id,
            basic: document_summary::basic(part).map(|basic| under(status, basic, || part.is_for_text())),
            precedence: if Some(source) == decisive { u16::MAX } else { part.priority() },
            what: match origin(source) == SourceOrigin::Pbx && has_other_contact(part) {
                true => What::OfPbx(part),
                false => What::Published(part),
            },
        });
        let mut services = Services { entity, in_order: published.collect() };
        if bindings_count {
            let basic = if reachable { Basic::Open } else { Basic::Closed };
            let what = What::Reachability { lives: reachable };
            services.make(page, "reachability", under(status, basic, || false), what);
            // Before another number of equal priority.
            services.in_order.rotate_right(1);
        }
        if status == Some(Status::Chat) && (stated == Some(Basic::Open) || (bindings_count && reachable)) {
            services.make_chat(page);
        }
        services.in_order.sort_by_key(|shown| (rank(shown.basic), Reverse(shown.precedence)));
        services
    }

    pub fn write(&self, page: &mut Page, summary: &mut Summary) {
        for shown in self.in_order.iter() {
            if page.is_full() {
                return;
            }
            summary.open |= shown.basic == Some(Basic::Open);
            shown.write(page, self.entity);
        }
    }

    /// Adds the notes and activities of the tuples.
    pub fn add_words(&self, summary: &mut Summary) {
        for shown in &self.in_order {
            match &shown.what {
                What::Published(tuple) | What::OfPbx(tuple) => summary.add_tuple(*tuple),
                What::Reachability { lives: false } => summary.add_note(&offline()),
                _ => {}
            }
        }
    }

    /// Adds the two tuples of the status `Chat`.
    fn make_chat(&mut self, page: &mut Page) {
        let has = |basic| self.in_order.iter().any(|shown| shown.basic == Some(basic));
        let (closed, open) = (has(Basic::Closed), has(Basic::Open));
        if !closed {
            self.make(page, "voice", Basic::Closed, What::Voice);
        }
        if !open {
            self.make(page, "text", Basic::Open, What::Text);
        }
    }

    fn make(&mut self, page: &mut Page, id: &str, basic: Basic, what: What<'s>) {
        let id = page.ids.assign('t', "", id);
        self.in_order.push(Shown { id, basic: Some(basic), precedence: 0, what });
    }
}

impl Shown<'_> {
    fn write(&self, page: &mut Page, entity: &str) {
        match &self.what {
            What::Published(tuple) => tuple.write(page, &self.id, self.basic),
            What::OfPbx(tuple) => {
                let service = Service::of(entity, &self.id, self.basic.unwrap_or(Basic::Closed));
                Service { note: tuple.notes().next(), ..service }.write(page);
            }
            What::Reachability { lives } => {
                let service = Service::of(entity, &self.id, self.basic.unwrap_or(Basic::Closed));
                match lives {
                    true => service.write(page),
                    false => Service { contact: None, note: Some(offline()), ..service }.write(page),
                }
            }
            What::Voice => Service::voice(entity, &self.id).write(page),
            What::Text => Service::text(entity, &self.id).write(page),
        }
    }
}

/// Returns the basic status of a service under the status of the person.
fn under(status: Option<Status>, basic: Basic, is_for_text: impl Fn() -> bool) -> Basic {
    match status {
        Some(Status::DoNotDisturb) => Basic::Closed,
        Some(Status::Chat) if !is_for_text() => Basic::Closed,
        _ => basic,
    }
}

/// Ranks tuples for phones that read only the first tuple.
fn rank(basic: Option<Basic>) -> u8 {
    match basic {
        Some(Basic::Open) => 0,
        Some(Basic::Closed) => 1,
        None => 2,
    }
}

fn offline() -> Note<'static> {
    Note { text: "Offline".into(), language: None }
}
