//! Collects the periods of all events within a window, and joins them into one sequence.

use std::rc::Rc;

use crate::EventKind;
use crate::zone::Instant;

/// Keeps the earliest periods: if there are too many, the window ends earlier.
#[derive(Debug)]
pub struct Timeline {
    from: Instant,
    until: Instant,
    periods: Vec<Period>,
    /// The calendar has periods after the window, or may have.
    pub has_later: bool,
}

/// A time that an event takes, or a part of it.
#[derive(Clone, Debug)]
pub struct Period {
    pub from: Instant,
    pub until: Instant,
    pub appearance: Appearance,
}

/// What the status shows of an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Appearance {
    pub kind: EventKind,
    pub summary: Option<Rc<str>>,
}

/// At this number the later half of the periods is dropped.
const MAX_PERIODS: usize = 20_000;

impl Timeline {
    pub fn new(from: Instant, until: Instant) -> Timeline {
        Timeline { from, until, periods: Vec::new(), has_later: false }
    }

    pub fn from(&self) -> Instant {
        self.from
    }

    pub fn until(&self) -> Instant {
        self.until
    }

    /// Adds a period. Returns whether it is within the window.
    pub fn add(&mut self, from: Instant, until: Instant, appearance: &Appearance) -> bool {
        self.has_later |= from >= self.until && from < until;
        if from >= self.until || until <= self.from || from >= until {
            return false;
        }
        match self.periods.last_mut() {
            Some(last) if (last.from..=last.until).contains(&from) && last.appearance == *appearance => {
                last.until = last.until.max(until);
            }
            _ => self.periods.push(Period { from, until, appearance: appearance.clone() }),
        }
        if self.periods.len() == MAX_PERIODS {
            self.periods.sort_by_key(|period| (period.from, period.until));
            (self.until, self.has_later) = (self.periods[MAX_PERIODS / 2].from.max(self.from), true);
            self.periods.truncate(MAX_PERIODS / 2);
        }
        true
    }

    /// Returns the first `max` periods, and the time from which further periods are missing.
    pub fn finish(self, max: usize) -> (Vec<Period>, Option<Instant>) {
        let mut periods = merge(self.periods);
        periods.retain(|period| period.until > self.from && period.from <= self.until);
        let cut_at = periods.get(max).map(|next| next.from).or(self.has_later.then_some(self.until));
        periods.truncate(max);
        (periods, cut_at)
    }
}

/// Returns periods in order that do not overlap. While the user is away, meetings are not shown. Of several events of the same
/// kind the first is shown until its end.
fn merge(periods: Vec<Period>) -> Vec<Period> {
    let (away, meetings): (Vec<_>, Vec<_>) =
        periods.into_iter().partition(|period| period.appearance.kind == EventKind::Away);
    let away = sequence(away);
    let mut merged = Vec::new();
    let mut next = 0;
    for mut meeting in sequence(meetings) {
        while let Some(absence) = away.get(next).filter(|absence| absence.from < meeting.until) {
            if meeting.from < absence.from {
                merged.push(Period { until: absence.from, ..meeting.clone() });
            }
            meeting.from = meeting.from.max(absence.until);
            if absence.until > meeting.until {
                break;
            }
            next += 1;
        }
        merged.push(meeting);
    }
    merged.extend(away);
    sequence(merged)
}

/// Sorts periods, shortens each that begins before the end of an earlier one, and joins those that look the same. Drops those
/// of which nothing is left.
fn sequence(mut periods: Vec<Period>) -> Vec<Period> {
    periods.sort_by_key(|period| (period.from, period.until));
    let mut sequence = Vec::<Period>::new();
    for mut period in periods {
        if let Some(last) = sequence.last_mut() {
            period.from = period.from.max(last.until);
            if period.from == last.until && period.appearance == last.appearance {
                last.until = last.until.max(period.until);
                continue;
            }
        }
        if period.from < period.until {
            sequence.push(period);
        }
    }
    sequence
}
