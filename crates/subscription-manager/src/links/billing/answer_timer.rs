//! The time-outs of one authorisation request. They measure the silence of an adapter, and not the wait in its queue.
//!
//! An adapter that queues its calls sends something every 100 ms while it has requests. An adapter of 0.5.0 and a billing server give no
//! such signs of life, so for them the times count from the request.

use std::time::Duration;

use placement::timeouts;
use tokio::time::Instant;

/// One of these reports may be late without the dispatcher trying the next manager.
const REPORT_EVERY: Duration = timeouts::below(
    Duration::from_millis(400),
    timeouts::NEXT_MANAGER.checked_div(2).expect("2 is not zero"),
);

/// Call [`Self::handle_timeout`] at the time that [`Self::poll_timeout`] returns, after [`Self::note_sign`] with the newest sign of life.
pub struct AnswerTimer {
    timeout: Duration,
    /// The last sign of life of an adapter that has the request, or else the time of the request.
    silent_since: Instant,
    /// When the request last went to an adapter; `None` if no further adapter is left.
    next_since: Option<Instant>,
    reported_at: Instant,
}

/// What to do about a request without an answer.
#[derive(Debug, PartialEq, Eq)]
pub enum Overdue {
    /// The adapter works, so the request waits for its turn.
    Queued,
    AskNext,
    GiveUp,
}

impl AnswerTimer {
    pub fn new(timeout: Duration, now: Instant) -> AnswerTimer {
        AnswerTimer { timeout, silent_since: now, next_since: None, reported_at: now }
    }

    pub fn note_asked(&mut self, has_next: bool, now: Instant) {
        self.next_since = has_next.then_some(now);
    }

    pub fn note_sign(&mut self, at: Instant) {
        self.silent_since = self.silent_since.max(at);
    }

    pub fn poll_timeout(&self) -> Instant {
        let due = (self.silent_since + self.timeout).min(self.reported_at + REPORT_EVERY);
        self.next_at().map_or(due, |next_at| due.min(next_at))
    }

    pub fn handle_timeout(&mut self, now: Instant) -> Option<Overdue> {
        if now >= self.silent_since + self.timeout {
            return Some(Overdue::GiveUp);
        }
        if self.next_at().is_some_and(|at| now >= at) {
            return Some(Overdue::AskNext);
        }
        if now < self.reported_at + REPORT_EVERY {
            return None;
        }
        // Without a new sign the dispatcher must be free to try another manager, which may reach an adapter.
        let has_sign = self.silent_since > self.reported_at;
        self.reported_at = now;
        has_sign.then_some(Overdue::Queued)
    }

    fn next_at(&self) -> Option<Instant> {
        self.next_since.map(|since| since.max(self.silent_since) + self.timeout / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::Overdue::{AskNext, GiveUp, Queued};
    use super::*;

    #[test]
    fn a_silent_adapter_is_left_after_half_the_time_and_the_request_fails_after_all() {
        assert_eq!(steps(0), [(400, AskNext), (800, GiveUp)]);
    }

    #[test]
    fn a_request_stays_with_an_adapter_until_that_falls_silent() {
        assert_eq!(
            steps(1_000),
            [(400, Queued), (800, Queued), (1_200, Queued), (1_400, AskNext), (1_800, GiveUp)]
        );
    }

    /// Returns what happens, and after how many milliseconds, if the first of two adapters lives for this time.
    fn steps(lives_for: u64) -> Vec<(u128, Overdue)> {
        let start = Instant::now();
        let mut timer = AnswerTimer::new(Duration::from_millis(800), start);
        timer.note_asked(true, start);
        let mut steps = Vec::new();
        while !matches!(steps.last(), Some((_, GiveUp))) {
            let now = timer.poll_timeout();
            timer.note_sign(now.min(start + Duration::from_millis(lives_for)));
            let step = timer.handle_timeout(now);
            if step == Some(AskNext) {
                timer.note_asked(false, now);
            }
            steps.extend(step.map(|step| ((now - start).as_millis(), step)));
        }
        steps
    }
}
