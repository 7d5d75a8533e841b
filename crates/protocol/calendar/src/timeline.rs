//! Joins the periods of all events into one sequence.

use crate::Kind;
use crate::event::Event;
use crate::zone::Instant;

/// A time that an event takes, or a part of it.
#[derive(Clone, Copy, Debug)]
pub struct Period<'e> {
    pub from: Instant,
    pub until: Instant,
    pub event: &'e Event,
}

impl Period<'_> {
    fn looks_like(&self, other: &Period) -> bool {
        (self.event.kind, &self.event.summary) == (other.event.kind, &other.event.summary)
    }
}

/// Returns periods in order that do not overlap. While the owner is away, meetings are not shown. Of several events of the same
/// kind the first is shown until its end.
pub fn merge(periods: Vec<Period>) -> Vec<Period> {
    let (away, meetings): (Vec<_>, Vec<_>) =
        periods.into_iter().partition(|period| period.event.kind == Kind::Away);
    let away = sequence(away);
    let mut merged = Vec::new();
    let mut next = 0;
    for mut meeting in sequence(meetings) {
        while let Some(absence) = away.get(next).filter(|absence| absence.from < meeting.until) {
            if meeting.from < absence.from {
                merged.push(Period { until: absence.from, ..meeting });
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
            if period.from == last.until && period.looks_like(last) {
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
