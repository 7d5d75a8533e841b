//! A method for each request to the API.

use std::io::Write;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http_client::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, LOCATION, USER_AGENT};
use http_client::{HttpClient, HttpError, HttpRequest, HttpResponse, Method, StatusCode, Timeouts, http};
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use serde_json::Value;
use url::{Position, Url};
use web::json;

pub use self::route::Route;
use super::backup_progress::size;
use super::failure::Failure;
use super::terminal::Progress;
use super::token::{Token, TokenSource};

mod directory;
mod route;

/// The server answers within 5 s, at least with an error.
const ANSWER: Timeouts = Timeouts::total(Duration::from_secs(10));
/// Event streams, exports and backups have data at least every 10 s.
const STREAM: Timeouts = Timeouts { total: None, silence: Some(Duration::from_secs(25)) };
/// In bytes; the watchers of a presentity, the longest answer, have some megabytes.
const MAX_ANSWER: usize = 1 << 30;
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

impl Body {
    fn json(text: String) -> Body {
        Body { bytes: text.into(), kind: "application/json", accept: None }
    }
}

impl Client {
    pub fn new(api: &str) -> Result<Client, Failure> {
        Client::by(&Route::default(), api)
    }

    /// `api` may have a path, below which a reverse proxy serves the API.
    pub fn by(route: &Route, api: &str) -> Result<Client, Failure> {
        let usage = |reason: &str| Failure::Usage(format!("--api {api}: {reason}"));
        let api = Url::parse(api).map_err(|_| usage("write it as http://HOST:PORT or https://HOST/PATH"))?;
        if !matches!(api.scheme(), "http" | "https") || api.host_str().is_none() {
            return Err(usage("only HTTP is supported; write it as http://HOST:PORT or https://HOST/PATH"));
        }
        Ok(Client { http: route.client()?, token: TokenSource::of(&api), api })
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

    pub async fn status(&self) -> Result<json::ClusterStatus, Failure> {
        self.get(&["v1", "status"], &[]).await
    }

    pub async fn presence(&self, uri: &str, consistent: bool) -> Result<json::PresentityState, Failure> {
        let query: &[_] = if consistent { &[("consistent", "true")] } else { &[] };
        self.get(&["v1", "presence", uri], query).await
    }

    pub async fn history(&self, uri: &str, query: &[(&str, &str)]) -> Result<json::History, Failure> {
        self.get(&["v1", "history", uri], query).await
    }

    /// Returns the history in a format of the API.
    pub async fn exported(&self, uri: &str, query: &[(&str, &str)]) -> Result<String, Failure> {
        let mut response = self.open(&["v1", "history", uri], query, ANSWER).await?;
        let body = response.read(MAX_ANSWER).await.map_err(|error| self.unreachable(&error))?;
        Ok(String::from_utf8_lossy(&body).into_owned())
    }

    /// Writes the histories of many presentities, without a total time-out.
    pub async fn export(&self, query: &[(&str, &str)], out: &mut impl Write) -> Result<(), Failure> {
        let sent = self.open(&["v1", "history"], query, STREAM).await;
        self.copy(sent.map_err(|failure| older_api(failure, "exports"))?, out).await
    }

    pub async fn delete_history(&self, uri: &str) -> Result<(), Failure> {
        self.delete(&["v1", "history", uri]).await
    }

    pub async fn sources(&self, uri: &str) -> Result<json::Sources, Failure> {
        self.get(&["v1", "presence", uri, "sources"], &[]).await
    }

    pub async fn watchers(&self, uri: &str) -> Result<json::Watchers, Failure> {
        self.get(&["v1", "watchers", uri], &[]).await
    }

    /// Opens an event stream, which has no end.
    pub async fn events(&self, uri: &str) -> Result<HttpResponse, Failure> {
        self.open(&["v1", "events"], &[("presentity", uri)], STREAM).await
    }

    pub async fn publish(
        &self,
        uri: &str,
        source: &str,
        body: &json::SetSource,
    ) -> Result<json::SourceChanged, Failure> {
        self.put(&["v1", "presence", uri, "sources", source], serde_json::to_string(body)?).await
    }

    pub async fn remove(&self, uri: &str, source: &str) -> Result<json::SourceChanged, Failure> {
        self.command(Method::DELETE, &["v1", "presence", uri, "sources", source]).await
    }

    pub async fn rules(&self, owner: &str) -> Result<json::Rules, Failure> {
        self.get(&["v1", "rules", owner], &[]).await.map_err(|failure| older_api(failure, "rules"))
    }

    pub async fn set_rule(&self, owner: &str, id: &str, rule: &json::Rule) -> Result<json::Rules, Failure> {
        self.put(&["v1", "rules", owner, id], serde_json::to_string(rule)?).await
    }

    pub async fn remove_rule(&self, owner: &str, id: &str) -> Result<json::Rules, Failure> {
        self.command(Method::DELETE, &["v1", "rules", owner, id]).await
    }

    pub async fn list(&self, uri: &str) -> Result<json::List, Failure> {
        self.get(&["v1", "lists", uri], &[("names", "true")]).await
    }

    pub async fn set_list(&self, uri: &str, list: &json::List) -> Result<json::List, Failure> {
        self.require_token()?;
        let mut url = self.url(&["v1", "lists", uri])?;
        url.set_query(Some("warning=true"));
        self.decoded(self.send(Method::PUT, url, Body::json(serde_json::to_string(list)?), ANSWER).await?)
            .await
    }

    pub async fn remove_list(&self, uri: &str) -> Result<(), Failure> {
        self.delete(&["v1", "lists", uri]).await
    }

    pub async fn explain(
        &self,
        watcher: &str,
        presentity: &str,
        event: &str,
    ) -> Result<json::Explanation, Failure> {
        let query = [("watcher", watcher), ("presentity", presentity), ("event", event)];
        self.get(&["v1", "explain"], &query).await.map_err(|failure| older_api(failure, "explanations"))
    }

    pub async fn call_rules(&self, uri: &str) -> Result<Value, Failure> {
        let response = self.open(&["v1", "call-rules", uri], &[], ANSWER).await;
        let response = response.map_err(|failure| older_api(failure, "call rules"))?;
        show_warning(&response);
        self.decoded(response).await
    }

    pub async fn set_call_rules(&self, uri: &str, rules: String) -> Result<Value, Failure> {
        self.put(&["v1", "call-rules", uri], rules).await
    }

    pub async fn remove_call_rules(&self, uri: &str) -> Result<(), Failure> {
        self.delete(&["v1", "call-rules", uri]).await
    }

    pub async fn decide_call(&self, called: &str, caller: &str) -> Result<json::CallDecision, Failure> {
        self.get(&["v1", "call-decision"], &[("called", called), ("caller", caller)]).await
    }

    pub async fn connectors(&self) -> Result<json::Connectors, Failure> {
        self.get(&["v1", "connectors"], &[]).await.map_err(|failure| older_api(failure, "connectors"))
    }

    pub async fn connector(&self, name: &str) -> Result<json::Connector, Failure> {
        self.get(&["v1", "connectors", name], &[]).await
    }

    pub async fn set_connector(&self, name: &str, settings: String) -> Result<json::Connector, Failure> {
        self.put(&["v1", "connectors", name], settings).await
    }

    pub async fn remove_connector(&self, name: &str) -> Result<(), Failure> {
        self.delete(&["v1", "connectors", name]).await
    }

    pub async fn pbxs(&self) -> Result<json::Pbxs, Failure> {
        self.get(&["v1", "pbxs"], &[]).await.map_err(|failure| older_api(failure, "PBXs"))
    }

    pub async fn pbx(&self, domain: &str) -> Result<json::Pbx, Failure> {
        self.get(&["v1", "pbxs", domain], &[]).await
    }

    pub async fn set_pbx(&self, domain: &str, settings: String) -> Result<json::Pbx, Failure> {
        self.put(&["v1", "pbxs", domain], settings).await
    }

    pub async fn remove_pbx(&self, domain: &str) -> Result<(), Failure> {
        self.delete(&["v1", "pbxs", domain]).await
    }

    pub async fn upgrade(&self) -> Result<json::UpgradeStatus, Failure> {
        self.get(&["v1", "upgrade"], &[]).await.map_err(|failure| older_api(failure, "upgrades"))
    }

    pub async fn finish_upgrade(&self) -> Result<json::UpgradeStatus, Failure> {
        self.command(Method::POST, &["v1", "upgrade", "finish"])
            .await
            .map_err(|failure| older_api(failure, "upgrades"))
    }

    pub async fn confirm_time(&self, time: jiff::Timestamp) -> Result<(), Failure> {
        let body = serde_json::json!({ "time": format!("{time:.0}") }).to_string();
        let answer = self.write(Method::POST, &["v1", "clock", "confirmation"], body).await;
        answer.map(drop).map_err(|failure| older_api(failure, "confirmations of the time"))
    }

    pub async fn promote(&self) -> Result<json::Promotion, Failure> {
        let body = serde_json::json!({ "first_site_is_stopped": true }).to_string();
        let answer = self.write(Method::POST, &["v1", "site", "promotion"], body).await;
        self.decoded(answer.map_err(|failure| older_api(failure, "sites"))?).await
    }

    pub async fn members(&self) -> Result<json::Members, Failure> {
        self.get(&["v1", "members"], &[]).await.map_err(|failure| older_api(failure, "members"))
    }

    pub async fn add_member(&self, name: &str) -> Result<json::Members, Failure> {
        self.command(Method::PUT, &["v1", "members", name]).await
    }

    pub async fn split_group(&self, split_from: Option<u32>) -> Result<json::GroupSplit, Failure> {
        let body = serde_json::json!(json::NewGroup { split_from }).to_string();
        self.decoded(self.write(Method::POST, &["v1", "groups"], body).await?).await
    }

    pub async fn drain_member(&self, name: &str) -> Result<json::Members, Failure> {
        self.command(Method::POST, &["v1", "members", name, "drain"]).await
    }

    pub async fn remove_member(&self, name: &str) -> Result<json::Members, Failure> {
        self.command(Method::DELETE, &["v1", "members", name]).await
    }

    /// Reads a backup without a total time-out: the server sends data at least every 5 s.
    pub async fn backup(&self) -> Result<HttpResponse, Failure> {
        self.require_token()?;
        self.open(&["v1", "backup"], &[], STREAM).await.map_err(|failure| older_api(failure, "backups"))
    }

    async fn get<T: DeserializeOwned>(&self, path: &[&str], query: &[(&str, &str)]) -> Result<T, Failure> {
        self.decoded(self.open(path, query, ANSWER).await?).await
    }

    async fn put<T: DeserializeOwned>(&self, path: &[&str], json: String) -> Result<T, Failure> {
        self.decoded(self.write(Method::PUT, path, json).await?).await
    }

    /// Sends a write without a body.
    async fn command<T: DeserializeOwned>(&self, method: Method, path: &[&str]) -> Result<T, Failure> {
        self.decoded(self.write(method, path, String::new()).await?).await
    }

    async fn delete(&self, path: &[&str]) -> Result<(), Failure> {
        match self.write(Method::DELETE, path, String::new()).await?.status {
            StatusCode::NO_CONTENT => Ok(()),
            // Such as the log-in page of a proxy.
            status => Err(Failure::NotVedette { api: self.api().into(), reason: answered(status) }),
        }
    }

    async fn open(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
        timeouts: Timeouts,
    ) -> Result<HttpResponse, Failure> {
        self.send(Method::GET, self.url_with(path, query)?, Body::default(), timeouts).await
    }

    /// Writes the body of an export as it arrives.
    async fn copy(&self, mut response: HttpResponse, out: &mut impl Write) -> Result<(), Failure> {
        show_warning(&response);
        let (mut progress, mut written) = (Progress::of_output(), 0);
        let broken = |error| Failure::Unreachable {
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

    async fn write(&self, method: Method, path: &[&str], json: String) -> Result<HttpResponse, Failure> {
        self.require_token()?;
        self.send(method, self.url(path)?, Body::json(json), ANSWER).await
    }

    fn require_token(&self) -> Result<(), Failure> {
        self.token.read().map(drop).map_err(Failure::Usage)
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
        if let Failure::Refused { status: 401, hint, .. } = &mut failure {
            *hint = match self.token.read() {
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
            Ok(json::Refusal { error, hint }) => Failure::Refused { status: status.as_u16(), error, hint },
            // A proxy in front of the API answers in its own format when the API does not answer.
            Err(_) if status.is_server_error() => {
                Failure::Unreachable { api: self.api().into(), reason: answered(status) }
            }
            Err(_) => Failure::NotVedette { api: self.api().into(), reason: answered(status) },
        }
    }

    async fn decoded<T: DeserializeOwned>(&self, mut response: HttpResponse) -> Result<T, Failure> {
        let body = response.read(MAX_ANSWER).await.map_err(|error| self.unreachable(&error))?;
        serde_json::from_slice(&body)
            .map_err(|error| Failure::NotVedette { api: self.api().into(), reason: error.to_string() })
    }

    fn unreachable(&self, error: &HttpError) -> Failure {
        if tls::is_untrusted(error) {
            let api = self.api.origin().ascii_serialization();
            return Failure::Usage(format!("{api}: {error}; name the file of its CA with --api-ca"));
        }
        Failure::Unreachable { api: self.api().into(), reason: error.to_string() }
    }

    fn url_with(&self, path: &[&str], query: &[(&str, &str)]) -> Result<Url, Failure> {
        let mut url = self.url(path)?;
        if !query.is_empty() {
            url.query_pairs_mut().extend_pairs(query);
        }
        Ok(url)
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
    crate::warn(
        response.headers.get("vedette-warning").and_then(|text| text.to_str().ok()).unwrap_or_default(),
    );
}

/// Explains a 404 of a role with an older release, whose API does not have the path.
pub fn older_api(failure: Failure, what: &str) -> Failure {
    match failure {
        Failure::Refused { status: 404, .. } => Failure::Refused {
            status: 404,
            error: format!("the role that serves this API runs an older release without support for {what}"),
            hint: "upgrade that role, then try again".into(),
        },
        failure => failure,
    }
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

        let done = client.remove("alice@vedette.test", "door/phone").await.unwrap();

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
        let sent = async |path| client.get::<Vec<String>>(&[path], &[]).await;

        assert_eq!(sent("near").await.unwrap(), ["Basic YW5uOnBAc3M=", "Bearer secret"]);
        assert_eq!(sent("far").await.unwrap(), [""; 0]);
        assert!(matches!(sent("loop").await, Err(Failure::NotVedette { .. })));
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

    async fn serve(routes: Router) -> std::net::SocketAddr {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(axum::serve(listener, routes).into_future());
        address
    }
}
