//! Finds people by mail address, identity and the ids of suppliers.
//!
//! A key is two hashes, because texts would take twice the memory; the caller compares the texts of the people who are found.
//!
//! Hashes are scattered, so a command copies another part of the index for each of its people. These parts hold plain numbers: a copy
//! of pointers would miss the cache at each reference count.

use std::sync::Arc;

use immutable_chunkmap::map::Map;
use proto::v1::Person;

use super::{Encoded, SharedMap, hash};
use crate::domain_of;
use crate::succession::{SCIM, id_key, supplier_ids, supplier_record, waiting_key};

/// The scopes that are not the hash of a text.
pub(super) const USER_NAMES: u64 = 1;
pub(super) const SCIM_PEOPLE: u64 = 2;
pub(super) const WAITING_ROWS: u64 = 3;

/// The entries of a run. Above: the run is halved.
const MAX_RUN: usize = 64;

#[derive(Clone, Debug, Default)]
pub(super) struct PeopleIndex {
    entries: SortedEntries,
    /// By the revision and the hash of the main address, so the records of one command are neighbours and can share large chunks.
    records: Map<[u64; 2], Encoded, 32>,
}

/// The hashes of a scope, such as a mail domain, of a value in that scope and of the main address; then the revision of the record.
type Entry = [u64; 4];

/// Sorted runs of entries, each by its upper bound.
#[derive(Clone, Debug, Default)]
struct SortedEntries(SharedMap<Entry, Arc<[Entry]>>);

impl PeopleIndex {
    /// Returns the people with a value; without a value, all people of the scope.
    pub fn get(&self, scope: u64, value: Option<u64>) -> impl Iterator<Item = Person> + use<'_> {
        let first = [scope, value.unwrap_or(0), 0, 0];
        let last = [scope, value.unwrap_or(u64::MAX), u64::MAX, u64::MAX];
        self.entries
            .between(first, last)
            .filter_map(|[.., address, revision]| self.records.get(&[revision, address]))
            .map(Encoded::decoded)
    }

    pub fn insert(&mut self, person: &Person, record: &Encoded) {
        let address = hash(&person.address);
        let mut keys = keys(person).peekable();
        if keys.peek().is_some() {
            self.records.insert_cow([person.revision, address], record.clone());
        }
        for (scope, value) in keys {
            self.entries.insert([scope, value, address, person.revision]);
        }
    }

    /// `person` is the record that was inserted.
    pub fn remove(&mut self, person: &Person) {
        let address = hash(&person.address);
        self.records.remove_cow(&[person.revision, address]);
        for (scope, value) in keys(person) {
            self.entries.remove([scope, value, address, person.revision]);
        }
    }
}

impl SortedEntries {
    fn between(&self, first: Entry, last: Entry) -> impl Iterator<Item = Entry> {
        // The iterator of the map has a kilobyte, which each adapter would copy.
        let runs = Box::new(self.0.range(first..));
        runs.flat_map(move |(_, run)| &run[run.partition_point(|entry| *entry < first)..])
            .copied()
            .take_while(move |entry| *entry <= last)
    }

    fn insert(&mut self, entry: Entry) {
        let (bound, run) = self.run_for(entry);
        let Err(place) = run.binary_search(&entry) else { return };
        let run = [&run[..place], &[entry], &run[place..]].concat();
        let (lower, upper) = run.split_at(if run.len() > MAX_RUN { MAX_RUN / 2 } else { 0 });
        if let Some(last) = lower.last() {
            self.0.insert_cow(*last, lower.into());
        }
        self.0.insert_cow(bound, upper.into());
    }

    fn remove(&mut self, entry: Entry) {
        let (bound, run) = self.run_for(entry);
        let Ok(place) = run.binary_search(&entry) else { return };
        let run = [&run[..place], &run[place + 1..]].concat();
        if run.is_empty() {
            self.0.remove_cow(&bound);
        } else {
            self.0.insert_cow(bound, run.into());
        }
    }

    /// Returns the run in which an entry belongs, with its bound. Above all bounds that is a new run.
    fn run_for(&self, entry: Entry) -> (Entry, &[Entry]) {
        match self.0.range(entry..).next() {
            Some((bound, run)) => (*bound, run),
            None => ([u64::MAX; 4], &[]),
        }
    }
}

/// Returns the scopes and values that find a person.
fn keys(person: &Person) -> impl Iterator<Item = (u64, u64)> {
    login_keys(person).chain(supplier_keys(person))
}

/// Returns the keys of the mail address and of the identity.
fn login_keys(person: &Person) -> impl Iterator<Item = (u64, u64)> {
    let mail = (!person.email.is_empty()).then(|| (domain_of(&person.email), &person.email));
    let identity = person.identity.as_ref().map(|identity| (&*identity.issuer, &identity.subject));
    let oid = identity.map(|(issuer, _)| (issuer, &person.identity_oid)).filter(|(_, oid)| !oid.is_empty());
    mail.into_iter().chain(identity).chain(oid).map(|(scope, value)| (hash(scope), hash(value)))
}

/// Returns the keys of the suppliers' ids, of the waiting row, and of the user name and the id by which SCIM names the person.
fn supplier_keys(person: &Person) -> impl Iterator<Item = (u64, u64)> {
    let ids = supplier_ids(person).map(|(supplier, id)| id_hashes(domain_of(&person.address), supplier, id));
    let of_scim = supplier_record(person, SCIM)
        .map(|record| [(USER_NAMES, hash(&record.user_name.to_lowercase())), (SCIM_PEOPLE, person.id)]);
    let waiting = person.waiting.as_ref().and_then(waiting_key).map(|key| (WAITING_ROWS, hash(&key)));
    ids.chain(waiting).chain(of_scim.into_iter().flatten())
}

pub(super) fn id_hashes(domain: &str, supplier: &str, id: &str) -> (u64, u64) {
    (hash(domain) ^ hash(supplier).rotate_left(1), hash(&id_key(supplier, id)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    const VALUES: u64 = 6 * MAX_RUN as u64;

    proptest! {
        #![proptest_config(ProptestConfig { cases: 32, rng_seed: proptest::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn runs_that_are_halved_and_emptied_have_the_entries_of_a_set(
            changes in prop::collection::vec((any::<bool>(), 0..VALUES, 0..VALUES), 1..20),
            first in 0..VALUES,
        ) {
            let mut entries = SortedEntries::default();
            let mut expected = BTreeSet::new();
            let [first, last] = [first, first + VALUES].map(|value| [1, value, 0, 0]);

            for (inserts, from, count) in changes {
                for entry in (from..from + count).map(|value| [1, value, 0, 0]) {
                    if inserts {
                        entries.insert(entry);
                        expected.insert(entry);
                    } else {
                        entries.remove(entry);
                        expected.remove(&entry);
                    }
                }

                prop_assert!(entries.between(first, last).eq(expected.range(first..=last).copied()));
                prop_assert!(entries.0.into_iter().all(|(_, run)| (1..=MAX_RUN).contains(&run.len())));
            }
        }
    }
}
