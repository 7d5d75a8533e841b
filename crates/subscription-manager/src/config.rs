//! The configuration of a manager.

use std::net::SocketAddr;
use std::time::Duration;

use cluster::NodeConfig;
use placement::timeouts;
use presence_agent::Tenants;
use presence_agent::config::{AgentLimits, AgentSettings};
use sip::Secret;

#[derive(Clone, Debug)]
pub struct ManagerConfig {
    /// Its name, data folder and advertised addresses, and the founders of the cluster.
    pub node: NodeConfig,
    /// The address for connections of dispatchers. Internal: loopback or a closed network.
    pub sip: SocketAddr,
    /// The address for other managers, the HTTP role and operators. Internal too.
    pub grpc: SocketAddr,
    pub domains: Vec<String>,
    /// Which users may watch which across domains.
    pub tenants: Tenants,
    pub peers: Vec<PeerServer>,
    pub secret: Secret,
    pub auth: Auth,
    pub agent: AgentSettings,
    pub agent_limits: AgentLimits,
    pub limits: LinkLimits,
    pub room: RoomLimits,
    /// What the permanent history keeps; with 0 days there is none.
    pub record: history::HistoryLimits,
    /// Receives the spans of traced requests.
    pub traces: traces::Traces,
}

impl ManagerConfig {
    /// Returns the key that encrypts what the cookies of sessions carry.
    pub fn session_key(&self) -> Secret {
        self.secret.derive("session")
    }
}

/// Another presence service, and where it listens for TLS.
#[derive(Clone, Debug)]
pub struct PeerServer {
    pub peer: presence_agent::config::Peer,
    pub destination: proxy::upstream::locate::Destination,
    pub dns: dns::Dns,
    /// The most new requests per second of each group at each manager.
    pub per_second: u32,
}

/// How requests are authorised.
#[derive(Clone, Debug)]
pub enum Auth {
    /// No authentication; everything is allowed.
    Open,
    /// By the accounts in the catalogue.
    Directory,
    /// By the auth-adapters at these URLs. A URL may resolve to several.
    Adapters(Vec<String>),
}

/// Limits of memory and disk. Beyond them new state is refused: 503 with Retry-After.
#[derive(Clone, Copy, Debug)]
pub struct RoomLimits {
    /// The usable part of the memory limit, in percent; 100 disables this limit.
    pub memory_percent: u8,
    /// The part of the data folder's disk that must stay free, in percent; 0 disables this limit.
    pub free_disk_percent: u8,
    /// The memory limit of this process in bytes; 0 uses that of the system.
    pub memory: u64,
}

/// Limits of the links.
#[derive(Clone, Copy, Debug)]
pub struct LinkLimits {
    /// Inputs waiting for the driver of one group. At the limit the links stop reading.
    pub inputs: usize,
    /// Messages waiting for one dispatcher. At the limit its connection is closed, because it does not read.
    pub link_queue: usize,
    /// The bytes of these messages, with the same consequence.
    pub link_bytes: usize,
    /// Connections of dispatchers. Above: new ones are closed at once.
    pub links: usize,
    /// How long a dispatcher may be silent. Dispatchers ping four times per second, so a silent one has lost its
    /// host or network (otherwise the connection would have been closed). Its connection is closed, and another
    /// dispatcher with its listener sends the NOTIFYs within 2 s.
    pub silence: Duration,
    /// Pending authorisation requests, besides those at adapters that queue their calls. Above: the request is answered 503. Work in the
    /// background gets a quarter of this number at any adapter, and waits.
    pub questions: usize,
    /// The time for an answer of billing, or for a sign of life of an adapter that has queued the request. After it the request is
    /// answered 503.
    pub verdict_timeout: Duration,
    /// Programs that follow presentities of one group. Above: the API answers RESOURCE_EXHAUSTED.
    pub followers: usize,
    /// Records of the SIP requests of the last 32 s that were passed on to the replicas of one group. Above: the older half is dropped.
    pub passed_requests: usize,
    /// Connectors that come through the API, for each domain and for all domains. Above: the API answers FAILED_PRECONDITION.
    pub connectors: usize,
    /// People and tenants in the catalogue, and the tokens of one tenant, with the same consequence.
    pub people: usize,
    pub tenants: usize,
    pub tokens: usize,
    /// Boards that are open at one manager. Above: the API answers RESOURCE_EXHAUSTED.
    pub boards: usize,
    /// A group with more subscriptions is split; 0 splits none.
    pub group_subscriptions: usize,
    /// The questions of one import to billing at a time. Phones need billing too.
    pub import_questions: usize,
    /// The time for all these questions. After it the import has a warning.
    pub import_asking: Duration,
}

impl Default for RoomLimits {
    fn default() -> RoomLimits {
        RoomLimits { memory_percent: 85, free_disk_percent: 10, memory: 0 }
    }
}

impl Default for LinkLimits {
    fn default() -> LinkLimits {
        LinkLimits {
            inputs: 4_096,
            link_queue: 16_384,
            link_bytes: 64 * 1024 * 1024,
            links: 256,
            silence: const { timeouts::below(timeouts::PING.saturating_mul(5), timeouts::FAILOVER) },
            questions: 1_024,
            // Otherwise the next manager would ask billing again.
            verdict_timeout: const { timeouts::below(Duration::from_millis(800), timeouts::NEXT_MANAGER) },
            followers: 1_024,
            passed_requests: 65_536,
            connectors: 16,
            people: 1_000_000,
            tenants: 30_000,
            tokens: 1_000,
            boards: 10_000,
            group_subscriptions: 1_000_000,
            import_questions: 16,
            import_asking: Duration::from_secs(10),
        }
    }
}
