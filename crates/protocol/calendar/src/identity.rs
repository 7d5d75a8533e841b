//! What names an event, and one of its occurrences.

use std::hash::{DefaultHasher, Hash, Hasher};

use jiff::civil::{Date, DateTime, Time};

use crate::component::Component;
use crate::value::Moment;
use crate::zone::{Instant, Zone};

/// An occurrence, as EXDATE or RECURRENCE-ID names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Occurrence {
    At(Instant),
    /// A time without a zone is in the zone of the series.
    Local(DateTime),
    /// Some programs write the date alone, also of events with a time.
    On(Date),
    /// Exchange names a whole day by its midnight in some zone.
    WholeDay(Date),
}

impl Occurrence {
    /// Returns what a value may name, the exact meaning first. `zone` is that of TZID.
    pub fn named(moment: Moment, zone: Option<&Zone>) -> impl Iterator<Item = Occurrence> + use<> {
        let exact = match (moment, zone) {
            (Moment::Date(date), _) => Occurrence::On(date),
            (Moment::Utc(at), _) => Occurrence::At(Zone::UTC.instant(at)),
            (Moment::Local(at), Some(zone)) => Occurrence::At(zone.instant(at)),
            (Moment::Local(at), None) => Occurrence::Local(at),
        };
        let at = moment.written();
        let is_midnight = at.time() == Time::midnight() && !matches!(moment, Moment::Date(_));
        std::iter::once(exact).chain(is_midnight.then_some(Occurrence::WholeDay(at.date())))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Uid(u64);

impl Uid {
    pub fn of(component: &Component) -> Option<Uid> {
        let uid = component.property("UID").filter(|uid| !uid.value.is_empty() && component.name == "VEVENT");
        uid.map(|uid| Uid(hash(&uid.value)))
    }
}

pub fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
