//! Forms for settings in JSON, such as those of a connector or a PBX. A table names the fields; the managers check the values.
//!
//! What is typed is laid over the stored settings, so a setting without a field stays.

use api::error::{ApiError, ApiResult};
use presence::status::Status;
use serde_json::{Map, Value};

use crate::language::{Phrase, t};
use crate::view::label;
use crate::visitor::Fields;

pub type Settings = Map<String, Value>;

pub struct Setting {
    /// A dot leads into an object: `ami.server`.
    pub path: &'static str,
    /// The id of a text.
    label: &'static str,
    /// The id of a text; empty if the field has no hint.
    hint: &'static str,
    pub kind: Kind,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    Text,
    /// Never returned by the managers, which keep the stored secret if the field is empty.
    Secret,
    /// Texts with commas between them.
    List,
    /// Any JSON value.
    Json,
    /// `true` or nothing.
    Flag,
    /// One of these values, each with the id of its label.
    Choice(&'static [(&'static str, &'static str)]),
    /// A list of statuses, with a checkbox for each.
    Statuses,
    /// The same for the statuses that can light a lamp.
    LampStatuses,
}

/// The fields under one heading, each with its stored value.
pub struct Section {
    pub title: Phrase,
    pub fields: Vec<(&'static Setting, String)>,
}

pub const fn setting(path: &'static str, label: &'static str, hint: &'static str, kind: Kind) -> Setting {
    Setting { path, label, hint, kind }
}

impl Section {
    /// `title` is the id of a text.
    pub fn of(title: &'static str, table: &'static [Setting], stored: &Settings) -> Section {
        let stored = Value::Object(stored.clone());
        let text = |setting: &Setting| match stored.pointer(&format!("/{}", setting.path.replace('.', "/"))) {
            None | Some(Value::Null | Value::Bool(false)) => String::new(),
            Some(value) if setting.kind == Kind::Json => format!("{value:#}"),
            Some(Value::Array(items)) if setting.kind != Kind::List => setting.status_names(items),
            Some(Value::Array(items)) => items.iter().map(plain).collect::<Vec<_>>().join(", "),
            Some(value) => plain(value),
        };
        Section { title: t(title), fields: table.iter().map(|setting| (setting, text(setting))).collect() }
    }

    pub fn is_used(&self) -> bool {
        self.fields.iter().any(|(_, stored)| !stored.is_empty())
    }
}

/// Returns the settings after a form. An empty field removes its setting. An object goes with the last of its fields.
pub fn changed<'t>(
    mut settings: Settings,
    table: impl IntoIterator<Item = &'t Setting>,
    typed: &Fields,
) -> ApiResult<Settings> {
    let values = table.into_iter().map(|setting| Ok((setting.path, setting.value(typed)?)));
    lay_over(&mut settings, &values.collect::<ApiResult<Vec<_>>>()?);
    Ok(settings)
}

fn lay_over(settings: &mut Settings, values: &[(&str, Option<Value>)]) {
    for (path, value) in values {
        let (name, value) = match path.split_once('.') {
            None => (*path, value.clone()),
            Some((name, _)) => {
                let inner = values.iter().filter_map(|(path, value)| {
                    Some((path.strip_prefix(name)?.strip_prefix('.')?, value.clone()))
                });
                let inner: Vec<_> = inner.collect();
                let mut object = settings.get(name).and_then(Value::as_object).cloned().unwrap_or_default();
                lay_over(&mut object, &inner);
                (name, inner.iter().any(|(_, value)| value.is_some()).then_some(Value::Object(object)))
            }
        };
        match value {
            Some(value) => settings.insert(name.to_owned(), value),
            None => settings.remove(name),
        };
    }
}

impl Setting {
    /// Returns the name of the field. A setting may be called like another field of the form, as `form` is.
    pub fn field(&self) -> String {
        format!("set.{}", self.path)
    }

    pub fn label(&self) -> Phrase {
        t(self.label)
    }

    pub fn hint(&self) -> String {
        if self.hint.is_empty() { String::new() } else { t(self.hint).into() }
    }

    /// Returns the names and the labels of the checkboxes.
    pub fn statuses(&self) -> Vec<(&'static str, String)> {
        let is_offered = |status: &Status| self.kind == Kind::Statuses || *status != Status::Available;
        Status::names()
            .filter_map(Status::parse)
            .filter(is_offered)
            .map(|status| (status.name(), label(status)))
            .collect()
    }

    /// Returns the names of the checkboxes for stored statuses, which may have other spellings.
    fn status_names(&self, stored: &[Value]) -> String {
        let mut names = Vec::new();
        for name in stored.iter().filter_map(Value::as_str) {
            names.extend(Status::parse(name).map(|status| status.name()));
            // For a connector this name stands for two statuses.
            if self.kind == Kind::Statuses && name.trim().eq_ignore_ascii_case("busy") {
                names.push(Status::Occupied.name());
            }
        }
        names.join(",")
    }

    fn value(&self, fields: &Fields) -> ApiResult<Option<Value>> {
        let field = self.field();
        let typed = fields.get(&field);
        let invalid = |error: serde_json::Error| {
            ApiError::bad_request(
                t("admin-settings-not-json").with("field", self.label()).with("cause", error),
                t("admin-settings-correct"),
            )
        };
        Ok(Some(match self.kind {
            _ if typed.is_empty() => return Ok(None),
            Kind::Text | Kind::Secret | Kind::Choice(_) => typed.into(),
            Kind::Statuses | Kind::LampStatuses => fields.all(&field).collect(),
            Kind::List => typed.split(',').map(str::trim).filter(|item| !item.is_empty()).collect(),
            Kind::Json => serde_json::from_str(typed).map_err(invalid)?,
            Kind::Flag => true.into(),
        }))
    }
}

fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    static TABLE: [Setting; 4] = [
        setting("server", "", "", Kind::Text),
        setting("ami.server", "", "", Kind::Text),
        setting("ami.password", "", "", Kind::Secret),
        setting("ami.calls.allowed", "", "", Kind::List),
    ];

    #[test]
    fn a_setting_without_a_field_stays_until_its_object_is_emptied() {
        let stored = json!({"server": "a", "other": 1, "ami": {"server": "b", "dnd": "x", "calls": {"per_minute": 3}}});
        let after = |form: &str| {
            let stored = stored.as_object().unwrap().clone();
            Value::Object(changed(stored, &TABLE, &Fields::parse(form.as_bytes())).unwrap())
        };

        let calls = json!({"per_minute": 3, "allowed": ["_1XX", "600"]});
        assert_eq!(
            after("set.ami.server=c&set.ami.calls.allowed=_1XX,+600"),
            json!({"other": 1, "ami": {"server": "c", "dnd": "x", "calls": calls}})
        );
        assert_eq!(after("set.server=a&server=b"), json!({"server": "a", "other": 1}));
    }
}
