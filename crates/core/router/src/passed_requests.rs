//! The SIP requests that a router has passed on lately.
//!
//! A dispatcher concludes from a manager's 503 that no copy which it sent there was processed. A router cannot say that of a copy whose
//! stream has ended, so such a request gets no 503, neither from the router nor from the next replica.
//!
//! While a group is at this manager, its requests do not pass the router. So after the group has left, any request may have a copy that
//! the agent here has proposed, and no 503 of another replica counts until the retransmissions of such requests have ended.

use std::time::Duration;

use limits::Cache;
use sip::transaction::TRANSACTION_LIFETIME;
use sip::{Instant, Message, Name};

/// For so long a request is retransmitted (RFC 3261 Timer F).
const RETRANSMITTED: Duration = TRANSACTION_LIFETIME;
const SWEEP_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct PassedRequests {
    /// The stream and the time of the first copy, by [`key`].
    first_copies: Cache<u64, (u64, Instant)>,
    /// The number of streams that have ended.
    stream: u64,
    /// When the agent at this manager stopped getting the requests of the group.
    left_at: Option<Instant>,
    swept_at: Instant,
}

impl PassedRequests {
    pub fn new(limit: usize, now: Instant) -> PassedRequests {
        PassedRequests { first_copies: Cache::new(limit), stream: 0, left_at: None, swept_at: now }
    }

    pub fn add(&mut self, request: &Message, now: Instant) {
        let key = key(request);
        if self.stream_of(key, now).is_none() {
            self.first_copies.insert(key, (self.stream, now));
        }
    }

    /// Drops the requests whose retransmissions have ended. Returns how often the limit has dropped others since the last call.
    pub fn sweep(&mut self, now: Instant) -> u64 {
        if now >= self.swept_at + SWEEP_EVERY {
            self.first_copies.retain(|(_, at)| now < *at + RETRANSMITTED);
            self.swept_at = now;
        }
        self.first_copies.take_evictions()
    }

    pub fn end_stream(&mut self) {
        self.stream += 1;
    }

    pub fn end_local_service(&mut self, now: Instant) {
        self.left_at = Some(now);
    }

    /// Returns whether the 503 of the present replica is true of all copies that this manager has received.
    pub fn may_pass_refusal(&mut self, refusal: &Message, now: Instant) -> bool {
        self.may_refuse(refusal, now) && self.left_at.is_none_or(|at| now >= at + RETRANSMITTED)
    }

    /// Returns whether a request may be answered 503, and then forgets it. `message` is the request or that response.
    pub fn may_refuse(&mut self, message: &Message, now: Instant) -> bool {
        let key = key(message);
        let is_unprocessed = self.stream_of(key, now).is_none_or(|stream| stream == self.stream);
        if is_unprocessed {
            self.first_copies.remove(&key);
        }
        is_unprocessed
    }

    fn stream_of(&self, key: u64, now: Instant) -> Option<u64> {
        self.first_copies.peek(&key).filter(|(_, at)| now < *at + RETRANSMITTED).map(|(stream, _)| *stream)
    }
}

/// Not the branch, which a dispatcher changes between its attempts.
fn key(message: &Message) -> u64 {
    placement::hash([message.call_id(), message.text(Name::CSeq).unwrap_or_default()].join(" ").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_gets_no_503_while_the_replica_of_an_earlier_stream_may_have_processed_it() {
        let [unanswered, refused, new] = [1, 2, 3].map(request);
        let now = Instant(0);
        let refusal = |request| {
            Message::parse(presence_agent::unavailable(request), &sip::MessageLimits::default()).unwrap()
        };
        let mut passed = PassedRequests::new(8, now);
        passed.add(&unanswered, now);
        passed.add(&refused, now);
        assert!(passed.may_refuse(&refusal(&refused), now));

        passed.end_stream();
        passed.add(&unanswered, now);

        assert!(!passed.may_refuse(&unanswered, now) && !passed.may_refuse(&refusal(&unanswered), now));
        assert!(passed.may_refuse(&refused, now) && passed.may_refuse(&new, now));
        assert!(passed.may_refuse(&unanswered, now + RETRANSMITTED));
    }

    #[test]
    fn only_requests_that_may_be_retransmitted_count_for_the_limit() {
        let evictions_with = |pause: Duration| -> u64 {
            let start = Instant(0);
            let mut passed = PassedRequests::new(8, start);
            let pass = |cseq| {
                passed.add(&request(cseq), start + pause * cseq);
                passed.sweep(start + pause * cseq)
            };
            (1..=9).map(pass).sum()
        };

        assert_eq!(evictions_with(RETRANSMITTED / 2), 0);
        assert_eq!(evictions_with(SWEEP_EVERY), 1);
    }

    fn request(cseq: u32) -> Message {
        crate::tests::request(cseq.into()).message
    }
}
