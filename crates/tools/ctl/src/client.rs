//! Sends requests for the routes of `http_api`, and turns every error into a [`Failure`].

use std::io::Write;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_api::names::{TENANT, WARNING};
use http_api::{RouteCall, RoutePace, json, routes};
use http_client::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, LOCATION, USER_AGENT};
use http_client::{HttpClient, HttpError, HttpRequest, HttpResponse, Method, StatusCode, Timeouts, http};
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use url::{Position, Url};

pub use self::route::Route;
use super::API_VARIABLE;
use super::backup_progress::size;
use super::failure::Failure;
use super::terminal::Progress;
use super::token::{Token, TokenSource};

mod route;

/// The server answers within 5 s, at least with an error.
const ANSWER: Timeouts = Timeouts::total(Duration::from_secs(10));
/// Event streams, exports and backups have data at least every 10 s.
const STREAM: Timeouts = Timeouts { total: None, idle: Some(Duration::from_secs(25)) };
/// The server answers an import or a calendar file after long work.
const UPLOAD: Timeouts = Timeouts { total: None, idle: Some(Duration::from_secs(180)) };
/// In bytes; the watchers of a presentity, the longest answer, have some megabytes.
pub const MAX_ANSWER: usize = 1 << 30;
/// Of a reverse proxy; the API itself does not redirect.
const MAX_REDIRECTS: usize = 10;
/// By this name the audit log has the door `ctl`.
const PRODUCT: &str = concat!("vedette-ctl/", env!("CARGO_PKG_VERSION"));
/// The origin of the token of a [`LocalApi`](super::LocalApi).
const OF_LOCAL_API: &str = "this process";

pub struct Client {
    http: HttpClient,
    api: Url,
    /// Sent with every request if there is one; some servers require it for reads.
    token: TokenSource,
    /// Every request is limited to this tenant.
    tenant: Option<String>,
}

/// The content of a request; empty for none.
#[derive(Default)]
struct Body {
    bytes: Bytes,
    /// The media type.
    kind: &'static str,
    /// The media type of the answer, if it is not JSON.
    accept: Option<&'static str>,
}

impl Client {
    pub fn new(api: &str) -> Result<Client, Failure> {
        Client::by(&Route::default(), api)
    }

    /// `api` may have a path, below which a reverse proxy serves the API.
    pub fn by(route: &Route, api: &str) -> Result<Client, Failure> {
        let is_from_variable = std::env::var(API_VARIABLE).is_ok_and(|value| value == api);
        let typed = if is_from_variable { format!("{API_VARIABLE}={api}") } else { format!("--api {api}") };
        let usage = |reason: &str| Failure::Usage(format!("{typed}: {reason}"));
        let api = Url::parse(api).map_err(|_| usage("write it as http://HOST:PORT or https://HOST/PATH"))?;
        if !matches!(api.scheme(), "http" | "https") || api.host_str().is_none() {
            return Err(usage("only HTTP is supported; write it as http://HOST:PORT or https://HOST/PATH"));
        }
        Ok(Client { http: route.client()?, token: TokenSource::of(&api), api, tenant: None })
    }

    pub fn within_tenant(self, tenant: Option<String>) -> Client {
        Client { tenant, ..self }
    }

    /// Replaces the token.
    pub fn with_token(self, text: String) -> Client {
        self.with_token_from(OF_LOCAL_API.to_owned(), text)
    }

    pub fn with_token_from(self, origin: String, text: String) -> Client {
        Client { token: TokenSource::Fixed(Token { text, origin }), ..self }
    }

    #[cfg(test)]
    pub fn with_token_file(self, file: std::path::PathBuf) -> Client {
        Client { token: TokenSource::File(file), ..self }
    }

    /// Returns whether the API runs in this process, and so ends with the command.
    pub fn is_local(&self) -> bool {
        self.token.read().is_ok_and(|token| token.origin == OF_LOCAL_API)
    }

    pub fn has_token(&self) -> bool {
        self.token.read().is_ok()
    }

    /// Returns the URL for messages.
    pub fn api(&self) -> &str {
        self.api.as_str().trim_end_matches('/')
    }

    /// Returns the reply to a request, and prints the warning in its header.
    pub async fn call<Query, Sent, Reply: DeserializeOwned>(
        &self,
        call: impl Into<RouteCall<Query, Sent, Reply>>,
    ) -> Result<Reply, Failure> {
        let response = self.open(call).await?;
        show_warning(&response);
        self.decoded(response).await
    }

    /// Returns the response to a request before its body is read, if it is a success.
    pub fn open<Query, Sent, Reply>(
        &self,
        call: impl Into<RouteCall<Query, Sent, Reply>>,
    ) -> BoxFuture<'_, Result<HttpResponse, Failure>> {
        Box::pin(self.open_untyped(call.into().untyped()))
    }

    async fn open_untyped(&self, call: RouteCall<(), (), ()>) -> Result<HttpResponse, Failure> {
        let RouteCall { route, path, parameters, content, accept, .. } = call;
        if route.is_write() {
            self.require_token().await?;
        }
        let mut url = self.url(&Vec::from_iter(path.iter().map(String::as_str)))?;
        if !parameters.is_empty() {
            url.query_pairs_mut().extend_pairs(parameters);
        }
        let timeouts = match route.pace {
            RoutePace::Prompt => ANSWER,
            RoutePace::Stream => STREAM,
            RoutePace::Upload => UPLOAD,
        };
        let method = route.method.as_str().parse().expect("the routes have methods of HTTP");
        let (kind, bytes) = content.unwrap_or_default();
        self.send(method, url, Body { bytes: bytes.into(), kind, accept }, timeouts).await
    }

    /// Writes a reply of any length as it arrives.
    pub async fn export<Query, Sent, Reply>(
        &self,
        mut call: RouteCall<Query, Sent, Reply>,
        out: &mut dyn Write,
    ) -> Result<(), Failure> {
        call.route.pace = RoutePace::Stream;
        let mut response = self.open(call).await?;
        show_warning(&response);
        let (mut progress, mut written) = (Progress::of_output(), 0);
        let broken = |error: HttpError| Failure::Unreachable {
            stage: error.stage(),
            api: self.api().into(),
            reason: format!("the export is incomplete: {error}"),
        };
        while let Some(bytes) = response.chunk().await.map_err(broken)? {
            out.write_all(&bytes)?;
            written += bytes.len() as u64;
            progress.show_line(|| format!("{} exported", size(written)));
        }
        Ok(out.flush()?)
    }

    /// Fails without a token, but blames the token only if Vedette answers. `vedette up` removes its token file when it stops, so a
    /// missing token more often means that no server runs.
    pub async fn require_token(&self) -> Result<(), Failure> {
        let Err(missing) = self.token.read() else { return Ok(()) };
        match self.open(routes::STATUS).await {
            Ok(_) | Err(Failure::Refused { .. }) => Err(Failure::Usage(missing)),
            Err(failure) => Err(failure),
        }
    }

    /// Returns the response if it is a success.
    async fn send(
        &self,
        method: Method,
        mut url: Url,
        body: Body,
        timeouts: Timeouts,
    ) -> Result<HttpResponse, Failure> {
        let (mut redirects, begun) = (0..MAX_REDIRECTS, Instant::now());
        let response = loop {
            let timeouts = Timeouts {
                total: timeouts.total.map(|total| total.saturating_sub(begun.elapsed())),
                ..timeouts
            };
            let response = self.http.send(self.request(&method, &url, &body)?, timeouts).await;
            let response = response.map_err(|error| self.unreachable(&error))?;
            match redirect(&method, &url, &response).zip(redirects.next()) {
                Some((to, _)) => url = to,
                None => break response,
            }
        };
        let kind = response.headers.get(CONTENT_TYPE).map_or(&[][..], |kind| kind.as_bytes());
        if response.status.is_success() && kind.starts_with(b"text/html") {
            return Err(Failure::NotVedette {
                api: self.api().into(),
                reason: "it answered with a web page".into(),
            });
        }
        if response.status.is_success() {
            return Ok(response);
        }
        let mut failure = self.refusal(response).await;
        if let Failure::Refused { status: 401, refusal } = &mut failure {
            refusal.hint = match self.token.read() {
                _ if url.origin() != self.api.origin() => {
                    format!(
                        "--api redirects to {}, which gets no token; use that server",
                        url.origin().ascii_serialization()
                    )
                }
                Ok(Token { origin, .. }) => {
                    format!("the token is from {origin}; set VEDETTE_TOKEN to a token of this server")
                }
                Err(missing) => missing,
            };
        }
        Err(failure)
    }

    /// Credentials go to the server of `--api` only.
    fn request(&self, method: &Method, url: &Url, body: &Body) -> Result<HttpRequest, Failure> {
        let without_user = format!("{}://{}", url.scheme(), &url[Position::BeforeHost..Position::AfterQuery]);
        let mut request =
            http::Request::builder().method(method).uri(without_user).header(USER_AGENT, PRODUCT);
        if !body.bytes.is_empty() {
            request = request.header(CONTENT_TYPE, body.kind);
        }
        if let Some(tenant) = &self.tenant {
            request = request.header(TENANT, tenant.as_bytes());
        }
        if let Some(accept) = body.accept {
            request = request.header(ACCEPT, accept);
        }
        if url.origin() == self.api.origin() {
            // For a reverse proxy.
            let user = format!("{}:{}", self.api.username(), self.api.password().unwrap_or_default());
            if user != ":" {
                let user: Vec<u8> = percent_decode_str(&user).collect();
                request = request.header(AUTHORIZATION, format!("Basic {}", BASE64_STANDARD.encode(user)));
            }
            if let Ok(token) = self.token.read() {
                request = request.header(AUTHORIZATION, format!("Bearer {}", token.text));
            }
        }
        request.body(body.bytes.clone()).map_err(|error| {
            Failure::Usage(format!(
                "the request cannot be written ({error}): check the arguments, and that the token is one line"
            ))
        })
    }

    async fn refusal(&self, response: HttpResponse) -> Failure {
        let status = response.status;
        match self.decoded::<json::Refusal>(response).await {
            Ok(refusal) => Failure::of_api(status.as_u16(), refusal),
            // A proxy in front of the API answers in its own format when the API does not answer.
            Err(_) if status.is_server_error() => Failure::Unreachable {
                api: self.api().into(),
                reason: answered(status),
                stage: http_client::FailedStage::Other,
            },
            Err(_) => Failure::NotVedette { api: self.api().into(), reason: answered(status) },
        }
    }

    pub async fn text(&self, mut response: HttpResponse) -> Result<String, Failure> {
        let body = response.read(MAX_ANSWER).await.map_err(|error| self.unreachable(&error))?;
        Ok(String::from_utf8_lossy(&body).into_owned())
    }

    /// Reads JSON. Only 204 is read as `()`, so the log-in page of a proxy does not pass for a deletion.
    pub async fn decoded<T: DeserializeOwned>(&self, response: HttpResponse) -> Result<T, Failure> {
        let body = match response.status {
            StatusCode::NO_CONTENT => "null".to_owned(),
            _ => self.text(response).await?,
        };
        serde_json::from_str(&body)
            .map_err(|error| Failure::NotVedette { api: self.api().into(), reason: error.to_string() })
    }

    fn unreachable(&self, error: &HttpError) -> Failure {
        if tls::is_untrusted(error) {
            let api = self.api.origin().ascii_serialization();
            return Failure::Usage(format!("{api}: {error}; name the file of its CA with --api-ca"));
        }
        Failure::Unreachable { api: self.api().into(), reason: error.to_string(), stage: error.stage() }
    }

    fn url(&self, path: &[&str]) -> Result<Url, Failure> {
        // Such a segment would be dropped, and the request would be for the whole collection.
        if let Some(bad) = path.iter().find(|segment| matches!(**segment, "" | "." | "..")) {
            return Err(Failure::Usage(format!(
                "{bad:?} is not an address, a name or an id: check the arguments"
            )));
        }
        let mut url = self.api.clone();
        match url.path_segments_mut() {
            Ok(mut segments) => segments.pop_if_empty().extend(path),
            Err(()) => return Err(Failure::Usage(format!("{} cannot be the base of an API", self.api))),
        };
        Ok(url)
    }
}

fn show_warning(response: &HttpResponse) {
    crate::warn(response.headers.get(WARNING).and_then(|text| text.to_str().ok()).unwrap_or_default());
}

fn answered(status: StatusCode) -> String {
    format!("it answered {status}")
}

/// Returns where a redirect leads, if it keeps the method of the request (RFC 9110 section 15.4) and does not leave TLS.
fn redirect(method: &Method, from: &Url, response: &HttpResponse) -> Option<Url> {
    let is_followed = match response.status.as_u16() {
        307 | 308 => true,
        301 | 302 => method != Method::POST,
        303 => method == Method::GET,
        _ => false,
    };
    let location = response.headers.get(LOCATION).filter(|_| is_followed)?;
    from.join(location.to_str().ok()?)
        .ok()
        .filter(|to| to.scheme() == "https" || to.scheme() == from.scheme())
}

#[cfg(test)]
mod tests {
    use axum::extract::Path;
    use axum::http::HeaderMap;
    use axum::response::Redirect;
    use axum::routing::{delete, get};
    use axum::{Json, Router};

    use super::*;

    #[test]
    fn an_address_is_escaped_to_one_segment_of_the_path() {
        let client = Client::new("http://127.0.0.1:8080/").unwrap();

        let url = client.url(&["v1", "presence", "sip:a/b?c@vedette.test"]).unwrap();

        assert_eq!(url.as_str(), "http://127.0.0.1:8080/v1/presence/sip:a%2Fb%3Fc@vedette.test");
    }

    #[test]
    fn an_empty_or_relative_segment_is_refused() {
        let client = Client::new("http://127.0.0.1:8080/").unwrap();

        for id in ["", ".", ".."] {
            assert!(matches!(client.url(&["v1", "sessions", id]), Err(Failure::Usage(_))), "{id}");
        }
    }

    #[test]
    fn a_request_keeps_the_scheme_and_the_path_of_the_api() {
        for api in ["https://vedette.test/tools/presence", "https://vedette.test/tools/presence/"] {
            let client = Client::new(api).unwrap();

            let request = client
                .request(&Method::GET, &client.url(&["v1", "status"]).unwrap(), &Body::default())
                .unwrap();

            assert_eq!(request.uri(), "https://vedette.test/tools/presence/v1/status");
        }
    }

    #[tokio::test]
    async fn a_source_is_removed_by_its_name() {
        let removed = async |Path((presentity, source)): Path<(String, String)>| {
            Json(json::SourceChanged { presentity, source, position: "9.0".into(), ..Default::default() })
        };
        let api = Router::new().route("/v1/presence/{uri}/sources/{id}", delete(removed));
        let client =
            Client::new(&format!("http://{}", serve(api).await)).unwrap().with_token("secret".into());

        let done = client
            .call(http_api::routes::REMOVE_SOURCE.at(["alice@vedette.test", "door/phone"]))
            .await
            .unwrap();

        assert_eq!((&*done.presentity, &*done.source), ("alice@vedette.test", "door/phone"));
    }

    #[tokio::test]
    async fn a_redirect_is_followed_and_credentials_stay_with_the_server_of_the_api() {
        let credentials = get(async |headers: HeaderMap| {
            let sent = headers.get_all(AUTHORIZATION).iter().map(|value| value.to_str().unwrap().to_owned());
            Json(sent.collect::<Vec<_>>())
        });
        let other = serve(Router::new().route("/credentials", credentials.clone())).await;
        let api = Router::new()
            .route("/credentials", credentials)
            .route("/near", get(async || Redirect::temporary("/credentials")))
            .route("/far", get(async move || Redirect::temporary(&format!("http://{other}/credentials"))))
            .route("/loop", get(async || Redirect::temporary("/loop")));
        let api = format!("http://ann:p%40ss@{}", serve(api).await);
        let client = Client::new(&api).unwrap().with_token("secret".into());
        let sent = async |path| client.get::<Vec<String>>(path).await;

        assert_eq!(sent("near").await.unwrap(), ["Basic YW5uOnBAc3M=", "Bearer secret"]);
        assert_eq!(sent("far").await.unwrap(), [""; 0]);
        assert!(matches!(sent("loop").await, Err(Failure::NotVedette { .. })));
    }

    #[tokio::test]
    async fn a_missing_token_is_blamed_only_if_vedette_answers() {
        let refusal = async || (StatusCode::UNAUTHORIZED, Json(json::Refusal::default()));
        let vedette = serve(Router::new().fallback(refusal)).await;
        let other = serve(Router::new().fallback(async || axum::response::Html("<p>It works"))).await;
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();

        for (server, cause) in [
            (vedette, "requires a token"),
            (other, "is not Vedette's API"),
            (closed.local_addr().unwrap(), "no server answers"),
        ] {
            let client =
                Client { token: TokenSource::Missing, ..Client::new(&format!("http://{server}")).unwrap() };

            let write = client.call(routes::REMOVE_SOURCE.at(["alice@vedette.test", "ctl"])).await;

            let failure = write.unwrap_err().to_string();
            assert!(failure.contains(cause), "{failure}");
        }
    }

    #[test]
    fn a_user_or_a_password_alone_is_sent_too() {
        for (user, expected) in [("ann", "Basic YW5uOg=="), (":pw", "Basic OnB3")] {
            let client = Client::new(&format!("http://{user}@127.0.0.1:8080")).unwrap();

            let request = client.request(&Method::GET, &client.api, &Body::default()).unwrap();

            assert_eq!(request.headers()[AUTHORIZATION], expected);
            assert_eq!(request.uri(), "http://127.0.0.1:8080/");
        }
    }

    #[test]
    fn an_api_that_is_no_http_url_is_wrong_usage() {
        for api in ["127.0.0.1:8080", "localhost:8080", "ftp://vedette.test", "", "http://"] {
            assert!(matches!(Client::new(api), Err(Failure::Usage(_))), "{api}");
        }
    }

    impl Client {
        /// Requests a path that is no route of the API.
        pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
            self.decoded(self.send(Method::GET, self.url(&[path])?, Body::default(), ANSWER).await?).await
        }
    }

    async fn serve(routes: Router) -> std::net::SocketAddr {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(axum::serve(listener, routes).into_future());
        address
    }
}
