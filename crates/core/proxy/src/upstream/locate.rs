//! Finds the servers of a SIP URI in the DNS (RFC 3263): NAPTR records name the transports, SRV records the servers, A and AAAA
//! records their addresses.
//!
//! Pure: the caller answers the [`DnsQuestion`]s in any order. The result is a [`ServerList`], from which each request gets its own
//! order: retransmissions have the same one, and the requests are distributed by the weights of the servers.
//!
//! Without WebSocket, which is not used towards servers, and without ENUM.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use sip::{Scheme, Transport, Uri};

use super::servers::{Server, ServerList, Service};
use crate::local_addresses;

/// The destination that a URI names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destination {
    /// The host of the URI.
    domain: Host,
    /// The host to look up: that of the URI or of its `maddr` parameter.
    host: Host,
    port: Option<u16>,
    transport: Option<Transport>,
    /// Whether TLS is required.
    secure: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Host {
    Address(IpAddr),
    Name(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadDestination {
    #[error("neither a SIP URI nor a host")]
    NotSip,
    #[error("unsupported transport: use udp, tcp or tls")]
    Transport,
}

/// A query to the DNS.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DnsQuestion {
    Naptr(String),
    Srv(String),
    /// A and AAAA.
    Addresses(String),
}

/// The records that answer a [`DnsQuestion`]; may be empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DnsRecords {
    Naptr(Vec<Naptr>),
    Srv(Vec<Srv>),
    Addresses(Vec<IpAddr>),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Naptr {
    pub order: u16,
    pub preference: u16,
    pub flags: String,
    pub services: String,
    pub replacement: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Srv {
    pub priority: u16,
    pub weight: u16,
    pub port: u16,
    pub target: String,
}

/// The search for the servers of a destination.
///
/// The caller answers the questions of [`Search::wanted`] with [`Search::answer`], until there are none; [`Search::found`] returns
/// the servers.
pub struct Search<'a> {
    destination: &'a Destination,
    /// The supported transports, best first.
    transports: &'a [Transport],
    known: BTreeMap<DnsQuestion, DnsRecords>,
    /// The answers before the last [`Search::restart`].
    earlier: BTreeMap<DnsQuestion, DnsRecords>,
}

/// Records used of one answer, so that a zone cannot cause any number of further queries.
const MAX_RECORDS: usize = 16;

impl Destination {
    /// Parses a SIP or SIPS URI, or a host with or without a port.
    pub fn parse(text: &str) -> Result<Destination, BadDestination> {
        match Uri::parse(text) {
            Ok(uri) if uri.scheme != Scheme::Other => Destination::of(&uri),
            // In `host:port` the host parses as a scheme.
            _ if text.contains('@') => Err(BadDestination::NotSip),
            _ => Destination::of(&Uri::parse(&format!("sip:{text}")).map_err(|_| BadDestination::NotSip)?),
        }
    }

    /// `maddr` replaces the host for the DNS (RFC 3263 4), but not for the certificate.
    pub fn of(uri: &Uri) -> Result<Destination, BadDestination> {
        let secure = match uri.scheme {
            Scheme::Sip => false,
            Scheme::Sips => true,
            _ => return Err(BadDestination::NotSip),
        };
        let transport = match uri.params.get("transport").flatten().map(Transport::parse) {
            None => None,
            Some(Some(Transport::Udp)) if !secure => Some(Transport::Udp),
            Some(Some(Transport::Tcp)) if !secure => Some(Transport::Tcp),
            Some(Some(Transport::Tcp | Transport::Tls)) => Some(Transport::Tls),
            Some(_) => return Err(BadDestination::Transport),
        };
        let host = uri.params.get("maddr").flatten().unwrap_or(uri.host);
        let (domain, host) = (Host::of(uri.host), Host::of(host));
        Ok(Destination { domain, host, port: uri.port, transport, secure })
    }

    /// Returns the domain that a certificate must contain (RFC 5922 section 7.1).
    pub fn domain(&self) -> String {
        match &self.domain {
            Host::Address(address) => address.to_string(),
            Host::Name(name) => name.trim_end_matches('.').to_owned(),
        }
    }

    /// Whether TLS is required.
    pub fn over_tls(&self) -> bool {
        self.secure || self.transport == Some(Transport::Tls)
    }

    /// Whether the destination needs no DNS.
    pub fn is_literal(&self) -> bool {
        matches!(self.host, Host::Address(_))
    }

    /// The transport for an address or a host with a port (RFC 3263 4.1).
    fn default_transport(&self) -> Transport {
        self.transport.unwrap_or(if self.secure { Transport::Tls } else { Transport::Udp })
    }
}

impl Host {
    fn of(text: &str) -> Host {
        match local_addresses::literal(text) {
            Some(address) => Host::Address(address),
            None => Host::Name(text.to_ascii_lowercase()),
        }
    }
}

impl DnsQuestion {
    /// Returns the empty answer to this question.
    pub fn no_records(&self) -> DnsRecords {
        match self {
            DnsQuestion::Naptr(_) => DnsRecords::Naptr(Vec::new()),
            DnsQuestion::Srv(_) => DnsRecords::Srv(Vec::new()),
            DnsQuestion::Addresses(_) => DnsRecords::Addresses(Vec::new()),
        }
    }
}

impl DnsRecords {
    fn is_same_set(&self, other: &DnsRecords) -> bool {
        fn set<T: Ord>(records: &[T]) -> BTreeSet<&T> {
            records.iter().collect()
        }
        match (self, other) {
            (DnsRecords::Naptr(own), DnsRecords::Naptr(other)) => set(own) == set(other),
            (DnsRecords::Srv(own), DnsRecords::Srv(other)) => set(own) == set(other),
            (DnsRecords::Addresses(own), DnsRecords::Addresses(other)) => set(own) == set(other),
            _ => false,
        }
    }
}

impl<'a> Search<'a> {
    pub fn new(destination: &'a Destination, transports: &'a [Transport]) -> Search<'a> {
        Search { destination, transports, known: BTreeMap::new(), earlier: BTreeMap::new() }
    }

    /// Returns the questions to ask next; none when the search has ended.
    pub fn wanted(&self) -> BTreeSet<DnsQuestion> {
        self.look().1
    }

    /// Records an answer. Name servers rotate their records, so the same records as before keep their order.
    pub fn answer(&mut self, question: DnsQuestion, records: DnsRecords) {
        let unchanged = self.earlier.remove(&question).filter(|earlier| earlier.is_same_set(&records));
        self.known.insert(question, unchanged.unwrap_or(records));
    }

    /// Records that a query has failed. The query keeps its earlier answer, or else counts as having no records: some name servers
    /// fail every NAPTR query, and a short failure must not move requests from TLS to UDP.
    pub fn fail(&mut self, question: DnsQuestion) {
        let records = self.earlier.remove(&question).unwrap_or_else(|| question.no_records());
        self.known.insert(question, records);
    }

    /// Begins to ask all questions again.
    pub fn restart(&mut self) {
        self.earlier = std::mem::take(&mut self.known);
    }

    /// Returns the servers found so far.
    pub fn found(&self) -> ServerList {
        self.look().0
    }

    fn look(&self) -> (ServerList, BTreeSet<DnsQuestion>) {
        let mut view = View { search: self, missing: BTreeSet::new() };
        let services = view.services();
        (ServerList::new(services), view.missing)
    }
}

/// The transports of a domain, best first.
struct Offers {
    /// Each transport with the question for its SRV records.
    services: Vec<(Transport, DnsQuestion)>,
    /// The transport to use if there are no SRV records.
    otherwise: Transport,
}

/// One pass over the known records that collects the missing ones.
struct View<'a> {
    search: &'a Search<'a>,
    missing: BTreeSet<DnsQuestion>,
}

impl View<'_> {
    fn services(&mut self) -> Vec<Service> {
        let destination = self.search.destination;
        let transport = destination.default_transport();
        match (&destination.host, destination.port) {
            (Host::Address(address), port) => {
                let address = SocketAddr::new(*address, port.unwrap_or(default_port(transport)));
                vec![Service { transport, servers: vec![Server::only(vec![address])] }]
            }
            // A port in the URI rules out SRV records.
            (Host::Name(host), Some(port)) => vec![self.machine(host, transport, port)],
            (Host::Name(domain), None) => self.domain(domain),
        }
    }

    /// Finds the servers of a name without a port (RFC 3263 4.1 and 4.2).
    fn domain(&mut self, domain: &str) -> Vec<Service> {
        let Some(offers) = self.offers(domain) else { return Vec::new() };
        let mut services = Vec::new();
        let mut lists_servers = false;
        for (transport, list) in &offers.services {
            let Some(listed) = self.listed(list) else {
                lists_servers = true;
                continue;
            };
            lists_servers |= !listed.is_empty();
            let servers = listed.into_iter().filter_map(|srv| self.server(srv)).collect();
            services.push(Service { transport: *transport, servers });
        }
        if !lists_servers {
            return vec![self.machine(domain, offers.otherwise, default_port(offers.otherwise))];
        }
        services
    }

    /// Returns `None` while records are missing.
    fn offers(&mut self, domain: &str) -> Option<Offers> {
        let destination = self.search.destination;
        if let Some(transport) = destination.transport {
            return Some(Offers {
                services: vec![(transport, list(domain, transport))],
                otherwise: transport,
            });
        }
        let DnsRecords::Naptr(mut named) = self.known(DnsQuestion::Naptr(domain.to_owned()))? else {
            return None;
        };
        named.sort_by_key(|naptr| (naptr.order, naptr.preference));
        let usable: Vec<_> = named.iter().filter_map(|naptr| self.usable(naptr)).take(MAX_RECORDS).collect();
        if let Some((best, _)) = usable.first() {
            return Some(Offers { otherwise: *best, services: usable });
        }
        let transports = self.search.transports.iter();
        let transports = transports.filter(|transport| !destination.secure || **transport == Transport::Tls);
        Some(Offers {
            services: transports.map(|transport| (*transport, list(domain, *transport))).collect(),
            otherwise: destination.default_transport(),
        })
    }

    fn usable(&self, naptr: &Naptr) -> Option<(Transport, DnsQuestion)> {
        let services =
            [("SIP+D2U", Transport::Udp), ("SIP+D2T", Transport::Tcp), ("SIPS+D2T", Transport::Tls)];
        let named = services.iter().find(|(service, _)| naptr.services.eq_ignore_ascii_case(service));
        let transport = named.map(|(_, transport)| *transport)?;
        let is_ours = self.search.transports.contains(&transport)
            && (!self.search.destination.secure || transport == Transport::Tls);
        (is_ours && naptr.flags.eq_ignore_ascii_case("s"))
            .then(|| (transport, DnsQuestion::Srv(with_final_dot(&naptr.replacement))))
    }

    fn listed(&mut self, list: &DnsQuestion) -> Option<Vec<Srv>> {
        match self.known(list.clone())? {
            DnsRecords::Srv(servers) => Some(servers.into_iter().take(MAX_RECORDS).collect()),
            _ => None,
        }
    }

    /// The target "." means that the service does not exist (RFC 2782).
    fn server(&mut self, srv: Srv) -> Option<Server> {
        let host = with_final_dot(&srv.target);
        if host == "." {
            return None;
        }
        let addresses = self.addresses(&host, srv.port);
        Some(Server { priority: srv.priority, weight: srv.weight, addresses })
    }

    fn machine(&mut self, host: &str, transport: Transport, port: u16) -> Service {
        Service { transport, servers: vec![Server::only(self.addresses(host, port))] }
    }

    fn addresses(&mut self, host: &str, port: u16) -> Vec<SocketAddr> {
        match self.known(DnsQuestion::Addresses(host.to_owned())) {
            Some(DnsRecords::Addresses(addresses)) => addresses
                .into_iter()
                .take(MAX_RECORDS)
                .map(|address| SocketAddr::new(address, port))
                .collect(),
            _ => Vec::new(),
        }
    }

    fn known(&mut self, question: DnsQuestion) -> Option<DnsRecords> {
        let known = self.search.known.get(&question).cloned();
        if known.is_none() {
            self.missing.insert(question);
        }
        known
    }
}

fn list(domain: &str, transport: Transport) -> DnsQuestion {
    let service = match transport {
        Transport::Udp => "_sip._udp",
        Transport::Tls => "_sips._tcp",
        _ => "_sip._tcp",
    };
    DnsQuestion::Srv(format!("{service}.{domain}"))
}

fn default_port(transport: Transport) -> u16 {
    if transport == Transport::Tls { 5061 } else { 5060 }
}

/// Returns the name with a final dot, so that the system's search list does not apply to names from the DNS.
fn with_final_dot(name: &str) -> String {
    format!("{}.", name.trim_end_matches('.').to_ascii_lowercase())
}

#[cfg(test)]
mod tests;
