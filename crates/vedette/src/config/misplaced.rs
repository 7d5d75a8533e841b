//! Names the right place of a key that stands in the wrong section, or whose parts are joined in the wrong way.

use settings::{Problem, ProblemKind, ValueOrigin};

use super::table::{self, Preset, Setting, SettingKind};

/// Returns the problem, with a better remedy if it is about a key that the table has elsewhere.
pub fn explain(problem: &Problem) -> Problem {
    if let Some(reason) = unknown_suffix(problem) {
        return problem.with_reason(reason);
    }
    let Some((found, known)) = problem.unknown_key() else { return with_example(problem) };
    match remedy(problem, found, known) {
        Some(remedy) => problem.with_reason(format!("unknown field `{found}`: {remedy}")),
        None => problem.clone(),
    }
}

/// Explains a variable such as `VEDETTE_SECRET__FILE`, whose two underscores make a table of the setting `secret`.
fn unknown_suffix(problem: &Problem) -> Option<String> {
    let Some(ValueOrigin::Named(source)) = &problem.origin else { return None };
    let written = letters(source.strip_prefix("VEDETTE_")?);
    let meant = table::all().find(|setting| letters(setting.key) == written)?;
    let (kind, _) = problem.kind_and_fault();
    if meant.key == problem.key() || kind != ProblemKind::TableFound {
        return None;
    }
    let place = Place { key: meant.key.to_owned(), header: None };
    Some(format!("two underscores stand for a dot: write {}", place.spelling(problem.origin.as_ref())))
}

/// Replaces advice that follows from the type alone, and does not suit the setting, by the value in its row.
fn with_example(problem: &Problem) -> Problem {
    let key = problem.key();
    let Some(setting) = table::all().find(|setting| setting.key == key) else { return problem.clone() };
    let (Preset::Default(example) | Preset::Needed(example)) = setting.preset else { return problem.clone() };
    let (kind, fault) = problem.kind_and_fault();
    let reason = match kind {
        _ if key.ends_with("_percent") => {
            format!("the value is no whole percentage: write a number from 0 to 100, such as {example}")
        }
        ProblemKind::Units if key.ends_with("_days") => {
            format!("{fault}: write days or weeks, such as {example}d")
        }
        ProblemKind::MissingField if key.starts_with("http.rate.") => {
            format!("{problem}: set both fields; the default is {example}")
        }
        ProblemKind::TableNeeded | ProblemKind::AddressNeeded => {
            format!("{fault}: write for example {example}")
        }
        _ => return problem.clone(),
    };
    problem.with_reason(reason)
}

fn remedy(problem: &Problem, found: &str, known: &[&str]) -> Option<String> {
    let mut places = Vec::new();
    for setting in table::all() {
        add_places(setting, setting.key, None, &mut places);
    }
    let section = problem.key();
    let origin = problem.origin.as_ref();
    // The fields of one kind of connector are unknown to the other kinds.
    places.retain(|place| place.key != format!("{section}.{found}") || found.contains('.'));
    if let Some(place) =
        places.iter().find(|place| letters(&place.key) == letters(&format!("{section}{found}")))
    {
        return Some(format!("write {}", place.spelling(origin)));
    }

    places.retain(|place| place.ends_with(found));
    let similar = settings::closest(found, known);
    // Fields such as `name` and `domain` are in many tables, so any other explanation is more likely.
    if similar.is_some() || places.iter().any(|place| place.header.is_none()) {
        places.retain(|place| place.header.is_none());
    }
    if places.is_empty() {
        return None;
    }
    let spellings: Vec<_> = places.iter().map(|place| place.spelling(origin)).collect();
    let question = similar.map(|similar| format!("; or did you mean `{similar}`?")).unwrap_or_default();
    Some(format!("write {}{question}", spellings.join(", or ")))
}

/// Where a setting, a field of a setting, or a group of settings belongs.
#[derive(PartialEq)]
struct Place {
    key: String,
    /// For a field: the TOML header of its table.
    header: Option<String>,
}

fn add_places(setting: &Setting, key: &str, header: Option<String>, places: &mut Vec<Place>) {
    if header.is_none() {
        for (end, _) in key.match_indices('.') {
            let group = Place { key: key[..end].to_owned(), header: None };
            if !places.contains(&group) {
                places.push(group);
            }
        }
    }
    places.push(Place { key: key.to_owned(), header });
    for field in setting.kind.fields() {
        let header = match setting.kind {
            SettingKind::List(_) => format!("[[{key}]]"),
            _ => format!("[{key}]"),
        };
        add_places(field, &format!("{key}.{}", field.key), Some(header), places);
    }
}

impl Place {
    /// Returns whether `found` is the key or its last parts.
    fn ends_with(&self, found: &str) -> bool {
        let mut starts = self.key.match_indices('.').map(|(start, _)| start).chain([0]);
        starts.any(|start| letters(&self.key[start..]) == letters(found))
    }

    /// Returns how the source of `origin` writes this key.
    fn spelling(&self, origin: Option<&ValueOrigin>) -> String {
        let key = &self.key;
        let is_in_list = table::all().any(|setting| {
            matches!(setting.kind, SettingKind::List(_)) && key.starts_with(&format!("{}.", setting.key))
        });
        // A variable or a flag cannot name a field within a list.
        if let Some(ValueOrigin::Named(source)) = origin
            && !is_in_list
        {
            if source.starts_with("--") {
                return format!("--set {key}");
            }
            return format!("VEDETTE_{}", key.to_ascii_uppercase().replace('.', "__"));
        }
        match (key.rsplit_once('.'), &self.header) {
            (Some((_, name)), Some(header)) => format!("`{name}` under {header}"),
            (Some((section, name)), None) => format!("`{name}` under [{section}]"),
            (None, _) => format!("`{key}` at the top level, before the first section"),
        }
    }
}

/// Returns the same text for `log.level`, `LOG_LEVEL`, `log-level` and `logLevel`.
fn letters(key: &str) -> String {
    key.replace(['.', '_', '-'], "").to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use settings::Value;

    use super::*;
    use crate::config::Settings;

    #[test]
    fn each_setting_in_a_wrong_section_gets_its_place() {
        for setting in table::all() {
            let (section, name) = setting.key.rsplit_once('.').unwrap_or(("", setting.key));
            let wrong = if section == "log" { "history" } else { "log" };

            let refusal = refusal(settings::toml(&format!("[{wrong}]\n{name} = 1")).unwrap());

            let place =
                if section.is_empty() { "at the top".to_owned() } else { format!("under [{section}]") };
            assert!(refusal.contains(&format!("`{name}` {place}")), "{refusal}");
        }
    }

    #[test]
    fn each_variable_with_single_underscores_gets_its_name() {
        for setting in table::all().filter(|setting| setting.key.contains('.')) {
            let refusal = refusal(Value::nested(&[&setting.key.replace('.', "_")], "1", "VEDETTE_X"));

            let name = setting.key.replace('.', "__").to_uppercase();
            assert!(refusal.ends_with(&format!("write VEDETTE_{name}")), "{refusal}");
        }
    }

    #[test]
    fn a_field_gets_its_table_unless_a_similar_key_is_nearer() {
        for (text, remedy) in [
            ("manager.vouches = true", "write `vouches` under [[manager.pbxs]]"),
            ("[[pbxs]]", "write `pbxs` under [manager]"),
            ("history.keepDays = 1", "write `keep_days` under [history]"),
            ("domain = 'a.test'", "`domain`: did you mean `domains`?"),
        ] {
            let refusal = refusal(settings::toml(text).unwrap());

            assert!(refusal.contains(remedy), "{refusal}");
        }
    }

    #[test]
    fn a_variable_with_an_underscore_too_many_gets_its_name() {
        let refusal = refusal(Value::nested(&["secret", "file"], "a", "VEDETTE_SECRET__FILE"));

        assert!(refusal.ends_with("write VEDETTE_SECRET_FILE"), "{refusal}");
    }

    fn refusal(given: Value) -> String {
        explain(&Settings::deserialize(given).unwrap_err()).to_string()
    }
}
