//! Microsoft Graph: shows the state in Teams, as the presence session of an application.
//!
//! Graph combines the sessions of a user by its own precedence: DoNotDisturb, Busy, Available, Away; what the user has chosen
//! in Teams outweighs all. So a session has the state of this server only, and is removed when it has none.
//!
//! The application needs the permissions `Presence.ReadWrite.All` and, to find users by their principal name,
//! `User.Read.All`, both as application permissions.

mod login;
mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use http_client::Bytes;
use http_client::header::{AUTHORIZATION, CONTENT_TYPE};
use http_client::http::{Method, Request, StatusCode, Uri};
use jiff::Timestamp as Date;
use login::Login;
use parking_lot::Mutex;
use presence::status::Status;
use serde_json::{Value, json};
use session::Session;
use tokio::time::Instant;

use crate::deliveries::{Delivery, DeliveryResult};
use crate::guard::{GuardedClient, Reply};
use crate::settings::{Flaw, GraphSettings};
use crate::template::{NO_EMAIL, Template, Values};
use crate::{LIMITS, reply};

/// Users whose object id is remembered. All are forgotten at the limit.
const MAX_USERS: usize = 100_000;
/// A user who was not found is looked up again after this time.
const UNKNOWN: Duration = Duration::from_secs(600);
/// Characters of an error code that a message contains.
const MAX_CODE: usize = 64;

pub struct Graph {
    login: Login,
    url: String,
    application: String,
    user: Template,
    shown: BTreeSet<Status>,
    /// Otherwise `Available` has one shortest session: a registered phone is available all night, and its session would outweigh the
    /// "away" of an idle Teams client.
    renews_available: bool,
    expiration: Duration,
    users: Mutex<BTreeMap<String, User>>,
}

#[derive(Clone)]
enum User {
    /// The object id: `presence` accepts no principal name.
    Known(String),
    UnknownUntil(Instant),
}

impl Graph {
    pub fn new(settings: &GraphSettings, client: &GuardedClient) -> Result<Graph, Flaw> {
        let minutes = settings.expiration_minutes;
        if !session::EXPIRATIONS.contains(&minutes) {
            return Err(Flaw::Expiration(minutes));
        }
        let shown = settings.statuses.iter().map(|name| {
            let status = Status::parse(name);
            status.ok_or_else(|| Flaw::Status(name.clone()))
        });
        let mut shown = shown.collect::<Result<BTreeSet<_>, _>>()?;
        // The name `busy` stands for both.
        let has_busy = settings.statuses.iter().any(|name| name.trim().eq_ignore_ascii_case("busy"));
        shown.extend(has_busy.then_some(Status::Occupied));
        if shown.is_empty() {
            shown.extend(session::SHOWN);
        }
        let url = settings.url.trim_end_matches('/').to_owned();
        let uri = client.guard().check_url(&url)?;
        Ok(Graph {
            login: Login::new(settings, &uri, client.guard())?,
            url,
            application: settings.client_id.clone(),
            user: Template::parse(&settings.user)?,
            shown,
            renews_available: !settings.statuses.is_empty(),
            expiration: Duration::from_secs(60 * minutes),
            users: Mutex::default(),
        })
    }

    pub fn names_users_by_email(&self) -> bool {
        self.user.has("email")
    }

    pub async fn deliver(&self, delivery: &Delivery, client: &GuardedClient) -> DeliveryResult {
        self.try_deliver(delivery, client).await.unwrap_or_else(|failure| failure)
    }

    async fn try_deliver(
        &self,
        delivery: &Delivery,
        client: &GuardedClient,
    ) -> Result<DeliveryResult, DeliveryResult> {
        let state = delivery.state();
        let session = match delivery {
            Delivery::Send(state) if self.shown.contains(&state.status) => Session::of(state.status),
            _ => Session::None,
        };
        let unknown = || DeliveryResult::Rejected { reason: "Microsoft Graph has no such user".into() };
        let key = state.key().ok_or_else(unknown)?;
        if self.user.lacks_email(state) {
            return Err(DeliveryResult::Rejected { reason: NO_EMAIL.into() });
        }
        let user = self.user.plain(&Values::new(state, &key, state.status.name()));
        let id = self.object_id(&user, client).await?.ok_or_else(unknown)?;

        let is_brief = state.status == Status::Available && !self.renews_available;
        let (action, body) = match session {
            Session::Set { availability, activity } => {
                let minutes =
                    if is_brief { *session::EXPIRATIONS.start() } else { self.expiration.as_secs() / 60 };
                let body = json!({
                    "sessionId": self.application,
                    "availability": availability,
                    "activity": activity,
                    "expirationDuration": format!("PT{minutes}M"),
                });
                ("setPresence", body)
            }
            Session::None => ("clearPresence", json!({ "sessionId": self.application })),
        };
        let path = format!("/users/{id}/presence/{action}");
        let reply = self.send(Method::POST, &path, Some(&body), client).await?;
        match (reply.status, session) {
            // There is no session.
            (StatusCode::NOT_FOUND, Session::None) => return Ok(DeliveryResult::Delivered { renew: None }),
            // The id may be that of a deleted user; the repeat looks it up again.
            (StatusCode::NOT_FOUND, Session::Set { .. }) => drop(self.users.lock().remove(&user)),
            (StatusCode::BAD_REQUEST, _) => {
                return Err(DeliveryResult::Rejected { reason: reason(&reply) });
            }
            _ => {}
        }
        Ok(match result(&reply) {
            DeliveryResult::Delivered { .. } => {
                DeliveryResult::Delivered { renew: session.renewal(self.expiration).filter(|_| !is_brief) }
            }
            failure => failure,
        })
    }

    /// Returns the object id of a user; `None` if there is none.
    async fn object_id(&self, user: &str, client: &GuardedClient) -> Result<Option<String>, DeliveryResult> {
        if is_object_id(user) {
            return Ok(Some(user.to_owned()));
        }
        // Each principal name has a domain. Without it `..` would lead to another resource.
        if !user.contains('@') {
            return Ok(None);
        }
        match self.users.lock().get(user) {
            Some(User::Known(id)) => return Ok(Some(id.clone())),
            Some(User::UnknownUntil(until)) if Instant::now() < *until => return Ok(None),
            _ => {}
        }
        let mut path = "/users/".to_owned();
        settings::percent_encode(user, &mut path);
        path.push_str("?$select=id");
        let reply = self.send(Method::GET, &path, None, client).await?;
        let id = match reply.status {
            status if status.is_success() => {
                let id = json(&reply).and_then(|json| json["id"].as_str().map(str::to_owned));
                let bad = || DeliveryResult::Refused {
                    reason: "the user's record has no object id".into(),
                    retry_after: None,
                };
                Some(id.filter(|id| is_object_id(id)).ok_or_else(bad)?)
            }
            // 400: the text cannot be a principal name.
            StatusCode::NOT_FOUND | StatusCode::BAD_REQUEST => None,
            _ => return Err(result(&reply)),
        };
        let found = id.clone().map_or_else(|| User::UnknownUntil(Instant::now() + UNKNOWN), User::Known);
        let mut users = self.users.lock();
        if users.len() >= MAX_USERS {
            users.clear();
        }
        users.insert(user.to_owned(), found);
        Ok(id)
    }

    /// Sends a request with the present token, and once more with the next one if the token is refused.
    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        client: &GuardedClient,
    ) -> Result<Reply, DeliveryResult> {
        let uri: Uri = format!("{}{path}", self.url).parse().expect("the path is encoded");
        let mut refused = None;
        loop {
            let token = self.login.token(refused.as_ref(), client).await?;
            let request = Request::builder()
                .method(method.clone())
                .uri(uri.clone())
                .header(AUTHORIZATION, token.clone())
                .header(CONTENT_TYPE, "application/json")
                .body(Bytes::from(body.map(Value::to_string).unwrap_or_default()))
                .expect("each part is valid");
            let reply = client.send(request, LIMITS).await?;
            if reply.status != StatusCode::UNAUTHORIZED || refused.is_some() {
                return Ok(reply);
            }
            refused = Some(token);
        }
    }
}

fn result(reply: &Reply) -> DeliveryResult {
    reply::result_of_status(reply.status, &reply.headers, code(reply).as_deref(), Date::now())
}

fn reason(reply: &Reply) -> String {
    let code = code(reply).map_or_else(String::new, |code| format!(", {code}"));
    format!("HTTP {}{code}", reply.status)
}

/// Returns the error code. The message beside it may name the user.
fn code(reply: &Reply) -> Option<String> {
    json(reply)?["error"]["code"].as_str().map(printable)
}

fn json(reply: &Reply) -> Option<Value> {
    serde_json::from_slice(reply.body.as_ref().ok().map(Bytes::as_ref)?).ok()
}

fn printable(code: &str) -> String {
    code.chars().filter(char::is_ascii_graphic).take(MAX_CODE).collect()
}

fn is_object_id(text: &str) -> bool {
    let is_in_place = |(place, byte): (usize, u8)| match place {
        8 | 13 | 18 | 23 => byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    };
    text.len() == 36 && text.bytes().enumerate().all(is_in_place)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_id_is_distinguished_from_a_principal_name() {
        assert!(is_object_id("fa8bf3dc-eca7-46b7-bad1-db199b62afc3"));
        for name in [
            "alice@contoso.test",
            "",
            "fa8bf3dceca746b7bad1db199b62afc3",
            "fa8bf3dc-eca7-46b7-bad1-db199b62af/3",
        ] {
            assert!(!is_object_id(name), "{name}");
        }
    }
}
