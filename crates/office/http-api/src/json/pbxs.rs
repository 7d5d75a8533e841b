//! The PBXs of domains, and the calls that users start there.

use proto::v1;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;

use super::DefinedIn;
use super::{Object, typed};

/// `GET /v1/pbxs`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Pbxs {
    pub pbxs: Vec<Pbx>,
}

/// `GET`, `PUT /v1/pbxs/{domain}`. It can be changed and sent back.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Pbx {
    /// As in the settings file, without passwords.
    #[serde(flatten)]
    pub settings: Map<String, Value>,
    pub state: PbxState,
}

/// The PBX of a domain. It can be changed and sent back.
// The description of `Pbx`. The managers parse the settings.
#[derive(ToSchema)]
#[serde(deny_unknown_fields)]
#[expect(dead_code, reason = "only its schema is used")]
struct PbxFields {
    /// That of the path.
    domain: Option<String>,
    /// A host, `host:port`, or a SIP URI with a transport. Without it all states come from `ami` or `event_socket`.
    server: Option<String>,
    /// The account at the PBX.
    user: Option<String>,
    /// The name in the digest, if it is not `user`.
    auth_user: Option<String>,
    #[schema(write_only)]
    password: Option<String>,
    /// The host in the URIs at the PBX, if it is not that of `server`.
    host: Option<String>,
    /// Names that are subscribed to without a watcher.
    always: Option<Vec<String>>,
    /// Asterisk's AMI: `server`, `user` and `password`; `lamps` and `calls` write to the PBX. docs/pbx-reference.md has all fields.
    #[schema(nullable = false)]
    ami: Option<Object>,
    /// `asterisk`, `freeswitch`, `kamailio`, `opensips` or `other`. It is proposed for an upstream that has none.
    kind: Option<String>,
    /// For operators: the other domains of a switch; `*` is every served domain without another PBX.
    domains: Option<Vec<String>>,
    /// For operators: dispatchers relay registrations and calls to `server`.
    upstream: Option<bool>,
    /// For operators: a registration at the PBX authenticates the phone.
    vouches: Option<bool>,
    /// For operators: the addresses and networks from which no REGISTER vouches.
    proxies: Option<Vec<String>>,
    /// For operators: FreeSWITCH's event socket, with `server` and `password`; `lamps` and `calls` write to the PBX.
    #[schema(nullable = false)]
    event_socket: Option<Object>,
    /// The people are imported from the control link every five minutes.
    imports_people: Option<bool>,
    /// In an operator's entry with one domain: the tenant may check it, and change `calls`, `shares_dnd`, `queues` and `imports_people`.
    delegated: Option<bool>,
    #[schema(nullable = false)]
    state: Option<PbxState>,
}

/// Whether a PBX is reached; ignored in a request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PbxState {
    /// The settings file of the managers, or this API.
    pub defined_in: DefinedIn,
    /// Why it is not used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// Why the dispatchers cannot relay to it. Absent if no dispatcher reports a failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relay_error: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sip: Option<PbxLinkState>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub ami: Option<PbxLinkState>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub event_socket: Option<PbxLinkState>,
    /// The kind of the settings, or else the detected kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
}

/// `POST /v1/pbxs/{domain}/check`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PbxCheck {
    /// That of the entry.
    pub domain: String,
    /// The kind of the settings, or else the proposed kind. Absent if the PBX did not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    pub findings: Vec<PbxFinding>,
    pub lines: Vec<PbxLines>,
    /// The numbers of Asterisk's parking slots.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parking_slots: Vec<String>,
}

/// What a check has found about one part of a PBX.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PbxFinding {
    /// The setting, such as `server`.
    pub part: String,
    pub verdict: PbxVerdict,
    pub text: String,
}

/// Lines to paste into the configuration of the PBX. They have no password.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PbxLines {
    /// The purpose and the file.
    pub place: String,
    pub text: String,
}

/// The subscriptions at a PBX, or its control link.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PbxLinkState {
    /// `up` if the leaders of all groups reach the PBX, `down` if one does not.
    pub status: PbxLinkStatus,
    /// Why it is down, or else what the PBX has refused last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Of `sip`: the subscriptions that are needed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wanted: Option<u64>,
    /// Of `sip`: those for which the PBX has sent a state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub active: Option<u64>,
    /// Of a control link: the extensions at the last list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extensions: Option<u64>,
    #[serde(default)]
    pub health: super::Health,
}

/// The body of `POST /v1/calls/{uri}`.
#[derive(Clone, Debug, PartialEq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StartCall {
    /// The number, as the user's phone would dial it.
    #[serde(deserialize_with = "typed::digits")]
    pub to: String,
}

/// The body of `POST /v1/calls/{uri}/pickup`.
#[derive(Clone, Debug, PartialEq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PickUp {
    /// The extension that rings.
    #[serde(deserialize_with = "typed::digits")]
    pub of: String,
}

text_enum! {
    /// Whether a PBX is reached.
    PbxLinkStatus {
        Up = "up",
        Down = "down",
        Unknown = "unknown",
    }
}

text_enum! {
    /// Whether a part of a PBX works; `missing` is an optional part that is not set.
    PbxVerdict {
        Works = "works",
        Fails = "fails",
        Warning = "warning",
        Missing = "missing",
    }
}

described_by!(Pbx, PbxFields);

impl Pbx {
    /// `groups`: the number of groups in the cluster.
    pub fn new(v1::Pbx { settings, is_in_file, problem, sip, ami, kind, .. }: v1::Pbx, groups: u32) -> Pbx {
        let some = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let common = |link: &v1::PbxLink| {
            let status = match link {
                v1::PbxLink { down: 1.., .. } => PbxLinkStatus::Down,
                v1::PbxLink { up, .. } if *up >= groups => PbxLinkStatus::Up,
                _ => PbxLinkStatus::Unknown,
            };
            let health = link.health.clone().unwrap_or_default().into();
            PbxLinkState { status, error: some(&link.error), health, ..PbxLinkState::default() }
        };
        let settings: Map<String, Value> = serde_json::from_slice(&settings).unwrap_or_default();
        let mut control = ami.map(|link| PbxLinkState { extensions: Some(link.extensions), ..common(&link) });
        let state = PbxState {
            kind: some(&kind),
            defined_in: if is_in_file { DefinedIn::File } else { DefinedIn::Api },
            problem: some(&problem),
            relay_error: None,
            sip: sip.map(|link| PbxLinkState {
                wanted: Some(link.wanted),
                active: Some(link.active),
                ..common(&link)
            }),
            event_socket: control.take_if(|_| settings.contains_key("event_socket")),
            ami: control,
        };
        Pbx { settings, state }
    }

    pub fn is_upstream(&self) -> bool {
        self.settings.get("upstream") == Some(&Value::Bool(true))
    }

    pub fn domain(&self) -> &str {
        self.settings.get("domain").and_then(Value::as_str).unwrap_or_default()
    }
}

impl From<v1::PbxList> for Pbxs {
    fn from(v1::PbxList { pbxs, groups, .. }: v1::PbxList) -> Pbxs {
        Pbxs { pbxs: pbxs.into_iter().map(|pbx| Pbx::new(pbx, groups)).collect() }
    }
}

impl From<v1::PbxCheck> for PbxCheck {
    fn from(v1::PbxCheck { domain, kind, findings, lines, parking_slots }: v1::PbxCheck) -> PbxCheck {
        let finding =
            |v1::PbxFinding { part, verdict, text, .. }| PbxFinding { part, verdict: verdict.into(), text };
        PbxCheck {
            domain,
            kind: Some(kind).filter(|kind| !kind.is_empty()),
            findings: findings.into_iter().map(finding).collect(),
            lines: lines.into_iter().map(|v1::PbxLines { place, text }| PbxLines { place, text }).collect(),
            parking_slots,
        }
    }
}
