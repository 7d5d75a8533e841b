//! Counts what a backup contains, and finds the tokens, people and tenants that its restore brings back.

use std::collections::BTreeSet;

use catalogue::Catalogue;
use cluster::LostGroup;
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence_agent::shard::Shard;
use proto::v1::{PassKind, TenantStanding};

use crate::groups::restore::replay;

#[derive(Default)]
pub struct BackupInventory {
    catalogue: Catalogue,
    /// Below level 4 the groups store the connectors and PBXs.
    in_groups: Vec<(PresentityKey, DocumentKind)>,
    subscriptions: usize,
    publications: usize,
    sources: usize,
    bindings: usize,
    documents: usize,
    messages: usize,
}

impl BackupInventory {
    /// Decodes a group as a restore does, and counts its records. Blocks.
    pub fn read(&mut self, group: LostGroup) -> anyhow::Result<()> {
        let (shard, _) = replay(group)?;
        self.add(&shard);
        Ok(())
    }

    pub(super) fn add(&mut self, shard: &Shard) {
        if shard.catalogue().version() > self.catalogue.version() {
            self.catalogue = shard.catalogue().clone();
        }
        self.subscriptions += shard.subscription_count();
        for (key, presentity) in shard.presentities() {
            self.publications += presentity.publications.len();
            self.sources += presentity.sources.len();
            self.bindings += presentity.bindings.len();
            let documents = &presentity.documents;
            self.documents += documents.iter().count();
            self.messages += documents.messages().count();
            for kind in [DocumentKind::Connector, DocumentKind::Pbx] {
                if documents.get(kind).is_some() {
                    self.in_groups.push((key.clone(), kind));
                }
            }
        }
    }

    /// Returns the name of each kind of record, and its number. `now` is in milliseconds since 1970.
    pub fn counts(&self, now: u64) -> Vec<(&'static str, usize)> {
        vec![
            ("people", self.catalogue.len()),
            ("tenants", self.catalogue.tenants().len()),
            ("tokens", self.tokens_missing_in(&BackupInventory::default(), now).len()),
            ("connectors", self.entries(DocumentKind::Connector)),
            ("PBXs", self.entries(DocumentKind::Pbx)),
            ("stored documents", self.documents - self.messages - self.in_groups.len()),
            ("kept messages", self.messages),
            ("sources", self.sources),
            ("publications", self.publications),
            ("registrations", self.bindings),
            ("subscriptions", self.subscriptions),
        ]
    }

    /// Returns the names of the valid tokens that a later state lacks.
    pub fn tokens_missing_in(&self, later: &BackupInventory, now: u64) -> Vec<String> {
        let tokens =
            self.catalogue.credentials(now).filter(|credential| credential.kind() == PassKind::Token);
        let missing = tokens.filter(|token| later.catalogue.credential(&token.key, now).is_none());
        let mut names: Vec<_> = missing.map(|token| token.name.clone()).collect();
        names.sort_unstable();
        names
    }

    /// Returns the addresses of the people that a later state lacks or is erasing.
    pub fn people_missing_in(&self, later: &BackupInventory) -> Vec<String> {
        let remaining = later.catalogue.people().filter(|person| person.erasure == 0);
        let remaining: BTreeSet<_> = remaining.map(|person| person.id).collect();
        let missing =
            self.catalogue.people().filter(|person| person.erasure == 0 && !remaining.contains(&person.id));
        missing.map(|person| person.address).collect()
    }

    /// Returns the names of the tenants that are suspended or being removed.
    pub fn suspended_tenants(&self) -> BTreeSet<&str> {
        let suspended =
            self.catalogue.tenants().values().filter(|tenant| tenant.standing() != TenantStanding::Active);
        suspended.map(|tenant| tenant.name.as_str()).collect()
    }

    /// Returns whether the catalogue has changed since another state of the same cluster.
    pub fn is_later_than(&self, other: &BackupInventory) -> bool {
        self.catalogue.version() > other.catalogue.version()
    }

    fn entries(&self, kind: DocumentKind) -> usize {
        let documents = self.catalogue.documents();
        let unmoved =
            self.in_groups.iter().filter(|(key, stored)| *stored == kind && !documents.has_moved(key, kind));
        documents.of_kind(kind).count() + unmoved.count()
    }
}
