//! Reads events and published busy times (RFC 5545 sections 3.6.1 and 3.6.4).

use std::collections::BTreeSet;

use jiff::civil::{DateTime, Time};

use crate::EventKind;
use crate::component::{Component, Property};
use crate::identity::{Occurrence, Uid};
use crate::passed_over::{PassedOver, quote};
use crate::rule::{Counting, Rule, Work};
use crate::timeline::Appearance;
use crate::value::{Length, Moment};
use crate::zone::{Instant, Zone, Zones};

/// An event without its repetitions.
#[derive(Debug)]
pub struct Event {
    /// `None` if the event does not keep the user busy.
    pub appearance: Option<Appearance>,
    pub start: DateTime,
    pub zone: Zone,
    pub length: Length,
    pub is_all_day: bool,
    /// The event has no zone of its own.
    pub is_floating: bool,
}

/// When an event takes place again, and when not.
#[derive(Debug, Default)]
pub struct Repetitions {
    /// Each RDATE, perhaps with an end of its own.
    pub dates: Vec<(DateTime, Option<Instant>)>,
    pub rules: Vec<Rule>,
    pub excluded: BTreeSet<Occurrence>,
    /// EXRULE (RFC 2445 section 4.8.5.2).
    pub excluding_rules: Vec<Rule>,
}

/// Reads the events of a file, one after the other.
pub struct EventReader {
    pub zones: Zones,
    pub passed_over: PassedOver,
    /// The addresses of the user, in lower case.
    pub owner: Vec<String>,
    /// The private series. A changed occurrence of one may lack CLASS.
    pub private: BTreeSet<Uid>,
}

/// The properties of events that are read.
pub const PROPERTIES: [&str; 20] = [
    "ATTENDEE",
    "CLASS",
    "DTEND",
    "DTSTAMP",
    "DTSTART",
    "DURATION",
    "EXDATE",
    "EXRULE",
    "FREEBUSY",
    "RDATE",
    "RECURRENCE-ID",
    "RRULE",
    "SEQUENCE",
    "STATUS",
    "SUMMARY",
    "TRANSP",
    "UID",
    "X-MICROSOFT-CDO-BUSYSTATUS",
    "X-MICROSOFT-CDO-INTENDEDSTATUS",
    "X-NEXTCLOUD-OUT-OF-OFFICE",
];

/// The longest summary, in characters. A status has less space than an event.
const MAX_SUMMARY: usize = 200;
/// The most RRULEs of an event, and the most EXRULEs.
const MAX_RULES: usize = 16;

impl EventReader {
    /// Reads a VEVENT. Returns the reason if it is passed over.
    pub fn single(&mut self, component: &Component) -> Result<Event, String> {
        let appearance = self.appearance(component);
        let original = component.property("RECURRENCE-ID");
        original.map(moment).transpose()?;
        // A cancellation needs no DTSTART (RFC 5546 section 3.2.5).
        let property = component.property("DTSTART").or(original.filter(|_| appearance.is_none()));
        let property = property.ok_or("it has no DTSTART")?;
        let start = moment(property)?;
        let own_zone = match start {
            Moment::Date(_) => None,
            Moment::Local(_) => self.named_zone(property, component.line),
            Moment::Utc(_) => Some(Zone::UTC),
        };
        let (is_floating, zone) = (own_zone.is_none(), own_zone.unwrap_or_else(|| self.zones.default()));
        let (length, is_all_day) = (self.length(component, start, &zone)?, matches!(start, Moment::Date(_)));
        Ok(Event { appearance, start: start.written(), zone, length, is_all_day, is_floating })
    }

    /// Returns `None` if an event does not keep the user busy.
    pub fn appearance(&self, component: &Component) -> Option<Appearance> {
        let has_declined = component.all("ATTENDEE").any(|attendee| {
            attendee.parameter("PARTSTAT").is_some_and(|status| status.eq_ignore_ascii_case("DECLINED"))
                && attendee.address().is_some_and(|address| self.owner.contains(&address))
        });
        let kind = kind(component).filter(|_| !has_declined)?;
        let is_private =
            is_private(component) || Uid::of(component).is_some_and(|uid| self.private.contains(&uid));
        let summary =
            component.property("SUMMARY").filter(|summary| !is_private && !summary.value.is_empty());
        let summary = summary.map(|summary| summary.value.chars().take(MAX_SUMMARY).collect::<String>());
        Some(Appearance { kind, summary: summary.map(Into::into) })
    }

    /// Reads the repetitions of an event that matter before `until`. What is damaged here does not affect the other occurrences.
    pub fn repetitions(
        &mut self,
        event: &Event,
        component: &Component,
        until: Instant,
        work: &mut Work,
    ) -> Repetitions {
        let (line, until) = (component.line, event.zone.local(until));
        let mut repetitions = Repetitions {
            rules: self.rules(event, component, "RRULE", until, work),
            excluding_rules: self.rules(event, component, "EXRULE", until, work),
            ..Repetitions::default()
        };
        for property in component.all("RDATE") {
            let zone = self.named_zone(property, line).unwrap_or_else(|| event.zone.clone());
            repetitions.dates.extend(self.list(property, line, |text| match Moment::parse(text) {
                Some(Moment::Date(date)) => Some((date.to_datetime(event.start.time()), None)),
                _ => period(text, &zone).map(|(start, end)| (event.zone.local(start), end)),
            }));
        }
        for property in component.all("EXDATE") {
            let zone = self.named_zone(property, line);
            let moments = self.list(property, line, Moment::parse).into_iter();
            repetitions.excluded.extend(moments.flat_map(|moment| Occurrence::named(moment, zone.as_ref())));
        }
        repetitions
    }

    /// Reads the times of a FREEBUSY property, unless they are free.
    pub fn published(
        &mut self,
        times: &Property,
        line: usize,
    ) -> Option<(EventKind, Vec<(Instant, Instant)>)> {
        let kind = match times.parameter("FBTYPE").map(str::to_ascii_uppercase).as_deref() {
            Some("FREE") => return None,
            // Exchange publishes this type while the user is out of office.
            Some("BUSY-UNAVAILABLE") => EventKind::Away,
            _ => EventKind::Meeting,
        };
        let zone = self.named_zone(times, line).unwrap_or_else(|| self.zones.default());
        let whole = |text: &str| period(text, &zone).and_then(|(start, end)| Some((start, end?)));
        Some((kind, self.list(times, line, whole)))
    }

    /// Returns the zone that the TZID of a property names.
    pub fn named_zone(&mut self, property: &Property, line: usize) -> Option<Zone> {
        self.zones.get(property.parameter("TZID")?, line, &mut self.passed_over)
    }

    fn rules(
        &mut self,
        event: &Event,
        component: &Component,
        name: &str,
        until: DateTime,
        work: &mut Work,
    ) -> Vec<Rule> {
        let to_local = |until: DateTime| {
            // The time has no meaning for whole days, and many programs write it without a conversion.
            let time = until.time();
            let is_written = event.is_all_day && (time == Time::midnight() || time.second() == 59);
            if is_written { until } else { event.zone.local(Zone::UTC.instant(until)) }
        };
        let effect = match component.all(name).count() {
            1 if name == "RRULE" => "this event is not repeated",
            _ => "a rule of this event is passed over",
        };
        let mut rules = Vec::new();
        for property in component.all(name) {
            let counting = Counting { until, includes_start: name == "RRULE" && rules.is_empty() };
            // RFC 5545 section 3.3.10.
            let parts = property.value.split(';').filter(|part| !(event.is_all_day && selects_times(part)));
            let rule = if rules.len() < MAX_RULES {
                Rule::parse(&Vec::from_iter(parts).join(";"), event.start, to_local, counting, work)
                    .map_err(|reason| format!("in its {name} {reason}"))
            } else {
                Err(format!("the event has more than {MAX_RULES} of {name}"))
            };
            match rule {
                Ok(rule) => rules.push(rule),
                Err(reason) => {
                    self.passed_over.add(component.line, format_args!("{effect}, because {reason}"))
                }
            }
        }
        rules
    }

    /// Parses the values of a list, and reports the invalid ones.
    fn list<T>(&mut self, property: &Property, line: usize, parse: impl Fn(&str) -> Option<T>) -> Vec<T> {
        let values = property.value.split(',').filter(|text| !text.trim().is_empty());
        let parsed = values.filter_map(|text| {
            let value = parse(text);
            if value.is_none() {
                let (name, text) = (property.name, quote(text));
                self.passed_over
                    .add(line, format_args!("the {name} {text} is passed over, because it is invalid"));
            }
            value
        });
        parsed.collect()
    }

    fn length(&mut self, component: &Component, start: Moment, zone: &Zone) -> Result<Length, String> {
        let duration = component.property("DURATION");
        let duration =
            duration.map(|property| Length::parse(&property.value).ok_or_else(|| invalid(property)));
        let end = component.property("DTEND").map(|property| {
            let zone = self.named_zone(property, component.line).unwrap_or_else(|| zone.clone());
            moment(property).map(|end| (end, zone))
        });
        let (end, duration) = (end.transpose()?, duration.transpose()?);
        match (start, end, duration) {
            (Moment::Date(start), end, duration) => {
                let days =
                    end.map(|(end, _)| start.until(end.written().date()).map_or(0, |span| span.get_days()));
                let days = days.map(i64::from).or(duration.map(|duration| duration.days));
                // Some programs write the day itself as its end.
                Ok(Length::days(days.unwrap_or(1).max(1)))
            }
            (_, Some((end, end_zone)), _) => match instant(end, &end_zone) - instant(start, zone) {
                seconds @ 0.. => Ok(Length::seconds(seconds)),
                _ => Err("it ends before it begins".to_owned()),
            },
            (_, None, duration) => Ok(duration.unwrap_or_default()),
        }
    }
}

/// Returns whether a part of a rule selects times within a day.
fn selects_times(part: &str) -> bool {
    let name = part.split('=').next().unwrap_or_default().trim();
    ["BYHOUR", "BYMINUTE", "BYSECOND"].iter().any(|known| name.eq_ignore_ascii_case(known))
}

impl Event {
    pub fn begin(&self) -> Instant {
        self.zone.instant(self.start)
    }
}

/// Returns whether and how an event keeps its user busy. A tentative one does (RFC 5545 section 3.2.9).
fn kind(component: &Component) -> Option<EventKind> {
    let has = |name, value| component.property(name).is_some_and(|property| property.is(value));
    let outlook = ["X-MICROSOFT-CDO-BUSYSTATUS", "X-MICROSOFT-CDO-INTENDEDSTATUS"];
    let status = outlook.iter().find_map(|name| component.property(name));
    let is = |value| status.is_some_and(|status| status.is(value));
    let is_free =
        has("STATUS", "CANCELLED") || has("TRANSP", "TRANSPARENT") || is("FREE") || is("WORKINGELSEWHERE");
    let is_away = is("OOF") || component.property("X-NEXTCLOUD-OUT-OF-OFFICE").is_some();
    (!is_free).then_some(if is_away { EventKind::Away } else { EventKind::Meeting })
}

fn moment(property: &Property) -> Result<Moment, String> {
    Moment::parse(&property.value).ok_or_else(|| invalid(property))
}

fn invalid(property: &Property) -> String {
    format!("its {} {} is invalid", property.name, quote(&property.value))
}

/// `zone`: of a time that is not in UTC.
pub fn instant(moment: Moment, zone: &Zone) -> Instant {
    match moment {
        Moment::Utc(at) => Zone::UTC.instant(at),
        moment => zone.instant(moment.written()),
    }
}

/// Reads a time or a period; a period has an end or a duration (RFC 5545 section 3.3.9).
fn period(text: &str, zone: &Zone) -> Option<(Instant, Option<Instant>)> {
    let Some((start, end)) = text.split_once('/') else {
        return Some((instant(Moment::parse(text)?, zone), None));
    };
    let start = instant(Moment::parse(start)?, zone);
    let end = match Length::parse(end) {
        Some(length) => zone.end(zone.local(start), length),
        None => instant(Moment::parse(end)?, zone),
    };
    (start <= end).then_some((start, Some(end)))
}

pub fn is_private(component: &Component) -> bool {
    component.property("CLASS").is_some_and(|class| !class.is("PUBLIC") && !class.is(""))
}
