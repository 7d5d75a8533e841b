//! The servers of the upstream, and the order in which a request tries them (RFC 3263 4.3, RFC 2782).

use std::net::SocketAddr;

use sip::Transport;
use smallvec::SmallVec;

use crate::network::ServerAddress;

/// The servers for each transport, in the order of preference.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerList {
    services: Vec<Service>,
}

/// The servers for one transport.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    pub transport: Transport,
    pub servers: Vec<Server>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    /// The lowest value is tried first.
    pub priority: u16,
    /// The share of requests among servers of the same priority.
    pub weight: u16,
    pub addresses: Vec<SocketAddr>,
}

/// The servers for one request, best first.
pub type Targets = SmallVec<ServerAddress, 4>;

impl Server {
    /// Returns a server without SRV record.
    pub fn only(addresses: Vec<SocketAddr>) -> Server {
        Server { priority: 0, weight: 0, addresses }
    }
}

impl ServerList {
    /// Servers tried for one request at most. Further ones get other requests, by their weight.
    pub const MAX_TARGETS: usize = 16;

    pub fn new(services: Vec<Service>) -> ServerList {
        ServerList { services }
    }

    /// Returns the servers in the order that belongs to this seed.
    pub fn targets(&self, seed: u64) -> Targets {
        let mut dice = Dice(seed);
        let mut targets = Targets::new();
        for service in &self.services {
            for server in ordered(&service.servers, &mut dice) {
                for address in &server.addresses {
                    let target = ServerAddress { transport: service.transport, address: *address };
                    if !targets.contains(&target) && targets.len() < ServerList::MAX_TARGETS {
                        targets.push(target);
                    }
                }
            }
        }
        targets
    }

    /// Returns all addresses in no particular order.
    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        let servers = self.services.iter().flat_map(|service| &service.servers);
        servers.flat_map(|server| server.addresses.iter().copied())
    }

    pub fn is_empty(&self) -> bool {
        self.addresses().next().is_none()
    }
}

/// Orders by priority, and within a priority by weighted random selection (RFC 2782).
fn ordered<'a>(servers: &'a [Server], dice: &mut Dice) -> Vec<&'a Server> {
    let mut left: Vec<_> = servers.iter().collect();
    // Servers of weight 0 come first, so that only the number 0 selects them.
    left.sort_by_key(|server| (server.priority, server.weight != 0));
    let mut ordered = Vec::with_capacity(left.len());
    while let Some(priority) = left.first().map(|server| server.priority) {
        let peers = left.iter().take_while(|server| server.priority == priority);
        let total = peers.map(|server| u64::from(server.weight)).sum();
        let drawn = dice.up_to(total);
        let mut sum = 0;
        let reached = left.iter().position(|server| {
            sum += u64::from(server.weight);
            sum >= drawn
        });
        ordered.push(left.remove(reached.unwrap_or(0)));
    }
    ordered
}

/// A pseudo-random sequence that depends only on its seed (splitmix64).
struct Dice(u64);

impl Dice {
    fn up_to(&mut self, max: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % (max + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lower_priorities_come_first_whatever_their_weight() {
        let found = over_udp(&[(20, 65_535, "c"), (10, 0, "a"), (10, 0, "b")]);

        for seed in 0..100 {
            assert_eq!(names(&found, seed)[2], "c");
        }
        assert_eq!(names(&over_udp(&[(20, 0, "b"), (10, 1, "a")]), 0), ["a", "b"]);
    }

    #[test]
    fn within_a_priority_servers_are_drawn_by_weight() {
        let found = over_udp(&[(10, 60, "a"), (10, 30, "b"), (10, 10, "c")]);
        let first = |name| (0..10_000).filter(|seed| names(&found, *seed)[0] == name).count();

        let (a, b, c) = (first("a"), first("b"), first("c"));

        assert!(
            (5_500..6_500).contains(&a) && (2_600..3_400).contains(&b) && (700..1_400).contains(&c),
            "{a} {b} {c}"
        );
    }

    #[test]
    fn a_server_of_weight_0_is_seldom_first() {
        let found = over_udp(&[(10, 100, "a"), (10, 0, "b")]);
        let first = (0..10_000).filter(|seed| names(&found, *seed)[0] == "b").count();

        assert!((1..400).contains(&first), "{first}");
        assert_eq!(names(&found, 0).len(), 2, "it is there to fail over to");
    }

    #[test]
    fn a_seed_always_gives_the_same_order() {
        let found = over_udp(&[(10, 1, "a"), (10, 1, "b"), (10, 1, "c")]);

        assert!((0..100).all(|seed| names(&found, seed) == names(&found, seed)));
        assert!((0..100).any(|seed| names(&found, seed) != names(&found, 0)));
    }

    #[test]
    fn a_request_has_a_limited_number_of_different_servers() {
        let many: Vec<_> = (0..100u8).map(|n| (0, 1, format!("{}", char::from(n)))).collect();
        let many: Vec<_> =
            many.iter().map(|(priority, weight, name)| (*priority, *weight, name.as_str())).collect();

        assert_eq!(over_udp(&many).targets(7).len(), ServerList::MAX_TARGETS);
        assert_eq!(over_udp(&[(0, 0, "a"), (1, 0, "a")]).targets(7).len(), 1);
    }

    /// The name is the last byte of the address.
    fn over_udp(servers: &[(u16, u16, &str)]) -> ServerList {
        let server = |(priority, weight, name): &(u16, u16, &str)| Server {
            priority: *priority,
            weight: *weight,
            addresses: vec![SocketAddr::from(([192, 0, 2, name.as_bytes()[0]], 5060))],
        };
        ServerList::new(vec![Service {
            transport: Transport::Udp,
            servers: servers.iter().map(server).collect(),
        }])
    }

    fn names(found: &ServerList, seed: u64) -> Vec<String> {
        let name = |target: &ServerAddress| match target.address.ip() {
            std::net::IpAddr::V4(ip) => char::from(ip.octets()[3]).to_string(),
            std::net::IpAddr::V6(_) => String::new(),
        };
        found.targets(seed).iter().map(name).collect()
    }
}
