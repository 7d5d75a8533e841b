//! The SIP requests that a relay has passed on lately.
//!
//! A dispatcher concludes from a manager's 503 that no copy which it sent there was processed. A relay cannot say that of a copy whose
//! stream has ended, so such a request gets no 503, neither from the relay nor from the next holder.

use std::time::Duration;

use limits::Cache;
use sip::{Message, Name};
use tokio::time::Instant;

/// For so long a request is retransmitted (RFC 3261 Timer F).
const RETRANSMITTED: Duration = Duration::from_secs(32);
/// Above: the oldest requests are forgotten. It is more than the queues of a stream take.
const MAX_REQUESTS: usize = 65_536;

pub struct PassedRequests {
    /// The stream and the time of the first copy, by [`key`].
    first_copies: Cache<u64, (u64, Instant)>,
    /// The number of streams that have ended.
    stream: u64,
}

impl PassedRequests {
    pub fn new() -> PassedRequests {
        PassedRequests { first_copies: Cache::new(MAX_REQUESTS), stream: 0 }
    }

    pub fn add(&mut self, request: &Message, now: Instant) {
        let key = key(request);
        if self.stream_of(key, now).is_none() {
            self.first_copies.insert(key, (self.stream, now));
        }
    }

    pub fn end_stream(&mut self) {
        self.stream += 1;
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
    use crate::sip_link::LIMITS;

    #[test]
    fn a_request_gets_no_503_while_the_holder_of_an_earlier_stream_may_have_processed_it() {
        let ([unanswered, refused, new], now) = ([1, 2, 3].map(request), Instant::now());
        let refusal = |request| Message::parse(presence_agent::unavailable(request), &LIMITS).unwrap();
        let mut passed = PassedRequests::new();
        passed.add(&unanswered, now);
        passed.add(&refused, now);
        assert!(passed.may_refuse(&refusal(&refused), now));

        passed.end_stream();
        passed.add(&unanswered, now);

        assert!(!passed.may_refuse(&unanswered, now) && !passed.may_refuse(&refusal(&unanswered), now));
        assert!(passed.may_refuse(&refused, now) && passed.may_refuse(&new, now));
        assert!(passed.may_refuse(&unanswered, now + RETRANSMITTED));
    }

    fn request(cseq: u32) -> Message {
        let text = format!(
            "PUBLISH sip:a@lab.test SIP/2.0\r\nVia: SIP/2.0/TCP d;branch=z9hG4bK1\r\nFrom: <sip:a@lab.test>;tag=1\r\n\
             To: <sip:a@lab.test>\r\nCall-ID: c\r\nCSeq: {cseq} PUBLISH\r\nContent-Length: 0\r\n\r\n"
        );
        Message::parse(text.into(), &LIMITS).unwrap()
    }
}
