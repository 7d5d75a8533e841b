//! Microsoft Graph: shows the state in Teams, as the presence session of an application.
//!
//! Graph combines the sessions of a user by its own precedence: DoNotDisturb, Busy, Available, Away; what the user has chosen
//! in Teams outweighs all. So a session has the state of this server only, and is removed when it has none.
//!
//! The application needs three application permissions: `Presence.ReadWrite.All` to write, `Presence.Read.All`, which alone is
//! documented for the poll, and `User.Read.All` to list the users with their principal names and mail addresses.
//!
//! With `read` the connector also polls what its users do in Teams.
//!
//! | file | what | |
//! |---|---|---|
//! | `session` | the sessions that are written | pure |
//! | `directory` | the object ids of users | pure |
//! | `pace` | when a write may be sent | pure |
//! | `presences` | the answer to a poll | pure |
//! | `echoes` | which presence is only a session of this connector | pure |
//! | `readings` | when users are polled, and which sources they must have | pure |
//! | `reader` | the task that polls | |
//! | `login` | the token | |

mod directory;
mod echoes;
mod login;
mod pace;
mod presences;
mod reader;
mod readings;
mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use directory::{Directory, DirectoryAnswer};
pub use echoes::MAX_LAG as TEAMS_LAG;
use echoes::{Activity, Echoes, Pair};
use http_client::Bytes;
use http_client::header::{AUTHORIZATION, CONTENT_TYPE};
use http_client::http::{Method, Request, StatusCode, Uri};
use jiff::Timestamp as Date;
use login::Login;
pub use pace::WritePace;
use parking_lot::Mutex;
use placement::PresentityKey;
use presence::call::CallPhase;
use presence::status::Status;
use presence::time::Timestamp;
use presences::Presences;
pub use reader::{GroupPeople, GroupPerson, ReadingGroup, ReadingHealth, TeamsReader};
pub use readings::InheritedReading;
use serde_json::{Value, json};
use session::Session;
use tokio::time::Instant;

use crate::deliveries::{Delivery, DeliveryResult};
use crate::guard::{GuardedClient, Reply, RequestLimits};
use crate::settings::{Flaw, GraphSettings};
use crate::state::ReportedState;
use crate::template::{NAMES, NO_EMAIL, Template, Values};
use crate::{LIMITS, reply};

/// The most users in `lasting`.
const MAX_USERS: usize = 100_000;
/// A user who was not found is looked up again after this time.
const UNKNOWN: Duration = Duration::from_secs(600);
const PERMISSIONS: &str = "the application needs Presence.ReadWrite.All and User.Read.All, and Presence.Read.All for `read`, with an administrator's consent";
/// Characters of an error code that a message contains.
const MAX_CODE: usize = 64;
/// A presence also has the user's status message and automatic reply, so the limit leaves 6 KiB for each. A page of users is shorter.
const POLL_LIMITS: RequestLimits = RequestLimits { timeout: Duration::from_secs(10), body: 4 << 20 };
/// A session that is withheld during an activity in Teams is tried again after this time. The end of the activity causes a delivery
/// too, but only if it changes the user's source.
const WITHHELD: Duration = Duration::from_secs(60);

pub struct Graph {
    client: GuardedClient,
    login: Login,
    url: String,
    application: String,
    user: Template,
    shown: BTreeSet<Status>,
    /// Otherwise `Available` has one shortest session: a registered phone is available all night, and its session would outweigh the
    /// "away" of an idle Teams client.
    renews_available: bool,
    expiration: Duration,
    directory: Mutex<Directory>,
    /// Held during the request for a page, because the writers and the readers of all groups share one list.
    page_request: tokio::sync::Mutex<()>,
    /// Whether the connector also reads. Otherwise `echoes` stays empty.
    pub reads: bool,
    echoes: Mutex<Echoes>,
    /// The last accepted session of each object id, if the connector reads and the session is not renewed. Each change in Teams causes a
    /// delivery, whose request would repeat that session and use up the limit that the polls need.
    lasting: Mutex<BTreeMap<String, Session>>,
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
            // A call often rings at the desk and in Teams. If the user answers in Teams, the echo of the ring would hide that call.
            shown.extend(
                session::SHOWN.into_iter().filter(|status| !settings.read || *status != Status::Ringing),
            );
        }
        let url = settings.url.trim_end_matches('/').to_owned();
        let uri = client.guard().check_url(&url)?;
        let user = Template::parse(settings.user.trim())?;
        if settings.read && !NAMES.iter().any(|name| user.has(name)) {
            return Err(Flaw::OneUser);
        }
        Ok(Graph {
            client: client.clone(),
            login: Login::new(settings, &uri, client)?,
            url,
            application: settings.client_id.trim().to_owned(),
            user,
            shown,
            renews_available: !settings.statuses.is_empty(),
            expiration: Duration::from_secs(60 * minutes),
            directory: Mutex::default(),
            page_request: tokio::sync::Mutex::new(()),
            reads: settings.read,
            echoes: Mutex::default(),
            lasting: Mutex::default(),
        })
    }

    pub fn names_users_by_email(&self) -> bool {
        self.user.has("email")
    }

    pub async fn deliver(&self, delivery: &Delivery, pace: &WritePace) -> DeliveryResult {
        self.try_deliver(delivery, pace).await.unwrap_or_else(|failure| failure)
    }

    async fn try_deliver(
        &self,
        delivery: &Delivery,
        pace: &WritePace,
    ) -> Result<DeliveryResult, DeliveryResult> {
        let state = delivery.state();
        let session = match delivery {
            Delivery::Send(state) => self.session(state),
            Delivery::Withdraw(_) => Session::None,
        };
        let unknown = || DeliveryResult::Rejected { reason: "Microsoft Graph has no such user".into() };
        let key = state.key().ok_or_else(unknown)?;
        if self.user.lacks_email(state) {
            return Err(DeliveryResult::Rejected { reason: NO_EMAIL.into() });
        }
        let user = self.user.plain(&Values::new(state, &key, state.status.name()));
        let id = self.object_id(&user).await?.ok_or_else(unknown)?;

        if let Some(wait) = self.echoes.lock().time_until_write(&id, Pair::of(session), Instant::now()) {
            return Ok(DeliveryResult::Postponed { wait });
        }
        if self.reads {
            // A log-in that failed after `begin_write` would leave an echo to wait for, although nothing was sent.
            self.login.token(None).await?;
        }
        let is_withheld = Pair::of(session)
            .filter(|_| self.reads)
            .is_some_and(|pair| !self.echoes.lock().begin_write(&id, pair, self.expiration, Instant::now()));
        let session = if is_withheld { Session::None } else { session };
        let is_brief = state.status == Status::Available && !self.renews_available;
        let renew = if is_withheld { Some(WITHHELD) } else { session.renewal(self.expiration) };
        let delivered = DeliveryResult::Delivered { renew: renew.filter(|_| !is_brief) };
        if self.lasting.lock().get(&id) == Some(&session) {
            return Ok(delivered);
        }
        // A request without an answer may have had its effect.
        self.lasting.lock().remove(&id);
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
        pace.count_write(Instant::now());
        let reply = self.send(Method::POST, &path, Some(&body), LIMITS).await?;
        // After any other error of the server the session may have been set.
        let is_refused = reply.status.is_client_error() || reply.status == StatusCode::SERVICE_UNAVAILABLE;
        if is_refused && let Some(pair) = Pair::of(session) {
            self.echoes.lock().cancel_write(&id, pair, Instant::now());
        }
        match (reply.status, session) {
            (status, _) if status.is_success() => {}
            // There is no session.
            (StatusCode::NOT_FOUND, Session::None) => {}
            // The id may be that of a deleted user; the repeat looks it up again.
            (StatusCode::NOT_FOUND, Session::Set { .. }) => {
                self.directory.lock().remove(&user);
                return Err(result(&reply));
            }
            (StatusCode::BAD_REQUEST, _) => {
                return Err(DeliveryResult::Rejected { reason: reason(&reply) });
            }
            _ => return Err(result(&reply)),
        }
        self.echoes.lock().end_write(&id, Pair::of(session), Instant::now());
        let mut lasting = self.lasting.lock();
        if self.reads && (is_brief || session == Session::None) && lasting.len() < MAX_USERS {
            lasting.insert(id, session);
        } else {
            // A delivery for another address of this user may have inserted the id during the request.
            lasting.remove(&id);
        }
        Ok(delivered)
    }

    fn session(&self, state: &ReportedState) -> Session {
        let is_talking =
            state.calls.iter().any(|call| matches!(call.phase, CallPhase::Talking | CallPhase::Held));
        // The ring of a second call outweighs the first call. Where rings are not shown, Teams would call the user free in mid-call.
        let status = match state.status {
            Status::Ringing if is_talking && !self.shown.contains(&Status::Ringing) => Status::OnThePhone,
            status => status,
        };
        if self.shown.contains(&status) { Session::of(status) } else { Session::None }
    }

    /// Returns the address and the principal name of a person; `None` if the name needs a mail address that the person lacks.
    fn principal_name(&self, person: GroupPerson) -> Option<(PresentityKey, String)> {
        let GroupPerson { address, name, email } = person;
        let state = ReportedState {
            presentity: address.uri(),
            name,
            email,
            former_emails: Vec::new(),
            status: Status::Available,
            note: None,
            calls: Vec::new(),
            position: String::new(),
            at: Timestamp::default(),
            origin: None,
        };
        if self.user.lacks_email(&state) {
            return None;
        }
        let user = self.user.plain(&Values::new(&state, &address, state.status.name()));
        Some((address, user))
    }

    /// Returns the presences of at most [`readings::MAX_IDS`] users. The failure is `Rejected` if the ids may be its cause.
    async fn presences(&self, ids: Vec<&str>) -> Result<Presences, DeliveryResult> {
        let path = "/communications/getPresencesByUserId";
        let reply = self.send(Method::POST, path, Some(&json!({ "ids": ids })), POLL_LIMITS).await?;
        match reply.status {
            status if status.is_success() => {
                let body = reply.body.map_err(|failure| refused(failure.to_string()))?;
                presences::parse(&body).ok_or_else(|| refused("the answer is no list of presences".into()))
            }
            StatusCode::NOT_FOUND | StatusCode::BAD_REQUEST => {
                Err(DeliveryResult::Rejected { reason: reason(&reply) })
            }
            _ => Err(result(&reply)),
        }
    }

    /// Returns the status for what Graph shows of a user, unless that may be a session of this connector.
    fn status_in_teams(
        &self,
        id: &str,
        shown: Option<Activity>,
        may_have_session: bool,
        now: Instant,
    ) -> Option<Status> {
        let mut echoes = self.echoes.lock();
        if may_have_session {
            for pair in self.shown.iter().filter_map(|status| Pair::of(Session::of(*status))) {
                echoes.suspect(id, pair, now);
            }
        }
        echoes.read(id, shown, now).map(Activity::status)
    }

    /// Returns the object id of a user in lower case; `None` if there is none.
    async fn object_id(&self, user: &str) -> Result<Option<String>, DeliveryResult> {
        if let DirectoryAnswer::Id(id) = self.find(user, false) {
            return Ok(id);
        }
        let allows_single_lookup = self.directory.lock().allows_single_lookup();
        if allows_single_lookup {
            self.look_up_principal(user).await?;
        }
        loop {
            if let DirectoryAnswer::Id(id) = self.find(user, false) {
                return Ok(id);
            }
            self.list_next_page().await?;
        }
    }

    /// See [`Directory::find`].
    fn find(&self, user: &str, is_doubted: bool) -> DirectoryAnswer {
        if is_object_id(user) {
            return DirectoryAnswer::Id(Some(user.to_ascii_lowercase()));
        }
        // Each principal name has a domain. Without it `..` would lead to another resource.
        if !user.contains('@') {
            return DirectoryAnswer::Id(None);
        }
        self.directory.lock().find(user, is_doubted, Instant::now())
    }

    /// Adds the user with this principal name to the directory, if there is one.
    async fn look_up_principal(&self, name: &str) -> Result<(), DeliveryResult> {
        let mut path = "/users/".to_owned();
        settings::percent_encode(name, &mut path);
        path.push_str("?$select=id");
        let reply = self.send(Method::GET, &path, None, LIMITS).await?;
        match reply.status {
            status if status.is_success() => {
                let user = json(&reply).unwrap_or_default();
                self.directory.lock().add_principal(name, user["id"].as_str().unwrap_or_default());
                Ok(())
            }
            // 400: the text cannot be a name.
            StatusCode::NOT_FOUND | StatusCode::BAD_REQUEST => Ok(()),
            _ => Err(result(&reply)),
        }
    }

    /// Adds a page to the list of users, unless another task has just completed that list.
    async fn list_next_page(&self) -> Result<(), DeliveryResult> {
        let _only_request = self.page_request.lock().await;
        let next_page = self.directory.lock().next_page(Instant::now());
        let Some(path) = next_page else { return Ok(()) };
        let failure = match self.send(Method::GET, &path, None, POLL_LIMITS).await {
            Ok(reply) if reply.status.is_success() => {
                let body = reply.body.map_err(|failure| refused(failure.to_string()))?;
                let added =
                    self.directory.lock().add_page(&body, self.names_users_by_email(), Instant::now());
                return added.map_err(|bad| refused(bad.to_string()));
            }
            Ok(reply) => result(&reply),
            Err(failure) => failure,
        };
        // After throttling the list goes on. A long list that began again each time might never end.
        if !matches!(failure, DeliveryResult::Unavailable { .. }) {
            self.directory.lock().drop_listing();
        }
        Err(failure)
    }

    /// Sends a request with the present token, and once more with the next one if the token is refused.
    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        limits: RequestLimits,
    ) -> Result<Reply, DeliveryResult> {
        // The path of a further page comes from Graph.
        let uri: Uri = format!("{}{path}", self.url)
            .parse()
            .map_err(|_| refused("the link to the next page is no URL".into()))?;
        let mut refused_token = None;
        loop {
            let token = self.login.token(refused_token.as_ref()).await?;
            let request = Request::builder()
                .method(method.clone())
                .uri(uri.clone())
                .header(AUTHORIZATION, token.clone())
                .header(CONTENT_TYPE, "application/json")
                .body(Bytes::from(body.map(Value::to_string).unwrap_or_default()))
                .expect("each part is valid");
            let reply = self.client.send(request, limits).await?;
            if reply.status != StatusCode::UNAUTHORIZED || refused_token.is_some() {
                return Ok(reply);
            }
            refused_token = Some(token);
        }
    }
}

fn refused(reason: String) -> DeliveryResult {
    DeliveryResult::Refused { reason, retry_after: None }
}

fn result(reply: &Reply) -> DeliveryResult {
    let mut detail = code(reply);
    if reply.status == StatusCode::FORBIDDEN {
        detail = Some(detail.map_or_else(|| PERMISSIONS.to_owned(), |code| format!("{code}; {PERMISSIONS}")));
    }
    reply::result_of_status(reply.status, &reply.headers, detail.as_deref(), Date::now())
}

fn reason(reply: &Reply) -> String {
    let code = code(reply).map_or_else(String::new, |code| format!(", {code}"));
    format!("HTTP {}{code}", reply.status)
}

/// Returns the error code. The message beside it may name the user.
fn code(reply: &Reply) -> Option<String> {
    json(reply)?["error"]["code"].as_str().map(printable)
}

/// Returns `None` for a long body, which only a poll or a list reads: its values could take many times its size.
fn json(reply: &Reply) -> Option<Value> {
    let body = reply.body.as_ref().ok().filter(|body| body.len() <= LIMITS.body)?;
    serde_json::from_slice(body).ok()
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
