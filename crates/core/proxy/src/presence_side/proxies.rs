//! Reaches a trusted proxy without the connection on which its request came: over another connection of that proxy (RFC 5923), or over
//! a new one to its Record-Route or Path.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use ipnet::IpNet;
use limits::Cache;
use sip::control::{DispatcherWays, ProxyConnection, TrustedNetwork};
use sip::remote::RemoteServer;
use sip::{FlowToken, Instant, Message, Method, Name, Transport, Uri};

use super::PresenceSide;
use super::to_phones::check_queue;
use crate::deliver::flow_of;
use crate::forward;
use crate::local_addresses::{self, Flow};
use crate::network::Network;
use crate::oversize::RESTART;
use crate::refusal::ProxyRefusal;

/// The connections over which trusted peers have sent a request. The limit of all connections bounds them.
pub(super) struct ProxyConnections {
    /// By source address and number.
    open: BTreeMap<(IpAddr, u64), Open>,
    /// The highest number that `open` has had.
    newest: u64,
    trusted: Vec<TrustedNetwork>,
    /// The proxies to which this dispatcher has connected over TLS, each with the first and the last of its failed handshakes in a row.
    handshakes: Cache<SocketAddr, Option<(Instant, Instant)>>,
}

struct Open {
    proxy: ProxyConnection,
    flow: Flow,
    /// The connection has carried requests in place of another one.
    has_stood_in: bool,
}

/// Proxies in [`ProxyConnections::handshakes`]. Beyond that the status names only the latest.
const MAX_HANDSHAKES: usize = 32;
/// Handshakes that fail for a shorter time do no lasting harm: the proxy has connected by itself, maybe to another dispatcher.
const MIN_HANDSHAKE_FAILURE: Duration = Duration::from_secs(6);
/// Longer than the longest pause between two retries of a NOTIFY (32 s). Otherwise the finding would come and go.
const HANDSHAKE_REMEMBERED: Duration = Duration::from_secs(35);

impl ProxyConnections {
    pub fn new(trusted_peers: &[IpNet]) -> ProxyConnections {
        let handshakes = Cache::new(MAX_HANDSHAKES);
        ProxyConnections { open: BTreeMap::new(), newest: 0, trusted: networks(trusted_peers), handshakes }
    }

    pub fn set_trusted_peers(&mut self, trusted_peers: &[IpNet]) {
        self.trusted = networks(trusted_peers);
        self.open.retain(|(host, _), _| self.trusted.iter().any(|network| network.contains(*host)));
    }

    /// Removes a connection that has ended. Returns whether it has carried requests in place of another one.
    pub fn remove(&mut self, flow: &Flow) -> bool {
        let removed = self.open.remove(&(flow.remote.ip().to_canonical(), flow.connection));
        removed.is_some_and(|open| open.has_stood_in)
    }

    /// Returns the newest open connection of a proxy. Without one, `takes_same_source` allows the newest connection from its address.
    fn choose(
        &mut self,
        wanted: &ProxyConnection,
        takes_same_source: bool,
        network: &dyn Network,
    ) -> Option<Flow> {
        // Thousands of phones may share a trusted address, and this runs for each request.
        let of_host = self.open.range_mut((wanted.host, 0)..=(wanted.host, u64::MAX)).rev();
        let candidates = of_host.take(DispatcherWays::MAX_ENTRIES).map(|(_, open)| open);
        let chosen = candidates
            .filter(|open| open.proxy == *wanted || takes_same_source && open.proxy.has_source_of(wanted))
            .filter(|open| network.is_open(open.flow.connection))
            .max_by_key(|open| (open.proxy == *wanted, open.flow.connection))?;
        chosen.has_stood_in = true;
        Some(chosen.flow)
    }
}

impl PresenceSide {
    /// Records the connection of a request if it is that of a trusted peer.
    pub fn record_proxy_connection(&mut self, request: &Message, from: &Flow) {
        let host = from.remote.ip().to_canonical();
        if from.transport.reliable()
            && self.forwarder.is_trusted(host)
            && !self.proxies.open.contains_key(&(host, from.connection))
            && let Ok(via) = request.via()
            && let Some(proxy) = ProxyConnection::new(from.transport, host, via.host, via.port)
        {
            self.proxies
                .open
                .insert((host, from.connection), Open { proxy, flow: *from, has_stood_in: false });
            self.proxies.newest = self.proxies.newest.max(from.connection);
        }
    }

    /// Records the result of a TLS handshake with a server, if that server is a trusted proxy.
    pub fn record_handshake(&mut self, server: SocketAddr, has_failed: bool, now: Instant) {
        let Some(failures) = self.proxies.handshakes.get(&server) else { return };
        let recent = failures.filter(|(_, last)| now < *last + HANDSHAKE_REMEMBERED);
        let first = recent.map_or(now, |(first, _)| first);
        *failures = has_failed.then_some((first, now));
    }

    /// Returns the trusted proxies whose NOTIFYs wait because each TLS handshake fails, and for how long the handshakes have failed.
    pub fn failed_handshakes(&self, now: Instant) -> Vec<(SocketAddr, Duration)> {
        let mut failed = Vec::new();
        for (proxy, failures) in self.proxies.handshakes.range(..) {
            let Some((first, last)) = *failures else { continue };
            let is_connected =
                self.proxies.open.range((proxy.ip(), 0)..=(proxy.ip(), u64::MAX)).next().is_some();
            if last - first >= MIN_HANDSHAKE_FAILURE && now < last + HANDSHAKE_REMEMBERED && !is_connected {
                failed.push((*proxy, last - first));
            }
        }
        failed
    }

    /// Returns the report for the next ping. `first_connection` is the lowest number that a connection of this process can have.
    pub fn ways(&self, first_connection: u64) -> DispatcherWays {
        const MAX: usize = DispatcherWays::MAX_ENTRIES;
        let ProxyConnections { open, newest, trusted, .. } = &self.proxies;
        let listeners = (0..self.local.listeners()).map(|listener| self.local.listener_address(listener));
        DispatcherWays {
            listeners: listeners.take(MAX).collect(),
            trusted: trusted.iter().take(MAX).copied().collect(),
            connections: open.iter().take(MAX).map(|((_, number), open)| (*number, open.proxy)).collect(),
            unreported_from: if open.len() <= MAX { first_connection.max(newest + 1) } else { 0 },
        }
    }

    /// Returns whether a flow is the connection of a trusted peer, and is not open at this dispatcher.
    pub fn has_lost_proxy(&self, to: &Flow, network: &dyn Network) -> bool {
        // Check the trust last. It reads all trusted peers, and most requests have an open connection.
        to.transport.reliable()
            && (to.connection == 0 || !network.is_open(to.connection))
            && self.forwarder.is_trusted(to.remote.ip())
    }

    /// Returns a connection of the proxy to which an edited request goes, in place of the one in a token that is not open here.
    pub fn own_connection_to_proxy(
        &mut self,
        token: &FlowToken,
        edited: &Bytes,
        network: &dyn Network,
    ) -> Option<Flow> {
        // The request names the token's listener in its Via. Without that listener, its responses would be dropped here.
        let recorded = flow_of(token, &self.local).ok().filter(|flow| self.has_lost_proxy(flow, network))?;
        let edited = self.parse(edited.clone())?;
        let (proxy, _) = next_proxy(&edited, &recorded)?;
        self.proxies.choose(&proxy, false, network)
    }

    /// Sends an edited request to the proxy with this route. `ended` is the flow on which the proxy's request came. Returns the proxy's
    /// connection that carries the request; `None` if this dispatcher connects.
    pub(super) fn deliver_to_proxy(
        &mut self,
        request: &Message,
        (proxy, route): &(ProxyConnection, Uri<'_>),
        ended: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) -> Result<Option<Flow>, ProxyRefusal> {
        let edited = request.bytes().clone();
        // Some proxies write another name into their Via than into their Record-Route, and their lamps would freeze after a restart. But
        // the address may also be that of several proxies, so the address alone counts only at the dispatcher that got the SUBSCRIBE.
        let takes_same_source = ended.connection != 0 && request.method() == Method::Notify;
        if let Some(to) = self.proxies.choose(proxy, takes_same_source, network) {
            check_queue(request, &to, network)?;
            network.request_phone(&to, edited).map_err(|_| ProxyRefusal::FlowFailed)?;
            return Ok(Some(to));
        }
        // A peer is reached at its configured servers, and with its own certificates.
        if proxy.transport == Transport::Tls && self.servers_of_watcher(request).is_some() {
            return self.notify_peer(request, ended, edited, now, network).map(|()| None);
        }
        let address = listener_of(proxy, route).filter(|address| {
            self.settings.reconnects && !self.oversize.was_unreachable(*address, RESTART, now)
        });
        let address = address.ok_or(ProxyRefusal::FlowFailed)?;
        check_queue(request, &Flow { remote: address, connection: 0, ..*ended }, network)?;
        let sent = if proxy.transport == Transport::Tls {
            // A certificate has an IPv6 address without the brackets of a URI.
            let host = route.host.trim_matches(['[', ']']).to_owned();
            let server = RemoteServer { transport: Transport::Tls, address, host };
            self.proxies.handshakes.get_or_default(address);
            network.request_remote(ended.listener, &server, edited)
        } else {
            network.request_phone_over_tcp(address, edited)
        };
        sent.map(|()| None).map_err(|_| ProxyRefusal::FlowFailed)
    }
}

/// Returns the proxy in the first Route of an edited request. Without a Route the connection has ended at the phone itself, or at a
/// balancer, and another connection from that address would be that of another phone.
pub(super) fn next_proxy<'a>(edited: &'a Message, to: &Flow) -> Option<(ProxyConnection, Uri<'a>)> {
    let route = forward::route_uri(edited.values(Name::Route).next()?)?;
    // For a strict router the Route has the phone, and the Request-URI has the proxy (RFC 3261 16.6 step 6).
    let route =
        if route.params.get("lr").is_some() { route } else { Uri::parse(edited.request_uri()).ok()? };
    Some((ProxyConnection::new(to.transport, to.remote.ip(), route.host, route.port)?, route))
}

/// Returns the address at which a proxy is connected to. Its host is always the one from which the request came: a phone can write a
/// Record-Route too, and could otherwise direct connections to any other host.
fn listener_of(proxy: &ProxyConnection, route: &Uri<'_>) -> Option<SocketAddr> {
    let is_secure = proxy.transport == Transport::Tls;
    // Only a certificate shows that a host name belongs to that host.
    let names_host = local_addresses::literal(route.host).map_or(is_secure, |host| host == proxy.host);
    let port = route.port.unwrap_or(if is_secure { 5061 } else { 5060 });
    names_host.then_some(SocketAddr::new(proxy.host, port))
}

fn networks(trusted_peers: &[IpNet]) -> Vec<TrustedNetwork> {
    let network = |peer: &IpNet| TrustedNetwork { address: peer.network(), prefix: peer.prefix_len() };
    trusted_peers.iter().map(network).collect()
}
