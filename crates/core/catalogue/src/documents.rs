//! The documents that all groups read: those of domains, the connectors and the PBXs.
//!
//! Below level 4 each is in the group of its key. The catalogue counts for a key only after the slot of the key is marked as moved.
//! The marks name slots and not groups, so a split changes no mark.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use document_kinds::{DocumentKind, StoredDocument};
use placement::{PresentityKey, Slot};
use presence::position::Position;

use crate::name_map::{SharedMap, changed_keys};

#[derive(Clone, Debug, Default)]
pub struct CatalogueDocuments {
    stored: SharedMap<(DocumentKind, PresentityKey), StoredDocument>,
    /// The number of domains with rules.
    rules: usize,
    moved: Arc<BTreeSet<Slot>>,
    /// No document had a higher position in its former group.
    former_position: Position,
}

impl CatalogueDocuments {
    /// Returns whether the catalogue counts for this document. If not, its absence here says nothing.
    pub fn has_moved(&self, key: &PresentityKey, kind: DocumentKind) -> bool {
        kind.is_catalogued(key) && (self.unmoved_slots() == 0 || self.moved.contains(&Slot::of(key)))
    }

    pub fn moved_slots(&self) -> &BTreeSet<Slot> {
        &self.moved
    }

    pub fn unmoved_slots(&self) -> usize {
        usize::from(Slot::COUNT) - self.moved.len()
    }

    pub fn has_rules(&self) -> bool {
        self.rules > 0
    }

    /// Returns a document, or a copy that does not count yet.
    pub fn get(&self, key: &PresentityKey, kind: DocumentKind) -> Option<&StoredDocument> {
        self.stored.get(&(kind, key.clone()))
    }

    /// Returns all documents and copies.
    pub fn iter(&self) -> impl Iterator<Item = (&PresentityKey, DocumentKind, &StoredDocument)> {
        self.stored.into_iter().map(|((kind, key), stored)| (key, *kind, stored))
    }

    /// Returns the documents of one kind that count.
    pub fn of_kind(&self, kind: DocumentKind) -> impl Iterator<Item = (&PresentityKey, &StoredDocument)> {
        let from = self.stored.range((kind, PresentityKey::restored(""))..);
        let of_kind = from.take_while(move |((stored, _), _)| *stored == kind);
        of_kind.map(|((_, key), stored)| (key, stored)).filter(move |(key, _)| self.has_moved(key, kind))
    }

    /// Returns the keys whose documents of one kind may count otherwise than in `before`. A key may come twice.
    pub fn changed_since<'a>(
        &'a self,
        before: &'a CatalogueDocuments,
        kind: DocumentKind,
    ) -> Vec<&'a PresentityKey> {
        // With a new mark a copy begins to count, although it has not changed.
        if self.moved != before.moved {
            return self.of_kind(kind).chain(before.of_kind(kind)).map(|(key, _)| key).collect();
        }
        let changed = changed_keys(&self.stored, &before.stored, StoredDocument::eq);
        changed.into_iter().filter(|(changed, _)| *changed == kind).map(|(_, key)| key).collect()
    }

    pub fn former_position(&self) -> Position {
        self.former_position
    }

    /// Returns the position of a change at this place of the catalogue's log. Clients hold positions of other logs as ETags, and
    /// such an ETag must not match a later document.
    pub fn position_of(&self, at: Position) -> Position {
        Position(self.former_position.0.saturating_add(at.0))
    }

    /// Stores a document. An empty document removes the stored document.
    pub fn set(&mut self, key: PresentityKey, kind: DocumentKind, document: &[u8], changed_at: Position) {
        let name = (kind, key);
        let rules = usize::from(kind == DocumentKind::Rules);
        if self.stored.remove_cow(&name).is_some() {
            self.rules -= rules;
        }
        if !document.is_empty() {
            self.stored
                .insert_cow(name, StoredDocument { document: Bytes::copy_from_slice(document), changed_at });
            self.rules += rules;
        }
    }

    pub fn mark_moved(&mut self, slots: impl IntoIterator<Item = Slot>, position: Position) {
        Arc::make_mut(&mut self.moved).extend(slots);
        self.former_position = self.former_position.max(position);
    }
}
