//! Connectors, which report presence to other systems.

use presence::time::Timestamp;
use proto::v1;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// `GET /v1/connectors`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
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

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ConnectorState {
    /// `file` or `api`.
    pub defined_in: String,
    /// Why it does not run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// States that are not delivered.
    pub waiting: u64,
    /// The time of the last delivery by one of the present leaders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_delivery: Option<String>,
    /// Why the last delivery failed. Removed by the next success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
}

impl Connector {
    pub fn name(&self) -> &str {
        self.settings.get("name").and_then(Value::as_str).unwrap_or_default()
    }
}

impl From<v1::Connector> for Connector {
    fn from(known: v1::Connector) -> Connector {
        let v1::Connector { settings, is_in_file, problem, waiting, last_delivery, last_error, .. } = known;
        let some = |text: String| (!text.is_empty()).then_some(text);
        let state = ConnectorState {
            defined_in: if is_in_file { "file" } else { "api" }.to_owned(),
            problem: some(problem),
            waiting,
            last_delivery: (last_delivery > 0).then(|| Timestamp(last_delivery).date().to_string()),
            last_error: some(last_error),
        };
        Connector { settings: serde_json::from_slice(&settings).unwrap_or_default(), state }
    }
}
