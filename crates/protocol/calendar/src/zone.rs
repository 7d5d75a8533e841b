//! Time zones: by their IANA names, by the names of Windows, and as a file defines them (RFC 5545 section 3.6.5).

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::civil::{DateTime, date};
use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{Timestamp, ToSpan};

use crate::component::{Component, Components, Property};
use crate::passed_over::{PassedOver, quote};
use crate::rule::{Rule, Work};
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

/// The time zones that a file names.
pub struct Zones<'f> {
    database: TimeZoneDatabase,
    definitions: BTreeMap<&'f str, &'f Component>,
    found: BTreeMap<String, Zone>,
    default: Zone,
}

/// The time zones of a file that are read from definitions.
const DEFINITIONS: usize = 100;
/// The years for which the changes of a definition are computed.
const YEARS: (i16, i16) = (1990, 2060);
/// What the changes of one definition may cost: the days of these years for several rules.
const WORK: Work = 200_000;

impl<'f> Zones<'f> {
    /// Times without a zone are in that of X-WR-TIMEZONE. Exchange and Nextcloud do not write it; then they are in the zone
    /// that most events name, else in `otherwise`.
    pub fn new(components: &'f Components, otherwise: &str, passed_over: &mut PassedOver) -> Zones<'f> {
        let definitions = components.entries.iter().filter(|entry| entry.name == "VTIMEZONE");
        let named = definitions.filter_map(|entry| Some((entry.property("TZID")?.value.as_str(), entry)));
        let mut zones = Zones {
            database: TimeZoneDatabase::bundled(),
            definitions: named.take(DEFINITIONS).collect(),
            found: BTreeMap::new(),
            default: Zone::UTC,
        };
        let mut events = BTreeMap::<&str, usize>::new();
        for start in components.entries.iter().filter_map(|entry| entry.property("DTSTART")) {
            if let Some(name) = start.parameter("TZID") {
                *events.entry(name).or_default() += 1;
            }
        }
        let declared = components.properties.iter().find(|property| property.name == "X-WR-TIMEZONE");
        let usual = events.into_iter().max_by_key(|(_, events)| *events).map(|(name, _)| name);
        let otherwise = Some(otherwise).filter(|name| !name.is_empty());
        if let Some(name) = declared.map(|property| property.value.as_str()).or(usual).or(otherwise) {
            zones.default = zones.get(name, 1, passed_over);
        }
        zones
    }

    /// Returns the zone in which a property has its times, if these are not in UTC.
    pub fn of(&mut self, property: &Property, line: usize, passed_over: &mut PassedOver) -> Zone {
        match property.parameter("TZID") {
            Some(name) => self.get(name, line, passed_over),
            None => self.default.clone(),
        }
    }

    pub fn default(&self) -> Zone {
        self.default.clone()
    }

    fn get(&mut self, name: &str, line: usize, passed_over: &mut PassedOver) -> Zone {
        if let Some(zone) = self.found.get(name) {
            return zone.clone();
        }
        let zone = self.find(name).unwrap_or_else(|| {
            passed_over.add(line, format_args!("the time zone {} is unknown", quote(name)));
            self.default.clone()
        });
        self.found.insert(name.to_owned(), zone.clone());
        zone
    }

    /// Places and Windows names are unambiguous, and definitions of them often lack past or future changes. Short names such
    /// as `EST` may be defined in another way than in the database.
    fn find(&self, name: &str) -> Option<Zone> {
        let known = |name: &str| self.database.get(name).ok().map(Zone::Known);
        // Some programs write a path before the name: `/freeassociation.sourceforge.net/Europe/Berlin`.
        let ends = name.match_indices('/').map(|(at, _)| &name[at + 1..]);
        let mut places = std::iter::once(name).chain(ends).filter(|name| name.contains('/')).take(8);
        places
            .find_map(known)
            .or_else(|| known(iana_name(name)?))
            .or_else(|| Definition::parse(self.definitions.get(name)?).map(Arc::new).map(Zone::Defined))
            .or_else(|| known(name.rsplit('/').next()?))
    }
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
        let instant = Timestamp::from_second(instant.saturating_add(offset));
        instant.map_or(DateTime::MAX, |instant| zone.to_datetime(instant))
    }
}

impl Definition {
    fn parse(component: &Component) -> Option<Definition> {
        let [from, until] = [YEARS.0, YEARS.1].map(|year| date(year, 1, 1).at(0, 0, 0, 0));
        let mut work = WORK;
        let mut changes = Vec::new();
        for part in &component.parts {
            let offset = |name| parse_offset(&part.property(name)?.value);
            let (before, after) = (offset("TZOFFSETFROM")?, offset("TZOFFSETTO")?);
            let start = Moment::parse(&part.property("DTSTART")?.value)?.written();
            let mut onsets = vec![start];
            if let Some(rule) = part.property("RRULE") {
                let to_local = |until: DateTime| until.saturating_add(before.seconds());
                let rule = Rule::parse(&rule.value, start, to_local, &mut work).ok()?;
                onsets.extend(rule.occurrences(from, until, usize::MAX, &mut work));
            }
            let dates = part.all("RDATE").flat_map(|dates| dates.value.split(','));
            onsets.extend(dates.filter_map(Moment::parse).map(Moment::written));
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
