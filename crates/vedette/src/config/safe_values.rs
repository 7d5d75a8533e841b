//! Finds values that are valid but cannot be meant, warns of them, and replaces the harmful ones. Such a value is not refused, because
//! settings that started with an earlier release must start after an upgrade.

use serde_json::Value as Json;
use settings::{Value, ValueSyntax};

use super::table::{Privacy, Setting, SettingKind};
use super::{Settings, placeholder};

/// The largest number that a settings file can have.
const UNLIMITED: i64 = i64::MAX;

/// Corrects the value of the setting `key`. A value that must not be used becomes null, which means that it is not set.
pub fn correct(setting: &Setting, key: &str, value: &mut Value, warnings: &mut Vec<String>) {
    if value.kind == ValueSyntax::Null {
        return;
    }
    match setting.kind {
        SettingKind::List(&kind) => {
            let mut items = value.clone().into_list();
            for item in &mut items {
                correct(&Setting::new(setting.key, kind, &[]), key, item, warnings);
            }
            items.retain(|item| item.kind != ValueSyntax::Null);
            value.kind = ValueSyntax::List(items);
        }
        SettingKind::Table(fields) => correct_fields(fields, key, value, warnings),
        kind => {
            let Some(meaning) = kind.read(value.clone()) else { return };
            if matches!(value.kind, ValueSyntax::Float(_))
                && let Some(number @ 1..1_000) = meaning.as_u64()
            {
                warnings.push(format!("`{key}` has a decimal point, and is read as {number}: write thousands without a separator"));
            }
            let warning = match meaning.as_u64() {
                Some(number) => apply_floor(setting, number, value),
                None => check_placeholders(setting, &meaning, value),
            };
            if let Some(warning) = warning {
                warnings.push(format!("`{key}` {warning}"));
            }
        }
    }
}

/// Warns of values that were probably meant in another unit. They are used, because a test may mean them.
pub fn warn_of_unlikely_values(settings: &mut Settings) {
    let proxy = &settings.dispatcher.proxy;
    let reported_call = settings.http.web.call_state.max_call_duration;
    for (key, value, likely, unit) in [
        ("dispatcher.max_call_duration", proxy.max_call_duration.as_secs(), 60..=u64::MAX, "seconds"),
        ("http.max_call_duration", reported_call.as_secs(), 60..=u64::MAX, "seconds"),
        ("dispatcher.keepalive_seconds", proxy.keep_alive.as_secs(), 1..=3_600, "seconds"),
        ("limits.memory_percent", u64::from(settings.limits.room.memory_percent), 10..=u64::MAX, "percent"),
    ] {
        if value != 0 && !likely.contains(&value) {
            settings
                .warnings
                .push(format!("{value} {unit} is unlikely for `{key}`, but is used: check the unit"));
        }
    }
}

fn correct_fields(fields: &[Setting], key: &str, table: &mut Value, warnings: &mut Vec<String>) {
    let Ok(mut entries) = table.clone().into_table() else { return };
    entries.retain(|_, value| value.kind != ValueSyntax::Null);
    for field in fields {
        let Some(value) = entries.get_mut(field.key) else { continue };
        correct(field, &format!("{key}.{}", field.key), value, warnings);
        // The rights of an ignored token would be refused as an incomplete entry.
        if field.privacy == Privacy::Token && value.kind == ValueSyntax::Null {
            table.kind = ValueSyntax::Null;
            return;
        }
    }
    table.kind = ValueSyntax::Table(entries);
}

/// Returns the warning, without the key.
fn apply_floor(setting: &Setting, number: u64, value: &mut Value) -> Option<String> {
    let is_refused = number == 0 && setting.refuses_zero;
    if number >= setting.floor || is_refused || setting.default_value() == Some(number.into()) {
        return None;
    }
    let (safe, effect) = match setting.unlimited_below_floor {
        Some(effect) => (ValueSyntax::Integer(UNLIMITED), effect),
        None => (ValueSyntax::Null, "the default applies"),
    };
    value.kind = safe;
    let (given, units) = match setting.kind {
        SettingKind::Bytes => (format!("{number} bytes"), ", with its unit (KiB, MiB or GiB)"),
        SettingKind::Time(_) => (setting.kind.quantity(number), ", with its unit (ms, s, min or h)"),
        _ => (number.to_string(), ""),
    };
    let floor = setting.kind.quantity(setting.floor);
    Some(format!("is {given}, which is too small to be meant, so {effect}: write at least {floor}{units}"))
}

/// Returns the warning, without the key. The warning does not quote the value, which may be a secret.
fn check_placeholders(setting: &Setting, meaning: &Json, value: &mut Value) -> Option<String> {
    if !has_placeholder(meaning) {
        return None;
    }
    // A placeholder can be guessed, so it must grant no rights. The shared secret stays: the running roles use the same text.
    let effect = if setting.privacy == Privacy::Token && meaning.as_str().is_some_and(placeholder::is_whole) {
        value.kind = ValueSyntax::Null;
        "this token is not accepted"
    } else {
        "that text itself is used"
    };
    Some(format!(
        "has a placeholder that nothing has replaced, so {effect}: write the value; Vedette expands no variables in settings"
    ))
}

fn has_placeholder(value: &Json) -> bool {
    match value {
        Json::String(text) => placeholder::is_in(text),
        Json::Array(items) => items.iter().any(has_placeholder),
        Json::Object(entries) => entries.values().any(has_placeholder),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use crate::config::with;

    #[test]
    fn a_value_in_another_unit_gets_a_warning() {
        for set in [
            "dispatcher.max_call_duration=2",
            "dispatcher.keepalive_seconds=25000",
            "limits.memory_percent=1",
        ] {
            assert!(with(&[set]).unwrap().warnings.concat().contains("is unlikely"), "{set}");
        }
    }

    #[test]
    fn a_placeholder_is_no_token_wherever_it_stands() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "${PRESENCE_API_TOKEN}\n").unwrap();

        let settings = with(&[
            "http.token=${PRESENCE_API_TOKEN}",
            &format!("http.token_file={}", file.path().display()),
            r#"http.tokens=[{token="${TOKEN_OF_A_TENANT}", domain=vedette.test}, {token=a123456789abcdef, domain=vedette.test}]"#,
        ])
        .unwrap();

        assert_eq!(settings.tokens().unwrap().len(), 1);
        assert!(settings.warnings[0].starts_with("`http.token` has a placeholder"));
        assert!(settings.warnings[1].starts_with("`http.tokens.token` has a placeholder"));
    }

    #[test]
    fn a_cluster_with_a_placeholder_as_its_secret_still_starts() {
        let settings = with(&["secret=${PRESENCE_SHARED_SECRET}"]).unwrap();

        assert!(settings.shared_secret().is_ok());
        assert!(settings.warnings[0].starts_with("`secret` has a placeholder"));
    }
}
