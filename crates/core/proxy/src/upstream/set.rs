//! The upstreams of a dispatcher: a default one, and others with domains of their own.
//!
//! A phone has its account at the upstream of its own domain, so that upstream gets all its requests, whomever they are for. An
//! upstream speaks only for its own domains; the default one for all that have no other.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::ops::{Index, IndexMut};

use sip::{Message, Method, Name, Uri};
use smallvec::SmallVec;

use super::Upstream;
use super::servers::ServerList;
use crate::forward::route_uri;
use crate::local_addresses::LocalAddresses;
use crate::settings::ProxySettings;

/// Indexed by position; see [`ProxySettings::domain_upstreams`].
pub struct Upstreams {
    upstreams: Vec<Upstream>,
    default: Option<usize>,
    by_domain: BTreeMap<String, usize>,
    by_address: BTreeMap<IpAddr, Positions>,
}

/// The positions of some upstreams. Several may have the same server.
pub type Positions = SmallVec<[usize; 2]>;

/// The parameter of a Record-Route with a domain of the dialog's upstream. Within a dialog From may have any host.
const DOMAIN: &str = "domain";

impl Upstreams {
    /// `probe_key` is random.
    pub fn new(settings: &ProxySettings, probe_key: u64) -> Upstreams {
        let default = settings.has_upstream.then(|| (Vec::new(), settings.has_upstream_tls));
        let others = settings.domain_upstreams.iter().map(|other| (other.domains.clone(), other.has_tls));
        let upstreams: Vec<_> = default
            .into_iter()
            .chain(others)
            .zip(0..)
            .map(|((domains, has_tls), at)| Upstream::new(settings, domains, has_tls, probe_key ^ at))
            .collect();
        let domains = upstreams
            .iter()
            .enumerate()
            .flat_map(|(at, upstream)| upstream.domains.iter().map(move |domain| (domain.clone(), at)));
        Upstreams {
            by_domain: domains.collect(),
            upstreams,
            default: settings.has_upstream.then_some(0),
            by_address: BTreeMap::new(),
        }
    }

    pub fn set_servers(&mut self, position: usize, servers: ServerList) {
        let Some(upstream) = self.upstreams.get_mut(position) else { return };
        upstream.servers = servers;
        self.by_address.clear();
        for (position, upstream) in self.upstreams.iter().enumerate() {
            for address in upstream.servers.addresses() {
                let positions = self.by_address.entry(address.ip()).or_default();
                positions.extend((!positions.contains(&position)).then_some(position));
            }
        }
    }

    pub fn len(&self) -> usize {
        self.upstreams.len()
    }

    pub fn is_empty(&self) -> bool {
        self.upstreams.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Upstream> {
        self.upstreams.iter()
    }

    /// Returns the upstreams with a server at this address and port, or else at this address.
    pub fn at(&self, source: SocketAddr) -> Positions {
        let mut positions = self.by_address.get(&source.ip().to_canonical()).cloned().unwrap_or_default();
        if positions.iter().any(|at| self[*at].is(source)) {
            positions.retain(|at| self[*at].is(source));
        }
        positions
    }

    pub fn is_server(&self, source: SocketAddr) -> bool {
        self.at(source).iter().any(|at| self[*at].is(source))
    }

    pub fn of_domain(&self, domain: &str) -> Option<usize> {
        if self.by_domain.is_empty() {
            return self.default;
        }
        self.by_domain.get(&domain.trim_end_matches('.').to_ascii_lowercase()).copied().or(self.default)
    }

    /// Returns the upstream for a request of a phone.
    pub fn of_request(&self, request: &Message, local: &LocalAddresses) -> Option<usize> {
        if self.by_domain.is_empty() {
            return self.default;
        }
        let in_dialog =
            request.to().is_ok_and(|to| to.tag().is_some()) && request.method() != Method::Register;
        let routes = request.values(Name::Route).filter(|_| in_dialog).filter_map(route_uri);
        let recorded = routes.filter_map(|uri| uri.params.get(DOMAIN).flatten()).next();
        let sender = if request.method() == Method::Register { request.to() } else { request.from() };
        let sender = sender
            .ok()
            .and_then(|sender| Uri::parse(sender.uri).ok())
            .map(|uri| uri.host.trim_end_matches('.'));
        let is_known =
            |domain: &&str| local.serves(domain) || self.by_domain.contains_key(&domain.to_ascii_lowercase());
        // An anonymous caller dials in the own domain.
        let dialled = || Uri::parse(request.request_uri()).ok().map(|uri| uri.host);
        self.of_domain(recorded.or(sender.filter(is_known)).or_else(dialled).unwrap_or_default())
    }

    /// Returns the parameter for the Record-Route of a dialog at this upstream.
    pub fn parameter(&self, position: usize) -> String {
        match self[position].domains.first() {
            Some(domain) => format!(";{DOMAIN}={domain}"),
            None if self.by_domain.is_empty() => String::new(),
            None => format!(";{DOMAIN}=default"),
        }
    }
}

impl Index<usize> for Upstreams {
    type Output = Upstream;

    fn index(&self, position: usize) -> &Upstream {
        &self.upstreams[position]
    }
}

impl IndexMut<usize> for Upstreams {
    fn index_mut(&mut self, position: usize) -> &mut Upstream {
        &mut self.upstreams[position]
    }
}
