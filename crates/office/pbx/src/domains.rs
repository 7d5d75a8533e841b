//! Which entry serves each domain. A domain has one PBX, and a switch may have many domains, which its hosts tell apart.

use std::collections::{BTreeMap, BTreeSet};

use control_link::{HostFallback, PbxHosts};

use crate::checked::CheckedPbx;
use crate::settings::PbxSettings;
use crate::values::BadPbx;

/// The hosts that the entries claim, so that the hosts of one entry follow without reading the other entries.
#[derive(Default)]
pub struct HostIndex {
    /// The keys of the entries that serve a domain with this name, or state this host.
    owners: BTreeMap<String, BTreeSet<String>>,
    /// The keys of the entries whose server has this host.
    servers: BTreeMap<String, BTreeSet<String>>,
}

/// Returns the key of the entry for each of some served domains without an entry of their own: the first entry that names the domain, else
/// the first entry with `*`.
pub fn assign_domains<'a>(
    entries: impl Iterator<Item = &'a PbxSettings>,
    domains: &[String],
) -> BTreeMap<String, String> {
    let mut keys = BTreeMap::new();
    if domains.is_empty() {
        return keys;
    }
    let wanted: BTreeSet<&String> = domains.iter().collect();
    let mut of_all = None;
    for settings in entries {
        for domain in settings.named_domains().filter(|domain| wanted.contains(domain)) {
            keys.entry(domain.clone()).or_insert_with(|| settings.domain.clone());
        }
        of_all = of_all.or(settings.has_all_domains().then_some(&settings.domain));
    }
    if let Some(key) = of_all {
        for domain in domains {
            keys.entry(domain.clone()).or_insert_with(|| key.clone());
        }
    }
    keys
}

impl HostIndex {
    /// `entries` has all entries, each with the domains that it serves.
    pub fn new<'a>(entries: impl Iterator<Item = (&'a CheckedPbx, &'a BTreeSet<String>)>) -> HostIndex {
        let mut index = HostIndex::default();
        for (pbx, served) in entries {
            let key = &pbx.settings.domain;
            for domain in served {
                index.owners.entry(domain.clone()).or_default().insert(key.clone());
            }
            // A tenant may enter any server, and could make the lamps of another tenant dark.
            if pbx.guard.is_some() {
                continue;
            }
            if let Some(host) = pbx.stated_host() {
                index.owners.entry(host).or_default().insert(key.clone());
            }
            for host in pbx.server_hosts() {
                index.servers.entry(host).or_default().insert(key.clone());
            }
        }
        index
    }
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
                ).into()));
            }
        }
        Ok(())
    }

    /// Returns the hosts at the PBX whose users count for `domains`.
    pub fn hosts(&self, domains: &BTreeSet<String>, index: &HostIndex) -> PbxHosts {
        let domain = &self.settings.domain;
        let mut hosts = PbxHosts::of(domains.iter().cloned());
        if self.settings.event_socket.is_none() || !domains.iter().eq([domain]) {
            return hosts;
        }
        hosts.domains.extend(self.stated_host().map(|host| (host, domain.clone())));
        let mut fallback = BTreeMap::new();
        for host in self.server_hosts() {
            if index.owners.get(&host).into_iter().flatten().all(|owner| owner == domain) {
                let others = index.servers.get(&host).into_iter().flatten().filter(|other| *other != domain);
                fallback.insert(host, others.cloned().collect());
            }
        }
        hosts.fallback = Some(HostFallback { domain: domain.clone(), hosts: fallback });
        hosts
    }

    fn stated_host(&self) -> Option<String> {
        self.settings.host.as_deref().map(str::to_ascii_lowercase)
    }

    fn server_hosts(&self) -> impl Iterator<Item = String> {
        let of_control = self.control.iter().map(|control| &control.server);
        self.server.iter().chain(of_control).map(|server| server.domain())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::values::PbxLimits;

    #[test]
    fn the_star_gets_the_served_domains_that_no_entry_names() {
        let switch = entry("a", &["*"]);
        let other = entry("b", &["c", "gone"]);

        let keys = assign_domains([&switch, &other].into_iter(), &["c", "e"].map(String::from));

        let keys: Vec<_> = keys.iter().map(|(domain, key)| format!("{domain}:{key}")).collect();
        assert_eq!(keys, ["c:b", "e:a"]);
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

    #[test]
    fn the_host_of_a_server_is_only_a_fallback_and_none_if_another_entry_has_that_host() {
        let acme = at_switch(json!({ "domain": "acme.test" }));
        for (other, rivals) in [
            (json!({ "domain": "acme.test" }), Some(vec![])),
            (json!({ "domain": "globex.test" }), Some(vec!["globex.test".to_owned()])),
            (json!({ "domain": "globex.test", "host": "Switch.test" }), None),
            (json!({ "domain": "switch.test" }), None),
        ] {
            let other = at_switch(other);
            let served = [other.settings.domain.clone()].into();

            let hosts =
                acme.hosts(&["acme.test".into()].into(), &HostIndex::new([(&other, &served)].into_iter()));

            assert!(hosts.domains.keys().eq(["acme.test"]));
            assert_eq!(hosts.fallback.unwrap().hosts.remove("switch.test").map(Vec::from_iter), rivals);
        }
    }

    #[test]
    fn a_stated_host_always_counts_and_several_domains_have_no_fallback() {
        let stated = at_switch(json!({ "domain": "acme.test", "host": "phones.test" }));
        let shared = at_switch(json!({ "domain": "acme.test", "domains": ["*"] }));

        let of_stated = stated.hosts(&["acme.test".into()].into(), &HostIndex::default());
        let of_shared =
            shared.hosts(&["acme.test".into(), "globex.test".into()].into(), &HostIndex::default());

        assert_eq!(of_stated.domains["phones.test"], "acme.test");
        assert_eq!(of_shared.fallback, None);
    }

    fn at_switch(mut settings: Value) -> CheckedPbx {
        settings["event_socket"] = json!({ "server": "switch.test", "password": "pw" });
        CheckedPbx::new(serde_json::from_value(settings).unwrap(), None, &PbxLimits::default()).unwrap()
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
