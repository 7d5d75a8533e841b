//! The token of the application (OAuth 2.0 client credentials).

use std::time::Duration;

use http_client::Bytes;
use http_client::header::{CONTENT_TYPE, HeaderValue};
use http_client::http::{Request, Uri};
use jiff::Timestamp as Date;
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::info;

use super::{json, printable};
use crate::deliveries::DeliveryResult;
use crate::guard::{GuardedClient, Reply};
use crate::secret::ConnectorSecret;
use crate::settings::{Flaw, GraphSettings};
use crate::template::form;
use crate::{LIMITS, reply};

/// A token is replaced this long before it expires, or after half of its lifetime if that is shorter.
const MARGIN: Duration = Duration::from_secs(300);
/// The pause after a failed login while the present token is still valid.
const PAUSE: Duration = Duration::from_secs(60);
/// The longest lifetime in seconds that is accepted. Tokens are valid for about an hour, at most for a day.
const MAX_LIFE: u64 = 86_400;

pub struct Login {
    client: GuardedClient,
    uri: Uri,
    body: ConnectorSecret,
    token: Mutex<Option<Token>>,
    /// Held during a login, with the last failure and its time.
    in_progress: tokio::sync::Mutex<Option<(Instant, DeliveryResult)>>,
}

#[derive(Clone)]
struct Token {
    /// `Bearer ...`
    header: HeaderValue,
    replace_at: Instant,
    expires_at: Instant,
}

impl Login {
    /// `graph` is the base URL of Graph, whose host is the scope of the token.
    pub fn new(settings: &GraphSettings, graph: &Uri, client: &GuardedClient) -> Result<Login, Flaw> {
        // A value that is copied from Entra's pages often has a space at its end.
        let tenant = settings.tenant.trim();
        let client_id = settings.client_id.trim();
        let secret = settings.secret.reveal().trim();
        let mut url = format!("{}/", settings.login_url.trim_end_matches('/'));
        settings::percent_encode(tenant, &mut url);
        url.push_str("/oauth2/v2.0/token");
        let scheme = graph.scheme_str().unwrap_or("https");
        let authority = graph.authority().map_or("", |authority| authority.as_str());
        let scope = format!("{scheme}://{authority}/.default");
        for (name, value) in [("tenant", tenant), ("client_id", client_id), ("secret", secret)] {
            if value.is_empty() {
                return Err(Flaw::Missing(name));
            }
        }
        let body = form([
            ("client_id", client_id.to_owned()),
            ("scope", scope),
            ("client_secret", secret.to_owned()),
            ("grant_type", "client_credentials".to_owned()),
        ]);
        Ok(Login {
            client: client.clone(),
            uri: client.guard().check_url(&url)?,
            body: body.into(),
            token: Mutex::default(),
            in_progress: tokio::sync::Mutex::default(),
        })
    }

    /// Returns a valid token for the header Authorization, but not `refused`.
    ///
    /// There is one login at a time. Others wait for it only if the present token cannot be used.
    pub async fn token(&self, refused: Option<&HeaderValue>) -> Result<HeaderValue, DeliveryResult> {
        let asked = Instant::now();
        let current = || {
            let token = self.token.lock().clone();
            token.filter(|token| token.is_valid(Instant::now()) && Some(&token.header) != refused)
        };
        let present = current();
        let mut last_failure = match &present {
            Some(token) if asked < token.replace_at => return Ok(token.header.clone()),
            Some(token) => match self.in_progress.try_lock() {
                Ok(guard) => guard,
                Err(_) => return Ok(token.header.clone()),
            },
            None => self.in_progress.lock().await,
        };
        // Another request may have logged in, or failed to, while this one waited.
        if let Some(token) = current().filter(|token| Instant::now() < token.replace_at) {
            return Ok(token.header);
        }
        if let Some((at, failure)) = &*last_failure
            && *at >= asked
        {
            return Err(failure.clone());
        }
        match self.log_in().await {
            Ok(token) => {
                *self.token.lock() = Some(token.clone());
                Ok(token.header)
            }
            Err(failure) => {
                *last_failure = Some((Instant::now(), failure.clone()));
                let Some(mut token) = present.filter(|token| token.is_valid(Instant::now())) else {
                    return Err(failure);
                };
                token.replace_at = Instant::now() + PAUSE;
                *self.token.lock() = Some(token.clone());
                Ok(token.header)
            }
        }
    }

    async fn log_in(&self) -> Result<Token, DeliveryResult> {
        let request = Request::post(self.uri.clone())
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(Bytes::from(self.body.reveal().to_owned()))
            .expect("each part is valid");
        let now = Instant::now();
        let reply = self.client.send(request, LIMITS).await?;
        let json = json(&reply).unwrap_or_default();
        if !reply.status.is_success() {
            return Err(failure(&reply, &json));
        }
        let header =
            json["access_token"].as_str().map(|token| HeaderValue::try_from(format!("Bearer {token}")));
        let (Some(Ok(mut header)), Some(seconds)) = (header, json["expires_in"].as_u64()) else {
            let reason = "login: the answer has no `access_token` with `expires_in`".into();
            return Err(DeliveryResult::Unavailable { reason, retry_after: None });
        };
        header.set_sensitive(true);
        info!(seconds, "Logged in to Microsoft Graph");
        Ok(Token::new(header, Duration::from_secs(seconds.min(MAX_LIFE)), now))
    }
}

impl Token {
    /// `now`: the time of the request, from which the lifetime certainly counts.
    fn new(header: HeaderValue, life: Duration, now: Instant) -> Token {
        Token { header, replace_at: now + life.saturating_sub(MARGIN).max(life / 2), expires_at: now + life }
    }

    fn is_valid(&self, now: Instant) -> bool {
        now < self.expires_at
    }
}

/// Any failure of the login concerns all deliveries. The text beside the code contains ids and the time.
fn failure(reply: &Reply, json: &serde_json::Value) -> DeliveryResult {
    let code = json["error"].as_str().map(printable);
    let number = json["error_codes"][0].as_u64().map(|number| format!("AADSTS{number}"));
    let cause = (json["error"] == "invalid_client").then(|| "(`secret` is wrong or has expired)".to_owned());
    let detail: Vec<_> = [code, number, cause].into_iter().flatten().collect();
    let detail = Some(detail.join(" ")).filter(|detail| !detail.is_empty());
    match reply::result_of_status(reply.status, &reply.headers, detail.as_deref(), Date::now()) {
        DeliveryResult::Refused { reason, retry_after }
        | DeliveryResult::Unavailable { reason, retry_after } => {
            DeliveryResult::Unavailable { reason: format!("login: {reason}"), retry_after }
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_replaced_before_it_expires() {
        let now = Instant::now();
        let header = HeaderValue::from_static("Bearer t");
        for (life, replaced) in [(3599, 3299), (400, 200), (0, 0)] {
            let token = Token::new(header.clone(), Duration::from_secs(life), now);

            assert_eq!(token.replace_at - now, Duration::from_secs(replaced));
            assert_eq!(token.expires_at - now, Duration::from_secs(life));
            assert!(!token.is_valid(now + Duration::from_secs(life)));
        }
    }
}
