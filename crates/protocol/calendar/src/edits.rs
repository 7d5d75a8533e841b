//! The second pass over a file: which events replace other events, or occurrences of them.
//!
//! An event is identified by UID and RECURRENCE-ID. Of several with one identity the highest SEQUENCE counts (RFC 5546 section
//! 2.1.5). With RANGE=THISANDFUTURE an event also changes all later occurrences (RFC 5545 section 3.8.4.4).

use std::cmp::Reverse;
use std::collections::BTreeMap;

use jiff::civil::Date;

use crate::BadCalendar;
use crate::component::{Component, Property, read_components};
use crate::event::{self, Event, EventReader};
use crate::file::Packed;
use crate::identity::{Occurrence, Uid, hash};
use crate::value::Moment;
use crate::zone::{Instant, Zone};

/// Has hashes instead of UIDs, so that an event takes less memory here than in the file.
#[derive(Debug, Default)]
pub struct Edits {
    /// In order, so the newest version of an identity is the first.
    versions: Vec<(Identity, Reverse<Version>)>,
    /// The EXDATEs of edited series with their SEQUENCE, in order. They outdate older changes of these occurrences.
    removals: Vec<(Identity, u32)>,
    /// The last days of edited series that are cancelled or have an UNTIL, by their SEQUENCE. They outdate older changes of later days.
    last_days: BTreeMap<(Uid, u32), Date>,
    tails: BTreeMap<Uid, Tails>,
}

/// The changes of all later occurrences of one series.
#[derive(Debug, Default)]
pub struct Tails {
    /// In the order of `from`.
    all: Vec<Tail>,
    /// How far from its original begin a changed occurrence may begin or end, in seconds.
    pub reach: i64,
}

/// An event with RANGE=THISANDFUTURE.
#[derive(Debug)]
pub struct Tail {
    /// The original begin of the first occurrence that is changed.
    pub from: Instant,
    pub event: Event,
    version: (Identity, Version),
}

/// How an event relates to the others with its identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rank {
    Newest,
    /// Another event has the same version.
    Tied,
    Outdated,
}

type Identity = u64;
/// SEQUENCE, and the seconds of DTSTAMP.
type Version = (u32, u32);

const MAX_REMOVALS: usize = 100_000;
const MAX_LAST_DAYS: usize = 20_000;
const MAX_TAILS: usize = 5_000;

impl Uid {
    /// Returns the identities of an event, the exact one first; none if its RECURRENCE-ID is invalid.
    fn identities(self, component: &Component, reader: &mut EventReader) -> Vec<Identity> {
        let Some(original) = component.property("RECURRENCE-ID") else { return vec![self.identity(None)] };
        self.named_in(original, component.line, reader).take(2).collect()
    }

    /// Returns the identities of the occurrences that a property may name.
    fn named_in<'p>(
        self,
        property: &'p Property,
        line: usize,
        reader: &mut EventReader,
    ) -> impl Iterator<Item = Identity> + use<'p> {
        let zone = reader.named_zone(property, line);
        let moments = property.value.split(',').filter_map(Moment::parse);
        let names = moments.flat_map(move |moment| Occurrence::named(moment, zone.as_ref()));
        names.map(move |name| self.identity(Some(name)))
    }

    fn identity(self, occurrence: Option<Occurrence>) -> Identity {
        hash((self, occurrence))
    }
}

impl Edits {
    /// `identities`: how many the file has at most.
    pub fn of(
        file: &mut Packed<'_>,
        identities: usize,
        reader: &mut EventReader,
    ) -> Result<Edits, BadCalendar> {
        let (mut versions, mut removals, mut tails) =
            (Vec::with_capacity(identities), Vec::new(), Vec::new());
        let mut last_days = BTreeMap::new();
        read_components(file, &event::PROPERTIES, &mut |component| {
            let Some(uid) = Uid::of(&component).filter(|_| component.flaw.is_none()) else { return };
            let (identities, version) = (uid.identities(&component, reader), version(&component));
            versions.extend(identities.iter().map(|identity| (*identity, Reverse(version))));
            let Some(original) = component.property("RECURRENCE-ID") else {
                if event::is_private(&component) && component.property("RRULE").is_some() {
                    reader.private.insert(uid);
                }
                if version.0 > 0 && last_days.len() < MAX_LAST_DAYS {
                    last_days.extend(last_day(&component).map(|day| ((uid, version.0), day)));
                }
                for dates in component.all("EXDATE").filter(|_| version.0 > 0) {
                    let named =
                        uid.named_in(dates, component.line, reader).take(MAX_REMOVALS - removals.len());
                    removals.extend(named.map(|identity| (identity, version.0)));
                }
                return;
            };
            let Some(range) = original.parameter("RANGE") else { return };
            let reason = if !range.eq_ignore_ascii_case("THISANDFUTURE") {
                "only RANGE=THISANDFUTURE is supported"
            } else if tails.len() == MAX_TAILS {
                "too many events have a RANGE"
            } else {
                let tail = identities.first().and_then(|own| Tail::read(&component, (*own, version), reader));
                return tails.extend(tail.map(|tail| (uid, tail)));
            };
            let reason = format_args!("this event changes only one occurrence, because {reason}");
            reader.passed_over.add(component.line, reason);
        })?;
        versions.sort_unstable();
        removals.sort_unstable();
        tails.sort_by_key(|(_, tail)| tail.from);
        let mut edits = Edits { versions, removals, last_days, tails: BTreeMap::new() };
        for (uid, tail) in tails {
            if edits.rank_of(tail.version) != Rank::Outdated {
                let shift = tail.event.begin().saturating_sub(tail.from).saturating_abs();
                let tails = edits.tails.entry(uid).or_default();
                tails.reach = tails.reach.max(shift.saturating_add(tail.event.length.whole_days() * 86_400));
                tails.all.push(tail);
            }
        }
        Ok(edits)
    }

    pub fn rank(&self, uid: Uid, component: &Component, reader: &mut EventReader) -> Rank {
        if self.follows_series(uid, component) {
            return Rank::Outdated;
        }
        let own = uid.identities(component, reader).first().copied();
        own.map_or(Rank::Newest, |identity| self.rank_of((identity, version(component))))
    }

    /// Returns whether another event replaces an occurrence of a series.
    pub fn replaces(&self, uid: Uid, occurrence: Occurrence) -> bool {
        self.versions_of(uid.identity(Some(occurrence))).next().is_some()
    }

    /// Returns whether the series of a changed occurrence has a higher SEQUENCE than the change.
    pub fn has_newer_series(&self, uid: Uid, change: &Component) -> bool {
        self.versions_of(uid.identity(None)).next().is_some_and(|series| series.0 > version(change).0)
    }

    pub fn tails(&self, uid: Uid) -> Option<&Tails> {
        self.tails.get(&uid)
    }

    /// Returns whether a change is of an occurrence after the end of a newer version of its series.
    fn follows_series(&self, uid: Uid, change: &Component) -> bool {
        let original = change.property("RECURRENCE-ID").and_then(|original| Moment::parse(&original.value));
        let newer = self.versions_of(uid.identity(None)).next().filter(|series| series.0 > version(change).0);
        let last_day = newer.and_then(|series| self.last_days.get(&(uid, series.0)));
        original.zip(last_day).is_some_and(|(original, last_day)| original.written().date() > *last_day)
    }

    fn rank_of(&self, (identity, own): (Identity, Version)) -> Rank {
        let later = self.removals.partition_point(|removal| *removal <= (identity, own.0));
        if self.removals.get(later).is_some_and(|(removed, _)| *removed == identity) {
            return Rank::Outdated;
        }
        let mut versions = self.versions_of(identity);
        match (versions.next(), versions.next()) {
            (Some(newest), _) if newest > own => Rank::Outdated,
            (_, Some(second)) if second == own => Rank::Tied,
            _ => Rank::Newest,
        }
    }

    fn versions_of(&self, identity: Identity) -> impl Iterator<Item = Version> {
        let first = self.versions.partition_point(|(other, _)| *other < identity);
        self.versions[first..]
            .iter()
            .map_while(move |(other, version)| (*other == identity).then_some(version.0))
    }
}

impl Tails {
    /// Returns the change that applies to the occurrence with this original begin.
    pub fn at(&self, begin: Instant) -> Option<&Tail> {
        self.all[..self.all.partition_point(|tail| tail.from <= begin)].last()
    }
}

impl Tail {
    /// The last pass reports why an event cannot be read.
    fn read(component: &Component, version: (Identity, Version), reader: &mut EventReader) -> Option<Tail> {
        let (event, original) = (reader.single(component).ok()?, component.property("RECURRENCE-ID")?);
        let zone = reader.named_zone(original, component.line).filter(|_| !event.is_all_day);
        let from = match Moment::parse(&original.value)? {
            Moment::Date(date) => event.zone.instant(date.to_datetime(event.start.time())),
            moment => event::instant(moment, zone.as_ref().unwrap_or(&event.zone)),
        };
        if component.property("RRULE").is_some() {
            reader.passed_over.add(component.line, "the RRULE beside a RANGE is passed over");
        }
        Some(Tail { from, event, version })
    }
}

/// DTSTAMP decides only between changes of one occurrence, because some programs give different events the same UID.
/// Returns the last day on which a series may have an occurrence, in any zone.
fn last_day(series: &Component) -> Option<Date> {
    let rule = series.property("RRULE")?;
    if series.property("STATUS").is_some_and(|status| status.is("CANCELLED")) {
        return Some(Date::MIN);
    }
    let is_only_rule = series.all("RRULE").count() == 1 && series.property("RDATE").is_none();
    let until =
        rule.value.split(';').find_map(|part| part.strip_prefix("UNTIL=")).filter(|_| is_only_rule)?;
    Moment::parse(until)?.written().date().tomorrow().ok()
}

fn version(component: &Component) -> Version {
    let sequence = component.property("SEQUENCE").and_then(|sequence| sequence.value.parse().ok());
    let stamp = component.property("RECURRENCE-ID").and(component.property("DTSTAMP"));
    let seconds =
        |stamp: &Property| Zone::UTC.instant(Moment::parse(&stamp.value)?.written()).try_into().ok();
    (sequence.unwrap_or(0), stamp.and_then(seconds).unwrap_or(0))
}
