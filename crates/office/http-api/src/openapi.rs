//! The description of the API in OpenAPI 3.1, generated from the routes and their types.
//!
//! `openapi.json` in the folder of this crate is a copy for packages and links; a test fails if it is stale.

use serde_json::{Map, Value, json};

use crate::description::RouteDescription;
use crate::json::Refusal;
use crate::names::{ERROR_CODE, JSON, REQUEST_ID};
use crate::routes;

const ABOUT: &str = "Presence for programs. The header `Vedette-Tenant: NAME` limits any request of the operator to one tenant. \
    A tenant's token opens the presentities of its domains, a user's token that user's \
    own; the operator's opens everything. Reception and screens read what the rules of each person show a colleague. Writing needs a token; reading needs one too, unless the server is configured otherwise. \
    Unknown fields and parameters are refused. The same service is offered over gRPC on this port: `vedette.v1.Presence`, and \
    `vedette.v1.CallPolicy` for decisions about calls. `x-vedette-level` is the lowest level of the cluster that a route needs.";

/// The refusals of the routes that take a token: status, name, description.
const REFUSALS: &[(u16, &str, &str)] = &[
    (400, "BadRequest", "The request is not understood, or not valid."),
    (401, "Unauthorized", "A token is missing, or is not one of this server."),
    (403, "Forbidden", "The token does not open this, or this server has no tokens."),
    (404, "NotFound", "The path names nothing that exists."),
    (408, "TooSlow", "The file did not arrive in time."),
    (409, "Conflict", "A limit is reached, or the present state does not permit the change."),
    (412, "PreconditionFailed", "The condition is not met, and nothing was changed."),
    (413, "TooLarge", "The body or the note is too long; the limit is named."),
    (429, "TooManyRequests", "More requests than this source or this token may send."),
    (501, "NotImplemented", "The managers run a release without this."),
    (502, "Failed", "A manager failed, or a stored document cannot be read."),
    (
        503,
        "Unavailable",
        "No manager answers, or this server has reached its limit of followed presentities.",
    ),
    (504, "TimedOut", "No answer in time. A write may have been recorded; repeating it is harmless."),
];

pub fn document() -> String {
    let mut document = json!({
        "openapi": "3.1.0",
        "info": { "title": "Vedette", "version": "1", "description": ABOUT },
        "security": [{ "bearer": [] }],
        "components": { "securitySchemes": { "bearer": { "type": "http", "scheme": "bearer" } } },
    });
    for mut route in routes::all() {
        let body = route.schema::<Refusal>();
        for &(status, name, about) in REFUSALS {
            if route.may_refuse(status) {
                document["components"]["responses"][name] = refusal(status, about, &body);
                route.operation["responses"][status.to_string()] =
                    json!({ "$ref": format!("#/components/responses/{name}") });
            }
        }
        for (name, schema) in route.schemas {
            document["components"]["schemas"][name] = schema;
        }
        document["paths"][route.path][route.method.as_str().to_lowercase()] = route.operation;
    }
    simplify(&mut document);
    format!("{document:#}\n")
}

/// Returns a line of text for each route.
pub fn summaries() -> String {
    let line = |RouteDescription { method, path, operation, .. }| {
        let summary = operation["summary"].as_str().unwrap_or_default();
        let example = &operation["requestBody"]["content"][JSON]["example"];
        let example = if example.is_null() { String::new() } else { format!(": {example}") };
        format!("  {:6} {path:32} {summary}{example}\n", method.as_str())
    };
    routes::all().map(line).collect()
}

fn refusal(status: u16, about: &str, body: &Value) -> Value {
    let header = |kind, about| json!({ "description": about, "schema": { "type": kind } });
    let mut headers = json!({
        ERROR_CODE: header("string", "The `code` of the body."),
        REQUEST_ID: header("string", "The `request_id` of the body."),
    });
    match status {
        401 => headers["WWW-Authenticate"] = header("string", "The scheme is Bearer."),
        429 | 503 => headers["Retry-After"] = header("integer", "Seconds."),
        _ => {}
    }
    json!({ "description": about, "headers": headers, "content": { JSON: { "schema": body } } })
}

/// Corrects what the derived schemas say about the JSON types.
fn simplify(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(simplify),
        Value::Object(schema) => {
            // A text that only passes through names its values as `pattern = "a|b"`.
            if let Some(Value::String(values)) = schema.remove("pattern") {
                schema.insert("enum".into(), values.split('|').collect());
            }
            // An `Option` is left out, and is never null.
            if let Some(Value::Array(types)) = schema.get("type").filter(|types| types[1] == "null") {
                schema.insert("type".into(), types[0].clone());
            }
            if let Some(Value::Object(fields)) = schema.get_mut("properties") {
                fields.values_mut().filter_map(Value::as_object_mut).for_each(simplify_field);
            }
            schema.values_mut().for_each(simplify);
        }
        _ => {}
    }
}

fn simplify_field(field: &mut Map<String, Value>) {
    // The empty value of a Rust type stands for an absent field. A generated client would send such a default, or refuse it as no
    // value of an enum.
    let is_empty = |value: &Value| {
        value.is_object() || [json!(null), json!(""), json!([]), json!(false)].contains(value)
    };
    if field.get("default").is_some_and(is_empty) {
        field.remove("default");
    }
    // A reference with a default, or in an `Option`, is derived as a choice.
    if let Some(Value::Array(choices)) = field.get_mut("oneOf") {
        choices.retain(|choice| choice["type"] != "null");
        if let [Value::Object(only)] = &mut choices[..] {
            let mut only = std::mem::take(only);
            field.remove("oneOf");
            field.append(&mut only);
        }
    }
}
