//! Changes of the catalogue's documents, and the version of the catalogue that each group records.
//!
//! The catalogue has a log of its own, so a manager can be up to date in a group and yet have old rules. The recorded version puts each
//! change that narrows rights into the order of the group's log: the lease then covers the change as it covers a user's own rules.

use std::collections::BTreeSet;

use catalogue::{Catalogue, CatalogueNews, RightsVersion};
use document_kinds::DocumentKind;
use mutants::{Mutant, broken};
use placement::{NodeId, PresentityKey, Slot};
use presence::entity_tag::EntityTag;
use presence::position::Position;
use presence::repeat::RequestId;
use proto::v1;
use proto::v1::catalogue_part::Kind;

use super::catalogue_move::slots_of;
use super::people::audited;
use super::{Applied, BadSnapshot, Effect, Shard};
use crate::records::{CommandRefusal, Moment, Outcome, is_change};

#[derive(Clone, Debug, Default)]
pub(super) struct RecordedCatalogue {
    rights: RightsVersion,
    /// The managers that lack this version, and may own no subscription.
    lagging: BTreeSet<NodeId>,
}

/// What a change of the catalogue may have narrowed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Narrowed {
    /// Any watcher in a domain may need a NOTIFY.
    Rules,
    Other,
}

impl Shard {
    /// Returns the version of the catalogue that this group has recorded.
    pub fn recorded_rights(&self) -> RightsVersion {
        self.recorded.rights
    }

    /// Returns whether a catalogue is too old to serve this group.
    pub fn is_ahead_of(&self, catalogue: &Catalogue) -> bool {
        self.recorded.rights.version > catalogue.version() && !broken(Mutant::OldCatalogueSends)
    }

    /// Returns whether a manager has given up its subscriptions because its catalogue is too old.
    pub fn is_lagging(&self, node: NodeId) -> bool {
        self.recorded.lagging.contains(&node)
    }

    pub(super) fn set_in_catalogue(&mut self, mut set: v1::SetDocument, moment: Moment) -> Applied {
        let is_whole = self.uploads.complete(&mut set, moment.now);
        let key = PresentityKey::restored(&set.presentity);
        let documents = self.catalogue.documents();
        let Some(kind) = DocumentKind::of_stored(&set.name).filter(|kind| documents.has_moved(&key, *kind))
        else {
            return Applied::refused(CommandRefusal::Frozen);
        };
        let stored = documents.get(&key, kind);
        let position = documents.position_of(moment.at);
        // A repeat must not get the position of another client's document, which it could then replace unread.
        let same = stored.filter(|stored| stored.document == set.document);
        let done = Applied::outcome(Outcome::InCatalogue(same.map_or(position, |stored| stored.changed_at)));

        let slot = Slot::of(&catalogue::catalogue_key());
        let request = RequestId::asked(&set.repeat_key, moment.now);
        if self.find_tombstone(slot, &request).is_some() {
            return done;
        }
        if !is_whole || moment.is_after(set.deadline) {
            return Applied::refused(CommandRefusal::Late);
        }
        let is_new = match is_change(stored, &set) {
            Ok(is_new) => is_new,
            Err(refusal) => return Applied::refused(refusal),
        };
        self.add_tombstone(slot, request, EntityTag::default(), moment);
        if !is_new {
            return done;
        }

        self.catalogue.documents_mut().set(key, kind, &set.document, position);
        self.catalogue.raise_version();
        let narrowed = match kind {
            DocumentKind::Rules | DocumentKind::ResourceLists => Narrowed::Rules,
            _ => Narrowed::Other,
        };
        self.note_narrowed(narrowed, moment);
        done.with(Some(Effect::CatalogueChanged(CatalogueNews::default()))).with(audited(&set.audit, moment))
    }

    /// Makes the present version of the catalogue one that all groups must record. The catalogue's own group needs no command for that.
    pub(super) fn note_narrowed(&mut self, narrowed: Narrowed, moment: Moment) {
        let mut rights = RightsVersion { version: self.catalogue.version(), ..self.catalogue.rights() };
        if narrowed == Narrowed::Rules {
            rights.rules_version = rights.version;
        }
        self.catalogue.set_rights(rights);
        self.record_rights(rights, moment);
    }

    pub(super) fn record_catalogue(&mut self, record: v1::RecordCatalogue, moment: Moment) -> Applied {
        let v1::RecordCatalogue { version, rules_version, removes_frozen } = record;
        if removes_frozen {
            self.remove_frozen();
        }
        Applied::done().with(self.record_rights(RightsVersion { version, rules_version }, moment))
    }

    fn record_rights(&mut self, rights: RightsVersion, moment: Moment) -> Option<Effect> {
        if rights <= self.recorded.rights {
            return None;
        }
        let has_new_rules = rights.rules_version > self.recorded.rights.rules_version;
        if has_new_rules {
            // The next owner of a subscription finds by this position that a NOTIFY may be missing.
            self.indexes.domains.in_catalogue = moment.at;
        }
        self.recorded.rights = rights;
        Some(Effect::CatalogueRecorded { has_new_rules })
    }

    pub(super) fn report_lag(&mut self, report: v1::ReportLag) -> Applied {
        if report.lags {
            self.recorded.lagging.insert(NodeId(report.node));
        } else {
            self.recorded.lagging.remove(&NodeId(report.node));
        }
        Applied::done()
    }

    /// Returns `None` below level 4, so that replicas of two releases hash the same bytes.
    pub(super) fn catalogue_header(&self) -> Option<v1::CatalogueHeader> {
        let header = v1::CatalogueHeader {
            version: self.recorded.rights.version,
            rules_version: self.recorded.rights.rules_version,
            rules_position: self.indexes.domains.in_catalogue.0,
            lagging: self.recorded.lagging.iter().map(|node| node.0).collect(),
        };
        (header != v1::CatalogueHeader::default()).then_some(header)
    }

    pub(super) fn restore_catalogue_header(&mut self, header: v1::CatalogueHeader) {
        let v1::CatalogueHeader { version, rules_version, rules_position, lagging } = header;
        self.recorded.rights = RightsVersion { version, rules_version };
        self.recorded.lagging = lagging.into_iter().map(NodeId).collect();
        self.indexes.domains.in_catalogue = Position(rules_position);
    }

    pub(super) fn restore_catalogue_part(&mut self, part: v1::CataloguePart) -> Result<(), BadSnapshot> {
        match part.kind.ok_or(BadSnapshot::UnknownKind)? {
            Kind::Moved(mark) => {
                self.catalogue.documents_mut().mark_moved(slots_of(&mark), Position(mark.position))
            }
            Kind::Rights(v1::RecordCatalogue { version, rules_version, .. }) => {
                self.catalogue.set_rights(RightsVersion { version, rules_version });
            }
            Kind::Document(v1::CataloguedDocument { key, name, document, position }) => {
                let kind = DocumentKind::of_stored(&name).ok_or(BadSnapshot::UnknownKind)?;
                let key = PresentityKey::restored(&key);
                self.catalogue.documents_mut().set(key, kind, &document, Position(position));
            }
        }
        Ok(())
    }
}

/// Returns the parts for a snapshot; none below level 4.
pub(super) fn parts(catalogue: &Catalogue) -> impl Iterator<Item = v1::CataloguePart> + use<> {
    let mut parts = Vec::new();
    let RightsVersion { version, rules_version } = catalogue.rights();
    if version > 0 {
        parts.push(Kind::Rights(v1::RecordCatalogue { version, rules_version, removes_frozen: false }));
    }
    let documents = catalogue.documents();
    if !documents.moved_slots().is_empty() {
        let slots = documents.moved_slots().iter().map(|slot| slot.number().into()).collect();
        parts.push(Kind::Moved(v1::MarkMoved { slots, position: documents.former_position().0 }));
    }
    for (key, kind, stored) in documents.iter() {
        parts.push(Kind::Document(v1::CataloguedDocument {
            key: key.to_string(),
            name: kind.name().to_owned(),
            document: stored.document.clone(),
            position: stored.changed_at.0,
        }));
    }
    parts.into_iter().map(|kind| v1::CataloguePart { kind: Some(kind) })
}
