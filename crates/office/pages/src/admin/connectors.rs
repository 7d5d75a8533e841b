//! Connectors, which report presence to other systems: their health, and a form for each kind.

use api::error::ApiResult;
use api::features::conditions::Conditional;
use askama::Template;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http_api::json::{self, DefinedIn, HealthStatus};
use serde_json::Value;

use super::form::{Done, Form, Outcome, answer};
use super::settings::Kind::{self, Flag, Json, List, Secret, Statuses, Text};
use super::settings::{Section, Setting, Settings, changed, setting};
use super::{Editor, Visit, missing, taken};
use crate::frame::Frame;
use crate::language::{Phrase, t};
use crate::visitor::{Answer, Fields};

const PATH: &str = "/admin/connectors";
const DOMAINS: Setting =
    setting("domains", "admin-connectors-domains", "admin-connectors-domains-hint", List);
/// The name, the id of the title and the fields of each kind.
static KINDS: [(&str, &str, &[Setting]); 3] = [
    (
        "webhook",
        "admin-connectors-webhook",
        &[
            setting("url", "admin-connectors-url", "admin-connectors-webhook-url-hint", Text),
            setting("secret", "admin-connectors-secret", "admin-connectors-secret-hint", Secret),
            DOMAINS,
        ],
    ),
    (
        "graph",
        "admin-connectors-teams",
        &[
            setting(
                "tenant",
                "admin-connectors-teams-organisation",
                "admin-connectors-teams-organisation-hint",
                Text,
            ),
            setting("client_id", "admin-connectors-teams-client", "", Text),
            setting("secret", "admin-connectors-teams-secret", "", Secret),
            setting("user", "admin-connectors-teams-user", "admin-connectors-teams-user-hint", Text),
            setting(
                "statuses",
                "admin-connectors-teams-statuses",
                "admin-connectors-teams-statuses-hint",
                Statuses,
            ),
            setting("read", "admin-connectors-teams-read", "", Flag),
            DOMAINS,
        ],
    ),
    (
        "http",
        "admin-connectors-http",
        &[
            setting("url", "admin-connectors-url", "admin-connectors-http-url-hint", Text),
            setting("method", "admin-connectors-http-method", "admin-connectors-http-method-hint", Text),
            setting("headers", "admin-connectors-http-headers", "admin-connectors-http-headers-hint", Json),
            setting("json", "admin-connectors-http-json", "admin-connectors-http-json-hint", Json),
            setting("form", "admin-connectors-http-form", "admin-connectors-http-object-hint", Json),
            setting("statuses", "admin-connectors-http-statuses", "admin-connectors-http-object-hint", Json),
            setting("success", "admin-connectors-http-success", "admin-connectors-http-object-hint", Json),
            DOMAINS,
        ],
    ),
];

/// `name` in the query is the connector in the form; with `kind` instead, the form adds a connector.
pub struct ConnectorsEditor;

#[derive(Template)]
#[template(path = "admin/connectors.html")]
struct ConnectorsPage<'a> {
    frame: Frame,
    form: Form,
    connectors: Vec<json::Connector>,
    /// The names of the connectors that only the operator may change.
    locked: Vec<String>,
    is_operator: bool,
    edited: &'a str,
    /// One section, or none if the page has no form.
    sections: Vec<Section>,
    revision: String,
}

impl Editor for ConnectorsEditor {
    async fn show(visit: &Visit, form: Form) -> Answer {
        let listed = visit.service().connectors.list(visit.caller()).await?;
        let locked = listed.iter().filter(|connector| connector.is_locked);
        let locked =
            locked.map(|connector| json::Connector::from(connector.clone()).name().to_owned()).collect();
        let opened = listed.iter().find(|connector| connector.name == visit.query.get("name"));
        let revision = opened.map(|connector| connector.revision.clone()).unwrap_or_default();
        let connectors: Vec<json::Connector> = listed.into_iter().map(Into::into).collect();
        let settings = edited(visit, &connectors)?;
        let sections = kind_of(&settings).map(|(_, title, table)| Section::of(title, table, &settings));
        let sections = sections.filter(|_| form.secret.is_empty()).into_iter().collect();
        let edited = visit.query.get("name");
        let connectors = http_api::long_lists::ordered(&connectors).into_iter().cloned().collect();
        answer(form, |form| ConnectorsPage {
            frame: visit.visitor.frame(),
            form,
            connectors,
            locked,
            is_operator: visit.is_operator(),
            edited,
            sections,
            revision,
        })
    }

    async fn change(visit: &Visit, fields: &Fields) -> ApiResult<Outcome> {
        let (service, caller) = (visit.service(), visit.caller());
        let name = fields.all("name").next().unwrap_or(visit.query.get("name"));
        let Conditional(unchanged) = Conditional::if_revision(fields.get("revision"));
        if fields.get("do") == "remove" {
            service.connectors.remove(caller, name, &unchanged).await?;
            return Ok(Outcome::done(Done::Removed, PATH, &[]));
        }
        let listed = service.connectors.list(caller).await?;
        let connectors: Vec<json::Connector> = listed.into_iter().map(Into::into).collect();
        if name != visit.query.get("name") && connectors.iter().any(|connector| connector.name() == name) {
            return Err(taken("connector", name));
        }
        let settings = edited(visit, &connectors)?;
        let (kind, _, table) =
            kind_of(&settings).ok_or_else(|| missing("kind of connector", visit.query.get("kind")))?;
        let had_headers = settings.contains_key("headers");
        let mut settings = changed(settings, *table, fields)?;
        // Settings without `headers` keep the stored ones.
        if had_headers && table.iter().any(|setting| setting.path == "headers") {
            settings.entry("headers").or_insert_with(|| Settings::new().into());
        }
        // On the pages of one customer, "everybody" means the people of that customer.
        if let Some(tenant) = caller.tenant.as_ref().filter(|_| visit.is_operator()) {
            settings.entry("domains").or_insert_with(|| tenant.domains.clone().into());
        }
        let needs_secret =
            *kind == "webhook" && visit.query.get("name").is_empty() && !settings.contains_key("secret");
        let secret = needs_secret.then(|| format!("whsec_{}", STANDARD.encode(rand::random::<[u8; 32]>())));
        if let Some(secret) = &secret {
            settings.insert("secret".to_owned(), secret.as_str().into());
        }
        service.connectors.set(caller, name, Value::Object(settings).to_string(), &unchanged).await?;
        let Some(secret) = secret else { return Ok(Outcome::done(Done::Saved, PATH, &[])) };
        Ok(Outcome::secret(t("admin-connectors-copy").to_string(), secret))
    }
}

/// Returns the settings with which the form begins.
fn edited(visit: &Visit, connectors: &[json::Connector]) -> ApiResult<Settings> {
    let name = visit.query.get("name");
    if name.is_empty() {
        return Ok(Settings::from_iter([("kind".to_owned(), visit.query.get("kind").into())]));
    }
    let stored =
        connectors.iter().find(|known| known.name() == name && known.state.defined_in == DefinedIn::Api);
    Ok(stored.ok_or_else(|| missing("connector", name))?.settings.clone())
}

/// Returns the domains whose people a connector reports; nothing if it reports everybody.
pub fn domains_of(connector: &json::Connector) -> Vec<String> {
    let domains = connector.settings.get("domains").and_then(Value::as_array);
    domains.into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
}

fn kind_of(settings: &Settings) -> Option<&'static (&'static str, &'static str, &'static [Setting])> {
    KINDS.iter().find(|(name, ..)| settings.get("kind").is_some_and(|kind| kind == name))
}

impl ConnectorsPage<'_> {
    fn is_editable(&self, connector: &json::Connector) -> bool {
        connector.state.defined_in == DefinedIn::Api
            && !self.locked.iter().any(|name| name == connector.name())
    }

    fn title_with_audience(&self, connector: &json::Connector) -> Phrase {
        let domains = domains_of(connector);
        let text = if domains.is_empty() {
            t("admin-connectors-for-all")
        } else {
            t("admin-connectors-for-domains").with("domains", domains.join(", "))
        };
        text.with("kind", self.title(connector))
    }

    fn title(&self, connector: &json::Connector) -> String {
        kind_of(&connector.settings).map(|(_, title, _)| t(title).to_string()).unwrap_or_default()
    }

    fn status_words(&self, connector: &json::Connector) -> Phrase {
        match connector.state.health.status {
            HealthStatus::Ok => t("admin-connectors-ok"),
            HealthStatus::Failing => t("admin-connectors-failing"),
            _ => t("admin-connectors-unknown"),
        }
    }
}
