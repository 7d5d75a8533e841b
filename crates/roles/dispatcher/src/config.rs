//! The configuration of a dispatcher, with a limit for all that it stores.
//!
//! Only values: the binary reads files, environment and flags.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ipnet::IpNet;
use proxy::local_addresses::ListenerProtocol;
use proxy::observer::ObserverSettings;
use proxy::oversize::OversizePolicy;
use proxy::upstream::locate::Destination;
use proxy::upstream::relay::Path;
use proxy::upstream::routing_policy::RoutingPolicy;
use proxy::upstream::{self, failover, health};
use proxy::{keep_alive, pending_requests, throttle};
use sip::{Rate, Secret};
use tokio::sync::watch;

use crate::directory::cluster::Cluster;
use crate::transport::origins::Origins;
use crate::upstream::dns;

#[derive(Clone, Debug)]
pub struct Config {
    /// The listeners for phones and the upstream.
    pub listeners: Vec<Listener>,
    /// The certificate for listeners with TLS.
    pub phone_tls: Option<tls::PhoneTls>,
    /// The listener for managers. Its address is in the inner Via and Record-Route, and identifies this dispatcher.
    pub inner: Endpoint,
    /// The members of the cluster; [`crate::directory`] updates them.
    pub managers: watch::Receiver<Vec<Manager>>,
    /// Other data from the directory.
    pub cluster: Arc<Cluster>,
    /// TLS between dispatchers and managers.
    pub internal_tls: tls::InternalTls,
    /// Domains of this service: their presence is handled here, and a Route may contain them, as phones with an outbound proxy send
    /// it.
    pub domains: Vec<String>,
    /// Receives the requests that are not for the managers.
    pub upstream: Option<Upstream>,
    /// Observes the calls to and from the upstream. Contains how long one lasts at most without session timers.
    pub observe_calls: Option<Duration>,
    /// Whether calls and messages of the upstream go by the rules of the called user before they reach a phone.
    pub call_rules: bool,
    /// Whether managers keep the messages that the upstream does not deliver.
    pub keeps_messages: bool,
    /// Networks whose P-Asserted-Identity is trusted (RFC 3325); it is removed from other requests. The source of a datagram can be
    /// forged, so other hosts must not be able to send from these networks.
    pub trusted_peers: Vec<IpNet>,
    /// How to send a request to a phone on UDP that is larger than `limits.datagram`.
    pub oversize_udp: OversizePolicy,
    /// Whether a TCP connection that a phone has closed is opened again, at the address in its Contact.
    pub reconnects: bool,
    /// Origins of the pages that may open a WebSocket.
    pub origins: Origins,
    /// Load balancers that send a PROXY protocol header first on each connection.
    pub proxies: Vec<IpNet>,
    /// Shared by all dispatchers and managers; the keys for flow tokens and branches are derived from it.
    pub secret: Secret,
    /// The process's limit of open files, if known.
    pub descriptors: Option<usize>,
    /// Receives the spans of traced requests.
    pub traces: traces::Traces,
    pub limits: Limits,
    pub timings: Timings,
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
pub struct Manager {
    pub name: String,
    pub sip: SocketAddr,
}

/// The SIP service for calls, messages and other domains.
#[derive(Clone, Debug)]
pub struct Upstream {
    pub destination: Destination,
    /// The CA of its servers. Without it TLS is not used.
    pub tls: Option<Arc<tls::ExternalTls>>,
    /// Whether it receives REGISTER too.
    pub registers: bool,
    /// The event packages that stay with the managers.
    pub events: Vec<String>,
    /// When to add a Path to a REGISTER.
    pub path: Path,
    /// Calls and messages to users that begin with this code go to the managers; empty: none do.
    pub feature_code: String,
    /// DNS servers to use; empty: those of the system.
    pub name_servers: Vec<SocketAddr>,
}

/// Limits. Each comment says what happens at the limit.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Limits of a phone's message. If it is larger, it is answered 413 (or 400 for the other limits) and its connection closed; a
    /// WebSocket is closed only above twice the size, without an answer. Leave room below `inner_message` for the headers that the
    /// proxy adds (1 KiB, 3 headers), because a manager closes the connection after a message that is too large.
    pub message: sip::Limits,
    /// Limits of a manager's message. If it is larger, the connection is closed.
    pub inner_message: sip::Limits,
    /// Requests that wait for a response of a manager. At nine tenths new requests are answered 503 with Retry-After, at the limit
    /// also those within a dialog.
    pub window: usize,
    /// Bytes of these requests; handled like `window`.
    pub window_bytes: usize,
    /// Keys of answered requests, stored for `give_up`. Beyond that the oldest is removed: a retransmission that crosses its
    /// response may then be answered 503 while no manager serves.
    pub answered: usize,
    /// Bytes waiting for a manager's connection. At the limit the request goes to the next manager.
    pub link_queue: usize,
    /// Bytes waiting for a manager on a connection that the manager opened. At the limit messages are dropped.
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
    /// Connections of phones, including those in a handshake. At the limit a new one is closed at once.
    pub connections: usize,
    /// Connections of phones from one IP address; handled like `connections`.
    pub connections_per_source: usize,
    /// File descriptors of the process that connections of phones must leave free. At the limit a new connection is closed at once.
    pub reserved_descriptors: usize,
    /// Requests of one source, except trusted peers. Beyond the limit a few per second are answered 480 with Retry-After, and the
    /// others dropped.
    pub requests_per_source: Rate,
    /// Refused requests of one source, except trusted peers. Beyond the limit its requests outside dialogs and without credentials
    /// are handled as by `requests_per_source`; see [`proxy::throttle`].
    pub refusals_per_source: throttle::RefusalLimits,
    /// Connections that managers opened.
    pub inner_connections: usize,
    /// Requests that the upstream has not answered. At the limit a new one is answered 503.
    pub relayed: usize,
    /// Bytes of these requests; handled like `relayed`.
    pub relayed_bytes: usize,
    /// Such requests of one source, except trusted peers, and the same share of the bytes. At the limit a new one is answered 480
    /// with Retry-After.
    pub relayed_per_source: usize,
    /// Requests with a response of the upstream whose server is stored. Beyond that the oldest is removed, and a later CANCEL may
    /// reach another server, which does not know the request.
    pub relayed_ways: usize,
    /// DNS queries at the same time; further ones wait.
    pub lookups: usize,
    /// Stored DNS answers. Beyond that the least recently used are removed.
    pub lookups_remembered: u64,
    /// Flows of phones on UDP that are kept open. Further flows are not, and a NAT may close them.
    pub kept_flows: usize,
    /// Calls to and from the upstream that are observed, each counted once per phone. Further ones light no lamp, and ring whatever
    /// the rules of the called user say.
    pub observed_calls: usize,
    /// Phones whose registration is known. Calls of further ones light no lamp.
    pub observed_phones: usize,
    /// Largest size in bytes of a normal request to a phone on UDP; larger ones are sent as `oversize_udp` says (RFC 3261 18.1.1).
    pub datagram: usize,
    /// UDP sockets per listener, which share its port (SO_REUSEPORT) to use several cores.
    pub udp_sockets: usize,
    /// Receive buffer requested for each UDP socket, in bytes.
    pub udp_receive_buffer: usize,
    /// Datagrams received in one system call, each into a buffer of 64 KiB. Other tasks may run between two calls.
    pub batch: usize,
}

#[derive(Clone, Debug)]
pub struct Timings {
    /// Interval of pings to each manager.
    pub ping: Duration,
    /// A manager gets new requests for this time after it last answered a ping with 200.
    pub live: Duration,
    /// A manager's connection is reopened after this time without an answer to a ping.
    pub link_silence: Duration,
    /// Shortest and longest pause between attempts to connect; it doubles each time.
    pub reconnect: (Duration, Duration),
    /// Time without a response after which a request goes to the next manager.
    pub patience: Duration,
    /// Time for which a request waits while no manager accepts it; then it is answered 503. Also applies while a manager has no
    /// leader.
    pub hold: Duration,
    /// Time between the refusal of a request by all managers and the 503, if one of them still serves. Longer than `ping`, so that
    /// a manager that stops has declined a ping by then.
    pub pause: Duration,
    /// Time after which an unanswered request is removed (Timer F of its sender).
    pub give_up: Duration,
    /// Time without a response after which a request goes to the next server of the upstream.
    pub silence: Duration,
    /// Time for which a failed server is tried last.
    pub shun: Duration,
    /// Interval of OPTIONS to the upstream while requests are unanswered and it sends nothing.
    pub upstream_probe: Duration,
    /// The same while no request waits.
    pub upstream_idle: Duration,
    /// The upstream is silent when several messages in a row are unanswered and the first has waited for this time, or for twice
    /// the duration of the last response if that is longer.
    pub upstream_silence: Duration,
    /// Time for which a request waits while the upstream is silent; then it is answered 504.
    pub upstream_hold: Duration,
    /// Time after which a ringing call is removed; later messages of it are routed like new requests.
    pub ringing: Duration,
    /// Time for which a DNS server may take for an answer; then the query is repeated or sent to the next server.
    pub lookup: Duration,
    /// The value of Retry-After in a 503, and in the 480 of a throttled source.
    pub retry_after: Duration,
    /// A phone on UDP with subscriptions gets an empty datagram after this time without any; 0: never.
    pub keep_alive: Duration,
    /// A phone's connection is closed after this time without any data.
    pub idle: Duration,
    /// Time from the first byte of a message to its last; then the connection is closed. RFC 3261 has no such limit, but after 32 s
    /// the sender's transaction has timed out.
    pub message_wait: Duration,
    /// Time for the handshakes (TLS, WebSocket) of a new connection; then it is closed.
    pub handshake: Duration,
    /// Time for which a draining dispatcher continues to serve, while it closes its connections one after the other. Load balancers
    /// need some seconds to detect that it is not ready.
    pub drain: Duration,
    /// Time for which a stopping dispatcher waits for pending requests.
    pub last_answers: Duration,
}

impl Config {
    /// A dispatcher with the default limits, without upstream and trusted peers.
    pub fn new(
        listeners: impl IntoIterator<Item = SocketAddr>,
        inner: SocketAddr,
        managers: watch::Receiver<Vec<Manager>>,
        secret: Secret,
    ) -> Config {
        Config {
            listeners: listeners.into_iter().map(Listener::from).collect(),
            phone_tls: None,
            inner: inner.into(),
            managers,
            cluster: Arc::default(),
            internal_tls: tls::InternalTls::plain(),
            domains: Vec::new(),
            upstream: None,
            observe_calls: Some(Duration::from_secs(7_200)),
            call_rules: true,
            keeps_messages: true,
            trusted_peers: Vec::new(),
            oversize_udp: OversizePolicy::default(),
            reconnects: true,
            origins: Origins::default(),
            proxies: Vec::new(),
            secret,
            descriptors: None,
            traces: traces::Traces::default(),
            limits: Limits::default(),
            timings: Timings::default(),
        }
    }
}

impl Config {
    /// Returns the settings of the proxy.
    pub(crate) fn proxy(&self) -> proxy::Settings {
        let (limits, timings) = (&self.limits, &self.timings);
        let upstream = self.upstream.as_ref().map(|upstream| upstream::UpstreamSettings {
            policy: RoutingPolicy {
                registers: upstream.registers,
                events: upstream.events.clone(),
                feature_code: upstream.feature_code.clone(),
            },
            path: upstream.path,
            has_tls: upstream.tls.is_some(),
            failover: failover::FailoverSettings {
                requests: limits.relayed,
                bytes: limits.relayed_bytes,
                of_source: limits.relayed_per_source,
                taken: limits.relayed_ways,
                silence: timings.silence,
                give_up: timings.give_up,
                ringing: timings.ringing,
                shun: timings.shun,
            },
            health: health::HealthSettings {
                probe: timings.upstream_probe,
                idle: timings.upstream_idle,
                silence: timings.upstream_silence,
            },
        });
        proxy::Settings {
            trusted_peers: self.trusted_peers.clone(),
            message: limits.inner_message,
            pending: pending_requests::PendingSettings {
                requests: limits.window,
                bytes: limits.window_bytes,
                patience: timings.patience,
                hold: timings.hold,
                pause: timings.pause,
                give_up: timings.give_up,
                answered: limits.answered,
            },
            requests_per_source: limits.requests_per_source,
            refusals_per_source: limits.refusals_per_source,
            live: timings.live,
            retry_after: timings.retry_after,
            keep_alive: keep_alive::KeepAliveSettings {
                silence: timings.keep_alive,
                flows: limits.kept_flows,
            },
            oversize_udp: self.oversize_udp,
            reconnects: self.reconnects,
            datagram: limits.datagram,
            upstream_hold: timings.upstream_hold,
            upstream,
            observer: self.observe_calls.map(|max_call| ObserverSettings {
                calls: limits.observed_calls,
                phones: limits.observed_phones,
                max_call,
            }),
            incoming: if self.call_rules { limits.observed_calls } else { 0 },
            keeps_messages: self.keeps_messages && self.upstream.is_some(),
        }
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

impl Upstream {
    /// An upstream that receives all requests that are not for the managers, REGISTER too.
    pub fn at(destination: Destination) -> Upstream {
        Upstream {
            destination,
            tls: None,
            registers: true,
            events: ["presence", "dialog"].map(str::to_owned).to_vec(),
            path: Path::default(),
            feature_code: String::new(),
            name_servers: Vec::new(),
        }
    }
}

impl Limits {
    pub(crate) fn dns(&self, timings: &Timings) -> dns::DnsLimits {
        dns::DnsLimits { parallel: self.lookups, answers: self.lookups_remembered, timeout: timings.lookup }
    }
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            message: sip::Limits { message: 60 << 10, headers: 120, ..sip::Limits::default() },
            inner_message: sip::Limits {
                message: 128 << 10,
                headers: 160,
                start_line: 128 << 10,
                header: 128 << 10,
            },
            window: 65_536,
            window_bytes: 128 << 20,
            answered: 262_144,
            link_queue: 4 << 20,
            inner_queue: 1 << 20,
            connection_queue: 256 << 10,
            connection_queues: 512 << 20,
            partial_messages: 64 << 20,
            udp_queue: 4 << 20,
            connections: 100_000,
            connections_per_source: 10_000,
            reserved_descriptors: 256,
            requests_per_source: throttle::DEFAULT_RATE,
            refusals_per_source: throttle::RefusalLimits::default(),
            inner_connections: 64,
            relayed: 16_384,
            relayed_bytes: 32 << 20,
            relayed_per_source: 4_096,
            relayed_ways: 65_536,
            lookups: 16,
            lookups_remembered: 256,
            kept_flows: 100_000,
            observed_calls: 100_000,
            observed_phones: 500_000,
            datagram: 1_300,
            udp_sockets: 1,
            udp_receive_buffer: 4 << 20,
            batch: 32,
        }
    }
}

impl Default for Timings {
    fn default() -> Timings {
        Timings {
            ping: Duration::from_millis(250),
            live: Duration::from_millis(750),
            link_silence: Duration::from_secs(5),
            reconnect: (Duration::from_millis(50), Duration::from_secs(2)),
            patience: Duration::from_secs(1),
            hold: Duration::from_secs(3),
            pause: Duration::from_millis(500),
            give_up: Duration::from_secs(32),
            silence: Duration::from_secs(4),
            shun: Duration::from_secs(30),
            upstream_probe: Duration::from_secs(2),
            upstream_idle: Duration::from_secs(10),
            upstream_silence: Duration::from_secs(8),
            upstream_hold: Duration::from_secs(3),
            ringing: Duration::from_secs(200),
            lookup: Duration::from_secs(2),
            retry_after: Duration::from_secs(5),
            keep_alive: Duration::from_secs(25),
            idle: Duration::from_secs(3600),
            message_wait: Duration::from_secs(32),
            handshake: Duration::from_secs(5),
            drain: Duration::ZERO,
            last_answers: Duration::from_secs(2),
        }
    }
}
