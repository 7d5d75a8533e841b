//! The customers that the cluster has had. Billing may go on listing a removed customer, and would otherwise add that customer again.
//!
//! A tenant of the catalogue is recorded when it loses a domain. A customer of the settings leaves without a command, so it is recorded
//! while it is served.

use std::collections::BTreeSet;
use std::sync::Arc;

use proto::v1::catalogue_change::Kind;
use proto::v1::{CatalogueChange, KnownCustomers, RecordsPart};

use super::{Catalogue, chunks};
use crate::change;

/// Only operators add names. Above: the first names in the alphabet are dropped.
const MAX_KNOWN: usize = 100_000;
/// A command has at most 60 KiB, and a domain and its tenant at most 253 bytes each.
const DOMAINS_PER_COMMAND: usize = 100;

#[derive(Clone, Debug, Default)]
pub(super) struct KnownNames(Arc<BTreeSet<String>>);

impl Catalogue {
    /// Returns the changes that record domains with their tenants, each for a command of its own. There are none if all are recorded.
    pub(crate) fn changes_to_note<'a>(
        &self,
        customers: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Vec<CatalogueChange> {
        let unknown: Vec<_> = customers
            .filter(|(domain, tenant)| {
                !self.known_domains.0.contains(*domain) || !self.known_tenants.0.contains(*tenant)
            })
            .map(|(domain, tenant)| (domain.to_owned(), tenant.to_owned()))
            .collect();
        let mut changes = Vec::new();
        for part in unknown.chunks(DOMAINS_PER_COMMAND) {
            let (domains, tenants) = part.iter().cloned().unzip();
            changes.push(change(Kind::NoteCustomers(KnownCustomers { domains, tenants })));
        }
        changes
    }

    /// Returns whether a domain that is not served was served before.
    pub fn has_had_domain(&self, domain: &str) -> bool {
        // A domain without a tenant is a tenant of its own.
        self.known_domains.0.contains(domain) || self.usage.has_tenant(domain)
    }

    /// Returns whether a tenant that does not exist has existed before.
    pub fn has_had_tenant(&self, name: &str) -> bool {
        // Only the usage has the tenants that were removed below level 6.
        self.known_tenants.0.contains(name) || self.usage.has_tenant(name)
    }

    /// Records the domains that the tenants have lost since `before`, and those tenants.
    pub fn note_released(&mut self, before: &Catalogue) {
        let mut lost = KnownCustomers::default();
        for domain in self.domains.changed_since(&before.domains) {
            if let Some(tenant) = before.domains.get(domain)
                && self.domains.get(domain) != Some(tenant)
            {
                lost.domains.push(domain.to_owned());
                lost.tenants.push(tenant.clone());
            }
        }
        self.note_customers(lost);
    }

    pub(super) fn note_customers(&mut self, customers: KnownCustomers) {
        self.known_domains.extend(customers.domains);
        self.known_tenants.extend(customers.tenants);
    }

    pub(super) fn released_parts(&self) -> Vec<RecordsPart> {
        let domains = chunks(self.known_domains.0.iter().cloned());
        let domains = domains.map(|domains| KnownCustomers { domains, tenants: Vec::new() });
        let tenants = chunks(self.known_tenants.0.iter().cloned());
        let tenants = tenants.map(|tenants| KnownCustomers { domains: Vec::new(), tenants });
        let part = |known| RecordsPart {
            version: self.version,
            known_customers: Some(known),
            ..RecordsPart::default()
        };
        domains.chain(tenants).map(part).collect()
    }
}

impl KnownNames {
    fn extend(&mut self, names: Vec<String>) {
        // Other versions of the catalogue share the set, so any change copies it.
        if names.is_empty() {
            return;
        }
        let known = Arc::make_mut(&mut self.0);
        known.extend(names);
        while known.len() > MAX_KNOWN {
            known.pop_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::Tenant;

    use super::*;

    #[test]
    fn a_removed_tenant_is_in_snapshots_although_another_tenant_has_its_domain() {
        let mut catalogue = Catalogue::default();
        apply(&mut catalogue, tenant("acme", &["a.test"]));
        apply(&mut catalogue, Kind::RemoveTenant("acme".into()));
        apply(&mut catalogue, tenant("globex", &["a.test"]));

        let mut restored = Catalogue::default();
        catalogue.into_parts().for_each(|part| restored.restore(part).unwrap());

        assert_eq!(["acme", "initech"].map(|name| restored.has_had_tenant(name)), [true, false]);
        assert_eq!(["a.test", "b.test"].map(|domain| restored.has_had_domain(domain)), [true, false]);
    }

    fn tenant(name: &str, domains: &[&str]) -> Kind {
        let domains = domains.iter().map(ToString::to_string).collect();
        Kind::SetTenant(Tenant { name: name.into(), domains, ..Tenant::default() })
    }

    fn apply(catalogue: &mut Catalogue, kind: Kind) {
        let before = catalogue.clone();
        catalogue.apply(vec![crate::change(kind)], 0).unwrap();
        catalogue.note_released(&before);
    }
}
