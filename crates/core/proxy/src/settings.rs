//! The settings, limits and timings of a proxy.

use std::time::Duration;

use ipnet::IpNet;
use placement::timeouts;
use serde::{Deserialize, Deserializer};
use sip::transaction::TRANSACTION_LIFETIME;
use sip::{PbxKind, Rate};

use crate::contact::ContactForm;
use crate::oversize::OversizePolicy;
use crate::throttle::RefusalLimits;

/// The settings of a proxy. A field without `skip` is a key of `[dispatcher]`; `vedette.toml` explains each key.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ProxySettings {
    /// Whether REGISTER requests go to the upstream too.
    pub upstream_registers: bool,
    /// The phones whose REGISTER requests get a Path (RFC 3327).
    pub upstream_path: Path,
    /// What the upstream gets as the Contact of a REGISTER.
    pub upstream_contact: ContactForm,
    /// Whether a call goes to a registered phone if the caller's domain has no upstream. `None`: the default of the cluster.
    pub direct_calls: Option<bool>,
    /// Event packages besides `presence` and `dialog` that managers serve although there is an upstream.
    pub local_events: Vec<String>,
    /// Whether the calls that pass light the lamps of their users.
    pub observe_calls: bool,
    /// Whether calls and messages of the upstream go by the rules of the called user before they reach a phone.
    pub call_rules: bool,
    /// How long an observed call lasts at most without session timers.
    #[serde(deserialize_with = "seconds")]
    pub max_call_duration: Duration,
    /// How to send a request to a phone on UDP that is larger than `limits.datagram`.
    pub oversize_udp: OversizePolicy,
    /// Whether a TCP connection that a phone has closed is opened again. Use `false` if phones come through a NAT inside the
    /// provider's network: a Contact could then name one of its machines.
    pub reconnects: bool,
    /// A phone on UDP with a registration or subscriptions gets an empty datagram after this time without any; 0: never.
    #[serde(rename = "keepalive_seconds", deserialize_with = "seconds")]
    pub keep_alive: Duration,
    /// Whether a load balancer chooses the dispatcher for each phone on UDP. NOTIFYs then go only to phones that have sent to this
    /// dispatcher. That needs `keep_alive`, without which the balancer forgets silent phones anyway.
    pub behind_balancer: bool,
    /// Whether `wrong_passwords` applies to the requests for an upstream. `None`: the default of the cluster.
    pub limit_wrong_passwords: Option<bool>,
    /// The wrong passwords for one account from one source.
    #[serde(skip)]
    pub wrong_passwords: Rate,
    /// Networks besides `trusted_peers` whose X-Forwarded-For names the phone of a WebSocket.
    #[serde(skip)]
    pub reverse_proxies: Vec<IpNet>,
    /// Networks whose P-Asserted-Identity is trusted (RFC 3325) and whose requests are not throttled. The source of a datagram can
    /// be forged, so other hosts must not be able to send from these networks.
    #[serde(skip)]
    pub trusted_peers: Vec<IpNet>,
    /// The domains of each other presence service. Subscriptions to their users go to the managers.
    #[serde(skip)]
    pub peer_domains: Vec<Vec<String>>,
    /// Whether an upstream receives the requests that are not for the managers.
    #[serde(skip)]
    pub has_upstream: bool,
    /// Identifies the server of that upstream, with the same text at every dispatcher.
    #[serde(skip)]
    pub upstream_server: String,
    /// Whether any server of the upstream can be reached over TLS.
    #[serde(skip)]
    pub has_upstream_tls: bool,
    /// The upstreams that have domains of their own. The positions of all upstreams count from 0: the default one, if `has_upstream`,
    /// then these. [`crate::Proxy::reload`] returns the positions after a change.
    #[serde(skip)]
    pub domain_upstreams: Vec<DomainUpstream>,
    /// Calls and messages to users that begin with this code go to the managers; empty: none do.
    #[serde(skip)]
    pub feature_code: String,
    /// Whether managers keep the messages that the upstream does not deliver.
    #[serde(skip)]
    pub keeps_messages: bool,
    #[serde(skip)]
    pub limits: ProxyLimits,
    #[serde(skip)]
    pub timings: ProxyTimings,
}

/// An upstream for the phones of some domains.
#[derive(Clone, Debug)]
pub struct DomainUpstream {
    /// As [`ProxySettings::upstream_server`].
    pub server: String,
    /// In lower case.
    pub domains: Vec<String>,
    /// Whether any of its servers can be reached over TLS.
    pub has_tls: bool,
}

/// The entry of a PBX that is an upstream. Such entries come and go while the proxy runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddedUpstream {
    /// Entries with the same text have the same server.
    pub server: String,
    /// In lower case.
    pub domains: Vec<String>,
    /// Whether any of its servers can be reached over TLS.
    pub has_tls: bool,
    pub kind: Option<PbxKind>,
    /// Whether a registration at the PBX authenticates a phone.
    pub vouches: bool,
    /// The networks from which no REGISTER vouches.
    pub proxies: Vec<IpNet>,
}

/// The limits of all that a proxy stores. Each comment says what happens at the limit.
#[derive(Clone, Copy, Debug)]
pub struct ProxyLimits {
    /// Limits of a manager's message, and of a phone's with the headers of this proxy. A manager that sends a larger message is
    /// disconnected.
    pub inner_message: sip::MessageLimits,
    /// Requests that wait for a response of a manager. At nine tenths new requests are answered 503 with Retry-After, at the limit
    /// also those within a dialog.
    pub window: usize,
    /// Bytes of these requests; handled like `window`.
    pub window_bytes: usize,
    /// Keys of answered requests, stored for `give_up`. Beyond that the oldest is removed: a retransmission that crosses its
    /// response may then be answered 503 while no manager serves.
    pub answered: usize,
    /// Requests of one source, except trusted peers. Beyond the limit a few per second are answered 480 with Retry-After, and the
    /// others dropped.
    pub requests_per_source: Rate,
    /// Refused requests of one source, except trusted peers. Beyond the limit its requests outside dialogs and without credentials
    /// are handled as by `requests_per_source`; see [`crate::throttle`].
    pub refusals_per_source: RefusalLimits,
    /// Requests that one upstream has not answered. At the limit a new one is answered 503.
    pub relayed: usize,
    /// Bytes of these requests; handled like `relayed`.
    pub relayed_bytes: usize,
    /// Such requests of one source, except trusted peers, and the same share of the bytes. At the limit a new one is answered 480
    /// with Retry-After.
    pub relayed_per_source: usize,
    /// Requests with a response of the upstream whose server is stored. Beyond that the oldest is removed, and a later CANCEL may
    /// reach another server, which does not know the request.
    pub relayed_ways: usize,
    /// Flows of phones on UDP that are kept open. Further flows are not, and a NAT may close them.
    pub kept_flows: usize,
    /// Calls to and from the upstream that are observed, each counted once per phone. Further ones light no lamp, and ring whatever
    /// the rules of the called user say.
    pub observed_calls: usize,
    /// Phones whose registration is known. Calls of further ones light no lamp.
    pub observed_phones: usize,
    /// Largest size in bytes of a normal request to a phone on UDP; larger ones are sent as `oversize_udp` says (RFC 3261 18.1.1).
    pub datagram: usize,
}

#[derive(Clone, Copy, Debug)]
pub struct ProxyTimings {
    /// A manager gets new requests for this time after it last answered a ping with 200.
    pub live: Duration,
    /// Time without a response after which a request goes to the next manager.
    pub manager_timeout: Duration,
    /// Time for which a request waits while no manager accepts it; then it is answered 503. Also applies while a manager has no
    /// leader.
    pub max_wait_for_manager: Duration,
    /// Time between the refusal of a request by all managers and the 503, if one of them still serves. Longer than the interval of
    /// pings, so that a manager that stops has declined a ping by then.
    pub pause: Duration,
    /// Time after which an unanswered request is removed (Timer F of its sender).
    pub give_up: Duration,
    /// Time without a response after which a request goes to the next server of the upstream.
    pub server_timeout: Duration,
    /// Time for which a failed server is tried last.
    pub retry_after_failure: Duration,
    /// Interval of probes to the upstream while requests are unanswered and it sends nothing.
    pub upstream_probe: Duration,
    /// The same while no request waits.
    pub upstream_idle: Duration,
    /// The upstream is silent when several messages in a row are unanswered and the first has waited for this time, or for twice
    /// the duration of the last response if that is longer.
    pub upstream_timeout: Duration,
    /// Time for which a request waits while the upstream is silent; then it is answered 504.
    pub max_wait_for_upstream: Duration,
    /// Time after which a ringing call is removed; later messages of it are routed like new requests.
    pub ringing: Duration,
    /// The value of Retry-After in a 503, and in the 480 of a throttled source.
    pub retry_after: Duration,
}

impl Default for ProxySettings {
    fn default() -> ProxySettings {
        ProxySettings {
            upstream_registers: true,
            upstream_path: Path::default(),
            upstream_contact: ContactForm::default(),
            direct_calls: None,
            domain_upstreams: Vec::new(),
            local_events: Vec::new(),
            observe_calls: true,
            call_rules: true,
            max_call_duration: Duration::from_secs(7_200),
            oversize_udp: OversizePolicy::default(),
            reconnects: true,
            keep_alive: Duration::from_secs(25),
            behind_balancer: false,
            limit_wrong_passwords: None,
            wrong_passwords: Rate { per_second: 10.0 / 60.0, burst: 10 },
            reverse_proxies: Vec::new(),
            trusted_peers: Vec::new(),
            peer_domains: Vec::new(),
            has_upstream: false,
            upstream_server: String::new(),
            has_upstream_tls: false,
            feature_code: String::new(),
            keeps_messages: true,
            limits: ProxyLimits::default(),
            timings: ProxyTimings::default(),
        }
    }
}

impl Default for ProxyLimits {
    fn default() -> ProxyLimits {
        ProxyLimits {
            inner_message: sip::MessageLimits {
                message: 128 << 10,
                headers: 160,
                start_line: 128 << 10,
                header: 128 << 10,
            },
            window: 262_144,
            window_bytes: 256 << 20,
            answered: 524_288,
            requests_per_source: Rate { per_second: 20_000.0, burst: 200_000 },
            refusals_per_source: RefusalLimits::default(),
            relayed: 32_768,
            relayed_bytes: 32 << 20,
            relayed_per_source: 8_192,
            relayed_ways: 65_536,
            kept_flows: 500_000,
            observed_calls: 100_000,
            observed_phones: 500_000,
            datagram: 1_300,
        }
    }
}

impl Default for ProxyTimings {
    fn default() -> ProxyTimings {
        ProxyTimings {
            live: 3 * timeouts::PING,
            manager_timeout: timeouts::NEXT_MANAGER,
            max_wait_for_manager: timeouts::LEADER_WAIT,
            pause: Duration::from_millis(500),
            give_up: TRANSACTION_LIFETIME,
            server_timeout: Duration::from_secs(4),
            retry_after_failure: Duration::from_secs(30),
            upstream_probe: Duration::from_secs(2),
            upstream_idle: Duration::from_secs(10),
            upstream_timeout: Duration::from_secs(8),
            max_wait_for_upstream: Duration::from_secs(3),
            ringing: Duration::from_secs(200),
            retry_after: Duration::from_secs(5),
        }
    }
}

fn seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    u64::deserialize(deserializer).map(Duration::from_secs)
}

/// When to add a Path to a REGISTER (RFC 3327), through which the upstream can reach the phone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Path {
    /// For phones that support it, as the RFC recommends.
    Supported,
    /// For all phones. A phone ignores the Path in the response (RFC 3327 5.1), so it needs no support.
    #[default]
    Always,
    Never,
}
