//! The texts of one language, from files in the syntax of Fluent (<https://projectfluent.org>).
//!
//! A provider's file lies over the built-in texts. So a file that was written for another release still works: a text that it lacks is
//! the built-in one, and a text that no page has is ignored.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use fluent_bundle::concurrent::FluentBundle;
use fluent_bundle::{FluentArgs, FluentError, FluentResource};
use fluent_syntax::ast::{Entry, Expression, InlineExpression, Message, Pattern, PatternElement};
use reasons::ClauseCode;
use tracing::warn;
use unic_langid::LanguageIdentifier;

pub const MAX_BYTES: usize = 256 * 1024;
/// The opening brackets in one text. The parser calls itself for each nested bracket.
const MAX_BRACKETS: usize = 64;
/// Begins the id of each text that the scripts get.
const SCRIPT_PREFIX: &str = "script-";
const NAME: &str = "language-name";
/// The numbers with which a text is tried. They select the usual plural forms.
const TRIED_COUNTS: [u32; 7] = [0, 1, 2, 3, 5, 11, 100];

pub static ENGLISH_FILE: LazyLock<Arc<FluentResource>> = LazyLock::new(english_file);
pub static GERMAN_FILE: LazyLock<Arc<FluentResource>> =
    LazyLock::new(|| built_in_file(include_str!("de.ftl")));
pub static ENGLISH: LazyLock<Arc<Texts>> = LazyLock::new(|| built_in("en"));
pub static GERMAN: LazyLock<Arc<Texts>> = LazyLock::new(|| built_in("de"));

pub struct Texts {
    /// Such as `de` or `pt-BR`.
    pub tag: String,
    /// A JSON object. A variable stands in its texts as `{$name}`.
    pub for_scripts: String,
    bundle: FluentBundle<Arc<FluentResource>>,
}

#[derive(Debug, thiserror::Error)]
pub enum BadLanguageFile {
    #[error("the name is not that of a language; name the file like fr.ftl or pt-BR.ftl")]
    Tag,
    #[error("the file cannot be read: {0}")]
    Unreadable(#[from] std::io::Error),
    #[error("the file has more than {MAX_BYTES} bytes; shorten it")]
    TooLarge,
    #[error("the file is not in UTF-8; save it with that encoding")]
    Encoding,
    #[error("line {0}: the text has more than {MAX_BRACKETS} brackets; simplify it")]
    TooManyBrackets(usize),
    #[error("line {line}: {reason}; write each text as `id = text`, and a variable as {{ $name }}")]
    Syntax { line: usize, reason: String },
    #[error("the language has no name; add a line such as `{NAME} = Français`")]
    Unnamed,
    #[error("`{0}` has no text; write the text after the =, or remove the entry")]
    Empty(String),
    #[error("`{id}`: {reason}; use only the variables of the English text")]
    Reference { id: String, reason: String },
}

impl Texts {
    /// Reads a provider's file, whose name is the tag of its language.
    pub fn read(path: &Path) -> Result<Texts, BadLanguageFile> {
        let mut bytes = Vec::new();
        File::open(path)?.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
        Texts::parse(&path.file_stem().unwrap_or_default().to_string_lossy(), &bytes)
    }

    pub fn parse(tag: &str, bytes: &[u8]) -> Result<Texts, BadLanguageFile> {
        let language: LanguageIdentifier = tag.parse().map_err(|_| BadLanguageFile::Tag)?;
        // The syntax of tags also allows "french", which no browser sends.
        if language.language.as_str().len() > 3 {
            return Err(BadLanguageFile::Tag);
        }
        let file = Arc::new(parse_file(bytes)?);
        let is_translated = matches!(language.language.as_str(), "en" | "de");
        let texts = Texts::new(language, Some(file.clone()));
        let own = ids(&file);
        if !own.contains(NAME) && !matches!(texts.tag.as_str(), "en" | "de") {
            return Err(BadLanguageFile::Unnamed);
        }
        for english in messages(&ENGLISH_FILE) {
            texts.check(english)?;
        }
        let known = ids(&ENGLISH_FILE);
        let unknown: Vec<_> = own.difference(&known).collect();
        if !unknown.is_empty() {
            warn!(language = tag, ?unknown, "A language file has texts that no page uses");
        }
        let missing: Vec<_> = known.difference(&own).collect();
        if !missing.is_empty() && !is_translated {
            let first = &missing[..missing.len().min(10)];
            warn!(
                language = tag,
                count = missing.len(),
                ?first,
                "A language file lacks texts, which stay English"
            );
        }
        Ok(texts)
    }

    pub fn name(&self) -> String {
        self.format(NAME, &FluentArgs::new(), &mut Vec::new())
    }

    pub fn has(&self, id: &str) -> bool {
        self.bundle.has_message(id)
    }

    /// Returns the id if there is no such text.
    pub fn format(&self, id: &str, values: &FluentArgs<'_>, errors: &mut Vec<FluentError>) -> String {
        match self.bundle.get_message(id).and_then(|message| message.value()) {
            Some(pattern) => self.bundle.format_pattern(pattern, Some(values), errors).into_owned(),
            None => id.to_owned(),
        }
    }

    fn new(language: LanguageIdentifier, file: Option<Arc<FluentResource>>) -> Texts {
        let mut bundle = FluentBundle::new_concurrent(vec![language.clone()]);
        // The invisible marks around a value would be copied with a number.
        bundle.set_use_isolating(false);
        bundle.add_resource_overriding(ENGLISH_FILE.clone());
        if language.language.as_str() == "de" {
            bundle.add_resource_overriding(GERMAN_FILE.clone());
        }
        if let Some(file) = file {
            bundle.add_resource_overriding(file);
        }
        let texts = Texts { tag: language.to_string(), for_scripts: String::new(), bundle };
        let of_scripts = ids(&ENGLISH_FILE).into_iter().filter(|id| id.starts_with(SCRIPT_PREFIX));
        let for_scripts: BTreeMap<_, _> =
            of_scripts.map(|id| (id, texts.format(id, &FluentArgs::new(), &mut Vec::new()))).collect();
        Texts { for_scripts: serde_json::to_string(&for_scripts).unwrap_or_default(), ..texts }
    }

    /// Checks that the translation of a text needs no other values than the English text.
    fn check(&self, english: &Message<&str>) -> Result<(), BadLanguageFile> {
        let id = english.id.name;
        if self.bundle.get_message(id).and_then(|message| message.value()).is_none() {
            return Err(BadLanguageFile::Empty(id.to_owned()));
        }
        let mut errors = Vec::new();
        for count in TRIED_COUNTS {
            let values: FluentArgs<'_> = variables(english).into_iter().map(|name| (name, count)).collect();
            self.format(id, &values, &mut errors);
        }
        match errors.first() {
            Some(error) => Err(BadLanguageFile::Reference { id: id.to_owned(), reason: error.to_string() }),
            None => Ok(()),
        }
    }
}

pub fn messages(file: &FluentResource) -> impl Iterator<Item = &Message<&str>> {
    file.entries().filter_map(|entry| match entry {
        Entry::Message(message) => Some(message),
        _ => None,
    })
}

pub fn ids(file: &FluentResource) -> BTreeSet<&str> {
    messages(file).map(|message| message.id.name).collect()
}

pub fn variables<'f>(message: &Message<&'f str>) -> BTreeSet<&'f str> {
    let mut names = BTreeSet::new();
    let mut patterns: Vec<&Pattern<&'f str>> = message.value.iter().collect();
    while let Some(pattern) = patterns.pop() {
        for element in &pattern.elements {
            let PatternElement::Placeable { expression } = element else { continue };
            let inline = match expression {
                Expression::Inline(inline) => inline,
                Expression::Select { selector, variants } => {
                    patterns.extend(variants.iter().map(|variant| &variant.value));
                    selector
                }
            };
            if let InlineExpression::VariableReference { id } = inline {
                names.insert(id.name);
            }
        }
    }
    names
}

fn parse_file(bytes: &[u8]) -> Result<FluentResource, BadLanguageFile> {
    if bytes.len() > MAX_BYTES {
        return Err(BadLanguageFile::TooLarge);
    }
    let source = std::str::from_utf8(bytes).map_err(|_| BadLanguageFile::Encoding)?;
    let source = source.trim_start_matches('\u{feff}');
    let mut brackets = 0;
    for (index, line) in source.lines().enumerate() {
        if !line.starts_with(' ') && line.contains('=') {
            brackets = 0;
        }
        brackets += line.matches(['{', '(']).count();
        if brackets > MAX_BRACKETS {
            return Err(BadLanguageFile::TooManyBrackets(index + 1));
        }
    }
    FluentResource::try_new(source.to_owned()).map_err(|(_, errors)| {
        // The parser notices an open bracket only in the next entry, so the line is that where the bad entry begins.
        let start = errors.first().and_then(|error| error.slice.as_ref()).map_or(0, |entry| entry.start);
        let line = source.bytes().take(start).filter(|byte| *byte == b'\n').count() + 1;
        BadLanguageFile::Syntax { line, reason: errors.first().map(ToString::to_string).unwrap_or_default() }
    })
}

/// Returns the id of the text of a clause: `refusal-not-served` for `not_served`.
pub fn id_of_clause(code: &str) -> String {
    format!("refusal-{}", code.replace('_', "-"))
}

/// Returns `en.ftl`, and after it the API's words of each clause for which that file has no plainer words.
fn english_file() -> Arc<FluentResource> {
    let own = built_in_file(include_str!("en.ftl"));
    let own_ids = ids(&own);
    let mut source = own.source().to_owned();
    for (code, english) in ClauseCode::definitions() {
        let id = id_of_clause(code);
        if !own_ids.contains(id.as_str()) {
            source += &format!("{id} = {}\n", english.replace('{', "{ $").replace('}', " }"));
        }
    }
    built_in_file(&source)
}

/// A test checks the syntax of the built-in files.
fn built_in_file(source: &str) -> Arc<FluentResource> {
    Arc::new(FluentResource::try_new(source.to_owned()).unwrap_or_else(|(valid_part, _)| valid_part))
}

fn built_in(tag: &str) -> Arc<Texts> {
    Arc::new(Texts::new(tag.parse().unwrap_or_default(), None))
}
