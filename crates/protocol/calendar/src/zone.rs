//! Time zones: by their IANA names, by the names of Windows, and as a file defines them (RFC 5545 section 3.6.5).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::civil::{DateTime, date};
use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{Timestamp, ToSpan};

use crate::component::Component;
use crate::passed_over::{PassedOver, quote};
use crate::rule::{Counting, Rule, Work};
use crate::value::{Length, Moment, parse_offset};
use crate::windows_zones::iana_name;

/// Seconds since 1970.
pub type Instant = i64;

#[derive(Clone, Debug)]
pub enum Zone {
    Known(TimeZone),
    Defined(Arc<Definition>),
}

/// A VTIMEZONE.
#[derive(Debug)]
pub struct Definition {
    /// The offset before all changes, in seconds.
    first: i64,
    changes: Vec<Change>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Change {
    at: Instant,
    /// The first local time with the new offset. The hour that the change skips or repeats keeps the offset before it.
    from: DateTime,
    offset: i64,
}

/// The VTIMEZONEs of a file by their names, except those of places and of Windows.
#[derive(Debug, Default)]
pub struct Definitions {
    components: BTreeMap<String, Component>,
    /// The names with several different definitions, of which the first is kept.
    ambiguous: BTreeSet<String>,
    size: usize,
}

/// The time zones that a file names.
pub struct Zones {
    definitions: Definitions,
    /// `None` for an unknown name.
    found: BTreeMap<String, Option<Zone>>,
    default: Zone,
}

/// The time zones of a file that are read from definitions, and the memory that their text takes, in bytes.
const MAX_DEFINITIONS: usize = 100;
const MAX_DEFINITION_BYTES: usize = 4 << 20;
/// The changes of one definition, and what they may cost.
const MAX_CHANGES: usize = 2_000;
const MAX_WORK: Work = 400_000;
/// The years for which all changes of a definition are computed. Of a rule that ends earlier, the last change counts.
const YEARS: (i16, i16) = (1970, 2100);
/// Further names, and longer ones, are looked up each time.
const MAX_FOUND: usize = 1_000;
const MAX_NAME_BYTES: usize = 254;

impl Definitions {
    pub fn add(&mut self, component: Component) {
        let Some(name) = component.property("TZID").map(|name| name.value.clone()) else { return };
        let has_room = self.components.len() < MAX_DEFINITIONS && self.size < MAX_DEFINITION_BYTES;
        if let Some(first) = self.components.get(&name) {
            let [first, other] =
                [first, &component].map(|zone| zone.parts.iter().map(|part| &part.properties));
            if first.ne(other) {
                self.ambiguous.insert(name);
            }
        } else if has_room && component.flaw.is_none() && place(&name).is_none() {
            self.size += component.size;
            self.components.insert(name, component);
        }
    }
}

impl Zones {
    pub fn new(definitions: Definitions) -> Zones {
        Zones { definitions, found: BTreeMap::new(), default: Zone::UTC }
    }

    /// Returns the zone of whole days and of times without a known zone.
    pub fn default(&self) -> Zone {
        self.default.clone()
    }

    /// Returns whether the zone is known.
    pub fn set_default(&mut self, name: &str) -> bool {
        self.find(name).map(|zone| self.default = zone).is_some()
    }

    /// Returns `None` for an unknown name, and reports the name once.
    pub fn get(&mut self, name: &str, line: usize, passed_over: &mut PassedOver) -> Option<Zone> {
        if let Some(zone) = self.found.get(name) {
            return zone.clone();
        }
        let zone = self.find(name);
        if zone.is_none() {
            passed_over.add(line, format_args!("the time zone {} is unknown", quote(name)));
        } else if self.definitions.ambiguous.contains(name) {
            let name = quote(name);
            passed_over.add(
                line,
                format_args!("the time zone {name} has different definitions; the first one applies"),
            );
        }
        let has_room = self.found.len() < MAX_FOUND && name.len() <= MAX_NAME_BYTES;
        if has_room || self.definitions.components.contains_key(name) {
            self.found.insert(name.to_owned(), zone.clone());
        }
        zone
    }

    /// Places and Windows names are unambiguous, and definitions of them often lack past or future changes. Short names such
    /// as `EST` may be defined in another way than in the database.
    pub fn find(&self, name: &str) -> Option<Zone> {
        let defined = || Definition::parse(self.definitions.components.get(name)?);
        place(name)
            .or_else(|| defined().map(Arc::new).map(Zone::Defined))
            .or_else(|| known(name.rsplit('/').next()?))
            .or_else(|| city(name))
    }
}

/// Returns the zone with the name of a place, or with a name of Windows.
fn place(name: &str) -> Option<Zone> {
    // Some programs write a path before the name: `/freeassociation.sourceforge.net/Europe/Berlin`.
    let ends = name.match_indices('/').map(|(at, _)| &name[at + 1..]);
    let mut places = std::iter::once(name).chain(ends).filter(|name| name.contains('/')).take(8);
    places.find_map(known).or_else(|| known(iana_name(name)?))
}

/// Returns the zone of the first known city in a name that Outlook shows: `(UTC+01:00) Amsterdam, Berlin, Bern`.
fn city(name: &str) -> Option<Zone> {
    let (_, cities) = name
        .split_once(") ")
        .filter(|(offset, _)| ["(UTC", "(GMT"].iter().any(|base| offset.starts_with(base)))?;
    let in_region = |city: &str| {
        let regions = ["Europe", "Asia", "Australia", "Africa", "America", "Pacific"];
        regions.iter().find_map(|region| known(&format!("{region}/{}", city.trim().replace(' ', "_"))))
    };
    cities.split(',').take(8).find_map(in_region)
}

/// The system's database gets new rules earlier than the copy in the binary. Its `localtime` differs between hosts.
fn known(name: &str) -> Option<Zone> {
    let of_system = jiff::tz::db().get(name).ok().filter(|_| !name.eq_ignore_ascii_case("localtime"));
    of_system.or_else(|| TimeZoneDatabase::bundled().get(name).ok()).map(Zone::Known)
}

impl Zone {
    pub const UTC: Zone = Zone::Known(TimeZone::UTC);

    /// Converts a local time. One that a change skips has the offset before the change; one that occurs twice is the first
    /// (RFC 5545 section 3.3.5).
    pub fn instant(&self, local: DateTime) -> Instant {
        match self {
            Zone::Known(zone) => {
                let instant = zone.to_ambiguous_timestamp(local).compatible();
                instant.map_or(Instant::MAX, Timestamp::as_second)
            }
            Zone::Defined(definition) => {
                let index = definition.changes.partition_point(|change| change.from <= local);
                Zone::UTC.instant(local).saturating_sub(definition.offset(index))
            }
        }
    }

    /// Returns the end of an event. Its whole days are added to the local time, the rest to the instant.
    pub fn end(&self, start: DateTime, length: Length) -> Instant {
        self.instant(start.saturating_add(length.days.days())).saturating_add(length.seconds)
    }

    pub fn local(&self, instant: Instant) -> DateTime {
        let (zone, offset) = match self {
            Zone::Known(zone) => (zone, 0),
            Zone::Defined(definition) => {
                let index = definition.changes.partition_point(|change| change.at <= instant);
                (&TimeZone::UTC, definition.offset(index))
            }
        };
        let at = Timestamp::from_second(instant.saturating_add(offset));
        at.map_or(if instant < 0 { DateTime::MIN } else { DateTime::MAX }, |at| zone.to_datetime(at))
    }
}

impl Definition {
    fn parse(component: &Component) -> Option<Definition> {
        let [from, until] = [YEARS.0, YEARS.1].map(|year| date(year, 1, 1).at(0, 0, 0, 0));
        let mut work = MAX_WORK;
        let mut changes = Vec::new();
        for part in &component.parts {
            let offset = |name| parse_offset(&part.property(name)?.value);
            let (before, after) = (offset("TZOFFSETFROM")?, offset("TZOFFSETTO")?);
            let start = Moment::parse(&part.property("DTSTART")?.value)?.written();
            let mut onsets = vec![start];
            for rule in part.all("RRULE") {
                let to_local = |until: DateTime| until.saturating_add(before.seconds());
                let rule = Rule::parse(&rule.value, start, to_local, Counting::ALL, &mut work).ok()?;
                let from = from.min(rule.end().saturating_sub(2.years()));
                onsets.extend(rule.occurrences(from, until, MAX_CHANGES, &mut work));
            }
            let dates = part.all("RDATE").flat_map(|dates| dates.value.split(','));
            onsets.extend(dates.filter_map(Moment::parse).map(Moment::written));
            if work == 0 || changes.len() + onsets.len() > MAX_CHANGES {
                return None;
            }
            changes.extend(onsets.into_iter().map(|onset| {
                let change = Change {
                    at: Zone::UTC.instant(onset) - before,
                    from: onset.saturating_add((after - before).max(0).seconds()),
                    offset: after,
                };
                (change, before)
            }));
        }
        changes.sort_unstable();
        let first = changes.first()?.1;
        Some(Definition { first, changes: changes.into_iter().map(|(change, _)| change).collect() })
    }

    /// Returns the offset after the first `changes`.
    fn offset(&self, changes: usize) -> i64 {
        changes.checked_sub(1).map_or(self.first, |last| self.changes[last].offset)
    }
}
