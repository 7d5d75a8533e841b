//! Which users may watch which if one cluster serves several customers, and whom a change of the tenants concerns.
//!
//! Users may watch presentities of another tenant only if that tenant allows it. Without `[[tenants]]` everyone may watch everyone,
//! except across the border of a tenant of the catalogue.

use std::collections::BTreeSet;

use proto::v1::Tenant;

use super::Tenancy;

/// What differs between two tenancies.
#[derive(Debug, Default, PartialEq)]
pub struct TenantChanges {
    /// The domains whose tenants may have other options. Includes new and former domains.
    pub touched: BTreeSet<String>,
    /// The domains that were served before, and whose users have other colleagues, or are suspended or resumed. A new customer is not
    /// among them, because no subscription concerns it yet.
    pub concerned: BTreeSet<String>,
    /// A tenant has other watchers. Billing may give the accounts of any domain to that tenant, so any subscription may have another result.
    pub concerns_all: bool,
}

impl Tenancy {
    /// In `watched_by`: the users of all tenants.
    pub const ALL_WATCHERS: &str = "*";

    /// Returns whether users of the domain `watcher` may watch those of the domain `presentity`. Both are in lower case.
    pub fn may_watch(&self, watcher: &str, presentity: &str) -> bool {
        let has_tenant = |domain: &str| self.tenants_of(domain).next().is_some();
        if watcher == presentity
            || self.configured().tenants.is_empty() && !has_tenant(watcher) && !has_tenant(presentity)
        {
            return true;
        }
        self.tenants_of(presentity).any(|watched| {
            let is_allowed = |own: &Tenant| std::ptr::eq(own, watched) || allows(watched, &own.name);
            self.tenants_of(watcher).any(is_allowed) || allows(watched, watcher)
        })
    }

    /// Returns whether accounts to which billing gives the tenant `watcher` may watch those of the tenant `presentity`.
    pub fn may_watch_named(&self, watcher: &str, presentity: &str) -> bool {
        watcher == presentity || self.tenants_named(presentity).any(|tenant| allows(tenant, watcher))
    }

    /// Reads only the tenants that have changed, unless the settings have changed.
    pub fn changes_since(&self, before: &Tenancy) -> TenantChanges {
        let mut changes = TenantChanges { touched: self.touched_since(before), ..TenantChanges::default() };
        // The first tenant of the settings separates all domains.
        changes.concerns_all = self.configured().tenants.is_empty() != before.configured().tenants.is_empty();
        for domain in changes.touched.iter().filter(|domain| before.tenant_of(domain).is_some()) {
            changes.concerns_all |= self.watchers_of(domain) != before.watchers_of(domain);
            let names = self.tenants_of(domain).map(|tenant| &tenant.name);
            if !names.eq(before.tenants_of(domain).map(|tenant| &tenant.name))
                || self.colleague_domains(domain) != before.colleague_domains(domain)
                || self.is_suspended(domain) != before.is_suspended(domain)
            {
                changes.concerned.insert(domain.clone());
            }
        }
        changes
    }

    /// Returns the former and the present domains of the tenants that have changed.
    pub(super) fn touched_since(&self, before: &Tenancy) -> BTreeSet<String> {
        let mut touched: BTreeSet<_> =
            self.domains.changed_since(&before.domains).into_iter().map(str::to_owned).collect();
        for name in self.catalogue.tenants().changed_since(before.catalogue.tenants()) {
            touched.extend(self.tenant_domains(name));
            touched.extend(before.tenant_domains(name));
        }
        touched
    }

    /// Returns the domains of the tenant of a domain, and none if the domain is not served.
    fn colleague_domains(&self, domain: &str) -> BTreeSet<String> {
        self.tenant_of(domain).into_iter().flat_map(|name| self.tenant_domains(name)).collect()
    }

    /// Returns each tenant of a domain with each of its watchers.
    fn watchers_of(&self, domain: &str) -> BTreeSet<(&String, &String)> {
        let mut watchers = BTreeSet::new();
        for tenant in self.tenants_of(domain) {
            watchers.extend(tenant.watched_by.iter().map(|watcher| (&tenant.name, watcher)));
        }
        watchers
    }

    /// Returns the tenants that have a domain; none for a domain that is a tenant of its own.
    fn tenants_of(&self, domain: &str) -> impl Iterator<Item = &Tenant> + use<'_> {
        let added = self.tenant_of(domain).and_then(|name| self.added_tenant(name));
        self.domains.configured_tenants_of(domain).chain(added)
    }

    fn tenants_named(&self, name: &str) -> impl Iterator<Item = &Tenant> + use<'_> {
        self.domains.configured_tenants_named(name).chain(self.added_tenant(name))
    }

    /// A record without domains only adds options to a tenant or a domain of the settings.
    fn added_tenant(&self, name: &str) -> Option<&Tenant> {
        self.catalogue
            .tenants()
            .get(name)
            .filter(|tenant| !tenant.domains.is_empty() && !self.is_in_settings(name))
    }
}

fn allows(tenant: &Tenant, watcher: &str) -> bool {
    tenant.watched_by.iter().any(|allowed| allowed == watcher || allowed == Tenancy::ALL_WATCHERS)
}

#[cfg(test)]
mod tests {
    use proto::v1::catalogue_change::Kind;
    use proto::v1::{SetTenantRequest, TenantStanding};

    use super::*;
    use crate::Configured;
    use crate::tenancy::tests::{about, request, with};
    use crate::testing::{applied, company, texts};

    #[test]
    fn without_tenants_everyone_may_watch_everyone() {
        assert!(Tenancy::default().may_watch("acme.test", "globex.test"));
    }

    #[test]
    fn tenants_and_domains_without_a_tenant_are_separate() {
        let acme = tenant("acme", &["acme.test", "acme.example"], &[]);
        let globex = tenant("globex", &["globex.test"], &[]);
        let of_settings = configured(vec![acme.clone(), globex.clone()]);
        let mixed = applied(&configured(vec![globex]), Kind::SetTenant(acme));

        for (watcher, presentity, may) in [
            ("acme.test", "acme.test", true),
            ("acme.test", "acme.example", true),
            ("acme.test", "globex.test", false),
            ("globex.test", "acme.example", false),
            ("lab.test", "lab.test", true),
            ("lab.test", "acme.test", false),
            ("acme.test", "lab.test", false),
            ("lab.test", "other.test", false),
            // A telephone number has no domain.
            ("", "acme.test", false),
        ] {
            assert_eq!(of_settings.may_watch(watcher, presentity), may, "{watcher} {presentity}");
            assert_eq!(mixed.may_watch(watcher, presentity), may, "{watcher} {presentity}");
        }
    }

    #[test]
    fn watched_by_allows_one_direction_only() {
        let tenants = vec![
            tenant("acme", &["acme.test"], &["globex", "lab.test"]),
            tenant("globex", &["globex.test"], &[]),
            tenant("helpdesk", &["help.test"], &[Tenancy::ALL_WATCHERS]),
        ];
        let add = |tenancy, tenant: &Tenant| applied(&tenancy, Kind::SetTenant(tenant.clone()));

        for tenancy in [tenants.iter().fold(Tenancy::default(), add), configured(tenants)] {
            assert!(
                tenancy.may_watch("globex.test", "acme.test") && tenancy.may_watch("lab.test", "acme.test")
            );
            assert!(
                !tenancy.may_watch("acme.test", "globex.test")
                    && !tenancy.may_watch("help.test", "acme.test")
            );
            assert!(
                tenancy.may_watch("globex.test", "help.test") && tenancy.may_watch("lab.test", "help.test")
            );
            assert!(tenancy.may_watch_named("globex", "acme") && !tenancy.may_watch_named("acme", "globex"));
        }
    }

    #[test]
    fn a_change_concerns_only_the_domains_that_its_tenant_had() {
        let before = with(&company(), &request("acme", &["acme.test"])).unwrap();
        let concerned = |request| {
            let changes = with(&before, &request).unwrap().changes_since(&before);
            assert!(!changes.concerns_all);
            Vec::from_iter(changes.concerned).join(" ")
        };
        let standing = Some(TenantStanding::Suspended.into());

        assert_eq!(concerned(request("new", &["new.test"])), "");
        assert_eq!(concerned(SetTenantRequest { max_people: Some(5), ..about("acme") }), "");
        assert_eq!(concerned(request("acme", &["acme.test", "new.test"])), "acme.test");
        assert_eq!(concerned(request("acme", &["acme.test", "other.test"])), "acme.test other.test");
        assert_eq!(concerned(request("other.test", &["other.test"])), "other.test");
        assert_eq!(concerned(SetTenantRequest { standing, ..about("acme") }), "acme.test");
        assert_eq!(concerned(SetTenantRequest { standing, ..about("lab") }), "lab.test");
        assert_eq!(concerned(SetTenantRequest { is_removal: true, ..about("acme") }), "acme.test");
    }

    #[test]
    fn other_watchers_and_the_first_tenant_of_the_settings_concern_all() {
        let before = with(&company(), &request("acme", &["acme.test"])).unwrap();
        let opened =
            with(&before, &SetTenantRequest { watched_by: texts(&["lab"]), ..about("acme") }).unwrap();
        let first = configured(vec![tenant("new", &["new.test"], &[])]);

        assert!(opened.changes_since(&before).concerns_all && before.changes_since(&opened).concerns_all);
        assert!(first.changes_since(&Tenancy::default()).concerns_all);
    }

    #[test]
    fn a_new_customer_of_the_settings_concerns_no_other_customer() {
        let acme = tenant("acme", &["acme.test"], &["lab.test"]);
        let before = configured(vec![acme.clone()]);

        let changes = configured(vec![acme, tenant("new", &["new.test"], &[])]).changes_since(&before);

        assert!(changes.concerned.is_empty() && !changes.concerns_all, "{changes:?}");
    }

    fn configured(tenants: Vec<Tenant>) -> Tenancy {
        Tenancy::new(Configured { tenants, ..Configured::default() })
    }

    fn tenant(name: &str, domains: &[&str], watched_by: &[&str]) -> Tenant {
        let owned = |texts: &[&str]| texts.iter().map(ToString::to_string).collect();
        Tenant {
            name: name.into(),
            domains: owned(domains),
            watched_by: owned(watched_by),
            ..Tenant::default()
        }
    }
}
