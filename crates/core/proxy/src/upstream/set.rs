//! The upstreams of a dispatcher: those of its settings, and the PBXs that are added and removed while it runs.
//!
//! A phone has its account at the upstream of its own domain, so that upstream gets all its requests, whomever they are for. An
//! upstream speaks only for its own domains; the default one for all that have no other.
//!
//! A dialog stays at the server where it began, because no other server knows it. So its Record-Route names that server, and a removed
//! server keeps its position until its calls have ended.
//!
//! Each customer may have a PBX. So a message reads no other upstream than its own, and a change indexes only its own domains.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::ops::{Index, IndexMut, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use sip::{Instant, Message, Method, Name, Uri};
use smallvec::SmallVec;

use super::schedule::UpstreamSchedule;
use super::servers::ServerList;
use super::{PROBE, Standing, Upstream};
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
    /// The added entries as they were listed, each with the position of its server.
    entries: Vec<(Option<usize>, Arc<AddedUpstream>)>,
    has_vouching: bool,
    entry_by_domain: BTreeMap<String, (usize, Arc<AddedUpstream>)>,
    /// The domains of the upstreams of the settings.
    configured_by_domain: BTreeMap<String, usize>,
    by_domain: BTreeMap<String, usize>,
    /// By [`server_id`].
    by_server: BTreeMap<String, usize>,
    /// The address and the port of each server, with its upstream.
    by_address: BTreeSet<(IpAddr, u16, usize)>,
    /// The addresses whose servers or domains have changed since [`Self::take_domains_of_addresses`].
    changed_addresses: BTreeSet<IpAddr>,
    by_transaction: BTreeMap<Key, usize>,
    vacant: BTreeSet<usize>,
    schedule: UpstreamSchedule,
}

/// The positions of some upstreams. Several may have the same server.
pub type Positions = SmallVec<usize, 2>;

/// The parameter of a Record-Route with a domain of the dialog's upstream. Within a dialog From may have any host.
const DOMAIN: &str = "domain";
/// The parameter of a Record-Route with the [`server_id`] of the upstream.
const SERVER: &str = "pbx";
/// Includes removed upstreams, so it is more than twice the default of `limits.pbxs`. A further server is not used.
const MAX_UPSTREAMS: usize = 65_536;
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
        self.index_all_domains(local);
        positions
    }

    /// Replaces the added upstreams. Returns the position of each. The entries at both ends of the list that are as before cost only their
    /// comparison.
    pub fn set_added(
        &mut self,
        added: &[AddedUpstream],
        settings: &ProxySettings,
        local: &LocalAddresses,
        now: Instant,
    ) -> Vec<Option<usize>> {
        let is_kept =
            |((position, former), entry): &(&(Option<usize>, Arc<AddedUpstream>), &AddedUpstream)| {
                position.is_some() && **former == **entry
            };
        let first = self.entries.iter().zip(added).take_while(is_kept).count();
        let at_end =
            self.entries[first..].iter().rev().zip(added[first..].iter().rev()).take_while(is_kept).count();
        let newer = &added[first..added.len() - at_end];
        let former: Vec<_> = self.entries.drain(first..self.entries.len() - at_end).collect();

        for (position, entry) in &former {
            position.iter().for_each(|position| self.withdraw(*position, entry));
        }
        let mut entries = Vec::new();
        for entry in newer.iter().cloned().map(Arc::new) {
            entries.push((self.add(&entry, settings), entry));
        }
        self.entries.splice(first..first, entries);
        // Only now, because a server whose entry has merely changed must keep what is known about its health.
        for position in former.iter().filter_map(|(position, _)| *position) {
            if self.upstreams[position].entries == 0 {
                remove(&mut self.upstreams[position], now);
            }
        }
        let changed = former.iter().map(|(_, entry)| &**entry).chain(newer);
        self.index_domains(&changed.flat_map(|entry| entry.domains.clone()).collect::<Vec<_>>(), local);
        self.has_vouching = added.iter().any(|entry| entry.vouches);
        self.entries.iter().map(|(position, _)| *position).collect()
    }

    pub fn set_servers(&mut self, position: usize, servers: ServerList) {
        let Some(upstream) = self.upstreams.get_mut(position) else { return };
        for address in upstream.servers.addresses() {
            self.by_address.remove(&(address.ip(), address.port(), position));
            self.changed_addresses.insert(address.ip());
        }
        for address in servers.addresses() {
            self.by_address.insert((address.ip(), address.port(), position));
            self.changed_addresses.insert(address.ip());
        }
        upstream.servers = servers;
    }

    /// Assigns all domains again, after a change of the settings.
    pub fn index_all_domains(&mut self, local: &LocalAddresses) {
        self.by_domain.clear();
        self.configured_by_domain.clear();
        for (position, upstream) in self.upstreams.iter_mut().enumerate() {
            upstream.served.clear();
            if upstream.standing == Standing::Configured {
                self.configured_by_domain
                    .extend(upstream.domains.iter().map(|domain| (domain.clone(), position)));
            }
        }
        self.changed_addresses.extend(self.by_address.iter().map(|(address, ..)| *address));
        let named = self.entry_by_domain.keys().chain(self.configured_by_domain.keys()).cloned();
        let domains: Vec<_> = named.chain(local.domains().map(str::to_ascii_lowercase)).collect();
        self.index_domains(&domains, local);
    }

    /// Assigns some domains to the upstreams. The settings win: the default upstream keeps the domains that the settings name.
    pub fn index_domains(&mut self, domains: &[String], local: &LocalAddresses) {
        let mut changed = BTreeSet::new();
        for domain in domains {
            if let Some(former) = self.by_domain.remove(domain).or(self.default) {
                self.upstreams[former].served.remove(domain);
                changed.insert(former);
            }
            let of_entry = self.entry_by_domain.get(domain).map(|(position, _)| *position);
            let of_entry = of_entry.filter(|_| self.default.is_none() || !local.is_configured(domain));
            let own = self.configured_by_domain.get(domain).copied().or(of_entry);
            self.by_domain.extend(own.map(|position| (domain.clone(), position)));
            if let Some(position) = own.or(self.default).filter(|_| local.serves(domain)) {
                self.upstreams[position].served.insert(domain.clone());
                changed.insert(position);
            }
        }
        for position in changed {
            self.changed_addresses
                .extend(self.upstreams[position].servers.addresses().map(|server| server.ip()));
        }
        let of_first = match local.domains().next() {
            Some(first) => self.by_domain.get(&normalised(first)).copied(),
            None => self.upstreams.iter().position(Upstream::is_added),
        };
        self.sole =
            of_first.filter(|at| self[*at].is_added() && self[*at].served.len() == local.domain_count());
    }

    /// Ends the dialogs of an upstream that was removed long enough ago.
    pub fn expire(&mut self, position: usize, now: Instant) {
        let upstream = &mut self.upstreams[position];
        if matches!(upstream.standing, Standing::Removed { until } if until <= now) {
            upstream.standing = Standing::Vacant;
            self.vacant.insert(position);
        }
    }

    /// Records that the failover of an upstream has admitted a request.
    pub fn note_transaction(&mut self, key: Key, position: usize) {
        self.by_transaction.insert(key, position);
    }

    /// Call this after each change of the failover of an upstream, and after each probe. Otherwise its timers would be late.
    pub fn schedule(&mut self, position: usize) {
        let Upstream { failover, health, .. } = &mut self.upstreams[position];
        for key in failover.take_ended() {
            // A repeated REGISTER may have gone to the domain's next upstream.
            if self.by_transaction.get(&key) == Some(&position) {
                self.by_transaction.remove(&key);
            }
        }
        self.schedule.set(position, failover.poll_timeout(), failover.unanswered() > 0 || health.is_asked());
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.schedule.poll_timeout()
    }

    /// Returns the upstreams whose timers and health are to be handled now.
    pub fn take_due(&mut self, now: Instant) -> BTreeSet<usize> {
        self.schedule.take_due(self.upstreams.len(), now)
    }

    /// Returns the upstreams that the end of a connection to a server may concern. The DNS may have named other servers since a request
    /// was sent.
    pub fn concerned_by(&self, server: SocketAddr) -> BTreeSet<usize> {
        self.schedule.waiting().iter().copied().chain(self.at(server)).collect()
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
        let address = source.ip().to_canonical();
        let with_port = self.at_address(address, source.port()..=source.port());
        let mut positions: Positions = with_port.filter(|at| self[*at].is(source)).collect();
        if positions.is_empty() {
            positions.extend(self.at_address(address, 0..=u16::MAX));
        }
        positions.sort_unstable_by_key(|at| (self[*at].is_removed(), *at));
        positions.dedup();
        positions
    }

    pub fn is_server(&self, source: SocketAddr) -> bool {
        self.at(source).iter().any(|at| self[*at].is(source))
    }

    /// Returns the addresses whose domains may have changed since the last call, each with the domain of its servers if they have only one.
    pub fn take_domains_of_addresses(&mut self) -> Vec<(IpAddr, Option<String>)> {
        let addresses = std::mem::take(&mut self.changed_addresses);
        let only_domain = |address| {
            let mut domains = self.at_address(address, 0..=u16::MAX).flat_map(|at| self[at].served());
            let first = domains.next()?;
            domains.all(|other| other == first).then(|| first.to_owned())
        };
        addresses.into_iter().map(|address| (address, only_domain(address))).collect()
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
        self.by_transaction.get(&key).copied()
    }

    /// Returns the upstream to which this proxy has sent the probe with this branch.
    pub fn of_probe(&self, branch: &str) -> Option<usize> {
        let (key, _) = branch.strip_prefix(PROBE)?.split_once('-')?;
        let position = usize::try_from(u64::from_str_radix(key, 16).ok()? ^ self.probe_key).ok()?;
        self.upstreams.get(position)?.is_of_probe(branch).then_some(position)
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
        let (own, entry) = self.entry_by_domain.get(&normalised(domain))?;
        let upstream = self.upstreams.get(position)?;
        let is_same = *own == position || self[*own].servers.addresses().any(|address| upstream.is(address));
        is_same.then_some(&**entry)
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
    fn add(&mut self, entry: &Arc<AddedUpstream>, settings: &ProxySettings) -> Option<usize> {
        let position = self.position_for(server_id(&entry.server), settings)?;
        let upstream = &mut self.upstreams[position];
        if upstream.entries == 0 {
            upstream.domains.clear();
        }
        upstream.entries += 1;
        upstream.standing = Standing::Added;
        upstream.has_tls = entry.has_tls;
        upstream.domains.extend(entry.domains.iter().cloned());
        for domain in &entry.domains {
            self.entry_by_domain.insert(domain.clone(), (position, entry.clone()));
        }
        Some(position)
    }

    /// Undoes [`Self::add`].
    fn withdraw(&mut self, position: usize, entry: &Arc<AddedUpstream>) {
        let upstream = &mut self.upstreams[position];
        upstream.entries -= 1;
        // A removed upstream keeps a domain for the Record-Route of its last dialogs.
        if upstream.entries > 0 {
            let withdrawn: BTreeSet<_> = entry.domains.iter().collect();
            upstream.domains.retain(|domain| !withdrawn.contains(domain));
        }
        for domain in &entry.domains {
            if self.entry_by_domain.get(domain).is_some_and(|(_, listed)| Arc::ptr_eq(listed, entry)) {
                self.entry_by_domain.remove(domain);
            }
        }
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
            self.vacant.remove(position);
            return Some(*position);
        }
        let position = self.vacant.pop_first().unwrap_or(self.upstreams.len());
        if position >= MAX_UPSTREAMS {
            return None;
        }
        self.set_servers(position, ServerList::default());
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

    /// Returns the upstreams with a server at an address, once for each of its ports.
    fn at_address(&self, address: IpAddr, ports: RangeInclusive<u16>) -> impl Iterator<Item = usize> {
        let servers =
            self.by_address.range((address, *ports.start(), 0)..=(address, *ports.end(), usize::MAX));
        servers.map(|(.., position)| *position).filter(|at| self[*at].standing != Standing::Vacant)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::local_addresses::ListenerProtocol;
    use crate::upstream::servers::{Server, Service};

    #[test]
    fn a_series_of_lists_leaves_the_same_routes_as_its_last_list_alone() {
        let mut followed = Lab::new();
        for step in 0..300_u64 {
            // For each domain: whether it is served, and its server, which other domains may have too.
            let choice = |domain: u64| placement::hash(&[((step + domain) / 4) as u8, domain as u8]) % 5;
            let domains: Vec<_> = (0..6).filter(|domain| choice(*domain) > 0).map(name).collect();
            let with_pbx = (0..6).filter(|domain| choice(*domain) > 1);
            let entries: Vec<_> = with_pbx.map(|domain| entry(domain, choice(domain) + domain % 2)).collect();
            let mut fresh = Lab::new();

            followed.take(&domains, &entries);
            fresh.take(&domains, &entries);

            assert_eq!(followed.routes(), fresh.routes(), "step {step}");
        }
    }

    #[test]
    fn a_new_pbx_among_20_000_is_used_and_indexes_only_its_own_address() {
        let mut lab = Lab::new();
        let mut entries: Vec<_> = (0..20_000).map(|number| entry(number, number)).collect();
        lab.take(&[], &entries);

        entries.insert(7_000, entry(20_000, 20_000));
        let positions = lab.set.set_added(&entries, &lab.settings, &lab.local, Instant(0));
        lab.set.set_servers(20_000, servers(&entries[7_000]));

        assert_eq!((positions[7_000], lab.set.of_domain(&name(20_000))), (Some(20_000), Some(20_000)));
        assert_eq!(lab.set.take_domains_of_addresses().len(), 1);
        assert_eq!(lab.set.of_probe(&format!("{}1", lab.set[12_345].probe_branch())), Some(12_345));
        assert_eq!(lab.set.of_probe(&format!("{PROBE}{:x}-1", 12_345)), None);
    }

    struct Lab {
        set: Upstreams,
        settings: ProxySettings,
        local: LocalAddresses,
    }

    impl Lab {
        fn new() -> Lab {
            let listener = ("192.0.2.1:5060".parse().unwrap(), ListenerProtocol::UdpAndTcp);
            let local = LocalAddresses::new("192.0.2.1:5070".parse().unwrap(), &[listener], &[]);
            let settings = ProxySettings::default();
            Lab { set: Upstreams::new(&settings, &local, 0xfeed_0000_0000), settings, local }
        }

        fn take(&mut self, domains: &[String], entries: &[AddedUpstream]) {
            let changed = self.local.set_added_domains(domains);
            self.set.index_domains(&changed, &self.local);
            let known = self.set.len();
            let positions = self.set.set_added(entries, &self.settings, &self.local, Instant(0));
            for (position, entry) in
                positions.into_iter().flatten().zip(entries).filter(|(at, _)| *at >= known)
            {
                self.set.set_servers(position, servers(entry));
            }
            for (address, domain) in self.set.take_domains_of_addresses() {
                self.local.set_pbx_address(address, domain);
            }
        }

        /// Describes the upstream of each domain, and the domain of each address.
        fn routes(&self) -> Vec<String> {
            let of_domain = |domain: String| {
                let upstream = self.set.of_domain(&domain).map(|at| &self.set[at]);
                let upstream =
                    upstream.map(|upstream| (&upstream.server_id, &upstream.served, upstream.standing));
                format!("{} {upstream:?} {:?}", self.local.serves(&domain), self.set.entry_of(&domain))
            };
            let of_address = |server| self.local.domain_named(&entry(0, server).server).to_owned();
            (0..7).map(name).map(of_domain).chain((0..7).map(of_address)).collect()
        }
    }

    fn name(number: u64) -> String {
        format!("c{number}.test")
    }

    fn entry(domain: u64, server: u64) -> AddedUpstream {
        AddedUpstream {
            server: format!("10.0.{}.{}", server / 250, server % 250),
            domains: vec![name(domain)],
            has_tls: false,
            kind: None,
            vouches: false,
            proxies: Vec::new(),
        }
    }

    fn servers(entry: &AddedUpstream) -> ServerList {
        let server = Server::only(vec![SocketAddr::new(entry.server.parse().unwrap(), 5060)]);
        ServerList::new(vec![Service { transport: sip::Transport::Udp, servers: vec![server] }])
    }
}
