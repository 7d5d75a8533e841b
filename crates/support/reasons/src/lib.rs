//! Why a request is refused, or what a warning is about, as a value: clauses that each have a code and arguments.
//!
//! A rule calls the function of a clause in `clauses.rs`, and joins clauses with [`Reason::because`] and [`Reason::and`]. A door
//! prints the English sentence, or translates each clause by its code. Code that must tell refusals apart calls [`Reason::has`].
//!
//! A string converts to a clause without a code. That is for the words of another server, and for what no translated page shows.

mod clauses;
pub mod frozen;

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

pub use clauses::*;

/// The cause of a refusal, its remedy, or a warning. `Display` writes the English sentence.
///
/// There is no conversion to `String`, because a function such as `Status::not_found` would then drop the codes unnoticed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Reason(pub Vec<Clause>);

/// One statement of a [`Reason`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Clause {
    /// The name of a [`ClauseCode`], perhaps of a later release. Empty for plain text.
    pub code: String,
    /// Each value as it stands in `text`.
    pub arguments: BTreeMap<String, String>,
    /// Stands between the previous clause and this clause.
    pub separator: String,
    /// In English, so that a door which does not know the code can show the clause.
    pub text: String,
}

/// What is wrong with a value, such as "is not a time zone". A parser returns it where only its caller has the whole value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Predicate(Reason);

impl Reason {
    /// Returns the reason of a message that has the sentence and, from a release with codes, the clauses.
    ///
    /// Clauses that make another sentence are ignored: a process that does not know them may have changed or shortened the sentence.
    pub fn received(sentence: &str, clauses: Reason) -> Reason {
        if clauses == sentence { clauses } else { frozen::reason(sentence) }
    }

    /// Appends a cause or a detail, after a colon.
    pub fn because(self, cause: impl Into<Reason>) -> Reason {
        self.join(": ", cause.into())
    }

    /// Appends a remedy or a further warning, after a semicolon.
    pub fn and(self, next: impl Into<Reason>) -> Reason {
        self.join("; ", next.into())
    }

    pub fn has(&self, code: ClauseCode) -> bool {
        let (name, _) = code.definition();
        self.0.iter().any(|clause| clause.code == name)
    }

    /// Returns the value of an argument of the first clause with this code.
    pub fn argument(&self, code: ClauseCode, argument: &str) -> Option<&str> {
        let (name, _) = code.definition();
        let clause = self.0.iter().find(|clause| clause.code == name)?;
        clause.arguments.get(argument).map(String::as_str)
    }

    /// Removes the last clause if it has this code.
    pub fn without_last(mut self, code: ClauseCode) -> Reason {
        let (name, _) = code.definition();
        self.0.pop_if(|clause| clause.code == name);
        self
    }

    /// Returns whether the clauses tell a door nothing that the sentence lacks, so that a message can leave them out.
    pub fn is_plain(&self) -> bool {
        self.0.iter().all(|clause| clause.code.is_empty())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn join(mut self, separator: &str, mut next: Reason) -> Reason {
        if let Some(first) = next.0.first_mut()
            && !self.is_empty()
        {
            separator.clone_into(&mut first.separator);
        }
        self.0.append(&mut next.0);
        self
    }

    fn of(code: ClauseCode, arguments: &[(&str, &dyn Display)]) -> Reason {
        let (code, english) = code.definition();
        let mut clause = Clause { code: code.to_owned(), ..Clause::default() };
        for (name, value) in arguments {
            clause.arguments.insert((*name).to_owned(), value.to_string());
        }
        // One pass over the English text. Replacing one argument after another would also replace braces that a user has typed.
        for (index, piece) in english.split(['{', '}']).enumerate() {
            if index % 2 == 0 {
                clause.text.push_str(piece);
            } else if let Some(value) = clause.arguments.get(piece) {
                clause.text.push_str(value);
            }
        }
        Reason(vec![clause])
    }
}

impl Predicate {
    pub fn because(self, cause: impl Into<Reason>) -> Predicate {
        Predicate(self.0.because(cause))
    }

    /// Returns the statement about a value, which becomes the argument `value`.
    pub fn about(self, value: &dyn Display) -> Reason {
        let Predicate(mut reason) = self;
        if let Some(first) = reason.0.first_mut() {
            first.text = format!("{value} {}", first.text.trim_start());
            if !first.code.is_empty() {
                first.arguments.insert("value".to_owned(), value.to_string());
            }
        }
        reason
    }
}

impl Display for Reason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|clause| write!(formatter, "{}{}", clause.separator, clause.text))
    }
}

impl PartialEq<&str> for Reason {
    fn eq(&self, sentence: &&str) -> bool {
        let english = self.to_string();
        english == *sentence
    }
}

impl From<String> for Reason {
    fn from(text: String) -> Reason {
        if text.is_empty() { Reason::default() } else { Reason(vec![Clause { text, ..Clause::default() }]) }
    }
}

impl From<&str> for Reason {
    fn from(text: &str) -> Reason {
        text.to_owned().into()
    }
}

impl From<String> for Predicate {
    fn from(text: String) -> Predicate {
        Predicate(text.into())
    }
}

impl From<&str> for Predicate {
    fn from(text: &str) -> Predicate {
        Predicate(text.into())
    }
}

/// Joins warnings with semicolons.
impl FromIterator<Reason> for Reason {
    fn from_iter<I: IntoIterator<Item = Reason>>(reasons: I) -> Reason {
        reasons.into_iter().fold(Reason::default(), Reason::and)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sentence_has_each_clause_with_its_arguments_and_keeps_typed_braces() {
        let reason = ambiguous().because(noon()).about(&"{other}").and(write_either(&"{other}", &2));

        assert_eq!(reason, "{other} is ambiguous: it may be before or after noon; write {other} or 2");
        assert_eq!(reason.argument(ClauseCode::ambiguous, "value"), Some("{other}"));
        assert_eq!(reason.argument(ClauseCode::write_either, "other"), Some("2"));
    }

    #[test]
    fn the_words_of_a_clause_do_not_give_a_text_its_code() {
        let words = Reason::from(resume().to_string());

        assert!(resume().has(ClauseCode::resume) && !words.has(ClauseCode::resume));
    }

    #[test]
    fn an_empty_reason_leaves_no_separator() {
        let warnings = ["", "one", "", "two"].map(Reason::from);

        assert_eq!(Reason::from_iter(warnings), "one; two");
    }

    #[test]
    fn received_clauses_count_only_with_their_own_sentence() {
        let sentence = resume().to_string();

        assert_eq!(Reason::received(&sentence, resume()), resume());
        assert_eq!(Reason::received(&sentence, Reason::default()), Reason::from(&*sentence));
        assert_eq!(Reason::received("newer", resume()), Reason::from("newer"));
    }
}
