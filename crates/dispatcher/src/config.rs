//! The configuration of a dispatcher, with a limit for all that it stores.
//!
//! Only values: the binary reads files, environment and flags.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dns::{Dns, DnsSettings, SystemDns};
use ipnet::IpNet;
use limits::GrowingPause;
use proxy::local_addresses::ListenerProtocol;
use proxy::upstream::locate::{Destination, Search};
use proxy::upstream::servers::ServerList;
use sip::{Secret, Transport};
use tokio::sync::watch;

use crate::cluster::Cluster;
use crate::metrics::LOOKUPS;
use crate::origins::WebOrigin;

#[derive(Clone, Debug)]
pub struct DispatcherConfig {
    /// The listeners for phones and the upstream.
    pub listeners: Vec<Listener>,
    /// The host in the routes of phones, in place of the advertised addresses.
    pub public_name: Option<String>,
    /// The certificate for listeners with TLS.
    pub phone_tls: Option<tls::PhoneTls>,
    /// The listener for managers and other dispatchers. Its address is in the inner Via and Record-Route, and identifies this dispatcher.
    pub inner: Endpoint,
    /// The members of the cluster; [`crate::topology`] updates them.
    pub managers: watch::Receiver<Vec<ManagerAddress>>,
    /// Other data from the topology.
    pub cluster: Arc<Cluster>,
    /// TLS between dispatchers and managers.
    pub internal_tls: tls::InternalTls,
    /// Domains of this service: their presence is handled here, and a Route may contain them, as phones with an outbound proxy send
    /// it.
    pub domains: Vec<String>,
    /// Receives the requests that are not for the managers.
    pub upstream: Option<UpstreamConfig>,
    /// The upstreams that take its place for the phones of some domains, which are in lower case.
    pub domain_upstreams: Vec<(Vec<String>, UpstreamConfig)>,
    /// Whether requests wait at the start until a manager has listed the PBXs that are upstreams.
    pub awaits_pbxs: bool,
    /// The cluster is known to be a drill, so no upstream is used even before a manager answers.
    pub starts_held: bool,
    /// Opens TLS to these upstreams; `None` if no CA is trusted.
    pub added_upstream_tls: Option<Arc<tls::ExternalTls>>,
    /// The DNS servers for upstreams and peers; empty: those of the system.
    pub name_servers: Vec<SocketAddr>,
    /// Opens TLS to the PBXs at which managers subscribe; `None` if no CA is trusted.
    pub pbx_tls: Option<Arc<tls::ExternalTls>>,
    /// The TLS with each other presence service, in the order of `proxy.peer_domains`.
    pub peers: Vec<tls::PeerTls>,
    /// The server of each peer, in the same order.
    pub peer_servers: Vec<Destination>,
    /// Gets a copy of each message of the public listeners.
    pub hep: Option<crate::hep::HepSettings>,
    /// Origins of the pages that may open a WebSocket; empty: all pages.
    pub origins: Vec<WebOrigin>,
    /// Load balancers that send a PROXY protocol header first on each connection.
    pub proxies: Vec<IpNet>,
    /// Shared by all dispatchers and managers; the keys for flow tokens and branches are derived from it.
    pub secret: Secret,
    /// The process's limit of open files, if known.
    pub descriptors: Option<usize>,
    /// Receives the spans of traced requests.
    pub traces: traces::Traces,
    pub proxy: proxy::ProxySettings,
    pub limits: SocketLimits,
    pub timings: SocketTimings,
}

/// A listener for phones, with its protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listener {
    pub endpoint: Endpoint,
    pub protocol: ListenerProtocol,
}

/// An address to bind, and the one to advertise if that differs (behind NAT, or bound to all addresses).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Endpoint {
    pub bind: SocketAddr,
    pub advertise: Option<SocketAddr>,
}

/// A manager. All dispatchers rank managers by `name`, whatever their order in the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManagerAddress {
    pub name: String,
    pub sip: SocketAddr,
}

/// The SIP service for calls, messages and other domains.
#[derive(Clone, Debug)]
pub struct UpstreamConfig {
    pub destination: Destination,
    /// The CA of its servers. Without it TLS is not used.
    pub tls: Option<Arc<tls::ExternalTls>>,
}

/// The limits of the sockets; [`proxy::ProxyLimits`] has the others. Each comment says what happens at the limit.
#[derive(Clone, Copy, Debug)]
pub struct SocketLimits {
    /// Limits of a phone's message. If it is larger, it is answered 413 (or 400 for the other limits) and its connection closed; a
    /// WebSocket is closed only above twice the size, without an answer. Leave room below `inner_message` for the headers that the
    /// proxy adds (1 KiB, 3 headers), because a manager closes the connection after a message that is too large.
    pub message: sip::MessageLimits,
    /// Bytes waiting for a manager's connection. At the limit the request goes to the next manager.
    pub link_queue: usize,
    /// Bytes waiting for a manager on a connection that the manager opened, or for another dispatcher. At the limit messages are dropped.
    pub inner_queue: usize,
    /// Bytes waiting for a phone's connection. At the limit the phone reads too slowly, and its connection is closed.
    pub connection_queue: usize,
    /// Bytes waiting for all connections of phones. At the limit a connection is closed if bytes wait for it already and more are
    /// added.
    pub connection_queues: usize,
    /// Bytes of incomplete messages on all connections of phones. At the limit a connection is closed when more of its message
    /// arrives.
    pub partial_messages: usize,
    /// Bytes waiting for a UDP socket. At the limit datagrams are dropped.
    pub udp_queue: usize,
    /// Phones for which a UDP port that is bound to all addresses remembers the address that they have sent to. At the limit the half
    /// that was used least recently is forgotten.
    pub source_addresses: usize,
    /// Connections of phones, including those in a handshake. At the limit a new one is closed at once.
    pub connections: usize,
    /// Connections of phones from one IP address; handled like `connections`.
    pub connections_per_source: usize,
    /// File descriptors of the process that connections of phones must leave free. At the limit a new connection is closed at once.
    pub reserved_descriptors: usize,
    /// Connections that managers and other dispatchers opened, and as many to other dispatchers.
    pub inner_connections: usize,
    /// DNS queries at the same time; further ones wait.
    pub lookups: usize,
    /// Stored DNS answers. Beyond that the least recently used are removed.
    pub lookups_remembered: u64,
    /// Receive buffer requested for each UDP socket, in bytes.
    pub udp_receive_buffer: usize,
    /// Datagrams received in one system call, each into a buffer of 64 KiB.
    pub batch: usize,
    /// Time for which a DNS server may take for an answer; then the query is repeated or sent to the next server.
    pub lookup: Duration,
    /// Time from the first byte of a message to its last; then the connection is closed. RFC 3261 has no such limit, but after 32 s
    /// the sender's transaction has timed out.
    pub message_wait: Duration,
}

/// The timings of the sockets; [`proxy::ProxyTimings`] has the others.
#[derive(Clone, Copy, Debug)]
pub struct SocketTimings {
    /// Interval of pings to each manager.
    pub ping: Duration,
    /// A manager's connection is reopened after this time without an answer to a ping.
    pub link_timeout: Duration,
    /// The pauses between attempts to connect.
    pub reconnect: GrowingPause,
    /// A phone's connection is closed after this time without any data.
    pub idle: Duration,
    /// Time for the handshakes (TLS, WebSocket) of a new connection; then it is closed.
    pub handshake: Duration,
    /// The longest pause between two retransmissions of TCP, at least 1 s. `None` leaves the kernel's two minutes, as before Linux 6.15.
    pub retransmission: Option<Duration>,
    /// Time in which a draining dispatcher closes its connections one after the other. Load balancers
    /// need some seconds to detect that it is not ready.
    pub drain: Duration,
    /// Time for which a stopping dispatcher waits for pending requests.
    pub last_answers: Duration,
}

impl DispatcherConfig {
    /// A dispatcher with the default limits, without upstream and trusted peers.
    pub fn new(
        listeners: impl IntoIterator<Item = SocketAddr>,
        inner: SocketAddr,
        managers: watch::Receiver<Vec<ManagerAddress>>,
        secret: Secret,
    ) -> DispatcherConfig {
        DispatcherConfig {
            listeners: listeners.into_iter().map(Listener::from).collect(),
            public_name: None,
            phone_tls: None,
            inner: inner.into(),
            managers,
            cluster: Arc::default(),
            internal_tls: tls::InternalTls::plain(),
            domains: Vec::new(),
            upstream: None,
            domain_upstreams: Vec::new(),
            awaits_pbxs: false,
            starts_held: false,
            added_upstream_tls: None,
            name_servers: Vec::new(),
            pbx_tls: None,
            peers: Vec::new(),
            peer_servers: Vec::new(),
            hep: None,
            origins: Vec::new(),
            proxies: Vec::new(),
            secret,
            descriptors: None,
            traces: traces::Traces::default(),
            proxy: proxy::ProxySettings::default(),
            limits: SocketLimits::default(),
            timings: SocketTimings::default(),
        }
    }

    /// Returns `proxy` together with the upstreams.
    pub(crate) fn proxy_settings(&self) -> proxy::ProxySettings {
        let listed = self.domain_upstreams.iter().map(|(domains, upstream)| proxy::DomainUpstream {
            server: upstream.server(),
            domains: domains.clone(),
            has_tls: upstream.tls.is_some(),
        });
        proxy::ProxySettings {
            has_upstream: self.upstream.is_some(),
            has_upstream_tls: self.upstream.as_ref().is_some_and(|upstream| upstream.tls.is_some()),
            upstream_server: self.upstream.as_ref().map(UpstreamConfig::server).unwrap_or_default(),
            domain_upstreams: listed.collect(),
            ..self.proxy.clone()
        }
    }
}

impl UpstreamConfig {
    /// Returns the servers that the configuration names by address.
    pub(crate) fn known(&self) -> ServerList {
        Search::new(&self.destination, self.transports()).found()
    }

    pub(crate) fn transports(&self) -> &'static [Transport] {
        if self.tls.is_some() { dns::TRANSPORTS } else { dns::PLAIN_TRANSPORTS }
    }

    /// Returns a text that identifies the destination. A release that writes another text routes the dialogs by their domains.
    fn server(&self) -> String {
        format!("{:?}", self.destination)
    }
}

impl From<SocketAddr> for Listener {
    fn from(bind: SocketAddr) -> Listener {
        Listener { endpoint: bind.into(), protocol: ListenerProtocol::default() }
    }
}

impl From<SocketAddr> for Endpoint {
    fn from(bind: SocketAddr) -> Endpoint {
        Endpoint { bind, advertise: None }
    }
}

impl SocketLimits {
    /// Returns a resolver with these limits. Without `name_servers` it uses those of the system.
    pub fn dns(&self, name_servers: &[SocketAddr]) -> Dns {
        Dns::new(DnsSettings {
            name_servers: name_servers.to_vec(),
            system: SystemDns::default(),
            timeout: self.lookup,
            parallel: self.lookups,
            cached: self.lookups_remembered,
            metric: LOOKUPS,
        })
    }
}

impl Default for SocketLimits {
    fn default() -> SocketLimits {
        SocketLimits {
            message: sip::MessageLimits { message: 60 << 10, headers: 120, ..sip::MessageLimits::default() },
            link_queue: 4 << 20,
            inner_queue: 1 << 20,
            connection_queue: 256 << 10,
            connection_queues: 512 << 20,
            partial_messages: 64 << 20,
            udp_queue: 4 << 20,
            source_addresses: 1 << 18,
            connections: 200_000,
            connections_per_source: 10_000,
            reserved_descriptors: 256,
            inner_connections: 64,
            lookups: 16,
            lookups_remembered: 256,
            udp_receive_buffer: 4 << 20,
            batch: 32,
            lookup: Duration::from_secs(2),
            message_wait: Duration::from_secs(32),
        }
    }
}

impl Default for SocketTimings {
    fn default() -> SocketTimings {
        SocketTimings {
            ping: placement::timeouts::PING,
            link_timeout: Duration::from_secs(5),
            reconnect: GrowingPause::new(Duration::from_millis(50), Duration::from_secs(2)),
            idle: Duration::from_secs(3600),
            handshake: Duration::from_secs(5),
            retransmission: Some(Duration::from_secs(1)),
            drain: Duration::ZERO,
            last_answers: Duration::from_secs(2),
        }
    }
}
