//! The rows of the top level, and of the small sections that several roles read.

use notation::TimeUnit;

use super::setting::SettingKind::*;
use super::setting::{Reader, Setting, rows};

pub const TOP: &[Setting] = rows! {
    /// The domains served; requests for others are refused with 404.
    "domains": List(&Text), default(r#"["vedette.test"]"#), read_by(Reader::ALL), reloadable(), alike();
    /// Shared by managers and dispatchers, at least 16 characters. The keys that sign nonces and flow tokens are derived from it. A process
    /// whose secret differs from that of the managers is refused. The roles auth and http need none.
    "secret": Text, secret(), needed(r#""change me, every role needs the same""#);
    /// Instead of `secret`: the first one signs, all are accepted. To replace a secret without an interruption (after `ctl upgrade
    /// finish`), set three lists in turn at all managers and dispatchers: [old, new], then [new, old], then [new]. Before the last step wait
    /// limits.nonce_seconds and, with an upstream, until all phones have registered again and calls from before have ended: their flow
    /// tokens are signed with the old secret. Subscriptions need no wait.
    /// If a secret is lost, stop all managers and dispatchers and start them with a new one. Phones authenticate again automatically.
    "secrets": List(&Text), secret(), example(r#"["the new secret of the lab", "the old secret of the lab"]"#);
    /// A file with such a list, one secret per line.
    "secret_file": Path, example(r#""/run/secrets/vedette""#);
    /// The address or host under which the other roles reach the inner ports of this process (manager.sip, manager.grpc,
    /// dispatcher.inner), if these are bound to 0.0.0.0 or have another external address. The other roles try it before the names in their
    /// settings, so that they find a restarted manager while DNS still has its old address. On Kubernetes VEDETTE_ADVERTISE=$(POD_IP).
    "advertise": Text, example(r#""10.0.0.7""#);
    /// Customers with several domains; a domain in none of them is a tenant of its own. Managers and the HTTP role read this. A tenant's
    /// token is valid for its own domains, and users of different tenants cannot watch each other: a SUBSCRIBE across tenants is answered
    /// 403, and an existing subscription ends. Without any tenant all domains can watch each other.
    "tenants": List(&Table(TENANT)), read_by(&[Reader::Manager, Reader::Http]), reloadable(), alike(), block(r#"
[[tenants]]
name = "acme"
domains = ["acme.test", "acme.example"]
watched_by = []               # names of the tenants and peers whose users may watch the users of this one; ["*"] for all
pbx_networks = []             # networks besides public ones in which a PBX that this tenant enters may be"#);
    /// The presence services of other operators (docs/federation.md). Managers and dispatchers read this; it needs dispatcher.cert.
    "peers": List(&Table(PEER)), alike(), block(r#"
[[peers]]
name = "globex"
domains = ["globex.test"]
server = "presence.globex.test:5061"   # its listener for TLS; its certificate must name this host
ca = "/etc/vedette/globex-ca.crt"      # [default: the CAs that the system trusts]
max_subscriptions = 100000             # of each group at each manager; further users of the peer appear offline
requests_per_second = 500              # of each group at each manager"#);
};

pub const TLS: &[Setting] = rows! {
    /// This role's certificate, with its intermediate certificates.
    "tls.cert": Path, example(r#""/etc/vedette/tls.crt""#);
    /// The key of `cert`.
    "tls.key": Path, example(r#""/etc/vedette/tls.key""#);
    /// The CA of the roles' certificates; several while one replaces another.
    "tls.ca": Path, example(r#""/etc/vedette/ca.crt""#);
    /// The SANs of a peer's certificate must contain the host or address of the connection; for a manager with `advertise`, its host in
    /// `manager.members`. With this setting every certificate must contain this name instead, on whatever host its role runs.
    "tls.name": Text, example(r#""vedette.internal""#);
    /// "require" (default with a certificate): connections without TLS are refused. "plain" (default without one): no TLS. "prefer": TLS with
    /// peers that support it; plain connections with the others and with those whose certificate is refused, which the log reports. To turn
    /// TLS on without an interruption, set all roles to "prefer", and when vedette_tls_plain_total no longer rises anywhere, to "require".
    "tls.mode": Word(&["require", "prefer", "plain"]), example(r#""prefer""#);
};

pub const EXPIRES: &[Setting] = rows! {
    /// A SUBSCRIBE with a shorter lifetime is answered 423.
    "expires.subscribe.min": Time(TimeUnit::Seconds), default("30"), alike();
    /// The lifetime of a SUBSCRIBE that asks for none.
    "expires.subscribe.default": Time(TimeUnit::Seconds), default("3600"), alike();
    /// A longer lifetime of a SUBSCRIBE is shortened to this one.
    "expires.subscribe.max": Time(TimeUnit::Seconds), default("86400"), alike();
    /// A PUBLISH with a shorter lifetime is answered 423.
    "expires.publish.min": Time(TimeUnit::Seconds), default("30"), alike();
    /// The lifetime of a PUBLISH that asks for none.
    "expires.publish.default": Time(TimeUnit::Seconds), default("3600"), alike();
    /// A longer lifetime of a PUBLISH is shortened to this one.
    "expires.publish.max": Time(TimeUnit::Seconds), default("86400"), alike();
    /// A REGISTER with a shorter lifetime is answered 423.
    "expires.register.min": Time(TimeUnit::Seconds), default("30"), alike();
    /// The lifetime of a REGISTER that asks for none.
    "expires.register.default": Time(TimeUnit::Seconds), default("3600"), alike();
    /// A longer lifetime of a REGISTER is shortened to this one.
    "expires.register.max": Time(TimeUnit::Seconds), default("86400"), alike();
};

pub const HISTORY: &[Setting] = rows! {
    /// The days that a change is kept; 0 records nothing. A change takes some 7 bytes on each manager's disk, and 75 on its day.
    /// limits.record_bytes limits the size. The latest 32 changes of each presentity within a week are in memory too.
    "history.keep_days": Time(TimeUnit::Days), default("365"), alike();
};

pub const MESSAGES: &[Setting] = rows! {
    /// The days that a message is kept; 0 keeps none.
    "messages.keep_days": Time(TimeUnit::Days), default("7"), alike();
};

pub const LOG: &[Setting] = rows! {
    /// "text", or "json": one object per line, with `timestamp`, `level`, `target`, `message` and the fields of the message.
    "log.format": Word(&["text", "json"]), default(r#""text""#);
    /// The log level: error, warn, info, debug or trace, also for a single module. The variable VEDETTE_LOG overrides it.
    "log.level": Text, example(r#""info,dispatcher=debug""#), reloadable();
    /// The URL of an OTLP collector (gRPC) for traces. One PUBLISH is one trace, from the dispatcher through the log to the NOTIFYs of all
    /// managers. OTEL_SERVICE_NAME, OTEL_RESOURCE_ATTRIBUTES, OTEL_EXPORTER_OTLP_HEADERS and OTEL_EXPORTER_OTLP_CERTIFICATE apply. The default is
    /// OTEL_EXPORTER_OTLP_TRACES_ENDPOINT or OTEL_EXPORTER_OTLP_ENDPOINT, unless OTEL_TRACES_EXPORTER is "none", OTEL_SDK_DISABLED is "true" or
    /// OTEL_EXPORTER_OTLP_PROTOCOL is not "grpc". Without a URL nothing is traced.
    "log.otlp": Url, example(r#""http://collector:4317""#);
    /// The fraction of requests that is traced, from 0 to 1; the same for all roles, so that traces are complete.
    "log.trace_ratio": Number, default("0.001"), alike();
};

const TENANT: &[Setting] = rows! {
    "name": Text;
    "domains": List(&Text);
    "watched_by": List(&Text);
    "pbx_networks": List(&Text);
};

const PEER: &[Setting] = rows! {
    "name": Text;
    "domains": List(&Text);
    "server": Url;
    "ca": Path;
    "max_subscriptions": Count;
    "requests_per_second": Count;
};
