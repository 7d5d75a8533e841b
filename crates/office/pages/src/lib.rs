//! Web pages for people: colleagues, "My status", screens, and the pages of administrators and operators.
//!
//! The pages call the same functions of `ApiService` as the JSON API, with the rights of who logged in. They are rendered
//! here, and work without JavaScript except for what changes live. Everything is compiled into the binary.
//!
//! | file | what |
//! |---|---|
//! | `session` | log-ins of browsers as signed cookies, and the tokens of forms |
//! | `visitor` | who sent a request, and why a page is refused |
//! | `frame`, `menu` | what surrounds every page; the pages of each role |
//! | `login` | passwords, tokens, single sign-on, invitations, and the own account |
//! | `person` | "My status" with its forms for forwards and the calendar, and the same page about others for an operator |
//! | `approval` | allows and blocks single watchers |
//! | `selection` | the people of a wallboard, from addresses and stored lists, and what the visitor sees of them |
//! | `colleagues` | the people with their statuses, and what a visitor can do about them |
//! | `board`, `tile` | what a visitor sees of some people, and of one person |
//! | `pbx_outages` | the domains whose PBX is not reached |
//! | `language` | the texts in each language |
//! | `language_choice` | the language of a request |
//! | `wall` | the wallboard, and the event stream of all live pages |
//! | `admin` | the pages of a tenant's administrator; each form is an `Editor` |
//! | `brand` | the provider's name, logo and colour |
//! | `operator` | subscriptions, the cluster with its picture, and why a watcher sees what it sees |
//! | `unknown_path` | the page for a mistyped address |
//! | `view` | how a status, a time and an error are shown |

mod admin;
mod approval;
mod board;
pub mod brand;
mod colleagues;
mod frame;
pub mod language;
pub mod language_choice;
mod login;
mod menu;
mod operator;
mod pbx_outages;
mod person;
mod selection;
mod session;
mod tile;
pub mod unknown_path;
mod view;
mod visitor;
mod wall;

#[cfg(test)]
mod tests;

use std::sync::{Arc, LazyLock};

use api::error::ApiError;
use api::managers::readers::Recent;
use api::rest;
use api::server::routing::get;
use api::service::ApiService;
use axum::Router;
use axum::extract::{DefaultBodyLimit, Path, Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn, from_fn_with_state, map_response};
use axum::response::{IntoResponse, Response};
use pbx_outages::PbxOutages;
use session::unix_now;
use visitor::{Refusal, Visitor};

use crate::brand::{Asset, Brand};

pub use session::Sessions;

/// The longest form, in bytes: the addresses of some hundred extensions.
const MAX_FORM: usize = 64 * 1024;

/// The pages that limit their time themselves: an upload and a download.
const UNTIMED: [&str; 2] = ["/admin/import", "/admin/audit/export"];

/// Only own files; no inline scripts or styles, no frames, no other sites.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// What the handlers share.
struct Pages {
    service: Arc<ApiService>,
    sessions: Sessions,
    /// The number of tenants among which single sign-on has to choose.
    issuers: Recent<(), usize>,
    pbx_outages: PbxOutages,
}

type Shared = State<Arc<Pages>>;

impl Pages {
    fn new(service: Arc<ApiService>, sessions: Sessions) -> Pages {
        Pages {
            service,
            sessions,
            issuers: Recent::new(login::ISSUERS_AGE),
            pbx_outages: PbxOutages::default(),
        }
    }
}

pub fn router(service: Arc<ApiService>, sessions: Sessions) -> Router {
    let pages = Arc::new(Pages::new(service, sessions));
    Router::new()
        .merge(login::routes())
        .merge(person::routes())
        .merge(colleagues::routes())
        .merge(wall::routes())
        .merge(operator::routes())
        .merge(admin::routes())
        .layer(from_fn_with_state(pages.clone(), with_session))
        .merge(language_choice::routes())
        .layer(DefaultBodyLimit::max(MAX_FORM))
        .layer(from_fn(in_time))
        .layer(from_fn(rest::counted))
        .route("/pages/{file}", get(asset))
        .layer(map_response(secured))
        .with_state(pages)
}

/// Identifies the visitor, and renews its cookie.
async fn with_session(State(pages): Shared, request: Request, next: Next) -> Response {
    let (mut head, body) = request.into_parts();
    let visitor = match Visitor::of(&pages, &mut head).await {
        Ok(visitor) => visitor,
        // The cookie stays and the page loads again, so that a screen returns by itself when its tenant is resumed.
        Err(suspended)
            if suspended.status() == axum::http::StatusCode::FORBIDDEN && head.method.is_safe() =>
        {
            return ([(header::REFRESH, "60")], Refusal::Api(suspended)).into_response();
        }
        Err(error) => return Refusal::Api(error).into_response(),
    };
    let renewed = Some(&visitor.session).filter(|session| session.is_renewable(unix_now()));
    let cookie = renewed.map(|session| pages.sessions.cookie(&session.renewed(unix_now()), visitor.is_https));
    head.extensions.insert(visitor);
    let mut response = next.run(Request::from_parts(head, body)).await;
    let cookie = cookie.and_then(|cookie| HeaderValue::from_str(&cookie).ok());
    if let Some(cookie) = cookie.filter(|_| !response.headers().contains_key(header::SET_COOKIE)) {
        response.headers_mut().insert(header::SET_COOKIE, cookie);
    }
    response
}

async fn in_time(request: Request, next: Next) -> Response {
    if UNTIMED.contains(&request.uri().path()) {
        return next.run(request).await;
    }
    let response = tokio::time::timeout(api::server::REQUEST_TIME, next.run(request)).await;
    response.unwrap_or_else(|_| Refusal::Api(ApiError::timed_out()).into_response())
}

async fn secured(mut response: Response) -> Response {
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::REFERRER_POLICY, "same-origin"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

static STYLE: LazyLock<Asset> = LazyLock::new(|| {
    Asset::new(
        "css",
        "text/css; charset=utf-8",
        concat!(
            include_str!("pages.css"),
            include_str!("board.css"),
            include_str!("person.css"),
            include_str!("admin/admin.css"),
            include_str!("operator/picture.css")
        ),
    )
});
static SCRIPT: LazyLock<Asset> = LazyLock::new(|| {
    Asset::new(
        "js",
        "text/javascript; charset=utf-8",
        concat!(include_str!("pages.js"), include_str!("colleagues.js"), include_str!("person.js")),
    )
});
static ICON: LazyLock<Asset> = LazyLock::new(|| Asset::new("svg", "image/svg+xml", include_str!("icon.svg")));
/// The pattern for a further language.
static TEXTS: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("en.ftl", "text/plain; charset=utf-8", language::english_source()));

async fn asset(Path(file): Path<String>) -> Response {
    let brand = Brand::current();
    let mut all = [&*STYLE, &*SCRIPT, &*ICON, &*TEXTS].into_iter().chain(&brand.style).chain(&brand.logo);
    let Some(asset) = all.find(|asset| file.ends_with(asset.extension)) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    // During an upgrade a page of another release asks for another hash. It gets this file, but does not keep it.
    let caching = if file == asset.name { "public, max-age=31536000, immutable" } else { "no-store" };
    ([(header::CONTENT_TYPE, asset.media_type), (header::CACHE_CONTROL, caching)], asset.content.clone())
        .into_response()
}
