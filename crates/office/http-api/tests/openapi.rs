//! The OpenAPI description is current and complete, and requests are built as it describes them.

use http_api::json::ErrorCode;
use http_api::query::{HistoryFormat, HistoryQuery};
use http_api::{openapi, routes};
use serde_json::Value;

#[test]
#[allow(clippy::disallowed_methods, reason = "the test writes the file on request")]
fn the_committed_document_is_the_generated_one() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/openapi.json");
    if std::env::var_os("UPDATE_OPENAPI").is_some() {
        std::fs::write(file, openapi::document()).unwrap();
    }

    let is_current = std::fs::read_to_string(file).unwrap() == openapi::document();

    assert!(is_current, "{file} is stale; run `UPDATE_OPENAPI=1 cargo test --workspace --test openapi`");
}

#[test]
fn every_route_has_a_response_and_describes_the_segments_of_its_path() {
    let document = document();
    for route in routes::all() {
        let operation = &document["paths"][route.path][route.method.as_str().to_lowercase()];
        let parameters = operation["parameters"].as_array().unwrap().iter();
        let described = parameters.filter(|one| one["in"] == "path").map(|one| one["name"].as_str().unwrap());
        let segments = route.path.split('/').filter_map(|part| part.strip_circumfix('{', '}'));
        let mut statuses = operation["responses"].as_object().unwrap().keys();

        assert!(described.eq(segments), "{}", route.path);
        assert!(statuses.any(|status| status.starts_with('2')), "{}", route.path);
    }
}

#[test]
fn every_reference_has_a_target_and_every_default_is_in_its_enum() {
    let document = document();
    let nodes = nodes(&document);

    assert!(nodes.iter().filter(|node| node["$ref"].is_string()).count() > 50);
    for node in nodes {
        let schema =
            node["$ref"].as_str().map_or(node, |target| document.pointer(&target[1..]).expect(target));
        if let (Some(values), Some(default)) = (schema["enum"].as_array(), node.get("default")) {
            assert!(values.contains(default), "{node}");
        }
    }
}

#[test]
fn every_body_has_a_schema_with_the_fields_of_its_example() {
    let document = document();
    let bodies: Vec<_> = nodes(&document)
        .into_iter()
        .filter_map(|node| node["requestBody"]["content"].get("application/json"))
        .collect();

    assert!(bodies.len() > 10);
    for body in bodies {
        let schema = document.pointer(&body["schema"]["$ref"].as_str().unwrap()[1..]).unwrap();
        for field in body["example"].as_object().unwrap().keys() {
            assert!(schema["properties"][field].is_object(), "{field} of {body}");
        }
    }
}

#[test]
fn the_manual_explains_every_error_code() {
    let manual = include_str!("../../../../docs/api.md");

    for code in ErrorCode::NAMES {
        assert!(manual.contains(&format!("| `{code}` |")), "{code}");
    }
}

#[test]
fn a_request_has_the_values_of_its_segments_and_the_parameters_that_are_set() {
    let query = HistoryQuery { format: HistoryFormat::Csv, limit: Some("5".into()), ..Default::default() };

    let call = routes::HISTORY.at(["{a/b}"]).query(&query);

    assert_eq!(call.path, ["v1", "history", "{a/b}"]);
    assert_eq!(call.parameters, [("format".into(), "csv".into()), ("limit".into(), "5".into())]);
}

fn document() -> Value {
    serde_json::from_str(&openapi::document()).unwrap()
}

/// Returns all objects within a value.
fn nodes(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(items) => items.iter().flat_map(nodes).collect(),
        Value::Object(fields) => fields.values().flat_map(nodes).chain([value]).collect(),
        _ => Vec::new(),
    }
}
