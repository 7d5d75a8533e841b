//! The settings of the role.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ipnet::IpNet;
use serde::{Deserialize, Deserializer};
use tokio_util::sync::CancellationToken;

use crate::clients::throttle::Rates;
use crate::clients::tokens::{BadToken, Token};
use crate::server::base_path::BasePath;
use crate::server::cors::CorsOrigin;
use crate::server::{self, health};

/// The settings of the role. A field without `skip` is a key of `[http]`; `"*"` stands for the keys of another struct.
#[derive(Clone, Deserialize)]
#[serde(default)]
pub struct ApiConfig {
    #[serde(skip)]
    pub listen: SocketAddr,
    /// The gRPC addresses of managers, `host:port`. One address of any of them is enough: managers return those of
    /// all members.
    #[serde(skip)]
    pub managers: Vec<String>,
    /// Connects to managers.
    #[serde(skip)]
    pub internal_tls: tls::InternalTls,
    /// The accepted tokens. Without tokens, writes are refused.
    #[serde(skip)]
    pub tokens: Vec<Token>,
    /// Whether reading needs no token. Default: only for clients on this machine, and if the API listens on a loopback address.
    #[serde(skip)]
    pub open_reads: Option<bool>,
    #[serde(skip)]
    pub rates: Rates,
    /// The reverse proxies whose X-Forwarded-For or Forwarded is used.
    #[serde(skip)]
    pub trusted_proxies: Vec<IpNet>,
    /// The path under which a reverse proxy offers this port.
    pub base_path: BasePath,
    /// The sites whose scripts may call the API in a browser.
    pub cors_origins: Vec<CorsOrigin>,
    #[serde(rename = "*", with = "CallStateKeys")]
    pub call_state: CallState,
    /// The presentities that the event streams of one process follow. Beyond the limit the answer is 503.
    pub event_streams: usize,
    /// Fluent files with further languages of the pages, each named by the tag of its language.
    pub languages: Vec<PathBuf>,
    pub brand: BrandConfig,
    #[serde(skip)]
    pub limits: HttpLimits,
    /// The largest calendar file in bytes, also after decompression. Beyond the limit the answer is 413.
    #[serde(skip)]
    pub calendar_bytes: usize,
    /// The domains of the settings; the managers report those of added tenants. The first one is used in examples.
    #[serde(skip)]
    pub domains: Vec<String>,
    /// The readiness of the process, for `/readyz`.
    #[serde(skip)]
    pub ready: health::Ready,
    /// Whether `/readyz` also needs a manager that serves. Not set if the API is a secondary function of the process.
    #[serde(skip)]
    pub needs_manager: bool,
    #[serde(skip)]
    pub metrics: health::RenderMetrics,
    /// The source of this process's part of a support archive.
    #[serde(skip)]
    pub reporter: Option<proto::SupportReporter>,
    /// Cancelled when the process begins to drain. Each HTTP/1.1 connection then ends with its next response.
    #[serde(skip)]
    pub draining: CancellationToken,
}

/// The settings of `[http.brand]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BrandConfig {
    pub name: Option<String>,
    pub logo: Option<PathBuf>,
    pub colour: Option<String>,
}

/// The limits that `[limits]` sets. `docs/reference/limits.md` says what happens at each.
#[derive(Clone, Copy, Debug)]
pub struct HttpLimits {
    /// Changes in the answer about the history of one user.
    pub history_changes: u32,
    /// Names of one write that billing is asked about.
    pub name_lookups: usize,
}

impl Default for HttpLimits {
    fn default() -> HttpLimits {
        HttpLimits { history_changes: 50_000, name_lookups: 32 }
    }
}

#[derive(Deserialize)]
#[serde(remote = "CallState", deny_unknown_fields, default = "CallState::default")]
struct CallStateKeys {
    #[serde(deserialize_with = "seconds")]
    max_call_duration: Duration,
    expose_remote: bool,
}

/// An API on a free loopback port, without managers and tokens.
impl Default for ApiConfig {
    fn default() -> ApiConfig {
        ApiConfig {
            listen: (Ipv4Addr::LOCALHOST, 0).into(),
            managers: Vec::new(),
            internal_tls: tls::InternalTls::plain(),
            tokens: Vec::new(),
            open_reads: None,
            rates: Rates::default(),
            trusted_proxies: Vec::new(),
            base_path: BasePath::default(),
            cors_origins: Vec::new(),
            call_state: CallState::default(),
            event_streams: 1024,
            languages: Vec::new(),
            brand: BrandConfig::default(),
            limits: HttpLimits::default(),
            calendar_bytes: calendar::DEFAULT_MAX_BYTES,
            domains: Vec::new(),
            ready: Arc::new(|| Ok(None)),
            needs_manager: true,
            metrics: Arc::new(String::new),
            reporter: None,
            draining: CancellationToken::new(),
        }
    }
}

/// Prints no token.
impl fmt::Debug for ApiConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Config").finish_non_exhaustive()
    }
}

fn seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    u64::deserialize(deserializer).map(Duration::from_secs)
}

/// The settings of `/call_state.htm`.
#[derive(Clone, Copy, Debug)]
pub struct CallState {
    /// The lifetime of a call whose end is not reported, and the maximum of `expires`.
    pub max_call_duration: Duration,
    /// Whether watchers see the number.
    pub expose_remote: bool,
}

impl Default for CallState {
    fn default() -> CallState {
        CallState { max_call_duration: Duration::from_secs(7_200), expose_remote: false }
    }
}

/// Why the role does not start, in one line.
#[derive(Debug, thiserror::Error)]
pub enum ApiStartError {
    #[error(transparent)]
    Listen(#[from] server::BindError),
    #[error(
        "`http.managers` is missing: the API needs the gRPC address of at least one manager, as host:port"
    )]
    NoManagers,
    #[error("{0:?} is not the gRPC address of a manager: write it as host:port, such as 127.0.0.1:7101")]
    BadManager(String),
    #[error("`http.languages`: {0}")]
    BadLanguage(String),
    #[error("{0}")]
    BadBrand(String),
    #[error(transparent)]
    BadToken(#[from] BadToken),
    #[error("a rate of `http.rate` allows no requests: `per_second` must be above 0 and `burst` at least 1")]
    BadRate,
}

impl Rates {
    /// Refuses a rate that allows no request.
    pub fn check(&self) -> Result<(), ApiStartError> {
        let is_valid = [self.reads, self.writes, self.failures]
            .iter()
            .all(|rate| rate.per_second.is_finite() && rate.per_second >= 1e-6 && rate.burst >= 1);
        is_valid.ok_or(ApiStartError::BadRate)
    }
}
