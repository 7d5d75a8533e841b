//! The settings whose default depends on the release that founded the cluster.

use proto::v1::SettingInForce;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use verdict::StatusAnswer;

use super::Verdict;

/// A value with its origin. A key has several entries in a row if the processes differ in the value or in its origin.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct FoundingSetting {
    /// Such as `manager.audit`.
    pub key: String,
    pub value: bool,
    /// The key of the setting that decides the value; that may be another setting. Empty if the default applies.
    pub set_by: String,
    /// The release that has founded the cluster, and so decides the default.
    pub founded_by: String,
    /// The managers or dispatchers that report this value. Those of version 0.5.0 report nothing; if no process does, `value` is the default.
    pub processes: Vec<String>,
}

impl FoundingSetting {
    /// Returns no entries unless a manager knows the founding.
    pub(super) fn all(answers: &[StatusAnswer], verdict: &Verdict) -> Vec<FoundingSetting> {
        let mut founding = None;
        let mut managers = Vec::new();
        let mut dispatchers = Vec::new();
        for node in answers.iter().filter_map(|(_, answer)| answer.as_ref().ok()) {
            let Some(observed) = &node.observed else { continue };
            if !observed.founded_by.is_empty() {
                founding.get_or_insert(observed);
            }
            managers.push((&node.name, &observed.settings));
            for process in &observed.dispatchers {
                // A manager remembers a dispatcher for an hour, with settings that are in force nowhere.
                if verdict.processes.iter().any(|seen| seen.name == process.name && seen.is_running) {
                    dispatchers.push((&process.name, &process.settings));
                }
            }
        }
        let Some(founding) = founding else { return Vec::new() };
        let mut all = Vec::new();
        for setting in founding.settings.iter().filter(|setting| !setting.default.is_empty()) {
            let processes = if setting.key.starts_with("dispatcher.") { &dispatchers } else { &managers };
            all.extend(FoundingSetting::of(setting, &founding.founded_by, processes));
        }
        all
    }

    /// Returns the entries of one key. `processes` has the name and the settings of each process; a process may be repeated.
    fn of(
        founded: &SettingInForce,
        founded_by: &str,
        processes: &[(&String, &Vec<SettingInForce>)],
    ) -> Vec<FoundingSetting> {
        let default = FoundingSetting {
            key: founded.key.clone(),
            value: founded.default == "true",
            set_by: String::new(),
            founded_by: founded_by.to_owned(),
            processes: Vec::new(),
        };
        let mut entries: Vec<FoundingSetting> = Vec::new();
        for &(name, settings) in processes {
            let Some(own) = settings.iter().find(|own| own.key == founded.key) else { continue };
            let value = own.value.parse().unwrap_or(default.value);
            match entries.iter_mut().find(|entry| entry.value == value && entry.set_by == own.set_by) {
                Some(entry) if entry.processes.contains(name) => {}
                Some(entry) => entry.processes.push(name.clone()),
                None => {
                    let processes = vec![name.clone()];
                    entries.push(FoundingSetting {
                        value,
                        set_by: own.set_by.clone(),
                        processes,
                        ..default.clone()
                    });
                }
            }
        }
        if entries.is_empty() {
            entries.push(default);
        }
        entries
    }
}
