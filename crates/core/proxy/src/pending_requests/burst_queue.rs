//! Lets REGISTERs and new SUBSCRIBEs wait for their turn, so that a burst reaches the managers at the pace at which they answer.
//!
//! After a power failure phones start faster than any cluster stores. If all these requests went to the managers at once, each would
//! wait there for seconds, and so would calls and PUBLISHes behind them. Meanwhile each request would be retransmitted and tried at the
//! other managers, which multiplies the work. In this queue a retransmission costs only a lookup.
//!
//! 1. The domains take turns, and no domain gets all turns. So a customer does not wait behind the burst of another, even if all come
//!    through one proxy.
//! 2. Within a domain the source addresses take turns, so a phone does not wait behind the burst of another site.
//! 3. Within a source REGISTERs go before SUBSCRIBEs, and then the oldest request. A request with credentials counts as older by half of
//!    [`MAX_WAIT`], so the answer to a challenge does not wait through the whole queue again.
//!
//! The number of turns follows the managers, like the window of TCP. Each response adds a turn. A request without a response in time, or
//! the loss of a manager, takes these turns back, and they return only slowly. With a fixed number, managers that lack the CPU time would
//! always have a second of requests waiting, and every change of a lamp would wait behind them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use limits::DomainTurns;
use placement::timeouts;
use sip::transaction::TRANSACTION_LIFETIME;
use sip::{Instant, Method};

use crate::branch::Key;
use crate::throttle::{HasCredentials, ThrottledSource};

#[derive(Default)]
pub(super) struct BurstQueue {
    /// By the number of the arrival, which is also the order of the deadlines.
    waiting: BTreeMap<u64, QueuedRequest>,
    /// Only the domains with requests that wait.
    domains: BTreeMap<DomainHash, DomainQueue>,
    arrivals: u64,
    bytes: usize,
    subscribes: usize,
    turns: DomainTurns,
    /// The turns of a domain above [`MIN_TURNS`], in parts of [`RESPONSES_PER_TURN`].
    earned_parts: usize,
    /// [`Self::slow_down`] was called during this burst.
    is_slowed: bool,
    held_until: Instant,
    /// The requests that have a turn. A turn ends with the request or with its first time-out, so a silent manager or group cannot stop the
    /// queue. A request that waits for billing does not time out, so its domain moves at the pace of billing.
    turn_holders: BTreeMap<Key, DomainHash>,
}

/// What decides the turn of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BurstRequest {
    pub domain: DomainHash,
    pub source: ThrottledSource,
    pub method: BurstMethod,
    pub credentials: HasCredentials,
}

/// The requests of a phone that starts, in the order of their turns. A phone can call without its lamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BurstMethod {
    /// Also the report of a binding that a PBX has accepted.
    Register,
    Subscribe,
}

#[derive(Clone, Copy)]
pub(super) enum TurnEnd {
    Answered,
    /// All managers have refused the request. The cause may concern only its domain, as at billing.
    Refused,
    TimedOut,
}

/// The hash of a served domain. All other domains have 0, or a sender could get any number of turns by inventing domains.
pub type DomainHash = u64;

struct DomainQueue {
    places: BTreeSet<Place>,
    /// The source that had the last turn. At first it is the source that began the queue, whose burst has probably taken the turns.
    last_source: ThrottledSource,
}

/// The source, the method, the rank within both, and the number of the arrival.
type Place = (ThrottledSource, BurstMethod, Instant, u64);

struct QueuedRequest {
    key: Key,
    bytes: usize,
    domain: DomainHash,
    place: Place,
    deadline: Instant,
}

/// The turns of one domain when a burst begins, and while the managers are silent.
pub(super) const MIN_TURNS: usize = 32;
/// The most turns of one domain: enough to fill an entry of the log, and half of the questions that a manager may have at billing
/// (`limits.questions`).
pub(super) const MAX_TURNS: usize = 512;
/// The responses that add a turn after [`BurstQueue::slow_down`]. The turns then double in about 20 round trips, which outlasts a takeover.
const RESPONSES_PER_TURN: usize = 32;
const MAX_PARTS: usize = (MAX_TURNS - MIN_TURNS) * RESPONSES_PER_TURN;
/// Longer than the pause between two reads of a busy socket.
pub(super) const HOLD: Duration = Duration::from_millis(100);
/// The sender gives up after 32 s (RFC 3261, Timer F), and must get its 503 before that.
pub(super) const MAX_WAIT: Duration = timeouts::below(Duration::from_secs(28), TRANSACTION_LIFETIME);

impl BurstQueue {
    pub fn push(&mut self, key: Key, bytes: usize, request: BurstRequest, now: Instant) {
        let BurstRequest { domain, source, method, credentials } = request;
        let deadline = now + MAX_WAIT;
        let rank = match credentials {
            HasCredentials::Absent => deadline,
            HasCredentials::Present => now + MAX_WAIT / 2,
        };
        self.arrivals += 1;
        self.bytes += bytes;
        self.subscribes += usize::from(method == BurstMethod::Subscribe);
        let place = (source, method, rank, self.arrivals);
        let new_queue = DomainQueue { places: BTreeSet::new(), last_source: source };
        self.domains.entry(domain).or_insert(new_queue).places.insert(place);
        self.waiting.insert(self.arrivals, QueuedRequest { key, bytes, domain, place, deadline });
    }

    /// Removes the next request, if its domain may begin a turn.
    pub fn pop(&mut self, now: Instant) -> Option<(Key, DomainHash)> {
        let turns = MIN_TURNS + self.earned_parts / RESPONSES_PER_TURN;
        let max_open = if now < self.held_until { MIN_TURNS } else { usize::MAX };
        let domain = self.turns.next_below(&self.domains, turns, max_open)?;
        let arrival = self.domains.get_mut(&domain)?.take_turn()?;
        Some((self.remove(arrival)?, domain))
    }

    pub fn first_deadline(&self) -> Option<Instant> {
        self.waiting.first_key_value().map(|(_, oldest)| oldest.deadline)
    }

    /// Removes a request whose deadline has passed.
    pub fn pop_overdue(&mut self, now: Instant) -> Option<Key> {
        let (&arrival, _) = self.waiting.first_key_value().filter(|(_, oldest)| oldest.deadline <= now)?;
        self.remove(arrival)
    }

    pub fn begin_turn(&mut self, key: Key, domain: DomainHash) {
        let earlier = self.turn_holders.insert(key, domain);
        debug_assert_eq!(earlier, None, "a request leaves the queue once");
        self.turns.begin(domain);
    }

    /// Ends the turn of a request, if it has one.
    pub fn end_turn(&mut self, key: Key, end: TurnEnd) {
        let Some(domain) = self.turn_holders.remove(&key) else { return };
        self.turns.end(domain);
        match end {
            // The answers of a quiet time say nothing about the next burst.
            _ if self.is_quiet() => {
                self.earned_parts = 0;
                self.is_slowed = false;
            }
            TurnEnd::Answered => {
                let parts = if self.is_slowed { 1 } else { RESPONSES_PER_TURN };
                self.earned_parts = (self.earned_parts + parts).min(MAX_PARTS);
            }
            TurnEnd::Refused => self.earned_parts = self.earned_parts.saturating_sub(RESPONSES_PER_TURN),
            TurnEnd::TimedOut => self.slow_down(),
        }
    }

    /// Leaves the present burst its first turns, because the managers are busy or are about to be.
    pub fn slow_down(&mut self) {
        self.earned_parts = 0;
        self.is_slowed = !self.is_quiet();
    }

    /// Lets no domain exceed its first turns for [`HOLD`]. The earned turns stay, so the other domains find free turns at once.
    pub fn hold(&mut self, now: Instant) {
        self.held_until = now + HOLD;
    }

    #[cfg(test)]
    pub fn earn_all_turns(&mut self) {
        self.earned_parts = MAX_PARTS;
    }

    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    pub fn len_of(&self, domain: DomainHash) -> usize {
        self.domains.get(&domain).map_or(0, |queue| queue.places.len())
    }

    pub fn subscribes(&self) -> usize {
        self.subscribes
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    fn is_quiet(&self) -> bool {
        self.turn_holders.is_empty() && self.waiting.is_empty()
    }

    fn remove(&mut self, arrival: u64) -> Option<Key> {
        let QueuedRequest { key, bytes, domain, place, .. } = self.waiting.remove(&arrival)?;
        let (_, method, ..) = place;
        self.bytes -= bytes;
        self.subscribes -= usize::from(method == BurstMethod::Subscribe);
        let places = &mut self.domains.get_mut(&domain)?.places;
        places.remove(&place);
        if places.is_empty() {
            self.domains.remove(&domain);
        }
        Some(key)
    }
}

impl BurstMethod {
    pub fn of(method: Method) -> Option<BurstMethod> {
        match method {
            Method::Register => Some(BurstMethod::Register),
            Method::Subscribe => Some(BurstMethod::Subscribe),
            _ => None,
        }
    }
}

impl DomainQueue {
    /// Returns the number of the first request of the source after the one that had the last turn.
    fn take_turn(&mut self) -> Option<u64> {
        let start = Bound::Excluded((self.last_source, BurstMethod::Subscribe, Instant(u64::MAX), u64::MAX));
        let later = self.places.range((start, Bound::Unbounded)).next();
        let &(source, .., arrival) = later.or_else(|| self.places.first())?;
        self.last_source = source;
        Some(arrival)
    }
}
