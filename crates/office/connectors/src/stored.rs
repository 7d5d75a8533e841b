//! A connector that came through the API, as the managers store it: its settings with the secrets, and who may change it.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use settings::Problem;

use crate::guard::{Origin, normalized};
use crate::settings::{
    ConnectorSettings, ConnectorTarget, Flaw, GraphSettings, HttpSettings, WebhookSettings, connections,
    presentities,
};

/// No `Debug`, because it contains secrets.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct StoredConnector {
    /// As in the settings file.
    settings: Map<String, Value>,
    /// No tenant has changed it. Only such connectors may use `manager.connector_networks`.
    by_operator: bool,
}

/// Whose token the API got.
#[derive(Clone, Copy, Debug)]
pub enum Author<'a> {
    Operator,
    /// In lower case.
    Tenant(&'a [String]),
}

/// Why sent settings are refused: the field, the reason and the remedy. Contains no secret.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum BadRequest {
    #[error("the body is no JSON object: {0}")]
    Json(String),
    #[error("{0}")]
    Unknown(Problem),
    #[error("`{0}`: {1}")]
    Field(String, Box<Problem>),
    #[error("`name` is {sent:?}, but the path has {name:?}; leave it out")]
    Name { sent: String, name: String },
    #[error("`domains`: {0:?} is no domain of this token; use {own}", own = .1.join(", "))]
    Domain(String, Vec<String>),
    #[error(transparent)]
    Limit(Flaw),
    #[error("`url` leads to another server, which would get the stored secrets; send `{0}` again")]
    OtherServer(&'static str),
}

/// What the API adds to its answers, so that these can be changed and sent back.
const ADDED: &str = "state";
const KINDS: [(&str, &[&str]); 3] = [
    (
        "webhook",
        &["name", "kind", "domains", "connections", "presentities", "url", "secret", "previous_secret"],
    ),
    (
        "graph",
        &[
            "name",
            "kind",
            "domains",
            "connections",
            "presentities",
            "tenant",
            "client_id",
            "secret",
            "user",
            "statuses",
            "expiration_minutes",
            "read",
            "url",
            "login_url",
        ],
    ),
    (
        "http",
        &[
            "name",
            "kind",
            "domains",
            "connections",
            "presentities",
            "method",
            "url",
            "headers",
            "json",
            "form",
            "statuses",
            "success",
        ],
    ),
];

/// Returns the name under which the connector of a tenant is stored if another tenant or the operator uses its name.
pub fn qualified_name(name: &str, domain: &str) -> String {
    format!("{name}~{domain}")
}

/// Returns a name without the domain that [`qualified_name`] has added.
pub fn short_name(name: &str) -> &str {
    name.split_once('~').map_or(name, |(short, _)| short)
}

impl StoredConnector {
    /// Completes settings that were sent as JSON. Secrets that they leave out are those of `before`.
    pub fn new(
        name: &str,
        sent: &[u8],
        before: Option<&StoredConnector>,
        author: Author<'_>,
    ) -> Result<StoredConnector, BadRequest> {
        let sent = serde_json::from_slice(sent).map_err(|error| BadRequest::Json(error.to_string()))?;
        let Value::Object(mut settings) = sent else {
            return Err(BadRequest::Json("write {\"kind\": \"webhook\", ...}".into()));
        };
        settings.remove(ADDED);
        let short = short_name(name);
        let sent_name = settings.insert("name".into(), short.into());
        if let Some(other) = sent_name.filter(|sent| *sent != name && *sent != short) {
            let sent = other.as_str().map_or_else(|| other.to_string(), str::to_owned);
            return Err(BadRequest::Name { sent, name: name.into() });
        }
        let kept = before.and_then(|before| keep_secrets(&mut settings, &before.settings));
        // A tenant decides by DNS where its URL leads, also after an operator has changed another setting.
        let by_operator =
            matches!(author, Author::Operator) && before.is_none_or(|before| before.by_operator);
        let mut stored = StoredConnector { settings, by_operator };
        let typed = stored.settings()?;
        // The API shows the stored settings, and its clients get this field only if it is true.
        if !typed.reads() {
            stored.settings.remove("read");
        }
        if let (Some(kept), Some(before)) = (kept, before)
            && before.settings().is_ok_and(|before| !sends_secrets_to_the_same(&before, &typed))
        {
            return Err(BadRequest::OtherServer(kept));
        }
        if let Author::Tenant(own) = author {
            stored.restrict(&typed, own)?;
        }
        Ok(stored)
    }

    /// Returns the names of all settings, some of them more than once.
    pub fn fields() -> impl Iterator<Item = &'static str> {
        KINDS.into_iter().flat_map(|(_, known)| known).copied()
    }

    /// Returns `None` if a newer release wrote the document.
    pub fn read(document: &[u8]) -> Option<StoredConnector> {
        serde_json::from_slice(document).ok()
    }

    pub fn document(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    pub fn by_operator(&self) -> bool {
        self.by_operator
    }

    pub fn settings(&self) -> Result<ConnectorSettings, BadRequest> {
        let kind = self.settings.get("kind").and_then(Value::as_str);
        if let Some((_, known)) = KINDS.iter().find(|(name, _)| Some(*name) == kind)
            && let Some(unknown) = self.settings.keys().find(|key| !known.contains(&key.as_str()))
        {
            return Err(BadRequest::Unknown(serde::de::Error::unknown_field(unknown, known)));
        }
        let text = Value::Object(self.settings.clone()).to_string();
        let all = settings::parse("connector.json", &text).map_err(BadRequest::Unknown)?;
        let typed = ConnectorSettings::deserialize(all).map(|mut settings| {
            // In a settings file an empty value means the default, but in a template it is one.
            if let ConnectorTarget::Http(http) = &mut settings.target {
                http.json = self.settings.get("json").filter(|json| !json.is_null()).cloned();
                let success = self.settings.get("success").and_then(Value::as_object);
                http.success = success.map(|values| values.clone().into_iter().collect());
            }
            settings
        });
        typed.map_err(|vague| {
            // A type with `flatten` does not know which field is wrong.
            let precise = match kind {
                Some("webhook") => WebhookSettings::deserialize(self.target(&text)).err(),
                Some("graph") => GraphSettings::deserialize(self.target(&text)).err(),
                Some("http") => HttpSettings::deserialize(self.target(&text)).err(),
                _ => None,
            };
            let problem = precise.unwrap_or(vague);
            match problem.key() {
                key if key.is_empty() => BadRequest::Unknown(problem),
                key => BadRequest::Field(key, Box::new(problem)),
            }
        })
    }

    /// Returns the settings of the kind alone.
    fn target(&self, text: &str) -> settings::Value {
        let mut own = settings::parse("connector.json", text).unwrap_or_default();
        if let settings::ValueSyntax::Table(fields) = &mut own.kind {
            for common in ["name", "kind", "domains", "connections", "presentities"] {
                fields.remove(common);
            }
        }
        own
    }

    /// Limits a tenant's connector to the domains of the token, and to the resources that every connector has.
    fn restrict(&mut self, typed: &ConnectorSettings, own: &[String]) -> Result<(), BadRequest> {
        if let Some(foreign) = typed.domains.iter().find(|domain| !own.contains(&normalized(domain))) {
            return Err(BadRequest::Domain(foreign.clone(), own.to_vec()));
        }
        for (name, value, max) in [
            ("connections", typed.connections, connections()),
            ("presentities", typed.presentities, presentities()),
        ] {
            if value > max {
                return Err(BadRequest::Limit(Flaw::Limit(name, value, 1, max)));
            }
        }
        if typed.domains.is_empty() {
            self.settings.insert("domains".into(), own.into());
        }
        Ok(())
    }
}

/// Adds the secrets that `settings` leaves out or has as `null`. Returns the field that a server gets with the requests.
fn keep_secrets(settings: &mut Map<String, Value>, before: &Map<String, Value>) -> Option<&'static str> {
    let kind = before.get("kind")?;
    if settings.get("kind") != Some(kind) {
        return None;
    }
    let is_missing = |settings: &Map<String, Value>, field| settings.get(field).is_none_or(Value::is_null);
    let mut kept = None;
    if is_missing(settings, "secret")
        && let Some(secret) = before.get("secret")
    {
        settings.insert("secret".into(), secret.clone());
        if is_missing(settings, "previous_secret")
            && let Some(previous) = before.get("previous_secret")
        {
            settings.insert("previous_secret".into(), previous.clone());
        }
        // A webhook has a signature, not the secret.
        kept = (kind == "graph").then_some("secret");
    }
    if settings.get("previous_secret").is_some_and(|previous| previous == "") {
        settings.remove("previous_secret");
    }
    if let Some(Value::Object(known)) = before.get("headers") {
        let sent = settings
            .entry("headers")
            .or_insert_with(|| known.keys().cloned().map(|name| (name, Value::Null)).collect());
        for (name, value) in sent.as_object_mut().into_iter().flatten().filter(|(_, value)| value.is_null()) {
            if let Some(known) = known.get(name) {
                value.clone_from(known);
                kept = Some("headers");
            }
        }
    }
    kept
}

/// Returns whether the servers that get secrets are the same.
fn sends_secrets_to_the_same(before: &ConnectorSettings, after: &ConnectorSettings) -> bool {
    let servers = |settings: &ConnectorSettings| match &settings.target {
        ConnectorTarget::Webhook(_) => Vec::new(),
        ConnectorTarget::Graph(graph) => vec![server(&graph.url), server(&graph.login_url)],
        ConnectorTarget::Http(http) => vec![server(&http.url)],
    };
    servers(before) == servers(after)
}

fn server(url: &str) -> String {
    Origin(url).to_string().to_lowercase()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const SECRET: &str = "whsec_aHVudGVyMmh1bnRlcjJodW50ZXIyaHVudGVy";

    fn set(sent: &Value, before: Option<&StoredConnector>) -> Result<StoredConnector, BadRequest> {
        StoredConnector::new("helpdesk", sent.to_string().as_bytes(), before, Author::Operator)
    }

    fn refusal(sent: &Value, before: Option<&StoredConnector>) -> String {
        set(sent, before).err().expect("it is refused").to_string()
    }

    fn webhook() -> Value {
        json!({ "kind": "webhook", "url": "https://a.test/hook", "secret": SECRET })
    }

    #[test]
    fn an_error_names_the_field_and_the_remedy() {
        let with = |field: &str, value: Value| {
            let mut sent = webhook();
            sent[field] = value;
            refusal(&sent, None)
        };
        for (refusal, expected) in [
            (with("urll", json!("x")), "unknown field `urll`: did you mean `url`?"),
            (with("domain", json!("x")), "unknown field `domain`: did you mean `domains`?"),
            (with("secret", json!(null)), "missing field `secret`: add it"),
            (with("url", json!([1])), "`url`: a list stands where text is needed"),
            (with("connections", json!("many")), "`connections`: "),
            (with("kind", json!("fax")), "unknown variant `fax`: write `webhook`, `graph` or `http`"),
            (
                with("name", json!("other")),
                "`name` is \"other\", but the path has \"helpdesk\"; leave it out",
            ),
            (refusal(&json!([1]), None), "the body is no JSON object: write {\"kind\": \"webhook\", ...}"),
        ] {
            assert!(refusal.starts_with(expected), "{refusal}");
        }
    }

    #[test]
    fn every_known_field_exists() {
        for (kind, known) in KINDS {
            for field in known {
                // Settings with a field of this name alone are wrong in another way.
                let refused = refusal(&json!({ "kind": kind, *field: {} }), None);
                assert!(!refused.contains("unknown field"), "{kind}: {refused}");
            }
        }
    }

    #[test]
    fn an_answer_has_no_secret_and_can_be_sent_back() {
        let http = json!({
            "kind": "http",
            "url": "https://a.test/{user}",
            "headers": { "Authorization": "Bearer hunter2" },
            "json": { "n": 1, "s": "{status}", "t": "1", "none": null },
        });
        let graph = json!({ "kind": "graph", "tenant": "a.test", "client_id": "1", "secret": "hunter2" });
        for sent in [webhook(), http, graph] {
            let stored = set(&sent, None).ok().unwrap();

            let mut answer = serde_json::to_value(stored.settings().unwrap()).unwrap();
            assert!(!answer.to_string().contains("hunter2") && answer.get("secret").is_none(), "{answer}");
            assert_eq!(answer["json"], sent["json"]);
            answer["state"] = json!({ "waiting": 1 });
            answer["connections"] = json!(3);

            let again = set(&answer, Some(&stored)).ok().unwrap();
            assert_eq!(again.settings.get("secret"), stored.settings.get("secret"));
            assert_eq!(again.settings.get("headers"), stored.settings.get("headers"));
            assert_eq!(again.settings().unwrap().connections, 3);
        }
    }

    #[test]
    fn stored_secrets_are_not_sent_to_another_server() {
        let http = |url: &str, headers: Value| json!({ "kind": "http", "url": url, "headers": headers });
        let stored = set(&http("https://a.test/1", json!({ "Key": "hunter2" })), None).ok().unwrap();

        assert!(set(&http("https://A.test/2", json!({ "Key": null })), Some(&stored)).is_ok());
        assert!(set(&http("https://b.test/1", json!({ "Key": "new" })), Some(&stored)).is_ok());
        assert!(set(&http("https://b.test/1", json!({})), Some(&stored)).is_ok());
        for headers in [json!({ "Key": null }), json!({ "Key": null, "Other": "new" })] {
            let refused = refusal(&http("https://b.test/1", headers), Some(&stored));
            assert!(
                refused.contains("another server") && refused.contains("send `headers` again"),
                "{refused}"
            );
        }
        let left_out = json!({ "kind": "http", "url": "https://b.test/1" });
        assert!(refusal(&left_out, Some(&stored)).contains("another server"));

        let graph = |login: &str| json!({ "kind": "graph", "tenant": "a.test", "client_id": "1", "login_url": login });
        let mut complete = graph("https://login.test");
        complete["secret"] = json!("hunter2");
        let stored = set(&complete, None).ok().unwrap();
        assert!(set(&graph("https://login.test"), Some(&stored)).is_ok());
        assert!(refusal(&graph("https://evil.test"), Some(&stored)).contains("send `secret` again"));
    }

    #[test]
    fn a_connector_that_does_not_read_is_stored_without_that_field() {
        for (read, is_stored) in [(json!(true), true), (json!(false), false), (json!(null), false)] {
            let sent =
                json!({ "kind": "graph", "tenant": "a.test", "client_id": "1", "secret": "s", "read": read });

            let stored = set(&sent, None).ok().unwrap();

            assert_eq!(stored.settings.contains_key("read"), is_stored);
            assert_eq!(stored.settings().unwrap().reads(), is_stored);
        }
    }

    #[test]
    fn a_new_secret_ends_the_previous_one() {
        let mut sent = webhook();
        sent["previous_secret"] = json!(SECRET);
        let stored = set(&sent, None).ok().unwrap();
        let previous =
            |sent: Value| set(&sent, Some(&stored)).ok().unwrap().settings.contains_key("previous_secret");

        assert!(previous(json!({ "kind": "webhook", "url": "https://b.test" })));
        assert!(!previous(json!({ "kind": "webhook", "url": "https://b.test", "previous_secret": "" })));
        assert!(!previous(webhook()));
    }

    #[test]
    fn a_tenants_connector_stays_one() {
        let own = ["acme.test".to_owned()];
        let set = |before: Option<&StoredConnector>, author| {
            StoredConnector::new("a", webhook().to_string().as_bytes(), before, author).ok().unwrap()
        };
        let operators = set(None, Author::Operator);
        let tenants = set(Some(&operators), Author::Tenant(&own));

        assert!(operators.by_operator() && set(Some(&operators), Author::Operator).by_operator());
        assert!(!tenants.by_operator() && !set(Some(&tenants), Author::Operator).by_operator());
    }

    #[test]
    fn a_tenants_connector_is_for_its_own_domains_and_takes_no_more_than_others() {
        let own = ["acme.test".to_owned(), "acme.example".to_owned()];
        let set = |field: &str, value: Value| {
            let mut sent = webhook();
            sent[field] = value;
            StoredConnector::new("a", sent.to_string().as_bytes(), None, Author::Tenant(&own))
        };
        let domains =
            |domains: Value| set("domains", domains).map(|stored| stored.settings().unwrap().domains);

        assert_eq!(domains(json!([])).unwrap(), own);
        assert_eq!(domains(json!(null)).unwrap(), own);
        assert_eq!(domains(json!(["ACME.example."])).unwrap(), ["ACME.example."]);
        let refused = domains(json!(["acme.test", "lab.test"])).unwrap_err().to_string();
        assert_eq!(
            refused,
            "`domains`: \"lab.test\" is no domain of this token; use acme.test, acme.example"
        );
        assert!(set("connections", json!(8)).is_ok() && set("presentities", json!(100_001)).is_err());
        let refused = set("connections", json!(9)).err().unwrap().to_string();
        assert_eq!(refused, "`connections` is 9, but must be between 1 and 8");
    }
}
