//! Prints the table as a JSON schema (draft 7), `vedette.schema.json`.
//!
//! Helm refuses values by this schema, so it accepts every spelling that a role accepts: `"600"` for 600, one value for a list, null
//! for a setting that is not set, and a number below its floor. It has no references, so that it can be part of another schema.

use serde_json::{Value as Json, json};

use super::table::{Privacy, SECTIONS, Setting, SettingKind, readers};

pub fn text() -> String {
    let mut schema = table(&[]);
    schema["$schema"] = json!("http://json-schema.org/draft-07/schema#");
    schema["title"] = json!("The settings of Vedette");
    for section in SECTIONS {
        for setting in section.settings {
            let mut own = of_setting(setting);
            let roles: Vec<_> = readers(setting.key).iter().map(|reader| reader.command()).collect();
            own["x-roles"] = json!(roles.join(" "));
            insert(&mut schema, setting.key, own);
        }
        if !section.name.is_empty() {
            schema["properties"][section.name]["description"] = json!(section.help.replace('\n', " "));
        }
    }
    format!("{schema:#}\n")
}

fn table(fields: &[Setting]) -> Json {
    let mut schema = json!({ "type": ["object", "null"], "additionalProperties": false });
    for field in fields {
        insert(&mut schema, field.key, of_setting(field));
    }
    schema
}

fn insert(parent: &mut Json, key: &str, setting: Json) {
    let Some((name, rest)) = key.split_once('.') else {
        parent["properties"][key] = setting;
        return;
    };
    let group = &mut parent["properties"][name];
    if group.is_null() {
        *group = table(&[]);
    }
    insert(group, rest, setting);
}

fn of_setting(setting: &Setting) -> Json {
    let mut schema = of_kind(setting.kind);
    let description = setting.description();
    if !description.is_empty() {
        schema["description"] = json!(description.replace('\n', " "));
    }
    if let Some(default) = setting.default_value() {
        schema["default"] = default;
    }
    if matches!(setting.privacy, Privacy::Secret | Privacy::Token) {
        schema["writeOnly"] = json!(true);
    }
    if setting.is_reloadable {
        schema["x-reloadable"] = json!(true);
    }
    schema
}

fn of_kind(kind: SettingKind) -> Json {
    let number = |name: &str, pattern: &str| json!({ "type": [name, "string", "null"], "minimum": 0, "pattern": pattern });
    match kind {
        SettingKind::Switch => json!({
            "type": ["boolean", "integer", "string", "null"],
            "pattern": in_any_case(&["true", "false", "yes", "no", "on", "off", "1", "0"]),
        }),
        SettingKind::Count => number("integer", r"^\s*[0-9.eE+]+\s*$"),
        SettingKind::Number => number("number", r"^\s*[0-9.eE+-]+\s*$"),
        SettingKind::Bytes => number("integer", r"^\s*[0-9.,eE+]+[^0-9A-Za-z]*([kKmMgGtT][iI]?)?[bB]?\s*$"),
        SettingKind::Time(_) => number("integer", "[0-9]"),
        // A text without quotes in YAML, such as the user 199, is a number or a boolean for a validator.
        SettingKind::Text | SettingKind::Path | SettingKind::Url => {
            json!({ "type": ["string", "number", "boolean", "null"] })
        }
        SettingKind::Word(words) => {
            json!({ "type": ["string", "null"], "pattern": in_any_case(words), "examples": words })
        }
        SettingKind::List(SettingKind::Table(fields)) => {
            json!({ "type": ["array", "object", "string", "null"], "items": table(fields) })
        }
        SettingKind::List(&item) => {
            json!({ "type": ["array", "string", "number", "null"], "items": of_kind(item) })
        }
        SettingKind::Table(fields) => table(fields),
        SettingKind::Any => json!({}),
    }
}

/// Returns a pattern for one of the words. The patterns of JSON schemas have no flags.
fn in_any_case(words: &[&str]) -> String {
    let class = |char: char| match char {
        'a'..='z' => format!("[{char}{}]", char.to_ascii_uppercase()),
        '+' => r"\+".to_owned(),
        _ => char.to_string(),
    };
    format!(r"^\s*({})\s*$", words.join("|").chars().map(class).collect::<String>())
}
