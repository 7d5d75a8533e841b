//! The sentence that says what happens to a call right now.
//!
//! The sentence puts into words what a manager decides for an unknown caller. Real calls get the same decision, so hours, meetings,
//! forbidden targets and blocks need no rule here.

use proto::v1;

use super::names::ColleagueNames;
use crate::language::{Phrase, t};

#[derive(Default)]
pub struct NextCall {
    /// `None` if no manager answered.
    pub decision: Option<v1::CallDecision>,
    /// The URI of the target of the office hours, while the office is closed.
    pub after_hours: Option<String>,
    pub is_pbx_down: bool,
    /// The PBX does not ask for decisions.
    pub is_ignored: bool,
    /// Calls pass no dispatcher. A PBX that asks may still ignore the targets for busy and unanswered calls.
    pub is_direct: bool,
    /// No phone is registered or reports a status.
    pub lacks_phone: bool,
    /// The decision does not apply to some listed callers.
    pub has_exceptions: bool,
    pub is_do_not_disturb: bool,
}

impl NextCall {
    pub fn sentence(&self, names: &ColleagueNames) -> Phrase {
        if let Some(decision) = self.decision.as_ref().filter(|decision| !decision.forward_at_pbx.is_empty())
        {
            return t("me-call-forwarded-at-pbx").with("target", decision.forward_at_pbx.clone());
        }
        if self.decision.as_ref().is_some_and(|decision| decision.do_not_disturb_at_pbx) {
            return t("me-call-quiet-at-pbx");
        }
        if self.is_pbx_down {
            // A lost link stops no call of a PBX that neither asks nor sends its calls through a dispatcher.
            return if self.is_ignored { t("me-call-link-down") } else { t("me-call-pbx-down") };
        }
        let sentence = self.outcome(names);
        let rings = self.decision.as_ref().is_some_and(|decision| decision.action == "ring");
        if self.is_do_not_disturb && rings && !self.is_ignored {
            return t("me-call-not-quiet").with("sentence", sentence);
        }
        sentence
    }

    fn outcome(&self, names: &ColleagueNames) -> Phrase {
        if self.is_ignored {
            return t("me-call-ignored");
        }
        let Some(decision) = &self.decision else { return t("me-call-unknown") };
        let has_fallbacks = (!decision.if_unanswered.is_empty(), !decision.if_busy.is_empty());
        let outcome = match (decision.action.as_str(), has_fallbacks) {
            ("refuse", _) => t("me-call-refused"),
            ("forward", _) if self.after_hours.as_ref() == Some(&decision.target) => t("me-call-after-hours"),
            ("forward", _) => t("me-call-forwarded"),
            ("ring", (false, _)) if self.lacks_phone => return t("me-call-no-phone"),
            ("ring", _) if self.lacks_phone && self.is_direct => return t("me-call-no-phone-direct"),
            ("ring", (true, _) | (_, true)) if self.is_direct => return t("me-call-direct"),
            ("ring", (true, _)) if self.lacks_phone => t("me-call-no-phone-forwarded"),
            ("ring", (false, false)) => return t("me-call-rings"),
            ("ring", (true, false)) => t("me-call-unanswered"),
            ("ring", (false, true)) => t("me-call-busy"),
            ("ring", (true, true)) => t("me-call-unanswered-or-busy"),
            _ => return t("me-call-unknown"),
        };
        let outcome = outcome
            .with("target", names.label_of_uri(&decision.target))
            .with("unanswered", names.label_of_uri(&decision.if_unanswered))
            .with("busy", names.label_of_uri(&decision.if_busy))
            .count(decision.answer_seconds);
        let sentence = if self.has_exceptions { t("me-call-now-except") } else { t("me-call-now") };
        sentence.with("outcome", outcome)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sentence_claims_no_more_than_is_known() {
        let call = |action: &str, if_unanswered: &str| NextCall {
            decision: Some(v1::CallDecision {
                action: action.into(),
                if_unanswered: if_unanswered.into(),
                answer_seconds: 20,
                ..Default::default()
            }),
            ..NextCall::default()
        };
        let at_pbx = v1::CallDecision { forward_at_pbx: "0171".into(), ..Default::default() };
        let quiet =
            v1::CallDecision { action: "forward".into(), do_not_disturb_at_pbx: true, ..Default::default() };
        for (call, words) in [
            (NextCall { decision: Some(quiet), ..NextCall::default() }, "refused by the phone system"),
            (call("ring", ""), "the phone rings"),
            (call("ring", "sip:box@lab.test"), "ring for 20 s and then go to box@lab.test."),
            (NextCall { lacks_phone: true, ..call("ring", "") }, "no phone"),
            (NextCall { lacks_phone: true, is_direct: true, ..call("ring", "sip:box@lab.test") }, "no phone"),
            (NextCall { is_direct: true, ..call("ring", "sip:box@lab.test") }, "may ignore the forwards"),
            (call("refuse", ""), "calls are refused."),
            (NextCall { has_exceptions: true, ..call("refuse", "") }, "refused, except"),
            (NextCall { is_ignored: true, ..call("refuse", "") }, "phone system"),
            (NextCall { is_do_not_disturb: true, ..call("ring", "") }, "only during the quiet hours"),
            (NextCall { is_pbx_down: true, ..call("ring", "") }, "may not arrive"),
            (NextCall { is_pbx_down: true, is_ignored: true, ..call("ring", "") }, "do not depend"),
            (NextCall { is_ignored: true, decision: Some(at_pbx), ..NextCall::default() }, "to 0171."),
            (NextCall::default(), "cannot be checked"),
        ] {
            let sentence = call.sentence(&ColleagueNames::default()).to_string();

            assert!(sentence.contains(words), "{sentence}");
        }
    }
}
