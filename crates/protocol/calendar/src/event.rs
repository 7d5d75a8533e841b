//! Events and published busy times, as the times that they take (RFC 5545 sections 3.6.1 and 3.6.4).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::ToSpan;
use jiff::civil::{Date, DateTime, Time};

use crate::Kind;
use crate::component::{Component, Property};
use crate::passed_over::{PassedOver, quote};
use crate::rule::{Rule, Work};
use crate::value::{Length, Moment};
use crate::zone::{Instant, Zone, Zones};

/// The longest summary, in characters. A status has less space than an event.
const SUMMARY: usize = 200;

/// The cost of an occurrence, compared with that of a day without one: its time zone is applied.
const OCCURRENCE: usize = 10;

/// Something that keeps the owner of the calendar busy.
#[derive(Debug)]
pub struct Event {
    pub kind: Kind,
    pub summary: Option<String>,
    /// The addresses of those who do not take part. The owner may be one.
    pub declined: Vec<String>,
    /// DTSTART and each RDATE, perhaps with an end of its own.
    starts: Vec<(DateTime, Option<Instant>)>,
    rule: Option<Rule>,
    zone: Zone,
    length: Length,
    excluded: BTreeSet<Excluded>,
    /// Excluded because other events replace them.
    replaced: Option<Arc<BTreeSet<Excluded>>>,
}

/// An occurrence that does not take place (EXDATE), or at another time (RECURRENCE-ID).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excluded {
    At(Instant),
    /// Some programs write the date alone, also of events with a time.
    On(Date),
}

/// Reads the events of a file, one after the other.
pub struct EventReader<'f> {
    pub zones: Zones<'f>,
    pub passed_over: PassedOver,
    /// What the rules with COUNT may still cost.
    pub work: Work,
    /// The replaced occurrences, by the UID of their event.
    replaced: BTreeMap<&'f str, Arc<BTreeSet<Excluded>>>,
}

impl<'f> EventReader<'f> {
    pub fn new(events: &'f [Component], zones: Zones<'f>, passed_over: PassedOver, work: Work) -> Self {
        let mut reader = EventReader { zones, passed_over, work, replaced: BTreeMap::new() };
        let mut replaced = BTreeMap::<&str, BTreeSet<Excluded>>::new();
        for event in events {
            if let (Some(uid), Some(original)) = (event.property("UID"), event.property("RECURRENCE-ID")) {
                replaced.entry(&uid.value).or_default().extend(reader.excluded(original, event.line));
            }
        }
        reader.replaced = replaced.into_iter().map(|(uid, replaced)| (uid, Arc::new(replaced))).collect();
        reader
    }

    /// Reads a VEVENT or VFREEBUSY.
    pub fn read(&mut self, component: &Component) -> Vec<Event> {
        if component.name == "VFREEBUSY" {
            return component
                .all("FREEBUSY")
                .filter_map(|times| self.published(times, component.line))
                .collect();
        }
        let event = self.event(component).unwrap_or_else(|reason| {
            let reason = format_args!("this event is passed over, because {reason}");
            self.passed_over.add(component.line, reason);
            None
        });
        event.into_iter().collect()
    }

    /// Returns nothing if the event does not keep its owner busy, and the reason if it is passed over.
    fn event(&mut self, component: &Component) -> Result<Option<Event>, String> {
        let Some(kind) = kind(component) else { return Ok(None) };
        let property = component.property("DTSTART").ok_or("it has no DTSTART")?;
        let start = moment(property)?;
        let zone = match start {
            Moment::Date(_) => self.zones.default(),
            Moment::Local(_) => self.zones.of(property, component.line, &mut self.passed_over),
            Moment::Utc(_) => Zone::UTC,
        };
        let length = self.length(component, start, &zone)?;
        if length == Length::default() {
            return Ok(None);
        }
        let is_private =
            component.property("CLASS").is_some_and(|class| !class.is("PUBLIC") && !class.is(""));
        let summary =
            component.property("SUMMARY").filter(|summary| !is_private && !summary.value.is_empty());
        let declined = component.all("ATTENDEE").filter(|attendee| {
            attendee.parameter("PARTSTAT").is_some_and(|status| status.eq_ignore_ascii_case("DECLINED"))
        });
        let mut event = Event {
            kind,
            summary: summary.map(|summary| summary.value.chars().take(SUMMARY).collect()),
            declined: declined.filter_map(Property::address).collect(),
            starts: vec![(start.written(), None)],
            rule: None,
            zone,
            length,
            excluded: BTreeSet::new(),
            replaced: None,
        };
        if component.property("RECURRENCE-ID").is_none() {
            self.repeat(&mut event, component, matches!(start, Moment::Date(_)));
        }
        Ok(Some(event))
    }

    /// Reads when the event takes place again. What is damaged here does not affect the other occurrences.
    fn repeat(&mut self, event: &mut Event, component: &Component, is_all_day: bool) {
        let line = component.line;
        if let Some(rule) = component.property("RRULE") {
            let to_local = |until: DateTime| {
                // The time has no meaning for whole days, and many programs write it without a conversion.
                let time = until.time();
                let is_written = is_all_day && (time == Time::midnight() || time.second() == 59);
                if is_written { until } else { event.zone.local(Zone::UTC.instant(until)) }
            };
            match Rule::parse(&rule.value, event.starts[0].0, to_local, &mut self.work) {
                Ok(rule) => event.rule = Some(rule),
                Err(reason) => {
                    let reason = format_args!("this event is not repeated, because in its RRULE {reason}");
                    self.passed_over.add(line, reason);
                }
            }
        }
        for property in component.all("RDATE") {
            let zone = self.zones.of(property, line, &mut self.passed_over);
            event
                .starts
                .extend(periods(&property.value, &zone).map(|(start, end)| (event.zone.local(start), end)));
        }
        for property in component.all("EXDATE") {
            event.excluded.extend(self.excluded(property, line));
        }
        event.replaced =
            component.property("UID").and_then(|uid| self.replaced.get(uid.value.as_str())).cloned();
    }

    fn length(&mut self, component: &Component, start: Moment, zone: &Zone) -> Result<Length, String> {
        let duration = component.property("DURATION");
        let duration =
            duration.map(|property| Length::parse(&property.value).ok_or_else(|| invalid(property)));
        let end = component.property("DTEND").map(|property| {
            let zone = self.zones.of(property, component.line, &mut self.passed_over);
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

    fn excluded(&mut self, property: &Property, line: usize) -> Vec<Excluded> {
        let zone = self.zones.of(property, line, &mut self.passed_over);
        let moments = property.value.split(',').filter_map(Moment::parse);
        moments
            .map(|moment| match moment {
                Moment::Date(date) => Excluded::On(date),
                moment => Excluded::At(instant(moment, &zone)),
            })
            .collect()
    }

    /// Reads the times of a FREEBUSY property.
    fn published(&mut self, times: &Property, line: usize) -> Option<Event> {
        let kind = match times.parameter("FBTYPE").map(str::to_ascii_uppercase).as_deref() {
            Some("FREE") => return None,
            // Exchange publishes this type while the owner is out of office.
            Some("BUSY-UNAVAILABLE") => Kind::Away,
            _ => Kind::Meeting,
        };
        let zone = self.zones.of(times, line, &mut self.passed_over);
        Some(Event {
            kind,
            summary: None,
            declined: Vec::new(),
            starts: periods(&times.value, &zone).map(|(start, end)| (Zone::UTC.local(start), end)).collect(),
            rule: None,
            zone: Zone::UTC,
            length: Length::default(),
            excluded: BTreeSet::new(),
            replaced: None,
        })
    }
}

impl Event {
    /// Returns the periods that the event takes within a window, by their begin and end. Those that cost too much are absent.
    pub fn periods(&self, from: Instant, until: Instant, work: &mut Work) -> Vec<(Instant, Instant)> {
        let mut starts = self.starts.clone();
        if let Some(rule) = &self.rule {
            // A day more, because the offsets of both ends can differ.
            let first = self.zone.local(from).saturating_sub((self.length.whole_days() + 1).days());
            let last = self.zone.local(until).saturating_add(1.day());
            let found = rule.occurrences(first, last, *work as usize / OCCURRENCE, work).into_iter();
            starts.extend(found.filter(|start| *start != self.starts[0].0).map(|start| (start, None)));
        }
        let periods = starts.into_iter().filter_map(|(start, end)| {
            let begin = self.zone.instant(start);
            let end = end.unwrap_or_else(|| self.zone.end(start, self.length));
            let is_within = begin < until && end > from && begin < end;
            (is_within && !self.excludes(Excluded::At(begin)) && !self.excludes(Excluded::On(start.date())))
                .then_some((begin, end))
        });
        periods.collect()
    }

    /// Returns whether the event has a rule that may have occurrences in this window.
    pub fn repeats_within(&self, from: Instant, until: Instant) -> bool {
        self.rule.as_ref().is_some_and(|rule| {
            let end = rule.end().saturating_add((self.length.whole_days() + 1).days());
            self.zone.local(from) <= end && self.zone.instant(self.starts[0].0) < until
        })
    }

    fn excludes(&self, occurrence: Excluded) -> bool {
        let replaced = self.replaced.as_ref();
        self.excluded.contains(&occurrence) || replaced.is_some_and(|replaced| replaced.contains(&occurrence))
    }
}

/// Returns whether and how an event keeps its owner busy. A tentative one does (RFC 5545 section 3.2.9).
fn kind(component: &Component) -> Option<Kind> {
    let has = |name, value| component.property(name).is_some_and(|property| property.is(value));
    let outlook = ["X-MICROSOFT-CDO-BUSYSTATUS", "X-MICROSOFT-CDO-INTENDEDSTATUS"];
    let status = outlook.iter().find_map(|name| component.property(name));
    let is = |value| status.is_some_and(|status| status.is(value));
    let is_free =
        has("STATUS", "CANCELLED") || has("TRANSP", "TRANSPARENT") || is("FREE") || is("WORKINGELSEWHERE");
    let is_away = is("OOF") || component.property("X-NEXTCLOUD-OUT-OF-OFFICE").is_some();
    (!is_free).then_some(if is_away { Kind::Away } else { Kind::Meeting })
}

fn moment(property: &Property) -> Result<Moment, String> {
    Moment::parse(&property.value).ok_or_else(|| invalid(property))
}

fn invalid(property: &Property) -> String {
    format!("its {} {} is invalid", property.name, quote(&property.value))
}

/// `zone`: of a time that is not in UTC.
fn instant(moment: Moment, zone: &Zone) -> Instant {
    match moment {
        Moment::Utc(at) => Zone::UTC.instant(at),
        moment => zone.instant(moment.written()),
    }
}

/// Reads a list of times and periods; a period has an end or a duration (RFC 5545 section 3.3.9).
fn periods(text: &str, zone: &Zone) -> impl Iterator<Item = (Instant, Option<Instant>)> {
    text.split(',').filter_map(|period| {
        let (start, end) = period.split_once('/').map_or((period, None), |(start, end)| (start, Some(end)));
        let start = instant(Moment::parse(start)?, zone);
        let end = end.map(|end| match Length::parse(end) {
            Some(length) => Some(zone.end(zone.local(start), length)),
            None => Moment::parse(end).map(|end| instant(end, zone)),
        });
        match end {
            Some(None) => None,
            end => Some((start, end.flatten())),
        }
    })
}
