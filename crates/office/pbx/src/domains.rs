//! Which entry serves each domain. A domain has one PBX, and a switch may have many domains.

use std::collections::{BTreeMap, BTreeSet};

use crate::checked::CheckedPbx;
use crate::settings::PbxSettings;
use crate::values::BadPbx;

/// Returns the key of the entry for each domain that has a PBX: its own entry, else the first entry that names it, else the first entry
/// with `*`. An entry that cannot be used has no settings, and keeps its own domain.
pub fn assign_domains(
    entries: &[(&String, Option<&PbxSettings>)],
    served: &[String],
) -> BTreeMap<String, String> {
    let served: BTreeSet<&String> = served.iter().collect();
    let mut keys: BTreeMap<_, _> = entries.iter().map(|&(key, _)| (key.clone(), key.clone())).collect();
    let usable = || entries.iter().filter_map(|(_, settings)| *settings);
    for settings in usable() {
        for domain in settings.named_domains().filter(|domain| served.contains(domain)) {
            keys.entry(domain.clone()).or_insert_with(|| settings.domain.clone());
        }
    }
    if let Some(settings) = usable().find(|settings| settings.has_all_domains()) {
        for domain in served {
            keys.entry(domain.clone()).or_insert_with(|| settings.domain.clone());
        }
    }
    keys
}

impl CheckedPbx {
    /// Rejects a domain that another entry names too, and a second `*`. Ignores the entry that this entry replaces.
    pub fn check_domains<'a>(&self, entries: impl Iterator<Item = &'a PbxSettings>) -> Result<(), BadPbx> {
        let own: BTreeSet<&String> = self.settings.domains.iter().chain([&self.settings.domain]).collect();
        for other in entries.filter(|other| other.domain != self.settings.domain) {
            if let Some(taken) =
                other.domains.iter().chain([&other.domain]).find(|domain| own.contains(domain))
            {
                return Err(BadPbx::Invalid(format!(
                    "`domains`: {taken:?} belongs to the PBX of {}, and a domain has one PBX; change or remove that entry first",
                    other.domain
                )));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::PbxLimits;

    #[test]
    fn the_star_gets_the_served_domains_that_no_entry_names() {
        let switch = entry("a", &["*"]);
        let other = entry("b", &["c", "gone"]);
        let unusable = "d".to_owned();
        let entries = [(&switch.domain, Some(&switch)), (&other.domain, Some(&other)), (&unusable, None)];

        let keys = assign_domains(&entries, &["a", "b", "c", "d", "e"].map(String::from));

        let keys: Vec<_> = keys.iter().map(|(domain, key)| format!("{domain}:{key}")).collect();
        assert_eq!(keys, ["a:a", "b:b", "c:b", "d:d", "e:a"]);
    }

    #[test]
    fn two_entries_do_not_name_the_same_domain() {
        let present = [entry("a", &["*", "b"])];
        for (new, is_accepted) in [
            (entry("a", &["b"]), true),
            (entry("c", &["d"]), true),
            (entry("b", &[]), false),
            (entry("c", &["A"]), false),
            (entry("c", &["*"]), false),
        ] {
            let pbx = CheckedPbx::new(new, None, &PbxLimits::default()).unwrap();

            assert_eq!(pbx.check_domains(present.iter()).is_ok(), is_accepted, "{pbx:?}");
        }
    }

    fn entry(domain: &str, domains: &[&str]) -> PbxSettings {
        let domains = domains.iter().map(ToString::to_string).collect();
        PbxSettings {
            domain: domain.into(),
            domains,
            server: Some("pbx.test".into()),
            ..PbxSettings::default()
        }
    }
}
