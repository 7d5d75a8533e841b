//! Applies the edited fields of a form to the stored rules.

use std::collections::BTreeMap;

use call_rules::{BadRules, CallRules};
use placement::PresentityKey;
use presence::status::Status;
use reasons::Reason;
use serde_json::{Map, Value, json};

use super::values::{
    CAUSES, DEFAULT, DND_ALWAYS, DND_EXCEPT, DND_HOURS, DND_TARGET, OFFICE_HOURS, OFFICE_TARGET, SETTINGS,
    Setting, edit, has_hours, is_office, is_target, list, redirections, statuses, values,
};
use crate::language::t;
use crate::visitor::{Fields, sentence};

/// The form shows a [`DND_TARGET`] that has no effect yet, and a box that turns it on.
const IDLE_TARGET: &str = "idle-target";
const USE_TARGET: &str = "use-target";

/// The value of each field after the change.
type Wanted = BTreeMap<String, String>;

/// A field whose value is refused.
#[derive(Clone)]
pub struct BadField {
    pub name: String,
    /// In the language of the request.
    pub problem: String,
}

impl BadField {
    pub fn new(name: &str, problem: impl Into<String>) -> BadField {
        BadField { name: name.to_owned(), problem: problem.into() }
    }
}

/// Returns the edited fields whose values are wrong whatever the other fields have.
pub fn bad_values(typed: &Fields, who: &PresentityKey) -> Vec<BadField> {
    let refused = |name: String| {
        let reason = check(&name, edit(typed, &name)?, who).err()?;
        Some(BadField::new(&name, sentence(&reason)))
    };
    values(&Value::Null).into_keys().filter_map(refused).collect()
}

/// Takes a form without [`bad_values`].
pub fn changed(rules: Value, typed: &Fields, who: &PresentityKey) -> Result<Value, BadField> {
    let mut rules = if rules.is_object() { rules } else { json!({}) };
    let mut wanted = values(&rules);
    for (name, value) in &mut wanted {
        if let Some(new) = edit(typed, name) {
            new.clone_into(value);
        }
    }
    change_settings(&mut rules, typed);
    change_quiet_hours(&mut rules, typed, &wanted)?;
    for status in statuses() {
        change_forwards(&mut rules, typed, status)?;
    }
    change_redirection(&mut rules, typed);
    change_office_hours(&mut rules, typed, &wanted)?;
    // A status without forwards would not use the default ones.
    if let Some(forwards) = rules["forward"].as_object_mut() {
        forwards.retain(|_, causes| causes.as_object().is_none_or(|causes| !causes.is_empty()));
    }
    match CallRules::parse_for(rules.to_string().as_bytes(), &[who.uri()]) {
        Err(BadRules::NoTimeZone) => Err(BadField::new("time_zone", t("me-needs-zone"))),
        _ => Ok(rules),
    }
}

/// Checks one value in rules that have nothing else, so that the problem belongs to its field.
pub fn check(name: &str, value: &str, who: &PresentityKey) -> Result<(), Reason> {
    let rules = match name.rsplit(['.', '-']).next().unwrap_or_default() {
        _ if value.is_empty() => return Ok(()),
        _ if is_target(name) => json!({ "forward": { DEFAULT: { "always": value } } }),
        "after" => json!({ "forward": { DEFAULT: { "no_answer": { "to": "0", "after": value } } } }),
        "hours" | "except" => json!({ "time_zone": "UTC", "do_not_disturb": { "hours": value } }),
        key @ ("time_zone" | "ring_through") => json!({ key: value }),
        _ => return Ok(()),
    };
    match CallRules::parse_for(rules.to_string().as_bytes(), &[who.uri()]) {
        Ok(_) => Ok(()),
        // The path is that of the JSON above, which the user has never seen.
        Err(BadRules::Field(_, reason)) => Err(reason),
        Err(bad) => Err(bad.reason()),
    }
}

fn change_settings(rules: &mut Value, typed: &Fields) {
    for (name, setting) in SETTINGS {
        let Some(new) = edit(typed, name) else { continue };
        let is_checked = matches!(setting, Setting::Flag) && !new.is_empty();
        let value = if is_checked { Value::Bool(true) } else { new.into() };
        match name.split_once('.') {
            Some((parent, key)) => put(object(rules, parent), key, value),
            None => put(rules, name, value),
        }
    }
}

/// Ends [`DND_ALWAYS`] with its hours. Without hours that flag refuses calls at all times but the exceptions.
fn change_quiet_hours(rules: &mut Value, typed: &Fields, wanted: &Wanted) -> Result<(), BadField> {
    if !wanted[DND_HOURS].is_empty() || wanted[DND_ALWAYS].is_empty() {
        return Ok(());
    }
    let is_edited = |name: &str| edit(typed, name).is_some();
    let has_exceptions = !wanted[DND_EXCEPT].is_empty();
    if is_edited(DND_ALWAYS) {
        return if has_exceptions { Ok(()) } else { Err(BadField::new(DND_HOURS, t("me-needs-hours"))) };
    }
    if is_edited(DND_HOURS) || !has_exceptions && is_edited(DND_EXCEPT) {
        put(object(rules, "do_not_disturb"), "in_every_status", "".into());
    }
    Ok(())
}

fn change_forwards(rules: &mut Value, typed: &Fields, status: &str) -> Result<(), BadField> {
    for cause in CAUSES {
        change_target(rules, typed, status, cause);
    }
    let ring_time = format!("{status}-after");
    let Some(seconds) = edit(typed, &ring_time) else { return Ok(()) };
    let causes = object(object(rules, "forward"), status);
    match causes.get_mut("no_answer").and_then(Value::as_array_mut) {
        Some(forwards) => forwards.iter_mut().for_each(|forward| put(forward, "after", seconds.into())),
        None if seconds.is_empty() => {}
        None => return Err(BadField::new(&ring_time, t("me-needs-unanswered"))),
    }
    Ok(())
}

/// The manager turns a redirection on unless the rules decline it. Only a form that shows the target may cause that.
fn change_redirection(rules: &mut Value, typed: &Fields) {
    change_target(rules, typed, Status::DoNotDisturb.name(), "always");
    if redirections(rules).is_empty() {
        return;
    }
    let do_not_disturb = object(rules, "do_not_disturb");
    let is_confirmed = edit(typed, DND_TARGET).is_some() || !typed.has(IDLE_TARGET) || typed.has(USE_TARGET);
    if is_confirmed && !typed.get(DND_TARGET).is_empty() {
        put(do_not_disturb, "redirects", "".into());
    } else if do_not_disturb.get("redirects").is_none() {
        put(do_not_disturb, "redirects", false.into());
    }
}

fn change_office_hours(rules: &mut Value, typed: &Fields, wanted: &Wanted) -> Result<(), BadField> {
    let has_new_hours = edit(typed, OFFICE_HOURS).is_some();
    if !has_new_hours && edit(typed, OFFICE_TARGET).is_none() {
        return Ok(());
    }
    let hours = wanted[OFFICE_HOURS].as_str();
    let target = match (hours, wanted[OFFICE_TARGET].as_str()) {
        ("", target) if target.is_empty() || has_new_hours => "",
        ("", _) => return Err(BadField::new(OFFICE_HOURS, t("me-needs-hours"))),
        (_, "") => return Err(BadField::new(OFFICE_TARGET, t("me-needs-target"))),
        (_, target) => target,
    };
    replace(rules, (DEFAULT, "always"), is_office, &[("to", target), ("except", hours)]);
    Ok(())
}

/// Changes the forward without hours.
fn change_target(rules: &mut Value, typed: &Fields, status: &str, cause: &str) {
    if let Some(target) = edit(typed, &format!("{status}-{cause}")) {
        replace(rules, (status, cause), |forward| !has_hours(forward), &[("to", target)]);
    }
}

/// Changes the first forward of a kind, and moves it to the front, because the first forward applies. An empty target removes it.
fn replace(
    rules: &mut Value,
    (status, cause): (&str, &str),
    is_of_kind: fn(&Value) -> bool,
    parts: &[(&str, &str)],
) {
    let causes = object(object(rules, "forward"), status);
    let mut forwards = list(&causes[cause]).to_vec();
    let mut forward =
        forwards.iter().position(is_of_kind).map_or_else(|| json!({}), |at| forwards.remove(at));
    // A second forward without hours would take the place of the removed one.
    forwards.retain(|other| has_hours(other) || !is_of_kind(other));
    parts.iter().for_each(|(name, text)| put(&mut forward, name, (*text).into()));
    if !forward["to"].is_null() {
        // A forward without hours applies also outside the office hours.
        let is_behind = has_hours(&forward) && forwards.first().is_some_and(|first| !has_hours(first));
        forwards.insert(is_behind.into(), forward);
    }
    put(causes, cause, if forwards.is_empty() { "".into() } else { forwards.into() });
}

/// Sets a field of an object. An empty text removes the field.
fn put(object: &mut Value, name: &str, value: Value) {
    let Some(fields) = object.as_object_mut() else { return };
    if value == "" {
        fields.remove(name)
    } else {
        fields.insert(name.to_owned(), value)
    };
}

/// Returns the object with this name, which is added if it is missing.
fn object<'v>(value: &'v mut Value, name: &str) -> &'v mut Value {
    let stored = &mut value[name];
    if !stored.is_object() {
        *stored = Value::Object(Map::new());
    }
    stored
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::rest::calls::checked;

    #[test]
    fn do_not_disturb_in_every_status_ends_with_its_hours() {
        let stored = json!({ "time_zone": "UTC", "do_not_disturb": { "hours": "Mon", "except": "Fri", "in_every_status": true } });
        let after = |rules, form: &str| {
            changed(rules, &Fields::parse(form.as_bytes()), &PresentityKey::restored("a@x"))
        };

        let emptied = after(stored, "do_not_disturb.hours=&was-do_not_disturb.hours=Mon").ok().unwrap();
        let refused = after(json!({}), "do_not_disturb.in_every_status=true").err().unwrap();

        assert_eq!((&emptied["do_not_disturb"], &*refused.name), (&json!({ "except": "Fri" }), DND_HOURS));
    }

    #[test]
    fn a_form_changes_only_what_was_edited() {
        let timed = json!({ "to": "200", "hours": ["Mon-Fri 08:00-18:00"] });
        let rules = json!({
            "time_zone": "Europe/Vienna",
            "ring_through": ["100"],
            "forward": { "away": { "always": [timed, { "to": "300" }] }, "default": { "busy": [{ "to": "201" }] } },
        });
        let form = "away-always=200&was-away-always=200&default-busy=&was-default-busy=201&\
                    default-no_answer=+sip:alice@lab.test&chat-busy=";

        let changed = stored(&rules, form).unwrap();

        assert_eq!(changed["forward"]["away"], rules["forward"]["away"]);
        assert_eq!(changed["forward"]["default"], json!({ "no_answer": [{ "to": "sip:alice@lab.test" }] }));
        assert_eq!(changed["ring_through"], rules["ring_through"]);
        let away = |form| stored(&rules, form).unwrap()["forward"]["away"]["always"].clone();
        assert_eq!(away("away-always=250&was-away-always=300"), json!([{ "to": "250" }, timed]));
        assert_eq!(away("away-always=&was-away-always=300"), json!([timed]));
    }

    #[test]
    fn every_field_is_stored_shown_again_and_removed() {
        let form = "time_zone=Europe/Vienna&ring_through=100,+sip:boss@lab.test,+*@partner.test,+_2XX&busy_in_call=yes&\
                    do_not_disturb.ring_through=101&do_not_disturb.hours=22-6;+Sat,+Sun&do_not_disturb.except=2090-12-24&\
                    do_not_disturb.in_every_status=yes&office-hours=Mon-Thu+8-17,+Fri+8-12&office-to=600&\
                    default-no_answer=601&default-after=25";

        let rules = stored(&json!({}), form).unwrap();

        let mut shown = values(&rules);
        shown.retain(|_, value| !value.is_empty());
        assert_eq!(
            (shown.len(), &*shown["default-after"], &*shown[OFFICE_TARGET]),
            (11, "25", "600"),
            "{rules}"
        );
        let encoded = |prefix: &str| {
            let pairs = shown.iter().map(|(name, value)| (format!("{prefix}{name}"), value));
            form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
        };
        assert_eq!(
            stored(&json!({}), &encoded("")),
            Ok(rules.clone()),
            "what is shown means the same when it is typed"
        );
        assert_eq!(stored(&rules, &encoded("was-")), Ok(json!({})));
    }

    #[test]
    fn only_the_form_that_shows_an_old_forward_of_do_not_disturb_turns_it_on() {
        let old = json!({ "forward": { "donotdisturb": { "always": [{ "to": "600" }] } } });

        let declined =
            stored(&old, "idle-target=yes&donotdisturb-always=600&was-donotdisturb-always=600").unwrap();
        let saved = stored(
            &declined,
            "idle-target=yes&use-target=yes&donotdisturb-always=600&was-donotdisturb-always=600",
        )
        .unwrap();

        assert_eq!(stored(&old, "").as_ref(), Ok(&declined));
        assert_eq!(declined["do_not_disturb"], json!({ "redirects": false }));
        assert_eq!((&saved["do_not_disturb"], &saved["forward"]), (&Value::Null, &old["forward"]));
        assert_eq!(stored(&json!({}), "donotdisturb-always=600"), Ok(old));
    }

    #[test]
    fn a_refusal_names_its_field() {
        for (form, field) in [
            ("away-busy=201,202", "away-busy"),
            ("default-always=sip:alice@vedette.test", "default-always"),
            ("default-after=25", "default-after"),
            ("default-no_answer=201&default-after=601", "default-after"),
            ("office-hours=9-5&office-to=600&time_zone=UTC", OFFICE_HOURS),
            ("office-hours=9-17&time_zone=UTC", OFFICE_TARGET),
            ("office-to=600", OFFICE_HOURS),
            ("office-hours=9-17&office-to=600", "time_zone"),
            ("time_zone=Mars/Olympus", "time_zone"),
            ("do_not_disturb.except=soon", "do_not_disturb.except"),
        ] {
            assert_eq!(stored(&json!({}), form), Err(field.to_owned()), "{form}");
        }
    }

    /// Returns the rules that a form stores, or the refused field.
    fn stored(rules: &Value, form: &str) -> Result<Value, String> {
        let who = PresentityKey::restored("alice@vedette.test");
        let typed = Fields::parse(form.as_bytes());
        if let Some(bad) = bad_values(&typed, &who).pop() {
            return Err(bad.name);
        }
        let rules = changed(rules.clone(), &typed, &who).map_err(|bad| bad.name)?;
        Ok(serde_json::from_str(&checked(rules.to_string().as_bytes(), &who).unwrap().to_json()).unwrap())
    }
}
