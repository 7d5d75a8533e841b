//! Finds the number of calls that billing can have in flight and still answer in time.
//!
//! Once billing is saturated, its latency grows in proportion to the calls in flight, and its rate does not grow at all. So the limit is
//! scaled, round by round, towards a target latency: a third of the way from billing's own latency to the deadline. A fixed share of the
//! deadline would not do, because a distant server is slow at any limit.

use std::time::Duration;

use mutants::{Mutant, broken};
use sip::Instant;

/// A system with a single worker that needs 30 ms answers so many calls within the default deadline.
const FIRST_LIMIT: f64 = 8.0;
/// With one call at a time, a slow account would stop all others.
const MIN_LIMIT: f64 = 2.0;
/// The mean of fewer answers is mostly chance.
const MIN_ROUND: usize = 8;

/// The number of calls in flight, and its limit.
#[derive(Debug, Default)]
pub struct InFlight {
    max: usize,
    deadline: Duration,
    /// With its fraction, or a small limit would never grow by a small factor.
    limit: f64,
    count: usize,
    /// The numbers of the last call, and of the latest call with an answer.
    last_call: u64,
    last_answered_call: u64,
    round: Round,
    /// Billing's latency without a queue, as far as it is known.
    own_latency: Option<Duration>,
    /// The limit and the mean latency from which the limit has been falling.
    falling_from: Option<(f64, Duration)>,
}

/// The calls that began since the limit was last set. Earlier calls say nothing about the present limit.
#[derive(Debug, Default)]
struct Round {
    after_call: u64,
    answers: u32,
    total_latency: Duration,
    has_reached_limit: bool,
}

/// The permission for one call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Turn {
    call: u64,
    pub began: Instant,
    /// The time in the queue.
    pub waited: Duration,
}

/// What a call has shown of billing's load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallOutcome {
    Answered,
    /// A time-out, or billing has refused the call for overload.
    Unanswered,
    /// The call was not made, or billing returned an error about its account. Such an error may come faster than any answer, so counting
    /// its latency would make the usual answers look slow.
    Unmade,
}

impl InFlight {
    pub fn new(max: usize, deadline: Duration) -> InFlight {
        InFlight { max, deadline, limit: FIRST_LIMIT, ..InFlight::default() }
    }

    pub fn set_rules(&mut self, max: usize, deadline: Duration) {
        self.max = max;
        self.deadline = deadline;
    }

    pub fn count(&self) -> usize {
        self.count
    }

    pub fn limit(&self) -> usize {
        if broken(Mutant::LimitInFlightFixed) {
            return self.max;
        }
        self.max.min(self.limit as usize)
    }

    pub fn begin(&mut self, waited: Duration, now: Instant) -> Turn {
        self.count += 1;
        self.last_call += 1;
        if self.count >= self.limit() && !self.round.has_reached_limit {
            // Drop the quick answers of the quiet time before. They would double the limit at the first answer of a burst.
            self.round =
                Round { after_call: self.round.after_call, has_reached_limit: true, ..Round::default() };
        }
        Turn { call: self.last_call, began: now, waited }
    }

    pub fn finish(&mut self, turn: Turn, outcome: CallOutcome, now: Instant) {
        self.count -= 1;
        let is_of_round = turn.call > self.round.after_call;
        match outcome {
            CallOutcome::Answered => {
                self.last_answered_call = self.last_answered_call.max(turn.call);
                if is_of_round {
                    self.measure(now - turn.began);
                }
            }
            // If a later call was answered, only this account is slow, and a lower limit would delay the other accounts.
            CallOutcome::Unanswered if is_of_round && turn.call > self.last_answered_call => self.scale(0.5),
            CallOutcome::Unanswered | CallOutcome::Unmade => {}
        }
    }

    fn measure(&mut self, latency: Duration) {
        // Begin with the first answer. The mean of the first round may already contain a wait at billing.
        let own_latency = *self.own_latency.get_or_insert(latency);
        self.round.answers += 1;
        self.round.total_latency += latency;
        if (self.round.answers as usize) < self.limit().max(MIN_ROUND) {
            return;
        }
        let mean = self.round.total_latency / self.round.answers;
        let is_own =
            mean <= own_latency || (mean > self.target(own_latency) && self.has_fallen_in_vain(mean));
        let own_latency = if is_own { mean } else { own_latency };
        self.own_latency = Some(own_latency);

        let target = self.target(own_latency);
        if mean <= target {
            self.falling_from = None;
        }
        // A limit that was not reached was not tested. If it grew in quiet hours, the next burst would time out.
        let max_factor = if self.round.has_reached_limit { 2.0 } else { 1.0 };
        self.scale(target.div_duration_f64(mean).clamp(0.5, max_factor));
    }

    fn target(&self, own_latency: Duration) -> Duration {
        own_latency + self.deadline.saturating_sub(own_latency) / 3
    }

    /// Returns whether fewer calls did not make billing faster. Its own latency has then grown, and a lower limit only lowers the rate.
    fn has_fallen_in_vain(&mut self, mean: Duration) -> bool {
        // While the latency still rises, it is too early to compare.
        let from = self.falling_from.filter(|(_, from_mean)| mean <= *from_mean * 9 / 8);
        let (from_limit, from_mean) = *self.falling_from.insert(from.unwrap_or((self.limit, mean)));
        self.limit <= MIN_LIMIT || (self.limit <= from_limit / 2.0 && mean >= from_mean * 3 / 4)
    }

    /// Sets the limit, and begins a round.
    fn scale(&mut self, factor: f64) {
        let max = self.max as f64;
        self.limit = (self.limit.min(max) * factor).min(max).max(MIN_LIMIT);
        self.round = Round { after_call: self.last_call, ..Round::default() };
    }
}
