//! `vedette ctl connectors`: reports of presence to other systems.

use std::path::PathBuf;

use http_api::json::{Connector, ConnectorState, Connectors, HealthStatus};
use http_api::names::JSON;
use http_api::routes;
use serde_json::Value;

use super::calls::text;
use super::client::Client;
use super::failure::Failure;
use super::output::Output;
use super::table::{Align, Table, printable};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The name of a connector; without it, or with `list`, all are listed
    name: Option<String>,
    /// The name after `remove` or `delete`. These words are no subcommands, because a connector may have such a name.
    #[arg(hide = true, value_name = "NAME", conflicts_with_all = ["set", "remove"])]
    removed: Option<String>,
    /// Set the connector to that in a JSON file; - is the standard input
    #[arg(long, value_name = "FILE", conflicts_with = "remove", requires = "name")]
    set: Option<PathBuf>,
    /// Remove the connector
    #[arg(long, alias = "delete", requires = "name")]
    remove: bool,
}

pub async fn run(client: &Client, args: Args, out: &mut Output<'_>) -> Result<(), Failure> {
    let (name, is_removal) = match (args.name, args.removed) {
        (None, _) => return out.answer(&client.call(routes::CONNECTORS).await?, list),
        (Some(name), None) => (name, args.remove),
        (Some(verb), Some(name)) if verb == "remove" || verb == "delete" => (name, true),
        (Some(_), Some(word)) => {
            return Err(Failure::Usage(format!("unexpected argument {word:?} (see --help)")));
        }
    };
    if is_removal {
        client.call(routes::REMOVE_CONNECTOR.at([&name])).await?;
        return out.answer(&serde_json::json!({ "removed": name }), |_| {
            format!("{} is removed\n", printable(&name))
        });
    }
    let connector = match args.set {
        Some(file) => client.call(routes::SET_CONNECTOR.at([&name]).file(JSON, text(&file)?)).await?,
        None => match client.call(routes::CONNECTOR.at([&name])).await {
            // `list` is the verb only if no connector has that name.
            Err(Failure::Refused { status: 404, .. }) if name == "list" => {
                return out.answer(&client.call(routes::CONNECTORS).await?, list);
            }
            connector => connector?,
        },
    };
    out.answer(&connector, one)
}

pub fn list(Connectors { connectors }: &Connectors) -> String {
    if connectors.is_empty() {
        return "no connectors\n".to_owned();
    }
    let mut table = Table::new([
        ("NAME", Align::Left),
        ("KIND", Align::Left),
        ("DOMAINS", Align::Left),
        ("HEALTH", Align::Left),
        ("WAITING", Align::Right),
        ("LAST DELIVERY", Align::Left),
        ("PROBLEM", Align::Left),
    ]);
    for connector in http_api::long_lists::ordered(connectors) {
        let ConnectorState { problem, waiting, last_delivery, last_error, health, .. } = &connector.state;
        let failure = health.last_error.as_ref().filter(|_| health.status == HealthStatus::Failing);
        let remark = problem.as_ref().or(failure).or(health.passed_over.first()).or(last_error.as_ref());
        let domains = connector.settings.get("domains").and_then(Value::as_array);
        let domains: Vec<_> = domains.into_iter().flatten().filter_map(Value::as_str).collect();
        table.row([
            connector.name().to_owned(),
            connector.settings.get("kind").and_then(Value::as_str).unwrap_or_default().to_owned(),
            if domains.is_empty() { "all".to_owned() } else { domains.join(" ") },
            // An older API has no health.
            if health.status.is_absent() { "-".to_owned() } else { health.status.to_string() },
            waiting.to_string(),
            last_delivery.clone().unwrap_or_else(|| "-".to_owned()),
            remark.cloned().unwrap_or_default(),
        ]);
    }
    super::view::opening_sum(connectors) + &table.render()
}

fn one(connector: &Connector) -> String {
    // All values are JSON, so this cannot fail.
    let text = serde_json::to_string_pretty(connector).unwrap_or_default();
    format!("{}\n", super::table::printable_lines(&text))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;

    #[test]
    fn a_list_shows_what_prevents_deliveries() {
        let connector = |name: &str, domains: Value, state: Value| {
            let mut all = json!({ "name": name, "kind": "webhook", "domains": domains, "state": state });
            all["url"] = json!("https://a.test");
            serde_json::from_value(all).unwrap()
        };
        let failed = json!({ "defined_in": "api", "waiting": 3, "health": { "status": "failing", "last_error": "HTTP 503" } });
        let works = json!({ "defined_in": "file", "waiting": 0, "last_delivery": "2026-01-01T00:00:00Z" });
        let connectors = vec![
            connector("helpdesk", json!(["acme.test", "acme.example"]), failed),
            connector("teams", json!([]), works),
        ];

        let shown = list(&Connectors { connectors });

        let expected = "\
NAME      KIND     DOMAINS                 HEALTH   WAITING  LAST DELIVERY         PROBLEM
helpdesk  webhook  acme.test acme.example  failing        3  -                     HTTP 503
teams     webhook  all                     -              0  2026-01-01T00:00:00Z
";
        assert_eq!(shown, expected);
    }

    #[test]
    fn the_api_documents_every_setting_of_a_connector() {
        let document: Value = serde_json::from_str(&http_api::openapi::document()).unwrap();
        let documented = document["components"]["schemas"]["Connector"]["properties"].as_object().unwrap();
        let documented: BTreeSet<_> = documented.keys().map(String::as_str).collect();

        let known = ::connectors::StoredConnector::fields().chain(["state"]).collect();

        assert_eq!(documented, known);
    }
}
