//! Chooses the address from which a UDP port that is bound to all addresses sends to a phone (RFC 3581 section 4).
//!
//! The kernel would choose by its routes. But a NAT, a firewall or a connected socket admits a datagram only from the address to which
//! the phone has sent.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use limits::Cache;
use tokio::time::Instant;

use crate::metrics;

/// The address of this host to which each phone has sent last.
pub struct SourceAddresses {
    /// By the address and port of the phone. A `SocketAddr` would also compare the scope, which a flow token does not have.
    by_phone: Cache<(IpAddr, u16), IpAddr>,
    advertised: Option<Advertised>,
}

/// The advertised address of the listener. It may be that of a NAT or a load balancer, or move between hosts.
struct Advertised {
    address: SocketAddr,
    is_present: bool,
    next_check: Instant,
}

/// Time for which the result of [`is_present`] is used, because each check takes five system calls.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

impl SourceAddresses {
    /// Remembers at most `capacity` phones, and at least the half of them that were used last.
    pub fn new(advertised: Option<SocketAddr>, capacity: usize) -> SourceAddresses {
        let next_check = Instant::now();
        let advertised = advertised.map(|address| Advertised { address, is_present: false, next_check });
        SourceAddresses { by_phone: Cache::new(capacity), advertised }
    }

    /// Records that a phone has sent a datagram to the address `local`.
    pub fn record(&mut self, datagram: &[u8], phone: SocketAddr, local: IpAddr) {
        // A response goes to the address that our own request had in its Via or as its source. Recording that address would make
        // a PBX get the responses to its own requests from there.
        if datagram.starts_with(b"SIP/") {
            return;
        }
        self.by_phone.insert((phone.ip(), phone.port()), local);
        let evictions = self.by_phone.take_evictions();
        if evictions > 0 {
            metrics::source_addresses_full(evictions);
        }
    }

    /// Returns the source address of a datagram to a phone; `None` leaves the choice to the kernel.
    pub fn for_phone(&mut self, phone: SocketAddr) -> Option<IpAddr> {
        let ip = phone.ip();
        if let Some(local) = self.by_phone.get(&(ip, phone.port())) {
            return Some(*local);
        }
        // A phone without rport may listen at another port than it sends from (RFC 3261 section 18.2.2).
        if let Some((_, local)) = self.by_phone.range((ip, 0)..=(ip, u16::MAX)).next() {
            return Some(*local);
        }
        // The phone has sent to an earlier process or to another dispatcher, most likely at the address in its route.
        self.advertised.as_mut()?.if_present()
    }
}

impl Advertised {
    /// Returns the address if this host has it. Trying to send would not tell: with `ip_nonlocal_bind`, IPv6 sends from any address.
    fn if_present(&mut self) -> Option<IpAddr> {
        let now = Instant::now();
        if now >= self.next_check {
            // An error, such as a lack of descriptors, says nothing about the address.
            self.is_present = is_present(self.address).unwrap_or(self.is_present);
            self.next_check = now + CHECK_INTERVAL;
        }
        self.is_present.then_some(self.address.ip())
    }
}

/// Returns whether this host has the address, by asking the kernel for a route to it. Connecting a UDP socket sends nothing.
pub fn is_present(address: SocketAddr) -> io::Result<bool> {
    let source = match address.ip() {
        // IPv4 has no route from an address of another host.
        IpAddr::V4(_) => address.ip(),
        // IPv6 has such a route, but chooses the destination as the source only if this host has it (RFC 6724 section 5, rule 1).
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let chosen = UdpSocket::bind((source, 0)).and_then(|socket| {
        socket.connect(address)?;
        socket.local_addr()
    });
    match chosen {
        Ok(chosen) => Ok(chosen.ip() == address.ip()),
        Err(error) => match error.kind() {
            // Older kernels report a foreign source as invalid input.
            ErrorKind::AddrNotAvailable
            | ErrorKind::NetworkUnreachable
            | ErrorKind::HostUnreachable
            | ErrorKind::InvalidInput => Ok(false),
            _ => Err(error),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST: &[u8] = b"REGISTER sip:lab.test SIP/2.0\r\n";

    #[test]
    fn each_phone_behind_a_nat_has_the_address_to_which_it_has_sent_last() {
        let mut sources = SourceAddresses::new(None, 100);

        sources.record(REQUEST, phone(1, 5060), local(1));
        sources.record(REQUEST, phone(1, 5062), local(2));
        sources.record(b"\r\n\r\n", phone(1, 5060), local(3));

        assert_eq!(sources.for_phone(phone(1, 5060)), Some(local(3)));
        assert_eq!(sources.for_phone(phone(1, 5062)), Some(local(2)));
    }

    #[test]
    fn a_phone_may_listen_at_another_port_than_it_sends_from() {
        let mut sources = SourceAddresses::new(None, 100);

        sources.record(REQUEST, phone(1, 49_152), local(2));

        assert_eq!(sources.for_phone(phone(1, 5060)), Some(local(2)));
        assert_eq!(sources.for_phone(phone(2, 5060)), None);
    }

    #[test]
    fn a_response_changes_no_address() {
        let mut sources = SourceAddresses::new(None, 100);
        sources.record(REQUEST, phone(1, 5060), local(2));

        sources.record(b"SIP/2.0 200 OK\r\n", phone(1, 5060), local(1));

        assert_eq!(sources.for_phone(phone(1, 5060)), Some(local(2)));
    }

    #[test]
    fn an_unknown_phone_has_the_advertised_address_only_if_this_host_has_it() {
        let source =
            |advertised: &str| SourceAddresses::new(advertised.parse().ok(), 100).for_phone(phone(1, 5060));

        assert_eq!(source("127.0.0.2:5060"), Some(local(2)));
        assert_eq!(source("203.0.113.254:5060"), None);
    }

    #[test]
    fn at_the_limit_only_phones_that_neither_send_nor_receive_are_forgotten() {
        let mut sources = SourceAddresses::new(None, 10);
        sources.record(REQUEST, phone(1, 5060), local(2));
        sources.record(REQUEST, phone(2, 5060), local(2));

        for port in 1..1_000 {
            sources.record(REQUEST, phone(3, port), local(1));
            assert_eq!(sources.for_phone(phone(1, 5060)), Some(local(2)));
        }

        assert_eq!(sources.for_phone(phone(2, 5060)), None);
        assert!(sources.by_phone.len() <= 10);
    }

    fn phone(host: u8, port: u16) -> SocketAddr {
        ([192, 0, 2, host], port).into()
    }

    fn local(host: u8) -> IpAddr {
        [127, 0, 0, host].into()
    }
}
