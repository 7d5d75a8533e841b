//! Compares the document with the code in both directions.

use std::collections::BTreeSet;

use proto::v1;
use serde::Serialize;
use serde_json::Value;

use super::DOCUMENT;
use crate::{CallState, api, health, json};

fn document() -> Value {
    serde_json::from_str(DOCUMENT).expect("the document is JSON")
}

fn keys(value: &Value) -> BTreeSet<String> {
    value.as_object().expect("this is an object").keys().cloned().collect()
}

#[test]
fn routes_and_documented_paths_are_the_same() {
    let routes = api::routes(CallState::default()).into_iter().map(|(path, _)| path.to_owned());
    let there: BTreeSet<_> = routes.chain(health::PATHS.map(str::to_owned)).collect();

    assert_eq!(keys(&document()["paths"]), there);
}

#[test]
fn every_path_parameter_is_documented() {
    let document = document();
    for (path, item) in document["paths"].as_object().unwrap() {
        let shared = &document["components"]["parameters"]["uri"]["name"];
        let named: BTreeSet<_> = item["parameters"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|parameter| parameter.get("name").unwrap_or(shared).as_str().unwrap())
            .collect();
        let varies: BTreeSet<_> =
            path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}')).collect();
        assert_eq!(named, varies, "{path}");
    }
}

#[test]
fn fields_and_documented_fields_are_the_same() {
    let document = document();
    let schemas = &document["components"]["schemas"];

    for (name, sample) in samples() {
        assert_eq!(keys(&schemas[name]["properties"]), keys(&sample), "{name}");
    }
}

#[test]
fn types_and_schemas_are_the_same() {
    let code = concat!(
        include_str!("../json/mod.rs"),
        include_str!("../json/cluster.rs"),
        include_str!("../json/connectors.rs"),
        include_str!("../json/policy.rs"),
        include_str!("../json/presence.rs")
    );
    let shapes: BTreeSet<_> = code
        .lines()
        .filter_map(|line| line.strip_prefix("pub struct ")?.strip_suffix(" {"))
        // A position is serialised as text.
        .filter(|name| *name != "Position")
        .map(str::to_owned)
        .collect();

    assert_eq!(keys(&document()["components"]["schemas"]), shapes);
    assert_eq!(samples().into_iter().map(|(name, _)| name.to_owned()).collect::<BTreeSet<_>>(), shapes);
}

#[test]
fn a_field_that_may_be_left_out_of_a_request_is_not_required() {
    let required = |name: &str| document()["components"]["schemas"][name]["required"].clone();

    let set: json::SetSource = serde_json::from_str("{}").unwrap();
    let code: json::FeatureCode = serde_json::from_str(r#"{"account": "alice@vedette.test"}"#).unwrap();
    let contact: json::Contact = serde_json::from_str(r#"{"uri": "tel:+4930"}"#).unwrap();

    assert_eq!(required("SetSource"), serde_json::json!([]), "{set:?}");
    assert_eq!(required("FeatureCode"), serde_json::json!(["account"]), "{code:?}");
    assert_eq!(required("Contact"), serde_json::json!(["uri"]), "{contact:?}");
}

#[test]
fn every_reference_has_a_target() {
    fn references<'a>(value: &'a Value, found: &mut Vec<&'a str>) {
        match value {
            Value::Object(object) => {
                found.extend(object.get("$ref").and_then(Value::as_str));
                object.values().for_each(|value| references(value, found));
            }
            Value::Array(array) => array.iter().for_each(|value| references(value, found)),
            _ => {}
        }
    }
    let document = document();
    let mut found = Vec::new();
    references(&document, &mut found);

    assert!(found.len() > 50);
    for reference in found {
        let pointer = reference.strip_prefix('#').expect("a reference stays in the document");
        assert!(document.pointer(pointer).is_some(), "{reference}");
    }
}

/// One value of each type, with all its fields.
fn samples() -> Vec<(&'static str, Value)> {
    fn one(shape: impl Serialize) -> Value {
        serde_json::to_value(shape).unwrap()
    }
    let word = || "word".to_owned();
    let node: json::NodeStatus = v1::NodeStatus::default().into();
    let managers = json::ManagerStatus {
        address: word(),
        reachable: true,
        error: Some(word()),
        status: Some(node.clone()),
    };
    let contact = json::Contact { uri: word(), priority: 1.0 };
    let mailbox = json::Mailbox { new: 1, old: 2 };
    let set = json::SetSource {
        status: word(),
        note: word(),
        expires: 1,
        contacts: vec![contact.clone()],
        mailbox: Some(mailbox),
    };
    let watcher: json::Watcher = v1::Watcher { tenant: word(), ..Default::default() }.into();
    let words = || vec![word()];
    let rule = json::Rule {
        except: words(),
        shows: Some(words()),
        spheres: words(),
        from: word(),
        until: word(),
        has_more: true,
        ..json::Rule::default()
    };
    let state = json::ConnectorState {
        problem: Some(word()),
        last_delivery: Some(word()),
        last_error: Some(word()),
        ..json::ConnectorState::default()
    };
    // `vedette` has the connectors, and compares their settings.
    let settings = keys(&document()["components"]["schemas"]["Connector"]["properties"]).into_iter();
    let settings = settings.filter(|name| name != "state").map(|name| (name, Value::Null)).collect();
    vec![
        ("Connectors", one(json::Connectors { connectors: vec![] })),
        ("Connector", one(json::Connector { settings, state: state.clone() })),
        ("ConnectorState", one(state)),
        ("ClusterStatus", one(json::ClusterStatus { managers: vec![] })),
        ("ManagerStatus", one(managers)),
        ("NodeStatus", one(node)),
        ("Diverged", one(json::Diverged::from(v1::Diverged::default()))),
        ("Member", one(json::Member::from(v1::Member::default()))),
        ("Members", one(json::Members::from(v1::MembersStatus::default()))),
        ("MemberState", one(json::MemberState::from(v1::MemberStatus::default()))),
        ("UpgradeStatus", one(json::UpgradeStatus::from(v1::UpgradeStatus::default()))),
        ("MemberSupport", one(json::MemberSupport::from(v1::MemberSupport::default()))),
        ("GroupStatus", one(json::GroupStatus::from(v1::GroupStatus::default()))),
        ("GroupCounts", one(json::GroupCounts::default())),
        ("PresentityState", one(json::PresentityState::from(v1::PresentityState::default()))),
        ("PresentityCounts", one(json::PresentityCounts::default())),
        ("Watchers", one(json::Watchers { presentity: word(), watchers: vec![], followers: vec![] })),
        ("Follower", one(json::Follower::from(v1::Follower::default()))),
        ("Sources", one(json::Sources { presentity: word(), sources: vec![] })),
        ("Source", one(json::Source::from(v1::Source::default()))),
        ("Watcher", one(watcher)),
        ("SetSource", one(set)),
        ("Mailbox", one(mailbox)),
        ("Contact", one(contact)),
        ("SourceChanged", one(json::SourceChanged { presentity: word(), source: word(), position: word() })),
        ("History", one(json::History { presentity: word(), changes: vec![] })),
        ("Change", one(json::Change::from(v1::Change::default()))),
        ("FeatureCode", one(json::FeatureCode { account: word(), digit: word(), note: word() })),
        ("Dialled", one(json::Dialled { account: word(), status: word(), position: word() })),
        ("Rules", one(json::Rules { owner: word(), rules: vec![] })),
        ("Rule", one(rule)),
        ("List", one(json::List { list: word(), entries: vec![] })),
        ("Explanation", one(json::Explanation::default())),
        ("CallDecision", one(json::CallDecision::default())),
        (
            "ExplainedSubscription",
            one(json::ExplainedSubscription::from(v1::ExplainedSubscription::default())),
        ),
        ("Refusal", one(json::Refusal { error: word(), hint: word() })),
    ]
}
