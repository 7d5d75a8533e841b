//! The first pass over a file: its time zones, and whose calendar it is. Both may stand anywhere in the file.

use std::collections::{BTreeMap, BTreeSet};

use crate::BadCalendar;
use crate::component::{Component, Property, read_components};
use crate::file::Packed;
use crate::zone::Definitions;

#[derive(Debug, Default)]
pub struct Survey {
    pub definitions: Definitions,
    /// X-WR-TIMEZONE.
    pub declared_zone: Option<String>,
    /// The number of events, and of the RECURRENCE-IDs in them.
    pub identities: usize,
    /// METHOD:CANCEL: the file is a message that withdraws meetings (RFC 5546 section 3.2.5).
    pub is_cancellation: bool,
    /// The address in X-WR-CALNAME. Google names the first calendar of a user by the address.
    name: Option<String>,
    zones: Counts,
    people: Counts,
    /// Whether an address of the user takes part in a meeting, or names the calendar.
    has_user: bool,
    is_calendar: bool,
}

/// The number of events for each name.
#[derive(Debug, Default)]
struct Counts(BTreeMap<String, usize>);

const PROPERTIES: [&str; 12] = [
    "ATTENDEE",
    "DTSTART",
    "METHOD",
    "ORGANIZER",
    "RDATE",
    "RECURRENCE-ID",
    "RRULE",
    "TZID",
    "TZOFFSETFROM",
    "TZOFFSETTO",
    "X-WR-CALNAME",
    "X-WR-TIMEZONE",
];
/// Further names are not counted. The most frequent name is among the first ones.
const MAX_NAMES: usize = 10_000;
const MAX_NAME_BYTES: usize = 254;

impl Survey {
    /// `user`: the addresses of the user, in lower case.
    pub fn of(file: &mut Packed<'_>, user: &[String]) -> Result<Survey, BadCalendar> {
        let mut survey = Survey::default();
        read_components(file, &PROPERTIES, &mut |component| survey.add(component, user))?;
        if survey.is_calendar { Ok(survey) } else { Err(BadCalendar::NotCalendar) }
    }

    /// Returns the address that the file suggests, unless the file has an address of the user: the address in the name of the
    /// calendar, or the address that takes part in more meetings than any other.
    pub fn guess_owner(&self) -> Option<String> {
        let mut frequent = self.people.most_frequent();
        let only = frequent.next().filter(|_| frequent.next().is_none());
        self.name.clone().or(only).filter(|_| !self.has_user)
    }

    /// Returns whether meetings have participants, but none with an address of the user.
    pub fn lacks_user(&self) -> bool {
        !self.has_user && !self.people.0.is_empty()
    }

    /// Returns the time zone that most events name.
    pub fn usual_zone(&self) -> Option<String> {
        self.zones.most_frequent().last()
    }

    fn add(&mut self, component: Component, user: &[String]) {
        // Some programs write events without a calendar around them.
        self.is_calendar |= matches!(&*component.name, "VCALENDAR" | "VEVENT" | "VFREEBUSY");
        match &*component.name {
            "VCALENDAR" => {
                let name = component.property("X-WR-CALNAME").and_then(Property::address);
                let zone = component.property("X-WR-TIMEZONE").filter(|zone| !zone.value.is_empty());
                self.is_cancellation |=
                    component.property("METHOD").is_some_and(|method| method.is("CANCEL"));
                self.has_user |= name.as_ref().is_some_and(|name| user.contains(name));
                self.name = self.name.take().or(name.filter(|name| !name.contains(' ')));
                self.declared_zone = self.declared_zone.take().or(zone.map(|zone| zone.value.clone()));
            }
            "VTIMEZONE" => self.definitions.add(component),
            "VEVENT" => {
                self.identities += 1 + usize::from(component.property("RECURRENCE-ID").is_some());
                if let Some(zone) = component.property("DTSTART").and_then(|start| start.parameter("TZID")) {
                    self.zones.add(zone);
                }
                let people = component.all("ATTENDEE").chain(component.all("ORGANIZER"));
                for address in people.filter_map(Property::address).collect::<BTreeSet<_>>() {
                    self.has_user |= user.contains(&address);
                    self.people.add(&address);
                }
            }
            _ => {}
        }
    }
}

impl Counts {
    fn add(&mut self, name: &str) {
        if let Some(count) = self.0.get_mut(name) {
            *count += 1;
        } else if self.0.len() < MAX_NAMES && name.len() <= MAX_NAME_BYTES {
            self.0.insert(name.to_owned(), 1);
        }
    }

    fn most_frequent(&self) -> impl Iterator<Item = String> {
        let max = self.0.values().max();
        self.0.iter().filter(move |(_, count)| Some(*count) == max).map(|(name, _)| name.clone())
    }
}
