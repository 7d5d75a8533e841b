//! The content of a composed document for clients that do not parse PIDF.

use bytes::Bytes;

use super::sources::Sources;
use super::{Composed, SHOWN};
use crate::document_summary;
use crate::format::markup::{Namespace, Node};
use crate::format::pidf::{Basic, Note, Tuple};
use crate::status::Status;

#[derive(Default)]
pub struct Summary {
    /// Whether an open service was written.
    pub open: bool,
    notes: Vec<String>,
    activities: Vec<String>,
}

impl Summary {
    pub fn basic(&self) -> Basic {
        if self.open { Basic::Open } else { Basic::Closed }
    }

    pub fn add_tuple(&mut self, tuple: Tuple) {
        tuple.notes().for_each(|note| self.add_note(&note));
        tuple.extensions().for_each(|extension| self.add_activities(extension));
    }

    pub fn add_note(&mut self, note: &Note) {
        if self.notes.len() < SHOWN && !self.notes.iter().any(|shown| *shown == note.text) {
            self.notes.push(note.text.clone().into_owned());
        }
    }

    pub fn add_activities(&mut self, element: Node) {
        if element.is(Namespace::Rpid, "activities") {
            document_summary::named(element).for_each(|(name, _)| self.add_activity(Some(name)));
        }
    }

    pub fn add_activity(&mut self, name: Option<&str>) {
        let new = name.filter(|name| !self.activities.iter().any(|shown| shown == name));
        if self.activities.len() < SHOWN {
            self.activities.extend(new.map(str::to_owned));
        }
    }

    /// Without a status the presentity is available while a service is open, else offline.
    pub fn finish(self, sources: &Sources, hides_location: bool, document: Bytes) -> Composed {
        let basic = self.basic();
        let by_basic = if self.open { Status::Available } else { Status::Unreachable };
        let status = sources.decisive().map_or(by_basic, |(status, _)| status);
        let status_for_calls = sources.for_calls().unwrap_or(by_basic);
        let Summary { mut notes, activities, .. } = self;
        // The word of an idle source would contradict the status.
        if status != Status::Available && status != Status::Custom {
            notes.retain(|note| !Status::Available.is_own_note(note));
        }
        Composed {
            status,
            status_for_calls,
            basic,
            notes,
            activities,
            hides_location,
            ..Composed::of(document)
        }
    }
}
