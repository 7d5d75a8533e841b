//! Searches all bytes that the readers receive for markers, and compares the result with the table of rights.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use memchr::memmem;

use crate::doors::{BACKUP, Door, lists_colleagues};
use crate::readers::Reader;
use crate::things::{self, PREFIX, RIGHTS, Thing, includes};

/// The longest time for an event on a busy machine; after it the test fails.
pub const MAX_WAIT: Duration = Duration::from_secs(30);
/// The bytes before and after a marker that a failure shows.
const CONTEXT: usize = 80;

#[derive(Clone, Default)]
pub struct Record(Arc<(Mutex<Findings>, Condvar)>);

/// The part of the record for one reader at one door.
#[derive(Clone)]
pub struct Sink {
    record: Record,
    reader: Reader,
    door: String,
}

#[derive(Default)]
pub struct Findings {
    /// The text around each marker that was found, by thing, reader, door and marker.
    markers: BTreeMap<(Thing, Reader, String, &'static str), String>,
    /// The readers whose request was accepted, by door.
    served: BTreeMap<String, BTreeSet<Reader>>,
    /// The streams and subscriptions that have not ended, by reader and door.
    open: BTreeMap<(Reader, String), usize>,
    /// The start of the last refusal that each door gave the operator or the owner, to explain a door that serves no reader.
    refusals: BTreeMap<String, String>,
}

impl Record {
    pub fn sink(&self, reader: Reader, door: &str) -> Sink {
        Sink { record: self.clone(), reader, door: door.to_owned() }
    }

    pub fn findings(&self) -> MutexGuard<'_, Findings> {
        self.0.0.lock().expect("no thread panicked with the record")
    }

    /// Waits until `missing` returns nothing. Returns what is still missing after [`MAX_WAIT`].
    pub fn wait(&self, missing: impl Fn(&Findings) -> Vec<String>) -> Vec<String> {
        let waited =
            self.0.1.wait_timeout_while(self.findings(), MAX_WAIT, |found| !missing(found).is_empty());
        missing(&waited.expect("no thread panicked with the record").0)
    }
}

impl Sink {
    pub fn door(&self) -> &str {
        &self.door
    }

    /// Searches with `to_lowercase` and `memmem`, which are optimised code. `to_ascii_lowercase` and the searches of `str` would be
    /// compiled with this test, without optimisation.
    pub fn add(&self, bytes: &[u8]) {
        let text = String::from_utf8_lossy(bytes).to_lowercase();
        let contains = |word: &str| memmem::find(text.as_bytes(), word.as_bytes()).is_some();
        assert!(!contains("\r\ncontent-encoding:"), "{}: markers cannot be found in {text}", self.door);
        let has_prefix = contains(PREFIX);
        for row in RIGHTS {
            let markers = row.markers.iter().filter(|marker| has_prefix || !marker.starts_with(PREFIX));
            for marker in markers {
                // The four letters with which a token begins also occur within random branches and tags.
                let is_found = |at: &usize| {
                    marker.len() > 4
                        || !text[..*at]
                            .ends_with(|before: char| before.is_ascii_alphanumeric() || "-_".contains(before))
                };
                let Some(at) = memmem::find_iter(text.as_bytes(), marker).find(is_found) else { continue };
                let around = &text.as_bytes()[at.saturating_sub(CONTEXT)..text.len().min(at + CONTEXT)];
                let key = (row.thing, self.reader, self.door.clone(), *marker);
                self.change(|found| drop(found.markers.insert(key, String::from_utf8_lossy(around).into())));
            }
        }
    }

    /// Records whether the request was accepted, and returns that.
    pub fn answered(&self, is_served: bool, answer: &str) -> bool {
        self.change(|found| match self.reader {
            _ if is_served => drop(found.served.entry(self.door.clone()).or_default().insert(self.reader)),
            Reader::Owner | Reader::Operator => {
                found.refusals.insert(self.door.clone(), answer.chars().take(600).collect());
            }
            _ => {}
        });
        is_served
    }

    pub fn opened(&self) {
        self.change(|found| *found.open.entry((self.reader, self.door.clone())).or_default() += 1);
    }

    pub fn ended(&self) {
        self.change(|found| *found.open.entry((self.reader, self.door.clone())).or_default() -= 1);
    }

    fn change(&self, change: impl FnOnce(&mut Findings)) {
        change(&mut self.record.findings());
        self.record.0.1.notify_all();
    }
}

impl Findings {
    /// Describes each marker that reached a reader without the right.
    pub fn leaks(&self) -> BTreeSet<String> {
        let leaks = self.markers.iter().filter(|((thing, reader, door, marker), _)| {
            let is_backup = *reader == Reader::Operator && door == BACKUP && things::is_in_backup(marker);
            let is_colleague =
                *thing == Thing::Watchers && lists_colleagues(door) && includes(things::TENANT, *reader);
            !is_backup
                && !is_colleague
                && !RIGHTS.iter().any(|row| row.thing == *thing && row.permits(*reader))
        });
        leaks
            .map(|((thing, reader, door, _), text)| format!("{reader:?} got {thing:?} by {door}: {text:?}"))
            .collect()
    }

    /// Describes what the entitled readers did not get. Without these controls a test that finds no leak proves nothing.
    pub fn unseen(&self, doors: &[Door]) -> Vec<String> {
        let found = || self.markers.keys().filter(|(_, _, door, _)| door != BACKUP);
        let by_reader: BTreeSet<_> = found().map(|(thing, reader, ..)| (*thing, *reader)).collect();
        let markers: BTreeSet<_> = found().map(|(.., marker)| *marker).collect();
        let by_door: BTreeSet<_> = self.markers.keys().map(|(thing, _, door, _)| (*thing, &**door)).collect();
        let mut unseen = Vec::new();
        for row in RIGHTS.iter().filter(|row| !row.sees.is_empty()) {
            let readers =
                row.sees.concat().into_iter().filter(|reader| !by_reader.contains(&(row.thing, *reader)));
            unseen.extend(readers.map(|reader| format!("{reader:?} got {:?} by no door", row.thing)));
            let missing = row.markers.iter().filter(|marker| !markers.contains(*marker));
            unseen.extend(missing.map(|marker| format!("no reader got {marker:?}")));
        }
        for Door { name, shows, .. } in doors {
            let missing = shows.iter().filter(|thing| !by_door.contains(&(**thing, &**name)));
            unseen.extend(
                missing.map(|thing| format!("{name} showed {thing:?} to no reader{}", self.refusal(name))),
            );
        }
        unseen
    }

    pub fn served_at(&self, door: &str) -> BTreeSet<Reader> {
        self.served.get(door).cloned().unwrap_or_default()
    }

    pub fn refusal(&self, door: &str) -> String {
        self.refusals.get(door).map_or(String::new(), |answer| format!("; it answered {answer:?}"))
    }

    /// Describes the streams and subscriptions of a reader that have not ended.
    pub fn still_open(&self, reader: Reader) -> Vec<String> {
        let open = self.open.iter().filter(|((of, _), count)| *of == reader && **count > 0);
        open.map(|((_, door), _)| format!("{door} stays open for {reader:?}")).collect()
    }
}

impl std::fmt::Display for Sink {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{:?} at {}", self.reader, self.door)
    }
}
