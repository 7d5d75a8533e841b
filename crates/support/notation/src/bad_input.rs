//! Why a text is refused.

use address::BadAddress;
use reasons::{Predicate, Reason};

/// Characters of a value that an error quotes.
const QUOTED: usize = 80;

/// A text that is not understood, or that has two meanings. The message names the value, the reason and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.reason())]
pub struct BadInput {
    /// In quotes.
    value: String,
    predicate: Predicate,
    pub remedy: Reason,
}

impl BadInput {
    pub fn new(text: &str, predicate: impl Into<Predicate>, remedy: impl Into<Reason>) -> BadInput {
        BadInput { value: quoted(text.trim()), predicate: predicate.into(), remedy: remedy.into() }
    }

    pub(crate) fn of_address(text: &str, bad: &BadAddress) -> BadInput {
        BadInput::new(text, bad.predicate(), bad.remedy())
    }

    /// Returns the value and the reason.
    pub fn fault(&self) -> Reason {
        self.fault_of(&self.value)
    }

    /// The same with other words for the value, which may be a secret.
    pub fn fault_of(&self, subject: &str) -> Reason {
        self.predicate.clone().about(&subject)
    }

    /// Returns the value, the reason and the remedy.
    pub fn reason(&self) -> Reason {
        self.fault().and(self.remedy.clone())
    }
}

/// Shortens a value for an error of one line.
pub fn quoted(text: &str) -> String {
    let mut shown: String = text.chars().take(QUOTED).collect();
    if shown.len() < text.len() {
        shown.push('…');
    }
    format!("{shown:?}")
}
