//! Why a text is refused.

use address::BadAddress;

/// Characters of a value that an error quotes.
const QUOTED: usize = 80;

/// A text that is not understood, or that has two meanings. The message names the value, the reason and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{value} {reason}; {remedy}")]
pub struct BadInput {
    /// In quotes.
    value: String,
    /// Begins with a verb: "is ambiguous".
    pub reason: String,
    pub remedy: String,
}

impl BadInput {
    pub fn new(text: &str, reason: impl Into<String>, remedy: impl Into<String>) -> BadInput {
        BadInput { value: quoted(text.trim()), reason: reason.into(), remedy: remedy.into() }
    }

    pub(crate) fn of_address(text: &str, bad: &BadAddress) -> BadInput {
        const REASON: &str = "is not an address: ";
        let fault = bad.fault();
        let flaw = fault.rsplit(REASON).next().unwrap_or_default();
        BadInput::new(text, format!("{REASON}{flaw}"), bad.remedy())
    }

    /// Returns the value and the reason.
    pub fn fault(&self) -> String {
        format!("{} {}", self.value, self.reason)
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
