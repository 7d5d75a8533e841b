//! The upstream: the SIP service that receives what is not for the managers, such as calls, requests for other domains and, if so
//! configured, REGISTER.
//!
//! [`routing_policy`] decides which requests these are, [`relay`] and [`contact`] edit them, [`failover`] retries them at other servers.
//! [`locate`] finds the servers in the DNS, [`servers`] ranks them, and [`health`] detects that none of them answers. Domains may have
//! upstreams of their own; [`set`] chooses among them, and `schedule` says which of them a time-out concerns.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use failover::Failover;
use health::UpstreamHealth;
use servers::{ServerList, Targets};
use sip::{Instant, Message, Method, RequestWriter, Scheme, Transport};

use crate::branch::Key;
use crate::failures::{MAX_DOMAINS, OverdueSearch, RecentFailures, ServerFailures, served_domain};
use crate::forward::Forwarder;
use crate::keep_alive;
use crate::local_addresses::LocalAddresses;
use crate::network::ServerAddress;
use crate::pending_requests::Relayed;
use crate::registrations::Way;
use crate::settings::ProxySettings;

pub mod acknowledge;
pub mod branch;
pub mod failover;
pub mod health;
pub mod locate;
pub(crate) mod passwords;
pub mod relay;
pub mod routing_policy;
mod schedule;
pub mod servers;
pub mod set;
pub mod shares;

pub struct Upstream {
    pub(crate) failover: Failover<Arc<Relayed>>,
    pub(crate) health: UpstreamHealth,
    pub(crate) failures: RecentFailures,
    overdue: OverdueSearch,
    /// Whether any server can be reached over TLS.
    pub(crate) has_tls: bool,
    /// Empty for the default upstream.
    domains: Vec<String>,
    /// The served domains whose phones use this upstream.
    served: BTreeSet<String>,
    /// The number of added entries that name this server.
    entries: usize,
    standing: Standing,
    /// Names the upstream in routes.
    server_id: String,
    servers: ServerList,
    /// A random number in the branches of the OPTIONS of this proxy, so that third parties cannot forge a response.
    probe_key: u64,
    probes: u32,
    /// Whether the upstream has sent a request for a Contact to this dispatcher.
    uses_contacts: bool,
    /// Whether the upstream is known to use Path, which its responses need not show.
    uses_path: bool,
    /// The way of the last registration.
    way: Option<Way>,
    /// When to report the registrations with an unconfirmed way, and their number.
    unconfirmed: Option<(Instant, u64)>,
    /// Whether such registrations were reported.
    is_bypassed: bool,
}

/// Why an upstream has its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// The settings name the upstream.
    Configured,
    Added,
    /// Only the transactions and dialogs that have begun go on.
    Removed {
        until: Instant,
    },
    /// Another upstream may take the position.
    Vacant,
}

/// Begins the branches of the OPTIONS of dispatchers.
pub(crate) const PROBE: &str = "z9hG4bKoptions";
/// An upstream that checks its phones sends OPTIONS within this time. A refresh causes none, and Asterisk's interval is 60 s.
const FIRST_REQUEST: Duration = Duration::from_secs(65);

impl Upstream {
    /// `probe_key` is random.
    fn new(settings: &ProxySettings, server_id: String, probe_key: u64) -> Upstream {
        Upstream {
            failover: Failover::new(&settings.limits, settings.timings),
            health: UpstreamHealth::new(settings.timings),
            failures: RecentFailures::default(),
            overdue: OverdueSearch::default(),
            has_tls: false,
            domains: Vec::new(),
            served: BTreeSet::new(),
            entries: 0,
            standing: Standing::Added,
            server_id,
            servers: ServerList::default(),
            probe_key,
            probes: 0,
            uses_contacts: false,
            uses_path: false,
            way: None,
            unconfirmed: None,
            is_bypassed: false,
        }
    }

    /// Returns the served domains whose phones use this upstream, in the order of the alphabet.
    pub(crate) fn served(&self) -> impl Iterator<Item = &str> {
        self.served.iter().map(String::as_str)
    }

    pub(crate) fn is_added(&self) -> bool {
        self.standing == Standing::Added
    }

    pub(crate) fn is_removed(&self) -> bool {
        matches!(self.standing, Standing::Removed { .. } | Standing::Vacant)
    }

    /// Counts the REGISTERs without an answer. An upstream that answers only OPTIONS is not silent, and yet serves no phone. Other requests
    /// do not count, because some servers ignore the methods that they do not support.
    pub(crate) fn count_overdue(&mut self, local: &LocalAddresses, now: Instant) {
        let Some(arrivals) = self.overdue.take_arrivals(now) else { return };
        for Relayed { request, .. } in self.failover.unanswered_from(arrivals).map(Arc::as_ref) {
            if request.method() == Method::Register && served_domain(request, local).is_some() {
                self.failures.record(now);
            }
        }
    }

    /// Returns the recent failures, unless there are none and the upstream answers. `position` is that of this upstream.
    pub(crate) fn report(&self, position: usize, now: Instant) -> Option<ServerFailures> {
        let mut total = self.failures.count(now);
        let is_silent = self.health.silent_since().is_some();
        if is_silent {
            total.requests = total.requests.max(self.health.unanswered_requests());
        }
        if self.is_removed() || (total.requests == 0 && !is_silent) {
            return None;
        }
        let domains = self.served.iter().take(MAX_DOMAINS).map(|domain| (domain.clone(), total)).collect();
        Some(ServerFailures { upstream: Some(position), is_silent, total, domains })
    }

    /// Records that the upstream sends its requests by Path.
    pub(crate) fn used_path(&mut self) {
        self.unconfirmed = None;
        self.uses_path = true;
    }

    /// Records the way that the response to a registration shows.
    pub(crate) fn registered(&mut self, way: Way, now: Instant) {
        self.way = Some(way);
        if way == Way::Unconfirmed && !self.uses_contacts && !self.uses_path {
            self.unconfirmed.get_or_insert((now + FIRST_REQUEST, 0)).1 += 1;
        }
    }

    /// Records that the upstream has sent a request for a Contact to this dispatcher. Returns whether that request is the first.
    pub(crate) fn used_contact(&mut self) -> bool {
        self.unconfirmed = None;
        !std::mem::replace(&mut self.uses_contacts, true)
    }

    /// Returns the number of registrations whose calls seem to bypass the dispatchers, each once.
    pub(crate) fn take_bypassing(&mut self, now: Instant) -> Option<u64> {
        let (_, registrations) = self.unconfirmed.take_if(|(due, _)| *due <= now)?;
        self.is_bypassed = true;
        Some(registrations)
    }

    /// Returns whether the upstream has had the time to send a request for a Contact.
    pub(crate) fn is_bypassed(&self) -> bool {
        self.is_bypassed
    }

    /// Returns how calls come after a registration with the way `shown`, or else after the last one.
    pub(crate) fn way(&self, shown: Option<Way>) -> Option<Way> {
        shown.or(self.way).map(|way| match way {
            Way::Unconfirmed if self.uses_path => Way::Path,
            Way::Unconfirmed if self.uses_contacts => Way::Contact,
            way => way,
        })
    }

    /// Returns whether all servers need datagrams from an address that is at another host.
    pub(crate) fn needs_absent_address(&self, local: &LocalAddresses) -> bool {
        let targets = self.servers.targets(0);
        let is_absent = |target: &ServerAddress| {
            let listener = local.listener_for(target.address, target.transport);
            listener.map(|listener| target.transport == Transport::Udp && !local.is_present(listener))
        };
        let mut faced = targets.iter().filter_map(is_absent).peekable();
        faced.peek().is_some() && faced.all(|is_absent| is_absent)
    }

    /// Returns a probe for the servers in turn, and the listener to send them from; `None` if no server is known. `named` is the
    /// parameter that names this dispatcher.
    pub(crate) fn probe(
        &mut self,
        method: Method,
        local: &LocalAddresses,
        named: &str,
    ) -> Option<(usize, Bytes, ServerAddress)> {
        let targets = self.servers.targets(0);
        let (key, number) = (self.probe_key, self.probes);
        self.probes = (number + 1) & 0x7fff_ffff;
        let target = *targets.get(number as usize % targets.len().max(1))?;
        let listener = local.listener_for(target.address, target.transport)?;
        let (us, them) = (local.listener_address(listener), target.address);
        let parameter = match target.transport {
            Transport::Udp => "",
            Transport::Tls => ";transport=tls",
            _ => ";transport=tcp",
        };
        let (via, begins) = (local.connection_via(listener, target.transport), self.probe_branch());
        let method = method.as_str();
        let probe = RequestWriter::new(method, &format!("sip:{them}{parameter}"))
            .header("Via", format_args!("{via}{begins}{number:x}{named}"))
            .header("Max-Forwards", 70)
            .header("From", format_args!("<sip:{us}>;tag={key:x}"))
            .header("To", format_args!("<sip:{them}>"))
            .header("Call-ID", format_args!("{key:x}-{number}@{us}"))
            .header("CSeq", format_args!("{} {method}", number + 1))
            .finish();
        Some((listener, probe, target))
    }

    /// Returns a datagram to check the port of the only server, if it uses UDP. With several servers the failover makes this check
    /// unnecessary.
    pub(crate) fn port_check(&mut self, local: &LocalAddresses) -> Option<(SocketAddr, Bytes)> {
        if self.servers.targets(0).len() != 1 {
            return None;
        }
        let (_, options, target) = self.probe(Method::Options, local, "")?;
        // A hanging server gets two checks a second, and must not find them to be failed log-ins when it recovers.
        let datagram = if self.health.challenges_options() { keep_alive::EMPTY } else { options };
        (target.transport == Transport::Udp).then_some((target.address, datagram))
    }

    /// Whether this branch belongs to a probe of this proxy.
    pub(crate) fn is_of_probe(&self, branch: &str) -> bool {
        branch.starts_with(&self.probe_branch())
    }

    /// Returns the common beginning of these branches.
    fn probe_branch(&self) -> String {
        format!("{PROBE}{:x}-", self.probe_key)
    }

    pub fn is(&self, source: SocketAddr) -> bool {
        self.servers.addresses().any(|address| address == source)
    }

    /// Returns the servers for a request, best first; none if no known server is suitable.
    pub(crate) fn targets(
        &self,
        request: &Message,
        key: Key,
        local: &LocalAddresses,
        forwarder: &Forwarder,
        now: Instant,
    ) -> Targets {
        let targets = self.servers.targets(key.0 as u64);
        let only_tls = Scheme::of(request.request_uri()) == Scheme::Sips;
        let fits = |target: &ServerAddress| !only_tls || target.transport == Transport::Tls;
        let usable = targets.into_iter().filter(|target| fits(target) && is_faced(target, local));
        let mut targets = self.failover.ranked(usable.collect(), now);
        relay::prefer(&mut targets, request, forwarder, local);
        targets
    }
}

/// Returns an address of these servers if no public listener can send to any of them.
pub fn unfaced(servers: &ServerList, local: &LocalAddresses) -> Option<SocketAddr> {
    let has_listener = servers.targets(0).iter().any(|target| is_faced(target, local));
    servers.addresses().next().filter(|_| !has_listener)
}

fn is_faced(target: &ServerAddress, local: &LocalAddresses) -> bool {
    local.listener_for(target.address, target.transport).is_some()
}
