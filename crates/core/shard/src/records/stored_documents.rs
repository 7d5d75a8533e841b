//! The stored documents of a presentity, by the names of the crate `document-kinds`. They do not expire.

use std::collections::BTreeMap;

use bytes::Bytes;
use document_kinds::DocumentKind;
pub use document_kinds::StoredDocument;
use presence::position::Position;
use proto::v1;

use super::presentity::own;
use super::{CommandRefusal, Moment};
use crate::bound::Bound;

/// By their names.
#[expect(clippy::box_collection, reason = "most presentities have none, and a map takes 24 bytes")]
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StoredDocuments(Option<Box<BTreeMap<String, StoredDocument>>>);

impl StoredDocuments {
    /// The most bytes of all messages of a group.
    pub const MAX_MESSAGE_BYTES: usize = 64 << 20;
    /// The most documents of a presentity, without messages.
    const MAX_DOCUMENTS: usize = 16;
    /// The most messages for a user.
    const MAX_MESSAGES: usize = 64;

    /// Sets or removes a document. Returns whether that changed anything.
    pub(crate) fn set(&mut self, set: v1::SetDocument, moment: Moment) -> Result<bool, CommandRefusal> {
        let stored = self.named(&set.name);
        if !is_change(stored, &set)? {
            return Ok(false);
        }
        let (max, bound) = if is_message(&set.name) {
            (Self::MAX_MESSAGES, Bound::Messages)
        } else {
            (Self::MAX_DOCUMENTS, Bound::StoredDocuments)
        };
        let is_alike = |name: &str| is_message(name) == is_message(&set.name);
        if stored.is_none() && self.iter().filter(|(name, _)| is_alike(name)).count() >= max {
            return Err(CommandRefusal::TooMany(max, bound));
        }
        if set.document.is_empty() {
            self.remove(&set.name);
        } else {
            self.restore(set.name, &set.document, moment.at);
        }
        Ok(true)
    }

    pub fn get(&self, kind: DocumentKind) -> Option<&StoredDocument> {
        self.named(kind.name())
    }

    pub fn named(&self, name: &str) -> Option<&StoredDocument> {
        self.0.as_ref()?.get(name)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &StoredDocument)> {
        self.0.iter().flat_map(|stored| stored.iter()).map(|(name, stored)| (name.as_str(), stored))
    }

    /// Returns the oldest message after this position.
    pub fn next_message(&self, after: Position) -> Option<(&str, &StoredDocument)> {
        let newer = self.messages().filter(|(_, message)| message.changed_at > after);
        newer.min_by_key(|(_, message)| message.changed_at)
    }

    pub fn message_bytes(&self) -> usize {
        self.messages().map(|(_, message)| message.document.len()).sum()
    }

    pub fn messages(&self) -> impl Iterator<Item = (&str, &StoredDocument)> {
        self.iter().filter(|(name, _)| is_message(name))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub(crate) fn restore(&mut self, name: String, document: &Bytes, changed_at: Position) {
        self.0.get_or_insert_default().insert(name, StoredDocument { document: own(document), changed_at });
    }

    /// Adds the documents that are missing here.
    pub(crate) fn merge(&mut self, other: StoredDocuments) {
        for (name, document) in other.0.into_iter().flat_map(|stored| *stored) {
            self.0.get_or_insert_default().entry(name).or_insert(document);
        }
    }

    pub(crate) fn remove(&mut self, name: &str) {
        if let Some(stored) = &mut self.0 {
            stored.remove(name);
            if stored.is_empty() {
                self.0 = None;
            }
        }
    }
}

/// Returns whether a command changes the stored document. Refuses a change that was made from another document.
pub(crate) fn is_change(
    stored: Option<&StoredDocument>,
    set: &v1::SetDocument,
) -> Result<bool, CommandRefusal> {
    // A repeated command. The name of a message identifies its request, but a copy has another time.
    let is_copy = stored.is_some() && !set.document.is_empty() && is_message(&set.name);
    if is_copy || stored.map_or(&[][..], |stored| &stored.document) == set.document {
        return Ok(false);
    }
    if stored.map_or(0, |stored| stored.changed_at.0) != set.replaces {
        return Err(CommandRefusal::DocumentChanged);
    }
    Ok(true)
}

fn is_message(name: &str) -> bool {
    DocumentKind::of_stored(name) == Some(DocumentKind::Message)
}

#[cfg(test)]
mod tests {
    use presence::time::Timestamp;

    use super::*;

    fn set(documents: &mut StoredDocuments, at: u64, text: &'static str, replaces: u64) -> Result<bool, ()> {
        let (name, document) = ("pres-rules".to_owned(), Bytes::from_static(text.as_bytes()));
        let set = v1::SetDocument { name, document, replaces, ..v1::SetDocument::default() };
        documents.set(set, Moment { at: Position(at), now: Timestamp(0), date: Timestamp(0) }).map_err(|_| ())
    }

    #[test]
    fn a_change_made_from_an_older_document_is_refused() {
        let mut documents = StoredDocuments::default();

        assert_eq!(set(&mut documents, 1, "one", 0), Ok(true));
        assert_eq!(set(&mut documents, 2, "two", 1), Ok(true));
        assert_eq!(set(&mut documents, 3, "lost", 1), Err(()));

        assert_eq!(documents.get(DocumentKind::Rules).unwrap().document, "two");
    }

    #[test]
    fn a_repeated_change_changes_nothing() {
        let mut documents = StoredDocuments::default();
        let _ = set(&mut documents, 1, "one", 0);

        assert_eq!(set(&mut documents, 2, "one", 0), Ok(false));
        assert_eq!(documents.get(DocumentKind::Rules).unwrap().changed_at, Position(1));

        assert_eq!((set(&mut documents, 3, "", 1), set(&mut documents, 4, "", 1)), (Ok(true), Ok(false)));
        assert!(documents.is_empty());
    }
}
