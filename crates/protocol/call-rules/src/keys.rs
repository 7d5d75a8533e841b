//! The call rules as the forward keys of a phone show and change them.
//!
//! A key stands for the forward without hours among the forwards of the present status. So the key shows what happens to calls,
//! and a press leaves the forwards of other statuses and those with hours as they are.

use presence::format::feature_event::{Forward as Key, ForwardKind};
use presence::status::Status;

use crate::bad_rules::BadRules;
use crate::document::{Forward, Forwarding};
use crate::party::Identity;
use crate::rules::CallRules;
use crate::target::ForwardTarget;

/// The seconds from one ring to the next.
const RING: u32 = 5;
const MAX_RINGS: u32 = 20;

impl CallRules {
    /// Returns the state of all keys in a status.
    pub fn keys(&self, status: Status) -> [Key; 3] {
        ForwardKind::ALL.map(|kind| {
            let forward = self.document.forward.of(status).without_hours(kind);
            let to = forward.map_or_else(String::new, |forward| forward.to.to_string());
            Key { kind, is_active: forward.is_some(), to, rings: forward.map_or_else(String::new, rings) }
        })
    }

    /// Returns the rules after a key was pressed in a status. `own` are the URIs of the user.
    pub fn pressed(mut self, key: &Key, status: Status, own: &[String]) -> Result<CallRules, BadRules> {
        // `forward` also reads stored keys, so it accepts addresses that a new key must not have.
        if key.is_active && key.to.matches('@').count() > 1 {
            ForwardTarget::read(&key.to).map_err(BadRules::Value)?;
        }
        // Stored rules may be above the limit, and their keys must still switch a forward off.
        let max_bytes = self.to_json().len().max(CallRules::MAX_BYTES);
        let forwards = &mut self.document.forward;
        let forwarding = forwards.by_status.get_mut(&status).unwrap_or(&mut forwards.default);
        let present = forwarding.without_hours(key.kind).cloned();
        let wanted = key.is_active.then(|| forward(key, present.as_ref(), own)).transpose()?;
        if wanted != present {
            let list = forwarding.list_mut(key.kind);
            list.retain(Forward::has_hours);
            // The first forward applies, so the key outweighs the forwards with hours.
            list.splice(..0, wanted);
        }
        // A status without forwards has the default ones, which the press must not switch on.
        if forwards.default == Forwarding::default()
            && forwards.by_status.get(&status) == Some(&Forwarding::default())
        {
            forwards.by_status.remove(&status);
        }
        self.checked(max_bytes)
    }

    /// Adds the forward of a key that level 2 stores beside the rules. It applies in each status where the rules have none.
    pub fn adopt(&mut self, key: &Key, own: &[String]) {
        let Some(forward) = forward(key, None, own).ok().filter(|_| key.is_active) else { return };
        let forwards = &mut self.document.forward;
        for forwarding in forwards.by_status.values_mut().chain([&mut forwards.default]) {
            if forwarding.without_hours(key.kind).is_none() {
                forwarding.list_mut(key.kind).push(forward.clone());
            }
        }
    }
}

impl Forwarding {
    fn without_hours(&self, kind: ForwardKind) -> Option<&Forward> {
        self.list(kind).iter().find(|forward| !forward.has_hours())
    }

    fn list(&self, kind: ForwardKind) -> &[Forward] {
        match kind {
            ForwardKind::Always => &self.always,
            ForwardKind::Busy => &self.busy,
            ForwardKind::NoAnswer => &self.no_answer,
        }
    }

    fn list_mut(&mut self, kind: ForwardKind) -> &mut Vec<Forward> {
        match kind {
            ForwardKind::Always => &mut self.always,
            ForwardKind::Busy => &mut self.busy,
            ForwardKind::NoAnswer => &mut self.no_answer,
        }
    }
}

impl Forward {
    fn has_hours(&self) -> bool {
        !self.hours.is_empty() || !self.except.is_empty()
    }
}

/// Returns the forward of a key that is on. What the key leaves out or repeats stays as in the `present` forward.
fn forward(key: &Key, present: Option<&Forward>, own: &[String]) -> Result<Forward, BadRules> {
    let to: ForwardTarget = match present {
        Some(present) if key.to.is_empty() => present.to.clone(),
        _ => key.to.parse().map_err(BadRules::Value)?,
    };
    if to.is_one_of(&own.iter().map(|uri| Identity::parse(uri)).collect::<Vec<_>>()) {
        return Err(BadRules::OwnAddress(to.to_string()));
    }
    let is_new =
        key.kind == ForwardKind::NoAnswer && present.is_none_or(|present| rings(present) != key.rings);
    let after =
        key.rings.parse::<u32>().ok().filter(|_| is_new).map(|rings| rings.clamp(1, MAX_RINGS) * RING);
    let after = after.or(present.and_then(|present| present.after));
    Ok(Forward { to, after, hours: Vec::new(), except: Vec::new() })
}

fn rings(forward: &Forward) -> String {
    forward.delay().div_ceil(RING).min(MAX_RINGS).to_string()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use ForwardKind::{Always, Busy, NoAnswer};
    use Status::{Available, Away};

    use super::*;

    #[test]
    fn a_key_shows_and_changes_the_forwards_of_the_present_status() {
        let both = r#"{"away": {"always": "200"}, "default": {"always": "201"}}"#;
        let shown = |rules: &CallRules| [Available, Away].map(|status| rules.keys(status)[0].to.clone());

        assert_eq!(shown(&rules(both)), ["201", "200"]);
        assert_eq!(shown(&press(both, on(Always, "202"), Available)), ["202", "200"]);
        assert_eq!(shown(&press(both, off(Always), Available)), ["", "200"]);
        assert_eq!(shown(&press(both, off(Always), Away)), ["201", ""]);
        assert_eq!(press(r#"{"away": {"always": "200"}}"#, off(Always), Away), CallRules::default());
    }

    #[test]
    fn switching_off_the_last_forward_of_a_status_switches_on_no_default_forward() {
        let pressed = press(r#"{"away": {"busy": "700"}, "default": {"always": "600"}}"#, off(Busy), Away);

        assert!(pressed.keys(Away).iter().all(|key| !key.is_active), "{pressed:?}");
    }

    #[test]
    fn a_key_outweighs_forwards_with_hours_and_leaves_them() {
        let weekend = r#"{"default": {"always": {"to": "200", "hours": "Sat-Sun"}}}"#;

        let pressed = press(weekend, on(Always, "201"), Available);

        assert!(!rules(weekend).keys(Available)[0].is_active);
        assert_eq!(pressed, rules(r#"{"default": {"always": ["201", {"to": "200", "hours": "Sat-Sun"}]}}"#));
        assert_eq!(pressed.pressed(&off(Always), Available, &own()), Ok(rules(weekend)));
    }

    #[test]
    fn a_phone_that_repeats_the_shown_state_changes_nothing() {
        let stored = r#"{"default": {"busy": [{"to": "200", "hours": "Sat"}, "sip:vm@lab.test"],
            "no_answer": {"to": "201", "after": 22}}}"#;

        for key in rules(stored).keys(Available).into_iter().chain([on(Busy, "")]) {
            assert_eq!(press(stored, key, Available), rules(stored));
        }
        let sooner = press(stored, Key { rings: "3".into(), ..on(NoAnswer, "201") }, Available);
        assert!(sooner.to_json().contains(r#""after":15"#), "{sooner:?}");
    }

    #[test]
    fn a_key_with_an_invalid_or_own_target_is_refused() {
        for to in ["", "voicemail", "101", "101@lab.test", "alice@lab.test"] {
            assert!(CallRules::default().pressed(&on(Always, to), Available, &own()).is_err(), "{to}");
        }
    }

    #[test]
    fn a_forward_of_level_2_applies_where_the_rules_have_none() {
        let mut merged =
            rules(r#"{"away": {"always": {"to": "200", "hours": "Sat"}}, "default": {"busy": "201"}}"#);

        for key in [
            on(Always, "301"),
            on(Busy, "302"),
            on(NoAnswer, "101"),
            Key { to: "303".into(), ..off(NoAnswer) },
        ] {
            merged.adopt(&key, &own());
        }

        let expected = r#"{"away": {"always": [{"to": "200", "hours": "Sat"}, "301"], "busy": "302"},
            "default": {"always": "301", "busy": "201"}}"#;
        assert_eq!(merged, rules(expected));
    }

    #[test]
    fn a_key_with_a_mistyped_address_is_refused_but_stored_rules_with_it_are_read() {
        let stored = rules(r#"{"default": {"always": "a@@b"}}"#);

        assert!(stored.pressed(&on(Busy, "a@@b"), Available, &own()).is_err());
    }

    #[test]
    fn a_key_cannot_enlarge_rules_beyond_their_limit_but_can_shrink_them() {
        let callers = Vec::from_iter((0..200).map(|number| format!("sip:{number:0>160}@lab.test")));
        let document =
            format!(r#"{{"ring_through": {callers:?}, "forward": {{"default": {{"busy": "200"}}}}}}"#);
        let large = CallRules::parse(document.as_bytes()).unwrap();

        let enlarged = large.clone().pressed(&on(Always, "201"), Available, &own());

        assert_matches!(enlarged, Err(BadRules::TooLarge(_)));
        assert!(large.pressed(&off(Busy), Available, &own()).is_ok());
    }

    fn own() -> [String; 2] {
        ["sip:101@lab.test".into(), "sip:alice@lab.test".into()]
    }

    fn rules(forward: &str) -> CallRules {
        let zone = if forward.contains("hours") { r#""time_zone": "UTC","# } else { "" };
        CallRules::parse(format!(r#"{{{zone} "forward": {forward}}}"#).as_bytes()).unwrap()
    }

    fn press(forward: &str, key: Key, status: Status) -> CallRules {
        rules(forward).pressed(&key, status, &own()).unwrap()
    }

    fn on(kind: ForwardKind, to: &str) -> Key {
        Key { kind, is_active: true, to: to.into(), rings: String::new() }
    }

    fn off(kind: ForwardKind) -> Key {
        Key { is_active: false, ..on(kind, "") }
    }
}
