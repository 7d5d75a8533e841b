//! What is known about one route apart from its Rust types: its limits, and its Operation Object of OpenAPI.

use std::collections::BTreeMap;

use proto::{OperationInfo, Right};
use serde_json::{Value, json};
use utoipa::openapi::path::ParameterIn;
use utoipa::openapi::{RefOr, Schema};
use utoipa::{IntoParams, ToSchema};

use crate::names::{FILE, JSON};

/// The variables that mean the same in every path, with their descriptions.
const COMMON_SEGMENTS: [(&str, &str); 3] = [
    ("uri", "An address such as `sip:alice@vedette.test`, or `alice@vedette.test` for short."),
    ("address", "An address of the person. The domain may be left out if the token covers only one."),
    ("domain", "A served domain, such as `vedette.test`."),
];

pub struct RouteDescription {
    pub method: HttpMethod,
    /// With variables, such as `/v1/people/{address}`.
    pub path: &'static str,
    pub pace: RoutePace,
    /// The limit of the body in bytes, if it is not the usual one.
    pub max_body: Option<usize>,
    pub(crate) operation: Value,
    /// The schemas to which `operation` refers, by name.
    pub(crate) schemas: BTreeMap<String, Value>,
    /// The reference to the schema of the reply; `None` unless the reply is JSON.
    reply: Option<Value>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HttpMethod {
    Get,
    Put,
    Post,
    Patch,
    Delete,
}

/// Decides the time-outs of the server and of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoutePace {
    /// The whole reply comes within seconds.
    Prompt,
    /// The reply begins within seconds, and has any length.
    Stream,
    /// The request may have a large file. The server limits the time of each step, and not that of the request.
    Upload,
}

impl RouteDescription {
    /// `name` is that of the route's constant. The first line of `comment` is the summary, and the rest is the description.
    pub(crate) fn new(name: &str, method: HttpMethod, path: &'static str, comment: &[&str]) -> Self {
        let mut lines = comment.iter().map(|line| line.trim()).filter(|line| !line.is_empty());
        let mut operation =
            json!({ "operationId": camel_case(name), "summary": lines.next(), "parameters": [] });
        let description = lines.collect::<Vec<_>>().join(" ");
        if !description.is_empty() {
            operation["description"] = description.into();
        }
        let mut route = RouteDescription {
            method,
            path,
            pace: RoutePace::Prompt,
            max_body: None,
            operation,
            schemas: BTreeMap::new(),
            reply: None,
        };
        for (name, about) in COMMON_SEGMENTS {
            if path.contains(&format!("{{{name}}}")) {
                route.segment(name, about);
            }
        }
        route
    }

    pub fn is_write(&self) -> bool {
        self.method != HttpMethod::Get
    }

    pub fn has_query(&self) -> bool {
        self.parameters().any(|parameter| parameter["in"] == "query")
    }

    /// Returns whether the route can answer with this status and a `Refusal`.
    pub(crate) fn may_refuse(&self, status: u16) -> bool {
        match status {
            _ if self.operation["security"] == json!([]) => false,
            400 | 404 => self.parameters().next().is_some() || self.operation.get("requestBody").is_some(),
            408 => self.pace == RoutePace::Upload,
            412 => self.parameters().any(|parameter| parameter["name"] == "If-Match"),
            409 | 413 => self.is_write(),
            _ => true,
        }
    }

    pub(crate) fn query<T: IntoParams>(&mut self) {
        for parameter in T::into_params(|| Some(ParameterIn::Query)) {
            self.add_parameter(json!(parameter));
        }
    }

    pub(crate) fn body<T: ToSchema>(&mut self) {
        let schema = self.schema::<T>();
        self.operation["requestBody"] =
            json!({ "required": true, "content": { JSON: { "schema": schema } } });
    }

    pub(crate) fn reply<T: ToSchema>(&mut self) {
        self.reply = Some(self.schema::<T>());
    }

    /// Records the schemas of a type and of its parts. Returns the reference.
    pub(crate) fn schema<T: ToSchema>(&mut self) -> Value {
        let mut schemas = vec![(T::name().into_owned(), T::schema())];
        T::schemas(&mut schemas);
        self.record(&T::name(), schemas)
    }

    fn record(&mut self, main: &str, schemas: Vec<(String, RefOr<Schema>)>) -> Value {
        self.schemas.extend(schemas.into_iter().map(|(name, schema)| (name, json!(schema))));
        json!({ "$ref": format!("#/components/schemas/{main}") })
    }

    fn parameters(&self) -> impl Iterator<Item = &Value> {
        self.operation["parameters"].as_array().into_iter().flatten()
    }

    fn add_parameter(&mut self, parameter: Value) {
        if let Some(parameters) = self.operation["parameters"].as_array_mut() {
            parameters.push(parameter);
        }
    }
}

/// The statements between the braces of a route.
impl RouteDescription {
    /// Names the operation of the managers whose right and level the route has.
    pub(crate) fn performs(&mut self, operation: OperationInfo) {
        if matches!(operation.right, Right::ReadState | Right::SeeCluster) {
            // No token is needed where reading is open.
            self.operation["security"] = json!([{}, { "bearer": [] }]);
        }
        self.operation["x-vedette-level"] = operation.level.into();
        let who = match operation.right {
            Right::Administer(_) => "Needs the token of the operator or of an administrator.",
            Right::Operate(_) => "Needs the operator's token.",
            Right::SeeCluster => "Where reading needs a token, the operator's.",
            // The description of the whole API explains the rights to an address.
            _ => return,
        };
        let description = self.operation["description"].as_str().unwrap_or_default();
        // A route that needs another token than its operation says so itself.
        if description.contains("Needs ") {
            return;
        }
        self.operation["description"] = format!("{description} {who}").trim_start().into();
    }

    /// The write takes a condition.
    pub(crate) fn conditional(&mut self) {
        self.header(
            "If-Match",
            "Write only if the ETag is still this one; with `*`, only if something is stored.",
        );
        self.header("If-None-Match", "With `*`, write only if nothing is stored.");
    }

    /// The reply has an ETag.
    pub(crate) fn tagged(&mut self) {
        let about = "The revision, for If-Match. Absent if nothing is stored.";
        self.operation["responses"]["200"]["headers"]["ETag"] =
            json!({ "description": about, "schema": text() });
    }

    /// The route needs no token.
    pub(crate) fn public(&mut self) {
        self.operation["security"] = json!([]);
    }

    pub(crate) fn pace(&mut self, pace: RoutePace) {
        self.pace = pace;
    }

    pub(crate) fn max_body(&mut self, bytes: usize) {
        self.max_body = Some(bytes);
    }

    pub(crate) fn segment(&mut self, name: &str, about: &str) {
        self.add_parameter(
            json!({ "name": name, "in": "path", "required": true, "description": about, "schema": text() }),
        );
    }

    pub(crate) fn header(&mut self, name: &str, about: &str) {
        self.add_parameter(json!({ "name": name, "in": "header", "description": about, "schema": text() }));
    }

    pub(crate) fn example(&mut self, body: Value) {
        self.operation["requestBody"]["content"][JSON]["example"] = body;
    }

    /// The body may be a file.
    pub(crate) fn takes_file(&mut self) {
        self.pace = RoutePace::Upload;
        self.operation["requestBody"]["content"][FILE] =
            json!({ "schema": { "type": "string", "format": "binary" } });
    }

    /// The body may be a text of this type.
    pub(crate) fn takes_text(&mut self, media_type: &str) {
        self.operation["requestBody"]["content"][media_type] = json!({ "schema": text() });
    }

    /// Adds a response with the reply type of the route.
    pub(crate) fn returns(&mut self, status: u16, about: &str) {
        self.returns_as(status, &[], about);
    }

    /// The same for a response that may have further media types.
    pub(crate) fn returns_as(&mut self, status: u16, media_types: &[&str], about: &str) {
        let response = &mut self.operation["responses"][status.to_string()];
        response["description"] = about.into();
        if let Some(schema) = &self.reply {
            response["content"][JSON] = json!({ "schema": schema });
        }
        for media_type in media_types {
            response["content"][media_type] = json!({ "schema": text() });
        }
    }
}

impl HttpMethod {
    pub fn as_str(self) -> &'static str {
        match self {
            HttpMethod::Get => "GET",
            HttpMethod::Put => "PUT",
            HttpMethod::Post => "POST",
            HttpMethod::Patch => "PATCH",
            HttpMethod::Delete => "DELETE",
        }
    }
}

fn text() -> Value {
    json!({ "type": "string" })
}

/// Converts `SET_SOURCE` to `setSource`.
fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_lowercase();
    words.fold(first, |name, word| name + &word[..1] + &word[1..].to_lowercase())
}
