//! A billing system with an HTTP interface that returns JSON, such as PortaBilling.
//!
//! The request is a template, and JSON pointers (RFC 6901) locate the values in the response, so that a new system
//! needs no code. The system provides the account's secret and limits; `account_rules` authorises, as for the
//! accounts file. A system that authorises by itself implements `vedette.v1.Auth`.
//!
//! ```toml
//! [auth.http]
//! url = "https://billing.example.com/rest/Account/get_account_info"
//! method = "POST"
//! headers = { Authorization = "Bearer 0123456789abcdef" }
//! body = '{"params": {"id": "{user}@{host}"}}'
//!
//! [auth.http.answer]
//! found = "/account_info"                     # nothing there: the account is unknown
//! password = "/account_info/h323_password"
//! tenant = "/account_info/customer_name"
//! deny = [{ at = "/account_info/blocked", equals = "Y", reason = "Account Blocked" }]
//! ```
//!
//! For systems whose tokens expire, `auth.http.login` obtains the value of `{token}`.
//!
//! Requests that fill the template alike are decided by one response, for `auth.cache_seconds` (`fetches`).
//!
//! Redirects are not followed. A status other than 2xx is an error, unless it is in `unknown_status`.

mod fetches;
mod mapping;
mod session;
mod template;
mod values;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use fetches::{Fetched, Fetches};
use http_client::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use http_client::http::{self, Request};
use http_client::{BadProxy, Bytes, HttpClient, HttpProxy, HttpRequest, Method, StatusCode, Timeouts, Uri};
pub use mapping::{Deny, Mapping};
use proto::v1::AuthoriseResponse;
use runtime::Phase;
use serde::Deserialize;
use serde_json::Value;
pub use session::Login;
use session::{Session, Token, without_query};
use template::{Escape, TOKEN, Template};
use tls::{ExternalTlsFiles, Protocol};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use super::{AccountChange, Backend, BadBackend, BillingFailure};
use crate::account_rules;
use crate::backend::billing_connector::BillingConnector;
use crate::request::AuthorisationRequest;
use crate::response::CheckedResponse;

/// The longest response, in bytes. A longer one is refused.
const MAX_ANSWER: usize = 64 * 1024;
/// Some servers send it before the JSON, which does not allow it (RFC 8259 section 8.1).
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The requests that go on after their callers have given up, and their longest time. A new connection with TLS may need longer than
/// `auth.deadline_ms`, and a request that is cancelled closes its connection, so that no request would ever succeed.
const OUTLASTING: usize = 16;
const OUTLASTING_TIME: Duration = Duration::from_secs(10);

/// The default pointer to a fault code.
const FAULT: &str = "/faultcode";
/// Characters of a fault code that a message contains.
const MAX_FAULT: usize = 128;

/// The request to the system, and the locations of the values in its response.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HttpBillingConfig {
    /// A template, as `body`. Placeholders are allowed after the host.
    pub url: String,
    #[serde(default = "get")]
    pub method: String,
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
    #[serde(default)]
    pub body: String,
    /// JSON pointer to a fault code; [`FAULT`] by default. A response with a fault is an error, whatever its HTTP
    /// status. In a 2xx response it is read only if this is set or there is a login, because `answer` may use the
    /// same location.
    #[serde(default)]
    pub fault: Option<String>,
    /// Obtains the value of `{token}` in `url`, `headers` and `body`.
    #[serde(default)]
    pub login: Option<Login>,
    pub answer: Mapping,
    /// The URL of a forward proxy for the requests and the login.
    #[serde(default)]
    pub proxy: Option<String>,
}

/// Why the settings are invalid.
#[derive(Debug, PartialEq, thiserror::Error)]
pub enum BadHttpConfig {
    #[error(
        "`auth.http.{0}` is {1:?}, which is not a URL like https://billing.example.com/account?id={{user}}"
    )]
    Url(&'static str, String),
    #[error("`auth.http.url` has a placeholder in its host: clients would choose who is asked")]
    HostChosen,
    #[error("`auth.http.{0}` has the placeholder {{{1}}}; there are {names}", names = template::NAMES.join(", "))]
    Placeholder(&'static str, String),
    #[error("`auth.http.{0}` {1:?} is not an HTTP method")]
    Method(&'static str, String),
    #[error("`auth.http.{0}`: {1:?} cannot be sent")]
    Header(&'static str, String),
    #[error("`auth.http.answer`: {0:?} is not a JSON pointer such as /account/password")]
    Pointer(String),
    #[error("`auth.http.login`: {0:?} is not a JSON pointer such as /access_token")]
    LoginPointer(String),
    #[error("`auth.http.fault`: {0:?} is not a JSON pointer such as /faultcode")]
    FaultPointer(String),
    #[error(
        "`auth.http.{0}` has the placeholder {{token}}, which is the token of `auth.http.login`: add that table"
    )]
    NoLogin(&'static str),
    #[error(
        "`auth.http.login` gets a token that is not sent: write {{token}} where it belongs, such as \
         headers = {{ Authorization = \"Bearer {{token}}\" }}"
    )]
    TokenUnused,
    #[error("`auth.http.answer` needs a `password`, an `ha1_md5`, an `ha1_sha256` or an `ha1_sha512_256`")]
    NoSecret,
    #[error("`auth.http.proxy`: {0}")]
    Proxy(BadProxy),
}

pub struct HttpJson {
    client: JsonClient,
    connector: BillingConnector,
    proxy: Option<HttpProxy>,
    /// The configured URL.
    origin: String,
    method: Method,
    url: Template,
    headers: HeaderMap,
    /// Headers that contain `{token}`.
    token_headers: Vec<(HeaderName, String)>,
    body: Template,
    answer: Mapping,
    session: Option<Session>,
    life: Duration,
    fetches: Fetches,
}

#[derive(Clone)]
struct JsonClient {
    client: HttpClient,
    outlasting: Arc<Semaphore>,
    /// Runs the exchanges that may outlast their request.
    exchanges: Phase,
    /// JSON pointer to the fault code.
    fault: String,
    /// Whether a 2xx response may contain a fault.
    has_faults_in_success: bool,
}

/// A response with any status.
struct Reply {
    status: StatusCode,
    fault: Option<String>,
    json: Result<Value, BillingFailure>,
}

fn get() -> String {
    "GET".into()
}

impl HttpJson {
    pub fn new(
        config: HttpBillingConfig,
        files: ExternalTlsFiles,
        life: Duration,
        exchanges: Phase,
    ) -> Result<HttpJson, BadBackend> {
        // The files apply to both URLs, and are an error only if neither uses TLS.
        let login_url =
            config.login.as_ref().map(|login| &login.url).filter(|url| url.starts_with("https://"));
        let connector = BillingConnector::to(login_url.unwrap_or(&config.url), files)?;
        let has_faults_in_success = config.fault.is_some() || config.login.is_some();
        let fault = config.fault.unwrap_or_else(|| FAULT.to_owned());
        if !fault.starts_with('/') {
            return Err(BadHttpConfig::FaultPointer(fault).into());
        }
        if config.answer.tenant.is_some() && config.answer.presentity_tenant.is_none() {
            tracing::warn!(
                "`auth.http.answer` has `tenant` without `presentity_tenant`, so users of one domain see each other whatever their tenants"
            );
        }
        let body = Template::parse(&config.body, Escape::Json)
            .map_err(|name| BadHttpConfig::Placeholder("body", name))?;
        let proxy =
            config.proxy.as_deref().map(HttpProxy::parse).transpose().map_err(BadHttpConfig::Proxy)?;
        let client = match proxy.clone() {
            Some(proxy) => HttpClient::through(proxy, connector.connector(Protocol::Http)),
            None => HttpClient::new(connector.connector(Protocol::Http)),
        };
        let mut http = HttpJson {
            origin: config.url.clone(),
            client: JsonClient {
                client,
                outlasting: Arc::new(Semaphore::new(OUTLASTING)),
                exchanges,
                fault,
                has_faults_in_success,
            },
            connector,
            proxy,
            method: Method::from_bytes(config.method.to_ascii_uppercase().as_bytes())
                .map_err(|_| BadHttpConfig::Method("method", config.method.clone()))?,
            url: url(&config.url)?,
            headers: headers("headers", &config.headers, !config.body.is_empty())?,
            token_headers: Vec::new(),
            body,
            answer: config.answer.checked()?,
            session: config.login.map(Session::new).transpose()?,
            life,
            fetches: Fetches::new(life),
        };
        http.place_token(config.headers)?;
        Ok(http)
    }

    /// Finds the headers with the token. Without a login all headers are constant.
    fn place_token(&mut self, headers: BTreeMap<String, String>) -> Result<(), BadHttpConfig> {
        let placeholder = format!("{{{TOKEN}}}");
        let templates = [("url", &self.url), ("body", &self.body)];
        let in_template = templates.into_iter().find(|(_, template)| template.has_token());
        if self.session.is_none() {
            return in_template.map_or(Ok(()), |(key, _)| Err(BadHttpConfig::NoLogin(key)));
        }
        let with_token = headers.into_iter().filter(|(_, value)| value.contains(&placeholder));
        for (name, value) in with_token {
            let name = HeaderName::try_from(&name).map_err(|_| BadHttpConfig::Header("headers", name))?;
            self.headers.remove(&name);
            self.token_headers.push((name, value));
        }
        match in_template.is_none() && self.token_headers.is_empty() {
            true => Err(BadHttpConfig::TokenUnused),
            false => Ok(()),
        }
    }

    /// Returns what distinguishes the HTTP request for `request` from others. A URL has no space, and the headers depend on no request.
    fn fetch_key(&self, request: &AuthorisationRequest) -> String {
        format!("{}{} {}", key_prefix(request), self.url.filled(request, ""), self.body.filled(request, ""))
    }

    /// Requests the account, and keeps a copy of a valid response.
    async fn fetch(
        &self,
        key: &str,
        request: &AuthorisationRequest,
        deadline: Duration,
    ) -> Result<Fetched, BillingFailure> {
        let reply = match &self.session {
            Some(session) => self.ask_logged_in(session, request, deadline).await?,
            None => self.ask(request, "").await?,
        };
        let fetched = if self.is_unknown(&reply) { None } else { Some(reply.answer()?) };
        let is_valid = |response| CheckedResponse::check(response, request, self.digests()).is_ok();
        // A copy of faulty data would outlast their repair at billing.
        if self.response(fetched.as_ref(), request, self.life).is_ok_and(is_valid) {
            self.fetches.keep(key, &fetched);
        } else {
            self.fetches.forget(key);
        }
        Ok(fetched)
    }

    /// Decides a request by the JSON about its account; `None` stands for an unknown account.
    fn response(
        &self,
        json: Option<&Value>,
        request: &AuthorisationRequest,
        life: Duration,
    ) -> Result<AuthoriseResponse, BillingFailure> {
        let Some(json) = json else { return Ok(account_rules::authorise(request, None, None, life)) };
        let response = match self.answer.read(json, request)? {
            mapping::Read::Unknown => account_rules::authorise(request, None, None, life),
            mapping::Read::Denied(denial, account) => account_rules::denied(request, &account, denial),
            mapping::Read::Account(account, presentity) => AuthoriseResponse {
                unknown_presentity: self.answer.lacks_presentity(json),
                ..account_rules::authorise(request, Some(&account), presentity.as_ref(), life)
            },
        };
        Ok(AuthoriseResponse { cache_seconds: life.as_secs() as u32, ..response })
    }

    fn http_request(&self, request: &AuthorisationRequest, token: &str) -> Result<HttpRequest, http::Error> {
        let body = Bytes::from(self.body.filled(request, token));
        let uri = Uri::try_from(self.url.filled(request, token))?;
        let mut http_request = Request::builder().method(self.method.clone()).uri(uri).body(body)?;
        http_request.headers_mut().clone_from(&self.headers);
        for (name, value) in &self.token_headers {
            let mut value = HeaderValue::try_from(value.replace(&format!("{{{TOKEN}}}"), token))?;
            value.set_sensitive(true);
            http_request.headers_mut().insert(name.clone(), value);
        }
        Ok(http_request)
    }

    async fn ask(&self, request: &AuthorisationRequest, token: &str) -> Result<Reply, BillingFailure> {
        let http_request =
            self.http_request(request, token).map_err(|error| BillingFailure::Bad(error.to_string()))?;
        self.client.send(http_request).await
    }

    /// Sends the request with the present token, and once more with the next one if the token is refused.
    async fn ask_logged_in(
        &self,
        session: &Session,
        request: &AuthorisationRequest,
        deadline: Duration,
    ) -> Result<Reply, BillingFailure> {
        let until = Instant::now() + deadline * 9 / 10;
        let account = &request.account;
        let ask = async |token: &Arc<Token>| {
            let reply = self.ask(request, &token.text).await?;
            let is_refused = !self.is_unknown(&reply) && session.is_token_refused(&reply);
            if !is_refused {
                session.record_accepted(token, account);
            }
            Ok((reply, is_refused))
        };
        let token = session.token().await?;
        let (reply, is_refused) = ask(&token).await?;
        if !is_refused || !session.reject(&token, account) {
            return Ok(reply);
        }
        let again = async { Ok(ask(&session.token_after(&token).await?).await?.0) };
        // If there is no new token in time, the refusal is returned: the system has answered, so this is not a
        // timeout.
        timeout_at(until, again).await.unwrap_or(Ok(reply))
    }

    fn is_unknown(&self, reply: &Reply) -> bool {
        self.answer.unknown_status.contains(&reply.status.as_u16())
    }
}

impl JsonClient {
    async fn send(&self, http_request: HttpRequest) -> Result<Reply, BillingFailure> {
        let Ok(place) = self.outlasting.clone().try_acquire_owned() else {
            return self.exchange(http_request).await;
        };
        let client = self.clone();
        let (mut sender, reply) = oneshot::channel();
        self.exchanges.spawn("HTTP exchange with billing", async move {
            let _place = place;
            let mut exchange = std::pin::pin!(client.exchange(http_request));
            tokio::select! {
                reply = &mut exchange => drop(sender.send(reply)),
                () = sender.closed() => drop(timeout(OUTLASTING_TIME, exchange).await),
            }
        });
        reply.await.unwrap_or_else(|_| Err(BillingFailure::Unanswered("the adapter stops".into())))
    }

    async fn exchange(&self, http_request: HttpRequest) -> Result<Reply, BillingFailure> {
        let response = self.client.send(http_request, Timeouts::default()).await;
        let mut response = response.map_err(|error| BillingFailure::Unanswered(error.to_string()))?;
        let status = response.status;
        let json = match response.read(MAX_ANSWER).await {
            Ok(body) => read(&body),
            Err(error) => Err(BillingFailure::Bad(format!("the answer broke off or is too long: {error}"))),
        };
        let may_have_fault = self.has_faults_in_success || !status.is_success();
        let fault = json.as_ref().ok().filter(|_| may_have_fault).and_then(|json| json.pointer(&self.fault));
        let fault = fault.filter(|fault| !values::is_nothing(fault) && values::number(fault) != Some(0.0));
        let fault = fault.and_then(values::text).map(|code| printable(&code));
        Ok(Reply { status, fault, json })
    }
}

impl Reply {
    /// Describes an error in one line: "HTTP 500 Internal Server Error, fault Server.Session.auth_failed".
    fn reason(&self) -> String {
        let fault = self.fault.as_ref().map_or_else(String::new, |code| format!(", fault {code}"));
        format!("HTTP {}{fault}", self.status)
    }

    /// Returns the JSON of a successful response.
    fn answer(self) -> Result<Value, BillingFailure> {
        match self.status {
            StatusCode::TOO_MANY_REQUESTS
            | StatusCode::BAD_GATEWAY
            | StatusCode::SERVICE_UNAVAILABLE
            | StatusCode::GATEWAY_TIMEOUT => Err(BillingFailure::Unanswered(self.reason())),
            status if !status.is_success() || self.fault.is_some() => Err(BillingFailure::Bad(self.reason())),
            _ => self.json,
        }
    }
}

#[tonic::async_trait]
impl Backend for HttpJson {
    async fn authorise(
        &self,
        request: &AuthorisationRequest,
        deadline: Duration,
    ) -> Result<AuthoriseResponse, BillingFailure> {
        // Another call may have fetched the account while this call was queued.
        if let Some(response) = self.authorise_by_copy(request) {
            return Ok(response);
        }
        let key = self.fetch_key(request);
        let fetched = self.fetches.share(&key, self.fetch(&key, request, deadline)).await?;
        let response = self.response(fetched.as_ref(), request, self.life);
        // The account may be blocked now, so the copies for its other requests must not grant anything.
        if matches!(response, Err(BillingFailure::Unclear(_))) {
            self.fetches.forget_all(&key_prefix(request));
        }
        response
    }

    fn authorise_by_copy(&self, request: &AuthorisationRequest) -> Option<AuthoriseResponse> {
        let (fetched, left) = self.fetches.find(&self.fetch_key(request))?;
        // The response ends with its copy. With a whole lifetime a block would act only after twice `auth.cache_seconds`.
        let response = self.response(fetched.as_ref(), request, left).ok()?;
        // The holder may be a former user by now, whose id would erase the present user.
        Some(AuthoriseResponse { holder: None, ..response })
    }

    async fn reach(&self) -> std::io::Result<()> {
        let Some(proxy) = &self.proxy else {
            return self.connector.reach(&self.origin, Protocol::Http).await;
        };
        let uri = Uri::try_from(self.url.sample()).map_err(std::io::Error::other)?;
        proxy.connect(&self.connector.connector(Protocol::Http), &uri).await.map(drop)
    }

    /// The system reports no changes: answers are cached for their lifetime.
    async fn follow(&self, _: mpsc::Sender<AccountChange>) {
        let logged_in = async {
            if let Some(session) = &self.session {
                session.keep(&self.client).await;
            }
        };
        tokio::join!(self.connector.keep_fresh(), logged_in);
    }
}

/// Returns the beginning of the fetch keys of the request's account. An account has no control character.
fn key_prefix(request: &AuthorisationRequest) -> String {
    format!("{}\n", request.account)
}

fn read(body: &[u8]) -> Result<Value, BillingFailure> {
    let body = body.trim_prefix(BYTE_ORDER_MARK);
    serde_json::from_slice(body)
        .map_err(|error| BillingFailure::Bad(format!("the answer is not JSON: {error}")))
}

fn printable(code: &str) -> String {
    code.chars().filter(|char| !char.is_control()).take(MAX_FAULT).collect()
}

fn url(text: &str) -> Result<Template, BadHttpConfig> {
    let bad = || BadHttpConfig::Url("url", without_query(text).to_owned());
    let authority = text.strip_prefix("http://").or_else(|| text.strip_prefix("https://")).ok_or_else(bad)?;
    let (authority, _) = authority.split_once(['/', '?']).unwrap_or((authority, ""));
    if authority.contains('{') {
        return Err(BadHttpConfig::HostChosen);
    }
    let template =
        Template::parse(text, Escape::Url).map_err(|name| BadHttpConfig::Placeholder("url", name))?;
    let uri = Uri::try_from(template.sample()).map_err(|_| bad())?;
    uri.host().filter(|host| !host.is_empty()).map(|_| template).ok_or_else(bad)
}

/// `key` is the name of the setting, for errors.
fn headers(
    key: &'static str,
    given: &BTreeMap<String, String>,
    has_body: bool,
) -> Result<HeaderMap, BadHttpConfig> {
    let mut headers = HeaderMap::new();
    if has_body {
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    }
    for (name, value) in given {
        let bad = || BadHttpConfig::Header(key, name.clone());
        let mut value = HeaderValue::from_str(value).map_err(|_| bad())?;
        value.set_sensitive(true);
        headers.insert(HeaderName::try_from(name).map_err(|_| bad())?, value);
    }
    Ok(headers)
}

// Every field may contain a secret.
impl fmt::Debug for HttpBillingConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Config {{ {} }}", without_query(&self.url))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(text: &str) -> HttpBillingConfig {
        toml::from_str(text).unwrap()
    }

    fn refusal(url: &str, rest: &str) -> String {
        let text = format!("url = \"{url}\"\n{rest}\n[answer]\npassword = \"/pw\"");
        let supervisor = runtime::Supervisor::default();
        let made = HttpJson::new(
            config(&text),
            ExternalTlsFiles::default(),
            Duration::ZERO,
            supervisor.phase("exchanges"),
        );
        made.err().map(|bad| bad.to_string()).unwrap_or_default()
    }

    #[tokio::test]
    async fn a_connection_whose_first_answer_was_late_serves_the_next_request() {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let http = config(&format!("url = \"{url}\"\n[answer]\npassword = \"/pw\""));
        let supervisor = runtime::Supervisor::default();
        let client =
            HttpJson::new(http, ExternalTlsFiles::default(), Duration::ZERO, supervisor.phase("exchanges"))
                .unwrap()
                .client;
        let send = || client.send(Request::get(&url).body(Bytes::new()).unwrap());
        let (answer, mut request) = (b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", [0; 1_024]);
        let asked = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            assert_ne!(socket.read(&mut request).await.unwrap(), 0);
            socket
        };
        let mut socket = tokio::select! {
            socket = asked => socket,
            _ = send() => panic!("nothing was answered"),
        };
        socket.write_all(answer).await.unwrap();
        drop(client.outlasting.acquire_many(OUTLASTING as u32).await);

        let answered = async {
            assert_ne!(socket.read(&mut request).await.unwrap(), 0, "the connection is closed");
            socket.write_all(answer).await.unwrap();
        };

        assert!(tokio::join!(send(), answered).0.is_ok());
    }

    #[test]
    fn invalid_settings_are_refused_in_one_line() {
        let url = "http://billing.test/account?id={user}";
        assert_eq!(refusal(url, ""), "");
        for (url, rest, expected) in [
            ("billing.test/{user}", "", "is not a URL like"),
            ("http://", "", "is not a URL like"),
            ("http://{host}/account", "", "clients would choose who is asked"),
            ("http://billing.test?{nonce}", "", "the placeholder {nonce}; there are account, user"),
            (url, "body = '{\"id\": \"{usr}\"}'", "`auth.http.body` has the placeholder {usr}"),
            (url, "method = \"GET IT\"", "is not an HTTP method"),
            (url, "headers = { \"X Y\" = \"z\" }", "`auth.http.headers`: \"X Y\" cannot be sent"),
            (url, "body = '{token}'", "add that table"),
            (url, "login = { url = \"http://b.test\", token = \"/t\" }", "write {token} where it belongs"),
            (url, "proxy = \"socks5://proxy.test\"", "`auth.http.proxy`: a proxy with the scheme socks5"),
            (url, "fault = \"code\"", "\"code\" is not a JSON pointer"),
        ] {
            let refusal = refusal(url, rest);
            assert!(refusal.contains(expected) && refusal.lines().count() == 1, "{refusal:?}");
        }
    }

    #[tokio::test]
    async fn requests_and_the_check_of_the_server_pass_through_the_proxy() {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((mut socket, _)) = listener.accept().await {
                let _ = socket.write_all(b"HTTP/1.1 403 Forbidden\r\n\r\n").await;
                let _ = socket.read_to_end(&mut Vec::new()).await;
            }
        });
        let url = format!("http://{address}/account");
        let text = format!("url = \"{url}\"\nproxy = \"{address}\"\n[answer]\npassword = \"/pw\"");
        let supervisor = runtime::Supervisor::default();
        let http = HttpJson::new(
            config(&text),
            ExternalTlsFiles::default(),
            Duration::ZERO,
            supervisor.phase("exchanges"),
        )
        .unwrap();

        let reached = http.reach().await.unwrap_err().to_string();
        let sent = http.client.send(Request::get(url).body(Bytes::new()).unwrap()).await;

        assert!(
            reached.starts_with(&format!("the proxy answers 403 Forbidden to CONNECT {address}")),
            "{reached}"
        );
        assert!(matches!(sent, Err(BillingFailure::Unanswered(reason)) if reason == reached));
    }

    #[test]
    fn headers_are_kept_out_of_logs() {
        let text =
            "url = \"http://b.test\"\nheaders = { Authorization = \"hunter2\" }\n[answer]\npassword = \"/p\"";

        let config = config(text);
        let headers = headers("headers", &config.headers, false).unwrap();
        assert!(!format!("{headers:?} {config:?}").contains("hunter2"));
    }
}
