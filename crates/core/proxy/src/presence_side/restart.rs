//! Finds the PUBLISHes whose first copy may have passed an earlier process of this dispatcher.
//!
//! A manager may have stored that copy. After a 503 the phone would keep an entity-tag that is replaced, get 412, and leave its
//! publication behind. So such a request is retried until a manager answers it.

use std::collections::BTreeSet;
use std::time::Duration;

use sip::{Instant, Message, Name, Transport};

/// Retransmissions are at most T2 apart (RFC 3261 section 17.1.2.2); one of them may be lost.
const RETRANSMISSIONS: Duration = sip::transaction::T2.saturating_mul(2);

pub(crate) struct Restart {
    /// Counts from the first request, because a load balancer sends none before the dispatcher is ready.
    ends_at: Option<Instant>,
    /// The hashes of the entity-tags that phones got from this process. A PUBLISH that names such a tag is new.
    tags: BTreeSet<u64>,
    capacity: usize,
}

impl Restart {
    pub fn new(capacity: usize) -> Restart {
        Restart { ends_at: None, tags: BTreeSet::new(), capacity }
    }

    /// Returns whether a manager may have stored this request before this process started.
    pub fn may_be_stored(&mut self, request: &Message, transport: Transport, now: Instant) -> bool {
        self.is_recent(now) && self.may_be_retransmitted(request, transport)
    }

    /// Returns whether the request is a datagram that names an entity-tag from before this process.
    pub fn may_be_retransmitted(&self, request: &Message, transport: Transport) -> bool {
        !transport.reliable() && tag(request, Name::SipIfMatch).is_some_and(|tag| !self.tags.contains(&tag))
    }

    /// Counts the time of retransmissions from the next request, because the earlier ones were dropped.
    pub fn begin_again(&mut self) {
        self.ends_at = None;
    }

    pub fn record_response(&mut self, response: &Message, now: Instant) {
        if !self.is_recent(now) {
            self.tags.clear();
        } else if self.tags.len() < self.capacity {
            self.tags.extend(tag(response, Name::SipEtag));
        }
    }

    fn is_recent(&mut self, now: Instant) -> bool {
        now <= *self.ends_at.get_or_insert(now + RETRANSMISSIONS)
    }
}

fn tag(message: &Message, header: Name) -> Option<u64> {
    message.text(header).map(|tag| placement::hash(tag.as_bytes()))
}
