//! Feature codes: a status set by dialling, as with `*485` for "do not disturb".
//!
//! A voice menu sends the code and the digit separately. A phone dials both together or sends them as the text of a
//! MESSAGE. The text after the digit is the note, which a custom status shows.

use presence::status::Status;

/// The API source that a feature code sets. It does not expire.
pub const SOURCE: &str = "feature-code";

/// A dialled status.
#[derive(Clone, Debug, PartialEq)]
pub struct FeatureCode {
    pub status: Status,
    pub note: Option<String>,
}

/// The code is followed by no digit or an unknown one.
#[derive(Clone, Copy, Debug, PartialEq, thiserror::Error)]
#[error(
    "a feature code ends with the digit of a status: 1 unavailable, 2 available, 3 away, 4 chat, 5 do not disturb, 6 custom"
)]
pub struct NoSuchDigit;

impl FeatureCode {
    /// Parses the dialled user and the text sent with it. `code` is the configured prefix, empty if there is none.
    /// Returns `None` for anything but a feature code.
    pub fn parse(code: &str, dialled: &str, text: &str) -> Option<Result<FeatureCode, NoSuchDigit>> {
        if code.is_empty() {
            return None;
        }
        let text = text.trim();
        Some(match (dialled.strip_prefix(code), text.strip_prefix(code)) {
            (Some(""), rest) => FeatureCode::of_text(rest.unwrap_or(text)),
            (Some(digit), _) => FeatureCode::of(digit, text),
            (None, Some(rest)) => FeatureCode::of_text(rest),
            (None, None) => return None,
        })
    }

    fn of_text(text: &str) -> Result<FeatureCode, NoSuchDigit> {
        let (digit, note) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        FeatureCode::of(digit, note)
    }

    fn of(digit: &str, note: &str) -> Result<FeatureCode, NoSuchDigit> {
        let mut digits = digit.chars();
        let status = digits.next().and_then(Status::from_digit).filter(|_| digits.next().is_none());
        let note = Some(note.trim().to_owned()).filter(|note| !note.is_empty());
        Ok(FeatureCode { status: status.ok_or(NoSuchDigit)?, note })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(dialled: &str, text: &str) -> Option<Result<FeatureCode, NoSuchDigit>> {
        FeatureCode::parse("*48", dialled, text)
    }

    fn code(status: Status, note: &str) -> Option<Result<FeatureCode, NoSuchDigit>> {
        let note = Some(note.to_owned()).filter(|note| !note.is_empty());
        Some(Ok(FeatureCode { status, note }))
    }

    #[test]
    fn the_digit_follows_the_code_or_is_sent_separately() {
        for (dialled, text) in [("*485", ""), ("*48", "5"), ("*48", "*485"), ("alice", " *485\r\n")] {
            assert_eq!(parse(dialled, text), code(Status::DoNotDisturb, ""), "{dialled} {text}");
        }
    }

    #[test]
    fn the_rest_is_the_note() {
        for (dialled, text) in
            [("*486", "In a meeting"), ("*48", "6 In a meeting"), ("alice", "*486  In a meeting ")]
        {
            assert_eq!(parse(dialled, text), code(Status::Custom, "In a meeting"), "{dialled} {text}");
        }
    }

    #[test]
    fn an_unknown_digit_is_an_error() {
        for (dialled, text) in
            [("*48", ""), ("*480", ""), ("*487", ""), ("*4855", ""), ("*48", "five"), ("alice", "*48")]
        {
            assert_eq!(parse(dialled, text), Some(Err(NoSuchDigit)), "{dialled} {text}");
        }
    }

    #[test]
    fn other_numbers_and_texts_are_no_feature_codes() {
        for (dialled, text) in [("alice", ""), ("alice", "hello *485"), ("*47", "5"), ("48", "5")] {
            assert_eq!(parse(dialled, text), None, "{dialled} {text}");
        }
        assert_eq!(FeatureCode::parse("", "*485", ""), None);
    }
}
