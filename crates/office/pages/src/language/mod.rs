//! The languages of the pages (docs/languages.md).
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
use fluent_bundle::{FluentArgs, FluentValue};
use reasons::Reason;
pub use refusals::{in_words_of_pages, translated, without_error_number};
use texts::{ENGLISH, GERMAN, Texts};

const MAX_FILES: usize = 32;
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
    /// Administrators can act on the words of the API, and users cannot. See `refusals`.
    is_for_administrators: bool,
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

/// Returns all English texts as a file to translate.
pub fn english_source() -> &'static str {
    texts::ENGLISH_FILE.source()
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

    /// Returns the first of these languages that is offered, or else English.
    pub fn first_of(&self, tags: &[&str]) -> Language {
        let found = tags.iter().chain(&["en"]).find_map(|tag| self.find(tag));
        found.unwrap_or_else(|| Language::new(ENGLISH.clone(), self.clone()))
    }

    /// Returns the language with this tag, or else the same language of no region or another region.
    pub fn find(&self, tag: &str) -> Option<Language> {
        let exact = self.0.iter().find(|texts| texts.tag.eq_ignore_ascii_case(tag));
        let related = || self.0.iter().find(|texts| primary(&texts.tag).eq_ignore_ascii_case(primary(tag)));
        let texts = exact.or_else(related)?.clone();
        Some(Language::new(texts, self.clone()))
    }
}

fn primary(tag: &str) -> &str {
    tag.split('-').next().unwrap_or_default()
}

impl Language {
    /// Returns the language of the request that this task handles; English outside a request.
    pub fn current() -> Language {
        let english = |_| Language::new(ENGLISH.clone(), Languages::default()).for_administrators();
        CURRENT.try_with(Language::clone).unwrap_or_else(english)
    }

    /// Returns this language for a page of administrators.
    pub fn for_administrators(self) -> Language {
        Language { is_for_administrators: true, ..self }
    }

    /// Returns whether the page shows a sentence of the API unchanged, so that it reads as in `vedette ctl` and the manual.
    pub fn keeps_words_of_api(&self) -> bool {
        self.is_for_administrators && primary(self.tag()) == "en"
    }

    /// Calls a function with this language as the current one. The body of a response is produced after its request's scope has ended.
    pub fn within<T>(&self, work: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self.clone(), work)
    }

    /// Handles a request with this language as the current one.
    pub async fn during<T>(self, request: impl Future<Output = T>) -> T {
        CURRENT.scope(self, request).await
    }

    /// Returns the languages that the visitor can choose instead.
    pub fn offered(&self) -> &Languages {
        &self.offered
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

    fn new(texts: Arc<Texts>, offered: Languages) -> Language {
        Language { texts, offered, is_for_administrators: false }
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

/// For a refusal that only a page of administrators makes. The clause has no code, so a page of users would quote it as untranslated.
impl From<Phrase> for Reason {
    fn from(phrase: Phrase) -> Reason {
        Reason::from(phrase.to_string())
    }
}

impl From<Phrase> for String {
    fn from(phrase: Phrase) -> String {
        phrase.to_string()
    }
}
