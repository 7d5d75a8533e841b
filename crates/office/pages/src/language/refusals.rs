//! Words a refusal or a warning in the language of the request: each clause by its code, as the text `refusal-CODE`.
//!
//! A clause without a known code is quoted in `error-untranslated`. Such clauses are the words of another server, and all that a
//! manager of 0.5.0 sends. The pages of administrators show such a clause unmarked: it may be their own text, which is translated already.

use fluent_bundle::FluentArgs;
use reasons::{Clause, Reason};

use super::texts::{Texts, id_of_clause};
use super::{Language, t};

/// Returns a reason in the current language. In English, the pages of administrators keep the words of the API and the manual.
pub fn translated(reason: &Reason) -> String {
    let keeps_words = Language::current().keeps_words_of_api();
    let text = if keeps_words { reason.to_string() } else { in_words_of_pages(reason) };
    without_error_number(&text)
}

/// Returns an error without the numbers of the operating system: `Connection refused` for `Connection refused (os error 111)`.
pub fn without_error_number(error: &str) -> String {
    let mut plain = String::new();
    let mut rest = error;
    while let Some((before, number)) = rest.split_once(" (os error ")
        && let Some((_, after)) = number.split_once(')')
    {
        plain.push_str(before);
        rest = after;
    }
    plain + rest
}

/// Returns a reason by the texts of the current language, also on the pages of administrators.
pub fn in_words_of_pages(reason: &Reason) -> String {
    let Language { texts, is_for_administrators, .. } = Language::current();
    let mut result = String::new();
    let mut clauses = reason.0.iter().peekable();
    while let Some(clause) = clauses.next() {
        let part = translation(&texts, clause).unwrap_or_else(|| {
            // One quotation for a run of such clauses, or the page would introduce each of them again.
            let mut quoted = clause.text.clone();
            while let Some(next) = clauses.next_if(|next| translation(&texts, next).is_none()) {
                quoted.push_str(&next.separator);
                quoted.push_str(&next.text);
            }
            if is_for_administrators {
                quoted
            } else {
                t("error-untranslated").with("text", quoted).to_string()
            }
        });
        // An empty text drops a remedy that only a program can follow.
        if !result.is_empty() && !part.is_empty() {
            result.push_str(&clause.separator);
        }
        result.push_str(&part);
    }
    result
}

/// Returns `None` if the code is unknown, or if a manager of another release has sent too few arguments for the text.
fn translation(texts: &Texts, clause: &Clause) -> Option<String> {
    let id = id_of_clause(&clause.code);
    let values: FluentArgs<'_> = clause.arguments.iter().map(|(name, value)| (&**name, &**value)).collect();
    let mut errors = Vec::new();
    let text = texts.has(&id).then(|| texts.format(&id, &values, &mut errors))?;
    errors.is_empty().then_some(text)
}
