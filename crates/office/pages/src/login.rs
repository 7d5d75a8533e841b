//! The log-in with a password or a token, and the beginning and the end of a session.
//!
//! The limits of wrong passwords and tokens are those of the API.

mod account;
mod invitation;
mod password;
mod provider;

use std::sync::Arc;

use api::clients::caller::Caller;
use api::clients::rights::Rights;
use api::clients::throttle::RequestKind;
use api::clients::tokens::{self, TOKEN_PREFIX, TokenId};
use api::error::{ApiError, ApiResult};
use api::features::credentials::among;
use api::gate::of_domain;

use api::server::routing::{get, post};
use askama::Template;
use axum::Router;
use axum::body::Bytes;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use proto::v1::{self, PassKind};
use tracing::info;

use super::frame::Frame;
use super::language::t;
use super::session::{LIFETIME, Session, User, removal, unix_now};
use super::visitor::{
    Answer, Fields, Refusal, Visitor, explained, identify, lasts, refusal_page, rendered, see_other,
    sentence, stated_caller,
};
use super::{Pages, Shared, menu};

pub(super) use account::method_of;
pub(super) use provider::{CALLBACK, ISSUERS_AGE};

/// Seconds by which the clocks of instances may differ.
const CLOCK_SKEW: u64 = 60;

pub(super) fn routes() -> Router<Arc<Pages>> {
    Router::new()
        .route("/home", get(async |visitor: Visitor| see_other(menu::home(&visitor.caller))))
        .route("/login", get(form).merge(post(log_in)))
        .route("/login/provider", post(provider::begin))
        .route(CALLBACK, get(provider::finish))
        .route("/logout", post(log_out))
        .route("/invitation", get(invitation::form).merge(post(invitation::set_password)))
        .route("/account", get(account::page))
        .route("/account/password", post(account::set_password))
        .route("/account/sessions", post(account::end_sessions))
}

#[derive(Template)]
#[template(path = "login.html")]
struct LoginPage {
    frame: Frame,
    next: String,
    account: String,
    example: String,
    /// See [`provider::count`].
    sign_on_tenants: usize,
    /// The form for a token is unfolded.
    wants_token: bool,
    problem: String,
    has_expired: bool,
}

async fn form(visitor: Visitor, query: Fields) -> Response {
    let page = page(&visitor, local(query.get("next"))).await;
    (guest_cookie(&visitor), rendered(&LoginPage { has_expired: visitor.has_expired, ..page }))
        .into_response()
}

async fn log_in(pages: Shared, visitor: Visitor, body: Bytes) -> Answer {
    let fields = session_form(&visitor, &body)?;
    let (account, token, next) = (fields.get("account"), fields.get("token"), local(fields.get("next")));
    let mut is_proven = false;
    let logged_in = async {
        let (user, how) = if token.is_empty() {
            password::check(&pages.service, &visitor.caller, account, fields.get("password")).await?
        } else {
            (by_token(&visitor, token).await?, "token")
        };
        is_proven = true;
        continue_session(&visitor, user, how, next).await
    };
    let error = match logged_in.await {
        Ok(response) => return Ok(response),
        Err(error) => error,
    };
    if token.is_empty() && error.status() == StatusCode::FORBIDDEN {
        let address = pages.service.addresses.user_for(&visitor.caller, account);
        let account = address.as_ref().map_or(account, |address| address.as_str());
        pages.service.gate.report_failure(&visitor.caller, account, &error.reason().to_string());
    }
    let problem = match error.status().as_u16() {
        401 if token.starts_with(TOKEN_PREFIX) => t("login-token-ended").into(),
        401 if !token.is_empty() => t("login-token-wrong").into(),
        429 => t("login-too-many").into(),
        // The password is right, so the person needs the remedy.
        403 if is_proven => problem(&error),
        _ => explained(&error).1,
    };
    let mut page = LoginPage { problem, account: account.to_owned(), ..page(&visitor, next).await };
    page.wants_token |= !token.is_empty();
    Ok(error.with_body(rendered(&page)))
}

async fn log_out(visitor: Visitor, body: Bytes) -> Answer {
    if visitor.session.user == User::Guest {
        return Ok(see_other("/login"));
    }
    session_form(&visitor, &body)?;
    let removal = [(header::SET_COOKIE, removal(visitor.is_https))];
    let Err(error) = end_session(&visitor).await else {
        return Ok((removal, see_other("/login")).into_response());
    };
    Ok(error.with_body((removal, refusal_page(t("login-out-here"), t("login-out-here-text")))))
}

/// Keeps the session that the user has lately begun in another tab, so that its forms stay valid. Otherwise begins a session.
async fn continue_session(visitor: &Visitor, user: User, how: &str, next: &str) -> ApiResult<Response> {
    let is_same = match (&visitor.session.user, &user) {
        (User::Account(present, _), User::Account(new, _)) => present == new,
        (present, new) => present == new,
    };
    let is_recent = visitor.session.seconds_left(unix_now()) > LIFETIME * 3 / 4;
    if is_same
        && is_recent
        && lasts(&visitor.pages, RequestKind::Write, &visitor.caller, &visitor.session).await.unwrap_or(false)
    {
        return Ok(see_other(menu::landing(&visitor.caller, next)));
    }
    let response = begin_session(visitor, user, how, next).await?;
    if visitor.session.is_stored {
        // After a failure the replaced session is listed until it expires.
        let _ = end_session(visitor).await;
    }
    Ok(response)
}

/// Begins the session of a user who is proven, and leads to `next`, or else to the page of the role.
async fn begin_session(visitor: &Visitor, user: User, how: &str, next: &str) -> ApiResult<Response> {
    let pages = &visitor.pages;
    let mut session = pages.sessions.begin(user, unix_now());
    if let User::StoredToken(key) = session.user
        && let Some(holder) = pages.service.gate.identify_key(key, visitor.caller.clone()).await?
        && matches!(holder.rights, Some(Rights::Screen(_)))
    {
        session = session.for_screen(unix_now());
    }
    session.is_stored = store(visitor, &session, how).await?;
    let first = match next {
        "" => match identify(pages, RequestKind::Read, &visitor.caller, &session).await {
            Ok(found) => found.map_or("/login", |found| menu::home(&found.caller)),
            // The operator's token opens the state of the cluster also while no manager answers.
            Err(_) => stated_caller(pages, &session, &visitor.caller).as_ref().map_or("/home", menu::home),
        },
        next if !session.is_stored => next,
        next => match identify(pages, RequestKind::Read, &visitor.caller, &session).await {
            Ok(Some(found)) => menu::landing(&found.caller, next),
            _ => next,
        },
    };
    Ok(([(header::SET_COOKIE, pages.sessions.cookie(&session, visitor.is_https))], see_other(first))
        .into_response())
}

/// Stores the session of a person, so that it can be listed and ended. Returns whether the session is stored.
async fn store(visitor: &Visitor, session: &Session, how: &str) -> ApiResult<bool> {
    let (address, has_proof) = match &session.user {
        User::Account(address, _) => (address, true),
        User::Person(address) => (address, false),
        _ => return Ok(false),
    };
    let credential = v1::Pass {
        kind: PassKind::Session.into(),
        name: how.to_owned(),
        address: address.to_string(),
        ends: (unix_now() + LIFETIME) * 1_000,
        origin: visitor.caller.ip().to_string(),
        ..session.credential()
    };
    let caller = Caller::user(visitor.caller.peer, address.clone());
    let service = &visitor.pages.service;
    match service.credentials.store_credential(&caller, of_domain(address.domain()), credential).await {
        // The upgrade is not finished.
        Err(error) if has_proof && error.status() == StatusCode::CONFLICT => Ok(false),
        stored => stored.map(|_| true),
    }
}

async fn end_session(visitor: &Visitor) -> ApiResult<()> {
    let Visitor { pages, caller, session, .. } = visitor;
    let service = &pages.service;
    service.gate.count(RequestKind::Write, caller)?;
    let Some(address) = caller.own_address().filter(|_| session.is_stored) else {
        // A copy of the cookie may have been renewed just now, by an instance whose clock is ahead.
        let expires = unix_now() + session.lifetime(unix_now()) + CLOCK_SKEW;
        return Ok(service.readers.end_session(caller, session.id, expires).await?);
    };
    let own = v1::FindPassesRequest {
        rights: Some(of_domain(address.domain())),
        ..among(PassKind::Session, address.as_str())
    };
    let removed = service
        .credentials
        .remove_credential(caller, own, &catalogue::credential_id(&session.credential()))
        .await;
    service.readers.forget_session(session.id);
    match removed {
        Err(error) if error.status() != StatusCode::NOT_FOUND => Err(error),
        _ => Ok(()),
    }
}

async fn page(visitor: &Visitor, next: &str) -> LoginPage {
    LoginPage {
        frame: visitor.frame(),
        sign_on_tenants: provider::count(&visitor.pages).await,
        wants_token: next.starts_with("/operator"),
        next: next.to_owned(),
        account: String::new(),
        example: visitor.pages.service.addresses.example(&visitor.caller, "alice"),
        problem: String::new(),
        has_expired: false,
    }
}

/// Returns the cookie that the token of a guest's form belongs to.
fn guest_cookie(visitor: &Visitor) -> [(header::HeaderName, String); 1] {
    [(header::SET_COOKIE, visitor.pages.sessions.cookie(&visitor.session, visitor.is_https))]
}

/// Parses a form that begins or ends a session. A form of another site arrives without the cookie, and must not replace the browser's session.
/// An own form needs no token, because another tab may have replaced the cookie.
fn session_form(visitor: &Visitor, body: &[u8]) -> Result<Fields, Refusal> {
    if visitor.is_from_own_page {
        return Ok(Fields::parse(body));
    }
    Fields::of_form(visitor, body).map_err(|_| Refusal::Forged)
}

/// Returns the reason and the remedy of a refusal by the service `Logins`, whose texts are for people.
fn problem(error: &ApiError) -> String {
    match error.status() {
        StatusCode::TOO_MANY_REQUESTS => explained(error).1,
        status if status.is_server_error() => explained(error).1,
        _ => sentence(&error.reason_and_remedy()),
    }
}

/// Returns the new password of a form that has it twice.
fn new_password(fields: &Fields) -> ApiResult<String> {
    if fields.get("password") != fields.get("again") {
        return Err(ApiError::bad_request(reasons::login_differ(), reasons::login_twice()));
    }
    Ok(fields.get("password").to_owned())
}

/// Returns the page to continue at, if it is one of this site.
fn local(next: &str) -> &str {
    let pages = ["/me", "/reception", "/wall", "/admin", "/operator", "/account"];
    let is_local = pages.iter().any(|page| menu::is_within(next, page));
    if is_local && next.bytes().all(|byte| byte.is_ascii_graphic()) { next } else { "" }
}

async fn by_token(visitor: &Visitor, token: &str) -> ApiResult<User> {
    if visitor.pages.service.gate.access.tokens.is_empty() && !token.starts_with(TOKEN_PREFIX) {
        return Err(ApiError::no_tokens());
    }
    let caller = visitor.pages.service.gate.identify_by(token, visitor.caller.clone()).await?;
    info!(client = %visitor.caller.ip(), "A browser logged in with a token");
    Ok(match caller.token {
        Some(TokenId::Stored(key)) => User::StoredToken(key),
        _ => User::Token(visitor.pages.sessions.fingerprint(&tokens::hash(token))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_in_leads_only_to_pages_of_this_site() {
        for next in ["/me", "/wall?of=team", "/operator/why?watcher=bob", "/admin/tokens"] {
            assert_eq!(local(next), next);
        }
        for next in ["", "//evil.test", "https://evil.test/me", "/mexico", "/v1/status", "/me\r\nX: y"] {
            assert_eq!(local(next), "", "{next}");
        }
    }
}
