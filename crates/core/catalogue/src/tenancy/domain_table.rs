//! Which domains are served, and the tenant of each.
//!
//! A lookup reads the settings first and then the catalogue. Nothing is derived from both, so a new tenant costs no group a new index.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proto::v1::{ConnectorRights, Tenant};

use crate::{NameMap, covers_all};

/// The domains of the settings and of the catalogue. Clones share their data.
#[derive(Clone, Debug, Default)]
pub struct DomainTable {
    settings: Arc<IndexedSettings>,
    /// The name of the catalogue's tenant of each domain, also if the settings hide that tenant.
    pub(super) stored: NameMap<String>,
}

/// What the settings have.
#[derive(Clone, Debug, Default)]
pub struct Configured {
    pub domains: Vec<String>,
    pub tenants: Vec<Tenant>,
    /// The names and domains of other presence services.
    pub peers: Vec<String>,
}

#[derive(Debug, Default)]
struct IndexedSettings {
    configured: Configured,
    /// The place of each domain in `configured.domains`.
    places: BTreeMap<String, usize>,
    /// The places in `configured.tenants`, by name and by domain.
    by_name: BTreeMap<String, Vec<usize>>,
    by_domain: BTreeMap<String, Vec<usize>>,
}

impl DomainTable {
    pub fn new(configured: Configured) -> DomainTable {
        let mut settings = IndexedSettings::default();
        for (place, domain) in configured.domains.iter().enumerate() {
            settings.places.entry(domain.clone()).or_insert(place);
        }
        for (place, tenant) in configured.tenants.iter().enumerate() {
            settings.by_name.entry(tenant.name.clone()).or_default().push(place);
            for domain in &tenant.domains {
                settings.by_domain.entry(domain.clone()).or_default().push(place);
            }
        }
        settings.configured = configured;
        DomainTable { settings: Arc::new(settings), stored: NameMap::default() }
    }

    pub fn contains(&self, domain: &str) -> bool {
        self.is_configured(domain) || self.stored.contains_key(domain) && self.tenant_of(domain).is_some()
    }

    /// Returns all served domains, those of the settings first.
    pub fn iter(&self) -> impl Iterator<Item = &String> {
        self.configured().domains.iter().chain(self.added())
    }

    /// Returns the served domains that the settings lack, in the order of the alphabet.
    pub fn added(&self) -> impl Iterator<Item = &String> {
        let is_added = |(domain, tenant): &(&String, &String)| {
            !self.is_configured(domain)
                && (!self.has_configured_tenant(tenant) || self.settings.by_domain.contains_key(*domain))
        };
        self.stored.iter().filter(is_added).map(|(domain, _)| domain)
    }

    pub fn to_vec(&self) -> Vec<String> {
        self.iter().cloned().collect()
    }

    /// Returns the domain of a cluster that serves no other domain.
    pub fn only(&self) -> Option<&str> {
        let mut domains = self.iter();
        domains.next().filter(|_| domains.next().is_none()).map(String::as_str)
    }

    /// Returns the served domains that the rights of a client cover, in the order of [`Self::iter`].
    pub fn covered(&self, rights: &ConnectorRights) -> Vec<String> {
        if covers_all(rights) { self.to_vec() } else { self.among(&rights.domains) }
    }

    /// Returns those of some domains that are served, in the order of [`Self::iter`].
    pub fn among(&self, domains: &[String]) -> Vec<String> {
        let place = |domain: &String| self.settings.places.get(domain).copied().unwrap_or(usize::MAX);
        let served = domains.iter().filter(|domain| self.contains(domain));
        let sorted: BTreeSet<_> = served.map(|domain| (place(domain), domain)).collect();
        sorted.into_iter().map(|(_, domain)| domain.clone()).collect()
    }

    /// Returns whether neither the settings nor the domains of a tenant have changed between two tables.
    pub fn is_same(&self, other: &DomainTable) -> bool {
        self.has_same_settings(other) && self.stored.is_same(&other.stored)
    }

    /// Returns the domains that may have come, gone or passed to another tenant since `before`. A domain may come twice.
    pub fn changed_since<'a>(&'a self, before: &'a DomainTable) -> Vec<&'a str> {
        if self.has_same_settings(before) {
            return self.stored.changed_since(&before.stored).collect();
        }
        let of_tenants = self.settings.by_domain.keys().chain(before.settings.by_domain.keys());
        self.iter().chain(before.iter()).chain(of_tenants).map(String::as_str).collect()
    }

    pub(super) fn configured(&self) -> &Configured {
        &self.settings.configured
    }

    pub(super) fn has_same_settings(&self, other: &DomainTable) -> bool {
        Arc::ptr_eq(&self.settings, &other.settings)
    }

    /// A domain that several tenants of the settings share belongs to the first tenant in the file.
    pub(super) fn tenant_of(&self, domain: &str) -> Option<&str> {
        let of_settings = self.configured_tenants_of(domain).next().map(|tenant| &tenant.name);
        let of_catalogue = || self.stored.get(domain).filter(|name| !self.has_configured_tenant(name));
        let itself = || self.settings.places.get_key_value(domain).map(|(domain, _)| domain);
        of_settings.or_else(of_catalogue).or_else(itself).map(String::as_str)
    }

    pub(super) fn is_configured(&self, domain: &str) -> bool {
        self.settings.places.contains_key(domain)
    }

    pub(super) fn has_configured_tenant(&self, name: &str) -> bool {
        self.settings.by_name.contains_key(name)
    }

    /// Returns the tenants of the settings that have a domain, in the order of the file.
    pub(super) fn configured_tenants_of(&self, domain: &str) -> impl Iterator<Item = &Tenant> + use<'_> {
        self.configured_at(self.settings.by_domain.get(domain))
    }

    /// Returns the tenants of the settings that have a name.
    pub(super) fn configured_tenants_named(&self, name: &str) -> impl Iterator<Item = &Tenant> + use<'_> {
        self.configured_at(self.settings.by_name.get(name))
    }

    fn configured_at<'a>(&'a self, places: Option<&'a Vec<usize>>) -> impl Iterator<Item = &'a Tenant> {
        places.into_iter().flatten().map(|place| &self.configured().tenants[*place])
    }
}
