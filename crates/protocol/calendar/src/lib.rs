//! Reads calendars in the format iCalendar (RFC 5545), and returns when their owner is busy.
//!
//! Calendars are written by many programs and edited by hand. What is damaged in one event does not affect the others: the
//! event is passed over, and the reason returned.
//!
//! | file | what |
//! |---|---|
//! | `component` | encodings, folded lines, components and properties |
//! | `value` | dates, times and durations |
//! | `zone`, `windows_zones` | time zones |
//! | `rule` | recurrence rules |
//! | `event` | events and published busy times |
//! | `timeline` | joins the times of all events |
//! | `user_calendar` | the stored form, and the status during a meeting |
//! | `passed_over` | the reasons for what is passed over |
//!
//! Not read are EXRULE, which RFC 5545 deprecates, RECURRENCE-ID for all following occurrences (RANGE), and working hours
//! (VAVAILABILITY, RFC 7953).

mod component;
mod event;
mod passed_over;
mod rule;
mod timeline;
mod user_calendar;
mod value;
mod windows_zones;
mod zone;

use std::collections::{BTreeMap, BTreeSet};

use component::{Components, Property};
use event::{Event, EventReader};
use passed_over::PassedOver;
use presence::time::Timestamp;
use rule::Work;
use timeline::{Period, merge};
pub use user_calendar::{Meeting, UserCalendar};
use zone::{Instant, Zones};

/// The largest file, in bytes.
pub const MAX_BYTES: usize = 1 << 20;
/// The most events in a file; a repeated event is one.
pub const MAX_EVENTS: usize = 10_000;

/// What a search for busy times may cost, divided equally among the events that are repeated.
const SEARCH: Work = 2_000_000;
/// What it may cost to find the ends of all rules with COUNT in a file.
const COUNTS: Work = 10_000_000;

/// The events of a calendar that keep its owner busy.
#[derive(Debug)]
pub struct Calendar {
    events: Vec<Event>,
    /// The addresses of the owner, in lower case.
    owner: BTreeSet<String>,
}

/// A period in which the owner of the calendar is busy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Busy {
    pub from: Timestamp,
    pub until: Timestamp,
    pub kind: Kind,
    /// Of the event, if it is not private. At most 200 characters.
    pub summary: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Meeting,
    /// Out of office.
    Away,
}

/// The whole file is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadCalendar {
    #[error("the calendar has {0} bytes, and at most {MAX_BYTES} are allowed: export a shorter time")]
    TooLarge(usize),
    #[error("the calendar has {0} events, and at most {MAX_EVENTS} are allowed: export a shorter time")]
    TooManyEvents(usize),
    #[error(
        "this is not a calendar, because BEGIN:VCALENDAR is missing: export it in the format iCalendar (.ics)"
    )]
    NotCalendar,
}

impl Calendar {
    /// Reads a file. Also returns what was passed over, with the reasons, in at most 10 lines.
    pub fn parse(bytes: &[u8]) -> Result<(Calendar, Vec<String>), BadCalendar> {
        Calendar::parse_in("", bytes)
    }

    /// Reads a file whose times without a zone are in this one, unless the file names another. An empty name means UTC.
    pub fn parse_in(time_zone: &str, bytes: &[u8]) -> Result<(Calendar, Vec<String>), BadCalendar> {
        if bytes.len() > MAX_BYTES {
            return Err(BadCalendar::TooLarge(bytes.len()));
        }
        let mut passed_over = PassedOver::default();
        let components = Components::read(bytes, &mut passed_over);
        if !components.is_calendar {
            return Err(BadCalendar::NotCalendar);
        }
        let events = components.entries.iter().filter(|entry| entry.name == "VEVENT").count();
        if events > MAX_EVENTS {
            return Err(BadCalendar::TooManyEvents(events));
        }
        let zones = Zones::new(&components, time_zone, &mut passed_over);
        let mut reader = EventReader::new(&components.entries, zones, passed_over, COUNTS);
        let entries =
            components.entries.iter().filter(|entry| ["VEVENT", "VFREEBUSY"].contains(&&*entry.name));
        let events = entries.flat_map(|entry| reader.read(entry)).collect();
        let calendar = Calendar { events, owner: owner(&components).into_iter().collect() };
        Ok((calendar, reader.passed_over.into_lines()))
    }

    /// Sets the mail addresses of the owner, whose declined events are left out. Without them the owner is who the file
    /// suggests: the address in the name of the calendar, or the one that takes part in more meetings than any other.
    pub fn set_owner<'a>(&mut self, addresses: impl IntoIterator<Item = &'a str>) {
        self.owner = addresses.into_iter().map(str::to_lowercase).collect();
    }

    /// Returns the periods in which the owner is busy, in order and without overlaps, and of these the first `max`.
    ///
    /// A period is returned whole if it begins before `from` or ends after `until`. Periods that follow each other are one
    /// if they have the same kind and summary. The time is bounded: of events that are repeated very often, only the first
    /// periods are found.
    pub fn busy(&self, from: Timestamp, until: Timestamp, max: usize) -> Vec<Busy> {
        let [start, end] = [from.0 / 1000, until.0.div_ceil(1000)].map(to_instant);
        let repeated = self.events.iter().filter(|event| event.repeats_within(start, end)).count();
        let share = SEARCH / Work::try_from(repeated.max(1)).unwrap_or(Work::MAX);
        let attended =
            self.events.iter().filter(|event| !event.declined.iter().any(|one| self.owner.contains(one)));
        let periods = attended.flat_map(|event| {
            let mut work = share;
            let periods = event.periods(start, end, &mut work).into_iter();
            periods.map(move |(from, until)| Period { from, until, event })
        });
        let busy = merge(periods.collect()).into_iter().map(|period| Busy {
            from: to_timestamp(period.from),
            until: to_timestamp(period.until),
            kind: period.event.kind,
            summary: period.event.summary.clone(),
        });
        busy.filter(|busy| busy.from < until && busy.until > from).take(max).collect()
    }
}

/// Returns the address of the owner if the file suggests one. Google names the first calendar of a user by the address.
fn owner(components: &Components) -> Option<String> {
    let name = components.properties.iter().find(|property| property.name == "X-WR-CALNAME");
    let named =
        name.map(|name| name.value.to_lowercase()).filter(|name| name.contains('@') && !name.contains(' '));
    named.or_else(|| {
        let mut meetings = BTreeMap::<String, usize>::new();
        for event in &components.entries {
            let people = event.all("ATTENDEE").chain(event.all("ORGANIZER"));
            for address in people.filter_map(Property::address).collect::<BTreeSet<_>>() {
                *meetings.entry(address).or_default() += 1;
            }
        }
        let max = *meetings.values().max()?;
        let mut frequent = meetings.into_iter().filter(|(_, meetings)| *meetings == max);
        frequent.next().filter(|_| frequent.next().is_none()).map(|(address, _)| address)
    })
}

/// Seconds of a time that a caller passes, within the years of the calendar.
fn to_instant(seconds: u64) -> Instant {
    const YEAR_9900: Instant = 250_246_281_600;
    Instant::try_from(seconds).map_or(YEAR_9900, |seconds| seconds.min(YEAR_9900))
}

fn to_timestamp(instant: Instant) -> Timestamp {
    Timestamp(u64::try_from(instant).unwrap_or(0).saturating_mul(1000))
}
