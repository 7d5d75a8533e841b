//! The error of an invalid value: its place, the reason and the remedy.

use std::fmt::{self, Display};
use std::sync::Arc;

use serde::de::{Error, Expected, Unexpected};

/// An invalid value. The message never quotes a text that may be a token or a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// `None` if the problem concerns the whole file.
    pub origin: Option<ValueOrigin>,
    /// The path to the value, the innermost step first.
    steps: Vec<Step>,
    reason: Reason,
}

/// A step from a value to a value within it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Key(String),
    /// A key that no setting has. The reason contains it, so [`Problem::key`] leaves it out.
    Unknown(String),
    Item(usize),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Reason {
    /// The remedy is empty if there is none, or if `fault` has it.
    Text { kind: ProblemKind, fault: String, remedy: String },
    /// A key that none of the `known` ones equals.
    UnknownKey { found: String, known: Vec<&'static str> },
}

/// The problems for which a caller that knows the setting has a better remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProblemKind {
    /// A table stands where a single value or a list is needed.
    TableFound,
    TableNeeded,
    /// Something else than a text stands where an address with a port is needed.
    AddressNeeded,
    MissingField,
    /// The text is no duration.
    Units,
    /// The text of a file can be read in several encodings.
    Encoding,
    Other,
}

/// The name of the field that gets the keys which its struct does not know.
pub(crate) const REST: &str = "*";
/// The shortest tokens and secrets have 16 characters.
const MAX_QUOTED_CHARS: usize = 15;
/// Jaro-Winkler similarity from which a known key is suggested: that of `pasword` and `password`.
const MIN_SIMILARITY: f64 = 0.85;
const MAX_LISTED: usize = 16;

impl Problem {
    pub fn new(reason: impl Into<String>) -> Problem {
        Problem::of_kind(ProblemKind::Other, reason.into(), String::new())
    }

    /// Returns a problem whose remedy a door can show apart from the fault.
    pub fn with_remedy(fault: impl Into<String>, remedy: &str) -> Problem {
        Problem::of_kind(ProblemKind::Other, fault.into(), remedy.to_owned())
    }

    pub(crate) fn of_kind(kind: ProblemKind, fault: String, remedy: String) -> Problem {
        Problem { origin: None, steps: Vec::new(), reason: Reason::Text { kind, fault, remedy } }
    }

    /// Returns the kind, and the message without its remedy.
    pub fn kind_and_fault(&self) -> (ProblemKind, &str) {
        match &self.reason {
            Reason::Text { kind, fault, .. } => (*kind, fault),
            Reason::UnknownKey { .. } => (ProblemKind::Other, ""),
        }
    }

    /// Returns `None` if there is no remedy apart from the fault.
    pub fn remedy(&self) -> Option<&str> {
        match &self.reason {
            Reason::Text { remedy, .. } if !remedy.is_empty() => Some(remedy),
            _ => None,
        }
    }

    /// Formats the message with its place: the variable or flag, or the file, the line and the key.
    pub fn in_file(&self, file: &str) -> String {
        let key = self.key();
        match &self.origin {
            Some(ValueOrigin::Named(name)) => format!("{name}: {self}"),
            Some(ValueOrigin::Line(line)) if key.is_empty() => format!("{file}:{line}: {self}"),
            Some(ValueOrigin::Line(line)) => format!("{file}:{line}: {key}: {self}"),
            None => format!("{file}: {self}"),
        }
    }

    /// Returns the key of the value, such as `manager.name`; empty if the problem concerns the whole file.
    pub fn key(&self) -> String {
        self.keys().collect::<Vec<_>>().join(".")
    }

    /// Returns the unknown key and the keys that its table has; `None` for any other problem.
    pub fn unknown_key(&self) -> Option<(&str, &[&'static str])> {
        match &self.reason {
            Reason::UnknownKey { found, known } => Some((found, known)),
            Reason::Text { .. } => None,
        }
    }

    /// Returns a problem at the same place with another reason.
    pub fn with_reason(&self, reason: String) -> Problem {
        Problem { reason: Problem::new(reason).reason, ..self.clone() }
    }

    /// Returns the keys of the path, the outermost first.
    fn keys(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.steps.iter().rev().filter_map(|step| match step {
            Step::Key(key) => Some(key.as_str()),
            Step::Unknown(_) | Step::Item(_) => None,
        })
    }

    pub(crate) fn steps(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().rev()
    }

    pub fn line(&self) -> Option<usize> {
        match self.origin {
            Some(ValueOrigin::Line(line)) => Some(line),
            _ => None,
        }
    }

    pub fn on_line(self, line: usize) -> Problem {
        self.at(&ValueOrigin::Line(line))
    }

    /// Sets the origin unless an inner value has set it.
    pub fn at(self, origin: &ValueOrigin) -> Problem {
        Problem { origin: self.origin.or_else(|| Some(origin.clone())), ..self }
    }

    pub(crate) fn under(mut self, step: Step) -> Problem {
        self.steps.push(step);
        self
    }

    /// Places a problem of the field [`REST`] in the table that has these `fields` too.
    pub(crate) fn beside(mut self, fields: &[&'static str]) -> Problem {
        let is_of_rest = self.steps.pop_if(|step| matches!(step, Step::Key(key) if key == REST)).is_some();
        if let (true, [_], Reason::UnknownKey { known, .. }) = (is_of_rest, &self.steps[..], &mut self.reason)
        {
            *known = fields
                .iter()
                .flat_map(|field| if *field == REST { known.clone() } else { vec![*field] })
                .collect();
        }
        self
    }
}

impl std::error::Error for Problem {}

/// The reason and the remedy, without the place.
impl Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.reason {
            Reason::Text { fault, remedy, .. } if remedy.is_empty() => f.write_str(fault),
            Reason::Text { fault, remedy, .. } => write!(f, "{fault}: {remedy}"),
            Reason::UnknownKey { found, known } => {
                write!(f, "unknown field `{found}`: ")?;
                match closest(found, known) {
                    Some(known) => write!(f, "did you mean `{known}`?"),
                    None if known.len() > MAX_LISTED => f.write_str("check how it is written"),
                    None => write!(f, "there are {}", listed(known, "and")),
                }
            }
        }
    }
}

/// Returns the text if a message may quote it; `None` if it may be a token or a secret.
pub(crate) fn quotable(text: &str) -> Option<&str> {
    (text.chars().count() <= MAX_QUOTED_CHARS && !text.contains(char::is_control)).then_some(text)
}

/// Translates serde's errors into the words of TOML and YAML.
impl Error for Problem {
    fn custom<T: Display>(reason: T) -> Problem {
        Problem::new(reason.to_string())
    }

    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Problem {
        let expected = needed(expected);
        let kind = match found {
            Unexpected::Map => ProblemKind::TableFound,
            // Serde names the expected type only in words.
            _ if expected == "socket address" => ProblemKind::AddressNeeded,
            _ => ProblemKind::Other,
        };
        let (found, remedy) = match found {
            Unexpected::Bool(_) => ("true or false", "put it in quotes"),
            Unexpected::Signed(_) | Unexpected::Unsigned(_) | Unexpected::Float(_) => {
                ("a number", "put it in quotes")
            }
            Unexpected::Seq => ("a list", ""),
            Unexpected::Map => ("a table", ""),
            Unexpected::Unit => ("nothing", ""),
            _ => ("a text", ""),
        };
        let remedy = if expected == "text" { remedy } else { "" };
        Problem::of_kind(kind, format!("{found} stands where {expected} is needed"), remedy.to_owned())
    }

    fn invalid_value(found: Unexpected<'_>, expected: &dyn Expected) -> Problem {
        let expected = needed(expected);
        Problem::new(match found {
            Unexpected::Signed(number) => format!("invalid value {number}: write {expected}"),
            Unexpected::Unsigned(number) => format!("invalid value {number}: write {expected}"),
            _ => format!("invalid value: write {expected}"),
        })
    }

    fn unknown_variant(found: &str, expected: &'static [&'static str]) -> Problem {
        let found = quotable(found).map(|found| format!(" `{found}`")).unwrap_or_default();
        Problem::new(format!("unknown variant{found}: write {}", listed(expected, "or")))
    }

    fn unknown_field(found: &str, expected: &'static [&'static str]) -> Problem {
        let reason = Reason::UnknownKey { found: found.to_owned(), known: expected.to_vec() };
        Problem { reason, ..Problem::new("") }
    }

    fn missing_field(field: &'static str) -> Problem {
        Problem::of_kind(ProblemKind::MissingField, format!("missing field `{field}`"), "add it".to_owned())
    }
}

/// Returns the known name that was probably meant.
pub fn closest<'k>(found: &str, known: &[&'k str]) -> Option<&'k str> {
    let similarity = |known: &str| strsim::jaro_winkler(known, found);
    let closest = known.iter().copied().max_by(|one, other| similarity(one).total_cmp(&similarity(other)));
    closest.filter(|known| similarity(known) >= MIN_SIMILARITY)
}

fn listed(names: &[&str], link: &str) -> String {
    let names: Vec<_> = names.iter().map(|name| format!("`{name}`")).collect();
    match names.split_last() {
        Some((last, [])) => last.clone(),
        Some((last, others)) => format!("{} {link} {last}", others.join(", ")),
        None => "none".to_owned(),
    }
}

/// Translates the type that a visitor of serde expects.
fn needed(expected: &dyn Expected) -> String {
    match expected.to_string().as_str() {
        "a string" => "text".to_owned(),
        "a boolean" => "true or false".to_owned(),
        "a sequence" => "a list".to_owned(),
        "u8" => format!("a whole number from 0 to {}", u8::MAX),
        "u16" => format!("a whole number from 0 to {}", u16::MAX),
        "u32" => format!("a whole number from 0 to {}", u32::MAX),
        "u64" | "usize" => "a whole number from 0 on".to_owned(),
        "f32" | "f64" => "a number".to_owned(),
        other if other.starts_with("struct ") || other == "a map" => "a table".to_owned(),
        other => other.to_owned(),
    }
}

/// Where a value stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ValueOrigin {
    /// Line of the file, from 1.
    Line(usize),
    /// Name of the variable, or the flag with its key.
    Named(Arc<str>),
}

/// Detects typographic quotes, invisible characters and unfilled templates, which look right in an editor.
pub(crate) fn typing(line: &str) -> Option<&'static str> {
    let unquoted = || line.split(['"', '\'']).step_by(2);
    let holds = |chars: &[char]| unquoted().any(|part| part.contains(chars));
    if line.trim_start().starts_with("```") {
        Some("``` is the code fence of a chat or a README: remove its two lines")
    } else if holds(&['“', '”', '„', '‘', '’', '«', '»']) {
        Some("a typographic quote stands here: write \" instead")
    } else if unquoted().any(|part| part.contains("{{")) {
        Some("a template stands here that was not filled in: write the value")
    } else if holds(&['\u{a0}', '\u{202f}', '\u{200b}', '\u{200e}', '\u{feff}', '\u{3000}']) {
        Some("an invisible character that is not an ordinary space stands here: type the line again")
    } else {
        None
    }
}
