//! The settings of a connector. Serialized, they have no secrets.
//!
//! ```toml
//! name = "helpdesk"
//! domains = ["acme.example"]
//! kind = "webhook"
//! url = "https://helpdesk.example/presence"
//! secret = "whsec_..."                       # echo whsec_$(openssl rand -base64 32)
//! ```
//!
//! ```toml
//! name = "teams"
//! kind = "graph"
//! tenant = "acme.example"
//! client_id = "22553876-f5ab-4529-bffb-cfe50aa89f87"
//! secret = "..."
//! user = "{user}@acme.example"               # the user principal name
//! ```
//!
//! ```toml
//! name = "doors"
//! kind = "http"
//! method = "PUT"
//! url = "https://doors.example/people/{user}"
//! headers = { Authorization = "Bearer ..." }
//! json = { state = "{status}", text = "{note}" }
//! statuses = { available = "in", away = "out" }
//! ```

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::guard::{Forbidden, Origin};
use crate::secret::ConnectorSecret;
use crate::template::UnknownPlaceholder;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConnectorSettings {
    /// Identifies the connector in logs and metrics. States whose origin has this name are not sent back to it.
    pub name: String,
    /// The domains whose presentities are reported; all if empty.
    #[serde(default)]
    pub domains: Vec<String>,
    /// Requests at a time.
    #[serde(default = "connections")]
    pub connections: usize,
    /// Presentities that may wait for a delivery.
    #[serde(default = "presentities")]
    pub presentities: usize,
    #[serde(flatten)]
    pub target: ConnectorTarget,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub enum ConnectorTarget {
    Webhook(WebhookSettings),
    Graph(GraphSettings),
    Http(HttpSettings),
}

impl ConnectorSettings {
    /// Returns whether the connector reads Teams.
    pub fn reads(&self) -> bool {
        matches!(&self.target, ConnectorTarget::Graph(graph) if graph.read)
    }
}

/// CloudEvents with a signature.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WebhookSettings {
    pub url: String,
    /// `whsec_` and 24 to 64 random bytes in base64.
    #[serde(skip_serializing)]
    pub secret: ConnectorSecret,
    /// Also signs, until the receiver has the new secret.
    #[serde(default, skip_serializing)]
    pub previous_secret: Option<ConnectorSecret>,
}

/// Microsoft Graph. The application has the permissions `Presence.ReadWrite.All` and `User.Read.All`, and for `read` also `Presence.Read.All`.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GraphSettings {
    /// A domain or the id of the tenant.
    pub tenant: String,
    /// The id of the application.
    pub client_id: String,
    #[serde(skip_serializing)]
    pub secret: ConnectorSecret,
    /// A template of the user principal name or the object id.
    #[serde(default = "principal_name")]
    pub user: String,
    /// The statuses that Teams shows; if empty, those that it shows truly. Others remove the state of this server.
    #[serde(default)]
    pub statuses: Vec<String>,
    /// The time for which a state remains if this server fails. It is renewed before.
    #[serde(default = "expiration_minutes")]
    pub expiration_minutes: u64,
    /// Whether a call, a meeting or a presentation in Teams becomes a source of the user's status.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read: bool,
    #[serde(default = "graph_url")]
    pub url: String,
    #[serde(default = "login_url")]
    pub login_url: String,
}

/// Any HTTP service. The placeholders are `{presentity}`, `{user}`, `{domain}`, `{status}`, `{basic}`, `{note}`, `{position}`,
/// `{time}`, `{name}`, `{email}` and `{id}`, which is the same for each repeat.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HttpSettings {
    #[serde(default = "post")]
    pub method: String,
    /// A template after the host.
    pub url: String,
    /// Templates. The values in them are percent-encoded.
    #[serde(default)]
    pub headers: BTreeMap<String, ConnectorSecret>,
    /// The body, whose texts are templates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub json: Option<Value>,
    /// The fields of a form, instead of `json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub form: Option<BTreeMap<String, String>>,
    /// The value of `{status}` for each status; its own name by default.
    #[serde(default)]
    pub statuses: BTreeMap<String, String>,
    /// The values that the JSON of a 2xx response has after a success, by field or JSON pointer. Without it only `"ok": false` is a refusal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub success: Option<BTreeMap<String, Value>>,
}

/// Why settings are invalid. Contains no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("connector {name:?}: {flaw}")]
pub struct BadSettings {
    pub name: String,
    pub flaw: Flaw,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    #[error("`name` must have 1 to 64 letters, digits, `-`, `_` or `.`")]
    Name,
    #[error("`{0}` is {1}, but must be between {2} and {3}")]
    Limit(&'static str, usize, usize, usize),
    #[error("`{0}` is empty")]
    Missing(&'static str),
    #[error("`url`: {0}")]
    Url(#[from] Forbidden),
    #[error(
        "`url` has a placeholder before the path, so that users would choose the server; write the host in full"
    )]
    HostChosen,
    #[error(transparent)]
    Placeholder(#[from] UnknownPlaceholder),
    #[error(
        "`secret` must be `whsec_` and 24 to 64 random bytes in base64; create one with `echo whsec_$(openssl rand -base64 32)`"
    )]
    Secret,
    #[error("`statuses`: there is no status {0:?}, but {names}", names = presence::status::Status::names().collect::<Vec<_>>().join(", "))]
    Status(String),
    #[error("`expiration_minutes` is {0}, but Microsoft Graph allows 5 to 240")]
    Expiration(u64),
    #[error(
        "`user` has no placeholder, so all lamps would follow one user of Teams; write `{{user}}@` and your domain, or `{{email}}`"
    )]
    OneUser,
    #[error("`method` is {0:?}, but must be GET, POST, PUT, PATCH or DELETE")]
    Method(String),
    #[error("`headers`: {0:?} is reserved, or it or its value is not valid in HTTP")]
    Header(String),
    #[error("`json` and `form` exclude each other; remove one")]
    TwoBodies,
}

pub(crate) fn connections() -> usize {
    8
}

pub(crate) fn presentities() -> usize {
    100_000
}

fn principal_name() -> String {
    "{user}@{domain}".into()
}

fn expiration_minutes() -> u64 {
    15
}

fn graph_url() -> String {
    "https://graph.microsoft.com/v1.0".into()
}

fn login_url() -> String {
    "https://login.microsoftonline.com".into()
}

fn post() -> String {
    "POST".into()
}

// Paths, queries, headers and bodies may contain a secret.

impl fmt::Debug for WebhookSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Origin(&self.url))
    }
}

impl fmt::Debug for GraphSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} for {}", Origin(&self.url), self.tenant)
    }
}

impl fmt::Debug for HttpSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Origin(&self.url))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_and_missing_settings_are_errors() {
        let error = |text: &str| toml::from_str::<ConnectorSettings>(text).unwrap_err().to_string();
        let start = "name = \"a\"\nkind = \"webhook\"\nurl = \"https://a.test\"\n";

        assert!(toml::from_str::<ConnectorSettings>(&format!("{start}secret = \"s\"")).is_ok());
        assert!(error(start).contains("`secret`"));
        assert!(error(&format!("{start}secret = \"s\"\nurll = 1")).contains("`urll`"));
        assert!(error("name = \"a\"\nkind = \"fax\"").contains("`fax`"));
        assert!(error("name = \"a\"\nurl = \"https://a.test\"").contains("`kind`"));
    }

    #[test]
    fn debug_output_has_no_secret() {
        for text in [
            "kind = \"webhook\"\nurl = \"https://u:hunter2@a.test/hunter2\"\nsecret = \"hunter2\"",
            "kind = \"graph\"\ntenant = \"acme\"\nclient_id = \"id\"\nsecret = \"hunter2\"",
            "kind = \"http\"\nurl = \"https://a.test/?key=hunter2\"\nheaders = { A = \"hunter2\" }\njson = \"hunter2\"",
        ] {
            let settings: ConnectorSettings = toml::from_str(&format!("name = \"a\"\n{text}")).unwrap();

            let debug = format!("{settings:?}");
            assert!(debug.contains("https://") && !debug.contains("hunter2"), "{debug}");
        }
    }
}
