//! The twelve defaults that the data of each release had under release d9bd2d11 (0.5.0).
//!
//! The table is taken from the code of that release: the settings whose default was `Shard::is_strict`, and those whose default was
//! `Shard::is_founded_at(Level::FOURTH)`. Do not derive it from this build, because an upgrade must change none of these values.

use serde_json::{Value, json};
use test_kit::Server;

/// The archives with the versions of their releases, in the order of the columns below.
const RELEASES: [(&str, &str); 5] = [
    ("f011ab3.tar.gz", "0.1.0"),
    ("ff99d2f.tar.gz", "0.1.0"),
    ("10f1ab4.tar.gz", "0.3.0"),
    ("3683ea9.tar.gz", "0.4.0"),
    ("d9bd2d11.tar.gz", "0.5.0"),
];

const DEFAULTS: [(&str, [bool; 5]); 12] = [
    ("manager.confirm_unlisted_watchers", [false, false, true, true, true]),
    ("manager.separate_tenants", [false, false, true, true, true]),
    ("manager.audit", [false, false, true, true, true]),
    ("manager.people_from_accounts", [false, false, true, true, true]),
    ("manager.quotas_across_groups", [false, false, true, true, true]),
    ("dispatcher.direct_calls", [false, false, true, true, true]),
    ("manager.audit_calls", [false, false, false, true, true]),
    ("manager.hide_notes_on_screens", [false, false, false, true, true]),
    ("manager.show_ends_and_forwards", [false, false, false, true, true]),
    ("manager.end_dead_flows", [false, false, false, true, true]),
    ("manager.lock_operator_entries", [false, false, false, true, true]),
    ("dispatcher.limit_wrong_passwords", [false, false, false, true, true]),
];

/// Checks each value with its origin. `settings` are the lines of the settings file, which may turn a switch off.
pub fn assert_kept(server: &Server, archive: &str, settings: &str) {
    let column = RELEASES.iter().position(|(name, _)| *name == archive).expect("the table has each release");
    let expected = DEFAULTS.map(|(key, defaults)| {
        let is_set = settings.contains(&format!("{key} = false"));
        json!([key, defaults[column] && !is_set, if is_set { key } else { "" }, RELEASES[column].1])
    });

    let shown = server.ctl(&["status", "--settings", "--json"]);

    let shown: Vec<Value> = serde_json::from_str(&shown).expect("it is a list");
    let shown =
        shown.iter().map(|entry| json!([entry["key"], entry["value"], entry["set_by"], entry["founded_by"]]));
    assert_eq!(shown.collect::<Vec<_>>(), expected);
}
