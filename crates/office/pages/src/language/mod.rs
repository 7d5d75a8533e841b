//! The languages of the pages, and the choice of one for a request (docs/languages.md).
//!
//! The language is a value of the request's task, as the base path is: `IntoResponse` renders refusals without access to the request.
//! A text is plain text in every language. Templates escape it together with its values.

mod refusals;
#[cfg(test)]
mod tests;
mod texts;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use api::config::ApiStartError;
use api::error::ApiError;
use api::server::proxies::Https;
use api::server::routing::post;
use axum::Router;
use axum::body::Bytes;
use axum::extract::{Extension, Request, State};
use axum::http::{HeaderMap, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use fluent_bundle::{FluentArgs, FluentValue};
pub use refusals::translated;
use texts::{ENGLISH, GERMAN, Texts};

use super::Pages;
use super::menu::is_within;
use super::session::{cookie_value, set_cookie};
use super::visitor::{Answer, Fields, Refusal, cookies, see_other};

const COOKIE: &str = "vedette_language";
/// In seconds. Browsers keep no cookie longer.
const COOKIE_LIFETIME: u64 = 400 * 86_400;
const MAX_FILES: usize = 32;
/// The entries of Accept-Language that are read.
const MAX_ACCEPTED: usize = 32;
/// These pages and those below them are not translated.
const ENGLISH_PAGES: [&str; 2] = ["/admin", "/operator"];

tokio::task_local! {
    static CURRENT: Language;
}

/// The languages that a server offers.
#[derive(Clone, Default)]
pub struct Languages(Arc<[Arc<Texts>]>);

/// The language of one request.
#[derive(Clone)]
pub struct Language {
    texts: Arc<Texts>,
    /// Empty on a page that is not translated.
    offered: Languages,
}

/// A text with its values, in the language of the request that made it.
#[derive(Clone)]
pub struct Phrase {
    texts: Arc<Texts>,
    id: &'static str,
    values: Vec<(&'static str, String)>,
    count: Option<String>,
}

/// A language that a visitor can choose.
pub struct LanguageChoice {
    pub tag: String,
    /// In that language.
    pub name: String,
    pub is_current: bool,
}

/// Returns a text of `en.ftl` in the current language. Write `id` as one literal, so that the tests find it.
pub fn t(id: &'static str) -> Phrase {
    Phrase { texts: Language::current().texts, id, values: Vec::new(), count: None }
}

pub(super) fn routes() -> Router<Arc<Pages>> {
    Router::new().route("/language", post(choose))
}

/// Handles a request in its language.
pub async fn select(State(offered): State<Languages>, request: Request, next: Next) -> Response {
    if ENGLISH_PAGES.iter().any(|page| is_within(request.uri().path(), page)) {
        return next.run(request).await;
    }
    CURRENT.scope(offered.of_request(&request), next.run(request)).await
}

/// Stores a choice in the browser. The form has no token, because the guest of an open wallboard has no session.
async fn choose(https: Option<Extension<Https>>, headers: HeaderMap, body: Bytes) -> Answer {
    if headers.get("sec-fetch-site").is_some_and(|site| site != "same-origin") {
        return Err(Refusal::Forged);
    }
    let fields = Fields::parse(&body);
    let Some(texts) = Language::current().offered.find(fields.get("language")) else {
        return Err(ApiError::bad_request("this language is not offered", "load the page again").into());
    };
    let cookie = set_cookie(COOKIE, &texts.tag, COOKIE_LIFETIME, https.is_some());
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

impl Languages {
    /// Returns the built-in languages and those of the provider's files.
    pub fn load(files: &[PathBuf]) -> Result<Languages, ApiStartError> {
        if files.len() > MAX_FILES {
            let reason = format!("there are {} files; name at most {MAX_FILES}", files.len());
            return Err(ApiStartError::BadLanguage(reason));
        }
        let mut all: Vec<Arc<Texts>> = Vec::new();
        for file in files {
            let refusal =
                |reason: String| ApiStartError::BadLanguage(format!("{}: {reason}", file.display()));
            let texts = Texts::read(file).map_err(|bad| refusal(bad.to_string()))?;
            if all.iter().any(|other| other.tag == texts.tag) {
                return Err(refusal(format!("another file has the language {} too; merge them", texts.tag)));
            }
            all.push(Arc::new(texts));
        }
        for built_in in [&*ENGLISH, &*GERMAN] {
            if all.iter().all(|other| other.tag != built_in.tag) {
                all.push(built_in.clone());
            }
        }
        all.sort_by(|one, other| one.tag.cmp(&other.tag));
        Ok(Languages(all.into()))
    }

    pub fn of_request(self, request: &Request) -> Language {
        let texts = self.wanted_by(request.uri().query().unwrap_or_default(), request.headers());
        Language { texts, offered: self }
    }

    /// Returns the first offered language of: the parameter `lang`, the cookie, Accept-Language, English.
    fn wanted_by(&self, query: &str, headers: &HeaderMap) -> Arc<Texts> {
        let query = Fields::parse(query.as_bytes());
        let cookies = cookies(headers);
        let accepted = headers.get(header::ACCEPT_LANGUAGE).and_then(|value| value.to_str().ok());
        // The log-in has the language of the page that it leads to.
        let next = Fields::parse(query.get("next").split_once('?').unwrap_or_default().1.as_bytes());
        let mut wanted = vec![query.get("lang")];
        wanted.extend(cookie_value(&cookies, COOKIE));
        wanted.push(next.get("lang"));
        wanted.extend(by_weight(accepted.unwrap_or_default()));
        wanted.push("en");
        let found = wanted.iter().find_map(|tag| self.find(tag));
        found.unwrap_or_else(|| ENGLISH.clone())
    }

    /// Returns the language with this tag, or else the same language of no region or another region.
    fn find(&self, tag: &str) -> Option<Arc<Texts>> {
        let exact = self.0.iter().find(|texts| texts.tag.eq_ignore_ascii_case(tag));
        let related = || self.0.iter().find(|texts| primary(&texts.tag).eq_ignore_ascii_case(primary(tag)));
        exact.or_else(related).cloned()
    }
}

fn primary(tag: &str) -> &str {
    tag.split('-').next().unwrap_or_default()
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

impl Language {
    /// Returns the language of the request that this task handles; English outside a request.
    pub fn current() -> Language {
        let english = |_| Language { texts: ENGLISH.clone(), offered: Languages::default() };
        CURRENT.try_with(Language::clone).unwrap_or_else(english)
    }

    /// Calls a function with this language as the current one. The body of a response is produced after its request's scope has ended.
    pub fn within<T>(&self, work: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self.clone(), work)
    }

    pub fn tag(&self) -> &str {
        &self.texts.tag
    }

    /// Returns the texts of the scripts as a JSON object.
    pub fn script_texts(&self) -> &str {
        &self.texts.for_scripts
    }

    pub fn choices(&self) -> Vec<LanguageChoice> {
        let choice = |texts: &Arc<Texts>| LanguageChoice {
            tag: texts.tag.clone(),
            name: texts.name(),
            is_current: texts.tag == self.texts.tag,
        };
        self.offered.0.iter().map(choice).collect()
    }
}

impl Phrase {
    /// Sets a variable. The value stays text, so that a number keeps its leading zeros.
    pub fn with(mut self, name: &'static str, value: impl fmt::Display) -> Phrase {
        self.values.push((name, value.to_string()));
        self
    }

    /// Sets the number `$count`, which selects a plural form.
    pub fn count(self, count: impl fmt::Display) -> Phrase {
        Phrase { count: Some(count.to_string()), ..self }
    }
}

impl fmt::Display for Phrase {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut values: FluentArgs<'_> =
            self.values.iter().map(|(name, value)| (*name, value.as_str())).collect();
        if let Some(count) = &self.count {
            values.set("count", FluentValue::try_number(count));
        }
        let mut errors = Vec::new();
        let text = self.texts.format(self.id, &values, &mut errors);
        debug_assert!(errors.is_empty(), "{}: {errors:?}", self.id);
        formatter.write_str(&text)
    }
}

impl From<Phrase> for String {
    fn from(phrase: Phrase) -> String {
        phrase.to_string()
    }
}
