//! Keeps the flows of phones on UDP open with empty datagrams, so that NATs and firewalls let calls and NOTIFYs through.
//!
//! Phones should do this themselves (RFC 5626 section 4.4), and many do not. A flow is kept open while a registration or a
//! subscription uses it: the 200 to a REGISTER and each NOTIFY contain the remaining time. So a dispatcher that has just started learns
//! each flow at its next refresh.
//!
//! Pure: time is an argument.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use sip::Instant;

/// Phones ignore a line end before a message (RFC 3261 section 7.5). Two line ends would request an answer, and some SIP stacks
/// treat a datagram of length 0 as an error of their socket.
pub const EMPTY: Bytes = Bytes::from_static(b"\r\n");

/// A phone's address and the public listener that sends to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UdpFlow {
    pub listener: usize,
    pub remote: SocketAddr,
}

pub struct KeptFlows {
    /// A datagram is sent after this time without any; 0: never.
    interval: Duration,
    max_flows: usize,
    flows: BTreeMap<UdpFlow, Kept>,
    /// When to check each flow next.
    due: BTreeSet<(Instant, UdpFlow)>,
    refused: u64,
}

#[derive(Clone, Copy)]
struct Kept {
    /// Time of the last datagram in either direction.
    last: Instant,
    /// The end of the longest registration or subscription.
    until: Instant,
}

impl KeptFlows {
    pub fn new(interval: Duration, max_flows: usize) -> KeptFlows {
        KeptFlows { interval, max_flows, flows: BTreeMap::new(), due: BTreeSet::new(), refused: 0 }
    }

    /// Records a message over this flow, for a registration or subscription that ends after `expires`.
    pub fn used(&mut self, flow: UdpFlow, expires: Duration, now: Instant) {
        let until = now + expires;
        if let Some(kept) = self.flows.get_mut(&flow) {
            *kept = Kept { last: now, until: kept.until.max(until) };
        } else if self.interval.is_zero() {
        } else if self.is_full() {
            self.refused += 1;
        } else {
            self.flows.insert(flow, Kept { last: now, until });
            self.due.insert((now + self.interval, flow));
        }
    }

    /// Records a datagram from this flow.
    pub fn received(&mut self, flow: UdpFlow, now: Instant) {
        if let Some(kept) = self.flows.get_mut(&flow) {
            kept.last = now;
        }
    }

    pub fn is_full(&self) -> bool {
        self.flows.len() >= self.max_flows
    }

    pub fn has(&self, flow: UdpFlow) -> bool {
        self.flows.contains_key(&flow)
    }

    /// Returns the next flow that needs a datagram now.
    pub fn poll_silent(&mut self, now: Instant) -> Option<UdpFlow> {
        while let Some((_, flow)) = self.due.first().copied().filter(|(due, _)| *due <= now) {
            self.due.pop_first();
            let Some(kept) = self.flows.get_mut(&flow) else { continue };
            if kept.until <= now {
                self.flows.remove(&flow);
                continue;
            }
            let is_silent = now - kept.last >= self.interval;
            if is_silent {
                kept.last = now;
            }
            self.due.insert((kept.last + self.interval, flow));
            if is_silent {
                return Some(flow);
            }
        }
        None
    }

    pub fn len(&self) -> usize {
        self.flows.len()
    }

    pub fn is_empty(&self) -> bool {
        self.flows.is_empty()
    }

    /// Returns how many flows found no room since the last call.
    pub fn take_refused(&mut self) -> u64 {
        std::mem::take(&mut self.refused)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(25);
    const HOUR: Duration = Duration::from_secs(3_600);

    #[test]
    fn a_flow_gets_a_datagram_after_each_silence_until_its_subscription_ends() {
        let mut flows = flows(10);
        flows.used(flow(1), Duration::from_secs(100), at(0));

        let sent: Vec<_> = (0..200).filter(|second| flows.poll_silent(at(*second)).is_some()).collect();

        assert_eq!(sent, [25, 50, 75]);
        assert!(flows.is_empty());
    }

    #[test]
    fn a_flow_with_other_datagrams_needs_none() {
        let mut flows = flows(10);
        flows.used(flow(1), HOUR, at(0));
        flows.used(flow(2), HOUR, at(0));
        flows.received(flow(1), at(20));
        flows.used(flow(2), Duration::ZERO, at(10));

        let sent: Vec<_> =
            (0..50).filter_map(|second| Some((second, flows.poll_silent(at(second))?))).collect();

        assert_eq!(sent, [(35, flow(2)), (45, flow(1))]);
    }

    #[test]
    fn only_flows_with_subscriptions_are_kept_open_and_only_up_to_the_limit() {
        let mut flows = flows(1);
        flows.received(flow(1), at(0));
        assert!(flows.is_empty());

        flows.used(flow(1), HOUR, at(0));
        flows.used(flow(2), HOUR, at(0));
        flows.used(flow(1), HOUR, at(0));

        assert_eq!((flows.len(), flows.take_refused(), flows.take_refused()), (1, 1, 0));
    }

    #[test]
    fn an_interval_of_0_turns_keep_alives_off() {
        let mut flows = KeptFlows::new(Duration::ZERO, 10);

        flows.used(flow(1), HOUR, at(0));

        assert!(flows.is_empty() && flows.poll_silent(at(9_999)).is_none());
    }

    fn flows(max_flows: usize) -> KeptFlows {
        KeptFlows::new(INTERVAL, max_flows)
    }

    fn flow(port: u16) -> UdpFlow {
        UdpFlow { listener: 0, remote: ([192, 0, 2, 1], port).into() }
    }

    fn at(seconds: u64) -> Instant {
        Instant(seconds * 1_000)
    }
}
