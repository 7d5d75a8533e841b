//! The time that people have spent in each status, from the record of changes.
//!
//! The record has what each source said, and not the status that watchers saw. So this file repeats the precedence of the compositor
//! (`presence::compositor`) on status names.

use std::collections::BTreeMap;
use std::ops::Range;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use presence::compositor::SourceOrigin;
use presence::status::Status;
use proto::v1;

use crate::view::{NOTE_SOURCE, stated};

/// The length of a step, in milliseconds. The days of every time zone have a whole number of steps.
pub const STEP: u64 = 5 * 60 * 1_000;

/// Milliseconds by status, summed over people. Time without a status is left out.
pub type Times = BTreeMap<Status, u64>;

pub struct Timeline {
    /// In milliseconds since 1970.
    begin: u64,
    steps: Vec<Times>,
}

impl Timeline {
    pub fn new(range: Range<u64>) -> Timeline {
        let steps = range.end.saturating_sub(range.start).div_ceil(STEP) as usize;
        Timeline { begin: range.start, steps: vec![Times::new(); steps] }
    }

    /// Adds a person. The changes are oldest first and may begin before the timeline; the last status lasts until `now`.
    pub fn add(&mut self, changes: &[v1::Change], now: u64) {
        // The newest source is last.
        let mut sources = Vec::<(&str, Status)>::new();
        for (place, change) in changes.iter().enumerate() {
            sources.retain(|(source, _)| *source != change.source);
            let status = stated(&change.status, &change.basic).filter(|_| change.source != NOTE_SOURCE);
            sources.extend(status.map(|status| (&*change.source, status)));
            let until = changes.get(place + 1).map_or(now, |next| next.at);
            if let Some(status) = decided(&sources) {
                self.add_span(change.at..until, status);
            }
        }
    }

    /// Returns the steps of a range of milliseconds since 1970.
    pub fn steps(&self, range: Range<u64>) -> &[Times] {
        let place = |at: u64| ((at.saturating_sub(self.begin) / STEP) as usize).min(self.steps.len());
        self.steps.get(place(range.start)..place(range.end)).unwrap_or_default()
    }

    fn add_span(&mut self, span: Range<u64>, status: Status) {
        let (mut at, end) = (span.start.saturating_sub(self.begin), span.end.saturating_sub(self.begin));
        while at < end
            && let Some(times) = self.steps.get_mut((at / STEP) as usize)
        {
            let next = end.min((at / STEP + 1) * STEP);
            *times.entry(status).or_default() += next - at;
            at = next;
        }
    }
}

/// Returns the first millisecond of a day since 1970.
pub fn begin_of(day: Date, zone: &TimeZone) -> u64 {
    day.to_zoned_datetime(zone.clone())
        .map_or(0, |begin| begin.timestamp().as_millisecond().try_into().unwrap_or(0))
}

/// Do not disturb and calls come first, then the last choice of the person, then the status with the highest precedence. A choice
/// hides older choices and meetings.
fn decided(sources: &[(&str, Status)]) -> Option<Status> {
    let chosen =
        sources.iter().rposition(|(source, _)| SourceOrigin::of_source(source) == SourceOrigin::Person);
    let counting = sources.iter().enumerate().filter(|(place, (source, _))| {
        chosen.is_none_or(|chosen| *place >= chosen) || !SourceOrigin::of_source(source).ends_with_available()
    });
    let strongest = counting.map(|(_, (_, status))| *status).min();
    let choice = chosen.map(|place| sources[place].1).filter(|status| *status != Status::Available);
    strongest.filter(|status| *status <= Status::OnThePhone).or(choice).or(strongest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_choice_outweighs_a_phone_except_for_calls_and_lasts_until_now() {
        let minute = 60_000;
        let change = |(at, source, status): (u64, &str, &str)| v1::Change {
            at: at * minute,
            source: source.into(),
            status: status.into(),
            ..v1::Change::default()
        };
        let changes = [
            (1, "phone 192.0.2.7:5060", "occupied"),
            (12, "portal", "away"),
            (16, "pbx", "on-the-phone"),
            (18, "pbx", ""),
        ];
        let mut timeline = Timeline::new(10 * minute..30 * minute);

        timeline.add(&changes.map(change), 21 * minute);

        let minutes = |times: &Times| times.iter().map(|(status, time)| (*status, time / minute)).collect();
        let steps: Vec<Vec<_>> = timeline.steps(0..u64::MAX).iter().map(minutes).collect();
        assert_eq!(steps[0], [(Status::Occupied, 2), (Status::Away, 3)]);
        assert_eq!(steps[1], [(Status::OnThePhone, 2), (Status::Away, 3)]);
        assert_eq!(steps[2..], [vec![(Status::Away, 1)], vec![]]);
    }
}
