//! The erasures and the stages of renumberings that a group does together, and what they change in a document.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use catalogue::succession::is_address_without_number;
use catalogue::{Catalogue, Renumbering, RenumberingStage};
use document_kinds::{DocumentKind, StoredDocument, placeholder};
use placement::PresentityKey;
use proto::v1;

use crate::context::Context;
use crate::environment::Environment;
use crate::shard::Parcel;

#[derive(Debug, Default)]
pub(super) struct Batch {
    /// The last version of the catalogue whose work is in the batch.
    pub upto: u64,
    pub renumberings: Vec<Renumbering>,
    /// The addresses and logins of the erased people.
    erased: BTreeSet<PresentityKey>,
    new_addresses: BTreeMap<PresentityKey, PresentityKey>,
    /// The same for call rules. A forward stays at a desk whose user has lost the number, because the calls would otherwise ring nowhere.
    new_targets: BTreeMap<PresentityKey, PresentityKey>,
}

/// The bytes of the names in one `Erase`, unless one version of the catalogue has more.
const NAME_BYTES: usize = 16 * 1024;

/// Returns the version of each erasure and each stage that some group may not have done.
pub(super) fn unfinished(catalogue: &Catalogue) -> impl Iterator<Item = u64> {
    let erasures = catalogue.leaving().map(|(_, since)| since);
    erasures.chain(catalogue.renumberings().map(|renumbering| renumbering.since))
}

/// Returns whether a stage of a renumbering would change a document. The meaning of such a write would depend on whether the leader's
/// pass comes before or after the write.
pub(crate) fn names_renumbered(
    catalogue: &Catalogue,
    domain: &str,
    kind: DocumentKind,
    document: &[u8],
) -> bool {
    let new_addresses = catalogue.renumberings().filter_map(replacement).collect();
    kind.with_addresses(document, domain, &new_addresses).is_some()
}

impl Batch {
    /// Returns the oldest work after a version, as much as fits into one `Erase`.
    pub fn after(catalogue: &Catalogue, version: u64) -> Option<Batch> {
        Batch::collect(catalogue, |since| since > version, NAME_BYTES)
    }

    pub fn up_to(catalogue: &Catalogue, version: u64) -> Option<Batch> {
        Batch::collect(catalogue, |since| since <= version, usize::MAX)
    }

    pub fn arrivals(&self) -> impl Iterator<Item = &Renumbering> {
        self.in_stage(RenumberingStage::Unpack)
    }

    pub fn erases(&self, key: &PresentityKey) -> bool {
        self.erased.contains(key)
    }

    pub fn changes_documents(&self) -> bool {
        !self.erased.is_empty() || !self.new_addresses.is_empty()
    }

    /// Returns the command that changes a document; `None` if the document has none of the addresses.
    pub fn change(
        &self,
        cx: &Context<'_>,
        key: &PresentityKey,
        kind: DocumentKind,
        stored: &StoredDocument,
    ) -> Option<v1::SetDocument> {
        let document = match kind {
            DocumentKind::Parcel => self.changed_parcel(key.domain(), &stored.document),
            DocumentKind::AddressOf => self.changed_owner(cx.env, key, &stored.document),
            _ => self.changed(key.domain(), kind, &stored.document),
        }?;
        Some(v1::SetDocument {
            presentity: key.to_string(),
            name: kind.name().to_owned(),
            document,
            replaces: stored.changed_at.0,
            deadline: cx.now.write_deadline().0,
            ..v1::SetDocument::default()
        })
    }

    /// Returns the command that ends the batch in a group.
    pub fn command(&self, env: &Environment) -> v1::Erase {
        let former_addresses = |stage| {
            let all = self.in_stage(stage).map(|renumbering| &renumbering.from);
            all.filter(|address| env.holds(address)).map(ToString::to_string).collect::<Vec<_>>()
        };
        // A merge keeps the phones and the history of its new address.
        let packed = || self.in_stage(RenumberingStage::Pack);
        let replaced = packed().filter(|one| !one.is_merge).map(|one| &one.to);
        let renumbered = packed().map(|one| &one.from).chain(replaced);
        let names: BTreeSet<_> = self.erased.iter().chain(renumbered).collect();
        let (own, others): (Vec<_>, Vec<_>) = names.into_iter().partition(|name| env.holds(name));
        v1::Erase {
            upto: self.upto,
            addresses: own.iter().map(ToString::to_string).collect(),
            others: others.iter().map(ToString::to_string).collect(),
            packed: former_addresses(RenumberingStage::Pack),
            unpacked: former_addresses(RenumberingStage::CleanUp),
        }
    }

    fn collect(catalogue: &Catalogue, is_due: impl Fn(u64) -> bool, max_bytes: usize) -> Option<Batch> {
        let mut due = BTreeMap::<u64, (Vec<&PresentityKey>, Vec<&Renumbering>)>::new();
        for (address, since) in catalogue.leaving().filter(|(_, since)| is_due(*since)) {
            due.entry(since).or_default().0.push(address);
        }
        for renumbering in catalogue.renumberings().filter(|renumbering| is_due(renumbering.since)) {
            due.entry(renumbering.since).or_default().1.push(renumbering);
        }
        let mut batch = Batch::default();
        let mut bytes = 0;
        for (since, (leaving, renumberings)) in due {
            let people: Vec<_> =
                leaving.into_iter().filter_map(|address| catalogue.person(address.as_str())).collect();
            let renumbered = renumberings.iter().flat_map(|one| [one.from.as_str(), one.to.as_str()]);
            bytes += people.iter().flat_map(catalogue::names).chain(renumbered).map(str::len).sum::<usize>();
            if batch.upto > 0 && bytes > max_bytes {
                break;
            }
            batch.upto = since;
            batch.erased.extend(people.iter().flat_map(catalogue::names).map(PresentityKey::restored));
            batch.new_addresses.extend(renumberings.iter().copied().filter_map(replacement));
            let reachable = renumberings.iter().filter(|one| !is_address_without_number(one.to.as_str()));
            batch.new_targets.extend(reachable.copied().filter_map(replacement));
            batch.renumberings.extend(renumberings.into_iter().cloned());
        }
        debug_assert!(
            batch.new_addresses.values().all(|new| !batch.new_addresses.contains_key(new)),
            "a second pass over a document changes nothing"
        );
        (batch.upto > 0).then_some(batch)
    }

    fn in_stage(&self, stage: RenumberingStage) -> impl Iterator<Item = &Renumbering> {
        self.renumberings.iter().filter(move |renumbering| renumbering.stage == stage)
    }

    fn changed(&self, domain: &str, kind: DocumentKind, document: &Bytes) -> Option<Bytes> {
        let new_addresses =
            if kind == DocumentKind::CallRules { &self.new_targets } else { &self.new_addresses };
        let renumbered = kind.with_addresses(document, domain, new_addresses);
        if self.erased.is_empty() {
            return renumbered;
        }
        kind.without(renumbered.as_ref().unwrap_or(document), domain, |user| self.erases(user)).or(renumbered)
    }

    /// Other people may be erased or renumbered while a parcel waits.
    fn changed_parcel(&self, domain: &str, encoded: &Bytes) -> Option<Bytes> {
        let mut parcel = Parcel::decode(encoded.clone())?;
        let mut has_changed = false;
        for (name, document) in &mut parcel.documents {
            if let Some(changed) =
                DocumentKind::of_stored(name).and_then(|kind| self.changed(domain, kind, document))
            {
                *document = changed;
                has_changed = true;
            }
        }
        parcel.documents.retain(|(_, document)| !document.is_empty());
        has_changed.then(|| parcel.encode())
    }

    /// Corrects the copy of an alias, by which the next user of the former address would match the rules that name the alias. With
    /// billing the aliases belong to the account, and stay.
    fn changed_owner(&self, env: &Environment, alias: &PresentityKey, copy: &Bytes) -> Option<Bytes> {
        let copied = std::str::from_utf8(copy).ok()?;
        if !env.config.has_accounts || !self.new_addresses.contains_key(copied) {
            return None;
        }
        let owner = env.tenancy.catalogue.person(alias.as_str()).map(|person| person.address);
        let owner = owner.filter(|owner| owner != alias.as_str()).unwrap_or_default();
        (owner != copied).then(|| owner.into())
    }
}

/// Returns the address that a stage replaces in documents, and its replacement.
fn replacement(Renumbering { from, to, stage, .. }: &Renumbering) -> Option<(PresentityKey, PresentityKey)> {
    match stage {
        RenumberingStage::Pack => Some((from.clone(), placeholder(from))),
        RenumberingStage::Unpack => Some((placeholder(from), to.clone())),
        RenumberingStage::CleanUp => None,
    }
}
