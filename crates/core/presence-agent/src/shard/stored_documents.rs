//! The documents about a presentity that its owner or an operator maintains: rules and lists. They do not expire.

use std::collections::BTreeMap;

use bytes::Bytes;
use placement::PresentityKey;
use presence::position::Position;
use presence::repeat::RepeatKey;
use proto::v1;

use super::presentity::own;
use super::{CommandRefusal, Moment};
use crate::bound::Bound;

/// By their names.
#[expect(clippy::box_collection, reason = "most presentities have none, and a map takes 24 bytes")]
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StoredDocuments(Option<Box<BTreeMap<String, StoredDocument>>>);

#[derive(Clone, Debug, PartialEq)]
pub struct StoredDocument {
    pub document: Bytes,
    /// The position of its last change.
    pub changed_at: Position,
}

impl StoredDocuments {
    /// Rules that decide who may see the presentity; of a domain: for its users without a rule that matches.
    pub const RULES: &str = "pres-rules";
    /// The presentities of the list with this address, separated by spaces.
    pub const LIST: &str = "list";
    /// The lists that a user made for itself (RFC 4826 section 4): in each line the address of a list and its presentities.
    pub const OWN_LISTS: &str = "own-lists";
    /// A status that a user published for all time (RFC 4827).
    pub const PERMANENT_STATUS: &str = "pidf-manipulation";
    /// What happens to the calls of a user.
    pub const CALL_RULES: &str = "call-rules";
    /// When a user is in meetings, or where to read that.
    pub const CALENDAR: &str = "calendar";
    /// A connector that came through the API. Its presentity is [`Self::of_connector`].
    pub const CONNECTOR: &str = "connector";
    /// The main address of the user who has this one too.
    pub const ADDRESS_OF: &str = "address-of";
    /// The names of the messages for a user begin with this.
    const MESSAGES: &str = "message:";
    /// The most bytes of all messages of a group.
    pub const MESSAGE_BYTES: usize = 64 << 20;
    /// Says that the history before the position of this document was deleted. It stays, so that managers that are down
    /// delete it later. Its content is different each time.
    pub const HISTORY_DELETED: &str = "history-deleted";
    const CONNECTOR_KEY: &str = "connector:";
    /// The most documents of a presentity.
    const MOST: usize = 16;
    /// The most messages for a user.
    const MOST_MESSAGES: usize = 64;

    /// Returns the key of the connector with this name. No address has it, because it has no domain.
    pub fn of_connector(name: &str) -> PresentityKey {
        PresentityKey::restored(&format!("{}{name}", Self::CONNECTOR_KEY))
    }

    /// Returns the name of the connector with this key.
    pub fn connector(key: &PresentityKey) -> Option<&str> {
        key.as_str().strip_prefix(Self::CONNECTOR_KEY)
    }

    /// Sets or removes a document. Returns whether that changed anything.
    pub(super) fn set(&mut self, set: v1::SetDocument, moment: Moment) -> Result<bool, CommandRefusal> {
        let held = self.get(&set.name);
        // A repeated command. The name of a message identifies its request, but a copy has another time.
        let is_copy = held.is_some() && !set.document.is_empty() && Self::is_message(&set.name);
        if is_copy || held.map_or(&[][..], |held| &held.document) == set.document {
            return Ok(false);
        }
        if held.map_or(0, |held| held.changed_at.0) != set.replaces {
            return Err(CommandRefusal::DocumentChanged);
        }
        let (most, bound) = match Self::is_message(&set.name) {
            true => (Self::MOST_MESSAGES, Bound::Messages),
            false => (Self::MOST, Bound::StoredDocuments),
        };
        let is_alike = |name: &str| Self::is_message(name) == Self::is_message(&set.name);
        if held.is_none() && self.iter().filter(|(name, _)| is_alike(name)).count() >= most {
            return Err(CommandRefusal::TooMany(most, bound));
        }
        if set.document.is_empty() {
            self.remove(&set.name);
        } else {
            self.restore(set.name, &set.document, moment.at);
        }
        Ok(true)
    }

    pub fn get(&self, name: &str) -> Option<&StoredDocument> {
        self.0.as_ref()?.get(name)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &StoredDocument)> {
        self.0.iter().flat_map(|held| held.iter()).map(|(name, held)| (name.as_str(), held))
    }

    /// Returns the name of the message that this request brings.
    pub fn message(request: RepeatKey) -> String {
        [Self::MESSAGES, &sip::hex(&request.0)].concat()
    }

    /// Returns whether the document with this name is a message.
    pub fn is_message(name: &str) -> bool {
        name.starts_with(Self::MESSAGES)
    }

    /// Returns the oldest message after this position.
    pub fn next_message(&self, after: Position) -> Option<(&str, &StoredDocument)> {
        let newer = self.messages().filter(|(_, message)| message.changed_at > after);
        newer.min_by_key(|(_, message)| message.changed_at)
    }

    pub fn message_bytes(&self) -> usize {
        self.messages().map(|(_, message)| message.document.len()).sum()
    }

    fn messages(&self) -> impl Iterator<Item = (&str, &StoredDocument)> {
        self.iter().filter(|(name, _)| Self::is_message(name))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub(super) fn restore(&mut self, name: String, document: &Bytes, changed_at: Position) {
        self.0.get_or_insert_default().insert(name, StoredDocument { document: own(document), changed_at });
    }

    /// Adds the documents that are missing here.
    pub(super) fn merge(&mut self, other: StoredDocuments) {
        for (name, document) in other.0.into_iter().flat_map(|held| *held) {
            self.0.get_or_insert_default().entry(name).or_insert(document);
        }
    }

    fn remove(&mut self, name: &str) {
        if let Some(held) = &mut self.0 {
            held.remove(name);
            if held.is_empty() {
                self.0 = None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use presence::time::Timestamp;

    use super::*;

    fn set(documents: &mut StoredDocuments, at: u64, text: &'static str, replaces: u64) -> Result<bool, ()> {
        let (name, document) = ("pres-rules".to_owned(), Bytes::from_static(text.as_bytes()));
        let set = v1::SetDocument { name, document, replaces, ..v1::SetDocument::default() };
        documents.set(set, Moment { at: Position(at), now: Timestamp(0) }).map_err(|_| ())
    }

    #[test]
    fn a_change_made_from_an_older_document_is_refused() {
        let mut documents = StoredDocuments::default();

        assert_eq!(set(&mut documents, 1, "one", 0), Ok(true));
        assert_eq!(set(&mut documents, 2, "two", 1), Ok(true));
        assert_eq!(set(&mut documents, 3, "lost", 1), Err(()));

        assert_eq!(documents.get("pres-rules").unwrap().document, "two");
    }

    #[test]
    fn a_repeated_change_changes_nothing() {
        let mut documents = StoredDocuments::default();
        let _ = set(&mut documents, 1, "one", 0);

        assert_eq!(set(&mut documents, 2, "one", 0), Ok(false));
        assert_eq!(documents.get("pres-rules").unwrap().changed_at, Position(1));

        assert_eq!((set(&mut documents, 3, "", 1), set(&mut documents, 4, "", 1)), (Ok(true), Ok(false)));
        assert!(documents.is_empty());
    }
}
