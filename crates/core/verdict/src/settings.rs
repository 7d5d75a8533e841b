//! Compares the settings that must be alike at all managers.
//!
//! A difference is only a warning. Each rolling change of such a setting passes through a difference, and a fault would stop the scripts
//! that wait for a well cluster before they restart the next manager.

use proto::v1::SettingInForce;

use crate::findings::{Finding, FindingKind, ServicePart};
use crate::observations::Observations;
use crate::words;

/// The compared settings that a reload applies. A restart applies every setting, so that remedy is never wrong.
const RELOADABLE: [&str; 3] = ["domains", "tenants", "manager.pbxs"];

/// One setting, and the name of the manager that reports it.
type Reported<'a> = (&'a str, &'a SettingInForce);

/// Returns one finding for all settings that differ. The finding has no value, because every reader of the status gets it.
pub fn differences(observations: &Observations) -> Option<Finding> {
    let mut all = Vec::new();
    for (member, report) in observations.reports() {
        all.extend(report.settings.iter().map(|setting| (member.name.as_str(), setting)));
    }
    let mut keys = Vec::new();
    let mut sentences = Vec::new();
    let mut needs_restart = false;
    for (_, setting) in &all {
        if !keys.contains(&&setting.key) {
            keys.push(&setting.key);
            let reports: Vec<_> = all.iter().copied().filter(|(_, other)| other.key == setting.key).collect();
            if let Some(sentence) = difference(&reports) {
                sentences.push(sentence);
                needs_restart |= !RELOADABLE.contains(&setting.key.as_str());
            }
        }
    }
    if sentences.is_empty() {
        return None;
    }
    let step = if needs_restart { "restart" } else { "reload" };
    let remedy = format!(
        "Unless a change is being rolled out, give all managers the same value, and {step} each manager that you change."
    );
    Some(FindingKind::SettingsDiffer.at(ServicePart::Cluster, sentences.join(" "), remedy))
}

/// Returns a sentence if the reports about one setting have different values.
fn difference(reports: &[Reported<'_>]) -> Option<String> {
    // A standby may not know the founding. Without the default of another manager, a setting that the standby lacks would go unnoticed.
    let default = reports.iter().map(|(_, setting)| &*setting.default).find(|default| !default.is_empty());
    for (_, setting) in reports {
        let Some(value) = value_of(setting, default) else { continue };
        let mut same = Vec::new();
        let mut different = Vec::new();
        // While the secret is replaced, equal values have different fingerprints.
        for (name, other) in reports.iter().filter(|(_, other)| other.secret_id == setting.secret_id) {
            match value_of(other, default) {
                Some(other) if other == value => same.push(*name),
                Some(_) => different.push(*name),
                None => {}
            }
        }
        if !different.is_empty() {
            // The fewer managers come first, so that the sentence does not depend on the order of the reports.
            if different.len() > same.len() {
                std::mem::swap(&mut different, &mut same);
            }
            same.sort_unstable();
            different.sort_unstable();
            let same = words::some(same.into_iter());
            let different = words::some(different.into_iter());
            return Some(format!(
                "The setting `{}` has another value at {different} than at {same}.",
                setting.key
            ));
        }
    }
    None
}

fn value_of<'a>(setting: &'a SettingInForce, default: Option<&'a str>) -> Option<&'a str> {
    if setting.value.is_empty() { default } else { Some(&setting.value) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{cluster, report};

    #[test]
    fn a_setting_that_differs_is_named_with_its_managers_and_the_cluster_stays_well() {
        let observed =
            reporting([Some(switch("", "true")), Some(switch("false", "true")), Some(switch("", "true"))]);

        let verdict = crate::judge(&observed);

        let [finding] = &verdict.findings[..] else { panic!("{verdict:?}") };
        assert_eq!(finding.text, "The setting `a` has another value at m2 than at m1, m3.");
        assert!(verdict.is_well() && !finding.kind.prevents_upgrade());
    }

    #[test]
    fn the_remedy_is_a_reload_only_if_a_reload_applies_every_differing_setting() {
        let remedy = |differing: &[&str]| {
            let mut observed = cluster("abc", 0);
            for key in ["domains", "tenants", "manager.audit", "manager.pbxs"] {
                let other = if differing.contains(&key) { "bb" } else { "aa" };
                for (node, value) in [(1, "aa"), (2, other)] {
                    let setting = SettingInForce { key: key.into(), ..switch(value, "") };
                    report(&mut observed, node).settings.push(setting);
                }
            }
            let remedy = differences(&observed).unwrap().remedy;
            (remedy.contains("reload"), remedy.contains("restart"))
        };

        assert_eq!(remedy(&["domains", "tenants", "manager.pbxs"]), (true, false));
        assert_eq!(remedy(&["manager.audit"]), (false, true));
        assert_eq!(remedy(&["manager.audit", "manager.pbxs"]), (false, true));
    }

    #[test]
    fn a_written_default_and_a_manager_that_reports_nothing_are_no_difference() {
        let observed = reporting([Some(switch("", "true")), Some(switch("true", "true")), None]);

        assert_eq!(differences(&observed), None);
    }

    #[test]
    fn a_manager_that_does_not_know_the_founding_is_compared_by_the_default_of_another() {
        let with_default = |default| reporting([Some(switch("false", default)), Some(switch("", "")), None]);

        assert!(differences(&with_default("true")).is_some());
        assert_eq!(differences(&with_default("false")), None);
        assert_eq!(differences(&with_default("")), None);
    }

    #[test]
    fn only_fingerprints_with_the_same_secret_are_compared() {
        let keyed = |secret_id, value| Some(SettingInForce { secret_id, ..switch(value, "") });

        let replacing = differences(&reporting([keyed(1, "aa"), keyed(2, "bb"), keyed(2, "bb")]));
        let differing = differences(&reporting([keyed(1, "aa"), keyed(2, "bb"), keyed(2, "cc")]));

        assert_eq!(replacing, None);
        assert_eq!(differing.unwrap().text, "The setting `a` has another value at m3 than at m2.");
    }

    fn switch(value: &str, default: &str) -> SettingInForce {
        SettingInForce { key: "a".into(), value: value.into(), default: default.into(), ..Default::default() }
    }

    fn reporting(settings: [Option<SettingInForce>; 3]) -> Observations {
        let mut observed = cluster("abc", 0);
        for (node, setting) in (1..).zip(settings) {
            report(&mut observed, node).settings.extend(setting);
        }
        observed
    }
}
