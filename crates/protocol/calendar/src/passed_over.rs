//! What was passed over in a file, for the person who supplied it.

use std::fmt::{Display, Write};

use reasons::Reason;

/// Reasons beyond the first ones are counted.
const MAX_REASONS: usize = 10;
/// The longest text of the file that a reason quotes, in characters.
const QUOTED: usize = 40;

#[derive(Debug, Default)]
pub struct PassedOver {
    reasons: Vec<String>,
    more: usize,
    /// Those of `reasons` that have codes.
    pub clauses: Vec<Reason>,
}

impl PassedOver {
    pub fn add(&mut self, line: usize, reason: impl Display) {
        self.note(format_args!("line {line}: {reason}"));
    }

    /// Adds a reason that is about no single line.
    pub fn note(&mut self, reason: impl Display) {
        match self.reasons.len() < MAX_REASONS {
            true => self.reasons.push(reason.to_string()),
            false => self.more += 1,
        }
    }

    /// The same for a reason that the pages translate.
    pub fn note_coded(&mut self, reason: Reason) {
        self.note(&reason);
        self.clauses.push(reason);
    }

    pub fn into_lines(mut self) -> Vec<String> {
        if self.more > 0
            && let Some(last) = self.reasons.last_mut()
        {
            *last = format!("and {} more", self.more + 1);
        }
        self.reasons
    }
}

/// Quotes a text of the file, shortened and without control characters.
pub fn quote(text: &str) -> String {
    let mut quoted = String::from('"');
    for character in text.chars().take(QUOTED) {
        quoted.push(if character.is_control() { ' ' } else { character });
    }
    let is_longer = text.chars().nth(QUOTED).is_some();
    let _ = write!(quoted, "{}\"", if is_longer { "…" } else { "" });
    quoted
}
