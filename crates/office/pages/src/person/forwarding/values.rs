//! The names of the fields, and their values in the stored rules and in a form.

use std::collections::BTreeMap;

use presence::status::Status;
use proto::v1;
use serde_json::{Value, json};

use crate::person::week::WeekHours;
use crate::view::CHOICES;
use crate::visitor::Fields;

/// The forwards for statuses without their own.
pub const DEFAULT: &str = "default";
/// The causes in the rules.
pub const CAUSES: [&str; 3] = ["always", "busy", "no_answer"];
/// The fields that stand for one value of the rules. A name is the path of the value.
pub const SETTINGS: [(&str, Setting); 7] = [
    ("time_zone", Setting::Text),
    ("ring_through", Setting::List(", ")),
    ("busy_in_call", Setting::Flag),
    ("do_not_disturb.ring_through", Setting::List(", ")),
    (DND_HOURS, Setting::List("; ")),
    (DND_EXCEPT, Setting::List("; ")),
    (DND_ALWAYS, Setting::Flag),
];
pub const DND_HOURS: &str = "do_not_disturb.hours";
pub const DND_EXCEPT: &str = "do_not_disturb.except";
pub const DND_ALWAYS: &str = "do_not_disturb.in_every_status";
/// The target to which do not disturb redirects calls.
pub const DND_TARGET: &str = "donotdisturb-always";
/// Office hours are the first default forward that applies always, except in some hours.
pub const OFFICE_HOURS: &str = "office-hours";
pub const OFFICE_TARGET: &str = "office-to";

#[derive(Clone, Copy)]
pub enum Setting {
    Text,
    /// With the separator of its elements.
    List(&'static str),
    Flag,
}

pub fn parsed(stored: &v1::Document) -> Value {
    serde_json::from_slice(&stored.document).unwrap_or_else(|_| json!({}))
}

/// Returns the value of every field.
pub fn values(rules: &Value) -> BTreeMap<String, String> {
    let mut values = BTreeMap::new();
    for (name, setting) in SETTINGS {
        let value = name.split('.').fold(rules, |value, name| &value[name]);
        values.insert(name.to_owned(), text(value, if let Setting::List(by) = setting { by } else { "" }));
    }
    for status in statuses() {
        let plain = |cause| list(&rules["forward"][status][cause]).iter().find(|one| !has_hours(one));
        for cause in CAUSES {
            values.insert(format!("{status}-{cause}"), text(&plain(cause).unwrap_or(&Value::Null)["to"], ""));
        }
        let unanswered = plain("no_answer").unwrap_or(&rules["forward"][status]["no_answer"][0]);
        values.insert(format!("{status}-after"), text(&unanswered["after"], ""));
    }
    let redirection = redirections(rules).iter().find(|forward| !has_hours(forward)).unwrap_or(&Value::Null);
    values.insert(DND_TARGET.to_owned(), text(&redirection["to"], ""));
    let office = office_forward(rules);
    values.insert(OFFICE_HOURS.to_owned(), text(&office["except"], "; "));
    values.insert(OFFICE_TARGET.to_owned(), text(&office["to"], ""));
    values
}

/// Returns the new value of a field that was edited.
pub fn edit<'f>(typed: &'f Fields, name: &str) -> Option<&'f str> {
    Some(typed.get(name)).filter(|wanted| *wanted != typed.get(&format!("was-{name}")))
}

/// Returns the hours of a grid that was edited.
pub fn edited_week(typed: &Fields, name: &str) -> Option<WeekHours> {
    let week = WeekHours::of_form(typed, name);
    let shown = typed.get(&format!("was-{name}"));
    (week != WeekHours::of_stored(shown)).then_some(week)
}

/// No phone rings during do not disturb, so that status has only [`DND_TARGET`].
pub fn ringing_statuses() -> impl Iterator<Item = Status> {
    CHOICES.into_iter().filter(|status| *status != Status::DoNotDisturb)
}

/// Returns the keys of the forwards that have fields.
pub fn statuses() -> impl Iterator<Item = &'static str> {
    [DEFAULT].into_iter().chain(ringing_statuses().map(|status| status.name()))
}

pub fn is_target(name: &str) -> bool {
    name == OFFICE_TARGET || CAUSES.iter().any(|cause| name.ends_with(cause))
}

pub fn redirections(rules: &Value) -> &[Value] {
    list(&rules["forward"][Status::DoNotDisturb.name()]["always"])
}

/// Returns the forward outside the office hours, or null.
pub fn office_forward(rules: &Value) -> &Value {
    list(&rules["forward"][DEFAULT]["always"])
        .iter()
        .find(|forward| is_office(forward))
        .unwrap_or(&Value::Null)
}

pub fn is_office(forward: &Value) -> bool {
    forward["hours"].is_null() && !forward["except"].is_null()
}

pub fn has_hours(forward: &Value) -> bool {
    !forward["hours"].is_null() || !forward["except"].is_null()
}

pub fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns a value as a field shows it.
pub fn text(value: &Value, separator: &str) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        Value::Bool(true) => "yes".to_owned(),
        Value::Array(all) => all.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(separator),
        _ => String::new(),
    }
}
