//! Snapshots: the state at one position, encoded as chunks, and decoded again.
//!
//! A chunk holds at most about [`CHUNK`] bytes, so that slots of any size can be sent as messages of limited size.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use placement::{NodeId, PresentityKey, Slot};
use presence::entity_tag::EntityTag;
use presence::position::Position;
use presence::publication::{Publication, PublishingClient};
use presence::registration::Binding;
use presence::repeat::RequestId;
use presence::time::{Lifetime, Timestamp};
use prost::Message;
use proto::v1;
use proto::v1::snapshot_chunk::Kind;

use super::checksums::Checksums;
use super::documents::Uploads;
use super::slots::{SlotState, Slots, Tombstone};
use super::{NodeState, Shard};
use crate::defaults::FoundingDefaults;
use crate::level::Level;
use crate::records::presentity::{binding_report, own};
use crate::records::shared_text::SharedText;
use crate::records::{Dialog, Ended, History, Presentity, Source, Subscription, SubscriptionId};

const CHUNK: usize = 256 * 1024;

/// A copy-on-write snapshot: cheap to take. Encoding it is costly and done on another thread.
pub struct ShardSnapshot {
    pub(super) header: v1::ShardHeader,
    pub(super) slots: Slots,
    pub(super) catalogue: catalogue::Catalogue,
}

#[derive(Debug, thiserror::Error)]
pub enum BadSnapshot {
    #[error("a chunk of the snapshot is damaged: {0}")]
    Chunk(#[from] prost::DecodeError),
    #[error("the snapshot has no header")]
    Headless,
    #[error("a chunk of the snapshot has an unknown kind; it was written by a newer version")]
    UnknownKind,
    #[error("a dialog in the snapshot is longer than 64 KiB")]
    DialogTooLong,
    #[error("a subscription in the snapshot ended for the unknown reason {0:?}")]
    UnknownEnd(String),
    #[error("the snapshot has an invalid slot number: {0}")]
    NoSuchSlot(u32),
    #[error("the local tag {0:?} in the snapshot does not begin with a slot")]
    NoSlotIn(String),
}

impl Shard {
    pub fn snapshot(&self) -> ShardSnapshot {
        ShardSnapshot { header: self.header(), slots: self.slots.clone(), catalogue: self.catalogue.clone() }
    }

    pub(super) fn header(&self) -> v1::ShardHeader {
        let nodes = self.nodes.iter().map(|(node, state)| v1::NodeState {
            node: node.0,
            incarnation: state.incarnation,
            delivered_upto: state.delivered_upto.0,
            pending: state.pending.iter().map(|id| id.0).collect(),
            dispatchers: state.dispatchers.iter().map(SocketAddr::to_string).collect(),
            rechecked: state.rechecked,
            gained_at: state.gained_at.0,
        });
        v1::ShardHeader {
            stamp: self.stamp.0,
            calendar: self.calendar.recorded(),
            nodes: nodes.collect(),
            checksums: self.checksums.records(),
            level: self.level.recorded(),
            uploads: self.uploads.records(),
            erased: self.erased,
            catalogue: self.catalogue_header(),
            expires_from: self.expires_from.0,
            stale_seconds: self.stale_seconds,
            moved: self.moved_records(),
            births: self.births.clone(),
            ..self.defaults.header()
        }
    }

    /// Decodes a snapshot that was taken after log entry `index`.
    pub fn restore(chunks: impl IntoIterator<Item = Bytes>, index: u64) -> Result<Shard, BadSnapshot> {
        let mut shard = Shard { position: Position::last_of(index), ..Shard::default() };
        let mut has_header = false;
        for chunk in chunks {
            match v1::SnapshotChunk::decode(chunk)?.kind.ok_or(BadSnapshot::UnknownKind)? {
                Kind::Header(header) => {
                    has_header = true;
                    shard.restore_header(header);
                }
                Kind::Slot(part) => shard.restore_part(part)?,
                Kind::Records(part) => shard.catalogue.restore(part)?,
                Kind::Catalogue(part) => shard.restore_catalogue_part(part)?,
            }
        }
        shard.indexes.add_subscriptions(&shard.slots);
        // The records of one presentity may be in several chunks.
        let keys: Vec<_> = shard.presentities().map(|(key, _)| key.clone()).collect();
        for key in &keys {
            shard.update_indexes(key);
            shard.index_documents(key);
        }
        has_header.then_some(shard).ok_or(BadSnapshot::Headless)
    }

    pub(super) fn restore_header(&mut self, header: v1::ShardHeader) {
        self.defaults = FoundingDefaults::restored(&header);
        self.stamp = Timestamp(header.stamp);
        self.calendar = header.calendar.unwrap_or_default();
        self.level = Level::new(header.level);
        self.erased = header.erased;
        self.restore_catalogue_header(header.catalogue.unwrap_or_default());
        self.expires_from = Timestamp(header.expires_from);
        self.stale_seconds = header.stale_seconds;
        self.restore_moved(header.moved);
        self.births = header.births;
        self.uploads = Uploads::restored(header.uploads);
        self.checksums = Checksums::restored(header.checksums);
        for node in header.nodes {
            let state = NodeState {
                incarnation: node.incarnation,
                delivered_upto: Position(node.delivered_upto),
                pending: node.pending.into_iter().map(SubscriptionId).collect(),
                dispatchers: node.dispatchers.iter().filter_map(|address| address.parse().ok()).collect(),
                rechecked: node.rechecked,
                gained_at: Position(node.gained_at),
            };
            self.nodes.insert(NodeId(node.node), state);
        }
    }

    fn restore_part(&mut self, part: v1::SlotState) -> Result<(), BadSnapshot> {
        let number = part.slot;
        let slot = u16::try_from(number).ok().and_then(Slot::new).ok_or(BadSnapshot::NoSuchSlot(number))?;
        let state = self.slots.get_mut(slot);
        for tombstone in part.tombstones {
            let request = RequestId::recorded(&tombstone.repeat_key);
            let tag = EntityTag::from(tombstone.etag.as_str());
            let expires_at = Timestamp(tombstone.expires_at);
            state.tombstones.insert(request.key, Tombstone { request, tag, expires_at });
            self.indexes.deadlines.tombstones.replace((slot, request.key), None, Some(expires_at));
        }
        for record in part.subscriptions {
            let subscription = Arc::new(subscription(record, &mut self.shared_text)?);
            let tag = subscription.dialog.local_tag();
            let id = SubscriptionId::of(tag).ok_or_else(|| BadSnapshot::NoSlotIn(tag.to_owned()))?;
            state.presentity_mut(&subscription.presentity()).watchers.insert(id);
            state.subscriptions.insert(id, subscription);
        }
        for record in part.presentities {
            let key = PresentityKey::restored(&record.key);
            restore_presentity(state.presentity_mut(&key), record);
        }
        Ok(())
    }
}

impl ShardSnapshot {
    /// Encodes the snapshot, one slot at a time as the iterator advances. Encoded at once it would need as much
    /// memory as the state.
    pub fn chunks(self) -> impl Iterator<Item = Bytes> + Send {
        let level = Level::new(self.header.level);
        let header = std::iter::once_with(|| encoded(Kind::Header(self.header)));
        let documents = super::catalogue::parts(&self.catalogue).map(Kind::Catalogue);
        // Listing the parts reads all people, so it waits for the thread that encodes.
        let records = std::iter::once(self.catalogue).flat_map(catalogue::Catalogue::into_parts);
        let parts = records.map(Kind::Records).chain(documents).map(encoded);
        header.chain(parts).chain(self.slots.into_states().flat_map(move |(slot, state)| {
            let mut chunks = Vec::new();
            write_slot(slot, &state, level, &mut chunks);
            chunks
        }))
    }

    /// Returns the history of each presentity.
    pub fn histories(&self) -> impl Iterator<Item = (&PresentityKey, &History)> {
        let presentities = self.slots.values().flat_map(|slot| &slot.presentities);
        presentities.map(|(key, presentity)| (key, &presentity.history))
    }
}

/// Writes the records of a slot in order, so that every replica writes the same bytes.
pub(super) fn write_slot(slot: Slot, state: &SlotState, level: Level, chunks: &mut Vec<Bytes>) {
    let mut writer = PartWriter::new(slot, chunks);
    for (key, presentity) in &state.presentities {
        writer.add(presentity_record(key, presentity), |part| &mut part.presentities);
    }
    for subscription in state.subscriptions.values() {
        writer.add(subscription_record(subscription, level), |part| &mut part.subscriptions);
    }
    for tombstone in state.tombstones.values() {
        writer.add(tombstone_record(tombstone), |part| &mut part.tombstones);
    }
    writer.close();
}

/// Splits the records of a slot into chunks of limited size.
struct PartWriter<'a> {
    part: v1::SlotState,
    size: usize,
    chunks: &'a mut Vec<Bytes>,
}

impl<'a> PartWriter<'a> {
    fn new(slot: Slot, chunks: &'a mut Vec<Bytes>) -> PartWriter<'a> {
        let part = v1::SlotState { slot: u32::from(slot.number()), ..v1::SlotState::default() };
        PartWriter { part, size: 0, chunks }
    }

    /// Adds a record to those of its kind.
    fn add<T: Message>(&mut self, record: T, records: fn(&mut v1::SlotState) -> &mut Vec<T>) {
        let size = record.encoded_len();
        if self.size > 0 && self.size + size > CHUNK {
            self.flush();
        }
        self.size += size;
        records(&mut self.part).push(record);
    }

    fn flush(&mut self) {
        let empty = v1::SlotState { slot: self.part.slot, ..v1::SlotState::default() };
        self.chunks.push(encoded(Kind::Slot(std::mem::replace(&mut self.part, empty))));
        self.size = 0;
    }

    fn close(mut self) {
        if self.size > 0 {
            self.flush();
        }
    }
}

fn encoded(kind: Kind) -> Bytes {
    v1::SnapshotChunk { kind: Some(kind) }.encode_to_vec().into()
}

pub(super) fn presentity_record(key: &PresentityKey, presentity: &Presentity) -> v1::PresentityRecord {
    let publications = presentity.publications.iter().map(|(tag, publication)| v1::PublicationRecord {
        event: publication.event.clone(),
        etag: tag.to_string(),
        document: publication.document.clone(),
        expires_at: publication.expires_at.0,
        expires: publication.lifetime.0,
        position: publication.documented_at.0,
        made_by: publication.made_by.record().into(),
        changed_by: publication.changed_by.record().into(),
        source: publication.source.clone(),
        call: publication.client.map_or(0, |client| client.call),
        cseq: publication.client.map_or(0, |client| client.cseq),
    });
    let sources = presentity.sources.iter().map(|(name, source)| v1::SourceRecord {
        name: name.clone(),
        document: source.document.clone(),
        expires_at: source.expires_at.0,
        ends: (source.ends != source.expires_at).then_some(source.ends.0),
        position: source.documented_at.0,
        changed_by: source.changed_by.record().into(),
        event: source.event.clone(),
    });
    let positions = presentity
        .positions
        .iter()
        .map(|(event, position)| v1::PackagePosition { event: event.to_owned(), position: position.0 });
    let documents = presentity.documents.iter().map(|(name, stored)| v1::DocumentRecord {
        name: name.to_owned(),
        document: stored.document.clone(),
        position: stored.changed_at.0,
    });
    let mut record = v1::PresentityRecord {
        key: key.to_string(),
        position: presentity.position.0,
        publications: publications.collect(),
        sources: sources.collect(),
        bindings: presentity.bindings.iter().map(binding_record).collect(),
        positions: positions.collect(),
        documents: documents.collect(),
        registers_here_until: presentity.registers_here_until.map(|until| until.0),
        ..v1::PresentityRecord::default()
    };
    presentity.history.write(&mut record);
    record
}

fn binding_record(binding: &Binding) -> v1::Binding {
    v1::Binding {
        contact: binding.contact.clone(),
        instance: binding.instance.clone(),
        reg_id: binding.reg_id,
        q: binding.q,
        expires: 0,
        expires_at: binding.expires_at.0,
        call_id: binding.call_id.clone(),
        cseq: binding.cseq,
        repeat_key: binding.changed_by.record().into(),
        route: binding.route.to_string(),
        report: binding.report.as_ref().map(|report| v1::ReportedBinding {
            address: report.address,
            at: report.at.0,
            nonce: report.vouch.map(|vouch| vouch.nonce),
            flaw: report.vouch.map_or("", |vouch| vouch.flaw_name()).to_owned(),
        }),
        is_flow_dead: binding.is_flow_dead,
    }
}

pub(super) fn restore_presentity(presentity: &mut Presentity, record: v1::PresentityRecord) {
    presentity.position = Position(record.position);
    presentity.registers_here_until = record.registers_here_until.map(Timestamp);
    for package in record.positions {
        presentity.positions.set(&package.event, Position(package.position));
    }
    for stored in record.documents {
        presentity.documents.restore(stored.name, &stored.document, Position(stored.position));
    }
    presentity.publications = record.publications.into_iter().map(publication).collect();
    presentity.history = History::read(record.keep, record.history, record.actions);
    presentity.bindings = record.bindings.into_iter().map(binding).collect();
    presentity.sources = record
        .sources
        .into_iter()
        .map(|source| {
            let expires_at = Timestamp(source.expires_at);
            let documented_at = Position(source.position);
            let changed_by = RequestId::recorded(&source.changed_by);
            let event = source.event;
            let document = own(&source.document);
            let ends = source.ends.map_or(expires_at, Timestamp);
            (source.name, Box::new(Source { event, document, expires_at, ends, documented_at, changed_by }))
        })
        .collect();
}

fn publication(record: v1::PublicationRecord) -> (EntityTag, Publication) {
    let publication = Publication {
        event: record.event,
        source: record.source,
        document: own(&record.document),
        lifetime: Lifetime(record.expires),
        expires_at: Timestamp(record.expires_at),
        documented_at: Position(record.position),
        made_by: RequestId::recorded(&record.made_by),
        changed_by: RequestId::recorded(&record.changed_by),
        client: (record.call != 0).then_some(PublishingClient { call: record.call, cseq: record.cseq }),
    };
    (EntityTag::from(record.etag.as_str()), publication)
}

fn binding(record: v1::Binding) -> Binding {
    Binding {
        contact: record.contact,
        instance: record.instance,
        reg_id: record.reg_id,
        q: record.q,
        route: record.route.into(),
        report: record.report.map(|report| binding_report(&report, Timestamp(report.at))),
        is_flow_dead: record.is_flow_dead,
        expires_at: Timestamp(record.expires_at),
        call_id: record.call_id,
        cseq: record.cseq,
        changed_by: RequestId::recorded(&record.repeat_key),
    }
}

fn subscription_record(subscription: &Subscription, level: Level) -> v1::SubscriptionRecord {
    v1::SubscriptionRecord {
        request: Some(subscription.dialog.record(level)),
        epoch: subscription.epoch,
        position: subscription.asked_at.0,
        expires_at: subscription.expires_at.0,
        ended: subscription.ended.map_or("", Ended::as_str).to_owned(),
        owner: subscription.owner.0,
    }
}

fn subscription(
    record: v1::SubscriptionRecord,
    shared_text: &mut SharedText,
) -> Result<Subscription, BadSnapshot> {
    let request = record.request.unwrap_or_default();
    let ended = Ended::named(&record.ended);
    if ended.is_none() && !record.ended.is_empty() {
        return Err(BadSnapshot::UnknownEnd(record.ended));
    }
    Ok(Subscription {
        dialog: Dialog::of(&request).ok_or(BadSnapshot::DialogTooLong)?.sharing(shared_text),
        owner: NodeId(record.owner),
        epoch: record.epoch,
        asked_at: Position(record.position),
        expires_at: Timestamp(record.expires_at),
        ended,
    })
}

/// For other managers, as the record in a snapshot.
impl Subscription {
    pub fn record(&self) -> v1::SubscriptionRecord {
        subscription_record(self, Level::HIGHEST)
    }

    pub fn of_record(record: v1::SubscriptionRecord) -> Result<Subscription, BadSnapshot> {
        subscription(record, &mut SharedText::default())
    }
}

fn tombstone_record(tombstone: &Tombstone) -> v1::Tombstone {
    v1::Tombstone {
        repeat_key: tombstone.request.record().into(),
        expires_at: tombstone.expires_at.0,
        etag: tombstone.tag.to_string(),
    }
}
