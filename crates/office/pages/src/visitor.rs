//! Who sent a request for a page, what it may do, and how a refusal is shown.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api::clients::caller::Caller;
use api::clients::rights::Rights;
use api::clients::throttle::RequestKind;
use api::error::{ApiError, ApiResult};
use http_api::json::RefusalReason;
use reasons::{ClauseCode, Reason};

use api::managers::readers::SessionCheck;
use api::server::base_path::{BasePath, BaseUrl};
use api::server::proxies::Https;
use askama::Template;
use axum::body::Bytes;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{Html, IntoResponse, Redirect, Response};
use placement::PresentityKey;
use tls::LogLimit;
use tokio::time::timeout;
use tracing::info;

use super::Pages;
use super::frame::Frame;
use super::language::{in_words_of_pages, t, translated};
use super::menu;
use super::session::{Session, User, escape, has_cookie, unix_now};

/// The pages that work while no manager can check a session. They show nothing about people.
const WITHOUT_MANAGERS: [&str; 4] = ["/login", "/logout", "/operator/cluster", "/operator/overview"];
/// How long those pages wait for the check.
const OUTAGE_TIME: Duration = Duration::from_millis(500);

/// The sender of a request.
#[derive(Clone)]
pub struct Visitor {
    /// The pages that serve the request.
    pub pages: Arc<Pages>,
    pub caller: Caller,
    pub session: Session,
    /// The browser sent a session that is invalid or has ended.
    pub has_expired: bool,
    pub is_https: bool,
    /// The request comes from a page of this site (`Origin`), in a browser that keeps the cookie.
    pub is_from_own_page: bool,
    /// The name of the person or the stored token; empty if there is no name.
    name: String,
    is_about_suspended: bool,
    base_url: String,
    /// The page to continue at after a log-in: the requested page with its parameters, or the page of a form.
    path: String,
    /// False in the answer to an administrator's form, which may have a preview or a link that is shown only once.
    can_load_again: bool,
    form_token: String,
}

/// Who holds a session, with the present rights.
pub struct SessionHolder {
    pub caller: Caller,
    name: String,
}

/// Why a page is refused.
#[derive(Debug)]
pub enum Refusal {
    /// The visitor must log in, and then continues at this page.
    LogIn(String),
    /// A form without the token of the session.
    Forged,
    Api(ApiError),
}

/// The result of every handler.
pub type Answer = Result<Response, Refusal>;

impl Visitor {
    /// Identifies the sender of a request. The sender of a session that has ended is a guest.
    pub async fn of(pages: &Arc<Pages>, request: &mut Parts) -> ApiResult<Visitor> {
        let (cookies, guest) = (cookies(&request.headers), Caller::guest(&request.extensions)?);
        let mut known = None;
        if let Some(session) = pages.sessions.read(&cookies, unix_now()) {
            let kind = if request.method.is_safe() { RequestKind::Read } else { RequestKind::Write };
            let check = identify(pages, kind, &guest, &session);
            let holder = match WITHOUT_MANAGERS.contains(&request.uri.path()) {
                true => match timeout(OUTAGE_TIME, check).await {
                    Ok(Ok(holder)) => holder,
                    Ok(Err(suspended)) if suspended.status() == StatusCode::FORBIDDEN => None,
                    _ => stated_caller(pages, &session, &guest).map(SessionHolder::unnamed),
                },
                false => check.await?,
            };
            known = holder.map(|holder| (holder, session));
        }
        let has_expired = known.is_none() && has_cookie(&cookies);
        let (SessionHolder { caller, name }, session) = known.unwrap_or_else(|| {
            (SessionHolder::unnamed(guest), pages.sessions.begin(User::Guest, unix_now()))
        });
        let path = match request.method {
            Method::GET => request.uri.path_and_query().map(ToString::to_string).unwrap_or_default(),
            _ => page_of_form(request.uri.path()).to_owned(),
        };
        let can_load_again = request.method == Method::GET || !menu::is_within(&path, "/admin");
        let Ok(BaseUrl(base_url)) = BaseUrl::from_request_parts(request, &()).await;
        let is_https = request.extensions.get::<Https>().is_some();
        let form_token = pages.sessions.form_token(&session);
        let origin = request.headers.get(header::ORIGIN).and_then(|origin| origin.to_str().ok());
        let is_from_own_page = has_cookie(&cookies)
            && origin.is_some_and(|origin| format!("{origin}{}", BasePath::current()) == base_url);
        let query = Fields::parse(request.uri.query().unwrap_or_default().as_bytes());
        let is_about_suspended = caller.rights == Some(Rights::Everything)
            && request.uri.path() != "/operator/customers"
            && pages.service.addresses.domains.is_suspended(query.get("domain"));
        Ok(Visitor {
            pages: pages.clone(),
            is_about_suspended,
            caller,
            session,
            has_expired,
            is_https,
            is_from_own_page,
            name,
            base_url,
            path,
            can_load_again,
            form_token,
        })
    }

    /// Returns the address of these pages as the browser knows it, without a slash at the end.
    pub fn base_url(&self) -> String {
        self.base_url.clone()
    }

    /// Returns the main address of a person who has logged in, in any role; `None` for a token.
    pub fn person(&self) -> Option<&PresentityKey> {
        self.caller.person.as_ref().filter(|_| self.caller.token.is_none())
    }

    /// Returns the caller if somebody is logged in.
    pub fn logged_in(&self) -> Result<&Caller, Refusal> {
        match self.session.user {
            User::Guest => Err(self.must_log_in()),
            _ => Ok(&self.caller),
        }
    }

    pub fn must_log_in(&self) -> Refusal {
        // The confirmation of a change is not for the next person.
        let (page, query) = self.path.split_once('?').unwrap_or((&self.path, ""));
        let kept: Vec<_> =
            query.split('&').filter(|pair| !pair.is_empty() && !pair.starts_with("done=")).collect();
        Refusal::LogIn(if kept.is_empty() { page.to_owned() } else { format!("{page}?{}", kept.join("&")) })
    }

    /// Returns a name by which a page notices that the browser has another session; empty for a guest. It is no secret.
    pub fn session_name(&self) -> String {
        match self.session.user {
            User::Guest => String::new(),
            _ => format!("{:08x}", placement::hash(self.form_token.as_bytes()) as u32),
        }
    }

    pub fn frame(&self) -> Frame {
        let name = match (&self.caller.rights, self.caller.own_address()) {
            (None, _) => String::new(),
            _ if !self.name.is_empty() => self.name.clone(),
            (_, Some(address)) => address.to_string(),
            (Some(Rights::Everything), _) => "Operator".to_owned(),
            (Some(rights), _) => rights.domains().join(", "),
        };
        Frame {
            name,
            is_person: self.person().is_some(),
            has_status: self.caller.own_address().is_some(),
            is_about_suspended: self.is_about_suspended,
            menu: menu::sections(&self.caller, &self.path),
            submenu: menu::pages_of_section(&self.caller, &self.path),
            form_token: self.form_token.clone(),
            session: self.session_name(),
            events: String::new(),
            path: if self.can_load_again { self.path.clone() } else { String::new() },
        }
    }

    /// Logs that the holder of a token opens a page, which shows more than the rules of people give a watcher.
    pub fn log_exception(&self, page: &'static str) {
        static LOGGED: LogLimit<(IpAddr, &'static str)> = LogLimit::new();
        if self.is_operator() && LOGGED.admits((self.caller.ip(), page)) {
            info!(client = %self.caller.ip(), page, "The holder of a token sees the statuses of others");
        }
    }

    /// Returns whether the visitor is an operator or an administrator.
    pub fn is_operator(&self) -> bool {
        matches!(self.caller.rights, Some(Rights::Everything | Rights::Domains(_)))
    }
}

impl SessionHolder {
    fn unnamed(caller: Caller) -> SessionHolder {
        SessionHolder { caller, name: String::new() }
    }
}

/// Authorises a session again. Returns whether the session lasts with the rights of `caller`.
pub async fn lasts(pages: &Pages, kind: RequestKind, caller: &Caller, session: &Session) -> ApiResult<bool> {
    match identify(pages, kind, caller, session).await {
        Err(suspended) if suspended.status() == StatusCode::FORBIDDEN => Ok(false),
        found => Ok(found?.is_some_and(|holder| holder.caller.rights == caller.rights)),
    }
}

/// Asks the managers who holds a session; `None` if the session has ended. `client` gives the address of the browser.
/// Refuses with 403 while the tenant is suspended.
pub async fn identify(
    pages: &Pages,
    kind: RequestKind,
    client: &Caller,
    session: &Session,
) -> ApiResult<Option<SessionHolder>> {
    let service = &pages.service;
    let caller = match &session.user {
        User::Guest => return Ok(Some(SessionHolder::unnamed(client.clone()))),
        // Without a proof a new password is not noticed.
        User::Account(_, proof) if proof.is_empty() => None,
        User::StoredToken(key) => service.gate.identify_key(*key, client.clone()).await?,
        _ => stated_caller(pages, session, client),
    };
    let Some(caller) = caller else { return Ok(None) };
    service.gate.check_served(&caller)?;
    let proof = if let User::Account(_, proof) = &session.user { proof.clone() } else { Bytes::new() };
    let check =
        service.readers.check_session(kind, session.id, caller.own_address(), &proof, session.is_stored);
    Ok(match (check.await?, &session.user) {
        (SessionCheck::Ended, _) => None,
        (SessionCheck::Lasts(Some(holder)), User::Account(..) | User::Person(_)) => {
            caller.holding(&holder).map(|caller| SessionHolder { caller, name: holder.name })
        }
        (SessionCheck::Lasts(None), User::Person(_)) => None,
        (_, User::StoredToken(_)) => {
            Some(SessionHolder { name: caller.who.replacen("token ", "", 1), caller })
        }
        _ => Some(SessionHolder::unnamed(caller)),
    })
}

/// Returns the caller with the rights that a cookie proves without a manager; `None` if its token is no longer configured.
pub fn stated_caller(pages: &Pages, session: &Session, client: &Caller) -> Option<Caller> {
    match &session.user {
        User::Guest | User::StoredToken(_) => {
            Some(Caller { is_local: client.is_local, ..Caller::at(client.peer) })
        }
        User::Account(address, _) | User::Person(address) => Some(Caller::user(client.peer, address.clone())),
        User::Token(fingerprint) => {
            let is_it = |hash: &[u8; 32]| pages.sessions.is_fingerprint(hash, fingerprint);
            let (token, rights) = pages.service.gate.access.tokens.find_hash(is_it)?;
            Some(client.with_token(token, rights))
        }
    }
}

/// Returns the Cookie headers as one.
pub fn cookies(headers: &HeaderMap) -> String {
    let cookies: Vec<_> =
        headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok()).collect();
    cookies.join("; ")
}

/// Returns the page that has the form with this action.
fn page_of_form(action: &str) -> &str {
    let section =
        ["/me", "/operator", "/reception", "/account"].into_iter().find(|page| menu::is_within(action, page));
    if menu::is_within(action, "/admin") { action } else { section.unwrap_or_default() }
}

impl FromRequestParts<Arc<Pages>> for Visitor {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &Arc<Pages>) -> Result<Visitor, Refusal> {
        let missing = || Refusal::Api(ApiError::busy(reasons::session_unknown(), reasons::reload()));
        parts.extensions.get::<Visitor>().cloned().ok_or_else(missing)
    }
}

/// The fields of a form or of a query, in their order.
#[derive(Clone, Default)]
pub struct Fields(Vec<(String, String)>);

impl Fields {
    pub fn parse(text: &[u8]) -> Fields {
        Fields(form_urlencoded::parse(text).into_owned().collect())
    }

    /// Parses a form, and checks that it belongs to the visitor's session.
    pub fn of_form(visitor: &Visitor, body: &[u8]) -> Result<Fields, Refusal> {
        let fields = Fields::parse(body);
        match visitor.pages.sessions.is_form_token(&visitor.session, fields.get("form")) {
            true => Ok(fields),
            // The form is older than the session.
            false if visitor.has_expired => Err(visitor.must_log_in()),
            false => Err(Refusal::Forged),
        }
    }

    /// Returns the value without spaces around it; empty if the field is missing.
    pub fn get(&self, name: &str) -> &str {
        self.0.iter().find(|(known, _)| known == name).map_or("", |(_, value)| value.trim())
    }

    pub fn has(&self, name: &str) -> bool {
        self.all(name).next().is_some()
    }

    pub fn set(&mut self, name: &str, value: &str) {
        self.0.retain(|(known, _)| known != name);
        self.0.push((name.to_owned(), value.to_owned()));
    }

    pub fn all<'f>(&'f self, name: &'f str) -> impl Iterator<Item = &'f str> {
        self.0.iter().filter(move |(known, _)| known == name).map(|(_, value)| value.trim())
    }
}

/// Parses the query.
impl<S: Sync> FromRequestParts<S> for Fields {
    type Rejection = !;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Fields, !> {
        Ok(Fields::parse(parts.uri.query().unwrap_or_default().as_bytes()))
    }
}

impl From<ApiError> for Refusal {
    fn from(error: ApiError) -> Refusal {
        Refusal::Api(error)
    }
}

#[derive(Template)]
#[template(path = "refusal.html")]
struct RefusalPage {
    frame: Frame,
    title: String,
    text: String,
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        match self {
            Refusal::LogIn(next) => see_other(&format!("/login?next={}", escape(&next))),
            Refusal::Forged => {
                (StatusCode::FORBIDDEN, refusal_page(t("error-form"), t("error-form-text"))).into_response()
            }
            Refusal::Api(error) => {
                let (title, mut text) = explained(&error);
                if error.status().is_server_error() {
                    text = format!("{text} {}", t("error-reload"));
                }
                error.with_body(refusal_page(title, text))
            }
        }
    }
}

pub fn refusal_page(title: impl Into<String>, text: impl Into<String>) -> Html<String> {
    rendered(&RefusalPage { frame: Frame::default(), title: title.into(), text: text.into() })
}

/// The clauses that call the caller a token. A visitor knows only a log-in.
const ABOUT_TOKEN: [ClauseCode; 7] = [
    ClauseCode::not_opened,
    ClauseCode::not_opened_all,
    ClauseCode::not_opened_histories,
    ClauseCode::opens_only,
    ClauseCode::token_ended,
    ClauseCode::not_acting,
    ClauseCode::account_ended,
];

/// Returns a title and a text for people. The errors of the API name HTTP headers and settings.
pub fn explained(error: &ApiError) -> (String, String) {
    let (title, text) = match error.status() {
        StatusCode::TOO_MANY_REQUESTS if !error.reason().has(ClauseCode::request_rate) => {
            (t("error-rate"), sentence(&error.reason_and_remedy()))
        }
        StatusCode::TOO_MANY_REQUESTS => (t("error-rate"), t("error-rate-text").into()),
        StatusCode::SERVICE_UNAVAILABLE if !error.reason().has(ClauseCode::no_manager) => {
            (t("error-outage"), sentence(error.reason()))
        }
        StatusCode::SERVICE_UNAVAILABLE | StatusCode::BAD_GATEWAY => {
            (t("error-outage"), t("error-outage-text").into())
        }
        StatusCode::GATEWAY_TIMEOUT => (t("error-timeout"), t("error-timeout-text").into()),
        StatusCode::UNAUTHORIZED => (t("error-login"), t("error-login-text").into()),
        // This reason has its remedy already. The API's general remedy would name the wrong person.
        StatusCode::FORBIDDEN if error.reason().has(ClauseCode::resume) => {
            (t("error-outage"), sentence(error.reason()))
        }
        StatusCode::FORBIDDEN if is_suspension(error) => {
            (t("error-outage"), sentence(&error.reason_and_remedy()))
        }
        StatusCode::FORBIDDEN if ABOUT_TOKEN.iter().any(|code| error.reason().has(*code)) => {
            (t("error-forbidden"), capitalised(&in_words_of_pages(error.reason())))
        }
        StatusCode::FORBIDDEN => (t("error-forbidden"), sentence(error.reason())),
        StatusCode::NOT_FOUND => (t("error-not-found"), sentence(&error.reason_and_remedy())),
        _ => (t("error-other"), sentence(&error.reason_and_remedy())),
    };
    (title.into(), text)
}

/// A manager of 0.5.0 sends no clauses, but marks a suspension with its cause.
fn is_suspension(error: &ApiError) -> bool {
    error.reason().has(ClauseCode::suspended) || error.has_cause(&RefusalReason::TenantSuspended)
}

/// Returns a refusal or a warning as a sentence in the language of the request.
pub fn sentence(reason: &Reason) -> String {
    capitalised(&translated(reason))
}

/// Begins a text with a capital letter and ends it with a full stop.
pub fn capitalised(text: &str) -> String {
    let mut letters = text.chars();
    let is_address = text.split(' ').next().is_some_and(|word| word.contains(['@', '.']));
    let first = letters
        .next()
        .into_iter()
        .flat_map(|first| first.to_uppercase().next().filter(|_| !is_address).or(Some(first)));
    let end = if text.ends_with(['.', '?', '!']) { "" } else { "." };
    first.chain(letters).collect::<String>() + end
}

/// Renders a page. Writing to a string cannot fail.
pub fn rendered(page: &impl Template) -> Html<String> {
    Html(page.render().unwrap_or_default())
}

/// Refuses a stream. A browser would follow a redirect to the log-in, whose cookie replaces the sign that a session has ended.
pub fn no_log_in() -> ApiError {
    ApiError::unauthorized(reasons::stream_login())
}

/// Redirects after a form, so that reloading the page does not send it again.
pub fn see_other(path: &str) -> Response {
    Redirect::to(&format!("{}{path}", BasePath::current())).into_response()
}
