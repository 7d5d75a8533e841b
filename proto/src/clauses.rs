//! A [`Reason`] in a message. The message has the English sentence too, because a process of 0.5.0 reads only that.

use reasons::{Clause, Reason};

use crate::v1;

/// Returns the clauses to send beside the sentence.
pub fn clauses_of(reason: &Reason) -> Vec<v1::Clause> {
    if reason.is_plain() {
        return Vec::new();
    }
    let clauses = reason.0.iter().cloned();
    clauses
        .map(|Clause { code, arguments, separator, text }| v1::Clause { code, arguments, separator, text })
        .collect()
}

/// Returns the reason of a received sentence and its clauses.
pub fn reason_of(sentence: &str, clauses: Vec<v1::Clause>) -> Reason {
    let clauses = clauses.into_iter().map(|v1::Clause { code, arguments, separator, text }| Clause {
        code,
        arguments,
        separator,
        text,
    });
    Reason::received(sentence, Reason(clauses.collect()))
}
