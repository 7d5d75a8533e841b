//! Which upstreams a time-out of the proxy concerns. With a PBX for each customer, a time-out must not read all of them.
//!
//! An upstream is visited when a timer of its requests is due, and regularly while a response is missing. The others take turns, which also
//! spreads their probes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use sip::Instant;

/// The upstreams are named by their positions.
#[derive(Default)]
pub(super) struct UpstreamSchedule {
    timers: BTreeSet<(Instant, usize)>,
    timer_of: BTreeMap<usize, Instant>,
    /// The upstreams with an unanswered request or probe, and when all of them were visited last.
    waiting: BTreeSet<usize>,
    waiting_visited_at: Instant,
    /// The upstream whose turn is next, and the time of the last turns.
    next: usize,
    turns_taken_at: Instant,
}

/// The upstreams whose turn it is at each time-out, at least. A dispatcher with no more upstreams visits all of them each time.
const MIN_TURNS: usize = 32;
/// Each upstream has a turn within this time. Half of the time after which an idle upstream is probed.
const ROUND: Duration = Duration::from_secs(5);
/// Half of the longest time between two time-outs, so that each regular time-out visits the waiting upstreams.
const WAITING_PAUSE: Duration = Duration::from_millis(250);

impl UpstreamSchedule {
    /// Takes the next timer of an upstream, and whether a request or a probe is unanswered there.
    pub fn set(&mut self, position: usize, timer: Option<Instant>, is_waiting: bool) {
        if is_waiting {
            self.waiting.insert(position);
        } else {
            self.waiting.remove(&position);
        }
        let former = match timer {
            Some(timer) => self.timer_of.insert(position, timer),
            None => self.timer_of.remove(&position),
        };
        if former != timer {
            if let Some(former) = former {
                self.timers.remove(&(former, position));
            }
            self.timers.extend(timer.map(|timer| (timer, position)));
        }
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.timers.first().map(|(due, _)| *due)
    }

    pub fn waiting(&self) -> &BTreeSet<usize> {
        &self.waiting
    }

    /// Returns the upstreams to visit now, among `count` upstreams. Call [`Self::set`] after each visit.
    pub fn take_due(&mut self, count: usize, now: Instant) -> BTreeSet<usize> {
        let mut due: BTreeSet<_> =
            self.timers.range(..=(now, usize::MAX)).map(|(_, position)| *position).collect();
        if now - self.waiting_visited_at >= WAITING_PAUSE {
            self.waiting_visited_at = now;
            due.extend(&self.waiting);
        }
        // After a stall the round takes longer. Otherwise all probes would be sent at once, and at once again in each later round.
        let passed = (now - self.turns_taken_at).min(ROUND / 5);
        self.turns_taken_at = now;
        let share = count * passed.as_millis() as usize / ROUND.as_millis() as usize;
        for _ in 0..share.max(MIN_TURNS).min(count) {
            due.insert(self.next);
            self.next = (self.next + 1) % count;
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_out_visits_the_due_upstreams_and_a_few_others() {
        let mut schedule = UpstreamSchedule::default();
        schedule.set(15_000, Some(Instant(1_001)), false);
        schedule.set(16_000, Some(Instant(1_002)), false);
        schedule.take_due(20_000, Instant(1_000));

        let due = schedule.take_due(20_000, Instant(1_001));

        assert!(due.contains(&15_000) && !due.contains(&16_000));
        assert_eq!(due.len(), MIN_TURNS + 1);
    }

    #[test]
    fn each_regular_time_out_visits_a_waiting_upstream_and_a_tenth_of_the_others() {
        let mut schedule = UpstreamSchedule::default();
        schedule.set(7, None, true);

        let visits: Vec<_> = (1..=10).map(|step| schedule.take_due(2_000, Instant(500 * step))).collect();

        assert!(visits.iter().all(|due| due.contains(&7) && due.len() <= 201));
        assert_eq!(visits.into_iter().flatten().collect::<BTreeSet<_>>().len(), 2_000);
    }
}
