//! A route with its types, and the request that a client makes of it.

use std::marker::PhantomData;

use serde::Serialize;
use serde_json::Value;

use crate::description::RouteDescription;
use crate::names::JSON;

/// One method of one path. `SEGMENTS` is the number of variables in the path. `()` stands for no query, no body, or an empty reply.
pub struct HttpRoute<const SEGMENTS: usize, Query, Body, Reply> {
    describe: fn() -> RouteDescription,
    types: PhantomData<fn(Query, Body) -> Reply>,
}

/// The reply of a route that answers with a file, a stream or text.
pub enum NotJson {}

/// A request for a route, apart from the server and the credentials.
pub struct RouteCall<Query, Body, Reply> {
    pub route: RouteDescription,
    /// The segments of the path. As `parameters`, they are not percent-encoded.
    pub path: Vec<String>,
    pub parameters: Vec<(String, String)>,
    /// The media type and the bytes of the body.
    pub content: Option<(&'static str, Vec<u8>)>,
    /// The preferred media type of the reply.
    pub accept: Option<&'static str>,
    types: PhantomData<fn(Query, Body) -> Reply>,
}

impl<const SEGMENTS: usize, Query, Body, Reply> HttpRoute<SEGMENTS, Query, Body, Reply> {
    pub(crate) const fn new(describe: fn() -> RouteDescription) -> Self {
        HttpRoute { describe, types: PhantomData }
    }

    pub fn description(self) -> RouteDescription {
        (self.describe)()
    }

    /// Begins a request, with a value for each variable of the path.
    pub fn at(self, values: [&str; SEGMENTS]) -> RouteCall<Query, Body, Reply> {
        let route = self.description();
        let path = segments(route.path, &values);
        RouteCall { route, path, parameters: Vec::new(), content: None, accept: None, types: PhantomData }
    }
}

impl<Query: Serialize, Body: Serialize, Reply> HttpRoute<0, Query, Body, Reply> {
    pub fn query(self, query: &Query) -> RouteCall<Query, Body, Reply> {
        self.at([]).query(query)
    }

    pub fn body(self, body: &Body) -> RouteCall<Query, Body, Reply> {
        self.at([]).body(body)
    }
}

impl<Query, Body, Reply> From<HttpRoute<0, Query, Body, Reply>> for RouteCall<Query, Body, Reply> {
    fn from(route: HttpRoute<0, Query, Body, Reply>) -> Self {
        route.at([])
    }
}

impl<Query: Serialize, Body: Serialize, Reply> RouteCall<Query, Body, Reply> {
    /// Adds a parameter for each field that has a value, and for each item of a list.
    pub fn query(mut self, query: &Query) -> Self {
        if let Ok(Value::Object(fields)) = serde_json::to_value(query) {
            for (name, value) in fields {
                self.add_parameter(&name, value);
            }
        }
        self
    }

    pub fn body(self, body: &Body) -> Self {
        self.file(JSON, serde_json::to_vec(body).expect("the JSON types have only texts as keys"))
    }

    /// Sets a body that a user wrote, unchanged, so that the server's refusal is about the user's text.
    pub fn file(self, media_type: &'static str, bytes: impl Into<Vec<u8>>) -> Self {
        RouteCall { content: Some((media_type, bytes.into())), ..self }
    }

    pub fn accepting(self, media_type: &'static str) -> Self {
        RouteCall { accept: Some(media_type), ..self }
    }

    fn add_parameter(&mut self, name: &str, value: Value) {
        match value {
            Value::Null => {}
            Value::Array(items) => items.into_iter().for_each(|item| self.add_parameter(name, item)),
            Value::String(text) => self.parameters.push((name.to_owned(), text)),
            other => self.parameters.push((name.to_owned(), other.to_string())),
        }
    }
}

impl<Query, Body, Reply> RouteCall<Query, Body, Reply> {
    /// Drops the types, so that the code that sends a call is compiled once for all routes.
    pub fn untyped(self) -> RouteCall<(), (), ()> {
        let RouteCall { route, path, parameters, content, accept, .. } = self;
        RouteCall { route, path, parameters, content, accept, types: PhantomData }
    }
}

/// Returns the segments of a path, with a value in the place of each variable.
fn segments(path: &str, values: &[&str]) -> Vec<String> {
    let mut segments: Vec<String> = path.split('/').skip(1).map(str::to_owned).collect();
    let variables = segments.iter_mut().filter(|segment| segment.starts_with('{'));
    for (variable, &value) in variables.zip(values) {
        value.clone_into(variable);
    }
    segments
}

/// Returns the number of variables in a path.
pub(crate) const fn variables(path: &[u8]) -> usize {
    match path {
        [] => 0,
        [b'{', rest @ ..] => 1 + variables(rest),
        [_, rest @ ..] => variables(rest),
    }
}
