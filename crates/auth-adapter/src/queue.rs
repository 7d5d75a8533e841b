//! The queue in which calls wait until billing has room for them.
//!
//! After a power failure phones ask faster than any billing system answers. If all calls were made at once, they would time out in
//! billing's own queue, and a healthy system would look dead to every customer. So calls wait here, where the order can be chosen:
//!
//! 1. Calls for clients go before those of the background, which get every eighth turn. In the background, reported accounts go first.
//! 2. Domains take turns, so that a customer does not wait behind the burst of another.
//! 3. Within a domain, [`CallPriority`] decides, and then the arrival.
//!
//! Pure.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use limits::DomainShares;
use mutants::{Mutant, broken};
use placement::timeouts;
use sip::Instant;
use sip::transaction::TRANSACTION_LIFETIME;

// The simulation compiles this file from another folder.
#[path = "queue/in_flight.rs"]
mod in_flight;

use in_flight::InFlight;
pub use in_flight::{CallOutcome, Turn};

/// The longest wait of a request. A phone gives up after 32 s (RFC 3261, Timer F), and needs its 503 before that.
pub const MAX_WAIT: Duration = timeouts::below(Duration::from_secs(20), TRANSACTION_LIFETIME);

/// While clients wait, the background gets one of so many turns. Without any, a block would not act before a long burst has ended.
const BACKGROUND_EVERY: u32 = 8;

/// The calls that wait, and the number of those in flight.
///
/// After each [`Self::push`] and [`Self::finish`], call [`Self::pop`] until it returns `None`. Pass each [`Turn`] to [`Self::finish`],
/// also if the call is not made. The queue has no timer: the caller skips a call for which no request waits any more.
#[derive(Debug)]
pub struct CallQueue<T> {
    length: usize,
    for_clients: Lanes<T>,
    /// Apart from the other background: a check of all accounts has calls of hundreds of domains waiting, and a blocked customer would
    /// get one turn in each round.
    reported: Lanes<T>,
    background: Lanes<T>,
    shares: DomainShares,
    /// The turns of clients since the last turn of the background.
    client_turns: u32,
    arrivals: u64,
    in_flight: InFlight,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueRules {
    /// The upper limit of the calls in flight.
    pub in_flight: usize,
    /// The most calls that wait. One domain gets three quarters at most.
    pub length: usize,
    /// The time-out of a call, from its turn.
    pub deadline: Duration,
}

/// The order of the calls of one domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CallPriority {
    /// REGISTER, and what keeps a working phone working: PUBLISH and refreshes.
    Registration,
    NewKey,
    /// No client waits for the answer, but billing has reported the account, which may be blocked.
    Reported,
    /// No client waits for the answer.
    Background,
}

/// Where a call waits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    domain: String,
    pub priority: CallPriority,
    arrival: u64,
}

/// Calls by domain, each with the time of its arrival.
#[derive(Debug)]
struct Lanes<T> {
    calls: BTreeMap<Place, (T, Instant)>,
    /// Behind all places of the domain that had the last turn.
    next_after: Bound<Place>,
}

/// The domain has its share of the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueFull;

impl<T> CallQueue<T> {
    pub fn new(rules: QueueRules) -> CallQueue<T> {
        CallQueue {
            length: rules.length,
            for_clients: Lanes::new(),
            reported: Lanes::new(),
            background: Lanes::new(),
            shares: DomainShares::default(),
            client_turns: 0,
            arrivals: 0,
            in_flight: InFlight::new(rules.in_flight, rules.deadline),
        }
    }

    /// A lowered limit removes no call.
    pub fn set_rules(&mut self, rules: QueueRules) {
        self.length = rules.length;
        self.in_flight.set_rules(rules.in_flight, rules.deadline);
    }

    pub fn push(
        &mut self,
        call: T,
        domain: &str,
        priority: CallPriority,
        now: Instant,
    ) -> Result<Place, QueueFull> {
        let domain = if broken(Mutant::DomainsTakeNoTurns) { "" } else { domain };
        let half = self.length.div_ceil(2);
        // The background waits longest, and would otherwise collect all places. A reported account does not count the places of clients,
        // or a block would not act before a long burst has ended.
        let length = match priority {
            CallPriority::Registration | CallPriority::NewKey => self.length,
            CallPriority::Reported => self.length.min(half + self.for_clients.calls.len()),
            CallPriority::Background => half,
        };
        if !self.shares.try_take(domain, length) {
            return Err(QueueFull);
        }
        Ok(self.insert(domain.to_owned(), priority, (call, now)))
    }

    /// Moves a call behind the others of its domain with this priority, and returns its new place.
    pub fn requeue(&mut self, place: Place, priority: CallPriority) -> Place {
        match self.lanes(place.priority).calls.remove(&place) {
            Some(waiting) => self.insert(place.domain, priority, waiting),
            None => place,
        }
    }

    /// Returns the next call, if billing has room for it.
    pub fn pop(&mut self, now: Instant) -> Option<(T, Turn)> {
        if self.in_flight.count() >= self.in_flight.limit() {
            return None;
        }
        let background =
            if self.reported.calls.is_empty() { &mut self.background } else { &mut self.reported };
        let is_background_due = self.client_turns + 1 >= BACKGROUND_EVERY && !background.calls.is_empty();
        let (call, since) = if is_background_due || self.for_clients.calls.is_empty() {
            let next = background.pop(&mut self.shares)?;
            self.client_turns = 0;
            next
        } else {
            self.client_turns = (self.client_turns + 1).min(BACKGROUND_EVERY);
            self.for_clients.pop(&mut self.shares)?
        };
        Some((call, self.in_flight.begin(now - since, now)))
    }

    pub fn finish(&mut self, turn: Turn, outcome: CallOutcome, now: Instant) {
        self.in_flight.finish(turn, outcome, now);
    }

    /// Returns the number of calls that wait.
    pub fn queued(&self) -> usize {
        self.shares.taken()
    }

    pub fn in_flight(&self) -> usize {
        self.in_flight.count()
    }

    /// Returns the present limit of the calls in flight.
    pub fn limit(&self) -> usize {
        self.in_flight.limit()
    }

    fn insert(&mut self, domain: String, priority: CallPriority, waiting: (T, Instant)) -> Place {
        self.arrivals += 1;
        let place = Place { domain, priority, arrival: self.arrivals };
        self.lanes(priority).calls.insert(place.clone(), waiting);
        place
    }

    fn lanes(&mut self, priority: CallPriority) -> &mut Lanes<T> {
        match priority {
            CallPriority::Registration | CallPriority::NewKey => &mut self.for_clients,
            CallPriority::Reported => &mut self.reported,
            CallPriority::Background => &mut self.background,
        }
    }
}

impl<T> Lanes<T> {
    fn new() -> Lanes<T> {
        Lanes { calls: BTreeMap::new(), next_after: Bound::Unbounded }
    }

    /// Removes the first call of the domain after the one that had the last turn.
    fn pop(&mut self, shares: &mut DomainShares) -> Option<(T, Instant)> {
        let start = std::mem::replace(&mut self.next_after, Bound::Unbounded);
        let later = self.calls.extract_if((start, Bound::Unbounded), |_, _| true).next();
        let (Place { domain, .. }, waiting) = later.or_else(|| self.calls.pop_first())?;
        shares.release(&domain);
        self.next_after =
            Bound::Excluded(Place { domain, priority: CallPriority::Background, arrival: u64::MAX });
        Some(waiting)
    }
}

#[cfg(test)]
#[path = "queue/tests.rs"]
mod tests;
