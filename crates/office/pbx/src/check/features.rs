//! One finding for each optional feature of AMI that an entry has switched on.

use control_link::AmiFeatures;

use super::{CheckFinding, CheckVerdict, fails, warning, works};
use crate::control_settings::{AmiSettings, Calls, allowed};

type Outcome = (CheckVerdict, String);

const UNKNOWN_DIALPLAN: &str =
    "the PBX grants the right; without its module func_dialplan the dialplan cannot be tested";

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
        let of_context = of_dialplan(found.has_context, &format!("the context {context}"));
        let flaw = wrong_channel(calls, found).or_else(|| forbidden_slot(calls, found));
        let outcome = flaw.filter(|_| of_context.0 == CheckVerdict::Works);
        add("ami.calls", &originate, outcome.unwrap_or(of_context));
        if let Some(prefix) = &calls.pickup {
            add(
                "ami.calls.pickup",
                &originate,
                of_dialplan(found.has_pickup, &format!("the prefix {prefix} in {context}")),
            );
        }
    }
    if ami.shares_dnd {
        let of_device = if found.has_dnd_device {
            works("the PBX grants the rights, and its lamps show do not disturb")
        } else {
            warning(format!("no hint has the device {}; only FreePBX shares its do not disturb", ami.dnd))
        };
        add("ami.shares_dnd", &[("Setvar", "call"), ("DBPut", "system")], of_device);
    }
    if let Some(queues) = &ami.queues {
        // Every user may send `QueueStatus`, so only a missing module removes that action.
        if found.allowed_actions.as_ref().is_some_and(|allowed| !allowed.contains(&"QueueStatus")) {
            add("ami.queues", &[], warning("the PBX has no queues; load its module app_queue"));
        } else {
            add(
                "ami.queues",
                &[],
                works(
                    "the PBX lists its queues; without `agent` in `read`, which cannot be tested, changes show a minute late",
                ),
            );
            if queues.dnd_pauses {
                add("ami.queues.dnd_pauses", &[("QueuePause", "agent")], works("the PBX grants the right"));
            }
        }
    }
    all
}

/// Returns `None` if the user may send all these actions.
fn missing_rights(found: &AmiFeatures, needs: &[(&str, &str)]) -> Option<Outcome> {
    let Some(allowed) = &found.allowed_actions else {
        return Some(warning("not tested: the list of the user's rights could not be read"));
    };
    let mut rights = Vec::new();
    for (action, right) in needs {
        if !allowed.contains(action) {
            rights.push(format!("`{right}`"));
        }
    }
    if rights.is_empty() {
        return None;
    }
    let rights = rights.join(" and ");
    Some(fails(format!(
        "the PBX does not allow it; add {rights} to `write` in manager.conf, and run `manager reload`; the link needs up to 30 s to take new rights"
    )))
}

/// Only a warning, because an extension's phone may exist without being in a hint.
fn wrong_channel(calls: &Calls, found: &AmiFeatures) -> Option<Outcome> {
    let phone = found.phone_of_other_form.as_ref()?;
    let channel = &calls.channel;
    Some(warning(format!(
        "the caller's phone {channel} is in no hint of the PBX, whose phones have names such as {phone}; correct `channel`"
    )))
}

/// A parked call is taken by a call to its slot.
fn forbidden_slot(calls: &Calls, found: &AmiFeatures) -> Option<Outcome> {
    let allowed = allowed("ami.calls.allowed", &calls.allowed).ok()?;
    let slot = found.parking_slots.iter().find(|slot| !allowed.contains(slot))?;
    Some(warning(format!(
        "calls work, but a call that is parked at {slot} cannot be taken; add the parking slots to the allowed numbers"
    )))
}

fn of_dialplan(exists: Option<bool>, what: &str) -> Outcome {
    match exists {
        Some(true) => works(format!("the PBX grants the right, and has {what}")),
        Some(false) => warning(format!("the dialplan of the PBX lacks {what}; correct the setting")),
        None => works(UNKNOWN_DIALPLAN),
    }
}

#[cfg(test)]
mod tests {
    use CheckVerdict::{Fails, Warning, Works};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_parking_slot_that_may_not_be_called_is_named() {
        for (numbers, expected) in [(json!(["_1XX"]), Warning), (json!(["_1XX", "701"]), Works)] {
            let ami = json!({ "server": "a.test", "user": "u", "calls": { "context": "phones", "allowed": numbers } });
            let found = AmiFeatures {
                allowed_actions: Some(vec!["Originate"]),
                parking_slots: ["701".to_owned()].into(),
                ..AmiFeatures::default()
            };

            assert_eq!(findings(&serde_json::from_value(ami).unwrap(), &found)[0].verdict, expected);
        }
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
        assert!(
            finding.text.contains(" SIP/{user}") && finding.text.contains("PJSIP/101"),
            "{}",
            finding.text
        );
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
        assert!(all[2].text.contains("add `system` to"), "{}", all[2].text);
    }
}
