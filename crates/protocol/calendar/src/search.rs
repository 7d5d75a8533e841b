//! The last pass over a file: adds the occurrences of each event to the timeline, and drops the event.

use jiff::ToSpan;
use jiff::civil::DateTime;

use crate::component::{Component, Flaw};
use crate::edits::{Edits, Rank, Tails};
use crate::event::{Event, EventReader, Repetitions};
use crate::identity::{Occurrence, Uid};
use crate::rule::Work;
use crate::timeline::{Appearance, Timeline};
use crate::value::{Length, Moment};
use crate::zone::{Instant, Zone};

pub struct Search<'s> {
    pub reader: EventReader,
    pub timeline: Timeline,
    /// An event without a zone of its own was added.
    pub has_used_default_zone: bool,
    /// The earliest time from which occurrences of an event are missing because they cost too much, and the line of the event.
    pub exhausted: Option<(Instant, usize)>,
    edits: &'s Edits,
    /// What the rules of the following events may cost.
    work: Work,
    /// The last component had no END.
    is_broken_off: bool,
    has_event: bool,
    /// The file ends within an entry, or before its first event.
    pub is_cut_off: bool,
}

/// An event with what changes its occurrences.
struct Series<'s> {
    event: Event,
    repetitions: Repetitions,
    /// `None` if no other event can replace an occurrence.
    uid: Option<Uid>,
    tails: Option<&'s Tails>,
}

/// What the rules of a file may cost. Each repeated event adds the cost of a daily rule for a year, so the time of a search grows
/// with the size of the file.
const WORK_OF_FILE: Work = 4_000_000;
const WORK_OF_EVENT: Work = 800;
/// What the rules of one event may cost.
const MAX_WORK: Work = 200_000;
/// The cost of an occurrence, compared with that of a day without one: its time zone is applied.
const OCCURRENCE: Work = 10;
/// The occurrences of a rule that are found at any cost: one on each day of a year.
const MIN_OCCURRENCES: Work = 400;
/// More than the difference between two time zones, in seconds.
const MARGIN: i64 = 2 * 86_400;

impl<'s> Search<'s> {
    pub fn new(reader: EventReader, edits: &'s Edits, timeline: Timeline) -> Search<'s> {
        Search {
            reader,
            timeline,
            has_used_default_zone: false,
            exhausted: None,
            edits,
            work: WORK_OF_FILE,
            is_broken_off: false,
            has_event: false,
            is_cut_off: false,
        }
    }

    pub fn add(&mut self, component: &Component) {
        let Component { name, line, flaw, .. } = component;
        let was_broken_off = std::mem::replace(&mut self.is_broken_off, *flaw == Some(Flaw::NoEnd));
        self.has_event |= matches!(name.as_str(), "VEVENT" | "VFREEBUSY");
        self.is_cut_off = self.is_broken_off && name == "VCALENDAR" && (was_broken_off || !self.has_event);
        let reason = match (name.as_str(), flaw) {
            ("VCALENDAR", Some(Flaw::NoEnd)) if !was_broken_off => {
                "this calendar may be incomplete, because its END:VCALENDAR is missing".to_owned()
            }
            ("VCALENDAR", _) => return,
            (_, Some(Flaw::NoEnd)) => {
                format!("this {name} is passed over, because its END:{name} is missing")
            }
            (_, Some(Flaw::TooLarge)) => {
                format!("this {name} is passed over, because it has too many attendees or dates")
            }
            ("VAVAILABILITY", _) => "working hours (VAVAILABILITY) are passed over".to_owned(),
            ("VFREEBUSY", _) => return self.add_published(component),
            ("VEVENT", _) => match self.add_event(component) {
                Ok(()) => return,
                Err(reason) => format!("this event is passed over, because {reason}"),
            },
            _ => return,
        };
        self.reader.passed_over.add(*line, reason);
    }

    fn add_published(&mut self, component: &Component) {
        for times in component.all("FREEBUSY") {
            let Some((kind, periods)) = self.reader.published(times, component.line) else { continue };
            for (from, until) in periods {
                self.timeline.add(from, until, &Appearance { kind, summary: None });
            }
        }
    }

    fn add_event(&mut self, component: &Component) -> Result<(), String> {
        let (uid, is_change) = (Uid::of(component), component.property("RECURRENCE-ID").is_some());
        let series = uid.filter(|_| !is_change);
        let tails = series.and_then(|uid| self.edits.tails(uid));
        if tails.is_none()
            && (is_past(component, self.timeline.from()) || self.reader.appearance(component).is_none())
        {
            return Ok(());
        }
        // Such a change may be left over from an earlier rule.
        let is_doubtful = is_change
            && component.property("RRULE").is_some()
            && uid.is_some_and(|uid| self.edits.has_newer_series(uid, component));
        let remark = match uid.map(|uid| self.edits.rank(uid, component, &mut self.reader)) {
            Some(Rank::Outdated) => return Err("the file has a newer version of it".to_owned()),
            Some(Rank::Tied) => Some("another one has the same UID and SEQUENCE"),
            _ if is_doubtful => Some("its series has a newer version"),
            _ => component.all("DTSTART").nth(1).map(|_| "it has several DTSTART; the first one applies"),
        };
        if let Some(remark) = remark {
            self.reader.passed_over.add(component.line, format_args!("this event counts although {remark}"));
        }
        let event = self.reader.single(component)?;
        let reach = tails.map_or(0, |tails| tails.reach);
        let mut repetitions = Repetitions::default();
        if !is_change {
            let until = self.timeline.until().saturating_add(reach).saturating_add(MARGIN);
            repetitions = self.reader.repetitions(&event, component, until, &mut self.work);
        }
        // In another zone, a series that has just ended by an UNTIL in UTC may have one more occurrence.
        let [earlier, now] =
            [MARGIN, 0].map(|ago| event.zone.local(self.timeline.from().saturating_sub(ago)));
        let has_just_ended = repetitions.rules.iter().any(|rule| (earlier..=now).contains(&rule.end()));
        self.has_used_default_zone |= event.is_floating && has_just_ended;
        if !repetitions.rules.is_empty() || !repetitions.excluding_rules.is_empty() {
            self.work = self.work.saturating_add(WORK_OF_EVENT);
        }
        if let Some(exhausted) = self.add_series(Series { event, repetitions, uid: series, tails }) {
            let own = (exhausted.saturating_sub(reach).max(self.timeline.from()), component.line);
            self.exhausted = Some(self.exhausted.map_or(own, |other| other.min(own)));
        }
        Ok(())
    }

    /// Returns the time from which occurrences are missing because they cost too much.
    fn add_series(&mut self, mut series: Series<'_>) -> Option<Instant> {
        let mut starts = std::mem::take(&mut series.repetitions.dates);
        let Series { event, repetitions, tails, .. } = &series;
        let reach = tails.map_or(0, |tails| tails.reach).saturating_add(MARGIN);
        let first = event.zone.local(self.timeline.from().saturating_sub(reach));
        let first = first.saturating_sub(event.length.whole_days().days());
        let last = event.zone.local(self.timeline.until().saturating_add(reach));

        let shares = repetitions.rules.len() + usize::from(!repetitions.excluding_rules.is_empty());
        let share = self.work.min(MAX_WORK) / shares.max(1) as Work;
        let mut exhausted = Vec::new();
        starts.push((event.start, None));
        for rule in &repetitions.rules {
            let (mut work, max) = (share, (share / OCCURRENCE).max(MIN_OCCURRENCES) as usize);
            let found = rule.occurrences(first, last, max, &mut work);
            if work == 0 || found.len() == max {
                exhausted.push(found.last().copied().unwrap_or(first));
            }
            self.work = self.work.saturating_sub(share - work + found.len() as Work * OCCURRENCE);
            self.timeline.has_later |= rule.end() > last;
            starts.extend(found.into_iter().map(|start| (start, None)));
        }
        // A period of RDATE outweighs an occurrence with the same start.
        starts.sort_unstable_by_key(|(start, end)| (*start, end.is_none()));
        starts.dedup_by_key(|(start, _)| *start);

        let mut work = share;
        for (start, end) in starts.into_iter().filter(|(start, end)| *start >= first || end.is_some()) {
            let mut rules = repetitions.excluding_rules.iter();
            if rules.any(|rule| !rule.occurrences(start, start, 1, &mut work).is_empty()) {
                continue;
            }
            if work == 0 && !repetitions.excluding_rules.is_empty() {
                exhausted.push(start);
                break;
            }
            self.add_occurrence(&series, start, end);
        }
        self.work = self.work.saturating_sub(share - work);
        exhausted.into_iter().min().map(|start| event.zone.instant(start))
    }

    fn add_occurrence(&mut self, series: &Series<'_>, start: DateTime, end: Option<Instant>) {
        let Series { event, repetitions, uid, tails } = series;
        let (zone, begin) = (&event.zone, event.zone.instant(start));
        let names = [Occurrence::At(begin), Occurrence::Local(start), Occurrence::On(start.date())];
        let mut names =
            names.into_iter().chain(event.is_all_day.then_some(Occurrence::WholeDay(start.date())));
        if names.any(|name| {
            repetitions.excluded.contains(&name) || uid.is_some_and(|uid| self.edits.replaces(uid, name))
        }) {
            return;
        }
        let (event, begin, end) = match tails.and_then(|tails| tails.at(begin)) {
            Some(tail) => {
                // On the clock, so that the time stays the same in summer.
                let shift = zone.local(tail.event.begin()).duration_since(zone.local(tail.from));
                let start = start.saturating_add(shift);
                (&tail.event, zone.instant(start), zone.end(start, tail.event.length))
            }
            None => (event, begin, end.unwrap_or_else(|| zone.end(start, event.length))),
        };
        if let Some(appearance) = &event.appearance {
            self.has_used_default_zone |= self.timeline.add(begin, end, appearance) && event.is_floating;
        }
    }
}

/// Returns whether an event is not repeated and has ended, in whatever time zone it is.
fn is_past(component: &Component, now: Instant) -> bool {
    let time = |name| Some(Zone::UTC.instant(Moment::parse(&component.property(name)?.value)?.written()));
    let duration = component.property("DURATION").and_then(|duration| Length::parse(&duration.value));
    let length = duration.unwrap_or_default().whole_days() * 86_400;
    let end = time("DTSTART").map(|start| start + length).max(time("DTEND"));
    end.is_some_and(|end| end + MARGIN < now)
        && component.property("RRULE").or(component.property("RDATE")).is_none()
}
