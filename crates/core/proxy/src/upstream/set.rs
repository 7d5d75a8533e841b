//! The upstreams of a dispatcher: those of its settings, and the PBXs that are added and removed while it runs.
//!
//! A phone has its account at the upstream of its own domain, so that upstream gets all its requests, whomever they are for. An
//! upstream speaks only for its own domains; the default one for all that have no other.
//!
//! A dialog stays at the server where it began, because no other server knows it. So its Record-Route names that server, and a removed
//! server keeps its position until its calls have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::ops::{Index, IndexMut};
use std::time::Duration;

use sip::{Instant, Message, Method, Name, Uri};
use smallvec::SmallVec;

use super::servers::ServerList;
use super::{Standing, Upstream};
use crate::branch::Key;
use crate::forward::route_uri;
use crate::hop::Hops;
use crate::local_addresses::LocalAddresses;
use crate::settings::{AddedUpstream, DomainUpstream, ProxySettings};

/// Indexed by position; see [`ProxySettings::domain_upstreams`]. Added upstreams follow those of the settings.
#[derive(Default)]
pub struct Upstreams {
    upstreams: Vec<Upstream>,
    probe_key: u64,
    /// The default upstream of the settings.
    default: Option<usize>,
    /// An added upstream that has all served domains. It gets the requests that name no served domain, such as an anonymous emergency call.
    sole: Option<usize>,
    /// Each with the position of its server.
    entries: Vec<(usize, AddedUpstream)>,
    has_vouching: bool,
    /// The index in `entries` for each domain.
    entry_by_domain: BTreeMap<String, usize>,
    by_domain: BTreeMap<String, usize>,
    /// By [`server_id`].
    by_server: BTreeMap<String, usize>,
    by_address: BTreeMap<IpAddr, Positions>,
}

/// The positions of some upstreams. Several may have the same server.
pub type Positions = SmallVec<[usize; 2]>;

/// The parameter of a Record-Route with a domain of the dialog's upstream. Within a dialog From may have any host.
const DOMAIN: &str = "domain";
/// The parameter of a Record-Route with the [`server_id`] of the upstream.
const SERVER: &str = "pbx";
/// Includes removed upstreams. A further server is not used.
const MAX_UPSTREAMS: usize = 4_096;
/// How long the calls at a removed server can go on.
const LAST_CALLS: Duration = Duration::from_secs(24 * 3_600);

impl Upstreams {
    /// `probe_key` is random.
    pub fn new(settings: &ProxySettings, local: &LocalAddresses, probe_key: u64) -> Upstreams {
        let mut set = Upstreams { probe_key, ..Upstreams::default() };
        set.set_configured(settings, local, Instant(0));
        set
    }

    /// Replaces the upstreams of the settings. Returns the position of each, beginning with the default upstream.
    pub fn set_configured(
        &mut self,
        settings: &ProxySettings,
        local: &LocalAddresses,
        now: Instant,
    ) -> Vec<Option<usize>> {
        let mut positions = Vec::new();
        self.default = None;
        if settings.has_upstream {
            let default = DomainUpstream {
                server: settings.upstream_server.clone(),
                domains: Vec::new(),
                has_tls: settings.has_upstream_tls,
            };
            self.default = self.configure(&default, settings);
            positions.push(self.default);
        }
        for listed in &settings.domain_upstreams {
            positions.push(self.configure(listed, settings));
        }
        for (position, upstream) in self.upstreams.iter_mut().enumerate() {
            if upstream.standing == Standing::Configured && !positions.contains(&Some(position)) {
                remove(upstream, now);
            }
        }
        self.index_domains(local);
        self.index_addresses();
        positions
    }

    /// Replaces the added upstreams. Returns the position of each.
    pub fn set_added(
        &mut self,
        added: &[AddedUpstream],
        settings: &ProxySettings,
        local: &LocalAddresses,
        now: Instant,
    ) -> Vec<Option<usize>> {
        let listed: BTreeSet<_> = added.iter().map(|entry| server_id(&entry.server)).collect();
        for upstream in &mut self.upstreams {
            if listed.contains(&upstream.server_id) {
                upstream.standing = Standing::Added;
                upstream.domains.clear();
            } else if upstream.standing == Standing::Added {
                remove(upstream, now);
            }
        }
        self.entries.clear();
        self.has_vouching = added.iter().any(|entry| entry.vouches);
        let positions = added.iter().map(|entry| self.add(entry, settings)).collect();
        self.index_domains(local);
        self.index_addresses();
        positions
    }

    pub fn set_servers(&mut self, position: usize, servers: ServerList) {
        let Some(upstream) = self.upstreams.get_mut(position) else { return };
        upstream.servers = servers;
        self.index_addresses();
    }

    /// Assigns the domains to the upstreams. The settings win: the default upstream keeps the domains that the settings name.
    pub fn index_domains(&mut self, local: &LocalAddresses) {
        self.by_domain.clear();
        self.entry_by_domain.clear();
        for (index, (position, entry)) in self.entries.iter().enumerate() {
            for domain in &entry.domains {
                self.entry_by_domain.insert(domain.clone(), index);
                if self.default.is_none() || !local.is_configured(domain) {
                    self.by_domain.insert(domain.clone(), *position);
                }
            }
        }
        for (position, upstream) in self.upstreams.iter_mut().enumerate() {
            upstream.served.clear();
            if upstream.standing == Standing::Configured {
                self.by_domain.extend(upstream.domains.iter().map(|domain| (domain.clone(), position)));
            }
        }
        self.sole = None;
        let domains: BTreeSet<_> = local.domains().map(str::to_ascii_lowercase).collect();
        let count = domains.len();
        for domain in domains {
            if let Some(position) = self.of_domain(&domain) {
                self.upstreams[position].served.push(domain);
            }
        }
        let has_all = |upstream: &Upstream| upstream.is_added() && upstream.served.len() == count;
        self.sole = self.upstreams.iter().position(has_all);
    }

    /// Ends the dialogs of the upstreams that were removed long enough ago.
    pub fn expire(&mut self, now: Instant) {
        let mut has_expired = false;
        for upstream in &mut self.upstreams {
            if matches!(upstream.standing, Standing::Removed { until } if until <= now) {
                upstream.standing = Standing::Vacant;
                has_expired = true;
            }
        }
        if has_expired {
            self.index_addresses();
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

    /// Returns the upstreams with a server at this address and port, or else at this address. Removed upstreams come last.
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

    /// Returns the addresses whose servers have one served domain, each with that domain.
    pub fn domains_of_addresses(&self) -> BTreeMap<IpAddr, String> {
        let only_domain = |(address, positions): (&IpAddr, &Positions)| {
            let mut domains = positions.iter().flat_map(|at| &self[*at].served);
            let first = domains.next()?;
            domains.next().is_none().then(|| (*address, first.clone()))
        };
        self.by_address.iter().filter_map(only_domain).collect()
    }

    pub fn of_domain(&self, domain: &str) -> Option<usize> {
        if self.by_domain.is_empty() {
            return self.default;
        }
        self.by_domain.get(&normalised(domain)).copied().or(self.default).or(self.sole)
    }

    /// Returns the upstream for a request of a phone.
    pub fn of_request(&self, request: &Message, local: &LocalAddresses) -> Option<usize> {
        let has_only_default = self.upstreams.len() == usize::from(self.default.is_some());
        if has_only_default {
            return self.default;
        }
        if let Some(position) = self.of_dialog(request) {
            return Some(position);
        }
        let sender = if request.method() == Method::Register { request.to() } else { request.from() };
        let sender = sender
            .ok()
            .and_then(|sender| Uri::parse(sender.uri).ok())
            .map(|uri| local.domain_named(uri.host.trim_end_matches('.')));
        let is_known =
            |domain: &&str| local.serves(domain) || self.by_domain.contains_key(&domain.to_ascii_lowercase());
        // An anonymous caller dials in the own domain.
        let dialled = || Uri::parse(request.request_uri()).ok().map(|uri| local.domain_named(uri.host));
        self.of_domain(sender.filter(is_known).or_else(dialled).unwrap_or_default())
    }

    /// Returns the upstream that has a transaction. The sender's domain may have got another upstream since the transaction began.
    pub fn of_transaction(&self, key: Key) -> Option<usize> {
        self.upstreams.iter().position(|upstream| upstream.failover.next_hop(key).is_some())
    }

    /// Returns whether a server of this upstream has several served domains. Other upstreams may name the same server in another way.
    pub fn has_several_domains(&self, position: usize) -> bool {
        self[position].servers.addresses().any(|address| {
            let sharing = self.at(address);
            sharing.iter().map(|at| self[*at].served.len()).sum::<usize>() > 1
        })
    }

    /// Returns whether any PBX vouches for phones.
    pub fn has_vouching(&self) -> bool {
        self.has_vouching
    }

    /// Returns the entry of a domain if its server is the upstream at this position. The settings may name the same server.
    pub fn entry(&self, position: usize, domain: &str) -> Option<&AddedUpstream> {
        let (own, entry) = &self.entries[*self.entry_by_domain.get(&normalised(domain))?];
        let upstream = self.upstreams.get(position)?;
        let is_same = *own == position || self[*own].servers.addresses().any(|address| upstream.is(address));
        is_same.then_some(entry)
    }

    /// Returns the entry of a domain if its server is the upstream of that domain.
    pub fn entry_of(&self, domain: &str) -> Option<&AddedUpstream> {
        if self.entries.is_empty() {
            return None;
        }
        self.entry(self.of_domain(domain)?, domain)
    }

    /// Returns the parameters for the Record-Route of a dialog at this upstream.
    pub fn parameter(&self, position: usize) -> String {
        let Upstream { domains, server_id, .. } = &self[position];
        match domains.first() {
            // The domain serves a dispatcher that has started after the server was renamed.
            Some(domain) => format!(";{DOMAIN}={domain};{SERVER}={server_id}"),
            None if self.by_domain.is_empty() => format!(";{SERVER}={server_id}"),
            None => format!(";{DOMAIN}=default;{SERVER}={server_id}"),
        }
    }

    /// Returns the upstream that the Route of a request within a dialog names.
    fn of_dialog(&self, request: &Message) -> Option<usize> {
        request.to().ok()?.tag().filter(|_| request.method() != Method::Register)?;
        let mut routes = request.values(Name::Route).filter_map(route_uri).map(|uri| uri.params);
        let recorded = routes.find(|params| {
            params.get(SERVER).is_some() || params.get(DOMAIN).is_some() || Hops::is_named(*params)
        })?;
        let server = recorded.get(SERVER).flatten().and_then(|id| self.by_server.get(id)).copied();
        if let Some(position) = server.filter(|at| self[*at].standing != Standing::Vacant) {
            return Some(position);
        }
        match recorded.get(DOMAIN).flatten() {
            Some(domain) => self.of_domain(domain),
            // A dialog without a domain began while the default upstream was the only upstream.
            None => self.default,
        }
    }

    /// Adds an entry. Returns the position of its server.
    fn add(&mut self, entry: &AddedUpstream, settings: &ProxySettings) -> Option<usize> {
        let position = self.position_for(server_id(&entry.server), settings)?;
        let upstream = &mut self.upstreams[position];
        upstream.has_tls = entry.has_tls;
        upstream.domains.extend(entry.domains.iter().cloned());
        self.entries.push((position, entry.clone()));
        Some(position)
    }

    /// Adds or updates an upstream of the settings. Returns its position.
    fn configure(&mut self, listed: &DomainUpstream, settings: &ProxySettings) -> Option<usize> {
        // Several upstreams and a PBX may name one server, each with its own CA.
        let domain = listed.domains.first().map_or("", String::as_str);
        let position = self.position_for(server_id(&format!("{domain} {}", listed.server)), settings)?;
        let upstream = &mut self.upstreams[position];
        upstream.standing = Standing::Configured;
        upstream.has_tls = listed.has_tls;
        upstream.domains.clone_from(&listed.domains);
        Some(position)
    }

    /// Returns the position of a server, and adds the server if it is new.
    fn position_for(&mut self, id: String, settings: &ProxySettings) -> Option<usize> {
        if let Some(position) = self.by_server.get(&id) {
            return Some(*position);
        }
        let vacant = self.upstreams.iter().position(|upstream| upstream.standing == Standing::Vacant);
        let position = vacant.unwrap_or(self.upstreams.len());
        if position >= MAX_UPSTREAMS {
            return None;
        }
        let upstream = Upstream::new(settings, id.clone(), self.probe_key ^ position as u64);
        match self.upstreams.get_mut(position) {
            Some(former) => {
                self.by_server.remove(&former.server_id);
                *former = upstream;
            }
            None => self.upstreams.push(upstream),
        }
        self.by_server.insert(id, position);
        Some(position)
    }

    fn index_addresses(&mut self) {
        self.by_address.clear();
        let mut upstreams: Vec<_> = self.upstreams.iter().enumerate().collect();
        upstreams.retain(|(_, upstream)| upstream.standing != Standing::Vacant);
        upstreams.sort_by_key(|(_, upstream)| upstream.is_removed());
        for (position, upstream) in upstreams {
            for address in upstream.servers.addresses() {
                let positions = self.by_address.entry(address.ip()).or_default();
                if !positions.contains(&position) {
                    positions.push(position);
                }
            }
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

fn remove(upstream: &mut Upstream, now: Instant) {
    upstream.standing = Standing::Removed { until: now + LAST_CALLS };
    upstream.health.suspend();
}

/// Returns a short name of a server that is the same at every dispatcher.
fn server_id(server: &str) -> String {
    format!("{:x}", placement::hash(server.as_bytes()) >> 16)
}

fn normalised(domain: &str) -> String {
    domain.trim_end_matches('.').to_ascii_lowercase()
}
