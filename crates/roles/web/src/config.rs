//! The settings of the role.

use std::net::SocketAddr;

use ipnet::IpNet;

use crate::{CallState, Rates, Token, health};

/// The default limit of presentities that the event streams of one process follow. Beyond it the answer is 503.
pub const DEFAULT_EVENT_STREAMS: usize = 1024;

/// The settings of the role.
pub struct Config {
    pub listen: SocketAddr,
    /// The gRPC addresses of managers, `host:port`. One address of any of them is enough: managers return those of
    /// all members.
    pub managers: Vec<String>,
    /// Connects to managers.
    pub internal_tls: tls::InternalTls,
    /// The accepted tokens. Without tokens, writes are refused.
    pub tokens: Vec<Token>,
    /// Whether reading needs no token. Default: only for clients on this machine, and if the API listens on a loopback address.
    pub open_reads: Option<bool>,
    pub rates: Rates,
    /// The reverse proxies whose X-Forwarded-For is used.
    pub trusted_proxies: Vec<IpNet>,
    pub call_state: CallState,
    pub event_streams: usize,
    /// The served domains. The first one is used in examples.
    pub domains: Vec<String>,
    /// The readiness of the process, for `/readyz`.
    pub ready: health::Ready,
    /// Whether `/readyz` also needs a manager that serves. Not set if the API is a secondary function of the process.
    pub needs_manager: bool,
    pub metrics: health::Metrics,
}
