//! The rows of `[dispatcher]`.

use notation::TimeUnit;

use super::setting::SettingKind::*;
use super::setting::{Reader, Setting, rows};

pub const SETTINGS: &[Setting] = rows! {
    /// The addresses for phones, each over UDP and TCP.
    "dispatcher.listen": List(&Text), needed(r#"["127.0.0.1:5060"]"#);
    /// The addresses that phones see, in the same order, if they differ from `listen`. A name such as "sip.example.com:5060" is resolved
    /// once, at the start.
    "dispatcher.advertise": List(&Text), default("[]");
    /// The name at which phones continue their dialogs (Record-Route and Contact), with the ports of the advertised addresses: for a load
    /// balancer with several or changing addresses. The same at all dispatchers. Upstreams and PBXs get the addresses.
    "dispatcher.public_name": Text, example(r#""sip.example.com""#);
    /// Further listeners for phones: "tls", "ws" and "wss" (SIP over WebSocket, RFC 7118), or "udp+tcp". If there are any, `listen` may be
    /// missing.
    "dispatcher.listeners": List(&Table(LISTENER)), example(r#"[
  { transport = "tls", bind = "127.0.0.1:5061" },
  { transport = "wss", bind = "[::]:443", advertise = "[2001:db8::1]:443" },
]"#);
    /// The certificate for phones over TLS, with its intermediate certificates: a PEM file, read again when it changes. Phones need no
    /// certificate.
    "dispatcher.cert": Path, example(r#""/etc/vedette/sip.crt""#);
    /// The key of `cert`.
    "dispatcher.key": Path, example(r#""/etc/vedette/sip.key""#);
    /// The address for managers and other dispatchers: on loopback, in a closed network, or with [tls]. 0.0.0.0 needs `advertise`.
    "dispatcher.inner": Text, needed(r#""127.0.0.1:7000""#);
    /// The SIP service that gets all other requests: calls, messages, REGISTER, and everything for other domains. A SIP URI or host:port,
    /// over UDP, TCP or TLS ("sips:", or ";transport=tls"). A name is resolved by NAPTR, SRV and A/AAAA (RFC 3263); the next server is
    /// tried when one fails, answers 503 or does not answer within 4 s. SUBSCRIBE, PUBLISH and OPTIONS for `domains` and requests to
    /// manager.feature_code stay here. Without an upstream, calls go by `direct_calls`, and other requests are refused.
    /// If no message comes from the upstream, the dispatcher checks it with OPTIONS. While it answers neither these nor requests, requests
    /// to it are answered 504 after 3 s; presence is not affected.
    "dispatcher.upstream": Url, example(r#""sip:pbx.example.com""#), reloadable();
    /// The CA of its TLS certificates, a PEM file [default: those that the system trusts]. The certificates must match the name in
    /// `upstream` exactly, not by a wildcard and not by the name of an SRV record (RFC 5922). With this setting the DNS may also select
    /// TLS for a name (SIPS+D2T). The file may be the server's own
    /// self-signed certificate, which is then accepted whatever its names are. It is also the CA of the PBXs in `manager.pbxs`.
    "dispatcher.upstream_ca": Path, example(r#""/etc/vedette/upstream-ca.crt""#);
    /// The certificate for upstreams and peers that ask for one, if `cert` lacks the purpose clientAuth [default: `cert` and `key`].
    "dispatcher.client_cert": Path, example(r#""/etc/vedette/client.crt""#);
    /// The key of `client_cert`.
    "dispatcher.client_key": Path, example(r#""/etc/vedette/client.key""#);
    /// Upstreams that take the place of `upstream` for the phones of some domains. Each reaches only those phones.
    "dispatcher.upstreams": List(&Table(UPSTREAM)),
        example(r#"[{ domains = ["a.example"], uri = "sips:pbx.a.example", ca = "/etc/vedette/a.crt" }]"#), reloadable();
    /// Whether the upstream gets REGISTER requests too; if not, the built-in registrar answers them.
    "dispatcher.upstream_registers": Switch, default("true");
    /// Whether REGISTER requests to the upstream get a Path (RFC 3327), so that its calls come through the dispatcher: for all phones
    /// ("always"), for those with "path" or "outbound" in Supported ("supported"), or for none ("never"). "path" is added to Supported.
    "dispatcher.upstream_path": Word(&["always", "supported", "never"]), default(r#""always""#);
    /// The Contact that the upstream gets in a REGISTER: the phone's with a token that names the user ("token"), the dispatcher's address
    /// with that token, for an upstream that knows neither Path nor NAT ("address"), or the phone's ("unchanged").
    "dispatcher.upstream_contact": Word(&["token", "address", "unchanged"]), default(r#""token""#);
    /// Whether passwords that an upstream refuses count against limits.wrong_passwords.
    "dispatcher.limit_wrong_passwords": Switch, example("true");
    /// Whether phones call each other in a domain without an upstream.
    "dispatcher.direct_calls": Switch, example("true");
    /// SUBSCRIBE and PUBLISH go to the managers for the packages presence and dialog and their watchers, and to the upstream for all others, because the PBX has
    /// the mailboxes. These packages stay with the managers too.
    "dispatcher.local_events": List(&Text), example(r#"["message-summary", "reg"]"#);
    /// Whether the calls that pass the dispatcher light the lamps of their users, and show in their presence. The dispatcher knows the
    /// user of a phone from its REGISTER.
    "dispatcher.observe_calls": Switch, default("true");
    /// Whether calls and messages that come from the upstream go by the called user's status and call rules before a phone rings: do not
    /// disturb refuses them (480), and a forwarded call goes back to the upstream with its target (302). A call for which no manager answers
    /// within 100 ms rings.
    "dispatcher.call_rules": Switch, default("true");
    /// How long a call lasts at most, in seconds, if it has no session timers.
    "dispatcher.max_call_duration": Time(TimeUnit::Seconds), floor(1), default("7200");
    /// How to send a NOTIFY larger than limits.datagram to a phone on UDP. RFC 3261 section 18.1.1 requires TCP, but NATs block incoming
    /// connections and many phones accept none; a fragmented datagram reaches most of them.
    ///   "send"    as a datagram, up to 65507 bytes
    ///   "tcp"     over a connection to the source address of the phone's datagrams. A phone that accepts none gets datagrams for the next
    ///             10 minutes; the first large NOTIFY is delayed until the attempt has failed (5 s without an answer)
    ///   "refuse"  not at all (513): the watcher gets no NOTIFY until the document is smaller
    /// vedette_dispatcher_oversize_total counts them.
    "dispatcher.oversize_udp": Word(&["send", "tcp", "refuse"]), default(r#""send""#);
    /// Whether a TCP connection that a phone has closed is opened again, at the address in its Contact. Also whether a trusted
    /// proxy without a connection is connected to at its Record-Route, over TCP or TLS.
    "dispatcher.reconnects": Switch, default("true");
    /// The DNS servers for `upstream`, such as "192.0.2.53:53" [default: those of the system].
    "dispatcher.dns": List(&Text), default("[]"), read_by(Reader::DISPATCHER_AND_MANAGER);
    /// Addresses and networks whose P-Asserted-Identity (RFC 3325) counts as authentication, such as an SBC that has authenticated its
    /// users. The header is removed from all other requests. UDP sources can be forged: list only networks that no other host can
    /// send from.
    "dispatcher.trusted_peers": List(&Text), default("[]"), reloadable();
    /// The web origins that may open a WebSocket, as in the Origin header: "https://phone.example.net". Without any, all may. Programs that
    /// are no browsers can send any Origin or none; they are accepted.
    "dispatcher.origins": List(&Text), default("[]");
    /// The interval of inactivity after which a phone on UDP that is registered or subscribes gets an empty datagram (CRLF), so that NATs and
    /// firewalls keep its flow open. A connection that a phone or a proxy has opened gets a ping, so that load balancers keep it open: a
    /// double CRLF over TCP and TLS, a ping frame over a WebSocket. 0 turns it off.
    "dispatcher.keepalive_seconds": Time(TimeUnit::Seconds), default("25");
    /// Whether a load balancer spreads phones on UDP over dispatchers that advertise its address, as a Kubernetes Service does. A dispatcher
    /// then sends NOTIFYs only to phones that have sent to it, because other datagrams would leave from another address. When a dispatcher
    /// stops, the lamps of its phones follow their next keep-alives. Has no effect if `keepalive_seconds` is 0.
    "dispatcher.behind_balancer": Switch, default("false");
    /// Load balancers, as addresses or networks, that begin each connection (TCP, TLS, WebSocket) with a PROXY protocol header, version 2.
    /// Limits, Via and logs then use the phone's address. Connections from these sources without the header are refused, and so are
    /// connections from other sources with it.
    "dispatcher.proxy_protocol": List(&Text), default("[]"), reloadable();
    /// How long the dispatcher continues to serve after SIGTERM. /readyz fails at once, so that load balancers use other dispatchers, and
    /// the phones' connections are closed one after the other. Default: 10 s, or 0 if all addresses for phones belong to this machine,
    /// because no other dispatcher can take over there. A second signal, or Ctrl-C, ends the process at once. An orchestrator must allow a
    /// longer time before it kills the process (on Kubernetes terminationGracePeriodSeconds).
    /// With ip_nonlocal_bind the default is always 0, so set it there behind a load balancer.
    "dispatcher.drain_seconds": Time(TimeUnit::Seconds), example("10");
    /// A collector such as Homer that gets a copy of the SIP messages of phones, upstreams, PBXs and peers, as HEP 3 over UDP. The copies have
    /// digests and presence documents, but never the body of a MESSAGE. Copies beyond queue_bytes are dropped, so no message waits.
    "dispatcher.hep": Table(HEP),
        example(r#"{ collector = "homer.example.com:9060", id = 1, password = "", queue_bytes = "8MiB" }"#);
    /// gRPC addresses of managers. Each of them knows all managers, so one reachable address is enough.
    "dispatcher.directory": List(&Text), needed(r#"["127.0.0.1:7201", "127.0.0.1:7202", "127.0.0.1:7203"]"#);
};

const LISTENER: &[Setting] = rows! {
    "transport": Word(&["udp+tcp", "tls", "ws", "wss"]);
    "bind": Text;
    "advertise": Text;
};

const UPSTREAM: &[Setting] = rows! {
    "domains": List(&Text);
    "uri": Url;
    "ca": Path;
};

const HEP: &[Setting] = rows! {
    "collector": Text;
    "id": Count;
    "password": Text, secret();
    "queue_bytes": Bytes, default(r#""8MiB""#), floor(4 << 10);
};
