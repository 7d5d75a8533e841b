//! The rows of `[manager]`.

use notation::TimeUnit;

use super::setting::SettingKind::*;
use super::setting::{Reader, Setting, rows};

pub const SETTINGS: &[Setting] = rows! {
    /// Its name in the cluster. The data folder belongs to this name; with an empty folder the manager joins as a new member.
    "manager.name": Text, needed(r#""manager-1""#);
    /// The address for dispatchers: on loopback, in a closed network, or with [tls].
    "manager.sip": Text, needed(r#""127.0.0.1:7101""#);
    /// The address for managers and the HTTP role: on loopback, in a closed network, or with [tls].
    "manager.grpc": Text, needed(r#""127.0.0.1:7201""#);
    /// The address for dispatchers, if it differs from `sip` and `advertise`. A host name is resolved again when the manager is not found
    /// at its address.
    "manager.advertise_sip": Text, example(r#""manager-1.example.net:7101""#);
    /// The folder of the log, the snapshots and the node's identity.
    "manager.data": Path, needed(r#""/var/lib/vedette""#);
    /// The initial managers and their gRPC addresses, the same list at each of them. The cluster is created when all of them run; one
    /// manager alone is a cluster too. Later a manager uses the list to find the cluster. A manager that is not in the list joins
    /// automatically; `vedette ctl member remove NAME` removes one.
    "manager.members": List(&Table(MEMBER)), needed(r#"[
  { name = "manager-1", grpc = "127.0.0.1:7201" },
  { name = "manager-2", grpc = "127.0.0.1:7202" },
  { name = "manager-3", grpc = "127.0.0.1:7203" },
]"#);
    /// The site of a manager that is not in `members`. With a second site each entry there has a `site`. The site of the first entry
    /// creates the cluster; the managers of the other site are standbys. See docs/sites.md.
    "manager.site": Text, example(r#""berlin""#);
    /// The number of Raft groups with which the cluster is created; `vedette ctl group split` adds more. More than one is useful on larger
    /// machines only.
    "manager.groups": Count, default("1");
    /// The number of managers that hold each group: 3, or 5 to survive the loss of two. With more managers than that, groups split and move by
    /// themselves, and each manager carries a part. Without it every manager holds everything. The cluster keeps the last value.
    "manager.copies": Count, example("3"), alike();
    /// As `copies`, but only for a cluster that is created or restored with this setting.
    "manager.initial_copies": Count, example("3");
    /// The copies of a group are spread over the zones, such as racks or the zones of a cloud.
    "manager.zone": Text, example(r#""eu-central-1a""#);
    /// With `copies`: the time after which the copies of a silent manager are rebuilt at the others; 0: never.
    "manager.rebuild_after_seconds": Time(TimeUnit::Seconds), default("600"), alike();
    /// "directory" (the directory of people has the accounts), "open" (no digest, everything allowed) or the URL of an auth-adapter; https://
    /// with [tls]. For several adapters a list, or a name that resolves to all of them, such as that of a headless Service. They are used in
    /// turn, and no request fails because one is missing.
    "manager.auth": List(&Url), needed(r#""http://127.0.0.1:7300""#);
    /// The algorithms of challenges, in this order. RFC 8760 requires the strongest first; some clients read only the first.
    /// "SHA-512-256" is also supported if billing returns that HA1 or checks such digests itself; accounts with a password have all three.
    "manager.algorithms": List(&Text), default(r#"["MD5", "SHA-256"]"#), alike();
    /// User-Agents, by their first characters, that get a challenge with MD5 only, because they fail if any challenge has another algorithm.
    "manager.md5_only": List(&Text), default(r#"["baresip v0.", "baresip v1."]"#), alike();
    /// The prefix of a code that sets a status by a call (INVITE), a MESSAGE or a voice menu (HTTP). The digit after it selects the status:
    /// 1 unavailable, 2 available, 3 away, 4 chat, 5 do not disturb, 6 custom. A MESSAGE is sent to the code (*485), or to the sender's own
    /// address with the code as its text. Empty turns it off.
    "manager.feature_code": Text, default(r#""*48""#), read_by(Reader::DISPATCHER_AND_MANAGER), alike();
    /// Whether a P-Asserted-Identity (RFC 3325) replaces the digest. Dispatchers remove the header from all requests except those of
    /// their trusted_peers. Set it to false if another proxy that does not do this connects to the managers.
    "manager.trust_asserted_identity": Switch, default("true"), alike();
    /// Whether the auth-adapters of `auth` serve the demo accounts, which then stop working when the cluster has a PBX. `vedette up` and
    /// the Helm chart set it.
    "manager.demo_accounts": Switch, default("false");
    /// Whether credentials with a nonce count (nc) that another request has used are challenged again. Each manager only knows the requests
    /// that it has received. Phones that repeat the count under one nonce and cnonce, or send none (no qop), are then challenged repeatedly
    /// or refused.
    "manager.check_nc": Switch, default("false"), alike();
    /// Whether a subscription ends when its watcher does not answer a NOTIFY within 32 s or is reported as unavailable (408, 480), as
    /// RFC 6665 requires. Otherwise it stays until it expires, and the NOTIFY is retried at growing intervals, so that one lost datagram or
    /// a restarting dispatcher ends no subscription.
    "manager.end_on_timeout": Switch, default("false"), alike();
    /// Whether lamps (Event: dialog) tell the users of the same domain who the other party of a call is. Users see it of their own calls.
    "manager.expose_remote": Switch, default("false"), alike();
    /// Whether a watcher waits for approval if a client has stored the presentity's rules (XCAP) and no rule matches the watcher.
    "manager.confirm_unlisted_watchers": Switch, example("true"), alike();
    /// Whether accounts to which billing gives different tenants are refused each other's presence.
    "manager.separate_tenants": Switch, example("true"), alike();
    /// Whether the audit log has the changes of rules, forwards and statuses, and the log-ins, besides the changes of the directory.
    "manager.audit": Switch, example("true"), alike();
    /// Whether the audit log has the calls and pickups that the API and the pages start, with their numbers. If it is not set,
    /// `manager.audit = false` turns it off too.
    "manager.audit_calls": Switch, example("true"), alike();
    /// Whether a screen gets the notes of people only if its token says so.
    "manager.hide_notes_on_screens": Switch, example("true"), alike();
    /// Whether the tiles of the pages show until when a status lasts, and that calls are forwarded.
    "manager.show_ends_and_forwards": Switch, example("true"), alike();
    /// Whether the directory gets its people from the accounts file or billing.
    "manager.people_from_accounts": Switch, example("true"), alike();
    /// Whether the list of those accounts adds customers: a domain that is not served goes to the one tenant that all its accounts name
    /// (docs/customers.md). It turns `manager.people_from_accounts` on.
    "manager.customers_from_accounts": Switch, default("false"), alike();
    /// Whether the limit of an account's subscriptions counts across the groups of `groups`. The parts of a split group always share the limit.
    "manager.quotas_across_groups": Switch, example("true"), alike();
    /// Whether a phone without push counts as offline 32 s after its connection closed, or after it stopped answering the PBX's OPTIONS.
    "manager.end_dead_flows": Switch, example("true"), alike();
    /// Whether only the operator changes the forbidden targets, tokens, connectors and PBXs that the operator has set for a tenant.
    "manager.lock_operator_entries": Switch, example("true"), alike();
    /// Whether a user without a phone shows as reachable if a forward without hours takes all calls then.
    "manager.reachable_by_forward": Switch, default("false"), alike();
    /// A SUBSCRIBE to the mailbox with this name means the subscriber's own mailbox.
    "manager.voicemail_code": Text, default(r#""*97""#), alike();
    /// Whether registered phones get the state of their mailbox without a SUBSCRIBE.
    "manager.voicemail_without_subscribe": Switch, default("false"), alike();
    /// What lights lamps besides calls: "do-not-disturb", "forward", "offline", "queue-pause". An entry without `domains` is for all other
    /// domains.
    "manager.lamps": List(&Table(LAMPS)), alike(), example(r#"[{ domains = ["acme.test"], show = ["do-not-disturb", "forward"] }]"#);
    /// Mailboxes that these users may watch besides the owner. `address` is a main address, or a name that is no account.
    "manager.mailboxes": List(&Table(MAILBOX)), personal(), alike(), example(r#"[{ address = "600@acme.test", users = ["101", "102"] }]"#);
    /// Addresses and networks besides public ones to which connectors may connect.
    "manager.connector_networks": List(&Text), default("[]"), alike();
    /// Addresses and networks besides public ones from which the calendars of users may be read.
    "manager.calendar_networks": List(&Text), default("[]"), alike();
    /// Addresses and networks besides public ones in which the OpenID providers of tenants may be.
    "manager.issuer_networks": List(&Text), default("[]"), alike();
    /// CAs of connectors, calendars and OpenID providers besides the system's, a PEM file.
    "manager.connector_ca": Path, example(r#""/etc/vedette/connector-ca.crt""#);
    /// A forward proxy for connectors, calendars and OpenID providers; HTTPS_PROXY is not used.
    "manager.connector_proxy": Url, example(r#""http://proxy.example.com:3128""#);
    /// The domains and networks that are reached without `connector_proxy`.
    "manager.connector_no_proxy": List(&Text), example(r#"["corp.example", "10.0.0.0/8"]"#);
    /// The host names that `connector_proxy` gets instead of a checked address.
    "manager.connector_proxy_names": List(&Text), example(r#"["graph.microsoft.com", "login.microsoftonline.com"]"#);
    /// The CA of the certificates of PBXs whose AMI is reached over TLS [default: the system's CAs].
    "manager.ami_ca": Path, example(r#""/etc/vedette/pbx-ca.crt""#);
    /// On Kubernetes, the StatefulSet of this manager's pod; `name` must be the name of the pod. When the manager is stopped, it reads
    /// spec.replicas. If its pod is no longer needed, it leaves the cluster and empties its data folder; the leader removes those that
    /// could not. The pod's service account needs the verb `get` on this StatefulSet.
    "manager.kubernetes": Text, example(r#""vedette-manager""#);
    /// After an upgrade the cluster keeps the behaviour of the older release until every manager has run the newer one for this time. Until
    /// then each manager can be downgraded. `vedette ctl upgrade finish` ends the period at once. 0: only that command ends it.
    "manager.finish_upgrade_seconds": Time(TimeUnit::Seconds), default("3600"), alike();
    /// The PBX of a domain. It wins over one from the API. Names are looked up at dispatcher.dns, and SIP over TLS trusts
    /// dispatcher.upstream_ca. docs/pbx-reference.md has all settings.
    "manager.pbxs": List(&Table(PBX)), reloadable(), alike(), block(r#"
[[manager.pbxs]]
domain = "vedette.test"
server = "pbx.example.com"    # or host:port, or a URI such as "sip:pbx.example.com;transport=tcp"
upstream = true               # phones register and call there through the dispatchers
vouches = true                # such phones need no password at Vedette
kind = "asterisk"             # or freeswitch, kamailio, opensips, other [default for an upstream: what it answers as]
user = "199"                  # the account with which Vedette subscribes to the names that are watched
password = "..."              # or password_file
always = ["701", "*280"]      # names that are subscribed to without a watcher
ami = { server = "pbx.example.com:5038", user = "vedette", password = "..." }"#);
    /// Connectors report states to other systems; docs/connectors.md has the settings of each kind.
    "manager.connectors": List(&Table(CONNECTOR)), alike(), block(r#"
[[manager.connectors]]
name = "crm"
kind = "webhook"
url = "https://crm.example.com/presence"
secret = "...""#);
};

const MEMBER: &[Setting] = rows! {
    "name": Text;
    "grpc": Text;
    "site": Text;
};

const LAMPS: &[Setting] = rows! {
    "domains": List(&Text);
    "show": List(&Word(&["do-not-disturb", "forward", "offline", "queue-pause", "dnd", "donotdisturb", "do_not_disturb", "unreachable"]));
};

const MAILBOX: &[Setting] = rows! {
    "address": Text;
    "users": List(&Text);
};

const PBX: &[Setting] = rows! {
    "domain": Text;
    "domains": List(&Text);
    "server": Url;
    "kind": Text;
    "host": Text;
    "upstream": Switch;
    "vouches": Switch;
    "imports_people": Switch;
    "delegated": Switch;
    "proxies": List(&Text);
    "user": Text, personal();
    "auth_user": Text, personal();
    "password": Text, secret();
    "password_file": Path;
    "always": List(&Text), personal();
    "ami": Table(AMI);
    "event_socket": Table(EVENT_SOCKET);
};

const AMI: &[Setting] = rows! {
    "server": Url;
    "user": Text, personal();
    "password": Text, secret();
    "password_file": Path;
    "contexts": List(&Text);
    "mailbox_context": Text;
    "dnd": Text;
    "shares_dnd": Switch;
    "queues": Table(AMI_QUEUES);
    "lamps": Table(AMI_LAMPS);
    "calls": Table(AMI_CALLS);
};

const AMI_QUEUES: &[Setting] = rows! {
    "dnd_pauses": Switch;
};

const AMI_LAMPS: &[Setting] = rows! {
    "device": Text;
    "statuses": List(&Text);
    "presence": Switch;
};

const AMI_CALLS: &[Setting] = rows! {
    "context": Text;
    "allowed": List(&Text), personal();
    "channel": Text;
    "pickup": Text;
    "per_minute": Count;
};

const EVENT_SOCKET: &[Setting] = rows! {
    "server": Url;
    "password": Text, secret();
    "password_file": Path;
    "lamps": Table(EVENT_SOCKET_LAMPS);
    "calls": Table(EVENT_SOCKET_CALLS);
};

const EVENT_SOCKET_LAMPS: &[Setting] = rows! {
    "statuses": List(&Text);
};

const EVENT_SOCKET_CALLS: &[Setting] = rows! {
    "context": Text;
    "allowed": List(&Text), personal();
    "pickup": Text;
    "per_minute": Count;
};

const CONNECTOR: &[Setting] = rows! {
    "name": Text;
    "kind": Word(&["webhook", "graph", "http"]);
    "domains": List(&Text);
    "connections": Count;
    "presentities": Count;
    "url": Url;
    "login_url": Url;
    "secret": Text, secret();
    "previous_secret": Text, secret();
    "tenant": Text;
    "client_id": Text;
    "user": Text, personal();
    "statuses": Any;
    "expiration_minutes": Count;
    "read": Switch;
    "method": Text;
    "headers": Any, secret();
    "json": Any, secret();
    "form": Any, secret();
    "success": Any;
};
