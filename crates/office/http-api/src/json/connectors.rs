//! Connectors, which report presence to other systems.

use std::collections::BTreeMap;

use presence::time::Timestamp;
use proto::v1;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;

use super::DefinedIn;

/// `GET /v1/connectors`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Connectors {
    pub connectors: Vec<Connector>,
}

/// `GET`, `PUT /v1/connectors/{name}`. It can be changed and sent back.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Connector {
    /// As in the settings file, without secrets.
    #[serde(flatten)]
    pub settings: Map<String, Value>,
    pub state: ConnectorState,
}

/// A connector, with the settings of its kind. It can be changed and sent back.
// The description of `Connector`. The managers parse the settings; a test of `ctl` compares the names.
#[derive(ToSchema)]
#[serde(deny_unknown_fields)]
#[expect(dead_code, reason = "only its schema is used")]
struct ConnectorFields {
    /// That of the path. States whose source has this name are not sent back.
    name: Option<String>,
    #[schema(pattern = "webhook|graph|http")]
    kind: String,
    /// The domains whose users are reported. Empty: all, for a tenant those of its token.
    domains: Option<Vec<String>>,
    /// Requests at a time; a tenant has at most 8.
    #[schema(default = 8)]
    connections: Option<u32>,
    /// Users whose state may wait; a tenant has at most 100,000.
    #[schema(default = 100_000)]
    presentities: Option<u32>,
    /// For `http` with placeholders after the host.
    url: Option<String>,
    /// Of `webhook` and `graph`.
    #[schema(write_only)]
    secret: Option<String>,
    /// Of `webhook`: signs too. An empty text removes it.
    #[schema(write_only)]
    previous_secret: Option<String>,
    /// Of `graph`: a domain or the id of the tenant.
    tenant: Option<String>,
    /// Of `graph`: the id of the application.
    client_id: Option<String>,
    /// Of `graph`: the user principal name.
    #[schema(default = "{user}@{domain}")]
    user: Option<String>,
    /// Of `graph`.
    #[schema(default = 15)]
    expiration_minutes: Option<u32>,
    /// Of `graph`: calls, meetings and presentations in Teams light the lamps.
    #[schema(default = false)]
    read: Option<bool>,
    /// Of `graph`.
    login_url: Option<String>,
    /// Of `http`.
    #[schema(default = "POST")]
    method: Option<String>,
    /// Of `http`: an object of texts. Answers have null for each value.
    headers: Option<BTreeMap<String, Value>>,
    /// Of `http`: the body, whose texts are templates.
    json: Option<Value>,
    /// Of `http`, instead of `json`.
    form: Option<BTreeMap<String, String>>,
    /// Of `graph`: an array of the statuses that Teams shows. Of `http`: an object with other names for statuses.
    statuses: Option<Value>,
    /// Of `http`: the values that the JSON of a successful answer has, by field or JSON pointer. Without it only `"ok": false` is a refusal.
    success: Option<BTreeMap<String, Value>>,
    #[schema(nullable = false)]
    state: Option<ConnectorState>,
}

/// The deliveries of a connector; ignored in a request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ConnectorState {
    /// The settings file of the managers, or this API.
    pub defined_in: DefinedIn,
    /// Why it does not run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// States that are not delivered.
    pub waiting: u64,
    /// The time of the last delivery by one of the present leaders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    pub last_delivery: Option<String>,
    /// Why the last delivery failed. Removed by the next success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    #[serde(default)]
    pub health: super::Health,
}

described_by!(Connector, ConnectorFields);

impl Connector {
    pub fn name(&self) -> &str {
        self.settings.get("name").and_then(Value::as_str).unwrap_or_default()
    }
}

impl From<v1::Connector> for Connector {
    fn from(known: v1::Connector) -> Connector {
        let v1::Connector {
            settings, is_in_file, problem, waiting, last_delivery, last_error, health, ..
        } = known;
        let some = |text: String| (!text.is_empty()).then_some(text);
        let state = ConnectorState {
            defined_in: if is_in_file { DefinedIn::File } else { DefinedIn::Api },
            problem: some(problem),
            waiting,
            last_delivery: (last_delivery > 0).then(|| Timestamp(last_delivery).date().to_string()),
            last_error: some(last_error),
            health: health.unwrap_or_default().into(),
        };
        Connector { settings: serde_json::from_slice(&settings).unwrap_or_default(), state }
    }
}
