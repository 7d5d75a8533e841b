//! Suspends, resumes and removes tenants.
//!
//! A removal has no progress of its own. Each step follows from the catalogue and from what the groups still store, so any manager
//! continues it: first [`Tenancy::people_to_remove`], then [`Tenancy::last_removal_step`] until the tenant is gone.

use std::collections::BTreeSet;
use std::sync::Arc;

use placement::PresentityKey;
use proto::v1::catalogue_change::Kind;
use proto::v1::{CatalogueChange, ConnectorRights, Person, SetTenantRequest, Tenant, TenantStanding};

use super::Tenancy;
use crate::BadChangeKind::{Conflict, Forbidden, Invalid};
use crate::{BadChange, PersonChange, change, domain_of};

/// The bytes of the addresses without a person that one command erases.
const MAX_ADDRESS_BYTES: usize = 8 * 1_024;

impl Tenancy {
    /// Returns whether the tenant of a domain is suspended or being removed.
    #[inline]
    pub fn is_suspended(&self, domain: &str) -> bool {
        !self.suspended.is_empty() && self.suspended.contains(domain)
    }

    /// Does the same for the domain of an address.
    #[inline]
    pub fn is_user_suspended(&self, address: &str) -> bool {
        !self.suspended.is_empty() && self.suspended.contains(domain_of(address))
    }

    pub fn suspended_domains(&self) -> &Arc<BTreeSet<String>> {
        &self.suspended
    }

    pub fn check_active(&self, domain: &str) -> Result<(), BadChange> {
        if self.is_suspended(domain) { Err(BadChange::suspended(domain)) } else { Ok(()) }
    }

    pub fn is_being_removed(&self, domain: &str) -> bool {
        self.is_suspended(domain)
            && self.options_of(domain).is_some_and(|tenant| tenant.standing() == TenantStanding::Removing)
    }

    /// Returns the tenants that are being removed, each with the domains that it really has.
    pub fn removals(&self) -> impl Iterator<Item = (&Tenant, Vec<String>)> {
        let names = self.removing.iter().filter(|name| !self.is_in_settings(name));
        let removing = names.filter_map(|name| self.catalogue.tenants().get(name));
        removing.map(|tenant| (tenant, self.own_domains(&tenant.name)))
    }

    /// Returns the erasures of the people in these domains, and the records of other people without their aliases there. `None` while
    /// erasures are running.
    pub fn people_to_remove(&self, domains: &[String]) -> Option<Vec<PersonChange>> {
        let is_inside = |name: &str| domains.iter().any(|domain| domain == domain_of(name));
        if self.catalogue.leaving().any(|(address, _)| is_inside(address.as_str())) {
            return None;
        }
        let mut changes = Vec::new();
        for mut person in self.catalogue.named_in(domains) {
            if person.erasure > 0 {
                return None;
            }
            // An erasure must not reach into another tenant, where billing may have given the alias to another account.
            let is_erased = is_inside(&person.address);
            person.addresses.retain(|alias| is_inside(alias) == is_erased);
            if let Some(account) = &mut person.account {
                account.logins.retain(|login| is_inside(login) == is_erased);
            }
            person.erasure = is_erased.into();
            changes.push((person, if is_erased { Vec::new() } else { vec!["addresses"] }));
        }
        Some(changes)
    }

    /// Returns the command for a tenant without people: the erasure of addresses under which the groups still store something, such
    /// as lists, or else the removal of the record.
    pub fn last_removal_step(tenant: &Tenant, stored: &BTreeSet<PresentityKey>) -> Vec<CatalogueChange> {
        // The revision keeps a late command from a later tenant with the same name or domain.
        let mut changes = vec![change(Kind::SetTenant(tenant.clone()))];
        let mut bytes = 0;
        for address in stored {
            let unlisted = Person { id: 1, address: address.to_string(), erasure: 1, ..Person::default() };
            changes.push(change(Kind::SetPerson(unlisted)));
            bytes += address.as_str().len();
            if bytes >= MAX_ADDRESS_BYTES {
                break;
            }
        }
        if stored.is_empty() {
            changes.push(change(Kind::RemoveTenant(tenant.name.clone())));
        }
        changes
    }

    /// Applies the standing and the limit of people in a request.
    pub(super) fn change_terms(
        &self,
        tenant: &mut Tenant,
        request: &SetTenantRequest,
        rights: &ConnectorRights,
    ) -> Result<(), BadChange> {
        let name = &tenant.name;
        let removes = request.standing() == TenantStanding::Removing;
        if tenant.standing() == TenantStanding::Removing && !removes {
            return Err(being_removed(name));
        }
        if request.standing.is_none() && request.max_people.is_none() {
            return Ok(());
        }
        if !rights.is_operator {
            return Err(Forbidden.because(
                "only operators suspend or remove a tenant, and limit its people",
                "ask the operator",
            ));
        }
        if request.standing.is_some_and(|standing| !TenantStanding::is_valid(standing)) {
            return Err(Invalid.because("this manager does not know the state", "finish the upgrade"));
        }
        if removes && self.has_tenant(name) && (self.is_in_settings(name) || tenant.domains.is_empty()) {
            return Err(Conflict.because(
                format!("{name} is in the settings of the managers"),
                "erase its people, and remove it there",
            ));
        }
        let restricts = request.standing() != TenantStanding::Active || request.max_people() > 0;
        if let Some(other) = self.tenant_sharing_with(name).filter(|_| restricts) {
            return Err(Conflict.because(
                format!("{name} shares a domain with the tenant {other}"),
                "give each tenant its own domains, or let billing refuse the accounts",
            ));
        }
        tenant.standing = request.standing.unwrap_or(tenant.standing);
        tenant.max_people = request.max_people.unwrap_or(tenant.max_people);
        Ok(())
    }

    fn tenant_sharing_with(&self, name: &str) -> Option<&str> {
        self.tenants_with(&self.tenant_domains(name)).into_iter().find(|other| *other != name)
    }
}

impl BadChange {
    /// Returns the refusal of every door for a domain whose tenant is suspended.
    pub fn suspended(domain: &str) -> BadChange {
        crate::BadChangeKind::Suspended.because(reasons::suspended(&domain), reasons::resume())
    }
}

pub(super) fn being_removed(name: &str) -> BadChange {
    Conflict.because(format!("the tenant {name} is being removed"), "wait until it is gone, and add it again")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PeopleRoom;
    use crate::tenancy::tests::{about, person, request, with};
    use crate::testing::{applied, company, rights};

    #[test]
    fn only_the_operator_suspends_and_resumes_and_the_people_stay() {
        let by_administrator =
            SetTenantRequest { rights: Some(rights("lab.test")), ..standing("lab", TenantStanding::Active) };

        let suspended = with(&company(), &standing("lab", TenantStanding::Suspended)).unwrap();
        let resumed = with(&suspended, &standing("lab", TenantStanding::Active)).unwrap();

        let bob = suspended.catalogue.present("bob@lab.test").unwrap();
        assert!(suspended.is_suspended("lab.test") && !suspended.is_suspended("other.test"));
        assert!(suspended.holder_of(&bob).is_none() && resumed.holder_of(&bob).is_some());
        assert_eq!(with(&suspended, &by_administrator).unwrap_err().kind, Forbidden);
    }

    #[test]
    fn a_removal_erases_the_own_people_and_takes_only_the_aliases_of_others() {
        let tenancy = with(&company(), &request("acme", &["acme.test"])).unwrap();
        let guest = Person { addresses: vec!["7@acme.test".into()], ..person("guest@lab.test") };
        let hidden = Person { is_missing: true, ..person("anna@acme.test") };
        let tenancy = applied(&applied(&tenancy, Kind::SetPerson(guest)), Kind::SetPerson(hidden));
        let mut tenancy = with(&tenancy, &standing("acme", TenantStanding::Removing)).unwrap();
        let domains = tenancy.domains_of("acme");

        for (person, _) in tenancy.people_to_remove(&domains).unwrap() {
            tenancy = applied(&tenancy, Kind::SetPerson(person));
        }

        assert!(
            tenancy.catalogue.is_leaving("anna@acme.test") && tenancy.people_to_remove(&domains).is_none()
        );
        assert!(tenancy.catalogue.present("guest@lab.test").unwrap().addresses.is_empty());
        assert!(PeopleRoom::new(&tenancy).take(&person("new@acme.test")).is_err());
        assert_eq!(with(&tenancy, &standing("acme", TenantStanding::Active)).unwrap_err().kind, Conflict);
    }

    #[test]
    fn the_last_step_of_a_removal_does_not_reach_the_next_tenant_with_that_name() {
        let added = with(&company(), &request("acme", &["acme.test"])).unwrap();
        let mut tenancy = with(&added, &standing("acme", TenantStanding::Removing)).unwrap();
        let step = Tenancy::last_removal_step(tenancy.removals().next().unwrap().0, &BTreeSet::new());
        let mut catalogue = tenancy.catalogue.clone();
        catalogue.apply(step.clone(), 0).unwrap();
        tenancy.set_catalogue(catalogue);

        let mut next = with(&tenancy, &request("acme", &["acme.test"])).unwrap();

        assert!(!next.is_suspended("acme.test") && next.removals().next().is_none());
        assert!(next.catalogue.apply(step, 0).is_err());
    }

    #[test]
    fn a_tenant_of_the_settings_is_not_removed() {
        for name in ["lab", "other.test"] {
            assert_eq!(
                with(&company(), &standing(name, TenantStanding::Removing)).unwrap_err().kind,
                Conflict
            );
        }
    }

    fn standing(name: &str, standing: TenantStanding) -> SetTenantRequest {
        SetTenantRequest { standing: Some(standing.into()), ..about(name) }
    }
}
