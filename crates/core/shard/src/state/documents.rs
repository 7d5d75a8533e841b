//! Commands that change stored documents, and what is derived from the documents.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use document_kinds::DocumentKind;
use placement::{PresentityKey, Slot};
use presence::compositor::SourceOrigin;
use presence::entity_tag::EntityTag;
use presence::package;
use presence::position::Position;
use presence::repeat::RequestId;
use presence::time::Timestamp;
use proto::v1;

use super::{Applied, Effect, Shard};
use crate::bound::Bound;
use crate::level::Capability;
use crate::records::presentity::Changed;
use crate::records::{CommandRefusal, Moment, Outcome, Presentity, StoredDocument, StoredDocuments};

/// The most bytes of a document in one command. A command has at most 60 KiB.
pub const MAX_PART: usize = 60_000;
/// The most bytes of all unfinished uploads of a group. They last a few seconds, and are in one chunk of a snapshot.
const MAX_UPLOADED: usize = 8 << 20;

/// The first parts of documents that are too large for one command, with their deadlines.
#[derive(Clone, Debug, Default)]
pub(super) struct Uploads(BTreeMap<u64, (u64, Vec<u8>)>);

impl Shard {
    pub fn document(&self, owner: &PresentityKey, kind: DocumentKind) -> Option<&StoredDocument> {
        self.presentity(owner)?.documents.get(kind)
    }

    /// Returns whether there are rules for this presentity, whether a rule matches or not.
    pub fn may_have_rules(&self, presentity: Option<&Presentity>) -> bool {
        !self.indexes.domains.is_empty() || presentity.is_some_and(|state| !state.documents.is_empty())
    }

    /// Returns the main address of the user who has this alias, as billing last named it.
    pub fn main_address(&self, address: &str) -> Option<&PresentityKey> {
        self.indexes.addresses.main.get(address)
    }

    /// Returns the aliases of a user that this group knows.
    pub fn aliases(&self, main: &str) -> impl Iterator<Item = &PresentityKey> + use<'_> {
        self.indexes.addresses.aliases.get(main).into_iter().flatten()
    }

    pub fn all_aliases(&self) -> impl Iterator<Item = &PresentityKey> {
        self.indexes.addresses.main.keys()
    }

    /// Returns the presentities whose history was deleted, with the positions of that. Reads all presentities.
    pub fn deleted_histories(&self) -> Vec<(PresentityKey, Position)> {
        let deleted = |(key, presentity): (&PresentityKey, &Presentity)| {
            Some((key.clone(), presentity.documents.get(DocumentKind::HistoryDeleted)?.changed_at))
        };
        self.presentities().filter_map(deleted).collect()
    }

    pub(super) fn set_document(&mut self, mut set: v1::SetDocument, moment: Moment) -> Applied {
        let key = PresentityKey::restored(&set.presentity);
        let kind = DocumentKind::of_stored(&set.name);
        let slot = Slot::of(&key);
        let request = (!set.repeat_key.is_empty()).then(|| RequestId::asked(&set.repeat_key, moment.now));
        let is_whole = self.uploads.complete(&mut set, moment.now);
        if request.is_some_and(|request| self.find_tombstone(slot, &request).is_some()) {
            return Applied::done();
        }
        if !is_whole || moment.is_after(set.deadline) {
            return Applied::refused(CommandRefusal::Late);
        }
        if self.has_erased_since(set.admitted_at, &key) {
            return Applied::refused(CommandRefusal::Erased);
        }
        if kind.is_some_and(|kind| self.is_frozen(&key, kind)) {
            return Applied::refused(CommandRefusal::Frozen);
        }
        let is_removal = set.document.is_empty();
        let max = StoredDocuments::MAX_MESSAGE_BYTES;
        if kind == Some(DocumentKind::Message)
            && !is_removal
            && self.indexes.message_bytes() + set.document.len() > max
        {
            return Applied::refused(CommandRefusal::TooMany(max, Bound::Messages));
        }

        let level = self.level;
        let mut is_new = false;
        let audited = super::people::audited(&set.audit, moment);
        let mut applied = self.change(key.clone(), slot, EntityTag::default(), moment, |presentity| {
            is_new = presentity.documents.set(set, moment)?;
            if is_new && !is_removal && kind == Some(DocumentKind::HistoryDeleted) {
                presentity.history.clear();
            }
            if kind == Some(DocumentKind::CallRules) && level.has(Capability::CallRulesOnKeys) {
                // Level 2 stored the forwards of phone keys as sources. The writer has read them as part of the rules.
                // A forward that the PBX reports is no part of them.
                let stays = |name: &str| {
                    level.has(Capability::SharedStatus) && SourceOrigin::of_source(name) == SourceOrigin::Pbx
                };
                let keys = presentity
                    .sources
                    .extract_if(.., |name, source| source.event == package::FEATURE_KEYS && !stays(name));
                is_new |= keys.count() > 0;
            }
            let visibly = is_new && kind.is_some_and(|kind| kind.is_shown_at(level.number()));
            if visibly {
                presentity.position = moment.at;
                presentity.positions.set_all(moment.at);
            }
            let forgotten = request.into_iter().collect();
            Ok((Outcome::Done, Changed { visibly, forgotten, ..Changed::default() }))
        });
        applied.effects.extend(self.index_documents(&key).into_iter().map(Effect::AddressesChanged));
        applied
            .with(kind.filter(|_| is_new).map(|kind| Effect::DocumentChanged(key, kind)))
            .with(audited.filter(|_| is_new))
    }

    /// Updates the indexes that are derived from the documents of `key`. Returns the users whose aliases changed.
    pub(super) fn index_documents(&mut self, key: &PresentityKey) -> Vec<PresentityKey> {
        let documents = self.presentity(key).map(|state| &state.documents);
        let changed_at =
            documents.and_then(|documents| documents.iter().map(|(_, stored)| stored.changed_at).max());
        let main = documents.and_then(|documents| documents.get(DocumentKind::AddressOf));
        let main =
            main.and_then(|main| std::str::from_utf8(&main.document).ok()).map(PresentityKey::restored);
        if key.is_domain() {
            self.indexes.domains.set(key.domain(), changed_at);
        }
        self.index_catalogued(key);
        self.indexes.addresses.set(key, main)
    }
}

/// Returns the commands that store a document, in their order. `id` identifies the parts of a large document.
pub fn in_parts(mut set: v1::SetDocument, id: u64) -> Vec<v1::command::Kind> {
    let mut commands = Vec::new();
    while set.document.len() + set.audit.len() > MAX_PART {
        let part = set.document.split_to(MAX_PART.min(set.document.len()));
        let offset = (commands.len() * MAX_PART) as u32;
        commands.push(v1::command::Kind::Upload(v1::Upload { id, offset, part, deadline: set.deadline }));
        set.upload = id;
    }
    commands.push(v1::command::Kind::SetDocument(set));
    commands
}

/// The documents [`DocumentKind::AddressOf`] in both directions.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Addresses {
    main: BTreeMap<PresentityKey, PresentityKey>,
    aliases: BTreeMap<PresentityKey, BTreeSet<PresentityKey>>,
}

impl Addresses {
    /// Returns the former and the new user, if they differ.
    fn set(&mut self, address: &PresentityKey, main: Option<PresentityKey>) -> Vec<PresentityKey> {
        if self.main.get(address) == main.as_ref() {
            return Vec::new();
        }
        let former = self.main.remove(address);
        if let Some(former) = &former
            && let Some(aliases) = self.aliases.get_mut(former)
            && aliases.remove(address)
            && aliases.is_empty()
        {
            self.aliases.remove(former);
        }
        if let Some(main) = &main {
            self.main.insert(address.clone(), main.clone());
            self.aliases.entry(main.clone()).or_default().insert(address.clone());
        }
        former.into_iter().chain(main).collect()
    }
}

impl Uploads {
    pub fn add(&mut self, upload: v1::Upload, now: Timestamp) -> Result<(), CommandRefusal> {
        self.drop_late(now);
        if self.0.values().map(|(_, bytes)| bytes.len()).sum::<usize>() + upload.part.len() > MAX_UPLOADED {
            return Err(CommandRefusal::TooMany(MAX_UPLOADED, Bound::Uploads));
        }
        let (_, bytes) = self.0.entry(upload.id).or_insert((upload.deadline, Vec::new()));
        match bytes.len().cmp(&(upload.offset as usize)) {
            Ordering::Less => return Err(CommandRefusal::Late),
            Ordering::Equal => bytes.extend_from_slice(&upload.part),
            // A copy of an earlier command.
            Ordering::Greater => {}
        }
        Ok(())
    }

    pub fn records(&self) -> Vec<v1::Upload> {
        let record = |(&id, (deadline, bytes)): (&u64, &(u64, Vec<u8>))| v1::Upload {
            id,
            offset: 0,
            part: Bytes::copy_from_slice(bytes),
            deadline: *deadline,
        };
        self.0.iter().map(record).collect()
    }

    pub fn restored(records: Vec<v1::Upload>) -> Uploads {
        Uploads(
            records.into_iter().map(|upload| (upload.id, (upload.deadline, upload.part.to_vec()))).collect(),
        )
    }

    pub fn drop_late(&mut self, now: Timestamp) {
        self.0.retain(|_, (deadline, _)| now.0 <= *deadline);
    }

    /// Puts the earlier parts before the last part of a document. Returns false if they are missing.
    pub fn complete(&mut self, set: &mut v1::SetDocument, now: Timestamp) -> bool {
        self.drop_late(now);
        if set.upload == 0 {
            return true;
        }
        let Some((_, bytes)) = self.0.remove(&set.upload) else { return false };
        set.document = [&bytes[..], &set.document].concat().into();
        true
    }
}
