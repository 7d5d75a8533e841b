//! The switches for what a control link may do beyond reading states. In the settings a feature is on while its object exists.

use api::error::{ApiError, ApiResult};
use serde_json::{Value, json};

use crate::admin::settings::Settings;
use crate::language::t;
use crate::visitor::Fields;

/// The values of the form. The texts of a feature that is off are those of FreePBX.
pub struct Features {
    pub is_asterisk: bool,
    pub imports_people: bool,
    pub calls: bool,
    pub allowed: String,
    pub context: String,
    pub channel: String,
    pub picks_up: bool,
    pub pickup: String,
    pub shares_dnd: bool,
    pub queues: bool,
    pub dnd_pauses: bool,
}

impl Features {
    /// `link` is `ami` or `event_socket`.
    pub fn of(settings: &Settings, link: &str) -> Features {
        let is_asterisk = link == "ami";
        let part = settings.get(link).unwrap_or(&Value::Null);
        let calls = &part["calls"];
        let allowed: Vec<_> =
            calls["allowed"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        Features {
            is_asterisk,
            imports_people: settings.get("imports_people") == Some(&Value::Bool(true)),
            calls: calls.is_object(),
            allowed: allowed.join(", "),
            context: calls["context"]
                .as_str()
                .unwrap_or(if is_asterisk { "from-internal" } else { "" })
                .to_owned(),
            channel: calls["channel"].as_str().unwrap_or_default().to_owned(),
            picks_up: calls["pickup"].is_string(),
            pickup: calls["pickup"].as_str().unwrap_or("**").to_owned(),
            shares_dnd: part["shares_dnd"] == true,
            queues: part["queues"].is_object(),
            dnd_pauses: part["queues"]["dnd_pauses"] == true,
        }
    }
}

/// Writes the switches of a sent form into the settings. A setting without a field, such as `per_minute`, stays.
pub fn set_features(settings: &mut Settings, link: &str, fields: &Fields) -> ApiResult<()> {
    let is_on = |name: &str| !fields.get(name).is_empty();
    set(settings, "imports_people", is_on("imports_people").then_some(Value::Bool(true)));
    // The same form may have removed the link.
    let Some(part) = settings.get_mut(link).and_then(Value::as_object_mut) else { return Ok(()) };
    if is_on("picks_up") && !(is_on("calls") && is_on("pickup")) {
        return Err(ApiError::bad_request(t("admin-pbx-pickup-incomplete"), t("admin-pbx-set-both")));
    }
    if is_on("calls") {
        let stored = part.get("calls").and_then(Value::as_object).cloned().unwrap_or_default();
        let calls = changed_calls(stored, fields)?;
        part.insert("calls".to_owned(), Value::Object(calls));
    } else {
        part.remove("calls");
    }
    if link == "ami" {
        let has_queues = is_on("queues") || is_on("dnd_pauses");
        set(part, "shares_dnd", is_on("shares_dnd").then_some(Value::Bool(true)));
        set(part, "queues", has_queues.then(|| json!({ "dnd_pauses": is_on("dnd_pauses") })));
    }
    Ok(())
}

fn changed_calls(mut calls: Settings, fields: &Fields) -> ApiResult<Settings> {
    let allowed: Vec<_> =
        fields.get("allowed").split(',').map(str::trim).filter(|item| !item.is_empty()).collect();
    if allowed.is_empty() {
        return Err(ApiError::bad_request(t("admin-pbx-no-numbers"), t("admin-pbx-write-pattern")));
    }
    calls.insert("allowed".to_owned(), json!(allowed));
    for name in ["context", "channel", "pickup"] {
        let typed = fields.get(name).trim();
        set(&mut calls, name, (!typed.is_empty()).then(|| json!(typed)));
    }
    if fields.get("picks_up").is_empty() {
        calls.remove("pickup");
    }
    Ok(calls)
}

fn set(object: &mut Settings, name: &str, value: Option<Value>) {
    match value {
        Some(value) => object.insert(name.to_owned(), value),
        None => object.remove(name),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_switch_adds_or_removes_its_feature_and_other_settings_stay() {
        let on = after(
            "calls=yes&allowed=_1XX,+71&context=phones&picks_up=yes&pickup=**&queues=yes&imports_people=yes",
        );
        let off = after("allowed=_1XX&context=phones&pickup=**");

        let calls =
            json!({ "per_minute": 3, "allowed": ["_1XX", "71"], "context": "phones", "pickup": "**" });
        let ami = json!({ "server": "a", "calls": calls, "queues": { "dnd_pauses": false } });
        assert_eq!(on, Some(json!({ "imports_people": true, "ami": ami })));
        assert_eq!(off, Some(json!({ "ami": { "server": "a" } })));
    }

    #[test]
    fn calls_need_numbers_and_pickup_needs_calls() {
        assert_eq!(after("calls=yes&context=phones"), None);
        assert_eq!(after("picks_up=yes&pickup=**"), None);
    }

    fn after(form: &str) -> Option<Value> {
        let stored = json!({ "ami": { "server": "a", "shares_dnd": true, "calls": { "per_minute": 3 } } });
        let mut settings = stored.as_object().unwrap().clone();
        set_features(&mut settings, "ami", &Fields::parse(form.as_bytes())).ok()?;
        Some(Value::Object(settings))
    }
}
