//! The login at a billing system whose tokens expire, as those of PortaBilling after an hour or two days.
//!
//! One task logs in: at the start, before the token expires, and when the system refuses it. Authorisation requests
//! use the present token and never log in themselves, because they time out after `auth.deadline_ms`, and a login may
//! take longer.
//!
//! A refusal may concern the requested account and not the token. So the token is used until there is another one,
//! and one account causes at most one login in a minute.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use http_client::http::Request;
use http_client::{HeaderMap, Method, Uri};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use limits::GrowingPause;
use parking_lot::Mutex;
use placement::PresentityKey;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tracing::{info, warn};

use super::{BadHttpConfig, JsonClient, Reply, headers, values};
use crate::backend::BillingFailure;
use crate::metrics;

/// The login request. It has no placeholders, and any part may be secret.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Login {
    pub url: String,
    #[serde(default = "post")]
    pub method: String,
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
    #[serde(default)]
    pub body: String,
    /// JSON pointer to the token in the response.
    pub token: String,
    /// JSON pointer to the expiry: seconds from now, Unix time, or a date and time in UTC.
    #[serde(default)]
    pub expires: Option<String>,
    /// Parts of fault codes that mean that the token has expired. HTTP 401 and 403 always do.
    #[serde(default = "faults")]
    pub faults: Vec<String>,
}

/// The timeout of a login.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause between two logins. It doubles while they fail or return tokens that are refused, because systems lock
/// users after too many logins.
const BETWEEN_LOGINS: GrowingPause = GrowingPause::new(Duration::from_secs(1), Duration::from_secs(60));
/// A token with a shorter lifetime is used until it is refused: its expiry is probably in another time zone.
const MIN_LIFETIME: Duration = Duration::from_secs(60);
/// The time for which an account that caused a login does not cause another one, unless the new token worked for it.
const REJECTION_MEMORY: Duration = Duration::from_secs(60);

pub struct Session {
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: String,
    token: String,
    expires: Option<String>,
    faults: Vec<String>,
    state: watch::Sender<State>,
    /// Whether the last login failed.
    is_failing: AtomicBool,
    /// The accounts whose refusals caused a login, with the time. Removed when a token works for the account. Logins
    /// are at least a second apart, so there are at most as many entries as seconds in [`REJECTION_MEMORY`].
    rejections: Mutex<BTreeMap<PresentityKey, Instant>>,
}

pub struct Token {
    pub text: String,
    /// The system has accepted it.
    has_worked: watch::Sender<bool>,
    /// The system has refused it, at least for one account.
    is_rejected: watch::Sender<bool>,
}

enum State {
    LoggingIn,
    /// Compared by its address, so that a refusal of an older token does not end a newer one. Kept until there is
    /// another one.
    In(Arc<Token>),
    /// Why there is no token yet.
    Failed(String),
}

fn post() -> String {
    "POST".into()
}

fn faults() -> Vec<String> {
    vec!["check_auth".into()]
}

impl Session {
    pub fn new(login: Login) -> Result<Session, BadHttpConfig> {
        let bad_url = || BadHttpConfig::Url("login.url", without_query(&login.url).to_owned());
        let uri = Uri::try_from(&login.url).map_err(|_| bad_url())?;
        if !matches!(uri.scheme_str(), Some("http" | "https")) || uri.host().is_none_or(str::is_empty) {
            return Err(bad_url());
        }
        let pointers = [Some(&login.token), login.expires.as_ref()];
        if let Some(bad) = pointers.into_iter().flatten().find(|pointer| !pointer.starts_with('/')) {
            return Err(BadHttpConfig::LoginPointer(bad.clone()));
        }
        Ok(Session {
            method: Method::from_bytes(login.method.to_ascii_uppercase().as_bytes())
                .map_err(|_| BadHttpConfig::Method("login.method", login.method.clone()))?,
            uri,
            headers: headers("login.headers", &login.headers, !login.body.is_empty())?,
            body: login.body,
            token: login.token,
            expires: login.expires,
            faults: login.faults,
            state: watch::Sender::new(State::LoggingIn),
            is_failing: AtomicBool::new(false),
            rejections: Mutex::default(),
        })
    }

    /// Returns the token. Waits for the first login, and fails at once if that failed.
    pub async fn token(&self) -> Result<Arc<Token>, BillingFailure> {
        let mut state = self.state.subscribe();
        let settled = state.wait_for(|state| !matches!(state, State::LoggingIn)).await;
        match settled.as_deref() {
            Ok(State::In(token)) => Ok(token.clone()),
            Ok(State::Failed(reason)) => {
                Err(BillingFailure::Unanswered(format!("the login failed: {reason}")))
            }
            Ok(State::LoggingIn) | Err(_) => {
                Err(BillingFailure::Unanswered("the login task has ended".into()))
            }
        }
    }

    /// Waits for a token other than this one.
    pub async fn token_after(&self, token: &Arc<Token>) -> Result<Arc<Token>, BillingFailure> {
        let mut state = self.state.subscribe();
        let is_other = |state: &State| matches!(state, State::In(present) if !Arc::ptr_eq(present, token));
        drop(state.wait_for(is_other).await);
        self.token().await
    }

    /// Returns whether a response means that the token has expired, though that may concern only one account.
    pub fn is_token_refused(&self, reply: &Reply) -> bool {
        let is_named = |code: &String| self.faults.iter().any(|part| code.contains(part.as_str()));
        matches!(reply.status.as_u16(), 401 | 403) || reply.fault.as_ref().is_some_and(is_named)
    }

    /// Records that the system accepted this token in a request about `account`.
    pub fn record_accepted(&self, token: &Token, account: &PresentityKey) {
        token.has_worked.send_if_modified(|has_worked| !std::mem::replace(has_worked, true));
        self.rejections.lock().remove(account);
    }

    /// Records that the system refused this token in a request about `account`. Returns whether to wait for another
    /// token.
    pub fn reject(&self, token: &Arc<Token>, account: &PresentityKey) -> bool {
        let mut rejections = self.rejections.lock();
        if !matches!(&*self.state.borrow(), State::In(present) if Arc::ptr_eq(present, token)) {
            return true;
        }
        if *token.is_rejected.borrow() {
            return !self.is_failing.load(Ordering::Relaxed);
        }
        let now = Instant::now();
        rejections.retain(|_, since| now.duration_since(*since) < REJECTION_MEMORY);
        if rejections.contains_key(account) {
            return false;
        }
        rejections.insert(account.clone(), now);
        token.is_rejected.send_replace(true);
        true
    }

    /// Logs in whenever it is necessary. Never returns.
    pub async fn keep(&self, client: &JsonClient) {
        let mut pause = BETWEEN_LOGINS.first;
        let mut failed = None;
        loop {
            let began = Instant::now();
            let login = timeout(LOGIN_TIMEOUT, self.log_in(client)).await;
            let login =
                login.unwrap_or_else(|_| Err(format!("no answer within {} s", LOGIN_TIMEOUT.as_secs())));
            metrics::login(login.is_ok());
            self.is_failing.store(login.is_err(), Ordering::Relaxed);
            match login {
                Ok((token, life)) => {
                    info!(seconds = life.map(|life| life.as_secs()), "Logged in to billing");
                    failed = None;
                    self.state.send_replace(State::In(token.clone()));
                    token.wait_for_end(life).await;
                    // A token that worked for any account resets the pause.
                    if timeout_at(began + pause, is_set(&token.has_worked)).await.is_ok() {
                        pause = BETWEEN_LOGINS.first;
                        sleep_until(began + pause).await;
                        continue;
                    }
                    if !*token.is_rejected.borrow() {
                        continue;
                    }
                    warn!("Billing refuses a new token");
                }
                Err(reason) => {
                    if failed.as_ref() != Some(&reason) {
                        warn!(reason, "The login to billing failed; it is tried again");
                    }
                    failed = Some(reason.clone());
                    self.state.send_if_modified(|state| {
                        let has_token = matches!(state, State::In(_));
                        if !has_token {
                            *state = State::Failed(reason);
                        }
                        !has_token
                    });
                    sleep_until(began + pause).await;
                }
            }
            pause = BETWEEN_LOGINS.after(pause);
        }
    }

    async fn log_in(&self, client: &JsonClient) -> Result<(Arc<Token>, Option<Duration>), String> {
        let request = Request::builder().method(self.method.clone()).uri(self.uri.clone());
        let mut request = request.body(self.body.clone().into()).map_err(|error| error.to_string())?;
        request.headers_mut().clone_from(&self.headers);
        let reply = client.send(request).await.map_err(|failure| failure.to_string())?;
        if !reply.status.is_success() || reply.fault.is_some() {
            return Err(reply.reason());
        }
        let json = reply.json.map_err(|failure| failure.to_string())?;
        let token = json.pointer(&self.token).and_then(values::text);
        let token = token.ok_or_else(|| format!("the answer has no token at {}", self.token))?;
        if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(format!("the value at {} is not a token", self.token));
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let life = self.expires.as_ref().and_then(|at| life(json.pointer(at)?, now));
        let [has_worked, is_rejected] = [false; 2].map(watch::Sender::new);
        let token = Token { text: token, has_worked, is_rejected };
        Ok((Arc::new(token), life.filter(|life| *life >= MIN_LIFETIME)))
    }
}

impl Token {
    /// Waits until the token is refused or has a tenth of its lifetime left, in which it is still valid during the
    /// next login.
    async fn wait_for_end(&self, life: Option<Duration>) {
        let refused = is_set(&self.is_rejected);
        match life {
            Some(life) => drop(timeout(life * 9 / 10, refused).await),
            None => refused.await,
        }
    }
}

async fn is_set(flag: &watch::Sender<bool>) {
    drop(flag.subscribe().wait_for(|is_set| *is_set).await);
}

/// Returns the remaining lifetime. `now` is the time since the Unix epoch.
fn life(expires: &Value, now: Duration) -> Option<Duration> {
    /// Distinguishes a lifetime in seconds from a Unix time: this was in 2001.
    const FIRST_TIME: f64 = 1e9;
    const FIRST_TIME_IN_MILLISECONDS: f64 = 1e12;
    let at = match values::number(expires) {
        Some(seconds) if seconds < FIRST_TIME => return Duration::try_from_secs_f64(seconds).ok(),
        Some(time) if time < FIRST_TIME_IN_MILLISECONDS => time,
        Some(time) => time / 1000.0,
        None => {
            let text = expires.as_str()?.trim();
            let in_utc = || {
                text.parse::<DateTime>().ok()?.to_zoned_datetime(TimeZone::UTC).ok().map(|at| at.timestamp())
            };
            text.parse::<Timestamp>().ok().or_else(in_utc)?.as_second() as f64
        }
    };
    Duration::try_from_secs_f64(at).ok()?.checked_sub(now)
}

/// Removes the query, which may contain a key, for messages.
pub fn without_query(url: &str) -> &str {
    url.split(['?', '#']).next().unwrap_or_default()
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Login {{ {} }}", without_query(&self.url))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_expiry_of_a_token_is_read_in_every_form() {
        let now = Duration::from_secs(1_700_000_000);
        for expires in [
            json!(3600),
            json!("3600"),
            json!(1_700_003_600),
            json!(1_700_003_600_000_u64),
            json!("2023-11-14 23:13:20"),
            json!("2023-11-14T23:13:20Z"),
            json!("2023-11-15T01:13:20+02:00"),
        ] {
            assert_eq!(life(&expires, now), Some(Duration::from_secs(3600)), "{expires}");
        }
        for expires in [json!("tomorrow"), json!(null), json!("2023-11-14 22:00:00"), json!(-5)] {
            assert_eq!(life(&expires, now), None, "{expires}");
        }
    }

    #[test]
    fn errors_about_a_login_contain_no_secret() {
        let refusal = |text: &str| {
            let login: Login = toml::from_str(text).unwrap();
            assert!(!format!("{login:?}").contains("hunter2"));
            Session::new(login).err().map(|bad| bad.to_string()).unwrap_or_default()
        };

        assert_eq!(refusal("url = \"https://b.test/login?key=hunter2\"\ntoken = \"/token\""), "");
        for (text, expected) in [
            (
                "url = \"b.test/login?key=hunter2\"\ntoken = \"/token\"",
                "`auth.http.login.url` is \"b.test/login\"",
            ),
            ("url = \"https://b.test\"\ntoken = \"token\"", "\"token\" is not a JSON pointer"),
            (
                "url = \"https://b.test\"\ntoken = \"/t\"\nmethod = \"LOG IN\"",
                "`auth.http.login.method` \"LOG IN\"",
            ),
        ] {
            let refusal = refusal(text);
            assert!(refusal.contains(expected) && !refusal.contains("hunter2"), "{refusal}");
        }
    }
}
