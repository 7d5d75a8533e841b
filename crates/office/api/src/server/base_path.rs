//! The path under which a reverse proxy offers this port, such as `/presence`.
//!
//! Routes and handlers use paths without it. Links, redirects and the cookie of the pages add [`BasePath::current`]. That is a value of
//! the request's task, because pages of refusals are rendered by `IntoResponse`, which has no access to the request.

use std::fmt;
use std::sync::Arc;

use axum::Router;
use axum::extract::{FromRequestParts, Request, State as Shared};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{Uri, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use serde::Deserialize;

use crate::server::proxies::Https;

/// The first segments of the routes. After a proxy has removed a base path with such a segment, the segment would be removed again.
const OWN_SEGMENTS: [&str; 11] =
    ["v1", "login", "logout", "me", "wall", "operator", "pages", "xcap-root", "healthz", "readyz", "metrics"];

tokio::task_local! {
    static CURRENT: BasePath;
}

/// Empty, or segments that each begin with `/`. No character needs an escape in a URL, in HTML or in a cookie.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct BasePath(Arc<str>);

/// The scheme, host and base path under which the client reached this port; only the base path if the request names no host.
pub struct BaseUrl(pub String);

#[derive(Debug, thiserror::Error)]
pub enum BadBasePath {
    #[error("{0:?} is not a path of letters, digits and -._~: write it like /presence")]
    Characters(String),
    #[error("{0:?} begins like a path of this server: choose another one, such as /presence")]
    Taken(String),
}

impl<S: Sync> FromRequestParts<S> for BaseUrl {
    type Rejection = !;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<BaseUrl, !> {
        let host = parts.headers.get(header::HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
        let scheme = if parts.extensions.get::<Https>().is_some() { "https" } else { "http" };
        let origin = host.as_ref().or(parts.uri.authority()).map(|host| format!("{scheme}://{host}"));
        Ok(BaseUrl(format!("{}{}", origin.unwrap_or_default(), BasePath::current())))
    }
}

impl BasePath {
    /// Returns the base path of the request that this task handles.
    pub fn current() -> BasePath {
        CURRENT.try_with(BasePath::clone).unwrap_or_default()
    }

    /// Serves the routes also under this path, because a proxy may pass it on or remove it.
    pub fn serve(&self, routes: Router) -> Router {
        if self.0.is_empty() {
            return routes;
        }
        Router::new().fallback_service(routes).layer(from_fn_with_state(self.clone(), remove))
    }

    /// Handles a request with this base path.
    pub async fn scope(self, request: Request, next: Next) -> Response {
        CURRENT.scope(self, next.run(request)).await
    }

    pub fn is_root(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the URI without this path; `None` if it does not begin with it.
    fn removed_from(&self, uri: &Uri) -> Option<Uri> {
        let rest = uri.path_and_query()?.as_str().strip_prefix(&*self.0)?;
        let path = match rest.chars().next() {
            Some('/') => rest.parse(),
            Some('?') | None => format!("/{rest}").parse(),
            Some(_) => return None,
        };
        let mut parts = uri.clone().into_parts();
        parts.path_and_query = Some(path.ok()?);
        Uri::from_parts(parts).ok()
    }
}

async fn remove(Shared(base): Shared<BasePath>, mut request: Request, next: Next) -> Response {
    if let Some(uri) = base.removed_from(request.uri()) {
        *request.uri_mut() = uri;
    }
    base.scope(request, next).await
}

/// The slashes at both ends are optional.
impl TryFrom<String> for BasePath {
    type Error = BadBasePath;

    fn try_from(text: String) -> Result<BasePath, BadBasePath> {
        let segments: Vec<_> = text.trim().split('/').filter(|segment| !segment.is_empty()).collect();
        let is_plain = |segment: &&str| {
            !matches!(*segment, "." | "..")
                && segment.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte))
        };
        if !segments.iter().all(is_plain) {
            return Err(BadBasePath::Characters(text));
        }
        if segments.first().is_some_and(|first| OWN_SEGMENTS.contains(first)) {
            return Err(BadBasePath::Taken(text));
        }
        Ok(BasePath(segments.iter().flat_map(|segment| ["/", segment]).collect::<String>().into()))
    }
}

impl fmt::Display for BasePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_base_path_is_read_with_any_slashes_and_cannot_lead_to_another_site() {
        let read = |text: &str| BasePath::try_from(text.to_owned()).ok().map(|base| base.to_string());

        for (text, expected) in
            [("presence", "/presence"), (" /a/b/ ", "/a/b"), ("/", ""), ("//a.test", "/a.test")]
        {
            assert_eq!(read(text).as_deref(), Some(expected));
        }
        for text in ["https://a.test/presence", "/a b", "/a;Domain=b", "/\\a.test", "/a/..", "/a\"", "/wall"]
        {
            assert_eq!(read(text), None, "{text}");
        }
    }

    #[test]
    fn only_whole_segments_are_removed() {
        let base = BasePath::try_from("/sip".to_owned()).unwrap();
        let rest = |uri: &str| base.removed_from(&uri.parse().unwrap()).map(|uri| uri.to_string());

        assert_eq!(rest("/sip/wall?of=a%40b").as_deref(), Some("/wall?of=a%40b"));
        assert_eq!(rest("http://a.test/sip").as_deref(), Some("http://a.test/"));
        assert_eq!([rest("/sips/wall"), rest("/wall")], [None, None]);
    }
}
