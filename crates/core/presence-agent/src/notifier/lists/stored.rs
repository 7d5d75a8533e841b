//! The stored lists of all groups, and the entries that a subscription gets from them or from its request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::format::resource_lists::{self, MAX_ENTRIES, ResourceEntry};

use crate::context::Context;
use crate::exchange::ListDocuments;
use crate::shard::{Dialog, Presentity, STORED, entry_key};

/// By the address under which they are stored. The documents share their bytes with the shards.
#[derive(Debug, Default)]
pub(super) struct StoredLists(BTreeMap<PresentityKey, Arc<ListDocuments>>);

/// An entry of a list.
#[derive(Debug, PartialEq)]
pub(super) struct Listed {
    pub key: PresentityKey,
    /// The URI as its author wrote it, if that differs from the URI of the key.
    written: Option<Box<str>>,
    pub name: Box<str>,
}

/// Entries that are read for one list, including duplicates and inner lists.
const MAX_READ: usize = 10 * MAX_ENTRIES;

/// Returns `None` if the presentity has no list.
pub(super) fn documents_of(presentity: &Presentity) -> Option<Arc<ListDocuments>> {
    let document = |kind| presentity.documents.get(kind).map(|stored| stored.document.clone());
    let list = document(DocumentKind::List);
    let own = document(DocumentKind::OwnLists).unwrap_or_default();
    if list.is_none() && own.is_empty() {
        return None;
    }
    let own_lists = resource_lists::parse_own(&own).unwrap_or_default();
    let own_addresses = own_lists.into_iter().map(|list| list.address).collect();
    Some(Arc::new(ListDocuments { list, own, own_addresses }))
}

impl Listed {
    pub fn uri(&self) -> String {
        self.written.as_deref().map_or_else(|| self.key.uri(), str::to_owned)
    }

    /// `domain` is that of telephone numbers.
    fn of(ResourceEntry { uri, name }: ResourceEntry, domain: &str) -> Listed {
        match PresentityKey::of_uri_in(&uri, domain).filter(|_| uri.contains(':')) {
            Some(key) => Listed { written: (uri != key.uri()).then(|| uri.into()), key, name: name.into() },
            None => Listed { key: entry_key(&uri), written: None, name: name.into() },
        }
    }
}

impl StoredLists {
    pub fn has(&self, address: &str, watcher: &str) -> bool {
        let is_own = |stored: &Arc<ListDocuments>| stored.own_addresses.iter().any(|own| own == address);
        self.0.get(address).is_some_and(|stored| stored.list.is_some())
            || self.0.get(watcher).is_some_and(is_own)
    }

    pub fn get(&self, key: &PresentityKey) -> Option<&Arc<ListDocuments>> {
        self.0.get(key)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&PresentityKey, &Arc<ListDocuments>)> {
        self.0.iter()
    }

    pub fn keys(&self) -> impl Iterator<Item = &PresentityKey> {
        self.0.keys()
    }

    /// Returns the addresses of the lists for everybody.
    pub fn addresses(&self) -> impl Iterator<Item = &PresentityKey> {
        self.0.iter().filter(|(_, stored)| stored.list.is_some()).map(|(address, _)| address)
    }

    pub fn set(&mut self, key: PresentityKey, stored: Option<Arc<ListDocuments>>) {
        match stored {
            Some(stored) => self.0.insert(key, stored),
            None => self.0.remove(&key),
        };
    }

    /// Returns the entries of a subscription, and the addresses whose stored lists decide them. An address that was met before is
    /// left out, so loops end, unless the request has it in two spellings. An inner list of another tenant is an entry like any other.
    pub fn expand(&self, cx: &Context<'_>, dialog: &Dialog) -> (Vec<Listed>, Vec<PresentityKey>) {
        let address = PresentityKey::restored(dialog.presentity());
        let watcher = PresentityKey::restored(dialog.watcher());
        let own = self.0.get(&watcher).and_then(|stored| resource_lists::parse_own(&stored.own).ok());
        let mut own: BTreeMap<_, _> =
            own.into_iter().flatten().map(|list| (list.address, list.entries)).collect();
        let tenancy = &cx.env.tenancy;
        // A list at the watcher's own address is not meant by an entry with that address.
        let mut open = |key: &PresentityKey, is_inner: bool| {
            let entry = |key: PresentityKey| ResourceEntry { uri: key.uri(), name: String::new() };
            let of_catalogue = || {
                Some(
                    tenancy
                        .list(key.as_str(), watcher.as_str(), MAX_ENTRIES)?
                        .into_iter()
                        .map(entry)
                        .collect(),
                )
            };
            self.list(key)
                .or_else(|| own.remove(key.as_str()).filter(|_| !is_inner || *key != watcher))
                .or_else(of_catalogue)
        };
        let is_requested = dialog.entries() != STORED;
        let first =
            if is_requested { dialog.requested_entries() } else { open(&address, false).unwrap_or_default() };
        let mut ahead: Vec<_> = first.into_iter().rev().map(|entry| (entry, is_requested)).collect();
        let mut entries = Vec::new();
        let mut met = BTreeSet::from([address.clone()]);
        let mut read = ahead.len();
        let mut sources = vec![address, watcher.clone()];
        while let Some((entry, is_requested)) = ahead.pop().filter(|_| entries.len() < MAX_ENTRIES) {
            let entry = Listed::of(entry, watcher.domain());
            let is_new = met.insert(entry.key.clone());
            let may_open =
                is_new && read < MAX_READ && cx.gate.may_reach(watcher.as_str(), entry.key.domain());
            match may_open.then(|| open(&entry.key, true)).flatten() {
                Some(inner) => {
                    read += inner.len();
                    ahead.extend(inner.into_iter().rev().map(|entry| (entry, false)));
                    sources.push(entry.key);
                }
                None if is_new || is_requested => entries.push(entry),
                None => {}
            }
        }
        for entry in entries.iter_mut().filter(|entry| entry.name.is_empty()) {
            entry.name = tenancy.name_for(watcher.as_str(), entry.key.as_str()).unwrap_or_default().into();
        }
        (entries, sources)
    }

    fn list(&self, address: &PresentityKey) -> Option<Vec<ResourceEntry>> {
        // Only lists that can be parsed are stored.
        resource_lists::parse_stored(self.0.get(address)?.list.as_ref()?).ok()
    }
}
