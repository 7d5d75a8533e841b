//! The HTTP role in the process of a test.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http_client::{Method, StatusCode};
use serde_json::{Value, json};
use tokio::net::TcpSocket;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use web::{ApiConfig, CallState, Rates, Rights, Token, TokenSecret, Web};

use crate::client::{self, Client};
use crate::manager::{Setup, TestManager};

/// The tokens of an operator, a tenant and a user.
pub const TOKEN: &str = "the-operators-s3cret";
pub const TENANT: &str = "the-tenants-s3cret-of-vedette";
pub const ALICE: &str = "the-s3cret-of-alice";

/// The longest wait for an event on a busy machine; after it a test fails.
pub const MAX_WAIT: Duration = Duration::from_secs(40);

/// A running HTTP role.
pub struct Api {
    pub address: SocketAddr,
    pub http: Client,
    pub shutdown: CancellationToken,
    pub server: JoinHandle<()>,
}

impl Api {
    pub async fn with_manager() -> (TestManager, Api) {
        Api::with_setup(Setup::default()).await
    }

    /// Starts the role with one manager.
    pub async fn with_setup(setup: Setup) -> (TestManager, Api) {
        let manager = TestManager::start_with(setup).await;
        let api = Api::start(&[&manager.address]).await;
        (manager, api)
    }

    pub async fn start(managers: &[&str]) -> Api {
        Api::start_with(config(managers)).await
    }

    /// Returns when a probe has found a serving manager. Before that the role knows neither the level nor the log time.
    pub async fn start_with(config: ApiConfig) -> Api {
        let api = Api::start_unprobed(config).await;
        until("the role is ready", async || api.get("/readyz").await.status() == StatusCode::OK).await;
        api
    }

    pub async fn without_managers() -> Api {
        Api::start_unprobed(config(&[&nowhere().await])).await
    }

    pub async fn start_unprobed(config: ApiConfig) -> Api {
        let web = Web::bind(config).await.unwrap();
        let (address, shutdown) = (web.address(), CancellationToken::new());
        let server = tokio::spawn(web.serve(shutdown.clone()));
        let http = Client::new();
        Api { address, http, shutdown, server }
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Sends a request, with a token if there is one. Returns the status and the JSON of the response.
    pub async fn ask(
        &self,
        method: Method,
        path: &str,
        token: impl Into<Option<&str>>,
        body: &Value,
    ) -> (StatusCode, Value) {
        let request = self.http.request(method, self.url(path)).json(body);
        let request = token.into().into_iter().fold(request, |request, token| request.bearer_auth(token));
        let response = request.send().await.unwrap();
        (response.status(), response.json().await.unwrap_or_default())
    }

    /// Sends a request of the operator, which must succeed. Repeats it after a 503, which has changed nothing.
    pub async fn operate(&self, method: Method, path: &str, body: Value) -> Value {
        let began = std::time::Instant::now();
        let (status, answer) = loop {
            let (status, answer) = self.ask(method.clone(), path, TOKEN, &body).await;
            if status != StatusCode::SERVICE_UNAVAILABLE || began.elapsed() > MAX_WAIT {
                break (status, answer);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        };
        assert!(status.is_success(), "{path}: {answer}");
        answer
    }

    /// Adds a person of the department Sales to the directory.
    pub async fn add_person(&self, user: &str, name: &str) {
        let address = format!("{user}@vedette.test");
        let person = json!({ "address": address, "name": name, "department": "Sales", "email": format!("{user}@example.com") });
        self.operate(Method::POST, "/v1/people", person).await;
    }

    /// Sets the rule of a user for all watchers.
    pub async fn set_rule(&self, user: &str, rule: Value) {
        self.operate(Method::PUT, &format!("/v1/rules/{user}@vedette.test/all"), rule).await;
    }

    pub async fn block_watchers(&self, user: &str) {
        self.set_rule(user, json!({ "handling": "block" })).await;
    }

    pub async fn show_only_availability(&self, user: &str) {
        self.set_rule(user, json!({ "handling": "allow", "shows": ["availability"] })).await;
    }

    pub async fn get(&self, path: &str) -> client::Response {
        self.http.get(self.url(path)).send().await.unwrap()
    }
}

pub fn config(managers: &[&str]) -> ApiConfig {
    ApiConfig {
        internal_tls: tls::InternalTls::plain(),
        listen: "127.0.0.1:0".parse().unwrap(),
        managers: managers.iter().map(|&address| address.into()).collect(),
        tokens: vec![
            token(TOKEN, Rights::Everything),
            token(TENANT, Rights::Domains(["vedette.test".into()].into())),
            token(ALICE, Rights::User(placement::PresentityKey::of("sip:alice@vedette.test").unwrap())),
        ],
        open_reads: None,
        rates: Rates::default(),
        trusted_proxies: vec![],
        call_state: CallState::default(),
        event_streams: 2,
        domains: vec!["vedette.test".into()],
        ready: Arc::new(|| Ok(None)),
        needs_manager: true,
        metrics: Arc::new(|| "vedette_up 1\n".into()),
        ..ApiConfig::default()
    }
}

pub fn token(secret: &str, rights: Rights) -> Token {
    Token { secret: TokenSecret::Plain(secret.into()), rights }
}

/// Returns an address that refuses connections. Its port stays bound, so that no server gets it.
pub async fn nowhere() -> String {
    let socket = Box::leak(Box::new(TcpSocket::new_v4().unwrap()));
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    socket.local_addr().unwrap().to_string()
}

/// Waits until a condition holds. Panics after a timeout.
pub async fn until(what: &str, mut so: impl AsyncFnMut() -> bool) {
    let looking = async {
        while !so().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(MAX_WAIT, looking).await.unwrap_or_else(|_| panic!("never: {what}"));
}
