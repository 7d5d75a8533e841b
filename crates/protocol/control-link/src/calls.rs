//! The calls that a user starts through the API. The user's own phone rings first; when it is answered, the PBX dials the number.

use notation::{BadInput, ListedParty, Party, Pattern, is_separator};
use reasons::Reason;
use sip::{Instant, Rate, RateLimiter};

use crate::names::{MAX_NAME, NameTemplate};

#[derive(Clone, Debug, PartialEq)]
pub struct CallSettings {
    /// The user's own phone.
    pub channel: NameTemplate,
    /// Where the number is dialled.
    pub context: String,
    pub allowed: Numbers,
    /// The prefix of directed pickup; `None` disables pickup.
    pub pickup: Option<String>,
    /// The most calls of one user per minute.
    pub per_minute: u32,
}

/// Numbers, and patterns as in Asterisk's dialplan.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Numbers {
    exact: Vec<String>,
    patterns: Vec<Pattern>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallKind {
    Dial,
    /// Takes the call that rings at the number.
    PickUp,
}

/// Limits the calls of each user.
pub(crate) struct CallRates(RateLimiter<String>);

/// Why no call was started.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.reason())]
pub enum CallRefusal {
    Disabled,
    PickupDisabled,
    BadNumber,
    UnclearNumber(Reason),
    NotAllowed(String),
    NoExtension,
    TooOften(u64),
    NotConnected,
    Refused(String),
}

impl CallRefusal {
    pub fn reason(&self) -> Reason {
        match self {
            CallRefusal::Disabled => reasons::no_calls(),
            CallRefusal::PickupDisabled => reasons::no_pickup(),
            CallRefusal::BadNumber => "the number is empty, too long, or has other characters than digits, letters, `*`, `#` and `+`".into(),
            CallRefusal::UnclearNumber(value) => value.clone(),
            CallRefusal::NotAllowed(value) => reasons::call_forbidden(&value),
            CallRefusal::NoExtension => reasons::call_no_phone(),
            CallRefusal::TooOften(value) => reasons::call_rate(&value),
            CallRefusal::NotConnected => reasons::call_link(),
            CallRefusal::Refused(value) => reasons::call_refused().because(value.trim_end_matches('.')),
        }
    }
}

/// How long the user's own phone rings.
pub(crate) const RING_SECONDS: u32 = 30;
/// The users whose recent calls are counted.
const MAX_COUNTED: usize = 10_000;

impl CallSettings {
    /// Returns what the PBX dials for a number as people write it.
    pub(crate) fn dialled(&self, kind: CallKind, typed: &str) -> Result<String, CallRefusal> {
        let prefix = match kind {
            CallKind::Dial => "",
            CallKind::PickUp => self.pickup.as_deref().ok_or(CallRefusal::PickupDisabled)?,
        };
        let digits = notation::number(typed).map_err(|bad| CallRefusal::UnclearNumber(bad.reason()))?;
        let number = number(digits.as_deref().unwrap_or(typed)).ok_or(CallRefusal::BadNumber)?;
        if self.allowed.contains(&number) {
            Ok(format!("{prefix}{number}"))
        } else {
            Err(CallRefusal::NotAllowed(number))
        }
    }
}

impl CallRates {
    pub fn new(settings: Option<&CallSettings>) -> CallRates {
        let calls = settings.map_or(1, |calls| calls.per_minute);
        CallRates(RateLimiter::new(Rate { per_second: f64::from(calls) / 60.0, burst: calls }, MAX_COUNTED))
    }

    pub fn admit(&mut self, extension: &str, domain: &str, now: Instant) -> Result<(), CallRefusal> {
        self.0
            .admit(format!("{extension}@{domain}"), now)
            .map_err(|limit| CallRefusal::TooOften(limit.retry_after))
    }
}

impl Numbers {
    /// Returns whether a number without separators is among these numbers.
    pub fn contains(&self, number: &str) -> bool {
        self.exact.iter().any(|exact| exact == number)
            || self.patterns.iter().any(|pattern| pattern.matches(number))
    }

    /// Adds the numbers, ranges and patterns of a text.
    pub fn add(&mut self, text: &str) -> Result<(), BadInput> {
        let refusal =
            |text: &str| BadInput::new(text, reasons::no_number(), reasons::write_number_or_pattern());
        let parties = notation::parties(text)?;
        if parties.is_empty() {
            return Err(refusal(text));
        }
        for ListedParty { text, party, .. } in parties {
            match party {
                Party::Range(range) => self.patterns.extend(range.patterns()),
                Party::Pattern(pattern) => self.patterns.push(pattern),
                // An extension of a dialplan may be a word.
                Party::Number(name) | Party::Name(name) if !name.contains(' ') => {
                    self.exact.push(number(&name).ok_or_else(|| refusal(text))?);
                }
                _ => return Err(refusal(text)),
            }
        }
        Ok(())
    }
}

/// Removes separators. The rest of a pattern matches any character, so those with a meaning in a dialplan are refused here.
fn number(typed: &str) -> Option<String> {
    let number: String = typed.chars().filter(|one| !is_separator(*one)).collect();
    let is_dialled = |byte: u8| byte.is_ascii_alphanumeric() || b"*#+".contains(&byte);
    ((1..=MAX_NAME).contains(&number.len()) && number.bytes().all(is_dialled)).then_some(number)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn one_text_may_allow_several_numbers_ranges_and_prefixes() {
        let mut allowed = Numbers::default();
        allowed.add("100-149, _2XX; 0043*, 600.0, echo").unwrap();
        let (channel, context) = (NameTemplate::parse("PJSIP/{user}").unwrap(), String::new());
        let settings = CallSettings { channel, context, allowed, pickup: None, per_minute: 1 };
        let dialled = |typed| settings.dialled(CallKind::Dial, typed);

        let numbers = ["149", "250", "0043 (0)1 23", "600", "echo"].map(|typed| dialled(typed).unwrap());
        assert_eq!(numbers, ["149", "250", "0043123", "600", "echo"]);
        assert_eq!(dialled("150"), Err(CallRefusal::NotAllowed("150".into())));
        assert_matches!(dialled("201 202"), Err(CallRefusal::UnclearNumber(_)));
    }
}
