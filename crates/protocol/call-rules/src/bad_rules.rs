//! Why settings are refused.

pub(crate) const MAX_BYTES: usize = 32 * 1024;

/// The text names the value, the reason and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadRules {
    #[error("the call rules have {0} bytes, more than {MAX_BYTES}; remove some of them")]
    TooLarge(usize),
    /// `what`: the part of the document.
    #[error("the call rules have {count} {what}, more than {limit}; remove some of them")]
    TooMany { what: &'static str, count: usize, limit: usize },
    #[error("the call rules are not valid JSON: {0}; correct them and send them again")]
    NotJson(String),
    /// A value or a name that is not known, with its place.
    #[error("{0}")]
    Value(String),
    #[error("the hours have no time zone; add for example \"time_zone\": \"Europe/Vienna\"")]
    NoTimeZone,
    #[error("the forward to {0:?} has a delay, which only those of no_answer have; remove \"after\"")]
    Delay(String),
    #[error("{0:?} is an address of the user itself, so the call would come back; choose another target")]
    OwnAddress(String),
    #[error("the tenant does not allow forwards to {0}; choose another target")]
    Forbidden(String),
}

impl From<serde_json::Error> for BadRules {
    fn from(error: serde_json::Error) -> BadRules {
        if error.is_data() {
            BadRules::Value(error.to_string())
        } else {
            BadRules::NotJson(error.to_string())
        }
    }
}
