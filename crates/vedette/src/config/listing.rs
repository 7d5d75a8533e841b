//! The value and the origin of each setting: for `vedette settings`, `ctl support`, and the comparison of a reload.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::Value as Json;
use settings::{Value, ValueOrigin, ValueSyntax};

use super::table::{self, Setting, SettingKind};
use super::{redaction, safe_values};

/// One entry for each row of the table, in its order. Displayed as TOML, without secrets and addresses of users.
#[derive(Clone, Default)]
pub struct Listing(Vec<Entry>);

#[derive(Clone)]
struct Entry {
    setting: &'static Setting,
    /// `None` if the setting is not set and has no fixed default.
    value: Option<Json>,
    /// `None` if no source has the setting.
    origin: Option<String>,
    /// The source has a value that cannot be meant, and `value` is the safe value.
    is_replaced: bool,
}

/// A setting whose meaning differs between two readings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SettingChange {
    pub key: &'static str,
    pub is_reloadable: bool,
}

impl Listing {
    /// Reads each setting, and replaces nonsense in `given` by safe values. `file` is the name of the settings file.
    pub(super) fn read(given: &mut Value, file: &str, warnings: &mut Vec<String>) -> Listing {
        let entry = |setting: &'static Setting| {
            let Some(value) = find(given, setting.key) else {
                return Entry { setting, value: setting.default_value(), origin: None, is_replaced: false };
            };
            let origin = origin_of(value, file);
            let written = setting.kind.read(value.clone());
            safe_values::correct(setting, setting.key, value, warnings);
            let used = setting.kind.read(value.clone());
            let is_replaced = used != written;
            Entry {
                setting,
                value: used.or_else(|| setting.default_value()),
                origin: Some(origin),
                is_replaced,
            }
        };
        Listing(table::all().map(entry).collect())
    }

    /// Records a value that replaces the value of the sources, such as that of a flag.
    pub fn record(&mut self, key: &str, value: Json, origin: &str) {
        if let Some(entry) = self.entry(key) {
            entry.value = Some(value);
            entry.origin = Some(origin.to_owned());
            entry.is_replaced = false;
        }
    }

    /// Returns whether a file, a variable or a flag sets the key.
    pub fn has_source(&self, key: &str) -> bool {
        self.0.iter().any(|entry| entry.setting.key == key && entry.origin.is_some())
    }

    /// Records the fields that a flag sets in the table at `place` of a list, or in a new table at its end.
    pub(super) fn amend(&mut self, key: &str, place: usize, fields: Json, flag: &str) {
        let Some(entry) = self.entry(key) else { return };
        let Json::Array(tables) = entry.value.get_or_insert(Json::Array(Vec::new())) else { return };
        match (tables.get_mut(place), fields) {
            (Some(Json::Object(table)), Json::Object(fields)) => table.extend(fields),
            (_, fields) => tables.push(fields),
        }
        entry.origin = Some(match &entry.origin {
            Some(origin) => format!("{origin}, {flag}"),
            None => flag.to_owned(),
        });
    }

    /// Records that the default applies in place of the value of the source.
    pub(super) fn record_default(&mut self, key: &str) {
        if let Some(entry) = self.entry(key) {
            entry.value = entry.setting.default_value();
            entry.is_replaced = true;
        }
    }

    /// Rejects a reloadable value that cannot be meant, unless `running` has such a value too. A start only warns of it, because a
    /// start has no old value to keep.
    pub fn check_reload(&self, running: &Listing) -> anyhow::Result<()> {
        let mut problems = super::Problems::default();
        for entry in self.0.iter().filter(|entry| entry.is_replaced && entry.setting.is_reloadable) {
            let Setting { key, kind, floor, .. } = *entry.setting;
            if running.0.iter().any(|old| old.setting.key == key && old.is_replaced) {
                continue;
            }
            let origin = entry.origin.as_deref().unwrap_or_default();
            let reason = match kind {
                SettingKind::Text => "is misspelt: write it as `vedette settings --example` shows".to_owned(),
                _ => format!("is too small to be meant: write at least {}", kind.quantity(floor)),
            };
            problems.add(format!("{origin}: `{key}` {reason}"));
        }
        // Half of a file has no `domains`, and the default would end the service of every customer.
        if running.has_source("domains") && !self.has_source("domains") {
            problems.add_lack(&["domains"], "`domains` is missing: write the domains that are to be served");
        }
        problems.end()
    }

    pub fn changes(&self, newer: &Listing) -> Vec<SettingChange> {
        let changed = self.0.iter().zip(&newer.0).filter(|(old, new)| old.value != new.value);
        changed
            .map(|(old, _)| SettingChange { key: old.setting.key, is_reloadable: old.setting.is_reloadable })
            .collect()
    }

    /// Takes the reloadable values of `newer`. The other values stay in force until a restart.
    pub fn adopt(&mut self, newer: &Listing) {
        for (old, new) in self.0.iter_mut().zip(&newer.0) {
            // An equal value may have moved to another line.
            if old.setting.is_reloadable || old.value == new.value {
                old.clone_from(new);
            }
        }
    }

    /// Returns the key and the value of each setting that must be alike at all managers. The values include secrets.
    pub fn alike(&self) -> Vec<(&'static str, String)> {
        let mut alike = Vec::new();
        for entry in self.0.iter().filter(|entry| entry.setting.is_alike) {
            // An empty list means the same as no list.
            let value = entry.value.as_ref().filter(|value| !value.as_array().is_some_and(Vec::is_empty));
            alike.push((entry.setting.key, value.map(Json::to_string).unwrap_or_default()));
        }
        alike
    }

    /// Returns the keys with this prefix that are 0 although their rows forbid it.
    pub(super) fn forbidden_zeros(&self, prefix: &str) -> Vec<&'static str> {
        let zeros =
            self.0.iter().filter(|entry| entry.setting.refuses_zero && entry.value == Some(Json::from(0)));
        zeros.map(|entry| entry.setting.key).filter(|key| key.starts_with(prefix)).collect()
    }

    fn entry(&mut self, key: &str) -> Option<&mut Entry> {
        debug_assert!(table::all().any(|setting| setting.key == key), "{key} is no setting");
        self.0.iter_mut().find(|entry| entry.setting.key == key)
    }
}

/// The settings that a source has come first.
impl fmt::Display for Listing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut entries: Vec<_> = self.0.iter().collect();
        entries.sort_by_key(|entry| entry.origin.is_none());
        for Entry { setting, value, origin, is_replaced } in entries {
            let effect = setting.unlimited_below_floor.filter(|_| *is_replaced);
            let line = match (value, effect) {
                (_, Some(effect)) => format!("# {}: {effect}", setting.key),
                (Some(value), None) => format!("{} = {}", setting.key, redaction::shown(setting, value)),
                (None, None) => format!("# {} is not set", setting.key),
            };
            let note = if *is_replaced { "in place of the value of " } else { "" };
            writeln!(f, "{line:<52}  # {note}{}", origin.as_deref().unwrap_or("default"))?;
        }
        Ok(())
    }
}

/// Keeps secrets out of logs.
impl fmt::Debug for Listing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listing").finish_non_exhaustive()
    }
}

/// Returns the value of a key with dots, unless it is null.
fn find<'v>(mut value: &'v mut Value, key: &str) -> Option<&'v mut Value> {
    for name in key.split('.') {
        // A variable or a flag has a table as text.
        if matches!(value.kind, ValueSyntax::Unquoted(_)) {
            value.kind = ValueSyntax::Table(value.clone().into_table().ok()?);
        }
        let ValueSyntax::Table(entries) = &mut value.kind else { return None };
        value = entries.get_mut(name)?;
    }
    if value.kind == ValueSyntax::Null { None } else { Some(value) }
}

/// Returns the line of a value, and the variables and flags that set it or its fields.
fn origin_of(value: &Value, file: &str) -> String {
    let mut origins = Vec::new();
    if let ValueOrigin::Line(line) = value.origin {
        origins.push(format!("{file}:{line}"));
    }
    origins.extend(names_in(value));
    origins.join(", ")
}

fn names_in(value: &Value) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    if let ValueOrigin::Named(name) = &value.origin {
        names.insert(name.to_string());
    }
    if let ValueSyntax::Table(entries) = &value.kind {
        names.extend(entries.values().flat_map(names_in));
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_value_is_listed_with_its_origin() {
        let mut given = settings::toml("[limits]\nmessage = 60\ndocument = 2048\nwindow = 50").unwrap();
        given.merge(Value::nested(&["limits", "window"], "70", "VEDETTE_LIMITS__WINDOW"));

        let listed = Listing::read(&mut given, "a.toml", &mut Vec::new()).to_string();

        let words = listed.split_whitespace().collect::<Vec<_>>().join(" ");
        for line in [
            "limits.message = \"60KiB\" # in place of the value of a.toml:2",
            "limits.document = \"2KiB\" # a.toml:3",
            "limits.window = 70 # VEDETTE_LIMITS__WINDOW",
            "history.keep_days = 365 # default",
        ] {
            assert!(words.contains(line), "{line} in {listed}");
        }
        assert!(settings::toml(&listed).is_ok());
    }

    #[test]
    fn another_spelling_is_no_change() {
        let old = listing("limits.document = 2048\ndomains = 'a.test'");
        let new = listing("limits.document = '2 KiB'\ndomains = ['a.test']\nlimits.nonce_seconds = '5min'");

        assert!(old.changes(&new).is_empty());
    }

    #[test]
    fn settings_are_alike_by_their_meaning_and_with_their_passwords() {
        let with_password =
            |password: &str| listing(&format!("manager.pbxs = {{ password = '{password}' }}"));
        let spelt_out = listing("manager.pbxs = []\nmanager.reachable_by_forward = 'no'\nmanager.name = 'b'");

        assert_eq!(spelt_out.alike(), listing("").alike());
        assert_ne!(with_password("a").alike(), with_password("b").alike());
    }

    #[test]
    fn a_change_that_needs_a_restart_remains_after_a_reload() {
        let mut old = listing("secret = 'old'");
        let new = listing("secret = 'new'\nlog.level = 'debug'");
        let secret = SettingChange { key: "secret", is_reloadable: false };
        assert_eq!(old.changes(&new), [secret, SettingChange { key: "log.level", is_reloadable: true }]);

        old.adopt(&new);

        assert_eq!(old.changes(&new), [secret]);
    }

    fn listing(text: &str) -> Listing {
        Listing::read(&mut settings::toml(text).unwrap(), "a.toml", &mut Vec::new())
    }
}
