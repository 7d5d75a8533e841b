//! The rows of `[http]`.

use notation::TimeUnit;

use super::setting::SettingKind::*;
use super::setting::{Reader, Setting, rows};

pub const SETTINGS: &[Setting] = rows! {
    /// /healthz, /readyz and /metrics of this role and, with `managers`, the API over HTTP and gRPC. `vedette http` only serves the API.
    "http.listen": Text, needed(r#""127.0.0.1:8080""#), read_by(Reader::ALL);
    /// gRPC addresses of managers. Each of them knows all managers, so one reachable address is enough.
    "http.managers": List(&Text), needed(r#"["127.0.0.1:7201", "127.0.0.1:7202", "127.0.0.1:7203"]"#), read_by(Reader::ALL);
    /// The operator's bearer token, valid for everything: at least 16 characters, as from `openssl rand -hex 16`. Without any token writes
    /// are refused.
    "http.token": Text, token(), example(r#""...""#);
    /// Or a file with it, such as a mounted Kubernetes Secret. It may have several tokens, one per line, while one replaces another. Read
    /// at the start.
    "http.token_file": Path, example(r#""/etc/vedette/secret/token""#);
    /// Tokens with fewer rights, each with `token` or its `sha256` in hex, for a `tenant`, a `domain` or a `user`.
    "http.tokens": List(&Table(TOKEN)), example(r#"[
  { token = "...", tenant = "acme" },
  { sha256 = "...", user = "sip:alice@vedette.test" },
]"#);
    /// A file with the bearer token that /metrics then needs: at least 16 characters, or several tokens, one per line. The token grants
    /// nothing else. Set it wherever others can reach `listen`, because metrics name the domains of customers. Read at the start.
    "http.metrics_token_file": Path, example(r#""/etc/vedette/metrics-token""#), read_by(Reader::ALL);
    /// Whether /metrics has sums with the label `(operator)` in place of the series of each PBX, which are up to 15 for a PBX. Alerts then say
    /// that a PBX is down, and `vedette ctl tenant` says which.
    "http.sum_pbx_metrics": Switch, default("false"), reloadable(), read_by(Reader::ALL);
    /// Whether reads need no token [default: only for clients on this machine, and if `listen` is on loopback].
    "http.open_reads": Switch, example("true");
    /// Reads per source address and per token; beyond it 429.
    /// Metric: vedette_http_refused_total{why="rate"}.
    "http.rate.reads": Table(RATE), default("{ per_second = 1000.0, burst = 2000 }"), reloadable();
    /// Writes per source address and per token; beyond it 429.
    /// Metric: vedette_http_refused_total{why="rate"}.
    "http.rate.writes": Table(RATE), default("{ per_second = 500.0, burst = 1000 }"), reloadable();
    /// Wrong tokens of a source and wrong passwords of an account; beyond it 429. The limit for wrong passwords of a source is ten times
    /// as high.
    /// Metric: vedette_http_refused_total{why="rate"}.
    "http.rate.failures": Table(RATE), default("{ per_second = 0.1, burst = 10 }"), reloadable();
    /// Reverse proxies in front of this port, as addresses or networks, whose X-Forwarded-For, -Proto and -Prefix, or Forwarded, are used.
    /// Without them all clients behind a proxy share its limits.
    "http.trusted_proxies": List(&Text), default("[]"), reloadable(), read_by(&[Reader::Dispatcher, Reader::Http]);
    /// The path under which a reverse proxy offers this port. The proxy may pass it on or remove it.
    "http.base_path": Text, example(r#""/presence""#);
    /// The sites whose scripts may call the API and XCAP in a browser (CORS), such as "https://crm.example.com"; "*" for all.
    "http.cors_origins": List(&Text), default("[]");
    /// How long this port continues to serve after SIGTERM. /readyz fails at once, so that load balancers use other processes. Default: 8 s,
    /// or 0 on loopback, without `managers`, and for `vedette up`.
    "http.drain_seconds": Time(TimeUnit::Seconds), example("8"), read_by(Reader::ALL);
    /// The longest duration, in seconds, of a call reported to /call_state.htm without an end.
    "http.max_call_duration": Time(TimeUnit::Seconds), floor(1), default("7200");
    /// Whether watchers see the number of a call reported to /call_state.htm.
    "http.expose_remote": Switch, default("false");
    /// The most presentities in event streams; the next one is answered 503.
    /// Metric: vedette_http_event_streams.
    "http.event_streams": Count, default("1024");
    /// Files with further languages of the web pages, each named by its language (docs/languages.md). Read at the start.
    "http.languages": List(&Path), example(r#"["/etc/vedette/fr.ftl"]"#);
    /// The name on the web pages, up to 40 characters.
    "http.brand.name": Text, example(r#""Acme Voice""#);
    /// The logo on the web pages: a PNG, JPEG or WebP file of up to 256 KiB. Read at the start.
    "http.brand.logo": Path, example(r#""/etc/vedette/logo.png""#);
    /// The colour of links and buttons. The pages darken or lighten it until text is readable.
    "http.brand.colour": Text, example(r##""#1d5fbf""##);
};

const TOKEN: &[Setting] = rows! {
    "token": Text, token();
    "sha256": Text, secret();
    "tenant": Text;
    "domain": Text;
    "user": Text, personal();
};

const RATE: &[Setting] = rows! {
    "per_second": Number;
    "burst": Count;
};
