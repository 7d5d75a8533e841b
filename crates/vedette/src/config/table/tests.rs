//! Tests of each row: the table agrees with the structs of the roles, and each column has its effect.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use notation::TimeUnit;
use presence_agent::shard::FoundingSwitch;
use serde::Deserialize;
use sip::digest::Algorithm;

use super::{Preset, Privacy, Reader, Setting, SettingKind, all, readers};
use crate::config::{Listing, Settings, example, schema, with};

#[test]
fn the_generated_files_are_current() {
    for (name, text) in [("vedette.toml", example::text()), ("vedette.schema.json", schema::text())] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
        if std::env::var_os("UPDATE_SETTINGS").is_some() {
            std::fs::write(&path, &text).unwrap();
        }

        let is_current = std::fs::read_to_string(path).unwrap() == text;

        assert!(is_current, "{name} is outdated: run this test with UPDATE_SETTINGS=1");
    }
}

#[test]
fn the_table_and_the_structs_have_the_same_keys() {
    let mut tables: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (key, _) in with_fields() {
        let mut prefix = String::new();
        for name in key.split('.') {
            tables.entry(prefix.clone()).or_default().insert(name.to_owned());
            prefix = format!("{prefix}{name}.");
        }
    }

    for (prefix, names) in tables {
        let known = if prefix == "manager.connectors." {
            keys_of_connectors()
        } else {
            keys_beside(&format!("{prefix}a = 1"))
        };

        assert_eq!(names, known, "{prefix}");
    }
}

#[test]
fn each_default_is_that_of_its_struct() {
    let defaults = meaning(with(&[]).unwrap());
    for setting in all() {
        let Preset::Default(value) = setting.preset else { continue };

        let settings = set(setting, value);

        assert_eq!(warnings(&settings, setting), 0, "{}", setting.key);
        assert_eq!(meaning(settings), defaults, "{}", setting.key);
    }
}

#[test]
fn each_example_is_valid_and_changes_its_setting_alone() {
    let (defaults, _) = listed("");
    for setting in all() {
        assert!(!setting.description().is_empty(), "{} has no help", setting.key);
        let text = match setting.preset {
            Preset::Default(_) => continue,
            Preset::Needed(value) | Preset::Example(value) => format!("{} = {value}", setting.key),
            Preset::Block(text) => text.to_owned(),
            Preset::Absent => panic!("{} has neither a default nor an example", setting.key),
        };

        let (listing, warnings) = listed(&text);

        assert_eq!(Settings::deserialize(settings::toml(&text).unwrap()).err(), None, "{text}");
        assert!(warnings.is_empty(), "{warnings:?}");
        let changed: Vec<_> = defaults.changes(&listing).iter().map(|change| change.key).collect();
        assert_eq!(changed, [setting.key]);
    }
}

#[test]
fn each_setting_takes_the_spellings_of_its_kind() {
    for setting in all() {
        let read = |value: &str| {
            let given = settings::toml(&format!("{} = '{value}'", setting.key)).unwrap();
            Settings::deserialize(given).map(meaning)
        };
        let assert_same =
            |one: &str, other: &str| assert_eq!(read(one).unwrap(), read(other).unwrap(), "{}", setting.key);

        match setting.kind {
            SettingKind::Switch => assert_same("yes", "true"),
            SettingKind::Bytes => assert_same("1 GiB", "1073741824"),
            SettingKind::Time(TimeUnit::Milliseconds) => assert_same("2s", "2000"),
            SettingKind::Time(TimeUnit::Seconds) => assert_same("2min", "120"),
            SettingKind::Time(TimeUnit::Days) => assert_same("2w", "14"),
            SettingKind::Count => assert!(read("1KiB").is_err() && read("1d").is_err(), "{}", setting.key),
            SettingKind::Path => assert!(!read("~/x.pem").unwrap().contains('~'), "{}", setting.key),
            _ => {}
        }
    }
}

#[test]
fn each_list_of_words_is_that_of_its_enum() {
    for (key, setting) in with_fields() {
        let (SettingKind::Word(words) | SettingKind::List(&SettingKind::Word(words))) = setting.kind else {
            continue;
        };
        let mut text = format!("{key} = 'x'");
        if key == "manager.connectors.kind" {
            text += "\nmanager.connectors.name = 'a'";
        }

        let refusal = Settings::deserialize(settings::toml(&text).unwrap()).unwrap_err().to_string();

        // The refusal quotes `x`, and then each word.
        let known: BTreeSet<&str> = refusal.split('`').skip(3).step_by(2).collect();
        assert_eq!(known, words.iter().copied().collect::<BTreeSet<_>>(), "{key}");
    }
}

#[test]
fn a_number_below_its_floor_gets_a_warning_and_a_safe_value() {
    let defaults = meaning(with(&[]).unwrap());
    for setting in all().filter(|setting| setting.floor > 0) {
        let at_floor = set(setting, &setting.floor.to_string());
        let below = set(setting, &(setting.floor - 1).to_string());

        assert_eq!(warnings(&at_floor, setting), 0, "{}", setting.key);
        assert_ne!(meaning(at_floor), defaults, "{}", setting.key);
        assert_eq!(warnings(&below, setting), 1, "{}", setting.key);
        assert_eq!(meaning(below) == defaults, setting.unlimited_below_floor.is_none(), "{}", setting.key);
    }
}

#[test]
fn each_forbidden_zero_is_refused_by_name() {
    for setting in all().filter(|setting| setting.refuses_zero) {
        let settings = set(setting, "0");

        let refusal = settings.limits.check_for_manager().and(settings.auth.check_rules()).unwrap_err();

        assert!(refusal.to_string().starts_with(&format!("`{}` is 0", setting.key)), "{refusal}");
    }
}

#[test]
fn a_placeholder_in_any_text_gets_a_warning() {
    for (key, setting) in with_fields() {
        let kind = if let SettingKind::List(&item) = setting.kind { item } else { setting.kind };
        if matches!(kind, SettingKind::Text | SettingKind::Path | SettingKind::Url | SettingKind::Any) {
            let (_, warnings) = listed(&format!("{key} = '${{NAME}}'"));

            assert!(warnings.concat().starts_with(&format!("`{key}` has a placeholder")), "{key}");
        }
    }
}

#[test]
fn a_setting_that_must_be_alike_says_so_by_its_mark() {
    for setting in all() {
        let help = setting.description().replace('\n', " ").to_lowercase();
        let says_so = ["alike", "same at all managers", "same at every manager", "same for all roles"];
        let is_switch = FoundingSwitch::ALL.iter().any(|(_, key)| *key == setting.key);

        let must_be_alike = says_so.iter().any(|words| help.contains(words))
            || is_switch && setting.key.starts_with("manager.");

        assert!(setting.is_alike || !must_be_alike, "{} lacks `alike()`", setting.key);
    }
}

#[test]
fn each_setting_of_a_manager_is_compared_unless_it_may_differ() {
    // A key, or the beginning of several keys.
    let may_differ = [
        // The host: its name, place, addresses, files and size.
        "advertise manager.name manager.sip manager.grpc manager.advertise_sip manager.data manager.site manager.zone",
        "manager.kubernetes tls. http. limits. log.format log.level log.otlp",
        // The way from the host to other servers.
        "manager.auth manager.demo_accounts manager.connector_ca manager.connector_proxy manager.connector_no_proxy",
        "manager.connector_proxy_names manager.ami_ca dispatcher.dns",
        // Only the founding needs them alike.
        "manager.members manager.groups manager.initial_copies",
        // A process with another secret is refused.
        "secret secrets secret_file",
    ];
    let may_differ: Vec<_> = may_differ.iter().flat_map(|line| line.split(' ')).collect();
    let compared: Vec<_> = listed("").0.alike().into_iter().map(|(key, _)| key).collect();

    for key in all().map(|setting| setting.key).filter(|key| readers(key).contains(&Reader::Manager)) {
        let is_exempt =
            may_differ.iter().any(|name| key == *name || name.ends_with('.') && key.starts_with(name));

        assert_ne!(compared.contains(&key), is_exempt, "{key} needs either `alike()` or a reason here");
    }
}

#[test]
fn the_remedy_of_the_verdict_knows_the_compared_settings_that_a_reload_applies() {
    let reloadable = all().filter(|setting| setting.is_alike && setting.is_reloadable);

    let keys: Vec<_> = reloadable.map(|setting| setting.key).collect();

    assert_eq!(
        keys,
        ["domains", "tenants", "manager.pbxs"],
        "change RELOADABLE in verdict/src/settings.rs too"
    );
}

#[test]
fn each_switch_of_the_founding_is_read_from_the_setting_with_its_key() {
    for (switch, key) in FoundingSwitch::ALL {
        let agent = with(&[&format!("{key}=true")]).unwrap().manager.agent;

        let written = FoundingSwitch::ALL.into_iter().find(|(other, _)| agent.written(*other).is_some());

        assert_eq!(written, key.starts_with("manager.").then_some((switch, key)));
    }
}

#[test]
fn no_secret_is_listed() {
    let names = ["secret", "secrets", "password", "token", "sha256", "body", "json", "form"];
    for (key, setting) in with_fields() {
        let is_pointer = key.starts_with("auth.http.answer.") || key == "auth.http.login.token";
        // The name decides too, so that the test finds a row without its mark.
        let has_secret_name = names.iter().any(|name| key.ends_with(name)) || setting.key == "headers";
        let is_private = setting.privacy != Privacy::Public || has_secret_name && !is_pointer;
        let value = if is_private { "hunter2" } else { "https://me:hunter2@a.test/hunter2?key=hunter2" };

        let (listing, _) = listed(&format!("{key} = '{value}'"));

        assert!(!format!("{listing} {listing:?}").contains("hunter2"), "{key}");
    }
}

/// Returns the rows and their fields, each with its whole key. One table counts as a list, so such a key can be set in TOML.
fn with_fields() -> Vec<(String, &'static Setting)> {
    let mut open: Vec<_> = all().map(|setting| (setting.key.to_owned(), setting)).collect();
    let mut found = Vec::new();
    while let Some((key, setting)) = open.pop() {
        open.extend(setting.kind.fields().iter().map(|field| (format!("{key}.{}", field.key), field)));
        found.push((key, setting));
    }
    found
}

/// Returns the keys of the struct that refuses the unknown key in `text`.
fn keys_beside(text: &str) -> BTreeSet<String> {
    let problem = Settings::deserialize(settings::toml(text).unwrap()).unwrap_err();
    let (_, known) = problem.unknown_key().unwrap_or_else(|| panic!("{text}: {problem}"));
    known.iter().map(ToString::to_string).collect()
}

/// A refusal names only the keys of one kind of connector, and none of the keys that all kinds share.
fn keys_of_connectors() -> BTreeSet<String> {
    let mut keys =
        BTreeSet::from(["name", "kind", "domains", "connections", "presentities"].map(String::from));
    for kind in ["webhook", "graph", "http"] {
        keys.extend(keys_beside(&format!("manager.connectors = {{ name = 'a', kind = '{kind}', a = 1 }}")));
    }
    keys
}

fn set(setting: &Setting, value: &str) -> Settings {
    with(&[&format!("{}={value}", setting.key)]).unwrap()
}

fn warnings(settings: &Settings, setting: &Setting) -> usize {
    settings.warnings.iter().filter(|warning| warning.starts_with(&format!("`{}`", setting.key))).count()
}

fn listed(text: &str) -> (Listing, Vec<String>) {
    let mut warnings = Vec::new();
    let listing = Listing::read(&mut settings::toml(text).unwrap(), "a.toml", &mut warnings);
    (listing, warnings)
}

/// Returns a text that is equal for settings with the same effect.
fn meaning(mut settings: Settings) -> String {
    settings.warnings.clear();
    settings.domains_named = false;
    if let Some(names) = settings.manager.algorithms.take() {
        settings.manager.agent.algorithms =
            names.iter().map(|name| Algorithm::parse(name).unwrap()).collect();
    }
    let manager = &mut settings.manager;
    manager.groups.get_or_insert(crate::config::manager::DEFAULT_GROUPS);
    manager.rebuild_after_seconds.get_or_insert(cluster::Spread::default().rebuild_after.unwrap().as_secs());
    manager.finish_upgrade_seconds.get_or_insert(cluster::Levels::default().raise_after.unwrap().as_secs());
    let web = &settings.http.web;
    format!("{settings:?} {:?} {}", web.call_state, web.event_streams)
}
