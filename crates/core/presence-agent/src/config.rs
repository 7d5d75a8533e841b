//! The configuration of the agent, of which only rates and quotas change while it runs. `Shard::apply` reads none of it, so nodes with different
//! settings hold the same state.

use std::time::Duration;

use placement::{ClusterId, GroupId, NodeId, SlotTable};
use sip::{Rate, Secret};

use crate::shard::Level;
use crate::values::tenants::Tenants;

pub use crate::settings::{AgentSettings, Expires, LampState, Lamps, SharedMailbox};
#[derive(Clone, Debug)]
pub struct AgentConfig {
    pub cluster: ClusterId,
    /// The level of the cluster when the agent starts; see `Agent::set_level`.
    pub level: u32,
    pub node: NodeId,
    /// The rank of this node; see [`placement::rendezvous::rank_of`].
    pub rank: NodeId,
    pub group: GroupId,
    /// Identifies this start of the node; higher than at every earlier start.
    pub incarnation: u64,
    /// From the cluster: for how long after a move of a subscription its former owner may still have a lease.
    pub former_lease: Duration,
    /// The domains of the settings, in lower case. Requests for others are refused, unless a tenant of the catalogue has them.
    pub domains: Vec<String>,
    /// Which users may watch which across domains, by the settings alone.
    pub configured_tenants: Tenants,
    pub peers: Vec<Peer>,
    /// Shared by the cluster. The keys for nonces, tags and flow tokens are derived from it.
    pub secret: Secret,
    /// Disables authentication and authorisation, for load tests on closed networks.
    pub open: bool,
    /// The catalogue has the accounts of phones, so billing is not asked.
    pub has_accounts: bool,
    /// The most people in the catalogue. Above: a first registration enters no person.
    pub max_people: usize,
    /// The groups of the presentities when the agent starts.
    pub initial_slots: SlotTable,
    /// `host:port` of this manager's SIP link, for the Via of its requests.
    pub sent_by: String,
    pub settings: AgentSettings,
    pub limits: AgentLimits,
}

/// The presence service of another operator.
#[derive(Clone, Debug)]
pub struct Peer {
    pub name: String,
    /// In lower case.
    pub domains: Vec<String>,
    /// The name in its certificate.
    pub host: String,
    /// The most subscriptions of this agent there. Above: further users of the peer appear offline.
    pub max_subscriptions: usize,
}

impl AgentConfig {
    pub fn peer_of(&self, domain: &str) -> Option<&Peer> {
        self.peers.iter().find(|peer| peer.domains.iter().any(|own| own == domain))
    }

    /// Returns a configuration for tests and benches: the only manager of `lab.test`, without authentication.
    pub fn for_tests(secret: &str) -> AgentConfig {
        AgentConfig {
            cluster: ClusterId(1),
            level: Level::HIGHEST.recorded(),
            node: NodeId(1),
            rank: NodeId(1),
            group: GroupId(1),
            incarnation: 1,
            former_lease: Duration::ZERO,
            domains: vec!["lab.test".into()],
            configured_tenants: Tenants::default(),
            peers: Vec::new(),
            secret: Secret::new(secret),
            open: true,
            has_accounts: false,
            max_people: 1_000,
            initial_slots: SlotTable::round_robin(1),
            sent_by: "127.0.0.1:7101".into(),
            settings: AgentSettings::for_tests(),
            limits: AgentLimits::default(),
        }
    }
}

/// Limits of the agent. None is reached in normal operation.
#[derive(Clone, Copy, Debug)]
pub struct AgentLimits {
    /// Responses kept for 64*T1 for repeats of their requests. Above: 503.
    pub server_transactions: usize,
    /// NOTIFYs without a response yet. Above: further ones wait, and are then sent with the newest state.
    pub client_transactions: usize,
    /// Calls to feature codes without an ACK yet. Above: 503.
    pub calls: usize,
    /// Requests waiting for billing or the log. Above: 503.
    pub pending: usize,
    /// Cached answers of billing. Above: the oldest are dropped.
    pub verdicts: usize,
    /// Composed documents, kept for up to 30 s after their last use. Above: they are composed again.
    pub documents: usize,
    /// The largest body of a PUBLISH, in bytes. Over it: 413.
    pub document: usize,
    /// The most entries of a list in a SUBSCRIBE. Over it: 413.
    pub list_entries: usize,
    /// The largest calendar file in bytes, also after decompression. A larger one is not read.
    pub calendar: usize,
    /// Subscriptions of one account if billing sets no number; 0 is unlimited. Above: 480. Not counted in an open
    /// service, which has no accounts.
    pub subscriptions_per_account: u32,
    /// Subscriptions over flows from one address (a /64 for IPv6) in this group; 0 is unlimited. Above: new ones
    /// get 480 with Retry-After. Not counted in an open service, nor for trusted proxies.
    pub subscriptions_per_source: u32,
    /// Recorded requests of one account. Above: 480 with Retry-After. Not counted in an open service.
    pub requests_per_account: Rate,
    /// Wrong passwords for one account from one address (a /64 for IPv6). Above: 480 with Retry-After, or 429 at the API.
    pub wrong_passwords: Rate,
    /// Accounts whose requests are counted. Above: those without requests for the longest time are dropped.
    pub requesting_accounts: usize,
    /// Clients whose `nc` is stored, if it is checked. Above: the oldest nonces become stale early.
    pub nonce_counts: usize,
    /// The validity of a nonce in seconds.
    pub nonce_seconds: u64,
    /// How long a message is kept for a user who is offline, in seconds; 0 keeps none.
    pub message_seconds: u32,
    /// How long a change stays in the history of its presentity, in seconds; 0 disables the history.
    pub history_seconds: u32,
}

impl Default for AgentLimits {
    fn default() -> AgentLimits {
        AgentLimits {
            server_transactions: 400_000,
            client_transactions: 8_192,
            calls: 1_024,
            pending: 16_384,
            verdicts: 100_000,
            documents: 50_000,
            document: 32_768,
            list_entries: 2_000,
            calendar: calendar::DEFAULT_MAX_BYTES,
            subscriptions_per_account: 10_000,
            subscriptions_per_source: 100_000,
            requests_per_account: Rate { per_second: 100.0, burst: 10_000 },
            wrong_passwords: Rate { per_second: 10.0 / 60.0, burst: 10 },
            requesting_accounts: 100_000,
            nonce_counts: 100_000,
            nonce_seconds: 300,
            message_seconds: 7 * 86_400,
            history_seconds: 7 * 86_400,
        }
    }
}
