//! Subscription-State (RFC 6665 §4.1.3): the state of the subscription in a NOTIFY.

use super::params::Params;
use crate::lex;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubscriptionState {
    pub state: Substate,
    pub expires: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Substate {
    Active,
    Pending,
    Terminated,
    /// An extension; treated as active (RFC 6665 §4.1.3).
    Other,
}

impl SubscriptionState {
    pub fn parse(value: &[u8]) -> Option<SubscriptionState> {
        let value = std::str::from_utf8(value).ok()?;
        let (state, params) = value.split_at(lex::find_any(value.as_bytes(), *b";").unwrap_or(value.len()));
        let state = state.trim_ascii();
        lex::is_token(state.as_bytes()).then(|| SubscriptionState {
            state: Substate::parse(state),
            expires: Params::new(params)
                .get("expires")
                .flatten()
                .and_then(|text| lex::clamped_number(text.as_bytes())),
        })
    }
}

impl Substate {
    fn parse(text: &str) -> Substate {
        match text {
            _ if text.eq_ignore_ascii_case("active") => Substate::Active,
            _ if text.eq_ignore_ascii_case("pending") => Substate::Pending,
            _ if text.eq_ignore_ascii_case("terminated") => Substate::Terminated,
            _ => Substate::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_is_read_in_any_case_and_with_its_remaining_time() {
        for (value, state, expires) in [
            ("Terminated;reason=probation;retry-after=30", Substate::Terminated, None),
            ("active ; expires=600", Substate::Active, Some(600)),
        ] {
            let expected = SubscriptionState { state, expires };
            assert_eq!(SubscriptionState::parse(value.as_bytes()), Some(expected));
        }
    }

    #[test]
    fn an_unknown_state_is_an_extension_and_no_state_is_an_error() {
        assert_eq!(SubscriptionState::parse(b"waiting;expires=9").unwrap().state, Substate::Other);
        assert_eq!(SubscriptionState::parse(b";expires=9"), None);
    }
}
