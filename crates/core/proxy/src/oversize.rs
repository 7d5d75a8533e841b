//! Requests to phones on UDP that are larger than a datagram should be (RFC 3261 18.1.1).
//!
//! The RFC requires TCP for them. That reaches few phones on UDP: their NATs block connections, and many phones accept none. Most
//! phones and networks accept a fragmented datagram, so that is the default, and an operator can choose otherwise. Responses are
//! not affected: they use the transport of their request.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use limits::Cache;
use serde::Deserialize;
use sip::Instant;

/// How to send such a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OversizePolicy {
    /// Sends a datagram, which may be fragmented.
    #[default]
    Send,
    /// Opens a TCP connection to the phone's UDP address; sends a datagram if that fails.
    Tcp,
    /// Answers 513. A list then travels in smaller parts; any other watcher misses notifications until the document is smaller.
    Refuse,
}

pub struct OversizeRequests {
    policy: OversizePolicy,
    /// Largest size of a normal datagram, in bytes.
    max_datagram: usize,
    /// Phones that accepted no connection, and when that was.
    unreachable: Cache<SocketAddr, Instant>,
}

/// Time before another connection is tried to a phone that may support no TCP.
const NO_TCP: Duration = Duration::from_secs(600);
/// Time before another connection is tried to a phone or proxy that had one: it may be restarting.
pub const RESTART: Duration = Duration::from_secs(1);
/// Phones in `unreachable` at most; beyond that the oldest are removed and get another try.
const MAX_UNREACHABLE: usize = 16_384;

impl OversizeRequests {
    pub fn new(policy: OversizePolicy, max_datagram: usize) -> OversizeRequests {
        OversizeRequests { policy, max_datagram, unreachable: Cache::new(MAX_UNREACHABLE) }
    }

    pub fn set_max_datagram(&mut self, bytes: usize) {
        self.max_datagram = bytes;
    }

    /// Returns what to do with a request of this length; `None` if it is small enough for a normal datagram.
    pub fn policy(&self, phone: SocketAddr, length: usize, now: Instant) -> Option<OversizePolicy> {
        match self.policy {
            _ if length <= self.max_datagram => None,
            OversizePolicy::Tcp if self.was_unreachable(phone, NO_TCP, now) => Some(OversizePolicy::Send),
            policy => Some(policy),
        }
    }

    pub fn record_unreachable(&mut self, phone: SocketAddr, now: Instant) {
        self.unreachable.insert(phone, now);
    }

    /// Returns whether the phone has accepted no connection within this time.
    pub fn was_unreachable(&self, phone: SocketAddr, within: Duration, now: Instant) -> bool {
        self.unreachable.peek(&phone).is_some_and(|at| now < *at + within)
    }

    /// Returns whether a request of this length is sent over TCP for its size.
    pub fn avoids_datagram(&self, length: usize) -> bool {
        self.policy == OversizePolicy::Tcp && length > self.max_datagram
    }
}

/// Returns the request with TCP in the topmost Via, which is this proxy's.
pub fn over_tcp(request: &Bytes) -> Bytes {
    const UDP: &[u8] = b"SIP/2.0/UDP ";
    let mut bytes = request.to_vec();
    if let Some(at) = bytes.windows(UDP.len()).position(|window| window == UDP) {
        bytes[at..at + UDP.len()].copy_from_slice(b"SIP/2.0/TCP ");
    }
    bytes.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_policy_sends_up_to_1300_bytes_as_a_datagram() {
        for policy in [OversizePolicy::Send, OversizePolicy::Tcp, OversizePolicy::Refuse] {
            assert_eq!(OversizeRequests::new(policy, 1_300).policy(phone(1), 1_300, Instant(0)), None);
        }
    }

    #[test]
    fn above_1300_bytes_the_policy_decides() {
        for policy in [OversizePolicy::Send, OversizePolicy::Tcp, OversizePolicy::Refuse] {
            let oversize = OversizeRequests::new(policy, 1_300);
            assert_eq!(oversize.policy(phone(1), 1_301, Instant(0)), Some(policy));
        }
    }

    #[test]
    fn a_phone_without_connections_gets_datagrams_until_the_next_try() {
        let mut oversize = OversizeRequests::new(OversizePolicy::Tcp, 1_300);
        oversize.record_unreachable(phone(1), Instant(0));

        assert_eq!(oversize.policy(phone(1), 2_000, Instant(599_999)), Some(OversizePolicy::Send));
        assert_eq!(oversize.policy(phone(1), 2_000, Instant(600_000)), Some(OversizePolicy::Tcp));
        assert_eq!(oversize.policy(phone(2), 2_000, Instant(0)), Some(OversizePolicy::Tcp));
    }

    #[test]
    fn phones_without_connections_are_remembered_up_to_a_limit() {
        let mut oversize = OversizeRequests::new(OversizePolicy::Tcp, 1_300);
        for port in 0..40_000 {
            oversize.record_unreachable(phone(port), Instant(u64::from(port)));
        }

        assert!(oversize.unreachable.len() <= MAX_UNREACHABLE);
    }

    #[test]
    fn over_tcp_changes_only_the_top_via() {
        let request = Bytes::from_static(
            b"NOTIFY sip:a@x SIP/2.0\r\nVia: SIP/2.0/UDP us;rport;branch=1\r\nVia: SIP/2.0/UDP them;branch=2\r\n\r\n",
        );

        let text = String::from_utf8(over_tcp(&request).to_vec()).unwrap();

        assert!(text.contains("Via: SIP/2.0/TCP us;") && text.contains("Via: SIP/2.0/UDP them;"), "{text}");
    }

    fn phone(port: u16) -> SocketAddr {
        SocketAddr::from(([198, 51, 100, 7], port))
    }
}
