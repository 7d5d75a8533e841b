//! One finding for each optional feature of AMI that an entry has switched on.

use control_link::AmiFeatures;
use reasons::Reason;

use super::CheckVerdict::{Fails, Warning, Works};
use super::{CheckFinding, CheckVerdict};
use crate::control_settings::{AmiSettings, Calls, allowed};

type Outcome = (CheckVerdict, Reason);

pub(super) fn findings(ami: &AmiSettings, found: &AmiFeatures) -> Vec<CheckFinding> {
    let mut all = Vec::new();
    // `needs`: each action with the right that allows it.
    let mut add = |part: &'static str, needs: &[(&str, &str)], with_rights: Outcome| {
        let (verdict, text) = missing_rights(found, needs).unwrap_or(with_rights);
        all.push(CheckFinding { part, verdict, text });
    };
    if let Some(calls) = &ami.calls {
        let originate = [("Originate", "originate")];
        let context = &calls.context;
        let of_context = of_dialplan(
            found.has_context,
            reasons::pbx_has_context(&context),
            reasons::pbx_lacks_context(&context),
        );
        let flaw = wrong_channel(calls, found).or_else(|| forbidden_slot(calls, found));
        let outcome = flaw.filter(|_| found.has_context != Some(false));
        add("ami.calls", &originate, outcome.unwrap_or(of_context));
        if let Some(prefix) = &calls.pickup {
            add(
                "ami.calls.pickup",
                &originate,
                of_dialplan(
                    found.has_pickup,
                    reasons::pbx_has_prefix(&prefix, &context),
                    reasons::pbx_lacks_prefix(&prefix, &context),
                ),
            );
        }
    }
    if ami.shares_dnd {
        let of_device = if found.has_dnd_device {
            (Works, reasons::pbx_dnd_works())
        } else {
            (Warning, reasons::pbx_no_dnd_device(&ami.dnd))
        };
        add("ami.shares_dnd", &[("Setvar", "call"), ("DBPut", "system")], of_device);
    }
    if let Some(queues) = &ami.queues {
        // Every user may send `QueueStatus`, so only a missing module removes that action.
        if found.allowed_actions.as_ref().is_some_and(|allowed| !allowed.contains(&"QueueStatus")) {
            add("ami.queues", &[], (Warning, reasons::pbx_no_queues()));
        } else {
            add("ami.queues", &[], (Works, reasons::pbx_queues_work()));
            if queues.dnd_pauses {
                add("ami.queues.dnd_pauses", &[("QueuePause", "agent")], (Works, reasons::pbx_grants()));
            }
        }
    }
    all
}

/// Returns `None` if the user may send all these actions. No feature needs more than two rights.
fn missing_rights(found: &AmiFeatures, needs: &[(&str, &str)]) -> Option<Outcome> {
    let Some(allowed) = &found.allowed_actions else {
        return Some((Warning, reasons::pbx_rights_unread()));
    };
    let mut missing = needs.iter().filter(|(action, _)| !allowed.contains(action)).map(|(_, right)| right);
    let right = missing.next()?;
    let text = match missing.next() {
        Some(other) => reasons::pbx_needs_rights(right, other),
        None => reasons::pbx_needs_right(right),
    };
    Some((Fails, text))
}

/// Only a warning, because an extension's phone may exist without being in a hint.
fn wrong_channel(calls: &Calls, found: &AmiFeatures) -> Option<Outcome> {
    let phone = found.phone_of_other_form.as_ref()?;
    let channel = &calls.channel;
    Some((Warning, reasons::pbx_wrong_channel(&channel, &phone)))
}

/// A parked call is taken by a call to its slot.
fn forbidden_slot(calls: &Calls, found: &AmiFeatures) -> Option<Outcome> {
    let allowed = allowed("ami.calls.allowed", &calls.allowed).ok()?;
    let slot = found.parking_slots.iter().find(|slot| !allowed.contains(slot))?;
    Some((Warning, reasons::pbx_slot_forbidden(&slot)))
}

fn of_dialplan(exists: Option<bool>, present: Reason, absent: Reason) -> Outcome {
    match exists {
        Some(true) => (Works, present),
        Some(false) => (Warning, absent),
        None => (Warning, reasons::pbx_dialplan_unknown()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_parking_slot_that_may_not_be_called_is_named() {
        for (numbers, expected) in [(json!(["_1XX"]), Warning), (json!(["_1XX", "701"]), Works)] {
            let ami = json!({ "server": "a.test", "user": "u", "calls": { "context": "phones", "allowed": numbers } });
            let found = AmiFeatures {
                allowed_actions: Some(vec!["Originate"]),
                has_context: Some(true),
                parking_slots: ["701".to_owned()].into(),
                ..AmiFeatures::default()
            };

            assert_eq!(findings(&serde_json::from_value(ami).unwrap(), &found)[0].verdict, expected);
        }
    }

    #[test]
    fn calls_into_a_dialplan_that_cannot_be_read_are_not_said_to_work() {
        let ami =
            json!({ "server": "a.test", "user": "u", "calls": { "context": "phones", "allowed": ["_1XX"] } });
        let found = AmiFeatures { allowed_actions: Some(vec!["Originate"]), ..AmiFeatures::default() };

        let finding = findings(&serde_json::from_value(ami).unwrap(), &found).remove(0);

        assert_eq!(finding.verdict, Warning);
        assert!(finding.text.to_string().contains("func_dialplan"), "{}", finding.text);
    }

    #[test]
    fn a_wrong_channel_is_named_with_a_phone_of_the_pbx() {
        let calls = json!({ "context": "phones", "allowed": ["_1XX"], "channel": "SIP/{user}" });
        let ami = json!({ "server": "a.test", "user": "u", "calls": calls });
        let found = AmiFeatures {
            allowed_actions: Some(vec!["Originate"]),
            phone_of_other_form: Some("PJSIP/101".into()),
            ..AmiFeatures::default()
        };

        let finding = findings(&serde_json::from_value(ami).unwrap(), &found).remove(0);

        assert_eq!((finding.part, finding.verdict), ("ami.calls", Warning));
        let text = finding.text.to_string();
        assert!(text.contains(" SIP/{user}") && text.contains("PJSIP/101"), "{text}");
    }

    #[test]
    fn each_feature_has_its_own_result() {
        let calls = json!({ "context": "phones", "allowed": ["_1XX"], "pickup": "**" });
        let ami = json!({ "server": "a.test", "user": "u", "calls": calls, "shares_dnd": true, "queues": { "dnd_pauses": true } });
        let found = AmiFeatures {
            allowed_actions: Some(vec!["Originate", "Setvar", "QueueStatus"]),
            has_context: Some(true),
            has_pickup: Some(false),
            ..AmiFeatures::default()
        };

        let all = findings(&serde_json::from_value(ami).unwrap(), &found);

        let verdicts: Vec<_> = all.iter().map(|finding| (finding.part, finding.verdict)).collect();
        let expected = [
            ("ami.calls", Works),
            ("ami.calls.pickup", Warning),
            ("ami.shares_dnd", Fails),
            ("ami.queues", Works),
            ("ami.queues.dnd_pauses", Fails),
        ];
        assert_eq!(verdicts, expected);
        assert!(all[2].text.to_string().contains("add `system` to"), "{}", all[2].text);
    }
}
