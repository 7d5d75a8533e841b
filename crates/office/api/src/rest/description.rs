//! Serves the description of the API: OpenAPI for programs, and a page of text for people.

use std::sync::LazyLock;

use axum::http::{HeaderMap, header};
use axum::response::{AppendHeaders, IntoResponse, Redirect, Response};
use http_api::names::JSON;
use http_api::openapi;

use super::input::prefers;
use crate::server::base_path::BasePath;

const INDEX_END: &str = "
/xcap-root has rules and lists for XCAP clients (RFC 4825), with the phone's password.
Pages for people: /me (own status), /wall (a wallboard), /reception, /admin, /operator.
The same over gRPC, on this port: vedette.v1.Presence and vedette.v1.CallPolicy (proto/vedette/v1).

A {uri} is an address such as sip:alice@vedette.test, or alice@vedette.test for short. Writing needs the header
`Authorization: Bearer TOKEN`; so does reading, unless the server is configured otherwise.
";

pub async fn openapi() -> Response {
    static DOCUMENT: LazyLock<String> = LazyLock::new(openapi::document);
    let base = BasePath::current();
    let document = if base.is_root() {
        DOCUMENT.clone()
    } else {
        DOCUMENT.replacen('{', &format!(r#"{{"servers": [{{"url": "{base}"}}],"#), 1)
    };
    ([(header::CONTENT_TYPE, JSON)], document).into_response()
}

/// Lists the routes. A browser is led to the page of its role instead, or to the log-in.
pub async fn index(headers: HeaderMap) -> Response {
    static INDEX: LazyLock<String> = LazyLock::new(|| {
        let routes = openapi::summaries();
        format!("Vedette, a SIP presence server. This port answers programs:\n\n{routes}{INDEX_END}")
    });
    let vary = AppendHeaders([(header::VARY, "accept")]);
    if prefers(&headers, "text/html") {
        return (vary, Redirect::to(&format!("{}/home", BasePath::current()))).into_response();
    }
    (vary, INDEX.as_str()).into_response()
}
