//! Why settings are refused.

use reasons::Reason;

pub(crate) const MAX_BYTES: usize = 32 * 1024;

/// The text names the value, the reason and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.reason())]
pub enum BadRules {
    TooLarge(usize),
    /// `what`: the part of the document.
    TooMany {
        what: &'static str,
        count: usize,
        limit: usize,
    },
    NotJson(String),
    /// A value or a name that is not known.
    Value(Reason),
    /// The same, with the path of the value in the JSON.
    Field(String, Reason),
    NoTimeZone,
    Delay(String),
    OwnAddress(String),
    Forbidden(String),
}

impl BadRules {
    pub fn reason(&self) -> Reason {
        match self {
            BadRules::TooLarge(value) => reasons::large_rules(&value, &MAX_BYTES).and(reasons::remove_some()),
            BadRules::TooMany { what, count, limit } => {
                Reason::from(format!("the call rules have {count} {what}, more than {limit}"))
                    .and(reasons::remove_some())
            }
            BadRules::NotJson(value) => {
                format!("the call rules are not valid JSON: {value}; correct them and send them again").into()
            }
            BadRules::Value(reason) => reason.clone(),
            BadRules::Field(path, reason) => Reason::from(path.as_str()).because(reason.clone()),
            BadRules::NoTimeZone => {
                "the hours have no time zone; add for example \"time_zone\": \"Europe/Vienna\"".into()
            }
            BadRules::Delay(value) => format!(
                "the forward to {value:?} has a delay, which only those of no_answer have; remove \"after\""
            )
            .into(),
            BadRules::OwnAddress(value) => {
                reasons::own_target().about(&format_args!("{value:?}")).and(reasons::other_target())
            }
            BadRules::Forbidden(value) => reasons::forbidden(&value).and(reasons::other_target()),
        }
    }
}

impl From<serde_json::Error> for BadRules {
    fn from(error: serde_json::Error) -> BadRules {
        if error.is_data() {
            BadRules::Value(error.to_string().into())
        } else {
            BadRules::NotJson(error.to_string())
        }
    }
}
