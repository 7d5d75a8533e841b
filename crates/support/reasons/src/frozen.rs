//! Decodes the few sentences of 0.5.0 that a door acts on. That release sends no codes, and its words cannot change any more.
//!
//! Remove this file with level 7, when no process of 0.5.0 can be in a cluster.

use crate::Reason;

/// Returns the clauses of a refusal or a remedy. Any other sentence becomes plain text.
pub fn reason(sentence: &str) -> Reason {
    let between = |begin: &str, end: &str| sentence.strip_circumfix(begin, end);
    if let Some(domain) = between("the service for ", " is suspended: ask your provider to resume it") {
        crate::suspended(&domain).because(crate::resume())
    } else if let Some(target) = between("the tenant does not allow forwards to ", "; choose another target")
    {
        crate::forbidden(&target).and(crate::other_target())
    } else if let Some(cause) = between("", "; retry in a few seconds") {
        Reason::from(cause).and(crate::retry_soon())
    } else if let Some(field) = between("`", "` is only for a PBX that the operator enters") {
        crate::operator_field(&field)
    } else if let Some(uri) = between("`PUT /v1/calendars/", "` sets one") {
        crate::put_calendar(&uri)
    } else {
        let without_arguments = [
            crate::start_newer_release(),
            crate::list_pbxs(),
            crate::list_connectors(),
            crate::list_tenants(),
            crate::name_pbx_domain(),
            crate::operator_state(),
            crate::find_people(),
        ];
        without_arguments.into_iter().find(|known| *known == sentence).unwrap_or_else(|| sentence.into())
    }
}

/// Returns whether a warning of an import says that the sender is logged out or locked out.
pub fn logs_sender_out(warning: &str) -> bool {
    warning.starts_with("you move yourself to ") || warning.starts_with("this import locks you out, ")
}

/// Returns whether a warning of an import only repeats the question of a row.
pub fn repeats_question(warning: &str) -> bool {
    warning.starts_with("line ") && warning.contains(" waits for a decision: ")
}

#[cfg(test)]
mod tests {
    use crate::{ClauseCode, Reason};

    #[test]
    fn a_sentence_of_0_5_0_gets_its_code_and_keeps_its_words() {
        for (sentence, code) in [
            ("the service for a.test is suspended: ask your provider to resume it", ClauseCode::suspended),
            ("the tenant does not allow forwards to 0043; choose another target", ClauseCode::forbidden),
            ("this manager is starting; retry in a few seconds", ClauseCode::retry_soon),
            ("`upstream` is only for a PBX that the operator enters", ClauseCode::operator_field),
            ("`PUT /v1/calendars/a@a.test` sets one", ClauseCode::put_calendar),
            ("`GET /v1/pbxs` lists them", ClauseCode::list_pbxs),
        ] {
            let received = Reason::received(sentence, Reason::default());

            assert!(received.has(code) && received == sentence, "{sentence}");
        }
    }
}
