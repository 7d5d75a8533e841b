//! The limits of a tenant that only the operator changes: the number of its people, and the targets of forwards.

use std::collections::{BTreeMap, BTreeSet};

use proto::v1::catalogue_change::Kind;
use proto::v1::{CatalogueChange, PeopleLimit, Person, SetTenantRequest, Tenant, TenantStanding};

use super::Tenancy;
use crate::BadChangeKind::{Conflict, Forbidden};
use crate::records::counts::is_counted;
use crate::{BadChange, BadChangeKind, change, domain_of};

/// A tenant with a limit may have as many hidden people, and at least this number. Otherwise one tenant could fill the whole directory.
const MIN_ROOM_FOR_HIDDEN: usize = 1_000;

/// Compares planned records with the limits of their tenants. The log decides in the end; see [`Tenancy::guard_limits`].
pub struct PeopleRoom<'a> {
    tenancy: &'a Tenancy,
    /// The people of each tenant with a limit, after the records so far.
    counts: BTreeMap<&'a str, usize>,
}

impl<'a> PeopleRoom<'a> {
    pub fn new(tenancy: &'a Tenancy) -> PeopleRoom<'a> {
        PeopleRoom { tenancy, counts: BTreeMap::new() }
    }

    /// Counts one record, unless its tenant has no room for the record.
    pub fn take(&mut self, person: &Person) -> Result<(), BadChange> {
        self.take_all([person])
    }

    /// Counts all records or none. A leaver among them makes room for a newcomer.
    pub fn take_all<'p>(&mut self, people: impl IntoIterator<Item = &'p Person>) -> Result<(), BadChange> {
        let tenancy = self.tenancy;
        let mut growths = BTreeMap::<&'a str, (&'a Tenant, isize)>::new();
        for person in people {
            if let Some(tenant) = tenancy.limited_tenant(person) {
                if person.revision == 0 {
                    tenancy.check_hidden(tenant)?;
                }
                let (_, growth) = growths.entry(&tenant.name).or_insert((tenant, 0));
                *growth += tenancy.growth(person);
            }
        }
        let mut counts = Vec::new();
        for (name, (tenant, growth)) in growths {
            let stored = || tenancy.catalogue.people_in(&tenancy.own_domains(name));
            let count = self.counts.get(name).copied().unwrap_or_else(stored).saturating_add_signed(growth);
            if growth > 0 && max_people(tenant).is_some_and(|max| count > max as usize) {
                return Err(no_room(tenant, count));
            }
            counts.push((name, count));
        }
        self.counts.extend(counts);
        Ok(())
    }
}

impl Tenancy {
    /// Adds to a command the limit of each tenant whose people it stores. Otherwise two managers could both take the last place.
    pub fn guard_limits(&self, changes: &mut Vec<CatalogueChange>) {
        let mut limits = BTreeMap::new();
        for change in changes.iter() {
            if let Some(Kind::SetPerson(person)) = &change.kind
                && let Some(tenant) = self.limited_tenant(person).filter(|_| is_counted(person))
            {
                limits.extend(max_people(tenant).map(|max| (&tenant.name, max)));
            }
        }
        for (name, max) in limits {
            changes.push(change(Kind::LimitPeople(PeopleLimit { domains: self.own_domains(name), max })));
        }
    }

    /// Returns whether the tenant of a domain has no room for another person.
    pub fn is_full(&self, domain: &str) -> bool {
        let Some(tenant) = self.options_of(domain) else { return false };
        max_people(tenant)
            .is_some_and(|max| self.catalogue.people_in(&self.own_domains(&tenant.name)) >= max as usize)
    }

    /// Records in a changed tenant which forbidden targets are the operator's. If `is_locked`, an administrator may only forbid
    /// further targets.
    pub fn mark_operator_targets(
        &self,
        tenant: &mut Tenant,
        request: &SetTenantRequest,
        is_locked: bool,
    ) -> Result<(), BadChange> {
        if request.forbidden_targets.is_none() && request.allowed_targets.is_none() {
            return Ok(());
        }
        let stored = self.catalogue.tenants().get(&tenant.name);
        if request.rights.as_ref().is_some_and(|rights| rights.is_operator) {
            if request.forbidden_targets.is_some() {
                // A list without marks may be from 0.3.0, which did not record who set it.
                let marked = stored.filter(|stored| !stored.operator_targets.is_empty());
                let is_of_tenant = |target: &String| {
                    marked.is_some_and(|stored| {
                        stored.forbidden_targets.contains(target) && !stored.operator_targets.contains(target)
                    })
                };
                tenant.operator_targets.clone_from(&tenant.forbidden_targets);
                tenant.operator_targets.retain(|target| !is_of_tenant(target));
            }
            return Ok(());
        }
        if !is_locked || tenant.operator_targets.is_empty() {
            tenant.operator_targets.retain(|target| tenant.forbidden_targets.contains(target));
            return Ok(());
        }
        if let Some(target) =
            tenant.operator_targets.iter().find(|target| !tenant.forbidden_targets.contains(target))
        {
            return Err(Forbidden.because(
                format!("the operator has forbidden forwards to {target}"),
                "keep that entry in the list, or ask the operator",
            ));
        }
        let exceptions: BTreeSet<_> = stored.into_iter().flat_map(|stored| &stored.allowed_targets).collect();
        if exceptions != BTreeSet::from_iter(&tenant.allowed_targets) {
            return Err(Forbidden.because(
                "the operator has limited the forwards, so only the operator changes the exceptions",
                "ask the operator",
            ));
        }
        Ok(())
    }

    fn check_hidden(&self, tenant: &Tenant) -> Result<(), BadChange> {
        let hidden = self.catalogue.hidden_in(&self.own_domains(&tenant.name));
        if hidden > MIN_ROOM_FOR_HIDDEN.max(tenant.max_people as usize) {
            return Err(Conflict.because(
                format!("{} has {hidden} hidden people", tenant.name),
                "erase those who have left",
            ));
        }
        Ok(())
    }

    fn limited_tenant(&self, person: &Person) -> Option<&Tenant> {
        self.options_of(domain_of(&person.address)).filter(|tenant| max_people(tenant).is_some())
    }

    /// Returns by how many people a record raises the count of its tenant.
    fn growth(&self, person: &Person) -> isize {
        let was_counted = person.revision > 0 && self.catalogue.present(&person.address).is_some();
        isize::from(is_counted(person)) - isize::from(was_counted)
    }
}

fn max_people(tenant: &Tenant) -> Option<u32> {
    match tenant.standing() {
        TenantStanding::Removing => Some(0),
        _ => Some(tenant.max_people).filter(|max| *max > 0),
    }
}

fn no_room(tenant: &Tenant, count: usize) -> BadChange {
    let Tenant { name, max_people, .. } = tenant;
    if tenant.standing() == TenantStanding::Removing {
        return super::standing::being_removed(name);
    }
    BadChangeKind::PeopleLimit
        .because(reasons::people_limit(&name, &count, &max_people), reasons::erase_leavers())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CatalogueRefusal;
    use crate::tenancy::tests::{about, person, with};
    use crate::testing::{applied, company, rights, texts};

    #[test]
    fn a_tenant_is_full_from_its_limit_on() {
        let are_full = [2, 3, 4].map(|max| limited(max).is_full("lab.test"));

        assert_eq!(are_full, [true, true, false]);
        assert!(!company().is_full("lab.test"));
    }

    #[test]
    fn a_full_tenant_takes_a_newcomer_only_for_a_leaver_and_stops_no_other_tenant() {
        let tenancy = limited(3);
        let newcomer = person("new@lab.test");
        let leaver = Person { is_missing: true, ..tenancy.catalogue.person("bob@lab.test").unwrap() };
        let mut room = PeopleRoom::new(&tenancy);

        assert_eq!(room.take(&newcomer).unwrap_err().fault, "lab would have 4 people, and its limit is 3");
        assert_eq!(room.take(&person("new@other.test")), Ok(()));
        assert_eq!(room.take_all([&newcomer, &leaver]), Ok(()));
        assert!(room.take(&person("next@lab.test")).is_err());
    }

    #[test]
    fn a_tenant_with_a_limit_cannot_fill_the_directory_with_hidden_people() {
        let mut tenancy = limited(10);
        for number in 0..=MIN_ROOM_FOR_HIDDEN {
            let hidden = Person { is_missing: true, ..person(&format!("leaver-{number}@lab.test")) };
            tenancy = applied(&tenancy, Kind::SetPerson(hidden));
        }

        let refusal = PeopleRoom::new(&tenancy).take(&person("new@lab.test")).unwrap_err();

        assert_eq!(refusal.fault, "lab has 1001 hidden people");
    }

    #[test]
    fn the_log_gives_the_last_place_to_one_of_two_commands() {
        let tenancy = limited(4);
        let mut catalogue = tenancy.catalogue.clone();

        let refusals = ["one@lab.test", "two@lab.test"]
            .map(|address| catalogue.apply(guarded(&tenancy, person(address)), 0).err());

        assert_eq!(refusals, [None, Some(CatalogueRefusal::TenantFull(4))]);
    }

    #[test]
    fn a_tenant_above_its_limit_changes_a_person_but_shows_no_hidden_person_again() {
        let tenancy = limited(1);
        let hidden = Person { is_missing: true, ..tenancy.catalogue.person("bob@lab.test").unwrap() };
        let tenancy = applied(&tenancy, Kind::SetPerson(hidden));

        let stored = ["carol@lab.test", "bob@lab.test"].map(|address| {
            let shown = Person { is_missing: false, ..tenancy.catalogue.person(address).unwrap() };
            tenancy.catalogue.clone().apply(guarded(&tenancy, shown), 0).is_ok()
        });

        assert_eq!(stored, [true, false]);
    }

    #[test]
    fn an_administrator_forbids_more_than_the_operator_and_never_less() {
        let set = |tenancy: &Tenancy, request: SetTenantRequest, is_locked| {
            let Ok(Kind::SetTenant(mut tenant)) = tenancy.change_tenant(&request) else {
                panic!("{request:?}")
            };
            let marked = tenancy.mark_operator_targets(&mut tenant, &request, is_locked);
            marked.map(|()| applied(tenancy, Kind::SetTenant(tenant)))
        };
        let of_operator = SetTenantRequest { forbidden_targets: texts(&["00*"]), ..about("lab") };
        let tenancy = set(&company(), of_operator, true).unwrap();
        let own = |forbidden: &[&str], allowed: &[&str]| SetTenantRequest {
            rights: Some(rights("lab.test")),
            forbidden_targets: texts(forbidden),
            allowed_targets: texts(allowed),
            ..about("lab")
        };

        let stricter = set(&tenancy, own(&["00*", "0900*"], &[]), true).unwrap();
        let saved_again = SetTenantRequest { forbidden_targets: texts(&["00*", "0900*"]), ..about("lab") };
        let stricter = set(&stricter, saved_again, true).unwrap();

        assert!(set(&stricter, own(&["_00!"], &[]), true).is_ok());
        assert_eq!(set(&stricter, own(&["0900*"], &[]), true).unwrap_err().kind, Forbidden);
        assert_eq!(set(&stricter, own(&["00*"], &["0044*"]), true).unwrap_err().kind, Forbidden);
        assert!(set(&stricter, own(&[], &[]), false).is_ok());
    }

    fn limited(max: u32) -> Tenancy {
        with(&company(), &SetTenantRequest { max_people: Some(max), ..about("lab") }).unwrap()
    }

    fn guarded(tenancy: &Tenancy, person: Person) -> Vec<CatalogueChange> {
        let mut changes = vec![change(Kind::SetPerson(person))];
        tenancy.guard_limits(&mut changes);
        changes
    }
}
