//! A PBX that came through the API, as the managers store it.

use connectors::ConnectorSecret;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sip::PbxKind;

use crate::settings::PbxSettings;
use crate::values::{BadPbx, invalid};

/// No `Debug`, because it contains passwords.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct StoredPbx {
    /// Without passwords.
    settings: PbxSettings,
    password: Option<String>,
    ami_password: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    event_socket_password: Option<String>,
    /// No tenant has changed it, so its addresses pass no guard.
    by_operator: bool,
}

/// Whose token the API got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PbxAuthor {
    Operator,
    Tenant,
}

/// What the API adds to its answers, so that these can be changed and sent back.
const ADDED: &str = "state";

impl StoredPbx {
    /// Reads settings that were sent as JSON. Passwords that they leave out are those of `before`.
    pub fn new(
        domain: &str,
        sent: &[u8],
        before: Option<&StoredPbx>,
        author: PbxAuthor,
    ) -> Result<StoredPbx, BadPbx> {
        let mut settings = parse(sent)?;
        if !settings.domain.is_empty() && connectors::normalized(&settings.domain) != domain {
            return Err(invalid("domain", &format!("differs from {domain} in the path; leave it out")));
        }
        settings.domain = domain.to_owned();
        if settings.password_file.is_some()
            || settings.ami.as_ref().is_some_and(|ami| ami.password_file.is_some())
            || settings.event_socket.as_ref().is_some_and(|socket| socket.password_file.is_some())
        {
            return Err(invalid("password_file", "is for the settings file; send `password`"));
        }
        let text = |secret: ConnectorSecret| secret.reveal().to_owned();
        let mut stored = StoredPbx {
            password: settings.password.take().map(text),
            ami_password: settings.ami.as_mut().and_then(|ami| ami.password.take()).map(text),
            event_socket_password: settings
                .event_socket
                .as_mut()
                .and_then(|socket| socket.password.take())
                .map(text),
            // A tenant decides by DNS where its host leads, also after an operator has changed another setting.
            by_operator: author == PbxAuthor::Operator && before.is_none_or(|before| before.by_operator),
            settings,
        };
        if let Some(before) = before {
            stored.keep_passwords(before)?;
        }
        Ok(stored)
    }

    /// Returns `None` if a newer release wrote the document.
    pub fn read(document: &[u8]) -> Option<StoredPbx> {
        serde_json::from_slice(document).ok()
    }

    pub fn document(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    pub fn by_operator(&self) -> bool {
        self.by_operator
    }

    /// Returns whether the operator has delegated this entry, and `sent` changes only its features. Such a change keeps the operator's
    /// passwords and addresses. A sent password always counts as another change, so the answer does not confirm a guessed password.
    pub fn is_delegated_change(&self, sent: &[u8]) -> bool {
        if !self.by_operator || !self.settings.delegated {
            return false;
        }
        let Ok(sent) = parse(sent) else { return false };
        let sent = PbxSettings { domain: self.settings.domain.clone(), ..sent };
        sent.without_features() == self.settings.clone().without_features()
    }

    /// Stores the kind, unless the settings state a kind.
    pub fn propose_kind(&mut self, kind: PbxKind) {
        self.settings.kind.get_or_insert_with(|| kind.name().to_owned());
    }

    /// Returns the settings with their passwords.
    pub fn settings(&self) -> PbxSettings {
        let mut settings = PbxSettings {
            password: self.password.clone().map(ConnectorSecret::from),
            ..self.settings.clone()
        };
        if let Some(ami) = &mut settings.ami {
            ami.password = self.ami_password.clone().map(ConnectorSecret::from);
        }
        if let Some(socket) = &mut settings.event_socket {
            socket.password = self.event_socket_password.clone().map(ConnectorSecret::from);
        }
        settings
    }

    /// A stored password goes only to its server. The account of an operator may open the PBX of other customers too, so a tenant
    /// does not inherit it.
    fn keep_passwords(&mut self, before: &StoredPbx) -> Result<(), BadPbx> {
        let servers = |settings: &PbxSettings| {
            [
                settings.server.clone().filter(|_| settings.user.is_some()),
                settings.ami.as_ref().map(|ami| ami.server.clone()),
                settings.event_socket.as_ref().map(|socket| socket.server.clone()),
            ]
        };
        let servers = servers(&self.settings).into_iter().zip(servers(&before.settings));
        let passwords = [
            ("password", &mut self.password, &before.password),
            ("ami.password", &mut self.ami_password, &before.ami_password),
            ("event_socket.password", &mut self.event_socket_password, &before.event_socket_password),
        ];
        for ((field, password, stored), (server, stored_server)) in passwords.into_iter().zip(servers) {
            if password.is_some() || stored.is_none() || server.is_none() {
                continue;
            } else if server != stored_server {
                return Err(invalid(field, "is stored for another server; send it again"));
            } else if before.by_operator && !self.by_operator {
                return Err(invalid(
                    field,
                    "was set by the operator; send it again, or ask the operator for the change",
                ));
            }
            password.clone_from(stored);
        }
        Ok(())
    }
}

/// Reads JSON with the messages of a settings file.
fn parse(sent: &[u8]) -> Result<PbxSettings, BadPbx> {
    let Ok(Value::Object(mut fields)) = serde_json::from_slice(sent) else {
        return Err(BadPbx::Invalid(
            "the body is no JSON object; write {\"server\": \"pbx.example.com\", ...}".into(),
        ));
    };
    fields.remove(ADDED);
    let value = ::settings::parse("pbx.json", &Value::Object(fields).to_string());
    value.and_then(PbxSettings::deserialize).map_err(|problem| match problem.key() {
        key if key.is_empty() => BadPbx::Invalid(problem.to_string().into()),
        key => BadPbx::Invalid(format!("`{key}`: {problem}").into()),
    })
}

#[cfg(test)]
mod tests {
    use PbxAuthor::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn an_answer_has_no_password_and_can_be_sent_back() {
        let stored = StoredPbx::read(&set(complete(), None, Tenant).unwrap().document()).unwrap();
        let mut answer = serde_json::to_value(stored.settings()).unwrap();
        assert!(!format!("{answer} {:?}", stored.settings()).contains("hunter"));
        answer["state"] = json!({});

        let again = set(answer, Some(&stored), Tenant).unwrap();

        assert!(again == stored && again.settings().password.unwrap().reveal() == "hunter2");
    }

    #[test]
    fn a_stored_password_goes_neither_to_another_server_nor_from_the_operator_to_a_tenant() {
        let stored = set(complete(), None, Operator).unwrap();
        let ami = |server| json!({ "ami": { "server": server, "user": "u" } });

        assert!(set(ami("a.test"), Some(&stored), Operator).is_ok());
        for (sent, author) in [
            (ami("b.test"), Operator),
            (json!({ "server": "b.test", "user": "1" }), Operator),
            (ami("a.test"), Tenant),
        ] {
            assert!(set(sent, Some(&stored), author).err().unwrap().contains("send it again"));
        }
    }

    #[test]
    fn only_the_features_of_a_delegated_entry_are_open_to_its_tenant() {
        let entry =
            |delegated: bool| json!({ "delegated": delegated, "ami": { "server": "a.test", "user": "u" } });
        let is_open = |delegated: bool, field: &str, value: Value| {
            let mut sent = entry(delegated);
            sent["ami"][field] = value;
            set(entry(delegated), None, Operator).unwrap().is_delegated_change(sent.to_string().as_bytes())
        };

        assert!(is_open(true, "shares_dnd", json!(true)));
        assert!(is_open(true, "calls", json!({ "context": "phones", "allowed": ["_1XX"] })));
        assert!(!is_open(false, "shares_dnd", json!(true)));
        assert!(!is_open(true, "server", json!("b.test")));
        assert!(!is_open(true, "contexts", json!(["other"])));
        assert!(!is_open(true, "password", json!("guess")));
    }

    #[test]
    fn a_tenants_pbx_stays_one() {
        let operators = set(complete(), None, Operator).unwrap();
        let tenants = set(complete(), Some(&operators), Tenant).unwrap();

        assert!(operators.by_operator() && !tenants.by_operator());
        assert!(!set(complete(), Some(&tenants), Operator).unwrap().by_operator());
    }

    #[test]
    fn a_client_names_no_file_and_no_other_domain() {
        for (sent, expected) in [
            (json!({ "password_file": "secret" }), "`password_file`"),
            (
                json!({ "ami": { "server": "a.test", "user": "u", "password_file": "secret" } }),
                "`password_file`",
            ),
            (json!({ "domain": "other.test" }), "`domain`"),
            (json!({ "sever": "a.test" }), "did you mean `server`"),
            (json!([]), "no JSON object"),
        ] {
            let refusal = set(sent, None, Operator).err().unwrap();

            assert!(refusal.contains(expected), "{refusal}");
        }
    }

    #[test]
    fn an_entry_without_the_fields_of_level_4_is_stored_as_at_level_3() {
        let stored =
            set(json!({ "server": "a.test", "upstream": false, "domains": [] }), None, Operator).unwrap();

        let expected = r#"{"settings":{"domain":"acme.test","server":"a.test","always":[]},"password":null,"ami_password":null,"by_operator":true}"#;
        assert_eq!(String::from_utf8(stored.document()).unwrap(), expected);
    }

    #[test]
    fn the_password_of_an_event_socket_is_kept_for_its_server_and_not_shown() {
        let sent = json!({ "event_socket": { "server": "a.test", "password": "hunter4" } });
        let stored = StoredPbx::read(&set(sent, None, Operator).unwrap().document()).unwrap();
        let answer = serde_json::to_value(stored.settings()).unwrap();
        assert!(!answer.to_string().contains("hunter"));

        let again = set(answer, Some(&stored), Operator).unwrap();

        assert_eq!(again.settings().event_socket.unwrap().password.unwrap().reveal(), "hunter4");
        assert!(set(json!({ "event_socket": { "server": "b.test" } }), Some(&stored), Operator).is_err());
    }

    fn complete() -> Value {
        json!({ "server": "a.test", "user": "1", "password": "hunter2", "ami": { "server": "a.test", "user": "u", "password": "hunter3" } })
    }

    fn set(sent: Value, before: Option<&StoredPbx>, author: PbxAuthor) -> Result<StoredPbx, String> {
        StoredPbx::new("acme.test", sent.to_string().as_bytes(), before, author)
            .map_err(|bad| bad.to_string())
    }
}
