//! Divides the state of a group between the group and a new one, at a position of its log.
//!
//! The slots move whole, with their entity-tags, idempotency keys and owners. Both groups keep the documents that every group stores. The parent
//! refuses later commands for the moved slots, so each change takes effect in one log only.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use document_kinds::DocumentKind;
use placement::{GroupId, PresentityKey, Slot, Split};
use presence::position::Position;
use proto::v1;
use proto::v1::command::Kind;

use super::slots::{SlotState, Slots};
use super::{Shard, ShardSnapshot};
use crate::records::SubscriptionId;

impl Shard {
    /// Removes the slots of a split after log entry `index`, and returns the first state of the new group. The subscriptions get a new epoch
    /// there, because no log has the CSeqs that their owners have used.
    ///
    /// No record is copied unless a snapshot shares it. A million subscriptions still take some tenths of a second.
    pub fn split(&mut self, split: &Split, index: u64) -> Shard {
        let mut header = self.header();
        let mut child = self.move_out(split.moves());
        let moved = BTreeSet::from_iter(&split.slots);
        for node in &mut header.nodes {
            node.pending.retain(|id| moved.contains(&SubscriptionId(*id).slot()));
        }
        header.births.push(v1::Birth { parent: split.parent.0, index });
        (header.checksums, header.uploads, header.moved) = Default::default();
        child.restore_header(header);
        child.position = Position::last_of(index);
        debug_assert!(!mutants::SIMULATED || child.has_exact_indexes(), "a restart changes no index");
        child
    }

    /// Removes the state of slots that other groups have now, unless a split has removed it already.
    pub fn forget_slots(&mut self, moves: impl IntoIterator<Item = (Slot, GroupId)>) {
        self.move_out(moves);
    }

    /// Returns how many slots splits have moved from this group.
    pub fn moved_count(&self) -> u32 {
        self.moved.len() as u32
    }

    /// Returns whether a split has moved this slot from this group.
    pub fn has_moved(&self, slot: Slot) -> bool {
        self.moved.contains_key(&slot)
    }

    /// Returns the slots that splits have moved, each with the group that got it.
    pub fn moved(&self) -> impl Iterator<Item = (Slot, GroupId)> {
        self.moved.iter().map(|(slot, child)| (*slot, *child))
    }

    /// Returns the entry above which the log of this group begins; 0 unless a split has made the group.
    pub fn born_at(&self) -> u64 {
        self.births.last().map_or(0, |birth| birth.index)
    }

    /// Returns the group from which splits have led to this one; `None` if this group is as old as the cluster.
    pub fn first_ancestor(&self) -> Option<GroupId> {
        self.births.first().map(|birth| GroupId(birth.parent))
    }

    /// Returns whether a command would write to a moved slot. A command about a subscription finds none there, so it needs no check.
    pub(super) fn is_for_moved_slot(&self, command: &Kind) -> bool {
        let is_copy = |set: &v1::SetDocument| {
            DocumentKind::of_stored(&set.name)
                .is_some_and(|kind| kind.is_copied(&PresentityKey::restored(&set.presentity)))
        };
        let key = match command {
            _ if self.moved.is_empty() => return false,
            Kind::Publish(publish) => &publish.presentity,
            Kind::SetSource(source) => &source.presentity,
            Kind::Register(register) => &register.aor,
            Kind::AmendBinding(amend) => &amend.aor,
            Kind::SetDocument(set) if set.place() == v1::DocumentPlace::Group && !is_copy(set) => {
                &set.presentity
            }
            Kind::MovePresentity(moves) => &moves.to,
            _ => return false,
        };
        self.has_moved(Slot::of_text(key))
    }

    pub(super) fn moved_records(&self) -> Vec<v1::MovedSlots> {
        let mut by_child = BTreeMap::<_, Vec<_>>::new();
        self.moved()
            .for_each(|(slot, child)| by_child.entry(child.0).or_default().push(slot.number().into()));
        by_child.into_iter().map(|(child, slots)| v1::MovedSlots { child, slots }).collect()
    }

    pub(super) fn restore_moved(&mut self, records: Vec<v1::MovedSlots>) {
        for v1::MovedSlots { child, slots } in records {
            let slots = slots.into_iter().filter_map(|slot| Slot::new(slot.try_into().ok()?));
            self.moved.extend(slots.map(|slot| (slot, GroupId(child))));
        }
    }

    /// Returns a shard with the removed slots in a new epoch, and in the other slots the copied documents.
    fn move_out(&mut self, moves: impl IntoIterator<Item = (Slot, GroupId)>) -> Shard {
        let moves: BTreeMap<_, _> = moves.into_iter().filter(|(slot, _)| !self.has_moved(*slot)).collect();
        if moves.is_empty() {
            return Shard::default();
        }
        let copies = self.copied_documents();
        let mut removed = Slots::default();
        for slot in moves.keys() {
            self.slots.swap(&mut removed, *slot);
        }
        let indexes = self.indexes.split_off(&mut removed, raise_epochs);
        let mut child = Shard { slots: removed, indexes, ..Shard::default() };
        let domains = self.indexes.domains.names().map(PresentityKey::of_domain);
        for key in domains.chain(self.indexes.catalogued.iter().cloned()) {
            child.index_documents(&key);
        }
        self.indexes.catalogued.retain(|key| !moves.contains_key(&Slot::of(key)));
        for (key, name, stored) in copies {
            let slot = Slot::of(&key);
            let lacking = if moves.contains_key(&slot) { &mut self.slots } else { &mut child.slots };
            lacking.get_mut(slot).presentity_mut(&key).documents.restore(
                name,
                &stored.document,
                stored.changed_at,
            );
            self.index_documents(&key);
            child.index_documents(&key);
        }
        self.nodes.values_mut().for_each(|node| node.pending.retain(|id| !moves.contains_key(&id.slot())));
        self.moved.extend(moves);
        child
    }

    fn has_exact_indexes(&self) -> bool {
        Shard::restore(self.snapshot().chunks(), 0).is_ok_and(|restored| restored.indexes == self.indexes)
    }

    fn copied_documents(&self) -> Vec<(PresentityKey, String, crate::records::StoredDocument)> {
        let domains = self.indexes.domains.names().map(PresentityKey::of_domain);
        let mut copies = Vec::new();
        for key in domains.chain(self.all_aliases().cloned()) {
            let documents = self.presentity(&key).into_iter().flat_map(|state| state.documents.iter());
            let copied = documents
                .filter(|(name, _)| DocumentKind::of_stored(name).is_some_and(|kind| kind.is_copied(&key)));
            copies.extend(copied.map(|(name, stored)| (key.clone(), name.to_owned(), stored.clone())));
        }
        copies
    }
}

fn raise_epochs(slot: &mut SlotState) {
    for subscription in slot.subscriptions.values_mut() {
        Arc::make_mut(subscription).epoch += 1;
    }
}

impl ShardSnapshot {
    /// Returns a function that gives the group whose log has a position of this state: `own`, or one from which it was split.
    pub fn origins(&self, own: GroupId) -> impl Fn(Position) -> GroupId + use<> {
        let births = self.header.births.clone();
        move |at| {
            births.iter().find(|birth| at.entry() <= birth.index).map_or(own, |birth| GroupId(birth.parent))
        }
    }
}
