//! The sources of settings: a file in TOML, YAML or JSON; `VEDETTE_*` variables, which override it; and `--set`, which overrides both.

use std::path::Path;

use anyhow::{Context, anyhow};
use settings::{Value, ValueOrigin, ValueSyntax};

use super::table::{self, SettingKind};

const PREFIX: &str = "VEDETTE_";
/// Variables of `ctl`, of the logs and with the path of the file.
const NO_SETTINGS: [&str; 4] = ["api", "token", "log", "config"];

/// Returns all settings, each with its source for error messages.
pub fn all(path: Option<&Path>, flags: &[String], warnings: &mut Vec<String>) -> anyhow::Result<Value> {
    let (mut given, text) = path.map(|path| file(path, warnings)).transpose()?.unwrap_or_default();
    let all = std::env::vars_os();
    let all =
        all.map(|(name, text)| (name.to_string_lossy().into_owned(), text.to_string_lossy().into_owned()));
    variables(all).into_iter().for_each(|value| given.merge(value));
    for pair in flags {
        given.merge(flag(pair)?);
    }
    if let Some(path) = path {
        for (line, key) in without_value(&given, "", &text) {
            warnings.push(format!(
                "{}:{line}: `{key}` has no value and counts as not set: put a value that begins with # or & in quotes, or remove the key",
                path.display()
            ));
        }
    }
    Ok(given)
}

/// Returns the line and the key of each single value that is missing in the YAML `text`. An empty section or list, and a written `null`, may
/// well be meant.
fn without_value(value: &Value, key: &str, text: &str) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    match (&value.kind, &value.origin) {
        (ValueSyntax::Table(entries), _) => {
            for (name, inner) in entries {
                found.extend(without_value(inner, format!("{key}.{name}").trim_start_matches('.'), text));
            }
        }
        (ValueSyntax::List(items), _) => {
            found.extend(items.iter().flat_map(|item| without_value(item, key, text)))
        }
        (ValueSyntax::Null, ValueOrigin::Line(line)) if is_single_value(key) => {
            let written = text.lines().nth(line.saturating_sub(1)).unwrap_or_default().to_ascii_lowercase();
            if ![": null", ":null", ": ~"].iter().any(|null| written.contains(*null)) {
                found.push((*line, key.to_owned()));
            }
        }
        _ => {}
    }
    found
}

/// Returns whether a key is a setting with one value, or a field of a setting.
fn is_single_value(key: &str) -> bool {
    table::all().any(|setting| match key.strip_prefix(setting.key) {
        Some("") => !matches!(setting.kind, SettingKind::List(_) | SettingKind::Table(_)),
        Some(field) => field.starts_with('.'),
        None => false,
    })
}

/// Returns the settings of a file, and its text.
fn file(path: &Path, warnings: &mut Vec<String>) -> anyhow::Result<(Value, String)> {
    let name = path.display().to_string();
    let bytes = std::fs::read(path).with_context(|| format!("cannot read {name}"))?;
    let decoded = settings::decode(&bytes).map_err(|problem| anyhow!(problem.in_file(&name)))?;
    if decoded.assumed {
        warnings.push(format!("{name} is not in UTF-8 and is read as Windows-1252: save it as UTF-8"));
    }
    let given = settings::parse(&name, &decoded.text).map_err(|problem| anyhow!(problem.in_file(&name)))?;
    Ok((given, decoded.text.into_owned()))
}

/// Returns the settings in the environment, sorted by name. `VEDETTE_MANAGER__NAME` is `manager.name`.
fn variables(all: impl Iterator<Item = (String, String)>) -> Vec<Value> {
    let mut all: Vec<_> = all.collect();
    all.sort();
    all.iter().filter_map(|(name, text)| variable(name, text)).collect()
}

fn variable(name: &str, text: &str) -> Option<Value> {
    let (prefix, key) = name.split_at_checked(PREFIX.len())?;
    let key = key.to_ascii_lowercase().replace("__", ".");
    let keys: Vec<_> = key.split('.').collect();
    let is_setting = prefix.eq_ignore_ascii_case(PREFIX)
        && !keys.contains(&"")
        && !NO_SETTINGS.contains(&key.as_str())
        && !is_service_link(name, text);
    is_setting.then(|| Value::nested(&keys, text, name))
}

/// Returns whether Kubernetes sets this variable for a Service whose name begins with `vedette`: `VEDETTE_SERVICE_HOST`,
/// `VEDETTE_HTTP_SERVICE_PORT_WEB`, `VEDETTE_PORT=tcp://10.96.0.7:5060`, `VEDETTE_PORT_5060_TCP_ADDR`. No setting has such
/// a name.
fn is_service_link(name: &str, text: &str) -> bool {
    let name = name.to_ascii_uppercase();
    let ports = name.match_indices("_PORT_").map(|(at, port)| &name[at + port.len()..]);
    name.ends_with("_SERVICE_HOST")
        || name.ends_with("_SERVICE_PORT")
        || name.contains("_SERVICE_PORT_")
        || name.ends_with("_PORT") && text.contains("://")
        || ports.into_iter().any(|port| port.starts_with(|first: char| first.is_ascii_digit()))
}

/// Parses one `--set KEY=VALUE`.
fn flag(pair: &str) -> anyhow::Result<Value> {
    // The message does not contain the text, which may be a token.
    let (key, text) = pair
        .split_once('=')
        .context("`--set` has no `=`: write KEY=VALUE, such as manager.name=manager-2")?;
    let key = key.trim();
    Ok(Value::nested(&key.split('.').collect::<Vec<_>>(), text, &format!("--set {key}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(variables: &[(&str, &str)]) -> Vec<String> {
        let all = variables.iter().map(|(name, text)| (name.to_string(), text.to_string()));
        let mut given = Value::default();
        super::variables(all).into_iter().for_each(|value| given.merge(value));
        given.into_table().unwrap().into_keys().collect()
    }

    #[test]
    fn the_variables_of_a_kubernetes_service_are_no_settings() {
        for service in ["VEDETTE", "VEDETTE_HTTP", "VEDETTE_MANAGER", "VEDETTE_DISPATCHER_0", "VEDETTE__HTTP"]
        {
            for (variable, value) in [
                ("SERVICE_HOST", "10.96.0.7"),
                ("SERVICE_PORT", "5060"),
                ("SERVICE_PORT_SIP", "5060"),
                ("PORT", "udp://10.96.0.7:5060"),
                ("PORT_5060_UDP", "udp://10.96.0.7:5060"),
                ("PORT_5060_UDP_PROTO", "udp"),
                ("PORT_5060_UDP_PORT", "5060"),
                ("PORT_5060_UDP_ADDR", "10.96.0.7"),
            ] {
                let name = format!("{service}_{variable}");
                assert!(names(&[(&name, value)]).is_empty(), "{name}");
            }
        }
    }

    #[test]
    fn all_other_variables_are_settings_even_if_unknown() {
        let variables = [
            ("VEDETTE_DOMAINS", "lab.test"),
            ("vedette_manager__name", "m-1"),
            ("VEDETTE_PORT", "5060"),
            ("VEDETTE_TOKEN", "of ctl"),
            ("VEDETTE_LOG", "info"),
            ("VEDETTE_CONFIG", "/etc/vedette/vedette.yaml"),
            ("VEDETTE_API", "http://127.0.0.1:8080"),
            ("PATH", "/bin"),
        ];

        assert_eq!(names(&variables), ["domains", "manager", "port"]);
    }

    #[test]
    fn a_value_that_yaml_drops_is_found_and_an_empty_section_is_not() {
        let text = "auth:\n  accounts:\nhttp:\n  token: &a1\nmanager:\n  voicemail_code: #97\n  name: null\n  pbxs:\nlog:\n";

        let found = without_value(&settings::parse("a.yaml", text).unwrap(), "", text);

        let expected = [(2, "auth.accounts"), (4, "http.token"), (6, "manager.voicemail_code")];
        assert_eq!(found, expected.map(|(line, key)| (line, key.to_owned())));
    }

    #[test]
    fn a_flag_without_a_value_is_refused_and_its_text_is_not_shown() {
        let refusal = flag("http.token hunter2").unwrap_err().to_string();

        assert!(refusal.contains("KEY=VALUE") && !refusal.contains("hunter2"), "{refusal}");
    }
}
