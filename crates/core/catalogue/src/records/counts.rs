//! The number of people in each domain, for the limits and the usage of tenants.

use std::sync::Arc;

use proto::v1::{PeopleLimit, Person, SourceKind};

use super::{Catalogue, CatalogueRefusal, SharedMap};
use crate::domain_of;
use crate::succession::{has_number, is_desk, is_number_unknown_to, is_unpaired_person, named_by};

#[derive(Clone, Debug, Default)]
pub(super) struct PeopleCounts(SharedMap<Arc<str>, DomainCounts>);

/// Each entry of a domain that is not being erased is in one of the first four counts.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct DomainCounts {
    with_number: usize,
    without_number: usize,
    desks: usize,
    hidden: usize,
    unpaired_people: usize,
    /// Those of `unpaired_people` whom the identity provider has sent.
    unpaired_of_provider: usize,
    unknown_to_provider: usize,
    unknown_to_lists: usize,
}

impl PeopleCounts {
    /// `step` is 1 for a record that is inserted, and -1 for a record that is removed.
    pub fn count(&mut self, person: &Person, step: isize) {
        if person.erasure > 0 {
            return;
        }
        let domain = Arc::<str>::from(domain_of(&person.address));
        let mut counts = self.0.get(&domain).copied().unwrap_or_default();
        let count = if person.is_missing {
            &mut counts.hidden
        } else if is_desk(person) {
            &mut counts.desks
        } else if has_number(person) {
            &mut counts.with_number
        } else {
            &mut counts.without_number
        };
        *count = count.saturating_add_signed(step);
        let is_unpaired = is_unpaired_person(person);
        for (count, applies) in [
            (&mut counts.unpaired_people, is_unpaired),
            (&mut counts.unpaired_of_provider, is_unpaired && named_by(person) == SourceKind::Provider),
            (&mut counts.unknown_to_provider, is_number_unknown_to(SourceKind::Provider, person)),
            (&mut counts.unknown_to_lists, is_number_unknown_to(SourceKind::File, person)),
        ] {
            if applies {
                *count = count.saturating_add_signed(step);
            }
        }
        if counts == DomainCounts::default() {
            self.0.remove_cow(&domain);
        } else {
            self.0.insert_cow(domain, counts);
        }
    }

    fn sum(&self, domains: &[String], count: fn(&DomainCounts) -> usize) -> usize {
        domains.iter().filter_map(|domain| self.0.get(domain.as_str())).map(count).sum()
    }
}

impl Catalogue {
    /// Returns the number of entries in these domains that are neither hidden nor being erased.
    pub fn people_in(&self, domains: &[String]) -> usize {
        self.counts.sum(domains, |counts| counts.with_number + counts.without_number + counts.desks)
    }

    /// Returns the people of the usage. A person without a number may sit at any desk, so the two count once.
    pub fn invoiced_in(&self, domains: &[String]) -> usize {
        let desks = self.counts.sum(domains, |counts| counts.desks);
        let without_number = self.counts.sum(domains, |counts| counts.without_number);
        self.people_in(domains) - desks.min(without_number)
    }

    /// Returns the number of people without a number in these domains, and that of the numbers without a person.
    pub fn unpaired_in(&self, domains: &[String]) -> (usize, usize) {
        let people = self.counts.sum(domains, |counts| counts.unpaired_people);
        let entries = self.counts.sum(domains, |counts| {
            if counts.unpaired_of_provider > 0 { counts.unknown_to_provider } else { counts.unknown_to_lists }
        });
        (people, entries)
    }

    /// Returns whether an entry is a number without a person: one that is unknown to the source of the people without a number.
    pub fn is_unpaired_entry(&self, person: &Person) -> bool {
        let counts = self.counts.0.get(domain_of(&person.address));
        let has_provider = counts.is_some_and(|counts| counts.unpaired_of_provider > 0);
        is_number_unknown_to(if has_provider { SourceKind::Provider } else { SourceKind::File }, person)
    }

    pub(crate) fn hidden_in(&self, domains: &[String]) -> usize {
        self.counts.sum(domains, |counts| counts.hidden)
    }

    /// A tenant above a lowered limit can still change its people.
    pub(super) fn check_limit(
        &self,
        before: &Catalogue,
        limit: &PeopleLimit,
    ) -> Result<(), CatalogueRefusal> {
        let allowed = before.people_in(&limit.domains).max(limit.max as usize);
        if self.people_in(&limit.domains) > allowed {
            return Err(CatalogueRefusal::TenantFull(limit.max));
        }
        Ok(())
    }
}

pub(crate) fn is_counted(person: &Person) -> bool {
    person.erasure == 0 && !person.is_missing
}
