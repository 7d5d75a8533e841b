//! The move of documents from their groups to the catalogue. Every release keeps it, because a backup of level 3 may be restored at any time.
//!
//! 1. The Boot that raises a group to level 4 freezes its documents.
//! 2. The catalogue stores copies, with the positions of the originals. The copies do not count yet.
//! 3. `MarkMoved` makes the catalogue count for the slots of the group.
//! 4. Some minutes after all slots are marked, each group removes its frozen documents.
//!
//! Frozen documents are equal at all replicas, and a copy is void after the mark. So any manager may repeat any step, and no step has a term.

use std::collections::BTreeSet;

use catalogue::{Catalogue, CatalogueNews};
use document_kinds::{DocumentKind, StoredDocument};
use mutants::{Mutant, broken};
use placement::{PresentityKey, Slot};
use presence::position::Position;
use proto::v1;

use super::catalogue::Narrowed;
use super::{Applied, Effect, Shard};
use crate::level::Capability;
use crate::records::{CommandRefusal, Moment};

/// All that some slots have for the catalogue. The documents share their bytes with the shard.
#[derive(Clone, Debug)]
pub struct FrozenDocuments {
    pub slots: BTreeSet<Slot>,
    /// A position of the group's log after the freeze.
    pub position: Position,
    pub documents: Vec<(PresentityKey, DocumentKind, StoredDocument)>,
}

impl Shard {
    /// Returns a document from the place that counts: the catalogue after the mark, otherwise this group.
    pub fn current_document<'a>(
        &'a self,
        catalogue: &'a Catalogue,
        key: &PresentityKey,
        kind: DocumentKind,
    ) -> Option<&'a StoredDocument> {
        let documents = catalogue.documents();
        if documents.has_moved(key, kind) || broken(Mutant::AbsenceIsNoRules) && self.is_frozen(key, kind) {
            return documents.get(key, kind);
        }
        self.document(key, kind)
    }

    /// Returns whether this group refuses changes of a document, because the document belongs in the catalogue.
    pub fn is_frozen(&self, key: &PresentityKey, kind: DocumentKind) -> bool {
        self.level.has(Capability::Catalogue) && kind.is_catalogued(key) && !broken(Mutant::NoFreeze)
    }

    pub fn has_frozen(&self) -> bool {
        self.level.has(Capability::Catalogue) && !self.indexes.catalogued.is_empty()
    }

    /// Returns the documents of these slots of this group; `None` while the documents can still change.
    pub fn frozen_documents(&self, slots: impl Iterator<Item = Slot>) -> Option<FrozenDocuments> {
        if !self.level.has(Capability::Catalogue) {
            return None;
        }
        let slots: BTreeSet<_> = slots.filter(|slot| !self.has_moved(*slot)).collect();
        let originals = self.catalogued().filter(|(key, ..)| slots.contains(&Slot::of(key)));
        let documents = originals.map(|(key, kind, stored)| (key.clone(), kind, stored.clone())).collect();
        Some(FrozenDocuments { slots, position: self.position, documents })
    }

    /// Returns the documents in this group that belong in the catalogue, with the copies of other groups' domains.
    pub fn catalogued(&self) -> impl Iterator<Item = (&PresentityKey, DocumentKind, &StoredDocument)> {
        self.indexes.catalogued.iter().flat_map(|key| self.catalogued_of(key))
    }

    fn catalogued_of<'a>(
        &'a self,
        key: &'a PresentityKey,
    ) -> impl Iterator<Item = (&'a PresentityKey, DocumentKind, &'a StoredDocument)> {
        let documents = self.presentity(key).into_iter().flat_map(|state| state.documents.iter());
        let known =
            documents.filter_map(move |(name, stored)| Some((key, DocumentKind::of_stored(name)?, stored)));
        known.filter(|(key, kind, _)| kind.is_catalogued(key))
    }

    pub(super) fn index_catalogued(&mut self, key: &PresentityKey) {
        if self.catalogued_of(key).next().is_some() {
            self.indexes.catalogued.insert(key.clone());
        } else {
            self.indexes.catalogued.remove(key);
        }
    }

    /// Marks all slots of a new cluster with one group, which has nothing to move.
    pub(super) fn skip_empty_move(&mut self, boot: &v1::Boot) {
        if boot.is_only_group && self.is_new() && self.moved.is_empty() && !self.has_frozen() {
            self.catalogue.documents_mut().mark_moved(Slot::all(), Position::default());
        }
    }

    pub(super) fn copy_to_catalogue(&mut self, mut set: v1::SetDocument, moment: Moment) -> Applied {
        if !self.uploads.complete(&mut set, moment.now) {
            return Applied::refused(CommandRefusal::Late);
        }
        let key = PresentityKey::restored(&set.presentity);
        let Some(kind) = DocumentKind::of_stored(&set.name).filter(|kind| kind.is_catalogued(&key)) else {
            return Applied::refused(CommandRefusal::Malformed(
                "a copy that does not belong in the catalogue",
            ));
        };
        // A late copy would undo the changes since the mark.
        if !self.catalogue.documents().has_moved(&key, kind) {
            self.catalogue.documents_mut().set(key, kind, &set.document, Position(set.position));
        }
        Applied::done()
    }

    pub(super) fn mark_moved(&mut self, mark: &v1::MarkMoved, moment: Moment) -> Applied {
        if slots_of(mark).all(|slot| self.catalogue.documents().moved_slots().contains(&slot)) {
            return Applied::done();
        }
        self.catalogue.documents_mut().mark_moved(slots_of(mark), Position(mark.position));
        self.catalogue.raise_version();
        // A group may have frozen an outdated copy of the rules.
        let narrowed = if self.catalogue.documents().has_rules() { Narrowed::Rules } else { Narrowed::Other };
        self.note_narrowed(narrowed, moment);
        Applied::done().with(Some(Effect::CatalogueChanged(CatalogueNews::default())))
    }

    /// Removes the names of erased people from the frozen documents. The documents stay, because a backup may combine this group with
    /// the catalogue from before the move.
    pub(super) fn erase_in_frozen(&mut self, erase: &v1::Erase) {
        if !self.has_frozen() {
            return;
        }
        let names: BTreeSet<&str> = erase.addresses.iter().chain(&erase.others).map(String::as_str).collect();
        let mut changed = Vec::new();
        for (key, kind, stored) in self.catalogued() {
            let rest = kind.without(&stored.document, key.domain(), |user| names.contains(user.as_str()));
            if let Some(rest) = rest {
                changed.push((key.clone(), kind, rest, stored.changed_at));
            }
        }
        for (key, kind, rest, changed_at) in changed {
            let documents = &mut self.slots.get_mut(Slot::of(&key)).presentity_mut(&key).documents;
            if rest.is_empty() {
                documents.remove(kind.name());
            } else {
                documents.restore(kind.name().to_owned(), &rest, changed_at);
            }
            self.update_indexes(&key);
            self.index_documents(&key);
        }
    }

    pub(super) fn remove_frozen(&mut self) {
        let frozen: Vec<_> = self.catalogued().map(|(key, kind, _)| (key.clone(), kind)).collect();
        for (key, kind) in frozen {
            self.slots.get_mut(Slot::of(&key)).presentity_mut(&key).documents.remove(kind.name());
            self.update_indexes(&key);
            self.index_documents(&key);
        }
    }
}

pub(super) fn slots_of(mark: &v1::MarkMoved) -> impl Iterator<Item = Slot> {
    mark.slots.iter().filter_map(|number| Slot::new(u16::try_from(*number).ok()?))
}
