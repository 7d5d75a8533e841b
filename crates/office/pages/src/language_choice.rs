//! Chooses the language of a request, and stores the choice of a visitor (docs/languages.md).

use std::sync::Arc;

use api::error::ApiError;
use api::server::proxies::Https;
use api::server::routing::post;
use axum::Router;
use axum::body::Bytes;
use axum::extract::{Extension, Request, State};
use axum::http::{HeaderMap, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use super::Pages;
use super::language::{Language, Languages};
use super::menu::is_within;
use super::session::{cookie_value, set_cookie};
use super::visitor::{Answer, Fields, Refusal, cookies, see_other};

const COOKIE: &str = "vedette_language";
/// In seconds. Browsers keep no cookie longer.
const COOKIE_LIFETIME: u64 = 400 * 86_400;
/// The entries of Accept-Language that are read.
const MAX_ACCEPTED: usize = 32;
/// These pages and those below them are not translated.
const ENGLISH_PAGES: [&str; 5] = [
    "/operator/overview",
    "/operator/cluster",
    "/operator/customers",
    "/operator/subscriptions",
    "/operator/why",
];

pub(super) fn routes() -> Router<Arc<Pages>> {
    Router::new().route("/language", post(choose))
}

/// Handles a request in its language.
pub async fn select(State(offered): State<Languages>, request: Request, next: Next) -> Response {
    let path = request.uri().path();
    if ENGLISH_PAGES.iter().any(|page| is_within(path, page)) {
        return next.run(request).await;
    }
    let mut language = of_request(&offered, &request);
    if is_within(path, "/admin") || is_within(path, "/operator") {
        language = language.for_administrators();
    }
    language.during(next.run(request)).await
}

/// Stores a choice in the browser. The form has no token, because the guest of an open wallboard has no session.
async fn choose(https: Option<Extension<Https>>, headers: HeaderMap, body: Bytes) -> Answer {
    if headers.get("sec-fetch-site").is_some_and(|site| site != "same-origin") {
        return Err(Refusal::Forged);
    }
    let fields = Fields::parse(&body);
    let Some(chosen) = Language::current().offered().find(fields.get("language")) else {
        return Err(ApiError::bad_request(reasons::language(), reasons::reload()).into());
    };
    let cookie = set_cookie(COOKIE, chosen.tag(), COOKIE_LIFETIME, https.is_some());
    Ok(([(header::SET_COOKIE, cookie)], see_other(&return_path(fields.get("back")))).into_response())
}

/// Returns a path of this site without the parameter `lang`, which would override the choice.
fn return_path(path: &str) -> String {
    let is_local = matches!(path.as_bytes(), [b'/', b'a'..=b'z', ..]);
    if !is_local || !path.bytes().all(|byte| byte.is_ascii_graphic()) {
        return "/home".to_owned();
    }
    let (page, query) = path.split_once('?').unwrap_or((path, ""));
    let kept: Vec<_> =
        query.split('&').filter(|pair| !pair.is_empty() && !pair.starts_with("lang=")).collect();
    if kept.is_empty() { page.to_owned() } else { format!("{page}?{}", kept.join("&")) }
}

pub fn of_request(offered: &Languages, request: &Request) -> Language {
    wanted_by(offered, request.uri().query().unwrap_or_default(), request.headers())
}

/// Returns the first offered language of: the parameter `lang`, the cookie, Accept-Language, English.
fn wanted_by(offered: &Languages, query: &str, headers: &HeaderMap) -> Language {
    let query = Fields::parse(query.as_bytes());
    let cookies = cookies(headers);
    let accepted = headers.get(header::ACCEPT_LANGUAGE).and_then(|value| value.to_str().ok());
    // The log-in has the language of the page that it leads to.
    let next = Fields::parse(query.get("next").split_once('?').unwrap_or_default().1.as_bytes());
    let mut wanted = vec![query.get("lang")];
    wanted.extend(cookie_value(&cookies, COOKIE));
    wanted.push(next.get("lang"));
    wanted.extend(by_weight(accepted.unwrap_or_default()));
    offered.first_of(&wanted)
}

/// Returns the tags of Accept-Language, the preferred tag first (RFC 9110 section 12.5.4).
fn by_weight(accepted: &str) -> Vec<&str> {
    let mut weighted = Vec::new();
    for entry in accepted.split(',').take(MAX_ACCEPTED) {
        let (tag, weight) = entry.split_once(';').unwrap_or((entry, "1"));
        let weight: f32 = weight.trim().trim_start_matches(['q', 'Q', '=']).parse().unwrap_or(0.0);
        if weight > 0.0 {
            weighted.push((tag.trim(), weight));
        }
    }
    weighted.sort_by(|one, other| other.1.total_cmp(&one.1));
    weighted.into_iter().map(|(tag, _)| tag).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_wins_over_the_choice_and_the_choice_over_the_browser() {
        let offered = Languages::load(&[]).unwrap();
        for (query, cookie, accepted, expected) in [
            ("", "", "", "en"),
            ("next=%2Fwall%3Flang%3Dde", "", "en", "de"),
            ("", "", "fr, DE-at;q=0.8, en;q=0.7", "de"),
            ("", "", "en;q=0.5, de", "de"),
            ("", "", "de;q=0, *, ;;, de;q=NaN", "en"),
            ("", "vedette_language=en", "de", "en"),
            ("lang=xx", "vedette_language=fr", "de", "de"),
            ("of=team&lang=de", "vedette_language=en", "en", "de"),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(header::COOKIE, cookie.parse().unwrap());
            headers.insert(header::ACCEPT_LANGUAGE, accepted.parse().unwrap());

            assert_eq!(wanted_by(&offered, query, &headers).tag(), expected, "{query} {cookie} {accepted}");
        }
    }

    #[test]
    fn a_choice_leads_back_only_to_this_site() {
        assert_eq!(return_path("/wall?lang=en&of=team"), "/wall?of=team");
        for path in ["", "//other.test", "/\\other.test", "https://other.test", "/me\r\nX: y"] {
            assert_eq!(return_path(path), "/home", "{path}");
        }
    }
}
