//! The part of an IP address that identifies a source for limits.

use std::net::IpAddr;

/// An IPv4 address, or an IPv6 /64, because a client usually controls a whole /64.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourceNetwork(u64);

impl SourceNetwork {
    pub fn of(ip: IpAddr) -> SourceNetwork {
        // Marks IPv4. The IPv6 prefix with the same bits, 0:1::/32, is not assigned.
        const FOUR: u64 = 1 << 32;
        SourceNetwork(match ip.to_canonical() {
            IpAddr::V4(ip) => FOUR | u64::from(ip.to_bits()),
            IpAddr::V6(ip) => (ip.to_bits() >> 64) as u64,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_of_ipv6_is_one_source_and_mapped_ipv4_is_ipv4() {
        let of = |ip: &str| SourceNetwork::of(ip.parse().unwrap());

        assert_eq!(of("2001:db8:1:2::1"), of("2001:db8:1:2:ffff::2"));
        assert_ne!(of("2001:db8:1:2::1"), of("2001:db8:1:3::1"));
        assert_eq!(of("::ffff:192.0.2.1"), of("192.0.2.1"));
        assert_ne!(of("192.0.2.1"), of("192.0.2.2"));
    }
}
