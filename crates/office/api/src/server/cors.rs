//! Lets scripts of the sites in `http.cors_origins` call the API and XCAP in a browser (CORS, in the Fetch standard).
//!
//! Scripts authenticate by a token. Cookies are not allowed, and the pages are never shared with another site.

use std::time::Duration;

use axum::Router;
use axum::http::{HeaderName, HeaderValue, Uri, header};
use http_api::names;
use serde::Deserialize;
use tower_http::cors::{AllowHeaders, AllowMethods, AllowOrigin, CorsLayer};

/// The time for which a browser may keep the response to a preflight request.
const MAX_AGE: Duration = Duration::from_secs(600);

/// `*`, or an origin as browsers send it: in lower case, without a path and without the default port (RFC 6454 section 6.2).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct CorsOrigin(HeaderValue);

#[derive(Debug, thiserror::Error)]
#[error(
    "{0:?} is not the origin of a site: write it like https://crm.example.com, without a path, or * alone for all sites"
)]
pub struct BadCorsOrigin(String);

/// Shares the responses of these routes with the origins.
pub fn share(routes: Router, origins: &[CorsOrigin]) -> Router {
    let allowed = match origins {
        [] => return routes,
        _ if origins.iter().any(|origin| origin.0 == "*") => AllowOrigin::any(),
        _ => AllowOrigin::list(origins.iter().map(|origin| origin.0.clone())),
    };
    let exposed = [
        header::RETRY_AFTER,
        header::ETAG,
        header::CONTENT_DISPOSITION,
        header::WWW_AUTHENTICATE,
        HeaderName::from_static(names::WARNING),
        HeaderName::from_static(names::ERROR_CODE),
        HeaderName::from_static(names::REQUEST_ID),
    ];
    let cors = CorsLayer::new()
        .allow_origin(allowed)
        .allow_methods(AllowMethods::mirror_request())
        .allow_headers(AllowHeaders::mirror_request())
        .expose_headers(exposed)
        .max_age(MAX_AGE);
    routes.layer(cors)
}

impl TryFrom<String> for CorsOrigin {
    type Error = BadCorsOrigin;

    fn try_from(text: String) -> Result<CorsOrigin, BadCorsOrigin> {
        let origin = match text.trim() {
            "*" => Some("*".to_owned()),
            typed => serialised(&typed.to_ascii_lowercase()),
        };
        origin.and_then(|origin| origin.parse().ok()).map(CorsOrigin).ok_or(BadCorsOrigin(text))
    }
}

fn serialised(url: &str) -> Option<String> {
    let uri: Uri = url.parse().ok()?;
    let (scheme, host) = (uri.scheme_str()?, uri.host()?);
    if uri.path_and_query()? != "/" || url.contains(['*', '@']) {
        return None;
    }
    Some(match (scheme, uri.port_u16()) {
        (_, None) | ("http", Some(80)) | ("https", Some(443)) => format!("{scheme}://{host}"),
        (_, Some(port)) => format!("{scheme}://{host}:{port}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_gets_the_form_that_browsers_send_or_is_refused() {
        let read = |text: &str| CorsOrigin::try_from(text.to_owned()).map(|origin| origin.0);

        for text in ["https://crm.test", " HTTPS://CRM.test/ ", "https://crm.test:443"] {
            assert_eq!(read(text).unwrap(), "https://crm.test");
        }
        assert_eq!(read("http://[::1]:3000/").unwrap(), "http://[::1]:3000");
        for text in ["crm.test", "crm.test:443", "https://crm.test/app", "https://*.crm.test", "null", ""] {
            assert!(read(text).is_err(), "{text}");
        }
    }
}
