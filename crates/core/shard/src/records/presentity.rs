//! A presentity: its publications, API sources, bindings, history and watchers.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;

use bytes::Bytes;
use document_kinds::DocumentKind;
use presence::entity_tag::EntityTag;
use presence::package;
use presence::position::Position;
use presence::publication::{
    Publication, PublicationChange, Publications, Publish, PublishingClient, Request,
};
use presence::registration::{
    Binding, BindingReport, Bindings, ContactRequest, Register, RegisterRequest, Registered,
};
use presence::repeat::RequestId;
use presence::time::{Lifetime, Timestamp};
use proto::v1;
use sip::control::{BindingFinding, PbxVouch};

use super::history::{History, HistoryEntry, SourceEvent, SourceEventKind, phone};
use super::positions::Positions;
use super::{CommandRefusal, Moment, Outcome, StoredDocuments, SubscriptionId};
use crate::bound::Bound;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Presentity {
    /// The position of the last change visible to watchers of the packages that [`package::Package::is_of_status`] names.
    pub position: Position,
    /// That of each other event package.
    pub positions: Positions,
    pub publications: Publications,
    /// Boxed, because the map keeps room for eleven values from the first call of a user on.
    pub sources: BTreeMap<String, Box<Source>>,
    pub bindings: Bindings,
    /// Until then the user counts as registering at the upstream through a dispatcher, also without a binding. From level 4 on.
    pub registers_here_until: Option<Timestamp>,
    pub history: History,
    pub documents: StoredDocuments,
    /// Derived from the subscriptions of the slot.
    pub watchers: BTreeSet<SubscriptionId>,
    /// The deadline of this presentity in the index, as a timestamp. Not an `Option<Timestamp>`, which is twice as large.
    indexed: Option<NonZeroU64>,
    /// The counts of this presentity in the totals.
    counted: RecordCounts,
}

/// A document set by a program. Its name identifies it, so it has no entity-tag.
#[derive(Clone, Debug, PartialEq)]
pub struct Source {
    /// The event package of the document; empty for `presence`.
    pub event: String,
    pub document: Bytes,
    pub expires_at: Timestamp,
    /// The end in calendar time, which counts after a long stop of all managers.
    pub ends: Timestamp,
    pub documented_at: Position,
    /// The last request that changed it.
    pub changed_by: RequestId,
}

/// The live records of presentities.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct RecordCounts {
    pub publications: u32,
    pub sources: u32,
    pub bindings: u32,
    pub message_bytes: u32,
}

/// The index entries of a presentity before and after a change.
pub(crate) struct IndexChange {
    pub deadline: (Option<Timestamp>, Option<Timestamp>),
    pub counts: (RecordCounts, RecordCounts),
    /// The presentity has no state and no watchers.
    pub is_empty: bool,
}

/// The result of a command for a presentity.
#[derive(Debug, Default)]
pub(crate) struct Changed {
    /// Whether watchers see a difference.
    pub visibly: bool,
    /// Requests without a record from now on. They get tombstones.
    pub forgotten: Vec<RequestId>,
    /// The limit that was reached, if the record that was refreshed longest ago was removed.
    pub full: Option<Bound>,
    /// The new entry of the history.
    pub recorded: Option<HistoryEntry>,
}

/// The result of an expiry for a presentity.
#[derive(Debug)]
pub(crate) struct Expired {
    /// Whether watchers see a difference.
    pub visibly: bool,
    /// Requests without a record from now on, with the entity-tag of their response.
    pub forgotten: Vec<(RequestId, EntityTag)>,
    /// The new entries of the history.
    pub recorded: Vec<HistoryEntry>,
}

impl Presentity {
    /// After this time without a registration, the phones of a user may have gone back to the upstream.
    const REGISTERS_HERE_FOR: Lifetime = Lifetime(30 * 24 * 3_600);
    /// Limits clients that publish anew instead of refreshing. From level 2 on the publication that was refreshed longest
    /// ago is removed at this limit.
    pub const MAX_PUBLICATIONS: usize = 32;
    pub const MAX_SOURCES: usize = 32;
    pub const MAX_WATCHERS: usize = 100_000;
    /// The most entries of the history. Above: the oldest are removed.
    pub const MAX_CHANGES: usize = 32;

    /// A repeat gets the response of the first copy. `expires_from`: see [`super::Shard::expires_from`].
    pub(crate) fn publish(
        &mut self,
        publish: v1::Publish,
        fresh: EntityTag,
        expires_from: Timestamp,
        moment: Moment,
    ) -> Result<(Outcome, Changed), CommandRefusal> {
        let keep = publish.keep;
        let change = SourceEvent::of_publish(&publish);
        let request = publish_request(publish, expires_from, moment);
        let event = request.event.clone();
        if let Some((tag, known)) = self.publications.find_repeat(&request.id) {
            let known = Outcome::Published { tag: tag.clone(), lifetime: known.lifetime };
            return Ok((known, Changed::default()));
        }
        let published = Outcome::Published { tag: fresh.clone(), lifetime: request.lifetime };
        let is_initial = matches!(request.request, Request::Initial { .. });
        if let Some(client) = request.client.filter(|_| is_initial)
            && self.publications.is_overtaken(client, &request.event, moment.now)
        {
            return Err(CommandRefusal::OutOfOrder);
        }
        // Before level 2 a publication above the limit is refused. A new publication of the same client replaces
        // the old one.
        let is_level_2 = request.client.is_some();
        if is_initial && !is_level_2 && self.publications.len() >= Self::MAX_PUBLICATIONS {
            return Err(CommandRefusal::TooMany(Self::MAX_PUBLICATIONS, Bound::Publications));
        }
        let id = request.id;
        let mut accepted = self.publications.apply(request, fresh, moment.at, moment.now)?;
        debug_assert!(
            self.publications.find_repeat(&id).is_some()
                || accepted.forgotten.iter().any(|gone| gone.key == id.key),
            "a repeat finds the publication or a tombstone"
        );
        let full = (self.publications.len() > Self::MAX_PUBLICATIONS).then_some(Bound::Publications);
        while self.publications.len() > Self::MAX_PUBLICATIONS {
            accepted.forgotten.extend(self.publications.drop_stalest());
        }
        if full.is_some() {
            // The removed publication may belong to any package.
            self.position = moment.at;
            self.positions.set_all(moment.at);
        }
        let visibly =
            self.changed(&event, accepted.change == PublicationChange::Document, moment) || full.is_some();
        let recorded = if is_recorded(&event) {
            self.history.note(keep, change.filter(|_| visibly), moment)
        } else {
            None
        };
        Ok((published, Changed { visibly, forgotten: accepted.forgotten, full, recorded }))
    }

    pub(crate) fn set_source(
        &mut self,
        source: v1::SetSource,
        moment: Moment,
    ) -> Result<Changed, CommandRefusal> {
        let changed_by = RequestId::asked(&source.repeat_key, moment.now);
        let previous = self.sources.get(&source.source).map(|known| known.changed_by);
        if previous.is_some_and(|previous| previous.is_repeated_by(&changed_by)) {
            return Ok(Changed::default());
        }
        // A late copy of the replaced change must not undo this one.
        let forgotten: Vec<_> = previous.into_iter().collect();
        let keep = source.keep;
        let change = SourceEvent::of_source(&source);
        if source.document.is_empty() {
            let removed = self.sources.remove(&source.source);
            // A program that removes its source does not name the package.
            let event = removed.as_ref().map_or(source.event, |known| known.event.clone());
            let removed = removed.is_some();
            let recorded = if is_recorded(&event) {
                self.history.note(keep, removed.then_some(change), moment)
            } else {
                None
            };
            let forgotten = forgotten.into_iter().chain([changed_by]).collect();
            let visibly = self.changed(&event, removed, moment);
            return Ok(Changed { visibly, forgotten, full: None, recorded });
        }
        let of_package = self.sources.values().filter(|known| known.event == source.event).count();
        if of_package >= Self::MAX_SOURCES && !self.sources.contains_key(&source.source) {
            return Err(CommandRefusal::TooMany(Self::MAX_SOURCES, Bound::Sources));
        }
        let end =
            |begin| if source.expires == 0 { Timestamp::NEVER } else { begin + Lifetime(source.expires) };
        let expires_at = end(moment.now);
        let ends = end(moment.date);
        let document = own(&source.document);
        let recorded =
            if is_recorded(&source.event) { self.history.note(keep, Some(change), moment) } else { None };
        let visibly = self.changed(&source.event, true, moment);
        let amended = self.sources.get(&source.source).filter(|_| source.amends);
        let documented_at = amended.map_or(moment.at, |amended| amended.documented_at);
        let new = Source { event: source.event, document, expires_at, ends, documented_at, changed_by };
        // Its document may have been one of another package.
        if let Some(replaced) = self.sources.insert(source.source, Box::new(new)) {
            self.changed(&replaced.event, true, moment);
        }
        Ok(Changed { visibly, forgotten, full: None, recorded })
    }

    /// Removes the publications from an address. The next refresh of their publisher is answered 412.
    pub(crate) fn remove_publications(
        &mut self,
        address: &str,
        removal: &v1::SetSource,
        moment: Moment,
    ) -> Changed {
        let mut changed = Changed::default();
        changed.forgotten.push(RequestId::asked(&removal.repeat_key, moment.now));
        let removed = self.publications.remove_of(address);
        for publication in &removed {
            changed.visibly = self.changed(&publication.event, true, moment);
            changed.forgotten.extend([publication.made_by.superseded(), publication.changed_by.superseded()]);
        }
        if removed.iter().any(|publication| is_recorded(&publication.event)) {
            changed.recorded = self.history.note(removal.keep, Some(SourceEvent::of_source(removal)), moment);
        }
        changed
    }

    /// Also returns whether the presentity has other contacts than before.
    pub(crate) fn register(
        &mut self,
        register: v1::Register,
        moment: Moment,
    ) -> Result<(Changed, bool), CommandRefusal> {
        let is_reported =
            register.bindings.iter().any(|binding| binding.report.is_some() && binding.expires > 0);
        let register = register_request(register, moment);
        if self.bindings.knows(&register.id) {
            return Ok((Changed::default(), false));
        }
        let reachable = self.is_reachable();
        let Registered { forgotten, gave_way, has_other_contacts } =
            self.bindings.apply(register, moment.now)?;
        if is_reported {
            self.registers_here_until = Some(moment.now + Self::REGISTERS_HERE_FOR);
        }
        let visibly = self.changed("presence", reachable != self.is_reachable(), moment);
        let full = gave_way.then_some(Bound::Contacts);
        Ok((Changed { visibly, forgotten, full, recorded: None }, has_other_contacts))
    }

    pub(crate) fn amend_binding(
        &mut self,
        matches: impl Fn(&Binding) -> bool,
        finding: BindingFinding,
        moment: Moment,
    ) -> Changed {
        let reachable = self.is_reachable();
        let removed = self.bindings.amend(matches, finding);
        let visibly = self.changed("presence", reachable != self.is_reachable(), moment);
        let forgotten = removed.iter().map(|binding| binding.changed_by.superseded()).collect();
        Changed { visibly, forgotten, full: None, recorded: None }
    }

    /// Removes expired records. The requests that made or changed them get tombstones, so that a late copy does not
    /// restore them; for a publication with its last entity-tag.
    pub(crate) fn expire(&mut self, moment: Moment) -> Expired {
        let now = moment.now;
        let recorded = self.record_expired(moment);
        // The packages whose watchers see a difference.
        let mut events = BTreeSet::new();
        let mut forgotten = Vec::new();
        for (tag, publication) in self.publications.expire(now) {
            events.insert(publication.event);
            forgotten.extend([publication.made_by, publication.changed_by].map(|key| (key, tag.clone())));
        }
        let keys = self.sources.values().map(|source| (source.expires_at, source.changed_by));
        let keys = keys.chain(self.bindings.iter().map(|binding| (binding.expires_at, binding.changed_by)));
        let keys = keys.filter(|(expires_at, _)| *expires_at <= now);
        forgotten.extend(keys.map(|(_, key)| (key, EntityTag::default())));
        self.sources.retain(|_, source| {
            let is_live = now < source.expires_at;
            if !is_live {
                events.insert(source.event.clone());
            }
            is_live
        });
        let reachable = self.is_reachable();
        self.bindings.expire(now);
        self.registers_here_until.take_if(|until| *until <= now);
        // A REGISTER may have made bindings with different lifetimes.
        forgotten.retain(|(request, _)| !self.bindings.remembers(request));

        if reachable != self.is_reachable() {
            events.insert("presence".into());
        }
        for event in &events {
            self.changed(event, true, moment);
        }
        Expired { visibly: !events.is_empty(), forgotten, recorded }
    }

    fn record_expired(&mut self, moment: Moment) -> Vec<HistoryEntry> {
        self.history.forget(moment.now);
        let is_due = |expires_at: Timestamp| expires_at <= moment.now;
        let is_gone = |event: &str, expires_at| is_recorded(event) && is_due(expires_at);
        let publications = self
            .publications
            .iter()
            .filter(|(_, publication)| is_gone(&publication.event, publication.expires_at));
        let sources = self.sources.iter().filter(|(_, source)| is_gone(&source.event, source.expires_at));
        let phones = publications.map(|(_, publication)| phone(&publication.source));
        let expired = phones.chain(sources.map(|(name, _)| name.as_str().into()));
        let expired = expired.map(|source| SourceEvent { source, kind: SourceEventKind::Expired });
        expired.filter_map(|event| self.history.record(event, moment)).collect()
    }

    pub fn is_reachable(&self) -> bool {
        self.bindings.iter().any(|binding| !binding.is_flow_dead)
    }

    /// Returns whether the state of the mailbox is known, or was.
    pub fn has_mailbox(&self) -> bool {
        self.positions.get(package::MAILBOX) != Position::default()
    }

    /// Keeps only the records whose request satisfies `counts`.
    pub(crate) fn retain(&mut self, counts: impl Fn(&RequestId) -> bool) {
        let publications = std::mem::take(&mut self.publications);
        let publications = publications.iter().filter(|(_, publication)| counts(&publication.made_by));
        self.publications =
            publications.map(|(tag, publication)| (tag.clone(), publication.clone())).collect();
        self.sources.retain(|_, source| counts(&source.changed_by));
        let bindings = std::mem::take(&mut self.bindings);
        self.bindings = bindings.iter().filter(|binding| counts(&binding.changed_by)).cloned().collect();
    }

    /// Replaces positions of another group's log by their ranks, which are lower than any position in this log.
    pub(crate) fn renumber(&mut self) {
        let documents = self.publications.iter().map(|(_, publication)| publication.documented_at);
        let documents = documents.chain(self.sources.values().map(|source| source.documented_at));
        let positions = documents.chain(self.history.changes().iter().map(|change| change.position));
        let positions: BTreeSet<_> = positions.collect();
        let rank = |at: Position| Position(positions.range(..=at).count() as u64);
        let renumbered = |publication: &Publication| Publication {
            documented_at: rank(publication.documented_at),
            ..publication.clone()
        };
        self.publications = self
            .publications
            .iter()
            .map(|(tag, publication)| (tag.clone(), renumbered(publication)))
            .collect();
        self.sources.values_mut().for_each(|source| source.documented_at = rank(source.documented_at));
        self.history.renumber(rank);
    }

    /// Adds the records stored under another name, except those that exist here or are older. Entity-tags stay
    /// valid. Limits are applied at the next refresh.
    pub(crate) fn merge(&mut self, other: Presentity, moment: Moment) -> Changed {
        let mut publications: Vec<_> =
            self.publications.iter().map(|(tag, publication)| (tag.clone(), publication.clone())).collect();
        for (tag, publication) in other.publications.iter() {
            if publications.iter().all(|(_, known)| known.made_by.key != publication.made_by.key) {
                publications.push((tag.clone(), publication.clone()));
            }
        }
        self.publications = publications.into_iter().collect();
        for (name, source) in other.sources {
            if self.sources.get(&name).is_none_or(|known| known.documented_at < source.documented_at) {
                self.sources.insert(name, source);
            }
        }
        self.bindings.adopt(&other.bindings);
        self.registers_here_until = self.registers_here_until.max(other.registers_here_until);
        self.history.merge(other.history);
        self.documents.merge(other.documents);
        other.positions.iter().for_each(|(event, _)| self.positions.set(event, moment.at));
        Changed { visibly: self.changed("presence", true, moment), ..Changed::default() }
    }

    /// Removes everything but the watchers.
    pub(crate) fn clear(&mut self, moment: Moment) {
        let Presentity { mut positions, watchers, indexed, counted, .. } = std::mem::take(self);
        positions.set_all(moment.at);
        *self = Presentity {
            position: moment.at,
            positions,
            watchers,
            indexed,
            counted,
            ..Presentity::default()
        };
    }

    /// Returns whether there is any state besides watchers.
    pub fn has_state(&self) -> bool {
        !(self.publications.is_empty()
            && self.sources.is_empty()
            && self.bindings.is_empty()
            && self.history.is_empty()
            && self.documents.is_empty())
    }

    /// Returns whether there are documents of the user or kept messages.
    pub fn has_own_documents(&self) -> bool {
        let mut kinds = self.documents.iter().filter_map(|(name, _)| DocumentKind::of_stored(name));
        kinds.any(|kind| kind.is_public() || kind == DocumentKind::Message)
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.has_state() && self.watchers.is_empty() && self.registers_here_until.is_none()
    }

    /// Computes the index entries again.
    pub(crate) fn take_index_change(&mut self) -> IndexChange {
        let deadline = self.next_deadline();
        let counts = self.record_counts();
        let indexed = deadline.and_then(|at| NonZeroU64::new(at.0));
        let before = std::mem::replace(&mut self.indexed, indexed);
        IndexChange {
            deadline: (before.map(|at| Timestamp(at.get())), deadline),
            counts: (std::mem::replace(&mut self.counted, counts), counts),
            is_empty: self.is_empty(),
        }
    }

    pub(crate) fn record_counts(&self) -> RecordCounts {
        RecordCounts {
            publications: self.publications.len() as u32,
            sources: self.sources.len() as u32,
            bindings: self.bindings.len() as u32,
            message_bytes: self.documents.message_bytes() as u32,
        }
    }

    /// Returns when the first record expires.
    fn next_deadline(&self) -> Option<Timestamp> {
        let publications = self.publications.iter().map(|(_, publication)| publication.expires_at);
        let sources = self.sources.values().map(|source| source.expires_at);
        let bindings = self.bindings.iter().map(|binding| binding.expires_at);
        let records = publications.chain(sources).chain(bindings).chain(self.registers_here_until);
        records.chain(self.history.next_deadline()).min().filter(|at| *at < Timestamp::NEVER)
    }

    /// Returns the position of the last change that watchers of this package see.
    pub fn position_of(&self, event: &str) -> Position {
        if has_own_position(event) { self.positions.get(event) } else { self.position }
    }

    fn changed(&mut self, event: &str, visibly: bool, moment: Moment) -> bool {
        if visibly && has_own_position(event) {
            self.positions.set(event, moment.at);
        } else if visibly {
            self.position = moment.at;
        }
        visibly
    }
}

pub fn has_own_position(event: &str) -> bool {
    !event.is_empty() && package::find(event).is_none_or(|package| !package.is_of_status)
}

/// Returns whether the history contains changes of this package: those of a person's status.
fn is_recorded(event: &str) -> bool {
    matches!(event, "" | "presence")
}

/// Copies a document. The bytes of a command share the memory of the whole log entry.
pub(crate) fn own(document: &Bytes) -> Bytes {
    Bytes::copy_from_slice(document)
}

fn publish_request(publish: v1::Publish, expires_from: Timestamp, moment: Moment) -> Publish {
    let v1::Publish {
        repeat_key: idempotency_key,
        event,
        source,
        if_match,
        document,
        expires,
        call,
        cseq,
        grace,
        ..
    } = publish;
    let document = own(&document);
    let tag = EntityTag::from(if_match.as_str());
    let request = match (if_match.is_empty(), expires, document.is_empty()) {
        (true, ..) => Request::Initial { document },
        (false, 0, _) => Request::Remove { tag },
        (false, _, true) => Request::Refresh { tag },
        (false, _, false) => Request::Modify { tag, document },
    };
    Publish {
        event,
        source,
        request,
        lifetime: Lifetime(expires),
        grace: Lifetime(grace),
        may_be_late: grace > 0 || moment.now < expires_from,
        id: RequestId::asked(&idempotency_key, moment.now),
        client: (call != 0).then_some(PublishingClient { call, cseq }),
    }
}

pub(crate) fn binding_report(record: &v1::ReportedBinding, at: Timestamp) -> Box<BindingReport> {
    let vouch = record.nonce.and_then(|nonce| PbxVouch::named(nonce, &record.flaw));
    Box::new(BindingReport { address: record.address, at, vouch })
}

fn register_request(register: v1::Register, moment: Moment) -> Register {
    let request = if register.remove_all {
        RegisterRequest::RemoveAll
    } else {
        let contacts = register.bindings.into_iter().map(|binding| ContactRequest {
            contact: binding.contact,
            instance: binding.instance,
            reg_id: binding.reg_id,
            q: binding.q,
            route: binding.route.into(),
            lifetime: Lifetime(binding.expires),
            report: binding.report.map(|report| binding_report(&report, moment.now)),
        });
        RegisterRequest::Contacts(contacts.collect())
    };
    let id = RequestId::asked(&register.repeat_key, moment.now);
    Register { call_id: register.call_id, cseq: register.cseq, id, request }
}
