//! Lets new SUBSCRIBEs wait for their turn, so that a burst reaches the managers at the pace at which they answer.
//!
//! After a power failure phones subscribe faster than any cluster stores. If all these requests went to the managers at once, each would
//! wait there for seconds, and so would calls and PUBLISHes behind them. Meanwhile each request would be retransmitted and tried at the
//! other managers, which multiplies the work. In this queue a retransmission costs only a lookup.
//!
//! The domains take turns, so a customer does not wait behind the burst of another, even if all come through one proxy. Within a domain
//! the source addresses take turns, so a phone does not wait behind the burst of another site. Within a source the oldest request goes
//! first, and a request with credentials counts as older by half of [`MAX_WAIT`]. So the answer to a challenge does not wait through the
//! whole queue again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use placement::timeouts;
use sip::Instant;
use sip::transaction::TRANSACTION_LIFETIME;

use crate::branch::Key;
use crate::throttle::{HasCredentials, ThrottledSource};

#[derive(Default)]
pub(super) struct SubscribeQueue {
    /// By the number of the arrival, which is also the order of the deadlines.
    waiting: BTreeMap<u64, QueuedSubscribe>,
    /// Only the domains with requests that wait.
    domains: BTreeMap<DomainHash, DomainQueue>,
    /// The domain that had the last turn.
    last_domain: DomainHash,
    arrivals: u64,
    bytes: usize,
    /// A turn ends with the request or with its first time-out, so a silent manager or group cannot stop the queue. A request that waits
    /// for billing does not time out, so the queue moves at the pace of billing.
    turns: BTreeSet<Key>,
}

/// What decides the turn of a new SUBSCRIBE.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubscribeSender {
    pub domain: DomainHash,
    pub source: ThrottledSource,
    pub credentials: HasCredentials,
}

/// The hash of a served domain. All other domains have 0, or a sender could get any number of turns by inventing domains.
pub type DomainHash = u64;

struct DomainQueue {
    places: BTreeSet<Place>,
    /// The source that had the last turn. At first it is the source that began the queue, whose burst has probably taken the turns.
    last_source: ThrottledSource,
}

/// The source, the rank within the source, and the number of the arrival.
type Place = (ThrottledSource, Instant, u64);

struct QueuedSubscribe {
    key: Key,
    bytes: usize,
    domain: DomainHash,
    place: Place,
    deadline: Instant,
}

/// Why a request leaves the queue.
pub(super) enum Dequeued {
    Turn,
    TimedOut,
}

/// Enough to fill an entry of the log, and half of the questions that a manager may have at billing (`limits.questions`).
pub(super) const MAX_TURNS: usize = 512;
/// The sender gives up after 32 s (RFC 3261, Timer F), and must get its 503 before that.
pub(super) const MAX_WAIT: Duration = timeouts::below(Duration::from_secs(28), TRANSACTION_LIFETIME);

impl SubscribeQueue {
    pub fn push(&mut self, key: Key, bytes: usize, sender: SubscribeSender, now: Instant) {
        let SubscribeSender { domain, source, credentials } = sender;
        let deadline = now + MAX_WAIT;
        let rank = match credentials {
            HasCredentials::Absent => deadline,
            HasCredentials::Present => now + MAX_WAIT / 2,
        };
        self.arrivals += 1;
        self.bytes += bytes;
        let place = (source, rank, self.arrivals);
        let new_queue = DomainQueue { places: BTreeSet::new(), last_source: source };
        self.domains.entry(domain).or_insert(new_queue).places.insert(place);
        self.waiting.insert(self.arrivals, QueuedSubscribe { key, bytes, domain, place, deadline });
    }

    /// Removes a request whose deadline has passed, or else the next request if a turn is free.
    pub fn pop(&mut self, now: Instant) -> Option<(Key, Dequeued)> {
        let (&oldest, first) = self.waiting.first_key_value()?;
        if first.deadline <= now {
            return Some((self.remove(oldest)?, Dequeued::TimedOut));
        }
        if self.turns.len() >= MAX_TURNS {
            return None;
        }
        let later = self.domains.range((Bound::Excluded(self.last_domain), Bound::Unbounded)).next();
        self.last_domain = *later.or_else(|| self.domains.first_key_value())?.0;
        let arrival = self.domains.get_mut(&self.last_domain)?.take_turn()?;
        Some((self.remove(arrival)?, Dequeued::Turn))
    }

    pub fn begin_turn(&mut self, key: Key) {
        self.turns.insert(key);
    }

    pub fn end_turn(&mut self, key: Key) {
        self.turns.remove(&key);
    }

    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    pub fn len_of(&self, domain: DomainHash) -> usize {
        self.domains.get(&domain).map_or(0, |queue| queue.places.len())
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    fn remove(&mut self, arrival: u64) -> Option<Key> {
        let QueuedSubscribe { key, bytes, domain, place, .. } = self.waiting.remove(&arrival)?;
        self.bytes -= bytes;
        let places = &mut self.domains.get_mut(&domain)?.places;
        places.remove(&place);
        if places.is_empty() {
            self.domains.remove(&domain);
        }
        Some(key)
    }
}

impl DomainQueue {
    /// Returns the number of the first request of the source after the one that had the last turn.
    fn take_turn(&mut self) -> Option<u64> {
        let start = Bound::Excluded((self.last_source, Instant(u64::MAX), u64::MAX));
        let later = self.places.range((start, Bound::Unbounded)).next();
        let &(source, _, arrival) = later.or_else(|| self.places.first())?;
        self.last_source = source;
        Some(arrival)
    }
}
